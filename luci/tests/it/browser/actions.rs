//! Performs every action of every page with clicks and keys in a real browser, with and without JavaScript, in all
//! languages, both themes and two widths. Results are read from the fake nodes, their configuration and luci's
//! database, never from the page under test. All visited pages and their messages must be translated and fit the
//! window. The actions come from the route table, so an untested form fails the test.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::fake::{Fake, PASSWORD, World};
use crate::support::console::{Browser, PATIENCE, TestApp};
use crate::support::scene;
use crate::support::window::{Viewport, Window};
use axum::http::{Method, StatusCode};
use backend::app::accounts::login;
use backend::language::Language;
use backend::repo::accounts::users::{Role, Theme};
use backend::repo::configuration::drafts::Draft;
use luci::http::routes;
use model::conf::load;
use model::rhel6_text::ServiceState;
use serde_json::{Value, json};

/// Fields of a form: name, value. A check box is ticked by its value; `off` clears it.
type Fields = &'static [(&'static str, &'static str)];

/// The expected effect of an action.
enum Check {
    /// The active cluster.conf of node1 contains this text.
    Conf(&'static str),
    NoConf(&'static str),
    /// The state of the nodes satisfies this condition.
    World(fn(&World) -> bool),
    /// Whether another administrator's session sees this text on a page.
    Seen(&'static str, &'static str),
    Unseen(&'static str, &'static str),
    /// That session sees fewer occurrences of this text than before.
    Fewer(&'static str, &'static str),
    /// The draft of `admin` is based on the newest version.
    Moved,
    /// How many steps the draft of `admin` has; `None`: there is none.
    Draft(Option<usize>),
    /// The preferred theme of `admin`.
    Themed(Theme),
    /// This account can log in with this password.
    Login(&'static str, &'static str),
    /// Whether the window is logged in.
    LoggedIn(bool),
    /// Whether this account has a second factor.
    Factor(&'static str, bool),
    /// A second factor is required for this role and above.
    Demanded(Option<Role>),
}

/// One action: fill in a form on a page and submit it with a button.
struct Story {
    route: &'static str,
    page: &'static str,
    /// The form's URL; `*` matches one unknown segment.
    action: &'static str,
    fields: Fields,
    /// Name and value of the button; `None`: the form's first.
    button: Option<(&'static str, &'static str)>,
    /// The URL and fields of the confirmation form, if any.
    confirm: Option<(&'static str, Fields)>,
    check: Check,
}

const fn story(route: &'static str, page: &'static str, action: &'static str, fields: Fields, check: Check) -> Story {
    Story { route, page, action, fields, button: None, confirm: None, check }
}

impl Story {
    const fn by(self, name: &'static str, value: &'static str) -> Self {
        Self { button: Some((name, value)), ..self }
    }

    const fn confirmed(self, action: &'static str, fields: Fields) -> Self {
        Self { confirm: Some((action, fields)), ..self }
    }
}

macro_rules! alpha {
    ($rest:literal) => {
        concat!("/clusters/alpha", $rest)
    };
}

macro_rules! of_cluster {
    ($rest:literal) => {
        concat!("/clusters/{cluster}", $rest)
    };
}

fn runs(world: &World, service: &str) -> bool {
    world.services.get(service).is_some_and(|one| one.state == ServiceState::Started)
}

fn accounts() -> Vec<Story> {
    vec![
        story("/login", "/login", "/login", &[("name", "admin"), ("password", "correct horse")], Check::LoggedIn(true)),
        story(
            "/users",
            "/users",
            "/users",
            &[("name", "carol"), ("password", "first horse 1"), ("everywhere", "viewer")],
            Check::Seen("/users", "carol"),
        ),
        story(
            "/users/{name}/roles",
            "/users/carol",
            "/users/carol/roles",
            &[("everywhere", "operator")],
            Check::Seen("/users/carol", "value=\"operator\" selected"),
        ),
        story(
            "/users/{name}/password",
            "/users/carol",
            "/users/carol/password",
            &[("password", "second horse 2")],
            Check::Login("carol", "second horse 2"),
        ),
        story(
            "/users/{name}/sessions/{session}/end",
            "/users/carol",
            "/users/carol/sessions/*/end",
            &[],
            Check::Fewer("/users/carol", "/sessions/"),
        ),
        story(
            "/users/{name}/tokens/{token}/revoke",
            "/users/dave",
            "/users/dave/tokens/*/revoke",
            &[],
            Check::Fewer("/users/dave", "/tokens/"),
        ),
        story(
            "/users/{name}/status",
            "/users/carol",
            "/users/carol/status",
            &[],
            Check::Seen("/users/carol", "enable-user"),
        ),
        story(
            "/users/{name}/remove",
            "/users/carol/remove",
            "/users/carol/remove",
            &[],
            Check::Unseen("/users", "carol"),
        ),
        story(
            "/account/preferences",
            "/account",
            "/account/preferences",
            &[("theme", "dark")],
            Check::Themed(Theme::Dark),
        ),
        story(
            "/account/preferences",
            "/account",
            "/account/preferences",
            &[("theme", "auto")],
            Check::Themed(Theme::Auto),
        ),
        story(
            "/account/tokens",
            "/account",
            "/account/tokens",
            &[("token-name", "nightly"), ("token-role", "viewer")],
            Check::Seen("/users/admin", "nightly"),
        ),
        story(
            "/account/tokens/{token}/revoke",
            "/account",
            "/account/tokens/*/revoke",
            &[],
            Check::Fewer("/users/admin", "/tokens/"),
        ),
        story(
            "/account/sessions/{session}/end",
            "/account",
            "/account/sessions/*/end",
            &[],
            Check::Fewer("/users/admin", "/sessions/"),
        ),
    ]
}

/// Nothing listens at this address, so delivery fails and can be retried.
const DEAF: &str = "http://127.0.0.1:9/hook";

fn notifications() -> Vec<Story> {
    let page = "/notifications";
    vec![
        story(
            "/add-notification",
            "/add-notification?kind=webhook",
            "/add-notification",
            &[("name", "hook"), ("url", DEAF)],
            Check::Seen(page, "channel-hook"),
        ),
        story(
            "/notifications/{channel}",
            "/notifications/1",
            "/notifications/1",
            &[("name", "bell")],
            Check::Seen(page, "channel-bell"),
        ),
        story(
            "/notifications/{channel}/test",
            page,
            "/notifications/1/test",
            &[],
            Check::Seen(page, "data-test=\"not-sent\""),
        ),
        story(
            "/notification-messages/{message}/resend",
            page,
            "/notification-messages/*/resend",
            &[],
            Check::Seen("/audit", "resend-notification"),
        ),
        story(
            "/notifications/{channel}/remove",
            "/notifications/1/remove",
            "/notifications/1/remove",
            &[],
            Check::Unseen(page, "channel-bell"),
        ),
        story(
            of_cluster!("/planned-work"),
            alpha!("/availability"),
            alpha!("/planned-work"),
            &[],
            Check::Seen(alpha!("/availability"), "data-test=\"end-work\""),
        ),
    ]
}

/// Runs last, because these actions end the session.
fn farewell() -> Vec<Story> {
    vec![
        story("/login", "/login", "/login", &[("name", "admin"), ("password", "correct horse")], Check::LoggedIn(true)),
        story(
            "/account/password",
            "/account",
            "/account/password",
            &[("old", "correct horse"), ("password", "another horse 9"), ("again", "another horse 9")],
            Check::Login("admin", "another horse 9"),
        ),
        story(
            "/login",
            "/login",
            "/login",
            &[("name", "admin"), ("password", "another horse 9")],
            Check::LoggedIn(true),
        ),
        story("/logout", "/clusters", "/logout", &[], Check::LoggedIn(false)),
    ]
}

fn operations() -> Vec<Story> {
    vec![
        story(of_cluster!("/lock"), alpha!(""), alpha!("/lock"), &[], Check::World(|world| world.locked))
            .by("verb", "lock")
            .confirmed(alpha!("/lock"), &[]),
        story(of_cluster!("/lock"), alpha!(""), alpha!("/lock"), &[], Check::World(|world| !world.locked))
            .by("verb", "unlock")
            .confirmed(alpha!("/lock"), &[]),
        story(
            of_cluster!("/services/{service}/request"),
            alpha!("/services/service:db"),
            alpha!("/services/service:db/request"),
            &[],
            Check::World(|world| runs(world, "service:db")),
        )
        .by("verb", "enable"),
        story(
            of_cluster!("/services-request"),
            alpha!("/services"),
            alpha!("/services-request"),
            &[("service", "service:db")],
            Check::World(|world| !runs(world, "service:db")),
        )
        .by("verb", "disable")
        .confirmed(alpha!("/services-request"), &[]),
        story(
            of_cluster!("/nodes-order"),
            alpha!("/nodes"),
            alpha!("/nodes-order"),
            &[("node", "node3")],
            Check::World(|world| !world.nodes["node3"].running),
        )
        .by("order", "leave")
        .confirmed(alpha!("/nodes/node3/leave"), &[]),
        story(
            of_cluster!("/nodes/{node}/{order}"),
            alpha!("/nodes/node3"),
            alpha!("/nodes/node3/join"),
            &[],
            Check::World(|world| world.nodes["node3"].running),
        ),
        story(
            of_cluster!("/nodes/{node}/{order}"),
            alpha!("/nodes/node3/fence"),
            alpha!("/nodes/node3/fence"),
            &[],
            Check::World(|world| world.fenced.contains_key("node3")),
        ),
        story(
            of_cluster!("/nodes/{node}/fence-test"),
            alpha!("/nodes/node1/fence-test"),
            alpha!("/nodes/node1/fence-test"),
            &[],
            Check::World(|world| !world.fence_tests.is_empty()),
        ),
        // It queries the fence devices, too. Opening the page has done so already, but without an audit entry.
        story(
            of_cluster!("/checks"),
            alpha!("/checks"),
            alpha!("/checks"),
            &[],
            Check::Seen("/audit", "check-cluster"),
        ),
        story(
            of_cluster!("/risks"),
            alpha!("/risks"),
            alpha!("/risks"),
            &[("reason", "test cluster")],
            Check::Seen(alpha!("/risks"), "data-test=\"risk\""),
        ),
        story(
            of_cluster!("/storage"),
            alpha!("/storage"),
            alpha!("/storage"),
            &[("add", "5G")],
            Check::World(|world| !world.storage_steps.is_empty()),
        )
        .by("plan", "grow-volume"),
        story(
            "/clusters-order",
            "/clusters",
            "/clusters-order",
            &[("cluster", "alpha")],
            Check::World(|world| world.nodes.values().all(|node| !node.running)),
        )
        .by("order", "stop")
        .confirmed("/clusters-order", &[]),
        story(
            "/clusters-order",
            "/clusters",
            "/clusters-order",
            &[("cluster", "alpha")],
            Check::World(|world| ["node1", "node2", "node3"].iter().all(|node| world.nodes[*node].running)),
        )
        .by("order", "start"),
    ]
}

fn settings() -> Vec<Story> {
    const QUORUM: (&str, &str, &str) =
        (of_cluster!("/configure/quorum"), alpha!("/configure/quorum"), alpha!("/configure/quorum"));
    const NETWORK: (&str, &str, &str) =
        (of_cluster!("/configure/network"), alpha!("/configure/network"), alpha!("/configure/network"));
    let on = |of: (&'static str, &'static str, &'static str), fields, check| story(of.0, of.1, of.2, fields, check);
    vec![
        on(QUORUM, &[("a-wait_for_all", "1")], Check::Conf("wait_for_all=\"1\"")),
        on(QUORUM, &[("node-2-value", "2")], Check::Conf("votes=\"2\"")),
        on(QUORUM, &[("node-2-value", "1")], Check::NoConf("votes=\"2\"")),
        on(
            QUORUM,
            &[("a-host", "witness"), ("heuristic-0-name", "gw"), ("heuristic-0-program", "/bin/true")],
            Check::Conf("<heuristic name=\"gw\" program=\"/bin/true\"/>"),
        ),
        on(QUORUM, &[], Check::NoConf("qdevice")).by("remove", "1"),
        on(NETWORK, &[("a-token", "5 s")], Check::Conf("token=\"5000\"")),
        on(
            NETWORK,
            &[("node-0-value", "n1-b"), ("node-1-value", "n2-b"), ("node-2-value", "n3-b")],
            Check::Conf("<altname name=\"n3-b\"/>"),
        ),
        on(NETWORK, &[("a-link1-mcastport", "7000")], Check::Conf("<interface ringnumber=\"1\" mcastport=\"7000\"/>")),
        story(
            of_cluster!("/configure/logging"),
            alpha!("/configure/logging"),
            alpha!("/configure/logging"),
            &[("a-corosync-debug", "on"), ("a-sub-TOTEM-debug", "off")],
            Check::Conf("<logging_daemon name=\"corosync\" subsys=\"TOTEM\" debug=\"off\"/>"),
        ),
        story(
            of_cluster!("/configure/fence-daemon"),
            alpha!("/configure/fence-daemon"),
            alpha!("/configure/fence-daemon"),
            &[("a-post_fail_delay", "4")],
            Check::Conf("post_fail_delay=\"4\""),
        ),
        story(
            of_cluster!("/configure/rgmanager"),
            alpha!("/configure/rgmanager"),
            alpha!("/configure/rgmanager"),
            &[("a-watchdog", "/dev/watchdog")],
            Check::Conf("watchdog=\"/dev/watchdog\""),
        ),
        story(
            of_cluster!("/configure/connectivity"),
            alpha!("/configure/connectivity"),
            alpha!("/configure/connectivity"),
            &[("target-0-name", "gateway"), ("target-0-address", "192.0.2.254")],
            Check::Conf("<target name=\"gateway\" address=\"192.0.2.254\"/>"),
        ),
    ]
}

fn names_and_tags() -> Vec<Story> {
    vec![
        story(
            of_cluster!("/services/{service}/copy"),
            alpha!("/services/service:web/copy"),
            alpha!("/services/*/copy"),
            &[
                ("name", "twin"),
                ("resource-0-device", "/dev/vg0/twin"),
                ("resource-0-mountpoint", "/srv/twin"),
                ("resource-0.0-file", "/etc/init.d/twin"),
                ("resource-1-address", "10.0.0.77"),
            ],
            Check::Conf("10.0.0.77"),
        ),
        story(
            of_cluster!("/services/{service}/rename"),
            alpha!("/services/service:twin/rename"),
            alpha!("/services/*/rename"),
            &[("name", "trial")],
            Check::Conf("instance=\"twin\""),
        ),
        story(
            of_cluster!("/services/{service}/tags"),
            alpha!("/services/service:trial/tags"),
            alpha!("/services/*/tags"),
            &[("tags", "lab")],
            Check::Conf("tags=\"lab\""),
        ),
        story(
            of_cluster!("/services-tags"),
            alpha!("/services?tag=lab"),
            alpha!("/services-request"),
            &[("tag", "lab")],
            Check::Conf("tags=\"lab,old\""),
        )
        .by("tags", "change")
        .confirmed(alpha!("/services-tags"), &[("add", "old")]),
        story(
            of_cluster!("/services/{service}/delete"),
            alpha!("/services/service:trial/delete"),
            alpha!("/services/*/delete"),
            &[],
            Check::NoConf("10.0.0.77"),
        ),
        story(
            of_cluster!("/tags"),
            alpha!("/tags"),
            alpha!("/tags"),
            &[("tags", "berlin")],
            Check::Seen("/clusters", "berlin"),
        ),
    ]
}

fn things() -> Vec<Story> {
    vec![
        story(
            of_cluster!("/nodes/{node}/properties"),
            alpha!("/nodes/node2"),
            alpha!("/nodes/node2/properties"),
            &[("votes", "3")],
            Check::Conf("votes=\"3\""),
        ),
        story(
            of_cluster!("/nodes/{node}/fence-methods"),
            alpha!("/nodes/node1"),
            alpha!("/nodes/node1/fence-methods"),
            &[("name", "backup")],
            Check::Conf("<method name=\"backup\""),
        ),
        story(
            of_cluster!("/nodes/{node}/fence-instance"),
            alpha!("/nodes/node1/fence-instance?method=0&instance=0"),
            alpha!("/nodes/node1/fence-instance"),
            &[("a-port", "77")],
            Check::Conf("port=\"77\""),
        ),
        story(
            of_cluster!("/add-fence-device"),
            alpha!("/add-fence-device?agent=fence_ipmilan"),
            alpha!("/add-fence-device"),
            &[("name", "ipmi")],
            Check::Conf("name=\"ipmi\""),
        )
        .by("save", "now"),
        story(
            of_cluster!("/fence-key"),
            alpha!("/add-fence-device?agent=fence_xvm"),
            alpha!("/fence-key"),
            &[],
            Check::World(|world| world.nodes.values().all(|node| node.fence_key.is_some())),
        ),
        story(
            of_cluster!("/fence-key/file"),
            alpha!("/add-fence-device?agent=fence_xvm"),
            alpha!("/fence-key/file"),
            &[],
            Check::Seen("/audit", "download-fence-key"),
        ),
        story(
            of_cluster!("/fence-devices/{name}"),
            alpha!("/fence-devices/ipmi"),
            alpha!("/fence-devices/ipmi"),
            &[("name", "bmc")],
            Check::Conf("name=\"bmc\""),
        )
        .by("save", "now"),
        story(
            of_cluster!("/fence-devices/{name}/delete"),
            alpha!("/fence-devices/bmc"),
            alpha!("/fence-devices/bmc/delete"),
            &[],
            Check::NoConf("name=\"bmc\""),
        ),
        story(
            of_cluster!("/watchdog"),
            alpha!("/watchdog"),
            alpha!("/watchdog"),
            &[("timeout", "7")],
            Check::Conf("agent=\"fence_watchdog\""),
        ),
        story(
            of_cluster!("/fence-devices/{name}/delete"),
            alpha!("/watchdog"),
            alpha!("/fence-devices/watchdog/delete"),
            &[("detach", "on")],
            Check::NoConf("fence_watchdog"),
        ),
        story(
            of_cluster!("/move-secrets"),
            alpha!("/fence-devices"),
            alpha!("/move-secrets"),
            &[],
            Check::Conf("passwd=\"secret:"),
        ),
        story(
            of_cluster!("/add-failover-domain"),
            alpha!("/add-failover-domain"),
            alpha!("/add-failover-domain"),
            &[("name", "west"), ("node", "node2")],
            Check::Conf("name=\"west\""),
        ),
        story(
            of_cluster!("/failover-domains/{name}"),
            alpha!("/failover-domains/west"),
            alpha!("/failover-domains/west"),
            &[("name", "north")],
            Check::Conf("name=\"north\""),
        ),
        story(
            of_cluster!("/failover-domains/{name}/delete"),
            alpha!("/failover-domains/north"),
            alpha!("/failover-domains/north/delete"),
            &[],
            Check::NoConf("name=\"north\""),
        ),
        story(
            of_cluster!("/add-resource"),
            alpha!("/add-resource?kind=ip"),
            alpha!("/add-resource"),
            &[("a-address", "10.0.0.77")],
            Check::Conf("10.0.0.77"),
        ),
        story(
            of_cluster!("/resources/{kind}/{name}"),
            alpha!("/resources/ip/10.0.0.77"),
            alpha!("/resources/ip/10.0.0.77"),
            &[("a-address", "10.0.0.78")],
            Check::Conf("10.0.0.78"),
        ),
        story(
            of_cluster!("/resources/{kind}/{name}/delete"),
            alpha!("/resources/ip/10.0.0.78"),
            alpha!("/resources/ip/10.0.0.78/delete"),
            &[],
            Check::NoConf("10.0.0.78"),
        ),
        story(
            of_cluster!("/add-service"),
            alpha!("/add-service"),
            alpha!("/add-service"),
            &[("name", "news")],
            Check::Conf("name=\"news\""),
        )
        .by("save", "now"),
        story(
            of_cluster!("/services/{service}/edit"),
            alpha!("/services/service:news"),
            alpha!("/services/service:news/edit"),
            &[("recovery", "restart-disable")],
            Check::Conf("recovery=\"restart-disable\""),
        ),
        story(
            of_cluster!("/placement/relation"),
            alpha!("/placement"),
            alpha!("/placement/relation"),
            &[("names", "service:web"), ("names", "service:news"), ("first", "service:web")],
            Check::Conf("<apart services=\"service:web, service:news\"/>"),
        ),
        story(
            of_cluster!("/placement/delete"),
            alpha!("/placement"),
            alpha!("/placement/delete"),
            &[],
            Check::NoConf("<apart"),
        ),
        story(
            of_cluster!("/placement/nodes"),
            alpha!("/placement"),
            alpha!("/placement/nodes"),
            &[("attributes-node1", "site=east")],
            Check::Conf("<attribute name=\"site\" value=\"east\"/>"),
        ),
        story(
            of_cluster!("/placement/condition"),
            alpha!("/placement"),
            alpha!("/placement/condition"),
            &[("service", "service:news"), ("attribute", "site"), ("value", "east")],
            Check::Conf("<prefer attribute=\"site\" equals=\"east\"/>"),
        ),
        story(
            of_cluster!("/services/{service}/client-check"),
            alpha!("/services/service:news/client-check?type=http"),
            alpha!("/services/service:news/client-check"),
            &[("a-address", "10.0.0.79")],
            Check::Conf("<clientcheck type=\"http\" address=\"10.0.0.79\"/>"),
        ),
        tree("add-resource", "/add-resource?kind=script", "/add-resource", ONE, 1).by("save", "draft"),
        tree("add-resource", "/add-resource?kind=script", "/add-resource", TWO, 2),
        applied(Check::Conf("/etc/init.d/two")),
        tree("resources/{place}/move", "", "/resources/1/move", &[], 1).by("to", "up"),
        applied(Check::World(|world| {
            let conf = world.nodes["node1"].conf.clone().unwrap_or_default();
            conf.find("init.d/two") < conf.find("init.d/one")
        })),
        tree("resources/{place}", "/resources/0", "/resources/0", &[("a-file", "/etc/init.d/zwei")], 1)
            .by("save", "draft"),
        applied(Check::Conf("/etc/init.d/zwei")),
        tree("resources/{place}/remove", "", "/resources/0/remove", &[], 1),
        applied(Check::NoConf("/etc/init.d/zwei")),
        story(
            of_cluster!("/services/{service}/delete"),
            alpha!("/services/service:news/delete"),
            alpha!("/services/service:news/delete"),
            &[],
            Check::NoConf("name=\"news\""),
        ),
        story(
            of_cluster!("/configure/text"),
            alpha!("/configure/text"),
            alpha!("/configure/text"),
            &[("text", "s/<fencedevices>/<!-- by hand --><fencedevices>"), ("message", "by hand")],
            Check::Conf("<!-- by hand -->"),
        ),
        story(
            of_cluster!("/configure/versions/{version}/bring-back"),
            alpha!("/configure/versions/2"),
            alpha!("/configure/versions/2/bring-back"),
            &[],
            Check::NoConf("<!-- by hand -->"),
        ),
    ]
}

const ONE: Fields = &[("a-name", "one"), ("a-file", "/etc/init.d/one")];
const TWO: Fields = &[("a-name", "two"), ("a-file", "/etc/init.d/two")];

/// An edit to the resource tree of the service `news`, with the expected number of draft steps afterwards.
fn tree(route: &str, page: &str, action: &str, fields: Fields, steps: usize) -> Story {
    let routes = routes();
    let route = format!("/clusters/{{cluster}}/services/{{service}}/{route}");
    let route = routes.iter().find(|known| known.path == route).expect("a route").path;
    let news = |rest: &str| &*format!("/clusters/alpha/services/service:news{rest}").leak();
    story(route, news(page), news(action), fields, Check::Draft(Some(steps)))
}

/// Applies the draft and expects its changes to be active.
fn applied(check: Check) -> Story {
    story(of_cluster!("/draft/apply"), alpha!("/draft"), alpha!("/draft/apply"), &[], check)
}

fn draft() -> Vec<Story> {
    let token = |value: &'static [(&'static str, &'static str)], check| {
        story(
            of_cluster!("/configure/network"),
            alpha!("/configure/network"),
            alpha!("/configure/network"),
            value,
            check,
        )
    };
    vec![
        story(of_cluster!("/draft/begin"), alpha!("/configure"), alpha!("/draft/begin"), &[], Check::Draft(Some(0))),
        token(&[("a-token", "6000")], Check::Draft(Some(1))),
        story(of_cluster!("/draft/undo"), alpha!("/draft"), alpha!("/draft/undo"), &[], Check::Draft(Some(0))),
        token(&[("a-token", "7000")], Check::Draft(Some(1))),
    ]
}

/// Actions for after another user has applied a new version.
fn draft_moved() -> Vec<Story> {
    vec![
        story(of_cluster!("/draft/move"), alpha!("/draft"), alpha!("/draft/move"), &[], Check::Moved),
        story(
            of_cluster!("/draft/apply"),
            alpha!("/draft"),
            alpha!("/draft/apply"),
            &[],
            Check::Conf("token=\"7000\""),
        ),
        story(of_cluster!("/draft/begin"), alpha!("/configure"), alpha!("/draft/begin"), &[], Check::Draft(Some(0))),
        story(of_cluster!("/draft/discard"), alpha!("/draft"), alpha!("/draft/discard"), &[], Check::Draft(None)),
    ]
}

/// Finds the form and marks, in order, the steps to fill it in and submit it, or reports what is missing.
const STEPS: &str = r#"((action, fields, button) => {
  const plain = (address) => decodeURIComponent(address || "").split('#')[0];
  const wanted = new RegExp("^" + plain(action).replace(/[.?+]/g, "\\$&").replace("*", "[^/]+") + "$");
  const forms = [...document.forms].filter((form) => wanted.test(plain(form.getAttribute("action"))));
  if (!forms.length) return "no form goes to " + action;
  // Outside of the overview, the headline hides its lesser buttons. The page has them, too.
  const isLesser = (form) => Number(form.matches(".cluster-head form:has(> .aside)"));
  forms.sort((one, other) => isLesser(one) - isLesser(other));
  let missing = "";
  for (const form of forms) {
    const all = [...form.elements];
    const press = all.find((e) => e.type === "submit" && !e.disabled && (!button || (e.name === button[0] && e.value === button[1])));
    if (!press) { missing = "no such button that can be pressed"; continue; }
    const lacking = fields.find(([name]) => !all.some((e) => e.name === name && e.type !== "hidden"));
    if (lacking) { missing = "no field " + lacking[0]; continue; }
    document.querySelectorAll("[data-step]").forEach((e) => e.removeAttribute("data-step"));
    const steps = [];
    const step = (element, what, text) => {
      element.setAttribute("data-step", steps.length);
      steps.push([what, text || ""]);
    };
    const folds = new Set();
    const unfold = (element) => {
      const pane = element.closest(".pane");
      if (pane && !pane.checkVisibility() && !folds.has(pane)) {
        folds.add(pane);
        step(document.querySelector(`[data-test=pane-${pane.id}]`), "click");
      }
      const closed = [];
      for (let e = element; e; e = e.parentElement) if (e.tagName === "DETAILS" && !e.open && !folds.has(e)) closed.unshift(e);
      for (const fold of closed) { folds.add(fold); step(fold.querySelector("summary"), "click"); }
    };
    for (const [name, value] of fields) {
      const same = all.filter((e) => e.name === name && e.type !== "hidden");
      const box = same.find((e) => ["checkbox", "radio"].includes(e.type) && (e.value === value || value === "off"));
      const element = box || same[0];
      unfold(element);
      if (box) {
        if (box.checked !== (value !== "off")) step(box, "tick", String(!box.checked));
      } else if (element.tagName === "TEXTAREA" && value.startsWith("s/")) {
        const [from, to] = [value.slice(2, value.indexOf("/", 2)), value.slice(value.indexOf("/", 2) + 1)];
        if (!element.value.includes(from)) return "the text has no " + from;
        step(element, "type", element.value.replace(from, to));
      } else if (element.tagName === "SELECT") {
        const option = [...element.options].find((o) => o.value === value);
        if (!option) return name + " cannot be " + value;
        step(option, "choose");
      } else step(element, /date|time/.test(element.type) ? "keys" : "type", value);
    }
    unfold(press);
    // No page follows a download.
    step(press, action.endsWith("/fence-key/file") ? "click" : "submit");
    return steps;
  }
  return missing + " in the form to " + action;
})"#;

/// The point at which a click reaches a marked control, or why there is none. An entry of a menu is reached with it.
const POINT: &str = r#"((mark) => {
  const marked = document.querySelector(`[data-step="${mark}"]`);
  if (!marked) return "it was redrawn";
  const control = marked.closest("select") ?? marked;
  if (control.disabled || control.readOnly) return "it is disabled";
  control.scrollIntoView({block: "center", inline: "center"});
  const box = control.getClientRects()[0];
  if (!box || !control.checkVisibility({visibilityProperty: true})) return "it is hidden";
  const [x, y] = [box.x + box.width / 2, (Math.max(box.top, 0) + Math.min(box.bottom, innerHeight)) / 2];
  return control.contains(document.elementFromPoint(x, y)) ? [x, y] : "it is covered";
})"#;

