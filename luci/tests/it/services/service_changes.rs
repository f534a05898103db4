//! Renames, copies and tags of services, and actions for several of them, on pages and in the API.

use axum::http::StatusCode;
use backend::repo::accounts::access::NewApiToken;
use backend::repo::accounts::users::Role;
use model::conf::load_view;
use model::conf::services::{start_order, tags};
use model::conf::types::Service;
use model::ids::ServiceName;
use serde_json::{Value, json};

use crate::fake::Fake;
use crate::support::console::{Answer, TestApp};
use crate::support::scene;
use crate::support::stage::Stage;

pub(crate) const API: &str = "/api/v1/clusters/alpha";
const WEB: &str = "/clusters/alpha/services/service:web";

/// The cluster of `scene`, whose administrator is `admin`.
pub(crate) async fn shop() -> Stage {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let (browser, _) = scene::cluster(&luci, &fake).await;
    Stage { luci, fake, browser }
}

/// A token of the account, with this role at most.
pub(crate) async fn token(luci: &TestApp, account: &str, role: Role) -> String {
    let (secret, user) = (backend::tokens::random(), luci.app.account(account).await.expect("account").id);
    let new = NewApiToken { token_hash: &backend::tokens::hash(&secret), user, name: &secret, role, cluster: None };
    assert!(luci.app.repo.add_api_token(new).await.expect("token"));
    secret
}

pub(crate) fn body(answer: &Answer) -> Value {
    serde_json::from_str(&answer.body).unwrap_or_else(|_| panic!("{}: {}", answer.status, answer.body))
}

/// Sends a change that is based on the active version.
pub(crate) async fn change(stage: &mut Stage, method: &str, path: &str, mut sent: Value) -> Answer {
    sent["base"] = load_view(&stage.conf("node1")).expect("conf").version.0.into();
    let token = token(&stage.luci, "admin", Role::Administrator).await;
    stage.browser.json(method, &format!("{API}{path}"), &token, &[], &sent).await
}

fn service(stage: &Stage, name: &str) -> Option<Service> {
    load_view(&stage.conf("node1")).expect("conf").service(&ServiceName::parse(name)).cloned()
}

#[tokio::test]
async fn events_outages_and_availability_follow_a_rename() {
    let mut stage = shop().await;
    stage.browser.wait_for("/clusters/alpha/availability", "availability-service:web").await;
    stage.fake.change(|world| world.failover("web"));
    let availability = format!("{API}/availability");
    stage.browser.wait_for(&availability, "\"kind\":\"unplanned\"").await;
    let events = async |stage: &mut Stage, name: &str| {
        let found = body(&stage.browser.get(&format!("{API}/events?about=service:service:{name}")).await);
        found.as_array().expect("events").iter().map(|event| event["id"].clone()).collect::<Vec<_>>()
    };
    let before = events(&mut stage, "web").await;
    assert!(!before.is_empty());

    let form = format!("{WEB}/rename");
    let taken = stage.browser.submit(&form, &form, &[("name", "db")]).await;
    assert!(
        taken.status == StatusCode::UNPROCESSABLE_ENTITY && taken.text().contains("already exists"),
        "{}",
        taken.text()
    );
    let done = stage.done(&form, &form, &[("name", " www ")]).await;
    assert!(done.location.is_some_and(|to| to.ends_with("www")));
    assert_eq!(service(&stage, "www").expect("www").instance().as_str(), "service:web");

    stage.browser.wait_for(&format!("{API}/events?about=service:service:www"), &format!("\"id\":{}", before[0])).await;
    assert_eq!((events(&mut stage, "www").await, events(&mut stage, "web").await), (before, Vec::new()));
    let cluster = stage.luci.app.cluster("alpha").await.expect("alpha");
    let incidents = stage.luci.app.recent_incidents(&cluster).await.expect("incidents");
    let outages: Vec<&str> = incidents.iter().flat_map(|one| &one.outages).map(|one| one.service.as_str()).collect();
    assert_eq!(outages, ["service:www"]);
    let told = body(&stage.browser.get(&availability).await);
    assert!(told["services"]["service:www"]["unplanned_ms"].as_i64() > Some(0), "{told}");
    assert!(!told.to_string().contains("service:web"), "{told}");
}

