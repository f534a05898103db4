//! Runtime state of load balancers: the kernel's table on the owner of the service, compared with the configuration,
//! and on-demand checks of real servers.

use std::time::Duration;

use futures_util::future::join_all;
use management::setup::balancer::{BalancerState, KernelTable, NetworkFacts, TestedServer, live};
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Resource};
use model::ids::{NodeName, ServiceName};

use super::nodes_of;
use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;
use crate::ricci_client::RicciError;

/// How long a page waits for the owner.
const PAGE_WAIT: Duration = Duration::from_secs(2);

/// The load balancer state reported by the service's owner.
#[derive(Debug)]
pub enum BalancerReport {
    /// The service has no owner, or the owner is unknown.
    Nowhere,
    On(NodeName, KernelTable),
    Unknown(NodeName, String),
}

impl BalancerReport {
    /// The state of the servers in a configuration.
    pub fn live(&self, config: &str) -> Option<BalancerState> {
        match self {
            Self::On(_, table) => Some(live(config, table)),
            Self::Nowhere | Self::Unknown(..) => None,
        }
    }
}

/// The load balancers of a service, with their `ldirectord.cf`.
pub fn configs<'c>(conf: &'c Conf, service: &ServiceName) -> Vec<(&'c str, &'c str)> {
    let balancers = resources(conf, service, "lvs").into_iter();
    balancers.map(|resource| (attribute(resource, "name"), attribute(resource, "config"))).collect()
}

fn attribute<'c>(resource: &'c Resource, name: &str) -> &'c str {
    resource.attributes.get(name).map_or("", String::as_str)
}

/// The resources of one type in a service, in start order.
fn resources<'c>(conf: &'c Conf, service: &ServiceName, kind: &str) -> Vec<&'c Resource> {
    conf.service(service).into_iter().flat_map(start_order).filter(|resource| resource.kind == kind).collect()
}

/// The addresses of a service, including those of agents such as IPaddr2.
fn service_addresses(conf: &Conf, service: &ServiceName) -> Vec<String> {
    let of = |(kind, name)| {
        resources(conf, service, kind).into_iter().filter_map(move |resource| resource.attributes.get::<str>(name))
    };
    [("ip", "address"), ("ocf", "ip")].into_iter().flat_map(of).cloned().collect()
}

/// The results of a node, or why there are none.
#[derive(Debug)]
pub struct NodeTest {
    pub node: NodeName,
    pub servers: Result<Vec<TestedServer>, String>,
}

impl App {
    /// Checks real servers from every node that can run one of these services. The load balancer is not changed.
    pub async fn test_balancer(
        &self,
        cluster: &Cluster,
        conf: &Conf,
        services: &[ServiceName],
        config: &str,
    ) -> Result<Vec<NodeTest>, AppError> {
        let able = nodes_of(conf, services);
        let nodes = self.repo.nodes_of(cluster.id).await?.into_iter().filter(|node| able.contains(&node.name));
        let tests = nodes.map(|node| async move {
            let test = management::wire::api::TestBalancer { config: config.to_owned() };
            let servers = async { self.clients.paired(&node)?.call(calls::TEST_BALANCER, &test).await }.await;
            NodeTest { node: node.name, servers: servers.map_err(|error: RicciError| error.to_string()) }
        });
        Ok(join_all(tests).await)
    }

    /// Collects the input of the network checklist from every node that can run one of these services.
    pub async fn balancer_network(
        &self,
        cluster: &Cluster,
        conf: &Conf,
        services: &[ServiceName],
    ) -> Result<NetworkFacts, AppError> {
        let known = &self.repo.nodes_of(cluster.id).await?;
        let queries = nodes_of(conf, services).into_iter().map(|name| async move {
            let node = known.iter().find(|node| node.name == name);
            let network =
                async { self.clients.paired(node?).ok()?.call(calls::BALANCER_NETWORK, &()).await.ok() }.await;
            (name, network)
        });
        let nodes = join_all(queries).await;
        let service_addresses = services.iter().flat_map(|service| service_addresses(conf, service)).collect();
        Ok(NetworkFacts { service_addresses, nodes })
    }

    /// Queries the owner of a service.
    pub async fn running_balancer(&self, cluster: &Cluster, service: &ServiceName) -> Result<BalancerReport, AppError> {
        let snapshot = self.watchers.snapshot(cluster.id);
        let status = snapshot.as_ref().and_then(|snapshot| snapshot.live()?.service(service));
        let Some(owner) = status.and_then(|status| status.owner.clone()) else { return Ok(BalancerReport::Nowhere) };
        let node = self.node(cluster, owner.as_str()).await?;
        let asked = async { self.clients.paired(&node)?.call(calls::BALANCER, &()).await };
        Ok(match tokio::time::timeout(PAGE_WAIT, asked).await {
            Ok(Ok(table)) => BalancerReport::On(owner, table),
            Ok(Err(error)) => BalancerReport::Unknown(owner, error.to_string()),
            Err(_) => {
                let late = RicciError::silent(&owner, "timeout");
                BalancerReport::Unknown(owner, late.to_string())
            }
        })
    }
}
