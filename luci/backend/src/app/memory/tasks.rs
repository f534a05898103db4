//! The secrets of running tasks, and the tasks that are ready to run.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use management::wire::api::PairRequest;
use tokio::sync::Notify;

use crate::ids::NodeRow;

/// The credentials for pairing with a node.
#[derive(Clone)]
pub enum PairSecret {
    /// The password of the system user `ricci`.
    Password(String),
    /// Printed by `ricci token` on the node.
    Token(String),
}

impl std::fmt::Debug for PairSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PairSecret(not shown)")
    }
}

impl PairSecret {
    pub(crate) fn request(&self, label: &str) -> PairRequest {
        let label = label.to_owned();
        match self {
            Self::Password(password) => PairRequest::Password { password: password.clone(), label },
            Self::Token(token) => PairRequest::Token { token: token.clone(), label },
        }
    }
}

/// The secrets of one task.
#[derive(Default)]
pub(in crate::app) struct TaskSecrets {
    pub(in crate::app) by_node: HashMap<NodeRow, PairSecret>,
    /// A CHAP password, or the certificate of a witness.
    pub(in crate::app) of_procedure: Option<String>,
}

/// Secrets of running tasks, in memory only.
#[derive(Clone, Default)]
pub(crate) struct Secrets(Arc<Mutex<HashMap<String, TaskSecrets>>>);

impl Secrets {
    pub(in crate::app) fn put(&self, task: &str, node: NodeRow, secret: PairSecret) {
        self.lock().entry(task.to_owned()).or_default().by_node.insert(node, secret);
    }

    pub(crate) fn of(&self, task: &str, node: NodeRow) -> Option<PairSecret> {
        self.lock().get(task)?.by_node.get(&node).cloned()
    }

    /// A retry can supply a password for each node.
    pub(crate) fn of_procedure(&self, task: &str, node: NodeRow) -> Option<String> {
        match self.of(task, node) {
            Some(PairSecret::Password(password)) => Some(password),
            _ => self.lock().get(task)?.of_procedure.clone(),
        }
    }

    /// A token works only once.
    pub(in crate::app) fn forget_token(&self, task: &str, node: NodeRow) {
        if let Some(secrets) = self.lock().get_mut(task) {
            secrets.by_node.retain(|of, secret| *of != node || matches!(secret, PairSecret::Password(_)));
        }
    }

    pub(crate) fn forget(&self, task: &str) {
        self.lock().remove(task);
    }

    pub(in crate::app) fn lock(&self) -> MutexGuard<'_, HashMap<String, TaskSecrets>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The queue of tasks that are ready to run.
#[derive(Clone, Default)]
pub(crate) struct RunQueue {
    tasks: Arc<Mutex<BTreeSet<String>>>,
    more: Arc<Notify>,
}

impl RunQueue {
    pub(crate) fn wake(&self, task: String) {
        self.lock().insert(task);
        self.more.notify_one();
    }

    /// Waits until a task is ready.
    pub(crate) async fn take(&self) -> BTreeSet<String> {
        loop {
            let tasks = std::mem::take(&mut *self.lock());
            if !tasks.is_empty() {
                return tasks;
            }
            self.more.notified().await;
        }
    }

    pub(in crate::app) fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
