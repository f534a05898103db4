//! The commands that `cman_tool` sends to corosync: change votes, stop a node. Each has a deadline. A command that
//! would get this node fenced is rejected with a safe alternative.

use std::time::Duration;

use machine::process::inheriting;
use model::ids::NodeId;
use node::corosync::query;

use super::facts::{block_on, collect, no_corosync};
use super::layout::Facts;
use crate::cluster::client::{AskError, Client, socket_path};
use crate::command_line::similar_names::{ClosestMatch, closest};

/// Timeout for each command.
const LIMIT: Duration = Duration::from_secs(10);

/// Ships with corosync. Its library call is the only way of changing votes that corosync validates.
const QUORUM_TOOL: &str = "corosync-quorumtool";

pub(super) fn set_expected(votes: u32) -> Result<(), String> {
    let facts = collect(LIMIT)?;
    if votes < facts.votes_total {
        return Err(format!(
            "{votes} is less than the current total of {} votes; nothing was changed",
            facts.votes_total
        ));
    }
    quorum_tool(&["-e", &votes.to_string()])
}

pub(super) fn set_votes(votes: u32, node: Option<&str>) -> Result<(), String> {
    let facts = collect(LIMIT)?;
    let id = match node {
        Some(name) => find(&facts, name)?,
        None => facts.local.ok_or("corosync did not report the local node ID")?,
    };
    quorum_tool(&["-v", &votes.to_string(), "-n", &id.to_string()])
}

pub(super) fn kill(nodes: &[String]) -> Result<(), String> {
    let facts = collect(LIMIT)?;
    let ids: Vec<NodeId> = nodes.iter().map(|name| find(&facts, name)).collect::<Result<_, _>>()?;
    for (name, id) in nodes.iter().zip(ids) {
        if !facts.nodes.iter().any(|node| node.id == id && node.is_member) {
            return Err(format!("{name} is not a cluster member"));
        }
        block_on(query::kill_node(id, "killed by cman_tool kill", LIMIT))?
            .map_err(|error| format!("kill node {name} failed: {}", model::chain(&error)))?;
    }
    Ok(())
}

/// As in RHEL 6, a node cannot leave while it runs services.
pub(super) fn leave() -> Result<(), String> {
    match Client::connect(&socket_path(), LIMIT) {
        Err(AskError::NotRunning { .. }) => {}
        _ => {
            return Err(
                "Error leaving cluster: Device or resource busy (rgmanager is running on this node; stop it first with 'systemctl stop rgmanager')"
                    .into(),
            );
        }
    }
    block_on(query::local_node(LIMIT))?.map_err(|error| no_corosync(&error))?;
    block_on(query::shut_down(LIMIT))?.map_err(|error| format!("Error leaving cluster: {}", model::chain(&error)))
}

fn find(facts: &Facts, name: &str) -> Result<NodeId, String> {
    let found = facts.nodes.iter().find(|node| node.name.as_ref().is_some_and(|known| known.as_str() == name));
    if let Some(node) = found {
        return Ok(node.id);
    }
    Err(no_node(facts, name))
}

/// The error message for an unknown node name.
pub(super) fn no_node(facts: &Facts, name: &str) -> String {
    let known = facts.nodes.iter().filter_map(|node| node.name.as_ref().map(|name| name.as_str()));
    let hint = match closest(name, known) {
        ClosestMatch::One(one) => format!("; did you mean '{one}'?"),
        ClosestMatch::None | ClosestMatch::Several => String::new(),
    };
    format!("unknown node '{name}'{hint}")
}

fn quorum_tool(arguments: &[&str]) -> Result<(), String> {
    let output = block_on(async { tokio::time::timeout(LIMIT, inheriting::output(QUORUM_TOOL, arguments)).await })?
        .map_err(|_| format!("{QUORUM_TOOL} timed out after {} seconds", LIMIT.as_secs()))?
        .map_err(|error| format!("cannot run {QUORUM_TOOL}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let told = String::from_utf8_lossy(&output.stderr);
    let first = told.lines().find(|line| !line.trim().is_empty()).unwrap_or("no reason given");
    Err(format!("corosync refused: {}", first.trim()))
}
