//! Copies missing secrets between nodes. A node that joined later or was down during a password change reports which
//! secrets of its cluster.conf it lacks, and receives them from another node. luci does not store them.

use std::sync::Arc;
use std::time::Duration;

use model::ids::NodeName;

use super::Watcher;
use crate::repo::nodes::Node;
use crate::ricci_client::{RicciClients, RicciError};

/// Retry delay after a secret was not found or a node did not respond.
const AGAIN: Duration = Duration::from_secs(30);

pub(super) async fn run(watcher: Arc<Watcher>) {
    let mut changes = watcher.snapshot.subscribe();
    loop {
        let lacking: Vec<(NodeName, Vec<String>)> = {
            let snapshot = changes.borrow_and_update();
            let reports = snapshot.nodes.iter().filter(|(_, seen)| seen.silent_since.is_none());
            let lacking =
                reports.filter_map(|(name, seen)| Some((name.clone(), seen.report.as_ref()?.secrets_missing.clone())));
            lacking.filter(|(_, missing)| !missing.is_empty()).collect()
        };
        for (node, missing) in &lacking {
            let nodes = watcher.repo.nodes_of(watcher.cluster).await.unwrap_or_else(|error| {
                tracing::error!(error = model::chain(&error), "the nodes cannot be read");
                Vec::new()
            });
            let Some(target) = nodes.iter().find(|one| one.name == *node) else { continue };
            match hand_on(&watcher.clients, &nodes, target, missing).await {
                Ok(left) if left.is_empty() => watcher.nudge.notify_waiters(),
                Ok(left) => {
                    let left = left.join(", ");
                    tracing::warn!(%node, left, "no node has these secrets");
                }
                Err(error) => tracing::warn!(%node, error = model::chain(&error), "secrets cannot be handed on"),
            }
        }
        if !lacking.is_empty() {
            tokio::time::sleep(AGAIN).await;
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Copies missing secrets to a node; returns the names that no other node has.
async fn hand_on(
    clients: &RicciClients,
    nodes: &[Node],
    target: &Node,
    missing: &[String],
) -> Result<Vec<String>, RicciError> {
    let to = &target.name;
    let target = clients.paired(target)?;
    let mut left = Vec::new();
    for name in missing {
        let mut found = None;
        for other in nodes.iter().filter(|node| node.name != *to && node.paired_at.is_some()) {
            if let Ok(secret) = clients.paired(other)?.call(calls::SECRET.of(name), &()).await {
                found = Some((other, secret));
                break;
            }
        }
        match found {
            Some((from, secret)) => {
                target.call(calls::PUT_SECRET.of(name), &secret).await?;
                tracing::info!(node = %to, from = %from.name, secret = name, "secret handed on");
            }
            None => left.push(name.clone()),
        }
    }
    Ok(left)
}
