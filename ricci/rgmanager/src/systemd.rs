//! systemd units as resources: start, stop and check with `systemctl`, within the timeouts of the unit.
//!
//! Called by `agents` for each run. systemd enforces the timeouts of the unit; this module only ends a `systemctl`
//! that gets no response. `drop_ins` prepares the units in the configuration.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use engine::Operation;
use shared::agents::mapping::{self, Runner};
use shared::conf::model::Conf;
use tokio_util::sync::CancellationToken;

use super::agents::{
    OCF_ERR_GENERIC, OCF_ERR_INSTALLED, OCF_ERR_UNIMPLEMENTED, OCF_NOT_RUNNING, OCF_SUCCESS, essentials,
};
use node::process::{self, Finished, How, Program};

/// The unit of this daemon.
pub(super) const OWN_UNIT: &str = "rgmanager.service";

/// Timeout for a query about a unit.
const ANSWER_WAIT: Duration = Duration::from_secs(20);

/// Timeout for the log of a unit that has failed. Its recovery waits meanwhile.
const LOG_WAIT: Duration = Duration::from_millis(500);

/// systemd applies the timeout of a unit to each step of a start or stop: the commands before and after, SIGTERM,
/// SIGKILL.
const STEPS: u32 = 4;

/// Time allowed for jobs that must finish before the unit starts or stops.
const QUEUE_WAIT: Duration = Duration::from_secs(90);

/// Polling interval while a unit is restarted externally. D-Bus would report completion, but may not be running.
const JOB_POLL: Duration = Duration::from_millis(250);

/// How often a start or stop that has not finished checks whether it waits for the stop of this daemon.
const HELD_POLL: Duration = Duration::from_secs(1);

/// Attempts to start or stop a unit. systemd may be re-executing, or another job may replace ours, for example if an
/// administrator restarts the unit.
const TRIES: u32 = 3;

/// Maximum number of dependent units to stop before a unit.
const DEPENDENTS_MAX: usize = 64;

const PROPERTIES: &str = "--property=Id,LoadState,ActiveState,SubState,Job,Result,ConditionResult,InvocationID,TimeoutStartUSec,TimeoutStopUSec,RequiredBy,BoundBy,ConsistsOf";

/// The properties of one unit.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Shown {
    id: String,
    load: String,
    active: String,
    sub: String,
    result: String,
    /// A condition of the unit was not met at its last start.
    is_skipped: bool,
    /// Changes with each start.
    invocation: String,
    /// The ID of the start, stop or restart that is running or queued.
    job: Option<u32>,
    /// `None`: no limit.
    start_limit: Option<Duration>,
    stop_limit: Option<Duration>,
    /// Units that systemd stops together with it.
    dependents: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    /// A job is starting, stopping or restarting the unit.
    Changing,
    Stopped,
    NotInstalled,
    /// Starting or stopping by itself: neither running nor safely stopped.
    Unclear,
}

impl Shown {
    fn state(&self) -> State {
        match self.active.as_str() {
            "active" | "reloading" | "refreshing" => State::Running,
            _ if self.job.is_some() => State::Changing,
            "inactive" | "failed" if self.load == "not-found" => State::NotInstalled,
            "inactive" | "failed" => State::Stopped,
            _ => State::Unclear,
        }
    }

    /// The longest time that an operation can take, whatever the unit does; `None`: unlimited.
    fn limit(&self, operation: Operation) -> Option<Duration> {
        let whole = |limit: Duration| limit * STEPS + QUEUE_WAIT;
        match operation {
            Operation::Start => self.start_limit.map(whole),
            Operation::Stop => self.stop_limit.map(whole),
            _ => Some(whole(self.start_limit?) + whole(self.stop_limit?)),
        }
    }

    fn text(&self) -> String {
        let result = if self.result.is_empty() || self.result == "success" {
            String::new()
        } else {
            format!(", result: {}", self.result)
        };
        format!("{} is {} ({}{result})", self.id, self.active, self.sub)
    }
}

