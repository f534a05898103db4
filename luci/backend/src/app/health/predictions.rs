//! Explanations and predictions from the engine, queried from a cluster member. Queries change nothing. Members that do
//! not respond are skipped, and the whole query has one deadline.

use std::time::Duration;

use management::wire::api::CheckConf;
use model::conf::changes::delta::Delta;
use model::conf::edit::{self, Edit};
use model::conf::{self, Document, Finding};
use model::ids::{NodeName, ServiceName};
use model::placement::why::{Assumption, Explanation, Prediction};
use model::sentence;

use crate::app::configuration::conf::{raise_version, refused};
use crate::app::{App, AppError, Principal};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::configuration::versions::StoredConf;
use crate::ricci_client::{Ricci, RicciError};
use crate::watcher::StreamState;

/// Deadline: long enough for one member that hangs and one that responds.
const DEADLINE: Duration = Duration::from_secs(8);

/// A member's response, with its timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberResponse<T> {
    pub by: NodeName,
    pub at: i64,
    pub what: T,
}

impl App {
    /// Explains the state of a service.
    pub async fn explain(
        &self,
        cluster: &Cluster,
        service: &ServiceName,
    ) -> Result<MemberResponse<Explanation>, AppError> {
        match self
            .ask_members(cluster, |ricci| async move { ricci.call(calls::WHY.of(service.as_str()), &()).await })
            .await
        {
            Err(AppError::Ricci(error)) if is_unknown(&error) => {
                Err(AppError::NoSuch { what: "service", name: service.to_string() })
            }
            told => told,
        }
    }

    /// Explains for each service whether it can run on a node, with the answers of a single member.
    pub async fn explain_node(
        &self,
        cluster: &Cluster,
        node: &NodeName,
    ) -> Result<MemberResponse<Vec<Explanation>>, AppError> {
        self.ask_members(cluster, |ricci| async move { ricci.call(calls::NODE_WHY.of(node.as_str()), &()).await }).await
    }

    /// Predicts the result of an assumption, if all agents and fence devices succeed.
    pub async fn predict(
        &self,
        cluster: &Cluster,
        assumption: &Assumption,
    ) -> Result<MemberResponse<Prediction>, AppError> {
        self.ask_members(cluster, |ricci| async move { ricci.call(calls::PREDICT, assumption).await }).await
    }

    /// Predicts the result of applying the user's draft now.
    pub async fn predict_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
    ) -> Result<MemberResponse<Prediction>, AppError> {
        self.open_draft(who, cluster).await?;
        self.predict_edits(who, cluster, &[]).await
    }

    /// Predicts the result of applying these edits now, together with the user's draft.
    pub async fn predict_edits(
        &self,
        who: &Principal,
        cluster: &Cluster,
        edits: &[Edit],
    ) -> Result<MemberResponse<Prediction>, AppError> {
        let unresolved = || {
            AppError::Conflict(sentence!("Your draft conflicts with a later version; update the draft first").into())
        };
        let mut document = Document::parse(&self.next_conf(who, cluster).await?.ok_or_else(unresolved)?).0;
        edit::apply_all(&mut document, edits).map_err(|(_, error)| refused(error))?;
        self.predict(cluster, &Assumption::Conf { text: document.print() }).await
    }

    /// Predicts the result of restoring the version `old` in place of `now`.
    pub async fn predict_version(
        &self,
        cluster: &Cluster,
        now: &StoredConf,
        old: &StoredConf,
    ) -> Result<Prediction, AppError> {
        let text = raise_version(&old.text, now.version)?;
        Ok(self.predict(cluster, &Assumption::Conf { text }).await?.what)
    }

    /// The resources that would stop and start if the user's draft were applied; `None` if the draft or the latest
    /// version cannot be parsed, or if they conflict.
    pub async fn draft_delta(&self, who: &Principal, cluster: &Cluster) -> Result<Option<Delta>, AppError> {
        let next = self.next_conf(who, cluster).await?.and_then(|text| conf::load_view(&text));
        let now = self.current_conf(cluster).await?.loaded.conf;
        Ok(now.zip(next).map(|(now, next)| Delta::between(&now, &next)))
    }

    /// What a member's agents and its network object to in a new configuration, such as an address that is in use.
    /// Empty without an answer: the member checks again when it gets the version.
    pub async fn objections(&self, cluster: &Cluster, text: String) -> Vec<Finding> {
        let check = &CheckConf { text, agents: true };
        let told = self.ask_members(cluster, |ricci| async move { ricci.call(calls::TRY_CONF, check).await }).await;
        told.map(|told| told.what.findings).unwrap_or_default()
    }

    /// The objections to the user's draft.
    pub async fn draft_objections(&self, who: &Principal, cluster: &Cluster) -> Result<Vec<Finding>, AppError> {
        let Some(text) = self.next_conf(who, cluster).await? else { return Ok(Vec::new()) };
        Ok(self.objections(cluster, text).await)
    }

    /// Queries one member after another until one answers.
    pub(super) async fn ask_members<T, W: Future<Output = Result<T, RicciError>>>(
        &self,
        cluster: &Cluster,
        ask: impl Fn(Ricci) -> W,
    ) -> Result<MemberResponse<T>, AppError> {
        self.ask_within(cluster, DEADLINE, ask).await
    }

    /// Like `ask_members`, with another deadline.
    pub(in crate::app) async fn ask_within<T, W: Future<Output = Result<T, RicciError>>>(
        &self,
        cluster: &Cluster,
        deadline: Duration,
        ask: impl Fn(Ricci) -> W,
    ) -> Result<MemberResponse<T>, AppError> {
        let snapshot = self.watchers.snapshot(cluster.id);
        if snapshot.is_some_and(|snapshot| matches!(snapshot.link, StreamState::NotRunning { .. })) {
            let text = sentence!(
                "{cluster} is not running on any node; have the nodes join the cluster first",
                cluster = cluster.name
            );
            return Err(AppError::Unreachable(text.into()));
        }
        let mut last: Option<AppError> = None;
        let asking = async {
            for ricci in self.members(cluster.id).await? {
                let by = ricci.node().clone();
                match ask(ricci).await {
                    Ok(what) => return Ok(Some(MemberResponse { by, at: clock::now_ms(), what })),
                    // A member that is still joining has less information than the next one.
                    Err(error) if error.is_about_the_node() || is_unknown(&error) => last = Some(error.into()),
                    Err(error) => return Err(error.into()),
                }
            }
            Ok::<_, AppError>(None)
        };
        match tokio::time::timeout(deadline, asking).await {
            Ok(Ok(Some(told))) => Ok(told),
            Ok(Err(error)) => Err(error),
            Ok(Ok(None)) | Err(_) => Err(last.unwrap_or_else(|| {
                AppError::Unreachable(
                    sentence!(
                        "no member of {cluster} responded within {seconds} s",
                        cluster = cluster.name,
                        seconds = deadline.as_secs()
                    )
                    .into(),
                )
            })),
        }
    }
}

/// The member does not have the requested object.
fn is_unknown(error: &RicciError) -> bool {
    error.problem().is_some_and(|problem| problem.code == management::wire::api::ProblemCode::NotFound)
}
