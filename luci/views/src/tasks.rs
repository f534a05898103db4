//! Tasks: the list, and a single task with its progress on each node and what it is waiting for.

use askama::Template;
use backend::app::clusters::take_over;
use backend::app::services::templates::account_of;
use backend::app::tasks::inputs::{Input, WHOLE_CLUSTER, input, outline};
use backend::app::tasks::lifecycle;
use backend::clock::{duration, now_ms};
use backend::ids::NodeRow;
use backend::language::filters;
use backend::repo::nodes::Node;
use backend::repo::tasks::{Step, StepState, Task, TaskKind, TaskState};
use backend::tls::spoken_fingerprint;
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;
use procedures::clusters::join;
use procedures::{Plan, templates};

use super::components::badge::{self, Badge};
use super::components::confirm;
use super::components::form_errors::FormErrors;
use super::components::node_row::NodeRowForm;
use super::resources::service_type;
use super::{Shell, time};

/// A task in a list.
#[derive(Debug, Clone)]
pub struct TaskLine {
    pub id: String,
    pub title: Text,
    pub badge: Badge,
    pub user: String,
    pub at: String,
    /// Time since the start; only for running tasks.
    pub open_for: Text,
    pub cluster: Option<String>,
}

impl TaskLine {
    pub fn new(task: &Task, cluster: Option<&str>) -> Self {
        Self {
            id: task.id.clone(),
            title: title(task, cluster),
            badge: badge::task(task.state),
            user: task.user_name.clone(),
            at: time(task.at),
            open_for: match task.state {
                TaskState::Done | TaskState::GivenUp => Text::default(),
                _ => sentence!("for {time}", time = duration(now_ms() - task.at)).into(),
            },
            cluster: cluster.map(str::to_owned),
        }
    }
}

fn title(task: &Task, cluster: Option<&str>) -> Text {
    outline(task).map_or_else(|| task.kind.name().into(), |plan| plan.procedure().title(cluster))
}

/// The service that a task creates, copies or rehearses.
fn service_of(plan: &Plan) -> Option<&ServiceName> {
    match plan {
        Plan::Template(creation) => Some(&creation.service.name),
        Plan::Database(database) => Some(&database.creation.service.name),
        Plan::Application(application) => Some(&application.service.name),
        Plan::UpdateApplication(update) => Some(&update.service),
        Plan::MoveVolumes(moved) => Some(&moved.service),
        Plan::AddFolder(folder) => Some(&folder.service),
        Plan::RemoveFolder(folder) => folder.service.as_ref(),
        Plan::Copy(copy) => Some(&copy.service),
        Plan::RollingRestart(restart) => Some(&restart.service),
        Plan::Backup(backup) => Some(&backup.service),
        Plan::Restore(restore) => Some(&restore.service),
        Plan::Rehearsal(rehearsal) => Some(&rehearsal.service),
        _ => None,
    }
}

/// The address of the service that a task has created.
pub fn address_of(task: &Task, conf: &model::conf::types::Conf) -> Option<String> {
    service_type::address(conf.service(service_of(&outline(task)?)?)?).map(str::to_owned)
}

fn step_title(step: &str) -> &'static str {
    Plan::all_steps().find(|(name, _)| *name == step).map_or("", |(_, label)| label)
}

#[derive(Debug)]
pub struct StepLine {
    pub step: &'static str,
    pub badge: Badge,
    pub text: Text,
    pub took: Text,
}

/// Progress on one node.
#[derive(Debug)]
pub struct NodeProgress {
    pub row: i64,
    pub name: String,
    /// The heading of steps that belong to no known node.
    pub heading: Option<&'static str>,
    /// Empty if ricci is reached under the node's name at the usual port.
    pub host: Text,
    pub fingerprint: Option<String>,
    pub steps: Vec<StepLine>,
    /// The node needs its password again.
    pub needs_secret: bool,
    /// The name and address, while they can be corrected.
    pub correction: Option<NodeRowForm>,
}

