//! The paths that hold the settings of a server: what only its packages have in /etc, what has its name there, its own
//! unit, and what the unit names. It reads no settings.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use machine::atomic_files::off_loop;
use machine::packages::Packages;
use machine::systemd::{self, Bus, Server, Unit, is_needed_by_node, systemctl};
use management::wire::service_files::Programs;
use model::conf::services::service_files::{FileSet, PATHS_MAX, is_plain, is_within};
use node::service_files::version::{Content, Tree};
use node::service_files::{Result, cannot_read};

use super::program_roots::{self, ProgramHints, ProgramRoots};
use super::scan::Scanner;

const SHOW_WAIT: Duration = Duration::from_secs(20);
const PROPERTIES: &str = "--property=ExecStartPre,ExecStart,Environment,EnvironmentFiles,WorkingDirectory,User";
/// Folders of /etc in which packages have files for another program, even if that is not installed.
const OF_OTHERS: &str = "alternatives apache2 apm apparmor apparmor.d apt avahi bash_completion.d cron.d cron.daily \
    cron.hourly cron.monthly cron.weekly dbus-1 dnf fail2ban firewalld httpd init init.d insserv.conf.d ld.so.conf.d \
    lighttpd logcheck logrotate.d modprobe.d monit munin needrestart nginx pki ppp profile.d rc.d resolvconf rsyslog.d \
    runit rwtab.d selinux ssl sv sysctl.d systemd tmpfiles.d udev ufw xinetd.d dhcp/dhclient-enter-hooks.d \
    dhcp/dhclient-exit-hooks.d";
/// Settings that Enterprise Linux packages with the client library of a server, each with the server's source package.
const OF_CLIENT_LIBRARY: [(&str, [&str; 2]); 2] =
    [("mariadb", ["/etc/my.cnf", "/etc/my.cnf.d"]), ("mysql", ["/etc/my.cnf", "/etc/my.cnf.d"])];
/// Where administrators install files.
const LOCAL: [&str; 3] = ["/etc/", "/opt/", "/usr/local/"];
/// Endings of the files that a server writes.
const OUTPUT: [&str; 9] = ["log", ".pid", ".sock", ".lock", ".out", ".db", ".sqlite", ".sqlite3", ".state"];

/// What systemd knows about the programs.
#[derive(Default)]
struct UnitHints {
    /// Of units and packages.
    names: BTreeSet<String>,
    /// Their packages are those of the server.
    packaged: BTreeSet<String>,
    named: BTreeSet<String>,
    /// They count also before they exist.
    drop_ins: BTreeSet<String>,
    /// Working directories, each with the user of its unit.
    folders: Vec<(String, String)>,
    programs: Vec<ProgramHints>,
}

pub(super) fn named_paths(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| letter.is_whitespace() || "=;,:\"'".contains(letter));
    let is_input = |path: &&str| is_plain(path) && !OUTPUT.iter().any(|ending| path.ends_with(ending));
    words.map(|word| word.trim_end_matches('/')).filter(is_input).map(str::to_owned).collect()
}

fn is_of_others(path: &str) -> bool {
    OF_OTHERS.split(' ').any(|folder| path.strip_prefix("/etc/").is_some_and(|rest| is_within(rest, folder)))
}

impl UnitHints {
    async fn add_unit(&mut self, Unit { id, file, processes, .. }: &Unit) -> Result<()> {
        let shown = systemctl::run(&["show", PROPERTIES, "--", id], SHOW_WAIT).await;
        let shown = shown.map_err(|error| cannot_read(id, error))?.stdout;
        let value = |name: &str| shown.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
        self.folders.extend(value("WorkingDirectory=").zip(value("User=")));
        self.named.extend(named_paths(&shown).into_iter().chain([file.to_owned()]));
        self.drop_ins.insert(format!("/etc/systemd/system/{id}.d"));
        let stem = id.rsplit_once('.').unwrap_or_default().0;
        // The folders of the package also have the settings of other instances.
        if let Some((server, instance)) = stem.split_once('@') {
            self.named.extend(named_paths(&format!("/etc/{server}/{}", instance.replace('-', "/"))));
        } else if id.ends_with(".service") {
            self.names.insert(stem.to_owned());
            self.packaged.extend([file.to_owned(), format!("/lib/systemd/system/{id}")]);
        }
        self.programs.push(ProgramHints {
            name: id.clone(),
            text: shown,
            file: file.clone(),
            processes: processes.clone(),
        });
        Ok(())
    }

