//! What a service does after a failure: `on-fail`, `migration-threshold` and `failure-timeout` of its primitives.

use model::conf::edit::Attributes;
use model::sentence;

use super::cib::{Cib, Primitive};
use super::values::{INFINITY, Values, get, score, seconds, switch};
use crate::ledger::Ledger;
use crate::specs::attributes;

/// The policies of cluster.conf, from the mildest to the strictest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Policy {
    Restart,
    Relocate,
    Disable,
    Fence,
}

/// The recovery of a service.
#[derive(Debug)]
pub(super) struct Recovery {
    pub(super) attributes: Attributes,
    /// As in a group, a failure restarts only the failed resource and those after it.
    pub(super) is_partial: bool,
}

fn on_fail<'c>(cib: &'c Cib, operation: &'c Values) -> &'c str {
    operation.get("on-fail").map_or(get(&cib.operation_defaults, "on-fail"), |value| value.trim())
}

fn threshold(primitive: &Primitive) -> Option<i64> {
    score(get(&primitive.meta, "migration-threshold")).filter(|count| (1..INFINITY).contains(count))
}

fn policy(cib: &Cib, primitive: &Primitive, ledger: &mut Ledger) -> Policy {
    let mut policy = if threshold(primitive) == Some(1) { Policy::Relocate } else { Policy::Restart };
    for operation in &primitive.operations {
        let name = get(operation, "name");
        let value = on_fail(cib, operation);
        let (own, is_same) = match (name, value) {
            (_, "" | "restart") | ("stop", "fence" | "block") => (Policy::Restart, true),
            ("monitor", "fence") => (Policy::Fence, true),
            ("monitor", "stop") => (Policy::Disable, true),
            ("monitor", "standby") => (Policy::Relocate, false),
            _ => (Policy::Restart, false),
        };
        if !is_same {
            let text = sentence!(
                "on-fail={value} on the operation {name} has no equivalent; the normal recovery of the service is \
                 used instead",
                value,
                name
            );
            ledger.changed(primitive.item, text);
        }
        policy = policy.max(own);
    }
    policy
}

/// A failed copy always restarts on its node, so the recovery settings of a clone have no effect.
pub(super) fn report_for_copies(cib: &Cib, primitive: &Primitive, ledger: &mut Ledger) {
    let has_policy = primitive.operations.iter().any(|operation| !matches!(on_fail(cib, operation), "" | "restart"));
    let settings = [("migration-threshold", threshold(primitive).is_some()), ("on-fail", has_policy)];
    let unused: Vec<&str> = settings.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name).collect();
    if !unused.is_empty() {
        ledger.changed(primitive.item, sentence!("no effect: {names}", names = unused.join(", ")));
    }
}

/// A service has one policy, so the strictest of its primitives applies to all.
pub(super) fn of(cib: &Cib, primitives: &[&Primitive], ledger: &mut Ledger) -> Recovery {
    let own: Vec<(Policy, Option<i64>)> =
        primitives.iter().map(|primitive| (policy(cib, primitive, ledger), threshold(primitive))).collect();
    let strictest = own.iter().map(|(policy, _)| *policy).max().unwrap_or(Policy::Restart);
    let limit = own.iter().filter_map(|(_, threshold)| *threshold).min();
    for (primitive, own) in primitives.iter().zip(own) {
        if own != (strictest, limit) {
            ledger.changed(
                primitive.item,
                "a service has only one recovery policy, so this resource now uses the strictest policy among \
                     the resources of its service",
            );
        }
    }
    let word = match strictest {
        Policy::Restart => "restart",
        Policy::Relocate => "relocate",
        Policy::Disable => "disable",
        Policy::Fence => "fence",
    };
    let mut attributes = attributes([("recovery", word)]);
    if let Some(limit) = limit.filter(|_| strictest == Policy::Restart) {
        attributes.insert("max_restarts".to_owned(), (limit - 1).to_string());
        let times = primitives.iter().filter_map(|primitive| seconds(get(&primitive.meta, "failure-timeout")));
        attributes.extend(
            times.max().filter(|time| *time > 0).map(|time| ("restart_expire_time".to_owned(), time.to_string())),
        );
    }
    let mut operations = primitives.iter().flat_map(|primitive| &primitive.operations);
    let is_blocked = operations.any(|operation| get(operation, "name") == "stop" && on_fail(cib, operation) == "block");
    if !is_blocked && switch(cib.property("fencing-enabled")) != Some(false) {
        attributes.insert("hardrecovery".to_owned(), "1".to_owned());
    }
    Recovery { attributes, is_partial: strictest == Policy::Restart && limit.is_none() }
}
