//! Finds the last commit before each hole in the archive. The time of a file in the repository does not tell that: the
//! file may have waited for hours, while later commits went into the missing one.

use management::formats::period::Clock;
use model::ids::Time;

use super::catalog::Archive;
use super::pgbackrest::Pgbackrest;
use crate::databases::DriverResult;

/// Gets the WAL file `$1` with the words after it, and prints the time of its last commit. `$0` is `pg_waldump`.
const LAST_COMMIT: &str = "set -e; name=$1; shift; test -x \"$0\"; \
    folder=$(mktemp -d -p /var/tmp); trap 'rm -r \"$folder\"' EXIT; \"$@\" \"$name\" \"$folder/$name\"; \
    TZ=UTC \"$0\" -rTransaction \"$folder/$name\" | sed -nE 's/.*desc: COMMIT ([-0-9]+ [0-9:.]+).*/\\1/p' | tail -n 1";
/// As many as the status has periods.
const HOLES_MAX: usize = 8;

impl Pgbackrest {
    /// `archive-get` works only beside data of this database. A restore warns if it finds no commit after its time.
    pub(super) async fn date_holes(&self, archive: &mut Archive) {
        for files in archive.files_before_holes().into_iter().rev().take(HOLES_MAX) {
            if let (Some(last), Ok(at)) = (files.first(), self.last_commit_in(&files).await) {
                archive.last_commits.insert(last.clone(), at);
            }
        }
    }

    /// Of the first of these files that has one.
    async fn last_commit_in(&self, files: &[String]) -> DriverResult<Time> {
        for name in files {
            let script = ["sh", "-c", LAST_COMMIT, &self.files.program("pg_waldump"), name].map(str::to_owned);
            let printed = self.run(&[script.to_vec(), self.command(&["archive-get"])].concat()).await?;
            if let Some(at_us) = printed.lines().next().and_then(|time| Clock::utc(0).read(time)) {
                return Ok(Time(at_us.saturating_sub(1) / 1000));
            }
        }
        Ok(Time(0))
    }
}
