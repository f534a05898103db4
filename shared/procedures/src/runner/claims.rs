//! Grants the claim of a step: first the lease on every node that responds, then a prediction of quorum and placement.
//! The lease keeps procedures apart. The prediction counts every node that is down, whoever took it down.

use std::time::Duration;

use crate::runner::quorum::is_lost_without;
use calls::claims::{Claim, Lease, LeaseAction, LeaseRequest};
use futures_util::future::{Either, join_all, select};
use model::ids::NodeName;
use model::placement::why::Assumption;
use model::sentence;
use model::sentence::Text;
use model::status::{Command, FolderProtection};

use super::stages;
use crate::runner::cluster::{BoxFuture, Cluster, View, awaits_client_check, is_changing, is_moving};
use crate::runner::context::{Context, LOOK_EVERY};
use crate::runner::failure::{Failure, Result};
use crate::runner::procedure::{Preconditions, Risk};

/// A sixth of the life of a lease.
const RENEW_EVERY: Duration = Duration::from_secs(5);
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How long a step waits for an obstacle to go away. luci may have just started.
const OBSTACLE_WAIT: Duration = Duration::from_secs(30);
/// How long a task waits for the cluster to come to rest after the previous one.
const REST_WAIT: Duration = Duration::from_secs(60);
/// Services begin to return just after a standby has ended, so the cluster must stay at rest for this long.
pub(crate) const STEADY: Duration = Duration::from_secs(2);

/// What the nodes say about a lease.
pub(crate) struct LeaseResponses {
    /// What its holder must wait for.
    pub(crate) ahead: Vec<Lease>,
    /// The nodes that responded.
    pub(crate) responding: usize,
}

pub(crate) async fn ask(cluster: &dyn Cluster, action: LeaseAction, lease: &Lease) -> Result<LeaseResponses> {
    let request = LeaseRequest { action, lease: lease.clone() };
    let nodes = cluster.nodes().await?;
    let mut answers = LeaseResponses { ahead: cluster.own_leases(&request), responding: 0 };
    for result in join_all(nodes.iter().map(|node| cluster.call(node, calls::CLAIM, &request))).await {
        match result {
            Ok(ahead) => answers.ahead.extend(ahead),
            Err(error) if error.is_about_the_node() => continue,
            Err(error) => return Err(error),
        }
        answers.responding += 1;
    }
    Ok(answers)
}

/// A request that changes nothing, and that a node answers with all its leases.
pub fn inquiry() -> LeaseRequest {
    LeaseRequest { action: LeaseAction::Ask, lease: stages::lease(Claim::Cluster, &[]) }
}

/// The tasks of all programs that hold a claim or wait for one, the running ones first.
pub async fn all(cluster: &dyn Cluster) -> Result<Vec<Lease>> {
    let mut leases = ask(cluster, LeaseAction::Ask, &inquiry().lease).await?.ahead;
    let mut seen = std::collections::BTreeSet::new();
    leases.retain(|lease| seen.insert(lease.holder.clone()));
    Ok(leases)
}

/// Why the cluster cannot do without this node now, if its services are moved first.
pub async fn obstacle(cluster: &dyn Cluster, node: &NodeName) -> Result<Option<Text>> {
    predict(cluster, &cluster.view().await, node, Risk::Planned).await
}

async fn predict(cluster: &dyn Cluster, view: &View, node: &NodeName, risk: Risk) -> Result<Option<Text>> {
    // A frozen service does not move for standby.
    let mut services = view.live().into_iter().flat_map(|status| &status.services);
    if let Some(frozen) = services.find(|service| service.frozen && service.running_on().contains(&node)) {
        let service = frozen.name.bare();
        return Ok(Some(sentence!("{service} is frozen on {node}; unfreeze it first", service, node).into()));
    }
    let mut folders = view.live().into_iter().flat_map(|status| &status.services).flat_map(|service| &service.folders);
    if let Some(sole) = folders.find(|it| risk == Risk::Planned && it.protection() == FolderProtection::Alone(node)) {
        return Ok(Some(
            sentence!(
                "the latest changes to the replicated folder {name} exist only on {node}",
                name = sole.name,
                node
            )
            .into(),
        ));
    }
    if is_lost_without(cluster, std::slice::from_ref(node)).await? {
        return Ok(Some(sentence!("the cluster would lose quorum without {node}", node).into()));
    }
    if risk == Risk::Outage {
        return Ok(None);
    }
    let command = Command::Standby { node: node.clone() };
    if let Some(refusal) = view.live().and_then(|status| status.slot_refusal(&command)) {
        return Ok(Some(refusal.into()));
    }
    let changes = cluster.predict(&Assumption::Request { command }).await?.changes;
    let stranded = changes.iter().find(|change| change.from.1.is_some() && change.to.1.is_none());
    Ok(stranded.map(|change| {
        let service = change.service.bare();
        sentence!(
            "{service} cannot keep running without {node}; disable the service first, or exclude that node \
                 from the task",
            service,
            node
        )
        .into()
    }))
}

