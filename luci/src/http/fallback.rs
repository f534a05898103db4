//! Responses for requests that reach no handler: a page, or a problem for the API.

use std::time::Duration;

use askama::Template;
use axum::body::HttpBody as _;
use axum::extract::Request;
use axum::http::{StatusCode, Uri, Version, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};
use futures_util::StreamExt as _;
use views::layout::error::ErrorPage;

use super::api::problem::{self, ApiError};
use super::layout::error::{BODY_MAX_BYTES, PageError, TOO_LARGE};

/// The refusal of an upload waits this long for its end.
const DISCARD_WAIT: Duration = Duration::from_secs(5);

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

/// Over HTTP/2, an answer before the end of an upload resets the stream, and curl then shows only "Stream error".
pub(super) async fn discard_large_upload(request: Request, next: Next) -> Response {
    let length = request.body().size_hint().lower();
    if request.version() != Version::HTTP_2 || length <= BODY_MAX_BYTES as u64 {
        return next.run(request).await;
    }
    let mut body = request.into_body().into_data_stream();
    let discard = async { while let Some(Ok(_)) = body.next().await {} };
    let _ = tokio::time::timeout(DISCARD_WAIT, discard).await;
    StatusCode::PAYLOAD_TOO_LARGE.into_response()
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
            ("Method not allowed", "This URL does not support this type of request. Nothing was changed.")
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
