//! Checks of the placement rules (`services::placement`): invalid values, rules that contradict each other, and rules
//! that no node can meet.

use std::collections::{BTreeMap, BTreeSet};

use crate::agents::mapping;
use crate::conf::check::{Context, Rule, as_written};
use crate::conf::document::ElementId;
use crate::conf::finding::{ConfLocation, short};
use crate::conf::services::placement::{
    APART, ATTRIBUTE, ApartRule, CONDITIONS_MAX, Condition, Dimension, PREFER, REQUIRE, SERVICES_MAX, TOGETHER, lists,
    service_elements, write_names,
};
use crate::conf::services::placement_index::{Edge, sort};
use crate::conf::services::start_order;
use crate::conf::types::{Conf, Node, Recovery, Service};
use crate::ids::{NodeName, ServiceName};
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] =
    &[check_amounts, check_conditions, check_services, check_loops, check_lists, check_together, check_nodes_suffice];

/// With more nodes, the rules are not compared with the nodes.
const NODES_MAX: usize = 64;

fn located<'a>(ctx: &Context<'a>) -> Vec<(ElementId, &'a Service)> {
    let Some(conf) = &ctx.reading.conf else { return Vec::new() };
    let elements = service_elements(ctx.document).into_iter();
    elements.filter_map(|(element, name)| Some((element, conf.service(&name)?))).collect()
}

fn rules(ctx: &Context<'_>, conf: &Conf, kind: &str) -> Vec<(ElementId, ApartRule)> {
    if conf.apart.is_empty() && conf.together.is_empty() {
        return Vec::new();
    }
    lists(ctx.document, kind, &conf.services.iter().map(|service| service.name.clone()).collect())
}

fn check_amounts(ctx: &mut Context<'_>) {
    let nodes = ctx.document.select("/cluster/clusternodes/clusternode");
    for &node in &nodes {
        let attributes: Vec<ElementId> = ctx.document.children_named(node, ATTRIBUTE).collect();
        ctx.check_names("node attribute", &attributes, "name", as_written);
    }
    for element in nodes.into_iter().chain(super::domains_and_services::services(ctx)) {
        for dimension in Dimension::ALL {
            let name = dimension.name();
            if let Some(value) = ctx.text(element, name).filter(|value| dimension.parse(value).is_none()) {
                let text = sentence!("{name}=\"{value}\" is not a valid amount", name, value = short(value));
                ctx.error("amount-invalid", ctx.document.attribute_place(element, name), text, dimension.hint());
            }
        }
    }
}

fn check_conditions(ctx: &mut Context<'_>) {
    let document = ctx.document;
    for (service, _) in service_elements(document) {
        for kind in [REQUIRE, PREFER] {
            for (count, element) in document.children_named(service, kind).enumerate() {
                let condition = Condition::read(document, element);
                let (text, hint) = match (&condition.equals, ctx.text(element, "at_least")) {
                    _ if count == CONDITIONS_MAX => (
                        sentence!("a service can have at most {max} <{kind}>", max = CONDITIONS_MAX, kind),
                        sentence!("remove some of them"),
                    ),
                    (None, None) | (Some(_), Some(_)) => (
                        sentence!("<{kind}> must have exactly one of the attributes equals and at_least", kind),
                        sentence!("set exactly one of them"),
                    ),
                    (None, Some(text)) if condition.at_least.is_none() => (
                        sentence!("{name}=\"{text}\" is not a valid number", name = "at_least", text = short(text)),
                        sentence!("enter a whole number without a unit"),
                    ),
                    _ => continue,
                };
                ctx.error("condition-invalid", document.place(element), text, hint);
            }
        }
    }
}

fn report_unknown(ctx: &mut Context<'_>, conf: &Conf, names: &[ServiceName], place: impl Fn() -> ConfLocation) {
    for name in names.iter().take(SERVICES_MAX).filter(|name| conf.service(name).is_none()) {
        let known = conf.services.iter().map(|service| service.name.as_str());
        let guest = ServiceName::from(format!("vm:{}", name.bare()));
        let meant = if conf.service(&guest).is_some() { &guest } else { name };
        let hint = ctx.suggest("write a service as NAME, a virtual machine as vm:NAME", meant.as_str(), known);
        ctx.error("unknown-reference", place(), sentence!("{depend} does not exist", depend = name), hint);
    }
}

