//! The installation of one copy: writes the files from which its server runs, and reads those that the server writes.

use std::path::{Path, PathBuf};

use engine::database::{Position, Timeline};
use machine::cgroup;
use model::conf::services::databases::Database;
use node::databases::entries;
use node::databases::postgresql::Layout;

use super::history;
use super::session::lsn;
use super::settings::{self, ConfiguredRole, REPLICATOR, Sources};
use crate::databases::DriverResult;
use crate::databases::folder::{self, text};
use crate::databases::server::{Context, run_folder};
use crate::databases::unit::{self, Account, COMMAND_WAIT};

/// In the data folder: the configuration that Debian keeps in /etc, where no copy would get it.
const INHERITED: &str = "rgmanager.config";

/// postgresql.conf in this folder, and the files that Debian's includes, in the order in which the server reads them.
pub(super) fn setting_files(folder: &Path) -> Vec<PathBuf> {
    let mut included = entries(&folder.join("conf.d"));
    included.retain(|path| path.extension().is_some_and(|it| it == "conf"));
    included.sort();
    [vec![folder.join("postgresql.conf")], included].concat()
}

/// A standby refuses to start if one of these is lower than on the primary that wrote its log. The second name is
/// that of `pg_controldata`.
const AT_LEAST: [(&str, &str); 5] = [
    ("max_connections", "max_connections setting"),
    ("max_worker_processes", "max_worker_processes setting"),
    ("max_wal_senders", "max_wal_senders setting"),
    ("max_prepared_transactions", "max_prepared_xacts setting"),
    ("max_locks_per_transaction", "max_locks_per_xact setting"),
];

#[derive(Debug, Clone)]
pub(super) struct Files {
    pub(super) layout: Layout,
    pub(super) account: Account,
    pub(super) run: PathBuf,
    pub(super) unit: String,
}

/// postmaster.pid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Postmaster {
    pub(super) pid: u32,
    pub(super) socket: PathBuf,
    /// `starting`, `ready` or `stopping`.
    pub(super) status: String,
}

impl Postmaster {
    pub(super) fn read(text: &str) -> Option<Self> {
        let line = |number: usize| text.lines().nth(number).unwrap_or_default().trim();
        let socket = Path::new(line(4)).join(format!(".s.PGSQL.{}", line(3)));
        Some(Self { pid: line(0).parse().ok()?, socket, status: line(7).to_owned() })
    }
}

/// The output of `pg_controldata`.
pub(super) struct Control(pub(super) String);

impl Control {
    pub(super) fn value(&self, name: &str) -> &str {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap_or_default().trim()
    }

    /// The timeline and the start of the last record, if a primary has stopped cleanly.
    pub(super) fn last_record(&self) -> Option<(u64, u64)> {
        if self.value("Database cluster state") != "shut down" {
            return None;
        }
        self.checkpoint().map(|checkpoint| (checkpoint.timeline, checkpoint.offset))
    }

    pub(super) fn checkpoint(&self) -> Option<Position> {
        Some(Position { timeline: self.checkpoint_timeline()?, offset: lsn(self.value("Latest checkpoint location"))? })
    }

    /// The bytes of a page and of a file of the log.
    pub(super) fn log_sizes(&self) -> Option<(u64, u64)> {
        self.value("WAL block size").parse().ok().zip(self.value("Bytes per WAL segment").parse().ok())
    }

    pub(super) fn is_consistent_at(&self, offset: u64) -> bool {
        lsn(self.value("Backup start location")) == Some(0)
            && lsn(self.value("Minimum recovery ending location")).is_some_and(|needed| needed <= offset)
    }

    pub(super) fn system(&self) -> &str {
        self.value("Database system identifier")
    }

    pub(super) fn checkpoint_timeline(&self) -> Option<u64> {
        self.value("Latest checkpoint's TimeLineID").parse().ok()
    }
}

pub(super) fn word(path: &Path) -> String {
    path.display().to_string()
}

impl Files {
    pub(super) async fn new(layout: Layout, database: &Database) -> DriverResult<Self> {
        let account = Account::find("postgres").await?;
        Ok(Self { layout, account, run: run_folder(&database.name), unit: unit::name(database) })
    }

