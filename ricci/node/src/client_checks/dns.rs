//! One DNS query over UDP (RFC 1035, 4.1).

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use model::sentence;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::{Request, RequestFault};

/// Each query has a socket of its own, so the ID need not change.
const ID: [u8; 2] = *b"cc";

pub(super) async fn ask(request: Request<'_>, server: SocketAddr) -> Result<(), RequestFault> {
    // The first exchange stands for the connection. A name can take much longer, because the server may ask others.
    let first = timeout(request.connect_limit, exchange(server, None)).await;
    first.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    match request.check.attribute("query") {
        Some(name) => exchange(server, Some(name)).await,
        None => Ok(()),
    }
}

/// Asks for the address of a name. Without a name, it asks for that of the root, without recursion.
pub(super) async fn exchange(server: SocketAddr, name: Option<&str>) -> Result<(), RequestFault> {
    let mut query = [&ID[..], &[u8::from(name.is_some()), 0, 0, 1, 0, 0, 0, 0, 0, 0]].concat();
    for label in name.unwrap_or_default().split('.').filter(|label| !label.is_empty()) {
        query.push(u8::try_from(label.len()).unwrap_or(u8::MAX));
        query.extend(label.bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    let any: IpAddr = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(&query).await?;
    let mut answer = [0; 12];
    let length = socket.recv(&mut answer).await?;
    judge(&answer[..length], name)
}

pub(super) fn judge(answer: &[u8], name: Option<&str>) -> Result<(), RequestFault> {
    let code = match answer.strip_prefix(&ID) {
        Some([flags, code, ..]) if flags & 0x80 != 0 => code & 0x0f,
        _ => return Err(RequestFault::other_protocol("DNS")),
    };
    let (Some(name), 1..) = (name, code) else { return Ok(()) };
    let known = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"].get(usize::from(code));
    let code = known.map_or_else(|| code.to_string(), |word| (*word).to_owned());
    Err(RequestFault::error(sentence!("the query for {name} returned {code}", name, code)))
}
