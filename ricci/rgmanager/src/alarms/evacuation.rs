//! Moves services away from a node whose corosync cannot save its state. That corosync exits at the next change of the
//! membership, which would take the services down just when another node is missing. Also moves them if rgmanager
//! keeps hanging, and moves a service whose replicated folder has lost its disk here, so that it depends on one node
//! instead of two.
//!
//! Uses the requests of operators, so all their rules apply. A service stays if no healthy node can run it.

use std::collections::BTreeMap;

use model::ids::{NodeName, RequestId, ServiceName, Time};
use model::placement::why::{Explanation, NodeEligibility};
use model::rhel6_text::ServiceState;
use model::status::{AlarmKind, ClusterStatus, Command, FolderState, Membership, NodeStatus, Request, ServiceStatus};

/// Pause before the same service is sent to the same node again. A failed move interrupts the service.
const RETRY_MS: u64 = 600_000;

/// The moves that were requested during the current fault.
#[derive(Debug, Default)]
pub(crate) struct Evacuation {
    tried: BTreeMap<(ServiceName, NodeName), Time>,
}

fn is_failing(node: &NodeStatus) -> bool {
    has_alarm(node, AlarmKind::CorosyncStateUnwritable) || has_alarm(node, AlarmKind::DaemonHangs)
}

fn has_alarm(node: &NodeStatus, kind: AlarmKind) -> bool {
    node.alarms.iter().any(|alarm| alarm.kind == kind)
}

fn has_lost_disk(service: &ServiceStatus, node: &NodeStatus) -> bool {
    let mut copies = service.folders.iter().flat_map(|folder| &folder.copies);
    copies.any(|copy| copy.node == node.name && copy.report.state == FolderState::DiskFailed)
}

impl Evacuation {
    /// The requests to send now.
    pub(crate) fn requests(
        &mut self,
        status: &ClusterStatus,
        explain: impl Fn(&ServiceName) -> Option<Explanation>,
    ) -> Vec<Request> {
        let must_leave = |service: &ServiceStatus, node: &NodeStatus| is_failing(node) || has_lost_disk(service, node);
        let has_work =
            |node: &&NodeStatus| node.local && status.services.iter().any(|service| must_leave(service, node));
        let Some(local) = status.nodes.iter().find(has_work) else {
            self.tried.clear();
            return Vec::new();
        };
        let is_healthy = |node: &NodeStatus| node.member == Membership::Member && !is_failing(node);
        if !status.quorum.quorate || status.locked || !status.nodes.iter().any(is_healthy) {
            return Vec::new();
        }
        self.tried.retain(|_, at| status.at.since_ms(*at) < RETRY_MS);
        let here = status.services.iter().filter(|it| it.owner.as_ref() == Some(&local.name) && must_leave(it, local));
        let movable = here.filter(|it| it.state == ServiceState::Started && !it.frozen && it.request.is_none());
        let mut requests = Vec::new();
        for service in movable.map(|service| service.name.clone()) {
            let nodes = explain(&service).map(|why| why.nodes).unwrap_or_default().into_iter();
            let mut candidates =
                nodes.filter(|it| matches!(it.verdict, NodeEligibility::Candidate { .. })).map(|it| it.node);
            let is_new = |to: &NodeName| !self.tried.contains_key(&(service.clone(), to.clone()));
            let Some(to) = candidates.find(|to| status.node(to).is_some_and(is_healthy) && is_new(to)) else {
                continue;
            };
            self.tried.insert((service.clone(), to.clone()), status.at);
            let command = match service.as_str().starts_with("vm:") {
                true => Command::Migrate { service, to },
                false => Command::Relocate { service, to: Some(to) },
            };
            let why = if has_alarm(local, AlarmKind::DaemonHangs) { "repeated hangs" } else { "disk not writable" };
            let origin = format!("rgmanager@{} ({why})", local.name);
            requests.push(Request { id: RequestId(uuid::Uuid::new_v4().to_string()), command, origin });
        }
        requests
    }
}
