//! The times of client checks. The status has only the latest gap in the answers of a service, so its beginning and its
//! end are stored as events. A gap corrects the times of the outages that it overlaps; without any, it is an outage.

use std::collections::BTreeSet;

use management::health::is_down;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{self, ClientCheckState, ClusterStatus, ServiceStatus};
use serde::{Deserialize, Serialize};

use super::scan::{Scan, ServiceOutage};
use super::{Phase, Span};
use crate::clock::ms;
use crate::repo::history::event_kinds::{CLIENTS_SERVED, CLIENTS_UNCHECKED, CLIENTS_UNSERVED, SERVICE_DOWN};
use crate::repo::history::events::{Event, EventData};

/// A time in which the client checks of a service got no good answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Gap {
    service: String,
    times: MeasuredOutage,
    failure: Text,
    events: BTreeSet<i64>,
}

/// What client checks know about the times of an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MeasuredOutage {
    /// The outage began between these two times.
    last_answer: i64,
    first_failure: i64,
    end: OutageEnd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum OutageEnd {
    Open,
    Answered(i64),
    /// The checks ended, or the time of their first answer is unknown.
    AtLeast(i64),
}

impl Gap {
    pub(super) fn until(&self) -> Option<i64> {
        match self.times.end {
            OutageEnd::Open => None,
            OutageEnd::Answered(at) | OutageEnd::AtLeast(at) => Some(at),
        }
    }
}

impl MeasuredOutage {
    /// The cluster's estimate of the beginning stays if it lies between two requests. `marks`: the phases of the outage.
    pub(super) fn correct(self, reported: Span, marks: &[(Phase, i64)]) -> Span {
        // An answer during a start that failed hides the earlier gap, because the status has only the latest one.
        let is_hidden = marks.iter().any(|&(phase, at)| phase == Phase::Waited && at < self.last_answer);
        let from = if is_hidden { reported.from } else { reported.from.max(self.last_answer) }.min(self.first_failure);
        let until = reported.until.and_then(|until| match self.end {
            _ if matches!(marks.last(), Some((Phase::Disabled, _))) => Some(until),
            OutageEnd::Open => None,
            OutageEnd::Answered(at) => Some(at),
            OutageEnd::AtLeast(at) => Some(at.max(until)),
        });
        Span { from, until: until.map(|until| until.max(from)) }
    }
}

impl Scan {
    /// Follows an event that `client_events` created. False for other events.
    pub(super) fn read_of_clients(&mut self, event: &Event) -> bool {
        let end = match event.kind.as_str() {
            CLIENTS_UNSERVED => OutageEnd::Open,
            CLIENTS_SERVED => OutageEnd::Answered(event.at),
            CLIENTS_UNCHECKED => OutageEnd::AtLeast(event.at),
            _ => return false,
        };
        let open = self.gaps.iter_mut().rfind(|gap| gap.service == event.subject && gap.times.end == OutageEnd::Open);
        match (open, end) {
            (None, OutageEnd::Open) => self.gaps.push(Gap {
                service: event.subject.clone(),
                times: MeasuredOutage {
                    last_answer: event.data.last_answer.unwrap_or(event.at),
                    first_failure: event.at,
                    end,
                },
                failure: event.said(),
                events: BTreeSet::from([event.id]),
            }),
            (Some(gap), OutageEnd::Answered(at) | OutageEnd::AtLeast(at)) => {
                gap.times.end = end;
                gap.events.insert(event.id);
                let from = self.counts_from.entry(event.subject.clone()).or_default();
                *from = at.max(*from);
            }
            (None, _) | (Some(_), OutageEnd::Open) => {}
        }
        true
    }

    /// The checks of a service fail while it is off on purpose, too.
    pub(super) fn follow_intent(&mut self, event: &Event) {
        match event.kind.as_str() {
            "service-stopped" | "service-disabled" if self.open(&event.subject).is_none() => {
                self.counts_from.insert(event.subject.clone(), i64::MAX);
            }
            "service-starting" | "service-started" if self.counts_from.get(&event.subject) == Some(&i64::MAX) => {
                self.counts_from.insert(event.subject.clone(), event.at);
            }
            _ => {}
        }
    }

    /// The beginnings and ends of gaps that the status shows and the events lack.
    pub(super) fn client_events(&self, status: &ClusterStatus) -> Vec<Event> {
        let open: Vec<&Gap> = self.gaps.iter().filter(|gap| gap.times.end == OutageEnd::Open).collect();
        let ended = open.iter().filter_map(|gap| end_of(gap, status));
        let others = status.services.iter().filter(|one| open.iter().all(|gap| gap.service != one.name.as_str()));
        ended.chain(others.filter_map(|service| self.beginning(service))).collect()
    }

    /// A gap counts if a check that has passed before now fails, or during an outage. Planned moves have gaps, too.
    fn beginning(&self, service: &ServiceStatus) -> Option<Event> {
        let name = service.name.as_str();
        let gap = latest_gap(service)?;
        let counts_from = self.counts_from.get(name).copied().unwrap_or_default();
        let last_answer = ms(gap.last_answer?).max(counts_from);
        let from = ms(gap.first_failure).max(counts_from);
        let until = gap.first_answer.map_or(i64::MAX, ms);
        if until <= from || (gap.first_answer.is_none() && has_no_failing_checks(service)) {
            return None;
        }
        let has_passed = |gap: Option<status::Gap>| gap.is_some_and(|gap| gap.last_answer.is_some());
        let failed = service.checks.iter().find(|check| check.state.is_failed() && has_passed(check.gap));
        let is_failing = failed.is_some() && gap.first_answer.is_none();
        if !is_failing && !self.outages.iter().any(|down| self.overlaps(down, name, from, until)) {
            return None;
        }
        let text = match failed.and_then(|check| check.cause.as_ref()) {
            Some(cause) => sentence!("{service} stopped serving clients: {cause}", service = name, cause),
            None => sentence!("{service} stopped serving clients", service = name),
        };
        let mut event = own_event(name, CLIENTS_UNSERVED, from, text.into());
        event.data.last_answer = Some(last_answer);
        Some(event)
    }

