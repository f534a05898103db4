//! Responses for requests that reach no handler: a page, or a problem for the API.

use askama::Template;
use axum::extract::Request;
use axum::http::{StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};
use views::layout::error::ErrorPage;

use super::api::problem::{self, ApiError};
use super::layout::error::{PageError, TOO_LARGE};

pub(super) async fn not_found(uri: Uri) -> Response {
    tracing::debug!(%uri, "no such page");
    if is_api(&uri) {
        ApiError::from(PageError::NoSuchPage).into_response()
    } else {
        PageError::NoSuchPage.into_response()
    }
}

fn is_api(uri: &Uri) -> bool {
    uri.path().starts_with("/api/")
}

/// Converts errors of the HTTP framework (wrong method, body too large, foreign origin, invalid path) to error pages,
/// or to problems for the API.
pub(super) async fn as_page(request: Request, next: Next) -> Response {
    let api = is_api(request.uri());
    let response = next.run(request).await;
    let status = response.status();
    let is_told =
        response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| !kind.as_bytes().starts_with(b"text/plain"));
    if is_told || !(status.is_client_error() || status.is_server_error()) {
        return response;
    }
    if api {
        return problem::of_status(status);
    }
    let (title, text) = match status {
        StatusCode::FORBIDDEN => ("Request refused", "The request came from another site. Nothing was changed."),
        StatusCode::PAYLOAD_TOO_LARGE => ("Request too large", TOO_LARGE),
        StatusCode::NOT_FOUND => ("Not found", "This page does not exist."),
        StatusCode::METHOD_NOT_ALLOWED => {
            ("Method not allowed", "This address does not support the request. Nothing was changed.")
        }
        _ => ("Invalid request", "The address or form is incomplete. Nothing was changed."),
    };
    let page = ErrorPage {
        title,
        text: text.into(),
        next: "Reload the page, or go to the list of clusters.",
        code: status.as_u16(),
    };
    let body = page.render().unwrap_or_else(|_| title.to_owned());
    (status, Html(body)).into_response()
}
