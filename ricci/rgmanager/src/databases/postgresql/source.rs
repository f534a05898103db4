//! What a copy does with another copy, through PostgreSQL's own tools: compare, rewind and copy.
//!
//! Connections are encrypted. Channel binding proves that the other side knows the password and owns the certificate,
//! so no certificate authority is needed.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use engine::database::{Job, Role};
use model::ids::NodeName;
use node::databases::postgresql::VERSION_MIN;
use node::databases::{beside, entries, unused_beside};
use tokio::task::JoinSet;

use super::files::{Files, word};
use super::history::{self, History, SourceReport};
use super::session::without_timeouts;
use super::settings::{self, REPLICATOR};
use crate::databases::server::Context;
use crate::databases::{DriverResult, folder, tablespaces};

const QUERY_WAIT: Duration = Duration::from_secs(20);
/// For a checkpoint, and for saving log files.
pub(super) const WRITE_WAIT: Duration = Duration::from_secs(1800);

/// For psql. The version of the source is unknown, and one before 17 would refuse this in the connection string.
const NO_TIMEOUTS: &str =
    "select count(set_config(name, '0', false)) from pg_settings where name = 'transaction_timeout' \\gset\n";

/// The promotions in the history of the data; see `History::promotions`.
pub(super) const PROMOTIONS: &str =
    "(select shobj_description(oid, 'pg_authid') from pg_roles where rolname = 'rgmanager_replication')";

/// The bytes so far and the total, from a line such as `26700/53400 kB (50%), 0/1 tablespace`.
pub(super) fn progress(line: &str) -> Option<(u64, u64)> {
    let (done, total) = line.split_once(" kB")?.0.trim().split_once('/')?;
    Some((done.parse::<u64>().ok()?.checked_mul(1024)?, total.parse::<u64>().ok()?.checked_mul(1024)?))
}

/// `Files::ask_source`, begun while this copy starts or replays its log. After a promotion, commits wait for its answer.
/// The answer stays valid during the term, as long as this copy receives nothing.
pub(super) struct EarlyQuery {
    term: u64,
    source: NodeName,
    task: JoinSet<DriverResult<SourceReport>>,
}

impl EarlyQuery {
    pub(super) fn start(ctx: &Context, files: Files, source: &NodeName) -> Self {
        let mut query = Self { term: ctx.job.term, source: source.clone(), task: JoinSet::new() };
        let ctx = ctx.clone();
        let source = source.clone();
        query.task.spawn(async move {
            files.write_password(&ctx)?;
            files.ask_source(&ctx, &source).await
        });
        query
    }

    pub(super) fn is_for(&self, job: &Job) -> bool {
        job.term == self.term && matches!(&job.role, Role::Standby { source: Some(node), .. } if *node == self.source)
    }

    pub(super) async fn answer(mut self) -> DriverResult<SourceReport> {
        self.task.join_next().await.and_then(Result::ok).unwrap_or_else(|| Err("the query was canceled".into()))
    }
}

impl Files {
    /// The connection string. Only the standby itself may add its name, because the name confirms commits.
    pub(super) fn connection(&self, ctx: &Context, source: &NodeName) -> String {
        format!(
            "host={} port={} user={REPLICATOR} dbname=postgres passfile={} sslmode=require channel_binding=require \
            gssencmode=disable connect_timeout=5 keepalives_idle=10 keepalives_interval=5 tcp_user_timeout=30000 \
            options='{}'",
            ctx.host(source),
            ctx.job.database.port,
            word(&self.run.join("pgpass")),
            without_timeouts(VERSION_MIN),
        )
    }

    async fn psql(&self, connection: &str, script: &str, wait: Duration) -> DriverResult<String> {
        let command = [&self.program("psql"), "-XAtqw", "--set=ON_ERROR_STOP=1", "--dbname", connection];
        let output = self.account.run(&command, script, wait).await;
        output.map_err(|why| why.trim_start_matches("psql: error: ").to_owned())
    }

