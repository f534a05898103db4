//! Everyday tasks in a browser, each with a budget of clicks from the overview. A drag counts as one click, and so does
//! entering a field that does not have the focus.

mod service_group;

use std::time::Duration;

use backend::repo::accounts::users::Role;
use serde_json::json;
use thirtyfour::prelude::*;

use crate::browser::pages::{WIDE, assert_complete};
use crate::fake::{Fake, PASSWORD};
use crate::support::console::{PATIENCE, TestApp};
use crate::support::scene;
use crate::support::window::{self, Window};

const TAB: char = '\u{e004}';
const ENTER: char = '\u{e007}';
const RIGHT: char = '\u{e014}';
const DOWN: char = '\u{e015}';

struct User {
    luci: TestApp,
    fake: Fake,
    base: String,
    window: Window,
    clicks_left: u32,
}

/// Expands `@name` in a selector to the element with this `data-test`.
fn css(selector: &str) -> String {
    let expand = |part: &str| part.strip_prefix('@').map_or(part.to_owned(), |name| format!("[data-test='{name}']"));
    selector.split(' ').map(expand).collect::<Vec<_>>().join(" ")
}

impl User {
    async fn log_in() -> Self {
        let (luci, fake, window) = (TestApp::new().await, Fake::new(), Window::open().await);
        scene::cluster_with_db_disabled(&luci, &fake).await;
        let base = scene::serve(&luci).await;
        window.look(WIDE).await;
        window.set_time_zone("Asia/Shanghai").await;
        scene::log_in(&window, &base).await;
        Self { luci, fake, base, window, clicks_left: 0 }
    }

    async fn begin(&mut self, clicks: u32) {
        self.window.visit(&format!("{}/clusters/alpha", self.base)).await;
        self.clicks_left = clicks;
    }

    /// Retries, because pages load and live updates replace elements.
    async fn until(&self, what: &str, attempt: impl AsyncFn(&WebDriver) -> WebDriverResult<bool>) {
        let end = tokio::time::Instant::now() + PATIENCE;
        while !attempt(&self.window.driver).await.unwrap_or(false) {
            assert!(tokio::time::Instant::now() < end, "{what}: {}", self.window.ask("document.body.innerText").await);
            tokio::time::sleep(Duration::from_millis(30)).await;
        }
    }

    async fn holds(&self, condition: &str) {
        let script = format!("return document.readyState === 'complete' && Boolean({condition})");
        self.until(condition, async |driver| driver.execute(script.as_str(), Vec::new()).await?.convert()).await;
    }

    async fn sees(&self, selector: &str, text: &str) {
        self.holds(&format!("document.querySelector({}).textContent.includes({})", json!(css(selector)), json!(text)))
            .await;
    }

    fn count_click(&mut self, on: &str) {
        self.clicks_left = self.clicks_left.checked_sub(1).unwrap_or_else(|| panic!("{on} is one click too many"));
    }

    async fn click(&mut self, selectors: &[&str]) {
        for selector in selectors {
            self.count_click(selector);
            self.until(selector, async |driver| {
                driver.find(By::Css(css(selector))).await?.click().await.map(|()| true)
            })
            .await;
        }
    }

    async fn find(&self, selector: &str) -> WebElement {
        self.sees(selector, "").await;
        self.window.driver.find(By::Css(css(selector))).await.expect(selector)
    }

    async fn fill(&mut self, selector: &str, text: &str) {
        self.sees(selector, "").await;
        // Autofocus takes effect with the first frame.
        let focused =
            format!("new Promise(requestAnimationFrame).then(() => document.activeElement.matches('{selector}'))");
        if self.window.ask(&focused).await != true {
            self.click(&[selector]).await;
        }
        self.window.ask("document.activeElement.select()").await;
        self.press(text).await;
    }

    async fn press(&self, keys: impl ToString) {
        self.window.driver.action_chain().send_keys(keys.to_string()).perform().await.expect("keys");
    }

    async fn tab_to(&self, selector: &str) {
        self.sees(selector, "").await;
        self.until(selector, async |driver| {
            self.press(TAB).await;
            Ok(!driver.find_all(By::Css(format!("{}:focus", css(selector)))).await?.is_empty())
        })
        .await;
    }

