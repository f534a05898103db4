//! The node's own certificate, generated at the first start, and the listener's TLS settings: 1.2 or newer; any client
//! certificate passes the handshake if the client proves that it has the key, and the request layer compares its
//! fingerprint with the pinned ones. Authorities and validity dates are ignored; only pairing grants access.

use std::path::Path;
use std::sync::Arc;

use machine::atomic_files::{self, FileError};
use node::fingerprint::Fingerprint;
use pinning::{Trust, provider};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ServerConfig};
use rustls::{ClientConfig, DigitallySignedStruct, DistinguishedName as Hint, Error, SignatureScheme};
use time::{Duration, OffsetDateTime};

use super::old_certificate;

/// This node's certificate, in the state folder.
pub(crate) const CERTIFICATE: &str = "certificate.pem";
/// Pinned by managers, so it must outlive the node.
const CERTIFICATE_DAYS: i64 = 3650;

/// Why the server certificate is unavailable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot create a certificate")]
    Make(#[from] rcgen::Error),
    #[error("{path} is damaged; restore it, or remove both .pem files and pair every manager again")]
    Damaged {
        path: String,
        #[source]
        source: rustls::pki_types::pem::Error,
    },
    #[error("{present} exists, but {missing} is missing; restore it, or remove {present} and pair every manager again")]
    Half { missing: String, present: String },
    #[error("cannot use the certificate")]
    Unusable(#[from] Error),
}

/// Certificate and key of this node.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
}

impl Identity {
    /// Reads the pair from the state folder, or generates and stores it there at the first start.
    pub(crate) fn open(state_dir: &Path, hostname: &str) -> Result<Self, TlsError> {
        atomic_files::create_folder(state_dir, 0o700)?;
        let certificate_path = state_dir.join(CERTIFICATE);
        let key_path = state_dir.join("key.pem");
        let shown = |path: &Path| path.display().to_string();
        match (atomic_files::read(&certificate_path)?, atomic_files::read(&key_path)?) {
            (Some(certificate), Some(key)) => Ok(Self {
                certificate: CertificateDer::from_pem_slice(&certificate)
                    .map_err(|source| TlsError::Damaged { path: shown(&certificate_path), source })?,
                key: PrivateKeyDer::from_pem_slice(&key)
                    .map_err(|source| TlsError::Damaged { path: shown(&key_path), source })?,
            }),
            (Some(_), None) => Err(TlsError::Half { missing: shown(&key_path), present: shown(&certificate_path) }),
            // A key without a certificate means that the first start was interrupted. No client has seen the
            // certificate.
            (None, _) => {
                let (made, certificate_pem, key_pem) = Self::make(hostname)?;
                atomic_files::write_atomic(&key_path, key_pem.as_bytes(), 0o600)?;
                atomic_files::write_atomic(&certificate_path, certificate_pem.as_bytes(), 0o644)?;
                Ok(made)
            }
        }
    }

    fn make(hostname: &str) -> Result<(Self, String, String), TlsError> {
        let mut params = CertificateParams::new(vec![])?;
        // Use a unique name per node, so that clients that look up certificates by subject do not confuse them.
        let mut name = DistinguishedName::new();
        name.push(DnType::CommonName, format!("ricci on {hostname} {}", uuid::Uuid::new_v4().simple()));
        params.distinguished_name = name;
        let now = OffsetDateTime::now_utc();
        // Backdated by one day, for managers whose clock is behind.
        params.not_before = now - Duration::days(1);
        params.not_after = now + Duration::days(CERTIFICATE_DAYS);
        let key = KeyPair::generate()?;
        let certificate = params.self_signed(&key)?;
        let certificate_pem = certificate.pem();
        let key_pem = key.serialize_pem();
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
        Ok((Self { certificate: certificate.der().clone(), key }, certificate_pem, key_pem))
    }

    /// The fingerprint that an administrator compares when pairing.
    pub(crate) fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.certificate)
    }

    /// For a connection to another node.
    pub(crate) fn client_config(&self, trust: Trust) -> Result<ClientConfig, TlsError> {
        Ok(pinning::client_config(trust, &self.certificate, &self.key)?)
    }

    /// The TLS configuration of the listener.
    pub(crate) fn server_config(&self) -> Result<Arc<ServerConfig>, TlsError> {
        let provider = provider();
        let verifier = AnyProvenCertificate { algorithms: provider.signature_verification_algorithms };
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_single_cert(vec![self.certificate.clone()], self.key.clone_key())?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // No session resumption: every connection verifies the client's key.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        Ok(Arc::new(config))
    }
}

/// Fills a buffer with cryptographically secure random bytes; false if the system has none.
pub(crate) fn fill_random(buffer: &mut [u8]) -> bool {
    provider().secure_random.fill(buffer).is_ok()
}

#[derive(Debug)]
struct AnyProvenCertificate {
    algorithms: WebPkiSupportedAlgorithms,
}

impl AnyProvenCertificate {
    /// The library cannot read version 1 certificates.
    fn verify_old(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Option<HandshakeSignatureValid> {
        let is_signed = old_certificate::is_signed(&self.algorithms, cert, message, (dss.scheme, dss.signature()));
        is_signed.then(HandshakeSignatureValid::assertion)
    }
}

impl ClientCertVerifier for AnyProvenCertificate {
    fn client_auth_mandatory(&self) -> bool {
        // A client without a certificate can use only the liveness check.
        false
    }

    fn root_hint_subjects(&self) -> &[Hint] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // The client is identified per request, by fingerprint, so that unpairing works on open connections too.
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let verified = verify_tls12_signature(message, cert, dss, &self.algorithms);
        verified.or_else(|error| self.verify_old(message, cert, dss).ok_or(error))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let verified = verify_tls13_signature(message, cert, dss, &self.algorithms);
        // TLS 1.3 has no signatures of this kind.
        let is_known = !matches!(
            dss.scheme,
            SignatureScheme::RSA_PKCS1_SHA256 | SignatureScheme::RSA_PKCS1_SHA384 | SignatureScheme::RSA_PKCS1_SHA512
        );
        verified.or_else(|error| self.verify_old(message, cert, dss).filter(|_| is_known).ok_or(error))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
