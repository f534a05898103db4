//! The audit log in the API.

use axum::Json;
use axum::extract::{Query, State};
use backend::app::{App, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::history::audit::{AuditEntry, AuditFilter};
use serde::Deserialize;

use crate::http::api::route::{ApiResult, says};
use crate::http::auth::{AccessRule, QueryParameter, Route, get};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/audit", AccessRule::Account, audit)
            .doc(says("List the audit log, newest first", 200).gives_as::<Vec<AuditEntry>>("Audit").asking(ENTRIES)),
    ]
}

/// Maximum number of entries in a response.
const LINES: i64 = 100;

/// Query parameters of [`AuditQuery`].
pub(super) const ENTRIES: &[QueryParameter] = &[
    QueryParameter::optional("before", "integer", "Only entries with a smaller id"),
    QueryParameter::optional("cluster", "string", "Only entries about this cluster"),
    QueryParameter::optional("user", "string", "Only what this account did"),
];

#[derive(Deserialize)]
pub(in crate::http::api) struct AuditQuery {
    #[serde(default)]
    before: Option<i64>,
    #[serde(default)]
    cluster: Option<String>,
    #[serde(default)]
    user: Option<String>,
}

pub(in crate::http::api) async fn audit(
    State(app): State<App>,
    who: Principal,
    Query(which): Query<AuditQuery>,
) -> ApiResult<Json<Vec<AuditEntry>>> {
    let clusters = app.repo.clusters().await?.into_iter();
    let seen = clusters.filter(|cluster| who.access.on(cluster.id).is_some()).map(|cluster| cluster.name);
    let whole = who.access.everywhere() == Some(Role::Administrator);
    let filter = AuditFilter {
        cluster: which.cluster,
        user: which.user,
        before: which.before,
        visible: (!whole).then(|| seen.collect()),
    };
    Ok(Json(app.repo.audit(&filter, LINES).await?))
}