/// The browser settings of a run.
#[derive(Debug, Clone, Copy)]
struct BrowserSettings {
    script: bool,
    language: Language,
    look: Viewport,
}

impl BrowserSettings {
    async fn window(self) -> Window {
        let window = Window::open().await;
        window.allow_script(self.script).await;
        window.accept_language(self.language.tag()).await;
        window.look(self.look).await;
        window
    }
}

/// A test run: luci, the nodes, the window, and a second session that verifies the results.
struct ActionRun {
    luci: TestApp,
    fake: Fake,
    base: String,
    seat: BrowserSettings,
    window: Window,
    judge: Browser,
    pressed: BTreeSet<&'static str>,
    /// Failed actions; the run continues after a failure.
    failures: Vec<String>,
    /// Translation and layout problems of the visited pages.
    complaints: BTreeSet<String>,
}

impl ActionRun {
    /// Starts a run on a fresh luci.
    fn on(luci: TestApp, fake: Fake, base: String, window: Window, judge: Browser, seat: BrowserSettings) -> Self {
        let (pressed, complaints) = (BTreeSet::new(), BTreeSet::new());
        Self { luci, fake, base, seat, window, judge, pressed, failures: Vec::new(), complaints }
    }

    async fn begin(seat: BrowserSettings) -> Self {
        let fake = Fake::new();
        let luci = TestApp::new().await;
        scene::cluster(&luci, &fake).await;
        let mut judge = luci.login("judge", Role::Administrator).await;
        fake.write_passwords_into_conf();
        judge.wait_for("/clusters/alpha/configure", "changed outside luci").await;
        let mut dave = luci.login("dave", Role::Viewer).await;
        dave.submit(
            "/account",
            "/account/tokens",
            &[("token-name", "daves"), ("token-role", "viewer"), ("token-cluster", "alpha")],
        )
        .await;
        let base = scene::serve(&luci).await;
        Self::on(luci, fake, base, seat.window().await, judge, seat)
    }

