//! Taking running services over from Pacemaker or keepalived, and handing them back: what ricci reports and does on a
//! node, and the checks before anything changes. `ccs` and luci order the steps.
//!
//! Every step can be repeated, and the facts of the nodes show where an interrupted run continues.

mod attributes;
mod crm_mon;
mod readiness;
mod review;

use std::collections::{BTreeMap, BTreeSet};

use model::ids::ResourceName;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use attributes::agent_attributes;
pub use crm_mon::PacemakerStatus;
pub use readiness::{
    devices_to_query, hand_back_obstacles, has_adopted, has_all_members, services_down, silent_device,
};
pub use review::{Review, Row};

/// The state of a node, with regard to one cluster.conf.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TakeOverFacts {
    pub runs_pacemaker: bool,
    /// What keeps rgmanager from joining the corosync of Pacemaker.
    pub obstacles: Vec<Text>,
    /// By the answers of the agents, asked as rgmanager asks them.
    pub running: BTreeSet<ResourceName>,
    /// The agents that reported neither "running" nor "not running", with their errors.
    pub uncertain: BTreeMap<ResourceName, String>,
}

/// The cluster.conf with which a take-over from Pacemaker has begun on a node. The hand-back deletes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TakeOverRecord {
    pub text: Option<String>,
}

/// What Pacemaker does and would do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PacemakerForecast {
    pub now: PacemakerStatus,
    /// When it has come to rest, outside of maintenance mode.
    pub planned: PacemakerStatus,
    /// By the name of the lost node.
    pub after_loss: BTreeMap<String, PacemakerStatus>,
}

/// A change on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "step", rename_all = "kebab-case")]
pub enum TakeOverStep {
    /// Writes cluster.conf and the record, and saves corosync.conf.
    Prepare {
        text: String,
    },
    /// For the whole cluster. Returns when Pacemaker has come to rest.
    BeginMaintenance,
    /// Only in maintenance mode, in which the resources keep running.
    StopPacemaker,
    /// The daemon waits for all other nodes.
    StartRgmanager,
    /// The daemon exits, and the services keep running.
    ReleaseServices,
    /// Restores corosync.conf, removes cluster.conf, and starts Pacemaker.
    StartPacemaker,
    /// For the whole cluster: corosync reads its file, and Pacemaker probes all resources.
    Reprobe,
    /// For the whole cluster.
    EndMaintenance,
    DeleteRecord,
    /// Its addresses stay.
    PauseKeepalived,
    ContinueKeepalived,
    /// Kills and disables it, so that it does not remove its addresses.
    EndKeepalived,
}
