//! Node operations: start and stop the cluster software, reboot, pair, add and delete. Fencing is a request to the
//! cluster.

use std::time::Duration;

use calls::RicciError;
use calls::claims::{Claim, Lease, LeaseAction, LeaseRequest};
use futures_util::future::join_all;
use management::wire::api::{StartCluster, StopCluster};
use model::ids::{NodeName, Time};
use model::sentence;
use model::sentence::Text;
use model::status::Membership;
use procedures::clusters::{join, leave};

use crate::app::clusters::lifecycle::NodeEntry;
use crate::app::clusters::setup::check_host_name;
use crate::app::memory::tasks::PairSecret;
use crate::app::tasks::inputs::Input;
use crate::app::{App, AppError, Principal};
use crate::ids::NodeRow;
use crate::repo::clusters::Cluster;
use crate::repo::nodes::{NewNode, Node};

/// How long a page waits until the node accepts an action; the node's state updates live.
pub(in crate::app) const ORDER_WAIT: Duration = Duration::from_secs(4);

/// An action on one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeOrder {
    /// Start the cluster software, now and at boot.
    Join,
    /// Stop the cluster software after services have moved away. The node stays in the configuration.
    Leave,
    Reboot,
}

impl NodeOrder {
    /// Name in URLs and in the audit log.
    pub fn word(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::Leave => "leave",
            Self::Reboot => "reboot",
        }
    }

    /// Label of the button.
    pub fn title(self) -> &'static str {
        match self {
            Self::Join => "Join",
            Self::Leave => "Leave cluster",
            Self::Reboot => "Reboot",
        }
    }

    /// The action with this name.
    pub fn parse(word: &str) -> Option<Self> {
        [Self::Join, Self::Leave, Self::Reboot].into_iter().find(|order| order.word() == word)
    }
}

/// Asks for the leases of running tasks that conflict with taking this node away.
fn held_leases(node: &NodeName) -> LeaseRequest {
    let claim = Claim::Node(node.clone());
    let title = Text::default();
    // Nothing that only stands in line is earlier than this.
    let lease = Lease { holder: String::new(), title, origin: String::new(), claim, needs: Vec::new(), since: Time(0) };
    LeaseRequest { action: LeaseAction::Ask, lease }
}

/// A second node must not go while a task has one. The task's own node may need a reboot as a repair.
fn refuse_beside_task(node: &NodeName, leases: &[Lease]) -> Result<(), AppError> {
    let Some(Lease { title, origin, .. }) = leases.iter().find(|lease| lease.claim != Claim::Node(node.clone())) else {
        return Ok(());
    };
    let other = Text::from(sentence!("{title}, started by {origin}", title, origin));
    Err(AppError::Conflict(
        sentence!("{node} is in use by a task ({other}); wait for the task to finish, or cancel it", node, other)
            .into(),
    ))
}

/// Waits until the node accepts an action.
pub(in crate::app) async fn accepted_in_time(
    name: &str,
    call: impl Future<Output = Result<(), RicciError>>,
) -> Result<(), AppError> {
    match tokio::time::timeout(ORDER_WAIT, call).await {
        Ok(result) => Ok(result?),
        Err(_) => Err(AppError::Unreachable(sentence!("{name} did not respond within {seconds} s; check the node's status to see whether the request was carried \
                out", name, seconds = ORDER_WAIT.as_secs()).into())),
    }
}

impl App {
    /// The node of this cluster with this name.
    pub async fn node(&self, cluster: &Cluster, name: &str) -> Result<Node, AppError> {
        let nodes = self.repo.machines_of(cluster.id).await?;
        nodes
            .into_iter()
            .find(|node| node.name.as_str() == name)
            .ok_or_else(|| AppError::NoSuch { what: "node", name: name.to_owned() })
    }

    /// Fails if a running task relies on this node staying up.
    pub(in crate::app) async fn check_no_task_needs(&self, node: &Node) -> Result<(), AppError> {
        let ricci = self.clients.paired(node)?;
        // A node that does not answer knows of no task.
        let leases = tokio::time::timeout(ORDER_WAIT, ricci.call(calls::CLAIM, &held_leases(&node.name))).await;
        refuse_beside_task(&node.name, &leases.ok().and_then(Result::ok).unwrap_or_default())
    }

