//! Polls the usage of each node whose ricci responds, and stores the means of five minutes. luci keeps the history, so
//! that it is still available when a node has failed. Driven by `reports`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use management::wire::usage::{Load, NodeUsage};
use model::sentence::Text;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{NodeObservation, Watcher};
use crate::clock;
use crate::ids::NodeRow;
use crate::repo::history::usage::{STEP_MS, UsagePoint};
use crate::repo::nodes::Node;
use crate::ricci_client::RicciError;

/// With a report every 5 s, every third one is followed by a poll.
const PAUSE: Duration = Duration::from_secs(13);

/// The latest usage of a node, or why it is unknown.
pub type Sample = Result<Arc<NodeUsage>, Text>;

type UsageResponse = (Node, Result<NodeUsage, RicciError>);

/// The polls of one cluster.
#[derive(Default)]
pub(super) struct Poller {
    nodes: HashMap<NodeRow, NodePollState>,
    pub(super) calls: JoinSet<UsageResponse>,
}

#[derive(Default)]
struct NodePollState {
    /// When the last poll began, and whether corosync was running then.
    asked: Option<(Instant, bool)>,
    /// The start of the current five minutes, and their samples.
    step: i64,
    loads: Vec<Load>,
}

impl NodePollState {
    /// The mean of five minutes that have ended, if they had samples.
    fn advance(&mut self, now: i64) -> Option<UsagePoint> {
        let at = std::mem::replace(&mut self.step, now / STEP_MS * STEP_MS);
        let has_ended = at != self.step && !self.loads.is_empty();
        has_ended.then(|| UsagePoint { at, load: Load::mean(&std::mem::take(&mut self.loads)) })
    }
}

impl Poller {
    /// Called after every attempt to get a report. `corosync`: whether it runs; `None` if ricci did not respond.
    pub(super) async fn follow_report(&mut self, watcher: &Watcher, node: Node, corosync: Option<bool>) {
        let polled = self.nodes.entry(node.id).or_default();
        if let Some(point) = polled.advance(clock::now_ms())
            && let Err(error) = watcher.repo.store_usage(node.id, &point).await
        {
            tracing::error!(error = model::chain(&error), "cannot store the usage of a node");
        }
        let Some(corosync) = corosync else {
            polled.asked = None;
            super::reports::set(watcher, &node, false, |seen| seen.usage = None);
            return;
        };
        if polled.asked.is_none_or(|(at, was)| at.elapsed() >= PAUSE || was != corosync)
            && let Ok(ricci) = watcher.clients.paired(&node)
        {
            polled.asked = Some((Instant::now(), corosync));
            self.calls.spawn(async move { (node, ricci.call(calls::USAGE, &()).await) });
        }
    }

    pub(super) fn take(&mut self, watcher: &Watcher, (node, answer): UsageResponse) {
        if let (Ok(usage), Some(polled)) = (&answer, self.nodes.get_mut(&node.id)) {
            polled.loads.push(usage.load);
        }
        let sample: Sample = answer.map(Arc::new).map_err(|error| error.text());
        let before = watcher.snapshot.borrow().nodes.get(&node.name).and_then(|seen| seen.usage.clone());
        // New figures alone cause no redraw: open pages show them with their next regular one.
        let is_news = before.as_ref().map(outline) != Some(outline(&sample));
        super::reports::set(watcher, &node, is_news, |seen| seen.usage = Some(sample));
    }
}

/// Which links are up; `None` without data.
fn outline(sample: &Sample) -> Option<Vec<bool>> {
    Some(sample.as_ref().ok()?.links.iter().map(|link| link.connected).collect())
}

impl NodeObservation {
    /// The usage now; `None` if the node does not report it.
    pub fn current_usage(&self) -> Option<&NodeUsage> {
        self.usage.as_ref().filter(|_| self.silent_since.is_none())?.as_deref().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mean_is_returned_once_when_its_five_minutes_have_ended() {
        let (mut polled, load) = (NodePollState::default(), |value| Load::from_values([value; 7]));
        assert_eq!(polled.advance(7 * STEP_MS + 1), None);
        polled.loads.extend([load(100), load(300)]);
        assert_eq!(polled.advance(8 * STEP_MS - 1), None);
        assert_eq!(polled.advance(8 * STEP_MS), Some(UsagePoint { at: 7 * STEP_MS, load: load(200) }));
        assert_eq!(polled.advance(9 * STEP_MS), None);
    }
}
