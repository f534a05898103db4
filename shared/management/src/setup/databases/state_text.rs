//! The state of a database and of its copies in words, for `clustat`, the console and notifications.

use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{CopyRole, CopyStatus, DatabaseStatus, Protection};

use crate::setup::storage::size_text;

/// All roles, with their values in the API and in metrics.
pub const ROLES: [(CopyRole, &str); 12] = [
    (CopyRole::Primary, "primary"),
    (CopyRole::Streaming, "streaming"),
    (CopyRole::CatchingUp, "catching-up"),
    (CopyRole::Waiting, "waiting"),
    (CopyRole::Starting, "starting"),
    (CopyRole::Copying, "copying"),
    (CopyRole::Rewinding, "rewinding"),
    (CopyRole::Empty, "empty"),
    (CopyRole::NeedsDiscard, "needs-discard"),
    (CopyRole::Failed, "failed"),
    (CopyRole::Stopped, "stopped"),
    (CopyRole::Offline, "offline"),
];

/// A size with a unit that suits it: `12 kB`, `40 MB`.
pub fn bytes_text(bytes: u64) -> String {
    if bytes < 1 << 20 { format!("{} kB", bytes.div_ceil(1024)) } else { size_text(bytes) }
}

/// A delay with a unit that suits it: `0.4 ms`, `12 ms`, `3 s`.
pub fn delay_text(us: u64) -> String {
    match us {
        ..10_000 => format!("{}.{} ms", us / 1000, us % 1000 / 100),
        10_000..2_000_000 => format!("{} ms", us / 1000),
        _ => format!("{} s", us / 1_000_000),
    }
}

/// What a failover would lose now, without synchronous replication: the lag of the best standby.
pub fn possible_loss_bytes(database: &DatabaseStatus) -> Option<u64> {
    database.copies.iter().filter(|copy| copy.role != CopyRole::Primary).filter_map(|copy| copy.lag_bytes).min()
}

/// Where the acknowledged commits are, as a clause.
pub fn protection(database: &DatabaseStatus) -> Sentence {
    match (database.protection, &database.primary, &database.waits_for) {
        (Protection::TwoNodes, ..) => sentence!("every commit is on two nodes"),
        (Protection::Alone, Some(node), _) => sentence!("new commits are only on {node}", node),
        (Protection::CommitsWait, ..) => sentence!("commits are blocked until a replica is available"),
        (Protection::Asynchronous, ..) => match possible_loss_bytes(database) {
            Some(bytes) => sentence!("asynchronous; a failover now would lose about {size}", size = bytes_text(bytes)),
            None => sentence!("asynchronous; a failover can lose the last commits"),
        },
        (Protection::Alone | Protection::NoPrimary, _, Some(why)) => {
            sentence!("no primary, because {why}", why = why.sentence())
        }
        (Protection::Alone | Protection::NoPrimary, _, None) => sentence!("no primary"),
    }
}

/// The role of a copy, as a label.
pub fn label(role: CopyRole) -> &'static str {
    match role {
        CopyRole::Primary => "primary",
        CopyRole::Streaming => "up-to-date replica",
        CopyRole::CatchingUp => "catching up",
        CopyRole::Waiting => "not following",
        CopyRole::Starting => "starting",
        CopyRole::Copying => "copying",
        CopyRole::Rewinding => "rewinding",
        CopyRole::Empty => "no data",
        CopyRole::NeedsDiscard => "other data",
        CopyRole::Failed => "failed",
        CopyRole::Stopped => "stopped",
        CopyRole::Offline => "offline",
    }
}

/// The label as a part of a sentence.
pub fn role(role: CopyRole) -> Sentence {
    Sentence::new(label(role), Vec::new())
}

/// How much of a new copy is done, from 0 to 100.
pub fn percent_copied(copy: &CopyStatus) -> Option<u64> {
    let (done, all) =
        copy.figures.copied_bytes.zip(copy.figures.size_bytes).filter(|_| copy.role == CopyRole::Copying)?;
    Some(done.saturating_mul(100).checked_div(all)?.min(100))
}

/// The measurements of a copy, the cause of its failure and its warning, as clauses.
pub fn details(copy: &CopyStatus) -> Vec<Text> {
    let mut all: Vec<Text> = copy.failure.iter().map(Text::from).collect();
    match (copy.role, copy.figures.copied_bytes, copy.figures.size_bytes) {
        (CopyRole::Copying, Some(done), Some(size)) => {
            all.push(sentence!("{done} of {size} copied", done = bytes_text(done), size = bytes_text(size)).into());
        }
        (CopyRole::Primary, _, Some(size)) => all.push(bytes_text(size).into()),
        _ => {}
    }
    all.extend(copy.lag_us.map(|us| Text::from(sentence!("lag {time}", time = delay_text(us)))));
    let behind = copy.lag_bytes.filter(|bytes| *bytes > 0);
    all.extend(behind.map(|bytes| Text::from(sentence!("{size} behind", size = bytes_text(bytes)))));
    if copy.figures.awaits_restart && matches!(copy.role, CopyRole::Primary | CopyRole::Streaming) {
        all.push(sentence!("restart pending").into());
    }
    all.extend(copy.figures.warning.iter().map(Text::from));
    all
}

/// The role of a copy with its details.
pub fn state(copy: &CopyStatus) -> Text {
    Text::list(std::iter::once(role(copy.role).into()).chain(details(copy)))
}
