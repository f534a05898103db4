//! The preview of a change: it says nothing false, drops nothing, and leads back to the page where the change began.

use axum::http::StatusCode;

use crate::fake::Fake;
use crate::support::console::{Answer, Browser, TestApp};
use crate::support::scene;

const DRAFT: &str = "/clusters/alpha/draft";
const DOMAIN: &str = "/clusters/alpha/failover-domains/east";
const WEB: &str = "/clusters/alpha/services/service%3Aweb";
const ADD_DOMAIN: &str = "/clusters/alpha/add-failover-domain";
const PREFER_NODE2: [(&str, &str); 7] = [
    ("name", "east"),
    ("ordered", "on"),
    ("restricted", "on"),
    ("node", "node1"),
    ("node", "node2"),
    ("priority-node1", "2"),
    ("priority-node2", "1"),
];

/// Version 2, with web running on node1 in the domain east.
struct Scene {
    _luci: TestApp,
    fake: Fake,
    browser: Browser,
}

impl Scene {
    async fn new() -> Self {
        let luci = TestApp::new().await;
        let fake = Fake::new();
        let (mut browser, _) = scene::cluster(&luci, &fake).await;
        browser.wait_for(WEB, "web is running on node1").await;
        Self { _luci: luci, fake, browser }
    }

    /// Returns the next page.
    async fn send(&mut self, page: &str, to: &str, fields: &[(&str, &str)]) -> String {
        let answer = self.browser.submit(page, to, fields).await;
        answer.location.clone().unwrap_or_else(|| panic!("{to}: {}", answer.text()))
    }

    /// Submits a form of the page with the hidden fields that a browser would send.
    async fn press(&mut self, page: &str, to: &str) -> String {
        let shown = self.browser.get(page).await;
        let hidden = ["back", "previewed"].map(|name| Some((name, shown.hidden(name)?)));
        let fields = Vec::from_iter(hidden.iter().flatten().map(|(name, value)| (*name, value.as_str())));
        self.send(page, to, &fields).await
    }

    async fn prefer_node2(&mut self, save: &str) -> String {
        self.send(DOMAIN, DOMAIN, &[&PREFER_NODE2[..], &[("save", save)]].concat()).await
    }

    fn conf(&self) -> String {
        self.fake.change(|world| world.nodes["node1"].conf.clone().unwrap())
    }
}

fn button<'a>(page: &'a Answer, marker: &str) -> &'a str {
    page.body.split_once(&format!("data-test=\"{marker}\"")).expect(marker).1.split("</button>").next().unwrap()
}

#[tokio::test]
async fn undo_keeps_the_edits_of_an_open_draft() {
    let mut scene = Scene::new().await;
    scene.send(ADD_DOMAIN, ADD_DOMAIN, &[("name", "west"), ("node", "node3")]).await;
    scene.prefer_node2("draft").await;
    let undo = "/clusters/alpha/configure/versions/2/bring-back";
    let question = scene.browser.get(undo).await;
    assert!(
        question.text().contains("already in the draft are kept") && button(&question, "confirm").contains("Preview…")
    );
    let preview = scene.press(undo, undo).await;
    let text = scene.browser.get(&preview).await.text();
    assert!(text.contains("priority of node node2 2 → 1") && text.contains("failover domain west removed"), "{text}");
    assert_eq!(scene.press(&preview, &format!("{DRAFT}/apply")).await, "/clusters/alpha");
    assert!(scene.conf().contains("name=\"node2\" priority=\"1\"") && !scene.conf().contains("west"));
}

#[tokio::test]
async fn undo_that_would_drop_an_edit_is_refused() {
    let mut scene = Scene::new().await;
    scene.prefer_node2("draft").await;
    let undo = "/clusters/alpha/configure/versions/1/bring-back";
    let question = scene.browser.get(undo).await;
    assert!(
        question.text().contains("conflicts with your draft (failover domain east changed)"),
        "{}",
        question.text()
    );
    assert!(!question.body.contains("data-test=\"confirm\""));
    let refused = scene.browser.submit("/clusters/alpha/configure/versions/1", undo, &[]).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    let text = scene.browser.get(DRAFT).await.text();
    assert!(text.contains("priority of node node2 2 → 1") && !text.contains("restored"), "{text}");
}

#[tokio::test]
async fn change_of_a_used_domain_is_previewed_and_returns_to_the_domain() {
    let mut scene = Scene::new().await;
    assert!(button(&scene.browser.get(DOMAIN).await, "submit-domain").contains("Preview…"));
    assert!(button(&scene.browser.get(ADD_DOMAIN).await, "submit-domain").contains("Apply now"));
    let preview = scene.prefer_node2("preview").await;
    let text = scene.browser.get(&preview).await.text();
    assert!(["--exp", "service:web", "/cluster/"].iter().all(|jargon| !text.contains(jargon)), "{text}");
    assert_eq!(scene.press(&preview, &format!("{DRAFT}/discard")).await, DOMAIN);
    // Pages of earlier releases.
    let preview = scene.prefer_node2("now").await;
    assert_eq!(scene.press(&preview, &format!("{DRAFT}/apply")).await, DOMAIN);
    scene.browser.wait_for(DOMAIN, "move-to-node2").await;

    let undo = "/clusters/alpha/configure/versions/2/bring-back";
    assert_eq!(scene.press(undo, undo).await, "/clusters/alpha", "one confirmation undoes it");
    assert!(scene.conf().contains("name=\"node2\" priority=\"2\""));
}

