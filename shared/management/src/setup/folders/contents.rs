//! Which data a copy of a folder has, from the superblock of its ext4. The UUID is the identity of the data. The kernel
//! counts every mount there, and the label says what ricci did in its last one. A label is a receipt only until the
//! next mount, whoever makes it and on whichever node.

use std::ops::Range;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where the superblock is on the device. Its fields: Documentation/filesystems/ext4/super.rst of Linux.
pub const SUPERBLOCK: Range<usize> = 1024..2048;
/// Stands in place of the superblock until a new folder gets its file system.
pub const BLANK: &[u8] = b"ricci: this folder has never had a file system\n";
/// The label while ricci copies into a new folder.
pub const COPYING: &str = "ricci-copying";
/// ricci mounts folders at or below this directory.
pub const WORK: &str = "/run/cluster/new-disk";

const MAGIC: u32 = 0xEF53;
const HAS_ERRORS: u32 = 2;

/// What has happened to the data so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum DataState {
    /// The node has no such folder, or its space is gone.
    Missing,
    Blank,
    /// An incomplete copy of the files at the mount point.
    Partial,
    /// A complete copy, which no service has used.
    Filled,
    /// A service has used the data, or may have.
    Served,
    /// The files were copied out and verified, and nothing has mounted the folder since.
    Copied,
    /// Damaged or out of reach. Also the states of later releases.
    #[default]
    #[serde(other)]
    Unreadable,
}

impl DataState {
    /// Whether there may be files that exist nowhere else.
    pub fn has_files(self) -> bool {
        !matches!(self, Self::Missing | Self::Blank | Self::Partial)
    }

    /// Whether the files at the mount point may replace the data.
    pub fn may_fill(self) -> bool {
        matches!(self, Self::Blank | Self::Partial | Self::Filled)
    }
}

/// The data of one copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Contents {
    pub state: DataState,
    /// The UUID of the file system; empty if it is unknown.
    pub id: String,
    /// The time and the number of the last mount.
    pub last_mount: (u32, u32),
}

impl Contents {
    pub fn of(state: DataState) -> Self {
        Self { state, ..Self::default() }
    }

    pub fn read(superblock: &[u8]) -> Self {
        let bytes = |at: usize, length: usize| superblock.get(at..at + length).unwrap_or_default();
        let number = |at, length| bytes(at, length).iter().rev().fold(0, |sum, byte| sum << 8 | u32::from(*byte));
        let text =
            |at, length| String::from_utf8_lossy(bytes(at, length).split(|byte| *byte == 0).next().unwrap_or_default());
        if superblock.len() < SUPERBLOCK.len() || number(0x38, 2) != MAGIC {
            return Self::of(if superblock.starts_with(BLANK) { DataState::Blank } else { DataState::Unreadable });
        }
        let id = bytes(0x68, 16).iter().map(|byte| format!("{byte:02x}")).collect();
        let found = Self { state: DataState::Served, id, last_mount: (number(0x2C, 4), number(0x34, 2)) };
        let label = text(0x78, 16);
        let mounted_on = text(0x88, 64);
        // e2fsck sets the number of mounts back.
        let was_mounted_once = found.last_mount.1 == 1 && number(0x40, 4) == number(0x108, 4);
        let state = if number(0x3A, 2) & HAS_ERRORS != 0 {
            DataState::Unreadable
        } else if label == COPYING && (mounted_on.is_empty() || mounted_on.starts_with(WORK)) {
            DataState::Partial
        } else if label.is_empty() && mounted_on == WORK && was_mounted_once {
            // By release 0.4.0, which wrote no label.
            DataState::Filled
        } else {
            let receipts = [DataState::Partial, DataState::Filled, DataState::Copied];
            receipts.into_iter().find(|state| label == found.receipt(*state)).unwrap_or(DataState::Served)
        };
        Self { state, ..found }
    }

    /// The label that gives the data this state until its next mount.
    pub fn receipt(&self, state: DataState) -> String {
        let word = match state {
            DataState::Partial => "tmp",
            DataState::Filled => "new",
            DataState::Copied => "out",
            _ => return String::new(),
        };
        format!("{word}-{:08x}{:04x}", self.last_mount.0, self.last_mount.1)
    }

    /// Whether a node may delete this data. `given_up`: what the caller has seen, and has a reason to delete.
    pub fn may_free(&self, given_up: Option<&Self>) -> bool {
        !self.state.has_files() || self.state == DataState::Copied || given_up == Some(self)
    }
}
