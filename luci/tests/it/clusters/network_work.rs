//! Planned work on the network.

use crate::fake::Fake;
use crate::support::stage::stage;

const FORM: &str = "/clusters/alpha/network-work";

#[tokio::test]
async fn work_begins_shows_its_cost_and_ends() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    let refused = stage.browser.submit(FORM, FORM, &[("interruption", "2h")]).await.text();
    assert!(refused.contains("from 1 to 1800 s"), "{refused}");
    for (field, effect) in
        [(("interruption", "2 min"), "interruptions of up to 120 s"), (("end", "on"), "No network maintenance")]
    {
        let task = stage.done(FORM, FORM, &[field]).await.location.expect("task");
        stage.browser.wait_for(&task, "task-done").await;
        stage.browser.wait_for(FORM, effect).await;
    }
    assert!(!stage.conf("node1").contains("work_"));
}
