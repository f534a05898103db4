//! Reads dpkg's database: the installed packages, their files, and what dpkg is working on. Starts no program.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use rustix::process::{FlockType, fcntl_getlk};

use super::package::{Package, lists_any, stops_any};

const DATABASE: &str = "/var/lib/dpkg";
/// It changes with every installation.
pub(super) const STATUS: &str = "/var/lib/dpkg/status";

/// A package passes through these from its prerm to the end of its postinst (dpkg(1), "Package states").
const UNFINISHED: [&str; 3] = ["half-installed", "unpacked", "half-configured"];

/// Enterprise Linux has a package with dpkg, whose database is empty.
pub(super) fn has_packages() -> bool {
    fs::metadata(STATUS).is_ok_and(|status| status.len() > 0)
}

/// apt holds the first lock also between its runs of dpkg.
pub(super) fn is_working() -> bool {
    let mut locks = ["lock-frontend", "lock"].into_iter().flat_map(|name| File::open(Path::new(DATABASE).join(name)));
    locks.any(|file| fcntl_getlk(&file, &FlockType::WriteLock.into()).is_ok_and(|holder| holder.is_some()))
}

fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&fs::read(Path::new(DATABASE).join(path)).unwrap_or_default()).into_owned()
}

pub(super) fn installed() -> BTreeMap<String, Package> {
    parse_status(&read("status"))
}

pub(super) fn parse_status(status: &str) -> BTreeMap<String, Package> {
    let package = |block: &str| {
        let field = |name: &str| {
            Some(block.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.to_owned())
        };
        let name = field("Package:")?;
        let version = field("Version:")?;
        let architecture = field("Architecture:")?;
        let source = field("Source:").unwrap_or_else(|| name.clone());
        (!block.contains(" ok config-files\n")).then_some((name, Package { source, version, architecture }))
    };
    status.split("\n\n").filter_map(package).collect()
}

/// The files and folders of a package, one on each line.
pub(super) fn file_list(name: &str, package: &Package) -> String {
    let read = |name: &str| fs::read(format!("{DATABASE}/info/{name}.list"));
    let list = read(name).or_else(|_| read(&format!("{name}:{}", package.architecture))).unwrap_or_default();
    String::from_utf8_lossy(&list).into_owned()
}

pub(super) fn package_files(files: &[String]) -> Vec<String> {
    let all = fs::read_dir(Path::new(DATABASE).join("info")).into_iter().flatten().flatten().map(|file| file.path());
    let lists = all.filter(|path| path.extension().is_some_and(|ending| ending == "list")).map(read);
    lists
        .filter(|list| lists_any(list, files))
        .flat_map(|list| Vec::from_iter(list.lines().map(String::from)))
        .collect()
}

pub(super) fn working_on(files: &[String], units: &[String]) -> Option<String> {
    if !is_working() {
        return None;
    }
    // The journal first: dpkg deletes it after it has rewritten the status.
    let journal = fs::read_dir(Path::new(DATABASE).join("updates")).into_iter().flatten().flatten();
    let journal: BTreeSet<PathBuf> =
        journal.map(|file| file.path()).filter(|path| path.extension().is_none()).collect();
    let journal: Vec<String> = journal.iter().map(read).collect();
    let status = read("status");
    let is_related = |name: &str| {
        let mut scripts =
            ["prerm", "preinst", "postrm", "postinst"].into_iter().map(|it| read(format!("info/{name}.{it}")));
        lists_any(&read(format!("info/{name}.list")), files) || scripts.any(|script| stops_any(&script, units))
    };
    let mut packages = unfinished([&status].into_iter().chain(&journal).map(String::as_str)).into_iter();
    let found = packages.find(|(name, architecture)| is_related(name) || is_related(&format!("{name}:{architecture}")));
    found.map(|(name, _)| name.to_owned())
}

/// Name and architecture of each unfinished package. Later entries replace earlier ones. Essential packages,
/// such as the shell, stop no server.
pub(super) fn unfinished<'a>(texts: impl IntoIterator<Item = &'a str>) -> Vec<(&'a str, &'a str)> {
    let entry = |block: &'a str| {
        let field = |name: &str| block.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        if field("Essential:").is_some_and(|value| value == "yes") {
            return None;
        }
        Some(((field("Package:")?, field("Architecture:")?), field("Status:")?.rsplit(' ').next()?))
    };
    let states: BTreeMap<_, _> = texts.into_iter().flat_map(|text| text.split("\n\n")).filter_map(entry).collect();
    states.into_iter().filter(|(_, state)| UNFINISHED.contains(state)).map(|(package, _)| package).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_replaces_the_status() {
        let entry = |name: &str, state: &str| format!("Package: {name}\nStatus: install {state}\nArchitecture: all\n");
        let status = [entry("a", "ok installed"), entry("b", "ok unpacked"), entry("c", "ok unpacked")].join("\n");
        let journal = [entry("a", "reinstreq half-installed"), entry("b", "ok installed")];
        assert_eq!(unfinished([status.as_str(), &journal[0], &journal[1]]), [("a", "all"), ("c", "all")]);
    }
}
