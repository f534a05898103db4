//! The last known addresses of fence devices that cluster.conf gives by name, so that a failover needs no DNS.
//!
//! An agent gets the name whenever it resolves, because a certificate is made for the name.

use std::path::{Path, PathBuf};

use machine::atomic_files;
use model::conf::types::Conf;

use crate::corosync::addresses::{Addresses, Resolver, system_resolver};

/// The parameter for a device's address, and its older name.
const PARAMETERS: [&str; 2] = ["ip", "ipaddr"];

/// The file of the addresses.
#[derive(Debug, Clone)]
pub struct FenceAddresses {
    path: PathBuf,
    resolver: Resolver,
}

impl FenceAddresses {
    /// The file in corosync's folder.
    pub fn in_folder(corosync_dir: &Path) -> Self {
        Self { path: corosync_dir.join("fence-addresses.json"), resolver: system_resolver }
    }

    /// Where the addresses are saved.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Resolves and saves the names of all devices in the background.
    pub fn remember(self, conf: &Conf) {
        let devices = conf.nodes.iter().flat_map(|node| &node.methods).flat_map(|method| &method.devices);
        let mut names: Vec<String> = devices.filter_map(|device| name_in(&device.arguments)).collect();
        names.sort();
        names.dedup();
        if !names.is_empty() {
            drop(std::thread::Builder::new().spawn(move || self.refresh(&names)));
        }
    }

    /// Replaces the device's name in an agent's arguments by its last known address, if the name does not resolve now.
    pub async fn replace_unresolved(&self, arguments: &mut [(String, String)]) {
        let Some(name) = name_in(arguments) else { return };
        let this = self.clone();
        let asked = name.clone();
        let Some(address) = atomic_files::off_loop(move || this.fallback(asked)).await else { return };
        for (parameter, value) in arguments {
            if PARAMETERS.contains(&parameter.as_str()) && *value == name {
                value.clone_from(&address);
            }
        }
    }

    fn fallback(&self, name: String) -> Option<String> {
        // Without a known address, waiting for DNS would only delay the agent.
        let known = Addresses::read_file(self.path.clone()).of(&name)?;
        (!self.refresh(&[name]).is_empty()).then(|| known.to_string())
    }

    /// Returns the known names that do not resolve.
    fn refresh(&self, names: &[String]) -> Vec<String> {
        let mut addresses = Addresses::read_file(self.path.clone());
        let faults = addresses.resolve_with(names.iter().map(String::as_str), self.resolver);
        addresses.save();
        faults.unanswered
    }
}

fn name_in(arguments: &[(String, String)]) -> Option<String> {
    let (_, value) = arguments.iter().find(|(parameter, _)| PARAMETERS.contains(&parameter.as_str()))?;
    value.parse::<std::net::IpAddr>().is_err().then(|| value.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn agent_gets_the_latest_address_only_while_the_name_does_not_resolve() {
        let folder = tempfile::tempdir().unwrap();
        let with = |resolver: Resolver| FenceAddresses { resolver, ..FenceAddresses::in_folder(folder.path()) };
        let given = async |resolver: Resolver, name: &str| {
            let mut arguments = [("ipaddr".to_owned(), name.to_owned()), ("plug".to_owned(), name.to_owned())];
            with(resolver).replace_unresolved(&mut arguments).await;
            arguments.map(|(_, value)| value)
        };
        with(|_| vec![[192, 0, 2, 1].into()]).refresh(&["bmc".to_owned()]);
        assert_eq!(given(|_| Vec::new(), "bmc").await, ["192.0.2.1", "bmc"]);
        assert_eq!(given(|_| vec![[192, 0, 2, 2].into()], "bmc").await, ["bmc", "bmc"]);
        assert_eq!(given(|_| Vec::new(), "bmc").await, ["192.0.2.2", "bmc"]);
        assert_eq!(given(|_| Vec::new(), "other").await, ["other", "other"]);
    }
}
