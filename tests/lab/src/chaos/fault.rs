//! The faults, weighted by their number of entries.

use anyhow::{Context, Result, ensure};
use model::control_socket::SocketRequest;

use super::SeededRng;
use super::surroundings::{FILL, Infrastructure, MAKE_READ_ONLY};
use crate::cluster::{Cluster, Fencing};
use crate::{BackgroundCommand, BmcMode, CableFault, Endpoint, Nic, host_name};

/// An injected fault.
pub(super) struct InjectedFault {
    pub kind: &'static str,
    pub told: String,
}

#[derive(Clone, Copy)]
enum Fault {
    Power,
    PowerOfTwo,
    Hang,
    Freeze,
    Cable,
    Apart,
    Loss,
    SilentBmc,
    Kill,
    Restart,
    Reboot,
    Move,
    DnsDown,
    DnsSilent,
    SwitchReboot,
    FullDisk,
    ReadOnlyDisk,
    OldDisk,
    Change,
    Plug,
    HangWithoutBmc,
    ApartWithoutBmc,
}

const FAULTS: [Fault; 25] = [
    Fault::Power,
    Fault::Power,
    Fault::PowerOfTwo,
    Fault::Hang,
    Fault::Freeze,
    Fault::Cable,
    Fault::Cable,
    Fault::Apart,
    Fault::Loss,
    Fault::SilentBmc,
    Fault::Kill,
    Fault::Kill,
    Fault::Restart,
    Fault::Reboot,
    Fault::Move,
    Fault::Move,
    Fault::DnsDown,
    Fault::DnsSilent,
    Fault::SwitchReboot,
    Fault::FullDisk,
    Fault::ReadOnlyDisk,
    Fault::OldDisk,
    Fault::Change,
    Fault::Change,
    Fault::Change,
];

/// Only a watchdog ends these. With watchdogs, they are a third of the faults.
const WITHOUT_BMC: [Fault; 4] = [Fault::Plug, Fault::Plug, Fault::HangWithoutBmc, Fault::ApartWithoutBmc];

const DAEMONS: [&str; 3] = ["rgmanager", "corosync", "ricci"];
const SERVICES: [&str; 3] = ["web", "data", "queue"];

/// What the faults of one round leave behind.
#[derive(Default)]
pub(super) struct Damage {
    /// Commands that were started in hosts.
    commands: Vec<BackgroundCommand>,
    /// Hosts with a fault of their own. No other host may be fenced.
    pub faulty: Vec<usize>,
    /// A host that has failed together with its BMC.
    pub without_bmc: Option<usize>,
}

