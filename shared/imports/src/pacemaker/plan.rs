//! Divides the resources into services. Resources that must run on one node become one service, and so do clones that
//! depend on each other. The later steps complete each draft.

use std::collections::BTreeSet;

use model::sentence;

use super::agents::{PrimitiveMapping, guest, has_copies};
use super::cib::{Cib, CloneKind};
use super::constraints::{Bond, Constraints, Link, Role};
use super::placement::Placement;
use super::values::INFINITY;
use crate::ledger::{Item, Ledger};

/// Guides for databases use a finite score to keep an address with the primary.
const WITH_PRIMARY: i64 = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Service,
    Guest,
    /// Runs on every node of its domain.
    Copies,
}

/// A service in the making. Other drafts are named by their index.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) units: Vec<usize>,
    /// The primitives in start order.
    pub(super) order: Vec<usize>,
    pub(super) placement: Placement,
    pub(super) needs: BTreeSet<usize>,
    pub(super) depend: BTreeSet<usize>,
    /// It stops when a service of `depend` stops.
    pub(super) is_hard: bool,
    pub(super) after: BTreeSet<usize>,
    /// The guests that it runs together with.
    pub(super) beside: BTreeSet<usize>,
    /// Its parts that are not translated. With any, it does not start.
    pub(super) gaps: BTreeSet<Item>,
}

/// Where a unit ends up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UnitDestination {
    Draft(usize),
    /// Only fence devices and ping resources.
    Elsewhere,
    /// None of its primitives is translated.
    Missing,
}

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) drafts: Vec<Draft>,
    /// For each unit.
    pub(super) homes: Vec<UnitDestination>,
    /// Pairs of drafts, of which the second gives way, and whether they must never share a node.
    pub(super) apart: BTreeSet<(usize, usize, bool)>,
    /// Guests that share a node.
    pub(super) together: Vec<Vec<usize>>,
}

/// Whether a link puts both resources on one node.
pub(super) fn is_binding(link: &Link) -> bool {
    let needed = if link.roles[1] == Role::Promoted { WITH_PRIMARY } else { INFINITY };
    !link.roles.contains(&Role::Unpromoted) && matches!(link.bond, Bond::Colocation { score } if score >= needed)
}

fn kind(cib: &Cib, parts: &[PrimitiveMapping], unit: usize) -> Result<Kind, UnitDestination> {
    let own = &parts[cib.units[unit].members.clone()];
    let members = cib.members(unit);
    if cib.units[unit].shape == CloneKind::Bundle {
        return Err(UnitDestination::Missing);
    }
    if !own.iter().any(|part| matches!(part, PrimitiveMapping::Resource(_))) && own.contains(&PrimitiveMapping::Missing)
    {
        return Err(UnitDestination::Missing);
    }
    match members {
        _ if own.iter().all(|part| *part == PrimitiveMapping::Elsewhere) => Err(UnitDestination::Elsewhere),
        [first, ..] if has_copies(cib, first) => Ok(Kind::Copies),
        [only] if guest(only).is_some() => Ok(Kind::Guest),
        _ => Ok(Kind::Service),
    }
}

/// For each unit, the first unit of those that share its nodes.
fn leaders(kinds: &[Result<Kind, UnitDestination>], links: &[Link], placements: &[Placement]) -> Vec<usize> {
    let mut leaders: Vec<usize> = (0..kinds.len()).collect();
    for link in links {
        let dependent = link.dependent.unit;
        let base = link.base.unit;
        let own = &placements[dependent];
        let other = &placements[base];
        let is_merged = match (kinds[dependent], kinds[base]) {
            // A copy that waits for its own agent to set an attribute would never start.
            (Ok(Kind::Copies), Ok(Kind::Copies)) if !own.conditions.is_empty() || !other.conditions.is_empty() => false,
            (Ok(Kind::Copies), Ok(Kind::Copies)) if is_binding(link) => own.allows_all_of(other),
            (Ok(Kind::Copies), Ok(Kind::Copies)) => {
                matches!(link.bond, Bond::Order { is_mandatory: true, .. })
                    && own.allows_all_of(other)
                    && other.allows_all_of(own)
            }
            (Ok(Kind::Service | Kind::Guest), Ok(Kind::Service | Kind::Guest)) => is_binding(link),
            _ => false,
        };
        let kept = leaders[dependent].min(leaders[base]);
        let replaced = leaders[dependent].max(leaders[base]);
        if is_merged && kept != replaced {
            leaders.iter_mut().filter(|leader| **leader == replaced).for_each(|leader| *leader = kept);
        }
    }
    leaders
}

