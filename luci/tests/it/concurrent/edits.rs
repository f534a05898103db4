//! Conflicts of forms and drafts, and what a refused form keeps.

use axum::http::StatusCode;
use backend::repo::history::notifications::Target;

use super::{ALPHA, DRAFT, EDITOR, WEB, save, shop};
use crate::fake::{Fake, PASSWORD};
use crate::support::forms::Form;
use crate::support::stage::{Stage, stage};

async fn begin(stage: &mut Stage) {
    stage.done(&format!("{ALPHA}/configure"), &format!("{DRAFT}/begin"), &[]).await;
}

async fn set_tags(browser: &mut crate::support::console::Browser, tags: &str) {
    let page = format!("{WEB}/tags");
    assert!(browser.submit(&page, &page, &[("tags", tags)]).await.location.is_some());
}

#[tokio::test]
async fn conflict_of_a_form_shows_both_values_and_an_answer_covers_no_later_change() {
    let (mut stage, mut bert) = shop().await;
    let form = Form::with(&stage.browser.get(&format!("{WEB}/tags")).await, "tags").set("tags", "anna");
    set_tags(&mut bert, "bert").await;
    // Saving again does not get past the question.
    form.send(&mut stage.browser).await;
    let question = form.send(&mut stage.browser).await;
    for words in ["by bert", "discard theirs: service web: tags none → anna", "mine: service web: tags none → bert"]
    {
        assert!(question.text().contains(words), "{words}: {}", question.text());
    }
    set_tags(&mut bert, "later").await;
    let again = Form::with(&question, "kept-form").set("keep-0", "mine").send(&mut stage.browser).await;
    assert!(again.text().contains("tags none → later") && stage.conf("node1").contains("tags=\"later\""));
    Form::with(&again, "kept-form").set("keep-0", "mine").send(&mut stage.browser).await;
    assert!(stage.conf("node1").contains("tags=\"anna\""));
}

#[tokio::test]
async fn buttons_of_a_preview_are_refused_once_another_tab_has_changed_the_draft() {
    let (mut stage, _) = shop().await;
    begin(&mut stage).await;
    set_tags(&mut stage.browser, "harmless").await;
    let preview = stage.browser.get(DRAFT).await;
    stage.done(&format!("{WEB}/delete"), &format!("{WEB}/delete"), &[]).await;
    for button in ["/apply", "/undo", "/discard"] {
        let refused = Form::to(&preview, button).send(&mut stage.browser).await.text();
        assert!(refused.contains("your draft has changed in another tab") && refused.contains("service web removed"));
    }
    assert!(stage.conf("node1").contains("name=\"web\"") && !stage.conf("node1").contains("harmless"));
}

#[tokio::test]
async fn two_tabs_with_one_draft_keep_both_changes_of_a_domain() {
    let (mut stage, _) = shop().await;
    begin(&mut stage).await;
    set_tags(&mut stage.browser, "first").await;
    let form = Form::with(&stage.browser.get(&format!("{ALPHA}/failover-domains/east")).await, "priority-node2");
    form.clone().set("nofailback", "on").send(&mut stage.browser).await;
    let question = form.set("priority-node2", "9").send(&mut stage.browser).await;
    assert!(question.text().contains("in another tab"), "{}", question.text());
    Form::with(&question, "kept-form").send(&mut stage.browser).await;
    assert!(stage.browser.get(DRAFT).await.text().contains("east: no failback off → on"));
    stage.apply().await;
    assert!(["nofailback=\"1\"", "priority=\"9\"", "first"].iter().all(|it| stage.conf("node1").contains(it)));
}

