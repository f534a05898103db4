//! Whether the sessions of the application begin as read-only.

use model::conf::services::databases::Database;
use postgres_protocol::escape::escape_literal;

use super::Postgresql;
use super::files::Files;
use crate::databases::DriverResult;

const SETTING: &str = "default_transaction_read_only";

/// Our own sessions override the setting, so it is read from its sources, in the order of their precedence.
fn query(database: &Database) -> String {
    let user = escape_literal(database.attribute("user").unwrap_or_default());
    format!(
        "select coalesce(\
            (select split_part(entry, '=', 2)::bool from pg_db_role_setting, unnest(setconfig) entry \
                where split_part(entry, '=', 1) = '{SETTING}' \
                    and setrole in (0, (select oid from pg_roles where rolname = {user})) \
                    and setdatabase in (0, (select oid from pg_database where datname = {user})) \
                order by setrole = 0, setdatabase = 0 limit 1), \
            (select setting::bool from pg_file_settings where lower(name) = '{SETTING}' and error is null \
                order by seqno desc limit 1))"
    )
}

impl Postgresql {
    pub(super) async fn note_write_refusal(&mut self, database: &Database, files: &Files) -> DriverResult<()> {
        let is_read_only = self.ask(files, &query(database)).await?.is_true(0);
        self.write_refusal = is_read_only.then(|| format!("{SETTING} is on for the server, the database or its user"));
        Ok(())
    }
}
