//! The overview with many services, with many nodes and during an outage; confirmations; and the message that follows
//! a request.

use axum::http::StatusCode;
use backend::repo::accounts::users;
use backend::repo::requests::RequestState;
use model::rhel6_text::ServiceState;
use model::status::{FactKind, FenceAttempt, FenceDeviceRun, FencingStatus, FencingStep, Reason, Subject};

use super::live;
use crate::browser::pages::assert_complete;
use crate::fake::{Fake, FakeService, World, now};
use crate::support::stage::{Stage, stage};
use crate::support::window::{LOOK_AGAIN, Viewport, Window};
use crate::support::{console, first_screen, scene};

const HERE: &str = "/clusters/alpha";

/// A cluster with proven fencing, whose services `web001`, `web002`, … run on the nodes in turn.
async fn cluster(nodes: usize, services: usize) -> Stage {
    let names: Vec<String> = (1..=nodes).map(|id| format!("node{id}")).collect();
    let mut stage = stage(Fake::new(), &names.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let node = |id| {
        let method = format!(r#"<method name="power"><device name="apc" port="{id}"/></method>"#);
        format!(r#"<clusternode name="node{id}" nodeid="{id}"><fence>{method}</fence></clusternode>"#)
    };
    let service = |n: usize| {
        let ip = format!(r#"<ip address="10.0.{}.{}/16"/>"#, n / 200, n % 200 + 1);
        format!(r#"<service name="web{n:03}">{ip}<script name="app{n}" file="/etc/init.d/app{n}"/></service>"#)
    };
    let text = format!(
        r#"<cluster name="alpha" config_version="1"><clusternodes>{}</clusternodes><fencedevices>
        <fencedevice name="apc" agent="fence_apc" ipaddr="10.1.0.1" login="apc" passwd="secret"/></fencedevices>
        <rm>{}</rm></cluster>"#,
        (1..=nodes).map(node).collect::<String>(),
        (1..=services).map(service).collect::<String>()
    );
    let page = "/clusters/alpha/configure/text";
    stage.done(page, page, &[("text", &text)]).await;
    stage.fake.change(|world| {
        world.proven = names.iter().map(|name| (name.clone(), now())).collect();
        for (n, owner) in (1..=services).zip(names.iter().cycle()) {
            let (state, owner) = (ServiceState::Started, Some(owner.as_str().into()));
            let service = FakeService { state, owner, last: None, frozen: false, reason: Reason::Autostart, at: now() };
            world.services.insert(format!("service:web{n:03}"), service);
        }
    });
    stage.browser.wait_for(HERE, &format!("All {services} services are running")).await;
    stage
}

/// A node fails with its services, and its fence device rejects the login. The next attempt is due in ten minutes.
pub(crate) fn lose(fake: &Fake, node: &str) {
    let output = "ERROR: Unable to connect/login to fencing device".into();
    let run =
        FenceDeviceRun { device: "apc".into(), agent: "fence_apc".into(), code: Some(1), duration_ms: 90, output };
    let last = FenceAttempt {
        at: now(),
        by: "node2".into(),
        method: "power".into(),
        attempt: 2,
        succeeded: false,
        devices: vec![run],
    };
    let fencing = FencingStatus {
        since: now(),
        next_attempt_at: Some(now().plus_ms(600_000)),
        has_no_method: false,
        attempt: 3,
        step: FencingStep::Waiting,
        by: Some("node2".into()),
        method: Some("power".into()),
        last: Some(last),
        advice: String::new(),
    };
    fake.change(|world| {
        world.nodes.get_mut(node).expect("a node").running = false;
        world.fencing.insert(node.into(), fencing);
        for service in world.services.values_mut().filter(|service| service.owner == Some(node.into())) {
            service.last = service.owner.take();
            (service.state, service.reason) = (ServiceState::Recoverable, Reason::NodeLost { node: node.into() });
        }
    });
}

/// Records the events of a relocation from node2 to node1 that takes 1.5 s.
pub(crate) fn move_web(world: &mut World, name: &str) {
    let begin = world.facts.iter().map(|fact| fact.at).max().unwrap_or_default().max(now());
    for (after, kind, text) in [
        (1, FactKind::RequestAccepted, "Request relocate by anna was accepted".to_owned()),
        (2, FactKind::ServiceStopping, format!("Stopping service {name} on node2")),
        (500, FactKind::ServiceRecovering, format!("Service {name} is recovering")),
        (500, FactKind::ServiceStarting, format!("Starting service {name} on node1")),
        (1502, FactKind::ServiceStarted, format!("Service {name} is now running on node1")),
    ] {
        world.fact(Subject::Service(name.into()), kind, &text);
        world.facts.last_mut().expect("a fact").at = begin.plus_ms(after);
    }
}

async fn open(stage: &Stage, width: u32) -> Window {
    stage.luci.login("admin", users::Role::Administrator).await;
    let (base, window) = (scene::serve(&stage.luci).await, Window::open().await);
    window.look(Viewport { width, dark: false }).await;
    scene::log_in(&window, &base).await;
    window.visit(&format!("{base}{HERE}")).await;
    window
}

/// How many of the elements are completely within the first `height` pixels of the page.
async fn visible(window: &Window, css: &str, height: u32) -> u64 {
    let within = format!("(e) => e.checkVisibility() && e.getBoundingClientRect().bottom + scrollY <= {height}");
    let count = format!("[...document.querySelectorAll('{css}')].filter({within}).length");
    window.ask_patiently(&count).await.as_u64().expect(css)
}

/// The transcripts of `situations` have the words that the wide window shows, and no others.
async fn assert_transcript_is_faithful(window: &Window, html: &str) {
    let script = "[...document.querySelectorAll('#panel-head, #panel-trouble, #panel-tiles, #panel-matrix')]
        .flatMap((panel) => [...panel.querySelectorAll('*')])
        .filter((e) => e.checkVisibility({ opacityProperty: true, visibilityProperty: true }) && e.offsetWidth > 1)
        .filter((e) => !e.closest('.meters'))
        .flatMap((e) => [...e.childNodes].filter((node) => node.nodeType === 3).map((node) => node.data)).join(' ')";
    let words = |text: &str| -> std::collections::BTreeSet<String> {
        text.split(|one: char| !one.is_alphabetic()).filter(|word| word.len() > 3).map(str::to_owned).collect()
    };
    let read = first_screen::FirstScreen::new(html, backend::language::Language::English, 0).transcript();
    assert_eq!(words(window.ask(script).await.as_str().expect("text")), words(&read));
}

async fn press(window: &Window, keys: &str) {
    window.driver.action_chain().send_keys(keys).perform().await.expect("keys");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thirty_services_fit_a_screen_and_their_outage_fits_a_phone() {
    const ROWS: &str = ".matrix tr[id]";
    let mut stage = cluster(3, 30).await;
    let window = open(&stage, 1440).await;
    let rows = visible(&window, ROWS, 900).await;
    assert!(rows >= 14, "{rows} services on the first screen");
    let stops = "[...document.querySelectorAll('.matrix tbody :is(a, button, summary)')]\
        .filter((e) => e.tabIndex >= 0 && e.checkVisibility()).length";
    assert_eq!(window.ask(stops).await, 1);
    window.ask("document.querySelector('.matrix tbody a').focus()").await;
    press(&window, &"\u{e015}".repeat(29)).await;
    assert_eq!(window.ask("document.activeElement.textContent").await, "web030");
    window.ask("document.getElementById('service-filter').focus()").await;
    press(&window, "10.0.0.31").await;
    assert_eq!(visible(&window, ROWS, 9000).await, 1);
    window.driver.refresh().await.expect("the page loads");
    assert_complete(&window, "overview-healthy").await;

    lose(&stage.fake, "node3");
    let page = stage.browser.wait_for(HERE, "Starts here").await;
    assert_eq!(page.body.matches("data-test=\"cause\"").count(), 1, "{}", page.text());
    assert!(page.body.find("row-service:web030") < page.body.find("row-service:web001"), "problems come first");
    window.driver.refresh().await.expect("the page loads");
    assert_complete(&window, "overview-outage").await;
    assert_transcript_is_faithful(&window, &stage.browser.get(HERE).await.body).await;
    window.look(Viewport { width: 390, dark: false }).await;
    let said = window.ask("document.querySelector('#panel-head').innerText").await.to_string();
    assert!(said.contains("10 services are down") && said.contains("apc at 10.1.0.1 does not answer"), "{said}");
    assert!(
        visible(&window, "tr.problem[id] [data-since]", 844).await >= 3,
        "the services, and how long they are down"
    );
    assert_eq!(visible(&window, "#panel-head [data-test=remedy]", 844).await, 2);
    assert_eq!(visible(&window, "[data-test=recovery-steps] li", 844).await, 3);
    let seconds = "Number(document.querySelector('[data-test=countdown] strong').textContent)";
    let first = window.ask(seconds).await.as_u64().expect("seconds");
    assert!((400..=600).contains(&first), "{first}");
    let ages = "[...new Set([...document.querySelectorAll('[data-since] strong')].map((age) => age.textContent))]";
    let age = window.ask(ages).await;
    let later = format!("new Promise((done) => setTimeout(() => done({seconds}), 2200))");
    assert!(window.ask(&later).await.as_u64().is_some_and(|later| later < first), "it counts down");
    let aged = window.ask(ages).await;
    assert!(aged != age && aged[1].is_null(), "one clock counts up: {age}, then {aged}");
    window.ask("document.getElementById('show-problems').click()").await;
    assert_eq!(visible(&window, ROWS, 9000).await, 10);
    window.driver.quit().await.expect("the window closes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn healthy_overview_with_five_services_and_closed_incidents_fits_one_screen() {
    const LINES: &str = "[data-test=closed-incident]";
    let mut stage = cluster(3, 5).await;
    stage.done(HERE, "/clusters/alpha/services/service:web005/request", &[("ask", "relocate node3")]).await;
    for name in ["web001", "web002", "web003", "web004"] {
        stage.fake.change(|world| {
            let service = Subject::Service(format!("service:{name}").as_str().into());
            world.fact(service.clone(), FactKind::ServiceFailed, &format!("Service service:{name} is failed"));
            world.facts.last_mut().expect("a fact").at.0 -= 2_000;
            world.fact(service, FactKind::ServiceStarted, &format!("Service service:{name} is now running on node1"));
        });
        stage.browser.wait_for(HERE, &format!("{name} was down for")).await;
    }
    stage.browser.wait_for(HERE, "data-test=\"recovery-times\"").await;
    let window = open(&stage, 1440).await;
    assert_complete(&window, "overview-one-screen").await;
    window.look(Viewport { width: 1440, dark: false }).await;
    assert_eq!(window.ask("document.documentElement.scrollHeight").await, 900, "nothing to scroll");
    for (css, count) in [(".cluster-head.ok", 1), (".matrix tr[id]", 5), (LINES, 3), ("[data-test=last-change]", 1)] {
        assert_eq!(visible(&window, css, 900).await, count, "{css}");
    }
    let height = window.ask("document.getElementById('panel-incidents').offsetHeight").await;
    assert!(height.as_u64().is_some_and(|height| height <= 3 * 40), "one line each: {height}");
    for (line, inside) in [(LINES, "[data-test=outage]"), ("[data-test=activity]", "#panel-events")] {
        assert_eq!(visible(&window, inside, 9000).await, 0, "{inside}");
        window.ask(&format!("document.querySelector('{line}').focus()")).await;
        press(&window, "\u{e007}").await;
        assert_eq!(visible(&window, inside, 9000).await, 1, "Enter opens {inside}");
    }
    let chinese = backend::language::Language::Simplified;
    window.accept_language(chinese.tag()).await;
    window.driver.refresh().await.expect("the page loads");
    let picture = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/screenshots/one-screen.zh-CN.png");
    window.picture(std::path::Path::new(picture)).await;
    assert_eq!(window.ask("document.documentElement.lang").await, chinese.tag());
    assert_eq!(window.ask("document.documentElement.scrollHeight").await, 900, "nothing to scroll in Chinese");
    window.driver.quit().await.expect("the window closes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn seven_nodes_have_no_columns_and_a_row_stays_small() {
    let mut stage = cluster(7, 20).await;
    let page = stage.browser.get(HERE).await;
    let rows: Vec<&str> =
        page.body.split("<tr id=\"row-").skip(1).filter_map(|row| row.split("</tr>").next()).collect();
    assert_eq!(rows.len(), 20);
    assert!(page.body.contains("data-test=\"node-node7\"") && !page.body.contains("data-test=\"cell-"));
    // 500 services then need little more than a megabyte.
    assert!(rows[0].len() < 2_500, "{}", rows[0]);
}

/// `cargo xtask bench console --services 500` measures the time in an optimised build.
/// There is a thread for each node: otherwise their work delays luci's connections beyond their time limits.
#[tokio::test(flavor = "multi_thread", worker_threads = 18)]
async fn sixteen_nodes_and_500_services_stay_usable() {
    const ROWS: &str = ".matrix tr[id]";
    let mut stage = cluster(16, 500).await;
    let page = stage.browser.get(HERE).await;
    assert_eq!(page.body.matches("<tr id=\"row-").count(), 500);
    assert!(page.body.contains("data-test=\"node-node16\"") && !page.body.contains("data-test=\"cell-"));
    assert!(page.body.len() < 1_300_000, "{} bytes", page.body.len());
    stage.browser.wait_for(HERE, "data-test=\"recovery-times\"").await;
    let window = open(&stage, 1440).await;
    window.picture(std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../target/screenshots/large.png"))).await;
    // On a busy machine, a node can answer too late. That problem takes room until the node has answered again.
    let end = tokio::time::Instant::now() + 4 * console::PATIENCE;
    let mut rows = visible(&window, ROWS, 900).await;
    while rows < 14 && tokio::time::Instant::now() < end {
        tokio::time::sleep(LOOK_AGAIN).await;
        rows = visible(&window, ROWS, 900).await;
    }
    assert!(
        rows >= 14,
        "{rows} services on the first screen: {:.1500}",
        window.ask_patiently("document.querySelector('main').innerText").await.to_string()
    );
    window.ask_patiently("document.querySelector('.matrix tbody a').focus()").await;
    press(&window, "\u{e010}\u{e013}").await;
    assert_eq!(window.ask_patiently("document.activeElement.textContent").await, "web499", "End, then Up");
    window.ask_patiently("document.getElementById('service-filter').focus()").await;
    press(&window, "web25").await;
    assert_eq!(visible(&window, ROWS, 9000).await, 10);
    window.driver.quit().await.expect("the window closes");
}

#[tokio::test]
async fn a_move_is_one_row_of_the_events_and_sets_the_cost_of_the_next() {
    let mut stage = cluster(2, 3).await;
    stage.fake.change(|world| move_web(world, "service:web001"));
    let page = stage.browser.wait_for("/clusters/alpha/events", "web001 moved from node2 to node1 in 1.5 s").await;
    let rows: Vec<&str> = page.body.split("<tr data-kind=\"").skip(1).collect();
    for step in ["request-accepted", "service-stopping", "service-recovering", "service-starting"] {
        assert!(!rows.iter().any(|row| row.starts_with(step)), "{step} has a row: {}", page.text());
    }
    let moves: Vec<&str> = rows.into_iter().filter(|row| row.contains("data-test=\"move\"")).collect();
    assert!(matches!(moves[..], [row] if row.contains("Stopping web001 on node2")), "{moves:?}");
    assert!(!moves[0].contains("service:web001"), "{}", moves[0]);
    let page = stage.browser.get(HERE).await;
    assert_eq!(page.body.matches("data-test=\"cost\"").count(), 1, "only web001 has moved");
    assert!(page.body.contains("data-test=\"cost\">1.5 s down"), "{}", page.text());
}

#[tokio::test]
async fn disabling_a_failed_service_shows_what_to_check_first() {
    let mut stage = cluster(2, 3).await;
    stage.fake.change(|world| world.services.get_mut("service:web001").expect("web001").state = ServiceState::Failed);
    let page = stage.browser.wait_for(HERE, "Disable web001…").await;
    let form = page.body.split("Disable web001…").next().and_then(|page| page.rsplit("<form").next()).expect("a form");
    let hidden = form.split("name=\"").skip(1).filter_map(|field| field.split_once("\" value=\""));
    let fields: Vec<(&str, &str)> = hidden.filter_map(|(name, rest)| Some((name, rest.split('"').next()?))).collect();
    let page = stage.browser.post("/clusters/alpha/services/service:web001/request", &fields).await;
    assert!(page.text().contains("no longer running on its last owner"), "{}", page.text());
    assert!(page.text().contains("clusvcadm -d web001") && stage.fake.change(|world| world.requests.is_empty()));
}

#[tokio::test]
async fn joining_a_node_asks_first_only_if_a_service_fails_back() {
    let (luci, fake) = (console::TestApp::new().await, Fake::new());
    let (mut browser, _) = scene::cluster(&luci, &fake).await;
    // The failover domain of web prefers node1, and does not include node3.
    for (node, asks) in [("node3", false), ("node1", true)] {
        fake.change(|world| {
            world.nodes.get_mut(node).expect("a node").running = false;
            world.services.get_mut("service:web").expect("web").owner = Some("node2".into());
        });
        let (page, join) = (format!("{HERE}/nodes/{node}"), format!("{HERE}/nodes/{node}/join"));
        browser.wait_for(&page, "data-test=\"join\"").await;
        browser.wait_for("/clusters/alpha/services/service:web", "web is running on node2").await;
        let answer = browser.submit(&page, &join, &[]).await;
        assert_eq!(answer.hidden("confirmed").is_some(), asks, "{node}");
        assert_eq!(fake.change(|world| world.nodes[node].running), !asks);
        assert_eq!(browser.get(&join).await.text().contains("web will move to node1."), asks);
    }
}

#[tokio::test]
async fn buttons_show_the_effect_before_they_stop_or_move_a_service() {
    let mut stage = cluster(2, 3).await;
    let one = "/clusters/alpha/services/service:web001/request";
    for page in [HERE, "/clusters/alpha/services", "/clusters/alpha/services/service:web001"] {
        let body = stage.browser.get(page).await.body;
        let mut forms = body.split("<form").filter_map(|form| form.split("</form>").next());
        let is_direct = |form: &&str| form.contains("request\"") && !form.contains("name=\"preview\"");
        assert_eq!(forms.find(is_direct), None, "{page}");
    }
    let several = [("verb", "restart"), ("service", "service:web001"), ("service", "service:web002")];
    for (to, fields, command) in [
        (one, &[("ask", "relocate node2")][..], "clusvcadm -r web001 -m node2"),
        (one, &[("verb", "stop")], "clusvcadm -s web001"),
        (one, &[("ask", "disable")], "clusvcadm -d web001"),
        (one, &[("verb", "unfreeze")], "clusvcadm -U web001"),
        ("/clusters/alpha/services-request", &several, "clusvcadm -R web001 clusvcadm -R web002"),
        ("/clusters/alpha/lock", &[("verb", "lock")], "clusvcadm -l"),
        ("/clusters/alpha/lock", &[("verb", "unlock")], "clusvcadm -u"),
    ] {
        let page = stage.browser.submit(HERE, to, &[fields, &[("preview", "on")]].concat()).await;
        assert_eq!(page.status, StatusCode::OK);
        assert!(page.text().contains(command) && !page.body.contains("name=\"preview\""), "{}", page.text());
    }
    assert!(stage.fake.change(|world| world.requests.is_empty()));
    stage.done(HERE, one, &[("verb", "freeze"), ("preview", "on")]).await;
    assert_eq!(stage.fake.change(|world| world.requests.len()), 1, "freezing needs no confirmation");
}

#[tokio::test]
async fn message_of_a_request_ends_red_with_the_cause() {
    let mut stage = cluster(2, 3).await;
    stage.done(HERE, "/clusters/alpha/services/service:web001/request", &[("ask", "relocate node2")]).await;
    let page = stage.browser.get(HERE).await;
    let (_, mut pushed) = live::follow(&mut stage, &page.body).await;
    pushed.until("toast ok").await;
    // The fake nodes carry out every request, so the other outcome is stored directly.
    let (app, cause) = (&stage.luci.app, "device /dev/sdz9 not found");
    let cluster = app.cluster("alpha").await.expect("alpha");
    let request = app.repo.recent_requests(cluster.id, 1).await.expect("database").remove(0);
    app.repo
        .set_request(&request.id, RequestState::Failed, None, Some(&cause.into()), Some(request.at))
        .await
        .expect("stored");
    stage.fake.change(|world| world.locked = true);
    let text = pushed.until("toast bad").await;
    assert!(text.contains(&format!("Relocate web001: {cause}")), "{text}");
}

#[tokio::test]
async fn refused_restore_shows_the_differences_with_the_reason() {
    let mut stage = cluster(2, 3).await;
    let version = "/clusters/alpha/configure/versions/1";
    stage.fake.change(|world| world.services.clear());
    let token = stage.browser.wait_for(HERE, "is enabled but not available").await.hidden("csrf").expect("token");
    let page = stage.browser.post(&format!("{version}/bring-back"), &[("csrf", &token), ("base", "1-0")]).await;
    assert_eq!(page.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(page.body.contains("data-test=\"form-error\"") && page.text().contains("to 1"), "{}", page.text());
}
