//! What `ccs --rebuildcluster` finds on the nodes, and what it would change. Changes nothing but the pairing.

use std::collections::BTreeMap;
use std::net::IpAddr;

use management::setup::databases::{Contents, CopyQuery, Offer};
use management::wire::api::NodeReport;
use management::wire::servers::InspectServer;
use model::agents::footprint::{FootprintItem, things};
use model::agents::servers::{self, ConfiguredServer};
use model::conf::services::start_order::start_order;
use model::conf::types::{Node, Service};
use model::ids::{NodeName, ServiceName};
use model::placement::is_allowed;
use model::sentence::Text;

use super::databases::restorable;
use super::source::RebuildSource;
use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::NodeConnection;
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::hosts::future_members::{connect, refuse};
use crate::ccs::wording;

/// A node of the rebuilt cluster.
pub(super) struct TargetNode {
    pub(super) name: NodeName,
    pub(super) remote: NodeConnection,
    /// An earlier run of this rebuild has given it everything.
    pub(super) is_prepared: bool,
    pub(super) is_running: bool,
    /// The services that it can run.
    pub(super) services: Vec<ServiceName>,
}

pub(super) struct Review {
    /// The first one is also the host. It has the latest configuration if any node has one.
    pub(super) targets: Vec<TargetNode>,
    pub(super) nodes: Nodes,
    /// The databases of which nodes have a copy, with those nodes. No restore replaces it.
    pub(super) copies: BTreeMap<ServiceName, Vec<NodeName>>,
}

/// The problems of all nodes.
#[derive(Default)]
struct Problems {
    errors: Vec<String>,
    /// `-i` accepts these.
    missing_servers: Vec<String>,
}

impl TargetNode {
    pub(super) fn servers(&self, source: &RebuildSource) -> Vec<ConfiguredServer> {
        let mut all = servers::all_of(&source.conf);
        all.retain(|server| server.services.iter().any(|service| self.services.contains(service)));
        all
    }
}

impl Review {
    pub(super) fn of(options: &Options, source: &RebuildSource) -> Result<Self, CcsError> {
        let conf = &source.conf;
        let names = Vec::from_iter(conf.machines().map(|node| node.name.clone()));
        let mut found = Vec::from_iter(conf.machines().zip(connect(options, &conf.name, &names)?));
        found.sort_by_key(|(node, (_, it))| {
            std::cmp::Reverse((!conf.is_voter(node.id), it.rgmanager.running, it.conf.as_ref().map(|it| it.version)))
        });
        let mut targets = Vec::new();
        let mut problems = Problems::default();
        for (node, (remote, report)) in found {
            let state = remote.fetch(calls::REBUILD, &())?;
            problems.errors.extend(occupation(node, &report, state.id.as_deref(), source));
            let services =
                conf.services.iter().filter(|service| !conf.is_voter(node.id) && is_allowed(conf, service, node.id));
            targets.push(TargetNode {
                name: node.name.clone(),
                remote,
                is_prepared: state.is_prepared && report.conf.is_some(),
                is_running: report.rgmanager.running,
                services: services.map(|service| service.name.clone()).collect(),
            });
        }
        refuse(std::mem::take(&mut problems.errors))?;
        let host = targets.first().ok_or_else(|| CcsError::new("cluster.conf has no nodes"))?.remote.clone();
        let addresses = targets.iter().map(|it| (it.name.clone(), it.remote.address.clone())).collect();
        let nodes = Nodes::open(options, host, addresses)?.without_draft()?.of_cluster(conf);
        let copies = find_copies(source, &targets, &mut problems)?;
        let review = Self { targets, nodes, copies };
        for target in review.targets.iter().filter(|target| !target.is_prepared) {
            problems.missing_servers.extend(missing_servers(source, target)?);
        }
        if review.is_stopped() {
            problems.errors.extend(answering_addresses(source, &review.targets)?);
        }
        if options.ignore {
            problems.missing_servers.drain(..).for_each(warn);
        }
        refuse([problems.errors, problems.missing_servers].concat()).map(|()| review)
    }

    /// The rebuilt cluster runs on no node yet.
    pub(super) fn is_stopped(&self) -> bool {
        self.targets.iter().all(|target| !target.is_running)
    }

    fn names(&self, test: impl Fn(&TargetNode) -> bool) -> Option<String> {
        let names = Vec::from_iter(self.targets.iter().filter(|target| test(target)).map(|target| &target.name));
        (!names.is_empty()).then(|| wording::list(names))
    }

    /// One line for each change.
    pub(super) fn changes(&self, source: &RebuildSource) -> Vec<Text> {
        let mut lines = Vec::new();
        let new = self.names(|target| !target.is_prepared);
        lines.extend(new.map(|nodes| format!("install cluster.conf, the keys and the secrets on {nodes}")));
        for service in source.archive.files.keys() {
            let nodes = self.names(|target| !target.is_prepared && target.services.contains(service));
            let name = service.bare();
            lines.extend(nodes.map(|nodes| {
                format!("install the files of {name} on {nodes}; files that they replace are saved as a version")
            }));
        }
        for ConfiguredServer { unit, services, .. } in servers::all_of(&source.conf) {
            let nodes = self.names(|it| !it.is_prepared && services.iter().any(|own| it.services.contains(own)));
            lines.extend(nodes.map(|nodes| format!("stop {unit} on {nodes}, and disable it at boot")));
        }
        let stopped = self.names(|target| !target.is_running);
        lines.extend(stopped.map(|nodes| format!("start the cluster on {nodes}, and enable it at boot")));
        for service in source.conf.services.iter().filter(|it| self.is_stopped() && source.is_disabled(it)) {
            lines.push(format!("leave {} disabled", service.name.bare()));
        }
        for (service, database) in restorable(source).filter(|(it, _)| !self.copies.contains_key(&it.name)) {
            let name = service.name.bare();
            lines.extend(database.backup().map(|backup| format!("restore {name} from {}", backup.repository)));
        }
        lines.into_iter().map(Text::from).collect()
    }
}

