//! The classic web service: a restricted failover domain with priorities and without failback, an address and a script
//! as shared resources, and their service group. With a form for each, it took 13 page loads and 26 clicks.

use thirtyfour::prelude::*;

use super::{DOWN, ENTER, TAB, User};
use crate::browser::pages::assert_complete;

const END: char = '\u{e010}';

impl User {
    async fn has_focus(&self, selector: &str) {
        self.holds(&format!("document.activeElement.matches('{selector}')")).await;
    }

    /// Waits for the answers to all steps.
    async fn settles(&self) {
        self.holds("!document.querySelector('[aria-busy]')").await;
    }

    async fn pages_loaded(&self) -> u64 {
        self.window.ask("history.length").await.as_u64().expect("a number")
    }

    async fn ends_with_the_web_service(self) {
        self.sees("@resource-script-apache", "shared").await;
        let text = self.fake.change(|world| world.nodes["node1"].conf.clone()).expect("conf");
        let conf = model::conf::load(&text).conf.expect("valid");
        let domain = conf.domain(&"apache".into()).expect("the domain");
        assert!(domain.ordered && domain.restricted && domain.nofailback, "{text}");
        assert!(domain.nodes.contains(&("node2".into(), 1)) && domain.nodes.contains(&("node1".into(), 2)), "{text}");
        for part in ["domain=\"apache\"", "<ip ref=\"10.0.0.100\"", "<script ref=\"apache\"", "\"/etc/init.d/apache2\""]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
        self.window.driver.quit().await.expect("the window closes");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_service_takes_two_page_loads_and_eleven_clicks() {
    let mut user = User::log_in().await;
    user.begin(11).await;
    let before = user.pages_loaded().await;
    user.click(&["@matrix @new-service"]).await;
    for marker in ["submit-service", "template-apache"] {
        let bottom = format!("document.querySelector('[data-test={marker}]').getBoundingClientRect().bottom");
        user.holds(&format!("{bottom} < 720")).await;
    }
    user.fill("#name", "apache").await;
    user.count_click("the list of domains");
    user.click(&["#domain [data-new]", "#restricted", "#nofailback"]).await;
    let (from, to) = (user.find("@drag-node2").await, user.find("@drag-node1").await);
    user.count_click("dragging");
    user.window.driver.action_chain().drag_and_drop_element(&from, &to).perform().await.expect("drag");
    user.click(&["@add-ip"]).await;
    user.fill("#r1-a-address", "10.0.0.100").await;
    user.click(&["#r1-share", "@add-script"]).await;
    user.fill("#r2-a-file", "/etc/init.d/apache2").await;
    user.click(&["#r2-share"]).await;
    user.sees("#r2 @found", "3 of 3").await;
    user.settles().await;
    assert_complete(&user.window, "everyday-service-group").await;
    user.click(&["@submit-service"]).await;
    user.sees("@flash", "apache created").await;
    assert_eq!((user.pages_loaded().await - before, user.clicks_left), (2, 0));
    user.ends_with_the_web_service().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_service_is_built_with_the_keyboard_alone() {
    let mut user = User::log_in().await;
    user.begin(0).await;
    user.tab_to("@matrix @new-service").await;
    user.press(ENTER).await;
    user.has_focus("#name").await;
    // Enter in a field saves nothing.
    user.press(format!("apache{ENTER}{TAB}{END}")).await;
    user.tab_to("#restricted").await;
    user.press(format!(" {TAB} ")).await;
    user.tab_to("@drag-node1").await;
    user.press(DOWN).await;
    for (button, field, text) in
        [("@add-script", "#r1-a-file", "/etc/init.d/apache2"), ("@add-ip", "#r2-a-address", "10.0.0.100")]
    {
        user.tab_to(button).await;
        user.press(ENTER).await;
        user.has_focus(field).await;
        user.press(text).await;
    }
    // The address starts first, so it stands first.
    let back = user.window.driver.action_chain().key_down(Key::Shift).send_keys(format!("{TAB}{TAB}"));
    back.key_up(Key::Shift).perform().await.expect("keys");
    user.has_focus("#outline > :first-child #r2-share").await;
    user.press(' ').await;
    user.tab_to("#r1-share").await;
    user.press(' ').await;
    user.tab_to("@submit-service").await;
    user.press(ENTER).await;
    user.ends_with_the_web_service().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_service_is_built_without_script() {
    let user = User::log_in().await;
    user.window.allow_script(false).await;
    user.window.visit(&format!("{}/clusters/alpha/add-service", user.base)).await;
    let find = async |css: &str| user.window.driver.find(By::Css(css)).await.expect(css);
    for css in ["#domain [data-new]", "#restricted", "#nofailback"] {
        find(css).await.click().await.expect(css);
    }
    for (css, text) in [("#name", "apache"), ("#priority-node1", "2"), ("#priority-node2", "1")] {
        find(css).await.clear().await.expect(css);
        find(css).await.send_keys(text).await.expect(css);
    }
    for (kind, row, text) in [("ip", "r1", "10.0.0.100"), ("script", "r2", "/etc/init.d/apache2")] {
        user.window.go(&format!("[data-test=add-{kind}]")).await.expect(kind);
        find("[autofocus]").await.send_keys(text).await.expect(text);
        find(&format!("#{row}-share")).await.click().await.expect(row);
    }
    user.window.allow_script(true).await;
    user.window.go("[data-test=submit-service]").await.expect("saving");
    user.ends_with_the_web_service().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steps_keep_a_password_and_name_a_missing_script_at_once() {
    let mut user = User::log_in().await;
    user.begin(9).await;
    user.click(&["@matrix @new-service"]).await;
    user.fill("#name", "shop").await;
    user.click(&["@more-types"]).await;
    user.has_focus("#q").await;
    user.press(format!("sybase{ENTER}")).await;
    user.has_focus("[data-test=kind-ASEHAagent]").await;
    user.press(ENTER).await;
    user.click(&["#r1 .rare > summary"]).await;
    user.fill("#r1-a-db_passwd", "sesame").await;
    user.click(&["@add-script"]).await;
    user.fill("#r2-a-file", &format!("/etc/init.d/nosuch{TAB}")).await;
    user.sees("#r2 @row-warning", "/etc/init.d/nosuch is not installed on node1, node2, node3").await;
    user.click(&["#r2-absent", "#r2 @menu", "[value='nest:r2:r1']"]).await;
    user.sees("#r1 + [data-depth='1'] .order", "2").await;
    user.holds("document.getElementById('r1-a-db_passwd').value === 'sesame'").await;
    user.sees("#r2-absent:checked", "").await;
    user.click(&["@more-types"]).await;
    user.settles().await;
    assert_complete(&user.window, "everyday-service-group-types").await;
    user.window.driver.quit().await.expect("the window closes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaving_unsaved_resources_needs_a_confirmation() {
    let mut user = User::log_in().await;
    user.begin(2).await;
    user.click(&["@matrix @new-service"]).await;
    user.has_focus("#name").await;
    let leaves = "dispatchEvent(new Event('beforeunload', { cancelable: true }))";
    user.holds(leaves).await;
    user.click(&["@add-ip"]).await;
    user.has_focus("#r1-a-address").await;
    user.holds(&format!("!{leaves}")).await;
    user.window.driver.quit().await.expect("the window closes");
}
