//! The status for users and programs (`model::status`). Read only; nothing is decided here.

use std::collections::BTreeSet;

use model::conf::types::Conf;
use model::ids::{ConfVersion, NodeId, NodeName, ServiceName, Time};
use model::placement::is_allowed;
use model::rhel6_text::{ServiceState, shell_word};
use model::sentence;
use model::status::{
    Alarm, AlarmKind, ClusterStatus, Command, ConfInForce, DatabaseReason, FenceProof, FenceVerdict, FencingStatus,
    FencingStep, Membership, NodeReadiness, NodeStatus, Phase, Quorum, ReadyState, Reason, RequestStatus,
    ServiceStatus, WatchdogStatus,
};

use crate::conf_history::StoredConf;
use crate::engine::Engine;
use crate::engine::membership::progress::DaemonPhase;
use crate::event::LeftReason;
use crate::policy::fencing::due;
use crate::policy::obstacles::{no_place, obstacle};
use crate::policy::plan::LocalInputs;
use crate::policy::precedence::Queue;
use crate::report::without_fencing::address_wait;
use crate::runner::assignment::LocalQuorum;
use crate::state::copies::{CopyState, is_in_domain};
use crate::state::fencing::losses::{LostNode, device_names};
use crate::state::placement::{Load, eligible_nodes};
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::state::rivals;
use crate::types::{Doubt, DoubtCause};

impl Engine {
    /// The whole cluster, as seen by this node.
    pub fn status(&self, now: Time) -> ClusterStatus {
        let conf = self.conf();
        let state = self.replicated();
        ClusterStatus {
            cluster: conf.map(|conf| conf.name.clone()).unwrap_or_default(),
            at: now,
            local: self.me,
            phase: self.phase(),
            conf: state.map(|state| ConfInForce { version: state.conf.version, digest: state.conf.digest.clone() }),
            quorum: Quorum {
                quorate: self.is_quorate(),
                votes: self.quorum.and_then(|report| report.votes),
                votes_expected: self.quorum.and_then(|report| report.votes_expected),
            },
            coordinator: state.and_then(ReplicatedState::coordinator),
            locked: state.is_some_and(|state| state.locked),
            nodes: self.nodes(),
            voter: conf.and_then(|conf| conf.voter_id()).map(|id| Box::new(self.voter(id))),
            services: match (state, conf) {
                (Some(state), Some(conf)) => self.services(state, conf),
                _ => Vec::new(),
            },
            evidence: None,
            protocol: state.map(ReplicatedState::protocol),
            waits_for_fencing_of: state
                .map(|state| state.lost.keys().map(|&id| self.name_of(id)).collect())
                .unwrap_or_default(),
        }
    }

    fn phase(&self) -> Phase {
        if self.departure.is_leaving() {
            return Phase::Leaving;
        }
        match (self.stage, self.replicated().and_then(|state| state.members.get(&self.me))) {
            (DaemonPhase::New | DaemonPhase::Probing, _) => Phase::Probing,
            _ if self.is_voter && self.joined.is_some() => Phase::Member,
            (_, None) => Phase::Joining,
            (_, Some(member)) if member.clean => Phase::Member,
            (_, Some(_)) => Phase::Cleaning,
        }
    }

    pub(crate) fn nodes(&self) -> Vec<NodeStatus> {
        let configured: BTreeSet<NodeId> =
            self.conf().map(|conf| conf.nodes.iter().map(|node| node.id).collect()).unwrap_or_default();
        let mut all = configured.clone();
        all.extend(self.view.iter().map(|member| member.node));
        all.extend(self.ring.members.iter().copied());
        all.retain(|id| !self.conf().is_some_and(|conf| conf.is_voter(*id)));
        all.into_iter().map(|id| self.node(id, configured.contains(&id))).collect()
    }

    fn voter(&self, id: NodeId) -> NodeStatus {
        let status = self.node(id, true);
        let Some((state, voter)) = self.replicated().and_then(|state| Some((state, state.voter.as_ref()?))) else {
            return status;
        };
        let boot_id = Some(voter.boot.clone());
        NodeStatus { member: Membership::Member, boot_id, conf_version: Some(state.conf.version), ..status }
    }

