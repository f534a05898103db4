//! The state of cluster.conf, the key and the secrets on this node's disk.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use management::health::diagnosis::facts::{ConfFile, KeyFile, Outline, OutlineNode};
use model::conf::cluster::corosync::MADE;
use model::conf::secrets::sealed;
use model::conf::types::Conf;
use model::conf::{Severity, load};
use model::ids::NodeName;
use node::corosync::conf::is_fatal;
use node::secrets::Secrets;

use super::NodePaths;
use crate::cluster::conf_file::{self, ConfFileError};

/// corosync writes it when it starts.
pub(super) const PID_FILE: &str = "/run/corosync.pid";

/// Key sizes that corosync accepts; it ignores the rest of a longer file.
const KEY_BYTES_MIN: u64 = 128;

#[derive(Default)]
pub(super) struct Files {
    pub(super) state: ConfFile,
    pub(super) conf: Option<Conf>,
    pub(super) key: KeyFile,
    pub(super) secrets_missing: Vec<String>,
    /// Each node with its address in corosync.conf.
    pub(super) nodes: Vec<(NodeName, Option<String>)>,
}

impl Files {
    pub(super) fn late() -> Self {
        Self { state: ConfFile::Broken { problem: "the disk does not respond".to_owned() }, ..Self::default() }
    }
}

pub(super) fn read(places: &NodePaths) -> Files {
    let generated = std::fs::read_to_string(places.corosync_dir.join("corosync.conf")).unwrap_or_default();
    let nodes = nodes_of(&generated);
    let mut files = Files { key: key_state(&places.corosync_dir.join("authkey")), nodes, ..Files::default() };
    let text = match conf_file::read(&places.conf) {
        Ok(text) => text,
        Err(ConfFileError::Unreadable { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => return files,
        Err(error) => return Files { state: ConfFile::Broken { problem: model::chain(&error) }, ..files },
    };
    let loaded = load(&text);
    let mut errors = loaded.findings.iter().filter(|finding| finding.severity == Severity::Error);
    let is_whole = loaded.document.is_well_formed() && loaded.conf.is_some();
    if let Some(error) = errors.find(|error| !is_whole || is_fatal(error)) {
        files.state = ConfFile::Broken { problem: format!("line {}: {}", error.place.line, error.text) };
        return files;
    }
    let Some(conf) = loaded.conf else { return files };
    let is_voter = node::corosync::conf::is_voter(&conf, &places.corosync_dir);
    let missing = if is_voter { Vec::new() } else { Secrets::beside(&places.conf).missing(&loaded.document) };
    let missing: BTreeSet<&str> = missing.iter().filter_map(|found| sealed::referred(&found.value)).collect();
    let known = |name: &NodeName| files.nodes.iter().find(|(node, _)| node == name).and_then(|(_, it)| it.clone());
    Files {
        state: ConfFile::Usable(outline(&conf)),
        key: files.key,
        secrets_missing: missing.into_iter().map(str::to_owned).collect(),
        nodes: conf.machines().map(|node| (node.name.clone(), known(&node.name))).collect(),
        conf: Some(conf),
    }
}

fn outline(conf: &Conf) -> Outline {
    let nodes = conf.machines().map(|node| OutlineNode { id: node.id, name: node.name.clone() });
    let own_port = conf.totem.links.iter().find(|link| link.number == 0).and_then(|link| link.port);
    Outline {
        cluster: conf.name.clone(),
        version: conf.version,
        nodes: nodes.collect::<BTreeSet<_>>().into_iter().collect(),
        port: own_port.unwrap_or(conf.cman.port),
        token_ms: conf.totem.token_ms,
        qdevice: conf.qdevice.as_ref().map(|device| device.host.clone()),
    }
}

/// Whether corosync can use a key file, and whether the running corosync has read it.
pub fn key_state(path: &Path) -> KeyFile {
    let Some(key) = path.metadata().ok().filter(|key| key.is_file() && key.len() >= KEY_BYTES_MIN) else {
        return KeyFile::Missing;
    };
    // The time of the inode also changes if an older file is moved into place.
    let started = Path::new(PID_FILE).metadata().map(|pid| (pid.mtime(), pid.mtime_nsec()));
    if started.is_ok_and(|started| (key.ctime(), key.ctime_nsec()) > started) {
        KeyFile::Replaced
    } else {
        KeyFile::Usable
    }
}

/// The nodes of the cluster.conf from which corosync.conf was last generated.
pub fn corosync_nodes(corosync_dir: &Path) -> Vec<NodeName> {
    let generated = std::fs::read_to_string(corosync_dir.join("corosync.conf")).unwrap_or_default();
    nodes_of(&generated).into_iter().map(|(name, _)| name).collect()
}

/// The nodes of a corosync.conf that was generated from cluster.conf, where each name precedes its address.
fn nodes_of(corosync_conf: &str) -> Vec<(NodeName, Option<String>)> {
    let mut nodes: Vec<(NodeName, Option<String>)> = Vec::new();
    for line in corosync_conf.lines().filter(|_| corosync_conf.starts_with(MADE)) {
        match (line.trim().split_once(": "), nodes.last_mut()) {
            (Some(("name", name)), _) => nodes.push((NodeName::from(name), None)),
            (Some(("ring0_addr", address)), Some((_, known))) if address.parse::<std::net::IpAddr>().is_ok() => {
                *known = Some(address.to_owned());
            }
            _ => {}
        }
    }
    nodes
}
