//! The service availability page and its export.

use axum::extract::State;
use backend::app::{App, Principal};
use backend::clock;
use backend::repo::clusters::Cluster;
use views::history::availability::{AvailabilityPage, DAYS_MAX, csv, days_since, periods};
use views::layout::header::HeadPanel;
use views::time;

use crate::http::layout::page::{Page, cluster_shell, download, in_file_name, render, snapshot};

/// Number of days shown on the page.
const DAYS: i64 = 30;

pub(in crate::http) async fn availability(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    let now = clock::now_ms();
    let record = app.availability(&cluster, days_since(now, DAYS)).await?;
    let work = app.repo.planned_work(cluster.id).await?.filter(|work| work.until_at > now);
    render(&AvailabilityPage {
        head: HeadPanel::new(&cluster.name, &snapshot(&app, &cluster), &who),
        periods: periods(&record, now),
        work: work.map(|work| (time(work.until_at), work.user_name)),
        shell: cluster_shell(&app, who, &cluster, "availability", "head").await?,
    })
}

pub(in crate::http) async fn availability_file(State(app): State<App>, cluster: Cluster) -> Page {
    let now = clock::now_ms();
    let record = app.availability(&cluster, days_since(now, DAYS_MAX)).await?;
    let name = format!("{}-availability.csv", in_file_name(&cluster));
    Ok(download(&name, "text/csv; charset=utf-8", csv(&cluster.name, &record, now)))
}