#[tokio::test]
async fn choices_of_a_draft_keep_what_they_say() {
    let tagged = (r#"><fs ref="data">"#, r#" tags="anna"><ip address="10.0.0.77"/><fs ref="data">"#);
    let policy = (r#"recovery="relocate""#, r#"recovery="disable""#);
    for ((old, new), choice, kept, dropped) in [
        (tagged, "theirs", &["tags=\"bert\"", "10.0.0.77"][..], "anna"),
        (tagged, "mine", &["tags=\"anna\"", "10.0.0.77"], "bert"),
        (policy, "mine", &["disable"], "bert"),
        (policy, "both", &["disable", "bert"], "relocate"),
    ] {
        let (mut stage, mut bert) = shop().await;
        begin(&mut stage).await;
        let text = stage.conf("node1").replace(old, new);
        stage.done(EDITOR, EDITOR, &[("text", &text)]).await;
        set_tags(&mut bert, "bert").await;
        stage.done(DRAFT, &format!("{DRAFT}/move"), &[("subject-0", "service web"), ("keep-0", choice)]).await;
        stage.apply().await;
        let conf = stage.conf("node1");
        assert!(kept.iter().all(|it| conf.contains(it)) && !conf.contains(dropped), "{choice}: {conf}");
    }
}

#[tokio::test]
async fn draft_is_not_updated_past_a_conflict_that_its_preview_has_not_shown() {
    let (mut stage, mut bert) = shop().await;
    begin(&mut stage).await;
    set_tags(&mut stage.browser, "anna").await;
    save(&mut bert, &stage.conf("node1").replace("</rm>", "<service name=\"mail\"/></rm>")).await;
    // A service that was created beside the draft has its pages.
    let mail = stage.browser.get(&format!("{ALPHA}/services/service:mail/tags")).await;
    assert_eq!(mail.status, StatusCode::OK);
    let update = Form::to(&stage.browser.get(DRAFT).await, "/move");
    set_tags(&mut bert, "bert").await;
    let refused = update.send(&mut stage.browser).await;
    assert!(refused.text().contains("was not updated") && refused.body.contains("conflict-service web"));
}

#[tokio::test]
async fn priority_above_100_is_an_error_of_its_field() {
    let (mut stage, _) = shop().await;
    let form = Form::with(&stage.browser.get(&format!("{ALPHA}/failover-domains/east")).await, "priority-node2");
    let refused = form.set("priority-node1", "100").set("priority-node2", "200").send(&mut stage.browser).await;
    assert!(refused.text().contains("the priority of node2 must be between 1 and 100"), "{}", refused.text());
}

#[tokio::test]
async fn refused_device_keeps_its_entries_and_its_new_password() {
    let (mut stage, _) = shop().await;
    let form = Form::with(&stage.browser.get(&format!("{ALPHA}/fence-devices/apc")).await, "a-passwd");
    let typed = form.set("a-login", "fencer").set("a-passwd", "sesame").set("name", "\u{1}");
    let refused = typed.send(&mut stage.browser).await;
    assert!(refused.status == StatusCode::UNPROCESSABLE_ENTITY && !refused.body.contains("sesame"));
    Form::with(&refused, "a-passwd").set("name", "apc").send(&mut stage.browser).await;
    assert!(stage.conf("node1").contains("login=\"fencer\""));
    assert!(stage.fake.change(|world| world.nodes["node2"].secrets.values().any(|value| value == "sesame")));
}

#[tokio::test]
async fn another_row_for_a_node_keeps_the_passwords() {
    let Stage { fake, mut browser, luci: _luci } = stage(Fake::new(), &["node1"]).await;
    let port = fake.node("solo").await.address.port().to_string();
    let form = Form::to(&browser.get("/create-cluster").await, "/create-cluster").set("name", "beta");
    let form = form.set("node-0-name", "solo").set("node-0-host", "127.0.0.1").set("node-0-port", &port);
    let longer = form.set("node-0-secret", PASSWORD).set("more", "1").send(&mut browser).await;
    assert!(!longer.body.contains(PASSWORD));
    let task = Form::to(&longer, "/create-cluster").send(&mut browser).await.location.expect("a task");
    browser.wait_for(&task, "confirm-pairing").await;
    browser.submit(&task, &format!("{task}/confirm"), &[]).await;
    browser.wait_for(&task, "task-done").await;
}

#[tokio::test]
async fn secret_of_a_channel_is_kept_or_asked_for() {
    let mut stage = stage(Fake::new(), &["node1"]).await;
    let hook = |url| [("kind", "webhook"), ("name", "ops"), ("url", url)];
    let first = [&hook("http://127.0.0.1:9/a")[..], &[("secret", "sesame")]].concat();
    stage.done("/add-notification", "/add-notification", &first).await;
    stage.done("/notifications/1", "/notifications/1", &hook("http://127.0.0.1:9/b")).await;
    let asked = stage.browser.submit("/notifications/1", "/notifications/1", &hook("http://127.0.0.2:9/b")).await;
    assert!(asked.text().contains("enter this secret again"), "{}", asked.text());
    let to = "\"Doe, Jane\" <jane@example.org>, ops@example.org";
    let mail = [("name", "mail"), ("server", "127.0.0.1"), ("port", "9"), ("from", "luci@example.org"), ("to", to)];
    stage.done("/add-notification", "/add-notification", &mail).await;
    for channel in stage.luci.app.repo.channels().await.unwrap() {
        match channel.target {
            Target::Webhook(hook) => assert_eq!((&*hook.url, &*hook.secret), ("http://127.0.0.1:9/b", "sesame")),
            Target::Mail(mail) => assert_eq!(mail.to, ["\"Doe, Jane\" <jane@example.org>", "ops@example.org"]),
        }
    }
}

#[tokio::test]
async fn password_stays_in_the_configuration_while_a_node_cannot_store_it() {
    let (mut stage, _) = shop().await;
    let form = Form::with(&stage.browser.get(&format!("{ALPHA}/fence-devices/apc")).await, "a-passwd");
    stage.fake.change(|world| world.nodes.get_mut("node3").unwrap().ricci_fails = true);
    let next = form.set("a-passwd", "sesame").send(&mut stage.browser).await.location.expect("saved");
    assert!(stage.conf("node1").contains("passwd=\"sesame\""), "{}", stage.conf("node1"));
    assert!(stage.browser.get(&next).await.text().contains("the password is stored in cluster.conf"));
}

#[tokio::test]
async fn button_that_adds_to_a_draft_does_so_after_the_draft_was_discarded() {
    let (mut stage, _) = shop().await;
    for (page, field, value) in
        [("/services/service:web/tags", "tags", "anna"), ("/services/service:db/delete", "x", "")]
    {
        begin(&mut stage).await;
        let shown = stage.browser.get(&format!("{ALPHA}{page}")).await;
        assert!(shown.text().contains("Add to draft") && shown.body.contains("autocomplete=\"off\""), "{page}");
        let form = Form::to(&shown, page.rsplit('/').next().unwrap()).set(field, value);
        stage.done(DRAFT, &format!("{DRAFT}/discard"), &[]).await;
        let before = stage.conf("node1");
        form.press(form.buttons[0].as_ref(), &mut stage.browser).await;
        assert!(
            stage.conf("node1") == before && stage.browser.get(ALPHA).await.body.contains("review-draft"),
            "{page}"
        );
        stage.done(DRAFT, &format!("{DRAFT}/discard"), &[]).await;
    }
}

#[tokio::test]
async fn channel_and_roles_that_somebody_else_has_changed_are_not_overwritten() {
    let (mut stage, mut bert) = shop().await;
    stage.luci.login("otto", backend::repo::accounts::users::Role::Viewer).await;
    let hook = [("kind", "webhook"), ("name", "ops"), ("url", "http://127.0.0.1:9/")];
    stage.done("/add-notification", "/add-notification", &hook).await;
    for (page, field, value) in [("/notifications/1", "name", "night"), ("/users/otto", "everywhere", "operator")] {
        let form = Form::with(&stage.browser.get(page).await, "shown");
        assert!(Form::with(&bert.get(page).await, "shown").set(field, value).send(&mut bert).await.location.is_some());
        let refused = form.send(&mut stage.browser).await;
        assert!(refused.text().contains("somebody else has changed this"), "{}", refused.text());
        let again = Form::with(&refused, "shown");
        assert_eq!(again.get(field), Some(value));
        assert!(again.send(&mut stage.browser).await.location.is_some());
    }
}
