//! Replicated databases: starts the tasks that add one or a copy, and builds the requests that need a typed
//! confirmation.

use std::time::Duration;

use management::setup::databases::{Invalid, NewDatabase};
use management::setup::review::Review;
use model::conf::types::Conf;
use model::ids::{ConfVersion, NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use model::status::Command;
use procedures::databases::add::AddDatabase;
use procedures::databases::add_copy::{self, AddCopy};
use procedures::databases::rolling_restart::RollingRestart;
use procedures::runner::claims;

use crate::app::configuration::conf::{CHANGE, CurrentConf};
use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::tasks::{StepState, TaskState};

pub use procedures::databases::add::digest;

/// Longer than a node needs to set its data aside.
const COPY_SAVED_WAIT: Duration = Duration::from_secs(660);

impl From<Invalid> for AppError {
    fn from(Invalid { field, text }: Invalid) -> Self {
        Self::field(field, text)
    }
}

/// Which review the administrator has accepted.
#[derive(Debug, Clone, Copy)]
pub enum AcceptedReview<'a> {
    Nothing,
    /// The one with this `digest`.
    Shown(&'a str),
    Any,
}

impl AcceptedReview<'_> {
    pub(in crate::app) fn covers(self, review: &Review) -> bool {
        !review.has_errors()
            && match self {
                Self::Nothing => false,
                Self::Shown(shown) => shown == digest(review),
                Self::Any => true,
            }
    }
}

/// The model of a configuration.
pub fn model(current: &CurrentConf) -> Result<&Conf, AppError> {
    let unreadable = || AppError::Findings(current.loaded.findings.clone());
    current.loaded.conf.as_ref().ok_or_else(unreadable)
}

/// A request that puts data at risk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repair {
    Rebuild,
    Discard,
    AcceptLoss,
    StartEmpty,
}

impl Repair {
    /// `verb` is that of its command.
    pub fn parse(verb: &str) -> Result<Self, AppError> {
        match verb {
            "rebuild-copy" => Ok(Self::Rebuild),
            "discard-data" => Ok(Self::Discard),
            "accept-loss" => Ok(Self::AcceptLoss),
            "start-empty" => Ok(Self::StartEmpty),
            other => Err(AppError::NoSuch { what: "request", name: other.to_owned() }),
        }
    }

    /// The name that must be typed, if any.
    pub fn confirmation<'a>(self, service: &'a ServiceName, node: &'a str) -> Option<&'a str> {
        match self {
            Self::Rebuild => None,
            Self::Discard => Some(node),
            Self::AcceptLoss | Self::StartEmpty => Some(service.bare()),
        }
    }

    pub fn command(self, service: ServiceName, node: &str) -> Result<Command, AppError> {
        match self {
            Self::AcceptLoss => Ok(Command::AcceptLoss { service }),
            Self::StartEmpty => Ok(Command::StartEmpty { service }),
            _ if node.is_empty() => Err(AppError::field("node", sentence!("choose one node"))),
            Self::Rebuild => Ok(Command::RebuildCopy { service, node: node.into() }),
            Self::Discard => Ok(Command::DiscardData { service, node: node.into() }),
        }
    }
}

impl App {
    /// The node that runs the service, as far as luci knows.
    pub fn primary_of(&self, cluster: &Cluster, service: &ServiceName) -> Option<NodeName> {
        self.watchers.snapshot_or_unknown(cluster).live()?.service(service)?.owner.clone()
    }

    /// Checks a new database on its nodes. If the review is accepted, starts the task and also returns its ID.
    pub async fn add_database(
        &self,
        who: &Principal,
        cluster: &Cluster,
        entries: &NewDatabase,
        accepted: AcceptedReview<'_>,
    ) -> Result<(Review, Option<String>), AppError> {
        let (review, database) = Box::pin(AddDatabase::plan(&self.reach(cluster), entries)).await?;
        if let Some(database) = &database {
            let text = self.current_conf(cluster).await?.stored.text;
            Box::pin(self.refuse_used_addresses(cluster, &text, &database.creation.edits)).await?;
        }
        let Some(database) = database.filter(|_| accepted.covers(&review)) else { return Ok((review, None)) };
        let name = database.creation.service.name.clone();
        let detail = Text::clauses(review.changes.iter().cloned());
        let task = self.start(who, cluster, Start::new(database, "add-database", name.as_str(), detail)).await?;
        Ok((review, Some(task)))
    }

    /// Checks a node for a new copy. If the review is accepted, starts the task and also returns its ID. `replace`: the
    /// typed name of the node, if its data may be set aside.
    pub async fn add_copy(
        &self,
        who: &Principal,
        cluster: &Cluster,
        (service, node, replace): (&ServiceName, &str, &str),
        accepted: AcceptedReview<'_>,
    ) -> Result<(Review, Option<String>), AppError> {
        let (review, copy) = Box::pin(AddCopy::plan(&self.reach(cluster), service, node, replace)).await?;
        let Some(copy) = copy.filter(|_| accepted.covers(&review)) else { return Ok((review, None)) };
        if copy.sets_aside {
            self.audit(who, Some(&cluster.name), "set-data-aside", copy.node.as_str(), "", "requested").await?;
        }
        let message = sentence!("replica of {name} added on {node}", name = service.bare(), node = copy.node);
        let task = self.start(who, cluster, Start::new(copy, CHANGE, &cluster.name, message)).await?;
        Ok((review, Some(task)))
    }

    /// Fails if the copies of the database cannot restart now.
    pub async fn plan_restart(&self, cluster: &Cluster, service: &ServiceName) -> Result<RollingRestart, AppError> {
        Ok(RollingRestart::plan(&self.reach(cluster), service).await?)
    }

    /// Returns the ID of the task.
    pub async fn restart_copies(
        &self,
        who: &Principal,
        cluster: &Cluster,
        service: &ServiceName,
    ) -> Result<String, AppError> {
        let restart = self.plan_restart(cluster, service).await?;
        self.start(who, cluster, Start::new(restart, "rolling-restart", service.as_str(), "")).await
    }

    /// For a request that cannot wait in line: fails with the task that it would wait for.
    pub async fn refuse_while_claimed(&self, cluster: &Cluster) -> Result<(), AppError> {
        let leases = Box::pin(claims::all(&self.reach(cluster))).await?;
        let Some(lease) = leases.first() else { return Ok(()) };
        let other = sentence!("{title}, started by {origin}", title = lease.title, origin = lease.origin);
        Err(AppError::Conflict(sentence!("try again when this task has ended: {other}", other).into()))
    }

    /// The version in which the task of a new copy has saved it; `None` if it has not come so far in time. The task
    /// does not depend on this wait.
    pub async fn version_with_copy(&self, cluster: &Cluster, task: &str) -> Result<Option<ConfVersion>, AppError> {
        let mut changes = self.watchers.subscribe_any();
        let saved = async {
            loop {
                changes.mark_unchanged();
                let has_ended = self.stored_task(task).await?.state != TaskState::Running;
                let steps = self.repo.steps(task).await?;
                if steps.iter().any(|step| step.step == add_copy::Step::Save.name() && step.state == StepState::Done) {
                    return Ok(Some(self.current_conf(cluster).await?.stored.version));
                }
                if let Some(failed) = steps.iter().find(|step| step.state == StepState::Failed) {
                    return Err(AppError::Conflict(failed.said()));
                }
                if has_ended || changes.changed().await.is_err() {
                    return Ok(None);
                }
            }
        };
        tokio::time::timeout(COPY_SAVED_WAIT, saved).await.unwrap_or(Ok(None))
    }
}
