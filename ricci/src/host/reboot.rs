//! Reboots a node that has no systemd.

use std::path::Path;
use std::time::Duration;

use machine::process::capture;
use rustix::system::RebootCommand;

use super::HostError;

/// Runs `program` if given. Otherwise syncs the disks and reboots through the kernel.
pub(crate) async fn reboot(program: Option<&Path>) -> Result<(), HostError> {
    let Some(program) = program else {
        machine::atomic_files::off_loop(rustix::fs::sync).await;
        return rustix::system::reboot(RebootCommand::Restart).map_err(|error| HostError::Reboot(error.into()));
    };
    let ended = capture(program, &[], Duration::from_secs(30)).await?;
    if ended.is_success() {
        return Ok(());
    }
    Err(HostError::Failed {
        command: program.display().to_string(),
        code: format!("{:?}", ended.code),
        said: ended.stderr.trim().to_owned(),
    })
}
