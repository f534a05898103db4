//! Risks that an administrator has accepted. They are attributes of the cluster, so that every member saves them.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::attributes::{AttributeChange, Scope, Values, plain_value};
use crate::ids::Time;

const PREFIX: &str = "#risk:";
/// An acceptance must be renewed at least once a year.
pub const DAYS_MAX: u64 = 366;

/// A longer reason is cut off.
pub const REASON_CHARS_MAX: usize = 500;
/// A reason is spread over several attributes. This many characters of any script fit into one.
const PIECE_CHARS: usize = crate::attributes::VALUE_BYTES_MAX / char::MAX_LEN_UTF8;

fn reason_parts() -> impl Iterator<Item = String> {
    let further = (2..=REASON_CHARS_MAX.div_ceil(PIECE_CHARS)).map(|number| format!("reason{number}"));
    ["reason".to_owned()].into_iter().chain(further)
}

/// A problem that does not count until a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AcceptedRisk {
    /// The key of the problem.
    pub key: String,
    pub by: String,
    pub reason: String,
    /// A time in the past withdraws the acceptance.
    pub until: Time,
}

/// The keys among `known` that a user means: this key, or those of all checks of one service on one node.
pub fn meant<'a>(key: &str, known: impl IntoIterator<Item = &'a String>) -> BTreeSet<String> {
    let is_of_trial = key.strip_prefix("failover/").is_some_and(|rest| rest.contains(':') && rest.contains('/'));
    let is_part = |known: &str| is_of_trial && known.rsplit_once('/').is_some_and(|(trial, _)| trial == key);
    known.into_iter().filter(|known| *known == key || is_part(known)).cloned().collect()
}

impl AcceptedRisk {
    /// The changes that save or withdraw it. The key, with which an acceptance counts, is saved last.
    pub fn changes(&self, now: Time) -> Vec<AttributeChange> {
        let id = crate::conf::digest(&self.key).0;
        let letters = Vec::from_iter(self.reason.chars());
        let mut pieces = letters.chunks(PIECE_CHARS).map(|piece| plain_value(&String::from_iter(piece)));
        let first = Some(pieces.next().unwrap_or_default());
        let reason = reason_parts().zip([first].into_iter().chain(std::iter::repeat_with(|| pieces.next())));
        let term = plain_value(&format!("{} {}", self.until.0, self.by));
        let parts = reason.chain([("term".to_owned(), Some(term)), ("key".to_owned(), Some(self.key.clone()))]);
        let change = |(part, value): (String, Option<String>)| AttributeChange {
            scope: Scope::Cluster,
            name: format!("{PREFIX}{id}:{part}"),
            value: value.filter(|_| self.until > now),
        };
        parts.map(change).collect()
    }

    /// Those in the attributes of the cluster that have not ended.
    pub fn all(values: &Values, now: Time) -> Vec<Self> {
        let read = |(name, key): (&String, &String)| {
            let stem = name.strip_suffix("key").filter(|stem| stem.starts_with(PREFIX))?;
            let (until, by) = values.get(&format!("{stem}term"))?.split_once(' ')?;
            let reason = reason_parts().filter_map(|part| values.get(&format!("{stem}{part}"))).cloned().collect();
            let until = Time(until.parse().ok()?);
            (until > now).then(|| Self { key: key.clone(), by: by.to_owned(), reason, until })
        };
        values.iter().filter_map(read).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_of_any_script_is_stored_whole_and_replaces_a_longer_one() {
        let mut values = Values::new();
        for reason in ["𠮷".repeat(REASON_CHARS_MAX), "备用节点下周更换 ".repeat(15), "short".to_owned()] {
            let risk = AcceptedRisk { key: "two-nodes".into(), by: "jane".into(), reason, until: Time(9) };
            for change in risk.changes(Time(1)) {
                assert_eq!(change.check(), Ok(()));
                values.remove(&change.name);
                values.extend(change.value.map(|value| (change.name, value)));
            }
            assert_eq!(AcceptedRisk::all(&values, Time(1)), [risk]);
        }
    }
}
