//! Location constraints: the nodes that may run a resource, and how much it prefers each.

use std::collections::BTreeSet;

use model::conf::services::placement::Condition;
use model::sentence;

use super::agents::{PrimitiveMapping, has_copies, is_mirror};
use super::cib::{Cib, CloneKind};
use super::connectivity::Connectivity;
use super::constraints::{Constraints, Role};
use super::expressions::Effect;
use super::values::{INFINITY, add_scores, switch};
use crate::ledger::Ledger;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Placement {
    /// For each node; `None` if the node is excluded.
    pub(super) scores: Vec<Option<i64>>,
    /// The connectivity targets to follow.
    pub(super) targets: BTreeSet<String>,
    /// On attributes that agents set: with a score it is preferred, and without one required.
    pub(super) conditions: Vec<(Condition, Option<i64>)>,
}

impl Placement {
    /// The placement of resources that run on one node.
    pub(super) fn merged<'p>(mut all: impl Iterator<Item = &'p Self>) -> Self {
        let mut merged = all.next().cloned().unwrap_or_default();
        for other in all {
            for (own, other) in merged.scores.iter_mut().zip(&other.scores) {
                *own = own.zip(*other).map(|(own, other)| add_scores(own, other));
            }
            merged.targets.extend(other.targets.iter().cloned());
            merged.conditions.extend(other.conditions.iter().cloned());
        }
        merged
    }

    pub(super) fn allows_all_of(&self, other: &Self) -> bool {
        self.scores.iter().zip(&other.scores).all(|(own, other)| own.is_some() || other.is_none())
    }

    /// Excludes the nodes that the other placement excludes.
    pub(super) fn restrict_to(&mut self, other: &Self) {
        for (own, other) in self.scores.iter_mut().zip(&other.scores) {
            *own = other.and(*own);
        }
    }
}

/// The placement of each unit. Reports the location constraints.
pub(super) fn of_units(
    cib: &Cib,
    parts: &[PrimitiveMapping],
    constraints: &mut Constraints,
    connectivity: &Connectivity,
    ledger: &mut Ledger,
) -> Vec<Placement> {
    // In an opt-in cluster, a node needs a constraint before it may run a resource.
    let start = Some(0).filter(|_| switch(cib.property("symmetric-cluster")) != Some(false));
    let mut placements =
        vec![Placement { scores: vec![start; cib.nodes.len()], ..Placement::default() }; cib.units.len()];
    for location in &constraints.locations {
        let item = location.item;
        let unit = &cib.units[location.unit];
        let placement = &mut placements[location.unit];
        let own = &parts[unit.members.clone()];
        if unit.shape == CloneKind::Bundle || own.iter().all(|part| *part == PrimitiveMapping::Missing) {
            ledger.refused(item, "its resource is not translated");
            continue;
        }
        if own.iter().all(|part| *part == PrimitiveMapping::Elsewhere) {
            ledger.changed(item, "no effect; fence devices and connectivity targets are used by all nodes");
            continue;
        }
        if location.role == Role::Unpromoted {
            ledger.changed(item, "no effect; the copies run on all nodes of the failover domain");
            continue;
        }
        match &location.effect {
            Effect::Scores(scores) => {
                for (sum, score) in placement.scores.iter_mut().zip(scores) {
                    *sum = score.map(|score| add_scores(sum.unwrap_or(0), score)).or(*sum);
                }
                let is_replicated = unit.shape == CloneKind::Promotable && !is_mirror(cib, location.unit);
                if is_replicated && location.role == Role::Promoted && scores.iter().flatten().any(|it| *it < 0) {
                    ledger.changed(item, "a node that must not have the primary has no copy either");
                } else if is_replicated && scores.iter().flatten().any(|score| *score > 0) {
                    ledger.changed(item, "part of the failover domain; the promotion score counts first");
                } else {
                    ledger.translated(item, "part of the failover domain");
                }
            }
            Effect::Condition { score: Some(_), .. }
                if cib.members(location.unit).iter().any(|it| has_copies(cib, it)) =>
            {
                ledger.changed(item, "no effect; the copies run on all nodes of the failover domain");
            }
            Effect::Condition { condition, score } => {
                placement.conditions.push((condition.clone(), *score));
                let condition = condition.text();
                match score {
                    None => ledger.translated(item, sentence!("the service requires {condition}", condition)),
                    Some(_) => {
                        ledger.changed(item, sentence!("the service prefers {condition} when it starts", condition))
                    }
                }
            }
            Effect::Connectivity { attributes, .. } => {
                let targets: Option<Vec<_>> =
                    attributes.iter().map(|name| connectivity.by_attribute.get(name)).collect();
                let Some(targets) = targets else {
                    ledger.refused(item, "its ping hosts are unknown");
                    constraints.refused.push((item, location.unit));
                    continue;
                };
                if cib.members(location.unit).iter().all(|member| has_copies(cib, member)) {
                    ledger.changed(item, "no effect; copies also run on nodes that reach no target");
                    continue;
                }
                placement.targets.extend(targets.into_iter().flatten().cloned());
                ledger.changed(
                    item,
                    "the service moves to a node that reaches more targets, but does not stop if there is none",
                );
            }
        }
    }
    // Pacemaker starts nothing on a node with a negative score, but stickiness can keep a resource there.
    for location in &constraints.locations {
        let Effect::Scores(scores) = &location.effect else { continue };
        let is_finite_negative = |score: &Option<i64>| score.is_some_and(|score| (1 - INFINITY..0).contains(&score));
        let mut nodes = scores.iter().zip(&placements[location.unit].scores);
        if nodes.any(|(score, sum)| is_finite_negative(score) && is_finite_negative(sum)) {
            ledger.changed(location.item, "a node with a negative score is excluded");
        }
    }
    for sum in placements.iter_mut().flat_map(|placement| &mut placement.scores) {
        *sum = sum.filter(|sum| *sum >= 0);
    }
    placements
}
