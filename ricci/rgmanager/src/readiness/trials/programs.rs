//! Whether a program can run: its file, its interpreter and its libraries. Other processes read the files, so that a
//! file system that hangs blocks no thread of the daemon.

use std::path::Path;
use std::time::SystemTime;

use machine::process::ProgramOutput;
use machine::systemd::Launch;
use model::agents::footprint::{FootprintItem, things};
use model::conf::services::start_order::start_order;
use model::sentence;
use model::sentence::Sentence;
use model::status::CheckCode;
use rustix::fs::{StatVfsMountFlags, statvfs};

use super::as_user::output_as;
use super::outcome::TrialCheck;
use super::{Step, fails, run};

/// Where packages and administrators install files. Elsewhere, an earlier resource may provide them.
const INSTALLED: [&str; 6] = ["/bin", "/etc", "/lib", "/opt", "/sbin", "/usr"];
/// Where servers write when they start.
const WRITTEN: [&str; 4] = ["/run", "/tmp", "/var/lib", "/var/log"];

pub(super) fn is_installed(path: &str) -> bool {
    INSTALLED.iter().any(|folder| Path::new(path).starts_with(folder))
}

pub(super) fn full_folder() -> Option<TrialCheck> {
    let is_full = |path: &&str| {
        statvfs(*path).is_ok_and(|it| {
            (it.f_blocks > 0 && it.f_bavail == 0)
                || (it.f_files > 0 && it.f_favail == 0)
                || it.f_flag.contains(StatVfsMountFlags::RDONLY)
        })
    };
    let path = WRITTEN.into_iter().find(is_full)?;
    Some(TrialCheck::new(CheckCode::Condition, sentence!("{path} is full or read-only", path)))
}

fn missing_libraries(listed: &str) -> Vec<&str> {
    listed.lines().filter_map(|line| line.trim().strip_suffix(" => not found")).collect()
}

/// What a command has Python run.
#[derive(Debug, PartialEq, Eq)]
struct PythonProgram<'a> {
    python: &'a str,
    /// The path of a script, or the name of a module.
    target: &'a str,
    is_module: bool,
}

impl<'a> PythonProgram<'a> {
    /// `None` for other programs, and for code on the command line.
    fn of(command: &[&'a str]) -> Option<Self> {
        let mut words = command.iter().copied();
        let python = words.next().filter(|path| path.rsplit('/').next().is_some_and(|it| it.starts_with("python")))?;
        while let Some(word) = words.next() {
            let Some(options) = word.strip_prefix('-') else {
                return Some(Self { python, target: word, is_module: false });
            };
            // These options have a value, in the same word or in the next one.
            let Some(at) = options.find(['c', 'm', 'W', 'X']) else { continue };
            let (option, attached) = options[at..].split_at(1);
            let value = if attached.is_empty() { words.next()? } else { attached };
            match option {
                "c" => return None,
                "m" => return Some(Self { python, target: value, is_module: true }),
                _ => {}
            }
        }
        None
    }
}

impl Step<'_> {
    /// Whether the file exists. A missing one is a finding, unless the start may provide it.
    pub(super) async fn file(&mut self, path: &str, code: CheckCode) -> bool {
        if self.covered.iter().any(|folder| Path::new(path).starts_with(folder)) {
            self.skip_provided(code, &self.shown(path));
        } else if !fails("test", &["-e", path]).await {
            return true;
        } else if self.may_be_provided(path).await {
            self.skip_provided(code, &self.shown(path));
        } else {
            let path = self.shown(path);
            self.find(code, sentence!("{path} does not exist", path));
        }
        false
    }

    pub(super) fn skip_provided(&mut self, code: CheckCode, what: &str) {
        self.skip(code, sentence!("{what}, because the start may provide it", what));
    }

    /// A fault that some programs have and run with, such as a script with an archive at its end. The owner proves that
    /// only if it has started with the present file.
    pub(super) async fn find_in_file(&mut self, path: &str, text: Sentence) {
        let changed = run("stat", &["-Lc%.3Z", "--", path]).await.and_then(|it| it.stdout.trim().parse::<f64>().ok());
        let started = self.started.and_then(|at| at.duration_since(SystemTime::UNIX_EPOCH).ok());
        let is_new = self.trial.is_owner() && changed > started.map(|since| since.as_secs_f64());
        self.find(if is_new { CheckCode::Requirement } else { CheckCode::Condition }, text);
    }

    /// Whether the start on this standby may create the file, or mount something over it.
    pub(super) async fn may_be_provided(&self, path: &str) -> bool {
        let resolved = run("realpath", &["--canonicalize-missing", "--", path]).await;
        let target = resolved.as_ref().map_or(path, |ended| ended.stdout.trim_end());
        !self.trial.is_owner() && (self.is_stored(target) || (self.is_preceded && !is_installed(target)))
    }

    /// Whether the path lies on a file system of a service.
    pub(super) fn is_stored(&self, file: &str) -> bool {
        let mut used = self.trial.conf.services.iter().flat_map(start_order).flat_map(things);
        used.any(|it| matches!(it, FootprintItem::MountPoint { path, .. } if Path::new(file).starts_with(&path)))
    }

    /// A program that is named without its folder.
    pub(super) async fn command(&mut self, path: &str, code: CheckCode) {
        if fails("sh", &["-c", "PATH=$PATH:/usr/local/sbin:/usr/local/bin; command -v -- \"$0\"", path]).await {
            self.find(code, sentence!("{path} does not exist", path));
        }
    }

