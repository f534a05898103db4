//! Removes a cluster from luci, after a question that lists everything that goes with it.

use axum::extract::State;
use backend::app::{App, Principal};
use backend::repo::clusters::Cluster;
use model::sentence;
use model::sentence::Text;
use views::components::confirm::ConfirmPage;

use crate::http::health::predictions_panel::spoken;
use crate::http::layout::confirmation::unconfirmed;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, go, render, shell};
use crate::http::session::PostedForm;

pub(super) fn deleted_too(records: &Text) -> Text {
    sentence!("luci also deletes {records}.", records).into()
}

async fn page(app: &App, who: Principal, cluster: &Cluster) -> Result<ConfirmPage, PageError> {
    let name = &cluster.name;
    let mut paragraphs: Vec<Text> = vec![
        sentence!("Deletes luci's records of {name}: its configuration history, events and requests.", name).into(),
    ];
    paragraphs.extend(app.dependents(cluster).await?.iter().map(deleted_too));
    paragraphs.push("The cluster keeps running. You can add it again later.".into());
    paragraphs.push(
        "The nodes continue to trust this luci. To end that, first revoke it on the cluster's Managers page.".into(),
    );
    let shell = shell(app, who, "Remove cluster", "clusters").await?;
    let heading = sentence!("Remove {name} from luci", name).into();
    let page = ConfirmPage {
        type_name: Some(name.clone()),
        hidden: vec![("id".into(), cluster.id.to_string())],
        ..ConfirmPage::new(shell, heading, paragraphs, at(cluster, "/remove"), "/clusters".into())
    };
    Ok(match spoken(app.check_removable(cluster).await)? {
        Ok(()) => page,
        Err(why) => ConfirmPage { way_on: Some(("Tasks".into(), "/tasks".into())), ..page.refused(why) },
    })
}

pub(in crate::http) async fn form(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    render(&page(&app, who, &cluster).await?)
}

pub(in crate::http) async fn remove(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    if let Some(question) = unconfirmed(page(&app, who.clone(), &cluster).await?, &fields) {
        return question;
    }
    app.remove_cluster(&who, &cluster).await?;
    let text = sentence!("{cluster} was removed from luci. The cluster keeps running", cluster = cluster.name);
    go(&app, &who, "/clusters", "ok", text).await
}
