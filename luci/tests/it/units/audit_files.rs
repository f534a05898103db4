//! Tests of `luci::audit_files`.

use std::fs;

use backend::clock;
use backend::repo::Repo;
use backend::repo::history::audit::{AuditFilter, NewAudit};
use luci::audit_files::{FOLDER, move_before, move_old};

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
