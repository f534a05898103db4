//! Runs a program until it exits: in its own process group, with a time limit for the whole group and limited output.
//!
//! [`run`] is for agents, whose output is a log; [`Run`] is for programs whose output is parsed. Both wait for the exit
//! of the program, not for the end of its output, because agents leave processes that still hold the pipe.
//! `inheriting` has the few programs that need the caller's environment or pipes, and `detach` those that outlive it.

pub mod detach;
pub mod inheriting;
mod output;
mod query;

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, Command};
use tokio_util::sync::CancellationToken;

use self::output::{CaptureMode, Collector};
pub use self::query::{ProcessError, ProgramOutput, Run, capture, stdout_if_success, stdout_or_empty};

pub const SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Between SIGTERM and SIGKILL. Long enough for an agent's trap to remove its lock file, short enough to be negligible
/// next to any declared timeout.
const TERM_GRACE: Duration = Duration::from_secs(2);

/// Polling interval for a process that was sent SIGTERM. Used only after a timeout.
const TERM_POLL: Duration = Duration::from_millis(10);

/// How long to wait for a killed process to exit. One that hangs in the kernel (a dead NFS server, a lost disk) takes
/// longer; the run then ends without it, and the runtime reaps it when it exits.
const KILL_WAIT: Duration = Duration::from_secs(5);

/// Delay and number of retries for a program that is being replaced.
const BUSY_PAUSE: Duration = Duration::from_millis(10);
const BUSY_TRIES: u32 = 20;

/// Another program of this package: beside the running one, or else in /usr/sbin.
pub fn installed_program(name: &str) -> PathBuf {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(name));
    beside.filter(|program| program.is_file()).unwrap_or_else(|| PathBuf::from("/usr/sbin").join(name))
}

/// What to run.
#[derive(Debug)]
pub struct Program {
    pub path: PathBuf,
    pub arguments: Vec<OsString>,
    /// All of the environment; nothing is inherited.
    pub environment: Vec<(String, String)>,
    /// Written to standard input, which is `/dev/null` otherwise.
    pub stdin: Option<Vec<u8>>,
    /// `None`: no timeout.
    pub timeout: Option<Duration>,
}

impl Program {
    /// A program without input.
    pub fn new(
        path: impl Into<PathBuf>,
        arguments: &[&str],
        environment: Vec<(String, String)>,
        timeout: Duration,
    ) -> Self {
        let arguments = arguments.iter().map(OsString::from).collect();
        Self { path: path.into(), arguments, environment, stdin: None, timeout: Some(timeout) }
    }
}

/// How it ended.
#[derive(Debug)]
pub struct ProcessResult {
    pub how: Termination,
    /// The tail of standard output and standard error, interleaved.
    pub output: String,
    pub duration: Duration,
}

#[derive(Debug)]
pub enum Termination {
    Exited(i32),
    /// Killed by another process.
    Signalled(i32),
    /// Killed after its timeout.
    TimedOut,
    /// Killed at the caller's request.
    Aborted,
    NotStarted(std::io::Error),
}

/// Runs the program until it exits. Cancelling `abort` kills the whole process group; dropping the future does not.
pub async fn run(mut program: Program, abort: CancellationToken) -> ProcessResult {
    let input = program.stdin.as_mut().map(std::mem::take);
    run_with_input(program, std::future::ready(input.unwrap_or_default()), abort).await
}

/// Like [`run`], for a program that starts before its input is known. `input` replaces the content of `stdin`.
pub async fn run_with_input(
    program: Program,
    input: impl Future<Output = Vec<u8>> + Send + 'static,
    abort: CancellationToken,
) -> ProcessResult {
    let begun = Instant::now();
    let started = async {
        let (log, writer) = Collector::start(CaptureMode::Log)?;
        let mut command = command(&program);
        command.stdout(writer.try_clone()?).stderr(writer);
        Ok((spawn(command).await?, log))
    };
    let (how, output) = match started.await {
        Ok((mut child, log)) => {
            if let Some(stdin) = child.stdin.take() {
                tokio::spawn(async move { feed(stdin, input.await).await });
            }
            (wait(&mut child, program, abort).await, log.finish().await)
        }
        Err(error) => (Termination::NotStarted(error), String::new()),
    };
    ProcessResult { how, output, duration: begun.elapsed() }
}

