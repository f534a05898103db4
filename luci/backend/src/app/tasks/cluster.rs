//! A cluster as procedures see it in luci: the paired nodes, the cached status, and the stored configuration and events.

use std::sync::PoisonError;
use std::time::Duration;

use calls::Exchange;
use calls::claims::{Lease, LeaseRequest};
use model::ids::{NodeName, Time};
use model::sentence;
use procedures::{BoxFuture, Event, Failure, Result, View};

use crate::app::configuration::conf::refused;
use crate::app::{App, AppError};
use crate::clock;
use crate::ids::NodeRow;
use crate::repo::RepoError;
use crate::repo::clusters::Cluster;
use crate::repo::history::events::EventFilter;
use crate::repo::nodes::Node;
use crate::watcher::{Snapshot, StreamState};

/// More than the events of the largest recovery.
const EVENTS_MAX: i64 = 10_000;

/// The nodes of one cluster.
pub struct ClusterClient<'a> {
    pub(in crate::app) app: &'a App,
    /// `None` until a task has added the cluster.
    pub(in crate::app) cluster: Option<Cluster>,
    /// Nodes of a task that may belong to no cluster yet.
    pub(in crate::app) rows: Vec<NodeRow>,
}

impl App {
    pub fn reach(&self, cluster: &Cluster) -> ClusterClient<'_> {
        ClusterClient { app: self, cluster: Some(cluster.clone()), rows: Vec::new() }
    }
}

impl From<Failure> for AppError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(_) | Failure::Canceled => Self::Conflict(failure.text()),
            Failure::Unreachable(text) => Self::Unreachable(text),
            Failure::Invalid(fields) => Self::Invalid { fields },
            Failure::NoSuch { what, name } => Self::NoSuch { what, name },
            Failure::Findings(findings) => Self::Findings(findings),
            Failure::Edit(error) => refused(error),
            Failure::Ricci(error) => Self::Ricci(error),
            Failure::Store(why) => Self::Internal(why),
        }
    }
}

impl From<AppError> for Failure {
    fn from(error: AppError) -> Self {
        match error {
            AppError::Repo(error) => error.into(),
            AppError::Internal(why) => {
                tracing::error!(error = why, "a step failed");
                Self::refused("internal error; see luci's log for details")
            }
            AppError::Ricci(error) => Self::Ricci(error),
            AppError::Findings(findings) => Self::Findings(findings),
            AppError::Unreachable(text) => Self::Unreachable(text),
            other => Self::refused(other.text()),
        }
    }
}

impl From<RepoError> for Failure {
    fn from(error: RepoError) -> Self {
        Self::Store(model::chain(&error))
    }
}

/// A snapshot as procedures see it.
pub fn view(snapshot: &Snapshot) -> View {
    View {
        status: snapshot.live().and(snapshot.status.clone()),
        is_stopped: matches!(snapshot.link, StreamState::NotRunning { .. }),
        problems: snapshot.health_without_work().problems,
        revision: snapshot.revision,
    }
}

impl ClusterClient<'_> {
    pub(super) fn managed(&self) -> Result<&Cluster> {
        self.cluster.as_ref().ok_or_else(|| Failure::refused("luci no longer manages this cluster"))
    }

    /// Read each time, because a step can pair a node.
    pub(in crate::app) async fn known(&self) -> std::result::Result<Vec<Node>, RepoError> {
        let mut nodes = match &self.cluster {
            Some(cluster) => self.app.repo.machines_of(cluster.id).await?,
            None => Vec::new(),
        };
        for row in &self.rows {
            if nodes.iter().all(|node| node.id != *row) {
                nodes.extend(self.app.repo.node(*row).await?);
            }
        }
        Ok(nodes)
    }

    pub(in crate::app) async fn node(&self, name: &NodeName) -> Result<Node> {
        let node = self.known().await?.into_iter().find(|node| node.name == *name);
        node.ok_or_else(|| Failure::refused(sentence!("this node was removed from luci")))
    }
}

impl procedures::Cluster for ClusterClient<'_> {
    fn nodes(&self) -> BoxFuture<'_, Result<Vec<NodeName>>> {
        Box::pin(async { Ok(self.known().await?.into_iter().filter(|it| !it.is_voter).map(|it| it.name).collect()) })
    }

    fn machines(&self) -> BoxFuture<'_, Result<Vec<NodeName>>> {
        Box::pin(async { Ok(self.known().await?.into_iter().map(|node| node.name).collect()) })
    }

    fn exchange<'a>(&'a self, node: &'a NodeName, exchange: Exchange) -> BoxFuture<'a, Result<Vec<u8>>> {
        Box::pin(async move {
            let ricci = self.app.clients.paired(&self.node(node).await?)?;
            let is_fence_test = exchange.spec == calls::TEST_FENCE.spec;
            let _one_at_a_time = if is_fence_test { Some(self.app.fence_tests.lock().await) } else { None };
            Ok(ricci.exchange(exchange).await?)
        })
    }

    fn view(&self) -> BoxFuture<'_, View> {
        let snapshot = self.cluster.as_ref().map(|cluster| self.app.watchers.snapshot_or_unknown(cluster));
        Box::pin(std::future::ready(snapshot.as_ref().map(view).unwrap_or_default()))
    }

    fn wait(&self, limit: Duration, seen: Option<u64>) -> BoxFuture<'_, ()> {
        let changes = self.cluster.as_ref().and_then(|cluster| self.app.watchers.subscribe(cluster.id));
        let changed = async move {
            let has_changed = match (changes, seen) {
                (Some(mut changes), Some(seen)) => changes.wait_for(|snapshot| snapshot.revision != seen).await.is_ok(),
                _ => false,
            };
            if !has_changed {
                std::future::pending::<()>().await;
            }
        };
        Box::pin(async move {
            let _ = tokio::time::timeout(limit, changed).await;
        })
    }

    fn refresh(&self) {
        if let Some(cluster) = &self.cluster {
            self.app.watchers.nudge(cluster.id);
        }
    }

    fn conf(&self) -> BoxFuture<'_, Result<String>> {
        Box::pin(async { Ok(self.app.current_conf(self.managed()?).await?.stored.text) })
    }

    fn last_event(&self) -> BoxFuture<'_, Result<i64>> {
        Box::pin(async { Ok(self.app.repo.last_event(self.managed()?.id).await?) })
    }

    fn events(&self, after: i64) -> BoxFuture<'_, Result<Vec<Event>>> {
        Box::pin(async move {
            // Events are sorted by the clocks of several nodes, so a few older ones can be among the newest.
            let new = (self.last_event().await? - after + 100).clamp(1, EVENTS_MAX);
            let stored = self.app.repo.events(self.managed()?.id, &EventFilter::default(), new).await?;
            let events = stored.into_iter().rev().filter(|event| event.id > after);
            Ok(events.map(|it| Event::new(it.at, it.kind.clone(), it.subject.clone(), it.detail())).collect())
        })
    }

    fn own_leases(&self, request: &LeaseRequest) -> Vec<Lease> {
        let (Some(cluster), own) = (&self.cluster, &self.app.leases) else { return Vec::new() };
        let now_ms = u64::try_from(own.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let mut tables = own.tables.lock().unwrap_or_else(PoisonError::into_inner);
        // A task for which the line has no room waits for itself.
        tables.entry(cluster.id).or_default().handle(request, now_ms).unwrap_or_else(|| vec![request.lease.clone()])
    }

    fn now(&self) -> Time {
        clock::time(clock::now_ms())
    }

    fn random(&self) -> u128 {
        uuid::Uuid::new_v4().as_u128()
    }
}
