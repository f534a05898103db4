//! Fills luci's database before startup with several years of events and versions of cluster.conf.

use anyhow::Result;
use backend::clock;
use luci::options::Store;
use sqlx::{PgPool, SqlitePool};

use crate::cluster::VERSION;

/// Event interval across all clusters: five million events cover a year.
const EVENT_EVERY_MS: i64 = 6_000;
/// Length of an old cluster.conf.
const CONF_BYTES: usize = 50_000;

/// SQL that both databases accept. The clusters have the first IDs.
const EVENTS: &str = "
    WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < $1)
    INSERT INTO events (cluster_id, at, subject_kind, subject, severity, kind, text, reason)
    SELECT 1 + n % (SELECT count(*) FROM clusters), $2 + n * $3,
           CASE WHEN n % 10 = 0 THEN 'node' ELSE 'service' END,
           CASE WHEN n % 10 = 0 THEN 'node0' || (1 + n / 10 % 3) ELSE 'service:web0' || (10 + n / 10 % 90) END,
           CASE WHEN n % 50 = 0 THEN 'error' ELSE 'info' END,
           CASE WHEN n % 50 = 0 THEN 'node-lost' WHEN n % 5003 = 0 THEN 'conf-refused' ELSE 'service-started' END,
           'service started on node01 for the time number ' || n, 'first choice'
    FROM n";
const VERSIONS: &str = "
    WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < $1)
    INSERT INTO conf_versions (cluster_id, version, digest, text, author, message, origin, at, accepted)
    SELECT 2, $2 - n, 'digest' || n, $4, 'admin1', 'change number ' || n, 'luci', $3 - n, TRUE FROM n";

/// Binds and runs both statements.
macro_rules! write_to {
    ($pool:expr, $events:expr, $versions:expr) => {{
        let (pool, now) = ($pool, clock::now_ms());
        let begin = now - ($events + 1) * EVENT_EVERY_MS;
        sqlx::query(EVENTS).bind($events).bind(begin).bind(EVENT_EVERY_MS).execute(&pool).await?;
        let text = "x".repeat(CONF_BYTES);
        sqlx::query(VERSIONS).bind($versions).bind(VERSION).bind(now).bind(text).execute(&pool).await?;
        pool.close().await;
    }};
}

/// Writes the given number of events for all clusters, and of versions for the second cluster.
pub(crate) async fn write(store: &Store, events: i64, versions: i64) -> Result<()> {
    if events == 0 || versions == 0 {
        return Ok(());
    }
    match &store.database_url {
        Some(url) => write_to!(PgPool::connect(url).await?, events, versions),
        None => {
            let path = store.state_dir.join(luci::state_folder::DATABASE);
            write_to!(SqlitePool::connect(&format!("sqlite://{}", path.display())).await?, events, versions);
        }
    }
    Ok(())
}
