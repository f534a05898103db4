//! How long services were up. An unplanned downtime is an outage as `incidents` records it; any other time in which a
//! service did not run is planned; time that luci did not observe is unknown and counts as neither up nor down. `app`
//! stores the result, because it outlives the events. Pure functions.

use std::collections::{BTreeMap, BTreeSet};

use management::health::is_down;
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, ServiceStatus};
use schemars::JsonSchema;

use crate::incidents::{Incident, Outage, Span};
use crate::repo::history::availability::{Changes, Downtime, DowntimeKind, TrackedPeriod};
use crate::repo::history::events::Event;

/// A shorter observation gap counts as unknown only for the services that were started in it.
pub const GAP_MS: i64 = 120_000;
/// The beginning of a service that has not run yet: it is listed, and none of its time counts.
const NOT_YET: i64 = i64::MAX;
/// How often to store the time up to which the state is known.
const CONFIRM_EVERY_MS: i64 = 15_000;
/// A confirmation that is later than this shows a gap.
const SHORT_GAP_MS: i64 = CONFIRM_EVERY_MS + 5_000;

/// A snapshot of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct AvailabilityInput<'a> {
    pub status: &'a ClusterStatus,
    /// When a member last confirmed the status.
    pub at: i64,
    /// Newest first.
    pub events: &'a [Event],
    pub incidents: &'a [Incident],
}

fn ms(time: model::ids::Time) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}

/// Whether the service is down; `None` if unknown.
fn is_off(service: &ServiceStatus) -> Option<bool> {
    match service.state {
        _ if service.cut_off_owner().is_some() => Some(false),
        ServiceState::Started | ServiceState::Migrating => Some(false),
        ServiceState::Checking | ServiceState::Uninitialized => None,
        _ => Some(true),
    }
}

/// The changes that bring the stored downtimes up to date.
pub fn changes(known: AvailabilityInput<'_>, followed: &[TrackedPeriod], stored: &[Downtime]) -> Changes {
    let mut changes = follow(known, followed);
    let found = downtimes(known, followed);
    // Earlier events were deleted, so the history before this one is incomplete.
    let complete_since = known.events.last().map_or(i64::MAX, |event| event.at);
    let key = |one: &Downtime| (one.service.clone(), one.kind, one.from_at);
    let by_key: BTreeMap<_, &Downtime> = stored.iter().map(|one| (key(one), one)).collect();
    let older = |one: &&Downtime| one.kind != DowntimeKind::Unknown && one.from_at < complete_since;
    for one in &found {
        let is_part = || {
            let of_service = stored.iter().filter(older).filter(|old| old.service == one.service);
            let from = one.from_at;
            let until = one.until_at.unwrap_or(i64::MAX);
            let mut of_service = of_service.map(|old| (old.from_at, old.until_at.unwrap_or(i64::MAX)));
            of_service.any(|(old_from, old_until)| old_from < until && from < old_until)
        };
        match by_key.get(&key(one)) {
            Some(same) if same.until_at == one.until_at => {}
            None if is_part() => {}
            _ => changes.put.push(one.clone()),
        }
    }
    let keys: BTreeSet<_> = found.iter().map(key).collect();
    let present: BTreeSet<&str> = known.status.services.iter().map(|service| service.name.as_str()).collect();
    for old in stored.iter().filter(|old| old.kind != DowntimeKind::Unknown && !keys.contains(&key(old))) {
        if old.from_at >= complete_since && present.contains(old.service.as_str()) {
            changes.gone.push(old.clone());
        } else if old.until_at.is_none()
            && let Some(until) = ended(known, &old.service)
        {
            changes.put.push(Downtime { until_at: Some(until.max(old.from_at)), ..old.clone() });
        }
    }
    changes
}

