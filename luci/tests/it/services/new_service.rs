//! The page on which a service group is built, and what the forms of resources learn from the nodes.

use axum::http::StatusCode;
use model::status::Failure;

use crate::fake::{Fake, StatusEdit, now};
use crate::support::console::Answer;
use crate::support::stage::{Stage, stage};

const PAGE: &str = "/clusters/alpha/add-service";
const SHARED: &str = "/clusters/alpha/add-resource";
const IP: &str = "row=r1&r1-kind=ip&r1-a-address=10.0.0.5";
const SCRIPT: &str = "row=r2&r2-kind=script&r2-a-name=run&r2-a-file=/etc/init.d/run";
const DISK: &str = "row=r3&r3-kind=fs&r3-a-name=data&r3-a-device=/dev/sdb&r3-a-mountpoint=/srv";

async fn cluster() -> Stage {
    stage(Fake::new(), &["node1", "node2"]).await
}

/// Sends fields that are written as in an address.
async fn send(stage: &mut Stage, to: &str, parts: &[&str]) -> Answer {
    let fields = Vec::from_iter(parts.iter().flat_map(|part| part.split('&')).filter_map(|it| it.split_once('=')));
    stage.browser.submit(PAGE, to, &fields).await
}

#[track_caller]
fn assert_saved(answer: &Answer) {
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text());
}

/// The rows with their depths: `r1:0 r2:1`.
fn outline(page: &Answer) -> String {
    let rows = page.body.split("<li id=\"").skip(1).filter_map(|row| row.split_once("\" data-depth=\""));
    Vec::from_iter(rows.map(|(id, rest)| format!("{id}:{}", &rest[..1]))).join(" ")
}

#[tokio::test]
async fn steps_show_the_start_order_and_save_nothing() {
    let mut stage = cluster().await;
    let before = stage.conf("node1");
    for (step, rows) in [
        ("step=check", "r3:0 r1:0 r2:0"),
        ("step=add:ip", "r3:0 r1:0 r4:0 r2:0"),
        ("step=nest:r3:r1", "r1:0 r3:1 r2:0"),
        ("step=nest:r3:&r3-parent=r1", "r3:0 r1:0 r2:0"),
        ("step=remove:r2&r2-parent=r1&r3-parent=r2", "r1:0 r3:1"),
        ("step=up:r3&r2-parent=r1&r3-parent=r1", "r1:0 r3:1 r2:1"),
        // These are refused, and keep the form.
        ("step=nest:r1:r2&r2-parent=r1", "r1:0 r2:1 r3:0"),
        ("step=remove:r9", "r1:0 r2:0 r3:0"),
    ] {
        assert_eq!(outline(&send(&mut stage, PAGE, &["name=web", IP, SCRIPT, DISK, step]).await), rows, "{step}");
    }
    for damage in ["r1-parent=r1", "r1-parent=r2&r2-parent=r1", "row=r1"] {
        let answer = send(&mut stage, PAGE, &["name=web", IP, SCRIPT, damage]).await;
        assert_eq!(answer.status, StatusCode::CONFLICT, "{damage}");
    }
    assert_eq!(stage.conf("node1"), before);
}