/// The part of a task's page that updates live.
#[derive(Debug, Template)]
#[template(path = "tasks/task_panel.html")]
pub struct TaskPanel {
    pub id: String,
    pub title: Text,
    pub badge: Badge,
    pub kind: TaskKind,
    pub state: TaskState,
    pub nodes: Vec<NodeProgress>,
    pub cluster: Option<String>,
    pub csrf: String,
    pub administrator: bool,
    pub done_steps: usize,
    pub all_steps: usize,
    /// The service that the task creates or rehearses.
    pub service: Option<String>,
    pub has_password: bool,
    /// The result of the last step that has ended.
    pub outcome: Text,
    /// An administrator has asked the task to stop.
    pub stopping: bool,
    /// Its check has passed, and the next step changes the cluster manager.
    pub is_checked: bool,
    /// What the task waits for before its next step.
    pub in_line: Option<Text>,
    pub can_cancel_running: bool,
    pub can_hand_back: bool,
    pub may_cancel: bool,
    /// For a task of `ccs`: who runs it, and the commands that continue or cancel it.
    pub of_ccs: Option<(String, Vec<String>)>,
    /// The label and the address of the next step of the cluster's setup.
    pub next: Option<(Text, String)>,
}

impl TaskPanel {
    pub fn new(
        task: &Task,
        steps: &[Step],
        nodes: &[Node],
        cluster: Option<&str>,
        csrf: &str,
        administrator: bool,
    ) -> Self {
        let mut rows: Vec<NodeRow> = Vec::new();
        for step in steps {
            if !rows.contains(&step.node) {
                rows.push(step.node);
            }
        }
        let progress = rows.iter().map(|row| node_progress(*row, task, steps, nodes)).collect();
        let plan = outline(task);
        Self {
            id: task.id.clone(),
            title: match (task.kind, nodes, cluster) {
                (TaskKind::AddNode, [Node { name: node, .. }], Some(cluster)) => {
                    sentence!("Adding {node} to {cluster}", node, cluster).into()
                }
                _ => title(task, cluster),
            },
            badge: badge::task(task.state),
            kind: task.kind,
            state: task.state,
            nodes: progress,
            cluster: cluster.map(str::to_owned),
            csrf: csrf.to_owned(),
            administrator: administrator && !task.is_of_ccs(),
            may_cancel: false,
            of_ccs: task.is_of_ccs().then(|| (task.user_name.clone(), commands(task, nodes))),
            done_steps: steps.iter().filter(|step| step.state == StepState::Done).count(),
            all_steps: steps.len(),
            service: plan.as_ref().and_then(service_of).map(ToString::to_string),
            has_password: plan.as_ref().and_then(account_of).is_some(),
            outcome: outcome(steps),
            stopping: false,
            is_checked: lifecycle::is_checked(steps),
            can_cancel_running: lifecycle::can_cancel_running(task, steps),
            in_line: steps
                .iter()
                .find(|step| step.state != StepState::Done)
                .filter(|_| lifecycle::is_in_line(task, steps))
                .map(Step::said),
            can_hand_back: take_over::can_hand_back(task, steps),
            next: None,
        }
    }

    /// Identifies what a confirmation is about.
    pub fn digest(&self) -> String {
        let texts = self.nodes.iter().map(|node| &node.host).chain([&self.outcome]);
        confirm::digest(texts, self.nodes.iter().filter_map(|node| node.fingerprint.as_deref()))
    }

    pub fn waits_for_confirmation(&self) -> bool {
        self.state == TaskState::Confirm
    }

    /// Whether several nodes need a password.
    pub fn asks_several(&self) -> bool {
        self.nodes.iter().filter(|node| node.needs_secret).count() > 1
    }

    pub fn can_correct(&self) -> bool {
        self.nodes.iter().any(|node| node.correction.is_some())
    }

    pub fn has_failed(&self) -> bool {
        self.state == TaskState::Failed
    }

    pub fn creates_service(&self) -> bool {
        self.kind == TaskKind::CreateService
    }

    pub fn tests_fencing(&self) -> bool {
        self.kind == TaskKind::ProveFencing
    }

    pub fn is_maintenance(&self) -> bool {
        self.kind == TaskKind::Maintenance
    }

    /// Whether it is a step of a cluster's setup.
    pub fn sets_up(&self) -> bool {
        use TaskKind::{AddNode, CreateCluster, ImportCluster, ProveFencing, Storage, TakeOver, Witness};
        matches!(self.kind, CreateCluster | ImportCluster | AddNode | ProveFencing | Storage | Witness | TakeOver)
    }

    pub fn is_take_over(&self) -> bool {
        self.kind == TaskKind::TakeOver
    }

    pub fn is_running(&self) -> bool {
        self.state == TaskState::Running
    }