    pub(crate) fn node(&self, id: NodeId, configured: bool) -> NodeStatus {
        let state = self.replicated();
        let member = state.and_then(|state| state.members.get(&id));
        let lost = state.and_then(|state| state.lost.get(&id));
        let in_group = self.view.iter().any(|member| member.node == id);
        let membership = match (member, lost) {
            (_, Some(lost)) if lost.victim => Membership::Victim,
            (_, Some(_)) if self.in_grace(id) => Membership::Grace,
            (_, Some(_)) => Membership::Lost,
            (Some(member), None) if member.clean => Membership::Member,
            (Some(_), None) => Membership::Joining,
            (None, None) if in_group => Membership::Joining,
            (None, None) => Membership::Absent,
        };
        NodeStatus {
            id,
            name: self.name_of(id),
            configured,
            local: id == self.me,
            online: self.ring.members.contains(&id),
            member: membership,
            boot_id: member.map(|member| member.boot.clone()),
            conf_version: member
                .zip(state)
                // A member saves the active configuration when it receives the state.
                .map(|(member, state)| if member.has_state { state.conf.version } else { member.conf_version })
                .filter(|version| *version > ConfVersion(0)),
            fencing: lost.map(|lost| self.fencing(id, lost)),
            watchdog: self.watchdog(id),
            fence_proofs: state.map(|state| self.fence_proofs(state, id)).unwrap_or_default(),
            standby: state.is_some_and(|state| state.standby.contains(&id)),
            alarms: self
                .release_alarm(id)
                .into_iter()
                .chain(self.fence_alarms(id))
                .chain(self.domain_alarms(id))
                .chain(self.address_alarms(id))
                .chain(self.conf_conflict_alarms(id))
                .collect(),
            attributes: state.map(|state| state.attributes.all_of_node(&self.name_of(id))).unwrap_or_default(),
            // Filled in by the adapters.
            watches: Vec::new(),
            interruption: None,
            targets: self.connectivity.members.of(id).to_vec(),
            last_fenced: state.and_then(|state| state.last_fenced.get(&id)).map(|fenced| fenced.outcome()),
        }
    }

    /// Services that run on a node outside their restricted failover domain.
    fn domain_alarms(&self, id: NodeId) -> Vec<Alarm> {
        let (Some(state), Some(conf)) = (self.replicated(), self.conf()) else { return Vec::new() };
        let alarm = |name: &ServiceName| {
            let service = conf.service(name).filter(|service| !is_allowed(conf, service, id))?;
            let record = state.services.get(name).filter(|record| record.state == ServiceState::Started)?;
            let node = node_name(conf, id);
            let domain = service.domain.as_ref()?;
            let cause =
                sentence!("{name} runs on {node}, outside its restricted failover domain {domain}", name, node, domain);
            let advice = sentence!(
                "Add {node} to the failover domain. Alternatively, bring one of the nodes in the domain online, \
                 then run:",
                node
            );
            let remedy = Alarm::remedy_with(advice, format!("clusvcadm -r {}", shell_word(name)));
            let since = record.last_transition.unwrap_or_default();
            Some(Alarm { service: Some(name.clone()), ..Alarm::new(AlarmKind::OutsideDomain, cause, remedy, since) })
        };
        state.owned_by(id).filter_map(alarm).collect()
    }

    /// The node has saved a version of cluster.conf from which the active one does not descend.
    fn conf_conflict_alarms(&self, id: NodeId) -> Vec<Alarm> {
        let Some(state) = self.replicated() else { return Vec::new() };
        let Some(conflict) = &state.conf_conflict else { return Vec::new() };
        let alarm = |unused: &StoredConf| {
            let node = self.name_of(id);
            let cause = sentence!(
                "The changes in version {version} of cluster.conf on {node} are not in effect, because the active \
                 version was made without them",
                version = unused.version,
                node
            );
            let advice = sentence!(
                "Compare {file} on {node} with the active version, and repeat the changes that you need. To keep the \
                 active version as it is, run:",
                file = format!("/var/lib/cluster/conf/{}-{}.conf", unused.version, unused.digest),
                node
            );
            let remedy = Alarm::remedy_with(advice, "ccs --incversion".to_owned());
            Alarm::new(AlarmKind::ConfConflict, cause, remedy, conflict.since)
        };
        conflict.versions.iter().filter(|it| it.node == id && it.digest != state.conf.digest).map(alarm).collect()
    }

