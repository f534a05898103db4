//! Live updates: sends the parts of a page again when they change (server-sent events). After a reconnect, the browser
//! receives all parts, so no change is missed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use axum::Extension;
use axum::extract::{Path, Query, State};
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use backend::app::history::logs::LogChoice;
use backend::app::{App, AppError, Principal};
use backend::language;
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use backend::repo::history::events::EventFilter;
use backend::watcher::Snapshot;
use futures_util::Stream;
use model::conf::types::Conf;
use model::ids::{ConfVersion, RequestId, ServiceName};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use views::FlashPanel;
use views::configuration::drafts::RolloutPanel;
use views::health::readiness;
use views::layout::header::HeadPanel;
use views::lists::List;
use views::lists::domains::{OrderPanel, services_of};
use views::nodes::connectivity::ConnectivityPanel;
use views::nodes::usage::UsagePanel;
use views::overview::matrix::{History, MatrixPanel, digest};

use super::clusters::panels::ClustersQuery;
use super::fencing::fence_tests_panel::standings_panel;
use super::health::checks_panel::checks_panel;
use super::history::logs_panel::logs_panel;
use super::history::notifications_panel::notifications_panel;
use super::layout::error::PageError;
use super::layout::page::{known_conf, request_flash, snapshot};
use super::layout::sidebar::{MenuCache, MenuData};
use super::lists::panels::{list, moves_panel, sources};
use super::overview::panels::{
    events_panel, head_panel, history, incidents_panel, requests_panel, tiles_panel, trouble_panel,
};
use super::resources::balancer::balancer_now;
use super::services::panels::containers_card;
use super::storage::panels::storage_panel;

/// Changes within this time are combined into one update.
const SETTLE: Duration = Duration::from_millis(40);
/// Pages are redrawn at least this often, so that displayed ages stay correct.
const AT_LEAST: Duration = Duration::from_secs(30);
/// Redraw interval for pages with counters, which change without an event.
const COUNTERS: Duration = Duration::from_secs(5);
/// Interval of the heartbeat while nothing changes. A page that receives nothing for longer shows that it is outdated.
const HEARTBEAT: Duration = Duration::from_secs(5);
/// ID of every event: a browser that reconnects with this ID has already received updates.
const FOLLOWED: &str = "1";

/// The parts that a page subscribes to.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Subscription {
    #[serde(default)]
    panels: String,
    /// The active menu entry.
    #[serde(default)]
    tab: String,
    #[serde(default)]
    service: Option<String>,
    #[serde(default)]
    node: Option<String>,
    /// The filter of the list of services.
    #[serde(default)]
    tag: String,
    /// The failover domain whose services the page shows.
    #[serde(default)]
    domain: String,
    /// Name of a load balancer of `service`.
    #[serde(default)]
    balancer: Option<String>,
    #[serde(default)]
    drill: Option<String>,
    #[serde(default)]
    version: Option<u64>,
    /// The range of the graphs.
    #[serde(default)]
    hours: Option<i64>,
    /// The request that the page's message follows.
    #[serde(default)]
    request: Option<RequestId>,
    /// Digest of the matrix on the page (`MatrixPanel::digest`).
    #[serde(default)]
    matrix: Option<u64>,
    /// The other fields of the form of the logs.
    #[serde(flatten)]
    logs: LogChoice,
}

#[derive(Debug, Serialize)]
struct PanelUpdate<'a> {
    id: &'a str,
    html: &'a str,
}

/// A part of a page.
enum PagePart {
    /// HTML of an element, by element ID.
    Drawn { id: String, html: String },
    /// A list, whose rows are sent one by one.
    List(List),
    /// The data of the matrix. It is built last, so that pages that wait for the database do not each hold a copy.
    Matrix { cluster: String, snapshot: Snapshot, conf: Option<Arc<Conf>>, history: History },
}

type PageParts = Vec<PagePart>;

