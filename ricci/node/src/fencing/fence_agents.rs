//! Runs the devices of a fence method in order, with the interface of fence agents: `key=value` lines on standard
//! input, exit code 0 for success (rhel6.md#fence-methods).
//!
//! Called by rgmanager for `Action::RunFence` and for `fence_node`. Stops at the first failed device and retries
//! nothing. Whether the node is really off is decided by the engine. All secrets in the output are masked, because it
//! is sent to all members and shown on pages.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use management::health::telling_line;
use model::agents::fence_arguments;
use model::agents::fence_targets::{speaks_ipmi, switches_power};
use model::agents::metadata::{self, AgentClass, AgentSchema};
pub use model::conf::secrets::masking::is_secret_argument;
use model::conf::types::FenceInstance;
use model::status::{FenceDeviceRun, LoginFailure};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::device_addresses::FenceAddresses;
use super::ipmi_password::{self, AgentInput};
use super::pinned_agent;
use super::refused_logins::{self, Login, RefusedLogins};
use crate::output::excerpt::telling;
use crate::output::masking::mask;
use crate::secrets::{ResolvedArguments, Secrets};
use machine::clock::millis;
use machine::process::{self, ProcessResult, Program, Termination};
use model::conf::cluster::watchdog;

/// Where distributions put fence agents.
const AGENT_DIRECTORIES: [&str; 4] = ["/usr/sbin", "/sbin", "/usr/bin", "/usr/local/sbin"];

/// Base timeout for one device. When it expires, it is extended by the timeouts in the agent's metadata.
const DEVICE_DEADLINE: Duration = Duration::from_secs(120);

/// Timeout for an agent to print its metadata.
const METADATA_DEADLINE: Duration = Duration::from_secs(5);

/// The longest waiting time that is accepted from a device's arguments.
const ASKED_WAIT_MAX_S: u64 = 3600;

/// Parameters for which an agent waits once, in seconds. `timeout` is that of fence_kdump and fence_virt.
const WAITS_ONCE: [&str; 4] = ["delay", "login_timeout", "shell_timeout", "timeout"];

/// Size limit of a device's output, which is sent to all members and shown on pages.
const OUTPUT_TOLD_BYTES: usize = 4096;

/// How long an agent that was started early waits for its arguments.
const EARLY_LIFE: Duration = Duration::from_secs(5);

/// An agent that has loaded its modules, which takes most of its time, and waits for its arguments.
#[derive(Debug)]
struct PreloadedAgent {
    path: PathBuf,
    environment: Vec<(String, String)>,
    since: Instant,
    input: oneshot::Sender<Vec<u8>>,
    stop: CancellationToken,
    ended: JoinHandle<ProcessResult>,
}

/// The operation of the fence agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FenceAction {
    /// Use the configured action, or the agent's default (usually reboot).
    Fence,
    /// Restore access with the configured action, or `on`.
    Unfence,
    /// Check the status only, whatever the device is configured to do.
    Status,
    /// List the machines of the device.
    List,
}

/// Finds and runs fence agents.
#[derive(Debug, Clone)]
pub struct FenceAgents {
    directories: Vec<PathBuf>,
    deadline: Duration,
    secrets: Secrets,
    addresses: Option<FenceAddresses>,
    early: Arc<Mutex<Option<PreloadedAgent>>>,
    refused: Arc<RefusedLogins>,
    pauses_logins: bool,
}

impl Default for FenceAgents {
    fn default() -> Self {
        let directories = AGENT_DIRECTORIES.map(PathBuf::from).to_vec();
        Self::new(directories, DEVICE_DEADLINE)
    }
}

impl FenceAgents {
    /// Uses other agent directories and another timeout.
    pub fn new(directories: Vec<PathBuf>, deadline: Duration) -> Self {
        Self {
            directories,
            deadline,
            secrets: Secrets::default(),
            addresses: None,
            early: Arc::default(),
            refused: Arc::default(),
            pauses_logins: false,
        }
    }

    /// For attempts that are repeated without end: a login that a device has rejected fails at once for a while.
    pub fn with_login_pauses(self) -> Self {
        Self { pauses_logins: true, ..self }
    }

