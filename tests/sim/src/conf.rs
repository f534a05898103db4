//! Configurations for simulated clusters: drawn from the seed, changed by simulated administrators, written as
//! cluster.conf.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use engine::ConfText;
use model::conf::{Document, Edit, apply};
use model::ids::{ConfVersion, ServiceName};

use crate::databases::{DATABASE, DatabaseSpec, Shortcut};
use crate::rng::Rng;

/// The service that has copies.
pub const STORE: &str = "store";
/// The service with copies that `STORE` needs.
pub const BASE: &str = "base";

/// The protocol of the previous release, which runs beside this one during a rolling upgrade.
pub const PREVIOUS_PROTOCOL: u8 = model::feature::OLDEST_PROTOCOL;

/// The model from which a cluster.conf is generated.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Spec {
    pub version: u64,
    pub nodes: u32,
    /// Methods per node; 0: the node cannot be fenced.
    pub methods: Vec<u32>,
    pub post_join_delay: i64,
    pub post_fail_delay: u64,
    /// Value of `delay` on the devices of the first node.
    pub delay: u64,
    /// A fence agent's report alone does not permit recovery.
    pub require_witness: bool,
    /// The last fence method of every node is its watchdog.
    pub watchdogs: bool,
    /// Every node has a fence device, and that is its hypervisor.
    pub guests: bool,
    /// Exclusive services evict each other by their numbers.
    pub central_processing: bool,
    /// Seconds after which a node without quorum that still runs something reboots itself; 0: never.
    pub quorum_loss_reboot: u64,
    /// Services follow the connectivity targets `gateway` and `dns`: all, one, or none.
    pub targets: bool,
    pub domains: Vec<DomainSpec>,
    pub services: Vec<ServiceSpec>,
    pub database: Option<DatabaseSpec>,
    /// The seed of the placement rules.
    pub rules: Option<u64>,
    /// Two nodes have a quorum device instead of `two_node`.
    pub has_device: bool,
    /// Two nodes have a voter instead, which is the machine `n3`.
    pub has_voter: bool,
    /// The present names of renamed services, by their first name, which the rest of this model uses.
    pub renames: BTreeMap<String, String>,
    /// The protocol of each node at the first boot; empty: all have this release.
    pub protocols: Vec<u8>,
    pub shortcut: Option<Shortcut>,
    /// A defect: services with a disk get `require_fencing="0"`.
    pub exempts_disks: bool,
}

/// A failover domain: priority per node, 0 = not in it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DomainSpec {
    pub ordered: bool,
    pub restricted: bool,
    pub nofailback: bool,
    pub priorities: Vec<u32>,
}

/// A service with a small tree.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct ServiceSpec {
    pub name: String,
    pub domain: Option<usize>,
    pub autostart: bool,
    pub recovery: &'static str,
    pub max_restarts: u32,
    /// 0: not exclusive.
    pub exclusive: u32,
    pub depend: Option<String>,
    pub depend_hard: bool,
    /// How many resources: 1 script; 2 ip with a script beside it; 3 an fs around the script as well.
    pub resources: u32,
    /// A virtual machine, which has no other resources.
    pub machine: bool,
    /// Fault isolation attributes of the script.
    pub isolation: Option<Isolation>,
    /// Changes with every edit of the service.
    pub edition: u32,
    /// Its node reboots when a stop fails.
    pub hard_recovery: bool,
    /// Only used with central processing.
    pub priority: u32,
    /// The script can run on two nodes, unless it is inside a file system.
    pub overlaps: bool,
    /// It also runs on the other nodes.
    pub always_ready: bool,
    /// `copies="all"`; the service then has only its script.
    pub copies: bool,
    /// It needs the service `STORE`, while that one has copies.
    pub needs_store: bool,
    /// It has a `<replicated>`, unless it is a virtual machine.
    pub promotes: bool,
    /// It has a `<clientcheck>`, unless it is a virtual machine.
    pub is_checked: bool,
    /// It has `require_fencing="0"` while it qualifies.
    pub skips_fencing: bool,
}

/// Fault isolation attributes of one resource (rhel6.md#fault-isolation).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Isolation {
    /// 1 independent, 2 non-critical; 0: only failures are tolerated.
    pub subtree: u32,
    /// `__max_restarts` within five minutes; 0: not given.
    pub max_restarts: u32,
    /// `__max_failures` within a minute; 0: not given.
    pub max_failures: u32,
}

