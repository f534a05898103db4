//! `rg_test rank`: ranks the nodes for a service in a hypothetical situation. Uses `model::placement`, as the engine
//! does.

use std::fmt::Write as _;

use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, ServiceName};
use model::placement::{NodeRating, RatingContext, evaluate};
use serde::Serialize;

/// The situation from the command line.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RankOptions {
    pub service: String,
    /// `None`: all nodes.
    pub online: Option<Vec<String>>,
    pub owner: Option<String>,
    /// A state name as clustat prints it; `None`: started if there is an owner.
    pub state: Option<String>,
}

/// One line of the output.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RankedNode {
    pub node: NodeName,
    #[serde(flatten)]
    pub judgement: NodeRating,
    pub text: String,
}

/// The arguments do not match the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArgumentError {
    #[error("{0} does not exist")]
    NoService(ServiceName),
    #[error("node {0} does not exist")]
    NoNode(String),
    #[error("unknown service state '{0}'; see clustat(8)")]
    NoState(String),
}

/// The nodes, best first. Ties are ordered by node ID.
pub fn rank(conf: &Conf, imagined: &RankOptions) -> Result<Vec<RankedNode>, ArgumentError> {
    let name = ServiceName::parse(&imagined.service);
    let service = conf.service(&name).ok_or(ArgumentError::NoService(name))?;
    let find = |node: &String| -> Result<NodeId, ArgumentError> {
        conf.node(&NodeName(node.clone())).map(|node| node.id).ok_or_else(|| ArgumentError::NoNode(node.clone()))
    };
    let online: Vec<NodeId> = match &imagined.online {
        Some(names) => names.iter().map(find).collect::<Result<_, _>>()?,
        None => conf.nodes.iter().map(|node| node.id).collect(),
    };
    let owner = imagined.owner.as_ref().map(find).transpose()?;
    let running = match imagined.state.as_deref() {
        None | Some("started" | "starting") => owner.is_some(),
        Some(
            "stopped" | "stopping" | "failed" | "uninitialized" | "checking" | "recoverable" | "recovering"
            | "disabled" | "migrating",
        ) => false,
        Some(other) => return Err(ArgumentError::NoState(other.to_owned())),
    };
    let situation = RatingContext { online: &online, owner, running };
    let mut ranked: Vec<(NodeId, RankedNode)> = conf
        .nodes
        .iter()
        .map(|node| {
            let judgement = evaluate(conf, service, node.id, situation);
            (node.id, RankedNode { node: node.name.clone(), judgement, text: judgement.why.text() })
        })
        .collect();
    ranked.sort_by_key(|(id, ranked)| (std::cmp::Reverse(ranked.judgement.level), *id));
    Ok(ranked.into_iter().map(|(_, ranked)| ranked).collect())
}

/// `NODE LEVEL reason`, one per line.
pub fn render_rank(ranked: &[RankedNode]) -> String {
    let mut out = String::new();
    for RankedNode { node, judgement, text } in ranked {
        // Writing to a String cannot fail.
        let _ = writeln!(out, "{node} {} {text}", judgement.level.name());
    }
    out
}
