//! Finds the folders of a release that no package has installed: from what a unit names, from its environment files and
//! wrapper scripts, and from its running processes. What it cannot compare is listed. Every function blocks.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;

use machine::packages::Packages;
use management::wire::service_files::file_list;
use model::conf::services::service_files::{PATHS_MAX, is_plain, is_within};
use model::sentence;
use model::sentence::Sentence;

use super::programs::{is_cache, is_program};

/// Each folder in one of these belongs to one application, and so does each folder in a home directory.
const APPLICATIONS: [&str; 4] = ["/opt/", "/srv/", "/usr/local/", "/var/www/"];
const HOMES: &str = "/home/";
/// Folders of `/usr/local` that all applications share.
const SHARED: &str = "bin etc games include lib lib64 libexec man sbin share src var";
/// Their files belong to packages or to the kernel, or are compared as settings.
const OF_SYSTEM: &str = "/bin /dev /etc /lib /lib64 /proc /run /sbin /sys /usr";
/// Servers keep their data there.
const OF_DATA: &str = "/tmp /var";
/// The variables that list the folders of modules and libraries.
const SEARCH_PATHS: &str = "CLASSPATH GEM_PATH LD_LIBRARY_PATH NODE_PATH PERL5LIB PYTHONPATH RUBYLIB";
const SCRIPTS_MAX: usize = 32;
const TEXT_BYTES_MAX: u64 = 256 << 10;
/// The further processes of a unit are its workers.
const PROCESSES_MAX: usize = 16;

/// What is known about one unit or script.
#[derive(Debug, Default)]
pub(super) struct ProgramHints {
    pub(super) name: String,
    /// Its commands, environment and working directory, as `systemctl show` prints them.
    pub(super) text: String,
    /// The file of the unit.
    pub(super) file: String,
    pub(super) processes: Vec<u32>,
}

/// Where the release of a server is.
#[derive(Debug, Clone, Default)]
pub struct ProgramRoots {
    /// One can be within another, so that a program is compared even if its folder is too large.
    pub paths: BTreeSet<String>,
    /// Each text says what is not compared, and why.
    pub skipped: Vec<Sentence>,
}

/// The paths that a server uses.
#[derive(Default)]
struct UsedPaths {
    named: BTreeSet<String>,
    /// Working directories, and those in which an interpreter looks for modules.
    folders: BTreeSet<String>,
    /// The scripts and environment files that were read.
    read: BTreeSet<String>,
    /// Units and scripts that may use further paths.
    unclear: BTreeSet<String>,
}

/// The full paths in a command line, a shell script or an environment file.
pub(super) fn paths_in(text: &str) -> Vec<String> {
    let lines = text.lines().filter(|line| line.starts_with("#!") || !line.trim_start().starts_with('#'));
    let is_separator = |letter: char| letter.is_whitespace() || "=;,:\"'`()<>|&$*!".contains(letter);
    let path = |word: &str| {
        // As in -I/opt/shop or ${HOME:-/opt/shop}.
        let path = if word.starts_with('-') { &word[word.find('/')?..] } else { word };
        let path = path.trim_end_matches(['/', '}']);
        is_plain(path).then(|| path.to_owned())
    };
    lines.flat_map(|line| line.split(is_separator)).filter_map(path).collect()
}

/// Whether a word joins a variable and a path, as `$BASE/bin` does.
fn computes_paths(text: &str) -> bool {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.flat_map(str::split_whitespace).any(|word| word.contains(['$', '`']) && word.contains('/'))
}

fn is_in(folders: &str, path: &str) -> bool {
    folders.split(' ').any(|folder| is_within(path, folder))
}

fn is_local(path: &str) -> bool {
    APPLICATIONS.iter().chain([&HOMES]).any(|folder| path.starts_with(folder))
}

/// `/opt/shop` for `/opt/shop/bin/server`.
fn application_of(path: &str) -> Option<&str> {
    let rest = match path.strip_prefix(HOMES) {
        Some(rest) => rest.split_once('/')?.1,
        None => APPLICATIONS.iter().find_map(|parent| path.strip_prefix(parent))?,
    };
    let name = rest.split('/').next()?;
    Some(&path[..path.len() - rest.len() + name.len()]).filter(|folder| !is_shared(folder))
}

fn resolved(path: &str) -> Option<String> {
    Path::new(path).canonicalize().ok()?.into_os_string().into_string().ok()
}