/// The changes while the nodes respond, but none of them has joined the cluster. The time until `at` is known if all
/// services are recorded as down.
pub fn changes_while_stopped(
    at: i64,
    incidents: &[Incident],
    followed: &[TrackedPeriod],
    stored: &[Downtime],
) -> Changes {
    let open = incidents.iter().flat_map(|incident| &incident.outages).filter(|outage| outage.until.is_none());
    let row = |it: &Outage| Downtime {
        service: it.service.clone(),
        kind: DowntimeKind::Unplanned,
        from_at: it.from,
        until_at: None,
    };
    let mut changes =
        Changes { put: open.map(row).filter(|one| !stored.contains(one)).collect(), ..Changes::default() };
    let is_down = |name: &str| stored.iter().chain(&changes.put).any(|it| it.service == name && it.until_at.is_none());
    let mut tracked =
        followed.iter().filter(|it| !it.service.is_empty() && it.until_at.is_none() && it.since_at != NOT_YET);
    if tracked.all(|one| is_down(&one.service)) {
        confirm(at, followed, &mut changes);
    }
    changes
}

/// Stores that the state of the cluster is known at this time, and records the observation gap before it.
fn confirm(at: i64, followed: &[TrackedPeriod], changes: &mut Changes) {
    let cluster = followed.iter().find(|one| one.service.is_empty());
    let since_at = cluster.map_or(at, |cluster| cluster.since_at);
    let until = cluster.map(|cluster| cluster.until_at.unwrap_or(cluster.since_at));
    if let Some(from_at) = until.filter(|until| at - until > GAP_MS) {
        changes.put.push(Downtime { service: String::new(), kind: DowntimeKind::Unknown, from_at, until_at: Some(at) });
    }
    if until.is_none_or(|until| at - until >= CONFIRM_EVERY_MS) {
        changes.followed.push(TrackedPeriod { service: String::new(), since_at, until_at: Some(at) });
    }
}

/// The end of a downtime whose events were all deleted.
fn ended(known: AvailabilityInput<'_>, service: &str) -> Option<i64> {
    match known.status.services.iter().find(|one| one.name.as_str() == service) {
        None => Some(known.at),
        Some(one) if is_off(one) == Some(false) => Some(one.last_transition.map_or(known.at, ms)),
        Some(_) => None,
    }
}

/// When a service first ran after this time; `None` if it has not. Failed first starts last until clients are served.
fn first_run(known: AvailabilityInput<'_>, service: &ServiceStatus, after: i64) -> Option<i64> {
    let name = service.name.as_str();
    let start = known.events.iter().rfind(|it| it.at > after && it.kind == "service-started" && it.subject == name);
    let started = start.map(|event| event.at).or((is_off(service) == Some(false)).then_some(known.at))?;
    let own = known.incidents.iter().filter(|it| it.losses.is_empty()).flat_map(|it| &it.outages);
    own.filter(|it| it.service == name && it.from < started).try_fold(started, |at, it| Some(at.max(it.until?)))
}

/// Starts tracking new services, stops tracking deleted ones, and records observation gaps.
fn follow(known: AvailabilityInput<'_>, followed: &[TrackedPeriod]) -> Changes {
    let mut changes = Changes::default();
    let row = |service: &str, since_at, until_at| TrackedPeriod { service: service.to_owned(), since_at, until_at };
    let unknown = |service: &str, from_at| Downtime {
        service: service.to_owned(),
        kind: DowntimeKind::Unknown,
        from_at,
        until_at: Some(known.at),
    };
    let by_service: BTreeMap<&str, &TrackedPeriod> = followed.iter().map(|one| (one.service.as_str(), one)).collect();
    let before = |service: &str| by_service.get(service).copied();
    confirm(known.at, followed, &mut changes);
    let confirmed = before("").and_then(|cluster| cluster.until_at);
    let short_gap_since = confirmed.filter(|at| (SHORT_GAP_MS..=GAP_MS).contains(&(known.at - at)));
    let services: BTreeSet<&str> = known.status.services.iter().map(|service| service.name.as_str()).collect();
    for service in &known.status.services {
        let name = service.name.as_str();
        match before(name) {
            None => changes.followed.push(row(
                name,
                first_run(known, service, 0).map_or(NOT_YET, |at| at.max(known.at)),
                None,
            )),
            Some(TrackedPeriod { since_at, until_at: Some(until), .. }) => {
                if first_run(known, service, *until).is_some() {
                    changes.put.push(unknown(name, *until));
                    changes.followed.push(row(name, known.at.min(*since_at), None));
                }
            }
            Some(TrackedPeriod { since_at: NOT_YET, .. }) => {
                changes.followed.extend(first_run(known, service, 0).map(|at| row(name, at, None)));
            }
            // The nodes lose their events when they restart, so those of a gap may be incomplete.
            Some(_) => {
                let changed = service.last_transition.map(ms).filter(|_| is_off(service) == Some(false));
                let period = short_gap_since.zip(changed).filter(|(since, changed)| changed > since);
                changes.put.extend(period.map(|(since, at)| Downtime { until_at: Some(at), ..unknown(name, since) }));
            }
        }
    }
    let present = followed.iter().filter(|one| !one.service.is_empty() && one.until_at.is_none());
    for gone in present.filter(|one| !services.contains(one.service.as_str())) {
        changes.followed.push(row(&gone.service, gone.since_at, Some(known.at)));
    }
    changes
}

