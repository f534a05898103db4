//! A new cluster from the files of a Heartbeat cluster, in the console.

use crate::fake::{Fake, PASSWORD};
use crate::support::console::TestApp;
use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use backend::repo::configuration::drafts::StepContent;

const PAGE: &str = "/import-heartbeat";
const HA_CF: &str = "# two old nodes\nkeepalive 2\ndeadtime 30\nserial /dev/ttyS0\nnode Master slave\n";
const HARESOURCES: &str = "master 10.0.0.80/24 httpd\n";

#[tokio::test]
async fn files_of_heartbeat_are_explained_and_become_a_cluster_and_a_draft() {
    let fake = Fake::new();
    let (first, second) = (fake.node("web1").await, fake.node("web2").await);
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    let files = [("ha-cf", HA_CF), ("haresources", HARESOURCES)];
    let checked = browser.submit(PAGE, PAGE, &[&files[..], &[("do", "check")]].concat()).await;
    assert_eq!(checked.status, StatusCode::OK, "{}", checked.text());
    for told in ["serial /dev/ttyS0", "ha.cf:4", "name=\"node-0-name\" value=\"master\"", "10.0.0.80"] {
        assert!(checked.body.contains(told), "{told} is missing: {}", checked.text());
    }

    let csrf = checked.hidden("csrf").expect("token");
    let ports = [first.address.port().to_string(), second.address.port().to_string()];
    let nodes = [
        ("csrf", csrf.as_str()),
        ("name", "alpha"),
        ("same-secret", "on"),
        ("old-0", "master"),
        ("node-0-name", "web1"),
        ("node-0-host", "127.0.0.1"),
        ("node-0-port", ports[0].as_str()),
        ("node-0-secret", PASSWORD),
        ("old-1", "slave"),
        ("node-1-name", "web2"),
        ("node-1-host", "127.0.0.1"),
        ("node-1-port", ports[1].as_str()),
        ("rest", "on"),
        ("do", "create"),
    ];
    let created = browser.post(PAGE, &[&files[..], &nodes].concat()).await;
    assert_eq!(created.status, StatusCode::SEE_OTHER, "{}", created.text());
    assert!(created.location.expect("task").starts_with("/tasks/"));

    let app = &luci.app;
    let cluster = app.cluster("alpha").await.expect("cluster").id;
    let anna = app.repo.user_by_name("anna").await.expect("database").expect("account").id;
    let draft = app.repo.draft(cluster, anna).await.expect("database").expect("draft");
    assert!(matches!(&draft.steps[..], [step] if matches!(step.content, StepContent::Edits(_))), "{draft:?}");
    let review = browser.get("/clusters/alpha/draft").await;
    for told in ["10.0.0.80", "web1"] {
        assert!(review.body.contains(told), "{told} is missing: {}", review.text());
    }
    let stored = app.repo.newest_conf(cluster).await.expect("database").expect("version");
    assert!(!stored.text.contains("10.0.0.80"), "services wait for the review");
}

#[tokio::test]
async fn files_without_nodes_offer_no_cluster() {
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    let checked = browser.submit(PAGE, PAGE, &[("ha-cf", "deadtime 30\n"), ("do", "create")]).await;
    assert!(checked.body.contains("lists no nodes"), "{}", checked.text());
    assert!(!checked.body.contains("submit-create"), "{}", checked.text());
}

#[tokio::test]
async fn a_home_node_that_only_haresources_has_is_one_of_the_nodes() {
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    let files = [("ha-cf", HA_CF), ("haresources", "web9 10.0.0.80/24 httpd\n"), ("do", "check")];
    let checked = browser.submit(PAGE, PAGE, &files).await;
    for told in ["web9 is not one of the nodes listed in ha.cf", "Which of these nodes is called web9 in haresources?"]
    {
        assert!(checked.text().contains(told), "{told} is missing: {}", checked.text());
    }
    let nodes = [
        ("old-0", "master"),
        ("node-0-name", "web1"),
        ("old-1", "slave"),
        ("node-1-name", "web2"),
        ("old-home-0", "web9"),
        ("home-0", "1"),
    ];
    let named = browser.submit(PAGE, PAGE, &[&files[..], &nodes].concat()).await;
    assert!(!named.text().contains("is not one of the nodes listed in ha.cf"), "{}", named.text());
    assert!(named.text().contains("home-web2"), "{}", named.text());
}

