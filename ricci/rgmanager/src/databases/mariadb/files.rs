//! The installation of one copy, and the option file from which its server runs.
//!
//! The server reads the option files of the node first. Later lines win: our defaults, the settings of cluster.conf,
//! and what replication requires.

use std::collections::BTreeMap;
use std::path::PathBuf;

use machine::atomic_files::off_loop;
use model::conf::services::databases::Database;
use node::databases::entries;
use node::databases::mariadb::{EVENT_SCHEDULER, Layout, option, option_name};

use super::history::standby_id;
use super::session::literal;
use crate::databases::DriverResult;
use crate::databases::folder::{self, text};
use crate::databases::server::{Context, LOCAL_ONLY, is_local_only, run_folder};
use crate::databases::unit::{self, Account, COMMAND_WAIT};

/// The start of the names of the binary log.
const BINARY_LOG: &str = "rgmanager-bin.";

/// In the data folder: this copy may have confirmed commits that are only in its relay log, which a restart drops.
const UNAPPLIED: &str = "rgmanager.unapplied";

/// With a binary log, only administrators could create triggers and functions; logged as rows, they are safe. The
/// cluster's accounts are created from hashes, which a password check cannot judge.
const DEFAULTS: &str = "bind_address = *\nmax_connect_errors = 4294967295\nlog_bin_trust_function_creators = 1\n\
    strict_password_validation = 0\nslave_parallel_threads = 4\nslave_parallel_mode = conservative\n\
    slave_net_timeout = 20\nloose_slave_connections_needed_for_purge = 0\n";

/// After its timeout, the primary would continue without a standby. The maximum is 49 days.
const REQUIRED: &str = "skip_networking = 0\nskip_log_error\nlog_bin = rgmanager-bin\nlog_bin_index = rgmanager-bin.index\n\
    relay_log = rgmanager-relay\nrelay_log_index = rgmanager-relay.index\nrelay_log_info_file = rgmanager-relay.info\n\
    master_info_file = rgmanager-relay.source\nlog_slave_updates = 1\nbinlog_format = ROW\ngtid_strict_mode = 1\n\
    sync_binlog = 1\ninnodb_flush_log_at_trx_commit = 1\nread_only = 1\nskip_slave_start = 1\nevent_scheduler = OFF\n\
    init_rpl_role = MASTER\nloose_wsrep_on = OFF\nrpl_semi_sync_master_enabled = 0\nrpl_semi_sync_slave_enabled = 0\n\
    rpl_semi_sync_master_wait_point = AFTER_SYNC\nrpl_semi_sync_master_timeout = 4294967295\n\
    rpl_semi_sync_master_wait_no_slave = 1\nrpl_semi_sync_slave_kill_conn_timeout = 1\n";

/// Only the cluster sets these, and those in `REQUIRED`.
const RESERVED: [&str; 10] = [
    "datadir",
    "gtid_domain_id",
    "init_file",
    "log_basename",
    "pid_file",
    "port",
    "server_id",
    "skip_grant_tables",
    "socket",
    "user",
];

/// What the driver has noted about the running server. A start or a reboot removes all notes.
#[derive(Debug, Clone, Copy)]
pub(super) enum ServerMarker {
    /// It has finished its recovery.
    Ready,
    /// It has everything that this copy ever confirmed.
    Complete,
    /// It stays after a crash of the primary.
    Promoted,
    NeedsRestart,
}

pub(super) type Settings = BTreeMap<String, String>;

#[derive(Debug, Clone)]
pub(super) struct Files {
    pub(super) layout: Layout,
    pub(super) account: Account,
    pub(super) run: PathBuf,
    pub(super) unit: String,
}

/// Options with which a standby would confirm commits that it does not store.
fn omits_data(name: &str) -> bool {
    let filters = ["binlog_do_", "binlog_ignore_", "replicate_do_", "replicate_ignore_", "replicate_wild_"];
    filters.iter().any(|start| name.starts_with(start)) || ["replicate_rewrite_db", "slave_skip_errors"].contains(&name)
}

/// Whether our own file replaces the value that the option files of the node give.
pub(super) fn is_overridden(name: &str) -> bool {
    let is_default = DEFAULTS.lines().filter_map(option).any(|(own, _)| own == name);
    is_default || objection(name).is_some() || ["log_error", "max_binlog_size", "relay_log_space_limit"].contains(&name)
}

/// Why a setting would break replication.
pub(super) fn objection(name: &str) -> Option<&'static str> {
    let is_own = |name: &str| {
        RESERVED.contains(&name) || REQUIRED.lines().any(|it| option_name(it.split('=').next().unwrap_or(it)) == name)
    };
    let switched = ["skip_", "disable_", "enable_"].iter().find_map(|start| name.strip_prefix(start));
    if name.is_empty() || !name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_') {
        Some("the name is invalid")
    } else if name == EVENT_SCHEDULER {
        None
    } else if omits_data(name) {
        Some("every instance must have all data")
    } else {
        (is_own(name) || switched.is_some_and(is_own)).then_some("the cluster sets it")
    }
}

