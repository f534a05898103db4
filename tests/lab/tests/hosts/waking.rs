//! After a failure, the next owner of an address wakes the clients that wait on its connections: over IPv6, on the
//! nodes themselves, and behind firewalls.

use std::time::Duration;

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::kept_clients::WAITING_PORT;
use lab::{BackgroundCommand, Endpoint, Lab, LabOptions, archives, wait_for};

use crate::support::SOON;

pub(crate) const IPV6_ADDRESS: &str = "fd00:77::100";

/// Ten times the age from which a connection must be woken, for loaded machines.
pub(crate) const REPORTED_AFTER: Duration = Duration::from_secs(1);

const INSTALL_LIMIT: Duration = Duration::from_secs(300);

/// As strict as ufw, for the client, which has no system of its own.
const CLIENT_FIREWALL: &str = "nft 'table inet client { chain input { type filter hook input priority 0; policy drop; \
    ct state invalid drop; ct state established,related accept; meta l4proto ipv6-icmp accept; }; }'";

/// A client that has connected, and waits for a response without sending anything.
pub(crate) struct WaitingClient {
    name: String,
    process: BackgroundCommand,
}

impl WaitingClient {
    pub(crate) fn connect(lab: &Lab, from: Endpoint, address: &str) -> Result<Self> {
        let log = tempfile::NamedTempFile::new()?;
        let script = format!("exec 3<>/dev/tcp/{address}/{WAITING_PORT} && echo connected && exec cat <&3");
        let process = lab.spawn(from, &["bash", "-c", &script], log.path())?;
        let name = format!("the connection from {from:?} to {address}");
        wait_for(&name, SOON, || std::fs::read_to_string(log.path()).ok()?.starts_with("connected").then_some(()))?;
        Ok(Self { name, process })
    }

    pub(crate) fn ensure_waiting(&mut self) -> Result<()> {
        ensure!(self.process.is_running(), "{} has ended too early", self.name);
        Ok(())
    }

    pub(crate) fn wait_ended(&mut self) -> Result<()> {
        wait_for(&format!("the end of {}", self.name), SOON, || (!self.process.is_running()).then_some(()))
    }
}

pub(crate) fn add_ipv6(lab: &Lab, hosts: &[usize]) -> Result<()> {
    let places = hosts.iter().map(|host| (Endpoint::Host(*host), 10 + host)).chain([(Endpoint::Client, 200)]);
    for (place, number) in places {
        lab.sh_ok(place, &format!("ip address replace fd00:77::{number}/64 dev eth0 nodad"))?;
    }
    Ok(())
}

/// `firewall` closes every node except for the cluster and the server, and returns when it is in force.
fn clients_are_woken_behind(package: &str, firewall: &str) -> Result<()> {
    let rm = format!(
        "<service name=\"web\" autostart=\"0\"><ip address=\"{SERVICE_ADDRESS}/24\"/><ip address=\"{IPV6_ADDRESS}/64\"/>\
         </service>"
    );
    let hosts = LabOptions::hosts(3).with_waiting_server().with_archives(&[package])?;
    let cluster = Cluster::boot_named(ClusterOptions { rm, token_ms: 10_000, ..ClusterOptions::web(3) }, |_| hosts)?;
    let lab = &cluster.lab;
    cluster.wait_members(1, &[1, 2, 3], SOON)?;
    add_ipv6(lab, &[1, 2, 3])?;
    lab.sh_ok(Endpoint::Client, CLIENT_FIREWALL)?;
    let install = archives::install_line(&[package]);
    for host in 1..=3 {
        let installed = lab.exec_within(INSTALL_LIMIT, Endpoint::Host(host), &["sh", "-c", &install])?;
        ensure!(installed.code == 0, "{package} was not installed: {installed:?}");
        lab.sh_ok(Endpoint::Host(host), firewall)?;
    }
    lab.sh_ok(Endpoint::Host(1), "clusvcadm -e web -m node1")?;
    let mut clients = Vec::new();
    for from in [Endpoint::Client, Endpoint::Host(2), Endpoint::Host(3)] {
        for address in [SERVICE_ADDRESS, IPV6_ADDRESS] {
            clients.push(WaitingClient::connect(lab, from, address)?);
        }
    }
    std::thread::sleep(REPORTED_AFTER);
    clients.iter_mut().try_for_each(WaitingClient::ensure_waiting)?;

    lab.power_off(1)?;
    cluster.wait_owner(2, "web", 2, SOON)?;
    clients.iter_mut().try_for_each(WaitingClient::wait_ended).map_err(|error| error.context(cluster.log(2)))
}

#[test]
fn clients_are_woken_behind_ufw() -> Result<()> {
    clients_are_woken_behind(
        "ufw",
        &format!("ufw allow 5405/udp && ufw allow {WAITING_PORT}/tcp && ufw --force enable"),
    )
}

#[test]
fn clients_are_woken_behind_firewalld() -> Result<()> {
    let ports = format!("--add-port=5405/udp --add-port={WAITING_PORT}/tcp");
    // The installation was not allowed to reload the bus, which must know the policy of firewalld.
    let start = format!(
        "systemctl reload dbus && firewall-offline-cmd {ports} && systemctl start firewalld && firewall-cmd --state"
    );
    clients_are_woken_behind("firewalld", &start)
}