    /// Sends an action to several nodes at once, and returns the result for each. If all nodes leave, each stops its own
    /// services, as with `ccs --stopall`. Otherwise a service could fail over to a node that is about to stop.
    pub async fn order_nodes(
        &self,
        who: &Principal,
        cluster: &Cluster,
        names: &[String],
        order: NodeOrder,
    ) -> Result<Vec<Result<(), AppError>>, AppError> {
        let all_nodes = self.repo.nodes_of(cluster.id).await?.iter().all(|node| names.contains(&node.name.0));
        Ok(join_all(names.iter().map(|name| self.send_order(who, cluster, name, (order, all_nodes)))).await)
    }

    /// Sends an action to a node; the result appears in the node's state.
    pub async fn order_node(
        &self,
        who: &Principal,
        cluster: &Cluster,
        name: &str,
        order: NodeOrder,
    ) -> Result<(), AppError> {
        self.send_order(who, cluster, name, (order, false)).await
    }

    async fn send_order(
        &self,
        who: &Principal,
        cluster: &Cluster,
        name: &str,
        (order, all_nodes): (NodeOrder, bool),
    ) -> Result<(), AppError> {
        let node = self.node(cluster, name).await?;
        let ricci = self.clients.paired(&node)?;
        if order != NodeOrder::Join {
            self.check_no_task_needs(&node).await?;
        }
        self.audit(who, Some(&cluster.name), order.word(), name, "", "requested").await?;
        let work = async {
            match order {
                NodeOrder::Join => ricci.call(calls::START_CLUSTER, &StartCluster { enable: true }).await,
                NodeOrder::Leave => ricci.call(calls::STOP_CLUSTER, &StopCluster { disable: true, all_nodes }).await,
                NodeOrder::Reboot => ricci.call(calls::REBOOT, &()).await,
            }
        };
        let result = accepted_in_time(name, work).await;
        if order == NodeOrder::Reboot && result.is_ok() {
            self.watchers.note_reboot(cluster.id, &node);
        }
        self.watchers.nudge(cluster.id);
        if let Err(error) = &result {
            self.audit(
                who,
                Some(&cluster.name),
                order.word(),
                name,
                "",
                sentence!("failed: {error}", error = error.text()),
            )
            .await?;
        }
        result
    }

    /// Starts pairing a known node that is unpaired or has moved; returns the task ID. `with_others`: a password
    /// also pairs all unpaired nodes. The node keeps its present pairing until the new one works.
    pub async fn pair_node(
        &self,
        who: &Principal,
        cluster: &Cluster,
        (name, host, port): (&str, &str, u16),
        secret: Option<PairSecret>,
        with_others: bool,
    ) -> Result<String, AppError> {
        check_host_name("node-0-host", host).map_err(|field| AppError::Invalid { fields: vec![field] })?;
        let Some(secret) = secret else {
            return Err(AppError::field(
                "node-0-secret",
                "enter either a one-time token or the password of the user ricci on that node",
            ));
        };
        let node = self.node(cluster, name).await?;
        self.audit(who, Some(&cluster.name), "pair-node", name, &format!("{host} port {port}"), "begun").await?;
        let mut others = self.repo.nodes_of(cluster.id).await?;
        let is_shared = with_others && matches!(secret, PairSecret::Password(_));
        others.retain(|other| is_shared && other.paired_at.is_none() && other.id != node.id);
        for other in &others {
            self.audit(who, Some(&cluster.name), "pair-node", other.name.as_str(), "", "begun").await?;
        }
        let secrets = others.iter().chain([&node]).map(|node| (node.id, Some(secret.clone()))).collect();
        let others = others.iter().map(|other| other.id).collect();
        let target = Some(NewNode { name: node.name, host: host.to_owned(), port });
        let input = Input::PairNode { node: node.id, others, target };
        self.begin(who, Some(cluster.id), input, secrets).await
    }

