//! Opens every page in a real browser at two widths, in both themes, in all languages, with and without JavaScript;
//! `cargo xtask test --all` covers every combination. Fails on untranslated text, horizontal overflow or any finding
//! of axe-core. The pages come from the route table, so a new page without a URL here fails. Screenshots go to
//! `target/screenshots/pages`.

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Mutex;

use crate::fake::Fake;
use crate::health::{checks, survival};
use crate::history::logs;
use crate::sample::sample;
use crate::support::console::{self, TestApp};
use crate::support::scene;
use crate::support::window::{Viewport, Window, said};
use axum::http::{Method, StatusCode};
use backend::language::Language;
use backend::repo::accounts::users::Role;
use luci::http::{Route, routes};

/// URLs of pages that the route alone does not identify; `""` is the bare route.
const MORE: &[(&str, &[&str])] = &[
    ("/clusters/{cluster}/nodes/{node}/{order}", &["fence", "leave", "reboot", "acknowledge-fence"]),
    // The query makes the browser load the page again for another tab.
    ("/clusters/{cluster}/nodes/{node}", &["", "?1#system", "?2#settings"]),
    ("/clusters/{cluster}/services/{service}", &["", "?1#settings"]),
    ("/clusters/{cluster}/add-fence-device", &["", "?agent=fence_ipmilan", "?agent=fence_unheard"]),
    ("/clusters/{cluster}/add-service", &["", "?copies=all"]),
    ("/clusters/{cluster}/services/{service}/grow-folder", &["?folder=web"]),
    ("/clusters/{cluster}/services/{service}/remove-folder", &["?folder=web"]),
    ("/clusters/{cluster}/add-resource", &["", "?q=web", "?q=nothing-like-it", "?kind=ip", "?kind=fs", UNSEEN]),
    ("/clusters/{cluster}/services/{service}/add-resource", &["", "?parent=0", "?kind=script", UNSEEN]),
    ("/manual", &["", "?q=replace+node", "?q=nothing-like-it"]),
    ("/clusters", &["", "?q=web&only=problems", "?q=nothing-like-it"]),
    ("/clusters/{cluster}/events", &["", "?about=node:node1&group=fencing&words=bmc+power&problems=1"]),
    ("/clusters/{cluster}/storage", &["", "?disk=0x6001405b2", "?portal=192.0.2.1&drbd=true&sbd=true"]),
    ("/clusters/{cluster}/survival", &["?pairs=on"]),
    ("/clusters/{cluster}/what-if", &["", "?lost=node1"]),
    ("/add-notification", &["?kind=mail", "?kind=webhook"]),
    ("/clusters/{cluster}/failover-domains/{name}", &["", "?lost=node1", "?1#settings"]),
    ("/clusters/{cluster}/configure/compare", &["?from=1&to=2"]),
    ("/clusters/{cluster}/nodes/{node}/fence-instance", &["?method=0&instance=0"]),
];

/// The form of an agent that luci knows only from its metadata.
const UNSEEN: &str = "?kind=ocf&agent=ocf:acme:website";

/// That agent's metadata: long descriptions with markup, and a parameter of each type.
const WEBSITE: &str = r#"<resource-agent name="website"><shortdesc lang="en">Serves a web site</shortdesc>
<longdesc lang="en">Serves a web site &lt;as fast as it can&gt;. It needs a directory, a port and a good deal of patience; the rest it finds out by itself, if it is given time.

WARNING: two of them must not share a port.</longdesc><parameters>
<parameter name="name"><content type="string"/><shortdesc lang="en">Host name</shortdesc></parameter>
<parameter name="directory" required="1" unique="1"><content type="string" default="/srv/www"/><shortdesc lang="en">Directory of the site</shortdesc>
<longdesc lang="en">Where the files of the site lie. The directory must be there before the site is started, with all files below it, and must be readable by the server.