/// The beginning of a regular file, and whether that is all of it.
fn read_text(path: &str) -> Option<(String, bool)> {
    if !Path::new(path).is_file() {
        return None;
    }
    let mut bytes = Vec::new();
    let length = std::fs::File::open(path).ok()?.take(TEXT_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some((String::from_utf8_lossy(&bytes).into_owned(), (length as u64) < TEXT_BYTES_MAX))
}

fn is_shell_script(path: &str, text: &str) -> bool {
    let interpreter = text.strip_prefix("#!").and_then(|rest| rest.lines().next()).unwrap_or_default();
    path.ends_with(".sh") || interpreter.split_whitespace().any(|word| word.ends_with("sh"))
}

impl UsedPaths {
    fn add(&mut self, hints: &ProgramHints, packages: &Packages) {
        let values = |name: &'static str| hints.text.lines().filter_map(move |line| line.strip_prefix(name));
        let folders = values("WorkingDirectory=").map(|folder| folder.trim_start_matches(['!', '-']).to_owned());
        self.folders.extend(folders);
        let environment = BTreeSet::from_iter(values("EnvironmentFiles=").flat_map(paths_in));
        let mut is_computed = computes_paths(&hints.text);
        let mut open = paths_in(&hints.text);
        while let Some(path) = open.pop() {
            let is_settings =
                environment.contains(&path) || path.starts_with("/etc/default/") || path.ends_with(".env");
            let is_own = is_local(&path) || !is_in(OF_SYSTEM, &path) || is_within(&path, "/etc");
            let may_be_wrapper = is_own && packages.of(&path).next().is_none();
            self.named.insert(path.clone());
            if self.read.contains(&path) || !(is_settings || may_be_wrapper) {
                continue;
            }
            let found = read_text(&path).filter(|(text, _)| is_settings || is_shell_script(&path, text));
            let Some((text, is_whole)) = found else { continue };
            if !is_whole || self.read.len() >= SCRIPTS_MAX {
                is_computed = true;
                continue;
            }
            is_computed |= computes_paths(&text);
            open.extend(paths_in(&text));
            self.read.insert(path);
        }
        // The workers of a packaged server, as of Samba or PHP-FPM, enter the folders of its users.
        let is_packaged = packages.of(&hints.file).next().is_some() && !is_computed;
        let mut is_observed = false;
        for pid in hints.processes.iter().filter(|_| !is_packaged).take(PROCESSES_MAX) {
            is_observed |= self.add_process(*pid);
        }
        if is_computed && !is_observed {
            self.unclear.insert(hints.name.clone());
        }
    }

    /// Returns whether the process could be read.
    fn add_process(&mut self, pid: u32) -> bool {
        let link = |name: &str| {
            let target = std::fs::read_link(format!("/proc/{pid}/{name}")).ok()?;
            Some(target.to_str()?.trim_end_matches(" (deleted)").to_owned())
        };
        let words = |name: &str| {
            let text = read_text(&format!("/proc/{pid}/{name}")).unwrap_or_default().0;
            Vec::from_iter(text.split('\0').map(str::to_owned))
        };
        let Some((program, folder)) = link("exe").zip(link("cwd")) else { return false };
        self.named.insert(program);
        self.folders.insert(folder);
        for word in words("cmdline") {
            self.named.extend(paths_in(&word));
            self.named.insert(word);
        }
        for (name, value) in words("environ").iter().filter_map(|variable| variable.split_once('=')) {
            if name == "PATH" {
                self.named.extend(paths_in(value));
            } else if SEARCH_PATHS.split(' ').any(|known| known == name) {
                self.folders.extend(paths_in(value).into_iter().filter(|path| !is_shared(path)));
                self.named.extend(paths_in(value));
            }
        }
        true
    }

    /// The programs and their folders. A link counts with its target.
    fn candidates(&self) -> BTreeSet<String> {
        let with_targets = |paths: &BTreeSet<String>| {
            let paths = paths.iter().filter(|path| is_plain(path));
            BTreeSet::from_iter(paths.flat_map(|path| resolved(path).into_iter().chain([path.clone()])))
        };
        let named = with_targets(&self.named);
        let mut found = with_targets(&self.folders);
        found.retain(|path| Path::new(path).is_dir() && is_plain(path) && (is_local(path) || !is_in(OF_DATA, path)));
        let is_program_file = |path: &&String| {
            Path::new(path).is_file() && rustix::fs::stat(*path).is_ok_and(|stat| is_program(path, &stat))
        };
        found.extend(named.iter().filter(is_program_file).cloned());
        // A folder such as /srv/data needs more than a mention.
        let mentioned = named.iter().filter_map(|path| application_of(path));
        let mentioned = mentioned.filter(|folder| !folder.rsplit('/').next().is_some_and(is_cache));
        let applications = found.iter().filter_map(|path| application_of(path)).chain(mentioned);
        found.extend(Vec::from_iter(applications.filter(|path| Path::new(path).is_dir()).map(str::to_owned)));
        found
    }
}

fn is_shared(path: &str) -> bool {
    path.strip_prefix("/usr/local/").is_some_and(|name| SHARED.split(' ').any(|shared| shared == name))
}

/// Leaves out the paths that are within another one.
fn outermost(paths: BTreeSet<String>) -> Vec<String> {
    let is_inner = |path: &String| paths.iter().any(|other| other != path && is_within(path, other));
    paths.iter().filter(|path| !is_inner(path)).cloned().collect()
}

/// `is_allowed`: whether the service could declare a path. Its storage moves with it, and the files of another service
/// are compared for that one.
pub(super) fn find(all: &[ProgramHints], is_allowed: impl Fn(&str) -> bool) -> ProgramRoots {
    let packages = Packages::read();
    let mut used = UsedPaths::default();
    for hints in all {
        used.add(hints, &packages);
    }
    let mut roots = ProgramRoots::default();
    let [mut elsewhere, mut mixed, mut surplus] = [const { BTreeSet::new() }; 3];
    for path in used.candidates() {
        // Unlike a path on storage, a folder that only contains some has room for other files.
        if !is_allowed(&path) && !is_allowed(&format!("{path}/.other")) {
            continue;
        }
        let list = match is_local(&path) {
            false if is_in(OF_SYSTEM, &path) => continue,
            false => &mut elsewhere,
            true if !is_allowed(&path) => &mut mixed,
            true if roots.paths.len() >= PATHS_MAX => &mut surplus,
            true => &mut roots.paths,
        };
        list.insert(path);
    }
    surplus.retain(|path| !roots.paths.iter().any(|root| is_within(path, root)));
    let reasons = [
        (elsewhere, sentence!("only folders below /opt, /srv, /usr/local, /var/www and /home are compared")),
        (mixed, sentence!("the folder includes storage, or files that are synchronized for another service")),
        (surplus, sentence!("there are too many folders or files to compare between the nodes")),
    ];
    for (paths, why) in reasons.into_iter().filter(|(paths, _)| !paths.is_empty()) {
        roots.skipped.push(sentence!(
            "the programs in {path}, because {why}",
            path = file_list(&outermost(paths)),
            why
        ));
    }
    for name in used.unclear {
        roots.skipped.push(sentence!("the programs that {name} calls through a path that contains variables", name));
    }
    roots
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn paths_are_found_in_commands_scripts_and_variables() {
        for (text, expected) in [
            ("argv[]=/bin/sh -c cd /opt/blog && exec ./run", "/bin/sh /opt/blog"),
            ("APP=${APP:-/opt/shop}; (cd \"/srv/a/\"; java -cp /opt/b/*:/opt/c)", "/opt/shop /srv/a /opt/b /opt/c"),
            ("# was /opt/old\nperl -I/opt/lib $BASE/opt/x /opt/shop/$VERSION/run", "/opt/lib /opt/shop"),
        ] {
            assert_eq!(paths_in(text).join(" "), expected, "{text}");
        }
    }

    #[test]
    fn folder_of_an_application_is_not_a_shared_one() {
        for (path, expected) in [
            ("/opt/shop", Some("/opt/shop")),
            ("/opt/shop/bin/server", Some("/opt/shop")),
            ("/home/ann/shop/server.py", Some("/home/ann/shop")),
            ("/home/ann", None),
            ("/usr/local/bin/shop", None),
            ("/usr/bin/python3", None),
        ] {
            assert_eq!(application_of(path), expected, "{path}");
        }
    }

    #[test]
    fn wrapper_is_followed_and_computed_paths_need_a_running_process() {
        // Not in TMPDIR, which can be /dev/shm: nothing below /dev counts as a wrapper.
        let temporary = tempfile::tempdir_in("/tmp").unwrap();
        let folder = temporary.path().canonicalize().unwrap().display().to_string();
        std::fs::write(format!("{folder}/start"), format!("#!/bin/sh\n. {folder}/inner.sh\n")).unwrap();
        std::fs::write(format!("{folder}/inner.sh"), format!("{folder}/start; cd /opt/shop; $BASE/run")).unwrap();
        std::fs::write(format!("{folder}/variables"), "LIBRARY=/srv/library").unwrap();
        let text =
            format!("ExecStart={{ path={folder}/start }}\nEnvironmentFiles={folder}/variables (ignore_errors=no)");
        let used = |processes| {
            let mut used = UsedPaths::default();
            let hints = ProgramHints { name: "shop".into(), text: text.clone(), processes, ..ProgramHints::default() };
            used.add(&hints, &Packages::default());
            used
        };
        let stopped = used(Vec::new());
        assert!(stopped.named.contains("/opt/shop") && stopped.named.contains("/srv/library"));
        assert_eq!(Vec::from_iter(stopped.unclear), ["shop"]);

        let mut command = Command::new("cat");
        command.current_dir(&folder).env_clear().env("PYTHONPATH", "/opt/modules");
        let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        // The kernel shows the environment only once the program runs.
        std::io::Write::write_all(server.stdin.as_mut().unwrap(), b"a").unwrap();
        server.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let running = used(vec![server.id()]);
        server.wait().unwrap();
        assert_eq!(running.folders, BTreeSet::from([folder, "/opt/modules".to_owned()]));
        assert!(running.unclear.is_empty());
    }
}