/// One run of one unit.
pub(super) struct Unit<'a> {
    pub(super) systemctl: &'a Path,
    pub(super) name: &'a str,
    /// From cluster.conf; `None`: the unit's own limits apply.
    pub(super) timeout: Option<Duration>,
    pub(super) abort: &'a CancellationToken,
}

impl Unit<'_> {
    /// Runs the operation to completion. Returns an OCF exit code.
    pub(super) async fn run(&self, operation: Operation) -> Finished {
        let begun = Instant::now();
        let ended = match operation {
            Operation::Start => self.start(begun).await,
            Operation::Stop => self.stop(begun).await,
            Operation::Monitor => self.check(begun).await,
            Operation::MigrateTo | Operation::MigrateFrom => Err(exited(OCF_ERR_UNIMPLEMENTED, String::new())),
        };
        let ended = ended.unwrap_or_else(|ended| ended);
        Finished { duration: begun.elapsed(), ..ended }
    }

    async fn start(&self, begun: Instant) -> Result<Finished, Finished> {
        let (before, own) = tokio::try_join!(self.show(self.name), self.show(OWN_UNIT))?;
        // systemd would queue the start behind the stop of this daemon (`drop_ins`), which waits for the start.
        if own.active == "deactivating" && before.state() != State::Running {
            return Err(self.too_late());
        }
        let limit = before.limit(Operation::Start);
        let mut tries = 0;
        let ended = loop {
            let ended = self.job("start", self.left(begun, limit)).await.ok_or_else(|| self.too_late())?;
            match ended.how {
                How::Exited(OCF_SUCCESS) => return self.started(ended).await,
                How::Exited(_) => {}
                _ => return Ok(ended),
            }
            // systemd may have re-executed meanwhile, so systemctl missed the end of the start, or the start never ran.
            if matches!(self.check(begun).await?.how, How::Exited(OCF_SUCCESS)) {
                return Ok(exited(OCF_SUCCESS, ended.output));
            }
            let now = self.show(self.name).await?;
            tries += 1;
            if tries == TRIES || now.invocation != before.invocation || now.load != "loaded" {
                break ended;
            }
        };
        // systemctl reports only that it failed; its status has the exit code and the last lines of the log.
        let output = [ended.output, self.status(ANSWER_WAIT).await].join("\n");
        Ok(Finished { output, ..ended })
    }

    pub(super) fn too_late(&self) -> Finished {
        exited(OCF_ERR_GENERIC, format!("cannot start {} while rgmanager is stopping", self.name))
    }

    /// Runs a start or stop. `None`: it was canceled, see `cancel_held_job`.
    async fn job(&self, verb: &str, limit: Option<Duration>) -> Option<Finished> {
        self.unless_held(self.call(&[verb, "--", self.name], limit)).await
    }

    /// Like `job`, for any command that waits for a job of the unit.
    pub(super) async fn unless_held<T>(&self, call: impl Future<Output = T>) -> Option<T> {
        let (mut call, mut is_canceled) = (Box::pin(call), false);
        loop {
            match tokio::time::timeout(HELD_POLL, &mut call).await {
                Ok(ended) => return Some(ended).filter(|_| !is_canceled),
                Err(_) => is_canceled |= self.cancel_held_job().await.is_some(),
            }
        }
    }

    /// Once this daemon is stopping, a job of the unit that has not begun waits for that stop (`drop_ins`), which waits
    /// for the job. `None`: there is no such job.
    async fn cancel_held_job(&self) -> Option<()> {
        self.show(OWN_UNIT).await.ok().filter(|own| own.active == "deactivating")?;
        let shown = self.show(self.name).await.ok()?;
        let job = shown.job.filter(|_| !matches!(shown.active.as_str(), "activating" | "deactivating"))?;
        succeeds(self.systemctl, &["cancel", &job.to_string()]).await.then_some(())
    }

    /// systemctl also reports success if systemd skipped the start because a condition of the unit is not met.
    async fn started(&self, ended: Finished) -> Result<Finished, Finished> {
        let shown = self.show(self.name).await?;
        if !(shown.is_skipped && shown.state() == State::Stopped) {
            return Ok(ended);
        }
        let status = self.status(ANSWER_WAIT).await;
        let cause = status.lines().rev().find(|line| line.contains("skipped because"));
        let unknown = || format!("systemd skipped {} because a condition of the unit is not met", shown.id);
        Ok(exited(OCF_ERR_GENERIC, cause.map_or_else(unknown, str::to_owned)))
    }

    /// As `systemctl status` prints it, with the last lines that the unit has logged since its last start.
    async fn status(&self, wait: Duration) -> String {
        let status = ["status", "--lines=30", "--output=cat", "--no-pager", "--full", "--", self.name];
        self.call(&status, Some(wait)).await.output
    }

    /// Adds the log to the result of a check that found the unit failed.
    pub(super) async fn with_log(&self, checked: Finished) -> Finished {
        if !checked.output.contains(" is failed (") {
            return checked;
        }
        let output = [checked.output, self.status(LOG_WAIT).await].join("\n");
        Finished { output, ..checked }
    }

    /// systemctl waits only for the unit that it names. The parts of that unit (`PartOf=`) may stop after it, as the
    /// servers of Debian's postgresql.service do.
    async fn stop(&self, begun: Instant) -> Result<Finished, Finished> {
        let shown = self.show(self.name).await?;
        let units = self.with_dependents(&shown).await?;
        let mut last = Box::pin(self.stop_unit(shown, begun)).await?;
        for name in units.iter().skip(1) {
            if !matches!(last.how, How::Exited(OCF_SUCCESS)) {
                break;
            }
            let part = self.show(name).await?;
            if part.active == "deactivating" || (part.active == "active" && part.job.is_some()) {
                let unit = Unit { systemctl: self.systemctl, name, timeout: self.timeout, abort: self.abort };
                last = Box::pin(unit.stop_unit(part, begun)).await?;
            }
        }
        Ok(last)
    }

    async fn stop_unit(&self, mut shown: Shown, begun: Instant) -> Result<Finished, Finished> {
        let limit = shown.limit(Operation::Stop);
        let mut last = exited(OCF_SUCCESS, String::new());
        for _ in 0..TRIES {
            if matches!(shown.state(), State::Stopped | State::NotInstalled) {
                return Ok(exited(OCF_SUCCESS, last.output));
            }
            last = match self.is_leaving().await? {
                true => self.stop_now(&shown, self.left(begun, limit)).await?,
                false => match self.job("stop", self.left(begun, limit)).await {
                    Some(ended) => ended,
                    None => self.stop_now(&shown, self.left(begun, limit)).await?,
                },
            };
            if !matches!(last.how, How::Exited(_)) {
                return Ok(last);
            }
            shown = self.show(self.name).await?;
        }
        match shown.state() {
            State::Stopped | State::NotInstalled => Ok(exited(OCF_SUCCESS, last.output)),
            _ => Ok(exited(OCF_ERR_GENERIC, format!("{}\n{}", last.output, shown.text()))),
        }
    }

    /// The unit, then the units that systemd stops together with it.
    async fn with_dependents(&self, shown: &Shown) -> Result<Vec<String>, Finished> {
        let mut order = vec![shown.id.clone()];
        let mut next = 0;
        let mut dependents = shown.dependents.clone();
        loop {
            for name in dependents {
                if !order.contains(&name) && order.len() < DEPENDENTS_MAX && !name.ends_with(".target") {
                    order.push(name);
                }
            }
            next += 1;
            let Some(name) = order.get(next) else { break };
            dependents = self.show(name).await?.dependents;
        }
        Ok(order)
    }

    /// While this daemon is stopping, systemd queues every stop of a managed unit behind it (`drop_ins`), so these
    /// stops must bypass the ordering. systemd then skips the dependent units, so they are stopped first, by name.
    async fn stop_now(&self, shown: &Shown, limit: Option<Duration>) -> Result<Finished, Finished> {
        let order = self.with_dependents(shown).await?;
        let mut last = exited(OCF_SUCCESS, String::new());
        for name in order.iter().rev() {
            last = self.call(&["stop", "--job-mode=ignore-dependencies", "--", name], limit).await;
            if !matches!(last.how, How::Exited(_)) {
                break;
            }
        }
        Ok(last)
    }

    /// A restart by an administrator or a package is not a failure, so the check waits until it finishes.
    async fn check(&self, begun: Instant) -> Result<Finished, Finished> {
        loop {
            let shown = self.show(self.name).await?;
            let code = match shown.state() {
                State::Running => OCF_SUCCESS,
                State::Stopped => OCF_NOT_RUNNING,
                State::NotInstalled => OCF_ERR_INSTALLED,
                State::Unclear => OCF_ERR_GENERIC,
                State::Changing => {
                    self.cancel_held_job().await;
                    let limit = shown.limit(Operation::Monitor);
                    if self.left(begun, limit).is_some_and(|left| left.is_zero()) {
                        return Err(Finished { how: How::TimedOut, ..exited(OCF_ERR_GENERIC, shown.text()) });
                    }
                    tokio::select! {
                        () = tokio::time::sleep(JOB_POLL) => continue,
                        () = self.abort.cancelled() => {
                            return Err(Finished { how: How::Aborted, ..exited(OCF_ERR_GENERIC, shown.text()) });
                        }
                    }
                }
            };
            return Ok(exited(code, shown.text()));
        }
    }

    /// The remaining time, based on the limit in cluster.conf or else the unit's limit.
    fn left(&self, begun: Instant, limit: Option<Duration>) -> Option<Duration> {
        Some(self.timeout.or(limit)?.saturating_sub(begun.elapsed()))
    }

    /// Whether this daemon is being stopped, by itself or with the machine.
    async fn is_leaving(&self) -> Result<bool, Finished> {
        let own = self.show(OWN_UNIT).await?;
        Ok(own.active == "deactivating" || own.job.is_some())
    }

    async fn show(&self, name: &str) -> Result<Shown, Finished> {
        let begun = Instant::now();
        loop {
            let ended = self.call(&["show", PROPERTIES, "--", name], Some(ANSWER_WAIT)).await;
            match ended.how {
                How::Exited(0) => return Ok(read_shown(&ended.output)),
                // systemd re-executes after a package upgrade (`systemctl daemon-reexec`) and soon responds again.
                How::Exited(_) if begun.elapsed() < ANSWER_WAIT => tokio::time::sleep(JOB_POLL).await,
                _ => return Err(ended),
            }
        }
    }

    async fn call(&self, arguments: &[&str], timeout: Option<Duration>) -> Finished {
        systemctl(self.systemctl, arguments, timeout, self.abort.clone()).await
    }
}

