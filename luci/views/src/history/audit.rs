//! The audit log, as a page and as CSV.

use askama::Template;
use backend::language::filters;
use backend::repo::history::audit::AuditEntry;

use crate::components::csv::cell;
use crate::{Shell, time};

#[derive(Debug, Template)]
#[template(path = "admin/audit.html")]
pub struct AuditPage {
    pub shell: Shell,
    pub entries: Vec<AuditLine>,
    pub older: Option<i64>,
    /// Clusters for a select field.
    pub clusters: Vec<String>,
    /// The selected cluster; empty for all clusters.
    pub cluster: String,
    /// The selected user; empty for all users.
    pub user: String,
    /// Days until entries are moved to files; 0 for never.
    pub keep_days: u32,
    /// Maximum number of entries in an exported file.
    pub most: i64,
}

impl AuditPage {
    pub fn is_cluster(&self, name: &str) -> bool {
        self.cluster == name
    }
}

#[derive(Debug)]
pub struct AuditLine {
    pub at: String,
    pub entry: AuditEntry,
}

impl AuditLine {
    pub fn new(entry: AuditEntry) -> Self {
        Self { at: time(entry.at), entry }
    }
}

/// Audit log entries as CSV.
pub fn audit_csv(entries: &[AuditEntry]) -> String {
    let mut text = String::from("at,user,address,cluster,action,object,detail,result\r\n");
    for entry in entries {
        let at = backend::clock::iso_text(entry.at);
        let cluster = entry.cluster.as_deref().unwrap_or_default();
        let AuditEntry { user_name, address, action, object, detail, result, .. } = entry;
        let cells: [&str; 8] = [&at, user_name, address, cluster, action, object, detail, result];
        text.push_str(&cells.map(cell).join(","));
        text.push_str("\r\n");
    }
    text
}
