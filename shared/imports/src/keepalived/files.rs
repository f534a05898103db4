//! The files of one node, and which of them an `include` names.

use std::collections::BTreeMap;

use model::ids::NodeName;

const FOLDER: &str = "/etc/keepalived/";

/// The configuration of keepalived on one node.
#[derive(Debug, Clone)]
pub struct NodeFiles {
    pub node: NodeName,
    /// The text of `keepalived.conf`.
    pub main: String,
    /// The other files below `/etc/keepalived`, by their relative paths. `None`: they are not available.
    pub others: Option<BTreeMap<String, String>>,
}

impl NodeFiles {
    /// A node of which only `keepalived.conf` is available.
    pub fn single(node: &str, main: &str) -> Self {
        Self { node: node.into(), main: main.to_owned(), others: None }
    }

    /// Path and text of the files that `include PATTERN` reads in the file `from`; `None` if they are not available.
    pub(super) fn included(&self, pattern: &str, from: &str) -> Option<Vec<(&str, &str)>> {
        let beside = || format!("{}{pattern}", &from[..from.rfind('/').map_or(0, |at| at + 1)]);
        let path = if pattern.starts_with('/') { pattern.strip_prefix(FOLDER)?.to_owned() } else { beside() };
        let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
        if parts.contains(&"..") || path.contains(['?', '[', '{', '$']) {
            return None;
        }
        let is_named = |name: &str| {
            name.split('/').count() == parts.len() && name.split('/').zip(&parts).all(|(own, part)| matches(part, own))
        };
        let found = self.others.as_ref()?.iter().filter(|(name, _)| is_named(name));
        let found: Vec<(&str, &str)> = found.map(|(name, text)| (name.as_str(), text.as_str())).collect();
        (!found.is_empty() || path.contains('*')).then_some(found)
    }
}

/// As in a shell, `*` stands for any text except a leading dot.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(start).and_then(|name| name.strip_suffix(end));
    let left = inner.and_then(|inner| middle.split('*').try_fold(inner, |left, piece| Some(left.split_once(piece)?.1)));
    left.is_some() && !(start.is_empty() && name.starts_with('.'))
}
