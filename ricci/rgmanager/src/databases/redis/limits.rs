//! Limits of Redis that keep standbys from connecting, or clients from writing.

use super::files::Files;
use super::position::ServerInfo;
use super::{Redis, STANDBYS_NEEDED};
use crate::databases::DriverResult;
use crate::databases::server::Context;
use crate::databases::settings_history::Settings;

const DATABASES_DEFAULT: u64 = 16;
const CLIENTS_DEFAULT: u64 = 10_000;
/// Redis reserves no connection, so waiting clients take some of those that are added.
const EXTRA_STEP: u64 = 16;
const EXTRA_MAX: u64 = 2048;
/// Not empty while the limit is raised.
const RAISED: &str = "raised";

/// The setting because of which a primary refuses writes.
pub(super) fn write_refusal(info: &ServerInfo, files: &Files) -> Option<String> {
    let counted = info.number("used_memory").saturating_sub(info.number("mem_not_counted_for_evict"));
    let is_full = (1..counted).contains(&info.number("maxmemory")) && info.text("maxmemory_policy") == "noeviction";
    if is_full {
        return Some("the server has reached maxmemory".into());
    }
    let good: u64 = info.text("min_slaves_good_slaves").parse().ok()?;
    let needed: u64 = files.in_force().get(STANDBYS_NEEDED)?.parse().ok()?;
    (good < needed).then(|| format!("it has fewer replicas than {STANDBYS_NEEDED}"))
}

impl Redis {
    /// Fails if the running server has keys in a database that these settings lack. A standby starts with them,
    /// and ends only afterwards.
    pub(super) async fn require_databases(&mut self, files: &Files, settings: &Settings) -> DriverResult<()> {
        let configured = settings.iter().find(|(name, _)| name.eq_ignore_ascii_case("databases"));
        let count = configured.and_then(|(_, value)| value.parse().ok()).unwrap_or(DATABASES_DEFAULT);
        let keyspace = self.ask(files, &[&["INFO", "keyspace"]]).await.unwrap_or_default().concat();
        let used = keyspace.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':')?.0.parse::<u64>().ok());
        used.max()
            .filter(|last| *last >= count)
            .map_or(Ok(()), |last| Err(format!("it has keys in the database {last}")))
    }

    /// Raises `maxclients` of a full primary step by step until its standbys have connected, and then lowers it again.
    /// Connections beyond the limit stay open.
    pub(super) async fn admit_standbys(&mut self, ctx: &Context, files: &Files, info: &ServerInfo) -> DriverResult<()> {
        let present = info.number("maxclients");
        let connected = info.number("connected_clients") + info.number("connected_slaves");
        let lacks_standby = info.is_primary() && info.followers().len() + 1 < ctx.job.copies.len();
        let is_blocked = lacks_standby && connected >= present;
        let is_raised = std::fs::read(files.run.join(RAISED)).is_ok_and(|note| !note.is_empty());
        if !is_blocked && (lacks_standby || !is_raised) {
            return Ok(());
        }
        let configured = files.in_force().get("maxclients").and_then(|it| it.parse().ok()).unwrap_or(CLIENTS_DEFAULT);
        let limit = if is_blocked { (connected + EXTRA_STEP).min(configured + EXTRA_MAX) } else { configured };
        if !is_raised {
            tracing::warn!("{}: all {present} connections are in use; adding some for a replica", files.unit);
            files.generate(RAISED, "yes\n")?;
        }
        self.ask(files, &[&["CONFIG", "SET", "maxclients", &limit.to_string()]]).await?;
        if is_blocked { Ok(()) } else { files.generate(RAISED, "").map(drop) }
    }
}