    async fn conf_has(&self, text: &str, expected: bool) {
        let conf = || self.fake.world.lock().unwrap().nodes["node1"].conf.clone().unwrap();
        self.until(text, async |_| Ok(conf().contains(text) == expected)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thirteen_tasks_stay_within_their_clicks() {
    let mut user = User::log_in().await;
    check_health(&mut user).await;
    follow_failover(&mut user).await;
    create_service(&mut user).await;
    create_domain(&mut user).await;
    undo(&mut user).await;
    use_keyboard_only(&mut user).await;
    move_and_drain(&mut user).await;
    find_wrong_fence_password(&mut user).await;
    merge_with_other_administrator(&mut user).await;
    export_events(&mut user).await;
    add_viewer_and_token(&mut user).await;
    search(&mut user).await;
    correct_node(&mut user).await;
    user.window.driver.quit().await.expect("the window closes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_follows_the_filter_the_keyboard_and_the_cluster() {
    let mut user = User::log_in().await;
    let shows = |names: &str| {
        let rows = "[...document.querySelectorAll('[data-test=open]')].filter((name) => name.checkVisibility())";
        format!("{rows}.map((name) => name.textContent).join() === '{names}'")
    };
    user.begin(4).await;
    user.click(&["@tab-services"]).await;
    user.holds("!document.getElementById('bulk').checkVisibility()").await;
    user.fill("#list-filter", "EAST we").await;
    user.holds(&shows("web")).await;
    user.fake.change(|world| world.services.get_mut("service:web").unwrap().frozen = true);
    user.sees("@service-service:web @state", "frozen").await;
    user.press("b").await;
    user.holds(&format!("document.activeElement.value === 'EAST web' && {}", shows("web"))).await;

    // Past the owner and the domain to the menu.
    user.tab_to("@service-service:web @open").await;
    user.press(format!("{RIGHT}{RIGHT}{RIGHT}{ENTER}")).await;
    user.tab_to("@unfreeze").await;
    user.press(ENTER).await;
    user.tab_to("@confirm").await;
    user.press(ENTER).await;
    user.sees("@service-service:web @freeze", "").await;

    user.click(&["[id='mark-service:db']"]).await;
    user.fill("#list-filter", "nothing").await;
    user.holds(&format!("document.getElementById('bulk').checkVisibility() && {}", shows("db"))).await;
    assert_complete(&user.window, "everyday-selection").await;

    user.window.look(window::Viewport { width: 390, dark: false }).await;
    user.window.visit(&format!("{}/clusters/alpha/services", user.base)).await;
    user.holds("document.querySelector('[data-test=\"service-service:web\"]').offsetHeight < 70").await;

    user.window.visit(&format!("{}/clusters/alpha/configure", user.base)).await;
    let time = "document.querySelector('time[data-age]')";
    user.holds(&format!("getComputedStyle({time}).fontVariantNumeric === 'normal'")).await;
    user.window.ask(&format!("Date.now = () => Date.parse({time}.dateTime) + 51000; 0")).await;
    user.holds(&format!("{time}.dataset.age.startsWith('51 sec')")).await;
    user.window.driver.quit().await.expect("the window closes");
}

async fn check_health(user: &mut User) {
    user.begin(0).await;
    user.sees("@cluster-head", "Quorate").await;
    user.sees("@service-service:web @state", "running").await;
}

async fn follow_failover(user: &mut User) {
    user.begin(0).await;
    user.fake.change(|world| world.failover("web"));
    user.sees("@incidents @outage", "web was down for").await;
    user.holds(
        "(time => time.dataset.age && Date.parse(time.textContent + '+08:00') === Date.parse(time.dateTime))\
        (document.querySelector('#panel-incidents time'))",
    )
    .await;
    assert_complete(&user.window, "everyday-failover").await;
}

async fn create_service(user: &mut User) {
    user.begin(6).await;
    user.click(&["@matrix @new-service", "@template-nginx"]).await;
    user.sees("@service-template", "").await;
    user.fill("#name", "shop").await;
    user.fill("#a-ip-address", "10.0.0.300").await;
    user.click(&["@submit-service"]).await;
    user.sees("@form-error", "10.0.0.300").await;
    user.fill("#a-ip-address", "10.0.0.30").await;
    user.click(&["@submit-service"]).await;
    user.sees("@review-warning", "local disk").await;
    assert_complete(&user.window, "everyday-template").await;
    user.click(&["@accept-review"]).await;
    user.sees("@task-done", "A client got an answer").await;
    user.conf_has("\"10.0.0.30\"", true).await;
}

async fn create_domain(user: &mut User) {
    user.begin(5).await;
    user.click(&["@tab-failover-domains", "@add-domain"]).await;
    user.fill("#name", "west").await;
    let (from, to) = (user.find("@drag-node3").await, user.find("@drag-node1").await);
    user.count_click("dragging");
    user.window.driver.action_chain().drag_and_drop_element(&from, &to).perform().await.expect("drag");
    user.sees("@failback", "moves from node1 to node3").await;
    user.click(&["#nofailback"]).await;
    user.sees("@failback", "stays on node1").await;
    assert_complete(&user.window, "everyday-domain").await;
    user.click(&["@submit-domain"]).await;
    user.conf_has("name=\"node3\" priority=\"1\"", true).await;
}

async fn undo(user: &mut User) {
    user.begin(2).await;
    user.sees("@last-change", "west").await;
    user.click(&["@undo-change"]).await;
    user.sees("h1", "Undo “failover domain west added”?").await;
    user.sees(".question", "Nothing restarts.").await;
    assert_complete(&user.window, "everyday-undo").await;
    user.click(&["@confirm"]).await;
    user.conf_has("west", false).await;
}

async fn use_keyboard_only(user: &mut User) {
    user.begin(0).await;
    user.tab_to(".matrix tbody th a").await;
    user.press(format!("{DOWN}{RIGHT}{RIGHT}")).await;
    user.holds("document.activeElement.matches('[id=\"row-service:db\"] [data-test=enable-on-node1]')").await;
    user.press(ENTER).await;
    user.sees("@flash", "db").await;
    user.sees("@service-service:db @restart", "").await;
    user.holds("document.activeElement.closest('tr').dataset.test === 'service-service:db'").await;
    user.window.visit(&format!("{}/clusters/alpha/failover-domains/east#settings", user.base)).await;
    user.tab_to("@drag-node1").await;
    user.press(DOWN).await;
    user.sees("@failback", "moves from node1 to node2").await;
    user.holds("document.activeElement.dataset.test === 'drag-node1'").await;
}

async fn move_and_drain(user: &mut User) {
    user.begin(4).await;
    user.click(&["@service-service:web @relocate-on-node2"]).await;
    user.sees("@command", "clusvcadm -r web -m node2").await;
    assert_complete(&user.window, "everyday-effect").await;
    user.click(&["@confirm"]).await;
    user.sees("@flash", "node2").await;
    user.click(&["@standby-node2"]).await;
    user.sees("main", "web will move to node1.").await;
    user.click(&["@confirm"]).await;
    user.sees("@unstandby", "").await;
}

async fn find_wrong_fence_password(user: &mut User) {
    user.begin(6).await;
    user.fake.change(|world| world.fence_error = Some("Unable to connect/login to fencing device".into()));
    user.click(&["@tab-fence-devices", "@fence-devices th a"]).await;
    user.fill("[type=password]", "wrong").await;
    user.click(&["@save-and-test"]).await;
    user.sees("@task", "Unable to connect/login").await;
}

async fn merge_with_other_administrator(user: &mut User) {
    user.begin(7).await;
    user.click(&["@service-service:db th a", "@add-resource"]).await;
    user.fill("#q", "ipaddr2").await;
    user.holds("!document.querySelector('[data-test=kind-fs]')").await;
    user.click(&["@kind-ip"]).await;
    user.tab_to("#a-address").await;
    user.press("10.0.0.41").await;
    user.click(&["@submit-resource-draft"]).await;
    user.sees("@draft", "1 change").await;
    let add = "/clusters/alpha/services/service:db/add-resource";
    let theirs = [("parent", ""), ("kind", "ip"), ("a-address", "10.0.0.42"), ("save", "now")];
    user.luci.login("bob", Role::Administrator).await.submit(&format!("{add}?kind=ip"), add, &theirs).await;
    user.conf_has("10.0.0.42", true).await;
    user.click(&["@review-draft", "@move-draft"]).await;
    user.holds("!document.querySelector('[data-test=moved]')").await;
    user.click(&["@apply-draft"]).await;
    user.conf_has("10.0.0.41", true).await;
    user.conf_has("10.0.0.42", true).await;
}

async fn export_events(user: &mut User) {
    user.begin(2).await;
    user.click(&["@tab-events"]).await;
    user.sees("@events-csv", "CSV").await;
    user.count_click("the download");
    let csv =
        user.window.ask("fetch(document.querySelector('[data-test=events-csv]').href).then(file => file.text())").await;
    assert!(csv.as_str().is_some_and(|csv| csv.contains("node2 was fenced")), "{csv}");
}

async fn add_viewer_and_token(user: &mut User) {
    user.begin(8).await;
    user.click(&["@nav-users"]).await;
    user.fill("#name", "carol").await;
    user.fill("#password", "first horse 1").await;
    user.click(&["@add-user"]).await;
    user.sees("@flash", "carol").await;
    user.click(&["@account", "@new-token-open"]).await;
    user.fill("#token-name", "monitoring").await;
    user.click(&["@add-token"]).await;
    user.sees("@new-token", "").await;
}

async fn search(user: &mut User) {
    user.begin(0).await;
    user.press("/east").await;
    user.sees("@suggestions [aria-selected=true]", "failover domain").await;
    user.press(ENTER).await;
    user.holds("location.pathname.endsWith('/failover-domains/east')").await;
}

async fn correct_node(user: &mut User) {
    user.begin(7).await;
    let beta = Fake::new();
    let port = beta.node("node5").await.address.port();
    // This server is not a ricci, so the connection step fails.
    let wrong = crate::fake::serve("other", ([127, 0, 0, 1], 0).into(), axum::Router::new()).address.port();
    user.click(&["@nav-clusters", "@create-cluster"]).await;
    user.fill("#name", "beta").await;
    user.fill("#node-0-name", &format!("ndoe5{TAB}127.0.0.1{TAB}{wrong}{TAB}{TAB}{PASSWORD}")).await;
    user.click(&["@submit-create"]).await;
    user.sees("@task-failed", "name or address before you retry").await;
    assert_complete(&user.window, "everyday-wrong-node").await;
    user.fill("#node-0-name", &format!("node5{TAB}{TAB}{port}")).await;
    user.click(&["@retry", "@confirm-pairing"]).await;
    user.sees("@task-done", "beta").await;
    let conf = beta.change(|world| world.nodes["node5"].conf.clone()).expect("conf");
    assert!(conf.contains("node5") && !conf.contains("ndoe5"), "{conf}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeat_files_are_read_from_a_node_and_drawn() {
    let mut user = User::log_in().await;
    let node = Fake::new().node("web1").await;
    user.begin(6).await;
    user.click(&["@nav-clusters", "@create-cluster", "@import-heartbeat"]).await;
    user.fill("#host", &format!("127.0.0.1{TAB}{}{ENTER}", node.address.port())).await;
    user.sees("@fingerprint", &backend::tls::spoken_fingerprint(&node.fingerprint)).await;
    user.fill("#source-secret", "wrong").await;
    user.click(&["@read-files"]).await;
    user.sees("@form-error", "password").await;
    assert_complete(&user.window, "everyday-heartbeat-node").await;
    user.fill("#source-secret", PASSWORD).await;
    user.click(&["@read-files"]).await;
    user.sees("@groups-of-web1 li:nth-child(2)", "fs srv").await;
    user.sees("@groups-of-web2", "Takes over").await;
    assert_complete(&user.window, "everyday-heartbeat-preview").await;
    user.window.driver.quit().await.expect("the window closes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn load_balancer_test_fills_in_the_checklist() {
    let mut user = User::log_in().await;
    let add = "/clusters/alpha/add-resource";
    let config = "virtual=192.0.2.80:80\n    real=192.0.2.11:80 masq\n    real=192.0.2.12:80 gate\n    \
        real=198.51.100.13:81 ipip\n";
    let fields = [("kind", "lvs"), ("a-name", "www"), ("a-config", config)];
    user.luci.login_again("admin").await.submit(&format!("{add}?kind=lvs"), add, &fields).await;
    user.begin(3).await;
    user.click(&["@tab-resources", "[href$='lvs/www']"]).await;
    user.sees("@masq-forwarding", "not checked").await;
    user.click(&["@test-servers"]).await;
    for (item, text) in
        [("@masq-forwarding", "Affected: node2"), ("@gate-same-segment", "passed"), ("@ipip-same-port", "failed")]
    {
        user.sees(item, text).await;
    }
    assert_complete(&user.window, "everyday-checklist").await;
    user.window.driver.quit().await.expect("the window closes");
}
