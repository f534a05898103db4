//! The list of clusters, and the forms to create and add one.

use askama::Template;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::clusters::{Cluster, ClusterState};
use backend::watcher::{Snapshot, StreamState};
use model::conf::services::tags;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::Membership;

use super::search::{ClusterFilter, Hit};
use crate::components::badge::{self, Badge};
use crate::components::form_errors::FormErrors;
use crate::components::node_row::NodeRowForm;
use crate::components::short_form;
use crate::layout::header::health;
use crate::{Shell, time};

/// A row of the Manage clusters page.
#[derive(Debug)]
pub struct ClusterLine {
    pub name: String,
    pub tags: Vec<String>,
    pub badge: Badge,
    pub sentence: Text,
    pub votes: String,
    pub expected: String,
    pub nodes: Text,
    pub services: Text,
    pub conf_version: String,
    pub age: Text,
    pub task: Option<String>,
    /// Whether the user is an administrator of the cluster.
    pub administrator: bool,
    /// Whether the user can start and stop the cluster.
    pub operator: bool,
    /// Online nodes and running services, each with their total number, if known.
    counts: Option<[usize; 4]>,
}

impl ClusterLine {
    pub fn new(
        cluster: &Cluster,
        snapshot: Option<&Snapshot>,
        nodes_known: usize,
        task: Option<String>,
        role: Role,
    ) -> Self {
        let status = snapshot.and_then(|snapshot| snapshot.status.as_deref());
        let said = snapshot.map(health);
        let live = snapshot.is_some_and(|snapshot| snapshot.live().is_some());
        let unknown = || "unknown".to_owned();
        let counts = status.filter(|_| live).map(|status| {
            let joined = status.nodes.iter().filter(|node| node.member == Membership::Member).count();
            let configured = status.nodes.iter().filter(|node| node.configured).count();
            let started = status.services.iter().filter(|s| s.state == ServiceState::Started).count();
            [joined, configured, started, status.services.len()]
        });
        let badge = match cluster.state {
            ClusterState::Creating => badge::cluster::CREATING,
            ClusterState::Managed => said.as_ref().map_or(badge::cluster::UNKNOWN, |health| health.badge),
        };
        Self {
            name: cluster.name.clone(),
            tags: tags::read(&cluster.tags).into_iter().collect(),
            badge,
            sentence: said.map_or_else(|| unknown().into(), |health| health.sentence),
            votes: status.and_then(|s| s.quorum.votes).filter(|_| live).map_or_else(unknown, |v| v.to_string()),
            expected: status.and_then(|s| s.quorum.votes_expected).map_or_else(unknown, |v| v.to_string()),
            nodes: counts.map_or_else(
                || sentence!("unknown ({nodes_known} nodes)", nodes_known).into(),
                |[joined, all, ..]| sentence!("{joined} of {all} joined", joined, all).into(),
            ),
            services: counts.map_or_else(
                || unknown().into(),
                |[.., started, all]| sentence!("{started} of {all} running", started, all).into(),
            ),
            conf_version: status.and_then(|s| s.conf.as_ref()).map_or_else(unknown, |conf| conf.version.to_string()),
            age: match snapshot.map(|snapshot| &snapshot.link) {
                Some(StreamState::Live { from }) => sentence!("live from {from}", from).into(),
                Some(StreamState::NotRunning { since }) => {
                    sentence!("not running since {time}", time = time(*since)).into()
                }
                Some(StreamState::Lost { since, .. }) => sentence!("unknown since {time}", time = time(*since)).into(),
                None => unknown().into(),
            },
            task,
            administrator: role == Role::Administrator,
            operator: role >= Role::Operator,
            counts,
        }
    }
}

/// The list of clusters; updated live.
#[derive(Debug, Template)]
#[template(path = "clusters/list_panel.html")]
pub struct ClustersPanel {
    clusters: Vec<ClusterLine>,
    tasks: Vec<crate::tasks::TaskLine>,
    administrator: bool,
    /// Calculated from the rows, so that the summary matches them.
    facts: Vec<Text>,
    /// The search; the rows are the matching clusters.
    pub sought: ClusterFilter,
    /// Matches in names and settings.
    hits: Vec<Hit>,
    /// Number of matches that are not shown.
    more: usize,
    /// The tags of all visible clusters, and the one that the rows have.
    pub tags: Vec<String>,
    pub tag: String,
}

