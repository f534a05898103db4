//! Responds to a submitted form: redirects to the next page, or redisplays the form with its errors.

use askama::Template;
use axum::response::{IntoResponse, Redirect};
use backend::app::configuration::conf::ChangeOutcome;
use backend::app::configuration::form_base::EditBase;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use model::sentence::Text;
use views::components::form_errors::FormErrors;

use super::error::PageError;
use super::forms::Fields;
use super::page::{Page, form_errors, go, render_refused};
use crate::http::configuration::conf::changed;
use crate::http::configuration::origin::Origin;

/// Where to go after a form is accepted.
pub(in crate::http) enum NextPage {
    /// The page at this path.
    Page(String),
    /// A page with a message.
    Message { to: String, text: Text },
    /// A page with a message about the new configuration version.
    Version { to: String, what: Text, done: ChangeOutcome },
}

impl NextPage {
    pub(in crate::http) fn message(to: impl Into<String>, text: impl Into<Text>) -> Self {
        Self::Message { to: to.into(), text: text.into() }
    }

    pub(in crate::http) fn version(to: String, what: impl Into<Text>, done: ChangeOutcome) -> Self {
        Self::Version { to, what: what.into(), done }
    }

    /// The next page after a change that can move or stop running services. If the change was added to a draft for that
    /// reason, or after *Preview…*, the preview comes first, and leads to `to`.
    pub(in crate::http) fn placement(
        cluster: &Cluster,
        to: String,
        what: impl Into<Text>,
        (fields, base): (&Fields, EditBase),
        done: ChangeOutcome,
    ) -> Self {
        if fields.wants_preview() || (!base.to_draft && done.draft == Some(1)) {
            return Self::Page(Origin::of_page(cluster, &to).preview_address(cluster));
        }
        Self::version(to, what, done)
    }

    pub(in crate::http) fn task(id: &str) -> Self {
        Self::Page(format!("/tasks/{id}"))
    }
}

/// Redirects to the next page, or shows the form again with its errors.
pub(in crate::http) async fn respond<P: Template>(
    app: &App,
    who: Principal,
    next: Result<NextPage, AppError>,
    form: impl AsyncFnOnce(Principal, FormErrors) -> Result<P, PageError>,
) -> Page {
    match next {
        Ok(NextPage::Page(to)) => Ok(Redirect::to(&to).into_response()),
        Ok(NextPage::Message { to, text }) => go(app, &who, &to, "ok", text).await,
        Ok(NextPage::Version { to, what, done }) => changed(app, &who, &to, &what, &done).await,
        Err(error) => render_refused(&Box::pin(form(who, form_errors(error)?)).await?),
    }
}
