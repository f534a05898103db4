//! The task that the shared state assigns to this node for a service, and what the node reports.

use std::collections::BTreeSet;

use model::conf::services::overlap::has_overlap;
use model::conf::types::{Conf, Service};
use model::ids::{Epoch, RequestId, ResourceName, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::{Command, ResourceStatus};

use crate::message::ReportOutcome;
use crate::state::copies::CopyState;
use crate::state::copy_tasks::CopyTask;
use crate::state::record::ServiceRecord;
use crate::state::removed_resources::Leftover;
use crate::state::replicated::ReplicatedState;

/// The task of this node for a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Assignment {
    Start(Epoch),
    Run(Epoch),
    /// Start the overlapping resources of a service that will move here.
    Prepare(Epoch),
    /// Run a copy of a service that runs on another node, or on all nodes.
    Copy(CopyTask),
    /// Migrate it to another node.
    MigrateTo(Epoch),
    /// Take over a virtual machine that has migrated here.
    MigrateFrom(Epoch),
    Stop(Epoch),
    /// Repeat a failed stop, because this node leaves.
    StopAgain(Epoch),
    /// This node owns the service, but it failed to stop: do nothing.
    Leave,
    /// This node does not own the service: stop all its resources.
    Foreign,
    /// The state is unknown, or votes are being counted: change nothing.
    Wait,
}

/// The reason for a stop. It determines the report at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum StopPurpose {
    Assignment(Epoch),
    /// Quorum was lost in this epoch of the service.
    Inquorate(Epoch),
    /// An earlier stop failed, and this node leaves.
    Again(Epoch),
    Foreign,
}

impl StopPurpose {
    /// The epoch of the report.
    pub(crate) fn epoch(self) -> Option<Epoch> {
        match self {
            Self::Assignment(epoch) | Self::Inquorate(epoch) | Self::Again(epoch) => Some(epoch),
            Self::Foreign => None,
        }
    }
}

/// The state of a service on this node, and its context.
#[derive(Clone, Copy)]
pub(crate) struct AssignmentContext<'a> {
    pub(crate) assignment: Assignment,
    pub(crate) record: Option<&'a ServiceRecord>,
    pub(crate) conf: Option<&'a Conf>,
    pub(crate) quorum: LocalQuorum,
    pub(crate) me: model::ids::NodeId,
}

impl<'a> AssignmentContext<'a> {
    pub(crate) fn is_frozen(&self) -> bool {
        self.record.is_some_and(|record| record.frozen)
    }

    /// The service is removed, or disabled and without an owner, although its stop on this node failed.
    pub(crate) fn is_given_up(&self) -> bool {
        self.record.is_none_or(|record| {
            let is_free = record.state == ServiceState::Disabled && record.owner.is_none();
            is_free && record.failure.is_some() && record.last_owner == Some(self.me)
        })
    }

    /// The service as it is configured.
    pub(crate) fn service(&self, name: &ServiceName) -> Option<&'a Service> {
        self.conf.and_then(|conf| conf.service(name))
    }

    /// The convalesce request that waits for this node.
    pub(crate) fn convalesce(&self) -> Option<&'a RequestId> {
        let order = self.record?.order.as_ref()?;
        matches!(order.request.command, Command::Convalesce { .. }).then_some(&order.request.id)
    }
}

/// The tasks of this node, and which of them have changed.
#[derive(Clone, Copy)]
pub(crate) struct Grants<'a> {
    pub(crate) state: Option<(&'a ReplicatedState, &'a Conf)>,
    pub(crate) me: model::ids::NodeId,
    pub(crate) quorum: LocalQuorum,
    /// Set while a node without state and quorum may start alone: its services without fencing keep running.
    pub(crate) lone_conf: Option<&'a Conf>,
    /// Services that have changed since the last event; `None`: any of them may have changed.
    pub(crate) changed: Option<&'a BTreeSet<ServiceName>>,
}

