//! Running load balancers: the resource page and the API show the kernel state of the owner.

use backend::repo::accounts::access::NewApiToken;
use backend::repo::accounts::users::Role;
use backend::tokens;

use crate::overview::live::follow;
use crate::support::stage::{Stage, stage};

const SERVICE: &str = "/clusters/alpha/services/service:web";
const CONFIG: &str = "virtual=192.0.2.80:80\n    real=192.0.2.11:80 masq 5\n    real=192.0.2.12:80 masq\n";

/// A cluster whose service has a load balancer, which does not run yet.
async fn with_balancer() -> Stage {
    let mut stage = stage(crate::fake::Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    let add = format!("{SERVICE}/add-resource");
    let fields = [("parent", ""), ("kind", "lvs"), ("a-name", "www"), ("a-config", CONFIG)];
    stage.done(&format!("{add}?parent=&kind=lvs"), &add, &fields).await;
    stage.apply().await;
    stage
}

async fn start(stage: &mut Stage) {
    stage.done(SERVICE, &format!("{SERVICE}/request"), &[("verb", "enable"), ("node", "node2")]).await;
}

async fn token(stage: &Stage, role: Role) -> String {
    let token = tokens::random();
    let user = stage.luci.app.account("anna").await.expect("account").id;
    let new = NewApiToken { token_hash: &tokens::hash(&token), user, name: "test", role, cluster: None };
    assert!(stage.luci.app.repo.add_api_token(new).await.expect("token"));
    token
}

/// A row of the table, by its line in the configuration.
fn row(page: &str, line: u32) -> &str {
    let rest = page.split_once(&format!("data-test=\"server-{line}\"")).expect("a row").1;
    rest.split("</tr>").next().expect("its end")
}

#[tokio::test]
async fn real_servers_are_shown_with_their_state_in_the_kernel_of_the_owner() {
    let mut stage = with_balancer().await;
    start(&mut stage).await;
    let own = format!("{SERVICE}/resources/0");
    let page = stage.browser.wait_for(&own, "Running on node2.").await;
    let (first, second) = (row(&page.body, 2), row(&page.body, 3));
    assert!(first.contains("data-state=\"in use\"") && first.contains("12 connections"), "{first}");
    assert!(second.contains("not responding") && second.contains("1 connection, weight 0"), "{second}");

    let (_, mut pushed) = follow(&mut stage, &page.body).await;
    pushed.until("12 connections").await;
    stage.done(SERVICE, &format!("{SERVICE}/request"), &[("verb", "disable")]).await;
    pushed.until("The load balancer is not running.").await;
}

/// The weights in the form are not saved.
#[tokio::test]
async fn real_servers_are_tested_from_all_nodes() {
    let mut stage = with_balancer().await;
    let own = format!("{SERVICE}/resources/0");
    let fields =
        [("servers", "on"), ("weight-2", "7"), ("use-2", "in"), ("weight-3", "1"), ("use-3", "in"), ("test", "on")];
    let page = stage.browser.submit(&own, &own, &fields).await;
    let tested: Vec<&str> = page.body.split("data-test=\"tested\"").skip(1).collect();
    assert_eq!(tested.len(), 2, "{}", page.text());
    assert!(!tested[0].split("</tr>").next().unwrap().contains("not responding"), "{}", tested[0]);
    assert!(tested[1].contains("not responding") && tested[1].contains("timeout"), "{}", tested[1]);
    assert!(!stage.conf("node1").contains("masq 7"));

    let token = token(&stage, Role::Operator).await;
    let address = "/api/v1/clusters/alpha/services/service:web/load-balancer/test";
    let answer = stage.browser.json("POST", address, &token, &[], &serde_json::Value::Null).await;
    let tests: serde_json::Value = serde_json::from_str(&answer.body).expect("JSON");
    let responds = |node: usize| &tests[node]["servers"][1]["responds"];
    assert_eq!((responds(0), responds(1)), (&false.into(), &true.into()), "{tests}");
}

#[tokio::test]
async fn state_of_real_servers_is_in_the_api() {
    let mut stage = with_balancer().await;
    start(&mut stage).await;
    stage.browser.wait_for(&format!("{SERVICE}/resources/0"), "Running on node2").await;
    let token = token(&stage, Role::Viewer).await;
    let address = "/api/v1/clusters/alpha/services/service:web/load-balancer";
    let answer = stage.browser.json("GET", address, &token, &[], &serde_json::Value::Null).await;
    let state: serde_json::Value = serde_json::from_str(&answer.body).expect("JSON");
    assert_eq!(state["node"], "node2", "{state}");
    let of = |server: usize| (state["servers"][server]["use"].as_str(), state["servers"][server]["active"].as_u64());
    assert_eq!((of(0), of(1)), ((Some("in-use"), Some(12)), (Some("not-responding"), Some(1))));
    let missing =
        stage.browser.json("GET", &address.replace("web", "mail"), &token, &[], &serde_json::Value::Null).await;
    assert_eq!(missing.status, 404);
}

#[tokio::test]
async fn checklist_names_the_node_without_ip_forwarding() {
    let mut stage = with_balancer().await;
    let add = format!("{SERVICE}/add-resource");
    let fields = [("parent", ""), ("kind", "ip"), ("a-address", "192.0.2.80")];
    stage.done(&format!("{add}?parent=&kind=ip"), &add, &fields).await;
    stage.apply().await;
    let token = token(&stage, Role::Viewer).await;
    let answer = stage.browser.get_with_token(&format!("/api/v1{SERVICE}/load-balancer/checklist"), &token).await;
    let list: Vec<serde_json::Value> = serde_json::from_str(&answer.body).expect("JSON");
    let states: Vec<_> = list.iter().filter_map(|item| item["state"].as_str()).collect();
    assert_eq!(states, ["passed", "failed", "passed", "manual"], "{list:?}");
    assert_eq!(list[1]["subjects"], serde_json::json!(["node2"]));
}

#[tokio::test]
async fn load_balancer_is_created_and_changed_without_its_file() {
    let mut stage = stage(crate::fake::Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    let (add, own) = (format!("{SERVICE}/add-resource"), format!("{SERVICE}/resources/0"));
    let form = format!("{add}?parent=&kind=lvs");
    let fields = |servers| {
        [("parent", ""), ("kind", "lvs"), ("a-name", "www"), ("lb-address", "192.0.2.80:80"), ("lb-servers", servers)]
    };
    let refused = stage.browser.submit(&form, &add, &fields("192.0.2.11, 192.0.2.1x")).await;
    assert!(refused.body.contains("data-test=\"error-lb-servers\">192.0.2.1x is not an address"), "{}", refused.text());
    assert!(refused.body.contains("value=\"192.0.2.11, 192.0.2.1x\"") && !refused.body.contains("virtual="));
    stage.done(&form, &add, &fields("192.0.2.11, 192.0.2.12")).await;
    stage.apply().await;
    start(&mut stage).await;
    let page = stage.browser.wait_for(SERVICE, "12 connections").await;
    let (_, mut pushed) = follow(&mut stage, &page.body).await;
    pushed.until("12 connections").await;

    let kept = [("servers", "on"), ("weight-2", "1"), ("use-2", "in"), ("weight-3", "4"), ("use-3", "in")];
    stage.done(&own, &own, &[&kept[..], &[("lb-remove-2", "on"), ("lb-add-1", "192.0.2.13")]].concat()).await;
    stage.apply().await;
    let conf = stage.conf("node1");
    assert!(conf.contains("192.0.2.12:80 masq 4") && conf.contains("192.0.2.13:80 masq"), "{conf}");
    assert!(!conf.contains("192.0.2.11"), "{conf}");
}

#[tokio::test]
async fn viewer_cannot_read_the_passwords_of_checks() {
    let mut stage = with_balancer().await;
    let own = format!("{SERVICE}/resources/0");
    for password in ["canary-1", "canary-2"] {
        let config = format!("{CONFIG}    service=mysql\n    login=\"lvs-user\"\n    passwd = \"{password}\"\n");
        stage.done(&own, &own, &[("a-name", "www"), ("a-config", config.as_str())]).await;
        stage.apply().await;
    }
    assert!(stage.conf("node1").contains("canary-2"));
    let latest = model::conf::load_view(&stage.conf("node1")).expect("valid").version.0;
    let mut viewer = stage.luci.login("vera", Role::Viewer).await;
    let token = token(&stage, Role::Viewer).await;
    let pages = [own.clone(), "/clusters?q=lvs-user".to_owned()].into_iter();
    for page in pages.chain([latest - 1, latest].map(|it| format!("/clusters/alpha/configure/versions/{it}"))) {
        let body = viewer.get(&page).await.body;
        assert!(body.contains("lvs-user") && !body.contains("canary"), "{page}: {body}");
    }
    for path in ["services/service:web/resources", "config"] {
        let body = stage.browser.get_with_token(&format!("/api/v1/clusters/alpha/{path}"), &token).await.body;
        assert!(body.contains("lvs-user") && !body.contains("canary"), "{path}: {body}");
    }
}
