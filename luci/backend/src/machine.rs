//! The name and the addresses of this machine, for luci's certificate and its one-time link.
//!
//! The unit hides `/proc/sys` and forbids netlink sockets, so the name comes from a system call and the addresses from
//! `/proc/self/net`.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The host name, or `localhost` if the machine has none.
pub fn name() -> String {
    let system = rustix::system::uname();
    let name = system.nodename().to_string_lossy().into_owned();
    if name.is_empty() || name == "(none)" { "localhost".to_owned() } else { name }
}

/// Addresses at which other machines can reach this one.
pub fn addresses() -> Vec<IpAddr> {
    let read = |file: &str| fs::read_to_string(format!("/proc/self/net/{file}")).unwrap_or_default();
    let mut all = ipv4(&read("fib_trie"));
    all.extend(ipv6(&read("if_inet6")));
    all
}

/// The kernel's routing table lists each local address on one line and `/32 host LOCAL` on the next.
fn ipv4(fib_trie: &str) -> Vec<IpAddr> {
    let lines: Vec<&str> = fib_trie.lines().map(str::trim).collect();
    let own = lines.windows(2).filter(|pair| pair[1] == "/32 host LOCAL");
    let mut all: Vec<Ipv4Addr> = own
        .filter_map(|pair| pair[0].strip_prefix("|--")?.trim().parse().ok())
        .filter(|ip: &Ipv4Addr| !ip.is_loopback())
        .collect();
    all.sort_unstable();
    // The local table is printed twice unless routing rules have split it from the main table.
    all.dedup();
    all.into_iter().map(IpAddr::V4).collect()
}

/// Lines of 32 hexadecimal digits, interface number, prefix length, scope, flags and interface name. Scope 0 is global.
fn ipv6(if_inet6: &str) -> Vec<IpAddr> {
    let global = if_inet6.lines().filter_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        if *words.get(3)? != "00" {
            return None;
        }
        u128::from_str_radix(words.first()?, 16).ok()
    });
    global.map(|bits| IpAddr::V6(Ipv6Addr::from_bits(bits))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_come_from_the_kernels_tables_without_loopback_and_link_local_ones() {
        let trie = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 0.0.0.0\n        /0 universe UNICAST\n     |-- 10.77.0.0\n        /24 link UNICAST
     |-- 10.77.0.11\n        /32 host LOCAL\nLocal:\n     |-- 127.0.0.1\n        /32 host LOCAL\n     |-- 10.77.0.11\n        /32 host LOCAL
     |-- 10.77.0.255\n        /32 link BROADCAST\n";
        assert_eq!(ipv4(trie), ["10.77.0.11".parse::<IpAddr>().unwrap()]);
        let inet6 = "00000000000000000000000000000001 01 80 10 80       lo
fe8000000000000000fc00fffe000001 04 40 20 80     eth0
fd000000000000000000000000000002 04 40 00 82     eth0\n";
        assert_eq!(ipv6(inet6), ["fd00::2".parse::<IpAddr>().unwrap()]);
    }

    #[test]
    fn host_name_comes_from_kernel() {
        assert_eq!(name(), fs::read_to_string("/proc/sys/kernel/hostname").unwrap().trim());
    }
}
