//! Progress, attempts and proofs of fencing.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Membership;
use crate::agents::fence_targets::{FenceTarget, fence_target};
use crate::conf::types::FenceInstance;
use crate::ids::{NodeName, Time};
use crate::rhel6_text::shell_word;
use crate::sentence;
use crate::sentence::Sentence;

/// Progress of fencing a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FencingStatus {
    pub since: Time,
    /// Number of the attempt over all methods, starting at 1.
    pub attempt: u32,
    pub step: FencingStep,
    /// The node that runs the fence agents.
    pub by: Option<NodeName>,
    /// Method of this attempt.
    pub method: Option<String>,
    /// Result of the last completed attempt.
    pub last: Option<FenceAttempt>,
    /// When the delay before the next attempt ends, by the clock of the reporting member. Absent without a delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_attempt_at: Option<Time>,
    /// cluster.conf has no fence method for the node. `step` says so only after the wait for the node's return.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_no_method: bool,
    /// What the administrator can do, in one sentence.
    pub advice: String,
}

impl FencingStatus {
    /// What the administrator can do while services wait for the fencing.
    pub fn advice_with_fencing(&self, name: &NodeName, member: Membership) -> Sentence {
        if self.has_no_method && self.step == FencingStep::Waiting {
            return sentence!(
                "{name} has no fence method, so the cluster is waiting for it to rejoin. If it will not come \
                     back, make sure that it is off and run: fence_ack_manual {name}",
                name
            );
        }
        fencing_advice(name, member, self.step, self.last.as_ref())
    }

    /// The same in a cluster in which no service needs fencing.
    pub fn advice_without_fencing(&self, name: &NodeName) -> Sentence {
        let is_blocked = matches!(self.step, FencingStep::NoMethod | FencingStep::NoQuorum | FencingStep::Unwitnessed);
        if is_blocked || self.has_no_method {
            sentence!(
                "No service is waiting for this node to be fenced. Power on {name} or repair its network, and it \
                 will rejoin the cluster.",
                name
            )
        } else if let Some(last) = self.last.as_ref().filter(|last| !last.succeeded) {
            last.with_password_advice(sentence!(
                "Fencing failed, but no service is waiting for it. Check the fence device and its login \
                     credentials."
            ))
        } else {
            sentence!("No action needed: {name} will be fenced, and no service is held up in the meantime.", name)
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FencingStep {
    /// Waiting for a delay (post_fail_delay, post_join_delay, delay in a two-node cluster, or the delay before a
    /// retry).
    Waiting,
    /// An agent is running.
    Running,
    /// The node has no fence method in cluster.conf and must be confirmed off manually.
    NoMethod,
    /// Fencing requires quorum.
    NoQuorum,
    /// The agent reported success, but `require_witness` also requires a reboot of the node or a manual confirmation.
    Unwitnessed,
}

/// What the administrator can do about a node that is to be fenced.
pub fn fencing_advice(name: &NodeName, member: Membership, step: FencingStep, last: Option<&FenceAttempt>) -> Sentence {
    match (step, last) {
        (FencingStep::NoQuorum, _) => {
            sentence!("Fencing needs quorum. Start the cluster software on more nodes.")
        }
        (FencingStep::NoMethod, _) => sentence!(
            "Add a fence method for {name}, or make sure that {name} is off and run: fence_ack_manual {name}",
            name
        ),
        (FencingStep::Unwitnessed, _) => sentence!(
            "The fence agent reported success, but the node has not rebooted yet. Power on {name}, or make sure \
                that it is off and run: fence_ack_manual {name}",
            name
        ),
        (_, Some(last)) if !last.succeeded => last.with_password_advice(sentence!(
            "Fencing failed and will be retried. Check the fence device and its login, or make sure that {name} is \
                off and run: fence_ack_manual {name}",
            name
        )),
        _ if member == Membership::Grace => sentence!(
            "No action needed yet: waiting for rgmanager on {name} to restart. If it does not restart in time, \
                {name} will be fenced.",
            name
        ),
        _ => sentence!("No action needed yet: {name} will be fenced, then its services are recovered.", name),
    }
}

/// The armed watchdog of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WatchdogStatus {
    /// Path of the device.
    pub device: String,
    /// The name that its driver reports, such as `iTCO_wdt` or `Software Watchdog`.
    pub driver: String,
    /// Time from the last keepalive to the reset.
    pub timeout_ms: u64,
    /// Time from the detected loss of the node until it counts as reset. For a member, it is the usual time.
    pub wait_ms: u64,
    /// Set while the node is lost: when the wait ends, by the clock of the reporting member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset_at: Option<Time>,
}

impl WatchdogStatus {
    /// What happens next to a lost node whose watchdog will fence it, whatever its fence devices do.
    pub fn advice(&self, name: &NodeName, step: FencingStep) -> Option<Sentence> {
        let seconds = self.wait_ms.div_ceil(1000);
        (self.reset_at.is_some() && step == FencingStep::Running).then(|| {
            sentence!(
                "No action needed: the watchdog of {name} fences it within {seconds} s, then its services are recovered.",
                name,
                seconds
            )
        })
    }
}

/// Lifetime of a proof in milliseconds. It expires because devices, firmware, cables and passwords change.
pub const FENCE_PROOF_LIFE_MS: u64 = 90 * 24 * 3600 * 1000;

/// Proof that a fence method of a node works.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FenceProof {
    pub method: String,
    pub verdict: FenceVerdict,
    /// Time of the verdict. `None` if the method was never tried.
    pub at: Option<Time>,
    /// The node that ran the agent.
    pub by: Option<NodeName>,
}

impl FenceProof {
    /// Expiry time of the proof. `None` if there is no proof.
    pub fn believed_until(&self) -> Option<Time> {
        let proven = self.at.filter(|_| self.verdict == FenceVerdict::Proven)?;
        Some(Time(proven.0.saturating_add(FENCE_PROOF_LIFE_MS)))
    }
}

/// Whether a fence method works. The exit code of an agent is not sufficient proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FenceVerdict {
    /// Never tried with these devices.
    Untried,
    /// The agent failed.
    Failed,
    /// The agent reported success, but no reboot was detected yet.
    Claimed,
    /// The agent reported success or "off", but the node kept running.
    Disproved,
    /// The agent reported success, and the node returned with a new boot ID.
    Proven,
}

