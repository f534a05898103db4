//! The audit log page and its export.

use axum::extract::{Query, State};
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::history::audit::AuditFilter;
use serde::Deserialize;
use views::history::audit::{AuditLine, AuditPage, audit_csv};

use super::export_limit::{FILE_LINES, is_full};
use crate::http::layout::page::{Page, download, render, shell};

/// The audit log filter.
#[derive(Debug, Deserialize)]
pub(in crate::http) struct AuditQuery {
    #[serde(default)]
    before: Option<i64>,
    #[serde(default)]
    cluster: String,
    #[serde(default)]
    user: String,
}

impl AuditQuery {
    /// The selected entries that the user can see, and the names of the clusters that the user can see.
    pub(in crate::http) async fn filter(
        &self,
        app: &App,
        who: &Principal,
    ) -> Result<(AuditFilter, Vec<String>), AppError> {
        let clusters = app.repo.clusters().await?.into_iter();
        let clusters: Vec<String> =
            clusters.filter(|cluster| who.access.on(cluster.id).is_some()).map(|cluster| cluster.name).collect();
        let given = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        let filter = AuditFilter {
            cluster: given(&self.cluster),
            user: given(&self.user),
            before: self.before,
            // Only administrators of luci can see entries about luci itself and about removed clusters.
            visible: (who.access.everywhere() != Some(Role::Administrator)).then(|| clusters.clone()),
        };
        Ok((filter, clusters))
    }
}

pub(in crate::http) async fn audit(State(app): State<App>, who: Principal, Query(which): Query<AuditQuery>) -> Page {
    let (filter, clusters) = which.filter(&app, &who).await?;
    let entries = app.repo.audit(&filter, who.preferences.lines).await?;
    let older = is_full(entries.len(), &who).then(|| entries.last().map(|entry| entry.id));
    let shell = shell(&app, who, "Audit", "audit").await?;
    render(&AuditPage {
        shell,
        entries: entries.into_iter().map(AuditLine::new).collect(),
        older: older.flatten(),
        clusters,
        cluster: which.cluster,
        user: which.user,
        keep_days: app.keep_audit_days,
        most: FILE_LINES,
    })
}

#[derive(Debug, Deserialize)]
pub(in crate::http) struct FormatQuery {
    /// `csv` or `json`.
    #[serde(default)]
    format: String,
}

pub(in crate::http) async fn audit_file(
    State(app): State<App>,
    who: Principal,
    Query(which): Query<AuditQuery>,
    Query(FormatQuery { format }): Query<FormatQuery>,
) -> Page {
    let (filter, _) = which.filter(&app, &who).await?;
    let entries = app.repo.audit(&filter, FILE_LINES).await?;
    let (kind, ending, body) = match format.as_str() {
        "json" => {
            let text = serde_json::to_string_pretty(&entries);
            let text = text.map_err(|error| AppError::Internal(error.to_string()))?;
            ("application/json", "json", text)
        }
        _ => ("text/csv; charset=utf-8", "csv", audit_csv(&entries)),
    };
    Ok(download(&format!("luci-audit.{ending}"), kind, body))
}
