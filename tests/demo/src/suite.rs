//! Machines as after `apt install`: hosts with ricci, and one with an unconfigured luci.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use lab::{Endpoint, Forward, Lab, LabOptions, wait_for};

/// The password of the system user `ricci` on every host.
pub const RICCI_PASSWORD: &str = "ricci-of-the-lab";

/// Port of luci on its machine.
pub const LUCI_PORT: u16 = 8084;

/// The running suite; shut down when dropped.
pub struct Suite {
    pub lab: Lab,
    /// 127.0.0.1:port of the machine → luci.
    pub forward: Forward,
    /// The link that luci logged at its first start.
    pub setup_link: String,
}

impl Suite {
    /// Brings up hosts and luci. `port` on 127.0.0.1 is forwarded to luci; 0 picks a free one.
    pub fn start(hosts: usize, port: u16) -> Result<Self> {
        Self::booting_within(hosts, port, Duration::ZERO)
    }

    /// Like `start`, with a delay between power-on and systemd, as on real machines.
    pub fn booting_within(hosts: usize, port: u16, boot: Duration) -> Result<Self> {
        Self::with_options(LabOptions::hosts(hosts).boot_delay(boot), port)
    }

    /// Like `start`, with any kind of hosts.
    pub fn with_options(options: LabOptions, port: u16) -> Result<Self> {
        let lab = Lab::create(options.with_console())?;
        for host in 1..=lab.hosts() {
            // The page of the web server that becomes a service.
            lab.put(host, "/var/www/html/index.html", format!("{}\n", lab::host_name(host)), 0o644)?;
            let password = format!("echo 'ricci:{RICCI_PASSWORD}' | chpasswd");
            lab.sh_ok(Endpoint::Host(host), &password)?;
        }
        // Forward through the client, so that luci's machine can lose its power.
        let target = SocketAddr::from((Endpoint::Luci.address(), LUCI_PORT));
        let forward = lab.forward(port, Endpoint::Client, target)?;
        let setup_link = wait_for("luci's one-time link", Duration::from_secs(60), || {
            let journal = lab.journal(Endpoint::Luci, "luci").ok()?;
            let link = journal
                .split_whitespace()
                .find(|word| word.starts_with("https://") && word.contains("/setup?token="))?;
            Some(link.replace("//localhost:", &format!("//{}:", Endpoint::Luci.address())))
        })?;
        Ok(Self { lab, forward, setup_link })
    }

    /// luci's URL from the machine.
    pub fn url(&self) -> String {
        format!("https://{}", self.forward.local())
    }

    /// luci's URL from inside the lab.
    pub fn inner_url() -> String {
        format!("https://{}:{LUCI_PORT}", Endpoint::Luci.address())
    }

    /// Token of the one-time link.
    pub fn setup_token(&self) -> &str {
        self.setup_link.rsplit_once("token=").map_or("", |(_, token)| token)
    }

    /// Kills luci at once; its unit starts it again.
    pub fn kill_luci(&self) -> Result<()> {
        let main = || self.lab.sh_ok(Endpoint::Luci, "systemctl show --property=MainPID --value luci");
        let before = main()?;
        self.lab.sh_ok(Endpoint::Luci, "systemctl kill --signal=KILL luci")?;
        wait_for("luci to be started again", Duration::from_secs(60), || {
            main().ok().filter(|now| *now != before && now.trim() != "0").map(drop)
        })
    }

    /// The last lines of every daemon's journal, for diagnosing a failed run.
    pub fn logs(&self) -> String {
        let nodes = (1..=self.lab.hosts()).map(Endpoint::Host).flat_map(|node| [(node, "rgmanager"), (node, "ricci")]);
        let one = |(place, unit): (Endpoint, &str)| {
            let journal = self.lab.journal(place, unit).unwrap_or_else(|error| format!("no journal: {error:#}"));
            let lines: Vec<&str> = journal.lines().collect();
            format!("\n── {unit} on {}\n{}\n", place.name(), lines[lines.len().saturating_sub(60)..].join("\n"))
        };
        [(Endpoint::Luci, "luci")].into_iter().chain(nodes).map(one).collect()
    }

    /// luci's state on disk.
    pub fn luci_state(&self) -> PathBuf {
        self.lab.disk_of(Endpoint::Luci).join("var/lib/luci")
    }
}
