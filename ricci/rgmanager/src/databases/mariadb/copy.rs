//! New data folders: an empty one, and a copy of another node.
//!
//! MariaDB cannot send its files over a client connection, and `mariadb-backup` would need a second port with its own
//! login. A copy is therefore a consistent dump, loaded while it arrives.

use std::path::Path;
use std::time::{Duration, Instant};

use model::ids::NodeName;
use tokio::time::sleep;

use super::accounts::REPLICATOR;
use super::files::{Files, Settings, complaint, line, lines};
use super::session::{LOG, Log, NO_LIMITS, Peer, identifier};
use super::{ANSWER_WAIT, SLOW_POLL};
use crate::databases::DriverResult;
use crate::databases::server::Context;

const SCRIPT: &str = include_str!("copy.sh");
const INSTALL_WAIT: Duration = Duration::from_secs(600);
/// A copy whose folder keeps its size for this long has lost its source.
const STALL_MAX: Duration = Duration::from_secs(3600);

/// A snapshot covers only tables with transactions.
const TABLES: &str = "SELECT IFNULL(SUM(data_length + index_length), 0) AS bytes, \
    MAX(IF(engine IN ('MyISAM', 'Aria', 'CSV', 'ARCHIVE'), CONCAT(table_schema, '.', table_name), NULL)) AS unsafe \
    FROM information_schema.tables \
    WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";

/// `mariadb-dump` cannot exempt its session from these limits, and is idle whenever the load is slow.
const ENDS_IDLE_SESSIONS: &str = "SELECT 1 FROM DUAL WHERE @@global.wait_timeout < 3600 \
    OR @@global.net_write_timeout < 60 OR @@global.idle_transaction_timeout BETWEEN 1 AND 3599 \
    OR @@global.idle_readonly_transaction_timeout BETWEEN 1 AND 3599";

const VIEWS: &str = "SELECT table_schema AS d, table_name AS n FROM information_schema.tables \
    WHERE table_type = 'VIEW' AND table_schema <> 'sys'";

/// The missing table of a view that stands for a broken one, so that a later `DROP VIEW` can be replayed.
pub(super) const PLACEHOLDER: &str = "rgmanager_broken_view";

/// Nobody uses the data before it is complete and synced.
const LOADING: &str = "skip_networking = 1\nskip_log_bin\nskip_log_error\nevent_scheduler = OFF\nloose_wsrep_on = OFF\n\
    innodb_flush_log_at_trx_commit = 0\nmax_allowed_packet = 1G\nrelay_log = copy-relay\n\
    relay_log_index = copy-relay.index\nrelay_log_info_file = copy-relay.info\nmaster_info_file = copy-relay.source\n\
    pid_file = copy.pid\n";

/// The database and the name of each view that would end a dump, because it refers to something that was dropped.
async fn broken_views(peer: &Peer) -> DriverResult<Vec<(String, String)>> {
    let (session, views) = peer.ask(None, VIEWS).await?;
    let mut kept = Some(session);
    let mut broken = Vec::new();
    for (database, view) in views.iter().map(|row| (row.text("d"), row.text("n"))) {
        match peer.ask(kept.take(), &format!("SHOW FIELDS FROM {}.{}", identifier(database), identifier(view))).await {
            Ok((session, _)) => kept = Some(session),
            Err(why) if why.contains("references invalid table") => broken.push((database.to_owned(), view.to_owned())),
            // The dump reports it.
            Err(_) => {}
        }
    }
    Ok(broken)
}

fn placeholder((database, view): &(String, String)) -> String {
    format!(
        "USE {};\nCREATE TABLE {PLACEHOLDER} (x INT);\nCREATE VIEW {} AS SELECT x FROM {PLACEHOLDER};\n\
        DROP TABLE {PLACEHOLDER};\n",
        identifier(database),
        identifier(view)
    )
}

