//! The host operations of `ccs`: compare the configuration, start and stop the cluster, list fence
//! agents. A failure on one host does not stop the others.

pub(super) mod future_members;
mod power_off;
mod sync;

use std::time::{Duration, Instant};

use management::wire::api::{
    AgentSummary, HostOperationKind, NodeReport, Secret, SecretNames, StartCluster, StopCluster,
};
use model::conf::cluster::voter;
use model::conf::secrets::sealed;
use model::conf::services::start_guards;
use model::conf::{Document, Edit, agent_validation, apply, digest};
use model::ids::ConfVersion;

use super::command_line::options::{self, Credentials, Options};
use super::conf::{fence_secrets, list};
use super::connection::home::StateFolder;
use super::connection::remote::{NodeConnection, runtime};
use super::connection::target::{complain_of, host_conf, put_to_host};
use super::fault::CcsError;
use crate::terminal::console;
use node::agents::catalogue::without_ricci;

/// Services are moved away before a node stops; a start waits for corosync.
const OPERATION_LIMIT: Duration = Duration::from_secs(600);
const OPERATION_POLL: Duration = Duration::from_millis(250);
/// How often a node that has not stopped yet is asked for the reason.
const REASON_POLL: Duration = Duration::from_secs(3);

/// Hosts and their credentials.
pub(super) struct Hosts<'a> {
    pub(super) home: &'a StateFolder,
    pub(super) credentials: &'a Credentials,
    /// Connect to each host's alternate address, if it has one.
    pub(super) use_alt: bool,
    pub(super) despite_agents: bool,
}

impl<'a> Hosts<'a> {
    pub(super) fn new(options: &Options, home: &'a StateFolder, credentials: &'a Credentials) -> Self {
        Self { home, credentials, use_alt: options.use_alt, despite_agents: options.despite_agents }
    }

    /// The nodes of a cluster.conf, then its voter. If the host on the command line has a port, all use that port.
    pub(super) fn nodes(&self, text: &str, near: Option<&str>) -> Vec<String> {
        let (document, _) = Document::parse(text);
        let mut nodes = document.select("/cluster/clusternodes/clusternode");
        nodes.sort_by_key(|node| voter::is_voter(&document, *node));
        let alternative = |node| document.attribute(document.child(node, "altname").filter(|_| self.use_alt)?, "name");
        let names = nodes.into_iter().filter_map(|node| alternative(node).or(document.attribute(node, "name")));
        let port = near.and_then(|near| near.rsplit_once(':')).map(|(_, port)| port);
        names
            .map(|name| match port {
                Some(port) if name.contains(':') => format!("[{name}]:{port}"),
                Some(port) => format!("{name}:{port}"),
                None => name.to_owned(),
            })
            .collect()
    }

    /// Like `nodes`, without the voter.
    fn holders_of_secrets(&self, text: &str, near: &str) -> Vec<String> {
        let mut hosts = self.nodes(text, Some(near));
        hosts.truncate(voter::node_elements(&Document::parse(text).0).len());
        hosts
    }

    pub(super) fn open(&self, host: &str) -> Result<NodeConnection, CcsError> {
        NodeConnection::open(self.home, host, self.credentials)
    }

    /// The version was validated when it was created. Only the findings of this node's agents matter here.
    fn hand_over(&self, to: &NodeConnection, text: &str) -> Result<(), CcsError> {
        let mut told = put_to_host(to, text, self.despite_agents)?;
        told.retain(agent_validation::is_of_agent);
        complain_of(&format!("{}: cluster.conf", to.host), &told);
        Ok(())
    }

