//! The TCP connections of an address: whether a client waits for a response, and how to close them. Uses the
//! same kernel interface as `ss`.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use machine::netlink::{AF_INET, AF_INET6, CHANGE, DUMP, ask, attributes, number_u32};
use rustix::io::Errno;
use rustix::net::netlink::SOCK_DIAG;

use super::process_sockets;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
/// Servers that listen on all addresses have IPv4 connections on IPv6 sockets.
const FAMILIES: [u8; 2] = [AF_INET, AF_INET6];
const IPPROTO_TCP: u8 = 6;
/// INET_DIAG_INFO, which a query selects by its bit.
const INFO: u16 = 2;
const SELECT_INFO: u8 = 1 << (INFO - 1);
/// INET_DIAG_BC_S_COND and INET_DIAG_BC_D_COND.
const LOCAL_END: u8 = 7;
const REMOTE_END: u8 = 8;

const ESTABLISHED: u8 = 1;
const SYN_SENT: u8 = 2;
const SYN_RECEIVED: u8 = 3;
const FIN_WAIT_1: u8 = 4;
const FIN_WAIT_2: u8 = 5;
const CLOSE_WAIT: u8 = 8;
const LAST_ACK: u8 = 9;
const CLOSING: u8 = 11;
const STATES: [u8; 8] = [ESTABLISHED, SYN_SENT, SYN_RECEIVED, FIN_WAIT_1, FIN_WAIT_2, CLOSE_WAIT, LAST_ACK, CLOSING];

/// A busy client can take this long to send its first request, and a busy server can pause this long within its first
/// response. Clients do not repeat a request that fails on a new connection.
const FIRST_PAUSE_MS: u32 = 300;
/// After a response, a server may close the connection, or receive the next request within the same kernel tick (up to
/// 10 ms).
const QUIET_MS: u32 = 20;

/// A connection as reported by the kernel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Connection {
    family: u8,
    state: u8,
    retransmits: u8,
    /// Ports, addresses and the kernel's cookie, as received.
    id: Vec<u8>,
    /// Of its socket; 0 if no process has it.
    inode: u32,
    unread: u32,
    unacknowledged: u32,
    /// How long ago it last sent and received data.
    sent_ms: u32,
    received_ms: u32,
    segments_received: u32,
    has_sent: bool,
}

impl Connection {
    /// Whether a client waits for a response, or for the rest of it. A connection that has waited for longer than
    /// `limit_ms` does not count: it is idle.
    pub(super) fn is_busy(&self, limit_ms: u32) -> bool {
        // The other side does not respond.
        if self.retransmits > 0 {
            return false;
        }
        match self.state {
            SYN_RECEIVED => true,
            SYN_SENT | FIN_WAIT_2 => false,
            ESTABLISHED | CLOSE_WAIT => {
                let is_answered = self.has_sent && self.sent_ms <= self.received_ms;
                let is_asked = self.segments_received > 0 && !is_answered && self.received_ms < limit_ms;
                let pause_ms = if self.segments_received > 1 { QUIET_MS } else { FIRST_PAUSE_MS };
                let is_quiet = self.received_ms.min(self.sent_ms) >= pause_ms;
                self.unread > 0 || self.unacknowledged > 0 || is_asked || !is_quiet
            }
            _ => self.unacknowledged > 0,
        }
    }

    /// Whether a client can send another request.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, ESTABLISHED | CLOSE_WAIT)
    }

    /// Whether a client would notice if the connection vanished.
    pub(crate) fn has_client(&self) -> bool {
        self.is_open() || self.state == SYN_RECEIVED || self.unacknowledged > 0
    }

    /// Whether it is being opened, or has carried data within this time.
    pub(crate) fn is_active_within(&self, ms: u32) -> bool {
        self.state == SYN_RECEIVED || (self.is_open() && self.received_ms.min(self.sent_ms) < ms)
    }

    pub(crate) fn local_port(&self) -> u16 {
        self.id.first_chunk().copied().map_or(0, u16::from_be_bytes)
    }

    /// The other end.
    pub(crate) fn peer(&self) -> Option<SocketAddr> {
        let bytes = self.id.get(20..)?;
        let address = match self.family {
            AF_INET => IpAddr::from(*bytes.first_chunk::<4>()?),
            _ => IpAddr::from(*bytes.first_chunk::<16>()?).to_canonical(),
        };
        Some((address, u16::from_be_bytes(*self.id.get(2..)?.first_chunk()?)).into())
    }
}

