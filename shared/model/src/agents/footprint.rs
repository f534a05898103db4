//! What a resource occupies: an address, a disk, a mount point or a server's files. Comparing services by footprint
//! prevents mounting a disk on two nodes, and stopping something that another service on the node still uses.
//!
//! Used by the view, the checks and the engine. Reads only cluster.conf and never queries a node.

use std::collections::BTreeMap;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::mapping::{self, MappedResource, Runner};
use crate::conf::services::{compose, replicated, start_order};
use crate::conf::types::{Resource, Service};
use crate::ids::{ResourceName, ServiceName};

/// Something that a resource occupies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FootprintItem {
    Address(IpAddr),
    /// A block device with a file system that only one node may mount, or a DRBD resource.
    Disk(String),
    /// A volume group (`None`), or one volume of it.
    Volume {
        group: String,
        volume: Option<String>,
    },
    MountPoint {
        path: String,
        device: String,
    },
    Export {
        path: String,
        client: String,
    },
    Server {
        agent: String,
        /// `parameter=value` pairs that must be unique among servers with the same agent.
        own: Vec<String>,
        config: String,
    },
}

/// File systems that several nodes may mount, and those without a disk.
const SHARED_FILE_SYSTEMS: &[&str] = &[
    "gfs",
    "gfs2",
    "ocfs2",
    "nfs",
    "nfs4",
    "cifs",
    "smbfs",
    "smb3",
    "glusterfs",
    "ceph",
    "cephfs",
    "lustre",
    "beegfs",
    "tmpfs",
    "none",
    "overlay",
    "bind",
];

/// File systems on a block device.
const ON_DEVICE: &[&str] = &[
    "bcachefs", "btrfs", "erofs", "exfat", "ext2", "ext3", "ext4", "f2fs", "hfsplus", "iso9660", "jfs", "msdos",
    "nilfs2", "ntfs", "ntfs3", "reiserfs", "squashfs", "udf", "vfat", "vxfs", "xfs",
];

/// Whether a file system needs the path of a block device.
pub fn is_on_device(fstype: &str) -> bool {
    ON_DEVICE.contains(&fstype)
}

/// `fuse.*` and other dotted types have their own mount helper.
pub fn is_known_file_system(fstype: &str) -> bool {
    const OTHERS: [&str; 5] = ["9p", "auto", "fuse", "virtiofs", "zfs"];
    is_on_device(fstype) || SHARED_FILE_SYSTEMS.contains(&fstype) || OTHERS.contains(&fstype) || fstype.contains('.')
}

/// Servers whose agent finds the running process by a file: the agent, the parameters that name such files, and the one
/// that names the configuration. The agent's default counts as a value of its own.
const SERVERS: &[(&str, &[&str], &str)] = &[
    ("apache", &["configfile"], "configfile"),
    ("nginx", &["configfile"], "configfile"),
    ("mysql", &["datadir", "pid", "socket"], "config"),
    ("mariadb", &["datadir", "pid", "socket"], "config"),
    ("pgsql", &["pgdata"], "config"),
    ("named", &["named_pidfile"], "named_config"),
    ("slapd", &["config"], "config"),
    ("nfsserver", &["nfs_shared_infodir"], "nfs_shared_infodir"),
];

/// The footprint of a resource; empty for types without a known footprint.
pub fn things(resource: &Resource) -> Vec<FootprintItem> {
    // Its copies run on every node, and the copy and its promotion would collide.
    if resource.kind == replicated::ELEMENT {
        return Vec::new();
    }
    let Ok(MappedResource { runner, parameters }) = mapping::map(resource) else { return Vec::new() };
    let value = |name: &str| parameters.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
    match runner {
        Runner::Systemd { unit } => {
            vec![FootprintItem::Server { agent: "systemd".to_owned(), own: vec![unit], config: String::new() }]
        }
        Runner::Ocf { agent, .. } => match agent.as_str() {
            "IPaddr2" | "IPaddr" => {
                value("ip").and_then(parse_address).map(FootprintItem::Address).into_iter().collect()
            }
            "Filesystem" => {
                let (Some(device), Some(path)) = (value("device"), value("directory")) else { return Vec::new() };
                let device = disk_name(device);
                let is_cluster_file_system =
                    resource.kind == "clusterfs" && !value("fstype").is_some_and(is_local_file_system);
                let is_shared = is_cluster_file_system || !is_disk(&device, value("fstype"), value("options"));
                let disk = (!is_shared).then(|| FootprintItem::Disk(device.clone()));
                disk.into_iter().chain([FootprintItem::MountPoint { path: folder_name(path), device }]).collect()
            }
            "LVM-activate" | "LVM" => {
                let group = value("vgname").or(value("volgrpname"));
                let is_shared = value("activation_mode") == Some("shared");
                let volume = value("lvname").map(str::to_owned);
                group
                    .filter(|_| !is_shared)
                    .map(|group| FootprintItem::Volume { group: group.to_owned(), volume })
                    .into_iter()
                    .collect()
            }
            "drbd" => value("resource").map(|name| FootprintItem::Disk(format!("drbd:{name}"))).into_iter().collect(),
            "compose" => {
                let own = compose::Application::of(resource).map(|it| vec![it.project]);
                own.map(|own| FootprintItem::Server { agent: "compose".to_owned(), own, config: String::new() })
                    .into_iter()
                    .collect()
            }
            "exportfs" => {
                let (Some(path), Some(client)) = (value("directory"), value("clientspec")) else { return Vec::new() };
                vec![FootprintItem::Export { path: folder_name(path), client: client.to_owned() }]
            }
            agent => {
                let server = SERVERS.iter().find(|(name, _, _)| *name == agent);
                let server = server.map(|(_, own, config)| FootprintItem::Server {
                    agent: agent.to_owned(),
                    own: own.iter().map(|name| format!("{name}={}", value(name).unwrap_or_default())).collect(),
                    config: value(config).unwrap_or_default().to_owned(),
                });
                server.into_iter().collect()
            }
        },
        Runner::Lsb { .. } | Runner::Builtin => Vec::new(),
    }
}