    pub(super) fn program(&self, name: &str) -> String {
        word(&self.layout.bin.join(name))
    }

    pub(super) fn data(&self) -> String {
        word(&self.layout.data)
    }

    /// A file in the data folder.
    pub(super) fn read(&self, name: &str) -> Option<String> {
        self.account.read(&self.layout.data.join(name))
    }

    /// `None`: its history file is missing, or a restore has begun it. The roster cannot know that one.
    pub(super) fn timeline(&self, number: u64) -> Option<Timeline> {
        let text = if number == 1 { String::new() } else { self.read(&history::file(number))? };
        (!history::has_just_departed(&text)).then(|| history::timeline(number, &text))
    }

    /// A generated file; empty if it is missing.
    pub(super) fn generated(&self, name: &str) -> String {
        std::fs::read_to_string(self.run.join(name)).unwrap_or_default()
    }

    /// Returns whether the file has changed.
    pub(super) fn generate(&self, name: &str, content: &str) -> DriverResult<bool> {
        machine::atomic_files::create_folder(&self.run, 0o755).map_err(text)?;
        self.account.write(&self.run.join(name), content)
    }

    pub(super) fn part(&self) -> ConfiguredRole {
        ConfiguredRole::read(&self.generated("role.conf"))
    }

    /// The server of the cluster's unit. The file may be left from a crash, or belong to another server.
    pub(super) fn postmaster(&self) -> Option<Postmaster> {
        Postmaster::read(&self.read("postmaster.pid")?).filter(|it| cgroup::unit_has_process(&self.unit, it.pid))
    }

    pub(super) async fn control(&self) -> DriverResult<Control> {
        self.account.run(&[&self.program("pg_controldata"), "-D", &self.data()], "", COMMAND_WAIT).await.map(Control)
    }

    /// The value of a setting according to a generated file. Fails if the file has an error.
    async fn setting(&self, file: &str, name: &str) -> DriverResult<String> {
        let config = format!("config_file={}", word(&self.run.join(file)));
        let command = [&self.program("postgres"), "-C", name, "-D", &self.data(), "-c", &config];
        self.account.run(&command, "", COMMAND_WAIT).await
    }

    /// The settings that a standby needs higher than they are configured.
    pub(super) async fn raised(&self) -> DriverResult<String> {
        let configured = AT_LEAST.map(|(name, _)| self.setting("settings.conf", name));
        let (control, configured) = tokio::try_join!(self.control(), futures_util::future::try_join_all(configured))?;
        let raised = AT_LEAST.into_iter().zip(configured).filter_map(|((name, recorded), configured)| {
            let needed: u64 = control.value(recorded).parse().ok()?;
            (configured.trim().parse::<u64>().ok()? < needed).then(|| settings::line(name, needed))
        });
        Ok(raised.collect())
    }

    pub(super) fn inherited(&self) -> PathBuf {
        Some(self.layout.data.join(INHERITED)).filter(|it| it.is_dir()).unwrap_or_else(|| self.layout.data.clone())
    }

    /// Copies the distribution's configuration into the data folder.
    pub(super) async fn inherit(&self) -> DriverResult<()> {
        let Layout { config, data, .. } = &self.layout;
        if config == data || !config.join("postgresql.conf").exists() {
            return Ok(());
        }
        let target = data.join(INHERITED);
        folder::remove(target.clone()).await?;
        let copied = self.account.run(&["cp", "-rL", &word(config), &word(&target)], "", COMMAND_WAIT).await;
        // The folder may also contain files that only root can read.
        if !target.join("postgresql.conf").exists() {
            copied?;
        }
        self.account.run(&["find", &word(&target), "-exec", "sync", "{}", "+"], "", COMMAND_WAIT).await.map(drop)
    }

    /// The password file of the replication account.
    pub(super) fn write_password(&self, ctx: &Context) -> DriverResult<()> {
        let password = ctx.password("password")?.replace('\\', "\\\\").replace(':', "\\:");
        self.generate("pgpass", &format!("*:*:*:{REPLICATOR}:{password}\n")).map(drop)
    }

