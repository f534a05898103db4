//! The failures that stop a service, and the recovery from a present one, as a member's engine predicts them. The
//! overview gets cached answers and never waits for a node.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use model::placement::why::Assumption;
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, Command, Membership};
use model::survival::{Survival, SurvivalQuery, WeakPoint};
use tokio::time::Instant;

use super::predictions::MemberResponse;
use crate::app::memory::survival::{Entry, PredictedStarts, PredictionCache, PredictionResult};
use crate::app::{App, AppError, Principal};
use crate::clock;
use crate::repo::clusters::Cluster;

/// Longer than the timeout of one member.
const DEADLINE: Duration = Duration::from_secs(25);
/// The review of a draft must also open while the cluster does not respond.
const DRAFT_WAIT: Duration = Duration::from_secs(8);
/// Minimum time between two queries for the cache, so that a busy cluster is not queried after every event.
const PAUSE: Duration = Duration::from_secs(1);
/// A failed query is repeated after this time.
const RETRY: Duration = Duration::from_secs(20);
/// A fencing that ends sooner is not delayed by a prediction.
const QUICK_FENCING_MS: i64 = 2_000;

/// How a draft changes the weak points.
#[derive(Debug, Default)]
pub struct WeakPointChanges {
    pub created: Vec<WeakPoint>,
    pub removed: Vec<WeakPoint>,
}

/// Changes whenever the answer may change.
fn fingerprint(status: &ClusterStatus) -> u64 {
    let mut hasher = DefaultHasher::new();
    let conf = status.conf.as_ref().map(|conf| &conf.digest);
    (conf, status.locked, status.quorum.votes, status.quorum.votes_expected).hash(&mut hasher);
    for node in &status.nodes {
        (node.id, node.online, node.member == Membership::Member, node.standby, node.watchdog.is_some())
            .hash(&mut hasher);
    }
    for service in &status.services {
        (&service.name, service.state, service.frozen, service.running_on()).hash(&mut hasher);
        service.evidence.as_ref().and_then(|evidence| evidence.failed_everywhere()).hash(&mut hasher);
        status.doubts(service).hash(&mut hasher);
    }
    for method in status.evidence.iter().flat_map(|evidence| &evidence.fencing) {
        (method.works(), method.took_ms).hash(&mut hasher);
    }
    hasher.finish()
}

impl App {
    /// Queries a member. A refusal is an error.
    pub async fn survival(
        &self,
        cluster: &Cluster,
        query: &SurvivalQuery,
    ) -> Result<MemberResponse<Survival>, AppError> {
        let told =
            self.ask_within(cluster, DEADLINE, |ricci| async move { ricci.call(calls::SURVIVAL, query).await }).await?;
        match told.what.refused {
            Some(refusal) => Err(AppError::Conflict(refusal.text)),
            None => Ok(told),
        }
    }

    /// The weak points for this status, if they are cached.
    pub fn cached_survival(&self, cluster: &Cluster, status: &ClusterStatus) -> Option<PredictionResult> {
        self.cached(&self.survival_cache.weak_points, cluster, status, |app, cluster| async move {
            Ok(app.survival(&cluster, &SurvivalQuery::default()).await?.what)
        })
    }

    /// Where the services start that wait for fencing; empty if that is not cached.
    pub fn cached_starts(&self, cluster: &Cluster, status: &ClusterStatus) -> Arc<PredictedStarts> {
        let long_ago = clock::time(clock::now_ms() - QUICK_FENCING_MS);
        let waiting = status.nodes.iter().find(|node| node.fencing.as_ref().is_some_and(|it| it.since < long_ago));
        let Some(node) = waiting.filter(|_| status.quorum.quorate) else { return Arc::default() };
        let fenced =
            Assumption::Request { command: Command::AcknowledgeFence { node: node.name.clone(), force: false } };
        let found = self.cached(&self.survival_cache.starts, cluster, status, |app, cluster| async move {
            let changes = app.predict(&cluster, &fenced).await?.what.changes.into_iter();
            let started = changes.filter(|change| change.to.0 == ServiceState::Started);
            Ok(started.filter_map(|change| Some((change.service, change.to.1?))).collect())
        });
        found.and_then(Result::ok).unwrap_or_default()
    }

    /// The answer for this status, if it is cached. Otherwise a member is queried in the background, and the cluster's
    /// pages are updated afterwards.
    fn cached<T, W>(
        &self,
        answers: &Arc<PredictionCache<T>>,
        cluster: &Cluster,
        status: &ClusterStatus,
        ask: impl FnOnce(Self, Cluster) -> W,
    ) -> Option<PredictionResult<T>>
    where
        T: Default + Send + Sync + 'static,
        W: Future<Output = Result<T, AppError>> + Send + 'static,
    {
        let state = fingerprint(status);
        let mut entries = answers.lock();
        let entry = entries.entry(cluster.id).or_default();
        let current = entry.answer.as_ref().filter(|(known, ..)| *known == state);
        let is_due = current.is_none_or(|(_, at, found)| found.is_err() && at.elapsed() > RETRY);
        let found = current.map(|(.., found)| found.clone());
        if is_due && !std::mem::replace(&mut entry.is_asking, true) {
            let earliest = entry.answer.as_ref().map_or_else(Instant::now, |(_, at, _)| *at + PAUSE);
            let asked = ask(self.clone(), cluster.clone());
            let app = self.clone();
            let cluster = cluster.clone();
            let answers = Arc::clone(answers);
            self.background.spawn("survival", async move {
                tokio::time::sleep_until(earliest).await;
                let state = app.watchers.snapshot_or_unknown(&cluster).live().map_or(0, fingerprint);
                let found = asked.await.map(Arc::new).map_err(|error| error.text());
                let entry = Entry { answer: Some((state, Instant::now(), found)), is_asking: false };
                answers.lock().insert(cluster.id, entry);
                app.touch(cluster.id);
            });
        }
        found
    }

    /// The weak points that the user's draft creates and removes; `None` without an answer of the cluster.
    pub async fn draft_weak_points(
        &self,
        who: &Principal,
        cluster: &Cluster,
    ) -> Result<Option<WeakPointChanges>, AppError> {
        let Some(text) = self.next_conf(who, cluster).await? else { return Ok(None) };
        let Some(conf) = model::conf::load_view(&text) else { return Ok(None) };
        let now = SurvivalQuery::default();
        let next = SurvivalQuery { pairs: false, conf: Some(text.clone()) };
        let applied = Assumption::Conf { text };
        let all = async {
            tokio::try_join!(
                self.survival(cluster, &now),
                self.survival(cluster, &next),
                self.predict(cluster, &applied)
            )
        };
        let Ok(Ok((now, next, applied))) = tokio::time::timeout(DRAFT_WAIT, Box::pin(all)).await else {
            return Ok(None);
        };
        // No failure stops a service that the draft deletes or stops, but that is no improvement.
        let ended = Vec::from_iter(applied.what.changes.iter().filter(|change| change.to.0 != ServiceState::Started));
        let mut removed = now.what.beyond(&next.what);
        for point in &mut removed {
            point.services.retain(|name| conf.service(name).is_some() && ended.iter().all(|it| it.service != *name));
        }
        removed.retain(|point| !point.services.is_empty());
        Ok(Some(WeakPointChanges { created: next.what.beyond(&now.what), removed }))
    }
}
