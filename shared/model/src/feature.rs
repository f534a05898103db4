//! What members of a cluster can do, by name. Members report a protocol number; this is the only table that says
//! which features it stands for. The cluster uses a feature only while every member supports it.

use super::conf::cluster::{network_work, watchdog};
use crate::agents::mapping;
use crate::conf::services::prerequisites::Prerequisite;
use crate::conf::services::{
    backups, client_checks, compose, database_access, databases, probe_port, replicated, service_files, start_order,
    without_fencing,
};
use crate::conf::types::{Conf, Service};
use crate::status::ClusterStatus;

/// The protocol of this release. Earlier releases have 2, 7, 8, 9, 10 and 11.
pub const PROTOCOL: u8 = 12;

/// A message, or a meaning of the shared state, that older members lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// Virtual machines migrate.
    Migration,
    /// A daemon announces its restart.
    AnnouncedRestart,
    /// A large state is sent in pieces.
    SnapshotPieces,
    /// No service starts while another one uses its address, disk or files, even through an earlier configuration.
    SharedResources,
    /// A leaving node repeats failed stops.
    RepeatedStop,
    /// A disabled service that failed to stop stays with its node.
    UnstoppedOwner,
    /// Members report which connectivity targets they reach.
    Connectivity,
    /// `__overlap="move"`.
    PreparedMove,
    /// `__overlap="always"`.
    ReadyCopies,
    /// Members know of `fence_node`.
    FenceByHand,
    /// `copies="all"` and `needs`.
    Copies,
    /// Every placement rule is checked when a decision is delivered.
    AllRulesAtDelivery,
    /// A service that could start nowhere is tried again.
    StartRetry,
    /// The result of a request is remembered if its service is removed.
    RemovedOutcome,
    /// `instance` and `__instance`: agents see another name, so that a service keeps running when it is renamed.
    Renaming,
    /// A node whose release lacks a feature of cluster.conf is not admitted.
    UpgradeRequired,
    /// `<clientcheck>`.
    ClientChecks,
    /// `<database>`.
    Databases,
    /// The roster of a database names its timeline, and copies report histories that the cluster did not create.
    StrayCopies,
    /// Between two primaries, members remember the timeline that the last one has reported.
    KeptTimeline,
    /// A request to migrate succeeds only on the node that it names.
    MigrationTarget,
    /// `<access>` below a database.
    AccessRules,
    /// The attribute `restart` of a database.
    RollingRestart,
    /// Backups and restores of databases.
    Backups,
    /// A passphrase for the repository of backups.
    EncryptedBackups,
    /// The watchdog as a fence method.
    Watchdog,
    /// After a split, halves that have not begun to fence each other merge, and their services keep running.
    MergedHalves,
    /// The failure of a copy is dropped when its node is no longer in the failover domain.
    DroppedCopyFailures,
    /// `require_fencing="0"`.
    WithoutFencing,
    /// The recovery of a service that keeps failing right after its start slows down.
    RecoveryPauses,
    /// Members query a fence device again when a command has got another result from it.
    RepeatedQueries,
    /// All members leave together, and no service moves.
    ClusterStop,
    /// A virtual machine leaves its node only after the target has confirmed that it expects it.
    ExpectedGuests,
    /// A node that is missing when the cluster forms is not fenced if it confirms that it has left cleanly.
    CleanLeaves,
    /// Members share their doubts about fence methods, and do not rely on a method that was disproved.
    FenceDoubts,
    /// The watchdog of a guest counts only after its hypervisor was queried.
    GuestFencing,
    /// Leases and waits of watchdogs follow the timeouts that corosync runs with.
    RunningTimes,
    /// Each result of a check is a risk of its own.
    RisksOfResults,
    /// `guard_starts`.
    StartGuards,
    /// `files` of a service, and the comparison of files between the nodes.
    ServiceFiles,
    /// The comparison of files covers programs, and reports what it has skipped.
    ComparedPrograms,
    /// `<probe>`, and client checks without an address.
    ProbePort,
    /// `work_interruption` of `<totem>`.
    NetworkWork,
    /// A service leaves a node on which it fails at once, which its domain no longer has, or on which a `<together>`
    /// partner cannot start.
    RecoveryMoves,
    /// `<apart>`, `<together>`, `<require>`, `<prefer>`, `after`, capacity, several `depend`, `recovery="fence"`.
    PlacementRules,
    /// `<replicated>`, and the attributes that agents set.
    Promotion,
    /// Connectivity targets with a command or a weight.
    WeightedTargets,
    /// `<compose>`. A node that lacks the current data of a folder, or an image, is excluded.
    Prerequisites,
    /// `skip` and `jobs` of `<compose>`.
    SkippedContainers,
    /// A database whose rosters are lost does not begin anew beside a copy that has its data.
    LostRosters,
    /// cluster.conf records `data_id`, and a database without that data waits for the request `start-empty`. Older
    /// members are still admitted: the cluster sets the attribute by itself, also while they are offline.
    DataIdentity,
    /// The result of a fence agent names the boot against which it was started. A reboot does not release a guest that
    /// has arrived during the loss.
    FencedBoot,
    /// A service stops if a copy that it needs cannot start before another service has.
    DelayedCopies,
    /// A request that meets a move or a recovery continues until its own goal is reached.
    RequestGoals,
    /// A service fails back to a node that has joined while the service was between two nodes.
    LateFailback,
    /// A server or script that a service has lost starts in no other service before it has stopped.
    LeftoverServers,
    /// Longer timeouts are dropped if a node is lost before it has saved them.
    InterruptedOffers,
    /// A failed start is tried again also while other services occupy the remaining nodes.
    CrowdedRetry,
    /// `store` of `<compose>`.
    VolumeStore,
    /// `images` of `<compose>` can change to those that run, without a restart.
    Deployments,
    /// An operator can end the wait of a database's first start for absent nodes.
    FirstStartWithoutNodes,
    /// The countdown for a watchdog begins at the last token, and can have a single timeout.
    ShortCountdown,
    /// Members do not rely on `fence_sbd` while its node reports that `sbd` is not running with a watchdog.
    StoppedSbd,
}

