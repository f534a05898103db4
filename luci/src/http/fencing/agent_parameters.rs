//! The parameters of fence agents.

use model::agents::metadata::AgentSchema;

/// The agent's name of a parameter; the form field has the name from RHEL 6.
pub(in crate::http) fn todays_name(schema: &AgentSchema, name: String) -> String {
    let known = schema.parameter(&name).filter(|known| known.deprecated);
    known.and_then(|known| known.replaced_by.clone()).unwrap_or(name)
}