    /// Starts adding a node to a cluster; returns the task ID.
    pub async fn add_node(
        &self,
        who: &Principal,
        cluster: &Cluster,
        entry: NodeEntry,
        is_voter: bool,
    ) -> Result<String, AppError> {
        let NodeEntry { node, secret } = entry;
        let wrong: Vec<_> = [
            check_host_name("node-0-name", node.name.as_str()).err(),
            check_host_name("node-0-host", &node.host).err(),
            secret.is_none().then(|| {
                crate::app::FieldError::new(
                    "node-0-secret",
                    "enter either a one-time token or the password of the user ricci on that node",
                )
            }),
        ]
        .into_iter()
        .flatten()
        .collect();
        if !wrong.is_empty() {
            return Err(AppError::Invalid { fields: wrong });
        }
        let NewNode { name, .. } = &node;
        self.admit(cluster, &join::AddNode { node: name.clone(), is_voter, altname: None }.into()).await?;
        let row = self.add_or_reuse_entry(cluster, &node).await?;
        self.repo.set_voter(cluster.id, name, is_voter).await?;
        let address = sentence!("address {host}", host = node.host);
        self.audit(who, Some(&cluster.name), "add-node", name.as_str(), &address, "begun").await?;
        self.begin(who, Some(cluster.id), Input::AddNode { node: row }, vec![(row, secret)]).await
    }

    /// luci has a record of every node in cluster.conf, also of one that is not set up yet.
    async fn add_or_reuse_entry(&self, cluster: &Cluster, node: &NewNode) -> Result<NodeRow, AppError> {
        let nodes = self.repo.machines_of(cluster.id).await?;
        let is_untouched = |known: &&Node| known.name == node.name && known.fingerprint.is_none();
        let Some(known) = nodes.iter().find(is_untouched) else { return self.add_entry(Some(cluster.id), node).await };
        self.repo.move_node(known.id, &node.host, node.port).await?;
        Ok(known.id)
    }

    /// Neither the last node can be deleted, nor a failed one that may still run services.
    async fn check_deletable(&self, cluster: &Cluster, name: &str) -> Result<(), AppError> {
        if self.repo.nodes_of(cluster.id).await?.len() == 1 {
            return Err(AppError::Conflict(
                sentence!(
                    "{name} is the last node of {cluster}; remove the cluster from luci instead",
                    name,
                    cluster = cluster.name
                )
                .into(),
            ));
        }
        let node = NodeName::from(name);
        let member = self.watchers.snapshot(cluster.id).and_then(|seen| Some(seen.live()?.node(&node)?.member));
        if matches!(member, Some(Membership::Lost | Membership::Victim)) {
            return Err(AppError::Conflict(sentence!("{nodes} must be fenced first", nodes = name).into()));
        }
        Ok(())
    }

    /// Fails if the configuration would be invalid without the node. Returns the copies that the cluster loses.
    pub async fn review_node_deletion(&self, cluster: &Cluster, name: &str) -> Result<Vec<Text>, AppError> {
        self.check_deletable(cluster, name).await?;
        let deletion = leave::DeleteNode { node: name.into(), out_of_reach: false };
        Box::pin(procedures::preview(&deletion, &self.reach(cluster))).await?;
        let conf = self.known_conf(cluster.id).await?;
        Ok(conf.map(|conf| leave::lost_copies(&conf, &deletion.node)).unwrap_or_default())
    }

    /// Starts removing a node from its cluster permanently; returns the task ID.
    pub async fn delete_node(&self, who: &Principal, cluster: &Cluster, name: &str) -> Result<String, AppError> {
        let node = self.node(cluster, name).await?;
        self.check_deletable(cluster, name).await?;
        let out_of_reach = self.is_out_of_reach(cluster, &node);
        let input = Input::DeleteNode { node: node.id, name: node.name, out_of_reach };
        self.admit(cluster, &input.clone().plan(&[])).await?;
        self.audit(who, Some(&cluster.name), "delete-node", name, "", "begun").await?;
        self.begin(who, Some(cluster.id), input, Vec::new()).await
    }

    /// Whether the node is unreachable and also not a member of the cluster.
    pub fn is_out_of_reach(&self, cluster: &Cluster, node: &Node) -> bool {
        let Some(snapshot) = self.watchers.snapshot(cluster.id) else { return node.paired_at.is_none() };
        let silent =
            node.paired_at.is_none() || snapshot.nodes.get(&node.name).is_some_and(|seen| seen.silent_since.is_some());
        let member = snapshot
            .live()
            .and_then(|status| status.node(&node.name))
            .is_some_and(|status| status.online || status.member != Membership::Absent);
        silent && !member
    }
}