It is not made by the agent.</longdesc></parameter>
<parameter name="port"><content type="integer" default="80" min="1" max="65535"/><shortdesc lang="en">Port</shortdesc></parameter>
<parameter name="fast"><content type="boolean" default="true"/><shortdesc lang="en">A text that is too long to be a label, because it explains everything at once</shortdesc></parameter>
<parameter name="patience"><content type="second" default="20"/></parameter>
<parameter name="protocol"><content type="select" default="h2"><option value="h1"/><option value="h2"/></content></parameter>
<parameter name="password"><content type="string"/></parameter><parameter name="binary"><content type="string"/></parameter>
<parameter name="options_that_go_to_the_server_itself_without_a_look_at_them"><content type="string"/></parameter>
<parameter name="log"><content type="string"/></parameter><parameter name="pidfile"><content type="string"/></parameter>
<parameter name="docroot" deprecated="1"><content type="string"/></parameter></parameters>
<actions><action name="start" timeout="40s"/><action name="stop" timeout="60s"/>
<action name="monitor" timeout="30s" interval="10s" depth="0"/><action name="monitor" timeout="45s" interval="30s" depth="10"/>
<action name="validate-all" timeout="5s"/></actions></resource-agent>"#;

/// Routes that render no page.
const NO_PAGE: &[&str] = &[
    "/static/{*path}",
    "/favicon.ico",
    "/",
    "/setup",
    "/login",
    "/metrics",
    "/audit/file",
    // Only for a task that has generated a password.
    "/tasks/{task}/login",
    // Only for a replicated database; `replication` opens them.
    "/clusters/{cluster}/services/{service}/database",
    "/clusters/{cluster}/services/{service}/add-copy",
    "/clusters/{cluster}/services/{service}/remove-copy",
    "/clusters/{cluster}/services/{service}/rolling-restart",
    "/clusters/{cluster}/services/{service}/rebuild-copy",
    "/clusters/{cluster}/services/{service}/discard-data",
    "/clusters/{cluster}/services/{service}/accept-loss",
    "/clusters/{cluster}/services/{service}/start-empty",
    // `applications` opens it.
    "/clusters/{cluster}/services/{service}/container-log",
    // `database_backups` opens these.
    "/clusters/{cluster}/services/{service}/backups",
    "/clusters/{cluster}/services/{service}/turn-off-backups",
    "/clusters/{cluster}/services/{service}/restore",
    "/clusters/{cluster}/services/{service}/test-restore",
    "/clusters/{cluster}/events/file",
    "/clusters/{cluster}/availability/file",
];

/// Route parameter values for the fixture's objects.
fn values(route: &str, task: &str) -> Vec<(&'static str, String)> {
    let named = match route {
        path if path.contains("fence-devices") => "apc",
        path if path.contains("failover-domains") => "east",
        path if path.contains("/resources/{kind}") => "10.0.0.10",
        _ => "operator",
    };
    [
        ("{cluster}", "alpha"),
        ("{task}", if route.contains("/drills/") { "drill-1" } else { task }),
        ("{node}", "node1"),
        ("{service}", "service:web"),
        ("{place}", "0"),
        ("{name}", named),
        ("{kind}", "ip"),
        ("{version}", "2"),
        ("{domain}", "east"),
        ("{device}", "apc"),
        ("{channel}", "1"),
        ("{*path}", "docs/guides/watchdog.md"),
    ]
    .map(|(place, value)| (place, value.to_owned()))
    .into()
}

/// The URLs of a route's page.
fn addresses(route: &Route, task: &str) -> Vec<String> {
    let more = MORE.iter().find(|(path, _)| *path == route.path).map_or(&[""][..], |(_, more)| more);
    let mut all = Vec::new();
    for rest in more {
        let path = match route.path.strip_suffix("{order}") {
            Some(stem) => format!("{stem}{rest}"),
            None => format!("{}{rest}", route.path),
        };
        let path = values(route.path, task).iter().fold(path, |path, (place, value)| path.replace(place, value));
        assert!(!path.contains('{'), "say in this test what stands in {path}");
        all.push(path);
    }
    all
}

