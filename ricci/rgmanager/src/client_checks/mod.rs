//! Client checks: requests to each service as a client would send them, from its owner and from one other member.
//!
//! The driver shows each new status to [`ClientChecks`], which assigns checks to this node, adds the results, and
//! returns the events for services that must be recovered. `prober` sends the requests of one check,
//! `tracker` keeps its results, `exchange` carries them between members, and `verdict` combines them. Only a recovery
//! passes through the engine.

mod exchange;
mod prober;
mod tracker;
mod verdict;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use engine::Event;
use engine::addresses::ClientResponse;
use model::conf::services::client_checks::{ClientCheck, check_of};
use model::conf::services::compose;
use model::conf::types::Conf;
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence::Text;
use model::status::{
    ClientCheckState, ClientCheckStatus, ClusterStatus, Fact, FactKind, Membership, Reason, ResourceState,
    ServiceStatus, Subject, with_cause,
};
use node::applications;
use node::corosync::query::NodeLinks;
use node::secrets::Secrets;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

pub(super) use self::exchange::Update;
use self::tracker::{CheckAssignment, CheckReport, Phase, Role};
use self::verdict::{NodeReport, Situation};
use machine::clock::Clock;

/// Messages that wait for the next task. A full channel delays only the sender.
const QUEUE_MAX: usize = 256;
/// Reports of one member that are kept: more than the largest cluster has checks.
const REPORTS_MAX: usize = 100_000;
/// Client checks cause at most this many recoveries of a service within the window.
const RECOVERIES_MAX: usize = 3;
const RECOVERIES_WINDOW_MS: u64 = 3_600_000;
/// A recovery that the engine has not begun is requested again after this time.
pub(super) const REQUEST_AGAIN_MS: u64 = 5_000;
/// From this delay of the token on, a node may have failed.
const ALERT_LATE_MS: u64 = 150;
/// Requests are quick for one to two times this long after the token was late.
const ALERT_MS: u64 = 1_000;

/// A service and the name of its check.
type Key = (ServiceName, String);

/// One check of the configuration.
#[derive(Debug)]
struct Entry {
    key: Key,
    check: Arc<ClientCheck>,
    /// For the prober, once this node has had an assignment.
    duty: Option<watch::Sender<CheckAssignment>>,
    /// The state that was last logged.
    logged: ClientCheckState,
    /// When this node last requested a recovery.
    requested: Option<Time>,
}

/// The client checks of all members. Dropping it ends the tasks.
#[derive(Debug)]
pub(super) struct ClientChecks {
    context: Arc<prober::Context>,
    conf: Option<Arc<Conf>>,
    entries: BTreeMap<ServiceName, Vec<Entry>>,
    /// The address of each node on the first link.
    addresses: BTreeMap<NodeId, IpAddr>,
    own: BTreeMap<Key, CheckReport>,
    others: BTreeMap<NodeId, BTreeMap<Key, CheckReport>>,
    /// When client checks caused recoveries, on any member.
    recoveries: BTreeMap<ServiceName, Vec<Time>>,
    count: watch::Sender<u32>,
    /// Until when a node may have failed.
    alert: watch::Sender<Time>,
    tasks: JoinSet<()>,
}

