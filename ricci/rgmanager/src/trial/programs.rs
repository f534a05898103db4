//! Whether a program can run: its file, its interpreter, its libraries, and the settings of common servers. Other
//! processes read the files, so that a file system that hangs blocks no thread of the daemon.

use std::path::Path;

use engine::Operation;
use management::formats::{commands, quotes};
use node::process::Ended;
use rustix::fs::{StatVfsMountFlags, statvfs};
use shared::agents::footprint::{Thing, things};
use shared::sentence;
use shared::sentence::Text;
use shared::tree::start_order;

use super::inputs::output_as;
use super::read_only::WITHOUT_NETWORK;
use super::{Step, Weight, fails, run};
use crate::cause::cause;

/// Where packages and administrators install files. Elsewhere, an earlier resource may provide them.
const INSTALLED: [&str; 6] = ["/bin", "/etc", "/lib", "/opt", "/sbin", "/usr"];
/// Where servers write when they start.
const WRITTEN: [&str; 4] = ["/run", "/tmp", "/var/lib", "/var/log"];
/// How servers report a missing file or folder.
const MISSING: [&str; 4] = ["No such file", "does not exist", "Cannot access", "not a directory"];

/// The variable with which an instance of Apache selects its settings on Debian.
pub(super) const APACHE_FOLDER: &str = "APACHE_CONFDIR=";

/// Servers that can test their settings: the options for that, and the options of the start that the test needs too.
const TESTS: [(&[&str], &[&str], &[&str]); 3] = [
    (&["nginx"], &["-t", "-q"], &["-c", "-p"]),
    (&["apache2ctl", "apachectl", "httpd"], &["-t"], &["-f", "-d", "-D"]),
    (&["haproxy"], &["-c"], &["-f"]),
];

pub(super) fn is_installed(path: &str) -> bool {
    INSTALLED.iter().any(|folder| Path::new(path).starts_with(folder))
}

pub(super) fn full_folder() -> Option<(Weight, Text)> {
    let is_full = |path: &&str| {
        statvfs(*path).is_ok_and(|it| {
            (it.f_blocks > 0 && it.f_bavail == 0)
                || (it.f_files > 0 && it.f_favail == 0)
                || it.f_flag.contains(StatVfsMountFlags::RDONLY)
        })
    };
    let path = WRITTEN.into_iter().find(is_full)?;
    Some((Weight::Difference, sentence!("{path} is full or read-only", path).into()))
}

/// Whether a test of nginx has failed because it ran without a network.
pub(super) fn lacks_network(output: &str) -> bool {
    output.contains("host not found") || output.contains("Cannot assign requested address")
}

