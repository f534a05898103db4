//! Preferences: settings of the user's own account, such as password, theme, sessions and API tokens.

use axum::extract::{Path, State};
use backend::app::accounts::users::{LINES_MAX, LINES_MIN};
use backend::app::{App, AppError, Principal};
use backend::ids::{SessionId, TokenId};
use backend::language::Language;
use backend::repo::accounts::users::{LoginMethod, Preferences, Role, Theme};
use views::accounts::preferences::{AccountPage, NewTokenForm};
use views::accounts::sessions::{SessionLine, TokenRow};
use views::components::form_errors::FormErrors;

use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, form_errors, render, render_refused, shell};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

const HERE: &str = "/account";

async fn account_page(
    app: &App,
    who: Principal,
    secret: Option<String>,
    form: NewTokenForm,
    errors: FormErrors,
) -> Result<AccountPage, PageError> {
    let sessions = app.repo.sessions_of(who.id).await?;
    let tokens = app.repo.api_tokens_of(who.id).await?;
    let clusters = app.repo.clusters().await?;
    let own_session = who.session().map(str::to_owned);
    Ok(AccountPage {
        sessions: sessions.iter().map(|session| SessionLine::new(session, own_session.as_deref())).collect(),
        tokens: tokens.iter().map(|token| TokenRow::new(token, &clusters)).collect(),
        clusters: clusters
            .iter()
            .filter(|cluster| who.access.on(cluster.id).is_some())
            .map(|cluster| cluster.name.clone())
            .collect(),
        pam: app.own_account(&who).await?.login == LoginMethod::Pam,
        has_factor: app.repo.factor(who.id).await?.is_some(),
        lines: (LINES_MIN, who.preferences.lines, LINES_MAX),
        secret,
        form,
        errors,
        shell: shell(app, who, "Preferences", "account").await?,
    })
}

pub(in crate::http) async fn account(State(app): State<App>, who: Principal) -> Page {
    render(&account_page(&app, who, None, NewTokenForm::default(), FormErrors::default()).await?)
}

/// The next page, or this one with the errors.
async fn respond_here(app: &App, who: Principal, next: Result<NextPage, AppError>) -> Page {
    respond(app, who, next, |who, errors| account_page(app, who, None, NewTokenForm::default(), errors)).await
}

pub(in crate::http) async fn change_password(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    let old = fields.raw("old").to_owned();
    let new = fields.raw("password").to_owned();
    if new != fields.raw("again") {
        return respond_here(&app, who, Err(AppError::field("again", "the passwords do not match"))).await;
    }
    // All sessions are logged out, including this one.
    let next = app.change_password(&who, old, new).await.map(|()| NextPage::Page("/login?changed=true".into()));
    respond_here(&app, who, next).await
}

pub(in crate::http) async fn set_preferences(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    let result = async {
        let lines = fields.number("lines", "the number of rows")?.unwrap_or(who.preferences.lines);
        let theme = Theme::parse(fields.text("theme")).unwrap_or(who.preferences.theme);
        let language = Language::parse(fields.text("language"));
        app.set_preferences(who.id, &Preferences { theme, language, lines }).await
    };
    // The message is shown on a page that already uses the new language.
    let next = result.await.map(|()| NextPage::message(HERE, "Preferences saved"));
    respond_here(&app, who, next).await
}

pub(in crate::http) async fn end_session(
    State(app): State<App>,
    Path(session): Path<i64>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    let user = app.own_account(&who).await?;
    let ended = app.revoke_session(&who, &user, SessionId(session)).await;
    respond_here(&app, who, ended.map(|()| NextPage::message(HERE, "Session ended"))).await
}

/// Responds with the page instead of a redirect: the secret is shown only once.
pub(in crate::http) async fn add_token(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    let role = Role::parse(fields.text("token-role")).unwrap_or(Role::Viewer);
    let cluster = fields.optional("token-cluster");
    match app.add_api_token(&who, fields.text("token-name"), role, cluster.as_deref()).await {
        Ok(secret) => {
            render(&account_page(&app, who, Some(secret), NewTokenForm::default(), FormErrors::default()).await?)
        }
        Err(error) => {
            let form =
                NewTokenForm { name: fields.text("token-name").to_owned(), role, cluster: cluster.unwrap_or_default() };
            render_refused(&account_page(&app, who, None, form, form_errors(error)?).await?)
        }
    }
}

pub(in crate::http) async fn revoke_token(
    State(app): State<App>,
    Path(token): Path<i64>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    let user = app.own_account(&who).await?;
    let revoked = app.revoke_api_token(&who, &user, TokenId(token)).await;
    respond_here(&app, who, revoked.map(|()| NextPage::message(HERE, "Token revoked"))).await
}
