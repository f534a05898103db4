//! The routes of replicated folders: what is at the mount point, and the files on their way into a folder and out of
//! it. `space` has the disks, and `data` guards the data.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{Extension, State};
use machine::atomic_files::{self, off_loop};
use management::setup::folders::{
    self, DataState, FolderData, FolderFacts, FolderQuery, FolderStep, VolumePass, secret_name, state_text,
};
use management::setup::storage::{drbd, size_text};
use management::wire::api::StorageStepResult;
use model::conf::services::compose::store_beside;
use model::sentence;
use model::sentence::Sentence;
use node::folders::{files_and_store, mount_points};

use super::{data, space};
use crate::app::App;
use crate::host::programs::{self, run};
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;
use crate::storage;
use crate::storage::tree_copy::{self, Pass};
use crate::storage::work_mount::{self, WORK};

/// For the other node to enlarge its copy, and for an aborted step to unmount.
const WAIT: Duration = Duration::from_secs(300);
const LOOK_EVERY: Duration = Duration::from_millis(200);

async fn read_data(name: &str) -> Result<FolderData, ApiError> {
    let contents = data::contents(name).await?;
    let copied_to = data::copied_to(name, &contents);
    let progress = tree_copy::progress(name);
    Ok(FolderData { contents, copied_to, has_newer_files: false, progress })
}

pub(crate) async fn data(JsonBody(query): JsonBody<FolderQuery>) -> Result<Json<FolderData>, ApiError> {
    let mut data = read_data(&query.name).await?;
    if let Some(directory) = query.mountpoint.as_deref().map(Path::new) {
        data.has_newer_files =
            mount_points::has_changed(directory).await == Some(true) && mount_points::has_files(directory);
    }
    Ok(Json(data))
}

pub(crate) async fn inspect(JsonBody(query): JsonBody<FolderQuery>) -> Result<Json<FolderFacts>, ApiError> {
    let backing = space::backing(&query.name).await?;
    let mountpoint = query.mountpoint.or_else(|| Some(backing.as_ref()?.mountpoint.clone()));
    let mut facts = FolderFacts { file_room_bytes: space::file_room_bytes(), backing, ..FolderFacts::default() };
    facts.data = Some(read_data(&query.name).await?);
    let Some(mountpoint) = mountpoint else { return Ok(Json(facts)) };
    let path = Path::new(&mountpoint);
    let real = Some(atomic_files::resolved(path));
    facts.real_path = real.filter(|real| real != path).map(|real| real.components().as_path().display().to_string());
    facts.free_bytes = programs::free_bytes(path.parent().unwrap_or(path));
    let mounts = programs::output("findmnt", &["--noheadings", "--list", "--output", "TARGET"]).await?;
    facts.mounts = mounts.lines().filter(|target| Path::new(target).starts_with(path)).map(str::to_owned).collect();
    if mount_points::has_files(path) {
        facts.bytes = programs::used_bytes(&mountpoint).await.max(1);
        if let Some(store) = store(&mountpoint) {
            facts.bytes += programs::used_bytes(&store).await;
        }
    }
    Ok(Json(facts))
}

/// The store of the applications in a directory, which goes into its folder with it.
fn store(mountpoint: &str) -> Option<String> {
    Some(store_beside(mountpoint)).filter(|it| files_and_store::is_store(Path::new(it)))
}

/// Each part of the folder at `WORK`, with its mount point. The files come last.
async fn parts(mountpoint: &str) -> Result<Vec<(String, String)>, ApiError> {
    if !files_and_store::has_parts(Path::new(WORK)) {
        return Ok(vec![(WORK.to_owned(), mountpoint.to_owned())]);
    }
    files_and_store::gather(Path::new(WORK)).await?;
    let all = [(files_and_store::STORE, store_beside(mountpoint)), (files_and_store::FILES, mountpoint.to_owned())];
    Ok(all.map(|(part, place)| (format!("{WORK}/{part}"), place)).into())
}

/// Runs a step. Only one runs at a time, and no storage step beside it.
pub(crate) async fn step(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(step): JsonBody<FolderStep>,
) -> Result<Json<StorageStepResult>, ApiError> {
    tracing::info!(who = %manager, ?step, "folder step");
    // A lost connection must not end the step while the folder is mounted.
    let work = tokio::spawn(async move {
        let _one_at_a_time = match &step {
            // A retry replaces the copy of an attempt whose caller is gone.
            FolderStep::Abort { name } | FolderStep::PrepareFill { name } | FolderStep::PrepareUnpack { name } => {
                end_copy(&app, name).await?
            }
            FolderStep::FillVolume { group, volume, .. } => {
                end_copy(&app, &VolumePass::copy_name(group, volume)).await?
            }
            _ => app.storage.lock().await,
        };
        Box::pin(perform(&app, step)).await
    });
    Ok(Json(StorageStepResult { text: work.await.map_err(|error| ApiError::internal(&error))??.into() }))
}

