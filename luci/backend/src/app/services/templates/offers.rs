//! What the nodes have for the form of a template. The form also works if they do not respond.

use management::wire::servers::InspectServer;
use management::wire::service_files::Programs;
use model::ids::ServiceName;
use procedures::templates::{RunningServers, ServiceTemplate};

use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;

#[derive(Debug, Default)]
pub struct TemplateOffers {
    /// The unit of the server, if it is known.
    pub unit: Option<String>,
    pub running: RunningServers,
    /// The paths with the settings of that unit; `None` if the cluster cannot synchronize files.
    pub files: Option<Vec<String>>,
}

impl App {
    /// `unit`: the one that the user has chosen.
    pub async fn template_offers(
        &self,
        cluster: &Cluster,
        template: ServiceTemplate,
        unit: Option<&str>,
    ) -> Result<TemplateOffers, AppError> {
        if matches!(template, ServiceTemplate::Nfs | ServiceTemplate::Vm) {
            return Ok(TemplateOffers::default());
        }
        let of_server = async {
            let unit = self.unit_of_template(cluster, template, unit).await?;
            let programs = Programs { units: Vec::from_iter(unit.clone()), files: Vec::new() };
            let files = self.proposed_files(cluster, &ServiceName::parse(""), &programs).await?;
            Ok::<_, AppError>((unit, files))
        };
        let (of_server, running) = tokio::join!(Box::pin(of_server), Box::pin(self.running_servers(cluster)));
        let (unit, files) = of_server?;
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        let can_synchronize = snapshot.live().is_some_and(|status| status.has_state());
        Ok(TemplateOffers { unit, running, files: can_synchronize.then_some(files) })
    }

    async fn unit_of_template(
        &self,
        cluster: &Cluster,
        template: ServiceTemplate,
        unit: Option<&str>,
    ) -> Result<Option<String>, AppError> {
        if template.server().is_none() && unit.is_none() {
            return Ok(None);
        }
        let subject =
            InspectServer { server: template.server(), unit: unit.map(str::to_owned), ..InspectServer::default() };
        let reports = self.inspect_briefly(cluster, &subject, None).await?;
        Ok(reports.into_iter().find_map(|(_, facts)| Some(facts.program?.name)))
    }
}
