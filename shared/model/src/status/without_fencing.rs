//! Why a service with `require_fencing="0"` fails over, or does not.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeName;
use crate::sentence;
use crate::sentence::Sentence;

/// What the nodes have found out about the addresses of the service. It concerns the node that the reason names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AddressReason {
    /// The lost owner no longer answers.
    OwnerSilent,
    /// The kernel of the lost owner answers, but a client check fails.
    OwnerHangs,
    /// The node ran the service too, and had the better claim.
    Yielded,
    /// The lost node is being probed.
    Probing,
    /// The lost node answers or claims the addresses, so the service stays there.
    StillAnswers,
    /// The link of an address is down or dead on the node, or the node has none.
    NoCarrier,
    /// No other machine answers the node, so it waits a moment before it takes the service.
    NoTargets,
    /// The node got no answers from the owner while both were members, so silence proves nothing.
    OwnerNotHeard,
}

/// A clause that can follow "because".
pub fn unanswered(node: &NodeName) -> Sentence {
    sentence!("{node} gets no answer from other machines on the network of the floating IP", node)
}

impl AddressReason {
    /// What to do if this keeps a node from telling whether the owner has failed.
    pub fn remedy(self, node: &NodeName) -> Option<Sentence> {
        match self {
            Self::NoCarrier => Some(sentence!("Check the cable and the network interface of {node}.", node)),
            Self::NoTargets => Some(sentence!("Check the network of {node}.", node)),
            Self::OwnerNotHeard => Some(sentence!(
                "Connect the nodes to one network segment without port isolation. If that is not possible, set up fencing."
            )),
            Self::OwnerSilent | Self::OwnerHangs | Self::Yielded | Self::Probing | Self::StillAnswers => None,
        }
    }

    /// A clause that can follow "because".
    pub fn sentence(self, node: &NodeName) -> Sentence {
        match self {
            Self::OwnerSilent => sentence!("{node} stopped responding and no longer answers for the floating IP", node),
            Self::OwnerHangs => sentence!("{node} stopped responding and no longer serves clients", node),
            Self::Yielded => sentence!("{node} is also running the service and takes precedence", node),
            Self::Probing => {
                sentence!("the cluster is checking whether {node} still answers for the floating IP", node)
            }
            Self::StillAnswers => {
                sentence!("{node} is cut off from the cluster, but still holds the floating IP", node)
            }
            Self::NoCarrier => sentence!("{node} has no working link to the network of the floating IP", node),
            Self::NoTargets => unanswered(node),
            Self::OwnerNotHeard => sentence!(
                "{node} receives no ARP or IPv6 neighbor replies from the node that runs the service, so it \
                     cannot detect when that node fails",
                node
            ),
        }
    }
}
