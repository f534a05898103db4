//! The list of nodes.

use askama::Template;
use backend::language::{self, filters};
use backend::repo::accounts::users::Role;
use backend::repo::nodes::Node;
use backend::url::part;
use management::health::Problem;
use model::ids::{NodeName, ServiceName};

use super::row::{Breakpoint, Button, Buttons, Cell, Link, Row};
use super::sources::Sources;
use super::{List, ListDescription};
use crate::Shell;
use crate::layout::header::HeadPanel;
use crate::layout::sidebar::is_failure_of_nodes;
use crate::nodes::connectivity::ConnectivityPanel;
use crate::nodes::pages::{NodeLine, line};
use crate::nodes::usage::UsagePanel;

const SUBJECT: ListDescription = ListDescription {
    tab: "nodes",
    icon: "node",
    none: "No nodes yet.",
    purpose: "A node is a machine that runs the services of the cluster.",
    first_step: ("add-node", "Add node"),
};

#[derive(Debug, Template)]
#[template(path = "nodes/list.html")]
pub struct NodesPage {
    pub voter: Option<String>,
    pub shell: Shell,
    pub head: HeadPanel,
    pub list: List,
    pub connectivity: ConnectivityPanel,
    pub usage: UsagePanel,
}

/// The stored nodes, and those of the cluster that luci does not manage.
pub fn list(sources: &Sources<'_>, stored: &[Node]) -> List {
    let reported = sources.snapshot.status.iter().flat_map(|status| &status.nodes);
    let others = reported.filter(|node| stored.iter().all(|known| known.name != node.name));
    let all = stored.iter().map(|node| (&node.name, Some(node))).chain(others.map(|node| (&node.name, None)));
    List::new(&SUBJECT, sources, all.map(|(name, stored)| row(sources, name, stored)))
}

fn row(sources: &Sources<'_>, name: &NodeName, stored: Option<&Node>) -> Row {
    let line = line(name.clone(), stored, sources.snapshot, sources.applied.as_deref());
    let names_it = |problem: &&Problem| is_failure_of_nodes(problem) && problem.nodes.contains(name);
    let problem = sources.health.problems.iter().find(names_it);
    let services = Vec::from_iter(line.services.iter().map(|service| ServiceName::parse(service)));
    let domains = sources.conf.iter().flat_map(|conf| &conf.domains);
    let domains = domains.filter(|domain| domain.nodes.iter().any(|(node, _)| node == name));
    let mut ricci = Cell::new("Ricci", Breakpoint::Laptop, None);
    ricci.badge = Some(line.ricci);
    ricci.note = line.ricci_note.clone();
    let mut row = Row {
        kind: if stored.is_some() { line.address.clone() } else { language::plain(&line.address) },
        selection: (line.paired && sources.who.may(Role::Operator)).then(|| ("node", line.name.clone())),
        note: problem.filter(|_| !line.fencing).map_or(&line.note, |problem| &problem.summary).clone(),
        is_affected: problem.is_some(),
        cells: vec![
            Cell::new("Services", Breakpoint::Phone, sources.service_items(&services)),
            Cell::new("Failover domains", Breakpoint::Laptop, domains.map(|domain| sources.domain(&domain.name))),
            ricci,
            Cell::text("Node ID", Breakpoint::Desktop, &line.id),
            Cell::text("Votes", Breakpoint::Desktop, &line.votes),
            Cell::text("Version", Breakpoint::Desktop, &line.conf_version),
        ],
        ..Row::new(format!("node-{name}"), &line.name, sources.path("nodes", &line.name), sources.node_state(name))
    };
    if sources.who.may(Role::Operator) {
        add_orders(sources, &line, &mut row);
    }
    if line.can_standby {
        let path = format!("{}/what-if?lost={}", sources.root, part(&line.name));
        row.links.push(Link { marker: "if-lost", title: "What if it fails?", path });
    }
    sources.finish_menu(&mut row, "#settings");
    row
}

fn add_orders(sources: &Sources<'_>, line: &NodeLine, row: &mut Row) {
    if line.paired && line.can_join {
        row.buttons = Some(Buttons {
            action: format!("{}/join", row.path),
            hidden: vec![("csrf", sources.who.csrf().to_owned())],
            all: vec![Button { ask: "join", title: "Join cluster", confirms: false, obstacle: None }],
        });
    }
    for (is_offered, order, title) in [
        (line.fencing, "acknowledge-fence", "Confirm node is off…"),
        (sources.is_administrator() && !(line.paired && line.can_reboot), "pair", "Pair…"),
        (line.standby, "unstandby", "End standby…"),
        (line.can_standby && !line.standby, "standby", "Standby…"),
        (line.paired && line.can_reboot, "reboot", "Reboot…"),
        (line.paired && line.can_leave, "leave", "Leave cluster…"),
        (!line.fencing && sources.snapshot.live().is_some(), "fence", "Fence…"),
    ] {
        if is_offered {
            row.link(order, title, &format!("/{order}"));
        }
    }
}
