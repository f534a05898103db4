//! A confirmation counts only for the question that was read.

use model::status::{FactKind, Subject};

use super::{ALPHA, WEB, shop};
use crate::support::console::CONFIRM;
use crate::support::forms::{Form, crawl};

const OUTDATED: &str = "the situation has changed since you opened this page";

#[tokio::test]
async fn every_question_refuses_the_answer_to_another_one() {
    let (mut stage, _) = shop().await;
    stage.done(WEB, &format!("{WEB}/request"), &[("verb", "enable")]).await;
    let hook = [("kind", "webhook"), ("name", "ops"), ("url", "http://127.0.0.1:9/")];
    stage.done("/add-notification", "/add-notification", &hook).await;
    let mut all = crawl(&mut stage.browser).await;
    // These questions follow a button instead of a link.
    for (to, fields) in [
        ("/clusters-order".to_owned(), &[("order", "stop"), ("cluster", "alpha")][..]),
        (format!("{ALPHA}/nodes-order"), &[("order", "reboot"), ("node", "node1"), ("node", "node2")]),
        (format!("{WEB}/request"), &[("verb", "disable"), ("preview", "1")]),
        (format!("{ALPHA}/services-request"), &[("verb", "restart"), ("service", "service:web"), ("preview", "1")]),
        (format!("{ALPHA}/lock"), &[("verb", "lock"), ("preview", "1")]),
    ] {
        all.push(Form::with(&stage.browser.submit(ALPHA, &to, fields).await, "confirmed"));
    }
    // A question with a base is a form that edits cluster.conf.
    all.retain(|form| form.get("confirmed").is_some() && form.get("base").is_none());
    let audit = stage.browser.get("/audit/file").await.body;
    for form in &all {
        let name = if form.action.contains("/nodes/") { form.action.split('/').nth(4).unwrap() } else { "alpha" };
        let answer = form.clone().set("type-name", name).set("confirmed", "earlier").send(&mut stage.browser).await;
        assert!(answer.text().contains(OUTDATED), "{}: {}", form.action, answer.text());
    }
    assert_eq!(stage.browser.get("/audit/file").await.body, audit, "nothing was done");
    assert!(audit.starts_with('\u{feff}'), "Excel needs the byte order mark");
    assert!(all.len() >= 16, "{:?}", Vec::from_iter(all.iter().map(|form| &form.action)));
}

#[tokio::test]
async fn reboot_of_an_idle_node_is_asked_again_once_a_service_runs_there() {
    let (mut stage, mut bert) = shop().await;
    let form = Form::with(&stage.browser.get(&format!("{ALPHA}/nodes/node2/reboot")).await, "confirmed");
    let verb = if stage.fake.change(|world| world.services.get("service:web").is_some_and(|it| it.owner.is_some())) {
        "relocate"
    } else {
        "enable"
    };
    bert.submit(WEB, &format!("{WEB}/request"), &[("verb", verb), ("node", "node2")]).await;
    bert.wait_for(WEB, "web is running on node2").await;
    let again = form.send(&mut stage.browser).await;
    assert!(again.text().contains(OUTDATED) && again.text().contains("web will"), "{}", again.text());
    assert_eq!(stage.fake.change(|world| world.maintenance.len()), 0);
    let next = Form::with(&again, "confirmed").send(&mut stage.browser).await.location.expect("accepted");
    assert!(stage.browser.get(&next).await.text().contains("Rebooting node2…"));
}

#[tokio::test]
async fn several_nodes_that_take_the_quorum_along_need_the_typed_name() {
    let (mut stage, _) = shop().await;
    let order = format!("{ALPHA}/nodes-order");
    let fields = [("order", "reboot"), ("node", "node1"), ("node", "node2"), CONFIRM];
    let refused = stage.browser.submit(ALPHA, &order, &fields).await.text();
    assert!(
        refused.contains("loses quorum without node1, node2") && refused.contains("type the name alpha"),
        "{refused}"
    );
    assert_eq!(stage.fake.change(|world| world.maintenance.len()), 0);
}

#[tokio::test]
async fn missing_prediction_is_unknown_and_needs_the_typed_name() {
    let (mut stage, _) = shop().await;
    stage.fake.change(|world| world.nodes.values_mut().for_each(|node| node.ricci_fails = true));
    let page = stage.browser.get(&format!("{ALPHA}/nodes/node2/reboot")).await;
    assert!(
        page.text().contains("cannot tell whether the cluster keeps its quorum") && page.body.contains("type-name")
    );
    assert!(page.text().contains("The effect on the services is unknown"), "{}", page.text());
}

#[tokio::test]
async fn stop_of_a_cluster_lets_no_service_fail_over() {
    let (mut stage, _) = shop().await;
    stage.done(ALPHA, "/clusters-order", &[("order", "stop"), ("cluster", "alpha"), CONFIRM]).await;
    assert_eq!(stage.fake.change(|world| world.stops_of_all_nodes), 3);
}

#[tokio::test]
async fn confirmation_that_a_node_is_off_does_not_count_for_its_next_failure() {
    let (mut stage, _) = shop().await;
    crate::overview::sizes::lose(&stage.fake, "node3");
    stage.browser.wait_for(&format!("{ALPHA}/nodes"), "acknowledge-fence").await;
    let question = stage.browser.get(&format!("{ALPHA}/nodes/node3/acknowledge-fence")).await;
    let form = Form::with(&question, "confirmed").set("type-name", "node3");
    stage.fake.change(|world| world.fact(Subject::Node("node3".into()), FactKind::NodeJoined, "node3 was back"));
    stage.browser.wait_for(&format!("{ALPHA}/events"), "node3 was back").await;
    assert!(form.send(&mut stage.browser).await.text().contains(OUTDATED));
}
