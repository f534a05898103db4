//! luci's server and client certificates, generated once, and its TLS settings for browsers, nodes and other servers.

pub(crate) mod outside;
mod renewal;

use std::fs;
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use pinning::fingerprint::Fingerprint;
use pinning::{Trust, provider};
use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair, SanType};
use rustls::client::Resumption;
use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use sha2::{Digest, Sha256};
use time::{Duration, OffsetDateTime};

pub use self::outside::public_config;
pub use self::renewal::CertificateFiles;
use crate::machine;

#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("making a certificate")]
    Make(#[from] rcgen::Error),
    #[error("file {path}")]
    File { path: PathBuf, source: io::Error },
    #[error("{path} holds no usable certificate or key")]
    Pem { path: PathBuf, source: rustls_pki_types::pem::Error },
    #[error("no certificate in PEM format")]
    Authority { source: Option<rustls_pki_types::pem::Error> },
    #[error("TLS settings")]
    Rustls(#[from] rustls::Error),
}

/// A certificate with its key.
#[derive(Debug)]
pub struct Identity {
    pub certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    /// What its files have now.
    pub files: Arc<CertificateFiles>,
}

impl Clone for Identity {
    fn clone(&self) -> Self {
        Self { certificate: self.certificate.clone(), key: self.key.clone_key(), files: Arc::clone(&self.files) }
    }
}

impl Identity {
    /// Derives a key for another purpose from the private key; stable across restarts.
    pub fn derive_key(&self, purpose: &str) -> [u8; 32] {
        Sha256::new().chain_update(purpose).chain_update(self.key.secret_der()).finalize().into()
    }
}

/// What a certificate is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Presented to browsers.
    Server,
    /// Pinned by nodes.
    Client,
}

/// SHA-256 of a certificate, lower-case hexadecimal.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    Fingerprint::of(certificate).to_string()
}

/// Formats a fingerprint for display: `AB:CD:…`.
pub fn spoken_fingerprint(fingerprint: &str) -> String {
    Fingerprint::from_hex(fingerprint).pairs()
}

/// Reads `<stem>.crt` and `<stem>.key` in `dir`; generates both if they do not exist.
pub fn load_or_make(dir: &Path, stem: &str, host_name: &str, purpose: Purpose) -> Result<Identity, TlsError> {
    let certificate_path = dir.join(format!("{stem}.crt"));
    let key_path = dir.join(format!("{stem}.key"));
    // The certificate is written last, so both files are complete if it exists.
    if !certificate_path.exists() {
        make(&certificate_path, &key_path, host_name, purpose)?;
    }
    let files = Arc::new(CertificateFiles::open([certificate_path.clone(), key_path.clone()])?);
    let certificate = CertificateDer::from_pem_file(&certificate_path)
        .map_err(|source| TlsError::Pem { path: certificate_path, source })?;
    let key = PrivateKeyDer::from_pem_file(&key_path).map_err(|source| TlsError::Pem { path: key_path, source })?;
    Ok(Identity { certificate, key, files })
}

fn make(certificate_path: &Path, key_path: &Path, host_name: &str, purpose: Purpose) -> Result<(), TlsError> {
    let mut params = CertificateParams::default();
    let now = OffsetDateTime::now_utc();
    params.not_before = now - Duration::days(1);
    params.not_after = now + Duration::days(3650);
    params.distinguished_name = DistinguishedName::new();
    match purpose {
        Purpose::Server => {
            params.distinguished_name.push(DnType::CommonName, format!("luci on {host_name}"));
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            params.subject_alt_names = alternative_names(host_name)?;
        }
        Purpose::Client => {
            params.distinguished_name.push(DnType::CommonName, format!("luci client on {host_name}"));
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        }
    }
    let key = KeyPair::generate()?;
    let certificate = params.self_signed(&key)?;
    write(key_path, 0o600, &key.serialize_pem())?;
    write(certificate_path, 0o644, &certificate.pem())
}

fn alternative_names(host_name: &str) -> Result<Vec<SanType>, TlsError> {
    let mut names = vec![
        SanType::DnsName("localhost".try_into()?),
        SanType::IpAddress(std::net::Ipv4Addr::LOCALHOST.into()),
        SanType::IpAddress(std::net::Ipv6Addr::LOCALHOST.into()),
    ];
    names.extend(machine::addresses().into_iter().map(SanType::IpAddress));
    let own = match host_name.parse() {
        Ok(address) => SanType::IpAddress(address),
        Err(_) => SanType::DnsName(host_name.try_into()?),
    };
    if !names.contains(&own) {
        names.push(own);
    }
    Ok(names)
}

fn write(path: &Path, mode: u32, text: &str) -> Result<(), TlsError> {
    let fail = |source| TlsError::File { path: path.to_owned(), source };
    let temporary = path.with_extension("new");
    let mut file =
        fs::OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(&temporary).map_err(fail)?;
    file.set_permissions(fs::Permissions::from_mode(mode)).map_err(fail)?;
    io::Write::write_all(&mut file, text.as_bytes()).map_err(fail)?;
    file.sync_all().map_err(fail)?;
    fs::rename(&temporary, path).map_err(fail)
}

/// For browsers.
pub fn server_config(identity: &Identity) -> Result<ServerConfig, TlsError> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::<CertificateFiles>::clone(&identity.files));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// For a node whose certificate is known.
pub fn pinned_config(identity: &Identity, fingerprint: &str) -> Result<ClientConfig, TlsError> {
    client_config(identity, Trust::Pinned(Fingerprint::from_hex(fingerprint)))
}

/// For first contact with a node: accepts any certificate and records its fingerprint. Never send secrets over it.
pub fn looking_config(identity: &Identity) -> Result<(ClientConfig, RecordedFingerprint), TlsError> {
    let seen = RecordedFingerprint::default();
    let config = client_config(identity, Trust::Any(Arc::clone(&seen.0)))?;
    Ok((config, seen))
}

fn client_config(identity: &Identity, trust: Trust) -> Result<ClientConfig, TlsError> {
    let mut config = pinning::client_config(trust, &identity.certificate, &identity.key)?;
    // All traffic to a node shares one HTTP/2 connection, whose pings detect a power loss.
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    // Each configuration serves one node; by default rustls would allocate space for 256 sessions.
    config.resumption = Resumption::in_memory_sessions(1);
    Ok(config)
}

/// The fingerprint recorded at first contact.
#[derive(Debug, Clone, Default)]
pub struct RecordedFingerprint(Arc<Mutex<Option<Fingerprint>>>);

impl RecordedFingerprint {
    pub fn fingerprint(&self) -> Option<String> {
        self.0.lock().ok().and_then(|seen| seen.as_ref().map(Fingerprint::to_string))
    }
}
