//! The two sides of a planned move in which open connections finish on the old node (decisions.md#lingering).
//!
//! The old node removes the address from its link, and keeps a route that accepts only TCP and ICMP packets for it.
//! ARP and neighbor discovery do not match that route, so the node no longer answers for the address, whatever happens
//! to its firewall. The new owner forwards the packets of the connections that did not begin there.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use machine::atomic_files::off_loop;
use machine::links;
use machine::netlink::{self, Link};

use super::temporary::{Setting, Tool};
use super::{ANSWERS_LIMIT, assign, await_announcements, connections, finish_answers, firewall, probe, record, remove};
use crate::resources::run::{Forwarding, RunSpec};

/// The routing table for lingering addresses. Any unused number would do.
const TABLE: u32 = 8084;
/// The kernel ends the lingering this long after its limit, if the daemon has not.
const GRACE: Duration = Duration::from_secs(5);
/// The kernel does not report the end of a connection.
const POLL: Duration = Duration::from_millis(200);

fn routes(address: IpAddr) -> Setting {
    Setting::new(if address.is_ipv4() { Tool::Ip4 } else { Tool::Ip6 }, &format!("lingering-{address}"))
}

fn local_sources(address: IpAddr) -> Setting {
    Setting::new(Tool::Sysctl, &format!("local-sources-{address}"))
}

/// The commands of `ip` that begin the lingering, and those that end it.
fn route_commands(address: IpAddr, link: &str, limit: Duration) -> (String, String) {
    let seconds = (limit + GRACE).as_secs();
    let icmp = if address.is_ipv4() { 1 } else { 58 };
    // The rules choose the address. Programs that list the local routes of all tables would take it for one of the node.
    let route = match address {
        IpAddr::V4(address) => format!("local default dev lo table {TABLE} metric {}", address.to_bits()),
        IpAddr::V6(address) => format!("local {address} dev lo table {TABLE}"),
    };
    let rules = |verb: &str| {
        [6, icmp].map(|number| format!("rule {verb} to {address} iif {link} ipproto {number} table {TABLE}\n")).concat()
    };
    let begin = rules("add");
    let end = format!("{}route del {route}\n", rules("del"));
    if address.is_ipv6() {
        return (format!("route replace {route} expires {seconds}\n{begin}"), end);
    }
    // IPv4 sends only from an address that the node has. Without its local route, it is not answered for.
    let own = format!("{address}/32 dev lo");
    let begin = format!(
        "route replace {route}\n{begin}address add {own} scope host valid_lft {seconds} preferred_lft {seconds}\n\
         route del local {address} dev lo table local\n"
    );
    (begin, format!("address del {own}\n{end}"))
}

/// A client on either node gets packets from outside whose source is an address of its own node. IPv4 drops those.
async fn admit_local_clients(address: IpAddr, link: &Link) {
    let path = format!("/proc/sys/net/ipv4/conf/{}/accept_local", link.name);
    let is_off = address.is_ipv4() && std::fs::read_to_string(&path).is_ok_and(|value| value.trim() == "0");
    if is_off
        && off_loop(move || connections::has_local_client(address)).await
        && let Err(why) = local_sources(address).apply(&format!("{path} 1"), &format!("{path} 0")).await
    {
        tracing::warn!("clients on this node lose their connections to {address}: {why}");
    }
}

/// Removes the address for a stop operation, but keeps its connections. `false`: it must be stopped in another way.
pub(crate) async fn begin(spec: &RunSpec) -> bool {
    let (Some(address), Some(limit_ms)) = (probe::address_of(spec), spec.lingering_ms) else { return false };
    if remove::has_namespace(spec) || !await_announcements(address).await {
        return false;
    }
    let place = assign::find(address).ok().flatten().filter(|place| record::includes(spec, place));
    let link = links::locate(address, None).ok().flatten();
    let (Some(place), Some(link)) = (place, link) else { return false };
    // The kernel would remove other addresses with it.
    if netlink::addresses().is_ok_and(|all| place.has_secondaries(&all)) {
        return false;
    }
    admit_local_clients(address, &link).await;
    let (commands, undo) = route_commands(address, &link.name, Duration::from_millis(limit_ms));
    let applied = routes(address).apply(&commands, &undo).await;
    if let Err(why) = applied.and_then(|()| netlink::remove(&place).map_err(|error| error.to_string())) {
        tracing::warn!("cannot keep the connections to {address}: {why}");
        routes(address).undo().await;
        return false;
    }
    record::after_stop(spec);
    true
}

/// Returns when the address has no connection left. Shortly before the limit, each is closed between two requests.
pub(crate) async fn finish(address: IpAddr, limit: Duration) {
    if !routes(address).is_in_force() {
        return;
    }
    let closing = Instant::now() + limit.saturating_sub(ANSWERS_LIMIT);
    firewall::hold(address, limit + GRACE).await;
    while Instant::now() < closing {
        let open = off_loop(move || connections::list(address)).await.unwrap_or_default();
        if !open.iter().any(connections::Connection::has_client) {
            return;
        }
        tokio::time::sleep_until(closing.min(Instant::now() + POLL).into()).await;
    }
    finish_answers(address).await;
}

/// Resets the connections that are left, while their clients can still be notified.
pub(crate) async fn end(address: IpAddr) {
    if routes(address).is_in_force() {
        off_loop(move || connections::close(&connections::list(address).unwrap_or_default())).await;
        routes(address).undo().await;
        local_sources(address).undo().await;
        firewall::release(address).await;
    }
}

/// The forwarding comes before the address, so that no packet of an older connection is answered with a reset.
pub(crate) async fn before_start(spec: &RunSpec) {
    let Some(address) = probe::address_of(spec) else { return };
    end(address).await;
    firewall::release(address).await;
    let Some(Forwarding { hardware, limit_ms }) = spec.forwarding else { return };
    let link = links::locate(address, spec.parameters.get("nic").map(String::as_str)).ok().flatten();
    let Some((own, link)) = link.and_then(|link| Some((link.hardware?, link))) else { return };
    admit_local_clients(address, &link).await;
    let limit = Duration::from_millis(limit_ms) + GRACE;
    if let Err(why) = firewall::forward(address, (&link.name, own), hardware, limit).await {
        tracing::warn!("cannot forward the older connections to {address}, so they are reset: {why}");
    }
}

pub(crate) async fn end_forwarding(address: IpAddr) {
    firewall::end_forwarding(address).await;
    if !routes(address).is_in_force() {
        local_sources(address).undo().await;
    }
}
