//! Compose applications and replicated folders against simulated nodes: the forms, the page of the service, the API.

use backend::repo::accounts::users::Role;
use serde_json::{Value, json};

use super::replication;
use crate::api::Script;
use crate::health::survival::until;
use crate::support::console::Answer;
use crate::support::scene;
use crate::support::stage::Stage;

const SHOP: &str = "/clusters/alpha/services/service%3Ashop";
const API: &str = "/api/v1/clusters/alpha";
const NODES: [(&str, &str); 2] = [("node", "node1"), ("node", "node2")];

async fn cluster() -> Stage {
    let mut stage = replication::cluster().await;
    stage.fake.change(|world| world.applications.is_offered = true);
    scene::write_conf(&mut stage.browser).await;
    stage.browser.wait_for("/clusters/alpha", "data-test=\"service-service:db\"").await;
    stage
}

impl Stage {
    /// Submits a form, and accepts its review.
    async fn accept(&mut self, page: &str, fields: &[(&str, &str)]) -> Answer {
        let form = page.split('?').next().unwrap();
        let review = self.browser.submit(page, form, fields).await;
        let digest = review.hidden("accept").unwrap_or_else(|| panic!("{}", review.text()));
        self.browser.submit(page, form, &[fields, &[("accept", digest.as_str())]].concat()).await
    }

    pub(crate) async fn carry_out(&mut self, page: &str, fields: &[(&str, &str)]) {
        let accepted = self.accept(page, fields).await;
        let task = accepted.location.clone().unwrap_or_else(|| panic!("{}", accepted.text()));
        self.browser.wait_for(&task, "data-test=\"task-done\"").await;
    }

    pub(crate) async fn run(&mut self, script: &mut Script, path: &str, body: Value) {
        let (status, answer) = script.ask("POST", &format!("{API}{path}"), body).await;
        assert_eq!(status, 202, "{path}: {answer}");
        self.browser.wait_for(&format!("/tasks/{}", answer["task"].as_str().unwrap()), "data-test=\"task-done\"").await;
    }

    fn sizes(&self) -> Vec<u64> {
        self.fake.change(|world| world.applications.folders.values().map(|(_, size_mb)| *size_mb).collect())
    }
}

#[tokio::test]
async fn application_shows_its_folder_and_containers_and_only_operators_read_logs() {
    let (mut stage, form) = (cluster().await, "/clusters/alpha/add-application");
    let entries = [("a-name", "shop"), ("a-directory", "/srv/shop/"), ("a-address", "10.0.0.80/24"), ("a-size", "20G")];
    let refused = stage.browser.submit(form, form, &entries).await;
    assert!(
        refused.status == 422 && refused.text().to_lowercase().contains("choose the two nodes"),
        "{}",
        refused.text()
    );
    let outdated = stage.browser.submit(form, form, &[&entries[..], &NODES, &[("accept", "other")]].concat()).await;
    assert!(outdated.location.is_none() && stage.sizes().is_empty(), "{}", outdated.text());
    stage.carry_out(form, &[&entries[..], &NODES].concat()).await;
    assert!(stage.conf("node3").contains("images=\"web=0123456789ab\""), "{}", stage.conf("node3"));
    let page = stage.browser.wait_for(SHOP, "Every write is on two nodes").await;
    assert!(page.text().contains("shop-web-1") && page.text().contains("unhealthy"), "{}", page.text());
    stage.accept(&format!("{SHOP}/update-application"), &[("a-images", "pull")]).await;
    stage.browser.wait_for("/clusters/alpha/configure/text", "web=ba9876543210").await;

    stage.fake.change(|world| world.applications.standby = Some("copying secondary unready 8589934592 21474836480"));
    let page = stage.browser.wait_for(SHOP, "New writes are only on node1").await.text();
    assert!(page.contains("12 GB of 20 GB"), "{page}");
    stage.browser.wait_for("/clusters/alpha", "New data in the replicated folder").await;
    let metrics = stage.browser.get("/metrics").await.body;
    let alone = r#"ha_folder_protection{cluster="alpha",service="service:shop",folder="shop",state="alone"} 1"#;
    assert!(metrics.contains(alone) && metrics.contains("node=\"node2\"} 8589934592"), "{metrics}");

    let log = format!("{SHOP}/container-log?container=shop-web-1");
    let shown = stage.luci.login("olga", Role::Operator).await.get(&log).await;
    assert!(shown.body.contains("password") && !shown.body.contains("<script>password"), "{}", shown.body);
    assert_eq!(stage.luci.login("vera", Role::Viewer).await.get(&log).await.status, 403);
    let mut viewer = Script::new(&stage.luci, Role::Viewer).await;
    let listed = viewer.get(&format!("{API}/services/shop/containers")).await;
    assert_eq!(
        (&listed["containers"][0]["state"], &listed["containers"][0]["log"]),
        (&json!("unhealthy"), &Value::Null)
    );
}

#[tokio::test]
async fn project_joins_an_application_and_both_are_handed_back() {
    let (mut stage, form) = (cluster().await, "/clusters/alpha/add-application");
    let entries = [("a-name", "shop"), ("a-directory", "/srv/shop"), ("a-address", "10.0.0.80/24"), ("a-size", "1G")];
    stage.carry_out(form, &[&entries[..], &NODES, &[("a-needed", "web")]].concat()).await;
    assert!(stage.conf("node3").contains("needed=\"web\""), "{}", stage.conf("node3"));
    let outside = stage.browser.submit(form, form, &[("a-name", "shop"), ("a-directory", "/srv/wiki")]).await.text();
    assert!(outside.contains("/srv/shop moves with the service"), "{outside}");
    stage.carry_out(form, &[("a-name", "shop"), ("a-directory", "/srv/shop/wiki")]).await;
    stage.browser.wait_for(&format!("{SHOP}/update-application"), "value=\"wiki\"").await;

    let mut script = Script::new(&stage.luci, Role::Administrator).await;
    assert_eq!(script.ask("POST", &format!("{API}/services/shop/application/remove"), json!({})).await.0, 422);
    stage.carry_out(&format!("{SHOP}/remove-application"), &[]).await;
    assert!(stage.sizes().is_empty() && !stage.conf("node1").contains("shop"), "{}", stage.conf("node1"));
}

