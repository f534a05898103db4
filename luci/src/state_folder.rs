//! luci's state folder: its lock, its private files, and the database in it.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, chown};
use std::path::Path;

use anyhow::{Context as _, bail};
use backend::repo::Repo;

use crate::options::Store;

/// Name of the database in the state folder and in a backup.
pub const DATABASE: &str = "luci.db";
/// Lock file for exclusive use of the state folder.
const LOCK: &str = "lock";

/// Creates a folder that only its owner can read, unless it exists.
pub fn make_folder(folder: &Path) -> anyhow::Result<()> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    made.with_context(|| format!("creating the directory {}", folder.display()))
}

/// Creates an empty file that only its owner can read, unless it exists. SQLite would create one that everybody can
/// read; it keeps the mode of an existing file, and gives it to its auxiliary files.
pub fn create_private(path: &Path) -> std::io::Result<()> {
    OpenOptions::new().create(true).truncate(false).write(true).mode(0o600).open(path).map(drop)
}

/// Restricts the state folder to one server or restore at a time; released on drop.
#[derive(Debug)]
pub struct StateLock(#[expect(dead_code, reason = "held for its lock")] File);

impl StateLock {
    /// Takes the lock; fails if another process holds it.
    pub fn take(state_dir: &Path) -> anyhow::Result<Self> {
        let path = state_dir.join(LOCK);
        let file = OpenOptions::new().create(true).truncate(false).write(true).mode(0o600).open(&path);
        let file = file.with_context(|| format!("opening {}", path.display()))?;
        give_to_owner_of(state_dir, &path)?;
        match file.try_lock() {
            Ok(()) => Ok(Self(file)),
            Err(_) => bail!("{} is in use; stop luci first (systemctl stop luci)", state_dir.display()),
        }
    }
}

/// Changes a file's owner to that of the state folder: root may run the restore, but the service runs as another user.
pub(crate) fn give_to_owner_of(state_dir: &Path, path: &Path) -> anyhow::Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let owner = fs::metadata(state_dir).with_context(|| format!("reading {}", state_dir.display()))?;
    chown(path, Some(owner.uid()), Some(owner.gid()))
        .with_context(|| format!("changing the owner of {}", path.display()))
}

/// Name prefix of a folder with the state before a restore; followed by the time.
pub(crate) const SET_ASIDE: &str = "before-restore-";

/// Opens only the database, for command-line use.
pub async fn open_repo(store: &Store) -> anyhow::Result<Repo> {
    if let Some(url) = &store.database_url {
        // The URL may contain a password.
        return Repo::connect(url).await.context("connecting to the database that LUCI_DATABASE_URL names");
    }
    make_folder(&store.state_dir)?;
    let path = store.state_dir.join(DATABASE);
    // Closing a file would release the locks of connections that this process already has.
    if !path.exists() {
        create_private(&path).with_context(|| format!("creating {}", path.display()))?;
    }
    Repo::open(&path).await.with_context(|| format!("opening {}", path.display()))
}
