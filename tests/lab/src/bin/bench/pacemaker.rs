//! Pacemaker in the same lab: the same address and web server as a group, the same fence agent, the same corosync.conf.
//!
//! Configured by `cibadmin` alone; read from its log of facts. Used when the package is installed, never required.

use std::fmt::Write;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::cluster::{ClusterOptions, SERVICE_ADDRESS, start_witness, wait_vote};
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, HttpPoller, Lab, LabOptions, bmc_address, epoch_s, host_name, wait_for};
use model::conf::cluster::corosync;

use crate::failover::FailoverOptions;
use crate::fault::Fault;
use crate::phases::{Contender, Failover, poll_web};
use crate::portblock::{self, TickleFolder};
use crate::stamps::{Clock, must};
use crate::{TOKEN_MS, detect, sbd};

/// Its first start waits 20 s for others.
const FORMING: Duration = Duration::from_secs(120);
/// With a quorum device, SBD waits for more than a minute.
const FAILOVER: Duration = Duration::from_secs(180);

const LOG: &str = "/var/log/pacemaker/pacemaker.log";

/// How the address and the web server are configured.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    /// Both run on one host.
    Group,
    /// The group also has the two resources of `portblock`.
    Portblock,
    /// The web server runs on every host, the address on one of them.
    Clone,
}

impl Layout {
    pub(crate) fn of(wanted: &FailoverOptions) -> Self {
        if wanted.always_ready { Self::Clone } else { Self::Group }
    }

    fn constraints(self) -> &'static str {
        match self {
            Self::Group | Self::Portblock => "",
            Self::Clone => "<rsc_colocation id=\"with-site\" rsc=\"vip\" with-rsc=\"sites\" score=\"INFINITY\"/>",
        }
    }
}

pub(crate) fn installed() -> bool {
    ["pacemakerd", "cibadmin", "crm_mon", "crm_resource"]
        .iter()
        .all(|tool| lab::image_has(Path::new("/usr/sbin").join(tool)))
}

/// Hosts with fence devices, the address and the web server. `fencing`: more parameters of each device.
pub(crate) fn boot_web(
    mut hosts: LabOptions,
    token_ms: Option<u64>,
    layout: Layout,
    fencing: &[(&str, &str)],
) -> Result<WebCluster> {
    let tickles = (layout == Layout::Portblock).then(TickleFolder::new).transpose()?;
    if let Some(tickles) = &tickles {
        hosts = tickles.share(hosts)?;
    }
    let corosync = corosync_conf(hosts.hosts, token_ms, None)?;
    let lab = boot_lab(hosts, corosync)?;
    if tickles.is_some() {
        portblock::install(&lab)?;
    }
    online(&lab, lab.hosts(), 1)?;
    configure(&lab, fencing, web(layout), layout.constraints().to_owned())?;
    at_rest(&lab)?;
    Ok(WebCluster { lab, layout, has_witness: false, tickles })
}

/// Hosts with these files, and a group of an address and a unit for each name, with the checks that pcs would add. All
/// prefer node1.
pub(crate) fn boot_units(
    hosts: usize,
    files: &[(String, String, u32)],
    groups: impl Iterator<Item = (String, Ipv4Addr)>,
    fencing: &[(&str, &str)],
) -> Result<Lab> {
    let lab = boot_with(hosts, None)?;
    for host in 1..=hosts {
        files.iter().try_for_each(|(path, content, mode)| lab.put(host, path, content, *mode))?;
        lab.sh_ok(Endpoint::Host(host), "systemctl daemon-reload")?;
    }
    online(&lab, hosts, 1)?;
    let (mut resources, mut constraints) = (String::new(), String::new());
    for (name, ip) in groups {
        write!(
            resources,
            "<group id=\"{name}\">{}<primitive id=\"unit-{name}\" class=\"systemd\" type=\"{name}\"><operations>\
             <op id=\"unit-{name}-m\" name=\"monitor\" interval=\"60s\" timeout=\"100s\"/></operations></primitive></group>",
            address(&format!("vip-{name}"), &ip.to_string())
        )?;
        write!(constraints, "<rsc_location id=\"l-{name}\" rsc=\"{name}\" score=\"1000\" node=\"node1\"/>")?;
    }
    configure(&lab, fencing, resources, constraints)?;
    Ok(lab)
}

