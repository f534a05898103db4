//! A restart empties MEMORY tables, also those of a new copy, so their rows on a standby cannot match the primary's.
//!
//! The server can ignore missing and duplicate rows only in all tables at once. So the driver allows that for just the
//! transaction at which the replay has stopped. It is a single statement, because such tables have no transactions.

use std::time::{Duration, Instant};

use engine::database::Job;
use tokio::time::sleep;

use super::Mariadb;
use super::files::{Files, Settings};
use super::session::{Stream, literal};
use crate::databases::DriverResult;

/// The worker looks at the server again after this time.
const REPLAY_FOR: Duration = Duration::from_secs(1);
/// Each such statement takes at least three of these.
const POLL: Duration = Duration::from_millis(1);
const MODE: &str = "slave_exec_mode";
const STRICT: &str = "SET GLOBAL slave_exec_mode = 'STRICT'";
const IS_LENIENT: &str = "SELECT 1 FROM information_schema.system_variables \
    WHERE variable_name = 'SLAVE_EXEC_MODE' AND global_value = 'IDEMPOTENT' AND global_value_origin = 'SQL'";
/// In the data folder: release 0.6.0 has let this copy ignore such rows in all tables.
const UNCHECKED: &str = "rgmanager.unchecked";

/// A row that was missing, or was there already.
struct Mismatch<'a> {
    database: &'a str,
    table: &'a str,
    /// Where its event ends in the binary log of the source.
    file: &'a str,
    position: u64,
}

impl Stream {
    fn mismatch(&self) -> Option<Mismatch<'_>> {
        if self.applies() || !matches!(self.0.number("Last_SQL_Errno"), Some(1032 | 1062)) {
            return None;
        }
        let error = self.0.text("Last_SQL_Error");
        let (database, table) = error.split_once(" on table ")?.1.split_once("; ")?.0.split_once('.')?;
        let (file, position) = error.rsplit_once("master log ")?.1.split_once(", end_log_pos ")?;
        Some(Mismatch { database, table, file, position: position.trim().parse().ok()? })
    }

    /// Whether the replay ends after the transaction of a mismatch.
    fn is_limited(&self) -> bool {
        self.0.text("Until_Condition") == "Master"
    }

    fn has_reached_limit(&self) -> bool {
        self.0.text("Relay_Master_Log_File") == self.0.text("Until_Log_File")
            && self.0.number("Exec_Master_Log_Pos") >= self.0.number("Until_Log_Pos")
    }
}

impl Files {
    pub(super) fn unchecked_warning(&self, job: &Job) -> Option<String> {
        let command = format!("clusvcadm --rebuild {} -m {}", job.database.name, job.node.1);
        let text = format!("this instance has ignored missing rows in all tables, and may differ; run: {command}");
        self.layout.data.join(UNCHECKED).exists().then_some(text)
    }
}

impl Mariadb {
    /// Takes the replay past the rows of MEMORY tables that do not match. Returns whether it has more to apply.
    pub(super) async fn replay_memory_rows(&mut self, files: &Files) -> DriverResult<bool> {
        let begun = Instant::now();
        let mut goal = None;
        while let Some(stream) = self.stream(files).await?.filter(|it| it.0.text("Slave_IO_Running") != "No") {
            let is_behind =
                stream.applies() && !stream.applied().reaches(goal.get_or_insert_with(|| stream.received()));
            let may_stop_again = is_behind && self.findings.volatile_table.is_some();
            if !self.pass_mismatch(files, &stream).await? && !may_stop_again {
                break;
            }
            if begun.elapsed() >= REPLAY_FOR {
                return Ok(true);
            }
            sleep(POLL).await;
        }
        Ok(false)
    }

    /// Does the next step for one mismatch. Returns whether there is one.
    async fn pass_mismatch(&mut self, files: &Files, stream: &Stream) -> DriverResult<bool> {
        if stream.is_limited() {
            if stream.applies() && !stream.has_reached_limit() {
                return Ok(true);
            }
            self.ask(files, STRICT).await?;
            if stream.0.number("Last_SQL_Errno") != Some(0) {
                return Ok(false);
            }
            self.ask(files, "STOP SLAVE SQL_THREAD").await?;
            return self.ask(files, "START SLAVE SQL_THREAD").await.map(|_| true);
        }
        if !self.standby.is_strict {
            if self.make_replay_strict(files).await? && stream.applies() {
                files.account.write(&files.layout.data.join(UNCHECKED), "")?;
            }
            self.standby.is_strict = true;
        }
        let Some(Mismatch { database, table, file, position }) = stream.mismatch() else { return Ok(false) };
        let query = format!(
            "SELECT 1 FROM information_schema.tables WHERE table_schema = {} AND table_name = {} AND engine = 'MEMORY'",
            literal(database),
            literal(table)
        );
        if self.ask(files, &query).await?.is_empty() {
            return Ok(false);
        }
        self.findings.volatile_table = Some(format!("{database}.{table}"));
        let file = literal(file);
        let start = format!("START SLAVE SQL_THREAD UNTIL master_log_file = {file}, master_log_pos = {position}");
        for statement in ["STOP SLAVE SQL_THREAD", "SET GLOBAL slave_exec_mode = 'IDEMPOTENT'", &start] {
            self.ask(files, statement).await?;
        }
        Ok(true)
    }

    /// Returns whether the replay was lenient, although no setting asks for that.
    pub(super) async fn make_replay_strict(&mut self, files: &Files) -> DriverResult<bool> {
        let configured: Settings = serde_json::from_str(&files.generated("settings.json")).unwrap_or_default();
        if configured.contains_key(MODE) || self.ask(files, IS_LENIENT).await?.is_empty() {
            return Ok(false);
        }
        self.ask(files, STRICT).await.map(|_| true)
    }
}
