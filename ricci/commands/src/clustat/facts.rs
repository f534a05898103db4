//! Collects the status for `clustat` from rgmanager. If rgmanager does not respond or has not joined yet, only the
//! members are available, from corosync. Takes at most [`LIMIT`] in total.

use std::time::Duration;

use model::control_socket::{Reply, SocketRequest};
use model::ids::{NodeName, Time};
use model::status::{Alarm, AlarmKind, ClusterStatus, Membership, NodeStatus, Phase, Quorum};

use super::LIMIT;
use crate::cluster::client::{AskError, ask_once, socket_path};
use crate::cluster::conf_file::{self, NO_CLUSTER};
use crate::cluster::members::{self, NoMembers};
use crate::cluster::wait_reasons;

/// With a hung rgmanager, the command still ends within [`LIMIT`], unless corosync is slow too.
const STATUS_LIMIT: Duration = Duration::from_millis(1600);

/// The available information.
pub(crate) struct Facts {
    pub status: ClusterStatus,
    /// Why the services are unknown; `None` when they are known.
    pub gap: Option<String>,
}

impl Facts {
    pub(super) fn services_known(&self) -> bool {
        self.gap.is_none()
    }
}

/// The cluster is not running on this node.
pub(crate) struct NoFacts {
    /// The text of strerror(3).
    pub errno_text: &'static str,
    /// What happened and what to do.
    pub text: String,
}

const NOT_RUNNING: &str =
    "Service states unavailable: rgmanager is not running on this node (systemctl start rgmanager)";

pub(super) fn gather() -> Result<Facts, NoFacts> {
    let mut told = None;
    let gap = match ask_once(&SocketRequest::Status, STATUS_LIMIT) {
        Ok(Reply::Status { status }) => {
            // corosync still reports its last membership, too.
            if let Some(Alarm { cause, remedy, .. }) = status.stuck() {
                let gap = Some(format!("Service states unavailable: {cause}. {remedy}"));
                return Ok(Facts { status: *status, gap });
            }
            let Some(why) = phase_gap(status.phase) else { return Ok(Facts { status: *status, gap: None }) };
            told = Some(*status);
            format!("Service states unavailable: {why}")
        }
        Ok(Reply::PermissionDenied) => "Permission denied: showing service states requires root".to_owned(),
        Ok(Reply::Error { text }) => format!("Service states unavailable: {text}"),
        Ok(_) => "Service states unavailable: unexpected response from rgmanager".to_owned(),
        Err(AskError::Late { .. }) => "Timed out waiting for a response from Resource Group Manager".to_owned(),
        Err(AskError::NotRunning { .. }) if conf_file::is_missing() => return without_conf(),
        Err(AskError::NotRunning { .. }) => NOT_RUNNING.to_owned(),
        Err(error) => format!("Service states unavailable: {}", model::chain(&error)),
    };
    // Until it has joined, rgmanager may lack the node names and the quorum state; corosync has both.
    match (members::of_corosync(LIMIT), told) {
        (Ok(members), told) => {
            let waiting = told.and_then(|_| wait_reasons::of(&members));
            let gap = waiting.map_or(gap, |waiting| format!("Service states unavailable: {waiting}"));
            Ok(Facts { status: status_of(members), gap: Some(gap) })
        }
        (Err(_), Some(status)) => Ok(Facts { status, gap: Some(gap) }),
        (Err(problem), None) => Err(no_facts(problem, gap)),
    }
}

/// corosync can run for another cluster manager, or with the example that Debian's package starts.
fn without_conf() -> Result<Facts, NoFacts> {
    let is_example =
        |members: &members::Members| members.cluster.as_deref() == Some("debian") && members.nodes.len() < 2;
    let errno_text = match members::of_corosync(LIMIT) {
        Ok(members) if is_example(&members) => "Connection refused",
        Ok(members) => {
            return Ok(Facts {
                status: status_of(members),
                gap: Some(format!("Service states unavailable: {NO_CLUSTER}")),
            });
        }
        Err(problem) => problem.errno_text,
    };
    Err(NoFacts { errno_text, text: NO_CLUSTER.into() })
}

/// The list of services is not valid until the daemon has received the cluster state.
pub(super) fn phase_gap(phase: Phase) -> Option<&'static str> {
    match phase {
        Phase::Probing => Some("rgmanager is checking which services run on this node before it joins"),
        Phase::Joining => Some("rgmanager is joining the cluster and has not received the states yet"),
        Phase::Cleaning | Phase::Member | Phase::Leaving => None,
    }
}

fn no_facts(problem: NoMembers, gap: String) -> NoFacts {
    let text = match problem.errno_text {
        "Connection refused" => match node::start_refusal::read(&socket_path()) {
            Some(Alarm { kind: AlarmKind::Withdrawn, cause, remedy, .. }) => format!("{cause}. {remedy}"),
            _ => conf_file::not_running().into(),
        },
        _ => problem.text,
    };
    // Also mention rgmanager if it is running without corosync.
    let text = if gap == NOT_RUNNING { text } else { format!("{gap}\n{text}") };
    NoFacts { errno_text: problem.errno_text, text }
}

/// The status that corosync provides, without services.
fn status_of(members: members::Members) -> ClusterStatus {
    let local = members.local;
    let nodes = members.nodes.into_iter().map(|member| NodeStatus {
        id: member.id,
        name: member.name.unwrap_or_else(|| NodeName(format!("node ID {}", member.id))),
        configured: true,
        local: member.id == local,
        online: member.online,
        member: Membership::Absent,
        boot_id: None,
        conf_version: None,
        fencing: None,
        last_fenced: None,
        watchdog: None,
        fence_proofs: Vec::new(),
        standby: false,
        targets: Vec::new(),
        watches: Vec::new(),
        interruption: None,
        alarms: Vec::new(),
        attributes: std::collections::BTreeMap::new(),
    });
    ClusterStatus {
        cluster: members.cluster.unwrap_or_else(|| "unknown".to_owned()),
        at: Time::default(),
        local,
        phase: Phase::Probing,
        conf: None,
        quorum: Quorum {
            quorate: members.quorate,
            votes: Some(members.votes),
            votes_expected: Some(members.votes_expected),
        },
        coordinator: None,
        locked: false,
        nodes: nodes.collect(),
        services: Vec::new(),
        protocol: None,
        voter: None,
        waits_for_fencing_of: Vec::new(),
        evidence: None,
    }
}
