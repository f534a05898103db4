//! The routes of replicated folders: what is at the mount point, and the files on their way into a folder and out of
//! it. `storage::folder_space` has the disks.

use std::path::Path;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Extension, State};
use management::setup::folders::{self, FolderFacts, FolderQuery, FolderStep, secret_name};
use management::setup::storage::drbd;
use management::wire::api::StepDone;
use node::files::{self, off_loop};
use shared::sentence;
use shared::sentence::Sentence;

use super::app::App;
use super::problem::ApiError;
use super::request_body::JsonBody;
use super::routes::Manager;
use super::servers::disk::{self, WORK};
use super::servers::system::{self, run};
use super::storage::{self, folder_space};

pub(super) async fn inspect(JsonBody(query): JsonBody<FolderQuery>) -> Result<Json<FolderFacts>, ApiError> {
    let backing = folder_space::backing(&query.name).await?;
    let mountpoint = query.mountpoint.or_else(|| Some(backing.as_ref()?.mountpoint.clone()));
    let mut facts = FolderFacts { file_room_bytes: folder_space::file_room_bytes(), backing, ..FolderFacts::default() };
    let Some(mountpoint) = mountpoint else { return Ok(Json(facts)) };
    let path = Path::new(&mountpoint);
    let real = path.ancestors().find_map(|above| Some(above.canonicalize().ok()?.join(path.strip_prefix(above).ok()?)));
    facts.real_path = real.filter(|real| real != path).map(|real| real.components().as_path().display().to_string());
    facts.free_bytes = system::free_bytes(path.parent().unwrap_or(path));
    let mounts = system::output("findmnt", &["--noheadings", "--list", "--output", "TARGET"]).await?;
    facts.mounts = mounts.lines().filter(|target| Path::new(target).starts_with(path)).map(str::to_owned).collect();
    if !disk::is_unused(path) {
        facts.bytes = system::used_bytes(&mountpoint).await.max(1);
    }
    Ok(Json(facts))
}

/// Runs a step. Only one runs at a time, and no storage step beside it.
pub(super) async fn step(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(step): JsonBody<FolderStep>,
) -> Result<Json<StepDone>, ApiError> {
    tracing::info!(who = %manager, ?step, "folder step");
    // A lost connection must not end the step while the folder is mounted.
    let work = tokio::spawn(async move {
        let _one_at_a_time = app.storage.lock().await;
        Box::pin(perform(&app, step)).await
    });
    Ok(Json(StepDone { text: work.await.map_err(|error| ApiError::internal(&error))??.into() }))
}

async fn perform(app: &App, step: FolderStep) -> Result<Sentence, ApiError> {
    match step {
        FolderStep::Create { definition, mountpoint, space, size_mb } => {
            storage::require_unused(app, &definition.resource).await?;
            let secret = app.secrets.read(&secret_name(&definition.resource))?;
            let text = folders::render(&definition, &mountpoint, &secret);
            let text = text.ok_or_else(|| ApiError::bad_request("invalid name of a resource, host or disk"))?;
            disk::create_directory(Path::new(&mountpoint)).await?;
            folder_space::create(&definition, &text, &space, size_mb).await
        }
        FolderStep::Fill { name } => Box::pin(fill(app, &name)).await,
        FolderStep::Enlarge { name, size_mb } => folder_space::enlarge(&name, size_mb).await,
        FolderStep::Resize { name } => Box::pin(resize(&name)).await,
        FolderStep::Unpack { name, in_place } => Box::pin(unpack(&name, in_place)).await,
        FolderStep::Destroy { name } => {
            storage::require_unused(app, &name).await?;
            let done = folder_space::destroy(&name).await?;
            app.secrets.remove(&secret_name(&name))?;
            Ok(done)
        }
    }
}

