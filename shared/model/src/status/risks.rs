//! Risks that an administrator has accepted. They are attributes of the cluster, so that every member saves them.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::attributes::{AttributeChange, Scope, Values, plain_value};
use crate::ids::Time;

const PREFIX: &str = "#risk:";
/// An acceptance must be renewed at least once a year.
pub const DAYS_MAX: u64 = 366;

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
    /// The changes that save or withdraw it. A long reason is shortened.
    pub fn changes(&self, now: Time) -> [AttributeChange; 3] {
        let id = crate::conf::digest(&self.key).0;
        let term = plain_value(&format!("{} {}", self.until.0, self.by));
        [("key", self.key.clone()), ("reason", plain_value(&self.reason)), ("term", term)].map(|(part, value)| {
            AttributeChange {
                scope: Scope::Cluster,
                name: format!("{PREFIX}{id}:{part}"),
                value: (self.until > now).then_some(value),
            }
        })
    }

    /// Those in the attributes of the cluster that have not ended.
    pub fn all(values: &Values, now: Time) -> Vec<Self> {
        let read = |(name, key): (&String, &String)| {
            let stem = name.strip_suffix("key").filter(|stem| stem.starts_with(PREFIX))?;
            let (until, by) = values.get(&format!("{stem}term"))?.split_once(' ')?;
            let reason = values.get(&format!("{stem}reason"))?.clone();
            let until = Time(until.parse().ok()?);
            (until > now).then(|| Self { key: key.clone(), by: by.to_owned(), reason, until })
        };
        values.iter().filter_map(read).collect()
    }
}
