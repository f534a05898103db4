//! Two hosts without a fence device decide by ARP and neighbor discovery whether to take a service over.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS};
use lab::{CableFault, Endpoint, LabOptions, Nic, host_name, wait_for};

use crate::advice::{sh, shows};
use crate::support::SOON;

pub(crate) const ADDRESS_V6: &str = "fd00:77::100";
const ENABLE_IPV6: &str = "echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6";
/// A take-over would begin within a fraction of this time after the owner is lost.
pub(crate) const OBSERVED: Duration = Duration::from_secs(4);

/// A web server at a floating address, and its client.
pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    pub(crate) address: IpAddr,
}

impl Site {
    /// Leaves the hosts off.
    pub(crate) fn prepare(address: &str) -> Self {
        Self::prepare_with(address, |rm| rm)
    }

    /// `change` edits the content of `<rm>`.
    pub(crate) fn prepare_with(address: &str, change: impl FnOnce(String) -> String) -> Self {
        Self::prepare_as(address, |options| ClusterOptions { rm: change(options.rm.clone()), ..options })
    }

    pub(crate) fn prepare_as(address: &str, change: impl FnOnce(ClusterOptions) -> ClusterOptions) -> Self {
        let address: IpAddr = address.parse().unwrap();
        let prefix = if address.is_ipv4() { 24 } else { 64 };
        let rm = format!(
            "<service name=\"web\" require_fencing=\"0\"><ip address=\"{address}/{prefix}\"/>\
             <systemd name=\"www\" unit=\"nginx\"/></service>"
        );
        let options = ClusterOptions { rm, fencing: Fencing::Absent, token_ms: 1000, ..ClusterOptions::web(2) };
        Self { cluster: Cluster::prepare(change(options), LabOptions::hosts).unwrap(), address }
    }

    /// Returns the owner and the standby, when `clustat --ready` gives this answer to "Survives".
    pub(crate) fn start(&self, survives: &str) -> (usize, usize) {
        lab::before_the_test(self.cluster.lab.power_on_all()).unwrap();
        let owner = self.cluster.formed().unwrap();
        self.serves(owner);
        self.cluster.lab.wait_survives(survives, SOON).unwrap();
        (owner, 3 - owner)
    }

    /// Waits until the client gets the page of this host.
    pub(crate) fn serves(&self, host: usize) {
        let url = format!("http://{}/", std::net::SocketAddr::new(self.address, 80));
        let page = || self.cluster.lab.exec(Endpoint::Client, &["curl", "-gs", "--noproxy", "*", "-m1", &url]).ok();
        let what = format!("the page of {}", host_name(host));
        wait_for(&what, SOON, || page().filter(|done| done.stdout.trim() == host_name(host))).unwrap();
    }

    pub(crate) fn reconnect(&self, holder: usize, repair: impl FnOnce(&lab::Lab) -> anyhow::Result<SystemTime>) {
        self.cluster.lab.reconnect((self.address, holder), SOON, repair).unwrap();
        self.serves(holder);
        shows(&self.cluster, 3 - holder, "systemctl is-active nginx", "inactive");
    }

    /// Waits until each host has lost the other one, and checks that only the owner holds the address afterwards.
    pub(crate) fn stays_on(&self, owner: usize) {
        let watch = self.cluster.lab.watch_address(self.address);
        (1..=2).for_each(|host| self.cluster.wait_members(host, &[host], SOON).unwrap());
        std::thread::sleep(OBSERVED);
        let spans = watch.finish().unwrap();
        assert!(matches!(&spans[..], [span] if span.host == owner && span.until.is_none()), "{spans:?}");
    }

    /// Leaves host 2 as the only member, with the service disabled.
    fn lose_first_host(&self) {
        self.cluster.lab.pull_plug(1).unwrap();
        self.cluster.wait_members(2, &[2], SOON).unwrap();
        self.serves(2);
        sh(&self.cluster, 2, "echo absolutely | fence_ack_manual node1 && clusvcadm -d web");
    }

