//! Fencing attempts that this node makes because the shared state assigns them to it.

use model::conf::types::{Conf, FenceMethod};
use model::ids::{BootId, NodeId, NodeName, Time};
use model::status::FenceDeviceRun;

use crate::engine::{Engine, EngineOutput};
use crate::event::{Action, FenceId, LeftReason};
use crate::message::{FenceReport, Message};
use crate::policy::plan::LossDetection;
use crate::runner::assignment::LocalQuorum;
use crate::state::fencing::guests::may_be_paused;
use crate::types::GuestPower;

/// An attempt that this node makes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct OwnAttempt {
    /// The boot that was lost.
    boot: Option<BootId>,
    pub(in crate::engine) is_running: bool,
    /// The loss has ended since. The agent may have acted before the node booted, so it proves nothing about a new loss.
    is_outdated: bool,
}

impl Engine {
    /// A loss is remembered for as long as it is in the shared state, so that a later membership change does not
    /// restart its delay.
    pub(crate) fn remember_losses(&mut self, now: Time) {
        let Some(joined) = &self.joined else { return };
        let lost = &joined.state.lost;
        self.losses.retain(|node, _| lost.contains_key(node));
        for (&node, loss) in lost {
            // A member that joined after the loss has not seen its reason. If the node's corosync still runs, only its
            // daemon may have ended, so it gets the grace period.
            let reason = if loss.startup || loss.victim { LeftReason::NodeDown } else { LeftReason::Leave };
            let seen = LossDetection { at: now, reason, quorum_back: self.quorate.regained_at };
            self.losses.entry(node).or_insert(seen);
        }
    }

    /// Starts the attempts assigned to this node, and forgets those that are no longer in the state.
    pub(crate) fn follow_fencing(&mut self, now: Time, quorum: LocalQuorum, out: &mut EngineOutput) {
        let Some(joined) = &self.joined else { return };
        let me = self.me;
        self.fences.retain(|id, own| {
            let lost = joined.state.lost.get(&id.victim).filter(|lost| lost.boot == own.boot);
            own.is_outdated |= lost.is_none();
            let is_assigned =
                lost.is_some_and(|lost| lost.attempt == id.attempt && lost.running.is_some_and(|(by, _)| by == me));
            own.is_running || (is_assigned && !own.is_outdated)
        });
        for (&victim, lost) in &joined.state.lost {
            let id = FenceId { victim, attempt: lost.attempt };
            let mine = lost.running.filter(|(by, _)| *by == me);
            let due = mine.filter(|_| quorum == LocalQuorum::Yes && !self.fences.contains_key(&id));
            let Some((_, method)) = due else { continue };
            let configured = method_of(&joined.conf, victim, method);
            let watchdog = configured.filter(|(_, method)| method.is_watchdog());
            if watchdog.is_some() && joined.state.watchdog_wait_ms(&joined.conf, victim).is_some() {
                // The attempt lasts until the countdown is over.
                continue;
            }
            let doubted = configured.and_then(|(name, method)| {
                let doubt = self.doubt(victim, method).filter(|doubt| !doubt.allows_use(&joined.conf, lost.ordered))?;
                Some(not_run(method, &doubt.sentence(name, method).text()))
            });
            let own = |is_running| OwnAttempt { boot: lost.boot.clone(), is_running, is_outdated: false };
            if let Some((victim, method)) = configured.filter(|_| watchdog.is_none() && doubted.is_none()) {
                self.fences.insert(id, own(true));
                out.actions.push(Action::RunFence { id, victim: victim.clone(), method: method.clone() });
            } else {
                // The method is disproved, the watchdog does not count, or cluster.conf no longer has the method.
                let unarmed = |(name, method)| match lost.guest.was_on {
                    true => not_run(method, &may_be_paused(name, GuestPower::On)),
                    false => not_run(method, &format!("{name} has not reported an armed watchdog")),
                };
                self.fences.insert(id, own(false));
                out.multicast(Message::FenceReport(Box::new(FenceReport {
                    at: now,
                    victim,
                    boot: lost.boot.clone(),
                    attempt: id.attempt,
                    succeeded: false,
                    devices: doubted.or_else(|| watchdog.map(unarmed)).unwrap_or_default(),
                    witnessed_gone: false,
                })));
            }
        }
    }

    /// A fence method that this node ran has finished.
    pub(crate) fn handle_fence_finished(
        &mut self,
        now: Time,
        id: FenceId,
        succeeded: bool,
        devices: Vec<FenceDeviceRun>,
        out: &mut EngineOutput,
    ) {
        let Some(own) = self.fences.get_mut(&id).filter(|own| own.is_running) else { return };
        // Kept until the report is delivered, so that the attempt is not repeated.
        own.is_running = false;
        if own.is_outdated && self.joined.as_ref().is_some_and(|joined| joined.state.lost.contains_key(&id.victim)) {
            return;
        }
        let witnessed_gone = !self.ring.stale && !self.ring.members.contains(&id.victim);
        out.multicast(Message::FenceReport(Box::new(FenceReport {
            at: now,
            victim: id.victim,
            boot: own.boot.clone(),
            attempt: id.attempt,
            succeeded,
            devices,
            witnessed_gone,
        })));
    }
}

/// The result of an attempt with a method that the members cannot rely on.
fn not_run(method: &FenceMethod, why: &str) -> Vec<FenceDeviceRun> {
    Vec::from_iter(method.devices.first().map(|one| FenceDeviceRun::refused(one, why)))
}

/// The fence method of a node by its position in cluster.conf, with the node's name.
pub(crate) fn method_of(conf: &Conf, node: NodeId, method: u32) -> Option<(&NodeName, &FenceMethod)> {
    let node = conf.node_by_id(node)?;
    Some((&node.name, node.methods.get(method as usize)?))
}
