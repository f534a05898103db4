//! Atomic file writes: temporary file beside the target, fsync, rename, fsync of the folder. Used for all stored data.
//! The functions block briefly, so async callers use `off_loop`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// A failed file operation and its path.
#[derive(Debug, thiserror::Error)]
#[error("cannot {doing} {path}", path = path.display())]
pub struct FileError {
    pub doing: &'static str,
    pub path: PathBuf,
    #[source]
    pub source: io::Error,
}

impl FileError {
    pub fn at(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self { doing, path, source }
    }
}

/// Atomically replaces the content of `path` with `bytes`. The file always has the mode `mode`.
pub fn write_atomic(path: &Path, bytes: &[u8], mode: u32) -> Result<(), FileError> {
    let folder = path.parent().unwrap_or(Path::new("/"));
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let temporary = folder.join(format!(".{name}.{}", uuid::Uuid::new_v4().simple()));
    let written = write_new(&temporary, bytes, mode)
        .and_then(|()| fs::rename(&temporary, path))
        .and_then(|()| File::open(folder)?.sync_all());
    written.map_err(|source| {
        // Report the first error. A failure to remove the temporary file does not matter.
        let _ = fs::remove_file(&temporary);
        FileError { doing: "write", path: path.to_owned(), source }
    })
}

fn write_new(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(bytes)?;
    // The umask may have cleared bits.
    file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(mode))?;
    file.sync_all()
}

/// The whole file, `None` if there is none.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>, FileError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(FileError::at("read", path)(error)),
    }
}

/// Removes a file durably. Returns whether it existed.
pub fn remove(path: &Path) -> Result<bool, FileError> {
    match fs::remove_file(path) {
        Ok(()) => {
            let folder = path.parent().unwrap_or(Path::new("/"));
            File::open(folder).and_then(|folder| folder.sync_all()).map_err(FileError::at("remove", path))?;
            Ok(true)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(FileError::at("remove", path)(error)),
    }
}

/// Removes a file, or a folder recursively. A missing path is not an error.
pub fn remove_all(path: &Path) -> Result<(), FileError> {
    if path.is_dir() {
        return fs::remove_dir_all(path).map_err(FileError::at("remove", path));
    }
    if path.exists() { remove(path).map(|_| ()) } else { Ok(()) }
}

/// Creates a folder and its parents; an existing one keeps its mode.
pub fn create_folder(path: &Path, mode: u32) -> Result<(), FileError> {
    fs::DirBuilder::new().recursive(true).mode(mode).create(path).map_err(FileError::at("create the folder", path))
}

/// The path without symbolic links, also if its end does not exist.
pub fn resolved(path: &Path) -> PathBuf {
    let real = path.ancestors().find_map(|above| Some(above.canonicalize().ok()?.join(path.strip_prefix(above).ok()?)));
    real.unwrap_or_else(|| path.to_owned())
}

/// Distinguishes versions of a file without reading it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FileIdentity {
    device: u64,
    inode: u64,
    size: u64,
    changed: (i64, i64),
}

impl FileIdentity {
    /// `None` if there is no such file.
    pub fn of(path: &Path) -> Option<Self> {
        use std::os::unix::fs::MetadataExt as _;
        let about = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
        let changed = (about.ctime(), about.ctime_nsec());
        Some(Self { device: about.dev(), inode: about.ino(), size: about.size(), changed })
    }
}

/// Visits everything below a directory, with its relative path. Follows no link, enters no other file system, and
/// skips what is deleted meanwhile.
pub fn walk(root: &Path, visit: &mut dyn FnMut(&Path, &fs::Metadata) -> io::Result<()>) -> Result<(), FileError> {
    fn if_present<T>(result: io::Result<T>, path: &Path) -> Result<Option<T>, FileError> {
        match result {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
            result => result.map(Some).map_err(FileError::at("read", path)),
        }
    }
    let device = std::os::unix::fs::MetadataExt::dev;
    let own = device(&fs::metadata(root).map_err(FileError::at("read", root))?);
    let mut open = vec![PathBuf::new()];
    while let Some(inside) = open.pop() {
        let directory = root.join(&inside);
        for entry in if_present(fs::read_dir(&directory), &directory)?.into_iter().flatten() {
            let Some(entry) = if_present(entry, &directory)? else { break };
            let whole = entry.path();
            let path = inside.join(entry.file_name());
            let Some(about) = if_present(entry.metadata(), &whole)? else { continue };
            visit(&path, &about).map_err(FileError::at("process", &whole))?;
            if about.is_dir() && device(&about) == own {
                open.push(path);
            }
        }
    }
    Ok(())
}

/// Runs blocking file work away from the event loop.
pub async fn off_loop<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(value) => value,
        // Nothing aborts the task, so this is a panic in `work`. Propagate it to the caller.
        Err(join) => std::panic::resume_unwind(join.into_panic()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_written_file_has_its_mode_and_leaves_no_temporary_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("cluster.conf");
        write_atomic(&path, b"one", 0o600).unwrap();
        write_atomic(&path, b"two", 0o640).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_failed_write_leaves_the_old_content_and_names_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("taken");
        // A folder cannot be replaced by a file.
        fs::create_dir(&path).unwrap();
        let error = write_atomic(&path, b"two", 0o600).unwrap_err();
        assert!(error.to_string().contains("taken"));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
