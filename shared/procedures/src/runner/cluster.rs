//! What a procedure can ask of a cluster. A review needs nothing else.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use calls::claims::{Lease, LeaseRequest};
use calls::{Call, Exchange};
use management::health::{Problem, ProblemKind, Severity};
use management::wire::api::ProblemCode;
use model::conf::edit::{self, Edit};
use model::conf::types::Conf;
use model::conf::{Document, load};
use model::ids::{NodeName, Time};
use model::placement::why::{Assumption, Prediction};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{ClientCheckState, ClusterStatus, FactDetail, Membership, NodeStatus, ReadyState, ServiceStatus};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::runner::failure::{Failure, Result};

/// The traits return boxed futures, so that every procedure is compiled once, in this crate.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The way to the nodes of one cluster, with a clock.
pub trait Cluster: Sync {
    /// All nodes, also those that do not respond. The voter is not one of them.
    fn nodes(&self) -> BoxFuture<'_, Result<Vec<NodeName>>>;

    /// The nodes and the voter.
    fn machines(&self) -> BoxFuture<'_, Result<Vec<NodeName>>> {
        self.nodes()
    }

    /// Makes one call of ricci, and returns the body of its response.
    fn exchange<'a>(&'a self, node: &'a NodeName, exchange: Exchange) -> BoxFuture<'a, Result<Vec<u8>>>;

    fn view(&self) -> BoxFuture<'_, View>;

    /// Returns after `limit`, or earlier if the view may differ from the revision `seen`.
    fn wait(&self, limit: Duration, seen: Option<u64>) -> BoxFuture<'_, ()>;

    /// A node has started or stopped: a cached view should be renewed.
    fn refresh(&self) {}

    /// The text of the latest cluster.conf.
    fn conf(&self) -> BoxFuture<'_, Result<String>>;

    /// A mark for `events`.
    fn last_event(&self) -> BoxFuture<'_, Result<i64>>;

    /// The events after a mark, oldest first.
    fn events(&self, after: i64) -> BoxFuture<'_, Result<Vec<Event>>>;

    /// The leases of this program alone, like `calls::CLAIM`. They keep its tasks apart while no node responds.
    fn own_leases(&self, _request: &LeaseRequest) -> Vec<Lease> {
        Vec::new()
    }

    fn now(&self) -> Time;

    /// Suitable for passwords.
    fn random(&self) -> u128;
}

/// The state of the cluster at one moment.
#[derive(Debug, Clone, Default)]
pub struct View {
    /// `None` unless a member reports it.
    pub status: Option<Arc<ClusterStatus>>,
    /// Every node has reported that the cluster is not running.
    pub is_stopped: bool,
    /// The most serious first, without accepted risks.
    pub problems: Vec<Problem>,
    pub revision: u64,
}

/// Something that has happened in the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub at: i64,
    /// The name of a `FactKind`.
    pub kind: String,
    pub subject: String,
    /// The node on which its service has started.
    pub node: Option<NodeName>,
}

impl Event {
    pub fn new(at: i64, kind: String, subject: String, detail: Option<FactDetail>) -> Self {
        let node = match detail {
            Some(FactDetail::Running { node }) => Some(node),
            _ => None,
        };
        Self { at, kind, subject, node }
    }
}

impl View {
    pub fn live(&self) -> Option<&ClusterStatus> {
        self.status.as_deref()
    }

    pub fn node(&self, name: &NodeName) -> Option<&NodeStatus> {
        self.live()?.node(name)
    }

    pub fn is_member(&self, name: &NodeName) -> bool {
        self.node(name).is_some_and(|node| node.online && node.member == Membership::Member)
    }

    /// The most serious present failure. Risks, such as untested fencing, are none.
    pub fn failure(&self) -> Option<&Problem> {
        self.problems.iter().find(|problem| {
            // The task itself must be able to continue.
            (problem.severity == Severity::Error && problem.kind != ProblemKind::Task)
                || matches!(
                    problem.kind,
                    ProblemKind::Stopped
                        | ProblemKind::NodeFailed
                        | ProblemKind::ClientCheck
                        | ProblemKind::ServiceDegraded
                        | ProblemKind::NodeAbsent
                        | ProblemKind::Connectivity
                        | ProblemKind::QuorumDevice
                        | ProblemKind::Locked
                        | ProblemKind::Alarm
                        | ProblemKind::Ricci
                )
        })
    }

