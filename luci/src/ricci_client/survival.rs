//! The calls that search for weak points, and that make a service fail in a drill.

use std::time::Duration;

use management::api::{FailService, path};
use reqwest::Method;
use shared::ids::ServiceName;
use shared::status::Answer;
use shared::survival::{Survival, SurvivalQuery};

use super::{QUICK, Result, Ricci};

/// ricci gives up after 20 s.
const SURVIVAL: Duration = Duration::from_secs(22);

impl Ricci {
    /// Finds the failures that stop a service. Nothing is changed.
    pub async fn survival(&self, query: &SurvivalQuery) -> Result<Survival> {
        self.call(Method::POST, path::SURVIVAL, Some(query), SURVIVAL).await
    }

    /// Stops one resource of a service of this node without the cluster.
    pub async fn fail_service(&self, service: &ServiceName) -> Result<Answer> {
        self.call(Method::POST, path::FAIL_SERVICE, Some(&FailService { service: service.clone() }), QUICK).await
    }
}
