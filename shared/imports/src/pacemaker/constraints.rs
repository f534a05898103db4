//! Reads the constraints of a CIB. Sets, tags, templates and patterns become one entry per resource or pair.

use std::collections::BTreeSet;

use model::conf::ElementId;
use model::sentence;
use model::sentence::Text;

use super::cib::{Cib, ConstraintTarget, RESOURCES_MAX};
use super::expressions::{self, Effect};
use super::values::{INFINITY, matches_pattern, score, switch};
use super::xml::Xml;
use crate::ledger::{Item, Ledger};
use crate::report::short;

/// Limits the run time of an import: two sets have as many pairs as the product of their sizes.
const ENTRIES_MAX: usize = 10_000;

/// The instances of a promotable resource that a constraint means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Any,
    Promoted,
    Unpromoted,
}

#[derive(Debug)]
pub(super) struct Location {
    pub(super) item: Item,
    pub(super) unit: usize,
    pub(super) role: Role,
    pub(super) effect: Effect,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bond {
    Colocation {
        score: i64,
    },
    /// With `is_symmetrical`, the dependent resource also stops first.
    Order {
        is_mandatory: bool,
        is_symmetrical: bool,
    },
    /// The dependent resource stops after the base has started, like the enqueue replication server of SAP.
    GivesWay {
        is_mandatory: bool,
    },
}

/// A colocation or an order of two resources.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) item: Item,
    pub(super) bond: Bond,
    /// Is placed relative to `base`, or starts after it.
    pub(super) dependent: ConstraintTarget,
    pub(super) base: ConstraintTarget,
    /// Of the dependent resource and of the base. In an order, `Promoted` stands for the promotion.
    pub(super) roles: [Role; 2],
}

#[derive(Debug, Default)]
pub(super) struct Constraints {
    pub(super) locations: Vec<Location>,
    pub(super) links: Vec<Link>,
    /// Constraints that are not translated, each with a unit that must not start without it.
    pub(super) refused: Vec<(Item, usize)>,
}

/// Some resources of a constraint, with their role or action.
#[derive(Debug, Clone, Copy)]
struct ConstraintSide<'x> {
    ends: &'x [ConstraintTarget],
    verb: &'x str,
}

struct Reader<'a> {
    xml: &'a Xml,
    cib: &'a Cib,
    pings: &'a [&'a str],
    ledger: &'a mut Ledger,
    read: Constraints,
    /// Pairs of units: a promotable resource, and addresses that stop after its demotion.
    late_addresses: BTreeSet<(usize, usize)>,
    has_overflowed: bool,
}

/// `pings` are the attributes that ping resources set. `None`, and reported: the constraints are too many.
pub(super) fn read(xml: &Xml, cib: &Cib, pings: &[&str], ledger: &mut Ledger) -> Option<Constraints> {
    let read = Constraints::default();
    let late_addresses = BTreeSet::new();
    let mut reader = Reader { xml, cib, pings, ledger, read, late_addresses, has_overflowed: false };
    for element in xml.section("constraints") {
        let item = xml.item(element, reader.ledger);
        match xml.document.name(element) {
            "rsc_location" => reader.location(element, item),
            "rsc_colocation" => reader.colocation(element, item),
            "rsc_order" => reader.order(element, item),
            "rsc_ticket" => {
                let ends = reader.all_ends(element, item);
                reader.refuse(item, &ends, "tickets are not supported");
            }
            _ => {}
        }
        if reader.has_overflowed {
            let place = reader.ledger.place(item);
            let text = "the CIB has too many constraints";
            reader.ledger.report.error(place, "too-many-constraints", text, "remove unused resources");
            return None;
        }
    }
    reader.start_late_addresses_first();
    Some(reader.read)
}

fn role(word: &str) -> Role {
    match word.to_ascii_lowercase().as_str() {
        "promoted" | "master" | "promote" | "demote" => Role::Promoted,
        "unpromoted" | "slave" => Role::Unpromoted,
        _ => Role::Any,
    }
}

impl<'a> Reader<'a> {
    fn refuse(&mut self, item: Item, ends: &[ConstraintTarget], reason: impl Into<Text>) {
        self.ledger.refused(item, reason);
        self.block(item, ends);
    }

