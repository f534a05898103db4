//! Replicated folders and Compose applications: starts their tasks after a review, and asks the owner about the
//! containers.

use std::time::Duration;

use management::setup::applications::{ContainerStatus, ImageSource, NewApplication};
use management::setup::folders::NewFolder;
use management::setup::review::Review;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use procedures::Plan;
use procedures::applications::adopt::AddApplication;
use procedures::applications::remove::RemoveApplication;
use procedures::applications::update::UpdateApplication;
use procedures::folders::add::AddFolder;
use procedures::folders::grow::GrowFolder;
use procedures::folders::remove::RemoveFolder;
use procedures::service_files::{FileChoice, SyncFiles};

use super::databases::AcceptedReview;
use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;

/// A change that is reviewed first.
#[derive(Debug, Clone)]
pub enum ReviewedChange {
    AddApplication(NewApplication),
    /// With the project, which may be empty.
    UpdateApplication(ServiceName, String, ImageSource),
    RemoveApplication(ServiceName, String),
    AddFolder(NewFolder),
    SyncFiles(ServiceName, FileChoice),
    GrowFolder {
        name: String,
        size: String,
    },
    RemoveFolder {
        name: String,
    },
}

impl ReviewedChange {
    /// The action and the object in the audit log.
    fn audited(&self) -> (&'static str, &str) {
        match self {
            Self::AddApplication(entries) => ("add-application", &entries.name),
            Self::UpdateApplication(service, ..) => ("update-application", service.as_str()),
            Self::RemoveApplication(service, _) => ("remove-application", service.as_str()),
            Self::AddFolder(entries) => ("add-folder", &entries.name),
            Self::GrowFolder { name, .. } => ("grow-folder", name),
            Self::SyncFiles(service, _) => ("sync-files", service.as_str()),
            Self::RemoveFolder { name } => ("remove-folder", name),
        }
    }
}

impl App {
    async fn plan_reviewed(
        &self,
        cluster: &Cluster,
        change: &ReviewedChange,
    ) -> Result<(Review, Option<Plan>), AppError> {
        fn any((review, plan): (Review, Option<impl Into<Plan>>)) -> (Review, Option<Plan>) {
            (review, plan.map(Into::into))
        }
        let nodes = self.reach(cluster);
        Ok(match change {
            ReviewedChange::AddApplication(entries) => any(Box::pin(AddApplication::plan(&nodes, entries)).await?),
            ReviewedChange::UpdateApplication(service, project, images) => {
                let (review, update) = UpdateApplication::plan_project(&nodes, service, project, *images).await?;
                (review, Some(update.into()))
            }
            ReviewedChange::RemoveApplication(service, project) => {
                any(Box::pin(RemoveApplication::plan(&nodes, service, project)).await?)
            }
            ReviewedChange::AddFolder(entries) => any(Box::pin(AddFolder::plan(&nodes, entries)).await?),
            ReviewedChange::GrowFolder { name, size } => any(Box::pin(GrowFolder::plan(&nodes, name, size)).await?),
            ReviewedChange::SyncFiles(service, choice) => {
                any(Box::pin(SyncFiles::plan(&nodes, service, choice)).await?)
            }
            ReviewedChange::RemoveFolder { name } => any(Box::pin(RemoveFolder::plan(&nodes, name)).await?),
        })
    }

    /// Checks a change on its nodes. If the review is accepted, starts the task and also returns its ID.
    pub async fn start_reviewed(
        &self,
        who: &Principal,
        cluster: &Cluster,
        change: &ReviewedChange,
        accepted: AcceptedReview<'_>,
    ) -> Result<(Review, Option<String>), AppError> {
        let (review, plan) = Box::pin(self.plan_reviewed(cluster, change)).await?;
        if let Some(Plan::Application(application)) = &plan {
            let text = self.current_conf(cluster).await?.stored.text;
            Box::pin(self.refuse_used_addresses(cluster, &text, &application.edits(&text)?)).await?;
        }
        let Some(plan) = plan.filter(|_| accepted.covers(&review)) else { return Ok((review, None)) };
        let (action, object) = change.audited();
        let detail = Text::clauses(review.changes.iter().cloned());
        let task = self.start(who, cluster, Start::new(plan, action, object, detail)).await?;
        Ok((review, Some(task)))
    }

    /// The containers on the owner of a service; `None` if it has no owner. `log`: the container whose log is wanted.
    pub async fn containers(
        &self,
        cluster: &Cluster,
        service: &ServiceName,
        log: Option<&str>,
        limit: Duration,
    ) -> Result<Option<(NodeName, Vec<ContainerStatus>)>, AppError> {
        let Some(owner) = self.primary_of(cluster, service) else { return Ok(None) };
        let call = log.into_iter().fold(calls::CONTAINERS.of(service.as_str()), |call, name| call.with("log", name));
        let ricci = self.clients.paired(&self.node(cluster, owner.as_str()).await?)?;
        let late = |_| AppError::Conflict(sentence!("{node} does not respond", node = owner).into());
        let containers = tokio::time::timeout(limit, ricci.call(call, &())).await.map_err(late)??;
        Ok(Some((owner, containers)))
    }

    /// One container on the owner of a service, with the end of its log.
    pub async fn container_log(
        &self,
        cluster: &Cluster,
        service: &ServiceName,
        name: &str,
    ) -> Result<(NodeName, ContainerStatus), AppError> {
        let all = self.containers(cluster, service, Some(name), Duration::from_secs(20)).await?;
        let found = all.and_then(|(node, all)| Some((node, all.into_iter().find(|it| it.name == name)?)));
        found.ok_or_else(|| AppError::NoSuch { what: "container", name: name.to_owned() })
    }
}
