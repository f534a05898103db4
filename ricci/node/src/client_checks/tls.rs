//! TLS for client checks.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use machine::atomic_files::off_loop;
use model::conf::services::client_checks::ClientCheck;
use model::conf::services::databases::DatabaseKind;
use model::sentence;
use pinning::Trust;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls_platform_verifier::Verifier;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::{BoxedStream, RequestFault, quote};

/// The system's certificate authorities are read again after this time.
const AUTHORITIES_LIFE: Duration = Duration::from_secs(60);
const DATABASE_LIMIT: Duration = Duration::from_secs(5);

fn failed(error: impl std::fmt::Display) -> RequestFault {
    RequestFault::error(sentence!("TLS failed: {error}", error = quote(error.to_string().as_bytes())))
}

/// Accepts any certificate, as database clients do by default.
pub(crate) fn unverified() -> Result<ClientConfig, rustls::Error> {
    Ok(pinning::client(Trust::Any(Arc::default()))?.with_no_client_auth())
}

/// Blocks while it reads the system's certificate authorities.
pub(crate) fn verified() -> Result<ClientConfig, rustls::Error> {
    static KEPT: Mutex<Option<(Instant, Arc<Verifier>)>> = Mutex::new(None);
    let mut kept = KEPT.lock().unwrap_or_else(PoisonError::into_inner);
    let verifier = match kept.clone().filter(|(read, _)| read.elapsed() < AUTHORITIES_LIFE) {
        Some((_, verifier)) => verifier,
        None => Arc::clone(&kept.insert((Instant::now(), Arc::new(Verifier::new(pinning::provider())?))).1),
    };
    let builder = ClientConfig::builder_with_provider(pinning::provider()).with_safe_default_protocol_versions()?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

async fn handshake(
    check: Option<&ClientCheck>,
    mut config: ClientConfig,
    wire: BoxedStream,
) -> Result<TlsStream<BoxedStream>, RequestFault> {
    // A resumed session would hide a replaced certificate.
    config.resumption = Resumption::disabled();
    let name = match check.and_then(|check| check.attribute("host")?.split(':').next()) {
        Some(host) => ServerName::try_from(host.to_owned()).map_err(failed)?,
        None => ServerName::from(check.and_then(|check| check.address).unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED))),
    };
    let stream = TlsConnector::from(Arc::new(config)).connect(name, wire).await;
    stream.map_err(|error| if error.kind() == std::io::ErrorKind::InvalidData { failed(error) } else { error.into() })
}

/// Encrypts a connection to a database.
pub(super) async fn for_database(check: Option<&ClientCheck>, wire: BoxedStream) -> Result<BoxedStream, RequestFault> {
    Ok(Box::new(handshake(check, unverified().map_err(failed)?, wire).await?))
}

/// Always checks the dates of the certificate; with `verify`, also its issuer and name.
pub(super) async fn for_web(check: &ClientCheck, wire: BoxedStream) -> Result<BoxedStream, RequestFault> {
    let verifies = check.attribute("verify").is_some_and(model::agents::mapping::is_true);
    let config = if verifies { off_loop(verified).await } else { unverified() };
    let stream = handshake(Some(check), config.map_err(failed)?, wire).await?;
    if let Some(certificate) = stream.get_ref().1.peer_certificates().and_then(<[_]>::first) {
        check_dates(certificate)?;
    }
    Ok(Box::new(stream))
}

/// From when and until when the certificate at the address of a check is valid. The check itself reports a failure.
pub async fn served_certificate(
    check: &ClientCheck,
    owner: &model::ids::NodeName,
) -> Option<[time::OffsetDateTime; 2]> {
    let read = async {
        let host = check.address.map_or_else(|| owner.to_string(), |address| address.to_string());
        let wire = Box::new(tokio::net::TcpStream::connect((host, check.port?)).await.ok()?);
        let stream = handshake(Some(check), unverified().ok()?, wire).await.ok()?;
        dates(stream.get_ref().1.peer_certificates()?.first()?).ok()
    };
    tokio::time::timeout(Duration::from_millis(check.timeout_ms), read).await.ok()?
}

/// The same for a replicated database. `None` also if its server offers no TLS.
pub async fn database_certificate(kind: DatabaseKind, address: SocketAddr) -> Option<[time::OffsetDateTime; 2]> {
    let read = async {
        let wire: BoxedStream = Box::new(tokio::net::TcpStream::connect(address).await.ok()?);
        let wire = match kind {
            DatabaseKind::Postgresql => super::postgresql::request_tls(wire).await,
            DatabaseKind::Mariadb => super::mysql::request_tls(wire).await,
            DatabaseKind::Redis | DatabaseKind::Valkey => None,
        };
        let stream = handshake(None, unverified().ok()?, wire?).await.ok()?;
        dates(stream.get_ref().1.peer_certificates()?.first()?).ok()
    };
    tokio::time::timeout(DATABASE_LIMIT, read).await.ok()?
}

fn dates(certificate: &[u8]) -> Result<[time::OffsetDateTime; 2], RequestFault> {
    let (_, certificate) = X509Certificate::from_der(certificate).map_err(failed)?;
    Ok([certificate.validity().not_before.to_datetime(), certificate.validity().not_after.to_datetime()])
}

fn check_dates(certificate: &[u8]) -> Result<(), RequestFault> {
    let [from, until] = dates(certificate)?;
    let now = time::OffsetDateTime::now_utc();
    if until < now {
        Err(RequestFault::error(sentence!("the certificate expired on {date}", date = until.date().to_string())))
    } else if now < from {
        Err(RequestFault::error(sentence!(
            "the certificate is not valid before {date}",
            date = from.date().to_string()
        )))
    } else {
        Ok(())
    }
}