impl ClustersPanel {
    /// Clusters with the most serious problems come first.
    pub fn new(mut clusters: Vec<ClusterLine>, tasks: Vec<crate::tasks::TaskLine>, administrator: bool) -> Self {
        clusters.sort_by(|one, other| other.badge.kind.cmp(&one.badge.kind).then_with(|| one.name.cmp(&other.name)));
        let known: Vec<[usize; 4]> = clusters.iter().filter_map(|cluster| cluster.counts).collect();
        let sum = |column: usize| known.iter().map(|counts| counts[column]).sum::<usize>();
        let troubled = clusters.iter().filter(|cluster| cluster.badge.kind != badge::Kind::Ok).count();
        let mut facts: Vec<Text> = vec![sentence!("Clusters: {count}", count = clusters.len()).into()];
        if troubled > 0 {
            facts.push(sentence!("With problems: {troubled}", troubled).into());
        }
        if !known.is_empty() {
            facts.push(sentence!("Nodes online: {online} of {all}", online = sum(0), all = sum(1)).into());
            facts.push(sentence!("Services running: {running} of {all}", running = sum(2), all = sum(3)).into());
        }
        let count = clusters.iter().filter(|it| it.counts.is_none() && it.badge != badge::cluster::STOPPED).count();
        if count > 0 {
            facts.push(sentence!("Status unknown: {count}", count).into());
        }
        Self {
            clusters,
            tasks,
            administrator,
            facts,
            sought: ClusterFilter::default(),
            hits: Vec::new(),
            more: 0,
            tags: Vec::new(),
            tag: String::new(),
        }
    }

    /// As `new`, with a search.
    pub fn with_search(self, sought: ClusterFilter, mut hits: Vec<Hit>) -> Self {
        let more = hits.len().saturating_sub(HITS);
        hits.truncate(HITS);
        Self { sought, hits, more, ..self }
    }

    /// As `new`, with a filter by tag.
    pub fn with_tags(self, tags: impl IntoIterator<Item = String>, tag: &str) -> Self {
        Self { tags: tags.into_iter().collect(), tag: tag.trim().to_lowercase(), ..self }
    }

    /// Whether there are clusters to search.
    pub fn searchable(&self) -> bool {
        !self.clusters.is_empty() || !self.sought.is_all()
    }

    /// Whether the user can start and stop any of the clusters.
    pub fn may_order(&self) -> bool {
        self.clusters.iter().any(|cluster| cluster.operator)
    }
}

/// Maximum number of matches shown.
const HITS: usize = 50;

#[derive(Debug, Template)]
#[template(path = "clusters/list.html")]
pub struct ClustersPage {
    pub shell: Shell,
    pub clusters: ClustersPanel,
    /// The search text as entered.
    pub query: String,
}

#[derive(Debug, Template)]
#[template(path = "clusters/create.html")]
pub struct CreatePage {
    pub shell: Shell,
    pub name: String,
    pub same_secret: bool,
    pub rows: Vec<NodeRowForm>,
    /// The values of the fields `setup-…`.
    pub sent: Vec<(String, String)>,
    pub errors: FormErrors,
}

impl CreatePage {
    /// The fields for the second link and for the timeouts.
    fn setup(&self) -> [Vec<short_form::Input>; 2] {
        let input = |name: &str, label: Text| {
            let value = self.sent.iter().find(|(sent, _)| sent == name).map_or("", |(_, value)| value.as_str());
            short_form::Input::new(&format!("setup-{name}"), label, value)
        };
        let address = |place: usize| input(&format!("address-{place}"), sentence!("Node {n}", n = place + 1).into());
        let timeouts = [
            ("token", "Token timeout (milliseconds)"),
            ("consensus", "Consensus timeout (milliseconds)"),
            ("post_fail_delay", "Post-fail delay (seconds)"),
            ("post_join_delay", "Post-join delay (seconds)"),
        ];
        [(0..self.rows.len()).map(address).collect(), timeouts.map(|(name, label)| input(name, label.into())).into()]
    }

    fn shows_setup(&self) -> bool {
        self.errors.of("second_addresses").is_some() || self.sent.iter().any(|(_, value)| !value.is_empty())
    }
}

#[derive(Debug, Template)]
#[template(path = "clusters/add.html")]
pub struct AddPage {
    pub shell: Shell,
    pub row: NodeRowForm,
    pub errors: FormErrors,
}
