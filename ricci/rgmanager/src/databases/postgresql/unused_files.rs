//! Edits of Debian's configuration in /etc, which the cluster's server does not read. They are made on one node, so
//! they are reported with the access rules or the settings that would put them into effect on all.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engine::database::Job;
use model::conf::services::database_access;
use model::conf::services::databases::Database;
use model::status::UnusedFile;
use node::databases::postgresql::setting;

use super::files::{Files, setting_files, word};
use super::settings;
use crate::databases::server::local_setting;
use crate::databases::unit;

/// The rules that cluster.conf could have, in its spelling.
fn rules(text: &str) -> Vec<String> {
    text.lines().filter_map(|line| database_access::parse(line).ok()).filter(|rule| !rule.is_empty()).collect()
}

/// The rule that rejects the connections which this one matches.
fn rejection(rule: &str) -> String {
    let fields = Vec::from_iter(rule.split(' '));
    let has_mask = fields.get(4).is_some_and(|field| field.parse::<std::net::IpAddr>().is_ok());
    let count = if rule.starts_with("local ") { 3 } else { 4 + usize::from(has_mask) };
    format!("{} reject", fields[..count.min(fields.len())].join(" "))
}

/// The access rules that follow the file, unless the present ones do. The `inherited` rules come after them and cannot
/// be removed, so those that the file has lost are overridden, except for the `clients` of cluster.conf.
fn proposal(job: &Job, file: &[String], inherited: &[String], is_source: bool) -> Option<Vec<String>> {
    let access = &job.database.access;
    let is_matched = |rule: &String| file.iter().chain(access).any(|other| rejection(other) == rejection(rule));
    let removed = inherited.iter().filter(|rule| is_source && !is_matched(rule) && !rule.ends_with(" reject"));
    let removed = Vec::from_iter(removed.map(|rule| rejection(rule)));
    if removed.is_empty() && file.iter().all(|rule| inherited.contains(rule) || access.contains(rule)) {
        return None;
    }
    let clients = if removed.is_empty() { Vec::new() } else { rules(&settings::client_rules(job)) };
    let own = access.iter().filter(|rule| !file.contains(rule)).chain(file).cloned();
    Some(own.chain(clients).chain(removed).collect())
}

/// The settings of the file that neither cluster.conf nor the `inherited` configuration has, as `name=value`. The file
/// of another node than the source may always have had other values, so only its additional names count.
fn new_settings(database: &Database, file: &str, inherited: &str, is_source: bool) -> Vec<String> {
    let inherited = BTreeSet::from_iter(inherited.lines().filter_map(setting));
    let is_known = |name: &String, value: &String| {
        inherited.iter().any(|(known, its)| known == name && (its == value || !is_source))
            || database.settings.keys().any(|known| known.eq_ignore_ascii_case(name))
    };
    let mut all = BTreeMap::from_iter(file.lines().filter_map(setting));
    all.retain(|name, value| !is_known(name, value) && settings::objection(name, value, database.mode).is_none());
    all.iter().map(|(name, value)| format!("{name}={}", local_setting(name, value, false).value)).collect()
}

impl Files {
    /// Fast unless a file was changed after the cluster took the server over.
    pub(super) fn unused_file(&self, job: &Job) -> Option<UnusedFile> {
        let folder = Some(&self.layout.config).filter(|folder| **folder != self.layout.data)?;
        let taken_over = unit::masked_since(self.layout.unit.as_ref()?)?;
        let edited = |path: &Path| {
            (path.metadata().ok()?.modified().ok()? > taken_over).then(|| std::fs::read_to_string(path).ok())?
        };
        // The files of another node have never had the inherited lines.
        let is_source = job.database.source.as_ref().or(job.copies.values().next()) == Some(&job.node.1);
        let of_rules = |path: &Path| {
            let arguments = proposal(job, &rules(&edited(path)?), &rules(&self.earlier("pg_hba.conf")), is_source)?;
            Some(UnusedFile { path: word(path), arguments })
        };
        let of_settings = |path: &Path| {
            let arguments = new_settings(&job.database, &edited(path)?, &self.earlier_settings(), is_source);
            (!arguments.is_empty()).then(|| UnusedFile { path: word(path), arguments })
        };
        of_rules(&folder.join("pg_hba.conf")).or_else(|| setting_files(folder).iter().find_map(|it| of_settings(it)))
    }
}