impl Feature {
    /// The first protocol that has it.
    pub fn since(self) -> u8 {
        match self {
            Self::Migration | Self::AnnouncedRestart | Self::SnapshotPieces => 2,
            Self::SharedResources
            | Self::RepeatedStop
            | Self::UnstoppedOwner
            | Self::Connectivity
            | Self::PreparedMove
            | Self::ReadyCopies
            | Self::FenceByHand => 7,
            Self::Copies
            | Self::ClientChecks
            | Self::Databases
            | Self::AllRulesAtDelivery
            | Self::StartRetry
            | Self::RemovedOutcome
            | Self::Renaming
            | Self::Watchdog
            | Self::PlacementRules
            | Self::Promotion
            | Self::UpgradeRequired => 8,
            Self::EncryptedBackups => 10,
            Self::StrayCopies
            | Self::AccessRules
            | Self::RollingRestart
            | Self::Backups
            | Self::FenceDoubts
            | Self::RecoveryMoves
            | Self::WeightedTargets
            | Self::Prerequisites => 9,
            Self::KeptTimeline
            | Self::MigrationTarget
            | Self::SkippedContainers
            | Self::GuestFencing
            | Self::RunningTimes
            | Self::NetworkWork
            | Self::ProbePort => 10,
            Self::LostRosters
            | Self::FencedBoot
            | Self::DelayedCopies
            | Self::RequestGoals
            | Self::LateFailback
            | Self::LeftoverServers
            | Self::InterruptedOffers
            | Self::CrowdedRetry
            | Self::RisksOfResults
            | Self::StartGuards
            | Self::ServiceFiles
            | Self::Deployments
            | Self::VolumeStore => 11,
            Self::ComparedPrograms | Self::FirstStartWithoutNodes | Self::ShortCountdown | Self::StoppedSbd => 12,
            Self::ClusterStop | Self::CleanLeaves | Self::ExpectedGuests | Self::RepeatedQueries => 12,
            Self::DataIdentity | Self::MergedHalves | Self::RecoveryPauses | Self::WithoutFencing => 12,
            Self::DroppedCopyFailures => 12,
        }
    }

    /// Whether a member with this protocol has it.
    pub fn is_in(self, protocol: u8) -> bool {
        protocol >= self.since()
    }
}

impl ClusterStatus {
    /// Whether every member is known to support the feature.
    pub fn supports(&self, feature: Feature) -> bool {
        self.protocol.is_some_and(|protocol| feature.is_in(protocol))
    }
}

/// An attribute of cluster.conf that older members would ignore, with wrong results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Requirement {
    pub attribute: &'static str,
    pub feature: Feature,
}

