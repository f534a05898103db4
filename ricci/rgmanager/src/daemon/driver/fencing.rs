//! How the driver runs fence agents, for the engine and for operators.

use std::collections::BTreeMap;
use std::path::Path;

use engine::{Event, FenceId, MethodAttempt};
use management::setup::guests::Guest;
use model::conf::cluster::watchdog::allows_two_quorums;
use model::conf::types::{FenceInstance, FenceMethod, Node};
use model::control_socket::FenceOperation;
use model::ids::{BootId, NodeId, NodeName};
use model::status::{FenceAttempt, FenceConfirmationKind, FenceDeviceRun};
use node::fencing::fence_agents::{self, FenceAction, FenceAgents};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::evidence::EvidenceEvent;
use super::watchdog::WatchdogTest;
use super::{BackgroundResult, Driver};
use crate::daemon::reboot;
use crate::fencing::attempt::{Attempt, AttemptOutcome};
use crate::fencing::attempt_note::FenceNote;
use crate::fencing::presence::Ring;
use crate::fencing::warm_up::{self, LateToken, WarmUp};
use crate::fencing::{hypervisor, power_on, stopped_sbd};
use crate::membership::{link_addresses, ufw};

/// The runs of fence agents.
pub(super) struct Fencing {
    pub(super) warm_up: WarmUp,
    pub(super) ring: Ring,
    /// Of this node.
    pub(super) boot: BootId,
    ended: mpsc::Sender<FenceRunResult>,
    running: BTreeMap<FenceId, RunningAttempt>,
}

struct RunningAttempt {
    abort: CancellationToken,
    /// Whether the attempt is canceled when the node joins again. Not set if the agent itself may have rebooted the
    /// node, because its report then proves the fence method.
    ends_on_join: bool,
}

impl Fencing {
    pub(super) fn new(ended: mpsc::Sender<FenceRunResult>) -> Self {
        Self {
            warm_up: WarmUp::default(),
            ring: Ring::default(),
            boot: BootId::default(),
            ended,
            running: BTreeMap::new(),
        }
    }
}

/// A fence method has been run for the engine.
pub(super) struct FenceRunResult {
    id: FenceId,
    outcome: AttemptOutcome,
}

/// What `fence_node` does with one method.
enum Step {
    Fence(Box<Attempt>),
    Agents(FenceAction),
    Watchdog(WatchdogTest),
    /// The method is disproved.
    Refuse(String),
}

impl Driver {
    pub(super) fn prepare_fencing(&mut self, late_ms: u64) {
        if self.is_detecting() || self.engine.is_voter() {
            return;
        }
        // A fencing in progress may be using the same device.
        let state = self.engine.replicated().filter(|state| state.lost.is_empty() && state.by_hand.is_empty());
        if let (Some(conf), Some(state), Some(corosync)) = (self.conf.model.clone(), state, &self.connection.handle) {
            if state.members_with_state().any(|node| self.fence_checks.is_too_slow(node, &conf)) {
                return;
            }
            let silence =
                LateToken { conf, me: corosync.local().node, members: state.members_with_state().collect(), late_ms };
            let done = self.beside.clone();
            let on_off = move |node| drop(done.try_send(BackgroundResult::FoundOff(node)));
            self.fencing.warm_up.start(silence, self.options.fence_agents.clone(), on_off);
        }
    }

    pub(super) fn run_fence(&mut self, id: FenceId, victim: &NodeName, method: FenceMethod) {
        self.cancel_queries();
        tracing::info!("fencing node {victim}, method {}, attempt {}", method.name, id.attempt);
        let conf = self.conf.model.clone();
        let node = conf.as_ref().and_then(|conf| conf.node_by_id(id.victim));
        let mut attempt = self.attempt((id.victim, victim.clone()), method);
        attempt.agents = attempt.agents.with_login_pauses();
        let is_off = self.is_found_off(id.victim)
            && node.is_some_and(|node| warm_up::first_devices(node) == attempt.method.devices);
        if is_off {
            power_on::without_delay(&mut attempt.steps.fence);
        }
        // Fencing that fails is retried for hours, and this node may lose its power meanwhile.
        attempt.note.take_if(|_| is_off || id.attempt as usize > node.map_or(0, |node| node.methods.len()));
        // A node without services disproves the method when it joins again, and would stay excluded after a failure.
        attempt.presence.take_if(|_| self.engine.replicated().is_none_or(|state| state.owes(id.victim).is_none()));
        let abort = CancellationToken::new();
        let ends_on_join = attempt.steps.ends_with_off() || node.is_some_and(|node| node.watchdog_method().is_some());
        self.fencing.running.insert(id, RunningAttempt { abort: abort.clone(), ends_on_join });
        let ended = self.fencing.ended.clone();
        self.tasks.spawn(async move {
            let outcome = attempt.fence(abort).await;
            let victim = &attempt.victim.1;
            log_devices(victim, &outcome.devices);
            let word = if outcome.succeeded { "success" } else { "failed" };
            let took_ms: u64 = outcome.devices.iter().map(|device| device.duration_ms).sum();
            tracing::info!("fence {victim} {word}, method {}, {took_ms} ms", attempt.method.name);
            let _ = ended.send(FenceRunResult { id, outcome: outcome.clone() }).await;
            attempt.switch_on(&outcome).await;
        });
    }

