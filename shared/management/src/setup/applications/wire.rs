//! What ricci is asked about a Compose application, and its steps.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::agents::programs::Platform;
use model::conf::services::compose::{Application, Images};
use model::ids::NodeName;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::project::Project;

/// For each service, the name that the Compose file gives its image.
pub type Tags = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProjectQuery {
    pub directory: String,
    /// That of the service.
    pub address: IpAddr,
    /// The port of the client check, if it is given.
    pub port: Option<u16>,
    /// The folder that the project shares with others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_folder: Option<String>,
}

/// What a node has in a directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ProjectFacts {
    pub platform: Platform,
    /// The type of processor. `None`: Docker or Compose 2 is not installed.
    pub architecture: Option<String>,
    /// Why Docker or Compose cannot read the project.
    pub failure: Option<Text>,
    /// The project has running containers.
    pub runs: bool,
    /// `None` also if there is no Compose file.
    pub found: Option<InspectedProject>,
    /// Without a Compose file: the directories of the projects that run below it.
    pub below: Vec<String>,
}

/// A project on the node that has it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
#[schemars(rename = "Found")]
pub struct InspectedProject {
    /// As its containers were started, with their images.
    pub application: Application,
    pub project: Project,
    /// Variables that the files use, but do not set.
    pub unset: Vec<String>,
    /// The paths of the project that lead through symbolic links, with their targets.
    pub links: BTreeMap<String, String>,
    /// Containers that the files do not describe, but that belong to the project or use its directory or volumes.
    pub strangers: Vec<String>,
    /// Containers that mount something that the files do not name, with its path or name.
    pub other_mounts: BTreeMap<String, String>,
    /// Containers that have written much outside of their volumes, with the size.
    pub own_writes: BTreeMap<String, u64>,
    /// Existing volumes that only services of other profiles use.
    pub left_volumes: Vec<String>,
    /// The data in Docker's volumes.
    pub volume_bytes: u64,
    /// The data folder that has volumes of the project from an earlier service.
    pub earlier_data: Option<String>,
    /// Free space in the directory.
    pub free_bytes: u64,
    /// The ports that answer `GET /` without an error.
    pub web_ports: Vec<u16>,
    /// The services that have ended, keep crashing or are unhealthy while the project runs.
    pub ailing: Vec<String>,
    /// Other containers that mount a parent of the directory, and would keep its device busy.
    pub holders: Vec<String>,
    /// For each network of the project, the containers on it that will not follow the service.
    pub neighbours: BTreeMap<String, Vec<String>>,
}

/// What a project needs on each node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ApplicationNeeds")]
pub struct HostNeeds {
    pub application: Application,
    pub address: IpAddr,
    pub paths: Vec<String>,
    pub networks: Vec<String>,
    /// Those that the cluster will create.
    pub volumes: Vec<String>,
    pub tcp_ports: Vec<u16>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ApplicationHostFacts")]
pub struct HostFacts {
    pub missing_paths: Vec<String>,
    /// The paths on a network or cluster file system.
    pub shared_paths: Vec<String>,
    pub missing_networks: Vec<String>,
    /// The networks that another node can create alike. `None`: the release of the node creates none.
    pub portable_networks: Option<Vec<String>>,
    /// The volumes that exist already, with data of this node.
    pub own_volumes: Vec<String>,
    /// The containers of a project with the same name or directory, except stopped ones of the cluster itself.
    pub containers: Vec<String>,
    /// The names of all other containers.
    pub other_containers: Vec<String>,
    /// Ports that are in use, with the program.
    pub listeners: Vec<(u16, String)>,
    /// The address is in a network of the node.
    pub is_attached: bool,
    /// `None`: the application has no store, or the release of the node supports none.
    pub store: Option<StoreFacts>,
}

/// The place of a store on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(inline)]
pub struct StoreFacts {
    /// It is on the same mount as the directory.
    pub is_beside: bool,
    /// A symbolic link leads into the directory, or above it.
    pub overlaps: bool,
}

/// A step on one node. Each can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "step", rename_all = "kebab-case")]
pub enum ApplicationStep {
    /// Tags the images of the application. With `mark`, also writes that text into its directory and its store.
    Pin { application: Application, mark: Option<String> },
    /// Pins the images that the Compose file names now. With `pulls`, it pulls and builds them first.
    Renew { application: Application, pulls: bool },
    /// Gets the missing images from one of these nodes, and gives all of them the names in `tags`. With `mark`, fails
    /// unless both have that text.
    Fetch { application: Application, from: Vec<NodeName>, tags: Tags, mark: Option<String> },
    /// Copies the volumes to the data folder while the containers run, so that `stop` has little left to copy.
    Prefill { application: Application },
    /// Stops the containers, and copies their volumes to the data folder. This and the next two steps are refused once
    /// cluster.conf has the application.
    Stop { application: Application },
    /// Undoes `stop` and `release`.
    Resume { application: Application },
    /// Removes the stopped containers, and replaces their volumes with the copies.
    Release { application: Application },
    /// Writes a text into the store.
    MarkStore { application: Application, mark: String },
    /// Fails unless the store has that text.
    CheckStore { application: Application, mark: String },
    /// On the owner: prepares the move of the volumes to the store, which the next start completes.
    PrepareStore { application: Application },
    /// Checks that plain Compose can run the project without these addresses, and copies the volumes to Docker's disk
    /// while the containers run.
    PrepareReturn { application: Application, addresses: Vec<IpAddr> },
    /// Copies the directory of a project out of the folder of its service. The last pass is refused while cluster.conf
    /// has the project.
    CopyOut { application: Application, to: String, is_last: bool },
    /// Gives Docker the volumes, and starts the project with plain Compose. Refused while cluster.conf has it.
    Return { application: Application },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "ApplicationDone")]
pub struct ApplicationStepResult {
    pub text: Text,
    /// Only for `renew`.
    pub images: Images,
    pub tags: Tags,
}

/// Asks another node for images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImagesQuestion {
    /// That the asking node has the corosync key.
    pub proof: String,
    /// Only those of the cluster are sent.
    pub tags: Vec<String>,
}

/// One container of a running application.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ContainerStatus {
    pub name: String,
    /// In the Compose file.
    pub service: String,
    /// `running`, `healthy`, `starting`, `unhealthy`, `paused`, `finished` or `failed`.
    pub state: String,
    /// In Docker's words: `Up 2 hours`.
    pub detail: String,
    /// The short ID.
    pub image: String,
    /// How often the cluster has started it again in the last ten minutes.
    pub repairs: usize,
    /// Clients do not need it, so its failure does not move the service.
    pub is_optional: bool,
    /// Its last lines, if they were asked for.
    pub log: Option<String>,
}