pub(super) async fn cluster_stream(
    State(app): State<App>,
    Extension(sides): Extension<MenuCache>,
    who: Principal,
    cluster: Cluster,
    Query(wanted): Query<Subscription>,
    headers: HeaderMap,
) -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, PageError> {
    let changes = app.watchers.subscribe(cluster.id);
    let changes = changes.ok_or_else(|| AppError::NoSuch { what: "cluster", name: cluster.name.clone() })?;
    let menu = Menu { tab: wanted.tab.clone(), here: Some(cluster.name.clone()) };
    let drawing = app.clone();
    // After a reconnect, the page may match neither its initial content nor the current state, so everything is sent.
    let shown = wanted.matrix.filter(|_| !headers.contains_key("last-event-id"));
    let is_polled = ["storage", "logs", "containers"].iter().any(|panel| wanted.panels.contains(panel));
    let every = if wanted.balancer.is_some() || is_polled { COUNTERS } else { AT_LEAST };
    Ok(stream(app, sides, who, menu, changes, StreamOptions { shown, every }, move |who| {
        let app = drawing.clone();
        let cluster = cluster.clone();
        let wanted = wanted.clone();
        async move { cluster_parts(&app, &who, &cluster, &wanted).await }
    }))
}

/// The user's active menu entry.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Menu {
    #[serde(default)]
    tab: String,
    #[serde(skip)]
    here: Option<String>,
}

pub(super) async fn home_stream(
    State(app): State<App>,
    Extension(sides): Extension<MenuCache>,
    who: Principal,
    Query(menu): Query<Menu>,
    Query(asked): Query<ClustersQuery>,
) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let changes = app.watchers.subscribe_any();
    let drawing = app.clone();
    let tab = menu.tab.clone();
    stream(app, sides, who, menu, changes, StreamOptions::default(), move |who| {
        let app = drawing.clone();
        let tab = tab.clone();
        let asked = asked.clone();
        async move {
            let html = match tab.as_str() {
                "clusters" => crate::http::clusters::panels::clusters_panel(&app, &who, &asked).await?.render()?,
                "tasks" => crate::http::tasks::panels::tasks_panel(&app, &who).await?.render()?,
                "notifications" if who.access.everywhere() == Some(Role::Administrator) => {
                    notifications_panel(&app, &who).await?.render()?
                }
                _ => return Ok(Vec::new()),
            };
            Ok(vec![PagePart::Drawn { id: format!("panel-{tab}"), html }])
        }
    })
}

pub(super) async fn task_stream(
    State(app): State<App>,
    Extension(sides): Extension<MenuCache>,
    who: Principal,
    Path(id): Path<String>,
) -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, PageError> {
    let changes = app.watchers.subscribe_any();
    let drawing = app.clone();
    let here = crate::http::tasks::panels::cluster_of(&app, &id).await?.map(|cluster| cluster.name);
    Ok(stream(app, sides, who, Menu { tab: "tasks".into(), here }, changes, StreamOptions::default(), move |who| {
        let app = drawing.clone();
        let id = id.clone();
        async move {
            let html = crate::http::tasks::panels::task_panel(&app, &who, &id).await?.render()?;
            Ok(vec![PagePart::Drawn { id: "panel-task".to_owned(), html }])
        }
    }))
}

