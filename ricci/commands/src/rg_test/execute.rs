//! `rg_test test FILE start|stop|status TYPE NAME`: runs the agents on this node, with the output of RHEL 6
//! (rhel6.md#rg_test).
//!
//! For debugging agents. Refuses to start or stop a service that the cluster manages: rgmanager would interfere, and
//! the service could run on two nodes.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use model::conf::types::{Conf, Resource, Service};
use model::control_socket::{Reply, SocketRequest};
use model::rhel6_text::ServiceState;

use super::noop::{NotFound, Operation, resources};
use crate::cluster::client::{AskError, ask_once};
use crate::terminal::console::{complain, print};
use rgmanager::resources::without_cluster::{self, Step, Verb};

/// Time limit for the cluster status.
const STATUS_LIMIT: Duration = Duration::from_secs(5);

/// Runs the agents and prints their results.
pub(super) fn execute(file: &Path, conf: &Conf, operation: Operation, kind: &str, name: &str) -> ExitCode {
    let Some((service, order)) = resources(conf, operation, kind, name) else {
        let missing = NotFound { kind: kind.to_owned(), name: name.to_owned() };
        complain(&format!("rg_test: {missing} in {}", file.display()));
        return ExitCode::FAILURE;
    };
    if operation != Operation::Status
        && let Err(why) = refuse_held(service)
    {
        complain(&format!("rg_test: {why}"));
        return ExitCode::FAILURE;
    }
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            complain(&format!("rg_test: cannot run agents: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let first = match operation {
        Operation::Start => "Starting",
        Operation::Stop => "Stopping",
        Operation::Status => "Checking status of",
    };
    print(&format!("Running in test mode.\n{first} {name}...\n"));
    let worked = runtime.block_on(run(conf, service, &order, operation));
    print(&match (operation, worked) {
        (Operation::Start, true) => format!("Start of {name} complete\n"),
        (Operation::Start, false) => format!("Failed to start {name}\n"),
        (Operation::Stop, true) => format!("Stop of {name} complete\n"),
        (Operation::Stop, false) => format!("Failed to stop {name}\n"),
        (Operation::Status, true) => format!("Status of {name} is good\n"),
        (Operation::Status, false) => format!("Status check of {name} failed\n"),
    });
    if worked { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn run(conf: &Conf, service: &Service, order: &[&Resource], operation: Operation) -> bool {
    let verb = match operation {
        Operation::Start => Verb::Start,
        Operation::Stop => Verb::Stop,
        Operation::Status => Verb::Status,
    };
    let told = |resource: &Resource, step: Option<Step>| match step {
        None => print(&format!("[{}] {}\n", operation.word(), resource.name)),
        Some(Step { failure, output }) => {
            if !output.trim().is_empty() {
                complain(output.trim_end());
            }
            if let Some(failure) = failure {
                complain(&failure.text());
            }
        }
    };
    without_cluster::run(conf, &service.name, order, verb, told).await
}

/// `Err` if the cluster manages the service.
fn refuse_held(service: &Service) -> Result<(), String> {
    let status = match ask_once(&SocketRequest::Status, STATUS_LIMIT) {
        Ok(Reply::Status { status }) => status,
        Err(AskError::NotRunning { .. }) => return Ok(()),
        Ok(_) => return Err("unexpected response from rgmanager; stop rgmanager first".into()),
        Err(error) => return Err(format!("cannot determine whether the cluster runs {}: {error}", service.name)),
    };
    let Some(known) = status.service(&service.name) else { return Ok(()) };
    if known.frozen || known.state == ServiceState::Disabled {
        return Ok(());
    }
    let owner = known.owner.as_ref().map(|owner| format!(" on {owner}")).unwrap_or_default();
    Err(format!(
        "{} is {}{owner}; disable it (clusvcadm -d) or freeze it (clusvcadm -Z) first",
        service.name,
        known.state.name()
    ))
}
