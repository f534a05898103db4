//! The commands of Heartbeat, for administrators and scripts migrating from it: `hb_standby`, `hb_takeover`,
//! `cl_status` and the lines of `/var/log/ha-log`.
//!
//! They ship in a separate package. Output and exit codes match Heartbeat 3, but rgmanager makes the decisions.

pub mod cl_status;
pub mod ha_log;
mod moves;
pub mod standby;
pub mod takeover;

use model::conf::load_view;
use model::conf::types::{Conf, Service};
use model::control_socket::{Reply, SocketRequest};
use model::ids::NodeName;

use super::cluster::client::Client;
use super::cluster::request::{QUICK, RequestError, no_reply, unexpected};

/// Whether the node is a first choice of the service. Without a failover domain, every node is.
fn is_home(conf: &Conf, service: &Service, node: &NodeName) -> bool {
    let Some(domain) = service.domain.as_ref().and_then(|name| conf.domain(name)) else { return true };
    let priority = domain.nodes.iter().find(|(name, _)| name == node).map(|(_, priority)| *priority);
    priority.is_some() && priority == domain.nodes.iter().map(|(_, priority)| *priority).min()
}

/// The active configuration.
fn ask_conf(client: &mut Client) -> Result<Conf, RequestError> {
    match client.ask(&SocketRequest::Conf, QUICK) {
        Ok(Reply::Conf { text, .. }) => load_view(&text).ok_or_else(|| RequestError("cluster.conf is invalid".into())),
        Ok(other) => Err(unexpected(other)),
        Err(error) => Err(no_reply(&error)),
    }
}
