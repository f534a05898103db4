//! Checks during the simulation that status output (`clustat`, `clustat --why`) agrees with the engines' actions.

use engine::{Decision, Message, why};
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::placement::why::{Assumption, NodeEligibility, Test, TestOutcome};
use model::rhel6_text::ServiceState;
use model::status::{AddressReason, ClusterStatus, CopyStatus, Fact, FactKind, Reason, ServiceStatus, legacy_texts};

use super::excuses::Excuse;
use super::progress;
use crate::sim::Sim;

/// Status output is checked once per this many group events. A check takes longer than most events, and much longer
/// with many services.
const LOOK_EVERY: u64 = 16;

impl Sim {
    /// If a node decides to start a service, its own explanation must allow the service on the target node.
    pub(crate) fn check_reasons(&mut self, id: NodeId, message: &Message) {
        let Message::Decide(decide) = message else { return };
        self.note_placement(id, &decide.decision);
        let Decision::Start { service, on, epoch } = &decide.decision else { return };
        self.note_decided_start(id, service, (*on, *epoch));
        self.note_decided_promotion(id, service, *on);
        let Some(daemon) = self.daemon(id) else { return };
        let Some(explanation) = daemon.engine.explain(self.time_on(id), service) else {
            return self.violate(|| format!("n{id} starts {service} and cannot explain it"));
        };
        let there = explanation.nodes.iter().find(|node| node.node.0 == format!("n{on}"));
        let candidate = there.is_some_and(|node| matches!(node.verdict, NodeEligibility::Candidate { .. }));
        // A node without a carrier is the last resort, when other starts of the same plan have taken the better ones.
        let lacks_carrier = |test: &Test| {
            let Test::WithoutFencing { waits_for: Some(Reason::WithoutFencing { why, .. }) } = test else {
                return false;
            };
            *why == AddressReason::NoCarrier
        };
        // Beside a lost node, which may hold the address, only the last owner can be that resort.
        let may_be_resort = daemon.engine.replicated().is_some_and(|state| {
            state.lost.is_empty() || state.services.get(service).is_some_and(|it| it.last_owner == Some(*on))
        });
        let is_last_resort = may_be_resort && there.is_some_and(|node| node.tests.iter().any(lacks_carrier));
        if !(candidate || self.excuse(Excuse::LastResort, is_last_resort)) || !why::lets_run(&explanation) {
            self.violate(|| {
                format!("n{id} starts {service} on n{on}, but explains that it may not run there: {explanation:?}")
            });
        }
    }

    /// A console reads the typed detail of an event. It must say what an earlier console reads from the text.
    pub(crate) fn check_detail(&mut self, fact: &Fact) {
        // The daemon adds the detail of a loss. Only a failure with a reason is an outage.
        let is_exempt =
            fact.kind == FactKind::NodeLost || (fact.kind == FactKind::ResourceFailed && fact.reason.is_none());
        let of_text = legacy_texts::fact_detail(fact.kind, &fact.text).filter(|_| !is_exempt);
        if of_text.is_some() && of_text != fact.detail {
            self.violate(|| format!("the event \"{}\" has the detail {:?}", fact.text, fact.detail));
        }
    }

    /// Checks a node's status output after a group event.
    pub(crate) fn check_told(&mut self, id: NodeId) {
        self.looks += 1;
        let Some(engine) = self.daemon(id).map(|daemon| &daemon.engine) else { return };
        let services = engine.replicated().map_or(0, |state| state.services.len()) as u64;
        if !self.looks.is_multiple_of(LOOK_EVERY * (1 + services / 16).pow(2)) {
            return;
        }
        let status = engine.status(Time(self.now));
        let wrong = status.services.iter().find_map(|service| {
            let explained = engine.explain(Time(self.now), &service.name);
            match explained {
                None => Some(format!("{} is shown by n{id} and not explained", service.name)),
                Some(explanation) if (explanation.state, &explanation.owner) != (service.state, &service.owner) => {
                    Some(format!("n{id} shows {} in another way than it explains it: {explanation:?}", service.name))
                }
                Some(_) => wrong_about(&status, service),
            }
        });
        if let Some(wrong) = wrong.or_else(|| progress::wrong_wait(engine, self.time_on(id))) {
            self.violate(|| wrong);
        }
    }

    /// Prints a member's status, a line per node and service (`clustat`, `fence_tool ls`).
    pub(crate) fn tell_status(&mut self, id: NodeId) -> Option<()> {
        let status = self.daemon(id)?.engine.status(Time(self.now));
        let mut lines = vec![format!("{:?}, quorate {}", status.phase, status.quorum.quorate)];
        for node in &status.nodes {
            let online = if node.online { "online" } else { "offline" };
            let mut line = format!("{} {online}, {:?}", node.name, node.member);
            if let Some(fencing) = &node.fencing {
                let by = fencing.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
                line += &format!(", fencing {:?}{by}, attempt {}: {}", fencing.step, fencing.attempt, fencing.advice);
            }
            lines.push(line);
            lines.extend(node.alarms.iter().map(|alarm| format!("alarm: {}; {}", alarm.cause, alarm.remedy)));
        }
        for service in &status.services {
            let owner = match (&service.owner, &service.last_owner) {
                (Some(owner), _) => format!(" on {owner}"),
                (None, Some(last)) => format!(" (last on {last})"),
                (None, None) => String::new(),
            };
            let waits = service.waits_for.as_ref().map(|reason| format!("; waits: {}", reason.text()));
            let (name, state, reason) = (&service.name, service.state.name(), service.reason.text());
            let restarts =
                if service.restarts > 0 { format!("; restarts: {}", service.restarts) } else { String::new() };
            lines.push(format!("{name} {state}{owner} [{reason}]{}{restarts}", waits.unwrap_or_default()));
            let copies = service.ready.iter().filter(|_| service.copies);
            lines.extend(copies.map(|copy| format!("copy on {}: {}", copy.node, copy.sentence())));
            if let Some(database) = &service.database {
                let copy = |it: &CopyStatus| {
                    format!("{} {:?}{}", it.node, it.role, if it.is_guarantor { " (guarantor)" } else { "" })
                };
                let copies = database.copies.iter().map(copy).collect::<Vec<_>>().join(", ");
                let offer = if database.can_accept_loss { "; a loss can be accepted" } else { "" };
                let empty = if database.can_start_empty { "; it can start empty" } else { "" };
                lines.push(format!(
                    "database in term {}, {:?}: {copies}{offer}{empty}",
                    database.term, database.protection
                ));
                // Otherwise the line of the service has this reason.
                let own_wait = database.waits_for.as_ref().filter(|_| service.frozen);
                lines.extend(own_wait.map(|why| format!("the frozen database waits: {}", why.sentence().text())));
            }
            lines.extend(service.next_attempt.map(|at| format!("next attempt at {:.1}", crate::random::seconds(at.0))));
        }
        for line in lines {
            self.tell(|| format!("n{id} shows: {line}"));
        }
        Some(())
    }

