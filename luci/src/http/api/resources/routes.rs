//! Resources in the API: agents of the nodes with their metadata, shared resources with their users, the resource tree
//! of a service with single changes, and validation of a resource by its agent. The rules are the same as on the pages.

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use backend::app::resources::tree::{self, TreeChange};
use backend::app::resources::{NodeValidation, ResourceInput, ValidationStatus, users_of};
use backend::app::services::client_checks;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use management::formats::secret_marks::MASK;
use model::agents::metadata::{AgentClass, AgentSchema};
use model::conf::LoadedConf;
use model::conf::edit::{Attributes, ResourceSpec};
use model::ids::{ConfVersion, NodeName, ServiceName};
use model::rhel6_text::ocf_meaning;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::bodies::resources::{mask_secrets, newest};
use crate::http::api::bodies::versions::{ChangedBody, changed};
use crate::http::api::route::{ADMINISTRATOR, ApiResult, Body, VIEWER, says};
use crate::http::auth::{Route, get, post};

pub(in crate::http::api) fn routes() -> Vec<Route> {
    vec![
        get("/api/v1/clusters/{cluster}/agents/{kind}", VIEWER, agents).doc(
            says(
                "List the agents of one kind (`resource` or `fence`), and the nodes on which each agent is not \
                 installed",
                200,
            )
            .gives_as::<Vec<AgentBody>>("Agents"),
        ),
        get("/api/v1/clusters/{cluster}/agents/{kind}/{name}", VIEWER, agent).doc(
            says("Get the parameters and actions that a resource agent or fence agent supports", 200)
                .gives::<AgentSchema>(),
        ),
        get("/api/v1/clusters/{cluster}/resources", VIEWER, shared_resources).doc(
            says("List shared resources and the services that use them", 200)
                .gives_as::<Vec<SharedResource>>("SharedResources"),
        ),
        post("/api/v1/clusters/{cluster}/resources/check", ADMINISTRATOR, check).doc(
            says("Validate the parameters of a resource, both in luci and with the resource agent on the nodes", 200)
                .takes::<ResourceCheck>()
                .gives_as::<AgentValidationBody>("AgentWord"),
        ),
        get("/api/v1/clusters/{cluster}/services/{service}/resources", VIEWER, resources)
            .doc(says("Get the resource tree of a service", 200).gives::<ServiceTree>()),
        post("/api/v1/clusters/{cluster}/services/{service}/resources", ADMINISTRATOR, change).doc(
            says("Change the resource tree of a service, and save the changes as one new configuration version", 201)
                .takes::<TreeChanges>()
                .gives_as::<ChangedBody>("Changed"),
        ),
    ]
}

fn class(kind: &str) -> Result<AgentClass, AppError> {
    match kind {
        "resource" => Ok(AgentClass::Resource),
        "fence" => Ok(AgentClass::Fence),
        other => Err(AppError::NoSuch { what: "class of agents", name: other.to_owned() }),
    }
}

/// An agent installed on the nodes.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Agent")]
struct AgentBody {
    name: String,
    short: String,
    /// Nodes without the agent.
    missing_on: Vec<String>,
    /// Why the agent cannot be used.
    problem: Option<String>,
}

async fn agents(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, kind)): Path<(String, String)>,
) -> ApiResult<Json<Vec<AgentBody>>> {
    let choices = app.agent_choices(&cluster, class(&kind)?).await?;
    let bodies = choices.into_iter().map(|choice| AgentBody {
        name: choice.name,
        short: choice.short,
        missing_on: choice.missing_on,
        problem: choice.problem,
    });
    Ok(Json(bodies.collect()))
}

async fn agent(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, kind, agent)): Path<(String, String, String)>,
) -> ApiResult<Json<AgentSchema>> {
    let schema = app.agent_schema(&cluster, class(&kind)?, &agent).await?;
    Ok(Json(schema.ok_or(AppError::NoSuch { what: "agent", name: agent })?))
}

#[derive(Serialize, JsonSchema)]
struct SharedResource {
    kind: String,
    name: String,
    attributes: Attributes,
    actions: Vec<Attributes>,
    used_by: Vec<String>,
}

async fn shared_resources(State(app): State<App>, cluster: Cluster) -> ApiResult<Json<Vec<SharedResource>>> {
    let (_, loaded) = newest(&app, &cluster).await?;
    let Some(conf) = &loaded.conf else { return Ok(Json(Vec::new())) };
    let resources = conf.resources.iter().filter_map(|resource| {
        let spec = ResourceSpec::read_shared(&loaded.document, &resource.kind, &resource.name)?;
        Some(SharedResource {
            used_by: users_of(&loaded.document, conf, &resource.kind, &resource.name),
            name: resource.name.clone(),
            attributes: mask_secrets(&spec.attributes),
            actions: spec.actions,
            kind: spec.kind,
        })
    });
    Ok(Json(resources.collect()))
}

/// A resource in the tree of a service.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PlacedResource")]
struct TreeResourceBody {
    /// Position in the tree: `0`, `0.1`, ….
    place: String,
    kind: String,
    #[serde(rename = "ref")]
    reference: Option<String>,
    attributes: Attributes,
    actions: Vec<Attributes>,
    children: Vec<TreeResourceBody>,
}

fn placed(specs: &[ResourceSpec], above: &str) -> Vec<TreeResourceBody> {
    let one = |(index, spec): (usize, &ResourceSpec)| {
        let place = if above.is_empty() { index.to_string() } else { format!("{above}.{index}") };
        TreeResourceBody {
            kind: spec.kind.clone(),
            reference: spec.reference.clone(),
            attributes: mask_secrets(&spec.attributes),
            actions: spec.actions.clone(),
            children: placed(&spec.children, &place),
            place,
        }
    };
    specs.iter().enumerate().map(one).collect()
}

