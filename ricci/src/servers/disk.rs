//! The data of a server, and the shared disk that is to hold it. Files that are on the disk are never replaced, and
//! the local data stays where it is.

use std::fs;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use management::setup::storage::FileSystem;
use management::wire::servers::{DataDirectory, SharedDisk};
use model::sentence;
use model::sentence::Sentence;
use node::folders::mount_points;
pub(crate) use node::folders::mount_points::is_mounted;

use super::config::entries;
use crate::host::programs::{failed, failure, is_on_shared_file_system, query, run};
use crate::http::problem::ApiError;
use crate::storage;
use crate::storage::work_mount::{WORK, text, while_at_work};

/// The copy is made in one directory and renamed to the other, so that an interrupted copy never passes as data.
const INCOMPLETE: &str = ".ricci-incomplete-copy";
const COMPLETE: &str = ".ricci-complete-copy";

fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

pub(super) async fn data(directory: &Path, mountpoint: &Path, user_id: Option<u32>) -> DataDirectory {
    let directory = text(&resolved(directory));
    let mountpoint = text(&resolved(mountpoint));
    // A directory that is too large to measure in time counts as the largest.
    let bytes = match query("du", &["-sxb", "--", &directory]).await {
        _ if is_unused(Path::new(&directory)) => 0,
        Ok(ended) => ended.stdout.split('\t').next().and_then(|bytes| bytes.parse().ok()).unwrap_or(0),
        Err(_) => u64::from(u32::MAX) << 20,
    };
    let is_shared = is_on_shared_file_system(&directory).await;
    DataDirectory { directory, mountpoint, bytes, user_id, is_shared }
}

async fn find(device: &str) -> Result<Option<PathBuf>, ApiError> {
    let path = if ["LABEL=", "UUID=", "PARTLABEL=", "PARTUUID="].iter().any(|tag| device.starts_with(tag)) {
        PathBuf::from(query("findfs", &[device]).await?.stdout.trim())
    } else {
        PathBuf::from(device)
    };
    Ok(Some(path)
        .filter(|path| path.is_absolute() && fs::metadata(path).is_ok_and(|it| it.file_type().is_block_device())))
}

pub(super) async fn inspect(device: &str) -> Result<Option<SharedDisk>, ApiError> {
    let Some(path) = find(device).await? else { return Ok(None) };
    let device = text(&path);
    let mut disk = SharedDisk { users: storage::users(&[path]).await, ..SharedDisk::default() };
    if !storage::is_empty(&device).await? {
        let tags = query("blkid", &["--probe", "--output", "export", &device]).await?;
        if !tags.is_success() {
            return Err(failure("blkid", &tags));
        }
        let tag = |name: &str| tags.stdout.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
        disk.content = Some(tag("TYPE=").or(tag("PTTYPE=")).unwrap_or_else(|| "?".into()));
        disk.uuid = tag("UUID=");
        disk.has_files = has_files(&device, disk.content.as_deref() == Some("xfs")).await;
    }
    Ok(Some(disk))
}

/// Lists the root directory without a mount, which would write to the disk.
async fn has_files(device: &str, is_xfs: bool) -> bool {
    let listed = match is_xfs {
        true => query("xfs_db", &["-r", "-c", "ls /", device]).await,
        false => query("debugfs", &["-c", "-R", "ls -p /", device]).await,
    };
    let listed = listed.map(|ended| ended.stdout).unwrap_or_default();
    let names = listed.lines().filter_map(|line| match is_xfs {
        true => line.split_whitespace().nth(5),
        false => line.split('/').nth(5),
    });
    let names = Vec::from_iter(names);
    names.is_empty() || names.iter().any(|name| !["", ".", "..", "lost+found", INCOMPLETE].contains(name))
}

/// Whether a directory has no files of a server.
pub(crate) fn is_unused(directory: &Path) -> bool {
    entries(directory).iter().all(|entry| entry.ends_with("lost+found"))
}

/// Makes a new directory of a file server writable for clients.
pub(super) async fn hand_over(directory: &str, owner: &str, mode: &str) -> Result<Option<Sentence>, ApiError> {
    if !is_unused(Path::new(directory)) {
        return Ok(None);
    }
    run("install", &["-d", "-o", owner, "-m", mode, directory]).await?;
    Ok(Some(sentence!("clients can write to {directory}", directory)))
}

