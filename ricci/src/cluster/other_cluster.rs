//! Determines which cluster an already running corosync belongs to, and whether it may be stopped to form a cluster
//! here. Called before a key or a configuration is written and before the cluster starts. Debian starts corosync at
//! installation with a packaged configuration of one node on the loopback address: that one is stopped. No other
//! cluster is ever touched.

use std::path::Path;
use std::time::Duration;

use machine::atomic_files;
use management::wire::api::{CorosyncCluster, ProblemCode};
use model::sentence;
use model::sentence::Sentence;
use node::corosync::RuntimeConf;
use node::other_managers;

use super::conf;
use crate::app::App;
use crate::host::{Daemon, Host};
use crate::http::problem::ApiError;

/// How long the report on the node waits for corosync; it is returned without the answer.
pub(crate) const REPORT_WAIT: Duration = Duration::from_secs(2);
/// How long a change waits for corosync; it fails without the answer.
const CHANGE_WAIT: Duration = Duration::from_secs(20);

/// The cluster file system of Proxmox VE. It runs on every host, and replaces corosync.conf.
const PROXMOX: &str = "/usr/bin/pmxcfs";

/// The cluster of the corosync that runs here, if ricci did not set it up; `None` also if corosync does not run.
pub(crate) async fn find(app: &App, wait: Duration) -> Result<Option<CorosyncCluster>, ApiError> {
    // Without systemd, ricci itself starts corosync, with its own configuration.
    if !matches!(app.host, Host::Systemd(_)) {
        return Ok(None);
    }
    // An earlier release may have made such a host a node.
    if Path::new(PROXMOX).exists() && conf::on_disk(app).await?.is_none() {
        let name = "Proxmox VE".to_owned();
        let members = vec![app.hostname.clone()];
        return Ok(Some(CorosyncCluster { name, members, packaged: false, proxmox: true }));
    }
    let state = app.host.state(Daemon::Corosync).await.map_err(|error| ApiError::internal(&error))?;
    if !state.running {
        return Ok(None);
    }
    let running = RuntimeConf::query(wait).await.map_err(|error| {
        ApiError::refused(sentence!(
            "corosync runs on {hostname} but does not respond ({error}). Restart it with: systemctl restart corosync",
            hostname = app.hostname,
            error = model::chain(&error)
        ))
    })?;
    let running = CorosyncCluster {
        name: running.name().to_owned(),
        members: running.labels(),
        packaged: running.is_packaged(),
        proxmox: false,
    };
    let own = conf::on_disk(app).await?.map(|conf| conf.cluster);
    Ok((running.packaged || Some(&running.name) != own.as_ref()).then_some(running))
}

/// Stops a corosync that runs with its packaged configuration; refuses if this node belongs to another cluster.
pub(super) async fn make_room(app: &App, who: &str) -> Result<(), ApiError> {
    if matches!(app.host, Host::Systemd(_))
        && let Some(other_managers::Manager { name, unit, .. }) = atomic_files::off_loop(other_managers::running).await
    {
        return Err(ApiError::new(
            ProblemCode::ClusterRunning,
            sentence!(
                "{name} is running on {hostname}, and only one cluster manager can use corosync. If the node is to \
                 join this cluster, disable {name} there with: systemctl disable --now {unit}",
                name,
                hostname = app.hostname,
                unit
            ),
        ));
    }
    let Some(other) = find(app, CHANGE_WAIT).await? else { return Ok(()) };
    if !other.packaged {
        return Err(ApiError::new(ProblemCode::ClusterRunning, refusal(&app.hostname, &other)));
    }
    app.host.stop(Daemon::Corosync).await.map_err(|error| ApiError::internal(&error))?;
    tracing::info!(who, "corosync ran with its packaged configuration and was stopped to set up the cluster");
    Ok(())
}

fn refusal(hostname: &str, other: &CorosyncCluster) -> Sentence {
    if let Some(obstacle) = other.lasting_obstacle(hostname) {
        return obstacle;
    }
    sentence!(
        "{hostname} already belongs to the corosync cluster \"{cluster}\" (members: {members}). Remove it from that \
         cluster first, or choose another node",
        hostname,
        cluster = other.name,
        members = other.members.join(", ")
    )
}
