//! Forming the shared state, and nodes that join, leave, fail or return.

use std::collections::BTreeMap;

use model::attributes::Attributes;
use model::conf::types::{Conf, Service};
use model::feature::Feature;
use model::ids::{ConfVersion, NodeId, ServiceName, Time};
use model::placement::level;
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::status::{FactDetail, FactKind, FactSeverity, FenceConfirmationKind, Outcome, Reason, Subject};

use crate::conf_history::ConfHistory;
use crate::fold::step::{FoldEffects, Step};
use crate::hash::Fnv;
use crate::message::Hello;
use crate::state::fencing::losses::LostNode;
use crate::state::migration::can_migrate;
use crate::state::placement::{eligible_nodes, situation};
use crate::state::power_off::PowerOff;
use crate::state::record::ServiceRecord;
use crate::state::replicated::{Member, ReplicatedState, node_name};
use crate::state::services::Services;
use crate::types::{Branch, Claim, ConfText, Incarnation, ViewTag};

impl ReplicatedState {
    /// The initial state of a cluster, built from the hellos of its first members (law 5, architecture.md#the-law;
    /// intents: architecture.md#quorum).
    pub(crate) fn from_hellos(
        at: Time,
        conf: &Conf,
        conf_text: ConfText,
        (view, is_alone): (ViewTag, bool),
        hellos: &BTreeMap<NodeId, Hello>,
        folded: &mut FoldEffects,
    ) -> Self {
        let intents = hellos
            .values()
            .filter_map(|hello| hello.intents.as_ref())
            .max_by_key(|intents| (intents.history, intents.change))
            .cloned()
            .unwrap_or_default();
        let mut state = Self {
            branch: Branch(0),
            history: intents.history.saturating_add(1),
            inherited: (intents.history, intents.change),
            decided: 0,
            intents_changed: 0,
            formed_at: at,
            conf: conf_text,
            members: BTreeMap::new(),
            voter: None,
            lost: BTreeMap::new(),
            services: Services::default(),
            locked: intents.locked,
            standby: intents.standby.iter().copied().filter(|id| conf.node_by_id(*id).is_some()).collect(),
            offer: None,
            leftovers: BTreeMap::new(),
            renamed: BTreeMap::new(),
            joins: 0,
            last_fenced: BTreeMap::new(),
            by_hand: BTreeMap::new(),
            watchdogs: BTreeMap::new(),
            proofs: intents.proofs.clone(),
            doubts: intents.doubts.clone(),
            attributes: Attributes::default(),
            conf_conflict: None,
            conf_history: ConfHistory::default(),
            is_alone,
            power_off: PowerOff::default(),
            requests: Vec::new(),
        };
        for service in &conf.services {
            let intent = intents.services.get(&service.name).copied().unwrap_or_default();
            let mut record = ServiceRecord::with_intent(intent);
            if service.skips_fencing {
                record.addresses.links = intents.links.get(service.instance()).cloned().unwrap_or_default();
            }
            state.services.add(&service.name, record);
        }
        for (&id, hello) in hellos.iter().filter(|(id, hello)| conf.node_by_id(**id).is_some() && !hello.is_voter) {
            state.members.insert(id, Member::from_hello(hello, true));
        }
        state.attributes.kept = intents.attributes.clone();
        for node in conf.nodes.iter().filter(|node| !state.members.contains_key(&node.id)) {
            state.lost.insert(node.id, LostNode::new(None, true, Some(at), state.conf.version));
        }
        state.adopt_running(at, conf, |_, name, _| !is_alone || conf.skips_fencing(name), folded);
        state.match_databases(conf);
        state.expect_rosters(conf, &conf.nodes.iter().map(|node| node.id).collect());
        state.branch = next_branch(Branch(state.history), view, &state.members);
        let nodes = names(conf, state.members.keys().copied());
        let (severity, text) = if is_alone {
            let text = sentence!(
                "{node} is running on its own without quorum, so it runs only the services that do not \
                     require fencing",
                node = nodes
            );
            (FactSeverity::Warning, text)
        } else {
            (FactSeverity::Info, sentence!("Cluster {cluster} formed by {nodes}", cluster = conf.name, nodes))
        };
        folded.fact(at, Subject::Cluster, severity, FactKind::ClusterFormed, text, None);
        for (&id, hello) in hellos.iter().filter(|(_, hello)| hello.is_voter) {
            state.admit_voter(conf, id, hello, folded);
        }
        state.merge_conf_histories(conf, hellos, folded);
        state.await_powered_off(at, conf, &intents.powered_off, folded);
        state
    }

