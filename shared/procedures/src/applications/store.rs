//! Chooses the store of a project. A review only finds the likely place; a step proves that all nodes share it.

use std::net::Ipv4Addr;

use futures_util::future::join_all;
use management::setup::applications::{ApplicationSpec, DataSharing, HostNeeds, InspectedProject, StoreFacts, store};
use management::setup::review::{Finding, Loss, loss};
use model::conf::services::compose::{Application, NO_STORE, store_beside};
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;

use crate::runner::cluster::Cluster;
use crate::runner::failure::{Failure, Result};

pub(super) fn question(directory: &str) -> Sentence {
    sentence!(
        "No shared directory for the Docker volumes was found next to {directory}. Use store=PATH to specify \
             a directory that all nodes mount",
        directory
    )
}

/// Asks these nodes about the stores that a project could have.
pub(super) struct Search<'a> {
    pub(super) cluster: &'a dyn Cluster,
    pub(super) nodes: &'a [NodeName],
    pub(super) application: &'a Application,
}

impl Search<'_> {
    /// Whether the store is on the mount of the directory on every node. Fails if a deployment would reach it.
    pub(super) async fn inspect(&self, store: &str) -> Result<bool> {
        let needs = HostNeeds {
            application: Application { store: Some(store.to_owned()), ..self.application.clone() },
            address: Ipv4Addr::UNSPECIFIED.into(),
            paths: Vec::new(),
            networks: Vec::new(),
            volumes: Vec::new(),
            tcp_ports: Vec::new(),
        };
        let asked = self.nodes.iter().map(|node| self.cluster.call(node, calls::INSPECT_APPLICATION, &needs));
        let mut is_beside_everywhere = true;
        for facts in join_all(asked).await {
            let StoreFacts { is_beside, overlaps } = facts?.store.unwrap_or_default();
            if overlaps {
                return Err(Failure::refused(store::overlap_text()));
            }
            is_beside_everywhere &= is_beside;
        }
        Ok(is_beside_everywhere)
    }

    /// The first that is on the storage of the directory.
    async fn first_beside(&self, stores: &[String]) -> Result<Option<String>> {
        for store in stores {
            if self.inspect(store).await? {
                return Ok(Some(store.clone()));
            }
        }
        Ok(None)
    }

    /// The store of another project with the same kind of storage, or else one beside the projects.
    pub(super) async fn in_service(&self, service: &Service) -> Result<Option<String>> {
        let directory = &self.application.directory;
        let follows = store::follows(service, directory);
        let beside = store::beside_projects(service, directory);
        let mut stores = Application::all_of(service).filter_map(|it| it.store_path().map(str::to_owned));
        match stores.find(|it| follows || !store::follows(service, it)) {
            Some(store) => Ok(Some(store)),
            // A replicated folder gets its store only when it is mounted again.
            None if store::of_folder(service, directory).is_some() => Ok(None),
            None if follows => Ok(Some(beside).filter(|it| store::follows(service, it))),
            None => self.first_beside(&[beside]).await,
        }
    }

    async fn by_default(&self, wanted: &ApplicationSpec, conf: &Conf) -> Result<Option<String>> {
        let beside = [wanted.folder(), &self.application.directory].map(|it| store_beside(it));
        match (conf.service(&ServiceName::parse(&wanted.name)), &wanted.data) {
            (Some(service), _) => self.in_service(service).await,
            (None, DataSharing::Replicated(_)) => Ok(beside.into_iter().next()),
            (None, _) => self.first_beside(&beside).await,
        }
    }
}

/// The store of a project that is adopted, and a warning if its volumes need one but get none.
pub(super) async fn choose(
    cluster: &dyn Cluster,
    wanted: &ApplicationSpec,
    conf: &Conf,
    InspectedProject { application, project, earlier_data, .. }: &InspectedProject,
) -> Result<(Option<String>, Option<Finding>)> {
    let search = Search { cluster, nodes: &wanted.nodes, application };
    let name = &wanted.name;
    let is_inside = *earlier_data == Some(application.data_folder());
    let store = match wanted.store.as_deref() {
        Some(NO_STORE) => wanted.store.clone(),
        Some(_) if wanted.data != DataSharing::Shared => {
            return Err(Failure::refused(sentence!(
                "a separate directory for Docker volumes (store=) can be used only if the Compose project is \
                     in a directory that all nodes mount"
            )));
        }
        Some(given) => Some(given.to_owned()),
        None if is_inside => None,
        None => search.by_default(wanted, conf).await?,
    };
    let placed = Application { store, ..application.clone() };
    if let Some(store) = placed.store_path() {
        search.inspect(store).await?;
    }
    if let Some(path) = earlier_data.as_ref().filter(|it| **it != placed.data_folder()) {
        return Err(Failure::refused(sentence!(
            "A previous service left its Docker volumes in {path}. Use the same values for data= and store= \
                 as that service did",
            path
        )));
    }
    let remedy = match !is_inside && wanted.data == DataSharing::Shared {
        true => question(&application.directory),
        false => sentence!("Afterwards, move the volumes with: ccs --movevolumes {name}", name),
    };
    let is_exposed = placed.store.is_none() && !project.kept().is_empty();
    Ok((placed.store, is_exposed.then(|| loss(Loss::ExposedVolumes, store::exposed_text(application), remedy))))
}
