//! Reads the output of `crm_mon --output-as=xml`.

use std::collections::{BTreeMap, BTreeSet};

use model::conf::{Document, ElementId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a Pacemaker cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PacemakerStatus {
    pub is_in_maintenance: bool,
    /// Whether each node is online, and neither in standby nor about to change.
    pub nodes: BTreeMap<String, bool>,
    /// The nodes of each active primitive.
    pub running: BTreeMap<String, BTreeSet<String>>,
    /// The nodes on which each primitive is promoted.
    #[serde(default)]
    pub promoted: BTreeMap<String, BTreeSet<String>>,
    /// Primitives that have failed, or are starting or stopping.
    pub unsettled: BTreeSet<String>,
}

impl PacemakerStatus {
    /// `None` if the text is not such a status.
    pub fn parse(text: &str) -> Option<Self> {
        let document = Document::parse(text).0;
        let root = document.root().filter(|_| document.is_well_formed())?;
        let is = |element: ElementId, name: &str| document.attribute(element, name) == Some("true");
        let name = |element: ElementId| document.attribute(element, "name").unwrap_or_default().to_owned();
        let options = document.child(document.child(root, "summary")?, "cluster_options")?;
        let mut status = Self { is_in_maintenance: is(options, "maintenance-mode"), ..Self::default() };
        for node in document.children_named(document.child(root, "nodes")?, "node") {
            let is_busy = ["standby", "pending", "unclean", "shutdown"].iter().any(|state| is(node, state));
            status.nodes.insert(name(node), is(node, "online") && !is_busy);
        }
        let resources = document.child(root, "resources").map(|all| document.descendants(all)).unwrap_or_default();
        for resource in resources.into_iter().filter(|element| document.name(*element) == "resource") {
            let id = document.attribute(resource, "id")?;
            // Instances of a clone can have a number.
            let id = id.rsplit_once(':').filter(|(_, number)| number.parse::<u32>().is_ok()).map_or(id, |(id, _)| id);
            let is_changing = document.attribute(resource, "pending").is_some_and(|action| action != "Monitoring");
            if is(resource, "failed") || is_changing {
                status.unsettled.insert(id.to_owned());
            }
            for node in document.children_named(resource, "node").filter(|_| is(resource, "active")) {
                status.running.entry(id.to_owned()).or_default().insert(name(node));
                if matches!(document.attribute(resource, "role"), Some("Promoted" | "Master")) {
                    status.promoted.entry(id.to_owned()).or_default().insert(name(node));
                }
            }
        }
        Some(status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_and_clones_are_read_as_their_primitives() {
        let text = r#"<pacemaker-result><summary><cluster_options maintenance-mode="true"/></summary>
            <nodes><node name="a" online="true" standby="false"/><node name="b" online="true" standby="true"/></nodes>
            <resources><group id="web"><resource id="ip" active="true" failed="true"><node name="a"/></resource>
            <resource id="site" active="false" pending="Starting"/></group>
            <clone id="c"><resource id="cache:0" active="true"><node name="a"/></resource>
            <resource id="cache:1" role="Promoted" active="true"><node name="b"/></resource></clone></resources></pacemaker-result>"#;
        let status = PacemakerStatus::parse(text).unwrap();
        assert_eq!(
            format!("{status:?}"),
            r#"PacemakerStatus { is_in_maintenance: true, nodes: {"a": true, "b": false}, running: {"cache": {"a", "b"}, "ip": {"a"}}, promoted: {"cache": {"b"}}, unsettled: {"ip", "site"} }"#
        );
        assert_eq!(PacemakerStatus::parse("<pacemaker-result><status code='102'/></pacemaker-result>"), None);
    }
}
