//! The switch of a lab: three bridges in a namespace of their own, the cables of hosts, places and BMCs, and their
//! faults.
//!
//! Called by the keeper. Cuts persist across power cycles. Losses, partitions and silence are one nft ruleset, replaced
//! as a whole at every change; the STP port state is not used, since a late carrier event resets it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Result, bail};

use crate::machine::netns;
use crate::network::plan::{self, Endpoint, Nic};
use crate::protocol::CableFault;

/// The namespaces of a lab's network, and its active faults.
pub(super) struct Switch {
    /// The namespace of the bridges.
    pub(super) switch: File,
    pub(super) client: File,
    pub(super) luci: File,
    pub(super) bmc: File,
    faults: Mutex<Faults>,
}

#[derive(Default)]
struct Faults {
    /// The hosts whose cables exist. One that is switched on gets them a moment later.
    plugged: BTreeSet<usize>,
    cuts: BTreeMap<(usize, Nic), CableFault>,
    hung: Vec<usize>,
    groups: Vec<Vec<usize>>,
    parted: Vec<Nic>,
    loss: BTreeMap<(usize, Nic), u8>,
    silent_bmcs: Vec<usize>,
}

impl Switch {
    /// Creates bridges and places, with the BMCs' addresses of `hosts` hosts. luci's place stays empty when it has a
    /// machine.
    pub(super) fn create(hosts: usize, console: bool) -> Result<Switch> {
        let made = Switch {
            switch: netns::create()?,
            client: netns::create()?,
            luci: netns::create()?,
            bmc: netns::create()?,
            faults: Mutex::default(),
        };
        let mut lines = Vec::new();
        for nic in Nic::ALL {
            let bridge = nic.bridge();
            lines.push(format!("link add {bridge} type bridge stp_state 0 forward_delay 0 mcast_snooping 0"));
            lines.push(format!("link set {bridge} up"));
        }
        for (port, nic, namespace, device) in [
            ("client0", Nic::Ring0, &made.client, "eth0"),
            ("bmc2", Nic::Management, &made.bmc, "eth2"),
            ("luci0", Nic::Ring0, &made.luci, "eth0"),
            ("luci2", Nic::Management, &made.luci, "eth2"),
        ]
        .into_iter()
        .take(if console { 2 } else { 4 })
        {
            lines.push(format!("link add {port} type veth peer name {device} netns {}", path_of(namespace)));
            lines.push(format!("link set {port} master {} up", nic.bridge()));
        }
        netns::ip(&made.switch, &lines)?;
        let client = Endpoint::Client.address();
        netns::ip(&made.client, &[format!("addr add {client}/24 dev eth0"), "link set eth0 up".into()])?;
        if !console {
            netns::ip(
                &made.luci,
                &[
                    format!("addr add {}/24 dev eth0", Endpoint::Luci.address()),
                    format!("addr add {}/24 dev eth2", Nic::Management.at(201)),
                    "link set eth0 up".into(),
                    "link set eth2 up".into(),
                ],
            )?;
        }
        let mut lines = vec!["link set eth2 up".to_owned()];
        lines.extend((1..=hosts).map(|host| format!("addr add {}/24 dev eth2", plan::bmc_address(host))));
        netns::ip(&made.bmc, &lines)?;
        Ok(made)
    }

    /// Connects the host whose namespaces belong to process `pid`. Cut cables stay cut.
    pub(super) fn plug(&self, host: usize, pid: u32) -> Result<()> {
        let mut faults = self.faults();
        faults.plugged.insert(host);
        let mut lines = Vec::new();
        for nic in Nic::ALL {
            let (port, device, mac) = (plan::port(host, nic), nic.device(), plan::hardware_address(host, nic));
            let state = if faults.cuts.get(&(host, nic)) == Some(&CableFault::Carrier) { "down" } else { "up" };
            lines.push(format!("link add {port} type veth peer name {device} address {mac} netns {pid}"));
            lines.push(format!("link set {port} master {} {state}", nic.bridge()));
        }
        netns::ip(&self.switch, &lines)
    }

    /// Stops all frames of a host at once.
    pub(super) fn silence(&self, host: usize) -> Result<()> {
        self.faults().plugged.remove(&host);
        let lines: Vec<_> = Nic::ALL.map(|nic| format!("link set {} down", plan::port(host, nic))).into();
        netns::ip(&self.switch, &lines)
    }

    /// Removes a dead host's cables, ignoring those that the kernel has already removed.
    pub(super) fn unplug(&self, host: usize) {
        self.faults().plugged.remove(&host);
        let lines: Vec<_> = Nic::ALL.map(|nic| format!("link del {}", plan::port(host, nic))).into();
        netns::ip_as_far_as_possible(&self.switch, &lines);
    }

