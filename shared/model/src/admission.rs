//! Which requests a service accepts in its state (rhel6.md#requests, #admission).
//!
//! The engine applies these rules to requests, luci to its buttons. `placement::rules` says which nodes can run it.

use crate::ids::NodeName;
use crate::rhel6_text::{ResultCode, ServiceState};
use crate::sentence;
use crate::sentence::Sentence;
use crate::status::{Command, Failure};

/// The state that determines whether a request is accepted.
#[derive(Debug, Clone, Copy)]
pub struct AdmissionState<'a> {
    pub state: ServiceState,
    pub is_frozen: bool,
    /// Some of its resources are stopped.
    pub is_partial: bool,
    /// Stopped until the membership or the configuration changes.
    pub is_parked: bool,
    /// Disabled, but it failed to stop.
    pub is_stuck: bool,
    /// The service, or a part of it, runs on a node.
    pub is_held: bool,
    pub can_migrate: bool,
    /// `copies="all"`.
    pub has_copies: bool,
    pub failure: Option<&'a Failure>,
    /// The request in progress, and its sender.
    pub request: Option<(&'a Command, &'a str)>,
    /// Services are locked.
    pub is_locked: bool,
}

/// The decision about a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Admission {
    Accepted,
    /// Nothing to do.
    Already(ResultCode),
    Refused(Obstacle),
}

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Obstacle {
    pub code: ResultCode,
    pub text: Sentence,
    /// For the console, which has buttons instead of commands.
    pub beside_buttons: Sentence,
}

fn refused(code: ResultCode, text: Sentence) -> Admission {
    Admission::Refused(Obstacle { code, beside_buttons: text.clone(), text })
}

fn refused_with(code: ResultCode, text: Sentence, beside_buttons: Sentence) -> Admission {
    Admission::Refused(Obstacle { code, text, beside_buttons })
}

