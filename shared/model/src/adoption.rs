//! What a new cluster would do with resources that already run: the question to the engine, and its answer.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{NodeName, ResourceName, ServiceName};

/// The nodes on which each service runs.
pub type Placement = BTreeMap<ServiceName, BTreeSet<NodeName>>;

/// A cluster that is about to be formed by all its nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Adoption {
    /// Its cluster.conf.
    pub text: String,
    pub running: BTreeMap<NodeName, BTreeSet<ResourceName>>,
}

/// The result of an [`Adoption`], if all agents and fence devices succeed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AdoptionForecast {
    /// The services of which a resource would start, stop or migrate.
    pub touched: BTreeSet<ServiceName>,
    pub placement: Placement,
    /// The placement after the loss of each node.
    pub after_loss: BTreeMap<NodeName, Placement>,
}
