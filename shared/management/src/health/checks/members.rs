//! The members' own results as findings, so that the table of the checks is complete. They are never stored, and their
//! problems come from the status.

use model::ids::Time;
use model::sentence;
use model::status::{Alarm, AlarmKind, ClusterStatus, FenceState, NodeStatus};

use super::{Check, Finding, Severity, about};

fn check_of(alarm: &Alarm) -> Option<(Check, Severity)> {
    match alarm.kind {
        AlarmKind::LinkDown => Some((Check::Links, Severity::Warning)),
        AlarmKind::NoCarrier => Some((Check::Links, Severity::Error)),
        AlarmKind::CorosyncStateUnwritable | AlarmKind::FilesUnwritable => Some((Check::Disk, Severity::Error)),
        AlarmKind::FenceMethod => Some((Check::Fencing, Severity::Error)),
        _ => None,
    }
}

/// That fault hides the lack of free space that causes it.
pub(in crate::health) fn cannot_write(node: &NodeStatus) -> bool {
    node.alarms.iter().filter_map(check_of).any(|(check, _)| check == Check::Disk)
}

/// Each finding with its beginning.
pub fn of_members(status: &ClusterStatus) -> Vec<(Finding, Time)> {
    let mut all = Vec::new();
    for node in &status.nodes {
        for (alarm, (check, severity)) in node.alarms.iter().filter_map(|alarm| Some((alarm, check_of(alarm)?))) {
            all.push((about(check, &node.name, "")(severity, alarm.cause.clone(), alarm.remedy.clone()), alarm.since));
        }
    }
    let Some(evidence) = &status.evidence else { return all };
    for node in &evidence.unprotected {
        let text = sentence!("{node} has no fence method: if it fails, its services stay down", node);
        let remedy = sentence!("Add a fence method on the page of {node}.", node);
        all.push((about(Check::Fencing, node, "")(Severity::Error, text, remedy), status.at));
    }
    for method in evidence.fencing.iter().filter(|method| method.state == FenceState::Silent) {
        let node = &method.node;
        let device = &method.devices;
        let by = method.by.as_ref().unwrap_or(node);
        let text = sentence!("Fence device {device} of {node} does not respond to queries from {by}", device, node, by);
        let remedy = sentence!("Check the power, network, address and login of {device}.", device);
        let finding = about(Check::Fencing, node, &method.method)(Severity::Error, text, remedy);
        all.push((finding, method.at.unwrap_or(status.at)));
    }
    all
}
