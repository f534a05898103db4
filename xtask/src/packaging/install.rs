//! `cargo xtask install` and `uninstall`, for a machine with systemd that cannot use the packages. The files are those
//! of the Debian package. Neither command touches the data or the configuration of a cluster.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::packaging::build::{self, Build};
use crate::packaging::deb::{self, PACKAGES, Package};
use crate::run;

/// Added to the name of another program's file that ours replaces, such as fence_ack_manual of fence-agents.
const REPLACED: &str = "before-ricci";

#[derive(Args)]
pub(crate) struct Part {
    /// ricci for a node, luci for the console.
    #[arg(value_parser = ["ricci", "luci"])]
    name: String,
}

impl Part {
    fn package(&self) -> Result<&'static Package> {
        ensure!(rustix::process::geteuid().is_root(), "this command changes /usr; run it as root");
        ensure!(Path::new("/run/systemd/system").is_dir(), "this command needs a machine that runs systemd");
        PACKAGES.iter().find(|package| package.name == self.name).context("no such package")
    }

    /// Lists the installed files, so that another version of the source can remove them.
    fn record(&self) -> PathBuf {
        PathBuf::from(format!("/usr/lib/{}.files", self.name))
    }

    fn installed(&self) -> Option<BTreeSet<PathBuf>> {
        Some(fs::read_to_string(self.record()).ok()?.lines().map(PathBuf::from).collect())
    }

    fn save(&self, files: &BTreeSet<PathBuf>) -> Result<()> {
        let lines = Vec::from_iter(files.iter().map(|file| format!("{}\n", file.display())));
        Ok(fs::write(self.record(), lines.concat())?)
    }
}

/// `programs`: a folder with the compiled programs.
pub(crate) fn install(part: &Part, programs: Option<PathBuf>) -> Result<()> {
    let (package, name) = (part.package()?, part.name.as_str());
    let daemon = format!("/{}/{name}", package.programs_go_to);
    let is_foreign = part.installed().is_none() && Path::new(&daemon).exists();
    ensure!(!is_foreign, "{daemon} was installed in another way; remove its package, or the file, first");
    if programs.is_none() {
        run::command(build::dist()?.args(["--package", name, "--bins"]))?;
    }
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let stage = tempfile::tempdir()?;
    deb::fill(package, stage.path(), &Build::unpackaged(programs.unwrap_or_else(|| run::target().join("dist"))))?;
    copy_files(part, stage.path())?;
    if !Command::new("getent").args(["passwd", name]).output()?.status.success() {
        let home = format!("/var/lib/{name}");
        let account = ["--system", "--user-group", "--no-create-home", "--shell", "/usr/sbin/nologin"];
        run::command(Command::new("useradd").args(account).args(["--home-dir", &home, name]))?;
    }
    if name == "ricci" {
        // corosync refuses to start without it.
        fs::create_dir_all("/var/log/cluster")?;
    }
    run::program("systemctl", &["daemon-reload"])?;
    // A package that was removed has left its units masked.
    run::command(Command::new("systemctl").arg("unmask").args(package.units))?;
    run::program("systemctl", &["enable", name])?;
    run::program("systemctl", &["restart", name])?;
    println!("{name} is installed and started; {} lists its files.", part.record().display());
    Ok(())
}

fn copy_files(part: &Part, stage: &Path) -> Result<()> {
    let listed = run::output("find", &[&stage.to_string_lossy(), "!", "-type", "d", "-printf", "/%P\n"])?;
    let files: BTreeSet<PathBuf> = listed.lines().map(PathBuf::from).collect();
    let before = part.installed().unwrap_or_default();
    for file in files.difference(&before).filter(|file| !file.starts_with("/etc") && file.exists()) {
        fs::rename(file, file.with_added_extension(REPLACED))?;
    }
    before.difference(&files).try_for_each(|file| remove(file))?;
    part.save(&files)?;
    for file in files.iter().filter(|file| !(file.starts_with("/etc") && file.exists())) {
        fs::create_dir_all(file.parent().context("a file has no folder")?)?;
        // A running cluster must never find half of an agent.
        let (source, new) = (stage.join(file.strip_prefix("/")?), file.with_added_extension("new"));
        run::command(Command::new("cp").arg("--no-dereference").args([&source, &new]))?;
        fs::rename(&new, file)?;
    }
    Ok(())
}

pub(crate) fn uninstall(part: &Part) -> Result<()> {
    let package = part.package()?;
    let files =
        part.installed().with_context(|| format!("cargo xtask install has not installed {} here", part.name))?;
    // rgmanager first: it moves the services to other nodes.
    for unit in package.units.iter().rev().filter(|unit| Path::new("/usr/lib/systemd/system").join(unit).exists()) {
        run::program("systemctl", &["disable", "--now", unit])?;
    }
    files.iter().try_for_each(|file| remove(file))?;
    fs::remove_file(part.record())?;
    if package.name == "ricci" {
        run::program("find", &["/etc/systemd/system", "-name", "zz-rgmanager-guard.conf", "-delete"])?;
    }
    run::program("systemctl", &["daemon-reload"])
}

/// Restores the file that this one has replaced, and removes our folders once they are empty.
fn remove(file: &Path) -> Result<()> {
    let replaced = file.with_added_extension(REPLACED);
    if replaced.exists() {
        fs::rename(replaced, file)?;
    } else if file.symlink_metadata().is_ok() {
        fs::remove_file(file).with_context(|| format!("cannot remove {}", file.display()))?;
    }
    let is_ours = |folder: &&Path| folder.iter().any(|name| name == "ricci" || name == "luci");
    file.ancestors().skip(1).filter(is_ours).for_each(|folder| drop(fs::remove_dir(folder)));
    Ok(())
}
