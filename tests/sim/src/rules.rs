//! Placement rules in the simulation: random rules for a configuration, and checks that no rule is broken, no service
//! flaps, and none stays down while a node could run it. The checks do not use the engine's vetoes.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use engine::{AfterStop, Decision, ReplicatedState, ServiceRecord};
use model::conf::services::placement::{Condition, Dimension};
use model::conf::types::{Conf, Service};
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::placement::is_allowed;
use model::placement::why::Assumption;
use model::rhel6_text::ServiceState;
use model::status::Command;

use crate::conf::{BASE, STORE, ServiceSpec, Spec};
use crate::databases::DATABASE;
use crate::rng::Rng;
use crate::sim::Sim;

/// The cluster is at rest after this long without a decision. Agents take up to 3 s for each resource.
const REST_MS: u64 = 15_000;

/// One request may start a service this often: for its own move, and for those of the services that it depends on.
const STARTS_MAX: u64 = 3;

/// A move has four changes of state, and a prepared one has two more.
const EPOCHS_PER_START: u64 = 6;

/// Adds the rules of a seed to a rendered configuration.
pub(crate) fn add(text: &mut String, spec: &Spec, seed: u64) {
    let rng = &mut Rng::new(seed);
    for node in 1..=spec.nodes {
        let limits = [" memory=\"4G\"", " memory=\"6G\" cpus=\"3\"", " memory=\"8G\"", ""][rng.index(4)];
        let (site, gpus) = (["east", "west"][rng.index(2)], rng.below(3));
        let attributes =
            format!("<attribute name=\"site\" value=\"{site}\"/><attribute name=\"gpus\" value=\"{gpus}\"/>");
        *text = text.replace(&format!("nodeid=\"{node}\">"), &format!("nodeid=\"{node}\"{limits}>{attributes}"));
    }
    // The service `STORE` can gain and lose its copies.
    let mut owned: Vec<&ServiceSpec> = spec.services.iter().filter(|it| ![STORE, BASE].contains(&&*it.name)).collect();
    let database = spec.database.as_ref().map(|_| ServiceSpec { name: DATABASE.to_owned(), ..ServiceSpec::default() });
    if let Some(database) = &database {
        owned.insert(rng.index(owned.len()), database);
    }
    let base = format!("<script name=\"{BASE}\"");
    if text.contains(&base) && rng.clone().chance(500) {
        *text = text.replace(&base, &format!("<require attribute=\"site\" equals=\"east\"/>{base}"));
    }
    for (index, service) in owned.iter().enumerate() {
        add_to_service(text, service, &owned[..index], rng);
    }
    let lists = draw_lists(&owned, rng);
    *text = text.replace("</rm>", &format!("{lists}</rm>"));
}

fn add_to_service(text: &mut String, service: &ServiceSpec, earlier: &[&ServiceSpec], rng: &mut Rng) {
    let tag = if service.machine { "vm" } else { "service" };
    let Some(start) = text.find(&format!("<{tag} name=\"{}\"", service.name)) else { return };
    let Some(end) = text[start..].find('>').map(|length| start + length) else { return };
    let mut head = text[start..end].to_owned();
    // Writing to a String cannot fail.
    if rng.chance(450) {
        let _ = write!(head, " memory=\"{}G\" cpus=\"{}\"", 1 + rng.below(4), rng.below(3));
    }
    for (attribute, permille) in [("after", 250), ("depend", if service.depend.is_none() { 120 } else { 0 })] {
        if let Some(first) = rng.pick(earlier).map(|it| it.full_name()).filter(|_| rng.chance(permille)) {
            let _ = write!(head, " {attribute}=\"{first} {}\"", earlier[rng.index(earlier.len())].full_name());
        }
    }
    if rng.chance(100) {
        head = head.replace(&format!("recovery=\"{}\"", service.recovery), "recovery=\"fence\"");
    }
    head.push('>');
    for (kind, permille) in [("require", 150), ("prefer", 250), ("prefer", 100)] {
        let tests = ["site\" equals=\"east", "site\" equals=\"west", "gpus\" at_least=\"1"];
        if rng.chance(permille) {
            let _ = write!(head, "<{kind} attribute=\"{}\"/>", tests[rng.index(3)]);
        }
    }
    text.replace_range(start..=end, &head);
}

