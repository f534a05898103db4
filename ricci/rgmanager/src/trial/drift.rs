//! Whether the settings on a standby have the same lines as those on the owner. Order, spaces and comments do not count.
//! Members exchange only 16 bits of a hash for each line, because settings contain passwords.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use shared::sentence;
use shared::sentence::Sentence;

use super::inputs::shell;
use super::{Role, Step, Trial, Weight};

/// For each file, the numbers and hashes of its lines. `None`: it is not compared.
type Lines = BTreeMap<String, Option<Vec<(u32, u16)>>>;

/// The settings of one resource on its owner.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Settings {
    /// A standby may have further files that match.
    patterns: BTreeSet<String>,
    identities: Vec<String>,
    lines: Lines,
}

/// Of one resource. They go to all members.
const LINES_MAX: usize = 800;
/// A file with this word differs on purpose.
const MARK: &str = "node-specific";
/// Keys, certificates, data and programs are no settings.
const ENDINGS: [&str; 8] = [".conf", ".cfg", ".cnf", ".env", ".ini", ".toml", ".yaml", ".yml"];
const FOLDERS: [&str; 3] = ["/etc/default/", "/etc/sysconfig/", "/sites-enabled/"];

/// Arguments: patterns. Prints `PATH:NUMBER:LINE` for each setting and each `MARK`.
pub(super) const LIST: &str =
    r"IFS=; exec grep -IHnsE -d skip -D skip -m 3000 '^\s*[^#;[:space:]]|node-specific' -- $@";

fn parse(line: &str) -> Option<(&str, u32, &str)> {
    let (path, rest) = line.split_once(':')?;
    let (number, text) = rest.split_once(':')?;
    Some((path, number.parse().ok()?, text))
}

fn hash(text: &str) -> u16 {
    let setting: String = text.split(" #").next().unwrap_or_default().split_whitespace().collect();
    let digest = Sha256::digest(setting.as_bytes());
    u16::from_be_bytes([digest[0], digest[1]])
}

fn is_setting(path: &str) -> bool {
    ENDINGS.iter().any(|it| path.ends_with(it)) || FOLDERS.iter().any(|it| path.contains(it))
}

/// The settings in the output of `LIST`.
pub(super) fn texts(listed: &str) -> String {
    Vec::from_iter(listed.lines().filter_map(parse).filter(|it| is_setting(it.0)).map(|it| it.2)).join("\n")
}

/// The lines that all nodes should have, from the output of `LIST`. `identities`: names and addresses of nodes.
pub(super) fn common(listed: &str, identities: &[String]) -> Lines {
    let mut found = Lines::new();
    for (path, number, text) in listed.lines().filter_map(parse).filter(|it| is_setting(it.0)) {
        let key = text.trim().split([' ', '\t', '=', ':']).next().unwrap_or_default().to_lowercase();
        let is_of_node =
            key.rsplit(['_', '-', '.']).next() == Some("id") || identities.iter().any(|it| text.contains(it));
        match found.entry(path.to_owned()).or_insert(Some(Vec::new())) {
            file if text.contains(MARK) => *file = None,
            Some(lines) if !is_of_node => lines.push((number, hash(text))),
            _ => {}
        }
    }
    found
}

/// The number of the first line that `others` lack.
fn first_beyond(lines: &[(u32, u16)], others: &[(u32, u16)]) -> Option<u32> {
    let known = BTreeSet::from_iter(others.iter().map(|(_, hash)| hash));
    lines.iter().find(|(_, hash)| !known.contains(hash)).map(|(number, _)| *number)
}

impl Settings {
    /// `listed`: the output of `LIST` for the patterns.
    pub(super) fn new(listed: &str, mut patterns: BTreeSet<String>, identities: Vec<String>) -> Self {
        let (mut lines, mut count) = (common(listed, &identities), 0);
        let files = lines.len();
        lines.retain(|_, file| {
            count += 1 + file.as_ref().map_or(0, Vec::len);
            count <= LINES_MAX
        });
        if lines.len() < files {
            patterns = lines.keys().cloned().collect();
        }
        patterns.retain(|pattern| pattern.contains('*') || is_setting(pattern));
        Self { patterns, identities, lines }
    }

    /// The first difference of each file on a standby, which has these `identities`.
    fn differences(&self, listed: &str, identities: &[String]) -> Vec<(String, Sentence)> {
        let (all, own) = (common(listed, &[]), common(listed, &[identities, &self.identities].concat()));
        let of = |lines: &Lines, path: &str| lines.get(path).cloned().unwrap_or(Some(Vec::new()));
        let difference = |path: &String| {
            let wanted = of(&self.lines, path)?;
            if let Some(line) = first_beyond(&wanted, &of(&all, path)?) {
                return Some(sentence!(
                    "{path} lacks the setting in line {line} of the owner's file (if that is intended, add the comment: node-specific)",
                    path,
                    line
                ));
            }
            let line = first_beyond(&of(&own, path)?, &wanted)?;
            Some(sentence!(
                "line {line} of {path} is not on the owner (if that is intended, add the comment: node-specific)",
                line,
                path
            ))
        };
        let paths = BTreeSet::from_iter(self.lines.keys().chain(all.keys()));
        paths.into_iter().filter_map(|path| Some((path.clone(), difference(path)?))).collect()
    }
}

impl Step<'_> {
    pub(super) async fn drift(&mut self, user: Option<&[String; 2]>, owner: &Settings) -> Option<()> {
        let listed = shell(user, LIST, owner.patterns.iter().collect()).await?;
        for (path, text) in owner.differences(&listed, &self.trial.identities()) {
            if !self.may_be_provided(&path).await {
                self.find(Weight::Difference, text);
            }
        }
        Some(())
    }
}

impl Trial {
    /// The names and addresses of nodes, as far as this node knows them.
    pub(super) fn identities(&self) -> Vec<String> {
        let names = self.conf.nodes.iter().map(|it| it.name.to_string()).chain([node::corosync_conf::hostname()]);
        let mut all = Vec::from_iter(names.map(|name| match name.split_once('.') {
            Some((short, _)) if short.parse::<u8>().is_err() => short.to_owned(),
            _ => name.clone(),
        }));
        let own = crate::netlink::addresses().unwrap_or_default();
        all.extend(
            own.iter().filter(|it| !it.is_secondary && !it.address.is_loopback()).map(|it| it.address.to_string()),
        );
        if let Role::Owner(standbys) = &self.role {
            all.extend(standbys.iter().map(|(_, address)| address.to_string()));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standby_needs_the_settings_that_are_not_about_a_node() {
        let owner = "/a.conf:1:name node1\n/a.conf:2:server_id=1\n/a.conf:5:password = new\n/a.key:1:x\n\
                     /b.conf:1:workers 8\n/b.conf:2:# node-specific";
        let owner = Settings::new(owner, BTreeSet::new(), vec!["node1".to_owned()]);
        for (standby, expected) in [
            ("/a.conf:1:name node2\n/a.conf:2: password=new # changed\n/a.conf:3:peer node1", ""),
            (
                "/a.conf:5:password = old\n/b.conf:1:password = new",
                "/a.conf lacks the setting in line 5 of the owner's file",
            ),
            ("/a.conf:5:password = new\n/c.conf:2:typo", "line 2 of /c.conf is not on the owner"),
            ("/a.conf:1:# node-specific", ""),
        ] {
            let found = owner.differences(standby, &["node2".to_owned()]);
            let said: String = found.iter().map(|(_, text)| text.text()).collect();
            assert_eq!(said.split(" (").next(), Some(expected), "{standby}");
        }
    }
}