    /// Boots host 1, and waits until it has started the service by its old cluster.conf.
    fn boot_first_host_alone(&self) {
        self.cluster.lab.restore(1).unwrap();
        let holds = || self.cluster.lab.holders(self.address).contains(&1).then_some(());
        wait_for("node1 to start alone", 2 * SOON, holds).unwrap();
        self.serves(1);
    }

    pub(crate) fn enable_ipv6(&self) {
        let lab = &self.cluster.lab;
        lab.sh_ok(Endpoint::Client, &format!("{ENABLE_IPV6} && ip address add fd00:77::200/64 dev eth0 nodad"))
            .unwrap();
        for host in 1..=2 {
            let unit = format!(
                "[Service]\nExecStartPre=/bin/sh -c '{ENABLE_IPV6} && ip address replace fd00:77::1{host}/64 dev eth0 nodad'\n"
            );
            lab.put(host, "/etc/systemd/system/rgmanager.service.d/ipv6.conf", unit, 0o644).unwrap();
        }
    }

    fn filter(&self, host: usize, family: &str, rule: &str) {
        let chain = format!("add chain {family} test wall {{ type filter hook input priority 0; }}");
        sh(&self.cluster, host, &format!("nft 'add table {family} test; {chain}; add rule {family} test wall {rule}'"));
    }
}

#[test]
fn pulled_plug_is_survived_although_a_router_answers_for_every_address() {
    let site = Site::prepare(SERVICE_ADDRESS);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    let proxy = format!(
        "cd /proc/sys/net/ipv4 && echo 1 | tee ip_forward conf/eth0/proxy_arp && echo 0 >neigh/eth0/proxy_delay && \
         ip route add {SERVICE_ADDRESS} dev eth2"
    );
    lab.sh_ok(Endpoint::Luci, &proxy).unwrap();
    let router = lab.sh_ok(Endpoint::Luci, "ip -br link show eth0 | awk '{ print $3 }'").unwrap();
    let resolve = format!("ip neighbour flush to {SERVICE_ADDRESS}; curl -sm1 {SERVICE_ADDRESS}; ip neighbour");
    lab.pull_plug(owner).unwrap();
    site.cluster.wait_owner(standby, "web", standby, SOON).unwrap();
    assert_eq!(lab.holders(site.address), [standby]);
    site.serves(standby);

    // Proves that the router answers when no node does.
    lab.pull_plug(standby).unwrap();
    let neighbours = lab.sh_ok(Endpoint::Client, &resolve).unwrap();
    let is_proxied = |line: &str| line.starts_with(SERVICE_ADDRESS) && line.contains(router.trim());
    assert!(neighbours.lines().any(is_proxied), "{router}{neighbours}");
}

#[test]
fn ipv6_address_stays_without_heartbeats_and_moves_after_a_cable_and_a_plug() {
    let site = Site::prepare(ADDRESS_V6);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    site.enable_ipv6();
    let (owner, standby) = site.start("Yes");

    site.filter(standby, "inet", "udp dport 5405 drop");
    site.stays_on(owner);
    site.reconnect(owner, |lab| {
        lab.sh_ok(Endpoint::Host(standby), "nft delete table inet test").map(|_| SystemTime::now())
    });

    lab.cut(owner, &[Nic::Ring0], CableFault::Silent).unwrap();
    site.serves(standby);
    // The other links carry the claim of the node that the client answers.
    wait_for("one holder", SOON, || (lab.holders(site.address) == [standby]).then_some(())).unwrap();
    site.reconnect(standby, lab::Lab::heal);

    lab.pull_plug(standby).unwrap();
    site.serves(owner);
}

