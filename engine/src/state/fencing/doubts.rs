//! Fence methods that are in doubt: when the members still use them, and what the administrator can do
//! (decisions.md#disproved-fence-methods).

use model::conf::types::{Conf, FenceMethod};
use model::ids::{NodeId, NodeName, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, AlarmTopic, FenceVerdict};

use crate::state::replicated::ReplicatedState;
use crate::types::{Doubt, DoubtCause};

/// Why a fence method is not used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MethodSkipReason {
    pub why: Sentence,
    /// An operator may run it against a member, to prove it.
    pub may_test: bool,
}

impl ReplicatedState {
    pub(crate) fn doubt(&self, node: NodeId, method: &FenceMethod) -> Option<Doubt> {
        let found = self.doubts.get(&node).and_then(|doubts| doubts.get(&method.target())).cloned();
        found.or_else(|| {
            let needs_test = method.is_watchdog() && self.watchdogs.get(&node)?.device.needs_test;
            let at = self.formed_at;
            let by = NodeName::default();
            (needs_test && !self.is_proven(node, method)).then_some(Doubt {
                at,
                by,
                cause: DoubtCause::UntestedWatchdog,
            })
        })
    }

    pub(crate) fn is_proven(&self, node: NodeId, method: &FenceMethod) -> bool {
        let proof = self.proofs.get(&node).and_then(|proofs| proofs.get(&method.name));
        proof.is_some_and(|proof| proof.verdict == FenceVerdict::Proven)
    }

    /// Whether a success of the method means nothing.
    pub(crate) fn is_disproved(&self, node: NodeId, method: &FenceMethod) -> bool {
        self.doubt(node, method).is_some_and(|doubt| doubt.cause.is_disproof())
    }

    /// Whether the cluster runs the method to fence the node now.
    pub(crate) fn may_use(&self, conf: &Conf, node: NodeId, method: &FenceMethod) -> bool {
        self.doubt(node, method).is_none_or(|doubt| doubt.allows_use(conf, self.is_fenced_as_test(node)))
    }

    pub(crate) fn is_fenced_as_test(&self, node: NodeId) -> bool {
        self.lost.get(&node).is_some_and(|lost| lost.ordered)
    }

    /// Whether the services of a lost node wait for its reboot after this method has reported success. A test of a
    /// node without services has nothing to wait for.
    pub(crate) fn needs_witness(&self, conf: &Conf, node: NodeId, method: &str) -> bool {
        let is_disproved = method_named(conf, node, method).is_some_and(|method| self.is_disproved(node, method));
        let is_harmless = self.is_fenced_as_test(node) && self.owes(node).is_none();
        conf.fence_daemon.require_witness || (is_disproved && !is_harmless)
    }
}

pub(crate) fn method_named<'a>(conf: &'a Conf, node: NodeId, name: &str) -> Option<&'a FenceMethod> {
    conf.node_by_id(node)?.methods.iter().find(|method| method.name == name)
}

impl Doubt {
    /// A disproved method does not run, because it may switch off another machine. `require_witness` believes no method
    /// anyway, and retries one that had no effect.
    pub(crate) fn allows_use(&self, conf: &Conf, is_test: bool) -> bool {
        match self.cause {
            DoubtCause::OtherBoard | DoubtCause::FencerWentDown => true,
            DoubtCause::NoReboot => is_test || conf.fence_daemon.require_witness,
            DoubtCause::UntestedWatchdog | DoubtCause::ReportsOff => is_test,
            DoubtCause::OwnBoard => false,
        }
    }

    pub(crate) fn sentence(&self, node: &NodeName, method: &FenceMethod) -> Sentence {
        let by = &self.by;
        let devices = method.device_list();
        let is_sbd = method.depends_on_sbd();
        let method = &method.name;
        let why = match self.cause {
            DoubtCause::OtherBoard => {
                sentence!("the address configured for {devices} does not belong to the BMC of {node}", devices, node)
            }
            DoubtCause::FencerWentDown => {
                sentence!("{by} went down while it was using this method to fence another node", by)
            }
            DoubtCause::STOPPED_SBD if is_sbd => sentence!("sbd is stopped or has no watchdog"),
            DoubtCause::UntestedWatchdog => {
                sentence!(
                    "this virtual machine's built-in watchdog is untested, and such watchdogs often fail to reset \
                     the machine"
                )
            }
            DoubtCause::NoReboot => sentence!("{devices} reported success, but {node} kept running", devices, node),
            DoubtCause::ReportsOff => sentence!("{devices} reported {node} as off while it was running", devices, node),
            DoubtCause::OwnBoard => {
                sentence!("the address configured for {devices} belongs to the BMC of {by}", devices, by)
            }
        };
        if self.cause.is_disproof() {
            sentence!("The cluster does not rely on fence method {method} of {node}: {why}", method, node, why)
        } else {
            sentence!("Fence method {method} of {node} may switch off the wrong machine: {why}", method, node, why)
        }
    }

    /// `host`: another node, which can run the test.
    pub(crate) fn alarm(&self, node: &NodeName, method: &FenceMethod, host: &NodeName) -> Alarm {
        let devices = method.device_list();
        let (advice, command) = match self.cause {
            DoubtCause::OwnBoard => (
                sentence!(
                    "Correct the address of {devices} in the cluster configuration. If the mistake is in DNS \
                         or in the BMC settings, correct it there and then run on {host}:",
                    devices,
                    host = self.by
                ),
                "systemctl reload rgmanager".to_owned(),
            ),
            DoubtCause::STOPPED_SBD if method.depends_on_sbd() => {
                (sentence!("Run on {host}:", host = node), "systemctl enable --now sbd".to_owned())
            }
            _ if method.is_watchdog() => (
                sentence!(
                    "Test the watchdog, and add a different one if {node} fails the test. The test resets \
                         {node}; to start it, run on {host}:",
                    node,
                    host
                ),
                format!("fence_node -w {node}"),
            ),
            _ => (
                sentence!(
                    "Check the address, plug number and cabling of {devices}, then test fencing. The test \
                         reboots {node}; to start it, run on {host}:",
                    devices,
                    node,
                    host
                ),
                format!("fence_node {node}"),
            ),
        };
        Alarm::new(AlarmKind::FenceMethod, self.sentence(node, method), Alarm::remedy_with(advice, command), self.at)
            .about(AlarmTopic::FenceMethod { method: method.name.clone() })
    }

    pub(crate) fn new(at: Time, by: NodeName, cause: DoubtCause) -> Self {
        Self { at, by, cause }
    }
}
