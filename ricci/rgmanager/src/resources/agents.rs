//! Runs one operation of one resource: an OCF resource agent, an init script, or a systemd unit.
//!
//! Called by the driver for `Action::RunAgent`; the result is sent to a channel. Contains the calling conventions of
//! the three kinds, but nothing about services, trees or recovery: a failure is an exit code, and nothing is retried.
//! All exit codes are converted to OCF codes (rhel6.md#log-messages); `None`: there is no valid exit code.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use engine::{Operation, RunId};
use machine::cgroup::Cgroups;
use machine::clock::millis;
use machine::mutex::lock;
use machine::process::{self, ProcessResult, Program, Termination, essentials};
use machine::{links, systemd};
use model::conf::secrets::sealed::referred;
use model::ids::{ResourceName, ServiceName};
use node::agents::guests::choose_definition;
use node::agents::parameters;
use node::output::masking::{mask, mask_log};
use node::output::server_passwords::Settings;
use node::secrets::SecretError;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::address::{self, disconnect, lingering, probe};
use super::output::known_passwords::KnownPasswords;
use super::output::ports;
use super::output::quoted_settings::withhold_quotes;
use super::paths::{AGENT_STATE, SystemPaths};
use super::run::{
    NOT_MOVED, OCF_DEGRADED, OCF_DEGRADED_PROMOTED, OCF_ERR_ARGS, OCF_ERR_GENERIC, OCF_ERR_INSTALLED, OCF_ERR_PERM,
    OCF_ERR_UNIMPLEMENTED, OCF_NOT_RUNNING, OCF_RUNNING_PROMOTED, OCF_SUCCESS, RunResult, RunSpec, Runner,
};
use super::units;
use super::{file_system_check, migration, mounts, orphaned_agents, overlooked_processes, symlinks};

/// Maximum concurrent checks. More would only compete for the processors. A hanging check blocks its slot until its
/// timeout.
const CHECKS_MAX: usize = 128;

/// Maximum concurrent starts and stops. They do not share the limit of the checks, so that hanging checks do not delay
/// a recovery.
const CHANGES_MAX: usize = 512;

/// The first step of every run, in a shell because that starts in half a millisecond: it records the run, enters the
/// cgroup (`$0`, or `none`), drops the daemon's protection from the out-of-memory killer, and executes the agent.
/// Agents create child processes immediately, so all this must happen first. If a step fails, the agent still runs,
/// because the service is more important.
const ENTER: &str = "{ echo $$ > \"$RGMANAGER_RUN\"; [ \"$0\" = none ] || echo 0 > \"$0/cgroup.procs\"; \
                     echo 0 > /proc/self/oom_score_adj; } 2> /dev/null; exec \"$@\"";

/// All runs of this daemon.
#[derive(Debug, Clone)]
pub struct Runs {
    inner: Arc<AgentsState>,
}

#[derive(Debug)]
struct AgentsState {
    places: SystemPaths,
    cgroups: Option<Cgroups>,
    results: mpsc::Sender<RunResult>,
    aborts: Mutex<BTreeMap<RunId, CancellationToken>>,
    tasks: Mutex<JoinSet<()>>,
    checks: Semaphore,
    changes: Semaphore,
    servers: units::Servers,
    passwords: KnownPasswords,
}

impl SystemPaths {
    /// Has the last output of this action that quoted settings. Deleted by a reboot.
    pub(crate) fn output_file(&self, service: &ServiceName, resource: &ResourceName, action: &str) -> PathBuf {
        self.records.with_file_name("output").join(format!("{}.{action}", instance(service, resource)))
    }
}

impl Runs {
    /// Results are sent to `results`. A full channel delays finished runs, never running ones.
    pub fn new(places: SystemPaths, cgroups: Option<Cgroups>, results: mpsc::Sender<RunResult>) -> Self {
        Self {
            inner: Arc::new(AgentsState {
                places,
                cgroups,
                results,
                aborts: Mutex::default(),
                tasks: Mutex::default(),
                checks: Semaphore::new(CHECKS_MAX),
                changes: Semaphore::new(CHANGES_MAX),
                servers: units::Servers::default(),
                passwords: KnownPasswords::default(),
            }),
        }
    }

