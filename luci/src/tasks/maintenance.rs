//! The steps of a rolling maintenance on one node: standby, package update, reboot, health, return. Each step can be
//! repeated, and none disturbs a node unless the rest of the cluster is healthy at that moment.

use std::time::Duration;

use management::api::{HostOperation, HostOperationKind, NodeReport, StartCluster};
use management::packages::{PackageUpdate, PackageUpdateState, UpdatePackages};
use shared::ids::{BootId, NodeName};
use shared::sentence;
use shared::sentence::Text;
use shared::status::{ClientCheckState, ClusterStatus, Command, Membership, NodeStatus, ReadyState, ServiceStatus};
use shared::text::ServiceState;
use tokio::time::{Instant, sleep};

use super::steps::wait_for;
use crate::app::maintenance::failure;
use crate::app::{App, AppError};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::maintenance::NodeBefore;
use crate::repo::nodes::Node;
use crate::repo::tasks::{Step, StepKind, StepState, Task};
use crate::watcher::Snapshot;

/// How long a step waits for a healthy cluster before it begins. luci may have just started.
const READY_WAIT: Duration = Duration::from_secs(30);
/// Timeout for moving services; a database can be slow to stop.
const MOVE_WAIT: Duration = Duration::from_secs(600);
const UPDATE_WAIT: Duration = Duration::from_secs(3600);
/// Allows for the memory test of large servers at boot.
const BOOT_WAIT: Duration = Duration::from_secs(1800);
const JOIN_WAIT: Duration = Duration::from_secs(300);
/// Services begin to return just after the standby has ended, so the cluster must stay healthy for this long.
const STEADY: Duration = Duration::from_secs(2);
/// Polling interval of ricci, which does not report an update or a boot by itself.
const POLL: Duration = Duration::from_secs(1);

/// One step on one node.
struct Turn<'a> {
    app: &'a App,
    task: &'a Task,
    /// As it was stored before this attempt.
    step: &'a Step,
    cluster: Cluster,
    node: &'a Node,
}

/// What the state of the cluster lacks; `None` if a wait is over.
type Lack = Option<Text>;

/// Whether the task ends before this stage because an administrator has stopped it.
pub(super) async fn is_stopped(app: &App, task: &Task, stage: &[Step]) -> Result<bool, AppError> {
    let Some(step) = stage.iter().find(|step| step.step == StepKind::Standby) else { return Ok(false) };
    Ok(app.repo.is_stop_requested(&task.id).await? && app.repo.node_before(&task.id, step.node).await?.is_none())
}

pub(super) async fn perform(app: &App, task: &Task, step: &Step, node: &Node) -> Result<Text, AppError> {
    let cluster = match task.cluster_id {
        Some(id) => app.repo.cluster(id).await?,
        None => None,
    };
    let cluster = cluster.ok_or_else(|| AppError::Conflict("luci no longer manages this cluster".into()))?;
    let turn = Turn { app, task, step, cluster, node };
    match step.step {
        StepKind::Standby => turn.standby().await,
        StepKind::UpdatePackages => turn.update().await,
        StepKind::Reboot => turn.reboot().await,
        StepKind::Healthy => turn.healthy().await,
        _ => turn.end_standby().await,
    }
}