/// All downtimes according to the events and the status.
fn downtimes(known: AvailabilityInput<'_>, followed: &[TrackedPeriod]) -> Vec<Downtime> {
    let row =
        |service: &str, kind, from_at, until_at| Downtime { service: service.to_owned(), kind, from_at, until_at };
    let all = || known.incidents.iter().flat_map(|incident| &incident.outages);
    let mut found: Vec<Downtime> =
        all().map(|one| row(&one.service, DowntimeKind::Unplanned, one.from, one.until)).collect();
    for service in &known.status.services {
        let name = service.name.as_str();
        let changed = service.last_transition.map(ms);
        let mut off = times_off(known.events, name);
        let open = off.last_mut().filter(|(_, until)| until.is_none());
        let mut older = None;
        match (is_off(service), open) {
            // The end was not reported.
            (Some(false), Some((from, until))) => {
                let last = known.events.first().map_or(known.at, |event| event.at);
                *until = Some(changed.unwrap_or(last).max(*from));
            }
            // The beginning is older than the events.
            (Some(true), None) => {
                let since = |name: &str| followed.iter().find(|one| one.service == name && one.since_at != NOT_YET);
                let since = since(name).or_else(|| since("")).map_or(known.at, |one| one.since_at);
                older = Some(changed.unwrap_or(since));
            }
            _ => {}
        }
        // Where client checks shortened an outage, the rest is no planned work: clients were served.
        let spans = |one: &Outage| [Some(Span { from: one.from, until: one.until }), one.reported];
        let spans = all().filter(|one| one.service == name).flat_map(spans).flatten();
        let outages: Vec<(i64, i64)> = spans.map(|span| (span.from, span.until.unwrap_or(i64::MAX))).collect();
        let planned = off.into_iter().flat_map(|(from, until)| without(from, until, &outages));
        found.extend(planned.map(|(from, until)| row(name, DowntimeKind::Planned, from, until)));
        if let Some(from) = older.filter(|_| outages.iter().all(|(_, until)| *until < i64::MAX)) {
            let kind = if is_down(service) { DowntimeKind::Unplanned } else { DowntimeKind::Planned };
            found.push(row(name, kind, from, None));
        }
    }
    // The status can be a moment older than the events.
    found.retain(|one| one.until_at != Some(one.from_at));
    found
}

/// The times in which a service did not run, from the first report that it stops to the report that it runs.
fn times_off(newest_first: &[Event], service: &str) -> Vec<(i64, Option<i64>)> {
    let mut off: Vec<(i64, Option<i64>)> = Vec::new();
    for event in newest_first.iter().rev().filter(|event| event.subject == service && !event.is_of_second_owner()) {
        let open = off.last_mut().filter(|(_, until)| until.is_none());
        match (event.kind.as_str(), open) {
            ("service-started", Some((from, until))) => *until = Some(event.at.max(*from)),
            (
                "service-stopping" | "service-stopped" | "service-disabled" | "service-recovering" | "service-failed",
                None,
            ) => off.push((event.at, None)),
            _ => {}
        }
    }
    off
}

