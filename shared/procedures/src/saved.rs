//! A task of `ccs` as it is saved: in a file of its user, and as a copy on each node, from which luci reads it.

use std::collections::BTreeMap;

use calls::tasks::Revision;
use model::ids::{NodeName, Time};
use model::sentence::Text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Plan, RequestState, StepRecord};

#[derive(Debug, Serialize, Deserialize)]
pub struct SavedTask {
    pub plan: Plan,
    /// The nodes with their addresses. They may have no cluster.conf.
    pub addresses: Vec<(NodeName, String)>,
    pub started: Time,
    pub steps: Vec<StepRecord>,
    pub notes: BTreeMap<String, Value>,
    pub requests: BTreeMap<String, RequestState>,
    #[serde(default)]
    pub revision: Revision,
    /// By the place of the step.
    #[serde(default)]
    pub results: BTreeMap<usize, StepResult>,
}

/// What people see of a step.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct StepResult {
    pub text: Text,
    pub started: Option<Time>,
    pub ended: Option<Time>,
}

impl SavedTask {
    pub fn new(plan: Plan, addresses: Vec<(NodeName, String)>, started: Time) -> Self {
        let (notes, requests, revision, results) = Default::default();
        Self { steps: plan.procedure().steps(), plan, addresses, started, notes, requests, revision, results }
    }

    /// Fails for a procedure of a later release.
    pub fn parse(text: &str) -> serde_json::Result<Self> {
        serde_json::from_str(text)
    }

    pub fn step_mut(&mut self, step: &StepRecord) -> Option<(&mut StepRecord, &mut StepResult)> {
        let place = self.steps.iter().position(|own| (own.stage, own.id) == (step.stage, step.id))?;
        Some((&mut self.steps[place], self.results.entry(place).or_default()))
    }
}
