//! Creates, converts and enlarges volume groups and volumes, and sets up LVM for use by several nodes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use machine::atomic_files;
use management::setup::storage::{FileSystem, size_text};
use model::sentence;
use model::sentence::Sentence;

use super::{devices_file, disk, facts, is_installed, locks, refused, run};
use crate::http::problem::ApiError;

const LVM_CONF: &str = "/etc/lvm/lvm.conf";

/// `groups`: the volume groups that this node must see.
pub(super) async fn rescan(groups: &BTreeSet<String>) -> Result<Sentence, ApiError> {
    // Fails if there is no session.
    let _ = run("iscsiadm", &["-m", "session", "--rescan"]).await;
    run("udevadm", &["settle"]).await?;
    devices_file::add_groups(groups).await?;
    // LVM caches which disks are physical volumes, and does not notice one that another node has created.
    run("lvm", &["pvscan", "--cache"]).await?;
    // Without a system ID, every node may activate every volume group. Groups that exist are not affected.
    change_default("system_id_source", "none", "\"uname\"").await?;
    // A node without lvmlockd can see shared volume groups of other nodes.
    if is_installed("lvmlockd") && facts::groups().await?.usable.iter().any(|group| group.shared) {
        locks::keep_running().await?;
        change_default("use_lvmlockd", "=0", "1").await?;
    }
    Ok(sentence!("disks rescanned"))
}

