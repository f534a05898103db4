//! Replicated databases: checks the nodes and starts the task that adds one, changes its copies and settings, and
//! builds the requests that need a typed confirmation. `management::databases` has the checks and the edits.

use futures_util::future::join_all;
use management::api::Secret;
use management::databases::{self, CopyPlan, CopyQuery, Invalid, NewDatabase, Report, Review, edits};
use management::servers::Setup;
use shared::conf::edit::{self, Edit};
use shared::conf::model::Conf;
use shared::conf::{self, Document, sealed};
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::Text;
use shared::status::{Command, Membership};

use super::conf::{Changed, Current, refused};
use super::tasks::{Input, Plan, WHOLE_CLUSTER};
use super::templates::Creation;
use super::{App, AppError, Who};
use crate::ids::NodeRow;
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::repo::tasks::{StepKind, TaskKind};
use crate::ricci_client::RicciError;
use crate::tokens;

impl From<Invalid> for AppError {
    fn from(Invalid { field, text }: Invalid) -> Self {
        Self::field(field, text)
    }
}

/// Which review the administrator has accepted.
#[derive(Debug, Clone, Copy)]
pub enum Accepted<'a> {
    Nothing,
    /// The one with this `digest`.
    Shown(&'a str),
    Any,
}

impl Accepted<'_> {
    fn covers(self, review: &Review) -> bool {
        !review.has_errors()
            && match self {
                Self::Nothing => false,
                Self::Shown(shown) => shown == digest(review),
                Self::Any => true,
            }
    }
}

/// Identifies what the administrator has read. Sizes are left out, because they change while a server runs.
pub fn digest(review: &Review) -> String {
    let texts = review.findings.iter().map(|finding| &finding.text).chain(&review.changes);
    let parts = texts.filter_map(Text::sentence).flat_map(|sentence| {
        let values = sentence.args.iter().filter(|(name, _)| *name != "size" && *name != "free");
        values.map(|(_, value)| value.to_string()).chain([sentence.id.to_string()])
    });
    tokens::hash(&parts.collect::<Vec<_>>().join("\n"))
}

/// Fails if the edits are impossible, or cause errors in the configuration.
pub(crate) fn check_edits(text: &str, changes: &[Edit]) -> Result<(), AppError> {
    let mut document = Document::parse(text).0;
    edit::apply_all(&mut document, changes).map_err(|(_, error)| refused(error))?;
    conf::load(&document.print()).accept_after(text).map(drop).map_err(AppError::Findings)
}

/// The model of a configuration.
pub fn model(current: &Current) -> Result<&Conf, AppError> {
    let unreadable = || AppError::Findings(current.loaded.findings.clone());
    current.loaded.conf.as_ref().ok_or_else(unreadable)
}

/// A request that puts data at risk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repair {
    Rebuild,
    Discard,
    AcceptLoss,
}

impl Repair {
    /// `verb` is that of its command.
    pub fn parse(verb: &str) -> Result<Self, AppError> {
        match verb {
            "rebuild-copy" => Ok(Self::Rebuild),
            "discard-data" => Ok(Self::Discard),
            "accept-loss" => Ok(Self::AcceptLoss),
            other => Err(AppError::NoSuch { what: "request", name: other.to_owned() }),
        }
    }

    /// The name that must be typed, if any.
    pub fn confirmation<'a>(self, service: &'a ServiceName, node: &'a str) -> Option<&'a str> {
        match self {
            Self::Rebuild => None,
            Self::Discard => Some(node),
            Self::AcceptLoss => Some(service.bare()),
        }
    }

    pub fn command(self, service: ServiceName, node: &str) -> Result<Command, AppError> {
        match self {
            Self::AcceptLoss => Ok(Command::AcceptLoss { service }),
            _ if node.is_empty() => Err(AppError::field("node", sentence!("choose one node"))),
            Self::Rebuild => Ok(Command::RebuildCopy { service, node: node.into() }),
            Self::Discard => Ok(Command::DiscardData { service, node: node.into() }),
        }
    }
}

fn stages(creation: &databases::Creation, nodes: &[Node]) -> Vec<(StepKind, Vec<NodeRow>)> {
    let rows = |names: &[NodeName]| -> Vec<NodeRow> {
        names.iter().filter_map(|name| nodes.iter().find(|node| node.name == *name)).map(|node| node.id).collect()
    };
    let mut stages = vec![
        (StepKind::ServerData, rows(&creation.set_aside)),
        (StepKind::ServiceSave, vec![WHOLE_CLUSTER]),
        (StepKind::DatabaseCopy, rows(&creation.nodes)),
        (StepKind::ServiceStart, vec![WHOLE_CLUSTER]),
    ];
    stages.retain(|(_, rows)| !rows.is_empty());
    stages
}

impl App {
    async fn copy_report(&self, nodes: &[Node], name: &NodeName, query: &CopyQuery) -> Report {
        let facts = match nodes.iter().find(|node| node.name == *name) {
            Some(node) => {
                let facts = async { self.clients.paired(node)?.inspect_copy(query).await }.await;
                facts.map_err(|error: RicciError| error.text())
            }
            None => Err("this node was removed from luci".into()),
        };
        Report { node: name.clone(), facts }
    }

    /// A copy is made only on a node that is in service.
    fn require_in_service(&self, cluster: &Cluster, nodes: &[NodeName]) -> Result<(), AppError> {
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        let is_absent = |name: &&NodeName| {
            let node = snapshot.live().and_then(|status| status.node(name));
            node.is_none_or(|node| node.member != Membership::Member || node.standby)
        };
        let Some(node) = nodes.iter().find(is_absent) else { return Ok(()) };
        Err(AppError::Conflict(sentence!("{node} is offline or in standby; bring it into service first", node).into()))
    }

