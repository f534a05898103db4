//! One run of a server as a resource: its start and its check. `stop` has the stop. Called by `agents`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use engine::Operation;
use machine::mutex::lock;
use machine::process::{self, ProcessResult, Program, Termination, essentials};
use machine::systemd::{
    ANSWER_WAIT, Bus, BusError, Connections, Server, Transition, Unit, groups_instances, sync_journal, systemctl,
};
use model::agents::servers::WAIT_UNTIL_LISTENING;
use model::ids::ServiceName;
use model::sentence::Sentence;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::drop_ins::DropIns;
use super::jobs::Jobs;
use super::liveness::{Liveness, judge, starting};
use super::record::ServerRecord;
use super::{OWN_UNIT, planned_work};
use crate::resources::paths::SystemPaths;
use crate::resources::run::{
    EXIT_REASON, OCF_ERR_GENERIC, OCF_ERR_INSTALLED, OCF_ERR_UNIMPLEMENTED, OCF_NOT_RUNNING, OCF_SUCCESS, RunSpec,
    Runner,
};

/// Timeout for the log of a unit that has failed. Its recovery waits meanwhile.
const LOG_WAIT: Duration = Duration::from_millis(500);

/// Range of the pause between two looks at work of others. dpkg and rpm send no events, and D-Bus may not be running.
const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_secs(1);

/// Planned work that keeps a server down for this time raises an alarm.
const SHOWN_AFTER: Duration = Duration::from_secs(10);

/// Attempts to start or stop a unit. systemd may be re-executing, or another job may replace ours, for example if an
/// administrator restarts the unit.
pub(super) const TRIES: u32 = 3;

/// What the runs of all servers share.
#[derive(Debug, Default)]
pub(crate) struct Servers {
    pub(crate) drop_ins: DropIns,
    /// The servers that are down for planned work, each with its service and that work.
    pub(crate) down: watch::Sender<BTreeMap<String, (ServiceName, Sentence)>>,
    /// A check that began before the freeze must start nothing.
    pub(crate) frozen: Mutex<BTreeSet<ServiceName>>,
    /// A stop begins only when a canceled check has ended, because a check can start the server after an upgrade.
    turns: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
}

/// `Err` ends the run with that result.
pub(super) type StepOutcome<T = ()> = Result<T, ProcessResult>;

pub(super) fn bus_failure(error: BusError) -> ProcessResult {
    let code = if matches!(error, BusError::NoSystemd) { OCF_ERR_INSTALLED } else { OCF_ERR_GENERIC };
    exited(code, &error.to_string())
}

pub(super) fn exited(code: i32, output: &str) -> ProcessResult {
    ProcessResult { how: Termination::Exited(code), output: output.trim().to_owned(), duration: Duration::ZERO }
}

pub(crate) struct Resource<'a> {
    /// The unit as cluster.conf names it.
    pub(super) name: &'a str,
    pub(super) spec: &'a RunSpec,
    pub(super) places: &'a SystemPaths,
    servers: &'a Servers,
    abort: &'a CancellationToken,
    pub(super) bus: Bus,
    pub(super) record: ServerRecord,
    saved: ServerRecord,
    begun: Instant,
}

impl<'a> Resource<'a> {
    /// Runs the operation to completion. Returns an OCF exit code.
    pub(crate) async fn run(
        name: &'a str,
        spec: &'a RunSpec,
        places: &'a SystemPaths,
        servers: &'a Servers,
        abort: &'a CancellationToken,
    ) -> ProcessResult {
        let turn = Arc::clone(lock(&servers.turns).entry(name.to_owned()).or_default());
        let _turn = turn.lock().await;
        let bus = Bus::at(&places.systemd);
        let record = ServerRecord::load(&places.servers, name);
        let begun = Instant::now();
        let mut this = Self { name, spec, places, servers, abort, bus, saved: record.clone(), record, begun };
        let outcome = match spec.operation {
            Operation::Start => Box::pin(this.start()).await,
            Operation::Stop => Box::pin(this.stop()).await,
            Operation::Monitor => Box::pin(this.check()).await,
            Operation::MigrateTo | Operation::MigrateFrom => Err(exited(OCF_ERR_UNIMPLEMENTED, "")),
        };
        this.save();
        servers.down.send_if_modified(|down| down.remove(name).is_some());
        ProcessResult { duration: begun.elapsed(), ..outcome.err().unwrap_or_else(|| exited(OCF_SUCCESS, "")) }
    }

