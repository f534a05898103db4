//! The network side of services with `require_fencing="0"`: carries out the engine's `AddressJob`s, and passes on the
//! claims of other nodes. It decides nothing, and works without corosync.
//!
//! `probe` asks the neighbors who has an address, and announces it. `claims` signs, sends and receives claims.
//! `packets` has the layouts of ARP and neighbor discovery.

mod claims;
mod packets;
mod probe;

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use engine::Event;
use engine::addresses::{AddressJob, AddressTask};
use model::conf::services::without_fencing::FloatingAddress;
use model::conf::types::Conf;
use model::ids::ServiceName;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::claims::ClaimSocket;
use crate::resources::address;
use crate::resources::run::RunSpec;

/// Events that wait for the loop. Claims are repeated, so a full queue may drop them.
const QUEUE_MAX: usize = 256;

/// See the module documentation. Dropping it ends the tasks.
#[derive(Debug)]
pub(crate) struct AddressWorker {
    corosync_key: PathBuf,
    events: mpsc::Sender<Event>,
    /// Open while cluster.conf has such a service.
    claims: Option<Arc<ClaimSocket>>,
    listener: JoinSet<()>,
    tasks: JoinSet<()>,
}

impl AddressWorker {
    pub(crate) fn new(corosync_key: PathBuf) -> (Self, mpsc::Receiver<Event>) {
        let (events, receiver) = mpsc::channel(QUEUE_MAX);
        (Self { corosync_key, events, claims: None, listener: JoinSet::new(), tasks: JoinSet::new() }, receiver)
    }

    pub(crate) fn follow(&mut self, conf: &Conf) {
        if conf.services_without_fencing().next().is_none() {
            self.claims = None;
            self.listener = JoinSet::new();
        } else if self.claims.is_none() {
            match ClaimSocket::open(self.corosync_key.clone(), &conf.name) {
                Ok(socket) => {
                    let socket = Arc::new(socket);
                    self.listener.spawn(Arc::clone(&socket).listen(self.events.clone()));
                    self.claims = Some(socket);
                }
                Err(error) => tracing::error!(
                    "cannot open a packet socket: {error}. This node cannot take over services without fencing"
                ),
            }
        }
    }

    pub(crate) fn run(&mut self, AddressJob { service, addresses, task }: AddressJob) {
        while self.tasks.try_join_next().is_some() {}
        match task {
            AddressTask::Probe { id, sends_requests } => {
                let events = self.events.clone();
                // A node that could not hear the claims of another holder must not become one.
                let can_claim = self.claims.is_some();
                self.tasks.spawn_blocking(move || {
                    probe::run(&addresses, sends_requests, |mut result| {
                        result.has_carrier &= can_claim;
                        drop(events.blocking_send(Event::AddressesProbed { service, id, result }));
                    });
                });
            }
            AddressTask::Claim(claim) => {
                if let Some(socket) = self.claims.clone() {
                    self.tasks.spawn(async move { socket.send(&claim, &addresses).await });
                }
            }
            AddressTask::Announce => drop(self.tasks.spawn_blocking(move || probe::announce(&addresses))),
            AddressTask::Remove => remove(&service, &addresses),
        }
    }
}

/// Changes an agent run of such a service.
pub(crate) fn adapt_run(spec: &mut RunSpec) {
    // The engine moves the service off a dead link, but only to a node whose link works.
    spec.link_of = None;
    // The kernel would disable the address if an owner that hangs, or the loser of a split, still answers for it.
    if address::probe::address_of(spec).is_some_and(|address| address.is_ipv6()) {
        spec.parameters.entry("nodad".to_owned()).or_insert_with(|| "true".to_owned());
    }
}

fn remove(service: &ServiceName, addresses: &[FloatingAddress]) {
    for &FloatingAddress { address, .. } in addresses {
        if let IpAddr::V4(address) = address {
            address::cancel_announcement(address);
        }
        match address::remove_at_once(address) {
            Ok(true) => tracing::warn!("{service}: removed {address}, because another node holds it too"),
            Ok(false) => {}
            Err(error) => tracing::error!("{service}: cannot remove {address}, which another node holds too: {error}"),
        }
    }
}

/// Reads bytes as each kind of packet. Only for tests with damaged packets.
pub(crate) fn read_packet(bytes: &[u8]) {
    assert_eq!(packets::read_arp(bytes).zip(packets::read_advertisement(bytes)), None);
    claims::read_claim(bytes);
}
