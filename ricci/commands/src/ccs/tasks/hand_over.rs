//! A rolling maintenance must outlive the reboot of the node on which its command runs. Before the turn of that node,
//! another node continues the task, and the command only prints its progress.

use std::time::{Duration, Instant};

use calls::tasks::{Progress, TaskCopy};
use model::ids::NodeName;
use procedures::{Cluster, Failure, Plan, Result, SavedTask, StepState};

use super::list::still_rebooted;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::wording;
use crate::terminal::console::print;

/// ricci has no stream of tasks.
const POLL: Duration = Duration::from_secs(1);
/// How long the other node may take to begin, and how long all nodes may fail to report the task.
const SILENCE_MAX: Duration = Duration::from_secs(60);
const LOG: &str = "/var/log/cluster/tasks.log";

/// Whether the next step belongs to the turn of this node, and that turn reboots it.
pub(super) fn is_due(saved: &SavedTask, own: &NodeName) -> bool {
    let next = saved.steps.iter().find(|step| step.state != StepState::Done);
    matches!(saved.plan, Plan::Maintenance(_))
        && next.is_some_and(|step| step.node.as_ref() == Some(own))
        && still_rebooted(saved).contains(own)
}

/// The other nodes, first those that can keep the task the longest.
fn successors(mut nodes: Vec<NodeName>, rebooted: &[NodeName], own: &NodeName) -> Vec<NodeName> {
    nodes.retain(|node| node != own);
    nodes.sort_by_key(|node| rebooted.iter().rev().position(|other| other == node));
    nodes
}

/// Returns the node that continues the task. The nodes must have its copy as interrupted.
pub(super) async fn start_elsewhere(nodes: &Nodes, id: &str, saved: &SavedTask, own: &NodeName) -> Result<NodeName> {
    let cluster: &dyn Cluster = nodes;
    let view = cluster.view().await;
    let mut last = Failure::unreachable("no other node is a member");
    for node in successors(nodes.names(), &still_rebooted(saved), own).into_iter().filter(|it| view.is_member(it)) {
        match cluster.call(&node, calls::CONTINUE_TASK.of(id), &()).await {
            Ok(()) => return Ok(node),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Prints the steps of the later runs. Usually the reboot ends this program first; the limits of the steps apply, too.
pub(super) async fn follow(nodes: &Nodes, id: &str, mut shown: SavedTask, successor: &NodeName) -> Result<()> {
    let own_run = shown.revision.run;
    let mut heard = Instant::now();
    while heard.elapsed() < SILENCE_MAX {
        tokio::time::sleep(POLL).await;
        let copy = nodes.tasks(calls::TASK.of(id).optional()).await.pop();
        let Some(TaskCopy { progress, saved, .. }) = copy.filter(|copy| copy.revision.run > own_run) else { continue };
        if let Ok(saved) = SavedTask::parse(&saved) {
            print_new_results(&shown, &saved);
            shown = saved;
        }
        match progress {
            Progress::Done => return Ok(()),
            Progress::Running | Progress::Stopping => heard = Instant::now(),
            Progress::Interrupted | Progress::Failed | Progress::GivenUp => break,
        }
    }
    let command = format!("{} --retry {id}", nodes.host.ccs());
    Err(Failure::unreachable(format!("the task has stopped; see {LOG} on {successor}. To continue, run: {command}")))
}

fn print_new_results(before: &SavedTask, now: &SavedTask) {
    for (place, (old, step)) in before.steps.iter().zip(&now.steps).enumerate() {
        let has_ended = old.state != step.state && matches!(step.state, StepState::Done | StepState::Failed);
        if let Some(result) = now.results.get(&place).filter(|_| has_ended) {
            print(&wording::line(step, &result.text));
        }
    }
}

pub(super) fn announcement(id: &str, own: &NodeName, successor: &NodeName) -> String {
    format!(
        "{successor} continues the task {id}, because {own} will reboot. Ctrl-C no longer stops it.\n\
         To see its state later, run: ccs --lstasks. Its output is in {LOG} on {successor}.\n"
    )
}

#[cfg(test)]
mod tests {
    use model::ids::Time;
    use procedures::clusters::maintenance::Maintenance;

    use super::*;

    fn names(text: &str) -> Vec<NodeName> {
        text.split_whitespace().map(NodeName::from).collect()
    }

    #[test]
    fn task_moves_only_in_the_turn_that_reboots_its_own_node() {
        for (reboot, done, expected) in
            [(true, 0, false), (true, 3, false), (true, 4, true), (true, 5, true), (true, 6, false), (false, 4, false)]
        {
            let plan = Maintenance { nodes: names("n2 n1"), update: !reboot, reboot };
            let mut saved = SavedTask::new(plan.into(), Vec::new(), Time(0));
            saved.steps.iter_mut().take(done).for_each(|step| step.state = StepState::Done);
            assert_eq!(is_due(&saved, &"n1".into()), expected, "{reboot} {done}");
        }
    }

    #[test]
    fn node_that_reboots_last_or_never_continues_the_task() {
        for (rebooted, expected) in [("n1", "n2 n3"), ("n1 n2", "n3 n2"), ("n1 n2 n3", "n3 n2"), ("n1 n3 n2", "n2 n3")]
        {
            assert_eq!(successors(names("n1 n2 n3"), &names(rebooted), &"n1".into()), names(expected), "{rebooted}");
        }
    }
}
