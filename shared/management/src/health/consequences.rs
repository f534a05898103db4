//! What follows from a fault that a node or a readiness check has found. Their own texts give the cause.

use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, AlarmTopic, CheckCode, CheckResult};

use super::checks::{Check, Finding};

/// `None` if the cause says it, or the kind of the alarm does not determine it.
pub(super) fn of_alarm(node: &NodeName, alarm: &Alarm) -> Option<Sentence> {
    let service = alarm.service.as_ref().map(|service| service.bare());
    Some(match alarm.kind {
        AlarmKind::Other if alarm.topic == Some(AlarmTopic::Watchdog) => fencing_may_fail(node),
        AlarmKind::FenceMethod => fencing_may_fail(node),
        AlarmKind::CorosyncDiffers | AlarmKind::NoCarrier => {
            sentence!("{node} may lose contact with the cluster", node)
        }
        AlarmKind::OtherManager => sentence!("A service can be started twice on {node}", node),
        AlarmKind::DuplicateAddress => sentence!("Clients of {name} may reach the wrong node", name = service?),
        AlarmKind::ServiceNetwork => sentence!("Clients may not reach services on {node}", node),
        AlarmKind::Stranger => sentence!("Clients of {name} may reach the wrong machine", name = service?),
        AlarmKind::DuplicateUnit | AlarmKind::DuplicateContainer => {
            sentence!("{name} can run on two nodes at once", name = service?)
        }
        AlarmKind::Folder => sentence!("Disk writes by {name} can fail or be lost", name = service?),
        AlarmKind::CorosyncStateUnwritable => sentence!("{node} can drop out of the cluster", node),
        AlarmKind::DaemonHangs => sentence!("A service that fails on {node} may be recovered late", node),
        AlarmKind::FilesUnwritable => sentence!("{node} will lose unsaved cluster changes when it restarts", node),
        AlarmKind::ReleaseTooOld => sentence!("{node} cannot apply the cluster configuration", node),
        AlarmKind::LinkDown => sentence!("Another network failure can cut off {node}", node),
        AlarmKind::ChangeWaits => sentence!("A configuration change is not active yet"),
        AlarmKind::ConfConflict => sentence!("The configuration changes made on {node} are not in use", node),
        AlarmKind::MembershipStuck | AlarmKind::Withdrawn => sentence!("{node} cannot start services", node),
        AlarmKind::Files => {
            sentence!("{name} may run with the wrong configuration or program files after a failover", name = service?)
        }
        AlarmKind::Pooler => {
            sentence!("Clients of this PgBouncer may get errors in a switchover of {name}", name = service?)
        }
        AlarmKind::Certificate => sentence!("Clients will reject the certificate of {name}", name = service?),
        _ => return None,
    })
}

pub(super) fn of_hazard(CheckResult { code, node, .. }: &CheckResult) -> Sentence {
    match code {
        CheckCode::UnitEnabled => sentence!("A reboot of {node} can start a service twice", node),
        CheckCode::NoStartGuard => sentence!("A package upgrade or a manual start can run a service twice"),
        CheckCode::LeavesUnits => sentence!("A move can leave a part of a service running on the old node"),
        CheckCode::MountedAtBoot => sentence!("A reboot of {node} can destroy a file system", node),
        CheckCode::LocalData => sentence!("Clients lose access to their data if the service leaves {node}", node),
        CheckCode::NotEnabled => sentence!("{node} cannot take over services after a reboot", node),
        CheckCode::MtuDiffers | CheckCode::LargePacketsLost => sentence!("The network can stall the cluster"),
        CheckCode::NoHeartbeats | CheckCode::SlowFenceDevice => sentence!("A failover takes longer than necessary"),
        CheckCode::ShortToken => sentence!("The cluster may power off a healthy node"),
        CheckCode::UnsafeFencing => sentence!("The services of {node} can run twice after a failover", node),
        CheckCode::RemovesAddresses => sentence!("Clients may not reach services on {node}", node),
        _ => sentence!("A failover can fail on {node}", node),
    }
}

pub(super) fn fencing_may_fail(node: &NodeName) -> Sentence {
    sentence!("Services may stay down if {node} fails", node)
}

impl Finding {
    /// `None` if the text says it, or nothing could be checked.
    pub fn consequence(&self) -> Option<Sentence> {
        let node = self.node.as_ref();
        Some(match self.check {
            _ if self.severity == super::checks::Severity::Unknown => return None,
            Check::Fencing => fencing_may_fail(node.filter(|_| self.is_of_device())?),
            Check::Secrets => sentence!("Agents that need a password fail on {node}", node = node?),
            Check::Versions => sentence!("The nodes may behave differently after a failover"),
            Check::Clock => {
                sentence!("The events and logs of {node} have wrong times, so they appear out of order", node = node?)
            }
            Check::Disk => sentence!("{node} may be unable to save its state and logs", node = node?),
            Check::Certificate if node.is_none() => sentence!("Browsers will reject the certificate of luci"),
            Check::Certificate => sentence!("Monitoring systems may reject the certificate of {node}", node = node?),
            Check::Links => sentence!("Another network failure can cut off {node}", node = node?),
        })
    }
}