    /// Inspects the open page.
    async fn look_around(&mut self) {
        let found = self.window.findings(self.seat.language, self.seat.script).await;
        if !found.is_empty() {
            let page = self.window.ask("location.pathname + location.search").await;
            let page = page.as_str().unwrap_or_default();
            self.complaints.extend(found.into_iter().map(|text| format!("{page}: {text}")));
        }
    }

    /// Closes the window and reports all failures.
    async fn end(self) {
        self.window.driver.quit().await.expect("the window closes");
        assert!(self.failures.is_empty(), "{} stories:\n{}", self.failures.len(), self.failures.join("\n\n"));
        let told: Vec<String> = self.complaints.into_iter().collect();
        assert!(told.is_empty(), "{} findings before {:?}:\n{}", told.len(), self.seat, told.join("\n"));
    }

    /// Fills in and submits a form like a user, with clicks and keys on visible controls.
    async fn press(&self, action: &str, fields: &[(&str, &str)], button: Option<(&str, &str)>) -> Result<(), String> {
        let button = button.map(|(name, value)| json!([name, value]));
        let call = format!("{STEPS}({}, {}, {})", json!(action), json!(fields), json!(button));
        let mut trouble = String::new();
        // A live update can remove the marks, so retry.
        for _ in 0..3 {
            let steps = self.window.ask(&call).await;
            let Ok(steps) = serde_json::from_value::<Vec<(String, String)>>(steps.clone()) else {
                return Err(format!("{steps}"));
            };
            match self.take_steps(&steps).await {
                Ok(()) => return Ok(()),
                Err(error) => trouble = error,
            }
        }
        Err(trouble)
    }