impl Isolation {
    fn draw(rng: &mut Rng) -> Self {
        Self {
            subtree: u32::try_from(rng.below(3)).unwrap_or(0),
            max_restarts: if rng.chance(400) { 2 } else { 0 },
            max_failures: if rng.chance(200) { 1 } else { 0 },
        }
    }

    fn render(self) -> String {
        let mut text = format!(" __independent_subtree=\"{}\"", self.subtree);
        if self.max_restarts > 0 {
            // Writing to a String cannot fail.
            let _ = write!(text, " __max_restarts=\"{}\" __restart_expire_time=\"5m\"", self.max_restarts);
        }
        if self.max_failures > 0 {
            let _ = write!(text, " __max_failures=\"{}\" __failure_expire_time=\"1m\"", self.max_failures);
        }
        text
    }
}

impl ServiceSpec {
    /// The name as `clustat` prints it.
    pub fn full_name(&self) -> ServiceName {
        if self.machine { ServiceName::from(format!("vm:{}", self.name)) } else { ServiceName::parse(&self.name) }
    }

    fn draw(name: &str, domains: usize, others: &[ServiceSpec], rng: &mut Rng) -> Self {
        Self {
            name: name.to_owned(),
            domain: rng.chance(600).then(|| rng.index(domains)).filter(|_| domains > 0),
            autostart: !rng.chance(100),
            recovery: ["restart", "restart", "relocate", "disable", "restart-disable"][rng.index(5)],
            max_restarts: if rng.chance(300) { 2 } else { 0 },
            exclusive: if rng.chance(80) { 1 + u32::try_from(rng.below(2)).unwrap_or(0) } else { 0 },
            depend: if rng.chance(80) { others.first().map(ServiceSpec::full_name).map(String::from) } else { None },
            depend_hard: rng.chance(700),
            resources: 1 + u32::try_from(rng.below(3)).unwrap_or(0),
            edition: 0,
            machine: rng.chance(200),
            isolation: rng.chance(350).then(|| Isolation::draw(rng)),
            hard_recovery: rng.chance(60),
            priority: u32::try_from(rng.below(3)).unwrap_or(0),
            // Uses a copy of the generator, so that existing seeds are unaffected.
            overlaps: rng.clone().chance(500),
            always_ready: is_always_ready(rng),
            copies: false,
            needs_store: false,
            promotes: false,
            is_checked: false,
            skips_fencing: false,
        }
    }
}

/// Uses a copy of the generator, so that existing seeds are unaffected.
fn is_always_ready(rng: &Rng) -> bool {
    let mut copy = rng.clone();
    copy.draw();
    copy.chance(500)
}

impl Spec {
    /// A cluster of 2 to 9 nodes with 1 to 7 services. Most are small: their steps are cheaper and find more bugs.
    pub fn draw(rng: &mut Rng) -> Self {
        let nodes: u32 = [2, 2, 2, 3, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7, 8, 9][rng.index(16)];
        let has_fencing = !rng.chance(120);
        let methods = (0..nodes)
            .map(|_| match rng.below(20) {
                _ if !has_fencing => 0,
                0 => 0,
                1..=5 => 2,
                _ => 1,
            })
            .collect();
        let domains = (0..rng.below(3))
            .map(|_| {
                let ordered = rng.chance(600);
                let mut priorities: Vec<u32> = (0..nodes)
                    .map(|_| if rng.chance(650) { 1 + u32::try_from(rng.below(3)).unwrap_or(0) } else { 0 })
                    .collect();
                if priorities.iter().all(|priority| *priority == 0) {
                    priorities[0] = 1;
                }
                DomainSpec { ordered, restricted: rng.chance(350), nofailback: rng.chance(350), priorities }
            })
            .collect::<Vec<_>>();
        let mut services: Vec<ServiceSpec> = Vec::new();
        for index in 0..=rng.below(4 + u64::from(nodes / 3)) {
            let service = ServiceSpec::draw(&format!("s{index}"), domains.len(), &services, rng);
            services.push(service);
        }
        Self {
            version: 1,
            nodes,
            methods,
            post_join_delay: if rng.chance(50) { -1 } else { i64::try_from(rng.below(7)).unwrap_or(0) },
            post_fail_delay: if rng.chance(200) { 3 } else { 0 },
            delay: if rng.chance(200) { 2 } else { 0 },
            require_witness: false,
            watchdogs: false,
            guests: false,
            central_processing: rng.chance(300),
            quorum_loss_reboot: if rng.chance(250) { 15 } else { 0 },
            targets: false,
            domains,
            services,
            database: None,
            rules: None,
            has_device: false,
            has_voter: false,
            renames: BTreeMap::new(),
            protocols: Vec::new(),
            shortcut: None,
            exempts_disks: false,
        }
    }

