//! Runtime state of load balancers (LVS): the kernel's table and how it differs from the configuration, on-demand
//! checks of real servers, and the fallback page.
//!
//! Pure. ricci reads the table on the node that runs the service; luci compares it with `ldirectord.cf`.

mod checklist;
mod fallback;
mod live;
mod table;
mod trial;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use checklist::{NetworkFacts, NodeNetwork, Requirement, RequirementState, checklist};
pub use fallback::page_addresses;
pub use live::{BalancerState, LiveServer, RealServerState, live, without_server};
pub use table::{TABLE, read_table};
pub use trial::{TestedServer, trial_config, trial_results};

/// The virtual services in the kernel of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KernelTable {
    pub services: Vec<KernelService>,
}

/// A virtual service in the kernel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KernelService {
    /// `tcp`, `udp`, `sctp`, or `fwm` for a firewall mark.
    pub protocol: String,
    /// `192.0.2.80:80`, or the number of a firewall mark.
    pub address: String,
    pub scheduler: String,
    pub servers: Vec<KernelServer>,
}

/// A real server in the kernel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KernelServer {
    pub address: String,
    /// With 0, the server gets no new connections.
    pub weight: u32,
    /// Established connections.
    pub active: u32,
    /// Connections that are being closed.
    pub inactive: u32,
}
