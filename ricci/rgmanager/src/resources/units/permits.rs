//! The files that let a guarded unit start (`drop_ins`): one for each unit that cluster.conf names, below /run, so that
//! it survives a reload of the daemon and never a boot.

use std::collections::BTreeSet;
use std::path::Path;

/// systemd names this path when it skips a start.
pub(crate) const FOLDER: &str = "/run/cluster/only-the-cluster-starts";

pub(crate) fn grant(folder: &Path, unit: &str) {
    let path = folder.join(unit);
    if let Err(error) = std::fs::create_dir_all(folder).and_then(|()| std::fs::write(&path, "")) {
        tracing::warn!("cannot write {}: {error}", path.display());
    }
}

pub(crate) fn revoke(folder: &Path, unit: &str) {
    if let Err(error) = machine::atomic_files::remove(&folder.join(unit)) {
        tracing::warn!("{}", model::chain(&error));
    }
}

pub(crate) fn granted(folder: &Path) -> BTreeSet<String> {
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    files.filter_map(|file| file.file_name().into_string().ok()).collect()
}