fn draw_lists(services: &[&ServiceSpec], rng: &mut Rng) -> String {
    let mut groups: BTreeMap<ServiceName, u64> = BTreeMap::new();
    let mut text = String::new();
    for number in 0..rng.below(6) {
        let (is_together, mut names) = (rng.chance(350), Vec::<ServiceName>::new());
        for _ in 0..2 + rng.below(3) {
            let Some(service) = rng.pick(services) else { continue };
            let (name, group) = (service.full_name(), groups.get(&service.full_name()));
            let contradicts = match group {
                Some(_) => is_together || names.iter().any(|other| groups.get(other) == group),
                None => is_together && (service.exclusive > 0 || service.name == DATABASE),
            };
            if !contradicts && !names.contains(&name) {
                names.push(name);
            }
        }
        let is_named = |line: &str| names.iter().filter(|name| line.contains(&format!("{name} "))).count() > 1;
        if names.len() < 2 || (is_together && text.lines().any(is_named)) {
            continue;
        }
        let list = names.iter().fold(String::new(), |list, name| format!("{list}{name} "));
        // Writing to a String cannot fail.
        if is_together {
            groups.extend(names.into_iter().map(|name| (name, number)));
            let _ = writeln!(text, "<together services=\"{list}\"/>");
        } else {
            let _ = writeln!(text, "<apart services=\"{list}\" always=\"{}\"/>", u8::from(rng.chance(550)));
        }
    }
    text
}

/// The rules of a configuration, applied to the owners in a state.
pub(crate) struct RuleChecker<'a> {
    pub(crate) state: &'a ReplicatedState,
    pub(crate) conf: &'a Conf,
    /// A service is also on the nodes to which it may be moving.
    counts_moves: bool,
}

impl<'a> RuleChecker<'a> {
    pub(crate) fn of(state: &'a ReplicatedState, conf: &'a Conf) -> Self {
        Self { state, conf, counts_moves: false }
    }

    pub(crate) fn counting_moves(state: &'a ReplicatedState, conf: &'a Conf) -> Self {
        Self { state, conf, counts_moves: true }
    }
}

impl RuleChecker<'_> {
    fn owner(&self, service: &ServiceName) -> Option<NodeId> {
        self.state.services.get(service)?.owner
    }

    fn is_on(&self, service: &ServiceName, node: NodeId) -> bool {
        self.state.services.get(service).is_some_and(|it| {
            it.owner == Some(node)
                || it.migration.arriving == Some(node)
                || (self.counts_moves && may_move_to(it, node))
        })
    }

    fn meets(&self, condition: &Condition, id: NodeId) -> bool {
        self.conf.node_by_id(id).is_none_or(|node| {
            let name = &condition.attribute;
            let of_agent =
                self.state.attributes.of_node(&node.name, name).filter(|_| !node.attributes.contains_key(name));
            condition.is_met_by(node) || of_agent.is_some_and(|value| condition.accepts(value))
        })
    }

    fn unmet_attribute(&self, service: &Service, id: NodeId) -> Option<String> {
        service.rules.require.iter().find(|it| !self.meets(it, id)).map(|it| format!("it requires {}", it.text()))
    }

    /// Whether the node has another service, and one of the two is exclusive.
    pub(crate) fn is_crowded(&self, service: &Service, node: NodeId) -> bool {
        let mut others = self.conf.services.iter().filter(|it| it.name != service.name && self.is_on(&it.name, node));
        others.any(|other| other.exclusive > 0 || service.exclusive > 0)
    }

    /// Whether the rules allow a start on the node, once the services that must give way have left it.
    pub(crate) fn lets_start(&self, service: &Service, node: NodeId) -> bool {
        let gives_way = |other: &&ServiceName| self.conf.precedence(other) > self.conf.precedence(&service.name);
        self.unfit(service, node).or_else(|| self.split(service, node)).is_none()
            && self.neighbours(service, node).iter().all(gives_way)
    }

    /// Whether a rule other than `<together>` excludes the node, or rates it lower than `chosen`.
    pub(crate) fn keeps_away(&self, service: &Service, node: NodeId, chosen: NodeId) -> bool {
        let demerits = |id: NodeId| {
            let unmet = Vec::from_iter(service.rules.prefer.iter().map(|it| !self.meets(it, id)));
            (unmet, self.conf.apart_from(&service.name, false).filter(|other| self.is_on(other, id)).count())
        };
        // An earlier service that is about to start may need the node.
        let may_claim = |other: &ServiceName| {
            self.conf.precedence(other) < self.conf.precedence(&service.name)
                && self
                    .state
                    .services
                    .get(other)
                    .is_some_and(|it| it.owner.is_none() && it.state != ServiceState::Disabled)
        };
        self.unfit(service, node).or_else(|| self.shared(service, node)).is_some()
            || demerits(node) > demerits(chosen)
            || self.conf.apart_from(&service.name, true).any(may_claim)
    }

    /// The services on the node that must be apart from this one.
    fn neighbours(&self, service: &Service, node: NodeId) -> Vec<&ServiceName> {
        let rules = self.conf.apart.iter().filter(|rule| rule.always && rule.services.contains(&service.name));
        rules
            .flat_map(|rule| &rule.services)
            .filter(|other| **other != service.name && self.is_on(other, node))
            .collect()
    }

    fn overflow(&self, service: &Service, id: NodeId) -> Option<String> {
        let is_full = |dimension: &Dimension| {
            let there = self.conf.services.iter().filter(|it| it.name == service.name || self.is_on(&it.name, id));
            let limit = self.conf.node_by_id(id).and_then(|node| node.capacity.of(*dimension));
            service.rules.demand.of(*dimension).is_some_and(|needed| needed > 0)
                && limit.is_some_and(|limit| there.filter_map(|it| it.rules.demand.of(*dimension)).sum::<u64>() > limit)
        };
        Dimension::ALL.into_iter().find(is_full).map(|dimension| format!("{} is exhausted", dimension.name()))
    }

    fn split(&self, service: &Service, node: NodeId) -> Option<String> {
        let group = self.conf.together.iter().find(|group| group.contains(&service.name))?;
        let is_elsewhere =
            |it: &&ServiceName| **it != service.name && self.owner(it).is_some() && !self.is_on(it, node);
        group.iter().find(is_elsewhere).map(|other| format!("{other} is on another node"))
    }

    pub(crate) fn shared(&self, service: &Service, node: NodeId) -> Option<String> {
        self.neighbours(service, node).first().map(|other| format!("{other} is there"))
    }

    /// Why the node cannot take the service, apart from `<apart>` and `<together>`.
    fn unfit(&self, service: &Service, node: NodeId) -> Option<String> {
        self.unmet_attribute(service, node).or_else(|| self.overflow(service, node))
    }

    /// What is wrong with a service in a cluster at rest.
    fn wrong_at_rest(&self, service: &Service) -> Option<String> {
        let (name, record) = (&service.name, self.state.services.get(&service.name)?);
        if record.frozen || self.state.locked {
            return Some(format!("{name} is still frozen or locked"));
        }
        if let Some(owner) = record.owner.filter(|_| record.state == ServiceState::Started) {
            let broken = self.unmet_attribute(service, owner).or_else(|| self.shared(service, owner));
            return broken
                .or_else(|| self.split(service, owner))
                .map(|why| format!("{name} runs on n{owner}, but {why}"));
        }
        let is_settled =
            record.state == ServiceState::Disabled || (record.state == ServiceState::Stopped && !record.pause.parked);
        let has_node = self.nodes().any(|node| is_allowed(self.conf, service, node));
        (!is_settled && !service.copies && has_node)
            .then(|| format!("{name} is {}: {}", record.state.name(), record.reason.text()))
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.state.members.keys().copied().filter(|node| !self.state.standby.contains(node))
    }
}