    /// A service without an owner that runs completely on exactly one member stays there, if `may_stay` allows it.
    /// Anything else that runs must be stopped.
    pub(super) fn adopt_running(
        &mut self,
        at: Time,
        conf: &Conf,
        may_stay: impl Fn(NodeId, &ServiceName, &ServiceRecord) -> bool,
        folded: &mut FoldEffects,
    ) {
        let mut claimants: BTreeMap<ServiceName, Vec<(NodeId, Claim)>> = BTreeMap::new();
        for (&id, member) in &self.members {
            for (service, &claim) in &member.claims {
                claimants.entry(service.clone()).or_default().push((id, claim));
            }
        }
        for (service, mut who) in claimants {
            // Two nodes that have started alone are ranked by their IDs, as in their claims.
            if conf.skips_fencing(&service) {
                who.retain(|(_, claim)| *claim == Claim::Full);
                who.truncate(1);
            }
            let [(node, Claim::Full)] = who[..] else { continue };
            let record = self.services.get_mut(&service).filter(|record| record.state != ServiceState::Disabled);
            let record = record.filter(|_| !conf.services_with_copies().contains(&service));
            let record = record.filter(|record| record.owner.is_none() && may_stay(node, &service, record));
            let Some(mut record) = record else { continue };
            record.take_over(at, conf, node);
            folded.fact(
                at,
                Subject::Service(service.clone()),
                FactSeverity::Info,
                FactKind::ServiceStarted,
                sentence!("Service {service} is already running on {node}", service, node = node_name(conf, node)),
                Some(Reason::TakenOver { node: node_name(conf, node) }),
            );
            folded.detail(FactDetail::Running { node: node_name(conf, node) });
        }
        for (&id, member) in &mut self.members {
            member.forget_granted(id, &self.services);
        }
    }

    /// The group membership changed. New members count only after their hello.
    pub(crate) fn fold_membership(
        &mut self,
        at: Time,
        conf: &Conf,
        view: ViewTag,
        left: &[NodeId],
        folded: &mut FoldEffects,
    ) {
        self.note_voter_departure(at, conf, left, folded);
        for &id in left {
            self.forget_preparations(id);
            self.by_hand.retain(|_, by| *by != id);
            let Some(member) = self.members.remove(&id) else { continue };
            let name = node_name(conf, id);
            if member.goodbye {
                self.forget_attributes(conf, id);
                let text = sentence!("{name} left the cluster", name);
                folded.fact(at, Subject::Node(name), FactSeverity::Info, FactKind::NodeLeft, text, None);
            } else {
                // The time of the loss differs between members, so it stays out of the shared state.
                let mut lost = LostNode::new(Some(member.boot), false, None, self.conf.version);
                lost.restarting = member.restarting;
                self.lost.insert(id, lost);
                if member.restarting {
                    let text = sentence!("rgmanager on {name} is restarting; its services keep running", name);
                    folded.fact(at, Subject::Node(name), FactSeverity::Info, FactKind::NodeLeft, text, None);
                    continue;
                }
                let text = if !conf.needs_fencing() {
                    sentence!(
                        "{name} stopped responding to the cluster; each of its services will fail over unless \
                             the node still answers on the IP address of that service",
                        name
                    )
                } else {
                    sentence!("{name} stopped responding; its services will be recovered once it is fenced", name)
                };
                folded.fact(at, Subject::Node(name), FactSeverity::Error, FactKind::NodeLost, text, None);
            }
        }
        for &id in left {
            self.cancel_migrations_to(at, conf, id, folded);
        }
        for lost in self.lost.values_mut() {
            if lost.running.is_some_and(|(by, _)| left.contains(&by)) {
                lost.running = None;
            }
        }
        if !left.is_empty() {
            self.interrupt_offer(conf, left, folded);
            self.note_database_losses(conf);
            self.forget_verdicts();
            self.unpark();
        }
        self.branch = next_branch(self.branch, view, &self.members);
    }

