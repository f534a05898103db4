//! Which services can migrate, and where to.

use model::conf::types::{Conf, Service};
use model::ids::NodeId;
use model::rhel6_text::ResultCode;
use model::sentence;
use model::sentence::Sentence;

use crate::state::placement::{Load, eligible_nodes};
use crate::state::replicated::{ReplicatedState, node_name};

/// Only a virtual machine without other resources can migrate.
pub(crate) fn can_migrate(service: &Service) -> bool {
    matches!(&service.tree[..], [only] if only.kind == "vm" && only.children.is_empty())
}

impl ReplicatedState {
    /// Why a running service cannot migrate to the node now; `None`: it can.
    pub(crate) fn refuse_migration(
        &self,
        conf: &Conf,
        service: &Service,
        to: NodeId,
    ) -> Option<(ResultCode, Sentence)> {
        let name = node_name(conf, to);
        let eligible_nodes = eligible_nodes(self);
        if !eligible_nodes.contains(&to) {
            return Some((
                ResultCode::NodeDead,
                sentence!("{name} cannot run services now; check its status with clustat", name),
            ));
        }
        let veto = Load::of(self, conf).veto(to, service)?;
        Some((ResultCode::Dependency, veto.sentence(&name)))
    }
}
