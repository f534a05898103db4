//! The user's own account in the API: preferences, sessions, password and tokens. Administrators also manage tokens and
//! sessions of other accounts. A token cannot create a token with more rights than its own.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use backend::app::{App, AppError, Principal};
use backend::ids::{SessionId, TokenId};
use backend::language::Language;
use backend::repo::accounts::access::ApiToken;
use backend::repo::accounts::users::{Preferences, Role, Theme, User};
use model::sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::idempotency::TOKENS;
use crate::http::api::route::{ApiResult, Body, LUCI, made, says};
use crate::http::auth::{AccessRule, Route, delete, get, post, put};

/// The preference value that selects the browser's language.
const BROWSER: &str = "browser";

pub(in crate::http::api) fn routes() -> Vec<Route> {
    let own = AccessRule::Owner;
    vec![
        get("/api/v1/account", AccessRule::Account, account)
            .doc(says("Get your account and preferences", 200).gives_as::<AccountBody>("Account")),
        put("/api/v1/account/preferences", own, set_preferences).doc(
            says("Change your preferences; omitted fields keep their values", 200)
                .takes_as::<PreferencesBody>("Preferences")
                .gives_as::<AccountBody>("Account"),
        ),
        put("/api/v1/account/password", own, change_password).doc(
            says("Change your password and end all your sessions", 204).takes_as::<OwnPasswordBody>("OwnPassword"),
        ),
        get("/api/v1/account/sessions", own, sessions)
            .doc(says("List your sessions", 200).gives_as::<Vec<SessionBody>>("Sessions")),
        delete("/api/v1/account/sessions/{session}", own, end_session).doc(says("End one of your sessions", 204)),
        get(TOKENS, own, tokens)
            .doc(says("List your tokens, without their secrets", 200).gives_as::<Vec<TokenBody>>("Tokens")),
        post(TOKENS, own, add_token).doc(
            says("Create an API token; its secret is shown only in this response", 201)
                .takes_as::<NewTokenBody>("NewToken")
                .gives_as::<MadeTokenBody>("MadeToken"),
        ),
        delete("/api/v1/account/tokens/{token}", own, revoke_token).doc(says("Revoke one of your tokens", 204)),
        get("/api/v1/users/{name}/sessions", LUCI, sessions_of)
            .doc(says("List the sessions of an account", 200).gives_as::<Vec<SessionBody>>("Sessions")),
        delete("/api/v1/users/{name}/sessions/{session}", LUCI, end_session_of)
            .doc(says("End a session of an account", 204)),
        get("/api/v1/users/{name}/tokens", LUCI, tokens_of)
            .doc(says("List the tokens of an account", 200).gives_as::<Vec<TokenBody>>("Tokens")),
        delete("/api/v1/users/{name}/tokens/{token}", LUCI, revoke_token_of)
            .doc(says("Revoke a token of an account", 204)),
    ]
}

#[derive(Serialize, JsonSchema)]
struct AccountBody {
    name: String,
    everywhere: Option<Role>,
    clusters: BTreeMap<String, Role>,
    #[schemars(extend("enum" = Theme::ALL.map(Theme::name)))]
    theme: &'static str,
    /// `None` for the browser's language.
    language: Option<Language>,
    lines: i64,
}

async fn account_body(app: &App, who: &Principal) -> ApiResult<Json<AccountBody>> {
    let user = app.own_account(who).await?;
    let grants = app.repo.grants_of(user.id).await?;
    let clusters = app.repo.clusters().await?.into_iter();
    Ok(Json(AccountBody {
        clusters: clusters.filter_map(|cluster| Some((cluster.name, *grants.get(&cluster.id)?))).collect(),
        name: user.name,
        everywhere: user.everywhere,
        theme: user.preferences.theme.name(),
        language: user.preferences.language,
        lines: user.preferences.lines,
    }))
}

async fn account(State(app): State<App>, who: Principal) -> ApiResult<Json<AccountBody>> {
    account_body(&app, &who).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PreferencesBody {
    #[schemars(extend("enum" = Theme::ALL.map(Theme::name)))]
    theme: Option<String>,
    /// A language tag, or `browser` for the browser's language.
    #[schemars(extend("enum" = languages()))]
    language: Option<String>,
    lines: Option<i64>,
}

fn languages() -> Vec<&'static str> {
    [BROWSER].into_iter().chain(Language::ALL.map(Language::tag)).collect()
}

