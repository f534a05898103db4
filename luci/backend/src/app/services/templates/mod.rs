//! Service templates: starts the task that prepares the nodes and creates the service, and reads the password that it
//! has generated. Also starts rehearsals.

mod offers;
mod programs;

use management::wire::api::Secret;
use management::wire::servers::{Account, Server};
use model::conf::Document;
use model::conf::edit::{Edit, apply_all};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use procedures::Plan;
use procedures::drills::rehearsal::Rehearsal;
use procedures::templates::{review, running_servers, with_service};
use schemars::JsonSchema;
use serde::Serialize;

use crate::app::configuration::conf::{ChangeOutcome, refused};
use crate::app::configuration::form_base::EditBase;
use crate::app::tasks::inputs::outline;
use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal, errors_of};
use crate::repo::clusters::Cluster;

pub use offers::TemplateOffers;
pub use procedures::templates::{Cloud, Finding, Review, RunningServers, ServiceFromTemplate, ServiceTemplate};
pub use programs::ProgramPresence;

/// A user waits for the form.
const LIST_WAIT: std::time::Duration = std::time::Duration::from_secs(10);

/// The result of submitting a template.
#[derive(Debug)]
pub enum TemplateOutcome {
    /// Nothing was changed: the review has errors, or it was not accepted.
    Review(Box<Review>),
    /// The service needed no task: it is a virtual machine, or was added to a draft.
    Saved(ServiceName, ChangeOutcome),
    Task(String, Box<Review>),
}

/// How a form was submitted.
#[derive(Debug, Clone, Copy)]
pub struct TemplateSubmission<'a> {
    pub base: EditBase,
    /// The digest of the review that the administrator has accepted.
    pub accepted: &'a str,
    /// Show the review even if it has nothing to accept.
    pub wants_preview: bool,
}

/// The login that a template has created.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ServiceLogin")]
pub struct ServiceLogin {
    /// `null` for Redis. A database has the same name.
    pub user: Option<String>,
    pub password: String,
    /// The file that holds the password on each node.
    pub file: String,
}

/// The account whose password a task generates, and its server.
pub fn account_of(plan: &Plan) -> Option<(&Account, Option<Server>)> {
    match plan {
        Plan::Template(creation) => Some((creation.setup.account.as_ref()?, creation.setup.server)),
        Plan::Database(database) => Some((&database.creation.account, Some(database.creation.query.server))),
        _ => None,
    }
}

impl App {
    /// The servers that a template could protect. The form also works without them.
    pub async fn running_servers(&self, cluster: &Cluster) -> RunningServers {
        let reach = self.reach(cluster);
        let current = self.current_conf(cluster).await;
        let text = current.map(|current| current.stored.text).unwrap_or_default();
        let found = tokio::time::timeout(LIST_WAIT, Box::pin(running_servers(&reach, &text))).await;
        let gaps = vec![
            "Cannot list the server programs running on all nodes. Enter the name of the systemd unit manually.".into(),
        ];
        found.ok().and_then(Result::ok).unwrap_or(RunningServers { servers: Vec::new(), gaps })
    }

    /// Checks a new service on all nodes. Changes nothing.
    pub async fn review_service(&self, cluster: &Cluster, wanted: ServiceFromTemplate) -> Result<Review, AppError> {
        let current = self.current_conf(cluster).await?;
        Ok(Box::pin(review(&self.reach(cluster), &wanted.trimmed(), &current.stored.text)).await?)
    }

