//! Rolling maintenance: one node after the other goes into standby, updates its packages, reboots, and returns. No step
//! disturbs a node unless the rest of the cluster is healthy at that moment.

use std::time::Duration;

use calls::claims::Claim;
use futures_util::future::join_all;
use management::health::titles;
use management::wire::api::{HostOperation, HostOperationKind, NodeReport, StartCluster};
use management::wire::packages::{PackageUpdate, PackageUpdateState, UpdatePackages};
use model::ids::{BootId, NodeName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ClusterStatus, Command, FolderProtection, Membership, NodeStatus, ServiceStatus};
use serde::{Deserialize, Serialize};

use crate::runner::claims::{STEADY, obstacle};
use crate::runner::cluster::{Cluster, View, awaits_client_check, is_moving, unsolved};
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result, refuse};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Pause, Preconditions, Procedure, Risk, Stage, called};
use crate::runner::task::{NoteKey, StepState};
use crate::steps::planned_moves::{Handover, MOVE_WAIT, OutageTimer, ServedServices, has_given_up};

/// How long a step waits for a healthy cluster before it begins. luci may have just started.
const READY_WAIT: Duration = Duration::from_secs(30);
const UPDATE_WAIT: Duration = Duration::from_secs(3600);
/// Allows for the memory test of large servers at boot.
const BOOT_WAIT: Duration = Duration::from_secs(1800);
const JOIN_WAIT: Duration = Duration::from_secs(300);
/// Polling interval of ricci, which does not report an update or a boot by itself.
const POLL: Duration = Duration::from_secs(1);

steps! {
    Standby = "standby": "Move services away",
    Update = "update-packages": "Update packages",
    Reboot = "reboot": "Reboot",
    Healthy = "healthy": "Wait until healthy",
    EndStandby = "end-standby": "End standby",
}

/// A canceled task leaves its current node in standby, because the node's packages may be broken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    /// In the order of their turns.
    pub nodes: Vec<NodeName>,
    pub update: bool,
    pub reboot: bool,
}

/// The state of a node before its maintenance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct NodeBaseline {
    /// The node was in standby already, and stays so.
    standby: bool,
    /// The node's latest fencing.
    fenced_at: Option<Time>,
    /// Saved just before the reboot.
    boot_id: Option<BootId>,
    #[serde(default)]
    served: ServedServices,
}

/// Why the node cannot update its packages.
pub async fn update_obstacle(cluster: &dyn Cluster, node: &NodeName) -> Option<Text> {
    match cluster.call(node, calls::PACKAGES, &()).await {
        Ok(packages) => packages.refusal(node.as_str()).map(Text::from),
        Err(error) => Some(error.text()),
    }
}

impl Maintenance {
    /// Checks what the administrator has entered.
    pub async fn check(&self, cluster: &dyn Cluster) -> Result<()> {
        if !self.update && !self.reboot {
            return Err(Failure::field("update", "select a package update, a reboot, or both"));
        }
        if self.nodes.is_empty() {
            return Err(Failure::field("nodes", "select at least one node"));
        }
        let known = cluster.nodes().await?;
        for (place, name) in self.nodes.iter().enumerate() {
            if !known.contains(name) {
                return Err(Failure::NoSuch { what: "node", name: name.to_string() });
            }
            if self.nodes[..place].contains(name) {
                return Err(Failure::field("nodes", sentence!("{name} is listed twice", name)));
            }
        }
        Ok(())
    }

    async fn review_node(&self, cluster: &dyn Cluster, node: &NodeName) -> Result<()> {
        cluster.call(node, calls::CONF, &()).await?;
        refuse(obstacle(cluster, node).await?)?;
        if self.update { refuse(update_obstacle(cluster, node).await) } else { Ok(()) }
    }
}

impl Procedure for Maintenance {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        titles::maintenance(&called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let mut turn = vec![Step::Standby];
        turn.extend(self.update.then_some(Step::Update));
        turn.extend(self.reboot.then_some(Step::Reboot));
        turn.extend([Step::Healthy, Step::EndStandby]);
        self.nodes.iter().flat_map(|node| turn.iter().map(move |step| Stage::at(*step, node))).collect()
    }

    fn terms(&self, step: Step, node: Option<&NodeName>) -> Preconditions {
        let Some(node) = node else { return Preconditions::of(Claim::Cluster) };
        match step {
            Step::Standby => Preconditions::node(node, Risk::Planned).pausing(Pause::Stop),
            Step::Update | Step::Reboot => Preconditions::node(node, Risk::Planned),
            Step::Healthy | Step::EndStandby => Preconditions::node(node, Risk::None),
        }
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        self.check(cluster).await?;
        cluster.view().await.failure().map_or(Ok(()), |problem| Err(unsolved(problem)))?;
        join_all(self.nodes.iter().map(|node| self.review_node(cluster, node))).await.into_iter().collect()
    }

