//! What a node must have before a service can start there: a current copy of each folder, and the images of each
//! application. Every node observes that itself, and reports it as one of its attributes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeName;

/// A DRBD resource of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FolderStatus {
    /// The name of the DRBD resource.
    pub name: String,
    pub mountpoint: Option<String>,
    pub copies: Vec<FolderCopy>,
}

/// One node's copy of a folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FolderCopy {
    pub node: NodeName,
    #[serde(flatten)]
    pub report: FolderReport,
}

/// What a node says about its copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FolderReport {
    pub state: FolderState,
    /// The node can write to the folder.
    pub is_primary: bool,
    /// The service can start on the node.
    pub is_ready: bool,
    /// What is left of a copy in progress.
    pub behind_bytes: u64,
    pub size_bytes: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FolderState {
    /// Both nodes have every write.
    InSync,
    /// This copy is current, and the other one is not.
    Alone,
    /// The node receives what it has missed.
    Copying,
    /// The copy lacks writes, or may lack some.
    Outdated,
    /// DRBD does not try to connect.
    Disconnected,
    DiskFailed,
    /// DRBD does not run.
    Stopped,
    /// The node has no such DRBD resource.
    Absent,
    Offline,
    /// The node has not reported. Also the states of later releases.
    #[default]
    #[serde(other)]
    Unknown,
}

impl FolderState {
    /// All states, with their values in the API and in metrics.
    pub const ALL: [(Self, &str); 10] = [
        (Self::InSync, "in-sync"),
        (Self::Alone, "alone"),
        (Self::Copying, "copying"),
        (Self::Outdated, "outdated"),
        (Self::Disconnected, "disconnected"),
        (Self::DiskFailed, "disk-failed"),
        (Self::Stopped, "stopped"),
        (Self::Absent, "absent"),
        (Self::Offline, "offline"),
        (Self::Unknown, "unknown"),
    ];

    /// Whether the node has said anything about a copy that it has.
    pub fn is_reported(self) -> bool {
        !matches!(self, Self::Absent | Self::Offline | Self::Unknown)
    }
}

impl FolderReport {
    /// The value of the attribute: `copying secondary unready 1024 4096`.
    pub fn write(&self) -> String {
        let state = FolderState::ALL.iter().find(|(state, _)| *state == self.state).map_or("", |(_, name)| name);
        let role = if self.is_primary { "primary" } else { "secondary" };
        let ready = if self.is_ready { "ready" } else { "unready" };
        format!("{state} {role} {ready} {} {}", self.behind_bytes, self.size_bytes)
    }

    pub fn read(value: &str) -> Self {
        let mut words = value.split(' ');
        let mut next = || words.next().unwrap_or_default();
        let state = next();
        Self {
            state: FolderState::ALL
                .iter()
                .find(|(_, name)| *name == state)
                .map(|(state, _)| *state)
                .unwrap_or_default(),
            is_primary: next() == "primary",
            is_ready: next() != "unready",
            behind_bytes: next().parse().unwrap_or_default(),
            size_bytes: next().parse().unwrap_or_default(),
        }
    }
}

/// Where the writes to a folder go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FolderProtection<'a> {
    TwoNodes,
    Alone(&'a NodeName),
    /// No member has a copy that is known to be current.
    NoCopy,
    Unknown,
}

impl FolderStatus {
    pub fn protection(&self) -> FolderProtection<'_> {
        let reported = || self.copies.iter().filter(|copy| copy.report.state.is_reported());
        let is_current = |copy: &&FolderCopy| copy.report.is_ready && copy.report.state != FolderState::Stopped;
        // Two nodes do not report a change at the same moment.
        let current = reported()
            .filter(is_current)
            .max_by_key(|it| (it.report.state != FolderState::InSync, it.report.is_primary));
        let all_in_sync = reported().all(|copy| copy.report.state == FolderState::InSync);
        let none_outdated = reported().all(|copy| copy.report.is_ready);
        match current {
            Some(_) if all_in_sync => FolderProtection::TwoNodes,
            Some(copy) => FolderProtection::Alone(&copy.node),
            None if none_outdated => FolderProtection::Unknown,
            None => FolderProtection::NoCopy,
        }
    }
}

/// A Compose application of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ApplicationStatus {
    pub project: String,
    /// The nodes on which something is wrong.
    pub faults: Vec<NodeFault>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ApplicationNodeFault")]
pub struct NodeFault {
    pub node: NodeName,
    pub fault: ApplicationFault,
}

/// What a node says about an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ApplicationFault {
    /// Docker or Compose 2 is not installed.
    NoDocker,
    /// Docker does not run or does not respond, so the images are unknown.
    DockerDown,
    NoImage,
    /// The node runs other images than cluster.conf names. They may have migrated the data.
    OtherImages,
    /// Another node reports `OtherImages`.
    NotCopied,
    #[serde(other)]
    Unknown,
}

impl ApplicationFault {
    const ALL: [(Self, &str); 5] = [
        (Self::NoDocker, "no-docker"),
        (Self::DockerDown, "docker-down"),
        (Self::NoImage, "no-image"),
        (Self::OtherImages, "other-images"),
        (Self::NotCopied, "not-copied"),
    ];

    /// The value of the attribute.
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(fault, _)| *fault == self).map_or("unknown", |(_, name)| name)
    }

    pub fn read(value: &str) -> Self {
        Self::ALL.iter().find(|(_, name)| *name == value).map_or(Self::Unknown, |(fault, _)| *fault)
    }

    pub fn prevents_start(self) -> bool {
        matches!(self, Self::NoDocker | Self::NoImage | Self::NotCopied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_is_read_back_and_a_later_release_excludes_no_node() {
        for (state, _) in FolderState::ALL {
            let report = FolderReport { state, is_primary: true, is_ready: false, behind_bytes: 7, size_bytes: 9 };
            assert_eq!(FolderReport::read(&report.write()), report);
        }
        assert!(FolderReport::read("mirrored").is_ready && !ApplicationFault::read("rootless").prevents_start());
    }

    #[test]
    fn writes_are_on_two_nodes_only_if_no_node_says_otherwise() {
        let (one, two) = (NodeName::from("n1"), NodeName::from("n2"));
        for (reports, expected) in [
            (["in-sync primary ready", "in-sync secondary ready"], FolderProtection::TwoNodes),
            (["in-sync primary ready", "offline secondary unready"], FolderProtection::TwoNodes),
            (["in-sync primary ready", "disk-failed secondary unready"], FolderProtection::Alone(&one)),
            (["in-sync primary ready", "alone secondary ready"], FolderProtection::Alone(&two)),
            (["alone primary ready", "alone secondary ready"], FolderProtection::Alone(&one)),
            (["disk-failed primary unready", "alone secondary ready"], FolderProtection::Alone(&two)),
            (["disconnected primary ready", "disconnected secondary unready"], FolderProtection::Alone(&one)),
            (["offline secondary unready", "outdated secondary unready"], FolderProtection::NoCopy),
            (["stopped secondary ready", "unknown secondary ready"], FolderProtection::Unknown),
        ] {
            let copy = |(node, report): (&NodeName, &str)| FolderCopy {
                node: node.clone(),
                report: FolderReport::read(report),
            };
            let copies = [&one, &two].into_iter().zip(reports).map(copy).collect();
            assert_eq!(
                FolderStatus { name: "r0".into(), mountpoint: None, copies }.protection(),
                expected,
                "{reports:?}"
            );
        }
    }
}
