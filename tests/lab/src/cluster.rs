//! Runs the suite on a lab by writing the setup for corosync and rgmanager, including cluster.conf, directly to the
//! hosts' disks. For tests and benchmarks that need no console; ricci and luci are not involved.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use model::conf::cluster::corosync;
use model::conf::services::start_guards;
use model::conf::{Document, apply, load_view};
use model::control_socket::{PutConfResult, Reply, SOCKET_PATH, SocketRequest};
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, Membership, ReadyState, ServiceStatus};

use crate::{BMC_PASSWORD, BMC_USER, Endpoint, Lab, LabOptions, before_the_test, bmc_address, host_name, wait_for};

/// The address of the service `web` in the samples of this module.
pub const SERVICE_ADDRESS: &str = "10.77.0.100";

/// Drop-in of rgmanager's unit on every host.
pub const FIRST_DAEMON: &str = "/etc/systemd/system/rgmanager.service.d/lab.conf";

/// A shell command that reloads rgmanager and waits for the old daemon to exit. Until then, that one still answers.
pub const RELOAD: &str = "(old=$(systemctl show --value -p MainPID rgmanager) && systemctl reload rgmanager && \
    while [ -e /proc/$old ]; do sleep 0.02; done)";

/// Where hosts have the rgmanager of an earlier release.
pub const OLD_DAEMON: &str = "/opt/release/rgmanager";

/// `-s on` admits nodes without certificates.
const START_WITNESS: &str =
    "echo 'COROSYNC_QNETD_OPTIONS=\"-s on\"' >/etc/default/corosync-qnetd; systemctl restart corosync-qnetd";

/// A cluster forms within seconds; the margin is for loaded machines.
const FORMING: Duration = Duration::from_secs(120);
/// Response timeout on the control socket.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);

/// The fence methods of every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fencing {
    /// Its BMC.
    Device,
    Watchdog,
    /// Its BMC, then its watchdog.
    Both,
    /// For a test that sets up fencing itself.
    Absent,
}

/// Cluster settings.
pub struct ClusterOptions {
    pub hosts: usize,
    /// Nodes in cluster.conf that have no host. They have no votes and never join.
    pub absent: usize,
    /// Long enough that a busy machine is not mistaken for a dead host.
    pub token_ms: u64,
    /// Two links per node.
    pub two_links: bool,
    /// The content of `<rm>`.
    pub rm: String,
    pub fencing: Fencing,
    /// The console's machine is the quorum device, without certificates.
    pub witness: bool,
    /// The last host is the voter.
    pub voter: bool,
    /// Attributes of the fence device instance of a host, e.g. ` delay="2"`.
    pub fence_extra: Vec<String>,
    /// The attribute of the fence devices; `None`: they have the default, as those of users do.
    pub power_wait_s: Option<u32>,
    /// The timeout of the watchdogs; `None`: the default.
    pub watchdog_timeout_s: Option<u32>,
    /// The password the fence devices are configured with.
    pub fence_password: String,
    /// The fence devices are given by name, not by address.
    pub fence_by_name: bool,
    /// Attributes of `<fence_daemon>`.
    pub fence_daemon: String,
    /// Additional files on every host's disk: path, content, mode.
    pub files: Vec<(String, String, u32)>,
    /// Arguments of the daemon that the unit starts, until [`FIRST_DAEMON`] is removed.
    pub daemon_arguments: String,
    /// Hosts that run another program as rgmanager, until [`FIRST_DAEMON`] is removed.
    pub daemons: Vec<(usize, String)>,
    /// rgmanager's log level, in `RGMANAGER_LOG` format.
    pub log_level: String,
}

