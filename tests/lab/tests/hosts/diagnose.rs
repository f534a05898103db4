//! `clustat --diagnose` on one cluster, cause after cause: it names the right one, the command that it prints repairs
//! it, and a client gets the page again.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS, web_service};
use lab::{Endpoint, host_name, wait_for};
use model::rhel6_text::ServiceState;
use serde_json::Value;

const SOON: Duration = Duration::from_secs(60);
const CONF: &str = "/etc/cluster/cluster.conf";
const STOP: &str = "systemctl stop rgmanager corosync";

struct Day {
    cluster: Cluster,
}

impl Day {
    /// Two nodes. `web` can run only on node2, and needs `db`.
    fn begin() -> Self {
        let mut options = ClusterOptions::web(2);
        options.fence_daemon = "post_join_delay=\"1\"".to_owned();
        options.fence_password = "wrong".to_owned();
        options.rm = format!(
            "<failoverdomains><failoverdomain name=\"second\" restricted=\"1\"><failoverdomainnode name=\"node2\"/>\
             </failoverdomain></failoverdomains>\n\
             <service name=\"db\"><ocf name=\"d\" provider=\"heartbeat\" type=\"Dummy\"/></service>\n{}",
            web_service(" domain=\"second\" depend=\"service:db\"")
        );
        let day = Self { cluster: Cluster::boot(options).unwrap() };
        day.cluster.formed().unwrap();
        for host in 1..=2 {
            day.sh(host, "echo ricci:westos | chpasswd");
        }
        for host in 1..=2 {
            day.sh(host, "for node in node1 node2; do ccs -h $node -p westos --getversion; done");
        }
        day
    }

    fn sh(&self, host: usize, line: &str) {
        let done = self.cluster.lab.sh(Endpoint::Host(host), line).unwrap();
        assert!(done.ok(), "{line} on node{host}: {}{}\n{}", done.stdout, done.stderr, self.cluster.log(host));
    }

    /// Waits until a host names this cause first.
    fn cause(&self, host: usize, code: &str) -> Value {
        let mut last = String::new();
        let found = wait_for(&format!("node{host} to name {code}"), SOON, || {
            let done = self.cluster.lab.sh(Endpoint::Host(host), "clustat --diagnose web -o json").ok()?;
            last = format!("{}{}", done.stdout, done.stderr);
            let cause = serde_json::from_str::<Value>(&done.stdout).ok()?.pointer_mut("/causes/0")?.take();
            (cause["code"] == code && !done.ok()).then_some(cause)
        });
        found.unwrap_or_else(|error| panic!("{error}: {last}\n{}", self.cluster.log(2)))
    }

    /// All `hosts` name the cause. Runs the command of the first.
    fn follow(&self, hosts: &[usize], code: &str) {
        self.cluster.lab.note(&format!("diagnose: {code}")).unwrap();
        let causes: Vec<Value> = hosts.iter().map(|&host| self.cause(host, code)).collect();
        assert!(!self.is_served(), "web runs despite {code}");
        let on = (1..=2).find(|&host| causes[0]["run_on"] == host_name(host).as_str()).unwrap_or(hosts[0]);
        self.sh(on, causes[0]["command"].as_str().unwrap());
    }

    fn is_served(&self) -> bool {
        let address = SERVICE_ADDRESS.parse().unwrap();
        self.cluster.lab.reaches(Endpoint::Client, address, Duration::from_millis(100)).unwrap()
    }

    fn wait_served(&self, after: &str) {
        let poller = self.cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
        let page = poller.wait_page(SystemTime::now(), SOON, |page| page == "node2");
        assert!(page.is_ok(), "no page after {after}: {}\n{}", self.cluster.clustat(2), self.cluster.log(2));
        self.cluster.wait_state(2, "web", ServiceState::Started, SOON).unwrap();
    }

    fn repair(&self, hosts: &[usize], code: &str) {
        self.follow(hosts, code);
        self.wait_served(code);
    }

