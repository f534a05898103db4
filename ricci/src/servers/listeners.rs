//! The listening sockets of this node, and which of them belong to a server.

use std::net::IpAddr;

use machine::systemd::Server;
use management::wire::servers::Listener;

use super::config;
use crate::host::programs::{output, server};
use crate::http::problem::ApiError;

#[derive(Debug)]
pub(crate) struct Socket {
    pub(crate) is_udp: bool,
    pub(crate) address: IpAddr,
    pub(crate) port: u16,
    program: String,
    processes: Vec<u32>,
}

impl Socket {
    pub(super) fn belongs_to(&self, server: &Server) -> bool {
        let mut of_units = server.units().iter().filter(|unit| unit.is_active()).flat_map(|unit| &unit.listens);
        match self.processes[..] {
            // The NFS server runs in the kernel.
            [] => server.main().id == "nfs-server.service",
            [1] => of_units.any(|(_, address)| address.ends_with(&format!(":{}", self.port))),
            _ => server.processes().any(|pid| self.processes.contains(&pid)),
        }
    }
}

pub(crate) async fn all() -> Result<Vec<Socket>, ApiError> {
    Ok(output("ss", &["-Hltunp"]).await?.lines().flat_map(read_socket).collect())
}

/// A line of ss, once for each address family.
fn read_socket(line: &str) -> Vec<Socket> {
    let local = line.split_whitespace().nth(4).and_then(|local| local.rsplit_once(':'));
    let Some((address, Ok(port))) = local.map(|(address, port)| (address, port.parse())) else { return Vec::new() };
    let socket = |address| Socket {
        is_udp: line.starts_with("udp"),
        address,
        port,
        program: line.split('"').nth(1).unwrap_or("kernel").to_owned(),
        processes: line.split(",pid=").skip(1).filter_map(|rest| rest.split(',').next()?.parse().ok()).collect(),
    };
    config::addresses(address.split('%').next().unwrap_or_default()).into_iter().map(socket).collect()
}

/// The sockets on a TCP port that belong to none of these servers.
pub(super) fn of_others(sockets: &[Socket], port: u16, servers: &[Server]) -> Vec<Listener> {
    let on_port = sockets.iter().filter(|socket| !socket.is_udp && socket.port == port);
    let others = on_port.filter(|socket| !servers.iter().any(|server| socket.belongs_to(server)));
    others.map(|socket| Listener { address: socket.address, program: socket.program.clone() }).collect()
}

/// The same for the server of one unit.
pub(super) async fn beside(port: u16, unit: &str) -> Result<Vec<Listener>, ApiError> {
    let own = server(unit).await?;
    Ok(of_others(&all().await?, port, own.as_slice()))
}

/// The TCP ports that are in use at an address, with their programs.
pub(crate) async fn at(address: IpAddr) -> Result<Vec<(u16, String)>, ApiError> {
    let used = all().await?.into_iter().filter(|socket| !socket.is_udp && config::covers(&[socket.address], address));
    Ok(used.map(|socket| (socket.port, socket.program)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_read_with_address_program_and_process() {
        let read = |line: &str| {
            let sockets = read_socket(line).into_iter();
            sockets.map(|it| format!("{} {} {:?}", it.address, it.program, it.processes)).collect::<Vec<_>>()
        };
        let apache = "tcp LISTEN 0 511 *:80 *:* users:((\"apache2\",pid=71,fd=4),(\"apache2\",pid=70,fd=4))";
        assert_eq!(read(apache), ["0.0.0.0 apache2 [71, 70]", ":: apache2 [71, 70]"]);
        assert_eq!(read("tcp LISTEN 0 64 [::]:2049 [::]:*"), [":: kernel []"]);
        assert_eq!(read("udp UNCONN 0 5 127.0.0.53%lo:53 0.0.0.0:*"), ["127.0.0.53 kernel []"]);
    }
}
