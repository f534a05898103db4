//! Servers as Debian installs them, each protected with one command, through the events of their daily life. Clients
//! and process lists judge. `SERVERS=squid,slapd` selects rows of the table.

#![expect(clippy::print_stdout, reason = "the test prints its table")]

mod settings;
mod table;

use std::net::IpAddr;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::archives::{ARCHIVES, install_line};
use lab::cluster::{Cluster, ClusterOptions};
use lab::{Endpoint, LabOptions, wait_for};

use self::table::{CLIENT_TOOLS, Row, SERVERS};

/// So many servers share two hosts.
const BATCH: usize = 12;
const COMMAND_LIMIT: Duration = Duration::from_mins(15);
const SERVED_LIMIT: Duration = Duration::from_secs(180);

fn with_versions(text: &str) -> String {
    let (pg, php) = if lab::image_has("/usr/lib/postgresql/17") { ("17", "8.4") } else { ("15", "8.2") };
    text.replace("{pg}", pg).replace("{php}", php)
}

fn sh(cluster: &Cluster, host: usize, line: &str) -> Result<String> {
    let words = ["env", "HOME=/root", "DEBIAN_FRONTEND=noninteractive", "sh", "-c", &with_versions(line)];
    let done = cluster.lab.exec_within(COMMAND_LIMIT, Endpoint::Host(host), &words)?;
    ensure!(done.ok(), "{line} on node{host}: {}{}", done.stdout, done.stderr);
    Ok(done.stdout + &done.stderr)
}

fn both(cluster: &Cluster, line: &str) -> Result<()> {
    std::thread::scope(|scope| {
        let second = scope.spawn(|| sh(cluster, 2, line));
        sh(cluster, 1, line).and(second.join().unwrap()).map(drop)
    })
}

struct Server<'a> {
    cluster: &'a Cluster,
    row: &'a Row,
    address: IpAddr,
}

