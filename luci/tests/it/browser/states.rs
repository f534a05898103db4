//! Every page of an empty cluster, of a healthy one, and during an outage: it fits a desktop and a phone, and is
//! translated. With `SCREENSHOTS=1`, the pictures go to `target/screenshots/states`.

use std::path::Path;

use axum::http::StatusCode;
use backend::language::Language;
use backend::repo::accounts::users::Role;

use crate::browser::pages::{file_name, furnish, pages};
use crate::fake::{Fake, PASSWORD};
use crate::health::problems;
use crate::overview::sizes;
use crate::sample::sample;
use crate::support::console::TestApp;
use crate::support::scene;
use crate::support::window::{Viewport, Window, save_page};

/// The pages that are also opened in Chinese and dark.
const MAIN: &[&str] = &[
    "/clusters",
    "/clusters/alpha",
    "/clusters/alpha/services",
    "/clusters/alpha/services/service:web",
    "/clusters/alpha/nodes",
    "/clusters/alpha/nodes/node1",
    "/clusters/alpha/events",
    "/clusters/alpha/availability",
];

/// Opens those of the pages that exist in this state.
async fn walk(luci: &TestApp, state: &str, pages: &[String]) {
    let album = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../target/screenshots/states")).join(state);
    let (mut judge, mut present) = (luci.login_again("admin").await, Vec::new());
    for page in pages {
        let answer = judge.get(page).await;
        assert!(!answer.status.is_server_error(), "{state}: {page}: {}", answer.text());
        if answer.status != StatusCode::NOT_FOUND || page.contains("no-such") {
            save_page(&album.join(format!("{}.html", file_name(page))), &answer.body);
            present.push(page.as_str());
        }
    }
    let (base, window) = (scene::serve(luci).await, Window::open().await);
    scene::log_in(&window, &base).await;
    let mut found = Vec::new();
    let main = present.iter().filter(|page| MAIN.contains(page)).map(|page| (*page, Language::Simplified));
    for (page, language) in main.chain(sample(&present).map(|page| (*page, Language::English))) {
        window.accept_language(language.tag()).await;
        window.visit(&format!("{base}{page}")).await;
        for width in [1440, 390] {
            let look = Viewport { width, dark: language != Language::English };
            window.look(look).await;
            found.extend(window.findings(language, true).await.iter().map(|text| format!("{page} [{width}]: {text}")));
            window.picture(&album.join(look.name()).join(format!("{}.png", file_name(page)))).await;
        }
    }
    window.driver.quit().await.expect("the window closes");
    assert!(found.is_empty(), "{state}:\n{}", found.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_of_an_empty_cluster_are_complete() {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let mut browser = luci.login("admin", Role::Administrator).await;
    let nodes = [fake.node("node1").await, fake.node("node2").await];
    let (task, _) = browser.create_cluster(nodes.iter().map(|node| (node.name.as_str(), node.address)), PASSWORD).await;
    browser.wait_for("/clusters/alpha", "Quorate").await;
    let mut pages = pages(task.trim_start_matches("/tasks/"));
    pages.retain(|page| !page.contains('?'));
    walk(&luci, "empty", &pages).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_of_a_healthy_cluster_are_complete() {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let task = Box::pin(furnish(&luci, &fake)).await;
    fake.change(|world| {
        world.proven = world.nodes.keys().map(|name| (name.clone(), crate::fake::now())).collect();
        sizes::move_web(world, "service:web");
    });
    luci.login_again("admin").await.wait_for("/clusters/alpha/events", "data-test=\"move\"").await;
    walk(&luci, "healthy", &pages(&task)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_during_an_outage_are_complete() {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    let task = Box::pin(furnish(&luci, &fake)).await;
    sizes::lose(&fake, "node1");
    luci.login_again("admin").await.wait_for("/clusters/alpha", "data-test=\"recovery-steps\"").await;
    let mut pages = pages(&task);
    pages.retain(|page| !page.contains('?'));
    walk(&luci, "outage", &pages).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn page_with_a_qualified_yes_is_complete() {
    let (luci, fake) = (TestApp::new().await, Fake::new());
    Box::pin(furnish(&luci, &fake)).await;
    problems::qualified_yes(&fake, &[]);
    let page = "/clusters/alpha/checks";
    luci.login_again("admin").await.wait_for(page, "last-run").await;
    walk(&luci, "qualified", &[page.to_owned(), "/clusters/alpha".to_owned()]).await;
}
