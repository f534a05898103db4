//! An in-memory directory for test files. Cluster members time out when a build saturates the disk, and browser
//! profiles and test databases need not persist.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use rustix::fs::StatVfsMountFlags;

const MEMORY: &str = "/dev/shm";

/// Followed by the id of the creating process.
const PREFIX: &str = "cluster-tests-";

/// Space for all labs, databases and browsers of the tests, with a margin.
const NEEDED: u64 = 4 << 30;

/// The folder; removed when this is dropped.
pub(crate) struct Scratch {
    folder: PathBuf,
}

impl Scratch {
    /// `None` if the machine has no suitable in-memory file system; tests then use the normal temporary directory.
    pub(crate) fn new() -> Result<Option<Self>> {
        if !is_fit(Path::new(MEMORY)) {
            return Ok(None);
        }
        sweep();
        let folder = Path::new(MEMORY).join(format!("{PREFIX}{}", std::process::id()));
        fs::create_dir(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        let scratch = Self { folder };
        // Test servers run under their own user accounts.
        fs::set_permissions(&scratch.folder, fs::Permissions::from_mode(0o1777))?;
        Ok(Some(scratch))
    }

    /// The environment variable that makes a program write there.
    pub(crate) fn environment(&self) -> (&'static str, &Path) {
        ("TMPDIR", &self.folder)
    }
}

/// The file system must allow executables and device files.
fn is_fit(folder: &Path) -> bool {
    let Ok(found) = rustix::fs::statvfs(folder) else { return false };
    let refused = StatVfsMountFlags::NOEXEC | StatVfsMountFlags::RDONLY;
    found.f_bavail.saturating_mul(found.f_frsize) >= NEEDED && !found.f_flag.intersects(refused)
}

/// Removes leftovers of killed runs, which would use memory until the next boot.
fn sweep() {
    for entry in fs::read_dir(MEMORY).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let maker = name.to_str().and_then(|name| name.strip_prefix(PREFIX));
        if maker.is_some_and(|process| !Path::new("/proc").join(process).exists()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.folder) {
            eprintln!("{} could not be removed: {error}; remove it by hand", self.folder.display());
        }
    }
}
