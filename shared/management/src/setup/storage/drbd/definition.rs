//! The configuration file of a new DRBD resource, in the syntax of drbd.conf(5). Both nodes get the same file.

use std::fmt::Write as _;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::setup::storage::facts::StorageByNode;
use crate::setup::storage::{NewDrbd, NodeStorage};
use model::ids::NodeName;

/// By convention, DRBD uses TCP ports from this one upwards.
const FIRST_PORT: u16 = 7788;
const NAME_BYTES_MAX: usize = 64;

/// A resource with one volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DrbdDefinition")]
pub struct Definition {
    pub resource: String,
    pub minor: u32,
    pub port: u16,
    pub hosts: [Host; 2],
}

/// One of the two nodes of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DrbdHost")]
pub struct Host {
    pub hostname: String,
    pub address: IpAddr,
    /// Path of the disk.
    pub disk: String,
}

/// The device on which the file system of a new resource is created.
pub fn device(resource: &str) -> String {
    format!("/dev/drbd/by-res/{resource}/0")
}

/// The resource that has this `device`.
pub fn resource_of(device: &str) -> Option<&str> {
    device.strip_prefix("/dev/drbd/by-res/")?.strip_suffix("/0").filter(|name| is_name(name))
}

/// Whether a new resource can have this name. systemd reads a dash in `drbd@NAME` as a slash, and drbdadm reads `all`
/// as every resource.
pub fn is_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && name != "all"
}

impl Definition {
    /// Chooses a device number and a port that no node uses. Replication uses the last cluster link, because the first
    /// one usually carries the clients. `None` if facts are missing, which the checks report.
    pub(in crate::setup::storage) fn new(new: &NewDrbd, known: &StorageByNode<'_>) -> Option<Self> {
        let link = |node: &NodeName, storage: &NodeStorage| storage.disk(new.disks.get(node)?)?.link.clone();
        Self::on(&new.resource, new.disks.keys(), known, link)
    }

    /// Like `new`. `disk` gives the path of a node's disk.
    pub(crate) fn on<'a>(
        resource: &str,
        nodes: impl Iterator<Item = &'a NodeName>,
        known: &StorageByNode<'_>,
        disk: impl Fn(&NodeName, &NodeStorage) -> Option<String>,
    ) -> Option<Self> {
        let hosts = nodes.map(|node| {
            let (_, storage) = known.iter().find(|(name, _)| *name == node)?;
            let address = storage.addresses.last()?.parse().ok()?;
            Some(Host { hostname: storage.hostname.clone(), address, disk: disk(node, storage)? })
        });
        let existing = || known.iter().flat_map(|(_, storage)| &storage.drbd);
        Some(Self {
            resource: resource.to_owned(),
            minor: (0..u32::MAX).find(|minor| existing().all(|one| !one.minors.contains(minor)))?,
            port: (FIRST_PORT..u16::MAX).find(|port| existing().all(|one| one.port != Some(*port)))?,
            hosts: hosts.collect::<Option<Vec<_>>>()?.try_into().ok()?,
        })
    }

    /// The text of the file; `None` if the file cannot hold one of the values.
    pub fn render(&self) -> Option<String> {
        self.render_with("", "")
    }

    /// Like `render`, with further settings in the sections `disk` and `net`.
    pub(crate) fn render_with(&self, disk: &str, net: &str) -> Option<String> {
        let Self { resource, minor, port, hosts } = self;
        let is_plain =
            |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '"' | '\\'));
        if !is_name(resource) || !hosts.iter().all(|host| is_plain(&host.hostname) && is_plain(&host.disk)) {
            return None;
        }
        let mut text = format!("resource \"{resource}\" {{\n");
        text += &format!("    disk {{ fencing resource-and-stonith; {disk}}}\n");
        text += "    handlers { fence-peer \"/usr/libexec/ricci/fence_drbd\"; }\n";
        // Defaults of DRBD, repeated because the section "common" may change them.
        text += &format!("    net {{ protocol C; after-sb-0pri disconnect; after-sb-1pri disconnect; {net}}}\n");
        for Host { hostname, address, disk } in hosts {
            let address = if address.is_ipv6() { format!("ipv6 [{address}]") } else { address.to_string() };
            let volume = format!("volume 0 {{ device minor {minor}; disk \"{disk}\"; meta-disk internal; }}");
            let _ =
                writeln!(text, "    on \"{hostname}\" {{\n        address {address}:{port};\n        {volume}\n    }}");
        }
        Some(text + "}\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_cannot_add_settings_to_the_file() {
        let render = |resource: &str, hostname: &str, disk: &str| {
            let host = Host { hostname: hostname.into(), address: "fd00::1".parse().unwrap(), disk: disk.into() };
            Definition { resource: resource.into(), minor: 1, port: 7789, hosts: [host.clone(), host] }.render()
        };
        assert!(render("db", "node1", "/dev/a").unwrap().contains("address ipv6 [fd00::1]:7789;"));
        assert_eq!(render("db", "node1", "/dev/a\";}"), None);
        assert_eq!(render("db", "node1\n", "/dev/a"), None);
        for name in ["../db", "all", "my-db", "0", ""] {
            assert_eq!(render(name, "node1", "/dev/a"), None, "{name}");
        }
    }
}