    pub(super) fn save(&mut self) {
        if self.record != self.saved {
            self.record.save(&self.places.servers, self.name);
            self.servers.drop_ins.cover(&self.record.units);
            self.saved.clone_from(&self.record);
        }
    }

    pub(super) async fn read(&mut self) -> StepOutcome<Server> {
        let connections = if self.spec.operation == Operation::Stop { Connections::All } else { Connections::Sample };
        let server = Box::pin(Server::read_with(&mut self.bus, self.name, &self.record.units, connections))
            .await
            .map_err(bus_failure)?;
        let is_resource = |unit: &str| self.servers.drop_ins.has_resource(|own| own == unit);
        if !self.record.is_started() && server.main().is_at_rest() {
            return server.without(is_resource).without_shared(&mut self.bus, is_resource).await.map_err(bus_failure);
        }
        // systemd stops all parts together.
        Ok(if self.spec.operation == Operation::Stop { server } else { server.without(is_resource) })
    }

    async fn start(&mut self) -> StepOutcome {
        self.abort.run_until_cancelled(self.servers.drop_ins.written()).await;
        let server = self.read().await?;
        let main = server.main();
        // systemd would queue the start behind the stop of this daemon (`drop_ins`), which waits for the start.
        if !main.is_active() && self.bus.state(OWN_UNIT).await.map_err(bus_failure)?.is_stopping() {
            return Err(self.too_late());
        }
        // systemd ignores the start of an active unit, even if its daemon is gone.
        let had_daemon = main.script().is_some() || self.record.lasting.contains(&main.id);
        let verb = if main.is_active() && had_daemon && !server.has_processes() { "restart" } else { "start" };
        let has_failed_status = self.script_runs(main).await.is_ok_and(|runs| runs == Some(false));
        self.record = ServerRecord { has_failed_status, ..ServerRecord::default() };
        self.record.observe(&server);
        for unit in &server.units {
            self.bus.reset_failed(&unit.id).await.map_err(bus_failure)?;
        }
        // A boot would start the enabled ones. A socket cannot start after its service.
        let enabled = server.units[1..].iter().filter(|unit| unit.file_state == "enabled" && !unit.is_active());
        let (sockets, others): (Vec<&str>, Vec<&str>) =
            enabled.map(|unit| unit.id.as_str()).partition(|id| id.ends_with(".socket"));
        self.start_beside(&sockets).await;
        Box::pin(self.start_main(&server, verb)).await?;
        self.start_beside(&Vec::from_iter(others.into_iter().filter(|id| !main.triggers.iter().any(|it| it == id))))
            .await;
        Box::pin(self.started()).await?;
        Box::pin(self.listening()).await
    }

    /// With `wait_until_listening`, the next resource starts only when it can connect to this server.
    async fn listening(&mut self) -> StepOutcome {
        if self.spec.parameters.get(WAIT_UNTIL_LISTENING).is_none_or(|waits| waits != "true") {
            return Ok(());
        }
        loop {
            let server = self.read().await?;
            if server.is_listening().await {
                return Ok(());
            }
            if let Liveness::Dead(unit) = judge(&server, &self.record) {
                return Err(exited(OCF_ERR_GENERIC, &self.with_log(unit, &unit.cause(), ANSWER_WAIT).await));
            }
            let state = format!("{EXIT_REASON}{} does not listen on any port or socket", self.name);
            self.pause(server.main().start_limit.or(Some(planned_work::LIMIT)), &state).await?;
        }
    }

