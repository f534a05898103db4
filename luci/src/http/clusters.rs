//! The list of clusters, with bulk actions; create, add and remove a cluster.

use axum::extract::{Query, State};
use axum::response::Redirect;
use futures_util::future::join_all;
use serde::Deserialize;
use shared::sentence;
use shared::sentence::Text;

use super::bulk::{Tally, chosen};
use super::error::PageError;
use super::forms::Fields;
use super::pages::{Page, at, go, render, render_refused, shell};
use super::session::Posted;
use super::submit::{Next, respond};
use crate::app::access::check_role;
use crate::app::nodes::NodeOrder;
use crate::app::setup::{Setup, Timeouts};
use crate::app::{App, AppError, Who, tags};
use crate::repo::clusters::Cluster;
use crate::repo::tasks::Task;
use crate::repo::users::Role;
use crate::url::encode;
use crate::views::badge::Kind;
use crate::views::clusters::{AddPage, ClusterLine, ClustersPage, ClustersPanel, CreatePage};
use crate::views::confirm::ConfirmPage;
use crate::views::form_errors::FormErrors;
use crate::views::node_row::NodeRowForm;
use crate::views::search::Sought;
use crate::views::tasks::TaskLine;

/// Number of rows in a new form.
const EMPTY_ROWS: usize = 3;

pub(super) async fn home() -> Redirect {
    Redirect::to("/clusters")
}

/// The search on the list of clusters.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Asked {
    #[serde(default)]
    q: String,
    /// `problems` or empty.
    #[serde(default)]
    only: String,
    #[serde(default)]
    tag: String,
}

pub(super) async fn clusters(State(app): State<App>, who: Who, Query(asked): Query<Asked>) -> Page {
    let panel = clusters_panel(&app, &who, &asked).await?;
    let mut shell = shell(&app, who, "Manage clusters", "clusters").await?;
    let (q, only, tag) = (encode(&asked.q), encode(&asked.only), encode(&asked.tag));
    shell.live = shell.live.map(|live| format!("{live}&q={q}&only={only}&tag={tag}"));
    render(&ClustersPage { shell, clusters: panel, query: asked.q })
}

/// The list of clusters with their status.
pub(super) async fn clusters_panel(app: &App, who: &Who, asked: &Asked) -> Result<ClustersPanel, AppError> {
    let sought = Sought::new(&asked.q, asked.only == "problems");
    let mut tasks = app.repo.open_tasks().await?;
    tasks.retain(|task| who.access.on_task(task).is_some());
    let mut lines = Vec::new();
    let mut hits = Vec::new();
    let clusters = app.repo.clusters().await?;
    let counts = app.repo.node_counts().await?;
    let mut all_tags = std::collections::BTreeSet::new();
    for cluster in &clusters {
        let Some(role) = who.access.on(cluster.id) else { continue };
        let own_tags = shared::conf::tags::read(&cluster.tags);
        all_tags.extend(own_tags.iter().cloned());
        if !tags::matches(&asked.tag, &own_tags) {
            continue;
        }
        let task = tasks.iter().find(|task| task.cluster_id == Some(cluster.id)).map(|task| task.id.clone());
        let snapshot = app.watchers.snapshot(cluster.id);
        let nodes = counts.get(&cluster.id).copied().and_then(|count| usize::try_from(count).ok()).unwrap_or(0);
        let line = ClusterLine::new(cluster, snapshot.as_ref(), nodes, task, role);
        if sought.problems && line.badge.kind == Kind::Ok {
            continue;
        }
        if !sought.text.is_empty() {
            let conf = app.known_conf(cluster.id).await?;
            let found = sought.hits(&cluster.name, conf.as_deref(), &app.repo.nodes_of(cluster.id).await?);
            if found.is_empty() && !sought.is_in(&cluster.name) {
                continue;
            }
            hits.extend(found);
        }
        lines.push(line);
    }
    let name_of = |task: &Task| clusters.iter().find(|c| Some(c.id) == task.cluster_id).map(|c| c.name.as_str());
    let tasks = tasks.iter().map(|task| TaskLine::new(task, name_of(task))).collect();
    Ok(ClustersPanel::new(lines, tasks, who.may(Role::Administrator))
        .with_search(sought, hits)
        .with_tags(all_tags, &asked.tag))
}

