//! The copies of the tasks of `ccs` that each ricci keeps, so that luci shows them and any machine can continue them.

use model::ids::Time;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `ccs` sends a running task at least this often.
pub const SEND_EVERY_MS: u64 = 5_000;
/// A running task that a node has not received for this long is interrupted.
const SILENCE_MS: u64 = 45_000;
const ID_BYTES_MAX: usize = 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Progress {
    Running,
    /// Another command has asked its program to stop.
    Stopping,
    Interrupted,
    Failed,
    Done,
    /// Canceled, or failed without the possibility of a retry.
    GivenUp,
}

impl Progress {
    pub fn is_running(self) -> bool {
        matches!(self, Self::Running | Self::Stopping)
    }

    pub fn has_ended(self) -> bool {
        matches!(self, Self::Done | Self::GivenUp)
    }
}

/// Orders the copies of one task.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Revision {
    /// Counts the commands that have worked on the task.
    pub run: u64,
    pub change: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskCopy {
    pub id: String,
    pub title: Text,
    /// The user and the machine of the latest run.
    pub origin: String,
    pub revision: Revision,
    pub progress: Progress,
    /// When the node received it, by the node's clock.
    pub received: Time,
    /// The plan, the steps and the notes as JSON. Empty in lists and replies.
    pub saved: String,
}

/// Whether the text can be the ID of a task of `ccs`. It is part of file names and addresses.
pub fn is_id(text: &str) -> bool {
    (1..=ID_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

impl TaskCopy {
    pub fn is_same_run(&self, other: &Self) -> bool {
        (self.revision.run, &self.origin) == (other.revision.run, &other.origin)
    }

    /// The copy that a node keeps when it receives another one. Copies can arrive in any order.
    pub fn merge(self, new: Self) -> Self {
        if !self.is_same_run(&new) {
            return if new.revision.run > self.revision.run { new } else { self };
        }
        match (self.progress, new.progress) {
            (Progress::Running, Progress::Stopping) => Self { progress: Progress::Stopping, ..self },
            (_, Progress::Stopping) => self,
            _ if new.revision < self.revision => self,
            (Progress::Stopping, Progress::Running) => Self { progress: Progress::Stopping, ..new },
            _ => new,
        }
    }

    /// The copy as a node reports it.
    pub fn at(self, now: Time) -> Self {
        let is_silent = self.progress.is_running() && now.0.abs_diff(self.received.0) > SILENCE_MS;
        Self { progress: if is_silent { Progress::Interrupted } else { self.progress }, ..self }
    }
}

/// The latest copy of each task among those of several nodes.
pub fn latest(copies: impl IntoIterator<Item = TaskCopy>) -> Vec<TaskCopy> {
    let mut all = Vec::from_iter(copies);
    all.sort_by_key(|it| (it.id.clone(), std::cmp::Reverse((it.revision, it.progress.is_running()))));
    all.dedup_by(|one, other| one.id == other.id);
    all.sort_by_key(|copy| copy.received);
    all
}

#[cfg(test)]
mod tests {
    use super::Progress::{Done, Interrupted, Running, Stopping};
    use super::*;

    fn copy((origin, run, change, progress): (&str, u64, u64, Progress)) -> TaskCopy {
        let (id, origin, revision) = ("a1".to_owned(), origin.to_owned(), Revision { run, change });
        TaskCopy { id, title: Text::default(), origin, revision, progress, received: Time(0), saved: String::new() }
    }

    #[test]
    fn node_keeps_the_latest_run_and_a_request_to_stop() {
        for (known, new, kept) in [
            (("a", 1, 5, Done), ("a", 1, 4, Running), ("a", 1, 5, Done)),
            (("a", 1, 5, Done), ("a", 1, 5, Stopping), ("a", 1, 5, Done)),
            (("b", 2, 5, Running), ("a", 1, 9, Running), ("b", 2, 5, Running)),
            (("b", 2, 5, Running), ("c", 2, 9, Running), ("b", 2, 5, Running)),
            (("a", 1, 5, Running), ("a", 1, 4, Stopping), ("a", 1, 5, Stopping)),
            (("a", 1, 5, Stopping), ("a", 1, 6, Running), ("a", 1, 6, Stopping)),
            (("a", 1, 5, Stopping), ("a", 2, 5, Running), ("a", 2, 5, Running)),
        ] {
            assert_eq!(copy(known).merge(copy(new)), copy(kept));
        }
    }

    #[test]
    fn task_is_interrupted_only_if_no_node_receives_it() {
        let [cut_off, reached] = [SILENCE_MS + 1, SILENCE_MS].map(|ms| copy(("a", 1, 5, Running)).at(Time(ms)));
        assert_eq!(cut_off.progress, Interrupted);
        assert_eq!(latest([cut_off, reached, copy(("a", 1, 4, Running))]), [copy(("a", 1, 5, Running))]);
    }
}
