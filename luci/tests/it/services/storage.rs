//! The Storage page and its API. Problems with a plan are shown with their remedies. A valid plan becomes a task that
//! runs on each node and then updates the configuration.

use axum::http::StatusCode;
use backend::repo::accounts::access::NewApiToken;
use backend::repo::accounts::users::Role;
use backend::tokens;
use management::setup::storage::Step;
use serde_json::json;

use crate::health::checks::cluster;
use crate::overview::live::follow;
use crate::support::stage::Stage;

const PAGE: &str = "/clusters/alpha/storage";

fn volume<'a>(disk: &'a str, mountpoint: &'a str) -> [(&'a str, &'a str); 7] {
    [
        ("plan", "create-volume"),
        ("disk", disk),
        ("group", "web"),
        ("volume", "data"),
        ("file-system", "xfs"),
        ("mountpoint", mountpoint),
        ("service", "service:web"),
    ]
}

#[tokio::test]
async fn volume_is_created_on_one_node_and_added_to_its_service() {
    let mut stage = cluster().await;
    stage.add_service("web").await;
    let refused = stage.browser.submit(PAGE, PAGE, &volume("0x6001405a1", "/srv/web")).await;
    let text = refused.text();
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(text.contains("The disk 0x6001405a1 is in use on node1: /srv/mail"), "{text}");
    assert!(text.contains("To erase the disk, confirm by entering its ID: 0x6001405a1"), "{text}");
    assert!(stage.fake.change(|world| world.storage_steps.is_empty()));

    for language in ["zh-CN", "zh-TW", ""] {
        stage.done("/account", "/account/preferences", &[("language", language)]).await;
        let refused = stage.browser.submit(PAGE, PAGE, &volume("0x6001405a1", "srv")).await.body;
        let page = refused.split_once("data-test=\"refused\"").expect("findings").1;
        assert!(!page.contains("lang=\"en\"") && !page.contains("data-missing"), "{language}: {page}");
    }

    let task = stage.done(PAGE, PAGE, &volume("0x6001405b2", "/srv/web")).await.location.unwrap();
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
    let steps = stage.fake.change(|world| std::mem::take(&mut world.storage_steps));
    let creates = |(_, step): &&(String, Step)| matches!(step, Step::CreateVolume { erase: false, .. });
    assert_eq!((steps.len(), steps.iter().filter(creates).count()), (5, 1), "{steps:?}");
    let conf = stage.conf("node2");
    assert!(conf.contains("vg_name=\"web\"") && conf.contains("device=\"/dev/web/data\""), "{conf}");
}

#[tokio::test]
async fn plan_with_a_warning_begins_only_when_it_is_accepted() {
    let mut stage = cluster().await;
    stage.add_service("web").await;
    let mut fields = volume("0x6001405b2", "/var/www/html").to_vec();
    let warned = stage.browser.submit(PAGE, PAGE, &fields).await;
    assert!(warned.text().contains("hides the files in /var/www/html on node2"), "{}", warned.text());
    assert!(stage.fake.change(|world| world.storage_steps.is_empty()));
    for (name, value) in &fields {
        assert!(warned.body.contains(&format!("<input type=\"hidden\" name=\"{name}\" value=\"{value}\">")), "{name}");
    }

    fields.push(("accept", "on"));
    let in_use = [&volume("0x6001405a1", "/var/www/html")[..], &[("accept", "on")]].concat();
    let refused = stage.browser.submit(PAGE, PAGE, &in_use).await;
    assert!(refused.status == StatusCode::UNPROCESSABLE_ENTITY && !refused.body.contains("accept-warnings"));
    let task = stage.done(PAGE, PAGE, &fields).await.location.unwrap();
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
}

#[tokio::test]
async fn chap_user_without_password_is_refused_at_once() {
    let mut stage = cluster().await;
    let fields =
        [("plan", "log-in"), ("portal", "192.0.2.1"), ("target", "iqn.2026-01.com.example:disk"), ("user", "lab")];
    let refused = stage.browser.submit(PAGE, PAGE, &fields).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(refused.text().contains("The password of the CHAP user lab is missing"), "{}", refused.text());
    assert!(refused.body.contains("value=\"lab\"") && refused.body.contains("iqn.2026-01.com.example:disk"));
    assert!(stage.fake.change(|world| world.storage_steps.is_empty()));
}

#[tokio::test]
async fn page_does_not_wait_for_a_node_that_hangs() {
    let mut stage = cluster().await;
    let hang =
        |stage: &Stage, hung| stage.fake.change(|world| world.nodes.get_mut("node2").expect("node2").hung = hung);
    hang(&stage, true);
    // A page that waited for node2 would show its timeout.
    let page = stage.browser.wait_for(PAGE, "iqn.1993-08.org.debian:01:node1").await;
    let text = page.text();
    assert!(text.contains("Waiting for node2."), "{text}");
    assert!(!text.contains("No volumes"), "{text}");
    let (_, mut pushed) = follow(&mut stage, &page.body).await;
    hang(&stage, false);
    pushed.until("node2: sdc").await;
}

