//! The client of a drill that is connected before the failure. It runs on a node that the failure spares. A node that
//! cannot keep the connections does not prevent the drill.

use std::time::Duration;

use management::wire::api::{KeepConnections, KeptConnections};
use model::ids::NodeName;

use super::report::{DrillClients, DrillConnection, DrillEffect, DrillRecord, DrillReport, DrillService, DrillTarget};
use crate::runner::cluster::Cluster;
use crate::runner::context::{Context, LOOK_EVERY};
use crate::runner::failure::Result;

/// Time for a connected client to work again after new clients do.
const CLIENT_WAIT: Duration = Duration::from_secs(15);

/// Connects to the services that are predicted to start again.
pub(super) async fn open(cluster: &dyn Cluster, report: &mut DrillReport) {
    let is_recovered = |line: &&DrillService| matches!(line.predicted, DrillEffect::Starts { .. });
    let services = Vec::from_iter(report.services.iter().filter(is_recovered).map(|line| line.name.clone()));
    let failing = match &report.target {
        DrillTarget::Node(node) => Some(node),
        DrillTarget::Service(service) => report.placement.get(service),
    };
    let view = cluster.view().await;
    let mut nodes = view.live().into_iter().flat_map(|status| &status.nodes).map(|node| &node.name);
    let spared = nodes.find(|node| Some(*node) != failing && view.is_member(node));
    let Some(node) = spared.filter(|_| !services.is_empty()) else { return };
    let kept = cluster.call(node, calls::KEEP_CONNECTIONS, &KeepConnections { services }).await.unwrap_or_default();
    for line in report.services.iter_mut().filter(|line| kept.services.contains_key(&line.name)) {
        line.connection = Some(DrillConnection::Open { node: node.clone() });
    }
}

/// The node that keeps the connections of a drill.
pub(super) fn keeper(report: &DrillReport) -> Option<&NodeName> {
    report.services.iter().find_map(|line| match &line.connection {
        Some(DrillConnection::Open { node }) => Some(node),
        _ => None,
    })
}

/// Adds the results to the services that have been observed.
pub(super) async fn measure(ctx: &Context<'_>, drill: &DrillRecord, observed: &mut [DrillService]) -> Result<()> {
    let Some(node) = keeper(&drill.report) else { return Ok(()) };
    let deadline = ctx.cluster.deadline(CLIENT_WAIT);
    loop {
        let kept = ctx.cluster.call(node, calls::KEPT_CONNECTIONS, &()).await.unwrap_or_default();
        for line in &mut *observed {
            line.connection = result(&kept, line, drill.caused_at.unwrap_or_default());
        }
        let is_stuck = |line: &DrillService| line.connection == Some(DrillConnection::Stuck);
        if !observed.iter().any(is_stuck) || deadline.has_passed(ctx.cluster) {
            break;
        }
        ctx.wait(LOOK_EVERY, None).await?;
    }
    // The connection of a server that did not stop, for example in the restart of its back end, is still good.
    if matches!(drill.report.target, DrillTarget::Service(_)) {
        for line in observed {
            line.connection.take_if(|connection| *connection == DrillConnection::Stuck);
        }
    }
    Ok(())
}

fn result(kept: &KeptConnections, line: &DrillService, caused_at: i64) -> Option<DrillConnection> {
    let is_served = line.started_ms.is_some() && !matches!(line.clients, DrillClients::NotServed { .. });
    Some(match kept.services.get(&line.name).filter(|_| is_served)? {
        Some(at) => DrillConnection::WorkedAgain { after_ms: (at.0.cast_signed() - caused_at).max(0) },
        None => DrillConnection::Stuck,
    })
}

/// An open connection would delay the move back. Without this call, the node closes it after a time.
pub(super) async fn close(cluster: &dyn Cluster, node: &NodeName) {
    drop(cluster.call(node, calls::KEEP_CONNECTIONS, &KeepConnections::default()).await);
}
