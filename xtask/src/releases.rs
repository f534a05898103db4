//! Builds rgmanager of earlier releases from the repository's history, for the tests of mixed clusters.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::run;

/// The commits of 0.1.0, 0.2.0 and 0.3.0.
const RELEASES: [&str; 3] = ["0862cde", "7efc9eb8", "0402d2d9"];

/// Leaves each program in `target/releases/COMMIT/rgmanager`, unless it is there already.
pub(crate) fn build() -> Result<()> {
    RELEASES.into_iter().try_for_each(build_release)
}

fn build_release(commit: &str) -> Result<()> {
    let target = std::path::absolute(run::target())?;
    let folder = target.join("releases").join(commit);
    if folder.join("rgmanager").exists() {
        return Ok(());
    }
    let (source, archive) = (folder.join("source"), folder.join("source.tar"));
    fs::create_dir_all(&source)?;
    run::program("git", &["archive", "--output", &archive.to_string_lossy(), commit])
        .with_context(|| format!("cannot export {commit}; in a shallow clone, run: git fetch --unshallow"))?;
    // With today's time, because some releases have the same version and cargo compares times.
    run::program("tar", &["-xmf", &archive.to_string_lossy(), "-C", &source.to_string_lossy()])?;
    // Our versions of the dependencies, in our build directory: most of them are compiled already.
    fs::copy("Cargo.lock", source.join("Cargo.lock"))?;
    let status = Command::new(run::cargo_path())
        .args(["build", "--workspace", "--bin", "rgmanager"])
        .current_dir(&source)
        // A wrapper changes the names of the compiled crates, so that they cannot be taken for ours.
        .env("RUSTC_WORKSPACE_WRAPPER", "/usr/bin/env")
        .env("CARGO_BUILD_BUILD_DIR", &target)
        .env("CARGO_TARGET_DIR", source.join("target"))
        .status()?;
    if !status.success() {
        bail!("cannot build rgmanager of {commit}");
    }
    fs::rename(source.join("target/debug/rgmanager"), folder.join("rgmanager"))?;
    fs::remove_file(archive)?;
    Ok(fs::remove_dir_all(source)?)
}
