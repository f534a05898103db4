//! Follows the events of a cluster, and keeps the losses of nodes and the outages of services that are not yet part of
//! a final incident. The state is stored between runs of luci.

use std::collections::{BTreeMap, BTreeSet};

use model::detection::fast_detection::Evidence;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{AddressReason, ClusterStatus, FactDetail, LossDetail, Membership, Reason};
use serde::{Deserialize, Serialize};

use super::clients::{Gap, MeasuredOutage};
use super::{DetectionMethod, Phase, RELAPSE_MS};
use crate::clock::ms;
use crate::repo::history::event_kinds;
use crate::repo::history::events::Event;

/// rgmanager has this time to return before its node is fenced, while corosync still runs there.
const GRACE_MS: i64 = 10_000;
/// A silent owner is replaced sooner. If that takes longer, it has answered for its addresses in the meantime.
const PROBES_MS_MAX: i64 = 5_000;
/// Members use their own clocks.
pub(super) const CLOCKS_APART_MS: i64 = 1_000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Scan {
    pub(super) losses: Vec<NodeLoss>,
    pub(super) outages: Vec<ServiceOutage>,
    pub(super) gaps: Vec<Gap>,
    /// From when failed client checks of a service count: not while it is off on purpose, and none twice.
    pub(super) counts_from: BTreeMap<String, i64>,
    /// Owner of each running service.
    pub(super) owners: BTreeMap<String, String>,
    /// The events of each service since it was stopped in order to start again, until it runs.
    moves: BTreeMap<String, Vec<MoveStep>>,
    /// Services that were deleted and have not stopped yet. They should not run, so they have no outages.
    pub(super) deleted: BTreeSet<String>,
    /// When an operator last asked to fence a node. The event does not name the node.
    fence_asked: Option<i64>,
    /// An operator is stopping the cluster on all nodes, so a service that finds no node has not failed.
    is_stopping: bool,
}

/// A node that failed, or the cluster without quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeLoss {
    /// Empty for a loss of quorum.
    pub(super) node: String,
    /// The last sign of life.
    pub(super) from: i64,
    pub(super) until: Option<i64>,
    pub(super) ended_by: Phase,
    pub(super) noticed: i64,
    pub(super) decided: Option<i64>,
    /// Since when services of the node were down.
    pub(super) down_from: i64,
    /// The node was fenced without a failure, and ran nothing.
    pub(super) planned: bool,
    /// An operator had the node fenced, as in a fencing test or a drill: its silence afterwards is no failure.
    pub(super) requested: bool,
    fence_delay_ms: i64,
    #[serde(default)]
    pub(super) detected: Option<DetectionMethod>,
    #[serde(default)]
    pub(super) fenced: Option<Text>,
    /// Set for a blackout: the latest time at which it can have begun.
    #[serde(default)]
    pub(super) began_by: Option<i64>,
    pub(super) trace: Trace,
}

/// A service that is or was down although it should have run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ServiceOutage {
    pub(super) service: String,
    /// With a cause, the time of that loss applies instead.
    pub(super) from: i64,
    pub(super) until: Option<i64>,
    pub(super) failure: Option<Text>,
    /// Index of the loss; `None` if the service failed by itself.
    pub(super) cause: Option<usize>,
    /// Where it ran when that loss began.
    pub(super) owner: Option<String>,
    /// The phases with the times at which they were completed.
    pub(super) marks: Vec<(Phase, i64)>,
    /// The cluster reported the outage. Otherwise it is assumed because the owner does not respond, or only clients
    /// noticed it.
    pub(super) reported: bool,
    /// The cluster has given up; an operator must act.
    pub(super) given_up: Option<i64>,
    pub(super) measured: Option<MeasuredOutage>,
    pub(super) trace: Trace,
}

/// An event of a planned move, with the phase that it completes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct MoveStep {
    event: i64,
    at: i64,
    phase: Option<Phase>,
}

