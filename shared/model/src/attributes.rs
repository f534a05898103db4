//! Attributes that resource agents set while they run, through the stand-ins for Pacemaker's tools. They are part of
//! the state that all members share, and placement reads the promotion scores among them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ids::NodeName;
use crate::sentence;
use crate::sentence::Sentence;

pub const NAME_BYTES_MAX: usize = 128;
pub const VALUE_BYTES_MAX: usize = 256;
/// In the whole cluster. They travel with the state to every joining node.
pub const COUNT_MAX: usize = 1_000;

/// Pacemaker's `INFINITY`.
const SCORE_MAX: i64 = 1_000_000;

/// Values by name.
pub type Values = BTreeMap<String, String>;

/// What an attribute belongs to, and how long it lasts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scope {
    /// Until the node is fenced, reboots or leaves the cluster.
    Boot(NodeName),
    Node(NodeName),
    Cluster,
}

/// Sets or deletes one attribute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttributeChange {
    pub scope: Scope,
    pub name: String,
    pub value: Option<String>,
}

/// The attributes that every member saves on its disk.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct PersistentAttributes {
    pub nodes: BTreeMap<NodeName, Values>,
    pub cluster: Values,
}

/// All attributes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Attributes {
    pub of_boots: BTreeMap<NodeName, Values>,
    pub kept: PersistentAttributes,
}

/// The attribute in which an agent says how suitable its copy is as the primary.
pub fn score_name(instance: &str) -> String {
    format!("master-{instance}")
}

/// The attribute that keeps a copy from running on a node.
pub fn ban_name(instance: &str) -> String {
    format!("#banned-{instance}")
}

/// The attribute that holds the `Role` of a node's copy.
pub fn role_name(instance: &str) -> String {
    format!("{ROLE_PREFIX}{instance}")
}

pub const ROLE_PREFIX: &str = "#role-";

/// Text for people as a value that passes `AttributeChange::check`.
pub fn plain_value(text: &str) -> String {
    let letters = text.chars().map(|letter| match letter {
        '\'' | '`' => '’',
        '"' => '”',
        '$' => '﹩',
        '\\' => '＼',
        _ if letter.is_control() => ' ',
        _ => letter,
    });
    let mut text = String::from_iter(letters);
    if text.len() > VALUE_BYTES_MAX {
        text.truncate(text.floor_char_boundary(VALUE_BYTES_MAX - '…'.len_utf8()));
        text.push('…');
    }
    text
}

/// A promotion score: a whole number, `INFINITY` or `-INFINITY`. A negative one forbids the promotion.
pub fn parse_score(text: &str) -> Option<i64> {
    match text.trim().trim_start_matches('+') {
        text if text.eq_ignore_ascii_case("infinity") => Some(SCORE_MAX),
        text if text.eq_ignore_ascii_case("-infinity") => Some(-SCORE_MAX),
        text => text.parse::<i64>().ok().map(|score| score.clamp(-SCORE_MAX, SCORE_MAX)),
    }
}

/// The role of a running copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Unpromoted,
    /// Its promotion has begun. If the node fails now, the other copies may already follow it.
    Promoting,
    Promoted,
}

impl Role {
    pub fn name(self) -> &'static str {
        match self {
            Self::Unpromoted => "Unpromoted",
            Self::Promoting => "Promoting",
            Self::Promoted => "Promoted",
        }
    }

    fn parse(text: &str) -> Option<Self> {
        [Self::Unpromoted, Self::Promoting, Self::Promoted].into_iter().find(|role| role.name() == text)
    }
}

impl AttributeChange {
    /// Agents evaluate values in a shell, as root, so no value may contain what a shell would interpret there.
    pub fn check(&self) -> Result<(), Sentence> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.:#@".contains(letter);
        if !(1..=NAME_BYTES_MAX).contains(&self.name.len()) || !self.name.chars().all(is_plain) {
            let max = NAME_BYTES_MAX;
            return Err(sentence!(
                "an attribute name must consist of 1 to {max} letters, digits or the characters - _ . : # @",
                max
            ));
        }
        let value = self.value.as_deref().unwrap_or_default();
        if value.len() > VALUE_BYTES_MAX || value.contains(|it: char| it.is_control() || "\"'`$\\".contains(it)) {
            return Err(sentence!(
                "the value of {name} is longer than {max} bytes, or contains a quote, $, backslash or control \
                     character",
                name = self.name,
                max = VALUE_BYTES_MAX
            ));
        }
        Ok(())
    }
}

impl PersistentAttributes {
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.cluster.is_empty()
    }
}

impl Attributes {
    pub fn is_empty(&self) -> bool {
        self.of_boots.is_empty() && self.kept.is_empty()
    }

    pub fn get(&self, scope: &Scope, name: &str) -> Option<&str> {
        let values = match scope {
            Scope::Boot(node) => self.of_boots.get(node)?,
            Scope::Node(node) => self.kept.nodes.get(node)?,
            Scope::Cluster => &self.kept.cluster,
        };
        values.get(name).map(String::as_str)
    }