/// All pages of an administrator.
pub(crate) fn pages(task: &str) -> Vec<String> {
    let draws = |route: &&Route| {
        route.method == Method::GET
            && !route.path.starts_with("/api/")
            && !route.path.ends_with("-stream")
            && !NO_PAGE.contains(&route.path)
    };
    let mut pages: Vec<String> = routes().iter().filter(draws).flat_map(|route| addresses(route, task)).collect();
    pages.push("/no-such-page".into());
    pages.push("/clusters/no-such-cluster".into());
    pages
}

/// A healthy cluster with an object of every type.
pub(crate) async fn furnish(luci: &TestApp, fake: &Fake) -> String {
    fake.change(|world| world.resource_agents.insert("ocf:acme:website".into(), WEBSITE.into()));
    let (mut browser, task) = scene::cluster(luci, fake).await;
    luci.login("operator", Role::Operator).await;
    logs::store_a_day(luci).await;
    let token = [("token-name", "backup"), ("token-role", "viewer"), ("token-cluster", "alpha")];
    let drill = survival::sample(luci.app.cluster("alpha").await.expect("alpha").id);
    luci.app.repo.add_drill(&drill).await.expect("drill");
    browser.submit("/account", "/account/tokens", &token).await;
    let hook = [("kind", "webhook"), ("name", "ops"), ("url", "http://127.0.0.1:1/hook")];
    browser.submit("/add-notification", "/add-notification", &hook).await;
    browser.submit("/notifications", "/notifications/1/test", &[]).await;
    browser.wait_for("/notifications", "data-test=\"not-sent\"").await;
    browser.submit("/clusters/alpha/configure", "/clusters/alpha/draft/begin", &[]).await;
    browser.wait_for("/clusters/alpha/add-resource", "agent-ocf:acme:website").await;
    fake.change(|world| world.failover("web"));
    browser.wait_for("/clusters/alpha/events", "data-test=\"lanes\"").await;
    task
}

/// A cluster with everything that pages can show; its third node does not answer.
async fn stage(luci: &TestApp, fake: &Fake) -> String {
    let task = Box::pin(furnish(luci, fake)).await;
    let mut browser = luci.login_again("admin").await;
    fake.change(|world| world.nodes.get_mut("node2").expect("node").fault = Some(checks::wear_out));
    browser.submit("/clusters/alpha/checks", "/clusters/alpha/checks", &[]).await;
    browser.wait_for("/clusters/alpha/checks", "data-test=\"finding\"").await;
    fake.change(|world| world.nodes.get_mut("node3").expect("node").hung = true);
    task
}

/// Returns the findings of axe-core, for all rules or the named ones. axe-core yields through timers, which never fire
/// with JavaScript disabled, so in that case their callbacks run immediately. The menu and the top bar are skipped if
/// this window has checked exactly the same ones with these rules, width and theme.
const AXE: &str = r#"((rules, timers) => {
  if (!timers) window.setTimeout = (work) => { Promise.resolve().then(work); return 0; };
  const frame = [...document.querySelectorAll(".frame > :is(.side, .top)")];
  const key = JSON.stringify([rules, timers, innerWidth, matchMedia("(prefers-color-scheme: dark)").matches, frame.map((e) => e.outerHTML)]);
  const digest = "checked " + [...key].reduce((sum, letter) => (sum * 31 + letter.codePointAt(0)) % 2147483647, 0);
  const context = frame.length && digest in sessionStorage ? {exclude: frame} : document;
  sessionStorage[digest] = "";
  return axe.run(context, {resultTypes: ["violations"], rules: {"target-size": {enabled: true}, ...(rules.off || {})}, ...(rules.only ? {runOnly: rules.only} : {})}).then((r) => r.violations
  .map((v) => v.id + ": " + v.nodes.slice(0, 3).map((n) => n.html.slice(0, 160) + " (" + (n.any[0] || n.all[0] || n.none[0] || {message: ""}).message + ")").join(" | ")));
})"#;

