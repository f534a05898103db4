//! One use of a fence method, for the engine or for `fence_node`: switch the node off, check that it has stopped, and
//! switch it on again.

use std::path::PathBuf;
use std::time::Duration;

use engine::{DoubtCause, MethodFinding};
use model::conf::types::{FenceInstance, FenceMethod};
use model::ids::{BootId, NodeId, NodeName};
use model::status::FenceDeviceRun;
use node::fencing::fence_agents::{self, FenceAction, FenceAgents};
use tokio_util::sync::CancellationToken;

use crate::fencing::attempt_note::FenceNote;
use crate::fencing::power_on::Steps;
use crate::fencing::presence::{AFTER_COMMAND, AFTER_OFF, RingPresence};

/// A fence method that is ready to run.
pub(crate) struct Attempt {
    pub(crate) agents: FenceAgents,
    pub(crate) victim: (NodeId, NodeName),
    pub(crate) boot: Option<BootId>,
    pub(crate) method: FenceMethod,
    pub(crate) steps: Steps,
    /// Set if the node must leave the ring before the method counts as successful.
    pub(crate) presence: Option<RingPresence>,
    pub(crate) note: Option<(FenceNote, PathBuf)>,
    /// Called when power devices, and nothing else, have switched a running node off.
    pub(crate) on_off: Box<dyn Fn() + Send + Sync>,
}

/// The result of the steps that fence the node.
#[derive(Debug, Clone)]
pub(crate) struct AttemptOutcome {
    pub(crate) succeeded: bool,
    pub(crate) devices: Vec<FenceDeviceRun>,
    /// The agents reported success, and the node kept running.
    pub(crate) disproof: Option<MethodFinding>,
}

impl Attempt {
    pub(crate) async fn fence(&self, abort: CancellationToken) -> AttemptOutcome {
        let delays = self.steps.fence.iter().filter_map(|device| device.argument("delay")?.parse::<u32>().ok());
        let delay = Duration::from_secs(delays.map(u64::from).sum());
        let note = self.note.clone().map(|(note, path)| note.keep(path, delay));
        let mut devices = self.agents.run(&self.steps.fence, FenceAction::Fence, abort).await;
        drop(note);
        let mut succeeded = fence_agents::succeeded(&self.steps.fence, &devices);
        let is_power = self.method.devices.iter().all(FenceInstance::switches_power);
        if succeeded && is_power && !devices.iter().all(FenceDeviceRun::was_already_off) {
            (self.on_off)();
        }
        let (node, name) = &self.victim;
        let mut disproof = None;
        let grace = if self.steps.ends_with_off() { AFTER_OFF } else { AFTER_COMMAND };
        if let (true, Some(presence), Some(last)) = (succeeded, &self.presence, devices.last_mut())
            && presence.still_runs_after(grace).await
        {
            last.output = format!("{}\nERROR: the agent reported success, but {name} is still running", last.output);
            last.code = Some(1);
            succeeded = false;
            let target = self.method.target();
            let boot = self.boot.clone();
            disproof = Some(MethodFinding { node: *node, target, boot, cause: Some(DoubtCause::NoReboot) });
        }
        AttemptOutcome { succeeded, devices, disproof }
    }

    /// Tries every device: one power supply is enough to start the node. A method that has missed its node may have
    /// switched off another machine. Returns the runs that cluster.conf lists.
    pub(crate) async fn switch_on(&self, outcome: &AttemptOutcome) -> Vec<FenceDeviceRun> {
        let (_, victim) = &self.victim;
        if outcome.devices.iter().any(FenceDeviceRun::may_be_suspended) {
            tracing::warn!("{victim} was already off and may be suspended; it is not switched on");
            return Vec::new();
        }
        let has_hit_another =
            outcome.disproof.is_some() && !outcome.devices.iter().all(FenceDeviceRun::was_already_off);
        let switches_on = !self.steps.power_on.is_empty() && (outcome.succeeded || has_hit_another);
        if switches_on && !outcome.devices.iter().all(FenceDeviceRun::was_already_off) {
            tokio::time::sleep(self.steps.pause).await;
        }
        let mut runs = Vec::new();
        for device in self.steps.power_on.chunks(1).filter(|_| switches_on) {
            let Some(run) = self.agents.run(device, FenceAction::Fence, CancellationToken::new()).await.pop() else {
                continue;
            };
            if run.code == Some(0) {
                tracing::info!("{victim} is switched on again by {}", run.device);
            } else {
                let said = run.output.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no output");
                tracing::error!(
                    "{victim} is fenced, but {} cannot switch it on ({said}). Switch it on manually",
                    run.device
                );
            }
            runs.push(run);
        }
        let listed = self.method.devices.len().saturating_sub(self.steps.fence.len());
        runs.split_off(runs.len().saturating_sub(listed))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::fencing::power_on;

    #[tokio::test]
    async fn guest_that_was_already_off_is_not_resumed() {
        for (agent, said, expected) in [
            ("fence_virsh", "Success: Already OFF", "action=off\n"),
            ("fence_virsh", "Success: Powered OFF", "action=off\naction=on\n"),
            ("fence_ipmilan", "Success: Already OFF", "action=off\naction=on\n"),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join(agent);
            std::fs::write(&path, format!("#!/bin/sh\ngrep ^action >> \"$0.got\"\necho {said}\n")).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
            let arguments = vec![("power_wait".into(), "0".into())];
            let devices = vec![FenceInstance { device: "d".into(), agent: agent.into(), arguments }];
            let attempt = Attempt {
                agents: FenceAgents::new(vec![folder.path().to_owned()], Duration::from_secs(60)),
                victim: (NodeId(2), "n2".into()),
                boot: None,
                steps: power_on::split(&devices, |_| true),
                method: FenceMethod { name: "m".into(), devices },
                presence: None,
                note: None,
                on_off: Box::new(|| {}),
            };
            let outcome = attempt.fence(CancellationToken::new()).await;
            assert!(outcome.succeeded, "{outcome:?}");
            attempt.switch_on(&outcome).await;
            assert_eq!(std::fs::read_to_string(path.with_extension("got")).unwrap(), expected, "{agent}: {said}");
        }
    }
}
