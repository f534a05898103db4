//! Moves IPv4 addresses between nodes without interrupting clients.
//!
//! Used by `agents` before and after IPaddr2 runs. `place` sets and announces the address immediately, which is all
//! that the agent would do for a start. `hand_over` moves an address to a node where its
//! service is ready: new connections wait, the server completes its responses, the address is removed, and the next
//! owner gets the waiting connections. `is_in_place` spares a regular check the processes of the agent. In all other
//! cases the agent does the work. Whoever removes an address has `disconnect` end its connections. `restore` puts back
//! an address that another program has removed. With `lingering`, open connections finish on the old node instead.

mod announcements;
mod assign;
pub(crate) mod connections;
pub(crate) mod disconnect;
mod firewall;
mod late_connections;
pub(crate) mod lingering;
pub mod probe;
mod process_sockets;
pub(crate) mod record;
mod remove;
pub(crate) mod restore;
pub(crate) mod segments;
pub(super) mod stop_marks;
pub(crate) mod temporary;

use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use engine::Operation;

pub(crate) use self::announcements::{announce_again, announce_through, await_announcements, cancel_announcement};
use self::late_connections::PacketCapture;
pub(crate) use self::remove::{is_gone, remove_at_once, remove_leftover};
use super::run::{RunSpec, Runner};
use machine::atomic_files::off_loop;
use machine::netlink;

/// By then the address has left the node, and the next owner has announced it or will not do so soon.
pub(crate) const HOLD_LIMIT: Duration = Duration::from_secs(5);
/// Time for responses that the server has started. New connections wait meanwhile.
const ANSWERS_LIMIT: Duration = Duration::from_secs(1);
const ANSWERS_LIMIT_MS: u32 = 1000;
/// The kernel does not report the end of a response, so it is polled.
const ANSWERS_POLL: Duration = Duration::from_millis(2);

/// The supported parameters. Any others need extra work by the agent.
const PARAMETERS: [&str; 3] = ["ip", "cidr_netmask", "nic"];

fn address_of(spec: &RunSpec) -> Option<Ipv4Addr> {
    let is_plain = spec.parameters.keys().all(|name| PARAMETERS.contains(&name.as_str()));
    match probe::address_of(spec).filter(|_| is_plain)? {
        IpAddr::V4(address) => Some(address),
        IpAddr::V6(_) => None,
    }
}

fn has_packaged_agent(spec: &RunSpec) -> bool {
    matches!(&spec.runner, Runner::Ocf { provider, kind } if provider == "heartbeat" && kind == "IPaddr2")
}

/// Sets and announces the address for a start operation. `false`: the agent must run, too.
pub(crate) fn place(spec: &RunSpec) -> bool {
    let Some(address) = address_of(spec) else { return false };
    let prefix = match spec.parameters.get("cidr_netmask").map(|text| text.parse::<u8>()) {
        Some(Err(_)) => return false,
        prefix => prefix.and_then(Result::ok),
    };
    match assign::add(address, prefix, spec.parameters.get("nic").map(String::as_str)) {
        Ok(Some(link)) => {
            let announced = announcements::announce(address, &link, !spec.announces_once);
            let announced = announced.inspect_err(|error| tracing::warn!("cannot announce {address}: {error}"));
            return announced.is_ok() && has_packaged_agent(spec);
        }
        Ok(None) => {}
        Err(error) => tracing::debug!("cannot move {address} without interruption; its agent moves it: {error}"),
    }
    false
}

/// Whether a regular check has passed. `false`: the agent decides.
pub(super) fn is_in_place(spec: &RunSpec) -> bool {
    let is_regular = spec.operation == Operation::Monitor && !spec.is_probe() && spec.action.is_none();
    let Some(address) = address_of(spec).filter(|_| is_regular && has_packaged_agent(spec)) else { return false };
    matches!(assign::find_as_added(address), Ok(Some((link, prefix))) if is_as_configured(spec, &link, prefix))
}

fn is_as_configured(spec: &RunSpec, link: &str, prefix: u8) -> bool {
    let agrees = |name: &str, found: &str| spec.parameters.get(name).is_none_or(|wanted| wanted == found);
    agrees("nic", link) && agrees("cidr_netmask", &prefix.to_string())
}

/// Ends this daemon's announcements of the address that a run stops.
pub(super) fn end_announcements(spec: &RunSpec) {
    if let Some(IpAddr::V4(address)) = probe::address_of(spec) {
        cancel_announcement(address);
    }
}

/// Removes the address for a stop operation if the service is ready on the next node. `false`: the agent must stop it.
pub(super) async fn hand_over(spec: &RunSpec) -> bool {
    let Some(address) = address_of(spec) else { return false };
    if !await_announcements(address.into()).await {
        return false;
    }
    let Ok(Some(place)) = assign::find(address) else { return false };
    if !record::includes(spec, &place) {
        return false;
    }
    hold_for_next_owner(address.into(), HOLD_LIMIT).await;
    finish_answers(address.into()).await;
    let removed = netlink::remove(&place);
    tokio::spawn(firewall::release(address.into()));
    record::after_stop(spec);
    disconnect::after_stop(spec);
    removed
        .inspect_err(|error| tracing::debug!("cannot move {address} without interruption; its agent moves it: {error}"))
        .is_ok()
}

/// Makes new connections wait until the address has stopped. Those over IPv4 are passed on as soon as the next owner
/// announces the address; otherwise their clients repeat them after a second.
pub(crate) async fn hold_for_next_owner(address: IpAddr, limit: Duration) {
    if firewall::is_held(address) {
        return;
    }
    if let IpAddr::V4(address) = address {
        match PacketCapture::open(address) {
            Ok(latecomers) => drop(std::thread::spawn(move || latecomers.pass_on(limit))),
            Err(error) => tracing::debug!("cannot hand over connections to {address}: {error}"),
        }
    }
    firewall::hold(address, limit).await;
}

/// Closes each connection to the address once its client is no longer waiting for a response.
async fn finish_answers(address: IpAddr) {
    let begun = Instant::now();
    loop {
        let all = connections::list(address).unwrap_or_else(|error| {
            tracing::debug!("cannot list connections to {address}: {error}");
            Vec::new()
        });
        let is_late = begun.elapsed() >= ANSWERS_LIMIT;
        let (busy, idle): (Vec<_>, Vec<_>) = all.into_iter().partition(|one| one.is_busy(ANSWERS_LIMIT_MS));
        // Clients notice this now, and not at their next request. The connection may have ended meanwhile.
        let ending = idle.iter().chain(busy.iter().filter(|_| is_late)).filter(|one| one.is_open());
        let ending = Vec::from_iter(ending.cloned());
        off_loop(move || connections::close(&ending)).await;
        if is_late && !busy.is_empty() {
            tracing::warn!(
                "{address} moves although {} requests are still in progress; they took longer than 1 s",
                busy.len()
            );
        }
        if is_late || busy.is_empty() {
            return;
        }
        tokio::time::sleep(ANSWERS_POLL).await;
    }
}
