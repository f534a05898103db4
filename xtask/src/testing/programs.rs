//! Compiles the workspace for `cargo xtask test`, and runs its test programs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::hosts::image;
use crate::run;
use crate::testing::scratch::Scratch;
use crate::testing::tally::{Counts, LEFT_OUT};

/// The programs that have tests in their own files. Those of others would not run: see `tidy`.
pub(crate) const PROGRAMS_WITH_TESTS: [&str; 2] = ["xtask", "bench"];

/// Its tests only compute, so they run optimised, with this profile.
pub(crate) const SIMULATOR: &str = "sim";
const SIMULATOR_PROFILE: &str = "checked";

/// A program of tests without hosts hangs after this time.
const LIMIT: Duration = Duration::from_mins(40);

/// What compiles our own crates.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Compiler {
    /// As for the demo and the other commands, which share the build.
    Rustc,
    /// One pass gives the programs and the lints.
    Clippy,
}

/// A built program of tests.
#[derive(Clone)]
pub(crate) struct Program {
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    /// Of its package, where it runs.
    pub(crate) folder: PathBuf,
}

/// The result of a build.
#[derive(Default)]
pub(crate) struct BuildResult {
    pub(crate) programs: Vec<Program>,
    /// As the compiler has printed them.
    pub(crate) warnings: Vec<String>,
}

/// Builds the programs that the hosts install. Their warnings are counted with those of the tests.
pub(crate) fn build_product(compiler: Compiler) -> Result<()> {
    compile(cargo_with(compiler).args(["build", "--workspace", "--bins"])).map(drop)
}

/// The test programs that a command needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Targets {
    pub(crate) compiler: Compiler,
    pub(crate) without_hosts: bool,
    pub(crate) on_hosts: HostTestScope,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HostTestScope {
    None,
    MainStory,
    All,
}

/// The manifests say `test = false` for these and for targets without tests, so that `--tests` leaves them out.
pub(crate) const ON_HOSTS: [&str; 2] = ["--test=hosts", "--test=kernel"];

/// Always with the features of the whole workspace, so that all commands share their libraries.
pub(crate) fn build_tests(Targets { compiler, without_hosts, on_hosts }: Targets) -> Result<BuildResult> {
    let mut others = match on_hosts {
        HostTestScope::None => Vec::new(),
        HostTestScope::MainStory => vec!["--exclude=lab", "--test=hosts"],
        HostTestScope::All => ON_HOSTS.to_vec(),
    };
    // Examples have no tests, only lints.
    others.extend((compiler == Compiler::Clippy).then_some("--examples"));
    let mut all = BuildResult::default();
    for words in [Vec::from_iter(without_hosts.then_some("--tests")), others].iter().filter(|words| !words.is_empty()) {
        let built = compile(cargo_with(compiler).args(["test", "--no-run", "--workspace"]).args(words))?;
        all.programs.extend(built.programs);
        all.warnings.extend(built.warnings);
    }
    Ok(all)
}

/// Builds the simulator and its tests, optimised.
pub(crate) fn build_simulator() -> Result<Vec<Program>> {
    let mut cargo = Command::new(run::cargo_path());
    cargo.args(["test", "--no-run", "--package", SIMULATOR, "--lib", "--test", "*", "--profile", SIMULATOR_PROFILE]);
    Ok(compile(&mut cargo)?.programs)
}

/// The program that [`build_simulator`] makes.
pub(crate) fn simulator() -> Command {
    Command::new(run::target().join(SIMULATOR_PROFILE).join(SIMULATOR))
}

fn cargo_with(compiler: Compiler) -> Command {
    let mut cargo = Command::new(run::cargo_path());
    if compiler == Compiler::Clippy {
        cargo.env("RUSTC_WORKSPACE_WRAPPER", Path::new(&run::cargo_path()).with_file_name("clippy-driver"));
    }
    cargo
}

