//! Every case in which a check lets pass what would otherwise be a violation. A check calls `Sim::excuse` last, when
//! nothing else applies, so the closing table shows how many seeds really depend on each excuse.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::sim::Sim;

/// The closing table shows these names in kebab case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Excuse {
    // Databases.
    /// The first promotion after an operator has accepted a loss lacks acknowledged commits.
    AcceptedLoss,
    /// A copy whose commits were given up is promoted once more, in a new cluster whose members have reported no record
    /// of that. Beside a member of 0.6.0, only the reports of the founders count.
    SuccessorUnheard,
    /// The database needs an operator while a copy is damaged, or set aside by an accepted loss.
    DamagedCopy,
    /// The database needs an operator while a standby lacks the records that it lost in a restart.
    ForgottenRecords,
    /// The first start of the database needs an operator, because a node was removed before it could report that it
    /// has not started the database.
    RemovedBeforeFirstStart,
    /// The database stays down: a disk was lost, and the operator has removed the other copies.
    AllCopiesLost,
    /// The database stays down: a rule or standby mode excludes a node with its data. That node is the only guarantor,
    /// or the other copies need a repair, which takes a running primary.
    DataOnExcludedNode,

    // Configurations and intents.
    /// A version has two contents or decreases, because a minority made it while the nodes were apart.
    VersionMadeApart,
    /// A node starts a service although a disable has succeeded, because it has not received that request.
    DisableNotReceived,

    // Starts and stops.
    /// The start of a copy continues while its node rejoins after a split, and has no state.
    StartWhileRejoining,
    /// A service shares its node with an exclusive one that was already running when the cluster adopted it.
    AdoptedService,
    /// A service without fencing runs twice during a split or a merge.
    SplitWithoutFencing,
    /// A service starts on a node without a carrier, because no other node is left.
    LastResort,
    /// Something keeps running because its stop has failed.
    FailedStop,
    /// A server restarts quickly for longer than usual, because a request or another event has ended its pause.
    PauseEnded,
    /// A service stays down because it has failed to start on a node, and a retry makes no other service give way.
    RetryDisplacesNothing,
    /// As in RHEL 6, a request succeeds on another node, because the requested one could not run the service.
    Fallback,
    /// A new configuration has changed the targets of a service since its move was decided.
    TargetsChanged,

    // A service stays on a node although its failover domain prefers another one. As in RHEL 6, it moves only when
    // that node joins (rhel6.md#cluster-events).
    /// An operator, the recovery policy or an adoption chose the node after the preferred one had joined.
    ChosenNode,
    /// An exclusive service kept it from the preferred node when it was placed.
    NodeWasOccupied,
    /// The preferred node lacked a running copy when it was placed.
    NodeLackedCopy,
    /// The preferred node lacked the data when it was placed.
    NodeLackedData,
    /// A placement rule kept it from the preferred node when it was placed.
    RuleCameFirst,
    /// It must stay with its `<together>` partners.
    KeptTogether,
    /// Its failover domain has changed since it was placed.
    DomainChanged,
    /// It has moved too often for its connectivity targets.
    Flapping,
    /// It could not start again, because a service that it depends on is down.
    DependencyDown,

    // Predictions. None of these excuses a wrong "survives", except that the first one skips the comparison.
    /// An agent still hangs from the time of faults, which would be a second failure.
    HangingAgent,
    /// The service is listed as down after the failure of a node, and not again for a worse failure of that node.
    ListedForNode,
    /// In a split, the prediction assumes the worst of a race with a fence device that does not answer.
    SplitWithSilentDevice,
    /// In a split, the prediction assumes that the service addresses are on the link that fails.
    AddressesOnOtherLink,
    /// Of two sides that cannot merge, the prediction assumes that either may lose.
    SidesCannotMerge,
    /// The stop of the service races with the failover of a service without fencing that it depends on.
    RacingDependent,
    /// The service does stay down when some agents are slow.
    LostRace,
}

/// The excuses that a run has used. Copies of the world share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct UsedExcuses(Arc<Mutex<BTreeSet<Excuse>>>);

impl UsedExcuses {
    pub(crate) fn get(&self) -> MutexGuard<'_, BTreeSet<Excuse>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Sim {
    /// Counts the excuse if it applies, and returns whether it does.
    pub(crate) fn excuse(&self, excuse: Excuse, applies: bool) -> bool {
        if applies {
            self.excuses.get().insert(excuse);
        }
        applies
    }
}
