//! Erases disks and creates file systems, with the checks that protect existing data.

use std::io::Write as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};

use machine::atomic_files::off_loop;
use management::setup::folders::Contents;
use management::setup::storage::{FileSystem, sbd};
use management::wire::api::ProblemCode;
use model::sentence;
use rustix::fs::OFlags;
use tokio::io::AsyncReadExt as _;

use super::facts::{self, LocalDisk};
use super::{claims, end_of, failure, refused, run};
use crate::http::problem::ApiError;

/// The superblocks of all common file systems begin within this part of a device.
const SIGNATURES_BYTES: usize = 1 << 20;

pub(super) async fn find(id: &str) -> Result<LocalDisk, ApiError> {
    let found = facts::disks().await?.into_iter().find(|found| found.disk.id == id);
    found.ok_or_else(|| ApiError::new(ProblemCode::NotFound, sentence!("this node does not see the disk {id}", id)))
}

/// Succeeds if the disk is unused and empty afterwards.
pub(super) async fn clear(found: &LocalDisk, may_erase: bool) -> Result<(), ApiError> {
    let disk = &found.disk;
    let users = if disk.users.is_empty() { claims::users(&found.claimable()).await } else { disk.users.clone() };
    if !users.is_empty() {
        return Err(refused(&sentence!("the disk {id} is in use: {users}", id = disk.id, users = users.join(", "))));
    }
    // lsblk reports udev's cached data; another node may have written to the disk since.
    if disk.content.is_empty() && is_empty(&found.device.display().to_string()).await? {
        return Ok(());
    }
    if !may_erase {
        return Err(refused(&sentence!(
            "the disk {id} contains data; to erase it, enter the disk ID as confirmation",
            id = disk.id
        )));
    }
    // Without --force, wipefs refuses a device that has come into use since the test.
    for part in &found.parts {
        run("wipefs", &["--all", &part.display().to_string()]).await?;
    }
    remove_mapped_partitions(found).await?;
    run("udevadm", &["settle"]).await?;
    run("wipefs", &["--all", &found.device.display().to_string()]).await?;
    forget_content(found).await
}

/// Zeroes the start of a disk that `clear` has accepted. Fails if the disk has come into use since.
pub(super) async fn zero_start(found: &LocalDisk) -> Result<(), ApiError> {
    let device = found.device.clone();
    let written = off_loop(move || {
        let exclusive = OFlags::EXCL.bits().cast_signed();
        let mut file = std::fs::OpenOptions::new().write(true).custom_flags(exclusive).open(device)?;
        file.write_all(&vec![0; SIGNATURES_BYTES])?;
        file.sync_all()
    });
    written.await.map_err(|error| {
        refused(&sentence!("cannot erase the disk {id}: {error}", id = found.disk.id, error = error.to_string()))
    })?;
    run("udevadm", &["settle"]).await.map(drop)
}

/// The partitions of a multipath map are devices of kpartx.
async fn remove_mapped_partitions(found: &LocalDisk) -> Result<(), ApiError> {
    if found.is_multipath() && !found.parts.is_empty() {
        run("udevadm", &["settle"]).await?;
        run("kpartx", &["-d", &found.device.display().to_string()]).await?;
    }
    Ok(())
}

/// Makes the kernel and udev read a disk again. They do not notice what another node writes to it.
pub(super) async fn forget_content(found: &LocalDisk) -> Result<(), ApiError> {
    let device = found.device.display().to_string();
    remove_mapped_partitions(found).await?;
    if !found.parts.is_empty() && !found.is_multipath() {
        // udev opens the partitions after every write, which makes the disk busy. It respects this lock.
        run("udevadm", &["settle"]).await?;
        run("flock", &[&device, "blockdev", "--rereadpt", &device]).await?;
    }
    run("udevadm", &["trigger", "--action=change", &device]).await?;
    run("udevadm", &["settle"]).await.map(drop)
}

/// Creates ext4 or xfs. Blocks are not discarded, because that takes minutes on a large disk.
pub(crate) async fn make_local_file_system(device: &str, kind: FileSystem) -> Result<(), ApiError> {
    match kind {
        FileSystem::Ext4 => run("mkfs.ext4", &["-q", "-E", "nodiscard", device]).await.map(drop),
        FileSystem::Xfs => run("mkfs.xfs", &["-q", "-K", device]).await.map(drop),
        FileSystem::Gfs2 => Err(refused(&sentence!("GFS2 requires a shared volume group"))),
    }
}

