//! Runs the tests with one mutant enabled, fastest first, until one fails. A scenario runs only if it reaches the
//! mutated code.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::numbers;
use super::switch::Mutant;
use crate::run;

/// The result for a mutant.
pub(super) enum Outcome {
    /// Caught by this test.
    Caught(String),
    /// It does not compile.
    Unviable,
    /// All tests pass.
    Survived,
    /// No test reaches the mutated code.
    NotReached,
}

impl Outcome {
    /// Parses the `Display` form.
    pub(super) fn read(text: &str) -> Option<Self> {
        match text {
            "unviable" => Some(Self::Unviable),
            "SURVIVED" => Some(Self::Survived),
            "NOT REACHED" => Some(Self::NotReached),
            other => Some(Self::Caught(other.strip_prefix("caught by ")?.to_owned())),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Caught(by) => write!(f, "caught by {by}"),
            Self::Unviable => f.write_str("unviable"),
            Self::Survived => f.write_str("SURVIVED"),
            Self::NotReached => f.write_str("NOT REACHED"),
        }
    }
}

/// One program with its arguments.
struct Test {
    name: String,
    program: PathBuf,
    words: Vec<String>,
    story: Option<PathBuf>,
    /// Restricts a slow test to mutants in these files; empty means all mutants that it reaches.
    about: &'static [&'static str],
    /// The mutants that the test reaches.
    reached: BTreeSet<u32>,
}

pub(super) struct Judge {
    tests: Vec<Test>,
}

/// CPU time limit of a test in seconds, which catches livelocks. Wall time is unreliable on a busy machine.
const LIMIT_S: u32 = 60;

impl Judge {
    /// Runs everything once without a mutant.
    pub(super) fn new(programs: &BTreeMap<String, PathBuf>, mutants: &[&Mutant]) -> Result<Self> {
        let mut tests = tests(programs)?;
        for test in &mut tests {
            if !test.about.is_empty() {
                let concerns = |mutant: &&&Mutant| test.about.iter().any(|file| mutant.file.ends_with(file));
                test.reached = mutants.iter().filter(concerns).map(|mutant| mutant.number).collect();
                if test.reached.is_empty() {
                    continue;
                }
            }
            let file = run::root().join("target/mutants/reached").join(test.name.replace('/', "-"));
            if !is_newer(&file, &test.program) || !test.story.as_ref().is_none_or(|story| is_newer(&file, story)) {
                fs::create_dir_all(run::root().join("target/mutants/reached"))?;
                let _ = fs::remove_file(&file);
                ensure!(test.passes(0, Some(&file))?, "{} fails without any mutant", test.name);
            }
            if test.about.is_empty() {
                test.reached = numbers(&fs::read_to_string(&file).unwrap_or_default());
            }
        }
        Ok(Self { tests })
    }

    /// Tests one mutant. `None`: `at_most` tests have passed and more remain.
    pub(super) fn judge(&mut self, number: u32, at_most: usize) -> Result<Option<Outcome>> {
        let mut run = 0;
        for index in 0..self.tests.len() {
            let test = &self.tests[index];
            if !test.reached.contains(&number) {
                continue;
            }
            run += 1;
            if run > at_most {
                return Ok(None);
            }
            if !test.passes(number, None)? {
                let name = test.name.clone();
                // A test that caught this mutant often catches the adjacent one too.
                if test.story.is_some() {
                    self.tests[..=index].rotate_right(1);
                }
                return Ok(Some(Outcome::Caught(name)));
            }
        }
        Ok(Some(if run > 0 { Outcome::Survived } else { Outcome::NotReached }))
    }
}

/// Whether a file was written after another.
fn is_newer(file: &Path, other: &Path) -> bool {
    let time = |path: &Path| fs::metadata(path).and_then(|known| known.modified());
    matches!((time(file), time(other)), (Ok(file), Ok(other)) if file > other)
}

/// The tests, fastest first.
fn tests(programs: &BTreeMap<String, PathBuf>) -> Result<Vec<Test>> {
    let program = |name: &str| programs.get(name).cloned().with_context(|| format!("the program {name} was not built"));
    let mut tests = Vec::new();
    let mut add = |name: &str, program: PathBuf, words: &[&str], about: &'static [&'static str]| {
        let words: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
        let story = words.iter().position(|word| word == "--story").and_then(|at| words.get(at + 1)).map(PathBuf::from);
        tests.push(Test { name: name.to_owned(), program, words, story, about, reached: BTreeSet::new() });
    };
    let mut stories = Vec::new();
    crate::tidy::collect(&run::root().join("tests/scenarios"), "txt", &mut stories)?;
    stories.sort();
    for story in &stories {
        let name = story.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        add(&name, program("sim")?, &["--check", "--story", &story.to_string_lossy()], &[]);
    }
    let one = ["--test-threads", "1"];
    add("unit tests", program("engine")?, &one, &[]);
    let only = |module| ["--test-threads", "1", module];
    add("engine/tests/it/law.rs", program("it")?, &only("law::"), &[]);
    add("engine/tests/it/story.rs", program("it")?, &only("story::"), &[]);
    add("seeds", program("sim")?, &["--threads", "1", "--seeds", "100"], &[]);
    add("seeds with a member gone wrong", program("sim")?, &["--threads", "1", "--seeds", "50", "--rogue"], &[]);
    add("predictions", program("simulated")?, &only("predictions::"), &["predict.rs", "why.rs"]);
    let tried = &["predict.rs", "survival.rs", "drill.rs", "votes.rs"];
    add("survival", program("simulated")?, &only("survival::"), tried);
    add("nonsense", program("simulated")?, &only("nonsense::"), &["message.rs", "law.rs", "replicated.rs"]);
    Ok(tests)
}

/// Runs everything against a build that has one mutant and no switch.
pub(super) fn judge_alone(programs: &BTreeMap<String, PathBuf>) -> Result<Outcome> {
    for test in tests(programs)? {
        if !test.passes(0, None)? {
            return Ok(Outcome::Caught(test.name));
        }
    }
    Ok(Outcome::Survived)
}

impl Test {
    fn passes(&self, number: u32, reached: Option<&PathBuf>) -> Result<bool> {
        let mut command = Command::new("prlimit");
        command.arg(format!("--cpu={LIMIT_S}")).arg(&self.program).args(&self.words).env("MUTANT", number.to_string());
        command.env("RUST_BACKTRACE", "0").stdout(Stdio::null()).stderr(Stdio::null());
        if let Some(file) = reached {
            command.env("MUTANTS_REACHED", file);
        }
        let status = command.status().context("prlimit (of util-linux) could not be started")?;
        Ok(status.success())
    }
}