    /// `started` waits for them, and judges the result.
    async fn start_beside(&self, units: &[&str]) {
        if !units.is_empty() {
            self.call(&[&["start", "--no-block", "--"], units].concat(), Some(ANSWER_WAIT)).await;
        }
    }

    async fn start_main(&mut self, server: &Server, verb: &str) -> StepOutcome {
        let before = server.main();
        let mut tries = 0;
        loop {
            let limit = self.left(server.limit(Transition::Start));
            let ended = self.job(verb, &[&before.id], limit).await.ok_or_else(|| self.too_late())?;
            match ended.how {
                Termination::Exited(OCF_SUCCESS) => return Ok(()),
                Termination::Exited(_) => {}
                _ => return Err(ended),
            }
            // systemd may have re-executed meanwhile, so systemctl missed the end of the start, or the start never ran.
            let now = self.settled().await?;
            if now.main().is_active() {
                return Ok(());
            }
            tries += 1;
            if tries == TRIES || now.main().invocation != before.invocation || now.main().load != "loaded" {
                let output = [ended.output, self.after_failed_start(before, &now).await].join("\n");
                return Err(ProcessResult { output, ..ended });
            }
        }
    }

    /// systemctl reports only that a start failed; the status has the exit code and the last lines of the log. If
    /// nothing has run, these are of an earlier start.
    async fn after_failed_start(&self, before: &Unit, now: &Server) -> String {
        let unit = now.units.iter().find(|unit| unit.is_failed()).unwrap_or(now.main());
        let has_run = unit.is_failed() || (!unit.invocation.is_empty() && unit.invocation != before.invocation);
        match unit.load.as_str() {
            "masked" | "not-found" => String::new(),
            "loaded" if has_run => self.status(unit, ANSWER_WAIT).await,
            "loaded" => self.status_with("--lines=0", unit, ANSWER_WAIT).await,
            // systemd has logged why it refuses the file.
            _ => self.status_with("--lines=2", unit, ANSWER_WAIT).await,
        }
    }

    /// systemctl also reports success if systemd skipped the start, or if only a part has failed.
    async fn started(&mut self) -> StepOutcome {
        let server = self.settled().await?;
        let main = server.main();
        self.record.observe(&server);
        if main.is_at_rest() && (main.is_skipped || main.result == "exec-condition") {
            let status = self.status(main, ANSWER_WAIT).await;
            // systemd forgets a unit that has ended, and its log can have earlier skips.
            let unknown = format!("{} has ended right after its start, or a condition of it is not met", main.id);
            let cause = status.trim_end().lines().last().filter(|line| line.contains("skipped because"));
            return Err(exited(OCF_ERR_GENERIC, cause.unwrap_or(&unknown)));
        }
        match judge(&server, &self.record) {
            Liveness::Dead(part) if part.id != main.id => {
                Err(exited(OCF_ERR_GENERIC, &self.with_log(part, &part.cause(), ANSWER_WAIT).await))
            }
            _ if self.is_empty_group(&server) => {
                Err(exited(OCF_ERR_GENERIC, &format!("{} has started none of its instances on this node", main.id)))
            }
            _ => Ok(()),
        }
    }

    /// Its instances may also be resources of their own.
    fn is_empty_group(&self, server: &Server) -> bool {
        let main = server.main();
        let instances = main.id.replace(".service", "@");
        main.is_group()
            && !server.units[1..].iter().any(Unit::is_active)
            && groups_instances(&main.id, &main.file)
            && !self.servers.drop_ins.has_resource(|unit| unit.starts_with(&instances))
    }

    /// The server after its jobs.
    async fn settled(&mut self) -> StepOutcome<Server> {
        loop {
            let server = self.read().await?;
            let Some(unit) = starting(&server) else { return Ok(server) };
            if (Jobs { places: self.places, units: &[&unit.id] }).cancel_held().await {
                return Err(self.too_late());
            }
            self.pause(server.limit(Transition::Start), &unit.text()).await?;
        }
    }