    /// Cuts cables, or reconnects them with `None`.
    pub(super) fn cut(&self, host: usize, nics: &[Nic], how: Option<CableFault>) -> Result<()> {
        let mut faults = self.faults();
        for nic in nics {
            match how {
                Some(how) => faults.cuts.insert((host, *nic), how),
                None => faults.cuts.remove(&(host, *nic)),
            };
        }
        self.load(&faults)?;
        if !faults.plugged.contains(&host) {
            return Ok(());
        }
        let state = |nic| if faults.cuts.get(&(host, nic)) == Some(&CableFault::Carrier) { "down" } else { "up" };
        let lines: Vec<_> =
            nics.iter().map(|nic| format!("link set {} {}", plan::port(host, *nic), state(*nic))).collect();
        match netns::ip(&self.switch, &lines) {
            // The kernel removes the cables of a host that ends by itself. `plug` applies the cuts at its next boot.
            Err(error) if error.to_string().contains("Cannot find device") => Ok(()),
            result => result,
        }
    }

    /// Starts or stops silently dropping a host's frames, as a hung kernel does.
    pub(super) fn hang(&self, host: usize, hung: bool) -> Result<()> {
        let mut faults = self.faults();
        faults.hung.retain(|other| *other != host);
        if hung {
            faults.hung.push(host);
        }
        self.load(&faults)
    }

    /// Blocks or unblocks all traffic of a host's BMC.
    pub(super) fn silence_bmc(&self, host: usize, silent: bool) -> Result<()> {
        let mut faults = self.faults();
        faults.silent_bmcs.retain(|other| *other != host);
        if silent {
            faults.silent_bmcs.push(host);
        }
        self.load(&faults)
    }

    /// Partitions the hosts into groups that cannot reach each other on some networks.
    pub(super) fn partition(&self, groups: Vec<Vec<usize>>, nics: Vec<Nic>) -> Result<()> {
        let mut faults = self.faults();
        faults.groups = groups;
        faults.parted = nics;
        self.load(&faults)
    }

    /// Drops this percentage of a host's frames, in both directions; 0 ends it.
    pub(super) fn loss(&self, host: usize, nic: Nic, percent: u8) -> Result<()> {
        if percent > 100 {
            bail!("a loss of {percent} percent is not possible");
        }
        let mut faults = self.faults();
        match percent {
            0 => faults.loss.remove(&(host, nic)),
            _ => faults.loss.insert((host, nic), percent),
        };
        self.load(&faults)
    }

    /// Ends partitions and losses, and returns the hosts with cut cables.
    pub(super) fn heal(&self) -> Result<Vec<usize>> {
        let mut faults = self.faults();
        faults.groups.clear();
        faults.loss.clear();
        self.load(&faults)?;
        Ok(faults.cuts.keys().map(|(host, _)| *host).collect())
    }

    /// Cut cables of a host.
    pub(super) fn cuts_of(&self, host: usize) -> Vec<(Nic, CableFault)> {
        self.faults().cuts.iter().filter(|((h, _), _)| *h == host).map(|((_, nic), how)| (*nic, *how)).collect()
    }

    fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn load(&self, faults: &Faults) -> Result<()> {
        netns::nft(&self.switch, &ruleset(faults))
    }
}

/// The namespaces as files that other processes can open while this one lives.
pub(super) fn path_of(namespace: &File) -> String {
    use std::os::fd::AsRawFd;
    format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd())
}

fn ruleset(faults: &Faults) -> String {
    let mut rules = Vec::new();
    let mut drop_port = |port: String, condition: &str| {
        rules.push(format!("iifname \"{port}\" {condition}drop"));
        rules.push(format!("oifname \"{port}\" {condition}drop"));
    };
    for ((host, nic), how) in &faults.cuts {
        if *how == CableFault::Silent {
            drop_port(plan::port(*host, *nic), "");
        }
    }
    for host in &faults.hung {
        Nic::ALL.iter().for_each(|nic| drop_port(plan::port(*host, *nic), ""));
    }
    for ((host, nic), percent) in &faults.loss {
        drop_port(plan::port(*host, *nic), &format!("numgen random mod 100 <= {} ", percent - 1));
    }
    for address in faults.silent_bmcs.iter().map(|host| plan::bmc_address(*host)) {
        rules.push(format!("ip daddr {address} drop"));
        rules.push(format!("ip saddr {address} drop"));
    }
    for nic in &faults.parted {
        for (here, group) in faults.groups.iter().enumerate() {
            for (there, other) in faults.groups.iter().enumerate() {
                if here != there && !group.is_empty() && !other.is_empty() {
                    let (from, to) = (ports(group, *nic), ports(other, *nic));
                    rules.push(format!("iifname {{ {from} }} oifname {{ {to} }} drop"));
                }
            }
        }
    }
    // Declare the table first, because deleting a missing table would fail the whole ruleset.
    format!(
        "table bridge lab {{ }}\ndelete table bridge lab\ntable bridge lab {{\n chain forward {{\n  type filter hook forward \
         priority 0; policy accept;\n  {}\n }}\n}}\n",
        rules.join("\n  ")
    )
}

fn ports(group: &[usize], nic: Nic) -> String {
    group.iter().map(|host| format!("\"{}\"", plan::port(*host, nic))).collect::<Vec<_>>().join(", ")
}