    async fn take_steps(&self, steps: &[(String, String)]) -> Result<(), String> {
        for (mark, (what, text)) in steps.iter().enumerate() {
            let css = format!("[data-step=\"{mark}\"]");
            // These need WebDriver: it notices the next page, and knows the keys of date and time fields.
            if what == "submit" || what == "keys" {
                self.check_ticks(&steps[..mark]).await?;
                let done = async {
                    if what == "submit" {
                        return self.window.go(&css).await;
                    }
                    let element = self.window.driver.find(thirtyfour::By::Css(css)).await?;
                    element.click().await?;
                    element.clear().await?;
                    element.send_keys(text.as_str()).await
                };
                done.await.map_err(|error| format!("step {mark} ({what}): {error}"))?;
                continue;
            }
            let point = self.window.ask(&format!("{POINT}({mark})")).await;
            let (x, y): (f64, f64) =
                serde_json::from_value(point.clone()).map_err(|_| format!("step {mark} ({what}): {point}"))?;
            if what == "choose" {
                let choose = "option.selected = true; for (const kind of ['input', 'change']) \
                    option.closest('select').dispatchEvent(new Event(kind, {bubbles: true}))";
                self.window.ask(&format!("{{ const option = document.querySelector('{css}'); {choose} }}")).await;
                continue;
            }
            self.window.click_at(x, y).await;
            if what == "type" {
                let clear = format!("document.activeElement.matches('{css}') && !(document.activeElement.value = '')");
                if self.window.ask(&clear).await != true {
                    return Err(format!("step {mark}: the field does not take the focus"));
                }
                self.window.enter(text).await;
            }
        }
        Ok(())
    }