    pub(crate) fn unpark(&mut self) {
        // Nodes on which the service failed to start are tried again.
        let retries = |record: &ServiceRecord| record.state == ServiceState::Stopped && !record.round.tried.is_empty();
        for name in self.services.select(|_, record| record.pause.parked || retries(record)) {
            let Some(mut record) = self.services.get_mut(&name) else { continue };
            record.pause.parked = false;
            if retries(&record) {
                record.round.tried.clear();
            }
        }
    }

    /// A node can run services from now on. Services whose failover domain prefers it may move there. This is evaluated
    /// only now, because a third node leaving is no reason to move (rhel6.md#use-of-scores).
    pub(crate) fn note_newcomer(&mut self, conf: &Conf, node: NodeId) {
        self.note_better_node(conf, node, |_| true);
    }

    /// Like `note_newcomer`, for some services.
    pub(crate) fn note_better_node(&mut self, conf: &Conf, node: NodeId, concerns: impl Fn(&Service) -> bool) {
        let eligible_nodes = eligible_nodes(self);
        let is_better = |name: &ServiceName, record: &ServiceRecord| {
            let Some(service) = conf.service(name).filter(|service| concerns(service)) else { return false };
            // Its next node may be chosen already. `keep_newcomers` compares the two.
            let is_moving =
                matches!(record.state, ServiceState::Stopping | ServiceState::Recoverable | ServiceState::Recovering);
            is_moving || self.is_better_node(conf, (service, record), node, &eligible_nodes)
        };
        for name in self.services.select(is_better) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.moves.newcomers.insert(node);
            }
        }
    }

    fn is_better_node(
        &self,
        conf: &Conf,
        (service, record): (&Service, &ServiceRecord),
        node: NodeId,
        online: &[NodeId],
    ) -> bool {
        let Some(owner) = record.owner.filter(|owner| *owner != node) else { return false };
        let situation = situation(record, online);
        level(conf, service, node, situation) > level(conf, service, owner, situation)
            || self.gives_way_on(conf, &service.name, (owner, false)).is_some()
    }

    /// A service is starting: it may still move to a better node that has joined while it was on its way. Each move
    /// uses up the node that it was meant for, so the moves end.
    pub(crate) fn keep_newcomers(&mut self, conf: &Conf, name: &ServiceName) {
        let Some(record) = self.services.get(name).filter(|it| !it.moves.newcomers.is_empty()) else { return };
        let online = eligible_nodes(self);
        let round = &record.round;
        let is_left = |node: &NodeId| {
            ![round.prefer, record.last_owner].contains(&Some(*node))
                && !round.tried.contains(node)
                && conf
                    .service(name)
                    .is_some_and(|service| self.is_better_node(conf, (service, record), *node, &online))
        };
        let left = record.moves.newcomers.iter().copied().filter(is_left).collect();
        if let Some(mut record) = self.services.get_mut(name) {
            record.moves.newcomers = left;
        }
    }

    /// A node without state has sent a hello. Returns whether it is admitted and needs the state.
    pub(crate) fn fold_hello(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        hello: &Hello,
        folded: &mut FoldEffects,
    ) -> bool {
        if hello.is_voter {
            return self.admit_voter(conf, from, hello, folded);
        }
        if conf.node_by_id(from).is_none() || self.is_being_taken_out(from) {
            return false;
        }
        if self.refuses_release(conf, hello.protocol) {
            self.turn_away(at, conf, from, hello, folded);
            return false;
        }
        let is_unseen = self.lost.get(&from).is_some_and(|lost| lost.boot.is_none());
        let rejoin = hello.rejoin.filter(|_| !self.members.contains_key(&from));
        if let Some(lost) = self.lost.get(&from) {
            let rebooted = lost.boot.as_ref().is_some_and(|boot| *boot != hello.boot);
            if rebooted {
                let how = lost.claimed().unwrap_or(FenceConfirmationKind::Rebooted);
                self.account(at, conf, from, how, true, folded);
            } else if self.stays_victim(from) {
                self.disprove(at, conf, from, folded);
                return false;
            } else {
                self.forgive(at, conf, from, hello, folded);
            }
        } else if self.members.contains_key(&from) {
            // The node discarded its state and what it owned: only the services that it reports as completely running
            // are still there.
            self.settle_claims(at, conf, from, hello, folded);
        }
        if let Some(fenced) = self.last_fenced.get_mut(&from)
            && fenced.witnessed_reboot.is_none()
        {
            let rebooted = fenced.boot.as_ref().map(|boot| *boot != hello.boot);
            fenced.witnessed_reboot = rebooted;
            if let (Some(rebooted), FenceConfirmationKind::Agent { method, .. }) = (rebooted, fenced.how.clone()) {
                self.witness(at, conf, from, &method, rebooted, folded);
            }
        }
        self.forget_preparations(from);
        self.forget_database_reports(conf, from);
        self.by_hand.retain(|_, by| *by != from);
        if !self.members.contains_key(&from) {
            self.tell_unheard(at, conf, from, hello, folded);
        }
        let mut member = Member::from_hello(hello, false);
        member.forget_granted(from, &self.services);
        self.members.insert(from, member);
        if !self.supports(Feature::Lingering) {
            self.forget_unsupported_moves();
        }
        self.merge_conf_history(conf, from, hello, folded);
        if let Some(rejoin) = rejoin {
            self.fold_rejoin(conf, (from, hello), rejoin, is_unseen, folded);
        }
        self.note_returned_holder(conf, from, hello, folded);
        true
    }

    /// A node with too old a release never becomes a member. It need not be fenced if it runs no service.
    fn turn_away(&mut self, at: Time, conf: &Conf, node: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        if let Some(member) = self.members.remove(&node) {
            self.forget_preparations(node);
            self.lost.insert(node, LostNode::new(Some(member.boot), false, None, self.conf.version));
        }
        let Some(lost) = self.lost.get(&node) else { return };
        if lost.boot.as_ref().is_some_and(|boot| *boot != hello.boot) && hello.claims.is_empty() {
            let how = lost.claimed().unwrap_or(FenceConfirmationKind::Rebooted);
            // It will not check a guest that has arrived.
            for name in
                self.services.select(|_, record| record.owner == Some(node) && record.migration.may_outlive_loss)
            {
                self.services
                    .get_mut(&name)
                    .into_iter()
                    .for_each(|mut record| record.migration.may_outlive_loss = false);
            }
            self.account(at, conf, node, how, true, folded);
        } else if hello.claims.is_empty() && !self.stays_victim(node) && self.owes(node).is_none() {
            self.forgive(at, conf, node, hello, folded);
            // The older release has not taken over the watchdog.
            self.fold_promise(node, None);
        }
    }

    /// Services that a node owns and reports as completely running stay there; services that it owns but does not run
    /// completely are recovered.
    fn settle_claims(&mut self, at: Time, conf: &Conf, node: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        let is_known = |id: NodeId| self.members.contains_key(&id) || self.lost.contains_key(&id);
        for service in &self.owned_by(node).cloned().collect::<Vec<_>>() {
            let Some(mut record) = self.services.get_mut(service) else { continue };
            let step = &mut Step { at, conf, service, folded };
            if record.state == ServiceState::Failed || record.is_stuck() {
                // Law 4: a restart of the daemon stops no service.
                continue;
            }
            if record.state == ServiceState::Migrating && record.migration.arriving.is_some() {
                record.migration_unknown(step);
                continue;
            }
            let at_work =
                matches!(record.state, ServiceState::Migrating | ServiceState::Stopping | ServiceState::Recoverable);
            if at_work && !hello.claims.contains_key(service) && conf.service(service).is_some_and(can_migrate) {
                // The virtual machine may have arrived after the last check of the daemon there: it is checked or
                // stopped under a new epoch.
                let state = record.state;
                let reason = record.reason.clone();
                record.enter(state, at, reason);
                continue;
            }
            let runs_whole = hello.claims.get(service) == Some(&Claim::Full);
            let may_run =
                matches!(record.state, ServiceState::Started | ServiceState::Starting | ServiceState::Migrating);
            if runs_whole && may_run {
                let was_starting = record.state != ServiceState::Started;
                let reason = record.reason.clone();
                record.take_over(at, conf, node);
                if hello.rejoin.is_some() {
                    // Its daemon has not restarted.
                    record.reason = reason;
                }
                if was_starting {
                    // The daemon failed after its agents had finished and before it could report.
                    record.complete_start(step, node);
                }
            } else {
                record.lose_owner(step, is_known, Reason::NodeLost { node: node_name(conf, node) });
            }
        }
    }

    /// A lost node that nobody has begun to fence has returned and reported what it runs: services that it owns and
    /// runs completely continue, the others are recovered.
    fn forgive(&mut self, at: Time, conf: &Conf, node: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        let never_seen = self.lost.remove(&node).is_some_and(|lost| lost.boot.is_none());
        let name = node_name(conf, node);
        self.keep_disabled(conf, node, hello, folded);
        self.settle_claims(at, conf, node, hello, folded);
        let (severity, text) = if never_seen && hello.rejoin.is_none() {
            (FactSeverity::Info, sentence!("{name} booted; no fencing needed", name))
        } else {
            (FactSeverity::Warning, sentence!("{name} reconnected; no fencing needed", name))
        };
        folded.fact(at, Subject::Node(name.clone()), severity, FactKind::NodeForgiven, text, None);
        // Its earlier boot is unknown, so nothing shows whether it was switched off.
        let text = sentence!("{name} joined the cluster before its fencing was confirmed", name).text();
        let outcome = Outcome { code: ResultCode::Warning, owner: None, text };
        self.finish_fence_requests(&name, &outcome, folded);
    }

    /// The daemon of a member is about to restart.
    pub(crate) fn fold_restarting(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        incarnation: Incarnation,
        folded: &mut FoldEffects,
    ) {
        let Some(member) = self.members.get_mut(&from).filter(|member| member.incarnation == incarnation) else {
            return;
        };
        member.restarting = true;
        self.cut_lingering_with(from);
        let name = node_name(conf, from);
        let text = sentence!("rgmanager on {name} is about to restart", name);
        folded.fact(at, Subject::Node(name), FactSeverity::Info, FactKind::NodeLeft, text, None);
    }

    /// The node `from` has the state; if it is `clean`, it can run services.
    pub(crate) fn fold_ready(
        &mut self,
        at: Time,
        conf: &Conf,
        from: NodeId,
        incarnation: Incarnation,
        clean: bool,
        folded: &mut FoldEffects,
    ) {
        let joins = self.joins + 1;
        let Some(member) = self.members.get_mut(&from).filter(|member| member.incarnation == incarnation) else {
            return;
        };
        member.has_state = true;
        if !clean || member.clean {
            return;
        }
        member.clean = true;
        member.claims.clear();
        member.joined = joins;
        self.joins = joins;
        self.unpark();
        self.note_newcomer(conf, from);
        self.note_updated_node(from, folded);
        let name = node_name(conf, from);
        let text = sentence!("{name} joined the cluster", name);
        folded.fact(at, Subject::Node(name), FactSeverity::Info, FactKind::NodeJoined, text, None);
    }
}

