//! Edits of Debian's pg_hba.conf in /etc, which the cluster's server does not read. They are made on one node, so they
//! are reported with the access rules that would put them into effect on all.

use engine::database::Job;
use model::conf::services::database_access;
use model::status::UnusedFile;

use super::files::{Files, word};
use super::settings;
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

impl Files {
    /// Fast unless the file was changed after the cluster took the server over.
    pub(super) fn unused_rules(&self, job: &Job) -> Option<UnusedFile> {
        let path = (self.layout.config != self.layout.data).then(|| self.layout.config.join("pg_hba.conf"))?;
        if path.metadata().ok()?.modified().ok()? <= unit::masked_since(self.layout.unit.as_ref()?)? {
            return None;
        }
        // The file of another node has never had the inherited rules.
        let is_source = job.database.source.as_ref().or(job.copies.values().next()) == Some(&job.node.1);
        let file = rules(&std::fs::read_to_string(&path).ok()?);
        let arguments = proposal(job, &file, &rules(&self.earlier("pg_hba.conf")), is_source)?;
        Some(UnusedFile { path: word(&path), arguments })
    }
}
