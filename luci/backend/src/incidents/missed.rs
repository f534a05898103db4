//! The events of node failures that luci has missed, because it reached no member meanwhile. The only paired node, for
//! example, reports nothing about its own failure. The status still has the fencing, and the services that started then.

use model::ids::{NodeName, Time};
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
}

impl StreamGap {
    /// `confirmed`: when a member last confirmed the status.
    pub fn new(before: ClusterStatus, confirmed: Time) -> Self {
        Self { since: confirmed.max(before.at), before, reported: Vec::new() }
    }

    /// Whether the member that reports this status has rebooted meanwhile. It has no events of its own failure.
    pub fn has_rebooted(&self, now: &ClusterStatus) -> bool {
        let Some(own) = now.nodes.iter().find(|node| node.local) else { return false };
        self.before.node(&own.name).is_some_and(|old| old.boot_id.is_some() && old.boot_id != own.boot_id)
    }

    pub fn read(&mut self, facts: &[Fact]) {
        let is_failure = |fact: &&Fact| matches!(fact.kind, FactKind::NodeLost | FactKind::FenceDecided);
        let failures = facts.iter().filter(is_failure).filter(|fact| fact.at >= self.before.at);
        self.reported.extend(failures.map(|fact| fact.subject.clone()));
    }

    pub fn end(self, now: &ClusterStatus) -> Vec<Fact> {
        let mut facts = Vec::new();
        for old in self.before.nodes.iter().filter(|node| node.member == Membership::Member) {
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
            let reason = match &service.reason {
                Reason::Placed { because, .. } => because,
                reason => reason,
            };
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
