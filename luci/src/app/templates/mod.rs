//! Service templates: checks every node, and starts the task that prepares the nodes and creates the service. Also
//! starts rehearsals. `tasks` runs both. A generated password is stored only on the nodes.

mod cloud;
pub(crate) mod findings;
mod programs;
mod review;
mod wanted;

use futures_util::future::join_all;
use management::api::Secret;
use management::servers::{InspectServer, Server};
use schemars::JsonSchema;
use serde::Serialize;
use shared::conf::edit::{self, Edit, ResourceSpec, ServiceSpec};
use shared::conf::model::Conf;
use shared::conf::{self, Document, client_check};
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::status::Membership;
use shared::text::ServiceState;

use self::findings::Report;
use super::conf::{Changed, refused};
use super::drafts::Base;
use super::resources::{Sketch, nodes_of};
use super::tasks::{Input, Plan, input};
use super::{App, AppError, FieldError, Who};
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::repo::tasks::TaskKind;
use crate::ricci_client::RicciError;

pub use cloud::Cloud;
pub use findings::Finding;
pub use review::{Creation, Review};
pub use wanted::{ServiceTemplate, Wanted};

/// The result of submitting a template.
#[derive(Debug)]
pub enum Created {
    /// Nothing was changed: the review has errors, or it was not accepted.
    Review(Box<Review>),
    /// The service needed no task: it is a virtual machine, or was added to a draft.
    Saved(ServiceName, Changed),
    Task(String, Box<Review>),
}

/// How a form was submitted.
#[derive(Debug, Clone, Copy)]
pub struct Submitted<'a> {
    pub base: Base,
    /// The digest of the review that the administrator has accepted.
    pub accepted: &'a str,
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

/// The configuration with the service added; fails if that causes errors.
pub(crate) fn with_service(text: &str, service: &ServiceSpec) -> Result<Conf, AppError> {
    let mut document = Document::parse(text).0;
    edit::apply(&mut document, &Edit::AddService { service: service.clone() }).map_err(refused)?;
    Ok(conf::load(&document.print()).accept_after(text).map_err(AppError::Findings)?.0)
}

/// The errors in the resources of a service, by the field of `Wanted` that caused them.
fn faults(resources: &[ResourceSpec]) -> Vec<FieldError> {
    let mut all = Vec::new();
    for spec in resources.iter().filter(|spec| spec.kind != client_check::ELEMENT) {
        let sketch = Sketch { kind: &spec.kind, attributes: &spec.attributes, actions: &[], is_reference: false };
        let own = sketch.faults(None).into_iter();
        all.extend(own.map(|fault| FieldError::new(fault.field.trim_start_matches("a-"), fault.text)));
        all.extend(faults(&spec.children));
    }
    all
}

fn check_entries(wanted: &Wanted, service: &ServiceSpec) -> Result<(), AppError> {
    let mut fields = faults(&service.resources);
    fields.extend(cloud::faults(wanted));
    if wanted.template == ServiceTemplate::Nfs {
        let needed = [("device", &wanted.device), ("address", &wanted.address)];
        let missing = needed.into_iter().filter(|(_, value)| value.is_none());
        fields.extend(
            missing.map(|(parameter, _)| FieldError::new(parameter, sentence!("{parameter} is required", parameter))),
        );
    }
    if wanted.mountpoint.is_some() && wanted.device.is_none() && wanted.template != ServiceTemplate::Samba {
        fields.push(FieldError::new("device", sentence!("{parameter} is required", parameter = "device")));
    }
    if fields.is_empty() { Ok(()) } else { Err(AppError::Invalid { fields }) }
}

impl App {
    /// The reports of all nodes. `hosts`: those that can run the service; the others report only the disk.
    pub(crate) async fn inspect_servers(
        &self,
        cluster: &Cluster,
        subject: &InspectServer,
        hosts: &[NodeName],
    ) -> Result<Vec<Report>, AppError> {
        let disk = InspectServer { device: subject.device.clone(), ..InspectServer::default() };
        let mut nodes = self.repo.nodes_of(cluster.id).await?;
        nodes.retain(|node| subject.device.is_some() || hosts.contains(&node.name));
        let asked = nodes.into_iter().map(|node| {
            let may_run = hosts.contains(&node.name);
            self.report_of(node, if may_run { subject } else { &disk }, may_run)
        });
        Ok(join_all(asked).await)
    }

