//! The texts of the files from which the server runs. They are generated in /run and replace the distribution's.
//!
//! Later lines win: the configuration that the server had when the cluster took it over, then our defaults, the
//! settings of cluster.conf, and what replication requires. The earlier configuration is in the data folder, so every
//! copy has the same.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::IpAddr;
use std::path::Path;

use engine::database::Job;
use model::conf::services::databases::ReplicationMode;
use model::ids::{NodeId, NodeName};
use node::databases::postgresql::{last_setting, setting};

use crate::databases::server::{LOCAL_ONLY, is_local_only};

/// The account with which copies replicate.
pub(super) const REPLICATOR: &str = "rgmanager_replication";

/// Lets root connect as `postgres`.
pub(super) const IDENT: &str = "rgmanager root postgres\nrgmanager postgres postgres\n";

pub(super) const MAIN: &str =
    "include 'settings.conf'\ninclude_if_exists 'slots.conf'\ninclude 'raised.conf'\ninclude 'role.conf'\n";

/// A standby that does not exist, so that commits wait.
const NOBODY: &str = "ANY 1 (\"no standby\")";

/// Only the cluster sets these. Any name that starts with `recovery_target` or `include` counts, too.
const RESERVED: [&str; 19] = [
    "cluster_name",
    "config_file",
    "data_directory",
    "full_page_writes",
    "hba_file",
    "hot_standby",
    "ident_file",
    "port",
    "primary_conninfo",
    "primary_slot_name",
    "promote_trigger_file",
    "recovery_min_apply_delay",
    "restart_after_crash",
    "restore_command",
    "ssl",
    "synchronous_standby_names",
    "wal_log_hints",
    "wal_receiver_status_interval",
    "wal_retrieve_retry_interval",
];

/// Why a setting would break replication.
pub(super) fn objection(name: &str, value: &str, mode: ReplicationMode) -> Option<&'static str> {
    let name = name.to_ascii_lowercase();
    let value = value.to_ascii_lowercase();
    let waits = ["on", "true", "yes", "1", "remote_apply"].contains(&value.as_str());
    match name.as_str() {
        _ if name.is_empty() || !name.chars().all(|it| it.is_ascii_alphanumeric() || "_.".contains(it)) => {
            Some("the name is invalid")
        }
        "synchronous_commit" if !waits && mode != ReplicationMode::Async => Some("it needs mode=\"async\""),
        "listen_addresses" if is_local_only(&value) => Some(LOCAL_ONLY),
        "unix_socket_directories" if value.is_empty() => Some("the cluster needs a socket"),
        "wal_level" if value == "minimal" => Some("replication needs replica or logical"),
        "max_wal_senders" | "max_replication_slots" if value == "0" => Some("replication needs it"),
        name if RESERVED.contains(&name) || name.starts_with("recovery_target") || name.starts_with("include") => {
            Some("the cluster sets it")
        }
        _ => None,
    }
}

/// postgresql.auto.conf overrides all other files, and a rewind or copy brings along that of the source. Returns its
/// text without what would break replication, if it has such lines.
pub(super) fn cleaned(auto_conf: &str, mode: ReplicationMode) -> Option<String> {
    let is_kept = |line: &&str| setting(line).is_none_or(|(name, value)| objection(&name, &value, mode).is_none());
    let kept: Vec<&str> = auto_conf.lines().filter(is_kept).collect();
    (kept.len() < auto_conf.lines().count()).then(|| kept.join("\n") + "\n")
}

pub(super) fn line(name: &str, value: impl ToString) -> String {
    let value = value.to_string().replace('\\', "\\\\").replace('\'', "''").replace(['\n', '\r'], " ");
    format!("{name} = '{value}'\n")
}

/// What the configuration of a copy is made from.
pub(super) struct Sources<'a> {
    pub(super) job: &'a Job,
    pub(super) data: &'a Path,
    pub(super) run: &'a Path,
    /// The folder of the earlier configuration, and the text of its settings.
    pub(super) inherited: (&'a Path, &'a str),
    /// The limit of the log that is kept for standbys.
    pub(super) kept_mb: u64,
}

