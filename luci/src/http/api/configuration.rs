//! Configuration in the API: the latest version, all versions, comparison, validation and changes. A change can be a
//! single edit, a whole file or the restoration of an older version. Every write names the version it is based on.

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::response::Response;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::configuration::versions::{ConfEntry, ConfOrigin, StoredConf};
use management::formats::secret_marks;
use model::conf::Finding;
use model::conf::changes::diff::{Change, Hunk, diff, line_diff};
use model::conf::edit::Edit;
use model::ids::ConfVersion;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::bodies::versions::{ChangedBody, changed};
use super::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{QueryParameter, Route, get, post, put};

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/config", VIEWER, newest).doc(
            says(
                "Get the latest cluster.conf with its passwords masked; if you send the file back, luci restores \
                 the masked passwords",
                200,
            )
            .gives::<VersionBody>(),
        ),
        put("/api/v1/clusters/{cluster}/config", ADMINISTRATOR, replace)
            .doc(says("Replace cluster.conf", 201).takes::<ConfigText>().gives_as::<ChangedBody>("Changed")),
        post("/api/v1/clusters/{cluster}/config/edits", ADMINISTRATOR, edit).doc(
            says("Apply a list of edits to the configuration, and save them together as one new version", 201)
                .takes_as::<EditsBody>("Edits")
                .gives_as::<ChangedBody>("Changed"),
        ),
        post("/api/v1/clusters/{cluster}/config/check", VIEWER, check).doc(
            says("Validate the cluster.conf that you send, without applying it", 200)
                .takes::<CheckText>()
                .gives::<Findings>(),
        ),
        get("/api/v1/clusters/{cluster}/config/diff", VIEWER, difference).doc(
            says("Compare two versions of the configuration, given by the query parameters `from` and `to`", 200)
                .gives::<Difference>()
                .asking(FROM_TO),
        ),
        get("/api/v1/clusters/{cluster}/config/versions", VIEWER, versions).doc(
            says("List the versions of the configuration, newest first", 200).gives_as::<Vec<VersionBody>>("Versions"),
        ),
        get("/api/v1/clusters/{cluster}/config/versions/{version}", VIEWER, version)
            .doc(says("Get one version of cluster.conf with its passwords masked", 200).gives::<VersionBody>()),
        post("/api/v1/clusters/{cluster}/config/versions/{version}/bring-back", ADMINISTRATOR, bring_back).doc(
            says("Restore an older version of the configuration by saving it as a new version", 201)
                .takes::<BaseVersionBody>()
                .gives_as::<ChangedBody>("Changed"),
        ),
    ]
}

/// A version.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Version")]
struct VersionBody {
    version: u64,
    digest: String,
    at: i64,
    author: Option<String>,
    message: String,
    /// `luci` or `node`.
    #[schemars(extend("enum" = ["luci", "node"]))]
    origin: &'static str,
    /// False until a node has reported whether it accepted the version.
    accepted: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
}

fn version_body(conf: ConfEntry, text: Option<&str>) -> VersionBody {
    VersionBody {
        version: conf.version.0,
        digest: conf.digest.to_string(),
        at: conf.at,
        author: conf.author,
        message: conf.message.into(),
        origin: match conf.origin {
            ConfOrigin::Luci => "luci",
            ConfOrigin::Node => "node",
        },
        accepted: conf.accepted,
        text: text.map(secret_marks::mark),
    }
}

async fn newest(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<VersionBody>> {
    let stored = app.repo.newest_conf(cluster.id).await?;
    let stored =
        stored.ok_or_else(|| AppError::Unreachable("the configuration of this cluster is not available yet".into()))?;
    Ok(Json(version_body((&stored).into(), Some(&stored.text))))
}

async fn versions(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Vec<VersionBody>>> {
    let versions = app.repo.confs(cluster.id).await?;
    Ok(Json(versions.into_iter().map(|conf| version_body(conf, None)).collect()))
}

async fn stored(app: &App, cluster: &Cluster, version: u64) -> Result<StoredConf, AppError> {
    let found = app.repo.conf(cluster.id, ConfVersion(version)).await?;
    found.ok_or_else(|| AppError::NoSuch { what: "version", name: version.to_string() })
}

async fn version(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, version)): Path<(String, u64)>,
) -> ApiResult<Json<VersionBody>> {
    let stored = stored(&app, &cluster, version).await?;
    Ok(Json(version_body((&stored).into(), Some(&stored.text))))
}

/// Query parameters of [`VersionRange`].
const FROM_TO: &[QueryParameter] = &[
    QueryParameter::required("from", "integer", "The older version"),
    QueryParameter::required("to", "integer", "The newer version"),
];

#[derive(Deserialize)]
struct VersionRange {
    from: u64,
    to: u64,
}

#[derive(Serialize, JsonSchema)]
struct Difference {
    words: Vec<Change>,
    lines: Vec<Hunk>,
    /// The `ccs` commands that make the same change on a node; secrets are masked.
    commands: Vec<String>,
}

async fn difference(
    State(app): State<App>,
    cluster: Cluster,
    Query(which): Query<VersionRange>,
) -> ApiResult<Json<Difference>> {
    let from = stored(&app, &cluster, which.from).await?;
    let to = stored(&app, &cluster, which.to).await?;
    let words = match (model::conf::load_view(&from.text), model::conf::load_view(&to.text)) {
        (Some(from), Some(to)) => diff(&from, &to),
        _ => Vec::new(),
    };
    let parse = |text: &str| model::conf::Document::parse(text).0;
    let commands = management::formats::commands::of_change(&parse(&from.text), &parse(&to.text));
    Ok(Json(Difference { words, lines: line_diff(&from.text, &to.text), commands }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct CheckText {
    text: String,
}

#[derive(Serialize, JsonSchema)]
struct Findings {
    findings: Vec<Finding>,
}

async fn check(State(app): State<App>, cluster: Cluster, Body(body): Body<CheckText>) -> ApiResult<Json<Findings>> {
    Ok(Json(Findings { findings: app.check_text(&cluster, body.text).await? }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct EditsBody {
    base: u64,
    message: String,
    edits: Vec<Edit>,
}

async fn edit(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(body): Body<EditsBody>,
) -> ApiResult<Response> {
    if body.edits.iter().any(|edit| matches!(edit, Edit::SetVersion { .. })) {
        return Err(AppError::field("edits", "the version is raised by luci; leave set-version out").into());
    }
    let done = app.edit_conf(&who, &cluster, ConfVersion(body.base), &body.message, |_| Ok(body.edits)).await?;
    Ok(changed(&cluster, &done))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ConfigText {
    base: u64,
    #[serde(default)]
    message: String,
    text: String,
}

async fn replace(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Body(body): Body<ConfigText>,
) -> ApiResult<Response> {
    let base = stored(&app, &cluster, body.base).await?;
    // Files read from the API have masked secrets; they are restored from the version that was read.
    let text = secret_marks::put_back(&body.text, &base.text).map_err(|error| AppError::field("text", error))?;
    let done = app.put_text(&who, &cluster, base.version, &body.message, text).await?;
    Ok(changed(&cluster, &done))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Base")]
struct BaseVersionBody {
    base: u64,
}

async fn bring_back(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, version)): Path<(String, u64)>,
    Body(body): Body<BaseVersionBody>,
) -> ApiResult<Response> {
    let done = app.bring_back(&who, &cluster, ConfVersion(body.base), ConfVersion(version)).await?;
    Ok(changed(&cluster, &done))
}
