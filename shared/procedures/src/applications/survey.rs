//! Asks the nodes about the projects of an adoption, and decides which of their containers clients need.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use management::setup::applications::{self, ApplicationSpec, Hosts, InspectedProject, selection};
use management::setup::review::{Finding, Review};
use model::conf::services::compose::{Application, NONE_NEEDED};
use model::conf::types::Conf;
use model::ids::NodeName;

use crate::runner::cluster::Cluster;
use crate::runner::failure::{Result, outdated};

pub(super) struct Survey {
    pub(super) source: NodeName,
    /// The project with the port of the client check.
    pub(super) main: InspectedProject,
    pub(super) others: Vec<InspectedProject>,
    pub(super) port: Option<u16>,
    pub(super) findings: Vec<Finding>,
}

async fn read(cluster: &dyn Cluster, wanted: &ApplicationSpec) -> Hosts {
    let facts = join_all(wanted.nodes.iter().map(|node| cluster.call(node, calls::READ_PROJECT, &wanted.query))).await;
    Hosts(wanted.nodes.iter().cloned().zip(facts.into_iter().map(|it| it.map_err(|error| error.text()))).collect())
}

/// The project in the directory, or those that run below it.
async fn read_all(cluster: &dyn Cluster, wanted: &ApplicationSpec) -> Vec<(ApplicationSpec, Hosts)> {
    let hosts = read(cluster, wanted).await;
    let mut all = Vec::new();
    let Some((node, below)) = hosts.below(wanted) else { return vec![(wanted.clone(), hosts)] };
    for directory in below {
        let mut own = wanted.clone();
        own.source = Some(node.clone());
        own.query.shared_folder = Some(wanted.folder().clone());
        own.query.directory.clone_from(directory);
        let hosts = read(cluster, &own).await;
        all.push((own, hosts));
    }
    all
}

/// `serves`: the project has the port, or is the only one.
fn choose_needed(found: &mut InspectedProject, given: &[String], serves: bool, port: Option<u16>) {
    let mut needed = Vec::from_iter(given.iter().filter(|name| found.project.part(name).is_some()).cloned());
    if given.is_empty() && serves {
        needed.extend(selection::serving(&found.project, port).into_iter().filter(|it| !found.ailing.contains(it)));
    }
    found.application.needed = if needed.is_empty() { vec![NONE_NEEDED.to_owned()] } else { needed };
}

impl Survey {
    /// The inner `Err`: a review with errors.
    pub(super) async fn take(
        cluster: &dyn Cluster,
        wanted: &ApplicationSpec,
        conf: &Conf,
    ) -> Result<std::result::Result<Self, Review>> {
        let mut projects = Vec::new();
        let mut findings = Vec::new();
        for (own, hosts) in read_all(cluster, wanted).await {
            let (source, found) = match hosts.source(&own) {
                Ok(source) => source,
                Err(review) => return Ok(Err(review)),
            };
            let (store, exposed) = Box::pin(super::store::choose(cluster, &own, conf, found)).await?;
            let found =
                &InspectedProject { application: Application { store, ..found.application.clone() }, ..found.clone() };
            findings.extend(exposed);
            let needs = applications::needs(&own, found);
            let facts = join_all(own.nodes.iter().map(|it| cluster.call(it, calls::INSPECT_APPLICATION, &needs))).await;
            let facts =
                BTreeMap::from_iter(own.nodes.iter().cloned().zip(facts.into_iter().collect::<Result<Vec<_>>>()?));
            let (more, port) = applications::review_project(&own, conf, (source, found), &facts);
            for finding in more {
                findings.extend((!findings.contains(&finding)).then_some(finding));
            }
            projects.push((source.clone(), found.clone(), port));
        }
        projects.sort_by_key(|(_, found, port)| {
            let mut published = found.project.parts.iter().flat_map(|part| &part.ports).filter_map(|it| it.number);
            port.map(|port| (published.any(|it| it == port), matches!(port, 80 | 443), found.web_ports.contains(&port)))
        });
        let (source, mut main, port) = projects.pop().ok_or_else(outdated)?;
        let port = if wanted.joins { wanted.query.port } else { port };
        let mut others = Vec::from_iter(projects.into_iter().map(|(_, found, _)| found));

        choose_needed(&mut main, &wanted.needed, !wanted.joins || port.is_some(), port);
        others.iter_mut().for_each(|found| choose_needed(found, &wanted.needed, false, None));
        findings.extend(applications::review_service(wanted, &Vec::from_iter(others.iter().chain([&main])), port));
        Ok(Ok(Self { source, main, others, port, findings }))
    }

    /// In start order.
    pub(super) fn projects(&self) -> impl Iterator<Item = &InspectedProject> {
        self.others.iter().chain([&self.main])
    }
}
