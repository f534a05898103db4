//! The failure detection time on the network page.

use crate::fake::{Fake, PASSWORD};
use crate::support::console::TestApp;
use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use model::detection::delays::{Delays, Histogram};
use model::detection::pauses::Pauses;

#[tokio::test]
async fn records_of_pauses_lead_to_an_advised_token_timeout_that_one_button_applies() {
    let fake = Fake::new();
    let nodes = [fake.node("node1").await, fake.node("node2").await];
    let mut pauses = Pauses::default();
    for day in 0..14 {
        (0..24 * 60).for_each(|_| pauses.add_minute(day));
    }
    pauses.add(13, 61);
    pauses.add_delays(13, Delays { token: Histogram([4000, 0, 1, 0, 0, 0]), ..Delays::default() });
    fake.change(|world| world.nodes.values_mut().for_each(|node| node.pauses = Some(pauses.clone())));
    let luci = TestApp::new().await;
    let mut browser = luci.login("anna", Role::Administrator).await;
    browser.create_cluster(nodes.iter().map(|node| (node.name.as_str(), node.address)), PASSWORD).await;
    let page = "/clusters/alpha/configure/network";
    browser.wait_for(page, "data-test=\"use-token\"").await;
    let shown = browser.get(page).await;
    assert!(shown.body.contains("in 14 days: 61 ms"), "{}", shown.text());
    assert!(shown.body.contains(">8000</td>"), "{}", shown.text());
    browser.wait_for("/clusters/alpha", "A token timeout of 0.7 s is safe").await;
    let body = browser.get("/api/v1/clusters/alpha/detection").await.body;
    assert!(body.contains(r#""longest_pause_ms":61,"advised_token_ms":700"#), "{body}");
    let applied = browser.submit(page, page, &[("section", "totem"), ("a-token", "700")]).await;
    assert_eq!(applied.status, StatusCode::SEE_OTHER, "{}", applied.text());
    let conf = fake.change(|world| world.nodes["node1"].conf.clone()).expect("conf");
    assert!(conf.contains("token=\"700\""), "{conf}");
    browser.wait_for(page, "The current token timeout is suitable.").await;
    assert!(!browser.get("/clusters/alpha").await.body.contains("token-advice"));
}
