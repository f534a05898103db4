//! Runs a test in a transient unit with the user, environment and mounts of a server's unit.
//!
//! It never gets the managed directories, which systemd would delete at its end, or a setting that adds a dependency:
//! `WorkingDirectory=` would mount a shared disk of fstab. The output goes to a file, because `systemd-run --pipe` needs
//! the bus daemon.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use machine::selinux;
use machine::systemd::Launch;
use model::sentence;
use model::sentence::Sentence;

use super::read_only::{SkipReason, TestResult, judge};
use super::{Step, fails, run};
use crate::resources::output::quoted_settings;

const OPTIONS: [&str; 7] = [
    "--collect",
    "--description=Check by rgmanager",
    "-pType=oneshot",
    "-pDefaultDependencies=no",
    "-pTimeoutStartSec=30",
    "-pLogLevelMax=crit",
    "--setenv=LC_ALL=C",
];
/// The test of nginx listens on its ports, which would disturb clients and a real start. It ignores ports that are in
/// use, so systemd reports every port as such.
const NO_PORTS: &str = "-pSystemCallFilter=~bind:EADDRINUSE";
/// Arguments: the working directory, the command. The last line has its exit code.
/// SELinux runs a server in its own domain, which may write to a pipe of this shell, but not to the file.
const WRAPPER: &str = r#"cd "$0" 2>/dev/null; { "$@"; printf '\nexit %s' $?; } 2>&1 | /bin/cat"#;
/// The SELinux type of the file. systemd may not write to the one that this daemon's files get.
const OUTPUT_TYPE: &str = "var_run_t";
/// A test that ends without a result after this time has timed out.
const SLOW: Duration = Duration::from_secs(25);

/// Why a test has no result. Each reason is a clause that follows "because".
pub(super) enum UnitTestError {
    /// The test cannot be made for this unit, or on this node.
    Impossible(Sentence),
    /// It should have run.
    NotRun(Sentence),
    TimedOut(Sentence),
}

impl UnitTestError {
    pub(super) fn reason(self) -> Sentence {
        let (Self::Impossible(why) | Self::NotRun(why) | Self::TimedOut(why)) = self;
        why
    }
}

/// The first line of an error of systemd-run, without the name of the unit, which differs with each run.
fn cause_in(errors: &str) -> String {
    let words = errors.lines().find(|line| !line.starts_with("Running as unit")).unwrap_or_default().split(' ');
    let words = words.map(|word| if word.starts_with("run-") { "the test" } else { word });
    Vec::from_iter(words).join(" ").trim_end_matches('.').to_owned()
}

/// Deleted also if the trial is canceled.
struct OutputFile(PathBuf);

impl Drop for OutputFile {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.0));
    }
}

fn quoted(path: &str) -> String {
    format!("\"{}\"", path.replace('\\', r"\\").replace('"', "\\\""))
}

fn user_and_environment(launch: &Launch) -> Vec<String> {
    let mut all: Vec<String> = launch.environment.iter().map(|variable| format!("--setenv={variable}")).collect();
    let dash = |is_optional: bool| if is_optional { "-" } else { "" };
    all.extend(
        launch.environment_files.iter().map(|(path, may_lack)| format!("-pEnvironmentFile={}{path}", dash(*may_lack))),
    );
    all.extend(launch.user.iter().map(|user| format!("-pUser={user}")));
    all.extend(launch.group.iter().map(|group| format!("-pGroup={group}")));
    all.extend(launch.further_groups.iter().map(|group| format!("-pSupplementaryGroups={group}")));
    all
}

impl Step<'_> {
    /// Also returns whether a mount with files is left out. systemd would create a missing mount point.
    async fn mounts(&self, launch: &Launch) -> (Vec<String>, bool) {
        let mut all = Vec::new();
        let mut lacks_one = false;
        all.extend(launch.protect_home.iter().map(|value| format!("-pProtectHome={value}")));
        all.extend(launch.inaccessible.iter().map(|path| format!("-pInaccessiblePaths={}", quoted(path))));
        for folder in &launch.temporary_folders {
            match fails("test", &["-d", folder]).await {
                true => lacks_one = true,
                false => all.push(format!("-pTemporaryFileSystem={}", quoted(folder))),
            }
        }
        for bind in &launch.binds {
            let is_temporary =
                !lacks_one && launch.temporary_folders.iter().any(|it| Path::new(&bind.target).starts_with(it));
            let has_target = is_temporary || !fails("test", &["-e", &bind.target]).await;
            if fails("test", &["-e", &bind.source]).await {
                lacks_one |= !bind.is_optional;
            } else if has_target && (self.trial.is_owner() || !self.is_stored(&bind.source)) {
                all.push(format!("-pBindReadOnlyPaths={}:{}", quoted(&bind.source), quoted(&bind.target)));
            } else {
                lacks_one |= fails("test", &["-S", &bind.source]).await;
            }
        }
        (all, lacks_one)
    }

    /// systemd replaces the variables in `command`.
    pub(super) async fn run_as_unit(&self, launch: &Launch, command: &[&str]) -> Result<TestResult, UnitTestError> {
        if launch.has_dynamic_user {
            return Err(UnitTestError::Impossible(sentence!("its user exists only while it runs")));
        }
        let begun = Instant::now();
        let failed = |cause: String| match begun.elapsed() > SLOW {
            true => UnitTestError::TimedOut(sentence!("systemd could not run its test within 30 s")),
            false => UnitTestError::NotRun(sentence!("systemd could not run its test ({cause})", cause)),
        };
        let file = OutputFile(self.output_file("test").with_file_name(uuid::Uuid::new_v4().to_string()));
        let created = quoted_settings::save("", &file.0).and_then(|()| selinux::set_type(&file.0, OUTPUT_TYPE));
        created.map_err(|error| failed(error.to_string()))?;
        let (mut line, lacks_mounts) = self.mounts(launch).await;
        line.extend(user_and_environment(launch));
        let is_nginx = command.iter().any(|word| word.ends_with("nginx"));
        line.extend(OPTIONS.into_iter().chain(is_nginx.then_some(NO_PORTS)).map(str::to_owned));
        line.push(format!("-pStandardOutput=append:{}", file.0.display()));
        let folder = launch.directory.as_ref().map_or("/", |(path, _)| path);
        let wrapper = ["--", "/bin/sh", "-c", WRAPPER, folder];
        // Scratch copies need root, and root must not run with an environment that another user may have written.
        let outer = match launch.is_of_root() {
            true => [&wrapper[..], &self.read_only_shell()].concat(),
            false => [&["-pReadOnlyPaths=/"][..], &wrapper].concat(),
        };
        line.extend(outer.into_iter().map(|word| word.replace('$', "$$")));
        let arguments: Vec<&str> = line.iter().map(String::as_str).chain(command.iter().copied()).collect();
        let ended = run("systemd-run", &arguments).await.ok_or_else(|| failed("systemd-run".into()))?;
        if !ended.is_success() {
            return Err(failed(cause_in(&ended.stderr)));
        }
        let written = run("tail", &["--bytes=60K", &file.0.to_string_lossy()]).await.map(|ended| ended.stdout);
        let result = written.as_ref().and_then(|written| {
            let (output, code) = written.rsplit_once("\nexit ")?;
            Some(TestResult { code: code.trim().parse().ok()?, output: output.trim().to_owned(), lacks_mounts })
        });
        let result = result.ok_or_else(|| UnitTestError::NotRun(sentence!("the output of its test is missing")))?;
        judge(result).await.map_err(|SkipReason(why)| UnitTestError::Impossible(why))
    }
}
