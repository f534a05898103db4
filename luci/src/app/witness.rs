//! Sets up and removes the witness of a cluster. Everything is checked first; a task then makes the change.
//!
//! luci has no access to the certificate authority. On its own machine, the package `cluster-witness` issues a
//! certificate through a socket; from another machine, the administrator brings it.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use management::witness::{self, CERTIFICATE_BYTES_MAX, ProbeWitness, WitnessCertificate};
use shared::conf::model::Conf;
use shared::sentence;
use shared::sentence::{Sentence, Text};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UdpSocket, UnixStream, lookup_host};
use tokio::time::timeout;

use super::maintenance::BEGINNING;
use super::tasks::{Input, PairSecret, Plan, WHOLE_CLUSTER};
use super::{App, AppError, Who};
use crate::repo::clusters::Cluster;
use crate::repo::nodes::Node;
use crate::repo::tasks::TaskKind;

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
        return Err("this machine is not a witness. Install the package cluster-witness here, or paste a certificate \
                    from another machine"
            .into());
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
    Err(sentence!("cannot get a certificate from this machine ({why}). Run as root: cluster-witness setup", why).into())
}

/// Connecting a UDP socket sends nothing, but selects the source address.
async fn address_towards(node: &Node) -> Option<IpAddr> {
    let address = timeout(RESOLVE_WAIT, lookup_host((node.host.as_str(), node.port))).await.ok()?.ok()?.next()?;
    let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await.ok()?;
    socket.connect(address).await.ok()?;
    socket.local_addr().ok().map(|own| own.ip())
}

fn refuse(why: Option<Sentence>) -> Result<(), AppError> {
    why.map_or(Ok(()), |why| Err(AppError::Conflict(why.into())))
}

impl App {
    /// The address at which the nodes can reach this machine; empty if it is unknown.
    pub async fn own_address(&self, cluster: &Cluster) -> Result<String, AppError> {
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let Some(node) = nodes.first() else { return Ok(String::new()) };
        Ok(address_towards(node).await.map(|address| address.to_string()).unwrap_or_default())
    }

    /// The configuration and its text, if all nodes are online.
    pub(crate) async fn conf_for_witness(&self, cluster: &Cluster) -> Result<(Conf, String), AppError> {
        let current = self.current_conf(cluster).await?;
        let conf = current.loaded.conf.ok_or(AppError::Findings(current.loaded.findings))?;
        refuse(witness::absence(&conf, self.watchers.snapshot_or_unknown(cluster).live()))?;
        Ok((conf, current.stored.text))
    }

    /// Sets up the witness, or replaces it; returns the task ID.
    pub async fn set_witness(&self, who: &Who, cluster: &Cluster, new: &NewWitness) -> Result<String, AppError> {
        let (conf, text) = self.conf_for_witness(cluster).await?;
        refuse(witness::unsuitable(&conf))?;
        let is_here = new.certificate.trim().is_empty();
        let typed =
            if is_here && new.host.trim().is_empty() { self.own_address(cluster).await? } else { new.host.clone() };
        let host = witness::clean_host(&conf, &typed).map_err(|why| AppError::field("host", why))?;
        refuse(witness::edit(&conf, Some(&host)).and_then(|edit| witness::conflict(&text, &edit)))?;
        let certificate = if is_here {
            issue(&conf.name).await.map_err(|why| AppError::field("certificate", why))?
        } else {
            WitnessCertificate { text: new.certificate.clone() }
        };
        let probe = ProbeWitness::new(&conf, &host, &certificate).map_err(|why| AppError::field("certificate", why))?;
        let nodes = self.nodes_for_witness(cluster, &conf).await?;
        let probes = join_all(nodes.iter().map(|node| async {
            let found = self.clients.paired(node)?.probe_witness(&probe).await?;
            Ok::<_, AppError>((node.name.clone(), found))
        }));
        let probes: Result<Vec<_>, _> = probes.await.into_iter().collect();
        let probes = probes.map_err(|error| AppError::Conflict(error.text()))?;
        match probe.judge(&conf, &probes).map_err(|why| AppError::field("host", why))? {
            Some(warning) if !new.accept_guest => return Err(AppError::field("accept_guest", warning)),
            _ => {}
        }
        self.begin_witness(who, cluster, &nodes, Some((host, certificate))).await
    }

    /// Removes the quorum device, however it was set up; returns the task ID.
    pub async fn remove_witness(&self, who: &Who, cluster: &Cluster) -> Result<String, AppError> {
        let (conf, text) = self.conf_for_witness(cluster).await?;
        let edit =
            witness::edit(&conf, None).ok_or_else(|| AppError::Conflict("this cluster has no witness".into()))?;
        refuse(witness::conflict(&text, &edit))?;
        let nodes = self.nodes_for_witness(cluster, &conf).await?;
        self.begin_witness(who, cluster, &nodes, None).await
    }

    /// All nodes of the configuration must be paired.
    async fn nodes_for_witness(&self, cluster: &Cluster, conf: &Conf) -> Result<Vec<Node>, AppError> {
        let known = self.repo.nodes_of(cluster.id).await?;
        let mut nodes = Vec::new();
        for name in conf.nodes.iter().map(|node| &node.name) {
            let node = known.iter().find(|node| node.name == *name && node.paired_at.is_some());
            let unpaired = || sentence!("{node} is not paired with luci; pair it on the Nodes page", node = name);
            nodes.push(node.ok_or_else(|| AppError::Conflict(unpaired().into()))?.clone());
        }
        Ok(nodes)
    }

    async fn begin_witness(
        &self,
        who: &Who,
        cluster: &Cluster,
        nodes: &[Node],
        new: Option<(String, WitnessCertificate)>,
    ) -> Result<String, AppError> {
        let _beginning = BEGINNING.lock().await;
        self.refuse_other_tasks(cluster).await?;
        let (host, certificate) = new.unzip();
        let action = if host.is_some() { "set-witness" } else { "remove-witness" };
        self.audit(who, Some(&cluster.name), action, host.as_deref().unwrap_or_default(), "", "begun").await?;
        let input = Input::Witness { nodes: nodes.iter().map(|node| node.id).collect(), host };
        // It contains a private key, so it stays in memory like a password.
        let secret = certificate.map(|certificate| PairSecret::Password(certificate.text));
        let plan = Plan { kind: TaskKind::Witness, cluster: Some(cluster.id), input };
        self.begin(who, plan, vec![(WHOLE_CLUSTER, secret)]).await
    }
}