impl Sources<'_> {
    /// settings.conf, with these lines from cluster.conf.
    pub(super) fn settings(&self, configured: &str) -> String {
        let (folder, earlier) = self.inherited;
        let earlier = |name: &str| last_setting(earlier, name);
        let mut text = line("include_if_exists", folder.join("postgresql.conf").display());
        text +=
            "listen_addresses = '*'\nsynchronous_commit = on\nwal_sender_timeout = 20s\nwal_receiver_timeout = 20s\n";
        text += &line("max_slot_wal_keep_size", format!("{}MB", self.kept_mb));
        // A rewind needs the log back to the last common checkpoint.
        text += &line("wal_keep_size", format!("{}MB", (self.kept_mb / 4).min(1024)));
        // Otherwise a vacuum on the primary cancels long queries on a standby, such as a dump.
        if earlier("hot_standby_feedback").is_none() {
            text += "hot_standby_feedback = on\n";
        }
        if earlier("wal_level").is_none_or(|level| level != "logical") {
            text += "wal_level = replica\n";
        }
        for name in ["max_wal_senders", "max_replication_slots"] {
            let needed = 10 + 2 * self.job.copies.len().max(5);
            text += &line(name, earlier(name).and_then(|it| it.parse::<usize>().ok()).unwrap_or(0).max(needed));
        }
        if earlier("unix_socket_directories").is_some_and(|folders| !folders.starts_with('/')) {
            text += "unix_socket_directories = '/var/run/postgresql'\n";
        }
        if !earlier("ssl_cert_file").is_some_and(|file| !file.contains("snakeoil") && self.data.join(file).exists()) {
            text += &line("ssl_cert_file", self.run.join("server.crt").display());
            text += &line("ssl_key_file", self.run.join("server.key").display());
        }
        if self.job.database.backup().is_some() {
            // If all copies are lost, so are the commits that are not archived.
            text += "archive_timeout = 60s\n";
        }
        text += configured;
        text += &super::backups::archive_settings(&self.job.database, self.run, self.data);
        text += &line("data_directory", self.data.display());
        text += &line("hba_file", self.run.join("pg_hba.conf").display());
        text += &line("ident_file", self.run.join("pg_ident.conf").display());
        text += &line("port", self.job.database.port);
        text += &line("cluster_name", &self.job.database.name);
        text + "ssl = on\nhot_standby = on\nwal_log_hints = on\nfull_page_writes = on\nrestart_after_crash = off\n\
            wal_receiver_status_interval = 1s\nrecovery_min_apply_delay = 0\nrecovery_target_timeline = latest\n\
            restore_command = ''\nrecovery_target = ''\nrecovery_target_lsn = ''\nrecovery_target_name = ''\n\
            recovery_target_time = ''\nrecovery_target_xid = ''\n"
    }
}

/// The first lines of pg_hba.conf, so that no other rule locks out this daemon or the other copies.
pub(super) fn own_rules() -> String {
    format!(
        "local postgres postgres peer map=rgmanager\n\
        hostssl replication,postgres {REPLICATOR} all scram-sha-256\n\
        host replication,all {REPLICATOR} all reject\n"
    )
}

/// pg_hba.conf. The server now listens on all addresses, so earlier rules that trust other machines are left out.
pub(super) fn rules(job: &Job, earlier: &str) -> String {
    let mut text = own_rules();
    text.extend(job.database.access.iter().flat_map(|rule| [rule.as_str(), "\n"]));
    for rule in earlier.lines() {
        let _ = writeln!(text, "{}{rule}", if trusts_the_network(rule) { "# " } else { "" });
    }
    text + &client_rules(job)
}

/// The last lines of pg_hba.conf.
pub(super) fn client_rules(job: &Job) -> String {
    let mut text = String::new();
    for network in job.database.clients.iter().filter_map(|client| network(client)) {
        let _ = writeln!(text, "host all all {network} scram-sha-256");
    }
    // Client checks come from all nodes.
    if let Some(user) = job.database.attribute("user").filter(|user| !user.contains(['"', '\n', '\r'])) {
        let _ = writeln!(text, "host \"{user}\" \"{user}\" samenet scram-sha-256");
    }
    text
}

fn network(text: &str) -> Option<String> {
    let (address, length) = text.split_once('/').map_or((text, None), |(address, length)| (address, Some(length)));
    let address: IpAddr = address.parse().ok()?;
    let most: u8 = if address.is_ipv4() { 32 } else { 128 };
    let length = length.map_or(Some(most), |length| length.parse().ok()).filter(|length| *length <= most)?;
    Some(format!("{address}/{length}"))
}

pub(super) fn trusts_the_network(rule: &str) -> bool {
    let words: Vec<&str> = rule.split('#').next().unwrap_or_default().split_whitespace().collect();
    let [kind, _, _, source, rest @ ..] = words.as_slice() else { return false };
    let address = source.split('/').next().and_then(|address| address.parse::<IpAddr>().ok());
    let is_local = ["samehost", "localhost"].contains(source) || address.is_some_and(|address| address.is_loopback());
    kind.starts_with("host") && !is_local && rest.iter().take(2).any(|word| *word == "trust")
}