    /// Reduces the cluster to two nodes with a quorum device.
    pub(crate) fn add_quorum_device(&mut self, _: &mut Rng) {
        self.has_device = true;
        self.shrink(2);
    }

    /// Reduces the cluster to two nodes with a voter.
    pub(crate) fn add_voter(&mut self, _: &mut Rng) {
        (self.has_voter, self.has_device) = (true, false);
        self.shrink(2);
    }

    /// The number of the nodes and the voter.
    pub fn machines(&self) -> u32 {
        self.nodes + u32::from(self.has_voter)
    }

    pub(crate) fn shrink(&mut self, nodes: u32) {
        self.nodes = self.nodes.min(nodes);
        for domain in &mut self.domains {
            domain.priorities.truncate(nodes as usize);
            domain.priorities[0] += u32::from(domain.priorities.iter().all(|priority| *priority == 0));
        }
    }

    /// Adds a node, which most failover domains get, too.
    pub(crate) fn grow(&mut self, rng: &mut Rng) {
        self.nodes += 1;
        for domain in &mut self.domains {
            domain.priorities.push([0, 1, 2, 3][rng.index(4)]);
        }
    }

    /// Makes watchdogs the last or the only fence method. Two nodes then need a quorum device.
    pub(crate) fn add_watchdogs(&mut self, rng: &mut Rng) {
        self.watchdogs = true;
        self.has_device |= self.machines() == 2;
        // The steps for beats grow with the square of the number of nodes.
        if self.nodes > 5 && rng.chance(850) {
            self.shrink(4);
        }
        if rng.chance(600) {
            self.methods.fill(0);
        }
    }

    /// Except for their addresses, services can run on two nodes.
    pub(crate) fn add_overlaps(&mut self, _: &mut Rng) {
        self.services.iter_mut().for_each(|it| (it.overlaps, it.resources) = (true, it.resources.min(2)));
    }

    pub(crate) fn add_promotions(&mut self, rng: &mut Rng) {
        self.services.iter_mut().for_each(|service| service.promotes = rng.chance(700));
    }

    pub(crate) fn add_client_checks(&mut self, rng: &mut Rng) {
        self.services.iter_mut().for_each(|service| service.is_checked = rng.chance(700));
    }

    /// Some clusters have a renamed service from the start.
    pub(crate) fn add_renames(&mut self, rng: &mut Rng) {
        if rng.chance(300) {
            self.rename(rng);
        }
    }

    /// A rolling upgrade is under way.
    pub(crate) fn add_older_members(&mut self, rng: &mut Rng) {
        // The previous release cannot run a configuration with a voter.
        let nodes = if self.has_voter { 0 } else { self.nodes };
        self.protocols = (0..nodes).map(|_| [PREVIOUS_PROTOCOL, engine::PROTOCOL][rng.index(2)]).collect();
    }

    /// Adds a service with copies, which most other services need.
    pub fn add_store(&mut self, rng: &mut Rng) {
        self.services.iter_mut().for_each(|service| service.needs_store = rng.chance(700));
        let drawn = ServiceSpec::draw(STORE, self.domains.len(), &[], rng);
        self.services.push(ServiceSpec { copies: true, machine: false, exclusive: 0, resources: 1, ..drawn });
    }

    /// After `add_store`: adds `BASE`. The two can depend on the first service, and a later one on them.
    pub fn stack_copies(&mut self, rng: &mut Rng) {
        let drawn = ServiceSpec::draw(BASE, self.domains.len(), &[], rng);
        self.services.push(ServiceSpec { copies: true, machine: false, exclusive: 0, resources: 1, ..drawn });
        let Some((first, others)) = self.services.split_first_mut() else { return };
        first.needs_store = false;
        for service in others {
            let on = if service.copies { first.full_name() } else { ServiceName::parse([STORE, BASE][rng.index(2)]) };
            service.depend = rng.chance(400).then(|| on.to_string()).or(service.depend.take());
        }
    }

