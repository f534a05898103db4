//! One function call of the original protocol: its arguments, and its result or failure.

use std::sync::Arc;
use std::time::Duration;

use management::wire::api::HostOperationKind;

use super::xml::Element;
use crate::app::App;
use crate::control_socket::SocketError;
use crate::http::problem::ApiError;

/// Polling interval for node operations, which do not signal completion.
const OPERATION_POLL: Duration = Duration::from_millis(100);

/// A failed function call.
#[derive(Debug)]
pub(super) struct FunctionError {
    pub(super) code: i32,
    pub(super) text: String,
}

impl FunctionError {
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self { code: -1, text: text.into() }
    }
}

impl From<ApiError> for FunctionError {
    fn from(error: ApiError) -> Self {
        Self::new(error.told())
    }
}

impl From<SocketError> for FunctionError {
    fn from(error: SocketError) -> Self {
        Self::new(model::chain(&error))
    }
}

/// What a function returns besides `success`.
pub(super) type FunctionResult = Result<Vec<Element>, FunctionError>;

/// The arguments of a call.
pub(super) struct Arguments<'a>(pub(super) &'a Element);

impl<'a> Arguments<'a> {
    pub(super) fn var(&self, name: &str) -> Option<&'a Element> {
        self.0.children.iter().find(|child| child.name == "var" && child.attribute("name") == Some(name))
    }

    pub(super) fn text(&self, name: &str) -> Option<&'a str> {
        self.var(name).and_then(|var| var.attribute("value")).filter(|value| !value.is_empty())
    }

    pub(super) fn needed(&self, name: &str) -> Result<&'a str, FunctionError> {
        self.text(name).ok_or_else(|| FunctionError::new(format!("the variable '{name}' is missing")))
    }

    pub(super) fn is_set(&self, name: &str, otherwise: bool) -> bool {
        self.text(name).map_or(otherwise, |value| value == "true")
    }
}

/// A variable of a response.
pub(super) fn var(name: &str, kind: &str, value: impl Into<String>) -> Element {
    Element::new("var").with("mutable", "false").with("name", name).with("type", kind).with("value", value)
}

/// A variable that holds elements.
pub(super) fn holder(name: &str, kind: &str, children: Vec<Element>) -> Element {
    let holder = Element::new("var").with("mutable", "false").with("name", name).with("type", kind);
    Element { children, ..holder }
}

pub(super) fn unknown(module: &str, function: &str) -> FunctionError {
    FunctionError::new(format!("the module {module} has no function '{function}'"))
}

/// Starts a node operation and waits until it finishes.
pub(super) async fn operate(
    app: &Arc<App>,
    kind: HostOperationKind,
    at_boot: bool,
    origin: &str,
) -> Result<(), FunctionError> {
    app.operations.begin(app, kind, at_boot, origin).await?;
    loop {
        match app.operations.last().await {
            Some(operation) if operation.kind == kind && operation.ended_ms.is_none() => {
                tokio::time::sleep(OPERATION_POLL).await;
            }
            Some(operation) if operation.kind == kind => {
                return operation.failure.map_or(Ok(()), |why| Err(FunctionError::new(why)));
            }
            _ => return Err(FunctionError::new("another operation of this node has taken its place")),
        }
    }
}
