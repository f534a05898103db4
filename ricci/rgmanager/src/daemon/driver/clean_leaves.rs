//! Records the clean leave of this node, and queries other nodes for theirs.

use std::time::Duration;

use engine::ExitReason;
use model::ids::NodeId;
use node::{clean_leave, ricci_sockets};

use super::{BackgroundResult, DaemonExit, Driver};

/// The engine stops waiting earlier, but takes a late answer until fencing has begun.
const QUERY_LIMIT: Duration = Duration::from_secs(15);

impl Driver {
    /// Called while the control socket is still open, so the next daemon cannot have started.
    pub(super) fn record_clean_leave(&self, node: NodeId, exit: &DaemonExit) {
        if matches!(exit, DaemonExit::Done(ExitReason::Left))
            && self.engine.has_left_cleanly()
            && let Err(error) = clean_leave::write(&self.options.socket, node, self.fencing.boot.clone())
        {
            tracing::warn!("{}; a cluster that forms without this node will fence it", model::chain(&error));
        }
    }

    pub(super) fn query_leave(&mut self, node: NodeId, query: u64) {
        let socket = ricci_sockets::for_clean_leaves(&self.options.socket);
        let request = (node, self.name_of(node));
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            let answer = tokio::time::timeout(QUERY_LIMIT, ricci_sockets::ask(&socket, &request)).await;
            if let Ok(Err(error)) = &answer {
                tracing::warn!("cannot check whether {} has left cleanly: ricci on this node: {error}", request.1);
            }
            let has_left = matches!(answer, Ok(Ok(true)));
            let _ = done.send(BackgroundResult::LeaveQueried { node, query, has_left }).await;
        });
    }
}
