//! Lists the source files of the project.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

pub(crate) fn collect(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) -> Result<()> {
    let Ok(entries) = fs::read_dir(folder) else { return Ok(()) };
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() {
            if path.file_name().is_some_and(|name| name != "target" && name != "fixtures") {
                collect(&path, ending, found)?;
            }
        } else if path.extension().is_some_and(|extension| extension == ending) {
            found.push(path);
        }
    }
    found.sort();
    Ok(())
}

/// Whether a source file is part of the product, and not of its tests.
pub(super) fn is_of_product(path: &Path) -> bool {
    let is_test = path.iter().any(|part| part == "tests" || part == "tests.rs" || part == "examples");
    !is_test && ["shared", "engine", "ricci", "luci"].iter().any(|folder| path.starts_with(folder))
}
