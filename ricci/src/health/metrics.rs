//! `/metrics`: this node's own metrics, in the OpenMetrics text format. Monitoring systems authenticate with a
//! certificate that grants no other access. Names begin with `ricci_`; luci's metrics begin with `ha_` and cover whole
//! clusters.

use std::collections::BTreeSet;
use std::sync::Arc;

use machine::atomic_files::off_loop;
use management::formats::openmetrics::{Metrics, NODE_STATES, SERVICE_STATES, UNKNOWN, flag, seconds};
use management::wire::api::{DaemonState, NodeHealth, NodeReport};
use model::conf::types::Conf;
use model::status::ClusterStatus;
use node::fingerprint::Fingerprint;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::app::App;
use crate::cluster::conf;

/// Certificates of monitoring systems, beside cluster.conf.
const MONITORING: &str = "monitoring.pem";

/// Whether a monitoring system has this certificate. The file is read each time: it needs no restart.
pub(crate) async fn is_monitoring(app: &Arc<App>, certificate: &Fingerprint) -> bool {
    let path = app.options.conf.with_file_name(MONITORING);
    let known = off_loop(move || {
        let certificates = CertificateDer::pem_file_iter(path).into_iter().flatten().flatten();
        certificates.map(|one| Fingerprint::of(&one)).collect::<Vec<_>>()
    });
    known.await.contains(certificate)
}

/// The source data of the metrics.
pub(crate) struct MetricsInput {
    pub(crate) now_ms: u64,
    pub(crate) report: NodeReport,
    pub(crate) health: NodeHealth,
    /// `None` if rgmanager does not respond.
    pub(crate) status: Option<Box<ClusterStatus>>,
    /// Names nodes and services while there is no status.
    pub(crate) conf: Option<Conf>,
}

/// The configuration on disk, even if it has errors.
pub(crate) async fn conf_on_disk(app: &App) -> Option<Conf> {
    let (_, text) = conf::read(app).await.ok()??;
    off_loop(move || model::conf::load_view(&text)).await
}

impl MetricsInput {
    fn nodes(&self) -> BTreeSet<&str> {
        let reported = self.status.iter().flat_map(|status| &status.nodes).map(|node| node.name.as_str());
        let configured = self.conf.iter().flat_map(|conf| &conf.nodes).map(|node| node.name.as_str());
        reported.chain(configured).collect()
    }

    fn services(&self) -> BTreeSet<&str> {
        let reported = self.status.iter().flat_map(|status| &status.services).map(|service| service.name.as_str());
        let configured = self.conf.iter().flat_map(|conf| &conf.services).map(|service| service.name.as_str());
        reported.chain(configured).collect()
    }
}

/// All metrics.
pub(crate) fn render(known: &MetricsInput) -> String {
    let mut metrics = Metrics::default();
    programs(&mut metrics, known);
    cluster(&mut metrics, known);
    links(&mut metrics, known);
    files(&mut metrics, known);
    metrics.finish()
}

fn programs(metrics: &mut Metrics, MetricsInput { report, .. }: &MetricsInput) {
    metrics.family("ricci_build_info", "Version of ricci.");
    metrics.sample(&[("version", &report.ricci_version)], 1.0);
    let daemons: [(&str, &DaemonState); 2] = [("corosync", &report.corosync), ("rgmanager", &report.rgmanager)];
    metrics.family("ricci_daemon_running", "Whether a cluster program is running on this node.");
    for (name, daemon) in daemons {
        metrics.sample(&[("daemon", name)], flag(Some(daemon.running)));
    }
    metrics.family("ricci_daemon_info", "Installed version of a cluster program.");
    for (name, daemon) in daemons {
        metrics.sample(&[("daemon", name), ("version", daemon.version.as_deref().unwrap_or(UNKNOWN))], 1.0);
    }
    metrics.family("ricci_cluster_info", "The cluster of this node; empty if it has none.");
    metrics.sample(&[("cluster", report.conf.as_ref().map_or("", |conf| &conf.cluster))], 1.0);
}