fn check_services(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let document = ctx.document;
    let unfenced = conf.nodes.iter().find(|node| node.methods.is_empty());
    for (element, service) in located(ctx) {
        let name = &service.name;
        report_unknown(ctx, conf, &service.rules.after, || document.attribute_place(element, "after"));
        let fences = service.recovery == Recovery::Fence;
        if service.copies && (fences || is_placed_by_rules(conf, service)) {
            let text =
                sentence!("{name} runs on every node and cannot have placement rules other than <require>", name);
            let hint =
                sentence!("remove the copies attribute, or use a failover domain instead of the placement rules");
            ctx.error("copies-invalid", document.attribute_place(element, "copies"), text, hint);
        } else if let Some(node) = unfenced.filter(|_| fences) {
            let text =
                sentence!("{name} has recovery=\"fence\", but {node} has no fence method", name, node = node.name);
            let hint =
                sentence!("add a fence method; until you do, the service is relocated when it fails on that node");
            ctx.warning("recovery-unfenced", document.attribute_place(element, "recovery"), text, hint);
        }
    }
}

/// Whether the service has a rule that only makes sense for one owner.
fn is_placed_by_rules(conf: &Conf, service: &Service) -> bool {
    let name = &service.name;
    let rules = &service.rules;
    let mut others = conf.apart_from(name, true).chain(conf.apart_from(name, false));
    !(rules.after.is_empty() && rules.prefer.is_empty() && rules.demand.is_empty())
        || others.next().is_some()
        || conf.partners(name).next().is_some()
}

/// The services that wait for themselves through others.
pub(super) fn in_loops(conf: &Conf, with_after: bool) -> BTreeSet<&ServiceName> {
    let positions: BTreeMap<&ServiceName, usize> = conf.services.iter().map(|it| &it.name).zip(0..).collect();
    let mut edges: Vec<Edge> = Vec::new();
    for (at, service) in conf.services.iter().enumerate() {
        let after = service.rules.after.iter().filter(|_| with_after);
        let earlier = service.depend.iter().chain(&service.needs).chain(after);
        edges.extend(earlier.filter_map(|name| Some((*positions.get(name)?, at))));
    }
    let reversed: Vec<Edge> = edges.iter().map(|(first, second)| (*second, *first)).collect();
    let free: BTreeSet<usize> = [edges, reversed].iter().flat_map(|it| sort(conf.services.len(), it, &[])).collect();
    conf.services.iter().enumerate().filter(|(at, _)| !free.contains(at)).map(|(_, it)| &it.name).collect()
}

fn check_loops(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    if conf.services.iter().all(|service| service.rules.after.is_empty()) {
        return;
    }
    let loops = in_loops(conf, true);
    for (element, service) in located(ctx) {
        if loops.contains(&service.name) && service.rules.after.iter().any(|other| loops.contains(other)) {
            let text = sentence!(
                "{name} is set to start after another service, which in turn waits for it",
                name = service.name
            );
            let hint = sentence!("remove one service from the after or depend attribute to break the loop");
            ctx.error("dependency-circle", ctx.document.attribute_place(element, "after"), text, hint);
        }
    }
}

fn check_lists(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let document = ctx.document;
    for kind in [APART, TOGETHER] {
        for (element, rule) in rules(ctx, conf, kind) {
            let place = || document.attribute_place(element, "services");
            report_unknown(ctx, conf, &rule.services, place);
            if !(2..=SERVICES_MAX).contains(&rule.services.len()) {
                let text =
                    sentence!("<{kind}> must list between 2 and {max} different services", kind, max = SERVICES_MAX);
                ctx.error("rule-invalid", place(), text, sentence!("correct the list or remove the rule"));
            } else if kind == APART {
                check_apart(ctx, conf, element, &rule);
            }
        }
    }
}

fn check_apart(ctx: &mut Context<'_>, conf: &Conf, element: ElementId, rule: &ApartRule) {
    let document = ctx.document;
    let place = || document.attribute_place(element, "services");
    let names: BTreeSet<&ServiceName> = rule.services.iter().collect();
    let joined = rule.services.iter().find_map(|first| {
        conf.partners(first).find(|second| names.contains(&second.name)).map(|second| (first, &second.name))
    });
    if let Some((first, second)) = joined {
        let text = sentence!(
            "one rule requires {first} and {second} to run on the same node, and another on different nodes",
            first,
            second
        );
        return ctx.error("rules-contradict", place(), text, sentence!("remove one of the two rules"));
    }
    let is_overruled = |pair: &&[ServiceName]| {
        pair.iter().all(|name| conf.service(name).is_some()) && conf.precedence(&pair[0]) > conf.precedence(&pair[1])
    };
    if let Some([first, second]) = rule.services.windows(2).find(is_overruled) {
        let text = sentence!(
            "{second} takes precedence over {first} despite the order in this rule, because other rules or \
                 dependencies put {second} first",
            first,
            second
        );
        ctx.warning("rules-contradict", place(), text, sentence!("change the order of the services in the rule"));
    }
}