#[test]
fn standby_on_an_isolated_port_says_so_and_takes_nothing_over() {
    let site = Site::prepare(SERVICE_ADDRESS);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    // The hosts reach each other only through a router, which answers ARP requests for them.
    lab.partition(&[&[1], &[2]], &[Nic::Ring0]).unwrap();
    let router = "cd /proc/sys/net/ipv4 && echo 1 | tee ip_forward conf/eth0/proxy_arp_pvlan && \
        echo 0 | tee conf/*/send_redirects neigh/eth0/proxy_delay";
    lab.sh_ok(Endpoint::Luci, router).unwrap();
    let (owner, standby) = site.start("No");
    shows(&site.cluster, standby, "clustat --survival", "ARP");

    // The owner is healthy, and a take-over would give the address two holders that cannot exchange claims.
    site.filter(standby, "inet", "udp dport 5405 drop");
    site.stays_on(owner);
    site.serves(owner);

    lab.pull_plug(owner).unwrap();
    std::thread::sleep(OBSERVED);
    assert_eq!(lab.holders(site.address), [0; 0]);
    sh(&site.cluster, standby, &format!("fence_ack_manual -O {}", host_name(owner)));
    site.serves(standby);
}

#[test]
fn hanging_owner_is_replaced_by_its_client_check_and_yields_when_it_resumes() {
    let site =
        Site::prepare_with(SERVICE_ADDRESS, |rm| rm.replace("</service>", "<clientcheck type=\"http\"/></service>"));
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");

    lab.freeze(owner).unwrap();
    site.serves(standby);
    assert_eq!(lab.holders(site.address), [1, 2]);
    // The kernel of the hanging host still answers ARP requests, so a new client may ask it first.
    lab.sh_ok(Endpoint::Client, "ip neighbour flush all").unwrap();
    site.serves(standby);
    shows(&site.cluster, standby, "clustat --problems", "is hung but still responds on the floating IP");
    site.reconnect(standby, |lab| lab.thaw(owner));
}

#[test]
fn hanging_holder_is_replaced_again_after_a_restart_of_rgmanager() {
    let site =
        Site::prepare_with(SERVICE_ADDRESS, |rm| rm.replace("</service>", "<clientcheck type=\"http\"/></service>"));
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    shows(&site.cluster, standby, "clustat --ready", "its client checks pass");
    lab.freeze(owner).unwrap();
    site.cluster.wait_owner(standby, "web", standby, SOON).unwrap();

    sh(&site.cluster, standby, "systemctl restart rgmanager");
    site.cluster.wait_owner(standby, "web", standby, SOON).unwrap();
    lab.sh_ok(Endpoint::Client, "ip neighbour flush all").unwrap();
    site.serves(standby);
    shows(&site.cluster, standby, "clustat --problems", "is hung but still responds on the floating IP");
}

/// rgmanager can remove the address for another holder between the agent's check and its removal.
#[test]
fn stop_succeeds_if_its_address_vanishes_under_the_agent() {
    let site = Site::prepare(SERVICE_ADDRESS);
    let _evidence = site.cluster.lab.evidence_on_panic();
    let (owner, _) = site.start("Yes");
    let twice = r#"#!/bin/sh\ncase \"\$*\" in *'addr del'*) /bin/ip \"\$@\"; touch /run/removed;; esac\nexec /bin/ip \"\$@\"\n"#;
    sh(&site.cluster, owner, &format!("printf \"{twice}\" >/usr/local/sbin/ip; chmod 755 /usr/local/sbin/ip"));
    sh(&site.cluster, owner, "clusvcadm -d web && test -e /run/removed");
    assert!(site.cluster.lab.holders(site.address).is_empty());
    sh(&site.cluster, owner, &format!("clusvcadm -e web -m {}", host_name(owner)));
    site.serves(owner);
}

#[test]
fn rebooting_switch_does_not_stop_the_server() {
    let site = Site::prepare(SERVICE_ADDRESS);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");
    let server = || sh(&site.cluster, owner, "systemctl show -p InvocationID nginx");
    let before = server();

    for host in [standby, owner] {
        lab.cut(host, &[Nic::Ring0], CableFault::Carrier).unwrap();
    }
    site.stays_on(owner);
    site.reconnect(owner, lab::Lab::heal);
    assert_eq!(server(), before);
}

