//! The form that starts a rolling maintenance, with its effect on each node.

use askama::Template;
use backend::language::filters;
use model::sentence::Text;

use crate::Shell;
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

/// A node that can be selected.
#[derive(Debug)]
pub struct MaintenanceLine {
    pub name: String,
    pub selected: bool,
    /// What happens to the services when it is this node's turn.
    pub effects: Vec<Text>,
    /// Why the cluster cannot do without the node.
    pub obstacle: Option<Text>,
    /// Why the node cannot update its packages.
    pub no_update: Option<Text>,
}

#[derive(Debug, Template)]
#[template(path = "nodes/maintenance.html")]
pub struct MaintenancePage {
    pub shell: Shell,
    pub head: HeadPanel,
    /// Path of the cluster.
    pub root: String,
    /// The ID of a maintenance that has not ended.
    pub open: Option<String>,
    /// The problem that prevents a maintenance.
    pub problem: Option<Text>,
    pub nodes: Vec<MaintenanceLine>,
    pub update: bool,
    pub reboot: bool,
    pub errors: FormErrors,
}

impl MaintenancePage {
    /// If no node can update its packages for one reason, the first node stands for all.
    fn common_no_update(&self) -> Option<&Text> {
        let reason = |line: &MaintenanceLine| line.no_update.as_ref().map(|text| text.replace(&line.name, ""));
        let (first, others) = self.nodes.split_first().filter(|(_, others)| !others.is_empty())?;
        first.no_update.as_ref().filter(|_| others.iter().all(|line| reason(line) == reason(first)))
    }
}
