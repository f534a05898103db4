//! A second administrator, a second tab, or a typo.

mod confirmations;
mod edits;
mod every_form;
mod pairing;
mod removals;

use backend::repo::accounts::users::Role;

use crate::fake::Fake;
use crate::support::console::Browser;
use crate::support::scene;
use crate::support::stage::{Stage, stage};

const ALPHA: &str = "/clusters/alpha";
const WEB: &str = "/clusters/alpha/services/service:web";
const DRAFT: &str = "/clusters/alpha/draft";
const EDITOR: &str = "/clusters/alpha/configure/text";

/// A cluster with one object of each type, and the browser of a second administrator.
async fn shop() -> (Stage, Browser) {
    let mut stage = stage(Fake::new(), &["node1", "node2", "node3"]).await;
    scene::write_conf(&mut stage.browser).await;
    stage.browser.wait_for(ALPHA, "data-test=\"service-service:db\"").await;
    let bert = stage.luci.login("bert", Role::Administrator).await;
    (stage, bert)
}

/// Saves a text as the next version, whatever it does to running services.
async fn save(browser: &mut Browser, text: &str) {
    let saved = browser.submit(EDITOR, EDITOR, &[("text", text)]).await;
    if saved.location.as_ref().unwrap_or_else(|| panic!("{}", saved.text())).contains("/draft") {
        let applied = browser.submit(DRAFT, &format!("{DRAFT}/apply"), &[]).await;
        assert!(applied.location.is_some(), "{}", applied.text());
    }
}
