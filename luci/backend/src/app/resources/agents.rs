//! Metadata of a cluster's agents, for forms and validation.

use std::collections::BTreeMap;
use std::time::Duration;

use management::health::agent_differences::{Distributions, InstalledAgents, differences};
use model::agents::metadata::{AgentClass, AgentSchema, ParameterScope, ParameterType, check};
use model::conf::cluster::watchdog;
use model::conf::edit::Attributes;
use model::conf::{self, Finding, LoadedConf};
use model::sentence::Text;
use tokio::sync::Semaphore;

use crate::app::{App, AppError, FieldError};
use crate::repo::clusters::Cluster;

/// Maximum time that a form waits for an agent's metadata from a node.
const FIRST_WAIT: Duration = Duration::from_secs(3);

/// Limits concurrent checks: a large file takes a second of CPU time.
static CHECKS: Semaphore = Semaphore::const_new(1);

/// An agent in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentChoice {
    pub name: String,
    pub short: String,
    /// Nodes without the agent.
    pub missing_on: Vec<String>,
    /// Why the agent cannot be used.
    pub problem: Option<String>,
}

impl App {
    /// The agents installed on the nodes of a cluster, by name.
    pub async fn agent_choices(&self, cluster: &Cluster, class: AgentClass) -> Result<Vec<AgentChoice>, AppError> {
        let by_node = self.repo.agents(cluster.id, class).await?;
        let mut choices: BTreeMap<&str, AgentChoice> = BTreeMap::new();
        for agent in by_node.values().flatten() {
            let choice = choices.entry(&agent.name).or_insert_with(|| AgentChoice {
                name: agent.name.clone(),
                short: String::new(),
                missing_on: Vec::new(),
                problem: agent.problem.clone(),
            });
            if choice.short.is_empty() {
                choice.short.clone_from(&agent.short);
            }
        }
        for (node, agents) in &by_node {
            for choice in choices.values_mut() {
                if !agents.iter().any(|agent| agent.name == choice.name) {
                    choice.missing_on.push(node.to_string());
                }
            }
        }
        Ok(choices.into_values().collect())
    }

    /// Reports agents that a configuration requires and that are missing or different on a node, as far as luci has the
    /// nodes' agent lists.
    pub async fn agent_differences(&self, cluster: &Cluster, loaded: &LoadedConf) -> Result<Vec<Finding>, AppError> {
        let (installed, distributions) = self.installed_agents(cluster).await?;
        Ok(differences(loaded, &installed, &distributions))
    }

    /// Validates a configuration text. Runs on a separate thread, because any user can send any text.
    pub async fn check_text(&self, cluster: &Cluster, text: String) -> Result<Vec<Finding>, AppError> {
        let (installed, distributions) = self.installed_agents(cluster).await?;
        let internal = |error: &dyn std::error::Error| AppError::Internal(error.to_string());
        let _one_at_a_time = CHECKS.acquire().await.map_err(|error| internal(&error))?;
        let check = move || {
            let loaded = conf::load(&text);
            let differences = differences(&loaded, &installed, &distributions);
            loaded.findings.into_iter().chain(differences).collect()
        };
        tokio::task::spawn_blocking(check).await.map_err(|error| internal(&error))
    }

    async fn installed_agents(&self, cluster: &Cluster) -> Result<(InstalledAgents, Distributions), AppError> {
        let resource = self.repo.agents(cluster.id, AgentClass::Resource).await?;
        let mut fence = self.repo.agents(cluster.id, AgentClass::Fence).await?;
        // Skips nodes whose lists are incomplete; all agents would seem to be missing there.
        let both = resource.into_iter().filter_map(|(node, mut agents)| {
            agents.extend(fence.remove(&node)?);
            Some((node, agents))
        });
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let distributions = nodes.into_iter().filter_map(|node| Some((node.name, node.report?.distribution)));
        Ok((both.collect(), distributions.collect()))
    }

    /// The agents required by a change, as text.
    pub(in crate::app) async fn new_agent_differences(
        &self,
        cluster: &Cluster,
        before: &LoadedConf,
        after: &LoadedConf,
    ) -> Result<Vec<Text>, AppError> {
        let known = self.agent_differences(cluster, before).await?;
        let mut new = self.agent_differences(cluster, after).await?;
        new.retain(|finding| !known.iter().any(|old| old.text == finding.text));
        Ok(new.into_iter().map(|finding| finding.text).collect())
    }

    /// Metadata of an agent; `None` if no node has reported it. The form then shows common fields only.
    pub async fn agent_schema(
        &self,
        cluster: &Cluster,
        class: AgentClass,
        name: &str,
    ) -> Result<Option<AgentSchema>, AppError> {
        if class == AgentClass::Fence && name == watchdog::AGENT {
            return Ok(watchdog::schema());
        }
        if let Some(schema) = self.repo.schema(cluster.id, class, name).await? {
            return Ok(Some(schema));
        }
        let asked = tokio::time::timeout(FIRST_WAIT, async {
            for node in self.repo.nodes_of(cluster.id).await? {
                let Ok(ricci) = self.clients.paired(&node) else { continue };
                if let Ok(schema) = ricci.call(calls::agent_schema(class, name), &()).await {
                    // Stored without a digest, so that the next comparison with the node's list reads it again.
                    self.repo.store_schema(cluster.id, class, name, "", &schema).await?;
                    return Ok(Some(schema));
                }
            }
            Ok(None)
        });
        asked.await.unwrap_or(Ok(None))
    }
}

/// A value as the agent's metadata spells it. Fence agents ignore the case of a choice.
pub fn listed_spelling(schema: &AgentSchema, name: &str, value: &str) -> String {
    if schema.class == AgentClass::Fence
        && let Some(parameter) = schema.parameter(name)
        && let ParameterType::Select { options } = &parameter.kind
        && let Some(option) = options.iter().find(|option| option.eq_ignore_ascii_case(value))
    {
        return option.clone();
    }
    value.to_owned()
}

/// Validates attributes against the agent's metadata and returns errors for form fields. `whole`: also report missing
/// required parameters. Values stored as secrets cannot be checked.
pub fn check_attributes(
    schema: &AgentSchema,
    attributes: &Attributes,
    whole: impl Fn(ParameterScope) -> bool,
) -> Result<(), AppError> {
    let given: Vec<(String, String)> =
        attributes.iter().map(|(name, value)| (name.clone(), listed_spelling(schema, name, value))).collect();
    let is_missing = |name: &str| attributes.get(name).is_none_or(String::is_empty);
    let counts = |name: &str| match schema.parameter(name) {
        Some(parameter) => !is_missing(name) || whole(parameter.given),
        None => false,
    };
    let fields: Vec<FieldError> = check(schema, &given)
        .into_iter()
        .filter(|complaint| complaint.is_fault && counts(&complaint.parameter))
        .map(|complaint| FieldError::new(format!("a-{}", complaint.parameter), complaint.text))
        .collect();
    if fields.is_empty() { Ok(()) } else { Err(AppError::Invalid { fields }) }
}
