//! Checks for volume groups and volumes on shared disks.

use super::file_system::{
    check_content, check_disk, check_fencing, check_fstab, check_nesting, check_service, check_software, check_unused,
};
use super::{Finding, check_hostnames, error, missing, warning};
use crate::setup::storage::facts::StorageByNode;
use crate::setup::storage::{FileSystem, NodeStorage, Plan, size_text};
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;

/// The limit of mkfs.gfs2(8).
const CLUSTER_NAME_BYTES_MAX: usize = 32;

pub(super) fn check_new(plan: &Plan, known: &StorageByNode<'_>, conf: &Conf) -> Vec<Finding> {
    let Plan::CreateVolume { disk: id, group, size_mb, file_system, mountpoint, service, erase, mmp, .. } = plan else {
        return Vec::new();
    };
    let mut findings = check_hostnames(known);
    for &(node, storage) in known {
        if storage.group(group).is_some()
            || storage.clustered_groups.iter().chain(&storage.unlisted_groups).any(|one| one == group)
        {
            findings.push(error(
                Some(node),
                sentence!("{node} already has a volume group named {group}", node, group),
                sentence!("Choose another name for the volume group."),
            ));
        }
        findings.extend(check_fstab(node, storage, mountpoint));
        findings.extend(check_disk(node, storage, id));
        findings.extend(missing(node, storage, "lvm"));
        findings.extend(check_software(node, storage, *file_system));
    }
    let mut disks = known.iter().filter_map(|(_, storage)| storage.disk(id));
    findings.extend(disks.find_map(|disk| check_content(id, &disk.content, erase.as_ref() == Some(id))));
    findings.extend(check_size(id, *size_mb, known));
    findings.extend(service.as_ref().and_then(|service| check_service(service, conf)));
    if *file_system == FileSystem::Gfs2 {
        findings.extend(check_cluster_name(&conf.name));
        findings.extend(check_links(conf));
    } else if service.is_none() {
        findings.push(error(
            None,
            sentence!("{file_system} can be mounted on only one node at a time", file_system = file_system.name()),
            sentence!(
                "Choose the service that will use the volume. To mount the volume on all nodes instead, choose \
                 GFS2 as the file system."
            ),
        ));
    }
    if *mmp && *file_system != FileSystem::Ext4 {
        findings.push(error(
            None,
            sentence!("{file_system} has no multiple mount protection", file_system = file_system.name()),
            sentence!("Choose ext4, or turn off multiple mount protection."),
        ));
    }
    findings.extend(check_fencing(conf));
    findings.extend(check_nesting(conf, mountpoint, service.as_ref()));
    findings.extend(check_unused(conf, "mountpoint", mountpoint));
    findings.extend(check_unused(conf, "vg_name", group));
    findings
}

fn check_size(id: &str, wanted_mb: Option<u64>, known: &StorageByNode<'_>) -> Option<Finding> {
    let mut sizes = known.iter().filter_map(|(node, storage)| Some((*node, storage.disk(id)?.size_bytes)));
    let (other, bytes) = sizes.next()?;
    let size = size_text(bytes);
    if let Some((node, here)) = sizes.find(|(_, here)| *here != bytes) {
        let here = size_text(here);
        return Some(error(
            Some(node),
            sentence!(
                "The size of the disk {id} is {size} on {other}, but {here} on {node}",
                id,
                size,
                other,
                here,
                node
            ),
            sentence!("Make sure that both nodes are connected to the same disk."),
        ));
    }
    wanted_mb.is_some_and(|mb| mb == 0 || mb.saturating_mul(1 << 20) > bytes).then(|| {
        let remedy = sentence!("Enter a smaller size, or leave the size empty to use the whole disk.");
        error(None, sentence!("The size of the disk {id} is {size}", id, size), remedy)
    })
}

fn check_cluster_name(name: &str) -> Option<Finding> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
    (!is_plain || name.len() > CLUSTER_NAME_BYTES_MAX).then(|| {
        error(
            None,
            sentence!("GFS2 does not accept the cluster name {name}", name),
            sentence!("Use a cluster name of at most 32 letters, digits, dashes and underscores."),
        )
    })
}

/// dlm uses TCP, and with it only the first address of each node.
fn check_links(conf: &Conf) -> Option<Finding> {
    conf.nodes.iter().any(|node| node.altname.is_some()).then(|| {
        warning(
            None,
            sentence!("GFS2 uses only the first cluster link: if that link fails, the file system hangs on all nodes"),
            sentence!("Use a bond of two network interfaces for the first link."),
        )
    })
}

