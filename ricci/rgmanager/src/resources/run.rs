//! One run of a resource: what is asked, its environment, and its result. `agents` and `units` carry it out.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use engine::{Operation, RunId};
use model::ids::{ResourceName, ServiceName};
use node::output::server_passwords::Settings;

/// The prefix with which OCF agents state why they failed.
pub(super) const EXIT_REASON: &str = "ocf-exit-reason:";

/// OCF exit code: success, or running.
pub(crate) const OCF_SUCCESS: i32 = 0;
/// OCF exit code: generic error.
pub(crate) const OCF_ERR_GENERIC: i32 = 1;
/// OCF exit code: invalid parameter.
pub(super) const OCF_ERR_ARGS: i32 = 2;
/// OCF exit code: action not implemented.
pub(crate) const OCF_ERR_UNIMPLEMENTED: i32 = 3;
/// OCF exit code: permission denied.
pub(super) const OCF_ERR_PERM: i32 = 4;
/// OCF exit code: not installed.
pub(super) const OCF_ERR_INSTALLED: i32 = 5;
/// OCF exit code: not running.
pub(crate) const OCF_NOT_RUNNING: i32 = 7;
/// OCF exit code: running in the promoted role.
pub(super) const OCF_RUNNING_PROMOTED: i32 = 8;
/// OCF 1.1 exit code: running, but likely to fail soon.
pub(super) const OCF_DEGRADED: i32 = 190;
/// OCF 1.1 exit code: degraded in the promoted role.
pub(super) const OCF_DEGRADED_PROMOTED: i32 = 191;
/// The engine's code for a VM that failed to migrate and still runs on the source node.
pub(super) const NOT_MOVED: i32 = 150;

/// The agent to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Runner {
    /// `OCF_ROOT/resource.d/<provider>/<kind>`.
    Ocf { provider: String, kind: String },
    /// An init script that supports start, stop and status.
    Script { path: PathBuf },
    /// A systemd unit, with its suffix.
    Systemd { unit: String },
    /// Runs nothing. It is "started" between its start and its stop, until the node reboots.
    Grouping,
}

/// Where the packets of older connections go after a planned move, and for how long at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Forwarding {
    pub hardware: [u8; 6],
    pub limit_ms: u64,
}

/// One run.
#[derive(Debug, Clone)]
pub struct RunSpec {
    pub id: RunId,
    pub service: ServiceName,
    /// The name of the service for the agent and its cgroup.
    pub instance: ServiceName,
    pub resource: ResourceName,
    /// `__instance`. Without it, `OCF_RESOURCE_INSTANCE` is made from `instance` and `resource`.
    pub agent_instance: Option<String>,
    pub operation: Operation,
    pub runner: Runner,
    /// The parameters, under the names that the agent uses.
    pub parameters: BTreeMap<String, String>,
    /// The declared timeout; `None` if it is not to be enforced. A unit without one has its own.
    pub timeout_ms: Option<u64>,
    /// The timeout that the agent receives, even if it is not enforced.
    pub timeout_told_ms: u64,
    /// 0: checked only once (agents call it a probe).
    pub interval_ms: u64,
    /// `OCF_CHECK_LEVEL`.
    pub depth: u32,
    /// The other node of a migration, as agents receive it.
    pub peer: Option<String>,
    /// The run fails, whatever the agent reports, if the link with this address is down (`monitor_link`).
    pub link_of: Option<IpAddr>,
    /// The agent is not run if another machine responds at this address.
    pub address_to_probe: Option<IpAddr>,
    /// The other addresses of its service.
    pub probed_with: Vec<IpAddr>,
    /// For a stop: the service is ready on the next node.
    pub hands_over: bool,
    /// For the stop of an address: its open connections may continue for this long.
    pub lingering_ms: Option<u64>,
    /// For the start of an address: the node that finishes its older connections.
    pub forwarding: Option<Forwarding>,
    /// For the stop of a web server with its whole service: the addresses whose connections it may wait for.
    pub served_addresses: Vec<IpAddr>,
    /// For the start of an address: this node may be cut off, and must not keep drawing clients from a healthy owner.
    pub announces_once: bool,
    /// For a server: its processes may outlive its stop.
    pub allows_leftovers: bool,
    /// For a VM: the possible paths of its definition.
    pub definitions: Vec<String>,
    /// For `<replicated>`: the action of the agent, instead of that of `operation`. Its exit code keeps the role.
    pub action: Option<&'static str>,
    /// More variables for an OCF agent. They override the usual ones.
    pub variables: Vec<(String, String)>,
}

impl RunSpec {
    /// Whether the run only looks whether the resource runs. That it does not is no failure.
    pub(crate) fn is_probe(&self) -> bool {
        self.operation == Operation::Monitor && self.interval_ms == 0
    }

    pub(crate) fn action(&self) -> &'static str {
        self.action.unwrap_or(self.operation.name())
    }

    /// Where the server of this run has its settings.
    pub(crate) fn settings(&self) -> Settings {
        match &self.runner {
            Runner::Systemd { unit } if unit.contains('.') => Settings::of_units(vec![unit.clone()]),
            Runner::Systemd { unit } => Settings::of_units(vec![format!("{unit}.service")]),
            Runner::Script { path } => Settings::of_script(path.to_string_lossy().into_owned()),
            Runner::Ocf { kind, .. } => Settings::of_agent(kind.clone(), self.parameters.values().cloned().collect()),
            Runner::Grouping => Settings::default(),
        }
    }

    /// The result of a run for which no process is started.
    pub(crate) fn refused(&self, code: i32, output: String) -> RunResult {
        RunResult {
            id: self.id,
            service: self.service.clone(),
            resource: self.resource.clone(),
            operation: self.operation,
            code: Some(code),
            output,
            duration_ms: 0,
            timed_out: false,
            is_address_taken: false,
        }
    }
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunResult {
    pub id: RunId,
    pub service: ServiceName,
    pub resource: ResourceName,
    pub operation: Operation,
    /// The OCF exit code; `None`: killed after its timeout, aborted, or could not be started.
    pub code: Option<i32>,
    /// The end of its output with masked secrets, and a line from rgmanager if it did not finish normally.
    pub output: String,
    pub duration_ms: u64,
    pub timed_out: bool,
    /// The start was not attempted, because another machine answers for its address.
    pub is_address_taken: bool,
}