#[derive(Serialize, JsonSchema)]
struct ServiceTree {
    /// The version that a change is based on.
    version: u64,
    resources: Vec<TreeResourceBody>,
}

fn tree_of(loaded: &LoadedConf, service: &ServiceName) -> Result<Vec<ResourceSpec>, AppError> {
    Ok(client_checks::split(&loaded.document, service)?.0)
}

async fn resources(
    State(app): State<App>,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
) -> ApiResult<Json<ServiceTree>> {
    let (stored, loaded) = newest(&app, &cluster).await?;
    let tree = tree_of(&loaded, &ServiceName::parse(&service))?;
    Ok(Json(ServiceTree { version: stored.version.0, resources: placed(&tree, "") }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TreeChanges {
    base: u64,
    #[serde(default)]
    message: String,
    changes: Vec<TreeChange>,
}

async fn change(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Path((_, service)): Path<(String, String)>,
    Body(body): Body<TreeChanges>,
) -> ApiResult<Response> {
    let service = ServiceName::parse(&service);
    let (_, loaded) = newest(&app, &cluster).await?;
    let mut resources = tree_of(&loaded, &service)?;
    for (index, change) in body.changes.iter().enumerate() {
        tree::apply(&mut resources, change)?;
        for spec in touched(&resources, change) {
            check_spec(&app, &cluster, spec, index).await?;
        }
    }
    let message = if body.message.is_empty() { format!("resources of {service} changed") } else { body.message };
    let done = app
        .edit_conf(&who, &cluster, ConfVersion(body.base), &message, |current| {
            // Reapplies the change to the latest version while holding the lock; `base` is the version that the caller
            // has seen.
            let all = |tree: &mut Vec<ResourceSpec>| body.changes.iter().try_for_each(|one| tree::apply(tree, one));
            Ok(vec![tree::edit(current, &service, all)?])
        })
        .await?;
    Ok(changed(&cluster, &done))
}

/// Resources whose attributes are set by a change.
fn touched<'t>(tree: &'t [ResourceSpec], change: &'t TreeChange) -> Vec<&'t ResourceSpec> {
    match change {
        TreeChange::Add { resource, .. } => with_below(resource),
        TreeChange::Set { place, .. } => tree::find(tree, place).into_iter().collect(),
        TreeChange::Move { .. } | TreeChange::Remove { .. } => Vec::new(),
    }
}

fn with_below(spec: &ResourceSpec) -> Vec<&ResourceSpec> {
    std::iter::once(spec).chain(spec.children.iter().flat_map(with_below)).collect()
}

fn sketch(spec: &ResourceSpec) -> ResourceInput<'_> {
    ResourceInput {
        kind: &spec.kind,
        attributes: &spec.attributes,
        actions: &spec.actions,
        is_reference: spec.reference.is_some(),
    }
}

/// Rejects a change that contains an invalid resource.
async fn check_spec(app: &App, cluster: &Cluster, spec: &ResourceSpec, change: usize) -> Result<(), AppError> {
    if let Some((name, _)) = spec.attributes.iter().find(|(_, value)| *value == MASK) {
        let text = format!("{MASK} is a placeholder for a hidden value; omit {name} to keep it");
        return Err(AppError::field(format!("changes/{change}/{name}"), text));
    }
    app.check_resource(cluster, sketch(spec)).await.map_err(|error| match error {
        AppError::Invalid { mut fields } => {
            for fault in &mut fields {
                fault.field = format!("changes/{change}/{}", fault.field.trim_start_matches("a-"));
            }
            AppError::Invalid { fields }
        }
        other => other,
    })
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ResourceCheck {
    resource: ResourceSpec,
    /// The only node to ask. Default: all nodes.
    #[serde(default)]
    node: Option<String>,
}

/// Result of a validation by an agent: the worst of all nodes that were asked.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "AgentWordBody")]
struct AgentValidationBody {
    agent: String,
    node: String,
    /// Nodes that did not respond or do not have the agent.
    not_checked: Vec<String>,
    /// Absent if the agent does not support validation.
    said: Option<AgentOutputBody>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "AgentOutput")]
struct AgentOutputBody {
    /// Absent if the agent timed out.
    code: Option<i32>,
    /// The exit code as an OCF name.
    meaning: Option<&'static str>,
    output: String,
    duration_ms: u64,
}

async fn check(
    State(app): State<App>,
    cluster: Cluster,
    Body(body): Body<ResourceCheck>,
) -> ApiResult<Json<AgentValidationBody>> {
    app.check_resource(&cluster, sketch(&body.resource)).await?;
    let nodes = match body.node {
        Some(node) => vec![NodeName(node)],
        None => app.repo.nodes_of(cluster.id).await?.into_iter().map(|node| node.name).collect(),
    };
    let words = app.ask_agent(&cluster, sketch(&body.resource), &nodes).await?;
    let (unchecked, checked): (Vec<NodeValidation>, Vec<NodeValidation>) = words.words.into_iter().partition(|word| {
        word.said.is_none() && matches!(word.verdict, ValidationStatus::Silent | ValidationStatus::NotInstalled)
    });
    let worst =
        checked.into_iter().next().ok_or_else(|| AppError::NoSuch { what: "agent", name: words.agent.clone() })?;
    let said = worst.said.map(|said| AgentOutputBody {
        code: said.code,
        meaning: said.code.map(ocf_meaning),
        output: said.output,
        duration_ms: said.duration_ms,
    });
    let not_checked = unchecked.into_iter().map(|word| word.node.to_string()).collect();
    Ok(Json(AgentValidationBody { agent: words.agent, node: worst.node.to_string(), not_checked, said }))
}
