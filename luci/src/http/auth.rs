//! Access control: one table lists every route with its required role. Handlers receive the user only from this module,
//! so a route without a rule cannot be used.

use std::pin::Pin;
use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, FromRequestParts, RawPathParams, Request, State};
use axum::handler::Handler;
use axum::http::request::Parts;
use axum::http::{Method, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter, on};
use axum_extra::extract::CookieJar;
use backend::app::accounts::access::{Scope, check_role};
use backend::app::tasks::lifecycle;
use backend::app::{App, AppError, Principal};
use backend::language::{self, Language};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use backend::tokens;
use management::wire::api::schemas::BodyType;
use model::ids::ServiceName;
use schemars::JsonSchema;

use super::api::idempotency;
use super::api::problem::ApiError;
use super::layout::conflicts;
use super::layout::error::PageError;
use super::manual::topics;
use super::session::{SESSION_COOKIE, address, browser};
use super::state::RouterState;
use crate::connections::ConnectionSlot;

/// Who can access a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessRule {
    /// Anyone; no login required.
    Open,
    /// Any account, even one that has yet to set up a required second factor.
    Entering,
    /// Every account; the handler shows only what the user can access.
    Account,
    /// The owner of the account: a session, or a token without limits.
    Owner,
    /// This role on luci itself.
    Luci(Role),
    /// This role on the cluster in the path parameter `{cluster}`.
    Cluster(Role),
    /// Like `Cluster`, and for an operator with a tag of the service in the path parameter `{service}`.
    Service(Role),
    /// Like `Cluster`, and for every operator who is limited to tags. The handler must call `App::request` or
    /// `App::check_service` for each service.
    SomeServices(Role),
    /// This role on the cluster of the task in the path parameter `{task}`.
    Task(Role),
    /// Like `Task` with the role of an administrator, and for the operator who has started the task.
    OwnTask,
}

/// A route with its access rule.
#[derive(Debug)]
pub struct Route {
    pub method: Method,
    pub path: &'static str,
    pub rule: AccessRule,
    /// API documentation; `None` for pages.
    pub doc: Option<Doc>,
    entry: MethodRouter<RouterState>,
}

/// API documentation of a route.
#[derive(Debug, Clone, Copy)]
pub struct Doc {
    pub summary: &'static str,
    /// The request body.
    pub body: Option<BodyType>,
    /// Status code on success.
    pub status: u16,
    /// The response body.
    pub answer: Option<BodyType>,
    /// Query parameters.
    pub(super) query: &'static [QueryParameter],
}

/// A query parameter.
#[derive(Debug, Clone, Copy)]
pub(super) struct QueryParameter {
    pub(super) name: &'static str,
    /// JSON schema of the parameter.
    pub(super) kind: &'static str,
    pub(super) says: &'static str,
    pub(super) required: bool,
}

impl QueryParameter {
    /// An optional parameter.
    pub(super) const fn optional(name: &'static str, kind: &'static str, says: &'static str) -> Self {
        Self { name, kind, says, required: false }
    }

    /// A required parameter.
    pub(super) const fn required(name: &'static str, kind: &'static str, says: &'static str) -> Self {
        Self { name, kind, says, required: true }
    }
}

impl Doc {
    pub(super) const fn takes<T: JsonSchema>(self) -> Self {
        Self { body: Some(BodyType::of::<T>()), ..self }
    }

    /// For a type that is published under another name.
    pub(super) const fn takes_as<T: JsonSchema>(self, name: &'static str) -> Self {
        Self { body: Some(BodyType::named::<T>(name)), ..self }
    }

    pub(super) const fn gives<T: JsonSchema>(self) -> Self {
        Self { answer: Some(BodyType::of::<T>()), ..self }
    }

    /// For a list, or a type that is published under another name.
    pub(super) const fn gives_as<T: JsonSchema>(self, name: &'static str) -> Self {
        Self { answer: Some(BodyType::named::<T>(name)), ..self }
    }

    /// Adds query parameters.
    pub(super) const fn asking(self, query: &'static [QueryParameter]) -> Self {
        Self { query, ..self }
    }
}

impl Route {
    /// Adds documentation to an API route.
    pub(super) fn doc(self, doc: Doc) -> Self {
        Self { doc: Some(doc), ..self }
    }
}

type ResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

/// Any handler. The router's generic code is compiled once for this type, not once for each of the handlers.
#[derive(Clone)]
struct AnyHandler(Arc<dyn Fn(Request, RouterState) -> ResponseFuture + Send + Sync>);

