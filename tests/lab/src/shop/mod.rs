//! An application for Docker Compose: two containers, an SQLite file, and uploads in a named volume. A customer orders
//! all the time, and watches that no two hosts answer.

mod faults;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::{BackgroundCommand, DiskOptions, Endpoint, Lab, LabOptions, wait_for};

pub const DIRECTORY: &str = "/srv/shop";
/// Has the volumes and the notes of the cluster.
pub const DATA: &str = "/srv/shop.cluster/shop";
pub const ADDRESS: &str = "10.77.0.80";
pub const COMPOSE_FILE: &str = include_str!("compose.yaml");

/// The port is published on all addresses of a host. If one host answers before and after the other, both ran.
const CUSTOMER: &str = r#"
import itertools, sys, threading, time, urllib.request
service, one, other = sys.argv[1:]
def get(host, path, timeout):
    try:
        return urllib.request.urlopen(f"http://{host}:8080{path}", timeout=timeout).read().decode()
    except Exception:
        return ""
def watch():
    while True:
        if get(one, "/", 2) and get(other, "/", 2) and get(one, "/", 2):
            print("both\n", end="", flush=True)
        time.sleep(0.5)
threading.Thread(target=watch).start()
for number in itertools.count(1):
    begun = time.monotonic()
    if "stored" in get(service, f"/cgi-bin/order?{number}", 20):
        print(f"{number}\n", end="", flush=True)
    time.sleep(min(max(0.2, 2 * (time.monotonic() - begun)), 3))
"#;

const FSTAB: &str = "/dev/disk/docker /var/lib/docker ext4 x-systemd.makefs,x-systemd.device-timeout=600
debugfs /run/debug debugfs defaults\n";
/// The threads of Docker's programs wake very often, and each switch between processes empties the emulator's caches.
const FEW_SWITCHES: &str = "w /run/debug/sched/features - - - - NO_WAKEUP_PREEMPTION
w /run/debug/sched/min_granularity_ns - - - - 12000000
w /run/debug/sched/latency_ns - - - - 48000000\n";

/// Hosts with Docker that share the parent of the directory.
pub fn on_shared_folder(options: LabOptions, folder: &Path) -> Result<LabOptions> {
    fs::create_dir_all(folder.join("shop"))?;
    Ok(options.with_docker()?.share(folder, "/srv"))
}

/// Hosts with kernels, Docker and an empty disk. Docker gets a disk too, because it cannot store layers on 9p.
pub fn on_kernels(options: LabOptions) -> Result<LabOptions> {
    let rule = "ENV{ID_SERIAL}==\"docker*\", SYMLINK+=\"disk/docker\"\n";
    let mut options = options
        .with_docker()?
        .with_kernels()?
        .local_disks(300)
        .file("/etc/udev/rules.d/90-docker.rules", rule, 0o644)
        .file("/etc/fstab", FSTAB, 0o644)
        .file("/etc/tmpfiles.d/scheduler.conf", FEW_SWITCHES, 0o644);
    let disk = |host| DiskOptions { serial: format!("docker{host}"), size_mb: 200, host: Some(host) };
    options.disks.extend((1..=options.hosts).map(disk));
    Ok(options)
}

/// The application on the hosts of a lab.
#[derive(Clone, Copy)]
pub struct Shop<'a> {
    pub lab: &'a Lab,
    /// For every wait.
    pub limit: Duration,
}

impl<'a> Shop<'a> {
    /// Runs a script in which every command must succeed.
    pub fn sh(&self, host: usize, script: &str) -> Result<String> {
        let done = self.lab.exec_within(self.limit, Endpoint::Host(host), &["bash", "-ec", script])?;
        ensure!(done.ok(), "{script} on node{host}: {}{}", done.stdout, done.stderr);
        Ok(done.stdout)
    }

    /// Repeats a script until its output has this text.
    pub fn shows(&self, host: usize, script: &str, text: &str) -> Result<()> {
        let mut last = String::new();
        let found = wait_for(text, self.limit, || {
            last = self.lab.sh(Endpoint::Host(host), script).map(|done| done.stdout + &done.stderr).unwrap_or_default();
            last.contains(text).then_some(())
        });
        found.with_context(|| format!("{script} on node{host} said: {last}"))
    }

