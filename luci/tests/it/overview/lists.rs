//! The five lists and the page of a failover domain. With `SCREENSHOTS=1`, Chromium also inspects each of them, and
//! the pictures go to `target/screenshots/lists`.

use std::path::Path;

use axum::http::StatusCode;
use backend::language::Language;
use backend::repo::accounts::users::Role;
use model::rhel6_text::ServiceState;
use model::status::{Reason, ResourceState, ServiceEvidence};

use super::sizes;
use crate::api::Script;
use crate::browser::pages::file_name;
use crate::fake::{Fake, FakeService, StatusEdit, now};
use crate::support::scene;
use crate::support::stage::{Stage, stage};
use crate::support::window::{Viewport, Window, save_page};

const HERE: &str = "/clusters/alpha";
const DOMAIN: &str = "/clusters/alpha/failover-domains/site1";
const LISTS: [&str; 5] = ["nodes", "fence-devices", "failover-domains", "resources", "services"];

async fn empty() -> Stage {
    stage(Fake::new(), &["node1", "node2", "node3"]).await
}

/// Configures that many devices, domains, addresses and services. `web1`, `web4`, … are in `site1` and run on node1,
/// which it prefers to node2; and so on. Further devices and domains are unused.
async fn fill(stage: &mut Stage, entries: usize) {
    let each = |count: usize, one: &dyn Fn(usize) -> String| (1..=count).map(one).collect::<String>();
    let home = |n: usize| (n - 1) % 3 + 1;
    let nodes = each(3, &|n| {
        let method = format!("<method name='power'><device name='{}' port='{n}'/></method>", device(n));
        format!("<clusternode name='node{n}' nodeid='{n}'><fence>{method}</fence></clusternode>")
    });
    let devices = each(entries, &|n| {
        format!("<fencedevice name='{}' agent='fence_apc' ipaddr='10.1.0.{n}' login='apc'/>", device(n))
    });
    let domains = each(entries, &|n| {
        let nodes =
            each(2, &|rank| format!("<failoverdomainnode name='node{}' priority='{rank}'/>", home(n + rank - 1)));
        format!("<failoverdomain name='site{n}' ordered='1' restricted='1'>{nodes}</failoverdomain>")
    });
    let addresses = each(entries, &|n| format!("<ip address='10.0.0.{n}' monitor_link='1'/>"));
    let services = each(entries, &|n| {
        let tree = format!("<ip ref='10.0.0.{n}'/><script name='app{n}' file='/srv/{n}/httpd'/>");
        format!("<service name='web{n}' domain='site{}'>{tree}</service>", home(n))
    });
    let text = format!(
        "<cluster name='alpha' config_version='1'><clusternodes>{nodes}</clusternodes>\
         <fencedevices>{devices}</fencedevices><rm><failoverdomains>{domains}</failoverdomains>\
         <resources>{addresses}</resources>{services}</rm></cluster>"
    );
    let page = "/clusters/alpha/configure/text";
    stage.done(page, page, &[("text", &text)]).await;
    stage.fake.change(|world| {
        world.proven = world.nodes.keys().map(|name| (name.clone(), now())).collect();
        for n in 1..=entries {
            let (state, owner) = (ServiceState::Started, Some(format!("node{}", home(n)).into()));
            let service = FakeService { state, owner, last: None, frozen: false, reason: Reason::Autostart, at: now() };
            world.services.insert(format!("service:web{n}"), service);
        }
    });
    stage.browser.wait_for(&format!("{HERE}/nodes"), &format!("All {entries} services are running")).await;
}

/// The first one has the name that `sizes::lose` blames.
fn device(number: usize) -> String {
    if number == 1 { "apc".to_owned() } else { format!("apc{number}") }
}

/// The visible rows of a page, each as `marker: state`.
async fn rows(stage: &mut Stage, page: &str) -> Vec<String> {
    let body = stage.browser.get(&format!("{HERE}/{page}")).await.body;
    let value = |row: &str, name: &str| row.split(name).nth(1).unwrap().split('"').nth(1).unwrap().to_owned();
    let all = body.split("<tr id=\"entry-").skip(1).filter(|row| !row.split('>').next().unwrap().ends_with("hidden"));
    all.map(|row| format!("{}: {}", value(row, "data-test"), value(row, "data-state"))).collect()
}

