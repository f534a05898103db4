//! `cargo xtask release`: adds the packages of this commit to a folder that any web server can serve, and renews its
//! indexes, signatures and manual (docs/releasing.md). The folder changes only after everything is built and checked.

mod key;
mod manual;
mod repositories;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};

use self::key::Key;
use crate::hosts::earlier_releases;
use crate::packaging::build::{ARCHITECTURES, Build, Compression, Profile, Revision};
use crate::packaging::{deb, rpm};
use crate::{packages, run};

#[derive(Args)]
pub(crate) struct Options {
    /// The folder. Its earlier versions stay installable.
    folder: PathBuf,
    /// The address at which the web server will serve the folder.
    #[arg(long, value_parser = parse_url)]
    url: String,
    /// Who is responsible for the packages, as `Name <address>`.
    #[arg(long, value_parser = parse_maintainer)]
    maintainer: String,
    /// The signing key: its fingerprint or address in your GnuPG keyring.
    #[arg(long)]
    key: String,
    /// Build for these processors.
    #[arg(long, value_delimiter = ',', value_parser = ARCHITECTURES, default_values = ARCHITECTURES)]
    architecture: Vec<String>,
    /// Compile nothing, and package the programs in this folder for this machine, such as target/debug.
    #[arg(long, requires = "revision", conflicts_with = "architecture")]
    programs: Option<PathBuf>,
    /// The revision of the packages, instead of the time of the commit.
    #[arg(long)]
    revision: Option<u32>,
    /// Leave these parts out.
    #[arg(long, value_enum, value_delimiter = ',')]
    skip: Vec<Part>,
    /// Go on although tests on hosts have not passed since the previous release.
    #[arg(long)]
    untested: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// RPM packages and their repository.
    Dnf,
    /// lintian and rpmlint.
    Lint,
    Manual,
}

impl Options {
    fn has(&self, part: Part) -> bool {
        !self.skip.contains(&part)
    }
}

/// The address goes into configuration files, commands and pages.
fn parse_url(text: &str) -> Result<String, &'static str> {
    let url = text.trim().trim_end_matches('/');
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let is_plain = |rest: &str| rest.chars().all(|c| c.is_ascii_alphanumeric() || "-._~:/%+".contains(c));
    if rest.is_some_and(is_plain) { Ok(url.to_owned()) } else { Err("enter an address such as https://HOST/FOLDER") }
}

fn parse_maintainer(text: &str) -> Result<String, &'static str> {
    let parts = text.trim().strip_suffix('>').and_then(|text| text.split_once(" <"));
    let is_valid = parts.is_some_and(|(_, address)| address.contains('@') && !address.contains([' ', '<']));
    if is_valid && !text.contains(char::is_control) {
        Ok(text.trim().to_owned())
    } else {
        Err("enter \"Name <address>\"")
    }
}

/// `started_in`: the folder to which the paths of the options are relative.
pub(crate) fn everything(options: &Options, started_in: &Path) -> Result<()> {
    if !options.untested {
        check_tests()?;
    }
    let tools = [
        (Part::Dnf, packages::DNF_REPOSITORY),
        (Part::Lint, packages::PACKAGE_LINTERS),
        (Part::Manual, packages::MANUAL),
    ];
    let tools: Vec<_> = tools.into_iter().filter(|(part, _)| options.has(*part)).map(|(_, names)| names).collect();
    packages::install(&[&[packages::SIGNING, packages::APT_REPOSITORY], &tools[..]].concat())?;
    // A web server runs as another user.
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let folder = started_in.join(&options.folder);
    check_folder(&folder)?;
    let key = Key::find(&options.key, &folder)?;
    if options.programs.is_none() {
        let changed = crate::gate::Checkout::edits()?;
        ensure!(changed.is_empty(), "a release is named after its commit; commit these changes first:\n{changed}");
    }
    fs::create_dir_all(run::target())?;
    let stage = tempfile::tempdir_in(std::path::absolute(run::target())?)?;
    // Before the compiler, so that a broken link is found within a minute.
    let manual = options.has(Part::Manual).then(|| manual::build(stage.path(), &options.url, &key)).transpose()?;
    let (mut debs, mut rpms) = (Vec::new(), Vec::new());
    for build in builds(options, started_in)? {
        let own = stage.path().join(&build.architecture);
        debs.extend(deb::pack_into(&own, &build)?);
        if options.has(Part::Dnf) {
            rpms.extend(rpm::pack_into(&own, &build)?);
        }
    }
    let (debs, rpms) =
        (unpublished(debs, &folder.join("apt/pool"), true)?, unpublished(rpms, &folder.join("rpm"), false)?);
    key.sign_rpms(&rpms)?;
    if options.has(Part::Lint) {
        lint(&debs, &rpms)?;
    }

    fs::create_dir_all(&folder)?;
    key.export(&folder)?;
    repositories::add_to_apt(&folder, &debs, &options.url, &key)?;
    if options.has(Part::Dnf) {
        repositories::add_to_dnf(&folder, &rpms, &options.url, &key)?;
    }
    repositories::write_checksums(&folder, &key)?;
    manual::write_notices(&folder)?;
    manual.map(|pages| manual::publish(&pages, &folder)).transpose()?;
    println!("{} new packages; serve {} at {}", debs.len() + rpms.len(), folder.display(), options.url);
    Ok(())
}

