//! Buttons and lists offer only what the cluster would accept.

use model::sentence;
use model::status::{Alarm, AlarmKind};

use crate::fake::{Fake, now};
use crate::support::stage::stage;

#[tokio::test]
async fn service_is_not_offered_a_node_in_standby() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    stage.add_service("web").await;
    let service = "/clusters/alpha/services/service:web";
    stage.done(service, &format!("{service}/request"), &[("verb", "enable"), ("node", "node1")]).await;
    stage.browser.wait_for("/clusters/alpha", "relocate-on-node3").await;
    stage.fake.change(|world| world.standby.insert("node3".into()));
    let page = stage.browser.wait_for("/clusters/alpha", "in standby: runs no services").await;
    assert!(page.body.contains("relocate-on-node2") && !page.body.contains("relocate-on-node3"), "{}", page.text());
    let page = stage.browser.get(service).await;
    assert!(page.body.contains("<option>node2</option>") && !page.body.contains("<option>node3</option>"));
}

#[tokio::test]
async fn alarm_offers_the_diagnosis() {
    expect_diagnosis(AlarmKind::ChangeWaits).await;
}

#[tokio::test]
async fn alarm_of_a_folder_offers_the_diagnosis() {
    expect_diagnosis(AlarmKind::Folder).await;
}

async fn expect_diagnosis(kind: AlarmKind) {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    let (version, node) = ("2", "node2");
    let cause =
        sentence!("Configuration version {version} is not active yet, because {node} has not saved it", version, node);
    let alarm = Alarm::new(kind, cause, sentence!("Find the cause with: clustat --diagnose"), now());
    stage.fake.change(|world| world.alarms.insert(node.into(), vec![alarm]));
    stage.browser.wait_for("/clusters/alpha", "/diagnosis\" data-test=\"remedy\"").await;
}
