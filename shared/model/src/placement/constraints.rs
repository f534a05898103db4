//! Applies the placement rules of cluster.conf (`conf::services::placement`) to one service and one node: which of them
//! exclude the node, and how the others rate it. `rules::veto` includes these rules.

use super::rules::fixed_veto;
use super::usage::{Position, Usage};
use crate::conf::services::placement::{CONDITIONS_MAX, Condition, Dimension};
use crate::conf::types::{Conf, Service};
use crate::ids::{NodeId, NodeName, ServiceName};
use crate::placement::why::{RuleKind, Test, TestOutcome};
use crate::sentence;
use crate::sentence::Sentence;

/// The placement rule that excludes a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Breach<'a> {
    /// `<require>`.
    Unmet(&'a Condition),
    /// `<apart always>`: this service runs on the node.
    Apart(&'a ServiceName),
    Full {
        dimension: Dimension,
        needed: u64,
        free: u64,
    },
    /// `<together>`: this service runs on another node.
    Together(&'a ServiceName),
    /// `<together>`: this service could not follow to the node.
    Stranded(&'a ServiceName),
}

/// How the rules that exclude nothing rate a node. The smallest is the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct SoftRuleScore {
    /// A bit for each `<prefer>` that the node does not meet; the first one has the highest.
    pub unmet: u32,
    /// The number of services on the node that should run apart from this one.
    pub neighbours: usize,
}

/// Every placement rule that excludes the node.
pub fn breaches<'a>(conf: &'a Conf, service: &'a Service, node: NodeId, usage: &dyn Usage) -> Vec<Breach<'a>> {
    let mut all = own_breaches(conf, service, node, usage);
    all.extend(together(conf, service, node, usage));
    all
}

/// Like `breaches`, without `<together>`.
fn own_breaches<'a>(conf: &'a Conf, service: &'a Service, node: NodeId, usage: &dyn Usage) -> Vec<Breach<'a>> {
    let neighbours = conf.apart_from(&service.name, true).filter(|other| usage.occupies(node, other));
    let unmet = unmet_requirement(conf, service, node, usage).map(Breach::Unmet);
    unmet.into_iter().chain(neighbours.map(Breach::Apart)).chain(overflow(conf, &[service], node, usage)).collect()
}

/// The first `<require>` that the node does not meet.
pub fn unmet_requirement<'a>(
    conf: &Conf,
    service: &'a Service,
    node: NodeId,
    usage: &dyn Usage,
) -> Option<&'a Condition> {
    service.rules.require.iter().find(|condition| !is_met(conf, condition, node, usage))
}

/// An agent cannot override an attribute of cluster.conf.
fn is_met(conf: &Conf, condition: &Condition, node: NodeId, usage: &dyn Usage) -> bool {
    let configured = conf.node_by_id(node).and_then(|node| node.attributes.get(&condition.attribute));
    let value = configured.map(String::as_str).or_else(|| usage.attribute(node, &condition.attribute));
    value.is_some_and(|value| condition.accepts(value))
}

/// What the services need, and what other services leave free on the node. `None`: there is no demand or no limit.
fn balance(
    conf: &Conf,
    services: &[&Service],
    (node, dimension): (NodeId, Dimension),
    usage: &dyn Usage,
) -> Option<(u64, u64)> {
    let demand = |service: &&Service| service.rules.demand.of(dimension);
    let needed = Some(services.iter().filter_map(demand).sum::<u64>()).filter(|needed| *needed > 0)?;
    let limit = conf.node_by_id(node)?.capacity.of(dimension)?;
    let counted: u64 = services.iter().filter(|it| usage.occupies(node, &it.name)).filter_map(demand).sum();
    Some((needed, limit.saturating_sub(usage.used(conf, node, dimension).saturating_sub(counted))))
}

fn overflow<'a>(conf: &Conf, services: &[&Service], node: NodeId, usage: &dyn Usage) -> Option<Breach<'a>> {
    Dimension::ALL.into_iter().find_map(|dimension| {
        let (needed, free) = balance(conf, services, (node, dimension), usage)?;
        (needed > free).then_some(Breach::Full { dimension, needed, free })
    })
}

/// A service that starts joins its partners. One that moves takes them along, if all of them can follow.
fn together<'a>(conf: &'a Conf, service: &'a Service, node: NodeId, usage: &dyn Usage) -> Option<Breach<'a>> {
    let leads = || match usage.position(&service.name) {
        Position::Movable(_) | Position::Leaving => true,
        Position::Heading(to) => to == node,
        Position::Fixed(_) | Position::Nowhere => false,
    };
    let mut followers = Vec::new();
    for partner in conf.partners(&service.name) {
        match usage.position(&partner.name) {
            Position::Nowhere | Position::Leaving => {}
            Position::Heading(at) | Position::Fixed(at) | Position::Movable(at) if at == node => {}
            Position::Movable(_) if leads() => followers.push(partner),
            _ => return Some(Breach::Together(&partner.name)),
        }
    }
    misfit(conf, service, &followers, node, usage).map(Breach::Stranded)
}

