//! Whether the nodes have the units and init scripts that a form names. Nodes that do not respond, or whose ricci is
//! too old, are left out.

use std::collections::BTreeSet;
use std::time::Duration;

use management::wire::servers::InspectServer;
use procedures::template::findings::{hosts, those};
use procedures::template::inspect;
use shared::agents::mapping::{self, Runner};
use shared::conf::Loaded;
use shared::conf::model::Conf;
use shared::conf::validation::{scripts, units};
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::tree::start_order;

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

impl App {
    /// The nodes among these that lack the program, and whether any node has it.
    async fn lacking(
        &self,
        cluster: &Cluster,
        program: &str,
        nodes: &[NodeName],
    ) -> Result<(Option<String>, bool), AppError> {
        let subject = if program.starts_with('/') {
            InspectServer { script: Some(program.to_owned()), ..InspectServer::default() }
        } else {
            InspectServer { unit: Some(program.to_owned()), ..InspectServer::default() }
        };
        let reach = self.reach(cluster);
        let asked = Box::pin(inspect(&reach, &subject, nodes));
        let Ok(reports) = tokio::time::timeout(WAIT, asked).await else { return Ok((None, false)) };
        let reports = reports?;
        let hosts = hosts(&reports);
        Ok((those(&hosts, |facts| facts.program.is_none()), hosts.iter().any(|(_, facts)| facts.program.is_some())))
    }

    /// Refuses a unit that no node has.
    pub(crate) async fn check_unit(&self, cluster: &Cluster, unit: &str) -> Result<(), AppError> {
        let all: Vec<NodeName> = self.repo.nodes_of(cluster.id).await?.into_iter().map(|node| node.name).collect();
        match self.lacking(cluster, unit, &all).await? {
            (Some(nodes), false) => Err(AppError::field(
                "a-unit",
                sentence!("{unit} is not installed on {nodes}; correct the name, or install it first", unit, nodes),
            )),
            _ => Ok(()),
        }
    }

    /// Warnings about the new units and scripts of a configuration that a node of their services lacks.
    pub(crate) async fn missing_programs(
        &self,
        cluster: &Cluster,
        before: &Loaded,
        after: &Loaded,
    ) -> Result<Vec<Text>, AppError> {
        let Some(conf) = &after.conf else { return Ok(Vec::new()) };
        let programs =
            |loaded: &Loaded| units(loaded).into_keys().chain(scripts(loaded).into_keys()).collect::<Vec<_>>();
        let (mut new, known) = (programs(after), programs(before).into_iter().collect::<BTreeSet<_>>());
        new.retain(|program| !known.contains(program));
        new.truncate(PROGRAMS_MAX);
        let mut warnings = Vec::new();
        for program in new {
            let nodes = nodes_of(conf, &users_of(conf, &program));
            if let (Some(nodes), _) = self.lacking(cluster, &program, &nodes).await? {
                warnings.push(sentence!("{program} is not installed on {nodes}", program, nodes).into());
            }
        }
        Ok(warnings)
    }
}
