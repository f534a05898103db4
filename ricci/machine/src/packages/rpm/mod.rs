//! Queries rpm's database: the installed packages, their files, and what rpm or dnf is working on. The format of the
//! database is private, so this runs `rpm --query`, which also answers during a transaction. Every function blocks.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use rustix::process::{Flock, FlockType, Pid, fcntl_getlk};

use super::package::{Package, lists_any, stops_any};
use crate::atomic_files::FileIdentity;
use crate::process::inheriting;

/// Of Enterprise Linux 10 and 9. Debian's rpm uses a folder in the user's home, which does not describe the system.
const FOLDERS: [&str; 2] = ["/usr/lib/sysimage/rpm", "/var/lib/rpm"];
const DATABASE: &str = "rpmdb.sqlite";
/// SQLite writes a transaction here first.
const JOURNAL: &str = "rpmdb.sqlite-wal";
/// rpm holds it for a whole transaction with all scripts, also when dnf runs that. dnf's own locks cover downloads too.
const LOCK: &str = ".rpm.lock";
const QUERY_LIMIT_S: &str = "30";
/// The unit of times in /proc.
const TICKS_PER_SECOND: u64 = 100;
/// The first bytes of a package file. One that rpm has downloaded has no ending.
const MAGIC: [u8; 4] = [0xed, 0xab, 0xee, 0xdb];
/// Units run their programs, but their upgrade stops no server.
const ESSENTIAL: [&str; 5] = ["bash", "coreutils", "coreutils-single", "util-linux", "util-linux-core"];

/// The formats begin each package with this character, which paths and scripts do not contain.
const SEPARATOR: char = '\u{1e}';
const WITH_VERSION: &str = "\u{1e}%{NAME} %{EVR} %{ARCH} %{SOURCERPM}\n[%{FILENAMES}\n]";
const WITH_SCRIPTS: &str = "\u{1e}%{NAME}\n[%{FILENAMES}\n]%{PREIN}\n%{POSTIN}\n%{PREUN}\n%{POSTUN}\n";

#[derive(Debug)]
pub(super) struct Database {
    folder: PathBuf,
}

impl Database {
    /// That of this machine. A query without one would create it.
    pub(super) fn find() -> Option<Self> {
        FOLDERS.into_iter().find_map(|folder| Self::at(Path::new(folder)))
    }

    fn at(folder: &Path) -> Option<Self> {
        folder.join(DATABASE).is_file().then(|| Self { folder: folder.to_owned() })
    }

    /// It changes with every installation, and with no query. Queries touch an empty journal.
    pub(super) fn identity(&self) -> [Option<FileIdentity>; 2] {
        let journal = self.folder.join(JOURNAL);
        let has_journal = journal.metadata().is_ok_and(|file| file.len() > 0);
        [FileIdentity::of(&self.folder.join(DATABASE)), FileIdentity::of(&journal).filter(|_| has_journal)]
    }

    fn run_query(&self, format: &str, selection: &[&str]) -> std::io::Result<Output> {
        let folder = self.folder.to_string_lossy();
        let rpm = ["--signal=KILL", QUERY_LIMIT_S, "rpm", "--dbpath", &folder];
        let query = ["--query", "--nosignature", "--nodigest", "--queryformat", format];
        inheriting::blocking_output("timeout", &[&rpm[..], &query, selection].concat(), Stdio::piped())
    }

    /// What rpm has found. It also fails if only a part of the selection is unknown.
    fn query(&self, format: &str, selection: &[&str]) -> String {
        let output = self.run_query(format, selection).map(|ended| ended.stdout).unwrap_or_default();
        String::from_utf8_lossy(&output).into_owned()
    }

    /// Each package with its files and folders, one on each line.
    pub(super) fn installed(&self) -> Result<BTreeMap<String, (Package, String)>, String> {
        let ended = self.run_query(WITH_VERSION, &["--all"]).map_err(|error| error.to_string())?;
        if !ended.status.success() {
            return Err(format!("{} ({})", String::from_utf8_lossy(&ended.stderr).trim(), ended.status));
        }
        Ok(parse_installed(&String::from_utf8_lossy(&ended.stdout)))
    }