async fn systemctl(path: &Path, arguments: &[&str], timeout: Option<Duration>, abort: CancellationToken) -> Finished {
    let arguments = ["--no-ask-password"].iter().chain(arguments).map(Into::into).collect();
    let program = Program { path: path.to_owned(), arguments, environment: essentials(), stdin: None, timeout };
    process::run(program, abort).await
}

/// Whether systemd runs on this machine (sd_booted(3)).
pub(super) fn is_running() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// Runs a `systemctl` command that does not wait for a unit.
pub(super) async fn succeeds(path: &Path, arguments: &[&str]) -> bool {
    matches!(systemctl(path, arguments, Some(ANSWER_WAIT), CancellationToken::new()).await.how, How::Exited(0))
}

/// The units among these that are running.
pub(super) async fn active(path: &Path, units: &BTreeSet<String>) -> BTreeSet<String> {
    if units.is_empty() {
        return BTreeSet::new();
    }
    let mut arguments = vec!["show", "--property=ActiveState", "--"];
    arguments.extend(units.iter().map(String::as_str));
    let shown = systemctl(path, &arguments, Some(ANSWER_WAIT), CancellationToken::new()).await;
    let states = shown.output.split("\n\n").map(|block| read_shown(block).state());
    units.iter().zip(states).filter(|(_, state)| *state == State::Running).map(|(unit, _)| unit.clone()).collect()
}

