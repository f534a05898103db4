//! The steps that create a service from a template, and that start a service on a node for a rehearsal. A start has
//! succeeded when the client checks of the service pass.

use std::time::Duration;

use management::checks::Severity;
use management::servers::{InspectServer, ServerStep, Step as NodeStep};
use shared::conf::edit::{Edit, ServiceSpec};
use shared::ids::{NodeName, RequestId, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::status::{ClientCheckState, Command, ServiceStatus};
use shared::text::ServiceState;

use super::steps::wait_for;
use crate::app::resources::nodes_of;
use crate::app::tasks::{Input, input};
use crate::app::templates::{Creation, Finding, findings, with_service};
use crate::app::{App, AppError, conf};
use crate::clock::now_ms;
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::repo::requests::{RequestState, StoredRequest};
use crate::repo::tasks::{Step, StepKind, Task};
use crate::watcher::Snapshot;

/// A database may have to recover first.
const START_WAIT: Duration = Duration::from_secs(900);
/// The status can arrive after the result of a request.
const STATUS_WAIT: Duration = Duration::from_secs(3);
/// Three rounds of a client check: a server may need a moment after its start.
const ANSWER_WAIT: Duration = Duration::from_secs(30);

pub(super) async fn perform(app: &App, task: &Task, step: &Step) -> Result<Text, AppError> {
    let cluster = match task.cluster_id {
        Some(id) => app.repo.cluster(id).await?,
        None => None,
    };
    let cluster = cluster.ok_or_else(|| AppError::Conflict("luci no longer manages this cluster".into()))?;
    let node = app.repo.node(step.node).await?;
    let input = input(task)?;
    if let Input::CreateService(creation) = &input
        && let Some(database) = creation.database.as_ref().filter(|_| step.step != StepKind::ServiceStart)
    {
        return Box::pin(super::databases::perform(app, (task, step), &cluster, database, node)).await;
    }
    match (input, step.step, node) {
        (Input::CreateService(creation), StepKind::ServiceSave, _) => {
            Box::pin(save(app, task, &cluster, &creation)).await
        }
        (Input::CreateService(creation), StepKind::ServiceStart, _) => {
            Box::pin(Start { app, cluster: &cluster, service: &creation.service.name, node: None }.run(task)).await
        }
        (Input::CreateService(creation), kind, Some(node)) => {
            Box::pin(prepare(app, &cluster, &creation, kind, &node)).await
        }
        (Input::Rehearse { service, .. }, _, Some(node)) => {
            Box::pin(Start { app, cluster: &cluster, service: &service, node: Some(&node.name) }.run(task)).await
        }
        _ => Err(AppError::Conflict("this node was removed from luci".into())),
    }
}

fn refuse(findings: impl IntoIterator<Item = Finding>) -> Result<(), AppError> {
    match findings.into_iter().find(|finding| finding.severity == Severity::Error) {
        Some(Finding { text, remedy, .. }) => Err(AppError::Conflict(Text::sentences([text, remedy]))),
        None => Ok(()),
    }
}

/// A task can be retried long after its review, when another service has taken the unit or the disk.
async fn refuse_conflicts(app: &App, cluster: &Cluster, service: &ServiceSpec) -> Result<(), AppError> {
    let conf = with_service(&app.current_conf(cluster).await?.stored.text, service)?;
    refuse(findings::of_services(&conf, &service.name))
}

async fn prepare(
    app: &App,
    cluster: &Cluster,
    creation: &Creation,
    kind: StepKind,
    node: &Node,
) -> Result<Text, AppError> {
    refuse_conflicts(app, cluster, &creation.service).await?;
    let step = match kind {
        StepKind::ServerStop => NodeStep::Stop,
        StepKind::ServerData => NodeStep::Data,
        _ => NodeStep::Configure,
    };
    if let (NodeStep::Data, Some(device)) = (step, &creation.setup.device) {
        let disk = InspectServer { device: Some(device.clone()), ..InspectServer::default() };
        let mut reports = app.inspect_servers(cluster, &disk, &[]).await?;
        // The node checks itself, after it has removed what an interrupted step has left.
        reports.retain(|report| report.row != node.id);
        refuse(findings::disk_in_use(device, &reports))?;
    }
    Ok(app.clients.paired(node)?.server_step(&ServerStep { step, setup: creation.setup.clone() }).await?.text)
}

async fn save(app: &App, task: &Task, cluster: &Cluster, creation: &Creation) -> Result<Text, AppError> {
    let service = &creation.service;
    if ServiceSpec::read(&app.current_conf(cluster).await?.loaded.document, &service.name).as_ref() == Some(service) {
        return Ok("no configuration change needed".into());
    }
    refuse_conflicts(app, cluster, service).await?;
    // Blank disks cannot be told apart, so they are compared when one has its file system.
    if let Some(device) = creation.setup.device.as_ref().filter(|_| creation.setup.format) {
        let disk = InspectServer { device: Some(device.clone()), ..InspectServer::default() };
        let conf = with_service(&app.current_conf(cluster).await?.stored.text, service)?;
        let hosts = nodes_of(&conf, std::slice::from_ref(&service.name));
        refuse(findings::unshared_disk(device, &app.inspect_servers(cluster, &disk, &hosts).await?))?;
    }
    let edits = [Edit::AddService { service: service.clone() }];
    let version = conf::add_service(app, cluster, &task.user_name, &service.name, &edits).await?;
    Ok(sentence!("configuration version {version} saved on all members", version).into())
}

fn status_of<'a>(snapshot: &'a Snapshot, service: &ServiceName) -> Option<&'a ServiceStatus> {
    snapshot.live()?.service(service)
}

