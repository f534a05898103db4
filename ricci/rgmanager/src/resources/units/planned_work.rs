//! Work of an administrator or a package on a server. While it lasts, and within its limit, a failed check causes no
//! recovery. The loss of the node is recovered as always.

use std::time::{Duration, SystemTime};

use machine::atomic_files::off_loop;
use machine::packages;
use machine::systemd::{Bus, Server, Unit};
use model::sentence;
use model::sentence::Sentence;

use super::liveness::{Liveness, is_on_demand, judge};
use super::record::ServerRecord;
use crate::resources::paths::SystemPaths;

/// For packages, for client checks, and for the job of a unit without a timeout.
pub(crate) const LIMIT: Duration = Duration::from_mins(15);

/// Many servers open their port long after systemd has counted them as started.
const WARM_UP: Duration = Duration::from_mins(2);

pub(super) fn of_systemd(unit: &Unit) -> Sentence {
    sentence!("systemd is stopping or starting {unit}", unit = unit.id)
}

pub(super) async fn of_packages(server: &Server, record: &ServerRecord) -> Option<Sentence> {
    let of_units = server.units.iter().flat_map(|unit| unit.programs.iter().chain([&unit.file]));
    let files: Vec<String> = of_units.chain(&record.programs).cloned().collect();
    let units = server.ids();
    off_loop(move || packages::working_on(&files, &units)).await
}

/// The work that explains why clients have had no answer from the server of this unit since this time.
pub(crate) async fn behind_silence(places: &SystemPaths, name: &str, last_answer: SystemTime) -> Option<Sentence> {
    let record = ServerRecord::load(&places.servers, name);
    let server = Server::read_again(&mut Bus::at(&places.systemd), name, &record.units).await.ok()?;
    if let Liveness::Changing(unit) = judge(&server, &record) {
        return Some(of_systemd(unit));
    }
    let servers =
        || server.permanent_units().filter(|it| it.is_service() && (!it.is_oneshot() || it.remains_after_exit));
    let has_job =
        |unit: &&Unit| unit.job.is_some() && (unit.id == server.main().id || record.served.contains(&unit.id));
    if let Some(unit) = servers().find(has_job).or(record.is_stopped_by_package.then(|| server.main())) {
        return Some(of_systemd(unit));
    }
    // The requests themselves start a server behind a socket, also one that crashes each time.
    let is_restarted =
        |unit: &&Unit| unit.restarts == 0 && unit.active_since > Some(last_answer) && !is_on_demand(&server, unit);
    match servers().filter(is_restarted).find(|unit| unit.is_active() && unit.age() < WARM_UP) {
        Some(unit) => Some(sentence!("{unit} has just been restarted", unit = unit.id)),
        None => of_packages(&server, &record).await,
    }
}
