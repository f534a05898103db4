//! Searches clusters, nodes, services, failover domains, resources and fence devices by name, address or other
//! settings. Pure functions. Secrets are never searched.

use backend::repo::nodes::Node;
use model::conf::secrets::masking::{is_secret, without_passwords};
use model::conf::types::{Conf, Resource};

/// A search on the list of clusters; empty for all clusters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterFilter {
    /// In lower case.
    pub text: String,
    /// Only clusters with problems.
    pub problems: bool,
}

/// A match.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hit {
    /// Type of the object, as a catalogue text.
    pub kind: &'static str,
    pub name: String,
    pub cluster: String,
    /// The setting that matches, if the name does not.
    pub detail: String,
    /// Path segments after the cluster's path.
    pub parts: Vec<String>,
}

impl Hit {
    /// Path of the object's page.
    pub fn address(&self) -> String {
        let segments = std::iter::once(&self.cluster).chain(&self.parts);
        segments.fold("/clusters".to_owned(), |path, segment| format!("{path}/{}", backend::url::part(segment)))
    }
}

impl ClusterFilter {
    pub fn new(text: &str, problems: bool) -> Self {
        Self { text: text.trim().to_lowercase(), problems }
    }

    pub fn is_all(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the text occurs in this value.
    pub fn is_in(&self, name: &str) -> bool {
        name.to_lowercase().contains(&self.text)
    }

    /// Objects of a cluster whose name or settings match; empty without a search text.
    pub fn hits(&self, cluster: &str, conf: Option<&Conf>, nodes: &[Node]) -> Vec<Hit> {
        if self.text.is_empty() {
            return Vec::new();
        }
        let mut hits = Vec::new();
        let mut add = |kind, name: &str, detail: Option<String>, parts: &[&str]| {
            let Some(detail) = (if self.is_in(name) { Some(String::new()) } else { detail }) else { return };
            let parts = parts.iter().map(|&part| part.to_owned()).collect();
            hits.push(Hit { kind, name: name.to_owned(), cluster: cluster.to_owned(), detail, parts });
        };
        for node in nodes {
            let host = self.is_in(&node.host).then(|| node.host.clone());
            add("node", node.name.as_str(), host, &["nodes", node.name.as_str()]);
        }
        let Some(conf) = conf else { return hits };
        for service in &conf.services {
            let below = service.tree.iter().find_map(|resource| self.in_tree(resource));
            add("service", service.name.as_str(), below, &["services", service.name.as_str()]);
        }
        for domain in &conf.domains {
            let node = domain.nodes.iter().map(|(node, _)| node.as_str()).find(|node| self.is_in(node));
            let name = domain.name.as_str();
            add("failover domain", name, node.map(str::to_owned), &["failover-domains", name]);
        }
        for resource in &conf.resources {
            let found = self.in_settings(resource.attributes.iter().map(|(name, value)| (name, value)));
            add("resource", &resource.name, found, &["resources", &resource.kind, &resource.name]);
        }
        for device in &conf.fence_devices {
            let found = self.in_settings(device.attributes.iter().map(|(name, value)| (name, value)));
            let agent = self.is_in(&device.agent).then(|| device.agent.clone());
            add("fence device", &device.name, found.or(agent), &["fence-devices", &device.name]);
        }
        hits
    }

    /// The first matching resource of the tree.
    fn in_tree(&self, resource: &Resource) -> Option<String> {
        let name = resource.name.to_string();
        let found = if self.is_in(&name) { Some(name) } else { self.in_settings(resource.attributes.iter()) };
        found.or_else(|| resource.children.iter().find_map(|child| self.in_tree(child)))
    }

    fn in_settings<'a>(&self, settings: impl Iterator<Item = (&'a String, &'a String)>) -> Option<String> {
        let open = settings.filter(|(name, _)| !is_secret(name));
        let mut open = open.map(|(name, value)| (name, without_passwords(name, value)));
        open.find(|(_, value)| self.is_in(value)).map(|(name, value)| format!("{name} {value}"))
    }
}
