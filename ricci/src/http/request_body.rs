//! Request bodies: limited in size, read within the route's deadline, and parsed once before the handler runs.
//!
//! An oversized body is rejected without being stored. The rest is read and discarded for a short time, because an
//! HTTP/1 client that is reset while sending would never see the error.

use std::time::Duration;

use axum::body::{Body, BodyDataStream};
use axum::extract::{FromRequest, Request};
use axum::http::{Version, header};
use futures_util::StreamExt as _;
use management::wire::api::ProblemCode;
use serde::de::DeserializeOwned;

use super::problem::ApiError;

/// Time and size limits for discarding a rejected body.
const DISCARD_WAIT: Duration = Duration::from_secs(5);
const DISCARD_MAX: usize = 32 * 1024 * 1024;

/// The route's size limit, added to the request by the guard.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BodyMax(pub(crate) usize);

/// A JSON body of type `T`.
pub(crate) struct JsonBody<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _state: &S) -> Result<Self, ApiError> {
        let max = request.extensions().get::<BodyMax>().map_or(0, |max| max.0);
        let bytes = collect(request.into_body(), max).await?;
        // An empty body selects the defaults if every field has one.
        let bytes: &[u8] = if bytes.is_empty() { b"{}" } else { &bytes };
        serde_json::from_slice(bytes)
            .map(Self)
            .map_err(|error| ApiError::bad_request(format!("invalid request body: {error}")))
    }
}

/// Rejects a body whose declared length is too large.
pub(crate) async fn check_length(request: Request, max: usize) -> Result<Request, ApiError> {
    let header = request.headers().get(header::CONTENT_LENGTH);
    let length: Option<u64> = header.and_then(|length| length.to_str().ok()?.parse().ok());
    match length {
        Some(length) if length > max as u64 => {
            // HTTP/2 can refuse in the middle of a body, and a client that waits for `100 Continue` sends nothing.
            if request.version() < Version::HTTP_2 && !request.headers().contains_key(header::EXPECT) {
                discard(request.into_body().into_data_stream()).await;
            }
            Err(too_large(max))
        }
        _ => Ok(request),
    }
}

async fn collect(body: Body, max: usize) -> Result<Vec<u8>, ApiError> {
    let mut bytes = Vec::new();
    let mut chunks = body.into_data_stream();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| ApiError::bad_request(format!("the request body is incomplete: {error}")))?;
        if bytes.len() + chunk.len() > max {
            discard(chunks).await;
            return Err(too_large(max));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

async fn discard(mut chunks: BodyDataStream) {
    let all = async {
        let mut discarded = 0;
        while let Some(Ok(chunk)) = chunks.next().await {
            discarded += chunk.len();
            if discarded > DISCARD_MAX {
                break;
            }
        }
    };
    // The request is rejected whatever the result.
    let _ = tokio::time::timeout(DISCARD_WAIT, all).await;
}

fn too_large(max: usize) -> ApiError {
    ApiError::new(ProblemCode::TooLarge, format!("the request body is larger than {max} bytes; nothing was saved"))
}
