//! Programs that tests install from PyPI, npm or conda-forge. They are kept in `downloads` of cargo's target directory.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::handle::lab_binary;

/// Runs a script that fills the folder `$1`, unless an earlier test has.
pub fn download(name: &str, script: &str) -> Result<PathBuf> {
    let downloads = lab_binary()?.parent().context("the lab's program is in no folder")?.with_file_name("downloads");
    let folder = downloads.join(name);
    if !folder.exists() {
        std::fs::create_dir_all(&downloads)?;
        let work = tempfile::tempdir_in(&downloads)?;
        let done = Command::new("sh").args(["-ec", script, "sh"]).arg(work.path().join(name)).output()?;
        ensure!(done.status.success(), "cannot install {name}: {}", String::from_utf8_lossy(&done.stderr));
        // Another test may have been faster.
        drop(std::fs::rename(work.path().join(name), &folder));
    }
    Ok(folder)
}
