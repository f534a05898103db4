//! Whether the settings on a standby have every line of those on the owner. Order, spaces and comments do not count.
//! Members exchange only 16 bits of a hash for each line, because settings contain passwords.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use super::{Role, Trial};

/// For each file, the numbers and hashes of its lines.
pub(super) type Lines = BTreeMap<String, Vec<(u32, u16)>>;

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

/// The lines that all nodes should have, from the output of `LIST`. `identities`: names and addresses of nodes.
pub(super) fn common(listed: &str, identities: &[String]) -> Lines {
    let (mut found, mut marked, mut count) = (Lines::new(), Vec::new(), 0);
    for (path, number, text) in listed.lines().filter_map(parse) {
        let is_setting = ENDINGS.iter().any(|it| path.ends_with(*it)) || FOLDERS.iter().any(|it| path.contains(*it));
        let key = text.trim().split([' ', '\t', '=', ':']).next().unwrap_or_default().to_lowercase();
        let is_id = key.rsplit(['_', '-', '.']).next() == Some("id");
        if text.contains(MARK) {
            marked.push(path);
        } else if is_setting && !is_id && count < LINES_MAX && !identities.iter().any(|it| text.contains(it.as_str())) {
            count += 1;
            found.entry(path.to_owned()).or_default().push((number, hash(text)));
        }
    }
    found.retain(|path, _| !marked.contains(&path.as_str()));
    found
}

/// The number of the first line of the owner that a file lacks in the output of `LIST`.
pub(super) fn first_missing(listed: &str, path: &str, wanted: &[(u32, u16)]) -> Option<u32> {
    let texts = Vec::from_iter(listed.lines().filter_map(parse).filter(|it| it.0 == path).map(|it| it.2));
    texts.iter().all(|text| !text.contains(MARK)).then_some(())?;
    let here = Vec::from_iter(texts.into_iter().map(hash));
    wanted.iter().find(|it| !here.contains(&it.1)).map(|it| it.0)
}

impl Trial {
    /// The names and addresses of nodes, as far as the owner has them.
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
        let wanted = common(owner, &["node1".to_owned()]);
        assert_eq!(wanted.len(), 1);
        for (standby, expected) in [
            ("/a.conf:1:more\n/a.conf:2: password=new # changed", None),
            ("/a.conf:5:password = old\n/b.conf:1:password = new", Some(5)),
            ("/a.conf:1:# node-specific", None),
        ] {
            assert_eq!(first_missing(standby, "/a.conf", &wanted["/a.conf"]), expected, "{standby}");
        }
    }
}