impl Turn<'_> {
    async fn standby(&self) -> Result<Text, AppError> {
        let name = &self.node.name;
        let own = self.wait(READY_WAIT, |_, _| None).await?;
        if !own.standby {
            self.refuse_obstacle().await?;
        }
        if self.app.repo.node_before(&self.task.id, self.node.id).await?.is_none() {
            let fenced_at = own.last_fenced.as_ref().map(|fenced| fenced.at);
            self.save(&NodeBefore { standby: own.standby, fenced_at, boot_id: None }).await?;
        }
        if !own.standby {
            self.request(Command::Standby { node: name.clone() }).await?;
        }
        self.wait(MOVE_WAIT, not_drained).await?;
        Ok("in standby, no services running".into())
    }

    async fn update(&self) -> Result<Text, AppError> {
        let node = &self.node.name;
        let ricci = self.app.clients.paired(self.node)?;
        let id = self.task.id.clone();
        let until = Instant::now() + UPDATE_WAIT;
        // After a restart of luci, a failed update is a result. After Retry, it is repeated.
        let mut is_started = self.step.state == StepState::Running;
        loop {
            match ricci.packages().await.map(|packages| packages.update.filter(|update| update.id == id)) {
                Ok(Some(PackageUpdate { state: PackageUpdateState::Done, .. })) => return Ok("packages updated".into()),
                Ok(Some(PackageUpdate { state: PackageUpdateState::Running, .. })) => is_started = true,
                Ok(Some(failed)) if is_started => return Err(AppError::Conflict(update_failure(node, &failed))),
                Ok(_) => {
                    self.require_spare().await?;
                    ricci.update_packages(&UpdatePackages { id: id.clone() }).await?;
                    is_started = true;
                }
                // The update may restart ricci.
                Err(error) if is_started => tracing::debug!(%node, %error, "no response during the package update"),
                Err(error) => return Err(error.into()),
            }
            if Instant::now() > until {
                return Err(AppError::Unreachable(
                    sentence!(
                        "the package update on {node} did not finish within {minutes} minutes; see /var/log/cluster/package-update.log on the node",
                        node,
                        minutes = UPDATE_WAIT.as_secs() / 60
                    )
                    .into(),
                ));
            }
            sleep(POLL).await;
        }
    }

    async fn reboot(&self) -> Result<Text, AppError> {
        let name = &self.node.name;
        let ricci = self.app.clients.paired(self.node)?;
        let old = self.request_reboot().await?;
        let until = Instant::now() + BOOT_WAIT;
        while Instant::now() < until {
            if let Ok(report) = ricci.node_report().await {
                if report.boot_id != old {
                    return Ok("the node has rebooted".into());
                }
                if let Some(failure) = reboot_of(&report).and_then(|reboot| reboot.failure.as_ref()) {
                    return Err(AppError::Conflict(sentence!("cannot reboot {name}: {failure}", name, failure).into()));
                }
            }
            sleep(POLL).await;
        }
        let minutes = BOOT_WAIT.as_secs() / 60;
        let text =
            sentence!("{name} did not return within {minutes} minutes; power it on, then try again", name, minutes);
        Err(AppError::Unreachable(text.into()))
    }

    /// Reboots the node unless an earlier attempt has done so; returns the boot ID before the reboot.
    async fn request_reboot(&self) -> Result<BootId, AppError> {
        let ricci = self.app.clients.paired(self.node)?;
        let mut before = self.before().await?;
        let report = match (ricci.wait_node_report().await, &before.boot_id) {
            (Ok(report), Some(old)) if report.boot_id != *old => return Ok(old.clone()),
            (Ok(report), Some(old)) if reboot_of(&report).is_some_and(|reboot| reboot.ended_ms.is_none()) => {
                return Ok(old.clone());
            }
            (Err(_), Some(old)) => return Ok(old.clone()),
            (report, _) => report?,
        };
        self.require_spare().await?;
        before.boot_id = Some(report.boot_id.clone());
        self.save(&before).await?;
        ricci.reboot().await?;
        Ok(report.boot_id)
    }

    async fn healthy(&self) -> Result<Text, AppError> {
        let name = &self.node.name;
        let ricci = self.app.clients.paired(self.node)?;
        let report = ricci.wait_node_report().await?;
        if !report.rgmanager.running && !report.rgmanager.enabled_at_boot {
            ricci.start_cluster(&StartCluster { enable: false }).await?;
        }
        // The status may still be from before the reboot.
        let outdated = |_: &ClusterStatus, own: &NodeStatus| -> Lack {
            (own.boot_id.as_ref() != Some(&report.boot_id)).then(|| sentence!("{name} is joining", name).into())
        };
        let own = self.wait(JOIN_WAIT, outdated).await?;
        let before = self.before().await?;
        let fenced_at = own.last_fenced.as_ref().map(|fenced| fenced.at);
        if fenced_at.is_some() && fenced_at != before.fenced_at {
            // Reported once: Retry continues.
            self.save(&NodeBefore { fenced_at, ..before }).await?;
            let text =
                sentence!("{name} was fenced during its maintenance; find the cause under Events, then retry", name);
            return Err(AppError::Conflict(text.into()));
        }
        Ok("member of the cluster".into())
    }

    async fn end_standby(&self) -> Result<Text, AppError> {
        let name = &self.node.name;
        if self.before().await?.standby {
            return Ok("the node was in standby before and stays in standby".into());
        }
        if self.wait(READY_WAIT, |_, _| None).await?.standby {
            self.request(Command::Unstandby { node: name.clone() }).await?;
        }
        let in_standby = |_: &ClusterStatus, own: &NodeStatus| -> Lack {
            own.standby.then(|| sentence!("{name} is in standby", name).into())
        };
        let until = Instant::now() + MOVE_WAIT;
        loop {
            self.wait(until.saturating_duration_since(Instant::now()), in_standby).await?;
            let is_disturbed = |snapshot: &Snapshot| examine(snapshot, name, &in_standby).is_err();
            let Some(disturbed) = wait_for(self.app, self.cluster.id, STEADY, is_disturbed).await else {
                return Ok("back in service".into());
            };
            if let Err(lack) = examine(&disturbed, name, &in_standby)
                && Instant::now() > until
            {
                return Err(self.stopped_by(&lack));
            }
        }
    }

    /// Hours can pass between two steps, so the conditions are checked again before the node is disturbed.
    async fn require_spare(&self) -> Result<(), AppError> {
        self.wait(READY_WAIT, not_drained).await?;
        self.refuse_obstacle().await
    }

    async fn refuse_obstacle(&self) -> Result<(), AppError> {
        match self.app.maintenance_obstacle(&self.cluster, &self.node.name).await? {
            Some(obstacle) => Err(AppError::Conflict(obstacle)),
            None => Ok(()),
        }
    }

    /// Waits until the cluster is healthy, no service moves and `wish` lacks nothing. The step shows what it waits for.
    async fn wait(
        &self,
        limit: Duration,
        wish: impl Fn(&ClusterStatus, &NodeStatus) -> Lack,
    ) -> Result<NodeStatus, AppError> {
        let (app, id, name) = (self.app, self.cluster.id, &self.node.name);
        let until = Instant::now() + limit;
        let mut shown = None;
        loop {
            let snapshot = app.watchers.snapshot_or_unknown(&self.cluster);
            let lack = match examine(&snapshot, name, &wish) {
                Ok(own) if shown.is_none() => return Ok(own),
                Ok(own) => return self.show(&Text::default()).await.map(|()| own),
                Err(lack) => lack,
            };
            let has_failed = snapshot.live().is_some_and(|status| status.services.iter().any(has_given_up));
            if has_failed || Instant::now() >= until || app.watchers.snapshot(id).is_none() {
                return Err(self.stopped_by(&lack));
            }
            if shown.as_ref() != Some(&lack) {
                self.show(&sentence!("Waiting: {lack}", lack).into()).await?;
                shown = Some(lack);
            }
            if wait_for(app, id, POLL, |snapshot| examine(snapshot, name, &wish).is_ok()).await.is_none() {
                // The watcher polls ricci slowly, and would miss its return for a while.
                app.watchers.nudge(id);
            }
        }
    }

    fn stopped_by(&self, problem: &Text) -> AppError {
        let node = &self.node.name;
        AppError::Conflict(sentence!("the maintenance of {node} cannot continue: {problem}", node, problem).into())
    }

    async fn show(&self, text: &Text) -> Result<(), AppError> {
        self.app.repo.set_step_text(&self.task.id, self.step, text).await?;
        self.app.touch(self.cluster.id);
        Ok(())
    }

    /// Both requests can be repeated, so each attempt has its own ID.
    async fn request(&self, command: Command) -> Result<(), AppError> {
        let word = format!("{}-{}", command.verb(), clock::now_ms());
        self.app.request_of_task(self.task, self.cluster.id, &word, command.clone()).await?;
        // The second call sends nothing, and reports a refusal.
        self.app.request_of_task(self.task, self.cluster.id, &word, command).await
    }

    async fn before(&self) -> Result<NodeBefore, AppError> {
        let before = self.app.repo.node_before(&self.task.id, self.node.id).await?;
        before.ok_or_else(|| AppError::Internal("the maintenance has no record of this node".into()))
    }

    async fn save(&self, before: &NodeBefore) -> Result<(), AppError> {
        Ok(self.app.repo.set_node_before(&self.task.id, self.node.id, before).await?)
    }
}

