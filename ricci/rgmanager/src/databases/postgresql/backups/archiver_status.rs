//! Queries what PostgreSQL has archived, and where its archiver has failed.

use tokio::time::timeout;

use crate::databases::DriverResult;
use crate::databases::postgresql::files::Files;
use crate::databases::postgresql::session::{Row, Session};
use crate::databases::postgresql::{ANSWER_WAIT, open};

/// Whether the server archives, whether its last attempt has failed, the last write to the last archived file, the
/// timeline, the system identifier, the number of standbys, the last archived file, and the size of a file.
const ARCHIVER: &str = "select current_setting('archive_mode') <> 'off', \
        last_failed_time > coalesce(last_archived_time, 'epoch'), \
        case when length(last_archived_wal) = 24 then \
            (extract(epoch from (pg_stat_file('pg_wal/' || last_archived_wal, true)).modification) * 1000)::bigint end, \
        ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::bigint, \
        (select system_identifier from pg_control_system()), \
        (select count(*) from pg_stat_replication where usename = 'rgmanager_replication'), \
        last_archived_wal, pg_size_bytes(current_setting('wal_segment_size')) \
    from pg_stat_archiver";

/// What the primary reports about its archiver.
pub(super) async fn ask_archiver(session: &mut Option<Session>, files: &Files) -> DriverResult<Row> {
    let kept = session.take();
    let asked = async {
        let mut session = match kept {
            Some(session) => session,
            None => open(files, false).await?,
        };
        let row = session.query(ARCHIVER).await?.pop().unwrap_or_default();
        Ok::<_, String>((session, row))
    };
    let (kept, row) = timeout(ANSWER_WAIT, asked).await.map_err(|_| "PostgreSQL does not respond")??;
    *session = Some(kept);
    Ok(row)
}
