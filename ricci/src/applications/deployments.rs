//! Writes the images that were deployed by hand on this node into cluster.conf. The other nodes then miss them, and copy
//! them as after a prune.

use std::collections::BTreeSet;

use anyhow::{Result, anyhow, bail};
use management::setup::applications::deployment::AllowedAdditions;
use management::setup::applications::edits::{self, ConfiguredProject};
use model::conf::Document;
use model::conf::edit::{Edit, apply_all};
use model::conf::services::compose::{Application, Images, write_images};
use model::conf::types::{Conf, Service};
use model::control_socket::{PutConfResult, SocketRequest};
use model::ids::ConfVersion;
use model::rhel6_text::ServiceState;
use model::status::ClusterStatus;
use node::applications::compose::{self, ComposeRecord};
use node::applications::docker;

use crate::app::App;
use crate::cluster::conf::offer;
use crate::http::problem::ApiError;

fn projects(conf: &Conf) -> Vec<(&Service, ConfiguredProject)> {
    let all = conf.services.iter().flat_map(|service| Application::all_of(service).map(move |it| (service, it)));
    all.filter_map(|(service, it)| Some((service, edits::find(conf, &service.name, &it.project)?))).collect()
}

fn due(service: &Service, application: &Application, status: &ClusterStatus) -> Option<Images> {
    let own = status.service(&service.name).filter(|it| it.state == ServiceState::Started && !it.frozen)?;
    // The note ends with an update, before the agent has stopped the containers.
    let is_current = status.node(own.owner.as_ref()?)?.local && compose::has_other_images(application);
    let record = ComposeRecord::read(application).filter(|_| is_current)?;
    let is_approved = AllowedAdditions::of(service).objections(record.additions.as_ref()).is_empty();
    record.deployed.filter(|images| is_approved && *images != application.images)
}

/// Saves at most one version. The cluster refuses it if another one has come first.
pub(super) async fn record(app: &App, (conf, text): (&Conf, &str), status: &ClusterStatus) -> Result<()> {
    let found = projects(conf)
        .into_iter()
        .find_map(|(service, it)| Some((due(service, &it.application, status)?, service, it)));
    let is_free = status.has_state() && app.claims.is_free();
    let Some((images, service, project)) = found.filter(|_| is_free) else { return Ok(()) };
    let name = &project.application.project;
    let mut document = Document::parse(text).0;
    let mut changes = edits::record(&document, &service.name, &project.resource, &images)?;
    changes.push(Edit::SetVersion { version: ConfVersion(conf.version.0 + 1) });
    apply_all(&mut document, &changes).map_err(|(_, error)| error)?;
    let origin = format!("deployment of {name} on {}", app.hostname);
    let ask = SocketRequest::PutConf { text: document.print(), origin, despite_agents: false };
    if let PutConfResult::Refused { findings } = offer(app, &ask).await.map_err(|error| anyhow!(error.told()))? {
        bail!(ApiError::findings(findings).told());
    }
    tracing::info!("recorded the deployed images of {name}: {}", write_images(&images));
    Ok(())
}

/// Gives up the images that are no longer even the former ones. `former`: their tags at the last call.
pub(super) async fn release_images(conf: &Conf, former: &mut BTreeSet<String>) {
    let before = std::mem::take(former);
    let mut present = BTreeSet::new();
    for (_, ConfiguredProject { application, former: images, .. }) in projects(conf) {
        present.extend(application.tags());
        former.extend(Application { images, ..application }.tags());
    }
    former.retain(|tag| !present.contains(tag));
    for tag in &(&before - former) - &present {
        drop(docker::untag(&tag).await);
    }
}