/// The status of the node if the cluster is healthy and at rest, otherwise what it lacks.
fn examine(
    snapshot: &Snapshot,
    name: &NodeName,
    wish: &impl Fn(&ClusterStatus, &NodeStatus) -> Lack,
) -> Result<NodeStatus, Text> {
    if let Some(problem) = failure(snapshot) {
        return Err(problem.summary);
    }
    let found = snapshot.live().and_then(|status| Some((status, status.node(name)?)));
    let Some((status, own)) = found.filter(|(_, own)| own.member == Membership::Member) else {
        return Err(sentence!("{name} is not in the cluster", name).into());
    };
    if let Some(moving) = status.services.iter().find(|service| is_moving(service)) {
        return Err(sentence!("{service} is starting or stopping", service = moving.name.bare()).into());
    }
    if let Some(unproven) = status.services.iter().find(|service| awaits_client_check(service)) {
        return Err(sentence!("{service} has not answered a client yet", service = unproven.name.bare()).into());
    }
    if let Some((service, node)) = status.services.iter().find_map(|it| Some((it, outdated_copy(status, it)?))) {
        return Err(sentence!(
            "the copy of {service} on {node} is not up to date",
            service = service.name.bare(),
            node
        )
        .into());
    }
    wish(status, own).map_or_else(|| Ok(own.clone()), Err)
}