impl ClusterOptions {
    /// A cluster of `hosts` with an address and a web server as service `web`, fenced over IPMI.
    pub fn web(hosts: usize) -> Self {
        Self {
            hosts,
            absent: 0,
            token_ms: 2000,
            two_links: false,
            rm: web_service(""),
            fencing: Fencing::Device,
            witness: false,
            voter: false,
            fence_extra: vec![String::new(); hosts],
            power_wait_s: Some(0),
            watchdog_timeout_s: None,
            fence_password: BMC_PASSWORD.to_owned(),
            fence_by_name: false,
            fence_daemon: "post_join_delay=\"10\"".to_owned(),
            files: Vec::new(),
            daemon_arguments: String::new(),
            daemons: Vec::new(),
            log_level: "info".to_owned(),
        }
    }

    /// The number of hosts that run services.
    pub fn nodes(&self) -> usize {
        self.hosts - usize::from(self.voter)
    }

    /// Marks the web server with this value of `__overlap`.
    #[must_use]
    pub fn with_overlap(mut self, value: &str) -> Self {
        self.rm = self.rm.replace("<apache ", &format!("<apache __overlap=\"{value}\" "));
        self
    }

    fn drop_in(&self, program: &str) -> String {
        format!(
            "[Service]\nEnvironment=RGMANAGER_LOG={}\nExecStart=\nExecStart={program} {}\n",
            self.log_level, self.daemon_arguments
        )
    }

    /// The cluster.conf of these options. A service has a start guard only if `rm` says so, because many tests start a
    /// second server by hand, and the cluster would otherwise save a version of its own.
    pub fn conf(&self, version: u64) -> String {
        let text = self.conf_as_written(version);
        let mut document = Document::parse(&text).0;
        for service in load_view(&text).iter().flat_map(start_guards::undecided) {
            // `prepare` reports a text with errors.
            drop(apply(&mut document, &start_guards::edit(service, false)));
        }
        document.print()
    }

    /// Like `conf`, but leaves the start guards to the cluster.
    pub fn conf_as_written(&self, version: u64) -> String {
        let mut nodes = String::new();
        let mut devices = String::new();
        for host in 1..=self.hosts {
            let name = host_name(host);
            let altname = if self.two_links { format!("<altname name=\"{name}-r1\"/>") } else { String::new() };
            if host > self.nodes() {
                nodes += &format!(
                    "    <clusternode name=\"{name}\" nodeid=\"{host}\" role=\"voter\">{altname}</clusternode>\n"
                );
                continue;
            }
            let extra = self.fence_extra.get(host - 1).map_or("", String::as_str);
            let power = format!("<method name=\"power\"><device name=\"bmc-{name}\"{extra}/></method>");
            let watchdog = "<method name=\"watchdog\"><device name=\"watchdog\"/></method>";
            let methods = match self.fencing {
                Fencing::Device => power,
                Fencing::Watchdog => watchdog.to_owned(),
                Fencing::Both => power + watchdog,
                Fencing::Absent => String::new(),
            };
            nodes += &format!(
                "    <clusternode name=\"{name}\" nodeid=\"{host}\">{altname}<fence>{methods}</fence></clusternode>\n"
            );
            if matches!(self.fencing, Fencing::Watchdog | Fencing::Absent) {
                continue;
            }
            devices += &format!(
                "    <fencedevice name=\"bmc-{name}\" agent=\"fence_ipmilan\" ip=\"{}\" username=\"{BMC_USER}\" \
                 password=\"{}\" lanplus=\"1\" cipher=\"3\"{}/>\n",
                if self.fence_by_name { format!("{name}-bmc") } else { bmc_address(host).to_string() },
                self.fence_password,
                self.power_wait_s.map(|seconds| format!(" power_wait=\"{seconds}\"")).unwrap_or_default(),
            );
        }
        if matches!(self.fencing, Fencing::Watchdog | Fencing::Both) {
            let timeout = self.watchdog_timeout_s.map_or(String::new(), |seconds| format!(" timeout=\"{seconds}\""));
            devices += &format!("    <fencedevice name=\"watchdog\" agent=\"fence_watchdog\"{timeout}/>\n");
        }
        for number in 1..=self.absent {
            nodes += &format!(
                "    <clusternode name=\"10.77.9.{number}\" nodeid=\"{}\" votes=\"0\"/>\n",
                self.hosts + number
            );
        }
        let quorum = match (self.witness, self.hosts) {
            (true, _) => "  <qdevice host=\"luci\" tls=\"off\"/>\n",
            (false, 2) => "  <cman two_node=\"1\" expected_votes=\"1\"/>\n",
            (false, _) => "",
        };
        format!(
            "<?xml version=\"1.0\"?>\n<cluster name=\"lab\" config_version=\"{version}\">\n{quorum}  \
             <totem token=\"{}\"/>\n  <fence_daemon {}/>\n  <clusternodes>\n{nodes}  </clusternodes>\n  \
             <fencedevices>\n{devices}  </fencedevices>\n  <rm>\n{}  </rm>\n</cluster>\n",
            self.token_ms, self.fence_daemon, self.rm,
        )
    }
}

