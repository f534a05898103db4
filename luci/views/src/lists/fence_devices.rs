//! The list of fence devices.

use askama::Template;
use backend::app::fencing::fence_tests::{MethodStanding, MethodTestStatus};
use backend::language::{self, filters};
use backend::repo::accounts::users::Role;
use model::conf::types::{Conf, FenceDevice, Node};
use model::ids::NodeName;

use super::row::{Breakpoint, Cell, Item, Link, Row};
use super::sources::{Sources, UNUSED};
use super::{List, ListDescription};
use crate::Shell;
use crate::components::badge::{Badge, Kind};
use crate::fencing::fence_devices::agents::agent_title;
use crate::fencing::fence_tests::{StandingsPanel, standing_badge};
use crate::layout::header::HeadPanel;
use crate::layout::sidebar::failing_devices;
use crate::resources::state::NOT_APPLIED;

const SUBJECT: ListDescription = ListDescription {
    tab: "fence-devices",
    icon: "power",
    none: "No fence devices yet.",
    purpose: "A fence device powers off a failed node, so that its services can start on another node.",
    first_step: ("set-up-fencing", "Set up fencing"),
};

#[derive(Debug, Template)]
#[template(path = "fencing/devices.html")]
pub struct FenceDevicesPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub list: List,
    /// Nodes without a fence method.
    pub unprotected: Vec<String>,
    pub needs_fencing: bool,
    /// Number of plain-text passwords in cluster.conf.
    pub plain: usize,
    /// All fence methods and their test status.
    pub standings: StandingsPanel,
    /// Nodes and the passwords missing on them.
    pub lacking: Vec<(String, String)>,
}

/// Nodes whose fence methods use a device.
pub fn device_users(conf: &Conf, device: &str) -> Vec<String> {
    let uses = |node: &&Node| {
        node.methods.iter().flat_map(|method| &method.devices).chain(&node.unfence).any(|used| used.device == device)
    };
    conf.nodes.iter().filter(uses).map(|node| node.name.to_string()).collect()
}

pub fn list(sources: &Sources<'_>, standings: &[MethodStanding]) -> List {
    let devices = sources.conf.iter().flat_map(|conf| &conf.fence_devices);
    List::new(&SUBJECT, sources, devices.map(|device| row(sources, device, standings)))
}

fn row(sources: &Sources<'_>, device: &FenceDevice, standings: &[MethodStanding]) -> Row {
    let name = device.name.as_str();
    let users = Vec::from_iter(sources.conf.iter().flat_map(|conf| device_users(conf, name)).map(NodeName));
    let methods = standings.iter().filter(|method| method.devices.contains(&device.name));
    let weakest = methods.min_by_key(|method| std::cmp::Reverse(standing_badge(method.standing).kind));
    // An earlier proof says nothing about a device that fails now, even if that risk is accepted.
    let mut problems = sources.health.problems.iter().chain(&sources.health.accepted);
    let problem = problems.find(|problem| failing_devices(problem).any(|failing| failing == name));
    let state = match problem {
        Some(_) => Badge { kind: Kind::Bad, word: "failed" },
        None if !sources.is_applied(|conf| conf.fence_devices.iter().any(|it| it.name == name)) => NOT_APPLIED,
        None if users.is_empty() => UNUSED,
        None => standing_badge(weakest.map_or(MethodTestStatus::Untried, |method| method.standing)),
    };
    let address = device.attributes.iter().find(|(key, _)| matches!(key.as_str(), "ipaddr" | "ip"));
    let cause = problem.map(|problem| problem.agent.as_ref().map_or(&problem.summary, |agent| &agent.meaning));
    let mut row = Row {
        kind: language::plain_told(&agent_title(&device.agent)),
        note: cause.cloned().unwrap_or_default(),
        cells: vec![
            Cell::new("Used by", Breakpoint::Phone, users.iter().map(|node| sources.node(node))),
            Cell::new("Hostname", Breakpoint::Laptop, address.map(|(_, address)| Item::text(address))),
            Cell::text("Agent", Breakpoint::Laptop, &device.agent),
        ],
        ..Row::new(format!("fence-device-{name}"), name, sources.path(SUBJECT.tab, name), state)
    };
    if let Some(method) = weakest.filter(|_| sources.who.may(Role::Operator)) {
        let path = format!("{}/fence-test", sources.path("nodes", method.node.as_str()));
        row.links.push(Link { marker: "test", title: "Test fencing…", path });
    }
    sources.finish_menu(&mut row, "");
    row
}
