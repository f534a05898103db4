//! What an administrator enters for a replicated folder, and its validation.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use model::conf::services::prerequisites::Prerequisite;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::placement::is_allowed;
use model::sentence;
use model::sentence::Sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::setup::databases::Invalid;
use crate::setup::databases::input::{bare, invalid, items, nodes};
use crate::setup::storage::{drbd, parse_size_mb};

const SIZE_MB_MIN: u64 = 32;
/// The limit of DRBD.
const SIZE_MB_MAX: u64 = 1 << 30;

/// A node needs what is in these, and in their parents.
const SYSTEM_TREES: [&str; 13] = [
    "/bin",
    "/boot",
    "/dev",
    "/etc/cluster",
    "/lib",
    "/proc",
    "/run",
    "/sbin",
    "/sys",
    "/tmp",
    "/var/lib/cluster",
    "/var/lib/docker",
    super::FILES,
];
const SYSTEM_FOLDERS: [&str; 6] = ["/home", "/root", "/usr", "/usr/bin", "/usr/lib", "/var/log"];

/// A folder to add to a service. Lists are separated by commas or blanks; empty values get their default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewFolder {
    pub name: String,
    pub mountpoint: String,
    /// For example `500M` or `20G`.
    pub size: String,
    /// Default: the service with the name of the folder.
    pub service: String,
    /// The two nodes that get a copy. Default: those that can run the service.
    pub nodes: String,
    /// The node whose files are copied. Default: the owner of the service, or else the node with the most files.
    pub source: String,
    /// `NODE/GROUP`, `NODE/DISK` or `NODE/file`; without `NODE/`, for both nodes. Default: a volume group with room,
    /// else an empty disk, else a file.
    pub space: String,
    /// The IDs of the disks whose data may be erased.
    pub erase: String,
    /// In the API: make the changes that the review lists, and continue despite its warnings.
    pub accept: bool,
}

/// Valid entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FolderSpec {
    /// The name of the DRBD resource.
    pub name: String,
    pub mountpoint: String,
    pub size_mb: u64,
    pub service: ServiceName,
    pub nodes: [NodeName; 2],
    pub source: Option<NodeName>,
    /// The administrator has entered the source, and so has given up the files of the other node.
    pub is_source_chosen: bool,
    pub(super) spaces: BTreeMap<NodeName, String>,
    pub(super) erase: Vec<String>,
}

/// The name of a folder in the letters that DRBD allows.
pub fn resource_name(name: &str) -> String {
    let name: String = bare(name).chars().map(|it| if matches!(it, '-' | '.') { '_' } else { it }).collect();
    if name.starts_with(|it: char| it.is_ascii_digit() || it == '_') || name == "all" {
        format!("f_{name}")
    } else {
        name
    }
}

/// The service that has a folder, and the folder's mount point.
pub fn find<'a>(conf: &'a Conf, name: &str) -> Option<(&'a Service, Option<&'a str>)> {
    conf.services.iter().find_map(|service| {
        service.prerequisites.iter().find_map(|it| match it {
            Prerequisite::Folder { name: own, mountpoint } if own == name => Some((service, mountpoint.as_deref())),
            _ => None,
        })
    })
}

/// Why a path cannot be the mount point of a folder.
pub(crate) fn check_mountpoint(text: &str) -> Option<Sentence> {
    check_path(text).or_else(|| model::conf::check::hides_system_folder(text).then(|| belongs_to_node(text)))
}

fn belongs_to_node(path: &str) -> Sentence {
    sentence!("{path} is needed by the node's operating system; choose a folder such as /srv/data", path)
}

/// The rules that existing folders also meet.
pub(super) fn check_path(text: &str) -> Option<Sentence> {
    let path = Path::new(text);
    let is_plain = text.len() <= 200 && text.chars().all(|it| it.is_ascii_alphanumeric() || "/_-.+@".contains(it));
    let is_tree = |tree: &&str| path.starts_with(tree) || Path::new(tree).starts_with(path);
    if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
        Some(sentence!("enter the full path, for example /srv/data"))
    } else if !is_plain {
        Some(sentence!("rename the folder: its path may contain only letters, digits and / _ - . + @"))
    } else if SYSTEM_TREES.iter().any(is_tree) || SYSTEM_FOLDERS.iter().any(|folder| path == Path::new(folder)) {
        Some(belongs_to_node(text))
    } else {
        None
    }
}

