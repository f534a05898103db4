//! What the first configuration of a cluster can have beside its nodes: a second link, and timeouts.

use std::collections::BTreeMap;

use model::conf::edit::{AttributeChanges, Edit};
use model::conf::{Document, view};
use model::ids::NodeName;
use model::sentence;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::app::FieldError;

/// Absent values keep their defaults.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Timeouts {
    /// A node that is silent for this long has failed. Default: 3000.
    pub token_ms: Option<u32>,
    /// How long the other nodes wait for each other before they form a new membership.
    pub consensus_ms: Option<u32>,
    /// The delay before a failed node is fenced.
    pub post_fail_delay_s: Option<u32>,
    /// The delay before a node is fenced that has not joined when the cluster starts.
    pub post_join_delay_s: Option<u32>,
}

/// The settings of a new cluster.
#[derive(Debug, Clone, Default)]
pub struct Setup {
    /// The addresses on the second link: of all nodes, or of none.
    pub second_addresses: BTreeMap<NodeName, String>,
    pub timeouts: Timeouts,
}

impl Setup {
    /// The settings of a first version, to write it again with other node names.
    pub(in crate::app) fn read(text: &str, new_name: impl Fn(NodeName) -> NodeName) -> Self {
        let document = Document::parse(text).0;
        let number = |path: &str, name: &str| document.attribute(*document.select(path).first()?, name)?.parse().ok();
        let nodes = view::read(&document).0.into_iter().flat_map(|conf| conf.nodes);
        Self {
            second_addresses: nodes.filter_map(|node| Some((new_name(node.name), node.altname?))).collect(),
            timeouts: Timeouts {
                token_ms: number("/cluster/totem", "token"),
                consensus_ms: number("/cluster/totem", "consensus"),
                post_fail_delay_s: number("/cluster/fence_daemon", "post_fail_delay"),
                post_join_delay_s: number("/cluster/fence_daemon", "post_join_delay"),
            },
        }
    }

    pub(in crate::app) fn check(&self, nodes: &[NodeName]) -> Vec<FieldError> {
        const FIELD: &str = "second_addresses";
        let unknown = self.second_addresses.keys().filter(|name| !nodes.contains(name));
        let unknown = unknown.map(|name| FieldError::new(FIELD, sentence!("node {name} does not exist", name)));
        let wrong = nodes.iter().filter_map(|node| match self.second_addresses.get(node) {
            Some(address) => check_host_name(FIELD, address).err(),
            None if self.second_addresses.is_empty() => None,
            None => Some(FieldError::new(
                FIELD,
                sentence!(
                    "enter a second address for {node} too, or leave the second address empty for all nodes",
                    node
                ),
            )),
        });
        unknown.chain(wrong).collect()
    }

    pub(in crate::app) fn edits(&self) -> Vec<Edit> {
        let given = |values: [(&str, Option<u32>); 2]| {
            let given =
                values.into_iter().filter_map(|(name, value)| Some((name.to_owned(), Some(value?.to_string()))));
            Some(given.collect::<AttributeChanges>()).filter(|changes| !changes.is_empty())
        };
        let Timeouts { token_ms, consensus_ms, post_fail_delay_s, post_join_delay_s } = self.timeouts;
        let totem = given([("token", token_ms), ("consensus", consensus_ms)]);
        let fencing = given([("post_fail_delay", post_fail_delay_s), ("post_join_delay", post_join_delay_s)]);
        let links = self.second_addresses.iter().map(|(name, address)| Edit::SetNode {
            name: name.clone(),
            attributes: AttributeChanges::new(),
            altname: Some(address.clone()),
        });
        links
            .chain(totem.map(|attributes| Edit::SetTotem { attributes }))
            .chain(fencing.map(|attributes| Edit::SetFenceDaemon { attributes }))
            .collect()
    }
}

/// Checks the rules for node names and hostnames of ricci.
pub fn check_host_name(field: &str, name: &str) -> Result<(), FieldError> {
    let ok = !name.is_empty()
        && name.len() <= 255
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | ':'));
    if ok {
        Ok(())
    } else {
        Err(FieldError::new(field, "enter a hostname (letters, digits, dots and dashes) or an IP address"))
    }
}