    /// `--movesecrets`: returns the number of secrets moved. All nodes get the secrets before the configuration refers
    /// to them. If a node rejects them, the configuration is unchanged.
    pub(super) fn move_secrets(&self, from: &NodeConnection) -> Result<usize, CcsError> {
        let conf = host_conf(from)?.ok_or_else(|| CcsError::new(format!("{} has no cluster.conf", from.host)))?;
        let mut document = Document::parse(&conf.text).0;
        let secrets = extract_secrets(from, &mut document);
        if secrets.is_empty() {
            return Ok(0);
        }
        each(&self.holders_of_secrets(&conf.text, &from.address), |host| {
            let opened;
            let remote = if host == &from.address {
                from
            } else {
                opened = self.open(host)?;
                &opened
            };
            store_secrets(remote, &secrets)
        })?;
        let next = Edit::SetVersion { version: ConfVersion(conf.version.0 + 1) };
        apply(&mut document, &next).map_err(|error| CcsError::new(error.to_string()))?;
        put_to_host(from, &document.print(), self.despite_agents)?;
        Ok(secrets.len())
    }

    /// Copies the secrets that a host lacks from the source host.
    fn hand_on_secrets(from: &NodeConnection, to: &NodeConnection, text: &str) -> Result<(), CcsError> {
        let there: SecretNames = to.fetch(calls::SECRET_NAMES, &())?;
        for found in sealed::references(&Document::parse(text).0) {
            let name = sealed::referred(&found.value).unwrap_or_default().to_owned();
            if !there.present.contains(&name) {
                to.fetch(calls::PUT_SECRET.of(&name), &from.fetch(calls::SECRET.of(&name), &())?)?;
            }
        }
        Ok(())
    }

    /// `--checkconf`: whether all nodes have this text.
    pub(super) fn compare(&self, text: &str, near: Option<&str>) -> Result<String, CcsError> {
        // The cluster has added start guards to a file that lacks them.
        let forms = |present: &str| [digest(text), digest(&start_guards::add(present, text))];
        each(&self.nodes(text, near), |host| match host_conf(&self.open(host)?)? {
            Some(present) if forms(&present.text).contains(&present.digest) => Ok(()),
            Some(present) => {
                Err(CcsError::new(format!("Node: {host} does not match (it has version {})", present.version)))
            }
            None => Err(CcsError::new(format!("Node: {host} does not match (it has no cluster.conf)"))),
        })?;
        Ok("All nodes in sync.\n".to_owned())
    }

    /// `--start`, `--stop`.
    pub(super) fn operate(
        &self,
        remote: &NodeConnection,
        kind: HostOperationKind,
        keep_boot: bool,
    ) -> Result<(), CcsError> {
        begin(remote, kind, keep_boot, false)?;
        wait_for_end(remote, kind)
    }

    /// `--startall`, `--stopall`: on all nodes at once, because a node that starts alone has no quorum.
    pub(super) fn operate_all(
        &self,
        text: &str,
        near: &str,
        kind: HostOperationKind,
        keep_boot: bool,
    ) -> Result<String, CcsError> {
        let mut under_way = Vec::new();
        let mut faults = Vec::new();
        for host in self.nodes(text, Some(near)) {
            let begun = self.open(&host).and_then(|remote| begin(&remote, kind, keep_boot, true).map(|()| remote));
            match begun {
                Ok(remote) => under_way.push(remote),
                Err(fault) => faults.push(fault.text),
            }
        }
        let done = if kind == HostOperationKind::Start { "Started" } else { "Stopped" };
        let mut said = String::new();
        for remote in under_way {
            match wait_for_end(&remote, kind) {
                Ok(()) => said.push_str(&format!("{done} {}\n", remote.host)),
                Err(fault) => faults.push(fault.text),
            }
        }
        if faults.is_empty() {
            return Ok(said);
        }
        console::print(&said);
        Err(CcsError::new(faults.join("\n")))
    }
}

/// Replaces the passwords with references. Returns their names and values.
pub(super) fn extract_secrets(host: &NodeConnection, document: &mut Document) -> Vec<(String, String)> {
    let all = fence_secrets::plain(Some(host), document);
    sealed::extract_these(document, all, || uuid::Uuid::new_v4().as_fields().0)
}

