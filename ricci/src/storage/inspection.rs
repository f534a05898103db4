//! Inspects the disk and the mount point of a new file system on this node. Changes nothing.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use machine::atomic_files::off_loop;
use machine::systemd;
use management::setup::storage::{Inspection, InspectionRequest, MountPoint};
use model::control_socket::{Reply, SocketRequest};
use model::ids::Time;

use super::facts::LocalDisk;
use super::{claims, disk, end_of, multipath, run, run_systemctl};
use crate::app::App;
use crate::clock::now_ms;
use crate::http::problem::ApiError;

const STATUS_WAIT: std::time::Duration = std::time::Duration::from_secs(5);
/// How fstab(5) names a device, and where udev links such names.
const TAGS: [(&str, &str); 5] = [
    ("UUID=", "/dev/disk/by-uuid"),
    ("LABEL=", "/dev/disk/by-label"),
    ("PARTUUID=", "/dev/disk/by-partuuid"),
    ("PARTLABEL=", "/dev/disk/by-partlabel"),
    ("ID=", "/dev/disk/by-id"),
];

pub(crate) async fn inspect(app: &App, subjects: InspectionRequest) -> Result<Inspection, ApiError> {
    let InspectionRequest { disk: id, mountpoint, units } = subjects;
    if !mountpoint.starts_with('/') {
        return Err(ApiError::bad_request(format!("the mount point {mountpoint} is not an absolute path")));
    }
    let found = disk::find(&id).await?;
    let device = found.device.display().to_string();
    let mut inspection = Inspection {
        mountpoint: examine(&mountpoint).await?,
        copies_files: true,
        mount_unit: mount_unit(&mountpoint).await,
        marked_mounted: marked_mounted(&found).await,
        users: claims::users(&found.claimable()).await,
        multipath_queues: found.is_multipath() && multipath::queues(&found.disk.name).await,
        filtered: is_filtered(&device).await,
        system_id: system_id().await,
        units_at_boot: Box::pin(systemd::unsuitable(&units))
            .await
            .at_boot
            .into_iter()
            .map(|(_, start)| start.enabled)
            .collect(),
        fencing_untested: is_fencing_untested(app).await,
        ..off_loop(move || read_files(&found)).await
    };
    inspection.clock_ms = now_ms();
    Ok(inspection)
}

/// Everything that uses a disk now or at the next boot, as far as this node can see.
pub(super) async fn all_users(found: LocalDisk) -> Vec<String> {
    let mut users = found.disk.users.clone();
    users.extend(claims::users(&found.claimable()).await);
    users.extend(marked_mounted(&found).await.map(|device| format!("{device} (marked as mounted)")));
    users
        .extend(off_loop(move || read_files(&found)).await.fstab_source.map(|source| format!("/etc/fstab ({source})")));
    users
}

fn read_files(found: &LocalDisk) -> Inspection {
    let devices: Vec<PathBuf> = found.devices().filter_map(|device| device.canonicalize().ok()).collect();
    let block = found
        .device
        .canonicalize()
        .ok()
        .and_then(|device| Path::new("/sys/class/block").join(device.file_name()?).canonicalize().ok());
    let fstab = fs::read("/etc/fstab").unwrap_or_default();
    let is_ours = |source: &&str| device_path(source).canonicalize().is_ok_and(|device| devices.contains(&device));
    Inspection {
        sector_bytes: block.as_ref().and_then(|block| number(&block.join("queue/logical_block_size"))).unwrap_or(0),
        iscsi_timeout_s: block.as_deref().and_then(iscsi_timeout_s),
        fstab_source: sources(&String::from_utf8_lossy(&fstab)).find(is_ours).map(str::to_owned),
        ..Inspection::default()
    }
}

fn number(path: &Path) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// In sysfs, an iSCSI disk is below its session. A multipath device is not; multipathd sets its own timeout.
fn iscsi_timeout_s(block: &Path) -> Option<u64> {
    block
        .ancestors()
        .find_map(|above| number(&above.join("iscsi_session").join(above.file_name()?).join("recovery_tmo")))
}

/// The first field of each entry.
fn sources(fstab: &str) -> impl Iterator<Item = &str> {
    fstab.lines().filter_map(|line| line.split_whitespace().next()).filter(|source| !source.starts_with('#'))
}

fn device_path(source: &str) -> PathBuf {
    let link = |(tag, folder): &(&str, &str)| {
        let name = source.strip_prefix(tag)?.trim_matches(['"', '\'']);
        Some(Path::new(folder).join(name.replace("\\040", "\\x20").replace('/', "\\x2f")))
    };
    TAGS.iter().find_map(link).unwrap_or_else(|| source.into())
}