impl Step<'_> {
    /// The test of nginx listens on its ports, which would disturb clients and a real start. It ignores ports that are
    /// in use, so systemd reports every port as such.
    async fn run_test(&self, command: &[&str]) -> Option<Ended> {
        if !command[0].ends_with("nginx") {
            return self.run_read_only(&[], command, &[]).await.ok()?;
        }
        let limits = ["-pSystemCallFilter=~bind:EADDRINUSE", "-pLogLevelMax=crit", "-pRuntimeMaxSec=60", "--"];
        let unit = [&["systemd-run", "--quiet", "--wait", "--pipe", "--collect"][..], &limits].concat();
        if let Ok(ended) = self.run_read_only(&unit, command, &[]).await
            && ended.as_ref().is_none_or(|ended| ended.code == Some(0) || ended.stderr.contains("[emerg]"))
        {
            return ended;
        }
        // systemd-run needs D-Bus.
        let ended = self.run_read_only(&WITHOUT_NETWORK, command, &[]).await.ok()?;
        ended.filter(|ended| ended.stderr.contains("[emerg]") && !lacks_network(&ended.stderr))
    }

    /// Whether the file exists. A missing one is a finding, unless the start may provide it.
    pub(super) async fn file(&mut self, path: &str, weight: Weight) -> bool {
        if !fails("test", &["-e", path]).await {
            return true;
        }
        if !self.may_be_provided(path).await {
            self.find(weight, sentence!("{path} does not exist", path));
        }
        false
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
        used.any(|it| matches!(it, Thing::MountPoint { path, .. } if Path::new(file).starts_with(&path)))
    }

    /// A program that is named without its folder.
    pub(super) async fn command(&mut self, path: &str) {
        if fails("sh", &["-c", "PATH=$PATH:/usr/local/sbin:/usr/local/bin; command -v -- \"$0\"", path]).await {
            self.find(Weight::Difference, sentence!("{path} does not exist", path));
        }
    }

    pub(super) async fn program(&mut self, path: &str) {
        if !self.file(path, Weight::Certain).await {
            return;
        }
        if fails("test", &["-x", path]).await {
            return self.find(Weight::Certain, sentence!("{path} is not executable", path));
        }
        let head = run("head", &["--bytes=256", "--", path]).await;
        let Some(Ended { stdout: head, code: Some(0), .. }) = head else { return };
        if head.is_empty() {
            return self.find(Weight::Difference, sentence!("the program {path} is an empty file", path));
        }
        let Some(line) = head.strip_prefix("#!").and_then(|rest| rest.split('\n').next()) else {
            return self.libraries(path).await;
        };
        let mut words = line.split([' ', '\t']).filter(|word| !word.is_empty());
        match (words.next(), words.next()) {
            _ if line.ends_with('\r') => self.find(Weight::Likely, sentence!("{path} has Windows line endings", path)),
            (Some("/usr/bin/env"), Some(name)) => self.command(name).await,
            (Some(shell @ ("/bin/sh" | "/bin/bash")), _) => {
                if fails(shell, &["-n", path]).await {
                    self.find(Weight::Difference, sentence!("{path} has a syntax error", path));
                }
            }
            (Some(interpreter), _) => drop(self.file(interpreter, Weight::Certain).await),
            (None, _) => {}
        }
    }

    /// The program may belong to another user, so ldd runs without privileges.
    async fn libraries(&mut self, path: &str) {
        let listed = run("setpriv", &["--reuid=65534", "--regid=65534", "--clear-groups", "ldd", path]).await;
        let lines = listed.iter().flat_map(|ended| ended.stdout.lines());
        for library in lines.filter_map(|line| line.trim().strip_suffix(" => not found")) {
            self.find(Weight::Difference, sentence!("{path} needs the missing library {library}", path, library));
        }
    }

    /// The modules of a Python program. Those that only its own settings locate are missing on the owner too.
    pub(super) async fn modules(&mut self, user: Option<&[String; 2]>, command: &[&str]) -> Option<()> {
        let head = run("head", &["--bytes=256", "--", command.first()?]).await?.stdout;
        let line = head.strip_prefix("#!").and_then(|rest| rest.lines().next()).unwrap_or_default();
        let words = line.split_whitespace().chain(command.iter().copied());
        let mut words = words.filter(|word| !word.starts_with('-') && !word.ends_with("/env"));
        let (python, path) = (words.next()?, words.next()?);
        python.rsplit('/').next()?.strip_prefix("python")?;
        for library in output_as(user, &[python, "-Bc", include_str!("missing_modules.py"), path]).await?.lines() {
            self.find(Weight::Difference, sentence!("{path} needs the missing library {library}", path, library));
        }
        Some(())
    }

    /// Has the server of this command line test its settings.
    pub(super) async fn settings(&mut self, command: &[&str], weight: Weight) -> Option<()> {
        let program = command.first()?.rsplit('/').next()?;
        let (_, test, kept) = TESTS.iter().find(|(names, ..)| names.contains(&program))?;
        let kept = command.windows(2).filter(|pair| kept.contains(&pair[0])).flatten();
        let arguments =
            Some(Vec::from_iter(test.iter().chain(kept).copied())).filter(|it| !it.concat().contains('$'))?;
        let line = match command.iter().find(|word| word.starts_with(APACHE_FOLDER)) {
            Some(variable) => [vec!["env", *variable, command[0]], arguments].concat(),
            None => [vec![command[0]], arguments].concat(),
        };
        let output = self.run_test(&line).await.filter(|ended| ended.code != Some(0))?.stderr;
        // Apache begins with a harmless notice about its ServerName.
        let output = Vec::from_iter(output.lines().filter(|line| !line.starts_with("AH00558"))).join("\n");
        // Only the owner has the address and the storage.
        let lacks_address = output.contains("Cannot assign requested address");
        let lacks_storage = self.is_preceded && MISSING.iter().any(|words| output.contains(words));
        if lacks_storage && let Some(path) = output.split(['"', '\'']).skip(1).step_by(2).find(|it| is_installed(it)) {
            self.file(path, Weight::Difference).await;
        }
        if !lacks_address && !lacks_storage {
            // Every line of a test is about settings, and nginx quotes values with their line breaks.
            let output = self.without_secrets(&output);
            let message = output.find("[emerg]").and_then(|at| output[at..].split("\nnginx: ").next());
            let lines: Vec<String> = match message {
                Some(message) => vec![quotes::reduce(message)],
                None => output.lines().map(quotes::reduce).collect(),
            };
            let (cause, command) = (cause(&lines.join("\n"), Operation::Start), commands::line(line));
            let cause = sentence!("{cause} (for the full message, run on that node: {command})", cause, command);
            self.find(weight, sentence!("{program} rejects its configuration: {cause}", program, cause));
        }
        Some(())
    }
}