    /// Makes the image with `docker` or `podman`. `page`: the text of its front page.
    pub fn build(&self, host: usize, program: &str, page: &str) -> Result<()> {
        let words = ["sh", "-c", include_str!("image.sh"), "image.sh", program, page];
        let done = self.lab.exec_within(self.limit, Endpoint::Host(host), &words)?;
        ensure!(done.ok(), "no image: {}", done.stderr);
        Ok(())
    }

    /// What the user does before the cluster takes over. The order 0 is stored.
    pub fn start_by_hand(&self, host: usize) -> Result<()> {
        self.shows(host, "systemctl is-active docker && echo runs", "runs")?;
        self.build(host, "docker", "first")?;
        let files = format!("echo PORT=8080 >.env; cat >compose.yaml <<'END'\n{COMPOSE_FILE}END");
        self.sh(host, &format!("mkdir -p {DIRECTORY}; cd {DIRECTORY}; {files}\ndocker compose up -d --wait"))?;
        self.shows(host, "curl -s 'localhost:8080/cgi-bin/order?0'", "stored")
    }

    /// What a client gets from the address of the service.
    pub fn get(&self, path: &str) -> Option<String> {
        self.lab.sh_ok(Endpoint::Client, &format!("curl -sf --max-time 20 'http://{ADDRESS}:8080{path}'")).ok()
    }

    pub fn wait_page(&self, text: &str) -> Result<()> {
        wait_for(&format!("the page {text}"), self.limit, || self.get("/").filter(|page| page.trim() == text)).map(drop)
    }

    /// The host that has the address.
    pub fn owner(&self) -> Result<usize> {
        let has = |host: &usize| {
            self.lab.sh_ok(Endpoint::Host(*host), &format!("ip -o addr | grep -F ' {ADDRESS}/'")).is_ok()
        };
        wait_for("a host with the address", self.limit, || {
            [1, 2].into_iter().filter(|host| self.lab.is_up(*host)).find(has)
        })
    }

    pub fn customer(self) -> Result<Customer<'a>> {
        let (log, [one, other]) =
            (self.lab.folder().join("orders"), [1, 2].map(|it| Endpoint::Host(it).address().to_string()));
        let _process = self.lab.spawn(Endpoint::Client, &["python3", "-c", CUSTOMER, ADDRESS, &one, &other], &log)?;
        Ok(Customer { shop: self, log, _process })
    }

    /// Adds the journals of the hosts to a failure.
    pub fn explained<T>(&self, result: Result<T>) -> Result<T> {
        let script =
            "cat /proc/drbd; docker ps -a; clustat; journalctl -q -o short-precise -n 70 -u rgmanager -u ricci";
        let told = |host| self.lab.sh(Endpoint::Host(host), script).map_or(String::new(), |done| done.stdout);
        result.map_err(|error| anyhow::anyhow!("{error:#}\nnode1:\n{}\nnode2:\n{}", told(1), told(2)))
    }
}

/// Orders until it is dropped.
pub struct Customer<'a> {
    shop: Shop<'a>,
    log: PathBuf,
    _process: BackgroundCommand,
}

impl Customer<'_> {
    fn acknowledged(&self) -> BTreeSet<u64> {
        fs::read_to_string(&self.log).unwrap_or_default().lines().filter_map(|line| line.parse().ok()).collect()
    }

    /// Waits for further orders. Then every acknowledged one must be there with its upload. Returns their number.
    pub fn verify(&self) -> Result<usize> {
        let goal = self.acknowledged().len() + 3;
        let more = || Some(self.acknowledged()).filter(|orders| orders.len() >= goal);
        let acknowledged = wait_for("further orders", self.shop.limit, more)?;
        let list = || self.shop.get("/cgi-bin/orders").filter(|list| list.ends_with("end\n"));
        let kept: BTreeSet<u64> = wait_for("the orders", self.shop.limit, list)?.lines().flat_map(str::parse).collect();
        let lost = Vec::from_iter(acknowledged.iter().chain(&[0]).filter(|order| !kept.contains(order)));
        ensure!(lost.is_empty(), "orders are lost: {lost:?}");
        ensure!(!fs::read_to_string(&self.log)?.contains("both"), "two hosts answered at once");
        Ok(acknowledged.len())
    }
}