/// The other links still carry claims, and both hosts have a carrier. Only the gateway shows whose port is dead.
#[test]
fn service_ends_up_on_the_switch_port_that_reaches_the_gateway() {
    let gateway = Endpoint::Client.address();
    let target = format!(
        "<connectivity interval=\"1\" lost_after=\"3\"><target name=\"gateway\" address=\"{gateway}\"/></connectivity>"
    );
    let site = Site::prepare_with(SERVICE_ADDRESS, |rm| target + &rm);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    let (owner, standby) = site.start("Yes");

    let server = || sh(&site.cluster, owner, "systemctl show -p InvocationID nginx");
    let before = server();
    lab.cut(standby, &[Nic::Ring0], CableFault::Silent).unwrap();
    shows(&site.cluster, standby, "journalctl -u rgmanager", "cannot reach the connectivity target gateway");
    wait_for("one holder", SOON, || (lab.holders(site.address) == [owner]).then_some(())).unwrap();
    site.serves(owner);
    site.reconnect(owner, lab::Lab::heal);
    assert_eq!(server(), before);

    lab.cut(owner, &[Nic::Ring0], CableFault::Silent).unwrap();
    site.serves(standby);
    site.reconnect(standby, lab::Lab::heal);
}

#[test]
fn removed_node_gives_the_address_up_when_the_cluster_starts_its_service() {
    let site = Site::prepare(SERVICE_ADDRESS);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    site.start("Yes");
    // Its ricci would find out that the node is deleted.
    sh(&site.cluster, 1, "systemctl disable --now ricci");
    site.lose_first_host();
    sh(&site.cluster, 2, "ccs --rmnode node1");
    sh(&site.cluster, 2, "ccs --setservice web require_fencing=1");
    site.boot_first_host_alone();

    sh(&site.cluster, 2, "clusvcadm -e web");
    wait_for("one holder", SOON, || (lab.holders(site.address) == [2]).then_some(())).unwrap();
    shows(&site.cluster, 1, "systemctl is-active nginx", "inactive");
    site.serves(2);
    let watch = lab.watch_address(site.address);
    std::thread::sleep(OBSERVED);
    let spans = watch.finish().unwrap();
    assert!(matches!(&spans[..], [span] if span.host == 2), "{spans:?}");
}

#[test]
fn clients_return_when_a_node_joins_that_ran_a_deleted_service() {
    let site = Site::prepare(SERVICE_ADDRESS);
    let lab = &site.cluster.lab;
    let _evidence = lab.evidence_on_panic();
    site.start("Yes");
    site.lose_first_host();
    let replace = "ccs --getconf | sed 's/name=\"web\" require_fencing=\"0\"/name=\"site\"/' >/root/new.conf";
    shows(&site.cluster, 2, &format!("{replace} && ccs --apply /root/new.conf"), "while node1 is offline");
    // The cluster cannot refuse the file with which it forms.
    let install = "ccs -f /root/new.conf --incversion && cp /root/new.conf /etc/cluster/cluster.conf";
    sh(&site.cluster, 2, &format!("{install} && systemctl reload rgmanager"));
    shows(
        &site.cluster,
        2,
        "clustat | grep -q service:site && fence_ack_manual -O node1 && echo confirmed",
        "confirmed",
    );
    site.cluster.wait_owner(2, "site", 2, SOON).unwrap();
    lab.partition(&[&[1], &[2]], &[Nic::Ring0, Nic::Ring1]).unwrap();
    site.boot_first_host_alone();

    // The client sends nothing, so only an announcement can change its entry.
    let hardware = lab.sh_ok(Endpoint::Host(2), "ip -br link show eth0 | awk '{ print $3 }'").unwrap();
    let entry = format!("ip neighbour show to {SERVICE_ADDRESS} | grep {}", hardware.trim());
    assert!(lab.sh_ok(Endpoint::Client, &entry).is_err());
    lab.heal().unwrap();
    wait_for("the client to know node2", SOON, || lab.sh_ok(Endpoint::Client, &entry).ok()).unwrap();
    wait_for("one holder", SOON, || (lab.holders(site.address) == [2]).then_some(())).unwrap();
    site.serves(2);
}