impl Plan {
    /// `placements` has one entry for each unit.
    pub(super) fn new(
        cib: &Cib,
        parts: &[PrimitiveMapping],
        constraints: &Constraints,
        placements: &[Placement],
    ) -> Self {
        let kinds: Vec<Result<Kind, UnitDestination>> =
            (0..cib.units.len()).map(|unit| kind(cib, parts, unit)).collect();
        let leaders = leaders(&kinds, &constraints.links, placements);
        let homes = kinds.iter().map(|kind| kind.err().unwrap_or(UnitDestination::Missing)).collect();
        let mut plan = Self { drafts: Vec::new(), homes, apart: BTreeSet::new(), together: Vec::new() };
        for (leader, kind) in kinds.iter().enumerate() {
            let (Ok(kind), true) = (*kind, leaders[leader] == leader) else { continue };
            let units: Vec<usize> = (leader..kinds.len()).filter(|unit| leaders[*unit] == leader).collect();
            if units.iter().all(|unit| kinds[*unit] == Ok(Kind::Guest)) {
                // A service cannot migrate, so each guest stays a service of its own.
                let guests = units.iter().map(|unit| plan.add(cib, parts, Kind::Guest, vec![*unit], placements));
                let guests: Vec<usize> = guests.collect();
                plan.together.extend(Some(guests).filter(|guests| guests.len() > 1));
            } else {
                plan.add(cib, parts, if kind == Kind::Copies { kind } else { Kind::Service }, units, placements);
            }
        }
        for (item, unit) in &constraints.refused {
            plan.block(*unit, *item);
        }
        plan
    }

    fn add(
        &mut self,
        cib: &Cib,
        parts: &[PrimitiveMapping],
        kind: Kind,
        units: Vec<usize>,
        placements: &[Placement],
    ) -> usize {
        let index = self.drafts.len();
        let members = |unit: &usize| cib.units[*unit].members.clone();
        let order: Vec<usize> = units.iter().flat_map(members).collect();
        let missing = order.iter().filter(|member| parts[**member] == PrimitiveMapping::Missing);
        let gaps = missing.map(|member| cib.primitives[*member].item).collect();
        // The largest group gives its name; DRBD and lock managers are only the ground for it.
        let weight = |unit: &&usize| {
            let count = members(unit).filter(|member| matches!(parts[*member], PrimitiveMapping::Resource(_))).count();
            (cib.units[**unit].shape != CloneKind::Promotable, count)
        };
        let name = units.iter().rev().max_by_key(weight).map(|unit| cib.units[*unit].name.clone()).unwrap_or_default();
        let placement = Placement::merged(units.iter().map(|unit| &placements[*unit]));
        for unit in &units {
            self.homes[*unit] = UnitDestination::Draft(index);
        }
        let none = BTreeSet::new;
        let needs = none();
        let depend = none();
        let after = none();
        let beside = none();
        self.drafts.push(Draft {
            name,
            kind,
            units,
            order,
            placement,
            needs,
            depend,
            is_hard: false,
            after,
            beside,
            gaps,
        });
        index
    }

    /// Keeps the service of a unit from starting, because `item` is not translated.
    pub(super) fn block(&mut self, unit: usize, item: Item) {
        if let UnitDestination::Draft(index) = self.homes[unit] {
            self.drafts[index].gaps.insert(item);
        }
    }

    /// Reports the groups, clones and bundles.
    pub(super) fn report_containers(&self, cib: &Cib, ledger: &mut Ledger) {
        for (unit, home) in cib.units.iter().zip(&self.homes) {
            for item in unit.containers.iter().copied() {
                match *home {
                    _ if unit.shape == CloneKind::Bundle => ledger.refused(item, "bundles are not supported"),
                    UnitDestination::Missing => ledger.refused(item, "none of its resources could be imported"),
                    UnitDestination::Elsewhere => {
                        ledger.translated(item, "not needed; none of its resources belongs to a service")
                    }
                    UnitDestination::Draft(index) if self.drafts[index].order.is_empty() => {
                        ledger.translated(item, "not needed; none of its resources belongs to a service");
                    }
                    UnitDestination::Draft(index) => {
                        let Draft { name, kind, .. } = &self.drafts[index];
                        let text = match kind {
                            Kind::Copies => sentence!("service {name} with an instance on each node", name),
                            Kind::Service | Kind::Guest => sentence!("service {name}", name),
                        };
                        ledger.translated(item, text);
                    }
                }
            }
        }
    }
}
