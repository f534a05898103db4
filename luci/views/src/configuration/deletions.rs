//! The question before a fence device, a failover domain or a shared resource is deleted.

use askama::Template;
use backend::language::filters;

use crate::Shell;

#[derive(Debug)]
pub struct Deletion {
    /// The list that has the entry.
    pub tab: &'static str,
    pub name: String,
    pub used_by: Vec<String>,
    /// What the deletion does to those.
    pub consequence: &'static str,
    /// The nodes that lose their last fence method.
    pub unprotected: Vec<String>,
}

#[derive(Debug, Template)]
#[template(path = "lists/delete.html")]
pub struct DeletionPage {
    pub shell: Shell,
    pub entry: Deletion,
    pub action: String,
    pub back: String,
    pub base: String,
}