    /// Sets the store of the secrets that cluster.conf refers to.
    pub fn with_secrets(self, secrets: Secrets) -> Self {
        Self { secrets, ..self }
    }

    /// Uses the last known address of a device whose name does not resolve.
    pub fn with_addresses(self, corosync_dir: &Path) -> Self {
        Self { addresses: Some(FenceAddresses::in_folder(corosync_dir)), ..self }
    }

    /// Whether this node can run an agent.
    pub fn is_installed(&self, agent: &str) -> bool {
        self.find(agent).is_some()
    }

    /// Whether an agent is built on the library of fence-agents.
    pub fn uses_library(&self, agent: &str) -> bool {
        self.find(agent).is_some_and(|path| reads_quotes(&path))
    }

    /// Starts the agent of the first device, because fencing is about to begin. If its input ends without arguments,
    /// the agent has no address and no plug, and fails without any effect.
    pub fn start_early(&self, devices: &[FenceInstance]) {
        let device = devices.first().filter(|device| switches_power(&device.agent) && device.pin().is_none());
        let Some(path) = device.and_then(|device| self.find(&device.agent)).filter(|path| reads_quotes(path)) else {
            return;
        };
        let resolved = device.and_then(|device| self.secrets.resolve(&device.arguments).ok()).unwrap_or_default();
        let variable = ipmi_password::hide(&path, &resolved.arguments).variable;
        let program = program(path.clone(), Vec::new(), variable);
        let environment = program.environment.clone();
        let (input, arguments) = oneshot::channel();
        let arguments =
            async { tokio::time::timeout(EARLY_LIFE, arguments).await.ok().and_then(Result::ok).unwrap_or_default() };
        let stop = CancellationToken::new();
        let ended = tokio::spawn(process::run_with_input(program, arguments, stop.clone()));
        let early = PreloadedAgent { path, environment, since: Instant::now(), input, stop, ended };
        *self.early.lock().unwrap_or_else(PoisonError::into_inner) = Some(early);
    }

    /// Runs an agent, or continues the one that was started early.
    async fn run_agent(&self, program: Program, may_be_early: bool, stop: CancellationToken) -> ProcessResult {
        let is_usable = |early: &mut PreloadedAgent| {
            let is_same = early.path == program.path && early.environment == program.environment;
            may_be_early && is_same && early.since.elapsed() < EARLY_LIFE / 2 && !early.ended.is_finished()
        };
        let early = self.early.lock().unwrap_or_else(PoisonError::into_inner).take_if(is_usable);
        let Some(mut early) = early else { return process::run(program, stop).await };
        let begun = Instant::now();
        // If the agent has ended meanwhile, its exit code reports the failure.
        drop(early.input.send(program.stdin.unwrap_or_default()));
        let ended = tokio::select! {
            ended = &mut early.ended => ended,
            () = stop.cancelled() => {
                early.stop.cancel();
                early.ended.await
            }
        };
        let (how, output) = ended.map_or((Termination::Aborted, String::new()), |ended| (ended.how, ended.output));
        ProcessResult { how, output, duration: begun.elapsed() }
    }

    /// Runs the devices in order until one fails. All succeeded if the last run has code 0 and no device is missing
    /// from the list; see [`succeeded`].
    pub async fn run(
        &self,
        devices: &[FenceInstance],
        action: FenceAction,
        abort: CancellationToken,
    ) -> Vec<FenceDeviceRun> {
        let mut runs = Vec::new();
        for device in devices {
            let run = self.run_device(device, action, &abort).await;
            let failed = run.code != Some(0);
            runs.push(run);
            if failed {
                break;
            }
        }
        runs
    }

    /// The arguments with their secrets, and with an address for a name that does not resolve.
    pub async fn resolve(&self, mut arguments: Vec<(String, String)>) -> Result<ResolvedArguments, String> {
        if let Some(addresses) = &self.addresses {
            addresses.replace_unresolved(&mut arguments).await;
        }
        self.secrets.resolve(&arguments).map_err(|error| model::chain(&error))
    }

