//! `~/.ccs`: the certificate with which `ccs` authenticates to ricci, the certificates of known nodes, and draft
//! configurations. Only the owner can read these files.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use model::ids::ConfDigest;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use time::{Duration, OffsetDateTime};

use crate::ccs::fault::CcsError;
use node::fingerprint::Fingerprint;

/// Nodes pin it, so it must outlive them.
const CERTIFICATE_DAYS: i64 = 3650;

/// Certificate and key of this user.
#[derive(Debug)]
pub(in crate::ccs) struct Identity {
    pub(in crate::ccs) certificate: CertificateDer<'static>,
    pub(in crate::ccs) key: PrivateKeyDer<'static>,
}

impl Identity {
    /// One that is never saved.
    pub(super) fn temporary() -> Result<Self, CcsError> {
        let failed = |error: &dyn std::error::Error| CcsError::new(format!("cannot create a certificate: {error}"));
        let (certificate, key) = make().map_err(|error| failed(&error))?;
        Ok(Self {
            certificate: CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(|error| failed(&error))?,
            key: PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|error| failed(&error))?,
        })
    }
}

/// A configuration that is being built step by step and has not been sent to the cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in crate::ccs) struct Draft {
    /// The configuration that was active when the draft was started, if any.
    pub(in crate::ccs) base: Option<ConfDigest>,
    pub(in crate::ccs) text: String,
    /// `--defer`: only `--activate` sends it. Any other draft is sent when it is complete.
    #[serde(default)]
    pub(in crate::ccs) is_deferred: bool,
}

/// The folder.
#[derive(Debug, Clone)]
pub(in crate::ccs) struct StateFolder {
    folder: PathBuf,
}

impl StateFolder {
    pub(in crate::ccs) fn open() -> Result<Self, CcsError> {
        let home = std::env::var_os("HOME").filter(|home| !home.is_empty());
        let home = home.ok_or_else(|| CcsError::new("cannot create ~/.ccs: HOME is not set"))?;
        let folder = Path::new(&home).join(".ccs");
        match fs::DirBuilder::new().mode(0o700).create(&folder) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(failed("cannot create", &folder, &error)),
            _ => Ok(Self { folder }),
        }
    }

    /// The metadata cache for this node's fence agents.
    pub(in crate::ccs) fn fence_agents_path(&self) -> PathBuf {
        self.folder.join("fence_agents.json")
    }

    /// Reads the certificate, or generates one on first use.
    pub(super) fn identity(&self) -> Result<Identity, CcsError> {
        let certificate_path = self.folder.join("cacert.pem");
        let key_path = self.folder.join("privkey.pem");
        match (certificate_path.exists(), key_path.exists()) {
            (true, true) => {}
            // A key without a certificate means that the first use was interrupted: no node has seen the certificate.
            (false, _) => {
                let (certificate, key) =
                    make().map_err(|error| CcsError::new(format!("cannot create a certificate: {error}")))?;
                write(&key_path, key.as_bytes(), 0o600)?;
                write(&certificate_path, certificate.as_bytes(), 0o600)?;
            }
            (true, false) => {
                return Err(CcsError::new(format!(
                    "{} is missing; restore it, or remove {} and authenticate with every node again",
                    key_path.display(),
                    certificate_path.display()
                )));
            }
        }
        let unreadable = |path: &Path, error: rustls::pki_types::pem::Error| {
            CcsError::new(format!("cannot use {}: {error}", path.display()))
        };
        Ok(Identity {
            certificate: CertificateDer::from_pem_file(&certificate_path)
                .map_err(|error| unreadable(&certificate_path, error))?,
            key: PrivateKeyDer::from_pem_file(&key_path).map_err(|error| unreadable(&key_path, error))?,
        })
    }

    /// The file of node fingerprints, one `HOST:PORT FINGERPRINT` per line.
    pub(super) fn known_nodes(&self) -> PathBuf {
        self.folder.join("known_nodes")
    }

    /// The fingerprint of a known node.
    pub(in crate::ccs) fn fingerprint(&self, address: &str) -> Result<Option<Fingerprint>, CcsError> {
        let text = read(&self.known_nodes())?.unwrap_or_default();
        let mut known = text.lines().filter_map(|line| line.split_once(' '));
        Ok(known.find(|(known, _)| *known == address).map(|(_, fingerprint)| Fingerprint::from_hex(fingerprint.trim())))
    }

    /// Saves the fingerprint of a node.
    pub(super) fn remember(&self, address: &str, fingerprint: &Fingerprint) -> Result<(), CcsError> {
        let path = self.known_nodes();
        let mut text = read(&path)?.unwrap_or_default();
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        text.push_str(&format!("{address} {}\n", fingerprint.pairs()));
        write(&path, text.as_bytes(), 0o600)
    }

    /// The path of the draft for a host.
    pub(super) fn draft_path(&self, of: &str) -> PathBuf {
        self.folder.join(format!("draft-{}.json", file_name(of)))
    }

    pub(in crate::ccs) fn draft(&self, of: &str) -> Result<Option<Draft>, CcsError> {
        let path = self.draft_path(of);
        let Some(text) = read(&path)? else { return Ok(None) };
        let draft = serde_json::from_str(&text);
        draft.map(Some).map_err(|error| CcsError::new(format!("{} is damaged ({error}); remove it", path.display())))
    }

    pub(super) fn keep_draft(&self, of: &str, draft: &Draft) -> Result<(), CcsError> {
        let text = serde_json::to_string(draft).map_err(|error| CcsError::new(error.to_string()))?;
        write(&self.draft_path(of), text.as_bytes(), 0o600)
    }

    pub(in crate::ccs) fn drop_draft(&self, of: &str) -> Result<(), CcsError> {
        let path = self.draft_path(of);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("cannot remove", &path, &error)),
            _ => Ok(()),
        }
    }

    /// The file of a task that has not finished.
    pub(in crate::ccs) fn task_path(&self, id: &str) -> PathBuf {
        self.folder.join(format!("task-{}.json", file_name(id)))
    }

    /// Of the tasks that have a file.
    pub(in crate::ccs) fn task_ids(&self) -> Vec<String> {
        let files = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        files
            .filter_map(|file| {
                Some(file.file_name().to_str()?.strip_prefix("task-")?.strip_suffix(".json")?.to_owned())
            })
            .collect()
    }

    /// Saves a backup named by version and time. Returns its path.
    pub(in crate::ccs) fn back_up(&self, text: &str) -> Result<PathBuf, CcsError> {
        let folder = self.folder.join("backup");
        match fs::DirBuilder::new().mode(0o700).create(&folder) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(failed("cannot create", &folder, &error));
            }
            _ => {}
        }
        let head = model::conf::load_view(text).map(|conf| (conf.name, conf.version.0)).unwrap_or_default();
        let cluster: String = file_name(&head.0);
        let now = OffsetDateTime::now_utc();
        let stamp = format!(
            "{:04}{:02}{:02}-{:02}{:02}{:02}",
            now.year(),
            u8::from(now.month()),
            now.day(),
            now.hour(),
            now.minute(),
            now.second()
        );
        let path = folder.join(format!("{cluster}-{}-{stamp}.conf", head.1));
        write(&path, text.as_bytes(), 0o600)?;
        Ok(path)
    }
}

