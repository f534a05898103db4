//! How the driver runs fence agents, for the engine and for operators.

use std::collections::BTreeMap;

use engine::{Event, FenceId, MethodTried};
use shared::conf::model::{FenceInstance, FenceMethod};
use shared::ids::NodeName;
use shared::socket::FenceOperation;
use shared::status::{FenceAttempt, FenceDeviceRun};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::{Beside, Driver};
use crate::fence::{self, FenceAction, FenceAgents};
use crate::power_on::{self, Steps};
use crate::warm_up::{self, Silence, WarmUp};

/// The runs of fence agents.
pub(super) struct Fencing {
    pub(super) warm_up: WarmUp,
    ended: mpsc::Sender<FenceEnded>,
    /// The running attempts on nodes that their watchdog may fence first.
    overtakable: BTreeMap<FenceId, CancellationToken>,
}

impl Fencing {
    pub(super) fn new(ended: mpsc::Sender<FenceEnded>) -> Self {
        Self { warm_up: WarmUp::default(), ended, overtakable: BTreeMap::new() }
    }
}

/// A fence method has been run for the engine.
pub(super) struct FenceEnded {
    pub(super) id: FenceId,
    pub(super) succeeded: bool,
    pub(super) devices: Vec<FenceDeviceRun>,
}

impl Driver {
    pub(super) fn prepare_fencing(&mut self, late_ms: u64) {
        if self.is_detecting() {
            return;
        }
        // A fencing in progress may be using the same device.
        let state = self.engine.replicated().filter(|state| state.lost.is_empty() && state.by_hand.is_empty());
        if let (Some(conf), Some(state), Some(corosync)) = (self.conf.model.clone(), state, &self.connection.handle) {
            let silence =
                Silence { conf, me: corosync.local().node, members: state.members_with_state().collect(), late_ms };
            let done = self.beside.clone();
            let on_off = move |node| drop(done.try_send(Beside::FoundOff(node)));
            self.fencing.warm_up.start(silence, self.options.fence_agents.clone(), on_off);
        }
    }

    pub(super) fn run_fence(&mut self, id: FenceId, victim: &NodeName, method: FenceMethod) {
        self.fencing.warm_up.cancel();
        self.hurry.cancel_query();
        tracing::info!("fencing node {victim}, method {}, attempt {}", method.name, id.attempt);
        let (agents, ended, victim) = (self.options.fence_agents.clone(), self.fencing.ended.clone(), victim.clone());
        let Steps { mut fence, power_on } = power_on::split(&method.devices, |agent| agents.uses_library(agent));
        let node = self.conf.model.as_ref().and_then(|conf| conf.node_by_id(id.victim));
        if self.is_found_off(id.victim) && node.is_some_and(|node| warm_up::first_devices(node) == method.devices) {
            power_on::without_delay(&mut fence);
        }
        let abort = CancellationToken::new();
        if node.is_some_and(|node| node.watchdog_method().is_some()) {
            self.fencing.overtakable.insert(id, abort.clone());
        }
        self.tasks.spawn(async move {
            let devices = agents.run(&fence, FenceAction::Fence, abort).await;
            let succeeded = fence::succeeded(&fence, &devices);
            log_devices(&victim, &devices);
            let word = if succeeded { "success" } else { "failed" };
            let took_ms: u64 = devices.iter().map(|device| device.duration_ms).sum();
            tracing::info!("fence {victim} {word}, method {}, {took_ms} ms", method.name);
            let _ = ended.send(FenceEnded { id, succeeded, devices }).await;
            if succeeded {
                switch_on(&agents, &victim, &power_on).await;
            }
        });
    }

    pub(super) fn take_fence(&mut self, FenceEnded { id, succeeded, devices }: FenceEnded) {
        self.fencing.overtakable.remove(&id);
        self.happen(Event::FenceFinished { id, succeeded, devices });
    }

