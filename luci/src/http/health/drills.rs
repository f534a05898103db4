//! Drills: the list, the prediction that an administrator confirms, and the report.

use crate::http::layout::confirmation::unconfirmed;
use crate::http::layout::forms::Fields;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Redirect};
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::health::drills::{DRILLS_MAX, DrillTarget};
use management::health::ProblemKind;
use model::ids::ServiceName;
use model::sentence::Text;
use serde::Deserialize;
use views::components::confirm::ConfirmPage;
use views::health::drills::{DrillLine, DrillPage, DrillsPage, announcement, title};
use views::health::readiness::VerdictPanel;
use views::layout::header::HeadPanel;

use super::consequences::failed_trials;
use super::drills_panel::drill_panel;
use super::predictions_panel::spoken;
use crate::http::configuration::conf::frame;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, cluster_shell, render, render_refused, snapshot};
use crate::http::session::PostedForm;

/// The node or the service.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(in crate::http) struct DrillQuery {
    node: String,
    service: String,
}

impl DrillQuery {
    fn target(&self) -> Result<DrillTarget, Text> {
        match (self.node.trim(), self.service.trim()) {
            (node, "") if !node.is_empty() => Ok(DrillTarget::Node(node.into())),
            ("", service) if !service.is_empty() => Ok(DrillTarget::Service(ServiceName::parse(service))),
            _ => Err("choose one node or one service".into()),
        }
    }
}

async fn list_page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    refusal: Option<Text>,
) -> Result<DrillsPage, PageError> {
    let obstacle = spoken(app.check_drill_allowed(cluster).await)?.err();
    let drills = app.repo.drills(cluster.id, DRILLS_MAX).await?.iter().map(DrillLine::new).collect();
    let (mut shell, head) = frame(app, who.clone(), cluster, "drills").await?;
    shell.live.iter_mut().for_each(|panels| panels.push_str(",verdict"));
    let snapshot = snapshot(app, cluster);
    let nodes = snapshot.live().into_iter().flat_map(|status| &status.nodes).map(|node| node.name.to_string());
    let owned = snapshot.live().into_iter().flat_map(|status| &status.services).filter(|one| one.owner.is_some());
    let services = owned.map(|one| (one.name.to_string(), one.name.bare().to_owned())).collect();
    let first = app.drill_obstacle(cluster).await?.map(|problem| problem.kind);
    let is_fencing_untested = first == Some(ProblemKind::FencingUntested);
    let is_risk = first.is_some_and(|kind| kind.can_be_accepted());
    Ok(DrillsPage {
        verdict: VerdictPanel::new(&snapshot),
        shell,
        head,
        root: at(cluster, ""),
        obstacle,
        is_fencing_untested,
        is_risk,
        refusal,
        nodes: nodes.collect(),
        services,
        drills,
    })
}

pub(in crate::http) async fn list(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&list_page(&app, who, &cluster, None).await?)
}

/// The prediction, or the list with the reason why this drill cannot start. `None`: the form has confirmed it.
async fn confirmation(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    target: &DrillTarget,
    fields: &Fields,
) -> Result<Option<Page>, PageError> {
    let plan = match spoken(app.plan_drill(cluster, target).await)? {
        Ok(plan) => plan,
        Err(text) => return Ok(Some(render_refused(&list_page(app, who, cluster, Some(text)).await?))),
    };
    let (field, value) = match target {
        DrillTarget::Node(node) => ("node", node.to_string()),
        DrillTarget::Service(service) => ("service", service.to_string()),
    };
    let page = ConfirmPage {
        commands: Vec::new(),
        shell: cluster_shell(app, who, cluster, "drills", "").await?,
        heading: title(target),
        paragraphs: [announcement(&plan), failed_trials(app, cluster, &plan.moves())].concat(),
        action: at(cluster, "/start-drill"),
        button: "Start drill".into(),
        danger: true,
        way_on: None,
        type_name: Some(target.name().to_owned()),
        base: None,
        hidden: vec![(field.to_owned(), value)],
        back: at(cluster, "/drills"),
        error: None,
    };
    Ok(unconfirmed(page, fields))
}

pub(in crate::http) async fn confirm(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(chosen): Query<DrillQuery>,
) -> Page {
    if let Ok(target) = chosen.target()
        && let Some(question) = confirmation(&app, who.clone(), &cluster, &target, &Fields::default()).await?
    {
        return question;
    }
    render(&list_page(&app, who, &cluster, None).await?)
}

pub(in crate::http) async fn start(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let chosen = DrillQuery { node: fields.text("node").to_owned(), service: fields.text("service").to_owned() };
    let refusal = match chosen.target() {
        Ok(target) => {
            if let Some(question) = confirmation(&app, who.clone(), &cluster, &target, &fields).await? {
                return question;
            }
            match spoken(app.begin_drill(&who, &cluster, &target).await)? {
                Ok(id) => return Ok(Redirect::to(&at(&cluster, &format!("/drills/{id}"))).into_response()),
                Err(text) => text,
            }
        }
        Err(text) => text,
    };
    render_refused(&list_page(&app, who, &cluster, Some(refusal)).await?)
}

pub(in crate::http) async fn report(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, id)): Path<(String, String)>,
) -> Page {
    let drill = drill_panel(&app, &who, &cluster, &id).await?;
    let head = HeadPanel::new(&cluster.name, &snapshot(&app, &cluster), &who);
    let shell = cluster_shell(&app, who, &cluster, "drills", &format!("head,drill&drill={id}")).await?;
    render(&DrillPage { shell, head, drill })
}

pub(in crate::http) async fn abort(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, id)): Path<(String, String)>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.abort_drill(&who, &cluster, &id).await?;
    Ok(Redirect::to(&at(&cluster, &format!("/drills/{id}"))).into_response())
}