/// The events of a loss or an outage.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Trace {
    pub(super) events: BTreeSet<i64>,
    last: i64,
}

impl Trace {
    fn add(&mut self, event: &Event) {
        self.note(event.id, event.at);
    }

    fn note(&mut self, event: i64, at: i64) {
        self.events.insert(event);
        self.last = self.last.max(at);
    }
}

/// What failed and why: `nginx failed to start on node2: port 80 is in use by apache2`.
fn failure_in(event: &Event) -> Text {
    let cause = match event.detail() {
        Some(FactDetail::Failure { cause }) => Some(cause),
        _ => None,
    };
    match event.because().zip(cause) {
        Some((failure, cause)) => sentence!("{failure}: {cause}", failure, cause).into(),
        None => event.said(),
    }
}

impl Scan {
    /// Follows one event. Events come in the order of their times.
    pub(super) fn read(&mut self, event: &Event) {
        self.is_stopping = match event.kind.as_str() {
            "node-left" if event.subject_kind == "cluster" => true,
            "cluster-formed" | "node-joined" | "service-starting" => false,
            _ => self.is_stopping,
        };
        match event.subject_kind.as_str() {
            _ if !event_kinds::tells_of_outages(&event.kind) => {}
            "service" => self.service(event),
            "node" => self.node(event),
            _ => self.cluster(event),
        }
    }

    fn cluster(&mut self, event: &Event) {
        match event.kind.as_str() {
            "quorum-lost" => {
                if self.open_loss("").is_none() {
                    self.begin_loss(event, event.at, false);
                }
                self.read_blackout(event);
            }
            "quorum-regained" | "cluster-formed" => self.end_loss("", event, Phase::Quorum),
            "request-accepted" if matches!(event.detail(), Some(FactDetail::Request { verb }) if verb == "fence") => {
                self.fence_asked = Some(event.at)
            }
            _ => {}
        }
    }

    fn node(&mut self, event: &Event) {
        let node = event.subject.as_str();
        match event.kind.as_str() {
            "node-lost" => self.node_lost(event),
            "fence-decided" => self.fence_decided(event),
            "fence-failed" => {
                if let Some(index) = self.open_loss(node) {
                    self.losses[index].trace.add(event);
                }
            }
            "fenced" => self.end_loss(node, event, Phase::Fenced),
            "node-forgiven" | "node-joined" | "node-left" => self.end_loss(node, event, Phase::Returned),
            _ => {}
        }
    }

    fn node_lost(&mut self, event: &Event) {
        let timing = event.data.timing.unwrap_or_default();
        let LossDetail { detection: early, by_hand, unseen_ms } = match event.detail() {
            Some(FactDetail::NodeLoss(detail)) => detail,
            _ => LossDetail::default(),
        };
        let usual_ms = timing.detection_ms.min(unseen_ms.map_or(i64::MAX, u64::cast_signed));
        let from = event.at.saturating_sub(early.map_or(usual_ms, |early| early.after_ms.cast_signed()));
        match self.open_loss(&event.subject) {
            Some(index) if self.losses[index].requested => self.losses[index].trace.add(event),
            // By another member's clock, the decision to fence can be earlier than the loss.
            Some(index) => {
                let loss = &mut self.losses[index];
                loss.from = from;
                loss.down_from = from;
                loss.noticed = event.at;
                loss.planned = false;
                loss.trace.add(event);
            }
            None => self.begin_loss(event, from, false),
        }
        if let Some(index) = self.open_loss(&event.subject) {
            self.losses[index].requested |= by_hand;
        }
        if let Some(index) =
            self.open_loss(&event.subject).filter(|index| !self.losses[*index].requested && unseen_ms.is_none())
        {
            self.losses[index].detected = Some(match early.map(|early| early.evidence) {
                None => DetectionMethod::Timeout,
                Some(Evidence::PowerOff) => DetectionMethod::PowerOff,
                Some(Evidence::CorosyncDied) => DetectionMethod::CorosyncDied,
            });
        }
    }