fn command(program: &Program) -> Command {
    let mut command = Command::new(&program.path);
    command
        .args(&program.arguments)
        .env_clear()
        .envs(program.environment.iter().map(|(name, value)| (name, value)))
        .current_dir("/")
        .process_group(0)
        .stdin(if program.stdin.is_some() { Stdio::piped() } else { Stdio::null() });
    command
}

/// Retries briefly if the program is open for writing, which means that it is being replaced. Drops the command, which
/// holds our copies of the pipes' write ends.
async fn spawn(mut command: Command) -> std::io::Result<Child> {
    for _ in 0..BUSY_TRIES {
        match command.spawn() {
            Err(error) if error.kind() == ErrorKind::ExecutableFileBusy => tokio::time::sleep(BUSY_PAUSE).await,
            other => return other,
        }
    }
    command.spawn()
}

async fn wait(child: &mut Child, program: Program, abort: CancellationToken) -> Termination {
    let how = tokio::select! {
        status = child.wait() => return exit(status),
        () = deadline(program.timeout) => Termination::TimedOut,
        () = abort.cancelled() => Termination::Aborted,
    };
    kill_group(child).await;
    how
}

/// A program that does not read its input is not an error: its exit code is the result.
async fn feed(mut stdin: ChildStdin, text: Vec<u8>) {
    if let Err(error) = stdin.write_all(&text).await
        && error.kind() != ErrorKind::BrokenPipe
    {
        tracing::debug!("cannot write to the standard input of a child process: {error}");
    }
}

async fn deadline(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => tokio::time::sleep(timeout).await,
        None => std::future::pending().await,
    }
}

fn exit(status: std::io::Result<std::process::ExitStatus>) -> Termination {
    match status {
        Ok(status) => match (status.code(), status.signal()) {
            (Some(code), _) => Termination::Exited(code),
            (None, Some(signal)) => Termination::Signalled(signal),
            (None, None) => Termination::NotStarted(std::io::Error::other("no exit code and no signal")),
        },
        Err(error) => Termination::NotStarted(error),
    }
}

/// SIGTERM, a short grace, SIGKILL to the whole group, reap.
async fn kill_group(child: &mut Child) {
    let Some(pid) = pid_of(child) else {
        // Reaped already.
        return;
    };
    signal_group(pid, Signal::TERM);
    let grace_ends = Instant::now() + TERM_GRACE;
    while !has_ended(pid) && Instant::now() < grace_ends {
        tokio::time::sleep(TERM_POLL).await;
    }
    // The leader is not reaped yet, so its ID cannot have been reused. This kills the remaining group members.
    signal_group(pid, Signal::KILL);
    if tokio::time::timeout(KILL_WAIT, child.wait()).await.is_err() {
        tracing::warn!("cannot kill process {pid}: it hangs in the kernel; continuing without it");
    }
}

fn pid_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(i32::try_from(child.id()?).ok()?)
}

fn signal_group(pid: Pid, signal: Signal) {
    if let Err(error) = rustix::process::kill_process_group(pid, signal)
        && error != rustix::io::Errno::SRCH
    {
        tracing::warn!("cannot signal process group {pid}: {error}");
    }
}

/// Checks without reaping.
fn has_ended(pid: Pid) -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    // An error means that there is no such child any more.
    !matches!(rustix::process::waitid(WaitId::Pid(pid), options), Ok(None))
}

/// The base environment of agents and scripts.
pub fn essentials() -> Vec<(String, String)> {
    [("PATH", SEARCH_PATH), ("LANG", "C.UTF-8"), ("HOME", "/root"), ("SHELL", "/bin/sh")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .to_vec()
}
