//! Tasks: the list, and a single task with its progress on each node and what it is waiting for.

use askama::Template;
use shared::ids::ServiceName;
use shared::sentence;
use shared::sentence::Text;

use super::badge::{self, Badge};
use super::form_errors::FormErrors;
use super::node_row::NodeRowForm;
use super::{Shell, time};
use crate::app::{self, tasks::Input};
use crate::clock::{duration, now_ms};
use crate::ids::NodeRow;
use crate::language::filters;
use crate::repo::nodes::Node;
use crate::repo::tasks::{Step, StepKind, StepState, Task, TaskKind, TaskState};
use crate::tls::spoken_fingerprint;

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
    let cluster = match (cluster, task.kind) {
        (Some(name), _) => Text::from(name),
        (None, TaskKind::CreateCluster) => return "Creating a cluster".into(),
        (None, TaskKind::ImportCluster) => return "Adding the existing cluster".into(),
        (None, _) => sentence!("a cluster").into(),
    };
    match task.kind {
        TaskKind::CreateCluster => sentence!("Creating {cluster}", cluster).into(),
        TaskKind::ImportCluster => sentence!("Adding the existing cluster {cluster}", cluster).into(),
        TaskKind::AddNode => sentence!("Adding a node to {cluster}", cluster).into(),
        TaskKind::PairNode => sentence!("Pairing a node of {cluster}", cluster).into(),
        TaskKind::DestroyCluster => match app::tasks::input(task) {
            Ok(Input::DestroyCluster { name, .. }) => sentence!("Destroying {cluster}", cluster = name).into(),
            _ => sentence!("Destroying {cluster}", cluster).into(),
        },
        TaskKind::DeleteNode => sentence!("Deleting a node from {cluster}", cluster).into(),
        TaskKind::ProveFencing => match app::tasks::input(task) {
            Ok(Input::ProveFencing { name, .. }) => {
                sentence!("Testing the fencing of {name} in {cluster}", name, cluster).into()
            }
            _ => sentence!("Testing the fencing of a node in {cluster}", cluster).into(),
        },
        TaskKind::Maintenance => sentence!("Rolling maintenance of {cluster}", cluster).into(),
        TaskKind::Witness => sentence!("Changing the witness of {cluster}", cluster).into(),
        TaskKind::TakeOver => sentence!("Taking over {cluster} from Pacemaker", cluster).into(),
        TaskKind::HandBack => sentence!("Handing {cluster} back to Pacemaker", cluster).into(),
        TaskKind::Drill => sentence!("Drill in {cluster}", cluster).into(),
        TaskKind::CreateService => {
            sentence!("Creating the service {name} in {cluster}", name = bare_service(task), cluster).into()
        }
        TaskKind::Rehearse => sentence!("Rehearsing {name} in {cluster}", name = bare_service(task), cluster).into(),
        TaskKind::Storage => sentence!("Changing the storage of {cluster}", cluster).into(),
    }
}

/// The service that a task creates or rehearses, and whether the task has generated a password.
fn service_of(task: &Task) -> Option<(ServiceName, bool)> {
    match app::tasks::input(task).ok()? {
        Input::CreateService(creation) => Some((creation.service.name, creation.setup.account.is_some())),
        Input::Rehearse { service, .. } => Some((service, false)),
        _ => None,
    }
}

fn bare_service(task: &Task) -> String {
    service_of(task).map(|(name, _)| name.bare().to_owned()).unwrap_or_default()
}