    /// Planned work is not a failure, so the check waits until it has ended.
    async fn check(&mut self) -> StepOutcome {
        let mut suspected = None;
        loop {
            let server = self.read().await?;
            let liveness = judge(&server, &self.record);
            let (work, limit) = if let Liveness::Changing(unit) = liveness {
                Jobs { places: self.places, units: &[&unit.id] }.cancel_held().await;
                (planned_work::of_systemd(unit), unit.limit(Transition::Restart).unwrap_or(planned_work::LIMIT))
            } else {
                let Some((unit, cause)) = self.fault(&server, liveness).await? else {
                    self.record.observe(&server);
                    return Ok(());
                };
                if !self.record.is_started() {
                    return Err(self.dead(&server, unit, &cause).await);
                }
                match planned_work::of_packages(&server, &self.record).await {
                    Some(work) => {
                        self.record.is_stopped_by_package = true;
                        self.save();
                        (work, planned_work::LIMIT)
                    }
                    None if self.record.is_stopped_by_package => return Box::pin(self.start_after_upgrade()).await,
                    // A restart may have begun or ended between the queries.
                    None if suspected.replace(unit.id.clone()).is_none() => continue,
                    None => return Err(self.dead(&server, unit, &cause).await),
                }
            };
            // A new daemon must join at once. Its next check waits.
            if self.spec.is_probe() && self.record.is_started() {
                return Ok(());
            }
            suspected = None;
            self.show(&work);
            self.pause(Some(limit), &format!("{EXIT_REASON}{work}, and that takes too long")).await?;
        }
    }

    fn show(&self, work: &Sentence) {
        if self.begun.elapsed() >= SHOWN_AFTER {
            let entry = (self.spec.service.clone(), work.clone());
            self.servers.down.send_if_modified(|down| down.insert(self.name.to_owned(), entry.clone()) != Some(entry));
        }
    }

    /// A package does not start a disabled unit, even if it has stopped it.
    async fn start_after_upgrade(&mut self) -> StepOutcome {
        if self.spec.is_probe() || lock(&self.servers.frozen).contains(&self.spec.service) {
            return Ok(());
        }
        tracing::info!("{}: starting {} again after the upgrade of its package", self.spec.service, self.name);
        self.begun = Instant::now();
        self.start().await
    }