impl Handler<(), RouterState> for AnyHandler {
    type Future = ResponseFuture;

    fn call(self, request: Request, state: RouterState) -> ResponseFuture {
        (self.0)(request, state)
    }
}

fn route<H, T>(method: Method, filter: MethodFilter, path: &'static str, rule: AccessRule, handler: H) -> Route
where
    H: Handler<T, RouterState>,
{
    let handler = AnyHandler(Arc::new(move |request, state| Box::pin(handler.clone().call(request, state))));
    Route { method, path, rule, doc: None, entry: on(filter, handler) }
}

/// A route without side effects.
pub(super) fn get<H: Handler<T, RouterState>, T: 'static>(path: &'static str, rule: AccessRule, handler: H) -> Route {
    route(Method::GET, MethodFilter::GET, path, rule, handler)
}

pub(super) fn post<H: Handler<T, RouterState>, T: 'static>(path: &'static str, rule: AccessRule, handler: H) -> Route {
    route(Method::POST, MethodFilter::POST, path, rule, handler)
}

pub(super) fn put<H: Handler<T, RouterState>, T: 'static>(path: &'static str, rule: AccessRule, handler: H) -> Route {
    route(Method::PUT, MethodFilter::PUT, path, rule, handler)
}

pub(super) fn delete<H: Handler<T, RouterState>, T: 'static>(
    path: &'static str,
    rule: AccessRule,
    handler: H,
) -> Route {
    route(Method::DELETE, MethodFilter::DELETE, path, rule, handler)
}

/// Maximum size of a form that needs no login.
const ENTRY_BODY_MAX_BYTES: usize = 16 * 1024;

/// The router for a table of routes, with access control for each.
pub(super) fn behind_the_door(app: &App, routes: Vec<Route>) -> Router<RouterState> {
    routes.into_iter().fold(Router::new(), |router, Route { path, rule, entry, .. }| {
        let auth = AuthState { app: app.clone(), path, rule };
        let entry = match rule {
            AccessRule::Open => entry.layer(DefaultBodyLimit::max(ENTRY_BODY_MAX_BYTES)),
            _ => entry,
        };
        router.route(path, entry.route_layer(middleware::from_fn_with_state(auth, enter)))
    })
}

/// Whether this path is for API clients, which authenticate with tokens and receive structured errors.
fn is_for_programs(path: &str) -> bool {
    path.starts_with("/api/") || path == "/metrics"
}

#[derive(Clone)]
struct AuthState {
    app: App,
    path: &'static str,
    rule: AccessRule,
}

async fn enter(State(auth): State<AuthState>, params: RawPathParams, mut request: Request, next: Next) -> Response {
    let api = is_for_programs(request.uri().path());
    let (parts, body) = request.into_parts();
    match admit(&auth, &params, &parts, api).await {
        Ok(who) => {
            request = Request::from_parts(parts, body);
            let key = if api { idempotency::key(&request) } else { None };
            if let Some(who) = who.clone() {
                if let Some(place) = request.extensions().get::<ConnectionSlot>() {
                    place.free();
                }
                request.extensions_mut().insert(who);
            }
            match (who, key) {
                (Some(who), Some(key)) => idempotency::once(&auth.app, &who, key, request, next).await,
                (Some(who), None) if !api && request.method() == Method::POST => {
                    let cluster = params.iter().find(|(key, _)| *key == "cluster").map_or("", |(_, name)| name);
                    topics::for_route(auth.path, conflicts::ask(&auth.app, who, cluster, request, next)).await
                }
                _ => topics::for_route(auth.path, next.run(request)).await,
            }
        }
        Err(error) if api => ApiError::from(error).into_response(),
        Err(error) => error.into_response(),
    }
}

/// Sets the language of pages from the browser's preference; after login the account's language applies. The API always
/// uses English, because its clients are programs.
pub(super) async fn speak(request: Request, next: Next) -> Response {
    let accepted = request.headers().get(header::ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok());
    let api = request.uri().path().starts_with("/api/");
    let language = accepted.filter(|_| !api).map_or(Language::English, Language::accepted);
    language::speak(language, next.run(request)).await
}

