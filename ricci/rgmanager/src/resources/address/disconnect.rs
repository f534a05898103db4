//! Ends the TCP connections of an address that leaves the node. The kernel would keep them, and a server that waits on
//! one keeps its locks and its snapshot for a quarter of an hour or longer.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use machine::atomic_files::off_loop;
use machine::netlink;

use super::connections::{self, Connection};
use super::{HOLD_LIMIT, finish_answers, firewall, probe, remove};
use crate::resources::run::RunSpec;

/// How long a web server that stops may wait for its connections, before their responses get a last second.
const GRACEFUL_STOP_LIMIT: Duration = Duration::from_secs(2);

/// A web server that stops gracefully refuses all new clients while it waits for a download or a websocket.
pub(crate) async fn during_slow_stop(address: IpAddr) {
    tokio::time::sleep(GRACEFUL_STOP_LIMIT).await;
    finish_answers(address).await;
}

/// Resets the open connections while their clients can still be notified. Those that connect again at once wait for the
/// next owner.
pub(crate) async fn before_stop(spec: &RunSpec) {
    let Some(address) = probe::any_address_of(spec) else { return };
    if with_open_connections(spec, address, |_| {}).await == 0 {
        return;
    }
    if !remove::has_namespace(spec) {
        firewall::hold(address, HOLD_LIMIT).await;
    }
    let count = with_open_connections(spec, address, connections::close).await;
    tracing::info!("closed {count} connections to {address} before its removal");
}

/// Lets new connections through again, whether the stop has succeeded or not.
pub(crate) async fn end_hold(spec: &RunSpec) {
    if let Some(address) = probe::any_address_of(spec) {
        firewall::release(address).await;
    }
}

/// Returns their number. An address that stays on the node keeps its connections.
async fn with_open_connections(spec: &RunSpec, address: IpAddr, work: fn(&[Connection])) -> usize {
    let spec = spec.clone();
    let visit = move || {
        remove::in_namespace(&spec, || {
            if !remove::leaves_node(&spec, address)? {
                return Ok(0);
            }
            let mut open = connections::list(address)?;
            open.retain(Connection::is_open);
            work(&open);
            Ok(open.len())
        })
    };
    off_loop(visit).await.inspect_err(|error| log_failure(address, error)).unwrap_or_default()
}

/// Closes what is left after a stop. The next start does not wait for that.
pub(crate) fn after_stop(spec: &RunSpec) {
    let Some(address) = probe::any_address_of(spec) else { return };
    let spec = spec.clone();
    in_background(address, move || remove::in_namespace(&spec, || close_orphans(address)));
}

/// For an address that another node has, too. A reset before the removal could draw its clients to this node.
pub(crate) fn after_removal(address: IpAddr) {
    in_background(address, move || close_orphans(address));
}

fn in_background(address: IpAddr, work: impl FnOnce() -> io::Result<()> + Send + 'static) {
    let started = std::thread::Builder::new().spawn(move || work().inspect_err(|error| log_failure(address, error)));
    if let Err(error) = started {
        log_failure(address, &error);
    }
}

fn close_orphans(address: IpAddr) -> io::Result<()> {
    // In this order, no connection is closed that began after the address had returned.
    let orphans = connections::list(address)?;
    if netlink::addresses()?.iter().all(|own| own.address != address) {
        connections::close(&orphans);
    }
    Ok(())
}

fn log_failure(address: IpAddr, error: &io::Error) {
    tracing::warn!("cannot close the connections to {address}: {error}");
}
