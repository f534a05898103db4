//! Runs tests on hosts in their order, each in a process of its own, until the time ends. Prints what ran and what is
//! left. The deadline only decides which tests start: one that has started passes or fails.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::capabilities::Table;
use super::cost::SharedSetup;
use super::history::Record;
use super::order::Reason;
use super::{Gate, HostTest};
use crate::hosts::{earlier_releases, image, kernel};
use crate::not_begun::NOT_BEGUN;
use crate::run;
use crate::testing::load;
use crate::testing::scratch::Scratch;
use crate::testing::tally::Counts;

/// The last of so many parts of the gate's time is for failed tests and the first stories of changed capabilities. It
/// also absorbs other tests that take longer than expected.
const PARTS: u32 = 6;

/// While the processors are half idle for this long, a further test starts, up to so many for each processor.
const IDLE_FOR: Duration = Duration::from_secs(10);
const WAITING_MAX: usize = 3;

/// When tests are expected to have ended.
#[derive(Clone, Copy)]
pub(super) struct Deadline {
    urgent: Instant,
    others: Instant,
}

impl Deadline {
    pub(super) fn at(end: Instant) -> Self {
        Self { urgent: end, others: end }
    }

    pub(super) fn with_reserve(began: Instant, time: Duration) -> Self {
        Self { urgent: began + time, others: began + (time - time / PARTS) }
    }

    fn has_reserve(self) -> bool {
        self.others < self.urgent
    }

