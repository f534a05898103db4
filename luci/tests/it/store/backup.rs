//! A backup restored on another machine yields a console that manages the same clusters.

use std::os::unix::fs::{MetadataExt, PermissionsExt};

use crate::fake::{Fake, PASSWORD};
use crate::support::console::TestApp;
use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use luci::state_folder::StateLock;
use luci::{backup, server};

#[tokio::test]
async fn a_restored_backup_manages_the_same_clusters_and_needs_a_new_login() {
    let fake = Fake::new();
    let node = fake.node("node1").await;
    let luci = TestApp::new().await;
    let mut admin = luci.login("admin", Role::Administrator).await;
    admin.create_cluster([(node.name.as_str(), node.address)], PASSWORD).await;

    // Back up while luci is running.
    let folder = tempfile::tempdir().expect("folder");
    let saved = folder.path().join("monday");
    let names = backup::backup(&luci.state_dir(), &saved).await.expect("backup");
    assert!(names.contains(&"luci.db".to_owned()) && names.contains(&"client.key".to_owned()), "{names:?}");
    let again = backup::backup(&luci.state_dir(), &saved).await.expect_err("into the same folder");
    assert!(again.to_string().contains("is not empty"), "{again}");
    let old_session = admin.clone();
    luci.app.background.stop().await;
    luci.app.repo.close().await;

    let elsewhere = tempfile::tempdir().expect("folder");
    assert_eq!(backup::restore(elsewhere.path(), &saved).await.expect("restored"), None);
    let restored = TestApp::on(elsewhere).await;
    let mut browser = restored.login_again("admin").await;
    // The node trusts the restored luci because its certificate is unchanged.
    browser.wait_for("/clusters/alpha", "Quorate").await;
    let page = "/clusters/alpha/add-service";
    let answer = browser.submit(page, page, &[("name", "web"), ("autostart", "on"), ("recovery", "relocate")]).await;
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text());
    assert!(fake.change(|world| world.nodes["node1"].conf.clone().expect("conf").contains("name=\"web\"")));
    let mut old = restored.browser_with(&old_session);
    assert_eq!(old.get("/clusters").await.status, StatusCode::SEE_OTHER, "sessions of the old machine are over");
}

#[tokio::test]
async fn a_restore_keeps_what_was_there_and_refuses_a_damaged_backup_or_a_luci_that_serves() {
    let luci = TestApp::new().await;
    luci.login("admin", Role::Administrator).await;
    let folder = tempfile::tempdir().expect("folder");
    let saved = folder.path().join("monday");
    backup::backup(&luci.state_dir(), &saved).await.expect("backup");

    let target = tempfile::tempdir().expect("folder");
    let app = server::open(target.path(), "luci.test").await.expect("another luci");
    app.repo.close().await;
    let lock = StateLock::take(target.path()).expect("free");
    let refused = backup::restore(target.path(), &saved).await.expect_err("it serves");
    assert!(refused.to_string().contains("is in use; stop luci first"), "{refused}");
    drop(lock);
    let aside = backup::restore(target.path(), &saved).await.expect("restored").expect("kept");
    assert!(aside.join("luci.db").exists() && aside.join("client.key").exists());

    std::fs::write(saved.join("client.key"), "other").expect("damage");
    let refused = backup::restore(target.path(), &saved).await.expect_err("damaged");
    assert!(refused.to_string().contains("client.key is damaged"), "{refused}");
    let nothing = tempfile::tempdir().expect("folder");
    let refused = backup::restore(target.path(), nothing.path()).await.expect_err("nothing");
    assert!(refused.to_string().contains("is not a luci backup"), "{refused}");
}

/// The restore runs as root, but the service does not.
#[tokio::test]
async fn restored_files_belong_to_the_owner_of_the_state_folder() {
    if !rustix::process::geteuid().is_root() {
        return;
    }
    let luci = TestApp::new().await;
    let folder = tempfile::tempdir().expect("a folder");
    let saved = folder.path().join("saved");
    backup::backup(&luci.state_dir(), &saved).await.expect("saved");
    let target = folder.path().join("state");
    std::fs::create_dir(&target).expect("made");
    std::os::unix::fs::chown(&target, Some(4321), Some(1234)).expect("given away");
    // The second restore also moves the files of the first out of the way.
    for _ in 0..2 {
        backup::restore(target.as_path(), &saved).await.expect("restored");
    }
    let mut folders = vec![target];
    let mut seen = 0;
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).expect("a list") {
            let entry = entry.expect("an entry");
            let about = entry.metadata().expect("metadata");
            assert_eq!((about.uid(), about.gid()), (4321, 1234), "{}", entry.path().display());
            folders.extend(about.is_dir().then(|| entry.path()));
            seen += 1;
        }
    }
    assert!(seen > 4, "{seen}");
}

#[tokio::test]
async fn database_is_private_in_a_folder_that_everybody_can_read() {
    let open = || tempfile::Builder::new().permissions(PermissionsExt::from_mode(0o755)).tempdir().expect("folder");
    let (state, saved) = (open(), open());
    let app = server::open(state.path(), "luci.example.org").await.expect("a new console");
    backup::backup(state.path(), saved.path()).await.expect("backup");
    for folder in [&state, &saved] {
        let files = std::fs::read_dir(folder.path()).expect("files").flatten();
        let databases = files.filter(|file| file.file_name().to_string_lossy().starts_with("luci.db"));
        let modes: Vec<u32> = databases.map(|file| file.metadata().expect("mode").mode() & 0o777).collect();
        assert!(!modes.is_empty() && modes.iter().all(|mode| *mode == 0o600), "{modes:?}");
    }
    app.repo.close().await;
}