/// A node in service whose copy of a running database could not take over.
fn outdated_copy<'a>(status: &ClusterStatus, service: &'a ServiceStatus) -> Option<&'a NodeName> {
    use shared::status::CopyRole::{Primary, Streaming};
    let database = service.database.as_ref().filter(|_| service.state == ServiceState::Started && !service.frozen)?;
    let outdated = database.copies.iter().filter(|copy| !matches!(copy.role, Primary | Streaming));
    outdated.map(|copy| &copy.node).find(|name| status.node(name).is_some_and(|node| !node.standby))
}

fn is_moving(service: &ServiceStatus) -> bool {
    use ServiceState::{Migrating, Recovering, Starting, Stopping};
    matches!(service.state, Starting | Stopping | Recovering | Migrating)
        || service.ready.iter().any(|copy| service.copies && copy.state == ReadyState::Starting)
}

fn awaits_client_check(service: &ServiceStatus) -> bool {
    let is_checked = service.state == ServiceState::Started && !service.frozen;
    is_checked && service.checks.iter().any(|check| check.state == ClientCheckState::Waiting)
}

/// Waiting does not help a service that failed to stop, or failed to start on every node.
fn has_given_up(service: &ServiceStatus) -> bool {
    service.state == ServiceState::Failed || service.next_attempt.is_some()
}

fn not_drained(status: &ClusterStatus, own: &NodeStatus) -> Lack {
    let node = &own.name;
    if !own.standby {
        return Some(sentence!("{node} is not in standby", node).into());
    }
    let left = status.services.iter().find(|service| service.running_on().contains(&node))?;
    Some(sentence!("{service} is still running on {node}", service = left.name.bare(), node).into())
}

fn reboot_of(report: &NodeReport) -> Option<&HostOperation> {
    report.operation.as_ref().filter(|operation| operation.kind == HostOperationKind::Reboot)
}

fn update_failure(node: &NodeName, update: &PackageUpdate) -> Text {
    if update.state == PackageUpdateState::Interrupted {
        let text = sentence!("the package update on {node} was interrupted; check its packages, then retry", node);
        return text.into();
    }
    sentence!(
        "the package update on {node} failed: {output}. The complete output is in /var/log/cluster/package-update.log",
        node,
        output = update.output
    )
    .into()
}
