//! Helpers for the lab's own tests: short waits, addresses, and the check that nothing is left of a lab.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lab::{Endpoint, Lab, LabOptions, Nic};

/// Long enough for a busy machine; waits return as soon as their condition holds.
pub(crate) const SOON: Duration = Duration::from_secs(60);

/// How long to wait before a host counts as unreachable.
pub(crate) const SILENCE: Duration = Duration::from_millis(300);

pub(crate) fn lab(hosts: usize) -> Lab {
    Lab::create(LabOptions::hosts(hosts).without_bmcs()).expect("a lab comes up")
}

pub(crate) fn ring0(host: usize) -> IpAddr {
    Nic::Ring0.address(host).into()
}

pub(crate) fn ring1(host: usize) -> IpAddr {
    Nic::Ring1.address(host).into()
}

/// Whether one host reaches another on the first ring. The timeout is long because the kernel retries ARP once a
/// second.
pub(crate) fn hears(lab: &Lab, from: usize, to: usize) -> bool {
    lab.reaches(Endpoint::Host(from), ring0(to), SOON).expect("asking is possible")
}

/// Whether one host no longer reaches another on the first ring.
pub(crate) fn deaf(lab: &Lab, from: usize, to: usize) -> bool {
    !lab.reaches(Endpoint::Host(from), ring0(to), SILENCE).expect("asking is possible")
}

/// The possible leftovers of a lab.
pub(crate) struct Traces {
    folder: PathBuf,
    group: PathBuf,
    namespaces: Vec<PathBuf>,
}

impl Traces {
    pub(crate) fn of(folder: &Path, hosts: usize) -> Traces {
        let mut namespaces: Vec<_> = ["switch", "client", "luci", "bmc"]
            .iter()
            .map(|name| fs::metadata(folder.join("net").join(name)).unwrap())
            .collect();
        for host in 1..=hosts {
            let init = fs::read_to_string(folder.join(format!("hosts/node{host}/init"))).unwrap();
            namespaces.push(fs::metadata(format!("/proc/{init}/ns/net")).unwrap());
        }
        use std::os::unix::fs::MetadataExt;
        Traces {
            folder: folder.to_owned(),
            group: fs::read_to_string(folder.join("cgroup")).unwrap().trim().into(),
            namespaces: namespaces.iter().map(|found| format!("net:[{}]", found.ino()).into()).collect(),
        }
    }

    /// Describes the lab's leftovers; empty if there are none.
    pub(crate) fn left(&self) -> Vec<String> {
        let mut left = Vec::new();
        for path in [&self.folder, &self.group] {
            if path.exists() {
                left.push(format!("{} exists", path.display()));
            }
        }
        let folder = self.folder.to_str().unwrap();
        if fs::read_to_string("/proc/self/mounts").unwrap().contains(folder) {
            left.push(format!("something is mounted in {folder}"));
        }
        for process in fs::read_dir("/proc").unwrap().flatten().filter(|entry| entry.path().join("ns").exists()) {
            let words = fs::read(process.path().join("cmdline")).unwrap_or_default();
            let namespace = fs::read_link(process.path().join("ns/net")).unwrap_or_default();
            if String::from_utf8_lossy(&words).contains(folder) || self.namespaces.contains(&namespace) {
                left.push(format!("{}: {}", process.path().display(), String::from_utf8_lossy(&words)));
            }
        }
        left
    }

    /// Waits until nothing is left.
    pub(crate) fn wait_gone(&self) {
        let gone = lab::wait_for("the lab to be gone", SOON, || self.left().is_empty().then_some(()));
        assert!(gone.is_ok(), "left behind: {:?}", self.left());
    }
}
