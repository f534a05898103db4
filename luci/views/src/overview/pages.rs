//! The overview page of a cluster.

use askama::Template;
use backend::language::filters;
use backend::repo::configuration::versions::{ConfEntry, ConfOrigin};
use model::conf::changes::diff::diff;
use model::conf::types::Conf;
use model::detection::pauses::Detection;
use model::ids::ConfVersion;
use model::sentence;
use model::sentence::Text;

use super::matrix::MatrixPanel;
use super::problem_panel::TroublePanel;
use super::tiles::TilesPanel;
use crate::Shell;
use crate::history::events::EventsPanel;
use crate::history::incidents::IncidentsPanel;
use crate::history::requests::RequestsPanel;
use crate::layout::header::HeadPanel;

/// The overview page of a cluster.
#[derive(Debug, Template)]
#[template(path = "overview/overview.html")]
pub struct OverviewPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub matrix: MatrixPanel,
    pub tiles: TilesPanel,
    pub trouble: TroublePanel,
    pub incidents: IncidentsPanel,
    pub requests: RequestsPanel,
    pub events: EventsPanel,
    /// Requests and events are folded unless something is down, missing or being worked on.
    pub is_disturbed: bool,
    /// `None` unless another token timeout is advised.
    pub token_advice: Option<Detection>,
    pub last_change: Option<LastChange>,
}

/// A recent change of the configuration: the first suspect when something goes wrong.
#[derive(Debug)]
pub struct LastChange {
    message: Text,
    author: Option<String>,
    at: String,
    /// The version that undoes it.
    pub before: ConfVersion,
    pub version: ConfVersion,
    /// It was made on a node, so its message does not say what has changed.
    pub is_undescribed: bool,
    pub can_undo: bool,
}

impl LastChange {
    const RECENT_MS: i64 = 24 * 3600 * 1000;

    /// `versions` are sorted newest first.
    pub fn new(versions: &[ConfEntry], now: i64) -> Option<Self> {
        let mut accepted = versions.iter().filter(|version| version.accepted && !version.is_bookkeeping());
        let last = accepted.next().filter(|last| now - last.at < Self::RECENT_MS)?;
        let before = accepted.find(|before| before.version < last.version)?.version;
        let message = last.message.clone();
        let author = last.author.clone();
        let is_undescribed = last.origin == ConfOrigin::Node;
        Some(Self {
            message,
            author,
            at: crate::time(last.at),
            before,
            version: last.version,
            is_undescribed,
            can_undo: true,
        })
    }

    /// Replaces the message with the differences.
    pub fn describe(&mut self, before: &Conf, after: &Conf) {
        let changes = diff(before, after);
        let Some(first) = changes.first().map(|change| &change.sentence) else { return };
        self.message = match changes.len() {
            1 => sentence!("{first} (outside luci)", first),
            count => sentence!("{first}, and {more} more (changed outside luci)", first, more = count - 1),
        }
        .into();
    }
}