/// A cluster that has no fence device, only watchdogs.
pub(crate) fn contender_with_sbd(
    hosts: usize,
    wanted: &FailoverOptions,
    settings: &sbd::Settings,
) -> Result<Box<dyn Contender>> {
    let (layout, has_witness) = (Layout::of(wanted), settings.quorum_device_ms.is_some());
    let corosync = corosync_conf(hosts, wanted.token_ms(), settings.quorum_device_ms)?;
    let lab = boot_lab(settings.install(wanted.clients.web_hosts(LabOptions::hosts(hosts))?), corosync)?;
    if has_witness {
        start_witness(&lab)?;
    }
    online(&lab, hosts, 1)?;
    put_configuration(&lab, settings.properties(), &web(layout), layout.constraints())?;
    at_rest(&lab)?;
    Ok(Box::new(WebCluster { lab, layout, has_witness, tickles: None }))
}

pub(crate) struct WebCluster {
    lab: Lab,
    layout: Layout,
    has_witness: bool,
    tickles: Option<TickleFolder>,
}

impl WebCluster {
    /// Moves the address, and with it a group, to a host. Returns when nothing is under way.
    pub(crate) fn relocate(&self, to: usize) -> Result<()> {
        let resource = if self.layout == Layout::Clone { "vip" } else { "web" };
        let request = format!("crm_resource --move --resource {resource} --node {}", host_name(to));
        self.lab.sh_ok(Endpoint::Host(1), &request)?;
        self.lab.sh_ok(Endpoint::Host(1), "crm_resource --wait --timeout=60").map(drop)
    }
}

impl Contender for WebCluster {
    fn lab(&self) -> &Lab {
        &self.lab
    }

    fn wait_connections_recorded(&self) -> Result<()> {
        self.tickles.as_ref().map_or(Ok(()), TickleFolder::wait_saved)
    }

    fn settle(&self) -> Result<usize> {
        if self.has_witness {
            (1..=self.lab.hosts()).try_for_each(|host| wait_vote(&self.lab, host))?;
        }
        settled(&self.lab, self.lab.hosts(), 1, &poll_web(&self.lab)?)
    }

    fn fail(&self, owner: usize, fault: Fault) -> Result<Failover> {
        let survivors = (1..=self.lab.hosts()).filter(|&host| host != owner);
        let boots = || survivors.clone().map(|host| self.lab.boot_id(host)).collect::<Result<Vec<_>>>();
        let before = boots()?;
        let run = cut(&self.lab, &poll_web(&self.lab)?, owner, self.layout, fault)?;
        ensure!(boots()? == before, "a healthy host was reset, so the time does not count:\n{}", self.lab.events()?);
        Ok(run)
    }

    fn repair(&self, host: usize, _: Fault) -> Result<()> {
        let (lab, survivor) = (&self.lab, 1 + host % self.lab.hosts());
        lab.restore(host)?;
        settled(lab, lab.hosts(), survivor, &poll_web(lab)?).map(drop)
    }
}

/// Two hosts, all on node1: address and web server as a group, and a bind mount, each checked every 10 s.
pub(crate) fn boot_for_detection(source: &str, mountpoint: &str) -> Result<Lab> {
    let lab = boot(2)?;
    for folder in [source, mountpoint] {
        (1..=2).try_for_each(|host| lab.put(host, format!("{folder}/file"), "", 0o644))?;
    }
    online(&lab, 2, 1)?;
    let mount = [
        ("device", source.to_owned()),
        ("directory", mountpoint.to_owned()),
        ("fstype", "none".to_owned()),
        ("options", "bind".to_owned()),
        ("force_unmount", "false".to_owned()),
    ];
    let mut resources = web(Layout::Group);
    write!(
        resources,
        "<primitive id=\"disk\" class=\"ocf\" provider=\"heartbeat\" type=\"Filesystem\">{}<operations>\
         <op id=\"disk-m\" name=\"monitor\" interval=\"10s\" timeout=\"40s\"/></operations></primitive>",
        attributes("disk", &mount)
    )?;
    resources += &address("lone", detect::ADDRESS);
    let place = |id: &str| format!("<rsc_location id=\"l-{id}\" rsc=\"{id}\" score=\"1000\" node=\"node1\"/>");
    let options = "<crm_config><cluster_property_set id=\"cib-bootstrap-options\">\
         <nvpair id=\"p1\" name=\"stonith-enabled\" value=\"false\"/>\
         <nvpair id=\"p2\" name=\"no-quorum-policy\" value=\"ignore\"/>\
         <nvpair id=\"p3\" name=\"load-threshold\" value=\"0%\"/></cluster_property_set></crm_config>";
    put(&lab, "crm_config", options)?;
    put(&lab, "resources", &format!("<resources>{resources}</resources>"))?;
    // After the resources, which they name.
    put(
        &lab,
        "constraints",
        &format!("<constraints>{}{}{}</constraints>", place("web"), place("disk"), place("lone")),
    )?;
    at_rest(&lab)?;
    Ok(lab)
}