pub(super) fn store_secrets(remote: &NodeConnection, secrets: &[(String, String)]) -> Result<(), CcsError> {
    for (name, value) in secrets {
        remote.fetch(calls::PUT_SECRET.of(name), &Secret { value: value.clone() })?;
    }
    Ok(())
}

/// The fence agents of a host, or the metadata of one.
pub(super) fn fence_agents(remote: &NodeConnection) -> Result<String, CcsError> {
    let agents: Vec<AgentSummary> = remote.fetch(calls::FENCE_AGENTS, &())?;
    Ok(list_agents(&agents))
}

pub(super) fn fence_agent(remote: &NodeConnection, name: &str) -> Result<String, CcsError> {
    check_agent_name(name)?;
    Ok(remote.fetch(calls::FENCE_AGENT_METADATA.of(name), &())?.xml)
}

/// The fence agents of this node, whether or not ricci is running.
pub(super) fn fence_agents_here(home: &StateFolder) -> Result<String, CcsError> {
    Ok(list_agents(&runtime()?.block_on(without_ricci::fence_agents(home.fence_agents_path()))))
}

pub(super) fn fence_agent_here(home: &StateFolder, name: &str) -> Result<String, CcsError> {
    check_agent_name(name)?;
    runtime()?.block_on(without_ricci::fence_agent(home.fence_agents_path(), name)).map_err(CcsError::new)
}

fn list_agents(agents: &[AgentSummary]) -> String {
    list::titles(&Vec::from_iter(agents.iter().map(|agent| (agent.name.as_str(), agent.short.as_str()))))
}

fn check_agent_name(name: &str) -> Result<(), CcsError> {
    if options::is_name(name) {
        return Ok(());
    }
    Err(CcsError::new(format!("invalid fence agent name '{name}'")))
}

/// Runs the action for every host and reports all failures together.
fn each(hosts: &[String], act: impl Fn(&String) -> Result<(), CcsError>) -> Result<(), CcsError> {
    let faults: Vec<String> = hosts.iter().filter_map(|host| act(host).err()).map(|fault| fault.text).collect();
    if faults.is_empty() { Ok(()) } else { Err(CcsError::new(faults.join("\n"))) }
}

fn begin(remote: &NodeConnection, kind: HostOperationKind, keep_boot: bool, all_nodes: bool) -> Result<(), CcsError> {
    let change_boot = !keep_boot;
    match kind {
        HostOperationKind::Start => remote.fetch(calls::START_CLUSTER, &StartCluster { enable: change_boot })?,
        HostOperationKind::Stop | HostOperationKind::Reboot => {
            remote.fetch(calls::STOP_CLUSTER, &StopCluster { disable: change_boot, all_nodes })?
        }
    }
    Ok(())
}

fn wait_for_end(remote: &NodeConnection, kind: HostOperationKind) -> Result<(), CcsError> {
    let begun = Instant::now();
    let (verb, hint) = match kind {
        HostOperationKind::Start => ("start", ", possibly due to lack of quorum, try --startall"),
        HostOperationKind::Stop | HostOperationKind::Reboot => ("stop", ""),
    };
    let mut asked = begun;
    let mut shown = String::new();
    while begun.elapsed() < OPERATION_LIMIT {
        let report: NodeReport = remote.fetch(calls::NODE, &())?;
        if let Some(operation) =
            report.operation.filter(|operation| operation.kind == kind && operation.ended_ms.is_some())
        {
            return match operation.failure {
                None => Ok(()),
                Some(failure) => {
                    Err(CcsError::new(format!("Unable to {verb} {}{hint}\nError: {failure}", remote.host)))
                }
            };
        }
        if kind != HostOperationKind::Start && asked.elapsed() >= REASON_POLL {
            if let Some(reason) = remote.awaited_services().filter(|reason| *reason != shown) {
                console::complain(&reason);
                shown = reason;
            }
            asked = Instant::now();
        }
        std::thread::sleep(OPERATION_POLL);
    }
    Err(CcsError::new(format!("{} did not {verb} within {} seconds", remote.host, OPERATION_LIMIT.as_secs())))
}