/// Renders the subscribed parts of a cluster.
async fn cluster_parts(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    wanted: &Subscription,
) -> Result<PageParts, PageError> {
    let snapshot = snapshot(app, cluster);
    let mut parts = Vec::new();
    if let Some(id) = &wanted.request
        && let Some(request) = app.repo.request(id).await?.filter(|request| request.cluster == cluster.id)
    {
        let html = FlashPanel { flash: request_flash(&request) }.render()?;
        parts.push(PagePart::Drawn { id: "panel-flash".to_owned(), html });
    }
    for panel in wanted.panels.split(',') {
        let html = match panel {
            "head" if wanted.tab == "overview" => head_panel(app, who, cluster, &snapshot).await?.render()?,
            "head" => HeadPanel::new(&cluster.name, &snapshot, who).render()?,
            "matrix" => {
                let conf = known_conf(app, cluster).await?;
                let history = history(app, cluster, &snapshot).await?;
                parts.push(PagePart::Matrix {
                    cluster: cluster.name.clone(),
                    snapshot: snapshot.clone(),
                    conf,
                    history,
                });
                continue;
            }
            "watchdog" => crate::http::fencing::watchdog_panel::drawn_panel(app, cluster).await?,
            "standings" => standings_panel(app, cluster, wanted.node.as_deref()).await?.render()?,
            "trouble" => trouble_panel(app, who, cluster, &snapshot).await?.render()?,
            "tiles" => tiles_panel(app, who, cluster, &snapshot).await?.render()?,
            "incidents" => incidents_panel(app, cluster).await?.with_logs(&cluster.name, who).render()?,
            "drill" => match &wanted.drill {
                Some(id) => crate::http::health::drills_panel::drill_panel(app, who, cluster, id).await?.render()?,
                None => continue,
            },
            "requests" => requests_panel(app, cluster).await?.render()?,
            "storage" => storage_panel(app, who, cluster).await?.render()?,
            "verdict" => readiness::VerdictPanel::new(&snapshot).render()?,
            "checks" => checks_panel(app, who, cluster).await?.render()?,
            "events" => events_panel(app, cluster, &filter(wanted)).await?.with_logs(&cluster.name, who).render()?,
            "list" => {
                parts.extend(Box::pin(list_parts(app, who, cluster, wanted)).await?);
                continue;
            }
            "moves" => moves_panel(app, who, cluster, &wanted.domain).await?.render()?,
            "connectivity" => ConnectivityPanel::new(&snapshot, known_conf(app, cluster).await?.as_deref()).render()?,
            "node" => match &wanted.node {
                Some(node) => {
                    let panel = crate::http::nodes::panels::node_panel(app, who, cluster, node, &snapshot).await?;
                    parts.push(PagePart::Drawn { id: "panel-system".to_owned(), html: panel.system().render()? });
                    panel.render()?
                }
                None => continue,
            },
            "graphs" => match &wanted.node {
                Some(node) => {
                    crate::http::nodes::panels::graphs_panel(app, cluster, node, wanted.hours).await?.render()?
                }
                None => continue,
            },
            "usage" => UsagePanel::new(&snapshot, known_conf(app, cluster).await?.as_deref()).render()?,
            // Viewers can open this stream, too.
            "logs" if who.may(Role::Operator) => {
                let service = wanted.service.clone().unwrap_or_default();
                let node = wanted.node.clone().unwrap_or_default();
                logs_panel(app, cluster, &LogChoice { service, node, ..wanted.logs.clone() }).await?.render()?
            }
            "rollout" => match wanted.version {
                Some(version) => RolloutPanel::new(ConfVersion(version), &snapshot).render()?,
                None => continue,
            },
            // Each resource is a separate part: redrawing the whole tree would move its buttons while the user clicks.
            "states" => {
                let Some(service) = &wanted.service else { continue };
                for part in crate::http::services::panels::resource_states(app, cluster, service, &snapshot).await? {
                    let html = part.render()?;
                    parts.push(PagePart::Drawn { id: part.id, html });
                }
                continue;
            }
            "containers" => {
                let service = ServiceName::parse(wanted.service.as_deref().unwrap_or_default());
                let Some(card) = containers_card(app, who, cluster, &service).await? else { continue };
                card.render()?
            }
            "balancer" => {
                parts.extend(balancer_parts(app, who, cluster, wanted).await?);
                continue;
            }
            "service" => match &wanted.service {
                Some(service) => {
                    let panel =
                        crate::http::services::panels::service_panel(app, who, cluster, service, &snapshot).await?;
                    parts.push(PagePart::Drawn { id: "panel-requests".to_owned(), html: panel.requests.render()? });
                    parts.push(PagePart::Drawn { id: "panel-status".to_owned(), html: panel.cards().render()? });
                    let html = crate::http::services::panels::uptime_panel(app, cluster, service).await?.render()?;
                    parts.push(PagePart::Drawn { id: "panel-uptime".to_owned(), html });
                    panel.render()?
                }
                None => continue,
            },
            _ => continue,
        };
        parts.push(PagePart::Drawn { id: format!("panel-{panel}"), html });
    }
    Ok(parts)
}

/// The list of the page's tab, or the nodes and the services of its failover domain.
async fn list_parts(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    wanted: &Subscription,
) -> Result<PageParts, PageError> {
    if wanted.domain.is_empty() {
        return Ok(vec![PagePart::List(list(app, who, cluster, &wanted.tab, &wanted.tag).await?)]);
    }
    let snapshot = snapshot(app, cluster);
    let sources = sources(app, who, cluster, &snapshot).await?;
    let mut parts = vec![PagePart::List(services_of(&sources, &wanted.domain))];
    if let Some(order) = OrderPanel::new(&sources, &wanted.domain) {
        parts.push(PagePart::Drawn { id: "panel-order".to_owned(), html: order.render()? });
    }
    Ok(parts)
}