impl ClientChecks {
    pub(super) fn new(clock: Clock, secrets: Secrets) -> (Self, mpsc::Receiver<Update>) {
        let (note, notes) = mpsc::channel(QUEUE_MAX);
        let (update, updates) = mpsc::channel(QUEUE_MAX);
        let (count, counted) = watch::channel(0);
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            exchange::run(notes, update, counted).await;
        });
        let checks = Self {
            context: Arc::new(prober::Context::new(clock, secrets, note)),
            conf: None,
            entries: BTreeMap::new(),
            addresses: BTreeMap::new(),
            own: BTreeMap::new(),
            others: BTreeMap::new(),
            recoveries: BTreeMap::new(),
            count,
            alert: watch::Sender::default(),
            tasks,
        };
        (checks, updates)
    }

    /// Applies a newly activated configuration. Unchanged checks keep their results.
    pub(super) fn follow(&mut self, conf: &Arc<Conf>) {
        let mut before = std::mem::take(&mut self.entries);
        for service in conf.services.iter().filter(|service| !service.checks.is_empty()) {
            let mut known = before.remove(&service.name).unwrap_or_default();
            let entry = |check: &ClientCheck| {
                let duty = known.iter_mut().find(|it| it.check.name == check.name).and_then(|it| it.duty.take());
                let recover_after_ms = check.recover_after_ms.saturating_add(conf.totem.work_ms());
                let key = (service.name.clone(), check.name.clone());
                let check = Arc::new(ClientCheck { recover_after_ms, ..check.clone() });
                Entry { key, check, duty, logged: ClientCheckState::Idle, requested: None }
            };
            self.entries.insert(service.name.clone(), service.checks.iter().map(entry).collect());
        }
        self.recoveries.retain(|service, _| conf.service(service).is_some());
        self.count.send_replace(u32::try_from(self.entries.values().flatten().count()).unwrap_or(u32::MAX));
        self.conf = Some(Arc::clone(conf));
        while self.tasks.try_join_next().is_some() {}
    }

    /// Returns whether the status must be published again.
    pub(super) fn take(&mut self, update: Update) -> bool {
        let (reports, changes) = match update {
            Update::Own(changes) => (&mut self.own, changes),
            Update::Member(node, changes) => (self.others.entry(node).or_default(), changes),
            Update::Left(node) => return self.others.remove(&node).is_some(),
            Update::Alone => return !std::mem::take(&mut self.others).is_empty(),
        };
        for (key, report) in changes {
            match report.filter(|_| reports.len() < REPORTS_MAX) {
                Some(report) => reports.insert(key, report),
                None => reports.remove(&key),
            };
        }
        true
    }

    /// Takes the addresses of the nodes from corosync. Returns whether the status must be published again.
    pub(super) fn take_links(&mut self, nodes: &[NodeLinks]) -> bool {
        let before = self.addresses.clone();
        let local = nodes.iter().find(|node| node.is_local);
        for node in nodes.iter().filter(|node| !node.is_local || nodes.len() == 1) {
            let Some((link, local)) = node.links.first().zip(local) else { continue };
            let ends = [(node.node, &link.to_address), (local.node, &link.from_address)];
            self.addresses.extend(ends.into_iter().filter_map(|(id, text)| Some((id, text.parse::<IpAddr>().ok()?))));
        }
        before != self.addresses && self.entries.values().flatten().any(|entry| entry.check.follows_owner)
    }

    /// Counts the recoveries. Every member gets the same facts, so the count follows a service that relocates.
    pub(super) fn note(&mut self, fact: &Fact) {
        if let (FactKind::ResourceFailed, Subject::Service(service), Some(Reason::CheckFailed { resource, .. })) =
            (fact.kind, &fact.subject, &fact.reason)
            && check_of(resource).is_some()
        {
            let times = self.recoveries.entry(service.clone()).or_default();
            times.insert(0, fact.at);
            times.truncate(RECOVERIES_MAX);
        }
    }

    /// How long a check of the service has had no good answer on this node.
    pub(super) fn silence(&self, service: &ServiceName, now: Time) -> Option<std::time::Duration> {
        let reports = self.entries.get(service)?.iter().filter_map(|entry| self.own.get(&entry.key));
        let last_answer = reports.filter(|it| it.is_overdue).filter_map(|it| it.gap?.last_answer).min()?;
        Some(std::time::Duration::from_millis(now.since_ms(last_answer)))
    }

    /// What this node's checks get from a service whose owner is lost. Only a check that may cause a recovery can show
    /// that the owner hangs. If it has never passed, it must have failed for as long as a recovery needs.
    pub(super) fn response(&self, service: &ServiceName) -> ClientResponse {
        let mut response = ClientResponse::Served;
        for entry in self.entries.get(service).into_iter().flatten().filter(|entry| entry.check.recovers) {
            let Some(report) = self.own.get(&entry.key).filter(|report| report.role == Role::Observer) else {
                continue;
            };
            let gap = report.gap.filter(|gap| gap.first_answer.is_none());
            match (gap, &report.fault) {
                (Some(gap), _) if gap.last_answer.is_none() && !(report.owner.is_some() && report.is_overdue) => {}
                (Some(gap), Some(fault)) if tracker::counts(&entry.check, fault.kind) => {
                    return ClientResponse::Failing { since: gap.first_failure };
                }
                // A server that hangs accepts the connection, so the request lasts until its timeout.
                (_, None) if report.at.is_none() && report.owner.is_none() => response = ClientResponse::Pending,
                _ => {}
            }
        }
        response
    }

    /// The token is late. If a node has failed, quick requests record when its services stopped answering.
    pub(super) fn token_is_late(&self, late_ms: u64, now: Time) {
        if late_ms >= ALERT_LATE_MS && *self.alert.borrow() < now.plus_ms(ALERT_MS) {
            self.alert.send_replace(now.plus_ms(2 * ALERT_MS));
        }
    }

    /// Adds the results to a status that the engine has just created, and follows that status. Returns the events for
    /// the services that this node must recover.
    pub(super) fn complete(&mut self, status: &mut ClusterStatus) -> Vec<Event> {
        let ClusterStatus { nodes, services, at, locked, .. } = status;
        let local = nodes.iter().find(|node| node.local).map(|node| &node.name);
        let (Some(conf), Some(local)) = (&self.conf, local) else { return Vec::new() };
        let members = nodes.iter().filter(|node| node.member == Membership::Member && node.online);
        let members: Vec<&NodeName> = members.map(|node| &node.name).collect();
        let known = nodes
            .iter()
            .filter_map(|node| Some((&node.name, if node.local { &self.own } else { self.others.get(&node.id)? })));
        let known: Vec<_> = known.collect();
        let mut events = Vec::new();
        for service in services.iter_mut() {
            let Some(entries) = self.entries.get_mut(&service.name) else { continue };
            let phase = phase(service);
            let has_outside_holder = outside_holder(service).is_some();
            let observer = observer(conf, service, &members);
            let recent = self.recoveries.get(&service.name).into_iter().flatten();
            let is_incomplete = service.resources.iter().any(|resource| resource.state != ResourceState::Started);
            let situation = Situation {
                owner: service.owner.as_ref().filter(|_| matches!(phase, Phase::Started { .. })),
                observer,
                is_suspended: service.frozen || *locked || service.partial || is_incomplete,
                is_at_limit: recent.filter(|it| at.since_ms(**it) < RECOVERIES_WINDOW_MS).count() >= RECOVERIES_MAX,
            };
            let role = match (service.owner.as_ref() == Some(local), observer == Some(local) || has_outside_holder) {
                (true, _) => Role::Owner,
                (false, true) => Role::Observer,
                (false, false) => Role::Former,
            };
            let mut checks = Vec::new();
            let owner = service.owner.as_ref().and_then(|owner| self.addresses.get(&conf.node(owner)?.id)).copied();
            for entry in entries {
                if entry.check.follows_owner && owner.is_some() && entry.check.address != owner {
                    Arc::make_mut(&mut entry.check).address = owner;
                }
                let reports = known.iter().filter_map(|(node, reports)| Some((*node, reports.get(&entry.key)?)));
                let reports: Vec<NodeReport<'_>> = reports.collect();
                let (mut check, mut must_recover) = verdict::judge(&entry.check, situation, &reports);
                let silence_ms = || Some(at.since_ms(self.own.get(&entry.key)?.gap?.last_answer?));
                if must_recover && role == Role::Owner && is_warming_up(conf, &service.name, silence_ms()) {
                    check.reaction = Some(model::status::Reaction::NeverPassed);
                    must_recover = false;
                }
                let peer =
                    situation.report_of(if role == Role::Owner { Role::Observer } else { Role::Owner }, &reports);
                let duty = CheckAssignment {
                    check: Arc::clone(&entry.check),
                    role,
                    phase: phase.clone(),
                    is_suspended: situation.is_suspended && !has_outside_holder,
                    peer_failing: peer.and_then(|(_, report)| report.failing_since),
                    is_only_address: conf.service(&service.name).is_some_and(is_only_address),
                };
                if let Some(duties) = entry.assign(duty) {
                    let context = Arc::clone(&self.context);
                    let alert = self.alert.subscribe();
                    self.tasks.spawn(prober::run(context, entry.key.clone(), duties, alert));
                }
                if role == Role::Owner {
                    entry.log(&check);
                    events.extend(must_recover.then(|| entry.request_recovery(&check, *at)).flatten());
                }
                checks.push(check);
            }
            service.checks = checks;
        }
        events
    }
}

