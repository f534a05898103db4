//! Announces the IPv4 addresses of this node with gratuitous ARP, as IPaddr2's `send_arp` would. A process for each
//! address would take longer than all the rest of its start.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::Path;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::addresses::HardwareAddress;
use machine::links;
use node::ethernet;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::assign;
use crate::neighbors::guard::GuardEvent;
use crate::neighbors::packets::{ETHER_TYPE_ARP, arp_announcement, gratuitous_reply};
use crate::resources::paths::AGENT_STATE;

/// Like IPaddr2: five requests, 200 ms apart, each followed by a reply. Some devices heed only one of the two kinds.
const PACKETS: usize = 10;
const PACKET_PAUSE: Duration = Duration::from_millis(100);
/// Only its PID file shows when the announcer of an agent ends.
const ANNOUNCER_POLL: Duration = Duration::from_millis(20);
const ANNOUNCER_WAIT: Duration = Duration::from_secs(2);

/// It receives nothing. Closing it would take many milliseconds.
static SOCKET: LazyLock<io::Result<OwnedFd>> = LazyLock::new(|| ethernet::packet_socket(0));

/// An address on its link.
#[derive(Clone, Copy)]
struct Announced {
    address: Ipv4Addr,
    link: u32,
    own: HardwareAddress,
}

impl Announced {
    fn on(address: Ipv4Addr, link: &str) -> io::Result<Self> {
        let link = links::named(link)?.ok_or(io::ErrorKind::NotFound)?;
        Ok(Self { address, link: link.index, own: HardwareAddress(link.hardware.ok_or(io::ErrorKind::Unsupported)?) })
    }

    fn send(self, number: usize) -> io::Result<()> {
        let socket = SOCKET.as_ref().map_err(io::Error::kind)?;
        let packet = if number.is_multiple_of(2) { arp_announcement } else { gratuitous_reply };
        ethernet::broadcast(socket.as_fd(), self.link, ETHER_TYPE_ARP, &packet(self.own, self.address))
    }

    /// A node that resumes after a pause may have given the address up since.
    async fn repeat(self) {
        for number in 1..PACKETS {
            tokio::time::sleep(PACKET_PAUSE).await;
            if !matches!(assign::find(self.address), Ok(Some(_))) || self.send(number).is_err() {
                return;
            }
        }
    }
}

/// The last repetitions of each address.
fn repetitions() -> MutexGuard<'static, BTreeMap<Ipv4Addr, JoinHandle<()>>> {
    static ALL: Mutex<BTreeMap<Ipv4Addr, JoinHandle<()>>> = Mutex::new(BTreeMap::new());
    ALL.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Set while cluster.conf limits the rate of ARP packets.
fn paced_announcer() -> MutexGuard<'static, Option<mpsc::Sender<GuardEvent>>> {
    static GUARD: Mutex<Option<mpsc::Sender<GuardEvent>>> = Mutex::new(None);
    GUARD.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn announce_through(guard: Option<mpsc::Sender<GuardEvent>>) {
    *paced_announcer() = guard;
}

/// Sends the first packet before it returns: clients that are woken would otherwise send theirs to the previous owner.
pub(super) fn announce(address: Ipv4Addr, link: &str, repeats: bool) -> io::Result<()> {
    if let Some(guard) = &*paced_announcer() {
        drop(guard.try_send(GuardEvent::Announce(vec![address.into()])));
        return Ok(());
    }
    let announced = Announced::on(address, link)?;
    announced.send(0)?;
    if repeats && let Some(earlier) = repetitions().insert(address, tokio::spawn(announced.repeat())) {
        earlier.abort();
    }
    Ok(())
}

/// Announces an address of this node again, after another node has answered for it.
pub(crate) fn announce_again(address: Ipv4Addr) {
    let link = assign::find(address).ok().flatten().and_then(|own| assign::ethernet(own.index).ok()?);
    let is_announced = repetitions().get(&address).is_some_and(|task| !task.is_finished());
    if let Some(link) = link.filter(|_| !is_announced)
        && let Err(error) = announce(address, &link, true)
    {
        tracing::warn!("cannot announce {address}: {error}");
    }
}

/// Ends this daemon's announcements of an address that leaves the node.
pub(crate) fn cancel_announcement(address: Ipv4Addr) {
    repetitions().remove(&address).iter().for_each(JoinHandle::abort);
}

/// Announcements of an address that has just arrived would direct clients back to this node. The service keeps running
/// while those of an agent end. `false`: they did not end, and the agent must kill their program.
pub(crate) async fn await_announcements(address: IpAddr) -> bool {
    let IpAddr::V4(address) = address else { return true };
    let pid_file = Path::new(AGENT_STATE).join(format!("send_arp-{address}"));
    let ended = async {
        while pid_file.exists() {
            tokio::time::sleep(ANNOUNCER_POLL).await;
        }
    };
    cancel_announcement(address);
    tokio::time::timeout(ANNOUNCER_WAIT, ended).await.is_ok()
}