#[tokio::test]
async fn password_of_a_target_goes_to_the_nodes_and_not_to_the_database() {
    let mut stage = cluster().await;
    let token = tokens::random();
    let user = stage.luci.app.account("anna").await.expect("account").id;
    let new =
        NewApiToken { token_hash: &tokens::hash(&token), user, name: "test", role: Role::Administrator, cluster: None };
    assert!(stage.luci.app.repo.add_api_token(new).await.expect("token"));
    let plan = json!({ "plan": "log-in", "portal": "192.0.2.1", "target": "iqn.2026-01.com.example:disk", "user": "lab",
        "password": "canary-5sLm" });
    let answer = stage.browser.json("POST", "/api/v1/clusters/alpha/storage", &token, &[], &plan).await;
    assert_eq!(answer.status, 202, "{}", answer.body);
    let begun: serde_json::Value = serde_json::from_str(&answer.body).expect("JSON");
    let task = format!("/tasks/{}", begun["task"].as_str().expect("its ID"));
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
    assert_eq!(stage.fake.change(|world| world.storage_steps.len()), 2);
    let tasks = stage.luci.app.repo.recent_tasks(9).await.unwrap();
    assert!(tasks.iter().all(|task| !task.input.contains("canary-5sLm")), "{tasks:?}");
    let wrong = json!({ "plan": "grow-volume", "group": "mail", "volume": "data", "add_mb": 1_000_000 });
    let answer = stage.browser.json("POST", "/api/v1/clusters/alpha/storage", &token, &[], &wrong).await;
    assert!(answer.status == 422 && answer.body.contains("The volume group mail has 20 GB free"), "{}", answer.body);

    stage.add_service("web").await;
    let mut hiding = json!({ "plan": "create-volume", "disk": "0x6001405b2", "group": "web", "volume": "data",
        "file_system": "ext4", "mountpoint": "/var/www/html", "service": "service:web" });
    let answer = stage.browser.json("POST", "/api/v1/clusters/alpha/storage", &token, &[], &hiding).await;
    assert!(answer.status == 422 && answer.body.contains("hides the files in /var/www/html"), "{}", answer.body);
    hiding["accept"] = true.into();
    let answer = stage.browser.json("POST", "/api/v1/clusters/alpha/storage", &token, &[], &hiding).await;
    assert!(answer.status == 202 && answer.body.contains("hidden-files"), "{}", answer.body);
}

#[tokio::test]
async fn split_brain_is_explained_and_resolved_after_confirmation() {
    let mut stage = cluster().await;
    stage.browser.wait_for(PAGE, "12 MB of data has changed on this node").await;
    let fields =
        |confirm| [("plan", "resolve-split-brain"), ("resource", "db"), ("discard", "node2"), ("confirm", confirm)];
    let refused = stage.browser.submit(PAGE, PAGE, &fields("yes")).await.text();
    assert!(refused.contains("All changes to db on node2 since the split will be lost"), "{refused}");
    assert!(stage.fake.change(|world| world.storage_steps.is_empty()));
    let task = stage.done(PAGE, PAGE, &fields("node2")).await.location.unwrap();
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
    let first = stage.fake.change(|world| world.storage_steps[0].clone());
    assert_eq!(first, ("node2".into(), Step::ConnectDrbd { resource: "db".into(), discard: true }));
    stage.browser.wait_for(PAGE, "Both nodes have the same data.").await;
}

#[tokio::test]
async fn sbd_is_set_up_on_an_unused_disk_and_its_state_is_shown() {
    let mut stage = cluster().await;
    let form = format!("{PAGE}?sbd=true");
    stage.browser.wait_for(&form, "value=\"0x6001405b2\"").await;
    let fields = |disk| vec![("plan", "set-up-sbd"), ("disk", disk), ("timeout", "20")];
    let refused = stage.browser.submit(&form, PAGE, &fields("0x6001405a1")).await.text();
    assert!(refused.contains("The disk 0x6001405a1 is in use on node1"), "{refused}");
    let warned = stage.browser.submit(&form, PAGE, &fields("0x6001405b2")).await.text();
    assert!(warned.contains("Every node resets if the only SBD disk fails for 20 s"), "{warned}");
    assert!(stage.fake.change(|world| world.storage_steps.is_empty()));
    let accepted = [fields("0x6001405b2"), vec![("accept", "on")]].concat();
    let task = stage.done(&form, PAGE, &accepted).await.location.unwrap();
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
    let conf = model::conf::load_view(&stage.conf("node1")).unwrap();
    for node in &conf.nodes {
        let used = model::agents::sbd::SbdUse::of(&node.methods[1].devices[0]).unwrap();
        assert_eq!((used.disks, used.slot), (vec!["/dev/disk/by-id/wwn-0x6001405b2"], node.name.as_str()));
    }
    stage.browser.wait_for(PAGE, "Fencing takes 40 s.").await;
    let page = stage.browser.get(PAGE).await;
    assert!(!page.body.contains("sbd-problem") && !page.body.contains("use-disk"), "{}", page.text());
    let guide = stage.browser.wait_for("/clusters/alpha/set-up", "choice-watchdog\" data-in-use=\"true\"").await;
    assert!(!guide.text().contains("Set up watchdog") && !guide.text().contains("Set up SBD"), "{}", guide.text());
    stage.fake.change(|world| drop(world.storage_steps.pop()));
    stage.browser.wait_for(PAGE, "sbd is not running on node2").await;
}
