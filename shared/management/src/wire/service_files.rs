//! What managers and ricci exchange about the files that follow a service: names, and never contents or hashes.

use std::collections::BTreeSet;

use model::conf::services::service_files::FileSet;
use model::conf::services::{replicated, start_order};
use model::ids::{NodeName, ServiceName, Time};
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::Text;
use model::status::FileSource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Of a list in a text.
const NAMES_SHOWN: usize = 8;

/// The programs of a service, from which a node derives their files.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Programs {
    pub units: Vec<String>,
    /// Scripts, and the files that the parameters of agents name.
    pub files: Vec<String>,
}

impl Programs {
    /// None for a service that runs on several nodes.
    pub fn of(service: &model::conf::types::Service) -> Self {
        use model::agents::mapping::{Runner, map};
        if service.copies || service.database.is_some() {
            return Self::default();
        }
        let mut files = Vec::new();
        let resources = start_order::start_order(service).into_iter();
        for mut mapped in resources.filter(|it| replicated::part(it).is_none()).flat_map(map) {
            match mapped.runner {
                Runner::Lsb { script } => files.push(script),
                _ if service.name.as_str().starts_with("vm:") => {}
                _ => files
                    .extend(["configfile", "conffile", "config"].iter().filter_map(|it| mapped.parameters.remove(*it))),
            }
        }
        Self { units: model::agents::servers::units_of(service), files }
    }

    pub fn is_empty(&self) -> bool {
        self.units.is_empty() && self.files.is_empty()
    }
}

/// Checks the files of a node before they are declared or copied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CompareFiles {
    pub service: ServiceName,
    pub files: FileSet,
    /// A node that has just got the same request without this field.
    pub with: Option<NodeName>,
    /// Without `with`: the ID of a version that this node keeps, to compare with.
    pub version: Option<String>,
    /// A random number, under which the node remembers its files.
    pub review: u32,
    /// The task of that review asks what was edited since.
    pub is_repeated: bool,
}

/// Paths, by what a copy would do with them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FileDifferences {
    /// Declared paths that this node lacks.
    pub missing: Vec<String>,
    /// Local files outside of the paths to which links in them lead.
    pub linked: Vec<String>,
    /// A copy replaces, adds or deletes these.
    pub replaced: Vec<String>,
    /// Those of them that require a choice. Comments do not, nor generated keys at the first declaration.
    pub different: Vec<String>,
    /// They name a node or are marked, and stay as they are.
    pub of_node: Vec<String>,
    /// On this node, since the review.
    pub edited: Vec<String>,
    /// The edits are unknown, because ricci was restarted or another task has run.
    pub is_review_lost: bool,
}

/// One state of the files that a node keeps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FileVersion {
    /// Its number, a dash, and random digits.
    pub id: String,
    /// Where the files were found.
    pub node: NodeName,
    pub at: Time,
    /// The first 100.
    pub changed: Vec<String>,
    pub changed_count: usize,
    /// These were the node's own files, until those of another node replaced them.
    pub was_replaced: bool,
}

/// The versions on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FileHistory {
    /// The ID of the last version that the node has recorded or taken.
    pub current: Option<String>,
    /// Newest first.
    pub versions: Vec<FileVersion>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FilesStep {
    pub service: ServiceName,
    pub files: FileSet,
    pub action: FilesAction,
    /// As in `CompareFiles`.
    pub review: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum FilesAction {
    /// Records this node's files before they are declared, so that the owner's do not replace them.
    Keep,
    /// Makes this node's files, or one of its versions, the successor of the versions on all members.
    Choose { version: Option<String>, also: BTreeSet<String> },
    /// Replaces this node's files. `also`: even these, although they name a node.
    Take { from: NodeName, also: BTreeSet<String> },
}

/// The first names of `count` files.
pub fn file_names(paths: &[String], count: usize) -> Text {
    let shown = &paths[..paths.len().min(NAMES_SHOWN)];
    let files = shown.join(", ").replace(char::is_control, "?");
    match count.saturating_sub(shown.len()) {
        0 => files.into(),
        count => sentence!("{files} and {count} more", files, count).into(),
    }
}

pub fn file_list(paths: &[String]) -> Text {
    file_names(paths, paths.len())
}

/// The command that gives all nodes the files of one.
pub fn sync_command(service: &ServiceName, from: &NodeName) -> String {
    source_command(service, &FileSource::of(from))
}

pub fn source_command(service: &ServiceName, source: &FileSource) -> String {
    let name = service.as_str().strip_prefix("service:").unwrap_or(service.as_str());
    let fields = Vec::from_iter(source.fields().map(|(key, value)| format!("{key}={}", shell_word(value))));
    format!("ccs -h {} --syncfiles {} {}", shell_word(&source.from), shell_word(name), fields.join(" "))
}
