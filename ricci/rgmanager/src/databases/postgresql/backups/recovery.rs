//! Restores a backup into a folder beside the data, and replays the log up to a time. The server that does this has no
//! network, loads no extension in advance, starts no subscription and archives nothing. The data is never touched.

use std::path::{Path, PathBuf};
use std::time::Duration;

use management::formats::commands;
use management::setup::databases::backups::words;
use node::databases::postgresql::Layout;
use node::databases::{MARK, beside, entries};
use postgres_protocol::escape::{escape_identifier, escape_literal};
use serde::{Deserialize, Serialize};
use shared::conf::database::Database;
use shared::ids::Time;
use shared::sentence;
use shared::sentence::Sentence;

use super::catalog::Archive;
use super::pgbackrest::Pgbackrest;
use crate::databases::folder::{self, RELEASED, RESTORED_SUFFIX, text};
use crate::databases::postgresql::alter_system::AUTO_CONF;
use crate::databases::postgresql::files::{Files, Postmaster, word};
use crate::databases::postgresql::session::{Row, Session};
use crate::databases::postgresql::settings::{self, line};
use crate::databases::postgresql::source::WRITE_WAIT;
use crate::databases::postgresql::{SLOW_POLL, history, verifier};
use crate::databases::server::Outcome;
use crate::databases::unit::COMMAND_WAIT;

/// In a complete folder: its `Recovered`.
const RECORD: &str = "rgmanager.recovered";
const QUERY_WAIT: Duration = Duration::from_secs(600);

const FIXED: &str = "listen_addresses = ''\nhot_standby = off\nautovacuum = off\nmax_worker_processes = 0\n\
    max_logical_replication_workers = 0\nmax_wal_senders = 0\nmax_connections = 10\nwal_log_hints = on\n\
    restart_after_crash = off\nlc_messages = 'C'\nlog_line_prefix = ''\nlog_timezone = 'UTC'\n\
    recovery_target_action = promote\n";

/// Settings that the data depends on, with their names in `pg_controldata`.
const OF_DATA: [(&str, &str); 3] = [
    ("wal_level", "wal_level setting"),
    ("track_commit_timestamp", "track_commit_timestamp setting"),
    ("max_locks_per_transaction", "max_locks_per_xact setting"),
];

/// Mounts each folder over the path after it, then runs the words after `--`.
const COVER: &str = "while [ \"$1\" != -- ]; do mount --bind \"$1\" \"$2\" || exit; shift 2; done; shift; exec \"$@\"";

/// A complete restore.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Recovered {
    number: u64,
    timeline: u64,
    /// The end of the archive at that time.
    end: u64,
    pub(super) last_commit: Option<Time>,
    pub(super) size_bytes: u64,
    pub(super) label: String,
}

/// One restore or test.
pub(super) struct Recovery<'a> {
    pub(super) program: &'a Pgbackrest,
    pub(super) database: &'a Database,
    pub(super) number: u64,
    pub(super) target_us: Option<u64>,
    pub(super) is_test: bool,
    /// The password that the user of the database must have afterwards.
    pub(super) password: Option<String>,
    pub(super) progress: &'a (dyn Fn(Sentence) + Sync),
}

/// A rename must move the data, not a link to it.
fn real_data(files: &Files) -> PathBuf {
    files.layout.data.canonicalize().unwrap_or_else(|_| files.layout.data.clone())
}

