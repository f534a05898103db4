//! Badges for states: icon, word and color, never color alone.

use std::fmt;

use backend::language::Html;
use backend::repo::requests::RequestState;
use backend::repo::tasks::{StepState, TaskState};
use management::health::is_down;
use model::rhel6_text::ServiceState;
use model::status::{FencingStep, Membership, NodeStatus, ResourceState, ServiceStatus};

/// A state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Badge {
    pub kind: Kind,
    pub word: &'static str,
}

/// Severity of a badge, from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    Ok,
    Off,
    Busy,
    Unknown,
    Warn,
    Bad,
}

/// Unknown.
pub const UNKNOWN: Badge = Badge { kind: Kind::Unknown, word: "unknown" };

impl Kind {
    /// CSS class.
    pub fn class(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Off => "off",
            Self::Busy => "busy",
            Self::Unknown => "unknown",
            Self::Warn => "warn",
            Self::Bad => "bad",
        }
    }
}

impl Badge {
    /// The word that people read. `word` is the one of the commands and the API, and stays in `data-state`.
    pub fn label(&self) -> &'static str {
        match self.word {
            "started" => "running",
            "recoverable" => "down",
            "Quorate" => "Healthy",
            "Not quorate" => "No quorum",
            word => word,
        }
    }
}

impl fmt::Display for Badge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The icon of each kind has the name of its class (templates/layout/icons.html).
        let class = self.kind.class();
        let word = self.word;
        let label = Html::said(self.label());
        write!(f, r#"<span class="badge {class}" data-state="{word}">"#)?;
        write!(f, r##"<svg aria-hidden="true"><use href="#i-{class}"/></svg><span>{label}</span></span>"##)
    }
}

// All parts are constants or catalogue texts, so they need no escaping.
impl askama::filters::HtmlSafe for Badge {}

const fn badge(kind: Kind, word: &'static str) -> Badge {
    Badge { kind, word }
}

/// State of a service.
pub fn service(state: ServiceState) -> Badge {
    let kind = match state {
        ServiceState::Started => Kind::Ok,
        ServiceState::Stopped | ServiceState::Disabled => Kind::Off,
        ServiceState::Starting
        | ServiceState::Stopping
        | ServiceState::Recovering
        | ServiceState::Recoverable
        | ServiceState::Checking
        | ServiceState::Migrating => Kind::Busy,
        ServiceState::Failed => Kind::Bad,
        ServiceState::Uninitialized => Kind::Unknown,
    };
    badge(kind, state.name())
}

/// State of a service, red if it is down.
pub fn of_service(status: &ServiceStatus) -> Badge {
    let badge = service(status.state);
    match status.state {
        _ if status.cut_off_owner().is_some() => Badge { kind: Kind::Warn, word: "on a cut-off node" },
        _ if status.checks.iter().any(|check| check.state.is_failed()) => {
            Badge { kind: if status.frozen { Kind::Warn } else { Kind::Bad }, word: "not serving clients" }
        }
        _ if !is_down(status) => badge,
        ServiceState::Stopped => Badge { kind: Kind::Bad, word: "down" },
        _ => Badge { kind: Kind::Bad, ..badge },
    }
}

/// Severity of a service state: "stopped" is a warning if the service should be running.
pub fn service_kind(status: &ServiceStatus) -> Kind {
    let kind = of_service(status).kind;
    match kind {
        Kind::Off if status.waits_for.is_some() || status.failure.is_some() => Kind::Warn,
        Kind::Ok if status.partial => Kind::Warn,
        other => other,
    }
}

/// State of a node as reported by a cluster member.
pub fn node(status: &NodeStatus) -> Badge {
    match status.member {
        Membership::Member => badge(Kind::Ok, "Cluster member"),
        Membership::Joining => badge(Kind::Busy, "joining"),
        Membership::Grace => badge(Kind::Warn, "rgmanager not responding"),
        Membership::Lost => NOT_RESPONDING,
        // The cluster only intends to fence it.
        Membership::Victim if status.fencing.as_ref().is_some_and(|it| it.step == FencingStep::NoMethod) => {
            NOT_RESPONDING
        }
        Membership::Victim => badge(Kind::Bad, "being fenced"),
        Membership::Absent if status.online => badge(Kind::Warn, "online, rgmanager stopped"),
        Membership::Absent => badge(Kind::Off, NOT_A_MEMBER.word),
    }
}