fn inactive(group: &str, volume: &str) -> Finding {
    error(
        None,
        sentence!("The volume {group}/{volume} is not active on any node", group, volume),
        sentence!("Start the service that uses the volume, then try again."),
    )
}

pub(super) fn check_growth(group: &str, volume: &str, add_mb: u64, known: &StorageByNode<'_>) -> Vec<Finding> {
    let owners: Vec<_> = known.iter().filter(|(_, storage)| storage.active(group, volume).is_some()).collect();
    match owners[..] {
        [] => vec![inactive(group, volume)],
        // Nodes that share the group grow a volume together.
        [(node, storage), ref others @ ..]
            if others.is_empty() || storage.group(group).is_some_and(|group| group.shared) =>
        {
            let free = storage.group(group).map_or(0, |group| group.free_bytes);
            let fits = add_mb > 0 && add_mb.saturating_mul(1 << 20) <= free;
            let text = sentence!("The volume group {group} has {free} free", group, free = size_text(free));
            let remedy = sentence!("Enter a smaller size, or add a disk to the volume group with: vgextend");
            if fits { Vec::new() } else { vec![error(Some(node), text, remedy)] }
        }
        [..] => {
            let nodes = owners.iter().map(|(node, _)| node.as_str()).collect::<Vec<_>>().join(", ");
            vec![error(
                None,
                sentence!("The volume {group}/{volume} is active on several nodes: {nodes}", group, volume, nodes),
                sentence!(
                    "Deactivate the volume group on every node except the one that runs its service: vgchange -an \
                     {group}",
                    group
                ),
            )]
        }
    }
}

/// Only a node that has mounted the file system can add journals.
pub(super) fn check_added_nodes(group: &str, volume: &str, known: &StorageByNode<'_>, conf: &Conf) -> Vec<Finding> {
    if known.iter().all(|(_, storage)| storage.active(group, volume).is_none()) {
        return vec![inactive(group, volume)];
    }
    let software = known.iter().flat_map(|(node, storage)| check_software(node, storage, FileSystem::Gfs2));
    // The plan adds the disks to the devices file.
    let listed: Vec<_> =
        known.iter().filter(|(_, it)| it.unlisted_groups.iter().all(|one| one != group)).copied().collect();
    software.chain(compare(group, &listed)).chain(check_fencing(conf)).collect()
}

/// Nodes of the old cluster cannot be queried, so the administrator must confirm that they have stopped.
pub(super) fn check_conversion(
    group: &str,
    shared: bool,
    confirm: Option<&str>,
    known: &StorageByNode<'_>,
) -> Vec<Finding> {
    let mut findings = check_hostnames(known);
    for &(node, storage) in known {
        if storage.clustered_groups.iter().all(|one| one != group) {
            findings.push(error(
                Some(node),
                sentence!("{node} sees no clustered volume group named {group}", node, group),
                sentence!("Make all nodes log in to the disk's iSCSI target, or connect the disk to {node}.", node),
            ));
        }
        if shared {
            findings.extend(check_software(node, storage, FileSystem::Gfs2));
        }
    }
    if confirm != Some(group) {
        findings.push(error(
            None,
            sentence!(
                "If a node of the old cluster still uses the volume group {group}, converting the group will \
                 damage its data",
                group
            ),
            sentence!("Stop the old cluster, then confirm with the name of the volume group: {group}", group),
        ));
    }
    findings
}

/// All nodes must see the same volume group.
pub(super) fn compare(group: &str, known: &StorageByNode<'_>) -> Vec<Finding> {
    let uuid = |storage: &NodeStorage| storage.group(group).map(|group| group.uuid.clone());
    let first = known.iter().find_map(|(_, storage)| uuid(storage));
    let finding = |node: &NodeName| {
        error(
            Some(node),
            sentence!("{node} does not see the volume group {group}", node, group),
            sentence!(
                "Compare the output of pvs --foreign on all nodes. If /etc/lvm/devices/system.devices exists, \
                     add the disk with: lvmdevices --adddev"
            ),
        )
    };
    known
        .iter()
        .filter(|(_, storage)| first.is_none() || uuid(storage) != first)
        .map(|(node, _)| finding(node))
        .collect()
}
