//! What a hypervisor reports about its guests: the power of a lost one, and their hosts. Nothing here switches
//! power; that is left to the fence agents.

mod power;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use management::setup::guests::Guest;
use model::conf::types::{Conf, FenceInstance};
use model::ids::NodeId;
use node::fencing::hypervisor::{guest_of, guests, uses_tls};
use tokio::sync::watch;

pub(crate) use self::power::guest_power;
use node::fencing::fence_agents::FenceAgents;

/// Guests migrate.
const HOSTS_EVERY: Duration = Duration::from_secs(5 * 60);
/// Failed logins can lock an account.
const AFTER_FAILURE: Duration = Duration::from_secs(3600);
/// The API may start later than the guests.
const AFTER_SILENCE: Duration = Duration::from_secs(30);
async fn with_secrets(agents: &FenceAgents, device: &FenceInstance) -> FenceInstance {
    let arguments = agents.resolve(device.arguments.clone()).await.unwrap_or_default().arguments;
    FenceInstance { arguments, ..device.clone() }
}

/// The guests on the hosts that respond; empty after a failure.
pub(super) async fn list(agents: &FenceAgents, device: &FenceInstance) -> Vec<Guest> {
    Box::pin(guests(&with_secrets(agents, device).await)).await.and_then(Result::ok).unwrap_or_default()
}

/// Reports the last known state of each guest until the driver ends.
pub(crate) async fn watch_guests(
    agents: FenceAgents,
    mut confs: watch::Receiver<Option<Arc<Conf>>>,
    report: impl Fn(&BTreeMap<NodeId, Guest>),
) {
    let devices_of = |conf: &Option<Arc<Conf>>| -> Vec<(NodeId, FenceInstance)> {
        let nodes = conf.iter().flat_map(|conf| &conf.nodes);
        nodes.filter_map(|node| Some((node.id, (*node.hypervisors().first()?).clone()))).collect()
    };
    let mut known = BTreeMap::new();
    loop {
        let devices = devices_of(&confs.borrow());
        let mut lists = BTreeMap::new();
        let mut pause = Duration::ZERO;
        for (node, device) in &devices {
            if !lists.contains_key(&device.device) {
                let found = list(&agents, device).await;
                pause = pause.max(if !found.is_empty() {
                    HOSTS_EVERY
                } else if uses_tls(device) && power::port(&agents, device).await != Some(power::Port::Open) {
                    AFTER_SILENCE
                } else {
                    AFTER_FAILURE
                });
                lists.insert(device.device.clone(), found);
            }
            // A user of vCenter may see a guest without its host.
            let guest = guest_of(device, &lists[&device.device]).filter(|guest| guest.host.is_some());
            known.extend(guest.map(|guest| (*node, guest.clone())));
        }
        report(&known);
        let pause = if devices.is_empty() { HOSTS_EVERY } else { pause };
        match tokio::time::timeout(pause, confs.wait_for(|conf| devices_of(conf) != devices)).await {
            Ok(Ok(_)) => known.clear(),
            Ok(Err(_)) => return,
            Err(_) => {}
        }
    }
}
