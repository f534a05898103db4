//! The lists of nodes, fence devices, failover domains, resources and service groups, for pages and live updates.

use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use backend::watcher::Snapshot;
use model::conf::{Document, load_view};
use serde::Deserialize;
use views::Shell;
use views::components::preferred::MovesPanel;
use views::layout::header::HeadPanel;
use views::lists::sources::Sources;
use views::lists::{List, domains, fence_devices, nodes, resources, services};

use crate::http::layout::error::PageError;
use crate::http::layout::page::{cluster_shell, known_conf, snapshot};

/// The query of a list.
#[derive(Debug, Deserialize)]
pub(in crate::http) struct Filter {
    #[serde(default)]
    pub(in crate::http) q: String,
    #[serde(default)]
    pub(in crate::http) tag: String,
}

/// Includes what exists only in the user's draft, so that the user can continue to edit it.
pub(in crate::http) async fn sources<'a>(
    app: &App,
    who: &'a Principal,
    cluster: &Cluster,
    snapshot: &'a Snapshot,
) -> Result<Sources<'a>, PageError> {
    let applied = known_conf(app, cluster).await?;
    let draft = Box::pin(app.draft_conf(who, cluster)).await?;
    Ok(Sources::new(&cluster.name, who, snapshot, applied, draft.and_then(|draft| load_view(&draft.text))))
}

/// The list of a tab.
pub(in crate::http) async fn list(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    tab: &str,
    tag: &str,
) -> Result<List, PageError> {
    let snapshot = snapshot(app, cluster);
    let sources = sources(app, who, cluster, &snapshot).await?;
    Ok(match tab {
        "nodes" => nodes::list(&sources, &app.repo.nodes_of(cluster.id).await?),
        "fence-devices" => fence_devices::list(&sources, &app.method_standings(cluster, None).await?),
        "failover-domains" => domains::list(&sources),
        "resources" => {
            let text = app.working_conf(who, cluster).await?.map(|stored| stored.text).unwrap_or_default();
            resources::list(&sources, &Document::parse(&text).0)
        }
        "services" => services::list(&sources, tag),
        _ => return Err(PageError::NoSuchPage),
    })
}

/// The list of a tab in its frame. `panels` are the other live parts of the page.
pub(in crate::http) async fn framed(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    (tab, panels): (&'static str, &str),
    filter: &Filter,
) -> Result<(Shell, HeadPanel, List), PageError> {
    let list = list(app, &who, cluster, tab, &filter.tag).await?.filtered(&filter.q);
    let shell = cluster_shell(app, who, cluster, tab, &format!("head,list,{panels}")).await?;
    let head = HeadPanel::new(&cluster.name, &snapshot(app, cluster), &shell.who);
    Ok((shell, head, list))
}

/// The moves that the applied priorities suggest: in one domain, or in all for an empty name.
pub(in crate::http) async fn moves_panel(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    domain: &str,
) -> Result<MovesPanel, PageError> {
    let conf = known_conf(app, cluster).await?;
    Ok(MovesPanel::new(&cluster.name, &snapshot(app, cluster), conf.as_deref(), domain, who))
}
