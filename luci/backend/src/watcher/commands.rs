//! Copies the tasks of `ccs` from the nodes into the database, so that pages and the API show them like luci's own.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use calls::tasks::{Progress, Revision, is_id, latest};
use futures_util::future::join_all;
use procedures::SavedTask;

use super::Watcher;
use crate::repo::RepoError;

const EVERY: Duration = Duration::from_secs(15);
const WHILE_RUNNING: Duration = Duration::from_secs(2);

/// What the database has of each task.
type StoredRevisions = BTreeMap<String, (Revision, Progress)>;

pub(super) async fn run(watcher: Arc<Watcher>) {
    let mut known = StoredRevisions::new();
    let mut changes = watcher.snapshot.subscribe();
    // `None` while no member of a release with such copies reports.
    let marks = |snapshot: &super::Snapshot| Some(snapshot.live()?.evidence.as_ref()?.tasks.clone());
    loop {
        let before = marks(&changes.borrow());
        let is_running = |known: &StoredRevisions| known.values().any(|(_, progress)| progress.is_running());
        if (before.is_some() || is_running(&known))
            && let Err(error) = Box::pin(copy(&watcher, &mut known)).await
        {
            tracing::warn!(error = model::chain(&error), "cannot store the tasks of ccs");
        }
        let changed = async { changes.wait_for(|snapshot| marks(snapshot) != before).await.is_ok() };
        let _ = tokio::time::timeout(if is_running(&known) { WHILE_RUNNING } else { EVERY }, changed).await;
    }
}

async fn copy(watcher: &Watcher, known: &mut StoredRevisions) -> Result<(), RepoError> {
    let nodes = watcher.repo.nodes_of(watcher.cluster).await?;
    let responding = nodes.iter().filter(|node| node.silent_since.is_none());
    let riccis = Vec::from_iter(responding.filter_map(|node| watcher.clients.paired(node).ok()));
    let lists = join_all(riccis.iter().map(|ricci| ricci.call(calls::TASKS, &()))).await;
    let lists = Vec::from_iter(lists.into_iter().map(Result::unwrap_or_default));
    for listed in latest(lists.concat()) {
        let state = (listed.revision, listed.progress);
        if !is_id(&listed.id) || known.get(&listed.id).is_some_and(|old| *old == state || old.0 > state.0) {
            continue;
        }
        let Some(place) = lists.iter().position(|list| list.contains(&listed)) else { continue };
        let Ok(whole) = riccis[place].call(calls::TASK.of(&listed.id), &()).await else { continue };
        if let Ok(saved) = SavedTask::parse(&whole.saved) {
            watcher.repo.store_command(watcher.cluster, &listed, &saved, &nodes).await?;
            watcher.update(|_| {});
        }
        known.insert(listed.id, state);
    }
    Ok(())
}
