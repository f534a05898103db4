//! The panel of the logs, and the download of a support bundle.

use axum::http::header;
use axum::response::{IntoResponse, Response};
use backend::app::history::bundle::Archive;
use backend::app::history::logs::LogChoice;
use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use views::history::logs::LogsPanel;

pub(in crate::http) async fn logs_panel(
    app: &App,
    cluster: &Cluster,
    choice: &LogChoice,
) -> Result<LogsPanel, AppError> {
    Ok(LogsPanel::new(&cluster.name, choice, app.logs(cluster, choice).await?))
}

/// An archive for the browser to save.
pub(in crate::http) fn saved(Archive { name, bytes }: Archive) -> Response {
    let disposition = format!("attachment; filename=\"{name}\"");
    ([(header::CONTENT_TYPE, "application/gzip".to_owned()), (header::CONTENT_DISPOSITION, disposition)], bytes)
        .into_response()
}
