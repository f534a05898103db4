//! What every API route is written with: its rule, its description, its body and its response.

use axum::Json;
use axum::extract::{FromRequest, Request};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use backend::repo::accounts::users::Role;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::problem::ApiError;
use crate::http::auth::{AccessRule, Doc};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::BODY_WAIT;
use crate::http::state::RouterState;

pub(super) const VIEWER: AccessRule = AccessRule::Cluster(Role::Viewer);
pub(super) const OPERATOR: AccessRule = AccessRule::Cluster(Role::Operator);
pub(super) const ADMINISTRATOR: AccessRule = AccessRule::Cluster(Role::Administrator);
pub(super) const LUCI: AccessRule = AccessRule::Luci(Role::Administrator);

/// Return type of API handlers.
pub(super) type ApiResult<T> = Result<T, ApiError>;

/// Documentation of a route, with its status on success.
pub(super) const fn says(summary: &'static str, status: u16) -> Doc {
    Doc { summary, body: None, status, answer: None, query: &[] }
}

/// A JSON body; an invalid body is reported as a problem.
pub(super) struct Body<T>(pub(super) T);

impl<T: DeserializeOwned> FromRequest<RouterState> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &RouterState) -> Result<Self, ApiError> {
        match timeout(BODY_WAIT, Json::<T>::from_request(request, state)).await {
            Ok(Ok(Json(body))) => Ok(Self(body)),
            Ok(Err(rejection)) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => {
                Err(PageError::TooLarge.into())
            }
            Ok(Err(rejection)) => Err(PageError::Unreadable(rejection.body_text()).into()),
            Err(_) => Err(PageError::TooSlow.into()),
        }
    }
}

/// Response for a new object, with its URL.
pub(super) fn made(status: StatusCode, location: String, body: impl Serialize) -> Response {
    (status, [(header::LOCATION, location)], Json(body)).into_response()
}
