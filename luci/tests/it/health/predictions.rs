//! The engine's explanations and predictions appear on the pages and in the API, which also report when no node
//! responds.

use crate::fake::{Fake, FakeNode, PASSWORD};
use crate::support::console::{Answer, Browser, TestApp};
use crate::support::scene;
use axum::http::StatusCode;
use backend::repo::accounts::access::NewApiToken;
use backend::repo::accounts::users::Role;
use backend::tokens;
use serde_json::{Value, json};

const WEB: &str = "/clusters/alpha/services/service:web";

/// Three nodes, a service on the first, and an administrator's browser.
async fn stage() -> (TestApp, Fake, Vec<FakeNode>, Browser) {
    let fake = Fake::new();
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    let mut nodes = Vec::new();
    for name in ["node1", "node2", "node3"] {
        nodes.push(fake.node(name).await);
    }
    browser.create_cluster(nodes.iter().map(|node| (node.name.as_str(), node.address)), PASSWORD).await;
    add_service(&mut browser, "web").await;
    browser.wait_for("/clusters/alpha", "data-test=\"service-service:web\"").await;
    (luci, fake, nodes, browser)
}

async fn add_service(browser: &mut Browser, name: &str) -> Answer {
    let page = "/clusters/alpha/add-service";
    let answer = browser.submit(page, page, &[("name", name), ("autostart", "on"), ("recovery", "relocate")]).await;
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text());
    answer
}

