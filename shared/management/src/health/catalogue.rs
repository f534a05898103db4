//! The catalogue of faults: for each one its code, the only program that finds it, the kind of its problem, and what
//! follows from it. The finder's own text gives the cause (decisions.md#each-fault-has-one-finder).

use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, AlarmTopic, CheckCode, CheckResult};

use super::checks::{Check, Finding, Severity};
use super::problem::ProblemKind;

/// What the catalogue says about one fault.
pub(super) struct FaultRow {
    /// In the diagnosis and the API.
    pub(super) code: &'static str,
    pub(super) kind: ProblemKind,
    /// `None` if the cause says it.
    pub(super) consequence: Option<Sentence>,
}

pub(super) fn fencing_may_fail(node: &NodeName) -> Sentence {
    sentence!("Services may stay down if {node} fails", node)
}

fn out_of_reach(node: &NodeName) -> Sentence {
    sentence!("Clients may not reach services on {node}", node)
}

/// A fault that rgmanager watches for on its own node.
pub(super) fn of_alarm(node: &NodeName, alarm: &Alarm) -> FaultRow {
    use AlarmKind as Kind;
    let of_service = |text: fn(&str) -> Sentence| alarm.service.as_ref().map(|service| text(service.bare()));
    let loses_contact = || Some(sentence!("{node} may lose contact with the cluster", node));
    let cannot_start = || Some(sentence!("{node} cannot start services", node));
    let runs_twice = || of_service(|name| sentence!("{name} can run on two nodes at once", name));
    let row = |code, consequence| FaultRow { code, kind: ProblemKind::Alarm, consequence };
    // With these kinds, the node itself is healthy, so a maintenance need not wait.
    let mild = |kind, code, consequence| FaultRow { code, kind, consequence };
    match alarm.kind {
        Kind::CorosyncDiffers => row("corosync-differs", loses_contact()),
        Kind::NoCarrier => row("no-carrier", loses_contact()),
        Kind::OtherManager => row("other-manager", Some(sentence!("A service can be started twice on {node}", node))),
        Kind::DuplicateAddress => {
            row("duplicate-address", of_service(|name| sentence!("Clients of {name} may reach the wrong node", name)))
        }
        Kind::Stranger => {
            row("address-taken", of_service(|name| sentence!("Clients of {name} may reach the wrong machine", name)))
        }
        Kind::ServiceNetwork => row("service-network", Some(out_of_reach(node))),
        Kind::AddressRemoved => row("address-removed", None),
        Kind::DuplicateUnit => row("duplicate-unit", runs_twice()),
        Kind::DuplicateContainer => row("duplicate-container", runs_twice()),
        Kind::Application => row("application", None),
        Kind::CorosyncStateUnwritable => {
            row("disk-unwritable", Some(sentence!("{node} can drop out of the cluster", node)))
        }
        Kind::FilesUnwritable => {
            row("disk-unwritable", Some(sentence!("{node} will lose unsaved cluster changes when it restarts", node)))
        }
        Kind::ReleaseTooOld => {
            row("release-differs", Some(sentence!("{node} cannot apply the cluster configuration", node)))
        }
        Kind::FenceMethod => row("fence-method-doubted", Some(fencing_may_fail(node))),
        Kind::OutsideDomain => row("outside-domain", None),
        Kind::LinkDown => row("link-down", Some(sentence!("Another network failure can cut off {node}", node))),
        Kind::ChangeWaits => row("change-waits", Some(sentence!("A configuration change is not active yet"))),
        Kind::ConfConflict => {
            row("conf-conflict", Some(sentence!("The configuration changes made on {node} are not in use", node)))
        }
        Kind::MembershipStuck => row("membership-stuck", cannot_start()),
        Kind::Withdrawn => row("withdrawn", cannot_start()),
        Kind::DaemonHangs => {
            row("daemon-hangs", Some(sentence!("A service that fails on {node} may be recovered late", node)))
        }
        Kind::LeaveWaits => row("leave-waits", None),
        Kind::Folder => mild(
            ProblemKind::Replication,
            "folder",
            of_service(|name| sentence!("Disk writes by {name} can fail or be lost", name)),
        ),
        Kind::Files => mild(
            ProblemKind::Failover,
            "files-differ",
            of_service(|name| {
                sentence!("{name} may run with the wrong configuration or program files after a failover", name)
            }),
        ),
        Kind::Job => mild(ProblemKind::Upkeep, "job-failed", None),
        Kind::Certificate => mild(
            ProblemKind::Upkeep,
            "certificate-expires",
            of_service(|name| sentence!("Clients will reject the certificate of {name}", name)),
        ),
        Kind::Pooler => mild(
            ProblemKind::Upkeep,
            "pooler",
            of_service(|name| sentence!("Clients of this PgBouncer may get errors in a switchover of {name}", name)),
        ),
        Kind::Other => row("alarm", (alarm.topic == Some(AlarmTopic::Watchdog)).then(|| fencing_may_fail(node))),
    }
}

/// A fault that rgmanager looks for on a schedule. `CheckCode::row` has its severity and its prober.
pub(super) fn of_check(CheckResult { code, node, .. }: &CheckResult) -> FaultRow {
    let consequence = match code {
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
        CheckCode::RemovesAddresses => out_of_reach(node),
        _ => sentence!("A failover can fail on {node}", node),
    };
    let kind = if code.row().notifies { ProblemKind::Failover } else { ProblemKind::WeakPoint };
    FaultRow { code: code.row().name, kind, consequence: Some(consequence) }
}

impl Finding {
    /// For a fault that luci looks for. `None` if the text says it, or nothing could be checked.
    pub fn consequence(&self) -> Option<Sentence> {
        let node = self.node.as_ref();
        Some(match self.check {
            _ if self.severity == Severity::Unknown => return None,
            Check::Fencing => fencing_may_fail(node?),
            Check::Secrets => sentence!("Agents that need a password fail on {node}", node = node?),
            Check::Versions => sentence!("The nodes may behave differently after a failover"),
            Check::Clock => {
                sentence!("The events and logs of {node} have wrong times, so they appear out of order", node = node?)
            }
            Check::Disk => sentence!("{node} may be unable to save its state and logs", node = node?),
            Check::Certificate if node.is_none() => sentence!("Browsers will reject the certificate of luci"),
            Check::Certificate => sentence!("Monitoring systems may reject the certificate of {node}", node = node?),
            Check::Links => return None,
        })
    }
}
