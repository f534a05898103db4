//! The engine: processes an event, updates the state, and returns the actions to carry out.
//!
//! `handle` works in a fixed order: it processes the event (state, view, quorum), then the runner follows the state,
//! then the coordinator (if it is this node) makes decisions. All actions are returned in one list, in order.

mod attributes;
mod changes;
mod conditions;
mod connectivity;
mod databases;
pub(crate) mod decisions;
mod fencing;
mod lost_addresses;
pub(crate) mod membership;
mod migration;
mod outbox;
mod renames;
mod requests;
mod watchdog;
mod without_fencing;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::attributes::AttributeChange;
use model::conf::types::{Conf, Service};
use model::feature::{OLDEST_PROTOCOL, PROTOCOL};
use model::ids::{BootId, ConfDigest, NodeId, NodeName, RequestId, ServiceName, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Fact, FactKind, FactSeverity, Outcome, Request, Subject};

use self::membership::progress::{DaemonPhase, JoinPhase, JoinProgress, LeaveProgress};
use self::membership::ring::{QuorumRecord, QuorumReport, Ring};
use self::watchdog::timers::{Countdown, GuestQuery, Lease};
use self::without_fencing::AddressWatches;
use crate::engine::conditions::Conditions;
use crate::engine::outbox::Outbox;
use crate::event::{Action, Event, ExitReason, FenceId, GroupMember, LeftReason, OfferId, RebootReason};
use crate::fold::step::FoldEffects;
use crate::hash::Fnv;
use crate::law::LawCheck;
use crate::message::{Message, Report, SNAPSHOT_PIECE_BYTES};
use crate::policy::agenda::ServiceQueue;
use crate::policy::plan::{LossDetection, PendingDecisions};
use crate::runner::assignment::{Grants, LocalQuorum, LocalReport};
use crate::runner::databases::Databases;
use crate::runner::local::not_running;
use crate::runner::{Runner, ServicesToKeep};
use crate::state::connectivity::Connectivity;
use crate::state::fencing::fence_node::ManualFencing;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::{ConfText, Incarnation, Intents, MethodFinding, ViewTag};

/// A member without state repeats its hello after this time: the member that should send the snapshot may have
/// failed.
pub const HELLO_AGAIN_MS: u64 = 2_000;

/// The cluster is formed without a group member that has been silent for this long.
pub const SILENT_FOUNDER_MS: u64 = 5_000;

/// A decision that was unlawful at delivery is held back for this long, so that a policy bug cannot flood the group.
pub const HELD_BACK_MS: u64 = 1_000;

/// The shared state and its parsed configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JoinedState {
    pub(crate) state: ReplicatedState,
    pub(crate) conf: Arc<Conf>,
}

/// The deterministic core of a node.
#[derive(Debug, Clone)]
pub struct Engine {
    pub(crate) law: LawCheck,
    pub(crate) stage: DaemonPhase,
    pub(crate) me: NodeId,
    pub(crate) is_voter: bool,
    drop_outs: membership::voter::DropOuts,
    incarnation: Incarnation,
    boot: BootId,
    /// The configuration on this node's disk. The active one is in the state.
    disk: Option<ConfText>,
    disk_digest: Option<ConfDigest>,
    /// Newer than the active configuration when this node joined.
    newer: Option<ConfText>,
    /// It has longer timeouts, and is offered when no node is cut off.
    is_newer_deferred: bool,
    pub(crate) disk_conf: Option<Arc<Conf>>,
    intents: Option<Intents>,
    pub(crate) view: Vec<GroupMember>,
    view_tag: ViewTag,
    pub(crate) ring: Ring,
    pub(crate) quorum: Option<QuorumReport>,
    pub(crate) quorate: QuorumRecord,
    pub(crate) service_link_works: bool,
    pub(crate) connectivity: Connectivity,
    pub(crate) joined: Option<JoinedState>,
    joining: JoinProgress,
    view_at: Time,
    pub(crate) runner: Runner,
    databases: Databases,
    addresses: AddressWatches,
    outbox: Outbox,
    /// Set before this node had the state.
    unsent_attributes: Vec<AttributeChange>,
    pub(crate) losses: BTreeMap<NodeId, LossDetection>,
    /// When a node was last found off, unless it has joined since.
    pub(crate) found_off: BTreeMap<NodeId, Time>,
    forced_gather: Option<fencing::fast_detection::ForcedGather>,
    /// As of the last event; `None`: not joined, or every service must be examined.
    conditions: Option<Conditions>,
    agenda: ServiceQueue,
    pub(crate) pending_decisions: PendingDecisions,
    /// When the policy must run again even if no event occurs.
    plan_at: Option<Time>,
    /// Fencing attempts of this node. Kept until the state contains their result.
    fences: BTreeMap<FenceId, fencing::attempts::OwnAttempt>,
    by_hand: BTreeMap<NodeId, ManualFencing>,
    /// By node and target, until the shared state has them.
    findings: BTreeMap<(NodeId, String), (Time, MethodFinding)>,
    findings_sent: Vec<MethodFinding>,
    lease: Lease,
    countdown: Countdown,
    guest_queries: BTreeMap<NodeId, GuestQuery>,
    pub(crate) guest_hosts: BTreeMap<NodeId, String>,
    offers: BTreeMap<OfferId, ConfText>,
    storing: Option<ConfText>,
    /// The protocol of this member. Lower than `PROTOCOL` only in tests.
    protocol: u8,
    /// Larger states are sent in pieces.
    piece_bytes: usize,
    pub(crate) departure: LeaveProgress,
    /// All members leave with this one.
    leaves_with_all: bool,
    leave_queries: fencing::clean_leaves::LeaveQueries,
    unanswered: BTreeMap<RequestId, Request>,
    /// The status at the last `StatusChanged`.
    dirty: bool,
    coordinator_before: Option<NodeId>,
}