fn exited(code: i32, output: String) -> Finished {
    Finished { how: How::Exited(code), output: output.trim().to_owned(), duration: Duration::ZERO }
}

/// Parses text as systemctl output. Only for tests with malformed input.
pub(super) fn read_output(text: &str) {
    drop((read_shown(text), read_unsuitable(text), text.lines().filter_map(read_span).max()));
}

fn read_shown(output: &str) -> Shown {
    let mut shown = Shown::default();
    for (name, value) in output.lines().filter_map(|line| line.split_once('=')) {
        let value = value.trim();
        match name {
            "Id" => shown.id = value.to_owned(),
            "LoadState" => shown.load = value.to_owned(),
            "ActiveState" => shown.active = value.to_owned(),
            "SubState" => shown.sub = value.to_owned(),
            "Result" => shown.result = value.to_owned(),
            "ConditionResult" => shown.is_skipped = value == "no",
            "InvocationID" => shown.invocation = value.to_owned(),
            "Job" => shown.job = value.parse().ok().filter(|id| *id != 0),
            "TimeoutStartUSec" => shown.start_limit = read_span(value),
            "TimeoutStopUSec" => shown.stop_limit = read_span(value),
            "RequiredBy" | "BoundBy" | "ConsistsOf" => {
                shown.dependents.extend(value.split_whitespace().map(str::to_owned));
            }
            _ => {}
        }
    }
    shown
}