/// Why a node is neither fresh nor a part of this rebuild. `id`: that of its unfinished rebuild.
fn occupation(node: &Node, report: &NodeReport, id: Option<&str>, source: &RebuildSource) -> Option<String> {
    let node = &node.name;
    let name = &source.conf.name;
    let is_fresh = report.conf.is_none() && !report.rgmanager.running;
    match id {
        _ if is_fresh => None,
        Some(id) if id == source.id => None,
        Some(_) => Some(format!(
            "{node} has an unfinished rebuild from another archive or cluster.conf. \
             Finish it, or start over with: ccs -h {node} --destroycluster {name}"
        )),
        None if report.rgmanager.running => Some(format!(
            "the cluster {name} is running on {node}. To bring reinstalled nodes back, run: ccs -h {node} --sync"
        )),
        None => Some(format!(
            "{node} still belongs to the cluster {name}, and may have newer data than the archive. \
             To start the cluster from it, run: ccs -h {node} --sync, and then --startall"
        )),
    }
}

fn addresses(service: &Service) -> impl Iterator<Item = IpAddr> {
    start_order(service).into_iter().flat_map(things).filter_map(|thing| match thing {
        FootprintItem::Address(address) => Some(address),
        _ => None,
    })
}

/// The original cluster may still run on other machines.
fn answering_addresses(source: &RebuildSource, targets: &[TargetNode]) -> Result<Vec<String>, CcsError> {
    let mut problems = Vec::new();
    for service in &source.conf.services {
        let Some(target) = targets.iter().find(|target| target.services.contains(&service.name)) else { continue };
        for address in addresses(service) {
            let ping = InspectServer {
                address: Some(address),
                gateway: Some(address),
                ping_gateway: true,
                ..Default::default()
            };
            if target.remote.fetch(calls::INSPECT_SERVER, &ping)?.gateway.is_some() {
                let name = service.name.bare();
                problems.push(format!(
                    "{address} of {name} answers a ping, so the former cluster may still be running; stop it first"
                ));
            }
        }
    }
    Ok(problems)
}

/// The units and scripts that are neither installed nor in the archive.
fn missing_servers(source: &RebuildSource, target: &TargetNode) -> Result<Vec<String>, CcsError> {
    let mut problems = Vec::new();
    for ConfiguredServer { unit, script, .. } in target.servers(source) {
        let template =
            unit.split_once('@').zip(unit.rsplit_once('.')).map(|((name, _), (_, kind))| format!("{name}@.{kind}"));
        let provides = |path: &String| {
            let name = path.rsplit('/').next();
            Some(path) == script.as_ref() || name == Some(&unit) || name == template.as_deref()
        };
        let is_archived = source.archive.files.values().any(|files| files.common.keys().any(provides));
        let name = script.clone().unwrap_or_else(|| unit.clone());
        let query = InspectServer { unit: script.is_none().then_some(unit), script, ..Default::default() };
        if !is_archived && target.remote.fetch(calls::INSPECT_SERVER, &query)?.program.is_none() {
            problems.push(format!("{name} is not installed on {}; install it, or add -i", target.name));
        }
    }
    Ok(problems)
}

/// Looks at the data folder of each database on each of its nodes.
fn find_copies(
    source: &RebuildSource,
    targets: &[TargetNode],
    problems: &mut Problems,
) -> Result<BTreeMap<ServiceName, Vec<NodeName>>, CcsError> {
    let mut copies: BTreeMap<ServiceName, Vec<NodeName>> = BTreeMap::new();
    for service in &source.conf.services {
        let Some(database) = service.database.as_deref() else { continue };
        let Some(offer) = Offer::of(database.kind) else { continue };
        let directory = database.attribute("directory").map(str::to_owned);
        let query = CopyQuery { server: offer.server, directory, port: Some(database.port), addresses: Vec::new() };
        let has_copy = |target: &&TargetNode| source.conf.copy_nodes(service).any(|node| node.name == target.name);
        for TargetNode { name: node, remote, .. } in targets.iter().filter(has_copy) {
            let Some(installed) = remote.fetch(calls::INSPECT_COPY, &query)?.installed else {
                let server = database.kind.title();
                problems.missing_servers.push(format!("{server} is not installed on {node}; install it, or add -i"));
                continue;
            };
            match &installed.contents {
                Contents::Nothing | Contents::Fresh => {}
                Contents::Managed { database: own } if *own == database.name => {
                    copies.entry(service.name.clone()).or_default().push(node.clone());
                }
                Contents::Data | Contents::Managed { .. } => problems.errors.push(format!(
                    "{} on {node} contains other data than that of {}; stop its server, and move the folder away",
                    installed.directory,
                    service.name.bare()
                )),
            }
        }
    }
    Ok(copies)
}
