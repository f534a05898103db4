//! What has become of the services of a rebuilt cluster. A start proves little: a server can exit right after it.

use std::time::{Duration, Instant};

use management::health::Severity;
use model::rhel6_text::{ServiceState, shell_word};
use model::sentence::Text;
use model::status::{AlarmKind, ClusterStatus, ServiceStatus};
use procedures::View;

use super::source::RebuildSource;
use super::{exclusions, wait_for, wait_within};
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::wording;
use crate::terminal::console::print;

/// A server that rejects its settings exits within this time.
const STABLE: Duration = Duration::from_secs(10);
/// Long enough for the cluster to go back to the files that have served.
const RECOVERY_WAIT: Duration = Duration::from_secs(120);

fn lacks_data(service: &ServiceStatus) -> bool {
    service.database.as_ref().is_some_and(|database| database.has_no_data())
}

/// The services of a new cluster are stopped for a moment before they start.
fn was_tried(service: &ServiceStatus) -> bool {
    matches!(service.state, ServiceState::Started | ServiceState::Disabled | ServiceState::Failed)
        || service.failure.is_some()
        || lacks_data(service)
}

fn is_failing(service: &ServiceStatus) -> bool {
    let is_faulty = match service.state {
        ServiceState::Failed | ServiceState::Recovering | ServiceState::Recoverable => true,
        ServiceState::Started => !service.is_served(),
        _ => false,
    };
    (is_faulty || service.failure.is_some() || service.keeps_failing) && !lacks_data(service)
}

fn is_recovering(service: &ServiceStatus) -> bool {
    let is_changing = matches!(service.state, ServiceState::Starting | ServiceState::Stopping);
    (is_failing(service) || is_changing) && !matches!(service.state, ServiceState::Failed | ServiceState::Disabled)
}

/// The view after no service has recovered for a while, or at the time limit.
fn wait_stable(nodes: &Nodes) -> Result<View, CcsError> {
    let transitions = |status: &ClusterStatus| Vec::from_iter(status.services.iter().map(|it| it.last_transition));
    let is_calm = |status: &ClusterStatus| !status.services.iter().any(is_recovering);
    wait_for(nodes, |status| status.services.iter().all(was_tried))?;
    let begun = Instant::now();
    loop {
        let calm = wait_within(nodes, RECOVERY_WAIT.saturating_sub(begun.elapsed()), is_calm)?;
        let before = calm.live().map(transitions);
        let has_changed = |status: &ClusterStatus| !is_calm(status) || Some(transitions(status)) != before;
        let view = wait_within(nodes, STABLE, has_changed)?;
        if !view.live().is_some_and(has_changed) || begun.elapsed() >= RECOVERY_WAIT {
            return Ok(view);
        }
    }
}

fn state_line(service: &ServiceStatus) -> Text {
    let owners = service.running_on();
    let place = if owners.is_empty() { String::new() } else { format!(" on {}", wording::list(owners)) };
    let state = if is_recovering(service) && is_failing(service) { "failing" } else { service.state.name() };
    format!("{}: {state}{place}", service.name.bare()).into()
}

fn error_line(service: &ServiceStatus) -> String {
    let name = service.name.bare();
    let cause = service.failure.as_ref().map(|failure| format!(" ({})", failure.with_node().text()));
    format!("{name} does not work{}; see: clustat --why {}", cause.unwrap_or_default(), shell_word(name))
}

/// Prints the state of each service, the present failures, and the data that is not back. Returns one error for each
/// service that fails.
pub(super) fn report(source: &RebuildSource, nodes: &Nodes) -> Result<Vec<String>, CcsError> {
    let view = wait_stable(nodes)?;
    let status = view.live().ok_or_else(|| {
        CcsError::new("no cluster member responded; find the cause on a node with: clustat --diagnose")
    })?;
    let members = wording::list(status.machines().map(|node| &node.name).filter(|name| view.is_member(name)));
    let services = wording::bullets("services", &Vec::from_iter(status.services.iter().map(state_line)));
    for problem in view.problems.iter().filter(|problem| problem.severity == Severity::Error) {
        warn(&problem.summary);
    }
    for alarm in status.nodes.iter().flat_map(|node| &node.alarms).filter(|alarm| alarm.kind == AlarmKind::Files) {
        warn(format!("{}. {}", alarm.cause, alarm.remedy));
    }
    let exclusions = exclusions::render(&source.conf, &source.archive);
    let fencing = if source.conf.has_fence_methods() { "test the fencing with --runfencetest, and " } else { "" };
    print(&format!(
        "The cluster {} is running on {members}.\n{services}{exclusions}Next, {fencing}run: clustat --problems\n",
        status.cluster
    ));
    Ok(status.services.iter().filter(|service| is_failing(service)).map(error_line).collect())
}