    /// Starts a run and returns immediately. Exactly one `RunResult` with its ID follows.
    pub fn start(&self, spec: RunSpec) {
        let runs = self.clone();
        let settings = spec.settings();
        self.start_with((spec.id, spec.is_probe()), settings, |abort| async move { runs.call(spec, abort).await });
    }

    /// Like `start`, for work that consists of several calls.
    pub(crate) fn start_with<F>(
        &self,
        (id, is_probe): (RunId, bool),
        settings: Settings,
        work: impl FnOnce(CancellationToken) -> F,
    ) where
        F: Future<Output = RunResult> + Send + 'static,
    {
        let abort = CancellationToken::new();
        lock(&self.inner.aborts).insert(id, abort.clone());
        let inner = Arc::clone(&self.inner);
        let work = work(abort);
        let mut tasks = lock(&self.inner.tasks);
        // Finished tasks are collected here, so that the set holds the running ones only.
        while tasks.try_join_next().is_some() {}
        tasks.spawn(async move {
            let finished = work.await;
            let finished = if is_probe || finished.code == Some(0) {
                finished
            } else {
                Box::pin(inner.explain(finished, &settings)).await
            };
            let is_well = !is_probe && finished.operation == Operation::Monitor && finished.code == Some(0);
            lock(&inner.aborts).remove(&id);
            // If there is no receiver, the driver has stopped, and the result is not needed.
            let _ = inner.results.send(finished).await;
            if is_well && inner.passwords.is_due(&settings) {
                inner.passwords.read(&settings).await;
            }
        });
    }

    /// Runs an agent and returns its result to the caller only.
    pub(crate) async fn call(&self, spec: RunSpec, abort: CancellationToken) -> RunResult {
        Box::pin(self.inner.run(spec, abort)).await
    }

    /// For a trial: the program of a run, without a cgroup. `Err`: why the run would be refused.
    pub(crate) async fn dry_run(&self, mut spec: RunSpec) -> Result<Option<Program>, String> {
        choose_definition(&spec.definitions, &mut spec.parameters).await;
        self.inner.resolve(&mut spec).map_err(|refused| refused.to_string())?;
        let Runner::Ocf { provider, kind } = &spec.runner else { return Ok(None) };
        let Invocation { path, arguments, environment } =
            self.inner.ocf(&spec, provider, kind).map_err(|refused| refused.to_string())?;
        Ok(Some(Program { path, arguments, environment, stdin: None, timeout: None }))
    }

    /// Kills the process group of a run; its `RunResult` is still delivered. Unknown IDs belong to runs that have
    /// just finished.
    pub fn abort(&self, id: RunId) {
        if let Some(abort) = lock(&self.inner.aborts).get(&id) {
            abort.cancel();
        }
    }

    pub(crate) fn passwords(&self) -> &KnownPasswords {
        &self.inner.passwords
    }

    pub(crate) fn servers(&self) -> &units::Servers {
        &self.inner.servers
    }

    /// Keeps the drop-ins of the units up to date. Never returns.
    pub(crate) async fn keep_drop_ins(self) {
        self.inner.servers.drop_ins.run(&self.inner.places).await;
    }

    /// The number of runs in progress.
    pub fn running(&self) -> usize {
        lock(&self.inner.aborts).len()
    }
}

/// Creates the directory for agents' state files, as the agents' package does at boot, and the directory for run
/// records.
pub fn prepare(places: &SystemPaths) -> std::io::Result<()> {
    std::fs::create_dir_all(&places.records)?;
    std::fs::create_dir_all(AGENT_STATE)?;
    std::fs::set_permissions(AGENT_STATE, std::fs::Permissions::from_mode(0o1755))
}

