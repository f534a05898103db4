//! Idempotency keys: a repeated request with the same `Idempotency-Key` returns the first response and has no further
//! effect. `auth` calls this module for every mutating API request with a key.

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use backend::app::{App, AppError, Principal};
use backend::repo::idempotency::{IdempotencyState, StoredAnswer};
use backend::tokens;
use tokio::time::timeout;

use super::problem::ApiError;
use crate::http::layout::error::PageError;
use crate::http::layout::forms::BODY_WAIT;

/// Name of the request header.
const KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// Marks a response that was stored for an earlier request.
const REPLAYED: HeaderName = HeaderName::from_static("idempotency-replayed");
/// Maximum length of a key.
const KEY_MAX: usize = 255;
/// Maximum length of a request body to compare, and of a response to store.
const BODY_MAX_BYTES: usize = 4 * 1024 * 1024;

/// The idempotency key of a mutating request.
pub(crate) fn key(request: &Request) -> Option<HeaderValue> {
    // A response that contains a secret or an archive is never stored.
    let path = request.uri().path();
    let is_bundle =
        matches!(path.split('/').collect::<Vec<_>>()[..], ["", "api", "v1", "clusters", _, "support-bundle"]);
    if request.method() == Method::GET || path == TOKENS || is_bundle {
        return None;
    }
    request.headers().get(KEY).cloned()
}

/// Identifies equal requests: method, path and content, passwords included.
fn fingerprint(secret: &[u8; 32], method: &Method, path: &str, body: &[u8]) -> String {
    let content = match serde_json::from_slice::<serde_json::Value>(body) {
        Ok(value) => value.to_string(),
        Err(_) => tokens::hex(body),
    };
    tokens::keyed_hash(secret, &format!("{method} {path}\n{content}"))
}

/// Executes a request unless its key was already used.
pub(crate) async fn once(app: &App, who: &Principal, key: HeaderValue, request: Request, next: Next) -> Response {
    match carry_out(app, who, &key, request, next).await {
        Ok(response) => response,
        Err(error) => ApiError::from(error).into_response(),
    }
}

async fn carry_out(
    app: &App,
    who: &Principal,
    key: &HeaderValue,
    request: Request,
    next: Next,
) -> Result<Response, PageError> {
    let key = key.to_str().ok().filter(|key| !key.is_empty() && key.len() <= KEY_MAX);
    let key = key.ok_or_else(|| AppError::field("Idempotency-Key", "use 1 to 255 printable characters"))?;
    let (parts, body) = request.into_parts();
    let read = timeout(BODY_WAIT, to_bytes(body, BODY_MAX_BYTES)).await;
    let body = read.map_err(|_| PageError::TooSlow)?.map_err(|_| PageError::TooLarge)?;
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
    let fingerprint = fingerprint(&app.repeat_key, &parts.method, path, &body);
    match app.repo.begin_once(who.id, key, &fingerprint).await? {
        IdempotencyState::New => {}
        IdempotencyState::Other => {
            let text = "this key was used for another request; take a new one for each request";
            return Err(AppError::field("Idempotency-Key", text).into());
        }
        IdempotencyState::UnderWay => {
            return Err(AppError::Conflict("the first request with this key is still being carried out".into()).into());
        }
        IdempotencyState::Answered(answer) => return Ok(replayed(answer)),
    }
    let response = next.run(Request::from_parts(parts, Body::from(body))).await;
    let (mut parts, body) = response.into_parts();
    let body = to_bytes(body, BODY_MAX_BYTES).await.unwrap_or_else(|_| Bytes::new());
    if parts.status.is_server_error() {
        // The key can be used again: it is unknown whether the request had any effect.
        app.repo.forget_once(who.id, key).await?;
    } else {
        let text = |name| parts.headers.get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
        let answer = StoredAnswer {
            status: i64::from(parts.status.as_u16()),
            kind: text(header::CONTENT_TYPE).unwrap_or_default(),
            location: text(header::LOCATION),
            body: String::from_utf8_lossy(&body).into_owned(),
        };
        app.repo.end_once(who.id, key, &answer).await?;
    }
    parts.headers.remove(header::CONTENT_LENGTH);
    Ok(Response::from_parts(parts, Body::from(body)))
}

fn replayed(answer: StoredAnswer) -> Response {
    let status = u16::try_from(answer.status).ok().and_then(|status| StatusCode::from_u16(status).ok());
    let mut response = (status.unwrap_or(StatusCode::OK), answer.body).into_response();
    let headers = response.headers_mut();
    headers.remove(header::CONTENT_TYPE);
    let value = |text: &str| HeaderValue::from_str(text).ok();
    headers.extend(value(&answer.kind).map(|kind| (header::CONTENT_TYPE, kind)));
    headers.extend(answer.location.as_deref().and_then(value).map(|location| (header::LOCATION, location)));
    headers.insert(REPLAYED, HeaderValue::from_static("true"));
    response
}

/// Path for creating tokens. Its responses contain a secret and are therefore not stored for repeated requests; a
/// repeated request fails because the name is taken.
pub(super) const TOKENS: &str = "/api/v1/account/tokens";