/// The result of one `handle`.
#[derive(Debug, Default)]
pub(crate) struct EngineOutput {
    actions: Vec<Action>,
}

impl EngineOutput {
    fn multicast(&mut self, message: Message) {
        self.actions.push(Action::Multicast(Box::new(message)));
    }
}

impl Engine {
    /// A new engine without any state. `law` is `law::check` in the product.
    pub fn new(law: LawCheck) -> Self {
        Self {
            law,
            stage: DaemonPhase::New,
            me: NodeId(0),
            is_voter: false,
            drop_outs: membership::voter::DropOuts::default(),
            incarnation: Incarnation(0),
            boot: BootId::default(),
            disk: None,
            disk_digest: None,
            newer: None,
            is_newer_deferred: false,
            disk_conf: None,
            intents: None,
            view: Vec::new(),
            view_tag: ViewTag(0),
            ring: Ring::default(),
            quorum: None,
            quorate: QuorumRecord::default(),
            service_link_works: true,
            connectivity: Connectivity::default(),
            joined: None,
            joining: JoinProgress::default(),
            view_at: Time(0),
            runner: Runner::default(),
            databases: Databases::default(),
            addresses: AddressWatches::default(),
            outbox: Outbox::default(),
            unsent_attributes: Vec::new(),
            losses: BTreeMap::new(),
            found_off: BTreeMap::new(),
            forced_gather: None,
            conditions: None,
            agenda: ServiceQueue::everything(),
            pending_decisions: PendingDecisions::default(),
            plan_at: None,
            fences: BTreeMap::new(),
            by_hand: BTreeMap::new(),
            findings: BTreeMap::new(),
            findings_sent: Vec::new(),
            lease: Lease::default(),
            countdown: Countdown::default(),
            guest_queries: BTreeMap::new(),
            guest_hosts: BTreeMap::new(),
            offers: BTreeMap::new(),
            storing: None,
            protocol: PROTOCOL,
            piece_bytes: SNAPSHOT_PIECE_BYTES,
            departure: LeaveProgress::default(),
            leaves_with_all: false,
            leave_queries: fencing::clean_leaves::LeaveQueries::default(),
            unanswered: BTreeMap::new(),
            dirty: false,
            coordinator_before: None,
        }
    }

    /// Limits the engine to this protocol, like a member of the previous release.
    pub fn speaking(mut self, protocol: u8) -> Self {
        self.protocol = protocol.clamp(OLDEST_PROTOCOL, PROTOCOL);
        self
    }

    /// Sets the snapshot piece size. For the simulator, whose states are small.
    pub fn cutting(mut self, piece_bytes: usize) -> Self {
        self.piece_bytes = piece_bytes.max(1);
        self
    }

    /// For a take-over: services run on nodes whose daemon may start late. A cluster that formed without such a node
    /// would fence it.
    #[must_use]
    pub fn awaiting_all_nodes(mut self, awaits_all: bool) -> Self {
        self.joining.awaits_all = awaits_all;
        self
    }