impl AgentsState {
    async fn run(&self, mut spec: RunSpec, abort: CancellationToken) -> RunResult {
        let lane = if spec.operation == Operation::Monitor { &self.checks } else { &self.changes };
        let Ok(_place) = lane.acquire().await else {
            unreachable!("the lanes are never closed");
        };
        // Regular checks must detect later changes to an address. A separate run stops what they find.
        if spec.interval_ms == 0
            && let Some(address) = probe::address_of(&spec)
            && probe::is_of_corosync(address).await
        {
            let (code, output) = probe::leave_alone(spec.operation, address);
            return spec.refused(code, output);
        }
        if let (Some(address), Some(ping)) = (spec.address_to_probe, &self.places.ping)
            && probe::is_taken_at_first_start(ping, (address, &spec.probed_with), &abort).await
        {
            let advice = "use an unused address, or remove it from the other machine";
            let output = format!("another machine already uses the address {address}; {advice}");
            return RunResult { is_address_taken: true, ..spec.refused(OCF_ERR_GENERIC, output) };
        }
        address::stop_marks::before_run(&spec);
        // These tasks end with the run.
        let _closing = JoinSet::from_iter(spec.served_addresses.iter().copied().map(disconnect::during_slow_stop));
        let begun = Instant::now();
        let mut is_placed = false;
        if self.places.sets_addresses {
            if Box::pin(lingering::begin(&spec)).await || (spec.hands_over && Box::pin(address::hand_over(&spec)).await)
            {
                return RunResult { duration_ms: millis(begun.elapsed()), ..spec.refused(OCF_SUCCESS, String::new()) };
            }
            if spec.operation == Operation::Start {
                Box::pin(lingering::before_start(&spec)).await;
                address::record::before_start(&spec);
                is_placed = address::place(&spec);
            }
        }
        if let Some(unit) = Box::pin(self.unit_of(&spec.runner)).await {
            return self.run_unit(&spec, &unit, &abort).await;
        }
        choose_definition(&spec.definitions, &mut spec.parameters).await;
        let program = self.resolve(&mut spec).and_then(|secrets| Ok((self.program(&spec)?, secrets)));
        let (program, secrets) = match program {
            Ok(program) => program,
            Err(refused) => return self.with_address(&spec, refused.finished(&spec)),
        };
        if self.places.sets_addresses && address::is_in_place(&spec) {
            return with_link(&spec, spec.refused(OCF_SUCCESS, String::new()));
        }
        if is_placed {
            let started =
                RunResult { duration_ms: millis(begun.elapsed()), ..spec.refused(OCF_SUCCESS, String::new()) };
            address::stop_marks::after_success(&spec);
            return with_link(&spec, self.with_address(&spec, started));
        }
        let earlier = self.living(&spec);
        let removes_address = self.places.sets_addresses && spec.operation == Operation::Stop;
        if removes_address {
            Box::pin(disconnect::before_stop(&spec)).await;
        }
        if spec.operation == Operation::Start {
            symlinks::follow(&spec, true).await;
        }
        let agent = Box::pin(process::run(program, abort.clone()));
        let ended = Box::pin(mounts::around(&spec, self.cgroups.as_ref(), agent)).await;
        symlinks::follow(&spec, false).await;
        if removes_address {
            Box::pin(disconnect::end_hold(&spec)).await;
        }
        if spec.operation == Operation::Stop {
            address::end_announcements(&spec);
        }
        // The record does not exist if the run never reached its first step.
        let _ = std::fs::remove_file(self.record(spec.id));
        let finished = self.with_address(&spec, finished(&spec, ended, &secrets));
        let mut finished = file_system_check::with_locks(&spec, with_link(&spec, finished));
        if spec.operation == Operation::MigrateTo && finished.code == Some(OCF_ERR_GENERIC) {
            return self.find_guest(spec, finished, abort).await;
        }
        let is_failed_stop = spec.operation == Operation::Stop && finished.code == Some(OCF_ERR_GENERIC);
        if is_failed_stop && self.places.sets_addresses && address::is_gone(&spec) {
            finished.code = Some(OCF_SUCCESS);
        }
        let finished = overlooked_processes::after_run(&spec, self.cgroups.as_ref(), finished).await;
        if finished.code != Some(OCF_SUCCESS) {
            return with_earlier(finished, &earlier, &self.living(&spec));
        }
        address::stop_marks::after_success(&spec);
        if removes_address {
            if let Err(error) = address::remove_leftover(&spec) {
                return spec.refused(OCF_ERR_GENERIC, format!("cannot remove the address: {error}"));
            }
            disconnect::after_stop(&spec);
        }
        finished
    }