/// Whether the node could run the service if it had no `<together>`.
pub fn fits_alone(conf: &Conf, service: &Service, node: NodeId, usage: &dyn Usage) -> bool {
    fixed_veto(conf, service, node, usage).is_none() && own_breaches(conf, service, node, usage).is_empty()
}

/// The first of the partners that the node cannot run beside the service.
pub fn misfit<'a>(
    conf: &Conf,
    service: &Service,
    partners: &[&'a Service],
    node: NodeId,
    usage: &dyn Usage,
) -> Option<&'a ServiceName> {
    let first: &'a Service = partners.first()?;
    let all: Vec<&Service> = partners.iter().copied().chain([service]).collect();
    let excluded = partners.iter().copied().find(|partner| !fits_alone(conf, partner, node, usage));
    excluded.or_else(|| overflow(conf, &all, node, usage).map(|_| first)).map(|partner| &partner.name)
}

/// Rates a node by `<prefer>` and by `<apart>` without `always`.
pub fn standing(conf: &Conf, service: &Service, node: NodeId, usage: &dyn Usage) -> SoftRuleScore {
    let preferred = service.rules.prefer.iter().take(CONDITIONS_MAX);
    SoftRuleScore {
        unmet: preferred.fold(0, |bits, condition| (bits << 1) | u32::from(!is_met(conf, condition, node, usage))),
        neighbours: conf.apart_from(&service.name, false).filter(|other| usage.occupies(node, other)).count(),
    }
}

impl Breach<'_> {
    pub fn sentence(self, name: &NodeName) -> Sentence {
        match self {
            Self::Unmet(condition) => {
                sentence!(
                    "{name} does not have the node attribute {condition}, which the service requires",
                    name,
                    condition = condition.text()
                )
            }
            Self::Apart(other) => {
                sentence!("{name} runs {other}, which must not share a node with this service", name, other)
            }
            Self::Full { dimension, needed, free } => free_amount(name, dimension, needed, free),
            Self::Together(other) => {
                sentence!("the service must run on the same node as {other}, which is not on {name}", other, name)
            }
            Self::Stranded(other) => {
                sentence!("the service must run on the same node as {other}, which cannot run on {name}", other, name)
            }
        }
    }

    fn rule(self) -> RuleKind {
        match self {
            Self::Unmet(_) => RuleKind::Require,
            Self::Apart(_) => RuleKind::Apart,
            Self::Full { .. } => RuleKind::Capacity,
            Self::Together(_) | Self::Stranded(_) => RuleKind::Together,
        }
    }
}

fn free_amount(name: &NodeName, dimension: Dimension, needed: u64, free: u64) -> Sentence {
    let needed = dimension.write(needed);
    let free = dimension.write(free);
    match dimension {
        Dimension::Memory => sentence!("free memory on {name}: {free}, needed: {needed}", name, free, needed),
        Dimension::Cpus => sentence!("free processors on {name}: {free}, needed: {needed}", name, free, needed),
    }
}

/// The lines of `clustat --why` for one node.
pub fn tests(conf: &Conf, service: &Service, node: NodeId, usage: &dyn Usage) -> Vec<Test> {
    let Some(name) = conf.node_by_id(node).map(|node| &node.name) else { return Vec::new() };
    let mut tests = Vec::from_iter(super::promotion::test(service, (node, name), usage));
    tests.extend(super::prerequisites::tests(service, (node, name), usage));
    let mut push = |rule, outcome, why| tests.push(Test::Rule { rule, outcome, why });
    for breach in breaches(conf, service, node, usage) {
        push(breach.rule(), TestOutcome::Blocks, breach.sentence(name));
    }
    let has = |it: &Condition| sentence!("{name} has {condition}", name, condition = it.text());
    for condition in service.rules.require.iter().filter(|condition| is_met(conf, condition, node, usage)) {
        push(RuleKind::Require, TestOutcome::Passes, has(condition));
    }
    for dimension in Dimension::ALL {
        let room = balance(conf, &[service], (node, dimension), usage).filter(|(needed, free)| needed <= free);
        if let Some((needed, free)) = room {
            push(RuleKind::Capacity, TestOutcome::Passes, free_amount(name, dimension, needed, free));
        }
    }
    for other in conf.partners(&service.name).map(|it| &it.name).filter(|other| usage.runs(node, other)) {
        push(RuleKind::Together, TestOutcome::Passes, sentence!("{name} runs {other}", name, other));
    }
    for condition in &service.rules.prefer {
        let lacks = || {
            sentence!(
                "{name} does not have the preferred node attribute {condition}",
                name,
                condition = condition.text()
            )
        };
        push(
            RuleKind::Prefer,
            TestOutcome::Told,
            if is_met(conf, condition, node, usage) { has(condition) } else { lacks() },
        );
    }
    for other in conf.apart_from(&service.name, false).filter(|other| usage.occupies(node, other)) {
        push(
            RuleKind::Apart,
            TestOutcome::Told,
            sentence!("{name} runs {other}, which should not share a node with this service", name, other),
        );
    }
    // Two rules can name the same pair.
    tests.dedup();
    tests
}
