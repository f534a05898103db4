//! Checks real servers with ldirectord itself. In debug mode, ldirectord uses the `ipvsadm` in its working directory.
//! Ours is a no-op, so the kernel's table is not modified.

use std::path::Path;
use std::time::Duration;

use machine::atomic_files::{self, off_loop};
use machine::process::{ProcessError, Run};
use management::setup::balancer::{TestedServer, trial_config, trial_results};
use management::wire::api::ProblemCode;
use model::sentence;

use crate::app::App;
use crate::http::problem::ApiError;

const PROGRAM: &str = "/usr/sbin/ldirectord";
/// ldirectord checks one server after the other, and waits up to 30 s for each if nothing else is configured.
const WAIT: Duration = Duration::from_secs(60);

pub(crate) async fn test_servers(app: &App, config: &str) -> Result<Vec<TestedServer>, ApiError> {
    if !Path::new(PROGRAM).exists() {
        let advice = machine::packages::distribution::advice("ldirectord");
        return Err(ApiError::new(ProblemCode::NotFound, sentence!("ldirectord is not installed. {advice}", advice)));
    }
    let _one_at_a_time = app.balancer_tests.lock().await;
    let folder = app.options.state_dir.join("load-balancer-test");
    let name = folder.display().to_string();
    prepare(&folder, trial_config(config, &name)).await?;
    let run = Run {
        program: Path::new("/bin/sh"),
        arguments: &["-c", "cd \"$1\" && exec \"$2\" -d \"$1/test.cf\" start", "sh", &name, PROGRAM],
        // Without it, ldirectord starts itself a second time.
        environment: &[("PERLIO", "perlio".into())],
        stdin: b"",
        wait: WAIT,
    };
    let refused = match run.end().await {
        Ok(ended) if ended.code == Some(2) => {
            ended.stderr.lines().find(|line| line.contains("Error")).map(str::to_owned)
        }
        // Servers that were not checked in time have no result.
        Ok(_) | Err(ProcessError::TooSlow { .. }) => None,
        Err(error) => return Err(error.into()),
    };
    let read = |number: usize| std::fs::read_to_string(folder.join(number.to_string())).unwrap_or_default();
    let results = trial_results(config, read);
    // The configuration can contain passwords.
    let _ = std::fs::remove_dir_all(&folder);
    match refused {
        Some(line) => {
            Err(ApiError::refused(sentence!("ldirectord refuses the configuration: {cause}", cause = cause(&line))))
        }
        None => Ok(results),
    }
}

/// Extracts the cause from `Error [23] reading file test.cf at line 3: Unknown command oops`. The line numbers do not
/// match the caller's text.
fn cause(line: &str) -> &str {
    line.split_once(" at line ").and_then(|(_, rest)| rest.split_once(": ")).map_or(line, |(_, cause)| cause)
}

/// A new folder with the configuration and the programs that ldirectord calls.
async fn prepare(folder: &Path, config: String) -> Result<(), ApiError> {
    let folder = folder.to_owned();
    let write = move || {
        // Left by a ricci that was killed.
        let _ = std::fs::remove_dir_all(&folder);
        atomic_files::create_folder(&folder, 0o700)?;
        atomic_files::write_atomic(&folder.join("test.cf"), config.as_bytes(), 0o600)?;
        atomic_files::write_atomic(&folder.join("ipvsadm"), b"#!/bin/sh\n", 0o700)?;
        atomic_files::write_atomic(&folder.join("end"), b"#!/bin/sh\nkill $PPID\n", 0o700)
    };
    Ok(off_loop(write).await?)
}
