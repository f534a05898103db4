//! Counts what the workers of a client have seen: failed requests, stuck workers and the longest wait.

use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Deserialize;

use super::Driver;
use crate::epoch_s;

/// A request that has ended, as a worker prints it.
#[derive(Debug, Deserialize)]
pub(super) struct Request {
    pub(super) driver: Driver,
    worker: usize,
    sent_s: f64,
    ended_s: f64,
    /// Only web servers send their name.
    server: Option<String>,
    error: Option<String>,
}

/// The condition that a worker works: a request that it has sent after this time has succeeded.
#[derive(Debug, Clone)]
pub struct Recovery {
    since: SystemTime,
    server: Option<String>,
}

impl Recovery {
    pub fn from_now() -> Self {
        Self { since: SystemTime::now(), server: None }
    }

    /// Only the responses of this host count. The clients of a database never meet this condition.
    #[must_use]
    pub fn on_host(self, host: usize) -> Self {
        Self { server: Some(crate::host_name(host)), ..self }
    }

    fn is_met_by(&self, request: &Request) -> bool {
        let is_from_server = self.server.is_none() || self.server == request.server;
        request.error.is_none() && request.sent_s > epoch_s(self.since) && is_from_server
    }
}

/// The figures of one client.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    pub requests: usize,
    pub failed: usize,
    /// The different messages of the failed requests.
    pub errors: BTreeSet<String>,
    pub workers: usize,
    /// Workers that have not recovered.
    pub stuck: usize,
    /// The longest time for which a worker had no successful request. Without a fault, it is about 0.2 s.
    pub longest_wait: Duration,
    /// When the last worker had a successful request again, after its longest wait. `None`: a worker is stuck.
    pub resumed: Option<SystemTime>,
}

impl Tally {
    /// `requests` are those of one driver, in the order of their end.
    pub(super) fn count(requests: &[&Request], workers: usize, period_s: (f64, f64), recovery: &Recovery) -> Self {
        let (start_s, end_s) = period_s;
        let mut tally = Self { workers, ..Self::default() };
        let mut last_success_s = vec![start_s; workers];
        let mut recovered = BTreeSet::new();
        // The length and the end of each worker's longest wait.
        let mut waits_s = vec![(0.0, start_s); workers];
        for request in requests.iter().filter(|request| request.ended_s >= start_s) {
            tally.requests += 1;
            if let Some(error) = &request.error {
                tally.failed += 1;
                tally.errors.insert(error.clone());
                continue;
            }
            let wait_s = request.ended_s - last_success_s[request.worker];
            if wait_s > waits_s[request.worker].0 {
                waits_s[request.worker] = (wait_s, request.ended_s);
            }
            last_success_s[request.worker] = request.ended_s;
            if recovery.is_met_by(request) {
                recovered.insert(request.worker);
            }
        }
        tally.stuck = workers - recovered.len();
        let unfinished_s = last_success_s.iter().map(|last_s| end_s - last_s);
        let longest_s = waits_s.iter().map(|wait| wait.0).chain(unfinished_s).fold(0.0, f64::max);
        let resumed_s = waits_s.iter().map(|wait| wait.1).reduce(f64::max).filter(|_| tally.stuck == 0);
        let resumed = resumed_s.map(|seconds| UNIX_EPOCH + Duration::from_secs_f64(seconds));
        Self { longest_wait: Duration::from_secs_f64(longest_s), resumed, ..tally }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { requests, failed, errors, workers, stuck, longest_wait, .. } = self;
        write!(out, "{failed} of {requests} requests failed, {stuck} of {workers} workers are stuck, ")?;
        write!(out, "longest wait {longest_wait:.2?}")?;
        errors.iter().try_for_each(|error| write!(out, "\n    {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(worker: usize, sent_s: f64, ended_s: f64, result: Result<&str, &str>) -> Request {
        let (server, error) = (result.ok().map(str::to_owned), result.err().map(str::to_owned));
        Request { driver: Driver::KeepAlive, worker, sent_s, ended_s, server, error }
    }

    #[test]
    fn worker_is_stuck_until_the_new_server_responds_to_a_new_request() {
        let requests = [
            request(0, 8.0, 9.0, Err("before the period")),
            request(0, 10.0, 11.0, Err("reset")),
            request(1, 10.0, 12.0, Ok("node1")),
            request(2, 14.0, 16.0, Ok("node2")),
            request(0, 16.0, 17.0, Ok("node2")),
            request(3, 16.0, 17.0, Ok("node1")),
        ];
        let recovery = Recovery { since: UNIX_EPOCH + Duration::from_secs(15), server: None };
        let count = |end_s, recovery| Tally::count(&Vec::from_iter(&requests), 4, (10.0, end_s), &recovery);
        let errors = ["reset".to_owned()].into();
        let longest_wait = Duration::from_secs(7);
        let wanted = Tally { requests: 5, failed: 1, errors, workers: 4, stuck: 2, longest_wait, resumed: None };
        assert_eq!(count(18.0, recovery.clone()), wanted);
        assert_eq!(
            count(30.0, recovery.on_host(2)),
            Tally { stuck: 3, longest_wait: Duration::from_secs(18), ..wanted }
        );
    }

    #[test]
    fn client_has_resumed_when_the_longest_wait_of_its_last_worker_has_ended() {
        let ends = [(0, 11.0), (1, 11.0), (0, 16.0), (1, 17.0), (0, 18.0), (1, 19.0)];
        let requests = ends.map(|(worker, ended_s)| request(worker, ended_s - 0.5, ended_s, Ok("node2")));
        let recovery = Recovery { since: UNIX_EPOCH + Duration::from_secs(15), server: None };
        let tally = Tally::count(&Vec::from_iter(&requests), 2, (10.0, 19.0), &recovery);
        assert_eq!(tally.resumed, Some(UNIX_EPOCH + Duration::from_secs(17)));
    }
}
