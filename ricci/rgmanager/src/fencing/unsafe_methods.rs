//! Refuses a new version of cluster.conf that adds unsafe fencing. It completes what the rules need to know about the
//! nodes: whether this one is a guest, and which guests the HA manager of Proxmox VE controls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::agents::fence_arguments::PROXMOX;
use model::conf::cluster::unsafe_fencing::{self, NodeMachines};
use model::conf::types::{Conf, Node};
use model::conf::{Document, Finding, view};
use model::ids::NodeName;
use node::fencing::fence_agents::FenceAgents;
use node::fencing::guest::is_guest;
use node::fencing::hypervisor::guest_of;

use super::hypervisor;

/// A hypervisor that does not respond must not block the change. The regular queries find the fault later.
const LIST_LIMIT: Duration = Duration::from_secs(10);

/// The state of the cluster before the change.
pub(crate) struct FencingReview {
    pub(crate) present: Arc<Conf>,
    /// What the members have reported. A cluster that has just started has no reports yet.
    pub(crate) machines: NodeMachines,
    /// This node; `None` if the daemon runs in a test's folder.
    pub(crate) local: Option<NodeName>,
    pub(crate) agents: FenceAgents,
}

impl FencingReview {
    pub(crate) async fn refusals(mut self, text: &str) -> Vec<Finding> {
        let document = Document::parse(text).0;
        let Some(next) = view::read(&document).0 else { return Vec::new() };
        let has_watchdog = |name: &NodeName| next.node(name).is_some_and(Node::relies_on_watchdog_alone);
        if let Some(local) = self.local.take().filter(has_watchdog)
            && is_guest().await
        {
            self.machines.guests.insert(local);
        }
        let managed = tokio::time::timeout(LIST_LIMIT, Box::pin(self.new_managed_guests(&next))).await;
        self.machines.ha_managed = managed.unwrap_or_default().into_iter().collect();
        unsafe_fencing::check_new(&self.present, (&document, &next), &self.machines)
    }

    async fn new_managed_guests(&self, next: &Conf) -> Vec<NodeName> {
        let mut lists = BTreeMap::new();
        let mut managed = Vec::new();
        for node in &next.nodes {
            let mut known = self.present.node(&node.name).into_iter().flat_map(Node::hypervisors);
            let device = node.hypervisors().into_iter().find(|it| it.agent == PROXMOX);
            let is_known = known.any(|it| it.agent == PROXMOX);
            let Some(device) = device.filter(|_| !is_known) else { continue };
            if !lists.contains_key(&device.device) {
                lists.insert(&device.device, hypervisor::list(&self.agents, device).await);
            }
            if guest_of(device, &lists[&device.device]).is_some_and(|guest| guest.ha_resource.is_some()) {
                managed.push(node.name.clone());
            }
        }
        managed
    }
}
