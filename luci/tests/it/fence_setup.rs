//! One form for the fencing of all nodes, and one test of all of them.

use axum::http::StatusCode;

use crate::fake::Fake;
use crate::stage::stage;

const FORM: &str = "/clusters/alpha/set-up-fencing";
const TEST: &str = "/clusters/alpha/fence-test";

fn filled<'a>(third: &'a str, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let login = [("agent", "fence_ipmilan"), ("a-username", "fencer"), ("a-password", "open sesame")];
    let addresses = [("address-node1", "192.0.2.1"), ("address-node2", " 192.0.2.2 "), ("address-node3", third)];
    [&login[..], &addresses, more].concat()
}

#[tokio::test]
async fn one_form_fences_all_nodes_and_one_task_power_cycles_them_in_turn() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    stage.fake.change(|world| world.nodes.values_mut().for_each(|node| node.secrets = Some([].into())));
    let form = stage.browser.get(FORM).await;
    assert!(form.body.contains("value=\"192.0.2.2\"") && form.text().matches("Read from its board").count() == 2);
    assert!(form.text().contains("No usable watchdog was found on node3."), "{}", form.text());
    assert!(!form.body.contains("name=\"watchdog\" checked"), "it is proposed only if every node has one");
    for (fields, words) in [
        (filled("192.0.2.1", &[]), "node1 has the same address"),
        (filled("https://bmc3/", &[]), "enter a hostname"),
        (filled("bmc3", &[("a-ssl_insecure", "1")]), "fence_ipmilan has no option ssl_insecure"),
    ] {
        let refused = stage.browser.submit(FORM, FORM, &fields).await;
        assert!(refused.text().contains(words) && !refused.body.contains("sesame"), "{words}: {}", refused.text());
    }
    assert!(!stage.conf("node1").contains("bmc-"));

    let task = stage.done(FORM, FORM, &filled("bmc3", &[])).await.location.expect("task");
    let checked = stage.browser.wait_for(&task, "task-done").await;
    assert!(checked.text().contains("Checking the fence devices of node1, node2, node3"), "{}", checked.text());
    assert!(checked.body.contains("tab-fence-devices") && checked.body.contains(&format!("href=\"{TEST}\"")));
    let text = stage.conf("node1");
    let conf = shared::conf::load_view(&text).expect("valid");
    let boards =
        conf.nodes.iter().map(|node| ["ip", "username", "lanplus"].map(|it| node.methods[0].devices[0].argument(it)));
    let wanted = ["192.0.2.1", "192.0.2.2", "bmc3"].map(|ip| [Some(ip), Some("fencer"), Some("1")]);
    assert_eq!(Vec::from_iter(boards), wanted);
    assert!(!text.contains("sesame") && stage.fake.change(|world| world.fenced.is_empty()), "{text}");

    let nodes = [("node", "node1"), ("node", "node3")];
    assert_eq!(stage.browser.submit(TEST, TEST, &nodes).await.status, StatusCode::UNPROCESSABLE_ENTITY);
    let task = stage.done(TEST, TEST, &[&nodes[..], &[("type-name", "alpha")]].concat()).await.location.expect("task");
    stage.browser.wait_for(&task, "task-done").await;
    let turns = stage.fake.change(|world| world.maintenance.clone());
    assert_eq!(turns, ["standby node1", "unstandby node1", "standby node3", "unstandby node3"]);
    let rest = stage.browser.get(TEST).await.text();
    assert!(rest.contains("Test the fencing of node2") && !rest.contains("node1"), "{rest}");
}

#[tokio::test]
async fn watchdog_comes_behind_the_boards() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    stage.done(FORM, FORM, &filled("bmc3", &[("watchdog", "on")])).await;
    let conf = shared::conf::load_view(&stage.conf("node1")).expect("valid");
    let is_behind = |node: &shared::conf::model::Node| node.methods.len() == 2 && node.methods[1].is_watchdog();
    assert!(conf.nodes.iter().all(is_behind), "{}", stage.conf("node1"));
}