    pub(super) fn query_guest(&mut self, victim: NodeId, devices: Vec<FenceInstance>) {
        let agents = self.options.fence_agents.clone();
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            let power = hypervisor::guest_power(&agents, &devices).await;
            let _ = done.send(BackgroundResult::Event(Box::new(Event::GuestQueried { victim, power }))).await;
        });
    }

    pub(super) fn watch_guest_hosts(&mut self) {
        let (confs, _) = self.alarms.connect();
        let done = self.beside.clone();
        let report = move |guests: &BTreeMap<NodeId, Guest>| {
            let hosts = guests.iter().filter_map(|(node, guest)| Some((*node, guest.host.clone()?))).collect();
            drop(done.try_send(BackgroundResult::Event(Box::new(Event::GuestHostsSeen { hosts }))));
            let managed = guests.iter().filter(|(_, guest)| guest.ha_resource.is_some()).map(|(node, _)| *node);
            drop(done.try_send(BackgroundResult::Evidence(EvidenceEvent::HaManaged(managed.collect()))));
        };
        self.tasks.spawn(hypervisor::watch_guests(self.options.fence_agents.clone(), confs, report));
    }

    /// Starts the tasks that keep this node from being fenced without need, and from surviving its fencing.
    pub(super) fn start_fencing_guards(&mut self) {
        let me = self.replication.me;
        let (confs, _) = self.alarms.connect();
        let sysrq = self.options.sysrq.clone();
        self.tasks.spawn(stopped_sbd::run(me, confs.clone(), self.clients.feed.clone(), move || reboot::now(&sysrq)));
        if self.options.root == Path::new("/") {
            let corosync_dir = self.options.paths.corosync_dir().to_owned();
            self.tasks.spawn(link_addresses::run(me, corosync_dir, confs, self.watched.appeared()));
            self.tasks.spawn(ufw::run());
        }
    }

    /// Called before fencing begins, because some devices accept only one session.
    fn cancel_queries(&self) {
        self.fencing.warm_up.cancel();
        self.detection.cancel_query();
        self.fence_checks.cancel_query();
    }

    fn attempt(&self, victim: (NodeId, NodeName), method: FenceMethod) -> Attempt {
        let agents = self.options.fence_agents.clone();
        let id = victim.0;
        let presence = self.fencing.ring.presence(id, &self.detection.steady).filter(|_| method.stops_node());
        let is_race = presence.is_none() && self.conf.model.as_deref().is_some_and(allows_two_quorums);
        let note = (!method.power_devices().is_empty() && id != self.replication.me).then(|| {
            let at = self.clock.now();
            let boot = self.fencing.boot.clone();
            (FenceNote { at, boot, victim: id, target: method.target(), is_race }, self.options.paths.fence_note())
        });
        let boot = self.engine.replicated().and_then(|state| state.boot_of(id)).cloned();
        let steps = power_on::split(&method.devices, |agent| agents.uses_library(agent));
        Attempt { agents, victim, boot, method, steps, presence, note, on_off: self.on_switched_off(id) }
    }

    pub(super) fn take_fence(&mut self, FenceRunResult { id, outcome }: FenceRunResult) {
        self.fencing.running.remove(&id);
        let AttemptOutcome { succeeded, devices, disproof } = outcome;
        self.events.extend(disproof.map(|finding| Event::MethodFinding { finding }));
        self.happen(Event::FenceFinished { id, succeeded, devices });
    }

    /// A slow agent must not switch off a node that has joined again, nor touch one that an operator has taken in hand.
    /// After a reset by the watchdog it keeps running until then, because it may have to switch the node on.
    pub(super) fn cancel_overtaken_fencing(&mut self) {
        let Some(state) = self.engine.replicated() else { return };
        self.fencing.running.retain(|id, attempt| {
            let victim = id.victim;
            let confirmation = state.last_fenced.get(&victim).filter(|_| !state.lost.contains_key(&victim));
            let cause = if attempt.ends_on_join && state.members.contains_key(&victim) {
                "has joined again"
            } else if confirmation.is_some_and(|it| matches!(it.how, FenceConfirmationKind::Acknowledged { .. })) {
                "is confirmed to be off"
            } else {
                return true;
            };
            tracing::info!("node ID {victim} {cause}; its fence agent is canceled");
            attempt.abort.cancel();
            false
        });
    }

    /// `fence_node`: runs fence agents for an operator; the engine gets the result as an event.
    pub(super) fn fence_node(
        &mut self,
        node: NodeName,
        operation: FenceOperation,
        reply: oneshot::Sender<Result<Vec<FenceAttempt>, String>>,
    ) {
        let Some(conf) = self.conf.model.clone() else {
            drop(reply.send(Err("this node has no configuration yet".into())));
            return;
        };
        if let Some(voter) = conf.voter_name().filter(|voter| self.engine.is_voter() || **voter == node) {
            drop(reply.send(Err(format!("{voter} is the voter, which neither fences nor is fenced"))));
            return;
        }
        let Some(target) = conf.node(&node).cloned() else {
            drop(reply.send(Err(format!("{node} is not a node of this cluster"))));
            return;
        };
        let agents = self.options.fence_agents.clone();
        let clock = self.clock;
        let by = self.local_name();
        let victim = target.id;
        let done = self.beside.clone();
        let fences = matches!(operation, FenceOperation::Fence | FenceOperation::Watchdog);
        if fences {
            self.cancel_queries();
            self.happen(Event::FencingByHand { victim });
        }
        let methods = match operation {
            FenceOperation::Fence | FenceOperation::Status => target.methods.clone(),
            FenceOperation::Watchdog => target.watchdog_method().cloned().into_iter().collect(),
            FenceOperation::Unfence => unfence_method(target.unfence.clone()),
        };
        let steps = Vec::from_iter(methods.into_iter().map(|method| (self.step(&target, &method, operation), method)));
        self.tasks.spawn(async move {
            let mut attempts = Vec::new();
            let mut fenced = None;
            for (attempt, (step, method)) in (1..).zip(steps) {
                let outcome = step.run(&method, &agents, fences).await;
                let AttemptOutcome { succeeded, mut devices, disproof } = outcome.clone();
                if let Some(finding) = disproof {
                    let _ = done.send(BackgroundResult::Found(finding)).await;
                }
                match step {
                    Step::Fence(attempt) if succeeded => fenced = Some((attempt, outcome)),
                    Step::Fence(attempt) => devices.extend(attempt.switch_on(&outcome).await),
                    _ => {}
                }
                let at = clock.now();
                let by = by.clone();
                attempts.push(FenceAttempt { at, by, method: method.name, attempt, succeeded, devices });
                // A status check tries all methods; fencing ends with the first method that succeeds.
                if succeeded && operation != FenceOperation::Status {
                    break;
                }
            }
            if fences {
                let tried =
                    attempts.iter().map(|it| MethodAttempt { method: it.method.clone(), succeeded: it.succeeded });
                let _ = done.send(BackgroundResult::FencedByHand { victim, tried: tried.collect() }).await;
            }
            if let (Some((attempt, outcome)), Some(last)) = (fenced, attempts.last_mut()) {
                last.devices.extend(attempt.switch_on(&outcome).await);
            }
            drop(reply.send(Ok(attempts)));
        });
    }

    fn step(&self, node: &Node, method: &FenceMethod, operation: FenceOperation) -> Step {
        // Only a node that runs can show that a disproved method works.
        let is_member = self.engine.replicated().is_some_and(|state| state.members.contains_key(&node.id));
        let distrust = self.engine.distrust(node.id, method).filter(|distrust| !(distrust.may_test && is_member));
        match (operation, distrust) {
            (FenceOperation::Fence | FenceOperation::Watchdog, Some(distrust)) => Step::Refuse(distrust.why.text()),
            _ if method.is_watchdog() => Step::Watchdog(self.watchdog_of(node)),
            (FenceOperation::Status, _) => Step::Agents(FenceAction::Status),
            (FenceOperation::Unfence, _) => Step::Agents(FenceAction::Unfence),
            _ => Step::Fence(Box::new(self.attempt((node.id, node.name.clone()), method.clone()))),
        }
    }

    fn local_name(&self) -> NodeName {
        let status = self.clients.feed.status();
        let local = status.nodes.iter().find(|node| node.local);
        local.map_or_else(|| NodeName(format!("node ID {}", status.local)), |node| node.name.clone())
    }
}