/// A time as systemctl prints it (systemd.time(7)): `1min 30s`, `infinity`. An invalid value means no limit.
fn read_span(text: &str) -> Option<Duration> {
    text.split_whitespace().try_fold(Duration::ZERO, |sum, part| {
        let digits = part.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number: f64 = part[..digits].parse().ok()?;
        let unit_s = match &part[digits..] {
            "us" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "min" => 60.0,
            "h" => 3_600.0,
            "d" => 86_400.0,
            "w" => 604_800.0,
            "month" => 2_629_800.0,
            "y" => 31_557_600.0,
            _ => return None,
        };
        Some(sum + Duration::try_from_secs_f64(number * unit_s).ok()?)
    })
}

/// Marks units as managed by the cluster, with a drop-in that a reboot removes. At shutdown such a unit keeps running
/// until this daemon has moved the services away; and systemd does not restart it by itself, because the cluster
/// decides about recovery.
pub(super) mod drop_ins {
    use std::io;

    use super::{ANSWER_WAIT, BTreeSet, CancellationToken, How, OWN_UNIT, Path, systemctl};

    /// systemd applies drop-ins in the order of their names, and `systemctl edit` writes `override.conf`.
    const FILE: &str = "zz-rgmanager.conf";
    /// Written by earlier releases.
    const OLD_FILE: &str = "50-rgmanager.conf";

    /// Updates `directory` so that exactly these units have a drop-in.
    pub(crate) async fn follow(directory: &Path, path: &Path, units: &BTreeSet<String>) {
        // systemd does not run here; the directory would tell other programs that it does (sd_booted(3)).
        if !directory.is_dir() {
            return;
        }
        match write(directory, units) {
            Ok(false) => {}
            Ok(true) => {
                let ended = systemctl(path, &["daemon-reload"], Some(ANSWER_WAIT), CancellationToken::new()).await;
                if !matches!(ended.how, How::Exited(0)) {
                    tracing::warn!("systemd did not reload its units: {}; run systemctl daemon-reload", ended.output);
                }
            }
            Err(error) => tracing::warn!(
                "cannot write to {} ({error}); at shutdown systemd may stop units before their services have moved away",
                directory.display()
            ),
        }
    }

