//! Every form that edits cluster.conf is drawn, then somebody else changes every object, and then the form is sent with
//! each of its buttons and with a wrong entry.

use super::{DRAFT, EDITOR, save, shop};
use crate::support::console::{Answer, Browser};
use crate::support::forms::{Form, crawl, forms};

/// The other administrator's changes. Each new text must still be there afterwards.
const CHANGES: [(&str, &str); 12] = [
    (r#"token="3000""#, r#"token="5500""#),
    (r#"login="apc""#, r#"login="bert""#),
    (r#"port="1""#, r#"port="11""#),
    (r#"priority="2""#, r#"priority="77""#),
    (r#"monitor_link="1""#, r#"sleeptime="33""#),
    (r#"fstype="ext4""#, r#"fstype="xfs""#),
    (r#"/etc/init.d/httpd"#, r#"/etc/init.d/apache2"#),
    (r#"/etc/init.d/mysqld"#, r#"/etc/init.d/mariadb"#),
    (r#"recovery="relocate""#, r#"recovery="disable""#),
    (r#"autostart="0""#, r#"autostart="0" tags="bert""#),
    (r#"<fencedevices>"#, r#"<fence_daemon post_fail_delay="44"/><logging debug="on"/><fencedevices>"#),
    (r#"<rm>"#, r#"<rm status_child_max="7">"#),
];

#[derive(Debug, Default)]
struct Counts {
    redrawn: usize,
    conflicts: usize,
    saved: usize,
}

/// Sends a form that came back once more, and answers a question without discarding the other change.
async fn finish(browser: &mut Browser, original: &Form, mut answer: Answer, counts: &mut Counts) {
    let is_same = |form: &Form| form.action == original.action && form.get("section") == original.get("section");
    if let Some(again) = forms(&answer).into_iter().find(|form| is_same(form) && form.get("base").is_some()) {
        counts.redrawn += 1;
        if again.get("base") != original.get("base") {
            // A restore undoes later changes on purpose, once it has shown them.
            let shows_all = ["5500", "apache2", "mariadb", "xfs"].iter().all(|value| answer.body.contains(value));
            return assert!(shows_all && again.texts.is_empty(), "{} has forgotten its version", again.action);
        }
        // The wrong entry is corrected.
        let wrong = again.fields.iter().find(|(_, value)| value == WRONG).map(|(name, _)| name.clone());
        let again = wrong.iter().fold(again, |form, name| form.set(name, &edited(original, name)));
        answer = again.press(again.buttons.iter().flatten().find(|(name, _)| name == "save"), browser).await;
    }
    if answer.body.contains("data-test=\"edit-conflict\"") {
        counts.conflicts += 1;
        let mut question = Form::with(&answer, "kept-form");
        for number in 0..answer.body.matches("name=\"subject-").count() {
            let choice = format!("keep-{number}");
            if question.get(&choice).is_none() {
                question = question.set(&choice, "theirs");
            }
        }
        answer = question.send(browser).await;
    }
    assert!(!answer.status.is_server_error(), "{}: {}", original.action, answer.text());
}

const WRONG: &str = "\u{1}";

fn edited(form: &Form, name: &str) -> String {
    format!("{}1", form.get(name).unwrap_or_default())
}

#[tokio::test]
async fn no_form_undoes_a_change_that_it_has_not_shown() {
    let (mut stage, mut bert) = shop().await;
    let mut all = crawl(&mut stage.browser).await;
    all.retain(|form| form.get("base").is_some());
    let theirs = CHANGES.iter().fold(stage.conf("node1"), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    });
    save(&mut bert, &theirs).await;
    let mut counts = Counts::default();
    for form in &all {
        let name = form.texts.last().cloned().unwrap_or_default();
        let typed = form.clone().set(&name, &edited(form, &name));
        let mut buttons = form.buttons.clone();
        // A page has such a button for each type of resource.
        buttons.dedup_by_key(|button| {
            button
                .clone()
                .filter(|(name, _)| name == "save" || name == "op")
                .or(button.clone().map(|(name, _)| (name, String::new())))
        });
        let mut attempts = Vec::from_iter(buttons.iter().map(|button| (typed.clone(), button.as_ref())));
        attempts.extend((!name.is_empty()).then(|| (form.clone().set(&name, WRONG), None)));
        for (attempt, button) in attempts {
            let before = stage.conf("node1");
            let answer = attempt.press(button, &mut stage.browser).await;
            finish(&mut stage.browser, form, answer, &mut counts).await;
            let editor = stage.browser.get(EDITOR).await;
            let result = Form::with(&editor, "text").get("text").unwrap().to_owned();
            for piece in CHANGES.iter().flat_map(|(_, new)| new.split([' ', '<', '>', '/'])) {
                assert!(result.contains(piece), "{} with {button:?} has lost {piece}: {result}", form.action);
            }
            if editor.body.contains("review-draft") {
                counts.saved += 1;
                stage.done(DRAFT, &format!("{DRAFT}/discard"), &[]).await;
            } else if stage.conf("node1") != before {
                counts.saved += 1;
                save(&mut bert, &theirs).await;
            }
        }
    }
    assert!(
        all.len() >= 30 && counts.redrawn >= 30 && counts.conflicts >= 15 && counts.saved >= 15,
        "{} {counts:?}",
        all.len()
    );
}
