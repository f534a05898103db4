//! Replicated folders and Compose applications of the fake nodes. node1 runs a project in every directory.

use std::collections::BTreeMap;

use axum::extract::{Query, State};
use axum::routing::{get, post};
use axum::{Json, Router};
use management::setup::applications::project::Project;
use management::setup::applications::{
    ApplicationStep, ApplicationStepResult, ContainerStatus, HostFacts, InspectedProject, ProjectFacts, ProjectQuery,
};
use management::setup::folders::{BackingSpace, Contents, DataState, FolderData, FolderFacts, FolderStep};
use management::setup::storage::{NodeStorage, drbd};
use management::wire::api::{StorageStepResult, path};
use model::conf::services::compose::Application;
use model::conf::services::prerequisites::Prerequisite;
use model::conf::types::Service;
use model::status::{FolderCopy, FolderReport, FolderStatus};
use serde_json::json;

use super::{Server, World};

#[derive(Debug, Default)]
pub struct Applications {
    /// The nodes report their addresses, which DRBD needs.
    pub is_offered: bool,
    /// What node2 reports about its copy, if that is not up to date.
    pub standby: Option<&'static str>,
    /// The nodes report that no service has their folder.
    pub is_unused: bool,
    /// The last pass of a copy never ends.
    pub holds_copy: bool,
    /// The name and the size of the folder on each node.
    pub folders: BTreeMap<String, (String, u64)>,
}

pub(super) fn routes() -> Router<Server> {
    Router::new()
        .route(path::FOLDER_INSPECTION, post(inspect_folder))
        .route(
            path::FOLDER_DATA,
            post(async || Json(FolderData { contents: Contents::of(DataState::Blank), ..FolderData::default() })),
        )
        .route(path::FOLDER_STEP, post(folder_step))
        .route(path::PROJECT, post(project))
        .route(
            path::APPLICATION_INSPECTION,
            post(async || Json(HostFacts { is_attached: true, ..HostFacts::default() })),
        )
        .route(path::APPLICATION_STEP, post(application_step))
        .route(path::CONTAINERS, get(containers))
}

pub(super) fn add_storage(world: &World, node: &str, found: &mut NodeStorage) {
    if world.applications.is_offered {
        (found.hostname, found.addresses) = (node.to_owned(), vec![node.replace("node", "10.0.0.")]);
    }
    let unused = world.applications.folders.get(node).filter(|_| world.applications.is_unused);
    found.unused_folders.extend(unused.map(|(name, _)| (name.clone(), format!("/srv/{name}"))));
    found.drbd.extend(world.applications.folders.get(node).map(|(name, _)| drbd::Resource {
        name: name.clone(),
        minors: vec![1],
        port: Some(7789),
        primary: node == "node1",
        condition: drbd::Condition::InSync,
        is_ahead: false,
        out_of_sync_bytes: 0,
    }));
}

async fn inspect_folder(State(server): State<Server>) -> Json<FolderFacts> {
    let backing = server.fake.change(|world| world.applications.folders.get(&server.name).cloned());
    let backing = backing.map(|(name, size_mb)| BackingSpace {
        mountpoint: format!("/srv/{name}"),
        path: format!("/var/lib/cluster-folders/{name}.img"),
        size_bytes: size_mb << 20,
        room_bytes: 90 << 30,
    });
    Json(FolderFacts { free_bytes: 90 << 30, file_room_bytes: Some(90 << 30), backing, ..FolderFacts::default() })
}

async fn folder_step(State(server): State<Server>, Json(step): Json<FolderStep>) -> Json<StorageStepResult> {
    if matches!(step, FolderStep::Fill { .. }) && server.fake.change(|world| world.applications.holds_copy) {
        std::future::pending::<()>().await;
    }
    server.fake.change(|world| {
        let (all, node) = (&mut world.applications.folders, server.name.clone());
        match step {
            FolderStep::Create { definition, size_mb, .. } => all.insert(node, (definition.resource, size_mb)),
            FolderStep::Enlarge { name, size_mb } => all.insert(node, (name, size_mb)),
            FolderStep::Destroy { .. } => all.remove(&node),
            _ => None,
        }
    });
    Json(StorageStepResult { text: model::sentence!("the data is ready").into() })
}

async fn project(State(server): State<Server>, Json(query): Json<ProjectQuery>) -> Json<ProjectFacts> {
    let given = [("directory", query.directory.as_str()), ("images", "web=0123456789ab")];
    let application = Application::read(|name| given.iter().find(|it| it.0 == name).map(|it| it.1.to_owned()));
    let web = json!({"image": "shop", "ports": [{"published": "8080"}]});
    let project = Project::read(&json!({"name": "shop", "services": {"web": web}}));
    let found = InspectedProject { application: application.expect("valid"), project, ..InspectedProject::default() };
    let found = (server.name == "node1").then_some(found);
    Json(ProjectFacts { architecture: Some("x86_64".into()), runs: found.is_some(), found, ..ProjectFacts::default() })
}

async fn application_step(Json(_): Json<ApplicationStep>) -> Json<ApplicationStepResult> {
    let images = [("web".to_owned(), "ba9876543210".to_owned())].into();
    Json(ApplicationStepResult {
        text: model::sentence!("the data is ready").into(),
        images,
        ..ApplicationStepResult::default()
    })
}

async fn containers(Query(query): Query<BTreeMap<String, String>>) -> Json<Vec<ContainerStatus>> {
    let log = query.get("log").map(|_| "<script>password</script>".to_owned());
    let (name, service, state) = ("shop-web-1".into(), "web".into(), "unhealthy".into());
    Json(vec![ContainerStatus { name, service, state, log, ..ContainerStatus::default() }])
}

pub(super) fn folders(world: &World, service: &Service) -> Vec<FolderStatus> {
    let standby = world.applications.standby;
    let primary = if standby.is_some() { "alone primary ready" } else { "in-sync primary ready" };
    let copies = [("node1", primary), ("node2", standby.unwrap_or("in-sync secondary ready"))];
    let copies = copies.map(|(node, report)| FolderCopy { node: node.into(), report: FolderReport::read(report) });
    let folder = |it: &Prerequisite| match it.clone() {
        Prerequisite::Folder { name, mountpoint } => Some(FolderStatus { name, mountpoint, copies: copies.to_vec() }),
        Prerequisite::Application { .. } => None,
    };
    service.prerequisites.iter().filter_map(folder).collect()
}
