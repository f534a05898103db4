//! Accounts in the API.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use backend::app::accounts::users::{AccountSummary, Roles};
use backend::app::{App, Principal};
use backend::repo::accounts::users::{LoginMethod, Role, User};
use backend::repo::clusters::Cluster;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::route::{ApiResult, Body, LUCI, made, says};
use crate::http::auth::{Route, delete, get, post, put};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/users", LUCI, users).doc(says("List accounts", 200).gives_as::<Vec<UserBody>>("Users")),
        post("/api/v1/users", LUCI, add)
            .doc(says("Add an account", 201).takes_as::<NewUserBody>("NewUser").gives::<UserBody>()),
        put("/api/v1/users/{name}/roles", LUCI, set_roles)
            .doc(says("Replace the roles of an account", 200).takes_as::<RolesBody>("Roles").gives::<UserBody>()),
        put("/api/v1/users/{name}/password", LUCI, reset_password).doc(
            says("Set the password of an account and end its sessions", 200)
                .takes_as::<PasswordBody>("Password")
                .gives::<UserBody>(),
        ),
        get("/api/v1/second-factor", LUCI, demand).doc(
            says(
                "Get which roles require two-factor authentication, and which of their accounts have not set it up",
                200,
            )
            .gives_as::<DemandBody>("SecondFactor"),
        ),
        put("/api/v1/second-factor", LUCI, set_demand).doc(
            says("Set which roles require two-factor authentication", 200)
                .takes_as::<NewDemandBody>("NewSecondFactor")
                .gives_as::<DemandBody>("SecondFactor"),
        ),
        delete("/api/v1/users/{name}/second-factor", LUCI, remove_factor)
            .doc(says("Remove the second factor of an account and end its sessions", 204)),
        delete("/api/v1/users/{name}", LUCI, remove).doc(says("Remove an account with its sessions and tokens", 204)),
    ]
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "User")]
struct UserBody {
    name: String,
    everywhere: Option<Role>,
    clusters: BTreeMap<String, Role>,
    /// By cluster: the account can operate the services with one of these tags.
    operator_tags: BTreeMap<String, Vec<String>>,
    login: LoginMethod,
    second_factor: bool,
    created_at: i64,
}

impl UserBody {
    fn new(account: AccountSummary, clusters: &[Cluster]) -> Self {
        let AccountSummary { user, grants, tags, has_factor: second_factor } = account;
        let tagged = |cluster: &Cluster| Some((cluster.name.clone(), tags.get(&cluster.id)?.iter().cloned().collect()));
        let operator_tags = clusters.iter().filter_map(tagged).collect();
        let clusters = clusters.iter().filter_map(|cluster| Some((cluster.name.clone(), *grants.get(&cluster.id)?)));
        Self {
            clusters: clusters.collect(),
            operator_tags,
            second_factor,
            name: user.name,
            everywhere: user.everywhere,
            login: user.login,
            created_at: user.created_at,
        }
    }
}

async fn user_body(app: &App, user: User) -> ApiResult<UserBody> {
    let grants = app.repo.grants_of(user.id).await?;
    let has_factor = app.repo.factor(user.id).await?.is_some();
    let tags = app.repo.tag_grants_of(user.id).await?;
    Ok(UserBody::new(AccountSummary { user, grants, tags, has_factor }, &app.repo.clusters().await?))
}

pub(in crate::http::api) async fn users(State(app): State<App>) -> ApiResult<Response> {
    let clusters = app.repo.clusters().await?;
    let bodies: Vec<UserBody> =
        app.accounts().await?.into_iter().map(|account| UserBody::new(account, &clusters)).collect();
    Ok(axum::response::IntoResponse::into_response(Json(bodies)))
}

