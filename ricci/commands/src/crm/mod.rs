//! Stand-ins for the tools of Pacemaker, as far as resource agents call them. They answer from rgmanager.
//!
//! While rgmanager does not run, a call goes to the real tool, if there is one. So both can be installed, and a
//! take-over or a hand-back switches the tools with the daemons.

mod arguments;
mod attribute;
mod monitor;
mod node;
mod resource;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use machine::process::inheriting;
use model::attributes::{AttributeChange, Attributes};
use model::control_socket::{Reply, SocketRequest};
use model::ids::NodeName;
use model::status::{ClusterStatus, NodeStatus};

use crate::cluster::client::{ACCEPT_LIMIT, AskError, Client, socket_path};
use crate::terminal::console::{complain, print};

/// The names of the tools.
pub const TOOLS: [&str; 7] =
    ["attrd_updater", "cibadmin", "crm_attribute", "crm_master", "crm_mon", "crm_node", "crm_resource"];

const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// Pacemaker's exit codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Code {
    Error = 1,
    Usage = 64,
    NotConnected = 102,
    NoSuchObject = 105,
}

/// Why a call fails.
#[derive(Debug, PartialEq, Eq)]
pub struct CrmError(Code, pub String);

impl CrmError {
    fn unsupported(what: &str) -> Self {
        Self(Code::Usage, format!("{what} is not supported with rgmanager; use clustat, clusvcadm or ccs"))
    }
}

/// What a call reads.
pub struct Cluster {
    pub status: ClusterStatus,
    pub attributes: Attributes,
    /// `OCF_RESOURCE_INSTANCE`.
    pub instance: Option<String>,
}

/// What a call prints, and what it changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Effect {
    pub output: String,
    pub changes: Vec<AttributeChange>,
}

impl Effect {
    fn print(output: String) -> Self {
        Self { output, changes: Vec::new() }
    }

    fn change(change: AttributeChange) -> Self {
        Self { output: String::new(), changes: vec![change] }
    }
}

impl Cluster {
    /// The node with this name, or else this node. Agents pass host names, often in lower case or without a domain.
    fn node(&self, name: Option<&str>) -> Result<&NodeStatus, CrmError> {
        let nodes = || self.status.nodes.iter().filter(|node| node.configured);
        let short = |name: &str| name.split('.').next().unwrap_or(name).to_ascii_lowercase();
        let found = match name.filter(|name| !matches!(*name, "" | "auto" | "localhost")) {
            None => nodes().find(|node| node.local),
            Some(name) => nodes()
                .find(|node| node.name.as_str().eq_ignore_ascii_case(name))
                .or_else(|| nodes().find(|node| short(node.name.as_str()) == short(name))),
        };
        let unknown =
            || CrmError(Code::NoSuchObject, format!("node {} is not in cluster.conf", name.unwrap_or_default()));
        found.ok_or_else(unknown)
    }

    fn node_name(&self, name: Option<&str>) -> Result<NodeName, CrmError> {
        self.node(name).map(|node| node.name.clone())
    }

    /// The resource that a call names, or else that of the calling agent, without the number of a clone instance.
    fn resource<'a>(&'a self, given: Option<&'a str>) -> Result<&'a str, CrmError> {
        let name = given.filter(|name| !name.is_empty()).or(self.instance.as_deref());
        let name = name.ok_or_else(|| CrmError(Code::Usage, "name the resource with -r".into()))?;
        Ok(name.split(':').next().unwrap_or(name))
    }
}

/// Runs one of `TOOLS`.
pub fn main(tool: &str) -> ExitCode {
    let arguments: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let result = match Client::connect(&socket_path(), CONNECT_LIMIT) {
        Ok(client) => run(client, tool, &arguments),
        Err(error) => Err(match real_tool(tool).filter(|_| matches!(error, AskError::NotRunning { .. })) {
            Some(path) => {
                let error = inheriting::replace(&path, tool, std::env::args_os().skip(1));
                CrmError(Code::Error, format!("cannot run {}: {error}", path.display()))
            }
            None => CrmError(Code::NotConnected, error.to_string()),
        }),
    };
    let Err(CrmError(code, text)) = result else { return ExitCode::SUCCESS };
    complain(&format!("{tool}: {text}"));
    ExitCode::from(code as u8)
}

/// Where the package `pacemaker-compat` has moved it, or in its usual place.
fn real_tool(tool: &str) -> Option<PathBuf> {
    let own = std::env::current_exe().and_then(std::fs::canonicalize).ok()?;
    let paths = [format!("{tool}.pacemaker"), tool.to_owned()].map(|name| Path::new("/usr/sbin").join(name));
    paths.into_iter().find(|path| path.canonicalize().is_ok_and(|target| target != own))
}

fn run(mut client: Client, tool: &str, arguments: &[String]) -> Result<(), CrmError> {
    let mut ask = |ask: SocketRequest| match client.ask(&ask, ACCEPT_LIMIT) {
        Ok(Reply::Error { text }) => Err(CrmError(Code::Error, text)),
        Ok(Reply::PermissionDenied) => Err(CrmError(Code::Error, "permission denied; run this command as root".into())),
        Ok(reply) => Ok(reply),
        Err(error) => Err(CrmError(Code::NotConnected, error.to_string())),
    };
    let (Reply::Status { status }, Reply::Attributes { attributes }) =
        (ask(SocketRequest::Status)?, ask(SocketRequest::Attributes)?)
    else {
        return Err(CrmError(Code::Error, "unexpected response from rgmanager".into()));
    };
    let instance = std::env::var("OCF_RESOURCE_INSTANCE").ok();
    let Effect { output, changes } =
        answer(tool, arguments, &Cluster { status: *status, attributes: *attributes, instance })?;
    for change in changes {
        ask(SocketRequest::SetAttribute { change })?;
    }
    print(&output);
    Ok(())
}

/// The effect of a call, without carrying it out.
pub fn answer(tool: &str, arguments: &[String], cluster: &Cluster) -> Result<Effect, CrmError> {
    match tool {
        "attrd_updater" => attribute::attrd_updater(arguments, cluster),
        "cibadmin" => monitor::cibadmin(arguments, cluster),
        "crm_attribute" => attribute::crm_attribute(arguments, cluster),
        "crm_master" => attribute::crm_master(arguments, cluster),
        "crm_mon" => monitor::crm_mon(arguments, cluster),
        "crm_node" => node::crm_node(arguments, cluster),
        _ => resource::crm_resource(arguments, cluster),
    }
}

#[cfg(test)]
mod tests;