    fn moves(&self) -> Vec<Command> {
        self.nodes.iter().map(|node| Command::Standby { node: node.clone() }).collect()
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// No step touches data. Its `terms` keep a node in service while another one cannot take over.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let node = ctx.node()?;
        let earlier = self.nodes.iter().take_while(|other| *other != node).count();
        let updated = if self.update { earlier + usize::from(step > Step::Update) } else { 0 };
        let updated = self.nodes.get(..updated).unwrap_or(&self.nodes);
        let turn = NodeStep { ctx, node, updated, served: &ServedServices::default() };
        match step {
            Step::Standby => turn.standby().await,
            Step::Update => turn.update().await,
            Step::Reboot => turn.reboot().await,
            Step::Healthy => turn.healthy().await,
            Step::EndStandby => turn.end_standby().await,
        }
    }
}

/// One step on one node.
struct NodeStep<'a> {
    ctx: &'a Context<'a>,
    node: &'a NodeName,
    /// The nodes whose packages are updated by now.
    updated: &'a [NodeName],
    /// A wait ends early if one of these services stays unserved.
    served: &'a ServedServices,
}

/// Returns what the state of the cluster lacks; `None` if a wait is over.
type WaitCondition<'a> = &'a (dyn Fn(&ClusterStatus, &NodeStatus) -> Option<Text> + Sync);

