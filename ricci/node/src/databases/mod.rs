//! The data folders of replicated databases on this node. ricci inspects them before a database is added, and
//! rgmanager's drivers work on them. Nothing here starts a server or deletes data.

pub mod mariadb;
pub mod postgresql;
pub mod redis;

use std::io;
use std::path::{Path, PathBuf};

/// A file in the data folder. Its first line is the name of the database that the folder belongs to.
pub const MARK: &str = "rgmanager.mark";

/// What a data folder contains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Contents {
    /// The folder is empty or missing.
    Nothing,
    /// The server that the distribution's package has created, without tables or databases.
    Fresh,
    /// Data or files that the cluster does not manage.
    Data,
    /// A copy of this database of the cluster.
    Managed { database: String },
}

/// The contents of a folder. `is_fresh` is called only for a folder with files and without a mark.
pub fn contents(folder: &Path, is_fresh: impl FnOnce() -> bool) -> Contents {
    if let Ok(mark) = std::fs::read_to_string(folder.join(MARK)) {
        return Contents::Managed { database: mark.lines().next().unwrap_or_default().to_owned() };
    }
    match std::fs::read_dir(folder).map(|mut entries| entries.next().is_none()) {
        Ok(true) => Contents::Nothing,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Contents::Nothing,
        Ok(false) if is_fresh() => Contents::Fresh,
        _ => Contents::Data,
    }
}

/// `FOLDER.SUFFIX`.
pub fn beside(folder: &Path, suffix: &str) -> PathBuf {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    folder.with_file_name(format!("{name}.{suffix}"))
}

/// The first unused one of `FOLDER.REASON`, `FOLDER.REASON-2` and so on.
pub fn unused_beside(folder: &Path, reason: &str) -> PathBuf {
    let mut path = beside(folder, reason);
    let mut number = 1;
    while path.symlink_metadata().is_ok() {
        number += 1;
        path = beside(folder, &format!("{reason}-{number}"));
    }
    path
}

/// Renames a folder durably and returns its new path. Its server must be stopped.
pub fn set_aside(folder: &Path, reason: &str) -> io::Result<PathBuf> {
    let target = unused_beside(folder, reason);
    std::fs::rename(folder, &target)?;
    std::fs::File::open(folder.parent().unwrap_or(Path::new("/")))?.sync_all()?;
    Ok(target)
}

/// The entries of a folder, sorted; none if it cannot be read.
pub fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect();
    paths.sort();
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_that_is_set_aside_never_replaces_an_earlier_one() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("main");
        for (content, name) in [("first", "main.old"), ("second", "main.old-2")] {
            std::fs::create_dir(&folder).unwrap();
            std::fs::write(folder.join("file"), content).unwrap();
            assert_eq!(set_aside(&folder, "old").unwrap(), root.path().join(name));
        }
        assert_eq!(std::fs::read_to_string(root.path().join("main.old/file")).unwrap(), "first");
        assert_eq!(contents(&folder, || true), Contents::Nothing);
    }
}