#[tokio::test]
async fn domain_resources_and_service_are_one_version_or_nothing() {
    let mut stage = cluster().await;
    let version = |text: &str| model::conf::load(text).conf.unwrap().version.0;
    let before = stage.conf("node1");
    let service = "name=web&domain=<new>&domain-name=west&ordered=on&node=node2&priority-node2=7";
    let refused = send(&mut stage, PAGE, &[service, "row=r1&r1-kind=ip&row=r2&r2-kind=script&r2-a-name=kept"]).await;
    for part in ["id=\"wrong-r1-a-address\"", "id=\"wrong-r2-a-file\"", "\"kept\"", "\"west\"", "value=\"7\""] {
        assert!(refused.body.contains(part), "{part}: {}", refused.text());
    }
    assert_eq!(stage.conf("node1"), before);

    let child = "r2-parent=r1&r2-share=on&r2-a-__independent_subtree=1";
    assert_saved(&send(&mut stage, PAGE, &[service, IP, SCRIPT, child]).await);
    let conf = stage.conf("node1");
    assert_eq!(version(&conf), version(&before) + 1);
    let element = conf.split_once("<service ").unwrap().1;
    for part in ["domain=\"west\"", "guard_starts=\"1\"", "ref=\"run\"", "__independent_subtree", "</ip>"] {
        assert!(element.contains(part), "{part}: {conf}");
    }
    let again = send(&mut stage, PAGE, &["name=shop", SCRIPT]).await;
    assert!(again.body.contains("id=\"wrong-r2-a-name\""), "{}", again.text());
    let again = send(&mut stage, PAGE, &["name=shop", service]).await;
    assert!(again.body.contains("error-domain-name"), "{}", again.text());
}

#[tokio::test]
async fn service_without_fencing_is_refused_with_a_disk_and_reviewed_with_a_job() {
    const JOB: &str = "row=r2&r2-kind=script&r2-a-name=run&r2-a-file=/etc/init.d/cron";
    let mut stage = cluster().await;
    let before = stage.conf("node1");
    let refused = send(&mut stage, PAGE, &["name=web&skips_fencing=on", IP, DISK]).await;
    assert!(refused.text().contains("fs:data has shared or replicated data"), "{}", refused.text());
    assert_eq!(stage.conf("node1"), before);

    assert_saved(&send(&mut stage, PAGE, &["name=web&skips_fencing=on", IP]).await);
    let saved = stage.conf("node1");
    assert!(saved.contains("require_fencing=\"0\""), "{saved}");

    let address = "row=r1&r1-kind=ip&r1-a-address=10.0.0.6";
    assert_saved(&send(&mut stage, PAGE, &["name=jobs&skips_fencing=on", address, JOB]).await);
    assert_eq!(stage.conf("node1"), saved);
    let review = stage.browser.get("/clusters/alpha/draft").await.text();
    assert!(review.contains("the jobs of script:run may run twice, once on each of two nodes"), "{review}");
}

#[tokio::test]
async fn shared_resources_are_offered_while_usable_and_former_fields_still_nest_them() {
    let mut stage = cluster().await;
    for resource in ["kind=ip&a-address=10.0.0.5", "kind=script&a-name=run&a-file=/etc/init.d/run"] {
        assert_saved(&send(&mut stage, SHARED, &[resource]).await);
    }
    assert!(stage.browser.get(PAGE).await.body.contains("use:ip:10.0.0.5"));
    assert_saved(&send(&mut stage, PAGE, &["name=web&shared=ip:10.0.0.5&shared=script:run&shared=&nested=on"]).await);
    assert!(stage.conf("node1").contains("</ip>"));
    let page = stage.browser.get(PAGE).await.body;
    assert!(!page.contains("use:ip:10.0.0.5") && page.contains("use:script:run"));
}

#[tokio::test]
async fn script_that_no_node_has_is_named_by_every_form_before_it_is_saved() {
    let mut stage = cluster().await;
    stage.add_service("app").await;
    let forms = [
        (SHARED, "", "kind=script&a-name=one"),
        ("/clusters/alpha/resources/script/one", "", ""),
        ("/clusters/alpha/services/service:app/add-resource", "", "kind=script&a-name=two"),
        ("/clusters/alpha/services/service:app/resources/0", "", ""),
        (PAGE, "r1-", "name=web&row=r1&r1-kind=script&r1-a-name=three"),
    ];
    for (number, (to, row, rest)) in forms.into_iter().enumerate() {
        let path = format!("/etc/init.d/nosuch{number}");
        let file = format!("{row}a-file={path}");
        let refused = send(&mut stage, to, &[rest, &file, &format!("{row}absent=/etc/init.d/other")]).await;
        assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY, "{to}");
        assert!(refused.text().contains(&format!("{path} is not installed on node1, node2")), "{}", refused.text());
        assert!(refused.body.contains(&format!("name=\"{row}absent\"")), "{to}");
        assert_saved(&send(&mut stage, to, &[rest, &file, &format!("{row}absent={path}")]).await);
    }
}