    /// A click misses its box if the page shifts at that moment, for example when a font or a live update arrives.
    async fn check_ticks(&self, taken: &[(String, String)]) -> Result<(), String> {
        for (mark, (_, wanted)) in taken.iter().enumerate().filter(|(_, (what, _))| what == "tick") {
            let holds = format!("document.querySelector('[data-step=\"{mark}\"]')?.checked === {wanted}");
            if self.window.ask(&holds).await != true {
                return Err(format!("step {mark}: the click does not change the box"));
            }
        }
        Ok(())
    }

    /// Runs one action and records a failure.
    async fn tell(&mut self, story: Story) {
        self.pressed.insert(story.route);
        let before = match story.check {
            Check::Fewer(page, needle) => self.judge.get(page).await.body.matches(needle).count(),
            _ => 0,
        };
        let wrong = match self.find_and_press(&story, before).await {
            Err(error) => error,
            Ok(()) if self.comes_true(&story.check, before).await => return self.look_around().await,
            Ok(()) => "what it says was not done".to_owned(),
        };
        let page = self.window.ask("location.pathname + \"\\n\" + document.querySelector('main')?.innerText").await;
        let conf = self.fake.change(|world| world.nodes.get("node1")?.conf.clone()).unwrap_or_default();
        let page = page.as_str().unwrap_or_default();
        self.failures.push(format!("{} by {} on {}: {wrong}\n{page}\n{conf}", story.route, story.action, story.page));
    }

