//! Checks for creating a DRBD resource and for resolving a split brain.

use super::file_system::{
    check_content, check_disk, check_fencing, check_fstab, check_nesting, check_service, check_software, check_unused,
};
use super::{Finding, check_hostnames, error, missing, missing_module};
use crate::setup::storage::drbd::{Condition, is_name};
use crate::setup::storage::facts::StorageByNode;
use crate::setup::storage::{FileSystem, NewDrbd, NodeStorage};
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::sentence;

pub(super) fn check_new(new: &NewDrbd, known: &StorageByNode<'_>, conf: &Conf) -> Vec<Finding> {
    let mut findings = check_settings(new, conf);
    findings.extend(check_hostnames(known));
    for &(node, storage) in known {
        if let Some(id) = new.disks.get(node) {
            findings.extend(check_node(new, node, storage, id));
        }
        for (other, id) in new.disks.iter().filter(|(other, id)| *other != node && storage.disk(id).is_some()) {
            findings.push(error(
                Some(node),
                sentence!("The disk {id} of {other} is also connected to {node}", id, other, node),
                sentence!(
                    "Choose a disk that is connected to only one node. If these are two separate virtual disks, \
                     give them different serial numbers."
                ),
            ));
        }
    }
    findings.extend(check_service(&new.service, conf).or_else(|| check_domain(new, conf)));
    findings.extend(check_mount_point(conf, &new.mountpoint, &new.service));
    findings
}

/// Whether the service can mount a new file system there.
pub(crate) fn check_mount_point(conf: &Conf, mountpoint: &str, service: &ServiceName) -> Vec<Finding> {
    let mut findings = check_fencing(conf);
    findings.extend(check_nesting(conf, mountpoint, Some(service)));
    findings.extend(check_unused(conf, "mountpoint", mountpoint));
    findings
}

fn check_settings(new: &NewDrbd, conf: &Conf) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut refuse = |text, remedy| findings.push(error(None, text, remedy));
    if !is_name(&new.resource) {
        refuse(
            sentence!("“{name}” is not a valid name for a DRBD resource", name = new.resource),
            sentence!("Use letters, digits and underscores, and begin with a letter."),
        );
    }
    if new.disks.len() != 2 || !new.disks.keys().all(|name| conf.nodes.iter().any(|node| node.name == *name)) {
        refuse(
            sentence!("DRBD needs exactly two nodes of this cluster"),
            sentence!("Choose one disk on each of two nodes."),
        );
    }
    if new.file_system == FileSystem::Gfs2 {
        refuse(sentence!("GFS2 on DRBD is not supported"), sentence!("Choose ext4 or xfs."));
    }
    findings
}

fn check_node(new: &NewDrbd, node: &NodeName, storage: &NodeStorage, id: &String) -> Vec<Finding> {
    let mut findings = check_drbd_node((node, storage), &new.resource, &new.mountpoint, new.file_system);
    findings.extend(check_disk(node, storage, id));
    findings.extend(storage.disk(id).and_then(|disk| check_content(id, &disk.content, new.erase.contains(id))));
    if !storage.addresses.is_empty() && storage.disk(id).is_some_and(|disk| disk.link.is_none()) {
        findings.push(error(
            Some(node),
            sentence!("The disk {id} has no name in /dev/disk/by-id on {node}", id, node),
            sentence!("To create the link in /dev/disk/by-id, run on {node}: udevadm trigger", node),
        ));
    }
    findings
}

