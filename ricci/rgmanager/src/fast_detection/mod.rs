//! Fast failure detection (docs/architecture.md#fast-failure-detection): the thread that exchanges heartbeats and runs
//! the detector. It has a thread of its own, so that a busy main loop does not look like a failed node.
//!
//! The driver carries out the outputs. Nothing here fences a node or starts a service.

mod detector;
mod packet;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::time::Instant;

use model::ids::{NodeId, Time};
use node::corosync::query::NodeLinks;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use tokio::sync::oneshot;

use self::detector::{BEAT_MS, Detector};
pub(crate) use self::detector::{Failure, Input, Output, Power, View};
use self::packet::{Key, Message, PACKET_BYTES, Packet};
use machine::clock::Clock;

/// The thread takes commands at once, and few are under way at a time.
const COMMANDS_MAX: usize = 1024;
/// Datagrams read from one socket before the thread sends its own heartbeat.
const BATCH: usize = 256;
/// The report of a dead corosync has no confirmation.
const DEATH_REPORTS: usize = 3;

/// How the other members are reached.
pub(crate) struct Network {
    key: Key,
    port: u16,
    /// For each link: the local and the remote address.
    routes: BTreeMap<NodeId, Vec<(IpAddr, IpAddr)>>,
}

impl Network {
    /// Uses the links of corosync.
    pub(crate) fn new(corosync_key: &[u8], port: u16, nodes: &[NodeLinks]) -> Option<Self> {
        let routes = nodes.iter().filter(|node| !node.is_local).map(|node| {
            let links = node.links.iter();
            let pairs = links.filter_map(|link| link.from_address.parse().ok().zip(link.to_address.parse().ok()));
            (node.node, pairs.collect())
        });
        Some(Self { key: Key::derive(corosync_key)?, port, routes: routes.collect() })
    }

    /// A member sends only from the addresses of its links. Revoked managers and deleted nodes may have the key too.
    fn has_address(&self, node: NodeId, address: IpAddr) -> bool {
        self.routes.get(&node).is_some_and(|routes| routes.iter().any(|(_, remote)| *remote == address))
    }
}

enum Command {
    Take(Input),
    Use(Option<Box<Network>>),
    /// The connection to corosync has ended. The sender is dropped when the thread has dealt with it.
    CorosyncLost(oneshot::Sender<()>),
}

/// Sends commands to the thread.
#[derive(Clone)]
pub(crate) struct Heartbeats {
    commands: SyncSender<Command>,
    wake: Arc<OwnedFd>,
}

impl Heartbeats {
    pub(crate) fn start(clock: Clock, on_output: impl Fn(Output) + Send + 'static) -> io::Result<Self> {
        let wake = Arc::new(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?);
        let (commands, received) = sync_channel(COMMANDS_MAX);
        let detector = Detector::default();
        let sockets = BTreeMap::new();
        let mut thread = Thread { clock, wake: Arc::clone(&wake), detector, network: None, sockets };
        std::thread::Builder::new().name("heartbeats".into()).spawn(move || thread.run(&received, &on_output))?;
        Ok(Self { commands, wake })
    }

    pub(crate) fn tell(&self, input: Input) {
        self.command(Command::Take(input));
    }

    /// `None` closes the sockets.
    pub(crate) fn use_network(&self, network: Option<Network>) {
        self.command(Command::Use(network.map(Box::new)));
    }

    /// Reports it to the watching member if corosync has died, and ends the heartbeats. The receiver then completes.
    pub(crate) fn corosync_lost(&self) -> oneshot::Receiver<()> {
        let (done, receiver) = oneshot::channel();
        self.command(Command::CorosyncLost(done));
        receiver
    }

    fn command(&self, command: Command) {
        // Without the thread, corosync's timeouts still detect every failure.
        if self.commands.try_send(command).is_ok() {
            let _ = rustix::io::write(&self.wake, &1_u64.to_ne_bytes());
        }
    }
}

struct Thread {
    clock: Clock,
    wake: Arc<OwnedFd>,
    detector: Detector,
    network: Option<Box<Network>>,
    /// By local address.
    sockets: BTreeMap<IpAddr, UdpSocket>,
}