    fn with_address(&self, spec: &RunSpec, finished: RunResult) -> RunResult {
        if self.places.sets_addresses { address::record::after_run(spec, finished) } else { finished }
    }

    /// The unit that runs a resource. Most installed init scripts only pass their arguments to systemctl.
    async fn unit_of(&self, runner: &Runner) -> Option<String> {
        match runner {
            Runner::Systemd { unit } => Some(if unit.contains('.') { unit.clone() } else { format!("{unit}.service") }),
            Runner::Script { path } if systemd::is_running() && systemd::redirects(path) => {
                let name = systemd::unit_of_script(path.to_str()?)?;
                // A new script has no unit yet, and makes systemd generate one.
                let is_new = !units::ServerRecord::load(&self.places.servers, &name).is_started()
                    && systemd::Bus::at(&self.places.systemd).unit(&name).await.is_ok_and(|unit| unit.is_missing());
                (!is_new).then_some(name)
            }
            _ => None,
        }
    }

    async fn run_unit(&self, spec: &RunSpec, unit: &str, abort: &CancellationToken) -> RunResult {
        let systemctl = &self.places.systemctl;
        if let Err(refused) = check_word(unit).and_then(|()| check_executable(systemctl)) {
            return refused.finished(spec);
        }
        let ended = Box::pin(units::Resource::run(unit, spec, &self.places, &self.servers, abort)).await;
        // Its exit codes are those of OCF, also for a script.
        finished(&RunSpec { runner: Runner::Systemd { unit: unit.to_owned() }, ..spec.clone() }, ended, &[])
    }

    /// Prepares the output of a failure for other members and for people.
    async fn explain(&self, failed: RunResult, settings: &Settings) -> RunResult {
        let secrets = &self.places.secrets;
        let of_node: Vec<String> = secrets.names().iter().filter_map(|name| secrets.read(name).ok()).collect();
        let mut output = mask_log(&failed.output, &of_node);
        if failed.operation != Operation::Stop
            && let Some(finding) = ports::finding(&output).await
        {
            output = format!("{}\n{finding}", output.trim_end());
        }
        let file = self.places.output_file(&failed.service, &failed.resource, failed.operation.name());
        let passwords = self.passwords.for_failure(settings).await;
        RunResult { output: withhold_quotes(&output, passwords.as_ref(), &file), ..failed }
    }

    /// VirtualDomain reports every failed migration in the same way. Whether the virtual machine still runs here
    /// determines what the cluster may do, so its status is checked.
    async fn find_guest(&self, spec: RunSpec, failed: RunResult, abort: CancellationToken) -> RunResult {
        let mut check = RunSpec { operation: Operation::Monitor, peer: None, interval_ms: 0, depth: 0, ..spec };
        // These scripts check the service inside the VM, not whether the VM is running.
        check.parameters.remove("monitor_scripts");
        let Ok(program) = self.program(&check) else { return failed };
        let ended = process::run(program, abort).await;
        let _ = std::fs::remove_file(self.record(check.id));
        let code = match finished(&check, ended, &[]).code {
            Some(OCF_SUCCESS) => Some(NOT_MOVED),
            Some(OCF_NOT_RUNNING) => Some(OCF_NOT_RUNNING),
            _ => failed.code,
        };
        RunResult { code, ..failed }
    }

    /// The running processes of a resource that is about to start. An agent's stop can leave some of them, for
    /// example workers whose master was killed.
    fn living(&self, spec: &RunSpec) -> BTreeMap<u32, String> {
        let cgroups = self.cgroups.as_ref().filter(|_| spec.action() == Operation::Start.name());
        cgroups.map(|cgroups| cgroups.living(&spec.instance, &spec.resource)).unwrap_or_default()
    }