    fn watchdog(&self, id: NodeId) -> Option<WatchdogStatus> {
        self.replicated()?.watchdog_wait_ms(self.conf()?, id)?;
        self.armed_watchdog(id)
    }

    /// The armed watchdog of a node, even if the members do not rely on it.
    pub fn armed_watchdog(&self, id: NodeId) -> Option<WatchdogStatus> {
        let state = self.replicated()?;
        let conf = self.conf()?;
        let promise = state.watchdogs.get(&id)?;
        let device = &promise.device;
        let head_start_ms = self.head_start_ms(id).unwrap_or_else(|| promise.usual_head_start_ms(conf, id));
        // With `require_witness`, the end of the wait recovers nothing.
        let count = self.count_of(id).filter(|_| !conf.fence_daemon.require_witness);
        Some(WatchdogStatus {
            device: device.path.clone(),
            driver: device.driver.clone(),
            timeout_ms: device.timeout_ms,
            wait_ms: state.armed_wait_ms(conf, id)?.saturating_sub(head_start_ms),
            reset_at: count.map(|(since, wait_ms)| since.plus_ms(wait_ms)),
        })
    }

    /// The length of the whole countdown for a node with an armed watchdog.
    pub fn watchdog_countdown_ms(&self, id: NodeId) -> Option<u64> {
        self.replicated()?.armed_wait_ms(self.conf()?, id)
    }

    pub(super) fn in_grace(&self, id: NodeId) -> bool {
        self.ring.members.contains(&id) && self.losses.get(&id).is_some_and(|loss| loss.reason != LeftReason::NodeDown)
    }

    /// For every configured method, including unused ones.
    fn fence_proofs(&self, state: &ReplicatedState, id: NodeId) -> Vec<FenceProof> {
        let Some(node) = self.conf().and_then(|conf| conf.node_by_id(id)) else { return Vec::new() };
        let methods = node.methods.iter().map(|method| {
            let proof = state.proofs.get(&id).and_then(|proofs| proofs.get(&method.name));
            let proof = proof.filter(|proof| proof.devices == device_names(method));
            let is_disproof = |doubt: &Doubt| doubt.cause >= DoubtCause::NoReboot;
            let is_under_test = state.lost.get(&id).is_some_and(|lost| lost.unwitnessed)
                || state.last_fenced.get(&id).is_some_and(|fenced| fenced.witnessed_reboot.is_none());
            let is_claimed = is_under_test && proof.is_some_and(|proof| proof.verdict == FenceVerdict::Claimed);
            if let Some(Doubt { at, by, .. }) = self.doubt(id, method).filter(|it| is_disproof(it) && !is_claimed) {
                let method = method.name.clone();
                let by = Some(by).filter(|by| !by.0.is_empty());
                return FenceProof { method, verdict: FenceVerdict::Disproved, at: Some(at), by };
            }
            FenceProof {
                method: method.name.clone(),
                verdict: proof.map_or(FenceVerdict::Untried, |proof| proof.verdict),
                at: proof.map(|proof| proof.at),
                by: proof.map(|proof| proof.by.clone()),
            }
        });
        methods.collect()
    }

