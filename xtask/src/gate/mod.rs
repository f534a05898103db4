//! The tests on hosts. They take hours together, so the merge gate runs those that matter most until its time ends.
//!
//! `capabilities` says which tests cover which sources, `history` what has changed and what has passed, `order` what
//! comes first, `cost` how long it takes, and `schedule` runs them. `report` lists what has not passed, and
//! `passes` keeps the passes in the repository.

pub(crate) mod capabilities;
mod cost;
mod history;
mod order;
mod passes;
pub(crate) mod report;
mod schedule;

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Result;

use self::capabilities::Table;
pub(crate) use self::history::Checkout;
use self::history::{History, Record};
use self::order::Reason;
use self::passes::PassLog;
use self::schedule::{Deadline, Schedule};
use crate::hosts::image::Suite;
use crate::testing::programs::Program;
use crate::testing::scratch::Scratch;
use crate::testing::selection::Hosts;
use crate::testing::tally::Counts;

/// Ends the ID of a test on that release.
const DEBIAN_13: &str = " (Debian 13)";

/// One test on one release of Debian.
#[derive(Clone)]
struct HostTest {
    /// Package, program and name: `lab/hosts/split::two_hosts…`.
    path: String,
    /// As its program names it.
    name: String,
    program: Program,
    suite: Suite,
    is_ignored: bool,
    /// Its hosts have kernels of their own.
    is_emulated: bool,
}

impl HostTest {
    /// Its name in the output and in the record.
    fn id(&self) -> String {
        match self.suite {
            Suite::Bookworm => self.path.clone(),
            Suite::Trixie => format!("{}{DEBIAN_13}", self.path),
        }
    }

    #[cfg(test)]
    fn named(name: &str) -> Self {
        let program = Program { name: "hosts".into(), path: "hosts".into(), folder: "lab".into() };
        Self {
            path: name.into(),
            name: name.into(),
            program,
            suite: Suite::Bookworm,
            is_ignored: false,
            is_emulated: false,
        }
    }

    fn is_in(&self, patterns: &[String]) -> bool {
        patterns.iter().any(|pattern| self.path.starts_with(pattern))
    }
}

/// What the tests on hosts are run with.
pub(crate) struct Gate<'a> {
    pub(crate) programs: &'a [Program],
    /// Our packages.
    pub(crate) archives: &'a [PathBuf],
    pub(crate) suite: Suite,
    /// The list of the layers of that release, which are installed.
    pub(crate) image: &'a Path,
    pub(crate) scratch: Option<&'a Scratch>,
    pub(crate) checkout: &'a Checkout,
    /// When the command began.
    pub(crate) began: Instant,
}

impl Gate<'_> {
    /// Prints the tests in their order.
    pub(crate) fn list(&self, hosts: &Hosts) -> Result<()> {
        let table = Table::read()?;
        let tests = host_tests(self.programs, self.suite, &table)?;
        let chosen = choose(&table, tests.clone(), hosts, &History::read(&Record::read()))?;
        chosen.iter().for_each(|(test, reason)| println!("{}: {reason}", test.id()));
        check(&table, &tests)
    }

    pub(crate) fn run(&self, hosts: &Hosts) -> Result<Counts> {
        let table = Table::read()?;
        let tests = host_tests(self.programs, self.suite, &table)?;
        let mut counts = Counts::default();
        // The quick command builds only the program of its story.
        let knows_all = !matches!(hosts, Hosts::MainStory);
        if knows_all {
            counts.step("table of capabilities", check(&table, &tests));
        }
        let history = History::read(&Record::read());
        let deadline = match *hosts {
            Hosts::Budget(minutes) => Some(Deadline::with_reserve(self.began, Duration::from_mins(minutes))),
            Hosts::Waiting(end) => Some(Deadline::at(end)),
            _ => None,
        };
        let chosen = choose(&table, tests.clone(), hosts, &history)?;
        let ids: Vec<String> = tests.iter().map(HostTest::id).collect();
        let mut ran = Vec::new();
        // The quick command and the merge gate leave the checkout unchanged.
        let writes_passes = !matches!(hosts, Hosts::MainStory | Hosts::Budget(_));
        counts.add(Schedule::new(self, &table, &history.record, deadline).run(chosen, |test, took| {
            let _lock = Record::lock()?;
            let mut record = Record::read();
            record.note(test.id(), took, self.checkout);
            ran.push(test);
            record.save()?;
            if writes_passes {
                PassLog::read().updated(&ids, &record).save()?;
            }
            if knows_all { report::write(self.checkout, &ids, &record) } else { Ok(()) }
        })?);
        if writes_passes {
            println!("{}", PassLog::read().summary());
        }
        if matches!(hosts, Hosts::Budget(_)) {
            let untested = order::untested(&table, &tests, &history).into_iter();
            for one in untested.filter(|one| !ran.iter().any(|test| test.is_in(&one.tests))) {
                counts
                    .messages
                    .push(format!("NOT TESTED, although it changed: cargo xtask test --capability {}", one.key));
            }
        }
        Ok(counts)
    }
}