pub(super) async fn create_form(State(app): State<App>, who: Who) -> Page {
    let shell = shell(&app, who, "Create cluster", "clusters").await?;
    let rows = vec![NodeRowForm::empty(); EMPTY_ROWS];
    render(&CreatePage {
        shell,
        name: String::new(),
        same_secret: false,
        rows,
        sent: Vec::new(),
        errors: FormErrors::default(),
    })
}

fn sent_setup(fields: &Fields) -> Result<Setup, AppError> {
    let second = fields.node_rows().into_iter().enumerate().filter_map(|(place, row)| {
        let name = [row.name, row.host].into_iter().find(|name| !name.is_empty())?;
        Some((name.into(), fields.optional(&format!("setup-address-{place}"))?))
    });
    let number = |name: &str| fields.number(&format!("setup-{name}"), "the timeout");
    let timeouts = Timeouts {
        token_ms: number("token")?,
        consensus_ms: number("consensus")?,
        post_fail_delay_s: number("post_fail_delay")?,
        post_join_delay_s: number("post_join_delay")?,
    };
    Ok(Setup { second_addresses: second.collect(), timeouts })
}

pub(super) async fn create(State(app): State<App>, Posted { who, fields }: Posted) -> Page {
    let name = fields.text("name").to_owned();
    let form = async |who, more: bool, errors| -> Result<CreatePage, PageError> {
        let mut rows = fields.node_rows();
        rows.extend(more.then(NodeRowForm::empty));
        let shell = shell(&app, who, "Create cluster", "clusters").await?;
        let sent = fields.prefixed("setup-");
        Ok(CreatePage { shell, name: name.clone(), same_secret: fields.checked("same-secret"), rows, sent, errors })
    };
    if fields.checked("more") {
        return render(&form(who, true, FormErrors::default()).await?);
    }
    let result = async { app.create_cluster(&who, &name, fields.node_entries()?, &sent_setup(&fields)?).await };
    let next = result.await.map(|task| Next::task(&task));
    respond(&app, who, next, async |who, errors| form(who, false, errors).await).await
}

pub(super) async fn add_form(State(app): State<App>, who: Who) -> Page {
    let shell = shell(&app, who, "Add existing cluster", "clusters").await?;
    render(&AddPage { shell, row: NodeRowForm::empty(), errors: FormErrors::default() })
}

pub(super) async fn add(State(app): State<App>, Posted { who, fields }: Posted) -> Page {
    let result = match fields.node_entries() {
        Ok(mut entries) if entries.len() == 1 => app.import_cluster(&who, entries.remove(0)).await,
        Ok(_) => Err(AppError::field("node-0-host", "enter the name of one cluster node")),
        Err(error) => Err(error),
    };
    let next = result.map(|task| Next::task(&task));
    let form = async |who, errors| {
        let row = fields.node_rows().into_iter().next().unwrap_or_else(NodeRowForm::empty);
        Ok(AddPage { shell: shell(&app, who, "Add existing cluster", "clusters").await?, row, errors })
    };
    respond(&app, who, next, form).await
}

async fn remove_page(app: &App, who: Who, cluster: &Cluster, error: Option<Text>) -> Result<ConfirmPage, PageError> {
    let name = &cluster.name;
    Ok(ConfirmPage {
        shell: shell(app, who, "Remove cluster", "clusters").await?,
        heading: sentence!("Remove {name} from luci", name).into(),
        paragraphs: vec![
            sentence!("Deletes the versions, events and requests of {name} from luci.", name).into(),
            "The cluster keeps running. You can add it again later.".into(),
        ],
        action: at(cluster, "/remove"),
        button: sentence!("Remove {name} from luci", name).into(),
        danger: true,
        type_name: Some(name.to_owned()),
        base: None,
        hidden: Vec::new(),
        commands: Vec::new(),
        back: "/clusters".into(),
        error,
    })
}

