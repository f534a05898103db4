//! Fencing tests: status and test runs, for pages and the API.

use std::time::Duration;

use crate::http::layout::confirmation::unconfirmed;
use axum::extract::{Path, State};
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::url::part;
use model::conf::types::FenceMethod;
use model::sentence;
use model::sentence::Text;
use model::status::Command;
use procedures::fence_tests::Depth;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;
use views::fencing::fence_tests::{CardView, FenceTestPage, MethodLine, RungLine};

use crate::http::configuration::conf::frame;
use crate::http::health::consequences::failed_trials;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, form_shell, go, render, snapshot};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

/// The page must also open while a node does not respond. The form is then checked when it is sent.
const WAIT: Duration = Duration::from_secs(4);

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    node: &str,
    errors: FormErrors,
) -> Result<FenceTestPage, PageError> {
    let row = app.node(cluster, node).await?;
    let standings = app.method_standings(cluster, Some(&row.name)).await?;
    let conf = app.known_conf(cluster.id).await?;
    let methods = conf.as_ref().and_then(|conf| conf.node(&row.name)).map_or(&[][..], |node| &node.methods);
    let mut results = app.repo.rungs(cluster.id, node).await?;
    // Only existing methods and devices, in the order in which they are tried.
    results.retain(|one| standings.iter().any(|line| line.method == one.method && line.devices.contains(&one.device)));
    results.sort_by(|a, b| (&a.method, &a.device, a.rung, &a.tester).cmp(&(&b.method, &b.device, b.rung, &b.tester)));
    let digests = app.repo.digests(cluster.id).await?;
    let mut rungs = Vec::with_capacity(results.len());
    for result in &results {
        let outdated = match methods.iter().find(|method| method.name == result.method) {
            Some(method) => app.is_method_changed(cluster, &digests, (&row.name, method), result.at).await?,
            None => true,
        };
        rungs.push(RungLine::new(result, outdated));
    }
    let cards = app.repo.newest_proofs(cluster.id).await?;
    let snapshot = snapshot(app, cluster);
    let services = snapshot.live().into_iter().flat_map(|status| &status.services);
    let services = services.filter(|service| service.owner.as_ref() == Some(&row.name));
    let services = services.map(|service| service.name.to_string()).collect();
    let planned = tokio::time::timeout(WAIT, app.plan_fence_test(cluster, &[node], Depth::EveryMethod)).await;
    let obstacle = planned.ok().and_then(Result::err).filter(|_| !methods.is_empty()).map(|error| error.text());
    let (shell, head) = frame(app, who, cluster, "nodes").await?;
    Ok(FenceTestPage {
        shell,
        head,
        back: at(cluster, &format!("/nodes/{}", part(node))),
        node: node.to_owned(),
        methods: standings.iter().map(MethodLine::new).collect(),
        rungs,
        card: cards.iter().find(|card| card.node == node).map(CardView::new),
        services,
        failed_trials: failed_trials(app, cluster, &[Command::Standby { node: node.into() }]),
        obstacle,
        resets_first: methods.len() > 1 && methods.iter().any(FenceMethod::is_watchdog),
        cluster: cluster.name.clone(),
        errors,
    })
}

pub(in crate::http) async fn fence_test(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
) -> Page {
    render(&page(&app, who, &cluster, &node, FormErrors::default()).await?)
}

pub(in crate::http) async fn run_fence_test(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, node)): Path<(String, String)>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let power = fields.checked("power");
    let result = match fields.name_error(&node).filter(|_| power) {
        Some(error) => Err(AppError::field("type-name", error)),
        None => {
            app.prove_fencing(&who, &cluster, &[&node], if power { Depth::EveryMethod } else { Depth::Checks }).await
        }
    };
    let next = result.map(|task| NextPage::task(&task));
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, &node, errors)).await
}

/// The nodes with a method that is not proven; all nodes with a method if there is none.
async fn due_nodes(app: &App, cluster: &Cluster) -> Result<Vec<String>, AppError> {
    let standings = app.method_standings(cluster, None).await?;
    let are_all_proven = standings.iter().all(|one| one.standing.is_proven());
    let due = standings.iter().filter(|one| are_all_proven || !one.standing.is_proven());
    let mut nodes: Vec<String> = due.map(|one| one.node.to_string()).collect();
    nodes.dedup();
    Ok(nodes)
}

async fn all_page(app: &App, who: Principal, cluster: &Cluster, errors: FormErrors) -> Result<ConfirmPage, PageError> {
    let nodes = due_nodes(app, cluster).await?;
    let conf = app.known_conf(cluster.id).await?;
    let heading = Text::from(sentence!("Test the fencing of {nodes}", nodes = nodes.join(", ")));
    let mut paragraphs = vec![
        "One node after the other hands over its services, is powered off by its fence device, and must reboot. The \
            test stops at the first failure."
            .into(),
    ];
    if conf.iter().flat_map(|conf| &conf.nodes).any(|node| node.methods.len() > 1 && node.watchdog_method().is_some()) {
        paragraphs.push("Each node reboots twice, because its watchdog is tested first.".into());
    }
    let moves: Vec<Command> = nodes.iter().map(|node| Command::Standby { node: node.as_str().into() }).collect();
    paragraphs.extend(failed_trials(app, cluster, &moves));
    let host = nodes.first().map_or("", String::as_str);
    let command = ["ccs", "-h", host, "--runfencetest", &nodes.join(","), "powercycle"];
    let page = ConfirmPage {
        shell: form_shell(app, who, cluster, &heading, "fence-devices").await?,
        heading,
        paragraphs,
        action: at(cluster, "/fence-test"),
        button: "Start test".into(),
        danger: true,
        way_on: None,
        type_name: Some(cluster.name.clone()),
        base: None,
        commands: vec![management::formats::commands::line(command)],
        hidden: Vec::new(),
        back: at(cluster, "/fence-devices"),
        error: errors.0.into_iter().next().map(|(_, text)| text),
    };
    Ok(if nodes.is_empty() { page.refused("No node has a fence method yet".into()) } else { page })
}

pub(in crate::http) async fn confirm_all(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    if due_nodes(&app, &cluster).await?.is_empty() {
        return go(&app, &who, &at(&cluster, "/fence-devices"), "warn", "No node has a fence method yet").await;
    }
    render(&all_page(&app, who, &cluster, FormErrors::default()).await?)
}

/// Tests the nodes that the confirmation has named.
pub(in crate::http) async fn test_all(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(all_page(&app, who.clone(), &cluster, FormErrors::default()).await?, &fields) {
        return question;
    }
    let nodes = due_nodes(&app, &cluster).await?;
    let names = Vec::from_iter(nodes.iter().map(String::as_str));
    let result = app.prove_fencing(&who, &cluster, &names, Depth::EveryMethod).await;
    respond(&app, who, result.map(|task| NextPage::task(&task)), |who, errors| all_page(&app, who, &cluster, errors))
        .await
}
