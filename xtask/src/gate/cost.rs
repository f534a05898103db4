//! What a test on hosts needs, how long it is expected to take, and when it counts as hanging. Pure.

use std::time::Duration;

use super::HostTest;
use super::capabilities::Table;
use super::history::Record;
use crate::hosts::earlier_releases;
use crate::hosts::image::Suite;
use crate::hosts::profiles::HostProfile;

/// The expected minutes of a test, unless the table of capabilities gives more.
const USUAL: u64 = 2;
const USUAL_EMULATED: u64 = 10;
const USUAL_IGNORED: u64 = 40;

/// A test hangs after so many times its expected time.
const LIMIT_FACTOR: u32 = 3;

/// A busy machine delays a short test by much more than that factor.
const LIMIT_MIN: Duration = Duration::from_mins(20);

/// What is made once, when the first test needs it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum SharedSetup {
    System(Suite),
    Pacemaker,
    Libvirt,
    Docker,
    Like(HostProfile),
    Kernel,
    PacemakerDisks,
    DockerDisks,
    /// With its commit.
    Release(&'static str),
}

impl SharedSetup {
    /// On two processors, with nothing cached.
    pub(super) fn expected(self) -> Duration {
        Duration::from_mins(match self {
            Self::PacemakerDisks | Self::DockerDisks => 1,
            Self::Like(_) => 2,
            Self::Pacemaker | Self::Libvirt | Self::Kernel => 3,
            Self::System(_) | Self::Docker | Self::Release(_) => 5,
        })
    }
}

impl HostTest {
    pub(super) fn needs(&self, table: &Table) -> Vec<SharedSetup> {
        let with_pacemaker = self.is_in(&table.with_pacemaker);
        let with_docker = self.is_in(&table.with_docker);
        let needs = [
            (true, SharedSetup::System(self.suite)),
            (with_pacemaker, SharedSetup::Pacemaker),
            (self.is_in(&table.with_libvirt), SharedSetup::Libvirt),
            (with_docker, SharedSetup::Docker),
            (self.is_in(&table.like_ubuntu), SharedSetup::Like(HostProfile::Ubuntu)),
            (self.is_in(&table.like_enterprise_linux), SharedSetup::Like(HostProfile::EnterpriseLinux)),
            (self.is_emulated, SharedSetup::Kernel),
            (self.is_emulated && with_docker, SharedSetup::DockerDisks),
            (self.is_emulated && with_pacemaker, SharedSetup::PacemakerDisks),
        ];
        let releases = earlier_releases::needed_by(&self.name)
            .map(|it| (self.is_in(&table.with_releases), SharedSetup::Release(it)));
        needs.into_iter().chain(releases).filter_map(|(is_needed, need)| is_needed.then_some(need)).collect()
    }

    pub(super) fn runs_alone(&self, table: &Table) -> bool {
        self.is_emulated || self.is_in(&table.alone) || self.is_in(&table.quick)
    }

    fn stated(&self, table: &Table) -> Duration {
        let usual = match (self.is_ignored, self.is_emulated) {
            (true, _) => USUAL_IGNORED,
            (false, true) => USUAL_EMULATED,
            (false, false) => USUAL,
        };
        // Of the beginnings of one name, the longest is sorted last.
        let entry = table.minutes.iter().rfind(|(start, _)| self.path.starts_with(*start));
        Duration::from_mins(entry.map_or(usual, |(_, minutes)| usual.max(*minutes)))
    }

    pub(super) fn expected(&self, table: &Table, record: &Record) -> Duration {
        let measured = record.0.get(&self.id()).map(|last| last.took_s).filter(|took_s| *took_s > 0);
        measured.map_or_else(|| self.stated(table), Duration::from_secs)
    }

    /// A slow run on this machine raises the limit; a fast one does not lower it.
    pub(super) fn limit(&self, table: &Table, record: &Record) -> Duration {
        (self.expected(table, record).max(self.stated(table)) * LIMIT_FACTOR).max(LIMIT_MIN)
    }

    /// Its share of the gate's time, in which two tests run side by side.
    pub(super) fn cost(&self, table: &Table, record: &Record) -> Duration {
        let preparation: Duration = self.needs(table).into_iter().map(SharedSetup::expected).sum();
        preparation + self.expected(table, record) / if self.runs_alone(table) { 1 } else { 2 }
    }
}

#[cfg(test)]
mod tests {
    use super::super::history::LastRun;
    use super::*;

    #[test]
    fn limit_allows_for_a_slow_machine() {
        let table = Table { minutes: [("long".into(), 8), ("longer".into(), 25)].into(), ..Table::default() };
        for (name, took_s, expected, limit) in [
            ("short", 0, 2, 20),
            ("short", 600, 10, 30),
            ("long", 0, 8, 24),
            ("longer", 0, 25, 75),
            ("longer", 60, 1, 75),
        ] {
            let (test, record) =
                (HostTest::named(name), Record([(name.into(), LastRun { took_s, ..LastRun::default() })].into()));
            let found = [test.expected(&table, &record), test.limit(&table, &record)];
            assert_eq!(found, [expected, limit].map(Duration::from_mins), "{name} {took_s}");
        }
    }

    #[test]
    fn only_the_named_release_is_built() {
        let table = Table { with_releases: vec!["release".into()], ..Table::default() };
        let needs = |name| HostTest::named(name).needs(&table).split_off(1);
        assert_eq!(needs("release_53b4085d"), [SharedSetup::Release("53b4085d")]);
        assert_eq!(needs("releases"), []);
        assert_eq!(needs("split"), []);
    }
}
