//! A test restore: pgBackRest verifies the repository, a backup is restored, and PostgreSQL reads every database. The
//! result is kept on the node, and as a `RestoreTestRecord` in the repository.

use std::collections::BTreeSet;
use std::time::Duration;

use model::conf::services::backups::Repository;
use model::sentence;
use model::status::RestoreTest;
use node::databases::beside;
use serde::{Deserialize, Serialize};

use super::now;
use super::records::{RestoreTestRecord, VERDICT};
use super::recovery::{Recovery, RestoreState};
use super::scratch::ScratchPurpose;
use crate::databases::DriverResult;
use crate::databases::folder::text;
use crate::databases::postgresql::files::{Files, word};

/// Beside the data: the last `LastRestoreTest`.
const TESTED: &str = "tested";
/// For reading a whole repository or all databases.
pub(super) const READ_WAIT: Duration = Duration::from_secs(48 * 3600);
/// In the status. The log has all.
const WARNINGS_MAX: usize = 8;

/// `pg_amcheck` ends with 2 if it finds corruption. It needs an extension, without which a dump reads the tables.
/// The options override those of `ALTER DATABASE`; a prepared transaction never releases its locks.
const READ_DATABASES: &str = "export PGHOST=\"$1\" PGPORT=5432 \
    PGOPTIONS=\"$2 -c lock_timeout=1min -c default_transaction_read_only=off\"; \
    said=$(\"$0/pg_amcheck\" --all --install-missing 2>&1); code=$?; \
    if [ $code = 2 ]; then echo \"$said\" | head -n 3 >&2; exit 1; fi; \
    echo \"$said\"; [ $code = 0 ] || \"$0/pg_dumpall\" > /dev/null";

#[derive(Serialize, Deserialize)]
struct LastRestoreTest {
    #[serde(flatten)]
    test: RestoreTest,
    /// Earlier releases did not note it.
    repository: Option<String>,
}

/// The backups and WAL files that the log of `verify` calls damaged. Its exit code is 0 even then.
pub(super) fn read_damage(log: &str) -> BTreeSet<String> {
    let is_wal = |name: &&str| name.len() == 24 && name.bytes().all(|digit| digit.is_ascii_hexdigit());
    let damaged = log.lines().filter_map(|line| match line.trim().strip_prefix("backup: ") {
        Some(rest) => {
            let (label, status) = rest.split_once(", status: ")?;
            (!label.is_empty() && (status.starts_with("invalid") || status.starts_with("manifest"))).then_some(label)
        }
        None if line.contains("INFO: invalid ") || line.contains("INFO: duplicate WAL") => {
            line.split(['/', '-', '\'']).find(is_wal)
        }
        None => None,
    });
    damaged.map(str::to_owned).collect()
}

/// Whether pgBackRest could not reach, open or read a file, which says nothing about its contents.
pub(super) fn is_read_error(message: &str) -> bool {
    // Protocol, open, read, connection, write and service.
    [39, 41, 42, 49, 64, 101]
        .iter()
        .any(|code| message.contains(&format!(": [{code}] ")) || message.contains(&format!("[{code:03}]: ")))
}

fn abridged(mut lines: Vec<String>) -> Vec<String> {
    let more = lines.split_off(lines.len().min(WARNINGS_MAX)).len();
    lines.extend((more > 0).then(|| format!("{more} more in the log of the node")));
    lines
}

impl Files {
    /// The last test on this node, if it was of this repository.
    pub(super) fn last_test(&self, repository: &Repository) -> Option<RestoreTest> {
        let tested: LastRestoreTest =
            serde_json::from_str(&self.account.read(&beside(&self.layout.data, TESTED))?).ok()?;
        if tested.repository.is_none() {
            // Otherwise it would count for the next repository, too.
            drop(self.note_test(repository, tested.test.clone()));
        }
        tested.repository.is_none_or(|it| it == repository.identity()).then_some(tested.test)
    }

    fn note_test(&self, repository: &Repository, test: RestoreTest) -> DriverResult<()> {
        let record =
            serde_json::to_string(&LastRestoreTest { test, repository: Some(repository.identity()) }).map_err(text)?;
        self.account.write(&beside(&self.layout.data, TESTED), &record).map(drop)
    }
}