impl Server<'_> {
    fn unit(&self) -> &str {
        self.row.units.split(' ').next().unwrap()
    }

    fn owner(&self) -> Result<usize> {
        let holders = self.cluster.lab.holders(self.address);
        ensure!(holders.len() == 1, "{holders:?} have the address");
        Ok(holders[0])
    }

    /// The oldest one.
    fn process(&self, host: usize) -> Result<String> {
        Ok(sh(self.cluster, host, &format!("pgrep -of '{}'", self.row.pattern))?.trim().to_owned())
    }

    /// Returns the host that has answered.
    fn request(&self) -> Result<usize> {
        let owner = self.owner()?;
        let values = format!("a={} word=w{}", self.address, SystemTime::UNIX_EPOCH.elapsed()?.as_micros());
        let client = format!("{values}\n{CLIENT_TOOLS}{{ {}; }} >/dev/null", self.row.client);
        let done = self.cluster.lab.exec_within(Duration::from_secs(15), Endpoint::Client, &["bash", "-c", &client])?;
        ensure!(done.ok(), "no client is served: {}", done.stderr);
        sh(self.cluster, owner, &format!("{values}\n{}", self.row.effect))?;
        ensure!(self.owner()? == owner, "the address has moved");
        Ok(owner)
    }

    /// Waits for an answer, and requires that the other host has no process of the server.
    fn served(&self) -> Result<usize> {
        let pause = |_| std::thread::sleep(Duration::from_secs(1));
        let owner =
            wait_for("an answer", SERVED_LIMIT, || self.request().map_err(pause).ok()).or_else(|_| self.request())?;
        ensure!(self.process(3 - owner).is_err(), "it runs on both nodes");
        Ok(owner)
    }

    fn served_by(&self, host: usize) -> Result<()> {
        ensure!(self.served()? == host, "it is not on node{host}");
        Ok(())
    }

    /// How often the cluster has started the service.
    fn starts(&self) -> usize {
        let log = self.cluster.lab.journal(Endpoint::Host(1), "rgmanager").unwrap();
        log.matches(&format!("Starting service service:{} ", self.row.name)).count()
    }

    fn protect(&self) -> Result<()> {
        let Row { name, options, proposed, .. } = self.row;
        let options = if options.is_empty() { &format!("template=systemd unit={}", self.unit()) } else { *options };
        let line =
            format!("ccs -h node1 -p westos --addfromtemplate {name} {options} address={}/24 local=/", self.address);
        let said = sh(self.cluster, 1, &line)?;
        println!("{said}");
        ensure!(said.contains(proposed), "the review lacks {proposed:?}");
        self.served().map(drop)
    }

    fn move_to(&self, host: usize) -> Result<()> {
        sh(self.cluster, host, &format!("clusvcadm -r {} -m node{host}", self.row.name))?;
        self.served_by(host)
    }

    fn crash(&self) -> Result<()> {
        let owner = self.owner()?;
        let line = format!("pgrep -f '{}' && kill -9 {}", self.row.pattern, self.process(owner)?);
        let before = sh(self.cluster, owner, &line)?;
        // Its workers may still answer. A socket or timer starts it again on the same node.
        let is_replaced = || {
            std::thread::sleep(Duration::from_secs(1));
            let is_new = |now: &String| before.lines().all(|old| old != now);
            self.process(owner).ok().filter(is_new).or_else(|| self.process(3 - owner).ok())
        };
        wait_for("a new server", SERVED_LIMIT, is_replaced)?;
        self.served().map(drop)
    }

    fn upgrade(&self) -> Result<()> {
        let package = self.row.package;
        if !package.is_empty() {
            both(
                self.cluster,
                &format!("dpkg --force-confold --force-unsafe-io -i {ARCHIVES}/{package}/{package}_*.deb"),
            )?;
        }
        Ok(())
    }

    fn runs_installed_program(&self) -> Result<()> {
        let program = sh(self.cluster, 1, &format!("readlink /proc/{}/exe", self.process(1)?))?;
        ensure!(!program.contains("deleted"), "the old program still runs");
        Ok(())
    }
}

/// The servers that have passed every step so far, and the faults of the others.
struct Batch<'a> {
    servers: Vec<Server<'a>>,
    faults: Vec<String>,
    begun: Instant,
}

impl Batch<'_> {
    /// `width`: so many servers take the step at once.
    fn step(&mut self, name: &str, width: usize, step: impl Fn(&Server<'_>) -> Result<()> + Sync) {
        let together = |servers: &[Server<'_>]| {
            std::thread::scope(|scope| {
                let threads = Vec::from_iter(servers.iter().map(|server| scope.spawn(|| step(server))));
                Vec::from_iter(threads.into_iter().map(|thread| thread.join().unwrap()))
            })
        };
        let mut results = Vec::from_iter(self.servers.chunks(width).flat_map(together)).into_iter();
        self.servers.retain(|server| {
            let Some(Err(error)) = results.next() else { return true };
            let fault = format!("{}, {name}: {error:#}", server.row.name);
            let log = format!(
                "journalctl -q -o short-monotonic | grep -E '{}|{}' | tail -25",
                server.row.name,
                server.unit()
            );
            println!(
                "WRONG {fault}\n{}",
                [1, 2].map(|host| sh(server.cluster, host, &log).unwrap_or_default()).concat()
            );
            self.faults.push(fault);
            false
        });
        println!("== {name}: {} right after {} s", self.servers.len(), self.begun.elapsed().as_secs());
    }
}

fn install(rows: &[&Row]) -> Result<Cluster> {
    let packages = Vec::from_iter(rows.iter().map(|row| with_versions(row.package)).chain(["logrotate".to_owned()]));
    let packages = Vec::from_iter(packages.iter().map(String::as_str).filter(|name| !name.is_empty()));
    let hosts = LabOptions::hosts(2).with_archives(&packages)?;
    let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..ClusterOptions::web(2) };
    let cluster = Cluster::boot_named(options, |_| hosts)?;
    both(&cluster, &format!("echo ricci:westos | chpasswd && {}", install_line(&packages)))?;
    rows.iter().try_for_each(|row| both(&cluster, row.setup))?;
    Ok(cluster)
}

