//! The folders and applications of a service in the status, from the attributes that the members have reported.

use model::conf::services::prerequisites::Prerequisite;
use model::conf::types::{Conf, Node, Service};
use model::placement::is_allowed;
use model::status::{
    ApplicationFault, ApplicationStatus, FolderCopy, FolderReport, FolderState, FolderStatus, NodeFault,
};

use crate::state::replicated::ReplicatedState;

/// Each node that may run the service, with its report. `Err`: it is no member.
fn reports<'a>(
    state: &'a ReplicatedState,
    conf: &'a Conf,
    service: &'a Service,
    prerequisite: &Prerequisite,
) -> impl Iterator<Item = (&'a Node, Result<Option<&'a str>, ()>)> + use<'a> {
    let name = prerequisite.attribute();
    let nodes = conf.nodes.iter().filter(|node| is_allowed(conf, service, node.id));
    nodes.map(move |node| (node, state.members.get(&node.id).map(|_| state.attribute(conf, node.id, &name)).ok_or(())))
}

pub(super) fn folders(state: &ReplicatedState, conf: &Conf, service: &Service) -> Vec<FolderStatus> {
    let folder = |prerequisite: &Prerequisite| {
        let Prerequisite::Folder { name, mountpoint } = prerequisite else { return None };
        let copy = |(node, value): (&Node, Result<Option<&str>, ()>)| FolderCopy {
            node: node.name.clone(),
            report: match value {
                Ok(value) => FolderReport::read(value.unwrap_or_default()),
                Err(()) => FolderReport { state: FolderState::Offline, ..FolderReport::default() },
            },
        };
        let mut copies: Vec<FolderCopy> = reports(state, conf, service, prerequisite).map(copy).collect();
        // The failover domain can have more nodes than DRBD.
        if copies.iter().filter(|copy| copy.report.state.is_reported()).count() >= 2 {
            copies.retain(|copy| copy.report.state.is_reported());
        } else if copies.len() > 2 {
            copies.retain(|copy| copy.report.state != FolderState::Absent);
        }
        Some(FolderStatus { name: name.clone(), mountpoint: mountpoint.clone(), copies })
    };
    service.prerequisites.iter().filter_map(folder).collect()
}

pub(super) fn applications(state: &ReplicatedState, conf: &Conf, service: &Service) -> Vec<ApplicationStatus> {
    let application = |prerequisite: &Prerequisite| {
        let Prerequisite::Application { project } = prerequisite else { return None };
        let faults = reports(state, conf, service, prerequisite).filter_map(|(node, value)| {
            Some(NodeFault { node: node.name.clone(), fault: ApplicationFault::read(value.ok()??) })
        });
        Some(ApplicationStatus { project: project.clone(), faults: faults.collect() })
    };
    service.prerequisites.iter().filter_map(application).collect()
}