impl Member {
    fn from_hello(hello: &Hello, has_state: bool) -> Self {
        Self {
            incarnation: hello.incarnation,
            boot: hello.boot.clone(),
            protocol: hello.protocol,
            has_state,
            clean: false,
            leaving: false,
            restarting: false,
            goodbye: false,
            claims: hello.claims.clone(),
            conf_version: hello.conf.as_ref().map_or(ConfVersion(0), |conf| conf.version),
            joined: 0,
        }
    }

    /// Drops the node's claims on services that it owns.
    fn forget_granted(&mut self, me: NodeId, services: &BTreeMap<ServiceName, ServiceRecord>) {
        self.claims.retain(|service, _| services.get(service).and_then(|record| record.owner) != Some(me));
    }
}

pub(crate) fn names(conf: &Conf, ids: impl Iterator<Item = NodeId>) -> String {
    ids.map(|id| node_name(conf, id).0).collect::<Vec<_>>().join(", ")
}

fn next_branch(branch: Branch, view: ViewTag, members: &BTreeMap<NodeId, Member>) -> Branch {
    let mut hash = Fnv::new();
    hash.write(branch.0);
    hash.write(view.0);
    for (id, member) in members {
        hash.write(u64::from(id.0));
        hash.write(member.incarnation.0);
    }
    Branch(hash.finish())
}
