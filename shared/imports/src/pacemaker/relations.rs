//! Colocations and orders: the start order inside a service, and the rules between services.

use std::collections::{BTreeMap, BTreeSet};

use model::sentence;
use model::sentence::Text;

use super::agents::{PrimitiveMapping, is_mirror};
use super::cib::{Cib, CloneKind};
use super::constraints::{Bond, Link, Role};
use super::plan::{Kind, Plan, UnitDestination, is_binding};
use super::values::INFINITY;
use crate::ledger::Ledger;
use crate::report::Outcome;

/// Stays within the nesting limit of cluster.conf.
const CHAIN_MAX: usize = 50;

const NO_PREFERENCE: &str = "ignored, because the new cluster has no equivalent for this optional constraint";
const CIRCLE: &str = "the order constraints form a loop";

/// What must start before each primitive or service.
#[derive(Debug, Default)]
struct Precedence {
    earlier: BTreeMap<usize, BTreeSet<usize>>,
    /// Those that something must start after.
    awaited: BTreeSet<usize>,
}

impl Precedence {
    /// Returns false, and changes nothing, if the order would form a circle.
    fn add(&mut self, first: usize, then: usize) -> bool {
        let mut seen = BTreeSet::from([first]);
        let mut waiting = vec![first];
        while let Some(next) = waiting.pop().filter(|_| first == then || self.awaited.contains(&then)) {
            if next == then {
                return false;
            }
            waiting.extend(self.earlier.get(&next).into_iter().flatten().filter(|earlier| seen.insert(**earlier)));
        }
        self.earlier.entry(then).or_default().insert(first);
        self.awaited.insert(first);
        true
    }

    /// Keeps the given order where no constraint says otherwise.
    fn sort(&self, mut open: Vec<usize>) -> Vec<usize> {
        let mut sorted = Vec::new();
        let mut done = BTreeSet::new();
        while !open.is_empty() {
            let is_ready = |one: &usize| self.earlier.get(one).is_none_or(|earlier| earlier.is_subset(&done));
            let next = open.remove(open.iter().position(is_ready).unwrap_or(0));
            done.insert(next);
            sorted.push(next);
        }
        sorted
    }
}

struct Relations<'a> {
    cib: &'a Cib,
    parts: &'a [PrimitiveMapping],
    plan: &'a mut Plan,
    primitives: Precedence,
    services: Precedence,
}

/// `Err`: the link is not translated.
type LinkResult = Result<(Outcome, Text), Text>;

/// Translates and reports every link, and sorts the resources of each draft.
pub(super) fn relate(cib: &Cib, parts: &[PrimitiveMapping], links: &[Link], plan: &mut Plan, ledger: &mut Ledger) {
    let mut relations =
        Relations { cib, parts, plan, primitives: Precedence::default(), services: Precedence::default() };
    for unit in &cib.units {
        for member in unit.members.clone().skip(1) {
            relations.primitives.add(member - 1, member);
        }
    }
    // A preference must not close a circle that a mandatory order is then blamed for.
    let mut sorted: Vec<&Link> = links.iter().collect();
    sorted.sort_by_key(|link| (matches!(link.bond, Bond::GivesWay { .. }), !relations.is_mandatory(link)));
    for link in sorted {
        match relations.translate(link) {
            Ok((outcome, reason)) => ledger.note(link.item, outcome, reason),
            Err(_) if !relations.is_mandatory(link) && !relations.is_missing(link) => {
                ledger.changed(link.item, NO_PREFERENCE)
            }
            Err(reason) => {
                ledger.refused(link.item, reason);
                if relations.is_mandatory(link) {
                    relations.plan.block(link.dependent.unit, link.item);
                }
            }
        }
    }
    for link in links.iter().filter(|link| relations.becomes_symmetrical(link)) {
        ledger.changed(
            link.item,
            "this constraint now applies to stopping as well as starting, because another order constraint of \
                 the same service applies to both",
        );
    }
    for draft in &mut relations.plan.drafts {
        let mut order = std::mem::take(&mut draft.order);
        order.sort_by_key(|member| cib.units[cib.primitives[*member].unit].shape != CloneKind::Promotable);
        draft.order = relations.primitives.sort(order);
        draft.order.retain(|member| matches!(parts[*member], PrimitiveMapping::Resource(_)));
        for member in draft.order.split_off(draft.order.len().min(CHAIN_MAX)) {
            let item = cib.primitives[member].item;
            ledger.refused(
                item,
                sentence!(
                    "a service can have at most {limit} resources that start one after the other",
                    limit = CHAIN_MAX
                ),
            );
            draft.gaps.insert(item);
        }
    }
}

