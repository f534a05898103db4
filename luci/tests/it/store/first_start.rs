//! `luci user add` right after the installation meets a luci that is still creating its database.

use backend::repo::Repo;

#[tokio::test]
async fn database_that_several_open_at_once_is_migrated_once() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("luci.db");
    for opened in futures_util::future::join_all((0..4).map(|_| Repo::open(&path))).await {
        opened.unwrap().close().await;
    }
}