/// Agents that make a cloud send an address to this node, and the parameter that identifies the address.
const CLOUD_ADDRESSES: [(&str, &str); 9] = [
    ("aliyun-vpc-move-ip", "address"),
    ("aws-vpc-move-ip", "ip"),
    ("awseip", "elastic_ip"),
    ("awsvip", "secondary_private_ip"),
    ("azure-lb", "port"),
    ("gcp-ilb", "port"),
    ("gcp-vpc-move-route", "ip"),
    ("gcp-vpc-move-vip", "alias_ip"),
    ("openstack-floating-ip", "ip_id"),
];

/// The agent and the address, or the port of a load balancer's health probe. It is no `FootprintItem`, because the
/// same service usually has an `<ip>` with this address, and released members do not know it.
pub fn cloud_address(resource: &Resource) -> Option<(&'static str, String)> {
    let agent = resource.attributes.get("type").filter(|_| resource.kind == "ocf")?;
    let (agent, parameter) = CLOUD_ADDRESSES.iter().find(|(name, _)| name == agent)?;
    let value = resource.attributes.get(*parameter).map(|value| value.trim()).unwrap_or_default();
    Some((agent, parse_address(value).map_or_else(|| value.to_owned(), |address| address.to_string())))
}

/// Parses and normalizes an address: `::ffff:10.0.0.1` becomes `10.0.0.1`, and a prefix length is ignored.
pub fn parse_address(text: &str) -> Option<IpAddr> {
    let text = text.split(['/', '%']).next()?.trim();
    text.parse().ok().map(|address: IpAddr| address.to_canonical())
}

fn is_disk(device: &str, fstype: Option<&str>, options: Option<&str>) -> bool {
    let is_bind =
        options.is_some_and(|options| options.split(',').any(|option| matches!(option.trim(), "bind" | "rbind")));
    let is_remote = device.starts_with("//") || (device.contains(":/") && !device.starts_with('/'));
    !is_bind && !is_remote && !fstype.is_some_and(|fstype| SHARED_FILE_SYSTEMS.contains(&fstype))
}

/// Whether mounting the file system on two nodes corrupts it. `auto` is inconclusive.
pub fn is_local_file_system(fstype: &str) -> bool {
    !SHARED_FILE_SYSTEMS.contains(&fstype) && !matches!(fstype, "" | "auto")
}

/// Tags of mount, and the matching udev folders in `/dev/disk`.
const TAGS: [(&str, &str); 4] = [
    ("UUID=", "/dev/disk/by-uuid/"),
    ("LABEL=", "/dev/disk/by-label/"),
    ("PARTUUID=", "/dev/disk/by-partuuid/"),
    ("PARTLABEL=", "/dev/disk/by-partlabel/"),
];

