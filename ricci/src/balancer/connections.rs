//! Keeps connections alive across a failover: the kernels of all nodes synchronize their connection tables, so that the
//! next node can keep forwarding. Every node sends and receives, regardless of which one runs the load balancer.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use machine::process::capture;
use model::conf::types::Conf;

use crate::app::App;
use crate::cluster::conf;

/// A load balancer can be added at any time.
const EVERY: Duration = Duration::from_secs(30);
const WAIT: Duration = Duration::from_secs(10);
const PROGRAM: &str = "/usr/sbin/ipvsadm";

/// Starts the kernel's synchronization when cluster.conf has a load balancer. Returns once it is running.
pub(crate) async fn synchronize(app: Arc<App>) {
    let mut stopping = app.stopping.clone();
    let mut told = String::new();
    loop {
        match start(&app).await {
            Ok(true) => return,
            Ok(false) => {}
            Err(why) if why != told => {
                tracing::warn!(why, "load balancer connections will not survive a failover");
                told = why;
            }
            Err(_) => {}
        }
        tokio::select! {
            () = tokio::time::sleep(EVERY) => {}
            _ = stopping.changed() => return,
        }
    }
}

/// `false` if there is nothing to synchronize.
async fn start(app: &App) -> Result<bool, String> {
    let Ok(Some((_, text))) = conf::read(app).await else { return Ok(false) };
    if !text.contains("<lvs") || !Path::new(PROGRAM).exists() {
        return Ok(false);
    }
    let Some(conf) = model::conf::load_view(&text) else { return Ok(false) };
    let interface = interface(&conf).await.ok_or("no node name of cluster.conf has an address of this node")?;
    let number = sync_id(&conf.name).to_string();
    let running = run(PROGRAM, &["--list", "--daemon"]).await?;
    for state in ["master", "backup"] {
        if !running.contains(&format!("{state} sync daemon")) {
            run(PROGRAM, &["--start-daemon", state, "--mcast-interface", &interface, "--syncid", &number]).await?;
        }
    }
    tracing::info!(interface, number, "load balancer connections will survive a failover");
    Ok(true)
}

/// The interface of the cluster's first link.
async fn interface(conf: &Conf) -> Option<String> {
    for node in &conf.nodes {
        for address in tokio::net::lookup_host((node.name.as_str(), 0)).await.into_iter().flatten() {
            let shown = run("/sbin/ip", &["-o", "address", "show", "to", &address.ip().to_string()]).await.ok()?;
            if let Some(name) = shown.split_whitespace().nth(1) {
                return Some(name.to_owned());
            }
        }
    }
    None
}

/// Clusters in the same network must not mix their connections. From 1 to 255, the same on every node.
fn sync_id(cluster: &str) -> u32 {
    cluster.bytes().fold(0, |sum, byte| (sum * 31 + u32::from(byte)) % 255) + 1
}

async fn run(program: &str, arguments: &[&str]) -> Result<String, String> {
    let ended = capture(program, arguments, WAIT).await.map_err(|error| model::chain(&error))?;
    match ended.code {
        Some(0) => Ok(ended.stdout),
        _ => Err(format!("{program} {} failed: {}", arguments.join(" "), ended.stderr.trim())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_a_cluster_fits_into_a_byte_and_is_not_zero() {
        let numbers = ["alpha", "beta", "", "a cluster with a long name"].map(sync_id);
        assert!(numbers.iter().all(|number| (1..=255).contains(number)), "{numbers:?}");
        assert_ne!(numbers[0], numbers[1]);
    }
}
