//! Load balancers in the API: real servers and their kernel state.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use backend::app::resources::balancers::{BalancerReport, configs};
use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use management::setup::balancer::{BalancerState, LiveServer, Requirement, TestedServer, checklist};
use model::conf::services::ldirectord;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use schemars::JsonSchema;
use serde::Serialize;

use crate::http::api::route::{ApiResult, OPERATOR, VIEWER, says};
use crate::http::auth::{Route, get, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/services/{service}/load-balancer", VIEWER, balancer).doc(
            says("Get the real servers of a service's load balancer, with their state and connections", 200)
                .gives_as::<BalancerBody>("LoadBalancer"),
        ),
        get("/api/v1/clusters/{cluster}/services/{service}/load-balancer/checklist", VIEWER, requirements).doc(
            says(
                "Check whether the network meets the requirements of the load balancer's forwarding method (NAT, \
                 direct routing or tunneling)",
                200,
            )
            .gives_as::<Vec<Requirement>>("LoadBalancerChecklist"),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/load-balancer/test", OPERATOR, test).doc(
            says(
                "Test the real servers of a load balancer now, from every node that can run the service; nothing is \
                 changed",
                200,
            )
            .gives_as::<Vec<TestBody>>("LoadBalancerTests"),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
struct BalancerBody {
    /// The owner; `null` if the service does not run.
    node: Option<NodeName>,
    /// Why the owner does not report its connections.
    problem: Option<String>,
    /// Empty unless the owner reports them.
    servers: Vec<LiveServer>,
    /// Virtual services whose connections go to the fallback server.
    on_fallback: Vec<String>,
}

/// Looks up a service that has a load balancer.
async fn find(app: &App, cluster: &Cluster, service: &str) -> Result<(ServiceName, Arc<Conf>), AppError> {
    let service = ServiceName::parse(service);
    match app.known_conf(cluster.id).await?.filter(|conf| !configs(conf, &service).is_empty()) {
        Some(conf) => Ok((service, conf)),
        None => Err(AppError::NoSuch { what: "load balancer", name: service.into() }),
    }
}

async fn balancer(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<Json<BalancerBody>> {
    let (service, conf) = find(&app, &cluster, &service).await?;
    let running = app.running_balancer(&cluster, &service).await?;
    let mut all = BalancerState::default();
    for live in configs(&conf, &service).iter().filter_map(|(_, config)| running.live(config)) {
        all.servers.extend(live.servers);
        all.on_fallback.extend(live.on_fallback);
    }
    let (node, problem) = match running {
        BalancerReport::Nowhere => (None, None),
        BalancerReport::On(node, _) => (Some(node), None),
        BalancerReport::Unknown(node, problem) => (Some(node), Some(problem)),
    };
    Ok(Json(BalancerBody { node, problem, servers: all.servers, on_fallback: all.on_fallback }))
}

async fn requirements(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<Json<Vec<Requirement>>> {
    let (service, conf) = find(&app, &cluster, &service).await?;
    let virtuals: Vec<_> =
        configs(&conf, &service).iter().flat_map(|(_, config)| ldirectord::parse(config).services).collect();
    let facts = app.balancer_network(&cluster, &conf, &[service]).await?;
    Ok(Json(checklist(&virtuals, Some(&facts))))
}

/// The test results of one node.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "LoadBalancerTest")]
struct TestBody {
    node: NodeName,
    /// Why there are no results.
    problem: Option<String>,
    servers: Vec<TestedServer>,
}

async fn test(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<Json<Vec<TestBody>>> {
    let (service, conf) = find(&app, &cluster, &service).await?;
    let mut bodies = Vec::new();
    for (_, config) in configs(&conf, &service) {
        let tests = app.test_balancer(&cluster, &conf, std::slice::from_ref(&service), config).await?;
        bodies.extend(tests.into_iter().map(|test| {
            let (problem, servers) = match test.servers {
                Ok(servers) => (None, servers),
                Err(problem) => (Some(problem), Vec::new()),
            };
            TestBody { node: test.node, problem, servers }
        }));
    }
    Ok(Json(bodies))
}
