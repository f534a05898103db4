//! Which network manager configures the links of the floating IP addresses, and whether it will remove them. netplan
//! only writes the files of one of these two.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use machine::links;
use machine::netlink::{self, Link};
use machine::process::stdout_if_success;
use machine::systemd::systemctl;
use management::health::diagnosis::facts::{AddressRemover, NetworkManager};
use model::conf::services::without_fencing::floating_addresses;
use model::conf::types::{Conf, Node};

use super::LIMIT;

/// The folders of systemd-networkd, the one with the highest priority last.
const FOLDERS: [&str; 5] = [
    "/lib/systemd/network",
    "/usr/lib/systemd/network",
    "/usr/local/lib/systemd/network",
    "/run/systemd/network",
    "/etc/systemd/network",
];

/// Reads the state that the managers keep in /run.
pub fn of_link(link: &Link) -> Option<NetworkManager> {
    let read = |folder: &str| std::fs::read_to_string(format!("{folder}/{}", link.index)).unwrap_or_default();
    let state = read("/run/systemd/netif/links");
    if let Some(path) = last_value(&state, "NETWORK_FILE").map(Path::new) {
        let file = path.file_name()?.to_str()?.to_owned();
        let texts = [path.to_owned()].into_iter().chain(drop_ins(&file)).map(std::fs::read_to_string);
        let settings = Vec::from_iter(texts.flatten()).join("\n");
        return Some(NetworkManager::Networkd { file, keeps_addresses: keeps_addresses(&settings) });
    }
    let state = read("/run/NetworkManager/devices");
    let is_managed = last_value(&state, "managed") == Some("true") && last_value(&state, "connection-uuid").is_some();
    is_managed.then_some(NetworkManager::NetworkManager)
}

/// In the order in which systemd-networkd reads them.
fn drop_ins(file: &str) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = FOLDERS.iter().flat_map(|folder| std::fs::read_dir(format!("{folder}/{file}.d"))).flatten().flatten();
    let by_name = BTreeMap::from_iter(entries.map(|entry| (entry.file_name(), entry.path())));
    by_name.into_values().filter(|path| path.extension().is_some_and(|it| it == "conf"))
}

fn values<'a>(settings: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    let pairs = settings.lines().filter_map(|line| line.split_once('='));
    pairs.filter(move |(name, _)| name.trim() == key).map(|(_, value)| value.trim())
}

fn last_value<'a>(settings: &'a str, key: &'a str) -> Option<&'a str> {
    values(settings, key).last()
}

/// Whether systemd-networkd leaves addresses that it has not set. Older releases of netplan write `CriticalConnection`
/// for `critical: true`.
pub fn keeps_addresses(settings: &str) -> bool {
    let value = last_value(settings, "KeepConfiguration").or_else(|| last_value(settings, "CriticalConnection"));
    value.is_some_and(|it| ["1", "yes", "y", "true", "t", "on", "static"].contains(&it.to_lowercase().as_str()))
}

/// Whether the output of `NetworkManager --print-config` has the setting for any link.
pub fn ignores_carrier(settings: &str) -> bool {
    values(settings, "ignore-carrier").any(|it| !["", "0", "no", "false", "off"].contains(&it.to_lowercase().as_str()))
}

/// `own`: the link of the node's address. It stands for the addresses of a cluster that has no services yet.
pub(super) async fn removers(conf: &Conf, node: &Node, own: Option<&str>) -> Vec<AddressRemover> {
    let services = conf.services.iter().filter(|it| model::placement::is_allowed(conf, it, node.id));
    let addresses = Vec::from_iter(services.flat_map(floating_addresses));
    let own = own.filter(|_| conf.services.is_empty()).map(str::to_owned);
    let managed = machine::atomic_files::off_loop(move || {
        let of_services = addresses.iter().filter_map(|it| links::locate(it.address, it.link.as_deref()).ok()?);
        let of_node = netlink::links().unwrap_or_default().into_iter().filter(|it| Some(&it.name) == own.as_ref());
        let by_name = BTreeMap::from_iter(of_services.chain(of_node).map(|link| (link.name.clone(), link)));
        Vec::from_iter(by_name.into_values().filter_map(|link| Some((of_link(&link)?, link))))
    });
    let mut found = Vec::new();
    for (manager, link) in managed.await {
        if will_remove(&manager, &link).await {
            found.push(AddressRemover { interface: link.name, manager });
        }
    }
    found
}

/// The state in /run outlasts a manager that was stopped.
async fn will_remove(manager: &NetworkManager, link: &Link) -> bool {
    let is_active = async |unit| systemctl::stdout_or_empty(&["is-active", unit], LIMIT).await.trim() == "active";
    match manager {
        NetworkManager::Networkd { keeps_addresses, .. } => !keeps_addresses && is_active("systemd-networkd").await,
        // NetworkManager ignores the carrier of these by default.
        NetworkManager::NetworkManager if ["bond", "bridge", "team"].contains(&link.driver.as_str()) => false,
        NetworkManager::NetworkManager => {
            let settings = stdout_if_success("NetworkManager", &["--print-config"], LIMIT).await;
            settings.is_some_and(|it| !ignores_carrier(&it)) && is_active("NetworkManager").await
        }
        NetworkManager::Unknown => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_setting_of_networkd_decides() {
        for (settings, expected) in [
            ("[Network]\nAddress=10.0.0.1/24\n#KeepConfiguration=yes", false),
            ("[Network]\n KeepConfiguration = static\r\n", true),
            ("[Network]\nKeepConfiguration=true\n[Network]\nKeepConfiguration=dhcp", false),
            ("[DHCP]\nCriticalConnection=true", true),
            ("[Network]\nKeepConfiguration=no\n[DHCP]\nCriticalConnection=true", false),
        ] {
            assert_eq!(keeps_addresses(settings), expected, "{settings}");
        }
    }

    #[test]
    fn carrier_is_ignored_only_with_the_setting() {
        assert!(ignores_carrier("[main]\nno-auto-default=*\nignore-carrier=*"));
        assert!(!ignores_carrier("[main]\n# ignore-carrier=*\n[device]\nignore-carrier=no"));
    }
}
