//! Ends the sessions of clients between their transactions.

use super::session::Row;
use crate::databases::switchover::{ClientSession, DrainStage};

/// What drivers and pools send to test or set up a connection. The client's own query follows at once.
const PRELUDE: &str = r"^\s*(;|select\s+1\s*;?|/\*.*\*/.*|--.*|(set|show)\s.*)?\s*$";
const END_OF_TRANSACTION: &str = r"^\s*(commit|rollback|end|abort|discard)\M";

/// Ends idle sessions, and selects those that are left. The state of each session is read again directly before its
/// end, because a signal can hand the processor to another session.
pub(super) fn statements(stage: DrainStage) -> String {
    let quiet_ms = if stage == DrainStage::Quiet { 50 } else { 0 };
    let idle = "clock_timestamp() - state_change";
    let is_idle = "client_port > 0 and backend_type = 'client backend' and state = 'idle'";
    let is_due = format!(
        "{is_idle} and ({idle} > '250 ms' or (clock_timestamp() - backend_start > '1 s' and query !~* '{PRELUDE}' \
         and ({idle} >= '{quiet_ms} ms' or query ~* '{END_OF_TRANSACTION}')))"
    );
    format!(
        "set standard_conforming_strings = on; \
         do $drain$declare session int; begin \
            perform pg_terminate_backend(pid) from pg_stat_activity where {is_idle} and {idle} > '5 s'; \
            foreach session in array array(select pid from pg_stat_activity where {is_due} and {idle} <= '5 s') loop \
                perform pg_stat_clear_snapshot(); \
                perform pg_terminate_backend(pid) from pg_stat_get_activity(session) where {is_due}; \
            end loop; \
            perform pg_stat_clear_snapshot(); \
         end$drain$; \
         select client_port, backend_type <> 'client backend' from pg_stat_activity where client_port > 0"
    )
}

pub(super) fn read_session(row: &Row) -> Option<ClientSession> {
    Some(ClientSession { port: row.text(0).parse().ok()?, is_stream: row.is_true(1) })
}