/// A node that has failed.
pub const NOT_RESPONDING: Badge = badge(Kind::Bad, "not responding");

/// A node without running cluster software.
pub const NOT_A_MEMBER: Badge = badge(Kind::Off, "Not a cluster member");

/// State of one resource.
pub fn resource(state: ResourceState) -> Badge {
    match state {
        ResourceState::Stopped => badge(Kind::Off, "stopped"),
        ResourceState::Starting => badge(Kind::Busy, "starting"),
        ResourceState::Started => badge(Kind::Ok, "started"),
        ResourceState::Stopping => badge(Kind::Busy, "stopping"),
        ResourceState::Failed => badge(Kind::Bad, "failed"),
    }
}

/// State of a request.
pub fn request(state: RequestState) -> Badge {
    match state {
        RequestState::Sending => badge(Kind::Busy, "sending"),
        RequestState::Accepted => badge(Kind::Busy, "accepted"),
        RequestState::Refused => badge(Kind::Bad, "refused"),
        RequestState::Done => badge(Kind::Ok, "done"),
        RequestState::Failed => badge(Kind::Bad, "failed"),
        RequestState::Lost => badge(Kind::Unknown, "outcome unknown"),
    }
}

/// State of a task.
pub fn task(state: TaskState) -> Badge {
    match state {
        TaskState::Running => badge(Kind::Busy, "in progress"),
        TaskState::Confirm => badge(Kind::Warn, "waiting for your input"),
        TaskState::Failed => badge(Kind::Bad, "stopped"),
        TaskState::Done => badge(Kind::Ok, "done"),
        TaskState::GivenUp => badge(Kind::Off, "canceled"),
    }
}

/// State of a task step.
pub fn step(state: StepState) -> Badge {
    match state {
        StepState::Waiting => badge(Kind::Off, "waiting"),
        StepState::Running => badge(Kind::Busy, "running"),
        StepState::Done => badge(Kind::Ok, "done"),
        StepState::Failed => badge(Kind::Bad, "failed"),
    }
}

/// State of a daemon as reported by the node's init system.
pub fn daemon(running: bool, installed: bool) -> Badge {
    match (installed, running) {
        (false, _) => badge(Kind::Warn, "not installed"),
        (true, true) => badge(Kind::Ok, "running"),
        (true, false) => badge(Kind::Off, "not running"),
    }
}

/// Severity of a finding.
pub fn finding(severity: model::conf::Severity) -> Badge {
    match severity {
        model::conf::Severity::Error => Badge { kind: Kind::Bad, word: "error" },
        model::conf::Severity::Warning => Badge { kind: Kind::Warn, word: "warning" },
        model::conf::Severity::Info => Badge { kind: Kind::Off, word: "note" },
    }
}

/// Severity of an event.
pub fn severity(word: &str) -> Badge {
    match word {
        "error" => badge(Kind::Bad, "error"),
        "warning" => badge(Kind::Warn, "warning"),
        _ => badge(Kind::Off, "info"),
    }
}

/// Health of a whole cluster.
pub mod cluster {
    use super::{Badge, Kind, badge};

    pub const QUORATE: Badge = badge(Kind::Ok, "Quorate");
    pub const NOT_QUORATE: Badge = badge(Kind::Bad, "Not quorate");
    pub const STOPPED: Badge = badge(Kind::Off, "Not running");
    pub const UNKNOWN: Badge = badge(Kind::Unknown, "Status unknown");
    pub const CREATING: Badge = badge(Kind::Busy, "Being created");
    pub const PLANNED_WORK: Badge = badge(Kind::Busy, "Planned work");
    pub const PROBLEM: Badge = badge(Kind::Warn, "Needs attention");
}