impl AdmissionState<'_> {
    /// Accepts or rejects a request for the service. Cluster-wide commands do not apply to a service.
    pub fn admit(&self, command: &Command) -> Admission {
        match command {
            Command::Freeze { .. } => return self.admit_freeze(),
            // Accepted in every state: otherwise a service could stay frozen forever.
            Command::Unfreeze { .. } => return Admission::Accepted,
            _ if self.is_frozen => {
                return refused_with(
                    ResultCode::Frozen,
                    sentence!("unfreeze the service first (clusvcadm -U)"),
                    sentence!("the service is frozen; unfreeze it first"),
                );
            }
            _ => {}
        }
        if let Some((request, origin)) = self.request
            && !(is_for_down(command) && self.can_be_called_off(request))
        {
            let text =
                sentence!("{verb} requested by {origin} is still in progress", verb = request.verb(), origin = origin);
            return refused(ResultCode::Deadlock, text);
        }
        match command {
            Command::Relocate { .. } | Command::Migrate { .. } | Command::Enable { on: Some(_), .. }
                if self.has_copies =>
            {
                let text = sentence!(
                    "the service runs on every node of its failover domain, so you cannot choose a node for it"
                );
                refused(ResultCode::InvalidOperation, text)
            }
            Command::Restart { .. } if self.has_copies => {
                let text = sentence!(
                    "a service that runs on every node of its failover domain cannot be restarted; disable it \
                         and then enable it"
                );
                refused(ResultCode::InvalidOperation, text)
            }
            Command::Enable { .. } => self.admit_enable(),
            // While an enable request is in progress, the service is about to start, so that request must be
            // canceled.
            Command::Disable { .. }
                if self.state == ServiceState::Disabled && self.request.is_none() && !self.is_stuck =>
            {
                Admission::Already(ResultCode::Success)
            }
            Command::Stop { .. } => match self.state {
                ServiceState::Failed => {
                    refused(ResultCode::Failure, sentence!("the service has failed; disable it instead"))
                }
                ServiceState::Disabled if self.request.is_none() && self.is_stuck => refused(
                    ResultCode::Failure,
                    sentence!(
                        "the service is disabled, but some of its resources may still be running; disable it \
                         again to stop them"
                    ),
                ),
                ServiceState::Disabled if self.request.is_none() => Admission::Already(ResultCode::Success),
                ServiceState::Stopped if self.is_parked => Admission::Already(ResultCode::Success),
                _ => Admission::Accepted,
            },
            Command::Restart { .. } if !matches!(self.state, ServiceState::Started | ServiceState::Stopped) => {
                self.not_started()
            }
            Command::Restart { .. } => self.admit_unlocked(),
            Command::Relocate { .. } => self.admit_move(false),
            Command::Migrate { .. } if !self.can_migrate => {
                let text = sentence!("only virtual machines can be migrated; relocate the service instead");
                refused(ResultCode::InvalidOperation, text)
            }
            Command::Migrate { .. } => self.admit_move(true),
            Command::Convalesce { .. } => match self.state {
                ServiceState::Started if !self.is_partial => Admission::Already(ResultCode::AlreadyRunning),
                ServiceState::Started => Admission::Accepted,
                state => refused(
                    ResultCode::InvalidOperation,
                    sentence!(
                        "this action applies only to a partially started service, but the service is {state}",
                        state = state.name()
                    ),
                ),
            },
            _ => Admission::Accepted,
        }
    }

    /// Nothing starts while a lost node is not fenced (law 2), so a running service is not stopped: it could not
    /// start again. `lost`: nodes that are waiting to be fenced.
    pub fn admit_unfenced(&self, command: &Command, lost: &[NodeName]) -> Option<Obstacle> {
        let comes_back = matches!(command, Command::Restart { .. } | Command::Relocate { .. });
        if lost.is_empty() || !comes_back || !self.is_held || self.state != ServiceState::Started {
            return None;
        }
        let nodes = lost.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let text = sentence!("{nodes} must be fenced first; until then the service stays on its current node", nodes);
        Some(Obstacle { code: ResultCode::FencingPending, beside_buttons: text.clone(), text })
    }

    fn admit_freeze(&self) -> Admission {
        match (self.state, self.request) {
            (ServiceState::Stopped | ServiceState::Started | ServiceState::Disabled, None) => Admission::Accepted,
            (_, Some((request, _))) => {
                let text = sentence!("{verb} is still in progress; wait until it finishes", verb = request.verb());
                refused(ResultCode::TryAgain, text)
            }
            (ServiceState::Failed, None) => refused_with(
                ResultCode::TryAgain,
                sentence!("the service has failed; disable it first (clusvcadm -d)"),
                sentence!("the service has failed; disable it first"),
            ),
            (state, None) => refused(
                ResultCode::TryAgain,
                sentence!("the service is {state}; wait until it finishes", state = state.name()),
            ),
        }
    }

    fn admit_enable(&self) -> Admission {
        match self.state {
            ServiceState::Failed => {
                let text = match self.failure.map(Failure::sentence) {
                    Some(failure) => sentence!("the service has failed ({failure}); disable it first", failure),
                    None => sentence!("the service has failed; disable it first"),
                };
                refused_with(ResultCode::Failure, text, sentence!("the service has failed; disable it first"))
            }
            ServiceState::Started
            | ServiceState::Starting
            | ServiceState::Stopping
            | ServiceState::Recoverable
            | ServiceState::Migrating => Admission::Already(ResultCode::AlreadyRunning),
            _ => self.admit_unlocked(),
        }
    }

    /// Move to another node; `runs`: without stopping the service.
    fn admit_move(&self, runs: bool) -> Admission {
        match self.state {
            ServiceState::Disabled | ServiceState::Uninitialized => refused_with(
                ResultCode::InvalidOperation,
                sentence!("the service is disabled; enable it instead"),
                sentence!("the service is disabled; start it instead"),
            ),
            ServiceState::Failed => refused(ResultCode::Failure, sentence!("the service has failed; disable it first")),
            state if runs && state != ServiceState::Started => self.not_started(),
            _ => self.admit_unlocked(),
        }
    }

    fn admit_unlocked(&self) -> Admission {
        if !self.is_locked {
            return Admission::Accepted;
        }
        refused_with(
            ResultCode::TryAgain,
            sentence!("services are locked; unlock them first (clusvcadm -u)"),
            sentence!("services are locked; unlock them first"),
        )
    }

    fn not_started(&self) -> Admission {
        let text = sentence!("the service is {state}, not started", state = self.state.name());
        refused(ResultCode::Failure, text)
    }

    /// Whether a disable or stop can replace the current request. A migration must finish first, because the virtual
    /// machine is between two nodes. A service that is already being disabled or stopped needs no replacement.
    fn can_be_called_off(&self, request: &Command) -> bool {
        !is_for_down(request) && self.state != ServiceState::Migrating || !self.is_held
    }
}

fn is_for_down(command: &Command) -> bool {
    matches!(command, Command::Disable { .. } | Command::Stop { .. })
}