#[tokio::test]
async fn copy_needs_its_own_address_and_disk_and_stays_disabled() {
    let mut stage = shop().await;
    let (form, original) = (format!("{WEB}/copy"), service(&stage, "web"));
    let page = stage.browser.get(&form).await.body;
    assert!(page.contains("name=\"resource-0-device\"") && page.contains("name=\"resource-1-address\""), "{page}");
    let mut fields =
        vec![("name", "test"), ("resource-0-device", "/dev/vg0/test"), ("resource-0-mountpoint", "/srv/test")];
    let refused = stage.browser.submit(&form, &form, &fields).await;
    assert!(refused.text().contains("ip 10.0.0.10 is already used by web"), "{}", refused.text());
    assert!(refused.body.contains("value=\"/dev/vg0/test\""), "the form keeps what was entered");
    assert!(page.contains("name=\"resource-0.0-file\""), "{page}");
    fields.extend([("resource-1-address", "10.0.0.11"), ("resource-0.0-file", "/etc/init.d/test")]);
    stage.done(&form, &form, &fields).await;

    let copy = service(&stage, "test").expect("the copy");
    let names: Vec<&str> = start_order::start_order(&copy).iter().map(|resource| resource.name.as_str()).collect();
    assert_eq!(names, ["fs:data-test", "script:httpd-test", "ip:10.0.0.11"]);
    assert_eq!(
        (copy.autostart, copy.domain.is_some(), copy.tree[0].attributes["fstype"].as_str()),
        (false, true, "ext4")
    );
    assert_eq!(copy.tree[0].children[0].isolation.independent_subtree, 1);
    assert_eq!(service(&stage, "web"), original);

    assert_eq!(stage.browser.get("/clusters/alpha/services/service:db2/delete").await.status, StatusCode::NOT_FOUND);
    let wrong = json!({ "name": "db2", "resources": { "5": { "file": "/x" } } });
    assert_eq!(change(&mut stage, "POST", "/services/db/copy", wrong).await.status, StatusCode::NOT_FOUND);
    let right = json!({ "name": "db2", "resources": { "0": { "file": "/etc/init.d/other" } } });
    assert_eq!(change(&mut stage, "POST", "/services/db/copy", right).await.status, StatusCode::CREATED);
    assert_eq!(service(&stage, "db2").expect("db2").tree[0].attributes["file"], "/etc/init.d/other");
}

#[tokio::test]
async fn tags_filter_the_list_and_select_services_for_an_action() {
    let mut stage = shop().await;
    let (list, form) = ("/clusters/alpha/services", format!("{WEB}/tags"));
    let refused = stage.browser.submit(&form, &form, &[("tags", "a/b")]).await;
    assert!(refused.text().contains("invalid tag a/b"), "{}", refused.text());
    stage.done(&form, &form, &[("tags", "Shop, old")]).await;
    let several = [("service", "service:web"), ("service", "service:db"), ("add", "prod"), ("remove", "OLD")];
    stage.done(&form, "/clusters/alpha/services-tags", &several).await;
    let tags = |name: &str| tags::write(&service(&stage, name).expect("service").tags);
    assert_eq!([tags("web"), tags("db")], ["prod,shop", "prod"]);

    let page = stage.browser.get(&format!("{list}?tag=Shop")).await.body;
    assert!(page.contains("service-service:web") && !page.contains("service-service:db"), "{page}");
    let listed = body(&stage.browser.get(&format!("{API}/services?tag=shop")).await);
    assert_eq!((&listed[0]["tags"], &listed[1]), (&json!(["prod", "shop"]), &Value::Null));

    let (action, sent) = ("/clusters/alpha/services-request", stage.fake.change(|world| world.requests.len()));
    let relocate = [("verb", "relocate"), ("tag", "prod"), ("node", "node2"), ("preview", "on")];
    let asked = stage.browser.submit(list, action, &relocate).await;
    assert!(asked.body.contains("clusvcadm -r web -m node2\nclusvcadm -r db -m node2"), "{}", asked.body);
    assert!(asked.body.contains("value=\"service:db\"") && asked.hidden("tag").is_none(), "{}", asked.body);
    assert_eq!(stage.fake.change(|world| world.requests.len()), sent, "nothing moves before the confirmation");

    let token = token(&stage.luci, "admin", Role::Operator).await;
    let both = json!({ "tag": "shop", "services": ["db", "web"] });
    let results = body(&stage.browser.json("POST", &format!("{API}/service-actions/enable"), &token, &[], &both).await);
    let lines: Vec<&Value> =
        results.as_array().expect("results").iter().map(|one| &one["request"]["command_line"]).collect();
    assert_eq!(lines, ["clusvcadm -e db -F", "clusvcadm -e web -F"], "{results}");
    assert_eq!(stage.fake.change(|world| world.requests.len()), sent + 2);
}

#[tokio::test]
async fn confirmations_drafts_and_differences_show_their_commands() {
    let mut stage = shop().await;
    for (page, command) in [
        ("/services/service:db/delete", "ccs --rmservice db"),
        ("/nodes/node2/standby", "clusvcadm --standby node2"),
        ("/nodes/node2/leave", "ccs -h node2 --stop"),
        ("/nodes/node2/fence", "fence_node node2"),
        ("/services/service:web/resources/0.0/remove", "ccs --rmsubservice web fs:script"),
        ("/destroy", "ccs -h node1 --destroycluster alpha"),
    ] {
        let shown = stage.browser.get(&format!("/clusters/alpha{page}")).await;
        assert!(shown.body.contains(&format!("data-test=\"command\">{command}</pre>")), "{page}: {}", shown.text());
    }
    let (tags, rename) = (format!("{WEB}/tags"), format!("{WEB}/rename"));
    stage.done(&tags, &tags, &[("tags", "shop"), ("save", "draft")]).await;
    stage.done(&rename, &rename, &[("name", "www")]).await;
    let commands = ["ccs --defer --renameservice web www", "ccs --defer --setservice www tags=shop", "ccs --activate"];
    let draft = stage.browser.get("/clusters/alpha/draft").await;
    assert!(draft.body.contains(&commands.join("\n")), "{}", draft.text());
    stage.apply().await;
    assert_eq!(body(&stage.browser.get(&format!("{API}/config/diff?from=2&to=3")).await)["commands"], json!(commands));
}
