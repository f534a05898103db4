//! The processes of a database: its server in a transient systemd unit, and its tools under the server's account.
//!
//! The unit is independent of this daemon, so that a reload leaves the server running. systemd never restarts it and
//! does not start it at boot. Distributions' units do both, and are masked.

use std::io::{Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use machine::process::inheriting::{self, GroupGuard};
use machine::process::{ProgramOutput, Run};
use machine::systemd::{sync_journal, systemctl};
use management::formats::quotes;
use model::conf::services::databases::Database;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::DriverResult;
use super::folder::text;

use crate::resources::paths;
use crate::resources::units::{Jobs, OWN_UNIT};

/// For commands that only read or change a few files.
pub(super) const COMMAND_WAIT: Duration = Duration::from_secs(60);
/// A stop writes all changed pages. After this time systemd kills the server, which loses nothing.
const STOP_WAIT: Duration = Duration::from_secs(600);
/// A tool that copies data may be silent for this long, during a checkpoint or the final sync.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(3600);
/// Lines of a tool's or server's output in an error.
const LINES_TOLD: usize = 3;

/// Ends all processes of a tool when this daemon dies, and drops the daemon's protection from the OOM killer.
const GUARD: &str = "trap 'kill -KILL 0' TERM; { echo 0 > /proc/self/oom_score_adj; } 2> /dev/null; \"$@\" & wait $!";

/// The unit of a database's server.
pub(super) fn name(database: &Database) -> String {
    format!("{}{}.service", model::agents::servers::DATABASE_UNIT_PREFIX, database.name)
}

async fn run(program: &str, arguments: &[&str], stdin: &str, wait: Duration) -> DriverResult<ProgramOutput> {
    Run { program: Path::new(program), arguments, environment: &[], stdin: stdin.as_bytes(), wait }
        .end()
        .await
        .map_err(text)
}

/// The output of a program that must succeed.
fn output(program: &str, ended: ProgramOutput) -> DriverResult<String> {
    if ended.is_success() {
        return Ok(ended.stdout);
    }
    Err(failure(program, ended.stderr.lines()))
}

fn failure<'a>(program: &str, lines: impl DoubleEndedIterator<Item = &'a str>) -> String {
    let mut last: Vec<&str> = lines.rev().map(str::trim).filter(|line| !line.is_empty()).take(LINES_TOLD).collect();
    last.reverse();
    if last.is_empty() { format!("{program} failed without a message") } else { last.join(" ") }
}

async fn systemctl(arguments: &[&str], wait: Duration) -> DriverResult<String> {
    output(systemctl::NAME, systemctl::run(arguments, wait).await.map_err(text)?)
}

/// Starts a server and does not wait for it. `properties` are settings of the unit, such as `User=postgres`.
pub(super) async fn start(unit: &str, properties: &[&str], command: &[&str]) -> DriverResult<()> {
    let own = [
        format!("Description=Database server of the cluster ({unit})"),
        // At shutdown, the server runs until this daemon has moved the primary away.
        format!("Before={OWN_UNIT}"),
        "After=network.target remote-fs.target".to_owned(),
        "KillMode=mixed".to_owned(),
        format!("TimeoutStopSec={}", STOP_WAIT.as_secs()),
        "TasksMax=infinity".to_owned(),
    ];
    let mut arguments = vec!["--quiet", "--collect", "--service-type=exec", "--unit", unit];
    arguments
        .extend(own.iter().map(String::as_str).chain(properties.iter().copied()).flat_map(|it| ["--property", it]));
    arguments.push("--");
    // systemd expands variables in the arguments, but not in the path of the program.
    let escaped: Vec<String> = command.iter().skip(1).map(|word| word.replace('$', "$$")).collect();
    arguments.extend(command.first().copied().into_iter().chain(escaped.iter().map(String::as_str)));
    let queued = Jobs { places: &paths::SystemPaths::default(), units: &[unit] };
    let ended = Box::pin(queued.unless_held(run("systemd-run", &arguments, "", COMMAND_WAIT))).await;
    output("systemd-run", ended.ok_or_else(|| queued.too_late())??).map(drop)
}