    pub(super) async fn program(&mut self, path: &str, launch: &Launch) {
        if !self.file(path, CheckCode::Installation).await {
            return;
        }
        if fails("test", &["-x", path]).await {
            return self.find(CheckCode::Installation, sentence!("{path} is not executable", path));
        }
        let head = run("head", &["--bytes=256", "--", path]).await;
        let Some(ProgramOutput { stdout: head, code: Some(0), .. }) = head else { return };
        if head.is_empty() {
            return self.find(CheckCode::Requirement, sentence!("the program {path} is an empty file", path));
        }
        let Some(line) = head.strip_prefix("#!").and_then(|rest| rest.split('\n').next()) else {
            return self.libraries(path, launch).await;
        };
        let mut words = line.split([' ', '\t']).filter(|word| !word.is_empty());
        match (words.next(), words.next()) {
            _ if line.ends_with('\r') => {
                self.find(CheckCode::Requirement, sentence!("{path} has Windows line endings", path))
            }
            (Some("/usr/bin/env"), Some(name)) => self.command(name, CheckCode::Condition).await,
            (Some(shell @ ("/bin/sh" | "/bin/bash")), _) => {
                if fails(shell, &["-n", path]).await {
                    self.find_in_file(path, sentence!("{path} has a syntax error", path)).await;
                }
            }
            (Some(interpreter), _) => drop(self.file(interpreter, CheckCode::Installation).await),
            (None, _) => {}
        }
    }

    /// The program may belong to another user, so ldd gets no more privileges than the program.
    async fn libraries(&mut self, path: &str, launch: &Launch) {
        let listed = run("setpriv", &["--reuid=65534", "--regid=65534", "--clear-groups", "ldd", path]).await;
        // A static program has no libraries, but ldd also fails for one that it cannot read.
        if listed.is_none_or(|it| missing_libraries(&it.stdout).is_empty() && it.is_success()) {
            return;
        }
        // The environment or the mounts of the unit may supply them.
        let command = ["sh", "-c", r#"echo "folders=$$LD_LIBRARY_PATH"; ldd "$$0""#, path];
        match Box::pin(self.run_as_unit(launch, &command)).await {
            Ok(tested) => {
                let code = if tested.lacks_mounts { CheckCode::Condition } else { CheckCode::Requirement };
                let folders = tested.output.lines().find_map(|line| line.strip_prefix("folders=")).unwrap_or_default();
                let may_be_stored = !self.trial.is_owner() && folders.split(':').any(|folder| self.is_stored(folder));
                for library in missing_libraries(&tested.output) {
                    match may_be_stored {
                        true => self.skip_provided(code, library),
                        false => {
                            self.find(code, sentence!("{path} needs the missing library {library}", path, library))
                        }
                    }
                }
            }
            Err(error) => {
                let why = error.reason();
                self.skip(CheckCode::Requirement, sentence!("the libraries of {path}, because {why}", path, why))
            }
        }
    }

    /// The modules of a Python program. Those that only its own settings locate are missing on the owner too.
    pub(super) async fn modules(&mut self, launch: &Launch, user: Option<&[String; 2]>, command: &[&str]) {
        let head = run("head", &["--bytes=256", "--", command[0]]).await.map(|ended| ended.stdout).unwrap_or_default();
        let line = head.strip_prefix("#!").and_then(|rest| rest.lines().next()).unwrap_or_default();
        let words = line.split_whitespace().chain(command.iter().copied());
        let words: Vec<&str> = words.skip_while(|word| word.ends_with("/env") || *word == "-S").collect();
        let Some(PythonProgram { python, target, is_module }) = PythonProgram::of(&words) else { return };
        let folder = Path::new(launch.directory.as_ref().map_or("/", |(folder, _)| folder));
        let resolve = |path: &str| folder.join(path).to_string_lossy().into_owned();
        let path = &if is_module { target.to_owned() } else { resolve(target) };
        // Full paths are checked with the other words of the command.
        let is_relative = !is_module && !target.starts_with('/');
        if is_relative && (launch.directory.is_none() || !self.file(path, CheckCode::Condition).await) {
            return;
        }
        let variable = launch.environment.iter().filter_map(|variable| variable.strip_prefix("PYTHONPATH="));
        let searched = variable.flat_map(|value| value.split(':')).chain(is_module.then_some("."));
        let searched = Vec::from_iter(searched.map(resolve));
        let mut line = vec![python, "-Bc", include_str!("missing_modules.py"), path];
        line.extend(searched.iter().map(String::as_str));
        let Some(missing) = output_as(user, &line).await else {
            let why = sentence!("Python cannot read it");
            return self.skip(CheckCode::Condition, sentence!("the libraries of {path}, because {why}", path, why));
        };
        for library in missing.lines() {
            self.find(CheckCode::Condition, sentence!("{path} needs the missing library {library}", path, library));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn python_runs_a_script_or_a_module() {
        for (command, expected) in [
            ("/usr/bin/python3 server.py -m 5", Some(("server.py", false))),
            ("python3 -u -W ignore -Xutf8 /opt/a.py", Some(("/opt/a.py", false))),
            ("/opt/venv/bin/python -um shop.web", Some(("shop.web", true))),
            ("python3 -mshop", Some(("shop", true))),
            ("python3 -c pass", None),
            ("/usr/bin/perl server.py", None),
        ] {
            let program = PythonProgram::of(&Vec::from_iter(command.split(' ')));
            assert_eq!(program.map(|it| (it.target, it.is_module)), expected, "{command}");
        }
    }
}