    async fn report_of(&self, node: Node, subject: &InspectServer, may_run: bool) -> Report {
        let facts = async { self.clients.paired(&node)?.inspect_server(subject).await }.await;
        Report { row: node.id, facts: facts.map_err(|error: RicciError| error.text()), node: node.name, may_run }
    }

    /// Checks a new service against the nodes and the configuration `text`. Changes nothing.
    async fn review_against(&self, cluster: &Cluster, wanted: &Wanted, text: &str) -> Result<Review, AppError> {
        let assumed = wanted.service(&wanted.assumed());
        check_entries(wanted, &assumed)?;
        let hosts = nodes_of(&with_service(text, &assumed)?, std::slice::from_ref(&assumed.name));
        if let Some(node) = wanted.source.as_ref().filter(|node| !hosts.contains(node)) {
            return Err(AppError::field("source", sentence!("the service cannot run on {node}", node)));
        }
        let subject = InspectServer {
            server: wanted.template.server(),
            unit: wanted.unit.clone().filter(|_| wanted.template != ServiceTemplate::Script),
            script: wanted.file.clone(),
            port: wanted.port,
            address: wanted.ip(),
            device: wanted.device.clone(),
            mountpoint: match wanted.template.server() {
                None | Some(Server::Nfs | Server::Samba) => Some(wanted.assumed().mountpoint),
                Some(_) => wanted.mountpoint.clone(),
            },
        };
        let reports = match wanted.template {
            ServiceTemplate::Vm => Vec::new(),
            _ => self.inspect_servers(cluster, &subject, &hosts).await?,
        };
        let mut review = review::review(wanted, &reports);
        if !review.has_errors() {
            check_entries(wanted, &review.creation.service)?;
            let conf = with_service(text, &review.creation.service)?;
            review.add(findings::of_services(&conf, &assumed.name));
        }
        Ok(review)
    }

    /// Checks a new service on all nodes. Changes nothing.
    pub async fn review_service(&self, cluster: &Cluster, wanted: Wanted) -> Result<Review, AppError> {
        let current = self.current_conf(cluster).await?;
        Box::pin(self.review_against(cluster, &wanted.trimmed(), &current.stored.text)).await
    }

    /// Checks a new service on all nodes and creates it. A service that needs changes on the nodes cannot wait in a
    /// draft.
    pub async fn create_service(
        &self,
        who: &Who,
        cluster: &Cluster,
        wanted: Wanted,
        form: Option<Submitted<'_>>,
    ) -> Result<Created, AppError> {
        let wanted = wanted.trimmed();
        let current = self.current_conf(cluster).await?.stored;
        let has_draft = form.is_some() && self.repo.draft(cluster.id, who.id).await?.is_some();
        let working = if has_draft { self.working_conf(who, cluster).await? } else { None };
        let review =
            Box::pin(self.review_against(cluster, &wanted, &working.as_ref().unwrap_or(&current).text)).await?;
        let is_accepted = wanted.accept || form.is_some_and(|form| form.accepted == review.digest());
        if review.has_errors() || !(review.is_clean() || is_accepted) {
            return Ok(Created::Review(Box::new(review)));
        }
        let service = review.creation.service.clone();
        let needs_no_task = |base: &Base| has_draft || base.to_draft || wanted.template == ServiceTemplate::Vm;
        if let Some(base) = form.map(|form| form.base).filter(|it| needs_no_task(it) && review.corrections.is_empty()) {
            let (name, message) = (service.name.clone(), sentence!("{subject} added", subject = service.name));
            let done =
                self.change_conf(who, cluster, base, message, |_| Ok(vec![Edit::AddService { service }])).await?;
            return Ok(Created::Saved(name, done));
        }
        with_service(&current.text, &service)?;
        let task = Box::pin(self.begin_creation(who, cluster, &review)).await?;
        Ok(Created::Task(task, Box::new(review)))
    }