fn check_tests() -> Result<()> {
    let tests = crate::gate::report::untested_since(earlier_releases::PREVIOUS)?;
    ensure!(
        tests.is_empty(),
        "{}\nThese {} tests on hosts have no pass since release {}. Run `cargo xtask long-run`, or add --untested.",
        tests.join("\n"),
        tests.len(),
        earlier_releases::PREVIOUS
    );
    Ok(())
}

/// A release replaces files in its folder. Hidden ones may belong to git or a web server.
fn check_folder(folder: &Path) -> Result<()> {
    let Ok(entries) = fs::read_dir(folder) else { return Ok(()) };
    let is_used = entries.flatten().any(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    let is_release = folder.join(key::FILE).exists() || folder.join("apt/pool").exists();
    ensure!(!is_used || is_release, "{} has other files than a release; choose an empty folder", folder.display());
    Ok(())
}

fn builds(options: &Options, started_in: &Path) -> Result<Vec<Build>> {
    let builds = match &options.programs {
        Some(programs) => {
            let (programs, revision) = (started_in.join(programs), Revision::of_commit());
            vec![Build { programs, revision, compression: Compression::Fast, ..Build::debug()? }]
        }
        None => options.architecture.iter().map(|it| Build::compile(Profile::Dist, Some(it))).collect::<Result<_>>()?,
    };
    let named = |mut build: Build| {
        build.maintainer.clone_from(&options.maintainer);
        build.revision.name = options.revision.map_or(build.revision.name, |number| number.to_string());
        build
    };
    Ok(builds.into_iter().map(named).collect())
}

/// A published package never changes: machines and caches know it by its name. `compare` is for packages without a
/// signature, which contains its time.
fn unpublished(archives: Vec<PathBuf>, published: &Path, compare: bool) -> Result<Vec<PathBuf>> {
    let mut new: Vec<PathBuf> = Vec::new();
    for archive in archives {
        let present = published.join(archive.file_name().context("a package has no name")?);
        // The build for each processor also makes the packages that suit all of them.
        if new.iter().any(|other| other.file_name() == archive.file_name()) {
            continue;
        }
        if !present.exists() {
            new.push(archive);
        } else if compare && fs::read(&present)? != fs::read(&archive)? {
            bail!("{} is published with other contents; release a new commit or revision", present.display());
        }
    }
    Ok(new)
}

fn lint(debs: &[PathBuf], rpms: &[PathBuf]) -> Result<()> {
    if !debs.is_empty() {
        run::command(Command::new("lintian").args(["--no-cfg", "--allow-root", "--fail-on", "error"]).args(debs))?;
    }
    if !rpms.is_empty() {
        run::command(Command::new("rpmlint").args(["--config", "packaging/rpm/rpmlint.toml"]).args(rpms))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_and_maintainer_cannot_add_fields_or_commands() {
        assert_eq!(parse_url(" https://example.org:8443/ha/ ").unwrap(), "https://example.org:8443/ha");
        for refused in ["example.org", "https://", "https://a b", "https://a\nTrusted: yes", "https://a/$x"] {
            assert!(parse_url(refused).is_err(), "{refused}");
        }
        assert!(parse_maintainer("李 明 <li@example.org>").is_ok());
        for refused in ["li@example.org", " <li@example.org>", "Li <li>", "Li\nEssential: yes <li@example.org>"] {
            assert!(parse_maintainer(refused).is_err(), "{refused}");
        }
    }
}
