//! Records in the data under which versions of glibc and ICU it was written since its indexes were built. PostgreSQL
//! compares only with the present version, so it does not notice that another node was the primary in between.

use postgres_protocol::escape::escape_literal;

use super::settings::REPLICATOR;

/// Defines the tables `own`, `writers` and `others` for the query that follows.
pub(super) const TABLES: &str = include_str!("writers.sql");

/// A query for the recorded versions of other nodes, in one line. It is empty on a standby, and while a database is
/// closed, because its indexes may depend on them.
pub(super) fn others() -> String {
    format!(
        "{TABLES} select string_agg(provider::text || version, ' ') from others where not pg_is_in_recovery() \
        and not exists (select from pg_database where not datallowconn and not datistemplate);"
    )
}

/// A query for the statement that adds the versions of this primary and removes the `obsolete` result of `others`. It
/// has no row if nothing changes. `surveyed`: the versions that this node has found in all databases. A session sees
/// that of glibc only if its own database has such a collation.
pub(super) fn update(obsolete: &str, surveyed: &[String]) -> String {
    // Those of ICU's collators are much higher.
    let glibc = surveyed.iter().find(|version| version.starts_with("2.")).map(|version| format!("c{version}"));
    let obsolete = escape_literal(obsolete);
    let glibc = escape_literal(&glibc.unwrap_or_default());
    format!(
        "{TABLES}, wanted as (table writers except select string_to_table({obsolete}, ' ') union table own \
        union select string_to_table({glibc}, ' ')) \
        select format('alter role {REPLICATOR} set rgmanager.locales = %L', array_to_string(array(table wanted), ' ')) \
        where not pg_is_in_recovery() and array(table wanted order by 1) <> array(table writers order by 1)"
    )
}

/// Runs the result of `update` in psql.
pub(super) fn update_script(obsolete: &str) -> String {
    format!(
        "set synchronous_commit = local; set default_transaction_read_only = off; {} \\gexec\n",
        update(obsolete, &[])
    )
}