/// All rules of axe-core.
const ALL: &str = "{}";
/// Rules that do not depend on colours.
const WORDS: &str = "{off: {'color-contrast': {enabled: false}, 'link-in-text-block': {enabled: false}}}";
/// Rules that depend on the theme.
const COLOURS: &str = "{only: ['color-contrast', 'link-in-text-block']}";
/// Rules that depend on the theme or the window width.
const LOOKED_AT: &str =
    "{only: ['target-size', 'scrollable-region-focusable', 'meta-viewport', 'color-contrast', 'link-in-text-block']}";

/// The widths and themes to test on a loaded page, each with its axe-core rules. Translation and overflow are always
/// checked.
type Viewports = &'static [(Viewport, Option<&'static str>)];

/// One pass over all pages, with or without JavaScript, alternating between two languages.
struct Round {
    script: bool,
    languages: [Language; 2],
    looks: Viewports,
}

pub(crate) const WIDE: Viewport = Viewport { width: 1280, dark: false };
const WIDE_DARK: Viewport = Viewport { width: 1280, dark: true };
const NARROW: Viewport = Viewport { width: 390, dark: false };
const NARROW_DARK: Viewport = Viewport { width: 390, dark: true };

const IN_ENGLISH: Viewports = &[(WIDE, Some(ALL)), (NARROW_DARK, Some(LOOKED_AT))];
const IN_BOTH_WIDTHS: Viewports = &[(WIDE, None), (NARROW, None)];
const IN_EVERY_WAY: Viewports =
    &[(WIDE, Some(ALL)), (WIDE_DARK, Some(ALL)), (NARROW_DARK, Some(ALL)), (NARROW, Some(ALL))];

/// Covers every page in every language, both widths and both themes, with and without JavaScript. Every axe-core rule
/// runs on every page; rules that depend on width or theme run in both variants.
const COVERING: &[Round] = &[
    Round { script: true, languages: [Language::English; 2], looks: IN_ENGLISH },
    Round { script: true, languages: [Language::Simplified, Language::Traditional], looks: IN_BOTH_WIDTHS },
    Round {
        script: false,
        languages: [Language::Traditional, Language::Simplified],
        looks: &[(NARROW, Some(WORDS)), (WIDE_DARK, Some(COLOURS))],
    },
];

/// Every combination of them.
const COMPLETE: &[Round] = &[
    Round { script: true, languages: [Language::English; 2], looks: IN_EVERY_WAY },
    Round { script: true, languages: [Language::Simplified; 2], looks: IN_EVERY_WAY },
    Round { script: true, languages: [Language::Traditional; 2], looks: IN_EVERY_WAY },
    Round { script: false, languages: [Language::English; 2], looks: IN_EVERY_WAY },
    Round { script: false, languages: [Language::Simplified; 2], looks: IN_EVERY_WAY },
    Round { script: false, languages: [Language::Traditional; 2], looks: IN_EVERY_WAY },
];

/// Number of rounds that run in parallel, each in two windows. Pages that query the hung node wait for up to 35 s, and
/// the other windows use that time.
const AT_ONCE: usize = 3;

/// The screenshot file name of a page.
pub(crate) fn file_name(page: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() || letter == '-' { letter } else { '_' };
    // Task names differ between runs.
    let page = if page.starts_with("/tasks/") { "/tasks/one" } else { page };
    page.trim_start_matches('/').chars().map(plain).collect()
}

/// The findings, each reported once per page.
#[derive(Default)]
struct PageFindings(BTreeSet<String>);

impl PageFindings {
    fn add(&mut self, page: &str, how: &str, found: Vec<String>) {
        self.0.extend(found.into_iter().map(|text| format!("{page} [{how}]: {text}")));
    }
}

