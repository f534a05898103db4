//! Test results of a node's fence methods, by test and testing node, and the record of the last power cycle.

use askama::Template;
use backend::app::fencing::fence_tests::{MethodStanding, MethodTestStatus, PROOF_LIFE_MS};
use backend::clock::duration;
use backend::language::filters;
use backend::repo::fence_tests::{ProofCard, ProofVerdict, Rung, RungResult, RungVerdict};
use model::sentence::Text;

use crate::components::badge::{Badge, Kind};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

/// The badge for the test status of a method.
pub fn standing_badge(standing: MethodTestStatus) -> Badge {
    let kind = match standing {
        MethodTestStatus::Proven => Kind::Ok,
        MethodTestStatus::Untried
        | MethodTestStatus::Expired
        | MethodTestStatus::Changed
        | MethodTestStatus::Claimed => Kind::Warn,
        MethodTestStatus::Disproved | MethodTestStatus::Failed | MethodTestStatus::Silent => Kind::Bad,
    };
    Badge { kind, word: standing.word() }
}

/// A fence method in a list.
#[derive(Debug)]
pub struct MethodLine {
    pub node: String,
    pub method: String,
    pub devices: String,
    pub badge: Badge,
    pub at: String,
    pub by: String,
    /// When the test result expires.
    pub until: String,
}

impl MethodLine {
    pub fn new(standing: &MethodStanding) -> Self {
        let until = standing.at.filter(|_| standing.standing.is_proven()).map(|at| time(at + PROOF_LIFE_MS));
        Self {
            node: standing.node.to_string(),
            method: standing.method.clone(),
            devices: standing.devices.join(", "),
            badge: standing_badge(standing.standing),
            at: standing.at.map(time).unwrap_or_default(),
            by: standing.by.clone().unwrap_or_default(),
            until: until.unwrap_or_default(),
        }
    }
}

/// The test status of fence methods; updated live.
#[derive(Debug, Template)]
#[template(path = "fencing/standings.html")]
pub struct StandingsPanel {
    /// Path of the cluster, for the methods of all nodes; `None` on the page of one node.
    pub root: Option<String>,
    pub methods: Vec<MethodLine>,
}

/// One test run from one node.
#[derive(Debug)]
pub struct RungLine {
    pub method: String,
    pub device: String,
    pub rung: &'static str,
    pub tester: String,
    pub badge: Badge,
    pub code: String,
    pub output: String,
    pub took: String,
    pub at: String,
    /// The fence methods have changed since the test.
    pub outdated: bool,
}

impl RungLine {
    /// `outdated`: the fence method was changed after the test.
    pub fn new(result: &RungResult, outdated: bool) -> Self {
        let rung = match result.rung {
            Rung::Validate => "parameters",
            Rung::Status => "status",
            Rung::List => "list",
            Rung::WrongPlug => "nonexistent outlet is rejected",
        };
        let badge = match result.verdict {
            RungVerdict::Passed => Badge { kind: Kind::Ok, word: "passed" },
            RungVerdict::Failed => Badge { kind: Kind::Bad, word: "failed" },
            RungVerdict::Doubtful => Badge { kind: Kind::Warn, word: "inconclusive" },
            RungVerdict::NotApplicable => Badge { kind: Kind::Off, word: "not applicable" },
        };
        let applies = result.verdict != RungVerdict::NotApplicable;
        Self {
            method: result.method.clone(),
            device: result.device.clone(),
            rung,
            tester: result.tester.clone(),
            badge,
            code: result.code.map_or_else(String::new, |code| code.to_string()),
            output: result.output.trim().to_owned(),
            took: if applies { format!("{} ms", result.duration_ms) } else { String::new() },
            at: time(result.at),
            outdated,
        }
    }
}

/// Record of a power cycle.
#[derive(Debug)]
pub struct CardView {
    pub badge: Badge,
    pub facts: Vec<(&'static str, String)>,
}

impl CardView {
    pub fn new(card: &ProofCard) -> Self {
        let badge = match card.verdict {
            ProofVerdict::UnderWay => Badge { kind: Kind::Busy, word: "in progress" },
            ProofVerdict::Proven => Badge { kind: Kind::Ok, word: "proven" },
            ProofVerdict::Disproved => {
                Badge { kind: Kind::Bad, word: "agent reported success but the node did not reboot" }
            }
            ProofVerdict::Failed => Badge { kind: Kind::Bad, word: "failed" },
        };
        let after = |at: Option<i64>, not: &str| match at {
            Some(at) => format!("{} (+{})", time(at), duration(at - card.asked_at)),
            None => not.to_owned(),
        };
        let answer = if card.answer.is_empty() { "none yet" } else { &card.answer };
        let facts = vec![
            ("Requested", format!("{}, {}", time(card.asked_at), card.user_name)),
            ("Agent", answer.to_owned()),
            ("Left the cluster", after(card.lost_at, "not detected")),
            ("Fenced", after(card.fenced_at, "not yet")),
            ("Boot ID before", card.boot_before.clone()),
            ("Boot ID after", card.boot_after.clone().unwrap_or_else(|| "not detected yet".into())),
            ("Rebooted", after(card.back_at, "not yet")),
        ];
        Self { badge, facts }
    }
}

#[derive(Debug, Template)]
#[template(path = "fencing/test.html")]
pub struct FenceTestPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub node: String,
    /// Path of the node's page.
    pub back: String,
    pub methods: Vec<MethodLine>,
    pub rungs: Vec<RungLine>,
    pub card: Option<CardView>,
    /// Services that a power cycle moves away first.
    pub services: Vec<String>,
    /// Of these services on other nodes.
    pub failed_trials: Vec<Text>,
    /// Why the node must not be power-cycled now.
    pub obstacle: Option<Text>,
    /// The node has a watchdog behind a fence device.
    pub resets_first: bool,
    pub errors: FormErrors,
}