#[tokio::test]
async fn fields_propose_what_the_nodes_have() {
    let mut stage = cluster().await;
    stage.fake.change(|world| {
        world.servers.insert("node2".into(), |facts| {
            facts.program = None;
            if let Some(inventory) = &mut facts.inventory {
                inventory.scripts.truncate(1);
            }
        });
    });
    let built = send(&mut stage, PAGE, &[IP, SCRIPT, "step=check"]).await;
    for text in ["Networks of the nodes: 10.0.0.0/24", "/etc/init.d/run is not installed on node2", "Found on 1 of 2"] {
        assert!(built.text().contains(text), "{text}: {}", built.text());
    }
    for page in [built, stage.browser.get(&format!("{SHARED}?kind=script")).await] {
        assert!(page.body.contains("apache2\"></option>") && page.body.contains("nginx\">only on node1<"));
    }
}

#[tokio::test]
async fn typed_password_is_never_sent_back_and_markup_stays_text() {
    let mut stage = cluster().await;
    let row = "row=r1&r1-kind=ASEHAagent&r1-a-name=<blink>&r1-a-db_passwd=sesame&r1-keep-db_passwd=1";
    let page = send(&mut stage, PAGE, &[row, "step=add:ip"]).await;
    assert!(!page.body.contains("sesame") && !page.body.contains("<blink>"));
    assert!(page.text().contains("Enter the passwords again"), "{}", page.text());
}

#[tokio::test]
async fn failure_names_its_node_before_its_cause() {
    let mut stage = cluster().await;
    stage.add_service("web").await;
    let (node, resource) = ("node2".into(), "script:web".into());
    let output = "Cause: /etc/init.d/httpd is not installed on this node".into();
    let failure = Failure { at: now(), node, resource, operation: "start".into(), code: Some(5), output };
    let edit = StatusEdit(Box::new(move |status| status.services[0].failure = Some(failure.clone())));
    stage.fake.change(|world| world.edits.push(edit));
    let page = stage.browser.wait_for("/clusters/alpha/services/service:web", "/etc/init.d/httpd").await.text();
    assert!(page.contains("on node2: /etc/init.d/httpd") && !page.contains("on this node on"), "{page}");
}

#[tokio::test]
async fn settings_keep_the_priority_of_an_exclusive_service() {
    let mut stage = cluster().await;
    assert_saved(&send(&mut stage, PAGE, &["name=web&exclusive=on"]).await);
    let text = stage.conf("node1").replace("exclusive=\"1\"", "exclusive=\"2\"");
    let editor = "/clusters/alpha/configure/text";
    stage.done(editor, editor, &[("text", text.as_str()), ("message", "priority")]).await;
    let edit = "/clusters/alpha/services/service:web/edit";
    assert_saved(&send(&mut stage, edit, &["exclusive=on&recovery=disable"]).await);
    let conf = stage.conf("node1");
    assert!(conf.contains("exclusive=\"2\"") && conf.contains("recovery=\"disable\""), "{conf}");
}

#[tokio::test]
async fn domain_keeps_the_priorities_that_its_form_cannot_show() {
    let mut stage = cluster().await;
    let (east, members) = ("/clusters/alpha/failover-domains/east", "name=east&node=node1&node=node2");
    let add = "/clusters/alpha/add-failover-domain";
    assert_saved(&send(&mut stage, add, &[members, "ordered=on&priority-node1=7"]).await);
    for rest in ["ordered=on&nofailback=on&priority-node1=7&priority-node2=0", "priority-node1=1&priority-node2=1"] {
        assert_saved(&send(&mut stage, east, &[members, rest]).await);
        let conf = stage.conf("node1");
        assert!(conf.contains(" priority=\"7\"") && conf.matches(" priority=").count() == 1, "{conf}");
    }
}