    /// The largest paths in /etc that no other package shares.
    fn of_packages(&mut self, packages: &Packages) -> BTreeSet<String> {
        let own: BTreeSet<&String> =
            self.packaged.iter().flat_map(|path| packages.of(path)).filter(|name| *name != "systemd").collect();
        let sources: BTreeSet<&String> = own.iter().map(|name| &packages.all[*name].source).collect();
        self.names.extend(own.iter().chain(&sources).map(|name| (*name).clone()));
        let is_own = |name: &String| sources.contains(&packages.all[name].source) && !name.ends_with("-client");
        let mut found = BTreeSet::new();
        let mut shared = BTreeSet::from(["/etc", "/etc/default", "/etc/sysconfig"]);
        for (path, users) in
            packages.paths.iter().filter(|(path, users)| path.starts_with("/etc/") && users.iter().any(is_own))
        {
            let holds_others = OF_OTHERS.split(' ').any(|folder| is_within(&format!("/etc/{folder}"), path));
            match users.iter().all(is_own) && !holds_others && !shared.contains(path.as_str()) {
                _ if is_of_others(path) => false,
                true => found.insert(path.clone()),
                false => shared.insert(path),
            };
        }
        for (server, paths) in OF_CLIENT_LIBRARY {
            // A source package can have a version in its name, as mariadb10.11 has.
            if sources.iter().any(|source| source.starts_with(server)) {
                found.extend(paths.map(str::to_owned));
            }
        }
        // Packages do not list the files that their scripts generate.
        for (folder, name) in shared.iter().flat_map(|folder| self.names.iter().map(move |name| (folder, name))) {
            found.extend(["", ".conf", ".d"].map(|ending| format!("{folder}/{name}{ending}")));
        }
        found
    }

    fn paths(mut self, is_allowed: impl Fn(&str) -> bool) -> BTreeSet<String> {
        let packages = Packages::read();
        let scan = |paths: BTreeSet<String>| Scanner::default().scan(&FileSet { paths, ..FileSet::default() });
        let mut found = self.of_packages(&packages);
        found.extend(self.named.into_iter().filter(|path| match Path::new(path).is_dir() {
            true => path.starts_with("/etc/") && !is_of_others(path),
            false if is_of_others(path) && packages.of(path).next().is_some() => false,
            false => LOCAL.iter().any(|folder| path.starts_with(folder)) && !path.starts_with("/etc/ssl/certs/ca-"),
        }));
        // A working directory in which the server can write may hold its data.
        for (folder, user) in
            self.folders.into_iter().filter(|(folder, _)| LOCAL.iter().any(|it| folder.starts_with(it)))
        {
            let is_read_only = |tree: Arc<Tree>| {
                tree.values().all(|entry| {
                    entry.user == "root" && (entry.mode & 0o022 == 0 || matches!(entry.content, Content::Link(_)))
                })
            };
            if !["", "root", "0"].contains(&user.as_str()) && scan([folder.clone()].into()).is_ok_and(is_read_only) {
                found.insert(folder);
            }
        }
        found.retain(|path| Path::new(path).symlink_metadata().is_ok());
        found.extend(self.drop_ins);
        // Only the link itself would be copied.
        let targets = found.iter().filter_map(|path| Path::new(path).canonicalize().ok()?.to_str().map(str::to_owned));
        let targets: Vec<String> = targets.filter(|path| LOCAL.iter().any(|folder| path.starts_with(folder))).collect();
        found.extend(targets);
        let mut paths: BTreeSet<String> = BTreeSet::new();
        for path in found {
            let is_new = paths.len() < PATHS_MAX && !paths.iter().any(|folder| is_within(&path, folder));
            // Settings that exceed the limits are reported. A large program is no setting.
            let fits = || {
                let is_real =
                    Path::new(&path).parent().is_some_and(|folder| machine::atomic_files::resolved(folder) == folder);
                is_real && (path.starts_with("/etc/") || scan(paths.iter().chain([&path]).cloned().collect()).is_ok())
            };
            if is_new && is_allowed(&path) && fits() {
                paths.insert(path);
            }
        }
        paths
    }
}