    /// For advice that begins with "Correct that".
    fn correct(&self, code: &str, correction: &str) {
        let command = self.cause(2, code)["command"].take();
        self.sh(2, &format!("{correction} && {}", command.as_str().unwrap()));
        self.wait_served(code);
    }

    /// Stops node2, damages it, and tries to start it.
    fn damage(&self, line: &str) {
        self.sh(2, &format!("{STOP} && {line} && {{ systemctl start --no-block rgmanager || true; }}"));
    }
}

#[test]
fn diagnose_names_each_cause_and_its_command_repairs_it() {
    let day = Day::begin();
    let watch = day.cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    day.sh(1, "clustat --diagnose web | grep '^No problem found'");

    day.sh(1, "clusvcadm -d web");
    day.repair(&[1], "service-disabled");
    day.sh(1, "clusvcadm -s web");
    day.repair(&[1], "service-stopped");
    day.sh(1, "clusvcadm --standby node2");
    day.repair(&[1], "standby");
    // The cause lies with the service that web depends on.
    day.sh(1, "clusvcadm -d db");
    day.cluster.wait_state(1, "web", ServiceState::Stopped, SOON).unwrap();
    assert_eq!(day.cause(1, "service-disabled")["service"], "service:db");
    day.repair(&[1], "service-disabled");

    day.sh(2, "systemctl stop rgmanager");
    day.repair(&[1, 2], "not-running");
    day.damage("systemctl mask rgmanager");
    day.repair(&[2, 1], "unit-masked");
    day.damage(&format!("rm {CONF}"));
    day.repair(&[1, 2], "conf-missing");
    day.damage(&format!("truncate -s 200 {CONF}"));
    day.repair(&[2, 1], "conf-broken");
    // Also a reinstalled node, or one that is restored from before a change of the key.
    day.damage("head -c 256 /dev/urandom > /etc/corosync/authkey");
    day.repair(&[2, 1], "key-differs");
    day.sh(2, &format!("{STOP} && sed -i 's/\"lab\" config_version=\"1\"/\"old\" config_version=\"99\"/' {CONF}"));
    day.repair(&[1, 2], "cluster-differs");
    day.sh(2, &format!("grep -q '\"old\"' {CONF}.before-sync"));
    day.sh(2, &format!("{STOP} && sed -i 's/nodeid=\"2\"/nodeid=\"7\"/' {CONF}"));
    day.repair(&[2, 1], "node-id-differs");
    // A clone of node1 that has got the address of node2.
    day.damage("hostnamectl set-hostname node1");
    day.repair(&[1, 2], "host-name-wrong");
    day.damage(
        "nft 'add table inet guard; add chain inet guard in { type filter hook input priority 0; }; \
         add rule inet guard in udp dport 5405 drop'",
    );
    day.repair(&[1, 2], "link-blocked");

    // node1 is off, the password of its fence device is wrong, and node2 restarts.
    day.sh(1, STOP);
    day.cluster.lab.power_off(1).unwrap();
    day.sh(2, "systemctl restart corosync");
    day.cause(2, "waiting-for-nodes");
    for command in ["clustat", "clustat --why web", "clusvcadm -e web", "fence_ack_manual node1", "ccs --incversion"] {
        day.sh(2, &format!("{command} 2>&1 | grep 'Waiting for node1. If node1 is off, run on node2: cman_tool'"));
    }
    day.follow(&[2], "waiting-for-nodes");
    let command = day.cause(2, "fencing-fails")["command"].take();
    day.sh(2, &format!("echo absolutely | {}", command.as_str().unwrap()));
    day.wait_served("fencing-fails");
    watch.finish().unwrap();
}

