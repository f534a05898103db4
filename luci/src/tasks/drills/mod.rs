//! The steps of a drill: cause the failure, observe the recovery, wait for the node, restore the placement. The failure
//! is caused at most once, and only right after the administrator's request. A step that fails ends the drill; it is
//! never retried.

mod observe;

use std::time::Duration;

use shared::ids::{NodeName, RequestId, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::status::{Answer, ClusterStatus, Command, Membership, Reason, ServiceStatus};
use shared::text::ServiceState;
use shared::why::Assumption;
use tokio::time::{Instant, timeout};

use self::observe::Course;
use crate::app::drills::{is_changing, name_of};
use crate::app::maintenance::failure;
use crate::app::{App, AppError};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::drills::{Drill, DrillResult, DrillService, DrillTarget};
use crate::repo::events::{Event, EventFilter};
use crate::repo::requests::RequestState;
use crate::repo::tasks::{StepKind, Task, TaskState};
use crate::ricci_client::RicciError;
use crate::watcher::Snapshot;

/// After this time, for example after a restart of luci, the administrator no longer expects the failure.
const CAUSE_WITHIN_MS: i64 = 30_000;
/// Timeout for the detection and the recovery, and for one move; a database can be slow to stop and start.
const RECOVERY_WAIT: Duration = Duration::from_secs(600);
/// Time for the client checks to pass after the services have started.
const CLIENTS_WAIT: Duration = Duration::from_secs(60);
/// Allows for the memory test of large servers at boot.
const RETURN_WAIT: Duration = Duration::from_secs(1800);
/// Timeouts are tested at this interval while nothing changes.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// More than the events of the largest recovery.
const EVENTS_MAX: i64 = 10_000;

/// Why a step ends early.
enum Stop {
    Aborted,
    Error(AppError),
}

impl<E: Into<AppError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

fn fail(text: impl Into<Text>) -> Stop {
    Stop::Error(AppError::Conflict(text.into()))
}

struct Run<'a> {
    app: &'a App,
    task: &'a Task,
    cluster: Cluster,
    drill: Drill,
}

pub(super) async fn perform(app: &App, task: &Task, step: StepKind) -> Result<Text, AppError> {
    let drill = app.drill_of(task).await?;
    let cluster = app.repo.cluster(drill.cluster).await?;
    let cluster = cluster.ok_or_else(|| AppError::Conflict("luci no longer manages this cluster".into()))?;
    let mut run = Run { app, task, cluster, drill };
    let done = match (run.drill.result, step) {
        // luci was stopped between the end of the drill and that of its task.
        (DrillResult::AsPredicted | DrillResult::Different, _) => Ok(Text::default()),
        (DrillResult::Aborted | DrillResult::Failed, _) => Err(Stop::Aborted),
        (_, StepKind::CauseFailure) => run.cause().await,
        (_, StepKind::ObserveRecovery) => run.observe().await,
        (_, StepKind::AwaitNode) => run.await_node().await,
        _ => run.restore().await,
    };
    match done {
        Ok(text) => Ok(text),
        Err(Stop::Aborted) => {
            app.repo.set_task_state(&task.id, TaskState::GivenUp).await?;
            Err(AppError::Conflict("aborted".into()))
        }
        Err(Stop::Error(error)) => {
            run.drill.report.error = Some(super::step_error(&error));
            app.repo.set_drill_report(&task.id, &run.drill.report).await?;
            app.repo.end_drill(&task.id, DrillResult::Failed).await?;
            Err(error)
        }
    }
}