/// All connections of the address that are not closed.
pub(crate) fn list(address: IpAddr) -> io::Result<Vec<Connection>> {
    query(&only(LOCAL_END, address))
}

/// Whether a program on this node has connected to the address.
pub(super) fn has_local_client(address: IpAddr) -> bool {
    query(&only(REMOTE_END, address)).is_ok_and(|all| all.iter().any(Connection::is_open))
}

fn query(filter: &[u8]) -> io::Result<Vec<Connection>> {
    let mut found = Vec::new();
    for family in FAMILIES {
        let mut question = vec![family, IPPROTO_TCP, SELECT_INFO, 0];
        question.extend(STATES.iter().fold(0_u32, |all, state| all | 1 << state).to_ne_bytes());
        question.resize(56, 0);
        question.extend(filter);
        ask(Some(SOCK_DIAG), (SOCK_DIAG_BY_FAMILY, DUMP), &question, |body| found.extend(read(body)))?;
    }
    Ok(found)
}

/// Resets connections, which wakes the processes that wait on them. Clients are notified while the node has the address.
pub(super) fn close(connections: &[Connection]) {
    // A kernel without `CONFIG_INET_DIAG_DESTROY` refuses all of them.
    let is_refused = |connection: &&Connection| {
        destroy(connection)
            .is_err_and(|error| !matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::STALE)))
    };
    let inodes = connections.iter().filter(is_refused).map(|connection| connection.inode);
    process_sockets::disconnect(BTreeSet::from_iter(inodes.filter(|inode| *inode != 0)));
}

fn destroy(connection: &Connection) -> io::Result<()> {
    let mut order = vec![connection.family, IPPROTO_TCP, 0, 0];
    order.extend(u32::MAX.to_ne_bytes());
    order.extend(&connection.id);
    ask(Some(SOCK_DIAG), (SOCK_DESTROY, CHANGE), &order, |_| {})
}

/// INET_DIAG_REQ_BYTECODE with one condition: the address of one end. On a match, the program jumps to its end;
/// otherwise it jumps past the end, which excludes the connection.
fn only(end: u8, address: IpAddr) -> Vec<u8> {
    let (family, bits, length, octets) = match address {
        IpAddr::V4(address) => (AF_INET, 32, 16_u8, address.octets().to_vec()),
        IpAddr::V6(address) => (AF_INET6, 128, 28, address.octets().to_vec()),
    };
    let past_the_end = u16::from(length) + 4;
    let mut filter = [past_the_end.to_ne_bytes(), 1_u16.to_ne_bytes()].concat();
    filter.extend([end, length]);
    filter.extend(past_the_end.to_ne_bytes());
    filter.extend([family, bits, 0, 0]);
    // Any port.
    filter.extend((-1_i32).to_ne_bytes());
    filter.extend(octets);
    filter
}