impl<'a> Grants<'a> {
    pub(crate) fn record(&self, service: &ServiceName) -> Option<&'a ServiceRecord> {
        self.state.and_then(|(state, _)| state.services.get(service))
    }

    /// The record of a service that this node owns.
    pub(crate) fn granted(&self, service: &ServiceName) -> Option<&'a ServiceRecord> {
        self.record(service).filter(|record| record.owner == Some(self.me))
    }

    /// Whether the resources of a service that this node owns wait for its database.
    pub(crate) fn waits_for_database(&self, service: &ServiceName) -> bool {
        let database = self.state.and_then(|(state, conf)| state.database(conf, service));
        self.quorum != LocalQuorum::No
            && database.is_some_and(|it| it.record.owner == Some(self.me) && it.holds_resources())
    }

    /// Whether this node owns the service, prepares for it, or starts always-ready resources.
    pub(crate) fn concerns_me(&self, service: &ServiceName) -> bool {
        self.record(service).is_some_and(|record| self.is_mine(service, record))
    }

    /// All services that concern this node.
    pub(crate) fn mine(&self) -> impl Iterator<Item = &'a ServiceName> {
        let records = self.state.into_iter().flat_map(|(state, _)| &state.services);
        records.filter(|(service, record)| self.is_mine(service, record)).map(|(service, _)| service)
    }

    fn is_mine(&self, service: &ServiceName, record: &ServiceRecord) -> bool {
        let has_copy_task =
            |(state, conf): (&ReplicatedState, &Conf)| state.copy_task(conf, service, self.me) == Some(CopyTask::Start);
        record.owner == Some(self.me)
            || record.copies.is_prepared_on(self.me)
            || record.copies.has_lingering_on(self.me)
            || self.state.is_some_and(has_copy_task)
    }
}

/// A report from the runner to the group.
#[derive(Debug)]
pub(crate) enum LocalReport {
    Report {
        service: ServiceName,
        epoch: Epoch,
        outcome: ReportOutcome,
    },
    /// A condition that the state does not have. It is offered again until it does (`engine::outbox`).
    Lacking {
        service: ServiceName,
        epoch: Epoch,
        outcome: ReportOutcome,
    },
    Progress {
        service: ServiceName,
        epoch: Epoch,
        resources: Vec<ResourceStatus>,
    },
    /// Resources that run, although the state does not list them so. They are offered again until it does.
    Unlisted {
        service: ServiceName,
        epoch: Epoch,
        resources: Vec<ResourceStatus>,
    },
    /// All resources of earlier configurations have stopped on this node.
    Cleared {
        service: ServiceName,
        leftovers: Vec<Leftover>,
    },
    /// The state expects this node to finish connections, but it does not. It is offered again until the state has that.
    LingeringEnded {
        service: ServiceName,
    },
    /// The state of the copy on this node.
    Copy {
        service: ServiceName,
        copy: CopyState,
        /// The state has it.
        is_known: bool,
    },
    /// A resource with `self_fence` did not stop.
    SelfFence {
        service: ServiceName,
        resource: ResourceName,
    },
}

/// Whether starting is allowed, and whether everything must stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LocalQuorum {
    Yes,
    No,
    /// Between a membership change and the report of the quorum service.
    Unknown,
}

pub(crate) fn assignment(
    state: &ReplicatedState,
    conf: &Conf,
    name: &ServiceName,
    me: model::ids::NodeId,
) -> Assignment {
    let Some(record) = state.services.get(name) else { return Assignment::Foreign };
    if record.owner != Some(me) {
        let stays = state.members.get(&me).is_some_and(|member| member.clean && !member.leaving);
        // A move that was decided just before the service got `copies="all"` does not take place.
        let has_work = || record.database.is_none() || conf.service(name).is_some_and(has_overlap);
        if stays && record.copies.is_prepared_on(me) && !conf.services_with_copies().contains(name) && has_work() {
            return Assignment::Prepare(record.epoch);
        }
        return state.copy_task(conf, name, me).map_or(Assignment::Foreign, Assignment::Copy);
    }
    match record.state {
        ServiceState::Starting => Assignment::Start(record.epoch),
        ServiceState::Started | ServiceState::Checking => Assignment::Run(record.epoch),
        ServiceState::Migrating if record.migration.arriving.is_some() => Assignment::MigrateTo(record.epoch),
        ServiceState::Migrating => Assignment::MigrateFrom(record.epoch),
        ServiceState::Stopping | ServiceState::Recoverable => Assignment::Stop(record.epoch),
        ServiceState::Failed | ServiceState::Disabled if !record.frozen && state.stops_failed_again(me) => {
            Assignment::StopAgain(record.epoch)
        }
        ServiceState::Failed | ServiceState::Disabled => Assignment::Leave,
        ServiceState::Stopped | ServiceState::Recovering | ServiceState::Uninitialized => Assignment::Foreign,
    }
}
