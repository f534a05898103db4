//! Two hosts without a fence device: keepalived's defaults, beside what `ccs --setup fencing=none` writes.
//!
//! Both serve nginx at a floating address. With keepalived, nginx always runs on both hosts; rgmanager starts it.

mod half_broken;

use std::net::{IpAddr, SocketAddrV4};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::cluster::SERVICE_ADDRESS;
use lab::{CableFault, Endpoint, Lab, LabOptions, Nic, host_name, wait_for};

use crate::Comparison;
use crate::clients::{ClientOptions, ClientTable, Figures};
use crate::peers::Peer;
use crate::phases::spread;

const LIMIT: Duration = Duration::from_secs(120);
/// More than twice the time in which either manager detects a failure.
const OBSERVED: Duration = Duration::from_secs(8);

/// A backup waits for three and a half intervals, and a pause can begin just before an advertisement is due.
const TUNED: &str = "  version 3\n  advert_int 0.25\n";

/// The pauses that an owner must survive, in milliseconds, and how often each is tried.
const PAUSES_MS: [u64; 6] = [400, 500, 600, 700, 800, 900];
const PAUSE_TRIES: usize = 3;

type Injection = fn(&Lab, usize) -> Result<SystemTime>;

const FAILURES: [(&str, Injection); 4] = [
    ("its plug is pulled", Lab::pull_plug),
    ("it hangs", Lab::hang),
    ("its cable is pulled", |lab, host| lab.cut(host, &[Nic::Ring0], CableFault::Carrier)),
    ("its processes hang; its kernel answers", Lab::freeze),
];

const HEARTBEAT_FAILURES: [(&str, Injection); 2] = [
    ("the links stay up", |lab, _| lab.partition(&[&[1], &[2]], &[Nic::Ring1])),
    ("both links go down", |lab, host| {
        lab.cut(host, &[Nic::Ring1], CableFault::Carrier)?;
        lab.cut(3 - host, &[Nic::Ring1], CableFault::Carrier)
    }),
];

struct Pair {
    manager: Peer,
    lab: Lab,
    address: SocketAddrV4,
}

impl Pair {
    /// The heartbeats use the interface `heartbeat`.
    fn boot(manager: Peer, heartbeat: Nic, clients: &ClientOptions) -> Result<Self> {
        Self::boot_with(manager, heartbeat, clients, |_| Ok(()))
    }

    /// `prepare` runs before the cluster is set up.
    fn boot_with(
        manager: Peer,
        heartbeat: Nic,
        clients: &ClientOptions,
        prepare: impl Fn(&Lab) -> Result<()>,
    ) -> Result<Self> {
        let mut options = clients.web_hosts(LabOptions::hosts(2).powered_off())?;
        if manager != Peer::Ours {
            options = options.enable("nginx.service").enable("keepalived.service");
        }
        let lab = Lab::create(options)?;
        for host in 1..=2 {
            lab.put(host, "/var/www/html/index.html", format!("{}\n", host_name(host)), 0o644)?;
            if manager != Peer::Ours {
                lab.put(host, "/etc/keepalived/keepalived.conf", keepalived_conf(host, heartbeat, manager), 0o644)?;
            }
        }
        lab.power_on_all()?;
        prepare(&lab)?;
        if manager == Peer::Ours {
            set_up(&lab, heartbeat)?;
        }
        Ok(Self { manager, lab, address: SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80) })
    }

    fn name(&self) -> &'static str {
        match self.manager {
            Peer::Ours => "ours",
            Peer::KeepalivedTuned => "keepalived, tuned",
            _ => "keepalived",
        }
    }

    fn holders(&self) -> Vec<usize> {
        self.lab.holders(IpAddr::V4(*self.address.ip()))
    }

    /// Repairs everything, and waits until the pair is ready for a failure. Returns the owner.
    fn settle(&self) -> Result<usize> {
        self.lab.heal()?;
        (1..=2).try_for_each(|host| self.lab.restore(host).map(drop))?;
        match self.manager {
            Peer::Ours => self.lab.wait_survives("Yes", LIMIT)?,
            _ => wait_for("node1 to be the master", LIMIT, || (self.holders() == [1]).then_some(()))?,
        }
        wait_for("one holder", LIMIT, || <[usize; 1]>::try_from(self.holders()).ok()).map(|[owner]| owner)
    }

    /// Seconds from the failure of the owner until the other host responds, and the figures of the kept clients.
    fn outage(&self, inject: Injection, pause: Duration, clients: &ClientOptions) -> Result<(f64, Figures)> {
        let owner = self.settle()?;
        let observation = clients.start_web(&self.lab)?;
        let client = self.lab.poll_http(self.address, "/")?;
        client.wait_page(SystemTime::now(), LIMIT, |page| page == host_name(owner))?;
        std::thread::sleep(pause);
        let failed = inject(&self.lab, owner)?;
        let answer = client.wait_page(failed, LIMIT, |page| page == host_name(3 - owner))?;
        drop(client);
        let figures = observation.after_failure(failed)?;
        self.settle()?;
        Ok((answer.ended.duration_since(failed)?.as_secs_f64(), figures))
    }

    /// The longest of the pauses that the owner has survived every time: no other host has held the address.
    fn patience_ms(&self) -> Result<u64> {
        let mut survived = 0;
        for pause_ms in PAUSES_MS {
            for _ in 0..PAUSE_TRIES {
                let owner = self.settle()?;
                let watch = self.lab.watch_address(IpAddr::V4(*self.address.ip()));
                self.lab.hang(owner)?;
                std::thread::sleep(Duration::from_millis(pause_ms));
                self.lab.restore(owner)?;
                std::thread::sleep(Duration::from_secs(2));
                if !watch.finish().is_ok_and(|spans| spans.iter().all(|span| span.host == owner)) {
                    return Ok(survived);
                }
            }
            survived = pause_ms;
        }
        Ok(survived)
    }

    fn holders_after(&self, inject: Injection) -> Result<usize> {
        inject(&self.lab, self.settle()?)?;
        std::thread::sleep(OBSERVED);
        Ok(self.holders().len())
    }
}

