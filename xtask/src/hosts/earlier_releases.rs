//! Builds earlier releases from the repository's history, for benchmarks and the tests of mixed clusters and upgrades.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::packaging::build::{Profile, dist_unlocked};
use crate::packaging::deb;
use crate::run;

/// The release that this one works with.
pub(crate) const PREVIOUS: &str = "62508c84";

/// The first one is unsupported, and a test shows that it is refused.
const RELEASES: [&str; 2] = ["53b4085d", PREVIOUS];

/// Leaves `rgmanager` and `ricci.deb` in `target/releases/COMMIT`, unless they are there already.
pub(crate) fn build() -> Result<()> {
    RELEASES.into_iter().try_for_each(build_release)
}

/// The commits of the releases that the name of a test mentions.
pub(crate) fn needed_by(test: &str) -> impl Iterator<Item = &'static str> {
    RELEASES.into_iter().filter(move |commit| test.contains(commit))
}

pub(crate) fn is_built(commit: &str) -> bool {
    let folder = run::target().join("releases").join(commit);
    folder.join("rgmanager").exists() && folder.join("ricci.deb").exists()
}

pub(crate) fn build_release(commit: &str) -> Result<()> {
    if is_built(commit) {
        return Ok(());
    }
    let folder = std::path::absolute(run::target())?.join("releases").join(commit);
    let source = export(commit, &folder)?;
    let mut cargo = Command::new(run::cargo_path());
    cargo.args(["build", "--workspace", "--bin=rgmanager", "--bin=ricci", "--bin=cluster-commands", "--bin=xtask"]);
    compile(&mut cargo, &source).with_context(|| format!("cannot build rgmanager of {commit}"))?;
    pack(&source.join("target"), &folder.join("ricci.deb"))?;
    fs::rename(source.join("target/debug/rgmanager"), folder.join("rgmanager"))?;
    Ok(fs::remove_dir_all(source)?)
}

/// Returns the package `ricci` of a release, and builds it if it is missing.
pub(crate) fn package(commit: &str, profile: Profile) -> Result<PathBuf> {
    ensure!(
        RELEASES.contains(&commit),
        "{commit} is not a release that can be built; use one of {}",
        RELEASES.join(", ")
    );
    let folder = std::path::absolute(run::target())?.join("releases").join(commit);
    if profile == Profile::Dev {
        return build_release(commit).map(|()| folder.join("ricci.deb"));
    }
    let package = folder.join("optimised/ricci.deb");
    if !package.exists() {
        build_optimised(commit, &folder.join("optimised")).with_context(|| format!("cannot build {commit}"))?;
    }
    Ok(package)
}

fn build_optimised(commit: &str, folder: &Path) -> Result<()> {
    let source = export(commit, folder)?;
    let target = source.join("target");
    compile(dist_unlocked()?.args(["--package", "ricci", "--bins"]).env("OMIT_COMMIT", "1"), &source)?;
    compile(Command::new(run::cargo_path()).args(["build", "--workspace", "--bin=xtask"]), &source)?;
    // `pack` takes the programs from there.
    for (program, _) in deb::PACKAGES[0].binaries() {
        fs::copy(target.join("dist").join(program), target.join("debug").join(program))?;
    }
    pack(&target, &folder.join("ricci.deb"))?;
    Ok(fs::remove_dir_all(source)?)
}

/// Writes the files of a commit below `folder`, and returns their folder.
fn export(commit: &str, folder: &Path) -> Result<PathBuf> {
    let (source, archive) = (folder.join("source"), folder.join("source.tar"));
    fs::create_dir_all(&source)?;
    run::program("git", &["archive", "--output", &archive.to_string_lossy(), commit])
        .with_context(|| format!("cannot export {commit}; in a shallow clone, run: git fetch --unshallow"))?;
    // With today's time, because some releases have the same version and cargo compares times.
    run::program("tar", &["-xmf", &archive.to_string_lossy(), "-C", &source.to_string_lossy()])?;
    fs::remove_file(archive)?;
    // Our versions of the dependencies, in our build directory: most of them are compiled already.
    fs::copy("Cargo.lock", source.join("Cargo.lock"))?;
    Ok(source)
}

/// Leaves the programs below `target` in the source.
fn compile(cargo: &mut Command, source: &Path) -> Result<()> {
    // A wrapper changes the names of the compiled crates, so that they cannot be taken for ours.
    cargo.env("RUSTC_WORKSPACE_WRAPPER", "/usr/bin/env");
    cargo.env("CARGO_BUILD_BUILD_DIR", std::path::absolute(run::target())?);
    run::command(cargo.env("CARGO_TARGET_DIR", source.join("target")).current_dir(source))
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