/// Whether the node can run a new DRBD resource with this name.
pub(crate) fn check_drbd_node(
    (node, storage): (&NodeName, &NodeStorage),
    name: &str,
    mountpoint: &str,
    file_system: FileSystem,
) -> Vec<Finding> {
    let mut findings = check_software(node, storage, file_system);
    findings.extend(missing(node, storage, "drbdadm"));
    findings.extend(missing_module(node, storage, "drbd"));
    findings.extend(check_fstab(node, storage, mountpoint));
    let mut refuse = |text, remedy| findings.push(error(Some(node), text, remedy));
    if let Some(why) = &storage.drbd_problem {
        refuse(
            sentence!("Cannot read the state of DRBD on {node}: {why}", node, why),
            sentence!("Check the configuration on {node} with: drbdadm dump", node),
        );
    }
    if storage.drbd(name).is_some() {
        refuse(
            sentence!("{node} already has a DRBD resource named {name}", node, name),
            sentence!("Choose another name, or remove the existing DRBD resource from /etc/drbd.d."),
        );
    }
    if storage.addresses.is_empty() {
        refuse(
            sentence!("The cluster address of {node} is unknown", node),
            sentence!(
                "Start the cluster software on {node}. If it is already running, upgrade ricci on that node.",
                node
            ),
        );
    }
    findings
}

/// A third node has no copy of the data.
fn check_domain(new: &NewDrbd, conf: &Conf) -> Option<Finding> {
    let service = &new.service;
    let name = conf.service(service)?.domain.as_ref();
    let domain = conf.domains.iter().find(|domain| Some(&domain.name) == name && domain.restricted);
    let may_run = |node: &NodeName| domain.is_none_or(|domain| domain.nodes.iter().any(|(one, _)| one == node));
    let node = conf.nodes.iter().map(|node| &node.name).find(|node| may_run(node) && !new.disks.contains_key(*node))?;
    (new.disks.len() == 2).then(|| {
        error(
            Some(node),
            sentence!(
                "{service} is allowed to run on {node}, but that node will not have a replica of the data",
                service,
                node
            ),
            sentence!("Assign the service to a restricted failover domain that contains only the two DRBD nodes."),
        )
    })
}

pub(super) fn check_split_brain(
    name: &str,
    node: &NodeName,
    confirm: Option<&str>,
    known: &StorageByNode<'_>,
) -> Option<Finding> {
    let copies: Vec<_> = known.iter().filter_map(|(node, storage)| Some((*node, storage.drbd(name)?))).collect();
    let is_usable = |condition| !matches!(condition, Condition::DiskFailed | Condition::Stopped);
    let are_usable = copies.len() == 2 && copies.iter().all(|(_, copy)| is_usable(copy.condition));
    let (text, remedy) = match copies.iter().find(|(one, _)| *one == node).filter(|_| are_usable) {
        None => (
            sentence!("The DRBD resource {name} must be running on {node} and on one other node", name, node),
            sentence!("Check on both nodes: drbdadm status {name}", name),
        ),
        Some(_) if copies.iter().all(|(_, copy)| copy.condition != Condition::Disconnected) => (
            sentence!("The DRBD resource {name} is not in a split-brain state", name),
            sentence!("Check on both nodes: drbdadm status {name}", name),
        ),
        Some((_, copy)) if copy.primary => (
            sentence!("{node} is using the DRBD resource {name}", node, name),
            sentence!(
                "First disable the service that uses the DRBD resource, or discard the changes of the other node \
                 instead."
            ),
        ),
        Some(_) if confirm != Some(node.as_str()) => (
            sentence!("All changes to {name} on {node} since the split will be lost", name, node),
            sentence!("To discard the changes made on {node}, confirm by entering the name of the node: {node}", node),
        ),
        Some(_) => return None,
    };
    Some(error(Some(node), text, remedy))
}

/// Both nodes must be connected afterwards.
pub(super) fn compare(name: &str, known: &StorageByNode<'_>) -> Option<Finding> {
    let copies = known.iter().filter_map(|(_, storage)| storage.drbd(name));
    (copies.filter(|copy| copy.condition <= Condition::Receiving).count() < 2).then(|| {
        error(
            None,
            sentence!("The DRBD resource {name} is not replicating", name),
            sentence!("Check on both nodes: drbdadm status {name}", name),
        )
    })
}