#[tokio::test]
async fn folder_is_added_grown_and_removed_only_after_its_name_is_typed() {
    let mut stage = cluster().await;
    stage.add_service("shop").await;
    stage.browser.wait_for(SHOP, "started").await;
    stage.done(SHOP, &format!("{SHOP}/request"), &[("verb", "disable")]).await;
    stage.browser.wait_for(SHOP, "shop: disabled").await;
    let entries = [("a-name", "shop"), ("a-mountpoint", "/srv/shop"), ("a-size", "1G")];
    stage.carry_out(&format!("{SHOP}/add-folder"), &[&entries[..], &NODES].concat()).await;
    assert!(stage.browser.get(SHOP).await.text().contains("shop: disabled"), "the task has started the service");
    stage.carry_out(&format!("{SHOP}/grow-folder?folder=shop"), &[("folder", "shop"), ("a-size", "2G")]).await;
    let removal = format!("{SHOP}/remove-folder?folder=shop");
    assert_eq!(stage.accept(&removal, &[("folder", "shop"), ("type-name", "shoe")]).await.status, 422);
    assert_eq!(stage.sizes(), [2048, 2048]);
    stage.carry_out(&removal, &[("folder", "shop"), ("type-name", "shop")]).await;
    assert!(stage.sizes().is_empty() && !stage.conf("node1").contains("drbd"));
}

#[tokio::test]
async fn api_changes_nothing_until_the_review_is_accepted() {
    let mut stage = cluster().await;
    let mut script = Script::new(&stage.luci, Role::Administrator).await;
    let mut new =
        json!({"name": "shop", "directory": "/srv/shop", "address": "10.0.0.80", "size": "1G", "nodes": "node1,node2"});
    let (_, review) = script.ask("POST", &format!("{API}/application-review"), new.clone()).await;
    assert!(review["changes"].to_string().contains("Copy the images from node1 to node2"), "{review}");
    assert_eq!(script.ask("POST", &format!("{API}/applications"), new.clone()).await.0, 422);
    assert!(stage.sizes().is_empty());
    new["accept"] = true.into();
    stage.run(&mut script, "/applications", new).await;
    stage.run(&mut script, "/folders/shop/grow", json!({"size": "3G"})).await;
    assert_eq!(script.ask("POST", &format!("{API}/folders/shop/remove"), json!({"confirm": ""})).await.0, 422);
    assert_eq!(stage.sizes(), [3072, 3072]);
    stage.run(&mut script, "/folders/shop/remove", json!({"confirm": "shop"})).await;
    let folder =
        json!({"name": "shop", "mountpoint": "/srv/shop", "size": "1G", "nodes": "node1,node2", "accept": true});
    stage.run(&mut script, "/folders", folder).await;
    assert_eq!(script.get(&format!("{API}/services/shop")).await["folders"][0]["copies"][1]["state"], "in-sync");
}

#[tokio::test]
async fn template_creates_its_folder_between_the_nodes_of_its_domain() {
    let mut stage = cluster().await;
    let entries =
        [("template", "nginx"), ("name", "shop"), ("a-ip-address", "10.0.0.80"), ("a-fs-size", "1G"), ("save", "now")];
    let task = stage.create_from_template(&[&entries[..], &[("domain", "east")]].concat()).await;
    let done = stage.browser.wait_for(&task, "data-test=\"task-done\"").await.text();
    assert!(done.contains("every write is on two nodes") && stage.sizes() == [1024, 1024], "{done}");
    assert!(stage.conf("node3").contains("/dev/drbd/by-res/shop/0"), "{}", stage.conf("node3"));
}

#[tokio::test]
async fn data_that_loses_its_service_is_named_before_and_listed_afterwards() {
    let mut stage = cluster().await;
    let mut script = Script::new(&stage.luci, Role::Administrator).await;
    let new = json!({"name": "shop", "directory": "/srv/shop", "address": "10.0.0.80", "size": "1G", "nodes": "node1,node2", "accept": true});
    stage.run(&mut script, "/applications", new).await;
    let question = stage.browser.get(&format!("{SHOP}/delete")).await.text();
    assert!(question.contains("The files of shop stay in the replicated folder shop"), "{question}");
    stage.fake.change(|world| world.applications.is_unused = true);
    stage.browser.wait_for("/clusters/alpha/storage", "No service uses the files in the folder shop on node1").await;
}

#[tokio::test]
async fn canceled_copy_starts_the_service_again() {
    let mut stage = cluster().await;
    stage.fake.change(|world| world.applications.holds_copy = true);
    stage.add_service("shop").await;
    stage.browser.wait_for(SHOP, "What if this node fails?").await;
    let entries = [("a-name", "shop"), ("a-mountpoint", "/srv/shop"), ("a-size", "1G"), NODES[0], NODES[1]];
    let task = stage.accept(&format!("{SHOP}/add-folder"), &entries).await.location.unwrap();
    until(&stage.fake, |world| world.services["service:shop"].owner.is_none()).await;
    stage.browser.submit(&task, &format!("{task}/give-up"), &[]).await;
    until(&stage.fake, |world| world.services["service:shop"].owner.is_some()).await;
    assert!(!stage.conf("node1").contains("drbd"));
}
