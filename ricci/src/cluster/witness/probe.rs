//! Finds out whether a host can be the witness of this node, before anything is changed.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use machine::atomic_files;
use machine::process::capture;
use management::setup::witness::{ProbeWitness, WitnessIdentity, WitnessProbe};
use node::corosync::addresses::Addresses;
use pinning::Trust;
use pinning::fingerprint::Fingerprint;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::RUN_WAIT;
use crate::app::App;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

const CONNECT_WAIT: Duration = Duration::from_secs(5);
/// Message types and an option of the protocol of corosync-qnetd (`msg.h` and `tlv.h` in its source).
const PREINIT: u16 = 0;
const PREINIT_REPLY: u16 = 1;
const STARTTLS: u16 = 2;
const CLUSTER_NAME: u16 = 1;
const REPLY_BYTES_MAX: u32 = 1024;
/// Where libvirt describes the virtual machines of this node, defined and running.
const GUEST_FOLDERS: [&str; 2] = ["/etc/libvirt/qemu", "/run/libvirt/qemu"];

pub(super) fn is_installed() -> bool {
    Path::new("/usr/sbin/corosync-qdevice").exists()
}

pub(crate) async fn probe(
    State(app): State<Arc<App>>,
    JsonBody(probe): JsonBody<ProbeWitness>,
) -> Result<Json<WitnessProbe>, ApiError> {
    let folder = app.options.corosync_dir.clone();
    let host = probe.host.clone();
    // As for corosync.conf, so that the same address is tested.
    let (is_loopback, address) = atomic_files::off_loop(move || {
        let mut addresses = Addresses::read(&folder);
        (!addresses.resolve([host.as_str()]).is_empty(), addresses.of(&host))
    })
    .await;
    let address = match address {
        _ if is_loopback => return Ok(Json(WitnessProbe::OwnAddress)),
        Some(address) if is_own(address).await? => return Ok(Json(WitnessProbe::OwnAddress)),
        Some(address) => SocketAddr::new(address, probe.port),
        None => return Ok(Json(WitnessProbe::Unresolved)),
    };
    if !is_installed() {
        return Ok(Json(WitnessProbe::NoPackage));
    }
    let ProbeWitness { cluster, identity, .. } = probe;
    Ok(Json(match timeout(CONNECT_WAIT, fingerprint(address, &cluster)).await {
        Err(_) => WitnessProbe::Unreachable { why: "timeout".to_owned() },
        Ok(Err(error)) => WitnessProbe::Unreachable { why: error.kind().to_string() },
        Ok(Ok(found)) if found != Fingerprint::from_hex(&identity.fingerprint) => WitnessProbe::OtherServer,
        // A container shares the boot ID of its host.
        Ok(Ok(_)) if identity.boot_id == app.boot_id.0 => WitnessProbe::Guest,
        Ok(Ok(_)) => {
            let is_guest =
                atomic_files::off_loop(move || is_defined_in(&GUEST_FOLDERS.map(Path::new), &identity)).await;
            if is_guest { WitnessProbe::Guest } else { WitnessProbe::Reached }
        }
    }))
}

/// `bind` cannot decide this: load balancers allow foreign addresses.
async fn is_own(address: IpAddr) -> Result<bool, ApiError> {
    if address.is_loopback() || address.is_unspecified() {
        return Ok(true);
    }
    let shown = capture("ip", &["-oneline", "address", "show", "to", &address.to_string()], RUN_WAIT).await?;
    Ok(!shown.stdout.trim().is_empty())
}

fn message(kind: u16, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
    [&kind.to_be_bytes()[..], &length.to_be_bytes()[..], body].concat()
}

/// Speaks to corosync-qnetd until it has shown its certificate. This takes no part in a vote.
async fn fingerprint(address: SocketAddr, cluster: &str) -> io::Result<Fingerprint> {
    let length = u16::try_from(cluster.len()).map_err(|_| io::ErrorKind::InvalidInput)?;
    let name = [&CLUSTER_NAME.to_be_bytes()[..], &length.to_be_bytes()[..], cluster.as_bytes()].concat();
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(&message(PREINIT, &name)).await?;
    let kind = stream.read_u16().await?;
    let length = stream.read_u32().await?;
    if kind != PREINIT_REPLY || length > REPLY_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    stream.read_exact(&mut vec![0; length as usize]).await?;
    stream.write_all(&message(STARTTLS, &[])).await?;
    let seen = Arc::new(Mutex::new(None));
    let config = pinning::client(Trust::Any(Arc::clone(&seen))).map_err(io::Error::other)?.with_no_client_auth();
    // The handshake may fail afterwards, because this client has no certificate.
    let handshake = TlsConnector::from(Arc::new(config)).connect(ServerName::from(address.ip()), stream).await;
    let seen = seen.lock().unwrap_or_else(PoisonError::into_inner).take();
    seen.ok_or_else(|| handshake.err().unwrap_or_else(|| io::ErrorKind::InvalidData.into()))
}

/// Whether a virtual machine in these folders has a network interface of the witness.
fn is_defined_in(folders: &[&Path], identity: &WitnessIdentity) -> bool {
    let entries = folders.iter().filter_map(|folder| std::fs::read_dir(folder).ok()).flatten().flatten();
    let definitions = entries.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|it| it == "xml"));
    definitions.filter_map(|path| std::fs::read_to_string(path).ok()).any(|definition| {
        identity.mac_addresses.iter().any(|mac| definition.contains(&format!("<mac address='{mac}'")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn virtual_machine_is_recognized_by_its_mac_address() {
        let folder = tempfile::tempdir().unwrap();
        let definition = "<domain><interface type='bridge'><mac address='52:54:00:aa:bb:01'/></interface></domain>";
        std::fs::write(folder.path().join("console.xml"), definition).unwrap();
        for (mac, expected) in [("52:54:00:aa:bb:01", true), ("52:54:00:aa:bb:02", false), ("", false)] {
            let identity = WitnessIdentity { mac_addresses: vec![mac.to_owned()], ..WitnessIdentity::default() };
            assert_eq!(is_defined_in(&[&folder.path().join("none"), folder.path()], &identity), expected, "{mac}");
        }
    }
}