/// A completed attempt with one method.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct FenceAttempt {
    pub at: Time,
    pub by: NodeName,
    pub method: String,
    pub attempt: u32,
    pub succeeded: bool,
    /// One entry per device, in order, up to the first failure.
    pub devices: Vec<FenceDeviceRun>,
}

impl FenceAttempt {
    /// Adds the command for a new password to the advice, if the login may have failed.
    pub fn with_password_advice(&self, advice: Sentence) -> Sentence {
        match self.devices.last().filter(|run| run.login_failure().is_some()) {
            Some(run) => with_password_advice(&run.device, advice),
            None => advice,
        }
    }
}

/// `devices`: names, separated by commas.
pub fn with_password_advice(devices: &str, advice: Sentence) -> Sentence {
    sentence!(
        "If the password of {devices} has changed, enter the new one (ccs --setfencedev {word} password=PASSWORD). {advice}",
        devices,
        word = shell_word(devices.replace(", ", ",")),
        advice
    )
}

/// What the error of a fence agent says about its login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginFailure {
    Rejected,
    /// The agent has the same message for a device that does not answer.
    RejectedOrSilent,
}

impl LoginFailure {
    /// The agents of ClusterLabs share a few messages.
    pub fn of(agent: &str, error: &str) -> Option<Self> {
        const REJECTED: [&str; 5] = ["password", "authenticat", "unauthorized", "permission denied", "privileges"];
        let error = error.to_lowercase();
        // A management board has no outlets that could be missing.
        let is_board = fence_target(agent) == Some(FenceTarget::Board);
        if error.contains("connect/login") || (is_board && error.contains("plug status")) {
            return Some(Self::RejectedOrSilent);
        }
        REJECTED.iter().any(|word| error.contains(word)).then_some(Self::Rejected)
    }
}

/// One run of a fence agent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct FenceDeviceRun {
    pub device: String,
    pub agent: String,
    /// Exit code. `None` if the agent timed out or could not be started.
    pub code: Option<i32>,
    /// Last lines of the agent output, with passwords masked.
    pub output: String,
    pub duration_ms: u64,
}

impl FenceDeviceRun {
    /// For a device whose agent is not run.
    pub fn refused(device: &FenceInstance, why: &str) -> Self {
        let agent = device.agent.clone();
        let device = device.device.clone();
        Self { device, agent, code: Some(1), output: why.to_owned(), duration_ms: 0 }
    }

    /// From the errors in the output of an agent that has failed.
    pub fn login_failure(&self) -> Option<LoginFailure> {
        let is_error = |line: &&str| ["ERROR", "Failed", "Unable"].iter().any(|mark| line.contains(mark));
        let errors = Vec::from_iter(self.output.lines().filter(is_error)).join("\n");
        LoginFailure::of(&self.agent, &errors).filter(|_| self.code.is_some_and(|code| code != 0))
    }

    /// Whether the library of fence-agents found nothing to do for `off`.
    pub fn was_already_off(&self) -> bool {
        self.output.contains("Success: Already OFF")
    }

    /// Whether a hypervisor has reported its guest as on, and has not switched it off.
    pub fn left_guest_on(&self) -> bool {
        self.output.contains("Timed out waiting to power OFF")
            && crate::agents::fence_targets::switches_guests(&self.agent)
    }

    /// Whether the device may have found a suspended virtual machine. Switching it on would resume it beside the new
    /// owner of its services.
    pub fn may_be_suspended(&self) -> bool {
        self.was_already_off() && crate::agents::fence_targets::may_resume_guest(&self.agent)
    }
}

/// How the fencing of a node ended.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct FenceOutcome {
    pub at: Time,
    pub how: FenceConfirmationKind,
    /// Whether the node had left the corosync membership when fencing completed.
    pub witnessed_gone: bool,
    /// Whether the node returned with a new boot ID. `None` until it returns.
    pub witnessed_reboot: Option<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "how", rename_all = "kebab-case")]
#[schemars(rename = "FencedHow")]
pub enum FenceConfirmationKind {
    /// By a fence method in cluster.conf.
    Agent { by: NodeName, method: String },
    /// An operator confirmed that the node is off (`fence_ack_manual`).
    Acknowledged { origin: String },
    /// The node rebooted on its own before it was fenced.
    Rebooted,
    /// Assumed to be off because of `clean_start` or `skip_undefined`.
    Assumed,
}
