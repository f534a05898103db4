//! Activates a new corosync.conf. One member reloads corosync, which makes every member read its own file. A member
//! that wrote its file too late repeats this. Unneeded reloads are avoided: each one resets the links, which can
//! break the membership if the token timeout is short.
//!
//! Called by the driver in a task, after this member's file was written and when the coordinator changed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use model::conf::cluster::corosync::{DIGEST_KEY, digest_of};
use tokio::time::{Instant, sleep, sleep_until};

use node::corosync::Value;
use node::corosync::query::{self, QueryError};

/// The other members write their files at the same moment as this one.
const WRITE_PAUSE: Duration = Duration::from_millis(100);
/// Time for a requested reload to reach every member.
const SETTLED: Duration = Duration::from_secs(3);
/// Polling interval: corosync does not signal when it has loaded the file.
const LOOK: Duration = Duration::from_millis(50);
const ASK_WAIT: Duration = Duration::from_secs(2);
/// `CS_OK` in `config.reload_status`.
const RELOADED: u64 = 1;
/// The pause after `Failure::Busy`.
pub(crate) const RETRY: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error(
        "corosync rejected its new configuration and keeps the previous one. See the reason with: journalctl -u \
         corosync. If it cannot be corrected while the cluster runs, stop the cluster on all nodes and start it again"
    )]
    Rejected,
    #[error("corosync has not confirmed its new configuration yet ({}). rgmanager will retry", model::chain(.0))]
    Busy(QueryError),
    #[error("corosync did not reload its configuration ({}). Repeat it with: corosync-cfgtool -R", model::chain(.0))]
    Unreachable(QueryError),
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Refused { source, .. } if !source.is_try_again() => Self::Unreachable(error),
            _ => Self::Busy(error),
        }
    }
}

/// Waits until the local corosync uses the file, or returns the reason why it does not. `asks`: this member requests
/// the reload.
pub(crate) async fn follow(corosync_conf: PathBuf, asks: bool) -> Result<(), Failure> {
    let settled = Instant::now() + SETTLED;
    if is_in_force(&corosync_conf).await? {
        return Ok(());
    }
    if asks {
        sleep(WRITE_PAUSE).await;
        reload(&corosync_conf).await?;
    }
    while Instant::now() < settled {
        if is_in_force(&corosync_conf).await? {
            return Ok(());
        }
        sleep(LOOK).await;
    }
    // Do not retry a rejected reload: it would be rejected again.
    if was_refused().await? {
        return Err(Failure::Rejected);
    }
    reload(&corosync_conf).await?;
    sleep_until(settled + WRITE_PAUSE).await;
    if is_in_force(&corosync_conf).await? { Ok(()) } else { Err(Failure::Rejected) }
}

/// Requests a reload if the local corosync has not read the current file.
async fn reload(corosync_conf: &Path) -> Result<(), Failure> {
    if is_in_force(corosync_conf).await? {
        return Ok(());
    }
    match query::reload_conf(ASK_WAIT).await {
        Ok(()) => {
            tracing::info!("corosync has reloaded its configuration");
            Ok(())
        }
        Err(QueryError::Refused { source, .. }) if !source.is_try_again() => Err(Failure::Rejected),
        Err(error) => Err(error.into()),
    }
}

async fn is_in_force(corosync_conf: &Path) -> Result<bool, Failure> {
    let path = corosync_conf.to_owned();
    let text = tokio::task::spawn_blocking(move || std::fs::read_to_string(path)).await;
    // There is nothing to activate if the file is missing or handwritten.
    let Ok(Ok(text)) = text else { return Ok(true) };
    let Some(wanted) = digest_of(&text) else { return Ok(true) };
    let read = query::values(DIGEST_KEY, ASK_WAIT).await?;
    Ok(read.iter().any(|(_, value)| matches!(value, Value::Text(digest) if digest == wanted)))
}

async fn was_refused() -> Result<bool, Failure> {
    let status = query::values("config.reload_status", ASK_WAIT).await?;
    Ok(status.iter().any(|(_, value)| value.as_u64() != Some(RELOADED)))
}
