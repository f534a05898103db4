//! The files that follow a service. ricci compares and copies them with these parts; the daemon only says when (`watch`),
//! and undoes an unfinished `change` before a start.
//!
//! `version`, `normalize`, `edits` and `rules` are pure. `proposal` finds the paths of a server. `scan`
//! reads them, `replace` opens them without following a link, and `store` keeps contents and versions. `replica` joins
//! these for one service on one node. `program_roots` finds a release that no package has installed, and `programs`
//! lists it, only for a comparison.
//! After `failed_starts`, its `fallback` goes back to a version that has `served`.

mod accounts;
pub mod change;
pub mod edits;
pub(crate) mod failed_starts;
pub mod fallback;
pub mod normalize;
pub mod program_roots;
pub mod programs;
pub mod proposal;
mod replace;
pub mod replica;
pub mod rules;
pub mod scan;
pub mod served;
pub mod store;
#[cfg(test)]
mod tests;
pub mod version;
pub mod watch;

use std::collections::BTreeSet;

use machine::netlink;
use model::agents::footprint::{FootprintItem, things};
use model::conf::services::{service_files, start_order};
use model::conf::types::Conf;
use model::sentence;
use model::sentence::Sentence;
use node::corosync::conf;

/// The error is a clause for administrators. It has no contents and no hashes.
pub type Result<T> = std::result::Result<T, Sentence>;

fn cannot_read(path: &str, error: impl std::fmt::Display) -> Sentence {
    sentence!("cannot read {path}: {error}", path = path.replace(char::is_control, "?"), error = error.to_string())
}

fn cannot_write(path: &str, error: impl std::fmt::Display) -> Sentence {
    sentence!("cannot write {path}: {error}", path = path.replace(char::is_control, "?"), error = error.to_string())
}

fn random() -> u64 {
    uuid::Uuid::new_v4().as_u64_pair().1
}

/// The host name of this node, and those of its addresses that belong to no service.
pub fn own_names(conf: &Conf) -> BTreeSet<String> {
    let used: Vec<FootprintItem> = conf.services.iter().flat_map(start_order::start_order).flat_map(things).collect();
    let addresses = netlink::addresses().unwrap_or_default().into_iter().map(|own| own.address);
    let own = addresses.filter(|address| !address.is_loopback() && !used.contains(&FootprintItem::Address(*address)));
    own.map(|address| address.to_string()).take(64).chain([conf::hostname()]).collect()
}

/// Reads a text as settings, as a unit's properties and as a declaration. Only for tests with malformed input.
pub(crate) fn read_output(text: &str) {
    let names = normalize::NodeNames::new(["node1.example".to_owned(), "10.0.0.1".to_owned()]);
    drop((normalize::ContentSummary::of("/etc/a", text.as_bytes(), &names), proposal::named_paths(text)));
    assert!(program_roots::paths_in(text).iter().all(|path| service_files::is_plain(path) && text.contains(path)));
    let (paths, except) = text.split_once('\n').unwrap_or_default();
    service_files::FileSet::read(paths, except).covers(paths);
}