/// The parts of an interval that no other interval covers.
fn without(from: i64, until: Option<i64>, others: &[(i64, i64)]) -> Vec<(i64, Option<i64>)> {
    let end = until.unwrap_or(i64::MAX);
    let mut others: Vec<(i64, i64)> = others.iter().copied().filter(|(a, b)| *a < end && *b > from).collect();
    others.sort_unstable();
    let mut parts = Vec::new();
    let mut at = from;
    for (other_from, other_until) in others {
        if other_from > at {
            parts.push((at, Some(other_from)));
        }
        at = at.max(other_until);
    }
    if at < end {
        parts.push((at, until));
    }
    parts
}

/// The start times of the last `count` hours or days in UTC, including the current one, followed by now.
pub fn edges(now: i64, unit_ms: i64, count: i64) -> Vec<i64> {
    let present = now - now.rem_euclid(unit_ms);
    (1 - count..=0).map(|place| present + place * unit_ms).chain([now]).collect()
}

/// Time in each state, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, JsonSchema)]
pub struct TimeSpent {
    pub up_ms: i64,
    pub unplanned_ms: i64,
    pub planned_ms: i64,
    pub unknown_ms: i64,
}

impl TimeSpent {
    fn add(&mut self, state: Option<DowntimeKind>, ms: i64) {
        *match state {
            None => &mut self.up_ms,
            Some(DowntimeKind::Unplanned) => &mut self.unplanned_ms,
            Some(DowntimeKind::Planned) => &mut self.planned_ms,
            Some(DowntimeKind::Unknown) => &mut self.unknown_ms,
        } += ms;
    }

    pub fn known_ms(&self) -> i64 {
        self.up_ms + self.unplanned_ms + self.planned_ms
    }

    pub fn sum(all: &[Self]) -> Self {
        all.iter().fold(Self::default(), |sum, one| Self {
            up_ms: sum.up_ms + one.up_ms,
            unplanned_ms: sum.unplanned_ms + one.unplanned_ms,
            planned_ms: sum.planned_ms + one.planned_ms,
            unknown_ms: sum.unknown_ms + one.unknown_ms,
        })
    }
}

/// The stored availability data of a cluster.
#[derive(Debug, Clone, Default)]
pub struct AvailabilityRecord {
    pub followed: Vec<TrackedPeriod>,
    pub downtimes: Vec<Downtime>,
    /// Until when the state is known.
    pub known_until: i64,
}

/// The last 30 days, by day.
#[derive(Debug)]
pub struct Month {
    /// The start of each day, and the time of the computation.
    pub edges: Vec<i64>,
    pub cluster: Vec<TimeSpent>,
    pub services: BTreeMap<String, Vec<TimeSpent>>,
}

impl Month {
    pub fn edges(now: i64) -> Vec<i64> {
        edges(now, 24 * 3_600_000, 30)
    }

    pub fn new(record: &AvailabilityRecord, edges: Vec<i64>) -> Self {
        let services = record.services(edges[0]).into_iter();
        let services = services.map(|name| (name.to_owned(), record.spent(Some(name), &edges))).collect();
        Self { cluster: record.spent(None, &edges), services, edges }
    }
}

/// A state transition of a service.
type CountChange = fn(&mut DowntimeCounts);

/// State of a service at one moment: whether it is tracked, and the number of open downtimes of each kind.
#[derive(Debug, Clone, Copy, Default)]
struct DowntimeCounts {
    followed: i32,
    unplanned: i32,
    planned: i32,
    unknown: i32,
}

impl DowntimeCounts {
    /// `None` if the service does not count; `Some(None)` while it runs. A known failure counts even if luci did not
    /// observe it.
    fn state(self) -> Option<Option<DowntimeKind>> {
        match self {
            Self { followed: ..=0, .. } => None,
            Self { unplanned: 1.., .. } => Some(Some(DowntimeKind::Unplanned)),
            Self { unknown: 1.., .. } => Some(Some(DowntimeKind::Unknown)),
            Self { planned: 1.., .. } => Some(Some(DowntimeKind::Planned)),
            _ => Some(None),
        }
    }
}

/// The state of all services as one: down while any has failed, up while any runs.
fn together(services: &[DowntimeCounts]) -> Option<DowntimeKind> {
    let states: Vec<Option<DowntimeKind>> = services.iter().filter_map(|service| service.state()).collect();
    let has = |kind| states.contains(&kind);
    match () {
        () if has(Some(DowntimeKind::Unplanned)) => Some(DowntimeKind::Unplanned),
        () if has(Some(DowntimeKind::Unknown)) || states.is_empty() => Some(DowntimeKind::Unknown),
        () if has(None) => None,
        () => Some(DowntimeKind::Planned),
    }
}

