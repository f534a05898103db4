//! The scratch server that replays WAL on a restored backup. It has no network, loads no extension in advance, starts no
//! subscription and archives nothing.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};
use std::time::Duration;

use management::formats::commands;
use management::setup::databases::backups::state_text;
use model::ids::Time;
use model::sentence;
use node::databases::entries;
use postgres_protocol::escape::{escape_identifier, escape_literal};

use super::catalog::{Archive, TimelinePath};
use super::password;
use super::recovery::Recovery;
use super::scratch::ScratchPurpose;
use super::verification::READ_WAIT;
use crate::databases::postgresql::files::{Files, Postmaster, word};
use crate::databases::postgresql::session::{Session, lsn};
use crate::databases::postgresql::settings::{self, line};
use crate::databases::postgresql::source::WRITE_WAIT;
use crate::databases::postgresql::{SLOW_POLL, history, verifier};
use crate::databases::unit::{COMMAND_WAIT, SILENCE_MAX};
use crate::databases::{DriverResult, folder, tablespaces};

const QUERY_WAIT: Duration = Duration::from_secs(600);

pub(super) const ENDS_EARLY: &str =
    "the archive has no commit after that time, so some earlier commits may be missing too";

const FIXED: &str = "listen_addresses = ''\nhot_standby = off\nautovacuum = off\nmax_worker_processes = 0\n\
    max_logical_replication_workers = 0\nmax_wal_senders = 0\nmax_connections = 100\nwal_log_hints = on\n\
    restart_after_crash = off\nlc_messages = 'C'\nlog_line_prefix = ''\nlog_timezone = 'UTC'\n\
    recovery_target_action = promote\nport = 5432\nmax_replication_slots = 1000\ninclude 'recovery.conf'\n";

/// Settings that the data depends on, with their names in `pg_controldata`.
const OF_DATA: [(&str, &str); 3] = [
    ("wal_level", "wal_level setting"),
    ("track_commit_timestamp", "track_commit_timestamp setting"),
    ("max_locks_per_transaction", "max_locks_per_xact setting"),
];

/// Mounts each folder over the path after it, then runs the words after `--`.
const COVER: &str = "while [ \"$1\" != -- ]; do mount --bind \"$1\" \"$2\" || exit; shift 2; done; shift; exec \"$@\"";

/// The last commit, the size, and what `DROP DATABASE` and `DROP TABLESPACE` have removed before their commits.
const FACTS: &str = "select (extract(epoch from pg_last_xact_replay_timestamp()) * 1000)::bigint, \
        sum(pg_database_size(oid)) from pg_database; \
    select datname from pg_database where datconnlimit = -2 or coalesce(pg_database_size(oid), 0) = 0; \
    select spcname from pg_tablespace where pg_tablespace_size(oid) is null";

/// A clone would consume, or drop, the replication slots of its original. `ALTER SUBSCRIPTION` needs a session in each
/// database.
const DETACH_SUBSCRIPTIONS: &str =
    "update pg_subscription set subenabled = false, subslotname = null returning subname";

/// `pg_waldump` fails at the end of its files.
const LAST_COMMIT: &str = "\"$@\" | grep -E 'desc: (COMMIT|PREPARE)' | tail -n 1";

/// Where a replay ends. Without a position: at the end of the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    End,
    /// Microseconds since 1970.
    Time(u64),
    After(Option<u64>),
    /// The server stops without a promotion, so that the replay can continue.
    PauseBefore(Option<u64>),
}

/// What the server has reported.
#[derive(Debug, Default)]
pub(super) struct ReplayReport {
    pub(super) last_commit: Option<Time>,
    pub(super) size_bytes: u64,
    /// Databases and tablespaces.
    pub(super) half_dropped: Vec<String>,
    pub(super) warnings: Vec<String>,
    pub(super) password: Option<String>,
}

