//! The pairs while the standby or the gateway is half broken. The client keeps its ARP entries, as a router does.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use lab::cluster::SERVICE_ADDRESS;
use lab::without_fencing::Direction;
use lab::{CableFault, Endpoint, Lab, Nic, host_name};

use super::{LIMIT, OBSERVED, Pair, print_row};
use crate::Comparison;
use crate::peers::Peer;
use crate::phases::spread;

const GATEWAY: &str = "10.77.0.254";
const INNER_ADDRESS: &str = "10.79.0.80";
/// The check passes where this file exists. It does not outlast a power cut.
const FLAG: &str = "/run/preferred";
/// Both managers have noticed a failing check or a silent gateway by then.
const NOTICED: Duration = Duration::from_secs(12);
const AFTER_REPAIR: Duration = Duration::from_secs(4);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Situation {
    DeafStandby,
    GatewayDown,
    CheckFails,
    DeadPort,
}

/// Each one adds to the configuration of those before it.
const SITUATIONS: [(&str, Situation); 4] = [
    ("the standby receives nothing", Situation::DeafStandby),
    ("the gateway is down; the owner dies", Situation::GatewayDown),
    ("the standby's check fails; the owner dies", Situation::CheckFails),
    ("two networks; a standby's port is dead", Situation::DeadPort),
];

fn set_gateway(lab: &Lab, verb: &str) -> Result<()> {
    lab.sh_ok(Endpoint::Luci, &format!("ip address {verb} {GATEWAY}/24 dev eth0")).map(drop)
}

fn add_gateway(lab: &Lab) -> Result<()> {
    set_gateway(lab, "add")?;
    let route = format!("ip route replace default via {GATEWAY}");
    (1..=2).try_for_each(|host| lab.sh_ok(Endpoint::Host(host), &route).map(drop))
}

fn keepalived_conf(host: usize, situation: Situation) -> String {
    let instance = |name: &str, id: u8, device: &str, address: &str, more: &str| {
        format!(
            "vrrp_instance {name} {{\ninterface {device}\nvirtual_router_id {id}\npriority {}\n\
             virtual_ipaddress {{\n{address}/24\n}}\n{more}}}\n",
            102 - host
        )
    };
    if situation == Situation::CheckFails {
        let script =
            format!("vrrp_script preferred {{\nscript \"/usr/bin/test -e {FLAG}\"\ninterval 2\nweight 2\n}}\n");
        return script + &instance("web", 51, "eth0", SERVICE_ADDRESS, "track_script {\npreferred\n}\n");
    }
    let group = "vrrp_sync_group both {\ngroup {\nweb\ninner\n}\n}\n".to_owned();
    group + &instance("web", 51, "eth0", SERVICE_ADDRESS, "") + &instance("inner", 52, "eth1", INNER_ADDRESS, "")
}

impl Pair {
    fn configure(&self, situation: Situation) -> Result<()> {
        self.settle()?;
        let script = match (situation, self.manager) {
            (Situation::DeafStandby | Situation::GatewayDown, _) => return Ok(()),
            (Situation::CheckFails, Peer::Ours) => format!(
                "ccs --getconf >/root/new.conf && (grep -q '<connectivity' /root/new.conf || \
                 sed -i 's|</rm>|<connectivity></connectivity>&|' /root/new.conf) && sed -i \
                 's|</connectivity>|<target name=\"preferred\" command=\"test -e {FLAG}\" weight=\"2\"/>&|' /root/new.conf \
                 && ccs --apply /root/new.conf"
            ),
            (Situation::DeadPort, Peer::Ours) => format!("ccs --addsubservice web ip address={INNER_ADDRESS}/24"),
            _ => {
                for host in 1..=2 {
                    self.lab.put(host, "/etc/keepalived/keepalived.conf", keepalived_conf(host, situation), 0o644)?;
                    self.lab.sh_ok(Endpoint::Host(host), "systemctl restart keepalived")?;
                }
                return Ok(());
            }
        };
        self.lab.sh_ok(Endpoint::Host(1), &script).map(drop)
    }

    /// The longest outage in seconds, from the fault until shortly after the repair.
    fn longest_outage(&self, situation: Situation, has_gateway: bool) -> Result<f64> {
        let lab = &self.lab;
        let owner = self.settle()?;
        let standby = 3 - owner;
        lab.keep_arp_entries()?;
        let client = lab.poll_http(self.address, "/")?;
        let loses_gateway = has_gateway && situation == Situation::GatewayDown;
        if loses_gateway {
            set_gateway(lab, "del")?;
        }
        lab.sh_ok(Endpoint::Host(owner), &format!("touch {FLAG}"))?;
        lab.sh_ok(Endpoint::Host(standby), &format!("rm -f {FLAG}"))?;
        std::thread::sleep(if loses_gateway || situation == Situation::CheckFails { NOTICED } else { AFTER_REPAIR });
        let begun = client.wait_page(SystemTime::now(), LIMIT, |page| page == host_name(owner))?.sent;
        match situation {
            Situation::DeafStandby => lab.filter(standby, &Nic::ALL, Direction::Incoming)?,
            Situation::DeadPort => lab.cut(standby, &[Nic::Ring0], CableFault::Silent)?,
            Situation::GatewayDown | Situation::CheckFails => lab.pull_plug(owner)?,
        };
        if matches!(situation, Situation::GatewayDown | Situation::CheckFails) {
            client.wait_page(begun, LIMIT, |page| page == host_name(standby))?;
        } else {
            std::thread::sleep(OBSERVED);
            if situation == Situation::DeafStandby { lab.unfilter(standby) } else { lab.heal() }?;
            std::thread::sleep(AFTER_REPAIR);
        }
        let outage = client.outage(begun);
        if loses_gateway {
            set_gateway(lab, "add")?;
        }
        Ok(outage.as_secs_f64())
    }
}

pub(crate) fn measure(wanted: &Comparison) -> Result<()> {
    let managers = wanted.peers.among(&[Peer::Ours, Peer::Keepalived])?;
    println!("Address + nginx on 2 hosts without fencing; one request per 10 ms; {} runs.", wanted.runs);
    println!("Seconds of the longest outage, min / median / max. {}", crate::load());
    for has_gateway in [true, false] {
        let prepare = |lab: &Lab| if has_gateway { add_gateway(lab) } else { Ok(()) };
        let boot = |&manager: &Peer| Pair::boot_with(manager, Nic::Ring0, &wanted.clients, prepare);
        let pairs = managers.iter().map(boot).collect::<Result<Vec<_>>>()?;
        print_row(if has_gateway { "\nwith a gateway" } else { "\nwithout a gateway" }, pairs.iter().map(Pair::name));
        for (title, situation) in SITUATIONS {
            let run = |pair: &Pair| -> Result<Vec<f64>> {
                pair.configure(situation)?;
                (0..wanted.runs).map(|_| pair.longest_outage(situation, has_gateway)).collect()
            };
            let outages =
                pairs.iter().map(|pair| run(pair).with_context(|| format!("{title}\n{}", pair.lab.evidence())));
            print_row(title, outages.collect::<Result<Vec<_>>>()?.into_iter().map(spread));
        }
    }
    println!("{}", crate::load());
    Ok(())
}