    /// The unit that has failed, and how. An init script knows better than the unit that is generated from it.
    async fn fault<'s>(
        &mut self,
        server: &'s Server,
        liveness: Liveness<'s>,
    ) -> StepOutcome<Option<(&'s Unit, String)>> {
        let main = server.main();
        let dead = if let Liveness::Dead(unit) = liveness { Some((unit, unit.cause())) } else { None };
        let is_script = matches!(self.spec.runner, Runner::Script { .. });
        if !main.is_active() || (!is_script && server.has_processes()) {
            return Ok(dead);
        }
        let runs = self.script_runs(main).await?;
        self.record.has_passed_status |= runs == Some(true);
        // systemd never calls `status`, so it may never have worked.
        Ok(match runs.filter(|_| self.record.has_passed_status || !server.has_processes()) {
            Some(true) if is_script => None,
            Some(false) => dead.or(Some((main, format!("{} reports that the server is not running", main.file)))),
            _ => dead,
        })
    }

    /// What the init script of a unit reports. `None`: there is no script, or it cannot tell.
    pub(super) async fn script_runs(&self, unit: &Unit) -> StepOutcome<Option<bool>> {
        let Some(script) = unit.script() else { return Ok(None) };
        let environment = [essentials(), vec![("SYSTEMCTL_SKIP_REDIRECT".to_owned(), "1".to_owned())]].concat();
        let is_check = self.spec.operation == Operation::Monitor;
        let limit = if is_check { Duration::from_millis(self.spec.timeout_told_ms) } else { ANSWER_WAIT };
        let program = Program::new(script, &["status"], environment, limit);
        let ended = Box::pin(process::run(program, self.abort.clone())).await;
        let text = String::from_utf8_lossy(&std::fs::read(script).unwrap_or_default()).replace([' ', '"', '\''], "");
        let has_status = ["status)", "status|", "init-d-script"].iter().any(|words| text.contains(words));
        match ended.how {
            Termination::TimedOut | Termination::Aborted => Err(ended),
            _ if !has_status || ended.output.to_lowercase().contains("usage") => Ok(None),
            Termination::Exited(code @ 0..=3) => Ok(Some(code == 0)),
            _ => Ok(None),
        }
    }

    /// The result of a failed check. Only a server of which nothing is left is "not running".
    async fn dead(&self, server: &Server, unit: &Unit, cause: &str) -> ProcessResult {
        let is_unstopped = server.units.iter().any(|it| it.is_failed() && self.record.unstopped.contains(&it.id))
            || self.is_known_to_script(server.main()).await.unwrap_or(true);
        let code = match server.is_present(self.spec.allows_leftovers) || is_unstopped {
            true => OCF_ERR_GENERIC,
            false if server.main().is_missing() => OCF_ERR_INSTALLED,
            false => OCF_NOT_RUNNING,
        };
        if self.spec.is_probe() || !(unit.is_active() || unit.has_bad_result()) {
            return exited(code, cause);
        }
        exited(code, &self.with_log(unit, cause, LOG_WAIT).await)
    }

    pub(super) async fn with_log(&self, unit: &Unit, cause: &str, wait: Duration) -> String {
        format!("{}\n{EXIT_REASON}{cause}", self.status(unit, wait).await)
    }

    /// As `systemctl status` prints it, with the last lines that the unit has logged since its last start.
    async fn status(&self, unit: &Unit, wait: Duration) -> String {
        self.status_with("--lines=30", unit, wait).await
    }

    async fn status_with(&self, lines: &str, unit: &Unit, wait: Duration) -> String {
        // On a busy node, journald may lag behind the server. After a failed check, a quick repair matters more.
        if self.spec.operation != Operation::Monitor {
            sync_journal().await;
        }
        let status = ["status", lines, "--output=cat", "--no-pager", "--full", "--", &unit.id];
        self.call(&status, Some(wait)).await.output
    }

    fn too_late(&self) -> ProcessResult {
        exited(OCF_ERR_GENERIC, &Jobs { places: self.places, units: &[self.name] }.too_late())
    }

    /// `None`: see `Jobs::unless_held`.
    pub(super) async fn job(&self, verb: &str, units: &[&str], limit: Option<Duration>) -> Option<ProcessResult> {
        Jobs { places: self.places, units }.unless_held(self.call(&[&[verb, "--"], units].concat(), limit)).await
    }

    pub(super) async fn call(&self, arguments: &[&str], timeout: Option<Duration>) -> ProcessResult {
        systemctl::run_job(&self.places.systemctl, arguments, timeout, self.abort.clone()).await
    }

    /// The remaining time, by the timeout in cluster.conf or else by `limit`. The timeout of a check is no limit for
    /// planned work.
    pub(super) fn left(&self, limit: Option<Duration>) -> Option<Duration> {
        let configured = self.spec.timeout_ms.filter(|_| self.spec.operation != Operation::Monitor);
        Some(configured.map(Duration::from_millis).or(limit)?.saturating_sub(self.begun.elapsed()))
    }

    /// Waits for the next look. `state`: the output if the time is up.
    pub(super) async fn pause(&self, limit: Option<Duration>, state: &str) -> StepOutcome {
        let end = |how| ProcessResult { how, ..exited(OCF_ERR_GENERIC, state) };
        if self.left(limit).is_some_and(|left| left.is_zero()) {
            return Err(end(Termination::TimedOut));
        }
        let pause = tokio::time::sleep((self.begun.elapsed() / 8).clamp(POLL_MIN, POLL_MAX));
        self.abort
            .run_until_cancelled(pause)
            .await
            .ok_or_else(|| ProcessResult { output: String::new(), ..end(Termination::Aborted) })
    }
}
