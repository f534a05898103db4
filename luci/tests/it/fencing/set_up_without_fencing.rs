//! The way to a service that fails over without fencing: the choice in the set-up, and the templates.

use crate::fake::Fake;
use crate::support::console::Answer;
use crate::support::stage::{Stage, stage};

const GUIDE: &str = "/clusters/alpha/set-up";
const FORM: &str = "/clusters/alpha/set-up-fencing";
const TEMPLATE: &str = "/clusters/alpha/add-service";
const WEB: [(&str, &str); 4] =
    [("template", "nginx"), ("name", "web"), ("a-ip-address", "10.0.0.6/24"), ("save", "now")];
const WITHOUT: (&str, &str) = ("a-ip-require-fencing", "0");

/// Two nodes without fence methods. Those in `routed` reach the gateway 10.0.0.254.
async fn pair(routed: &[&str]) -> Stage {
    let stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.fake.change(|world| {
        for node in routed {
            world.servers.insert((*node).into(), |facts| facts.gateway = Some([10, 0, 0, 254].into()));
        }
    });
    stage
}

async fn review(stage: &mut Stage, more: &[(&str, &str)]) -> Answer {
    stage.browser.submit(&format!("{TEMPLATE}?template=nginx"), TEMPLATE, &[&WEB[..], more].concat()).await
}

#[tokio::test]
async fn guide_is_completed_without_fencing() {
    let mut stage = pair(&["node1", "node2"]).await;
    let form = stage.browser.get(FORM).await;
    assert!(["way-device", "way-watchdog", "way-none"].iter().all(|way| form.body.contains(way)), "{}", form.body);
    assert!(stage.browser.get(GUIDE).await.body.contains("set-up-fencing?fencing=none"));
    let next = stage.done(&format!("{FORM}?fencing=none"), FORM, &[("fencing", "none")]).await;
    assert_eq!(next.location.as_deref(), Some(TEMPLATE));
    assert!(stage.conf("node1").contains("token=\"500\""));
    let guide = stage.browser.wait_for(GUIDE, "choice-none\" data-in-use=\"true\"").await;
    assert!(!guide.body.contains("guide-proof"), "{}", guide.text());

    let text = review(&mut stage, &[WITHOUT]).await.text();
    assert!(text.contains("can run on two nodes") && text.contains("Add the gateway 10.0.0.254"), "{text}");
    assert!(!text.contains("--addfolder"), "a folder would be refused: {text}");
    let task = stage.create_from_template(&[&WEB[..], &[WITHOUT]].concat()).await;
    stage.browser.wait_for(&task, "task-done").await;
    let conf = model::conf::load_view(&stage.conf("node1")).expect("valid");
    assert!(conf.services[0].skips_fencing);
    assert_eq!(conf.targets_of(&conf.services[0]), ["gateway"]);
    stage.browser.wait_for(GUIDE, "fails over without fencing").await;
}

#[tokio::test]
async fn choice_is_remembered_also_with_a_token_of_ones_own_and_the_defaults_follow_it() {
    for token in [None, Some("8000")] {
        let mut stage = pair(&["node1", "node2"]).await;
        if let Some(token) = token {
            let network = "/clusters/alpha/configure/network";
            stage.done(network, network, &[("section", "totem"), ("a-token", token)]).await;
        }
        stage.done(&format!("{FORM}?fencing=none"), FORM, &[("fencing", "none")]).await;
        assert!(stage.conf("node1").contains(&format!("token=\"{}\"", token.unwrap_or("500"))));
        stage.browser.wait_for(GUIDE, "choice-none\" data-in-use=\"true\"").await;
        for (template, default) in [("nginx", "0"), ("samba", "")] {
            let page = stage.browser.get(&format!("{TEMPLATE}?template={template}")).await;
            assert_eq!(crate::support::forms::Form::with(&page, WITHOUT.0).get(WITHOUT.0), Some(default));
        }
        stage.add_service("files").await;
        assert!(stage.browser.get(GUIDE).await.text().contains("these services stay down: files"));
    }
}

#[tokio::test]
async fn template_offers_it_but_never_chooses_it() {
    let mut stage = pair(&["node1", "node2"]).await;
    let offered = review(&mut stage, &[]).await;
    assert!(offered.text().contains("you can choose “without fencing” in the Fail over field"), "{}", offered.text());
    let with_disk = review(&mut stage, &[("a-fs-device", "/dev/disk/by-id/wwn-1")]).await;
    assert!(with_disk.hidden("accept").is_some() && !with_disk.body.contains("review-offer"), "{}", with_disk.text());
    let task = stage.create_from_template(&WEB).await;
    stage.browser.wait_for(&task, "task-done").await;
    let conf = stage.conf("node1");
    assert!(!conf.contains("require_fencing") && !conf.contains("<target"), "{conf}");
}

#[tokio::test]
async fn template_refuses_shared_data_and_a_silent_gateway() {
    let mut stage = pair(&["node1"]).await;
    for (more, words) in [
        (&[WITHOUT, ("a-fs-device", "/dev/disk/by-id/wwn-1")][..], "web needs fencing: fs:web has shared"),
        (&[WITHOUT, ("a-fs-size", "1G")], "web needs fencing"),
        (&[WITHOUT, ("a-ip-gateway", "router")], "router is not an IP address"),
        (&[WITHOUT, ("a-ip-gateway", "10.0.0.254")], "10.0.0.254 does not answer pings from node2"),
        (
            &[("a-ip-gateway", "10.0.0.254")],
            "a gateway can be specified only for a service that fails over without fencing",
        ),
    ] {
        let refused = review(&mut stage, more).await;
        assert!(refused.text().contains(words) && refused.hidden("accept").is_none(), "{words}: {}", refused.text());
    }
    // node2 would never take the service over.
    let one_sided = review(&mut stage, &[WITHOUT]).await;
    assert!(one_sided.hidden("accept").is_some() && !one_sided.text().contains("Add the gateway"));
    let declined = review(&mut pair(&["node1", "node2"]).await, &[WITHOUT, ("a-ip-gateway", "none")]).await;
    assert!(declined.hidden("accept").is_some() && !declined.text().contains("Add the gateway"));
}

#[tokio::test]
async fn later_fencing_brings_the_usual_token() {
    let mut stage = pair(&[]).await;
    stage.done(&format!("{FORM}?fencing=none"), FORM, &[("fencing", "none")]).await;
    let login = [("agent", "fence_ipmilan"), ("a-username", "fencer"), ("a-password", "sesame")];
    let boards = [("address-node1", "192.0.2.1"), ("address-node2", "192.0.2.2")];
    stage.done(FORM, FORM, &[&login[..], &boards].concat()).await;
    assert!(stage.conf("node1").contains("token=\"3000\""), "{}", stage.conf("node1"));
    assert!(!stage.browser.get(&format!("{FORM}?fencing=none")).await.body.contains("save-no-fencing"));
}

#[tokio::test]
async fn form_for_guests_shows_the_cost_of_their_longer_token() {
    let mut stage = pair(&[]).await;
    assert!(!stage.browser.get(&format!("{FORM}?nodes=boards")).await.body.contains("guest-token"));
    let page = stage.browser.get(&format!("{FORM}?nodes=vmware")).await.body;
    assert!(page.contains("guest-token") && page.contains("detects this after about 16 s instead of 3 s."), "{page}");
}