impl NodeStep<'_> {
    async fn standby(&self) -> Result<Text> {
        let ctx = self.ctx;
        let node = self.node;
        let before = match ctx.recall::<NodeBaseline>(self.note()).await? {
            // An earlier attempt has moved the services, and they may have to return.
            Some(before) if self.is_in_standby().await? => before,
            earlier => {
                let own = self.wait(READY_WAIT, &|_, _| None).await?;
                let fenced_at = own.last_fenced.as_ref().map(|fenced| fenced.at);
                let first =
                    NodeBaseline { standby: own.standby, fenced_at, boot_id: None, served: ServedServices::default() };
                let mut before = earlier.unwrap_or(first);
                if !own.standby {
                    before.served.add(ctx.cluster.view().await.require_live()?, node);
                }
                ctx.keep(self.note(), &before).await?;
                if !own.standby {
                    ctx.request(Command::Standby { node: node.clone() }).await?;
                }
                before
            }
        };
        Handover { ctx, served: &before.served, updated: self.updated }.drain().await?;
        self.wait(MOVE_WAIT, &not_drained).await?;
        Ok("in standby, no services running".into())
    }

    async fn update(&self) -> Result<Text> {
        let ctx = self.ctx;
        let node = self.node;
        let id = ctx.task.id();
        let deadline = ctx.cluster.deadline(UPDATE_WAIT);
        // After an interruption, a failed update is a result. After a retry, it is repeated.
        let mut is_started = ctx.step.state == StepState::Running;
        while !deadline.has_passed(ctx.cluster) {
            match ctx.call(calls::PACKAGES, &()).await.map(|packages| packages.update.filter(|update| update.id == id))
            {
                Ok(Some(PackageUpdate { state: PackageUpdateState::Done, .. })) => return Ok("packages updated".into()),
                Ok(Some(PackageUpdate { state: PackageUpdateState::Running, .. })) => is_started = true,
                Ok(Some(failed)) if is_started => return Err(Failure::refused(update_failure(node, &failed))),
                Ok(_) => {
                    self.wait(READY_WAIT, &not_drained).await?;
                    ctx.call(calls::UPDATE_PACKAGES, &UpdatePackages { id: id.to_owned() }).await?;
                    is_started = true;
                }
                // The update may restart ricci.
                Err(_) if is_started => {}
                Err(error) => return Err(error),
            }
            ctx.wait(POLL, None).await?;
        }
        Err(Failure::unreachable(sentence!(
            "the package update on {node} did not finish within {minutes} minutes; see /var/log/cluster/package-update.log on the node",
            node,
            minutes = UPDATE_WAIT.as_secs() / 60
        )))
    }

    async fn reboot(&self) -> Result<Text> {
        let ctx = self.ctx;
        let name = self.node;
        let old = self.request_reboot().await?;
        let deadline = ctx.cluster.deadline(BOOT_WAIT);
        while !deadline.has_passed(ctx.cluster) {
            if let Ok(report) = ctx.call(calls::NODE.short_timeout(), &()).await {
                if report.boot_id != old {
                    return Ok("the node has rebooted".into());
                }
                if let Some(failure) = reboot_of(&report).and_then(|reboot| reboot.failure.as_ref()) {
                    return Err(Failure::refused(sentence!("cannot reboot {name}: {failure}", name, failure)));
                }
            }
            ctx.wait(POLL, None).await?;
        }
        let minutes = BOOT_WAIT.as_secs() / 60;
        let text =
            sentence!("{name} did not return within {minutes} minutes; power it on, then try again", name, minutes);
        Err(Failure::unreachable(text))
    }

    /// Reboots the node unless an earlier attempt has done so; returns the boot ID before the reboot.
    async fn request_reboot(&self) -> Result<BootId> {
        let mut before = self.before().await?;
        let report = match (self.ctx.call(calls::NODE, &()).await, &before.boot_id) {
            (Ok(report), Some(old)) if report.boot_id != *old => return Ok(old.clone()),
            (Ok(report), Some(old)) if reboot_of(&report).is_some_and(|reboot| reboot.ended_ms.is_none()) => {
                return Ok(old.clone());
            }
            (Err(_), Some(old)) => return Ok(old.clone()),
            (report, _) => report?,
        };
        self.wait(READY_WAIT, &not_drained).await?;
        before.boot_id = Some(report.boot_id.clone());
        self.ctx.keep(self.note(), &before).await?;
        self.ctx.call(calls::REBOOT, &()).await?;
        Ok(report.boot_id)
    }

    async fn healthy(&self) -> Result<Text> {
        let name = self.node;
        let report = self.ctx.call(calls::NODE, &()).await?;
        if !report.rgmanager.running && !report.rgmanager.enabled_at_boot {
            self.ctx.call(calls::START_CLUSTER, &StartCluster { enable: false }).await?;
        }
        // The status may still be from before the reboot.
        let outdated = |_: &ClusterStatus, own: &NodeStatus| {
            (own.boot_id.as_ref() != Some(&report.boot_id)).then(|| sentence!("{name} is joining", name).into())
        };
        let own = self.wait(JOIN_WAIT, &outdated).await?;
        let before = self.before().await?;
        let fenced_at = own.last_fenced.as_ref().map(|fenced| fenced.at);
        if fenced_at.is_some() && fenced_at != before.fenced_at {
            // Reported once: a retry continues.
            self.ctx.keep(self.note(), &NodeBaseline { fenced_at, ..before }).await?;
            let text =
                sentence!("{name} was fenced during its maintenance; find the cause under Events, then retry", name);
            return Err(Failure::refused(text));
        }
        Ok("member of the cluster".into())
    }

    async fn end_standby(&self) -> Result<Text> {
        let ctx = self.ctx;
        let name = self.node;
        if self.before().await?.standby {
            return Ok("the node was in standby before and stays in standby".into());
        }
        let note = NoteKey::OfStep(Step::EndStandby.name(), Some(name));
        let mut served: ServedServices = ctx.recall(note).await?.unwrap_or_default();
        if self.is_in_standby().await? {
            self.wait(READY_WAIT, &|_, _| None).await?;
            served.add(ctx.cluster.view().await.require_live()?, name);
            ctx.keep(note, &served).await?;
            ctx.request(Command::Unstandby { node: name.clone() }).await?;
        }
        let result = NodeStep { served: &served, ..*self }.await_rest().await;
        if matches!(result, Err(Failure::Refused(_)))
            && let Some(cause) = served.lack(&ctx.cluster.view().await)
        {
            let handover = Handover { ctx, served: &served, updated: self.updated };
            handover.reverse(cause, Command::Standby { node: name.clone() }).await?;
        }
        result
    }

    async fn is_in_standby(&self) -> Result<bool> {
        let view = self.ctx.until(READY_WAIT, &|view| view.live().is_some()).await?.unwrap_or_default();
        Ok(view.require_live()?.node(self.node).is_some_and(|own| own.standby))
    }

    /// Waits until the services have returned after the standby.
    async fn await_rest(&self) -> Result<Text> {
        let ctx = self.ctx;
        let name = self.node;
        let in_standby = |status: &ClusterStatus, own: &NodeStatus| {
            let standby = own.standby.then(|| sentence!("{name} is in standby", name).into());
            standby.or_else(|| self.served.lack_in(status)).or_else(|| awaited_slots(status, name))
        };
        let deadline = ctx.cluster.deadline(MOVE_WAIT);
        loop {
            self.wait(deadline.left(ctx.cluster), &in_standby).await?;
            let Some(disturbed) = ctx.until(STEADY, &|view| examine(view, name, &in_standby).is_err()).await? else {
                return Ok("back in service".into());
            };
            if let Err(lack) = examine(&disturbed, name, &in_standby)
                && deadline.has_passed(ctx.cluster)
            {
                return Err(self.stopped_by(&lack));
            }
        }
    }

    /// Waits until the cluster is healthy, no service moves and `wish` lacks nothing. The step shows what it waits for.
    async fn wait(&self, limit: Duration, wish: WaitCondition<'_>) -> Result<NodeStatus> {
        let ctx = self.ctx;
        let name = self.node;
        let deadline = ctx.cluster.deadline(limit);
        let mut patience = OutageTimer::default();
        let mut shown = None;
        loop {
            let view = ctx.cluster.view().await;
            let lack = match examine(&view, name, wish) {
                Ok(own) if shown.is_none() => return Ok(own),
                Ok(own) => return ctx.say(Text::default()).await.map(|()| own),
                Err(lack) => lack,
            };
            let has_failed = view.live().is_some_and(|status| status.services.iter().any(has_given_up))
                || patience.outage(ctx, self.served, &view).await?.is_some();
            if has_failed || deadline.has_passed(ctx.cluster) {
                return Err(self.stopped_by(&lack));
            }
            if shown.as_ref() != Some(&lack) {
                ctx.say(sentence!("Waiting: {lack}", lack)).await?;
                shown = Some(lack);
            }
            if ctx.until(POLL, &|view| examine(view, name, wish).is_ok()).await?.is_none() {
                // luci polls ricci slowly, and would miss its return for a while.
                ctx.cluster.refresh();
            }
        }
    }

    fn stopped_by(&self, problem: &Text) -> Failure {
        Failure::refused(sentence!("the maintenance of {node} cannot continue: {problem}", node = self.node, problem))
    }

    fn note(&self) -> NoteKey<'_> {
        NoteKey::OfStep(Step::Standby.name(), Some(self.node))
    }

    async fn before(&self) -> Result<NodeBaseline> {
        self.ctx
            .recall(self.note())
            .await?
            .ok_or_else(|| Failure::refused("the maintenance task did not record the previous state of this node"))
    }
}