    /// Replaces references with their secrets, and returns the secrets.
    fn resolve(&self, spec: &mut RunSpec) -> Result<Vec<String>, LaunchError> {
        let mut secrets = Vec::new();
        let operation = spec.operation;
        let mut lacking = None;
        spec.parameters.retain(|_, value| {
            let Some(name) = referred(value) else { return true };
            match self.places.secrets.read(name) {
                Ok(secret) => {
                    secrets.push(secret.clone());
                    *value = secret;
                    true
                }
                // A resource that already runs is checked and stopped without the secret; otherwise it could not be
                // stopped.
                Err(error) if operation != Operation::Start => {
                    tracing::warn!("{} {}: {}", spec.service, spec.resource, model::chain(&error));
                    false
                }
                Err(error) => {
                    lacking.get_or_insert(error);
                    true
                }
            }
        });
        lacking.map_or(Ok(secrets), |error| Err(LaunchError::Secret(error)))
    }

    fn program(&self, spec: &RunSpec) -> Result<Program, LaunchError> {
        let invocation = match &spec.runner {
            Runner::Ocf { provider, kind } => self.place(spec, self.ocf(spec, provider, kind)?),
            Runner::Script { path } => self.place(spec, script(spec, path)?),
            // systemd keeps its units in their own cgroups, and their starts outlive any systemctl: see `run_unit`.
            Runner::Systemd { .. } => return Err(LaunchError::NothingToRun(OCF_ERR_UNIMPLEMENTED)),
            Runner::Grouping => return Err(LaunchError::NothingToRun(self.grouping(spec))),
        };
        let Invocation { path, arguments, environment } = invocation;
        let timeout = spec.timeout_ms.map(Duration::from_millis);
        Ok(Program { path, arguments, environment, stdin: None, timeout })
    }

