//! The way back after a failed start: a node keeps the versions that have served, and puts one of them in place of files
//! with which no server has run. It keeps the replaced files as a version, and as plain copies. Every method blocks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use model::conf::services::service_files::FileSet;
use model::ids::Time;
use node::service_files::change::FileChange;
use node::service_files::version::{Tree, Version, changed};
use node::service_files::{Result, random};
use serde::{Deserialize, Serialize};

use super::normalize::NodeNames;
use super::replica::{IncomingVersion, Replica, State};
use super::served::{self, ServedVersion, Usage};

/// In the folder of the store.
const SET_ASIDE: &str = "set-aside";

/// An earlier version has replaced files of this node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Fallback {
    /// The ID of the earlier version.
    pub used: String,
    /// The ID of the version that has the replaced files.
    pub replaced: String,
    /// Until then, the replaced files return if the start fails.
    pub has_served: bool,
    change: FileChange,
}

impl Fallback {
    /// All paths that the earlier version has replaced.
    pub fn paths(&self) -> Vec<String> {
        self.change.paths.keys().cloned().collect()
    }

    /// The paths that nobody has edited since.
    pub fn reverted(&self, disk: &Tree) -> Vec<String> {
        let paths = self.change.paths.iter().filter(|(path, [_, after])| disk.get(*path) == after.as_ref());
        paths.map(|(path, _)| path.clone()).collect()
    }
}

/// The versions that have served and differ from the files of this node, newest first.
#[derive(Debug, Default)]
pub struct FallbackOptions {
    pub versions: Vec<IncomingVersion>,
    /// What is known about the present files.
    pub usage: Option<Usage>,
}

impl State {
    /// Without a record, as after an upgrade or a new declaration, the current version is the best guess.
    pub(super) fn served_or_current(&self) -> Vec<ServedVersion> {
        if !self.served.is_empty() {
            return self.served.clone();
        }
        Vec::from_iter(self.current.as_ref().map(|it| ServedVersion { id: it.id().to_owned(), usage: Usage::Running }))
    }

    /// The versions that must stay, however old they are.
    pub(super) fn is_needed_for_fallback(&self, id: &str) -> bool {
        self.served.iter().any(|it| it.id == id) || self.fallback.as_ref().is_some_and(|it| it.replaced == id)
    }
}

impl Replica {
    pub fn served(&self) -> Vec<ServedVersion> {
        self.state.served.clone()
    }

    pub fn usage_of_current(&self) -> Option<Usage> {
        let current = self.current()?;
        self.state.served.iter().find(|it| it.id == current.id()).map(|it| it.usage)
    }

    /// When this node's files were last changed. `None` unless they are those of the current version.
    pub fn unchanged_since(&mut self, files: &FileSet) -> Result<Option<SystemTime>> {
        let disk = self.scan(files)?;
        let current = self.current().filter(|_| self.edits(files, &disk).is_none());
        Ok(current.and_then(|current| self.scanner.last_change(&current.about.changed)))
    }

    /// Those of another node's served versions that this node should keep, and does not have.
    pub fn lacking(&self, offered: &[ServedVersion]) -> Vec<String> {
        let all = served::merge(&self.state.served, &self.ancestors_among(offered));
        all.into_iter().map(|version| version.id).filter(|id| !self.keeps(id)).collect()
    }

    /// The store must have the contents of the version.
    pub fn keep_served(&mut self, version: &Version, usage: Usage) -> Result<()> {
        let mut state = self.with(version)?;
        state.served = served::merge(&self.state.served, &[ServedVersion { id: version.id().to_owned(), usage }]);
        self.save(state)
    }

    /// Ignores versions that this node does not keep, or that its current one does not descend from.
    pub fn note_served(&mut self, versions: &[ServedVersion]) -> Result<()> {
        let mut versions = self.ancestors_among(versions);
        versions.retain(|version| self.keeps(&version.id));
        let served = served::merge(&self.state.served, &versions);
        if served == self.state.served { Ok(()) } else { self.save(State { served, ..self.state.clone() }) }
    }

    fn keeps(&self, id: &str) -> bool {
        self.state.kept.iter().any(|kept| kept.id == id)
    }

    fn ancestors_among(&self, versions: &[ServedVersion]) -> Vec<ServedVersion> {
        let Some(current) = self.current() else { return Vec::new() };
        versions.iter().filter(|it| it.id == current.id() || current.ancestors.contains(&it.id)).cloned().collect()
    }