    /// An attribute of a node. One that lasts until the reboot hides a kept one.
    pub fn of_node(&self, node: &NodeName, name: &str) -> Option<&str> {
        [&self.of_boots, &self.kept.nodes].into_iter().find_map(|nodes| nodes.get(node)?.get(name)).map(String::as_str)
    }

    /// Like `of_node`, for all names.
    pub fn all_of_node(&self, node: &NodeName) -> Values {
        let both = [&self.kept.nodes, &self.of_boots].into_iter().filter_map(|nodes| nodes.get(node));
        both.flatten().map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// The nodes that run a copy.
    pub fn roles(&self, instance: &str) -> BTreeMap<NodeName, Role> {
        let name = role_name(instance);
        let role = |(node, values): (&NodeName, &Values)| Some((node.clone(), Role::parse(values.get(&name)?)?));
        self.of_boots.iter().filter_map(role).collect()
    }

    /// Returns whether anything changed.
    pub fn apply(&mut self, change: &AttributeChange) -> Result<bool, Sentence> {
        change.check()?;
        let known = self.get(&change.scope, &change.name);
        if known == change.value.as_deref() {
            return Ok(false);
        }
        let of_nodes = self.of_boots.values().chain(self.kept.nodes.values());
        if known.is_none() && of_nodes.chain([&self.kept.cluster]).map(Values::len).sum::<usize>() >= COUNT_MAX {
            return Err(sentence!("the cluster already has {max} attributes; delete some", max = COUNT_MAX));
        }
        let values = match &change.scope {
            Scope::Boot(node) => self.of_boots.entry(node.clone()).or_default(),
            Scope::Node(node) => self.kept.nodes.entry(node.clone()).or_default(),
            Scope::Cluster => &mut self.kept.cluster,
        };
        match &change.value {
            Some(value) => values.insert(change.name.clone(), value.clone()),
            None => values.remove(&change.name),
        };
        self.retain_nodes(|_| true);
        Ok(true)
    }

    pub fn retain_nodes(&mut self, stays: impl Fn(&NodeName) -> bool) {
        for nodes in [&mut self.of_boots, &mut self.kept.nodes] {
            nodes.retain(|node, values| !values.is_empty() && stays(node));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(scope: Scope, name: &str, value: Option<&str>) -> AttributeChange {
        AttributeChange { scope, name: name.into(), value: value.map(str::to_owned) }
    }

    #[test]
    fn attribute_of_a_boot_hides_the_kept_one_until_it_is_deleted() {
        let (node, mut all) = (NodeName::from("n1"), Attributes::default());
        assert_eq!(all.apply(&change(Scope::Node(node.clone()), "a", Some("kept"))), Ok(true));
        assert_eq!(all.apply(&change(Scope::Boot(node.clone()), "a", Some("now"))), Ok(true));
        assert_eq!(all.apply(&change(Scope::Boot(node.clone()), "a", Some("now"))), Ok(false));
        assert_eq!((all.of_node(&node, "a"), all.all_of_node(&node)["a"].as_str()), (Some("now"), "now"));
        assert_eq!(all.apply(&change(Scope::Boot(node.clone()), "a", None)), Ok(true));
        assert_eq!((all.of_node(&node, "a"), all.of_boots.len()), (Some("kept"), 0));
    }

    #[test]
    fn what_a_shell_would_interpret_is_refused() {
        let long = "x".repeat(VALUE_BYTES_MAX + 1);
        for value in ["$(id)", "`id`", "a\" b=\"", "it's", "a\\", "a\nb", &long] {
            assert!(change(Scope::Cluster, "a", Some(value)).check().is_err(), "{value}");
        }
        for name in ["", "a b", "a;b", &long] {
            assert!(change(Scope::Cluster, name, None).check().is_err(), "{name}");
        }
        assert_eq!(change(Scope::Cluster, "db-data-status", Some("STREAMING|SYNC (1/2)")).check(), Ok(()));
    }

    #[test]
    fn full_store_takes_no_new_attribute_but_changes() {
        let mut all = Attributes::default();
        let mut set = |name: &str, value| all.apply(&change(Scope::Cluster, name, value)).is_ok();
        assert!((0..COUNT_MAX).all(|number| set(&number.to_string(), Some("1"))));
        assert_eq!(
            [set("more", Some("1")), set("0", Some("2")), set("0", None), set("more", Some("1"))],
            [false, true, true, true]
        );
    }

    #[test]
    fn scores_are_read_as_agents_write_them() {
        let scores = ["100", " +5", "-INFINITY", "+INFINITY", "99999999", "-1", "", "high"].map(parse_score);
        assert_eq!(
            scores,
            [Some(100), Some(5), Some(-SCORE_MAX), Some(SCORE_MAX), Some(SCORE_MAX), Some(-1), None, None]
        );
    }
}
