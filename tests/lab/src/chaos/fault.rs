//! The faults, weighted by their number of entries.

use anyhow::{Result, ensure};

use super::Chance;
use crate::cluster::Cluster;
use crate::{BmcMode, Cut, Nic, Place, Running, host_name};

/// An injected fault.
pub(super) struct Struck {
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
}

const FAULTS: [Fault; 16] = [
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
];

const DAEMONS: [&str; 3] = ["rgmanager", "corosync", "ricci"];
const SERVICES: [&str; 3] = ["web", "data", "queue"];

/// Injects one fault. Commands that were started in hosts are kept in `asked` until the round is over.
pub(super) fn strike(cluster: &Cluster, chance: &mut Chance, asked: &mut Vec<Running>) -> Result<Struck> {
    let lab = &cluster.lab;
    let fault = FAULTS[chance.below(FAULTS.len())];
    let (host, choice) = (chance.host(), chance.below(usize::MAX));
    let (name, other) = (host_name(host), 1 + host % lab.hosts());
    ensure!(lab.is_up(host), "{name} has no power");
    // Do not wait for the command, because the host may hang.
    let mut run = |words: &[&str]| -> Result<()> {
        asked.push(lab.spawn(Place::Host(host), words, &lab.folder().join("chaos.out"))?);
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
            lab.cut(host, &[nic], if choice / 4 % 2 == 0 { Cut::Carrier } else { Cut::Silent })?;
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
    };
    Ok(Struck { kind, told })
}