/// Checks the open page in one language: translation and overflow in every width and theme, and the axe-core rules.
/// Also takes screenshots if JavaScript is enabled.
async fn inspect(
    window: &Window,
    page: &str,
    (language, script): (Language, bool),
    looks: Viewports,
    complaints: &mut PageFindings,
) {
    let pictures = PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../target/screenshots/pages"));
    if looks.iter().any(|(_, rules)| rules.is_some()) {
        window.load_axe().await;
    }
    for (look, rules) in looks {
        window.look(*look).await;
        let how = format!("{} {}{}", language.tag(), look.name(), if script { "" } else { " no script" });
        complaints.add(page, &how, window.findings(language, script).await);
        if let Some(rules) = rules {
            complaints.add(page, &how, said(&window.ask(&format!("{AXE}({rules}, {script})")).await));
        }
        if script {
            let name = format!("{}.png", file_name(page));
            window.picture(&pictures.join(language.tag()).join(look.name()).join(name)).await;
        }
    }
}

/// Checks an open English page that has no URL of its own, and saves screenshots of it.
pub(crate) async fn assert_complete(window: &Window, name: &str) {
    let mut complaints = PageFindings::default();
    inspect(window, name, (Language::English, true), IN_ENGLISH, &mut complaints).await;
    window.look(WIDE).await;
    assert!(complaints.0.is_empty(), "{:#?}", complaints.0);
}

/// Checks the pages that `next` hands out, each with its position in the list.
async fn look_over(base: &str, round: &Round, next: impl Fn() -> Option<(usize, String)>) -> PageFindings {
    let (window, mut complaints) = (Window::open().await, PageFindings::default());
    let mut is_logged_in = false;
    while let Some((place, page)) = next() {
        if page != "/login" && !std::mem::replace(&mut is_logged_in, true) {
            window.allow_script(true).await;
            scene::log_in(&window, base).await;
        }
        let language = round.languages[place % 2];
        window.allow_script(round.script).await;
        window.accept_language(language.tag()).await;
        window.visit(&format!("{base}{page}")).await;
        inspect(&window, &page, (language, round.script), round.looks, &mut complaints).await;
    }
    window.driver.quit().await.expect("the window closes");
    complaints
}

