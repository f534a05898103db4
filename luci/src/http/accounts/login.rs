//! Login and logout, and creation of the first administrator account with the one-time link.

use axum::extract::{Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum_extra::extract::CookieJar;
use backend::app::accounts::login::{Login, NewSession};
use backend::app::{App, AppError};
use backend::repo::accounts::sessions::SessionOrigin;
use backend::tokens;
use model::sentence::Text;
use serde::Deserialize;
use views::accounts::login::{LoginCodePage, LoginPage, SetupPage};

use crate::http::layout::error::PageError;
use crate::http::layout::page::{form_errors, render, render_refused};
use crate::http::session::{AnonymousSession, EntryPosted, PostedForm, SESSION_COOKIE, STEP_COOKIE, cookie, gone};

#[derive(Debug, Deserialize)]
pub(in crate::http) struct RedirectQuery {
    #[serde(default)]
    next: String,
    /// The user has just changed the password.
    #[serde(default)]
    changed: bool,
}

/// Accepts only paths on this server, to prevent open redirects after login.
pub fn local(next: &str) -> &str {
    // Browsers remove tabs and line breaks and read `\` as `/`, so that `/<tab>/host` would name another host.
    let is_plain = next.chars().all(|c| c.is_ascii_graphic() && c != '\\');
    if is_plain && next.starts_with('/') && !next.starts_with("//") { next } else { "/" }
}

pub(in crate::http) async fn login_form(
    State(app): State<App>,
    entry: AnonymousSession,
    Query(next): Query<RedirectQuery>,
) -> Result<Response, PageError> {
    let page = LoginPage {
        csrf: entry.token,
        next: local(&next.next).to_owned(),
        name: String::new(),
        error: None,
        has_new_password: next.changed,
        fresh: !app.repo.has_users().await?,
    };
    Ok((entry.jar, render(&page)?).into_response())
}

pub(in crate::http) async fn login(State(app): State<App>, posted: EntryPosted) -> Result<Response, PageError> {
    let EntryPosted { fields, address, browser, token } = posted;
    let from = SessionOrigin { address: &address, browser: &browser };
    let name = fields.text("name").to_owned();
    let next = local(fields.text("next")).to_owned();
    match app.login(&name, fields.raw("password").to_owned(), from).await {
        Ok(Login::Open(session)) => Ok(enter(*session, &next)),
        Ok(Login::Code { token: step }) => {
            let jar = CookieJar::new().add(cookie(STEP_COOKIE, step));
            Ok((jar, render(&LoginCodePage { csrf: token, next, error: None })?).into_response())
        }
        Err(AppError::Invalid { fields }) => {
            let error = fields.into_iter().next().map(|field| field.text);
            render_refused(&LoginPage { csrf: token, next, name, error, fresh: false, has_new_password: false })
        }
        // The system password could not be verified. The user is not logged in, so the message includes the cause.
        Err(AppError::Unreachable(text)) => render_refused(&LoginPage {
            csrf: token,
            next,
            name,
            error: Some(text),
            fresh: false,
            has_new_password: false,
        }),
        Err(error) => Err(error.into()),
    }
}

/// The second step of a login; the cookie identifies the login whose password was correct.
pub(in crate::http) async fn login_code(
    State(app): State<App>,
    jar: CookieJar,
    posted: EntryPosted,
) -> Result<Response, PageError> {
    let EntryPosted { fields, address, browser, token } = posted;
    let from = SessionOrigin { address: &address, browser: &browser };
    let next = local(fields.text("next")).to_owned();
    let step = jar.get(STEP_COOKIE).map(|cookie| cookie.value().to_owned()).unwrap_or_default();
    match app.login_with_code(&step, fields.text("code"), from).await {
        Ok(session) => Ok((CookieJar::new().add(gone(STEP_COOKIE)), enter(session, &next)).into_response()),
        Err(AppError::Invalid { fields }) => {
            let error = fields.into_iter().next().map(|field| field.text);
            render_refused(&LoginCodePage { csrf: token, next, error })
        }
        Err(AppError::Conflict(text)) => {
            let page = LoginPage {
                csrf: token,
                next,
                name: String::new(),
                error: Some(text),
                fresh: false,
                has_new_password: false,
            };
            render_refused(&page)
        }
        Err(error) => Err(error.into()),
    }
}

fn enter(session: NewSession, next: &str) -> Response {
    let jar = CookieJar::new().add(cookie(SESSION_COOKIE, session.token));
    (jar, Redirect::to(next)).into_response()
}

pub(in crate::http) async fn logout(State(app): State<App>, posted: PostedForm) -> Result<Response, PageError> {
    app.logout(&posted.who).await?;
    let jar = CookieJar::new().add(gone(SESSION_COOKIE));
    Ok((jar, Redirect::to("/login")).into_response())
}

#[derive(Debug, Deserialize)]
pub(in crate::http) struct SetupLink {
    #[serde(default)]
    token: String,
}

pub(in crate::http) async fn setup_form(
    State(app): State<App>,
    entry: AnonymousSession,
    Query(link): Query<SetupLink>,
) -> Result<Response, PageError> {
    if !app.repo.is_setup_link(&tokens::hash(&link.token)).await? {
        let text = "this link has expired; log in, or restart luci to get a new link";
        return Err(AppError::Conflict(text.into()).into());
    }
    let page = SetupPage { csrf: entry.token, token: link.token, name: "admin".into(), error: None };
    Ok((entry.jar, render(&page)?).into_response())
}

pub(in crate::http) async fn setup(State(app): State<App>, posted: EntryPosted) -> Result<Response, PageError> {
    let EntryPosted { fields, address, browser, token: csrf } = posted;
    let from = SessionOrigin { address: &address, browser: &browser };
    let token = fields.text("token").to_owned();
    let name = fields.text("name").to_owned();
    let password = fields.raw("password").to_owned();
    let refused = |error: Text| {
        render_refused(&SetupPage { csrf: csrf.clone(), token: token.clone(), name: name.clone(), error: Some(error) })
    };
    if password != fields.raw("again") {
        return refused("the passwords do not match".into());
    }
    match app.set_up(&token, &name, password, from).await {
        Ok(session) => Ok(enter(session, "/")),
        Err(error @ AppError::Invalid { .. }) => {
            let errors = form_errors(error)?;
            refused(Text::clauses(errors.0.into_iter().map(|(_, text)| text)))
        }
        Err(error) => Err(error.into()),
    }
}
