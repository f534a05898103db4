//! Compares what two nodes say about one service. The node with the higher priority decides the details.

use std::collections::BTreeSet;

use super::groups::Group;
use super::tracking::TrackedCheck;

/// Settings of ldirectord.cf that only say how often and how long a server is checked.
const TIMES: [&str; 3] = ["checkinterval=", "checktimeout=", "negotiatetimeout="];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Difference {
    None,
    /// Times, weights, prefix lengths, or preferences that one node lacks.
    Details,
    /// One configuration would not work on both nodes.
    Substance,
}

pub(super) fn between(first: &Group, other: &Group) -> Difference {
    let has_all_preferences =
        |one: &Group, of: &Group| of.preferences.keys().all(|it| one.preferences.contains_key(it));
    let is_alike = first.addresses.len() == other.addresses.len()
        && first.addresses.iter().all(|own| other.has(own.address))
        && conditions(first).eq(conditions(other))
        && (has_all_preferences(first, other) || has_all_preferences(other, first))
        && hooks(first) == hooks(other)
        && virtual_servers(first, &TIMES) == virtual_servers(other, &TIMES);
    let is_same =
        first.addresses.iter().all(|own| other.address(own.address).is_some_and(|it| it.prefix == own.prefix))
            && first.tracked == other.tracked
            && first.preferences == other.preferences
            && virtual_servers(first, &[]) == virtual_servers(other, &[]);
    match (is_alike, is_same) {
        (false, _) => Difference::Substance,
        (true, false) => Difference::Details,
        (true, true) => Difference::None,
    }
}

/// What keeps a node from running the service. A ping does not.
fn conditions(group: &Group) -> impl Iterator<Item = &TrackedCheck> {
    group.tracked.keys().filter(|tracked| !matches!(tracked, TrackedCheck::Ping(_)))
}

fn hooks(group: &Group) -> BTreeSet<(&str, &str)> {
    group.hooks.iter().map(|hook| (hook.source.as_str(), hook.user.as_str())).collect()
}

/// Each setting with its virtual server, in any order.
fn virtual_servers<'g>(group: &'g Group, ignored: &[&str]) -> BTreeSet<(&'g str, &'g str)> {
    let with_server = group.balancer.lines().scan("", |server, line| {
        if !line.starts_with(' ') {
            *server = line;
        }
        Some((*server, line.trim()))
    });
    with_server.filter(|(_, line)| !ignored.iter().any(|name| line.starts_with(name))).collect()
}
