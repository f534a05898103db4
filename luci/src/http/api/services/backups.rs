//! Backups and restores of a PostgreSQL database in the API.

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use backend::app::services::databases::model;
use backend::app::{App, AppError, Principal};
use backend::repo::accounts::users::Role;
use backend::repo::clusters::Cluster;
use management::setup::databases::backups::{self, BackupEntries, RestoreEntries, RestoreReview};
use management::setup::review::Review;
use model::ids::{ConfVersion, ServiceName};
use model::sentence;
use model::status::{BackupStatus, RestoreTest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::databases::{DatabaseRemoval, refusal};
use crate::http::api::bodies::clusters::{StartedTaskBody, begun};
use crate::http::api::bodies::versions::{ChangedBody, changed};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{AccessRule, Route, get, post};

type Service = Path<(String, String)>;

pub(in crate::http::api) fn routes() -> Vec<Route> {
    const OPERATOR: AccessRule = AccessRule::Cluster(Role::Operator);
    let task = |summary| says(summary, 202).gives_as::<StartedTaskBody>("Task");
    vec![
        get("/api/v1/clusters/{cluster}/services/{service}/backups", VIEWER, show).doc(
            says(
                "Get the backup settings and status of a database, and the points in time to which it can be restored",
                200,
            )
            .gives::<Backups>(),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/backups/review", ADMINISTRATOR, review).doc(
            says(
                "Check whether the nodes and the backup repository are ready for database backups; nothing is changed",
                200,
            )
            .takes::<BackupEntries>()
            .gives::<Review>(),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/backups", ADMINISTRATOR, set)
            .doc(task("Set up or change the backups of a database").takes::<BackupEntries>()),
        post("/api/v1/clusters/{cluster}/services/{service}/backups/remove", ADMINISTRATOR, remove).doc(
            says("Turn off the backups of a database without deleting the backup repository", 201)
                .takes::<DatabaseRemoval>()
                .gives_as::<ChangedBody>("Changed"),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/backups/run", OPERATOR, run)
            .doc(task("Make a backup of a database now")),
        post("/api/v1/clusters/{cluster}/services/{service}/restore/review", ADMINISTRATOR, review_restore).doc(
            says("Check whether a database can be restored to the given point in time; nothing is changed", 200)
                .takes::<RestoreEntries>()
                .gives::<RestoreReview>(),
        ),
        post("/api/v1/clusters/{cluster}/services/{service}/restore", ADMINISTRATOR, restore)
            .doc(task("Restore a database to a point in time").takes::<ConfirmedRestore>()),
        post("/api/v1/clusters/{cluster}/services/{service}/restore/test", ADMINISTRATOR, test).doc(
            task("Test the backups of a database by restoring it into a temporary folder, and record the result")
                .takes::<RestoreEntries>(),
        ),
    ]
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "DatabaseBackups")]
struct Backups {
    /// The version that a change is based on.
    version: u64,
    /// `null` without backups. `secret` and `passphrase` are always empty.
    settings: Option<BackupEntries>,
    /// `null` until the primary has reported.
    status: Option<BackupStatus>,
    restore_test: Option<RestoreTest>,
}

async fn show(State(app): State<App>, cluster: Cluster, Path((_, service)): Service) -> ApiResult<Json<Backups>> {
    let name = ServiceName::parse(&service);
    let missing = || AppError::NoSuch { what: "service", name: service.clone() };
    let conf = app.known_conf(cluster.id).await?.ok_or_else(missing)?;
    let (_, database) = backups::find(&conf, &name).map_err(|_| missing())?;
    let snapshot = app.watchers.snapshot_or_unknown(&cluster);
    let is_set_up = database.backup().is_some();
    let status = snapshot.live().filter(|_| is_set_up).and_then(|status| status.service(&name)?.database.as_deref());
    Ok(Json(Backups {
        version: conf.version.0,
        settings: is_set_up.then(|| BackupEntries::of(database)),
        status: status.and_then(|status| status.backup().cloned()),
        restore_test: status.and_then(|status| Some(status.restore_test()?.1.clone())),
    }))
}

async fn review(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(entries): Body<BackupEntries>,
) -> ApiResult<Json<Review>> {
    Ok(Json(app.review_backups(&cluster, &ServiceName::parse(&service), &entries).await?.0))
}

async fn set(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(entries): Body<BackupEntries>,
) -> ApiResult<Response> {
    let (review, task) = Box::pin(app.set_backups(&who, &cluster, &ServiceName::parse(&service), &entries)).await?;
    Ok(begun(task.ok_or_else(|| refusal(&review))?))
}

async fn remove(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(body): Body<DatabaseRemoval>,
) -> ApiResult<Response> {
    let name = ServiceName::parse(&service);
    let message = sentence!("backups of {name} turned off", name = name.bare());
    let done = app.edit_conf(&who, &cluster, ConfVersion(body.base), message, |current| {
        Ok(backups::removal(&current.loaded.document, model(current)?, &name)?)
    });
    Ok(changed(&cluster, &done.await?))
}

async fn run(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
) -> ApiResult<Response> {
    Ok(begun(app.back_up_now(&who, &cluster, &ServiceName::parse(&service)).await?))
}

async fn review_restore(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(entries): Body<RestoreEntries>,
) -> ApiResult<Json<RestoreReview>> {
    Ok(Json(app.review_restore(&cluster, &ServiceName::parse(&service), &entries, false).await?.0))
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct ConfirmedRestore {
    /// `2026-11-21 03:00:15+01:00`, an age such as `10m`, or `latest`.
    time: String,
    /// The node that does the work. Default: the primary.
    node: String,
    /// For fresh nodes: the repository of the lost database.
    backup: BackupEntries,
    /// Only read that repository, which belongs to another cluster.
    clone: bool,
    /// The name of the service.
    confirm: String,
    /// Continue despite warnings. Without it, the refusal lists them.
    accept: bool,
}

async fn restore(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(ConfirmedRestore { time, node, backup, clone, confirm, accept }): Body<ConfirmedRestore>,
) -> ApiResult<Response> {
    let service = ServiceName::parse(&service);
    let entries = RestoreEntries { time, node, backup, clone, stay: String::new() };
    if confirm != service.bare() {
        return Err(
            AppError::field("confirm", sentence!("type the name {name} to confirm", name = service.bare())).into()
        );
    }
    let (RestoreReview { review, .. }, plan) = app.review_restore(&cluster, &service, &entries, false).await?;
    let plan = plan.filter(|_| accept || review.findings.is_empty()).ok_or_else(|| refusal(&review))?;
    Ok(begun(Box::pin(app.start_restore(&who, &cluster, (&review, plan), &entries)).await?))
}

async fn test(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Service,
    Body(entries): Body<RestoreEntries>,
) -> ApiResult<Response> {
    let (RestoreReview { review, .. }, plan) =
        app.review_restore(&cluster, &ServiceName::parse(&service), &entries, true).await?;
    let plan = plan.ok_or_else(|| refusal(&review))?;
    Ok(begun(Box::pin(app.start_restore(&who, &cluster, (&review, plan), &entries)).await?))
}
