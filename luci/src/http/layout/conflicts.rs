//! The question for a form whose object somebody else has changed meanwhile. It surrounds every handler, so no form
//! needs code for it: the answer submits the same fields to the same address again.

use std::sync::{Arc, OnceLock};

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use backend::app::configuration::conflicts::ConcurrentChanges;
use backend::app::{App, AppError, Principal};
use backend::{tokens, typed_secrets};
use views::configuration::drafts::ConflictPage;

use super::forms::Fields;
use super::page::{Page, at, form_shell, go, render_refused};
use super::typed_secrets::with_typed_secrets;

/// Names the fields that luci has kept. They may contain passwords, so the question cannot carry them.
const KEPT_FORM: &str = "kept-form";

/// The fields of the current request, once its handler has read them.
#[derive(Debug, Clone, Default)]
pub(in crate::http) struct ReceivedForm(Arc<OnceLock<Fields>>);

impl ReceivedForm {
    /// Returns the fields for the handler. For an answer, those are the fields of the original form.
    pub(in crate::http) fn keep(&self, app: &App, who: &Principal, fields: Fields) -> Result<Fields, AppError> {
        let fields = match fields.optional(KEPT_FORM) {
            Some(name) => serde_json::from_str(&app.keep_form_secret(who, &name, None)).map_err(|_| {
                AppError::Conflict(
                    "Nothing was saved, because this question has expired. Go back to the form, and save it again."
                        .into(),
                )
            })?,
            None => with_typed_secrets(app, who, fields)?,
        };
        Ok(self.0.get_or_init(|| fields).clone())
    }
}

/// Runs the handler of a page of a cluster.
pub(in crate::http) async fn ask(
    app: &App,
    who: Principal,
    cluster: &str,
    mut request: Request,
    next: Next,
) -> Response {
    let received = ReceivedForm::default();
    request.extensions_mut().insert(received.clone());
    let action = request.uri().to_string();
    let mut response = typed_secrets::scope(next.run(request)).await;
    let Some((changes, fields)) = response.extensions_mut().remove::<ConcurrentChanges>().zip(received.0.get()) else {
        return response;
    };
    Box::pin(question(app, who, cluster, (action, fields), changes)).await.into_response()
}

async fn question(
    app: &App,
    who: Principal,
    cluster: &str,
    (action, fields): (String, &Fields),
    moved: ConcurrentChanges,
) -> Page {
    let cluster = app.cluster(cluster).await?;
    let back = at(&cluster, "");
    if moved.conflicts.is_empty() {
        return go(app, &who, &back, "ok", "Nothing was saved, because no change of yours remained").await;
    }
    let fields = serde_json::to_string(fields).map_err(|error| AppError::Internal(error.to_string()))?;
    let name = tokens::random();
    app.keep_form_secret(&who, &name, Some(&fields));
    let shell = form_shell(app, who, &cluster, "Conflicting changes", "configure").await?;
    render_refused(&ConflictPage { shell, moved, action, kept_form: name, back })
}