/// Label of a step.
fn step_title(step: StepKind) -> &'static str {
    match step {
        StepKind::Contact => "Connect",
        StepKind::Pair => "Pair",
        StepKind::Adopt => "Read the cluster configuration",
        StepKind::MakeKey => "Generate the cluster key",
        StepKind::Key => "Copy the cluster key",
        StepKind::ClusterConf => "Prepare the configuration",
        StepKind::Conf => "Write the configuration",
        StepKind::Start => "Start",
        StepKind::Member => "Join the cluster",
        StepKind::Leave => "Leave the cluster",
        StepKind::Forget => "Delete key and configuration",
        StepKind::FenceTest => "Test fence devices from this node",
        StepKind::Drain => "Move services away",
        StepKind::PowerCycle => "Power cycle",
        StepKind::ComeBack => "Reboot",
        StepKind::Standby => "Move services away",
        StepKind::UpdatePackages => "Update packages",
        StepKind::Reboot => "Reboot",
        StepKind::Healthy => "Wait until healthy",
        StepKind::WitnessCertificate => "Update the certificate",
        StepKind::WitnessConf => "Write the configuration",
        StepKind::WitnessVote => "Wait for the vote",
        StepKind::EndStandby => "End standby",
        StepKind::CauseFailure => "Cause the failure",
        StepKind::ObserveRecovery => "Measure the recovery",
        StepKind::AwaitNode => "Wait for the node to return",
        StepKind::RestorePlacement => "Restore the placement",
        StepKind::Storage => "Prepare the storage",
        StepKind::ServerStop => "Stop the server",
        StepKind::ServerData => "Prepare the data",
        StepKind::ServerConfigure => "Configure the server",
        StepKind::DatabaseCopy => "Make the copy",
        StepKind::ServiceSave => "Save the service",
        StepKind::ServiceStart => "Start and test the service",
        StepKind::StorageCompare => "Compare the nodes",
        StepKind::TakeOverCheck | StepKind::HandBackCheck => "Check the cluster",
        StepKind::TakeOverRecheck => "Check the cluster again",
        StepKind::TakeOverHold => "Set maintenance mode",
        StepKind::StopPacemaker => "Stop Pacemaker",
        StepKind::StartRgmanager => "Start rgmanager",
        StepKind::TakeOverEnd => "Add the cluster to luci",
        StepKind::HandBackRelease => "Stop rgmanager",
        StepKind::StartPacemaker => "Start Pacemaker",
        StepKind::HandBackEnd => "End maintenance mode",
    }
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
    pub can_hand_back: bool,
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
        Self {
            id: task.id.clone(),
            title: title(task, cluster),
            badge: badge::task(task.state),
            kind: task.kind,
            state: task.state,
            nodes: progress,
            cluster: cluster.map(str::to_owned),
            csrf: csrf.to_owned(),
            administrator,
            done_steps: steps.iter().filter(|step| step.state == StepState::Done).count(),
            all_steps: steps.len(),
            service: service_of(task).map(|(name, _)| name.to_string()),
            has_password: service_of(task).is_some_and(|(_, has_password)| has_password),
            outcome: outcome(steps),
            stopping: false,
            is_checked: app::take_over::checked_at(steps).is_some(),
            can_hand_back: app::take_over::can_hand_back(task, steps),
        }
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

fn outcome(steps: &[Step]) -> Text {
    let last = |state| steps.iter().rfind(|step| step.state == state);
    let Some(step) = last(StepState::Failed).or(last(StepState::Done)) else { return Text::default() };
    sentence!("{^text}.", text = step.said()).into()
}

fn node_progress(row: NodeRow, task: &Task, steps: &[Step], nodes: &[Node]) -> NodeProgress {
    let destroyed = match app::tasks::input(task) {
        Ok(Input::DestroyCluster { nodes, .. } | Input::HandBack { nodes }) => {
            nodes.into_iter().find(|(known, _)| *known == row)
        }
        _ => None,
    };
    let node = nodes.iter().find(|node| node.id == row && destroyed.is_none());
    let own: Vec<&Step> = steps.iter().filter(|step| step.node == row).collect();
    let failed_pair = task.state == TaskState::Failed
        && own.iter().any(|step| step.step == StepKind::Pair && step.state == StepState::Failed);
    NodeProgress {
        row: row.0,
        name: match node {
            Some(node) => node.name.to_string(),
            None if row == app::tasks::WHOLE_CLUSTER => "the cluster".into(),
            None => destroyed.map_or_else(|| "a deleted node".into(), |(_, name)| name.0),
        },
        host: node.map_or_else(Text::default, |node| {
            sentence!("{host} port {port}", host = node.host, port = node.port).into()
        }),
        fingerprint: node.and_then(|node| node.fingerprint.as_deref()).map(spoken_fingerprint),
        needs_secret: failed_pair,
        correction: node.filter(|_| own.iter().any(|step| app::tasks::is_correctable(task, step))).map(correction),
        steps: own.into_iter().map(step_line).collect(),
    }
}

/// A hostname that equals the node name stays empty, so that it follows a corrected name.
fn correction(node: &Node) -> NodeRowForm {
    let host = if node.host == node.name.as_str() { String::new() } else { node.host.clone() };
    NodeRowForm { name: node.name.to_string(), host, port: node.port.to_string(), token: false }
}

pub(super) fn step_line(step: &Step) -> StepLine {
    let took = match (step.state, step.started_at, step.ended_at) {
        (StepState::Running, Some(started), _) => sentence!("for {time}", time = duration(now_ms() - started)).into(),
        (_, Some(started), Some(ended)) => duration(ended - started),
        _ => Text::default(),
    };
    StepLine { step: step_title(step.step), badge: badge::step(step.state), text: step.said(), took }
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