impl Step {
    async fn run(&self, method: &FenceMethod, agents: &FenceAgents, fences: bool) -> AttemptOutcome {
        let devices = match self {
            Self::Fence(attempt) => return attempt.fence(CancellationToken::new()).await,
            Self::Agents(action) => agents.run(&method.devices, *action, CancellationToken::new()).await,
            Self::Watchdog(watchdog) => watchdog.run(method, fences).await,
            Self::Refuse(why) => Vec::from_iter(method.devices.first().map(|one| FenceDeviceRun::refused(one, why))),
        };
        AttemptOutcome { succeeded: fence_agents::succeeded(&method.devices, &devices), devices, disproof: None }
    }
}

/// Logs one line per device, and the output of a failed one.
pub(crate) fn log_devices(victim: &NodeName, devices: &[FenceDeviceRun]) {
    for (number, run) in devices.iter().enumerate() {
        let result = match run.code {
            Some(0) => "success".to_owned(),
            Some(code) => format!("error, exit code {code}"),
            None => "error, no exit code".to_owned(),
        };
        let device = &run.device;
        let agent = &run.agent;
        tracing::info!("fence {victim} dev {number} {device} agent {agent} result: {result}");
        for line in run.output.lines().filter(|line| run.code != Some(0) && !line.trim().is_empty()) {
            tracing::warn!("fence {victim} dev {number} {device} said: {line}");
        }
    }
}

fn unfence_method(devices: Vec<FenceInstance>) -> Vec<FenceMethod> {
    if devices.is_empty() { Vec::new() } else { vec![FenceMethod { name: "unfence".into(), devices }] }
}