    /// Reloads the page until the form appears, because changes on the nodes take a moment to reach luci.
    async fn find_and_press(&mut self, story: &Story, before: usize) -> Result<(), String> {
        let mut changes = self.luci.app.watchers.subscribe_any();
        let end = tokio::time::Instant::now() + PATIENCE;
        loop {
            changes.mark_unchanged();
            self.window.visit(&format!("{}{}", self.base, story.page)).await;
            if !matches!(story.check, Check::Fewer(..)) && self.holds(&story.check, before).await {
                return Err("it is so already: this story could not fail".into());
            }
            self.look_around().await;
            match self.press(story.action, story.fields, story.button).await {
                Ok(()) => break,
                Err(error) if tokio::time::Instant::now() > end => return Err(error),
                Err(_) => drop(tokio::time::timeout(Duration::from_millis(500), changes.changed()).await),
            }
        }
        match story.confirm {
            Some((action, fields)) => {
                self.look_around().await;
                self.press(action, fields, None).await
            }
            None => Ok(()),
        }
    }

    async fn comes_true(&mut self, check: &Check, before: usize) -> bool {
        let mut changes = self.fake.changed.subscribe();
        let wait = async {
            while !self.holds(check, before).await {
                changes.mark_unchanged();
                // Changes inside luci do not trigger this channel.
                let _ = tokio::time::timeout(Duration::from_millis(100), changes.changed()).await;
            }
        };
        tokio::time::timeout(PATIENCE, wait).await.is_ok()
    }

    async fn holds(&mut self, check: &Check, before: usize) -> bool {
        let conf = || self.fake.change(|world| world.nodes["node1"].conf.clone()).unwrap_or_default();
        match check {
            Check::Conf(text) => conf().contains(text),
            Check::NoConf(text) => !conf().contains(text),
            Check::World(is_so) => self.fake.change(|world| is_so(world)),
            Check::Seen(page, text) => self.judge.get(page).await.body.contains(text),
            Check::Unseen(page, text) => !self.judge.get(page).await.body.contains(text),
            Check::Fewer(page, text) => self.judge.get(page).await.body.matches(text).count() < before,
            Check::Draft(steps) => self.draft().await.map(|draft| draft.steps.len()) == *steps,
            Check::Moved => {
                let version = load(&conf()).conf.map(|conf| conf.version);
                self.draft().await.is_some_and(|draft| Some(draft.base) == version)
            }
            Check::Themed(theme) => {
                let admin = self.luci.app.repo.user_by_name("admin").await.expect("database").expect("admin");
                admin.preferences.theme == *theme
            }
            Check::Login(name, password) => {
                let mut browser = self.luci.browser();
                let token = browser.get("/login").await.hidden("csrf").expect("token");
                let answer = browser.post("/login", &[("csrf", &token), ("name", name), ("password", password)]).await;
                answer.status == StatusCode::SEE_OTHER
            }
            Check::LoggedIn(wanted) => {
                let there = self.window.ask("document.querySelector('[data-test=logout]') !== null").await;
                there == Value::Bool(*wanted)
            }
            Check::Demanded(from) => self.luci.app.repo.factor_demanded_from().await.expect("database") == *from,
            Check::Factor(name, wanted) => {
                let repo = &self.luci.app.repo;
                let user = repo.user_by_name(name).await.expect("database").expect("account");
                repo.factor(user.id).await.expect("database").is_some() == *wanted
            }
        }
    }

    async fn draft(&self) -> Option<Draft> {
        let app = &self.luci.app;
        let cluster = app.cluster("alpha").await.expect("alpha").id;
        let admin = app.repo.user_by_name("admin").await.expect("database").expect("admin").id;
        app.repo.draft(cluster, admin).await.expect("database")
    }

    async fn tell_all(&mut self, stories: Vec<Story>) {
        for story in stories {
            self.tell(story).await;
        }
    }

    /// Submits the form for new nodes and follows the task up to `until`.
    async fn task(
        &mut self,
        route: &'static str,
        page: &str,
        node: (&str, u16, &str),
        name: Option<&str>,
        until: &str,
    ) -> String {
        self.pressed.insert(route);
        self.window.visit(&format!("{}{page}", self.base)).await;
        let port = node.1.to_string();
        let mut fields = vec![("node-0-host", "127.0.0.1"), ("node-0-port", port.as_str()), ("node-0-secret", node.2)];
        if !page.ends_with("/pair") && page != "/add-cluster" {
            fields.push(("node-0-name", node.0));
        }
        fields.extend(name.map(|name| ("name", name)));
        self.look_around().await;
        self.press(page, &fields, None).await.unwrap_or_else(|error| panic!("{page}: {error}"));
        let task = self.led_to("/tasks/").await.unwrap_or_else(|path| panic!("{page} led to {path}"));
        self.go_on(&task, until).await;
        self.window.visit(&format!("{}{task}", self.base)).await;
        self.look_around().await;
        task
    }

    /// Waits for a page with this path prefix. The error is the current path.
    async fn led_to(&self, begin: &str) -> Result<String, String> {
        let end = tokio::time::Instant::now() + PATIENCE;
        loop {
            let path = self.window.ask("location.pathname").await.as_str().unwrap_or_default().to_owned();
            if path.starts_with(begin) {
                return Ok(path);
            }
            if tokio::time::Instant::now() > end {
                return Err(path);
            }
        }
    }

