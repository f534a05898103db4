//! Sets up and removes the witness of a cluster. Everything is checked first; a task then makes the change.
//!
//! luci has no access to the certificate authority. On its own machine, the package `cluster-witness` issues a
//! certificate through a socket; from another machine, the administrator brings it.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use management::setup::witness::{CERTIFICATE_BYTES_MAX, WitnessCertificate};
use model::sentence;
use model::sentence::Text;
use procedures::clusters::witness::Witness;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UdpSocket, UnixStream, lookup_host};
use tokio::time::timeout;

use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;

/// `cluster-witness.socket`.
const SOCKET: &str = "/run/cluster-witness.socket";
/// Generating the key takes a few seconds.
const ISSUE_WAIT: Duration = Duration::from_secs(25);
const RESOLVE_WAIT: Duration = Duration::from_secs(2);

/// The witness that an administrator has chosen.
pub struct NewWitness {
    /// Empty: this machine.
    pub host: String,
    /// Empty: this machine issues it.
    pub certificate: String,
    /// Continue although the witness is a guest of the cluster.
    pub accept_guest: bool,
}

/// Whether this machine is set up as a witness.
pub fn is_available_here() -> bool {
    Path::new(SOCKET).exists()
}

async fn issue(cluster: &str) -> Result<WitnessCertificate, Text> {
    if !is_available_here() {
        return Err(
            "the luci host is not set up as a witness. Install the package cluster-witness on it, or paste the \
             certificate from a witness on another machine"
                .into(),
        );
    }
    let exchange = async {
        let mut stream = UnixStream::connect(SOCKET).await?;
        stream.write_all(format!("{cluster}\n").as_bytes()).await?;
        let mut text = String::new();
        stream.take(CERTIFICATE_BYTES_MAX as u64).read_to_string(&mut text).await?;
        Ok::<_, io::Error>(WitnessCertificate { text })
    };
    let why = match timeout(ISSUE_WAIT, exchange).await {
        Ok(Ok(certificate)) if certificate.contents().is_ok() => return Ok(certificate),
        // Instead of a certificate, it has printed its error.
        Ok(Ok(output)) => output.text.lines().next().unwrap_or_default().to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "timeout".to_owned(),
    };
    Err(sentence!(
        "cannot get a certificate from the witness on the luci host ({why}). Run as root: cluster-witness setup",
        why
    )
    .into())
}

/// Connecting a UDP socket sends nothing, but selects the source address.
async fn address_towards(node: &Node) -> Option<IpAddr> {
    let address = timeout(RESOLVE_WAIT, lookup_host((node.host.as_str(), node.port))).await.ok()?.ok()?.next()?;
    let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await.ok()?;
    socket.connect(address).await.ok()?;
    socket.local_addr().ok().map(|own| own.ip())
}

impl App {
    /// The address at which the nodes can reach this machine; empty if it is unknown.
    pub async fn own_address(&self, cluster: &Cluster) -> Result<String, AppError> {
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let Some(node) = nodes.first() else { return Ok(String::new()) };
        Ok(address_towards(node).await.map(|address| address.to_string()).unwrap_or_default())
    }

    /// Sets up the witness, or replaces it; returns the task ID.
    pub async fn set_witness(&self, who: &Principal, cluster: &Cluster, new: &NewWitness) -> Result<String, AppError> {
        let is_here = new.certificate.trim().is_empty();
        let typed =
            if is_here && new.host.trim().is_empty() { self.own_address(cluster).await? } else { new.host.clone() };
        let reach = self.reach(cluster);
        let (witness, conf) = Witness::plan(&reach, Some(&typed)).await?;
        let certificate = if is_here {
            issue(&conf.name).await.map_err(|why| AppError::field("certificate", why))?
        } else {
            WitnessCertificate { text: new.certificate.clone() }
        };
        match witness.probe(&reach, &conf, &certificate).await? {
            Some(warning) if !new.accept_guest => return Err(AppError::field("accept_guest", warning)),
            _ => {}
        }
        let host = witness.host.clone().unwrap_or_default();
        let start = Start { secret: Some(certificate.text), ..Start::new(witness, "set-witness", &host, "") };
        self.start(who, cluster, start).await
    }

    /// Removes the quorum device, however it was set up; returns the task ID.
    pub async fn remove_witness(&self, who: &Principal, cluster: &Cluster) -> Result<String, AppError> {
        let (witness, conf) = Witness::plan(&self.reach(cluster), None).await?;
        if management::setup::witness::edit(&conf, None).is_none() {
            return Err(AppError::Conflict("this cluster has no witness".into()));
        }
        for node in self.repo.nodes_of(cluster.id).await? {
            self.clients.paired(&node).map_err(|error| AppError::Conflict(error.text()))?;
        }
        self.start(who, cluster, Start::new(witness, "remove-witness", "", "")).await
    }
}
