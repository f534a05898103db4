//! The page on which an administrator accepts a finding for a time, and withdraws that.

use axum::extract::{Query, State};
use backend::app::{App, Principal};
use backend::clock;
use backend::repo::clusters::Cluster;
use serde::Deserialize;
use views::components::form_errors::FormErrors;
use views::health::risks::{RiskForm, RisksPage};

use crate::http::configuration::conf::frame;
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, at, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

/// The end date that the form suggests.
const SUGGESTED_MS: i64 = 30 * 24 * 3600 * 1000;

#[derive(Debug, Deserialize)]
pub(in crate::http) struct RiskQuery {
    #[serde(default)]
    key: String,
}

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    form: RiskForm,
    errors: FormErrors,
) -> Result<RisksPage, PageError> {
    let health = app.health(cluster).await?;
    let (shell, head) = frame(app, who, cluster, "checks").await?;
    Ok(RisksPage { shell, head, action: at(cluster, "/risks"), health, form, errors })
}

pub(in crate::http) async fn risks(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(RiskQuery { key }): Query<RiskQuery>,
) -> Page {
    let form = RiskForm { key, reason: String::new(), until: clock::date_text(clock::now_ms() + SUGGESTED_MS) };
    render(&page(&app, who, &cluster, form, FormErrors::default()).await?)
}

pub(in crate::http) async fn change(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let text = |name| fields.text(name).to_owned();
    let form = RiskForm { key: text("key"), reason: text("reason"), until: text("until") };
    let done = if fields.text("op") == "withdraw" {
        app.reopen_problem(&who, &cluster, &form.key).await
    } else {
        let until = clock::end_of_date(&form.until).unwrap_or_default();
        app.accept_problem(&who, &cluster, &form.key, &form.reason, until).await
    };
    let next = done.map(|()| NextPage::Page(at(&cluster, "/risks")));
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, form, errors)).await
}
