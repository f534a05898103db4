//! Joins the losses and outages of a scan to incidents, and takes the final ones out of it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::scan::{CLOCKS_APART_MS, NodeLoss, Scan, ServiceOutage};
use super::{Incident, Loss, Outage, OutagePart, Phase, Span};

/// A shorter part is counted with the next one.
const PART_MS_MIN: i64 = 50;
/// A shorter wait is counted with the phase that follows it.
const WAIT_MS_MIN: i64 = 200;

/// The losses and outages of one incident, by their indexes in the scan.
#[derive(Debug, Default)]
struct Group {
    losses: Vec<usize>,
    outages: Vec<usize>,
    /// Nothing failed, so that it is no incident.
    planned: bool,
}

impl Scan {
    /// The incidents so far, newest first.
    pub(super) fn incidents(mut self) -> Vec<Incident> {
        self.absorb_gaps(|_| true);
        let groups = self.groups();
        let mut incidents: Vec<Incident> =
            groups.iter().filter(|group| !group.planned).map(|group| self.incident(group)).collect();
        incidents.sort_by_key(|incident| Reverse((incident.from, incident.id())));
        incidents
    }

    /// Removes and returns the incidents that ended before `horizon`.
    pub(super) fn settle(&mut self, horizon: i64) -> Vec<Incident> {
        self.absorb_gaps(|gap| gap.until().is_some_and(|until| until < horizon));
        let mut settled = Vec::new();
        let mut losses = BTreeSet::new();
        let mut outages = BTreeSet::new();
        for group in self.groups() {
            let incident = self.incident(&group);
            let awaits_clients = group.outages.iter().any(|&index| self.is_in_gap(&self.outages[index]));
            if incident.until.is_some_and(|until| until < horizon) && !awaits_clients {
                settled.extend((!group.planned).then_some(incident));
                losses.extend(group.losses);
                outages.extend(group.outages);
            }
        }
        self.losses = without(std::mem::take(&mut self.losses), &losses);
        self.outages = without(std::mem::take(&mut self.outages), &outages);
        for cause in self.outages.iter_mut().filter_map(|outage| outage.cause.as_mut()) {
            *cause -= losses.range(..*cause).count();
        }
        settled
    }

    /// The times of an outage according to the events.
    pub(super) fn span(&self, down: &ServiceOutage) -> Span {
        let from = down.cause.map_or(down.from, |index| self.losses[index].down_from);
        // The loss of quorum can be reported just before that of the owner, which was down earlier.
        let of_owner = self.losses.iter().filter(|loss| Some(&loss.node) == down.owner.as_ref());
        let earlier = of_owner.filter(|loss| (loss.noticed - from).abs() <= CLOCKS_APART_MS).map(|loss| loss.down_from);
        let from = earlier.fold(from, i64::min);
        Span { from, until: down.until.map(|until| until.max(from)) }
    }

    /// Losses that overlap are one incident, with the services that they took down. A service that fails by itself is
    /// an incident of its own.
    fn groups(&self) -> Vec<Group> {
        let mut alone: Vec<Group> = Vec::new();
        let mut caused: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (index, outage) in self.outages.iter().enumerate() {
            match outage.cause {
                Some(cause) => caused.entry(cause).or_default().push(index),
                None => alone.push(Group { outages: vec![index], ..Group::default() }),
            }
        }
        let mut joined: Vec<(Group, i64)> = Vec::new();
        for (index, loss) in self.losses.iter().enumerate() {
            let outages = caused.remove(&index).unwrap_or_default();
            // An outage that waits for an operator does not extend the incident; a later failure starts a new one.
            let ends = outages.iter().map(|&one| self.outages[one].until.or(self.outages[one].given_up));
            let busy = ends.chain([loss.until]).map(|end| end.unwrap_or(i64::MAX)).max().unwrap_or_default();
            let group = Group { losses: vec![index], outages, planned: loss.planned };
            match joined.last_mut().filter(|(_, until)| *until >= loss.from) {
                _ if loss.planned => alone.push(group),
                Some((earlier, until)) => {
                    earlier.losses.push(index);
                    earlier.outages.extend(group.outages);
                    *until = busy.max(*until);
                }
                None => joined.push((group, busy)),
            }
        }
        joined.into_iter().map(|(group, _)| group).chain(alone).collect()
    }

