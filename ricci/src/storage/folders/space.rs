//! Takes, enlarges and frees the space of a replicated folder, and runs DRBD on it. The file in /etc/drbd.d is the only
//! record of a folder; `packaging/drbd/folder_space` reads it at boot.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use machine::atomic_files::{self, FileError};
use management::setup::folders::contents::{BLANK, SUPERBLOCK};
use management::setup::folders::{self, BackingSpace, FILES, Space};
use management::setup::storage::drbd::{self, Definition};
use management::setup::storage::size_text;
use model::sentence;
use model::sentence::Sentence;

use crate::host::programs::free_bytes;
use crate::http::problem::ApiError;
use crate::storage::{disk, end_of, facts, refused, run, run_systemctl};

const HELPER: &str = "/usr/libexec/ricci/folder_space";
/// The magic numbers of ext4 and xfs, which preallocate and write a file in place.
const SUITABLE: [u32; 2] = [0xEF53, 0x5846_5342];

/// A folder of this node.
pub(crate) struct Folder {
    pub(crate) mountpoint: String,
    space: Space,
}

fn definition_file(name: &str) -> Result<PathBuf, ApiError> {
    let path = drbd::is_name(name).then(|| Path::new(crate::storage::drbd::FOLDER).join(format!("{name}.res")));
    path.ok_or_else(|| ApiError::bad_request("invalid name of a resource, host or disk"))
}

async fn read(name: &str) -> Result<Option<Folder>, ApiError> {
    let text = String::from_utf8_lossy(&atomic_files::read(&definition_file(name)?)?.unwrap_or_default()).into_owned();
    let Some(mountpoint) = folders::mountpoint_of(&text) else { return Ok(None) };
    let space = Space::of_device(name, run("drbdadm", &["sh-ll-dev", name]).await?.stdout.trim());
    Ok(space.map(|space| Folder { mountpoint: mountpoint.to_owned(), space }))
}

pub(crate) async fn find(name: &str) -> Result<Folder, ApiError> {
    read(name).await?.ok_or_else(|| refused(&sentence!("this node has no replicated folder {name}", name)))
}

pub(crate) fn file_room_bytes() -> Option<u64> {
    let about = Path::new(FILES).ancestors().find_map(|path| rustix::fs::statfs(path).ok())?;
    u32::try_from(about.f_type).is_ok_and(|kind| SUITABLE.contains(&kind)).then(|| free_bytes(Path::new(FILES)))
}

/// The sizes are 0 if the space is gone.
pub(crate) async fn backing(name: &str) -> Result<Option<BackingSpace>, ApiError> {
    let Some(Folder { mountpoint, space }) = read(name).await? else { return Ok(None) };
    let Some((group, volume)) = space.volume(name) else {
        let path = Space::file(name);
        let room_bytes = free_bytes(Path::new(FILES));
        return Ok(Some(BackingSpace {
            mountpoint,
            size_bytes: std::fs::metadata(&path).map_or(0, |it| it.len()),
            path,
            room_bytes,
        }));
    };
    let group = facts::groups().await?.usable.into_iter().find(|it| it.name == group);
    let size_bytes = group.iter().flat_map(|it| &it.volumes).find(|it| it.name == volume).map_or(0, |it| it.size_bytes);
    Ok(Some(BackingSpace {
        mountpoint,
        path: space.device(name),
        size_bytes,
        room_bytes: group.map_or(0, |it| it.free_bytes),
    }))
}

async fn helper(action: &str, name: &str) -> Result<(), ApiError> {
    run("env", &[HELPER, action, name]).await.map(drop)
}

/// `text`: the file for DRBD.
pub(crate) async fn create(
    definition: &Definition,
    text: &str,
    space: &Space,
    size_mb: u64,
) -> Result<Sentence, ApiError> {
    let name = definition.resource.as_str();
    let device = space.device(&definition.resource);
    let path = definition_file(name)?;
    if definition.hosts.iter().all(|host| host.hostname != facts::hostname() || host.disk != device) {
        return Err(refused(&sentence!(
            "the DRBD resource {name} does not use the disk {id} on this node",
            name,
            id = device
        )));
    }
    let present = atomic_files::read(&path)?;
    let taken = if *space == Space::File { Space::file(name) } else { device };
    // A task of release 0.4.0 can be retried.
    let differs =
        |present: &Vec<u8>| present != text.as_bytes() && present != text.replace("c-max-rate 2G; ", "").as_bytes();
    let has_volume = match space.volume(name).filter(|_| present.is_none()) {
        Some((group, volume)) => end_of("lvm", &["lvs", &format!("{group}/{volume}")]).await?.is_success(),
        None => false,
    };
    if present.as_ref().map_or_else(|| has_volume || Path::new(&taken).exists(), differs) {
        let path = if present.is_some() { path.display().to_string() } else { taken };
        return Err(refused(&sentence!("the file {path} already exists; choose another name", path)));
    }
    // drbdadm chooses the format of the metadata by the version of the loaded module.
    run("modprobe", &["drbd"]).await?;
    atomic_files::write_atomic(&path, text.as_bytes(), 0o600)?;
    if let Err(error) = run("drbdadm", &["sh-ll-dev", name]).await {
        // One invalid file makes drbdadm fail for all resources.
        atomic_files::remove(&path)?;
        return Err(error);
    }
    if !end_of("drbdsetup", &["status", name]).await?.is_success() {
        // New metadata would make DRBD overwrite what an earlier attempt has left, and a service may have used.
        let is_new = present.is_none() || !super::data::contents(name).await?.state.has_files();
        take(name, space, size_mb).await?;
        helper("attach", name).await?;
        run("udevadm", &["settle"]).await?;
        if is_new {
            mark_blank(space.device(name)).await?;
            run("drbdadm", &["create-md", "--force", name]).await?;
        }
    }
    run_systemctl(&["enable", "--now", &format!("drbd@{name}.target")]).await?;
    Ok(sentence!("DRBD resource {name} started", name))
}

