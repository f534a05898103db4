//! Builds earlier releases from the repository's history, for the tests of mixed clusters and upgrades.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::run;

/// The version as the names of tests spell it, and the commit.
const RELEASES: [(&str, &str); 6] = [
    ("0_1_0", "0862cde"),
    ("0_2_0", "7efc9eb8"),
    ("0_3_0", "0402d2d9"),
    ("0_4_0", "535cb9a9"),
    ("d291225a", "d291225a"),
    ("53b4085d", "53b4085d"),
];

pub(crate) const PREVIOUS: &str = RELEASES[RELEASES.len() - 1].1;

/// Of these, the package for nodes is built as well.
const PACKAGED: [&str; 4] = [RELEASES[2].1, RELEASES[3].1, RELEASES[4].1, RELEASES[5].1];

/// Leaves `rgmanager` and `ricci.deb` in `target/releases/COMMIT`, unless they are there already.
pub(crate) fn build() -> Result<()> {
    RELEASES.into_iter().try_for_each(|(_, commit)| build_release(commit))
}

/// The commits of the releases that the name of a test mentions.
pub(crate) fn needed_by(test: &str) -> impl Iterator<Item = &'static str> {
    RELEASES.into_iter().filter(move |(version, _)| test.contains(version)).map(|(_, commit)| commit)
}

pub(crate) fn is_built(commit: &str) -> bool {
    let folder = run::target().join("releases").join(commit);
    folder.join("rgmanager").exists() && (!PACKAGED.contains(&commit) || folder.join("ricci.deb").exists())
}

pub(crate) fn build_release(commit: &str) -> Result<()> {
    let target = std::path::absolute(run::target())?;
    let folder = target.join("releases").join(commit);
    let (is_packaged, package) = (PACKAGED.contains(&commit), folder.join("ricci.deb"));
    if is_built(commit) {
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
        .args(is_packaged.then_some(["--bin=ricci", "--bin=cluster-commands", "--bin=xtask"]).into_iter().flatten())
        .current_dir(&source)
        // A wrapper changes the names of the compiled crates, so that they cannot be taken for ours.
        .env("RUSTC_WORKSPACE_WRAPPER", "/usr/bin/env")
        .env("CARGO_BUILD_BUILD_DIR", &target)
        .env("CARGO_TARGET_DIR", source.join("target"))
        .status()?;
    if !status.success() {
        bail!("cannot build rgmanager of {commit}");
    }
    if is_packaged {
        pack(&source.join("target"), &package)?;
    }
    fs::rename(source.join("target/debug/rgmanager"), folder.join("rgmanager"))?;
    fs::remove_file(archive)?;
    Ok(fs::remove_dir_all(source)?)
}

/// With the release's own xtask, which packs all programs. luci would take minutes to compile, and is not needed.
fn pack(target: &Path, package: &Path) -> Result<()> {
    let programs = target.join("debug");
    fs::copy("/bin/true", programs.join("luci"))?;
    let mut xtask = Command::new(programs.join("xtask"));
    run::command(xtask.args(["package", "--debug"]).env("CARGO", "true").env("CARGO_TARGET_DIR", target))?;
    let mut archives = fs::read_dir(programs.join("debian"))?.flatten();
    let archive = archives.find(|entry| entry.file_name().to_string_lossy().starts_with("ricci_"));
    Ok(fs::rename(archive.context("the release has no package ricci")?.path(), package)?)
}
