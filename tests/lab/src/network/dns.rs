//! A DNS server in the client's place that knows the lab's names, and can be stopped or silenced.

use std::net::{Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Result;

use crate::machine::netns;
use crate::network::plan;
use crate::{Endpoint, Lab, host_name};

const PORT: u16 = 53;
const HEADER: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];
/// How soon the server's thread notices that it must end.
const POLL: Duration = Duration::from_millis(50);

/// A running server. Once it is dropped, queries are refused at once.
pub struct DnsServer {
    stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Lab {
    /// Removes the names of the lab from a host's /etc/hosts and points its resolver at [`Lab::serve_dns`].
    pub fn use_dns(&self, host: usize) -> Result<()> {
        self.put(host, "/etc/hosts", "127.0.0.1 localhost\n::1 localhost ip6-localhost\n", 0o644)?;
        self.put(host, "/etc/resolv.conf", format!("nameserver {}\n", Endpoint::Client.address()), 0o644)?;
        self.note(&format!("{} resolves names by DNS only", host_name(host))).map(drop)
    }

    /// Starts a server that answers.
    pub fn serve_dns(&self) -> Result<DnsServer> {
        let names = plan::hosts_file(self.hosts());
        self.start_dns(move |query| answer(query, &names))
    }

    /// Starts a server that receives queries and never answers.
    pub fn serve_silent_dns(&self) -> Result<DnsServer> {
        self.start_dns(|_| None)
    }

    fn start_dns(&self, reply: impl Fn(&[u8]) -> Option<Vec<u8>> + Send + 'static) -> Result<DnsServer> {
        let bind = || Ok(UdpSocket::bind((Endpoint::Client.address(), PORT))?);
        let socket = netns::inside(&self.namespace(Endpoint::Client)?, bind)?;
        socket.set_read_timeout(Some(POLL))?;
        let stopping = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&stopping);
        let thread = std::thread::spawn(move || {
            let mut query = [0; 512];
            while !stop.load(Ordering::Relaxed) {
                if let Ok((length, from)) = socket.recv_from(&mut query)
                    && let Some(reply) = reply(&query[..length])
                {
                    // The resolver repeats its query.
                    let _ = socket.send_to(&reply, from);
                }
            }
        });
        Ok(DnsServer { stopping, thread: Some(thread) })
    }
}

impl Drop for DnsServer {
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// The reply to a query with one question (RFC 1035, section 4.1). `names` is in the format of /etc/hosts.
fn answer(query: &[u8], names: &str) -> Option<Vec<u8>> {
    let (mut labels, mut at) = (Vec::new(), HEADER);
    while let length @ 1.. = usize::from(*query.get(at)?) {
        labels.push(String::from_utf8_lossy(query.get(at + 1..=at + length)?));
        at += 1 + length;
    }
    let name = labels.join(".");
    let mut entries = names.lines().filter_map(|line| line.split_once(' '));
    let address = entries.find(|(_, known)| *known == name).and_then(|(address, _)| address.parse::<Ipv4Addr>().ok());
    let mut reply = query.get(..at + 5)?.to_vec();
    let record = address.filter(|_| reply[at + 1..at + 3] == TYPE_A);
    // An authoritative answer; error 3 means that the name does not exist.
    let error = if address.is_some() { 0 } else { 3 };
    reply[2..HEADER].copy_from_slice(&[0x85, 0x80 | error, 0, 1, 0, record.is_some().into(), 0, 0, 0, 0]);
    if let Some(address) = record {
        // The name of the question, type A, class IN, not to be cached, four bytes.
        reply.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
        reply.extend(address.octets());
    }
    Some(reply)
}
