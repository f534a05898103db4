//! A client that is connected and waits for an answer, as an application in the middle of a query does. It sends
//! nothing more and uses no keepalive, so it notices a failure only if a server closes or resets its connection.

use std::io;
use std::time::Duration;

use model::conf::services::client_checks::{CheckKind, ClientCheck};
use tokio::time::timeout;

use super::{BoxedStream, connect, send};

pub struct WaitingClient(BoxedStream);

impl WaitingClient {
    /// `None`: the check does not use TCP at an address that moves, or the server refuses the connection.
    pub async fn connect(check: &ClientCheck) -> Option<Self> {
        // Apache accepts a connection only when it has received something.
        let beginning: &[u8] = match check.kind {
            CheckKind::Dns | CheckKind::Program => return None,
            CheckKind::Http => b"GET / HTTP/1.1\r\n",
            CheckKind::Https => b"\x16\x03\x01",
            _ => b"",
        };
        let socket = check.socket().filter(|_| !check.follows_owner)?;
        let limit = Duration::from_secs(2);
        let mut wire = connect(socket, limit).await.ok()?;
        timeout(limit, send(&mut wire, beginning)).await.ok()?.ok()?;
        Some(Self(wire))
    }

    /// Waits until the connection ends. `Ok`: the server has closed it, which it also does with an idle client.
    pub async fn end(mut self) -> io::Result<()> {
        tokio::io::copy(&mut self.0, &mut tokio::io::sink()).await.map(drop)
    }
}