/// Changes a setting of LVM, unless an administrator has set it.
async fn change_default(name: &str, default: &str, value: &str) -> Result<(), ApiError> {
    let read = run("lvm", &["lvmconfig", "--typeconfig", "full", &format!("global/{name}")]).await?;
    if !read.stdout.contains(default) {
        return Ok(());
    }
    let path = Path::new(LVM_CONF);
    let text = atomic_files::read(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
    atomic_files::write_atomic(path, with_setting(&text, name, value).as_bytes(), 0o644)?;
    tracing::info!("{name} set to {value} in {LVM_CONF}");
    Ok(())
}

/// Replaces the line of the setting, even if it is commented out, or appends one.
fn with_setting(text: &str, name: &str, value: &str) -> String {
    let is_setting = |line: &&str| {
        let line = line.trim_start_matches(['#', ' ', '\t']);
        line.strip_prefix(name).is_some_and(|rest| rest.trim_start().starts_with('='))
    };
    let setting = format!("{name} = {value}");
    match text.lines().find(is_setting) {
        Some(line) => text.replacen(line, &format!("\t{setting}"), 1),
        None => format!("{text}\nglobal {{\n\t{setting}\n}}\n"),
    }
}

/// Creates a volume group on a disk and returns the device of the disk.
pub(super) async fn create_group(id: &str, group: &str, kind: FileSystem, erase: bool) -> Result<PathBuf, ApiError> {
    let found = disk::find(id).await?;
    let device = found.device.display().to_string();
    let in_group = run("lvm", &["pvs", "--noheadings", "--options", "vg_name", &device]).await;
    if in_group.is_ok_and(|ended| ended.stdout.trim() == group) {
        return Ok(found.device);
    }
    disk::clear(&found, erase).await?;
    // Only the cluster may activate the group.
    let shared: &[&str] = if kind == FileSystem::Gfs2 { &["--shared"] } else { &[] };
    let words = ["vgcreate", "--yes", "--setautoactivation", "n", group, &device];
    run("lvm", &[&words, locks::options(kind), shared].concat()).await?;
    Ok(found.device)
}

/// The file system of a new volume.
pub(super) struct Format {
    pub(super) kind: FileSystem,
    /// For GFS2.
    pub(super) journals: usize,
    /// Multiple mount protection, for ext4.
    pub(super) mmp: bool,
}

pub(super) async fn create_volume(
    group: &str,
    volume: &str,
    size_mb: Option<u64>,
    Format { kind, journals, mmp }: Format,
) -> Result<(), ApiError> {
    let device = format!("/dev/{group}/{volume}");
    let lvm = async |words: &[&str]| run("lvm", &[words, locks::options(kind)].concat()).await;
    if kind == FileSystem::Gfs2 {
        lvm(&["vgchange", "--lock-start", group]).await?;
    }
    lvm(&["vgchange", "--activate", "y", group]).await?;
    if !Path::new(&device).exists() {
        let size = size_mb.map(|mb| format!("{mb}m"));
        let size = size.as_ref().map_or(["--extents", "100%FREE"], |size| ["--size", size.as_str()]);
        let words = ["lvcreate", "--yes", "--wipesignatures", "y", "--name", volume];
        lvm(&[&words[..], &size, &[group]].concat()).await?;
    }
    if disk::is_empty(&device).await? {
        match kind {
            FileSystem::Ext4 if mmp => disk::make_protected_ext4(&device).await?,
            FileSystem::Ext4 | FileSystem::Xfs => disk::make_local_file_system(&device, kind).await?,
            FileSystem::Gfs2 => locks::make_gfs2(&device, group, volume, journals).await?,
        }
    }
    lvm(&["vgchange", "--activate", "n", group]).await?;
    if kind == FileSystem::Gfs2 {
        lvm(&["vgchange", "--lock-stop", group]).await?;
    }
    Ok(())
}

/// Activates a volume group that belongs to this node, for `work` on it.
pub(super) async fn while_active<T>(
    group: &str,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    run("lvm", &["vgchange", "--activate", "y", group]).await?;
    let done = work.await;
    let deactivated = run("lvm", &["vgchange", "--activate", "n", group]).await;
    done.and_then(|done| deactivated.map(|_| done))
}

/// Enlarges a volume and its mounted file system.
pub(super) async fn grow(group: &str, volume: &str, size_mb: u64) -> Result<Sentence, ApiError> {
    let name = format!("{group}/{volume}");
    let groups = facts::groups().await?.usable;
    let there = groups
        .iter()
        .find(|one| one.name == group)
        .and_then(|group| group.volumes.iter().find(|one| one.name == volume && one.active));
    let there = there.ok_or_else(|| refused(&sentence!("the volume {name} is not active on this node", name)))?;
    let device = format!("/dev/{name}");
    let gfs2 = locks::gfs2_mount_point(&device).await;
    let kind = if gfs2.is_some() { FileSystem::Gfs2 } else { FileSystem::Ext4 };
    if there.size_bytes >> 20 < size_mb {
        let words = ["lvextend", "--yes", "--size", &format!("{size_mb}m"), &name];
        run("lvm", &[&words, locks::options(kind)].concat()).await?;
    }
    match gfs2 {
        Some(mount_point) => run("gfs2_grow", &[&mount_point]).await?,
        None => run("fsadm", &["--yes", "resize", &device]).await?,
    };
    Ok(sentence!("the size of {name} and its file system is now {size}", name, size = size_text(size_mb << 20)))
}

/// Follows "Changing a clvm/clustered VG to a shared VG" in lvmlockd(8).
pub(super) async fn convert(group: &str, shared: bool) -> Result<Sentence, ApiError> {
    let groups = facts::groups().await?;
    let converted = groups.usable.iter().find(|one| one.name == group);
    if converted.is_none() && groups.clustered.iter().all(|one| one != group) {
        return Err(refused(&sentence!("this node does not see the volume group {group}", group)));
    }
    if shared {
        locks::start().await?;
    }
    let change = async |words: &[&str]| run("lvm", &[&["vgchange", "--yes"], words, &[group]].concat()).await;
    if converted.is_none() {
        devices_file::add_clustered_group(group).await?;
        change(&["--lock-type", "none", "--lock-opt", "force"]).await?;
    }
    if converted.is_none_or(|group| !group.shared && group.system_id.is_empty()) {
        change(&["--setautoactivation", "n"]).await?;
        if shared {
            change(&[&["--lock-type", "dlm"], locks::options(FileSystem::Gfs2)].concat()).await?;
        } else {
            let id = run("lvm", &["systemid"]).await?.stdout;
            change(&["--systemid", id.rsplit(':').next().unwrap_or_default().trim()]).await?;
        }
    }
    Ok(sentence!("volume group {group} converted", group))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_of_lvm_is_changed_where_it_stands() {
        let packaged =
            "global {\n\t# Configuration option global/system_id_source.\n\t# system_id_source = \"none\"\n}\n";
        let set = "global {\n\t# Configuration option global/system_id_source.\n\tsystem_id_source = \"uname\"\n}\n";
        let with_system_id = |text| with_setting(text, "system_id_source", "\"uname\"");
        assert_eq!(with_system_id(packaged), set);
        assert!(with_system_id("").contains("global {\n\tsystem_id_source = \"uname\"\n}"));
    }
}
