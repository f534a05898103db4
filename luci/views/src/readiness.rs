//! The answer at the top of "Is it ready?": one verdict, and the three questions for each enabled service.

use askama::Template;
use backend::clock;
use backend::language::filters;
use backend::watcher::Snapshot;
use management::judgement::health::{Answer, Readiness, Severity, Verdict};
use shared::sentence::Text;

use super::badge::{Badge, Kind};

/// More would push the tabs out of sight. Services with an open answer come first.
const ROWS_MAX: usize = 10;

#[derive(Debug, Template)]
#[template(path = "survival/verdict.html")]
pub struct VerdictPanel {
    badge: Badge,
    sentence: Text,
    rows: Vec<Readiness>,
    left_out: usize,
}

fn badge(verdict: Verdict) -> Badge {
    let kind = match verdict {
        Verdict::Yes => Kind::Ok,
        Verdict::No => Kind::Warn,
        Verdict::Unknown => Kind::Unknown,
    };
    Badge { kind, word: verdict.word() }
}

impl VerdictPanel {
    pub fn new(snapshot: &Snapshot) -> Self {
        let health = snapshot.health();
        let mut rows = snapshot.live().map(|status| health.readiness(status)).unwrap_or_default();
        rows.sort_by_key(|row| {
            [&row.served, &row.survives].into_iter().chain(&row.restorable).all(|it| it.verdict == Verdict::Yes)
        });
        let left_out = rows.len().saturating_sub(ROWS_MAX);
        rows.truncate(ROWS_MAX);
        let badge = match health.severity() {
            None if snapshot.live().is_some_and(|status| status.evidence.is_some()) => badge(Verdict::Yes),
            None => badge(Verdict::Unknown),
            Some(Severity::Warning) => badge(Verdict::No),
            Some(Severity::Error) => Badge { kind: Kind::Bad, ..badge(Verdict::No) },
        };
        Self { badge, sentence: health.headline, rows, left_out }
    }

    /// The badge of an answer, and the age of its evidence.
    fn shown(answer: &Answer) -> (Badge, Option<Text>) {
        (badge(answer.verdict), answer.at.map(|at| clock::duration((clock::now_ms() - clock::ms(at)).max(0))))
    }
}
