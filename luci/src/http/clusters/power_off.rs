//! Powering the whole cluster off, with its confirmation.

use crate::http::layout::confirmation::unconfirmed;
use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use management::formats::commands;
use model::sentence;
use model::sentence::Text;
use views::components::confirm::ConfirmPage;

use crate::http::health::predictions_panel::spoken;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, form_shell, go, render};
use crate::http::lists::bulk::Tally;
use crate::http::session::PostedForm;

/// A power-off that would be refused shows the reason instead of its button.
async fn page(app: &App, who: Principal, cluster: &Cluster) -> Result<ConfirmPage, PageError> {
    let heading = Text::from(sentence!("Power off {name}", name = cluster.name));
    let mut page = ConfirmPage {
        shell: form_shell(app, who, cluster, &heading, "nodes").await?,
        button: heading.clone(),
        heading,
        paragraphs: vec![
            "Each service is stopped on its current node, without failing over. Then all nodes shut down.".into(),
            "luci cannot power the nodes on again. Power them on yourself, in any order, and the cluster and \
                 its services start automatically."
                .into(),
        ],
        action: at(cluster, "/power-off"),
        danger: true,
        way_on: None,
        type_name: Some(cluster.name.clone()),
        base: None,
        hidden: Vec::new(),
        commands: Vec::new(),
        back: at(cluster, "/nodes"),
        error: None,
    };
    let review = match spoken(Box::pin(app.review_power_off(cluster)).await)? {
        Ok(review) => review,
        Err(why) => return Ok(page.refused(why)),
    };
    page.paragraphs.extend(review.warnings);
    let command = review.nodes.first().map(|node| commands::line(["ccs", "-h", node.name.as_str(), "--poweroffall"]));
    page.commands.extend(command);
    Ok(page)
}

pub(in crate::http) async fn form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&page(&app, who, &cluster).await?)
}

pub(in crate::http) async fn power_off(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(page(&app, who.clone(), &cluster).await?, &fields) {
        return question;
    }
    let mut tally = Tally::default();
    for (node, result) in Box::pin(app.power_off_cluster(&who, &cluster)).await? {
        tally.add(node.0, result);
    }
    let (kind, text) = tally.told("power off");
    go(&app, &who, &at(&cluster, "/nodes"), kind, text).await
}