/// Whether systemd has the unit, which it removes when the server ends. This does not wait for systemd.
pub(super) fn exists(unit: &str) -> bool {
    Path::new("/run/systemd/transient").join(unit).exists()
}

/// Whether the unit may have processes.
pub(super) async fn is_active(unit: &str) -> DriverResult<bool> {
    let state = systemctl(&["show", "--value", "--property=ActiveState", "--", unit], COMMAND_WAIT).await?;
    Ok(!matches!(state.trim(), "inactive" | "failed"))
}

/// The server itself, if it runs.
pub(super) async fn main_pid(unit: &str) -> Option<u32> {
    let pid = systemctl(&["show", "--value", "--property=MainPID", "--", unit], COMMAND_WAIT).await.ok()?;
    pid.trim().parse().ok().filter(|pid| *pid != 0)
}

/// Whether the machine is shutting down or rebooting.
pub(super) async fn is_shutting_down() -> bool {
    systemctl::stdout_or_empty(&["is-system-running"], COMMAND_WAIT).await.trim() == "stopping"
}

/// Returns when the unit has no process. The unit's `KillSignal` decides how the server ends.
pub(super) async fn stop(unit: &str) -> DriverResult<()> {
    // While this daemon is being stopped, systemd would queue an ordinary stop behind it.
    let stopped =
        systemctl(&["stop", "--job-mode=ignore-dependencies", "--", unit], STOP_WAIT * 2 + COMMAND_WAIT).await;
    match stopped {
        Err(why) if is_active(unit).await? => Err(format!("cannot stop {unit}: {why}")),
        _ => Ok(()),
    }
}

/// Sends a signal such as `SIGQUIT` to the main process, if there is one.
pub(super) async fn signal(unit: &str, signal: &str) {
    drop(systemctl(&["kill", "--kill-who=main", "--signal", signal, "--", unit], COMMAND_WAIT).await);
}

/// The last lines of the unit's last run that contain one of these words.
pub(super) async fn last_words(unit: &str, words: &[&str]) -> String {
    sync_journal().await;
    let arguments = ["--unit", unit, "--lines=30", "--output=cat", "--no-pager"];
    let log = run("journalctl", &arguments, "", COMMAND_WAIT).await.map(|ended| ended.stdout).unwrap_or_default();
    let log = quotes::hide(&log);
    let lines: Vec<&str> = log.lines().collect();
    let begin = lines.iter().rposition(|line| line.starts_with("Starting ") && line.contains(unit)).unwrap_or(0);
    let cause = failure(
        unit,
        lines.into_iter().skip(begin).filter_map(|line| line.get(words.iter().find_map(|word| line.find(word))?..)),
    );
    if cause.contains(quotes::HIDDEN) {
        format!("{cause}; {}journalctl -u {unit}", model::status::FULL_OUTPUT)
    } else {
        cause
    }
}

/// Gives a folder the SELinux labels of its path. What this daemon creates has a label that servers may not write to.
pub(super) async fn relabel(folder: &Path) -> DriverResult<()> {
    if machine::selinux::is_enabled() {
        output("restorecon", run("restorecon", &["-R", &folder.display().to_string()], "", STOP_WAIT).await?)?;
    }
    Ok(())
}

fn is_masked(unit: &str) -> bool {
    std::fs::read_link(Path::new("/etc/systemd/system").join(unit)).is_ok_and(|target| target == Path::new("/dev/null"))
}

/// When the cluster took the server of a distribution's unit over.
pub(super) fn masked_since(unit: &str) -> Option<std::time::SystemTime> {
    Path::new("/etc/systemd/system").join(unit).symlink_metadata().ok()?.modified().ok()
}

