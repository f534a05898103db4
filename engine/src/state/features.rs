//! Which features the members support (`model::feature`), and which ones the cluster cannot do without.

use model::conf::types::Conf;
use model::feature::{self, Feature, OLDEST_PROTOCOL, OLDEST_RELEASE};
use model::ids::NodeId;
use model::sentence;
use model::sentence::Sentence;

use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    /// Whether every member supports the feature.
    pub fn supports(&self, feature: Feature) -> bool {
        feature.is_in(self.protocol())
    }

    /// Whether the members turn away a node with this protocol. A member of the previous release would admit it, so
    /// they do not while they have one.
    pub(crate) fn refuses_release(&self, conf: &Conf, protocol: u8) -> bool {
        if protocol >= feature::PROTOCOL || !self.supports(Feature::UnsupportedNodes) {
            return false;
        }
        let offered = self.offer.as_ref().and_then(|offer| model::conf::load_view(&offer.conf.text));
        offered.iter().chain([conf]).any(|conf| !feature::can_run(conf, protocol))
    }

    /// If the release of a member is too old for the configuration: the reason, and what to do.
    pub(crate) fn too_old_member(&self, conf: &Conf) -> Option<(Sentence, Sentence)> {
        let (&node, member) = self.members.iter().min_by_key(|(_, member)| member.protocol)?;
        too_old(conf, node, member.protocol)
    }
}

/// If the release of a node is too old for this one or for the configuration: the reason, and what to do.
pub(crate) fn too_old(conf: &Conf, node: NodeId, protocol: u8) -> Option<(Sentence, Sentence)> {
    let node = node_name(conf, node);
    if protocol < OLDEST_PROTOCOL {
        let release = OLDEST_RELEASE;
        return Some((
            sentence!(
                "{node} runs a release before {release}, which cannot work together with this release",
                node,
                release
            ),
            sentence!("upgrade {node} to {release} first, or stop rgmanager there", node, release),
        ));
    }
    let attribute = feature::missing(conf, protocol)?.attribute;
    Some((
        sentence!("{node} runs an older release, which does not support the attribute {attribute}", node, attribute),
        sentence!("upgrade {node}, then run there: systemctl reload rgmanager", node),
    ))
}
