//! Which certificates of mail and webhook servers luci accepts: those of the system's authorities, those of an authority
//! that an administrator has pasted, and a pasted certificate itself.

use std::sync::Arc;

use pinning::provider;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use rustls_platform_verifier::Verifier;
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

use super::TlsError;

/// The trust of one notification channel.
#[derive(Debug)]
pub(crate) struct ServerTrust {
    pasted: Vec<CertificateDer<'static>>,
    authorities: Verifier,
}

impl ServerTrust {
    /// `pasted`: certificates in PEM format, or nothing.
    pub(crate) fn new(pasted: &str) -> Result<Self, TlsError> {
        let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pasted.as_bytes()).collect();
        let certificates = certificates.map_err(|source| TlsError::Authority { source: Some(source) })?;
        if certificates.is_empty() && !pasted.trim().is_empty() {
            return Err(TlsError::Authority { source: None });
        }
        let authorities = Verifier::new_with_extra_roots(certificates.clone(), provider())?;
        Ok(Self { pasted: certificates, authorities })
    }

    /// For a library that takes no verifier. Its handshake must have proved that the server has the key of `chain`.
    pub(crate) fn check(&self, chain: Vec<Vec<u8>>, server: &str) -> Result<(), String> {
        let chain = Vec::from_iter(chain.into_iter().map(CertificateDer::from));
        let (own, intermediates) = chain.split_first().ok_or("the server has sent no certificate")?;
        let name = ServerName::try_from(server).map_err(|error| error.to_string())?;
        let verified = self.verify_server_cert(own, intermediates, &name, &[], UnixTime::now());
        verified.map(drop).map_err(|error| without_prefix(&error.to_string()).to_owned())
    }
}

/// For webhooks.
pub fn public_config(pasted: &str) -> Result<ClientConfig, TlsError> {
    let trust = Arc::new(ServerTrust::new(pasted)?);
    let config = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
    Ok(config.dangerous().with_custom_certificate_verifier(trust).with_no_client_auth())
}

/// rustls prints these words before the errors of this module.
pub(crate) fn without_prefix(error: &str) -> &str {
    error.strip_prefix("unexpected error: ").unwrap_or(error)
}

/// `openssl req -x509` marks its certificate as an authority, and by default puts the name only into the subject. The
/// usual verification rejects both.
fn check_pasted(der: &CertificateDer<'_>, server: &ServerName<'_>, now: UnixTime) -> Result<(), String> {
    let (_, certificate) = X509Certificate::from_der(der).map_err(|error| format!("invalid certificate: {error}"))?;
    let validity = certificate.validity();
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now > validity.not_after.timestamp() {
        let date = validity.not_after.to_datetime().date();
        return Err(format!("the server's certificate expired on {date}; create a new one, and paste it"));
    }
    if now < validity.not_before.timestamp() {
        let date = validity.not_before.to_datetime().date();
        return Err(format!("the server's certificate is not valid yet (from {date}); check the clocks"));
    }
    let wanted = server.to_str();
    let mut names = alternative_names(&certificate);
    let is_named = if names.is_empty() {
        names.extend(certificate.subject().iter_common_name().filter_map(|it| Some(it.as_str().ok()?.to_owned())));
        names.iter().any(|name| covers(name, wanted.trim_end_matches('.')))
    } else {
        ParsedCertificate::try_from(der).and_then(|parsed| verify_server_name(&parsed, server)).is_ok()
    };
    if is_named {
        return Ok(());
    }
    let remedy = format!("a certificate for {wanted}");
    Err(match names.is_empty() {
        true => format!("the server's certificate has no host name; create {remedy}"),
        false => format!("the server's certificate is for {}; use that name, or create {remedy}", names.join(", ")),
    })
}

fn alternative_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let Ok(Some(extension)) = certificate.subject_alternative_name() else { return Vec::new() };
    let text = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(std::net::IpAddr::from);
            Some(v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(std::net::IpAddr::from)).ok()?.to_string())
        }
        _ => None,
    };
    extension.value.general_names.iter().filter_map(text).collect()
}

/// A wildcard stands for one label.
fn covers(name: &str, host: &str) -> bool {
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, parent))) => domain.eq_ignore_ascii_case(parent),
        _ => name.eq_ignore_ascii_case(host),
    }
}

impl ServerCertVerifier for ServerTrust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.pasted.iter().any(|pasted| pasted.as_ref() == own.as_ref()) {
            return check_pasted(own, server, now).map(|()| ServerCertVerified::assertion()).map_err(Error::General);
        }
        self.authorities.verify_server_cert(own, intermediates, server, ocsp_response, now).map_err(|error| {
            if !X509Certificate::from_der(own).is_ok_and(|(_, it)| it.subject() == it.issuer()) {
                return error;
            }
            let which = if self.pasted.is_empty() { "" } else { " that differs from the pasted one" };
            Error::General(format!(
                "the server has a self-signed certificate{which}; to trust it, paste it under Certificate authority"
            ))
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}