    /// Performs a grouping's operation, which needs no process. Returns the exit code.
    fn grouping(&self, spec: &RunSpec) -> i32 {
        let path = self.places.groupings.join(instance(&spec.instance, &spec.resource));
        let done = match spec.operation {
            Operation::Monitor => return if path.exists() { 0 } else { OCF_NOT_RUNNING },
            Operation::Start => {
                std::fs::create_dir_all(&self.places.groupings).and_then(|()| std::fs::write(&path, ""))
            }
            Operation::Stop => match std::fs::remove_file(&path) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
                other => other,
            },
            Operation::MigrateTo | Operation::MigrateFrom => return OCF_ERR_UNIMPLEMENTED,
        };
        i32::from(done.is_err())
    }

    /// Wraps the invocation in the first step (`ENTER`).
    fn place(&self, spec: &RunSpec, mut invocation: Invocation) -> Invocation {
        let cgroup = self.cgroups.as_ref().map(|cgroups| {
            // Agents also start servers when they change the role of a copy.
            let stays = matches!(spec.action(), "start" | "promote" | "demote" | "notify");
            cgroups.of_run(&spec.instance, &spec.resource, stays).inspect_err(|error| {
                tracing::warn!("{} {}: running without a cgroup: {error}", spec.service, spec.resource);
            })
        });
        let cgroup = cgroup.and_then(Result::ok).unwrap_or_else(|| "none".into());
        let mut arguments: Vec<OsString> = vec!["-c".into(), ENTER.into(), cgroup.into(), invocation.path.into()];
        arguments.append(&mut invocation.arguments);
        let record = self.record(spec.id).to_string_lossy().into_owned();
        invocation.environment.push((orphaned_agents::VARIABLE.to_owned(), record));
        // dash drops the variables that it cannot read. bash passes them on, but starts more slowly.
        let needs_bash = invocation.environment.iter().any(|(name, _)| name.contains(['-', '.']));
        let shell = if needs_bash { "/bin/bash" } else { "/bin/sh" };
        Invocation { path: shell.into(), arguments, environment: invocation.environment }
    }

    fn record(&self, id: RunId) -> PathBuf {
        self.places.records.join(id.0.to_string())
    }

    fn ocf(&self, spec: &RunSpec, provider: &str, kind: &str) -> Result<Invocation, LaunchError> {
        check_word(provider)?;
        check_word(kind)?;
        let path = self.places.ocf_root.join("resource.d").join(provider).join(kind);
        check_executable(&path)?;
        let operation = spec.action();
        let agent_instance = spec.agent_instance.clone().unwrap_or_else(|| instance(&spec.instance, &spec.resource));
        let mut environment = essentials();
        for (name, value) in [
            ("OCF_ROOT", self.places.ocf_root.to_string_lossy().into_owned()),
            ("OCF_RA_VERSION_MAJOR", "1".into()),
            ("OCF_RA_VERSION_MINOR", "1".into()),
            ("OCF_RESOURCE_INSTANCE", agent_instance),
            ("OCF_RESOURCE_TYPE", kind.to_owned()),
            ("OCF_RESOURCE_PROVIDER", provider.to_owned()),
            ("OCF_CHECK_LEVEL", spec.depth.to_string()),
            // Agents limit their own waiting by these values (milliseconds), and recognize a probe by the interval.
            ("OCF_RESKEY_CRM_meta_timeout", spec.timeout_told_ms.to_string()),
            ("OCF_RESKEY_CRM_meta_interval", spec.interval_ms.to_string()),
            ("OCF_RESKEY_CRM_meta_name", operation.to_owned()),
            // Without a facility agents log to standard error, which is kept with the run.
            ("HA_LOGFACILITY", "none".into()),
            ("HA_debug", "0".into()),
            ("HA_RSCTMP", AGENT_STATE.into()),
        ] {
            environment.push((name.to_owned(), value));
        }
        let told = match spec.operation {
            Operation::MigrateTo => Some("OCF_RESKEY_CRM_meta_migrate_target"),
            Operation::MigrateFrom => Some("OCF_RESKEY_CRM_meta_migrate_source"),
            Operation::Start | Operation::Stop | Operation::Monitor => None,
        };
        environment.extend(told.zip(spec.peer.clone()).map(|(name, peer)| (name.to_owned(), peer)));
        environment.extend(spec.variables.iter().cloned());
        for (name, value) in &spec.parameters {
            check_parameter(name, value)?;
            environment.push((format!("OCF_RESKEY_{name}"), value.clone()));
        }
        if spec.operation == Operation::MigrateTo && kind == "VirtualDomain" {
            let parameters = spec.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            let transport = migration::default_transport(parameters, Path::new("/"));
            environment.extend(transport.map(|name| ("OCF_RESKEY_migration_transport".to_owned(), name.to_owned())));
        }
        // From 4.17 on, the agent fails without a carrier. `link_of` decides that.
        if kind == "IPaddr2" && !spec.parameters.contains_key("check_link_status") {
            environment.push(("OCF_RESKEY_check_link_status".to_owned(), "false".to_owned()));
        }
        let (path, arguments) = match spec.action {
            Some(action) => (path, vec![action.into()]),
            None => file_system_check::command(spec, path, &self.places.rgmanager),
        };
        Ok(Invocation { path, arguments, environment })
    }
}

struct Invocation {
    path: PathBuf,
    arguments: Vec<OsString>,
    environment: Vec<(String, String)>,
}

fn script(spec: &RunSpec, path: &Path) -> Result<Invocation, LaunchError> {
    check_executable(path)?;
    let verb = match spec.operation {
        Operation::Start => "start",
        Operation::Stop => "stop",
        Operation::Monitor => "status",
        Operation::MigrateTo | Operation::MigrateFrom => return Err(LaunchError::NothingToRun(OCF_ERR_UNIMPLEMENTED)),
    };
    Ok(Invocation { path: path.to_owned(), arguments: vec![verb.into()], environment: essentials() })
}

