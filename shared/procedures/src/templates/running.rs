//! The servers that run on the nodes, and the entries that a running server proposes for its template.

use std::collections::BTreeMap;

use management::wire::servers::{InspectServer, Profile, ServerFacts};
use model::agents::servers;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use super::findings::{Report, hosts};
use super::{ServiceFromTemplate, inspect};
use crate::runner::cluster::{Cluster, model};
use crate::runner::failure::Result;

/// The servers that belong to no service.
#[derive(Debug, Clone, Default)]
pub struct RunningServers {
    /// Each with the nodes on which it runs. Those with ports are first.
    pub servers: Vec<(Profile, Vec<NodeName>)>,
    /// Why nodes are missing.
    pub gaps: Vec<Text>,
}

pub async fn running_servers(cluster: &dyn Cluster, text: &str) -> Result<RunningServers> {
    let managed = servers::all_of(&model(text)?);
    let is_managed = |it: &Profile| {
        it.unit.starts_with(servers::DATABASE_UNIT_PREFIX)
            || managed.iter().any(|own| own.unit == it.unit || it.parts.contains(&own.unit))
    };
    let mut found = BTreeMap::new();
    let mut gaps = Vec::new();
    let subject = InspectServer { running: true, ..InspectServer::default() };
    for Report { node, facts, .. } in inspect(cluster, &subject, &cluster.nodes().await?).await? {
        match facts.map(|facts| facts.running) {
            Ok(Some(running)) => {
                for profile in running.into_iter().filter(|it| !is_managed(it)) {
                    found.entry(profile.unit.clone()).or_insert((profile, Vec::new())).1.push(node.clone());
                }
            }
            Ok(None) => gaps.push(sentence!("ricci on {node} is too old to list its servers", node).into()),
            Err(why) => gaps.push(sentence!("Cannot check {node}: {why}", node, why).into()),
        }
    }
    let mut servers: Vec<_> = found.into_values().collect();
    servers.sort_by_key(|(profile, _)| profile.ports.is_empty());
    Ok(RunningServers { servers, gaps })
}

/// The entries for a unit or script, with the port and the mount point that were left out.
pub(super) fn with_proposals(wanted: &ServiceFromTemplate, reports: &[Report]) -> ServiceFromTemplate {
    let all: Vec<&ServerFacts> = hosts(reports).into_iter().map(|(_, facts)| facts).collect();
    let running = all.iter().filter(|facts| facts.program.as_ref().is_some_and(|program| program.is_running));
    let profiles = running.filter_map(|facts| facts.profile.as_ref()).filter(|_| wanted.template.server().is_none());
    let folders = all.iter().filter(|_| wanted.template.server().is_none()).flat_map(|facts| facts.folders());
    // A disk with files, or a folder in /srv with the name of the service, was prepared for the default.
    let is_blank = all.iter().all(|facts| facts.disk.as_ref().is_none_or(|disk| disk.content.is_none()));
    let is_prepared = all.iter().any(|facts| facts.data_at(&wanted.assumed().mountpoint).is_some());
    let is_open = wanted.device.is_some() && is_blank && !is_prepared;
    let mut folders = folders.filter(|data| is_open && !data.is_shared).map(|data| data.mountpoint.clone());
    ServiceFromTemplate {
        port: wanted.port.or(profiles.filter(|_| wanted.listen().is_some()).find_map(Profile::checked_port)),
        mountpoint: wanted.mountpoint.clone().or(folders.next()),
        ..wanted.clone()
    }
}
