//! The versions of a service's files on all its nodes.

use futures_util::future::join_all;
use management::wire::service_files::{FileHistory, FileVersion, file_names};
use model::conf::services::service_files::FileSet;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::Serialize;

use crate::runner::cluster::Cluster;
use crate::runner::entries::nodes_of;
use crate::runner::failure::Failure;

#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(rename = "KeptVersion")]
pub struct StoredFileVersion {
    #[serde(flatten)]
    pub version: FileVersion,
    pub kept_on: Vec<NodeName>,
    /// The nodes on which it is the last one that was recorded or taken.
    pub current_on: Vec<NodeName>,
}

impl StoredFileVersion {
    pub fn changed(&self) -> Text {
        file_names(&self.version.changed, self.version.changed_count)
    }
}

#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct FileVersions {
    /// No paths: nothing follows the service.
    pub files: FileSet,
    /// Newest first.
    pub versions: Vec<StoredFileVersion>,
    /// Why nodes are missing.
    pub gaps: Vec<Text>,
}

impl FileVersions {
    fn add(&mut self, node: &NodeName, history: FileHistory) {
        for version in history.versions {
            let is_current = history.current.as_ref() == Some(&version.id);
            let place = self.versions.iter().position(|kept| kept.version.id == version.id).unwrap_or_else(|| {
                self.versions.push(StoredFileVersion { version, kept_on: Vec::new(), current_on: Vec::new() });
                self.versions.len() - 1
            });
            self.versions[place].kept_on.push(node.clone());
            self.versions[place].current_on.extend(is_current.then(|| node.clone()));
        }
    }
}

pub(super) fn number(version: &FileVersion) -> Option<u32> {
    version.id.split('-').next()?.parse().ok()
}

pub async fn versions(cluster: &dyn Cluster, conf: &Conf, service: &ServiceName) -> FileVersions {
    let view = &cluster.view().await;
    let nodes = nodes_of(conf, std::slice::from_ref(service));
    let asked = nodes.iter().map(|node| async move {
        match view.is_member(node) {
            true => cluster.call(node, calls::FILE_HISTORY.of(service.as_str()), &()).await,
            false => Err(Failure::refused(sentence!("{node} is not a member", node))),
        }
    });
    let histories = join_all(asked).await;
    let files = conf.service(service).map(|service| service.files.clone()).unwrap_or_default();
    let mut found = FileVersions { files, ..FileVersions::default() };
    for (node, history) in nodes.iter().zip(histories) {
        match history {
            Ok(history) => found.add(node, history),
            Err(error) => found.gaps.push(sentence!("Cannot check {node}: {why}", node, why = error.text()).into()),
        }
    }
    found.versions.sort_by_key(|kept| std::cmp::Reverse((number(&kept.version), kept.version.at)));
    found
}