/// Copies the directory to the disk, unless that has files. Returns the path of the device, and what was done.
pub(crate) async fn fill(device: &str, directory: &Path, may_format: bool) -> Result<(String, Sentence), ApiError> {
    let missing = || ApiError::refused(sentence!("this node does not see the disk {id}", id = device));
    let path = find(device).await?.ok_or_else(missing)?;
    let work = Path::new(WORK);
    let number = fs::metadata(&path).map_err(failed("read", &path))?.rdev();
    // Left by a ricci that was killed.
    for place in [work, directory] {
        if is_mounted(place) && fs::metadata(place).is_ok_and(|about| about.dev() == number) {
            run("umount", &[&text(place)]).await?;
        }
    }
    let device = text(&path);
    let users = storage::users(&[path]).await.join(", ");
    if !users.is_empty() {
        return Err(ApiError::refused(sentence!("the disk {id} is in use: {users}", id = device, users)));
    }
    if may_format && storage::is_empty(&device).await? {
        if storage::has_damaged_ext4(&device).await {
            return Err(ApiError::refused(sentence!(
                "{device} has a damaged file system; repair it with e2fsck, or replace it with mkfs.ext4",
                device
            )));
        }
        storage::make_local_file_system(&device, FileSystem::Ext4).await?;
    }
    let copy = async {
        if !work.join(COMPLETE).exists()
            && entries(work).iter().all(|it| it.ends_with(INCOMPLETE) || it.ends_with("lost+found"))
        {
            mount_points::record_copy(directory).await?;
        }
        copy(directory, work).await
    };
    let done = if while_at_work(&device, Box::pin(copy)).await? {
        sentence!("{directory} copied to {device}", directory = text(directory), device)
    } else {
        sentence!("{device} already contains files, which the service will use", device)
    };
    Ok((device, done))
}

/// Returns whether the target has the files of the source now.
async fn copy(source: &Path, target: &Path) -> Result<bool, ApiError> {
    let incomplete = target.join(INCOMPLETE);
    let complete = target.join(COMPLETE);
    if !complete.exists() {
        run("rm", &["-rf", "--one-file-system", &text(&incomplete)]).await?;
        if !is_unused(target) {
            return Ok(false);
        }
        run("cp", &["-axT", &text(&resolved(source)), &text(&incomplete)]).await?;
        run("sync", &["--file-system", &text(target)]).await?;
        fs::rename(&incomplete, &complete).map_err(failed("write", &complete))?;
    }
    // MariaDB would list it as a database. fsck creates it again when it is needed.
    let _ = fs::remove_dir(target.join("lost+found"));
    for entry in entries(&complete) {
        fs::rename(&entry, target.join(entry.file_name().unwrap_or_default())).map_err(failed("write", &entry))?;
    }
    // The directory is empty by now, so this copies only its owner, mode, ACLs and other attributes.
    run("cp", &["-aT", &text(&complete), &text(target)]).await?;
    // A kernel can have SELinux without a policy; files then have no label.
    let has_label = rustix::fs::getxattr(source, "security.selinux", &mut [0_u8; 0][..]).is_ok();
    if has_label && Path::new("/sys/fs/selinux/enforce").exists() {
        run("chcon", &["--reference", &text(source), &text(target)]).await?;
    }
    fs::remove_dir(&complete).map_err(failed("remove", &complete))?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(folder: &Path) -> Vec<String> {
        entries(folder).iter().map(|entry| text(entry.strip_prefix(folder).unwrap())).collect()
    }

    #[tokio::test]
    async fn files_on_a_disk_are_found_without_a_mount() {
        let folder = tempfile::tempdir().unwrap();
        let script = "cd $0 && PATH=$PATH:/usr/sbin && mkdir root && touch root/table && \
            printf 'x\\n0 0\\nd--755 0 0\\ntable ---644 0 0 root/table\\n$\\n' >list && truncate -s 310M xfs-0 xfs-1 && \
            mkfs.ext4 -q ext4-0 4M && mkfs.ext4 -qd root ext4-1 4M && mkfs.xfs -q xfs-0 && mkfs.xfs -qp list xfs-1";
        run("sh", &["-c", script, &text(folder.path())]).await.unwrap();
        for name in ["ext4-0", "ext4-1", "xfs-0", "xfs-1"] {
            let found = has_files(&text(&folder.path().join(name)), name.starts_with("xfs")).await;
            assert_eq!(found, name.ends_with('1'), "{name}");
        }
        assert!(has_files(&text(&folder.path().join("list")), false).await, "what cannot be listed may have files");
    }

    #[tokio::test]
    async fn interrupted_copy_is_repeated_and_files_on_the_disk_are_never_replaced() {
        let (local, disk) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (local, disk) = (local.path(), disk.path());
        fs::write(local.join("table"), "local").unwrap();
        fs::create_dir(disk.join("lost+found")).unwrap();
        fs::create_dir(disk.join(INCOMPLETE)).unwrap();
        fs::write(disk.join(INCOMPLETE).join("half"), "").unwrap();
        assert!(copy(local, disk).await.unwrap());
        assert_eq!((names(disk), names(local)), (vec!["table".to_owned()], vec!["table".to_owned()]));
        fs::write(disk.join("table"), "newer").unwrap();
        assert!(!copy(local, disk).await.unwrap());
        assert_eq!(fs::read_to_string(disk.join("table")).unwrap(), "newer");
    }
}
