//! What imported services without fencing get from their running nodes, as those of a template do: the gateway as a
//! connectivity target, and a client check that their server passes. Changes nothing on the nodes.

use std::net::IpAddr;

use management::wire::servers::InspectServer;
use model::agents::servers::{is_web_server, unit_of};
use model::conf::Document;
use model::conf::cluster::gateway;
use model::conf::edit::{AttributeChanges, Edit, ServiceSpec};
use model::conf::services::client_checks::{self, ClientCheck, main_check, serving};
use model::conf::services::start_order::start_order;
use model::conf::services::without_fencing::floating_addresses;
use model::conf::types::{Conf, Service};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;

use super::keepalived::{Holders, TakeOverKeepalived};
use crate::runner::cluster::{Cluster, edited, model};
use crate::runner::failure::Result;
use crate::templates::{self, PortTest, beyond, gateway_change};

/// Only so many addresses are tried, because each one waits for pings.
const ADDRESSES_MAX: usize = 4;

/// The default gateway in the network of a service without fencing, if the configuration `text` should get it and
/// every node reaches it.
pub async fn find_gateway(cluster: &dyn Cluster, text: &str) -> Result<Option<IpAddr>> {
    let conf = model(text)?;
    if !gateway::is_proposed(&conf) {
        return Ok(None);
    }
    let nodes = cluster.nodes().await?;
    for floating in conf.services_without_fencing().flat_map(floating_addresses).take(ADDRESSES_MAX) {
        let subject = InspectServer { address: Some(floating.address), ping_gateway: true, ..InspectServer::default() };
        let reports = templates::inspect(cluster, &subject, &nodes).await?;
        let mut gateways = Vec::from_iter(reports.iter().map(|report| report.facts.as_ref().ok()?.gateway));
        gateways.dedup();
        if let [Some(gateway)] = gateways[..] {
            return Ok(Some(gateway));
        }
    }
    Ok(None)
}

/// Whether the check is the one that the import has guessed from the name of the server.
fn is_guess(check: &ClientCheck) -> bool {
    check.attributes.len() == 1
}

impl TakeOverKeepalived {
    /// Adds the gateway to the imported file, unless a running cluster has its own targets or needs fencing. Returns
    /// the change.
    pub async fn add_gateway(&mut self, cluster: &dyn Cluster, running: Option<&str>) -> Result<Option<Sentence>> {
        let Some(address) = find_gateway(cluster, &self.text).await? else { return Ok(None) };
        let text = edited(&self.text, &gateway::edits(&model(&self.text)?, address))?.print();
        if let Some(running) = running.map(model).transpose()? {
            // After an interruption, the cluster has the targets of the file.
            let targets = model(&text)?.connectivity.targets;
            let has_own_targets = running.connectivity.targets.iter().any(|target| !targets.contains(target));
            if has_own_targets || running.services_that_wait_for_fencing().next().is_some() {
                return Ok(None);
            }
        }
        self.text = text;
        Ok(Some(gateway_change(address)))
    }

    /// Gives each service without fencing a client check that passes now, if it has none. Returns the changes.
    pub async fn add_client_checks(&mut self, cluster: &dyn Cluster, holders: &Holders) -> Result<Vec<Sentence>> {
        let conf = model(&self.text)?;
        let mut changes = Vec::new();
        for service in conf.services_without_fencing().filter(|service| service.checks.iter().all(is_guess)) {
            let Some(owner) = holders.get(&service.name) else { continue };
            if let Some((edit, change)) = self.client_check(cluster, &conf, service, owner).await? {
                self.text = edited(&self.text, &[edit])?.print();
                changes.push(change);
            }
        }
        Ok(changes)
    }

    async fn client_check(
        &self,
        cluster: &dyn Cluster,
        conf: &Conf,
        service: &Service,
        owner: &NodeName,
    ) -> Result<Option<(Edit, Sentence)>> {
        let units = Vec::from_iter(serving(conf, service).flat_map(start_order).filter_map(unit_of));
        if units.is_empty() || service.checks.len() > 1 {
            return Ok(None);
        }
        let address = floating_addresses(service).first().map(|floating| floating.address);
        let is_web = units.iter().any(|unit| is_web_server(unit));
        let client = self.nodes.iter().find(|node| *node != owner).unwrap_or(owner);
        let (_, answers) = PortTest { units: &units, address, is_web, owner, client }.run(cluster).await?;
        let passes = |check: &ClientCheck| {
            answers.iter().any(|it| (it.kind, Some(it.port), it.status) == (check.kind, check.port, None))
        };
        let Some(&best) = beyond(&answers, &[]).first().filter(|_| !service.checks.iter().any(passes)) else {
            return Ok(None);
        };
        let Some(mut spec) = ServiceSpec::read(&Document::parse(&self.text).0, &service.name) else { return Ok(None) };
        let mut check = main_check(best.kind, Some(best.port));
        check.attributes.extend(best.status.map(|status| ("status".to_owned(), format!("200-399,{status}"))));
        spec.resources.retain(|resource| resource.kind != client_checks::ELEMENT);
        spec.resources.push(check);
        let change = sentence!(
            "Check {service} with a client request of the type {kind} to port {port}",
            service = service.name.bare(),
            kind = best.kind.name(),
            port = best.port
        );
        let attributes = AttributeChanges::new();
        Ok(Some((Edit::SetService { name: spec.name, attributes, resources: Some(spec.resources) }, change)))
    }
}