/// Starts corosync alone, with a file that an administrator or the package wrote.
fn lone_corosync(name: &str, address: &str) -> String {
    format!(
        "{STOP} && printf 'totem {{\nversion: 2\ncluster_name: {name}\ncrypto_cipher: none\ncrypto_hash: none\n}}\n\
         quorum {{\nprovider: corosync_votequorum\n}}\nnodelist {{\nnode {{\nname: node2\nnodeid: 1\n\
         ring0_addr: {address}\n}}\n}}\n' > /etc/corosync/corosync.conf && systemctl start corosync"
    )
}

const FIREWALL: &str = "nft 'add table inet guard; add chain inet guard in { type filter hook input priority 0; }; \
    add rule inet guard in udp dport 5405 drop; add rule inet guard in tcp dport 11111 drop'";

#[test]
fn diagnose_names_faults_of_corosync_and_of_the_network_and_its_command_repairs_them() {
    let day = Day::begin();
    let watch = day.cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    day.sh(2, &lone_corosync("debian", "127.0.0.1"));
    day.repair(&[1, 2], "corosync-stock");
    day.sh(2, &lone_corosync("other", "10.79.0.12"));
    day.repair(&[2, 1], "corosync-foreign");
    let renamed = format!("sed -i.right 's/\"lab\"/\"old\"/' {CONF} && systemctl start corosync");
    day.sh(2, &format!("{STOP} && {renamed} && mv {CONF}.right {CONF}"));
    day.repair(&[2, 1], "corosync-outdated");
    day.damage("cp /etc/corosync/authkey /root && head -c 256 /dev/urandom > /etc/corosync/authkey");
    // rgmanager sets this after it has accepted the key file. It answers clustat before that.
    day.sh(2, "until corosync-cmapctl -g rgmanager.joined | grep -q '= lab'; do sleep 0.3; done");
    day.sh(2, "cp /root/authkey /etc/corosync");
    day.repair(&[2, 1], "key-replaced");

    day.sh(2, &format!("{STOP} ricci"));
    day.repair(&[1], "ricci-unreachable");
    day.sh(
        2,
        &format!("{STOP} && mv /var/lib/corosync /root && touch /var/lib/corosync && ! systemctl start corosync"),
    );
    day.correct("daemon-failed", "rm /var/lib/corosync && mv /root/corosync /var/lib");
    day.sh(2, &format!("{STOP} && ip address del 10.77.0.12/24 dev eth0"));
    day.correct("address-missing", "ip address add 10.77.0.12/24 dev eth0");
    let forget = "rm -f /etc/corosync/addresses.json /etc/corosync/corosync.conf";
    day.sh(2, &format!("{STOP} && {forget} && cp /etc/hosts /root && grep -vw node1 /root/hosts > /etc/hosts"));
    day.correct("name-unresolved", "cat /root/hosts > /etc/hosts");

    // Both nodes have a firewall that also hides their ricci. node2 must not start a cluster of its own.
    day.sh(2, STOP);
    day.sh(1, FIREWALL);
    day.damage(FIREWALL);
    day.follow(&[2], "link-blocked");
    day.sh(2, "clustat 2>&1 | grep 'Waiting for node1, which is up'");
    assert_eq!(day.cause(2, "node-filtered")["run_on"], "node1");
    day.repair(&[1], "link-blocked");

    // The rgmanager of node2 stays away for too long, and the password of the fence device is wrong.
    day.sh(1, "clusvcadm -d web");
    day.sh(2, "systemctl kill --kill-who=main -s KILL rgmanager && systemctl stop rgmanager");
    let has_failed = || day.cluster.log(1).contains("fence node2 failed").then_some(());
    wait_for("the failed fencing", SOON, has_failed).unwrap();
    day.sh(2, "systemctl start rgmanager");
    let reboot = day.cause(2, "must-reboot")["command"].take();
    // The command may end with its node.
    drop(day.cluster.lab.sh(Endpoint::Host(2), reboot.as_str().unwrap()));
    day.cluster.wait_members(1, &[1, 2], SOON).unwrap();
    day.repair(&[1], "service-disabled");
    watch.finish().unwrap();
}