    /// Checks a new service on all nodes and creates it. A service that needs changes on the nodes cannot wait in a
    /// draft.
    pub async fn create_service(
        &self,
        who: &Principal,
        cluster: &Cluster,
        wanted: ServiceFromTemplate,
        form: Option<TemplateSubmission<'_>>,
    ) -> Result<TemplateOutcome, AppError> {
        let wanted = wanted.trimmed();
        let current = self.current_conf(cluster).await?.stored;
        let has_draft = form.is_some() && self.repo.draft(cluster.id, who.id).await?.is_some();
        let working = if has_draft { self.working_conf(who, cluster).await? } else { None };
        let review =
            Box::pin(review(&self.reach(cluster), &wanted, &working.as_ref().unwrap_or(&current).text)).await?;
        let is_accepted = wanted.accept || form.is_some_and(|form| form.accepted == review.digest());
        if form.is_some() && !review.has_errors() {
            let text = &working.as_ref().unwrap_or(&current).text;
            self.refuse_used_addresses(cluster, text, &review.creation.edits(text)).await?;
        }
        let needs_no_preview = review.is_clean() && !form.is_some_and(|form| form.wants_preview);
        if review.has_errors() || !(needs_no_preview || is_accepted) {
            return Ok(TemplateOutcome::Review(Box::new(review)));
        }
        let service = review.creation.service.clone();
        let needs_no_task = |base: &EditBase| has_draft || base.to_draft || wanted.template == ServiceTemplate::Vm;
        if let Some(base) = form.map(|form| form.base).filter(|it| needs_no_task(it) && review.corrections.is_empty()) {
            let name = service.name.clone();
            let message = sentence!("{subject} added", subject = service.name);
            let done =
                self.change_conf(who, cluster, base, message, |_| Ok(vec![Edit::AddService { service }])).await?;
            return Ok(TemplateOutcome::Saved(name, done));
        }
        with_service(&current.text, &service)?;
        let detail = Text::clauses(review.corrections.iter().cloned());
        let start = Start::new(review.creation.clone(), "create-service", service.name.as_str(), detail);
        Ok(TemplateOutcome::Task(self.start(who, cluster, start).await?, Box::new(review)))
    }

    /// The task that saves these edits would otherwise fail only after it has prepared the nodes.
    pub(in crate::app) async fn refuse_used_addresses(
        &self,
        cluster: &Cluster,
        text: &str,
        edits: &[Edit],
    ) -> Result<(), AppError> {
        let mut document = Document::parse(text).0;
        apply_all(&mut document, edits).map_err(|(_, error)| refused(error))?;
        let findings = Box::pin(self.objections(cluster, document.print())).await;
        let used = errors_of(&findings).find(|it| ["address-in-use", "address-taken"].contains(&it.rule.as_str()));
        let explain = |it: &model::conf::Finding| sentence!("{text}. {^hint}", text = it.text, hint = it.hint);
        used.map_or(Ok(()), |finding| Err(AppError::field("address", explain(finding))))
    }

    /// The login that a task has created, read from a node.
    pub async fn service_login(&self, who: &Principal, task: &str) -> Result<ServiceLogin, AppError> {
        let stored = self.stored_task(task).await?;
        let none = || AppError::Conflict("this task has not generated a password".into());
        let (plan, cluster) = outline(&stored).zip(stored.cluster_id).ok_or_else(none)?;
        let (account, server) = account_of(&plan).ok_or_else(none)?;
        let mut last = none();
        for ricci in self.members(cluster).await? {
            match ricci.call(calls::SECRET.of(&account.secret), &()).await {
                Ok(Secret { value }) => {
                    self.audit_task(who, "show-password", task).await?;
                    let user = (server != Some(Server::Redis)).then(|| account.user.clone());
                    return Ok(ServiceLogin {
                        user,
                        password: value,
                        file: format!("/etc/cluster/secrets/{}", account.secret),
                    });
                }
                Err(error) => last = error.into(),
            }
        }
        Err(last)
    }

    /// The nodes of a rehearsal in their order, which ends with the owner; and those that are left out because they are
    /// offline or in standby.
    pub async fn rehearsal_nodes(
        &self,
        cluster: &Cluster,
        name: &ServiceName,
    ) -> Result<(Vec<NodeName>, Vec<NodeName>), AppError> {
        let (rehearsal, absent) = Rehearsal::plan(&self.reach(cluster), name).await?;
        Ok((rehearsal.nodes, absent))
    }

    /// Starts a service on each node of its failover domain in turn. Returns the ID of the task.
    pub async fn rehearse(
        &self,
        who: &Principal,
        cluster: &Cluster,
        service: &ServiceName,
    ) -> Result<String, AppError> {
        let (rehearsal, _) = Rehearsal::plan(&self.reach(cluster), service).await?;
        self.start(who, cluster, Start::new(rehearsal, "rehearse", service.as_str(), "")).await
    }
}
