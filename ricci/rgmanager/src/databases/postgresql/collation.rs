//! `ricci reindex`: rebuilds the indexes that depend on a locale whose version has changed, while clients work. The new
//! version is recorded only afterwards, so an interrupted run leaves the problem visible and can be repeated.

use std::time::Duration;

use model::conf::services::databases::Database;
use node::databases::postgresql::Layout;

use super::files::Files;
use super::requirements::ask;
use super::writers;
use crate::databases::unit::COMMAND_WAIT;

/// For all indexes of one database.
const REINDEX_WAIT: Duration = Duration::from_secs(7 * 24 * 3600);
/// Templates come first, because no problem would show that they are left. A closed database makes the run fail.
const DATABASES: &str = "select datname from pg_database where datallowconn or not datistemplate \
    order by not datallowconn, not datistemplate, 1;";

/// On the node of the primary. `say` gets a line for each database.
pub async fn reindex(database: &Database, mut say: impl FnMut(&str)) -> Result<(), String> {
    let layout = Layout::of(database).ok_or("PostgreSQL is not installed on this node, or not in this version")?;
    let files = Files::new(layout, database).await?;
    let obsolete = ask(&files, database.port, "postgres", &writers::others(), COMMAND_WAIT).await?;
    let script = [writers::TABLES, include_str!("collation.sql")].concat();
    for name in ask(&files, database.port, "postgres", DATABASES, COMMAND_WAIT).await?.lines() {
        let done = ask(&files, database.port, name, &script, REINDEX_WAIT).await;
        let count = done.map_err(|why| format!("cannot rebuild the indexes of {name}: {why}"))?;
        say(&format!("{name}: indexes rebuilt: {}", count.trim()));
    }
    ask(&files, database.port, "postgres", &writers::update_script(obsolete.trim()), COMMAND_WAIT).await.map(drop)
}
