//! Data and selection for one output of `clustat`. `text` and `xml` render it.

use management::setup::storage::LockManagers;
use model::ids::{NodeName, ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, Membership, NodeStatus, ServiceStatus};

use crate::terminal::clock::Zone;

/// Exit code for an unknown name.
pub const EXIT_UNKNOWN_NAME: u8 = 255;

/// The status and how to show it.
#[derive(Debug, Clone)]
pub struct Page<'a> {
    pub status: &'a ClusterStatus,
    /// Whether `status.services` is valid: it comes from an rgmanager that has the cluster state.
    pub services_known: bool,
    /// `-m`.
    pub only_member: Option<NodeName>,
    /// `-s`.
    pub only_service: Option<ServiceName>,
    /// `-l`.
    pub long: bool,
    /// A quorum device is configured but not voting.
    pub device_silent: bool,
    /// dlm and lvmlockd on this node.
    pub locks: LockManagers,
    /// The number of corosync's ring, if it is known.
    pub generation: Option<u64>,
    /// Highlight problems in color. The text is the same.
    pub color: bool,
    /// Columns of the terminal.
    pub width: usize,
    /// Time of the output.
    pub now: Time,
    pub zone: Zone,
}

impl<'a> Page<'a> {
    /// Everything, 80 columns wide.
    pub fn whole(status: &'a ClusterStatus, now: Time, zone: Zone) -> Self {
        Self {
            status,
            services_known: true,
            only_member: None,
            only_service: None,
            long: false,
            device_silent: false,
            locks: LockManagers::default(),
            generation: None,
            color: false,
            width: 80,
            now,
            zone,
        }
    }

    /// Neither `-m` nor `-s`.
    pub(super) fn shows_cluster(&self) -> bool {
        self.only_member.is_none() && self.only_service.is_none()
    }

    pub(super) fn shows_nodes(&self) -> bool {
        self.only_member.is_some() || self.only_service.is_none()
    }

    pub(super) fn shows_services(&self) -> bool {
        self.services_known && (self.only_service.is_some() || self.only_member.is_none())
    }

    /// The nodes to list, by ID. Offline nodes that are not in cluster.conf are hidden.
    pub(crate) fn nodes(&self) -> Vec<&'a NodeStatus> {
        let mut nodes: Vec<&NodeStatus> = self
            .status
            .machines()
            .filter(|node| node.online || node.configured)
            .filter(|node| self.only_member.as_ref().is_none_or(|name| *name == node.name))
            .collect();
        nodes.sort_by_key(|node| node.id);
        nodes
    }

    /// The services to list, by name.
    pub(super) fn services(&self) -> Vec<&'a ServiceStatus> {
        let mut services: Vec<&ServiceStatus> = self
            .status
            .services
            .iter()
            .filter(|service| self.only_service.as_ref().is_none_or(|name| *name == service.name))
            .collect();
        services.sort_by(|left, right| left.name.cmp(&right.name));
        services
    }

    /// Exit code of the text output. `-s` fails without rgmanager because the state is unknown.
    pub fn exit_code(&self) -> u8 {
        let member = self.only_member.as_ref().map_or(0, |_| match self.nodes().first() {
            Some(node) => u8::from(!node.online),
            None => EXIT_UNKNOWN_NAME,
        });
        let service = self.only_service.as_ref().map_or(0, |_| match self.services().first() {
            Some(service) if self.services_known => service_exit_code(service.state),
            _ => EXIT_UNKNOWN_NAME,
        });
        if member == 0 { service } else { member }
    }

    /// Exit code of the XML output, which is 0 for an unknown name.
    pub fn exit_code_xml(&self) -> u8 {
        let unknown_member = self.only_member.is_some() && self.nodes().is_empty();
        let unknown_service = self.services_known && self.only_service.is_some() && self.services().is_empty();
        if unknown_member || unknown_service { 0 } else { self.exit_code() }
    }
}

fn service_exit_code(state: ServiceState) -> u8 {
    match state {
        ServiceState::Starting | ServiceState::Started | ServiceState::Stopping => 0,
        other => other.number(),
    }
}

/// Whether the node can run services. In RHEL 6, this meant that rgmanager listened on the port of the group.
pub(super) fn runs_rgmanager(node: &NodeStatus) -> bool {
    node.online && node.member == Membership::Member
}
