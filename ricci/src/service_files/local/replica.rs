//! The files of one service on this node, with their versions. Every method blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use management::wire::service_files::{FileHistory, FileVersion};
use model::conf::services::service_files::FileSet;
use model::ids::{NodeName, Time};
use model::sentence;
use node::service_files::change::{FileChange, STATE};
use node::service_files::store::{CONTENTS, Store, VERSIONS};
use node::service_files::version::{ANCESTORS_MAX, Digest, FileEntry, Tree, Version, changed, copy_entries};
use node::service_files::{Result, random};
use serde::{Deserialize, Serialize};

use super::fallback::Fallback;
use super::normalize::NodeNames;
use super::rules::{self, DifferenceKind, Plan};
use super::scan::{Scanner, meaning_of};
use super::served::ServedVersion;

/// So many versions are kept, and as many states that were replaced.
const KEPT: usize = 10;
const CHANGED_LISTED: usize = 100;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) current: Option<Arc<Version>>,
    /// The files of this node when it got that version. Those that name a node differ from it.
    pub(super) own: Arc<Tree>,
    /// Newest first.
    pub(super) kept: Vec<FileVersion>,
    /// The last completed change.
    pub(super) change: u64,
    /// What this node has left open as a standby. Becoming the owner does not settle it.
    pub(super) open: Option<UnappliedVersion>,
    /// Newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) served: Vec<ServedVersion>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) fallback: Option<Fallback>,
}

/// A version that a standby has not taken, or not all of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnappliedVersion {
    pub id: String,
    /// Of the node that has offered it.
    pub names: BTreeSet<String>,
    /// The standby had edits of its own.
    pub has_conflict: bool,
}

#[derive(Debug)]
pub struct Replica {
    pub(super) store: Store,
    pub(super) node: NodeName,
    pub(super) scanner: Scanner,
    pub(super) state: State,
    /// Those of the last plan, which files that name a node need again at every look.
    likenesses: BTreeMap<String, ([Option<FileEntry>; 2], DifferenceKind)>,
    names: NodeNames,
}

/// A version that is about to be taken.
#[derive(Debug, Clone)]
pub struct IncomingVersion {
    pub version: Arc<Version>,
    /// That of the version, with this node's attributes where the version has no record of them.
    pub tree: Arc<Tree>,
    pub plan: Plan,
    files: FileSet,
    pub(super) disk: Arc<Tree>,
}

impl Replica {
    pub fn open(store: Store, node: NodeName) -> Result<Self> {
        let state = store.load(STATE)?.unwrap_or_default();
        let scanner = Scanner::below(&store.root);
        Ok(Self { store, node, scanner, state, likenesses: BTreeMap::new(), names: NodeNames::default() })
    }

    pub fn current(&self) -> Option<Arc<Version>> {
        self.state.current.clone()
    }

    pub fn history(&self) -> FileHistory {
        FileHistory {
            current: self.current().map(|version| version.about.id.clone()),
            versions: self.state.kept.clone(),
        }
    }

    pub fn version(&self, id: &str) -> Result<Version> {
        let kept = self.state.kept.iter().find(|kept| kept.id == id);
        let found = kept.map(|kept| self.store.load(&format!("{VERSIONS}/{}", kept.id))).transpose()?.flatten();
        found.ok_or_else(|| sentence!("there is no version {id} of the files", id))
    }

    pub fn scan(&mut self, files: &FileSet) -> Result<Arc<Tree>> {
        let disk = self.scanner.scan(files)?;
        // From now on, their comparison is that of two pointers.
        if self.state.own == disk {
            self.state.own = Arc::clone(&disk);
        }
        Ok(disk)
    }

    /// The paths that were edited since the current version. `None`: no new version is due.
    pub fn edits(&self, files: &FileSet, disk: &Arc<Tree>) -> Option<Vec<String>> {
        let has_attributes = |current: &Version| {
            disk.iter().all(|(path, entry)| entry.attributes.is_empty() || !current.has_unknown_attributes(path))
        };
        let is_same = self.current().is_some_and(|current| current.files == *files && has_attributes(&current))
            && self.state.own == *disk;
        (!is_same).then(|| changed(&self.state.own, disk))
    }

    /// The files of this node when it got its version.
    pub fn recorded(&self) -> Arc<Tree> {
        Arc::clone(&self.state.own)
    }

    /// A scan without the edits of these paths. Folders stay, because other edits can be in them.
    pub fn without(&self, mut disk: Arc<Tree>, mut paths: Vec<String>) -> Arc<Tree> {
        paths.retain(|path| !disk.get(path).is_some_and(FileEntry::is_folder));
        if !paths.is_empty() {
            copy_entries(&self.state.own, Arc::make_mut(&mut disk), &paths);
        }
        disk
    }

