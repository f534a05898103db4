//! Runs `systemctl`.

use std::path::Path;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::bus::ANSWER_WAIT;
use crate::process::{self, ProcessResult, Program, Termination, essentials};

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
pub async fn succeeds(path: &Path, arguments: &[&str]) -> bool {
    matches!(run_job(path, arguments, Some(ANSWER_WAIT), CancellationToken::new()).await.how, Termination::Exited(0))
}

/// Whether the machine is shutting down.
pub async fn is_shutting_down(path: &Path) -> bool {
    let asked = run_job(path, &["is-system-running"], Some(ANSWER_WAIT), CancellationToken::new()).await;
    asked.output.trim() == "stopping"
}