/// Stops a distribution's unit, and keeps it from starting.
pub(super) async fn mask(unit: &str) -> DriverResult<()> {
    if !is_masked(unit) {
        systemctl(&["stop", "--", unit], STOP_WAIT).await?;
        systemctl(&["mask", "--", unit], COMMAND_WAIT).await?;
    }
    Ok(())
}

/// Unmasks and starts a distribution's unit on the node of the last primary. Elsewhere the unit stays masked: a boot, a
/// package upgrade or another unit would start a disabled one, with outdated data.
pub(super) async fn give_back(unit: &str, was_primary: bool) -> DriverResult<()> {
    if !was_primary {
        if is_masked(unit) {
            tracing::info!("{unit} stays masked, because the data of this node may be outdated");
        }
        return Ok(());
    }
    if is_masked(unit) {
        systemctl(&["unmask", "--", unit], COMMAND_WAIT).await?;
    }
    systemctl(&["start", "--", unit], STOP_WAIT).await.map(drop)
}

/// The system account of a server.
#[derive(Debug, Clone, Copy)]
pub(super) struct Account {
    name: &'static str,
    uid: u32,
    gid: u32,
}

impl Account {
    pub(super) async fn find(name: &'static str) -> DriverResult<Self> {
        let line = run("getent", &["passwd", name], "", COMMAND_WAIT).await?.stdout;
        let mut numbers = line.split(':').skip(2).map(str::parse::<u32>);
        match (numbers.next(), numbers.next()) {
            (Some(Ok(uid)), Some(Ok(gid))) => Ok(Self { name, uid, gid }),
            _ => Err(format!("this node has no user {name}; install the server's package")),
        }
    }

    /// The arguments of `setpriv` that run a command under this account.
    fn wrap(self, command: &[&str]) -> Vec<String> {
        let gid = self.gid.to_string();
        let own = ["--reuid", self.name, "--regid", &gid, "--init-groups", "--reset-env", "env", "LC_ALL=C"];
        own.iter().chain(command).map(|word| (*word).to_owned()).collect()
    }

    /// Runs a command that must succeed, and returns its output. It may begin with `NAME=value` words.
    pub(super) async fn run(self, command: &[&str], stdin: &str, wait: Duration) -> DriverResult<String> {
        let arguments = self.wrap(command);
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        output(command.first().copied().unwrap_or_default(), run("setpriv", &arguments, stdin, wait).await?)
    }

    /// Starts a command that ends with this daemon. `before` are words that run it, as root.
    fn spawn(
        self,
        before: &[String],
        command: &[&str],
        stdout: Stdio,
    ) -> DriverResult<(tokio::process::Child, GroupGuard)> {
        let mut arguments = ["--pdeathsig", "TERM", "sh", "-c", GUARD, "sh"].map(String::from).to_vec();
        arguments.extend_from_slice(before);
        arguments.push("setpriv".to_owned());
        arguments.extend(self.wrap(command));
        inheriting::start_group("setpriv", &arguments, stdout).map_err(|error| format!("cannot run setpriv: {error}"))
    }

    /// Like `run`, for an output of any length.
    pub(super) async fn run_unabridged(self, command: &[&str], wait: Duration) -> DriverResult<String> {
        let program = command.first().copied().unwrap_or_default();
        let (child, mut group) = self.spawn(&[], command, Stdio::piped())?;
        let slow = |_| format!("{program} did not finish within {} s", wait.as_secs());
        let ended = tokio::time::timeout(wait, child.wait_with_output()).await.map_err(slow)?.map_err(text)?;
        group.disarm();
        match ended.status.success() {
            true => Ok(String::from_utf8_lossy(&ended.stdout).into_owned()),
            false => Err(failure(program, String::from_utf8_lossy(&ended.stderr).lines())),
        }
    }

    /// Runs a long command. `each` gets every line of its standard error; it returns whether the line was routine, or
    /// an error to end the command.
    pub(super) async fn run_long(
        self,
        command: &[&str],
        each: impl FnMut(&str) -> DriverResult<bool>,
    ) -> DriverResult<()> {
        self.run_long_after(&[], command, SILENCE_MAX, each).await
    }

