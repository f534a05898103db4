//! The timeouts of the running corosync, which show whether it has loaded a new configuration.

use std::time::Duration;

use axum::Json;
use management::wire::api::RunningTimes;
use node::corosync::RuntimeConf;

use crate::http::problem::ApiError;

pub(crate) async fn show() -> Result<Json<RunningTimes>, ApiError> {
    let running =
        RuntimeConf::query(Duration::from_secs(5)).await.map_err(|error| ApiError::refused(model::chain(&error)))?;
    Ok(Json(RunningTimes { token_ms: running.times().token_ms }))
}
