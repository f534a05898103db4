//! The warning for a request while a node is unreachable and not fenced. That node may be running on the other side of
//! a network split, where the request has no effect.

use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, Command, Membership};

use crate::terminal::console::complain;

pub(super) fn warn(status: &ClusterStatus, command: &Command) {
    warning(status, command).iter().for_each(|text| complain(text));
}

fn warning(status: &ClusterStatus, command: &Command) -> Option<String> {
    let nodes = status.nodes.iter().filter(|node| !node.online);
    let lost = Vec::from_iter(nodes.filter(|it| matches!(it.member, Membership::Lost | Membership::Victim)));
    let names = Vec::from_iter(lost.iter().map(|node| node.name.as_str())).join(", ");
    // Without quorum, the refusal says enough.
    if lost.is_empty() || !status.quorum.quorate {
        return None;
    }
    let mut text = format!(
        "Warning: cannot reach {names}. If the network is split, this command has no effect there until the nodes \
         reconnect."
    );
    let Some(service) = command.service().and_then(|name| status.service(name)) else { return Some(text) };
    let name = &service.name;
    // The status shows a lost owner as the last one.
    match service.last_owner.as_ref().filter(|_| service.owner.is_none() && service.state != ServiceState::Disabled) {
        Some(owner) if lost.iter().any(|node| node.name == *owner) => {
            text.push_str(&format!("\n{name} may still be running on {owner}."));
        }
        _ if matches!(command, Command::Disable { .. } | Command::Stop { .. }) => {
            text.push_str(&format!("\nIf {name} fails over without fencing, the other side will start it."));
        }
        _ => {}
    }
    Some(text)
}