    fn fence_decided(&mut self, event: &Event) {
        let node = event.subject.as_str();
        let index = match self.open_loss(node) {
            Some(index) => index,
            None => {
                // Fenced at an operator's request, or before it ever joined.
                let asked_ago = self.fence_asked.take().map_or(i64::MAX, |asked| event.at - asked);
                let runs_nothing = !self.owners.values().any(|owner| owner == node);
                self.begin_loss(event, event.at, runs_nothing);
                let index = self.losses.len() - 1;
                self.losses[index].requested = asked_ago < GRACE_MS;
                index
            }
        };
        let waited_for_quorum = self.lacked_quorum(index);
        let loss = &mut self.losses[index];
        loss.trace.add(event);
        if loss.decided.is_some() {
            return;
        }
        loss.decided = Some(event.at);
        // Only rgmanager had stopped: the services ran until the node was fenced.
        let grace = event.at - loss.noticed >= GRACE_MS - CLOCKS_APART_MS && loss.fence_delay_ms < GRACE_MS;
        if grace && !waited_for_quorum && matches!(loss.detected, None | Some(DetectionMethod::Timeout)) {
            loss.detected = loss.detected.and(Some(DetectionMethod::RgmanagerDied));
            loss.from = loss.noticed;
            loss.down_from = event.at;
        }
    }

    pub(super) fn open_loss(&self, node: &str) -> Option<usize> {
        self.losses.iter().rposition(|loss| loss.node == node && loss.until.is_none())
    }

    /// The services of the node are down from now on; without quorum, all services.
    fn begin_loss(&mut self, event: &Event, from: i64, planned: bool) {
        let index = self.losses.len();
        let node = if event.subject_kind == "node" { event.subject.as_str() } else { "" };
        let mut trace = Trace::default();
        trace.add(event);
        self.losses.push(NodeLoss {
            node: node.to_owned(),
            from,
            until: None,
            ended_by: Phase::Ongoing,
            noticed: event.at,
            decided: None,
            down_from: from,
            planned,
            requested: false,
            fence_delay_ms: event.data.timing.unwrap_or_default().fence_delay_ms,
            detected: None,
            fenced: None,
            began_by: None,
            trace,
        });
        let hit = self.owners.iter().filter(|(_, owner)| node.is_empty() || **owner == node);
        let services: Vec<String> = hit.map(|(service, _)| service.clone()).collect();
        for service in &services {
            if self.open(service).is_none() {
                let owner = self.owners.get(service).cloned();
                self.begin(service, from, Some(index)).owner = owner;
            }
        }
    }

    fn end_loss(&mut self, node: &str, event: &Event, ended_by: Phase) {
        let Some(index) = self.open_loss(node) else { return };
        self.losses[index].trace.add(event);
        self.losses[index].fenced = (ended_by == Phase::Fenced).then(|| event.said());
        self.close_loss(index, event.at, ended_by);
        if event.kind == "node-forgiven" {
            self.forgive(index);
        }
    }

    fn close_loss(&mut self, index: usize, at: i64, ended_by: Phase) {
        let loss = &mut self.losses[index];
        loss.until = Some(at);
        loss.ended_by = ended_by;
        // Without quorum nobody fences, so a node that returns unfenced may well have been off.
        if ended_by == Phase::Returned && !self.lacked_quorum(index) {
            self.forgive(index);
        }
    }

    /// Whether the cluster had no quorum at some time after this loss.
    fn lacked_quorum(&self, index: usize) -> bool {
        let noticed = self.losses[index].noticed;
        self.losses
            .iter()
            .any(|loss| loss.node.is_empty() && loss.until.is_none_or(|until| until + CLOCKS_APART_MS > noticed))
    }