    /// Reads the history of a source, and makes it keep its log for this node. This node must not be streaming.
    pub(super) async fn ask_source(&self, ctx: &Context, source: &NodeName) -> DriverResult<SourceReport> {
        let slot = settings::slot(ctx.job.node.0);
        let own = format!("from pg_replication_slots where slot_name = '{slot}'");
        // After a power cut, the sender of the previous boot holds the slot until its timeout.
        let script = format!(
            "{NO_TIMEOUTS}set default_transaction_read_only = on;\n\
            IDENTIFY_SYSTEM \\gset\n\
            select count(pg_terminate_backend(active_pid)) {own} and active \\gset\n\
            select count(pg_drop_replication_slot(slot_name)) {own} and wal_status = 'lost' and not active \\gset\n\
            select count(pg_create_physical_replication_slot('{slot}', true)) where not exists (select {own}) \\gset\n\
            select :'systemid', :timeline, :'xlogpos', pg_is_in_recovery(), \
                current_setting('server_version_num')::int / 10000, pg_size_bytes(current_setting('wal_segment_size')), \
                (select f from pg_ls_dir('pg_wal', true, false) f where f ~ '^[0-9A-F]{{24}}$' \
                    order by substr(f, 9) collate \"C\" limit 1), {PROMOTIONS};\n\
            select encode(pg_read_binary_file('pg_wal/' || lpad(upper(to_hex(:timeline)), 8, '0') || '.history', \
                0, 10000000, true), 'escape');\n"
        );
        let connection = format!("{} replication=database", self.connection(ctx, source));
        let output = self.psql(&connection, &script, QUERY_WAIT).await?;
        SourceReport::read(&output).ok_or_else(|| format!("unexpected answer from {source}: {}", output.trim()))
    }

    /// `pg_rewind` reads the timeline of the last checkpoint. Soon after a promotion it would find nothing to rewind.
    pub(super) async fn checkpoint_source(&self, ctx: &Context, source: &NodeName) -> DriverResult<()> {
        self.psql(&self.connection(ctx, source), &format!("{NO_TIMEOUTS}checkpoint;\n"), WRITE_WAIT).await.map(drop)
    }

    /// Keeps the log that a rewind drops, for `pg_waldump`, until the next rewind.
    pub(super) async fn save_log(&self, own: &History, source: &SourceReport) -> DriverResult<()> {
        let target = beside(&self.layout.data, "rewound-wal");
        folder::remove(target.clone()).await?;
        self.account.create_folder(&target)?;
        let fork = source.end_of(own.timeline).unwrap_or(own.end);
        let is_dropped = |path: &Path| {
            let segment = path.file_name().and_then(|name| history::segment(name.to_str()?, source.segment_bytes));
            segment.is_some_and(|(timeline, at)| {
                timeline == own.timeline && at + source.segment_bytes > fork && at < own.end
            })
        };
        let files = entries(&self.layout.data.join("pg_wal"));
        let mut words: Vec<String> = files.iter().filter(|path| is_dropped(path)).map(|path| word(path)).collect();
        words.push(word(&target));
        let command: Vec<&str> = ["cp", "--"].into_iter().chain(words.iter().map(String::as_str)).collect();
        self.account.run(&command, "", WRITE_WAIT).await.map(drop)
    }

    /// `pg_rewind` also takes the timeline of this copy from its last checkpoint. A standby cannot write one, so a copy
    /// that has none since the last promotion recovers in single-user mode. The data must be marked as unfinished.
    pub(super) async fn recover_alone(&self) -> DriverResult<()> {
        folder::remove(self.layout.data.join("standby.signal")).await?;
        let program = self.program("postgres");
        let data = self.data();
        let config = format!("config_file={}", word(&self.run.join("postgresql.conf")));
        let command = [program.as_str(), "--single", "-F", "-D", &data, "-c", &config, "template1"];
        self.account.run_long(&command, |line| Ok(line.contains("LOG: "))).await
    }

