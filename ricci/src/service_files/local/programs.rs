//! Lists the program files of an application that no package has installed, such as a release in /opt. Its folder may
//! also hold data, and may be too large to follow the service. A file is read again only when it has changed.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::Path;

use aws_lc_rs::digest::{Context, SHA256};
use model::conf::services::service_files::is_plain;
use model::sentence;
use node::service_files::replace::{self, FolderEntry};
use node::service_files::version::{Digest, is_leftover};
use node::service_files::{Result, cannot_read};
use rustix::fs::{Dir, FileType, Stat};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::normalize::MARK;

/// Of files that are programs although they are not executable, and of those that name the version of libraries.
const ENDINGS: &str = ".py .js .mjs .cjs .ts .rb .php .pl .pm .lua .sh .jar .war .class .so .dll .beam .wasm .html .css \
    /package.json /package-lock.json /requirements.txt /Gemfile.lock /composer.lock /VERSION";
/// Of one folder, including the files that are not programs.
const ENTRIES_MAX: usize = 20_000;
const BYTES_MAX: u64 = 1 << 30;
/// Each level keeps two files open.
const DEPTH_MAX: usize = 64;
/// The mark of a file that differs on purpose must be in the first block.
const BLOCK_BYTES: u64 = 1 << 20;

/// The contents of one folder, or one file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramListing {
    /// Programs and links. `None`: it differs on purpose.
    programs: BTreeMap<String, Option<Digest>>,
    /// It has further files, which may be data.
    pub has_other_files: bool,
}

impl ProgramListing {
    /// The programs that differ, or that only one node has.
    pub fn differences(&self, other: &Self) -> Vec<String> {
        let differs = |path: &&String| match [self, other].map(|listing| listing.programs.get(*path)) {
            [Some(None), _] | [_, Some(None)] => false,
            [own, their] => own != their,
        };
        let added = other.programs.keys().filter(|path| !self.programs.contains_key(*path));
        self.programs.keys().chain(added).filter(differs).cloned().collect()
    }
}

/// Inode, size and time of the last change.
type Stamp = [i128; 4];
type Digests = BTreeMap<String, (Stamp, Option<Digest>)>;

/// Remembers the digests of its last listing of each root.
#[derive(Debug, Default)]
pub struct ProgramScanner {
    roots: BTreeMap<String, Digests>,
}

struct Walk<'a> {
    root: &'a str,
    is_compared: &'a dyn Fn(&str) -> bool,
    /// A file system that is mounted below the root holds data.
    device: u64,
    entries: usize,
    bytes: u64,
    known: &'a Digests,
    found: Digests,
    has_other_files: bool,
}

impl ProgramScanner {
    pub fn keep_only(&mut self, is_needed: impl Fn(&str) -> bool) {
        self.roots.retain(|root, _| is_needed(root));
    }

    /// `root` is a folder or a program. `is_compared`: files that are not programs, but are compared as settings.
    pub fn list(&mut self, root: &str, is_compared: &dyn Fn(&str) -> bool) -> Result<ProgramListing> {
        let folder = match replace::parent(Path::new("/"), root, false) {
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => return Ok(ProgramListing::default()),
            other => other.map_err(|error| cannot_read(root, error))?,
        };
        let place = FolderEntry { folder: &folder, path: root };
        let Some(stat) = place.stat()? else { return Ok(ProgramListing::default()) };
        let known = self.roots.entry(root.to_owned()).or_default();
        let mut walk = Walk {
            root,
            is_compared,
            device: stat.st_dev,
            entries: 0,
            bytes: 0,
            known,
            found: Digests::new(),
            has_other_files: false,
        };
        let walked = walk.visit(&place);
        let Walk { found, has_other_files, .. } = walk;
        // Also of a folder that is too large, which would otherwise be read again each time.
        *known = found;
        let programs = known.iter().map(|(path, (_, digest))| (path.clone(), digest.clone())).collect();
        walked.map(|()| ProgramListing { programs, has_other_files })
    }
}

/// Some archives and scripts make every file executable.
pub(super) fn is_program(path: &str, stat: &Stat) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_data = [".db", ".json", ".log", ".sqlite", ".sqlite3", ".txt"].iter().any(|ending| name.ends_with(ending));
    ENDINGS.split(' ').any(|ending| path.ends_with(ending)) || (stat.st_mode & 0o100 != 0 && !is_data)
}

fn digest(place: &FolderEntry<'_>) -> io::Result<Option<Digest>> {
    let mut file = place.open()?.take(BYTES_MAX);
    let mut context = Context::new(&SHA256);
    let mut block = Vec::new();
    file.by_ref().take(BLOCK_BYTES).read_to_end(&mut block)?;
    if !block.contains(&0) && String::from_utf8_lossy(&block).contains(MARK) {
        return Ok(None);
    }
    while !block.is_empty() {
        context.update(&block);
        block.clear();
        file.by_ref().take(BLOCK_BYTES).read_to_end(&mut block)?;
    }
    Ok(Some(Digest::of(context.finish().as_ref())))
}

