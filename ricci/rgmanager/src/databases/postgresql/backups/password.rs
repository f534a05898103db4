//! The password of the user of the database, which a restore must keep. `ALTER ROLE` changes it without cluster.conf, and
//! the server may be down at the restore, so every copy notes its hash beside the data.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use machine::atomic_files::off_loop;
use model::conf::services::databases::Database;
use node::databases::beside;
use postgres_protocol::escape::escape_literal;

use crate::databases::postgresql::files::Files;
use crate::databases::postgresql::{ANSWER_WAIT, Postgresql, open};

/// A stop does not wait longer.
const NOTE_WAIT: Duration = Duration::from_secs(2);
/// The default is 4,096.
const ITERATIONS_MAX: u32 = 1_000_000;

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
    if let Err(why) = machine::atomic_files::write_atomic(&release_note(database), heading(database).as_bytes(), 0o600)
    {
        tracing::warn!("database {}: {why}", database.name);
    }
}

/// Whether this node has released a database with the same name and secret.
pub(in crate::databases::postgresql) fn was_released(database: &Database) -> bool {
    std::fs::read_to_string(release_note(database)).is_ok_and(|it| it == heading(database))
}

/// Whether a value of `rolpassword` was made from this password. Blocks.
fn is_hash_of(hash: &str, user: &str, password: &str) -> bool {
    let scram = || {
        let (settings, keys) = hash.strip_prefix("SCRAM-SHA-256$")?.split_once('$')?;
        let (iterations, salt) = settings.split_once(':')?;
        let iterations = iterations.parse().ok().filter(|count: &NonZeroU32| count.get() <= ITERATIONS_MAX)?;
        let mut salted = [0; digest::SHA256_OUTPUT_LEN];
        let salt = STANDARD.decode(salt).ok()?;
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &mut salted);
        let server_key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &salted), b"Server Key");
        Some(keys.split_once(':')?.1 == STANDARD.encode(server_key))
    };
    scram().unwrap_or_else(|| hash == postgres_protocol::password::md5(password.as_bytes(), user))
}

/// For a restore on nodes that have never seen the password: the one of cluster.conf has replaced this `hash`, which may
/// be newer.
pub(super) async fn replacement_warning(database: &Database, hash: String, recorded: String) -> Option<String> {
    let user = database.attribute("user")?.to_owned();
    let warning = format!(
        "{user} had another password in the restored data, and now has the one of cluster.conf. If your clients use \
         the other one, set it again on the primary with \\password in psql, and enter it with ccs --setpassword"
    );
    off_loop(move || !is_hash_of(&hash, &user, &recorded)).await.then_some(warning)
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

#[cfg(test)]
mod tests {
    use postgres_protocol::password::{md5, scram_sha_256};

    use super::*;

    #[test]
    fn hash_fits_only_its_own_password() {
        for hash in [scram_sha_256(b"archived"), md5(b"archived", "db_app")] {
            assert!(is_hash_of(&hash, "db_app", "archived") && !is_hash_of(&hash, "db_app", "newer"), "{hash}");
        }
        for hash in ["", "SCRAM-SHA-256$0:YQ==$a:b", "SCRAM-SHA-256$4000000000:YQ==$a:b"] {
            assert!(!is_hash_of(hash, "db_app", "archived"), "{hash}");
        }
    }
}
