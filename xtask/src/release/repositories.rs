//! The apt and dnf repositories of a release, made by apt-ftparchive and createrepo_c from all packages in the folder.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::key::{self, Key};
use crate::packaging::build::ARCHITECTURES;
use crate::run;

/// The name of the repository on a machine.
pub(super) const NAME: &str = "luci-ricci";

/// A package gets its name when it is complete.
fn add(archives: &[PathBuf], folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    for archive in archives {
        let partial = folder.join(".partial");
        fs::copy(archive, &partial).with_context(|| format!("cannot write to {}", folder.display()))?;
        fs::rename(partial, folder.join(archive.file_name().context("a package has no name")?))?;
    }
    Ok(())
}

pub(super) fn add_to_apt(folder: &Path, archives: &[PathBuf], url: &str, key: &Key) -> Result<()> {
    let (root, suite) = (folder.join("apt"), folder.join("apt/dists/stable"));
    add(archives, &root.join("pool"))?;
    let ftparchive = |words: &[&str], file: &Path| {
        let mut command = Command::new("apt-ftparchive");
        command.args(["--no-md5", "--no-sha1", "--no-sha512"]).args(words).current_dir(&root);
        run::command(command.stdout(File::create(file)?))
    };
    for architecture in ARCHITECTURES {
        let index = suite.join(format!("main/binary-{architecture}"));
        fs::create_dir_all(&index)?;
        ftparchive(&["--arch", architecture, "packages", "pool"], &index.join("Packages"))?;
    }
    let architectures = format!("Architectures={}", ARCHITECTURES.join(" "));
    let fields = [&format!("Origin={NAME}"), "Suite=stable", "Codename=stable", "Components=main", &architectures];
    let fields = fields.map(|field| format!("-oAPT::FTPArchive::Release::{field}"));
    let words: Vec<&str> = fields.iter().map(String::as_str).chain(["release", "dists/stable"]).collect();
    // Outside of the suite, or it would list itself.
    let unsigned = root.join("Release");
    ftparchive(&words, &unsigned)?;
    key.sign_inline(&unsigned, &suite.join("InRelease"))?;
    fs::remove_file(unsigned)?;
    // With the key inside, one download adds the repository. In a field, a dot stands for an empty line.
    let indented: Vec<String> =
        key.public()?.lines().map(|line| format!("\n {}", if line.is_empty() { "." } else { line })).collect();
    let sources =
        format!("Types: deb\nURIs: {url}/apt\nSuites: stable\nComponents: main\nSigned-By:{}\n", indented.concat());
    Ok(fs::write(folder.join(format!("{NAME}.sources")), sources)?)
}

pub(super) fn add_to_dnf(folder: &Path, archives: &[PathBuf], url: &str, key: &Key) -> Result<()> {
    let root = folder.join("rpm");
    add(archives, &root)?;
    run::command(Command::new("createrepo_c").args(["--quiet", "--no-database"]).arg(&root))?;
    key.sign_beside(&root.join("repodata/repomd.xml"))?;
    let checks = format!("gpgcheck=1\nrepo_gpgcheck=1\ngpgkey={url}/{}\n", key::FILE);
    let repo = format!("[{NAME}]\nname=luci and ricci\nbaseurl={url}/rpm\nenabled=1\n{checks}");
    Ok(fs::write(folder.join(format!("{NAME}.repo")), repo)?)
}

/// For packages that are downloaded by hand.
pub(super) fn write_checksums(folder: &Path, key: &Key) -> Result<()> {
    let mut names = Vec::new();
    for (place, ending) in [("apt/pool", ".deb"), ("rpm", ".rpm")] {
        let entries = fs::read_dir(folder.join(place)).into_iter().flatten().flatten();
        let paths = entries.map(|entry| format!("{place}/{}", entry.file_name().display()));
        names.extend(paths.filter(|path| path.ends_with(ending)));
    }
    names.sort();
    let sums = folder.join("SHA256SUMS");
    run::command(Command::new("sha256sum").args(names).current_dir(folder).stdout(File::create(&sums)?))?;
    key.sign_beside(&sums)
}
