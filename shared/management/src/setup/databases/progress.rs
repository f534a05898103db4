//! Follows a new copy until it is ready, or until waiting is pointless. The caller supplies each status and the time.

use model::ids::{NodeName, Time};
use model::sentence;
use model::sentence::Text;
use model::status::{CopyRole, DatabaseStatus};

use super::state_text;

/// The cluster repeats a failed job, so only a failure this long after the first one counts.
const FAILURE_MS: u64 = 30_000;
/// A large server may replay its log for a long time without a visible change.
const SILENCE_MS: u64 = 900_000;
/// The limit for a copy that keeps changing but never becomes ready.
const TOTAL_MS: u64 = 48 * 3_600_000;

/// What to do after a status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    Unchanged,
    /// Show the text, and continue.
    Changed(Text),
    Done(Text),
    Failed(Text),
}

/// The wait for the copy on one node.
#[derive(Debug, Clone)]
pub struct CopyWait {
    node: NodeName,
    begun: Time,
    shown: Text,
    changed: Time,
    failing_since: Option<Time>,
    /// When the cluster last reported the copy.
    reported: Time,
}

impl CopyWait {
    pub fn new(node: NodeName, now: Time) -> Self {
        Self { node, begun: now, shown: Text::default(), changed: now, failing_since: None, reported: now }
    }

    /// `database` is `None` while the cluster does not report it.
    pub fn observe(&mut self, database: Option<&DatabaseStatus>, now: Time) -> Progress {
        let copy = database.and_then(|database| database.copies.iter().find(|copy| copy.node == self.node));
        let state = copy.map_or_else(|| "waiting for status from the cluster".into(), state_text::state);
        let role = copy.map_or(CopyRole::Offline, |copy| copy.role);
        if matches!(role, CopyRole::Primary | CopyRole::Streaming) {
            return Progress::Done(state);
        }
        // A standby cannot begin while the first primary fails.
        let is_stuck = |role| matches!(role, CopyRole::Failed | CopyRole::NeedsDiscard | CopyRole::Offline);
        let blocker = database
            .filter(|database| database.primary.is_none())
            .and_then(|database| database.copies.iter().find(|copy| copy.node != self.node && is_stuck(copy.role)));
        let text = match blocker {
            Some(other) => sentence!("{state}; waiting for {node}", state, node = other.node).into(),
            None => state,
        };
        let is_failing = blocker.is_some() || is_stuck(role);
        // A missing status is not a failure of the copy, so it has its own time.
        let has_failed = if copy.is_some() {
            self.reported = now;
            is_failing && now.since_ms(*self.failing_since.get_or_insert(now)) >= FAILURE_MS
        } else {
            now.since_ms(self.reported) >= FAILURE_MS
        };
        if has_failed {
            return Progress::Failed(text);
        }
        if now.since_ms(self.begun) >= TOTAL_MS || (text == self.shown && now.since_ms(self.changed) >= SILENCE_MS) {
            return Progress::Failed(sentence!("no progress: {text}", text).into());
        }
        if text == self.shown {
            return Progress::Unchanged;
        }
        self.shown = text.clone();
        self.changed = now;
        Progress::Changed(text)
    }
}
