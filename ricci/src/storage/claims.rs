//! Finds the users of a disk that lsblk does not show: further disks of a btrfs or ZFS, external journals, mounts in
//! other namespaces, loop devices and programs.

use std::fs::{self, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use machine::atomic_files::off_loop;
use rustix::fs::OFlags;

use super::run;

/// The devices that the kernel holds, and the loop devices and processes that write to them.
///
/// Not for regular reports: while the test holds a device, nobody else can mount it.
pub(crate) async fn users(devices: &[PathBuf]) -> Vec<String> {
    let find = || {
        let devices = devices.to_vec();
        off_loop(move || devices.iter().flat_map(|device| users_of(device)).collect::<Vec<_>>())
    };
    if find().await.is_empty() {
        return Vec::new();
    }
    // The helpers of udev hold a device briefly after each change.
    let _ = run("udevadm", &["settle"]).await;
    find().await
}

fn users_of(device: &Path) -> Vec<String> {
    let Ok(path) = device.canonicalize() else { return Vec::new() };
    let mut users = writers(&|file| file == path);
    users.extend(loop_devices(&path));
    if users.is_empty() && is_held(&path) {
        users.push(device.display().to_string());
    }
    users
}

/// open(2): with `O_EXCL`, a block device that the system uses fails with `EBUSY`.
fn is_held(device: &Path) -> bool {
    let opened = OpenOptions::new().read(true).custom_flags(OFlags::EXCL.bits().cast_signed()).open(device);
    opened.is_err_and(|error| error.kind() == ErrorKind::ResourceBusy)
}

/// The entries of a folder; none if it cannot be read.
pub(super) fn entries(folder: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// The value in a file of sysfs or procfs.
pub(super) fn value(file: impl AsRef<Path>) -> Option<String> {
    fs::read_to_string(file).ok().map(|text| text.trim().to_owned())
}

/// The processes that have opened a wanted file for writing, such as a virtual machine. Monitoring tools only read.
pub(crate) fn writers(is_wanted: &dyn Fn(&Path) -> bool) -> Vec<String> {
    // proc(5): the mode of the link shows how the file was opened.
    let writes = |link: PathBuf| {
        fs::read_link(&link).is_ok_and(|file| is_wanted(&file))
            && link.symlink_metadata().is_ok_and(|link| link.permissions().mode() & 0o200 != 0)
    };
    let writer = |process: PathBuf| {
        let pid: u32 = process.file_name()?.to_str()?.parse().ok()?;
        if !entries(process.join("fd")).any(writes) {
            return None;
        }
        Some(format!("{} ({pid})", value(process.join("comm"))?))
    };
    entries("/proc").filter_map(writer).collect()
}

fn loop_devices(device: &Path) -> Vec<String> {
    let is_on_it =
        |block: &PathBuf| value(block.join("loop/backing_file")).is_some_and(|file| device == Path::new(&file));
    entries("/sys/block")
        .filter(is_on_it)
        .filter_map(|block| Some(format!("/dev/{}", block.file_name()?.display())))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_uses_a_disk_only_if_it_has_opened_it_for_writing() {
        let folder = tempfile::tempdir().unwrap();
        let disk = folder.path().join("disk");
        let writer = fs::File::create(&disk).unwrap();
        let own = format!("({})", std::process::id());
        let is_user = || users_of(&disk).iter().any(|user| user.ends_with(&own));
        assert!(is_user());
        let _reader = fs::File::open(&disk).unwrap();
        drop(writer);
        assert!(!is_user());
    }
}