/// Waits until nothing is under way.
pub(crate) fn at_rest(lab: &Lab) -> Result<()> {
    wait_for("Pacemaker to come to rest", FORMING, || is_calm(lab, 1)).with_context(|| overview(lab, 1))
}

pub(crate) fn boot(hosts: usize) -> Result<Lab> {
    boot_with(hosts, Some(TOKEN_MS))
}

fn boot_with(hosts: usize, token_ms: Option<u64>) -> Result<Lab> {
    boot_lab(LabOptions::hosts(hosts), corosync_conf(hosts, token_ms, None)?)
}

/// Without a token timeout, corosync uses all its default timeouts. `quorum_device_ms`: `timeout` and `sync_timeout`.
fn corosync_conf(hosts: usize, token_ms: Option<u64>, quorum_device_ms: Option<(u64, u64)>) -> Result<String> {
    let mut options = ClusterOptions::web(hosts);
    options.token_ms = token_ms.unwrap_or(TOKEN_MS);
    options.witness = quorum_device_ms.is_some();
    let mut conf = options.conf(1);
    if let Some((timeout, sync)) = quorum_device_ms {
        conf = conf.replace("<qdevice ", &format!("<qdevice timeout=\"{timeout}\" sync_timeout=\"{sync}\" "));
    }
    let compiled = model::conf::load(&conf).conf.context("the lab's own cluster.conf cannot be read")?;
    let corosync = corosync::render_corosync_conf(&compiled, &Default::default());
    let is_timeout = |line: &str| ["token", "consensus", "knet_ping"].iter().any(|name| line.trim().starts_with(name));
    Ok(corosync.split_inclusive('\n').filter(|line| token_ms.is_some() || !is_timeout(line)).collect())
}

fn boot_lab(options: LabOptions, corosync: String) -> Result<Lab> {
    let hosts = options.hosts;
    let lab = Lab::create(
        options.powered_off().enable("pacemaker.service").file("/etc/corosync/corosync.conf", corosync, 0o644).file(
            "/etc/corosync/authkey",
            "0123456789abcdef".repeat(16),
            0o400,
        ),
    )?;
    for host in 1..=hosts {
        lab.put(host, "/var/www/html/index.html", format!("{}\n", host_name(host)), 0o644)?;
        let status = "<Location /server-status>\nSetHandler server-status\nRequire local\n</Location>\n";
        lab.put(host, "/etc/apache2/conf-enabled/status.conf", status, 0o644)?;
    }
    lab.power_on_all()?;
    Ok(lab)
}

/// `crm_mon -1` of a host.
fn overview(lab: &Lab, host: usize) -> String {
    lab.sh(Endpoint::Host(host), "crm_mon -1 2>&1").map(|done| done.stdout).unwrap_or_default()
}

pub(crate) fn online(lab: &Lab, hosts: usize, via: usize) -> Result<()> {
    let names: Vec<String> = (1..=hosts).map(host_name).collect();
    let all = format!("Online: [ {} ]", names.join(" "));
    wait_for("all hosts online in Pacemaker", FORMING, || overview(lab, via).contains(&all).then_some(()))
        .with_context(|| overview(lab, via))
}

/// Configures `count` dummy resources.
pub(crate) fn configure_dummies(lab: &Lab, count: usize) -> Result<()> {
    let resources = (1..=count).fold(String::new(), |mut all, number| {
        let _ = write!(all, "<primitive id=\"s{number:03}\" class=\"ocf\" provider=\"heartbeat\" type=\"Dummy\"/>");
        all
    });
    let options = "<crm_config><cluster_property_set id=\"cib-bootstrap-options\">\
                   <nvpair id=\"p1\" name=\"stonith-enabled\" value=\"false\"/>\
                   <nvpair id=\"p3\" name=\"load-threshold\" value=\"0%\"/></cluster_property_set></crm_config>";
    let resources = format!("<resources>{resources}</resources>");
    for (scope, xml) in [("crm_config", options), ("resources", &resources)] {
        let words = ["cibadmin", "--modify", "--allow-create", "--scope", scope, "--xml-text", xml];
        let done = lab.exec(Endpoint::Host(1), &words)?;
        ensure!(done.ok(), "cibadmin --scope {scope}: {}{}", done.stdout, done.stderr);
    }
    Ok(())
}