/// Whether the service stays in its state without a request. A new service is stopped for a moment before it starts.
fn is_settled(own: &ServiceStatus) -> bool {
    own.request.is_none()
        && match own.state {
            ServiceState::Started | ServiceState::Disabled | ServiceState::Failed => true,
            ServiceState::Stopped => own.failure.is_some() || own.waits_for.is_some() || own.last_owner.is_some(),
            _ => false,
        }
}

/// A service that is to run on this node, or on any.
struct Start<'a> {
    app: &'a App,
    cluster: &'a Cluster,
    service: &'a ServiceName,
    node: Option<&'a NodeName>,
}

impl Start<'_> {
    fn is_there(&self, own: &ServiceStatus) -> bool {
        own.state == ServiceState::Started && self.node.is_none_or(|node| own.owner.as_ref() == Some(node))
    }

    /// The status of the service once it passes the test; `None` after the timeout.
    async fn until(&self, limit: Duration, test: impl Fn(&ServiceStatus) -> bool + Sync) -> Option<ServiceStatus> {
        let passes = |snapshot: &Snapshot| status_of(snapshot, self.service).is_some_and(&test);
        let snapshot = wait_for(self.app, self.cluster.id, limit, passes).await?;
        status_of(&snapshot, self.service).cloned()
    }

    async fn run(self, task: &Task) -> Result<Text, AppError> {
        let name = self.service.bare();
        if self.until(ANSWER_WAIT, |_| true).await.is_none() {
            return Err(AppError::Conflict(
                sentence!("the cluster is not running, or has no service {name}", name).into(),
            ));
        }
        let slow = || {
            let text = sentence!("{name} did not start within {seconds} s", name, seconds = START_WAIT.as_secs());
            AppError::Conflict(text.into())
        };
        let own = self.until(START_WAIT, is_settled).await.ok_or_else(slow)?;
        if !self.is_there(&own) {
            let (service, node) = (self.service.clone(), self.node.cloned());
            let command = match own.state {
                ServiceState::Started => Command::Relocate { service, to: node },
                _ => Command::Enable { service, on: node, by_domain: self.node.is_none() },
            };
            let request = tokio::time::timeout(START_WAIT, self.request(task, command)).await.map_err(|_| slow())??;
            let limit = if request.state == RequestState::Done { ANSWER_WAIT } else { STATUS_WAIT };
            if self.until(limit, |own| self.is_there(own)).await.is_none() {
                let cause = request.text.unwrap_or_default();
                return Err(AppError::Conflict(sentence!("{name} did not start: {cause}", name, cause).into()));
            }
        }
        self.answer().await
    }

    /// Sends a request and waits for its result. Each attempt of a step has its own.
    async fn request(&self, task: &Task, command: Command) -> Result<StoredRequest, AppError> {
        let gone = || AppError::Conflict("luci no longer manages this cluster".into());
        let mut changes = self.app.watchers.subscribe(self.cluster.id).ok_or_else(gone)?;
        let word = format!("start-{}", now_ms());
        self.app.request_of_task(task, self.cluster.id, &word, command).await?;
        let id = RequestId(format!("{}-{word}", task.id));
        loop {
            let request = self.app.repo.request(&id).await?.ok_or_else(gone)?;
            if !matches!(request.state, RequestState::Sending | RequestState::Accepted) {
                return Ok(request);
            }
            changes.changed().await.map_err(|_| gone())?;
        }
    }

    async fn answer(&self) -> Result<Text, AppError> {
        let passes = |own: &ServiceStatus| {
            self.is_there(own) && own.checks.iter().all(|check| check.state == ClientCheckState::Passed)
        };
        if let Some(own) = self.until(ANSWER_WAIT, passes).await {
            let node = own.owner.as_ref().map_or("", |node| node.as_str());
            return Ok(match own.checks.first() {
                Some(check) => sentence!("a client got an answer from {target} on {node}", target = check.target, node),
                None => sentence!("started on {node}; without a client check, no client was tested", node),
            }
            .into());
        }
        let snapshot = self.app.watchers.snapshot_or_unknown(self.cluster);
        let own = status_of(&snapshot, self.service);
        let failed = own.into_iter().flat_map(|own| &own.checks).find_map(|it| Some((&it.target, it.cause.as_ref()?)));
        let text = match (failed, own.and_then(|own| own.failure.as_ref())) {
            (Some((target, cause)), _) => sentence!("the client check of {target} fails: {cause}", target, cause),
            (None, Some(failure)) => {
                sentence!("{name} did not start: {cause}", name = self.service.bare(), cause = failure.sentence())
            }
            (None, None) => {
                sentence!("the client check had no result within {seconds} s", seconds = ANSWER_WAIT.as_secs())
            }
        };
        Err(AppError::Conflict(text.into()))
    }
}
