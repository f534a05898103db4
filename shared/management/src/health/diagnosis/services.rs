//! Causes in a quorate cluster: fencing, and the state of each service.

use model::ids::{NodeName, ServiceName};
use model::placement::why::{Explanation, NodeEligibility, NodeExplanation, Test, TestOutcome};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ClientCheckState, ClusterStatus, Failure, FencingStep, NodeStatus, Reason, ServiceStatus};

use super::facts::Peer;
use super::firewall::CLIENT_CHECK_FAILS;
use super::{Cause, Cluster, firewall, last_line, word};

/// Longest chain of dependencies that is followed.
const DEPTH_MAX: usize = 16;

struct Services<'a> {
    cluster: &'a Cluster<'a>,
    status: &'a ClusterStatus,
    of_nodes: &'a [Cause],
    latent: &'a [Cause],
}

/// Fencing first, then services that are down against the operator's will, then the rest.
pub(super) fn causes(
    cluster: &Cluster<'_>,
    status: &ClusterStatus,
    only: Option<&ServiceName>,
    of_nodes: &[Cause],
    latent: &[Cause],
) -> Vec<Cause> {
    let all = Services { cluster, status, of_nodes, latent };
    let chosen = status.services.iter().filter(|service| only.is_none_or(|name| *name == service.name));
    let mut causes: Vec<Cause> = chosen.filter_map(|service| all.cause(service, DEPTH_MAX)).collect();
    if only.is_none() {
        causes.splice(0..0, all.fencing());
    }
    causes
}

