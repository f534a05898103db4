//! The owner's last complete trial, which shows what has broken since the start. It is saved below /run, so that it
//! outlasts a reload of the daemon and a long freeze.

use std::time::SystemTime;

use machine::clock;
use model::conf::services::start_order::start_order;
use model::ids::{ResourceName, Time};

use super::{Trial, TrialOutcome};
use crate::resources::output::quoted_settings;

impl Trial {
    /// `run`, compared with the last trial of the same resources.
    pub(crate) async fn run_after_earlier(mut self) -> TrialOutcome {
        if !self.is_owner() {
            return Box::pin(self.run()).await;
        }
        let names: Vec<_> = start_order(&self.service).into_iter().map(|resource| resource.name.clone()).collect();
        let file = self.places.output_file(self.service.instance(), &"all".into(), "checks");
        let bytes = std::fs::read(&file).unwrap_or_default();
        let saved: Option<(Vec<ResourceName>, Time, TrialOutcome)> = serde_json::from_slice(&bytes).ok();
        self.earlier = saved.filter(|(known, ..)| *known == names).map(|(_, at, outcome)| (at, outcome));
        let at = Time(clock::millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()));
        let outcome = Box::pin(self.run()).await;
        if outcome.is_complete()
            && let Err(error) = quoted_settings::save(&serde_json::json!([names, at, outcome]).to_string(), &file)
        {
            tracing::debug!("cannot save {}: {error}", file.display());
        }
        outcome
    }
}