/// Roles in a request body: for all clusters and for single clusters.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http::api) struct RolesBody {
    #[serde(default)]
    everywhere: Option<Role>,
    #[serde(default)]
    clusters: BTreeMap<String, Role>,
    /// By cluster: the account can view the cluster, and operate the services with one of these tags.
    #[serde(default)]
    operator_tags: BTreeMap<String, Vec<String>>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http::api) struct NewUserBody {
    name: String,
    #[serde(default = "by_password")]
    login: LoginMethod,
    /// Not used for accounts that log in with PAM.
    #[serde(default)]
    password: String,
    #[serde(default)]
    everywhere: Option<Role>,
    #[serde(default)]
    clusters: BTreeMap<String, Role>,
    /// By cluster: the account can view the cluster, and operate the services with one of these tags.
    #[serde(default)]
    operator_tags: BTreeMap<String, Vec<String>>,
}

fn joined(tags: BTreeMap<String, Vec<String>>) -> BTreeMap<String, String> {
    tags.into_iter().map(|(cluster, tags)| (cluster, tags.join(","))).collect()
}

fn by_password() -> LoginMethod {
    LoginMethod::Password
}

pub(in crate::http::api) async fn add(
    State(app): State<App>,
    who: Principal,
    Body(new): Body<NewUserBody>,
) -> ApiResult<Response> {
    let roles = Roles { everywhere: new.everywhere, clusters: new.clusters, operator_tags: joined(new.operator_tags) };
    match new.login {
        LoginMethod::Password => app.add_user(&who, &new.name, new.password, &roles).await?,
        LoginMethod::Pam => app.add_pam_user(&who, &new.name, &roles).await?,
    }
    let user = app.account(&new.name).await?;
    let location = format!("/api/v1/users/{}", user.name);
    Ok(made(StatusCode::CREATED, location, user_body(&app, user).await?))
}

pub(super) async fn set_roles(
    State(app): State<App>,
    who: Principal,
    Path(name): Path<String>,
    Body(roles): Body<RolesBody>,
) -> ApiResult<Response> {
    let RolesBody { everywhere, clusters, operator_tags } = roles;
    app.set_roles(&who, &name, &Roles { everywhere, clusters, operator_tags: joined(operator_tags) }).await?;
    let user = app.account(&name).await?;
    Ok(axum::response::IntoResponse::into_response(Json(user_body(&app, user).await?)))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http::api) struct PasswordBody {
    password: String,
}

pub(super) async fn reset_password(
    State(app): State<App>,
    who: Principal,
    Path(name): Path<String>,
    Body(new): Body<PasswordBody>,
) -> ApiResult<Response> {
    app.reset_password(&who, &name, new.password).await?;
    let user = app.account(&name).await?;
    Ok(axum::response::IntoResponse::into_response(Json(user_body(&app, user).await?)))
}

pub(in crate::http::api) async fn remove(
    State(app): State<App>,
    who: Principal,
    Path(name): Path<String>,
) -> ApiResult<StatusCode> {
    app.remove_user(&who, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn remove_factor(
    State(app): State<App>,
    who: Principal,
    Path(name): Path<String>,
) -> ApiResult<StatusCode> {
    app.remove_factor(&who, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Serialize, JsonSchema)]
pub(in crate::http::api) struct DemandBody {
    demanded_from: Option<Role>,
    /// Accounts that must set up a second factor before they can do anything else in a browser.
    lacking: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("required" = ["demanded_from"]))]
pub(in crate::http::api) struct NewDemandBody {
    /// `null` for nobody. The field is mandatory, so that an empty body does not remove the requirement.
    #[serde(deserialize_with = "Option::deserialize")]
    demanded_from: Option<Role>,
}

/// Sets who needs a second factor.
pub(super) async fn demand(State(app): State<App>) -> ApiResult<Json<DemandBody>> {
    let demanded_from = app.repo.factor_demanded_from().await?;
    Ok(Json(DemandBody { demanded_from, lacking: app.without_demanded_factor().await? }))
}

pub(super) async fn set_demand(
    State(app): State<App>,
    who: Principal,
    Body(new): Body<NewDemandBody>,
) -> ApiResult<Json<DemandBody>> {
    app.demand_factor(&who, new.demanded_from).await?;
    demand(State(app)).await
}