    fn overlaps(&self, down: &ServiceOutage, service: &str, from: i64, until: i64) -> bool {
        let span = self.span(down);
        let is_planned = down.cause.is_some_and(|index| self.losses[index].planned);
        down.service == service && !is_planned && span.from <= until && span.until.is_none_or(|end| end > from)
    }

    fn is_in(&self, down: &ServiceOutage, gap: &Gap) -> bool {
        self.overlaps(down, &gap.service, gap.times.first_failure, gap.until().unwrap_or(i64::MAX))
    }

    /// Whether a gap can still change the times of an outage.
    pub(super) fn is_in_gap(&self, down: &ServiceOutage) -> bool {
        self.gaps.iter().any(|gap| self.is_in(down, gap))
    }

    /// Applies these gaps to the outages, and removes them.
    pub(super) fn absorb_gaps(&mut self, which: impl Fn(&Gap) -> bool) {
        let (absorbed, kept): (Vec<Gap>, Vec<Gap>) = std::mem::take(&mut self.gaps).into_iter().partition(which);
        self.gaps = kept;
        for gap in absorbed {
            self.absorb(gap);
        }
    }

    fn absorb(&mut self, gap: Gap) {
        let hit = self.outages.iter().enumerate().filter(|(_, down)| self.is_in(down, &gap));
        let mut hit: Vec<(i64, usize)> = hit.map(|(index, down)| (self.span(down).from, index)).collect();
        hit.sort_unstable();
        if hit.is_empty() {
            let service = gap.service.clone();
            let from = gap.times.first_failure;
            hit.push((from, self.outages.len()));
            self.outages.push(ServiceOutage { service, from, until: gap.until(), ..ServiceOutage::default() });
        }
        // If restarts did not bring an answer, each outage lasts until the next one.
        let mut times = gap.times;
        for (place, &(_, index)) in hit.iter().enumerate() {
            let next = hit.get(place + 1).map(|(from, _)| *from);
            let end = next.map_or(gap.times.end, OutageEnd::AtLeast);
            let down = &mut self.outages[index];
            down.measured = Some(MeasuredOutage { end, ..down.measured.unwrap_or(times) });
            if place == 0 {
                down.trace.events.extend(&gap.events);
            }
            if down.cause.is_none() {
                down.failure.get_or_insert_with(|| gap.failure.clone());
            }
            times = next.map_or(times, |at| MeasuredOutage { last_answer: at, first_failure: at, end });
        }
    }
}

/// The event that ends a gap, if the status shows its end.
fn end_of(open: &Gap, status: &ClusterStatus) -> Option<Event> {
    let name = open.service.as_str();
    let from = open.times.first_failure;
    let service = status.services.iter().find(|service| service.name.as_str() == name);
    let gap = service.and_then(latest_gap);
    // An answer between the stored gap and the one in the status.
    let between = gap.and_then(|gap| gap.last_answer).map(ms).filter(|at| *at > from);
    if let Some(at) = gap.and_then(|gap| gap.first_answer).map(ms).filter(|at| *at >= from && between.is_none()) {
        return Some(own_event(
            name,
            CLIENTS_SERVED,
            at,
            sentence!("{service} serves clients again", service = name).into(),
        ));
    }
    if between.is_none() && !service.is_none_or(has_no_failing_checks) {
        return None;
    }
    let changed = service.and_then(|service| service.last_transition).map(ms).filter(|at| *at > from);
    let at = [changed, between].into_iter().flatten().min().unwrap_or(ms(status.at).max(from));
    let text = sentence!("The client checks of {service} no longer fail", service = name);
    Some(own_event(name, CLIENTS_UNCHECKED, at, text.into()))
}

/// Whether all checks pass, or the service is off on purpose.
pub fn has_no_failing_checks(service: &ServiceStatus) -> bool {
    let is_off = matches!(service.state, ServiceState::Stopped | ServiceState::Disabled) && !is_down(service);
    is_off || service.checks.iter().all(|check| check.state == ClientCheckState::Passed)
}

/// The latest time in which any check of a service failed. A check that has never passed may be wrong itself.
fn latest_gap(service: &ServiceStatus) -> Option<status::Gap> {
    let gaps = service.checks.iter().filter_map(|check| check.gap);
    let gaps: Vec<status::Gap> = gaps.filter(|gap| gap.last_answer.or(gap.first_answer).is_some()).collect();
    let latest = gaps.iter().map(|gap| gap.first_failure).max()?;
    let together = || gaps.iter().filter(|gap| gap.first_answer.is_none_or(|at| at >= latest));
    let first = together().min_by_key(|gap| gap.first_failure)?;
    let first_answer = together().try_fold(latest, |last, gap| Some(last.max(gap.first_answer?)));
    Some(status::Gap { first_answer, ..*first })
}

/// An event that is not stored yet.
pub(super) fn own_event(service: &str, kind: &str, at: i64, text: Text) -> Event {
    Event {
        id: 0,
        at,
        subject_kind: "service".into(),
        subject: service.to_owned(),
        severity: if matches!(kind, CLIENTS_UNSERVED | SERVICE_DOWN) { "error" } else { "info" }.into(),
        kind: kind.to_owned(),
        data: EventData { sentence: text.sentence().cloned(), ..EventData::default() },
        text: text.into(),
        reason: None,
    }
}