fn cluster(metrics: &mut Metrics, known: &MetricsInput) {
    let status = known.status.as_deref();
    let age_ms = status.map(|status| i64::try_from(known.now_ms.saturating_sub(status.at.0)).unwrap_or(i64::MAX));
    let quorum = status.map(|status| status.quorum);
    let votes = |votes: Option<u32>| votes.map_or(f64::NAN, f64::from);
    metrics.single("ricci_data_age_seconds", "Age of the status of the cluster.", age_ms.map_or(f64::NAN, seconds));
    metrics.single("ricci_quorate", "Whether this node has quorum.", flag(quorum.map(|quorum| quorum.quorate)));
    metrics.single("ricci_votes", "Votes counted by this node.", votes(quorum.and_then(|quorum| quorum.votes)));
    let expected = votes(quorum.and_then(|quorum| quorum.votes_expected));
    metrics.single("ricci_votes_expected", "Votes of all nodes and the quorum device.", expected);
    metrics.family("ricci_node_state", "1 for the current state of rgmanager on a node.");
    for name in known.nodes() {
        let node = status.and_then(|status| status.nodes.iter().find(|node| node.name.as_str() == name));
        for (state, of) in NODE_STATES {
            metrics.sample(&[("node", name), ("state", state)], flag(Some(node.map(|node| node.member) == of)));
        }
    }
    let service = |name: &str| status?.services.iter().find(|service| service.name.as_str() == name);
    metrics.family("ricci_service_state", "1 for the current state of a service.");
    for name in known.services() {
        let current = service(name).map(|service| service.state);
        for (state, of) in SERVICE_STATES.map(|state| (state.name(), Some(state))).into_iter().chain([(UNKNOWN, None)])
        {
            metrics.sample(&[("service", name), ("state", state)], flag(Some(current == of)));
        }
    }
    metrics.family("ricci_service_owner_info", "The node that runs a service; empty if none does.");
    for name in known.services() {
        let owner = service(name).map(|service| service.owner.as_ref().map_or("", |owner| owner.as_str()));
        metrics.sample(&[("service", name), ("node", owner.unwrap_or(UNKNOWN))], 1.0);
    }
}

fn links(metrics: &mut Metrics, known: &MetricsInput) {
    let links = known.health.links.as_deref();
    metrics.family("ricci_links_connected", "Working corosync links to another node.");
    let linked = links.into_iter().flatten().map(|link| link.node.as_str());
    // corosync lists no links of a node to itself.
    let others = known.nodes().into_iter().filter(|_| links.is_none());
    for node in linked.chain(others).collect::<BTreeSet<_>>() {
        let connected = links.map(|links| links.iter().filter(|link| link.node.as_str() == node && link.connected));
        let count = connected.and_then(|connected| u32::try_from(connected.count()).ok());
        metrics.sample(&[("node", node)], count.map_or(f64::NAN, f64::from));
    }
    let days = known.report.pauses.iter().flat_map(|pauses| &pauses.days);
    let longest_ms = days.map(|day| day.longest_ms).max();
    let help = "Longest delay of the corosync token in the last 30 days.";
    metrics.single("ricci_longest_pause_seconds", help, longest_ms.map_or(f64::NAN, |ms| seconds(ms.into())));
}

fn files(metrics: &mut Metrics, MetricsInput { report, health, .. }: &MetricsInput) {
    let paths = || health.disks.iter().flat_map(|disk| disk.paths.iter().map(move |path| (path.as_str(), disk)));
    metrics.family("ricci_disk_size_bytes", "Size of the file system of a directory.");
    for (path, disk) in paths() {
        metrics.sample(&[("path", path)], disk.size_bytes as f64);
    }
    metrics.family("ricci_disk_free_bytes", "Free space of the file system of a directory.");
    for (path, disk) in paths() {
        metrics.sample(&[("path", path)], disk.free_bytes as f64);
    }
    let time = |ms: u64| seconds(i64::try_from(ms).unwrap_or(i64::MAX));
    metrics.single("ricci_time_seconds", "Clock of this node as Unix time.", time(health.at_ms));
    metrics.family("ricci_certificate_end_timestamp_seconds", "Unix time at which a certificate expires.");
    for certificate in &health.certificates {
        metrics.sample(&[("file", &certificate.file)], time(certificate.ends_at_ms));
    }
    let missing = u32::try_from(report.secrets_missing.len()).map_or(f64::NAN, f64::from);
    metrics.single(
        "ricci_secrets_missing",
        "Passwords that cluster.conf requires and this node does not have.",
        missing,
    );
}
