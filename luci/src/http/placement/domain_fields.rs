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
    let domain = typed_domain(fields);
    // A higher number would count as 0, which is the highest priority.
    if let Some(DomainNodeSpec { name: node, .. }) = domain.nodes.iter().find(|node| node.priority > Some(100)) {
        let text = sentence!("the priority of {node} must be between 1 and 100", node);
        return Err(AppError::field(format!("priority-{node}"), text));
    }
    Ok(domain)
}

/// The domain from a form, without validation.
pub(in crate::http) fn typed_domain(fields: &Fields) -> DomainSpec {
    let nodes = fields.all("node");
    let typed = |node: &str| fields.text(&format!("priority-{node}")).parse::<u32>().ok();
    // The script ticks the box when priorities are typed. Without it, the form says that they were equal before.
    let are_typed = fields.checked("were-equal") && nodes.windows(2).any(|pair| typed(&pair[0]) != typed(&pair[1]));
    let ordered = fields.checked("ordered") || are_typed;
    let priority = |node: &str| typed(node).filter(|_| ordered);
    let nodes = nodes.into_iter();
    DomainSpec {
        name: fields.text("name").into(),
        ordered,
        restricted: fields.checked("restricted"),
        nofailback: fields.checked("nofailback"),
        nodes: nodes.map(|node| DomainNodeSpec { priority: priority(&node), name: NodeName(node) }).collect(),
    }
}
