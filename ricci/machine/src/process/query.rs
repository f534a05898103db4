//! Runs a program whose output is parsed: with a time limit, in the C locale, and with its two outputs apart. Its
//! process group is killed if the caller is cancelled.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::process::Child;
use tokio_util::sync::CancellationToken;

use super::output::{CaptureMode, Collector};
use super::{Program, Termination, command, feed, pid_of, signal_group, spawn, wait};

/// What to run.
#[derive(Debug)]
pub struct Run<'a> {
    pub program: &'a Path,
    pub arguments: &'a [&'a str],
    pub environment: &'a [(&'a str, OsString)],
    pub stdin: &'a [u8],
    pub wait: Duration,
}

/// The result of a program that exited.
#[derive(Debug)]
pub struct ProgramOutput {
    /// `None`: killed by a signal.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    pub duration: Duration,
}

impl ProgramOutput {
    pub fn is_success(&self) -> bool {
        self.code == Some(0)
    }
}

/// Why a program did not run to completion.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    #[error("cannot start {program}", program = program.display())]
    Start {
        program: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{program} timed out after {seconds} seconds and was killed", program = program.display())]
    TooSlow { program: PathBuf, seconds: u64 },
}

/// Runs a program that needs neither input nor variables.
pub async fn capture(
    program: impl AsRef<Path>,
    arguments: &[&str],
    wait: Duration,
) -> Result<ProgramOutput, ProcessError> {
    let run = Run { program: program.as_ref(), arguments, environment: &[], stdin: b"", wait };
    Box::pin(run.end()).await
}

/// The output of a program, whatever its exit code; empty if it is missing or too slow.
pub async fn stdout_or_empty(program: &str, arguments: &[&str], wait: Duration) -> String {
    capture(program, arguments, wait).await.map(|ended| ended.stdout).unwrap_or_default()
}

/// The trimmed output of a program that has succeeded.
pub async fn stdout_if_success(program: &str, arguments: &[&str], wait: Duration) -> Option<String> {
    let ended = capture(program, arguments, wait).await.ok()?;
    ended.is_success().then(|| ended.stdout.trim().to_owned())
}

impl Run<'_> {
    /// For messages: the program that does the work, which `env` and `docker` may only start.
    pub fn name(&self) -> PathBuf {
        let mut program = self.program;
        let mut words = self.arguments.iter().copied();
        while program == Path::new("env")
            && let Some(word) = words.next()
        {
            if word == "--chdir" {
                words.next();
            } else if !word.starts_with('-') && !word.contains('=') {
                program = Path::new(word);
            }
        }
        let is_compose = program == Path::new("docker") && words.next() == Some("compose");
        if is_compose { "docker compose".into() } else { program.to_owned() }
    }

    /// Runs the program until it exits.
    pub async fn end(self) -> Result<ProgramOutput, ProcessError> {
        let begun = Instant::now();
        let failed = |source| ProcessError::Start { program: self.program.to_owned(), source };
        let program = Program {
            path: self.program.to_owned(),
            arguments: self.arguments.iter().map(Into::into).collect(),
            environment: vec![("PATH".into(), "/usr/sbin:/usr/bin:/sbin:/bin".into()), ("LC_ALL".into(), "C".into())],
            stdin: Some(Vec::new()),
            timeout: Some(self.wait),
        };
        let (stdout, to_stdout) = Collector::start(CaptureMode::Answer).map_err(failed)?;
        let (stderr, to_stderr) = Collector::start(CaptureMode::Answer).map_err(failed)?;
        let mut command = command(&program);
        command.envs(self.environment.iter().map(|(name, value)| (name, value))).stdout(to_stdout).stderr(to_stderr);
        let mut group = ProcessGroupGuard(spawn(command).await.map_err(failed)?);
        if let Some(stdin) = group.0.stdin.take() {
            tokio::spawn(feed(stdin, self.stdin.to_vec()));
        }
        let code = match wait(&mut group.0, program, CancellationToken::new()).await {
            Termination::Exited(code) => Some(code),
            Termination::Signalled(_) | Termination::Aborted => None,
            Termination::NotStarted(source) => return Err(failed(source)),
            Termination::TimedOut => {
                return Err(ProcessError::TooSlow { program: self.name(), seconds: self.wait.as_secs() });
            }
        };
        Ok(ProgramOutput {
            code,
            stdout: stdout.finish().await,
            stderr: stderr.finish().await,
            duration: begun.elapsed(),
        })
    }
}

/// Kills the process group on drop, unless its leader has exited and is reaped.
struct ProcessGroupGuard(Child);

impl Drop for ProcessGroupGuard {
    fn drop(&mut self) {
        if let Some(leader) = pid_of(&self.0) {
            signal_group(leader, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell<'a>(arguments: &'a [&'a str], wait: Duration) -> Run<'a> {
        Run { program: Path::new("/bin/sh"), arguments, environment: &[], stdin: b"hello", wait }
    }

    #[tokio::test]
    async fn a_timeout_names_the_program_behind_env() {
        let error = capture("env", &["A=b", "sleep", "600"], Duration::from_millis(1)).await.unwrap_err();
        assert!(error.to_string().starts_with("sleep timed out"), "{error}");
        let words = ["--chdir", "/srv", "PWD=/srv", "docker", "compose", "config"];
        let run = Run { program: Path::new("env"), ..shell(&words, Duration::ZERO) };
        assert_eq!(run.name(), Path::new("docker compose"));
    }

    #[tokio::test]
    async fn input_is_passed_and_output_and_exit_code_are_returned() {
        let ended = shell(&["-c", "cat; echo oops >&2; exit 3"], Duration::from_secs(10)).end().await.unwrap();
        assert_eq!((ended.code, ended.stdout.as_str(), ended.stderr.as_str()), (Some(3), "hello", "oops\n"));
    }

    #[tokio::test]
    async fn a_child_left_behind_does_not_delay_the_answer() {
        let ended = shell(&["-c", "sleep 120 & echo $!"], Duration::from_secs(60)).end().await.unwrap();
        let child = ended.stdout.trim();
        assert!(!std::fs::read_to_string(format!("/proc/{child}/stat")).unwrap().contains(") Z "));
        let child = rustix::process::Pid::from_raw(child.parse().unwrap()).unwrap();
        rustix::process::kill_process(child, Signal::KILL).unwrap();
    }

    #[tokio::test]
    async fn a_program_that_hangs_is_killed_with_its_children() {
        let folder = tempfile::tempdir().unwrap();
        let pid_file = folder.path().join("pid");
        let script = format!("sleep 600 & echo $! > {}; wait", pid_file.display());
        // On a busy machine, a short limit ends the shell before it has a child.
        let (mut limits, mut child) = ([500, 5_000, 50_000].map(Duration::from_millis).into_iter(), String::new());
        while child.is_empty() {
            let error = shell(&["-c", &script], limits.next().unwrap()).end().await.unwrap_err();
            assert!(matches!(error, ProcessError::TooSlow { .. }));
            child = std::fs::read_to_string(&pid_file).unwrap_or_default();
        }
        let stat = || std::fs::read_to_string(format!("/proc/{}/stat", child.trim())).unwrap_or_default();
        // Gone, or a zombie that its new parent has not reaped yet; the kernel may need a moment for it.
        let begun = Instant::now();
        while !stat().is_empty() && !stat().contains(") Z ") {
            assert!(begun.elapsed() < Duration::from_secs(10), "{}", stat());
            tokio::task::yield_now().await;
        }
    }
}
