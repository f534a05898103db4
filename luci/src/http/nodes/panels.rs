//! The panels and the page of a node.

use backend::app::configuration::form_base::FormBase;
use backend::app::{App, Principal};
use backend::clock;
use backend::repo::clusters::Cluster;
use backend::repo::history::events::EventFilter;
use backend::url::part;
use backend::watcher::Snapshot;
use model::sentence;
use model::sentence::Text;
use views::components::form_errors::FormErrors;
use views::fencing::fence_methods::{DeviceChoice, methods};
use views::history::events::EventsPanel;
use views::layout::header::HeadPanel;
use views::nodes::pages::{NodePage, NodePanel};
use views::nodes::usage::GraphsPanel;

use crate::http::fencing::fence_tests_panel::standings_panel;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{at, cluster_shell, known_conf, snapshot};

/// Number of events on a node's page.
const EVENTS: i64 = 20;

pub(in crate::http) async fn node_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    name: &str,
    snapshot: &Snapshot,
) -> Result<NodePanel, PageError> {
    let row = app.node(cluster, name).await?;
    let conf = known_conf(app, cluster).await?;
    Ok(NodePanel::new(&cluster.name, &row, snapshot, conf.as_deref(), who))
}

pub(in crate::http) async fn graphs_panel(
    app: &App,
    cluster: &Cluster,
    name: &str,
    hours: Option<i64>,
) -> Result<GraphsPanel, PageError> {
    let node = app.node(cluster, name).await?;
    let now = clock::now_ms();
    let history = app.repo.usage_of(node.id, now).await?;
    Ok(GraphsPanel::new(snapshot(app, cluster).nodes.get(&node.name), &history, now, hours))
}

pub(in crate::http) async fn node_page(
    app: &App,
    who: Principal,
    cluster: &str,
    name: &str,
    errors: FormErrors,
) -> Result<NodePage, PageError> {
    let cluster = app.cluster(cluster).await?;
    let snapshot = snapshot(app, &cluster);
    let working = app.page_conf(&who, &cluster).await?;
    let version = working.as_ref().map_or_else(String::new, |stored| FormBase::of(stored).to_string());
    let conf = working.and_then(|stored| app.load_conf(&stored).conf);
    let filter = EventFilter { subject: Some(("node", name.to_owned())), ..EventFilter::default() };
    let events = app.repo.events(cluster.id, &filter, EVENTS).await?;
    let incidents = app.incidents_of(&cluster, &events).await?;
    let configured = conf.as_ref().and_then(|conf| conf.node(&name.into()));
    let domains = conf.iter().flat_map(|conf| &conf.domains).filter_map(|domain| {
        let (_, priority) = domain.nodes.iter().find(|(node, _)| node.as_str() == name)?;
        let text =
            if domain.ordered { sentence!("priority {priority}", priority).into() } else { Text::from("member") };
        Some((domain.name.to_string(), text))
    });
    let devices = conf.iter().flat_map(|conf| &conf.fence_devices);
    Ok(NodePage {
        head: HeadPanel::new(&cluster.name, &snapshot, &who),
        node: node_panel(app, &who, &cluster, name, &snapshot).await?,
        graphs: graphs_panel(app, &cluster, name, None).await?,
        events: EventsPanel::new(&events, &incidents).with_logs(&cluster.name, &who),
        name: name.to_owned(),
        root: node_address(&cluster, name),
        methods: methods(configured, conf.as_ref()),
        needs_fencing: conf.iter().all(|conf| conf.needs_fencing()),
        standings: standings_panel(app, &cluster, Some(name)).await?,
        devices: devices.map(|d| DeviceChoice { name: d.name.clone(), agent: d.agent.clone() }).collect(),
        domains: domains.collect(),
        votes: configured.map_or_else(String::new, |node| node.votes.to_string()),
        altname: configured.and_then(|node| node.altname.clone()).unwrap_or_default(),
        configured: configured.is_some(),
        base: version,
        errors,
        shell: cluster_shell(
            app,
            who,
            &cluster,
            "nodes",
            &format!("head,node,graphs,standings,events&node={}", part(name)),
        )
        .await?
        .about(name),
        cluster: cluster.name,
    })
}

pub(in crate::http) fn node_address(cluster: &Cluster, node: &str) -> String {
    at(cluster, &format!("/nodes/{}", part(node)))
}
