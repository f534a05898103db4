//! Checks of what the nodes found when they inspected the disk and the mount point of a new file system.

use super::{Finding, Loss, error, loss, warning};
use crate::setup::storage::{Inspection, InspectionRequest, MountPoint, Plan, ReceivedInspection};
use crate::wire::api::CLOCK_APART_MS;
use model::ids::NodeName;
use model::sentence;

/// The stop timeout of the file system agent. If iSCSI holds I/O back for longer, the stop fails.
const STOP_TIMEOUT_S: u64 = 60;

/// A node with its inspection.
struct NodeInspection<'a> {
    node: &'a NodeName,
    subjects: &'a InspectionRequest,
    found: &'a Inspection,
    clock_ahead_ms: i64,
}

/// The second part of the pre-flight checks, for a plan that has passed `check`. `source`: the node whose files the
/// new file system gets.
pub fn check_inspections(plan: &Plan, nodes: &[ReceivedInspection], source: Option<&NodeName>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut all = Vec::new();
    for ReceivedInspection { node, subjects, result, received_ms } in nodes {
        match result {
            Ok(found) => {
                let clock_ahead_ms = found.clock_ms.wrapping_sub(*received_ms).cast_signed();
                all.push(NodeInspection { node, subjects, found, clock_ahead_ms });
            }
            Err(why) => findings.push(error(
                Some(node),
                sentence!("Cannot read the storage configuration of {node}: {why}", node, why),
                sentence!("Start or update ricci on {node}, then try again.", node),
            )),
        }
    }
    for (place, seen) in all.iter().enumerate() {
        findings.extend(check_mount_point(seen, source));
        findings.extend(check_disk(seen));
        findings.extend(check_failover(seen));
        findings.extend(check_clock(seen, &all[0]));
        if matches!(plan, Plan::CreateVolume { .. }) {
            findings.extend(check_lvm(seen, &all[..place]));
        }
    }
    findings
}

fn check_mount_point(
    &NodeInspection { node, subjects, found, .. }: &NodeInspection<'_>,
    source: Option<&NodeName>,
) -> Vec<Finding> {
    let mountpoint = &subjects.mountpoint;
    let content = match found.mountpoint {
        MountPoint::Empty => None,
        MountPoint::HasFiles if source == Some(node) => None,
        MountPoint::HasFiles => Some(loss(
            node,
            Loss::HiddenFiles,
            sentence!("The new file system hides the files in {mountpoint} on {node}", mountpoint, node),
            sentence!(
                "If you need the files that are now in the mount point, move them away first, and copy them to \
                 the new file system afterwards."
            ),
        )),
        MountPoint::Mounted => Some(error(
            Some(node),
            sentence!("Another file system is mounted at {mountpoint} on {node}", mountpoint, node),
            sentence!("Unmount the other file system, or choose another mount point."),
        )),
        MountPoint::NotADirectory => Some(error(
            Some(node),
            sentence!("{mountpoint} is not a directory on {node}", mountpoint, node),
            sentence!("Remove the file or symbolic link, or choose another mount point."),
        )),
    };
    let unit = found.mount_unit.as_ref().map(|unit| {
        error(
            Some(node),
            sentence!("systemd on {node} mounts {mountpoint} with the unit {unit}", node, mountpoint, unit),
            sentence!("Disable and remove the systemd mount unit, because the cluster mounts this file system itself."),
        )
    });
    content.into_iter().chain(unit).collect()
}

fn check_disk(&NodeInspection { node, subjects, found, .. }: &NodeInspection<'_>) -> Vec<Finding> {
    let id = &subjects.disk;
    let fstab = found.fstab_source.as_ref().map(|source| {
        error(
            Some(node),
            sentence!("The disk {id} is in /etc/fstab of {node} as {source}", id, node, source),
            sentence!("Remove the disk's entry from /etc/fstab; otherwise {node} will not boot.", node),
        )
    });
    let users = (!found.users.is_empty()).then(|| {
        error(
            Some(node),
            sentence!("The disk {id} is in use on {node}: {users}", id, node, users = found.users.join(", ")),
            sentence!(
                "Stop the programs that use the disk, and unmount any file system or storage pool that the disk \
                 is part of."
            ),
        )
    });
    let mounted = found.marked_mounted.as_ref().map(|device| {
        error(
            Some(node),
            sentence!("The disk {id} is mounted on another machine, or was not unmounted cleanly", id),
            sentence!(
                "Unmount the disk on the other machine. If no machine uses the disk, you can erase it instead; \
                 run on {node}: wipefs -a {device}",
                node,
                device
            ),
        )
    });
    fstab.into_iter().chain(users).chain(mounted).collect()
}

