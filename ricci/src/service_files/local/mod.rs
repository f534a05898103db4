//! The files of a service on this node, and the rules for them. Nothing here talks to another node.
//!
//! `normalize`, `edits` and `rules` are pure. `proposal` finds the paths of a server, and `scan` reads them. `replica`
//! joins these with the store of one service. `program_roots` finds a release that no package has installed, and
//! `programs` lists it, only for a comparison. After a failed start, `fallback` goes back to a version that has
//! `served`.

pub mod edits;
pub mod fallback;
pub mod normalize;
pub mod program_roots;
pub mod programs;
pub mod proposal;
pub mod replica;
pub mod rules;
pub mod scan;
pub mod served;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use machine::netlink;
use model::agents::footprint::{FootprintItem, things};
use model::conf::services::{service_files, start_order};
use model::conf::types::Conf;
use node::corosync::conf;

/// The host name of this node, and those of its addresses that belong to no service.
pub fn own_names(conf: &Conf) -> BTreeSet<String> {
    let used: Vec<FootprintItem> = conf.services.iter().flat_map(start_order::start_order).flat_map(things).collect();
    let addresses = netlink::addresses().unwrap_or_default().into_iter().map(|own| own.address);
    let own = addresses.filter(|address| !address.is_loopback() && !used.contains(&FootprintItem::Address(*address)));
    own.map(|address| address.to_string()).take(64).chain([conf::hostname()]).collect()
}

/// Reads a text as settings, as a unit's properties and as a declaration. Only for tests with malformed input.
#[doc(hidden)]
pub fn read_output(text: &str) {
    let names = normalize::NodeNames::new(["node1.example".to_owned(), "10.0.0.1".to_owned()]);
    drop((normalize::ContentSummary::of("/etc/a", text.as_bytes(), &names), proposal::named_paths(text)));
    assert!(program_roots::paths_in(text).iter().all(|path| service_files::is_plain(path) && text.contains(path)));
    let (paths, except) = text.split_once('\n').unwrap_or_default();
    service_files::FileSet::read(paths, except).covers(paths);
}