impl Entry {
    /// Passes an assignment to the prober. Returns the receiver for a new prober, if one is needed.
    fn assign(&mut self, mut duty: CheckAssignment) -> Option<watch::Receiver<CheckAssignment>> {
        let Some(sender) = &self.duty else {
            let is_needed = duty.role != Role::Former && duty.phase != Phase::Off;
            return is_needed.then(|| self.duty.insert(watch::Sender::new(duty)).subscribe());
        };
        sender.send_if_modified(|known| {
            // The observer from before a change watches all of it, wherever the service goes.
            if duty.phase == Phase::Changing && known.role == Role::Observer {
                duty.role = Role::Observer;
            }
            let is_new = *known != duty;
            *known = duty;
            is_new
        });
        None
    }

    fn log(&mut self, check: &ClientCheckStatus) {
        let before = std::mem::replace(&mut self.logged, check.state);
        let (service, name) = &self.key;
        match (&check.cause, check.reaction) {
            _ if before == check.state => {}
            (Some(cause), Some(reaction)) => {
                tracing::warn!("{service}: client check {name} fails: {cause}. {}", reaction.sentence());
            }
            _ if before.is_failed() && check.state == ClientCheckState::Passed => {
                tracing::info!("{service}: client check {name} passes again");
            }
            _ => {}
        }
    }