    /// Confirms the fingerprints if prompted, and waits for the expected result.
    async fn go_on(&mut self, task: &str, until: &str) {
        self.pressed.insert("/tasks/{task}/confirm");
        self.judge.wait_for(task, "data-test=\"").await;
        let wait = async {
            loop {
                let body = self.judge.get(task).await.body;
                if body.contains(&format!("data-test=\"{until}\"")) {
                    return;
                }
                if body.contains("data-test=\"confirm-pairing\"") {
                    self.window.visit(&format!("{}{task}", self.base)).await;
                    self.look_around().await;
                    let _ = self.press(&format!("{task}/confirm"), &[], None).await;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        if tokio::time::timeout(PATIENCE, wait).await.is_err() {
            panic!("{task} never came to {until}: {}", self.judge.get(task).await.text());
        }
    }

    /// The rest of this form is the same as for Heartbeat.
    async fn preview_pacemaker(&mut self) {
        let page = "/import-pacemaker";
        self.pressed.insert(page);
        self.window.visit(&format!("{}{page}", self.base)).await;
        let cib = "<configuration><nodes><node id='1' uname='node7'/></nodes></configuration>";
        self.press(page, &[("cib", cib)], None).await.expect("files");
        let end = tokio::time::Instant::now() + PATIENCE;
        while self.window.ask("document.querySelector('[data-test=submit-create]') === null").await == Value::Bool(true)
        {
            assert!(tokio::time::Instant::now() < end, "the CIB was not read");
        }
        self.look_around().await;
    }

    /// Starts creating a cluster from Heartbeat files, then abandons it.
    async fn come_from_heartbeat(&mut self) {
        let page = "/import-heartbeat";
        self.pressed.insert(page);
        self.window.visit(&format!("{}{page}", self.base)).await;
        self.look_around().await;
        let files = [("ha-cf", "node node7\nserial /dev/ttyS0\n"), ("haresources", "node7 10.0.0.77\n")];
        self.press(page, &files, None).await.expect("files");
        let end = tokio::time::Instant::now() + PATIENCE;
        while self.window.ask("document.querySelector('[data-test=submit-create]') === null").await == Value::Bool(true)
        {
            assert!(tokio::time::Instant::now() < end, "the files were not read");
        }
        self.look_around().await;
        let old = Fake::new();
        let node7 = old.node("node7").await;
        let port = node7.address.port().to_string();
        let node = [
            ("name", "delta"),
            ("node-0-host", "127.0.0.1"),
            ("node-0-port", port.as_str()),
            ("node-0-secret", "wrong"),
        ];
        self.press(page, &node, Some(("do", "create"))).await.expect("nodes");
        let task = self.led_to("/tasks/").await.expect("a task");
        self.go_on(&task, "task-failed").await;
        self.window.visit(&format!("{}{task}", self.base)).await;
        self.press(&format!("{task}/give-up"), &[], None).await.expect("give up");
        assert!(self.comes_true(&Check::Unseen("/clusters", "data-test=\"cluster-delta\""), 0).await);
    }

    /// Starts a rolling reboot, and stops it while it waits for the first node.
    async fn maintain(&mut self) {
        let reboot = crate::fake::HeldCall { call: "POST /v1/reboot", after: true, reached: false };
        self.fake.change(|world| world.hold = Some(reboot));
        let page = alpha!("/maintenance");
        let rebooted = Check::World(|world| world.boots.contains_key("node1"));
        self.tell(story(of_cluster!("/maintenance"), page, page, &[], rebooted)).await;
        let task = self.led_to("/tasks/").await.expect("a task");
        self.pressed.insert("/tasks/{task}/stop");
        self.press(&format!("{task}/stop"), &[], None).await.expect("stop");
        self.judge.wait_for(&task, "task-stopping").await;
        self.fake.change(|world| world.hold = None);
        self.judge.wait_for(&task, "canceled").await;
        assert!(self.holds(&Check::World(|world| world.boots.len() == 1 && world.standby.is_empty()), 0).await);
    }

    /// Adds and removes nodes and clusters.
    async fn come_and_go(&mut self) {
        let node4 = self.fake.node("node4").await;
        let right = |port: u16, name: &'static str| (name, port, PASSWORD);
        self.task(
            of_cluster!("/add-node"),
            alpha!("/add-node"),
            right(node4.address.port(), "node4"),
            None,
            "task-done",
        )
        .await;
        assert!(self.holds(&Check::Conf("name=\"node4\""), 0).await);
        self.task(
            of_cluster!("/nodes/{node}/pair"),
            alpha!("/nodes/node4/pair"),
            right(node4.address.port(), "node4"),
            None,
            "task-done",
        )
        .await;
        let delete = story(
            of_cluster!("/nodes/{node}/delete"),
            alpha!("/nodes/node4/delete"),
            alpha!("/nodes/node4/delete"),
            &[("type-name", "node4")],
            Check::NoConf("name=\"node4\""),
        );
        self.tell(delete).await;

        // A wrong password fails the task and the correct one resumes it; another task is abandoned. Each `World` holds
        // one cluster.
        let (beta, gamma) = (Fake::new(), Fake::new());
        let (node5, node6) = (beta.node("node5").await, gamma.node("node6").await);
        let wrong = ("node5", node5.address.port(), "wrong");
        let task = self.task("/create-cluster", "/create-cluster", wrong, Some("beta"), "task-failed").await;
        self.pressed.insert("/tasks/{task}/retry");
        self.window.visit(&format!("{}{task}", self.base)).await;
        self.press(&format!("{task}/retry"), &[("node-0-secret", PASSWORD)], None).await.expect("retry");
        self.go_on(&task, "task-done").await;
        assert!(beta.change(|world| world.nodes["node5"].conf.is_some()), "beta was not made");
        let wrong = ("node6", node6.address.port(), "wrong");
        let task = self.task("/create-cluster", "/create-cluster", wrong, Some("gamma"), "task-failed").await;
        self.pressed.insert("/tasks/{task}/give-up");
        self.window.visit(&format!("{}{task}", self.base)).await;
        self.press(&format!("{task}/give-up"), &[], None).await.expect("give up");
        assert!(
            self.comes_true(&Check::Unseen("/clusters", "data-test=\"cluster-gamma\""), 0).await,
            "gamma is still there"
        );

        self.come_from_heartbeat().await;
        self.preview_pacemaker().await;

        // A failed task of an earlier story prevents the removal.
        for task in self.luci.app.repo.open_tasks().await.unwrap() {
            self.judge.submit(&format!("/tasks/{}", task.id), &format!("/tasks/{}/give-up", task.id), &[]).await;
        }
        let remove = story(
            of_cluster!("/remove"),
            alpha!("/remove"),
            alpha!("/remove"),
            &[("type-name", "alpha")],
            Check::Unseen("/clusters", "data-test=\"cluster-alpha\""),
        );
        self.tell(remove).await;
        // The cluster is removed from luci but still exists on the nodes.
        let remove = story(
            of_cluster!("/remove"),
            "/clusters/beta/remove",
            "/clusters/beta/remove",
            &[("type-name", "beta")],
            Check::Unseen("/clusters", "data-test=\"cluster-beta\""),
        );
        self.tell(remove).await;
        self.task("/add-cluster", "/add-cluster", ("node5", node5.address.port(), PASSWORD), None, "task-done").await;
        assert!(self.holds(&Check::Seen("/clusters", "data-test=\"cluster-beta\""), 0).await);
        let destroy = story(
            of_cluster!("/destroy"),
            "/clusters/beta/destroy",
            "/clusters/beta/destroy",
            &[("type-name", "beta")],
            Check::Unseen("/clusters", "data-test=\"cluster-beta\""),
        );
        self.tell(destroy).await;
        assert!(beta.change(|world| world.nodes["node5"].conf.is_none()), "beta was not destroyed");
    }
}

/// Creates the first administrator on a fresh luci.
async fn set_up(seat: BrowserSettings) {
    let luci = TestApp::new().await;
    let token = login::setup_token(&luci.app.repo).await.expect("database").expect("nobody can log in");
    let base = scene::serve(&luci).await;
    let judge = luci.browser();
    let mut play = ActionRun::on(luci, Fake::new(), base, seat.window().await, judge, seat);
    play.window.visit(&format!("{}/setup?token={token}", play.base)).await;
    play.look_around().await;
    let fields = [("name", "eve"), ("password", "a first horse 1"), ("again", "a first horse 1")];
    play.press("/setup", &fields, None).await.expect("set up");
    assert!(play.comes_true(&Check::Login("eve", "a first horse 1"), 0).await);
    play.end().await;
}

/// Forms that other tests submit: `logs` and `survival` here, and `support`, `survival` and `templates` on hosts.
/// `replication` submits those of databases.
const ELSEWHERE: &[&str] = &[
    // `take_over` on hosts.
    "/tasks/{task}/hand-back",
    // `fence_setup` here, and `first_service` on hosts.
    "/clusters/{cluster}/set-up-fencing",
    "/clusters/{cluster}/fence-test",
    // `problems`.
    "/clusters/{cluster}/check-again",
    // `placement`.
    "/clusters/{cluster}/rebalance",
    // `applications`.
    "/clusters/{cluster}/add-application",
    "/clusters/{cluster}/services/{service}/update-application",
    "/clusters/{cluster}/services/{service}/remove-application",
    "/clusters/{cluster}/services/{service}/add-folder",
    "/clusters/{cluster}/services/{service}/grow-folder",
    "/clusters/{cluster}/services/{service}/remove-folder",
    // `service_files`.
    "/clusters/{cluster}/services/{service}/sync-files",
    // `replication`.
    "/clusters/{cluster}/add-database",
    "/clusters/{cluster}/services/{service}/database",
    "/clusters/{cluster}/services/{service}/add-copy",
    "/clusters/{cluster}/services/{service}/remove-copy",
    "/clusters/{cluster}/services/{service}/rolling-restart",
    "/clusters/{cluster}/services/{service}/rebuild-copy",
    "/clusters/{cluster}/services/{service}/discard-data",
    "/clusters/{cluster}/services/{service}/accept-loss",
    "/clusters/{cluster}/services/{service}/start-empty",
    // `database_backups`.
    "/clusters/{cluster}/services/{service}/backups",
    "/clusters/{cluster}/services/{service}/turn-off-backups",
    "/clusters/{cluster}/services/{service}/back-up",
    "/clusters/{cluster}/services/{service}/restore",
    "/clusters/{cluster}/services/{service}/test-restore",
    // `network_work`.
    "/clusters/{cluster}/network-work",
    // `power_off`.
    "/clusters/{cluster}/power-off",
    // `keys`.
    "/clusters/{cluster}/managers",
    // `witness` here, and `quorum_device` on hosts.
    "/clusters/{cluster}/witness",
    "/clusters/{cluster}/witness/remove",
    "/clusters/{cluster}/support-bundle",
    "/clusters/{cluster}/start-drill",
    "/clusters/{cluster}/drills/{task}/abort",
    "/clusters/{cluster}/services/{service}/rehearse",
];

/// Forms of the second factor.
const FACTOR: &[&str] = &[
    "/account/second-factor/begin",
    "/account/second-factor/confirm",
    "/account/second-factor/remove",
    "/login/code",
    "/users/{name}/second-factor/remove",
    "/users-second-factor",
];

/// An administrator enables a second factor, logs in with it, disables it, and removes another user's.
async fn second_factor(seat: BrowserSettings) {
    let luci = TestApp::new().await;
    luci.login("admin", Role::Administrator).await;
    luci.login("dave", Role::Viewer).await;
    let base = scene::serve(&luci).await;
    let window = seat.window().await;
    scene::log_in(&window, &base).await;
    let judge = luci.browser();
    let mut play = ActionRun::on(luci, Fake::new(), base, window, judge, seat);
    let codes = scene::switch_factor_on(&play.window, &play.base).await;
    assert!(play.holds(&Check::Factor("admin", true), 0).await);

    play.press("/logout", &[], None).await.expect("logged out");
    assert!(play.comes_true(&Check::LoggedIn(false), 0).await);
    scene::begin_login(&play.window, &play.base).await;
    assert!(play.holds(&Check::LoggedIn(false), 0).await, "the password alone is not enough");
    play.press("/login/code", &[("code", &codes[0])], None).await.expect("code");
    assert!(play.comes_true(&Check::LoggedIn(true), 0).await);

    for (from, role) in [("operator", Some(Role::Operator)), ("", None)] {
        play.window.visit(&format!("{}/users", play.base)).await;
        play.look_around().await;
        play.press("/users-second-factor", &[("from", from)], None).await.expect("demand");
        assert!(play.comes_true(&Check::Demanded(role), 0).await);
        play.look_around().await;
    }

    play.window.visit(&format!("{}/account/second-factor", play.base)).await;
    let proof = [("factor-password", "correct horse"), ("code", codes[1].as_str())];
    play.press("/account/second-factor/remove", &proof, None).await.expect("remove");
    assert!(play.comes_true(&Check::Factor("admin", false), 0).await);

    let dave = play.luci.app.repo.user_by_name("dave").await.expect("database").expect("dave").id;
    play.luci.app.repo.set_factor(dave, "JBSWY3DPEHPK3PXP", 0, &[], None).await.expect("database");
    play.window.visit(&format!("{}/users/dave", play.base)).await;
    play.press("/users/dave/second-factor/remove", &[], None).await.expect("remove");
    assert!(play.comes_true(&Check::Factor("dave", false), 0).await);
    play.look_around().await;
    play.end().await;
}

async fn every_action(seat: BrowserSettings) {
    Box::pin(set_up(seat)).await;
    Box::pin(second_factor(seat)).await;
    let mut play = Box::pin(ActionRun::begin(seat)).await;
    play.pressed.insert("/setup");
    play.pressed.extend(FACTOR.iter().chain(ELSEWHERE));
    play.tell_all(accounts()).await;
    if play.holds(&Check::LoggedIn(false), 0).await {
        play.tell_all(farewell().into_iter().take(1).collect()).await;
    }
    play.maintain().await;
    play.tell_all(operations()).await;
    play.tell_all(settings()).await;
    play.tell_all(notifications()).await;
    play.tell_all(names_and_tags()).await;
    play.tell_all(things()).await;
    play.tell_all(draft()).await;
    let page = alpha!("/add-service");
    let other = play.judge.submit(page, page, &[("name", "other"), ("recovery", "relocate")]).await;
    assert_eq!(other.status, StatusCode::SEE_OTHER, "{}", other.text());
    play.tell_all(draft_moved()).await;
    play.come_and_go().await;
    play.tell_all(farewell().split_off(1)).await;
    let all = routes();
    let actions = all.iter().filter(|route| route.method == Method::POST && !route.path.starts_with("/api/"));
    let untold: Vec<&str> = actions.map(|route| route.path).filter(|path| !play.pressed.contains(path)).collect();
    assert!(untold.is_empty(), "nobody presses these forms here: {untold:?}");
    play.end().await;
}

const WIDE: u32 = 1280;
const NARROW: u32 = 390;

// Four runs cover every language and every pairing of JavaScript setting, width and theme.

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_action_does_what_it_says_with_script_in_english_wide_and_light() {
    let look = Viewport { width: WIDE, dark: false };
    every_action(BrowserSettings { script: true, language: Language::English, look }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_action_does_what_it_says_without_script_in_traditional_chinese_narrow_and_light() {
    let look = Viewport { width: NARROW, dark: false };
    every_action(BrowserSettings { script: false, language: Language::Traditional, look }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_action_does_what_it_says_with_script_in_simplified_chinese_narrow_and_dark() {
    let look = Viewport { width: NARROW, dark: true };
    every_action(BrowserSettings { script: true, language: Language::Simplified, look }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_action_does_what_it_says_without_script_in_english_wide_and_dark() {
    let look = Viewport { width: WIDE, dark: true };
    every_action(BrowserSettings { script: false, language: Language::English, look }).await;
}