/// The files of administrators to which links lead out of these paths.
pub fn linked(files: &FileSet, tree: &Tree, is_allowed: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let links = tree.iter().filter(|(_, entry)| matches!(entry.content, Content::Link(_)));
    let targets = links.filter_map(|(path, _)| Path::new(path).canonicalize().ok()?.to_str().map(str::to_owned));
    let is_local = |path: &String| {
        let is_foreign = path.starts_with("/usr/") || (path.starts_with("/var/") && Path::new(path).is_dir());
        !is_foreign || ["/usr/local/", "/var/www/"].iter().any(|folder| path.starts_with(folder))
    };
    let is_outside = |path: &String| !files.paths.iter().any(|root| is_within(path, root));
    targets.filter(|path| is_local(path) && is_outside(path) && is_allowed(path)).collect()
}

/// Those targets of links in a proposal and a declaration that fit into the limits beside the proposal. They are only
/// compared: the target of a certificate changes with each renewal, and a folder may hold data.
pub fn behind_links(
    proposed: &FileSet,
    (declared, disk): (&FileSet, &Tree),
    is_allowed: impl Fn(&str) -> bool,
) -> BTreeSet<String> {
    let mut scanner = Scanner::default();
    let mut compared = proposed.clone();
    let all = FileSet { paths: &proposed.paths | &declared.paths, ..FileSet::default() };
    // The comparison reports what cannot be read.
    let targets =
        &linked(&all, &scanner.scan(proposed).unwrap_or_default(), &is_allowed) | &linked(&all, disk, &is_allowed);
    for path in targets.into_iter().take(PATHS_MAX.saturating_sub(proposed.paths.len())) {
        compared.paths.insert(path.clone());
        if scanner.scan(&compared).is_err() {
            compared.paths.remove(&path);
        }
    }
    &compared.paths - &proposed.paths
}

pub async fn propose(programs: &Programs, is_allowed: impl Fn(&str) -> bool + Send + 'static) -> Result<FileSet> {
    Ok(Box::pin(propose_with_programs(programs, is_allowed)).await?.0)
}

/// Also returns where the release of the server is, unless packages have installed it.
pub async fn propose_with_programs(
    programs: &Programs,
    is_allowed: impl Fn(&str) -> bool + Send + 'static,
) -> Result<(FileSet, ProgramRoots)> {
    let mut clues = UnitHints::default();
    let bus = &mut Bus::default();
    for name in programs.units.iter().filter(|name| systemd::is_running() && !is_needed_by_node(name)) {
        let server = Box::pin(Server::read(bus, name)).await.map_err(|error| cannot_read(name, error))?;
        for unit in server.permanent_units().filter(|unit| !unit.is_missing()) {
            Box::pin(clues.add_unit(unit)).await?;
        }
    }
    clues.packaged.extend(programs.files.iter().cloned());
    clues.named.extend(programs.files.iter().cloned());
    let script = |path: &String| ProgramHints { name: path.clone(), text: path.clone(), ..ProgramHints::default() };
    clues.programs.extend(programs.files.iter().map(script));
    let find = move || {
        let roots = program_roots::find(&clues.programs, &is_allowed);
        (FileSet { paths: clues.paths(is_allowed), ..FileSet::default() }, roots)
    };
    Ok(off_loop(find).await)
}