/// Settings that do no harm until a node or a connection fails.
fn check_failover(&NodeInspection { node, subjects, found, .. }: &NodeInspection<'_>) -> Vec<Finding> {
    let id = &subjects.disk;
    let fencing = found.fencing_untested.then(|| {
        warning(
            Some(node),
            sentence!(
                "Fencing of {node} is untested: if fencing fails, no other node can take over the disk {id}",
                node,
                id
            ),
            sentence!("Test fencing on the console's page for {node}, or with: fence_node {node}", node),
        )
    });
    let iscsi = found.iscsi_timeout_s.filter(|seconds| *seconds >= STOP_TIMEOUT_S).map(|seconds| {
        warning(
            Some(node),
            sentence!("{node} waits {seconds} s for the disk {id} when the iSCSI connection fails", node, seconds, id),
            sentence!(
                "Set node.session.timeo.replacement_timeout to 20 with iscsiadm, then log in to the iSCSI target \
                 again."
            ),
        )
    });
    let multipath = found.multipath_queues.then(|| {
        warning(
            Some(node),
            sentence!(
                "multipath on {node} queues I/O when the disk {id} is unreachable, so the service that uses \
                     the disk would be unable to stop",
                node,
                id
            ),
            sentence!("Set no_path_retry to fail in /etc/multipath.conf, then run: multipathd reconfigure"),
        )
    });
    let units = found.units_at_boot.iter().map(|unit| {
        loss(
            node,
            Loss::StrayUnits,
            sentence!("{unit} starts when {node} boots, before the disk {id} is mounted", unit, node, id),
            sentence!("Run on {node}: systemctl disable {unit}", node, unit),
        )
    });
    fencing.into_iter().chain(iscsi).chain(multipath).chain(units).collect()
}

fn check_clock(seen: &NodeInspection<'_>, first: &NodeInspection<'_>) -> Option<Finding> {
    let apart_ms = seen.clock_ahead_ms.abs_diff(first.clock_ahead_ms);
    let node = seen.node;
    let other = first.node;
    let id = &seen.subjects.disk;
    let seconds = apart_ms.saturating_add(500) / 1000;
    (apart_ms > CLOCK_APART_MS.unsigned_abs()).then(|| {
        warning(
            Some(node),
            sentence!(
                "The clocks of {node} and {other} differ by {seconds} s: files on the disk {id} get wrong times",
                node,
                other,
                seconds,
                id
            ),
            sentence!("Synchronize the clocks of all nodes, for example with chrony."),
        )
    })
}

