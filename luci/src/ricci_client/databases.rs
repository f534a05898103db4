//! The calls that come before a node gets a copy of a replicated database.

use std::time::Duration;

use management::api::path;
use management::databases::{CopyFacts, CopyQuery};
use management::storage::StepDone;
use reqwest::Method;

use super::{Result, Ricci};

/// ricci's own timeout is 40 s.
const INSPECTION: Duration = Duration::from_secs(45);
/// A server can be slow to stop; ricci's own timeout is 600 s.
const SET_ASIDE: Duration = Duration::from_secs(610);

impl Ricci {
    pub async fn inspect_copy(&self, query: &CopyQuery) -> Result<CopyFacts> {
        self.call(Method::POST, path::COPY_INSPECTION, Some(query), INSPECTION).await
    }

    pub async fn set_copy_aside(&self, query: &CopyQuery) -> Result<StepDone> {
        self.patient()?.call(Method::POST, path::COPY_SET_ASIDE, Some(query), SET_ASIDE).await
    }
}
