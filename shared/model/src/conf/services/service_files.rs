//! `files` and `files_except` of a service: the paths whose changes on the owner are copied to the standbys.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::agents::footprint::{FootprintItem, things};
use crate::conf::services::start_order::start_order;
use crate::conf::types::Conf;
use crate::ids::ServiceName;
use crate::sentence;
use crate::sentence::Sentence;

pub const FILES: &str = "files";
pub const EXCEPT: &str = "files_except";
/// Of both attributes together.
pub const PATHS_MAX: usize = 64;
const PATH_BYTES_MAX: usize = 1024;

/// What belongs to a node, separated by blanks. No declared path lies in one of these, or contains one.
const OF_NODE: &str = "/bin /boot /dev /lib /lib64 /proc /run /sbin /sys /tmp /usr/bin /usr/lib /usr/sbin /var/run \
    /var/log /var/lib/dpkg /var/lib/rpm /root/.ssh /root/.ccs \
    /etc/passwd /etc/shadow /etc/group /etc/gshadow /etc/subuid /etc/subgid /etc/sudoers /etc/sudoers.d /etc/pam.d \
    /etc/security /etc/nsswitch.conf /etc/krb5.keytab /etc/ssh /etc/machine-id /etc/fstab /etc/crypttab /etc/lvm \
    /etc/iscsi /etc/drbd.d /etc/hostname /etc/hosts /etc/resolv.conf /etc/network /etc/netplan /etc/NetworkManager \
    /etc/systemd/network /etc/sysconfig/network-scripts /etc/systemd/system/multi-user.target.wants \
    /etc/passwd- /etc/shadow- /etc/gshadow- /etc/drbd.conf /etc/default/sbd /etc/sysconfig/sbd /etc/default/luci \
    /etc/systemd/system/corosync.service /etc/systemd/system/corosync.service.d /etc/systemd/system/sbd.service.d \
    /etc/default/rgmanager /var/lib/cluster-folders /var/lib/mysql /var/lib/postgresql /var/lib/pgsql /var/lib/redis \
    /etc/cluster /etc/corosync /etc/luci /etc/default/ricci /etc/default/corosync /etc/sysconfig/ricci \
    /etc/systemd/system/rgmanager.service /etc/systemd/system/rgmanager.service.d /etc/systemd/system/ricci.service \
    /etc/systemd/system/ricci.service.d /var/lib/cluster /var/lib/corosync /var/lib/luci /var/lib/ricci";

/// The paths of one service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct FileSet {
    pub paths: BTreeSet<String>,
    /// Paths below those, or names without a slash. `*` stands for any text.
    pub except: BTreeSet<String>,
}

/// The paths in an attribute or an entry, without quotes and final slashes.
pub fn read_paths(text: &str) -> BTreeSet<String> {
    let words = text.split(|letter: char| letter.is_whitespace() || ",;\u{ff0c}\u{3001}".contains(letter));
    let bare = words.map(|word| word.trim_matches(['"', '\'', '“', '”', '‘', '’'])).filter(|word| !word.is_empty());
    bare.map(|word| Some(word.trim_end_matches('/')).filter(|path| !path.is_empty()).unwrap_or("/").to_owned())
        .collect()
}

/// `None` if there are none.
pub fn write_paths(paths: &BTreeSet<String>) -> Option<String> {
    paths.iter().cloned().reduce(|all, next| format!("{all},{next}"))
}

/// Whether `path` is `folder`, or lies in it.
pub fn is_within(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn overlap(one: &str, other: &str) -> bool {
    is_within(one, other) || is_within(other, one)
}

/// Absolute, and without `.`, `..` or empty parts.
pub fn is_plain(path: &str) -> bool {
    let has_names = |rest: &str| rest.split('/').all(|name| !["", ".", ".."].contains(&name));
    path.len() <= PATH_BYTES_MAX && !path.contains('\0') && path.strip_prefix('/').is_some_and(has_names)
}

/// `*` in the pattern stands for any text.
pub fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
    inner.and_then(|inner| middle.split('*').try_fold(inner, |text, part| Some(text.split_once(part)?.1))).is_some()
}

