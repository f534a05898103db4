//! Placement rules in the simulation: random rules for a configuration, and checks that no rule is broken, no service
//! flaps, and none stays down while a node could run it. The checks do not use the engine's vetoes.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use engine::{Decision, ReplicatedState};
use model::conf::services::placement::Dimension;
use model::conf::types::{Conf, Service};
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::placement::is_allowed;
use model::placement::why::Assumption;
use model::rhel6_text::ServiceState;
use model::status::Command;

use super::checks::goal;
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
struct RuleChecker<'a> {
    state: &'a ReplicatedState,
    conf: &'a Conf,
}

impl RuleChecker<'_> {
    fn owner(&self, service: &ServiceName) -> Option<NodeId> {
        self.state.services.get(service)?.owner
    }

    fn is_on(&self, service: &ServiceName, node: NodeId) -> bool {
        self.state.services.get(service).is_some_and(|it| it.owner == Some(node) || it.migration.arriving == Some(node))
    }

    fn unmet_attribute(&self, service: &Service, id: NodeId) -> Option<String> {
        let node = self.conf.node_by_id(id)?;
        let of_agent =
            |name| self.state.attributes.of_node(&node.name, name).filter(|_| !node.attributes.contains_key(name));
        let unmet = service
            .rules
            .require
            .iter()
            .find(|it| !it.is_met_by(node) && !of_agent(&it.attribute).is_some_and(|value| it.accepts(value)));
        unmet.map(|it| format!("it requires {}", it.text()))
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

    fn shared(&self, service: &Service, node: NodeId) -> Option<String> {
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
        if record.state == ServiceState::Disabled || service.copies {
            return None;
        }
        if record.state != ServiceState::Stopped || record.pause.parked {
            let has_node = self.nodes().any(|node| is_allowed(self.conf, service, node));
            return has_node.then(|| format!("{name} is {}: {}", record.state.name(), record.reason.text()));
        }
        let is_started = |other| goal::is_up(self.state, other);
        // Other modes of the simulator check these.
        let is_plain = service.needs.is_empty() && service.database.is_none() && record.round.tried.is_empty();
        let is_crowded = |node: NodeId| {
            let mut others = self.conf.services.iter().filter(|other| self.is_on(&other.name, node));
            others.any(|other| other.exclusive > 0 || service.exclusive > 0)
        };
        let gives_way = |other: &&ServiceName| self.conf.precedence(other) > self.conf.precedence(name);
        let could_run = |node: &NodeId| {
            is_allowed(self.conf, service, *node)
                && (!service.promotes() || goal::keeps_ready(self.state, self.conf, name, *node))
                && !is_crowded(*node)
                && self.unfit(service, *node).or_else(|| self.split(service, *node)).is_none()
                && self.neighbours(service, *node).iter().all(gives_way)
        };
        let node = self.nodes().find(could_run).filter(|_| is_plain && service.depend.iter().all(is_started))?;
        Some(format!("{name} stays down, but n{node} could run it"))
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.state.members.keys().copied().filter(|node| !self.state.standby.contains(node))
    }
}

/// The rule that a decision would break.
pub(crate) fn broken_by(state: &ReplicatedState, conf: &Conf, decision: &Decision) -> Option<String> {
    let (Decision::Start { service, on, .. } | Decision::Migrate { service, to: on, .. }) = decision else {
        return None;
    };
    let (judge, service) = (RuleChecker { state, conf }, conf.service(service).filter(|it| conf.has_rules(&it.name))?);
    // Guests that are kept together migrate one after the other.
    let split = || judge.split(service, *on).filter(|_| matches!(decision, Decision::Start { .. }));
    let why = judge.unfit(service, *on).or_else(|| judge.shared(service, *on)).or_else(split)?;
    Some(format!("{} is placed on n{on}, but {why}", service.name))
}

/// What is wrong with a service that has rules, if the cluster is at rest.
pub(crate) fn wrong_at_rest(state: &ReplicatedState, conf: &Conf, service: &Service) -> Option<String> {
    RuleChecker { state, conf }.wrong_at_rest(service)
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
        while self.violation.is_none() && self.now < since + REST_MS {
            self.step();
            let Some(state) = self.first_state() else { break };
            let is_busy = |it: &engine::ServiceRecord| {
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
            if let Some(wrong) = flaps.or_else(|| wrong_at_rest(&after, &conf, service)) {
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