    fn request_recovery(&mut self, check: &ClientCheckStatus, now: Time) -> Option<Event> {
        if self.requested.is_some_and(|requested| now.since_ms(requested) < REQUEST_AGAIN_MS) {
            return None;
        }
        self.requested = Some(now);
        let cause = with_cause("", check.cause.as_ref().map_or("", Text::as_str));
        Some(Event::ClientCheckFailed { service: self.key.0.clone(), check: self.check.resource_name(), cause })
    }
}

/// The node that answers for the addresses, if this side has never seen it own the service. Each member checks it.
fn outside_holder(service: &ServiceStatus) -> Option<&NodeName> {
    service.cut_off_owner().filter(|_| service.state != ServiceState::Recoverable)
}

fn phase(service: &ServiceStatus) -> Phase {
    if let Some(holder) = outside_holder(service) {
        return Phase::Started { owner: holder.clone(), at: None };
    }
    match (service.state, &service.owner) {
        (ServiceState::Started | ServiceState::Checking, Some(owner)) => {
            Phase::Started { owner: owner.clone(), at: service.last_transition }
        }
        (ServiceState::Stopped | ServiceState::Disabled | ServiceState::Failed | ServiceState::Uninitialized, _) => {
            Phase::Off
        }
        _ => Phase::Changing,
    }
}

/// Containers are replaced while their service stays started.
fn is_warming_up(conf: &Conf, service: &ServiceName, silence_ms: Option<u64>) -> bool {
    let mut applications = conf.service(service).into_iter().flat_map(compose::Application::all_of);
    applications.any(|it| applications::compose::is_warming_up(&it, silence_ms))
}

/// The member that stands for the clients of a service. Nodes of its failover domain come first, because others may
/// not be connected to the network of the service. The name of the service spreads the work.
fn observer<'n>(conf: &Conf, service: &ServiceStatus, members: &[&'n NodeName]) -> Option<&'n NodeName> {
    let owner = service.owner.as_ref().or(service.last_owner.as_ref());
    let domain = conf.service(&service.name).and_then(|service| conf.domain(service.domain.as_ref()?));
    let is_in_domain = |node: &&NodeName| domain.is_none_or(|it| it.nodes.iter().any(|(name, _)| name == *node));
    let start = service.name.as_str().bytes().map(usize::from).sum::<usize>().checked_rem(members.len())?;
    let mut others = members[start..].iter().chain(&members[..start]).copied().filter(|node| Some(*node) != owner);
    others.clone().find(is_in_domain).or_else(|| others.next())
}

fn is_only_address(service: &model::conf::types::Service) -> bool {
    !service.needs.is_empty() && service.tree.iter().all(|it| it.kind == "ip" && it.children.is_empty())
}

#[cfg(test)]
mod tests;
