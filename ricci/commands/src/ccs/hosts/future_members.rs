//! Connects to machines that are to join a cluster, and checks that they are free for it.

use management::health::diagnosis::firewall::advice_for_ricci;
use management::wire::api::NodeReport;
use model::ids::NodeName;
use procedures::Failure;

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::remote::NodeConnection;
use crate::ccs::fault::CcsError;

pub(in crate::ccs) fn refuse(problems: Vec<String>) -> Result<(), CcsError> {
    if problems.is_empty() {
        return Ok(());
    }
    Err(Failure::Refused(problems.into_iter().map(Into::into).collect()).into())
}

/// Connects to the future nodes of the cluster `name`, in their order. Reports the problems of all of them together.
pub(in crate::ccs) fn connect(
    options: &Options,
    name: &str,
    nodes: &[NodeName],
) -> Result<Vec<(NodeConnection, NodeReport)>, CcsError> {
    let mut found = Vec::new();
    let mut problems = Vec::new();
    for node in nodes {
        match NodeConnection::of(options, node.as_str())
            .and_then(|remote| Ok((remote.fetch(calls::NODE, &())?, remote)))
        {
            Ok((report, remote)) => {
                problems.extend(unsuitable(node, &report, name, &found));
                found.push((remote, report));
            }
            Err(fault) if fault.is_wrong_password => {
                problems.push(format!("{} To set it, run on {node}: passwd ricci", fault.text));
            }
            Err(fault) if fault.may_be_filtered => problems.push(format!("{}. {}", fault.text, advice_for_ricci(node))),
            Err(fault) if fault.text.contains(node.as_str()) => problems.push(fault.text),
            Err(fault) => problems.push(format!("{node}: {}", fault.text)),
        }
    }
    refuse(problems).map(|()| found)
}

fn unsuitable(
    node: &NodeName,
    report: &NodeReport,
    name: &str,
    earlier: &[(NodeConnection, NodeReport)],
) -> Option<String> {
    let is_same_machine = |other: &NodeReport| other.boot_id == report.boot_id && other.hostname == report.hostname;
    if let Some((remote, _)) = earlier.iter().find(|(_, other)| is_same_machine(other)) {
        return Some(format!("{} and {node} are the same machine", remote.host));
    }
    if let Some(other) = report.other_cluster.as_ref().filter(|other| !other.packaged) {
        if let Some(obstacle) = other.lasting_obstacle(node.as_str()) {
            return Some(obstacle.to_string());
        }
        return Some(format!(
            "{node} belongs to the corosync cluster {}; remove it from that cluster, or use --take-over",
            other.name
        ));
    }
    let other = &report.conf.as_ref().filter(|conf| conf.cluster != name)?.cluster;
    Some(format!("{node} belongs to the cluster {other}; remove it from that cluster first"))
}
