//! The answer at the top of "Is it ready?": one verdict, and the three questions for each enabled service.

use askama::Template;
use backend::app::Principal;
use backend::clock;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::watcher::Snapshot;
use management::health::{LastRun, Readiness, ReadinessAnswer, ReadinessStatus, Severity, caveat};
use model::ids::Time;
use model::sentence::Text;

use crate::components::badge::{Badge, Kind};

/// More would push the tabs out of sight. Services with an open answer come first.
const ROWS_MAX: usize = 10;

#[derive(Debug, Template)]
#[template(path = "survival/verdict.html")]
pub struct VerdictPanel {
    cluster: String,
    may_rehearse: bool,
    badge: Badge,
    exception: Option<Text>,
    sentence: Text,
    /// What services without fencing do not promise.
    caveat: Option<Text>,
    rows: Vec<Readiness>,
    left_out: usize,
}

fn badge(verdict: ReadinessStatus) -> Badge {
    let kind = match verdict {
        ReadinessStatus::Yes => Kind::Ok,
        ReadinessStatus::No => Kind::Warn,
        ReadinessStatus::Unknown => Kind::Unknown,
    };
    Badge { kind, word: verdict.word() }
}

impl VerdictPanel {
    pub fn new(who: &Principal, cluster: &str, snapshot: &Snapshot) -> Self {
        let health = snapshot.health();
        let mut rows = snapshot.live().map(|status| health.readiness(status)).unwrap_or_default();
        let overall = snapshot.live().map(|status| health.overall(status, &rows));
        rows.sort_by_key(|row| {
            [&row.served, &row.survives].into_iter().chain(&row.restorable).all(|it| it.verdict == ReadinessStatus::Yes)
        });
        let left_out = rows.len().saturating_sub(ROWS_MAX);
        rows.truncate(ROWS_MAX);
        let badge = match health.severity() {
            None => badge(overall.as_ref().map_or(ReadinessStatus::Unknown, |answer| answer.verdict)),
            Some(Severity::Warning) => Badge {
                kind: Kind::Warn,
                ..badge(overall.as_ref().map_or(ReadinessStatus::No, |answer| answer.verdict))
            },
            Some(Severity::Error) => Badge { kind: Kind::Bad, ..badge(ReadinessStatus::No) },
        };
        let exception = overall.and_then(|answer| answer.exception());
        let cluster = cluster.to_owned();
        let may_rehearse = who.may(Role::Administrator);
        let caveat = snapshot.live().and_then(caveat).map(Text::from);
        Self { cluster, may_rehearse, badge, exception, sentence: health.headline, caveat, rows, left_out }
    }

    /// The badge of an answer, and the age of its evidence.
    fn shown(answer: &ReadinessAnswer) -> (Badge, Option<Text>) {
        let plain = badge(answer.verdict);
        (if answer.accepted { Badge { kind: Kind::Off, ..plain } } else { plain }, answer.at.map(age))
    }

    fn age_of(run: &LastRun) -> Option<Text> {
        run.at.map(age)
    }
}

fn age(at: Time) -> Text {
    clock::duration((clock::now_ms() - clock::ms(at)).max(0))
}
