//! Programs that inherit the environment of their caller: tools that stream data, ask the user, or replace this process.
//! Nothing here has a time limit. The caller sets one, or the program has its own.

use std::ffi::OsStr;
use std::io::{self, PipeWriter};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus, Output, Stdio};

use rustix::process::{Pid, Signal};
use tokio::process::Child;

/// Runs a program without input, and discards its output. It is killed if the future is dropped.
pub async fn status(program: &str, arguments: &[&str]) -> io::Result<ExitStatus> {
    let mut command = tokio::process::Command::new(program);
    command.args(arguments).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status().await
}

/// Runs a program without input. It is killed if the future is dropped.
pub async fn output(program: &str, arguments: &[&str]) -> io::Result<Output> {
    let mut command = tokio::process::Command::new(program);
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true).output().await
}

/// Starts a program with pipes for its input and both outputs. It is killed if the child is dropped.
pub fn start_piped(program: &str, arguments: &[String]) -> io::Result<Child> {
    let mut command = tokio::process::Command::new(program);
    command.args(arguments).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
}

/// Kills a process group on drop.
#[derive(Debug)]
pub struct GroupGuard(Option<Pid>);

impl GroupGuard {
    /// For a leader that has exited: its ID may be reused.
    pub fn disarm(&mut self) {
        self.0 = None;
    }
}

impl Drop for GroupGuard {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            let _ = rustix::process::kill_process_group(leader, Signal::KILL);
        }
    }
}

/// Starts a program in `/` and in a process group of its own, without input and with a pipe for its errors.
pub fn start_group(program: &str, arguments: &[String], stdout: Stdio) -> io::Result<(Child, GroupGuard)> {
    let child = tokio::process::Command::new(program)
        .args(arguments)
        .current_dir("/")
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(stdout)
        .stderr(Stdio::piped())
        .spawn()?;
    let group = GroupGuard(super::pid_of(&child));
    Ok((child, group))
}

/// Starts a program without input, for a thread that may block. It writes both outputs to `pipe`.
pub fn start_writing_to(
    program: &str,
    arguments: impl IntoIterator<Item = impl AsRef<OsStr>>,
    pipe: PipeWriter,
) -> io::Result<std::process::Child> {
    Command::new(program).args(arguments).stdin(Stdio::null()).stdout(pipe.try_clone()?).stderr(pipe).spawn()
}

/// Runs a program without input, and blocks. `stderr`: a pipe, or the terminal of the user.
pub fn blocking_output(program: &str, arguments: &[&str], stderr: Stdio) -> io::Result<Output> {
    Command::new(program).args(arguments).stdin(Stdio::null()).stderr(stderr).output()
}

/// Replaces this process with a program that is called `name`. Returns only if that fails.
pub fn replace(program: &Path, name: &str, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> io::Error {
    Command::new(program).arg0(name).args(arguments).exec()
}
