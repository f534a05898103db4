//! The leases of procedures on this node (`calls::claims`). ricci only keeps them: it refuses no other call for one.
//! The lease of a node is also shown to the cluster (`shared::task_marks`).

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use calls::claims::{Claim, Lease, LeaseAction, LeaseRequest, Leases};
use shared::attributes::Change;
use shared::ids::Time;
use shared::task_marks::{RENEW_MS, TaskMark};

use super::problem::ApiError;

#[derive(Debug)]
pub(super) struct Claims {
    leases: Mutex<Leases>,
    started: Instant,
    /// The last mark that this node has written, and when.
    marked: Mutex<Option<(TaskMark, Time)>>,
}

impl Default for Claims {
    fn default() -> Self {
        Self { leases: Mutex::default(), started: Instant::now(), marked: Mutex::default() }
    }
}

impl Claims {
    /// The changes of marks that follow from a request that no other lease is ahead of.
    pub(super) fn marks(&self, LeaseRequest { action, lease }: &LeaseRequest, now: Time) -> Vec<Change> {
        let mut marked = self.marked.lock().unwrap_or_else(PoisonError::into_inner);
        let mark = match (action, &lease.claim) {
            (LeaseAction::Ask | LeaseAction::Wait, _) => return Vec::new(),
            (LeaseAction::Take | LeaseAction::Renew, Claim::Node(node)) => Some(TaskMark {
                node: node.clone(),
                id: lease.holder.clone(),
                title: lease.title.to_string(),
                origin: lease.origin.clone(),
                since: lease.since,
                is_running: true,
            }),
            _ => None,
        };
        let ended =
            marked.take_if(|(old, _)| old.id == lease.holder && mark.as_ref().is_none_or(|it| it.node != old.node));
        let mut changes = Vec::from_iter(ended.map(|(old, _)| TaskMark::end(&old.node)));
        let is_due =
            |mark: &TaskMark| marked.as_ref().is_none_or(|(old, at)| old != mark || now.since_ms(*at) >= RENEW_MS);
        if let Some(mark) = mark.filter(is_due) {
            changes.push(mark.renewal(now));
            *marked = Some((mark, now));
        }
        changes
    }

    pub(super) fn handle(&self, request: &LeaseRequest) -> Result<Vec<Lease>, ApiError> {
        let now_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let ahead = self.leases.lock().unwrap_or_else(PoisonError::into_inner).handle(request, now_ms);
        ahead.ok_or_else(|| ApiError::refused("too many tasks are waiting; cancel some of them"))
    }
}
