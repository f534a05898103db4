//! What the checks before a change report, for storage, databases, backups, folders, applications and templates.
//!
//! The schemas keep the names under which the API first published them.

use std::collections::BTreeMap;

use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::wire::severity::Severity;

macro_rules! losses {
    ($($(#[doc = $about:literal])+ $name:ident = $word:literal,)+) => {
        /// What a change gives up. `ccs` needs the word in `accept=`, the API needs `"accept": true`, and the console
        /// asks.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        pub enum Loss {
            $($(#[doc = $about])+ #[serde(rename = $word)] $name,)+
        }

        impl Loss {
            pub const ALL: &[Self] = &[$(Self::$name),+];

            pub fn word(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)+
                }
            }
        }
    };
}

// In alphabetical order. Each word has a row in docs/guides/command-line.md.
losses! {
    /// What a container has written outside of its named volumes is deleted.
    ContainerFiles = "container-files",
    /// A node that could not be checked may run the server, or have the disk mounted.
    DoubleUse = "double-use",
    /// A deployment or a container can read or delete the volumes.
    ExposedVolumes = "exposed-volumes",
    /// A restore leaves out what another server has archived in the repository.
    ForeignCommits = "foreign-commits",
    /// Existing files are set aside, or covered by a file system.
    HiddenFiles = "hidden-files",
    /// A failover can lose the last writes.
    LastWrites = "last-writes",
    /// Data stays on each node, and does not move with the service.
    LocalData = "local-data",
    /// A restore cannot reach commits before its time.
    MissingCommits = "missing-commits",
    /// A restored database lacks settings or access rules of the original.
    OldSettings = "old-settings",
    /// Files that the source node lacks are removed from the other nodes.
    RemovedFiles = "removed-files",
    /// A database server loses settings on which its clients can depend.
    ServerSettings = "server-settings",
    /// Units run on nodes that do not own the service.
    StrayUnits = "stray-units",
    /// After a reboot, the name of the device can belong to another disk.
    WrongDisk = "wrong-disk",
}

impl Loss {
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|loss| loss.word() == word)
    }
}

/// Something that is wrong. An error keeps the plan from being carried out; the console asks about a warning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StorageFinding")]
pub struct Finding {
    /// `None` if it concerns several nodes, or the plan itself.
    pub node: Option<NodeName>,
    pub severity: Severity,
    pub text: Text,
    pub remedy: Text,
    /// For a warning that data is lost, hidden, doubled or leaked: the change is refused until that is accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
}

/// The result of the checks.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[schemars(rename = "DatabaseReview")]
pub struct Review {
    /// Errors first. An error prevents the change.
    pub findings: Vec<Finding>,
    /// What will happen, in order.
    pub changes: Vec<Text>,
    /// The nodes whose data would be set aside. Their names must be given as `replace`.
    pub other_data: Vec<NodeName>,
}

impl Review {
    pub fn has_errors(&self) -> bool {
        self.findings.iter().any(|finding| finding.severity == Severity::Error)
    }
}

/// Whether the change needs consent.
pub fn has_losses(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.loss.is_some())
}

/// A review with its errors first.
pub(crate) fn sorted(mut findings: Vec<Finding>, changes: Vec<Sentence>) -> Review {
    findings.sort_by_key(|finding| finding.severity != Severity::Error);
    findings.dedup();
    Review { findings, changes: changes.into_iter().map(Text::from).collect(), other_data: Vec::new() }
}

pub fn error(text: Sentence, remedy: Sentence) -> Finding {
    Finding { node: None, severity: Severity::Error, text: text.into(), remedy: remedy.into(), loss: None }
}

pub fn warning(text: Sentence, remedy: Sentence) -> Finding {
    Finding { severity: Severity::Warning, ..error(text, remedy) }
}

/// A warning that needs consent. Use it only where the change cannot do the right thing instead, and the administrator
/// has typed no option that already says so.
pub fn loss(kind: Loss, text: Sentence, remedy: Sentence) -> Finding {
    Finding { loss: Some(kind), ..warning(text, remedy) }
}

/// The error for a node that has not reported its facts.
pub fn unchecked(node: &NodeName, why: &Text) -> Finding {
    let remedy = sentence!("Start or update ricci on {node}, then try again.", node);
    error(sentence!("Cannot check {node}: {why}", node, why), remedy)
}

/// The names of the nodes for each value.
pub fn grouped<'a, K: Ord>(values: impl Iterator<Item = (&'a NodeName, K)>) -> Vec<(K, String)> {
    let mut groups: BTreeMap<K, Vec<&str>> = BTreeMap::new();
    for (node, key) in values {
        groups.entry(key).or_default().push(node.as_str());
    }
    groups.into_iter().map(|(key, nodes)| (key, nodes.join(", "))).collect()
}
