//! Images of hosts with the habits of another distribution, made from the packages of Debian 12 by the scripts in
//! `tests/lab/profiles`. Each has two layers above Debian: the system, and repositories with our packages and with
//! updates. Our packages are not installed, so the system stays as it is when they change.

use std::fs;
use std::hash::Hash;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use clap::ValueEnum;

use super::image::{self, Purpose, Suite};
use crate::packaging::build::{Build, Revision};
use crate::packaging::{deb, rpm};
use crate::{packages, progress, run};

const SCRIPTS: &str = "tests/lab/profiles";

/// Arguments: the layers below, the folder of the new layer, the scripts, the one to run, the archives.
const RUN_SCRIPT: &str = r#"
below=$1 new=$2 scripts=$3 script=$4; shift 4
mkdir "$new/tree" "$new/work" "$new/root"
mount -t overlay overlay -o "lowerdir=$below,upperdir=$new/tree,workdir=$new/work" "$new/root"
mount -t proc -o ro proc "$new/root/proc"
mount -t tmpfs tmpfs "$new/root/mnt"
mkdir "$new/root/mnt/archives"
cp "$@" "$new/root/mnt/archives"
cp -r "$scripts" "$new/root/mnt/profiles"
DEBIAN_FRONTEND=noninteractive HOME=/root TMPDIR=/tmp chroot "$new/root" sh "/mnt/profiles/$script"
"#;

/// The packages of Debian for which hosts like Ubuntu get an update, with those that need their exact version.
const UPDATED: &[&str] = &[
    "apache2",
    "apache2-bin",
    "apache2-data",
    "apache2-utils",
    "corosync",
    "corosync-qdevice",
    "libc6",
    "libpam-systemd",
    "libsystemd-shared",
    "libsystemd0",
    "systemd",
    "systemd-sysv",
];

/// The distribution that hosts resemble.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum)]
pub(crate) enum HostProfile {
    Ubuntu,
    EnterpriseLinux,
}

impl HostProfile {
    fn name(self) -> &'static str {
        match self {
            Self::Ubuntu => "ubuntu",
            Self::EnterpriseLinux => "enterprise-linux",
        }
    }

    fn packages(self) -> &'static [&'static str] {
        match self {
            Self::Ubuntu => &["apparmor", "needrestart", "netplan.io", "rust-coreutils", "ufw", "unattended-upgrades"],
            Self::EnterpriseLinux => &["createrepo-c", "dnf", "firewalld", "network-manager", "rpm"],
        }
    }

    /// The profiles that the tests with these parts of names need.
    pub(crate) fn of_tests(names: &[String]) -> impl Iterator<Item = Self> {
        [Self::Ubuntu, Self::EnterpriseLinux].into_iter().filter(|profile| {
            let module = format!("like_{}", profile.name().replace('-', "_"));
            let selects = |name: &String| name.contains(&module) || format!("profiles::{module}").contains(name);
            names.is_empty() || names.iter().any(selects)
        })
    }

    /// Makes the image as far as it has changed. `ours`: our Debian packages. Returns the path of the list.
    pub(crate) fn install(self, ours: &[PathBuf]) -> Result<PathBuf> {
        let (folder, _lock) = image::locked_folder()?;
        let base = image::base(&folder, Suite::Bookworm, Purpose::Tests)?;
        let mut layers = vec![base.clone()];
        let system = self.layer(&layers, "system.sh", &self.packages(), |_| image::download(&base, self.packages()))?;
        layers.insert(0, system);
        let contents = (read_all(ours)?, read_tree(Path::new("packaging"))?, UPDATED);
        let repository = self.layer(&layers, "repository.sh", &contents, |scratch| match self {
            Self::Ubuntu => Ok([ours, &image::download(&base, UPDATED)?].concat()),
            Self::EnterpriseLinux => two_builds_as_rpm(ours, scratch),
        })?;
        layers.insert(0, repository);
        image::write_list(&folder, &format!("{}-like-{}", image::LIST, self.name()), &layers)
    }

    /// The layer that a script of this profile makes above others. `archives` gets a temporary folder, and is called
    /// only if the layer does not exist for these `inputs`.
    fn layer(
        self,
        below: &[PathBuf],
        script: &str,
        inputs: &impl Hash,
        archives: impl FnOnce(&Path) -> Result<Vec<PathBuf>>,
    ) -> Result<PathBuf> {
        let script = format!("{}/{script}", self.name());
        let key = image::key(&(below, RUN_SCRIPT, &script, read_tree(Path::new(SCRIPTS))?, inputs));
        let layer = below[0].with_file_name(format!("packages-{key}"));
        if layer.exists() {
            return Ok(layer);
        }
        let new = image::begin(&layer)?;
        let scratch = new.join("scratch");
        fs::create_dir(&scratch)?;
        let trees: Vec<String> = below.iter().map(|layer| layer.join("tree").display().to_string()).collect();
        // Mounts and processes end with the shell. The scripts of firewalls must not reach the machine's network.
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "--net", "--pid", "--fork", "--kill-child", "sh", "-euc", RUN_SCRIPT, "sh"]);
        unshare.arg(trees.join(":")).arg(&new).args([SCRIPTS, &script]).args(archives(&scratch)?);
        progress::step(&format!("running {SCRIPTS}/{script}"), &mut unshare)?;
        fs::remove_dir_all(scratch)?;
        image::finish(&new, &layer)
    }
}

/// The releases 1 and 2 of our RPM packages. Their programs come from the Debian packages, which have stripped them.
fn two_builds_as_rpm(ours: &[PathBuf], scratch: &Path) -> Result<Vec<PathBuf>> {
    packages::install(packages::RPM)?;
    let programs = scratch.join("programs");
    let unpacked = scratch.join("unpacked");
    fs::create_dir(&programs)?;
    for archive in ours {
        run::command(Command::new("dpkg-deb").arg("--extract").arg(archive).arg(&unpacked))?;
    }
    for (name, path) in deb::PACKAGES.iter().flat_map(deb::Package::binaries) {
        fs::rename(unpacked.join(path), programs.join(name))?;
    }
    let mut build = Build { programs, ..Build::debug()? };
    let mut archives = rpm::pack_into(scratch, &build)?;
    build.revision = Revision { name: "2".to_owned(), ..build.revision };
    archives.extend(rpm::pack_into(scratch, &build)?);
    Ok(archives)
}

fn read_all(files: &[PathBuf]) -> Result<Vec<Vec<u8>>> {
    files.iter().map(|file| Ok(fs::read(file)?)).collect()
}

/// The contents of all files below a folder, in the order of their paths.
fn read_tree(path: &Path) -> Result<Vec<u8>> {
    if !path.is_dir() {
        return Ok(fs::read(path)?);
    }
    let mut entries: Vec<PathBuf> = fs::read_dir(path)?.flatten().map(|entry| entry.path()).collect();
    entries.sort();
    Ok(entries.iter().map(|entry| read_tree(entry)).collect::<Result<Vec<_>>>()?.concat())
}
