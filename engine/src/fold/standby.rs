//! Standby in the shared state. A service that is moved away for standby records its original node.
//!
//! Standby is an administrator's intent: it persists across restarts of the daemon and of the whole cluster.

use model::conf::types::Conf;
use model::feature::Feature;
use model::ids::{NodeId, ServiceName, Time};
use model::sentence;
use model::status::{FactKind, FactSeverity, Reason, Subject};

use crate::fold::step::FoldEffects;
use crate::state::placement::{eligible_nodes, is_no_worse};
use crate::state::record::ServiceRecord;
use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    /// An operator put the node in standby, or ended standby.
    pub(crate) fn fold_standby(
        &mut self,
        at: Time,
        conf: &Conf,
        id: NodeId,
        standby: bool,
        reason: Reason,
        folded: &mut FoldEffects,
    ) {
        let changed = if standby { self.standby.insert(id) } else { self.standby.remove(&id) };
        if !changed {
            return;
        }
        self.intents_changed += 1;
        if !standby {
            // Services whose failover domain prefers the node may move there, as if it had just joined.
            self.joins += 1;
            let joins = self.joins;
            if let Some(member) = self.members.get_mut(&id).filter(|member| member.clean) {
                member.joined = joins;
            }
        }
        self.unpark();
        if !standby {
            self.note_newcomer(conf, id);
            self.forget_worse_homes(conf, id);
        }
        let name = node_name(conf, id);
        let text = if standby {
            sentence!("{name} is in standby; its services move to other nodes", name)
        } else {
            sentence!("{name} is online again; services moved away for standby will return", name)
        };
        folded.fact(at, Subject::Node(name), FactSeverity::Info, FactKind::NodeStandby, text, Some(reason));
    }

    /// A new node may get the ID of a deleted one, and must not attract the services that have left that one. The ID
    /// can be missing in `before` if the node was deleted beside a member of the previous release.
    pub(crate) fn forget_deleted_homes(&mut self, before: &Conf, conf: &Conf) {
        if !self.supports(Feature::DeletedHomes) {
            return;
        }
        let is_deleted = |home| before.node_by_id(home).is_none() || conf.node_by_id(home).is_none();
        for name in self.services.select(|_, record| record.moves.home.is_some_and(is_deleted)) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.moves.home = None;
            }
        }
    }

    /// A service that has found a better node stays there, even if its domain changes later.
    fn forget_worse_homes(&mut self, conf: &Conf, home: NodeId) {
        let eligible_nodes = eligible_nodes(self);
        let is_worse = |name: &ServiceName, record: &ServiceRecord| {
            let placed = conf.service(name).zip(record.owner).filter(|_| record.moves.home == Some(home));
            placed.is_some_and(|(service, owner)| !is_no_worse(conf, service, home, owner, &eligible_nodes))
        };
        for name in self.services.select(is_worse) {
            if let Some(mut record) = self.services.get_mut(&name) {
                record.moves.home = None;
            }
        }
    }
}