/// Whether a request, a decision or its recovery leads the service to this node.
fn may_move_to(record: &ServiceRecord, node: NodeId) -> bool {
    let is_requested = match record.order.as_ref().map(|order| &order.request.command) {
        Some(Command::Relocate { to: Some(to), .. } | Command::Migrate { to, .. }) => to.0 == format!("n{node}"),
        _ => false,
    };
    let is_decided = match record.state {
        ServiceState::Stopping => record.stop.after == AfterStop::Relocate { to: Some(node) },
        ServiceState::Recovering => [record.round.prefer, record.round.avoid, record.last_owner].contains(&Some(node)),
        _ => false,
    };
    is_requested || is_decided || record.copies.next.is_some_and(|next| next.on == node)
}

/// The rule that a decision would break.
pub(crate) fn broken_by(state: &ReplicatedState, conf: &Conf, decision: &Decision) -> Option<String> {
    let (Decision::Start { service, on, .. } | Decision::Migrate { service, to: on, .. }) = decision else {
        return None;
    };
    let (judge, service) = (RuleChecker::of(state, conf), conf.service(service).filter(|it| conf.has_rules(&it.name))?);
    // Guests that are kept together migrate one after the other.
    let split = || judge.split(service, *on).filter(|_| matches!(decision, Decision::Start { .. }));
    let why = judge.unfit(service, *on).or_else(|| judge.shared(service, *on)).or_else(split)?;
    Some(format!("{} is placed on n{on}, but {why}", service.name))
}

/// What is wrong with a service that has rules, if the cluster is at rest.
pub(crate) fn wrong_at_rest(state: &ReplicatedState, conf: &Conf, service: &Service) -> Option<String> {
    RuleChecker::of(state, conf).wrong_at_rest(service)
}

impl Sim {
    fn first_state(&self) -> Option<&ReplicatedState> {
        self.daemon(NodeId(1))?.engine.replicated()
    }

