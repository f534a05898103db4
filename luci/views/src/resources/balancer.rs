//! The kernel state of a load balancer's real servers, as fragments of their settings table, and the results of
//! on-demand checks.

use std::collections::BTreeMap;

use askama::Template;
use backend::app::resources::balancers::{BalancerReport, NodeTest};
use backend::language::filters;
use management::setup::balancer::{
    BalancerState, LiveServer, NetworkFacts, RealServerState, Requirement, RequirementState, TestedServer, checklist,
};
use model::conf::services::ldirectord::VirtualService;

use super::ResourcePage;
use crate::components::badge::{Badge, Kind, UNKNOWN};
use crate::components::fields::Field;

/// Where the load balancer runs, and virtual services without a server.
#[derive(Debug, Template)]
#[template(path = "resources/balancer.html")]
pub struct BalancerPart {
    pub running: BalancerReport,
    pub on_fallback: Vec<String>,
}

/// The state of the servers in one line of the configuration.
#[derive(Debug, Template)]
#[template(path = "resources/live_server.html")]
pub struct ServerPart {
    pub id: String,
    /// An address range has several entries.
    pub servers: Vec<(Badge, LiveServer)>,
}

/// All parts of a load balancer.
#[derive(Debug)]
pub struct BalancerView {
    pub summary: BalancerPart,
    live: BalancerState,
}

impl BalancerView {
    pub fn new(running: BalancerReport, config: &str) -> Self {
        let live = running.live(config).unwrap_or_default();
        Self { summary: BalancerPart { running, on_fallback: live.on_fallback.clone() }, live }
    }

    /// The part for a line of the configuration.
    pub fn server(&self, line: &u32) -> ServerPart {
        let servers = self.live.servers.iter().filter(|server| server.line == *line);
        let servers = servers.map(|server| (badge(server.in_use), server.clone())).collect();
        ServerPart { id: format!("server-{line}"), servers }
    }

    /// Lines with servers.
    pub fn lines(&self) -> Vec<u32> {
        let mut lines: Vec<u32> = self.live.servers.iter().map(|server| server.line).collect();
        lines.dedup();
        lines
    }
}

/// The real servers on the page of their service.
#[derive(Debug, Template)]
#[template(path = "resources/balancer_card.html")]
pub struct BalancerCard {
    /// The name of the resource.
    pub name: String,
    pub now: BalancerView,
    pub services: Vec<VirtualService>,
}

/// The forwarding methods with their titles.
const METHODS: [(&str, &str); 3] =
    [("masq", "NAT (masq)"), ("gate", "Direct routing (gate)"), ("ipip", "Tunnel (ipip)")];

/// The schedulers that the form offers; the file can name any other.
pub const SCHEDULERS: [(&str, &str); 3] = [
    ("wlc", "the least busy server"),
    ("wrr", "each server in turn"),
    ("sh", "always the same server for a given client"),
];

/// The parts of a resource's form that only a load balancer has.
#[derive(Debug)]
pub struct BalancerForm {
    /// The field with the text of `ldirectord.cf`; empty for other resources.
    pub file: Vec<Field>,
    /// The sent values, by the names of their fields after `lb-`.
    entered: BTreeMap<String, String>,
}

impl BalancerForm {
    pub fn new(file: Vec<Field>, entered: BTreeMap<String, String>) -> Self {
        Self { file, entered }
    }

    pub fn of(&self, name: &str) -> &str {
        self.entered.get(name).map_or("", String::as_str)
    }

    /// The new servers of the virtual service in this line.
    pub fn added(&self, line: &u32) -> &str {
        self.of(&format!("add-{line}"))
    }

    pub fn removes(&self, line: &u32) -> bool {
        self.entered.contains_key(&format!("remove-{line}"))
    }

    pub fn has_file(&self) -> bool {
        self.file.iter().any(|field| !field.value.is_empty())
    }

    pub fn methods(&self) -> Vec<(&'static str, &'static str, bool)> {
        METHODS.map(|(name, title)| (name, title, name == self.of("method"))).into()
    }

    pub fn schedulers(&self) -> Vec<(&'static str, &'static str, bool)> {
        SCHEDULERS.map(|(name, title)| (name, title, name == self.of("scheduler"))).into()
    }
}

/// Results of on-demand checks: a row for each real server, a column for each node.
#[derive(Debug)]
pub struct TestPanel {
    pub nodes: Vec<String>,
    pub rows: Vec<TestRow>,
    /// Nodes without results, and why.
    pub problems: Vec<(String, String)>,
    network: NetworkFacts,
}

#[derive(Debug)]
pub struct TestRow {
    pub service: String,
    pub address: String,
    /// Result and reason.
    pub cells: Vec<(Badge, String)>,
}

impl TestPanel {
    pub fn new(tests: Vec<NodeTest>, network: NetworkFacts) -> Self {
        let mut panel = Self { nodes: Vec::new(), rows: Vec::new(), problems: Vec::new(), network };
        for test in tests {
            let servers = match test.servers {
                Ok(servers) => servers,
                Err(problem) => {
                    panel.problems.push((test.node.to_string(), problem));
                    continue;
                }
            };
            panel.nodes.push(test.node.to_string());
            // All nodes check the same configuration, so the servers are the same.
            for (index, TestedServer { service, address, responds, reason }) in servers.into_iter().enumerate() {
                let badge = match responds {
                    Some(true) => Badge { kind: Kind::Ok, word: "responds" },
                    Some(false) => Badge { kind: Kind::Bad, word: "not responding" },
                    None => Badge { kind: Kind::Unknown, word: "not checked" },
                };
                if panel.rows.len() == index {
                    panel.rows.push(TestRow { service, address, cells: Vec::new() });
                }
                panel.rows[index].cells.push((badge, reason));
            }
        }
        panel
    }
}

impl ResourcePage {
    /// The network requirements under the title of each forwarding method.
    pub(super) fn checklist(&self) -> Vec<(&'static str, Vec<(Badge, Requirement)>)> {
        let all = checklist(&self.services, self.tests.as_ref().map(|tests| &tests.network));
        let sections = METHODS.into_iter().map(|(method, title)| {
            let items = all.iter().filter(|item| item.method == method);
            (title, items.map(|item| (requirement_badge(item.state), item.clone())).collect::<Vec<_>>())
        });
        sections.filter(|(_, items)| !items.is_empty()).collect()
    }
}

fn requirement_badge(state: RequirementState) -> Badge {
    match state {
        RequirementState::Passed => Badge { kind: Kind::Ok, word: "passed" },
        RequirementState::Failed => Badge { kind: Kind::Bad, word: "failed" },
        RequirementState::Untested => Badge { kind: Kind::Unknown, word: "not checked" },
        RequirementState::Manual => Badge { kind: Kind::Off, word: "check manually" },
    }
}

fn badge(state: RealServerState) -> Badge {
    let (kind, word) = match state {
        RealServerState::InUse => (Kind::Ok, "in use"),
        RealServerState::Draining => (Kind::Off, "draining"),
        RealServerState::NotResponding => (Kind::Bad, "not responding"),
        RealServerState::OutOfUse => (Kind::Off, "out of use"),
        RealServerState::Changing => (Kind::Busy, "not applied yet"),
        RealServerState::Unknown => return UNKNOWN,
    };
    Badge { kind, word }
}