fn keepalived_conf(host: usize, heartbeat: Nic, manager: Peer) -> String {
    let tuning = if manager == Peer::KeepalivedTuned { TUNED } else { "" };
    format!(
        "vrrp_instance web {{\n{tuning}  interface {}\n  virtual_router_id 51\n  priority {}\n  virtual_ipaddress {{\n    \
         {SERVICE_ADDRESS}/24 dev eth0\n  }}\n}}\n",
        heartbeat.device(),
        102 - host
    )
}

fn set_up(lab: &Lab, heartbeat: Nic) -> Result<()> {
    (1..=2).try_for_each(|host| lab.sh_ok(Endpoint::Host(host), "echo ricci:westos | chpasswd").map(drop))?;
    let nodes = if heartbeat == Nic::Ring0 { "node1,node2" } else { "node1-r1,node2-r1" };
    let script = format!(
        "ccs -p westos --setup prod nodes={nodes} fencing=none && \
         ccs --addfromtemplate web template=nginx address={SERVICE_ADDRESS}/24 require_fencing=0"
    );
    let done = lab.exec_within(3 * LIMIT, Endpoint::Host(1), &["sh", "-c", &script])?;
    ensure!(done.ok(), "{script}: {}{}", done.stdout, done.stderr);
    Ok(())
}

fn print_row(title: &str, cells: impl IntoIterator<Item = impl std::fmt::Display>) {
    let cells = String::from_iter(cells.into_iter().map(|cell| format!(" {cell:<24}")));
    println!("{title:<42}{}", cells.trim_end());
}

pub(crate) use half_broken::measure as measure_half_broken;

/// Both pairs run side by side and fail in turns, so that a change of the load affects them alike.
pub(crate) fn measure(wanted: &Comparison) -> Result<()> {
    let (runs, managers) = (wanted.runs, wanted.peers.among(&[Peer::Ours, Peer::Keepalived, Peer::KeepalivedTuned])?);
    let boot = |heartbeat| -> Result<Vec<Pair>> {
        managers.iter().map(|&manager| Pair::boot(manager, heartbeat, &wanted.clients)).collect()
    };
    println!("Address + nginx on 2 hosts without fencing; one request per 10 ms; {runs} runs.");
    println!("Seconds until the other host responds, min / median / max. {}", crate::load());
    let pairs = boot(Nic::Ring0)?;
    let mut clients = ClientTable::default();
    print_row("the owner fails", pairs.iter().map(Pair::name));
    for (title, inject) in FAILURES {
        let mut outages = vec![Vec::new(); pairs.len()];
        for run in 0..runs {
            // Spreads the failures over keepalived's advertisement interval of a second.
            let pause = Duration::from_millis(u64::try_from(1000 + 1000 * run / runs)?);
            for (pair, times) in pairs.iter().zip(&mut outages) {
                let outage = pair.outage(inject, pause, &wanted.clients);
                let (seconds, figures) = outage.with_context(|| format!("{title}\n{}", pair.lab.evidence()))?;
                times.push(seconds);
                clients.add(&format!("{title}: {}", pair.name()), figures);
            }
        }
        print_row(title, outages.into_iter().map(spread));
    }
    let patience = |pair: &Pair| Ok(format!("{} ms", pair.patience_ms()?));
    print_row("longest pause survived, up to 900 ms", pairs.iter().map(patience).collect::<Result<Vec<_>>>()?);
    drop(pairs);
    clients.print();

    println!("\nHosts that hold the address after {OBSERVED:?}.");
    let pairs = boot(Nic::Ring1)?;
    print_row("only the heartbeat cable is cut", pairs.iter().map(Pair::name));
    for (title, inject) in HEARTBEAT_FAILURES {
        let count =
            |pair: &Pair| pair.holders_after(inject).with_context(|| format!("{title}\n{}", pair.lab.evidence()));
        print_row(title, pairs.iter().map(count).collect::<Result<Vec<_>>>()?);
    }
    println!("{}", crate::load());
    Ok(())
}