impl AvailabilityRecord {
    /// Names of the services that were followed after `since`.
    pub fn services(&self, since: i64) -> Vec<&str> {
        let present = self.followed.iter().filter(|one| !one.service.is_empty());
        let mut names: Vec<&str> = present
            .filter(|one| one.until_at.is_none_or(|until| until > since))
            .map(|one| one.service.as_str())
            .collect();
        names.sort_unstable();
        names
    }

    /// Time in each state for every interval between `edges`, for one service or all services combined.
    pub fn spent(&self, service: Option<&str>, edges: &[i64]) -> Vec<TimeSpent> {
        let (Some(&start), Some(&end)) = (edges.first(), edges.last()) else { return Vec::new() };
        let names: Vec<&str> = match service {
            Some(service) => vec![service],
            None => self.services(start),
        };
        let mut services = vec![DowntimeCounts::default(); names.len()];
        let mut steps = self.steps(&names);
        steps.sort_unstable_by_key(|(at, ..)| *at);
        let mut steps = steps.into_iter().peekable();
        let mut parts = vec![TimeSpent::default(); edges.len().saturating_sub(1)];
        let mut at = start;
        let mut part = 0;
        while at < end {
            while let Some((_, place, change)) = steps.next_if(|(step_at, ..)| *step_at <= at) {
                change(&mut services[place]);
            }
            while edges[part + 1] <= at {
                part += 1;
            }
            let next = steps.peek().map_or(end, |(step_at, ..)| *step_at).min(edges[part + 1]);
            parts[part].add(together(&services), next - at);
            at = next;
        }
        parts
    }