/// Every test, and the stories of the capabilities once more on Debian 13.
fn host_tests(programs: &[Program], suite: Suite, table: &Table) -> Result<Vec<HostTest>> {
    let mut tests = Vec::new();
    for program in programs.iter().filter(|program| program.needs_hosts()) {
        let ignored = program.tests(&["--ignored"])?;
        tests.extend(program.tests(&[])?.into_iter().map(|name| HostTest {
            path: format!("{}/{}/{name}", program.package(), program.name),
            is_ignored: ignored.contains(&name),
            is_emulated: program.name == "kernel",
            name,
            program: program.clone(),
            suite,
        }));
    }
    for test in &mut tests {
        test.is_emulated |= test.is_in(&table.with_kernels);
    }
    tests.sort_by(|one, other| one.path.cmp(&other.path));
    if suite != Suite::Trixie {
        let stories: Vec<String> = table.capabilities.iter().filter_map(|one| one.debian13.clone()).collect();
        let again = tests.iter().filter(|test| test.is_in(&stories));
        tests.extend(again.map(|test| HostTest { suite: Suite::Trixie, ..test.clone() }).collect::<Vec<_>>());
    }
    Ok(tests)
}

fn check(table: &Table, tests: &[HostTest]) -> Result<()> {
    table.check(&tests.iter().map(|test| &*test.path).collect::<Vec<_>>())
}

fn choose(
    table: &Table,
    mut tests: Vec<HostTest>,
    hosts: &Hosts,
    history: &History,
) -> Result<Vec<(HostTest, Reason)>> {
    let is_named = |test: &HostTest| matches!(hosts, Hosts::Matching(parts) if parts.contains(&test.name));
    tests.retain(|test| !test.is_ignored || is_named(test) || matches!(hosts, Hosts::All | Hosts::Waiting(_)));
    let is_first = |test: &HostTest, patterns| test.is_in(patterns) && test.suite == tests[0].suite;
    let mut wanted: Vec<&HostTest> = match hosts {
        Hosts::None => Vec::new(),
        Hosts::All => tests.iter().collect(),
        Hosts::MainStory => tests.iter().filter(|test| is_first(test, &table.quick)).collect(),
        Hosts::Matching(parts) => {
            let unknown = parts.iter().find(|part| !tests.iter().any(|test| test.id().contains(*part)));
            unknown.map_or(Ok(()), |part| Err(anyhow::anyhow!("no test on hosts matches {part}")))?;
            tests.iter().filter(|test| parts.iter().any(|part| test.id().contains(part))).collect()
        }
        Hosts::Capability(key) => {
            let capability = table.capability(key)?;
            tests.iter().filter(|test| test.is_in(&capability.tests)).collect()
        }
        Hosts::Budget(_) => return Ok(order::order(table, tests, history)),
        Hosts::Waiting(_) => return Ok(order::by_waiting_time(tests, history)),
    };
    anyhow::ensure!(!wanted.is_empty() || matches!(hosts, Hosts::None), "no test on hosts matches");
    // A test that runs alone first waits for all others, so these form one block. A long test must not start last.
    wanted.sort_by_cached_key(|test| (test.runs_alone(table), Reverse(test.expected(table, &history.record))));
    Ok(wanted.into_iter().map(|test| (test.clone(), Reason::Selected)).collect())
}
