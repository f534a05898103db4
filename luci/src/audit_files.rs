//! Moves old entries of the audit log from the database into files in the state folder. Called by `cleanup` once an
//! hour.

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use backend::repo::Repo;
use backend::repo::history::audit::{AuditEntry, NewAudit};
use backend::repo::history::audit_files::AuditFile;
use backend::{clock, tokens};
use model::sentence;
use sha2::{Digest as _, Sha256};

use crate::state_folder::make_folder;

/// Subfolder of the state folder for the files.
pub const FOLDER: &str = "audit";

/// Entries are archived monthly, to avoid creating a tiny file every hour.
const EVERY_MS: i64 = 30 * 24 * 3600 * 1000;
/// Maximum number of entries per file; they are held in memory.
const ENTRIES_MAX: i64 = 2_000;

/// Once a month, moves the entries that are older than `before`. Returns their number.
pub async fn move_old(repo: &Repo, state_dir: &Path, before: i64) -> anyhow::Result<usize> {
    match repo.audit_before(before - EVERY_MS, 1).await?.is_empty() {
        true => Ok(0),
        false => move_before(repo, state_dir, before).await,
    }
}

pub async fn move_before(repo: &Repo, state_dir: &Path, before: i64) -> anyhow::Result<usize> {
    let mut moved = 0;
    loop {
        let entries = repo.audit_before(before, ENTRIES_MAX).await?;
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return Ok(moved) };
        let name = format!("audit-{}-{}.jsonl", first.id, last.id);
        let detail = sentence!(
            "entries {first} to {last}, until {until}",
            first = first.id,
            last = last.id,
            until = clock::text(last.at)
        );
        let first_id = first.id;
        let last_id = last.id;
        moved += entries.len();
        let folder = state_dir.join(FOLDER);
        let file_name = name.clone();
        let written = tokio::task::spawn_blocking(move || write(&folder, &file_name, &entries)).await?;
        let sha256 = written.with_context(|| format!("writing {}", state_dir.join(FOLDER).join(&name).display()))?;
        let entry = NewAudit {
            user: "luci",
            address: "local",
            cluster: None,
            action: "move-audit-entries",
            object: &name,
            detail: detail.into(),
            result: "done".into(),
        };
        repo.remove_audit(&AuditFile { first_id, last_id, name: name.clone(), sha256 }, &entry).await?;
    }
}

/// Writes one entry per line in the API's format, and returns the checksum once the file is on disk. A file left by a
/// crash is overwritten with the same content.
fn write(folder: &Path, name: &str, entries: &[AuditEntry]) -> anyhow::Result<String> {
    make_folder(folder)?;
    let mut text = String::new();
    for entry in entries {
        text.push_str(&serde_json::to_string(entry)?);
        text.push('\n');
    }
    let new = folder.join(format!("{name}.new"));
    let mut file = OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&new, folder.join(name))?;
    File::open(folder)?.sync_all()?;
    Ok(tokens::hex(&Sha256::digest(text.as_bytes())))
}
