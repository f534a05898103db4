//! Location constraints: the nodes that may run a resource, and how much it prefers each.

use std::collections::BTreeSet;

use model::conf::services::placement::Condition;
use model::sentence;

use super::agents::{PrimitiveMapping, has_copies, is_mirror};
use super::cib::{Cib, CloneKind};
use super::connectivity::Connectivity;
use super::constraints::{Constraints, Location, Role};
use super::expressions::Effect;
use super::values::{INFINITY, add_scores, switch};
use crate::ledger::Ledger;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Placement {
    /// In the order of `Cib::nodes`; `None` if the node is excluded.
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

const COPIES_RUN_EVERYWHERE: &str = "no effect; the instances run on all nodes of the failover domain";

/// The placement of each unit, in the order of `Cib::units`. Reports the location constraints.
pub(super) fn of_units(
    cib: &Cib,
    parts: &[PrimitiveMapping],
    constraints: &mut Constraints,
    connectivity: &Connectivity,
    ledger: &mut Ledger,
) -> Vec<Placement> {
    // In an opt-in cluster, a node needs a constraint before it may run a resource.
    let is_opt_in = switch(cib.property("symmetric-cluster")) == Some(false);
    let first_score = if is_opt_in { None } else { Some(0) };
    let unconstrained = Placement { scores: vec![first_score; cib.nodes.len()], ..Placement::default() };
    let mut placements = vec![unconstrained; cib.units.len()];
    for location in &constraints.locations {
        if !has_effect(cib, parts, location, ledger) {
            continue;
        }
        let placement = &mut placements[location.unit];
        match &location.effect {
            Effect::Scores(scores) => {
                placement.add_scores(scores);
                report_scores(cib, location, scores, ledger);
            }
            Effect::Condition { condition, score } => {
                placement.add_condition(cib, location, (condition, *score), ledger)
            }
            Effect::Connectivity { attributes, .. } => match targets_of(connectivity, attributes) {
                Some(targets) => placement.add_targets(cib, location, targets, ledger),
                None => {
                    ledger.refused(location.item, "the hosts to ping for this constraint are unknown");
                    constraints.refused.push((location.item, location.unit));
                }
            },
        }
    }
    for location in &constraints.locations {
        report_negative_score(location, &placements[location.unit], ledger);
    }
    placements.iter_mut().for_each(Placement::exclude_negative_scores);
    placements
}

/// Reports a constraint that has none.
fn has_effect(cib: &Cib, parts: &[PrimitiveMapping], location: &Location, ledger: &mut Ledger) -> bool {
    let unit = &cib.units[location.unit];
    let are_all = |mapping: PrimitiveMapping| parts[unit.members.clone()].iter().all(|part| *part == mapping);
    if unit.shape == CloneKind::Bundle || are_all(PrimitiveMapping::Missing) {
        ledger.refused(location.item, "the resource that this constraint refers to could not be imported");
    } else if are_all(PrimitiveMapping::Elsewhere) {
        ledger.changed(location.item, "no effect; fence devices and connectivity targets are used by all nodes");
    } else if location.role == Role::Unpromoted {
        ledger.changed(location.item, COPIES_RUN_EVERYWHERE);
    } else {
        return true;
    }
    false
}

impl Placement {
    /// `scores`: for each node, `None` if the constraint does not mention it. A mention also opts the node in.
    fn add_scores(&mut self, scores: &[Option<i64>]) {
        for (sum, score) in self.scores.iter_mut().zip(scores) {
            if let Some(score) = score {
                *sum = Some(add_scores(sum.unwrap_or(0), *score));
            }
        }
    }

    fn add_condition(
        &mut self,
        cib: &Cib,
        location: &Location,
        (condition, score): (&Condition, Option<i64>),
        ledger: &mut Ledger,
    ) {
        if score.is_some() && cib.members(location.unit).iter().any(|member| has_copies(cib, member)) {
            return ledger.changed(location.item, COPIES_RUN_EVERYWHERE);
        }
        self.conditions.push((condition.clone(), score));
        let condition = condition.text();
        match score {
            None => ledger.translated(
                location.item,
                sentence!("the service runs only on nodes that meet the condition {condition}", condition),
            ),
            Some(_) => ledger.changed(
                location.item,
                sentence!("when the service starts, it prefers nodes that meet the condition {condition}", condition),
            ),
        }
    }

    fn add_targets(&mut self, cib: &Cib, location: &Location, targets: Vec<String>, ledger: &mut Ledger) {
        if cib.members(location.unit).iter().all(|member| has_copies(cib, member)) {
            return ledger
                .changed(location.item, "no effect; the instances run even on nodes that cannot reach any ping host");
        }
        self.targets.extend(targets);
        ledger.changed(
            location.item,
            "the service moves to a node that can reach more connectivity targets, but keeps running if there \
                 is no such node",
        );
    }

    fn exclude_negative_scores(&mut self) {
        for sum in &mut self.scores {
            *sum = sum.filter(|sum| *sum >= 0);
        }
    }
}

/// The hosts of the ping resources that set these attributes. `None` if one is unknown.
fn targets_of(connectivity: &Connectivity, attributes: &[String]) -> Option<Vec<String>> {
    let mut targets = Vec::new();
    for name in attributes {
        targets.extend(connectivity.by_attribute.get(name)?.iter().cloned());
    }
    Some(targets)
}

fn report_scores(cib: &Cib, location: &Location, scores: &[Option<i64>], ledger: &mut Ledger) {
    let is_replicated = cib.units[location.unit].shape == CloneKind::Promotable && !is_mirror(cib, location.unit);
    if is_replicated && location.role == Role::Promoted && scores.iter().flatten().any(|score| *score < 0) {
        ledger.changed(location.item, "a node that is not allowed to run the primary does not run a replica either");
    } else if is_replicated && scores.iter().flatten().any(|score| *score > 0) {
        ledger.changed(
            location.item,
            "imported into the failover domain, but the promotion score of the resource agent takes precedence in \
             choosing the primary",
        );
    } else {
        ledger.translated(location.item, "part of the failover domain");
    }
}

/// Pacemaker starts nothing on a node with a negative score, but stickiness can keep a resource there.
fn report_negative_score(location: &Location, placement: &Placement, ledger: &mut Ledger) {
    let Effect::Scores(scores) = &location.effect else { return };
    let is_finite_negative = |score: &Option<i64>| score.is_some_and(|score| (1 - INFINITY..0).contains(&score));
    let mut nodes = scores.iter().zip(&placement.scores);
    if nodes.any(|(score, sum)| is_finite_negative(score) && is_finite_negative(sum)) {
        ledger.changed(location.item, "a node with a negative score is excluded");
    }
}
