//! The stop of a server. It succeeds only when no process is left, and no socket, timer or path can start one.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::cgroup;
use machine::process::{ProcessResult, Termination};
use machine::systemd::{ANSWER_WAIT, Connections, Server, Transition, UNITS_MAX, Unit, is_needed_by_node};

use super::record::ServerRecord;
use super::remaining_processes::{self, ProcessCleanup};
use super::resource::{Resource, StepOutcome, TRIES, bus_failure, exited};
use super::{OWN_UNIT, planned_work};
use crate::resources::run::{EXIT_REASON, OCF_ERR_GENERIC};

/// Triggers first; then each unit before those that it is ordered after.
fn stop_order(units: Vec<&Unit>) -> Vec<&str> {
    let (mut order, mut rest): (Vec<_>, Vec<_>) = units.into_iter().partition(|unit| unit.is_trigger());
    // How many of the rest are ordered after each unit. A socket can have thousands of connections.
    let mut successors: BTreeMap<&str, usize> = BTreeMap::new();
    for earlier in rest.iter().copied().flat_map(|unit| &unit.after) {
        *successors.entry(earlier).or_default() += 1;
    }
    while !rest.is_empty() {
        let is_free = |unit: &&Unit| successors.get(unit.id.as_str()).is_none_or(|count| *count == 0);
        let unit = rest.remove(rest.iter().rposition(is_free).unwrap_or_default());
        for earlier in &unit.after {
            successors.entry(earlier).and_modify(|count| *count -= 1);
        }
        order.push(unit);
    }
    order.into_iter().map(|unit| unit.id.as_str()).collect()
}