    async fn run_device(
        &self,
        device: &FenceInstance,
        action: FenceAction,
        abort: &CancellationToken,
    ) -> FenceDeviceRun {
        let resolved = abort.run_until_cancelled(self.resolve(arguments(device, action))).await;
        let (ResolvedArguments { arguments, secrets }, lacking) =
            match resolved.unwrap_or_else(|| Err("canceled".to_owned())) {
                Ok(resolved) => (resolved, None),
                Err(why) => (ResolvedArguments::default(), Some(why)),
            };
        let told = |code, output: String, duration| FenceDeviceRun {
            device: device.device.clone(),
            agent: device.agent.clone(),
            code,
            output: telling(&mask(&output, pairs(&arguments), &secrets), OUTPUT_TOLD_BYTES),
            duration_ms: millis(duration),
        };
        if let Some(why) = lacking {
            return told(None, why, Duration::ZERO);
        }
        // Pacemaker installs a program of this name, which fences nothing.
        if device.agent == watchdog::AGENT {
            return told(None, "only a running cluster can fence with a watchdog".to_owned(), Duration::ZERO);
        }
        let Some(path) = self.find(&device.agent) else {
            let mut output = format!("fence agent {} is not installed on this node", device.agent);
            if let Some(command) = machine::packages::distribution::here().install_command(&device.agent) {
                output.push_str(&format!(": {command}"));
            }
            return told(None, output, Duration::ZERO);
        };
        let login = Login::new(&device.device, &arguments);
        if let Some(output) = self.refused.paused(&login, Instant::now()).filter(|_| self.pauses_logins) {
            return told(Some(1), output, Duration::ZERO);
        }
        let AgentInput { arguments: mut passed, variable } =
            ipmi_password::hide(&path, &corrected(&device.agent, &path, &arguments).await);
        let command = match pinned_agent::command(&path, &mut passed) {
            Ok(command) => command,
            Err(why) => return told(None, why, Duration::ZERO),
        };
        let Some(stdin) = render_stdin(&passed, reads_quotes(&path)) else {
            return told(None, "an argument contains a line break".to_owned(), Duration::ZERO);
        };
        // The library counts a `delay` from the start of the agent.
        let may_be_early = action == FenceAction::Fence && arguments.iter().all(|(name, _)| name != "delay");
        let stop = abort.child_token();
        let words = command.words.into_iter().map(Into::into).collect();
        let agent = Program { arguments: words, ..program(command.program, stdin, variable) };
        let mut run = std::pin::pin!(self.run_agent(agent, may_be_early, stop.clone()));
        let (ended, limit) = tokio::select! {
            ended = &mut run => (ended, None),
            limit = self.time_is_over(path.clone(), &arguments) => {
                stop.cancel();
                (run.await, Some(limit))
            }
        };
        let (code, remark) = match (ended.how, limit) {
            (Termination::Exited(code), _) => (Some(code), None),
            (_, Some(limit)) => (None, Some(format!("no response within {} seconds; killed", limit.as_secs()))),
            (Termination::Signalled(signal), None) => (None, Some(format!("killed by signal {signal}"))),
            (Termination::Aborted | Termination::TimedOut, None) => (None, Some("canceled".to_owned())),
            (Termination::NotStarted(error), None) => (None, Some(format!("cannot be run: {error}"))),
        };
        let output = [Some(ended.output).filter(|text| !text.is_empty()), remark];
        let run = told(code, output.into_iter().flatten().collect::<Vec<_>>().join("\n"), ended.duration);
        self.note_login(login, &run, path, arguments);
        run
    }

    /// The next fence method does not wait until it is known whether this device responds.
    fn note_login(&self, login: Login, run: &FenceDeviceRun, path: PathBuf, arguments: Vec<(String, String)>) {
        if run.code == Some(0) {
            return self.refused.note_success(&login);
        }
        let Some(failure) = run.login_failure().filter(|_| self.pauses_logins) else { return };
        let refused = Arc::clone(&self.refused);
        let run = run.clone();
        tokio::spawn(async move {
            let needs_port = failure == LoginFailure::RejectedOrSilent && !speaks_ipmi(&run.agent);
            let defaults = if needs_port { defaults(path, METADATA_DEADLINE).await } else { BTreeMap::new() };
            if failure == LoginFailure::Rejected || refused_logins::responds(&run.agent, &arguments, &defaults).await {
                refused.note_refusal(login, telling_line(&run.output).to_owned(), Instant::now());
            }
        });
    }

