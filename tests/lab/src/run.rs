//! Running commands in hosts and places: a prepared `Command`, a run with a deadline, a long-running process.
//!
//! A run ends when its command ends, not when its output does: agents leave helpers behind that keep the output open.
//! Hence output goes to unnamed files, never to pipes.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{Read, Seek};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::{Pid, PidfdFlags};

use crate::handle::Lab;
use crate::inside::TIMED_OUT;
use crate::network::plan::Endpoint;

/// PATH of the machine's own tools, and of a host.
pub(crate) const SYSTEM_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Default timeout of a command.
const RUN_LIMIT: Duration = Duration::from_secs(60);
/// The process in the host enforces the limit; if it is frozen, the caller does, this much later.
const FROZEN_GRACE: Duration = Duration::from_secs(1);

/// A finished command.
#[derive(Clone, Debug)]
pub struct CommandOutput {
    /// Exit code; 128 + signal when a signal ended it, 124 on timeout, 127 when it could not be started.
    pub code: i32,
    /// Standard output up to the exit.
    pub stdout: String,
    /// Standard error up to the exit.
    pub stderr: String,
    /// Wall time.
    pub took: Duration,
}

impl CommandOutput {
    /// Exit code 0.
    pub fn ok(&self) -> bool {
        self.code == 0
    }

    /// Whether the command timed out.
    pub fn timed_out(&self) -> bool {
        self.code == TIMED_OUT
    }
}

/// A long-running command; killed when dropped.
#[derive(Debug)]
pub struct BackgroundCommand {
    child: Child,
}

impl BackgroundCommand {
    /// Process id on the machine. In a host this is the process outside that the command dies with.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Whether the command is still running.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Kills it (SIGKILL) and waits for it to exit.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Waits for it to exit.
    pub fn wait(&mut self, limit: Duration) -> Result<ExitStatus> {
        if !ended_within(&self.child, limit)? {
            bail!("process {} did not end within {limit:?}", self.child.id());
        }
        Ok(self.child.wait()?)
    }
}

impl Drop for BackgroundCommand {
    fn drop(&mut self) {
        let _ = self.kill();
    }
}

impl Lab {
    /// A command prepared to run in a host or place; the caller adds arguments, environment and files.
    ///
    /// In a host the environment is the host's plus what the caller sets; elsewhere it is the caller's own.
    pub fn command(&self, place: Endpoint, program: impl AsRef<OsStr>) -> Result<Command> {
        self.limited_command(place, program, Duration::ZERO)
    }

    /// Makes the kernel of an emulated host panic.
    pub fn crash_kernel(&self, host: usize) -> Result<()> {
        anyhow::ensure!(self.is_emulated(host), "this host shares the kernel of the machine");
        // The command never returns.
        let _ = self.exec_within(
            Duration::from_secs(2),
            Endpoint::Host(host),
            &["sh", "-c", "echo c >/proc/sysrq-trigger"],
        );
        Ok(())
    }

    fn limited_command(&self, place: Endpoint, program: impl AsRef<OsStr>, limit: Duration) -> Result<Command> {
        let mut command = Command::new(self.program());
        command.arg("__enter");
        let group = self.group().join(place.name());
        match self.machine(place) {
            Some(host) => {
                let init = self.init(host).with_context(|| format!("{} has no power", place.name()))?;
                command.arg(if self.is_emulated(host) { "machine" } else { "host" });
                command.arg(group).arg(init.to_string()).arg(limit.as_millis().to_string());
                if self.is_emulated(host) {
                    command.arg(host.to_string());
                }
                command.env_clear();
                command.envs([("PATH", SYSTEM_PATH), ("HOME", "/root"), ("LANG", "C.UTF-8"), ("TERM", "dumb")]);
            }
            None => {
                let (net, hosts) = (self.folder().join("net").join(place.name()), self.folder().join("places.hosts"));
                command.arg("place").arg(group).arg(net).arg(hosts).arg(place.name());
            }
        }
        command.arg("--").arg(program).stdin(Stdio::null());
        Ok(command)
    }

    /// Runs a command with a one-minute timeout.
    pub fn exec<S: AsRef<OsStr>>(&self, place: Endpoint, words: &[S]) -> Result<CommandOutput> {
        self.exec_within(RUN_LIMIT, place, words)
    }

    /// Runs a shell script with a one-minute timeout.
    pub fn sh(&self, place: Endpoint, script: &str) -> Result<CommandOutput> {
        self.exec(place, &["sh", "-c", script])
    }

    /// Runs a shell script; on failure the error contains its output.
    pub fn sh_ok(&self, place: Endpoint, script: &str) -> Result<String> {
        let done = self.sh(place, script)?;
        if !done.ok() {
            bail!("{}: `{script}` ended with {}: {}{}", place.name(), done.code, done.stdout, done.stderr);
        }
        Ok(done.stdout)
    }

    /// Runs a command for at most `limit`; then it is killed with all of its process group.
    pub fn exec_within<S: AsRef<OsStr>>(&self, limit: Duration, place: Endpoint, words: &[S]) -> Result<CommandOutput> {
        let (program, args) = words.split_first().context("no command given")?;
        let (mut stdout, mut stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
        let start = Instant::now();
        let mut child = self
            .limited_command(place, program, limit)?
            .args(args)
            .stdout(stdout.try_clone()?)
            .stderr(stderr.try_clone()?)
            .spawn()
            .context("cannot start a process in the lab")?;
        let code = if ended_within(&child, limit + FROZEN_GRACE)? {
            exit_code(child.wait()?)
        } else {
            child.kill()?;
            child.wait()?;
            TIMED_OUT
        };
        Ok(CommandOutput { code, stdout: text(&mut stdout)?, stderr: text(&mut stderr)?, took: start.elapsed() })
    }

    /// Starts a background command, its output appended to `log`.
    pub fn spawn<S: AsRef<OsStr>>(&self, place: Endpoint, words: &[S], log: &Path) -> Result<BackgroundCommand> {
        let (program, args) = words.split_first().context("no command given")?;
        let log = File::options().create(true).append(true).open(log)?;
        let child = self
            .command(place, program)?
            .args(args)
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .context("cannot start it")?;
        Ok(BackgroundCommand { child })
    }
}

fn exit_code(status: ExitStatus) -> i32 {
    use std::os::unix::process::ExitStatusExt;
    status.signal().map_or_else(|| status.code().unwrap_or(0), |signal| 128 + signal)
}

fn text(file: &mut File) -> Result<String> {
    file.rewind()?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Waits up to `limit` for a child to exit.
pub(crate) fn ended_within(child: &Child, limit: Duration) -> Result<bool> {
    let pid = Pid::from_raw(child.id().try_into()?).context("a process id is not 0")?;
    let pidfd = rustix::process::pidfd_open(pid, PidfdFlags::empty())?;
    let mut watched = [PollFd::new(&pidfd, PollFlags::IN)];
    Ok(rustix::event::poll(&mut watched, Some(&Timespec::try_from(limit)?))? > 0)
}