    /// Whether anything changed.
    fn write(directory: &Path, units: &BTreeSet<String>) -> io::Result<bool> {
        let mut changed = false;
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(unit) = name.strip_suffix(".d") else { continue };
            changed |= std::fs::remove_file(entry.path().join(OLD_FILE)).is_ok();
            if !units.contains(unit) && std::fs::remove_file(entry.path().join(FILE)).is_ok() {
                changed = true;
                // The directory may contain other drop-ins.
                let _ = std::fs::remove_dir(entry.path());
            }
        }
        for unit in units {
            let folder = directory.join(format!("{unit}.d"));
            let (path, content) = (folder.join(FILE), content(unit));
            if std::fs::read_to_string(&path).is_ok_and(|known| known == content) {
                continue;
            }
            std::fs::create_dir_all(&folder)?;
            std::fs::write(&path, content)?;
            changed = true;
        }
        Ok(changed)
    }

    /// Units that never report a start if their configuration gives them nothing to do: systemd would wait for 90 s,
    /// then end them.
    const SILENT: [&str; 1] = ["keepalived.service"];

    fn content(unit: &str) -> String {
        let restart = if unit.ends_with(".service") { "\n[Service]\nRestart=no\n" } else { "" };
        let kind = if SILENT.contains(&unit) { "Type=exec\n" } else { "" };
        format!(
            "# Written by rgmanager: this unit belongs to a service of the cluster.\n[Unit]\nBefore={OWN_UNIT}\n{restart}{kind}"
        )
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn drop_ins_follow_the_configured_units_and_leave_others_alone() {
            let folder = tempfile::tempdir().unwrap();
            let units = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
            let foreign = folder.path().join("nginx.service.d/10-limits.conf");
            std::fs::create_dir_all(foreign.parent().unwrap()).unwrap();
            std::fs::write(&foreign, "[Service]\n").unwrap();
            assert!(write(folder.path(), &units(&["nginx.service", "db@1.service", "x.socket"])).unwrap());
            assert!(!write(folder.path(), &units(&["nginx.service", "db@1.service", "x.socket"])).unwrap());
            let read = |unit: &str| std::fs::read_to_string(folder.path().join(format!("{unit}.d")).join(FILE));
            assert!(read("nginx.service").unwrap().contains("Before=rgmanager.service\n\n[Service]\nRestart=no\n"));
            assert!(!read("x.socket").unwrap().contains("[Service]"));
            assert!(write(folder.path(), &units(&["keepalived.service", "x.socket"])).unwrap());
            assert!(read("keepalived.service").unwrap().contains("Type=exec\n"));
            assert!(read("nginx.service").is_err() && foreign.exists());
            assert!(!folder.path().join("db@1.service.d").exists());
        }
    }
}

/// Whether the machine is shutting down.
pub(super) async fn is_shutting_down(path: &Path) -> bool {
    let asked = systemctl(path, &["is-system-running"], Some(ANSWER_WAIT), CancellationToken::new()).await;
    asked.output.trim() == "stopping"
}

/// The units that are configured as resources.
pub(crate) fn managed(conf: &Conf) -> BTreeSet<String> {
    let resources = conf.services.iter().flat_map(shared::tree::start_order);
    let units = resources.filter_map(|resource| match mapping::map(resource).ok()?.runner {
        Runner::Systemd { unit } => Some(unit),
        _ => None,
    });
    units.collect()
}

/// The message for a unit that systemd also starts at boot.
pub(crate) fn enabled_text(unit: &str) -> String {
    format!(
        "{unit} belongs to the cluster but also starts at boot, so that it may run on two nodes. Disable it with: systemctl disable {unit}"
    )
}

/// Units that cannot be resources on this node as they are.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Unsuitable {
    /// Systemd also starts them at boot, before the cluster has decided where they run.
    pub at_boot: Vec<String>,
    /// The same for the units of Podman, each with its file.
    pub quadlets: Vec<(String, String)>,
    /// Not installed.
    pub(crate) missing: Vec<String>,
}

