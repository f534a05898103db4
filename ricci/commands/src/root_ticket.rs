//! The file with which root announces a login of `ccs` to the ricci of its own node. It is in ricci's folder below
//! `/run`, where only root can write, also while the disk is full.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use node::files::{self, FileError};
use node::fingerprint::{Fingerprint, sha256_hex};

/// For the proofs of the corosync key in a login.
pub const LOGIN_TOPIC: &str = "root login";

const FOLDER: &str = "root-logins";

/// Exists until it is used or dropped.
pub(crate) struct Ticket(PathBuf);

impl Ticket {
    pub(crate) fn create(run_dir: &Path, client: &Fingerprint, nonce: &str) -> Result<Self, FileError> {
        files::create_folder(run_dir, 0o755)?;
        files::create_folder(&run_dir.join(FOLDER), 0o700)?;
        let path = path(run_dir, client, nonce);
        files::write_atomic(&path, b"", 0o600).map(|()| Self(path))
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        // One that stays behind is useless without the client's key, which ends with this process.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Uses up a ticket. It counts only in a folder that is closed to all other users.
pub fn take(run_dir: &Path, client: &Fingerprint, nonce: &str) -> bool {
    let own = rustix::process::geteuid().as_raw();
    let is_private = |it: std::fs::Metadata| it.is_dir() && it.uid() == own && it.mode() & 0o777 == 0o700;
    run_dir.join(FOLDER).symlink_metadata().is_ok_and(is_private)
        && std::fs::remove_file(path(run_dir, client, nonce)).is_ok()
}

fn path(run_dir: &Path, client: &Fingerprint, nonce: &str) -> PathBuf {
    run_dir.join(FOLDER).join(sha256_hex(format!("{client} {nonce}").as_bytes()))
}
