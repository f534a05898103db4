//! Mirrors a directory with rsync in two passes, so that its service stops only for what has changed since the first.
//!
//! Each pass is a process of its own, `ricci copy-files`: a forced unmount kills whatever has a file open, and that
//! must not be the agent. `pass` is that process, and `changes` finds the files whose size and time prove nothing.

mod changes;
pub mod pass;

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, bail};
use machine::process::Run;
use management::setup::folders::CopyProgress;
use rustix::process::{Pid, Signal, kill_process_group};

/// What a pass has found is valid only until the next boot.
const STATES: &str = "/run/cluster/copies";

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Pass {
    /// The source is in use.
    First,
    /// The source is at rest, and the result is verified. It needs no first pass.
    Last,
}

fn state_folder(name: &str) -> PathBuf {
    Path::new(STATES).join(model::conf::digest(name).0)
}

/// Makes `target` equal to `source`, and syncs it. `name` identifies the copy for `progress` and `abort`.
pub(crate) async fn copy(name: &str, source: &Path, target: &Path, pass: Pass) -> Result<()> {
    // Left by a ricci that was killed.
    abort(name);
    let [source, target, state] = [source, target, &state_folder(name)].map(|path| path.display().to_string());
    let arguments = ["copy-files", if pass == Pass::First { "first" } else { "last" }, &source, &target, &state];
    let program = Path::new("/proc/self/exe");
    let wait = Duration::from_secs(calls::COPY_S);
    let ended = Run { program, arguments: &arguments, environment: &[], stdin: b"", wait }.end().await?;
    match ended.code {
        Some(0) => Ok(()),
        Some(_) => bail!("{}", ended.stderr.trim().trim_start_matches("ricci: ")),
        None => bail!("the copy was interrupted"),
    }
}

/// The process and the progress of a pass that is running.
fn running(name: &str) -> Option<(i32, CopyProgress)> {
    let state = state_folder(name);
    if !matches!(File::open(&state).ok()?.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        return None;
    }
    serde_json::from_slice(&fs::read(state.join(pass::PROGRESS)).ok()?).ok()
}

pub(crate) fn progress(name: &str) -> Option<CopyProgress> {
    running(name).map(|(_, progress)| progress).filter(|progress| progress.total_bytes > 0)
}

/// Makes a running `copy` fail.
pub(crate) fn abort(name: &str) {
    if let Some(leader) = running(name).and_then(|(pid, _)| Pid::from_raw(pid)) {
        // It may have ended meanwhile.
        let _ = kill_process_group(leader, Signal::KILL);
    }
}
