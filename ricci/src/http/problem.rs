//! Maps errors to an HTTP status and a `Problem` body; no other module does. Handlers return `ApiError`. Internal
//! errors are logged here and nowhere else.

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use machine::atomic_files::FileError;
use machine::process::ProcessError;
use management::wire::api::{Problem, ProblemCode};
use model::conf::finding::{Finding, Severity};
use model::sentence;
use model::sentence::Text;
use model::status::Refusal;
use node::agents::catalogue::CatalogueError;

use crate::auth::pins::PinError;
use crate::control_socket::SocketError;

/// An error response.
#[derive(Debug)]
pub(crate) struct ApiError {
    problem: Box<Problem>,
    retry_after_s: Option<u64>,
}

impl ApiError {
    pub(crate) fn new(code: ProblemCode, text: impl Into<Text>) -> Self {
        let problem = Problem { code, text: text.into(), refusal: None, findings: Vec::new(), node: None };
        Self { problem: Box::new(problem), retry_after_s: None }
    }

    pub(crate) fn bad_request(text: impl Into<Text>) -> Self {
        Self::new(ProblemCode::BadRequest, text)
    }

    pub(crate) fn refused(text: impl Into<Text>) -> Self {
        Self::new(ProblemCode::Refused, text)
    }

    /// A request that the cluster refuses.
    pub(crate) fn refusal(refusal: Refusal) -> Self {
        let text = if refusal.text.is_empty() {
            refusal.code.text().to_owned()
        } else {
            format!("{}: {}", refusal.code.text(), refusal.text)
        };
        let mut error = Self::refused(text);
        error.problem.refusal = Some(refusal);
        error
    }

    /// A cluster.conf with errors in it.
    pub(crate) fn findings(findings: Vec<Finding>) -> Self {
        let mut error = Self::new(
            ProblemCode::Findings,
            "the configuration has errors and was not saved; correct them and send it again",
        );
        error.problem.findings = findings;
        error
    }

    pub(crate) fn code(&self) -> ProblemCode {
        self.problem.code
    }

    /// The whole error on one line, for a protocol without structured errors.
    pub(crate) fn told(&self) -> String {
        // Warnings did not cause the refusal.
        let errors = self.problem.findings.iter().filter(|finding| finding.severity == Severity::Error);
        let errors = errors.map(|error| format!("; line {}: {}", error.place.line, error.text));
        format!("{}{}", self.problem.text, errors.collect::<String>())
    }

    /// The rate limit was exceeded.
    pub(crate) fn too_many_attempts(wait_s: u64) -> Self {
        let mut error = Self::new(
            ProblemCode::TooManyAttempts,
            sentence!("too many failed pairing attempts; wait {wait_s} seconds and try again", wait_s),
        );
        error.retry_after_s = Some(wait_s);
        error
    }

    /// An internal error on this node. Logged with its causes and returned to the caller.
    pub(crate) fn internal(error: &dyn std::error::Error) -> Self {
        let text = model::chain(error);
        tracing::error!(error = %text, "a request failed on this node");
        Self::new(ProblemCode::Internal, format!("request failed: {text}"))
    }
}

/// The HTTP status for an error code.
fn status(code: ProblemCode) -> StatusCode {
    match code {
        ProblemCode::BadRequest => StatusCode::BAD_REQUEST,
        ProblemCode::NotPaired => StatusCode::UNAUTHORIZED,
        ProblemCode::PairingRefused => StatusCode::FORBIDDEN,
        ProblemCode::TooManyAttempts => StatusCode::TOO_MANY_REQUESTS,
        ProblemCode::NotFound => StatusCode::NOT_FOUND,
        ProblemCode::Refused | ProblemCode::ClusterRunning => StatusCode::CONFLICT,
        ProblemCode::Findings => StatusCode::UNPROCESSABLE_ENTITY,
        ProblemCode::ClusterNotRunning => StatusCode::SERVICE_UNAVAILABLE,
        ProblemCode::Timeout => StatusCode::GATEWAY_TIMEOUT,
        ProblemCode::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        ProblemCode::Internal => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = (status(self.problem.code), Json(self.problem)).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if let Some(seconds) = self.retry_after_s {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        response
    }
}

impl From<FileError> for ApiError {
    fn from(error: FileError) -> Self {
        Self::internal(&error)
    }
}

impl From<ProcessError> for ApiError {
    fn from(error: ProcessError) -> Self {
        match &error {
            ProcessError::TooSlow { .. } => Self::new(ProblemCode::Timeout, error.to_string()),
            ProcessError::Start { .. } => Self::internal(&error),
        }
    }
}

impl From<CatalogueError> for ApiError {
    fn from(error: CatalogueError) -> Self {
        match error {
            CatalogueError::ParameterName(_) => Self::bad_request(error.to_string()),
            CatalogueError::NotInstalled(_) | CatalogueError::Metadata { .. } => {
                Self::new(ProblemCode::NotFound, error.to_string())
            }
            CatalogueError::Stopping => Self::refused(error.to_string()),
            CatalogueError::Secret(error) => error.into(),
            CatalogueError::Process(error) => error.into(),
        }
    }
}

impl From<PinError> for ApiError {
    fn from(error: PinError) -> Self {
        match &error {
            PinError::Full => Self::refused(error.to_string()),
            PinError::File(_) | PinError::Damaged { .. } => Self::internal(&error),
        }
    }
}

impl From<SocketError> for ApiError {
    fn from(error: SocketError) -> Self {
        match &error {
            SocketError::NotRunning { .. } => Self::new(
                ProblemCode::ClusterNotRunning,
                "the cluster is not running on this node; start it, or use another node",
            ),
            SocketError::TooSlow { .. } => Self::new(ProblemCode::Timeout, error.to_string()),
            SocketError::Told(text) => Self::refused(text.clone()),
            SocketError::Denied | SocketError::Broken(_) | SocketError::Closed | SocketError::Unexpected(_) => {
                Self::internal(&error)
            }
        }
    }
}