impl Walk<'_> {
    fn visit(&mut self, place: &FolderEntry<'_>) -> Result<()> {
        let Some(stat) = place.stat()? else { return Ok(()) };
        let kind = FileType::from_raw_mode(stat.st_mode);
        let counts = kind == FileType::RegularFile && is_program(place.path, &stat);
        self.entries += 1;
        self.bytes += if counts { stat.st_size.unsigned_abs() } else { 0 };
        if self.entries > ENTRIES_MAX || self.bytes > BYTES_MAX {
            return Err(sentence!(
                "{path} has more than {count} files or {size} MiB of programs",
                path = self.root,
                count = ENTRIES_MAX,
                size = BYTES_MAX >> 20
            ));
        }
        match kind {
            FileType::Directory if stat.st_dev == self.device => return self.descend(place),
            _ if counts || kind == FileType::Symlink => return self.add(place, &stat),
            FileType::Directory | FileType::RegularFile => self.has_other_files |= !(self.is_compared)(place.path),
            _ => {}
        }
        Ok(())
    }

    fn add(&mut self, place: &FolderEntry<'_>, stat: &Stat) -> Result<()> {
        let stamp = [stat.st_ino.into(), stat.st_size.into(), stat.st_ctime.into(), stat.st_ctime_nsec.into()];
        let read = match self.known.get(place.path).filter(|(known, _)| *known == stamp) {
            Some((_, digest)) => Ok(digest.clone()),
            None if FileType::from_raw_mode(stat.st_mode) == FileType::Symlink => {
                let target = rustix::fs::readlinkat(place.folder, place.name(), Vec::new());
                target.map(|target| Some(Digest::of(target.as_bytes()))).map_err(io::Error::from)
            }
            None => digest(place),
        };
        match read {
            Ok(digest) => drop(self.found.insert(place.path.to_owned(), (stamp, digest))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(cannot_read(place.path, error)),
        }
        Ok(())
    }

    fn descend(&mut self, place: &FolderEntry<'_>) -> Result<()> {
        let failed = |error| cannot_read(place.path, error);
        let folder = &place.enter().map_err(failed)?;
        for found in Dir::read_from(folder).map_err(failed)? {
            let found = found.map_err(failed)?;
            let name = found.file_name().to_string_lossy();
            let path = &format!("{}/{name}", place.path);
            if [".", ".."].contains(&&*name) || is_leftover(place.path, &name) {
                continue;
            }
            let is_readable = found.file_name().to_str().is_ok() && is_plain(path);
            if is_readable && !is_cache(&name) && path.matches('/').count() <= DEPTH_MAX {
                self.visit(&FolderEntry { folder, path })?;
            } else {
                self.has_other_files = true;
            }
        }
        Ok(())
    }
}

/// Servers write generated code and the files of their users into such folders.
pub(super) fn is_cache(name: &str) -> bool {
    [".cache", ".npm", "cache", "data", "log", "logs", "storage", "temp", "tmp", "uploads", "var", "work"]
        .contains(&name)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn programs_and_links_differ_but_data_and_marked_files_do_not() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let mut scanner = ProgramScanner::default();
        let mut release = |number: &str| {
            std::fs::create_dir_all(root.join("cache")).unwrap();
            for name in ["server.py", "shop", "orders.csv", "cache/page.php"] {
                std::fs::write(root.join(name), format!("\0{number}")).unwrap();
            }
            std::fs::set_permissions(root.join("shop"), std::fs::Permissions::from_mode(0o755)).unwrap();
            std::fs::write(root.join("local.py"), format!("# {MARK} {number}")).unwrap();
            drop(std::fs::remove_file(root.join("current")));
            symlink(number, root.join("current")).unwrap();
            scanner.list(root.to_str().unwrap(), &|_| false).unwrap()
        };
        let first = release("1");
        assert!(first.has_other_files && first.differences(&release("1")).is_empty());
        let expected = ["current", "server.py", "shop"].map(|name| format!("{}/{name}", root.display()));
        assert_eq!(first.differences(&release("22")), expected);
        assert_eq!(ProgramListing::default().differences(&first), expected);
    }

    #[test]
    fn folder_beyond_the_limit_has_no_listing() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        std::fs::File::create(root.join("shop.jar")).unwrap().set_len(BYTES_MAX + 1).unwrap();
        assert!(ProgramScanner::default().list(root.to_str().unwrap(), &|_| false).is_err());
    }
}
