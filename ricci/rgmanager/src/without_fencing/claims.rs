//! Claims as Ethernet broadcasts: a signature with a key that is derived from corosync's, then the claim as JSON.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::Event;
use engine::addresses::HolderClaim;
use hmac::{Hmac, KeyInit as _, Mac as _};
use machine::netlink::{self, Link};
use model::conf::services::without_fencing::FloatingAddress;
use rustix::net::{RecvFlags, recv};
use sha2::Sha256;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::{Mutex, mpsc};

use crate::neighbors::probe::links_of;

/// "Local Experimental EtherType 1" of IEEE 802. The signature tells claims from other uses.
const ETHER_TYPE: u16 = 0x88b5;
const SIGNATURE_BYTES: usize = 16;
const FRAME_MAX: usize = 1500;
/// The key is read again after this time, because it can be replaced.
const KEY_LIFE: Duration = Duration::from_secs(5);

/// Signs and verifies claims.
#[derive(Debug, Clone)]
struct ClaimKey(Hmac<Sha256>);

impl ClaimKey {
    /// Cloned machines may use one key for several clusters.
    fn derive(corosync_key: &[u8], cluster: &str) -> Option<Self> {
        let derived = Hmac::<Sha256>::new_from_slice(corosync_key).ok()?.chain_update(b"rgmanager claims ");
        Hmac::new_from_slice(&derived.chain_update(cluster).finalize().into_bytes()).ok().map(Self)
    }

    /// The frame is longer than the minimum of Ethernet, so it is never padded.
    fn seal(&self, claim: &HolderClaim) -> io::Result<Vec<u8>> {
        let body = serde_json::to_vec(claim)?;
        let signature = self.0.clone().chain_update(&body).finalize().into_bytes();
        Ok(signature.into_iter().take(SIGNATURE_BYTES).chain(body).collect())
    }

    fn open(&self, frame: &[u8]) -> Option<HolderClaim> {
        let (signature, body) = frame.split_at_checked(SIGNATURE_BYTES)?;
        self.0.clone().chain_update(body).verify_truncated_left(signature).ok()?;
        serde_json::from_slice(body).ok()
    }
}

#[derive(Debug)]
pub(super) struct ClaimSocket {
    socket: AsyncFd<OwnedFd>,
    corosync_key: PathBuf,
    cluster: String,
    /// With the time at which it was read.
    key: Mutex<Option<(Instant, ClaimKey)>>,
}

impl ClaimSocket {
    pub(super) fn open(corosync_key: PathBuf, cluster: &str) -> io::Result<Self> {
        #[expect(deprecated, reason = "sound with a handle that owns its descriptor; the replacement is an unsafe fn")]
        let socket = AsyncFd::with_interest(node::ethernet::packet_socket(ETHER_TYPE)?, Interest::READABLE)?;
        Ok(Self { socket, corosync_key, cluster: cluster.to_owned(), key: Mutex::default() })
    }

    /// If the file cannot be read, the last key stays in use.
    async fn key(&self) -> Option<ClaimKey> {
        let mut known = self.key.lock().await;
        if known.as_ref().is_none_or(|(read_at, _)| read_at.elapsed() >= KEY_LIFE) {
            let path = self.corosync_key.clone();
            let bytes = machine::atomic_files::off_loop(move || std::fs::read(path)).await;
            let key = bytes.ok().and_then(|bytes| ClaimKey::derive(&bytes, &self.cluster));
            *known = key.or(known.take().map(|(_, key)| key)).map(|key| (Instant::now(), key));
        }
        known.as_ref().map(|(_, key)| key.clone())
    }

    pub(super) async fn send(&self, claim: &HolderClaim, addresses: &[FloatingAddress]) {
        let Some(key) = self.key().await else {
            return tracing::debug!("cannot sign a claim: corosync's key is not readable");
        };
        let direct = links_of(addresses).0;
        let others: BTreeSet<u32> = other_links().map(|link| link.index).collect();
        for &index in direct.union(&others) {
            let frame = key.seal(&HolderClaim { is_indirect: !direct.contains(&index), ..claim.clone() });
            let sent =
                frame.and_then(|frame| node::ethernet::broadcast(self.socket.as_fd(), index, ETHER_TYPE, &frame));
            if let Err(error) = sent {
                tracing::debug!("cannot send a claim on link {index}: {error}");
            }
        }
    }

    pub(super) async fn listen(self: Arc<Self>, events: mpsc::Sender<Event>) {
        let mut buffer = vec![0; FRAME_MAX];
        loop {
            let read = |socket: &OwnedFd| Ok(recv(socket, &mut buffer[..], RecvFlags::empty())?);
            let (count, _) = match self.socket.async_io(Interest::READABLE, read).await {
                Ok(received) => received,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return tracing::error!("cannot receive the claims of other nodes: {error}"),
            };
            if let Some(claim) = self.key().await.and_then(|key| key.open(&buffer[..count])) {
                drop(events.try_send(Event::ClaimHeard { claim }));
            }
        }
    }
}

/// The links by which another node may be reached, such as a heartbeat cable. Bridges usually lead to containers.
fn other_links() -> impl Iterator<Item = Link> {
    let own = netlink::addresses().unwrap_or_default();
    let has_address = move |link: &Link| {
        let is_link_local = |address| matches!(address, std::net::IpAddr::V6(it) if it.is_unicast_link_local());
        own.iter().any(|own| own.index == link.index && !is_link_local(own.address))
    };
    let links = netlink::links().unwrap_or_default().into_iter();
    links.filter(|link| link.is_ethernet() && link.works() && link.driver != "bridge").filter(has_address)
}

/// Only for tests with damaged packets.
pub(crate) fn read_claim(bytes: &[u8]) {
    drop(serde_json::from_slice::<HolderClaim>(bytes));
    assert_eq!(ClaimKey::derive(b"key", "cluster").and_then(|key| key.open(bytes)), None);
}

#[cfg(test)]
mod tests {
    use model::ids::{NodeId, ServiceName};

    use super::*;

    #[test]
    fn changed_short_and_foreign_claims_are_refused() {
        let claim = HolderClaim {
            instance: ServiceName::parse("web"),
            node: NodeId(2),
            has_carrier: true,
            reaches_targets: false,
            generation: 7,
            has_yielded: false,
            is_indirect: false,
            contact: None,
        };
        let key = ClaimKey::derive(b"key", "shop").unwrap();
        let frame = key.seal(&claim).unwrap();
        assert_eq!(key.open(&frame), Some(claim));
        assert_eq!(ClaimKey::derive(b"other key", "shop").unwrap().open(&frame), None);
        assert_eq!(ClaimKey::derive(b"key", "clone").unwrap().open(&frame), None);
        for at in 0..frame.len() {
            let mut changed = frame.clone();
            changed[at] ^= 1;
            assert_eq!((key.open(&changed), key.open(&frame[..at])), (None, None), "{at}");
        }
    }
}
