//! The files that a copy of PostgreSQL has outside of its data folder. Earlier data stays until a new copy is complete,
//! so the new copy of a tablespace goes into a subfolder of its location.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use node::databases::postgresql::data_version;
use node::databases::{entries, unused_beside};

use super::DriverResult;
use super::unit::Account;

/// Begins the name of such a subfolder.
const SUBFOLDER: &str = "rgmanager.copy";
const REMOVAL_WAIT: Duration = Duration::from_secs(1800);

fn is_named(path: &Path, start: &str) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(start))
}

fn of(folder: &Path) -> Vec<PathBuf> {
    let links = entries(&folder.join("pg_tblspc"));
    links.iter().filter(|link| link.is_symlink()).filter_map(|link| link.canonicalize().ok()).collect()
}

/// The tablespaces of a data folder and of those that are kept beside it, except one.
pub(super) fn in_use(data: &Path, except: &Path) -> BTreeSet<PathBuf> {
    let name = data.file_name().unwrap_or_default().to_string_lossy();
    let folders = entries(data.parent().unwrap_or(data));
    folders.iter().filter(|folder| is_named(folder, &name) && *folder != except).flat_map(|folder| of(folder)).collect()
}

/// The location that the administrator has named.
pub(super) fn location(path: &Path) -> &Path {
    path.parent().filter(|_| is_named(path, SUBFOLDER)).unwrap_or(path)
}

/// The links belong to the account, so root must not delete what they lead to.
async fn delete(path: &Path) -> DriverResult<()> {
    let command = ["rm", "-rf", "--", &path.display().to_string()];
    Account::find("postgres").await?.run(&command, "", REMOVAL_WAIT).await.map(drop)
}

/// An empty place for the tablespace that the source has at this path.
pub(super) fn free_place(theirs: &Path) -> PathBuf {
    let location = location(theirs);
    if entries(location).is_empty() { location.to_owned() } else { unused_beside(&location.join("rgmanager"), "copy") }
}

/// Deletes the tablespaces that only `doomed` uses. A server of another version may share their locations.
pub(super) async fn remove(data: &Path, doomed: &Path) -> DriverResult<()> {
    let Some(version) = data_version(doomed) else { return Ok(()) };
    let used = in_use(data, doomed);
    let start = format!("PG_{version}_");
    for path in of(doomed).into_iter().filter(|path| !used.contains(path)) {
        let own: Vec<PathBuf> = match is_named(&path, SUBFOLDER) {
            true => vec![path],
            false => entries(&path).into_iter().filter(|folder| is_named(folder, &start)).collect(),
        };
        for folder in own {
            delete(&folder).await?;
        }
    }
    Ok(())
}
