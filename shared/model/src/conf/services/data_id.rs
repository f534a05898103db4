//! `data_id` of a `<database>`: the record that the database has had data, and which (architecture.md#identity-of-data).
//!
//! rgmanager sets it. Everything that saves a new version calls `keep`, so that a file from before the first start
//! does not erase it.

use std::collections::BTreeMap;

use super::databases::ELEMENT;
use crate::conf::changes::diff::diff;
use crate::conf::document::{Document, ElementId};
use crate::conf::edit::{Edit, apply};
use crate::conf::types::{Conf, Service};
use crate::ids::ConfVersion;

/// The name of the attribute.
pub const DATA_ID: &str = "data_id";

fn databases(document: &Document) -> Vec<(ElementId, String)> {
    let named = |element| Some((element, document.attribute(element, "name")?.trim().to_owned()));
    document.select(&format!("/cluster/rm/service/{ELEMENT}")).into_iter().filter_map(named).collect()
}

pub(in crate::conf) fn read(document: &Document, database: ElementId) -> Option<u64> {
    document.attribute(database, DATA_ID)?.trim().parse().ok()
}

/// Gives each database of `next` that has no ID the one that it has in `present`.
pub fn keep_in(present: &Document, next: &mut Document) {
    let ids: BTreeMap<String, u64> =
        databases(present).into_iter().filter_map(|(element, name)| Some((name, read(present, element)?))).collect();
    for (element, name) in databases(next) {
        let is_missing = next.attribute(element, DATA_ID).is_none_or(|value| value.trim().is_empty());
        if let Some(id) = ids.get(&name).filter(|_| is_missing) {
            next.set_attribute(element, DATA_ID, &id.to_string());
        }
    }
}

/// `keep_in` for texts. A malformed text stays as it is.
pub fn keep(present: &str, next: &str) -> String {
    // Parsing a large configuration takes time.
    if !present.contains(DATA_ID) {
        return next.to_owned();
    }
    let mut document = Document::parse(next).0;
    if !document.is_well_formed() {
        return next.to_owned();
    }
    keep_in(&Document::parse(present).0, &mut document);
    document.print()
}

/// The text with these IDs, by the name of the database, as this version. `None`: it cannot be edited.
pub fn record(text: &str, ids: &BTreeMap<&str, u64>, version: ConfVersion) -> Option<String> {
    let mut document = Document::parse(text).0;
    apply(&mut document, &Edit::SetVersion { version }).ok()?;
    for (element, name) in databases(&document) {
        if let Some(id) = ids.get(name.as_str()) {
            document.set_attribute(element, DATA_ID, &id.to_string());
        }
    }
    Some(document.print())
}

/// Whether the only change between two versions is that rgmanager has recorded new IDs.
pub fn is_only_change(before: &Conf, after: &Conf) -> bool {
    let is_recorded =
        |new: &Service| new.data_id.is_some() && before.service(&new.name).is_some_and(|old| old.data_id.is_none());
    let recorded = after.services.iter().filter(|service| is_recorded(service)).count();
    recorded > 0 && diff(before, after).len() == recorded
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::load_view;

    fn conf(service: &str, database: &str) -> String {
        format!(
            "<cluster name='c' config_version='1'><rm><service name='{service}'><ip address='10.0.0.9'/>\
             <database type='redis' {database}/></service></rm></cluster>"
        )
    }

    fn id(text: &str) -> Option<u64> {
        load_view(text).unwrap().services[0].data_id
    }

    #[test]
    fn version_without_the_id_keeps_that_of_the_database_with_its_name() {
        let present = conf("db", "name='db' data_id='7'");
        for (service, database, expected) in [
            ("db", "name='db'", Some(7)),
            ("db", "name='db' data_id=''", Some(7)),
            ("renamed", "name='db'", Some(7)),
            ("db", "name='db' data_id='8'", Some(8)),
            ("db", "name='other'", None),
        ] {
            assert_eq!(id(&keep(&present, &conf(service, database))), expected, "{service} {database}");
        }
        assert_eq!(keep(&present, "<cluster"), "<cluster");
    }

    #[test]
    fn recorded_id_changes_nothing_that_the_server_gets() {
        let before = conf("db", "name='db'");
        let after = record(&before, &BTreeMap::from([("db", 7)]), ConfVersion(2)).unwrap();
        let [old, new] = [&before, &after].map(|text| load_view(text).unwrap());
        assert_eq!((new.version, new.services[0].data_id), (ConfVersion(2), Some(7)));
        assert_eq!(new.services[0].database, old.services[0].database);
    }
}