/// The status of the node if the cluster is healthy and at rest, otherwise what it lacks.
fn examine(view: &View, name: &NodeName, wish: WaitCondition<'_>) -> std::result::Result<NodeStatus, Text> {
    if let Some(problem) = view.failure() {
        return Err(problem.summary.clone());
    }
    let found = view.live().and_then(|status| Some((status, status.node(name)?)));
    let Some((status, own)) = found.filter(|(_, own)| own.member == Membership::Member) else {
        return Err(sentence!("{name} is not in the cluster", name).into());
    };
    if let Some(moving) = status.services.iter().find(|service| is_moving(service)) {
        return Err(sentence!("{service} is starting or stopping", service = moving.name.bare()).into());
    }
    if let Some(unproven) = status.services.iter().find(|service| awaits_client_check(service)) {
        return Err(sentence!("{service} has not passed its client check yet", service = unproven.name.bare()).into());
    }
    if let Some((service, node)) = status.services.iter().find_map(|it| Some((it, outdated_copy(status, it)?))) {
        return Err(sentence!(
            "the instance of {service} on {node} is not up to date",
            service = service.name.bare(),
            node
        )
        .into());
    }
    let mut folders = status.services.iter().flat_map(|service| &service.folders);
    if let Some((name, node)) = folders.find_map(|folder| match folder.protection() {
        FolderProtection::Alone(node) => Some((&folder.name, node)),
        _ => None,
    }) {
        return Err(
            sentence!("the latest changes to the replicated folder {name} exist only on {node}", name, node).into()
        );
    }
    wish(status, own).map_or_else(|| Ok(own.clone()), Err)
}

/// A node in service whose copy of a running database could not take over.
fn outdated_copy<'a>(status: &ClusterStatus, service: &'a ServiceStatus) -> Option<&'a NodeName> {
    use model::status::CopyRole::{Primary, Streaming};
    let database = service.database.as_ref().filter(|_| service.state == ServiceState::Started && !service.frozen)?;
    let outdated = database.copies.iter().filter(|copy| !matches!(copy.role, Primary | Streaming));
    outdated.map(|copy| &copy.node).find(|name| status.node(name).is_some_and(|node| !node.standby))
}

/// A former primary needs a while to get its replication slots back, and the next switchover would be refused.
fn awaited_slots(status: &ClusterStatus, node: &NodeName) -> Option<Text> {
    let mut losses = status.services.iter().flat_map(|service| status.open_slot_losses(service));
    losses.find(|loss| loss.node == node && !loss.is_lasting()).map(|loss| loss.cause().into())
}

fn not_drained(status: &ClusterStatus, own: &NodeStatus) -> Option<Text> {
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
