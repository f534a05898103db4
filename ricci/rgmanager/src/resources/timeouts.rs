//! The timeouts that agents recommend for their operations, read from their metadata in the background.
//!
//! The driver queries them when a configuration becomes active and passes them to `plan`. The first run of an agent
//! waits for them. If they are unavailable, the table in `model::agents::mapping` applies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engine::Operation;
use machine::process::{self, Program, Termination};
use model::agents::mapping::{self, Runner};
use model::agents::metadata::{self, AgentClass, AgentSchema};
use model::conf::services::start_order;
use model::conf::types::{Conf, Resource};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::paths::SystemPaths;

/// Timeout for one agent to print its metadata. Agents recommend 5 seconds, but on a busy node an agent that needs
/// longer for that also needs longer than the default timeout to start.
const METADATA_DEADLINE: Duration = Duration::from_secs(30);

/// Maximum concurrent queries, so that many resource types do not delay the probes at startup.
const ASKED_AT_ONCE: usize = 2;

/// Recommended timeouts by runner name (`ocf:heartbeat:IPaddr2`).
#[derive(Debug, Clone, Default)]
pub(crate) struct Times {
    agents: BTreeMap<String, AgentTimes>,
    /// Agents whose first query is still pending.
    pending: BTreeSet<String>,
}

/// The recommended timeouts of one agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AgentTimes {
    schema: AgentSchema,
}

impl AgentTimes {
    /// The timeout for the operation at this depth, or else at any depth.
    pub(crate) fn timeout_ms(&self, operation: Operation, depth: u32) -> Option<u64> {
        self.schema.timeout_ms(operation.name(), depth)
    }
}

/// The result of querying one agent.
pub(crate) type TimesResponse = (String, Result<AgentTimes, String>);

impl Times {
    /// The recommended timeouts of one agent.
    pub(crate) fn of(&self, runner: &str) -> Option<&AgentTimes> {
        self.agents.get(runner)
    }

    /// The metadata of a resource's agent.
    pub(crate) fn schema_of(&self, resource: &Resource) -> Option<&AgentSchema> {
        self.of(&ocf_runner(resource)?.name()).map(|times| &times.schema)
    }

    /// Whether the query for this resource's agent is pending.
    pub(crate) fn is_pending(&self, resource: &Resource) -> bool {
        !self.pending.is_empty() && ocf_runner(resource).is_some_and(|runner| self.pending.contains(&runner.name()))
    }

    /// Queries every agent that the configuration needs. Pass each result to `learn`.
    pub(crate) fn ask(&mut self, conf: &Conf, places: &SystemPaths) -> JoinSet<TimesResponse> {
        let resources = conf.services.iter().flat_map(start_order::start_order);
        let runners: BTreeMap<String, Runner> =
            resources.filter_map(ocf_runner).map(|runner| (runner.name(), runner)).collect();
        self.pending = runners.keys().filter(|name| !self.agents.contains_key(*name)).cloned().collect();
        let few = Arc::new(Semaphore::new(ASKED_AT_ONCE));
        let mut asked = JoinSet::new();
        for (name, runner) in runners {
            let places = places.clone();
            let few = Arc::clone(&few);
            asked.spawn(async move {
                let _place = few.acquire().await;
                (name, ask_agent(&places, &runner).await)
            });
        }
        asked
    }

    /// Applies a result. `None`: all queries have finished, and no run needs to wait.
    pub(crate) fn learn(&mut self, answer: Option<TimesResponse>) {
        let Some((name, answer)) = answer else { return self.pending.clear() };
        self.pending.remove(&name);
        match answer {
            Ok(times) => {
                self.agents.insert(name, times);
            }
            Err(why) => tracing::warn!("cannot read the metadata of {name} ({why}); default timeouts are used for it"),
        }
    }
}

fn ocf_runner(resource: &Resource) -> Option<Runner> {
    mapping::map(resource).ok().map(|mapped| mapped.runner).filter(|runner| matches!(runner, Runner::Ocf { .. }))
}

async fn ask_agent(places: &SystemPaths, runner: &Runner) -> Result<AgentTimes, String> {
    let Runner::Ocf { provider, agent } = runner else { return Err("it has none".into()) };
    let path = places.ocf_root.join("resource.d").join(provider).join(agent);
    if !path.exists() {
        return Err("it is not installed on this node".into());
    }
    let mut environment = process::essentials();
    environment.push(("OCF_ROOT".into(), places.ocf_root.to_string_lossy().into_owned()));
    let program = Program::new(path, &["meta-data"], environment, METADATA_DEADLINE);
    let ended = process::run(program, CancellationToken::new()).await;
    match ended.how {
        Termination::Exited(0) => read_times(&ended.output),
        Termination::Exited(code) => Err(format!("exit code {code}")),
        Termination::TimedOut => Err(format!("no response within {} s", METADATA_DEADLINE.as_secs())),
        Termination::Signalled(_) | Termination::Aborted | Termination::NotStarted(_) => Err("it cannot be run".into()),
    }
}

fn read_times(output: &str) -> Result<AgentTimes, String> {
    let schema = metadata::parse(AgentClass::Resource, output).map_err(|error| error.to_string())?;
    Ok(AgentTimes { schema })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_by_operation_and_depth() {
        let times = read_times(
            "a warning\n<?xml version=\"1.0\"?>\n<!DOCTYPE resource-agent SYSTEM \"ra-api-1.dtd\">\n\
             <resource-agent name=\"x\"><actions><action name=\"start\" timeout=\"60s\"/>\
             <action name=\"monitor\" depth=\"0\" timeout=\"20\"/><action name=\"monitor\" depth=\"10\" timeout=\"1min\"/>\
             <action name=\"meta-data\" timeout=\"5s\"/></actions></resource-agent>",
        )
        .unwrap();
        assert_eq!(times.timeout_ms(Operation::Start, 0), Some(60_000));
        assert_eq!(times.timeout_ms(Operation::Monitor, 10), Some(60_000));
        assert_eq!(times.timeout_ms(Operation::Monitor, 20), Some(20_000));
        assert_eq!(times.timeout_ms(Operation::Stop, 0), None);
    }

    #[test]
    fn agent_without_metadata_is_detected() {
        for output in ["", "usage: x", "<?xml version=\"1.0\"?><resource-agent", "<?xml version=\"1.0\"?><other/>"] {
            assert!(read_times(output).is_err(), "{output}");
        }
    }
}
