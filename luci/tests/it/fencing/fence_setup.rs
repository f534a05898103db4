//! One form for the fencing of all nodes, and one test of all of them.

use axum::http::StatusCode;

use crate::fake::Fake;
use crate::support::stage::stage;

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
    let form = stage.browser.get(FORM).await;
    assert!(form.body.contains("value=\"192.0.2.2\"") && form.text().matches("Detected from the BMC").count() == 2);
    assert!(form.text().contains("No usable watchdog was found on node3."), "{}", form.text());
    assert!(!form.body.contains("name=\"watchdog\" checked"), "it is proposed only if every node has one");
    for (fields, words) in [
        (filled("192.0.2.1", &[]), "node1 already has this BMC address"),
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
    let conf = model::conf::load_view(&text).expect("valid");
    let boards =
        conf.nodes.iter().map(|node| ["ip", "username", "lanplus"].map(|it| node.methods[0].devices[0].argument(it)));
    let wanted = ["192.0.2.1", "192.0.2.2", "bmc3"].map(|ip| [Some(ip), Some("fencer"), Some("1")]);
    assert_eq!(Vec::from_iter(boards), wanted);
    assert!(!text.contains("sesame") && stage.fake.change(|world| world.fenced.is_empty()), "{text}");

    let single = "/clusters/alpha/nodes/node2/fence-test";
    let fields = [("power", "1"), ("type-name", "node2")];
    let task = stage.done(single, single, &fields).await.location.expect("task");
    stage.browser.wait_for(&task, "task-done").await;
    stage.fake.change(|world| world.maintenance.clear());
    assert!(stage.browser.get(TEST).await.text().contains("Test the fencing of node1, node3"));
    assert_eq!(stage.browser.submit(TEST, TEST, &[]).await.status, StatusCode::UNPROCESSABLE_ENTITY);
    let task = stage.done(TEST, TEST, &[("type-name", "alpha")]).await.location.expect("task");
    stage.browser.wait_for(&task, "task-done").await;
    let turns = stage.fake.change(|world| world.maintenance.clone());
    assert_eq!(turns, ["standby node1", "unstandby node1", "standby node3", "unstandby node3"]);
}

#[tokio::test]
async fn rejected_login_is_named_and_saved_only_on_request() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    stage.fake.change(|world| world.fence_error = Some("Failed: Unable to obtain correct plug status".into()));
    let refused = stage.browser.submit(FORM, FORM, &filled("bmc3", &[("keep-password", "1")])).await;
    assert!(refused.text().contains("rejects the login of fencer"), "{}", refused.text());
    assert!(refused.body.contains("value=\"bmc3\"") && refused.body.contains("save-anyway"));
    assert!(!refused.body.contains("sesame") && !stage.conf("node1").contains("bmc-"));

    crate::support::forms::Form::with(&refused, "a-password").set("untested", "1").send(&mut stage.browser).await;
    assert!(stage.conf("node1").contains("bmc-node3"));
}

#[tokio::test]
async fn watchdog_comes_behind_the_boards() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    stage.done(FORM, FORM, &filled("bmc3", &[("watchdog", "on")])).await;
    let conf = model::conf::load_view(&stage.conf("node1")).expect("valid");
    let is_behind = |node: &model::conf::types::Node| node.methods.len() == 2 && node.methods[1].is_watchdog();
    assert!(conf.nodes.iter().all(is_behind), "{}", stage.conf("node1"));
}

#[tokio::test]
async fn guests_are_listed_proposed_by_name_and_need_the_right_to_be_stopped() {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    for (key, words) in [("plain", "Add watchdog"), ("libvirt", "Address of its host"), ("vmware", "List guests")] {
        let page = stage.browser.get(&format!("{FORM}?nodes={key}")).await.text();
        assert!(page.contains("What kind of machines are your nodes?") && page.contains(words), "{page}");
    }
    let mut fields =
        vec![("nodes", "proxmox"), ("a-ip", "pve1"), ("a-username", "fence@pve"), ("a-password", "sesame")];
    let pin = format!("sha256//{}=", "k".repeat(43));
    let asked = stage.browser.submit(FORM, FORM, &fields).await;
    assert!(asked.text().contains("If AB:CD is its SHA-256") && asked.body.contains(&pin), "{}", asked.body);
    fields.push(("a-ssl_pin", pin.as_str()));
    let listed = stage.browser.submit(FORM, FORM, &fields).await;
    assert!(
        listed.text().contains("104 (node4, pve1)") && listed.body.contains("value=\"102\" selected"),
        "{}",
        listed.body
    );
    assert!(!listed.body.contains("sesame") && !stage.conf("node1").contains("fence_pve"));
    fields.extend([("a-plug-node1", "101"), ("a-plug-node2", "102")]);
    let with = |third| [&fields[..], &[("a-plug-node3", third)]].concat();
    assert!(stage.browser.submit(FORM, FORM, &with("104")).await.text().contains("VM.PowerMgmt"));
    assert!(stage.browser.submit(FORM, FORM, &with("105")).await.text().contains("ha-manager remove vm:105"));
    stage.done(FORM, FORM, &with("103")).await;
    let conf = model::conf::load_view(&stage.conf("node1")).expect("valid");
    assert_eq!(conf.totem.token_ms, 15_000);
    let device = &conf.nodes[2].methods[0].devices[0];
    assert_eq!(["ip", "plug", "pve_node_auto"].map(|it| device.argument(it)), ["pve1", "103", "1"].map(Some));
    assert_eq!((device.pin(), device.argument("ssl_insecure")), (Some(pin.as_str()), None));
}

#[tokio::test]
async fn smart_plugs_of_an_unknown_agent_are_set_up_from_its_metadata() {
    let parameters = [("ip", "Address"), ("plug", "Outlet"), ("pin", "Password of the plug")].map(|(name, text)| {
        format!("<parameter name='{name}' required='1'><content type='string'/><shortdesc lang='en'>{text}</shortdesc></parameter>")
    });
    let actions = ["on", "off", "reboot", "status"].map(|name| format!("<action name='{name}'/>")).concat();
    let metadata = format!(
        "<resource-agent name='fence_plug'><parameters>{}</parameters><actions>{actions}</actions></resource-agent>",
        parameters.concat()
    );
    let fake = Fake::new();
    fake.change(|world| world.fence_agents.insert("fence_plug".into(), metadata));
    let mut stage = stage(fake, &["node1", "node2"]).await;
    let form = format!("{FORM}?nodes=switch&agent=fence_plug");
    stage.browser.wait_for(&form, "selected>fence_plug").await;
    let login = [("nodes", "switch"), ("agent", "fence_plug"), ("a-pin", "sesame")];
    let places = [("a-ip-node1", "plug1"), ("a-plug-node1", "0"), ("a-ip-node2", "plug2"), ("a-plug-node2", "0")];
    assert_eq!(stage.browser.submit(&form, FORM, &login).await.status, StatusCode::UNPROCESSABLE_ENTITY);
    stage.done(&form, FORM, &[&login[..], &places].concat()).await;
    let text = stage.conf("node1");
    assert!(text.contains("ip=\"plug2\"") && text.contains("pin=\"secret:") && !text.contains("sesame"), "{text}");
}
