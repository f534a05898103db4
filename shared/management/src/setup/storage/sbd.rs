//! Fencing through shared disks (SBD): the settings of a new setup, what a node reports, and the output of `sbd`.
//!
//! To fence a node, `fence_sbd` writes a message to the node's slot and waits for `msgwait`. By then the daemon on that
//! node has reset it, or the watchdog has. The agent does not notice a node on which no daemon runs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::facts::StorageByNode;
use model::agents::sbd::MARGIN_S;

/// The first bytes of an SBD disk. blkid does not know them.
pub const MAGIC: &str = "SBD_SBD_";
/// The content of an SBD disk in `Disk::content`.
pub const CONTENT: &str = "SBD";
/// How softdog names itself.
pub const SOFTDOG: &str = "Software Watchdog";
/// The name of the fence device and of the fence methods.
pub const NAME: &str = "sbd";
/// Longer than the 5 s of sbd itself, because a pause of the storage for this time resets every node.
pub const TIMEOUT_S: u64 = 15;
/// A slot for each of 255 nodes fits, also with sectors of 4 kB.
pub(super) const SIZE_BYTES_MIN: u64 = 2 << 20;
/// The limit of sbd.
pub(super) const SLOT_NAME_MAX: usize = 63;

/// The settings of fencing through shared disks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct NewSbd {
    /// The IDs of one or three disks.
    pub disks: Vec<String>,
    /// A node resets if it cannot read most of the disks for this time. Fencing takes twice as long. Default: 15.
    #[serde(default = "default_timeout_s")]
    pub timeout_s: u64,
    /// The IDs of the disks whose data may be erased.
    #[serde(default)]
    pub erase: Vec<String>,
    /// Accept the watchdog of a virtual machine, although it pauses with the machine.
    #[serde(default)]
    pub softdog: bool,
}

fn default_timeout_s() -> u64 {
    TIMEOUT_S
}

/// The IDs of disks, separated by commas. An ID can contain blanks.
pub fn split_ids(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|id| !id.is_empty()).map(str::to_owned).collect()
}

/// sbd(8) recommends twice the watchdog timeout.
pub fn msgwait_s(timeout_s: u64) -> u64 {
    timeout_s.saturating_mul(2)
}

impl NewSbd {
    /// The lasting names of the disks that a node sees.
    pub(super) fn paths<'a>(&self, known: &StorageByNode<'a>) -> Vec<&'a str> {
        let path = |id: &String| known.iter().find_map(|&(_, storage)| storage.disk(id)?.link.as_deref());
        self.disks.iter().filter_map(path).collect()
    }

    pub(super) fn power_timeout_s(&self) -> u64 {
        msgwait_s(self.timeout_s).saturating_add(MARGIN_S)
    }
}

/// SBD on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeSbd {
    /// The SBD disks that the node can read.
    pub disks: Vec<SbdDisk>,
    pub is_running: bool,
    /// The daemon runs with its integration of Pacemaker.
    pub watches_pacemaker: bool,
    /// The daemon has a watchdog open.
    pub is_armed: bool,
    /// The driver of /dev/watchdog, as it names itself; `None` without that device.
    pub watchdog: Option<String>,
    /// The node is a virtual machine.
    pub is_virtual: bool,
}

/// The header and the slots of a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SbdDisk {
    /// Paths of the disk on this node.
    pub paths: Vec<String>,
    pub timeout_s: u64,
    pub msgwait_s: u64,
    pub slots: Vec<Slot>,
    /// The number of the slot that the daemon of this node reads.
    pub watched: Option<u32>,
}

/// The place for messages to one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SbdSlot")]
pub struct Slot {
    pub number: u32,
    pub name: String,
    /// `clear`, or a message such as `reset`.
    pub message: String,
}

impl Slot {
    /// From the output of `sbd list`.
    pub fn read_all(list: &str) -> Vec<Self> {
        let slot = |line: &str| {
            let mut words = line.split('\t');
            let number = words.next()?.parse().ok()?;
            let name = words.next()?;
            let message = words.next()?;
            Some(Self { number, name: name.to_owned(), message: message.to_owned() })
        };
        list.lines().filter_map(slot).collect()
    }
}

impl NodeSbd {
    pub fn disk(&self, path: &str) -> Option<&SbdDisk> {
        self.disks.iter().find(|disk| disk.paths.iter().any(|one| one == path))
    }

    /// Whether sbd would use softdog, which ricci loads if there is no other watchdog.
    pub fn needs_softdog(&self) -> bool {
        self.watchdog.as_deref().is_none_or(|driver| driver == SOFTDOG)
    }
}

impl SbdDisk {
    /// From the output of `sbd dump` and `sbd list`; `None` without a valid header.
    pub fn read(dump: &str, list: &str) -> Option<Self> {
        let timeout = |name: &str| {
            let line = dump.lines().find_map(|line| line.strip_prefix("Timeout ")?.strip_prefix(name))?;
            line.split_once(':')?.1.trim().parse().ok()
        };
        Some(Self {
            paths: Vec::new(),
            timeout_s: timeout("(watchdog)")?,
            msgwait_s: timeout("(msgwait)")?,
            slots: Slot::read_all(list),
            watched: None,
        })
    }

    /// sbd ignores the case of names.
    pub fn slot(&self, name: &str) -> Option<&Slot> {
        self.slots.iter().find(|slot| slot.name.eq_ignore_ascii_case(name))
    }
}

/// The disk and the slot in the title of a process: `sbd: watcher: /dev/sda - slot: 1 - uuid: …`.
pub fn watched(title: &str) -> Option<(&str, u32)> {
    let (path, rest) = title.strip_prefix("sbd: watcher: ")?.split_once(" - slot: ")?;
    Some((path, rest.split([' ', '\0']).next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_slots_and_titles_are_read() {
        let dump = "==Dumping header on disk /dev/vda\nHeader version     : 2.1\nTimeout (watchdog) : 5\n\
                    Timeout (allocate) : 2\nTimeout (loop)     : 1\nTimeout (msgwait)  : 10\n";
        let disk = SbdDisk::read(dump, "0\tNode1\tclear\t\n1\tnode2\treset\tnode1\n").unwrap();
        assert_eq!((disk.timeout_s, disk.msgwait_s), (5, 10));
        assert_eq!(disk.slot("node1").map(|slot| slot.number), Some(0));
        assert_eq!(disk.slot("node2").map(|slot| slot.message.as_str()), Some("reset"));
        assert_eq!(SbdDisk::read("==Dumping header on disk /dev/vda\n", ""), None);
        assert_eq!(watched("sbd: watcher: /dev/vda - slot: 12 - uuid: 1f"), Some(("/dev/vda", 12)));
        assert_eq!(watched("sbd: watcher: Pacemaker"), None);
    }
}
