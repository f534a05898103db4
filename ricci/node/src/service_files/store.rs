//! The folder in which a node keeps the versions of one service and their contents, for root only.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use model::ids::ServiceName;
use model::sentence;
use model::sentence::Sentence;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::version::Digest;
use super::{Result, cannot_read, cannot_write};

/// In the state folder of the cluster, and in its folder below /run.
const FOLDER: &str = "files";
pub const CONTENTS: &str = "contents";
pub const VERSIONS: &str = "versions";
/// For more new files, one sync of the file system is quicker than one for each.
const SYNCS_MAX: usize = 100;

/// Stands for one start of a service on this node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartMark(pub u64);

#[derive(Debug, Clone)]
pub struct Store {
    /// Of the declared paths: `/` except in tests.
    pub root: PathBuf,
    pub folder: PathBuf,
    /// It changes with each start of the service on this node.
    pub start_mark: PathBuf,
}

impl Store {
    /// `socket`: that of rgmanager. `instance`: the name of the service that a rename keeps.
    pub fn new(state: &Path, socket: &Path, instance: &ServiceName) -> Self {
        Self::named(state, socket, instance.as_str().replace('%', "%25").replace('/', "%2F"))
    }

    fn named(state: &Path, socket: &Path, name: impl AsRef<Path>) -> Self {
        Self {
            root: "/".into(),
            folder: state.join(FOLDER).join(&name),
            start_mark: socket.with_file_name(FOLDER).join(name),
        }
    }

    /// Also those of deleted services.
    pub fn all(state: &Path, socket: &Path) -> Vec<Self> {
        let found = fs::read_dir(state.join(FOLDER)).into_iter().flatten().flatten();
        found.map(|folder| Self::named(state, socket, folder.file_name())).collect()
    }

    /// It names only the folder, because the name of a content is its hash.
    pub fn unwritable(&self, error: impl std::fmt::Display) -> Sentence {
        cannot_write(&self.folder.to_string_lossy(), error)
    }

    fn create(&self) -> Result<()> {
        let create = |name: &&str| machine::atomic_files::create_folder(&self.folder.join(name), 0o700);
        [CONTENTS, VERSIONS].iter().try_for_each(create).map_err(|error| self.unwritable(error.source))
    }

    pub fn load<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let file = self.folder.join(name);
        let path = &file.to_string_lossy();
        let bytes = machine::atomic_files::read(&file).map_err(|error| cannot_read(path, error.source))?;
        bytes
            .map(|bytes| serde_json::from_slice(&bytes).map_err(|_| sentence!("{path} is damaged; delete it", path)))
            .transpose()
    }

    pub fn save(&self, name: &str, value: &impl Serialize) -> Result<()> {
        self.create()?;
        let bytes = serde_json::to_vec(value).map_err(|error| self.unwritable(error))?;
        machine::atomic_files::write_atomic(&self.folder.join(name), &bytes, 0o600)
            .map_err(|error| self.unwritable(error.source))
    }

    pub fn content(&self, digest: &Digest) -> Result<Vec<u8>> {
        let bytes =
            fs::read(self.folder.join(CONTENTS).join(&digest.0)).ok().filter(|bytes| Digest::of(bytes) == *digest);
        bytes.ok_or_else(|| {
            sentence!("a saved file in {path} is missing or damaged", path = self.folder.to_string_lossy())
        })
    }

    /// `content` finds a file that a crash has cut short.
    pub fn add(&self, contents: &[Vec<u8>]) -> Result<()> {
        self.create()?;
        let folder = self.folder.join(CONTENTS);
        let is_few = contents.len() <= SYNCS_MAX;
        let write = || -> std::io::Result<()> {
            for bytes in contents {
                let file = folder.join(Digest::of(bytes).0);
                fs::write(&file, bytes)?;
                if is_few {
                    File::open(file)?.sync_all()?;
                }
            }
            if is_few { File::open(&folder)?.sync_all() } else { Ok(rustix::fs::syncfs(File::open(&folder)?)?) }
        };
        write().map_err(|error| self.unwritable(error))
    }

    /// Deletes the other files of a folder. What cannot be deleted is tried again with the next version.
    pub fn retain(&self, folder: &str, names: &BTreeSet<String>) {
        for file in fs::read_dir(self.folder.join(folder)).into_iter().flatten().flatten() {
            if !names.contains(&*file.file_name().to_string_lossy()) {
                drop(fs::remove_file(file.path()));
            }
        }
    }
}