/// The step that holds the lock may not have begun its copy yet.
async fn end_copy<'a>(app: &'a App, name: &str) -> Result<tokio::sync::MutexGuard<'a, ()>, ApiError> {
    let began = Instant::now();
    while began.elapsed() < WAIT {
        tree_copy::abort(name);
        if let Ok(held) = tokio::time::timeout(LOOK_EVERY, app.storage.lock()).await {
            return Ok(held);
        }
    }
    Err(ApiError::refused(sentence!("another step is still changing the storage of this node; try again later")))
}

async fn perform(app: &App, step: FolderStep) -> Result<Sentence, ApiError> {
    match step {
        FolderStep::Create { definition, mountpoint, space, size_mb } => {
            storage::require_unused(app, &definition.resource).await?;
            let secret = app.secrets.read(&secret_name(&definition.resource))?;
            let text = folders::render(&definition, &mountpoint, &secret);
            let text = text.ok_or_else(|| ApiError::bad_request("invalid name of a resource, host or disk"))?;
            work_mount::create_directory(Path::new(&mountpoint)).await?;
            space::create(&definition, &text, &space, size_mb).await
        }
        FolderStep::PrepareFill { name } => Box::pin(fill(app, &name, Pass::First)).await,
        FolderStep::Fill { name } => Box::pin(fill(app, &name, Pass::Last)).await,
        FolderStep::FillVolume { group, volume, mountpoint, pass } => {
            Box::pin(fill_volume(app, (&group, &volume), &mountpoint, pass)).await
        }
        FolderStep::Enlarge { name, size_mb } => space::enlarge(&name, size_mb).await,
        FolderStep::Resize { name } => Box::pin(resize(&name)).await,
        FolderStep::PrepareUnpack { name } => Box::pin(prepare_unpack(&name)).await,
        FolderStep::Unpack { name, in_place } => Box::pin(unpack(&name, in_place)).await,
        FolderStep::Abort { name } => {
            if let Some(mountpoint) = node::folders::mountpoint(&name) {
                remove_incomplete(&mountpoint).await?;
                remove_incomplete(&store_beside(&mountpoint)).await?;
            }
            Ok(sentence!("aborted"))
        }
        FolderStep::Destroy { name, given_up } => {
            Box::pin(data::free(app, &name, given_up.as_ref())).await?;
            app.secrets.remove(&secret_name(&name))?;
            Ok(sentence!("space freed"))
        }
    }
}

async fn copy(name: &str, source: &str, target: &str, pass: Pass) -> Result<(), ApiError> {
    tree_copy::copy(name, Path::new(source), Path::new(target), pass).await.map_err(|error| {
        ApiError::refused(sentence!(
            "cannot copy the files in {directory}: {why}",
            directory = source,
            why = format!("{error:#}")
        ))
    })
}

async fn fill(app: &App, name: &str, pass: Pass) -> Result<Sentence, ApiError> {
    data::while_unserved(app, name, pass, Box::pin(copy_in(name, pass))).await
}

/// Only within `folder_data::while_unserved`.
pub(crate) async fn copy_in(name: &str, pass: Pass) -> Result<Sentence, ApiError> {
    let mountpoint = space::find(name).await?.mountpoint;
    let device = drbd::device(name);
    let work = async {
        let mut all = vec![(WORK.to_owned(), mountpoint.clone())];
        if store(&mountpoint).is_some() {
            files_and_store::create(Path::new(WORK)).await?;
            all = parts(&mountpoint).await?;
        }
        for (part, place) in &all {
            copy_from_mount_point(name, place, part, pass).await?;
        }
        Ok(())
    };
    work_mount::while_at_work(&device, Box::pin(work)).await?;
    Ok(copied(&mountpoint, &device, pass).await)
}

async fn fill_volume(
    app: &App,
    (group, volume): (&str, &str),
    mountpoint: &str,
    pass: VolumePass,
) -> Result<Sentence, ApiError> {
    let name = VolumePass::copy_name(group, volume);
    let device = format!("/dev/{name}");
    let has_data = || {
        ApiError::refused(sentence!(
            "a service may have used {device}, so its files are not replaced; cancel this task, and add the volume \
             again",
            device
        ))
    };
    if storage::configured_groups(app).await?.contains(group) {
        return Err(has_data());
    }
    let work = async {
        let pass = match pass {
            VolumePass::RequireEmpty if mount_points::has_files(Path::new(WORK)) => return Err(has_data()),
            VolumePass::RequireEmpty => return Ok(sentence!("the data is ready")),
            VolumePass::First => Pass::First,
            VolumePass::Last => Pass::Last,
        };
        copy_from_mount_point(&name, mountpoint, WORK, pass).await?;
        Ok(copied(mountpoint, &device, pass).await)
    };
    storage::lvm::while_active(group, Box::pin(work_mount::while_at_work(&device, Box::pin(work)))).await
}