/// `OCF_RESOURCE_INSTANCE`: agents build file names from it and cut it at a colon, so it has neither slash nor colon;
/// names that would collide as a result get a distinct number.
pub(crate) fn instance(service: &ServiceName, resource: &ResourceName) -> String {
    let full = format!("{}.{}", service.bare(), resource.as_str().replacen(':', ".", 1));
    let mut number = 0xcbf2_9ce4_8422_2325_u64;
    let mut replaced = false;
    let mut text: String = full
        .chars()
        .map(|letter| {
            number = (number ^ u64::from(letter)).wrapping_mul(0x0100_0000_01b3);
            if letter.is_alphanumeric() || matches!(letter, '.' | '_' | '-') {
                letter
            } else {
                replaced = true;
                '_'
            }
        })
        .collect();
    if replaced {
        text.push_str(&format!("-{:06x}", number & 0xff_ffff));
    }
    text
}

/// Why no process was started.
#[derive(Debug, thiserror::Error)]
enum LaunchError {
    #[error("{} is not installed on this node", path.display())]
    Missing { path: PathBuf },
    #[error("{} is not executable; give it mode 755", path.display())]
    NotExecutable { path: PathBuf },
    #[error("{0:?} is not a valid agent or unit name")]
    Word(String),
    #[error("")]
    NothingToRun(i32),
    #[error("invalid agent parameter {0:?}: use letters, digits and _-. in the name, and no zero bytes in the value")]
    Parameter(String),
    #[error(transparent)]
    Secret(SecretError),
}

impl LaunchError {
    fn finished(&self, spec: &RunSpec) -> RunResult {
        let code = match self {
            Self::Missing { .. } => OCF_ERR_INSTALLED,
            Self::NotExecutable { .. } => OCF_ERR_PERM,
            Self::Word(_) | Self::Parameter(_) | Self::Secret(_) => OCF_ERR_ARGS,
            Self::NothingToRun(code) => *code,
        };
        spec.refused(code, self.to_string())
    }
}

/// Names become parts of paths and arguments.
fn check_word(word: &str) -> Result<(), LaunchError> {
    let fine = !word.is_empty() && !word.starts_with(['.', '-']) && !word.contains(['/', '\0']);
    if fine { Ok(()) } else { Err(LaunchError::Word(word.to_owned())) }
}

fn check_parameter(name: &str, value: &str) -> Result<(), LaunchError> {
    if parameters::is_passable(name, value) { Ok(()) } else { Err(LaunchError::Parameter(name.to_owned())) }
}

fn check_executable(path: &Path) -> Result<(), LaunchError> {
    match std::fs::metadata(path) {
        Ok(file) if file.is_file() && file.permissions().mode() & 0o111 != 0 => Ok(()),
        Ok(_) => Err(LaunchError::NotExecutable { path: path.to_owned() }),
        Err(_) => Err(LaunchError::Missing { path: path.to_owned() }),
    }
}

fn finished(spec: &RunSpec, ended: ProcessResult, secrets: &[String]) -> RunResult {
    let ProcessResult { how, output, duration } = ended;
    let mut output =
        mask(&output, spec.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())), secrets);
    let timed_out = matches!(how, Termination::TimedOut);
    let (code, remark) = match how {
        Termination::Exited(code) if spec.action.is_some() => (Some(code), None),
        Termination::Exited(code) => (Some(ocf_code(&spec.runner, spec.operation, code)), None),
        // Use the shell's exit code convention. This is an ordinary failure.
        Termination::Signalled(signal) => (Some(128 + signal), Some(format!("killed by signal {signal}"))),
        Termination::TimedOut => {
            let seconds = duration.as_secs_f64();
            (None, Some(format!("{} timed out after {seconds:.1} seconds and was killed", spec.action())))
        }
        Termination::Aborted => (None, Some(format!("{} was canceled and killed", spec.action()))),
        Termination::NotStarted(error) => (None, Some(format!("cannot be run: {error}"))),
    };
    if let Some(remark) = remark {
        if !output.is_empty() {
            output.push('\n');
        }
        output.push_str(&remark);
    }
    RunResult {
        id: spec.id,
        service: spec.service.clone(),
        resource: spec.resource.clone(),
        operation: spec.operation,
        code,
        output,
        duration_ms: millis(duration),
        timed_out,
        is_address_taken: false,
    }
}

