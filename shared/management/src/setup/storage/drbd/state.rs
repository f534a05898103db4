//! Reads the state of DRBD resources from the output of `drbdadm dump-xml` and from /proc/drbd, and explains it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::setup::storage::size_text;
use model::conf::Document;
use model::sentence;
use model::sentence::Sentence;

/// A DRBD resource on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DrbdResource")]
pub struct Resource {
    pub name: String,
    /// The numbers of its devices: 0 for /dev/drbd0.
    pub minors: Vec<u32>,
    pub port: Option<u16>,
    /// Whether this node can write to it.
    pub primary: bool,
    /// The worst condition of its volumes.
    pub condition: Condition,
    /// The amount of data that differs between the nodes, as far as this node has recorded it.
    pub out_of_sync_bytes: u64,
    /// Its data is current, and that of the other node is known not to be.
    #[serde(default)]
    pub is_ahead: bool,
}

/// The state of the replication, from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "DrbdCondition")]
pub enum Condition {
    InSync,
    Sending,
    Receiving,
    /// The data of this node is current, but the other node does not get the changes.
    Alone,
    /// The data of this node is outdated or incomplete, or may be.
    Outdated,
    /// DRBD does not try to connect. This is its reaction to a split brain.
    Disconnected,
    DiskFailed,
    Stopped,
}

impl Resource {
    /// The condition as a sentence about this node.
    pub fn describe(&self) -> Sentence {
        let size = size_text(self.out_of_sync_bytes.saturating_add((1 << 20) - 1));
        match self.condition {
            Condition::InSync => sentence!("Both nodes have the same data."),
            Condition::Sending => sentence!("Sending changes to the other node: {size} left.", size),
            Condition::Receiving => sentence!("Receiving changes from the other node: {size} left.", size),
            Condition::Alone => {
                sentence!("The other node or its disk is unavailable. Its replica is missing {size} of changes.", size)
            }
            Condition::Outdated => sentence!("The data may be outdated. The service cannot start on this node."),
            Condition::Disconnected => {
                sentence!(
                    "DRBD is disconnected from the other node, which usually follows a split brain. {size} of \
                     data has changed on this node.",
                    size
                )
            }
            Condition::DiskFailed => {
                sentence!("The disk has failed. Replace it, then run: drbdadm attach {name}", name = self.name)
            }
            Condition::Stopped => sentence!("DRBD is not running. Start it with: drbdadm up {name}", name = self.name),
        }
    }
}

/// The resources of the host with this name; `None` if the dump is not XML.
pub fn read(dump: &str, proc_drbd: &str, hostname: &str) -> Option<Vec<Resource>> {
    let (xml, _) = Document::parse(dump);
    let root = xml.root().filter(|_| xml.is_well_formed())?;
    let volumes = read_volumes(proc_drbd);
    let resource = |element| {
        let is_here = |names: &str| names.split_whitespace().any(|name| name == hostname);
        let host = xml.children_named(element, "host").find(|it| xml.attribute(*it, "name").is_some_and(is_here))?;
        let minors: Vec<u32> =
            xml.descendants(host).into_iter().filter_map(|it| xml.attribute(it, "minor")?.parse().ok()).collect();
        let states = || minors.iter().map(|minor| volumes.get(minor).copied().unwrap_or_default());
        Some(Resource {
            name: xml.attribute(element, "name")?.to_owned(),
            port: xml.children(host).find_map(|it| xml.attribute(it, "port")?.parse().ok()),
            primary: states().any(|state| state.roles.starts_with("Primary")),
            condition: states().map(VolumeState::condition).max()?,
            out_of_sync_bytes: states().map(|state| state.out_of_sync_kb << 10).fold(0, u64::saturating_add),
            is_ahead: states().all(|state| {
                matches!(state.disks, "UpToDate/Outdated" | "UpToDate/Inconsistent" | "UpToDate/Diskless")
            }),
            minors,
        })
    };
    Some(xml.children(root).filter_map(resource).collect())
}

/// The fields `cs`, `ro`, `ds` and `oos` of /proc/drbd. Roles and disks have the form LOCAL/PEER.
#[derive(Clone, Copy, Default)]
struct VolumeState<'a> {
    connection: &'a str,
    roles: &'a str,
    disks: &'a str,
    out_of_sync_kb: u64,
}