pub(super) async fn remove_form(State(app): State<App>, who: Who, cluster: Cluster) -> Page {
    render(&remove_page(&app, who, &cluster, None).await?)
}

pub(super) async fn remove(State(app): State<App>, cluster: Cluster, Posted { who, fields }: Posted) -> Page {
    if let error @ Some(_) = fields.name_error(&cluster.name) {
        return render_refused(&remove_page(&app, who, &cluster, error).await?);
    }
    app.remove_cluster(&who, &cluster).await?;
    go(
        &app,
        &who,
        "/clusters",
        "ok",
        sentence!("{cluster} was removed from luci. The cluster keeps running", cluster = cluster.name),
    )
    .await
}

/// Starts or stops a cluster by sending the action to each of its nodes. The error lists the nodes that did not accept
/// it.
async fn order_cluster(app: &App, who: &Who, name: &str, order: NodeOrder) -> Result<(), Text> {
    let ordered = async {
        let cluster = app.cluster(name).await?;
        check_role(who.access.on(cluster.id), Role::Operator)?;
        let nodes = app.repo.nodes_of(cluster.id).await?;
        let orders = nodes.iter().map(|node| app.order_node(who, &cluster, node.name.as_str(), order));
        let results = join_all(orders).await;
        let refused: Vec<Text> = nodes
            .iter()
            .zip(results)
            .filter_map(|(node, result)| {
                Some(sentence!("{name}: {why}", name = node.name, why = result.err()?.text()).into())
            })
            .collect();
        Ok::<Vec<Text>, AppError>(refused)
    };
    match ordered.await {
        Ok(refused) if refused.is_empty() => Ok(()),
        Ok(refused) => Err(Text::clauses(refused)),
        Err(error) => Err(error.text()),
    }
}

pub(super) async fn order_clusters(State(app): State<App>, Posted { who, fields }: Posted) -> Page {
    let clusters = chosen(&fields, "cluster")?;
    let order = match fields.text("order") {
        "start" => NodeOrder::Join,
        "stop" => NodeOrder::Leave,
        _ => return Err(PageError::NoSuchPage),
    };
    if order == NodeOrder::Leave && !fields.checked("confirmed") {
        let heading = Text::from(sentence!("Stop {clusters}", clusters = clusters.join(", ")));
        let mut commands = Vec::new();
        for name in &clusters {
            let cluster = app.repo.cluster_by_name(name).await?;
            let Some(cluster) = cluster.filter(|cluster| who.access.on(cluster.id).is_some()) else { continue };
            let first = app.repo.nodes_of(cluster.id).await?.into_iter().next();
            commands
                .extend(first.map(|node| management::commands::line(["ccs", "-h", node.name.as_str(), "--stopall"])));
        }
        return render(&ConfirmPage {
            commands,
            shell: shell(&app, who, "Manage clusters", "clusters").await?,
            paragraphs: vec![
                "This stops all services and the cluster software on every node, and disables the cluster software at \
                    boot."
                    .into(),
            ],
            action: "/clusters-order".into(),
            button: heading.clone(),
            heading,
            danger: true,
            type_name: None,
            base: None,
            hidden: std::iter::once(("order".to_owned(), "stop".to_owned()))
                .chain(clusters.iter().map(|cluster| ("cluster".to_owned(), cluster.clone())))
                .collect(),
            back: "/clusters".into(),
            error: None,
        });
    }
    let results = join_all(clusters.iter().map(|cluster| order_cluster(&app, &who, cluster, order))).await;
    let mut tally = Tally::default();
    for (cluster, result) in clusters.iter().zip(results) {
        tally.add(cluster.clone(), result);
    }
    let (kind, text) = tally.told(if order == NodeOrder::Join { "start" } else { "stop" });
    go(&app, &who, "/clusters", kind, text).await
}