    /// Adds placement rules, and services for them to apply to. Many are guests, which migrate.
    pub fn add_rules(&mut self, rng: &mut Rng) {
        while self.services.len() < 4 {
            let drawn =
                ServiceSpec::draw(&format!("s{}", self.services.len()), self.domains.len(), &self.services, rng);
            self.services.push(ServiceSpec { machine: rng.chance(500), ..drawn });
        }
        self.rules = Some(rng.draw());
    }

    /// Gives `STORE` an owner instead of copies, or the reverse.
    pub(crate) fn toggle_copies(&mut self, _: &mut Rng) {
        self.services.iter_mut().filter(|service| service.name == STORE).for_each(|store| store.copies ^= true);
    }

    pub(crate) fn change_rules(&mut self, rng: &mut Rng) {
        self.rules = Some(rng.draw());
    }

    /// Gives a service a new name, or its first one again. A guest cannot be renamed.
    pub(crate) fn rename(&mut self, rng: &mut Rng) {
        let mut names = Vec::from_iter(self.services.iter().filter(|it| !it.machine).map(|it| it.name.clone()));
        names.extend(self.database.as_ref().map(|_| DATABASE.to_owned()));
        let Some(name) = rng.pick(&names) else { return };
        if self.renames.remove(name).is_none() || rng.chance(700) {
            self.renames.insert(name.clone(), format!("{}{}-{name}", ["a", "z"][rng.index(2)], self.version));
        }
    }

    /// Renames the services with the edit that luci and `ccs` use.
    fn apply_renames(&self, text: String) -> String {
        if self.renames.is_empty() {
            return text;
        }
        let mut document = Document::parse(&text).0;
        for (name, to) in &self.renames {
            // The service may have been removed since.
            let _ = apply(&mut document, &Edit::RenameService { name: ServiceName::parse(name), to: to.clone() });
        }
        document.print()
    }

    /// The next version, changed as an administrator would.
    pub fn change(&mut self, rng: &mut Rng) {
        self.version += 1;
        match rng.below(7) {
            6 => {
                let isolation = rng.chance(500).then(|| Isolation::draw(rng));
                let count = self.services.len();
                let service = &mut self.services[rng.index(count)];
                (service.isolation, service.overlaps) = (isolation, rng.clone().chance(500));
                service.always_ready = is_always_ready(rng);
            }
            0 if self.services.len() > 1 => {
                let gone = self.services.remove(rng.index(self.services.len())).full_name().to_string();
                for service in &mut self.services {
                    service.depend = service.depend.take().filter(|needs| *needs != gone);
                }
            }
            1 if self.services.len() < 8 => {
                let name = format!("s{}", self.version + 10);
                let service = ServiceSpec::draw(&name, self.domains.len(), &self.services, rng);
                self.services.push(service);
            }
            2 if !self.domains.is_empty() => {
                let domain = rng.index(self.domains.len());
                self.domains[domain].nofailback = !self.domains[domain].nofailback;
            }
            3 => {
                let count = self.services.len();
                let service = &mut self.services[rng.index(count)];
                service.resources = 1 + service.resources % 3;
            }
            _ => {
                let count = self.services.len();
                self.services[rng.index(count)].edition += 1;
            }
        }
    }

