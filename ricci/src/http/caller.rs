//! Who has sent a request: any client, or a paired manager.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use model::ids::NodeName;
use node::fingerprint::Fingerprint;

use crate::auth::pins::Pin;

/// The client; the server adds it to every request.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(crate) address: SocketAddr,
    pub(crate) certificate: Option<Fingerprint>,
    /// It is admitted as a node for a long transfer, so its connection may last like a paired one.
    pub(crate) is_peer: Arc<OnceLock<()>>,
    /// The node that has confirmed a call on this connection.
    pub(crate) node: Arc<OnceLock<NodeName>>,
}

/// A paired caller; put into requests for pinned paths by the guard.
#[derive(Debug, Clone)]
pub(crate) struct Manager(pub(crate) Pin);

impl fmt::Display for Manager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.0.label, self.0.fingerprint.short())
    }
}
