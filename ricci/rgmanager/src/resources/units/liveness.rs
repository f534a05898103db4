//! Whether a server is alive, from its units, their processes and its record. Queries nothing.

use std::time::Duration;

use machine::systemd::{Server, Unit};

use super::record::ServerRecord;

/// A process that ends sooner after the start was a helper of that start.
pub(crate) const LASTING: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Liveness<'a> {
    Alive,
    /// systemd is starting, stopping or restarting this unit.
    Changing(&'a Unit),
    /// Because of this unit.
    Dead(&'a Unit),
}

/// For an active unit with processes: whether their end would be the end of a server.
pub(super) fn is_lasting(unit: &Unit) -> bool {
    let is_forking = unit.kind == "forking";
    // Such a unit declares that its main process ends when its work is done.
    let is_task = unit.remains_after_exit && unit.has_main_process && !is_forking;
    let has_reported_ready = !unit.remains_after_exit && (is_forking || unit.kind.starts_with("notify"));
    unit.is_service() && !is_task && unit.job.is_none() && (has_reported_ready || unit.age() >= LASTING)
}

/// Whether the unit may be idle, because a socket, timer or path starts it when it is needed.
pub(super) fn is_on_demand(server: &Server, unit: &Unit) -> bool {
    let mut triggers = server.triggers_of(unit).filter(|trigger| trigger.is_active());
    if unit.id != server.main().id || unit.is_oneshot() {
        return triggers.next().is_some();
    }
    !unit.has_bad_result() && triggers.any(|trigger| trigger.id.ends_with(".socket"))
}

/// systemd notices the end of any other unit itself, also if its processes have moved to another cgroup.
fn is_empty(unit: &Unit) -> bool {
    unit.remains_after_exit && unit.is_active() && unit.processes.is_empty()
}

/// A unit whose job the start of the server waits for. Jobs of timers and other tasks can run for hours.
pub(super) fn starting(server: &Server) -> Option<&Unit> {
    let is_task = |unit: &Unit| is_on_demand(server, unit) || (unit.is_oneshot() && !unit.remains_after_exit);
    server.permanent_units().find(|unit| unit.is_changing() && (unit.id == server.main().id || !is_task(unit)))
}

pub(super) fn judge<'a>(server: &'a Server, record: &ServerRecord) -> Liveness<'a> {
    let main = server.main();
    // An enabled socket on a standby is not a started server.
    let is_needed = |unit: &&Unit| !is_on_demand(server, unit) || (unit.id == main.id && !record.is_started());
    let needed: Vec<&Unit> = server.permanent_units().filter(is_needed).collect();
    let find = |test: &dyn Fn(&Unit) -> bool| needed.iter().copied().find(|unit| test(unit));
    if find(&|unit| unit.id == main.id && !unit.is_active()).is_some() {
        return if main.is_changing() { Liveness::Changing(main) } else { Liveness::Dead(main) };
    }
    // The parts of such a unit only assist it.
    let serves = |unit: &Unit| unit.is_service() && unit.is_active() && !is_empty(unit);
    if serves(main) {
        return Liveness::Alive;
    }
    let was_lasting = |unit: &Unit| record.lasting.contains(&unit.id);
    let is_dead =
        |unit: &Unit| (unit.is_failed() && record.served.contains(&unit.id)) || (is_empty(unit) && was_lasting(unit));
    if let Some(unit) = find(&|unit| unit.job.is_none() && is_dead(unit)) {
        return Liveness::Dead(unit);
    }
    if find(&serves).is_some() {
        return Liveness::Alive;
    }
    // A part keeps its own Restart=, as a worker that exits after some requests needs it.
    let restarts = |unit: &Unit| unit.sub.starts_with("auto-restart") && !unit.has_bad_result();
    let has_crashed =
        |unit: &Unit| unit.is_service() && !unit.is_oneshot() && !unit.is_active() && unit.has_bad_result();
    match find(&|unit| unit.job.is_some() && record.served.contains(&unit.id)) {
        Some(unit) => Liveness::Changing(unit),
        None => find(&|unit| (was_lasting(unit) && !restarts(unit)) || has_crashed(unit))
            .map_or(Liveness::Alive, Liveness::Dead),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `NAME STATE`, then words for its properties.
    fn unit(line: &str) -> Unit {
        let words: Vec<&str> = line.split(' ').collect();
        let has = |word| words.contains(&word);
        Unit {
            id: if words[0].contains('.') { words[0].to_owned() } else { format!("{}.service", words[0]) },
            active: words[1].to_owned(),
            result: if has("failed") { "signal" } else { "success" }.to_owned(),
            kind: if has("oneshot") { "oneshot" } else { "simple" }.to_owned(),
            remains_after_exit: has("remains"),
            job: has("job").then_some(1),
            processes: if has("process") { vec![0] } else { Vec::new() },
            active_since: (!has("young")).then_some(std::time::UNIX_EPOCH),
            triggered_by: words.iter().filter_map(|word| word.strip_prefix("by=")).map(str::to_owned).collect(),
            ..Unit::default()
        }
    }

    #[test]
    fn server_is_dead_when_its_lasting_processes_are_gone() {
        let server = |text: &str| Server { units: text.split(", ").map(unit).collect() };
        let workers = "g.target active, a active process, b active process";
        let with_socket = "a active process by=a.socket, a.socket active";
        for (started, now, expected) in [
            ("a active oneshot remains process", "a active oneshot remains", "dead a.service"),
            ("a active oneshot remains process young", "a active oneshot remains", "alive"),
            ("a active oneshot remains", "a active oneshot remains", "alive"),
            (workers, "g.target active, a active process, b failed", "dead b.service"),
            (workers, "g.target active, a active process, b inactive", "alive"),
            (workers, "g.target active, a inactive, b inactive", "dead a.service"),
            (workers, "g.target active, a inactive, b activating job", "changing b.service"),
            ("a active process, b active process", "a active process, b failed", "alive"),
            ("a active process, b active process", "a failed, b activating job", "dead a.service"),
            ("g.target active", "g.target active, a failed", "dead a.service"),
            (with_socket, "a inactive by=a.socket, a.socket active", "alive"),
            (with_socket, "a failed by=a.socket, a.socket active", "dead a.service"),
            ("", "a inactive by=a.socket, a.socket active", "dead a.service"),
            ("a.timer active", "a.timer active, a failed oneshot by=a.timer", "alive"),
            ("a.timer active", "a.timer active, a activating job oneshot by=a.timer", "alive"),
        ] {
            let mut record = ServerRecord::default();
            if !started.is_empty() {
                record.observe(&server(started));
            }
            let found = match judge(&server(now), &record) {
                Liveness::Alive => "alive".to_owned(),
                Liveness::Changing(unit) => format!("changing {}", unit.id),
                Liveness::Dead(unit) => format!("dead {}", unit.id),
            };
            assert_eq!(found, expected, "{started} → {now}");
        }
    }
}
