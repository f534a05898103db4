//! The file with which root announces a request to the ricci of its own node, which confirms it to the node that gets
//! the request. It is in ricci's folder below `/run`, where only root can write, also while the disk is full.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use machine::atomic_files::{self, FileError};
use node::fingerprint::{Fingerprint, sha256_hex};

/// For the proofs of the corosync key in a login.
pub const LOGIN_TOPIC: &str = "root login";

/// What a ticket allows. Each purpose has its own folder, so that the node that gets a call cannot log in with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TicketPurpose {
    /// A session for the client with the ticket's certificate.
    Login,
    /// A call to the ricci with the ticket's certificate.
    PeerCall,
}

impl TicketPurpose {
    fn folder(self, run_dir: &Path) -> PathBuf {
        run_dir.join(match self {
            Self::Login => "root-logins",
            Self::PeerCall => "peer-calls",
        })
    }
}

/// ricci's folder below `/run`, for the commands. The variable is that of ricci.
pub(crate) fn run_dir() -> PathBuf {
    std::env::var_os("RICCI_RUN_DIR").map_or_else(|| "/run/cluster".into(), PathBuf::from)
}

/// Exists until it is used or dropped.
pub(crate) struct Ticket(PathBuf);

impl Ticket {
    pub(crate) fn create(
        run_dir: &Path,
        purpose: TicketPurpose,
        certificate: &Fingerprint,
        nonce: &str,
    ) -> Result<Self, FileError> {
        let folder = purpose.folder(run_dir);
        atomic_files::create_folder(run_dir, 0o755)?;
        atomic_files::create_folder(&folder, 0o700)?;
        let path = folder.join(file_name(certificate, nonce));
        atomic_files::write_atomic(&path, b"", 0o600).map(|()| Self(path))
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        // One that stays behind is useless without the client's key or the nonce, which end with this process.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Uses up a ticket. It counts only in a folder that is closed to all other users.
pub fn take(run_dir: &Path, purpose: TicketPurpose, certificate: &Fingerprint, nonce: &str) -> bool {
    let own = rustix::process::geteuid().as_raw();
    let is_private = |it: std::fs::Metadata| it.is_dir() && it.uid() == own && it.mode() & 0o777 == 0o700;
    let folder = purpose.folder(run_dir);
    folder.symlink_metadata().is_ok_and(is_private)
        && std::fs::remove_file(folder.join(file_name(certificate, nonce))).is_ok()
}

fn file_name(certificate: &Fingerprint, nonce: &str) -> String {
    sha256_hex(format!("{certificate} {nonce}").as_bytes())
}
