//! Checks for every new file system, whether on a shared disk or on DRBD.

use std::path::Path;

use super::{Finding, error, missing, missing_module};
use crate::setup::storage::{FileSystem, NodeStorage};
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Resource};
use model::ids::{NodeName, ServiceName};
use model::sentence;

/// The node must see the disk exactly once, and must not use it.
pub(super) fn check_disk(node: &NodeName, storage: &NodeStorage, id: &str) -> Option<Finding> {
    let (text, remedy) = match storage.disk(id) {
        None => (
            sentence!("{node} does not see the disk {id}", node, id),
            sentence!("Make all nodes log in to the disk's iSCSI target, or connect the disk to {node}.", node),
        ),
        Some(disk) if !disk.users.is_empty() => (
            sentence!("The disk {id} is in use on {node}: {users}", id, node, users = disk.users.join(", ")),
            sentence!("Stop the programs that use the disk, then try again."),
        ),
        Some(_) if storage.sbd_disk(id).is_some_and(|disk| disk.watched.is_some()) => (
            sentence!("The disk {id} is in use on {node}: {users}", id, node, users = "sbd"),
            sentence!("Choose another disk."),
        ),
        Some(disk) if disk.paths > 1 => (
            sentence!("The disk {id} appears as {paths} separate devices on {node}", node, id, paths = disk.paths),
            storage.multipath_advice(node).unwrap_or_else(|| {
                sentence!("Run on {node}: multipath -a /dev/{name} && multipath", node, name = disk.name)
            }),
        ),
        Some(_) => return None,
    };
    Some(error(Some(node), text, remedy))
}

pub(super) fn check_content(id: &str, content: &[String], may_erase: bool) -> Option<Finding> {
    (!content.is_empty() && !may_erase).then(|| {
        error(
            None,
            sentence!("The disk {id} contains data: {content}", id, content = content.join(", ")),
            sentence!("To erase the disk, confirm by entering its ID: {id}", id),
        )
    })
}

pub(super) fn check_fstab(node: &NodeName, storage: &NodeStorage, mountpoint: &str) -> Option<Finding> {
    storage.fstab.iter().any(|one| one.trim_end_matches('/') == mountpoint.trim_end_matches('/')).then(|| {
        error(
            Some(node),
            sentence!("{mountpoint} is in /etc/fstab of {node}", mountpoint, node),
            sentence!("Remove the entry from /etc/fstab, because the cluster mounts this file system itself."),
        )
    })
}

pub(super) fn check_software(node: &NodeName, storage: &NodeStorage, kind: FileSystem) -> Vec<Finding> {
    let programs: &[&str] = match kind {
        FileSystem::Ext4 => &["mkfs.ext4"],
        FileSystem::Xfs => &["mkfs.xfs"],
        FileSystem::Gfs2 => &["mkfs.gfs2", "dlm_controld", "lvmlockd"],
    };
    let programs = programs.iter().filter_map(|program| missing(node, storage, program));
    programs.chain(missing_module(node, storage, kind.name())).collect()
}

pub(super) fn check_service(service: &ServiceName, conf: &Conf) -> Option<Finding> {
    conf.service(service).is_none().then(|| {
        let remedy = sentence!("Add the service first, or choose another one.");
        error(None, sentence!("{service} does not exist", service), remedy)
    })
}

/// Without fencing, two nodes could write to the file system and destroy it.
pub(super) fn check_fencing(conf: &Conf) -> Vec<Finding> {
    let unfenced = conf.nodes.iter().filter(|node| conf.nodes.len() > 1 && node.methods.is_empty());
    let finding = |node: &NodeName| {
        error(
            Some(node),
            sentence!("{node} has no fence method: if it fails, no other node can take over its volumes", node),
            sentence!("Add a fence method on the page of {node}.", node),
        )
    };
    unfenced.map(|node| finding(&node.name)).collect()
}

/// No resource of a service may have this value in this attribute.
pub(super) fn check_unused(conf: &Conf, attribute: &str, what: &str) -> Option<Finding> {
    let is_same = |value: &String| value.trim_end_matches('/') == what.trim_end_matches('/');
    let has = |resource: &Resource| resource.attributes.get(attribute).is_some_and(is_same);
    let used_by = &conf.services.iter().find(|service| start_order(service).into_iter().any(has))?.name;
    let text = sentence!("{what} is already used by {used_by}", what, used_by);
    Some(error(None, text, sentence!("Choose another name or mount point.")))
}

/// A file system cannot be unmounted while another one is mounted below it. The new one starts first in its service,
/// so only that service may have file systems below it.
pub(super) fn check_nesting(conf: &Conf, mountpoint: &str, own: Option<&ServiceName>) -> Option<Finding> {
    let new = Path::new(mountpoint);
    let (service, other) = conf.services.iter().find_map(|service| {
        let mut paths = start_order(service).into_iter().filter_map(|resource| resource.attributes.get("mountpoint"));
        let collides = |path: &Path| new.starts_with(path) || (path.starts_with(new) && own != Some(&service.name));
        Some((&service.name, paths.find(|path| Path::new(path) != new && collides(Path::new(path)))?))
    })?;
    Some(error(
        None,
        sentence!("{mountpoint} overlaps {other}, which {service} mounts", mountpoint, other, service),
        sentence!(
            "Choose a mount point that is neither a parent directory nor a subdirectory of the existing mount point."
        ),
    ))
}