    pub(crate) fn fencing(&self, id: NodeId, lost: &LostNode) -> FencingStatus {
        let name = self.name_of(id);
        let step = match (self.quorum_here(), lost.unfenceable, lost.running) {
            (LocalQuorum::No, _, _) => FencingStep::NoQuorum,
            (_, true, _) => FencingStep::NoMethod,
            (_, _, Some(_)) => FencingStep::Running,
            _ if lost.unwitnessed => FencingStep::Unwitnessed,
            _ => FencingStep::Waiting,
        };
        let method = lost.running.and_then(|(_, index)| {
            let node = self.conf()?.node_by_id(id)?;
            node.methods.get(index as usize).map(|method| method.name.clone())
        });
        let member = if self.in_grace(id) && !lost.victim { Membership::Grace } else { Membership::Lost };
        let of_watchdog = self.watchdog(id).and_then(|watchdog| watchdog.advice(&name, step));
        let since = lost.since.or(self.losses.get(&id).map(|loss| self.lost_since(loss.at))).unwrap_or_default();
        let waits = matches!(step, FencingStep::Waiting | FencingStep::Unwitnessed);
        let mut status = FencingStatus {
            since,
            next_attempt_at: waits.then(|| self.fencing_due(id, lost, since)).flatten(),
            attempt: lost.attempt,
            step,
            by: lost.running.map(|(by, _)| self.name_of(by)),
            method,
            last: lost.last.clone(),
            has_no_method: self.conf().and_then(|conf| conf.node_by_id(id)).is_some_and(|it| it.methods.is_empty()),
            advice: String::new(),
        };
        let advice = match self.conf().is_none_or(|conf| conf.needs_fencing()) {
            true => of_watchdog.unwrap_or_else(|| status.advice_with_fencing(&name, member)),
            false => status.advice_without_fencing(&name),
        };
        status.advice = advice.text();
        status
    }

    /// The end of the policy's delay. It is computed as of the loss, so that the status does not change with the time.
    fn fencing_due(&self, id: NodeId, lost: &LostNode, since: Time) -> Option<Time> {
        let state = self.replicated()?;
        let conf = self.conf()?;
        let local = LocalInputs {
            now: since,
            losses: &self.losses,
            found_off: &self.found_off,
            pending_decisions: &self.pending_decisions,
            ring: &self.ring.members,
            service_link_works: self.serves_clients(),
            reachability: &self.connectivity.members,
        };
        let methods = conf.node_by_id(id)?.methods.len();
        let latest = lost.last.as_ref().map_or(since, |last| last.at);
        due(state, conf, &local, id, lost, methods).filter(|at| methods > 0 && *at > latest)
    }

    pub(crate) fn services(&self, state: &ReplicatedState, conf: &Conf) -> Vec<ServiceStatus> {
        state.services.iter().map(|(name, record)| self.service(state, conf, name, record)).collect()
    }

    /// One service, as seen by this node.
    pub(crate) fn service(
        &self,
        state: &ReplicatedState,
        conf: &Conf,
        name: &ServiceName,
        record: &ServiceRecord,
    ) -> ServiceStatus {
        let node = |id: Option<NodeId>| -> Option<NodeName> { id.map(|id| node_name(conf, id)) };
        // It is unknown whether the service still runs there, so it is not shown as started: it is recovered when the
        // node is fenced.
        let lost_owner = record.owner.filter(|owner| state.lost.contains_key(owner) && !record.is_stuck());
        let stuck_on = record.owner.filter(|_| record.is_stuck());
        let has_copies = record.owner.is_none() && conf.services_with_copies().contains(name);
        let shown = match (lost_owner, record.state) {
            _ if has_copies => copies_state(state, conf, name, record),
            (None, state) | (Some(_), state @ ServiceState::Failed) => state,
            (Some(_), _) => ServiceState::Recoverable,
        };
        let service = conf.service(name);
        let failure = record.copies.failure().filter(|_| has_copies).or(record.failure.as_ref());
        let keeps_failing = record.keeps_failing() && !has_copies;
        let early_failure = record.restarts.early.last.as_ref().filter(|_| keeps_failing);
        ServiceStatus {
            name: name.clone(),
            state: shown,
            frozen: record.frozen,
            partial: !record.stopped_parts.is_empty(),
            owner: node(record.owner.filter(|_| lost_owner.or(stuck_on).is_none())),
            last_owner: node(lost_owner.or(stuck_on).or(record.last_owner)),
            unstopped_on: node(stuck_on.or_else(|| self.unstopped_copy(name, record, has_copies))),
            lingers_on: node(record.copies.lingers_on()),
            address_fault: self.address_fault(name, record),
            restarts: record.restarts.count,
            last_transition: record.last_transition,
            reason: match lost_owner {
                Some(owner) => Reason::NodeLost { node: node_name(conf, owner) },
                None if has_copies => copies_reason(record, shown),
                None => match (record.state, &record.reason) {
                    // The cause of a failed enable may be gone.
                    (ServiceState::Disabled, Reason::DependencyMissing { .. } | Reason::ExclusiveConflict { .. }) => {
                        Reason::KeptDisabled
                    }
                    (_, reason) => reason.clone(),
                },
            },
            waits_for: self.waits_for(state, conf, name, record),
            request: record.order.as_ref().map(|order| RequestStatus {
                id: order.request.id.clone(),
                command: order.request.command.clone(),
                origin: order.request.origin.clone(),
                since: order.since,
            }),
            failure: failure.or(early_failure).cloned(),
            copies: has_copies,
            next_attempt: record.next_attempt(),
            keeps_failing,
            checks: Vec::new(),
            evidence: None,
            database: state.database(conf, name).map(|database| Box::new(database.status())),
            folders: service.map(|it| super::prerequisites::folders(state, conf, it)).unwrap_or_default(),
            applications: service.map(|it| super::prerequisites::applications(state, conf, it)).unwrap_or_default(),
            resources: record.resources.clone(),
            ready: self.readiness(state, conf, name, record),
        }
    }