    /// Waits until the agent's time limit has expired, and returns that limit.
    async fn time_is_over(&self, agent: PathBuf, arguments: &[(String, String)]) -> Duration {
        let begun = Instant::now();
        tokio::time::sleep(self.deadline).await;
        let defaults = defaults(agent, METADATA_DEADLINE.min(self.deadline)).await;
        let limit = self.deadline + asked_wait(arguments, &defaults);
        tokio::time::sleep(limit.saturating_sub(begun.elapsed())).await;
        limit
    }

    fn find(&self, agent: &str) -> Option<PathBuf> {
        // A name, never a path, because it comes from cluster.conf.
        if agent.is_empty() || agent.starts_with('.') || agent.contains('/') {
            return None;
        }
        self.directories.iter().map(|directory| directory.join(agent)).find(|path| is_program(path))
    }
}

/// Whether every device of the method succeeded.
pub fn succeeded(devices: &[FenceInstance], runs: &[FenceDeviceRun]) -> bool {
    !devices.is_empty() && runs.len() == devices.len() && runs.iter().all(|run| run.code == Some(0))
}

fn program(path: PathBuf, stdin: Vec<u8>, variable: Option<(&str, String)>) -> Program {
    let mut environment = environment();
    environment.extend(variable.map(|(name, value)| (name.to_owned(), value)));
    Program { path, arguments: Vec::new(), environment, stdin: Some(stdin), timeout: None }
}

