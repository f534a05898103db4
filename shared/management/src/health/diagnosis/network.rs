//! Causes in the network configuration of a node: cluster links without a carrier, and network managers that remove
//! floating IP addresses. rgmanager's alarms use the same texts.

use model::ids::{NodeName, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, CheckCode};

use super::facts::{AddressRemover, DeadInterface, NetworkManager, NodeFacts};
use super::{Cause, word};

/// The code of a network manager that will remove floating IP addresses.
pub const REMOVES_ADDRESSES: &str = CheckCode::RemovesAddresses.row().name;

/// The alarm for interfaces of cluster links that do not work.
pub fn no_carrier(node: &NodeName, dead: &[DeadInterface], at: Time) -> Alarm {
    if let Some(DeadInterface { name, .. }) = dead.iter().find(|it| it.is_switched_off) {
        let cause = sentence!("The network interface {interface} of {node} is switched off", interface = name, node);
        let command = format!("ip link set {} up", word(name));
        let remedy = Alarm::remedy_with(sentence!("Run on {host}:", host = node), command);
        return Alarm::new(AlarmKind::NoCarrier, cause, remedy, at);
    }
    let interfaces = Vec::from_iter(dead.iter().map(|it| it.name.as_str())).join(", ");
    let cause = sentence!("{node} has no carrier on {interfaces}", node, interfaces);
    let remedy = sentence!("Check the cable of {node}, and the switch or machine at its other end.", node);
    Alarm::new(AlarmKind::NoCarrier, cause, remedy, at)
}

/// No cluster link of the node works, so it cannot judge other nodes or the witness.
pub(super) fn cut_off(node: &NodeName, facts: &NodeFacts) -> Option<Cause> {
    // rgmanager still knows the interface when a network manager has removed its address.
    let alarms = facts.status.iter().filter_map(|status| status.node(node)).flat_map(|it| &it.alarms);
    let known = alarms.filter(|it| it.kind == AlarmKind::NoCarrier).map(|it| Cause::of_alarm(node, it)).next();
    dead_link(node, facts).filter(|_| facts.own_links.is_cut_off).or(known)
}

/// A cluster link of the node does not work.
pub(super) fn dead_link(node: &NodeName, facts: &NodeFacts) -> Option<Cause> {
    let dead = &facts.own_links.dead;
    (!dead.is_empty()).then(|| Cause::of_alarm(node, &no_carrier(node, dead, Time(0))))
}

/// A drop-in also works for the files that netplan generates.
fn keep_command(file: &str) -> String {
    let folder = word(format!("/etc/systemd/network/{file}.d"));
    let write = format!("printf '[Network]\\nKeepConfiguration=static\\n' > {folder}/cluster.conf");
    format!("mkdir -p -m 755 {folder} && {write} && chmod 644 {folder}/cluster.conf && networkctl reload")
}

pub(super) fn of_remover(node: &NodeName, AddressRemover { interface, manager }: &AddressRemover) -> Option<Cause> {
    let (problem, command) = match manager {
        NetworkManager::Networkd { file, .. } => (
            sentence!(
                "systemd-networkd on {node} removes floating IP addresses from {interface} when it restarts or netplan \
                 is applied. The cluster puts them back, but clients can notice the gap.",
                node,
                interface
            ),
            keep_command(file),
        ),
        NetworkManager::NetworkManager => (
            sentence!(
                "NetworkManager on {node} removes all addresses from {interface} when it loses its carrier, for \
                 example while a switch reboots.",
                node,
                interface
            ),
            "printf '[main]\\nignore-carrier=*\\n' > /etc/NetworkManager/conf.d/cluster.conf && systemctl reload \
             NetworkManager"
                .to_owned(),
        ),
        NetworkManager::Unknown => return None,
    };
    Some(Cause::of_node(REMOVES_ADDRESSES, node, problem).run_on(node, command))
}

/// Why an address was probably removed from an interface with this manager, and what prevents it.
pub fn removal_remedy(host: &NodeName, interface: &str, manager: Option<&NetworkManager>) -> Sentence {
    match manager {
        Some(NetworkManager::Networkd { file, keeps_addresses: false }) => {
            let advice = sentence!(
                "systemd-networkd removes floating IP addresses when it restarts or netplan is applied. To \
                     prevent this, run on {host}:",
                host
            );
            Alarm::remedy_with(advice, keep_command(file))
        }
        Some(NetworkManager::NetworkManager) => sentence!(
            "NetworkManager removes floating IP addresses when it activates or reapplies the connection of \
                 {interface}. Move the services away from {node} before you change its network settings",
            interface,
            node = host
        ),
        _ => sentence!("Find out which program changes the addresses of {interface} on {node}", interface, node = host),
    }
}