impl Recovery<'_> {
    async fn read_with(&self, command: &[&str]) -> DriverResult<String> {
        self.program.files.account.run_unabridged(&[self.program.priority, command].concat(), READ_WAIT).await
    }

    /// On the running scratch server. Returns the warnings.
    pub(super) async fn read_databases(&self, files: &Files) -> DriverResult<Vec<String>> {
        (self.progress)(sentence!("reading every database"));
        let options = crate::databases::postgresql::session::without_timeouts(files.layout.version);
        let command = ["sh", "-c", READ_DATABASES, &word(&files.layout.bin), &word(&files.run), &options];
        let said = self.read_with(&command).await;
        let said = said.map_err(|why| format!("the restored data cannot be read: {why}"))?;
        Ok(said.lines().filter(|line| !line.is_empty() && !line.starts_with("NOTICE")).map(str::to_owned).collect())
    }

    /// Tests, records the result, and deletes the folder.
    pub(super) async fn test(&self) -> DriverResult<RestoreState> {
        let program = self.program;
        let begun = now();
        let _lock = program.files.lock_scratch(self.purpose).await?;
        let mut damaged = None;
        let mut warnings = Vec::new();
        let result = Box::pin(self.examine(&mut damaged, &mut warnings)).await;
        self.remove().await?;
        for warning in &warnings {
            tracing::warn!("database {}: test restore: {warning}", self.database.name);
        }
        if result.is_err() && self.purpose == ScratchPurpose::WeeklyTest {
            // A repository that is away is a problem of its own.
            program.info().await?;
        }
        let at = now();
        let mut warnings = abridged(warnings);
        if program.is_configured {
            if let Some(damaged) = damaged {
                let stored =
                    program.store(VERDICT, &RestoreTestRecord { at, has_passed: result.is_ok(), damaged }).await;
                warnings.extend(stored.err().map(|why| format!("cannot note the result in the repository: {why}")));
            }
            let last_commit = result.as_ref().ok().and_then(|it| it.last_commit);
            let failure = result.as_ref().err().cloned();
            let test =
                RestoreTest { at, duration_ms: at.since_ms(begun), last_commit, failure, warnings: warnings.clone() };
            program.files.note_test(&program.backup.repository, test)?;
        }
        let mut recovered = result?;
        recovered.warnings = warnings;
        Ok(recovered)
    }

    /// Damage fails the test that finds it. Afterwards, its times are no longer shown as restorable.
    async fn examine(
        &self,
        damaged: &mut Option<BTreeSet<String>>,
        warnings: &mut Vec<String>,
    ) -> DriverResult<RestoreState> {
        let listed = self.program.info().await?.ok_or_else(|| self.program.missing())?;
        let size = listed.backups.last().map(|placed| placed.backup.size_bytes);
        let deleted = self.program.deleted_backups(&listed).await?;
        self.remove().await?;
        self.program.files.check_room(self.purpose, size.unwrap_or_default())?;
        (self.progress)(sentence!("verifying the repository"));
        let verify = self.program.verify_command();
        let log = self.read_with(&verify.iter().map(String::as_str).collect::<Vec<_>>()).await?;
        if let Some(why) =
            log.lines().filter_map(|it| it.split_once("invalid result ")).map(|it| it.1).find(|it| is_read_error(it))
        {
            return Err(format!("cannot read the repository: {why}"));
        }
        let routine = ["command begin", "command end", "in progress", "stanza: "];
        let told = log.lines().filter_map(|line| line.split_once("WARN: ").or(line.split_once("INFO: ")));
        warnings.extend(told.map(|(_, it)| it.to_owned()).filter(|it| !routine.iter().any(|word| it.contains(word))));

        let mut archive = self.archive().await?;
        let damaged = damaged.insert(read_damage(&log));
        damaged.extend(deleted);
        // Backups and their WAL may have expired meanwhile.
        damaged.retain(|name| archive.has_file(name) || archive.backups.iter().any(|it| it.backup.label == *name));
        let known = std::mem::replace(&mut archive.verdict.damaged, damaged.clone());
        self.hole(&archive).map_or(Ok(()), Err)?;
        let mut recovered = self.ensure(&archive, false).await?;
        warnings.append(&mut recovered.warnings);
        damaged.extend(recovered.damaged.iter().cloned());
        match abridged(damaged.difference(&known).cloned().collect()).join(", ") {
            new if new.is_empty() => Ok(recovered),
            new => Err(format!("damaged in the repository: {new}; the backup {} can be restored", recovered.label)),
        }
    }
}
