//! Why a call of ricci failed, and what to do next.

use management::wire::api::{Problem, ProblemCode, path};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use crate::Spec;

/// Why a call failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RicciError {
    /// The connection failed, timed out or was lost. `cause`: the whole error, unless the node was only slow.
    #[error("{}", self.text())]
    Silent { node: NodeName, why: String, cause: String },
    /// The node responds, but not all members have saved the new configuration yet.
    #[error("the nodes are still saving the configuration; it becomes active when all of them have saved it")]
    Saving { node: NodeName },
    /// The certificate differs from the pinned one.
    #[error("{}", self.text())]
    OtherCertificate { node: NodeName },
    /// The node was never paired.
    #[error("{}", self.text())]
    NotPaired { node: NodeName },
    /// ricci refused the request.
    #[error("{}", problem.text)]
    Problem { node: NodeName, problem: Box<Problem> },
    /// The path is unknown because ricci is older than its client.
    #[error("{}", self.text())]
    Older { node: NodeName, what: &'static str },
    /// The server is not ricci, or its version is incompatible.
    #[error("{}", self.text())]
    Strange { node: NodeName, status: u16, cause: String },
    #[error("TLS settings: {0}")]
    Tls(String),
}

impl RicciError {
    /// Values of `why`.
    pub const TIMEOUT: &str = "timeout";
    pub const NO_ROUTE: &str = "no route to host";

    pub fn silent(node: &NodeName, why: &str) -> Self {
        Self::Silent { node: node.clone(), why: why.to_owned(), cause: String::new() }
    }

    pub fn strange(node: &NodeName, status: u16, cause: &dyn std::fmt::Display) -> Self {
        Self::Strange { node: node.clone(), status, cause: cause.to_string() }
    }

    /// The error in the body of a response.
    pub fn read(node: &NodeName, spec: &Spec, status: u16, body: &[u8]) -> Self {
        match serde_json::from_slice::<Problem>(body) {
            Ok(problem) if problem.code == ProblemCode::NotFound && problem.text.starts_with(path::NONE) => {
                Self::Older { node: node.clone(), what: spec.ability }
            }
            Ok(problem) => Self::Problem { node: node.clone(), problem: Box::new(problem) },
            Err(error) => Self::strange(node, status, &error),
        }
    }

    /// Whether the connection was dropped or rejected on its way, as by a firewall. A node that is off looks the same.
    pub fn may_be_filtered(&self) -> bool {
        matches!(self, Self::Silent { why, cause, .. } if !cause.is_empty() && [Self::TIMEOUT, Self::NO_ROUTE].contains(&why.as_str()))
    }

    /// The node that was called, unless the client itself has failed.
    pub fn node(&self) -> Option<&NodeName> {
        match self {
            Self::Silent { node, .. }
            | Self::Saving { node }
            | Self::OtherCertificate { node }
            | Self::NotPaired { node }
            | Self::Problem { node, .. }
            | Self::Older { node, .. }
            | Self::Strange { node, .. } => Some(node),
            Self::Tls(_) => None,
        }
    }

    /// The code with which ricci refused the request. An unknown path is also not found.
    pub fn code(&self) -> Option<ProblemCode> {
        match self {
            Self::Older { .. } => Some(ProblemCode::NotFound),
            _ => self.problem().map(|problem| problem.code),
        }
    }

    /// The message, for translation.
    pub fn text(&self) -> Text {
        match self {
            Self::Silent { node, why, .. } => sentence!("cannot reach ricci on {node}: {why}", node, why).into(),
            Self::OtherCertificate { node } => sentence!(
                "the certificate of {node} has changed. If ricci was reinstalled, pair the node again; otherwise the \
            connection may be intercepted",
                node
            )
            .into(),
            Self::NotPaired { node } => {
                sentence!("{node} is not paired with luci; pair it on the Nodes page", node).into()
            }
            Self::Older { node, what } => {
                sentence!("ricci on {node} is too old and cannot {what}; update ricci on that node", node, what).into()
            }
            Self::Strange { node, status, .. } => {
                sentence!("unexpected response from ricci on {node} ({status})", node, status).into()
            }
            Self::Problem { problem, .. } => problem.text.clone(),
            Self::Saving { .. } => self.to_string().into(),
            Self::Tls(_) => "TLS settings".into(),
        }
    }

    /// The problem, if ricci refused the request.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Problem { problem, .. } => Some(problem),
            _ => None,
        }
    }

    /// Whether the call can be retried on another member.
    pub fn is_about_the_node(&self) -> bool {
        match self {
            Self::Silent { .. }
            | Self::OtherCertificate { .. }
            | Self::NotPaired { .. }
            | Self::Older { .. }
            | Self::Strange { .. }
            | Self::Tls(_) => true,
            Self::Saving { .. } => false,
            Self::Problem { problem, .. } => matches!(
                problem.code,
                ProblemCode::ClusterNotRunning | ProblemCode::NotPaired | ProblemCode::Timeout | ProblemCode::Internal
            ),
        }
    }
}
