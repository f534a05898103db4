//! Requests of operators, and their outcomes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{NodeName, RequestId, ServiceName};
use crate::rhel6_text::ResultCode;
use crate::sentence::Text;

/// Requests of operators (rhel6.md#clusvcadm-options). The cluster accepts or refuses a request immediately and
/// reports the outcome later.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "command", rename_all = "kebab-case")]
pub enum Command {
    /// `-e`: start on the given node or, with `by_domain` (`-F`), on the node that the failover domain prefers.
    Enable {
        service: ServiceName,
        on: Option<NodeName>,
        #[serde(default)]
        by_domain: bool,
    },
    /// `-d`.
    Disable { service: ServiceName },
    /// `-s`.
    Stop { service: ServiceName },
    /// `-R`.
    Restart { service: ServiceName },
    /// `-r`.
    Relocate { service: ServiceName, to: Option<NodeName> },
    /// `-M`.
    Migrate { service: ServiceName, to: NodeName },
    /// `-Z`.
    Freeze { service: ServiceName },
    /// `-U`.
    Unfreeze { service: ServiceName },
    /// `-c`.
    Convalesce { service: ServiceName },
    /// `-l`.
    Lock,
    /// `-u`.
    Unlock,
    /// Fence a node.
    Fence { node: NodeName },
    /// `fence_ack_manual`: confirm that a node is off. Refused while the node answers on the network, unless forced.
    AcknowledgeFence {
        node: NodeName,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        force: bool,
    },
    /// Move all services away from the node until `Unstandby`. They return afterwards.
    Standby { node: NodeName },
    /// End standby. Services that moved away return.
    Unstandby { node: NodeName },
    /// Promote the best available copy of the service's database, although acknowledged commits may be lost.
    AcceptLoss { service: ServiceName },
    /// Give up the data that the service's database has had, and start it without data.
    StartEmpty { service: ServiceName },
    /// Make a new copy of the database on the node. Its old data folder is renamed and kept.
    RebuildCopy { service: ServiceName, node: NodeName },
    /// Delete the data of the database on the node, whatever it is, and make a new copy.
    DiscardData { service: ServiceName, node: NodeName },
}

impl Command {
    /// Migrates a virtual machine, and relocates any other service.
    pub fn move_to(service: ServiceName, to: NodeName) -> Self {
        if service.as_str().starts_with("vm:") {
            Self::Migrate { service, to }
        } else {
            Self::Relocate { service, to: Some(to) }
        }
    }

    /// The service of the request, if any.
    pub fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::Enable { service, .. }
            | Self::Disable { service }
            | Self::Stop { service }
            | Self::Restart { service }
            | Self::Relocate { service, .. }
            | Self::Migrate { service, .. }
            | Self::Freeze { service }
            | Self::Unfreeze { service }
            | Self::AcceptLoss { service }
            | Self::StartEmpty { service }
            | Self::RebuildCopy { service, .. }
            | Self::DiscardData { service, .. }
            | Self::Convalesce { service } => Some(service),
            Self::Lock
            | Self::Unlock
            | Self::Fence { .. }
            | Self::AcknowledgeFence { .. }
            | Self::Standby { .. }
            | Self::Unstandby { .. } => None,
        }
    }

    /// Like `service`, to change it.
    pub fn service_mut(&mut self) -> Option<&mut ServiceName> {
        match self {
            Self::Enable { service, .. }
            | Self::Disable { service }
            | Self::Stop { service }
            | Self::Restart { service }
            | Self::Relocate { service, .. }
            | Self::Migrate { service, .. }
            | Self::Freeze { service }
            | Self::Unfreeze { service }
            | Self::AcceptLoss { service }
            | Self::StartEmpty { service }
            | Self::RebuildCopy { service, .. }
            | Self::DiscardData { service, .. }
            | Self::Convalesce { service } => Some(service),
            _ => None,
        }
    }

    /// The verb of `clusvcadm`.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Enable { .. } => "enable",
            Self::Disable { .. } => "disable",
            Self::Stop { .. } => "stop",
            Self::Restart { .. } => "restart",
            Self::Relocate { .. } => "relocate",
            Self::Migrate { .. } => "migrate",
            Self::Freeze { .. } => "freeze",
            Self::Unfreeze { .. } => "unfreeze",
            Self::Convalesce { .. } => "convalesce",
            Self::Lock => "lock",
            Self::Unlock => "unlock",
            Self::Fence { .. } => "fence",
            Self::AcknowledgeFence { .. } => "acknowledge-fence",
            Self::Standby { .. } => "standby",
            Self::Unstandby { .. } => "unstandby",
            Self::AcceptLoss { .. } => "accept-loss",
            Self::StartEmpty { .. } => "start-empty",
            Self::RebuildCopy { .. } => "rebuild-copy",
            Self::DiscardData { .. } => "discard-data",
        }
    }
}

/// A command with its request ID and origin.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Request {
    pub id: RequestId,
    pub command: Command,
    /// User and host, for the log: `root@node1`, `admin via luci`.
    pub origin: String,
}

/// The immediate answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "answer", rename_all = "kebab-case")]
pub enum Answer {
    Accepted,
    Refused(Refusal),
}

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Refusal {
    pub code: ResultCode,
    /// Cause and solution, in addition to the text of the code.
    #[serde(flatten)]
    pub text: Text,
}

/// Result of an accepted request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Outcome {
    pub code: ResultCode,
    /// The node on which the service runs afterwards.
    pub owner: Option<NodeName>,
    pub text: String,
}
