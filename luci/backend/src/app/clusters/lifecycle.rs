//! Clusters: create, add an existing one, and remove. Long operations run as tasks.

use crate::app::accounts::users::AccountSummary;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use super::setup::{Setup, check_host_name};
use crate::app::configuration::conf;
use crate::app::memory::tasks::PairSecret;
use crate::app::tasks::inputs::Input;
use crate::app::{App, AppError, FieldError, Principal};
use crate::ids::{ClusterId, NodeRow};
use crate::repo::clusters::{Cluster, ClusterState};
use crate::repo::nodes::NewNode;

/// Maximum length of a cluster name.
const CLUSTER_NAME_MAX: usize = 255;
/// Maximum number of nodes in a cluster.
const NODES_MAX: usize = 32;

/// A node from a form, with its credentials.
#[derive(Debug, Clone)]
pub struct NodeEntry {
    pub node: NewNode,
    pub secret: Option<PairSecret>,
}

/// Checks the rules for cluster names.
pub fn check_cluster_name(name: &str) -> Result<(), FieldError> {
    let ok = !name.is_empty()
        && name.len() <= CLUSTER_NAME_MAX
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'));
    if ok { Ok(()) } else { Err(FieldError::new("name", "use letters, digits and . _ - for the cluster name")) }
}

pub(super) fn check_entries(entries: &[NodeEntry]) -> Vec<FieldError> {
    let mut wrong = Vec::new();
    for (place, entry) in entries.iter().enumerate() {
        wrong.extend(check_host_name(&format!("node-{place}-name"), entry.node.name.as_str()).err());
        wrong.extend(check_host_name(&format!("node-{place}-host"), &entry.node.host).err());
        if entry.secret.is_none() {
            wrong.push(FieldError::new(
                format!("node-{place}-secret"),
                sentence!(
                    "enter either a one-time token or the password of the user ricci on {node}",
                    node = entry.node.name
                ),
            ));
        }
        if entries[..place].iter().any(|other| other.node.name == entry.node.name) {
            wrong.push(FieldError::new(
                format!("node-{place}-name"),
                sentence!("{name} is listed twice", name = entry.node.name),
            ));
        }
    }
    wrong
}

impl App {
    /// Starts creating a cluster; returns the task ID.
    pub async fn create_cluster(
        &self,
        who: &Principal,
        name: &str,
        entries: Vec<NodeEntry>,
        setup: &Setup,
    ) -> Result<String, AppError> {
        let names: Vec<NodeName> = entries.iter().map(|entry| entry.node.name.clone()).collect();
        let mut wrong = check_entries(&entries);
        wrong.extend(setup.check(&names));
        wrong.extend(check_cluster_name(name).err());
        if entries.is_empty() {
            wrong.push(FieldError::new("node-0-name", "enter at least one node"));
        }
        if entries.len() > NODES_MAX {
            wrong.push(FieldError::new("node-0-name", sentence!("at most {max} nodes", max = NODES_MAX)));
        }
        if !wrong.is_empty() {
            return Err(AppError::Invalid { fields: wrong });
        }
        let first = conf::first_version(name, &names, setup, &who.name)?;
        let Some(cluster) = self.repo.add_cluster(name, ClusterState::Creating).await? else {
            return Err(AppError::field("name", sentence!("luci already manages a cluster named {name}", name)));
        };
        self.repo.store_conf(cluster, &first).await?;
        let mut rows = Vec::new();
        for entry in entries {
            rows.push((self.add_entry(Some(cluster), &entry.node).await?, entry.secret));
        }
        let nodes: Vec<NodeRow> = rows.iter().map(|(row, _)| *row).collect();
        self.watchers.start(cluster).await?;
        let list = names.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        self.audit(who, Some(name), "create-cluster", name, sentence!("nodes {list}", list), "begun").await?;
        self.begin(who, Some(cluster), Input::CreateCluster { nodes }, rows).await
    }

    /// Starts adding an existing cluster through one of its nodes; returns the task ID.
    pub async fn import_cluster(&self, who: &Principal, entry: NodeEntry) -> Result<String, AppError> {
        let wrong = check_entries(std::slice::from_ref(&entry));
        if !wrong.is_empty() {
            return Err(AppError::Invalid { fields: wrong });
        }
        let row = self.add_entry(None, &entry.node).await?;
        self.audit(who, None, "import-cluster", &entry.node.host, "", "begun").await?;
        self.begin(who, None, Input::ImportCluster { node: row }, vec![(row, entry.secret)]).await
    }

    /// Fails while luci has a task on the cluster, which would vanish with its work half done.
    pub async fn check_removable(&self, cluster: &Cluster) -> Result<(), AppError> {
        if self.repo.open_tasks().await?.iter().any(|task| task.cluster_id == Some(cluster.id) && !task.is_of_ccs()) {
            let name = &cluster.name;
            let text = sentence!("{name} has an unfinished task; wait for the task to finish, or cancel it", name);
            return Err(AppError::Conflict(text.into()));
        }
        Ok(())
    }

    /// What is deleted together with a cluster, apart from its history.
    pub async fn dependents(&self, cluster: &Cluster) -> Result<Vec<Text>, AppError> {
        let channels = self.repo.channels().await?.into_iter().filter(|channel| channel.cluster == Some(cluster.id));
        let channels = Vec::from_iter(channels.map(|channel| channel.name));
        let mut roles = Vec::new();
        let mut tokens = Vec::new();
        let mut drafts = Vec::new();
        for AccountSummary { user, grants, tags, .. } in self.accounts().await? {
            roles.extend(
                (grants.contains_key(&cluster.id) || tags.contains_key(&cluster.id)).then(|| user.name.clone()),
            );
            let own =
                self.repo.api_tokens_of(user.id).await?.into_iter().filter(|it| it.cluster_id == Some(cluster.id));
            tokens.extend(own.map(|token| format!("{} ({})", token.name, user.name)));
            drafts.extend(self.repo.draft(cluster.id, user.id).await?.map(|_| user.name));
        }
        let list = |names: Vec<String>| Some(names.join(", ")).filter(|names| !names.is_empty());
        let all = [
            list(channels).map(|names| sentence!("the notification channels {names}", names)),
            list(roles).map(|names| sentence!("the roles of {names} on this cluster", names)),
            list(tokens).map(|names| sentence!("the API tokens {names}", names)),
            list(drafts).map(|names| sentence!("the drafts of {names}", names)),
        ];
        Ok(all.into_iter().flatten().map(Text::from).collect())
    }

    /// Removes a cluster from luci; the cluster itself keeps running.
    pub async fn remove_cluster(&self, who: &Principal, cluster: &Cluster) -> Result<(), AppError> {
        self.check_removable(cluster).await?;
        let deleted = self.dependents(cluster).await?.into_iter().map(|what| sentence!("{what} deleted", what).into());
        let detail = Text::clauses([Text::from("removed from luci only")].into_iter().chain(deleted));
        self.watchers.stop(cluster.id);
        self.repo.remove_cluster(cluster.id).await?;
        Ok(self.audit(who, Some(&cluster.name), "remove-cluster", &cluster.name, detail, "done").await?)
    }

    pub(in crate::app) async fn add_entry(
        &self,
        cluster: Option<ClusterId>,
        node: &NewNode,
    ) -> Result<NodeRow, AppError> {
        self.repo.add_node(cluster, node).await?.ok_or_else(|| {
            AppError::field("node-0-name", sentence!("a node named {name} already exists", name = node.name))
        })
    }
}