/// The service `web`: an address, then a web server. Each of the service's `attributes` needs a leading space.
pub fn web_service(attributes: &str) -> String {
    format!(
        "    <service name=\"web\"{attributes}>\n      <ip address=\"{SERVICE_ADDRESS}/24\"/>\n      \
         <apache name=\"www\" config_file=\"/etc/apache2/apache2.conf\" server_root=\"/etc/apache2\"/>\n    </service>\n"
    )
}

/// A lab with our suite on its hosts.
pub struct Cluster {
    pub lab: Lab,
    pub options: ClusterOptions,
}

/// The directory of this build's binaries, next to the calling test or program.
pub fn built_programs() -> Result<PathBuf> {
    let me = std::env::current_exe().context("the path of this program is not known")?;
    let found = me.ancestors().skip(1).find(|folder| folder.join("rgmanager").is_file());
    found.map(Path::to_path_buf).context("rgmanager has not been built; run: cargo build --workspace --bins")
}

/// Starts corosync-qnetd on the console's machine.
pub fn start_witness(lab: &Lab) -> Result<()> {
    lab.sh_ok(Endpoint::Luci, START_WITNESS).map(drop)
}

/// Waits until a host has the vote of the witness.
pub fn wait_vote(lab: &Lab, host: usize) -> Result<()> {
    let script = "corosync-qdevice-tool -s | grep -q 'State:.*Connected' && corosync-quorumtool -s | grep -q 'A,V'";
    wait_for("the vote of the witness", FORMING, || lab.sh_ok(Endpoint::Host(host), script).ok()).map(drop)
}

impl Cluster {
    /// Prepares the hosts' disks and powers them on. Does not wait for the cluster.
    pub fn boot(options: ClusterOptions) -> Result<Self> {
        Self::boot_named(options, LabOptions::hosts)
    }

    /// Like `boot`, with a lab made by `lab_options`.
    pub fn boot_named(options: ClusterOptions, lab_options: impl FnOnce(usize) -> LabOptions) -> Result<Self> {
        let cluster = Self::prepare(options, lab_options)?;
        before_the_test(cluster.lab.power_on_all())?;
        if cluster.options.witness {
            start_witness(&cluster.lab)?;
        }
        Ok(cluster)
    }

    /// Prepares the hosts' disks and leaves the hosts off.
    pub fn prepare(options: ClusterOptions, lab_options: impl FnOnce(usize) -> LabOptions) -> Result<Self> {
        let conf = options.conf(1);
        let loaded = model::conf::load(&conf);
        if loaded.has_errors() {
            bail!("the lab's own cluster.conf is not accepted: {:?}", loaded.findings);
        }
        let compiled = loaded.conf.context("the lab's own cluster.conf cannot be read")?;
        let corosync = corosync::render_corosync_conf(&compiled, &Default::default());
        let machines = lab_options(options.hosts);
        let machines = if options.witness { machines.with_console() } else { machines };
        let lab = Lab::create(
            machines
                .powered_off()
                .enable("rgmanager.service")
                .file(FIRST_DAEMON, options.drop_in("/usr/sbin/rgmanager"), 0o644)
                .file("/etc/cluster/cluster.conf", conf, 0o600)
                .file("/etc/corosync/corosync.conf", corosync, 0o644)
                .file("/etc/corosync/authkey", "0123456789abcdef".repeat(16), 0o400),
        )?;
        for (path, content, mode) in &options.files {
            (1..=options.hosts).try_for_each(|host| lab.put(host, path, content, *mode))?;
        }
        for host in 1..=options.hosts {
            lab.put(host, "/var/www/html/index.html", format!("{}\n", host_name(host)), 0o644)?;
        }
        for (host, program) in &options.daemons {
            lab.put(*host, FIRST_DAEMON, options.drop_in(program), 0o644)?;
        }
        Ok(Self { lab, options })
    }