    /// The node kept running, and so did its services without a report. It stopped the others when it detected the loss.
    fn forgive(&mut self, index: usize) {
        let loss = &mut self.losses[index];
        loss.from = loss.noticed;
        loss.down_from = loss.noticed;
        // The event is the same if only rgmanager had ended.
        loss.detected = loss.detected.filter(|detected| *detected != DetectionMethod::Timeout);
        self.outages.retain(|outage| outage.cause != Some(index) || outage.reported || outage.until.is_some());
    }

    pub(super) fn open(&mut self, service: &str) -> Option<&mut ServiceOutage> {
        self.outages.iter_mut().rev().find(|outage| outage.service == service && outage.until.is_none())
    }

    pub(super) fn begin(&mut self, service: &str, from: i64, cause: Option<usize>) -> &mut ServiceOutage {
        let place = self.outages.len();
        self.outages.push(ServiceOutage { service: service.to_owned(), from, cause, ..ServiceOutage::default() });
        &mut self.outages[place]
    }

    /// The open outage of the event's service, or a new one that begins with the event.
    fn fail(&mut self, event: &Event) -> &mut ServiceOutage {
        if self.open(&event.subject).is_none() {
            self.begin(&event.subject, event.at, None);
        }
        let place = self.outages.iter().rposition(|one| one.service == event.subject && one.until.is_none());
        let outage = &mut self.outages[place.unwrap_or_default()];
        outage.reported = true;
        outage.trace.add(event);
        outage
    }

    fn mark(&mut self, event: &Event, phase: Phase) {
        if let Some(outage) = self.open(&event.subject) {
            outage.marks.push((phase, event.at));
            outage.reported = true;
            outage.trace.add(event);
        }
    }

    fn end(&mut self, event: &Event, phase: Phase) {
        self.mark(event, phase);
        if let Some(outage) = self.open(&event.subject) {
            outage.until = Some(event.at);
        }
    }

    fn service(&mut self, event: &Event) {
        let service = event.subject.as_str();
        if self.read_of_clients(event) || event.is_of_second_owner() {
            return;
        }
        self.follow_deletion(event);
        match event.kind.as_str() {
            _ if self.deleted.contains(service) => {
                self.owners.remove(service);
                self.end(event, Phase::Disabled);
            }
            "service-started" => {
                if matches!(event.data.because, Some(Reason::TakenOver { .. })) {
                    self.withdraw_blackout(service);
                }
                self.end(event, Phase::Started);
                if let Some(FactDetail::Running { node }) = event.detail() {
                    self.owners.insert(service.to_owned(), node.0);
                }
            }
            "service-starting" => {
                self.assume_quorum(event);
                self.mark(event, Phase::Waited);
            }
            "service-recovering" => match (&event.data.because, event.detail()) {
                (
                    Some(Reason::WithoutFencing {
                        node,
                        why: why @ (AddressReason::OwnerSilent | AddressReason::OwnerHangs),
                    }),
                    _,
                ) => self.taken_without_fencing(event, node.as_str(), *why),
                (_, Some(FactDetail::OwnerLost { node, state })) => self.taken(event, state, node.as_str()),
                // Without a failure before it, this is a planned move.
                _ => self.mark(event, Phase::Stopped),
            },
            "service-stopped" | "service-disabled" => {
                self.owners.remove(service);
                if event.is_intended() {
                    self.end(event, Phase::Disabled);
                } else if (event.severity == "error" && !self.is_stopping) || self.open(service).is_some() {
                    self.fail_move(service);
                    self.fail(event).given_up = Some(event.at);
                }
            }
            "service-failed" | event_kinds::SERVICE_DOWN => {
                self.fail_move(service);
                let outage = self.fail(event);
                outage.given_up = Some(event.at);
                outage.failure.get_or_insert_with(|| event.said());
            }
            // Warnings are about resources that are restarted alone, tolerated or not critical: the service keeps
            // running.
            "resource-failed" if event.severity == "error" && event.reason.is_some() => {
                self.fail_move(service);
                self.reopen(event);
                let known = self.open(service).is_some();
                let outage = self.fail(event);
                outage.failure.get_or_insert_with(|| failure_in(event));
                if known {
                    outage.marks.push((Phase::Failed, event.at));
                }
            }
            _ => {}
        }
        self.follow_move(event);
        self.follow_intent(event);
    }