impl Resource<'_> {
    pub(super) async fn stop(&mut self) -> StepOutcome {
        let before = self.read().await?;
        let mut server = before.clone();
        let mut output = String::new();
        for _ in 0..TRIES {
            if !server.is_present(self.spec.allows_leftovers) {
                break;
            }
            let units = server.ids();
            let ended = Box::pin(self.stop_units(&server)).await?;
            server = Box::pin(Server::read_with(&mut self.bus, self.name, &units, Connections::All))
                .await
                .map_err(bus_failure)?;
            if !matches!(ended.how, Termination::Exited(_)) {
                return Err(ProcessResult { output: self.what_is_left(&server), ..ended });
            }
            output = ended.output;
            if !self.spec.allows_leftovers && server.with_leftovers().next().is_some() {
                let have_ended = self.end_leftovers(&server).await;
                server = Box::pin(Server::read_with(&mut self.bus, self.name, &units, Connections::All))
                    .await
                    .map_err(bus_failure)?;
                if !have_ended {
                    break;
                }
            }
        }
        if server.is_present(self.spec.allows_leftovers) {
            return Err(exited(OCF_ERR_GENERIC, &format!("{output}\n{}", self.what_is_left(&server))));
        }
        Box::pin(self.require_stop_commands(&before, &server)).await?;
        Box::pin(self.require_script_stopped(server.main())).await?;
        self.record = ServerRecord::default();
        Ok(())
    }

    /// The daemon of an init script can leave the cgroup, as after su(1). Then only the script knows it.
    async fn require_script_stopped(&self, unit: &Unit) -> StepOutcome {
        while self.is_known_to_script(unit).await? {
            let state = format!("{EXIT_REASON}{} reports that the server is still running", unit.file);
            self.pause(unit.stop_limit.or(Some(planned_work::LIMIT)), &state).await?;
        }
        Ok(())
    }

    pub(super) async fn is_known_to_script(&self, unit: &Unit) -> StepOutcome<bool> {
        let can_tell = self.record.has_failed_status && !self.record.lasting.contains(&unit.id);
        Ok(can_tell && !self.spec.allows_leftovers && self.script_runs(unit).await? == Some(true))
    }

    fn what_is_left(&self, server: &Server) -> String {
        let units = server.units.iter().filter(|unit| !unit.is_at_rest()).map(Unit::text);
        let with_processes = server.units.iter().filter(|unit| !unit.processes.is_empty());
        let processes = with_processes.map(|unit| remaining_processes::text(&unit.id, &unit.processes));
        format!("{EXIT_REASON}{}", Vec::from_iter(processes.chain(units)).join("; "))
    }

    /// Returns the result of systemctl, after the units have stopped.
    async fn stop_units(&mut self, server: &Server) -> StepOutcome<ProcessResult> {
        let own: Vec<&Unit> = server.units.iter().filter(|unit| !unit.is_at_rest()).collect();
        if own.is_empty() {
            return Ok(exited(0, ""));
        }
        let dependents = self.dependents(&own).await?;
        let all: Vec<&Unit> = own.iter().copied().chain(&dependents).collect();
        let limit = all.iter().map(|unit| unit.limit(Transition::Stop)).sum();
        let mut ended = None;
        if !self.is_leaving().await? {
            ended = self.job("stop", &stop_order(own), self.left(limit)).await;
        }
        let Some(ended) = ended else { return Ok(self.stop_now(all, limit).await) };
        if !matches!(ended.how, Termination::Exited(_)) || all.len() == 1 {
            return Ok(ended);
        }
        // systemctl waits neither for dependents, nor for a part that refuses a manual stop.
        for unit in &all {
            while self.bus.state(&unit.id).await.map_err(bus_failure)?.job.is_some() {
                if self.is_leaving().await? {
                    return Ok(self.stop_now(all, limit).await);
                }
                self.pause(limit, &format!("{EXIT_REASON}{} is still stopping", unit.id)).await?;
            }
        }
        Ok(ended)
    }

    /// While this daemon is stopping, systemd queues every stop of a managed unit behind it (`drop_ins`), so these
    /// stops must bypass the ordering. systemd then skips the dependent units, so each is stopped by name.
    async fn stop_now(&self, units: Vec<&Unit>, limit: Option<Duration>) -> ProcessResult {
        let mut last = exited(0, "");
        for name in stop_order(units) {
            last = self.call(&["stop", "--job-mode=ignore-dependencies", "--", name], self.left(limit)).await;
            if !matches!(last.how, Termination::Exited(_)) {
                break;
            }
        }
        last
    }

    /// The other running units that systemd stops together with these, because they require them.
    async fn dependents(&mut self, own: &[&Unit]) -> StepOutcome<Vec<Unit>> {
        let mut open: Vec<String> = own.iter().flat_map(|unit| unit.required_by.clone()).collect();
        let mut found: Vec<Unit> = Vec::new();
        while let Some(name) = open.pop().filter(|_| found.len() < UNITS_MAX) {
            let is_known = own.iter().copied().chain(&found).any(|unit| unit.id == name);
            if !is_known && !name.ends_with(".target") && !is_needed_by_node(&name) {
                let unit = self.bus.unit(&name).await.map_err(bus_failure)?;
                open.extend(unit.required_by.iter().chain(&unit.parts).cloned());
                found.push(unit);
            }
        }
        found.retain(|unit| !unit.is_at_rest());
        Ok(found)
    }

    /// Whether this daemon is being stopped, by itself or with the machine.
    async fn is_leaving(&mut self) -> StepOutcome<bool> {
        let own = self.bus.state(OWN_UNIT).await.map_err(bus_failure)?;
        Ok(own.is_stopping() || own.job.is_some())
    }

    /// Returns whether all have ended.
    async fn end_leftovers(&self, server: &Server) -> bool {
        let mut endings = Vec::new();
        for unit in server.with_leftovers() {
            let Some(cgroup) = cgroup::of_systemd(&unit.cgroup) else { continue };
            // systemd has sent its own TERM, and waited.
            let has_waited = unit.result == "timeout" && !unit.leaves_processes;
            let grace = if has_waited { Duration::ZERO } else { unit.stop_limit.unwrap_or(planned_work::LIMIT) };
            let grace = grace.min(self.left(None).unwrap_or(grace));
            endings.push(ProcessCleanup { owner: &unit.id, cgroup, grace, may_kill: unit.may_be_killed }.run());
        }
        futures_util::future::join_all(endings).await.into_iter().all(|left| left.is_empty())
    }

    /// A unit without processes has started something elsewhere, and only its stop command can end that.
    async fn require_stop_commands(&mut self, before: &Server, now: &Server) -> StepOutcome {
        for unit in now.units.iter().filter(|unit| unit.is_failed() && unit.remains_after_exit) {
            let earlier = before.unit(&unit.id).filter(|earlier| earlier.is_active());
            let had_processes =
                self.record.lasting.contains(&unit.id) || earlier.is_some_and(|earlier| !earlier.processes.is_empty());
            let has_failed = earlier.is_some()
                || (unit.has_failed_stop_command && self.record.is_started())
                || self.record.unstopped.contains(&unit.id);
            if has_failed && !had_processes && self.script_runs(unit).await? != Some(false) {
                self.record.unstopped.insert(unit.id.clone());
                let cause = format!(
                    "the stop command of {0} failed. End what the unit has started, then run: systemctl reset-failed {0}",
                    unit.id
                );
                return Err(exited(OCF_ERR_GENERIC, &self.with_log(unit, &cause, ANSWER_WAIT).await));
            }
        }
        Ok(())
    }
}