/// The units among these that are not suitable.
pub async fn unsuitable(path: &Path, units: &BTreeSet<String>) -> Unsuitable {
    if units.is_empty() {
        return Unsuitable::default();
    }
    let mut arguments = vec!["show", "--property=Id,LoadState,UnitFileState,WantedBy,SourcePath", "--"];
    arguments.extend(units.iter().map(String::as_str));
    let shown = systemctl(path, &arguments, Some(ANSWER_WAIT), CancellationToken::new()).await;
    read_unsuitable(&shown.output)
}

fn read_unsuitable(output: &str) -> Unsuitable {
    let value = |block: &str, name: &str| {
        let found = block.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        found.unwrap_or_default().to_owned()
    };
    let with = |name: &str, state: &str| {
        let blocks = output.split("\n\n").filter(|block| value(block, name) == state);
        blocks.map(|block| value(block, "Id")).collect()
    };
    // Podman's generator follows the section [Install] of a Quadlet, and systemd cannot disable the result.
    let is_quadlet = |block: &&str| {
        value(block, "UnitFileState") == "generated" && value(block, "SourcePath").contains("/containers/systemd/")
    };
    let is_wanted = |block: &&str| value(block, "WantedBy").split(' ').any(|unit| unit.ends_with(".target"));
    let quadlets = output
        .split("\n\n")
        .filter(is_quadlet)
        .filter(is_wanted)
        .map(|block| (value(block, "Id"), value(block, "SourcePath")));
    Unsuitable {
        at_boot: with("UnitFileState", "enabled"),
        quadlets: quadlets.collect(),
        missing: with("LoadState", "not-found"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_that_somebody_restarts_is_changing_and_one_that_stops_by_itself_is_unclear() {
        let state = |active: &str, job: &str, load: &str| {
            read_shown(&format!("Id=x.service\nLoadState={load}\nActiveState={active}\nJob={job}\n")).state()
        };
        assert_eq!(state("active", "", "loaded"), State::Running);
        // Queued behind rgmanager at shutdown: it still runs.
        assert_eq!(state("active", "712", "loaded"), State::Running);
        assert_eq!(state("deactivating", "712", "loaded"), State::Changing);
        assert_eq!(state("inactive", "712", "loaded"), State::Changing);
        assert_eq!(state("deactivating", "", "loaded"), State::Unclear);
        assert_eq!(state("failed", "", "loaded"), State::Stopped);
        assert_eq!(state("inactive", "0", "masked"), State::Stopped);
        assert_eq!(state("inactive", "", "not-found"), State::NotInstalled);
    }

    #[test]
    fn times_are_read_as_systemctl_prints_them() {
        for (text, seconds) in
            [("1min 30s", Some(90.0)), ("5min 20s 100ms", Some(320.1)), ("infinity", None), ("1h", Some(3600.0))]
        {
            assert_eq!(read_span(text).map(|span| span.as_secs_f64()), seconds, "{text}");
        }
    }

    #[test]
    fn stop_limit_follows_the_unit_timeout() {
        let shown = read_shown("TimeoutStopUSec=1min\nTimeoutStartUSec=infinity\n");
        assert!(shown.limit(Operation::Stop).is_some_and(|limit| limit >= Duration::from_secs(240)));
        assert_eq!((shown.limit(Operation::Start), shown.limit(Operation::Monitor)), (None, None));
    }

    #[test]
    fn units_that_start_at_boot_or_are_not_installed_are_not_suitable() {
        let output = "Id=a.service\nLoadState=loaded\nUnitFileState=enabled\n\nId=b.service\nLoadState=loaded\n\
            UnitFileState=disabled\n\nId=c.service\nLoadState=not-found\nUnitFileState=";
        let expected =
            Unsuitable { at_boot: vec!["a.service".into()], quadlets: Vec::new(), missing: vec!["c.service".into()] };
        assert_eq!(read_unsuitable(output), expected);
    }
}
