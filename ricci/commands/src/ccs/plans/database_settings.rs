//! Follows the instances of a database after `ccs --setparameter`, and says which of them restart. The cluster does the
//! work, and continues if the command is interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use management::setup::databases::state_text;
use model::conf::services::databases::Database;
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, CopyRole, CopyStatus, ServiceStatus};

use crate::ccs::fault::{CcsError, warn};
use crate::terminal::console::print;

const POLL: Duration = Duration::from_millis(200);
/// The cluster repeats a failed start, so only a fault that lasts this long counts.
const FAULT_WAIT: Duration = Duration::from_secs(30);
/// For all restarts. A large server may need minutes to stop, and to load its data.
const RESTART_WAIT: Duration = Duration::from_secs(3600);

enum Progress {
    Done,
    Busy,
    /// The primary needs a restart, and no replica runs that could try the settings first.
    Untried,
    Stuck(String),
}

fn runs(copy: &CopyStatus) -> bool {
    use CopyRole::{CatchingUp, Primary, Starting, Streaming, Waiting};
    matches!(copy.role, Primary | Streaming | CatchingUp | Waiting | Starting)
}

/// `restarts`: an instance has needed a restart, so all must be in service again.
fn progress(service: &ServiceStatus, copies: &[CopyStatus], id: &str, restarts: bool) -> Progress {
    use CopyRole::{NeedsDiscard, Offline, Primary, Stopped, Streaming};
    // An instance of an earlier release does not report which settings it has.
    let is_outdated = |copy: &&CopyStatus| runs(copy) && copy.figures.settings_id.as_ref().is_some_and(|it| it != id);
    let present = Vec::from_iter(copies.iter().filter(|copy| !matches!(copy.role, Offline | Stopped | NeedsDiscard)));
    let is_ready = |copy: &&CopyStatus| matches!(copy.role, Primary | Streaming) && !copy.figures.awaits_restart;
    if !restarts {
        return if present.iter().any(is_outdated) { Progress::Busy } else { Progress::Done };
    }
    if let Some(copy) = present.iter().find(|copy| !runs(copy) || copy.figures.obstacle.is_some()) {
        return Progress::Stuck(format!("the instance on {} is not ready ({})", copy.node, state_text::state(copy)));
    }
    match (service.state, present.as_slice()) {
        (ServiceState::Failed | ServiceState::Stopped | ServiceState::Disabled, _) => {
            Progress::Stuck("the service is not running".into())
        }
        _ if present.iter().any(is_outdated) => Progress::Busy,
        (ServiceState::Started, all) if all.iter().all(is_ready) => Progress::Done,
        (ServiceState::Started, [only]) if copies.len() > 1 && only.role == Primary => Progress::Untried,
        _ => Progress::Busy,
    }
}

fn announce_restart(copy: &CopyStatus) {
    let node = &copy.node;
    print(&match copy.role {
        CopyRole::Primary => format!(
            "The primary on {node} restarts when its replicas run with the new settings. Clients must then reconnect.\n"
        ),
        _ => format!("The replica on {node} restarts.\n"),
    });
}

/// Returns the settings with which the instances cannot run, each with the cause. `which`: "new" or "previous".
pub(super) fn follow(
    name: &ServiceName,
    database: &Database,
    which: &str,
    status: impl Fn() -> Option<ClusterStatus>,
) -> Result<BTreeMap<String, String>, CcsError> {
    let service = || status()?.service(name).cloned();
    if service().is_none_or(|it| it.frozen || !matches!(it.state, ServiceState::Started | ServiceState::Starting)) {
        return Ok(BTreeMap::new());
    }
    let id = database.settings_id();
    let name = name.bare();
    let begun = Instant::now();
    let mut announced = BTreeSet::new();
    let mut unstuck = begun;
    loop {
        let service = service();
        let copies = service.as_ref().and_then(|it| it.database.as_ref()).map_or(&[][..], |it| &it.copies);
        let current = || copies.iter().filter(|copy| copy.figures.settings_id.as_ref().is_none_or(|it| *it == id));
        current()
            .filter(|copy| copy.figures.awaits_restart && announced.insert(copy.node.clone()))
            .for_each(announce_restart);
        let refused: BTreeMap<_, _> = current().flat_map(|copy| copy.figures.refused_settings.clone()).collect();
        let restarts = !announced.is_empty();
        let unknown = || Progress::Stuck("the cluster does not report its status".into());
        match service.as_ref().map_or_else(unknown, |service| progress(service, copies, &id, restarts)) {
            Progress::Done => {
                current().find_map(|copy| copy.figures.warning.as_ref()).into_iter().for_each(warn);
                if restarts && refused.is_empty() {
                    print(&format!("{name} is running with the {which} settings.\n"));
                }
                return Ok(refused);
            }
            Progress::Untried => {
                warn(format!("no replica is running. To restart the primary now, run: ccs --restartdatabase {name}"));
                return Ok(refused);
            }
            Progress::Stuck(why) if unstuck.elapsed() >= FAULT_WAIT => {
                return Err(CcsError::new(format!("the settings are saved, but {why}; see: clustat --problems")));
            }
            Progress::Stuck(_) => {}
            Progress::Busy => unstuck = Instant::now(),
        }
        if begun.elapsed() >= RESTART_WAIT {
            return Err(CcsError::new(format!(
                "the settings are saved, but {name} has not restarted yet; see: clustat"
            )));
        }
        std::thread::sleep(POLL);
    }
}