    /// A node whose copy has failed to stop. The state lacks that for ready resources, which also hold a leaving node.
    fn unstopped_copy(&self, name: &ServiceName, record: &ServiceRecord, has_copies: bool) -> Option<NodeId> {
        if self.departure.is_leaving() && record.owner != Some(self.me) && self.runner.is_unstopped(name) {
            return Some(self.me);
        }
        record.copies.nodes.iter().find_map(|(node, copy)| (has_copies && copy.is_unstopped()).then_some(*node))
    }

    /// On which other nodes resources of the service are ready, and why not on the others. Empty if the service does
    /// not run.
    fn readiness(
        &self,
        state: &ReplicatedState,
        conf: &Conf,
        name: &ServiceName,
        record: &ServiceRecord,
    ) -> Vec<NodeReadiness> {
        let is_everywhere = conf.services_with_copies().contains(name);
        let has_copies = is_everywhere || conf.always_ready_services().contains(name);
        let has_replicas = || conf.service(name).is_some_and(|it| it.promotes() && record.wants_replicas(it));
        if !has_copies || !(record.is_in_use() || has_replicas()) {
            return Vec::new();
        }
        let nodes = conf.nodes.iter().filter(|node| record.owner != Some(node.id) && is_in_domain(conf, name, node.id));
        let ready = nodes.filter_map(|node| {
            let is_member = state.members.get(&node.id).is_some_and(|member| !member.leaving);
            let (state, failure) = match record.copies.nodes.get(&node.id) {
                _ if !is_member => (ReadyState::Offline, None),
                _ if state.standby.contains(&node.id) => (ReadyState::Standby, None),
                _ if state.copy_task(conf, name, node.id).is_none() => return None,
                Some(CopyState::Running) => (ReadyState::Ready, None),
                Some(CopyState::Failed(failure)) => (ReadyState::Failed, Some(failure.clone())),
                _ if is_everywhere && !state.is_copy_pending(conf, name, node.id) => return None,
                _ => (ReadyState::Starting, None),
            };
            Some(NodeReadiness { node: node.name.clone(), state, failure })
        });
        ready.collect()
    }

    /// The service is started and will be stopped and started again, on this or another node.
    fn wants_to_move(&self, state: &ReplicatedState, record: &ServiceRecord) -> bool {
        let asked = record.order.as_ref().filter(|order| !order.begun).map(|order| &order.request.command);
        let asked = matches!(asked, Some(Command::Relocate { .. } | Command::Restart { .. }));
        let driven_out = record.owner.is_some_and(|owner| state.standby.contains(&owner));
        record.state == ServiceState::Started && !record.frozen && (asked || driven_out)
    }

