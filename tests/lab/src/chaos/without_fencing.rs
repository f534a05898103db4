//! Random splits, pauses and power cuts of two hosts, with a service that needs no fencing and one that has a disk.
//!
//! A round has one fault. It fails if clients of the first service are not served while the fault lasts, if its address
//! does not have exactly one holder from a second after the repair on, or if the disk is ever mounted twice.

use std::net::SocketAddrV4;
use std::process::Command;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use model::rhel6_text::ServiceState;

use super::{DATA, FORMING, RECOVERED, Report, SeededRng, running};
use crate::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS};
use crate::loop_folder::loop_device;
use crate::without_fencing::{Direction, ONE_HOLDER_WITHIN};
use crate::{CableFault, Endpoint, ExclusiveResource, HolderWatch, Lab, LabOptions, Nic, host_name};

const TOKEN_MS: u64 = 500;
const START_ALONE_S: u64 = 3;
/// A fault lasts up to this long after clients are served, so that repairs fall before, into and after a take-over.
const LASTS_MS: usize = 3500;
/// The client sends one request at a time, and must not wait long for a host that has failed.
const PATIENCE: Duration = Duration::from_millis(500);

const BLOCK_COROSYNC: &str = "nft 'add table inet chaos; add chain inet chaos wall { type filter hook input priority 0; }; \
    add rule inet chaos wall udp dport 5405 drop'";
const UNBLOCK_COROSYNC: &str = "nft delete table inet chaos";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// On all links. Clients still reach both hosts.
    Split,
    /// The other links still carry claims.
    ServiceNetworkSplit,
    HeartbeatSplit,
    PulledCable,
    SilentCable,
    Pause,
    Freeze,
    Plug,
    /// Only one host gets its power back.
    Blackout,
    /// The host boots alone while the other one runs.
    PowerCycleInSplit,
    Deaf,
    Mute,
    /// On all links.
    DeafHost,
    MuteHost,
    HeavyLoss,
}

/// The faults that a run draws from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Faults {
    All,
    /// Only ports that keep their carrier.
    HalfBroken,
}

const HALF_BROKEN: [Fault; 6] =
    [Fault::Deaf, Fault::Mute, Fault::DeafHost, Fault::MuteHost, Fault::HeavyLoss, Fault::SilentCable];

const FAULTS: [Fault; 13] = [
    Fault::Split,
    Fault::Split,
    Fault::ServiceNetworkSplit,
    Fault::HeartbeatSplit,
    Fault::PulledCable,
    Fault::SilentCable,
    Fault::Pause,
    Fault::Pause,
    Fault::Freeze,
    Fault::Plug,
    Fault::Plug,
    Fault::Blackout,
    Fault::PowerCycleInSplit,
];