/// Converts text to a safe file name.
fn file_name(text: &str) -> String {
    text.chars().map(|c| if c.is_ascii_alphanumeric() || matches!(c, '.' | '-') { c } else { '_' }).collect()
}

fn make() -> Result<(String, String), rcgen::Error> {
    let mut params = CertificateParams::new(vec![])?;
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, format!("ccs {}", uuid::Uuid::new_v4().simple()));
    params.distinguished_name = name;
    // Backdated by one day, for nodes whose clock is behind.
    params.not_before = OffsetDateTime::now_utc() - Duration::days(1);
    params.not_after = OffsetDateTime::now_utc() + Duration::days(CERTIFICATE_DAYS);
    let key = KeyPair::generate()?;
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}

fn failed(what: &str, path: &Path, error: &io::Error) -> CcsError {
    CcsError::new(format!("{what} {}: {error}", path.display()))
}

fn read(path: &Path) -> Result<Option<String>, CcsError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed("cannot read", path, &error)),
    }
}

/// Writes a file atomically. An existing file keeps its mode; a new one gets `mode`.
pub(in crate::ccs) fn write(path: &Path, bytes: &[u8], mode: u32) -> Result<(), CcsError> {
    // Preserve symbolic links.
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let permissions = fs::metadata(&path).ok().map(|known| known.permissions());
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.new", std::process::id()));
    let temporary = path.with_file_name(name);
    let written = (|| {
        let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary)?;
        file.write_all(bytes)?;
        if let Some(permissions) = permissions {
            file.set_permissions(permissions)?;
        }
        file.sync_all()?;
        fs::rename(&temporary, &path)
    })();
    written.map_err(|error| {
        // Report the original error, even if the cleanup fails.
        let _ = fs::remove_file(&temporary);
        failed("cannot write", &path, &error)
    })
}