    /// A service that fails again right after its recovery has not recovered: its outage continues.
    fn reopen(&mut self, event: &Event) {
        let Some(last) = self.outages.iter_mut().rfind(|outage| outage.service == event.subject) else { return };
        let has_restarted =
            last.cause.is_none() && last.marks.last().is_some_and(|(phase, _)| *phase == Phase::Started);
        if has_restarted && last.until.is_some_and(|until| event.at - until < RELAPSE_MS) {
            last.until = None;
        }
    }

    fn follow_deletion(&mut self, event: &Event) {
        if matches!(event.kind.as_str(), "service-starting" | "service-started" | "service-stopped") {
            self.deleted.remove(&event.subject);
        } else if event.is_of_removal() {
            self.deleted.insert(event.subject.clone());
        }
    }

    fn follow_move(&mut self, event: &Event) {
        let step = |phase| MoveStep { event: event.id, at: event.at, phase };
        let steps = self.moves.get_mut(&event.subject);
        match (event.kind.as_str(), steps) {
            ("service-stopping", _) => drop(self.moves.insert(event.subject.clone(), vec![step(None)])),
            ("service-recovering", Some(steps)) => steps.push(step(Some(Phase::Stopped))),
            ("service-starting", Some(steps)) => steps.push(step(Some(Phase::Waited))),
            ("resource-failed", _) => {}
            _ => drop(self.moves.remove(&event.subject)),
        }
    }

    /// A planned move or restart that fails is an outage from its stop.
    fn fail_move(&mut self, service: &str) {
        let Some(steps) = self.moves.remove(service).filter(|_| self.open(service).is_none()) else { return };
        let Some(stop) = steps.first() else { return };
        let outage = self.begin(service, stop.at, None);
        for step in steps {
            outage.marks.extend(step.phase.map(|phase| (phase, step.at)));
            outage.trace.note(step.event, step.at);
        }
    }

    /// A service starts only with quorum. If none was regained, luci had followed a node that was cut off.
    fn assume_quorum(&mut self, start: &Event) {
        let Some(index) = self.open_loss("") else { return };
        if self.losses[index].began_by.is_some() {
            return self.close_loss(index, start.at, Phase::Quorum);
        }
        self.outages.retain(|outage| outage.cause != Some(index) || outage.reported);
        self.close_loss(index, self.losses[index].trace.last, Phase::Quorum);
    }

    /// The cluster has taken the service from a failed node.
    fn taken(&mut self, event: &Event, state: ServiceState, owner: &str) {
        self.owners.remove(event.subject.as_str());
        if self.open(&event.subject).is_none() {
            let recent = |loss: &NodeLoss| loss.until.is_none_or(|until| event.at - until < CLOCKS_APART_MS);
            let index = self.losses.iter().rposition(|loss| loss.node == owner && recent(loss));
            let from = index.map_or(event.at, |index| self.losses[index].down_from);
            self.begin(&event.subject, from, index);
        }
        let outage = self.fail(event);
        // A service that was being disabled when its node failed is not expected to run.
        if matches!(state, ServiceState::Disabled | ServiceState::Stopped) {
            outage.marks.push((Phase::Disabled, event.at));
            outage.until = Some(event.at);
        }
    }