/// The counters of a load balancer. Its form is not redrawn, because the user may be filling it in.
async fn balancer_parts(
    app: &App,
    who: &Principal,
    cluster: &Cluster,
    wanted: &Subscription,
) -> Result<PageParts, PageError> {
    let (Some(service), Some(name)) = (&wanted.service, &wanted.balancer) else { return Ok(Vec::new()) };
    let now = balancer_now(app, who, cluster, &ServiceName::parse(service), name).await?;
    let Some(now) = now else { return Ok(Vec::new()) };
    let mut parts = vec![PagePart::Drawn { id: "balancer".to_owned(), html: now.summary.render()? }];
    for line in now.lines() {
        let server = now.server(&line);
        parts.push(PagePart::Drawn { html: server.render()?, id: server.id });
    }
    Ok(parts)
}

fn filter(wanted: &Subscription) -> EventFilter {
    let subject = match (&wanted.node, &wanted.service) {
        (Some(node), _) => Some(("node", node.clone())),
        (None, Some(service)) => Some(("service", service.clone())),
        (None, None) => None,
    };
    EventFilter { subject, ..EventFilter::default() }
}

/// Page parameters of a stream.
struct StreamOptions {
    /// Digest of the matrix that the page was loaded with, until it has been compared.
    shown: Option<u64>,
    /// The page is redrawn at least this often.
    every: Duration,
}

impl Default for StreamOptions {
    fn default() -> Self {
        Self { shown: None, every: AT_LEAST }
    }
}

/// State of one stream: the user, and what was sent.
struct Reader<T> {
    app: App,
    sides: MenuCache,
    who: Principal,
    menu: Menu,
    changes: watch::Receiver<T>,
    any: watch::Receiver<u64>,
    rights: watch::Receiver<u64>,
    /// When the user's permissions were last checked, and when the page was last redrawn.
    checked: Instant,
    drawn: Option<Instant>,
    side: Option<Arc<MenuData>>,
    /// Digests of the last sent parts, by element ID. Storing the parts themselves would need memory for every open
    /// page.
    told: BTreeMap<String, u64>,
    opened: StreamOptions,
}

impl<T> Reader<T> {
    /// Whether the user still has access. Changes through this luci take effect immediately, other changes to the
    /// database within `AT_LEAST`.
    async fn may_go_on(&mut self) -> bool {
        if !self.rights.has_changed().unwrap_or(true) && self.checked.elapsed() < AT_LEAST {
            return true;
        }
        self.rights.mark_unchanged();
        self.checked = Instant::now();
        self.side = None;
        match self.app.still(&self.who).await {
            Ok(Some(who)) => {
                self.who = who;
                true
            }
            _ => false,
        }
    }

    /// The parts to send now. The menu depends on all clusters; other parts are rendered only when their data has
    /// changed.
    async fn parts<F, W>(&mut self, render: &F) -> Result<PageParts, PageError>
    where
        F: Fn(Principal) -> W,
        W: Future<Output = Result<PageParts, PageError>>,
    {
        let due = self.drawn.is_none_or(|drawn| drawn.elapsed() >= self.opened.every);
        let whole = due || self.changes.has_changed().unwrap_or(true);
        self.changes.mark_unchanged();
        let change = *self.any.borrow_and_update();
        let mut parts = Vec::new();
        if whole {
            self.drawn = Some(Instant::now());
            parts = render(self.who.clone()).await?;
        }
        let side = self.sides.after(&self.app, change).await?;
        if !self.side.as_ref().is_some_and(|before| Arc::ptr_eq(before, &side)) {
            let panel = side.panel(&self.who, &self.menu.tab, self.menu.here.as_deref());
            parts.push(PagePart::Drawn { id: "panel-side".to_owned(), html: panel.render()? });
            self.side = Some(side);
        }
        Ok(parts)
    }

    /// Whether this part is new for the browser; marks it as sent.
    fn is_new(&mut self, id: &str, digest: u64) -> bool {
        self.told.insert(id.to_owned(), digest) != Some(digest)
    }

    /// New parts as page elements, by element ID.
    fn news(&mut self, parts: PageParts) -> Result<Vec<(String, String)>, askama::Error> {
        let mut news = Vec::new();
        for part in parts {
            match part {
                PagePart::Drawn { id, html } => {
                    let mut hasher = DefaultHasher::new();
                    html.hash(&mut hasher);
                    if self.is_new(&id, hasher.finish()) {
                        news.push((id, html));
                    }
                }
                PagePart::List(list) => self.news_of_list(&list, &mut news)?,
                PagePart::Matrix { cluster, snapshot, conf, history } => {
                    let matrix =
                        MatrixPanel::new(&cluster, &snapshot, conf.as_deref(), &self.who).with_history(&history);
                    self.news_of_matrix(&matrix, &mut news)?;
                }
            }
        }
        Ok(news)
    }

