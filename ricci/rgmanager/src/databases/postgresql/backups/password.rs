//! The password of the user of the database, which a restore must keep. `ALTER ROLE` changes it without cluster.conf, and
//! the server may be down at the restore, so every copy notes its hash beside the data.

use std::path::PathBuf;
use std::time::Duration;

use model::conf::services::databases::Database;
use node::databases::beside;
use postgres_protocol::escape::escape_literal;

use crate::databases::postgresql::files::Files;
use crate::databases::postgresql::{ANSWER_WAIT, Postgresql, open};

/// A stop does not wait longer.
const NOTE_WAIT: Duration = Duration::from_secs(2);

/// Its result is a literal for `ALTER ROLE`.
fn query(database: &Database) -> Option<String> {
    let user = escape_literal(database.attribute("user")?);
    Some(format!("select quote_nullable(rolpassword) from pg_authid where rolname = {user}"))
}

/// The first line of the note. A later password in cluster.conf ends the note.
fn heading(database: &Database) -> String {
    format!("{}\n", model::conf::digest(database.attribute("user_password").unwrap_or_default()))
}

/// Not beside the data, because an upgrade moves that.
fn release_note(database: &Database) -> PathBuf {
    format!("/var/lib/cluster/released-{}", database.name).into()
}

/// The data leaves the cluster, and may return.
pub(in crate::databases::postgresql) fn note_release(database: &Database) {
    if let Err(why) = node::atomic_files::write_atomic(&release_note(database), heading(database).as_bytes(), 0o600) {
        tracing::warn!("database {}: {why}", database.name);
    }
}

/// Whether this node has released a database with the same name and secret.
pub(in crate::databases::postgresql) fn was_released(database: &Database) -> bool {
    std::fs::read_to_string(release_note(database)).is_ok_and(|it| it == heading(database))
}

impl Files {
    fn password_note(&self) -> PathBuf {
        beside(&self.layout.data, "password")
    }

    fn note_password(&self, database: &Database, literal: &str) {
        if let Err(why) = self.account.write(&self.password_note(), &(heading(database) + literal)) {
            tracing::debug!("database {}: {why}", database.name);
        }
    }

    /// As a literal for `ALTER ROLE`. `None`: this node has never seen it.
    pub(super) async fn present_password(&self, database: &Database) -> Option<String> {
        let asked = async { open(self, false).await.ok()?.query(&query(database)?).await.ok()?.pop() };
        if let Ok(Some(row)) = tokio::time::timeout(ANSWER_WAIT, asked).await {
            self.note_password(database, row.text(0));
            return Some(row.text(0).to_owned());
        }
        Some(self.account.read(&self.password_note())?.strip_prefix(&heading(database))?.to_owned())
    }
}

impl Postgresql {
    /// The note outlasts a dropped role.
    pub(in crate::databases::postgresql) async fn note_password(&mut self, database: &Database, files: &Files) {
        let is_wanted = self.session.is_some() && (database.backup().is_some() || files.password_note().exists());
        if let Some(query) = query(database).filter(|_| is_wanted)
            && let Ok([row]) = self.query_within(files, &query, NOTE_WAIT).await.as_deref()
        {
            files.note_password(database, row.text(0));
        }
    }
}