    /// The server must have been stopped cleanly. Its next start syncs all files, so this does not.
    pub(super) async fn rewind(&self, ctx: &Context, source: &NodeName) -> DriverResult<()> {
        let config = word(&self.run.join("postgresql.conf"));
        let connection = self.connection(ctx, source);
        let program = self.program("pg_rewind");
        let data = self.data();
        let options = ["--config-file", &config, "--source-server", &connection, "--progress", "--no-sync"];
        let command: Vec<&str> = [program.as_str(), "-D", &data].into_iter().chain(options).collect();
        self.account.run_long(&command, |line| Ok(progress(line).is_some())).await?;
        // Without its first log file, the server would wait forever.
        let label = self.read("backup_label").ok_or("pg_rewind found nothing to rewind")?;
        let first = label.split_once("(file ").and_then(|(_, rest)| rest.split_once(')')).unwrap_or_default().0;
        let has = |path: &PathBuf| first.get(8..).is_some_and(|number| word(path).ends_with(number));
        match entries(&self.layout.data.join("pg_wal")).iter().any(has) {
            true => Ok(()),
            false => Err(format!("the log file {first} no longer exists")),
        }
    }

    /// If the earlier data of this node has its log elsewhere: an empty folder on that disk. Removes the folders of
    /// copies that no longer exist.
    async fn prepare_log_folder(&self) -> DriverResult<Option<PathBuf>> {
        let data = self.layout.data.canonicalize().unwrap_or_else(|_| self.layout.data.clone());
        let is_of_data = |path: &PathBuf| *path == data || word(path).starts_with(&format!("{}.", word(&data)));
        let links = entries(data.parent().unwrap_or(&data)).into_iter().filter(is_of_data).map(|it| it.join("pg_wal"));
        let used: Vec<PathBuf> = links.filter(|it| it.is_symlink()).filter_map(|it| it.canonicalize().ok()).collect();
        let Some((earlier, parent)) = used.first().and_then(|it| Some((it, it.parent()?))) else { return Ok(None) };
        let device = |path: &Path| path.metadata().ok().map(|about| about.dev());
        let disk = if device(earlier) == device(parent) { parent } else { earlier };
        let first = disk.join(self.unit.trim_end_matches(".service"));
        let is_own = |path: &PathBuf| word(path).starts_with(&word(&beside(&first, "wal")));
        for left in entries(disk).iter().filter(|path| is_own(path) && !used.contains(path)) {
            // The account may be unable to remove the empty folder.
            drop(self.account.run(&["rm", "-rf", "--", &word(left)], "", WRITE_WAIT).await);
        }
        let folder = unused_beside(&first, "wal");
        self.account.create_folder(&folder).map(|()| Some(folder))
    }

    /// The options that give each tablespace an empty folder.
    async fn map_tablespaces(&self, connection: &str) -> DriverResult<Vec<String>> {
        let paths =
            self.psql(connection, "select pg_tablespace_location(oid) from pg_tablespace;\n", QUERY_WAIT).await?;
        let escaped = |path: &Path| word(path).replace('=', "\\=");
        let option =
            |path: &Path| format!("--tablespace-mapping={}={}", escaped(path), escaped(&tablespaces::free_place(path)));
        Ok(paths
            .lines()
            .map(Path::new)
            .filter(|path| path.is_absolute() && !path.starts_with(&self.layout.data))
            .map(option)
            .collect())
    }

    pub(super) async fn copy(&self, ctx: &Context, source: &NodeName, into: &Path) -> DriverResult<()> {
        self.account.create_folder(into)?;
        let program = self.program("pg_basebackup");
        let target = word(into);
        let connection = self.connection(ctx, source);
        let options = ["--checkpoint=fast", "--wal-method=stream", "--progress", "--no-password", "--no-manifest"];
        let mappings = self.map_tablespaces(&connection).await?;
        let log = self.prepare_log_folder().await?.map(|folder| format!("--waldir={}", word(&folder)));
        let command: Vec<&str> = [program.as_str(), "-D", &target, "-d", &connection]
            .into_iter()
            .chain(options)
            .chain(log.as_deref())
            .chain(mappings.iter().map(String::as_str))
            .collect();
        let each = |line: &str| match progress(line) {
            Some((done, total)) => ctx.copied(into, done, total).map(|()| true),
            None => Ok(line == "waiting for checkpoint"),
        };
        self.account.run_long(&command, each).await
    }
}
