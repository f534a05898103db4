//! How long a command waits for rgmanager or corosync.

use std::time::Duration;

/// Raises the time limits of queries to this many seconds, for an overloaded machine.
pub const TIMEOUT_VARIABLE: &str = "CLUSTER_QUERY_TIMEOUT";

/// `usual`, or what [`TIMEOUT_VARIABLE`] asks for.
pub(crate) fn query_limit(usual: Duration) -> Duration {
    let seconds = std::env::var(TIMEOUT_VARIABLE).ok().and_then(|text| text.parse::<u32>().ok());
    usual.max(Duration::from_secs(seconds.unwrap_or(0).into()))
}