    /// As cluster.conf. `wrong_password`: none of the fence devices can be used.
    pub fn render(&self, wrong_password: bool) -> ConfText {
        let mut text = format!("<cluster name=\"sim\" config_version=\"{}\">\n", self.version);
        let mut devices = String::new();
        if self.has_device {
            text.push_str("<qdevice host=\"arbiter.example.com\" algorithm=\"ffsplit\" tls=\"off\"/>\n");
        } else if self.machines() == 2 {
            text.push_str("<cman two_node=\"1\" expected_votes=\"1\"/>\n");
        }
        // Writing to a String cannot fail.
        let _ = writeln!(
            text,
            "<fence_daemon post_join_delay=\"{}\" post_fail_delay=\"{}\"{}/>",
            self.post_join_delay,
            self.post_fail_delay,
            if self.require_witness { " require_witness=\"1\" witness_timeout=\"60\"" } else { "" }
        );
        text.push_str("<clusternodes>\n");
        for node in 1..=self.nodes {
            let _ = write!(text, "<clusternode name=\"n{node}\" nodeid=\"{node}\"><fence>");
            let methods = self.methods.get(node as usize - 1).copied().unwrap_or(1);
            let agent = if self.guests { "\"fence_pve\" plug=\"1\"" } else { "\"fence_ipmilan\"" };
            for method in 1..=methods.max(self.guests.into()) {
                let delay =
                    if node == 1 && self.delay > 0 { format!(" delay=\"{}\"", self.delay) } else { String::new() };
                let _ = write!(text, "<method name=\"m{method}\"><device name=\"d{node}-{method}\"{delay}/></method>");
                let password = if wrong_password { "wrong" } else { "right" };
                let _ = writeln!(
                    devices,
                    "<fencedevice name=\"d{node}-{method}\" agent={agent} ip=\"10.9.{method}.{node}\" username=\"a\" password=\"{password}\"/>"
                );
            }
            if self.watchdogs {
                text.push_str("<method name=\"watchdog\"><device name=\"watchdog\"/></method>");
            }
            text.push_str("</fence></clusternode>\n");
        }
        if self.has_voter {
            let _ = writeln!(text, "<clusternode name=\"n{0}\" nodeid=\"{0}\" role=\"voter\"/>", self.machines());
        }
        if self.watchdogs {
            // Most new versions change the timeout and the lease.
            let timeout = [5, 3, 8][self.version as usize % 3];
            let _ =
                writeln!(devices, "<fencedevice name=\"watchdog\" agent=\"fence_watchdog\" timeout=\"{timeout}\"/>");
        }
        let _ = write!(text, "</clusternodes>\n<fencedevices>\n{devices}</fencedevices>\n");
        if self.watchdogs {
            let _ = writeln!(text, "<totem token=\"{}\"/>", [4000, 2000][self.version as usize % 2]);
        }
        let central = u8::from(self.central_processing);
        let reboot = match self.quorum_loss_reboot {
            0 => String::new(),
            limit => format!(" quorum_loss_reboot=\"{limit}\""),
        };
        let _ = write!(text, "<rm central_processing=\"{central}\"{reboot}>\n<failoverdomains>\n");
        for (index, domain) in self.domains.iter().enumerate() {
            let flag = u8::from;
            let _ = write!(
                text,
                "<failoverdomain name=\"{}\" ordered=\"{}\" restricted=\"{}\" nofailback=\"{}\">",
                domain_name(index),
                flag(domain.ordered),
                flag(domain.restricted),
                flag(domain.nofailback)
            );
            for (node, priority) in domain.priorities.iter().enumerate().filter(|(_, priority)| **priority > 0) {
                let _ = write!(text, "<failoverdomainnode name=\"n{}\" priority=\"{priority}\"/>", node + 1);
            }
            text.push_str("</failoverdomain>\n");
        }
        text.push_str("</failoverdomains>\n");
        if self.targets {
            text.push_str(
                "<connectivity><target name=\"gateway\" address=\"10.9.9.1\"/><target name=\"dns\" address=\"10.9.9.2\"/></connectivity>\n",
            );
        }
        for (index, service) in self.services.iter().enumerate() {
            let targets = [" targets=\"gateway\"", " targets=\"none\"", "", ""][index % 4];
            let mut more = String::from(if self.targets { targets } else { "" });
            if service.copies {
                more = " copies=\"all\"".to_owned();
            }
            let needed = if service.name == STORE { Some(BASE) } else { service.needs_store.then_some(STORE) };
            let has_copies = |name: &&str| self.services.iter().any(|other| other.copies && other.name == *name);
            if let Some(needed) = needed.filter(has_copies) {
                let _ = write!(more, " needs=\"{needed}\"");
            }
            if service.copies {
                render_service(&mut text, index, &ServiceSpec { resources: 1, ..service.clone() }, &more);
            } else {
                render_service(&mut text, index, service, &more);
            }
        }
        self.database.iter().for_each(|database| database.render(&mut text));
        text.push_str("</rm>\n</cluster>\n");
        self.rules.into_iter().for_each(|seed| crate::rules::add(&mut text, self, seed));
        let text = self.apply_renames(self.exempt_from_fencing(text));
        ConfText { version: ConfVersion(self.version), digest: model::conf::digest(&text), text }
    }
}

/// The name of the failover domain with this index.
pub fn domain_name(index: usize) -> String {
    format!("d{index}")
}

