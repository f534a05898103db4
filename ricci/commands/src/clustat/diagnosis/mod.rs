//! Gathers the facts for `management::health::diagnosis`, for `clustat --diagnose` and for ricci. Needs neither
//! rgmanager nor corosync. Changes nothing, and every source has a time limit.

mod files;
mod missing_programs;
mod names;
pub mod peers;
mod ring;
mod system;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use management::health::diagnosis::facts::{ConfFile, Facts, KeyFile, NodeFacts};
use management::wire::api::PORT;
use model::conf::types::Conf;
use model::control_socket::{Reply, SocketRequest};
use model::ids::{NodeName, ServiceName};
use model::placement::why::Explanation;
use model::rhel6_text::ServiceState;
use model::status::ClusterStatus;
use node::carrier::LinkInterfaces;
use node::corosync::query;
use node::hazards;

pub use self::files::{corosync_nodes, key_state};
use crate::cluster::client::{AskError, Client, socket_path};
use crate::cluster::{conf_file, root_ticket};

/// Time limit of each source. They are queried in parallel.
pub(crate) const LIMIT: Duration = Duration::from_secs(3);

/// Maximum number of services that rgmanager has to explain.
const EXPLAINED_MAX: usize = 50;
const CERTIFICATE: &str = "/var/lib/ricci/certificate.pem";

/// Where this node keeps its things.
#[derive(Debug, Clone)]
pub struct NodePaths {
    pub conf: PathBuf,
    pub corosync_dir: PathBuf,
    pub socket: PathBuf,
    /// State folder of rgmanager.
    pub state_dir: PathBuf,
    /// Where ricci looks for the tickets of calls.
    pub run_dir: PathBuf,
    /// Whether systemd runs the daemons.
    pub systemd: bool,
    /// Port of ricci on the other nodes.
    pub port: u16,
}

impl NodePaths {
    pub async fn corosync_key(&self) -> Option<Vec<u8>> {
        let path = self.corosync_dir.join("authkey");
        within(move || std::fs::read(&path).ok().filter(|_| key_state(&path) != KeyFile::Missing)).await?
    }
}

impl Default for NodePaths {
    fn default() -> Self {
        Self {
            conf: conf_file::default_path(),
            corosync_dir: "/etc/corosync".into(),
            socket: socket_path(),
            state_dir: "/var/lib/cluster".into(),
            run_dir: root_ticket::run_dir(),
            systemd: std::path::Path::new("/run/systemd/system").is_dir(),
            port: PORT,
        }
    }
}

/// The facts of this node and of the others.
pub async fn gather(places: &NodePaths, service: Option<&ServiceName>) -> Facts {
    let (local, conf) = examine(places).await;
    let down = local.working().into_iter().flat_map(|status| &status.services);
    let down = down.filter(|it| it.state != ServiceState::Started).map(|it| it.name.clone());
    let mut down: Vec<ServiceName> = down.collect();
    down.sort_by_key(|name| Some(name) != service);
    down.truncate(EXPLAINED_MAX);
    let restricted = conf.map(|conf| restricted(&conf, &down)).unwrap_or_default();
    let socket = places.socket.clone();
    let (peers, explanations) = tokio::join!(peers::ask_all(places, &local), within(move || explain(&socket, down)));
    Facts { local, peers, explanations: explanations.unwrap_or_default(), restricted }
}

/// The facts of this node.
pub(super) async fn examine(places: &NodePaths) -> (NodeFacts, Option<Conf>) {
    let here = places.clone();
    let socket = places.socket.clone();
    let (files, status, (ring, in_use), units, other_manager, (firewall, accepted), unwritable) = tokio::join!(
        within(move || files::read(&here)),
        within(move || ask_status(&socket)),
        ring::read(),
        system::units(places),
        system::other_manager(),
        system::firewall(places),
        system::unwritable(places),
    );
    let files = files.unwrap_or_else(files::Files::late);
    let port_accepted =
        matches!(&files.state, ConfFile::Usable(it) if accepted.iter().any(|ports| ports.contains(&it.port)));
    let mut facts = NodeFacts {
        hostname: rustix::system::uname().nodename().to_string_lossy().into_owned(),
        release: crate::VERSION.to_owned(),
        units,
        other_manager,
        conf: files.state,
        key: files.key,
        secrets_missing: files.secrets_missing,
        addresses: names::resolve(files.nodes, &in_use).await,
        unwritable,
        firewall,
        port_accepted,
        ring,
        rgmanager_hangs: matches!(status, None | Some(Err(AskError::Late { .. }))),
        status: status.and_then(Result::ok).flatten(),
        refusal: node::start_refusal::read(&places.socket),
        ..NodeFacts::default()
    };
    facts.silent_devices = facts.own_silent_devices();
    let name = facts.name();
    if let Some((conf, node)) =
        files.conf.as_ref().and_then(|conf| Some((conf, conf.node(&name)?))).filter(|_| places.systemd)
    {
        facts.certificate =
            within(|| std::fs::read_to_string(CERTIFICATE).ok()).await.flatten().map(|it| model::conf::digest(&it).0);
        let address = facts.addresses.iter().find(|it| it.node == name).and_then(|it| it.known.clone());
        let (hazards, lacks, links) = tokio::join!(
            Box::pin(hazards::gather(conf, node, address)),
            Box::pin(missing_programs::find(conf, node)),
            Box::pin(query::link_status(LIMIT))
        );
        facts.own_links = LinkInterfaces::default().read(&links.unwrap_or_default());
        let NodeFacts { address_removers, lacks: at_boot, interface, starts_at_boot, lose_large_packets, .. } = hazards;
        facts = NodeFacts {
            address_removers,
            lacks: [at_boot, lacks].concat(),
            interface,
            starts_at_boot,
            lose_large_packets,
            ..facts
        };
        if conf.qdevice.is_some() && facts.ring.as_ref().is_some_and(|ring| !ring.device_votes) {
            facts.qdevice_log = system::qdevice_log().await;
        }
    }
    (facts, files.conf)
}

fn ask_status(socket: &std::path::Path) -> Result<Option<ClusterStatus>, AskError> {
    Ok(match Client::connect(socket, LIMIT)?.ask(&SocketRequest::Status, LIMIT)? {
        Reply::Status { status } => Some(*status),
        _ => None,
    })
}

fn explain(socket: &std::path::Path, services: Vec<ServiceName>) -> Vec<Explanation> {
    let Ok(mut client) = Client::connect(socket, LIMIT) else { return Vec::new() };
    let replies = services.into_iter().map_while(|service| client.ask(&SocketRequest::Explain { service }, LIMIT).ok());
    let explained = replies.filter_map(|reply| match reply {
        Reply::Explanation { explanation } => Some(*explanation),
        _ => None,
    });
    explained.collect()
}

fn restricted(conf: &Conf, services: &[ServiceName]) -> BTreeMap<ServiceName, Vec<NodeName>> {
    let of = |name: &ServiceName| {
        let domain = conf.domain(conf.service(name)?.domain.as_ref()?).filter(|domain| domain.restricted)?;
        Some((name.clone(), domain.nodes.iter().map(|(node, _)| node.clone()).collect()))
    };
    services.iter().filter_map(of).collect()
}

/// Starts blocking work at once. Its thread is left behind if a disk or the resolver hangs.
pub(super) fn within<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> impl Future<Output = Option<T>> {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // Without a thread, the sender is dropped and the result is `None`.
    let _ = std::thread::Builder::new().name("diagnosis".into()).spawn(move || sender.send(work()).is_ok());
    let limited = tokio::time::timeout(LIMIT, receiver);
    async { limited.await.ok()?.ok() }
}