impl Thread {
    fn run(&mut self, commands: &Receiver<Command>, on_output: &dyn Fn(Output)) {
        let mut beat_at = self.clock.now();
        loop {
            let silence_at = self.detector.next_silence(self.clock.now()).unwrap_or(beat_at);
            self.wait(silence_at.min(beat_at));
            // Taken first: if this thread pauses after it has read its packets, that does not count as silence.
            let now = self.clock.now();
            loop {
                match commands.try_recv() {
                    Ok(Command::Take(input)) => self.detector.take(now, input),
                    Ok(Command::Use(network)) => self.use_network(network),
                    Ok(Command::CorosyncLost(_done)) => return self.report_death(),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return,
                }
            }
            self.receive(now);
            self.detector.find_switched_off(now);
            if now >= beat_at {
                beat_at = now.plus_ms(BEAT_MS);
                self.detector.tick(now);
            } else if now >= silence_at {
                self.detector.query_if_due(now);
            }
            self.send();
            // Without a socket, silence says nothing about the network.
            let is_known = |output: &Output| !self.sockets.is_empty() || !matches!(output, Output::Unheard { .. });
            self.detector.out.outputs.drain(..).filter(is_known).for_each(on_output);
        }
    }

    fn wait(&self, until: Time) {
        let mut fds = vec![PollFd::new(&self.wake, PollFlags::IN)];
        fds.extend(self.sockets.values().map(|socket| PollFd::new(socket, PollFlags::IN)));
        let left = self.clock.instant_of(until).saturating_duration_since(Instant::now());
        // Without a network there is nothing to do until the next command.
        let timeout = Timespec::try_from(left).ok().filter(|_| self.network.is_some());
        if poll(&mut fds, timeout.as_ref()).is_ok() && !fds[0].revents().is_empty() {
            let _ = rustix::io::read(&self.wake, &mut [0_u8; 8]);
        }
    }

    fn use_network(&mut self, network: Option<Box<Network>>) {
        let port = |network: &Option<Box<Network>>| network.as_ref().map(|network| network.port);
        if port(&network) != port(&self.network) {
            self.sockets.clear();
        }
        self.network = network;
        let Some(network) = &self.network else { return };
        let mut own: Vec<IpAddr> = network.routes.values().flatten().map(|(own, _)| *own).collect();
        own.sort();
        own.dedup();
        self.sockets.retain(|address, _| own.contains(address));
        own.retain(|address| !self.sockets.contains_key(address));
        for address in own {
            let port = network.port;
            match UdpSocket::bind((address, port)).and_then(|socket| socket.set_nonblocking(true).map(|()| socket)) {
                Ok(socket) => drop(self.sockets.insert(address, socket)),
                Err(error) => tracing::warn!("cannot use UDP port {port} of {address} for heartbeats: {error}"),
            }
        }
    }

    fn receive(&mut self, now: Time) {
        let Some(network) = &self.network else { return };
        // A longer datagram is cut, and must not look valid then.
        let mut buffer = [0; PACKET_BYTES + 1];
        for socket in self.sockets.values() {
            for _ in 0..BATCH {
                let Ok((bytes, source)) = socket.recv_from(&mut buffer) else { break };
                let is_expected =
                    |packet: Packet| network.has_address(packet.from, source.ip()) && !self.detector.is_old(&packet);
                // The signature takes most of the time, so a copy is dropped first.
                if packet::read(&buffer[..bytes]).is_some_and(is_expected)
                    && let Some(packet) = network.key.open(&buffer[..bytes])
                {
                    self.detector.receive(now, packet);
                }
            }
        }
    }

    fn send(&mut self) {
        let sends = self.detector.out.sends.drain(..);
        let Some(network) = &self.network else { return };
        for (to, packet) in sends {
            let sealed = network.key.seal(packet);
            for (own, remote) in network.routes.get(&to).into_iter().flatten() {
                if let Some(socket) = self.sockets.get(own) {
                    // corosync reports links that are down.
                    let _ = socket.send_to(&sealed, (*remote, network.port));
                }
            }
        }
    }

    fn report_death(&mut self) {
        if self.network.is_some() && node::corosync::forced_gather::has_died() {
            (0..DEATH_REPORTS).for_each(|_| self.detector.report(self.clock.now(), Message::Died));
            self.send();
        }
    }
}

/// Reads bytes as a heartbeat, with and without its signature. Only for tests with damaged input.
pub(crate) fn read_packet(bytes: &[u8]) {
    let _ = packet::read(bytes);
    assert_eq!(Key::derive(b"key").and_then(|key| key.open(bytes)), None);
}