fn daily_life(rows: &[&Row]) -> Result<Vec<String>> {
    let (begun, cluster) = (Instant::now(), &install(rows)?);
    let units = Vec::from_iter(rows.iter().map(|row| row.units)).join(" ");
    both(cluster, &format!("systemctl enable {units} && systemctl daemon-reload && systemctl start {units}"))?;
    cluster.wait_members(1, &[1, 2], SERVED_LIMIT)?;
    let servers = rows.iter().zip(101..).map(|(row, last)| Server { cluster, row, address: [10, 77, 0, last].into() });
    let mut batch = Batch { servers: servers.collect(), faults: Vec::new(), begun };
    let listed = sh(cluster, 1, "ccs -h node1 -p westos --lsservers")?;
    println!("{listed}");
    batch.step("list", 1, |it| listed.find(&with_versions(it.unit())).map(drop).context("it is not listed"));
    batch.step("protect", 1, |it| it.protect());
    let verdict = || sh(cluster, 1, "clustat --problems --try");
    let green = wait_for("all trials", SERVED_LIMIT, || verdict().ok()).or_else(|_| verdict());
    batch.faults.extend(green.err().map(|problems| format!("{problems:#}")));
    batch.step("move", BATCH, |it| it.move_to(3 - it.owner()?));
    batch.step("crash", BATCH, |it| it.crash());
    batch.step("return", BATCH, |it| it.move_to(1));

    let starts = Vec::from_iter(batch.servers.iter().map(|it| (it.row.name, it.starts())));
    assert!(starts.iter().all(|(_, count)| *count > 0), "the log has other words");
    let is_undisturbed = |it: &Server<'_>| {
        it.served_by(1)?;
        ensure!(starts.contains(&(it.row.name, it.starts())), "the cluster has restarted the service");
        Ok(())
    };
    batch.step("reload and restart", BATCH, |it| {
        sh(cluster, 1, &format!("systemctl reload {} || true", it.unit()))?;
        is_undisturbed(it)?;
        sh(cluster, 1, &format!("systemctl restart {}", it.unit()))?;
        is_undisturbed(it)
    });
    // The scripts of some packages fail where their server does not run.
    both(cluster, "logrotate --force /etc/logrotate.conf; test -s /var/lib/logrotate/status")?;
    batch.step("rotate", BATCH, is_undisturbed);
    batch.step("dpkg", 1, |it| it.upgrade());
    batch.step("upgrade", BATCH, |it| is_undisturbed(it).and_then(|()| it.runs_installed_program()));

    let units = Vec::from_iter(batch.servers.iter().map(Server::unit)).join(" ");
    sh(cluster, 2, &format!("systemctl enable {units}"))?;
    crate::unit_forms::reboot(cluster, 2);
    batch.step("reboot", BATCH, is_undisturbed);
    ensure!(cluster.fencings()?.is_empty(), "{:?}", cluster.fencings());
    cluster.lab.power_off(1)?;
    batch.step("power cut", BATCH, |it| it.served_by(2));
    Ok(batch.faults)
}

#[test]
fn servers_of_debian_are_protected_with_one_command() -> Result<()> {
    let selected = std::env::var("SERVERS").ok();
    let is_selected = |row: &&Row| selected.as_ref().is_none_or(|names| names.split(',').any(|name| name == row.name));
    let rows = Vec::from_iter(SERVERS.iter().filter(is_selected));
    ensure!(!rows.is_empty(), "SERVERS names no row");
    let faults = rows.chunks(BATCH).map(daily_life).collect::<Result<Vec<_>>>()?.concat();
    ensure!(faults.is_empty(), "{}", faults.join("\n"));
    Ok(())
}