impl Recovery<'_> {
    /// The files of the scratch server.
    fn files(&self) -> Files {
        let (own, suffix) = (&self.program.files, if self.is_test { "restore-test" } else { RESTORED_SUFFIX });
        let layout = Layout { data: beside(&real_data(own), suffix), ..own.layout.clone() };
        Files { layout, run: own.run.join(suffix), ..own.clone() }
    }

    fn tablespaces(&self) -> PathBuf {
        let suffix = if self.is_test { "test".to_owned() } else { self.number.to_string() };
        beside(&real_data(&self.program.files), &format!("tablespaces-{suffix}"))
    }

    /// The release goes first, so that rgmanager never takes a half-deleted folder.
    pub(super) async fn remove(&self) -> Outcome<()> {
        let files = self.files();
        for path in [files.layout.data.join(RELEASED), files.layout.data, self.tablespaces(), files.run] {
            folder::remove(path).await?;
        }
        Ok(())
    }

    fn record(&self) -> Option<Recovered> {
        serde_json::from_str(&self.files().read(RECORD)?).ok()
    }

    /// Whether the folder belongs to another restore.
    pub(super) fn has_other_result(&self) -> bool {
        self.record().is_some_and(|recovered| recovered.number != self.number)
    }

    /// Does the work again unless an earlier result is as good: the database may have taken its timeline meanwhile.
    /// Also returns the newest timeline in the repository.
    pub(super) async fn ensure(&self) -> Outcome<(Recovered, u64)> {
        let archive = self.program.archive().await?.ok_or_else(|| self.program.missing())?;
        let end = archive.choose(None).map(|(line, backup)| line.end_after(&backup));
        let is_good = |it: &Recovered| {
            it.number == self.number
                && it.timeline > archive.newest()
                && (self.target_us.is_some() || Some(it.end) == end)
        };
        if let Some(recovered) = self.record().filter(is_good) {
            return Ok((recovered, archive.newest()));
        }
        self.remove().await?;
        let result = Box::pin(self.recover(&archive)).await;
        if result.is_err() || self.is_test {
            self.remove().await?;
        }
        result.map(|recovered| (recovered, archive.newest()))
    }

    /// From now on, rgmanager takes the folder as soon as cluster.conf has the number of this restore.
    pub(super) async fn release(&self) -> Outcome<Recovered> {
        let ((recovered, left), files) = (self.ensure().await?, self.files());
        let history = files.layout.data.join(history::file(recovered.timeline));
        files.account.append(&history, &history::departure(left, super::now()))?;
        files.account.run(&["sync", &word(&history)], "", COMMAND_WAIT).await?;
        files.save(RELEASED, &self.number.to_string()).await?;
        files.account.run(&["sync", &files.data()], "", COMMAND_WAIT).await.map(|_| recovered)
    }

    async fn recover(&self, archive: &Archive) -> Outcome<Recovered> {
        let (files, target) = (self.files(), self.target_us.map(|at_us| Time(at_us / 1000)));
        let (line, placed) = archive.choose(target).ok_or("no backup was complete at that time")?;
        let (label, end) = (placed.backup.label.clone(), line.end_after(&placed));
        files.account.create_folder(&files.layout.data)?;
        files.account.create_folder(&files.run)?;
        let copied = |percent| (self.progress)(sentence!("{percent} % copied", percent));
        self.program.restore(&label, (&files.layout.data, &self.tablespaces()), copied).await?;
        for name in [MARK, RELEASED, RECORD, "standby.signal"] {
            folder::remove(files.layout.data.join(name)).await?;
        }
        folder::Folder { path: files.layout.data.clone(), holds: folder::Holds::Foreign }.allow_writes().await?;
        // It would override the settings of the scratch server.
        let altered = files.auto_conf();
        files.save(AUTO_CONF, "").await?;
        files.skip_timelines(line.timeline, archive.newest())?;
        self.configure(&files, line.timeline).await?;
        (self.progress)(sentence!("replaying the log"));
        let row = self.replay(&files).await?;
        files.save(AUTO_CONF, &settings::cleaned(&altered, self.database.mode).unwrap_or(altered)).await?;
        let timeline = files.control().await?.checkpoint_timeline().unwrap_or_default();
        let forks = history::forks(&files.read(&history::file(timeline)).unwrap_or_default());
        let has_all = forks.last().is_some_and(|(_, fork)| fork.saturating_add(archive.segment_bytes) >= end);
        if timeline <= archive.newest() || (target.is_none() && !has_all) {
            return Err("the replay ended before the end of the archive; a file of the log may be damaged".into());
        }
        let (last_commit, size_bytes) = (row.number(0).map(Time), row.number(1).unwrap_or_default());
        let recovered = Recovered { number: self.number, timeline, end, last_commit, size_bytes, label };
        files.save(RECORD, &serde_json::to_string(&recovered).map_err(text)?).await.map(|()| recovered)
    }

    async fn configure(&self, files: &Files, timeline: u64) -> Outcome<()> {
        let control = files.control().await?;
        let mut content = FIXED.to_owned();
        content.extend(OF_DATA.map(|(name, recorded)| line(name, control.value(recorded))));
        let prepared = self.database.settings.get("max_prepared_transactions").map(String::as_str);
        let prepared = prepared.into_iter().chain([control.value("max_prepared_xacts setting")]);
        content += &line("max_prepared_transactions", prepared.filter_map(|it| it.parse().ok()).fold(0, u32::max));
        // PostgreSQL would take any failure for the end of the archive, unless the code is that of a signal.
        let get = commands::line(self.program.command(&[&format!("--pg1-path={}", files.data()), "archive-get"]));
        let get = format!("{} %f \"%p\" || {{ [ $? = 1 ] && exit 1; exit 200; }}", get.replace('%', "%%"));
        content += &line("restore_command", get);
        content += &line("recovery_target_timeline", timeline);
        content.extend(
            self.target_us.map(|at_us| line("recovery_target_time", words::exact_time(at_us).replace(" UTC", "+00"))),
        );
        // Without a command, the files of the new timeline wait for the archiver of the restored primary.
        content += if self.is_test { "fsync = off\n" } else { "archive_mode = on\n" };
        content += &line("data_directory", files.data());
        content += &line("unix_socket_directories", word(&files.run));
        content += &line("hba_file", word(&files.run.join("pg_hba.conf")));
        content += &line("ident_file", word(&files.run.join("pg_ident.conf")));
        files.generate("pg_hba.conf", &settings::own_rules().lines().take(1).collect::<String>())?;
        files.generate("pg_ident.conf", settings::IDENT)?;
        files.generate("postgresql.conf", &content).map(drop)
    }

    /// The replay of `CREATE TABLESPACE` uses the original path, where the present data or a kept folder has its files.
    /// Returns each such path with an empty folder to use instead.
    fn covers(&self, files: &Files) -> Outcome<Vec<(PathBuf, PathBuf)>> {
        let (data, own) = (real_data(&self.program.files), self.tablespaces());
        let folders =
            entries(data.parent().unwrap_or(&data)).into_iter().filter(|it| word(it).starts_with(&word(&data)));
        let links = folders.flat_map(|folder| entries(&folder.join("pg_tblspc")));
        let used: std::collections::BTreeSet<PathBuf> =
            links.filter(|link| link.is_symlink()).filter_map(|link| link.canonicalize().ok()).collect();
        let cover = |(number, path): (usize, PathBuf)| {
            let empty = own.join(format!("later-{number}"));
            files.account.create_folder(&own)?;
            files.account.create_folder(&empty).map(|()| (empty, path))
        };
        used.into_iter().filter(|path| !path.starts_with(&own)).enumerate().map(cover).collect()
    }

    /// Returns the time of the last commit and the size of the databases, when the server has stopped again.
    async fn replay(&self, files: &Files) -> Outcome<Row> {
        let covers = self.covers(files)?;
        let mut before = ["unshare", "--mount", "sh", "-c", COVER, "sh"].map(str::to_owned).to_vec();
        before.extend(covers.iter().flat_map(|(empty, path)| [word(empty), word(path)]).chain(["--".to_owned()]));
        let before = if covers.is_empty() { &[] } else { &before[..] };
        let (program, config) = (files.program("postgres"), word(&files.run.join("postgresql.conf")));
        let command = [&program, "-D", &files.data(), "-c", &format!("config_file={config}")];
        let mut last = None;
        let each = |line: &str| {
            last = line
                .split_once("last completed transaction was at log time ")
                .map(|it| it.1.to_owned())
                .or(last.take());
            if let Some((_, name)) = line.split_once("restored log file \"") {
                (self.progress)(sentence!("replaying {file}", file = name.split('"').next().unwrap_or_default()));
            }
            Ok(!["FATAL: ", "PANIC: ", "ERROR: ", "mount: ", "unshare: "].iter().any(|word| line.contains(word)))
        };
        let row = tokio::try_join!(files.account.run_long_after(before, &command, each), self.query_and_stop(files));
        let ((), row) = row.map_err(|why| match why.contains("recovery ended before configured recovery target") {
            true => format!(
                "the archive has no commit after that time, so it may lack some before it; its last one is from {}. \
                Enter an earlier time, or latest",
                last.as_deref().unwrap_or("before the end of the backup")
            ),
            false => why,
        })?;
        for link in entries(&files.layout.data.join("pg_tblspc")) {
            if let Some((empty, _)) = covers.iter().find(|(_, path)| link.canonicalize().is_ok_and(|it| it == *path)) {
                files.account.run(&["ln", "-sfT", &word(empty), &word(&link)], "", COMMAND_WAIT).await?;
                files.account.run(&["sync", &word(link.parent().unwrap_or(Path::new("/")))], "", COMMAND_WAIT).await?;
            }
        }
        Ok(row)
    }

    /// Waits for as long as the server runs.
    async fn query_and_stop(&self, files: &Files) -> Outcome<Row> {
        let socket = loop {
            let postmaster = files.read("postmaster.pid").and_then(|text| Postmaster::read(&text));
            match postmaster.filter(|postmaster| postmaster.status == "ready") {
                Some(postmaster) => break postmaster.socket,
                None => tokio::time::sleep(SLOW_POLL).await,
            }
        };
        let query = async {
            let mut session = Session::open(&socket, false).await?;
            if let Some((user, password)) = self.database.attribute("user").zip(self.password.clone()) {
                let exists = format!("select from pg_roles where rolname = {}", escape_literal(user));
                if !session.query(&exists).await?.is_empty() {
                    let (user, password) = (escape_identifier(user), verifier(password).await);
                    session.query(&format!("alter role {user} password {password}")).await?;
                }
            }
            let facts = "select (extract(epoch from pg_last_xact_replay_timestamp()) * 1000)::bigint, \
                sum(pg_database_size(oid)) from pg_database";
            session.query(facts).await
        };
        let rows =
            tokio::time::timeout(QUERY_WAIT, query).await.map_err(|_| "the restored server does not respond")??;
        let (program, wait) = (files.program("pg_ctl"), format!("--timeout={}", WRITE_WAIT.as_secs()));
        files.account.run(&[&program, "stop", "--mode=fast", &wait, "-D", &files.data()], "", WRITE_WAIT).await?;
        Ok(rows.into_iter().next().unwrap_or_default())
    }
}
