//! A removal says what it takes along, and *Undo* is offered only where it works.

use axum::http::StatusCode;
use backend::app::configuration::drafts::restore::{restore_obstacle, restore_warnings};
use backend::repo::accounts::users::Role;

use super::{ALPHA, shop};
use crate::fake::{Fake, PASSWORD};
use crate::support::console::CONFIRM;
use crate::support::forms::Form;
use crate::support::stage::stage;

#[tokio::test]
async fn cluster_is_not_removed_beside_a_task_and_its_question_lists_what_goes_with_it() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    let remove = format!("{ALPHA}/remove");
    let early = Form::with(&stage.browser.get(&remove).await, "confirmed").set("type-name", "alpha");
    let pair = format!("{ALPHA}/nodes/node1/pair");
    let form = Form::to(&stage.browser.get(&pair).await, "/pair").set("node-0-secret", PASSWORD);
    let task = form.send(&mut stage.browser).await.location.unwrap();
    assert!(early.send(&mut stage.browser).await.text().contains("alpha has an unfinished task"));
    stage.browser.wait_for(&task, "confirm-pairing").await;
    stage.done(&task, &format!("{task}/give-up"), &[]).await;

    let hook = [("kind", "webhook"), ("name", "ops"), ("url", "http://127.0.0.1:9/"), ("cluster", "alpha")];
    stage.done("/add-notification", "/add-notification", &hook).await;
    stage.luci.login_with("otto", None).await;
    stage.done("/users/otto", "/users/otto/roles", &[("role-alpha", "operator")]).await;
    let token = [("token-name", "backup"), ("token-role", "viewer"), ("token-cluster", "alpha")];
    stage.browser.submit("/account", "/account/tokens", &token).await;
    let question = early.send(&mut stage.browser).await.text();
    stage.done(&remove, &remove, &[("type-name", "alpha")]).await;
    let audit = stage.browser.get("/audit").await.text();
    for words in ["the notification channels ops", "the roles of otto", "the API tokens backup (anna)"] {
        assert!(question.contains(words) && audit.contains(words), "{words}: {question} {audit}");
    }
    assert!(question.contains("The nodes continue to trust this luci"));
}

#[tokio::test]
async fn only_fence_method_is_removed_after_a_question_and_the_node_cannot_be_fenced_then() {
    let (mut stage, _) = shop().await;
    let (node, methods) = (format!("{ALPHA}/nodes/node1"), format!("{ALPHA}/nodes/node1/fence-methods"));
    let question = stage.browser.submit(&node, &methods, &[("op", "remove-method")]).await;
    assert!(question.text().contains("only fence method of node1") && stage.conf("node1").contains("port=\"1\""));
    stage.done(&node, &methods, &[("op", "remove-method"), CONFIRM]).await;
    assert!(!stage.conf("node1").contains("port=\"1\""));
    let fence = stage.browser.get(&format!("{node}/fence")).await;
    assert!(fence.text().contains("node1 has no fence method, so") && fence.hidden("confirmed").is_none());
}

#[tokio::test]
async fn deleted_node_is_not_undone_by_a_version_and_its_bmc_can_be_set_up_again() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    let fencing = format!("{ALPHA}/set-up-fencing");
    let login = [("agent", "fence_ipmilan"), ("a-username", "fencer"), ("a-password", "sesame")];
    let boards = [("address-node1", "192.0.2.1"), ("address-node2", "192.0.2.2"), ("address-node3", "192.0.2.3")];
    let task = stage.done(&fencing, &fencing, &[&login[..], &boards].concat()).await.location.unwrap();
    stage.browser.wait_for(&task, "task-done").await;
    assert!(stage.browser.get(ALPHA).await.body.contains("undo-change"));
    let delete = format!("{ALPHA}/nodes/node3/delete");
    let task = stage.done(&delete, &delete, &[("type-name", "node3")]).await.location.unwrap();
    assert!(stage.browser.wait_for(&task, "task-done").await.text().contains("Deleting node3 from alpha"));
    assert!(!stage.browser.get(ALPHA).await.body.contains("undo-change"));
    let restore = stage.browser.get(&format!("{ALPHA}/configure/versions/2/bring-back")).await;
    assert!(restore.text().contains("This version has other nodes") && restore.hidden("confirmed").is_none());

    let port = stage.fake.node("node3").await.address.port().to_string();
    let node =
        [("node-0-name", "node3"), ("node-0-host", "127.0.0.1"), ("node-0-port", &port), ("node-0-secret", PASSWORD)];
    let add = format!("{ALPHA}/add-node");
    let task = stage.done(&add, &add, &node).await.location.unwrap();
    assert!(stage.browser.wait_for(&task, "confirm-pairing").await.text().contains("Adding node3 to alpha"));
    stage.done(&task, &format!("{task}/confirm"), &[]).await;
    stage.browser.wait_for(&task, "task-done").await;
    stage.done(&fencing, &fencing, &[&login[..], &[("address-node3", "192.0.2.33")]].concat()).await;
    assert!(stage.conf("node1").contains("192.0.2.33") && stage.conf("node1").contains("<device name=\"bmc-node3\""));
}

#[test]
fn restore_of_a_database_cannot_be_undone_and_its_deletion_only_with_a_warning() {
    let conf = |service: &str| model::conf::load_view(&format!("<cluster><rm>{service}</rm></cluster>")).unwrap();
    let database =
        |more: &str| conf(&format!("<service name='db'><database name='db' type='postgresql' {more}/></service>"));
    assert!(restore_obstacle(&database("restored='7'"), &database("")).unwrap().contains("Only another restore"));
    assert_eq!(restore_obstacle(&conf(""), &database("")), None);
    assert!(restore_warnings(&conf(""), &database(""))[0].contains("discard each replica"));
    assert!(restore_warnings(&database(""), &database("")).is_empty());
}

#[tokio::test]
async fn disabled_account_has_no_session_no_login_and_no_token_until_it_is_enabled() {
    let mut stage = stage(Fake::new(), &["node1"]).await;
    let mut otto = stage.luci.login("otto", Role::Operator).await;
    let page = otto.submit("/account", "/account/tokens", &[("token-name", "t"), ("token-role", "viewer")]).await;
    let token = page.body.split_once("id=\"token-secret\">").unwrap().1.split('<').next().unwrap().to_owned();
    stage.done("/users/otto", "/users/otto/status", &[("disable", "")]).await;
    assert_eq!(otto.get(ALPHA).await.status, StatusCode::SEE_OTHER);
    assert_eq!(stage.luci.browser().get_with_token("/api/v1/clusters", &token).await.status, StatusCode::UNAUTHORIZED);
    let login = otto.submit("/login", "/login", &[("name", "otto"), ("password", "correct horse")]).await;
    assert!(login.text().contains("this account is disabled"));
    stage.done("/users/otto", "/users/otto/status", &[]).await;
    stage.luci.login_again("otto").await;
    assert_eq!(stage.luci.browser().get_with_token("/api/v1/clusters", &token).await.status, StatusCode::OK);
}

#[tokio::test]
async fn form_of_an_ended_session_leads_to_a_page_after_the_login() {
    let luci = crate::support::console::TestApp::new().await;
    assert_eq!(luci.browser().post("/logout", &[]).await.location.as_deref(), Some("/login"));
}
