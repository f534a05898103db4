//! The guard of a folder's data on this node: every step that overwrites or frees it asks here first, and writes its
//! receipt here. `management::setup::folders::contents` explains the receipts.

use std::path::{Path, PathBuf};

use machine::atomic_files;
use management::setup::folders::contents::COPYING;
use management::setup::folders::{Contents, DataState, state_text};
use management::setup::storage::drbd;
use node::folders::mount_points::{self, RECORDS};
use node::folders::{self, files_and_store};

use super::space;
use crate::app::App;
use crate::host::programs;
use crate::http::problem::ApiError;
use crate::storage::drbd::{require_unused, skip_first_copy, while_primary};
use crate::storage::tree_copy::Pass;
use crate::storage::{end_of, run};

/// The default of mkfs.ext4, from 512 MB up.
const BYTES_PER_INODE: u64 = 16 << 10;

/// Of this node's copy.
pub(crate) async fn contents(name: &str) -> Result<Contents, ApiError> {
    if folders::mountpoint(name).is_none() {
        return Ok(Contents::of(DataState::Missing));
    }
    let found = folders::contents(name).await;
    if found != Contents::of(DataState::Unreadable) {
        return Ok(found);
    }
    if space::backing(name).await?.is_some_and(|backing| backing.size_bytes == 0) {
        return Ok(Contents::of(DataState::Missing));
    }
    // DRBD gives a resource its first generation when it gets data. Without one, its number is 0 or 4.
    let generations = end_of("drbdadm", &["get-gi", name]).await?;
    let current = generations.stdout.split(':').next().and_then(|it| u64::from_str_radix(it.trim(), 16).ok());
    let is_blank =
        current.map_or(generations.stderr.contains(crate::storage::drbd::NO_METADATA), |current| current <= 5);
    Ok(if is_blank { Contents::of(DataState::Blank) } else { found })
}

fn copy_file(name: &str) -> PathBuf {
    Path::new(RECORDS).join(format!("{name}.copy"))
}

/// Names the copy of the store, if the folder has one.
fn store_file(name: &str) -> PathBuf {
    Path::new(RECORDS).join(format!("{name}.store-copy"))
}

/// The directory of this node that has exactly this data.
pub(crate) fn copied_to(name: &str, contents: &Contents) -> Option<String> {
    let file = (contents.state == DataState::Copied).then(|| copy_file(name))?;
    let (copied, path): (Contents, String) = serde_json::from_slice(&std::fs::read(file).ok()?).ok()?;
    let store = std::fs::read_to_string(store_file(name)).unwrap_or_default();
    let has_store = store.is_empty() || Path::new(&store).is_dir();
    (copied == *contents && has_store && Path::new(&path).is_dir()).then_some(path)
}

/// On the primary. `copied`: as read while the folder was mounted for the copy.
pub(crate) async fn record_copy(name: &str, copied: Contents, path: &str, store: Option<&str>) -> Result<(), ApiError> {
    let copied = Contents { state: DataState::Copied, ..copied };
    atomic_files::create_folder(Path::new(RECORDS), 0o755)?;
    atomic_files::write_atomic(&store_file(name), store.unwrap_or_default().as_bytes(), 0o600)?;
    atomic_files::write_atomic(&copy_file(name), &serde_json::to_vec(&(&copied, path)).unwrap_or_default(), 0o600)?;
    run("e2label", &[&drbd::device(name), &copied.receipt(DataState::Copied)]).await.map(drop)
}

/// Frees the space of a folder, unless files would be lost.
pub(crate) async fn free(app: &App, name: &str, given_up: Option<&Contents>) -> Result<(), ApiError> {
    require_unused(app, name).await?;
    let Some(mountpoint) = folders::mountpoint(name) else { return Ok(()) };
    if !contents(name).await?.may_free(given_up) {
        return Err(ApiError::refused(state_text::not_copied(name)));
    }
    space::destroy(name).await?;
    atomic_files::remove(&copy_file(name))?;
    atomic_files::remove(&store_file(name))?;
    mount_points::forget(&files_and_store::store_of(Path::new(&mountpoint)))?;
    Ok(mount_points::forget(Path::new(&mountpoint))?)
}

/// On the primary, for `work` that mounts the folder and changes no file. An incomplete copy must not pass as served.
pub(crate) async fn keep_receipt<T>(
    device: &str,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    let state = folders::contents_of(device).await.state;
    let done = work.await;
    if matches!(state, DataState::Partial | DataState::Filled) {
        write_receipt(device, state).await?;
    }
    done
}

async fn write_receipt(device: &str, state: DataState) -> Result<(), ApiError> {
    run("e2label", &[device, &folders::contents_of(device).await.receipt(state)]).await.map(drop)
}

/// With an inode for each block if the files of `source` would take over half of the usual number.
async fn make_file_system(name: &str, source: &Path) -> Result<(), ApiError> {
    let source = source.to_owned();
    let device = drbd::device(name);
    let counted = atomic_files::off_loop(move || {
        let mut count = 0_u64;
        let store = Some(files_and_store::store_of(&source)).filter(|it| files_and_store::is_store(it));
        let walked = store.iter().chain([&source]).try_for_each(|root| {
            atomic_files::walk(root, &mut |_, _| {
                count += 1;
                Ok(())
            })
        });
        walked.map(|()| count)
    });
    let usual = space::backing(name).await?.map_or(0, |backing| backing.size_bytes) / BYTES_PER_INODE;
    let dense: &[&str] = if counted.await? > usual / 2 { &["-i", "4096"] } else { &[] };
    programs::run("mkfs.ext4", &[dense, &["-q", "-E", "nodiscard", "-L", COPYING, &device]].concat()).await
}

/// Lets `work` write to the file system of a folder that no service has used.
pub(crate) async fn while_unserved<T>(
    app: &App,
    name: &str,
    pass: Pass,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    let mountpoint = space::find(name).await?.mountpoint;
    let device = drbd::device(name);
    require_unused(app, name).await?;
    let own = contents(name).await?.state;
    let directory = Path::new(&mountpoint);
    let is_only_copy = own == DataState::Filled
        && !mount_points::has_files(directory)
        && mount_points::has_changed(directory).await != Some(false);
    if !own.may_fill() || is_only_copy {
        return Err(ApiError::refused(state_text::has_served(name)));
    }
    if own == DataState::Blank {
        skip_first_copy(name).await?;
    }
    // Otherwise the other node may have data that this one lacks.
    if !run("drbdadm", &["dstate", name]).await?.stdout.starts_with("UpToDate") {
        return Err(ApiError::refused(state_text::has_served(name)));
    }
    let fill = async {
        // Left by a ricci that was killed.
        let _ = end_of("umount", &["--all-targets", &device]).await;
        let shared = folders::contents_of(&device).await;
        if !shared.state.may_fill() && !shared.id.is_empty() {
            return Err(ApiError::refused(state_text::has_served(name)));
        }
        if own == DataState::Blank {
            make_file_system(name, directory).await?;
        } else {
            run("e2label", &[&device, COPYING]).await?;
        }
        let done = work.await;
        let state = if done.is_ok() && pass == Pass::Last { DataState::Filled } else { DataState::Partial };
        let labelled = write_receipt(&device, state).await;
        done.and_then(|done| labelled.map(|()| done))
    };
    while_primary(name, Box::pin(fill)).await
}