    /// Whether the host's daemon is [`OLD_DAEMON`].
    pub fn runs_release(&self, host: usize) -> bool {
        let script = "readlink /proc/$(systemctl show --value -p MainPID rgmanager)/exe";
        self.lab.sh_ok(Endpoint::Host(host), script).is_ok_and(|path| path.trim() == OLD_DAEMON)
    }

    /// Sends a request to a host's daemon over its control socket, as root.
    pub fn ask(&self, host: usize, ask: &SocketRequest) -> Result<Reply> {
        let init = self.lab.init(host).with_context(|| format!("{} has no power", host_name(host)))?;
        // A socket with a path is reachable from any network namespace.
        let path = format!("/proc/{init}/root{SOCKET_PATH}");
        let mut stream = UnixStream::connect(&path).with_context(|| format!("cannot connect to {path}"))?;
        stream.set_read_timeout(Some(ANSWER_LIMIT))?;
        let mut line = serde_json::to_string(ask)?;
        line.push('\n');
        stream.write_all(line.as_bytes())?;
        let mut answer = String::new();
        BufReader::new(&stream).read_line(&mut answer)?;
        serde_json::from_str(&answer).with_context(|| format!("not an answer: {answer:?}"))
    }

    /// Activates the current options as this configuration version through a host's daemon.
    pub fn put_conf(&self, host: usize, version: u64) -> Result<()> {
        let ask = SocketRequest::PutConf {
            text: self.options.conf(version),
            origin: "the lab".into(),
            despite_agents: false,
        };
        match self.ask(host, &ask)? {
            Reply::PutConf { result: PutConfResult::Accepted { .. } } => Ok(()),
            other => bail!("the configuration was not accepted: {other:?}"),
        }
    }

    /// Like `put_conf`, after the active version. A cluster with a database saves versions by itself, too.
    pub fn put_next_conf(&self, host: usize) -> Result<()> {
        let active = self.status(host).and_then(|status| status.conf).context("the host has no configuration")?;
        self.put_conf(host, active.version.0 + 1)
    }

    /// Waits until all hosts see each other as members and `web` is started. Returns its owner.
    pub fn formed(&self) -> Result<usize> {
        let all: Vec<usize> = (1..=self.options.hosts).collect();
        all.iter().try_for_each(|&host| self.wait_members(host, &all, FORMING))?;
        self.wait_state(1, "web", ServiceState::Started, FORMING)?;
        self.owner(1, "web").context("a started service has an owner")
    }

    /// All hosts except `of`.
    pub fn others(&self, of: usize) -> Vec<usize> {
        (1..=self.options.hosts).filter(|&host| host != of).collect()
    }

    /// Waits until a service is started on a host, as `host` sees it.
    pub fn wait_owner(&self, host: usize, name: &str, owner: usize, limit: Duration) -> Result<()> {
        let what = format!("{name} to be started on {}", host_name(owner));
        let seen = wait_for(&what, limit, || {
            let service = self.service(host, name)?;
            let there = service.owner.is_some_and(|node| node.0 == host_name(owner));
            (service.state == ServiceState::Started && there).then_some(())
        });
        seen.with_context(|| format!("node{host} says:\n{}\n{}", self.clustat(host), self.log(host)))
    }

    /// The power commands that the BMCs have received, which indicate fencing.
    pub fn fencings(&self) -> Result<Vec<String>> {
        let events = self.lab.events()?;
        Ok(events.lines().filter(|line| line.contains("bmc: set power")).map(str::to_owned).collect())
    }

