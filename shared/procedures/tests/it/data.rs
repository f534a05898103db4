//! The files of the service `shop`, in plain directories and in a replicated folder. It writes whenever it runs and the
//! world changes. These nodes carry out every step, also one that ricci would refuse, so only the procedures protect
//! the files.

use std::collections::{BTreeMap, BTreeSet};

use management::setup::folders::{BackingSpace, Contents, DataState, FolderData, FolderFacts, FolderStep, VolumePass};
use management::setup::storage::drbd::{Condition, Resource};
use management::wire::api::ProblemCode;
use model::ids::NodeName;

pub(crate) const DIRECTORY: &str = "/srv/shop";

/// The numbers of writes.
type Files = BTreeSet<usize>;

#[derive(Debug, Clone, Default)]
pub(crate) struct ServiceData {
    /// The nodes run the previous release.
    pub(crate) is_old: bool,
    /// `shop` runs on `n1` without the cluster.
    pub(crate) runs_by_hand: bool,
    pub(crate) contents: Contents,
    /// The nodes with a copy of the folder, and its size in MB.
    pub(crate) copies: BTreeMap<NodeName, u64>,
    pub(crate) file_system_mb: u64,
    /// All that were acknowledged.
    writes: Files,
    plain: BTreeMap<NodeName, Files>,
    folder: Files,
    /// Directories beside the mount point.
    beside: Vec<Files>,
    mounted_on: Option<NodeName>,
    copied_on: Option<NodeName>,
    /// What the source had when it was copied into the folder.
    filled_with: Option<Files>,
    ran_on_older_files: bool,
}

impl ServiceData {
    /// The one invariant.
    pub(crate) fn violation(&self) -> Option<&'static str> {
        let mut places = self.plain.values().chain(&self.beside).chain([&self.folder]);
        if self.ran_on_older_files {
            return Some("the service has run on older files");
        }
        (!places.any(|files| *files == self.writes)).then_some("the newest files are gone")
    }

    pub(crate) fn has_newest(&self, node: &NodeName) -> bool {
        !self.writes.is_empty() && self.plain.get(node) == Some(&self.writes)
    }

    pub(crate) fn folder_has_newest(&self) -> bool {
        self.folder == self.writes
    }

    /// As an administrator does before he moves a service without a folder.
    pub(crate) fn copy_by_hand(&mut self, from: &NodeName, to: &NodeName) {
        self.plain.insert(to.clone(), self.plain.get(from).cloned().unwrap_or_default());
    }

    fn mount(&mut self, state: DataState) {
        (self.contents.state, self.contents.last_mount.1) = (state, self.contents.last_mount.1 + 1);
    }

    /// One more write. `owner`: of the service, if the cluster runs it.
    pub(crate) fn serve(&mut self, owner: Option<&NodeName>, has_folder: bool) {
        let mounted_on = owner.filter(|_| has_folder).cloned();
        if let Some(node) = mounted_on.as_ref().filter(|_| mounted_on != self.mounted_on) {
            self.mount(DataState::Served);
            self.beside.extend(self.plain.remove(node));
        }
        self.mounted_on = mounted_on;
        // The cluster takes over a server that runs.
        self.runs_by_hand &= owner.is_none();
        let Some(node) = owner.cloned().or_else(|| self.runs_by_hand.then(|| "n1".into())) else { return };
        let files = if self.mounted_on.is_some() { &mut self.folder } else { self.plain.entry(node).or_default() };
        self.ran_on_older_files |= *files != self.writes;
        files.insert(self.writes.len());
        self.writes.insert(self.writes.len());
    }

    pub(crate) fn report(&self, node: &NodeName) -> FolderData {
        let contents =
            if self.copies.contains_key(node) { self.contents.clone() } else { Contents::of(DataState::Missing) };
        let has_copy = contents.state == DataState::Copied && self.copied_on.as_ref() == Some(node);
        let has_newer_files =
            self.filled_with.as_ref().zip(self.plain.get(node)).is_some_and(|(then, now)| then != now);
        let copied_to = has_copy.then(|| DIRECTORY.to_owned());
        FolderData { contents, copied_to, has_newer_files, progress: None }
    }

    pub(crate) fn facts(&self, node: &NodeName) -> FolderFacts {
        let backing = |size_mb: &u64| BackingSpace {
            mountpoint: DIRECTORY.into(),
            path: "/var/lib/cluster-folders/shop.img".into(),
            size_bytes: size_mb << 20,
            room_bytes: 90 << 30,
        };
        FolderFacts {
            bytes: self.plain.get(node).map_or(0, |files| files.len() as u64),
            free_bytes: 90 << 30,
            file_room_bytes: Some(90 << 30),
            backing: self.copies.get(node).map(backing),
            data: Some(self.report(node)),
            ..FolderFacts::default()
        }
    }

    pub(crate) fn drbd(&self, node: &NodeName) -> Option<Resource> {
        self.copies.contains_key(node).then(|| Resource {
            name: "shop".into(),
            minors: vec![0],
            port: Some(7788),
            primary: self.mounted_on.as_ref() == Some(node),
            condition: if self.copies.len() == 2 { Condition::InSync } else { Condition::Alone },
            out_of_sync_bytes: 0,
            is_ahead: false,
        })
    }

    pub(crate) fn fill(&mut self, node: &NodeName, state: DataState) {
        self.folder = self.plain.get(node).cloned().unwrap_or_default();
        self.filled_with = Some(self.folder.clone());
        if self.contents.id.is_empty() {
            self.contents.id = format!("id-{}", self.writes.len());
        }
        self.mount(state);
    }

    pub(crate) fn step(&mut self, node: &NodeName, step: FolderStep) -> Result<&'static str, ProblemCode> {
        match step {
            FolderStep::Create { size_mb, .. } | FolderStep::Enlarge { size_mb, .. } => {
                if self.copies.is_empty() {
                    self.contents = Contents::of(DataState::Blank);
                }
                self.copies.insert(node.clone(), size_mb);
            }
            FolderStep::Resize { .. } => self.file_system_mb = self.copies.values().copied().min().unwrap_or(0),
            FolderStep::PrepareUnpack { .. } | FolderStep::Abort { .. } => {}
            // DRBD refuses a second user.
            _ if self.mounted_on.is_some() => return Err(ProblemCode::Refused),
            FolderStep::PrepareFill { .. } => self.fill(node, DataState::Partial),
            FolderStep::FillVolume { pass: VolumePass::RequireEmpty, .. } if self.folder.is_empty() => {}
            FolderStep::FillVolume { pass: VolumePass::RequireEmpty, .. } => return Err(ProblemCode::Refused),
            FolderStep::Fill { .. } | FolderStep::FillVolume { .. } => self.fill(node, DataState::Filled),
            FolderStep::Unpack { .. } if self.contents.state == DataState::Unreadable => {
                return Err(ProblemCode::Refused);
            }
            FolderStep::Unpack { in_place, .. } => {
                let copy = self.folder.clone();
                self.beside.extend(if in_place { self.plain.insert(node.clone(), copy) } else { Some(copy) });
                self.copied_on = Some(node.clone());
                self.mount(DataState::Copied);
            }
            FolderStep::Destroy { .. } => {
                self.copies.remove(node);
                if self.copies.is_empty() {
                    self.folder.clear();
                }
            }
        }
        Ok("done")
    }
}
