//! Checks before SBD is set up, and of the daemons, slots and timeouts of a cluster that uses it.

use std::collections::BTreeSet;

use super::file_system::{check_content, check_disk};
use super::{Finding, error, missing, missing_module, warning};
use crate::setup::storage::facts::StorageByNode;
use crate::setup::storage::sbd::{NAME, NewSbd, NodeSbd, SIZE_BYTES_MIN, SLOT_NAME_MAX, SbdDisk, msgwait_s};
use crate::setup::storage::{NodeFacts, NodeStorage};
use model::agents::sbd::{AGENT, SbdUse};
use model::conf::cluster::watchdog::{INTEL_AMT, ITCO};
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;

/// From the default of sbd to the longest timeout that common watchdogs accept.
const TIMEOUTS_S: std::ops::RangeInclusive<u64> = 5..=120;

pub(super) fn check_new(new: &NewSbd, known: &StorageByNode<'_>, conf: &Conf) -> Vec<Finding> {
    let mut findings = check_settings(new, conf);
    if !findings.is_empty() {
        return findings;
    }
    let paths = new.paths(known);
    let present = conf.nodes.iter().find_map(SbdUse::of_node);
    let is_same =
        |used: &SbdUse<'_>| used.disks.len() == paths.len() && paths.iter().all(|path| used.disks.contains(path));
    let already_uses_these_disks = present.as_ref().is_some_and(is_same);
    let device = conf.fence_devices.iter().find(|device| device.agent == AGENT || device.name == NAME);
    if !already_uses_these_disks && let Some(device) = device {
        findings.push(error(
            None,
            sentence!("The cluster already has the fence device {device}", device = device.name),
            sentence!("Choose the disks that this fence device already uses, or remove the device first."),
        ));
    }
    for &(node, storage) in known {
        findings.extend(check_node(node, storage, &paths));
        findings.extend(storage.sbd.as_ref().and_then(|sbd| check_watchdog(new, node, sbd, conf)));
    }
    for id in &new.disks {
        findings.extend(check_shared_disk(new, id, known, present.is_some()));
    }
    if new.disks.len() == 1 && present.is_none() {
        findings.push(warning(
            None,
            sentence!("Every node resets if the only SBD disk fails for {time} s", time = new.timeout_s),
            sentence!(
                "Use three SBD disks on separate storage systems. One disk is enough only if all services depend \
                 on its storage system anyway."
            ),
        ));
    }
    findings
}

fn check_settings(new: &NewSbd, conf: &Conf) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut refuse = |text, remedy| findings.push(error(None, text, remedy));
    // With two disks, fencing needs both.
    if !matches!(new.disks.len(), 1 | 3) || new.disks.iter().collect::<BTreeSet<_>>().len() != new.disks.len() {
        refuse(sentence!("SBD needs one disk or three different disks"), sentence!("Choose one disk or three."));
    }
    if !TIMEOUTS_S.contains(&new.timeout_s) {
        refuse(
            sentence!("{time} s is not a valid timeout for SBD", time = new.timeout_s),
            sentence!("Enter {least} to {most} seconds.", least = *TIMEOUTS_S.start(), most = *TIMEOUTS_S.end()),
        );
    }
    if model::agents::sbd::has_other_watchdog_user(conf) {
        refuse(
            sentence!("SBD needs the watchdog device for itself, but rgmanager already uses it"),
            sentence!("Remove the watchdog from the fence methods and from the settings of rgmanager first."),
        );
    }
    for node in conf.nodes.iter().map(|node| &node.name).filter(|name| name.as_str().len() > SLOT_NAME_MAX) {
        refuse(
            sentence!("The name of {node} is too long for an SBD slot", node),
            sentence!("Use a node name of at most {count} characters.", count = SLOT_NAME_MAX),
        );
    }
    findings
}

fn check_node(node: &NodeName, storage: &NodeStorage, paths: &[&str]) -> Vec<Finding> {
    let Some(sbd) = &storage.sbd else {
        let remedy = sentence!("Upgrade ricci on {node}, then try again.", node);
        return vec![error(Some(node), sentence!("SBD needs a newer ricci on {node}", node), remedy)];
    };
    let mut findings: Vec<Finding> = ["sbd", AGENT].iter().filter_map(|name| missing(node, storage, name)).collect();
    if sbd.watchdog.is_none() {
        findings.extend(missing_module(node, storage, "softdog"));
    }
    let watches = |path: &&str| sbd.disk(path).is_some_and(|disk| watches_slot(disk, node.as_str()));
    if sbd.is_running && (sbd.watches_pacemaker || !sbd.is_armed || !paths.iter().all(watches)) {
        findings.push(error(
            Some(node),
            sentence!("sbd already runs on {node} with other settings", node),
            sentence!("Run systemctl disable sbd on {node}, and reboot the node.", node),
        ));
    }
    findings
}

