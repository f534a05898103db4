//! Which connectivity targets each node reaches.

use backend::language::filters;
use backend::watcher::Snapshot;
use model::conf::types::Conf;
use model::status::TargetStatus;

use crate::components::badge::{Badge, Kind, UNKNOWN};
use crate::time;

/// Updated live; empty if the cluster has no targets.
#[derive(Debug, askama::Template)]
#[template(path = "nodes/connectivity.html")]
pub struct ConnectivityPanel {
    connectivity: Option<Connectivity>,
}

impl ConnectivityPanel {
    pub fn new(snapshot: &Snapshot, conf: Option<&Conf>) -> Self {
        Self { connectivity: conf.and_then(|conf| Connectivity::new(conf, snapshot)) }
    }
}

/// A column for each target, a row for each node.
#[derive(Debug)]
pub struct Connectivity {
    pub targets: Vec<String>,
    pub nodes: Vec<(String, Vec<Cell>)>,
}

#[derive(Debug)]
pub struct Cell {
    pub badge: Badge,
    /// Response time, or when the target became unreachable.
    pub note: String,
}

impl Connectivity {
    /// `None`: the cluster has no targets.
    pub fn new(conf: &Conf, snapshot: &Snapshot) -> Option<Self> {
        let targets: Vec<String> = conf.connectivity.targets.iter().map(|target| target.name.clone()).collect();
        let cell = |node: &str, target: &String| {
            let seen = snapshot.live().and_then(|status| status.nodes.iter().find(|one| one.name.as_str() == node));
            Cell::new(seen.and_then(|node| node.targets.iter().find(|one| one.name == *target)))
        };
        let nodes = conf.nodes.iter().map(|node| {
            let name = node.name.to_string();
            let cells = targets.iter().map(|target| cell(&name, target)).collect();
            (name, cells)
        });
        let nodes = nodes.collect();
        (!targets.is_empty()).then_some(Self { targets, nodes })
    }
}

impl Cell {
    fn new(status: Option<&TargetStatus>) -> Self {
        let Some(status) = status else { return Self { badge: UNKNOWN, note: String::new() } };
        if status.reached {
            let response = status.response_us.map(|us| format!("{:.1} ms", f64::from(us) / 1000.0));
            return Self { badge: Badge { kind: Kind::Ok, word: "reached" }, note: response.unwrap_or_default() };
        }
        let since = time(i64::try_from(status.since.0).unwrap_or_default());
        Self { badge: Badge { kind: Kind::Bad, word: "lost" }, note: format!("since {since}") }
    }
}