/// Fails unless the cluster can do without what the step takes away. `responding`: see `LeaseResponses`.
pub(crate) async fn check_risk(cluster: &dyn Cluster, terms: &Preconditions, responding: usize) -> Result<()> {
    let (Claim::Node(node), Risk::Planned | Risk::Outage) = (&terms.claim, terms.risk) else { return Ok(()) };
    let view = cluster.view().await;
    if view.is_stopped {
        return Ok(());
    }
    let status = view.require_live()?;
    // A node that is down already takes nothing more away.
    if !status.node(node).is_some_and(|own| own.online) {
        return Ok(());
    }
    let online = status.nodes.iter().filter(|node| node.online).count();
    let obstacle = if !status.quorum.quorate {
        Some(sentence!("the cluster has no quorum; bring its nodes back first").into())
    } else if let Some(other) = status.waits_for_fencing_of.iter().find(|other| *other != node) {
        Some(sentence!("{node} has failed and is not fenced yet", node = other).into())
    } else if 2 * responding <= online {
        // Two programs that reach different nodes could both get a lease.
        Some(
            sentence!(
                "ricci responds on only {responding} of {online} nodes; start ricci on the other nodes, or pair them",
                responding,
                online
            )
            .into(),
        )
    } else {
        predict(cluster, &view, node, terms.risk).await?
    };
    obstacle.map_or(Ok(()), |text| Err(Failure::refused(text)))
}

pub(crate) fn is_at_rest(view: &View) -> bool {
    let is_busy = |service| is_changing(service) || is_moving(service) || awaits_client_check(service);
    view.is_stopped || view.live().is_some_and(|it| view.failure().is_none() && !it.services.iter().any(is_busy))
}

/// The lease of a running task.
pub(crate) struct Holder<'a> {
    cluster: &'a dyn Cluster,
    /// The latest one that the nodes were asked for.
    lease: Option<Lease>,
    /// Also true for a task that was interrupted: the nodes may still have its lease.
    is_held: bool,
}

impl<'a> Holder<'a> {
    pub(crate) fn new(cluster: &'a dyn Cluster, was_interrupted: bool) -> Self {
        Self { cluster, lease: None, is_held: was_interrupted }
    }

    /// Returns when the step may run. Every start, every retry and every further step passes here.
    pub(crate) async fn grant(
        &mut self,
        ctx: &Context<'_>,
        terms: &Preconditions,
        lease: Lease,
        limit: Duration,
    ) -> Result<()> {
        if terms.claim == Claim::Nothing {
            self.end().await;
            return Ok(());
        }
        self.lease = Some(lease.clone());
        let deadline = self.cluster.deadline(limit);
        let mut patience = self.cluster.deadline(OBSTACLE_WAIT);
        let mut shown = Text::default();
        let mut was_in_line = false;
        loop {
            let LeaseResponses { ahead, responding } = self.take(&lease, was_in_line).await?;
            let reason = if let Some(Lease { title, origin, .. }) = ahead.first() {
                let other = Text::from(sentence!("{title}, started by {origin}", title, origin));
                if deadline.has_passed(self.cluster) {
                    return Err(Failure::refused(sentence!("another task did not finish in time: {other}", other)));
                }
                was_in_line = true;
                sentence!("Waiting for another task to finish: {other}", other)
            } else if std::mem::take(&mut was_in_line) {
                self.during(Box::pin(come_to_rest(ctx))).await?;
                patience = self.cluster.deadline(OBSTACLE_WAIT);
                continue;
            } else {
                match self.during(Box::pin(check_risk(self.cluster, terms, responding))).await {
                    Ok(()) => return Ok(()),
                    Err(error) if patience.has_passed(self.cluster) => return Err(error),
                    Err(error @ Failure::Store(_)) => return Err(error),
                    Err(error) => sentence!("Waiting: {lack}", lack = error.text()),
                }
            };
            if shown.sentence() != Some(&reason) {
                shown = reason.into();
                ctx.say(&shown).await?;
            }
            ctx.wait(ASK_EVERY, None).await?;
        }
    }

    /// Gets the lease on all nodes that respond, or else stands in line on all of them.
    async fn take(&mut self, lease: &Lease, is_in_line: bool) -> Result<LeaseResponses> {
        // A node that has restarted knows no lease, so a task in line first asks whether any node has an objection.
        if is_in_line {
            let answers = ask(self.cluster, LeaseAction::Wait, lease).await?;
            if !answers.ahead.is_empty() {
                return Ok(answers);
            }
        }
        let answers =
            ask(self.cluster, if self.is_held { LeaseAction::Renew } else { LeaseAction::Take }, lease).await?;
        self.is_held = answers.ahead.is_empty();
        if !self.is_held {
            ask(self.cluster, LeaseAction::Wait, lease).await?;
        }
        Ok(answers)
    }

    /// Renews the lease while `work` runs. If the lease is lost meanwhile, the next step notices.
    pub(crate) async fn during<T>(&self, work: BoxFuture<'_, T>) -> T {
        let Some(lease) = &self.lease else { return work.await };
        let renew: BoxFuture<'_, std::convert::Infallible> = Box::pin(async {
            loop {
                self.cluster.wait(RENEW_EVERY, None).await;
                let _ = ask(self.cluster, LeaseAction::Renew, lease).await;
            }
        });
        match select(work, renew).await {
            Either::Left((done, _)) => done,
            Either::Right((never, _)) => match never {},
        }
    }

    /// A node that does not respond ends the lease by itself.
    pub(crate) async fn end(&mut self) {
        self.is_held = false;
        if let Some(lease) = self.lease.take() {
            let _ = ask(self.cluster, LeaseAction::End, &lease).await;
        }
    }
}

/// Waits a limited time until the moves of the previous task have ended. The review then judges what is left.
async fn come_to_rest(ctx: &Context<'_>) -> Result<()> {
    let deadline = ctx.cluster.deadline(REST_WAIT);
    while !deadline.has_passed(ctx.cluster) {
        ctx.cluster.refresh();
        if ctx.until(LOOK_EVERY, &is_at_rest).await?.is_some()
            && ctx.until(STEADY, &|view| !is_at_rest(view)).await?.is_none()
        {
            break;
        }
    }
    Ok(())
}