async fn fill(app: &App, name: &str) -> Result<Sentence, ApiError> {
    let (mountpoint, device) = (folder_space::find(name).await?.mountpoint, drbd::device(name));
    require_at_rest(&mountpoint).await?;
    let copy = Box::pin(disk::fill(&device, Path::new(&mountpoint), true));
    storage::while_new_primary(app, name, copy).await?;
    require_at_rest(&mountpoint).await?;
    Ok(sentence!("{directory} copied to {device}", directory = mountpoint, device))
}

/// A program outside of the service would keep writing to the originals, below the mount.
async fn require_at_rest(directory: &str) -> Result<(), ApiError> {
    let root = directory.to_owned();
    let writers = off_loop(move || storage::writers(&|file| file.starts_with(&root))).await.join(", ");
    if writers.is_empty() {
        return Ok(());
    }
    Err(ApiError::refused(sentence!(
        "{writers} still writes to files in {directory}; stop it, or make it a part of the service",
        writers,
        directory
    )))
}

async fn resize(name: &str) -> Result<Sentence, ApiError> {
    let (mountpoint, device) = (folder_space::find(name).await?.mountpoint, drbd::device(name));
    let grow = async {
        // No file system has used the new part, so it need not be copied.
        run("drbdadm", &["--", "--assume-clean", "resize", name]).await?;
        run("resize2fs", &[&device]).await
    };
    if system::output("drbdadm", &["role", name]).await?.starts_with("Primary") {
        grow.await?;
    } else {
        disk::create_directory(Path::new(WORK)).await?;
        storage::while_primary(name, disk::while_mounted(&device, Path::new(WORK), Box::pin(grow))).await?;
    }
    Ok(sentence!("{mountpoint} has grown", mountpoint))
}

/// The first free name that begins with `stem`.
fn free_name(stem: &str) -> String {
    let mut names = (1..).map(|number| if number == 1 { stem.to_owned() } else { format!("{stem}-{number}") });
    names.find(|name| std::fs::symlink_metadata(name).is_err()).unwrap_or_default()
}

async fn unpack(name: &str, in_place: bool) -> Result<Sentence, ApiError> {
    let (mountpoint, device) = (folder_space::find(name).await?.mountpoint, drbd::device(name));
    let incomplete = format!("{mountpoint}.incomplete-copy");
    // A creation that was canceled has left no data, and maybe no disk.
    if !in_place && !has_data(name).await? {
        return Ok(sentence!("the folder has no files"));
    }
    let copy = async {
        if storage::is_empty(&device).await? {
            return Ok(false);
        }
        disk::create_directory(Path::new(WORK)).await?;
        files::remove_all(Path::new(&incomplete))?;
        disk::while_mounted(&device, Path::new(WORK), Box::pin(run("cp", &["-axT", WORK, &incomplete])))
            .await
            .map(|()| true)
    };
    if !storage::while_primary(name, Box::pin(copy)).await? {
        return Ok(sentence!("the folder has no files"));
    }
    let target = if in_place { mountpoint.clone() } else { free_name(&format!("{mountpoint}.replicated")) };
    let originals =
        (in_place && !disk::is_unused(Path::new(&target))).then(|| free_name(&format!("{target}.original")));
    run("sync", &["--file-system", &incomplete]).await?;
    if let Some(originals) = &originals {
        run("mv", &["-T", &target, originals]).await?;
    }
    run("mv", &["-T", &incomplete, &target]).await?;
    run("sync", &["--file-system", &target]).await?;
    Ok(match originals {
        Some(originals) => {
            sentence!("the files are in {target}, and those from before the folder in {originals}", target, originals)
        }
        None => sentence!("the files are in {target}", target),
    })
}

/// DRBD gives a resource its first generation when it gets data. Without one, its number is 0 or 4.
async fn has_data(name: &str) -> Result<bool, ApiError> {
    let has_space = folder_space::backing(name).await?.is_some_and(|backing| backing.size_bytes > 0);
    let generations = system::query("drbdadm", &["get-gi", name]).await?;
    let current = generations.stdout.split(':').next().and_then(|it| u64::from_str_radix(it.trim(), 16).ok());
    Ok(has_space && current.map_or(!generations.stderr.contains("No valid meta data"), |current| current > 5))
}
