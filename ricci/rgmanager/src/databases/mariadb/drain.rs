//! Ends the sessions of clients between their transactions.

use std::time::Duration;

use tokio::time::sleep;

use super::files::Files;
use super::{ANSWER_WAIT, Mariadb};
use crate::databases::DriverResult;
use crate::databases::switchover::{ClientSession, DrainStage};

/// InnoDB renews its list of transactions only when nobody has read it for 100 ms.
const LIST_RENEWAL: Duration = Duration::from_millis(105);

/// The sessions over TCP. One that has sent no query yet has just logged in.
const SESSIONS: &str = "SELECT id AS id, SUBSTRING_INDEX(host, ':', -1) AS port, \
    command LIKE 'Binlog%' OR user RLIKE '^rgmanager(_|$)' AS is_stream, \
    IF(command = 'Sleep' AND user <> 'unauthenticated user' AND id NOT IN \
        (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx), FLOOR(time_ms), NULL) AS idle_ms, \
    query_id AS query \
    FROM information_schema.processlist WHERE host LIKE '%:%' AND command <> 'Killed'";

impl Mariadb {
    pub(super) async fn end_sleeping_sessions(
        &mut self,
        files: &Files,
        stage: DrainStage,
    ) -> DriverResult<Vec<ClientSession>> {
        // The server does not show the last statement, so a ping looks like the end of a request. The query after a
        // ping follows within a millisecond or two.
        let quiet_ms = if stage == DrainStage::Quiet { 50 } else { 5 };
        let mut left = Vec::new();
        for row in self.ask(files, SESSIONS).await? {
            let (Some(id), Ok(port)) = (row.number("id"), row.text("port").parse()) else { continue };
            let is_stream = row.text("is_stream") == "1";
            if !is_stream && row.number("idle_ms").is_some_and(|ms| ms >= quiet_ms) {
                // It may have woken up, or ended by itself.
                let kill = format!(
                    "BEGIN NOT ATOMIC IF EXISTS (SELECT 1 FROM information_schema.processlist WHERE id = {id} \
                     AND command = 'Sleep' AND query_id = {} AND time_ms >= {quiet_ms}) THEN KILL CONNECTION {id}; \
                     END IF; END",
                    row.number("query").unwrap_or_default()
                );
                drop(self.query(files, &kill, ANSWER_WAIT).await);
            }
            left.push(ClientSession { port, is_stream });
        }
        if left.iter().any(|session| !session.is_stream) {
            sleep(LIST_RENEWAL).await;
        }
        Ok(left)
    }
}
