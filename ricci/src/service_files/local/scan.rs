//! Lists the files below some paths. While nothing changes, a scan costs one `lstat` for each file.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use model::conf::services::service_files::{FileSet, is_plain};
use model::sentence;
use node::service_files::accounts::Accounts;
use node::service_files::replace::{self, FolderEntry};
use node::service_files::version::{BYTES_MAX, Content, Digest, FILES_MAX, FileEntry, Tree, is_leftover, too_large};
use node::service_files::{Result, cannot_read, is_changing};
use rustix::fs::{Dir, Stat};
use rustix::io::Errno;

use super::normalize::{ContentSummary, NodeNames};

/// A second write this soon after the first can leave the same time on the file.
const RECENT_S: u64 = 2;
/// Each level keeps two files open.
const DEPTH_MAX: usize = 64;

/// Inode, size and time of the last change; `None`: the path does not exist.
type Stamp = Option<[i128; 4]>;

fn stamp(stat: &Stat) -> Stamp {
    Some([stat.st_ino.into(), stat.st_size.into(), stat.st_ctime.into(), stat.st_ctime_nsec.into()])
}

/// Remembers its last scan.
#[derive(Debug)]
pub struct Scanner {
    root: PathBuf,
    files: FileSet,
    tree: Arc<Tree>,
    stamps: BTreeMap<CString, Stamp>,
}

struct TreeWalk<'a> {
    last: &'a Scanner,
    files: &'a FileSet,
    accounts: Accounts,
    tree: Tree,
    stamps: BTreeMap<CString, Stamp>,
    count: usize,
    bytes: u64,
}

impl Default for Scanner {
    fn default() -> Self {
        Self::below(Path::new("/"))
    }
}

impl Scanner {
    pub(super) fn below(root: &Path) -> Self {
        Self { root: root.to_owned(), files: FileSet::default(), tree: Arc::default(), stamps: BTreeMap::new() }
    }

    fn full(&self, path: &str) -> CString {
        CString::new(format!("{}{path}", self.root.display())).unwrap_or_default()
    }

    pub fn scan(&mut self, files: &FileSet) -> Result<Arc<Tree>> {
        let is_same =
            |(path, known): (&CString, &Stamp)| rustix::fs::lstat(path).ok().and_then(|it| stamp(&it)) == *known;
        if self.files == *files && self.stamps.iter().all(is_same) {
            return Ok(Arc::clone(&self.tree));
        }
        let (accounts, tree, stamps) = Default::default();
        let mut walk = TreeWalk { last: self, files, accounts, tree, stamps, count: 0, bytes: 0 };
        for path in &files.paths {
            match replace::parent(&self.root, path, false) {
                Ok(folder) => walk.visit(&FolderEntry { folder: &folder, path })?,
                Err(Errno::NOENT) => drop(walk.stamps.insert(self.full(path), None)),
                Err(Errno::NOTDIR | Errno::LOOP) => {
                    return Err(sentence!("the path {path} leads through a symbolic link; enter the real path", path));
                }
                Err(error) => return Err(cannot_read(path, error)),
            }
        }
        let TreeWalk { tree, stamps, .. } = walk;
        if *self.tree != tree {
            self.tree = Arc::new(tree);
        }
        self.files = files.clone();
        self.stamps = stamps;
        Ok(Arc::clone(&self.tree))
    }

    /// When a file of the last scan was last changed, or one of the paths `edited` was deleted. Folders do not count,
    /// because editors change them. `None`: unknown.
    pub(super) fn last_change(&self, edited: &[String]) -> Option<SystemTime> {
        let files = self.tree.iter().filter(|(_, entry)| !entry.is_folder()).map(|(path, _)| path.as_str());
        let deleted = edited.iter().filter(|path| !self.tree.contains_key(*path));
        let folders = deleted.filter_map(|path| Some(path.rsplit_once('/')?.0));
        let mut last = SystemTime::UNIX_EPOCH;
        for path in files.chain(folders) {
            let full = self.full(path);
            let known = self.stamps.get(&full).copied().flatten();
            let exact = if known == Some([0; 4]) { stamp(&rustix::fs::lstat(&full).ok()?) } else { known };
            let Some([_, _, seconds, nanoseconds]) = exact else { continue };
            let since = Duration::new(u64::try_from(seconds).ok()?, u32::try_from(nanoseconds).ok()?);
            last = last.max(SystemTime::UNIX_EPOCH + since);
        }
        Some(last)
    }

