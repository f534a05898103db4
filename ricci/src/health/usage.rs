//! The route for the use of processor, memory, disk and network, and for the latency of corosync's links. Rates cover
//! the time since the previous request; ricci keeps no history and measures nothing unless it is asked.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use machine::atomic_files::off_loop;
use management::wire::usage::{self, Counters, LinkLatency, NodeUsage, Tables};
use node::corosync::query;
use tokio::time::Instant;

use super::checks;
use crate::app::App;
use crate::host::Daemon;

/// The shortest time that a rate covers. The kernel counts processor time in steps of 10 ms.
const WINDOW_MIN: Duration = Duration::from_millis(500);
/// An older reading would not describe the present.
const WINDOW_MAX: Duration = Duration::from_secs(60);
const LINKS_WAIT: Duration = Duration::from_secs(2);

pub(crate) async fn usage(State(app): State<Arc<App>>) -> Json<NodeUsage> {
    let (usage, links) = tokio::join!(measure(&app), links(&app));
    Json(NodeUsage { links: links.unwrap_or_default(), ..usage })
}

async fn measure(app: &App) -> NodeUsage {
    let mut previous = app.meter.0.lock().await;
    let (since, earlier) = match previous.filter(|(at, _)| at.elapsed() < WINDOW_MAX) {
        Some(reading) => reading,
        None => off_loop(read).await,
    };
    tokio::time::sleep_until(since + WINDOW_MIN).await;
    let (now, counters) = *previous.insert(off_loop(read).await);
    drop(previous);
    // Never the file systems of services: a query could make their unmount fail.
    let folders = checks::folders(app);
    let disks = off_loop(move || checks::disks(&folders)).await;
    counters.usage(&earlier, u64::try_from((now - since).as_millis()).unwrap_or(u64::MAX), disks)
}

fn read() -> (Instant, Counters) {
    let [stat, meminfo, vmstat, net_dev] = ["stat", "meminfo", "vmstat", "net/dev"]
        .map(|name| std::fs::read_to_string(Path::new("/proc").join(name)).unwrap_or_default());
    let tables = Tables { stat: &stat, meminfo: &meminfo, vmstat: &vmstat, net_dev: &net_dev };
    (Instant::now(), Counters::read(tables, |name| Path::new("/sys/class/net").join(name).join("device").exists()))
}

async fn links(app: &App) -> Option<Vec<LinkLatency>> {
    app.host.state(Daemon::Corosync).await.ok().filter(|state| state.running)?;
    let asked = tokio::try_join!(query::statistics("stats.knet.node", LINKS_WAIT), query::local_node(LINKS_WAIT));
    let (statistics, local) = asked.ok()?;
    let numbers: Vec<(String, u64)> =
        statistics.into_iter().filter_map(|(key, value)| Some((key, value.as_u64()?))).collect();
    Some(usage::links(&numbers, local))
}