pub(super) fn line(name: &str, value: impl ToString) -> String {
    match value.to_string().replace('\\', "\\\\").replace('"', "\\\"").replace(['\n', '\r'], " ") {
        value if value.is_empty() => format!("{name} =\n"),
        value => format!("{name} = \"{value}\"\n"),
    }
}

pub(super) fn lines(settings: &Settings) -> String {
    settings.iter().map(|(name, value)| line(name, value)).collect()
}

/// The value of an option as `SET GLOBAL` needs it: numbers have no quotes and no suffix.
pub(super) fn expression(value: &str) -> String {
    let scaled = |(suffix, shift): (char, u32)| {
        value.to_ascii_uppercase().strip_suffix(suffix)?.parse::<u64>().ok()?.checked_mul(1 << shift)
    };
    let is_number = value.parse::<f64>().is_ok() && value.chars().all(|it| it.is_ascii_digit() || it == '.');
    match [('K', 10), ('M', 20), ('G', 30), ('T', 40)].into_iter().find_map(scaled) {
        Some(number) => number.to_string(),
        None if is_number => value.to_owned(),
        None => literal(value),
    }
}

/// The last error in the output of the server, without its time and the name of the program.
pub(super) fn complaint(output: &str) -> &str {
    ["mariadbd: ", "[ERROR] "].iter().find_map(|start| output.rsplit_once(start)).map_or(output, |(_, rest)| rest)
}

/// The oldest of these numbered log files that fits into the limit together with all later ones.
fn oldest_kept(sizes: &BTreeMap<u64, u64>, limit: u64) -> Option<u64> {
    let mut total = 0;
    let fitting = sizes.iter().rev().take_while(|(_, size)| {
        total += **size;
        total <= limit
    });
    fitting.last().or(sizes.last_key_value()).map(|(number, _)| *number)
}

impl Files {
    pub(super) async fn new(layout: Layout, database: &Database) -> DriverResult<Self> {
        let account = Account::find("mysql").await?;
        Ok(Self { layout, account, run: run_folder(&database.name), unit: unit::name(database) })
    }

    pub(super) fn server(&self) -> String {
        self.layout.server.display().to_string()
    }

    /// A generated file; empty if it is missing.
    pub(super) fn generated(&self, name: &str) -> String {
        std::fs::read_to_string(self.run.join(name)).unwrap_or_default()
    }

    /// Returns the path of the file.
    pub(super) fn generate(&self, name: &str, content: &str) -> DriverResult<String> {
        machine::atomic_files::create_folder(&self.run, 0o755).map_err(text)?;
        let path = self.run.join(name);
        self.account.write(&path, content).map(|_| path.display().to_string())
    }

    pub(super) fn has(&self, note: ServerMarker) -> bool {
        self.generated(&format!("{note:?}").to_lowercase()) == "yes\n"
    }

    pub(super) fn note(&self, note: ServerMarker, holds: bool) -> DriverResult<()> {
        self.generate(&format!("{note:?}").to_lowercase(), if holds { "yes\n" } else { "no\n" }).map(drop)
    }

    pub(super) fn has_unapplied(&self) -> bool {
        self.layout.data.join(UNAPPLIED).exists()
    }

    pub(super) async fn set_unapplied(&self, may_have: bool) -> DriverResult<()> {
        let path = self.layout.data.join(UNAPPLIED);
        let change = move || match may_have {
            true if path.exists() => Ok(()),
            true => {
                machine::atomic_files::write_atomic(&path, b"After a restart, this copy may lack commits.\n", 0o644)
            }
            false => machine::atomic_files::remove(&path).map(drop),
        };
        off_loop(change).await.map_err(text)
    }

