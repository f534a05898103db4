//! Which files the processes of this node use, from /proc. No query waits for the server of a network file system.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Statx, StatxFlags, makedev, statx};

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn processes() -> impl Iterator<Item = (u32, PathBuf)> {
    entries(Path::new("/proc")).filter_map(|path| Some((path.file_name()?.to_str()?.parse().ok()?, path)))
}

fn status(path: &Path) -> Option<Statx> {
    statx(CWD, path, AtFlags::STATX_DONT_SYNC, StatxFlags::INO | StatxFlags::MNT_ID).ok()
}

/// The links to the open files of a process, and to the mapped ones whose line in `maps` is wanted.
fn links(process: &Path, is_wanted: &dyn Fn(&str) -> bool) -> Vec<PathBuf> {
    let maps = fs::read(process.join("maps")).unwrap_or_default();
    let link = |line: &str| {
        let (from, to) = line.split(' ').next()?.split_once('-')?;
        Some(process.join(format!("map_files/{}-{}", from.trim_start_matches('0'), to.trim_start_matches('0'))))
    };
    let maps = String::from_utf8_lossy(&maps);
    entries(&process.join("fd")).chain(maps.lines().filter(|line| is_wanted(line)).filter_map(link)).collect()
}

/// The links to the files that a process has open or mapped for writing.
fn written_links(process: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let is_shared = |line: &str| line.split(' ').nth(1).is_some_and(|mode| mode.ends_with('s'));
    // proc(5): the mode of the link shows how the file was opened.
    let writes = |link: &PathBuf| link.symlink_metadata().is_ok_and(|link| link.permissions().mode() & 0o200 != 0);
    links(process, &is_shared).into_iter().filter(writes)
}

/// The paths of the files that a process has open or mapped for writing.
pub fn written_by(pid: u32) -> Vec<PathBuf> {
    written_links(Path::new(&format!("/proc/{pid}"))).flat_map(fs::read_link).collect()
}

/// The device and inode of each file that is open or mapped for writing, also in containers.
pub fn written() -> BTreeSet<(u64, u64)> {
    let files = processes().flat_map(|(_, process)| written_links(&process)).filter_map(|link| status(&link));
    files.map(|file| (makedev(file.stx_dev_major, file.stx_dev_minor), file.stx_ino)).collect()
}

/// The processes whose working directory is in this one, as `NAME (PID)`. They follow it when it is renamed.
pub fn working_in(directory: &Path) -> Vec<String> {
    let describe = |(pid, process): (u32, PathBuf)| {
        if !fs::read_link(process.join("cwd")).ok()?.starts_with(directory) {
            return None;
        }
        Some(format!("{} ({pid})", fs::read_to_string(process.join("comm")).ok()?.trim_end().escape_debug()))
    };
    processes().filter_map(describe).collect()
}

/// The IDs of the mounts at and below a directory.
fn mounts_below(directory: &Path) -> BTreeSet<u64> {
    let id = |line: &str| {
        let id = line.split(' ').next()?;
        let place = line.split(' ').nth(4)?;
        id.parse().ok().filter(|_| Path::new(place).starts_with(directory))
    };
    String::from_utf8_lossy(&fs::read("/proc/self/mountinfo").unwrap_or_default()).lines().filter_map(id).collect()
}

/// The processes that keep the mount at this directory busy, with their names. None if nothing is mounted there.
pub fn holders(directory: &Path) -> Vec<(u32, String)> {
    let mount =
        |path: &Path| status(path).map(|file| (file.stx_mnt_id, makedev(file.stx_dev_major, file.stx_dev_minor)));
    let Ok(directory) = directory.canonicalize() else { return Vec::new() };
    let (Some(own), Some(above)) = (mount(&directory), directory.parent().and_then(mount)) else { return Vec::new() };
    let prefix = format!(" {}/", directory.display());
    let below = mounts_below(&directory);
    // In the mount namespace of a sandboxed unit, the same mount has another ID.
    let is_ours =
        |(id, device): (u64, u64)| id == own.0 || below.contains(&id) || (device == own.1 && device != above.1);
    let is_inside = |link: PathBuf| {
        fs::read_link(&link).is_ok_and(|file| file.starts_with(&directory)) && mount(&link).is_some_and(is_ours)
    };
    let holder = |(pid, process): (u32, PathBuf)| {
        let places = ["cwd", "root"].map(|name| process.join(name));
        if !places.into_iter().chain(links(&process, &|line| line.contains(&prefix))).any(is_inside) {
            return None;
        }
        Some((pid, String::from_utf8_lossy(&fs::read(process.join("comm")).ok()?).trim_end().to_owned()))
    };
    if own.0 == above.0 { Vec::new() } else { processes().filter_map(holder).collect() }
}
