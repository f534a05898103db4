//! Moves old entries of the audit log from the database into files in the state folder. Called by `cleanup` once an
//! hour.

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use backend::clock;
use backend::repo::Repo;
use backend::repo::audit::{AuditEntry, NewAudit};
use backend::repo::audit_files::AuditFile;
use backend::tokens;
use sha2::{Digest as _, Sha256};
use shared::sentence;

use crate::backup::make_folder;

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

async fn move_before(repo: &Repo, state_dir: &Path, before: i64) -> anyhow::Result<usize> {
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
        let (first_id, last_id) = (first.id, last.id);
        moved += entries.len();
        let (folder, file_name) = (state_dir.join(FOLDER), name.clone());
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

#[cfg(test)]
mod tests {
    use super::*;
    use backend::repo::audit::AuditFilter;

    async fn ids(repo: &Repo) -> Vec<i64> {
        let entries = repo.audit(&AuditFilter::default(), 10_000).await.expect("entries");
        entries.into_iter().map(|entry| entry.id).rev().collect()
    }

    #[tokio::test]
    async fn old_entries_leave_the_database_only_once_a_file_holds_them() {
        let folder = tempfile::tempdir().expect("folder");
        let repo = Repo::open(&folder.path().join("luci.db")).await.expect("database");
        let entry = NewAudit {
            user: "anna",
            address: "::1",
            cluster: None,
            action: "add-user",
            object: "bob",
            detail: "".into(),
            result: "done".into(),
        };
        for _ in 0..2_005 {
            repo.add_audit(entry.clone()).await.expect("written");
        }
        let before = clock::now_ms() + 1;
        assert_eq!(move_old(&repo, folder.path(), before).await.expect("looked"), 0, "not a month old yet");
        // Ensures that later entries are newer.
        while clock::now_ms() < before {
            tokio::task::yield_now().await;
        }

        // A file blocks the folder's path, so no entry may be deleted.
        fs::write(folder.path().join(FOLDER), "").expect("written");
        assert!(move_before(&repo, folder.path(), before).await.is_err());
        assert_eq!(ids(&repo).await.len(), 2_005);
        fs::remove_file(folder.path().join(FOLDER)).expect("removed");

        assert_eq!(move_before(&repo, folder.path(), before).await.expect("moved"), 2_005);
        assert_eq!(ids(&repo).await, [2_006, 2_007], "the entries about the removal");
        let first = fs::read_to_string(folder.path().join(FOLDER).join("audit-1-2000.jsonl")).expect("a file");
        assert_eq!(first.lines().count(), 2_000);
        assert!(first.starts_with("{\"id\":1,"), "{first}");
        assert!(folder.path().join(FOLDER).join("audit-2001-2005.jsonl").exists());
    }
}