    /// The node that runs the service, as far as luci knows.
    pub fn primary_of(&self, cluster: &Cluster, service: &ServiceName) -> Option<NodeName> {
        self.watchers.snapshot_or_unknown(cluster).live()?.service(service)?.owner.clone()
    }

    /// Checks a new database on its nodes. If the review is accepted, starts the task and also returns its ID.
    pub async fn add_database(
        &self,
        who: &Who,
        cluster: &Cluster,
        entries: &NewDatabase,
        accepted: Accepted<'_>,
    ) -> Result<(Review, Option<String>), AppError> {
        let current = self.current_conf(cluster).await?;
        let conf = model(&current)?;
        let wanted = entries.parse(conf)?;
        self.require_in_service(cluster, &wanted.nodes)?;
        let (nodes, query) = (self.repo.nodes_of(cluster.id).await?, wanted.query());
        let reports = join_all(wanted.nodes.iter().map(|name| self.copy_report(&nodes, name, &query))).await;
        let unique = uuid::Uuid::new_v4().as_fields().0;
        let (review, creation) = databases::review_database(&wanted, conf, &reports, unique);
        let Some(creation) = creation else { return Ok((review, None)) };
        check_edits(&current.stored.text, &creation.edits)?;
        if !accepted.covers(&review) {
            return Ok((review, None));
        }
        let task = Box::pin(self.begin_database(who, cluster, creation, (&review, &nodes))).await?;
        Ok((review, Some(task)))
    }

    async fn begin_database(
        &self,
        who: &Who,
        cluster: &Cluster,
        creation: databases::Creation,
        (review, nodes): (&Review, &[Node]),
    ) -> Result<String, AppError> {
        // Two tasks that were checked against the same configuration could take the same data.
        let lock = self.conf_lock.of(cluster.id);
        let _one_at_a_time = lock.lock().await;
        self.refuse_second_task(cluster, TaskKind::CreateService).await?;
        let detail = Text::clauses(review.changes.iter().cloned());
        self.audit(who, Some(&cluster.name), "add-database", creation.service.name.as_str(), detail, "accepted")
            .await?;
        for name in &creation.secrets {
            let secret = Secret { value: uuid::Uuid::new_v4().simple().to_string() };
            for node in nodes {
                let stored = async { self.clients.paired(node)?.put_secret(name, &secret).await }.await;
                // The other nodes need it only for the client check, and luci copies it to them later.
                if creation.nodes.contains(&node.name) {
                    stored?;
                }
            }
        }
        let setup =
            Setup { server: Some(creation.query.server), account: Some(creation.account.clone()), ..Setup::default() };
        let (service, stages) = (creation.service.clone(), stages(&creation, nodes));
        let input = Input::CreateService(Box::new(Creation { service, setup, stages, database: Some(creation) }));
        self.begin(who, Plan { kind: TaskKind::CreateService, cluster: Some(cluster.id), input }, Vec::new()).await
    }

    /// Checks a node for a new copy, and adds the copy if the review is accepted. `replace`: the typed name of the node,
    /// if its data may be set aside.
    pub async fn add_copy(
        &self,
        who: &Who,
        cluster: &Cluster,
        (service, node, replace): (&ServiceName, &str, &str),
        accepted: Accepted<'_>,
    ) -> Result<(Review, Option<Changed>), AppError> {
        let current = self.current_conf(cluster).await?;
        let conf = model(&current)?;
        let plan = databases::new_copy_query(conf, service, node, replace)?;
        self.require_in_service(cluster, std::slice::from_ref(&plan.node))?;
        let stopped =
            || AppError::Conflict(sentence!("{name} is not running; start it first", name = service.bare()).into());
        let primary = self.primary_of(cluster, service).ok_or_else(stopped)?;
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let theirs = self.copy_report(&nodes, &plan.node, &plan.query).await;
        let present = self.copy_report(&nodes, &primary, &plan.query).await;
        let review = databases::review_copy(&plan, conf, theirs, present);
        if !accepted.covers(&review) {
            return Ok((review, None));
        }
        let changes = edits::add_copy(&current.loaded.document, conf, service, &plan.node)?;
        check_edits(&current.stored.text, &changes)?;
        let (_, database, _) = edits::find(conf, service)?;
        let secrets: Vec<String> =
            database.attributes.values().filter_map(|it| sealed::referred(it)).map(Into::into).collect();
        Box::pin(self.hand_on_secrets(cluster.id, &plan.node, &secrets)).await?;
        if !review.other_data.is_empty() {
            Box::pin(self.set_aside(who, cluster, &nodes, &plan)).await?;
        }
        let message = sentence!("copy of {name} added on {node}", name = service.bare(), node = plan.node);
        let done = Box::pin(self.edit_conf(who, cluster, current.stored.version, message, |_| Ok(changes))).await?;
        Ok((review, Some(done)))
    }

    async fn set_aside(&self, who: &Who, cluster: &Cluster, nodes: &[Node], plan: &CopyPlan) -> Result<(), AppError> {
        let gone = || AppError::Conflict("this node was removed from luci".into());
        let node = nodes.iter().find(|node| node.name == plan.node).ok_or_else(gone)?;
        self.audit(who, Some(&cluster.name), "set-data-aside", plan.node.as_str(), "", "requested").await?;
        self.clients.paired(node)?.set_copy_aside(&plan.query).await?;
        Ok(())
    }
}
