//! Runs tests on hosts in their order, each in a process of its own, until the time ends. Prints what ran and what is
//! left.

use std::collections::BTreeMap;
use std::io::{Read, Seek};
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::capabilities::Table;
use super::history::Record;
use super::order::Reason;
use super::{Gate, HostTest};
use crate::image::{self, Suite};
use crate::not_begun::NOT_BEGUN;
use crate::scratch::Scratch;
use crate::tally::Counts;
use crate::{kernel, releases};

/// The expected time of a test that has no record.
const USUAL: Duration = Duration::from_secs(90);
const USUAL_EMULATED: Duration = Duration::from_mins(8);

/// A test that takes longer hangs, and fails. Ignored tests have no limit.
const LIMIT: Duration = Duration::from_mins(30);

/// How long a running test may exceed the gate's time. It is then ended, and counts as left.
const GRACE: Duration = Duration::from_mins(5);

/// What some tests need beside the usual hosts. Each is made once, when the first test needs it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    System(Suite),
    Pacemaker,
    Libvirt,
    Docker,
    Kernel,
    PacemakerDisks,
    DockerDisks,
    Releases,
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    /// With its output.
    Failed(String),
    OutOfTime,
}

struct Ended {
    outcome: Outcome,
    took: Duration,
    /// Its hosts or its browser did not start the first time.
    was_repeated: bool,
}

pub(super) struct Schedule<'a> {
    gate: &'a Gate<'a>,
    table: &'a Table,
    record: Record,
    deadline: Option<Instant>,
    /// With the list of its layers, if it is a system.
    prepared: BTreeMap<Need, Option<PathBuf>>,
    counts: Counts,
    left: Vec<String>,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(gate: &'a Gate<'a>, table: &'a Table, record: Record, deadline: Option<Instant>) -> Self {
        Self { gate, table, record, deadline, prepared: BTreeMap::new(), counts: Counts::default(), left: Vec::new() }
    }

    pub(super) fn run(mut self, tests: Vec<(HostTest, Reason)>) -> Result<Counts> {
        let slots = std::thread::available_parallelism()?.get().clamp(2, 8);
        let (sender, ended) = mpsc::channel();
        std::thread::scope(|scope| -> Result<()> {
            let mut used = 0;
            for (test, reason) in tests {
                let deadline = self.deadline.filter(|_| reason != Reason::Always);
                // A build or an installation would disturb running clusters.
                let missing: Vec<Need> = self.needs(&test).filter(|need| !self.prepared.contains_key(need)).collect();
                let weight = if test.is_emulated || test.is_in(&self.table.alone) { slots } else { 1 };
                let room = if missing.is_empty() { slots - weight } else { 0 };
                while used > room && self.fits(&test, &missing, deadline) {
                    used -= self.count(ended.recv()?)?;
                }
                if !self.fits(&test, &missing, deadline) {
                    self.left.push(test.id());
                    continue;
                }
                missing.into_iter().try_for_each(|need| self.prepare(need))?;
                let (command, sender) = (self.command(&test), sender.clone());
                used += weight;
                scope.spawn(move || {
                    let limit = if test.is_ignored { Duration::MAX } else { LIMIT };
                    let end = run_test(command, limit, deadline.map(|deadline| deadline + GRACE));
                    // The receiver is gone only after an error.
                    let _ = sender.send((test, reason, weight, end));
                });
            }
            while used > 0 {
                used -= self.count(ended.recv()?)?;
            }
            Ok(())
        })?;
        self.left.iter().for_each(|id| println!("left for a later run: {id}"));
        println!("on hosts: {} ran, {} left", self.counts.passed + self.counts.failed, self.left.len());
        Ok(self.counts)
    }

    fn needs(&self, test: &HostTest) -> impl Iterator<Item = Need> + use<> {
        let with_pacemaker = test.is_in(&self.table.with_pacemaker);
        let with_docker = test.is_in(&self.table.with_docker);
        let needs = [
            (true, Need::System(test.suite)),
            (with_pacemaker, Need::Pacemaker),
            (test.is_in(&self.table.with_libvirt), Need::Libvirt),
            (with_docker, Need::Docker),
            (test.is_emulated, Need::Kernel),
            (test.is_emulated && with_docker, Need::DockerDisks),
            (test.is_emulated && with_pacemaker, Need::PacemakerDisks),
            (test.is_in(&self.table.with_releases), Need::Releases),
        ];
        needs.into_iter().filter_map(|(is_needed, need)| is_needed.then_some(need))
    }

    /// A preparation takes minutes on a fresh machine.
    fn fits(&self, test: &HostTest, missing: &[Need], deadline: Option<Instant>) -> bool {
        let usual = if test.is_emulated { USUAL_EMULATED } else { USUAL };
        let own = self.record.0.get(&test.id()).map_or(usual, |passed| Duration::from_secs(passed.took_s));
        let preparation = if missing.is_empty() { Duration::ZERO } else { GRACE };
        deadline.is_none_or(|deadline| Instant::now() + preparation + own <= deadline)
    }

    fn prepare(&mut self, need: Need) -> Result<()> {
        let Gate { suite, archives, .. } = *self.gate;
        let list = match need {
            Need::System(wanted) if wanted == suite => Some(image::install(suite, archives)?),
            Need::System(other) => Some(image::install_beside(other, archives)?),
            Need::Pacemaker => Some(image::install_with_rivals(suite, archives)?),
            Need::Libvirt => Some(image::install_with_libvirt(suite, archives)?),
            Need::Docker => Some(image::install_with_docker(archives)?),
            Need::DockerDisks => kernel::make_disks(&image::install_with_docker(archives)?).map(|()| None)?,
            Need::Kernel => kernel::build().map(|()| None)?,
            Need::PacemakerDisks => kernel::make_disks(&image::install_with_rivals(suite, archives)?).map(|()| None)?,
            Need::Releases => releases::build().map(|()| None)?,
        };
        // Otherwise hosts read their programs while the machine is still writing.
        rustix::fs::sync();
        self.prepared.insert(need, list);
        Ok(())
    }

    fn command(&self, test: &HostTest) -> Command {
        let mut command = test.program.command();
        command.args(["--exact", "--include-ignored", &test.name]).envs(self.gate.scratch.map(Scratch::environment));
        let list = self.prepared.get(&Need::System(test.suite)).and_then(Option::as_ref);
        command.envs(list.map(|list| ("LAB_IMAGE", list)));
        command
    }

    /// Returns the slots that the test frees.
    fn count(&mut self, (test, reason, weight, ended): (HostTest, Reason, usize, Result<Ended>)) -> Result<usize> {
        let Ended { outcome, took, was_repeated } = ended?;
        let line = format!("{:4} s  {} ({reason})", took.as_secs(), test.id());
        if was_repeated {
            self.counts.messages.push(format!("repeated, because it had not begun: {}", test.id()));
        }
        match outcome {
            Outcome::Passed => {
                println!("ok     {line}");
                self.counts.passed += 1;
                self.record.note(test.id(), took)?;
            }
            Outcome::Failed(output) => {
                println!("{output}FAILED {line}");
                let mut counts = Counts::default();
                output.lines().for_each(|line| counts.read(line));
                self.counts.failed += 1;
                self.counts.messages.extend([format!("FAILED {line}")].into_iter().chain(counts.messages));
            }
            Outcome::OutOfTime => self.left.push(format!("{} (ended after {} s)", test.id(), took.as_secs())),
        }
        Ok(weight)
    }
}

