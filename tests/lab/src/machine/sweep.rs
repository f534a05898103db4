//! The location of labs on disk, and cleanup after dead labs.
//!
//! Normally the keeper takes a lab down, even if its owner was killed. Only when the keeper itself was killed do its
//! folder and control groups remain (its processes and namespaces die with it); this module removes them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};

use crate::machine::{cgroup, process};

/// A directory without an owner that is younger than this is still being created.
const NEWBORN: Duration = Duration::from_secs(10);

/// Folder that holds one folder per lab: `$LAB_DIR`, otherwise `cluster-lab` in the folder for temporary files.
pub fn base_folder() -> PathBuf {
    std::env::var_os("LAB_DIR").map_or_else(|| std::env::temp_dir().join("cluster-lab"), PathBuf::from)
}

/// The keeper of the lab in a folder, if it is running.
pub(crate) fn keeper_of(folder: &Path) -> Option<u32> {
    process::read_identity(&folder.join("keeper"))
}

/// Removes the leftovers of dead labs and returns their names.
pub fn sweep() -> Result<Vec<String>> {
    let Ok(entries) = fs::read_dir(base_folder()) else { return Ok(Vec::new()) };
    let mut swept = Vec::new();
    for folder in entries.flatten().map(|entry| entry.path()) {
        if is_dead(&folder) {
            remove(&folder)?;
            swept.push(folder.file_name().unwrap_or_default().to_string_lossy().into_owned());
        }
    }
    Ok(swept)
}

fn is_dead(folder: &Path) -> bool {
    // First, because a new lab can write the file at any moment.
    let named = folder.join("owner").exists();
    if keeper_of(folder).is_some() || process::read_identity(&folder.join("owner")).is_some() {
        return false;
    }
    let age =
        fs::metadata(folder).and_then(|m| m.modified()).ok().and_then(|t| SystemTime::now().duration_since(t).ok());
    named || age.is_some_and(|age| age > NEWBORN)
}

/// Removes control groups and folder of a lab that has no keeper.
pub(crate) fn remove(folder: &Path) -> Result<()> {
    if let Ok(group) = fs::read_to_string(folder.join("cgroup")) {
        let group = Path::new(group.trim());
        cgroup::kill(group)?;
        cgroup::remove(group)?;
    }
    remove_folder(folder)
}

/// Removes the folder of a lab; concurrent calls all succeed.
pub(crate) fn remove_folder(folder: &Path) -> Result<()> {
    match fs::remove_dir_all(folder) {
        Err(e) if folder.exists() => Err(e).with_context(|| format!("cannot remove {}", folder.display())),
        _ => {
            // Succeeds for the last lab of the machine only; the next lab recreates the directory.
            let _ = folder.parent().map(fs::remove_dir);
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lab_that_is_being_created_is_never_taken_for_dead() {
        let folder = std::env::temp_dir().join(format!("newborn-lab-{}", std::process::id()));
        for _ in 0..500 {
            fs::create_dir(&folder).unwrap();
            let mut was_dead = false;
            std::thread::scope(|scope| {
                let owner = scope.spawn(|| process::write_identity(&folder.join("owner"), std::process::id()));
                while !owner.is_finished() {
                    was_dead |= is_dead(&folder);
                }
            });
            fs::remove_dir_all(&folder).unwrap();
            assert!(!was_dead);
        }
    }
}