/// `struct inet_diag_msg` and, in an attribute, `struct tcp_info`.
fn read(body: &[u8]) -> Option<Connection> {
    let info = attributes(body, 72).find(|(kind, _)| *kind == INFO).map(|(_, value)| value).unwrap_or_default();
    let of_info = |at| number_u32(info, at).unwrap_or_default();
    Some(Connection {
        family: *body.first()?,
        state: *body.get(1)?,
        retransmits: *body.get(3)?,
        id: body.get(4..52)?.to_vec(),
        inode: number_u32(body, 68)?,
        unread: number_u32(body, 56)?,
        unacknowledged: number_u32(body, 60)?,
        sent_ms: of_info(44),
        received_ms: of_info(52),
        segments_received: of_info(152),
        has_sent: of_info(156) > 0,
    })
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{Ipv4Addr, TcpListener, TcpStream};
    use std::thread::sleep;
    use std::time::{Duration, Instant};

    use super::*;

    const LIMIT_MS: u32 = 1000;

    /// An address that no other test uses.
    fn connect(address: Ipv4Addr) -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind((address, 0)).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (client, listener.accept().unwrap().0)
    }

    fn busy(address: Ipv4Addr, port: u16) -> bool {
        let of_server = |one: &Connection| one.id[..2] == port.to_be_bytes();
        list(address.into()).unwrap().iter().filter(|one| of_server(one)).any(|one| one.is_busy(LIMIT_MS))
    }

    #[test]
    fn a_connection_is_busy_from_the_request_to_the_end_of_the_answer() {
        let address = Ipv4Addr::new(127, 88, 0, 1);
        let begun = Instant::now();
        let (mut client, mut server) = connect(address);
        let port = server.local_addr().unwrap().port();
        // A busy machine can pause this thread for longer than a state lasts. The kernel counts in ticks of up to 10 ms.
        let busy_for = |ms: u32, since: Instant| busy(address, port) || since.elapsed().as_millis() + 20 > ms.into();
        assert!(busy_for(FIRST_PAUSE_MS, begun), "a request is about to come");
        client.write_all(b"GET").unwrap();
        assert!(busy_for(LIMIT_MS, begun), "nobody has read it");
        server.read_exact(&mut [0; 3]).unwrap();
        assert!(busy_for(LIMIT_MS, begun), "the server works on its first answer");
        server.write_all(b"answer").unwrap();
        client.read_exact(&mut [0; 6]).unwrap();
        assert!(busy_for(FIRST_PAUSE_MS, begun), "the server may close it");
        // The kernel's clock cannot be set.
        sleep(Duration::from_millis(u64::from(FIRST_PAUSE_MS) + 40));
        assert!(!busy(address, port), "it is answered");
        let again = Instant::now();
        client.write_all(b"GET").unwrap();
        server.read_exact(&mut [0; 3]).unwrap();
        assert!(busy_for(LIMIT_MS, again), "the server works on it");
        assert!(!busy(Ipv4Addr::new(127, 88, 0, 2), port), "another address");
    }

    #[test]
    fn closing_wakes_a_blocked_server_and_resets_its_client_with_and_without_the_kernels_help() {
        let by_process: fn(&[Connection]) =
            |all| process_sockets::disconnect(all.iter().map(|one| one.inode).collect());
        for (last, close) in [(3, close as fn(&[Connection])), (4, by_process)] {
            let address = Ipv4Addr::new(127, 88, 0, last);
            let (mut client, mut server) = connect(address);
            let port = server.local_addr().unwrap().port();
            server.set_write_timeout(Some(Duration::from_secs(30))).unwrap();
            let writer = std::thread::spawn(move || io::copy(&mut io::repeat(0), &mut server).unwrap_err().kind());
            client.read_exact(&mut [0; 1]).unwrap();
            let mut all = list(address.into()).unwrap();
            all.retain(|one| one.id[..2] == port.to_be_bytes());
            close(&all);
            assert_ne!(writer.join().unwrap(), io::ErrorKind::WouldBlock, "{address}");
            let end = io::copy(&mut client, &mut io::sink()).map_err(|error| error.kind());
            assert_eq!(end, Err(io::ErrorKind::ConnectionReset), "{address}");
        }
    }

    #[test]
    fn pause_within_the_first_response_does_not_end_it() {
        let answered = Connection { state: ESTABLISHED, has_sent: true, ..Connection::default() };
        let first = Connection { received_ms: 150, sent_ms: 100, segments_received: 1, ..answered };
        assert!(first.is_busy(LIMIT_MS));
        assert!(!Connection { segments_received: 5, ..first }.is_busy(LIMIT_MS), "a connection that is kept open");
    }

    #[test]
    fn spare_connection_is_not_busy() {
        let reserve = Connection { state: ESTABLISHED, received_ms: 5000, sent_ms: 5000, ..Connection::default() };
        assert!(!reserve.is_busy(LIMIT_MS));
        let silent = Connection { received_ms: 5000, sent_ms: 9000, segments_received: 1, ..reserve };
        assert!(!silent.is_busy(LIMIT_MS), "nobody answers it");
    }
}
