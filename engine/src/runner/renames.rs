//! Gives the services on this node their new names. No agent runs for it: running ones continue, and their results
//! count for the new name.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::conf::changes::renames::{self, Renames};
use model::conf::types::{Conf, Service};
use model::ids::ServiceName;

use crate::runner::Runner;
use crate::runner::change::ChangePurpose;
use crate::runner::service::ServiceActivity;

impl Runner {
    /// The instances of the renamed services on this node, for a hello.
    pub(crate) fn instances(&self) -> BTreeMap<ServiceName, ServiceName> {
        let renamed = |service: &Service| Some((service.name.clone(), service.instance.clone()?));
        self.services.values().filter_map(|entry| renamed(&entry.local.service)).collect()
    }

    /// Takes the names of a configuration that may be several versions ahead.
    pub(crate) fn take_names(&mut self, conf: &Conf) {
        let known = self.services.iter().map(|(name, entry)| (name, entry.local.service.instance()));
        let renames = renames::towards(conf, known);
        self.rename(&renames);
    }

    pub(crate) fn rename(&mut self, renames: &Renames) {
        if renames.is_empty() {
            return;
        }
        let mut all = renames.clone();
        let entries = std::mem::take(&mut self.services).into_iter();
        let (renamed, others): (Vec<_>, Vec<_>) = entries.partition(|(name, _)| renames.contains_key(name));
        for (old, mut entry) in renamed.into_iter().chain(others) {
            let mut name = renames.get(&old).unwrap_or(&old).clone();
            // A removed service that is still stopping here gives way. No configured service has such a name.
            while self.services.contains_key(&name) {
                name = format!("{name} <removed>").into();
                all.insert(old.clone(), name.clone());
            }
            let update = |service: &mut Arc<Service>| *service = Arc::new(service.renamed(&all));
            update(&mut entry.local.service);
            if let ServiceActivity::Running(running) = &mut entry.work
                && let Some(ChangePurpose::Reload(next)) = running.change.as_mut().map(|change| &mut change.aim)
            {
                update(next);
            }
            self.services.insert(name, entry);
        }
        self.runs.rename(&all);
        self.forget_timetable();
    }
}

/// The records of an earlier daemon under the names of cluster.conf; it may have stopped between saving the two.
pub(super) fn started_as_in(
    conf: &Conf,
    mut started: BTreeMap<ServiceName, Vec<Service>>,
) -> BTreeMap<ServiceName, Vec<Service>> {
    let known = started.iter().filter_map(|(name, trees)| Some((name, trees.first()?.instance())));
    let mut renames = renames::towards(conf, known);
    renames.retain(|_, new| !started.contains_key(new));
    for (old, new) in &renames {
        let trees = started.remove(old).unwrap_or_default();
        started.entry(new.clone()).or_default().extend(trees.iter().map(|tree| tree.renamed(&renames)));
    }
    started
}
