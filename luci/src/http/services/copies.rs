//! The confirmations for the copies of a replicated database: remove, rebuild or discard one, restart all, and
//! accept a loss.

use crate::http::layout::confirmation::unconfirmed;
use axum::extract::{Path, Query, State};
use axum::http::Uri;
use axum::response::{IntoResponse, Redirect};
use backend::app::services::databases::{Repair, model};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use management::formats::commands;
use management::setup::databases::{edits, state_text};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use model::status::DatabaseStatus;
use views::components::confirm::ConfirmPage;
use views::services::databases::last_commit;

use crate::http::configuration::conf::{WorkingConf, changed};
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, follow, form_shell, render, snapshot};
use crate::http::services::panels::{ServiceFormQuery, service_address};
use crate::http::session::PostedForm;

pub(super) async fn remove_form(
    State(app): State<App>,
    who: Principal,
    known: WorkingConf,
    Path((_, service)): Path<(String, String)>,
    Query(ServiceFormQuery { node, .. }): Query<ServiceFormQuery>,
) -> Page {
    let name = ServiceName::parse(&service);
    let primary = app.primary_of(&known.cluster, &name);
    let checked = edits::remove_copy(&known.document, &known.conf, (&name, node.as_str()), primary.as_ref());
    checked.map_err(|invalid| AppError::Conflict(invalid.text.into()))?;
    let back = service_address(&known.cluster, name.as_str());
    let heading = Text::from(sentence!("Remove the replica of {name} on {node}", name = name.bare(), node));
    render(&ConfirmPage {
        shell: form_shell(&app, who, &known.cluster, &heading, "services").await?,
        heading,
        paragraphs: vec![
            sentence!("The database server on {node} stops. Its data directory is not deleted.", node).into(),
        ],
        action: format!("{back}/remove-copy"),
        button: "Remove".into(),
        danger: true,
        way_on: None,
        type_name: None,
        base: Some(known.base()),
        commands: vec![commands::line(["ccs", "--rmcopy", name.bare(), node.as_str()])],
        hidden: vec![("node".into(), node)],
        back,
        error: None,
    })
}

pub(super) async fn remove(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let name = ServiceName::parse(&service);
    let node = fields.text("node");
    let primary = app.primary_of(&cluster, &name);
    let message = sentence!("replica of {name} removed from {node}", name = name.bare(), node);
    let done = app.change_conf(&who, &cluster, fields.base()?, &message, |current| {
        Ok(edits::remove_copy(&current.loaded.document, model(current)?, (&name, node), primary.as_ref())?)
    });
    let done = done.await?;
    changed(&app, &who, &service_address(&cluster, name.as_str()), &message, &done).await
}

async fn restart_page(app: &App, who: Principal, cluster: &Cluster, service: &str) -> Result<ConfirmPage, PageError> {
    let service = ServiceName::parse(service);
    let restart = app.plan_restart(cluster, &service).await?;
    let name = service.bare();
    let nodes: Vec<&str> = restart.nodes.iter().map(NodeName::as_str).collect();
    let mut paragraphs: Vec<Text> = vec![
        sentence!("The database servers restart in this order: {nodes}.", nodes = nodes.join(", ")).into(),
        "The primary restarts last and stays on its node. Clients lose their connections when it restarts.".into(),
    ];
    if nodes.len() < 3 {
        paragraphs.push(
            "While the only replica restarts, the primary either runs without a replica or delays commits \
                 until the replica is back."
                .into(),
        );
    }
    let back = service_address(cluster, service.as_str());
    let heading = Text::from(sentence!("Restart the instances of {name}", name));
    Ok(ConfirmPage {
        shell: form_shell(app, who, cluster, &heading, "services").await?,
        button: heading.clone(),
        heading,
        paragraphs,
        action: format!("{back}/rolling-restart"),
        danger: false,
        way_on: None,
        type_name: None,
        base: None,
        hidden: Vec::new(),
        commands: nodes
            .last()
            .map(|node| commands::line(["ccs", "-h", node, "--restartdatabase", name]))
            .into_iter()
            .collect(),
        back,
        error: None,
    })
}

pub(super) async fn restart_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> Page {
    render(&restart_page(&app, who, &cluster, &service).await?)
}

pub(super) async fn restart(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(restart_page(&app, who.clone(), &cluster, &service).await?, &fields) {
        return question;
    }
    let task = app.restart_copies(&who, &cluster, &ServiceName::parse(&service)).await?;
    Ok(Redirect::to(&format!("/tasks/{task}")).into_response())
}

/// The routes differ in their last part, and in the role that they require.
fn repair_of(uri: &Uri) -> Result<Repair, AppError> {
    Repair::parse(uri.path().rsplit('/').next().unwrap_or_default())
}

