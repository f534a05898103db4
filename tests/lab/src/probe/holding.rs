//! Resources that a host can hold. Queries the host's kernel, not its daemons.

use std::fmt;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

/// A resource that at most one host may hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExclusiveResource {
    /// A local address.
    Address(IpAddr),
    /// Something mounted at this path.
    Mount(String),
    /// A process with this name, as `ps -o comm` shows it.
    Process(String),
}

impl fmt::Display for ExclusiveResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => write!(f, "the address {address}"),
            Self::Mount(path) => write!(f, "the mount {path}"),
            Self::Process(name) => write!(f, "the process {name}"),
        }
    }
}

impl ExclusiveResource {
    /// Polling interval. Querying an address takes microseconds, querying processes a millisecond.
    pub(crate) fn ask_every(&self) -> Duration {
        Duration::from_millis(if matches!(self, Self::Process(_)) { 100 } else { 10 })
    }

    /// Whether the host whose first process has this id holds it.
    pub(crate) fn is_held_by(&self, init: u32) -> bool {
        match self {
            Self::Address(address) => holds(init, *address),
            Self::Mount(path) => {
                let mounts = fs::read_to_string(format!("/proc/{init}/mounts")).unwrap_or_default();
                mounts.lines().any(|line| line.split(' ').nth(1) == Some(path))
            }
            Self::Process(name) => {
                let processes = fs::read_dir(format!("/proc/{init}/root/proc")).into_iter().flatten().flatten();
                processes.map(|process| process.path()).any(|process| is_server(&process, name))
            }
        }
    }
}

/// Standbys test the configuration with the server's program and `-t`. A process that has ended has no arguments.
fn is_server(process: &Path, name: &str) -> bool {
    let read = |file: &str| fs::read_to_string(process.join(file)).unwrap_or_default();
    read("comm").trim_end() == name && {
        let arguments = read("cmdline");
        !arguments.is_empty() && !arguments.split('\0').any(|word| word == "-t")
    }
}

/// Whether the kernel lists an address in a process's network namespace.
fn holds(init: u32, address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => {
            fs::read_to_string(format!("/proc/{init}/net/fib_trie")).is_ok_and(|text| has_v4(&text, &v4.to_string()))
        }
        IpAddr::V6(v6) => {
            let digits: String = v6.octets().iter().map(|byte| format!("{byte:02x}")).collect();
            fs::read_to_string(format!("/proc/{init}/net/if_inet6")).is_ok_and(|text| text.contains(&digits))
        }
    }
}

/// Whether fib_trie lists an address as a local one: a line `|-- ADDRESS`, followed by its kinds.
fn has_v4(trie: &str, address: &str) -> bool {
    let mut below = false;
    trie.lines().any(|line| {
        if let Some((_, leaf)) = line.split_once("|-- ") {
            below = leaf.trim() == address;
        }
        below && line.contains("/32 host LOCAL")
    })
}

#[cfg(test)]
mod tests {
    use super::has_v4;

    const TRIE: &str = "Local:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 10.77.0.11\n        /32 host LOCAL\n     |-- 10.77.0.255\n        /32 link BROADCAST\n";

    #[test]
    fn an_address_counts_as_held_only_when_it_is_a_local_one() {
        assert!(has_v4(TRIE, "10.77.0.11"));
        assert!(!has_v4(TRIE, "10.77.0.255"));
        assert!(!has_v4(TRIE, "10.77.0.1"));
    }
}