fn check_together(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let mut seen = BTreeSet::new();
    for (element, rule) in rules(ctx, conf, TOGETHER) {
        for service in rule.services.iter().filter_map(|name| conf.service(name)) {
            let name = &service.name;
            let (text, hint) = if !seen.insert(name) {
                (sentence!("{name} is in more than one <together>", name), sentence!("merge the rules into one"))
            } else if service.exclusive > 0 {
                (
                    sentence!("{name} is exclusive and cannot share a node", name),
                    sentence!("remove the exclusive service from the <together> rule"),
                )
            } else if service.database.is_some() {
                let text = sentence!(
                    "{name} contains a replicated database, so it cannot move together with other services",
                    name
                );
                (text, sentence!("add the resources of the other services to {name}", name))
            } else {
                continue;
            };
            ctx.error("rules-contradict", ctx.document.attribute_place(element, "services"), text, hint);
        }
    }
}

/// The nodes that could run services if they ran nothing else.
struct EligibleNodes<'a> {
    conf: &'a Conf,
    /// The nodes of each restricted failover domain.
    domains: BTreeMap<&'a str, BTreeSet<&'a NodeName>>,
    /// An agent that sets attributes is configured.
    has_setters: bool,
}

impl<'a> EligibleNodes<'a> {
    fn of(conf: &'a Conf) -> Self {
        let restricted = conf.domains.iter().filter(|domain| domain.restricted);
        let domains = restricted.map(|it| (it.name.as_str(), it.nodes.iter().map(|(name, _)| name).collect()));
        let has_setters = conf.services.iter().flat_map(start_order::start_order).any(mapping::uses_crm_tools);
        Self { conf, domains: domains.collect(), has_setters }
    }

    fn allows(&self, node: &Node, services: &[&Service]) -> bool {
        let allows = |service: &&Service| {
            let domain = service.domain.as_ref().and_then(|name| self.conf.domain(name));
            domain.and_then(|it| self.domains.get(it.name.as_str())).is_none_or(|nodes| nodes.contains(&node.name))
                && service.rules.require.iter().all(|condition| self.may_meet(node, condition))
        };
        let fits = |dimension| {
            let needed: u64 = services.iter().filter_map(|service| service.rules.demand.of(dimension)).sum();
            node.capacity.of(dimension).is_none_or(|limit| needed <= limit)
        };
        services.iter().all(allows) && Dimension::ALL.into_iter().all(fits)
    }

    /// Agents can set the attributes that cluster.conf does not.
    fn may_meet(&self, node: &Node, condition: &Condition) -> bool {
        condition.is_met_by(node) || (self.has_setters && !node.attributes.contains_key(&condition.attribute))
    }

    fn has_none(&self, services: &[&Service]) -> bool {
        !self.conf.nodes.iter().any(|node| self.allows(node, services))
    }
}

