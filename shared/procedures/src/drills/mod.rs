//! A drill: causes a failure, observes the recovery, waits for the node, and restores the placement. The failure is
//! caused at most once, and only while the administrator expects it. A step that fails ends the drill.

mod connections;
mod observe;
mod prediction;
pub mod rehearsal;
mod report;

use std::time::Duration;

use calls::RicciError;
use calls::claims::Claim;
use management::health::titles;
use management::setup::{databases, folders};
use management::wire::api::FailService;
use model::ids::{NodeName, ServiceName};
use model::placement::why::Assumption;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{Answer, ClusterStatus, Command, CopyRole, FolderProtection, FolderStatus, Reason, ServiceStatus};
use serde::{Deserialize, Serialize};

use self::observe::RecoveryProgress;
use crate::runner::cluster::{Cluster, View, is_changing};
use crate::runner::context::{Context, LOOK_EVERY};
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Risk, Stage, called};
use crate::runner::task::{NoteKey, RequestState};

pub use prediction::{obstacle, predict};
pub use report::{
    DrillClients, DrillConnection, DrillEffect, DrillRecord, DrillReport, DrillResult, DrillService, DrillTarget,
};

/// Timeout for the detection and the recovery, and for one move; a database can be slow to stop and start.
const RECOVERY_WAIT: Duration = Duration::from_secs(600);
/// Time for the client checks to pass after the services have started.
const CLIENTS_WAIT: Duration = Duration::from_secs(60);
/// Allows for the memory test of large servers at boot.
const RETURN_WAIT: Duration = Duration::from_secs(1800);

