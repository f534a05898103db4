//! Fetches agent metadata in the background: lists from every node, and each schema once per version. Forms use the
//! stored metadata, so no page waits for an agent.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::agents::metadata::AgentClass;

use super::Watcher;
use crate::ricci_client::{Ricci, RicciError};

/// Polling interval; agents change only with package updates.
const EVERY: Duration = Duration::from_secs(600);
/// Time that a node needs after the first query to complete its agent list.
const UNTIL_COMPLETE: Duration = Duration::from_secs(15);
/// Nudges come in bursts, and most are not about agents.
const NOT_SOONER_THAN: Duration = Duration::from_secs(5);

pub(super) async fn run(watcher: Arc<Watcher>) {
    loop {
        // Subscribes now; otherwise a node paired during the poll or the following pause would wait for the next poll.
        let mut nudged = std::pin::pin!(watcher.nudge.notified());
        nudged.as_mut().enable();
        let complete = look(&watcher).await;
        let pause = if complete { EVERY } else { UNTIL_COMPLETE };
        tokio::time::sleep(NOT_SOONER_THAN).await;
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            // A node was paired: it may have agents that the others lack.
            () = nudged => {}
        }
    }
}

/// Queries every paired node; returns whether all results are complete.
async fn look(watcher: &Watcher) -> bool {
    let Ok(nodes) = watcher.repo.nodes_of(watcher.cluster).await else { return false };
    let mut complete = true;
    let mut classes = [AgentClass::Fence, AgentClass::Resource].map(|class| (class, BTreeSet::new()));
    for node in nodes.iter().filter(|node| node.paired_at.is_some()) {
        let Ok(ricci) = watcher.clients.paired(node) else { continue };
        for (class, done) in &mut classes {
            match learn(watcher, node.id, &ricci, *class, done).await {
                Ok(all) => complete &= all,
                Err(error) => {
                    complete = false;
                    tracing::debug!(node = %node.name, error = model::chain(&error), "cannot list the agents");
                    break;
                }
            }
        }
    }
    complete
}

#[derive(Debug, thiserror::Error)]
enum LearnError {
    #[error(transparent)]
    Ricci(#[from] RicciError),
    #[error(transparent)]
    Repo(#[from] crate::repo::RepoError),
}

/// If nodes have different versions of an agent, the first node counts. `done` holds the agents of earlier nodes.
async fn learn(
    watcher: &Watcher,
    node: crate::ids::NodeRow,
    ricci: &Ricci,
    class: AgentClass,
    done: &mut BTreeSet<String>,
) -> Result<bool, LearnError> {
    let agents = ricci.call(calls::agents(class), &()).await?;
    watcher.repo.store_agents(node, class, &agents).await?;
    let known = watcher.repo.schema_digests(watcher.cluster, class).await?;
    for agent in &agents {
        let Some(digest) = &agent.digest else { continue };
        if !done.contains(&agent.name) && known.get(&agent.name) != Some(digest) {
            let schema = ricci.call(calls::agent_schema(class, &agent.name), &()).await?;
            watcher.repo.store_schema(watcher.cluster, class, &agent.name, digest, &schema).await?;
        }
        done.insert(agent.name.clone());
    }
    Ok(agents.iter().all(|agent| agent.digest.is_some() || agent.problem.is_some()))
}