    pub(super) fn package_files(&self, files: &[String]) -> Vec<String> {
        let selection: Vec<&str> = ["--file", "--"].into_iter().chain(files.iter().map(String::as_str)).collect();
        let output = self.query("[%{FILENAMES}\n]", &selection);
        output.lines().filter(|line| line.starts_with('/')).map(String::from).collect()
    }

    fn transaction(&self) -> Option<Flock> {
        let lock = File::open(self.folder.join(LOCK)).ok()?;
        fcntl_getlk(&lock, &FlockType::ReadLock.into()).ok()?
    }

    pub(super) fn is_working(&self) -> bool {
        self.transaction().is_some()
    }

    /// rpm records no unfinished packages. A package is open from its first script until it is in the database, and its
    /// last script runs at the end of the transaction.
    pub(super) fn working_on(&self, files: &[String], units: &[String]) -> Option<String> {
        let installer = self.transaction()?.pid?;
        // The open files first: rpm closes one after it has recorded the package.
        let mut packages = String::new();
        for file in open_packages(installer) {
            packages += &self.query(WITH_SCRIPTS, &["--package", "--nomanifest", "--", &file]);
        }
        let times = self.query("%{INSTALLTIME} %{NAME}\n", &["--all"]);
        let new = installed_since(&times, start_time_s(installer)?);
        if !new.is_empty() {
            packages += &self.query(WITH_SCRIPTS, &[&["--"], &new[..]].concat());
        }
        related(&packages, files, units).map(str::to_owned)
    }
}

/// The paths of the package files that a process has open.
fn open_packages(process: Pid) -> Vec<String> {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", process.as_raw_nonzero())).into_iter().flatten().flatten();
    let is_package = |path: &PathBuf| {
        let mut magic = [0; 4];
        path.is_file() && File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == MAGIC
    };
    let packages = descriptors.map(|descriptor| descriptor.path()).filter(is_package);
    packages.map(|path| path.to_string_lossy().into_owned()).collect()
}

/// In seconds since 1970, rounded down.
fn start_time_s(process: Pid) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.as_raw_nonzero())).ok()?;
    // Field 22 of proc_pid_stat(5). The name before it may contain spaces.
    let ticks: u64 = stat.rsplit_once(") ")?.1.split(' ').nth(19)?.parse().ok()?;
    let system = fs::read_to_string("/proc/stat").ok()?;
    let boot_s: u64 = system.lines().find_map(|line| line.strip_prefix("btime "))?.parse().ok()?;
    Some(boot_s + ticks / TICKS_PER_SECOND)
}

pub(super) fn installed_since(times: &str, since_s: u64) -> Vec<&str> {
    let packages = times.lines().filter_map(|line| line.split_once(' '));
    packages.filter(|(time, _)| time.parse().is_ok_and(|time: u64| time >= since_s)).map(|(_, name)| name).collect()
}

/// The first package in the format `WITH_SCRIPTS` that has one of these files or stops one of these units.
pub(super) fn related<'a>(packages: &'a str, files: &[String], units: &[String]) -> Option<&'a str> {
    let all = packages.split(SEPARATOR).skip(1).filter_map(|package| package.split_once('\n'));
    let mut servers = all.filter(|(name, _)| !ESSENTIAL.contains(name));
    servers.find(|(_, text)| lists_any(text, files) || stops_any(text, units)).map(|(name, _)| name)
}

pub(super) fn parse_installed(output: &str) -> BTreeMap<String, (Package, String)> {
    let mut all: BTreeMap<String, (Package, String)> = BTreeMap::new();
    let mut packages: Vec<_> = output.split(SEPARATOR).filter_map(|package| package.split_once('\n')).collect();
    // The order of installation differs between nodes.
    packages.sort_unstable();
    for (header, files) in packages {
        let [name, version, architecture, source_file] = header.split(' ').collect::<Vec<_>>()[..] else { continue };
        // As in samba-4.20.2-2.el9.src.rpm.
        let source = source_file.rsplitn(3, '-').nth(2).unwrap_or(name);
        // Kernels are installed in several versions, and libraries for several processors.
        let (package, list) = all.entry(name.to_owned()).or_default();
        *package = Package { source: source.into(), version: version.into(), architecture: architecture.into() };
        list.push_str(files);
    }
    all
}

#[cfg(test)]
mod tests;
