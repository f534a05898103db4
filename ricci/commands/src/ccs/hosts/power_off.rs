//! `--poweroffall`: stops the cluster and shuts all nodes down. They start it again when they boot.

use std::time::Instant;

use management::health::power_off::review;
use management::wire::api::NodeReport;
use model::ids::NodeName;

use super::{Hosts, OPERATION_LIMIT, OPERATION_POLL};
use crate::ccs::connection::remote::NodeConnection;
use crate::ccs::fault::{CcsError, warn};
use crate::terminal::console;

struct ReachedNode {
    name: NodeName,
    remote: NodeConnection,
    report: NodeReport,
}

impl Hosts<'_> {
    /// Changes nothing unless every member can be reached.
    pub(in crate::ccs) fn power_off_all(&self, text: &str, near: &str) -> Result<String, CcsError> {
        let names = Vec::from_iter(Hosts { use_alt: false, ..*self }.nodes(text, None).into_iter().map(NodeName));
        let mut reached = Vec::new();
        for (name, host) in names.iter().zip(self.nodes(text, Some(near))) {
            match self.reach(name, &host) {
                Ok(node) => reached.push(node),
                Err(fault) if fault.is_silent => {}
                Err(fault) => return Err(fault),
            }
        }
        let statuses = reached.iter().filter_map(|node| node.remote.call(calls::STATUS, &()).ok());
        let status = statuses.max_by_key(|status| (status.protocol.is_some(), status.quorum.quorate));
        let report_of = |name: &NodeName| reached.iter().find(|node| node.name == *name).map(|node| &node.report);
        let nodes = Vec::from_iter(names.iter().map(|name| (name, report_of(name))));
        let warnings = review(status.as_ref(), &nodes).map_err(|why| CcsError::new(why.text()))?;
        warnings.iter().for_each(warn);
        power_off(reached.into_iter().map(|node| node.remote).collect())
    }

    fn reach(&self, name: &NodeName, host: &str) -> Result<ReachedNode, CcsError> {
        let remote = self.open(host)?;
        let report = remote.fetch(calls::NODE, &())?;
        Ok(ReachedNode { name: name.clone(), remote, report })
    }
}

/// Each node responds only for a moment after its stop, so all of them are polled in turn.
fn power_off(mut stopping: Vec<NodeConnection>) -> Result<String, CcsError> {
    let mut faults = Vec::new();
    stopping.retain(|remote| remote.fetch(calls::POWER_OFF, &()).map_err(|fault| faults.push(fault.text)).is_ok());
    let begun = Instant::now();
    while !stopping.is_empty() && begun.elapsed() < OPERATION_LIMIT {
        std::thread::sleep(OPERATION_POLL);
        stopping.retain(|remote| match has_stopped(remote) {
            Ok(false) => true,
            Ok(true) => {
                // At once: this command may run on one of the nodes.
                console::print(&format!("Powering off {}\n", remote.host));
                false
            }
            Err(fault) => {
                faults.push(fault.text);
                false
            }
        });
    }
    let seconds = OPERATION_LIMIT.as_secs();
    for remote in stopping {
        faults.push(format!("{} did not stop within {seconds} seconds", remote.host));
        faults.extend(remote.awaited_services());
    }
    if faults.is_empty() { Ok(String::new()) } else { Err(CcsError::new(faults.join("\n"))) }
}

fn has_stopped(remote: &NodeConnection) -> Result<bool, CcsError> {
    let report: NodeReport = remote.fetch(calls::NODE, &())?;
    match report.operation.and_then(|operation| operation.failure) {
        Some(failure) => Err(CcsError::new(format!("Unable to power off {}\nError: {failure}", remote.host))),
        None => Ok(!report.rgmanager.running && !report.corosync.running),
    }
}
