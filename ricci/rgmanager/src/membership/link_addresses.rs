//! Keeps the IPv6 addresses of this node's cluster links usable when a network manager sets them again, as `netplan apply`
//! does. The kernel would first look for duplicates, and drop the cluster's traffic for up to two seconds. corosync then
//! marks the link as down, and the node is fenced.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use machine::atomic_files::off_loop;
use machine::netlink::{self, SavedAddress};
use model::conf::types::Conf;
use model::ids::NodeId;
use node::corosync::conf::link_addresses;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};

use crate::resources::kernel_events::NodeChange;

/// Runs until the driver ends.
pub(crate) async fn run(
    me: NodeId,
    corosync_dir: PathBuf,
    confs: watch::Receiver<Option<Arc<Conf>>>,
    mut changes: broadcast::Receiver<NodeChange>,
) {
    loop {
        match changes.recv().await {
            Ok(NodeChange::Address) | Err(RecvError::Lagged(_)) => {}
            Ok(_) => continue,
            Err(RecvError::Closed) => return,
        }
        let Some(conf) = confs.borrow().clone() else { continue };
        let corosync_dir = corosync_dir.clone();
        if let Err(error) = off_loop(move || skip_detection(&conf, me, &corosync_dir)).await {
            tracing::warn!("cannot set the address of a cluster link again: {error}");
        }
    }
}

/// The kernel cannot end a detection that has begun, so the address is replaced by one that needs none.
fn skip_detection(conf: &Conf, me: NodeId, corosync_dir: &Path) -> io::Result<()> {
    let tentative = Vec::from_iter(netlink::saved_addresses()?.into_iter().filter(SavedAddress::is_tentative));
    let Some(node) = conf.machine_by_id(me).filter(|_| !tentative.is_empty()) else { return Ok(()) };
    let own = link_addresses(node, corosync_dir);
    let links = netlink::links()?;
    // Without a carrier, every address stays tentative.
    let has_carrier = |it: &SavedAddress| links.iter().any(|link| link.index == it.own.index && link.works());
    for saved in tentative.iter().filter(|it| own.contains(&it.own.address) && has_carrier(it)) {
        netlink::remove(&saved.own)?;
        saved.restore(saved.own.index)?;
        tracing::info!("another program set {} again; skipped the detection of duplicates", saved.own.address);
    }
    Ok(())
}
