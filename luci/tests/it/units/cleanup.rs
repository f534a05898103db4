//! Tests of `luci::cleanup`.

use std::fs;

use luci::cleanup::remove_folders;

#[test]
fn only_old_folders_of_a_restore_are_removed() {
    let folder = tempfile::tempdir().expect("folder");
    for name in ["before-restore-1000", "before-restore-3000", "before-restore-x", "1000", "luci.db"] {
        fs::create_dir(folder.path().join(name)).expect("made");
    }
    remove_folders(folder.path(), 2000).expect("removed");
    let mut left: Vec<String> = fs::read_dir(folder.path())
        .expect("read")
        .map(|entry| entry.expect("entry").file_name().to_string_lossy().into_owned())
        .collect();
    left.sort();
    assert_eq!(left, ["1000", "before-restore-3000", "before-restore-x", "luci.db"]);
}
