//! Names for shell completion (`clustat --complete KIND`), one per line, from rgmanager or the local cluster.conf.
//! Prints no error messages.

use std::time::Duration;

use model::conf::types::Conf;
use model::control_socket::{Reply, SocketRequest};
use model::ids::ServiceName;
use model::status::ClusterStatus;

use super::client::ask_once;
use super::conf_file::{default_path, read};
use super::rgmanager_status;
use crate::command_line::definition::ClusterNameKind;

/// Time limit: the user is waiting for the completion.
const LIMIT: Duration = Duration::from_millis(500);

/// All names of this kind, one per line.
pub(crate) fn names(kind: ClusterNameKind) -> String {
    let names = match kind {
        ClusterNameKind::Nodes => match rgmanager_status::ask(LIMIT) {
            Ok(status) => status.nodes.iter().map(|node| node.name.0.clone()).collect(),
            Err(_) => of_conf(|conf| conf.nodes.iter().map(|node| node.name.0.clone()).collect()),
        },
        ClusterNameKind::Services => match rgmanager_status::ask(LIMIT) {
            Ok(status) => status.services.iter().map(|service| as_typed(&service.name)).collect(),
            Err(_) => of_conf(|conf| conf.services.iter().map(|service| as_typed(&service.name)).collect()),
        },
        ClusterNameKind::Victims => rgmanager_status::ask(LIMIT).map(|status| victims(&status)).unwrap_or_default(),
        ClusterNameKind::Devices => {
            of_conf(|conf| conf.fence_devices.iter().map(|device| device.name.clone()).collect())
        }
        ClusterNameKind::Domains => of_conf(|conf| conf.domains.iter().map(|domain| domain.name.to_string()).collect()),
    };
    names.iter().map(|name| format!("{name}\n")).collect()
}

/// `web` means `service:web`.
fn as_typed(name: &ServiceName) -> String {
    name.as_str().strip_prefix("service:").unwrap_or(name.as_str()).to_owned()
}

fn victims(status: &ClusterStatus) -> Vec<String> {
    let is_due = |name| status.waits_for_fencing_of.contains(name);
    let due = status.nodes.iter().filter(|node| node.fencing.is_some() || is_due(&node.name));
    due.map(|node| node.name.0.clone()).collect()
}

/// The active configuration, or the local file.
fn of_conf(names: impl Fn(&Conf) -> Vec<String>) -> Vec<String> {
    let text = match ask_once(&SocketRequest::Conf, LIMIT) {
        Ok(Reply::Conf { text, .. }) => text,
        _ => match read(&default_path()) {
            Ok(text) => text,
            Err(_) => return Vec::new(),
        },
    };
    model::conf::load_view(&text).map(|conf| names(&conf)).unwrap_or_default()
}
