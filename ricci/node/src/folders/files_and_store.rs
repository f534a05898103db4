//! A replicated folder with a store has two parts: its files, which appear at the mount point, and the store, which
//! appears beside it. Nothing that works on the mount point can reach the store. The file system itself shows whether
//! it has parts, so it is mounted correctly with any version of cluster.conf. Nothing here deletes a file.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use machine::atomic_files::{self, FileError, off_loop};
use machine::process::capture;
use management::setup::storage::drbd;
use model::conf::services::compose::{VOLUMES, store_beside};

use crate::folders::mount_points::{self, is_mounted};

/// In the root of the file system.
pub const FILES: &str = ".cluster-files";
pub const STORE: &str = ".cluster-store";

/// The root of a folder is mounted below this for a moment.
const ROOTS: &str = "/run/cluster/folder-roots";
/// Of ext4.
const ROOT_INODE: u64 = 2;
const WAIT: Duration = Duration::from_secs(60);

pub fn store_of(mountpoint: &Path) -> PathBuf {
    store_beside(&mountpoint.to_string_lossy()).into()
}

/// Whether a directory has the data folder of a project.
pub fn is_store(directory: &Path) -> bool {
    fs::read_dir(directory).into_iter().flatten().flatten().any(|it| it.path().join(VOLUMES).is_dir())
}

/// A symbolic link, or a store that a user has created, does not count.
pub fn has_parts(root: &Path) -> bool {
    let folder = |name| fs::symlink_metadata(root.join(name)).ok().filter(fs::Metadata::is_dir);
    folder(FILES).is_some() && folder(STORE).is_some_and(|it| it.uid() == 0)
}

async fn run(program: &str, options: &[&str], paths: &[&Path]) -> Result<(), FileError> {
    let texts = Vec::from_iter(paths.iter().map(|it| it.to_string_lossy()));
    let words = Vec::from_iter(options.iter().copied().chain(texts.iter().map(AsRef::as_ref)));
    let error = match capture(program, &words, WAIT).await {
        Ok(ended) if ended.is_success() => return Ok(()),
        Ok(ended) => io::Error::other(ended.stderr.trim()),
        Err(error) => io::Error::other(error),
    };
    Err(FileError::at("prepare", paths.last().copied().unwrap_or(Path::new(program)))(error))
}

/// Creates the empty parts. The files stay in use until `gather`.
pub async fn create(root: &Path) -> Result<(), FileError> {
    if !has_parts(root) {
        // Copies only the owner, mode and attributes of the root.
        run("rsync", &["-aAX", "--numeric-ids", "--exclude=*"], &[&root.join(""), &root.join(FILES)]).await?;
    }
    atomic_files::create_folder(&root.join(STORE), 0o700)
}

/// Moves what is in the root to the files. An interrupted call is continued by the next one.
pub async fn gather(root: &Path) -> Result<(), FileError> {
    let root = root.to_owned();
    off_loop(move || {
        let entries = fs::read_dir(&root).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        for name in entries.map_err(FileError::at("read", &root))?.iter().map(fs::DirEntry::file_name) {
            let from = root.join(&name);
            let to = root.join(FILES).join(&name);
            if [FILES, STORE, "lost+found"].iter().all(|own| name != *own) && fs::symlink_metadata(&to).is_err() {
                fs::rename(&from, to).map_err(FileError::at("rename", &from))?;
            }
        }
        Ok(())
    })
    .await
}

fn root_of(mountpoint: &Path) -> PathBuf {
    Path::new(ROOTS).join(model::conf::digest(&store_of(mountpoint).to_string_lossy()).0)
}

async fn unmount(path: &Path) -> Result<(), FileError> {
    if is_mounted(path) { run("umount", &[], &[path]).await } else { Ok(()) }
}

async fn free_root(mountpoint: &Path) -> Result<PathBuf, FileError> {
    let root = root_of(mountpoint);
    unmount(&root).await?;
    atomic_files::create_folder(&root, 0o700).map(|()| root)
}

/// Whether the whole file system is mounted there, and not its files.
pub fn shows_root(mountpoint: &Path) -> bool {
    is_mounted(mountpoint) && fs::metadata(mountpoint).is_ok_and(|it| it.ino() == ROOT_INODE)
}

/// Replaces the mount of a folder that has parts with those of its parts. Nothing may use the folder yet.
pub async fn mount(mountpoint: &Path) -> Result<(), FileError> {
    let path = mountpoint.to_owned();
    if !off_loop(move || shows_root(&path) && has_parts(&path)).await {
        return Ok(());
    }
    let root = free_root(mountpoint).await?;
    let store = store_of(mountpoint);
    run("mount", &["--bind"], &[mountpoint, &root]).await?;
    // Newer agents refuse two mounts at one place. A query of the free space can keep this one busy for a moment.
    run("umount", &["--lazy"], &[mountpoint]).await?;
    gather(&root).await?;
    unmount(&store).await?;
    // If that fails, the mount hides the files.
    drop(mount_points::set_aside(&store).await);
    atomic_files::create_folder(&store, 0o700)?;
    run("mount", &["--bind"], &[&root.join(STORE), &store]).await?;
    run("mount", &["--bind"], &[&root.join(FILES), mountpoint]).await?;
    run("umount", &["--lazy"], &[&root]).await
}

pub fn is_on(path: &Path, device: &Path) -> bool {
    fs::metadata(path).ok().zip(fs::metadata(device).ok()).is_some_and(|(path, device)| path.dev() == device.rdev())
}

/// Unmounts what the agent leaves if the mount point itself was not mounted.
pub async fn release(mountpoint: &Path, device: &Path) -> Result<(), FileError> {
    for path in [root_of(mountpoint), store_of(mountpoint)] {
        if is_on(&path, device) {
            unmount(&path).await?;
        }
    }
    Ok(())
}

/// The device of the folder that is mounted there.
pub fn device_at(mountpoint: &Path) -> Option<PathBuf> {
    let mut devices = crate::folders::all().into_keys().map(|name| PathBuf::from(drbd::device(&name)));
    devices.find(|device| is_mounted(mountpoint) && is_on(mountpoint, device))
}

/// Renames a relative path of the files to one of the store. The kernel renames only within one mount.
pub async fn move_to_store(mountpoint: &Path, device: &Path, from: &Path, to: &str) -> Result<(), FileError> {
    let root = free_root(mountpoint).await?;
    run("mount", &[], &[device, &root]).await?;
    let from = root.join(FILES).join(from);
    let store = root.join(STORE);
    let moved = fs::rename(&from, store.join(to)).and_then(|()| fs::File::open(&store)?.sync_all());
    moved.map_err(FileError::at("rename", &from)).and(run("umount", &["--lazy"], &[&root]).await)
}