async fn copy_from_mount_point(name: &str, mountpoint: &str, target: &str, pass: Pass) -> Result<(), ApiError> {
    if pass == Pass::First {
        return copy(name, mountpoint, target, pass).await;
    }
    require_at_rest(mountpoint).await?;
    mount_points::record_copy(Path::new(mountpoint)).await?;
    copy(name, mountpoint, target, pass).await?;
    require_at_rest(mountpoint).await
}

async fn copied(mountpoint: &str, device: &str, pass: Pass) -> Sentence {
    let root = mountpoint.to_owned();
    let programs = off_loop(move || machine::open_files::working_in(Path::new(&root))).await.join(", ");
    if pass == Pass::First || programs.is_empty() {
        return sentence!("{directory} copied to {device}", directory = mountpoint, device);
    }
    sentence!(
        "{directory} copied to {device}; these programs continue to use the original files until you restart \
             them: {programs}",
        directory = mountpoint,
        device,
        programs
    )
}

/// A program outside of the service would keep writing to the originals.
async fn require_at_rest(directory: &str) -> Result<(), ApiError> {
    let root = directory.to_owned();
    let writers = off_loop(move || storage::writers(&|file| file.starts_with(&root))).await.join(", ");
    if writers.is_empty() {
        return Ok(());
    }
    Err(ApiError::refused(sentence!(
        "{writers} still writes to files in {directory}; stop that program, or add it to the cluster service",
        writers,
        directory
    )))
}