/// The only place that rejects requests without login or without the required role.
async fn admit(
    auth: &AuthState,
    params: &RawPathParams,
    parts: &Parts,
    api: bool,
) -> Result<Option<Principal>, PageError> {
    if auth.rule == AccessRule::Open {
        return Ok(None);
    }
    let mut who = known(&auth.app, parts, api).await?;
    if let (Some(own), false) = (who.preferences.language, api) {
        language::prefer(own);
    }
    if auth.rule != AccessRule::Entering && auth.app.lacks_factor(&who).await? {
        return Err(PageError::FactorFirst);
    }
    let param = |name: &str| params.iter().find(|(key, _)| *key == name).map_or("", |(_, value)| value);
    match auth.rule {
        AccessRule::Open | AccessRule::Entering | AccessRule::Account => {}
        AccessRule::Owner if who.access.is_whole() => {}
        AccessRule::Owner => return Err(AppError::LimitedToken.into()),
        AccessRule::Luci(needs) => check_role(who.access.everywhere(), needs)?,
        AccessRule::Cluster(needs) | AccessRule::Service(needs) | AccessRule::SomeServices(needs) => {
            let cluster = auth.app.cluster(param("cluster")).await?;
            who.scope = Scope::Cluster(cluster.id);
            if who.role().is_none() {
                return Err(AppError::NoSuch { what: "cluster", name: cluster.name }.into());
            }
            match auth.rule {
                AccessRule::Service(Role::Operator) => {
                    auth.app.check_service(&who, &cluster, &ServiceName::parse(param("service"))).await?;
                }
                AccessRule::SomeServices(Role::Operator) if who.operator_tags().is_some() => {}
                _ => check_role(who.role(), needs)?,
            }
        }
        AccessRule::Task(_) | AccessRule::OwnTask => {
            let id = param("task");
            let missing = || AppError::NoSuch { what: "task", name: id.to_owned() };
            let task = auth.app.repo.task(id).await?.ok_or_else(missing)?;
            who.scope = task.cluster_id.map_or(Scope::Luci, Scope::Cluster);
            if who.role().is_none() {
                return Err(missing().into());
            }
            let needs = match auth.rule {
                AccessRule::Task(needs) => needs,
                _ => lifecycle::role_to_cancel(&who, &task),
            };
            check_role(who.role(), needs)?;
        }
    }
    Ok(Some(who))
}

/// Identifies the user by session, or by token for the API.
async fn known(app: &App, parts: &Parts, api: bool) -> Result<Principal, PageError> {
    // After the login, the browser opens this address. That of a form cannot be opened.
    let page = parts.uri.path_and_query().filter(|_| parts.method == Method::GET);
    let next = page.map_or("/", |path| path.as_str()).to_owned();
    let address = address(parts);
    let bearer = parts.headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    if let (true, Some(bearer)) = (api, bearer) {
        let token = bearer.strip_prefix("Bearer ").unwrap_or_default().trim();
        let who = app.who_by_token(&tokens::hash(token), &address).await?;
        return who.ok_or_else(|| {
            tracing::warn!(address, "an unknown or revoked token was refused");
            PageError::LoggedOut { next }
        });
    }
    let jar = CookieJar::from_headers(&parts.headers);
    let Some(token) = jar.get(SESSION_COOKIE) else { return Err(PageError::LoggedOut { next }) };
    let who = app.who_by_session(&tokens::hash(token.value()), Some(browser(parts)), &address).await?;
    who.ok_or(PageError::LoggedOut { next })
}

impl FromRequestParts<RouterState> for Principal {
    type Rejection = PageError;

    async fn from_request_parts(parts: &mut Parts, _state: &RouterState) -> Result<Self, PageError> {
        let missing = || PageError::LoggedOut { next: parts.uri.path().to_owned() };
        parts.extensions.get::<Self>().cloned().ok_or_else(missing)
    }
}

/// The cluster that the path names.
impl FromRequestParts<RouterState> for Cluster {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, state: &RouterState) -> Result<Self, Response> {
        let name = cluster_name(parts).await;
        let api = is_for_programs(parts.uri.path());
        state.0.cluster(&name).await.map_err(|error| {
            let error = PageError::from(error);
            if api { ApiError::from(error).into_response() } else { error.into_response() }
        })
    }
}

/// The value of `{cluster}` in the route.
pub(super) async fn cluster_name(parts: &mut Parts) -> String {
    let Ok(params) = RawPathParams::from_request_parts(parts, &()).await else { return String::new() };
    params.iter().find(|(key, _)| *key == "cluster").map(|(_, name)| name.to_owned()).unwrap_or_default()
}