    /// Prints the status and the explanations of the first member.
    pub(crate) fn tell_everything(&mut self) -> Option<()> {
        let (id, state) = self.nodes.keys().find_map(|&id| Some((id, self.daemon(id)?.engine.replicated()?)))?;
        let services: Vec<ServiceName> = state.services.keys().cloned().collect();
        self.tell_status(id)?;
        services.iter().try_for_each(|service| self.tell_why(id, service))
    }

    /// Prints the resource states of a service, as a member shows them.
    pub(crate) fn tell_resources(&mut self, id: NodeId, service: &ServiceName) -> Option<()> {
        let status = self.daemon(id)?.engine.status(Time(self.now));
        let service = status.services.into_iter().find(|shown| shown.name == *service)?;
        for resource in service.resources {
            self.tell(|| format!("n{id} shows: {} {:?}", resource.name, resource.state));
        }
        Some(())
    }

    /// Prints the test status of a node's fence methods, as a member shows it.
    pub(crate) fn tell_proofs(&mut self, id: NodeId, node: &NodeName) -> Option<()> {
        let status = self.daemon(id)?.engine.status(Time(self.now));
        let shown = status.nodes.into_iter().find(|shown| shown.name == *node)?;
        for proof in shown.fence_proofs {
            let by = proof.by.map(|by| format!(" by {by}")).unwrap_or_default();
            self.tell(|| format!("n{id} shows: method {} of {node} {:?}{by}", proof.method, proof.verdict));
        }
        for alarm in shown.alarms {
            self.tell(|| format!("n{id} shows: {}. {}", alarm.cause, alarm.remedy));
        }
        Some(())
    }

    /// Prints a member's explanation of a service's state (`clustat --why`).
    pub(crate) fn tell_why(&mut self, id: NodeId, service: &ServiceName) -> Option<()> {
        let explanation = self.daemon(id)?.engine.explain(Time(self.now), service)?;
        let tested = |tests: &[Test]| -> String {
            let word = |test: &Test| match test.outcome() {
                TestOutcome::Passes => "yes",
                TestOutcome::Blocks => "NO",
                TestOutcome::Told => "-",
                TestOutcome::Unknown => "?",
            };
            tests.iter().map(|test| format!("{} {}", word(test), test.text())).collect::<Vec<_>>().join("; ")
        };
        let mut lines = vec![format!("{service} is {}: {}", explanation.state.name(), tested(&explanation.checks()))];
        for node in &explanation.nodes {
            lines.push(format!("{} {:?}: {}", node.node, node.verdict, tested(&node.checks())));
        }
        for line in lines {
            self.tell(|| format!("n{id} explains: {line}"));
        }
        Some(())
    }

    /// Prints a member's prediction (`clusvcadm --plan`, the What if page).
    pub(crate) fn tell_prediction(&mut self, id: NodeId, assumption: &Assumption) -> Option<()> {
        let prediction = self.daemon(id)?.engine.predict(Time(self.now), assumption);
        let mut lines: Vec<String> =
            prediction.refused.iter().map(|refusal| format!("refused: {}", refusal.text)).collect();
        lines.extend(prediction.steps.iter().map(|step| step.text.to_string()));
        lines.extend(prediction.changes.iter().map(|change| {
            format!("{}: {} -> {} [{}]", change.service, place(&change.from), place(&change.to), change.reason.text())
        }));
        if lines.is_empty() {
            lines.push("nothing changes".to_owned());
        }
        for line in lines {
            self.tell(|| format!("n{id} predicts: {line}"));
        }
        Some(())
    }
}

/// A state and an owner.
fn place((state, owner): &(ServiceState, Option<NodeName>)) -> String {
    format!("{}{}", state.name(), owner.as_ref().map(|owner| format!(" on {owner}")).unwrap_or_default())
}

/// Finds an inconsistency in the status of a service.
fn wrong_about(status: &ClusterStatus, service: &ServiceStatus) -> Option<String> {
    let name = &service.name;
    let owned = matches!(service.state, ServiceState::Started | ServiceState::Starting | ServiceState::Stopping);
    if owned && service.owner.is_none() && !service.copies {
        return Some(format!("{name} is {} and nobody owns it", service.state.name()));
    }
    let owner = service.owner.as_ref()?;
    let node = status.nodes.iter().find(|node| node.name == *owner);
    if node.is_none_or(|node| node.fencing.is_some()) {
        return Some(format!("{name} is owned by {owner}, which is lost"));
    }
    None
}
