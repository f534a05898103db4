//! Errors of the API: `application/problem+json` (RFC 9457) with a stable code, a description and the next step.

use axum::Json;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use backend::app::{AppError, FieldError};
use backend::ricci_client::RicciError;
use model::conf::Finding;
use schemars::JsonSchema;
use serde::Serialize;

use crate::http::layout::error::{PageError, TOO_LARGE, tell};

/// An error as `application/problem+json`.
#[derive(Debug)]
pub(crate) struct ApiError(PageError);

impl<E: Into<PageError>> From<E> for ApiError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

/// Body of an error response.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ProblemBody {
    /// `urn:luci:problem:` followed by the code.
    r#type: String,
    /// Stable; scripts can rely on it.
    #[schemars(extend("enum" = CODES))]
    code: &'static str,
    title: &'static str,
    status: u16,
    detail: String,
    next: &'static str,
    /// Errors of single fields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<ProblemField>,
    /// Findings of the configuration check.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    findings: Vec<Finding>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "FieldError")]
struct ProblemField {
    field: String,
    text: String,
}

/// All codes, for the OpenAPI document.
const CODES: [&str; 19] = [
    "not-authenticated",
    "not-allowed",
    "not-found",
    "method-not-allowed",
    "unreadable",
    "too-large",
    "too-slow",
    "invalid",
    "findings",
    "conflict",
    "too-many",
    "unreachable",
    "node-refused",
    "node-silent",
    "still-saving",
    "node-not-trusted",
    "node-too-old",
    "node-strange",
    "internal",
];

/// The stable code of an application error.
fn code(error: &AppError) -> &'static str {
    match error {
        AppError::NotAllowed { .. } | AppError::NotTagged { .. } | AppError::LimitedToken => "not-allowed",
        AppError::NoSuch { .. } => "not-found",
        AppError::Invalid { .. } => "invalid",
        AppError::Findings(_) => "findings",
        AppError::Conflict(_) | AppError::EditConflict(_) => "conflict",
        AppError::TooMany(_) => "too-many",
        AppError::Unreachable(_) => "unreachable",
        AppError::Ricci(RicciError::Problem { .. }) => "node-refused",
        AppError::Ricci(RicciError::Silent { .. }) => "node-silent",
        AppError::Ricci(RicciError::Saving { .. }) => "still-saving",
        AppError::Ricci(RicciError::NotPaired { .. } | RicciError::OtherCertificate { .. }) => "node-not-trusted",
        AppError::Ricci(RicciError::Older { .. }) => "node-too-old",
        AppError::Ricci(RicciError::Strange { .. }) => "node-strange",
        AppError::Ricci(RicciError::Tls(_)) | AppError::Repo(_) | AppError::Internal(_) => "internal",
    }
}

fn field(error: &FieldError) -> ProblemField {
    ProblemField { field: error.field.clone(), text: error.text.to_string() }
}

fn plain(
    code: &'static str,
    status: StatusCode,
    title: &'static str,
    detail: String,
    next: &'static str,
) -> ProblemBody {
    ProblemBody {
        r#type: format!("urn:luci:problem:{code}"),
        code,
        title,
        status: status.as_u16(),
        detail,
        next,
        fields: Vec::new(),
        findings: Vec::new(),
    }
}

fn too_large() -> ProblemBody {
    let status = StatusCode::PAYLOAD_TOO_LARGE;
    let detail = TOO_LARGE.to_owned();
    plain("too-large", status, "Request too large", detail, "Send less data, then try again.")
}

fn body(error: &PageError) -> ProblemBody {
    match error {
        PageError::LoggedOut { .. } => plain(
            "not-authenticated",
            StatusCode::UNAUTHORIZED,
            "Not logged in",
            "the request carries no valid token and no session".into(),
            "Send a token (Authorization: Bearer …), made under Preferences.",
        ),
        PageError::FactorFirst => plain(
            "not-allowed",
            StatusCode::FORBIDDEN,
            "A second factor is demanded",
            "this account must have a second factor and has none; switch it on in the browser, under Preferences"
                .into(),
            "Scripts send a token, for which no second factor is asked.",
        ),
        PageError::Unreadable(why) => plain(
            "unreadable",
            StatusCode::BAD_REQUEST,
            "The request cannot be read",
            why.clone(),
            "Compare it with /api/v1/openapi.json.",
        ),
        PageError::TooLarge => too_large(),
        PageError::TooSlow => plain(
            "too-slow",
            StatusCode::REQUEST_TIMEOUT,
            "Request too slow",
            "the body did not arrive within one minute".into(),
            "Check the connection, then send the request again.",
        ),
        PageError::NoSuchPage => plain(
            "not-found",
            StatusCode::NOT_FOUND,
            "No such address",
            "there is nothing at this address".into(),
            "The addresses stand in /api/v1/openapi.json.",
        ),
        PageError::App(error) => {
            let told = tell(error);
            let mut body = plain(code(error), told.status, told.title, told.text.into(), told.next);
            match error {
                AppError::Invalid { fields } => body.fields = fields.iter().map(field).collect(),
                AppError::Findings(findings) => body.findings.clone_from(findings),
                _ => {}
            }
            body
        }
        PageError::WrongToken | PageError::Draw(_) => plain(
            "internal",
            StatusCode::INTERNAL_SERVER_ERROR,
            "Internal error",
            error.to_string(),
            "Read the log of luci.",
        ),
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = body(&self.0);
        let status = StatusCode::from_u16(body.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, [(header::CONTENT_TYPE, "application/problem+json")], Json(body)).into_response()
    }
}

/// Converts errors of the HTTP framework (wrong method, body too large, foreign origin) to problems.
pub(crate) fn of_status(status: StatusCode) -> Response {
    let (code, title, detail) = match status {
        StatusCode::FORBIDDEN => ("not-allowed", "Refused", "the request comes from a page of another site"),
        StatusCode::METHOD_NOT_ALLOWED => {
            ("method-not-allowed", "Method not allowed", "this address does not know this method")
        }
        StatusCode::NOT_FOUND => ("not-found", "Not found", "there is nothing at this address"),
        _ => ("unreadable", "The request cannot be read", "the address or the body is not as the document says"),
    };
    let body = match status {
        StatusCode::PAYLOAD_TOO_LARGE => too_large(),
        _ => plain(code, status, title, detail.into(), "Compare it with /api/v1/openapi.json."),
    };
    (status, [(header::CONTENT_TYPE, "application/problem+json")], Json(body)).into_response()
}