#[tokio::test]
async fn corrected_node_needs_a_new_confirmation_and_is_renamed_in_the_draft() {
    let fake = Fake::new();
    let [first, wrong, right] = [fake.node("web1").await, fake.node("wbe2").await, fake.node("web2").await]
        .map(|node| node.address.port().to_string());
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    let files = [("ha-cf", "node web1 wbe2"), ("haresources", "web1 10.0.0.80"), ("name", "alpha"), ("do", "create")];
    let web1 =
        [("node-0-name", "web1"), ("node-0-host", "127.0.0.1"), ("node-0-port", &first), ("node-0-secret", PASSWORD)];
    let second = |name, port, secret| {
        [("node-1-name", name), ("node-1-host", "127.0.0.1"), ("node-1-port", port), ("node-1-secret", secret)]
    };
    let old = [("old-0", "web1"), ("old-1", "wbe2")];
    let fields = [&files[..], &old, &web1, &second("wbe2", wrong.as_str(), "wrong")].concat();
    let task = browser.submit(PAGE, PAGE, &fields).await.location.expect("task");
    let (confirm, retry) = (format!("{task}/confirm"), format!("{task}/retry"));
    browser.wait_for(&task, "confirm-pairing").await;
    browser.submit(&task, &confirm, &[]).await;
    let row = browser.wait_for(&task, "task-failed").await.hidden("row-1").expect("the failed node");
    let corrected = |name| [&second(name, right.as_str(), PASSWORD)[..], &[("row-1", row.as_str())]].concat();
    for (name, expected) in [("web1", "listed twice"), ("web 2", "a hostname"), ("web2", "confirm-pairing")] {
        browser.submit(&task, &retry, &corrected(name)).await;
        browser.wait_for(&task, expected).await;
    }
    assert!(fake.change(|world| world.nodes["web2"].pinned.is_empty()), "the password waits for the confirmation");
    browser.submit(&task, &confirm, &[]).await;
    browser.wait_for(&task, "task-done").await;
    assert_eq!(browser.submit(&task, &retry, &corrected("web3")).await.status, StatusCode::CONFLICT);
    browser.submit("/clusters/alpha/draft", "/clusters/alpha/draft/apply", &[]).await;
    let conf = fake.change(|world| world.nodes["web2"].conf.clone()).expect("conf");
    assert!(conf.contains("<failoverdomainnode name=\"web2\"") && !conf.contains("wbe2"), "{conf}");
}

#[tokio::test]
async fn decisions_have_controls_whose_answers_reach_the_new_configuration() {
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    let files = [("ha-cf", HA_CF), ("haresources", HARESOURCES), ("do", "check")];
    let answers = [
        ("answer-lone-start", "on"),
        ("answer-second-link-1", "10.1.0.1"),
        ("answer-second-link-2", "10.1.0.2"),
        ("answer-unit-name-apache2", "httpd"),
    ];
    let conf = |page: &str| {
        page.split_once("data-test=\"new-conf\"").expect("a preview").1.split("</pre>").next().unwrap().to_owned()
    };
    let asked = browser.submit(PAGE, PAGE, &files).await;
    for (name, _) in answers {
        assert!(asked.body.contains(&format!("name=\"{name}\"")), "{name}: {}", asked.text());
    }
    let answered = browser.submit(PAGE, PAGE, &[&files[..], &answers].concat()).await;
    for text in ["wait_for_all", "10.1.0.2", "unit=&#34;httpd"] {
        assert!(
            !conf(&asked.body).contains(text) && conf(&answered.body).contains(text),
            "{text}: {}",
            answered.text()
        );
    }
    assert!(
        answered.body.contains("name=\"answer-lone-start\" checked") && answered.body.contains("value=\"10.1.0.1\"")
    );
}
