//! Placement rules and rebalancing, on the pages and in the API.

use axum::http::StatusCode;
use backend::repo::accounts::access::NewApiToken;
use backend::repo::accounts::users::Role;
use backend::tokens;
use model::ids::ServiceName;
use model::status::Command;
use serde_json::{Value, json};

use crate::fake::{Fake, FakeNode, PASSWORD};
use crate::support::console::{Answer, Browser, TestApp};

const PAGE: &str = "/clusters/alpha/placement";

/// Three nodes, the services db and web on the first, and an administrator's browser.
async fn stage() -> (TestApp, Fake, Vec<FakeNode>, Browser) {
    let (fake, luci) = (Fake::new(), TestApp::new().await);
    let mut browser = luci.login("anna", Role::Administrator).await;
    let mut nodes = Vec::new();
    for name in ["node1", "node2", "node3"] {
        nodes.push(fake.node(name).await);
    }
    browser.create_cluster(nodes.iter().map(|node| (node.name.as_str(), node.address)), PASSWORD).await;
    for name in ["db", "web"] {
        let page = "/clusters/alpha/add-service";
        browser.submit(page, page, &[("name", name), ("autostart", "on")]).await;
        browser.wait_for("/clusters/alpha", &format!("data-test=\"service-service:{name}\"")).await;
    }
    (luci, fake, nodes, browser)
}

async fn send(browser: &mut Browser, form: &str, fields: &[(&str, &str)]) -> Answer {
    browser.submit(PAGE, &format!("{PAGE}/{form}"), fields).await
}

async fn read(luci: &TestApp, path: &str) -> Value {
    let (user, token) = (luci.app.account("anna").await.expect("account").id, tokens::random());
    let new = NewApiToken { token_hash: &tokens::hash(&token), user, name: path, role: Role::Viewer, cluster: None };
    assert!(luci.app.repo.add_api_token(new).await.expect("token"));
    let answer = luci.browser().get_with_token(&format!("/api/v1/clusters/alpha/{path}"), &token).await;
    serde_json::from_str(&answer.body).expect("JSON")
}

#[tokio::test]
async fn rules_are_added_listed_and_deleted() {
    let (luci, _fake, _nodes, mut anna) = stage().await;
    let nodes = [("memory-node1", "8 gb"), ("attributes-node2", "site = east, gpus=2")];
    let condition = [
        ("service", "service:web"),
        ("strength", "prefer"),
        ("attribute", "gpus"),
        ("comparison", "at_least"),
        ("value", "3"),
    ];
    let relation = [("names", "service:web"), ("names", "service:db"), ("first", "service:db"), ("relation", "apart")];
    for (form, fields) in [("nodes", &nodes[..]), ("condition", &condition[..]), ("relation", &relation[..])] {
        let answer = send(&mut anna, form, fields).await;
        assert_eq!(answer.status, StatusCode::SEE_OTHER, "{form}: {}", answer.text());
    }
    let page = anna.get(PAGE).await;
    for words in [
        "db, web run on different nodes if possible",
        "prefers nodes with gpus ≥ 3, but no node matches",
        "db, web on node1",
    ] {
        assert!(page.text().contains(words), "{words}: {}", page.text());
    }
    assert!(page.body.contains("value=\"8G\"") && page.body.contains("value=\"gpus=2, site=east\""), "{}", page.body);
    assert_eq!(page.body.matches("rule-unmet").count(), 2, "{}", page.text());
    let apart = json!({ "kind": "apart", "services": ["service:db", "service:web"], "always": false });
    assert_eq!(read(&luci, "placement-rules").await[0], apart);

    // A change of the service keeps its conditions.
    let service = "/clusters/alpha/services/service:web";
    let fields = [("autostart", "on"), ("after", "service:db"), ("after", ""), ("memory", "2G")];
    assert_eq!(anna.submit(service, &format!("{service}/edit"), &fields).await.status, StatusCode::SEE_OTHER);
    assert!(anna.get(service).await.body.contains("value=\"service:db\" selected"));
    assert_eq!(send(&mut anna, "delete", &[("rule", &apart.to_string())]).await.status, StatusCode::SEE_OTHER);
    let page = anna.get(PAGE).await.text();
    assert!(!page.contains("web run on different") && page.contains("prefers nodes with gpus"), "{page}");
    assert!(page.contains("memory: 2G, processors: 0"), "{page}");

    let copy = format!("{service}/copy");
    anna.submit(&copy, &copy, &[("name", "twin")]).await;
    assert!(
        anna.get(PAGE).await.text().contains("twin prefers nodes with the attribute gpus"),
        "a copy has the conditions, too"
    );
}

#[tokio::test]
async fn invalid_rules_are_refused_and_rules_that_move_services_are_reviewed_first() {
    let (luci, _fake, _nodes, mut anna) = stage().await;
    for (form, fields, words) in [
        ("relation", [("names", "service:web"), ("relation", "apart")], "select at least two services"),
        ("relation", [("names", "service:web"), ("names", "dbb")], "did you mean db?"),
        ("relation", [("names", "service:web"), ("first", "service:db")], "select db, too"),
        ("nodes", [("memory-node1", "lots"), ("cpus-node1", "4")], "is not a valid amount"),
        ("nodes", [("attributes-node1", "east"), ("cpus-node1", "")], "as name=value"),
    ] {
        let answer = send(&mut anna, form, &fields).await;
        assert!(answer.text().contains(words), "{words}: {}", answer.text());
        assert!(answer.body.contains(&format!("value=\"{}\"", fields[0].1)), "the form keeps {}", fields[0].1);
    }
    send(&mut anna, "relation", &[("names", "web db"), ("relation", "always-apart")]).await;
    assert_eq!(read(&luci, "placement-rules").await, json!([]), "it waits in the draft");
    assert!(anna.get("/clusters/alpha/draft").await.text().contains("always run on different nodes"));
}

#[tokio::test]
async fn rebalance_shows_its_moves_before_it_makes_them() {
    let (luci, fake, _nodes, mut anna) = stage().await;
    let address = "/clusters/alpha/rebalance";
    let page = anna.wait_for(address, "clusvcadm -r web -m node2").await;
    let wanted = json!([{ "command": "relocate", "service": "service:web", "to": "node2" }]);
    assert_eq!(read(&luci, "rebalance").await["requests"], wanted);
    assert!(fake.change(|world| world.requests.is_empty()), "nothing moves before the confirmation");
    let (service, node) = (page.hidden("service").expect("a service"), page.hidden("node").expect("a node"));
    anna.submit(address, address, &[("service", &service), ("node", &node)]).await;
    let sent = fake.change(|world| world.requests.iter().map(|request| request.command.clone()).collect::<Vec<_>>());
    assert_eq!(sent, [Command::Relocate { service: ServiceName::parse("web"), to: Some("node2".into()) }]);
}
