//! Which packages have the files in /etc, the units and the servers. Without a database of packages, none has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};

use model::conf::services::service_files::FileSet;

use super::dpkg::{self, Package};
use crate::atomic_files::FileIdentity;
use crate::mutex::lock;

/// Without a leading /usr, which packages may leave out.
const INDEXED: [&str; 3] = ["/etc/", "/lib/systemd/system/", "/sbin/"];

#[derive(Debug, Default)]
pub struct Packages {
    pub all: BTreeMap<String, Package>,
    /// The packages of each file or folder.
    pub paths: BTreeMap<String, BTreeSet<String>>,
}

impl Packages {
    /// Blocks after packages have changed.
    pub fn read() -> Arc<Self> {
        static KEPT: Mutex<Option<(Option<FileIdentity>, Arc<Packages>)>> = Mutex::new(None);
        let mut kept = lock(&KEPT);
        let identity = FileIdentity::of(Path::new(dpkg::STATUS));
        kept.take_if(|(read, _)| *read != identity);
        Arc::clone(&kept.get_or_insert_with(|| (identity, Arc::new(Self::index()))).1)
    }

    fn index() -> Self {
        let all = dpkg::installed();
        let mut paths: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (name, package) in &all {
            for path in dpkg::file_list(name, package).lines().map(|path| path.strip_prefix("/usr").unwrap_or(path)) {
                if INDEXED.iter().any(|folder| path.starts_with(folder)) {
                    paths.entry(path.to_owned()).or_default().insert(name.clone());
                }
            }
        }
        Self { all, paths }
    }

    pub fn of(&self, path: &str) -> impl Iterator<Item = &String> + use<'_> {
        self.paths.get(path.strip_prefix("/usr").unwrap_or(path)).into_iter().flatten()
    }

    /// The versions of the packages that have one of these paths. A package lists all folders above its files.
    pub fn versions(&self, files: &FileSet) -> BTreeMap<String, String> {
        let names = files.paths.iter().flat_map(|path| self.of(path));
        names.map(|name| (name.clone(), self.all[name].version.clone())).collect()
    }

    /// A package of one of these files that has another version on another node.
    pub fn unlike(&self, paths: &[String], others: &BTreeMap<String, String>) -> Option<&String> {
        let mut names = paths.iter().flat_map(|path| self.of(path));
        names.find(|name| others.get(*name).is_some_and(|version| *version != self.all[*name].version))
    }
}
