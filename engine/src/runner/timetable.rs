//! When the next check or the next attempt to stop a service is due.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{ServiceName, Time};

/// One deadline per service, earliest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Timetable {
    times: BTreeMap<ServiceName, Time>,
    queue: BTreeSet<(Time, ServiceName)>,
}

impl Timetable {
    /// `None`: nothing is due.
    pub(crate) fn set(&mut self, service: &ServiceName, at: Option<Time>) {
        if self.times.get(service).copied() == at {
            return;
        }
        if let Some(before) = self.times.remove(service) {
            self.queue.remove(&(before, service.clone()));
        }
        if let Some(at) = at {
            self.times.insert(service.clone(), at);
            self.queue.insert((at, service.clone()));
        }
    }

    pub(crate) fn first(&self) -> Option<Time> {
        self.queue.first().map(|(at, _)| *at)
    }

    /// Services for which something is due.
    pub(crate) fn due(&self, now: Time) -> impl Iterator<Item = &ServiceName> {
        self.queue.iter().take_while(move |(at, _)| *at <= now).map(|(_, service)| service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_has_one_time_and_the_earliest_comes_first() {
        let (web, mail) = (ServiceName::parse("web"), ServiceName::parse("mail"));
        let mut timetable = Timetable::default();
        timetable.set(&web, Some(Time(5)));
        timetable.set(&mail, Some(Time(7)));
        assert_eq!(timetable.first(), Some(Time(5)));
        timetable.set(&web, Some(Time(9)));
        assert_eq!(timetable.first(), Some(Time(7)));
        assert_eq!(timetable.due(Time(8)).collect::<Vec<_>>(), [&mail]);
        timetable.set(&mail, None);
        timetable.set(&web, None);
        assert_eq!(timetable, Timetable::default());
    }
}
