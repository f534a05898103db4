//! Which task has taken a node away. ricci renews the mark with the task's lease and removes it at its end. It is an
//! attribute of the cluster, so it outlasts the program and the machine of the task.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::attributes::{Change, Scope, Values, plain_value};
use crate::ids::{NodeName, Time};

const PREFIX: &str = "#task:";
/// How often ricci renews a mark. Every member saves each renewal.
pub const RENEW_MS: u64 = 20_000;
/// The program of a task has gone if its mark is older.
const LIFE_MS: u64 = 3 * RENEW_MS;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskMark {
    pub node: NodeName,
    pub id: String,
    /// In English.
    pub title: String,
    /// Who started it, and with which program.
    pub origin: String,
    pub since: Time,
    pub is_running: bool,
}

impl TaskMark {
    /// The change that removes the mark of a node.
    pub fn end(node: &NodeName) -> Change {
        Change { scope: Scope::Cluster, name: format!("{PREFIX}{node}"), value: None }
    }

    pub fn renewal(&self, now: Time) -> Change {
        let [id, origin] = [&self.id, &self.origin].map(|text| text.replace('|', " "));
        let value = format!("{}|{}|{id}|{origin}|{}", now.0, self.since.0, self.title);
        Change { value: Some(plain_value(&value)), ..Self::end(&self.node) }
    }

    /// Those in the attributes of the cluster.
    pub fn all(values: &Values, now: Time) -> Vec<Self> {
        let read = |(name, value): (&String, &String)| {
            let node = name.strip_prefix(PREFIX)?.into();
            let [seen, since, id, origin, title] =
                Vec::from_iter(value.splitn(5, '|').map(str::to_owned)).try_into().ok()?;
            let is_running = now.since_ms(Time(seen.parse().ok()?)) <= LIFE_MS;
            Some(Self { node, id, title, origin, since: Time(since.parse().ok()?), is_running })
        };
        values.iter().filter_map(read).collect()
    }

    /// The user and the machine of a task of `ccs`.
    pub fn of_ccs(&self) -> Option<(&str, &str)> {
        self.origin.split_once(" with ccs on ")
    }
}