fn render_service(text: &mut String, index: usize, service: &ServiceSpec, more: &str) {
    let name = &service.name;
    let domain = service.domain.map(|domain| format!(" domain=\"{}\"", domain_name(domain))).unwrap_or_default();
    let mode = if service.depend_hard { "hard" } else { "soft" };
    let depend = service.depend.as_ref().map(|needs| format!(" depend=\"{needs}\" depend_mode=\"{mode}\""));
    let depend = depend.unwrap_or_default();
    let hard = if service.hard_recovery && !service.machine { " hardrecovery=\"1\"" } else { "" };
    let (tag, start) = if service.machine { ("vm", " path=\"/srv/vm\"") } else { ("service", "") };
    let _ = write!(
        text,
        "<{tag} name=\"{name}\"{domain}{depend} priority=\"{}\" autostart=\"{}\" recovery=\"{}\" max_restarts=\"{}\" restart_expire_time=\"300\" exclusive=\"{}\"{start}{hard}{more}>",
        service.priority,
        u8::from(service.autostart),
        service.recovery,
        service.max_restarts,
        service.exclusive
    );
    if service.machine {
        text.push_str("</vm>\n");
        return;
    }
    if service.promotes {
        let _ = write!(text, "<replicated name=\"{name}\" agent=\"ocf:pacemaker:Stateful\"/>");
    }
    if service.is_checked {
        text.push_str("<clientcheck type=\"http\" address=\"10.1.9.9\"/>");
    }
    let mut marks = service.isolation.map(Isolation::render).unwrap_or_default();
    if service.overlaps {
        marks.push_str(if service.always_ready { " __overlap=\"always\"" } else { " __overlap=\"move\"" });
    }
    let script = format!("<script name=\"{name}\" file=\"/etc/init.d/{name}-{}\"{marks}/>", service.edition);
    if service.resources >= 2 {
        let _ = write!(text, "<ip address=\"10.1.{index}.{}\"/>", name.len());
    }
    if service.resources >= 3 {
        let _ = write!(
            text,
            "<fs name=\"{name}\" device=\"/dev/{name}\" mountpoint=\"/mnt/{name}\" fstype=\"ext4\">{script}</fs>"
        );
    } else {
        text.push_str(&script);
    }
    text.push_str("</service>\n");
}

/// A cluster.conf written by hand.
pub fn from_text(text: &str) -> ConfText {
    let version = model::conf::load_view(text).map_or(ConfVersion(0), |conf| conf.version);
    ConfText { version, digest: model::conf::digest(text), text: text.to_owned() }
}

/// A cluster.conf of this size: an address and a script per service, each service in a domain of three nodes.
pub fn of_size(nodes: u32, services: u32) -> ConfText {
    let mut text = String::from("<cluster name=\"large\" config_version=\"1\">\n  <clusternodes>\n");
    for id in 1..=nodes {
        // Writing to a String cannot fail.
        let _ = writeln!(
            text,
            "    <clusternode name=\"n{id}\" nodeid=\"{id}\"><fence><method name=\"power\">\
             <device name=\"pdu\" port=\"{id}\"/></method></fence></clusternode>"
        );
    }
    text +=
        "  </clusternodes>\n  <fencedevices><fencedevice name=\"pdu\" agent=\"fence_apc\"/></fencedevices>\n  <rm>\n";
    text += "    <failoverdomains>\n";
    for first in 0..nodes {
        let _ = write!(text, "      <failoverdomain name=\"d{first}\" ordered=\"1\" nofailback=\"1\">");
        for priority in 0..3 {
            let node = (first + priority) % nodes + 1;
            let _ = write!(text, "<failoverdomainnode name=\"n{node}\" priority=\"{}\"/>", priority + 1);
        }
        text += "</failoverdomain>\n";
    }
    text += "    </failoverdomains>\n";
    for index in 0..services {
        let (domain, third, fourth) = (index % nodes, index / 250, index % 250 + 1);
        let _ = writeln!(
            text,
            "    <service name=\"s{index}\" domain=\"d{domain}\"><ip address=\"10.1.{third}.{fourth}\"/>\
             <script name=\"s{index}\" file=\"/etc/init.d/s{index}\"/></service>"
        );
    }
    text += "  </rm>\n</cluster>\n";
    from_text(&text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarm::{Restriction, RowEffect};

    #[test]
    fn generated_configurations_and_their_changes_are_valid() {
        for seed in 0..200 {
            let mut rng = Rng::new(seed);
            let mut spec = Spec::draw(&mut rng);
            for row in Restriction::default().draw(seed) {
                if let RowEffect::Feature(add, _) = row.how {
                    add(&mut spec, &mut rng);
                }
            }
            for _ in 0..4 {
                let text = spec.render(false).text;
                let loaded = model::conf::load(&text);
                assert!(!loaded.has_errors(), "{text}\n{:?}", loaded.findings);
                spec.change(&mut rng);
            }
        }
    }
}