    fn incident(&self, group: &Group) -> Incident {
        let lost = || group.losses.iter().map(|&index| &self.losses[index]);
        let down = || group.outages.iter().map(|&index| &self.outages[index]);
        let loss = |one: &NodeLoss| Loss {
            node: one.node.clone(),
            from: one.from,
            until: one.until,
            ended_by: one.ended_by,
            detected: one.detected,
            fenced: one.fenced.clone(),
            requested: one.requested,
            began_by: one.began_by,
        };
        let mut outages: Vec<Outage> = down().map(|one| self.outage(one)).collect();
        outages.sort_by_key(|outage| Reverse(outage.until.unwrap_or(i64::MAX).saturating_sub(outage.from)));
        let spans = || lost().map(|one| (one.from, one.until)).chain(outages.iter().map(|one| (one.from, one.until)));
        let from = spans().map(|(from, _)| from).min().unwrap_or_default();
        let until = spans().try_fold(i64::MIN, |last, (_, until)| Some(last.max(until?)));
        let traces = lost().map(|one| &one.trace).chain(down().map(|one| &one.trace));
        let events = traces.flat_map(|trace| trace.events.iter().copied()).collect();
        Incident { from, until, losses: lost().map(loss).collect(), outages, events, is_drill: false }
    }

    fn outage(&self, down: &ServiceOutage) -> Outage {
        let reported = self.span(down);
        let mut marks = Vec::new();
        match down.cause.map(|index| &self.losses[index]) {
            Some(loss) => {
                marks.push((Phase::Noticed, loss.noticed));
                marks.extend(loss.decided.map(|at| (Phase::Waited, at)));
                marks.extend(loss.until.map(|at| (loss.ended_by, at)));
                // A service without fencing has waited for nothing that happened later.
                if let Some((_, probed_at)) = down.marks.iter().find(|(phase, _)| *phase == Phase::Probed) {
                    marks.retain(|(_, at)| at <= probed_at);
                }
            }
            // Clients can notice a failure before the cluster does.
            None => marks.push((Phase::Noticed, reported.from)),
        }
        // After the marks of the loss, which caused any events in the same millisecond.
        marks.extend(&down.marks);
        let is_disabled = down.marks.last().is_some_and(|(phase, _)| *phase == Phase::Disabled);
        let Span { from, until } = down.measured.map_or(reported, |measured| measured.correct(reported, &down.marks));
        if down.measured.is_some() && !is_disabled {
            marks.extend(until.map(|at| (Phase::Answered, at)));
        }
        Outage {
            service: down.service.clone(),
            from,
            until,
            parts: parts(from, until, marks),
            failure: down.failure.clone(),
            by_clients: down.measured.is_some(),
            reported: (down.reported || down.cause.is_some()).then_some(reported),
        }
    }
}

fn without<T>(all: Vec<T>, indexes: &BTreeSet<usize>) -> Vec<T> {
    all.into_iter().enumerate().filter(|(index, _)| !indexes.contains(index)).map(|(_, one)| one).collect()
}

/// The parts between the marks. Their durations add up to that of the outage.
fn parts(from: i64, until: Option<i64>, mut marks: Vec<(Phase, i64)>) -> Vec<OutagePart> {
    let end = until.unwrap_or(i64::MAX).max(from);
    // A start that was reported after the first answer of the service is the last phase.
    marks.sort_by_key(|(_, at)| end.min(*at));
    if until.is_none() {
        marks.push((Phase::Ongoing, end));
    }
    let mut parts: Vec<OutagePart> = Vec::new();
    let mut before = from;
    for (phase, at) in marks {
        let at = at.clamp(before, end);
        let least = if phase == Phase::Waited { WAIT_MS_MIN } else { PART_MS_MIN };
        if at.saturating_sub(before) < least {
            continue;
        }
        match parts.last_mut().filter(|last| last.phase == phase) {
            Some(last) => last.until = at,
            None => parts.push(OutagePart { phase, from: before, until: at }),
        }
        before = at;
    }
    if let Some(last) = parts.last_mut() {
        last.until = end;
    }
    parts
}