    pub fn is_done(&self) -> bool {
        self.state == TaskState::Done
    }
}

fn commands(task: &Task, nodes: &[Node]) -> Vec<String> {
    let options: &[&str] = match task.state {
        TaskState::Failed => &["--retry", "--canceltask"],
        TaskState::Running => &["--canceltask"],
        TaskState::Confirm | TaskState::Done | TaskState::GivenUp => &[],
    };
    let host = nodes.iter().find(|node| node.silent_since.is_none()).map_or("localhost", |node| node.name.as_str());
    options.iter().map(|option| management::formats::commands::line(["ccs", "-h", host, option, &task.id])).collect()
}

/// A template copies the files of its service last, but its result is that a client is served.
fn outcome(steps: &[Step]) -> Text {
    let of_files = [templates::Step::ChooseFiles.name(), templates::Step::TakeFiles.name()];
    let failed = steps.iter().rfind(|step| step.state == StepState::Failed);
    let done = steps.iter().rfind(|step| step.state == StepState::Done && !of_files.contains(&step.step.as_str()));
    let Some(step) = failed.or(done) else { return Text::default() };
    sentence!("{^text}.", text = step.said()).into()
}

fn node_progress(row: NodeRow, task: &Task, steps: &[Step], nodes: &[Node]) -> NodeProgress {
    let destroyed = match input(task) {
        Ok(Input::DestroyCluster { nodes, .. } | Input::HandBack { nodes }) => {
            nodes.into_iter().find(|(known, _)| *known == row)
        }
        Ok(Input::DeleteNode { node, name, .. }) if node == row => Some((node, name)),
        _ => None,
    };
    let node = nodes.iter().find(|node| node.id == row && destroyed.is_none());
    let own: Vec<&Step> = steps.iter().filter(|step| step.node == row).collect();
    let failed_pair = task.state == TaskState::Failed
        && own.iter().any(|step| step.step == join::Step::Pair.name() && step.state == StepState::Failed);
    let heading = match row == WHOLE_CLUSTER {
        true => Some("Whole cluster"),
        false => (node.is_none() && destroyed.is_none()).then_some("Deleted node"),
    };
    NodeProgress {
        row: row.0,
        name: match node {
            Some(node) => node.name.to_string(),
            None if row == WHOLE_CLUSTER => "the cluster".into(),
            None => destroyed.map_or_else(|| "a deleted node".into(), |(_, name)| name.0),
        },
        heading,
        host: match node {
            Some(node) if node.port != management::wire::api::PORT => {
                sentence!("{host} port {port}", host = node.host, port = node.port).into()
            }
            Some(node) if node.host != node.name.as_str() => node.host.as_str().into(),
            _ => Text::default(),
        },
        fingerprint: node.and_then(|node| node.fingerprint.as_deref()).map(spoken_fingerprint),
        needs_secret: failed_pair,
        correction: node.filter(|_| own.iter().any(|step| lifecycle::is_correctable(task, step))).map(correction),
        steps: own.into_iter().map(step_line).collect(),
    }
}

/// A hostname that equals the node name stays empty, so that it follows a corrected name.
fn correction(node: &Node) -> NodeRowForm {
    let host = if node.host == node.name.as_str() { String::new() } else { node.host.clone() };
    NodeRowForm { name: node.name.to_string(), host, port: node.port.to_string(), token: false }
}

pub(crate) fn step_line(step: &Step) -> StepLine {
    let took = match (step.state, step.started_at, step.ended_at) {
        (StepState::Running, Some(started), _) => sentence!("for {time}", time = duration(now_ms() - started)).into(),
        (_, Some(started), Some(ended)) => duration(ended - started),
        _ => Text::default(),
    };
    StepLine { step: step_title(&step.step), badge: badge::step(step.state), text: step.said(), took }
}

#[derive(Debug, Template)]
#[template(path = "tasks/task.html")]
pub struct TaskPage {
    pub shell: Shell,
    pub task: TaskPanel,
}

#[derive(Debug, Template)]
#[template(path = "tasks/list.html")]
pub struct TasksPage {
    pub shell: Shell,
    pub tasks: TasksPanel,
}

/// The most recent tasks; updated live.
#[derive(Debug, Template)]
#[template(path = "tasks/list_panel.html")]
pub struct TasksPanel {
    pub tasks: Vec<TaskLine>,
}