/// Adds a fence device for each host.
fn configure(lab: &Lab, fencing: &[(&str, &str)], mut resources: String, mut constraints: String) -> Result<()> {
    let hosts = lab.hosts();
    for host in 1..=hosts {
        let (name, address) = (host_name(host), bmc_address(host));
        let mut values = vec![
            ("ip", address.to_string()),
            ("username", BMC_USER.to_owned()),
            ("password", BMC_PASSWORD.to_owned()),
            ("lanplus", "1".to_owned()),
            ("cipher", "3".to_owned()),
            ("pcmk_host_list", name.clone()),
        ];
        values.extend(fencing.iter().map(|&(name, value)| (name, value.to_owned())));
        write!(
            resources,
            "<primitive id=\"fence-{name}\" class=\"stonith\" type=\"fence_ipmilan\">{}<operations>\
             <op id=\"fence-{name}-m\" name=\"monitor\" interval=\"60s\"/></operations></primitive>",
            attributes(&format!("fence-{name}"), &values)
        )?;
        write!(
            constraints,
            "<rsc_location id=\"l-{name}\" rsc=\"fence-{name}\" score=\"-INFINITY\" node=\"{name}\"/>"
        )?;
    }
    let policy = if hosts == 2 { "ignore" } else { "stop" };
    put_configuration(lab, vec![("no-quorum-policy", policy.to_owned())], &resources, &constraints)
}

/// Configures a cluster with fencing.
fn put_configuration(lab: &Lab, mut properties: Vec<(&str, String)>, resources: &str, constraints: &str) -> Result<()> {
    // Without a load threshold, Pacemaker does not throttle its actions on a busy machine.
    properties.extend([("stonith-enabled", "true".to_owned()), ("load-threshold", "0%".to_owned())]);
    let options = format!(
        "<crm_config><cluster_property_set id=\"cib-bootstrap-options\">{}</cluster_property_set></crm_config>",
        pairs("lab", &properties)
    );
    let defaults = "<rsc_defaults><meta_attributes id=\"rd\">\
         <nvpair id=\"rd1\" name=\"resource-stickiness\" value=\"100\"/></meta_attributes></rsc_defaults>";
    let steps = [
        ("crm_config", options),
        ("rsc_defaults", defaults.to_owned()),
        ("resources", format!("<resources>{resources}</resources>")),
        ("constraints", format!("<constraints>{constraints}</constraints>")),
    ];
    steps.iter().try_for_each(|(scope, xml)| put(lab, scope, xml))
}

fn address(id: &str, ip: &str) -> String {
    let values = [("ip", ip.to_owned()), ("cidr_netmask", "24".to_owned()), ("nic", "eth0".to_owned())];
    format!(
        "<primitive id=\"{id}\" class=\"ocf\" provider=\"heartbeat\" type=\"IPaddr2\">{}<operations>\
         <op id=\"{id}-m\" name=\"monitor\" interval=\"10s\"/></operations></primitive>",
        attributes(id, &values)
    )
}

/// The resources of the address and the web server.
fn web(layout: Layout) -> String {
    let address = address("vip", SERVICE_ADDRESS);
    let site = [
        ("configfile", "/etc/apache2/apache2.conf".to_owned()),
        ("statusurl", "http://127.0.0.1/server-status".to_owned()),
    ];
    let site = format!(
        "<primitive id=\"site\" class=\"ocf\" provider=\"heartbeat\" type=\"apache\">{}<operations>\
         <op id=\"site-m\" name=\"monitor\" interval=\"10s\" timeout=\"20s\"/>\
         <op id=\"site-s\" name=\"start\" interval=\"0\" timeout=\"40s\"/>\
         <op id=\"site-e\" name=\"stop\" interval=\"0\" timeout=\"60s\"/></operations></primitive>",
        attributes("site", &site)
    );
    match layout {
        Layout::Group => format!("<group id=\"web\">{address}{site}</group>"),
        Layout::Portblock => format!("<group id=\"web\">{}</group>", portblock::around(&(address + &site))),
        Layout::Clone => format!("{address}<clone id=\"sites\">{site}</clone>"),
    }
}

