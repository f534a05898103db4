//! Root on a node of a cluster, who needs neither `-h` nor a password there. Its certificate exists only in this
//! process, so nothing is paired, and nothing on the disk has to be revoked.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::OnceLock;

use calls::RicciError;
use client::Ricci;
use management::wire::api::{PORT, ProblemCode};
use management::wire::managers::RootLogin;
use model::ids::NodeName;
use node::corosync::addresses::Addresses;
use node::corosync::conf;
use node::fingerprint::Fingerprint;

use super::home::Identity;
use crate::cluster::root_ticket::{self, LOGIN_TOPIC, Ticket, TicketPurpose};
use crate::cluster::{conf_file, peer_client};

pub(in crate::ccs) struct Root {
    pub(in crate::ccs) identity: Identity,
    /// Of the whole cluster.
    pub(in crate::ccs) nodes: Vec<NodeName>,
    pub(in crate::ccs) node: NodeName,
    key: Vec<u8>,
}

pub(in crate::ccs) enum LoginError {
    Silent(RicciError),
    Refused(String),
}

/// The variables are those of ricci.
fn folder(variable: &str, default: &str) -> PathBuf {
    std::env::var_os(variable).map_or_else(|| default.into(), PathBuf::from)
}

impl Root {
    /// The error says why this user is not root on a node.
    pub(in crate::ccs) fn here() -> Result<&'static Self, &'static str> {
        static HERE: OnceLock<Result<Root, String>> = OnceLock::new();
        HERE.get_or_init(Self::read).as_ref().map_err(String::as_str)
    }

    fn read() -> Result<Self, String> {
        if conf_file::is_missing() {
            return Err("this machine belongs to no cluster".into());
        }
        let corosync_dir = folder("RICCI_COROSYNC_DIR", "/etc/corosync");
        let key = std::fs::read(corosync_dir.join("authkey")).map_err(|error| match error.kind() {
            ErrorKind::PermissionDenied => "only root can leave it out".to_owned(),
            ErrorKind::NotFound => "this machine has no corosync key".to_owned(),
            _ => format!("cannot read the corosync key: {error}"),
        })?;
        let text = conf_file::read(&conf_file::default_path()).map_err(|error| model::chain(&error))?;
        let conf = model::conf::load_view(&text).ok_or("the cluster.conf of this machine is invalid")?;
        let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let own = conf::own_node(&conf, &hostname, &Addresses::read(&corosync_dir));
        let is_loopback = |name: &NodeName| name.as_str().parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
        let own = own.or_else(|| conf.nodes.iter().find(|node| is_loopback(&node.name)));
        let node = own.ok_or("this machine is no node of its cluster.conf")?.name.clone();
        let identity = Identity::temporary().map_err(|fault| fault.text)?;
        Ok(Self { identity, nodes: conf.machines().map(|node| node.name.clone()).collect(), node, key })
    }

    /// This node, as `-h` would name it.
    pub(in crate::ccs) fn host(&self) -> String {
        let listen = std::env::var("RICCI_LISTEN").ok().and_then(|it| it.parse::<SocketAddr>().ok());
        match listen.map(|it| it.port()).filter(|port| *port != PORT) {
            Some(port) if self.node.as_str().contains(':') => format!("[{}]:{port}", self.node),
            Some(port) => format!("{}:{port}", self.node),
            None => self.node.to_string(),
        }
    }

    /// `ricci` uses `identity`, and is pinned to `server`. Both sides prove the corosync key.
    pub(super) async fn log_in(&self, ricci: &Ricci, server: &Fingerprint) -> Result<(), LoginError> {
        let client = Fingerprint::of(&self.identity.certificate);
        let nonce = uuid::Uuid::new_v4().to_string();
        let _ticket = Ticket::create(&root_ticket::run_dir(), TicketPurpose::Login, &client, &nonce)
            .map_err(|error| LoginError::Refused(model::chain(&error)))?;
        let proof = peer_client::question(&self.key, LOGIN_TOPIC, server);
        let why = match ricci.call(calls::ROOT_LOGIN, &RootLogin { proof, node: self.node.clone(), nonce }).await {
            Ok(answer) if peer_client::is_answer(&self.key, LOGIN_TOPIC, server, &answer.proof) => return Ok(()),
            Ok(_) => "it has not proven the corosync key".to_owned(),
            Err(error @ RicciError::Silent { .. }) => return Err(LoginError::Silent(error)),
            // An unknown path gets this code, too.
            Err(error) if error.code() == Some(ProblemCode::NotPaired) => "its ricci is older".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(LoginError::Refused(why))
    }
}
