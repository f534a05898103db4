//! Error pages: status, description, next step and a link to continue. Internal details are only logged.

use askama::Template;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Redirect, Response};
use backend::app::{AppError, errors_of};
use backend::repo::RepoError;
use backend::ricci_client::RicciError;
use backend::url::encode;
use model::conf::Finding;
use model::sentence;
use model::sentence::Text;
use views::layout::error::ErrorPage;

/// Maximum size of a form: a cluster.conf of 1 MiB with every byte escaped.
pub(in crate::http) const BODY_MAX_BYTES: usize = 4 * 1024 * 1024;

/// The limit in this message must match `BODY_MAX_BYTES`.
pub(in crate::http) const TOO_LARGE: &str = "The request is too large: at most 4 MiB. Nothing was changed.";

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum PageError {
    #[error("logged out")]
    LoggedOut { next: String },
    /// The account must set up a second factor before it can do anything else.
    #[error("no second factor")]
    FactorFirst,
    #[error("wrong form token")]
    WrongToken,
    #[error("unreadable: {0}")]
    Unreadable(String),
    /// The body exceeds the limit of its route.
    #[error("request too large")]
    TooLarge,
    /// The body did not arrive in time.
    #[error("request too slow")]
    TooSlow,
    #[error("no such page")]
    NoSuchPage,
    #[error(transparent)]
    App(#[from] AppError),
    #[error("drawing a page")]
    Draw(#[from] askama::Error),
}

impl From<RepoError> for PageError {
    fn from(error: RepoError) -> Self {
        Self::App(error.into())
    }
}

/// Status code and texts of an error.
#[derive(Debug)]
pub(in crate::http) struct ErrorDescription {
    pub(in crate::http) status: StatusCode,
    pub(in crate::http) title: &'static str,
    pub(in crate::http) text: Text,
    pub(in crate::http) next: &'static str,
}

fn told(status: StatusCode, title: &'static str, text: impl Into<Text>, next: &'static str) -> ErrorDescription {
    ErrorDescription { status, title, text: text.into(), next }
}

/// The user-visible text of an application error.
pub(in crate::http) fn tell(error: &AppError) -> ErrorDescription {
    let text = error.text();
    match error {
        AppError::NotAllowed { .. } | AppError::NotTagged { .. } => told(
            StatusCode::FORBIDDEN,
            "Permission denied",
            text,
            "Ask a luci administrator for this role, or log in with another account.",
        ),
        AppError::LimitedToken => told(
            StatusCode::FORBIDDEN,
            "Permission denied",
            text,
            "Under Preferences, create an API token that is valid for all clusters.",
        ),
        AppError::NoSuch { .. } => told(
            StatusCode::NOT_FOUND,
            "Not found",
            text,
            "The item may have been removed or renamed. If it still appears in the console, your draft may be \
                 out of date: update the draft to the latest configuration version.",
        ),
        AppError::Invalid { .. } => {
            told(StatusCode::UNPROCESSABLE_ENTITY, "Invalid input", text, "Go back, correct the input and try again.")
        }
        AppError::Findings(findings) => told(
            StatusCode::UNPROCESSABLE_ENTITY,
            "Invalid configuration",
            lines(findings),
            "Nothing was saved. Go back, correct the errors and try again.",
        ),
        AppError::Conflict(_) | AppError::EditConflict(_) => {
            told(StatusCode::CONFLICT, "Request refused", text, "Reload the page to see the current state.")
        }
        AppError::TooMany(_) => {
            told(StatusCode::TOO_MANY_REQUESTS, "Too many attempts", text, "Wait a moment, then try again.")
        }
        AppError::Unreachable(_) => {
            told(StatusCode::GATEWAY_TIMEOUT, "No response", text, "Check the status of each node on the Nodes page.")
        }
        AppError::Ricci(RicciError::Problem { .. }) => {
            told(StatusCode::CONFLICT, "Refused by the node", text, "No other changes were made.")
        }
        AppError::Ricci(RicciError::Silent { .. }) => told(
            StatusCode::GATEWAY_TIMEOUT,
            "Node not responding",
            text,
            "Check that ricci is running on the node and that the firewall allows the connection, then try again.",
        ),
        AppError::Ricci(RicciError::Saving { .. }) => told(
            StatusCode::GATEWAY_TIMEOUT,
            "Still in progress",
            text,
            "Do not submit the change again. The Configure page will show when it has become active.",
        ),
        AppError::Ricci(RicciError::NotPaired { .. } | RicciError::OtherCertificate { .. }) => {
            told(StatusCode::CONFLICT, "Node not trusted", text, "Pair the node again on its page.")
        }
        AppError::Ricci(RicciError::Older { .. }) => told(
            StatusCode::CONFLICT,
            "ricci on the node is too old",
            text,
            "No changes were made. The node's page shows the installed version.",
        ),
        AppError::Ricci(RicciError::Strange { .. }) => told(
            StatusCode::BAD_GATEWAY,
            "Unexpected response from the node",
            text,
            "The node may run another version of ricci. See luci's log for details.",
        ),
        AppError::Ricci(RicciError::Tls(_)) | AppError::Repo(_) | AppError::Internal(_) => internal(error),
    }
}

/// The errors with their hints, one per line.
fn lines(findings: &[Finding]) -> Text {
    let line = |Finding { text, hint, .. }: &Finding| sentence!("{text} — {hint}", text, hint).into();
    let lines: Vec<Text> = errors_of(findings).map(line).collect();
    Text::join(&lines, |first, rest| sentence!("{first}\n{rest}", first, rest))
}

fn internal(error: &(dyn std::error::Error + 'static)) -> ErrorDescription {
    let number = uuid::Uuid::new_v4().to_string();
    let number = &number[..8];
    tracing::error!(number, error = model::chain(error), "internal error");
    told(
        StatusCode::INTERNAL_SERVER_ERROR,
        "Internal error",
        sentence!("luci could not complete the request. Search luci's log for {number}.", number),
        "Try again. If the error persists, check the log.",
    )
}

impl IntoResponse for PageError {
    fn into_response(self) -> Response {
        let told = match &self {
            Self::LoggedOut { next } => {
                // Only local paths are passed here: the path of the request itself.
                let target = if next == "/" { "/login".to_owned() } else { format!("/login?next={}", encode(next)) };
                return Redirect::to(&target).into_response();
            }
            Self::FactorFirst => return Redirect::to("/account/second-factor").into_response(),
            Self::WrongToken => told(
                StatusCode::FORBIDDEN,
                "Form expired",
                "This form was opened in a different login session and has expired. Nothing was changed.",
                "Reload the page and try again.",
            ),
            Self::Unreadable(_) => {
                told(StatusCode::BAD_REQUEST, "Invalid form", "Nothing was changed.", "Reload the page.")
            }
            Self::TooLarge => {
                told(StatusCode::PAYLOAD_TOO_LARGE, "Request too large", TOO_LARGE, "Send less data, then try again.")
            }
            Self::TooSlow => told(
                StatusCode::REQUEST_TIMEOUT,
                "Request too slow",
                "The request did not arrive within one minute. Nothing was changed.",
                "Check your connection, then try again.",
            ),
            Self::NoSuchPage => told(
                StatusCode::NOT_FOUND,
                "Page not found",
                "This page does not exist.",
                "Go to the list of clusters.",
            ),
            Self::App(error) => tell(error),
            Self::Draw(error) => internal(error),
        };
        let page = ErrorPage { title: told.title, text: told.text, next: told.next, code: told.status.as_u16() };
        let body = page.render().unwrap_or_else(|_| told.title.to_owned());
        let mut response = (told.status, Html(body)).into_response();
        // `conflicts::ask` replaces this page with its question.
        if let Self::App(AppError::EditConflict(changes)) = self {
            response.extensions_mut().insert(*changes);
        }
        response
    }
}
