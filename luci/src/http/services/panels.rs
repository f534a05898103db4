//! The panels and the page of a service.

use std::time::Duration;

use backend::app::services::client_checks;
use backend::app::{App, AppError, Principal};
use backend::clock;
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use backend::repo::history::events::EventFilter;
use backend::url::part;
use backend::watcher::Snapshot;
use management::wire::service_files::Programs;
use model::conf::edit::ServiceSpec;
use model::conf::services::compose::Application;
use model::ids::ServiceName;
use model::sentence;
use serde::Deserialize;
use views::components::form_errors::FormErrors;
use views::history::availability::days_since;
use views::history::events::EventsPanel;
use views::history::requests::RequestsPanel;
use views::layout::header::HeadPanel;
use views::resources::state::{StatePart, States, state_parts};
use views::resources::tree::resource_nodes;
use views::services::client_checks::CheckList;
use views::services::containers::ContainersCard;
use views::services::files::FilesCard;
use views::services::form::ServiceForm;
use views::services::uptime::UptimePanel;
use views::services::{ServicePage, ServicePanel};

use crate::http::configuration::conf::known;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{at, cluster_shell, known_conf, snapshot};

/// Number of events on a service's page.
const EVENTS: i64 = 20;
/// Number of requests shown for a service.
const REQUESTS: usize = 5;
/// A page does not wait longer for the owner of its service.
const CONTAINERS_WAIT: Duration = Duration::from_secs(2);

/// A filter by tag; empty for all.
#[derive(Debug, serde::Deserialize)]
pub(in crate::http) struct TagQuery {
    #[serde(default)]
    pub(in crate::http) tag: String,
}

pub(in crate::http) async fn service_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    service: &str,
    snapshot: &Snapshot,
) -> Result<ServicePanel, PageError> {
    let name = ServiceName::parse(service);
    let mut requests = app.repo.recent_requests(cluster.id, 50).await?;
    requests.retain(|request| request.command.service() == Some(&name));
    requests.truncate(REQUESTS);
    let conf = known_conf(app, cluster).await?;
    Ok(ServicePanel::new(&cluster.name, &name, (snapshot, conf.as_deref()), RequestsPanel::new(&requests), who))
}

pub(in crate::http) async fn uptime_panel(
    app: &App,
    cluster: &Cluster,
    service: &str,
) -> Result<UptimePanel, PageError> {
    let now = clock::now_ms();
    let record = app.availability(cluster, days_since(now, 30)).await?;
    Ok(UptimePanel::new(at(cluster, ""), ServiceName::parse(service).as_str(), record, now))
}

/// `None` if the service has no Compose application.
pub(in crate::http) async fn containers_card(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    name: &ServiceName,
) -> Result<Option<ContainersCard>, PageError> {
    let conf = known_conf(app, cluster).await?;
    let service = conf.as_deref().and_then(|conf| conf.service(name));
    if service.is_none_or(|service| Application::all_of(service).next().is_none()) {
        return Ok(None);
    }
    let found = match app.containers(cluster, name, None, CONTAINERS_WAIT).await {
        Ok(found) => {
            found.filter(|(_, containers)| !containers.is_empty()).ok_or_else(|| "No container is running.".into())
        }
        Err(error) => Err(sentence!("Cannot get the status of the containers: {why}", why = error.text()).into()),
    };
    let operator = who.may_operate(service);
    let administrator = who.may(Role::Administrator);
    Ok(Some(ContainersCard { found, path: service_address(cluster, name.as_str()), operator, administrator }))
}

/// States of the resources of an active service.
pub(in crate::http) async fn resource_states(
    app: &App,
    cluster: &Cluster,
    service: &str,
    snapshot: &Snapshot,
) -> Result<Vec<StatePart>, PageError> {
    let name = ServiceName::parse(service);
    let conf = known_conf(app, cluster).await?;
    let tree = conf.as_deref().and_then(|conf| conf.service(&name)).map(|service| service.tree.as_slice());
    Ok(state_parts(tree.unwrap_or_default(), &States::new(snapshot, conf.as_deref(), &name)))
}

pub(in crate::http) async fn service_page(
    app: &App,
    who: Principal,
    cluster: &str,
    service: &str,
    errors: FormErrors,
) -> Result<ServicePage, PageError> {
    let known = known(app, &who, cluster).await?;
    let name = ServiceName::parse(service);
    let snapshot = snapshot(app, &known.cluster);
    let spec = ServiceSpec::read(&known.document, &name);
    let in_status = snapshot.status.as_deref().is_some_and(|status| status.service(&name).is_some());
    if spec.is_none() && !in_status {
        return Err(AppError::NoSuch { what: "service", name: name.into() }.into());
    }
    let form =
        spec.as_ref().and_then(|spec| Some(ServiceForm::of(known.conf.service(&name)?, &spec.attributes, &known.conf)));
    let filter = EventFilter { subject: Some(("service", name.to_string())), ..EventFilter::default() };
    let events = app.repo.events(known.cluster.id, &filter, EVENTS).await?;
    let incidents = app.incidents_of(&known.cluster, &events).await?;
    let panels = format!("head,service,states,events&service={}", part(name.as_str()));
    let balancer = crate::http::resources::balancer::balancer_card(app, &known, &name).await?;
    let panels = match &balancer {
        Some(balancer) => format!("balancer,{panels}&balancer={}", part(&balancer.name)),
        None => panels,
    };
    let containers = containers_card(app, &who, &known.cluster, &name).await?;
    let panels = if containers.is_some() { format!("containers,{panels}") } else { panels };
    let newest = known_conf(app, &known.cluster).await?;
    let files = match newest.as_deref().and_then(|conf| conf.service(&name)) {
        Some(service) if !service.files.is_empty() || !Programs::of(service).is_empty() => Some(FilesCard {
            found: Box::pin(app.file_versions(&known.cluster, &name, CONTAINERS_WAIT)).await?,
            path: service_address(&known.cluster, name.as_str()),
            administrator: who.may(Role::Administrator),
        }),
        _ => None,
    };
    let now = States::new(&snapshot, newest.as_deref(), &name);
    let (resources, _) = client_checks::split(&known.document, &name).unwrap_or_default();
    Ok(ServicePage {
        head: HeadPanel::new(&known.cluster.name, &snapshot, &who),
        service: service_panel(app, &who, &known.cluster, name.as_str(), &snapshot).await?,
        uptime: uptime_panel(app, &known.cluster, name.as_str()).await?,
        events: EventsPanel::new(&events, &incidents).with_logs(&known.cluster.name, &who),
        tree: resource_nodes(&resources, &now),
        client_checks: known.conf.service(&name).and_then(CheckList::of),
        form,
        base: known.base(),
        tags: known.conf.service(&name).iter().flat_map(|service| service.tags.iter().cloned()).collect(),
        shell: cluster_shell(app, who, &known.cluster, "services", &panels).await?.about(name.bare()),
        root: service_address(&known.cluster, name.as_str()),
        name: name.into(),
        files,
        containers,
        balancer,
        errors,
    })
}

pub(in crate::http) fn service_address(cluster: &Cluster, service: &str) -> String {
    at(cluster, &format!("/services/{}", part(service)))
}

/// The query of a form: a type of server, or a node.
#[derive(Debug, Deserialize)]
pub(in crate::http) struct ServiceFormQuery {
    #[serde(default, rename = "type")]
    pub(in crate::http) kind: String,
    #[serde(default)]
    pub(in crate::http) node: String,
}