    /// Processes an event and returns the actions to carry out, in this order.
    pub fn handle(&mut self, now: Time, event: Event) -> Vec<Action> {
        let mut out = EngineOutput::default();
        if self.stage != DaemonPhase::Ended {
            self.take_in(now, event, &mut out);
            self.react(now, &mut out);
        }
        if std::mem::take(&mut self.dirty) {
            out.actions.push(Action::StatusChanged);
        }
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
        out.actions
    }

    /// Checks this node's own records, which no input can make inconsistent. The simulator runs this after every event;
    /// the packages do not.
    fn check_invariants(&self) {
        if self.stage == DaemonPhase::Ended {
            return;
        }
        self.lease.check_invariants();
        self.databases.check_invariants();
    }

    /// When to send `Event::TimePassed` if no other event occurs first.
    pub fn next_timeout(&self, now: Time) -> Option<Time> {
        let waits = self.joining.histories_open || self.joining.phase.is_waiting();
        let silent =
            (waits && !self.view.is_empty()).then(|| self.view_at.plus_ms(SILENT_FOUNDER_MS)).filter(|at| *at > now);
        let reboot = self.reboot_at();
        let next_check = self.runner.next_check();
        [
            self.plan_at,
            self.pending_decisions.next_release(),
            next_check,
            self.joining.attempt.repeat_at,
            silent,
            reboot,
            self.by_hand_latest(),
            self.databases.next_timeout(),
            self.outbox.next_timeout(),
            self.addresses.next_timeout(),
            self.start_alone_at().filter(|at| *at > now),
            self.lease.next_round,
            self.guest_queries.values().filter_map(|query| query.next_at).min(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// The replicated state, for tests and the simulator.
    pub fn replicated(&self) -> Option<&ReplicatedState> {
        self.joined.as_ref().map(|joined| &joined.state)
    }

    /// Whether corosync on this node is quorate in the engine's current membership.
    pub fn is_quorate(&self) -> bool {
        self.quorum_here() == LocalQuorum::Yes
    }

    /// The result of a request, if it has finished and is remembered.
    pub fn outcome(&self, id: &RequestId) -> Option<&Outcome> {
        let state = self.replicated()?;
        state.requests.iter().find(|record| &record.id == id)?.outcome.as_ref()
    }

    pub fn conf(&self) -> Option<&Arc<Conf>> {
        self.joined.as_ref().map(|joined| &joined.conf).or(self.disk_conf.as_ref())
    }

    pub(crate) fn name_of(&self, id: NodeId) -> NodeName {
        self.conf().map_or_else(|| NodeName(format!("node ID {id}")), |conf| node_name(conf, id))
    }

    fn take_in(&mut self, now: Time, event: Event, out: &mut EngineOutput) {
        match event {
            Event::Booted { node, incarnation, boot, conf, intents, started } => {
                self.me = node;
                self.incarnation = incarnation;
                self.boot = boot;
                self.intents = intents.map(|intents| *intents);
                self.handle_booted(conf, started, out);
            }
            Event::MembershipChanged { members, left, joined } => {
                self.handle_membership(now, members, &left, &joined, out);
            }
            Event::RingChanged { ring_seq, members } => {
                let before =
                    std::mem::replace(&mut self.ring, Ring { seq: ring_seq, members, since: now, stale: false });
                self.note_ring_for_lease(now, &before);
                self.note_ring_for_countdown(now, &before, out);
                self.dirty = true;
            }
            Event::QuorumChanged { ring_seq, quorate, votes, votes_expected, members: _ } => {
                self.quorum = Some(QuorumReport { ring_seq, quorate, votes, votes_expected });
                self.dirty = true;
            }
            Event::Delivered { from, message } => self.handle_delivered(now, from, *message, out),
            Event::RunFinished { id, code, output } => {
                let name = self.name_of(self.me);
                let mut reports = Vec::new();
                self.runner.handle_run_finished(now, &name, id, code, &output, &mut reports);
                self.send_reports(now, reports, out);
            }
            Event::FenceFinished { id, succeeded, devices } => {
                self.handle_fence_finished(now, id, succeeded, devices, out)
            }
            Event::FoundOff { node } => {
                if self.believes_power_status(node) {
                    self.found_off.insert(node, now);
                }
            }
            Event::MethodFinding { finding } => self.handle_finding(now, finding),
            Event::FailureAnnounced { node } => self.handle_announced_failure(now, node),
            Event::WatchdogChanged { device, inherited } => self.handle_watchdog_changed(now, device, inherited),
            Event::TokenLost { last_token } => self.handle_token_lost(last_token),
            Event::CorosyncTimesSeen { times } => self.lease.running = times,
            Event::GuestQueried { victim, power } => self.handle_guest_queried(now, victim, power, out),
            Event::GuestHostsSeen { hosts } => self.guest_hosts = hosts,
            Event::FencingByHand { victim } => self.handle_fencing_by_hand(victim, out),
            Event::FencedByHand { victim, tried } => self.handle_fenced_by_hand(now, victim, tried),
            Event::RequestReceived { request } => self.handle_request(now, request, out),
            Event::ConfOffered { offer, text, origin } => self.handle_offer(now, offer, text, origin, out),
            Event::ConfStored { version, digest, stored } => self.handle_stored(version, digest, stored, out),
            Event::Noticed { service, resource, evidence } => {
                let frozen =
                    self.replicated().and_then(|state| state.services.get(&service)).is_none_or(|it| it.frozen);
                let evidence =
                    evidence.filter(|_| !frozen).map(|words| not_running(self.name_of(self.me), &resource, now, words));
                let mut reports = Vec::new();
                self.runner.handle_noticed(now, &service, &resource, evidence, &mut reports);
                self.send_reports(now, reports, out);
            }
            Event::ClientCheckFailed { service, check, cause } => {
                let mut reports = Vec::new();
                if self.replicated().and_then(|state| state.services.get(&service)).is_some_and(|it| !it.frozen) {
                    let failure = not_running(self.name_of(self.me), &check, now, cause);
                    self.runner.handle_client_check(now, &service, failure, &mut reports);
                }
                self.send_reports(now, reports, out);
            }
            Event::ConnectionsFinished { instance } => self.runner.handle_connections_finished(&instance),
            Event::ServiceLinkChanged { works } => {
                self.addresses.probe_soon(now);
                self.handle_service_link(now, works, out);
            }
            Event::AddressesProbed { service, id, result } => self.handle_probed(now, &service, id, *result, out),
            Event::ClaimHeard { claim } => self.handle_claim(now, &claim, out),
            Event::TargetsSeen { targets, silent } => self.connectivity.take_in(targets, silent),
            Event::LeaveRequested => self.departure.leave(),
            Event::ClusterStopRequested { powers_off } => self.request_cluster_stop(now, powers_off, out),
            Event::LeaveQueried { node, query, has_left } => self.leave_queries.take_answer(node, query, has_left),
            Event::RestartRequested => self.departure.restart(),
            Event::RosterLoaded { database, saved } => self.databases.handle_loaded(database, saved),
            Event::ServerFound { database } => self.databases.handle_found(database),
            Event::RosterSaved { database, result } => self.databases.handle_saved(now, &database, result),
            Event::DatabaseObserved { database, job, observation } => {
                self.databases.handle_observed(now, &database, job, observation)
            }
            Event::SetAttribute { id, change } => self.handle_set_attribute(id, change, out),
            Event::TimePassed => {}
            Event::CorosyncLost => self.handle_corosync_lost(now, out),
        }
    }

    fn handle_booted(&mut self, conf: ConfText, started: BTreeMap<ServiceName, Vec<Service>>, out: &mut EngineOutput) {
        let Some(compiled) = model::conf::load_view(&conf.text) else {
            self.stage = DaemonPhase::Ended;
            let findings = model::conf::load(&conf.text).findings;
            out.actions.push(Action::Exit { reason: ExitReason::ConfUnusable { findings } });
            return;
        };
        self.disk_digest = Some(conf.digest.clone());
        self.disk = Some(conf);
        self.dirty = true;
        self.is_voter = compiled.is_voter(self.me);
        if self.is_voter {
            self.stage = DaemonPhase::InGroup;
            out.actions.push(Action::JoinGroup);
        } else {
            self.stage = DaemonPhase::Probing;
            self.runner.probe(&compiled, started, &mut out.actions);
        }
        self.disk_conf = Some(Arc::new(compiled));
    }

    fn handle_membership(
        &mut self,
        now: Time,
        members: Vec<GroupMember>,
        left: &[(GroupMember, LeftReason)],
        joined: &[GroupMember],
        out: &mut EngineOutput,
    ) {
        self.end_being_alone(now, true, out);
        // One ring change can cause two of these events; at the second one, the ring is already outdated.
        if !self.ring.stale {
            self.quorate.was_quorate = self.had_quorum_in_ring();
            // Updated only here: it must match this node's hello when histories are compared; otherwise both sides
            // win.
            self.quorate.ring_before = self.quorate.last_ring;
        }
        let ring_moves = left.iter().any(|(_, reason)| *reason == LeftReason::NodeDown);
        self.ring.stale |= ring_moves;
        self.view_tag = tag_view(&members);
        self.view = members;
        self.view_at = now;
        self.dirty = true;
        self.note_departures(now, left);
        self.note_drop_out(now, left);
        self.findings_sent.clear();
        self.joining.forget_hellos();
        self.forget_pending_decisions();
        for (member, reason) in left {
            let seen = LossDetection {
                at: self.loss_counts_from(now, member.node, *reason),
                reason: *reason,
                quorum_back: None,
            };
            self.losses.entry(member.node).or_insert(seen);
            self.joining.members_with_state.remove(&member.node);
            self.connectivity.members.forget(member.node);
        }
        self.found_off.retain(|node, _| joined.iter().all(|member| member.node != *node));
        // When a lost node returns, it stays lost until it has reported what it runs, and its grace period continues.
        let gone: Vec<NodeId> = left
            .iter()
            .map(|(member, _)| member.node)
            .filter(|node| !self.view.iter().any(|member| member.node == *node))
            .collect();
        if self.view.iter().all(|member| member.node != self.me) {
            return;
        }
        self.note_partings(&gone);
        let view_tag = self.view_tag;
        let is_voter = self.is_voter;
        self.fold(out, |state, conf, folded| {
            state.fold_membership(now, conf, view_tag, &gone, folded);
            // corosync reports one node at a time, so the voter cannot tell yet whether it is the one that is cut off.
            folded.facts.retain(|_| !is_voter);
        });
        self.joining.histories_open |= !joined.is_empty();
        if self.joining.histories_open || self.joined.is_none() {
            self.send_hello(now, out);
        }
    }

    /// Changes the shared state with one of its own functions and publishes the results.
    fn fold(&mut self, out: &mut EngineOutput, change: impl FnOnce(&mut ReplicatedState, &Conf, &mut FoldEffects)) {
        let Some(JoinedState { state, conf }) = &mut self.joined else { return };
        let mut folded = FoldEffects::default();
        let intents_before = state.intents_changed;
        change(state, conf, &mut folded);
        state.note_steps(conf, &mut folded);
        self.dirty = true;
        let switched = folded.switched.and_then(|at| Some((at, model::conf::load_view(&state.conf.text)?)));
        let has_switched = switched.is_some();
        if let Some((at, compiled)) = switched {
            let before = std::mem::replace(conf, Arc::new(compiled));
            state.fold_conf_in_force(at, &before, conf, &mut folded);
            self.runner.rename(&state.renamed);
            self.outbox.rename(&state.renamed);
        }
        let intents = match &self.intents {
            _ if state.is_alone => None,
            _ if state.intents_changed != intents_before => Some(state.intents(conf)),
            Some(saved) if folded.saves_conf_history => Some(Intents {
                conf_history: state.saved_conf_history(),
                conf_conflict: state.conf_conflict.clone(),
                ..saved.clone()
            })
            .filter(|next| next != saved),
            _ => None,
        };
        if has_switched {
            let reload_corosync = state.coordinator() == Some(self.me);
            let text = state.conf.clone();
            let conf = Arc::clone(conf);
            self.bring_conf_into_force(text, conf, reload_corosync, out);
        }
        self.give_out(folded, out);
        if let Some(intents) = intents {
            self.intents = Some(intents.clone());
            out.actions.push(Action::SaveIntents(intents));
        }
    }

    fn give_out(&mut self, folded: FoldEffects, out: &mut EngineOutput) {
        out.actions.extend(folded.facts.into_iter().map(Action::Publish));
        for (id, answer) in folded.answers {
            if self.unanswered.remove(&id).is_some() {
                out.actions.push(Action::Answer { id, answer });
            }
        }
        out.actions.extend(folded.finished.into_iter().map(|(id, outcome)| Action::Finish { id, outcome }));
        if let Some((conf, why)) = folded.offer_dropped {
            self.answer_offer(&conf, Some(why), out);
        }
    }

    fn handle_delivered(&mut self, now: Time, from: NodeId, message: Message, out: &mut EngineOutput) {
        // A release with the lower protocol cannot decode it, so no member may rely on it.
        if self.stage == DaemonPhase::Cut || message.feature().is_some_and(|feature| !feature.is_in(self.protocol)) {
            return;
        }
        if let Message::Hello(hello) = &message
            && from != self.me
        {
            if hello.state.is_some() {
                self.joining.members_with_state.insert(from);
            } else {
                self.joining.members_with_state.remove(&from);
            }
        }
        // It sends no further hello. If it cannot use the snapshot, its next hello corrects this.
        if let Message::Snapshot { to, .. } | Message::SnapshotPiece { to, .. } = message
            && to != self.me
        {
            self.joining.members_with_state.insert(to);
        }
        if let Message::Sees { targets, .. } = &message {
            self.connectivity.members.note(now, from, targets);
            self.dirty = true;
        }
        if self.joined.is_some() {
            self.handle_with_state(now, from, message, out);
        } else {
            self.handle_without_state(now, from, message, out);
        }
    }

    fn handle_with_state(&mut self, now: Time, from: NodeId, mut message: Message, out: &mut EngineOutput) {
        if let Some(state) = self.replicated() {
            renames::update_report(&state.renamed, &mut message);
        }
        if from == self.me {
            self.outbox.note_delivery(&message);
        }
        match message {
            Message::Hello(hello) => self.handle_hello(now, from, *hello, out),
            Message::Decide(decide) => self.handle_decide(now, from, &decide, out),
            Message::Report(report) => {
                self.fold(out, |state, conf, folded| state.fold_report(conf, from, &report, folded));
            }
            Message::FenceReport(report) => {
                self.fold(out, |state, conf, folded| state.fold_fence_report(conf, from, &report, folded));
            }
            Message::FencingByHand { incarnation, victim } => self.fold(out, |state, _, _| {
                if state.members.get(&from).is_some_and(|member| member.incarnation == incarnation) {
                    state.fold_fencing_by_hand(from, victim);
                }
            }),
            Message::FencedByHand { at, incarnation, victim, boot, tried } => self.fold(out, |state, conf, folded| {
                if state.members.get(&from).is_some_and(|member| member.incarnation == incarnation) {
                    state.fold_fenced_by_hand(at, conf, from, (victim, boot.as_ref()), &tried, folded);
                }
            }),
            Message::MethodFinding { at, finding } => self.handle_delivered_finding(at, from, &finding, out),
            Message::Progress { service, epoch, resources } => self.fold(out, |state, _, _| {
                if let Some(mut record) = state.services.get_mut(&service)
                    && record.owner == Some(from)
                    && record.epoch == epoch
                {
                    record.resources = resources;
                }
            }),
            Message::Copy { at, incarnation, service, copy } => self.fold(out, |state, conf, folded| {
                if state.members.get(&from).is_some_and(|member| member.incarnation == incarnation) {
                    state.fold_copy(at, conf, from, (&service, copy), folded);
                }
            }),
            Message::Database { at, incarnation, database, news } => self.fold(out, |state, conf, folded| {
                if state.is_current_holder(from, incarnation) {
                    state.fold_database_news(at, conf, from, (&database, *news), folded);
                }
            }),
            Message::Cleared { service, leftovers } => {
                self.fold(out, |state, _, _| state.fold_cleared(from, &service, &leftovers));
            }
            Message::LingeringEnded { service } => {
                self.fold(out, |state, _, _| state.fold_lingering_ended(from, &service))
            }
            Message::GuestExpected { service, epoch } => {
                self.fold(out, |state, _, _| state.fold_guest_expected(from, &service, epoch));
            }
            Message::Request { at, request } => self.fold(out, |state, conf, folded| {
                if state.members.contains_key(&from) {
                    state.fold_request(at, conf, from, &request, folded);
                }
            }),
            Message::ConfOffer { at, conf, origin } => self.handle_conf_offer(at, from, conf, origin, out),
            Message::ConfStored { version, digest: _, failed } => {
                self.fold(out, |state, _, folded| state.fold_stored(from, version, failed.as_ref(), folded));
            }
            Message::Ready { at, incarnation, clean } => {
                self.fold(out, |state, conf, folded| {
                    state.fold_ready(at, conf, from, incarnation, clean, folded);
                });
            }
            Message::Leaving { incarnation } => self.fold(out, |state, _, _| {
                if let Some(member) = state.members.get_mut(&from).filter(|member| member.incarnation == incarnation) {
                    member.leaving = true;
                }
            }),
            Message::Goodbye { incarnation } => self.handle_goodbye(from, incarnation, out),
            Message::StopCluster { at, incarnation, powers_off } => {
                self.handle_cluster_stop(at, (from, incarnation), powers_off, out)
            }
            Message::Sees { at, incarnation, targets, changed } => self.fold(out, |state, conf, folded| {
                let is_current = state.members.get(&from).is_some_and(|member| member.incarnation == incarnation);
                let changed = targets.iter().filter(|target| changed.contains(&target.name));
                if is_current {
                    state.fold_sees(at, conf, from, &changed.collect::<Vec<_>>(), folded);
                }
            }),
            Message::Restarting { at, incarnation } => self.fold(out, |state, conf, folded| {
                state.fold_restarting(at, conf, from, incarnation, folded);
            }),
            Message::Beat { incarnation, number, promise } => {
                self.handle_beat(now, from, (incarnation, number), promise, out)
            }
            Message::RestartSeen { node, incarnation } => self.handle_restart_seen(from, node, incarnation),
            Message::LongLease { incarnation, request } => self.confirm_long_lease(from, incarnation, request, out),
            Message::LongLeaseSeen { node, incarnation, request, lease_ms } => {
                self.handle_long_lease_seen(from, (node, incarnation, request), lease_ms)
            }
            Message::LastToken { ring_seq, age_ms } => self.handle_last_token(now, from, ring_seq, age_ms),
            Message::GuestReport(report) => {
                self.fold(out, |state, conf, folded| state.fold_guest_report(conf, from, &report, folded))
            }
            Message::Addresses { incarnation, service, epoch, report } => self.fold(out, |state, conf, folded| {
                if state.members.get(&from).is_some_and(|member| member.incarnation == incarnation) {
                    state.fold_addresses(conf, from, (&service, epoch), &report, folded);
                }
            }),
            Message::Yielded { at, incarnation, service, to, generation } => self.fold(out, |state, conf, folded| {
                if state.members.get(&from).is_some_and(|member| member.incarnation == incarnation) {
                    state.fold_yielded(at, conf, (from, &service), (to, generation), folded);
                }
            }),
            Message::LinkRestored { at } => self.fold(out, |state, _, _| {
                if state.members.contains_key(&from) {
                    state.retry_now(at);
                }
            }),
            Message::Attribute { incarnation, id, change } => {
                self.handle_attribute((from, incarnation), id, &change, out)
            }
            Message::Replica(_) => {}
            // For joining nodes only.
            Message::UpgradeRequired { .. }
            | Message::ReleaseUnsupported { .. }
            | Message::Found { .. }
            | Message::Snapshot { .. }
            | Message::SnapshotPiece { .. } => {}
        }
    }

    fn handle_corosync_lost(&mut self, now: Time, out: &mut EngineOutput) {
        self.stage = DaemonPhase::Cut;
        self.joined = None;
        self.joining.phase = JoinPhase::Greeting;
        self.quorum = None;
        self.view.clear();
        self.joining.attempt.repeat_at = None;
        self.dirty = true;
        self.runner.stop_all(ServicesToKeep::Nothing, &mut out.actions);
        let text = sentence!("corosync stopped; stopping all services on this node");
        self.publish(now, out, Subject::Cluster, FactKind::QuorumLost, text);
    }

    fn react(&mut self, now: Time, out: &mut EngineOutput) {
        let is_heard = |node: NodeId| self.joining.hellos.contains_key(&node) || self.is_known_voter(node);
        self.joining.histories_open = self.joining.histories_open && !self.view.iter().all(|it| is_heard(it.node));
        if self.is_voter {
            return self.react_as_voter(now, out);
        }
        self.end_being_alone(now, false, out);
        self.tell_quorum(now, out);
        if self.joined.as_ref().is_some_and(|joined| !joined.state.members.contains_key(&self.me)) {
            // The node was marked for fencing while it is alive. If the nodes that should fence it fail first, no
            // node could join one that has a state without being a member.
            let node = self.name_of(self.me);
            self.discard_state(
                now,
                sentence!("{node} is about to be fenced, so it is stopping its services", node),
                ServicesToKeep::Nothing,
                out,
            );
        }
        if self.stage == DaemonPhase::Probing && self.runner.is_probed() {
            self.runner.claim_probed();
            self.stage = DaemonPhase::InGroup;
            self.dirty = true;
            out.actions.push(Action::JoinGroup);
        }
        self.send_findings(now, out);
        self.follow_databases(now, out);
        self.follow_state(now, out);
        self.follow_addresses(now, out);
        self.remember_losses(now);
        self.query_guests(now, out);
        self.query_leaves(now, out);
        self.follow_countdown(now);
        self.follow_lease(now, out);
        self.tell_fenced_by_hand(now, out);
        self.send_attributes(out);
        self.send_ready(now, out);
        self.outbox.sweep(now);
        self.offer_newer(now, out);
        self.send_targets(now, out);
        self.leave_by_steps(out);
        self.restart_by_steps(now, out);
        self.propose_cluster(now, out);
        if self.joining.attempt.repeat_at.is_some_and(|at| at <= now) {
            self.send_hello(now, out);
        }
        self.decide(now, out);
        self.protect(now, out);
        if self.stage == DaemonPhase::Cut && self.runner.is_settled() && self.databases.is_settled() {
            let failed_to_stop = self.runner.failed_to_stop();
            self.stage = DaemonPhase::Ended;
            out.actions.push(Action::Exit { reason: ExitReason::CorosyncLost { failed_to_stop } });
        }
    }

    fn follow_state(&mut self, now: Time, out: &mut EngineOutput) {
        let quorum = self.quorum_here();
        let changed = self.take_changes();
        self.outbox.due(now).for_each(|service| self.runner.note(service));
        let mut reports = Vec::new();
        let state = self.joined.as_ref().map(|joined| (&joined.state, &*joined.conf));
        // The law keeps a node that is alone from starting any service that needs quorum.
        let may_start = if self.is_alone() { LocalQuorum::Yes } else { quorum };
        let lone_conf = self.disk_conf.as_deref().filter(|_| state.is_none() && self.lone_conf().is_some());
        let grants = Grants { state, me: self.me, quorum: may_start, lone_conf, changed: changed.as_ref() };
        self.runner.reconcile(now, grants, &mut out.actions, &mut reports);
        self.follow_fencing(now, quorum, out);
        self.confirm_migrations(now, changed.as_ref(), out);
        self.send_reports(now, reports, out);
    }

    fn send_reports(&mut self, now: Time, reports: Vec<LocalReport>, out: &mut EngineOutput) {
        let incarnation = self.incarnation;
        let message = |service, epoch, outcome| {
            Message::Report(Box::new(Report { at: now, incarnation, service, epoch, outcome }))
        };
        let sent_before = out.actions.len();
        for report in reports {
            match report {
                LocalReport::SelfFence { service, resource } => {
                    let reason = RebootReason::StopFailed { resource };
                    out.actions.push(Action::Reboot { services: vec![service], reason });
                }
                _ if self.stage != DaemonPhase::InGroup => self.dirty = true,
                LocalReport::Report { service, epoch, outcome } => out.multicast(message(service, epoch, outcome)),
                LocalReport::Progress { service, epoch, resources } => {
                    out.multicast(Message::Progress { service, epoch, resources })
                }
                LocalReport::Unlisted { service, epoch, resources } => {
                    self.offer_report(now, Message::Progress { service, epoch, resources }, false, out)
                }
                LocalReport::Lacking { service, epoch, outcome } => {
                    self.offer_report(now, message(service, epoch, outcome), false, out)
                }
                LocalReport::Cleared { service, leftovers } => {
                    self.offer_report(now, Message::Cleared { service, leftovers }, false, out)
                }
                LocalReport::LingeringEnded { service } => {
                    self.offer_report(now, Message::LingeringEnded { service }, false, out)
                }
                LocalReport::Copy { service, copy, is_known } => {
                    self.offer_report(now, Message::Copy { at: now, incarnation, service, copy }, is_known, out)
                }
            }
        }
        self.dirty |= out.actions.len() > sent_before;
    }

    fn offer_report(&mut self, now: Time, message: Message, is_known: bool, out: &mut EngineOutput) {
        if self.outbox.offer(now, &message, is_known) {
            out.multicast(message);
        }
    }

    fn publish(&mut self, at: Time, out: &mut EngineOutput, subject: Subject, kind: FactKind, text: Sentence) {
        let severity = match kind {
            FactKind::QuorumRegained => FactSeverity::Info,
            _ => FactSeverity::Warning,
        };
        self.dirty = true;
        out.actions.push(Action::Publish(Fact {
            at,
            subject,
            severity,
            kind,
            text: text.into(),
            reason: None,
            detail: None,
        }));
    }
}

fn tag_view(members: &[GroupMember]) -> ViewTag {
    let mut sorted = members.to_vec();
    sorted.sort();
    let mut hash = Fnv::new();
    for member in sorted {
        hash.write(u64::from(member.node.0));
        hash.write(u64::from(member.pid));
    }
    ViewTag(hash.finish())
}