/// Injects one fault.
pub(super) fn strike(
    cluster: &Cluster,
    surroundings: &mut Infrastructure<'_>,
    chance: &mut SeededRng,
    damage: &mut Damage,
) -> Result<InjectedFault> {
    let lab = &cluster.lab;
    let is_without_bmc = cluster.options.fencing != Fencing::Device && chance.below(3) == 0;
    let faults: &[Fault] = if is_without_bmc { &WITHOUT_BMC } else { &FAULTS };
    let fault = faults[chance.below(faults.len())];
    let (host, choice) = (chance.host(), chance.below(usize::MAX));
    let (name, other) = (host_name(host), 1 + host % lab.hosts());
    ensure!(lab.is_up(host), "{name} has no power");
    match fault {
        Fault::Move | Fault::Change | Fault::DnsDown | Fault::DnsSilent | Fault::SwitchReboot | Fault::SilentBmc => {}
        Fault::PowerOfTwo => damage.faulty.extend([host, other]),
        _ => damage.faulty.push(host),
    }
    if is_without_bmc {
        lab.set_bmc(host, BmcMode::Silent)?;
        damage.without_bmc = Some(host);
    }
    // Do not wait for the command, because the host may hang.
    let mut run = |words: &[&str]| -> Result<()> {
        damage.commands.push(lab.spawn(Endpoint::Host(host), words, &lab.folder().join("chaos.out"))?);
        Ok(())
    };
    let (kind, told) = match fault {
        Fault::Power => {
            lab.power_off(host)?;
            ("power cut", format!("{name} loses power"))
        }
        Fault::PowerOfTwo => {
            lab.power_off(host)?;
            lab.power_off(other)?;
            ("power of two cut", format!("{name} and {} lose power", host_name(other)))
        }
        Fault::Plug => {
            lab.pull_plug(host)?;
            ("plug pulled", format!("the plug of {name} is pulled"))
        }
        Fault::HangWithoutBmc => {
            lab.hang(host)?;
            ("hang without BMC", format!("{name} hangs, and its BMC is silent"))
        }
        Fault::ApartWithoutBmc => {
            lab.partition(&[&[host], &cluster.others(host)], &[Nic::Ring0, Nic::Ring1])?;
            ("partition without BMC", format!("{name} is cut off, and its BMC is silent"))
        }
        Fault::Hang => {
            lab.hang(host)?;
            ("hang", format!("{name} hangs"))
        }
        Fault::Freeze => {
            lab.freeze(host)?;
            ("freeze", format!("{name} freezes"))
        }
        Fault::Cable => {
            let nic = Nic::ALL[choice % Nic::ALL.len()];
            lab.cut(host, &[nic], if choice / 4 % 2 == 0 { CableFault::Carrier } else { CableFault::Silent })?;
            ("cable cut", format!("{name} loses {}", nic.device()))
        }
        Fault::Apart => {
            let others = cluster.others(host);
            lab.partition(&[&[host], &others], &[Nic::Ring0, Nic::Ring1])?;
            ("partition", format!("{name} is cut off"))
        }
        Fault::Loss => {
            lab.loss(host, Nic::Ring0, 40)?;
            ("lossy link", format!("{name} loses 40 % on eth0"))
        }
        Fault::SilentBmc => {
            lab.set_bmc(host, BmcMode::Silent)?;
            ("silent fence device", format!("the BMC of {name} is silent"))
        }
        Fault::Kill => {
            let daemon = DAEMONS[choice % DAEMONS.len()];
            run(&["pkill", "-KILL", "-o", "-x", daemon])?;
            ("daemon killed", format!("{daemon} of {name} is killed"))
        }
        Fault::Restart => {
            let daemon = DAEMONS[choice % DAEMONS.len()];
            run(&["systemctl", "restart", daemon])?;
            ("daemon restarted", format!("{daemon} of {name} restarts"))
        }
        Fault::Reboot => {
            run(&["systemctl", "reboot"])?;
            ("reboot", format!("{name} reboots"))
        }
        Fault::Move => {
            let service = SERVICES[choice % SERVICES.len()];
            run(&["clusvcadm", "-r", service, "-m", &host_name(other)])?;
            ("move", format!("{service} is moved to {}", host_name(other)))
        }
        Fault::DnsDown => {
            surroundings.stop_dns();
            ("DNS down", "DNS is down".to_owned())
        }
        Fault::DnsSilent => {
            surroundings.silence_dns()?;
            ("DNS silent", "DNS is silent".to_owned())
        }
        Fault::SwitchReboot => {
            (1..=lab.hosts()).try_for_each(|host| lab.cut(host, &[Nic::Ring0], CableFault::Carrier).map(drop))?;
            ("switch reboot", "the service switch reboots".to_owned())
        }
        Fault::FullDisk => {
            run(&["sh", "-c", FILL])?;
            ("full disk", format!("the state disk of {name} is full"))
        }
        Fault::ReadOnlyDisk => {
            run(&["sh", "-c", MAKE_READ_ONLY])?;
            ("read-only disk", format!("the state disk of {name} is read-only"))
        }
        Fault::OldDisk => {
            surroundings.restore_old_disk(host)?;
            ("old disk", format!("{name} is restored from an old copy"))
        }
        Fault::Change => ("configuration change", format!("version {} is sent to {name}", change(cluster, host)?)),
    };
    Ok(InjectedFault { kind, told })
}

/// Sends the next version, which adds or removes a service. The cluster may refuse it.
fn change(cluster: &Cluster, host: usize) -> Result<u64> {
    ensure!(!cluster.lab.state()?.hosts.iter().any(|state| state.host == host && state.frozen), "it hangs");
    let status = cluster.status(host).context("rgmanager does not answer")?;
    let version = status.conf.context("it has no configuration")?.version.0 + 1;
    let extra = "<service name=\"extra\"><ip address=\"10.77.0.102/24\"/></service></rm>";
    let text = cluster.options.conf(version).replace("</rm>", if version % 2 == 0 { extra } else { "</rm>" });
    cluster.ask(host, &SocketRequest::PutConf { text, origin: "chaos".into(), despite_agents: false })?;
    Ok(version)
}
