//! The calls that service templates make.

use std::time::Duration;

use management::api::path;
use management::servers::{InspectServer, ServerFacts, ServerStep};
use management::storage::StepDone;
use reqwest::Method;

use super::{Result, Ricci};

/// ricci's own timeout is 40 s.
const INSPECTION: Duration = Duration::from_secs(45);
/// Allows time to copy a database; ricci's own timeout is an hour.
const STEP: Duration = Duration::from_secs(3610);

impl Ricci {
    pub async fn inspect_server(&self, subject: &InspectServer) -> Result<ServerFacts> {
        self.call(Method::POST, path::SERVER_INSPECTION, Some(subject), INSPECTION).await
    }

    pub async fn server_step(&self, step: &ServerStep) -> Result<StepDone> {
        self.patient()?.call(Method::POST, path::SERVER_STEP, Some(step), STEP).await
    }
}
