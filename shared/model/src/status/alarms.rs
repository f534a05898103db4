//! Alarms: faults that rgmanager finds on its own node, and that last until their cause ends.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{NodeName, ServiceName, Time};
use crate::sentence;
use crate::sentence::{Sentence, Value};

/// A fault of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Alarm {
    pub kind: AlarmKind,
    /// What is wrong. Names the node, and has no final full stop.
    pub cause: Sentence,
    /// What to do. A command, if there is one, comes last.
    pub remedy: Sentence,
    /// When the node found the fault, by its own clock.
    pub since: Time,
    /// The affected service, if the alarm concerns only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<AlarmTopic>,
}

/// What an alarm is about, where its kind does not say enough.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum AlarmTopic {
    /// A fence method of the node.
    FenceMethod { method: String },
    /// The watchdog of the node cannot be armed.
    Watchdog,
    /// Files differ, and the remedy copies these to all nodes.
    Files { source: FileSource },
    /// A replicated folder is running out of space.
    FolderSpace { folder: String },
    /// A topic of a later release.
    #[serde(other)]
    Other,
}

/// The files that all nodes are to get. The fields are those of `ccs --syncfiles`; an empty one has its default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FileSource {
    pub from: NodeName,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub paths: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub also: String,
}

impl FileSource {
    /// The present files of a node.
    pub fn of(node: &NodeName) -> Self {
        Self { from: node.clone(), paths: String::new(), version: String::new(), also: String::new() }
    }

    /// The fields that are set.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            ("from", self.from.as_str()),
            ("paths", self.paths.as_str()),
            ("version", self.version.as_str()),
            ("also", self.also.as_str()),
        ];
        all.into_iter().filter(|(_, value)| !value.is_empty())
    }
}

/// The command that repairs the fault of an alarm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlarmRepair<'a> {
    /// Introduces the command.
    pub advice: &'a Sentence,
    pub command: &'a str,
    /// Where to run it. `None`: on any node.
    pub host: Option<NodeName>,
}

/// The kind of an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AlarmKind {
    /// corosync runs with another name, node list, vote count or key than this cluster has.
    CorosyncDiffers,
    /// Another cluster manager, such as Pacemaker, runs on the node.
    OtherManager,
    /// The node has, or just had, the address of a service that runs on another node.
    DuplicateAddress,
    /// The node runs a systemd unit of a service that runs on another node.
    DuplicateUnit,
    /// The node had containers of a service that runs on another node.
    DuplicateContainer,
    /// A replicated folder is full or has no service, or files were written to its mount point instead.
    Folder,
    /// A container, a volume or a file of a Compose application needs attention.
    Application,
    /// corosync cannot save its state, and will exit at the next change of the membership.
    CorosyncStateUnwritable,
    /// The node cannot save configurations, or which services are disabled.
    FilesUnwritable,
    /// The release on the node lacks a feature that cluster.conf uses.
    ReleaseTooOld,
    /// A fence method of the node was disproved, or may act on another machine.
    FenceMethod,
    /// The node runs a service that its restricted failover domain does not allow there.
    OutsideDomain,
    /// One of the cluster's links to a member is down.
    LinkDown,
    /// A new configuration waits for the node.
    ChangeWaits,
    /// Nodes have changed cluster.conf independently, and the version of this one is not in use.
    ConfConflict,
    /// corosync has not completed a membership, so the node does not know the state of the cluster.
    MembershipStuck,
    /// The node has stopped its corosync for a while, because it could not join the others and disturbed them.
    Withdrawn,
    /// systemd has replaced a hung rgmanager several times, so the node moves its services away.
    DaemonHangs,
    /// The node is leaving the cluster, and waits for a service that is frozen or does not stop.
    LeaveWaits,
    /// The files of a service differ between the node and another, or cannot be compared.
    Files,
    /// The job of a timer has failed.
    Job,
    /// The certificate that a service shows its clients expires soon.
    Certificate,
    /// Another program has removed the address of a service that runs on the node.
    AddressRemoved,
    /// The node has a link to the network of a floating IP, but misses answers there.
    ServiceNetwork,
    /// A machine outside of the cluster answers for the address of a service that runs on the node.
    Stranger,
    /// No interface of the node's cluster links has a carrier.
    NoCarrier,
    /// A PgBouncer of a database cannot be paused.
    Pooler,
    /// Any other fault, including the kinds of later releases.
    #[serde(other)]
    Other,
}

impl Alarm {
    /// An alarm that concerns the whole node.
    pub fn new(kind: AlarmKind, cause: Sentence, remedy: Sentence, since: Time) -> Self {
        Self { kind, cause, remedy, since, service: None, topic: None }
    }

    #[must_use]
    pub fn about(self, topic: AlarmTopic) -> Self {
        Self { topic: Some(topic), ..self }
    }

    /// A remedy that ends with the command that repairs the fault. `advice` introduces it, and names the node to run it
    /// on as `{host}`.
    pub fn remedy_with(advice: Sentence, command: String) -> Sentence {
        sentence!("{advice} {command}", advice, command)
    }

    /// The parts of [`Alarm::remedy_with`].
    pub fn repair(&self) -> Option<AlarmRepair<'_>> {
        match (self.remedy.args.get("advice")?, self.remedy.args.get("command")?) {
            (Value::Sentence(advice), Value::Text(command)) => {
                let host = advice.args.get("host").map(|host| NodeName(host.to_string()));
                Some(AlarmRepair { advice, command, host })
            }
            _ => None,
        }
    }
}
