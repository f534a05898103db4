//! Reads and replaces one path. Each folder on the way is opened by itself, so no link is followed, not even one that
//! a user creates meanwhile.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::path::Path;

use machine::selinux;
use rustix::fs::{self, AtFlags, FileType, Gid, Mode, OFlags, Stat, Uid};
use rustix::io::Errno;

use super::accounts::{Accounts, GROUPS, USERS};
use super::attributes::{EncodedAttributes, FileAttributes};
use super::version::{BYTES_MAX, Content, Digest, FileEntry, STAGED};
use super::{Result, cannot_read, is_changing};

/// Without `NONBLOCK`, a file that has become a pipe would block forever.
const READ: OFlags = OFlags::NOFOLLOW.union(OFlags::CLOEXEC).union(OFlags::NONBLOCK);

/// A name in an open folder.
pub struct FolderEntry<'a> {
    pub folder: &'a OwnedFd,
    pub path: &'a str,
}

/// The owner, mode and attributes of an entry, with the numbers that its accounts have on this node.
pub(super) struct LocalRights {
    user: Uid,
    group: Gid,
    mode: Mode,
    attributes: EncodedAttributes,
}

impl LocalRights {
    pub(super) fn of(path: &str, entry: &FileEntry, accounts: &mut Accounts) -> Result<Self> {
        Ok(Self {
            user: Uid::from_raw(accounts.number(USERS, &entry.user)?),
            group: Gid::from_raw(accounts.number(GROUPS, &entry.group)?),
            mode: Mode::from_raw_mode(entry.mode),
            attributes: entry.attributes.encode(path, entry.mode, accounts)?,
        })
    }

    /// The mode comes last. Its bits for the group may be the mask of an ACL, which the group itself must never get.
    pub(super) fn set(&self, open: &OwnedFd) -> io::Result<()> {
        fs::fchown(open, Some(self.user), Some(self.group))?;
        self.attributes.write(open)?;
        fs::fchmod(open, self.mode)?;
        Ok(fs::fsync(open)?)
    }
}