    pub(crate) fn require_live(&self) -> Result<&ClusterStatus> {
        self.live().ok_or_else(|| Failure::unreachable("no cluster member responded; try again"))
    }
}

pub(crate) fn unsolved(problem: &Problem) -> Failure {
    Failure::refused(sentence!("solve this problem first: {problem}", problem = problem.summary))
}

/// Whether the cluster is starting, stopping or moving the service.
pub(crate) fn is_changing(service: &ServiceStatus) -> bool {
    use ServiceState::{Migrating, Recoverable, Starting, Stopping};
    service.request.is_some() || matches!(service.state, Starting | Stopping | Recoverable | Migrating)
}

/// Whether the service or one of its copies is on its way to another state.
pub(crate) fn is_moving(service: &ServiceStatus) -> bool {
    use ServiceState::{Migrating, Recovering, Starting, Stopping};
    matches!(service.state, Starting | Stopping | Recovering | Migrating)
        || service.ready.iter().any(|copy| service.copies && copy.state == ReadyState::Starting)
}

pub(crate) fn awaits_client_check(service: &ServiceStatus) -> bool {
    let is_checked = service.state == ServiceState::Started && !service.frozen;
    is_checked && service.checks.iter().any(|check| check.state == ClientCheckState::Waiting)
}

/// The model of a configuration, which may have errors.
pub(crate) fn model(text: &str) -> Result<Conf> {
    let loaded = load(text);
    loaded.conf.ok_or(Failure::Findings(loaded.findings))
}

pub(crate) fn edited(text: &str, edits: &[Edit]) -> Result<Document> {
    let mut document = Document::parse(text).0;
    edit::apply_all(&mut document, edits).map_err(|(_, error)| error)?;
    Ok(document)
}

/// The configuration after the edits; fails if they are impossible, or cause errors.
pub fn check_edits(text: &str, edits: &[Edit]) -> Result<Conf> {
    check_next(text, &edited(text, edits)?.print())
}

/// The configuration `next`; fails if it has errors that `present` does not have.
pub(crate) fn check_next(present: &str, next: &str) -> Result<Conf> {
    let mut next = load(next);
    next.findings.extend(model::conf::check::check_new_fencing(model::conf::load_view(present).as_ref(), &next));
    Ok(next.accept_after(present).map_err(Failure::Findings)?.0)
}

/// A point in time at which a wait ends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline(Time);

impl Deadline {
    pub(crate) fn left(self, cluster: &dyn Cluster) -> Duration {
        Duration::from_millis(self.0.since_ms(cluster.now()))
    }

    pub(crate) fn has_passed(self, cluster: &dyn Cluster) -> bool {
        self.left(cluster).is_zero()
    }
}

impl dyn Cluster + '_ {
    pub async fn call<Q: Serialize + Sync, A: DeserializeOwned>(
        &self,
        node: &NodeName,
        call: Call<Q, A>,
        request: &Q,
    ) -> Result<A> {
        let body = self.exchange(node, call.encode(request)).await?;
        Ok(call.decode(node, &body)?)
    }

    /// Predicts the result of an assumption, on the first member that responds.
    pub(crate) async fn predict(&self, assumption: &Assumption) -> Result<Prediction> {
        let view = self.view().await;
        let mut nodes = self.nodes().await?;
        nodes.sort_by_key(|name| (!view.node(name).is_some_and(|node| node.local), !view.is_member(name)));
        let mut last = Failure::unreachable("no cluster member responded; try again");
        for node in &nodes {
            match self.call(node, calls::PREDICT, assumption).await {
                // A member that is still joining has less information than the next one.
                Err(error) if error.is_about_the_node() || error.code() == Some(ProblemCode::NotFound) => last = error,
                result => return result,
            }
        }
        Err(last)
    }

    pub(crate) fn deadline(&self, limit: Duration) -> Deadline {
        Deadline(self.now().plus_ms(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX)))
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.now().0.cast_signed()
    }

    /// For the names of secrets.
    pub(crate) fn unique(&self) -> u32 {
        u32::try_from(self.random() >> 96).unwrap_or_default()
    }
}
