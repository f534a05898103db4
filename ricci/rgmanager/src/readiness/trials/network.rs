//! Whether clients would reach the service on a standby: its link, its ports, and its firewall.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use futures_util::future::join_all;
use machine::{cgroup, links, netlink};
use model::agents::footprint::{FootprintItem, things};
use model::agents::servers::unit_of;
use model::conf::services::start_order::start_order;
use model::sentence;
use model::status::CheckCode;
use rustix::net::{RecvFlags, recv};
use tokio::net::TcpSocket;

use super::outcome::{ServiceNeeds, TrialCheck, TrialOutcome, blocked};
use super::{Role, Trial, run};
use crate::resources::output::ports;
use crate::resources::units::ServerRecord;

/// The kernel sends a connection request three times in this time.
const CONNECT_WAIT: Duration = Duration::from_secs(4);
const SOCKETS_MAX: usize = 32;
/// From here on, the kernel gives ports to clients. Their UDP sockets look like those of servers.
const EPHEMERAL: u16 = 32768;

/// A node without a firewall resets a connection to an unused port at once. A firewall that rejects it sends ICMP, which
/// gives the same error, but Linux keeps that packet in the error queue of an IPv4 socket.
async fn is_filtered(address: IpAddr, port: u16) -> std::io::Result<bool> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    let errors = socket.as_fd().try_clone_to_owned()?;
    let Ok(result) = tokio::time::timeout(CONNECT_WAIT, socket.connect((address, port).into())).await else {
        return Ok(true);
    };
    Ok(result.is_err_and(|error| {
        matches!(error.kind(), ErrorKind::HostUnreachable | ErrorKind::PermissionDenied)
            || recv(&errors, &mut [0_u8], RecvFlags::ERRQUEUE | RecvFlags::DONTWAIT).is_ok()
    }))
}

async fn filtered(address: IpAddr, ports: &[u16]) -> Vec<u16> {
    let results = join_all(ports.iter().map(|port| is_filtered(address, *port))).await;
    ports.iter().zip(results).filter(|(_, result)| matches!(result, Ok(true))).map(|(port, _)| *port).collect()
}

/// If the owner blocks a port at its own address too, the firewalls admit clients only at that of the service.
async fn firewall(needs: &ServiceNeeds) -> Vec<TrialCheck> {
    let Some((me, ports, owner)) = &needs.blocked else { return Vec::new() };
    let of_owner = match owner {
        Some(address) => filtered(*address, ports).await,
        None => Vec::new(),
    };
    let unknown =
        |port| sentence!("the firewall for port {port}, because its rules need the address of the service", port);
    let judge = |&port: &u16| match of_owner.contains(&port) {
        true => TrialCheck::skipped(CheckCode::Firewall, unknown(port)),
        false => blocked(me, port),
    };
    ports.iter().map(judge).collect()
}

/// The sockets of one protocol in the lines of `ss`.
fn sockets(lines: &[&str], protocol: &str) -> Vec<ports::Socket> {
    let lines = lines.iter().filter(|line| line.starts_with(protocol));
    let all = BTreeSet::from_iter(lines.filter_map(|line| ports::socket(line.split_whitespace().nth(4)?)));
    all.into_iter().filter(|(_, port)| protocol == "tcp" || *port < EPHEMERAL).take(SOCKETS_MAX).collect()
}

impl Trial {
    pub(super) async fn network(&self, outcome: &mut TrialOutcome) {
        self.links(outcome);
        if matches!(&self.role, Role::Standby(needs) if needs.tcp.is_empty() && needs.udp.is_empty()) {
            return;
        }
        let listed = run("ss", &["--no-header", "--listening", "--numeric", "--processes", "--tcp", "--udp"]).await;
        let listed = listed.map(|ended| ended.stdout).unwrap_or_default();
        let marks = self.process_marks();
        let (own, others): (Vec<&str>, Vec<&str>) =
            listed.lines().partition(|line| marks.iter().any(|mark| line.contains(mark)));
        match &self.role {
            Role::Standby(needs) => {
                for (protocol, sockets) in [("tcp", &needs.tcp), ("udp", &needs.udp)] {
                    let others =
                        Vec::from_iter(others.iter().copied().filter(|it| it.starts_with(protocol))).join("\n");
                    let taken = sockets.iter().filter_map(|socket| ports::holders(&others, *socket));
                    outcome.add(taken.map(|text| TrialCheck::new(CheckCode::Port, text)));
                }
                outcome.add(firewall(needs).await);
                outcome.add(self.foreign_listener(needs));
            }
            Role::Owner(standbys) => {
                outcome.needs.tcp = sockets(&own, "tcp");
                outcome.needs.udp = sockets(&own, "udp");
                // Programs can share a UDP port, as for multicast DNS.
                let shared = sockets(&others, "udp");
                outcome.needs.udp.retain(|(_, port)| shared.iter().all(|(_, other)| other != port));
                // Only a client check shows that a port is meant to be open for other nodes.
                let mut ports: BTreeSet<u16> = self.service.checks.iter().filter_map(|check| check.port).collect();
                ports.retain(|port| outcome.needs.tcp.iter().any(|(_, own)| own == port));
                let ports = Vec::from_iter(ports);
                for (node, address) in standbys {
                    outcome
                        .filtered
                        .extend(filtered(*address, &ports).await.into_iter().map(|port| (node.clone(), port)));
                }
            }
        }
    }

    pub(super) fn is_of_a_service(&self, address: IpAddr) -> bool {
        self.conf
            .services
            .iter()
            .flat_map(start_order)
            .flat_map(things)
            .any(|thing| thing == FootprintItem::Address(address))
    }

    /// The tests of servers bind no address, so they accept one that only the owner has.
    fn foreign_listener(&self, needs: &ServiceNeeds) -> Option<TrialCheck> {
        let own = netlink::addresses().unwrap_or_default();
        let address = needs.tcp.iter().filter_map(|(address, _)| *address).find(|address| {
            let is_here = address.is_loopback() || own.iter().any(|it| it.address == *address);
            !is_here && !self.is_of_a_service(*address)
        })?;
        let text = sentence!("where it would listen, because it now uses {address}, which only the owner has", address);
        Some(TrialCheck::skipped(CheckCode::Port, text))
    }

    fn links(&self, outcome: &mut TrialOutcome) {
        let own = netlink::addresses().unwrap_or_default();
        for thing in start_order(&self.service).into_iter().flat_map(things) {
            let FootprintItem::Address(address) = thing else { continue };
            let near = own.iter().find(|it| it.address != address && !it.is_secondary && it.is_in_subnet(address));
            outcome.address = outcome.address.or(near.map(|it| it.address));
            if near.is_none() || !links::serve(&[address]).unwrap_or(true) {
                let text = sentence!("no working interface is in the network of {address}", address);
                outcome.add([TrialCheck::new(CheckCode::Condition, text)]);
            }
        }
    }

    /// How `ss` names the processes of the service on this node.
    fn process_marks(&self) -> Vec<String> {
        let mut marks = Vec::new();
        for resource in start_order(&self.service) {
            let own = self.cgroups.iter().map(|cgroups| cgroups.of_resource(self.service.instance(), &resource.name));
            let record =
                unit_of(resource).map(|unit| ServerRecord::load(&self.places.servers, &unit)).unwrap_or_default();
            let processes = own.chain(record.cgroups).flat_map(|group| cgroup::processes(&group));
            marks.extend(processes.map(|pid| format!(",pid={pid},")));
        }
        marks
    }
}