/// Why a service cannot declare a path.
pub fn objection(conf: &Conf, service: &ServiceName, path: &str) -> Option<Sentence> {
    if !is_plain(path) || path.contains(|letter: char| letter.is_control() || "*?".contains(letter)) {
        return Some(sentence!("{path} is not the full path of a file or folder", path));
    }
    let reserved = OF_NODE.split(' ').find(|own| overlap(path, own));
    if path.rfind('/') == Some(0) || reserved.is_some() {
        return Some(sentence!(
            "{path} cannot be synchronized, because it is a top-level path or contains system files that are \
                 specific to each node",
            path
        ));
    }
    conf.services.iter().find_map(|other| {
        let name = other.name.bare();
        let is_storage =
            |thing: FootprintItem| matches!(thing, FootprintItem::MountPoint { path: own, .. } if overlap(path, &own));
        if start_order(other).into_iter().flat_map(things).any(is_storage) {
            return Some(sentence!("{path} overlaps with a file system that the service {name} mounts", path, name));
        }
        let is_taken = other.name != *service && other.files.paths.iter().any(|own| overlap(path, own));
        is_taken.then(|| {
            sentence!("{path} overlaps with a path that is already synchronized for the service {name}", path, name)
        })
    })
}

impl FileSet {
    pub fn read(paths: &str, except: &str) -> Self {
        Self { paths: read_paths(paths), except: read_paths(except) }
    }

    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    pub fn covers(&self, path: &str) -> bool {
        let Some(root) = self.paths.iter().find(|root| is_within(path, root)) else { return false };
        let excepts = |pattern: &String| match pattern.contains('/') {
            true => matches(pattern, path) || matches(&format!("{pattern}/*"), path),
            false => path[root.len()..].split('/').skip(1).any(|name| matches(pattern, name)),
        };
        !self.except.iter().any(excepts)
    }

    /// Why a service cannot declare these paths.
    pub fn objection(&self, conf: &Conf, service: &ServiceName) -> Option<Sentence> {
        if self.paths.len() + self.except.len() > PATHS_MAX {
            return Some(sentence!("a service can have at most {count} synchronized paths", count = PATHS_MAX));
        }
        if !self.is_empty() && conf.service(service).is_some_and(|own| own.copies || own.database.is_some()) {
            return Some(sentence!(
                "{name} runs on several nodes, so its files cannot be synchronized",
                name = service.bare()
            ));
        }
        let is_outside = |path: &&String| path.contains('/') && !self.paths.iter().any(|root| is_within(path, root));
        let stray = self.except.iter().find(is_outside).filter(|_| !self.is_empty());
        let stray =
            stray.map(|path| sentence!("the excluded path {path} is not inside any of the synchronized paths", path));
        self.paths.iter().find_map(|path| objection(conf, service, path)).or(stray)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_are_paths_or_names() {
        let set = FileSet::read("“/etc/a/”，/etc/b\r\n", "*.db a /etc/a/own*");
        let paths = ["/etc/a", "/etc/b/c", "/etc/ab", "/etc/b/x.db", "/etc/a/own2/x", "/etc/b/own"];
        assert_eq!(paths.map(|path| set.covers(path)), [true, true, false, false, false, true]);
    }

    #[test]
    fn paths_of_the_node_and_of_other_services_are_refused() {
        for (paths, words) in [
            ("/etc/nginx /etc/default/nginx /etc/systemd/system/a.service", ""),
            ("/etc", "specific to each node"),
            ("/etc/systemd/system", "specific to each node"),
            ("/etc/ssh/ssh_host_rsa_key", "specific to each node"),
            ("/etc/nginx/../shadow", "not the full path"),
            ("/", "not the full path"),
            ("nginx", "not the full path"),
            ("/srv/b/conf", "the service b mounts"),
            ("/etc/b/x", "synchronized for the service b"),
        ] {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='n' nodeid='1'/></clusternodes>\
                 <rm><service name='a' files='{paths}'/><service name='b' files='/etc/b'>\
                 <fs name='b' device='/dev/b' mountpoint='/srv/b'/></service></rm></cluster>"
            );
            let found = crate::conf::load(&text).findings.into_iter().find(|it| it.rule == "files-invalid");
            assert!(found.is_none() == words.is_empty() && format!("{found:?}").contains(words), "{paths}: {found:?}");
        }
    }
}
