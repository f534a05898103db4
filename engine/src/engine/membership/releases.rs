//! Nodes whose release lacks a feature that cluster.conf uses (`model::feature`). Such a node would misread the
//! configuration, so the configuration is refused while the node is a member, and the node cannot join afterwards.

use model::conf::types::Conf;
use model::feature::{self, Feature};
use model::ids::{NodeId, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, FactKind, Subject};

use crate::engine::{Engine, EngineOutput};
use crate::event::Action;
use crate::message::{Hello, Message};
use crate::state::features::too_old;
use crate::state::replicated::ReplicatedState;
use crate::types::ConfText;

impl Engine {
    /// The `conf` and the `withheld_conf` of this node's hello.
    pub(crate) fn conf_for_hello(&self) -> (Option<ConfText>, Option<String>) {
        let mut conf = self.disk.clone();
        let unguarded = Feature::UpgradeRequired.since() - 1;
        let is_misread = self.disk_conf.as_ref().is_some_and(|conf| feature::missing(conf, unguarded).is_some());
        let withholds = is_misread && Feature::UpgradeRequired.is_in(self.protocol);
        let withheld = conf.as_mut().filter(|_| withholds).map(|conf| std::mem::take(&mut conf.text));
        (conf, withheld)
    }

    /// The newest cluster.conf on the disks of these nodes.
    pub(crate) fn newest_conf<'a>(&self, hellos: impl Iterator<Item = &'a Hello>) -> Option<ConfText> {
        let confs = hellos.filter_map(|hello| Some((hello.conf.as_ref()?, hello.withheld_conf.as_ref())));
        let (conf, withheld) = confs.max_by_key(|(conf, _)| (conf.version, &conf.digest))?;
        let text = withheld.filter(|_| Feature::UpgradeRequired.is_in(self.protocol)).unwrap_or(&conf.text);
        Some(ConfText { text: text.clone(), ..conf.clone() })
    }

    /// Why a node that has sent a hello cannot become a member together with this one.
    pub(crate) fn release_alarm(&self, node: NodeId) -> Option<Alarm> {
        let hello = self.joining.hellos.get(&node).filter(|hello| hello.protocol < self.protocol)?;
        let attribute = feature::missing(self.conf()?, hello.protocol)?.attribute;
        let (cause, remedy) = too_old(&self.name_of(node), attribute);
        Some(Alarm::new(AlarmKind::ReleaseTooOld, cause, remedy, self.view_at))
    }

    /// Reports that a node was not admitted because of its release: once in the log of every member, and to the node
    /// itself after every hello.
    pub(crate) fn report_too_old(&mut self, now: Time, node: NodeId, is_first_hello: bool, out: &mut EngineOutput) {
        let Some(Alarm { cause, remedy, .. }) = self.release_alarm(node) else { return };
        if self.replicated().and_then(ReplicatedState::coordinator) == Some(self.me) {
            out.multicast(Message::UpgradeRequired { node });
        }
        if is_first_hello {
            let text = sentence!("{cause}; {remedy}", cause, remedy);
            self.publish(now, out, Subject::Node(self.name_of(node)), FactKind::ConfRefused, text);
        }
    }

    /// The members have turned this node away.
    pub(crate) fn handle_upgrade_required(&mut self, now: Time, out: &mut EngineOutput) {
        if !std::mem::replace(&mut self.joining.is_turned_away, true) {
            let text =
                sentence!("this node cannot join: cluster.conf uses features of a newer release; upgrade this node");
            self.publish(now, out, Subject::Node(self.name_of(self.me)), FactKind::ConfRefused, text);
        }
    }

    /// Whether this node can use a state. Released members form a cluster even with a configuration that they misread,
    /// if it was copied to their own disk; this node would then apply the same messages differently.
    pub(crate) fn can_follow(
        &mut self,
        now: Time,
        state: &ReplicatedState,
        conf: &Conf,
        out: &mut EngineOutput,
    ) -> bool {
        let Some((cause, remedy)) = state.too_old_member(conf) else { return true };
        if !std::mem::replace(&mut self.joining.is_turned_away, true) {
            let text = sentence!("{cause}; {remedy}", cause, remedy);
            self.publish(now, out, Subject::Cluster, FactKind::ConfRefused, text);
        }
        false
    }

    /// Saves an offered configuration, unless a member would misread it. That member takes every offer, so the offer
    /// can be dropped on all members alike only as one that a member cannot save.
    pub(crate) fn store_offer(
        &mut self,
        state_lacks: Option<(Sentence, Sentence)>,
        conf: ConfText,
        out: &mut EngineOutput,
    ) {
        match state_lacks.filter(|_| Feature::UpgradeRequired.is_in(self.protocol)) {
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