    /// In a healthy cluster: puts a node in standby, brings it back, and rebalances.
    pub(crate) fn exercise_rules(&mut self) {
        let node = NodeName(format!("n{}", 1 + self.rng.index(self.nodes.len())));
        self.send_and_rest(Vec::new());
        self.send_and_rest(vec![Command::Standby { node: node.clone() }]);
        self.send_and_rest(vec![Command::Unstandby { node }]);
        let Some(daemon) = self.daemon(NodeId(1)) else { return };
        let prediction = daemon.engine.predict(Time(self.now), &Assumption::Rebalance);
        let requests = prediction.requests();
        self.send_and_rest(requests.clone());
        for request in requests {
            let (Command::Relocate { service, to: Some(to) } | Command::Migrate { service, to }) = request else {
                continue;
            };
            let owner = self.first_state().and_then(|state| state.services.get(&service)?.owner);
            if owner.is_none_or(|owner| to.0 != format!("n{owner}")) {
                self.violate(|| format!("a rebalance shows that {service} moves to {to}, but it is on {owner:?}"));
            }
        }
    }

    fn send_and_rest(&mut self, commands: Vec<Command>) {
        let Some(before) = self.first_state().cloned() else { return };
        for command in commands {
            self.request(NodeId(1), command);
        }
        let (mut decided, mut since, until) = (before.decided, self.now, self.now + 40 * REST_MS);
        let (mut maintained, mut has_waited) = (self.now, false);
        while self.violation.is_none() && self.now < since + REST_MS {
            self.step();
            // A move can free the only node for which an operator can accept a loss.
            if self.now >= maintained + REST_MS / 3 {
                let requests = self.asked.len();
                self.maintain_database();
                maintained = self.now;
                if self.asked.len() != requests && !std::mem::replace(&mut has_waited, true) {
                    since = self.now;
                }
            }
            let Some(state) = self.first_state() else { break };
            let is_busy = |it: &ServiceRecord| {
                !matches!(it.state, ServiceState::Started | ServiceState::Stopped | ServiceState::Disabled)
            };
            if state.decided != decided || state.services.values().any(is_busy) {
                (decided, since) = (state.decided, self.now);
            }
            if self.now > until {
                self.violate(|| "the services do not come to rest".to_owned());
            }
        }
        let Some(after) = self.first_state().cloned() else { return };
        let Some(conf) = self.conf(&after.conf) else { return };
        for service in &conf.services {
            if self.has_lost_all_copies(&conf, service) {
                continue;
            }
            let epoch = |state: &ReplicatedState| state.services.get(&service.name).map_or(0, |record| record.epoch.0);
            let changes = epoch(&after).saturating_sub(epoch(&before));
            let flaps =
                (changes > STARTS_MAX * EPOCHS_PER_START).then(|| format!("{} changed {changes} times", service.name));
            let wrong = flaps.or_else(|| wrong_at_rest(&after, &conf, service));
            if let Some(wrong) = wrong.or_else(|| self.needless_outage(&after, &conf, service)) {
                self.violate(|| wrong);
            }
        }
    }
}

/// Adds this many rules of all kinds to a configuration of `conf::of_size`. All services can still run.
pub fn add_many(text: &str, services: u32, rules: u32) -> String {
    let mut text = text.replace("<clusternode ", "<clusternode memory=\"1T\" ");
    text = text.replace("<fence>", "<attribute name=\"site\" value=\"east\"/><fence>");
    let mut lists = String::new();
    for number in 0..rules {
        let (first, second) = (2 * number % services, (2 * number + 1) % services);
        let start = format!("<service name=\"s{second}\"");
        let condition = |kind: &str| format!("<{kind} attribute=\"site\" equals=\"east\"/><script name=\"s{second}\"");
        let script = format!("<script name=\"s{second}\"");
        match number % 7 {
            0 => lists += &format!("<apart services=\"s{first} s{second}\" always=\"1\"/>"),
            1 => lists += &format!("<apart services=\"s{first} s{second}\"/>"),
            2 => lists += &format!("<together services=\"s{first} s{second}\"/>"),
            3 => text = text.replace(&start, &format!("{start} after=\"s{first}\"")),
            4 => text = text.replace(&start, &format!("{start} memory=\"2G\"")),
            5 => text = text.replace(&script, &condition("require")),
            _ => text = text.replace(&script, &condition("prefer")),
        }
    }
    text.replace("</rm>", &format!("{lists}</rm>"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_rules_are_valid_and_of_every_kind() {
        let mut all = String::new();
        for seed in 0..200 {
            let spec = Spec { rules: Some(seed), ..Spec::draw(&mut Rng::new(seed)) };
            let text = spec.render(false).text;
            let loaded = model::conf::load(&text);
            assert!(!loaded.has_errors(), "{text}\n{:?}", loaded.findings);
            all += &text;
        }
        for rule in ["always=\"1\"", "always=\"0\"", "<together", "<require", "<prefer", " after=", "\"fence\""] {
            assert!(all.matches(rule).count() >= 20, "{rule}: {}", all.matches(rule).count());
        }
    }
}
