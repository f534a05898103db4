//! The last known addresses of the names in cluster.conf, saved beside corosync.conf.
//!
//! corosync resolves names in its main loop, at its start and at every reload. It fails if DNS is down, and stops
//! responding while DNS is silent. corosync.conf therefore contains only addresses, which come from here.

use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use machine::atomic_files;

/// How long to wait for DNS if the name has a known address.
const KNOWN_LIMIT: Duration = Duration::from_secs(2);
/// How long to wait for a new name. The resolver tries its second server after 5 s.
const UNKNOWN_LIMIT: Duration = Duration::from_secs(8);

/// The file in corosync's folder.
pub fn path(corosync_dir: &Path) -> PathBuf {
    corosync_dir.join("addresses.json")
}

/// Gives the addresses of a name; none if it fails.
pub(crate) type Resolver = fn(&str) -> Vec<IpAddr>;

pub(crate) fn system_resolver(name: &str) -> Vec<IpAddr> {
    (name, 0).to_socket_addrs().map(|found| found.map(|address| address.ip()).collect()).unwrap_or_default()
}

/// The names for which DNS gave no usable address.
#[derive(Default)]
pub(crate) struct Faults {
    only_loopback: Vec<String>,
    /// They have a known address.
    pub(crate) unanswered: Vec<String>,
}

/// Addresses by name.
#[derive(Debug)]
pub struct Addresses {
    path: PathBuf,
    saved: BTreeMap<String, IpAddr>,
    known: BTreeMap<String, IpAddr>,
}

impl Addresses {
    /// Reads the file. A missing or damaged file contains no addresses.
    pub fn read(corosync_dir: &Path) -> Self {
        Self::read_file(path(corosync_dir))
    }

    pub(crate) fn read_file(path: PathBuf) -> Self {
        let bytes = atomic_files::read(&path).ok().flatten().unwrap_or_default();
        let saved: BTreeMap<String, IpAddr> = serde_json::from_slice(&bytes).unwrap_or_default();
        Self { path, known: saved.clone(), saved }
    }

    /// The address of a name. A name can be an address itself.
    pub fn of(&self, name: &str) -> Option<IpAddr> {
        name.parse().ok().or_else(|| self.known.get(name).copied())
    }

    /// Replaces the address of a name.
    pub fn set(&mut self, name: &str, address: IpAddr) {
        if name.parse::<IpAddr>().is_err() {
            self.known.insert(name.to_owned(), address);
        }
    }

    /// Resolves the names in parallel; a name without an answer keeps its address. Returns the names that have only
    /// loopback addresses.
    pub fn resolve<'a>(&mut self, names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        self.resolve_with(names, system_resolver).only_loopback
    }

    pub(crate) fn resolve_with<'a>(&mut self, names: impl IntoIterator<Item = &'a str>, resolver: Resolver) -> Faults {
        let begun = Instant::now();
        let ask = |name: &'a str| {
            let (give, answer) = mpsc::channel();
            let owned = name.to_owned();
            // The resolver cannot be interrupted, so a late thread is left behind. No thread means no answer.
            drop(std::thread::Builder::new().spawn(move || drop(give.send(resolver(&owned)))));
            (name, answer)
        };
        let asked: Vec<_> = names.into_iter().filter(|name| name.parse::<IpAddr>().is_err()).map(ask).collect();
        let mut faults = Faults::default();
        for (name, answer) in asked {
            let known = self.of(name);
            let limit = if known.is_some() { KNOWN_LIMIT } else { UNKNOWN_LIMIT };
            let found = answer.recv_timeout(limit.saturating_sub(begun.elapsed())).unwrap_or_default();
            match (&found[..], known) {
                ([], Some(known)) => {
                    tracing::warn!("cannot resolve {name}; using its last known address {known}");
                    faults.unanswered.push(name.to_owned());
                }
                ([_, ..], _) if found.iter().all(IpAddr::is_loopback) => faults.only_loopback.push(name.to_owned()),
                _ => {}
            }
            if let Some(address) = choose(&found, known) {
                self.set(name, address);
            }
        }
        faults
    }

    /// Writes the file if an address has changed. A failure is only logged: the cluster can start without the file.
    pub fn save(&self) {
        if self.known == self.saved {
            return;
        }
        let bytes = serde_json::to_vec_pretty(&self.known).unwrap_or_default();
        let folder = atomic_files::create_folder(self.path.parent().unwrap_or(Path::new("/")), 0o755);
        if let Err(error) = folder.and_then(|()| atomic_files::write_atomic(&self.path, &bytes, 0o644)) {
            tracing::warn!("{}; this node needs DNS for its next start", model::chain(&error));
        }
    }
}

/// Keeps the known address while it is valid. Otherwise chooses as corosync does with `ip_version: ipv6-4`, because
/// members of earlier releases let corosync resolve the names.
fn choose(found: &[IpAddr], known: Option<IpAddr>) -> Option<IpAddr> {
    let is_link_local = |address: &IpAddr| matches!(address, IpAddr::V6(address) if address.is_unicast_link_local());
    let usable = found.iter().copied().filter(|address| !address.is_loopback() && !is_link_local(address));
    let best = usable.min_by_key(|address| (Some(*address) != known, address.is_ipv4()));
    best.or(known.filter(|known| !known.is_loopback()))
        .or_else(|| found.iter().copied().filter(IpAddr::is_loopback).min_by_key(IpAddr::is_ipv4))
        .or(known)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn known_address_is_kept_until_dns_gives_a_usable_other_one() {
        for (found, known, chosen) in [
            ("10.0.0.1 fd00::1", None, "fd00::1"),
            ("fe80::1 10.0.0.9 10.0.0.1", Some("10.0.0.1"), "10.0.0.1"),
            ("10.0.0.2", Some("10.0.0.1"), "10.0.0.2"),
            ("127.0.1.1", Some("10.0.0.1"), "10.0.0.1"),
            ("127.0.1.1 10.0.0.1", Some("127.0.1.1"), "10.0.0.1"),
            ("127.0.1.1", None, "127.0.1.1"),
            ("", Some("10.0.0.1"), "10.0.0.1"),
        ] {
            let all: Vec<IpAddr> = found.split_whitespace().map(ip).collect();
            assert_eq!(choose(&all, known.map(ip)), Some(ip(chosen)), "{found}");
        }
    }

    #[test]
    fn saved_addresses_are_used_when_dns_is_silent() {
        let folder = tempfile::tempdir().unwrap();
        let mut first = Addresses::read(folder.path());
        let names: Vec<String> = ('a'..='y').map(String::from).collect();
        first.resolve_with(names.iter().map(String::as_str), |name| {
            vec![ip(if name == "a" { "10.0.0.1" } else { "10.0.0.2" })]
        });
        first.save();
        let (mut later, begun) = (Addresses::read(folder.path()), Instant::now());
        later.resolve_with(names.iter().map(String::as_str), |_| {
            loop {
                std::thread::park();
            }
        });
        assert!(begun.elapsed() < KNOWN_LIMIT * 20, "the names wait together");
        assert_eq!([later.of("a"), later.of("b"), later.of("z")], [Some(ip("10.0.0.1")), Some(ip("10.0.0.2")), None]);
    }
}
