//! The folders in which any server keeps data: where its processes write and work, and what its units and its package
//! declare. Reads no settings of the server.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;
use machine::atomic_files::off_loop;
use machine::packages::package_files;
use machine::systemd::Server;
use management::wire::servers::DataDirectory;

use super::config::entries;
use super::disk;

/// Workers use the same folders.
const PROCESSES_MAX: usize = 32;
const FOLDERS_MAX: usize = 8;

/// Programs, settings, logs, and what does not outlast a boot (file-hierarchy(7)).
const NO_DATA: &str = "/bin /boot /dev /etc /lib /lib64 /proc /root /run /sbin /sys /tmp /usr /var/lock /var/log \
    /var/run /var/tmp /var/empty /var/lib/systemd /var/lib/dpkg /var/lib/sss";

/// These have a folder for each program or user.
const COMMON: [&str; 11] = [
    "/var/lib/private",
    "/var/lib",
    "/var/spool",
    "/var/cache",
    "/var/opt",
    "/var",
    "/srv",
    "/opt",
    "/home",
    "/mnt",
    "/",
];

/// The folder of the server that has this path.
fn folder_of(path: &Path) -> Option<PathBuf> {
    if NO_DATA.split(' ').any(|other| path.starts_with(other)) {
        return None;
    }
    let (common, rest) = COMMON.iter().find_map(|common| Some((Path::new(common), path.strip_prefix(common).ok()?)))?;
    Some(common.join(rest.iter().next()?))
}

/// In the same order, but caches last.
fn folders_of(paths: impl Iterator<Item = PathBuf>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let folders = paths.filter_map(|path| folder_of(&path)).filter(|it| seen.insert(it.clone()) && it.is_dir());
    let mut folders: Vec<String> = folders.filter_map(|it| it.into_os_string().into_string().ok()).collect();
    folders.sort_by_key(|folder| folder.starts_with("/var/cache/"));
    folders.truncate(FOLDERS_MAX);
    folders
}

/// A folder of root without any file is only a place to run in, as for chroot(2).
fn may_have_data(folder: &Path) -> bool {
    let has_content = |entry: &PathBuf| entry.is_file() || entries(entry).iter().any(|it| it.is_file() || it.is_dir());
    user_id(folder).is_some() || entries(folder).iter().any(has_content)
}

/// The most likely one first.
pub(super) async fn in_use(server: &Server) -> Vec<String> {
    let processes: Vec<u32> = server.processes().take(PROCESSES_MAX).collect();
    let declared = server.units().iter().flat_map(|unit| &unit.state_directories);
    let declared: Vec<PathBuf> = declared.map(|name| Path::new("/var/lib").join(name)).collect();
    off_loop(move || {
        let working: Vec<PathBuf> =
            processes.iter().flat_map(|pid| fs::read_link(format!("/proc/{pid}/cwd"))).collect();
        let mut written: Vec<PathBuf> = processes.iter().copied().flat_map(machine::open_files::written_by).collect();
        written.retain(|file| file.extension().is_none_or(|ending| ending != "log") && file.is_file());
        written.sort_by_key(|file| !working.iter().any(|it| folder_of(it) == folder_of(file)));
        // Elsewhere, the working directory usually has the program.
        let working = working.into_iter().filter(|path| path.starts_with("/var") || path.starts_with("/srv"));
        folders_of(
            written
                .into_iter()
                .chain(declared.iter().flat_map(fs::canonicalize))
                .chain(working.filter(|it| may_have_data(it))),
        )
    })
    .await
}

/// Many servers open their files only for a moment, and a stopped one has none open.
fn of_package(unit_file: &str) -> Vec<String> {
    let files = package_files(&[unit_file.to_owned()]);
    // A package creates the home of its user only when it is installed.
    let accounts = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let homes = accounts.lines().filter_map(|line| line.split(':').nth(5));
    let has_settings = |home: &&str| files.contains(&format!("/etc/{}", home.rsplit('/').next().unwrap_or_default()));
    let all = homes.filter(has_settings).chain(files.iter().map(String::as_str));
    let is_data =
        |path: &&str| ["/var/lib/", "/var/spool/", "/var/www/", "/srv/"].iter().any(|it| path.starts_with(it));
    folders_of(all.filter(is_data).map(PathBuf::from).filter(|it| may_have_data(it)))
}

/// The owner of the folder or of its first entry, unless that is root.
fn user_id(folder: &Path) -> Option<u32> {
    let all: BTreeSet<PathBuf> = entries(folder).into_iter().chain([folder.to_owned()]).collect();
    all.iter().flat_map(fs::symlink_metadata).map(|file| file.uid()).find(|user| *user != 0)
}

/// With their sizes. `chosen` is among them if it exists.
pub(super) async fn measured(server: &Server, chosen: Option<&str>) -> Vec<DataDirectory> {
    let mut folders = in_use(server).await;
    if folders.is_empty() {
        let file = server.main().file.clone();
        folders = off_loop(move || of_package(&file)).await;
    }
    if let Some(chosen) = chosen.filter(|chosen| Path::new(chosen).is_dir()) {
        // The administrator knows which part of a folder is data.
        folders.retain(|folder| !Path::new(chosen).starts_with(folder));
        folders.insert(0, chosen.to_owned());
    }
    join_all(folders.iter().map(Path::new).map(|folder| disk::data(folder, folder, user_id(folder)))).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_stands_for_the_folder_of_its_program() {
        for (path, expected) in [
            ("/var/spool/postfix/pid/master.pid", Some("/var/spool/postfix")),
            ("/var/lib/private/app/db", Some("/var/lib/private/app")),
            ("/data/a/b", Some("/data")),
            ("/var/log/app/today", None),
            ("/var/lib", None),
            ("/", None),
            ("socket:[12]", None),
        ] {
            assert_eq!(folder_of(Path::new(path)), expected.map(PathBuf::from), "{path}");
        }
    }
}
