//! How soon a failed node is noticed, and which token timeout the records of the nodes allow.

use backend::watcher::Snapshot;
use model::conf::types::Conf;
use model::detection::pauses::Detection;

/// From the last reports of all nodes.
pub fn detection(conf: &Conf, snapshot: &Snapshot) -> Detection {
    let pauses = |name| snapshot.nodes.get(name)?.report.as_ref()?.pauses.as_ref();
    let nodes: Vec<_> = conf.nodes.iter().map(|node| (node.name.clone(), pauses(&node.name))).collect();
    Detection::new(conf, &nodes)
}
