//! TLS connections to a ricci that is identified by its certificate only: names, dates and authorities are ignored.
//! Used by luci, by `ccs`, and by ricci to connect to other nodes.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod fingerprint;
pub mod version1;

use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use rustls::client::WantsClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, SignatureScheme};

use crate::fingerprint::Fingerprint;

/// Part of the handshake error if the certificate does not match.
pub const OTHER_CERTIFICATE: &str = "the certificate does not match the stored one";

/// Which certificate the server must have.
#[derive(Debug, Clone)]
pub enum Trust {
    Pinned(Fingerprint),
    /// Any; its fingerprint is stored here. Nothing secret may be sent.
    Any(Arc<Mutex<Option<Fingerprint>>>),
}

/// The only place that selects the cryptography provider. All connections share one.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> =
        LazyLock::new(|| Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    Arc::clone(&PROVIDER)
}

/// A client that accepts only the trusted server. The caller selects the client certificate.
pub fn client(trust: Trust) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
    Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(Verifier { trust, provider: provider() })))
}

/// A client with this certificate and key.
pub fn client_config(
    trust: Trust,
    certificate: &CertificateDer<'static>,
    key: &PrivateKeyDer<'static>,
) -> Result<ClientConfig, Error> {
    client(trust)?.with_client_auth_cert(vec![certificate.clone()], key.clone_key())
}

#[derive(Debug)]
struct Verifier {
    trust: Trust,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let fingerprint = Fingerprint::of(end_entity);
        match &self.trust {
            Trust::Pinned(pinned) if *pinned == fingerprint => {}
            Trust::Pinned(_) => return Err(Error::General(OTHER_CERTIFICATE.into())),
            Trust::Any(seen) => *seen.lock().unwrap_or_else(PoisonError::into_inner) = Some(fingerprint),
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let upgraded = version1::upgraded(cert);
        verify_tls12_signature(
            message,
            upgraded.as_ref().unwrap_or(cert),
            dss,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let upgraded = version1::upgraded(cert);
        verify_tls13_signature(
            message,
            upgraded.as_ref().unwrap_or(cert),
            dss,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