impl Fault {
    fn kind(self) -> &'static str {
        match self {
            Self::Split => "split",
            Self::ServiceNetworkSplit => "split of one network",
            Self::HeartbeatSplit => "blocked heartbeat",
            Self::PulledCable => "pulled cable",
            Self::SilentCable => "silent cable",
            Self::Pause => "pause",
            Self::Freeze => "freeze",
            Self::Plug => "pulled plug",
            Self::Blackout => "blackout and lone boot",
            Self::PowerCycleInSplit => "power cycle in a split",
            Self::Deaf => "deaf port",
            Self::Mute => "mute port",
            Self::DeafHost => "deaf host",
            Self::MuteHost => "mute host",
            Self::HeavyLoss => "heavy loss",
        }
    }

    /// Returns the time from which clients must be served again.
    fn inject(self, lab: &Lab, host: usize) -> Result<SystemTime> {
        let split = || lab.partition(&[&[1], &[2]], &Nic::ALL);
        match self {
            Self::Split => split(),
            Self::ServiceNetworkSplit => lab.partition(&[&[1], &[2]], &[Nic::Ring0]),
            Self::HeartbeatSplit => lab.sh_ok(Endpoint::Host(host), BLOCK_COROSYNC).map(|_| SystemTime::now()),
            Self::PulledCable => lab.cut(host, &[Nic::Ring0], CableFault::Carrier),
            Self::SilentCable => lab.cut(host, &[Nic::Ring0], CableFault::Silent),
            Self::Deaf => lab.filter(host, &[Nic::Ring0], Direction::Incoming),
            Self::Mute => lab.filter(host, &[Nic::Ring0], Direction::Outgoing),
            Self::DeafHost => lab.filter(host, &Nic::ALL, Direction::Incoming),
            Self::MuteHost => lab.filter(host, &Nic::ALL, Direction::Outgoing),
            Self::HeavyLoss => lab.loss(host, Nic::Ring0, 40),
            Self::Pause => lab.pause(host),
            Self::Freeze => lab.freeze(host),
            Self::Plug => lab.power_off(host),
            Self::Blackout => {
                lab.power_off(host)?;
                lab.power_off(3 - host)?;
                lab.power_on(host)
            }
            Self::PowerCycleInSplit => {
                split()?;
                lab.power_off(host)?;
                lab.power_on(host)
            }
        }
    }

    /// Returns the time from which the hosts can exchange frames, or at which the power returned.
    fn repair(self, lab: &Lab, host: usize) -> Result<SystemTime> {
        let begun = SystemTime::now();
        match self {
            Self::Split
            | Self::ServiceNetworkSplit
            | Self::PulledCable
            | Self::SilentCable
            | Self::HeavyLoss
            | Self::PowerCycleInSplit => lab.heal(),
            Self::Deaf | Self::Mute | Self::DeafHost | Self::MuteHost => lab.unfilter(host),
            Self::HeartbeatSplit => lab.sh_ok(Endpoint::Host(host), UNBLOCK_COROSYNC).map(|_| begun),
            Self::Pause | Self::Freeze => lab.unhang(host),
            Self::Plug => lab.power_on(host).map(|_| begun),
            Self::Blackout => lab.power_on(3 - host).map(|_| begun),
        }
    }
}