    /// State transitions: time, index of the service, change.
    fn steps(&self, names: &[&str]) -> Vec<(i64, usize, CountChange)> {
        let mut steps: Vec<(i64, usize, CountChange)> = Vec::new();
        let end = |until: Option<i64>| until.unwrap_or(self.known_until).min(self.known_until);
        for (place, name) in names.iter().enumerate() {
            for one in self.followed.iter().filter(|one| one.service == *name) {
                steps.push((one.since_at, place, |now| now.followed += 1));
                steps.push((end(one.until_at), place, |now| now.followed -= 1));
            }
            for one in self.downtimes.iter().filter(|one| one.service.is_empty() || one.service == *name) {
                let (begin, finish): (CountChange, CountChange) = match one.kind {
                    DowntimeKind::Unplanned => (|now| now.unplanned += 1, |now| now.unplanned -= 1),
                    DowntimeKind::Planned => (|now| now.planned += 1, |now| now.planned -= 1),
                    DowntimeKind::Unknown => (|now| now.unknown += 1, |now| now.unknown -= 1),
                };
                steps.push((one.from_at, place, begin));
                steps.push((end(one.until_at).max(one.from_at), place, finish));
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use model::ids::{NodeId, ServiceName, Time};
    use model::status::{Phase, Quorum, Reason};

    use super::*;
    use crate::repo::history::events::EventData;

    const MINUTE: i64 = 60_000;

    fn followed(service: &str, since_at: i64, until_at: Option<i64>) -> TrackedPeriod {
        TrackedPeriod { service: service.into(), since_at, until_at }
    }

    fn down(service: &str, kind: DowntimeKind, from_at: i64, until_at: Option<i64>) -> Downtime {
        Downtime { service: service.into(), kind, from_at, until_at }
    }

    fn minutes(spent: &[TimeSpent]) -> Vec<(i64, i64, i64, i64)> {
        let minutes = |ms: i64| ms / MINUTE;
        let one = |one: &TimeSpent| {
            (minutes(one.up_ms), minutes(one.unplanned_ms), minutes(one.planned_ms), minutes(one.unknown_ms))
        };
        spent.iter().map(one).collect()
    }

    #[test]
    fn unknown_time_is_neither_up_nor_down_and_a_known_failure_stays_known() {
        let record = AvailabilityRecord {
            followed: vec![followed("", 0, None), followed("web", 10 * MINUTE, None)],
            downtimes: vec![
                down("web", DowntimeKind::Planned, 20 * MINUTE, Some(25 * MINUTE)),
                down("", DowntimeKind::Unknown, 30 * MINUTE, Some(50 * MINUTE)),
                // luci observed the start; the members reported the end later.
                down("web", DowntimeKind::Unplanned, 28 * MINUTE, Some(32 * MINUTE)),
            ],
            known_until: 70 * MINUTE,
        };
        let hour = 60 * MINUTE;
        assert_eq!(minutes(&record.spent(Some("web"), &[0, hour, 2 * hour])), [(23, 4, 5, 28), (10, 0, 0, 50)]);
    }

    #[test]
    fn cluster_is_down_while_any_service_has_failed_and_up_while_any_runs() {
        let record = AvailabilityRecord {
            followed: vec![followed("", 0, None), followed("db", 0, None), followed("web", 0, None)],
            downtimes: vec![
                down("db", DowntimeKind::Planned, 0, Some(30 * MINUTE)),
                down("web", DowntimeKind::Planned, 20 * MINUTE, Some(25 * MINUTE)),
                down("web", DowntimeKind::Unplanned, 40 * MINUTE, Some(41 * MINUTE)),
            ],
            known_until: 60 * MINUTE,
        };
        assert_eq!(minutes(&record.spent(None, &[0, 60 * MINUTE])), [(54, 1, 5, 0)]);
    }

    #[test]
    fn outages_are_subtracted_from_interval() {
        assert_eq!(without(10, Some(50), &[(20, 30), (0, 12)]), [(12, Some(20)), (30, Some(50))]);
        assert_eq!(without(10, None, &[(5, i64::MAX)]), []);
        assert_eq!(without(10, None, &[(15, 20)]), [(10, Some(15)), (20, None)]);
    }

    fn event(id: i64, at: i64, kind: &str, reason: Option<&str>) -> Event {
        Event {
            id,
            at,
            subject_kind: "service".into(),
            subject: "service:web".into(),
            severity: if kind == "resource-failed" { "error" } else { "info" }.into(),
            kind: kind.into(),
            text: "Service service:web is now running on node1".into(),
            reason: reason.map(str::to_owned),
            data: EventData::default(),
        }
    }

    /// The service `web`, in this state since `changed`.
    fn status(state: ServiceState, changed: u64) -> ClusterStatus {
        let web = ServiceStatus {
            name: ServiceName::parse("web"),
            state,
            frozen: false,
            partial: false,
            owner: None,
            last_owner: None,
            unstopped_on: None,
            lingers_on: None,
            address_fault: None,
            restarts: 0,
            last_transition: Some(Time(changed)),
            reason: Reason::Autostart,
            waits_for: None,
            request: None,
            failure: None,
            ready: Vec::new(),
            next_attempt: None,
            keeps_failing: false,
            database: None,
            folders: Vec::new(),
            applications: Vec::new(),
            evidence: None,
            checks: Vec::new(),
            copies: false,
            resources: Vec::new(),
        };
        ClusterStatus {
            cluster: "alpha".into(),
            at: Time(changed),
            local: NodeId(1),
            phase: Phase::Member,
            conf: None,
            quorum: Quorum::default(),
            coordinator: None,
            locked: false,
            nodes: Vec::new(),
            services: vec![web],
            protocol: None,
            voter: None,
            waits_for_fencing_of: Vec::new(),
            evidence: None,
        }
    }

    #[test]
    fn short_gap_is_unknown_for_a_service_that_was_started_in_it() {
        let tracked = [followed("", 0, Some(100_000)), followed("service:web", 0, None)];
        let unknown = down("service:web", DowntimeKind::Unknown, 100_000, Some(130_000));
        for (started, expected) in [(130_000, vec![unknown]), (90_000, Vec::new())] {
            let status = status(ServiceState::Started, started);
            let known = AvailabilityInput { status: &status, at: 140_000, events: &[], incidents: &[] };
            assert_eq!(changes(known, &tracked, &[]).put, expected);
        }
    }

    /// Applies the changes to the stored data.
    fn apply(changes: Changes, followed: &mut Vec<TrackedPeriod>, stored: &mut Vec<Downtime>) {
        for one in changes.followed {
            followed.retain(|old| old.service != one.service);
            followed.push(one);
        }
        stored.retain(|old| !changes.gone.contains(old));
        for one in changes.put {
            stored.retain(|old| (&old.service, old.kind, old.from_at) != (&one.service, one.kind, one.from_at));
            stored.push(one);
        }
        stored.sort_by_key(|one| (one.from_at, one.kind));
    }

    #[test]
    fn downtimes_outlive_their_events_and_are_written_once() {
        let wanted = Some("relocate was requested by anna");
        let mut events = vec![
            event(1, 1_000, "service-started", None),
            event(2, 100_000, "service-stopping", wanted),
            event(3, 103_000, "service-started", None),
            event(4, 200_000, "resource-failed", Some("httpd failed its check")),
            event(5, 202_000, "service-started", None),
            event(6, 300_000, "service-disabled", wanted),
        ];
        events.reverse();
        let (mut rows, mut stored) = (Vec::new(), Vec::new());
        let mut pass = |events: &[Event], status: &ClusterStatus, at: i64| {
            let incidents = crate::incidents::incidents(events, Default::default(), Some(status), at);
            let changes = changes(AvailabilityInput { status, at, events, incidents: &incidents }, &rows, &stored);
            let count = changes.put.len() + changes.gone.len();
            apply(changes, &mut rows, &mut stored);
            (count, stored.clone())
        };
        let disabled = status(ServiceState::Disabled, 300_000);
        let expected = [
            down("service:web", DowntimeKind::Planned, 100_000, Some(103_000)),
            down("service:web", DowntimeKind::Unplanned, 200_000, Some(202_000)),
            down("service:web", DowntimeKind::Planned, 300_000, None),
        ];
        assert_eq!(pass(&events, &disabled, 310_000), (3, expected.to_vec()));
        assert_eq!(pass(&events, &disabled, 320_000).0, 0);
        // Deletes the events one by one.
        for left in (0..events.len()).rev() {
            assert_eq!(pass(&events[..left], &disabled, 330_000), (0, expected.to_vec()), "{left} events left");
        }
        let (_, ended) = pass(&[], &status(ServiceState::Started, 340_000), 341_000);
        assert_eq!(ended[2], down("service:web", DowntimeKind::Planned, 300_000, Some(340_000)));
    }

    #[test]
    fn availability_begins_when_a_service_first_runs() {
        let events = [event(2, 40_000, "service-started", None), event(1, 5_000, "resource-failed", Some("no script"))];
        let (mut followed, mut downtimes) = (Vec::new(), Vec::new());
        for (events, status, at, up_ms) in [
            (&events[2..], status(ServiceState::Starting, 1_000), 2_000, 0),
            (&events[1..], status(ServiceState::Stopped, 5_000), 30_000, 0),
            (&events[..], status(ServiceState::Started, 40_000), 50_000, 10_000),
        ] {
            let incidents = crate::incidents::incidents(events, Default::default(), Some(&status), at);
            let known = AvailabilityInput { status: &status, at, events, incidents: &incidents };
            apply(changes(known, &followed, &downtimes), &mut followed, &mut downtimes);
            let record =
                AvailabilityRecord { followed: followed.clone(), downtimes: downtimes.clone(), known_until: at };
            assert_eq!(record.services(0), ["service:web"]);
            for service in [None, Some("service:web")] {
                assert_eq!(
                    record.spent(service, &[0, at]),
                    [TimeSpent { up_ms, unknown_ms: at - up_ms, ..TimeSpent::default() }]
                );
            }
        }
    }

    #[test]
    fn time_without_a_report_is_unknown() {
        let running = status(ServiceState::Started, 1_000);
        let known = |at| AvailabilityInput { status: &running, at, events: &[], incidents: &[] };
        let (mut rows, mut stored) = (Vec::new(), Vec::new());
        for at in [10_000, 45_000, 100_000, 400_000] {
            apply(changes(known(at), &rows, &stored), &mut rows, &mut stored);
        }
        assert_eq!(stored, [down("", DowntimeKind::Unknown, 100_000, Some(400_000))]);
    }
}
