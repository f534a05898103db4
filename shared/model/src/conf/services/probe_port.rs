//! `<probe>`: a port that answers HTTP 200 only on the node that runs its service, for a load balancer to follow.

use crate::conf::edit::ResourceSpec;
use crate::conf::types::Resource;

pub const ELEMENT: &str = "probe";

/// The probe port of a service.
pub fn port(tree: &[Resource]) -> Option<u16> {
    tree.iter().find_map(|resource| match resource.kind.as_str() {
        ELEMENT => resource.attributes.get("port")?.trim().parse().ok(),
        _ => port(&resource.children),
    })
}

/// The resource for a new service.
pub fn resource(port: u16) -> ResourceSpec {
    let attributes = [("port".to_owned(), port.to_string())].into();
    ResourceSpec { kind: ELEMENT.to_owned(), reference: None, attributes, actions: Vec::new(), children: Vec::new() }
}