async fn examine(mountpoint: &str) -> Result<MountPoint, ApiError> {
    // Checked first, because reading a dead network mount blocks.
    let path = mountpoint.trim_end_matches('/').to_owned();
    if end_of("findmnt", &["--nocanonicalize", "--mountpoint", &path]).await?.is_success() {
        return Ok(MountPoint::Mounted);
    }
    let content = off_loop(move || content(Path::new(&path))).await;
    content.map_err(|error| disk::unreadable(mountpoint, &error))
}

fn content(path: &Path) -> std::io::Result<MountPoint> {
    match fs::symlink_metadata(path) {
        Ok(file) if !file.is_dir() => Ok(MountPoint::NotADirectory),
        Ok(_) if fs::read_dir(path)?.next().is_some() => Ok(MountPoint::HasFiles),
        Ok(_) => Ok(MountPoint::Empty),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(MountPoint::Empty),
        Err(error) if error.kind() == ErrorKind::NotADirectory => Ok(MountPoint::NotADirectory),
        Err(error) => Err(error),
    }
}

/// Only a unit with a file counts: systemd also keeps one for every past or present mount.
async fn mount_unit(mountpoint: &str) -> Option<String> {
    let name = run("systemd-escape", &["--path", mountpoint]).await.ok()?.stdout;
    let [mount, automount] = ["mount", "automount"].map(|kind| format!("{}.{kind}", name.trim()));
    let words = ["show", "--property=Id,FragmentPath,SourcePath", "--", &mount, &automount];
    let shown = run_systemctl(&words).await.ok()?.stdout;
    shown.split("\n\n").find_map(|unit| {
        let value = |name: &str| unit.lines().find_map(|line| line.strip_prefix(name)).filter(|it| !it.is_empty());
        // A unit with a source was generated from /etc/fstab, which has a check of its own.
        value("FragmentPath=").filter(|_| value("SourcePath=").is_none()).and(value("Id=")).map(str::to_owned)
    })
}

/// ext4 and xfs mark their journal as unfinished from the mount until the unmount.
async fn marked_mounted(found: &LocalDisk) -> Option<String> {
    for device in found.devices().map(|device| device.display().to_string()) {
        let output = async |program, option| end_of(program, &[option, &device]).await.map(|ended| ended.stdout);
        let Ok(signature) = output("blkid", "--probe").await else { continue };
        let is_marked = if signature.contains(" TYPE=\"ext") {
            output("dumpe2fs", "-h").await.is_ok_and(|text| text.contains("needs_recovery"))
        } else if signature.contains(" TYPE=\"xfs\"") {
            output("xfs_logprint", "-t").await.is_ok_and(|text| text.contains("<DIRTY>"))
        } else {
            false
        };
        if is_marked {
            return Some(device);
        }
    }
    None
}

async fn is_filtered(device: &str) -> bool {
    let ended = end_of("lvm", &["pvs", "--foreign", "--shared", "--nolocking", "--nohints", device]).await;
    ended.is_ok_and(|ended| ended.stderr.contains("rejected by filter config"))
}

async fn system_id() -> Option<String> {
    let source = run("lvm", &["lvmconfig", "--typeconfig", "full", "global/system_id_source"]).await.ok()?;
    if source.stdout.contains("none") {
        return None;
    }
    let id = run("lvm", &["systemid"]).await.ok()?.stdout;
    Some(id.split_once(':')?.1.trim().to_owned())
}

/// False while rgmanager is not running, and for a node that has no other to fence it.
async fn is_fencing_untested(app: &App) -> bool {
    let Ok(Reply::Status { status }) = app.rgmanager.ask(&SocketRequest::Status, STATUS_WAIT).await else {
        return false;
    };
    let now = Time(now_ms());
    let mut own = status.nodes.iter().filter(|node| node.local && status.nodes.len() > 1);
    own.any(|node| node.fence_proofs.iter().all(|proof| proof.believed_until().is_none_or(|until| until < now)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_of_fstab_lead_to_the_links_of_udev() {
        let fstab = "# /dev/x /y\r\n\n  UUID=\"1a\" / ext4\r\nLABEL=my\\040/data /d xfs\n/dev/sda2\tnone swap\n";
        let paths: Vec<_> = sources(fstab).map(device_path).collect();
        assert_eq!(
            paths,
            ["/dev/disk/by-uuid/1a", "/dev/disk/by-label/my\\x20\\x2fdata", "/dev/sda2"].map(PathBuf::from)
        );
    }

    #[test]
    fn mount_point_is_an_empty_or_missing_directory() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        fs::create_dir(at("empty")).unwrap();
        fs::write(at("file"), "").unwrap();
        std::os::unix::fs::symlink("empty", at("link")).unwrap();
        for (name, expected) in [
            ("empty", MountPoint::Empty),
            ("new/deep", MountPoint::Empty),
            ("", MountPoint::HasFiles),
            ("file", MountPoint::NotADirectory),
            ("file/below", MountPoint::NotADirectory),
            ("link", MountPoint::NotADirectory),
        ] {
            assert_eq!(content(&at(name)).unwrap(), expected, "{name}");
        }
    }
}