    /// Why a service does not start, does not move, or cannot be recovered from its lost owner.
    pub(crate) fn waits_for(
        &self,
        state: &ReplicatedState,
        conf: &Conf,
        name: &ServiceName,
        record: &ServiceRecord,
    ) -> Option<Reason> {
        let owner_lost = record.owner.filter(|owner| state.lost.contains_key(owner) && !record.is_stuck());
        let lacks_quorum =
            self.quorum_here() == LocalQuorum::No && !(state.is_alone && conf.starts_without_fencing(name));
        if record.owner.is_none() && conf.services_with_copies().contains(name) {
            let is_pending = state.members.keys().any(|node| state.is_copy_pending(conf, name, *node));
            let no_quorum = lacks_quorum.then_some(Reason::NotQuorate);
            let obstacle = obstacle(state, conf, name, record).filter(|it| !matches!(it, Reason::ClaimedBy { .. }));
            let has_copy = |node: &NodeId| match record.copies.nodes.get(node) {
                Some(CopyState::Failed(_)) if state.awaits_dependency(conf, name, *node) => false,
                copy => copy.is_some() && state.wants_copy(conf, name, *node),
            };
            let has_node = is_pending || state.members.keys().any(has_copy);
            let no_node = (record.state == ServiceState::Started && !has_node).then(|| state.why_no_copy(conf, name));
            return no_quorum.or(obstacle).filter(|_| is_pending).or(no_node);
        }
        let wants_start = match record.state {
            ServiceState::Stopped => !record.pause.parked || record.order.is_some(),
            ServiceState::Recovering => true,
            ServiceState::Disabled => record.order.as_ref().is_some_and(|order| !order.wants_down()),
            _ => false,
        };
        let wants_to_move = self.wants_to_move(state, record) && state.awaits_fencing(conf, name);
        let database = state.database(conf, name);
        let is_driven_out = record.owner.is_some_and(|owner| state.standby.contains(&owner));
        if database.is_some() && is_driven_out && self.wants_to_move(state, record) && state.lost.is_empty() {
            let no_successor = Reason::Database { why: DatabaseReason::NoCurrentCopy { commits_wait: false } };
            return rivals::prevents_next_start(state, conf, name).or(Some(no_successor));
        }
        if owner_lost.is_none() && !wants_start && !wants_to_move {
            return None;
        }
        if lacks_quorum {
            return Some(Reason::NotQuorate);
        }
        if wants_to_move && owner_lost.is_none() {
            return Some(Reason::FencingPending { nodes: state.lost.keys().map(|&id| node_name(conf, id)).collect() });
        }
        if owner_lost.is_some() && conf.skips_fencing(name) {
            return address_wait(state, conf, name);
        }
        if let Some(owner) = owner_lost {
            return Some(Reason::FencingPending { nodes: vec![node_name(conf, owner)] });
        }
        if let Some(reason) = obstacle(state, conf, name, record).or_else(|| address_wait(state, conf, name)) {
            return Some(reason);
        }
        if let Some(why) = database.and_then(|database| database.waits_for()) {
            return Some(Reason::Database { why });
        }
        let service = conf.service(name)?;
        no_place(state, conf, service, record).or_else(|| {
            service.rules.after.first()?;
            let queue = Queue { state, conf, eligible_nodes: &eligible_nodes(state), load: &Load::of(state, conf) };
            queue.awaited(service).map(|other| Reason::After { service: other.clone() })
        })
    }
}

/// A service with `copies="all"` is shown as started while at least one copy runs.
fn copies_state(state: &ReplicatedState, conf: &Conf, name: &ServiceName, record: &ServiceRecord) -> ServiceState {
    let copies = &record.copies.nodes;
    match record.state {
        ServiceState::Started if record.copies.runs_anywhere() => ServiceState::Started,
        ServiceState::Started if state.members.keys().any(|node| state.is_copy_pending(conf, name, *node)) => {
            ServiceState::Starting
        }
        ServiceState::Started if record.copies.failure().is_some() => ServiceState::Recovering,
        ServiceState::Started => ServiceState::Stopped,
        _ if !record.wants_copies() && copies.values().any(|copy| !matches!(copy, CopyState::Failed(_))) => {
            ServiceState::Stopping
        }
        down => down,
    }
}

/// If every copy has failed, that is the reason for the state.
fn copies_reason(record: &ServiceRecord, shown: ServiceState) -> Reason {
    let Some(failure) = record.copies.failure().filter(|_| shown == ServiceState::Recovering) else {
        return record.reason.clone();
    };
    let node = failure.node.clone();
    let resource = failure.resource.clone();
    match failure.operation.as_str() {
        "monitor" => Reason::CheckFailed { node, resource },
        _ => Reason::StartFailed { node, resource },
    }
}
