//! The draft review, and the rollout of a version to the nodes.

use askama::Template;
use backend::app::configuration::conflicts::ConcurrentChanges;
use backend::app::configuration::form_base::FormBase;
use backend::language::filters;
use backend::watcher::Snapshot;
use model::ids::ConfVersion;
use model::sentence;
use model::sentence::Text;
use model::status::Membership;

use super::versions::{DiffRow, FindingLine};
use crate::components::badge::{self, Badge, Kind};
use crate::components::form_errors::FormErrors;
use crate::health::predictions::DraftPrediction;
use crate::health::survival;
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

/// The user's draft, shown on every page of the cluster.
#[derive(Debug, Clone)]
pub struct DraftLine {
    pub base: String,
    pub steps: usize,
}

#[derive(Debug, Template)]
#[template(path = "configuration/draft.html")]
pub struct ReviewPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub base: FormBase,
    /// The page on which the change began: as a hidden field, and as a link.
    pub origin: String,
    pub back: String,
    pub steps: Vec<Text>,
    pub words: Vec<Text>,
    pub rows: Vec<DiffRow>,
    /// The `ccs` commands that do the same.
    pub commands: Vec<String>,
    /// Errors, the warnings that the draft adds, and the rest.
    pub findings: Vec<FindingLine>,
    pub warnings: Vec<FindingLine>,
    pub lesser_findings: Vec<FindingLine>,
    /// Errors that block applying the draft.
    pub blocked: usize,
    pub moved: Option<ConcurrentChanges>,
    /// Predicted effects of applying the draft.
    pub predictions: DraftPrediction,
    pub weak_points: survival::DraftWeakPoints,
    pub errors: FormErrors,
}

/// Asks what to keep after a form was saved while somebody else had changed its object.
#[derive(Debug, Template)]
#[template(path = "configuration/conflict.html")]
pub struct ConflictPage {
    pub shell: Shell,
    pub moved: ConcurrentChanges,
    pub action: String,
    pub kept_form: String,
    pub back: String,
}

/// Rollout state of a version on one node.
#[derive(Debug)]
pub struct RolloutLine {
    pub node: String,
    pub stored: Badge,
    pub stored_note: Text,
    pub in_force: Badge,
}

/// Rollout state of a version on each node: stored and active.
#[derive(Debug, Template)]
#[template(path = "overview/rollout.html")]
pub struct RolloutPanel {
    pub version: String,
    pub lines: Vec<RolloutLine>,
}

const YES: Badge = Badge { kind: Kind::Ok, word: "yes" };
const NOT_YET: Badge = Badge { kind: Kind::Busy, word: "not yet" };
const NEWER: Badge = Badge { kind: Kind::Off, word: "newer version" };
const NOT_RUNNING: Badge = Badge { kind: Kind::Off, word: "not a member" };

/// Whether a node has reached a version.
fn reached(at: Option<ConfVersion>, version: ConfVersion) -> Badge {
    match at {
        None => badge::UNKNOWN,
        Some(at) if at == version => YES,
        Some(at) if at > version => NEWER,
        Some(_) => NOT_YET,
    }
}

impl RolloutPanel {
    pub fn new(version: ConfVersion, snapshot: &Snapshot) -> Self {
        let live = snapshot.live();
        let lines = snapshot.nodes.iter().map(|(name, seen)| {
            let on_disk = seen.report.as_ref().and_then(|report| report.conf.as_ref()).map(|conf| conf.version);
            let member = live.and_then(|status| status.node(name));
            let in_force = match member {
                Some(node) if node.member == Membership::Member => reached(node.conf_version, version),
                Some(_) => NOT_RUNNING,
                None if live.is_some() => NOT_RUNNING,
                None => badge::UNKNOWN,
            };
            // A node with an active version has stored it, even if its own report arrives later.
            let stored = if in_force == YES { YES } else { reached(on_disk, version) };
            RolloutLine {
                node: name.to_string(),
                stored,
                stored_note: match (on_disk, seen.report_at) {
                    (Some(at), Some(when)) if stored != YES => {
                        sentence!("version {at} at {time}", at, time = time(when)).into()
                    }
                    _ => Text::default(),
                },
                in_force,
            }
        });
        Self { version: version.to_string(), lines: lines.collect() }
    }
}
