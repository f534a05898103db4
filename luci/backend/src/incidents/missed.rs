//! The events of node failures that luci has missed, because it reached no member meanwhile. The only paired node, for
//! example, reports nothing about its own failure. The status still has the fencing, and the services that started then.
//! If all nodes fail together, there is neither a report nor a fencing: the *blackout* shows only in their return.

use std::collections::BTreeMap;

use model::ids::{BootId, NodeName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Sentence;
use model::status::{
    AddressReason, ClusterStatus, Fact, FactDetail, FactKind, FactSeverity, FenceConfirmationKind, FenceOutcome,
    LossDetail, Membership, NodeStatus, Reason, ServiceStatus, Subject,
};

/// The time from the last status before a break of the stream, until a quorate member reports again.
#[derive(Debug)]
pub struct StreamGap {
    before: ClusterStatus,
    since: Time,
    /// The nodes whose failure a member has reported since.
    reported: Vec<Subject>,
    /// False if luci itself was not running. An operator may then have stopped the cluster.
    was_watched: bool,
    /// The cluster has formed again since.
    has_formed: bool,
    has_blackout: bool,
}

impl StreamGap {
    /// `confirmed`: when a member last confirmed the status.
    pub fn new(before: ClusterStatus, confirmed: Time, was_watched: bool) -> Self {
        let since = confirmed.max(before.at);
        Self { since, before, reported: Vec::new(), was_watched, has_formed: false, has_blackout: false }
    }

    /// The event of a blackout, once this status shows one. `has_waited`: the node has had time to find other members.
    pub fn blackout_in(&mut self, now: &ClusterStatus, has_waited: bool) -> Option<Fact> {
        let has_started_anew = |service: &ServiceStatus| {
            let was_running = self.before.service(&service.name).is_some_and(|old| old.state == ServiceState::Started);
            was_running && service.last_transition > Some(self.since) && *service.reason.cause() == Reason::Autostart
        };
        let is_alone = has_waited && self.has_rebooted(now) && !now.quorum.quorate;
        if !(is_alone || (self.has_formed && now.knows_services()) || now.services.iter().any(has_started_anew)) {
            return None;
        }
        let own = now.nodes.iter().find(|node| node.local).and_then(|node| node.interruption);
        let period = match own.filter(|own| own.booted > self.since) {
            Some(own) => (own.last_alive.max(self.since), own.booted),
            // Without a reboot, an operator has stopped and started the cluster.
            None => (self.was_watched && self.has_rebooted(now)).then_some((self.since, now.at))?,
        };
        let is_unharmed = |it: &ServiceStatus| !it.is_enabled() || matches!(it.reason, Reason::TakenOver { .. });
        self.blackout(period, |name| !now.service(name).is_some_and(is_unharmed))
    }

    /// The same while no paired node runs the cluster software. `boots`: the present boot of each of them.
    pub fn blackout_of_stopped(&mut self, boots: &BTreeMap<&NodeName, &BootId>, now: Time) -> Option<Fact> {
        let mut members = self.before.nodes.iter().filter(|node| node.member == Membership::Member);
        let have_rebooted =
            members.all(|old| boots.get(&old.name).is_some_and(|boot| Some(*boot) != old.boot_id.as_ref()));
        (have_rebooted && self.was_watched).then(|| self.blackout((self.since, now), |_| true))?
    }

    fn blackout(&mut self, (last_alive, down_by): (Time, Time), is_hit: impl Fn(&ServiceName) -> bool) -> Option<Fact> {
        let was_active = |it: &&ServiceStatus| !matches!(it.state, ServiceState::Stopped | ServiceState::Disabled);
        let active = self.before.services.iter().filter(was_active).map(|service| service.name.clone());
        let services = Vec::from_iter(active.filter(|name| is_hit(name)));
        if services.is_empty() || std::mem::replace(&mut self.has_blackout, true) {
            return None;
        }
        let text = sentence!("All nodes went down, so none of them could report the failure");
        let at = last_alive.plus_ms(1);
        let detail = Some(FactDetail::Blackout { services, down_by: down_by.max(at) });
        Some(Fact { detail, ..fact(at, &Subject::Cluster, FactSeverity::Error, FactKind::QuorumLost, text) })
    }

    /// Whether the member that reports this status has rebooted meanwhile. It has no events of its own failure.
    pub fn has_rebooted(&self, now: &ClusterStatus) -> bool {
        let Some(own) = now.nodes.iter().find(|node| node.local) else { return false };
        self.before.node(&own.name).is_some_and(|old| old.boot_id.is_some() && old.boot_id != own.boot_id)
    }

    pub fn read(&mut self, facts: &[Fact]) {
        let is_failure = |fact: &&Fact| matches!(fact.kind, FactKind::NodeLost | FactKind::FenceDecided);
        let failures = facts.iter().filter(is_failure).filter(|fact| fact.at >= self.before.at);
        self.has_formed |= facts.iter().any(|fact| fact.kind == FactKind::ClusterFormed && fact.at > self.before.at);
        self.reported.extend(failures.map(|fact| fact.subject.clone()));
    }

    pub fn end(self, now: &ClusterStatus) -> Vec<Fact> {
        let mut facts = Vec::new();
        for old in self.before.nodes.iter().filter(|node| node.member == Membership::Member && !self.has_blackout) {
            let name = &old.name;
            let subject = Subject::Node(old.name.clone());
            if let Some(own) = self.without_fencing(old, now).filter(|_| !self.reported.contains(&subject)) {
                facts.extend(own);
                continue;
            }
            let is_new = |fenced: &&FenceOutcome| old.last_fenced.as_ref().is_none_or(|old| old.at != fenced.at);
            let fenced = now.node(name).and_then(|node| node.last_fenced.as_ref()).filter(is_new);
            let Some(FenceOutcome { at, how, .. }) = fenced.filter(|_| !self.reported.contains(&subject)) else {
                continue;
            };
            facts.push(lost(name, *at, at.since_ms(self.since)));
            facts.push(fact(*at, &subject, FactSeverity::Info, FactKind::Fenced, fencing(name, how)));
            let owned = self.before.services.iter().filter(|service| service.owner.as_ref() == Some(name));
            let reason = Reason::OwnerFenced { node: name.clone() };
            facts.extend(owned.filter_map(|it| now.service(&it.name)).flat_map(|it| recovery(it, name, *at, &reason)));
        }
        facts
    }

    /// The events of a failed node whose services have not waited for its fencing, or for its reboot.
    fn without_fencing(&self, old: &NodeStatus, now: &ClusterStatus) -> Option<Vec<Fact>> {
        let name = &old.name;
        let subject = Subject::Node(name.clone());
        let owned = Vec::from_iter(self.before.services.iter().filter(|it| it.owner.as_ref() == Some(name)));
        if owned.is_empty() || !owned.iter().all(|service| service.skips_fencing()) {
            return None;
        }
        let moved = |service: &&ServiceStatus| {
            let service = now.service(&service.name)?;
            let reason = service.reason.cause();
            let is_taken = matches!(reason, Reason::WithoutFencing { node, why: AddressReason::OwnerSilent | AddressReason::OwnerHangs } if node == name);
            Some((service, reason, service.last_transition.filter(|at| is_taken && *at > self.since)?))
        };
        let moved = Vec::from_iter(owned.iter().filter_map(moved));
        let noticed = |at: Time| lost(name, at, at.since_ms(self.since));
        let Some(first_at) = moved.iter().map(|(.., at)| *at).min() else {
            // The services have returned to the node, and the time of their failover is unknown.
            let outcome = now.node(name)?.last_fenced.as_ref().filter(|it| it.at > self.since)?;
            let end =
                fact(outcome.at, &subject, FactSeverity::Info, FactKind::NodeForgiven, fencing(name, &outcome.how));
            return Some(vec![noticed(outcome.at), end]);
        };
        let recoveries = moved.iter().flat_map(|(service, reason, _)| recovery(service, name, first_at, reason));
        Some(std::iter::once(noticed(first_at)).chain(recoveries).collect())
    }
}

/// `ms`: the time since luci last saw the node running.
fn lost(name: &NodeName, noticed: Time, ms: u64) -> Fact {
    let text = sentence!(
        "{name} failed while luci had no contact with the cluster; the last report was {ms} ms earlier",
        name,
        ms
    );
    let at = Time(noticed.0.saturating_sub(1));
    let detail = Some(FactDetail::NodeLoss(LossDetail { unseen_ms: Some(ms), ..LossDetail::default() }));
    Fact { detail, ..fact(at, &Subject::Node(name.clone()), FactSeverity::Error, FactKind::NodeLost, text) }
}

fn fencing(name: &NodeName, how: &FenceConfirmationKind) -> Sentence {
    match how {
        FenceConfirmationKind::Agent { by, method } => {
            sentence!("{name} was fenced from {by} with method {method}", name, by, method)
        }
        FenceConfirmationKind::Acknowledged { origin } => {
            sentence!("{origin} confirmed that {name} is off", origin, name)
        }
        FenceConfirmationKind::Rebooted => sentence!("{name} rebooted; no fencing needed", name),
        FenceConfirmationKind::Assumed => sentence!(
            "{name} is assumed to be off without being fenced, because a setting in cluster.conf allows this",
            name
        ),
    }
}

/// If the service has moved again since, its last start is all that is known.
fn recovery(status: &ServiceStatus, failed: &NodeName, at: Time, reason: &Reason) -> Vec<Fact> {
    let service = &status.name;
    let subject = Subject::Service(status.name.clone());
    let state = ServiceState::Recovering.name();
    let text = sentence!("Service {service} is {state}, was on {node}", service, state, node = failed);
    let taken = fact(at, &subject, FactSeverity::Warning, FactKind::ServiceRecovering, text);
    let detail = Some(FactDetail::OwnerLost { node: failed.clone(), state: ServiceState::Recovering });
    let mut facts = vec![Fact { reason: Some(reason.clone()), detail, ..taken }];
    if let (ServiceState::Started, Some(node), Some(started)) = (status.state, &status.owner, status.last_transition) {
        let text = sentence!("Service {service} is now running on {node}", service, node);
        let start = fact(started.max(at), &subject, FactSeverity::Info, FactKind::ServiceStarted, text);
        facts.push(Fact { detail: Some(FactDetail::Running { node: node.clone() }), ..start });
    }
    facts
}

fn fact(at: Time, subject: &Subject, severity: FactSeverity, kind: FactKind, text: Sentence) -> Fact {
    Fact { at, subject: subject.clone(), severity, kind, text: text.into(), reason: None, detail: None }
}
