//! Migrates Heartbeat pairs by following the manual, then tests each pair as its source article does.

mod without_fencing;

use std::fs;
use std::net::{IpAddr, SocketAddrV4};
use std::path::Path;
use std::time::{Duration, SystemTime};

use lab::{
    BMC_PASSWORD, BMC_USER, CableFault, Endpoint, HolderWatch, HttpPoller, Lab, LabOptions, Nic, bmc_address,
    host_name, wait_for,
};

const SOON: Duration = Duration::from_secs(180);
const PASSWORD: &str = "myAuthkey";
const BLOCK_PINGS: &str = "nft add table ip test && nft 'add chain ip test input { type filter hook input priority 0; }' \
    && nft add rule ip test input ip protocol icmp drop";

/// Two hosts in the network of an article, with its files in `/root/ha.d`.
struct Pair {
    lab: Lab,
}

impl Pair {
    /// `network` has the first three numbers of the article's addresses, `gateway` the last one of a host that answers.
    fn boot(article: &str, network: &str, gateway: u8, prepare: impl FnOnce(LabOptions) -> LabOptions) -> Self {
        let unit = format!(
            "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'ip address add {network}.2$(hostname | tr -d a-z)/24 dev eth0'\n\
             [Install]\nWantedBy=multi-user.target\n"
        );
        let mut options = LabOptions::hosts(2)
            .file("/etc/systemd/system/second-network.service", unit, 0o644)
            .enable("second-network.service");
        let old =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/model/tests/fixtures/heartbeat").join(article);
        for file in ["ha.cf", "haresources", "authkeys"] {
            options = options.file(format!("/root/ha.d/{file}"), fs::read_to_string(old.join(file)).unwrap(), 0o600);
        }
        let lab = Lab::create(prepare(options)).unwrap();
        lab.sh_ok(Endpoint::Client, &format!("ip address add {network}.{gateway}/24 dev eth0")).unwrap();
        for host in 1..=2 {
            lab.put(host, "/var/www/html/index.html", format!("{}\n", host_name(host)), 0o644).unwrap();
            lab.sh_ok(Endpoint::Host(host), &format!("echo ricci:{PASSWORD} | chpasswd")).unwrap();
        }
        Self { lab }
    }

    /// Exit code and both outputs of a command that the administrator types in on the first node.
    fn try_out(&self, command: &str) -> (bool, String) {
        let done = self.lab.sh(Endpoint::Host(1), &format!("cd /root && {command}")).unwrap();
        (done.ok(), done.stdout.clone() + &done.stderr)
    }

    fn type_in(&self, command: &str) -> String {
        let (is_ok, told) = self.try_out(command);
        assert!(is_ok, "{command}: {told}");
        told
    }

    /// Runs the manual's steps with the hosts' names and fence devices. The report must list `mistakes`.
    fn import(&self, names: &str, mistakes: &[&str]) {
        let report = self.type_in(&format!("ccs --import-heartbeat ha.d -f new.conf {names}"));
        for rule in mistakes {
            assert!(report.contains(&format!("[{rule}]")), "{rule} is missing: {report}");
        }
        for host in 1..=2 {
            let device = format!(
                "bmc{host} agent=fence_ipmilan ip={} username={BMC_USER} password={BMC_PASSWORD} lanplus=1 cipher=3 power_wait=0",
                bmc_address(host)
            );
            self.type_in(&format!("ccs -f new.conf --addfencedev {device}"));
            self.type_in(&format!("ccs -f new.conf --addmethod power node{host}"));
            self.type_in(&format!("ccs -f new.conf --addfenceinst bmc{host} node{host} power"));
        }
        self.start("node1");
    }

    /// Copies new.conf to the nodes, and starts the cluster through one of them.
    fn start(&self, node: &str) {
        self.type_in(&format!("ccs -f new.conf -p {PASSWORD} --sync"));
        self.type_in(&format!("ccs -h {node} -p {PASSWORD} --startall"));
    }

    fn watch(&self, address: &str) -> HolderWatch {
        self.lab.watch_address(address.parse::<IpAddr>().unwrap())
    }

    fn told(&self) -> String {
        let told = |host| {
            self.lab.sh(Endpoint::Host(host), "clustat 2>&1; tail -n 40 /var/log/ha-log").map(|said| said.stdout)
        };
        [1, 2].map(|host| told(host).unwrap_or_default()).join("\n")
    }

    /// Waits until clients see the page of this host.
    fn shows(&self, client: &HttpPoller, host: usize, since: SystemTime) {
        let page = host_name(host);
        let waited = client.wait_page(since, SOON, |found| found == page);
        waited.unwrap_or_else(|error| panic!("{page}: {error:#}\n{}", self.told()));
    }

    /// Waits until clients reach the database on this host, and the whole service runs there.
    fn database_runs_on(&self, host: usize) {
        let query = "mariadb --skip-ssl --connect-timeout=2 -h 192.168.0.4 -u client -BN -e 'SELECT @@hostname'";
        let answer =
            || self.lab.sh(Endpoint::Client, query).ok().filter(|done| done.stdout.trim() == host_name(host)).map(drop);
        let waited = wait_for("the database", SOON, answer);
        waited.unwrap_or_else(|error| panic!("node{host}: {error:#}\n{}", self.told()));
        let last = || self.lab.sh(Endpoint::Host(host), "systemctl is-active keepalived").ok()?.ok().then_some(());
        let waited = wait_for("the last resource", SOON, last);
        waited.unwrap_or_else(|error| panic!("node{host}: {error:#}\n{}", self.told()));
    }

