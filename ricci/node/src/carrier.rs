//! Whether the interfaces of this node's cluster links work. Used by rgmanager's alarm and by the diagnosis.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use machine::links;
use management::health::diagnosis::facts::{DeadInterface, OwnLinks};

use crate::corosync::query::NodeLinks;

/// The interface that each cluster link has had. A network manager removes the address when the carrier is lost.
#[derive(Debug, Default)]
pub struct LinkInterfaces(BTreeMap<IpAddr, Option<String>>);

impl LinkInterfaces {
    /// `nodes` is empty while corosync does not respond. The known addresses are used then.
    pub fn read(&mut self, nodes: &[NodeLinks]) -> OwnLinks {
        let links = nodes.iter().filter(|node| !node.is_local).flat_map(|node| &node.links);
        let addresses = BTreeSet::from_iter(links.filter_map(|link| link.from_address.parse::<IpAddr>().ok()));
        if !nodes.is_empty() {
            self.0 = addresses.into_iter().map(|address| (address, self.0.remove(&address).flatten())).collect();
        }
        let mut dead = Vec::new();
        let mut is_any_alive = false;
        for (address, name) in &mut self.0 {
            let link = links::find(*address).ok().flatten().or_else(|| links::named(name.as_deref()?).ok()?);
            *name = link.as_ref().map(|link| link.name.clone());
            match link.filter(|link| !link.works()) {
                Some(link) => dead.push(DeadInterface { is_switched_off: !link.is_up(), name: link.name }),
                None => is_any_alive = true,
            }
        }
        dead.dedup();
        OwnLinks { is_cut_off: !is_any_alive && !dead.is_empty(), dead }
    }
}
