//! Archives of Debian's packages for hosts, which have no network. They are downloaded once for each system.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::{LabOptions, image};

/// On the hosts, it has a folder for each package, with its archive and those that it needs.
pub const ARCHIVES: &str = "/var/cache/archives";

/// The line that installs these packages on a host, enabled but not started.
pub fn install_line(packages: &[&str]) -> String {
    let missing = format!("for it in {}; do dpkg -s $it >/dev/null 2>&1 || ls $it/*.deb; done", packages.join(" "));
    format!(
        "cd {ARCHIVES} && printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d && \
         DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends -oDpkg::Options::=--force-unsafe-io \
         $({missing} | sort -ut/ -k2 | sed 's,^,./,') && rm /usr/sbin/policy-rc.d"
    )
}

impl LabOptions {
    /// Gives the hosts these packages in [`ARCHIVES`], also those that are installed.
    pub fn with_archives(self, packages: &[&str]) -> Result<Self> {
        let debian = image::find()?.pop().context("the image has no layer")?;
        let folder = debian.with_file_name("archives");
        fs::create_dir_all(folder.join("lists/partial"))?;
        let lock = File::create(folder.join("lock"))?;
        lock.lock()?;
        for (index, package) in packages.iter().filter(|package| !folder.join(package).exists()).enumerate() {
            fs::create_dir_all(folder.join("new/partial"))?;
            if index == 0 {
                apt_get(&debian, &folder, &["update"])?;
            }
            apt_get(
                &debian,
                &folder,
                &["install", "--download-only", "--reinstall", "--no-install-recommends", package],
            )?;
            fs::rename(folder.join("new"), folder.join(package))?;
        }
        Ok(self.bind(folder, ARCHIVES))
    }

    /// Gives hosts with Debian 12 the lists and archives of an upgrade to Debian 13, in `lists` and `new` of [`ARCHIVES`].
    /// `packages`: further arguments of that upgrade.
    pub fn with_next_release(self, packages: &[&str]) -> Result<Self> {
        let debian = image::find()?.pop().context("the image has no layer")?;
        let folder = debian.with_file_name("next-release");
        let (sources, done) = (folder.join("sources.list"), folder.join("done"));
        if fs::read_to_string(&done).ok() != Some(packages.join(" ")) {
            ["lists/partial", "new/partial"].into_iter().try_for_each(|it| fs::create_dir_all(folder.join(it)))?;
            fs::write(
                &sources,
                fs::read_to_string(debian.join("etc/apt/sources.list"))?.replace("bookworm", "trixie"),
            )?;
            let sources = format!("-oDir::Etc::sourcelist={}", sources.display());
            apt_get(&debian, &folder, &[&sources, "-oAcquire::GzipIndexes=false", "update"])?;
            let upgrade = [sources.as_str(), "dist-upgrade", "--download-only", "--no-install-recommends"];
            apt_get(&debian, &folder, &[&upgrade[..], packages].concat())?;
            fs::write(done, packages.join(" "))?;
        }
        Ok(self.bind(folder, ARCHIVES))
    }
}

fn apt_get(debian: &Path, folder: &Path, words: &[&str]) -> Result<()> {
    let (debian, folder) = (debian.display(), folder.display());
    let places = [
        format!("-oDir::State::status={debian}/var/lib/dpkg/status"),
        format!("-oDir::Etc::sourcelist={debian}/etc/apt/sources.list"),
        format!("-oDir::State::lists={folder}/lists"),
        format!("-oDir::Cache::pkgcache={folder}/pkgcache.bin"),
        format!("-oDir::Cache::archives={folder}/new"),
    ];
    let options = ["-qy", "-oDir::Etc::sourceparts=-", "-oDir::Cache::srcpkgcache=", "-oDebug::NoLocking=1"];
    let ended = Command::new("timeout").args(["10m", "apt-get"]).args(options).args(places).args(words).output()?;
    ensure!(ended.status.success(), "apt-get {}: {}", words.join(" "), String::from_utf8_lossy(&ended.stderr));
    Ok(())
}