impl VolumeState<'_> {
    fn condition(self) -> Condition {
        let Some((disk, peer_disk)) = self.disks.split_once('/') else { return Condition::Stopped };
        match (self.connection, disk, peer_disk) {
            (_, "Diskless" | "Failed", _) => Condition::DiskFailed,
            ("StandAlone", ..) => Condition::Disconnected,
            ("SyncSource" | "PausedSyncS" | "StartingSyncS" | "WFBitMapS" | "Ahead", ..) => Condition::Sending,
            ("SyncTarget" | "PausedSyncT" | "StartingSyncT" | "WFBitMapT" | "WFSyncUUID" | "Behind", ..) => {
                Condition::Receiving
            }
            (_, "UpToDate", "UpToDate") => Condition::InSync,
            (_, "UpToDate", _) => Condition::Alone,
            _ => Condition::Outdated,
        }
    }
}

/// Each volume begins with its number and a colon; its fields follow on several lines.
fn read_volumes(text: &str) -> BTreeMap<u32, VolumeState<'_>> {
    let mut volumes: Vec<(u32, VolumeState<'_>)> = Vec::new();
    for (name, value) in text.split_whitespace().filter_map(|word| word.split_once(':')) {
        if let (Ok(minor), "") = (name.parse(), value) {
            volumes.push((minor, VolumeState::default()));
        }
        let Some((_, volume)) = volumes.last_mut() else { continue };
        match name {
            "cs" => volume.connection = value,
            "ro" => volume.roles = value,
            "ds" => volume.disks = value,
            "oos" => volume.out_of_sync_kb = value.parse().unwrap_or_default(),
            _ => {}
        }
    }
    volumes.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DUMP: &str = r#"<config file="/etc/drbd.conf"><common/><resource name="r0">
        <host name="node1"><volume vnr="0"><device minor="1">/dev/drbd1</device></volume>
          <address family="ipv4" port="7789">10.0.0.1</address></host>
        <host name="node2"><volume vnr="0"><device minor="0">/dev/drbd0</device></volume>
          <address family="ipv4" port="7788">10.0.0.2</address></host></resource></config>"#;

    fn with_state(state: &str) -> Resource {
        let text = format!(
            "version: 8.4.11 (api:1/proto:86-101)\n 0: cs:Unconfigured\n 1: {state} C r-----\n    \
             ns:0 nr:0 dw:0 dr:0 al:8 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:2052\n\tfinish: 0:00:07 speed: 250 K/sec\n"
        );
        read(DUMP, &text, "node1").unwrap().remove(0)
    }

    #[test]
    fn only_two_current_disks_are_in_sync() {
        for (state, expected) in [
            ("cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate", Condition::InSync),
            ("cs:Connected ro:Primary/Secondary ds:UpToDate/Diskless", Condition::Alone),
            ("cs:Connected ro:Secondary/Primary ds:Diskless/UpToDate", Condition::DiskFailed),
            ("cs:Connected ro:Secondary/Secondary ds:Inconsistent/Inconsistent", Condition::Outdated),
            ("cs:WFConnection ro:Secondary/Unknown ds:Consistent/DUnknown", Condition::Outdated),
            ("cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate", Condition::Receiving),
            ("cs:StandAlone ro:Primary/Unknown ds:UpToDate/DUnknown", Condition::Disconnected),
            ("cs:Unconfigured", Condition::Stopped),
        ] {
            assert_eq!(with_state(state).condition, expected, "{state}");
        }
    }

    #[test]
    fn resource_has_the_devices_and_the_backlog_of_this_host() {
        let resource = with_state("cs:WFConnection ro:Primary/Unknown ds:UpToDate/Outdated");
        assert_eq!((&resource.minors[..], resource.port, resource.primary), (&[1][..], Some(7789), true));
        assert_eq!(
            resource.describe().text(),
            "The other node or its disk is unavailable. Its replica is missing 3 MB of changes."
        );
        assert_eq!(read(DUMP, "", "node3").unwrap(), []);
    }
}
