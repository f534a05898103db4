//! Powering the whole cluster off.

use crate::fake::Fake;
use crate::support::stage::stage;

const FORM: &str = "/clusters/alpha/power-off";

#[tokio::test]
async fn all_nodes_are_powered_off_after_the_name_is_typed_and_stay_enabled_at_boot() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.browser.wait_for("/clusters/alpha/nodes", FORM).await;
    stage.fake.change(|world| world.nodes.get_mut("node2").unwrap().enabled = false);
    stage.browser.wait_for(FORM, "node2 does not start the cluster software at boot").await;

    stage.browser.submit(FORM, FORM, &[("type-name", "beta")]).await;
    assert!(stage.fake.change(|world| world.maintenance.is_empty()));

    stage.done(FORM, FORM, &[("type-name", "alpha")]).await;
    let mut orders = stage.fake.change(|world| world.maintenance.clone());
    orders.sort();
    assert_eq!(orders, ["power off node1", "power off node2"]);
    assert!(stage.fake.change(|world| world.nodes["node1"].enabled));
}