fn check_watchdog(new: &NewSbd, node: &NodeName, sbd: &NodeSbd, conf: &Conf) -> Option<Finding> {
    let (text, remedy) = match sbd.watchdog.as_deref() {
        _ if sbd.is_running => return None,
        Some(INTEL_AMT) => (
            sentence!("sbd would use the watchdog of Intel AMT on {node}, which only raises an alarm", node),
            sentence!("Blacklist the module mei_wdt, and reboot the node."),
        ),
        _ if !sbd.is_virtual || new.softdog => return None,
        _ if sbd.needs_softdog() => (
            sentence!(
                "{node} is a virtual machine without a watchdog device, and the software watchdog (softdog) stops \
                 while the machine is paused",
                node
            ),
            sentence!("Add a watchdog device to the virtual machine, or choose to accept softdog."),
        ),
        Some(ITCO) => (
            sentence!(
                "sbd would use the built-in watchdog of the virtual machine {node}, which often has no effect",
                node
            ),
            sentence!(
                "Add another watchdog device to the virtual machine, and blacklist the module iTCO_wdt. \
                     Alternatively, test the built-in watchdog with sbd test-watchdog (this resets the machine), \
                     and then choose to accept softdog."
            ),
        ),
        _ if conf.node(node).is_some_and(|node| !node.hypervisors().is_empty()) => return None,
        _ => (
            sentence!("{node} is a virtual machine, and its watchdog stops while it is paused", node),
            sentence!("Add the hypervisor as a fence device, or accept the risk with softdog=1."),
        ),
    };
    Some(error(Some(node), text, remedy))
}

fn watches_slot(disk: &SbdDisk, name: &str) -> bool {
    disk.watched.is_some() && disk.watched == disk.slot(name).map(|slot| slot.number)
}

/// Checks that all nodes see the disk, and that it may be formatted for sbd. An sbd header on it is kept only if this
/// cluster uses it, because the nodes of another cluster can have the same names.
fn check_shared_disk(new: &NewSbd, id: &String, known: &StorageByNode<'_>, is_configured: bool) -> Vec<Finding> {
    let is_watched = |storage: &NodeStorage| storage.sbd_disk(id).is_some_and(|disk| disk.watched.is_some());
    let idle_nodes = known.iter().filter(|(_, storage)| !is_watched(storage));
    let mut findings: Vec<Finding> = idle_nodes.filter_map(|(node, storage)| check_disk(node, storage, id)).collect();
    let disks: Vec<_> = known.iter().filter_map(|(_, storage)| storage.disk(id)).collect();
    let Some(first) = disks.first().filter(|_| findings.is_empty()) else { return findings };
    let headers: Vec<&SbdDisk> = known.iter().filter_map(|(_, storage)| storage.sbd_disk(id)).collect();
    let watching_node = known.iter().find(|(_, storage)| is_watched(storage));
    let may_erase = new.erase.contains(id);
    let mut refuse = |text, remedy| findings.push(error(None, text, remedy));
    if first.link.is_none() || disks.iter().any(|disk| disk.link != first.link) {
        refuse(
            sentence!("The disk {id} does not have the same name in /dev/disk/by-id on all nodes", id),
            sentence!("Attach the disk to all nodes with the same settings."),
        );
    }
    if first.size_bytes < SIZE_BYTES_MIN {
        refuse(sentence!("The disk {id} is too small for SBD", id), sentence!("Choose a disk of at least 2 MB."));
    }
    match (watching_node, headers.first()) {
        (Some((node, _)), _) if may_erase => refuse(
            sentence!("The disk {id} is in use on {node}: {users}", id, node = *node, users = "sbd"),
            sentence!("Run systemctl disable sbd on {node}, and reboot the node.", node = *node),
        ),
        (Some(_), Some(header)) if !is_configured && header.msgwait_s != msgwait_s(new.timeout_s) => refuse(
            sentence!("sbd already uses the disk {id} with a msgwait of {time} s", id, time = header.msgwait_s),
            sentence!("Set the SBD timeout to half of the disk's msgwait time."),
        ),
        (Some(_), _) => {}
        (None, Some(_)) if is_configured => {}
        (None, _) => {
            let content = disks.iter().map(|disk| &disk.content).max_by_key(|content| content.len());
            findings.extend(content.and_then(|content| check_content(id, content, may_erase)));
        }
    }
    findings
}

