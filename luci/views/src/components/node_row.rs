//! A row for a node in the forms that create a cluster or add a node.

/// A row of the form for nodes.
#[derive(Debug, Clone)]
pub struct NodeRowForm {
    pub name: String,
    pub host: String,
    pub port: String,
    pub token: bool,
}

impl NodeRowForm {
    pub fn empty() -> Self {
        Self { name: String::new(), host: String::new(), port: management::wire::api::PORT.to_string(), token: false }
    }
}