    /// The cluster has taken the service from a lost node that it has not fenced. The loss ends with its last service.
    fn taken_without_fencing(&mut self, event: &Event, node: &str, why: AddressReason) {
        let loss = self.open_loss(node);
        let is_late = |index: usize| event.at - self.losses[index].noticed > PROBES_MS_MAX;
        if why == AddressReason::OwnerSilent && loss.is_some_and(is_late) {
            self.drop_assumed_outage(&event.subject);
            self.owners.remove(event.subject.as_str());
            self.fail(event).failure.get_or_insert_with(|| why.sentence(&node.into()).into());
        } else {
            self.taken(event, ServiceState::Recovering, node);
        }
        self.mark(event, Phase::Probed);
        let Some(index) = loss.filter(|_| !self.owners.values().any(|owner| owner == node)) else { return };
        let course = match why {
            AddressReason::OwnerHangs => {
                sentence!("{node} no longer served clients, so its services moved without fencing", node)
            }
            _ => {
                sentence!(
                    "{node} stopped responding on the floating IP, so its services were moved without fencing",
                    node
                )
            }
        };
        self.losses[index].fenced = Some(course.into());
        self.close_loss(index, event.at, Phase::Probed);
    }

    /// The service has kept running on its lost owner.
    fn drop_assumed_outage(&mut self, service: &str) {
        let is_assumed = |it: &ServiceOutage| it.cause.is_some() && it.until.is_none() && it.marks.is_empty();
        self.outages.retain(|outage| outage.service != service || !is_assumed(outage));
    }

    /// Reconciles with the status: ends resolved outages and adds missing ones.
    pub(super) fn compare(&mut self, status: &ClusterStatus) {
        if !status.knows_services() {
            return;
        }
        let status_at = ms(status.at);
        self.compare_blackout(status);
        for index in 0..self.losses.len() {
            let loss = &self.losses[index];
            let over = if loss.node.is_empty() {
                status.quorum.quorate
            } else {
                let node = status.nodes.iter().find(|node| node.name.as_str() == loss.node);
                node.is_none_or(|node| node.member == Membership::Member)
            };
            let last = loss.trace.last;
            // The status can be older than the last event.
            if loss.until.is_none() && over && status_at >= last {
                let ended_by = if loss.node.is_empty() { Phase::Quorum } else { Phase::Returned };
                self.close_loss(index, last, ended_by);
            }
        }
        for service in &status.services {
            if service.cut_off_owner().is_some() {
                self.drop_assumed_outage(service.name.as_str());
            } else if let Reason::NodeLost { node } = &service.reason
                && service.owner.is_none()
                && !self.deleted.contains(service.name.as_str())
                && let Some(index) = self.open_loss(node.as_str())
                && self.open(service.name.as_str()).is_none()
            {
                let from = self.losses[index].down_from;
                self.begin(service.name.as_str(), from, Some(index)).reported = true;
            }
        }
        for outage in self.outages.iter_mut().filter(|outage| outage.until.is_none()) {
            let service = status.services.iter().find(|service| service.name.as_str() == outage.service);
            let state = service.map(|service| service.state);
            if !matches!(state, None | Some(ServiceState::Started | ServiceState::Disabled)) {
                continue;
            }
            let last = outage.trace.last.max(outage.from);
            if status_at >= last {
                let changed = service.and_then(|service| service.last_transition).map_or(last, ms);
                let phase = if state == Some(ServiceState::Started) { Phase::Started } else { Phase::Disabled };
                outage.marks.push((phase, changed.max(last)));
                outage.until = Some(changed.max(last));
            }
        }
    }

    /// Takes the owners from the status of a quiet cluster, and forgets deleted services. Events do not name the owner
    /// of a service that was running before luci knew the cluster.
    pub(super) fn adopt(&mut self, status: &ClusterStatus) {
        let running = status.services.iter().filter(|service| service.state == ServiceState::Started);
        let owned = running.filter_map(|service| Some((service.name.to_string(), service.owner.as_ref()?.to_string())));
        self.owners = owned.collect();
        let present: BTreeSet<&str> = status.services.iter().map(|service| service.name.as_str()).collect();
        self.deleted.retain(|service| present.contains(service.as_str()));
        self.moves.retain(|service, _| present.contains(service.as_str()));
        self.counts_from.retain(|service, _| present.contains(service.as_str()));
    }
}
