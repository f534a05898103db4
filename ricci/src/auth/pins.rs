//! The managers that may control this node: fingerprints of client certificates, pinned by pairing. Stored in one JSON
//! file in the state folder, which is replaced as a whole. ricci refuses to start if the file is unreadable, because
//! managers would mistake silently lost pins for revoked access.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};

use machine::atomic_files::{self, FileError};
use node::fingerprint::Fingerprint;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, broadcast};

use super::sessions::Sessions;
use crate::clock::now_ms;

/// More managers than anyone runs; keeps the file and every lookup small.
const PINS_MAX: usize = 64;

/// In the state folder.
pub(crate) const PINS: &str = "managers.json";
/// Beside the pins: when each manager was last revoked.
pub(crate) const REVOKED: &str = "revoked.json";

/// One paired manager.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pin {
    pub(crate) fingerprint: Fingerprint,
    /// The name that the manager supplied. Only for display and logs.
    pub(crate) label: String,
    pub(crate) paired_at_ms: u64,
}

/// Why pins cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PinError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{path} is damaged; restore it from a backup, or remove it and pair every manager again", path = path.display())]
    Damaged {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
    #[error("{PINS_MAX} managers are already paired with this node; revoke one with ccs --revokemanager")]
    Full,
}

/// All paired managers.
#[derive(Debug)]
pub(crate) struct Pins {
    path: PathBuf,
    /// Short reads only; never held while waiting.
    known: RwLock<Arc<BTreeMap<Fingerprint, Pin>>>,
    /// Held while the file is replaced.
    changing: Mutex<()>,
    revoked: broadcast::Sender<Fingerprint>,
    pub(crate) sessions: Sessions,
}

impl Pins {
    /// Reads the file, if there is one.
    pub(crate) fn open(path: PathBuf) -> Result<Self, PinError> {
        let pins: Vec<Pin> = match atomic_files::read(&path)? {
            None => Vec::new(),
            Some(bytes) => {
                serde_json::from_slice(&bytes).map_err(|source| PinError::Damaged { path: path.clone(), source })?
            }
        };
        let known = pins.into_iter().map(|pin| (pin.fingerprint.clone(), pin)).collect();
        Ok(Self {
            path,
            known: RwLock::new(Arc::new(known)),
            changing: Mutex::new(()),
            revoked: broadcast::Sender::new(PINS_MAX),
            sessions: Sessions::default(),
        })
    }

    /// The manager with this certificate, which is paired or has a session.
    pub(crate) fn find(&self, fingerprint: &Fingerprint) -> Option<Pin> {
        self.snapshot().get(fingerprint).cloned().or_else(|| {
            let label = format!("root on {}", self.sessions.find(fingerprint)?);
            Some(Pin { fingerprint: fingerprint.clone(), label, paired_at_ms: now_ms() })
        })
    }

    /// All pins, for `ricci status`.
    pub(crate) fn all(&self) -> Vec<Pin> {
        self.snapshot().values().cloned().collect()
    }

    /// Pins a certificate; pinning it again updates the label. Takes effect after it is saved.
    pub(crate) async fn add(&self, fingerprint: Fingerprint, label: String) -> Result<(), PinError> {
        let _one_at_a_time = self.changing.lock().await;
        let mut next = (*self.snapshot()).clone();
        if next.len() >= PINS_MAX && !next.contains_key(&fingerprint) {
            return Err(PinError::Full);
        }
        next.insert(fingerprint.clone(), Pin { fingerprint, label, paired_at_ms: now_ms() });
        self.store(next).await
    }

    /// Unpins a certificate; from then on even its open connections are refused.
    pub(crate) async fn remove(&self, fingerprint: &Fingerprint) -> Result<(), PinError> {
        let _one_at_a_time = self.changing.lock().await;
        let mut next = (*self.snapshot()).clone();
        next.remove(fingerprint);
        self.store(next).await
    }

    /// Unpins a certificate, and closes its connections. On a full disk, that lasts until ricci restarts.
    pub(crate) async fn revoke(&self, fingerprint: &Fingerprint) -> Result<(), PinError> {
        let _one_at_a_time = self.changing.lock().await;
        let mut next = (*self.snapshot()).clone();
        next.remove(fingerprint);
        *self.known.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(next.clone());
        drop(self.revoked.send(fingerprint.clone()));
        self.store(next).await
    }

    /// Returns when this certificate is revoked.
    pub(crate) async fn revocation(&self, certificate: Option<&Fingerprint>) {
        let mut revoked = self.revoked.subscribe();
        while revoked.recv().await.is_ok_and(|it| Some(&it) != certificate) {}
    }

    async fn store(&self, next: BTreeMap<Fingerprint, Pin>) -> Result<(), PinError> {
        let pins: Vec<&Pin> = next.values().collect();
        let bytes =
            serde_json::to_vec_pretty(&pins).map_err(|source| PinError::Damaged { path: self.path.clone(), source })?;
        let path = self.path.clone();
        atomic_files::off_loop(move || atomic_files::write_atomic(&path, &bytes, 0o600)).await?;
        *self.known.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(next);
        Ok(())
    }

    fn snapshot(&self) -> Arc<BTreeMap<Fingerprint, Pin>> {
        Arc::clone(&self.known.read().unwrap_or_else(PoisonError::into_inner))
    }
}