fn check_lvm(
    &NodeInspection { node, subjects, found, .. }: &NodeInspection<'_>,
    before: &[NodeInspection<'_>],
) -> Vec<Finding> {
    let id = &subjects.disk;
    let mut findings = Vec::new();
    let mut refuse = |text, remedy| findings.push(error(Some(node), text, remedy));
    if found.filtered {
        refuse(
            sentence!("An LVM filter on {node} rejects the disk {id}", node, id),
            sentence!("Change filter and global_filter in /etc/lvm/lvm.conf so that they accept the disk."),
        );
    }
    if let Some(other) = before.first().filter(|other| other.found.sector_bytes != found.sector_bytes) {
        let size = other.found.sector_bytes;
        let here = found.sector_bytes;
        let other = other.node;
        refuse(
            sentence!(
                "The disk {id} has sectors of {size} bytes on {other} and {here} bytes on {node}",
                id,
                size,
                other,
                here,
                node
            ),
            sentence!("Attach the disk to all nodes with the same settings."),
        );
    }
    let Some(system_id) = &found.system_id else { return findings };
    let use_hostname = || sentence!("Set system_id_source = \"uname\" in /etc/lvm/lvm.conf on {node}.", node);
    if system_id.is_empty() {
        refuse(sentence!("{node} has no LVM system ID, so it cannot own the disk {id}", node, id), use_hostname());
    } else if let Some(other) = before.iter().find(|other| other.found.system_id == found.system_id) {
        let other = other.node;
        refuse(
            sentence!("{node} and {other} have the same LVM system ID: both would own the disk {id}", node, other, id),
            use_hostname(),
        );
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::storage::checks::tests::create;
    use crate::wire::severity::Severity::{self, Error, Warning};

    fn inspected(node: &str) -> ReceivedInspection {
        let subjects = InspectionRequest { disk: "0x6001".into(), mountpoint: "/srv/web".into(), units: [].into() };
        let found = Inspection {
            sector_bytes: 512,
            system_id: Some(node.into()),
            iscsi_timeout_s: Some(20),
            clock_ms: 50_000,
            ..Inspection::default()
        };
        ReceivedInspection { node: node.into(), subjects, result: Ok(found), received_ms: 10_000 }
    }

    fn findings(damage: fn(&mut Inspection)) -> Vec<(Severity, String)> {
        let mut nodes = ["node1", "node2"].map(inspected);
        damage(nodes[1].result.as_mut().unwrap());
        check_inspections(&create(), &nodes, None).into_iter().map(|one| (one.severity, one.text.to_string())).collect()
    }

    #[test]
    fn nodes_that_agree_have_no_findings_whatever_the_clock_of_the_receiver_shows() {
        assert_eq!(findings(|_| {}), []);
        assert_eq!(findings(|found| (found.system_id, found.clock_ms) = (None, 50_900)), []);
    }

    #[test]
    fn each_result_of_an_inspection_has_a_finding() {
        type Damage = fn(&mut Inspection);
        let table: [(Damage, Severity, &str); 16] = [
            (|f| f.users = vec!["/dev/sdb".into()], Error, "0x6001 is in use on node2: /dev/sdb"),
            (
                |f| f.multipath_queues = true,
                Warning,
                "multipath on node2 queues I/O when the disk 0x6001 is unreachable",
            ),
            (|f| f.mountpoint = MountPoint::HasFiles, Warning, "hides the files in /srv/web on node2"),
            (|f| f.mountpoint = MountPoint::Mounted, Error, "Another file system is mounted at /srv/web on node2"),
            (|f| f.mountpoint = MountPoint::NotADirectory, Error, "/srv/web is not a directory on node2"),
            (
                |f| f.mount_unit = Some("srv-web.mount".into()),
                Error,
                "node2 mounts /srv/web with the unit srv-web.mount",
            ),
            (|f| f.fstab_source = Some("LABEL=x".into()), Error, "0x6001 is in /etc/fstab of node2 as LABEL=x"),
            (|f| f.marked_mounted = Some("/dev/sda1".into()), Error, "0x6001 is mounted on another machine"),
            (|f| f.fencing_untested = true, Warning, "Fencing of node2 is untested"),
            (|f| f.iscsi_timeout_s = Some(120), Warning, "node2 waits 120 s for the disk 0x6001"),
            (|f| f.units_at_boot = vec!["nginx.service".into()], Warning, "nginx.service starts when node2 boots"),
            (|f| f.clock_ms = 47_000, Warning, "The clocks of node2 and node1 differ by 3 s"),
            (|f| f.filtered = true, Error, "An LVM filter on node2 rejects the disk 0x6001"),
            (|f| f.sector_bytes = 4096, Error, "sectors of 512 bytes on node1 and 4096 bytes on node2"),
            (|f| f.system_id = Some(String::new()), Error, "node2 has no LVM system ID"),
            (|f| f.system_id = Some("node1".into()), Error, "node2 and node1 have the same LVM system ID"),
        ];
        for (damage, severity, expected) in table {
            let found = findings(damage);
            assert!(matches!(&found[..], [one] if one.0 == severity && one.1.contains(expected)), "{found:?}");
        }
    }
}