    /// Sends single rows while the list keeps their order.
    fn news_of_list(&mut self, list: &List, news: &mut Vec<(String, String)>) -> Result<(), askama::Error> {
        let whole = self.is_new("panel-list", list.frame_digest());
        if whole {
            news.push(("panel-list".to_owned(), list.render()?));
        }
        for row in &list.rows {
            if self.is_new(&row.id(), digest(row)) && !whole {
                news.push((row.id(), row.render()?));
            }
        }
        Ok(())
    }

    /// Sends single rows if the rows and columns of the matrix are the same.
    fn news_of_matrix(&mut self, matrix: &MatrixPanel, news: &mut Vec<(String, String)>) -> Result<(), askama::Error> {
        let shown = self.opened.shown.take().is_some_and(|shown| shown == matrix.digest());
        let whole = self.is_new("panel-matrix", matrix.frame_digest()) && !shown;
        let mut part = |id: String, digest: u64, html: &dyn Fn() -> askama::Result<String>| {
            if self.is_new(&id, digest) && !whole && !shown {
                news.push((id, html()?));
            }
            askama::Result::<()>::Ok(())
        };
        part("matrix-nodes".into(), digest(&matrix.nodes), &|| matrix.nodes.render())?;
        part("matrix-totals".into(), digest(&matrix.totals), &|| matrix.totals.render())?;
        for row in matrix.rows() {
            part(row.id(), digest(row), &|| row.render())?;
        }
        if whole {
            news.push(("panel-matrix".to_owned(), matrix.render()?));
        }
        Ok(())
    }

    /// Waits for any change; false if the page is closed.
    async fn wait(&mut self, sender: &mpsc::Sender<Result<Event, Infallible>>) -> bool {
        let next = self.drawn.unwrap_or_else(Instant::now) + self.opened.every;
        tokio::select! {
            // Leaves the change marked: `parts` checks it.
            changed = self.changes.changed() => {
                self.changes.mark_changed();
                changed.is_ok()
            }
            changed = self.any.changed() => changed.is_ok(),
            () = tokio::time::sleep_until(next) => true,
            () = sender.closed() => false,
        }
    }
}

/// Sends changed parts until luci stops or the session ends.
fn stream<T, F, W>(
    app: App,
    sides: MenuCache,
    who: Principal,
    menu: Menu,
    changes: watch::Receiver<T>,
    opened: StreamOptions,
    render: F,
) -> Sse<impl Stream<Item = Result<Event, Infallible>>>
where
    T: Send + Sync + 'static,
    F: Fn(Principal) -> W + Send + Sync + 'static,
    W: Future<Output = Result<PageParts, PageError>> + Send,
{
    let (sender, receiver) = mpsc::channel::<Result<Event, Infallible>>(8);
    let background = app.background.clone();
    let told_in = language::spoken();
    let mut reader = Reader {
        any: app.watchers.subscribe_any(),
        rights: app.watchers.subscribe_rights(),
        app,
        sides,
        who,
        menu,
        changes,
        checked: Instant::now(),
        drawn: None,
        side: None,
        told: BTreeMap::new(),
        opened,
    };
    // Permissions were checked before this subscription started, so they are checked again.
    reader.rights.mark_changed();
    let work = async move {
        loop {
            if !reader.may_go_on().await {
                return;
            }
            let parts = reader.parts(&render).await;
            let news = match parts.and_then(|parts| Ok(reader.news(parts)?)) {
                Ok(news) => news,
                Err(error) => {
                    tracing::warn!(error = model::chain(&error), "a live update cannot be drawn");
                    return;
                }
            };
            for (id, html) in news {
                let Ok(text) = serde_json::to_string(&PanelUpdate { id: &id, html: &html }) else { continue };
                let event = Event::default().id(FOLLOWED).event("panel").data(text);
                if sender.send(Ok(event)).await.is_err() {
                    return;
                }
            }
            if !reader.wait(&sender).await {
                return;
            }
            tokio::time::sleep(SETTLE).await;
        }
    };
    background.spawn("live", language::speak(told_in, work));
    // An event and not a comment, because scripts do not see comments.
    let heartbeat = KeepAlive::new().interval(HEARTBEAT).event(Event::default().event("beat").data("1"));
    Sse::new(tokio_stream::wrappers::ReceiverStream::new(receiver)).keep_alive(heartbeat)
}