/// Two windows work from both ends of the list, so neither is idle, and each sees few variants of the menu.
async fn run_round(base: &str, round: &Round, pages: &[String]) -> [PageFindings; 2] {
    let all = std::iter::once("/login".to_owned()).chain(pages.iter().cloned()).enumerate();
    let mut all: VecDeque<(usize, String)> = all.collect();
    // The login page is only shown to a window that has not logged in.
    let login = Mutex::new(all.pop_front());
    let left = Mutex::new(all);
    let first = || login.lock().expect("lock").take().or_else(|| left.lock().expect("lock").pop_front());
    let last = || left.lock().expect("lock").pop_back();
    let (front, back) = tokio::join!(look_over(base, round, first), look_over(base, round, last));
    [front, back]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_page_is_complete_in_every_language_width_and_theme() {
    every_page_is_complete(COVERING).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
async fn every_page_is_complete_in_every_combination() {
    every_page_is_complete(COMPLETE).await;
}

async fn every_page_is_complete(rounds: &[Round]) {
    let fake = Fake::new();
    let luci = TestApp::new().await;
    let task = stage(&luci, &fake).await;
    let base = scene::serve(&luci).await;
    let pages = pages(&task);
    // In a sample, each round has other pages.
    let part = |turn| Vec::from_iter(sample(pages.iter().cycle().skip(turn).take(pages.len()).cloned()));
    let parts = Vec::from_iter((0..AT_ONCE).map(part));
    let mut complaints = Vec::new();
    for rounds in rounds.chunks(AT_ONCE) {
        let rounds = rounds.iter().zip(&parts).map(|(round, pages)| run_round(&base, round, pages));
        complaints.extend(futures_util::future::join_all(rounds).await.into_iter().flatten());
    }
    let told: BTreeSet<String> = complaints.into_iter().flat_map(|complaints| complaints.0).collect();
    let told: Vec<String> = told.into_iter().collect();
    assert!(told.is_empty(), "{} findings on {} pages:\n{}", told.len(), pages.len(), told.join("\n"));
}

/// Pages reachable only through a form: the secret with its QR code, the recovery codes, and the second login step.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pages_of_a_second_factor_are_complete_in_every_language_width_and_theme() {
    let luci = TestApp::new().await;
    luci.login("admin", Role::Administrator).await;
    let base = scene::serve(&luci).await;
    let window = Window::open().await;
    let mut complaints = PageFindings::default();
    scene::log_in(&window, &base).await;
    for language in Language::ALL {
        let looks = if language == Language::English { IN_ENGLISH } else { IN_BOTH_WIDTHS };
        window.accept_language(language.tag()).await;
        luci.app.repo.demand_factor(Some(Role::Viewer)).await.expect("database");
        window.visit(&format!("{base}/clusters")).await;
        window.driver.find(thirtyfour::By::Css("[data-test=factor-demanded]")).await.expect("it is demanded");
        inspect(&window, "/account/second-factor/demanded", (language, true), looks, &mut complaints).await;
        luci.app.repo.demand_factor(None).await.expect("database");
        scene::begin_factor(&window, &base).await;
        inspect(&window, "/account/second-factor/begin", (language, true), looks, &mut complaints).await;
        scene::confirm_factor(&window).await;
        inspect(&window, "/account/second-factor/confirm", (language, true), looks, &mut complaints).await;
        window.visit(&format!("{base}/account/second-factor")).await;
        inspect(&window, "/account/second-factor/on", (language, true), looks, &mut complaints).await;
        scene::begin_login(&window, &base).await;
        inspect(&window, "/login/code", (language, true), looks, &mut complaints).await;
        let admin = luci.app.repo.user_by_name("admin").await.expect("database").expect("admin").id;
        assert!(luci.app.repo.remove_factor(admin).await.expect("database"), "it was on");
    }
    window.driver.quit().await.expect("the window closes");
    let told: Vec<String> = complaints.0.into_iter().collect();
    assert!(told.is_empty(), "{} findings:\n{}", told.len(), told.join("\n"));
}

#[tokio::test]
async fn every_page_of_the_table_answers() {
    let fake = Fake::new();
    let luci = TestApp::new().await;
    let task = stage(&luci, &fake).await;
    let pages = pages(&task);
    // In parallel, because some pages wait for the hung node.
    let ask = |pages: Vec<String>, mut browser: console::Browser| async move {
        for page in pages {
            let answer = browser.get(&page).await;
            let expected = if page.contains("no-such") { StatusCode::NOT_FOUND } else { StatusCode::OK };
            assert_eq!(answer.status, expected, "give {page} an address in this test: {}", answer.text());
        }
    };
    let browser = luci.login_again("admin").await;
    futures_util::future::join_all(pages.chunks(8).map(|pages| ask(pages.to_vec(), browser.clone()))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overview_on_a_phone_shows_the_states_of_the_nodes() {
    let fake = Fake::new();
    let luci = TestApp::new().await;
    stage(&luci, &fake).await;
    let base = scene::serve(&luci).await;
    let window = Window::open().await;
    scene::log_in(&window, &base).await;
    window.look(NARROW).await;
    window.visit(&format!("{base}/clusters/alpha")).await;
    let visible = "(() => { const badge = document.querySelector('[data-test=node-node1] .badge'); \
        badge.scrollIntoView({ block: 'center' }); const box = badge.getBoundingClientRect(); \
        const seen = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2); \
        return badge.contains(seen); })()";
    assert_eq!(window.ask(visible).await, true);
    window.driver.quit().await.expect("the window closes");
}
