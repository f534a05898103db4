//! The sidebar: the pages of the current cluster and of the console, with counts, and the other clusters.

use std::collections::BTreeSet;

use backend::language::filters;
use backend::watcher::Snapshot;
use management::health::{Problem, ProblemKind, Remedy};

use super::header::health_badge;
use crate::components::badge::{self, Badge};

/// The menu: clusters with their states, and the number of open tasks.
#[derive(Debug, Clone, Default, askama::Template)]
#[template(path = "layout/side.html")]
pub struct SidePanel {
    pub clusters: Vec<NavCluster>,
    /// The current cluster.
    pub here: Option<String>,
    /// The active menu entry.
    pub tab: String,
    pub open_tasks: usize,
    /// Whether the user can manage accounts.
    pub manages: bool,
    /// Whether the user can read the logs of the current cluster.
    pub reads_logs: bool,
    /// Whether no cluster exists yet.
    pub closed: bool,
}

/// A cluster in the menu.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NavCluster {
    pub name: String,
    pub badge: Badge,
    /// Tab, number of objects, and number of objects with a problem.
    counts: Vec<(&'static str, usize, usize)>,
}

impl NavCluster {
    pub fn new(name: String, snapshot: Option<&Snapshot>) -> Self {
        let Some(snapshot) = snapshot else { return Self { name, badge: badge::UNKNOWN, counts: Vec::new() } };
        let health = snapshot.health();
        let (risks, failures): (Vec<_>, Vec<_>) = health.problems.iter().partition(|one| one.kind.can_be_accepted());
        let services: BTreeSet<_> = failures.iter().flat_map(|problem| &problem.services).collect();
        let of_nodes = failures.iter().filter(|problem| is_failure_of_nodes(problem));
        let nodes: BTreeSet<_> = of_nodes.flat_map(|problem| &problem.nodes).collect();
        let checks = risks.iter().filter(|problem| problem.kind == ProblemKind::Check).count();
        let devices: BTreeSet<_> = health.problems.iter().flat_map(failing_devices).collect();
        let status = snapshot.status.as_deref();
        let counts = vec![
            ("services", status.map_or(0, |status| status.services.len()), services.len()),
            ("nodes", status.map_or(0, |status| status.nodes.len()), nodes.len()),
            ("fence-devices", 0, devices.len()),
            ("checks", 0, checks),
        ];
        Self { name, badge: health_badge(&health), counts }
    }
}

/// Whether the nodes of a problem count as failing, in the menu and in their list.
pub(crate) fn is_failure_of_nodes(problem: &Problem) -> bool {
    !problem.kind.can_be_accepted() && problem.kind != ProblemKind::ServiceDown
}

/// The fence devices that a problem blames.
pub(crate) fn failing_devices(problem: &Problem) -> impl Iterator<Item = &str> {
    // A slow device still works.
    problem.remedies.iter().filter(|_| !problem.kind.is_forecast()).filter_map(|remedy| match remedy {
        Remedy::EditFenceDevice { device } => Some(device.as_str()),
        _ => None,
    })
}

/// A link of the menu.
#[derive(Debug)]
pub struct MenuEntry {
    pub href: String,
    /// The value of `data-test`.
    pub marker: String,
    pub icon: &'static str,
    pub title: &'static str,
    pub is_current: bool,
    pub count: usize,
    /// Shown instead of `count`.
    pub problems: usize,
}

/// Group, tab, icon and title of a page. The tab is also the last segment of its path.
type Page = (&'static str, &'static str, &'static str, &'static str);

/// The five lists stand in the order in which a cluster is built, as in RHEL 6.
const OF_CLUSTER: &[Page] = &[
    ("", "overview", "grid", "Overview"),
    ("", "nodes", "node", "Nodes"),
    ("", "fence-devices", "power", "Fence devices"),
    ("", "failover-domains", "domain", "Failover domains"),
    ("", "resources", "layers", "Resources"),
    ("", "services", "box", "Service groups"),
    ("Monitoring", "checks", "shield", "Is it ready?"),
    ("Monitoring", "events", "list", "Events"),
    ("Monitoring", "logs", "book", "Logs"),
    ("Monitoring", "availability", "pulse", "Availability"),
    ("Configure", "storage", "disk", "Storage"),
    ("Configure", "placement", "fork", "Placement rules"),
    ("Configure", "configure", "sliders", "Configuration"),
];

/// The tabs of "Is it ready?": the last segment of the path, and the title.
pub const READINESS: [(&str, &str); 4] =
    [("checks", "Checks"), ("survival", "Will it survive?"), ("what-if", "What if"), ("drills", "Drills")];

const OF_CONSOLE: &[Page] = &[
    ("Console", "clusters", "logo", "Manage clusters"),
    ("Console", "tasks", "clock", "Tasks"),
    ("Console", "notifications", "bell", "Notifications"),
    ("Console", "users", "user", "Users"),
    ("Console", "audit", "book", "Audit"),
];

impl SidePanel {
    pub fn is_here(&self, name: &str) -> bool {
        self.here.as_deref() == Some(name)
    }

    pub fn current(&self) -> Option<&NavCluster> {
        self.clusters.iter().find(|cluster| self.is_here(&cluster.name))
    }

    /// The tabs of "Is it ready?" share one entry.
    fn active(&self) -> &str {
        if READINESS.iter().any(|(tab, _)| *tab == self.tab) { "checks" } else { &self.tab }
    }

    /// The title of the active entry.
    pub fn section(&self) -> &'static str {
        OF_CLUSTER.iter().chain(OF_CONSOLE).find(|page| page.1 == self.active()).map_or("Console", |page| page.3)
    }

    /// The entries under their headings.
    pub fn groups(&self) -> Vec<(&'static str, Vec<MenuEntry>)> {
        let of_cluster = OF_CLUSTER.iter().filter(|page| self.reads_logs || page.1 != "logs");
        let of_cluster = of_cluster.filter_map(|page| Some((page, Some(self.here.as_deref()?))));
        let allowed = |page: &&Page| self.manages || !matches!(page.1, "notifications" | "users");
        let mut groups: Vec<(&'static str, Vec<MenuEntry>)> = Vec::new();
        for (page, cluster) in of_cluster.chain(OF_CONSOLE.iter().filter(allowed).map(|page| (page, None))) {
            let entry = self.entry(page, cluster);
            match groups.last_mut() {
                Some((group, entries)) if *group == page.0 => entries.push(entry),
                _ => groups.push((page.0, vec![entry])),
            }
        }
        groups
    }

    fn entry(&self, &(_, tab, icon, title): &Page, cluster: Option<&str>) -> MenuEntry {
        let (href, marker) = match cluster.map(backend::url::part) {
            Some(cluster) if tab == "overview" => (format!("/clusters/{cluster}"), format!("tab-{tab}")),
            Some(cluster) => (format!("/clusters/{cluster}/{tab}"), format!("tab-{tab}")),
            None => (format!("/{tab}"), format!("nav-{tab}")),
        };
        let (count, problems) = match tab {
            "clusters" => (self.clusters.len(), 0),
            "tasks" => (self.open_tasks, 0),
            _ => {
                let counts = self.current().and_then(|cluster| cluster.counts.iter().find(|counts| counts.0 == tab));
                counts.map_or((0, 0), |&(_, count, problems)| (count, problems))
            }
        };
        MenuEntry { href, marker, icon, title, is_current: self.active() == tab, count, problems }
    }
}
