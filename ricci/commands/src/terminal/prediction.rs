//! Renders a prediction for `clusvcadm --plan` and `clustat --what-if-lost`: the steps and the resulting service
//! placement.

use std::fmt::Write as _;

use model::ids::NodeName;
use model::placement::why::Prediction;
use model::rhel6_text::ServiceState;

/// The steps in order, then the changes.
pub(crate) fn render_course(prediction: &Prediction) -> String {
    let mut text =
        String::from("Prediction, assuming that all agents and fence devices succeed. Nothing is changed.\n");
    for step in &prediction.steps {
        let because = step.reason.as_ref().map(|reason| format!(" ({})", reason.text())).unwrap_or_default();
        // Writing to a String cannot fail.
        let _ = writeln!(text, "  {}{because}", step.text);
    }
    if prediction.changes.is_empty() {
        text.push_str("No service moves.\n");
        return text;
    }
    text.push_str("Result:\n");
    for change in &prediction.changes {
        let _ = writeln!(text, "  {}: {} -> {}", change.service, place(&change.from), place(&change.to));
    }
    text
}

fn place((state, owner): &(ServiceState, Option<NodeName>)) -> String {
    let on = owner.as_ref().map(|owner| format!(" on {owner}")).unwrap_or_default();
    format!("{}{on}", state.name())
}