impl Services<'_> {
    fn fencing(&self) -> impl Iterator<Item = Cause> {
        let victims = self.status.waits_for_fencing_of.iter().filter_map(|name| self.status.node(name));
        victims.map(|victim| self.victim(victim))
    }

    fn victim(&self, victim: &NodeStatus) -> Cause {
        let node = &victim.name;
        let attempt = victim.fencing.as_ref().and_then(|fencing| fencing.last.as_ref()).filter(|it| !it.succeeded);
        if self.status.needs_no_fencing() {
            return self.lost_node(victim);
        }
        let is_mixed = self.status.services.iter().any(ServiceStatus::skips_fencing);
        let (code, problem) = match (victim.fencing.as_ref().map(|fencing| fencing.step), attempt) {
            (Some(FencingStep::NoMethod), _) => (
                "fencing-impossible",
                sentence!("No service can start until {node} is fenced, but that node has no fence method.", node),
            ),
            (Some(FencingStep::Unwitnessed), _) => (
                "fencing-unconfirmed",
                sentence!("No service can start until {node} has rebooted or is confirmed off.", node),
            ),
            (_, Some(attempt)) => {
                let output = attempt.devices.last().and_then(|run| last_line(&run.output)).unwrap_or(&attempt.method);
                let problem = sentence!(
                    "No service can start until {node} is fenced, but fencing is failing: {output}",
                    node,
                    output
                );
                ("fencing-fails", problem)
            }
            _ => return Cause::of_node("fencing", node, sentence!("{node} is being fenced.", node)),
        };
        let in_part = sentence!("Services that need fencing wait until {node} has rejoined or is fenced.", node);
        let problem = if is_mixed { in_part } else { problem };
        // A node that responds is not off, and must never be confirmed as such.
        let responds = self.cluster.facts.peers.iter().any(|(name, peer)| name == node && *peer != Peer::Silent)
            || self.status.services.iter().any(|service| service.cut_off_owner() == Some(node));
        if !responds && !victim.online {
            let cause = Cause::of_node(code, node, problem).run(format!("fence_ack_manual {}", word(node)));
            let advice = sentence!(
                "Repair the fencing of {node}, or power the node off yourself. When you are sure that it is \
                     off, run:",
                node
            );
            return cause
                .advise(attempt.into_iter().fold(advice, |advice, failed| failed.with_password_advice(advice)));
        }
        match self.of_node(node).filter(|cause| cause.command.is_some()) {
            Some(cause) if is_mixed => {
                Cause { problem: Text::sentences([problem.into(), cause.problem.clone()]), ..cause.clone() }
            }
            Some(cause) => {
                let problem = sentence!(
                    "No service can start until {node} has rejoined or is fenced. {cause}",
                    node,
                    cause = cause.problem
                );
                Cause { problem: problem.into(), ..cause.clone() }
            }
            None => Cause::of_node(code, node, problem).run_on(node, "systemctl reboot".to_owned()),
        }
    }

    /// A lost node for which no service waits.
    fn lost_node(&self, lost: &NodeStatus) -> Cause {
        let node = &lost.name;
        let plain = || {
            let cause = Cause::of_node("node-off", node, sentence!("{node} does not respond.", node));
            cause.advise(sentence!("Switch it on, or check its network cable and firewall."))
        };
        self.of_node(node).cloned().unwrap_or_else(plain)
    }

    fn of_node(&self, node: &NodeName) -> Option<&Cause> {
        self.of_nodes.iter().find(|cause| cause.node.as_ref() == Some(node))
    }

    fn cause(&self, status: &ServiceStatus, depth: usize) -> Option<Cause> {
        let service = &status.name;
        let name = word(&status.name);
        let found =
            |code: &str, problem: Sentence| Cause { service: Some(service.clone()), ..Cause::new(code, problem) };
        let unlock = if self.status.locked { "clusvcadm -u && " } else { "" };
        let enable = format!("{unlock}clusvcadm -e {name} -F");
        let explanation = self.cluster.facts.explanations.iter().find(|it| it.service == *service);
        let tests = explanation.map_or(&[][..], |it| &it.tests);
        if status.frozen {
            let problem = sentence!("{service} is frozen, so it is neither checked nor started.", service);
            return Some(found("service-frozen", problem).run(format!("clusvcadm -U {name}")));
        }
        let failed_copy = status.ready.iter().find_map(|copy| copy.failure.as_ref());
        match status.state {
            ServiceState::Started if status.partial => {
                let problem = sentence!("A non-critical part of {service} has failed and is stopped.", service);
                return Some(found("service-partial", problem).run(format!("clusvcadm -c {name}")));
            }
            ServiceState::Started | ServiceState::Recovering if status.copies && failed_copy.is_some() => {
                let problem = sentence!("{service} cannot start: {reason}", service, reason = failure(failed_copy?));
                return Some(found("copy-failed", problem).advise(sentence!(
                    "Correct the error. The node then tries to start the service again by itself."
                )));
            }
            ServiceState::Started => {
                let check = status.checks.iter().find(|check| check.state.is_failed())?;
                let owner = status.owner.as_ref()?;
                let (summary, advice) = crate::health::client_check_advice(service, owner, check);
                let problem = sentence!("{why} ({failure})", why = summary, failure = check.cause.as_ref()?);
                let cause = found(CLIENT_CHECK_FAILS, problem).advise(advice);
                let blocked = status.checks.iter().filter(|it| it.state == ClientCheckState::OwnerOnly);
                let blocked = Vec::from_iter(blocked.filter(|_| check.state == ClientCheckState::OwnerOnly).cloned());
                return Some(firewall::with_client_ports(cause, self.cluster, owner, &blocked));
            }
            ServiceState::Migrating => return None,
            _ => {}
        }
        let stuck =
            status.owner.as_ref().or(status.last_owner.as_ref()).filter(|_| status.state == ServiceState::Failed);
        if let Some(node) = stuck.or(status.unstopped_on.as_ref()) {
            let reason = status.failure.as_ref().map_or_else(|| status.reason.sentence(), failure);
            let cause = found("service-failed", sentence!("{service} has failed: {reason}", service, reason));
            let advice = sentence!("Make sure that it has stopped on {node}, then run:", node);
            return Some(cause.run(format!("clusvcadm -d {name} && {enable}")).advise(advice));
        }
        if status.state == ServiceState::Disabled
            || tests.iter().any(|test| matches!(test, Test::Enabled { disabled: true, .. }))
        {
            let problem = sentence!("{service} is disabled: {reason}", service, reason = status.reason.sentence());
            return Some(
                found("service-disabled", problem).run(enable).advise(sentence!("To start the service, run:")),
            );
        }
        let busy = found("service-busy", sentence!("{service} is starting or stopping.", service));
        if matches!(status.state, ServiceState::Starting | ServiceState::Stopping) {
            return Some(busy);
        }
        if let Some(Reason::WithoutFencing { node, why }) = &status.waits_for {
            let reason = why.sentence(node);
            let cause = found("failover-waits", sentence!("{service} does not fail over: {reason}", service, reason));
            let repair = status
                .cut_off_owner()
                .map(|name| sentence!("Repair the network between the nodes. If {name} hangs, power it off.", name));
            return Some(why.remedy(node).or(repair).into_iter().fold(cause, Cause::advise));
        }
        if let Some(cause) = self.fencing().next().filter(|_| !status.skips_fencing()) {
            return Some(cause);
        }
        if self.status.locked {
            let problem = sentence!("All services are locked, so none can start.");
            return Some(Cause::new("services-locked", problem).run("clusvcadm -u".to_owned()));
        }
        if let Some(Reason::DependencyMissing { service: needed }) = &status.waits_for
            && let Some(cause) =
                self.status.service(needed).filter(|_| depth > 0).and_then(|it| self.cause(it, depth - 1))
        {
            let problem = sentence!("{service} depends on {needed}. {cause}", service, needed, cause = cause.problem);
            return Some(Cause { problem: problem.into(), ..cause });
        }
        if let Some(cause) = explanation.and_then(|explanation| self.no_node(explanation)) {
            let cause = Cause { service: Some(service.clone()), ..cause };
            let waiting = status.database.as_deref().filter(|it| it.can_accept_loss && it.awaits_first_start());
            return Some(match waiting.filter(|_| cause.command.is_none()) {
                Some(database) => cause.advise(crate::health::advice_on_loss(self.status, status, database)),
                None => cause,
            });
        }
        let reason = status.waits_for.as_ref().unwrap_or(&status.reason);
        if let Some(failed) = status.failure.as_ref().filter(|_| !matches!(reason, Reason::Requested { .. })) {
            let problem = sentence!("{service} cannot start: {reason}", service, reason = failure(failed));
            let cause = found("start-failed", problem).run(enable).advise(sentence!("Correct the error, then run:"));
            let is_why = |it: &&Cause| it.service.as_ref() == Some(service) && it.node.as_ref() == Some(&failed.node);
            return Some(self.latent.iter().find(is_why).cloned().unwrap_or(cause));
        }
        if status.state != ServiceState::Stopped {
            return Some(busy);
        }
        let problem = sentence!("{service} is stopped: {reason}", service, reason = reason.sentence());
        Some(found("service-stopped", problem).run(enable).advise(sentence!("To start the service, run:")))
    }

    /// Why the service has no node. Nodes on which it has just failed to start count as possible.
    fn no_node(&self, explanation: &Explanation) -> Option<Cause> {
        let service = &explanation.service;
        let rival = |test: &Test| match test {
            Test::Exclusive { with, .. } => with.first().map(|other| {
                let problem = sentence!("{service} cannot run on the same node as {other}.", service, other);
                let cause = Cause::new("service-conflict", problem).run(format!("clusvcadm -d {}", word(other)));
                cause.advise(sentence!("To stop {other} so that this service can start, run:", other))
            }),
            _ => None,
        };
        if let Some(cause) = explanation.tests.iter().find_map(rival) {
            return Some(cause);
        }
        let blocks = |test: &&Test| test.outcome() == TestOutcome::Blocks && !matches!(test, Test::Tried);
        let is_possible = |node: &NodeExplanation| {
            node.verdict != NodeEligibility::MayNot || !node.tests.iter().any(|it| blocks(&it))
        };
        if explanation.nodes.iter().any(is_possible) {
            return None;
        }
        let allowed = || explanation.nodes.iter().filter(|node| self.is_allowed(service, &node.node));
        let in_standby = |node: &&NodeExplanation| {
            node.tests.iter().any(|test| matches!(test, Test::Member { member: true, standby: true, .. }))
        };
        if let Some(NodeExplanation { node, .. }) = allowed().find(in_standby) {
            let problem = sentence!("{service} needs {node}, which is in standby.", service, node);
            return Some(Cause::of_node("standby", node, problem).run(format!("clusvcadm --unstandby {}", word(node))));
        }
        let is_absent =
            |node: &&NodeExplanation| node.tests.iter().any(|it| matches!(it, Test::Member { member: false, .. }));
        let absent = allowed().filter(is_absent).find_map(|node| {
            let cause = self.of_node(&node.node)?;
            let node = &node.node;
            let problem = sentence!("{service} needs {node}. {cause}", service, node, cause = cause.problem);
            Some(Cause { problem: problem.into(), ..cause.clone() })
        });
        absent.or_else(|| allowed().flat_map(|node| &node.tests).find_map(rival)).or_else(|| {
            let cause = Cause::new("no-node", sentence!("No node can run {service}.", service));
            Some(cause.run(format!("clustat --why {}", word(service))).advise(sentence!("To see why, run:")))
        })
    }

    /// The explanation rates every absent node as not allowed, so the failover domain decides.
    fn is_allowed(&self, service: &ServiceName, node: &NodeName) -> bool {
        self.cluster.facts.restricted.get(service).is_none_or(|nodes| nodes.contains(node))
    }
}

fn failure(failure: &Failure) -> Sentence {
    Test::LastFailure { failure: failure.clone() }.sentence()
}
