//! The certificate chain for browsers. A renewed one takes effect with the next connection.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::{self, PemObject as _};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::TlsError;

/// Changes with the contents and the rights of the two files.
type Stamp = [Option<(u64, u64, i64, i64)>; 2];

/// The files of a chain and of its key.
#[derive(Debug)]
pub struct CertificateFiles {
    paths: [PathBuf; 2],
    last: Mutex<(Stamp, Arc<CertifiedKey>)>,
}

fn stamp(paths: &[PathBuf; 2]) -> Stamp {
    paths.each_ref().map(|path| path.metadata().ok().map(|it| (it.ino(), it.len(), it.ctime(), it.ctime_nsec())))
}

fn read([chain, key]: &[PathBuf; 2]) -> Result<Arc<CertifiedKey>, TlsError> {
    let all = CertificateDer::pem_file_iter(chain).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let all = all.and_then(|all| if all.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(all) });
    let all = all.map_err(|source| TlsError::Pem { path: chain.clone(), source })?;
    let key = PrivateKeyDer::from_pem_file(key).map_err(|source| TlsError::Pem { path: key.clone(), source })?;
    Ok(Arc::new(CertifiedKey::from_der(all, key, &pinning::provider())?))
}

impl CertificateFiles {
    pub(super) fn open(paths: [PathBuf; 2]) -> Result<Self, TlsError> {
        Ok(Self { last: Mutex::new((stamp(&paths), read(&paths)?)), paths })
    }

    /// The last pair that matched, because a renewal replaces one file after the other.
    fn current(&self) -> Arc<CertifiedKey> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let now = stamp(&self.paths);
        if std::mem::replace(&mut last.0, now) != now {
            match read(&self.paths) {
                Ok(renewed) => last.1 = renewed,
                Err(error) => tracing::warn!(error = model::chain(&error), "keeping the previous certificate"),
            }
        }
        Arc::clone(&last.1)
    }

    /// When the certificate expires, in milliseconds since 1970. `None` until the last sixth of its life, because tools
    /// renew it before that.
    pub fn near_end_ms(&self, now_ms: u64) -> Option<u64> {
        let current = self.current();
        let (_, certificate) = X509Certificate::from_der(current.cert.first()?).ok()?;
        let [from, until] = [certificate.validity().not_before, certificate.validity().not_after]
            .map(|time| u64::try_from(time.timestamp()).unwrap_or_default().saturating_mul(1000));
        (until.saturating_sub(now_ms) <= until.saturating_sub(from) / 6).then_some(until)
    }
}

impl ResolvesServerCert for CertificateFiles {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }
}