async fn resize(name: &str) -> Result<Sentence, ApiError> {
    let mountpoint = space::find(name).await?.mountpoint;
    let device = drbd::device(name);
    let space_bytes = space::backing(name).await?.map_or(0, |backing| backing.size_bytes);
    // DRBD keeps one bit for each 4 KB. LVM may have rounded the space up on only one node.
    let wanted = space_bytes.saturating_sub(space_bytes / 32_768 + (5 << 20));
    let grow = async {
        // No file system has used the new part, so it need not be copied.
        run("drbdadm", &["--", "--assume-clean", "resize", name]).await?;
        // The device grows only when the other node has answered.
        let began = Instant::now();
        while device_bytes(&device).await? < wanted && began.elapsed() < WAIT {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        run("resize2fs", &[&device]).await?;
        file_system_bytes(&device).await
    };
    let bytes = if programs::output("drbdadm", &["role", name]).await?.starts_with("Primary") {
        grow.await?
    } else {
        let mounted = Box::pin(work_mount::while_at_work(&device, Box::pin(grow)));
        storage::while_primary(name, Box::pin(data::keep_receipt(&device, mounted))).await?
    };
    // ext4 leaves out a last block group that is too small.
    if bytes + (wanted / 50).min(128 << 20) < wanted {
        return Err(ApiError::refused(sentence!(
            "the size of {mountpoint} is still only {size}; check on both nodes: drbdadm status {name}",
            mountpoint,
            size = size_text(bytes),
            name
        )));
    }
    Ok(sentence!("{mountpoint} has grown", mountpoint))
}

async fn device_bytes(device: &str) -> Result<u64, ApiError> {
    let file = Path::new(device).canonicalize().map_err(|error| ApiError::internal(&error))?;
    let size = Path::new("/sys/block").join(file.file_name().unwrap_or_default()).join("size");
    let sectors = tokio::fs::read_to_string(size).await.map_err(|error| ApiError::internal(&error))?;
    Ok(sectors.trim().parse::<u64>().unwrap_or(0).saturating_mul(512))
}

async fn file_system_bytes(device: &str) -> Result<u64, ApiError> {
    let header = programs::feed("dumpe2fs", &["-h", device], "", "").await?.stdout;
    let number = |name: &str| header.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
    Ok(number("Block count:").unwrap_or(0).saturating_mul(number("Block size:").unwrap_or(0)))
}

/// Only root can enter it, and the copy leaves it when it is verified.
fn incomplete(mountpoint: &str) -> String {
    format!("{mountpoint}.incomplete-copy")
}

async fn remove_incomplete(mountpoint: &str) -> Result<(), ApiError> {
    run("rm", &["-rf", "--one-file-system", &incomplete(mountpoint)]).await
}

/// Returns the directory with the copy. A failed one is deleted, because it may have filled the system disk.
async fn copy_out(name: &str, source: &str, mountpoint: &str, pass: Pass) -> Result<String, ApiError> {
    let parent = incomplete(mountpoint);
    // Release 0.4.0 copied directly into it.
    if !std::fs::symlink_metadata(&parent)
        .is_ok_and(|about| about.is_dir() && about.uid() == 0 && about.mode() & 0o077 == 0)
    {
        remove_incomplete(mountpoint).await?;
    }
    atomic_files::create_folder(Path::new(&parent), 0o700)?;
    let target = format!("{parent}/files");
    let copied = copy(name, source, &target, pass).await;
    if copied.is_err() {
        // The failure of the copy is the one to report.
        let _ = remove_incomplete(mountpoint).await;
    }
    copied.map(|()| target)
}

async fn prepare_unpack(name: &str) -> Result<Sentence, ApiError> {
    let mountpoint = space::find(name).await?.mountpoint;
    for place in [store_beside(&mountpoint), mountpoint] {
        if files_and_store::is_on(Path::new(&place), Path::new(&drbd::device(name))) {
            copy_out(name, &place, &place, Pass::First).await?;
        }
    }
    Ok(sentence!("the data is ready"))
}

async fn unpack(name: &str, in_place: bool) -> Result<Sentence, ApiError> {
    let mountpoint = space::find(name).await?.mountpoint;
    let device = drbd::device(name);
    let data = read_data(name).await?;
    match (data.contents.state, data.copied_to) {
        (DataState::Unreadable, _) => {
            let remedy = state_text::repair(name);
            return Err(ApiError::refused(sentence!(
                "cannot read the file system of the replicated folder {name}. {remedy}",
                name,
                remedy
            )));
        }
        (state, _) if !in_place && !state.has_files() => return Ok(sentence!("the folder has no files")),
        (_, Some(target)) if !in_place || target == mountpoint => {
            return Ok(sentence!("the files are in {target}", target));
        }
        _ => {}
    }
    let work = async {
        let copy = async {
            let contents = node::folders::contents_of(&device).await;
            let mut copies = Vec::new();
            for (part, place) in parts(&mountpoint).await? {
                copies.push((copy_out(name, &part, &place, Pass::Last).await?, place));
            }
            Ok((contents, copies))
        };
        let (contents, copies) = work_mount::while_at_work(&device, Box::pin(copy)).await?;
        // The kernel does not count a second mount beside ours.
        let users = storage::users(&[device.clone().into()]).await.join(", ");
        if !users.is_empty() {
            return Err(ApiError::refused(sentence!("the disk {id} is in use: {users}", id = device, users)));
        }
        let mut placed = Vec::new();
        for (copy, place) in &copies {
            placed.push(put_in_place(copy, place, in_place).await?);
        }
        let (target, done) = placed.pop().ok_or_else(|| ApiError::refused(state_text::not_copied(name)))?;
        let store = placed.pop().map(|(store, _)| store);
        data::record_copy(name, contents, &target, store.as_deref()).await?;
        Ok(match store {
            Some(store) => sentence!("{done}; the volumes are in {store}", done, store),
            None => done,
        })
    };
    storage::while_primary(name, Box::pin(work)).await
}

/// Returns the final place of the copy.
async fn put_in_place(copy: &str, mountpoint: &str, in_place: bool) -> Result<(String, Sentence), ApiError> {
    let directory = Path::new(mountpoint);
    let target = if in_place { mountpoint.to_owned() } else { mount_points::beside(directory, "replicated") };
    let is_taken = std::fs::read_dir(&target).is_ok_and(|mut entries| entries.next().is_some());
    let is_stray = mount_points::record(directory) == Some(mount_points::MountPointRecord::Emptied);
    let originals = is_taken.then(|| mount_points::beside(directory, if is_stray { "stray" } else { "original" }));
    if let Some(originals) = &originals {
        run("mv", &["-T", &target, originals]).await?;
    }
    if in_place {
        mount_points::forget(directory)?;
    }
    run("mv", &["-T", copy, &target]).await?;
    remove_incomplete(mountpoint).await?;
    run("sync", &["--file-system", &target]).await?;
    if in_place {
        mount_points::record_copy(directory).await?;
    }
    let done = match originals {
        Some(strays) if is_stray => sentence!(
            "the files are in {target}; files that were written outside of the replicated folder are in {strays}",
            target,
            strays
        ),
        Some(originals) => {
            sentence!(
                "the files are in {target}; the original files from before the folder was replicated are in \
                 {originals}",
                target,
                originals
            )
        }
        None => sentence!("the files are in {target}", target),
    };
    Ok((target, done))
}
