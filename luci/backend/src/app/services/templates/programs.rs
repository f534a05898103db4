//! Which units and init scripts the nodes have, for forms. Nodes that do not respond, or whose ricci is too old, are
//! left out.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use management::wire::servers::{InspectServer, Inventory, ServerFacts};
use model::agents::mapping::{self, Runner};
use model::conf::LoadedConf;
use model::conf::agent_validation::{scripts, units};
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;

use crate::app::resources::nodes_of;
use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;

/// A user waits for the form.
const WAIT: Duration = Duration::from_secs(3);
/// Of a change that adds more programs, only the first are checked.
const PROGRAMS_MAX: usize = 4;

fn users_of(conf: &Conf, program: &str) -> Vec<ServiceName> {
    let is_program =
        |runner: Runner| matches!(runner, Runner::Systemd { unit: it } | Runner::Lsb { script: it } if it == program);
    let services = conf.services.iter().filter(|service| {
        start_order(service).into_iter().any(|resource| mapping::map(resource).is_ok_and(|it| is_program(it.runner)))
    });
    services.map(|service| service.name.clone()).collect()
}

/// Where a unit or script is installed.
#[derive(Debug, Clone)]
pub struct ProgramPresence {
    pub program: String,
    /// The number of nodes that have it.
    pub found: usize,
    pub missing_on: Vec<String>,
}

impl ProgramPresence {
    /// Nodes have responded, and none has it.
    pub fn is_nowhere(&self) -> bool {
        self.found == 0 && !self.missing_on.is_empty()
    }

    pub fn warning(&self) -> Option<Text> {
        let program = &self.program;
        let nodes = self.missing_on.join(", ");
        (!nodes.is_empty()).then(|| sentence!("{program} is not installed on {nodes}", program, nodes).into())
    }
}

impl App {
    /// Queries these nodes, or all. Each has its own time limit, so that a silent one does not hide the others.
    pub(super) async fn inspect_briefly(
        &self,
        cluster: &Cluster,
        subject: &InspectServer,
        only: Option<&[NodeName]>,
    ) -> Result<Vec<(NodeName, ServerFacts)>, AppError> {
        let mut asked = Vec::new();
        for node in self.repo.nodes_of(cluster.id).await? {
            let Ok(ricci) = self.clients.paired(&node) else { continue };
            if node.silent_since.is_none() && only.is_none_or(|names| names.contains(&node.name)) {
                asked.push(async move {
                    let facts = tokio::time::timeout(WAIT, ricci.call(calls::INSPECT_SERVER, subject)).await;
                    Some((node.name, facts.ok()?.ok()?))
                });
            }
        }
        Ok(join_all(asked).await.into_iter().flatten().collect())
    }

    pub async fn inventories(&self, cluster: &Cluster) -> Result<Vec<(NodeName, Inventory)>, AppError> {
        let subject = InspectServer { inventory: true, ..InspectServer::default() };
        let reports = Box::pin(self.inspect_briefly(cluster, &subject, None)).await?;
        Ok(reports.into_iter().filter_map(|(node, facts)| Some((node, *facts.inventory?))).collect())
    }

    /// Looks for a unit, or for the path of a script, on these nodes or on all.
    pub async fn presence(
        &self,
        cluster: &Cluster,
        program: &str,
        only: Option<&[NodeName]>,
    ) -> Result<ProgramPresence, AppError> {
        let subject = if program.starts_with('/') {
            InspectServer { script: Some(program.to_owned()), ..InspectServer::default() }
        } else {
            InspectServer { unit: Some(program.to_owned()), ..InspectServer::default() }
        };
        let reports = Box::pin(self.inspect_briefly(cluster, &subject, only)).await?;
        let lacking = reports.iter().filter(|(_, facts)| facts.program.is_none());
        let missing_on: Vec<String> = lacking.map(|(node, _)| node.to_string()).collect();
        Ok(ProgramPresence { program: program.to_owned(), found: reports.len() - missing_on.len(), missing_on })
    }

    /// Refuses a unit or script that no node has, with an error for this field.
    pub async fn check_program(&self, cluster: &Cluster, field: &str, unit: &str) -> Result<(), AppError> {
        let presence = self.presence(cluster, unit, None).await?;
        let nodes = presence.missing_on.join(", ");
        let text = sentence!("{unit} is not installed on {nodes}; correct the name, or install it first", unit, nodes);
        if presence.is_nowhere() { Err(AppError::field(field, text)) } else { Ok(()) }
    }

    /// Warnings about the new units and scripts of a configuration that a node of their services lacks.
    pub(crate) async fn missing_programs(
        &self,
        cluster: &Cluster,
        before: &LoadedConf,
        after: &LoadedConf,
    ) -> Result<Vec<Text>, AppError> {
        let Some(conf) = &after.conf else { return Ok(Vec::new()) };
        let programs =
            |loaded: &LoadedConf| units(loaded).into_keys().chain(scripts(loaded).into_keys()).collect::<Vec<_>>();
        let mut new = programs(after);
        let known = programs(before).into_iter().collect::<BTreeSet<_>>();
        new.retain(|program| !known.contains(program));
        new.truncate(PROGRAMS_MAX);
        let mut warnings = Vec::new();
        for program in new {
            let nodes = nodes_of(conf, &users_of(conf, &program));
            warnings.extend(self.presence(cluster, &program, Some(nodes.as_slice())).await?.warning());
        }
        Ok(warnings)
    }
}
