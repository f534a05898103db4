//! The live state of a load balancer on the page of its resource.

use backend::app::resources::balancers::configs;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use backend::url::part;
use model::conf::services::ldirectord;
use model::ids::ServiceName;
use views::resources::ResourcePage;
use views::resources::balancer::{BalancerCard, BalancerView, TestPanel};

use super::form::EditedResource;
use crate::http::configuration::conf::WorkingConf;
use crate::http::layout::error::PageError;

/// The state of a load balancer, based on the configuration that this user sees.
pub(in crate::http) async fn balancer_now(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    service: &ServiceName,
    name: &str,
) -> Result<Option<BalancerView>, PageError> {
    let stored = app.working_conf(who, cluster).await?;
    let conf = stored.and_then(|stored| model::conf::load_view(&stored.text));
    let found = conf.as_ref().and_then(|conf| configs(conf, service).into_iter().find(|(one, _)| *one == name));
    let Some((_, config)) = found else { return Ok(None) };
    Ok(Some(BalancerView::new(app.running_balancer(cluster, service).await?, config)))
}

/// The real servers of a service's first load balancer, for the page of the service.
pub(in crate::http) async fn balancer_card(
    app: &App,
    known: &WorkingConf,
    service: &ServiceName,
) -> Result<Option<BalancerCard>, PageError> {
    let Some((name, config)) = configs(&known.conf, service).into_iter().next() else { return Ok(None) };
    let now = BalancerView::new(app.running_balancer(&known.cluster, service).await?, config);
    Ok(Some(BalancerCard { name: name.to_owned(), now, services: ldirectord::parse(config).services }))
}

/// Adds the state to the page of a load balancer that a service uses.
pub(super) async fn with_state(
    app: &App,
    cluster: &Cluster,
    service: Option<&ServiceName>,
    name: &str,
    mut page: ResourcePage,
) -> Result<ResourcePage, PageError> {
    let Some(service) = service.filter(|_| !page.services.is_empty()) else { return Ok(page) };
    page.balancer = balancer_now(app, &page.shell.who, cluster, service, name).await?;
    if let (Some(_), Some(live)) = (&page.balancer, &mut page.shell.live) {
        live.push_str(&format!(",balancer&service={}&balancer={}", part(service.as_str()), part(name)));
    }
    Ok(page)
}

/// Checks the servers in a form from all nodes that can run one of these services.
pub(super) async fn tested(
    app: &App,
    known: &WorkingConf,
    subject: &EditedResource,
    services: &[ServiceName],
) -> Result<Option<TestPanel>, PageError> {
    let config = subject.attributes.get("config").map_or("", String::as_str);
    let (tests, network) = tokio::try_join!(
        app.test_balancer(&known.cluster, &known.conf, services, config),
        app.balancer_network(&known.cluster, &known.conf, services),
    )?;
    Ok(Some(TestPanel::new(tests, network)))
}