    /// The contents of a file as the last scan found it.
    pub fn read(&self, path: &str, digest: &Digest) -> Result<Vec<u8>> {
        let bytes = replace::read(&self.root, path)?;
        if Digest::of(&bytes) == *digest { Ok(bytes) } else { Err(is_changing(path)) }
    }

    /// Of a path of the last scan.
    pub fn meaning(&self, path: &str, names: &NodeNames) -> Result<ContentSummary> {
        meaning_of(path, self.tree.get(path), names, |digest| self.read(path, digest))
    }
}

pub(super) fn meaning_of(
    path: &str,
    entry: Option<&FileEntry>,
    names: &NodeNames,
    read: impl FnOnce(&Digest) -> Result<Vec<u8>>,
) -> Result<ContentSummary> {
    // certbot notes the host that has created an account, and renews nothing without that file.
    let names = if path.starts_with("/etc/letsencrypt/") { &NodeNames::default() } else { names };
    Ok(match entry.map(|entry| &entry.content) {
        None | Some(Content::Folder) => ContentSummary::default(),
        Some(Content::Link(target)) => ContentSummary::of("", format!("link:{target}").as_bytes(), names),
        Some(Content::File { digest, .. }) => ContentSummary::of(path, &read(digest)?, names),
    })
}

impl TreeWalk<'_> {
    fn visit(&mut self, place: &FolderEntry<'_>) -> Result<()> {
        let path = place.path;
        let full = self.last.full(place.path);
        if !self.files.covers(path) || self.tree.contains_key(path) {
            return Ok(());
        }
        let Some(stat) = place.stat()? else {
            self.stamps.insert(full, None);
            return Ok(());
        };
        let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let is_recent = u64::try_from(stat.st_ctime).is_ok_and(|at| at.abs_diff(now_s) <= RECENT_S);
        let entry = match self.last.stamps.get(&full) == Some(&stamp(&stat)) {
            true => self.last.tree.get(path).cloned(),
            false => match place.entry(&stat, &mut self.accounts) {
                // A temporary file can vanish during the scan.
                Err(_) if place.stat()?.is_none() => None,
                found => found?,
            },
        };
        // No file has the stamp of zeros, so the next scan reads it again.
        self.stamps.insert(full, if is_recent { Some([0; 4]) } else { stamp(&stat) });
        let Some(entry) = entry else { return Ok(()) };
        let is_folder = entry.is_folder();
        self.count += usize::from(!is_folder);
        self.bytes += entry.bytes();
        self.tree.insert(path.to_owned(), entry);
        if self.count > FILES_MAX || self.tree.len() > 2 * FILES_MAX || self.bytes > BYTES_MAX {
            return Err(too_large());
        }
        if is_folder { self.descend(place) } else { Ok(()) }
    }

    fn descend(&mut self, place: &FolderEntry<'_>) -> Result<()> {
        let failed = |error| cannot_read(place.path, error);
        let folder = &place.enter().map_err(failed)?;
        for found in Dir::read_from(folder).map_err(failed)? {
            let found = found.map_err(failed)?;
            let name = found.file_name().to_string_lossy();
            let path = &format!("{}/{name}", place.path);
            if [".", ".."].contains(&&*name) || is_leftover(place.path, &name) || !self.files.covers(path) {
                continue;
            }
            if found.file_name().to_str().is_err() || !is_plain(path) || path.matches('/').count() > DEPTH_MAX {
                return Err(sentence!("a path in {path} is too long, or is not UTF-8", path = place.path));
            }
            self.visit(&FolderEntry { folder, path })?;
        }
        Ok(())
    }
}