    /// Like `run_long`, with `before` as for `spawn`, and a limit for the time between two lines.
    pub(super) async fn run_long_after(
        self,
        before: &[String],
        command: &[&str],
        silence: Duration,
        mut each: impl FnMut(&str) -> DriverResult<bool>,
    ) -> DriverResult<()> {
        let program = command.first().copied().unwrap_or_default();
        let (mut child, mut group) = self.spawn(before, command, Stdio::null())?;
        let mut lines = BufReader::new(child.stderr.take().ok_or("the command has no output")?).split(b'\n');
        let mut last = Vec::new();
        let silent = |_| format!("{program} made no progress for {} minutes", silence.as_secs() / 60);
        while let Ok(Some(line)) = tokio::time::timeout(silence, lines.next_segment()).await.map_err(silent)? {
            let line = String::from_utf8_lossy(&line).into_owned();
            if !each(&line)? {
                last.push(line);
                last.drain(..last.len().saturating_sub(LINES_TOLD));
            }
        }
        let status = tokio::time::timeout(silence, child.wait()).await.map_err(silent)?.map_err(text)?;
        group.disarm();
        if status.success() { Ok(()) } else { Err(failure(program, last.iter().map(String::as_str))) }
    }

    /// Atomically replaces a file that only this account can read. Returns whether its content has changed. The file
    /// is not synced.
    pub(super) fn write(self, path: &Path, content: &str) -> DriverResult<bool> {
        if self.read(path).is_some_and(|present| present == content) {
            return Ok(false);
        }
        let temporary = node::databases::beside(path, "unfinished");
        drop(std::fs::remove_file(&temporary));
        let written = (|| {
            let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
            std::os::unix::fs::fchown(&file, Some(self.uid), Some(self.gid))?;
            file.write_all(content.as_bytes())?;
            std::fs::rename(&temporary, path)
        })();
        written.map(|()| true).map_err(|error| format!("cannot write {}: {error}", path.display()))
    }

    /// Appends to a file of this account, or creates it. The file is not synced.
    pub(super) fn append(self, path: &Path, content: &str) -> DriverResult<()> {
        if path.symlink_metadata().is_err() {
            return self.write(path, content).map(drop);
        }
        let appended = std::fs::OpenOptions::new().append(true).open(path).and_then(|mut file| {
            match file.metadata()?.uid() == self.uid {
                true => file.write_all(content.as_bytes()),
                false => Err(std::io::ErrorKind::PermissionDenied.into()),
            }
        });
        appended.map_err(|error| format!("cannot write {}: {error}", path.display()))
    }

    /// Reads a file of this account. A link must not make root read a file that the account cannot.
    pub(super) fn read(self, path: &Path) -> Option<String> {
        let mut file = std::fs::File::open(path).ok()?;
        let mut bytes = Vec::new();
        file.metadata()
            .ok()
            .filter(|about| about.is_file() && (about.uid() == self.uid || about.mode() & 0o004 != 0))?;
        file.read_to_end(&mut bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Creates a missing folder for this account, with its parents.
    pub(super) fn create_folder(self, path: &Path) -> DriverResult<()> {
        if path.is_dir() {
            return Ok(());
        }
        machine::atomic_files::create_folder(path.parent().unwrap_or(path), 0o755).map_err(text)?;
        machine::atomic_files::create_folder(path, 0o700).map_err(text)?;
        let owned = std::os::unix::fs::lchown(path, Some(self.uid), Some(self.gid));
        owned.map_err(|error| format!("cannot change the owner of {}: {error}", path.display()))
    }
}

/// A self-signed certificate and its key, in PEM.
pub(super) fn certificate(node: &str) -> DriverResult<(String, String)> {
    let made = rcgen::generate_simple_self_signed(vec![node.to_owned()]);
    let made = made.map_err(|error| format!("cannot create a certificate: {error}"))?;
    Ok((made.cert.pem(), made.signing_key.serialize_pem()))
}
