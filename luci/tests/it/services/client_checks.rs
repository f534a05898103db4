//! Client checks in the console and the API, with fake nodes.

use axum::http::StatusCode;
use model::status::ClientCheckState;
use serde_json::{Value, json};

use crate::fake::Fake;
use crate::support::stage::{Stage, stage};

const SERVICE: &str = "/clusters/alpha/services/service:web";
const FORM: &str = "/clusters/alpha/services/service:web/client-check";
const API: &str = "/api/v1/clusters/alpha/services/service:web/client-checks";

async fn with_service() -> Stage {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    stage
}

#[tokio::test]
async fn check_is_added_changed_and_removed_in_its_form() {
    let mut stage = with_service().await;
    let new = format!("{FORM}?type=redis");
    let form = stage.browser.get(&new).await;
    assert!(form.body.contains("placeholder=\"6379\"") && !form.body.contains("a-path"), "{}", form.body);
    let mut fields = vec![("a-type", "redis"), ("a-password", "geheim"), ("a-address", "cache")];
    let refused = stage.browser.submit(&new, FORM, &fields).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(refused.body.contains("wrong-a-address") && refused.body.contains("value=\"cache\""), "{}", refused.body);
    assert!(!refused.body.contains("geheim"));
    fields[2].1 = " 10.0.0.9 ";
    stage.done(&new, FORM, &fields).await;
    let conf = stage.conf("node2");
    assert!(conf.contains("<clientcheck type=\"redis\" address=\"10.0.0.9\" password=\"secret:"), "{conf}");

    let page = stage.browser.get(SERVICE).await;
    assert!(page.text().contains("10.0.0.9:6379") && page.text().contains("The service has no resources yet."));
    let add = format!("{SERVICE}/add-resource");
    let script = [("kind", "script"), ("a-name", "job"), ("a-file", "/etc/init.d/job"), ("save", "now")];
    stage.done(&format!("{add}?kind=script"), &add, &script).await;
    if stage.browser.get(SERVICE).await.body.contains("review-draft") {
        stage.apply().await;
    }
    assert!(stage.browser.get(&format!("{SERVICE}/resources/0")).await.body.contains("/etc/init.d/job"));

    let edit = format!("{FORM}?check=redis");
    stage.done(&edit, FORM, &[("client-check", "redis"), ("a-password", ""), ("a-on_failure", "report")]).await;
    let conf = stage.conf("node1");
    assert!(conf.contains("on_failure=\"report\"") && conf.contains("password=\"secret:"), "{conf}");
    stage.done(&edit, FORM, &[("client-check", "redis"), ("a-password", ""), ("forget", "on")]).await;
    assert!(!stage.conf("node1").contains("password="));
    stage.done(&edit, FORM, &[("client-check", "redis"), ("remove", "on")]).await;
    let conf = stage.conf("node1");
    assert!(!conf.contains("clientcheck") && conf.contains("/etc/init.d/job"), "{conf}");
    assert_eq!(stage.browser.get(&edit).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn failed_check_shows_alike_on_pages_in_the_api_and_in_the_metrics() {
    let mut stage = with_service().await;
    let form = [("token-name", "script"), ("token-role", "administrator"), ("token-cluster", "")];
    let page = stage.browser.submit("/account", "/account/tokens", &form).await.body;
    let token = page.split_once("id=\"token-secret\">").expect("a token").1.split('<').next().expect("its end");
    let mut script = stage.luci.browser();
    let read = |body: &str| serde_json::from_str::<Value>(body).expect("JSON");
    let base = read(&script.get_with_token(API, token).await.body)["version"].clone();
    let attributes = json!({ "type": "http", "address": "10.0.0.9" });
    let change = json!({ "base": base, "changes": [{ "change": "add", "attributes": attributes }] });
    let added = script.json("POST", API, token, &[], &change).await;
    assert_eq!(added.status, StatusCode::CREATED, "{}", added.body);
    let listed = read(&script.get_with_token(API, token).await.body);
    assert_eq!(listed["checks"], json!([{ "name": "http", "attributes": attributes }]));

    let metric = "ha_client_check_passed{cluster=\"alpha\",service=\"service:web\",check=\"http\"}";
    stage.done(SERVICE, &format!("{SERVICE}/request"), &[("verb", "enable"), ("node", "node1")]).await;
    stage.browser.wait_for("/metrics", &format!("{metric} 1")).await;
    stage.fake.change(|world| world.failed_checks = Some(ClientCheckState::OwnerOnly));
    let metrics = stage.browser.wait_for("/metrics", &format!("{metric} 0")).await.body;
    assert!(metrics.contains("ha_problems{cluster=\"alpha\",kind=\"client-check\"} 1"), "{metrics}");
    assert!(metrics.contains("ha_health{cluster=\"alpha\"} 2"), "{metrics}");
    assert!(metrics.contains("ha_service_down{cluster=\"alpha\",service=\"service:web\"} 1"), "{metrics}");
    let summary = "web answers requests from node1 itself, but not from other nodes";
    stage.browser.wait_for("/clusters/alpha", summary).await;
    assert!(script.get_with_token("/api/v1/clusters/alpha", token).await.body.contains(summary));
    let page = stage.browser.get(SERVICE).await.text();
    assert!(page.contains("unreachable from other nodes") && !page.contains("web is running on"), "{page}");
    stage.fake.change(|world| world.failed_checks = None);
    stage.browser.wait_for(SERVICE, "web is running on").await;
}