/// Tells a folder that never had a file system from one whose superblock is damaged.
async fn mark_blank(device: String) -> Result<(), ApiError> {
    let path = PathBuf::from(device);
    let mut block = BLANK.to_vec();
    block.resize(SUPERBLOCK.len(), 0);
    let written = atomic_files::off_loop(move || {
        let write = |file: File| file.write_all_at(&block, SUPERBLOCK.start as u64).and_then(|()| file.sync_all());
        File::options().write(true).open(&path).and_then(write).map_err(|source| FileError {
            doing: "write",
            path,
            source,
        })
    });
    written.await?;
    run("udevadm", &["settle"]).await.map(drop)
}

async fn take(name: &str, space: &Space, size_mb: u64) -> Result<(), ApiError> {
    let Some((group, volume)) = space.volume(name) else { return allocate(name, size_mb).await };
    let groups = facts::groups().await?.usable;
    let present = groups.iter().find(|it| it.name == group);
    if let (Space::Disk { id, erase }, None) = (space, present) {
        let found = disk::find(id).await?;
        disk::clear(&found, *erase).await?;
        run("lvm", &["vgcreate", "--yes", &group, &found.device.display().to_string()]).await?;
    }
    if !present.is_some_and(|group| group.volumes.iter().any(|it| it.name == volume)) {
        let size = format!("{size_mb}m");
        run("lvm", &["lvcreate", "--yes", "--wipesignatures", "y", "--name", &volume, "--size", &size, &group]).await?;
    }
    Ok(())
}

async fn allocate(name: &str, size_mb: u64) -> Result<(), ApiError> {
    atomic_files::create_folder(Path::new(FILES), 0o700)?;
    run("fallocate", &["--length", &format!("{size_mb}MiB"), &Space::file(name)]).await?;
    run("sync", &[&Space::file(name), FILES]).await.map(drop)
}

pub(crate) async fn enlarge(name: &str, size_mb: u64) -> Result<Sentence, ApiError> {
    let space = find(name).await?.space;
    let size_bytes = backing(name).await?.map_or(0, |it| it.size_bytes);
    let device = space.device(name);
    if space == Space::File {
        allocate(name, size_mb).await?;
        run("losetup", &["--set-capacity", &device]).await?;
    } else if size_bytes < size_mb << 20 {
        run("lvm", &["lvextend", "--yes", "--size", &format!("{size_mb}m"), &device]).await?;
    }
    Ok(sentence!("the size of the replica is now {size}", size = size_text(size_mb << 20)))
}

/// Also removes what an interrupted `create` has left.
pub(super) async fn destroy(name: &str) -> Result<(), ApiError> {
    let Some(Folder { space, .. }) = read(name).await? else { return Ok(()) };
    // Fails while the device is in use.
    run("drbdsetup", &["down", name]).await?;
    run_systemctl(&["disable", "--now", &format!("drbd@{name}.target")]).await?;
    run_systemctl(&["stop", &format!("drbd@{name}.service")]).await?;
    helper("detach", name).await?;
    let groups = facts::groups().await?.usable;
    match space.volume(name).map(|(group, volume)| (groups.iter().find(|it| it.name == group), volume)) {
        None => drop(atomic_files::remove(Path::new(&Space::file(name)))?),
        Some((None, _)) => {}
        Some((Some(group), volume)) => {
            if group.volumes.iter().any(|it| it.name == volume) {
                run("udevadm", &["settle"]).await?;
                run("lvm", &["lvremove", "--yes", &space.device(name)]).await?;
            }
            if group.name == Space::own_group(name) && group.volumes.iter().all(|it| it.name == volume) {
                release_disks(&group.name).await?;
            }
        }
    }
    atomic_files::remove(&definition_file(name)?)?;
    Ok(())
}

async fn release_disks(group: &str) -> Result<(), ApiError> {
    let disks = run("lvm", &["vgs", "--noheadings", "--options", "pv_name", group]).await?.stdout;
    run("lvm", &["vgremove", "--yes", group]).await?;
    run("lvm", &[vec!["pvremove", "--yes"], disks.split_whitespace().collect()].concat()).await?;
    run("udevadm", &["settle"]).await.map(drop)
}
