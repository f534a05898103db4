//! The tests on hosts. They take hours together, so the merge gate runs those that matter most until its time ends.
//!
//! `capabilities` says which tests cover which sources, `history` what has changed and what has passed, `order` what
//! comes first, and `schedule` runs them.

pub(crate) mod capabilities;
mod history;
mod order;
mod schedule;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;

use self::capabilities::Table;
use self::history::Record;
use self::order::Reason;
use self::schedule::Schedule;
use crate::image::Suite;
use crate::programs::Program;
use crate::scratch::Scratch;
use crate::selection::{Hosts, Selection};
use crate::tally::Counts;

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
            Suite::Trixie => format!("{} (Debian 13)", self.path),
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
    pub(crate) scratch: Option<&'a Scratch>,
    /// When the command began.
    pub(crate) began: Instant,
}

impl Gate<'_> {
    pub(crate) fn run(&self, selection: &Selection) -> Result<Counts> {
        let table = Table::read()?;
        let tests = self.tests(&table)?;
        let mut counts = Counts::default();
        counts.step("table of capabilities", table.check(&tests.iter().map(|test| &*test.path).collect::<Vec<_>>()));
        let record = Record::read();
        let hosts = selection.hosts();
        let deadline = match hosts {
            Hosts::Budget(minutes) => Some(self.began + Duration::from_secs(minutes * 60)),
            _ => None,
        };
        let chosen = choose(&table, tests, &hosts, &record)?;
        if selection.list {
            chosen.iter().for_each(|(test, reason)| println!("{}: {reason}", test.id()));
            return Ok(counts);
        }
        counts.add(Schedule::new(self, &table, record, deadline).run(chosen)?);
        Ok(counts)
    }

    /// Every test, and the stories of the capabilities once more on Debian 13.
    fn tests(&self, table: &Table) -> Result<Vec<HostTest>> {
        let mut tests = Vec::new();
        for program in self.programs.iter().filter(|program| program.needs_hosts()) {
            let ignored = program.tests(&["--ignored"])?;
            tests.extend(program.tests(&[])?.into_iter().map(|name| HostTest {
                path: format!("{}/{}/{name}", program.package(), program.name),
                is_ignored: ignored.contains(&name),
                is_emulated: program.name == "kernel",
                name,
                program: program.clone(),
                suite: self.suite,
            }));
        }
        for test in &mut tests {
            test.is_emulated |= test.is_in(&table.with_kernels);
        }
        tests.sort_by(|one, other| one.path.cmp(&other.path));
        if self.suite != Suite::Trixie {
            let stories: Vec<String> = table.capabilities.iter().filter_map(|one| one.debian13.clone()).collect();
            let again = tests.iter().filter(|test| test.is_in(&stories));
            tests.extend(again.map(|test| HostTest { suite: Suite::Trixie, ..test.clone() }).collect::<Vec<_>>());
        }
        Ok(tests)
    }
}

fn choose(table: &Table, mut tests: Vec<HostTest>, hosts: &Hosts, record: &Record) -> Result<Vec<(HostTest, Reason)>> {
    tests.retain(|test| !test.is_ignored || matches!(hosts, Hosts::All));
    let is_first = |test: &HostTest, patterns| test.is_in(patterns) && test.suite == tests[0].suite;
    let wanted: Vec<&HostTest> = match hosts {
        Hosts::None => Vec::new(),
        Hosts::All => tests.iter().collect(),
        Hosts::MainStory => tests.iter().filter(|test| is_first(test, &table.quick)).collect(),
        Hosts::Matching(part) => tests.iter().filter(|test| test.id().contains(part)).collect(),
        Hosts::Capability(key) => {
            let capability = table.capability(key)?;
            tests.iter().filter(|test| test.is_in(&capability.tests)).collect()
        }
        Hosts::Budget(_) => {
            let slow = tests.iter().filter(|test| !is_first(test, &table.quick));
            return Ok(order::order(table, slow.cloned().collect(), &history::History::read(record)));
        }
    };
    anyhow::ensure!(!wanted.is_empty() || matches!(hosts, Hosts::None), "no test on hosts matches");
    Ok(wanted.into_iter().map(|test| (test.clone(), Reason::Selected)).collect())
}