fn contents(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn enter(folder: &OwnedFd, name: &str) -> rustix::io::Result<OwnedFd> {
    fs::openat(folder, name, READ | OFlags::DIRECTORY, Mode::empty())
}

/// The folder that contains a path. `root` is `/` except in tests.
pub fn parent(root: &Path, path: &str, creates: bool) -> rustix::io::Result<OwnedFd> {
    let mut folder = fs::open(root, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    for name in path.rsplit_once('/').unwrap_or_default().0.split('/').skip(1) {
        let usual = Mode::from_raw_mode(0o755);
        if creates && fs::mkdirat(&folder, name, usual).is_ok() {
            fs::fchmod(enter(&folder, name)?, usual)?;
            fs::fsync(&folder)?;
        }
        folder = enter(&folder, name)?;
    }
    Ok(folder)
}

pub fn read(root: &Path, path: &str) -> Result<Vec<u8>> {
    let folder = &parent(root, path, false).map_err(|error| cannot_read(path, error))?;
    FolderEntry { folder, path }.read().map_err(|error| cannot_read(path, error))
}

/// What is at a path now.
pub fn entry(root: &Path, path: &str, accounts: &mut Accounts) -> Result<Option<FileEntry>> {
    match parent(root, path, false) {
        Ok(folder) => FolderEntry { folder: &folder, path }.present(accounts),
        Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
        Err(error) => Err(cannot_read(path, error)),
    }
}

impl FolderEntry<'_> {
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    pub fn enter(&self) -> rustix::io::Result<OwnedFd> {
        enter(self.folder, self.name())
    }

    pub fn stat(&self) -> Result<Option<Stat>> {
        match fs::statat(self.folder, self.name(), AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => Ok(None),
            found => found.map(Some).map_err(|error| cannot_read(self.path, error)),
        }
    }

    pub fn open(&self) -> io::Result<File> {
        Ok(File::from(fs::openat(self.folder, self.name(), READ, Mode::empty())?))
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        contents(&self.open()?)
    }

    pub(super) fn present(&self, accounts: &mut Accounts) -> Result<Option<FileEntry>> {
        self.stat()?.map_or(Ok(None), |stat| self.entry(&stat, accounts))
    }

    /// `None` for a socket, a pipe or a device. Contents and rights come from one open file. Otherwise a user who may
    /// write to the folder could swap two files in between, and get the rights of one for the contents of the other.
    pub fn entry(&self, stat: &Stat, accounts: &mut Accounts) -> Result<Option<FileEntry>> {
        let failed = |error: io::Error| cannot_read(self.path, error);
        let kind = FileType::from_raw_mode(stat.st_mode);
        let open = match kind {
            FileType::Directory | FileType::RegularFile => Some(self.open().map_err(failed)?),
            FileType::Symlink => None,
            _ => return Ok(None),
        };
        let content = match &open {
            Some(_) if kind == FileType::Directory => Ok(Content::Folder),
            Some(file) => {
                contents(file).map(|bytes| Content::File { digest: Digest::of(&bytes), bytes: bytes.len() as u64 })
            }
            None => fs::readlinkat(self.folder, self.name(), Vec::new())
                .map_err(io::Error::from)
                .and_then(|target| target.into_string().map(Content::Link).map_err(io::Error::other)),
        };
        let content = content.map_err(failed)?;
        let stat = open.as_ref().map_or(Ok(*stat), fs::fstat).map_err(|error| failed(error.into()))?;
        if FileType::from_raw_mode(stat.st_mode) != kind {
            return Err(is_changing(self.path));
        }
        let user = accounts.name(USERS, stat.st_uid)?;
        let group = accounts.name(GROUPS, stat.st_gid)?;
        let attributes = open.map(|file| FileAttributes::read(file, self.path, accounts)).transpose()?;
        let attributes = attributes.unwrap_or_default();
        Ok(Some(FileEntry { content, mode: stat.st_mode & 0o7777, user, group, attributes }))
    }

    /// Writes an entry under another name, with its final rights. A file gets the SELinux label of the one that it
    /// replaces.
    pub(super) fn stage(&self, content: &Content, bytes: &[u8], rights: &LocalRights) -> io::Result<()> {
        self.unstage()?;
        match content {
            Content::Folder => {
                fs::mkdirat(self.folder, STAGED, Mode::RWXU)?;
                rights.set(&enter(self.folder, STAGED)?)
            }
            Content::File { .. } => {
                let new = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                let mut file = File::from(fs::openat(self.folder, STAGED, new, Mode::RUSR)?);
                file.write_all(bytes)?;
                if let Ok(replaced) = self.open() {
                    selinux::copy_label(replaced, &file)?;
                }
                rights.set(&file.into())
            }
            Content::Link(target) => {
                fs::symlinkat(target, self.folder, STAGED)?;
                Ok(fs::chownat(self.folder, STAGED, Some(rights.user), Some(rights.group), AtFlags::SYMLINK_NOFOLLOW)?)
            }
        }
    }

    pub(super) fn unstage(&self) -> io::Result<()> {
        unlink(self.folder, STAGED)
    }

    /// Gives the staged entry its name.
    pub(super) fn switch(&self) -> io::Result<()> {
        fs::renameat(self.folder, STAGED, self.folder, self.name())?;
        Ok(fs::fsync(self.folder)?)
    }

    pub fn remove(&self) -> io::Result<()> {
        unlink(self.folder, self.name())?;
        Ok(fs::fsync(self.folder)?)
    }
}

/// A folder that still has files stays.
fn unlink(folder: &OwnedFd, name: &str) -> io::Result<()> {
    let removed = match fs::unlinkat(folder, name, AtFlags::empty()) {
        Err(Errno::ISDIR) => fs::unlinkat(folder, name, AtFlags::REMOVEDIR),
        other => other,
    };
    if matches!(removed, Err(Errno::NOENT | Errno::NOTEMPTY)) { Ok(()) } else { Ok(removed?) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swapped_file_does_not_get_the_rights_of_the_one_before() {
        let root = tempfile::tempdir().unwrap();
        for (name, mode) in [("program", 0o4755), ("other", 0o644)] {
            std::fs::write(root.path().join(name), name).unwrap();
            fs::chmod(root.path().join(name), Mode::from_raw_mode(mode)).unwrap();
        }
        let place = FolderEntry { folder: &parent(root.path(), "/program", false).unwrap(), path: "/program" };
        let stat = place.stat().unwrap().unwrap();
        std::fs::rename(root.path().join("other"), root.path().join("program")).unwrap();
        let entry = place.entry(&stat, &mut Accounts::default()).unwrap().unwrap();
        assert_eq!(entry.digest(), Some(&Digest::of(b"other")));
        assert_eq!(entry.mode, 0o644);
    }
}