/// The name under which a node's copy replicates. The server cuts names after 63 bytes.
pub(super) fn standby_name(id: NodeId, node: &NodeName) -> String {
    let is_plain = node.as_str().chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.:".contains(letter));
    if is_plain && node.as_str().len() < 64 { node.to_string() } else { format!("node id {id}") }
}

pub(super) fn slot(id: NodeId) -> String {
    format!("rgmanager_{id}")
}

/// The replication names of these nodes.
pub(super) fn standby_names(job: &Job, nodes: &BTreeSet<NodeName>) -> Vec<String> {
    job.copies.iter().filter(|(_, node)| nodes.contains(*node)).map(|(id, node)| standby_name(*id, node)).collect()
}

/// The value of `synchronous_standby_names`.
pub(super) fn synchronous(names: &[String], waits: bool) -> String {
    match (waits, names) {
        (false, _) => String::new(),
        (true, []) => NOBODY.to_owned(),
        (true, _) => format!("ANY 1 (\"{}\")", names.join("\", \"")),
    }
}

/// The role that role.conf gives the server. A new daemon reads it from the first line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ConfiguredRole {
    Frozen,
    Follows(NodeName),
    Promoting,
    Primary,
}

impl ConfiguredRole {
    pub(super) fn read(text: &str) -> Self {
        match text.lines().next().unwrap_or_default() {
            "# promoting" => Self::Promoting,
            "# primary" => Self::Primary,
            line => line.strip_prefix("# follows ").map_or(Self::Frozen, |node| Self::Follows(node.into())),
        }
    }

    /// `value`: the connection string of a follower, or `synchronous_standby_names` of a primary.
    pub(super) fn text(&self, own: NodeId, value: &str) -> String {
        // Without a source, the server logs a line at every retry. A query must not delay the end of the replay.
        let frozen =
            "wal_retrieve_retry_interval = 5min\nmax_standby_streaming_delay = 0\nmax_standby_archive_delay = 0\n";
        // A standby has names, too: commits wait only after the checkpointer has noticed that there are any.
        let (head, source, names, rest) = match self {
            Self::Frozen => ("frozen".to_owned(), "", NOBODY, frozen),
            Self::Follows(node) => (format!("follows {node}"), value, NOBODY, "wal_retrieve_retry_interval = 50ms\n"),
            Self::Promoting => ("promoting".to_owned(), "", value, frozen),
            Self::Primary => ("primary".to_owned(), "", value, frozen),
        };
        let source = line("primary_conninfo", source);
        let slot = line("primary_slot_name", slot(own));
        format!("# {head}\n{source}{slot}{}{rest}", line("synchronous_standby_names", names))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alter_system_cannot_switch_off_synchronous_replication() {
        let text = "# Do not edit\nwork_mem = '8MB'\nsynchronous_standby_names = ''\nsynchronous_commit = 'off'\n";
        assert_eq!(cleaned(text, ReplicationMode::Sync).unwrap(), "# Do not edit\nwork_mem = '8MB'\n");
        assert!(cleaned(text, ReplicationMode::Async).unwrap().contains("synchronous_commit"));
        assert_eq!(cleaned("work_mem = '8MB'\n", ReplicationMode::Sync), None);
    }

    #[test]
    fn value_cannot_add_a_setting() {
        let text = line("work_mem", "a\\'\nfsync = off");
        assert_eq!(text.lines().count(), 1);
        assert_eq!(last_setting(&text, "work_mem").unwrap(), "a\\' fsync = off");
        assert!(objection("a = 1\nfsync", "off", ReplicationMode::Sync).is_some());
    }

    #[test]
    fn commits_wait_without_any_acknowledger_and_names_are_quoted() {
        assert_eq!(synchronous(&[], true), NOBODY);
        assert_eq!(synchronous(&["a-1.example".into(), "b".into()], true), "ANY 1 (\"a-1.example\", \"b\")");
        assert_eq!(synchronous(&["b".into()], false), "");
    }

    #[test]
    fn role_is_read_back_from_its_file() {
        for part in [
            ConfiguredRole::Frozen,
            ConfiguredRole::Follows("node2".into()),
            ConfiguredRole::Promoting,
            ConfiguredRole::Primary,
        ] {
            assert_eq!(ConfiguredRole::read(&part.text(NodeId(1), "x")), part);
        }
    }

    #[test]
    fn clients_are_addresses_or_networks() {
        let read = ["10.0.0.0/8", "10.0.0.1", "fd00::1", "10.0.0.0/33", "all trust"].map(network);
        let expected = [Some("10.0.0.0/8"), Some("10.0.0.1/32"), Some("fd00::1/128"), None, None];
        assert_eq!(read, expected.map(|it| it.map(str::to_owned)));
    }
}
