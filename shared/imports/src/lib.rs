//! Translates the configurations of other cluster managers into cluster.conf, one module per format. A format reads
//! its files with `source`, fills a `Report`, and returns an `Import`.
//!
//! This crate is pure: it uses no files, sockets, clocks or randomness.
// SPDX-License-Identifier: MIT OR Apache-2.0

mod answers;
pub mod heartbeat;
pub mod keepalived;
mod ledger;
pub mod pacemaker;
pub mod report;
mod result;
mod safety;
mod source;
mod specs;
pub mod take_over;
mod without_fencing;

use schemars::JsonSchema;
use serde::Serialize;

pub use answers::{Answers, GATEWAY};
pub use report::Report;
use report::SourceLocation;
pub use result::{Import, ImportedGroup};
pub use source::{BYTES_MAX, decode};
pub use without_fencing::could_do_without_fencing;

/// A file that an import reads or makes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ImportFile")]
pub enum File {
    HaCf,
    Authkeys,
    Haresources,
    Ldirectord,
    Cib,
    Corosync,
    Keepalived,
    ClusterConf,
}

impl File {
    /// The file name.
    pub fn name(self) -> &'static str {
        match self {
            Self::HaCf => "ha.cf",
            Self::Authkeys => "authkeys",
            Self::Haresources => "haresources",
            Self::Ldirectord => "ldirectord.cf",
            Self::Cib => "cib.xml",
            Self::Corosync => "corosync.conf",
            Self::Keepalived => "keepalived.conf",
            Self::ClusterConf => "cluster.conf",
        }
    }

    pub(crate) fn line(self, line: u32) -> SourceLocation {
        SourceLocation { file: self, line }
    }

    /// The file as a whole.
    pub(crate) fn whole(self) -> SourceLocation {
        self.line(0)
    }
}