    /// Writes all files but role.conf and raised.conf. Returns whether the server must reload.
    pub(super) async fn configure(&self, ctx: &Context) -> DriverResult<bool> {
        self.write_password(ctx)?;
        self.configure_backups(ctx)?;
        let (settings, ignored) = self.valid_settings(ctx).await?;
        let ignored = Vec::from_iter(ignored.iter().map(|(name, why)| format!("{name} is ignored: {why}")));
        ctx.warn((!ignored.is_empty()).then(|| format!("the setting {}", ignored.join("; "))));
        self.generate("postgresql.conf", settings::MAIN)?;
        Ok(self.yield_auto_conf(&ctx.job.database, &settings).await?
            | self.generate("settings.conf", &settings)?
            | self.write_rules(&settings::rules(&ctx.job, &self.earlier("pg_hba.conf")))?
            | self.generate("pg_ident.conf", &format!("{}{}", settings::IDENT, self.earlier("pg_ident.conf")))?
            | self.clean_auto_conf(&ctx.job.database).await?)
    }

    /// A file of the configuration that the server had when the cluster took it over.
    pub(super) fn earlier(&self, name: &str) -> String {
        self.account.read(&self.inherited().join(name)).unwrap_or_default()
    }

    /// The settings of that configuration.
    pub(super) fn earlier_settings(&self) -> String {
        Vec::from_iter(setting_files(&self.inherited()).iter().filter_map(|path| self.account.read(path))).join("\n")
    }

    /// The text of settings.conf, and the settings that it leaves out, each with the cause. One invalid setting would
    /// make the server ignore every reload, including a change of its role.
    pub(super) async fn valid_settings(&self, ctx: &Context) -> DriverResult<(String, Vec<(String, String)>)> {
        if !self.run.join("server.crt").exists() {
            // Standbys verify the server by the password, which is bound to this certificate.
            let (certificate, key) = unit::certificate("postgresql")?;
            self.generate("server.key", &key)?;
            self.generate("server.crt", &certificate)?;
        }
        let folder = self.inherited();
        let earlier = self.earlier_settings();
        let inherited = (folder.as_path(), earlier.as_str());
        let kept_mb = folder::room(&self.layout.data.join("pg_wal")).map_or(1024, folder::kept_mb);
        let sources = Sources { job: &ctx.job, data: &self.layout.data, run: &self.run, inherited, kept_mb };
        let database = &ctx.job.database;
        let mut lines = Vec::new();
        let mut ignored = Vec::new();
        for (name, value) in &database.settings {
            match settings::objection(name, value, database.mode) {
                Some(why) => ignored.push((name.clone(), why.to_owned())),
                None => lines.push((name, settings::line(name, value))),
            }
        }
        let mut text = sources.settings(&lines.iter().map(|(_, line)| line.as_str()).collect::<String>());
        if !lines.is_empty() && text != self.generated("settings.conf") && self.check(&text).await.is_err() {
            let mut accepted = String::new();
            for (name, line) in lines {
                match self.check(&sources.settings(&format!("{accepted}{line}"))).await {
                    Ok(()) => accepted += &line,
                    Err(why) => ignored.push((name.clone(), first_complaint(&why).to_owned())),
                }
            }
            text = sources.settings(&accepted);
        }
        Ok((text, ignored))
    }

    async fn check(&self, text: &str) -> DriverResult<()> {
        self.generate("candidate.conf", text)?;
        self.setting("candidate.conf", "port").await.map(drop)
    }
}

/// The first message in the server's log lines, without time stamps and the name of our file.
pub(super) fn first_complaint(output: &str) -> &str {
    let message = output.split_once(":  ").map_or(output, |(_, message)| message);
    let year = |at: &usize| message.get(at + 5..at + 6) == Some("-");
    let end =
        message.match_indices(" 20").map(|(at, _)| at).find(year).into_iter().chain(message.find(" in file ")).min();
    &message[..end.unwrap_or(message.len())]
}
