//! The connections to the ricci of each node, over TLS pinned to the certificate that an operator confirmed. Called by
//! `app`, `tasks` and `watcher`.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{Pool, Timeouts};
use management::wire::api::RicciInfo;
use model::ids::NodeName;

pub use calls::RicciError;
pub use client::{Ricci, StatusStream};

use crate::repo::nodes::Node;
use crate::tls::{self, Identity};

const TIMEOUTS: Timeouts =
    Timeouts { connect: Duration::from_secs(3), brief: Duration::from_secs(5), idle: Duration::from_secs(60) };

type Result<T> = std::result::Result<T, RicciError>;

impl From<tls::TlsError> for RicciError {
    fn from(error: tls::TlsError) -> Self {
        Self::Tls(model::chain(&error))
    }
}

/// Opens and caches the connections to all nodes.
#[derive(Debug, Clone)]
pub struct RicciClients {
    identity: Identity,
    /// By fingerprint.
    known: Arc<Mutex<HashMap<String, Pool>>>,
}

impl RicciClients {
    pub fn new(identity: Identity) -> Self {
        Self { identity, known: Arc::default() }
    }

    /// luci's client certificate and key.
    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The ricci of a node whose certificate is known.
    pub fn of(&self, node: &Node) -> Result<Ricci> {
        let Some(fingerprint) = &node.fingerprint else {
            return Err(RicciError::NotPaired { node: node.name.clone() });
        };
        self.pinned(&node.name, &node.host, node.port, fingerprint)
    }

    /// The ricci at an address, if it presents the certificate with this fingerprint.
    pub fn pinned(&self, name: &NodeName, host: &str, port: u16, fingerprint: &str) -> Result<Ricci> {
        let mut known = self.known.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let pool = match known.get(fingerprint) {
            Some(pool) => pool.clone(),
            None => {
                let pool = Pool::new(tls::pinned_config(&self.identity, fingerprint)?, TIMEOUTS)?;
                known.insert(fingerprint.to_owned(), pool.clone());
                pool
            }
        };
        Ok(pool.ricci(name.clone(), address(host, port)))
    }

    /// The ricci of a paired node.
    pub fn paired(&self, node: &Node) -> Result<Ricci> {
        if node.paired_at.is_none() {
            return Err(RicciError::NotPaired { node: node.name.clone() });
        }
        self.of(node)
    }

    /// Gets the version and fingerprint of an unverified node. Sends no secrets.
    pub async fn look(&self, name: &NodeName, host: &str, port: u16) -> Result<(RicciInfo, String)> {
        let (config, seen) = tls::looking_config(&self.identity)?;
        let alive =
            Pool::new(config, TIMEOUTS)?.ricci(name.clone(), address(host, port)).call(calls::ALIVE, &()).await?;
        match seen.fingerprint() {
            Some(fingerprint) if alive.program == "ricci" => Ok((alive, fingerprint)),
            _ => Err(RicciError::strange(name, 200, &alive.program)),
        }
    }
}

fn address(host: &str, port: u16) -> String {
    // A bare IPv6 address needs brackets in a URL.
    if host.contains(':') && !host.starts_with('[') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