/// What an administrator must know before accepting a loss.
fn loss(database: Option<&DatabaseStatus>) -> Vec<Text> {
    let mut texts: Vec<Text> = Vec::new();
    let why = database.and_then(|database| database.waits_for.as_ref());
    texts.extend(why.map(|why| Text::from(sentence!("The database is waiting because {why}.", why = why.sentence()))));
    for copy in database.into_iter().flat_map(|database| &database.copies) {
        let state = Text::list([Text::from(state_text::role(copy.role))].into_iter().chain(last_commit(copy)));
        texts.push(sentence!("{node}: {role}", node = copy.node, role = state).into());
    }
    if database.is_some_and(DatabaseStatus::has_no_data) {
        texts.push(
            "The cluster stops waiting for offline nodes. If the node in the database's source attribute in \
                 cluster.conf still has data, the database starts with that data; otherwise it stays down until \
                 you restore it from a backup or start it empty."
                .into(),
        );
        return texts;
    }
    if database.is_some_and(DatabaseStatus::has_lost_roles) {
        texts.push(
            "The cluster cannot determine which node has the newest data. Before you continue, set the source \
                 attribute of the database in cluster.conf to the node that last ran the primary; the other nodes \
                 keep their data until you discard it."
                .into(),
        );
        return texts;
    }
    if database.is_some_and(|database| database.has_lost_first_start() || database.awaits_first_start()) {
        texts.push(
            "The database starts with the data on the node that was chosen as its source, or starts empty if \
                 there is no such data. Any transactions that are not in that data are lost."
                .into(),
        );
        return texts;
    }
    texts.push(
        "The available instance with the newest data becomes the primary. An unknown number of transactions \
             that exist only on an unavailable node will be lost, even though clients saw them as committed."
            .into(),
    );
    texts
}

async fn repair_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    repair: Repair,
    (service, node): (&ServiceName, &str),
) -> Result<ConfirmPage, PageError> {
    let command = repair.command(service.clone(), node)?;
    let name = service.bare();
    let snapshot = snapshot(app, cluster);
    let database = snapshot.live().and_then(|status| status.service(service)?.database.as_deref());
    let (heading, paragraphs): (Text, Vec<Text>) = match repair {
        Repair::Rebuild => (
            sentence!("Rebuild the replica of {name} on {node}", name, node).into(),
            vec![
                sentence!(
                    "The replica on {node} is rebuilt from the primary. Its old data folder is renamed and kept.",
                    node
                )
                .into(),
            ],
        ),
        Repair::Discard => (
            sentence!("Discard the data of {name} on {node}", name, node).into(),
            vec![
                sentence!(
                    "The data folder on {node} is deleted, including any data that is missing on the primary. \
                         A new replica is then created on {node}.",
                    node
                )
                .into(),
            ],
        ),
        Repair::AcceptLoss => (sentence!("Accept data loss in {name}", name).into(), loss(database)),
        Repair::StartEmpty => (
            sentence!("Start {name} empty", name).into(),
            vec![
                sentence!(
                    "{name} starts with an empty database, but nothing is deleted: if an offline node comes \
                         back, it keeps its old data until you discard that data. Existing backups are kept, but \
                         you must choose a different repository for new backups.",
                    name
                )
                .into(),
            ],
        ),
    };
    let back = service_address(cluster, service.as_str());
    Ok(ConfirmPage {
        shell: form_shell(app, who, cluster, &heading, "services").await?,
        button: heading.clone(),
        heading,
        paragraphs,
        action: format!("{back}/{}", command.verb()),
        danger: repair != Repair::Rebuild,
        way_on: None,
        type_name: repair.confirmation(service, node).map(str::to_owned),
        base: None,
        hidden: vec![("node".into(), node.to_owned())],
        commands: vec![commands::of_request(&command)],
        back,
        error: None,
    })
}

pub(super) async fn repair_form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    uri: Uri,
    Path((_, service)): Path<(String, String)>,
    Query(chosen): Query<ServiceFormQuery>,
) -> Page {
    let name = ServiceName::parse(&service);
    render(&repair_page(&app, who, &cluster, repair_of(&uri)?, (&name, chosen.node.as_str())).await?)
}

pub(super) async fn repair(
    State(app): State<App>,
    cluster: Cluster,
    uri: Uri,
    Path((_, service)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let repair = repair_of(&uri)?;
    let name = ServiceName::parse(&service);
    let node = fields.text("node");
    if let Some(question) = unconfirmed(repair_page(&app, who.clone(), &cluster, repair, (&name, node)).await?, &fields)
    {
        return question;
    }
    let request = app.request(&who, &cluster, repair.command(name.clone(), node)?).await?;
    follow(&app, &who, &service_address(&cluster, name.as_str()), &request).await
}