/// Every node must read its slot before cluster.conf relies on it.
pub(super) fn compare(new: &NewSbd, known: &StorageByNode<'_>) -> Vec<Finding> {
    let disks = new.paths(known);
    let of_node = |&(node, storage): &(&NodeName, &NodeStorage)| {
        let used = SbdUse { device: NAME, disks: disks.clone(), slot: node.as_str(), power_timeout_s: 0 };
        storage.sbd.as_ref().map(|sbd| check_use(node, sbd, &used)).unwrap_or_default()
    };
    known.iter().flat_map(of_node).collect()
}

/// The problems of a cluster that fences with SBD. Nodes that did not report are skipped.
pub fn check_sbd(nodes: &[NodeFacts], conf: &Conf) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    if conf.nodes.iter().all(|node| SbdUse::of_node(node).is_none()) {
        return findings;
    }
    for (node, storage) in nodes.iter().filter_map(NodeFacts::known) {
        let Some(sbd) = &storage.sbd else { continue };
        let found = match conf.node(node).and_then(SbdUse::of_node) {
            Some(used) => check_use(node, sbd, &used),
            None => vec![warning(Some(node), sentence!("{node} has no fence method with SBD", node), set_up_again())],
        };
        for finding in found {
            if !findings.contains(&finding) {
                findings.push(finding);
            }
        }
    }
    findings
}

fn set_up_again() -> Sentence {
    sentence!("Set up SBD again with the same disks.")
}

fn check_use(node: &NodeName, sbd: &NodeSbd, used: &SbdUse<'_>) -> Vec<Finding> {
    let restart = || sentence!("Run systemctl disable sbd on {node}, reboot the node, and set up SBD again.", node);
    let mut findings = Vec::new();
    let mut refuse = |text, remedy| findings.push(error(Some(node), text, remedy));
    if !sbd.is_running {
        refuse(sentence!("sbd is not running on {node}: fencing would not reset the node", node), set_up_again());
    } else if !sbd.is_armed {
        refuse(sentence!("sbd on {node} has no watchdog: fencing would not reset a hung node", node), restart());
    } else if sbd.watches_pacemaker {
        refuse(sentence!("sbd on {node} is configured for Pacemaker", node), restart());
    }
    for &path in &used.disks {
        match sbd.disk(path) {
            None => refuse(
                sentence!("{node} cannot read an SBD header on {path}", node, path),
                sentence!("Check the connection to the disk, and run on {node}: sbd -d {path} dump", node, path),
            ),
            Some(disk) if disk.slot(used.slot).is_none() => {
                refuse(sentence!("{node} has no message slot on the SBD disk {path}", node, path), set_up_again());
            }
            Some(disk) if sbd.is_running && !watches_slot(disk, used.slot) => refuse(
                sentence!(
                    "sbd on {node} is not watching the message slot {slot} on the SBD disk {path}",
                    node,
                    slot = used.slot,
                    path
                ),
                restart(),
            ),
            Some(_) => {}
        }
    }
    let disks: Vec<(&str, &SbdDisk)> = used.disks.iter().filter_map(|path| Some((*path, sbd.disk(path)?))).collect();
    findings.extend(disks.iter().find_map(|(path, disk)| check_timeouts(path, disk, disks[0].1, used)));
    findings
}

fn check_timeouts(path: &str, disk: &SbdDisk, first: &SbdDisk, used: &SbdUse<'_>) -> Option<Finding> {
    let timeout = disk.timeout_s;
    let msgwait = disk.msgwait_s;
    let erase = || sentence!("Remove SBD, then set it up again and erase its disks.");
    let (text, remedy) = if (timeout, msgwait) != (first.timeout_s, first.msgwait_s) {
        (sentence!("The timeouts on {path} differ from those on the first SBD disk", path), erase())
    } else if msgwait < msgwait_s(timeout) {
        let text = sentence!(
            "msgwait on {path} is {msgwait} s, less than twice the watchdog timeout of {timeout} s",
            path,
            msgwait,
            timeout
        );
        (text, erase())
    } else if (1..=msgwait).contains(&used.power_timeout_s) {
        let text = sentence!(
            "Fencing will always fail, because power_timeout of {device} is not longer than SBD's msgwait of \
                 {msgwait} s",
            device = used.device,
            msgwait
        );
        let least = msgwait.saturating_add(model::agents::sbd::MARGIN_S);
        (text, sentence!("Set power_timeout of the fence device to {least}.", least))
    } else {
        return None;
    };
    Some(error(None, text, remedy))
}

#[cfg(test)]
mod tests;