    /// A slow agent must not switch off a node that has reset and joined again. Until then it keeps running, because it
    /// may have to switch the node on.
    pub(super) fn cancel_overtaken_fencing(&mut self) {
        let Some(state) = self.engine.replicated() else { return };
        self.fencing.overtakable.retain(|id, abort| {
            let is_back = state.members.contains_key(&id.victim);
            if is_back {
                tracing::info!("node ID {} has rebooted and joined; its fence agent is canceled", id.victim);
                abort.cancel();
            }
            !is_back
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
        let Some(target) = conf.node(&node).cloned() else {
            drop(reply.send(Err(format!("{node} is not a node of this cluster"))));
            return;
        };
        let (agents, clock, by) = (self.options.fence_agents.clone(), self.clock, self.local_name());
        let (victim, done) = (target.id, self.beside.clone());
        let (fences, watchdog) =
            (matches!(operation, FenceOperation::Fence | FenceOperation::Watchdog), self.watchdog_of(&node));
        if fences {
            self.happen(Event::FencingByHand { victim });
        }
        self.tasks.spawn(async move {
            let (action, methods) = match operation {
                FenceOperation::Fence => (FenceAction::Fence, target.methods),
                FenceOperation::Watchdog => {
                    (FenceAction::Fence, target.watchdog_method().cloned().into_iter().collect())
                }
                FenceOperation::Status => (FenceAction::Status, target.methods),
                FenceOperation::Unfence => (FenceAction::Unfence, unfence_method(target.unfence)),
            };
            let mut attempts: Vec<FenceAttempt> = Vec::new();
            for (attempt, method) in (1..).zip(methods) {
                let devices = match method.is_watchdog() {
                    true => watchdog.run(&method, fences).await,
                    false => agents.run(&method.devices, action, CancellationToken::new()).await,
                };
                let succeeded = fence::succeeded(&method.devices, &devices);
                let (at, by) = (clock.now(), by.clone());
                attempts.push(FenceAttempt { at, by, method: method.name, attempt, succeeded, devices });
                // A status check tries all methods; fencing ends with the first method that succeeds.
                if succeeded && operation != FenceOperation::Status {
                    break;
                }
            }
            if fences {
                let tried =
                    attempts.iter().map(|it| MethodTried { method: it.method.clone(), succeeded: it.succeeded });
                let _ = done.send(Beside::FencedByHand { victim, tried: tried.collect() }).await;
            }
            drop(reply.send(Ok(attempts)));
        });
    }

    fn local_name(&self) -> NodeName {
        let status = self.clients.feed.status();
        let local = status.nodes.iter().find(|node| node.local);
        local.map_or_else(|| NodeName(format!("node ID {}", status.local)), |node| node.name.clone())
    }
}

/// Tries every device: one power supply is enough to start the node.
async fn switch_on(agents: &FenceAgents, victim: &NodeName, devices: &[FenceInstance]) {
    for device in devices.chunks(1) {
        let Some(run) = agents.run(device, FenceAction::Fence, CancellationToken::new()).await.pop() else { continue };
        if run.code == Some(0) {
            tracing::info!("{victim} is switched on again by {}", run.device);
        } else {
            let said = run.output.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no output");
            tracing::error!(
                "{victim} is fenced, but {} cannot switch it on ({said}). Switch it on manually",
                run.device
            );
        }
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
        let (device, agent) = (&run.device, &run.agent);
        tracing::info!("fence {victim} dev {number} {device} agent {agent} result: {result}");
        for line in run.output.lines().filter(|line| run.code != Some(0) && !line.trim().is_empty()) {
            tracing::warn!("fence {victim} dev {number} {device} said: {line}");
        }
    }
}

fn unfence_method(devices: Vec<FenceInstance>) -> Vec<FenceMethod> {
    if devices.is_empty() { Vec::new() } else { vec![FenceMethod { name: "unfence".into(), devices }] }
}
