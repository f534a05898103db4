//! Whether a server accepts connections. systemd treats most units as started long before they do.

use std::collections::BTreeSet;
use std::fs;

use super::server::Server;
use crate::atomic_files::off_loop;

/// The tables in /proc/PID/net: name, the column and the value that mark a listening socket, and the column of the
/// inode.
const TABLES: [(&str, usize, &str, usize); 3] = [("tcp", 3, "0A", 9), ("tcp6", 3, "0A", 9), ("unix", 3, "00010000", 6)];

impl Server {
    /// Whether systemd or one of its processes listens on a TCP port or a Unix socket for it.
    pub async fn is_listening(&self) -> bool {
        let processes = Vec::from_iter(self.processes());
        self.units.iter().any(|unit| unit.is_active() && !unit.listens.is_empty())
            || off_loop(move || has_listener(&processes)).await
    }
}

fn has_listener(processes: &[u32]) -> bool {
    let mut namespaces = BTreeSet::new();
    let mut listening = BTreeSet::new();
    processes.iter().any(|pid| {
        // A container has sockets of its own.
        if fs::read_link(format!("/proc/{pid}/ns/net")).is_ok_and(|namespace| namespaces.insert(namespace)) {
            listening.extend(listening_sockets(*pid));
        }
        let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        files.flat_map(|file| fs::read_link(file.path())).any(|file| listening.contains(&*file.to_string_lossy()))
    })
}

/// In the network namespace of a process, as the links in /proc/PID/fd show them.
fn listening_sockets(pid: u32) -> Vec<String> {
    let mut sockets = Vec::new();
    for (name, state, listens, inode) in TABLES {
        let table = fs::read(format!("/proc/{pid}/net/{name}")).unwrap_or_default();
        for line in String::from_utf8_lossy(&table).lines() {
            let column = |place| line.split_whitespace().nth(place);
            sockets.extend(column(inode).filter(|_| column(state) == Some(listens)).map(|it| format!("socket:[{it}]")));
        }
    }
    sockets
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd as _;
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};

    use super::*;

    #[test]
    fn only_listening_sockets_are_found() {
        let pid = std::process::id();
        let tcp = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let unix =
            UnixListener::bind_addr(&SocketAddr::from_abstract_name(format!("listening-{pid}")).unwrap()).unwrap();
        let (connected, _other) = UnixStream::pair().unwrap();
        let is_found = |file| {
            let link = fs::read_link(format!("/proc/self/fd/{file}")).unwrap();
            listening_sockets(pid).contains(&link.to_string_lossy().into_owned())
        };
        assert_eq!([tcp.as_raw_fd(), unix.as_raw_fd(), connected.as_raw_fd()].map(is_found), [true, true, false]);
        assert!(has_listener(&[pid]) && !has_listener(&[]));
    }
}
