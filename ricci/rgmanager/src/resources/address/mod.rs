//! Moves IPv4 addresses between nodes without interrupting clients.
//!
//! Used by `agents` before and after IPaddr2 runs. `place` sets and announces the address immediately, which is all
//! that the agent would do for a start. `hand_over` moves an address to a node where its
//! service is ready: new connections wait, the server completes its responses, the address is removed, and the next
//! owner gets the waiting connections. `is_in_place` spares a regular check the processes of the agent. In all other
//! cases the agent does the work. Whoever removes an address has `disconnect` end its connections. `restore` puts back
//! an address that another program has removed. With `lingering`, open connections finish on the old node instead.

mod assign;
pub(crate) mod connections;
pub(crate) mod disconnect;
mod firewall;
mod first_announcement;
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

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use engine::Operation;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use self::late_connections::PacketCapture;
pub(crate) use self::remove::{is_gone, remove_at_once, remove_leftover};
use super::paths::AGENT_STATE;
use super::run::{RunSpec, Runner};
use crate::neighbors::guard::GuardEvent;
use machine::atomic_files::off_loop;
use machine::netlink;
use machine::process::essentials;
use machine::process::{self, Program, Termination};

/// By then the address has left the node, and the next owner has announced it or will not do so soon.
pub(crate) const HOLD_LIMIT: Duration = Duration::from_secs(5);
/// Time for responses that the server has started. New connections wait meanwhile.
const ANSWERS_LIMIT: Duration = Duration::from_secs(1);
const ANSWERS_LIMIT_MS: u32 = 1000;
/// The kernel does not report the end of a response, so it is polled.
const ANSWERS_POLL: Duration = Duration::from_millis(2);