steps! {
    Cause = "cause-failure": "Cause the failure",
    Observe = "observe-recovery": "Measure the recovery",
    AwaitNode = "await-node": "Wait for the node to return",
    Restore = "restore-placement": "Restore the placement",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drill {
    /// The prediction that the administrator has seen.
    pub accepted: DrillReport,
}

impl Drill {
    /// The prediction for now. Fails if a service would stay down that the administrator does not know of.
    async fn predict_again(&self, cluster: &dyn Cluster) -> Result<DrillReport> {
        let report = predict(cluster, &self.accepted.target).await?;
        let stays_down = |line: &&DrillService| line.predicted == DrillEffect::StaysDown;
        let is_accepted =
            |name: &ServiceName| self.accepted.services.iter().filter(stays_down).any(|line| line.name == *name);
        if let Some(line) = report.services.iter().filter(stays_down).find(|line| !is_accepted(&line.name)) {
            let service = line.name.bare();
            return Err(Failure::refused(sentence!(
                "the prediction has changed: {service} would now stay down after the failure; start a new drill",
                service
            )));
        }
        Ok(report)
    }

    async fn cause(&self, ctx: &Context<'_>) -> Result<()> {
        if ctx.recall::<DrillRecord>(NoteKey::Drill).await?.is_some_and(|record| record.caused_at.is_some()) {
            return Ok(());
        }
        if ctx.is_resumed {
            return Err(Failure::refused("the drill was interrupted before it caused the failure; start a new drill"));
        }
        let mut report = self.predict_again(ctx.cluster).await?;
        connections::open(ctx.cluster, &mut report).await;
        let record = DrillRecord { caused_at: Some(ctx.cluster.now_ms()), result: DrillResult::Running, report };
        ctx.keep(NoteKey::Drill, &record).await?;
        let service = match &record.report.target {
            DrillTarget::Node(node) => return ctx.task.send("fence", Command::Fence { node: node.clone() }).await,
            DrillTarget::Service(service) => service,
        };
        let missing = || Failure::NoSuch { what: "service", name: service.to_string() };
        let owner = record.report.placement.get(service).ok_or_else(missing)?;
        match ctx.cluster.call(owner, calls::FAIL_SERVICE, &FailService { service: service.clone() }).await {
            Ok(Answer::Refused(refusal)) => Err(Failure::refused(refusal.text)),
            // Without a response, the resource may have been stopped: the next step shows it.
            Ok(Answer::Accepted) | Err(Failure::Ricci(RicciError::Silent { .. })) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

impl Procedure for Drill {
    type Step = Step;

    /// A retry would cause or follow up a failure at an unexpected time.
    const CAN_RETRY: bool = false;
    const LINE_LIMIT: Duration = Duration::from_secs(3600);

    fn title(&self, cluster: Option<&str>) -> Sentence {
        titles::drill(&called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let mut steps = vec![Step::Cause, Step::Observe];
        steps.extend(matches!(self.accepted.target, DrillTarget::Node(_)).then_some(Step::AwaitNode));
        steps.into_iter().chain([Step::Restore]).map(Stage::once).collect()
    }

    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        match &self.accepted.target {
            DrillTarget::Node(node) => {
                Preconditions::node(node, if step == Step::Cause { Risk::Outage } else { Risk::None })
            }
            DrillTarget::Service(_) => Preconditions::of(Claim::Cluster),
        }
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        self.predict_again(cluster).await.map(drop)
    }

    fn moves(&self) -> Vec<Command> {
        self.accepted.moves()
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// The engine guards the data, as after any failure. `cause` never acts late or twice.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match (step, ctx.recall::<DrillRecord>(NoteKey::Drill).await?) {
            (_, Some(DrillRecord { result: DrillResult::Aborted | DrillResult::Failed, .. })) => {
                return Err(Failure::Canceled);
            }
            // The task was interrupted between the end of the drill and its own.
            (_, Some(DrillRecord { result: DrillResult::AsPredicted | DrillResult::Different, .. })) => {}
            (Step::Cause, _) | (_, None) => self.cause(ctx).await?,
            (Step::Observe, Some(record)) => Run { ctx, record }.observe().await?,
            (Step::AwaitNode, Some(record)) => Run { ctx, record }.await_node().await?,
            (Step::Restore, Some(record)) => Run { ctx, record }.restore().await?,
        }
        Ok(Text::default())
    }
}

/// The status, if its member has quorum.
fn current(view: &View) -> Option<&ClusterStatus> {
    view.live().filter(|status| status.quorum.quorate)
}

/// A drill that has caused its failure.
struct Run<'a> {
    ctx: &'a Context<'a>,
    record: DrillRecord,
}

impl Run<'_> {
    /// The view as soon as its status fulfills the wish; `None` after the limit.
    async fn status(
        &self,
        limit: Duration,
        wish: &(dyn Fn(&ClusterStatus) -> bool + Sync),
    ) -> Result<Option<ClusterStatus>> {
        let view = self.ctx.until(limit, &|view| current(view).is_some_and(wish)).await?;
        Ok(view.and_then(|view| view.live().cloned()))
    }

    /// What has happened so far, as soon as it fulfills the wish.
    async fn course(&self, limit: Duration, wish: fn(&RecoveryProgress) -> bool) -> Result<Option<RecoveryProgress>> {
        let cluster = self.ctx.cluster;
        let deadline = self.ctx.cluster.deadline(limit);
        loop {
            // A request that no member has accepted causes no failure.
            if let RequestState::Refused(text) = self.ctx.task.request("fence").await? {
                return Err(Failure::refused(text));
            }
            let view = cluster.view().await;
            let events = cluster.events(self.record.report.last_event).await?;
            let course = current(&view).map(|status| observe::course(&self.record, status, &events)).filter(wish);
            if course.is_some() || deadline.has_passed(cluster) {
                return Ok(course);
            }
            self.ctx.wait(LOOK_EVERY, Some(view.revision)).await?;
        }
    }

    async fn observe(mut self) -> Result<()> {
        let recovered = self.course(RECOVERY_WAIT, |course| course.is_recovered).await?;
        let answered = match recovered {
            Some(_) => self.course(CLIENTS_WAIT, |course| course.is_served).await?,
            None => None,
        };
        let course = match answered {
            Some(course) => Some(course),
            None => self.course(Duration::ZERO, |_| true).await?,
        };
        let course =
            course.ok_or_else(|| Failure::refused("the cluster did not report its status; see the overview"))?;
        let name = self.record.report.target.name();
        let minutes = RECOVERY_WAIT.as_secs() / 60;
        if course.detected_ms.is_none() {
            return Err(Failure::refused(match self.record.report.target {
                DrillTarget::Node(_) => sentence!("{name} was not fenced within {minutes} minutes", name, minutes),
                DrillTarget::Service(_) => {
                    sentence!("the cluster detected no failure of {name} within {minutes} minutes", name, minutes)
                }
            }));
        }
        let mut services = course.services;
        connections::measure(self.ctx, &self.record, &mut services).await?;
        let keeper = connections::keeper(&self.record.report).cloned();
        self.record.report.detected_ms = course.detected_ms;
        self.record.report.services = services;
        self.ctx.keep(NoteKey::Drill, &self.record).await?;
        if let Some(node) = keeper {
            connections::close(self.ctx.cluster, &node).await;
        }
        Ok(())
    }

    async fn await_node(self) -> Result<()> {
        let name = NodeName::from(self.record.report.target.name());
        match self.ctx.until(RETURN_WAIT, &|view| current(view).is_some() && view.is_member(&name)).await? {
            Some(_) => Ok(()),
            None => Err(Failure::refused(sentence!(
                "{name} did not rejoin within {minutes} minutes; power it on, and join it to the cluster",
                name,
                minutes = RETURN_WAIT.as_secs() / 60
            ))),
        }
    }

    async fn restore(mut self) -> Result<()> {
        // In the first round, a request can collide with a failback.
        for round in 0..2 {
            let status = self.quiet().await?;
            for (number, (name, home)) in self.record.report.placement.iter().enumerate() {
                if self.is_displaced(&status, name, home) {
                    self.send_home(name, home, &format!("restore-{round}-{number}")).await?;
                }
            }
        }
        let status = self.quiet().await?;
        if let Some((name, node)) =
            self.record.report.placement.iter().find(|(name, home)| self.is_displaced(&status, name, home))
        {
            let service = name.bare();
            return Err(Failure::refused(sentence!(
                "{service} did not move back to {node}; see the page of the service for the reason",
                service,
                node
            )));
        }
        let is_as_predicted = self.record.report.services.iter().all(DrillService::is_as_predicted);
        self.record.result = if is_as_predicted { DrillResult::AsPredicted } else { DrillResult::Different };
        self.ctx.keep(NoteKey::Drill, &self.record).await
    }

    /// The status as soon as no service starts or stops.
    async fn quiet(&self) -> Result<ClusterStatus> {
        let status = self.status(RECOVERY_WAIT, &|status| !status.services.iter().any(is_changing)).await?;
        status.ok_or_else(|| {
            Failure::refused("services are still starting or stopping; move them back to their original nodes manually")
        })
    }

    /// Whether the service is not where it was. A service that an operator has changed meanwhile stays as it is.
    fn is_displaced(&self, status: &ClusterStatus, name: &ServiceName, home: &NodeName) -> bool {
        let own = self.ctx.task.origin();
        status.service(name).is_some_and(|service| {
            let is_home = service.state == ServiceState::Started && service.owner.as_ref() == Some(home);
            // A move of this drill that failed leaves the service started, with the origin of the drill.
            let is_chosen =
                requested_by(service).is_some_and(|origin| origin != own || service.state != ServiceState::Started);
            !is_home && !service.frozen && !is_chosen
        })
    }

    /// The node may still be rewinding its copy. After the limit, the cluster's answer to the move counts.
    async fn await_data(&self, name: &ServiceName, home: &NodeName) -> Result<()> {
        let ctx = self.ctx;
        let deadline = self.ctx.cluster.deadline(RECOVERY_WAIT);
        let mut shown = Text::default();
        while !deadline.has_passed(ctx.cluster) {
            let view = ctx.cluster.view().await;
            if let Some(status) = current(&view) {
                let Some(service) = status.service(name).filter(|service| !has_data(service, home)) else { break };
                let text = awaited_copy(service, home);
                if text != shown {
                    ctx.say(&text).await?;
                    shown = text;
                }
            }
            ctx.wait(LOOK_EVERY, Some(view.revision)).await?;
        }
        Ok(())
    }

    async fn send_home(&self, name: &ServiceName, home: &NodeName, word: &str) -> Result<()> {
        let status = self.quiet().await?;
        if !self.is_displaced(&status, name, home) {
            return Ok(());
        }
        self.await_data(name, home).await?;
        self.ctx.say(sentence!("moving {name} back to {node}", name = name.bare(), node = home)).await?;
        let service = name.clone();
        let to = home.clone();
        let command = if status.service(name).is_some_and(|one| one.state != ServiceState::Started) {
            Command::Enable { service, on: Some(to), by_domain: false }
        } else if self.can_migrate(name, home).await {
            Command::Migrate { service, to }
        } else {
            Command::Relocate { service, to: Some(to) }
        };
        let ctx = self.ctx;
        let deadline = self.ctx.cluster.deadline(RECOVERY_WAIT);
        ctx.task.send(word, command).await?;
        while !deadline.has_passed(ctx.cluster) {
            let view = ctx.cluster.view().await;
            match ctx.task.request(word).await? {
                RequestState::Refused(_) | RequestState::Failed(_) => break,
                // The outcome of a request can arrive before the status that shows it.
                RequestState::Done(_) if current(&view).is_some_and(|it| !self.is_displaced(it, name, home)) => break,
                _ => ctx.wait(LOOK_EVERY, Some(view.revision)).await?,
            }
        }
        Ok(())
    }

    /// A virtual machine returns without a restart if the cluster allows that.
    async fn can_migrate(&self, name: &ServiceName, home: &NodeName) -> bool {
        let assumption = Assumption::Request { command: Command::Migrate { service: name.clone(), to: home.clone() } };
        name.as_str().starts_with("vm:")
            && self.ctx.cluster.predict(&assumption).await.is_ok_and(|told| told.refused.is_none())
    }
}

/// Whether the node has the current data of a running service.
fn has_data(service: &ServiceStatus, node: &NodeName) -> bool {
    let mut copies = service.database.iter().flat_map(|database| &database.copies).filter(|copy| copy.node == *node);
    let is_behind =
        |folder: &FolderStatus| matches!(folder.protection(), FolderProtection::Alone(only) if only != node);
    service.state != ServiceState::Started
        || (copies
            .all(|copy| copy.role == CopyRole::Primary || (copy.role == CopyRole::Streaming && copy.can_take_over))
            && !service.folders.iter().any(is_behind))
}

fn awaited_copy(service: &ServiceStatus, node: &NodeName) -> Text {
    let copies = service.database.iter().flat_map(|database| &database.copies).filter(|copy| copy.node == *node);
    let folders = service.folders.iter().map(|folder| Text::from(folders::state_text::protection(folder)));
    let name = service.name.bare();
    let state = Text::clauses(copies.map(databases::state_text::state).chain(folders));
    sentence!(
        "{name} will move back to {node} as soon as its data on that node is ready; current state: {state}",
        name,
        node,
        state
    )
    .into()
}

/// The origin of the request that brought the service into its state.
fn requested_by(service: &ServiceStatus) -> Option<&str> {
    let reason: &Reason = match &service.reason {
        Reason::Placed { because, .. } => because,
        other => other,
    };
    match reason {
        Reason::Requested { origin, .. } => Some(origin),
        _ => None,
    }
}
