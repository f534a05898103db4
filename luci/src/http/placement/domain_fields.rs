//! The fields of a failover domain.

use backend::app::AppError;
use model::conf::edit::{DomainNodeSpec, DomainSpec};
use model::ids::NodeName;
use model::sentence;

use crate::http::layout::forms::Fields;

/// The domain from a form.
pub(in crate::http) fn sent_domain(fields: &Fields) -> Result<DomainSpec, AppError> {
    if fields.text("name").is_empty() {
        return Err(AppError::field("name", "enter a name for the failover domain"));
    }
    let nodes = fields.all("node");
    if nodes.is_empty() {
        return Err(AppError::field("node", "select at least one node"));
    }
    for node in nodes {
        fields.number::<u32>(&format!("priority-{node}"), sentence!("the priority of {node}", node))?;
    }
    Ok(typed_domain(fields))
}

/// The domain from a form, without validation.
pub(in crate::http) fn typed_domain(fields: &Fields) -> DomainSpec {
    let ordered = fields.checked("ordered");
    let priority = |node: &str| fields.text(&format!("priority-{node}")).parse().ok().filter(|_| ordered);
    let nodes = fields.all("node").into_iter();
    DomainSpec {
        name: fields.text("name").into(),
        ordered,
        restricted: fields.checked("restricted"),
        nofailback: fields.checked("nofailback"),
        nodes: nodes.map(|node| DomainNodeSpec { priority: priority(&node), name: NodeName(node) }).collect(),
    }
}