/// The canonical name of a device: `/dev/mapper/vg-lv` becomes `/dev/vg/lv`; `-U x` and `/dev/disk/by-uuid/x` become
/// `UUID=x`.
fn disk_name(device: &str) -> String {
    let path = folder_name(device);
    let options = [("UUID=", "-U"), ("LABEL=", "-L")];
    let prefixes = TAGS.iter().flat_map(|(tag, folder)| [(*tag, *tag), (*tag, *folder)]).chain(options);
    for (tag, prefix) in prefixes {
        let Some(value) = path.strip_prefix(prefix) else { continue };
        let value = value.trim().trim_matches(['"', '\'']);
        // udev writes a space as \x20.
        let value = value.replace("\\x20", " ");
        return format!("{tag}{}", if tag.ends_with("UUID=") { value.to_ascii_lowercase() } else { value });
    }
    let mapped = path.strip_prefix("/dev/mapper/").or(path.strip_prefix("/dev/disk/by-id/dm-name-"));
    let Some(mapped) = mapped else { return path };
    // A dash within a name is doubled.
    let parts: Vec<&str> = mapped.split("--").collect();
    let Some((index, (group, volume))) =
        parts.iter().enumerate().find_map(|(index, part)| Some((index, part.split_once('-')?)))
    else {
        return path;
    };
    let group = [&parts[..index], &[group][..]].concat().join("-");
    let volume = [&[volume][..], &parts[index + 1..]].concat().join("-");
    format!("/dev/{group}/{volume}")
}

fn folder_name(path: &str) -> String {
    if path.starts_with("//") || !path.starts_with('/') {
        return path.to_owned();
    }
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty() && *part != ".").collect();
    format!("/{}", parts.join("/"))
}

impl FootprintItem {
    /// Whether only one node may use it at a time.
    pub fn is_for_one_node(&self) -> bool {
        matches!(self, Self::Address(_) | Self::Disk(_) | Self::Volume { .. })
    }

    /// Whether two services conflict over these: cluster-wide for single-node things, otherwise on the same node.
    pub fn collides(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Volume { group, volume }, Self::Volume { group: other_group, volume: other }) => {
                group == other_group && (volume.is_none() || other.is_none() || volume == other)
            }
            (Self::MountPoint { path, device }, Self::MountPoint { path: other_path, device: other }) => {
                path == other_path && device != other
            }
            (Self::Server { agent, own, .. }, Self::Server { agent: other_agent, own: other_own, .. }) => {
                // Identical settings mean that both services share one server.
                agent == other_agent && self != other && own.iter().any(|value| other_own.contains(value))
            }
            (Self::Export { .. }, _) => false,
            _ => self.is_for_one_node() && self == other,
        }
    }

    /// Things that collide have a key in common.
    fn keys(&self) -> Vec<String> {
        match self {
            Self::Address(address) => vec![format!("address {address}")],
            Self::Disk(device) => vec![format!("disk {device}")],
            Self::Volume { group, .. } => vec![format!("group {group}")],
            Self::MountPoint { path, .. } => vec![format!("path {path}")],
            Self::Export { .. } => Vec::new(),
            Self::Server { agent, own, .. } => own.iter().map(|value| format!("{agent} {value}")).collect(),
        }
    }
}

/// A service that conflicts with a given service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Rival")]
pub struct ServiceConflict {
    pub service: ServiceName,
    /// The rival's resource that collides.
    pub resource: ResourceName,
    /// Only one of the two can run at all; otherwise they cannot run on the same node.
    pub anywhere: bool,
    /// The rival comes first in cluster.conf.
    pub is_first: bool,
}

/// Services that collide with others, by name.
pub type ServiceConflicts = BTreeMap<ServiceName, Vec<ServiceConflict>>;

/// A resource is compared with at most this many others that occupy the same thing. A valid configuration has at most
/// two; the limit keeps a malicious one from taking minutes to load.
const COMPARED_MAX: usize = 64;

/// Pairs of resources that cannot both run: both list indexes, and the thing that the second occupies.
pub fn collisions<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Vec<(usize, usize, FootprintItem)> {
    let mut users: BTreeMap<String, Vec<(usize, FootprintItem)>> = BTreeMap::new();
    let mut found = Vec::new();
    for (second, resource) in resources.into_iter().enumerate() {
        for thing in things(resource) {
            for key in thing.keys() {
                let known = users.entry(key).or_default();
                let colliding = known.iter().filter(|(first, other)| *first != second && thing.collides(other));
                found.extend(colliding.map(|(first, _)| (*first, second, thing.clone())));
                if known.len() < COMPARED_MAX {
                    known.push((second, thing.clone()));
                }
            }
        }
    }
    found
}

/// Which services collide with which.
pub fn rivals(services: &[Service]) -> ServiceConflicts {
    let resources: Vec<(&ServiceName, &Resource)> = services
        .iter()
        .flat_map(|service| start_order::start_order(service).into_iter().map(|resource| (&service.name, resource)))
        .collect();
    let mut rivals = ServiceConflicts::new();
    for (first, second, thing) in collisions(resources.iter().map(|(_, resource)| *resource)) {
        let first = resources[first];
        let second = resources[second];
        if first.0 == second.0 {
            continue;
        }
        for ((service, _), (other, resource), is_first) in [(second, first, true), (first, second, false)] {
            let rival = ServiceConflict {
                service: other.clone(),
                resource: resource.name.clone(),
                anywhere: thing.is_for_one_node(),
                is_first,
            };
            let known = rivals.entry(service.clone()).or_default();
            if !known.contains(&rival) {
                known.push(rival);
            }
        }
    }
    rivals
}

