//! The records of all services, and where each service runs. Users of the state examine only the services that have
//! changed, and find the services of a node without a search.
//!
//! Readable like a map. Records change only through `get_mut`, `add` and `remove`, which update the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut};

use model::ids::{NodeId, ServiceName};
use serde::{Deserialize, Serialize, Serializer};

use crate::state::record::ServiceRecord;

/// All services by name.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(from = "BTreeMap<ServiceName, ServiceRecord>")]
pub struct Services {
    records: BTreeMap<ServiceName, ServiceRecord>,
    places: ServicesByNode,
    /// Services changed since the last `take_changed`.
    changed: BTreeSet<ServiceName>,
}

/// The services that a node owns, and those that migrate to it.
type ServicesByNode = BTreeMap<NodeId, BTreeSet<ServiceName>>;

impl Services {
    /// Mutable access to the record of a service.
    pub fn get_mut(&mut self, name: &ServiceName) -> Option<RecordGuard<'_>> {
        let (name, record) = self.records.range_mut::<ServiceName, _>(name..=name).next()?;
        self.changed.insert(name.clone());
        let before = nodes_of(record);
        Some(RecordGuard { name, record, before, places: &mut self.places })
    }

    /// Adds a service, unless there is one with this name.
    pub(crate) fn add(&mut self, name: &ServiceName, record: ServiceRecord) {
        if !self.records.contains_key(name) {
            note_places(&mut self.places, name, [None; 2], nodes_of(&record));
            self.records.insert(name.clone(), record);
            self.changed.insert(name.clone());
        }
    }

    pub(crate) fn remove(&mut self, name: &ServiceName) {
        if let Some(record) = self.records.remove(name) {
            note_places(&mut self.places, name, nodes_of(&record), [None; 2]);
            self.changed.insert(name.clone());
        }
    }

    /// The names of the matching services, so that the caller can modify each one.
    pub(crate) fn select(&self, wanted: impl Fn(&ServiceName, &ServiceRecord) -> bool) -> Vec<ServiceName> {
        self.records.iter().filter(|(name, record)| wanted(name, record)).map(|(name, _)| name.clone()).collect()
    }

    /// The services that a node owns, and those that migrate to it, by name.
    pub(crate) fn on(&self, node: NodeId) -> &BTreeSet<ServiceName> {
        static NONE: BTreeSet<ServiceName> = BTreeSet::new();
        self.places.get(&node).unwrap_or(&NONE)
    }

    /// A copy with the node index rebuilt from the records.
    pub(crate) fn afresh(self) -> Self {
        self.records.into()
    }

    /// What has changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<ServiceName> {
        std::mem::take(&mut self.changed)
    }
}

fn nodes_of(record: &ServiceRecord) -> [Option<NodeId>; 2] {
    [record.owner, record.migration.arriving]
}

fn note_places(places: &mut ServicesByNode, name: &ServiceName, before: [Option<NodeId>; 2], now: [Option<NodeId>; 2]) {
    if before == now {
        return;
    }
    for node in before.into_iter().flatten() {
        if let Some(there) = places.get_mut(&node) {
            there.remove(name);
        }
    }
    for node in now.into_iter().flatten() {
        places.entry(node).or_default().insert(name.clone());
    }
}

/// A record that is being changed.
#[derive(Debug)]
pub struct RecordGuard<'a> {
    name: &'a ServiceName,
    record: &'a mut ServiceRecord,
    before: [Option<NodeId>; 2],
    places: &'a mut ServicesByNode,
}

impl Deref for RecordGuard<'_> {
    type Target = ServiceRecord;

    fn deref(&self) -> &ServiceRecord {
        self.record
    }
}

impl DerefMut for RecordGuard<'_> {
    fn deref_mut(&mut self) -> &mut ServiceRecord {
        self.record
    }
}

impl Drop for RecordGuard<'_> {
    fn drop(&mut self) {
        note_places(self.places, self.name, self.before, nodes_of(self.record));
    }
}

impl Deref for Services {
    type Target = BTreeMap<ServiceName, ServiceRecord>;

    fn deref(&self) -> &Self::Target {
        &self.records
    }
}

impl<'a> IntoIterator for &'a Services {
    type Item = (&'a ServiceName, &'a ServiceRecord);
    type IntoIter = std::collections::btree_map::Iter<'a, ServiceName, ServiceRecord>;

    fn into_iter(self) -> Self::IntoIter {
        self.records.iter()
    }
}

impl From<BTreeMap<ServiceName, ServiceRecord>> for Services {
    fn from(records: BTreeMap<ServiceName, ServiceRecord>) -> Self {
        let mut places = ServicesByNode::new();
        for (name, record) in &records {
            note_places(&mut places, name, [None; 2], nodes_of(record));
        }
        Self { records, places, changed: BTreeSet::new() }
    }
}

impl Serialize for Services {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.records.serialize(serializer)
    }
}

/// The index is derived from the records.
impl PartialEq for Services {
    fn eq(&self, other: &Self) -> bool {
        self.records == other.records
    }
}

impl Eq for Services {}

impl Hash for Services {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.records.hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(services: &Services, node: u32) -> Vec<&str> {
        services.on(NodeId(node)).iter().map(ServiceName::as_str).collect()
    }

    #[test]
    fn changed_record_is_reindexed_and_reported_once() {
        let web = ServiceName::parse("web");
        let mut services = Services::default();
        services.add(&web, ServiceRecord { owner: Some(NodeId(1)), ..ServiceRecord::default() });
        assert_eq!(on(&services, 1), ["service:web"]);
        services.get_mut(&web).unwrap().migration.arriving = Some(NodeId(2));
        assert_eq!((on(&services, 1), on(&services, 2)), (vec!["service:web"], vec!["service:web"]));
        assert_eq!(services.take_changed(), BTreeSet::from([web.clone()]));
        assert!(services.take_changed().is_empty());
        services.remove(&web);
        assert_eq!((on(&services, 1), on(&services, 2)), (vec![], vec![]));
        assert_eq!(services.take_changed(), BTreeSet::from([web]));
    }
}