/// The first attribute of a configuration that a member with this protocol lacks.
pub fn missing(conf: &Conf, protocol: u8) -> Option<Requirement> {
    let copies = Requirement { attribute: "copies", feature: Feature::Copies };
    let checks = Requirement { attribute: client_checks::ELEMENT, feature: Feature::ClientChecks };
    let database = Requirement { attribute: databases::ELEMENT, feature: Feature::Databases };
    let access = Requirement { attribute: database_access::ELEMENT, feature: Feature::AccessRules };
    let restart = Requirement { attribute: "restart", feature: Feature::RollingRestart };
    let renamed = Requirement { attribute: "instance", feature: Feature::Renaming };
    if conf.services.iter().any(|service| service.instance.is_some()) && !renamed.feature.is_in(protocol) {
        return Some(renamed);
    }
    let mut resources = conf.services.iter().flat_map(start_order::start_order);
    if !renamed.feature.is_in(protocol) && resources.any(|resource| mapping::instance(resource).is_some()) {
        return Some(Requirement { attribute: mapping::INSTANCE, ..renamed });
    }
    if !Feature::Watchdog.is_in(protocol) && watchdog::is_used(conf) {
        return Some(Requirement { attribute: watchdog::AGENT, feature: Feature::Watchdog });
    }
    if !Feature::WithoutFencing.is_in(protocol) && conf.services_without_fencing().next().is_some() {
        return Some(Requirement { attribute: without_fencing::REQUIRE_FENCING, feature: Feature::WithoutFencing });
    }
    if !Feature::NetworkWork.is_in(protocol) && conf.totem.work.is_some() {
        return Some(Requirement { attribute: network_work::INTERRUPTION, feature: Feature::NetworkWork });
    }
    if !Feature::ProbePort.is_in(protocol) && conf.services.iter().any(|it| probe_port::port(&it.tree).is_some()) {
        return Some(Requirement { attribute: probe_port::ELEMENT, feature: Feature::ProbePort });
    }
    if !Feature::WeightedTargets.is_in(protocol) && conf.connectivity.targets.iter().any(|it| it.weight.is_some()) {
        return Some(Requirement { attribute: "weight", feature: Feature::WeightedTargets });
    }
    let mut prerequisites = conf.services.iter().flat_map(|service| &service.prerequisites);
    if !Feature::Prerequisites.is_in(protocol) && prerequisites.any(|it| matches!(it, Prerequisite::Application { .. }))
    {
        return Some(Requirement { attribute: compose::ELEMENT, feature: Feature::Prerequisites });
    }
    let mut applications = conf.services.iter().flat_map(compose::Application::all_of);
    if !Feature::SkippedContainers.is_in(protocol)
        && let Some(found) = applications.find(|it| !it.skip.is_empty() || !it.jobs.is_empty())
    {
        let attribute = if found.skip.is_empty() { "jobs" } else { "skip" };
        return Some(Requirement { attribute, feature: Feature::SkippedContainers });
    }
    let mut applications = conf.services.iter().flat_map(compose::Application::all_of);
    if !Feature::VolumeStore.is_in(protocol) && applications.any(|it| it.store_path().is_some()) {
        return Some(Requirement { attribute: "store", feature: Feature::VolumeStore });
    }
    if !Feature::ServiceFiles.is_in(protocol) && conf.services.iter().any(|service| !service.files.is_empty()) {
        return Some(Requirement { attribute: service_files::FILES, feature: Feature::ServiceFiles });
    }
    if !Feature::Promotion.is_in(protocol) && conf.replicas().next().is_some() {
        return Some(Requirement { attribute: replicated::ELEMENT, feature: Feature::Promotion });
    }
    if !Feature::PlacementRules.is_in(protocol)
        && let Some(attribute) = conf.first_placement_rule()
    {
        return Some(Requirement { attribute, feature: Feature::PlacementRules });
    }
    let databases = || conf.services.iter().filter_map(|service| service.database.as_deref());
    let is_used = |attribute: &&str| databases().any(|database| database.attribute(attribute).is_some());
    if !Feature::Backups.is_in(protocol)
        && let Some(attribute) = [backups::REPOSITORY, backups::RESTORED].into_iter().find(is_used)
    {
        return Some(Requirement { attribute, feature: Feature::Backups });
    }
    if !Feature::EncryptedBackups.is_in(protocol) && is_used(&backups::PASSPHRASE) {
        return Some(Requirement { attribute: backups::PASSPHRASE, feature: Feature::EncryptedBackups });
    }
    let mut used = conf.services.iter().flat_map(|service| {
        let own = [
            service.copies.then_some(copies),
            (!service.checks.is_empty()).then_some(checks),
            service.database.is_some().then_some(database),
            service.database.as_ref().filter(|it| !it.access.is_empty()).map(|_| access),
            service.database.as_ref().filter(|it| it.restart() > 0).map(|_| restart),
        ];
        own.into_iter().flatten().chain(requirements(service))
    });
    used.find(|used| !used.feature.is_in(protocol))
}

/// The rules of a service that older members lack.
pub(crate) fn requirements(service: &Service) -> impl Iterator<Item = Requirement> {
    let rules = [(!service.needs.is_empty(), "needs", Feature::Copies)];
    rules.into_iter().filter(|(is_used, ..)| *is_used).map(|(_, attribute, feature)| Requirement { attribute, feature })
}