#[tokio::test]
async fn way_back_stays_inside_the_cluster() {
    let mut scene = Scene::new().await;
    for (back, expected) in [
        ("https://example.com/", "/clusters/alpha/configure"),
        ("/a\r\nb", "/clusters/alpha/configure"),
        ("/services/service%3Agone", "/clusters/alpha/services"),
    ] {
        scene.prefer_node2("draft").await;
        assert_eq!(scene.send(DRAFT, &format!("{DRAFT}/discard"), &[("back", back)]).await, expected);
    }
    scene.prefer_node2("draft").await;
    assert_eq!(scene.press(DRAFT, &format!("{DRAFT}/apply")).await, DOMAIN, "the only object of the draft");
}

#[tokio::test]
async fn deleting_a_service_is_not_praised() {
    let mut scene = Scene::new().await;
    scene.send(DOMAIN, DOMAIN, &[("name", "east"), ("restricted", "on"), ("node", "node1")]).await;
    scene.press(DRAFT, &format!("{DRAFT}/apply")).await;
    scene.prefer_node2("draft").await;
    assert!(scene.browser.get(DRAFT).await.body.contains("weak-points-removed"));
    scene.press(DRAFT, &format!("{DRAFT}/discard")).await;

    let delete = format!("{WEB}/delete");
    scene.send(&delete, &delete, &[("confirmed", "yes"), ("type-name", "web"), ("save", "draft")]).await;
    let preview = scene.browser.get(DRAFT).await;
    assert!(!preview.body.contains("weak-points-removed") && !preview.body.contains("weak-points-unknown"));
    let text = preview.text();
    assert!(text.contains("removed, will stop") && text.contains("IP address 10.0.0.10"), "{text}");
    assert!(!text.contains("service:web"), "{text}");
    scene.press(DRAFT, &format!("{DRAFT}/discard")).await;
    let disable = [("verb", "disable"), ("confirmed", "yes")];
    scene.send(WEB, &format!("{WEB}/request"), &disable).await;
    scene.browser.wait_for(WEB, "web: disabled").await;
    scene.send(&delete, &delete, &[("confirmed", "yes"), ("type-name", "web"), ("save", "draft")]).await;
    assert!(!scene.browser.get(DRAFT).await.text().contains("will stop"), "it does not run");
}

#[tokio::test]
async fn service_that_the_cluster_would_refuse_is_not_predicted_to_run() {
    let mut scene = Scene::new().await;
    let add = "/clusters/alpha/add-service";
    let row = [("row", "r1"), ("r1-kind", "ip"), ("r1-a-address", "10.0.0.222")];
    scene.send(add, add, &[&row[..], &[("name", "shop"), ("autostart", "on"), ("save", "draft")]].concat()).await;
    let preview = scene.browser.get(DRAFT).await;
    assert!(preview.text().contains("10.0.0.222 is the address of the node node2"), "{}", preview.text());
    assert!(!preview.body.contains("change-service:shop") && !preview.text().contains("/cluster/"));
    assert!(button(&preview, "apply-draft").contains("disabled"));
}

#[tokio::test]
async fn typed_priorities_take_effect_without_script() {
    let mut scene = Scene::new().await;
    assert!(scene.browser.get(ADD_DOMAIN).await.hidden("were-equal").is_some());
    assert!(scene.browser.get(DOMAIN).await.hidden("were-equal").is_none(), "there the box can be cleared");
    for (name, second, is_ordered) in [("west", "2", true), ("north", "1", false)] {
        let nodes = [("node", "node1"), ("node", "node2"), ("priority-node1", "1"), ("priority-node2", second)];
        scene.send(ADD_DOMAIN, ADD_DOMAIN, &[&nodes[..], &[("name", name), ("were-equal", "yes")]].concat()).await;
        let conf = model::conf::load_view(&scene.conf()).unwrap();
        assert_eq!(conf.domain(&name.into()).unwrap().ordered, is_ordered);
    }
}

#[tokio::test]
async fn pasted_addresses_are_converted_in_every_kind_of_form() {
    let mut scene = Scene::new().await;
    let resource = ("add-resource", "?kind=ip", &[("kind", "ip")][..], "a-address");
    let device = [("name", "pdu"), ("agent", "fence_apc"), ("a-login", "apc"), ("a-passwd", "ｐｗ")];
    let device = ("add-fence-device", "?agent=fence_apc", &device[..], "a-ipaddr");
    let builder = ("add-service", "", &[("name", "shop"), ("row", "r1"), ("r1-kind", "ip")][..], "r1-a-address");
    for ((form, query, fields, field), pasted, stored) in [
        (resource, "10。0。0。112 / 255.255.255.0", "\"10.0.0.112/24\""),
        (device, "１０．０．０．９\u{200b}", "\"10.0.0.9\""),
        (builder, "fd00：：7／64", "\"fd00::7/64\""),
    ] {
        let to = format!("/clusters/alpha/{form}");
        let page = format!("{to}{query}");
        let refused = scene.browser.submit(&page, &to, &[fields, &[(field, "10.0.0.1о")]].concat()).await;
        assert!(refused.status == 422 && refused.text().contains("contains “о” (U+043E)"), "{}", refused.text());
        scene.send(&page, &to, &[fields, &[(field, pasted)]].concat()).await;
        assert!(scene.conf().contains(stored), "{stored}: {}", scene.conf());
    }
    let secrets = scene.fake.change(|world| world.nodes["node1"].secrets.clone());
    assert!(secrets.values().any(|value| value == "ｐｗ"), "a password stays as it is: {secrets:?}");
}
