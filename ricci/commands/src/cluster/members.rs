//! Members and quorum from corosync, for use when rgmanager does not respond. All queries share one time limit.

use std::time::Duration;

use model::ids::{NodeId, NodeName};

use node::corosync::Value;
use node::corosync::query::{self, QueryError};

use crate::cluster::time_limit::query_limit;

/// `CS_ERR_ACCESS`: only root and users in the uidgid files can access corosync.
const COROSYNC_ERROR_ACCESS: i32 = 11;

/// Data from corosync.
pub(crate) struct Members {
    pub cluster: Option<String>,
    pub local: NodeId,
    pub quorate: bool,
    pub votes: u32,
    pub votes_expected: u32,
    /// Nodes in the node list.
    pub nodes: Vec<Member>,
}

pub(crate) struct Member {
    pub id: NodeId,
    pub name: Option<NodeName>,
    pub online: bool,
}

/// Corosync is unavailable.
pub(crate) struct NoMembers {
    /// The text of strerror(3).
    pub errno_text: &'static str,
    pub text: String,
}

/// Directory of the ring number. `COROSYNC_STATE_DIR` overrides it.
const COROSYNC_STATE: &str = "/var/lib/corosync";
const COROSYNC_STATE_VARIABLE: &str = "COROSYNC_STATE_DIR";

/// The current ring number, called *generation* in cman. `None` if corosync has never run here or the user cannot
/// read the file.
pub(crate) fn ring_number(local: NodeId) -> Option<u64> {
    let folder = std::env::var_os(COROSYNC_STATE_VARIABLE).unwrap_or_else(|| COROSYNC_STATE.into());
    let bytes = std::fs::read(std::path::Path::new(&folder).join(format!("ringid_{local}"))).ok()?;
    bytes.try_into().ok().map(u64::from_ne_bytes)
}

/// Queries corosync within `limit`.
pub(crate) fn of_corosync(limit: Duration) -> Result<Members, NoMembers> {
    let limit = query_limit(limit);
    block_on(async {
        // The three queries run in parallel and share the limit.
        let (votes, cluster, listed) =
            tokio::join!(query::votes(limit), query::cluster_name(limit), query::values("nodelist.node.", limit));
        let votes = votes?;
        let names = names(&listed?);
        let nodes = votes.nodes.iter().map(|entry| Member {
            id: entry.node,
            name: names.iter().find(|(id, _)| *id == entry.node).map(|(_, name)| name.clone()),
            online: entry.is_member,
        });
        Ok(Members {
            cluster: cluster?,
            local: votes.local,
            quorate: votes.quorate,
            votes: votes.votes_total,
            votes_expected: votes.votes_expected,
            nodes: nodes.collect(),
        })
    })
}

/// Whether a quorum device is configured but not voting. Also `false` if corosync does not respond.
pub(crate) fn is_device_silent(limit: Duration) -> bool {
    let silent = block_on(async {
        if query::values("quorum.device.model", limit).await?.is_empty() {
            return Ok(false);
        }
        let votes = query::votes(limit).await?;
        let of_nodes: u32 = votes.nodes.iter().filter(|node| node.is_member).map(|node| node.votes).sum();
        Ok(votes.votes_total <= of_nodes)
    });
    silent.unwrap_or(false)
}

/// Whether corosync is running, even if it is too busy to answer.
pub(super) fn corosync_runs(limit: Duration) -> bool {
    let limit = query_limit(limit);
    block_on(async { Ok(query::local_node(limit).await.err().is_none_or(|error| error.is_busy())) }).unwrap_or(false)
}

pub(crate) fn block_on<T>(question: impl Future<Output = Result<T, QueryError>>) -> Result<T, NoMembers> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| NoMembers { errno_text: "Cannot allocate memory", text: error.to_string() })?;
    runtime.block_on(question).map_err(|error| NoMembers { errno_text: errno_text(&error), text: model::chain(&error) })
}

fn errno_text(error: &QueryError) -> &'static str {
    match error {
        QueryError::Refused { source, .. } if source.code == COROSYNC_ERROR_ACCESS => "Permission denied",
        QueryError::Refused { .. } if !error.is_busy() => "Connection refused",
        QueryError::Refused { .. } | QueryError::Late { .. } => "Connection timed out",
        QueryError::TooMany { .. } | QueryError::Thread { .. } => "Resource temporarily unavailable",
    }
}

/// Id and name of each `nodelist.node.N.` entry.
fn names(values: &[(String, Value)]) -> Vec<(NodeId, NodeName)> {
    let value = |key: &str| values.iter().find(|(name, _)| name == key).map(|(_, value)| value);
    values
        .iter()
        .filter_map(|(key, id)| {
            let entry = key.strip_suffix(".nodeid")?;
            let id = NodeId(u32::try_from(id.as_u64()?).ok()?);
            match value(&format!("{entry}.name"))? {
                Value::Text(name) => Some((id, NodeName(name.clone()))),
                _ => None,
            }
        })
        .collect()
}