/// Checks that the lists and some other pages are translated.
async fn show(stage: &mut Stage, state: &str, others: &[&str]) {
    let album = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../target/screenshots/lists")).join(state);
    let pages = [&LISTS[..], others].concat();
    for page in &pages {
        let answer = stage.browser.get_in(&format!("{HERE}/{page}"), Language::Simplified).await;
        assert_eq!(answer.status, StatusCode::OK, "{state}: {page}");
        assert_eq!(answer.body.split("data-missing>").nth(1).and_then(|rest| rest.split('<').next()), None, "{page}");
    }
    if std::env::var_os("SCREENSHOTS").is_none() {
        return;
    }
    let (base, window) = (scene::serve(&stage.luci).await, Window::open().await);
    scene::log_in(&window, &base).await;
    for (language, width, dark) in [(Language::English, 1440, false), (Language::Simplified, 390, true)] {
        window.accept_language(language.tag()).await;
        window.look(Viewport { width, dark }).await;
        for page in &pages {
            window.visit(&format!("{base}{HERE}/{page}")).await;
            let file = album.join(format!("{}-{width}", file_name(page)));
            save_page(&file.with_extension("html"), &window.driver.source().await.expect("the page"));
            // Only the first screen: 200 rows are too high for one picture.
            window.driver.screenshot(&file.with_extension("png")).await.expect("a picture");
            assert_eq!(window.findings(language, true).await, [""; 0], "{state}: {page}");
        }
    }
    window.driver.quit().await.expect("the window closes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_are_complete_when_empty_short_long_and_during_an_outage() {
    let (mut stage, domain) = (empty().await, "failover-domains/site1");
    stage.luci.login("admin", Role::Administrator).await;
    for list in &LISTS[1..] {
        assert!(stage.browser.get(&format!("{HERE}/{list}")).await.body.contains("empty-page"), "{list}");
    }
    show(&mut stage, "empty", &[]).await;

    fill(&mut stage, 3).await;
    for (list, state) in LISTS.into_iter().zip(["Cluster member", "proven", "in use", "started", "started"]) {
        let rows = rows(&mut stage, list).await;
        assert!(rows.len() == 3 && rows.iter().all(|row| row.ends_with(state)), "{rows:?}");
    }
    stage.fake.change(|world| world.services.get_mut("service:web1").unwrap().owner = Some("node2".into()));
    stage.browser.wait_for(DOMAIN, "better-node").await;
    show(&mut stage, "three", &[domain, "fence-devices/apc/delete"]).await;

    fill(&mut stage, 200).await;
    for list in &LISTS[1..] {
        assert_eq!(rows(&mut stage, list).await.len(), 200, "{list}");
    }
    assert_eq!(rows(&mut stage, "failover-domains?q=WEB199+node2").await, ["domain-site1: in use"]);
    assert_eq!(rows(&mut stage, "fence-devices?q=unused").await.len(), 197);
    show(&mut stage, "many", &[domain]).await;

    sizes::lose(&stage.fake, "node1");
    stage.browser.wait_for(&format!("{HERE}/nodes"), "acknowledge-fence").await;
    assert_eq!(rows(&mut stage, "fence-devices").await[0], "fence-device-apc: failed");
    let domains = ["domain-site1: service down", "domain-site3: degraded", "domain-site2: in use"];
    assert_eq!(rows(&mut stage, "failover-domains").await[..3], domains);
    for list in ["resources", "services"] {
        let first_running = rows(&mut stage, list).await.iter().position(|row| row.ends_with("started"));
        assert_eq!(first_running, Some(67), "{list}");
    }
    assert!(stage.browser.get(DOMAIN).await.body.contains("May still be running"), "node1 is not fenced");
    let deletion = stage.browser.get(&format!("{HERE}/nodes/node1/delete")).await;
    assert!(deletion.text().contains("node1 must be fenced first") && !deletion.body.contains("type-name"));
    show(&mut stage, "outage", &[domain]).await;

    stage.fake.change(|world| world.nodes.values_mut().for_each(|node| node.running = false));
    stage.browser.wait_for(&format!("{HERE}/nodes"), "The cluster is stopped on all nodes").await;
    for list in &LISTS[2..] {
        assert!(rows(&mut stage, list).await.iter().all(|row| row.ends_with("unknown") || row.ends_with("unused")));
    }
}

#[tokio::test]
async fn new_priorities_offer_the_move_while_it_is_possible() {
    let mut stage = empty().await;
    fill(&mut stage, 3).await;
    assert!(!stage.browser.get(DOMAIN).await.body.contains("better-node"));
    let order = [("node", "node1"), ("node", "node2"), ("priority-node1", "2"), ("priority-node2", "1")];
    stage.done(DOMAIN, DOMAIN, &[&order[..], &[("name", "site1"), ("ordered", "on")]].concat()).await;
    assert!(!stage.browser.get(DOMAIN).await.body.contains("better-node"), "a draft is not in effect");
    assert_eq!(rows(&mut stage, "failover-domains").await[0], "domain-site1: not applied yet");
    let draft = "/clusters/alpha/draft";
    assert!(stage.browser.get(draft).await.body.contains("move-follows"));
    let next = stage.done(draft, &format!("{draft}/apply"), &[]).await.location.expect("the next page");
    let offer = "web1 runs on node1, but its failover domain site1 prefers node2.";
    assert!(stage.browser.wait_for(&next, offer).await.body.contains("move-to-node2"));
    let seen = stage.luci.login("vera", Role::Viewer).await.get(DOMAIN).await.body;
    assert!(seen.contains(offer) && !seen.contains("/request\"") && !seen.contains("/delete\""), "{seen}");

    for (frozen, button) in [(true, "value=\"unfreeze\""), (false, "value=\"freeze\"")] {
        stage.fake.change(|world| world.services.get_mut("service:web1").unwrap().frozen = frozen);
        stage.browser.wait_for(DOMAIN, button).await;
        assert_eq!(stage.browser.get(DOMAIN).await.body.contains(offer), !frozen);
    }
    let request = [("verb", "relocate"), ("node", "node2"), ("from", "domain:site1")];
    let moved = stage.done(DOMAIN, "/clusters/alpha/services/service:web1/request", &request).await;
    assert_eq!(moved.location.as_deref(), Some(DOMAIN));
    stage.browser.wait_for("/clusters/alpha/services/service:web1", "web1 is running on node2").await;
    assert!(!stage.browser.get(DOMAIN).await.body.contains("better-node"));
}

#[tokio::test]
async fn deletion_from_a_menu_first_names_what_uses_the_entry() {
    let mut stage = empty().await;
    fill(&mut stage, 4).await;
    for (list, entry, text) in [
        ("fence-devices", "apc2", "This leaves node2 without a fence method"),
        ("failover-domains", "site1", "Used by web1, web4"),
        ("resources", "ip/10.0.0.3", "Used by web3"),
        ("failover-domains", "site4", "Nothing in the configuration uses this item"),
    ] {
        let page = format!("{HERE}/{list}/{entry}/delete");
        assert!(stage.browser.get(&format!("{HERE}/{list}")).await.body.contains(&format!("href=\"{page}\"")));
        let question = stage.browser.get(&page).await;
        assert!(question.text().contains(text), "{}", question.text());
        assert!(question.body.contains(&format!("action=\"{page}\"")));
    }
    let page = "/clusters/alpha/failover-domains/site4/delete";
    stage.done(page, page, &[]).await;
    assert_eq!(stage.browser.get(page).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn unfenced_node_is_deleted_neither_by_the_form_nor_by_the_api() {
    let mut stage = empty().await;
    fill(&mut stage, 3).await;
    sizes::lose(&stage.fake, "node1");
    stage.browser.wait_for(&format!("{HERE}/nodes"), "acknowledge-fence").await;
    let confirmed = [("confirmed", "yes"), ("type-name", "node1")];
    let page = stage.browser.submit(DOMAIN, &format!("{HERE}/nodes/node1/delete"), &confirmed).await;
    assert!(
        page.status == StatusCode::UNPROCESSABLE_ENTITY && page.text().contains("must be fenced first"),
        "{}",
        page.text()
    );
    let mut script = Script::new(&stage.luci, Role::Administrator).await;
    let (status, body) = script.ask("DELETE", "/api/v1/clusters/alpha/nodes/node1", serde_json::Value::Null).await;
    assert!(status == StatusCode::CONFLICT && body.to_string().contains("node1 must be fenced first"), "{body}");
}

#[tokio::test]
async fn service_without_fencing_can_be_restarted_beside_an_unfenced_node() {
    for skips_fencing in [false, true] {
        let mut stage = empty().await;
        fill(&mut stage, 3).await;
        let evidence = ServiceEvidence { skips_fencing, ..ServiceEvidence::default() };
        stage.fake.change(|world| world.service_evidence = Some(evidence));
        sizes::lose(&stage.fake, "node1");
        stage.browser.wait_for(&format!("{HERE}/nodes"), "acknowledge-fence").await;
        let page = stage.browser.get(HERE).await;
        assert_eq!(page.body.contains("until then the service stays on its current node"), !skips_fencing);
    }
}

#[tokio::test]
async fn proven_device_is_a_problem_while_it_does_not_respond_to_the_members() {
    let mut stage = empty().await;
    fill(&mut stage, 3).await;
    let method =
        serde_json::json!({ "node": "node1", "method": "power", "devices": "apc", "state": "silent", "by": "node2" });
    let evidence = serde_json::from_value(serde_json::json!({ "fencing": [method] })).expect("evidence");
    stage.fake.change(|world| world.evidence = Some(evidence));
    stage.browser.wait_for("/clusters/alpha/fence-devices", "device not responding").await;
    assert_eq!(rows(&mut stage, "fence-devices").await[0], "fence-device-apc: failed");
}

#[tokio::test]
async fn failed_non_critical_resource_is_listed_first_as_a_problem() {
    let mut stage = empty().await;
    fill(&mut stage, 3).await;
    let edit = StatusEdit(Box::new(|status| {
        status.services[2].partial = true;
        for resource in &mut status.services[2].resources {
            resource.state = ResourceState::Stopped;
        }
    }));
    stage.fake.change(|world| world.edits.push(edit));
    stage.browser.wait_for(&format!("{HERE}/services"), "without some of its resources").await;
    assert_eq!(rows(&mut stage, "resources").await[0], "resource-ip-10.0.0.3: stopped");
}
