//! The list of clusters, with bulk actions; create and add a cluster.

use crate::http::layout::confirmation::unconfirmed;
use crate::http::nodes::actions::{STOPS_CLUSTER, progress};
use axum::extract::{Query, State};
use axum::response::Redirect;
use backend::app::accounts::access::check_role;
use backend::app::clusters::setup::{Setup, Timeouts};
use backend::app::nodes::actions::NodeOrder;
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::url::encode;
use futures_util::future::join_all;
use model::sentence;
use model::sentence::Text;
use views::clusters::pages::{AddPage, ClustersPage, CreatePage};
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;
use views::components::node_row::NodeRowForm;

use super::panels::{ClustersQuery, clusters_panel};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, go, render, shell};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::lists::bulk::{Tally, chosen};
use crate::http::session::PostedForm;

/// Number of rows in a new form.
const EMPTY_ROWS: usize = 3;

pub(in crate::http) async fn home() -> Redirect {
    Redirect::to("/clusters")
}

pub(in crate::http) async fn clusters(
    State(app): State<App>,
    who: Principal,
    Query(asked): Query<ClustersQuery>,
) -> Page {
    let panel = clusters_panel(&app, &who, &asked).await?;
    let mut shell = shell(&app, who, "Manage clusters", "clusters").await?;
    let q = encode(&asked.q);
    let only = encode(&asked.only);
    let tag = encode(&asked.tag);
    shell.live = shell.live.map(|live| format!("{live}&q={q}&only={only}&tag={tag}"));
    render(&ClustersPage { shell, clusters: panel, query: asked.q })
}

pub(in crate::http) async fn create_form(State(app): State<App>, who: Principal) -> Page {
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

pub(in crate::http) async fn create(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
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
    let next = result.await.map(|task| NextPage::task(&task));
    respond(&app, who, next, async |who, errors| form(who, false, errors).await).await
}

pub(in crate::http) async fn add_form(State(app): State<App>, who: Principal) -> Page {
    let shell = shell(&app, who, "Add existing cluster", "clusters").await?;
    render(&AddPage { shell, row: NodeRowForm::empty(), errors: FormErrors::default() })
}

pub(in crate::http) async fn add(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    let result = match fields.node_entries() {
        Ok(mut entries) if entries.len() == 1 => app.import_cluster(&who, entries.remove(0)).await,
        Ok(_) => Err(AppError::field("node-0-host", "enter the name of one cluster node")),
        Err(error) => Err(error),
    };
    let next = result.map(|task| NextPage::task(&task));
    let form = async |who, errors| {
        let row = fields.node_rows().into_iter().next().unwrap_or_else(NodeRowForm::empty);
        Ok(AddPage { shell: shell(&app, who, "Add existing cluster", "clusters").await?, row, errors })
    };
    respond(&app, who, next, form).await
}

/// Starts or stops a cluster by sending the action to each of its nodes. The error lists the nodes that did not accept
/// it.
async fn order_cluster(app: &App, who: &Principal, name: &str, order: NodeOrder) -> Result<(), Text> {
    let ordered = async {
        let cluster = app.cluster(name).await?;
        check_role(who.access.on(cluster.id), Role::Operator)?;
        let nodes = app.repo.nodes_of(cluster.id).await?;
        let names = Vec::from_iter(nodes.iter().map(|node| node.name.to_string()));
        let results = app.order_nodes(who, &cluster, &names, order).await?;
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

pub(in crate::http) async fn order_clusters(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    let clusters = chosen(&fields, "cluster")?;
    let order = match fields.text("order") {
        "start" => NodeOrder::Join,
        "stop" => NodeOrder::Leave,
        _ => return Err(PageError::NoSuchPage),
    };
    if order == NodeOrder::Leave {
        let heading = Text::from(sentence!("Stop {clusters}", clusters = clusters.join(", ")));
        let mut commands = Vec::new();
        for name in &clusters {
            let cluster = app.repo.cluster_by_name(name).await?;
            let Some(cluster) = cluster.filter(|cluster| who.access.on(cluster.id).is_some()) else { continue };
            let first = app.repo.nodes_of(cluster.id).await?.into_iter().next();
            commands.extend(
                first.map(|node| management::formats::commands::line(["ccs", "-h", node.name.as_str(), "--stopall"])),
            );
        }
        let page = ConfirmPage {
            commands,
            shell: shell(&app, who.clone(), "Manage clusters", "clusters").await?,
            paragraphs: vec![STOPS_CLUSTER.into()],
            action: "/clusters-order".into(),
            button: heading.clone(),
            heading,
            danger: true,
            way_on: None,
            type_name: None,
            base: None,
            hidden: std::iter::once(("order".to_owned(), "stop".to_owned()))
                .chain(clusters.iter().map(|cluster| ("cluster".to_owned(), cluster.clone())))
                .collect(),
            back: "/clusters".into(),
            error: None,
        };
        if let Some(question) = unconfirmed(page, &fields) {
            return question;
        }
    }
    let results = join_all(clusters.iter().map(|cluster| order_cluster(&app, &who, cluster, order))).await;
    let mut tally = Tally::default();
    for (cluster, result) in clusters.iter().zip(results) {
        tally.add(cluster.clone(), result);
    }
    let (kind, text) = tally.report(|names| progress(order, names));
    go(&app, &who, "/clusters", kind, text).await
}
