//! Starting other programs. Output goes straight to the terminal unless it has to be counted.

use std::io::{BufRead, BufReader, Read, Seek};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::{Pid, PidfdFlags};

/// The workspace.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().map_or_else(|| PathBuf::from("."), Path::to_path_buf)
}

/// cargo's target directory.
pub(crate) fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// Runs a program and fails with its command line if it fails.
pub(crate) fn program(name: &str, words: &[&str]) -> Result<()> {
    command(Command::new(name).args(words))
}

/// The same for a program with its own environment or folder.
pub(crate) fn command(command: &mut Command) -> Result<()> {
    let name = command.get_program().to_string_lossy().into_owned();
    let status = command.status().with_context(|| format!("{name} could not be started"))?;
    if !status.success() {
        let words: Vec<_> = command.get_args().map(|word| word.to_string_lossy()).collect();
        bail!("{name} {} ended with {status}", words.join(" "));
    }
    Ok(())
}

/// Runs the same cargo that started xtask.
pub(crate) fn cargo(words: &[&str]) -> Result<()> {
    program(&cargo_path(), words)
}

pub(crate) fn cargo_path() -> String {
    std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned())
}

/// Replaces this process with one of our programs from the debug build, so that signals reach it; returns only if that
/// fails.
pub(crate) fn become_built(name: &str, words: &[&str]) -> Result<()> {
    let error = Command::new(target().join("debug").join(name)).args(words).exec();
    Err(error).with_context(|| format!("{name} could not be started"))
}

/// Runs one of our programs from the release build.
pub(crate) fn released(name: &str, words: &[&str]) -> Result<()> {
    program(&target().join("release").join(name).to_string_lossy(), words)
}

/// Captures a program's standard output; standard error goes to the terminal.
pub(crate) fn output(name: &str, words: &[&str]) -> Result<String> {
    let output = Command::new(name)
        .args(words)
        .stderr(Stdio::inherit())
        .output()
        .with_context(|| format!("{name} could not be started"))?;
    if !output.status.success() {
        bail!("{name} {} ended with {}", words.join(" "), output.status);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a program and passes every line of its standard output to `line`. Returns whether it succeeded.
pub(crate) fn heard(program: &mut Command, mut line: impl FnMut(&str)) -> Result<bool> {
    let complaint = format!("{} could not be started", program.get_program().to_string_lossy());
    let mut child = program.stdout(Stdio::piped()).spawn().context(complaint)?;
    let output = child.stdout.take().context("standard output is piped")?;
    for text in BufReader::new(output).lines() {
        line(&text.unwrap_or_else(|error| format!("(a line that is not UTF-8: {error})")));
    }
    Ok(child.wait()?.success())
}

/// Runs a program and kills it at the limit. Returns whether it succeeded, and all that it printed.
pub(crate) fn limited(command: &mut Command, limit: Duration) -> Result<(bool, String)> {
    let name = command.get_program().to_string_lossy().into_owned();
    // A pipe would stay open in the children of a killed program.
    let mut log = tempfile::tempfile()?;
    let started = command.stdout(log.try_clone()?).stderr(log.try_clone()?).spawn();
    let mut child = started.with_context(|| format!("{name} could not be started"))?;
    let mut remark = String::new();
    if !ends_within(&child, limit)? {
        child.kill()?;
        remark = format!("\nHANGS: {name} did not end within {} minutes\n", limit.as_secs() / 60);
    }
    let succeeded = child.wait()?.success();
    let mut bytes = Vec::new();
    log.rewind()?;
    log.read_to_end(&mut bytes)?;
    Ok((succeeded, String::from_utf8_lossy(&bytes).into_owned() + &remark))
}

pub(crate) fn save_json(path: &Path, value: &impl serde::Serialize) -> Result<()> {
    replace(path, serde_json::to_vec_pretty(value)?)
}

/// Replaces a file, which stays whole if xtask is interrupted.
pub(crate) fn replace(path: &Path, contents: impl AsRef<[u8]>) -> Result<()> {
    let new = path.with_extension("new");
    std::fs::write(&new, contents)?;
    Ok(std::fs::rename(new, path)?)
}

/// Waits for the end of a program, without reaping it.
pub(crate) fn ends_within(child: &Child, limit: Duration) -> Result<bool> {
    let process = rustix::process::pidfd_open(Pid::from_child(child), PidfdFlags::empty())?;
    let limit = Timespec::try_from(limit).ok();
    let mut ends = [PollFd::new(&process, PollFlags::IN)];
    Ok(rustix::io::retry_on_intr(|| rustix::event::poll(&mut ends, limit.as_ref()))? > 0)
}

/// Passes the panic of a thread on.
pub(crate) fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The files of the repository, also those that are not added yet.
pub(crate) fn project_files() -> Result<Vec<String>> {
    let listed = output("git", &["ls-files", "--cached", "--others", "--exclude-standard"])?;
    Ok(listed.lines().filter(|file| Path::new(file).is_file()).map(str::to_owned).collect())
}
