//! Problems of replicated folders and Compose applications: writes that are on one node only, and nodes that could not
//! take over.

use model::sentence;
use model::sentence::Text;
use model::status::{Alarm, ClusterStatus, FolderProtection, FolderState, FolderStatus, ServiceStatus};

use super::problem::{Problem, ProblemKind, Remedy};
use crate::health::prerequisites::{PrerequisiteProblem, lacks};
use crate::setup::folders::state_text;

/// Runs after the problems of services, so that one that is down gets the right advice.
pub(super) fn add_problems(status: &ClusterStatus, problems: &mut Vec<Problem>) {
    for service in &status.services {
        for PrerequisiteProblem { name, node, summary, advice, command, remedy, .. } in lacks(service) {
            let advice = match (command, &remedy) {
                (None, _) => advice,
                (Some(command), Some(Remedy::UpdateApplication { .. })) => {
                    sentence!("Make sure that every node has the same container images.").with_command(advice, command)
                }
                (Some(command), _) => Alarm::remedy_with(advice, command),
            };
            if service.failure.is_none() {
                replace_advice_if_down(problems, service, advice.clone().into());
            }
            let problem =
                Problem::new(ProblemKind::ServiceDegraded, &format!("{}/{name}/{node}", service.name), summary)
                    .consequence(sentence!("{name} may be unable to fail over", name = service.name.bare()))
                    .advice(advice)
                    .remedies(remedy);
            problems.push(Problem { nodes: vec![node.clone()], services: vec![service.name.clone()], ..problem });
        }
        problems.extend(service.folders.iter().filter_map(|folder| unprotected(service, folder)));
    }
}

/// A service that is down without having failed waits for the missing folder or image.
fn replace_advice_if_down(problems: &mut [Problem], service: &ServiceStatus, advice: Text) {
    let is_own = |it: &&mut Problem| it.kind == ProblemKind::ServiceDown && it.services.contains(&service.name);
    if let Some(down) = problems.iter_mut().find(is_own) {
        down.advice = Some(advice);
    }
}

/// The problem of a folder whose new writes reach no second node.
fn unprotected(service: &ServiceStatus, folder: &FolderStatus) -> Option<Problem> {
    let FolderProtection::Alone(node) = folder.protection() else { return None };
    let name = &folder.name;
    let others = || folder.copies.iter().filter(|copy| copy.node != *node);
    // Without figures, so that the text does not change every second.
    let states = others().map(|copy| sentence!("{node}: {role}", node = copy.node, role = state_text::role(copy)));
    let advice = match others().any(|copy| copy.report.state == FolderState::Copying) {
        true => sentence!("Keep {node} running until a replica has caught up.", node),
        false => sentence!("Bring the node with the other replica back online. It catches up by itself."),
    };
    let summary = sentence!("New data in the replicated folder {name} is stored only on {node}", name, node);
    let problem = Problem::new(ProblemKind::Replication, &format!("{}/{name}", service.name), summary)
        .cause(Text::clauses(states.map(Text::from)))
        .next(sentence!(
            "If {node} fails before a replica has caught up, {name} stays down until that node returns.",
            node,
            name = service.name.bare()
        ))
        .advice(advice);
    Some(Problem { nodes: vec![node.clone()], services: vec![service.name.clone()], ..problem })
}