/// Creates ext4 that refuses a second mount. The shortest interval keeps the delay after a crash at about 22 s.
pub(super) async fn make_protected_ext4(device: &str) -> Result<(), ApiError> {
    run("mkfs.ext4", &["-q", "-O", "mmp", "-E", "nodiscard,mmp_update_interval=1", device]).await.map(drop)
}

/// Whether a volume contains nothing. If it cannot be read, that is an error: an existing file system must not be
/// overwritten.
pub(crate) async fn is_empty(device: &str) -> Result<bool, ApiError> {
    // blkid reports an unreadable device as empty.
    if read_start(device).await?.starts_with(sbd::MAGIC.as_bytes()) {
        return Ok(false);
    }
    let arguments = ["--probe", device];
    let ended = end_of("blkid", &arguments).await?;
    match ended.code {
        Some(0) => Ok(false),
        Some(2) => Ok(true),
        // 8: signatures of several file systems.
        _ => Err(failure("blkid", &arguments, &ended)),
    }
}

/// Whether a device without a signature has a spare superblock of ext4, from which e2fsck can repair it. wipefs leaves
/// the UUID in the first superblock, so a disk that was wiped on purpose does not count.
pub(crate) async fn has_damaged_ext4(device: &str) -> bool {
    const UUID: std::ops::Range<usize> = 0x68..0x78;
    let device = device.to_owned();
    off_loop(move || {
        let read = |at: u64| {
            let mut block = [0; 1024];
            std::fs::File::open(&device).and_then(|file| file.read_exact_at(&mut block, at)).ok().map(|()| block)
        };
        // With blocks of 1, 2 and 4 KB.
        let spares = [8193 << 10, 16384 << 11, 32768 << 12].into_iter().filter_map(read);
        let spares = Vec::from_iter(spares.filter(|spare| !Contents::read(spare).id.is_empty()));
        !spares.is_empty() && read(1024).is_none_or(|first| spares.iter().all(|spare| spare[UUID] != first[UUID]))
    })
    .await
}

pub(super) async fn begins_with_zeros(device: &str) -> Result<bool, ApiError> {
    Ok(read_start(device).await?.iter().all(|byte| *byte == 0))
}

async fn read_start(device: &str) -> Result<Vec<u8>, ApiError> {
    let mut start = vec![0; SIGNATURES_BYTES];
    let mut file = tokio::fs::File::open(device).await.map_err(|error| unreadable(device, &error))?;
    file.read_exact(&mut start).await.map_err(|error| unreadable(device, &error))?;
    Ok(start)
}

pub(super) fn unreadable(device: &str, error: &std::io::Error) -> ApiError {
    refused(&sentence!("cannot read {device}: {error}", device, error = error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn damaged_file_system_is_told_from_a_blank_and_a_wiped_disk() {
        let volume = tempfile::NamedTempFile::new().expect("file");
        volume.as_file().set_len(600 << 20).expect("size");
        let path = volume.path().to_str().expect("path");
        assert!(!has_damaged_ext4(path).await);
        run("mkfs.ext4", &["-q", path]).await.expect("file system");
        run("wipefs", &["--all", path]).await.expect("wiped");
        assert!(!has_damaged_ext4(path).await);
        volume.as_file().write_all_at(&[0; 1024], 1024).expect("written");
        assert!(is_empty(path).await.expect("readable") && has_damaged_ext4(path).await);
    }

    #[tokio::test]
    async fn only_a_readable_volume_without_file_system_is_empty() {
        let volume = tempfile::NamedTempFile::new().expect("file");
        volume.as_file().set_len(8 << 20).expect("size");
        let path = volume.path().to_str().expect("path");
        assert!(is_empty(path).await.expect("readable"));
        volume.as_file().write_all_at(sbd::MAGIC.as_bytes(), 0).expect("written");
        assert!(!is_empty(path).await.expect("readable") && !begins_with_zeros(path).await.expect("readable"));
        run("mkfs.ext4", &["-q", path]).await.expect("file system");
        assert!(!is_empty(path).await.expect("readable"));
        // Add a squashfs signature too, which makes the result of blkid ambiguous.
        volume.as_file().write_all_at(b"hsqs", 0).expect("written");
        volume.as_file().write_all_at(&[4], 28).expect("written");
        let refused = is_empty(path).await.expect_err("two file systems");
        assert!(format!("{refused:?}").contains("ambivalent result"), "{refused:?}");
        let refused = is_empty("/nonexistent/volume").await.expect_err("no device");
        assert!(format!("{refused:?}").contains("cannot read /nonexistent/volume"), "{refused:?}");
    }
}
