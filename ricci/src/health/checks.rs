//! Collects data on problems that can go unnoticed on this node: disk space, clock, certificate and corosync links.
//! luci evaluates the data with `management::health::checks`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::atomic_files::off_loop;
use management::wire::api::{Certificate, FileSystem, NodeHealth, NodeLink};
use node::corosync::query;
use rustix::fs::{StatVfsMountFlags, stat, statvfs};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::time::Instant;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::app::App;
use crate::auth::tls::CERTIFICATE;
use crate::clock::now_ms;
use crate::host::Daemon;

/// Timeout for the corosync query.
const LINKS_WAIT: Duration = Duration::from_secs(2);
/// Logs of the system and of corosync.
const LOGS: &str = "/var/log";

/// Collects all values. Unreadable values are omitted, and the reason is logged.
pub(crate) async fn read(app: &App) -> NodeHealth {
    let begun = Instant::now();
    let paths = folders(app);
    let certificate = app.options.state_dir.join(CERTIFICATE);
    let files = off_loop(move || (disks(&paths), certificates(&certificate)));
    let ((disks, certificates), links) = tokio::join!(files, links(app));
    // Read the clock last, so that the value is still current when the response arrives.
    NodeHealth {
        took_ms: u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX),
        at_ms: now_ms(),
        disks,
        certificates,
        links,
    }
}

/// Where the cluster software writes.
pub(crate) fn folders(app: &App) -> [PathBuf; 3] {
    [app.options.cluster_state_dir.clone(), LOGS.into(), "/".into()]
}

/// The file systems of these directories, each once.
pub(crate) fn disks(paths: &[PathBuf]) -> Vec<FileSystem> {
    let mut found: BTreeMap<u64, FileSystem> = BTreeMap::new();
    for path in paths {
        match disk(path) {
            Ok((device, disk)) => found.entry(device).or_insert(disk).paths.push(path.display().to_string()),
            Err(error) => tracing::warn!("cannot read the free space of {}: {error}", path.display()),
        }
    }
    found.into_values().collect()
}

/// Device and space of the file system of a directory, which may not exist yet.
fn disk(path: &Path) -> io::Result<(u64, FileSystem)> {
    let present = path.ancestors().find(|path| path.exists()).unwrap_or(path);
    let device = stat(present)?.st_dev;
    let space = statvfs(present)?;
    let disk = FileSystem {
        paths: Vec::new(),
        size_bytes: space.f_blocks.saturating_mul(space.f_frsize),
        free_bytes: space.f_bavail.saturating_mul(space.f_frsize),
        read_only: space.f_flag.contains(StatVfsMountFlags::RDONLY),
    };
    Ok((device, disk))
}

fn certificates(path: &Path) -> Vec<Certificate> {
    let ends_at_ms = CertificateDer::from_pem_file(path).ok().and_then(|der| ends_at_ms(&der));
    let certificate = ends_at_ms.map(|ends_at_ms| Certificate { file: path.display().to_string(), ends_at_ms });
    certificate.into_iter().collect()
}

fn ends_at_ms(der: &[u8]) -> Option<u64> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    u64::try_from(certificate.validity().not_after.timestamp()).ok()?.checked_mul(1000)
}

/// The links to the other nodes, as corosync reports them.
async fn links(app: &App) -> Option<Vec<NodeLink>> {
    if !app.host.state(Daemon::Corosync).await.is_ok_and(|state| state.running) {
        return None;
    }
    let nodes = match query::link_status(LINKS_WAIT).await {
        Ok(nodes) => nodes,
        Err(error) => {
            tracing::warn!(error = model::chain(&error), "corosync did not report its links");
            return None;
        }
    };
    let others = nodes.into_iter().filter(|node| !node.is_local);
    let links = others.flat_map(|other| {
        let node = other.name.unwrap_or_else(|| other.node.to_string().into());
        other.links.into_iter().map(move |link| NodeLink {
            node: node.clone(),
            number: link.number,
            connected: link.connected,
        })
    });
    Some(links.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_of_one_file_system_are_reported_together() {
        let folder = tempfile::tempdir().unwrap();
        let missing = folder.path().join("not/yet");
        let found = disks(&[folder.path().to_owned(), missing.clone(), "/proc".into()]);
        let paths = [folder.path(), &missing].map(|path| path.display().to_string());
        let disk = found.iter().find(|disk| disk.paths == paths).unwrap();
        assert!(disk.free_bytes > 0 && disk.free_bytes <= disk.size_bytes && !disk.read_only, "{disk:?}");
        assert_eq!(found.len(), 2);
    }
}