    /// Waits until a host is a member that runs services.
    fn wait_member(&self, host: usize) {
        let command = format!("clustat -m node{host} | grep -q 'Online.*rgmanager'");
        let joined = || self.lab.sh(Endpoint::Host(3 - host), &command).ok()?.ok().then_some(());
        wait_for("a member", SOON, joined).unwrap_or_else(|error| panic!("{error:#}\n{}", self.told()));
    }
}

#[test]
fn web_server_with_serial_cable_fails_back() {
    let pair = Pair::boot("serial", "192.168.2", 9, |options| options);
    pair.import("ha1.bogus.sh.cn=node1 ha2.bogus.sh.cn=node2", &["failback-missing", "key-words"]);
    let watch = pair.watch("192.168.2.3");
    let client = pair.lab.poll_http(SocketAddrV4::new("192.168.2.3".parse().unwrap(), 80), "/").unwrap();
    pair.shows(&client, 1, SystemTime::now());

    pair.lab.sh_ok(Endpoint::Host(1), "systemctl poweroff").unwrap();
    pair.shows(&client, 2, SystemTime::now());
    wait_for("the host to be off", SOON, || (!pair.lab.is_up(1)).then_some(())).unwrap();
    pair.lab.power_on(1).unwrap();
    pair.shows(&client, 1, SystemTime::now());

    pair.lab.power_off(1).unwrap();
    pair.shows(&client, 2, SystemTime::now());
    watch.finish().unwrap();
}

#[test]
fn nginx_follows_the_gateway_and_ignores_a_cable_that_heartbeat_did_not_use() {
    let pair = Pair::boot("nginx", "192.168.122", 1, |options| options);
    let (is_ok, told) = pair.try_out("ccs --import-heartbeat ha.d -f new.conf");
    assert!(!is_ok && told.contains("[node-unknown]") && told.contains("OLD=NEW"), "{told}");
    pair.import("master=node1 slave=node2 web1=node1", &["slash-comment", "ucast-one-way", "prefix-missing"]);
    let watch = pair.watch("192.168.122.100");
    let client = pair.lab.poll_http(SocketAddrV4::new("192.168.122.100".parse().unwrap(), 80), "/").unwrap();
    pair.shows(&client, 1, SystemTime::now());
    pair.wait_member(2);

    for host in 1..=2 {
        pair.lab.cut(host, &[Nic::Ring1], CableFault::Carrier).unwrap();
    }
    let lost = SystemTime::now();
    pair.lab.sh_ok(Endpoint::Host(1), BLOCK_PINGS).unwrap();
    pair.shows(&client, 2, lost);
    assert!(pair.told().contains("192.168.122.1"), "the log gives the reason: {}", pair.told());
    let found = SystemTime::now();
    pair.lab.sh_ok(Endpoint::Host(1), "nft delete table ip test").unwrap();
    pair.shows(&client, 1, found);

    let stopped = SystemTime::now();
    pair.lab.sh_ok(Endpoint::Host(1), "/etc/init.d/heartbeat stop").unwrap();
    pair.shows(&client, 2, stopped);
    watch.finish().unwrap();
}

/// Clients may log in, and the server names its host.
const MARIADB: &str = "[mariadbd]\nbind-address=0.0.0.0\ninit_file=/etc/mysql/client.sql\n";

/// keepalived is idle, because the cluster moves the address.
const KEEPALIVED: &str = "global_defs {\n}\n";

fn with_mariadb(options: LabOptions) -> LabOptions {
    options
        .file("/etc/mysql/mariadb.conf.d/90-client.cnf", MARIADB, 0o644)
        .file("/etc/mysql/client.sql", "CREATE USER IF NOT EXISTS client@'%';\n", 0o644)
        .file("/etc/keepalived/keepalived.conf", KEEPALIVED, 0o644)
}

#[test]
fn database_moves_with_its_address_and_does_not_fail_back() {
    let pair = Pair::boot("mysql", "192.168.0", 254, with_mariadb);
    pair.import(
        "ha1=node1 ha2=node2",
        &["directive-unknown", "ucast-one-way", "setting-late", "key-weak", "label-dropped"],
    );
    let watch = pair.watch("192.168.0.4");
    pair.database_runs_on(1);
    pair.wait_member(2);

    let told = pair.type_in("hb_standby");
    assert!(told.contains("Going standby [all]."), "{told}");
    pair.database_runs_on(2);
    pair.type_in("hb_takeover");
    pair.database_runs_on(1);

    pair.lab.cut(1, &[Nic::Ring0], CableFault::Carrier).unwrap();
    pair.database_runs_on(2);
    pair.lab.heal().unwrap();
    pair.wait_member(1);

    pair.lab.sh_ok(Endpoint::Host(2), "systemctl poweroff").unwrap();
    pair.database_runs_on(1);
    wait_for("the host to be off", SOON, || (!pair.lab.is_up(2)).then_some(())).unwrap();
    pair.lab.power_on(2).unwrap();
    pair.wait_member(2);

    pair.lab.power_off(1).unwrap();
    pair.database_runs_on(2);
    watch.finish().unwrap();
}
