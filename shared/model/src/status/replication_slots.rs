//! The replication slots that outside replicas and logical consumers have on a PostgreSQL database, and which of them a
//! move of the primary would lose. The refusal of a move, the problem and the policy all use this comparison.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ClusterStatus, Command, CopyFigures, CopyRole, DatabaseStatus, ServiceStatus};
use crate::ids::{NodeName, ServiceName};
use crate::rhel6_text::shell_word;
use crate::sentence;
use crate::sentence::Sentence;

/// What one instance has, without the slots of the cluster's own replicas.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "role", rename_all = "kebab-case")]
pub enum ReplicationSlots {
    Primary {
        slots: Vec<ReplicationSlot>,
        /// The slots of the previous primary that did not reach this one.
        lost: Vec<String>,
    },
    Replica {
        /// The slots that clients could use after a promotion.
        slots: Vec<ReplicationSlot>,
        /// Logical slots from its time as the primary, which the present primary does not have.
        left_behind: Vec<String>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ReplicationSlot {
    pub name: String,
    pub kind: SlotKind,
    /// For a physical slot that reserves WAL: the start of the oldest WAL file that it needs on the primary, or that a
    /// replica has.
    pub wal_from: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum SlotKind {
    Physical,
    /// A logical slot that PostgreSQL can synchronize, which it does from version 17 on.
    SynchronizedLogical,
    /// A logical slot that no replica can get.
    LocalLogical,
}

/// The slots that the primary would lose if it moved to a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlotLoss<'a> {
    pub node: &'a NodeName,
    pub slots: Vec<&'a ReplicationSlot>,
}

impl SlotLoss<'_> {
    pub fn names(&self) -> String {
        Vec::from_iter(self.slots.iter().map(|slot| slot.name.as_str())).join(", ")
    }

    /// Whether waiting cannot help.
    pub fn is_lasting(&self) -> bool {
        self.slots.iter().any(|slot| slot.kind == SlotKind::LocalLogical)
    }

    pub fn cause(&self) -> Sentence {
        let node = self.node;
        let slots = self.names();
        match self.is_lasting() {
            true => sentence!(
                "{node} does not have the replication slots {slots}; PostgreSQL copies logical slots only from \
                 version 17 on",
                node,
                slots
            ),
            false => sentence!("{node} does not have a usable copy of the replication slots {slots} yet", node, slots),
        }
    }
}

impl CopyFigures {
    /// The slots of this primary that the replica could not serve.
    pub fn slots_missing_on(&self, replica: &Self) -> Vec<&ReplicationSlot> {
        // A primary that was promoted a moment ago still reports as a replica.
        let Some(ReplicationSlots::Primary { slots, .. } | ReplicationSlots::Replica { slots, .. }) = &self.slots
        else {
            return Vec::new();
        };
        let copies = match &replica.slots {
            Some(ReplicationSlots::Replica { slots, .. }) => slots.as_slice(),
            _ => &[],
        };
        let serves = |copy: &ReplicationSlot, slot: &ReplicationSlot| {
            let has_wal = slot.wal_from.is_none_or(|needed| copy.wal_from.is_some_and(|oldest| oldest <= needed));
            copy.name == slot.name && copy.kind == slot.kind && has_wal
        };
        slots.iter().filter(|slot| !copies.iter().any(|copy| serves(copy, slot))).collect()
    }
}

impl DatabaseStatus {
    /// The slots of the primary, once it has reported them.
    pub fn primary_slots(&self) -> Option<&[ReplicationSlot]> {
        match &self.copy(self.primary.as_ref()?)?.figures.slots {
            Some(ReplicationSlots::Primary { slots, .. }) => Some(slots),
            _ => None,
        }
    }

    /// One entry for each running replica that lacks slots of the primary.
    pub fn slot_losses(&self) -> impl Iterator<Item = SlotLoss<'_>> {
        let primary = self.primary.as_ref().and_then(|node| self.copy(node));
        let replicas = self.copies.iter().filter(|copy| {
            copy.role != CopyRole::Primary
                && (copy.can_take_over || matches!(copy.role, CopyRole::Streaming | CopyRole::CatchingUp))
        });
        let losses = replicas.filter_map(move |copy| {
            Some(SlotLoss { node: &copy.node, slots: primary?.figures.slots_missing_on(&copy.figures) })
        });
        losses.filter(|loss| !loss.slots.is_empty())
    }
}

/// The key under which an administrator accepts the loss.
pub fn lost_slots_key(service: &ServiceName) -> String {
    format!("failover/{service}/lost-slots")
}

impl ClusterStatus {
    /// The losses of a service, unless an administrator has accepted them.
    pub fn open_slot_losses<'a>(&self, service: &'a ServiceStatus) -> impl Iterator<Item = SlotLoss<'a>> + use<'a> {
        let key = lost_slots_key(&service.name);
        let is_accepted = self.evidence.iter().flat_map(|it| &it.accepted).any(|risk| risk.key == key);
        service.database.as_deref().filter(|_| !is_accepted).into_iter().flat_map(DatabaseStatus::slot_losses)
    }

    /// Why an operator's request must not move a primary. A request without a target could choose any replica.
    pub fn slot_refusal(&self, command: &Command) -> Option<Sentence> {
        self.services.iter().filter(|service| !service.frozen).find_map(|service| {
            let target = match command {
                Command::Relocate { service: name, to } if *name == service.name => to.as_ref(),
                Command::Standby { node } if service.owner.as_ref() == Some(node) => None,
                _ => return None,
            };
            let loss = self.open_slot_losses(service).find(|loss| target.is_none_or(|node| node == loss.node))?;
            Some(sentence!(
                "a switchover of {name} would cut off clients that replicate from it: {cause}. To accept that, \
                 first run: clusvcadm --accept-risk {key} --reason TEXT",
                name = service.name.bare(),
                cause = loss.cause(),
                key = shell_word(lost_slots_key(&service.name))
            ))
        })
    }
}
