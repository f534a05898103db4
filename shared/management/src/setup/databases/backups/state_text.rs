//! Backups in words, the same for luci, `ccs` and `clustat`.

use model::ids::{NodeName, Time};
use model::sentence;
use model::sentence::Text;
use model::status::{DatabaseStatus, OpenRestore, RestorablePeriod};

use crate::formats::period::time_text;

/// `2026-11-21 03:00:15 UTC`, with a fraction if there is one. A restore accepts this text.
pub fn exact_time(at_us: u64) -> String {
    let text = time_text(at_us).replace('T', " ");
    format!("{} UTC", text.trim_end_matches('Z').trim_end_matches('0').trim_end_matches('.'))
}

/// The time without its fraction.
pub fn time(at: Time) -> String {
    exact_time((at.0 / 1000).saturating_mul(1_000_000))
}

/// The target of a restore.
pub fn target(target_us: Option<u64>) -> Text {
    target_us.map_or_else(|| sentence!("the end of the archive").into(), |at_us| exact_time(at_us).into())
}

/// The times that can be restored.
pub fn periods(periods: &[RestorablePeriod]) -> Text {
    let one = |it: &RestorablePeriod| sentence!("{from} to {until}", from = time(it.from), until = time(it.until));
    if periods.is_empty() {
        sentence!("nothing yet").into()
    } else {
        Text::list(periods.iter().map(|it| one(it).into()))
    }
}

/// The same for the status, once the primary has read the repository.
pub fn restorable(database: &DatabaseStatus) -> Option<Text> {
    let all = &database.backup().filter(|backup| backup.checked.is_some())?.periods;
    let is_untested = database.tested().is_none() && !all.is_empty();
    Some(if is_untested { sentence!("{periods} (untested)", periods = periods(all)).into() } else { periods(all) })
}

/// A rough duration.
pub fn minutes(count: u64) -> String {
    match count {
        ..120 => format!("{count} min"),
        120..2880 => format!("{} h", count / 60),
        _ => format!("{} d", count / 1440),
    }
}

/// How to use a test restore that stays.
pub fn open_restore(node: &NodeName, OpenRestore { until, command }: &OpenRestore) -> Text {
    sentence!("until {until}, as root on {node}: {command}", until = time(*until), node, command).into()
}
