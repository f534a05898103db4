//! The client certificates with which root on a node has logged in. They are only in memory; `ccs` logs in again when
//! its session has ended.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use model::ids::NodeName;
use node::fingerprint::Fingerprint;

const LIFE: Duration = Duration::from_secs(15 * 60);
/// A further one ends the oldest.
const SESSIONS_MAX: usize = 256;

#[derive(Debug)]
struct Session {
    client: Fingerprint,
    node: NodeName,
    begun: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Sessions(Mutex<VecDeque<Session>>);

impl Sessions {
    pub(crate) fn begin(&self, client: Fingerprint, node: NodeName) {
        let mut all = self.current();
        all.push_front(Session { client, node, begun: Instant::now() });
        all.truncate(SESSIONS_MAX);
    }

    /// The node whose root has this certificate.
    pub(crate) fn find(&self, client: &Fingerprint) -> Option<NodeName> {
        self.current().iter().find(|it| it.client == *client).map(|it| it.node.clone())
    }

    pub(crate) fn nodes(&self) -> BTreeSet<NodeName> {
        self.current().iter().map(|it| it.node.clone()).collect()
    }

    pub(crate) fn keep_only(&self, nodes: &[NodeName]) {
        self.current().retain(|it| nodes.contains(&it.node));
    }

    fn current(&self) -> MutexGuard<'_, VecDeque<Session>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| it.begun.elapsed() < LIFE);
        all
    }
}
