//! Runs fence agents directly, if rgmanager is not running or must not be informed. Tries the methods in order until
//! one succeeds, without retries.

use shared::conf::model::{FenceInstance, Node};
use shared::ids::NodeName;
use shared::socket::FenceOperation;
use shared::status::{FenceAttempt, FenceDeviceRun};
use tokio_util::sync::CancellationToken;

use super::Job;
use super::report::is_answer;
use crate::clock;
use crate::conf_file::default_path;
use node::secrets::Secrets;
use rgmanager::fence::{FenceAction, FenceAgents, succeeded};
use rgmanager::files::Paths;

/// As [`run_agents`], with the agents of this host.
pub(crate) fn run_here(job: &Job, node: &Node) -> Result<Vec<FenceAttempt>, String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| format!("cannot run programs: {error}"))?;
    let agents = FenceAgents::default().with_secrets(Secrets::beside(&default_path()));
    Ok(runtime.block_on(run_agents(job, node, &agents.with_addresses(Paths::default().corosync_dir()))))
}

/// Runs the job and returns one result per method. Empty if cluster.conf defines no method.
pub async fn run_agents(job: &Job, node: &Node, agents: &FenceAgents) -> Vec<FenceAttempt> {
    let methods: Vec<(&str, &[FenceInstance])> = match job.operation {
        FenceOperation::Unfence if node.unfence.is_empty() => Vec::new(),
        FenceOperation::Unfence => vec![("unfence", &node.unfence)],
        FenceOperation::Fence | FenceOperation::Status => {
            let wanted = |number: usize| job.method.is_none_or(|one| one == number + 1);
            let methods = node.methods.iter().enumerate().filter(|(number, _)| wanted(*number));
            methods.map(|(_, method)| (method.name.as_str(), method.devices.as_slice())).collect()
        }
    };
    let mut attempts = Vec::new();
    for (method, devices) in methods {
        let (runs, worked) = run_method(job.operation, devices, agents).await;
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
        FenceOperation::Fence => FenceAction::Fence,
        FenceOperation::Unfence => FenceAction::Unfence,
        FenceOperation::Status => return ask_devices(devices, agents).await,
    };
    let runs = agents.run(devices, action, CancellationToken::new()).await;
    let worked = succeeded(devices, &runs);
    (runs, worked)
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
