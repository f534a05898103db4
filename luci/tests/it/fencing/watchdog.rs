//! The watchdog as a fence method: its page, and its part in fencing tests.

use axum::http::StatusCode;
use model::conf::cluster::watchdog;

use crate::fake::Fake;
use crate::support::stage::stage;

const PAGE: &str = "/clusters/alpha/watchdog";

#[tokio::test]
async fn watchdog_is_given_to_all_nodes_shown_as_armed_and_tested() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    let refused = stage.browser.submit(PAGE, PAGE, &[("timeout", "5000")]).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(
        refused.text().contains("3 to 600 seconds") && refused.body.contains("value=\"5000\""),
        "{}",
        refused.text()
    );
    stage.done(PAGE, PAGE, &[("timeout", " 10 "), ("softdog_in_vm", "on")]).await;
    stage.done(PAGE, PAGE, &[("timeout", "12")]).await;
    let conf = model::conf::load_view(&stage.conf("node1")).expect("valid");
    let settings = watchdog::Settings { device: None, timeout_s: 12, softdog_in_vm: false };
    assert!(conf.nodes.iter().all(|node| node.methods.len() == 1 && node.watchdog().as_ref() == Some(&settings)));

    // The fake node3 has no watchdog.
    stage.browser.wait_for(PAGE, "/dev/watchdog0 (iTCO_wdt)").await;
    let body = stage.browser.get(PAGE).await.body;
    assert_eq!(["armed", "not armed"].map(|word| body.matches(&format!("data-state=\"{word}\"")).count()), [2, 1]);
    for (node, end) in [("node1", "task-done"), ("node3", "not armed")] {
        let page = format!("/clusters/alpha/nodes/{node}/fence-test");
        let task = stage.done(&page, &page, &[]).await.location.expect("task");
        stage.browser.wait_for(&task, end).await;
    }
    assert!(stage.fake.change(|world| world.fence_tests.is_empty()), "no agent exists for it");

    // A device that is added later comes first.
    let form = "/clusters/alpha/add-fence-device";
    let device = [("agent", "fence_ipmilan"), ("name", "bmc"), ("a-ipaddr", "192.0.2.9"), ("fences", "node1")];
    stage.done(&format!("{form}?agent=fence_ipmilan"), form, &device).await;
    let conf = model::conf::load_view(&stage.conf("node1")).expect("valid");
    assert_eq!(conf.nodes[0].methods.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["power", "watchdog"]);

    stage.done(PAGE, "/clusters/alpha/fence-devices/watchdog/delete", &[("detach", "on")]).await;
    assert!(!stage.conf("node1").contains("watchdog"), "{}", stage.conf("node1"));
}

#[tokio::test]
async fn third_node_is_deleted_only_after_the_watchdog() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    stage.done(PAGE, PAGE, &[("timeout", "10")]).await;
    let (delete, confirmed) = ("/clusters/alpha/nodes/node3/delete", [("confirmed", "yes"), ("type-name", "node3")]);
    let page = stage.browser.get(delete).await;
    assert!(page.text().contains("ccs --rmwatchdog") && !page.body.contains("type-name"), "{}", page.text());
    assert_eq!(stage.browser.submit(PAGE, delete, &confirmed).await.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(stage.fake.change(|world| world.nodes["node3"].running));
    assert!(page.body.contains("href=\"/clusters/alpha/fence-devices/watchdog/delete\""), "a way on");

    stage.done(PAGE, "/clusters/alpha/fence-devices/watchdog/delete", &[("detach", "on")]).await;
    let task = stage.done(delete, delete, &confirmed).await.location.expect("task");
    stage.browser.wait_for(&task, "task-done").await;
}

#[tokio::test]
async fn two_nodes_are_offered_a_quorum_device_or_sbd_instead() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    let page = stage.browser.get(PAGE).await;
    assert!(page.body.contains("needs-witness") && !page.body.contains("watchdog-form"), "{}", page.text());
}
