//! Queries the nodes for the files that can follow a service, and for their versions.

use std::time::Duration;

use management::wire::service_files::Programs;
use model::conf::services::service_files::objection;
use model::ids::ServiceName;
use procedures::service_files::{FileVersions, versions};

use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;
use crate::ricci_client::Ricci;

/// A user waits for the form.
const PROPOSAL_WAIT: Duration = Duration::from_secs(3);

impl App {
    /// The paths with the settings of these programs on a member; none without an answer.
    pub async fn proposed_files(
        &self,
        cluster: &Cluster,
        service: &ServiceName,
        programs: &Programs,
    ) -> Result<Vec<String>, AppError> {
        let conf = self.known_conf(cluster.id).await?;
        let Some(conf) = conf.filter(|_| !programs.is_empty()) else { return Ok(Vec::new()) };
        let ask = |ricci: Ricci| async move { ricci.call(calls::PROPOSE_FILES, programs).await };
        let paths = self.ask_within(cluster, PROPOSAL_WAIT, ask).await.into_iter().flat_map(|told| told.what.paths);
        Ok(paths.filter(|path| objection(&conf, service, path).is_none()).collect())
    }

    /// No node is queried for a service that declares no files.
    pub async fn file_versions(
        &self,
        cluster: &Cluster,
        name: &ServiceName,
        limit: Duration,
    ) -> Result<FileVersions, AppError> {
        let conf = self.known_conf(cluster.id).await?;
        let Some((conf, service)) = conf.as_deref().and_then(|conf| Some((conf, conf.service(name)?))) else {
            return Err(AppError::NoSuch { what: "service", name: name.bare().to_owned() });
        };
        if service.files.is_empty() {
            return Ok(FileVersions::default());
        }
        let found = tokio::time::timeout(limit, versions(&self.reach(cluster), conf, name)).await;
        let gaps = vec!["Cannot list the file versions, because a node is not responding.".into()];
        Ok(found.unwrap_or(FileVersions { files: service.files.clone(), versions: Vec::new(), gaps }))
    }
}
