//! The stored parameters of a task, and the procedure that they stand for.

use std::collections::BTreeMap;

use management::setup::{databases, storage};
use management::wire::servers::Setup;
use model::conf::edit::ServiceSpec;
use model::ids::{ConfDigest, NodeName, ServiceName};
use procedures::clusters::{join, leave, maintenance, witness};
use procedures::databases::add;
use procedures::drills::{Drill, DrillReport, rehearsal};
use procedures::take_over::hand_back;
use procedures::take_over::pacemaker::{ConfSource, TakeOver};
use procedures::{Plan, fence_tests, templates};
use serde::{Deserialize, Serialize};

use crate::app::AppError;
use crate::ids::NodeRow;
use crate::repo::nodes::{NewNode, Node};
use crate::repo::tasks::Task;

/// Represents the whole cluster in a step.
pub const WHOLE_CLUSTER: NodeRow = NodeRow(0);

/// Tasks that add, correct or remove luci's records of nodes refer to their rows. All others store their `Plan`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "task", rename_all = "kebab-case")]
pub enum Input {
    Procedure {
        plan: Plan,
    },
    /// `ccs` runs it.
    Command {
        plan: Plan,
    },
    CreateCluster {
        nodes: Vec<NodeRow>,
    },
    ImportCluster {
        node: NodeRow,
    },
    AddNode {
        node: NodeRow,
    },
    PairNode {
        node: NodeRow,
        #[serde(default)]
        others: Vec<NodeRow>,
        /// The address to try for `node`. It replaces the stored one only when the pairing has succeeded.
        #[serde(default)]
        target: Option<NewNode>,
    },
    DeleteNode {
        node: NodeRow,
        name: NodeName,
        out_of_reach: bool,
    },
    /// The names outlive the cluster's records.
    DestroyCluster {
        name: String,
        nodes: Vec<(NodeRow, NodeName)>,
    },
    TakeOver {
        nodes: Vec<NodeRow>,
        answers: BTreeMap<String, String>,
        previewed: ConfDigest,
    },
    /// The names outlive the cluster's records.
    HandBack {
        nodes: Vec<(NodeRow, NodeName)>,
    },
    // Only releases up to 0.3.0 have stored the rest.
    ProveFencing {
        name: NodeName,
        testers: Vec<NodeRow>,
        power: bool,
    },
    Maintenance {
        nodes: Vec<NodeRow>,
        update: bool,
        reboot: bool,
    },
    Drill {
        report: Box<DrillReport>,
    },
    CreateService {
        service: Box<ServiceSpec>,
        setup: Box<Setup>,
        database: Option<Box<databases::Creation>>,
    },
    Rehearse {
        service: ServiceName,
        nodes: Vec<NodeRow>,
    },
    Witness {
        nodes: Vec<NodeRow>,
        host: Option<String>,
    },
    Storage {
        plan: Box<storage::Plan>,
        stages: Vec<Vec<(NodeRow, storage::Step)>>,
    },
}

/// Parses the stored parameters of a task.
pub fn input(task: &Task) -> Result<Input, AppError> {
    serde_json::from_str(&task.input).map_err(|error| AppError::Internal(error.to_string()))
}

/// The plan of a task without the names of its nodes, for its title.
pub fn outline(task: &Task) -> Option<Plan> {
    input(task).ok().map(|input| input.plan(&[]))
}

impl Input {
    /// The nodes that may belong to no cluster.
    pub(in crate::app) fn rows(&self) -> Vec<NodeRow> {
        match self {
            Self::ImportCluster { node } => vec![*node],
            Self::TakeOver { nodes, .. } => nodes.clone(),
            Self::HandBack { nodes } => nodes.iter().map(|(row, _)| *row).collect(),
            _ => Vec::new(),
        }
    }

    /// A node that is not `known` has an empty name.
    pub(in crate::app) fn plan(self, known: &[Node]) -> Plan {
        let name_of =
            |row: NodeRow| known.iter().find(|node| node.id == row).map(|node| node.name.clone()).unwrap_or_default();
        let names = |rows: Vec<NodeRow>| rows.into_iter().map(name_of).collect();
        let kept = |nodes: Vec<(NodeRow, NodeName)>| nodes.into_iter().map(|(_, name)| name).collect();
        match self {
            Self::Procedure { plan } | Self::Command { plan } => plan,
            Self::CreateCluster { nodes } => join::CreateCluster { nodes: names(nodes) }.into(),
            Self::ImportCluster { node } => join::ImportCluster { node: name_of(node) }.into(),
            Self::AddNode { node } => {
                let is_voter = known.iter().any(|it| it.id == node && it.is_voter);
                join::AddNode { node: name_of(node), is_voter, altname: None }.into()
            }
            Self::PairNode { node, others, target } => {
                join::PairNode { node: target.map_or_else(|| name_of(node), |it| it.name), others: names(others) }
                    .into()
            }
            Self::DeleteNode { name, out_of_reach, .. } => leave::DeleteNode { node: name, out_of_reach }.into(),
            Self::DestroyCluster { name, nodes } => leave::DestroyCluster { name, nodes: kept(nodes) }.into(),
            Self::TakeOver { nodes, answers, previewed } => {
                TakeOver { nodes: names(nodes), source: ConfSource::Cib { answers, previewed } }.into()
            }
            Self::HandBack { nodes } => hand_back::HandBack { nodes: kept(nodes) }.into(),
            Self::ProveFencing { name, testers, power } => {
                fence_tests::FenceTest { nodes: vec![name], testers: names(testers), power, watchdogs: Vec::new() }
                    .into()
            }
            Self::Maintenance { nodes, update, reboot } => {
                maintenance::Maintenance { nodes: names(nodes), update, reboot }.into()
            }
            Self::Drill { report } => Drill { accepted: *report }.into(),
            Self::CreateService { database: Some(creation), .. } => {
                add::AddDatabase { creation: *creation, accepted: None }.into()
            }
            // Its steps are stored already.
            Self::CreateService { service, setup, database: None } => templates::Creation {
                service: *service,
                setup: *setup,
                stages: Vec::new(),
                folder: None,
                files: None,
                gateway: None,
                accepted: None,
            }
            .into(),
            Self::Rehearse { service, nodes } => rehearsal::Rehearsal { service, nodes: names(nodes) }.into(),
            Self::Witness { nodes, host } => witness::Witness { nodes: names(nodes), host }.into(),
            Self::Storage { plan, stages } => {
                let named =
                    |stage: Vec<(NodeRow, _)>| stage.into_iter().map(|(row, step)| (name_of(row), step)).collect();
                procedures::storage::Storage {
                    plan: *plan,
                    stages: stages.into_iter().map(named).collect(),
                    copy: None,
                }
                .into()
            }
        }
    }
}
