//! The server of a probe port. It is a process of its service, so it outlasts a reload of rgmanager and of ricci.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

use anyhow::Context as _;
use tokio::net::{TcpListener, TcpSocket};

use super::page::{BACKLOG, serve};

/// Answers until the agent ends this process.
pub async fn serve_probe(port: u16, pid_file: &Path) -> anyhow::Result<()> {
    let listener = listen(port).with_context(|| format!("cannot open the probe port {port}"))?;
    std::fs::write(pid_file, std::process::id().to_string())
        .with_context(|| format!("cannot write {}", pid_file.display()))?;
    serve(listener, "200 OK", "OK\n".into()).await;
    Ok(())
}

/// On IPv4, and on IPv6 unless the kernel lacks it.
fn listen(port: u16) -> std::io::Result<TcpListener> {
    let (socket, any): (_, IpAddr) = match TcpSocket::new_v6() {
        Ok(socket) => {
            rustix::net::sockopt::set_ipv6_v6only(&socket, false)?;
            (socket, Ipv6Addr::UNSPECIFIED.into())
        }
        Err(_) => (TcpSocket::new_v4()?, Ipv4Addr::UNSPECIFIED.into()),
    };
    socket.set_reuseaddr(true)?;
    socket.bind((any, port).into())?;
    socket.listen(BACKLOG)
}
