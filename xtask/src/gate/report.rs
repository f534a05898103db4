//! Which tests on hosts have not passed on a commit. Every slow run renews the list, and a release publishes it.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use super::HostTest;
use super::capabilities::Table;
use super::history::{Checkout, Record};
use super::passes::PassLog;
use crate::hosts::image::Suite;
use crate::testing::programs::{self, Compiler, HostTestScope, Targets};
use crate::{packages, run};

fn folder() -> PathBuf {
    run::target().join("tested")
}

/// `ids`: all tests on hosts.
pub(super) fn write(checkout: &Checkout, ids: &[String], record: &Record) -> Result<()> {
    if checkout.is_edited || checkout.commit.is_empty() {
        return Ok(());
    }
    fs::create_dir_all(folder())?;
    Ok(fs::write(folder().join(&checkout.commit), text(&checkout.commit, ids, record))?)
}

/// For the commit that is checked out.
pub(crate) fn read() -> String {
    let Checkout { commit, is_edited } = Checkout::read();
    let written = fs::read_to_string(folder().join(&commit)).ok().filter(|_| !is_edited);
    written.unwrap_or_else(|| format!("No test on hosts is known to have passed on this build of commit {commit}.\n"))
}

/// The tests on hosts whose last run failed, or that have no pass on a commit between this release and the checkout.
/// Builds their programs, because the record lacks the tests that were added since it was written.
pub(crate) fn untested_since(release: &str) -> Result<Vec<String>> {
    let commits = run::output("git", &["rev-list", &format!("{release}..HEAD")])?;
    packages::install(packages::BUILD)?;
    let targets = Targets { compiler: Compiler::Rustc, without_hosts: false, on_hosts: HostTestScope::All };
    let tests = super::host_tests(&programs::build_tests(targets)?.programs, Suite::default(), &Table::read()?)?;
    let ids = tests.iter().map(HostTest::id).collect();
    Ok(PassLog::read().lacking(ids, &commits.lines().collect::<Vec<_>>(), &Record::read()))
}

fn text(commit: &str, ids: &[String], record: &Record) -> String {
    let line = |id: &String| match record.0.get(id).filter(|last| !last.is_edited) {
        Some(last) if last.has_failed => Some(format!("{id}: FAILED on {:.8}\n", last.commit)),
        Some(last) if last.commit == commit => None,
        Some(last) => Some(format!("{id}: not run; passed on {:.8}\n", last.commit)),
        None => Some(format!("{id}: not run\n")),
    };
    let lines: Vec<String> = ids.iter().filter_map(line).collect();
    format!("{} of {} tests on hosts have not passed on commit {commit}.\n{}", lines.len(), ids.len(), lines.concat())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_pass_on_the_unchanged_commit_counts() {
        let (mut record, passed) = (Record::default(), Some(Duration::from_secs(9)));
        for (id, took, commit, is_edited) in [
            ("good", passed, "new", false),
            ("earlier", passed, "old", false),
            ("edited", passed, "new", true),
            ("flaky", passed, "new", false),
            ("flaky", None, "new", false),
        ] {
            record.note(id.into(), took, &Checkout { commit: commit.into(), is_edited });
        }
        assert_eq!(
            text("new", &["good", "earlier", "edited", "flaky", "never"].map(String::from), &record),
            "4 of 5 tests on hosts have not passed on commit new.\nearlier: not run; passed on old\n\
             edited: not run\nflaky: FAILED on new\nnever: not run\n"
        );
    }
}
