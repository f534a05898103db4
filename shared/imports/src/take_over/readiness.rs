//! What rgmanager's side must be like before it takes services over or hands them back.

use model::conf::changes::delta::Delta;
use model::conf::cluster::watchdog;
use model::conf::types::{Conf, FenceInstance, Node};
use model::ids::NodeName;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{ClusterStatus, Membership, Reason, ServiceStatus};

/// The devices that must report the node as on. `Err`: it has no fence method.
pub fn devices_to_query(node: &Node) -> Result<Vec<&FenceInstance>, Text> {
    if node.methods.is_empty() {
        return Err(
            sentence!("{node} has no fence method; add a fence device or the watchdog", node = node.name).into()
        );
    }
    Ok(node.methods.iter().filter(|method| !method.is_watchdog()).flat_map(|method| &method.devices).collect())
}

pub fn silent_device(device: &FenceInstance, node: &NodeName, why: Text) -> Text {
    sentence!("the fence device {device} of {node} does not answer: {why}", device = device.device, node, why).into()
}

pub fn has_all_members(conf: &Conf, status: &ClusterStatus) -> bool {
    conf.nodes.iter().all(|node| status.node(&node.name).is_some_and(|it| it.member == Membership::Member))
}

/// Whether rgmanager has found all services.
pub fn has_adopted(status: &ClusterStatus) -> bool {
    let has_copies = |service: &ServiceStatus| {
        !service.copies || service.state != ServiceState::Started || !service.running_on().is_empty()
    };
    status.services.iter().all(|it| (is_settled(it) || it.state == ServiceState::Failed) && has_copies(it))
}

/// The services that rgmanager has found running or tried to start, and that are down now.
pub fn services_down(status: &ClusterStatus) -> Vec<Text> {
    let names = status.services.iter().filter(|service| is_down(service)).map(|service| &service.name);
    names.map(|name| sentence!("{name} is down; find the cause with: clustat --why {name}", name).into()).collect()
}

fn is_down(service: &ServiceStatus) -> bool {
    match service.state {
        ServiceState::Stopped | ServiceState::Failed => service.last_owner.is_some() || service.failure.is_some(),
        ServiceState::Disabled => {
            matches!(service.reason, Reason::RecoveryPolicy { .. } | Reason::RestartsUsedUp { .. })
        }
        _ => false,
    }
}

fn is_settled(service: &ServiceStatus) -> bool {
    matches!(service.state, ServiceState::Started | ServiceState::Stopped | ServiceState::Disabled)
}

/// What Pacemaker would not know, or what would reset a node. `then` is the configuration of the take-over.
pub fn hand_back_obstacles(then: &Conf, now: &Conf, status: &ClusterStatus) -> Vec<Text> {
    let mut found = Vec::new();
    if watchdog::is_used(now) || now.rm.watchdog.is_some() {
        found.push(sentence!(
            "the watchdog would reset the nodes when Pacemaker takes over again; remove it first with ccs \
             --rmwatchdog"
        ));
    }
    let nodes = |conf: &Conf| Vec::from_iter(conf.nodes.iter().map(|node| (node.id, node.name.clone())));
    if nodes(now) != nodes(then) || now.qdevice.is_some() != then.qdevice.is_some() {
        found.push(sentence!(
            "the list of nodes or the witness has changed since the take-over from Pacemaker; undo those changes \
             first"
        ));
    }
    let changed = Delta::between(then, now).services;
    for name in changed.iter().filter(|it| !it.tree.start.is_empty() || !it.tree.stop.is_empty()).map(|it| &it.name) {
        found.push(sentence!(
            "the resources of {name} have changed since the take-over from Pacemaker; undo those changes first",
            name
        ));
    }
    for name in status.services.iter().filter(|service| !is_settled(service)).map(|service| &service.name) {
        found.push(sentence!("{name} has failed, or is starting or stopping; wait, or repair it", name));
    }
    found.into_iter().map(Text::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_service_that_has_run_or_failed_is_down() {
        let cases = [
            (ServiceState::Started, Some("n1"), Reason::Autostart, false),
            (ServiceState::Stopped, None, Reason::NoNodeAllowed, false),
            (ServiceState::Stopped, Some("n1"), Reason::NoNodeAllowed, true),
            (ServiceState::Failed, Some("n1"), Reason::Autostart, true),
            (ServiceState::Disabled, None, Reason::NoAutostart, false),
            (ServiceState::Disabled, Some("n1"), Reason::RestartsUsedUp { max: 1 }, true),
        ];
        for (state, last_owner, reason, expected) in cases {
            let service = serde_json::json!({"name": "vm:a", "state": state, "frozen": false, "partial": false,
                "last_owner": last_owner, "restarts": 0, "reason": reason, "resources": []});
            assert_eq!(is_down(&serde_json::from_value(service).unwrap()), expected, "{state:?} {reason:?}");
        }
    }
}
