//! "Is it ready?": the one answer at its top, and the three questions for each enabled service.

use askama::Template;
use backend::app::Principal;
use backend::clock;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::watcher::Snapshot;
use management::health::{
    ClusterAnswer, ClusterVerdict, Health, LastRun, Readiness, ReadinessAnswer, ReadinessStatus, Severity, caveat,
};
use model::ids::Time;
use model::sentence::Text;
use model::status::{ClusterStatus, TextParts};

use crate::components::badge::{Badge, Kind};

/// Services with an open answer come first.
const ROWS_MAX: usize = 25;

#[derive(Debug, Template)]
#[template(path = "survival/verdict.html")]
pub struct VerdictPanel {
    kind: Kind,
    answer: ClusterAnswer,
    /// What services without fencing do not promise.
    caveat: Option<Text>,
}

impl VerdictPanel {
    pub fn new(snapshot: &Snapshot) -> Self {
        let health = snapshot.health();
        let mut answer = health.answer(snapshot.live());
        answer.reason = TextParts::of(&answer.reason).prose;
        let kind = match answer.verdict {
            ClusterVerdict::Ready => Kind::Ok,
            ClusterVerdict::AcceptedRisk => Kind::Off,
            ClusterVerdict::Unknown => Kind::Unknown,
            _ if health.severity() == Some(Severity::Error) => Kind::Bad,
            ClusterVerdict::Unproven | ClusterVerdict::NotReady => Kind::Warn,
        };
        Self { kind, answer, caveat: snapshot.live().and_then(caveat).map(Text::from) }
    }
}

#[derive(Debug, Template)]
#[template(path = "survival/answers.html")]
pub struct AnswersTable {
    cluster: String,
    may_rehearse: bool,
    rows: Vec<Readiness>,
    has_backups: bool,
    left_out: usize,
}

impl AnswersTable {
    pub(super) fn new(who: &Principal, cluster: &str, health: &Health, status: Option<&ClusterStatus>) -> Self {
        let mut rows = status.map(|status| health.readiness(status)).unwrap_or_default();
        rows.sort_by_key(|row| {
            [&row.served, &row.survives].into_iter().chain(&row.restorable).all(|it| it.verdict == ReadinessStatus::Yes)
        });
        let left_out = rows.len().saturating_sub(ROWS_MAX);
        rows.truncate(ROWS_MAX);
        let has_backups = rows.iter().any(|row| row.restorable.is_some());
        Self { cluster: cluster.to_owned(), may_rehearse: who.may(Role::Administrator), rows, has_backups, left_out }
    }

    fn badge(answer: &ReadinessAnswer) -> Badge {
        let kind = match answer.verdict {
            _ if answer.accepted => Kind::Off,
            ReadinessStatus::Yes => Kind::Ok,
            ReadinessStatus::No => Kind::Warn,
            ReadinessStatus::Unknown => Kind::Unknown,
        };
        Badge { kind, word: answer.verdict.word() }
    }

    /// The list of problems has the commands.
    fn evidence(answer: &ReadinessAnswer) -> (Text, Option<Text>) {
        (TextParts::of(&answer.evidence).prose, answer.at.map(age))
    }

    fn age_of(run: &LastRun) -> Option<Text> {
        run.at.map(age)
    }
}

fn age(at: Time) -> Text {
    clock::duration((clock::now_ms() - clock::ms(at)).max(0))
}
