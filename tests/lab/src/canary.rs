//! Searches for a leaked secret in files, in command output, and in the arguments and environment of every process on
//! the machine, including those of the hosts.

use std::collections::BTreeSet;
use std::fs;
use std::io::BufRead;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::Lab;

/// Interval between process scans. Agents run for at least tens of milliseconds.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Without optimisation, a loop over all bytes takes minutes for the files of three hosts.
fn contains(mut bytes: &[u8], needle: &str) -> bool {
    let Some((first, rest)) = needle.as_bytes().split_first() else { return true };
    while bytes.skip_until(*first).is_ok_and(|skipped| skipped > 0) {
        if bytes.starts_with(rest) {
            return true;
        }
    }
    false
}

/// Files under a directory that contain the secret. Skips sockets and vanished files, and does not follow links.
pub fn files_with(folder: &Path, needle: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut waiting = vec![folder.to_owned()];
    while let Some(folder) = waiting.pop() {
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            let Ok(kind) = entry.file_type() else { continue };
            if kind.is_dir() {
                waiting.push(entry.path());
            } else if kind.is_file() && fs::read(entry.path()).is_ok_and(|bytes| contains(&bytes, needle)) {
                found.push(entry.path());
            }
        }
    }
    found.sort();
    found
}

/// Where a process had the secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeakLocation {
    /// In the arguments of the named program, which all users can read.
    Arguments(String),
    /// In the environment of the named program, which root can read.
    Environment(String),
}

/// A finding, with the control group of the process.
type Leaks = BTreeSet<(String, LeakLocation)>;

/// The program that a process runs, taken from its arguments: on exec, they change before the short name does.
fn program(arguments: &[u8]) -> String {
    let mut words = arguments.split(|byte| *byte == 0).map(|word| {
        let name = word.rsplit(|byte| *byte == b'/').next().unwrap_or(word);
        String::from_utf8_lossy(name).into_owned()
    });
    let first = words.next().unwrap_or_default();
    // Skip the interpreter's name, unless inline code follows.
    let interpreted = first.starts_with("python") || first == "sh" || first == "bash";
    words.next().filter(|second| interpreted && !second.starts_with('-')).unwrap_or(first)
}

fn look(needle: &str, found: &mut Leaks) {
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let path = process.path();
        let read = |name: &str| fs::read(path.join(name)).unwrap_or_default();
        // Read the environment first: if the process calls exec in between, a new environment never pairs with old
        // arguments.
        let environment = read("environ");
        let arguments = read("cmdline");
        let mut note = |seen: fn(String) -> LeakLocation| {
            found.insert((String::from_utf8_lossy(&read("cgroup")).into_owned(), seen(program(&arguments))));
        };
        if contains(&arguments, needle) {
            note(LeakLocation::Arguments);
        }
        if contains(&environment, needle) {
            note(LeakLocation::Environment);
        }
    }
}

/// Scans all processes repeatedly until `finish` is called.
pub struct ProcessWatch {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Leaks>,
}

impl ProcessWatch {
    /// Starts scanning.
    pub fn start(needle: &str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (needle, stopped) = (needle.to_owned(), Arc::clone(&stop));
        let thread = std::thread::spawn(move || {
            let mut found = Leaks::new();
            while !stopped.load(Ordering::Relaxed) {
                look(&needle, &mut found);
                std::thread::sleep(LOOK_EVERY);
            }
            found
        });
        Self { stop, thread }
    }

    /// Returns the findings for one lab only, because other labs on the machine use the same passwords.
    pub fn finish(self, lab: &Lab) -> BTreeSet<LeakLocation> {
        self.stop.store(true, Ordering::Relaxed);
        let found = self.thread.join().unwrap_or_default();
        let group = lab.group().file_name().unwrap_or_default().to_string_lossy().into_owned();
        let ours = found.into_iter().filter(|(place, _)| place.split(['/', '\n']).any(|part| part == group));
        ours.map(|(_, seen)| seen).collect()
    }
}
