//! Which features the members support (`model::feature`), and which ones the cluster cannot do without.

use model::conf::types::Conf;
use model::feature::{self, Feature};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;

use crate::state::replicated::{ReplicatedState, node_name};

impl ReplicatedState {
    /// Whether every member supports the feature.
    pub fn supports(&self, feature: Feature) -> bool {
        feature.is_in(self.protocol())
    }

    /// A feature that a node with this protocol lacks to join. Older members admit every node, so nothing is lacking
    /// while one of them is a member.
    pub(crate) fn lacks(&self, conf: &Conf, protocol: u8) -> Option<Feature> {
        if protocol >= feature::PROTOCOL || !self.supports(Feature::UpgradeRequired) {
            return None;
        }
        let offered = self.offer.as_ref().and_then(|offer| model::conf::load_view(&offer.conf.text));
        let configured = offered.iter().chain([conf]).find_map(|conf| feature::missing(conf, protocol));
        // Copies outlast the configuration that had them.
        let is_stopping = self.services.values().any(|record| record.copies.stopping_on().is_some());
        let stopping = Some(Feature::Copies).filter(|feature| is_stopping && !feature.is_in(protocol));
        configured.map(|requirement| requirement.feature).or(stopping)
    }

    /// If a member would misread the configuration: the reason, and what to do.
    pub(crate) fn too_old_member(&self, conf: &Conf) -> Option<(Sentence, Sentence)> {
        let (&node, member) = self.members.iter().min_by_key(|(_, member)| member.protocol)?;
        Some(too_old(&node_name(conf, node), feature::missing(conf, member.protocol)?.attribute))
    }
}

pub(crate) fn too_old(node: &NodeName, attribute: &str) -> (Sentence, Sentence) {
    (
        sentence!("{node} runs an older release, which does not support the attribute {attribute}", node, attribute),
        sentence!("upgrade {node}, then run there: systemctl reload rgmanager", node),
    )
}
