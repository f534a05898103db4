//! A service that has failed to start on the free nodes waits for the occupied ones, and tries the free ones again
//! meanwhile. `fold::retry` sets the pauses.

use shared::conf::model::Service;
use shared::feature::Feature;
use shared::ids::Time;
use shared::status::Reason;

use crate::message::Decision;
use crate::policy::services::ServiceView;
use crate::state::placement::Load;
use crate::state::record::Record;
use crate::state::replicated::node_name;

impl ServiceView<'_> {
    /// The record without its failed starts, once the pause is over.
    pub(crate) fn record_for_retry(&self, now: Time) -> Option<Record> {
        if !self.record.is_crowded_out() || self.conf.rm.stay_stopped || !self.state.supports(Feature::CrowdedRetry) {
            return None;
        }
        if let Some(retry) = self.record.pause.retry.filter(|retry| retry.at > now) {
            self.look_again(Some(retry.at));
            return None;
        }
        let mut record = self.record.clone();
        record.round.tried.clear();
        Some(record)
    }

    /// A retry displaces nothing.
    pub(super) fn retry_beside_others(
        &self,
        service: &Service,
        load: &Load<'_>,
        now: Time,
    ) -> Option<(Decision, Reason)> {
        let record = self.record_for_retry(now)?;
        let view = ServiceView::new(self.state, self.conf, self.name, &record, self.eligible_nodes);
        let next = view.place(service, load, now);
        self.look_again(view.due.get());
        let (start, mut reason) = next.decision().filter(|(decision, _)| matches!(decision, Decision::Start { .. }))?;
        if let Reason::Placed { because, .. } = &mut reason {
            let tried = self.record.round.tried.iter().map(|&id| node_name(self.conf, id)).collect();
            **because = Reason::NoNodeLeft { tried };
        }
        Some((start, reason))
    }
}
