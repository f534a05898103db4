//! What the option files of a node set, for the comparison of a standby with the primary. Each server reads its own.

use std::collections::BTreeMap;

use model::conf::services::databases::Database;
use node::databases::mariadb::{Layout, option_name};
use serde::{Deserialize, Serialize};

use super::files::{Files, expression, is_overridden};
use crate::databases::DriverResult;
use crate::databases::folder::text;
use crate::databases::server::run_folder;

const NOTE: &str = "options.json";
/// Options that start with one of these name their node.
const OF_NODE: [&str; 4] = ["general_log_file", "report_", "slow_query_log_file", "wsrep_"];
/// They go to all members.
const OPTIONS_MAX: usize = 200;

/// The name of each option with a digest of its value, which may be a password.
type Options = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OptionFiles {
    on_disk: Options,
    /// At the start of the running server, unless that is the same or unknown.
    started: Option<Options>,
}

fn digests(options: &BTreeMap<String, String>) -> Options {
    let digest = |value: &str| {
        let plain = match value.to_lowercase().as_str() {
            "on" | "true" => "1".to_owned(),
            "off" | "false" => "0".to_owned(),
            _ if value.starts_with('/') => value.to_owned(),
            other => expression(other),
        };
        format!("{:.8}", model::conf::digest(&plain).0)
    };
    let counts = |name: &str| !is_overridden(name) && !OF_NODE.iter().any(|start| name.starts_with(start));
    options.iter().filter(|(name, _)| counts(name)).map(|(name, value)| (name.clone(), digest(value))).collect()
}

fn differing(own: &Options, other: &Options) -> Vec<String> {
    let mut names = Vec::from_iter(own.keys().chain(other.keys()).filter(|it| own.get(*it) != other.get(*it)).cloned());
    names.sort();
    names.dedup();
    names
}

impl Files {
    pub(super) fn note_started_options(&self) -> DriverResult<()> {
        self.generate(NOTE, &serde_json::to_string(&digests(&self.layout.options)).map_err(text)?).map(drop)
    }
}

impl OptionFiles {
    /// Without what cluster.conf sets. `None`: MariaDB is not installed, or has too many options.
    pub(crate) fn read(database: &Database) -> Option<Self> {
        let configured = Vec::from_iter(database.settings.keys().map(|name| option_name(name)));
        let of_files = |mut options: Options| {
            options.retain(|name, _| !configured.contains(name));
            options
        };
        let on_disk = of_files(digests(&Layout::find(database.attribute("directory"))?.options));
        let note = std::fs::read(run_folder(&database.name).join(NOTE)).unwrap_or_default();
        let started = serde_json::from_slice(&note).ok().map(of_files).filter(|started| *started != on_disk);
        (on_disk.len() <= OPTIONS_MAX).then_some(Self { on_disk, started })
    }

    /// The options that differ in the files.
    pub(crate) fn differing_files(&self, other: &Self) -> Vec<String> {
        differing(&self.on_disk, &other.on_disk)
    }

    /// The options with which the two servers have started differently.
    pub(crate) fn differing_servers(&self, other: &Self) -> Vec<String> {
        differing(self.started.as_ref().unwrap_or(&self.on_disk), other.started.as_ref().unwrap_or(&other.on_disk))
    }
}

#[cfg(test)]
mod tests {
    use node::databases::mariadb::option;

    use super::*;

    #[test]
    fn spelling_and_options_of_the_node_or_the_cluster_are_no_difference() {
        let read = |text: &str| digests(&text.lines().filter_map(option).collect());
        let own = read("max-allowed-packet=64M\nskip_name_resolve\nserver_id=1\nbind-address=a\nsql_mode=\ntmpdir=/a");
        let other = read("max_allowed_packet=67108864\nskip-name-resolve=ON\nreport_host=b\ntmpdir=/A");
        assert_eq!(differing(&own, &other), ["sql_mode", "tmpdir"]);
    }
}
