//! Package updates on a node: the bodies of `api::path::PACKAGE_UPDATE`. A client can only start the update; the node
//! chooses the commands.

use model::sentence;
use model::sentence::Sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether a node can update its packages, and its latest update.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodePackages {
    /// The administrator of the node has set `RICCI_PACKAGE_UPDATES=on`.
    pub allowed: bool,
    /// `apt` or `dnf`; `None` if the node has neither.
    pub manager: Option<String>,
    pub update: Option<PackageUpdate>,
}

impl NodePackages {
    /// Why the node refuses updates.
    pub fn refusal(&self, node: &str) -> Option<Sentence> {
        if self.manager.is_none() {
            return Some(sentence!("{node} has neither apt nor dnf; update its packages by hand", node));
        }
        (!self.allowed).then(|| {
            sentence!(
                "package updates are not allowed on {node}; set RICCI_PACKAGE_UPDATES=on in {file} and restart ricci",
                node,
                file =
                    if self.manager.as_deref() == Some("dnf") { "/etc/sysconfig/ricci" } else { "/etc/default/ricci" }
            )
        })
    }
}

/// Starts an update. With the ID of the latest update, it starts again only if that update has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpdatePackages {
    /// Chosen by the client; 1 to 100 bytes.
    pub id: String,
}

/// One update of all packages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PackageUpdate {
    pub id: String,
    pub state: PackageUpdateState,
    /// After a failure: the last lines of the package manager.
    #[serde(default)]
    pub output: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PackageUpdateState {
    Running,
    Done,
    Failed,
    /// The update was killed, or the node went down during it.
    Interrupted,
}
