//! The calls for usage, logs and support bundles.

use std::time::Duration;

use management::api::path;
use management::bundle::{BundlePart, PART_MAX_BYTES};
use management::logs::{LogQuery, NodeLog};
use management::period::Period;
use management::usage::NodeUsage;
use reqwest::Method;

use super::{QUICK, Result, Ricci, SLOW};

/// ricci gives up after 10 s.
const LOGS: Duration = Duration::from_secs(12);

impl Ricci {
    pub async fn usage(&self) -> Result<NodeUsage> {
        self.call(Method::GET, path::USAGE, None::<&()>, QUICK).await
    }

    pub async fn logs(&self, query: &LogQuery) -> Result<NodeLog> {
        self.read_up_to(self.send(Method::POST, path::LOGS, Some(query), LOGS).await?, PART_MAX_BYTES).await
    }

    pub async fn bundle_part(&self, period: &Period) -> Result<BundlePart> {
        let patient = self.patient()?;
        patient.read_up_to(patient.send(Method::POST, path::BUNDLE, Some(period), SLOW).await?, PART_MAX_BYTES).await
    }
}
