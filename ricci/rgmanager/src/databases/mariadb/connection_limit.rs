//! Keeps a connection free for replication while clients hold all others.
//!
//! The server admits one connection beyond `max_connections`, for an account with `CONNECTION ADMIN`. The cluster needs
//! several. So whenever that one is taken, the driver raises the limit by one, and it lowers the limit as sessions end.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::Mariadb;
use super::files::Files;
use crate::databases::DriverResult;
use crate::databases::folder::text;

const CHECK_EVERY: Duration = Duration::from_millis(500);
/// A pool whose own account has that privilege would take every further connection.
const EXTRA_MAX: u64 = 100;
const NOTE: &str = "connections.json";

const LIMIT: &str = "SELECT @@global.max_connections AS n";
const CONNECTED: &str = "SHOW GLOBAL STATUS LIKE 'Threads_connected'";
/// Unlike `CONNECTED`, it leaves out clients that are about to be refused. It is also slower.
const SESSIONS: &str = "SELECT COUNT(*) AS n FROM information_schema.processlist \
    WHERE user NOT IN ('unauthenticated user', 'system user', 'event_scheduler')";

/// The last change of the limit. It outlasts a reload of the daemon.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Adjustment {
    configured: u64,
    in_force: u64,
}

impl Files {
    /// The limit of the administrator, if the driver has set the present one.
    pub(super) fn configured_connections(&self, present: u64) -> Option<u64> {
        let last: Adjustment = serde_json::from_str(&self.generated(NOTE)).ok()?;
        (last.in_force == present).then_some(last.configured)
    }

    pub(super) fn forget_connection_limit(&self) -> DriverResult<()> {
        self.generate(NOTE, "").map(drop)
    }
}

impl Mariadb {
    pub(super) async fn keep_connection_free(&mut self, files: &Files) -> DriverResult<()> {
        if self.applied.limit_checked.is_some_and(|at| at.elapsed() < CHECK_EVERY) {
            return Ok(());
        }
        self.applied.limit_checked = Some(Instant::now());
        let present = self.count(files, LIMIT, "n").await?;
        let configured = files.configured_connections(present).unwrap_or(present);
        let in_force = match self.count(files, CONNECTED, "Value").await? > configured {
            true => self.count(files, SESSIONS, "n").await?.clamp(configured, configured + EXTRA_MAX),
            false => configured,
        };
        if in_force == present {
            return Ok(());
        }
        if present == configured {
            tracing::warn!("{}: all {configured} connections are in use; adding some for replication", files.unit);
        }
        self.ask(files, &format!("SET GLOBAL max_connections = {in_force}")).await?;
        files.generate(NOTE, &serde_json::to_string(&Adjustment { configured, in_force }).map_err(text)?).map(drop)
    }

    async fn count(&mut self, files: &Files, query: &str, column: &str) -> DriverResult<u64> {
        let rows = self.ask(files, query).await?;
        rows.first()
            .and_then(|row| row.number(column))
            .ok_or_else(|| "the server did not report its connections".into())
    }
}
