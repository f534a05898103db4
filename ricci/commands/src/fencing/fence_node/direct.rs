//! Runs fence agents directly, if rgmanager is not running or must not be informed. Tries the methods in order until
//! one succeeds, without retries.

use model::conf::cluster::watchdog::AGENT;
use model::conf::types::{FenceInstance, Node};
use model::control_socket::{FenceOperation, Reply, SocketRequest, VERIFY_LIMIT};
use model::ids::NodeName;
use model::status::{FenceAttempt, FenceDeviceRun};
use node::conf::store::Paths;
use node::fencing::fence_agents::{FenceAction, FenceAgents, succeeded};
use node::secrets::Secrets;
use tokio_util::sync::CancellationToken;

use super::Job;
use super::report::{STATUS_OFF, is_answer};
use crate::cluster::client::{Client, socket_path};
use crate::cluster::conf_file::default_path;
use crate::cluster::members::{self, Members};
use crate::cluster::rgmanager_status;
use crate::terminal::clock;

/// As [`run_agents`], with the agents of this host.
pub(crate) fn run_here(job: &Job, node: &Node) -> Result<Vec<FenceAttempt>, String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| format!("cannot run programs: {error}"))?;
    let agents = FenceAgents::default().with_secrets(Secrets::beside(&default_path()));
    let mut attempts = runtime.block_on(run_agents(job, node, &agents.with_addresses(Paths::default().corosync_dir())));
    if job.operation == FenceOperation::Status {
        attempts.iter().for_each(|attempt| report_result(node, attempt));
        attempts.iter_mut().for_each(|attempt| contradict(node, attempt));
    }
    Ok(attempts)
}

/// "Off" for a running node is a failure.
fn contradict(node: &Node, attempt: &mut FenceAttempt) {
    let Some(method) = node.methods.iter().find(|method| method.name == attempt.method) else { return };
    let mut runs: Vec<_> =
        method.devices.iter().zip(&mut attempt.devices).filter(|(it, _)| it.switches_power()).collect();
    let is_off = runs.iter().all(|(_, run)| run.code == Some(STATUS_OFF));
    let Some((device, run)) = runs.pop().filter(|_| is_off) else { return };
    let ask = SocketRequest::VerifyOff { agent: device.agent.clone(), arguments: device.query_arguments() };
    let is_online = |known: Members| known.nodes.iter().any(|one| one.id == node.id && one.online);
    let why = match Client::connect(&socket_path(), super::QUICK).and_then(|mut it| it.ask(&ask, VERIFY_LIMIT)) {
        Ok(Reply::Disproved { text }) => text,
        Ok(Reply::Done) => return,
        // rgmanager is not running, or is older.
        _ if members::of_corosync(super::QUICK).is_ok_and(is_online) => {
            format!("{} reported {} as off while it was running", method.device_list(), node.name)
        }
        _ => return,
    };
    run.code = Some(1);
    run.output = why;
    attempt.succeeded = false;
}

/// The status of the cluster must show a failure or a repair as soon as this command has.
fn report_result(node: &Node, attempt: &FenceAttempt) {
    let Some(method) = node.methods.iter().find(|method| method.name == attempt.method) else { return };
    let runs = method.devices.iter().zip(&attempt.devices).filter(|(device, _)| device.switches_power());
    // A failed device decides for its method.
    let Some((device, run)) = runs.min_by_key(|(_, run)| is_answer(run)) else { return };
    let ask = SocketRequest::DeviceQueried {
        agent: device.agent.clone(),
        arguments: device.query_arguments(),
        has_answered: is_answer(run),
    };
    // Otherwise the next regular query finds it.
    let _ = Client::connect(&socket_path(), super::QUICK).and_then(|mut it| it.ask(&ask, VERIFY_LIMIT));
}

/// Runs the job and returns one result per method. Empty if cluster.conf defines no method.
pub async fn run_agents(job: &Job, node: &Node, agents: &FenceAgents) -> Vec<FenceAttempt> {
    let methods: Vec<(&str, &[FenceInstance])> = match job.operation {
        FenceOperation::Unfence if node.unfence.is_empty() => Vec::new(),
        FenceOperation::Unfence => vec![("unfence", &node.unfence)],
        FenceOperation::Watchdog => {
            node.watchdog_method().into_iter().map(|it| (it.name.as_str(), it.devices.as_slice())).collect()
        }
        FenceOperation::Fence | FenceOperation::Status => {
            let wanted = |number: usize| job.method.is_none_or(|one| one == number + 1);
            let methods = node.methods.iter().enumerate().filter(|(number, _)| wanted(*number));
            methods.map(|(_, method)| (method.name.as_str(), method.devices.as_slice())).collect()
        }
    };
    let mut attempts = Vec::new();
    for (method, devices) in methods {
        let (runs, worked) = match devices {
            [only] if only.agent == AGENT && job.operation == FenceOperation::Status => ask_watchdog(&node.name, only),
            _ => run_method(job.operation, devices, agents).await,
        };
        attempts.push(FenceAttempt {
            at: clock::now(),
            by: NodeName(rustix::system::uname().nodename().to_string_lossy().into_owned()),
            method: method.to_owned(),
            attempt: u32::try_from(attempts.len() + 1).unwrap_or(u32::MAX),
            succeeded: worked,
            devices: runs,
        });
        if worked {
            break;
        }
    }
    attempts
}

async fn run_method(
    operation: FenceOperation,
    devices: &[FenceInstance],
    agents: &FenceAgents,
) -> (Vec<FenceDeviceRun>, bool) {
    let action = match operation {
        FenceOperation::Fence | FenceOperation::Watchdog => FenceAction::Fence,
        FenceOperation::Unfence => FenceAction::Unfence,
        FenceOperation::Status => return ask_devices(devices, agents).await,
    };
    let runs = agents.run(devices, action, CancellationToken::new()).await;
    let worked = succeeded(devices, &runs);
    (runs, worked)
}

/// A watchdog responds if its node is a member and has reported it armed.
fn ask_watchdog(name: &NodeName, device: &FenceInstance) -> (Vec<FenceDeviceRun>, bool) {
    let armed = rgmanager_status::ask(super::QUICK).and_then(|status| {
        let node = status.nodes.into_iter().find(|node| node.name == *name && node.fencing.is_none());
        let unarmed = || format!("{name} has not reported an armed watchdog; see the reason with: clustat --problems");
        node.and_then(|node| node.watchdog).ok_or_else(unarmed)
    });
    let worked = armed.is_ok();
    let run = FenceDeviceRun {
        device: device.device.clone(),
        agent: device.agent.clone(),
        code: Some(i32::from(!worked)),
        output: armed.map_or_else(|why| why, |armed| format!("{} ({}) is armed", armed.device, armed.driver)),
        duration_ms: 0,
    };
    (vec![run], worked)
}

/// Queries each device separately: the exit code for "off" would stop a run of several devices.
async fn ask_devices(devices: &[FenceInstance], agents: &FenceAgents) -> (Vec<FenceDeviceRun>, bool) {
    let mut runs = Vec::new();
    for device in devices {
        runs.extend(agents.run(std::slice::from_ref(device), FenceAction::Status, CancellationToken::new()).await);
    }
    let worked = !runs.is_empty() && runs.iter().all(is_answer);
    (runs, worked)
}