/// Repeats the test once if it had not begun. Every other failure stands, because it may be a lost commit or a second
/// owner that the next attempt would not show.
fn run_test(mut command: Command, limit: Duration, deadline: Option<Instant>) -> Result<Ended> {
    let first = attempt(&mut command, limit, deadline)?;
    match &first.outcome {
        Outcome::Failed(output) if output.contains(NOT_BEGUN) => {
            println!("{output}");
            Ok(Ended { was_repeated: true, ..attempt(&mut command, limit, deadline)? })
        }
        _ => Ok(first),
    }
}

/// A lab ends with the test that made it, also when the test is killed.
fn attempt(command: &mut Command, limit: Duration, deadline: Option<Instant>) -> Result<Ended> {
    let (began, mut log) = (Instant::now(), tempfile::tempfile()?);
    let mut child = command.stdout(log.try_clone()?).stderr(log.try_clone()?).spawn().context("cannot start a test")?;
    let rest = deadline.map_or(limit, |deadline| deadline.saturating_duration_since(began).min(limit));
    let has_ended = crate::run::ends_within(&child, rest)?;
    if !has_ended {
        child.kill()?;
    }
    let succeeded = child.wait()?.success();
    let mut bytes = Vec::new();
    log.rewind()?;
    log.read_to_end(&mut bytes)?;
    let output = String::from_utf8_lossy(&bytes).into_owned();
    let outcome = match has_ended {
        true if succeeded && output.contains("test result: ok. 1 passed") => Outcome::Passed,
        true => Outcome::Failed(output),
        false if rest < limit => Outcome::OutOfTime,
        false => Outcome::Failed(format!("{output}\nthe test did not end within {limit:?}\n")),
    };
    Ok(Ended { outcome, took: began.elapsed(), was_repeated: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A test that fails with this message, and passes if it runs again.
    fn failing_once(message: &str) -> Ended {
        let folder = tempfile::tempdir().unwrap();
        let script = r#"if mkdir ran; then echo "$0"; exit 101; fi; echo 'test result: ok. 1 passed; 0 failed'"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, message]).current_dir(folder.path());
        run_test(command, LIMIT, None).unwrap()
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
    fn hanging_test_fails_unless_the_time_of_the_gate_ends_first() {
        let hanging = || {
            let mut command = Command::new("sleep");
            command.arg("600");
            command
        };
        assert!(matches!(run_test(hanging(), Duration::ZERO, None).unwrap().outcome, Outcome::Failed(_)));
        assert_eq!(run_test(hanging(), LIMIT, Some(Instant::now())).unwrap().outcome, Outcome::OutOfTime);
    }

    #[test]
    fn program_that_ran_no_test_has_not_passed() {
        assert_eq!(run_test(Command::new("true"), LIMIT, None).unwrap().outcome, Outcome::Failed(String::new()));
    }
}