impl Run<'_> {
    /// Waits until `look` finds something in the live status; `None` after the limit.
    async fn until<T, F: Future<Output = Result<Option<T>, AppError>>>(
        &self,
        limit: Duration,
        look: impl Fn(Snapshot) -> F,
    ) -> Result<Option<T>, Stop> {
        let mut changes = self.app.watchers.subscribe(self.cluster.id).ok_or(Stop::Aborted)?;
        let end = Instant::now() + limit;
        loop {
            let snapshot = changes.borrow_and_update().clone();
            if self.app.repo.task(&self.task.id).await?.is_none_or(|task| task.state != TaskState::Running) {
                return Err(Stop::Aborted);
            }
            let is_current = snapshot.live().is_some_and(|status| status.quorum.quorate);
            let found = if is_current { look(snapshot).await? } else { None };
            if found.is_some() || Instant::now() >= end {
                return Ok(found);
            }
            if let Ok(Err(_)) = timeout(LOOK_EVERY, changes.changed()).await {
                return Err(Stop::Aborted);
            }
        }
    }

    /// Like `until`, for a condition on the status alone.
    async fn status(
        &self,
        limit: Duration,
        wish: impl Fn(&ClusterStatus) -> bool,
    ) -> Result<Option<ClusterStatus>, Stop> {
        self.until(limit, |snapshot| std::future::ready(Ok(snapshot.live().filter(|it| wish(it)).cloned()))).await
    }

    async fn cause(&self) -> Result<Text, Stop> {
        let Self { app, task, cluster, drill } = self;
        if drill.caused_at.is_none() {
            let snapshot = app.watchers.snapshot_or_unknown(cluster);
            if clock::now_ms() - drill.at > CAUSE_WITHIN_MS || snapshot.live().is_none() {
                return Err(fail("luci was interrupted before it caused the failure; start a new drill"));
            }
            if let Some(found) = failure(&snapshot) {
                return Err(fail(sentence!("solve this problem first: {problem}", problem = found.summary)));
            }
            if !app.repo.mark_drill_caused(&drill.id).await? {
                return Err(Stop::Aborted);
            }
            match &drill.report.target {
                DrillTarget::Node(node) => {
                    app.request_of_task(task, cluster.id, "fence", Command::Fence { node: node.clone() }).await?;
                }
                DrillTarget::Service(service) => self.fail_service(service).await?,
            }
        }
        Ok(Text::default())
    }

    async fn fail_service(&self, service: &ServiceName) -> Result<(), Stop> {
        let owner = self.drill.report.placement.get(service).map(NodeName::as_str).unwrap_or_default();
        let node = self.app.node(&self.cluster, owner).await?;
        match self.app.clients.paired(&node)?.fail_service(service).await {
            Ok(Answer::Refused(refusal)) => Err(fail(refusal.text)),
            // Without a response, the resource may have been stopped: the next step shows it.
            Ok(Answer::Accepted) | Err(RicciError::Silent { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The events since the drill began, oldest first.
    async fn events(&self) -> Result<Vec<Event>, AppError> {
        let (id, last) = (self.cluster.id, self.drill.report.last_event);
        // Events are sorted by the clocks of several nodes, so a few older ones can be among the newest.
        let new = (self.app.repo.last_event(id).await? - last + 100).clamp(1, EVENTS_MAX);
        let mut events = self.app.repo.events(id, &EventFilter::default(), new).await?;
        events.retain(|event| event.id > last);
        events.reverse();
        Ok(events)
    }

    /// What has happened so far, as soon as it fulfills the wish.
    async fn course(&self, limit: Duration, wish: fn(&Course) -> bool) -> Result<Option<Course>, Stop> {
        let look = |snapshot: Snapshot| async move {
            let events = self.events().await?;
            Ok(snapshot.live().map(|status| observe::course(&self.drill, status, &events)).filter(wish))
        };
        self.until(limit, look).await
    }

    async fn observe(&mut self) -> Result<Text, Stop> {
        let (app, id) = (self.app, &self.request_id("fence"));
        let is_answered = |_: Snapshot| async move {
            let request = app.repo.request(id).await?;
            Ok(request.as_ref().is_none_or(|it| it.state != RequestState::Sending).then_some(request))
        };
        let request = self.until(RECOVERY_WAIT, is_answered).await?.flatten();
        // A request that no member has accepted causes no failure.
        if let Some(request) = request.filter(|request| request.member.is_none() && request.ended_at.is_some()) {
            return Err(fail(request.text.unwrap_or_default()));
        }
        let recovered = self.course(RECOVERY_WAIT, |course| course.is_recovered).await?;
        let answered = match recovered {
            Some(_) => self.course(CLIENTS_WAIT, |course| course.is_served).await?,
            None => None,
        };
        let course = match answered {
            Some(course) => Some(course),
            None => self.course(Duration::ZERO, |_| true).await?,
        };
        let course = course.ok_or_else(|| fail("the cluster did not report its status; see the overview"))?;
        let (name, minutes) = (name_of(&self.drill.report.target).to_owned(), RECOVERY_WAIT.as_secs() / 60);
        if course.detected_ms.is_none() {
            return Err(fail(match self.drill.report.target {
                DrillTarget::Node(_) => sentence!("{name} was not fenced within {minutes} minutes", name, minutes),
                DrillTarget::Service(_) => {
                    sentence!("the cluster detected no failure of {name} within {minutes} minutes", name, minutes)
                }
            }));
        }
        self.drill.report.detected_ms = course.detected_ms;
        self.drill.report.services = course.services;
        self.app.repo.set_drill_report(&self.drill.id, &self.drill.report).await?;
        Ok(Text::default())
    }

    async fn await_node(&self) -> Result<Text, Stop> {
        let name = NodeName::from(name_of(&self.drill.report.target));
        let is_back = |status: &ClusterStatus| status.node(&name).is_some_and(|own| own.member == Membership::Member);
        match self.status(RETURN_WAIT, is_back).await? {
            Some(_) => Ok(Text::default()),
            None => Err(fail(sentence!(
                "{name} did not rejoin within {minutes} minutes; power it on, and join it to the cluster",
                name,
                minutes = RETURN_WAIT.as_secs() / 60
            ))),
        }
    }

    async fn restore(&self) -> Result<Text, Stop> {
        // In the first round, a request can collide with a failback.
        for round in 0..2 {
            let status = self.quiet().await?;
            for (number, (name, home)) in self.drill.report.placement.iter().enumerate() {
                if self.is_displaced(&status, name, home) {
                    self.send_home(name, home, &format!("restore-{round}-{number}")).await?;
                }
            }
        }
        let status = self.quiet().await?;
        let mut placement = self.drill.report.placement.iter();
        if let Some((name, node)) = placement.find(|(name, home)| self.is_displaced(&status, name, home)) {
            let service = name.bare();
            return Err(fail(sentence!("{service} did not return to {node}; see its page", service, node)));
        }
        let is_as_predicted = self.drill.report.services.iter().all(DrillService::is_as_predicted);
        let result = if is_as_predicted { DrillResult::AsPredicted } else { DrillResult::Different };
        if !self.app.repo.end_drill(&self.drill.id, result).await? {
            return Err(Stop::Aborted);
        }
        Ok(Text::default())
    }

    /// The status as soon as no service starts or stops.
    async fn quiet(&self) -> Result<ClusterStatus, Stop> {
        let status = self.status(RECOVERY_WAIT, |status| !status.services.iter().any(is_changing)).await?;
        status.ok_or_else(|| fail("services are still starting or stopping; restore their placement manually"))
    }

    /// Whether the service is not where it was. A service that an operator has changed meanwhile stays as it is.
    fn is_displaced(&self, status: &ClusterStatus, name: &ServiceName, home: &NodeName) -> bool {
        let own = format!("{} via luci", self.task.user_name);
        status.service(name).is_some_and(|service| {
            let is_home = service.state == ServiceState::Started && service.owner.as_ref() == Some(home);
            // A move of this drill that failed leaves the service started, with the origin of the drill.
            let is_chosen =
                requested_by(service).is_some_and(|origin| origin != own || service.state != ServiceState::Started);
            !is_home && !service.frozen && !is_chosen
        })
    }

    async fn send_home(&self, name: &ServiceName, home: &NodeName, word: &str) -> Result<(), Stop> {
        let status = self.quiet().await?;
        if !self.is_displaced(&status, name, home) {
            return Ok(());
        }
        let (service, to) = (name.clone(), home.clone());
        let command = if status.service(name).is_some_and(|one| one.state != ServiceState::Started) {
            Command::Enable { service, on: Some(to), by_domain: false }
        } else if self.can_migrate(name, home).await {
            Command::Migrate { service, to }
        } else {
            Command::Relocate { service, to: Some(to) }
        };
        let id = &self.request_id(word);
        if self.app.repo.request(id).await?.is_none() {
            self.app.request_of_task(self.task, self.cluster.id, word, command).await?;
        }
        // The outcome of a request can arrive before the status that shows it.
        let has_ended = |snapshot: Snapshot| async move {
            let is_shown = snapshot.live().is_some_and(|status| !self.is_displaced(status, name, home));
            let ended = self.app.repo.request(id).await?.filter(|request| request.ended_at.is_some());
            Ok(ended.filter(|request| is_shown || request.state != RequestState::Done))
        };
        self.until(RECOVERY_WAIT, has_ended).await?;
        Ok(())
    }

    /// A virtual machine returns without a restart if the cluster allows that.
    async fn can_migrate(&self, name: &ServiceName, home: &NodeName) -> bool {
        let assumption = Assumption::Request { command: Command::Migrate { service: name.clone(), to: home.clone() } };
        name.as_str().starts_with("vm:")
            && self.app.predict(&self.cluster, &assumption).await.is_ok_and(|told| told.what.refused.is_none())
    }

    /// The ID that `App::request_of_task` gives a request.
    fn request_id(&self, word: &str) -> RequestId {
        RequestId(format!("{}-{word}", self.task.id))
    }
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