    pub fn vanished(&self, files: &FileSet, disk: &Tree) -> Option<String> {
        rules::vanished(files, &self.state.own, disk).cloned()
    }

    fn save_contents<'a>(&self, entries: impl Iterator<Item = (&'a String, &'a FileEntry)>) -> Result<()> {
        let files = entries.filter_map(|(path, entry)| Some((path, entry.digest()?)));
        let new = files.filter(|(_, digest)| self.store.content(digest).is_err());
        self.store.add(&new.map(|(path, digest)| self.scanner.read(path, digest)).collect::<Result<Vec<_>>>()?)
    }

    fn about(&self, number: u32, mut changed: Vec<String>, at: Time) -> FileVersion {
        let id = format!("{number}-{:08x}", random() & 0xffff_ffff);
        let changed_count = changed.len();
        changed.truncate(CHANGED_LISTED);
        FileVersion { id, node: self.node.clone(), at, changed, changed_count, was_replaced: false }
    }

    /// Saves a version, and returns a state that lists it.
    pub(super) fn with(&self, version: &Version) -> Result<State> {
        let mut state = self.state.clone();
        let mut counts = [0, 0];
        self.store.save(&format!("{VERSIONS}/{}", version.id()), version)?;
        state.kept.retain(|kept| kept.id != version.id());
        let needed = [self.state.current.as_ref().map(|it| &it.about.id), self.state.open.as_ref().map(|it| &it.id)];
        state.served = self.state.served_or_current();
        state.kept.insert(0, version.about.clone());
        state.kept.retain(|kept| {
            counts[usize::from(kept.was_replaced)] += 1;
            counts[usize::from(kept.was_replaced)] <= KEPT
                || needed.contains(&Some(&kept.id))
                || self.state.is_needed_for_fallback(&kept.id)
        });
        Ok(state)
    }

    pub(super) fn save(&mut self, state: State) -> Result<()> {
        self.store.save(STATE, &state)?;
        self.state = state;
        Ok(())
    }

    pub fn unsettled(&self) -> Option<UnappliedVersion> {
        self.state.open.clone()
    }

    /// Keeps the version, because the node that has offered it may never return.
    pub fn leave_unsettled(&mut self, version: &Version, names: BTreeSet<String>, has_conflict: bool) -> Result<()> {
        let open = Some(UnappliedVersion { id: version.id().to_owned(), names, has_conflict });
        if self.state.open == open { Ok(()) } else { self.save(State { open, ..self.with(version)? }) }
    }

    pub fn settle(&mut self) -> Result<()> {
        if self.state.open.is_none() { Ok(()) } else { self.save(State { open: None, ..self.state.clone() }) }
    }

    fn edited_from(&self, disk: &Tree) -> BTreeMap<String, Vec<Digest>> {
        let (own, Some(current)) = (&self.state.own, &self.state.current) else { return BTreeMap::new() };
        let mut all = current.edited_from.clone();
        all.retain(|path, _| disk.contains_key(path) && own.get(path) == current.tree.get(path));
        for path in changed(own, disk) {
            if let Some(digest) = own.get(&path).and_then(FileEntry::digest) {
                let earlier = all.entry(path).or_default();
                earlier.insert(0, digest.clone());
                earlier.truncate(KEPT);
            }
        }
        all
    }

    /// Those of the next version. Attributes are known from the moment at which this node has seen some.
    fn unknown_attributes(&self, disk: &Tree) -> BTreeSet<String> {
        let Some(current) = &self.state.current else { return BTreeSet::new() };
        let has_none = |tree: &Tree, path: &str| tree.get(path).is_none_or(|entry| entry.attributes.is_empty());
        let is_unknown = |path: &&String| {
            current.has_unknown_attributes(path) && has_none(disk, path) && has_none(&self.state.own, path)
        };
        disk.keys().filter(is_unknown).cloned().collect()
    }

    /// Deletes what neither a kept version nor `offered` needs. Nothing is deleted if a version cannot be read.
    pub fn prune(&self, offered: Option<&Version>) {
        let digests = |version: &Version| -> Vec<String> {
            version.tree.values().filter_map(FileEntry::digest).map(|digest| digest.0.clone()).collect()
        };
        let mut needed: BTreeSet<String> = offered.into_iter().flat_map(digests).collect();
        for kept in &self.state.kept {
            let Ok(version) = self.version(&kept.id) else { return };
            needed.extend(digests(&version));
        }
        self.store.retain(VERSIONS, &self.state.kept.iter().map(|kept| kept.id.clone()).collect());
        self.store.retain(CONTENTS, &needed);
    }

    /// Makes a version of a scan. It also succeeds `others`, so that their nodes take it.
    pub fn record(
        &mut self,
        files: &FileSet,
        disk: Arc<Tree>,
        others: &[Arc<Version>],
        at: Time,
    ) -> Result<Arc<Version>> {
        self.save_contents(disk.iter())?;
        self.confirm_fallback()?;
        let unknown_attributes = self.unknown_attributes(&disk);
        let is_enough = |current: &Arc<Version>| {
            let has_lost_attributes =
                |path: &String| current.has_unknown_attributes(path) && !unknown_attributes.contains(path);
            current.files == *files
                && current.tree == disk
                && !disk.keys().any(has_lost_attributes)
                && others.iter().all(|other| current.includes(other))
        };
        if let Some(current) = self.current().filter(is_enough) {
            return self.save(State { own: disk, ..self.state.clone() }).map(|()| current);
        }
        let parents: Vec<&Arc<Version>> = self.state.current.iter().chain(others).collect();
        let mut seen = BTreeSet::new();
        let all =
            parents.iter().map(|parent| &parent.about.id).chain(parents.iter().flat_map(|parent| &parent.ancestors));
        let ancestors = all.filter(|id| seen.insert(*id)).take(ANCESTORS_MAX).cloned().collect();
        let number = parents.iter().map(|parent| parent.number()).max().unwrap_or_default().saturating_add(1);
        let mut edited: BTreeSet<String> = changed(&self.state.own, &disk).into_iter().collect();
        edited.extend(others.iter().flat_map(|other| changed(&other.tree, &disk)));
        let about = self.about(number, edited.into_iter().collect(), at);
        let version = Arc::new(Version {
            about,
            ancestors,
            files: files.clone(),
            tree: Arc::clone(&disk),
            edited_from: self.edited_from(&disk),
            unknown_attributes: Some(unknown_attributes),
        });
        self.save(State { current: Some(Arc::clone(&version)), own: disk, ..self.with(&version)? })?;
        self.prune(None);
        Ok(version)
    }

    /// The places in the tree of a version whose contents must be fetched.
    pub fn missing(&self, version: &Version) -> Vec<usize> {
        let lacks = |entry: &FileEntry| entry.digest().is_some_and(|digest| self.store.content(digest).is_err());
        version.tree.values().enumerate().filter(|(_, entry)| lacks(entry)).map(|(place, _)| place).collect()
    }

    /// The store must have the contents of the version. `forced`: an administrator has chosen it, and has these paths
    /// copied even if they name a node.
    pub fn plan(
        &mut self,
        files: &FileSet,
        version: Arc<Version>,
        names: &NodeNames,
        forced: Option<&FileSet>,
    ) -> Result<IncomingVersion> {
        let disk = self.scan(files)?;
        let mut known = std::mem::take(&mut self.likenesses);
        if std::mem::replace(&mut self.names, names.clone()) != *names {
            known.clear();
        }
        let likeness = |path: &str, other: Option<&FileEntry>| {
            let pair = [disk.get(path).cloned(), other.cloned()];
            let likeness = match known.remove(path).filter(|(compared, _)| *compared == pair) {
                Some((_, likeness)) => likeness,
                None => {
                    let their = meaning_of(path, other, names, |digest| self.store.content(digest))?;
                    rules::compare((disk.get(path), self.scanner.meaning(path, names)?), (other, their))
                }
            };
            self.likenesses.insert(path.to_owned(), (pair, likeness));
            // Both nodes had this very file with its names, as a list of back ends, and the owner has edited it.
            let own = disk.get(path).and_then(FileEntry::digest);
            let was_equal = version.edited_from.get(path).zip(own).is_some_and(|(earlier, own)| earlier.contains(own));
            Result::Ok(match likeness {
                DifferenceKind::OfNode { .. } if forced.is_some_and(|also| also.covers(path)) => {
                    DifferenceKind::Settings
                }
                // A mere change of the name can be a new back end, or the correction of a cloned node.
                DifferenceKind::OfNode { differs: false } if was_equal => DifferenceKind::OfNode { differs: true },
                DifferenceKind::OfNode { .. }
                    if was_equal && self.scanner.meaning(path, names)?.node_lines.is_some() =>
                {
                    DifferenceKind::Settings
                }
                _ => likeness,
            })
        };
        let tree = version.tree_for(&disk);
        let base = self.state.current.as_deref().filter(|_| forced.is_none());
        let base = base.map(|base| rules::with_shared_attributes(base, &disk, &tree));
        let offered = Version { tree: Arc::clone(&tree), ..Version::clone(&version) };
        let mut plan = rules::plan(&disk, base.as_ref(), &offered, likeness)?;
        // An earlier version can have paths that are no longer declared.
        plan.take.retain(|path| files.covers(path));
        Ok(IncomingVersion { version, tree, plan, files: files.clone(), disk })
    }

    /// Keeps the node's files as they are, unless an ancestor of the new version has all that it replaces.
    fn keep_replaced(&mut self, taking: &IncomingVersion, at: Time) -> Result<()> {
        let IncomingVersion { version, plan, disk, .. } = taking;
        let has_all = |kept: &Version| plan.take.iter().all(|path| kept.tree.get(path) == disk.get(path));
        if self.current().is_some_and(|current| version.includes(&current) && has_all(&current)) {
            return self.save_contents(plan.take.iter().filter_map(|path| disk.get_key_value(path)));
        }
        self.keep_as_replaced(taking, at).map(drop)
    }

    /// Returns the ID of a version that has the node's files as they are.
    pub(super) fn keep_as_replaced(
        &mut self,
        IncomingVersion { plan, files, disk, .. }: &IncomingVersion,
        at: Time,
    ) -> Result<String> {
        self.save_contents(disk.iter())?;
        let last = self.state.kept.iter().find(|kept| kept.was_replaced);
        if let Some(last) = last.filter(|last| self.version(&last.id).is_ok_and(|kept| kept.tree == *disk)) {
            return Ok(last.id.clone());
        }
        let number = self.current().map_or(0, |current| current.number());
        let about = FileVersion { was_replaced: true, ..self.about(number, plan.take.clone(), at) };
        let id = about.id.clone();
        self.save(self.with(&Version {
            about,
            ancestors: Vec::new(),
            files: files.clone(),
            tree: Arc::clone(disk),
            edited_from: BTreeMap::new(),
            unknown_attributes: Some(BTreeSet::new()),
        })?)?;
        Ok(id)
    }

    /// Writes the files. `complete` or `Store::undo` must follow, and after an error only the latter.
    pub fn apply(&mut self, taking: &IncomingVersion, at: Time, may_go_on: &dyn Fn() -> bool) -> Result<FileChange> {
        self.keep_replaced(taking, at)?;
        let both = |path: &String| (path.clone(), [&taking.disk, &taking.tree].map(|tree| tree.get(path).cloned()));
        let change = FileChange { id: random(), paths: taking.plan.take.iter().map(both).collect() };
        self.store.apply(&change, may_go_on).map(|()| change)
    }

    /// Makes the written files last. With `taking`, its version becomes the current one; otherwise they count as edits.
    pub fn complete(
        &mut self,
        taking: Option<&IncomingVersion>,
        change: &FileChange,
        may_go_on: &dyn Fn() -> bool,
    ) -> Result<()> {
        let mut state = self.state.clone();
        if let Some(IncomingVersion { version, disk, .. }) = taking {
            let mut own = Tree::clone(disk);
            own.retain(|path, _| !change.paths.contains_key(path));
            own.extend(change.paths.iter().filter_map(|(path, [_, after])| Some((path.clone(), after.clone()?))));
            state = State { current: Some(Arc::clone(version)), own: Arc::new(own), ..self.with(version)? };
        }
        state.change = change.id;
        self.store.complete(change, &state, may_go_on)?;
        self.state = state;
        Ok(())
    }

    /// Makes the paths equal to a version from an archive, whatever they contain. The store must have its contents.
    /// The node then has no current version, as if the paths were newly declared.
    pub fn install(&mut self, version: Arc<Version>, at: Time) -> Result<FileChange> {
        let files = version.files.clone();
        let disk = self.scan(&files)?;
        let tree = version.tree_for(&disk);
        let plan = Plan { take: changed(&disk, &tree), ..Plan::default() };
        self.state = State { kept: std::mem::take(&mut self.state.kept), ..State::default() };
        let change = if plan.take.is_empty() {
            FileChange { id: random(), paths: BTreeMap::new() }
        } else {
            self.apply(&IncomingVersion { version, tree, plan, files, disk }, at, &|| true)?
        };
        self.save(State { change: change.id, ..self.state.clone() })?;
        self.store.forget_intent().map(|()| change)
    }

    /// Takes a version that changes no file.
    pub fn adopt(&mut self, IncomingVersion { version, disk, .. }: &IncomingVersion) -> Result<()> {
        // An earlier release has stored the same version without its attributes.
        let is_same = |current: Arc<Version>| {
            current.id() == version.id()
                && (current.unknown_attributes.is_some() || version.unknown_attributes.is_none())
        };
        if self.current().is_some_and(is_same) && self.state.own == *disk {
            return Ok(());
        }
        self.save(State { current: Some(Arc::clone(version)), own: Arc::clone(disk), ..self.with(version)? })
    }
}
