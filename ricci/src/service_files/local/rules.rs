//! The one comparison of two nodes' files, and what a standby does with the version of its owner. Pure.

use model::conf::services::service_files::{FileSet, is_within};
use node::service_files::version::{Content, FileEntry, Tree, Version, changed, with_attributes_of};

use super::normalize::ContentSummary;

/// How two unequal states of a path relate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DifferenceKind {
    /// Only comments and spaces differ.
    Comments,
    /// Rights, folders, keys, certificates or compiled data differ. Nodes that were installed alike have that.
    Details,
    Settings,
    /// A copy would change a line that names a node. `differs`: other settings differ too.
    OfNode {
        differs: bool,
    },
    /// It is marked as different on purpose.
    Marked,
}

/// A path on one node.
pub type PathState<'a> = (Option<&'a FileEntry>, ContentSummary);

pub fn compare((one, own): PathState<'_>, (other, their): PathState<'_>) -> DifferenceKind {
    let rights = |entry: &FileEntry| {
        (entry.digest().is_some(), entry.mode, entry.user.clone(), entry.group.clone(), entry.attributes.clone())
    };
    let differs = own.settings != their.settings;
    if own.is_marked || their.is_marked {
        DifferenceKind::Marked
    } else if own.node_lines != their.node_lines {
        DifferenceKind::OfNode { differs }
    } else if differs {
        DifferenceKind::Settings
    } else if own.has_generated || their.has_generated || one.map(rights) != other.map(rights) {
        DifferenceKind::Details
    } else {
        DifferenceKind::Comments
    }
}

/// Why a standby does not take a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    /// It has edits that are in no version.
    Edited,
    /// The owner has missed the standby's version.
    Newer,
    /// Each has changes that the other has missed.
    Forked,
}

/// What taking a version means for the files of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// To write or delete.
    pub take: Vec<String>,
    /// They have other settings, but stay because they name a node.
    pub held: Vec<String>,
    /// An edit would be lost. Only an administrator can then have the version taken.
    pub conflict: Option<Conflict>,
}

impl Plan {
    /// Whether a standby may take the version unasked. A part of it can break the server, as when a site is renamed and
    /// only its new file names a node. The node also keeps its former version then, so that its own later edits cannot
    /// replace a file that it has never had.
    pub fn is_whole(&self) -> bool {
        self.conflict.is_none() && self.held.is_empty()
    }
}

/// The version that a node has, with those attributes of its disk that the version has no record of. They are no edit,
/// unless the offered tree would replace them with others.
pub fn with_shared_attributes(base: &Version, disk: &Tree, offered: &Tree) -> Version {
    let is_kept = |path: &str| {
        disk.get(path).zip(offered.get(path)).is_none_or(|(own, their)| own.attributes == their.attributes)
    };
    let is_shared = |path: &str| base.has_unknown_attributes(path) && disk.contains_key(path) && is_kept(path);
    Version { tree: with_attributes_of(disk, &base.tree, is_shared), ..base.clone() }
}

/// `base`: the version that the node has. `likeness` compares a path on its disk with an entry of a version.
pub fn plan<E>(
    disk: &Tree,
    base: Option<&Version>,
    offered: &Version,
    mut likeness: impl FnMut(&str, Option<&FileEntry>) -> Result<DifferenceKind, E>,
) -> Result<Plan, E> {
    let mut plan = Plan::default();
    let mut is_edited = false;
    let mut has_news = false;
    for path in changed(disk, &offered.tree).into_iter().filter(|path| offered.files.covers(path)) {
        let own = disk.get(&path);
        let their = offered.tree.get(&path);
        // A path that is newly declared has no earlier state from which an edit could be told.
        let before = base.filter(|base| base.files.covers(&path)).map_or(own, |base| base.tree.get(&path));
        // A deleted folder stays while it has files that are not copied.
        if own.is_some_and(FileEntry::is_folder) && their.is_none() && before.is_none() {
            continue;
        }
        match likeness(&path, their)? {
            DifferenceKind::OfNode { differs: true } => plan.held.push(path),
            DifferenceKind::OfNode { differs: false } | DifferenceKind::Marked => {}
            DifferenceKind::Comments if own != before => {}
            DifferenceKind::Comments | DifferenceKind::Details | DifferenceKind::Settings => {
                is_edited |= own != before && likeness(&path, before)? != DifferenceKind::Comments;
                has_news |= their != before;
                plan.take.push(path);
            }
        }
    }
    plan.conflict = match base.filter(|base| !offered.includes(base)) {
        _ if plan.take.is_empty() && plan.held.is_empty() => None,
        Some(base) if base.includes(offered) => Some(Conflict::Newer),
        _ if plan.take.is_empty() => None,
        Some(_) => Some(Conflict::Forked),
        None => is_edited.then_some(if has_news { Conflict::Forked } else { Conflict::Edited }),
    };
    Ok(plan)
}

/// A declared path that has lost all its contents. That is more often an accident than an edit, except for the
/// drop-ins of a unit.
pub fn vanished<'a>(files: &'a FileSet, before: &Tree, now: &Tree) -> Option<&'a String> {
    let has_contents = |tree: &Tree, root: &str| {
        let is_filled = |entry: &FileEntry| !matches!(entry.content, Content::Folder | Content::File { bytes: 0, .. });
        tree.iter().any(|(path, entry)| is_within(path, root) && is_filled(entry) && files.covers(path))
    };
    let mut roots = files.paths.iter().filter(|root| !(root.starts_with("/etc/systemd/") && root.ends_with(".d")));
    roots.find(|root| has_contents(before, root) && !has_contents(now, root))
}
