//! The voter joins and leaves. Neither changes anything for a service.

use model::conf::types::Conf;
use model::ids::{NodeId, Time};
use model::sentence;
use model::status::{FactKind, FactSeverity, Subject};

use crate::fold::step::FoldEffects;
use crate::message::Hello;
use crate::state::replicated::{ReplicatedState, Voter, node_name};

impl ReplicatedState {
    /// Returns whether it is admitted. A machine that cluster.conf does not name as the voter is not.
    pub(super) fn admit_voter(&mut self, conf: &Conf, id: NodeId, hello: &Hello, folded: &mut FoldEffects) -> bool {
        if !conf.is_voter(id) {
            return false;
        }
        self.forget_database_reports(conf, id);
        let voter = Voter { id, incarnation: hello.incarnation, boot: hello.boot.clone() };
        if self.voter.replace(voter).is_none() {
            let name = node_name(conf, id);
            let text = sentence!("The voter {name} joined the cluster", name);
            folded.fact(hello.at, Subject::Node(name), FactSeverity::Info, FactKind::NodeJoined, text, None);
        }
        true
    }

    /// It counts as absent, and never as off: it may only be paused.
    pub(super) fn note_voter_departure(&mut self, at: Time, conf: &Conf, left: &[NodeId], folded: &mut FoldEffects) {
        let Some(voter) = self.voter.take_if(|voter| left.contains(&voter.id)) else { return };
        let name = node_name(conf, voter.id);
        let text = sentence!("The voter {name} left the cluster; it needs no fencing", name);
        folded.fact(at, Subject::Node(name), FactSeverity::Warning, FactKind::NodeLeft, text, None);
    }
}
