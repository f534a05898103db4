//! The leases of procedures on this node (`calls::claims`). ricci only keeps them: it refuses no other call for one.
//! A lease that is held is also shown to the cluster (`model::status::task_marks`).

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use calls::claims::{Claim, Lease, LeaseAction, LeaseRequest, Leases};
use calls::tasks::{Progress, TaskCopy};
use model::attributes::AttributeChange;
use model::ids::Time;
use model::status::task_marks::{RENEW_MS, TaskMark};

use crate::http::problem::ApiError;

/// A task can take this long to undo its work after its last lease.
const REMEMBERED_MS: u64 = 3_600_000;

#[derive(Debug)]
pub(crate) struct Claims {
    leases: Mutex<Leases>,
    started: Instant,
    /// By task: the last mark that this node has written, and when. `is_running` ends with the lease.
    marked: Mutex<BTreeMap<String, (TaskMark, Time)>>,
    /// Keeps the changes of marks in order.
    pub(crate) publishing: tokio::sync::Mutex<()>,
}

impl Default for Claims {
    fn default() -> Self {
        Self {
            leases: Mutex::default(),
            started: Instant::now(),
            marked: Mutex::default(),
            publishing: tokio::sync::Mutex::default(),
        }
    }
}

impl Claims {
    /// Whether no task holds a lease here. A task that was killed stops counting when it misses its renewals.
    pub(crate) fn is_free(&self) -> bool {
        let marked = self.marked.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Time(crate::clock::now_ms());
        !marked.values().any(|(mark, at)| mark.is_running && now.since_ms(*at) < 2 * RENEW_MS)
    }

    /// The changes of marks that follow from a request that no other lease is ahead of.
    pub(crate) fn marks(&self, LeaseRequest { action, lease }: &LeaseRequest, now: Time) -> Vec<AttributeChange> {
        let mut marked = self.marked.lock().unwrap_or_else(PoisonError::into_inner);
        marked.retain(|_, (_, at)| now.since_ms(*at) < REMEMBERED_MS);
        let mark = TaskMark {
            node: if let Claim::Node(node) = &lease.claim { Some(node.clone()) } else { None },
            service: None,
            id: lease.holder.clone(),
            title: lease.title.to_string(),
            origin: lease.origin.clone(),
            since: lease.since,
            is_running: true,
        };
        match (action, marked.get_mut(&mark.id)) {
            (LeaseAction::Ask | LeaseAction::Wait, _) | (LeaseAction::End, None) => Vec::new(),
            (LeaseAction::End, Some((old, _))) => {
                old.is_running = false;
                vec![TaskMark::end(&mark.id)]
            }
            (_, Some((old, at))) if *old == mark && now.since_ms(*at) < RENEW_MS => Vec::new(),
            _ => {
                let changes = vec![mark.renewal(now)];
                marked.insert(mark.id.clone(), (mark, now));
                changes
            }
        }
    }

    /// A task of `ccs` that has failed gets its mark back, because its terminal may be closed.
    pub(crate) fn mark_of_stopped(&self, task: &TaskCopy) -> Option<AttributeChange> {
        let marked = self.marked.lock().unwrap_or_else(PoisonError::into_inner);
        match task.progress {
            Progress::Running | Progress::Stopping => None,
            Progress::Failed | Progress::Interrupted => marked.get(&task.id).map(|(mark, _)| mark.renewal(Time(0))),
            Progress::Done | Progress::GivenUp => Some(TaskMark::end(&task.id)),
        }
    }

    pub(crate) fn handle(&self, request: &LeaseRequest) -> Result<Vec<Lease>, ApiError> {
        let now_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let ahead = self.leases.lock().unwrap_or_else(PoisonError::into_inner).handle(request, now_ms);
        ahead.ok_or_else(|| ApiError::refused("too many tasks are waiting; cancel some of them"))
    }
}
