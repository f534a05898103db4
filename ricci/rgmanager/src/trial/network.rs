//! Whether clients would reach the service on a standby: its link, its ports, and its firewall.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use shared::agents::footprint::{Thing, things};
use shared::agents::mapping::{self, Runner};
use shared::sentence;
use shared::tree::start_order;
use tokio::net::TcpStream;

use super::{Outcome, Role, Trial, Weight, run};
use crate::{links, netlink, ports};

/// The kernel sends a connection request three times in this time.
const CONNECT_WAIT: Duration = Duration::from_secs(4);
const SOCKETS_MAX: usize = 32;

/// A node without a firewall refuses a connection to an unused port at once.
async fn is_filtered(address: IpAddr, port: u16) -> bool {
    let result = tokio::time::timeout(CONNECT_WAIT, TcpStream::connect((address, port))).await;
    result.map_or(true, |result| result.is_err_and(|error| error.kind() == ErrorKind::HostUnreachable))
}

impl Trial {
    pub(super) async fn network(&self, outcome: &mut Outcome) {
        self.links(outcome);
        if self.role == Role::Standby(Vec::new()) {
            return;
        }
        let listed = run("ss", &["--no-header", "--listening", "--numeric", "--processes", "--tcp", "--udp"]).await;
        let (listed, marks) = (listed.map(|ended| ended.stdout).unwrap_or_default(), self.process_marks());
        let lines = listed.lines().filter(|line| line.starts_with("tcp"));
        let (own, others): (Vec<&str>, Vec<&str>) =
            lines.partition(|line| marks.iter().any(|mark| line.contains(mark)));
        match &self.role {
            Role::Standby(sockets) => {
                let others = others.join("\n");
                let taken = sockets.iter().find_map(|socket| ports::holders(&others, *socket));
                outcome.findings.extend(taken.map(|text| (Weight::Likely, text.into())));
            }
            Role::Owner(standbys) => {
                outcome.sockets =
                    own.iter().filter_map(|line| ports::socket(line.split_whitespace().nth(4)?)).collect();
                outcome.sockets.sort_unstable();
                outcome.sockets.dedup();
                outcome.sockets.truncate(SOCKETS_MAX);
                // Only a client check shows that a port is meant to be open for other nodes.
                let mut checked = self.service.checks.iter().filter_map(|check| check.port);
                let Some(port) = checked.find(|port| outcome.sockets.iter().any(|it| it.1 == *port)) else { return };
                for (node, address) in standbys {
                    outcome.filtered.extend(is_filtered(*address, port).await.then(|| (node.clone(), port)));
                }
            }
        }
    }

    fn links(&self, outcome: &mut Outcome) {
        let Ok(own) = netlink::addresses() else { return };
        for thing in start_order(&self.service).into_iter().flat_map(things) {
            let Thing::Address(address) = thing else { continue };
            let near = own.iter().find(|it| it.address != address && !it.is_secondary && it.is_in_subnet(address));
            outcome.address = outcome.address.or(near.map(|it| it.address));
            if near.is_none() || !links::serve(&[address]).unwrap_or(true) {
                let text = sentence!("no working interface is in the network of {address}", address);
                outcome.findings.push((Weight::Difference, text.into()));
            }
        }
    }

    /// How `ss` names the processes of the service on this node.
    fn process_marks(&self) -> Vec<String> {
        let Some(cgroups) = &self.cgroups else { return Vec::new() };
        let mut marks = Vec::new();
        for resource in start_order(&self.service) {
            let group = match mapping::map(resource).map(|mapped| mapped.runner) {
                Ok(Runner::Systemd { unit }) => cgroups.of_unit(&unit),
                _ => cgroups.of_resource(self.service.instance(), &resource.name),
            };
            let processes = std::fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
            marks.extend(processes.lines().map(|pid| format!(",pid={pid},")));
        }
        marks
    }
}