fn lsn_text(offset: u64) -> String {
    format!("{:X}/{:X}", offset >> 32, offset % (1 << 32))
}

impl Goal {
    fn settings(self) -> String {
        let at = |offset: Option<u64>| {
            offset.map_or_else(|| line("recovery_target", "immediate"), |it| line("recovery_target_lsn", lsn_text(it)))
        };
        match self {
            Self::End => String::new(),
            Self::Time(at_us) => line("recovery_target_time", state_text::exact_time(at_us).replace(" UTC", "+00")),
            Self::After(offset) => at(offset),
            Self::PauseBefore(offset) => {
                at(offset) + "recovery_target_inclusive = off\nrecovery_target_action = shutdown\n"
            }
        }
    }
}

impl Recovery<'_> {
    fn archive_get(&self) -> Vec<String> {
        self.program.command(&[&format!("--pg1-path={}", self.files().data()), "archive-get"])
    }

    /// `end`: where the usable WAL ends.
    pub(super) fn aim(&self, archive: &Archive, history: &TimelinePath<'_>, end: u64, goal: Goal) -> DriverResult<()> {
        // PostgreSQL would take any failure for the end of the archive, unless the code is that of a signal.
        let get = commands::line(self.archive_get()).replace('%', "%%");
        let damaged = Some(history.file_at(end)).filter(|name| archive.verdict.damaged.contains(name));
        let is_damaged = damaged.map(|name| format!(" || [ %f = {name} ]")).unwrap_or_default();
        let mut content =
            line("restore_command", format!("{get} %f \"%p\" || {{ [ $? = 1 ]{is_damaged} && exit 1; exit 200; }}"));
        // Without its history file, a timeline has only backups of its own.
        let timeline = archive.timelines.get(&history.timeline).map_or_else(|| "current".to_owned(), u64::to_string);
        content += &line("recovery_target_timeline", timeline);
        self.files().generate("recovery.conf", &(content + &goal.settings())).map(drop)
    }

    async fn configure(&self, files: &Files) -> DriverResult<()> {
        let control = files.control().await?;
        let mut content = FIXED.to_owned();
        content.extend(OF_DATA.map(|(name, recorded)| line(name, control.value(recorded))));
        let prepared = self.database.settings.get("max_prepared_transactions").map(String::as_str);
        let prepared = prepared.into_iter().chain([control.value("max_prepared_xacts setting")]);
        content += &line("max_prepared_transactions", prepared.filter_map(|it| it.parse().ok()).fold(0, u32::max));
        content += match self.purpose {
            ScratchPurpose::Restore if self.options.is_clone => "",
            // Without a command, the files of the new timeline wait for the archiver of the restored primary.
            ScratchPurpose::Restore => "archive_mode = on\n",
            ScratchPurpose::Test | ScratchPurpose::WeeklyTest | ScratchPurpose::Open => "fsync = off\n",
        };
        content += &line("data_directory", files.data());
        content += &line("unix_socket_directories", word(&files.run));
        content += &line("hba_file", word(&files.run.join("pg_hba.conf")));
        content += &line("ident_file", word(&files.run.join("pg_ident.conf")));
        files.generate("pg_hba.conf", "local all postgres peer map=rgmanager\n")?;
        files.generate("pg_ident.conf", settings::IDENT)?;
        files.generate("postgresql.conf", &content).map(drop)
    }

    /// The replay of `CREATE TABLESPACE` uses the original path, where the present data or a kept folder has its files.
    /// Returns each such path with an empty folder to use instead.
    fn covers(&self, files: &Files) -> DriverResult<Vec<(PathBuf, PathBuf)>> {
        let own = self.tablespaces();
        let used = tablespaces::in_use(&self.program.files.real_data(), &files.layout.data);
        let used: BTreeSet<&Path> = used.iter().map(|path| tablespaces::location(path)).collect();
        let cover = |path: &Path| {
            // A replay that continues needs the same folder.
            let empty = own.join(format!("later-{:x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(path)));
            files.account.create_folder(&own)?;
            files.account.create_folder(&empty).map(|()| (empty, path.to_owned()))
        };
        used.into_iter().filter(|path| !path.starts_with(&own)).map(cover).collect()
    }

    /// The position of the last commit before the promotion, unless that is before `from`.
    pub(super) async fn last_commit(
        &self,
        archive: &Archive,
        history: &TimelinePath<'_>,
        from: u64,
    ) -> DriverResult<Option<u64>> {
        let files = self.files();
        let bytes = archive.segment_bytes;
        let (_, fork) = history::forks(&files.last_history().1).pop().ok_or("the restored data has no history")?;
        let wal = files.layout.data.join("rgmanager.wal");
        let program = files.program("pg_waldump");
        files.account.run(&[&program, "--version"], "", COMMAND_WAIT).await?;
        files.account.create_folder(&wal)?;
        for number in (from / bytes..fork.div_ceil(bytes)).rev() {
            let start = number * bytes;
            let name = history.file_at(number * bytes);
            let get = [self.archive_get(), vec![name.clone(), word(&wal.join(name))]].concat();
            files.account.run(&get.iter().map(String::as_str).collect::<Vec<_>>(), "", QUERY_WAIT).await?;
            // A record can continue in the next file.
            let first = lsn_text(start);
            let last = lsn_text(fork.min(start + 2 * bytes));
            let timeline = history.timeline_of(start).to_string();
            let path = word(&wal);
            let dump = [
                "sh",
                "-c",
                LAST_COMMIT,
                "sh",
                &program,
                "-rTransaction",
                "-p",
                &path,
                "-t",
                &timeline,
                "-s",
                &first,
                "-e",
                &last,
            ];
            let record = files.account.run_unabridged(&dump, QUERY_WAIT).await?;
            if let Some(found) = record.split_once("lsn: ").and_then(|(_, rest)| lsn(rest.split(',').next()?)) {
                return Ok((found >= from).then_some(found));
            }
            folder::remove(wal.join(history.file_at(start + bytes))).await?;
        }
        Ok(None)
    }

    /// Returns when the server has stopped again.
    pub(super) async fn replay(&self, files: &Files, pauses: bool) -> DriverResult<ReplayReport> {
        (self.progress)(sentence!("replaying the WAL"));
        self.configure(files).await?;
        let covers = self.covers(files)?;
        let mut before = ["unshare", "--mount", "sh", "-c", COVER, "sh"].map(str::to_owned).to_vec();
        before.extend(covers.iter().flat_map(|(empty, path)| [word(empty), word(path)]).chain(["--".to_owned()]));
        let before = if covers.is_empty() { &[] } else { &before[..] };
        let program = files.program("postgres");
        let config = word(&files.run.join("postgresql.conf"));
        let server = [&program, "-D", &files.data(), "-c", &format!("config_file={config}")];
        let command = [self.program.priority, &server].concat();
        let mut last = None;
        let mut warnings = BTreeSet::new();
        let each = |line: &str| {
            let warning = line.split_once("WARNING: ").or(line.split_once("WARN: ")).map(|(_, text)| text.trim());
            warnings.extend(warning.filter(|text| !text.contains("archive_mode")).map(str::to_owned));
            last = line
                .split_once("last completed transaction was at log time ")
                .map(|it| it.1.to_owned())
                .or(last.take());
            if let Some((_, name)) = line.split_once("restored log file \"") {
                (self.progress)(sentence!("replaying {file}", file = name.split('"').next().unwrap_or_default()));
            }
            Ok(!["FATAL: ", "PANIC: ", "ERROR: ", "mount: ", "unshare: "].iter().any(|word| line.contains(word)))
        };
        // The server logs nothing while a test reads its databases.
        let silence = if self.purpose == ScratchPurpose::Restore { SILENCE_MAX } else { READ_WAIT };
        let query =
            async { if pauses { Ok(ReplayReport::default()) } else { Box::pin(self.query_and_stop(files)).await } };
        let ended = tokio::try_join!(files.account.run_long_after(before, &command, silence, each), query);
        let ((), mut replayed) =
            ended.map_err(|why| match why.contains("recovery ended before configured recovery target") {
                true => format!(
                    "{ENDS_EARLY}; its last one is from {}. Enter an earlier time, or latest",
                    last.as_deref().unwrap_or("before the end of the backup")
                ),
                false if why.contains("could not restore file") => {
                    format!("{why}. If that file is damaged, run a test restore; then latest restores up to it")
                }
                false => why,
            })?;
        replayed.warnings.extend(warnings);
        for link in entries(&files.layout.data.join("pg_tblspc")) {
            if let Some((empty, _)) = covers.iter().find(|(_, path)| link.canonicalize().is_ok_and(|it| it == *path)) {
                files.account.run(&["ln", "-sfT", &word(empty), &word(&link)], "", COMMAND_WAIT).await?;
                files.account.run(&["sync", &word(link.parent().unwrap_or(Path::new("/")))], "", COMMAND_WAIT).await?;
            }
        }
        Ok(replayed)
    }

    /// Waits for as long as the server runs.
    async fn query_and_stop(&self, files: &Files) -> DriverResult<ReplayReport> {
        let socket = loop {
            let postmaster = files.read("postmaster.pid").and_then(|text| Postmaster::read(&text));
            match postmaster.filter(|postmaster| postmaster.status == "ready") {
                Some(postmaster) => break postmaster.socket,
                None => tokio::time::sleep(SLOW_POLL / 10).await,
            }
        };
        let present = self.present_password().await;
        let password = match (present.clone(), self.password.clone()) {
            (None, Some(recorded)) => Some(verifier(recorded).await),
            (present, _) => present,
        };
        let mut replaced_hash = None;
        let query = async {
            let mut session = Session::open(&socket, false).await?;
            if let Some((user, password)) = self.database.attribute("user").zip(password) {
                let stored = format!("select rolpassword from pg_authid where rolname = {}", escape_literal(user));
                if let Some(row) = session.query(&stored).await?.pop() {
                    replaced_hash = Some(row.text(0).to_owned());
                    let user = escape_identifier(user);
                    session.query(&format!("alter role {user} password {password}")).await?;
                }
            }
            let detached = if self.options.is_clone { session.query(DETACH_SUBSCRIPTIONS).await? } else { Vec::new() };
            session.query(FACTS).await.map(|rows| (rows, detached))
        };
        let (rows, detached) =
            tokio::time::timeout(QUERY_WAIT, query).await.map_err(|_| "the restored server does not respond")??;
        let (facts, dropped) = rows.split_first().ok_or("the server returned no row")?;
        let mut warnings = match self.purpose {
            ScratchPurpose::Test | ScratchPurpose::WeeklyTest => self.read_databases(files).await?,
            _ => detached
                .iter()
                .map(|row| format!("the subscription {} is disabled in the clone", row.text(0)))
                .collect(),
        };
        if let Some((hash, recorded)) = replaced_hash.zip(self.password.clone()).filter(|_| present.is_none()) {
            warnings.extend(password::replacement_warning(self.database, hash, recorded).await);
        }
        let program = files.program("pg_ctl");
        let wait = format!("--timeout={}", WRITE_WAIT.as_secs());
        files.account.run(&[&program, "stop", "--mode=fast", &wait, "-D", &files.data()], "", WRITE_WAIT).await?;
        let half_dropped = dropped.iter().map(|row| row.text(0).to_owned()).collect();
        Ok(ReplayReport {
            last_commit: facts.number(0).map(Time),
            size_bytes: facts.number(1).unwrap_or_default(),
            half_dropped,
            warnings,
            password: present,
        })
    }
}
