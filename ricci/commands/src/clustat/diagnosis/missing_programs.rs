//! The agents and units that this node needs and cannot run.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;

use machine::systemd;
use management::health::diagnosis::facts::{ProgramFault, ProgramProblem};
use model::agents::mapping::{self, Runner};
use model::conf::services::start_order;
use model::conf::types::{Conf, Node};
use model::ids::ServiceName;
use node::fencing::fence_agents::FenceAgents;

use super::within;

const OCF_AGENTS: &str = "/usr/lib/ocf/resource.d";
/// Other scripts may be on the storage of their service.
const INIT_SCRIPTS: &str = "/etc/init.d/";

/// By name, each with the first service that uses it.
type RequiredPrograms = BTreeMap<String, (Runner, ServiceName)>;

pub(super) async fn find(conf: &Conf, node: &Node) -> Vec<ProgramProblem> {
    let mut needs = RequiredPrograms::new();
    for service in conf.services.iter().filter(|service| model::placement::is_allowed(conf, service, node.id)) {
        for mapped in start_order::start_order(service).into_iter().filter_map(|it| mapping::map(it).ok()) {
            needs.entry(mapped.runner.name()).or_insert_with(|| (mapped.runner, service.name.clone()));
        }
    }
    let methods = conf.nodes.iter().filter(|other| other.id != node.id).flat_map(|other| &other.methods);
    let devices = methods.filter(|method| !method.is_watchdog()).flat_map(|method| &method.devices);
    let fence_agents = Vec::from_iter(devices.map(|device| device.agent.clone()));
    let mut lacks = units(&needs).await;
    lacks.extend(within(move || programs(&needs, fence_agents)).await.unwrap_or_default());
    lacks
}

async fn units(needs: &RequiredPrograms) -> Vec<ProgramProblem> {
    let mut units = vec![("corosync.service", None), ("rgmanager.service", None)];
    units.extend(needs.values().filter_map(|(runner, service)| match runner {
        Runner::Systemd { unit } => Some((unit.as_str(), Some(service))),
        _ => None,
    }));
    let names = units.iter().map(|(unit, _)| (*unit).to_owned()).collect();
    let found = Box::pin(systemd::unsuitable(&names)).await;
    let lacks = units.into_iter().filter_map(|(unit, service)| {
        let is_in = |list: &[String]| list.iter().any(|name| name == unit);
        let fault = match service {
            _ if is_in(&found.masked) => ProgramFault::Masked,
            Some(_) if is_in(&found.missing) => ProgramFault::Missing { command: None },
            _ => return None,
        };
        Some(ProgramProblem { name: unit.to_owned(), service: service.cloned(), fault })
    });
    lacks.collect()
}

fn programs(needs: &RequiredPrograms, mut fence_agents: Vec<String>) -> Vec<ProgramProblem> {
    let missing =
        |name: &str| ProgramFault::Missing { command: machine::packages::distribution::here().install_command(name) };
    let of_services = needs.iter().filter_map(|(name, (runner, service))| {
        let path = match runner {
            Runner::Ocf { provider, agent } => format!("{OCF_AGENTS}/{provider}/{agent}"),
            Runner::Lsb { script } if script.starts_with(INIT_SCRIPTS) => script.clone(),
            _ => return None,
        };
        let fault = match std::fs::metadata(&path) {
            Ok(file) if file.permissions().mode() & 0o111 != 0 => return None,
            Ok(_) => ProgramFault::NotExecutable { path },
            Err(_) => missing(name),
        };
        Some(ProgramProblem { name: name.clone(), service: Some(service.clone()), fault })
    });
    fence_agents.sort();
    fence_agents.dedup();
    fence_agents.retain(|agent| !FenceAgents::default().is_installed(agent));
    let of_fencing = fence_agents.into_iter().map(|name| ProgramProblem { fault: missing(&name), name, service: None });
    of_fencing.chain(of_services).collect()
}