    /// Removes the files of a stopped server whose names start with this text.
    async fn remove_files(&self, start: &str) -> DriverResult<()> {
        for path in entries(&self.layout.data) {
            if path.is_file() && path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(start)) {
                folder::remove(path).await?;
            }
        }
        Ok(())
    }

    /// Makes a stopped server a standby of nobody.
    pub(super) async fn forget_source(&self) -> DriverResult<()> {
        self.remove_files("rgmanager-relay.").await
    }

    /// Removes what an earlier database of the cluster has left in the data.
    pub(super) async fn forget_history(&self) -> DriverResult<()> {
        self.remove_files(BINARY_LOG).await?;
        self.set_unapplied(false).await
    }

    fn kept_bytes(&self) -> u64 {
        folder::room(&self.layout.data).map_or(1024, folder::kept_mb) << 20
    }

    /// The statement that cuts the binary log to its limit, if it is longer.
    pub(super) fn purge(&self) -> Option<String> {
        let size = |path: &PathBuf| {
            let number = path.file_name()?.to_str()?.strip_prefix(BINARY_LOG)?.parse::<u64>().ok()?;
            Some((number, path.metadata().ok()?.len()))
        };
        let sizes: BTreeMap<u64, u64> = entries(&self.layout.data).iter().filter_map(size).collect();
        let oldest = oldest_kept(&sizes, self.kept_bytes()).filter(|oldest| sizes.keys().next() != Some(oldest))?;
        Some(format!("PURGE BINARY LOGS TO '{BINARY_LOG}{oldest:06}'"))
    }

    /// Writes the option file, and returns the argument of the server that names it.
    pub(super) fn write_options(&self, ctx: &Context, settings: &Settings) -> DriverResult<String> {
        let Layout { data, socket, options, .. } = &self.layout;
        if let Some(name) = options.keys().find(|name| omits_data(name)) {
            return Err(format!("every instance must have all data; remove {name} from the option files of MariaDB"));
        }
        let mut text = format!("[mysqld]\n{DEFAULTS}");
        text += &line("max_binlog_size", (self.kept_bytes() / 8).min(1 << 30));
        text += &line("relay_log_space_limit", self.kept_bytes().max(1 << 30));
        if !options.contains_key("ssl_cert") {
            if !self.run.join("server.crt").exists() {
                let (certificate, key) = unit::certificate("mariadb")?;
                self.generate("server.key", &key)?;
                self.generate("server.crt", &certificate)?;
            }
            text += &line("ssl_cert", self.run.join("server.crt").display());
            text += &line("ssl_key", self.run.join("server.key").display());
        }
        text += &lines(settings);
        text += REQUIRED;
        text += &line("datadir", data.display());
        text += &line("socket", socket.display());
        text += &line("pid_file", data.join("rgmanager.pid").display());
        text += &line("init_file", self.run.join("init.sql").display());
        text += &line("port", ctx.job.database.port);
        text += &line("server_id", standby_id(ctx.job.node.0));
        Ok(format!("--defaults-extra-file={}", self.generate("my.cnf", &text)?))
    }

    /// The settings of cluster.conf with which the server can start, and why the others are left out.
    pub(super) async fn valid_settings(&self, given: &Settings) -> (Settings, Vec<String>) {
        let mut allowed = Settings::new();
        let mut ignored = Vec::new();
        for (name, value) in given.iter().map(|(name, value)| (option_name(name), value.clone())) {
            let is_closed = name == "bind_address" && !value.is_empty() && is_local_only(&value);
            match objection(&name).or(is_closed.then_some(LOCAL_ONLY)) {
                // Only the primary gets this one, from `events`.
                None if name == EVENT_SCHEDULER => {}
                Some(why) => ignored.push(format!("the setting {name} is ignored: {why}")),
                None => drop(allowed.insert(name, value)),
            }
        }
        if !allowed.is_empty() && self.check(&lines(&allowed)).await.is_err() {
            for (name, value) in allowed.clone() {
                if let Err(why) = self.check(&line(&name, &value)).await {
                    ignored.push(format!("the setting {name} is ignored: {}", complaint(&why)));
                    allowed.remove(&name);
                }
            }
        }
        (allowed, ignored)
    }

    async fn check(&self, lines: &str) -> DriverResult<()> {
        let file = self.generate("candidate.cnf", &format!("[mysqld]\n{lines}"))?;
        let server = self.server();
        let option = format!("--defaults-extra-file={file}");
        // Only with --verbose does the server load its plugins and check all names.
        let command = ["sh", "-c", "\"$@\" --skip-log-error --help --verbose > /dev/null", "sh", &server, &option];
        self.account.run(&command, "", COMMAND_WAIT).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_would_lose_commits_are_refused_in_every_spelling() {
        let refused =
            ["Sync-Binlog", "loose-rpl_semi_sync_master_timeout", "skip-log-bin", "replicate-do-db", "a=1\nb", "port"];
        assert!(refused.iter().all(|name| objection(&option_name(name)).is_some()));
        assert_eq!(["max_connections", "skip_name_resolve", "bind_address"].map(objection), [None; 3]);
    }

    #[test]
    fn value_cannot_add_an_option_or_a_statement() {
        assert_eq!(line("a", "b\"\nsync_binlog = 0"), "a = \"b\\\" sync_binlog = 0\"\n");
        let expected = ["67108864", "0.5", "'ON'", "'1; DROP'", "'inf'"];
        assert_eq!(["64m", "0.5", "ON", "1; DROP", "inf"].map(expression), expected);
    }

    #[test]
    fn binary_log_is_cut_to_its_limit_but_keeps_its_last_file() {
        let sizes = BTreeMap::from([(7, 40), (8, 40), (9, 10)]);
        assert_eq!([90, 89, 49, 1].map(|limit| oldest_kept(&sizes, limit)), [7, 8, 9, 9].map(Some));
    }
}
