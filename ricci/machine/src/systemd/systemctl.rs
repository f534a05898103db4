//! Runs `systemctl`. Each caller chooses the time limit, and words the failure for its readers.
//!
//! `run_job` and the functions after it serve the daemon's resources: they never ask for a password, and take the path
//! of the program, which tests replace.

use std::path::Path;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::bus::ANSWER_WAIT;
use crate::process::{self, ProcessError, ProcessResult, Program, ProgramOutput, Run, Termination, essentials};

/// The name of the program, for messages and for commands that systemd runs later.
pub const NAME: &str = "systemctl";
pub const PATH: &str = "/usr/bin/systemctl";

/// A command that has not started yet, for a caller that adds variables.
pub fn command<'a>(arguments: &'a [&'a str], wait: Duration) -> Run<'a> {
    Run { program: Path::new(NAME), arguments, environment: &[], stdin: b"", wait }
}

/// Accepts any exit code.
pub async fn run(arguments: &[&str], wait: Duration) -> Result<ProgramOutput, ProcessError> {
    Box::pin(command(arguments, wait).end()).await
}

/// Like [`run`], without a search for the program.
pub async fn run_at(path: &Path, arguments: &[&str], wait: Duration) -> Result<ProgramOutput, ProcessError> {
    process::capture(path, arguments, wait).await
}

pub async fn succeeds(arguments: &[&str], wait: Duration) -> bool {
    run(arguments, wait).await.is_ok_and(|ended| ended.is_success())
}

/// The answer to a query, whatever the exit code; empty if there is none in time.
pub async fn stdout_or_empty(arguments: &[&str], wait: Duration) -> String {
    process::stdout_or_empty(NAME, arguments, wait).await
}

/// Runs a command that may wait for the jobs of units. Its output is a log.
pub async fn run_job(
    path: &Path,
    arguments: &[&str],
    timeout: Option<Duration>,
    abort: CancellationToken,
) -> ProcessResult {
    let arguments = ["--no-ask-password"].iter().chain(arguments).map(Into::into).collect();
    let program = Program { path: path.to_owned(), arguments, environment: essentials(), stdin: None, timeout };
    Box::pin(process::run(program, abort)).await
}

/// Runs a `systemctl` command that does not wait for a unit.
pub async fn succeeds_at(path: &Path, arguments: &[&str]) -> bool {
    matches!(run_job(path, arguments, Some(ANSWER_WAIT), CancellationToken::new()).await.how, Termination::Exited(0))
}

/// Whether the machine is shutting down.
pub async fn is_shutting_down(path: &Path) -> bool {
    let asked = run_job(path, &["is-system-running"], Some(ANSWER_WAIT), CancellationToken::new()).await;
    asked.output.trim() == "stopping"
}