    async fn begin_creation(&self, who: &Who, cluster: &Cluster, review: &Review) -> Result<String, AppError> {
        // Two tasks that were checked against the same configuration could take the same disk.
        let lock = self.conf_lock.of(cluster.id);
        let _one_at_a_time = lock.lock().await;
        self.refuse_second_task(cluster, TaskKind::CreateService).await?;
        let creation = review.creation.clone();
        let detail = Text::clauses(review.corrections.iter().cloned());
        self.audit(who, Some(&cluster.name), "create-service", creation.service.name.as_str(), detail, "accepted")
            .await?;
        if let Some(account) = &creation.setup.account {
            let secret = Secret { value: uuid::Uuid::new_v4().simple().to_string() };
            let prepares = |node: &Node| creation.stages.iter().any(|(_, rows)| rows.contains(&node.id));
            for node in self.repo.nodes_of(cluster.id).await? {
                let stored = async { self.clients.paired(&node)?.put_secret(&account.secret, &secret).await }.await;
                // The other nodes need it only for the client check, and luci copies it to them later.
                if prepares(&node) {
                    stored?;
                }
            }
        }
        let input = Input::CreateService(Box::new(creation));
        self.begin(who, Plan { kind: TaskKind::CreateService, cluster: Some(cluster.id), input }, Vec::new()).await
    }

    pub(super) async fn refuse_second_task(&self, cluster: &Cluster, kind: TaskKind) -> Result<(), AppError> {
        let running = self.repo.running_tasks().await?;
        if running.iter().any(|task| task.kind == kind && task.cluster_id == Some(cluster.id)) {
            return Err(AppError::Conflict("a task of this type is still running; wait until it ends".into()));
        }
        Ok(())
    }

    /// The login that a task has created, read from a node.
    pub async fn service_login(&self, who: &Who, task: &str) -> Result<ServiceLogin, AppError> {
        let missing = || AppError::NoSuch { what: "task", name: task.to_owned() };
        let stored = self.repo.task(task).await?.ok_or_else(missing)?;
        let none = || AppError::Conflict("this task has not generated a password".into());
        let (Input::CreateService(creation), Some(cluster)) = (input(&stored)?, stored.cluster_id) else {
            return Err(none());
        };
        let account = creation.setup.account.as_ref().ok_or_else(none)?;
        let mut last = none();
        for ricci in self.members(cluster).await? {
            match ricci.secret(&account.secret).await {
                Ok(Secret { value }) => {
                    self.audit_task(who, "show-password", task).await?;
                    let user = Some(account.user.clone()).filter(|_| creation.setup.server != Some(Server::Redis));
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
        let missing = || AppError::NoSuch { what: "service", name: name.bare().to_owned() };
        let conf = self.known_conf(cluster.id).await?.ok_or_else(missing)?;
        let service = conf.service(name).ok_or_else(missing)?;
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        let running = snapshot.live().and_then(|status| {
            let own = status.service(name).filter(|own| own.state == ServiceState::Started && !own.frozen)?;
            Some((status, own.owner.clone()?))
        });
        let Some((status, owner)) = running else {
            return Err(AppError::Conflict(
                "only a service that runs on one node and is not frozen can be rehearsed".into(),
            ));
        };
        let mut nodes: Vec<NodeName> = match service.domain.as_ref().and_then(|domain| conf.domain(domain)) {
            Some(domain) => domain.nodes.iter().map(|(node, _)| node.clone()).collect(),
            None => conf.nodes.iter().map(|node| node.name.clone()).collect(),
        };
        nodes.retain(|node| *node != owner);
        let is_ready = |node: &NodeName| {
            status.node(node).is_some_and(|node| node.online && node.member == Membership::Member && !node.standby)
        };
        let (mut ready, absent): (Vec<_>, Vec<_>) = nodes.into_iter().partition(is_ready);
        if ready.is_empty() {
            return Err(AppError::Conflict("no other node of the failover domain is available".into()));
        }
        ready.push(owner);
        Ok((ready, absent))
    }

    /// Starts a service on each node of its failover domain in turn. Returns the ID of the task.
    pub async fn rehearse(&self, who: &Who, cluster: &Cluster, service: &ServiceName) -> Result<String, AppError> {
        let (names, _) = self.rehearsal_nodes(cluster, service).await?;
        self.refuse_second_task(cluster, TaskKind::Rehearse).await?;
        let rows = self.repo.nodes_of(cluster.id).await?;
        let nodes = names.iter().filter_map(|name| rows.iter().find(|row| row.name == *name)).map(|row| row.id);
        let input = Input::Rehearse { service: service.clone(), nodes: nodes.collect() };
        self.audit(who, Some(&cluster.name), "rehearse", service.as_str(), "", "accepted").await?;
        self.begin(who, Plan { kind: TaskKind::Rehearse, cluster: Some(cluster.id), input }, Vec::new()).await
    }
}