async fn set_preferences(
    State(app): State<App>,
    who: Principal,
    Body(wanted): Body<PreferencesBody>,
) -> ApiResult<Json<AccountBody>> {
    let before = app.own_account(&who).await?.preferences;
    let theme = match &wanted.theme {
        None => before.theme,
        Some(name) => Theme::parse(name).ok_or_else(|| AppError::field("theme", "choose auto, light or dark"))?,
    };
    let language = match wanted.language.as_deref() {
        None => before.language,
        Some(BROWSER) => None,
        Some(tag) => {
            let known = Language::parse(tag);
            let why = || sentence!("choose one of {options}", options = languages().join(", "));
            Some(known.ok_or_else(|| AppError::field("language", why()))?)
        }
    };
    let lines = wanted.lines.unwrap_or(before.lines);
    app.set_preferences(who.id, &Preferences { theme, language, lines }).await?;
    account_body(&app, &who).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct OwnPasswordBody {
    old: String,
    password: String,
}

async fn change_password(
    State(app): State<App>,
    who: Principal,
    Body(new): Body<OwnPasswordBody>,
) -> ApiResult<StatusCode> {
    app.change_password(&who, new.old, new.password).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Session")]
struct SessionBody {
    id: i64,
    created_at: i64,
    seen_at: i64,
    address: String,
    browser: String,
}

async fn session_bodies(app: &App, of: &User) -> ApiResult<Json<Vec<SessionBody>>> {
    let sessions = app.repo.sessions_of(of.id).await?.into_iter();
    let bodies = sessions.map(|session| SessionBody {
        id: session.id.0,
        created_at: session.created_at,
        seen_at: session.seen_at,
        address: session.address,
        browser: session.browser,
    });
    Ok(Json(bodies.collect()))
}

async fn sessions(State(app): State<App>, who: Principal) -> ApiResult<Json<Vec<SessionBody>>> {
    session_bodies(&app, &app.own_account(&who).await?).await
}

async fn end_session(State(app): State<App>, who: Principal, Path(session): Path<i64>) -> ApiResult<StatusCode> {
    let of = app.own_account(&who).await?;
    app.revoke_session(&who, &of, SessionId(session)).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn sessions_of(State(app): State<App>, Path(name): Path<String>) -> ApiResult<Json<Vec<SessionBody>>> {
    session_bodies(&app, &app.account(&name).await?).await
}

async fn end_session_of(
    State(app): State<App>,
    who: Principal,
    Path((name, session)): Path<(String, i64)>,
) -> ApiResult<StatusCode> {
    let of = app.account(&name).await?;
    app.revoke_session(&who, &of, SessionId(session)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// A token without its secret.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Token")]
struct TokenBody {
    id: i64,
    name: String,
    role: Role,
    /// `None` for all clusters that the account can access.
    cluster: Option<String>,
    created_at: i64,
    used_at: Option<i64>,
}

async fn token_bodies(app: &App, of: &User) -> ApiResult<Vec<TokenBody>> {
    let clusters = app.repo.clusters().await?;
    let name = |token: &ApiToken| {
        let cluster = clusters.iter().find(|cluster| Some(cluster.id) == token.cluster_id)?;
        Some(cluster.name.clone())
    };
    let tokens = app.repo.api_tokens_of(of.id).await?.into_iter();
    let bodies = tokens.map(|token| TokenBody {
        id: token.id.0,
        cluster: name(&token),
        name: token.name,
        role: token.role,
        created_at: token.created_at,
        used_at: token.used_at,
    });
    Ok(bodies.collect())
}

async fn tokens(State(app): State<App>, who: Principal) -> ApiResult<Json<Vec<TokenBody>>> {
    Ok(Json(token_bodies(&app, &app.own_account(&who).await?).await?))
}

async fn tokens_of(State(app): State<App>, Path(name): Path<String>) -> ApiResult<Json<Vec<TokenBody>>> {
    Ok(Json(token_bodies(&app, &app.account(&name).await?).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewTokenBody {
    name: String,
    role: Role,
    #[serde(default)]
    cluster: Option<String>,
}

/// A new token with its secret.
#[derive(Serialize, JsonSchema)]
struct MadeTokenBody {
    name: String,
    secret: String,
}

async fn add_token(State(app): State<App>, who: Principal, Body(new): Body<NewTokenBody>) -> ApiResult<Response> {
    let secret = app.add_api_token(&who, &new.name, new.role, new.cluster.as_deref()).await?;
    Ok(made(StatusCode::CREATED, TOKENS.to_owned(), MadeTokenBody { name: new.name, secret }))
}

async fn revoke_token(State(app): State<App>, who: Principal, Path(token): Path<i64>) -> ApiResult<StatusCode> {
    let of = app.own_account(&who).await?;
    app.revoke_api_token(&who, &of, TokenId(token)).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn revoke_token_of(
    State(app): State<App>,
    who: Principal,
    Path((name, token)): Path<(String, i64)>,
) -> ApiResult<StatusCode> {
    let of = app.account(&name).await?;
    app.revoke_api_token(&who, &of, TokenId(token)).await?;
    Ok(StatusCode::NO_CONTENT)
}