/// The program with which IPaddr2 announces addresses. Distributions have it in one of these places.
const SEND_ARP: [&str; 2] = ["/usr/libexec/heartbeat/send_arp", "/usr/lib/heartbeat/send_arp"];
/// Same as IPaddr2: 5 times, every 200 ms.
const ANNOUNCE: [&str; 4] = ["-i", "200", "-r", "5"];
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(10);
/// The agent may have started the announcements, so only their PID file shows when they end.
const ANNOUNCER_POLL: Duration = Duration::from_millis(20);
const ANNOUNCER_WAIT: Duration = Duration::from_secs(2);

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
    let Some(send_arp) = send_arp() else { return false };
    let prefix = match spec.parameters.get("cidr_netmask").map(|text| text.parse::<u8>()) {
        Some(Err(_)) => return false,
        prefix => prefix.and_then(Result::ok),
    };
    match assign::add(address, prefix, spec.parameters.get("nic").map(String::as_str)) {
        Ok(Some(link)) => {
            let is_paced = paced_announcer().is_some();
            let is_announced = is_paced || first_announcement::send(address, &link).is_ok();
            if !spec.announces_once || !is_announced || is_paced {
                announce(send_arp, address, &link);
            }
            return is_announced && has_packaged_agent(spec);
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

/// Announces an address of this node again, after another node has answered for it.
pub(crate) fn announce_again(address: Ipv4Addr) {
    let link = assign::find(address).ok().flatten().and_then(|own| assign::ethernet(own.index).ok()?);
    let is_announced = announcements().get(&address).is_some_and(|(_, task)| !task.is_finished());
    if let (Some(send_arp), Some(link), false) = (send_arp(), link, is_announced) {
        announce(send_arp, address, &link);
    }
}

fn send_arp() -> Option<&'static Path> {
    SEND_ARP.iter().map(Path::new).find(|path| path.is_file())
}

/// Stops one run of `send_arp`, and waits for it.
type Announcement = (CancellationToken, JoinHandle<()>);

/// The last announcement of each address on this node.
fn announcements() -> MutexGuard<'static, BTreeMap<Ipv4Addr, Announcement>> {
    static ALL: Mutex<BTreeMap<Ipv4Addr, Announcement>> = Mutex::new(BTreeMap::new());
    ALL.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ends this daemon's announcements of an address that leaves the node. The agent cannot do that on Enterprise Linux:
/// its `send_arp` writes no PID file, ignores the interval, and runs for 5 s.
pub(super) async fn end_announcements(spec: &RunSpec) {
    if let Some(IpAddr::V4(address)) = probe::address_of(spec) {
        end_announcement(address).await;
    }
}

/// Like `end_announcements`, without waiting.
pub(crate) fn cancel_announcement(address: Ipv4Addr) {
    announcements().get(&address).into_iter().for_each(|(stop, _)| stop.cancel());
}

async fn end_announcement(address: Ipv4Addr) {
    let Some((stop, task)) = announcements().remove(&address) else { return };
    stop.cancel();
    // The task logs its own errors.
    let _ = task.await;
}

/// Set while cluster.conf limits the rate of ARP packets, which `send_arp` cannot do.
fn paced_announcer() -> MutexGuard<'static, Option<mpsc::Sender<GuardEvent>>> {
    static GUARD: Mutex<Option<mpsc::Sender<GuardEvent>>> = Mutex::new(None);
    GUARD.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn announce_through(guard: Option<mpsc::Sender<GuardEvent>>) {
    *paced_announcer() = guard;
}

fn announce(send_arp: &Path, address: Ipv4Addr, link: &str) {
    if let Some(guard) = &*paced_announcer() {
        return drop(guard.try_send(GuardEvent::Announce(vec![address.into()])));
    }
    let pid_file = announcer(address);
    let mut arguments: Vec<_> = ANNOUNCE.map(Into::into).into();
    arguments.extend(["-p".into(), pid_file.into()]);
    arguments.extend([link, &address.to_string(), "auto", "not_used", "not_used"].map(Into::into));
    let path = send_arp.to_owned();
    let program = Program { path, arguments, environment: essentials(), stdin: None, timeout: Some(ANNOUNCE_TIMEOUT) };
    let stop = CancellationToken::new();
    let run = process::run(program, stop.clone());
    let task = tokio::spawn(async move {
        let ended = run.await;
        // The agent's stop action kills the announcer.
        if !matches!(ended.how, Termination::Exited(0) | Termination::Signalled(_) | Termination::Aborted) {
            tracing::warn!("cannot announce {address}: {}", ended.output);
        }
    });
    if let Some((earlier, _)) = announcements().insert(address, (stop, task)) {
        earlier.cancel();
    }
}

/// The pid file of IPaddr2 for the program that announces an address.
fn announcer(address: Ipv4Addr) -> PathBuf {
    Path::new(AGENT_STATE).join(format!("send_arp-{address}"))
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

/// Announcements of an address that has just arrived would direct clients back to this node. The service keeps running
/// while they end. `false`: they did not end, and the agent must kill their program.
pub(crate) async fn await_announcements(address: IpAddr) -> bool {
    let IpAddr::V4(address) = address else { return true };
    let ended = async {
        while announcer(address).exists() {
            tokio::time::sleep(ANNOUNCER_POLL).await;
        }
    };
    let has_ended = tokio::time::timeout(ANNOUNCER_WAIT, ended).await.is_ok();
    if has_ended {
        end_announcement(address).await;
    }
    has_ended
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

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[tokio::test]
    async fn announcer_without_pid_file_is_ended_with_its_address() {
        let folder = tempfile::tempdir().unwrap();
        let (program, fifo) = (folder.path().join("send_arp"), folder.path().join("pid"));
        rustix::fs::mkfifoat(rustix::fs::CWD, &fifo, rustix::fs::Mode::RWXU).unwrap();
        std::fs::write(&program, format!("#!/bin/sh\necho $$ > {}\nexec sleep 60\n", fifo.display())).unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
        let (address, begun) = (Ipv4Addr::new(127, 0, 0, 9), Instant::now());
        announce(&program, address, "lo");
        let process = Path::new("/proc").join(tokio::fs::read_to_string(fifo).await.unwrap().trim());
        assert!(process.exists());
        end_announcement(address).await;
        assert!(!process.exists() && begun.elapsed() < ANNOUNCE_TIMEOUT);
    }
}
