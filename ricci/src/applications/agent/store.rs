//! The store of an application: its marks, and the move of the data folder out of the directory. One rename completes
//! the move, so an interrupted one leaves all data in one of the two places.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use machine::atomic_files;
use model::conf::services::compose::Application;
use node::applications::compose;
use node::folders::{files_and_store, mount_points};

use super::budget::Budget;
use super::docker_compose::{self, COPY_WAIT, QUERY_WAIT};
use super::volumes;
use crate::storage::tree_copy::{self, Pass};

/// Renames can need new blocks for their directories.
const ROOM_BYTES: u64 = 1 << 20;

/// The file with which a task proves that all nodes share the store.
pub(crate) fn mark_file(application: &Application) -> Option<PathBuf> {
    Some(Path::new(application.store_path()?).join(format!(".{}.mark", application.project)))
}

/// The mount that has this path, or would have it.
async fn mount_of(path: &str) -> Result<String> {
    let present = Path::new(path).ancestors().find_map(|it| it.canonicalize().ok()).unwrap_or_default();
    Ok(docker_compose::run("findmnt", &["-no", "TARGET", "--target", &present.to_string_lossy()], QUERY_WAIT)
        .await?
        .stdout)
}

/// Whether the store is on the same mount as the directory.
pub(crate) async fn is_beside(application: &Application, store: &str) -> Result<bool> {
    Ok(mount_of(store).await? == mount_of(&application.directory).await?)
}

/// The mount point and the device of the replicated folder to which the store belongs.
fn replicated<'a>(application: &'a Application, store: &str) -> Option<(&'a Path, PathBuf)> {
    let mut above = Path::new(&application.directory).ancestors();
    let mountpoint = above.find(|it| files_and_store::store_of(it) == Path::new(store))?;
    Some((mountpoint, files_and_store::device_at(mountpoint)?))
}

/// To another file system. Returns the copy, which is not in its place yet.
async fn copy(application: &Application, store: &str, pass: Pass) -> Result<PathBuf> {
    ensure!(
        mark_file(application).is_some_and(|it| it.exists()),
        "{store} is not known to be shared; mount it, or choose a folder with ccs --movevolumes and store="
    );
    let staged = PathBuf::from(format!("{}.incomplete", application.data_folder()));
    let source = PathBuf::from(application.without_store().data_folder());
    let copied = Box::pin(tree_copy::copy(&application.project, &source, &staged, pass)).await;
    copied.inspect_err(|_| drop(atomic_files::remove_all(&staged))).map(|()| staged)
}

/// Finds what would make the move fail, and does all that is possible while the containers run.
pub(crate) async fn prepare(application: &Application) -> Result<()> {
    let store = application.store_path().context("no store is given")?;
    let present = application.without_store();
    let record = compose::ComposeRecord::read(application).context("the application does not run on this node")?;
    volumes::require_data(&present, &record.project.unwrap_or_default().kept()).await?;
    let source = present.data_folder();
    let target = application.volumes_folder();
    ensure!(volumes::is_empty(&target), "{target} has other data; move it away");
    for path in [&source, &present.volumes_folder()] {
        let is_plain = !Path::new(path).is_symlink() && is_beside(application, path).await?;
        ensure!(is_plain, "{path} is a link or a mount point, which cannot be moved");
    }
    let folder = replicated(application, store);
    if folder.is_none() && !is_beside(application, store).await? {
        return copy(application, store, Pass::First).await.map(drop);
    }
    let room = rustix::fs::statvfs(&application.directory)?;
    ensure!(room.f_bfree.saturating_mul(room.f_frsize) >= ROOM_BYTES, "{} is full", application.directory);
    match folder {
        Some((mountpoint, _)) if files_and_store::shows_root(mountpoint) => {
            ensure!(!mount_points::is_mounted(Path::new(store)), "another file system is mounted at {store}");
            Ok(files_and_store::create(mountpoint).await?)
        }
        _ => Ok(atomic_files::create_folder(Path::new(store), 0o700)?),
    }
}

/// Before a start: moves the data folder to the store, unless the store has volumes.
pub(super) async fn enter(application: &Application, budget: &Budget) -> Result<()> {
    let Some(store) = application.store_path() else { return Ok(()) };
    let folder = replicated(application, store);
    let former = application.without_store();
    ensure!(
        folder.as_ref().is_none_or(|(_, device)| files_and_store::is_on(Path::new(store), device)),
        "{store} is not mounted from the replicated folder; set store only with ccs --movevolumes"
    );
    let source = PathBuf::from(former.data_folder());
    let target = PathBuf::from(application.data_folder());
    let has_only_volumes =
        volumes::is_empty(&application.volumes_folder()) && !volumes::is_empty(&former.volumes_folder());
    if !source.exists() || (target.exists() && !has_only_volumes) {
        return Ok(());
    }
    ensure!(docker_compose::running(application).await?.is_empty(), "containers still use {}", source.display());
    if target.exists() {
        volumes::rename(&target, Path::new(&mount_points::beside(&target, "former")))?;
    }
    if let Some((mountpoint, device)) = folder {
        let real = source.canonicalize()?;
        let from = real.strip_prefix(mountpoint)?;
        return Ok(files_and_store::move_to_store(mountpoint, &device, from, &application.project).await?);
    }
    atomic_files::create_folder(Path::new(store), 0o700)?;
    match volumes::rename(&source, &target) {
        Err(error)
            if error.downcast_ref::<std::io::Error>().is_some_and(|it| it.kind() == ErrorKind::CrossesDevices) =>
        {
            budget.allow(COPY_WAIT);
            volumes::rename(&copy(application, store, Pass::Last).await?, &target)?;
            // The checks report what is left.
            drop(atomic_files::remove_all(&source));
            budget.allow(Duration::ZERO);
            Ok(())
        }
        result => result,
    }
}