/// `monitor_link`: an address whose link is down is unreachable.
fn with_link(spec: &RunSpec, mut finished: RunResult) -> RunResult {
    if finished.code == Some(0)
        && let Some(fault) = spec.link_of.and_then(links::fault)
    {
        finished.code = Some(1);
        finished.output = fault;
    }
    finished
}

/// Adds leftover processes from an earlier start to a start failure. They may hold its port or files, and no agent
/// reports them.
fn with_earlier(mut finished: RunResult, earlier: &BTreeMap<u32, String>, now: &BTreeMap<u32, String>) -> RunResult {
    let left: Vec<String> = earlier
        .iter()
        .filter(|(number, _)| now.contains_key(number))
        .map(|(number, name)| format!("{name} ({number})"))
        .collect();
    if !left.is_empty() {
        let left = left.join(", ");
        finished.output.push_str(&format!(
            "\nprocesses of an earlier start are still running: {left}. They may use the port or files of this one, \
             and the agent does not stop them"
        ));
    }
    finished
}

/// Converts an exit code to an OCF code.
fn ocf_code(runner: &Runner, operation: Operation, code: i32) -> i32 {
    match (runner, operation) {
        // Only `<replicated>` has roles; elsewhere any role counts as running.
        (Runner::Ocf { .. }, Operation::Monitor)
            if [OCF_RUNNING_PROMOTED, OCF_DEGRADED, OCF_DEGRADED_PROMOTED].contains(&code) =>
        {
            OCF_SUCCESS
        }
        (Runner::Ocf { .. } | Runner::Systemd { .. } | Runner::Grouping, _) => code,
        // Dead with a pid file or lock file left, or not running (LSB 1 to 3): all map to "not running".
        (Runner::Script { .. }, Operation::Monitor) => match code {
            0 => 0,
            1..=3 => OCF_NOT_RUNNING,
            _ => 1,
        },
        // LSB 7 means "not running", so the stop has succeeded.
        (Runner::Script { .. }, Operation::Stop) if code == OCF_NOT_RUNNING => 0,
        (Runner::Script { .. }, _) => code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn init_script_exit_codes_map_to_ocf_codes() {
        let script = Runner::Script { path: "/etc/init.d/x".into() };
        let agent = Runner::Ocf { provider: "heartbeat".into(), kind: "pgsql".into() };
        for (runner, operation, code, expected) in [
            (&script, Operation::Monitor, 0, 0),
            (&script, Operation::Monitor, 1, 7),
            (&script, Operation::Monitor, 3, 7),
            (&script, Operation::Monitor, 4, 1),
            (&script, Operation::Start, 1, 1),
            (&script, Operation::Stop, 7, 0),
            (&script, Operation::Stop, 1, 1),
            (&agent, Operation::Monitor, 190, 0),
            (&agent, Operation::Monitor, 191, 0),
            (&agent, Operation::Monitor, 8, 0),
            (&agent, Operation::Monitor, 9, 9),
            (&agent, Operation::Start, 190, 190),
        ] {
            assert_eq!(ocf_code(runner, operation, code), expected, "{runner:?} {operation:?} {code}");
        }
    }

    #[test]
    fn instances_are_file_names_without_colon_and_differ_when_the_names_do() {
        let instance = |resource: &str| instance(&ServiceName::parse("web"), &ResourceName::from(resource));
        assert_eq!(instance("ip:10.0.0.1"), "web.ip.10.0.0.1");
        assert!(!instance("ip:10.0.0.1/24").contains('/'));
        assert_ne!(instance("ip:10.0.0.1/24"), instance("ip:10.0.0.1_24"));
        assert!(!instance("ocf:a:b").contains(':'));
    }

    #[test]
    fn agent_name_cannot_escape_its_directory() {
        for bad in ["", "..", "../sh", "a/b", "-h", ".hidden"] {
            assert!(check_word(bad).is_err(), "{bad:?}");
        }
        assert!(check_word("IPaddr2").is_ok());
    }
}
