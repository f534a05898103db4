//! Nodes whose release is too old: it is unsupported, or lacks a feature that cluster.conf uses (`model::feature`).
//! This node never shares a state with such a node (decisions.md#a-release-works-only-with-its-predecessor).

use model::conf::types::Conf;
use model::feature::{Feature, OLDEST_PROTOCOL};
use model::ids::{NodeId, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, FactKind, Subject};

use crate::engine::membership::progress::ReleaseConflict;
use crate::engine::{Engine, EngineOutput};
use crate::event::Action;
use crate::message::{Hello, Message};
use crate::runner::ServicesToKeep;
use crate::state::features::too_old;
use crate::state::replicated::ReplicatedState;
use crate::types::ConfText;

/// The newest cluster.conf on the disks of these nodes.
pub(super) fn newest_conf<'a>(hellos: impl Iterator<Item = &'a Hello>) -> Option<ConfText> {
    let confs = hellos.filter_map(|hello| Some((hello.conf.as_ref()?, hello.withheld_conf.as_ref())));
    let (conf, withheld) = confs.max_by_key(|(conf, _)| (conf.version, &conf.digest))?;
    Some(ConfText { text: withheld.unwrap_or(&conf.text).clone(), ..conf.clone() })
}

/// Whether the hello asks to join for an unsupported node, and a member of the previous release may admit it. This
/// node cannot compute the state that such a member has afterwards.
pub(super) fn may_admit_unsupported(state: &ReplicatedState, hello: &Hello) -> bool {
    hello.protocol < OLDEST_PROTOCOL && hello.state.is_none() && !state.supports(Feature::UnsupportedNodes)
}

impl Engine {
    /// Whether this node will apply every message to the state as its members do.
    pub(super) fn can_follow(&self, state: &ReplicatedState, conf: &Conf) -> bool {
        state.too_old_member(conf).is_none()
            && !self.joining.hellos.values().any(|hello| may_admit_unsupported(state, hello))
    }

    /// Leaves the cluster to members that work with a node that is too old for this one. This node stops its services
    /// and has no state. It repeats its hello, from which the members learn when they can recover each service.
    pub(super) fn step_aside(&mut self, now: Time, out: &mut EngineOutput) {
        if self.joining.attempt.conflict.replace(ReleaseConflict::SteppedAside) == Some(ReleaseConflict::SteppedAside) {
            return;
        }
        let node = self.name_of(self.me);
        let text = sentence!(
            "{node} cannot be a member together with a node whose release is too old, so it is stopping its services",
            node
        );
        self.discard_state(now, text, ServicesToKeep::Nothing, out);
        for node in self.joining.hellos.keys().copied().collect::<Vec<_>>() {
            self.log_too_old(now, node, out);
        }
    }

    /// Why a node that has sent a hello cannot become a member together with this one.
    pub(crate) fn release_alarm(&self, node: NodeId) -> Option<Alarm> {
        let hello = self.joining.hellos.get(&node).filter(|hello| hello.protocol < self.protocol)?;
        let (cause, remedy) = too_old(self.conf()?, node, hello.protocol)?;
        Some(Alarm::new(AlarmKind::ReleaseTooOld, cause, remedy, self.view_at))
    }

    /// If a node was not admitted because of its release: reports that to the node, and in the log of every member.
    pub(super) fn report_too_old(&mut self, now: Time, node: NodeId, protocol: u8, out: &mut EngineOutput) {
        let is_coordinator = self.replicated().and_then(ReplicatedState::coordinator) == Some(self.me);
        if is_coordinator && protocol < OLDEST_PROTOCOL {
            out.multicast(Message::ReleaseUnsupported { node });
        } else if is_coordinator && self.release_alarm(node).is_some() {
            out.multicast(Message::UpgradeRequired { node });
        }
        self.log_too_old(now, node, out);
    }

    fn log_too_old(&mut self, now: Time, node: NodeId, out: &mut EngineOutput) {
        let Some(Alarm { cause, remedy, .. }) = self.release_alarm(node) else { return };
        let text = sentence!("{cause}; {remedy}", cause, remedy);
        self.publish(now, out, Subject::Node(self.name_of(node)), FactKind::ConfRefused, text);
    }

    /// Members of a newer release have turned this node away.
    pub(super) fn handle_upgrade_required(&mut self, now: Time, out: &mut EngineOutput) {
        if self.joining.attempt.conflict.is_none() {
            self.joining.attempt.conflict = Some(ReleaseConflict::TurnedAway);
            let text =
                sentence!("this node cannot join: cluster.conf uses features of a newer release; upgrade this node");
            self.publish(now, out, Subject::Node(self.name_of(self.me)), FactKind::ConfRefused, text);
        }
    }

    /// Saves an offered configuration, unless there is a reason to refuse it. A member of the previous release may not
    /// know that reason, so the offer can be dropped on all members alike only as one that a member cannot save.
    pub(crate) fn store_offer(
        &mut self,
        refusal: Option<(Sentence, Sentence)>,
        conf: ConfText,
        out: &mut EngineOutput,
    ) {
        match refusal {
            // It saves a version when that is active, so it can neither delay nor reject one.
            _ if self.is_voter => {}
            Some((cause, remedy)) => {
                let failed = Some(format!("{cause}; {remedy}"));
                out.multicast(Message::ConfStored { version: conf.version, digest: conf.digest, failed });
            }
            None => {
                self.storing = Some(conf.clone());
                out.actions.push(Action::StoreConf { conf });
            }
        }
    }
}