/// cargo repeats the warnings of crates that it does not compile again.
fn compile(cargo: &mut Command) -> Result<BuildResult> {
    let mut built = BuildResult::default();
    let succeeded = run::heard(cargo.args(["--locked", "--message-format", "json"]), |line| {
        let Ok(told) = serde_json::from_str::<Value>(line) else { return };
        if let Some(text) = told["message"]["rendered"].as_str() {
            print!("{text}");
            built.warnings.extend((told["message"]["level"] == "warning").then(|| text.to_owned()));
        }
        built.programs.extend(Program::from_artifact(&told));
    })?;
    ensure!(succeeded, "the workspace does not compile");
    Ok(built)
}

impl Program {
    fn from_artifact(artifact: &Value) -> Option<Self> {
        let path = PathBuf::from(artifact["executable"].as_str()?);
        let folder = Path::new(artifact["manifest_path"].as_str()?).parent()?.to_owned();
        let name = artifact["target"]["name"].as_str()?.to_owned();
        (artifact["profile"]["test"] == true).then_some(Self { name, path, folder })
    }

    pub(crate) fn command(&self) -> Command {
        self.in_folder(&self.path)
    }

    /// As cargo starts it.
    fn in_folder(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder);
        command
    }

    /// The folder of a package has its name.
    pub(crate) fn package(&self) -> &str {
        self.folder.file_name().and_then(|name| name.to_str()).unwrap_or_default()
    }

    /// Its tests boot hosts.
    pub(crate) fn needs_hosts(&self) -> bool {
        ["hosts", "kernel"].contains(&self.name.as_str())
    }

    /// The names of the tests that these arguments select.
    pub(crate) fn tests(&self, arguments: &[&str]) -> Result<Vec<String>> {
        let mut names = Vec::new();
        let listed = run::heard(self.command().arg("--list").args(arguments), |line| {
            names.extend(line.strip_suffix(": test").map(str::to_owned));
        })?;
        ensure!(listed, "cannot list the tests of {}", self.path.display());
        Ok(names)
    }
}

/// A program with the arguments that select its tests.
pub(crate) struct SelectedProgram<'a> {
    pub(crate) program: &'a Program,
    pub(crate) arguments: Vec<&'static str>,
    /// See `tests/sample.rs`.
    pub(crate) takes_sample: bool,
    /// The quick tests wait for about half of their time.
    pub(crate) doubles_threads: bool,
}

impl SelectedProgram<'_> {
    /// What it prints is shown when it has ended.
    fn run(&self, scratch: Option<&Scratch>) -> Result<Counts> {
        let Self { program, ref arguments, takes_sample, doubles_threads } = *self;
        let began = Instant::now();
        let mut command = program.command();
        if image::obstacle().is_some() {
            command = program.in_folder(&run::root().join(".cargo/runner"));
            command.arg(&program.path);
        }
        command.env("SAMPLE", if takes_sample { "1" } else { "0" });
        if doubles_threads && std::env::var_os("RUST_TEST_THREADS").is_none() {
            command.env("RUST_TEST_THREADS", (2 * std::thread::available_parallelism()?.get()).to_string());
        }
        let limit = if arguments.contains(&"--include-ignored") { LIMIT * 6 } else { LIMIT };
        let (succeeded, printed) =
            run::limited(command.args(arguments).envs(scratch.map(Scratch::environment)), limit)?;
        let mut counts = Counts::default();
        printed.lines().for_each(|line| counts.read(line));
        if succeeded {
            // The programs that tests start also print errors.
            counts.messages.retain(|line| line.starts_with(LEFT_OUT));
        }
        println!("== {} {}: {:.0} s\n{printed}", program.package(), program.name, began.elapsed().as_secs_f64());
        counts.note_bad_end(&format!("{} {}", program.package(), program.name), succeeded);
        Ok(counts)
    }
}

/// Runs the lanes side by side, and the programs of a lane one after another.
pub(crate) fn run_lanes(lanes: &[Vec<SelectedProgram<'_>>], scratch: Option<&Scratch>) -> Result<Counts> {
    std::thread::scope(|scope| {
        let work =
            |lane: &Vec<SelectedProgram<'_>>| -> Result<Counts> { lane.iter().map(|one| one.run(scratch)).sum() };
        let lanes: Vec<_> = lanes.iter().map(|lane| scope.spawn(move || work(lane))).collect();
        lanes.into_iter().map(run::join).sum()
    })
}
