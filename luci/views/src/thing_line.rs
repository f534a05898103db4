//! A row in the lists of fence devices and resources.

/// A row in a list of named objects with their type and users.
#[derive(Debug, Clone)]
pub struct ThingLine {
    pub name: String,
    pub kind: String,
    pub title: String,
    pub detail: String,
    pub used_by: Vec<String>,
}
