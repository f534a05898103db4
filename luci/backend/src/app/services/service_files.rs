//! Queries the nodes for the versions of the files that follow a service.

use std::time::Duration;

use model::ids::ServiceName;
use procedures::service_files::{FileVersions, versions};

use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;

impl App {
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
        let gaps = vec!["The versions are unknown, because a node does not respond.".into()];
        Ok(found.unwrap_or(FileVersions { files: service.files.clone(), versions: Vec::new(), gaps }))
    }
}