/// Two hosts without a fence device that share a disk.
struct Pair {
    cluster: Cluster,
    /// `web` has no watch here, because it may have two holders.
    watches: [(&'static str, HolderWatch); 1],
}

impl Pair {
    fn boot(device: &str) -> Result<Self> {
        let rm = format!(
            "<service name=\"web\" require_fencing=\"0\"><ip address=\"{SERVICE_ADDRESS}/24\"/>\
             <systemd name=\"www\" unit=\"nginx\"/><clientcheck type=\"http\"/></service>\n\
             <service name=\"data\"><fs name=\"data\" device=\"/dev/data\" mountpoint=\"{DATA}\" fstype=\"ext4\"/></service>\n"
        );
        let options = ClusterOptions { rm, fencing: Fencing::Absent, token_ms: TOKEN_MS, ..ClusterOptions::web(2) };
        let conf = options.conf(1).replace("<rm>", &format!("<rm start_alone_after=\"{START_ALONE_S}\">"));
        let disk = format!(
            "[Unit]\nBefore=rgmanager.service\n[Service]\nType=oneshot\nExecStart=/bin/mknod /dev/data b 7 {}\n\
             [Install]\nWantedBy=multi-user.target\n",
            device.trim_start_matches("/dev/loop")
        );
        let cluster = Cluster::prepare(options, |hosts| {
            LabOptions::hosts(hosts)
                .without_bmcs()
                .file("/etc/systemd/system/disk.service", disk, 0o644)
                .enable("disk.service")
                .file(format!("{DATA}/empty"), "", 0o644)
        })?;
        (1..=2).try_for_each(|host| cluster.lab.put(host, "/etc/cluster/cluster.conf", &conf, 0o600))?;
        let watches = [("data", cluster.lab.watch(ExclusiveResource::Mount(DATA.into())))];
        cluster.lab.power_on_all()?;
        Ok(Self { cluster, watches })
    }

    /// Waits until the hosts have merged, and both services run.
    fn wait_whole(&self, limit: Duration) -> Result<()> {
        running(&self.cluster, &self.watches, limit)?;
        self.cluster.wait_state(1, "web", ServiceState::Started, limit).map(drop)
    }

    fn round(&self, fault: Fault, host: usize, lasts: Duration) -> Result<RoundTimes> {
        let lab = &self.cluster.lab;
        let address = SERVICE_ADDRESS.parse()?;
        let client = lab.poll_http_one_by_one(SocketAddrV4::new(address, 80), "/", PATIENCE)?;
        let injected = fault.inject(lab, host)?;
        // A request that was sent before the fault had taken effect proves nothing.
        let answer =
            client.wait_page(injected.max(SystemTime::now()), RECOVERED, |_| true).context("clients are not served")?;
        std::thread::sleep(lasts);
        client.wait_page(SystemTime::now(), RECOVERED, |_| true).context("clients are no longer served")?;
        drop(client);

        let watch = lab.watch_address(address.into());
        let repaired = fault.repair(lab, host)?;
        let merged = self.wait_whole(RECOVERED);
        let whole = repaired.elapsed().unwrap_or_default();
        let sole = watch.sole_holder();
        let twice = self.watches[0].1.overlaps();
        ensure!(twice.is_empty(), "the disk was mounted twice: {:?}", self.watches[0].1.history());
        merged?;
        let (holder, since) = sole.with_context(|| format!("not one holder: {:?}", watch.history()))?;

        let client = lab.poll_http_one_by_one(SocketAddrV4::new(address, 80), "/", PATIENCE)?;
        let page = client.wait_page(repaired, RECOVERED, |page| page == host_name(holder));
        page.context("clients do not reach the holder")?;
        Ok(RoundTimes {
            served: answer.ended.duration_since(injected).unwrap_or_default(),
            one_holder: since.duration_since(repaired).unwrap_or_default(),
            whole,
        })
    }
}

struct RoundTimes {
    /// After the fault.
    served: Duration,
    /// After the repair.
    one_holder: Duration,
    whole: Duration,
}

/// Injects faults as long as `continues` returns true for the rounds so far. `say` receives one line per round.
pub fn run(seed: u64, faults: Faults, continues: impl Fn(u32) -> bool, mut say: impl FnMut(&str)) -> Result<Report> {
    let (device, _held) = loop_device(32)?;
    ensure!(Command::new("mkfs.ext4").args(["-q", &device]).status()?.success(), "cannot format {device}");
    let pair = Pair::boot(&device)?;
    let lab = &pair.cluster.lab;
    pair.wait_whole(FORMING).and_then(|()| lab.wait_survives("Yes", FORMING)).with_context(|| lab.evidence())?;
    let mut chance = SeededRng { seed, drawn: 0 };
    let mut report = Report::default();
    let mut late = Vec::new();
    let faults = if faults == Faults::All { [&FAULTS[..], &HALF_BROKEN].concat() } else { HALF_BROKEN.to_vec() };
    lab.keep_arp_entries()?;
    while continues(report.rounds) {
        report.rounds += 1;
        let fault = chance.pick(&faults);
        let owner = *lab.holders(SERVICE_ADDRESS.parse()?).first().context("web has no holder")?;
        let host = chance.pick(&[owner, owner, 3 - owner]);
        let mut lasts = Duration::from_millis(chance.below(LASTS_MS) as u64);
        if fault == Fault::PowerCycleInSplit {
            lasts += Duration::from_secs(START_ALONE_S);
        }
        let story =
            format!("{:>4}  {} of {}, owner {}", report.rounds, fault.kind(), host_name(host), host_name(owner));
        lab.note(&story)?;
        let times =
            pair.round(fault, host, lasts).with_context(|| format!("seed {seed}\n{story}\n{}", lab.evidence()))?;
        let RoundTimes { served, one_holder, whole } = times;
        let line = format!("{story}: served after {served:.2?}; one holder {one_holder:.2?} after the repair");
        say(&line);
        if one_holder > ONE_HOLDER_WITHIN {
            late.push(format!("{line}\n{}", lab.evidence()));
        }
        // The standby needs seconds for its checks. Most faults come sooner than that after a merge.
        if fault == Fault::PowerCycleInSplit || report.rounds % 5 == 0 {
            lab.wait_survives("Yes", RECOVERED).with_context(|| format!("seed {seed}\n{story}\n{}", lab.evidence()))?;
        }
        *report.faults.entry(fault.kind()).or_default() += 1;
        report.recoveries.push(whole.as_secs_f64());
    }
    ensure!(late.is_empty(), "seed {seed}: one holder too late in {} rounds\n{}", late.len(), late.join("\n"));
    Ok(report)
}