    fn allows(self, reason: &Reason, end: Instant) -> bool {
        match reason {
            Reason::Always | Reason::Selected => true,
            Reason::Failed | Reason::Story(_) => end <= self.urgent,
            Reason::Changed(_) | Reason::Turn => end <= self.others,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    /// With its output.
    Failed(String),
}

struct TestRunResult {
    outcome: Outcome,
    took: Duration,
    /// Its hosts or its browser did not start the first time.
    was_repeated: bool,
}

pub(super) struct Schedule<'a> {
    gate: &'a Gate<'a>,
    table: &'a Table,
    record: &'a Record,
    deadline: Option<Deadline>,
    /// With the list of its layers, if it is a system.
    prepared: BTreeMap<SharedSetup, Option<PathBuf>>,
    counts: Counts,
    left: Vec<String>,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(gate: &'a Gate<'a>, table: &'a Table, record: &'a Record, deadline: Option<Deadline>) -> Self {
        Self { gate, table, record, deadline, prepared: BTreeMap::new(), counts: Counts::default(), left: Vec::new() }
    }

    /// `note` gets each test that has ended, with its time if it passed.
    pub(super) fn run(
        mut self,
        tests: Vec<(HostTest, Reason)>,
        mut note: impl FnMut(HostTest, Option<Duration>) -> Result<()>,
    ) -> Result<Counts> {
        // Later, each preparation would wait until no test runs.
        for (test, _) in tests.iter().filter(|(_, reason)| matches!(reason, Reason::Always | Reason::Selected)) {
            self.missing(test).into_iter().try_for_each(|need| self.prepare(need))?;
        }
        let processors = std::thread::available_parallelism()?.get();
        let (slots, half_idle) = (processors.clamp(2, 8), IDLE_FOR * u32::try_from(processors)? / 2);
        let all_slots = slots * WAITING_MAX;
        let (sender, ended) = mpsc::channel();
        std::thread::scope(|scope| -> Result<()> {
            let mut used = 0;
            for (test, reason) in tests {
                // A build or an installation would disturb running clusters.
                let missing = self.missing(&test);
                let weight = if test.runs_alone(self.table) { all_slots } else { 1 };
                let room = if missing.is_empty() { slots.saturating_sub(weight) } else { 0 };
                // The load of a merge gate must not depend on chance.
                let fills_idle_time = room > 0 && !self.deadline.is_some_and(Deadline::has_reserve);
                while used > room && self.fits(&test, &reason) {
                    let busy = load::busy_with_priority();
                    if let Ok(one) = ended.recv_timeout(IDLE_FOR) {
                        used -= self.count(one, &mut note)?;
                    } else if fills_idle_time
                        && used < all_slots
                        && load::busy_with_priority().saturating_sub(busy) < half_idle
                    {
                        break;
                    }
                }
                // Each preparation can take longer than expected.
                for need in missing {
                    if self.fits(&test, &reason) {
                        self.prepare(need)?;
                    }
                }
                if !self.fits(&test, &reason) {
                    if reason == Reason::Failed {
                        self.counts.messages.push(format!("NOT TESTED, although it failed last time: {}", test.id()));
                    }
                    self.left.push(test.id());
                    continue;
                }
                let (command, sender, limit) =
                    (self.command(&test), sender.clone(), test.limit(self.table, self.record));
                println!("start          {}", test.id());
                used += weight;
                scope.spawn(move || {
                    // The receiver is gone only after an error.
                    let _ = sender.send((test, reason, weight, run_test(command, limit)));
                });
            }
            while used > 0 {
                used -= self.count(ended.recv()?, &mut note)?;
            }
            Ok(())
        })?;
        self.left.iter().for_each(|id| println!("left for a later run: {id}"));
        println!("on hosts: {} ran, {} left", self.counts.passed + self.counts.failed, self.left.len());
        Ok(self.counts)
    }

    fn missing(&self, test: &HostTest) -> Vec<SharedSetup> {
        let is_ready = |need: &SharedSetup| match *need {
            SharedSetup::Release(commit) => earlier_releases::is_built(commit),
            SharedSetup::System(suite) if suite == self.gate.suite => true,
            _ => self.prepared.contains_key(need),
        };
        test.needs(self.table).into_iter().filter(|need| !is_ready(need)).collect()
    }

    fn fits(&self, test: &HostTest, reason: &Reason) -> bool {
        let preparation: Duration = self.missing(test).into_iter().map(SharedSetup::expected).sum();
        let end = Instant::now() + preparation + test.expected(self.table, self.record);
        self.deadline.is_none_or(|deadline| deadline.allows(reason, end))
    }

    fn prepare(&mut self, need: SharedSetup) -> Result<()> {
        let Gate { suite, archives, .. } = *self.gate;
        let began = Instant::now();
        let list = match need {
            SharedSetup::System(other) => Some(image::install_beside(other, archives)?),
            SharedSetup::Pacemaker => Some(image::install_with_rivals(suite, archives)?),
            SharedSetup::Libvirt => Some(image::install_with_libvirt(suite, archives)?),
            SharedSetup::Docker => Some(image::install_with_docker(archives)?),
            SharedSetup::Like(profile) => Some(profile.install(archives)?),
            SharedSetup::DockerDisks => kernel::make_disks(&image::install_with_docker(archives)?).map(|()| None)?,
            SharedSetup::Kernel => kernel::build().map(|()| None)?,
            SharedSetup::PacemakerDisks => {
                kernel::make_disks(&image::install_with_rivals(suite, archives)?).map(|()| None)?
            }
            SharedSetup::Release(commit) => earlier_releases::build_release(commit).map(|()| None)?,
        };
        // Otherwise hosts read their programs while the machine is still writing.
        rustix::fs::sync();
        println!("made   {:4} s  {need:?}", began.elapsed().as_secs());
        self.prepared.insert(need, list);
        Ok(())
    }

    fn command(&self, test: &HostTest) -> Command {
        let mut command = test.program.command();
        // Captured output would be lost with a test that hangs.
        command
            .args(["--exact", "--include-ignored", "--nocapture", &test.name])
            .envs(self.gate.scratch.map(Scratch::environment));
        let list = self.prepared.get(&SharedSetup::System(test.suite)).and_then(Option::as_deref);
        command.env("LAB_IMAGE", list.unwrap_or(self.gate.image));
        command
    }

    /// Returns the slots that the test frees.
    fn count(
        &mut self,
        (test, reason, weight, ended): (HostTest, Reason, usize, Result<TestRunResult>),
        note: &mut impl FnMut(HostTest, Option<Duration>) -> Result<()>,
    ) -> Result<usize> {
        let TestRunResult { outcome, took, was_repeated } = ended?;
        let line = format!("{:4} s  {} ({reason})", took.as_secs(), test.id());
        if was_repeated {
            self.counts.messages.push(format!("repeated, because it had not begun: {}", test.id()));
        }
        note(test, (outcome == Outcome::Passed).then_some(took))?;
        match outcome {
            Outcome::Passed => {
                println!("ok     {line}");
                self.counts.passed += 1;
            }
            Outcome::Failed(output) => {
                println!("{output}FAILED {line}");
                let mut counts = Counts::default();
                output.lines().for_each(|line| counts.read(line));
                self.counts.failed += 1;
                self.counts.messages.extend([format!("FAILED {line}")].into_iter().chain(counts.messages));
            }
        }
        Ok(weight)
    }
}

/// Repeats the test once if it had not begun. Every other failure stands, because it may be a lost commit or a second
/// owner that the next attempt would not show.
fn run_test(mut command: Command, limit: Duration) -> Result<TestRunResult> {
    let first = attempt(&mut command, limit)?;
    match &first.outcome {
        Outcome::Failed(output) if output.contains(NOT_BEGUN) => {
            println!("{output}");
            Ok(TestRunResult { was_repeated: true, ..attempt(&mut command, limit)? })
        }
        _ => Ok(first),
    }
}

/// A lab ends with the test that made it, also when the test is killed.
fn attempt(command: &mut Command, limit: Duration) -> Result<TestRunResult> {
    let began = Instant::now();
    let (succeeded, output) = run::limited(command, limit)?;
    let has_passed = succeeded && output.contains("test result: ok. 1 passed");
    let outcome = if has_passed { Outcome::Passed } else { Outcome::Failed(output) };
    Ok(TestRunResult { outcome, took: began.elapsed(), was_repeated: false })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::Checkout;

    const LIMIT: Duration = Duration::from_mins(5);

    /// A test that fails with this message, and passes if it runs again.
    fn failing_once(message: &str) -> TestRunResult {
        let folder = tempfile::tempdir().unwrap();
        let script = r#"if mkdir ran; then echo "$0"; exit 101; fi; echo 'test result: ok. 1 passed; 0 failed'"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, message]).current_dir(folder.path());
        run_test(command, LIMIT).unwrap()
    }

    #[test]
    fn only_a_test_that_had_not_begun_is_repeated() {
        for message in [
            "Error: lost data: acknowledged commits [7]",
            "3 times more than one host held 10.77.0.100, first Overlap { hosts: [1, 2] }",
            "nothing starts before the node is known to be down",
            "waited 120s in vain for: all copies to be equal",
            "node2 did not finish its boot within 150s",
            "a message that nobody has foreseen",
        ] {
            assert_eq!(failing_once(message).outcome, Outcome::Failed(format!("{message}\n")));
        }
        let ended = failing_once(&format!("{NOT_BEGUN}: node2 did not finish its boot within 150s"));
        assert_eq!((ended.outcome, ended.was_repeated), (Outcome::Passed, true));
    }

    #[test]
    fn hanging_test_fails() {
        let mut command = Command::new("sleep");
        command.arg("600");
        let outcome = run_test(command, Duration::ZERO).unwrap().outcome;
        assert!(matches!(outcome, Outcome::Failed(output) if output.contains("did not end")));
    }

    /// The program of each test is `false`. Its name begins with its expected minutes, and the gate has 60.
    #[test]
    fn test_starts_only_if_it_fits_with_its_preparation_and_its_failure_is_noted() {
        let table = Table {
            minutes: [("55".into(), 55), ("58".into(), 58), ("70".into(), 70)].into(),
            with_docker: vec!["58 docker".into()],
            ..Table::default()
        };
        let story = || Reason::Story("a".into());
        let tests = [
            ("70 always", Reason::Always),
            ("70 failed", Reason::Failed),
            ("58 docker", story()),
            ("58 story", story()),
            ("55 turn", Reason::Turn),
            ("short", Reason::Turn),
        ];
        let tests = tests.map(|(name, reason)| {
            let mut test = HostTest::named(name);
            (test.program.path, test.program.folder) = ("false".into(), "/".into());
            (test, reason)
        });
        let (checkout, began) = (&Checkout { commit: String::new(), is_edited: false }, Instant::now());
        let (suite, image) = (image::Suite::Bookworm, "image".as_ref());
        let gate = Gate { programs: &[], archives: &[], suite, image, scratch: None, checkout, began };
        let (deadline, mut noted) = (Deadline::with_reserve(began, Duration::from_hours(1)), Vec::new());
        let counts = Schedule::new(&gate, &table, &Record::default(), Some(deadline))
            .run(tests.into(), |test, took| {
                noted.push((test.name, took));
                Ok(())
            })
            .unwrap();
        noted.sort();
        assert_eq!(noted, ["58 story", "70 always", "short"].map(|name| (name.to_owned(), None)));
        assert!(counts.messages.contains(&"NOT TESTED, although it failed last time: 70 failed".to_owned()));
    }

    #[test]
    fn program_that_ran_no_test_has_not_passed() {
        assert_eq!(run_test(Command::new("true"), LIMIT).unwrap().outcome, Outcome::Failed(String::new()));
    }
}