fn is_program(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    std::fs::metadata(path).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

fn environment() -> Vec<(String, String)> {
    [("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"), ("LANG", "C.UTF-8"), ("HOME", "/root")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .to_vec()
}

/// The arguments with the action. `option` is the older name of `action`, still found in old files; agents of today
/// do not know it.
fn arguments(device: &FenceInstance, action: FenceAction) -> Vec<(String, String)> {
    let is_action = |name: &str| name == "action" || name == "option";
    let own = device.arguments.iter().find(|(name, _)| is_action(name)).map(|(_, value)| value.clone());
    let wanted = match action {
        FenceAction::Fence => own,
        FenceAction::Unfence => Some(own.unwrap_or_else(|| "on".to_owned())),
        FenceAction::Status => Some("status".to_owned()),
        FenceAction::List => Some("list".to_owned()),
    };
    let rest = device.arguments.iter().filter(|(name, _)| !is_action(name)).cloned();
    wanted.map(|value| ("action".to_owned(), value)).into_iter().chain(rest).collect()
}

/// The arguments as the agent at `path` must get them.
pub async fn corrected(agent: &str, path: &Path, arguments: &[(String, String)]) -> Vec<(String, String)> {
    let needs_schema = arguments.iter().any(fence_arguments::may_be_false_switch);
    let schema = if needs_schema { schema(path.to_owned(), METADATA_DEADLINE).await } else { None };
    let mut arguments = arguments.to_vec();
    fence_arguments::correct(agent, &mut arguments, schema.as_ref());
    arguments
}

async fn schema(agent: PathBuf, deadline: Duration) -> Option<AgentSchema> {
    let program = Program::new(agent, &["-o", "metadata"], environment(), deadline);
    let ended = process::run(program, CancellationToken::new()).await;
    metadata::parse(AgentClass::Fence, &ended.output).ok()
}

/// The default values in an agent's metadata; empty if it has none.
async fn defaults(agent: PathBuf, deadline: Duration) -> BTreeMap<String, String> {
    let parameters = schema(agent, deadline).await.into_iter().flat_map(|schema| schema.parameters);
    parameters.filter_map(|parameter| Some((parameter.name, parameter.default?))).collect()
}

/// Whether an agent reads its arguments with the library of fence-agents, which removes blanks around a line and one
/// pair of double quotes around a value (`_parse_input_stdin` in fencing.py). Other agents take a value as it is.
fn reads_quotes(agent: &Path) -> bool {
    std::fs::read(agent).is_ok_and(|text| text.starts_with(b"#!") && text.windows(7).any(|part| part == b"fencing"))
}

/// Quotes a value if the library would otherwise change it.
fn quoted(value: &str) -> String {
    let is_quoted = value.len() > 1 && value.starts_with('"') && value.ends_with('"');
    if is_quoted || value.trim_end() != value { format!("\"{value}\"") } else { value.to_owned() }
}

/// `None` if the value could contain another argument.
fn render_stdin(arguments: &[(String, String)], reads_quotes: bool) -> Option<Vec<u8>> {
    let mut text = String::new();
    for (name, value) in arguments {
        if name.is_empty() || name.contains(['\n', '=', '\0']) || value.contains(['\n', '\0']) {
            return None;
        }
        let value = if reads_quotes { quoted(value) } else { value.clone() };
        text.push_str(&format!("{name}={value}\n"));
    }
    Some(text.into_bytes())
}

/// The longest wait that the agent's configured or default timeouts allow.
fn asked_wait(arguments: &[(String, String)], defaults: &BTreeMap<String, String>) -> Duration {
    let seconds = |name: &str| -> u64 {
        let configured = arguments.iter().find(|(known, _)| known == name).map(|(_, value)| value);
        let value = configured.or_else(|| defaults.get(name));
        value.and_then(|value| value.trim().trim_end_matches('s').parse().ok()).unwrap_or(0)
    };
    // A reboot is an "off" and an "on", which is tried again `retry_on` times.
    let changes = seconds("retry_on").clamp(1, 10) + 1;
    // An agent polls `power_timeout` times and sleeps a second in between. The polls take time too.
    let change = seconds("power_wait").saturating_add(seconds("power_timeout").saturating_mul(2));
    let once = WAITS_ONCE.iter().map(|name| seconds(name)).fold(0, u64::saturating_add);
    Duration::from_secs(once.saturating_add(change.saturating_mul(changes)).min(ASKED_WAIT_MAX_S))
}

fn pairs(arguments: &[(String, String)]) -> impl Iterator<Item = (&str, &str)> {
    arguments.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(arguments: &[(&str, &str)]) -> FenceInstance {
        FenceInstance {
            device: "apc".into(),
            agent: "fence_apc".into(),
            arguments: arguments.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
        }
    }

    #[test]
    fn the_device_decides_the_action_unless_only_a_look_is_wanted() {
        let plain = device(&[("port", "1")]);
        let off = device(&[("option", "off"), ("port", "1")]);
        let action = |device: &FenceInstance, action| {
            arguments(device, action).into_iter().find(|(name, _)| name == "action").map(|(_, value)| value)
        };
        assert_eq!(action(&plain, FenceAction::Fence), None);
        assert_eq!(action(&off, FenceAction::Fence).as_deref(), Some("off"));
        assert_eq!(action(&plain, FenceAction::Unfence).as_deref(), Some("on"));
        assert_eq!(action(&off, FenceAction::Status).as_deref(), Some("status"));
    }

    #[test]
    fn a_line_break_in_an_argument_is_refused_because_it_would_be_another_argument() {
        assert_eq!(render_stdin(&[("ip".into(), "1\naction=off".into())], true), None);
    }

    #[test]
    fn an_agent_may_wait_as_long_as_its_own_timeouts_allow() {
        let wait = |arguments: &[(&str, &str)], defaults: &[(&str, &str)]| {
            let defaults = defaults.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            asked_wait(&device(arguments).arguments, &defaults).as_secs()
        };
        assert_eq!(wait(&[("delay", "30"), ("power_timeout", "60s")], &[]), 30 + 2 * 120);
        // fence_azure_arm powers off and on, and polls 150 times after each.
        assert!(wait(&[], &[("power_timeout", "150"), ("retry_on", "1")]) >= 300);
        // fence_kdump waits for the message of the crashed kernel.
        assert_eq!(wait(&[("timeout", "600")], &[("timeout", "60")]), 600);
        assert_eq!(wait(&[("delay", "99999999")], &[]), ASKED_WAIT_MAX_S);
    }

    #[test]
    fn a_value_that_the_agents_library_would_change_is_quoted() {
        for (typed, sent) in
            [("secret", "secret"), ("\"a b\"", "\"\"a b\"\""), ("two  ", "\"two  \""), ("\"", "\""), (" x", " x")]
        {
            assert_eq!(quoted(typed), sent);
        }
    }
}