    fn block(&mut self, item: Item, ends: &[ConstraintTarget]) {
        if self.fits(self.read.refused.len() + ends.len()) {
            self.read.refused.extend(ends.iter().map(|end| (item, end.unit)));
        }
    }

    fn fits(&mut self, entries: usize) -> bool {
        self.has_overflowed |= entries > ENTRIES_MAX;
        !self.has_overflowed
    }

    /// Empty, and reported, for an unknown ID.
    fn ends(&mut self, id: &str, item: Item) -> &'a [ConstraintTarget] {
        let ends = self.cib.ends.get(id).map(Vec::as_slice).unwrap_or_default();
        if ends.is_empty() {
            self.ledger.refused(item, sentence!("the resource {name} is not imported", name = short(id)));
        }
        ends
    }

    /// The members of a resource set. `verb` is the attribute with their role or action.
    fn members(&mut self, set: ElementId, verb: &str, item: Item) -> Vec<ConstraintSide<'a>> {
        let xml = self.xml;
        let references = xml.document.children_named(set, "resource_ref").take(RESOURCES_MAX);
        references
            .map(|member| ConstraintSide { ends: self.ends(xml.text(member, "id"), item), verb: xml.text(set, verb) })
            .collect()
    }

    fn sets(&self, element: ElementId) -> Vec<ElementId> {
        self.xml.document.children_named(element, "resource_set").map(|set| self.xml.resolved(set)).collect()
    }

    /// The resources of a location or a ticket.
    fn all_ends(&mut self, element: ElementId, item: Item) -> Vec<ConstraintTarget> {
        let xml = self.xml;
        let cib = self.cib;
        let pattern = xml.text(element, "rsc-pattern");
        let sets = self.sets(element);
        if !sets.is_empty() {
            let sides = sets.into_iter().flat_map(|set| self.members(set, "role", item));
            return sides.flat_map(|side| side.ends).take(ENTRIES_MAX + 1).cloned().collect();
        }
        if pattern.is_empty() {
            return self.ends(xml.text(element, "rsc"), item).to_vec();
        }
        let (pattern, wanted) = pattern.strip_prefix('!').map_or((pattern, true), |rest| (rest, false));
        let tops = xml.section("resources").into_iter().filter(|top| xml.document.name(*top) != "template");
        let ids: Vec<&str> = tops.map(|top| xml.text(top, "id")).collect();
        let is_readable = matches_pattern(pattern, "").is_some();
        let chosen = ids.into_iter().filter(|id| matches_pattern(pattern, id).is_none_or(|found| found == wanted));
        let ends: Vec<ConstraintTarget> = chosen.filter_map(|id| cib.ends.get(id)).flatten().cloned().collect();
        if !is_readable {
            self.refuse(item, &ends, "the pattern is too complex; name the resources instead");
            return Vec::new();
        }
        self.ledger.translated(item, sentence!("resources that match the pattern: {count}", count = ends.len()));
        ends
    }

    fn location(&mut self, element: ElementId, item: Item) {
        let xml = self.xml;
        if ["cli-prefer-", "cli-ban-", "cli-standby-"].iter().any(|prefix| xml.text(element, "id").starts_with(prefix))
        {
            return self.ledger.changed(item, "not imported, because this constraint is left over from a manual move");
        }
        let ends = self.all_ends(element, item);
        if xml.document.child(element, "lifetime").is_some() {
            return self.refuse(item, &ends, "time rules are not supported");
        }
        let set_role = self.sets(element).first().map_or("", |set| xml.text(*set, "role"));
        let own_role = Some(xml.text(element, "role")).filter(|word| !word.is_empty()).unwrap_or(set_role);
        let mut effects = Vec::new();
        for rule in xml.document.children_named(element, "rule").map(|rule| xml.resolved(rule)) {
            let word = Some(xml.text(rule, "role")).filter(|word| !word.is_empty()).unwrap_or(own_role);
            effects.push((role(word), expressions::effect(xml, rule, self.cib, self.pings)));
        }
        if effects.is_empty() {
            let name = xml.text(element, "node");
            let node = self.cib.node(name);
            if node.is_none() {
                self.ledger.changed(item, sentence!("{name} is not a node of the cluster", name = short(name)));
            }
            let scores =
                |score: i64| (0..self.cib.nodes.len()).map(|index| (node == Some(index)).then_some(score)).collect();
            let effect = score(xml.text(element, "score")).map(|score| Effect::Scores(scores(score)));
            effects.push((role(own_role), effect.ok_or_else(|| Text::from("the score is invalid"))));
        }
        for (role, effect) in effects {
            match effect {
                Ok(_) if !self.fits(self.read.locations.len() + ends.len()) => {}
                Ok(effect) => {
                    let location =
                        |end: &ConstraintTarget| Location { item, unit: end.unit, role, effect: effect.clone() };
                    self.read.locations.extend(ends.iter().map(location));
                }
                Err(reason) => self.refuse(item, &ends, reason),
            }
        }
    }

    /// The resources in the first of the attributes `names`, with the role or action in `verbs`.
    fn side(&mut self, element: ElementId, names: &[&str], verbs: &[&str], item: Item) -> ConstraintSide<'a> {
        let xml = self.xml;
        ConstraintSide { ends: self.ends(xml.any(element, names), item), verb: xml.any(element, verbs) }
    }

    fn link(&mut self, item: Item, bond: Bond, dependent: &ConstraintSide<'_>, base: &ConstraintSide<'_>) {
        if !self.fits(self.read.links.len() + dependent.ends.len() * base.ends.len()) {
            return;
        }
        if base.ends.is_empty() {
            self.block(item, dependent.ends);
        }
        let roles = [role(dependent.verb), role(base.verb)];
        for end in dependent.ends {
            let link = |base: &ConstraintTarget| Link { item, bond, dependent: end.clone(), base: base.clone(), roles };
            self.read.links.extend(base.ends.iter().map(link));
        }
    }

    fn colocation(&mut self, element: ElementId, item: Item) {
        let xml = self.xml;
        let own_score = score(xml.text(element, "score"));
        let mut pairs: Vec<(ConstraintSide<'a>, ConstraintSide<'a>, Option<i64>)> = Vec::new();
        let mut previous: Vec<ConstraintSide<'a>> = Vec::new();
        let sets = self.sets(element);
        for set in &sets {
            let members = self.members(*set, "role", item);
            let set_score = score(xml.text(*set, "score")).or(own_score);
            for (index, member) in members.iter().enumerate() {
                let is_sequential = switch(xml.text(*set, "sequential")) != Some(false);
                // Members that avoid each other avoid all earlier ones.
                let from = if set_score.is_some_and(|score| score < 0) { 0 } else { index.saturating_sub(1) };
                let earlier = members[from..index].iter().filter(|_| is_sequential);
                pairs.extend(earlier.map(|base| (*member, *base, set_score)));
                pairs.extend(previous.iter().map(|dependent| (*dependent, *member, own_score)));
                if !self.fits(pairs.len()) {
                    return;
                }
            }
            previous = members;
        }
        if sets.is_empty() {
            let dependent = self.side(element, &["rsc", "from"], &["rsc-role", "from_role"], item);
            pairs.push((
                dependent,
                self.side(element, &["with-rsc", "to"], &["with-rsc-role", "to_role"], item),
                own_score,
            ));
        }
        if pairs.is_empty() {
            self.ledger.translated(item, "no effect in Pacemaker either");
        }
        let is_by_name = matches!(xml.any(element, &["node-attribute", "node_attribute"]), "" | "#uname");
        for (dependent, base, score) in pairs {
            match score {
                _ if !is_by_name => {
                    self.refuse(item, dependent.ends, "colocation by a node attribute is not supported")
                }
                Some(score) => self.link(item, Bond::Colocation { score }, &dependent, &base),
                None => self.refuse(item, dependent.ends, "the score is invalid"),
            }
        }
    }

    /// Each pair of an order, as the resource that acts first and the one that follows.
    fn ordered_pairs(&mut self, element: ElementId, item: Item) -> Vec<(ConstraintSide<'a>, ConstraintSide<'a>)> {
        let xml = self.xml;
        let sets = self.sets(element);
        if xml.document.attribute(element, "from").is_some() {
            let from = self.side(element, &["from"], &["action"], item);
            let to = self.side(element, &["to"], &["to_action", "action"], item);
            return vec![if xml.text(element, "type") == "before" { (from, to) } else { (to, from) }];
        }
        if sets.is_empty() {
            let first = self.side(element, &["first"], &["first-action"], item);
            return vec![(first, self.side(element, &["then"], &["then-action", "first-action"], item))];
        }
        let mut pairs = Vec::new();
        let mut previous: Vec<ConstraintSide<'a>> = Vec::new();
        for set in sets {
            let mut members = self.members(set, "action", item);
            let is_sequential = switch(xml.text(set, "sequential")) != Some(false);
            if switch(xml.text(set, "require-all")) == Some(false) && members.len() > 1 {
                self.ledger.changed(
                    item,
                    "the next resource now waits for all resources of the set, not just for one of them",
                );
            }
            for then in members.iter().take(if is_sequential { 1 } else { usize::MAX }) {
                pairs.extend(previous.iter().map(|first| (*first, *then)));
                if !self.fits(pairs.len()) {
                    return Vec::new();
                }
            }
            if is_sequential {
                pairs.extend(members.windows(2).map(|pair| (pair[0], pair[1])));
                members = Vec::from_iter(members.pop());
            }
            previous = members;
        }
        pairs
    }

    fn are_addresses(&self, side: &ConstraintSide<'_>) -> bool {
        side.ends.iter().flat_map(|end| self.cib.members(end.unit)).all(|member| member.agent.starts_with("IPaddr"))
    }

    /// Resources stop in reverse order, so such an address cannot also start after the promotion.
    fn start_late_addresses_first(&mut self) {
        self.read.links.retain(|link| {
            let is_reversed = matches!(link.bond, Bond::Order { is_symmetrical: false, .. })
                && self.late_addresses.contains(&(link.base.unit, link.dependent.unit));
            if is_reversed {
                self.ledger.changed(
                    link.item,
                    "the IP address now starts before the instance is promoted, so that it stops only after \
                         the instance is demoted",
                );
            }
            !is_reversed
        });
    }

    fn order(&mut self, element: ElementId, item: Item) {
        let xml = self.xml;
        let kind = xml.text(element, "kind").to_ascii_lowercase();
        let is_mandatory = match kind.as_str() {
            "" => score(xml.text(element, "score")).unwrap_or(INFINITY) != 0,
            kind => kind != "optional",
        };
        let is_symmetrical = switch(xml.text(element, "symmetrical")) != Some(false);
        let is_stop = |side: &ConstraintSide<'_>| matches!(side.verb, "stop" | "demote");
        let pairs = self.ordered_pairs(element, item);
        if pairs.is_empty() {
            self.ledger.translated(item, "no effect in Pacemaker either");
        }
        for (first, then) in pairs {
            match (is_stop(&first), is_stop(&then)) {
                _ if self.has_overflowed => return,
                _ if kind == "serialize" => {
                    self.refuse(item, &[first.ends, then.ends].concat(), "serialized starts are not supported");
                }
                (false, false) => self.link(item, Bond::Order { is_mandatory, is_symmetrical }, &then, &first),
                // Standbys get the last changes of a primary through its address, and its shutdown waits for that.
                (true, true) if first.verb == "demote" && !is_symmetrical && self.are_addresses(&then) => {
                    let units = first.ends.iter().flat_map(|own| then.ends.iter().map(|other| (own.unit, other.unit)));
                    self.late_addresses.extend(units);
                    self.link(item, Bond::Order { is_mandatory: true, is_symmetrical: true }, &first, &then);
                }
                // What stops first starts last.
                (true, true) => {
                    if !is_symmetrical {
                        self.ledger.changed(item, "this constraint now sets the start order as well as the stop order");
                    }
                    self.link(item, Bond::Order { is_mandatory, is_symmetrical: true }, &first, &then);
                }
                (false, true) if then.verb == "stop" && !is_symmetrical => {
                    self.link(item, Bond::GivesWay { is_mandatory }, &then, &first);
                }
                _ if is_mandatory => self.refuse(
                    item,
                    then.ends,
                    "a constraint that orders the start of one resource and the stop of another is not supported",
                ),
                _ => self
                    .ledger
                    .changed(item, "ignored, because the new cluster has no equivalent for this optional constraint"),
            }
        }
    }
}
