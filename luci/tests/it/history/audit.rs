//! The audit log has the result of each request.

use crate::fake::Fake;
use crate::support::stage::stage;

#[tokio::test]
async fn refused_move_is_refused_in_the_audit() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    stage.fake.change(|world| world.locked = true);
    let service = "/clusters/alpha/services/service:web";
    stage.done(service, &format!("{service}/request"), &[("verb", "relocate"), ("node", "node2")]).await;
    let audit = stage.browser.get("/audit").await;
    assert!(audit.text().contains("refused: Temporary failure; try again: services are locked"), "{}", audit.text());
}

#[tokio::test]
async fn audit_log_can_be_exported_with_the_same_selection_and_rights() {
    let mut stage = stage(Fake::new(), &["node1"]).await;
    stage.add_service("web").await;
    let file = stage.browser.get("/audit/file?format=csv&cluster=alpha").await;
    assert!(file.body.starts_with("\u{feff}at,user,address,cluster,action,object,detail,result\r\n"), "{}", file.body);
    assert!(file.body.contains("\"change-configuration\"") && !file.body.contains("\"set-up\""), "{}", file.body);
    let text = stage.browser.get("/audit/file?format=json").await.body;
    let entries: Vec<serde_json::Value> = serde_json::from_str(&text).expect("JSON");
    assert!(entries.iter().any(|entry| entry["action"] == "create-cluster"), "{text}");
    let mut stranger = stage.luci.login_with("bob", None).await;
    assert_eq!(stranger.get("/audit/file?format=json").await.body, "[]");
}