    /// Waits until every host has the vote of the witness.
    pub fn wait_witness(&self) -> Result<()> {
        (1..=self.options.hosts).try_for_each(|host| wait_vote(&self.lab, host).with_context(|| self.log(host)))
    }

    /// The resets by the watchdogs of hosts in namespaces.
    pub fn resets(&self) -> Result<Vec<String>> {
        Ok(self.lab.events()?.lines().filter(|line| line.ends_with("watchdog: reset")).map(str::to_owned).collect())
    }

    /// The parsed `clustat` output of a host; `None` if it does not respond.
    pub fn status(&self, host: usize) -> Option<ClusterStatus> {
        let said = self.lab.exec(Endpoint::Host(host), &["clustat", "-o", "json"]).ok()?;
        serde_json::from_str(&said.stdout).ok()
    }

    /// One service as a host sees it.
    pub fn service(&self, host: usize, name: &str) -> Option<ServiceStatus> {
        self.status(host)?.service(&ServiceName::parse(name)).cloned()
    }

    /// Waits until `host` reports the service in a state. Returns the owner.
    pub fn wait_state(
        &self,
        host: usize,
        name: &str,
        state: ServiceState,
        limit: Duration,
    ) -> Result<Option<NodeName>> {
        let what = format!("{name} to be {} as node{host} sees it", state.name());
        let seen = wait_for(&what, limit, || {
            let service = self.service(host, name)?;
            (service.state == state).then_some(service.owner)
        });
        seen.with_context(|| format!("node{host} says:\n{}", self.clustat(host)))
    }

    /// Waits until `host` reports that a service is ready on all hosts except its owner.
    pub fn wait_ready(&self, host: usize, name: &str, limit: Duration) -> Result<()> {
        let seen = wait_for(&format!("{name} to be ready on the other hosts"), limit, || {
            let ready = self.service(host, name)?.ready;
            let all = ready.len() + 1 == self.options.hosts;
            (all && ready.iter().all(|node| node.state == ReadyState::Ready)).then_some(())
        });
        seen.with_context(|| self.log(host))
    }

    /// Waits until `host` reports exactly these hosts as members.
    pub fn wait_members(&self, host: usize, members: &[usize], limit: Duration) -> Result<()> {
        let wanted: Vec<NodeName> = members.iter().map(|&host| NodeName(host_name(host))).collect();
        let seen = wait_for(&format!("the members {members:?}"), limit, || {
            let status = self.status(host)?;
            let there: Vec<NodeName> = status
                .nodes
                .iter()
                .filter(|node| node.member == Membership::Member)
                .map(|node| node.name.clone())
                .collect();
            (there == wanted).then_some(())
        });
        seen.with_context(|| format!("node{host} says:\n{}", self.clustat(host)))
    }

    /// The number of the host that owns a service, as `host` sees it.
    pub fn owner(&self, host: usize, name: &str) -> Option<usize> {
        let owner = self.service(host, name)?.owner?;
        (1..=self.options.hosts).find(|&host| host_name(host) == owner.0)
    }

    /// `clustat` as text, for messages.
    pub fn clustat(&self, host: usize) -> String {
        match self.lab.exec(Endpoint::Host(host), &["clustat"]) {
            Ok(said) => format!("{}{}", said.stdout, said.stderr),
            Err(error) => format!("clustat could not be run: {error:#}"),
        }
    }

    /// The rgmanager journal of a host.
    pub fn log(&self, host: usize) -> String {
        self.lab.journal(Endpoint::Host(host), "rgmanager").unwrap_or_else(|error| format!("no log: {error:#}"))
    }
}

/// The rgmanager that `cargo xtask releases` has built from this commit.
pub fn released_daemon(commit: &str) -> Result<PathBuf> {
    let path = built_programs()?.join("../releases").join(commit).join("rgmanager");
    path.canonicalize().with_context(|| format!("{} is missing; run: cargo xtask releases", path.display()))
}
