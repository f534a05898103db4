//! A version: the state of all files of a service, and the versions from which it descends. Clocks decide nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::sync::Arc;

use base64::Engine as _;
use management::wire::service_files::FileVersion;
use model::conf::services::service_files::{FileSet, is_plain, matches};
use model::sentence;
use model::sentence::Sentence;
use serde::{Deserialize, Serialize};

use super::attributes::FileAttributes;

pub const FILES_MAX: usize = 5000;
pub const BYTES_MAX: u64 = 16 << 20;
/// A node that has missed more versions needs an administrator.
pub const ANCESTORS_MAX: usize = 2000;

/// The name of a file while it is written.
pub(super) const STAGED: &str = ".cluster-staged";
/// What editors, administrators, packages and the cluster leave beside the settings.
const LEFTOVERS: &str = "*~ #*# .#* *.swp *.swo *.dpkg-* *.ucf-* *.rpmnew \
    *.rpmsave *.pid .*.lock .git __pycache__ .ansible_tmp* zz-rgmanager* .zz-rgmanager*";
const SET_ASIDE: [&str; 5] = [".bak", ".old", ".orig", ".save", ".disabled"];
/// certbot adds a file to each at every attempt, thousands in all, and never reads them.
const OF_CERTBOT: [&str; 2] = ["/etc/letsencrypt/csr", "/etc/letsencrypt/keys"];

/// SHA-256, fit for a file name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Digest(pub String);

impl Digest {
    pub fn of(bytes: &[u8]) -> Self {
        let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, bytes);
        Self(base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(digest))
    }
}

impl std::fmt::Debug for Digest {
    /// The hash of a short file reveals its password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Digest")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    Folder,
    File { digest: Digest, bytes: u64 },
    Link(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    pub content: Content,
    pub mode: u32,
    /// By name, because nodes can have different numbers.
    pub user: String,
    pub group: String,
    #[serde(default, skip_serializing_if = "FileAttributes::is_empty")]
    pub attributes: FileAttributes,
}

impl FileEntry {
    pub fn digest(&self) -> Option<&Digest> {
        if let Content::File { digest, .. } = &self.content { Some(digest) } else { None }
    }

    pub fn bytes(&self) -> u64 {
        if let Content::File { bytes, .. } = self.content { bytes } else { 0 }
    }

    pub fn is_folder(&self) -> bool {
        self.content == Content::Folder
    }
}

/// By full path. A folder precedes what it contains.
pub type Tree = BTreeMap<String, FileEntry>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub about: FileVersion,
    /// IDs, newest first.
    pub ancestors: Vec<String>,
    pub files: FileSet,
    pub tree: Arc<Tree>,
    /// The last contents from which each file was edited. Those of a node's own variant of the file are not among them.
    pub edited_from: BTreeMap<String, Vec<Digest>>,
    /// The paths that have had no attributes since a release that did not record them. That release may have dropped
    /// them, so each node keeps its own. `None`: all paths, because such a release has made or stored this version.
    #[serde(default)]
    pub unknown_attributes: Option<BTreeSet<String>>,
}

pub fn is_leftover(folder: &str, name: &str) -> bool {
    // nginx reads every file in sites-enabled.
    let is_set_aside = !folder.ends_with("-enabled") && SET_ASIDE.iter().any(|ending| name.ends_with(ending));
    let is_of_certbot = OF_CERTBOT.contains(&folder) && name.ends_with("-certbot.pem");
    name == STAGED || is_set_aside || is_of_certbot || LEFTOVERS.split(' ').any(|pattern| matches(pattern, name))
}

pub fn too_large() -> Sentence {
    sentence!(
        "the paths to synchronize contain more than {count} files or {size} MiB; use a replicated folder for \
             application data",
        count = FILES_MAX,
        size = BYTES_MAX >> 20
    )
}

/// The paths whose entries differ, in order.
pub fn changed(one: &Tree, other: &Tree) -> Vec<String> {
    let mut found = Vec::new();
    let mut others = other.iter().peekable();
    for (path, entry) in one {
        while let Some((earlier, _)) = others.next_if(|(next, _)| *next < path) {
            found.push(earlier.clone());
        }
        if others.next_if(|(next, _)| *next == path).is_none_or(|(_, same)| same != entry) {
            found.push(path.clone());
        }
    }
    found.extend(others.map(|(path, _)| path.clone()));
    found
}

/// Makes these paths of a tree as in another.
pub fn copy_entries(from: &Tree, to: &mut Tree, paths: &[String]) {
    for path in paths {
        to.remove(path);
        to.extend(from.get(path).map(|entry| (path.clone(), entry.clone())));
    }
}

/// A tree in which the paths with unknown attributes have those on a disk. A new path has what it would inherit.
pub fn with_attributes_of(disk: &Tree, tree: &Arc<Tree>, is_unknown: impl Fn(&str) -> bool) -> Arc<Tree> {
    let mut filled = Arc::clone(tree);
    for (path, entry) in tree.iter().filter(|(path, _)| is_unknown(path)) {
        let attributes = match (&entry.content, disk.get(path)) {
            (Content::Link(_), _) => continue,
            (content, Some(own)) if discriminant(content) == discriminant(&own.content) => {
                // The kernel clears capabilities when contents change, so that no other user gains them.
                let is_of_root = entry.user == "root" && entry.mode & 0o022 == 0;
                let keeps = is_of_root || *content == own.content;
                let capabilities = own.attributes.capabilities.clone().filter(|_| keeps);
                FileAttributes { capabilities, ..own.attributes.clone() }
            }
            _ => {
                let folder = path.rsplit_once('/').and_then(|(folder, _)| filled.get(folder));
                folder.map(|folder| folder.attributes.inherited(entry.is_folder())).unwrap_or_default()
            }
        };
        if attributes != entry.attributes {
            Arc::make_mut(&mut filled).insert(path.clone(), FileEntry { attributes, ..entry.clone() });
        }
    }
    filled
}

pub fn number_of(id: &str) -> u32 {
    id.split('-').next().and_then(|number| number.parse().ok()).unwrap_or_default()
}

impl Version {
    pub fn id(&self) -> &str {
        &self.about.id
    }

    pub fn number(&self) -> u32 {
        number_of(self.id())
    }

    pub fn has_unknown_attributes(&self, path: &str) -> bool {
        self.unknown_attributes.as_ref().map_or_else(|| self.tree.contains_key(path), |paths| paths.contains(path))
    }

    /// The files that a node with this disk has after it has taken the version.
    pub fn tree_for(&self, disk: &Tree) -> Arc<Tree> {
        with_attributes_of(disk, &self.tree, |path| self.has_unknown_attributes(path))
    }

    /// Whether it is that version, or a descendant of it.
    pub fn includes(&self, other: &Self) -> bool {
        self.id() == other.id() || self.ancestors.contains(&other.about.id)
    }

    /// Whether a version from another node stays within these paths and the limits.
    pub fn fits(&self, files: &FileSet) -> bool {
        let is_word = |word: &str| word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        let is_valid = |(path, entry): (&String, &FileEntry)| {
            is_plain(path) && files.covers(path) && entry.digest().is_none_or(|digest| is_word(&digest.0))
        };
        self.files == *files
            && is_word(self.id())
            && self.tree.len() <= 2 * FILES_MAX
            && self.tree.values().map(FileEntry::bytes).fold(0, u64::saturating_add) <= BYTES_MAX
            && self.tree.iter().all(is_valid)
    }
}
