//! What a running maintenance, fencing test or drill does at the moment, for the health of its cluster.

use management::health::{TaskActivity, WorkKind};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use procedures::clusters::maintenance;
use procedures::{Plan, drills, fence_tests};

use crate::app::tasks::inputs::outline;
use crate::app::tasks::lifecycle::is_in_line;
use crate::app::{App, AppError};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::health::drills::DrillTarget;
use crate::repo::nodes::Node;
use crate::repo::tasks::{Step, StepState, Task, TaskKind};

impl App {
    /// `None` unless a task has taken a node or a service away, or is about to. Claims allow only one such task.
    pub(in crate::app) async fn work(
        &self,
        cluster: &Cluster,
        nodes: &[Node],
    ) -> Result<Option<TaskActivity>, AppError> {
        let mut tasks = self.repo.running_tasks().await?;
        tasks.sort_by_key(|task| task.kind == TaskKind::CreateService);
        for task in tasks {
            let disturbs = matches!(
                task.kind,
                TaskKind::Maintenance | TaskKind::ProveFencing | TaskKind::Drill | TaskKind::CreateService
            );
            if disturbs
                && task.cluster_id == Some(cluster.id)
                && let Some(work) = of_task(&task, &self.repo.steps(&task.id).await?, nodes)
            {
                return Ok(Some(work));
            }
        }
        Ok(None)
    }
}

fn of_task(task: &Task, steps: &[Step], nodes: &[Node]) -> Option<TaskActivity> {
    let step = steps.iter().find(|step| step.state != StepState::Done).filter(|_| !is_in_line(task, steps))?;
    let since = step.started_at.or_else(|| steps.iter().filter_map(|step| step.ended_at).max()).unwrap_or(task.at);
    let work = |kind, activity: Text, next: Text, node: Option<&NodeName>| TaskActivity {
        task: task.id.clone(),
        kind,
        activity,
        next,
        since: clock::time(since),
        node: node.cloned(),
        service: None,
    };
    let node_of_step = || nodes.iter().find(|node| node.id == step.node).map(|node| &node.name);
    match outline(task)? {
        Plan::Maintenance(_) => {
            let node = node_of_step()?;
            let (activity, next) = of_maintenance(step, steps, node)?;
            Some(work(WorkKind::Maintenance, activity, next, Some(node)))
        }
        Plan::FenceTest(_) => {
            let node = node_of_step()?;
            let next = sentence!("luci moves the services back when {node} has rejoined.", node);
            Some(work(WorkKind::FenceTest, of_fence_test(step, node)?, next.into(), Some(node)))
        }
        Plan::Database(database) => {
            let service = database.creation.service.name;
            let activity = sentence!("creating the replicas of {name}", name = service.bare());
            let work = work(WorkKind::Creation, activity.into(), sentence!("luci continues by itself.").into(), None);
            Some(TaskActivity { service: Some(service), ..work })
        }
        Plan::Drill(drill) => {
            let target = &drill.accepted.target;
            let (activity, next) = of_drill(step, target.name())?;
            let work = work(WorkKind::Drill, activity, next, None);
            Some(match target {
                DrillTarget::Node(node) => TaskActivity { node: Some(node.clone()), ..work },
                DrillTarget::Service(service) => TaskActivity { service: Some(service.clone()), ..work },
            })
        }
        _ => None,
    }
}

/// The activity, and what follows.
fn of_maintenance(step: &Step, steps: &[Step], node: &NodeName) -> Option<(Text, Text)> {
    use maintenance::Step::{EndStandby, Healthy, Reboot, Standby, Update};
    let activity = match maintenance::Step::try_from(step.step.clone()).ok()? {
        Standby => sentence!("moving the services off {node}", node),
        Update => sentence!("{node} is updating its packages", node),
        Reboot => sentence!("{node} is rebooting", node),
        Healthy => sentence!("{node} is rejoining", node),
        EndStandby => sentence!("{node} is returning to service", node),
    };
    let turns: Vec<&[Step]> = steps.chunk_by(|one, next| one.node == next.node).collect();
    let done = turns.iter().position(|turn| turn[0].node == step.node)?;
    let took_ms = |turn: &&[Step]| Some(turn.last()?.ended_at? - turn.first()?.started_at?);
    let next = match turns[..done].last().and_then(took_ms) {
        Some(ms) => sentence!(
            "luci continues by itself. Maintenance of the previous node took {time}.",
            time = clock::duration(ms)
        ),
        None => sentence!("luci continues by itself."),
    };
    let activity = sentence!("{activity} ({turn} of {turns})", activity, turn = done + 1, turns = turns.len());
    Some((activity.into(), next.into()))
}

/// `None` while only the devices are queried.
fn of_fence_test(step: &Step, node: &NodeName) -> Option<Text> {
    use procedures::fence_tests::Step::{Check, ComeBack, Drain, PowerCycle, Watchdog};
    match fence_tests::Step::try_from(step.step.clone()).ok()? {
        Check => None,
        Drain => Some(sentence!("moving the services off {node}", node).into()),
        PowerCycle | Watchdog => Some(sentence!("{node} is being fenced", node).into()),
        ComeBack => Some(sentence!("{node} is rebooting", node).into()),
    }
}

/// The activity, and what follows.
fn of_drill(step: &Step, name: &str) -> Option<(Text, Text)> {
    use procedures::drills::Step::{AwaitNode, Cause, Observe, Restore};
    let (activity, next) = match drills::Step::try_from(step.step.clone()).ok()? {
        Cause | Observe => (
            sentence!("measuring the recovery from a failure of {name}", name),
            sentence!("luci measures the recovery, then moves the services back to their original nodes."),
        ),
        AwaitNode => (
            sentence!("{node} is rebooting", node = name),
            sentence!("luci moves the services back when {node} has rejoined.", node = name),
        ),
        Restore => (sentence!("moving the services back"), sentence!("luci continues by itself.")),
    };
    Some((activity.into(), next.into()))
}