impl Relations<'_> {
    fn is_missing(&self, link: &Link) -> bool {
        [link.dependent.unit, link.base.unit].iter().any(|unit| self.plan.homes[*unit] == UnitDestination::Missing)
    }

    /// Whether this end means every instance of a DRBD resource. They run all the time, outside of any service.
    fn is_whole_mirror(&self, unit: usize, role: Role) -> bool {
        self.is_every_copy(unit, role) && is_mirror(self.cib, unit)
    }

    /// Whether this end means every instance of a promotable resource.
    fn is_every_copy(&self, unit: usize, role: Role) -> bool {
        self.cib.units[unit].shape == CloneKind::Promotable
            && role != Role::Promoted
            && self.plan.homes[unit] != UnitDestination::Missing
    }

    fn is_mandatory(&self, link: &Link) -> bool {
        match link.bond {
            Bond::Colocation { score } => score.abs() >= INFINITY || is_binding(link),
            Bond::GivesWay { is_mandatory } => is_mandatory,
            Bond::Order { is_mandatory, .. } => is_mandatory && !self.is_whole_mirror(link.base.unit, link.roles[1]),
        }
    }

    /// A service has one `depend_mode` for all its dependencies.
    fn becomes_symmetrical(&self, link: &Link) -> bool {
        let homes = (self.plan.homes[link.dependent.unit], self.plan.homes[link.base.unit]);
        let (UnitDestination::Draft(own), UnitDestination::Draft(other)) = homes else { return false };
        let draft = &self.plan.drafts[own];
        link.bond == (Bond::Order { is_mandatory: true, is_symmetrical: false })
            && draft.is_hard
            && draft.depend.contains(&other)
    }

    fn has_resources(&self, draft: usize) -> bool {
        self.plan.drafts[draft].order.iter().any(|member| matches!(self.parts[*member], PrimitiveMapping::Resource(_)))
    }

    fn translate(&mut self, link: &Link) -> LinkResult {
        let (own, other) = match (self.plan.homes[link.dependent.unit], self.plan.homes[link.base.unit]) {
            (UnitDestination::Draft(own), UnitDestination::Draft(other)) => (own, other),
            (UnitDestination::Missing, _) | (_, UnitDestination::Missing) => {
                return Err("one of the resources in this constraint could not be imported".into());
            }
            _ => {
                return Ok((
                    Outcome::Changed,
                    "no effect; fence devices and connectivity targets are used by all nodes".into(),
                ));
            }
        };
        if own != other && !(self.has_resources(own) && self.has_resources(other)) {
            if is_binding(link) {
                let placement = self.plan.drafts[other].placement.clone();
                self.plan.drafts[own].placement.restrict_to(&placement);
            }
            return Ok((Outcome::Changed, "no effect; one of its resources is no longer needed".into()));
        }
        match link.bond {
            Bond::Colocation { .. } if link.roles.contains(&Role::Unpromoted) => {
                Err("colocation with the unpromoted role is not supported".into())
            }
            Bond::Colocation { .. } if is_binding(link) => self.bind(own, other),
            Bond::Colocation { score } if score < 0 => self.separate(link, own, other),
            Bond::Colocation { .. } if own == other => Ok((Outcome::Translated, "same effect".into())),
            Bond::Colocation { .. } => Err(NO_PREFERENCE.into()),
            Bond::GivesWay { .. } if self.plan.apart.contains(&(other, own, false)) => {
                let name = &self.plan.drafts[own].name;
                let base = &self.plan.drafts[other].name;
                Ok((
                    Outcome::Translated,
                    sentence!(
                        "when {base} moves to the node of {name}, it starts there first, and {name} leaves afterwards",
                        name,
                        base
                    )
                    .into(),
                ))
            }
            Bond::GivesWay { .. } => {
                Err("a constraint that orders the start of one resource and the stop of another is not supported"
                    .into())
            }
            Bond::Order { .. } if own == other => self.order_inside(link, own),
            Bond::Order { is_symmetrical, .. } => self.order_between(link, (own, other), is_symmetrical),
        }
    }

    fn bind(&mut self, own: usize, other: usize) -> LinkResult {
        let drafts = &mut self.plan.drafts;
        let name = drafts[own].name.clone();
        let base = drafts[other].name.clone();
        let text = match (drafts[own].kind, drafts[other].kind) {
            _ if own == other => {
                return Ok((
                    Outcome::Changed,
                    sentence!("both are in service {name}, which moves as a whole", name).into(),
                ));
            }
            (Kind::Copies, Kind::Service | Kind::Guest) => {
                return Err("a clone cannot be colocated with a resource that runs on one node".into());
            }
            (_, Kind::Copies) if !self.services.add(other, own) => return Err(CIRCLE.into()),
            (_, Kind::Copies) => {
                drafts[own].needs.insert(other);
                sentence!("{name} runs only where an instance of {base} runs", name, base)
            }
            _ => {
                drafts[own].beside.insert(other);
                sentence!("{name} runs together with {base}", name, base)
            }
        };
        Ok((Outcome::Translated, text.into()))
    }

    fn separate(&mut self, link: &Link, own: usize, other: usize) -> LinkResult {
        let dependent = &self.plan.drafts[own];
        let base = &self.plan.drafts[other];
        let has_copies =
            self.is_every_copy(link.dependent.unit, link.roles[0]) || self.is_every_copy(link.base.unit, link.roles[1]);
        if has_copies || dependent.kind == Kind::Copies || base.kind == Kind::Copies {
            return Err("a clone cannot be kept apart from a resource".into());
        }
        if own == other || self.plan.together.iter().any(|guests| guests.contains(&own) && guests.contains(&other)) {
            return Err("other constraints put both resources on one node".into());
        }
        let name = &dependent.name;
        let base = &base.name;
        let is_always = self.is_mandatory(link);
        let text = match is_always {
            true => sentence!("{name} never runs on the same node as {base}", name, base),
            false => sentence!("{name} runs on a different node than {base} if possible", name, base),
        };
        // The mandatory rules come first.
        let mut same = [true, false].into_iter().flat_map(|always| [(own, other, always), (other, own, always)]);
        if !same.any(|rule| self.plan.apart.contains(&rule)) {
            self.plan.apart.insert((other, own, is_always));
        }
        Ok((Outcome::Translated, text.into()))
    }

    fn order_inside(&mut self, link: &Link, own: usize) -> LinkResult {
        let first = link.base.members.clone().next_back();
        let then = link.dependent.members.clone().next();
        if first.zip(then).is_some_and(|(first, then)| first != then && !self.primitives.add(first, then)) {
            return Err(CIRCLE.into());
        }
        let name = &self.plan.drafts[own].name;
        Ok((Outcome::Translated, sentence!("start order in service {name}", name).into()))
    }

    fn order_between(&mut self, link: &Link, (own, other): (usize, usize), is_symmetrical: bool) -> LinkResult {
        let unit = link.dependent.unit;
        let orders_copies = self.is_every_copy(unit, link.roles[0]) && !is_mirror(self.cib, unit);
        let is_mandatory = self.is_mandatory(link);
        let drafts = &mut self.plan.drafts;
        if drafts[own].kind == Kind::Copies && !is_mandatory {
            return Err(NO_PREFERENCE.into());
        }
        if !self.services.add(other, own) {
            return Err(CIRCLE.into());
        }
        let name = drafts[own].name.clone();
        let base = drafts[other].name.clone();
        if orders_copies && is_mandatory && drafts[other].kind == Kind::Copies {
            drafts[own].needs.insert(other);
            return Ok((
                Outcome::Changed,
                sentence!("{name} runs only where an instance of {base} runs", name, base).into(),
            ));
        }
        let are_clones = [own, other].iter().all(|draft| drafts[*draft].kind == Kind::Copies);
        let draft = &mut drafts[own];
        let text = if is_mandatory {
            draft.depend.insert(other);
            draft.is_hard |= is_symmetrical;
            sentence!("{name} depends on {base}", name, base)
        } else {
            draft.after.insert(other);
            sentence!("{name} waits for {base} if both are starting", name, base)
        };
        if are_clones && !draft.needs.contains(&other) {
            return Ok((
                Outcome::Changed,
                sentence!("{name} waits for only one instance of {base}", name, base).into(),
            ));
        }
        if orders_copies {
            return Ok((
                Outcome::Changed,
                sentence!(
                    "this order applies only when the resource is promoted, not when it is started: {order}",
                    order = text
                )
                .into(),
            ));
        }
        Ok((Outcome::Translated, text.into()))
    }
}