/// Warnings, so that they do not prevent the removal of a node.
fn check_nodes_suffice(ctx: &mut Context<'_>) {
    let Some(conf) = ctx.reading.conf.as_ref().filter(|conf| (1..=NODES_MAX).contains(&conf.nodes.len())) else {
        return;
    };
    let document = ctx.document;
    let homes = EligibleNodes::of(conf);
    let hint = || {
        sentence!(
            "check that at least one node satisfies the service's failover domain, <require> rules, memory and cpus"
        )
    };
    for (element, service) in located(ctx).into_iter().filter(|(_, service)| !service.rules.is_empty()) {
        let name = &service.name;
        if homes.has_none(&[service]) {
            ctx.warning("rule-unmet", document.place(element), sentence!("no node can run {name}", name), hint());
        }
        for unmet in service.rules.prefer.iter().filter(|it| !conf.nodes.iter().any(|node| homes.may_meet(node, it))) {
            let text =
                sentence!("{name} prefers nodes with {condition}, but no node matches", name, condition = unmet.text());
            ctx.warning(
                "rule-unmet",
                document.place(element),
                text,
                sentence!("give at least one node a matching node attribute"),
            );
        }
    }
    for kind in [APART, TOGETHER] {
        for (element, rule) in rules(ctx, conf, kind).into_iter().filter(|(_, it)| it.services.len() <= SERVICES_MAX) {
            let all: Vec<&Service> = rule.services.iter().filter_map(|name| conf.service(name)).collect();
            let count = conf.nodes.iter().filter(|node| all.iter().any(|one| homes.allows(node, &[*one]))).count();
            let services = write_names(&rule.services);
            if kind == TOGETHER && homes.has_none(&all) {
                let text = sentence!("no node can run all of {services}", services);
                ctx.warning("rules-contradict", document.place(element), text, hint());
            } else if kind == APART && rule.always && count < all.len() {
                let text = sentence!(
                    "there are not enough suitable nodes to run each of {services} on a different node",
                    services
                );
                ctx.warning(
                    "rules-contradict",
                    document.place(element),
                    text,
                    sentence!("add a node, or remove the always attribute from the rule"),
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::conf::{Severity, load};

    /// The findings that services and rules add to a cluster of two nodes with the services a, b, c and vm:g.
    fn found(more: &str) -> Vec<String> {
        let findings = |more: &str| {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes>\
                 <clusternode name='n1' nodeid='1' memory='8G' cpus='4'><attribute name='site' value='East'/></clusternode>\
                 <clusternode name='n2' nodeid='2' memory='4G' cpus='4'><attribute name='gpus' value='2'/></clusternode>\
                 </clusternodes><rm><service name='a'/><service name='b'/><service name='c'/>\
                 <vm name='g' xmlfile='/g' memory='6G'/>{more}</rm></cluster>"
            );
            let all = load(&text).findings.into_iter().filter(|it| it.severity != Severity::Info);
            all.map(|it| format!("{:?}: {}", it.severity, it.text)).collect::<Vec<_>>()
        };
        let before = findings("");
        assert!(before.iter().all(|it| !it.contains("attribute") && !it.contains("memory")), "{before:?}");
        findings(more).into_iter().filter(|it| !before.contains(it)).collect()
    }

    #[test]
    fn valid_rules_have_no_findings() {
        let rules = "<apart services='a b' always='1'/><apart services='a,c'/><together services='c vm:g'/>\
            <service name='d' after='a, b' depend='c vm:g' cpus='4'><require attribute='site' equals='east'/></service>\
            <vm name='h' xmlfile='/h' after='a'><prefer attribute='gpus' at_least='2'/></vm>";
        assert_eq!(found(rules), [""; 0]);
    }

    #[test]
    fn invalid_and_contradicting_rules_are_reported() {
        for (more, expected) in [
            ("<apart services='a a'/>", "Error: <apart> must list between 2 and 64 different services"),
            ("<apart services='a g'/>", "Error: service:g does not exist"),
            ("<service name='d' after='x'/>", "Error: service:x does not exist"),
            ("<service name='d' depend='a x'/>", "Error: service:x does not exist"),
            ("<service name='d' memory='lots'/>", "Error: memory=\"lots\" is not a valid amount"),
            ("<service name='d'><require attribute='site'/></service>", "Error: <require> must have exactly one"),
            ("<service name='d'><require equals='x'/></service>", "Error: <require> has no attribute attribute"),
            ("<service name='d'><require attribute='x' at_least='y'/></service>", "Error: at_least=\"y\" is not"),
            (
                "<apart services='a b'/><together services='b a'/>",
                "Error: one rule requires service:a and service:b to run",
            ),
            ("<together services='a b'/><together services='b c'/>", "Error: service:b is in more than one"),
            ("<service name='d' exclusive='1'/><together services='a d'/>", "Error: service:d is exclusive"),
            ("<service name='d' copies='all'/><apart services='a d'/>", "Error: service:d runs on every node"),
            ("<service name='d' after='e'/><service name='e' depend='a d'/>", "Error: service:d is set to start after"),
            ("<service name='d' depend='a d'/>", "Error: service:d depends on itself"),
            ("<apart services='a b'/><apart services='b a'/>", "Warning: service:a takes precedence over service:b"),
            (
                "<service name='d' depend='a'/><apart services='d a'/>",
                "Warning: service:a takes precedence over service:d",
            ),
            ("<apart services='a b c' always='1'/>", "Warning: there are not enough suitable nodes"),
            ("<service name='d' memory='3G'/><together services='d vm:g'/>", "Warning: no node can run all of"),
            ("<service name='d' memory='9G'/>", "Warning: no node can run service:d"),
            ("<service name='d'><prefer attribute='gpus' at_least='3'/></service>", "Warning: service:d prefers"),
            ("<service name='d' recovery='fence'/>", "Warning: service:d has recovery=\"fence\", but n1 has no"),
        ] {
            assert!(found(more).iter().any(|it| it.starts_with(expected)), "{more}: {:?}", found(more));
        }
    }
}