/// Without pasted quotes, doubled slashes and a final slash.
pub(crate) fn clean_path(text: &str) -> String {
    Path::new(bare(text)).components().collect::<std::path::PathBuf>().display().to_string()
}

pub fn parse_size(text: &str) -> Result<u64, Invalid> {
    let why = match parse_size_mb(bare(text)) {
        Some(size_mb @ SIZE_MB_MIN..=SIZE_MB_MAX) => return Ok(size_mb),
        Some(..SIZE_MB_MIN) => sentence!("enter a size of at least 32M, for example 500M or 20G"),
        Some(_) => sentence!("a folder cannot be larger than 1024T"),
        None => sentence!("enter a number above 0 with the unit M, G or T, for example 500M, 20 GiB or 1.5T"),
    };
    Err(invalid("size", why))
}

impl NewFolder {
    /// Validates the entries. The service need not be in the configuration yet.
    pub fn parse(&self, conf: &Conf) -> Result<FolderSpec, Invalid> {
        let name = resource_name(&self.name);
        if !drbd::is_name(&name) {
            return Err(invalid("name", sentence!("enter a name of at most 48 letters, digits, dots, - and _")));
        }
        if find(conf, &name).is_some() {
            return Err(invalid("name", sentence!("{what} {name} already exists", what = "folder", name)));
        }
        let mountpoint = clean_path(&self.mountpoint);
        check_mountpoint(&mountpoint).map_or(Ok(()), |text| Err(invalid("mountpoint", text)))?;
        let service =
            ServiceName::parse(Some(bare(&self.service)).filter(|it| !it.is_empty()).unwrap_or(bare(&self.name)));
        let mut chosen = nodes(conf, "nodes", &self.nodes)?;
        if chosen.is_empty() {
            let allowed =
                conf.nodes.iter().filter(|node| conf.service(&service).is_none_or(|it| is_allowed(conf, it, node.id)));
            chosen = allowed.map(|node| node.name.clone()).collect();
        }
        let pair: [NodeName; 2] =
            chosen.try_into().map_err(|_| invalid("nodes", sentence!("choose the two nodes that get a replica")))?;
        let source = match nodes(conf, "source", &self.source)?.as_slice() {
            [] => None,
            [node] if pair.contains(node) => Some(node.clone()),
            _ => {
                return Err(invalid(
                    "source",
                    sentence!("choose one of the nodes that you selected for an instance or replica"),
                ));
            }
        };
        let spaces = self.spaces(conf, &pair)?;
        let erase = items(&self.erase).map(str::to_owned).collect();
        Ok(FolderSpec {
            name,
            mountpoint,
            size_mb: parse_size(&self.size)?,
            service,
            nodes: pair,
            is_source_chosen: source.is_some(),
            source,
            spaces,
            erase,
        })
    }

    fn spaces(&self, conf: &Conf, pair: &[NodeName; 2]) -> Result<BTreeMap<NodeName, String>, Invalid> {
        let mut spaces = BTreeMap::new();
        for item in items(&self.space) {
            let (named, space) = match item.split_once('/') {
                Some(("", _)) => {
                    return Err(invalid(
                        "space",
                        sentence!("enter the name of a volume group or the ID of a disk, not a path"),
                    ));
                }
                Some((node, space)) => (nodes(conf, "space", node)?, space),
                None => (pair.to_vec(), item),
            };
            for node in named {
                if !pair.contains(&node) {
                    return Err(invalid(
                        "space",
                        sentence!("choose one of the nodes that you selected for an instance or replica"),
                    ));
                }
                if spaces.insert(node.clone(), space.to_owned()).is_some() {
                    return Err(invalid("space", sentence!("{name} is listed twice", name = node)));
                }
            }
        }
        Ok(spaces)
    }
}