#[cfg(test)]
mod tests {
    fn rivals_of(inside: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes>\
             <rm>{inside}</rm></cluster>"
        );
        let conf = crate::conf::load(&text).conf.unwrap();
        let told = conf.rivals.iter().flat_map(|(name, rivals)| rivals.iter().map(move |rival| (name, rival)));
        told.filter(|(_, rival)| rival.is_first)
            .map(|(name, rival)| {
                let place = if rival.anywhere { "anywhere" } else { "on one node" };
                format!("{} not with {} {} {place}", name.bare(), rival.service.bare(), rival.resource)
            })
            .collect()
    }

    fn pair(first: &str, second: &str) -> Vec<String> {
        rivals_of(&format!("<service name='x'>{first}</service><service name='y'>{second}</service>"))
    }

    #[test]
    fn one_disk_volume_or_address_cannot_be_on_two_nodes_whatever_its_notation() {
        let fs =
            |device: &str, path: &str| format!("<fs name='f{}' device='{device}' mountpoint='{path}'/>", path.len());
        let cases = [
            ("<ip address='10.0.0.5'/>".to_owned(), "<ip address='10.0.0.5/24'/>".to_owned()),
            ("<ip address='2001:DB8::0:5/64'/>".to_owned(), "<ip address='2001:db8::5'/>".to_owned()),
            (fs("/dev/vg-a/lv", "/srv"), fs("/dev/mapper/vg--a-lv", "/srv2")),
            (fs("UUID=AB-12", "/srv"), fs("-U ab-12", "/srv2")),
            (fs("UUID=AB-12", "/srv"), fs("/dev/disk/by-uuid/ab-12", "/srv2")),
            (fs("LABEL=web data", "/srv"), fs(r"/dev/disk/by-label/web\x20data", "/srv2")),
            (fs("PARTUUID=AB-12", "/srv"), fs("/dev/disk/by-partuuid/ab-12", "/srv2")),
            (fs("/dev/vg-a/lv", "/srv"), fs("/dev/disk/by-id/dm-name-vg--a-lv", "/srv2")),
            (
                fs("/dev/sdb1", "/srv"),
                "<ocf name='o' type='Filesystem' device='/dev/sdb1' directory='/mnt' fstype='xfs'/>".to_owned(),
            ),
            (
                "<clusterfs name='g' device='/dev/sdb1' mountpoint='/g' fstype='ext4'/>".to_owned(),
                "<clusterfs name='h' device='/dev/sdb1' mountpoint='/h' fstype='ext4'/>".to_owned(),
            ),
            ("<lvm name='l' vg_name='data'/>".to_owned(), "<lvm name='m' vg_name='data' lv_name='web'/>".to_owned()),
        ];
        for (first, second) in cases {
            let found = pair(&first, &second);
            assert!(found.len() == 1 && found[0].ends_with("anywhere"), "{first} {second}: {found:?}");
        }
    }

    #[test]
    fn shareable_resources_do_not_collide() {
        let gfs = "<clusterfs name='g' device='/dev/vg/g' mountpoint='/g' fstype='gfs2'/>";
        let shared = format!("<resources>{gfs}</resources>");
        let users = "<service name='x'><clusterfs ref='g'/></service><service name='y'><clusterfs ref='g'/></service>";
        assert_eq!(rivals_of(&format!("{shared}{users}")), Vec::<String>::new());
        assert_eq!(
            pair("<lvm name='l' vg_name='data' lv_name='a'/>", "<lvm name='m' vg_name='data' lv_name='b'/>"),
            Vec::<String>::new()
        );
        assert_eq!(pair("<apache name='a'/>", "<apache name='b'/>"), Vec::<String>::new(), "one server for both");
    }

    #[test]
    fn servers_with_one_pid_file_and_file_systems_with_one_mount_point_need_nodes_of_their_own() {
        let mysql = |name: &str, more: &str| format!("<mysql name='{name}' config_file='/etc/{name}.cnf' {more}/>");
        assert_eq!(pair(&mysql("a", ""), &mysql("b", "")), ["y not with x mysql:a on one node"]);
        let apart = |name: &str| format!("datadir='/srv/{name}' pid='/run/{name}.pid' socket='/run/{name}.sock'");
        assert_eq!(pair(&mysql("a", &apart("a")), &mysql("b", &apart("b"))), Vec::<String>::new());
        let gfs = "<clusterfs name='g' device='/dev/vg/g' mountpoint='/data/' fstype='gfs2'/>";
        let nfs = "<netfs name='n' host='filer' export='/x' mountpoint='/data'/>";
        assert_eq!(pair(gfs, nfs), ["y not with x clusterfs:g on one node"]);
    }
}