/// Sets a section of the configuration.
fn put(lab: &Lab, scope: &str, xml: &str) -> Result<()> {
    // `--allow-create` is needed if the section does not exist yet.
    let words = ["cibadmin", "--modify", "--allow-create", "--scope", scope, "--xml-text", xml];
    let done = lab.exec(Endpoint::Host(1), &words)?;
    ensure!(done.ok(), "cibadmin --scope {scope}: {}{}", done.stdout, done.stderr);
    Ok(())
}

pub(crate) fn attributes(id: &str, values: &[(&str, String)]) -> String {
    format!("<instance_attributes id=\"{id}-a\">{}</instance_attributes>", pairs(id, values))
}

fn pairs(id: &str, values: &[(&str, String)]) -> String {
    values
        .iter()
        .map(|(name, value)| format!("<nvpair id=\"{id}-{name}\" name=\"{name}\" value=\"{value}\"/>"))
        .collect()
}

/// Waits until all hosts are online and all resources run. Returns the owner.
fn settled(lab: &Lab, hosts: usize, via: usize, poller: &HttpPoller) -> Result<usize> {
    online(lab, hosts, via)?;
    let calm = || is_calm(lab, via);
    wait_for("Pacemaker to come to rest", FORMING, calm).with_context(|| overview(lab, via))?;
    let answer = poller.wait_page(SystemTime::now(), FAILOVER, |_| true)?;
    (1..=hosts).find(|&host| answer.page() == Some(&host_name(host))).context("a page names the host that serves it")
}

fn is_calm(lab: &Lab, via: usize) -> Option<()> {
    let text = overview(lab, via);
    let busy = ["Starting", "Stopping", "Stopped", "FAILED", "pending"].iter().any(|word| text.contains(word));
    (!busy
        && text.contains("vip")
        && lab.sh(Endpoint::Host(via), "crm_resource --wait --timeout=60").is_ok_and(|done| done.ok()))
    .then_some(())
}

fn cut(lab: &Lab, poller: &HttpPoller, owner: usize, layout: Layout, fault: Fault) -> Result<Failover> {
    let name = host_name(owner);
    let moment = fault.inject(lab, owner)?;
    let survivors: Vec<usize> = (1..=lab.hosts()).filter(|&host| host != owner).collect();
    let answer = poller
        .wait_page(moment, FAILOVER, |page| page != name)
        .with_context(|| survivors.iter().map(|&host| overview(lab, host)).collect::<String>())?;
    let to = survivors.iter().copied().find(|&host| answer.page() == Some(&host_name(host)));
    let to = to.context("a page names the host that serves it")?;
    // The result of the last start is logged after the page can be had.
    let clock = Clock::from(lab, to, moment)?;
    let log = |host: usize| lab.get(host, LOG).map(|text| clock.lines(&text));
    let address_up = "Result of start operation for vip";
    let (web_begins, last) = match layout {
        Layout::Group | Layout::Portblock => {
            ("Requesting local execution of start operation for site", "Result of start operation for site")
        }
        Layout::Clone => (address_up, address_up),
    };
    wait_for("the result of the last start", FAILOVER, || crate::stamps::first(&log(to).ok()?, last))?;
    let mut corosync = Vec::new();
    let mut logs = Vec::new();
    for &host in &survivors {
        corosync.extend(clock.lines(&lab.get(host, "/var/log/cluster/corosync.log")?));
        logs.extend(log(host)?);
    }
    let here = log(to)?;
    let fenced = ["Operation 'reboot'", "Operation 'off'"]
        .iter()
        .filter_map(|text| crate::stamps::first(&logs, text))
        .reduce(f64::min)
        .context("no result of fencing in Pacemaker's log")?;
    let requested = ["Requesting fencing", "Requesting peer fencing"]
        .iter()
        .filter_map(|text| crate::stamps::first(&logs, text))
        .reduce(f64::min)
        .context("no request of fencing in Pacemaker's log")?;
    let at = |text: &str| must(&here, text, &host_name(to));
    let membership = must(&corosync, "A new membership", &name)?;
    Ok(Failover {
        // A corosync that is restarted begins the change before the token is lost.
        token_lost: crate::stamps::first(&corosync, "A processor failed").unwrap_or(membership).min(membership),
        membership,
        fence_begins: requested,
        fenced,
        address_begins: at("Requesting local execution of start operation for vip")?,
        address_up: at(address_up)?,
        web_begins: at(web_begins)?,
        answer: epoch_s(answer.ended) - epoch_s(moment),
        answered: answer.ended,
        details: Vec::new(),
    })
}