    pub fn fallback_options(&mut self, files: &FileSet, names: &NodeNames) -> Result<FallbackOptions> {
        let mut options = FallbackOptions::default();
        for ServedVersion { id, usage } in self.state.served_or_current() {
            let version = Arc::new(self.version(&id)?);
            // The node's own name is right in the files that it had itself.
            let also = if version.about.node == self.node { files.clone() } else { FileSet::default() };
            let earlier = self.plan(files, version, names, Some(&also))?;
            if earlier.plan.take.is_empty() {
                options.usage = options.usage.max(Some(usage));
            } else {
                options.versions.push(earlier);
            }
        }
        Ok(options)
    }

    /// Writes the files. `complete_fallback` or `Store::undo` must follow, and after an error only the latter.
    pub fn fall_back(
        &mut self,
        earlier: &IncomingVersion,
        at: Time,
        may_go_on: &dyn Fn() -> bool,
    ) -> Result<(FileChange, Option<Fallback>)> {
        let replaced = self.keep_as_replaced(earlier, at)?;
        for path in &earlier.plan.take {
            let Some(digest) = earlier.disk.get(path).and_then(|entry| entry.digest()) else { continue };
            let copy = self.set_aside_folder(&replaced).join(path.trim_start_matches('/'));
            self.write_copy(&copy, &self.store.content(digest)?)?;
        }
        let change = self.apply(earlier, at, may_go_on)?;
        let used = earlier.version.id().to_owned();
        Ok((change.clone(), Some(Fallback { used, replaced, has_served: false, change })))
    }

    /// Puts the replaced files back, except those that were edited since. The same must follow as after `fall_back`.
    pub fn end_fallback(
        &mut self,
        files: &FileSet,
        may_go_on: &dyn Fn() -> bool,
    ) -> Result<(FileChange, Option<Fallback>)> {
        let disk = self.scan(files)?;
        let mut paths = BTreeMap::new();
        if let Some(fallback) = &self.state.fallback {
            for path in fallback.reverted(&disk) {
                let [before, after] = fallback.change.paths[&path].clone();
                paths.insert(path, [after, before]);
            }
        }
        let change = FileChange { id: random(), paths };
        self.store.apply(&change, may_go_on).map(|()| (change, None))
    }

    /// The written files count as edits. They become a version once the service has served with them.
    pub fn complete_fallback(
        &mut self,
        change: &FileChange,
        fallback: Option<Fallback>,
        may_go_on: &dyn Fn() -> bool,
    ) -> Result<()> {
        let state = State { fallback, change: change.id, ..self.state.clone() };
        self.store.complete(change, &state, may_go_on)?;
        self.state = state;
        Ok(())
    }

    pub fn fallback(&self) -> Option<Fallback> {
        self.state.fallback.clone()
    }

    /// Whether the version with the replaced files would undo an edit that was made after the fallback.
    pub fn is_edited_since(&self, fallback: &Fallback, disk: &Tree) -> Result<bool> {
        let reverted = fallback.reverted(disk);
        let replaced = self.version(&fallback.replaced)?;
        Ok(changed(&replaced.tree, disk).iter().any(|path| !reverted.contains(path)))
    }

    /// The service has served with the earlier version, so that version stays.
    pub fn confirm_fallback(&mut self) -> Result<()> {
        let Some(fallback) = self.fallback().filter(|fallback| !fallback.has_served) else { return Ok(()) };
        self.save(State { fallback: Some(Fallback { has_served: true, ..fallback }), ..self.state.clone() })
    }

    /// The plain copies stay.
    pub fn forget_fallback(&mut self) -> Result<()> {
        if self.state.fallback.is_none() { Ok(()) } else { self.save(State { fallback: None, ..self.state.clone() }) }
    }

    /// Has the files of a replaced version under their full paths. A node does not take a version that fails its
    /// checks, so these copies can be the only way to an edit.
    pub fn set_aside_folder(&self, id: &str) -> PathBuf {
        self.store.folder.join(SET_ASIDE).join(id)
    }

    fn write_copy(&self, file: &Path, bytes: &[u8]) -> Result<()> {
        let created = file.parent().map_or(Ok(()), |folder| machine::atomic_files::create_folder(folder, 0o700));
        let written = created.and_then(|()| machine::atomic_files::write_atomic(file, bytes, 0o600));
        written.map_err(|error| self.store.unwritable(error.source))
    }
}