impl Files {
    /// Creates the system tables in a missing folder. Returns the option file of a server that loads data into it.
    pub(super) async fn install(&self, into: &Path, settings: &Settings) -> DriverResult<String> {
        self.account.create_folder(into)?;
        // Enterprise Linux has the socket for all users in this folder.
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(into, mode).map_err(|error| format!("cannot create {}: {error}", into.display()))?;
        let limits: String = NO_LIMITS.iter().flat_map(|limit| ["loose_", limit, "\n"]).collect();
        let text = format!("[mysqld]\n{}{LOADING}{limits}{}", lines(settings), line("datadir", into.display()));
        let file = self.generate("copy.cnf", &text)?;
        let options = format!("--defaults-extra-file={file}");
        let folder = format!("--datadir={}", into.display());
        let accounts = ["--skip-test-db", "--skip-name-resolve", "--auth-root-socket-user=mysql"];
        let command: Vec<&str> = ["mariadb-install-db", &options, &folder].into_iter().chain(accounts).collect();
        let installed = self.account.run(&command, "", INSTALL_WAIT).await;
        installed.map(|_| file).map_err(|why| format!("mariadb-install-db failed: {}", complaint(&why)))
    }

    pub(super) async fn copy(
        &self,
        ctx: &Context,
        source: &NodeName,
        into: &Path,
        settings: &Settings,
    ) -> DriverResult<()> {
        let options = self.install(into, settings).await?;
        let peer = Peer::of(ctx, source)?;
        let begun = Instant::now();
        let (session, version) = loop {
            match peer.ask(None, LOG).await {
                Ok((session, rows)) if Log::read(&rows)?.has_term => break (session, Log::read(&rows)?.version),
                other if begun.elapsed() > ANSWER_WAIT => {
                    return Err(other.err().unwrap_or_else(|| "it is not promoted".into()));
                }
                _ => {}
            }
            sleep((begun.elapsed() / 5).max(SLOW_POLL)).await;
        };
        let installed = self.account.run(&[&self.server(), "--version"], "", ANSWER_WAIT).await?;
        ctx.note_version(node::databases::mariadb::version(&installed).map(Into::into));
        ctx.refuse_newer(source, version.clone())?;
        // The dump replaces the system tables.
        version.map_or(Ok(()), |version| self.set_data_version(into, &version))?;
        let tables = peer.ask(Some(session), TABLES).await?.1.into_iter().next().unwrap_or_default();
        let snapshot = match tables.text("unsafe") {
            "" => "--single-transaction",
            table => {
                let name = &ctx.job.database.name;
                tracing::warn!("database {name}: {table} has no transactions, so writes wait until the copy is made");
                "--lock-all-tables"
            }
        };
        let route = if peer.ask(None, ENDS_IDLE_SESSIONS).await?.1.is_empty() { "cat" } else { "spool" };
        let broken = broken_views(&peer).await?;
        let placeholders = self.generate("views.sql", &broken.iter().map(placeholder).collect::<String>())?;
        let left_out: Vec<String> =
            broken.iter().map(|(database, view)| format!("--ignore-table={database}.{view}")).collect();
        let Peer { host, port, password } = &peer;
        let login = format!(
            "[client]\nprotocol = tcp\nhost = {host}\nport = {port}\nuser = {REPLICATOR}\npassword = {password}\n\
            ssl\nssl-verify-server-cert = 0\n"
        );
        let server = self.server();
        let target = into.display().to_string();
        let login = self.generate("source.cnf", &login)?;
        let total = tables.number("bytes").unwrap_or_default();
        let mut empty = None;
        let mut last = (0, Instant::now());
        let each = |line: &str| {
            let Ok(size) = line.parse::<u64>() else { return Ok(line.starts_with("WARNING")) };
            if size != last.0 {
                last = (size, Instant::now());
            } else if last.1.elapsed() > STALL_MAX {
                return Err(format!("no data arrived for {} minutes", STALL_MAX.as_secs() / 60));
            }
            ctx.copied(into, size.saturating_sub(*empty.get_or_insert(size)).min(total), total).map(|()| true)
        };
        let mut command =
            vec!["bash", "-c", SCRIPT, "copy", &server, &target, &options, &login, &placeholders, route, snapshot];
        command.extend(left_out.iter().map(String::as_str));
        self.account.run_long(&command, each).await
    }
}