#[tokio::test]
async fn every_state_and_every_cell_leads_to_its_reason() {
    let (_luci, _fake, _nodes, mut anna) = stage().await;
    let overview = anna.get("/clusters/alpha").await;
    assert!(overview.body.contains(&format!("href=\"{}/why\"", WEB.replace(':', "%3A"))), "{}", overview.body);
    for node in ["node1", "node2", "node3"] {
        assert!(overview.body.contains(&format!("/why#node-{node}\"")), "no reason for {node}");
    }
    assert_eq!(overview.body.matches("title=\"can run here\"").count(), 2, "{}", overview.body);
    let why = anna.get(&format!("{WEB}/why")).await;
    assert_eq!(why.status, StatusCode::OK, "{}", why.text());
    for words in [
        "on node1: enable was requested by autostart",
        "the cluster is quorate (3 of 3 votes)",
        "rank 2",
        "Reported by node",
    ] {
        assert!(why.text().contains(words), "{words}: {}", why.text());
    }
    let node = anna.get("/clusters/alpha/nodes/node2/why").await;
    assert!(node.body.contains("data-test=\"why-service:web\""), "{}", node.text());
    assert!(node.text().contains("next choice") && node.text().contains("is a cluster member"), "{}", node.text());
    assert_eq!(anna.get("/clusters/alpha/services/service:none/why").await.status, StatusCode::NOT_FOUND);
    assert_eq!(anna.get("/clusters/alpha/nodes/nobody/why").await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn a_lost_node_is_imagined_and_nothing_is_done() {
    let (_luci, fake, _nodes, mut anna) = stage().await;
    assert!(anna.get(WEB).await.body.contains("what-if?lost=node1"), "the service page asks it of the owner");
    let page = anna.get("/clusters/alpha/what-if?lost=node1").await;
    for words in [
        "If node1 loses power",
        "started on node1",
        "on node2",
        "node1 failed and was fenced",
        "node1 stopped responding",
    ] {
        assert!(page.text().contains(words), "{words}: {}", page.text());
    }
    let page = anna.get("/clusters/alpha/what-if?service=service:none&verb=relocate").await;
    assert!(page.body.contains("data-test=\"foreseen-refused\""), "{}", page.text());
    let page = anna.get("/clusters/alpha/what-if?service=service:web&verb=dance").await;
    assert_eq!(page.status, StatusCode::NOT_FOUND);
    let page = anna.get("/clusters/alpha/what-if").await;
    assert!(!page.body.contains("data-test=\"foreseen\""), "nothing was asked");
    fake.change(|world| {
        assert!(world.requests.is_empty() && world.nodes.values().all(|node| node.running), "something was done");
    });
}

#[tokio::test]
async fn the_review_of_a_draft_tells_what_applying_it_would_do() {
    let (luci, _fake, _nodes, mut anna) = stage().await;
    let none = anna.get("/clusters/alpha/what-if?draft=on").await;
    assert!(none.text().contains("you have no draft"), "{}", none.text());
    anna.submit("/clusters/alpha/configure", "/clusters/alpha/draft/begin", &[]).await;
    add_service(&mut anna, "mail").await;
    for page in ["/clusters/alpha/draft", "/clusters/alpha/what-if?draft=on"] {
        let review = anna.get(page).await;
        assert!(review.body.contains("data-test=\"change-service:mail\""), "{page}: {}", review.text());
        assert!(review.text().contains("autostart is on"), "{page}: {}", review.text());
    }
    let review = anna.get("/clusters/alpha/draft").await;
    assert!(review.body.contains("data-test=\"effect-service:mail\""), "{}", review.text());
    assert!(!review.body.contains("data-test=\"effect-service:web\""), "it is not touched: {}", review.text());
    // Another user has no draft, and does not see this one.
    let mut bert = luci.login("bert", Role::Administrator).await;
    assert!(!bert.get("/clusters/alpha/what-if?draft=on").await.text().contains("mail"));
}

#[tokio::test]
async fn where_nobody_answers_the_page_says_so_and_another_member_is_asked_first() {
    let (_luci, fake, _nodes, mut anna) = stage().await;
    // The member that supplied the page's data hangs; another member responds.
    fake.change(|world| world.nodes.get_mut("node1").expect("node1").hung = true);
    let why = anna.get(&format!("{WEB}/why")).await;
    assert!(why.body.contains("data-test=\"why-service\""), "{}", why.text());
    fake.change(|world| {
        for node in world.nodes.values_mut() {
            node.hung = false;
            node.running = false;
        }
    });
    anna.wait_for("/clusters/alpha", "The cluster is stopped on all nodes").await;
    for page in [format!("{WEB}/why"), "/clusters/alpha/nodes/node1/why".into()] {
        let why = anna.get(&page).await;
        assert_eq!(why.status, StatusCode::OK);
        assert!(why.text().contains("No information available"), "{}", why.text());
    }
    let page = anna.get("/clusters/alpha/what-if?lost=node1").await;
    assert!(page.body.contains("data-test=\"foreseen-unknown\""), "{}", page.text());
}

#[tokio::test]
async fn a_script_reads_the_same() {
    let (luci, _fake, _nodes, _anna) = stage().await;
    let user = luci.app.account("anna").await.expect("account").id;
    let token = tokens::random();
    let new = NewApiToken { token_hash: &tokens::hash(&token), user, name: "test", role: Role::Viewer, cluster: None };
    assert!(luci.app.repo.add_api_token(new).await.expect("token"));
    let mut script = luci.browser();
    let read = |answer: Answer| -> Value { serde_json::from_str(&answer.body).expect("JSON") };
    let why = script.get_with_token("/api/v1/clusters/alpha/services/service:web/why", &token).await;
    let why = read(why);
    assert_eq!((&why["owner"], &why["nodes"][1]["verdict"]["rank"]), (&json!("node1"), &json!(1)), "{why}");
    let body = json!({ "if": "node-lost", "node": "node1" });
    let predicted = read(script.json("POST", "/api/v1/clusters/alpha/predictions", &token, &[], &body).await);
    assert_eq!(predicted["changes"][0]["to"], json!(["started", "node2"]), "{predicted}");
    let none = script.get_with_token("/api/v1/clusters/alpha/services/service:none/why", &token).await;
    assert_eq!(none.status, StatusCode::NOT_FOUND, "{}", none.body);
}

#[tokio::test]
async fn a_failover_domain_is_previewed_before_anything_is_written() {
    let (_luci, fake, _nodes, mut anna) = stage().await;
    let page = "/clusters/alpha/add-failover-domain";
    let mut fields = vec![
        ("name", "east"),
        ("ordered", "on"),
        ("restricted", "on"),
        ("node", "node1"),
        ("node", "node2"),
        ("priority-node1", "2"),
        ("priority-node2", "1"),
    ];
    fields.push(("preview", "on"));
    let shown = anna.submit(page, page, &fields).await;
    assert_eq!(shown.status, StatusCode::OK, "{}", shown.text());
    for words in [
        "all nodes are online node2",
        "node2 failed node1",
        "node2, node1 failed stopped: no node available",
        "the service moves from node1 to node2",
        "node3 is outside the restricted failover domain",
    ] {
        assert!(shown.text().contains(words), "{words}: {}", shown.text());
    }
    assert!(shown.body.contains("value=\"east\""), "the form is as it was");
    let told = ["If you apply this change now", "No service moves."];
    assert!(told.iter().all(|words| shown.text().contains(words)), "{}", shown.text());
    fields.push(("nofailback", "on"));
    let shown = anna.submit(page, page, &fields).await;
    assert!(shown.text().contains("the service stays on node1"), "{}", shown.text());
    fake.change(|world| {
        let conf = world.nodes["node1"].conf.clone().expect("conf");
        assert!(!conf.contains("east"), "something was written: {conf}");
    });
}

#[tokio::test]
async fn the_page_of_a_failover_domain_tells_what_the_engine_would_do() {
    let (_luci, fake, _nodes, mut anna) = stage().await;
    let domain = "/clusters/alpha/failover-domains/east";
    let page = "/clusters/alpha/add-failover-domain";
    anna.submit(page, page, &[("name", "east"), ("node", "node1"), ("node", "node2")]).await;
    let shown = anna.get(domain).await;
    assert!(shown.body.contains(&format!("{domain}?lost=node1#foreseen")), "{}", shown.body);
    assert!(!shown.body.contains("data-test=\"foreseen\""), "nothing was asked");
    let shown = anna.get(&format!("{domain}?lost=node1")).await;
    assert!(shown.body.contains("data-test=\"change-service:web\""), "{}", shown.text());
    assert!(shown.text().contains("node1 stopped responding"), "{}", shown.text());
    // With a draft, the change would be applied together with it.
    anna.submit("/clusters/alpha/configure", "/clusters/alpha/draft/begin", &[]).await;
    add_service(&mut anna, "mail").await;
    let shown = anna.submit(domain, domain, &[("name", "east"), ("node", "node1"), ("preview", "on")]).await;
    assert!(shown.text().contains("If you apply your draft and this change now"), "{}", shown.text());
    assert!(shown.body.contains("data-test=\"change-service:mail\""), "{}", shown.text());
    fake.change(|world| world.nodes.values_mut().for_each(|node| node.running = false));
    anna.wait_for("/clusters/alpha", "The cluster is stopped on all nodes").await;
    let shown = anna.get(&format!("{domain}?lost=node1")).await;
    assert!(shown.body.contains("data-test=\"foreseen-unknown\"") && shown.body.contains("data-test=\"placement\""));
}

#[tokio::test]
async fn confirmation_names_the_move_and_its_downtime() {
    use model::status::FactKind::{ServiceStarted, ServiceStarting, ServiceStopped, ServiceStopping};
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let (mut browser, _) = scene::cluster(&luci, &fake).await;
    let page = "/clusters/alpha/nodes/node1/standby";
    browser.wait_for(page, "web will move to node2.").await;
    let now = crate::fake::now().0;
    fake.change(|world| {
        for (after, kind) in
            [(100, ServiceStopping), (1100, ServiceStopped), (5000, ServiceStarting), (7000, ServiceStarted)]
        {
            world.fact(model::status::Subject::Service("service:web".into()), kind, "moved");
            world.facts.last_mut().expect("a fact").at.0 = now + after;
        }
    });
    for order in ["standby", "leave", "reboot", "delete"] {
        let page = format!("/clusters/alpha/nodes/node1/{order}");
        browser.wait_for(&page, "web will be down for about 3.0 s while it moves to node2.").await;
    }
    browser.wait_for("/clusters/alpha/nodes/node1/fence", "web will move to node2.").await;
}

#[tokio::test]
async fn harmless_edit_of_the_text_can_be_added_to_a_draft() {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let (mut browser, _) = scene::cluster(&luci, &fake).await;
    let active = || fake.change(|world| world.nodes["node1"].conf.clone()).expect("conf");
    let (before, page) = (active(), "/clusters/alpha/configure/text");
    let text = before.replace("</cluster>", "<!-- rack 7 --></cluster>");
    browser.submit(page, page, &[("text", &text), ("save", "draft")]).await;
    assert_eq!(active(), before);
    assert!(browser.get(page).await.body.contains("rack 7"));
}
