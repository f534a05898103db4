//! A node's part in a take-over from Pacemaker, and in the hand-back.

use std::time::Duration;

use imports::take_over::{PacemakerForecast, TakeOverFacts, TakeOverRecord, TakeOverStep};
use management::api::{CheckConf, path};
use management::storage::StepDone;
use reqwest::Method;
use shared::adoption::{Adoption, AdoptionForecast};

use super::{QUICK, Result, Ricci};

/// Allows for the probes of many resources, and for Pacemaker to come to rest.
const LONG: Duration = Duration::from_secs(300);

impl Ricci {
    /// The cluster.conf with which a take-over has begun.
    pub async fn take_over_record(&self) -> Result<Option<String>> {
        self.call(Method::GET, path::TAKE_OVER, None::<&()>, QUICK).await.map(|TakeOverRecord { text }| text)
    }

    pub async fn inspect_for_take_over(&self, text: &str) -> Result<TakeOverFacts> {
        let question = CheckConf { text: text.to_owned(), agents: false };
        self.patient()?.call(Method::POST, path::TAKE_OVER_INSPECTION, Some(&question), LONG).await
    }

    pub async fn pacemaker_forecast(&self) -> Result<PacemakerForecast> {
        self.patient()?.call(Method::GET, path::PACEMAKER_FORECAST, None::<&()>, LONG).await
    }

    pub async fn adoption_forecast(&self, adoption: &Adoption) -> Result<AdoptionForecast> {
        self.patient()?.call(Method::POST, path::TAKE_OVER_FORECAST, Some(adoption), LONG).await
    }

    pub async fn take_over_step(&self, step: &TakeOverStep) -> Result<StepDone> {
        self.patient()?.call(Method::POST, path::TAKE_OVER_STEP, Some(step), LONG).await
    }
}
