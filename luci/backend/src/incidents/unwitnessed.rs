//! Outages whose beginning no member has reported: those of a blackout, and those that only the status shows.

use management::health::{is_down, why};
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{ClusterStatus, FactDetail, Phase, Reason, ServiceStatus};

use super::clients::own_event;
use super::scan::{Scan, ServiceOutage};
use crate::clock::ms;
use crate::repo::history::event_kinds::SERVICE_DOWN;
use crate::repo::history::events::Event;

/// After a planned start of the cluster, services wait for each other and for their databases.
const WAIT_MS_MAX: i64 = 20_000;

/// The services that are down, and that the cluster is not recovering.
pub fn stuck_services(status: &ClusterStatus) -> impl Iterator<Item = &ServiceStatus> {
    let is_stuck = |service: &&ServiceStatus| {
        let is_wanted = !service.reason.is_intended() && (service.frozen || service.reason != Reason::New);
        matches!(service.state, ServiceState::Stopped | ServiceState::Failed) && is_wanted && is_down(service)
    };
    status.services.iter().filter(|_| status.phase == Phase::Member).filter(is_stuck)
}

impl Scan {
    /// Follows the event that `StreamGap` has created. The loss of quorum has begun already.
    pub(super) fn read_blackout(&mut self, event: &Event) {
        let Some((FactDetail::Blackout { services, down_by }, index)) = event.detail().zip(self.open_loss("")) else {
            return;
        };
        self.losses[index].began_by = Some(ms(down_by));
        self.losses[index].trace.events.insert(event.id);
        self.owners.clear();
        let is_listed = |it: &ServiceOutage| services.iter().any(|name| name.as_str() == it.service);
        self.outages.retain(|it| it.cause != Some(index) || it.reported || is_listed(it));
        for service in &services {
            if self.open(service.as_str()).is_none() {
                self.begin(service.as_str(), event.at, Some(index));
            }
            self.open(service.as_str()).into_iter().for_each(|outage| outage.reported = true);
        }
    }

    fn is_of_blackout(&self, outage: &ServiceOutage) -> bool {
        outage.until.is_none() && outage.cause.is_some_and(|index| self.losses[index].began_by.is_some())
    }

    /// The service has kept running on a node that luci could not reach.
    pub(super) fn withdraw_blackout(&mut self, service: &str) {
        let Some(place) = self.outages.iter().position(|it| it.service == service && self.is_of_blackout(it)) else {
            return;
        };
        let cause = self.outages.remove(place).cause;
        if let Some(index) = cause.filter(|_| self.outages.iter().all(|other| other.cause != cause)) {
            self.losses[index].began_by = None;
        }
    }

    pub(super) fn compare_blackout(&mut self, status: &ClusterStatus) {
        let open = self.outages.iter().enumerate().filter(|(_, outage)| self.is_of_blackout(outage));
        let open = Vec::from_iter(open.map(|(place, it)| (place, ServiceName::parse(&it.service), it.from)));
        for (place, name, from) in open.into_iter().rev().filter(|(.., from)| ms(status.at) > *from) {
            let Some(service) = status.service(&name) else { continue };
            if service.state == ServiceState::Started && service.last_transition.is_none_or(|at| ms(at) < from) {
                self.withdraw_blackout(name.as_str());
            } else if service.frozen {
                self.outages[place].given_up.get_or_insert(from);
            }
        }
    }

    /// An event for each service that has been down for a while without an outage. `events`: those that were just read.
    pub(super) fn down_events(&mut self, status: &ClusterStatus, events: &[Event], now: i64) -> Vec<Event> {
        let mut found = Vec::new();
        for service in stuck_services(status) {
            let name = service.name.as_str();
            let since = service.last_transition.or(service.evidence.as_ref().and_then(|it| it.unserved_since));
            let last = events.iter().filter(|event| event.subject == name).max_by_key(|event| (event.at, event.id));
            // An earlier event would be ended by the later ones.
            let since = ms(since.unwrap_or(status.at)).max(last.map_or(0, |event| event.at));
            let is_known = self.open(name).is_some() || last.is_some_and(|event| event.kind == SERVICE_DOWN);
            if !is_known && !self.deleted.contains(name) && now - since >= WAIT_MS_MAX {
                let text = sentence!("{service} is down: {cause}", service = service.name.bare(), cause = why(service));
                found.push(own_event(name, SERVICE_DOWN, since, text.into()));
            }
        }
        found
    }
}
