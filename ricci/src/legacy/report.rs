//! The report of a batch: its status, and the status of each of its modules.

use super::VERSION;
use super::call::{FunctionError, var};
use super::xml::Element;

/// The values of `status`.
pub(super) const DONE: &str = "0";
pub(super) const SCHEDULED: &str = "1";
pub(super) const IN_PROGRESS: &str = "2";
pub(super) const MODULE_FAILED: &str = "3";
pub(super) const REQUEST_FAILED: &str = "4";
pub(super) const NEVER_RUN: &str = "5";

/// The report before anything has run.
pub(super) fn scheduled(batch: &Element) -> Element {
    let module = |module: &Element| {
        let name = module.attribute("name").unwrap_or_default();
        Element::new("module").with("name", name).with("status", SCHEDULED)
    };
    Element {
        children: batch.children.iter().filter(|child| child.name == "module").map(module).collect(),
        ..Element::new("batch").with("status", SCHEDULED)
    }
}

pub(super) fn has_ended(report: &Element) -> bool {
    !matches!(report.attribute("status"), Some(SCHEDULED | IN_PROGRESS))
}

/// Marks the step that was running when ricci exited as failed. Later steps never run.
pub(super) fn fail_interrupted(batch: &Element, report: &mut Element) {
    let under_way = |module: &Element| module.attribute("status") == Some(IN_PROGRESS);
    let Some(number) = report.children.iter().position(under_way) else { return };
    let request = batch.children.iter().filter(|child| child.name == "module").nth(number);
    let request = request.and_then(|module| module.child("request"));
    let function = request.and_then(|request| request.child("function_call")).and_then(|call| call.attribute("name"));
    let why = FunctionError::new(
        "ricci was restarted while this was under way; see whether it was done, and ask again if it is still wanted",
    );
    let told = Element::new("function_response").with("function_name", function.unwrap_or_default());
    let response = Element::new("response")
        .with("API_version", VERSION)
        .with("sequence", request.and_then(|request| request.attribute("sequence")).unwrap_or_default())
        .holding(Element { children: failure(why), ..told });
    report.children[number].inner.clear();
    report.children[number].children = vec![response];
    set_status(&mut report.children[number], REQUEST_FAILED);
    report.children[number + 1..].iter_mut().for_each(|module| set_status(module, NEVER_RUN));
    set_status(report, REQUEST_FAILED);
}

/// The response to a failed call.
pub(super) fn failure(FunctionError { code, text }: FunctionError) -> Vec<Element> {
    vec![
        var("success", "boolean", "false"),
        var("error_code", "int", code.to_string()),
        var("error_description", "string", text),
    ]
}

pub(super) fn set_status(element: &mut Element, status: &str) {
    if let Some((_, value)) = element.attributes.iter_mut().find(|(name, _)| name == "status") {
        status.clone_into(value);
    }
}
