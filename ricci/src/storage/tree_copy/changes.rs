//! Finds the files that rsync would wrongly skip. A program can restore the modification time of a file, but not its
//! ctime. Writes through a memory mapping change neither, so a file that is open for writing always counts as changed.

use std::collections::HashMap;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use anyhow::Result;
use machine::{atomic_files, open_files};
use node::folders::mount_points;
use rustix::fs::OFlags;
use sha2::{Digest as _, Sha256};

const SECOND_NS: i64 = 1_000_000_000;
/// Two changes within one tick of the kernel get the same ctime.
const TICK_NS: i64 = 20_000_000;
const BLOCK_BYTES: usize = 64 << 10;

/// A path with its inode. Files keep their ctime when their directory is renamed.
type Key = [u8; 16];
/// The ctime of each file, in nanoseconds.
pub(super) type Versions = HashMap<Key, i64>;

fn key(path: &Path, about: &Metadata) -> Key {
    let digest =
        Sha256::new().chain_update(about.ino().to_le_bytes()).chain_update(path.as_os_str().as_bytes()).finalize();
    std::array::from_fn(|place| digest[place])
}

fn ctime_ns(about: &Metadata) -> i64 {
    about.ctime().saturating_mul(SECOND_NS).saturating_add(about.ctime_nsec())
}

pub(super) fn encode(versions: &Versions) -> Vec<u8> {
    versions.iter().flat_map(|(key, ctime)| key.iter().copied().chain(ctime.to_le_bytes())).collect()
}

pub(super) fn decode(bytes: &[u8]) -> Versions {
    let (entries, _) = bytes.as_chunks::<{ size_of::<Key>() + size_of::<i64>() }>();
    entries.iter().filter_map(|entry| Some((*entry.first_chunk()?, i64::from_le_bytes(*entry.last_chunk()?)))).collect()
}

/// A directory at one moment.
#[derive(Default)]
pub(super) struct Scan {
    pub(super) versions: Versions,
    /// The sizes of the regular files.
    pub(super) bytes: u64,
    /// A mount or a subvolume with files, which the copy leaves out.
    pub(super) foreign: Option<PathBuf>,
    /// The regular files, with their device and inode.
    inodes: Vec<(Key, (u64, u64))>,
    began_ns: i64,
}

impl Scan {
    pub(super) fn of(root: &Path) -> Result<Self> {
        let mut scan = Self { began_ns: UNIX_EPOCH.elapsed()?.as_nanos().try_into()?, ..Self::default() };
        let device = fs::metadata(root).ok().map(|about| about.dev());
        atomic_files::walk(root, &mut |path, about| {
            let key = key(path, about);
            scan.versions.insert(key, ctime_ns(about));
            if about.is_file() {
                scan.bytes = scan.bytes.saturating_add(about.len());
                scan.inodes.push((key, (about.dev(), about.ino())));
            } else if about.is_dir() && Some(about.dev()) != device && mount_points::has_files(&root.join(path)) {
                scan.foreign = Some(root.join(path));
            }
            Ok(())
        })?;
        Ok(scan)
    }

    /// The files that get another ctime with any change from now on.
    pub(super) fn settled(&self) -> Versions {
        let written = open_files::written();
        let closed = self.inodes.iter().filter(|(_, inode)| !written.contains(inode));
        let is_old = |ctime: i64| self.began_ns - ctime > if ctime % SECOND_NS == 0 { 2 * SECOND_NS } else { TICK_NS };
        closed
            .filter_map(|(key, _)| Some((*key, *self.versions.get(key)?)))
            .filter(|(_, ctime)| is_old(*ctime))
            .collect()
    }
}

/// Updates or deletes each file of `target` that `copied` does not vouch for. Returns the size of those that remain.
pub(super) fn correct(source: &Path, target: &Path, now: &Scan, copied: &Versions) -> Result<u64> {
    let mut kept_bytes: u64 = 0;
    atomic_files::walk(target, &mut |path, own| {
        if !own.is_file() {
            return Ok(());
        }
        let from = source.join(path);
        let to = target.join(path);
        // A path that the scan lacks may lead through a symbolic link.
        let original =
            fs::symlink_metadata(&from).ok().filter(Metadata::is_file).map(|about| (key(path, &about), about));
        match original.filter(|(key, _)| now.versions.contains_key(key)) {
            Some((key, about)) if copied.get(&key) == Some(&ctime_ns(&about)) => {}
            Some((_, about)) if own.nlink() == 1 && patch((&from, &about), (&to, own)).is_ok() => {}
            _ => return fs::remove_file(to),
        }
        kept_bytes = kept_bytes.saturating_add(own.len());
        Ok(())
    })?;
    Ok(kept_bytes)
}

/// Fails if the file was replaced since it was found.
fn open((path, found): (&Path, &Metadata), writes: bool) -> io::Result<File> {
    let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
    let file = OpenOptions::new().read(true).write(writes).custom_flags(flags).open(path)?;
    let about = file.metadata()?;
    if (about.dev(), about.ino()) == (found.dev(), found.ino()) {
        Ok(file)
    } else {
        Err(io::ErrorKind::NotFound.into())
    }
}

/// Writes only the blocks that differ, because each write goes over the network. Before 3.2.4, rsync can damage a
/// sparse file when it does that.
fn patch(original: (&Path, &Metadata), copy: (&Path, &Metadata)) -> io::Result<()> {
    let from = open(original, false)?;
    let to = open(copy, true)?;
    let length = original.1.len();
    to.set_len(length)?;
    let mut wanted = vec![0; BLOCK_BYTES];
    let mut present = vec![0; BLOCK_BYTES];
    for at in (0..length).step_by(BLOCK_BYTES) {
        let size = usize::try_from(length - at).map_or(BLOCK_BYTES, |rest| rest.min(BLOCK_BYTES));
        from.read_exact_at(&mut wanted[..size], at)?;
        to.read_exact_at(&mut present[..size], at)?;
        if wanted[..size] != present[..size] {
            to.write_all_at(&wanted[..size], at)?;
        }
    }
    to.set_modified(original.1.modified()?)
}
