//! What the overview says in each situation of a cluster. `situations/` has its whole first screen in English and
//! Chinese; `UPDATE_EXPECT=1` rewrites it. Read the difference as the administrator on call would. With
//! `SCREENSHOTS=1`, pictures go to `target/screenshots/situations`; `SCREENSHOTS=html` saves only the pages.

use std::path::Path;
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use backend::app::tasks::inputs::Input;
use backend::ids::ClusterId;
use backend::language::Language;
use backend::repo::accounts::users::Role;
use backend::repo::health;
use backend::repo::health::drills::{DrillReport, DrillTarget};
use backend::repo::history::availability::{Changes, TrackedPeriod};
use backend::repo::tasks::{StepState, Task, TaskKind, TaskState};
use expect_test::expect_file;
use management::wire::service_files::source_command;
use model::ids::{ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{
    AddressReason, Alarm, AlarmKind, AlarmTopic, CheckCode, CheckResult, ClientCheckState, ClusterEvidence,
    ClusterStatus, Command, CopyRole, DatabaseReason, FactKind, FactSeverity, Failure, FenceAttempt,
    FenceConfirmationKind, FenceDeviceRun, FenceOutcome, FenceProof, FenceVerdict, FencingStatus, FencingStep,
    FileSource, Protection, Reaction, Reason, RequestStatus, ServiceEvidence, ServiceStatus, Subject, WatchdogStatus,
    with_full_output,
};
use model::survival::{Fault, WeakPoint, WeakPointCause};
use procedures::clusters::maintenance;
use procedures::{Plan, drills, fence_tests};
use serde_json::json;

use crate::fake::{Fake, StatusEdit, World, now};
use crate::health::survival;
use crate::simulated_demo::add_fake_cluster;
use crate::support::console::{Browser, PATIENCE, TestApp};
use crate::support::first_screen::FirstScreen;
use crate::support::scene;
use crate::support::window::{Viewport, Window, save_page};

const HERE: &str = "/clusters/alpha";
const READY: &str = "/clusters/alpha/checks";
const DAY_MS: i64 = 24 * 3_600_000;
/// With `UPDATE_EXPECT`, a screen counts as final when it has not changed for this long.
const SETTLED: Duration = Duration::from_secs(8);

/// `mail` runs on node2.
const ON_NODE1: [&str; 3] = ["service:db", "service:files", "service:web"];
const SERVICES: &str = r#"
<service name="db"><database name="db" type="postgresql" clients="10.0.0.0/24"/><ip address="10.0.0.83/24"/></service>
<service name="files"><ip address="10.0.0.81/24"/><systemd name="smbd" unit="smbd.service"/></service>
<service name="mail"><ip address="10.0.0.25/24"/><systemd name="postfix" unit="postfix.service"/></service>
<service name="web"><ip address="10.0.0.80/24"/><systemd name="nginx" unit="nginx.service"/>
<clientcheck type="http"/></service>"#;
const WITHOUT_FENCING: &str = r#"
<service name="web" require_fencing="0"><ip address="10.0.0.80/24"/><systemd name="nginx" unit="nginx.service"/>
<clientcheck type="http"/></service>"#;
/// What fence_ipmilan prints if its board has no power.
const NO_BOARD: &str =
    "2026-11-21 01:51:42,101 ERROR: Failed: Unable to obtain correct plug status or plug is not available";

#[derive(Clone, Copy, PartialEq)]
enum Fencing {
    None,
    Boards,
    BoardsAndWatchdogs,
}

fn conf(fencing: Fencing, services: &str) -> String {
    let (mut nodes, mut devices) = (String::new(), String::new());
    for id in 1..=3 {
        let mut methods = String::new();
        if fencing != Fencing::None {
            methods = format!(r#"<method name="power"><device name="bmc{id}"/></method>"#);
            devices += &format!(r#"<fencedevice name="bmc{id}" agent="fence_ipmilan" ip="10.0.1.{id}"/>"#);
        }
        if fencing == Fencing::BoardsAndWatchdogs {
            methods += r#"<method name="watchdog"><device name="watchdog"/></method>"#;
        }
        nodes += &format!(r#"<clusternode name="node{id}" nodeid="{id}"><fence>{methods}</fence></clusternode>"#);
    }
    if fencing == Fencing::BoardsAndWatchdogs {
        devices += r#"<fencedevice name="watchdog" agent="fence_watchdog"/>"#;
    }
    format!(
        r#"<cluster name="alpha" config_version="10"><clusternodes>{nodes}</clusternodes>
        <fencedevices>{devices}</fencedevices><rm>{services}</rm></cluster>"#
    )
}

/// A cluster of three nodes that luci has followed for twelve days.
struct Situation {
    luci: TestApp,
    fake: Fake,
    browser: Browser,
    cluster: ClusterId,
    /// The moment of the situation.
    now: Time,
    /// Its file also has the page "Is it ready?".
    has_readiness: bool,
}

impl Situation {
    /// Four services, and proven fencing by management boards and watchdogs.
    async fn protected() -> Self {
        let situation = Self::new(Fencing::BoardsAndWatchdogs, SERVICES).await;
        let at = Some(situation.ago(3_600));
        situation.edit(move |status| {
            for node in &mut status.nodes {
                let proof =
                    |method: &str| FenceProof { method: method.into(), verdict: FenceVerdict::Proven, at, by: None };
                node.fence_proofs = vec![proof("power"), proof("watchdog")];
                node.watchdog = node.online.then(|| watchdog(None));
            }
        });
        situation.pass_checks();
        situation
    }

    /// The fence devices answer, and node3 can start every service that runs.
    fn pass_checks(&self) {
        let at = self.ago(30);
        self.edit(move |status| {
            let answer = |id: u32| {
                json!({ "node": format!("node{id}"), "method": "power", "devices": format!("bmc{id}"),
                        "state": "answered", "by": "node3" })
            };
            let fencing = serde_json::from_value((1..=3).map(answer).collect()).expect("evidence");
            status.evidence.get_or_insert_default().fencing = fencing;
            let evidence =
                json!({ "is_predicted": true, "standbys": [{ "node": "node3", "at": at, "is_certain": false }] });
            for service in status.services.iter_mut().filter(|service| service.is_served()) {
                service.evidence = serde_json::from_value(evidence.clone()).expect("evidence");
            }
        });
    }

    /// nginx or Postfix on this node rejects a file that differs from the owner's. The node proposes `proposed`.
    fn break_settings(&self, service: &'static str, node: &'static str, proposed: &'static str, message: &'static str) {
        let since = self.ago(135);
        self.edit(move |status| {
            let name = ServiceName::parse(service);
            let own = status.services.iter_mut().find(|it| it.name == name).expect("a service");
            let owner = own.owner.clone().expect("an owner");
            let cause = with_full_output(message, &format!("cat /run/cluster/output/{service}.test"));
            let program = if service == "web" { "nginx" } else { "postfix" };
            let text = sentence!("{program} rejects its configuration: {cause}", program, cause);
            let check =
                CheckResult { is_certain: true, ..CheckResult::new(CheckCode::Configuration, &node.into(), text) };
            let trial =
                json!({ "node": node, "at": since, "fault": check.text, "is_certain": true, "checks": [check] });
            own.evidence =
                serde_json::from_value(json!({ "is_predicted": true, "standbys": [trial] })).expect("evidence");
            let files = format!("/etc/{program}");
            let cause = sentence!(
                "The files of {name} were changed on both {owner} and {node}: {files}",
                name = service,
                owner,
                node,
                files
            );
            let source = FileSource::of(&proposed.into());
            let remedy = sentence!("Remove the cause.").with_command(sentence!("Run:"), source_command(&name, &source));
            let alarm = Alarm::new(AlarmKind::Files, cause, remedy, since).about(AlarmTopic::Files { source });
            let alarms = &mut status.nodes.iter_mut().find(|it| it.name.as_str() == node).expect("a node").alarms;
            alarms.push(Alarm { service: Some(name), ..alarm });
        });
    }

    fn with_readiness(self) -> Self {
        Self { has_readiness: true, ..self }
    }

    /// No fence methods, and only `web`, which needs none.
    async fn without_fencing() -> Self {
        let situation = Self::new(Fencing::None, WITHOUT_FENCING).await;
        situation.fake.change(|world| {
            world.evidence = Some(ClusterEvidence { needs_no_fencing: true, ..ClusterEvidence::default() });
            world.service_evidence = Some(ServiceEvidence { skips_fencing: true, ..ServiceEvidence::default() });
        });
        situation
    }

    /// The others notice the loss of node1, and cannot fence it.
    fn lose_node1_unfenced(&self, seconds_ago: u64) {
        self.event(seconds_ago, "node1", FactKind::NodeLost, "node1 stopped responding");
        let fencing = FencingStatus {
            since: self.ago(seconds_ago),
            attempt: 0,
            step: FencingStep::NoMethod,
            by: None,
            method: None,
            last: None,
            next_attempt_at: None,
            has_no_method: false,
            advice: String::new(),
        };
        self.power("node1", false);
        self.fake.change(|world| world.fencing.insert("node1".into(), fencing));
    }

    /// Fencing is untested.
    async fn new(fencing: Fencing, services: &str) -> Self {
        Box::pin(Self::create(fencing, services)).await
    }

    async fn create(fencing: Fencing, services: &str) -> Self {
        let (luci, fake) = (TestApp::new().await, Fake::new());
        let browser = luci.login("admin", Role::Administrator).await;
        let text = conf(fencing, services);
        let cluster = add_fake_cluster(&luci.app, luci.dir.path(), &fake, "alpha", &text).await.expect("a cluster");
        let mut situation = Self { luci, fake, browser, cluster, now: now(), has_readiness: false };
        let names: Vec<String> = situation.fake.change(|world| {
            world.proven.clear();
            world.services.keys().cloned().collect()
        });
        for name in &names {
            situation.start(name, if name == "service:mail" { "node2" } else { "node1" }, 7_200, Reason::Autostart);
        }
        // The events of a failure lie in the past, so the last healthy status must, too.
        let healthy_at = situation.ago(3_000);
        situation.edit(move |status| {
            if status.nodes.iter().all(|node| node.online) {
                status.at = healthy_at;
            }
        });
        let at = backend::clock::ms(situation.now);
        let row = |service: String, until_at| TrackedPeriod { service, since_at: at - 12 * DAY_MS, until_at };
        let followed = names.into_iter().map(|name| row(name, None)).chain([row(String::new(), Some(at))]).collect();
        let app = &situation.luci.app;
        app.repo.change_downtimes(cluster, &Changes { followed, ..Changes::default() }).await.expect("stored");
        // The readiness checks have just passed.
        app.repo.schedule_check(cluster, at + DAY_MS).await.expect("stored");
        app.repo.end_check(cluster, &[], &[], at, Some(at + DAY_MS)).await.expect("stored");
        app.watchers.start(cluster).await.expect("watched");
        // The timeouts of this configuration give a later failure its time.
        situation.browser.wait_for("/clusters/alpha/configure/text", "config_version").await;
        situation
    }

    fn ago(&self, seconds: u64) -> Time {
        Time(self.now.0 - seconds * 1000)
    }

    fn edit(&self, edit: impl Fn(&mut ClusterStatus) + Send + 'static) {
        self.fake.change(|world| world.edits.push(StatusEdit(Box::new(edit))));
    }

    /// Changes the status of `web`.
    fn edit_web(&self, edit: impl Fn(&mut ServiceStatus) + Send + 'static) {
        self.edit(move |status| edit(status.services.last_mut().expect("web")));
    }

    fn event(&self, seconds_ago: u64, subject: &str, kind: FactKind, text: &str) {
        let subject = match subject {
            "" => Subject::Cluster,
            name if name.contains(':') => Subject::Service(name.into()),
            name => Subject::Node(name.into()),
        };
        self.fake.change(|world| {
            world.fact(subject, kind, text);
            let fact = world.facts.last_mut().expect("a fact");
            fact.at = self.ago(seconds_ago);
            if matches!(kind, FactKind::ServiceStopped | FactKind::ServiceFailed) {
                fact.severity = FactSeverity::Error;
            }
        });
    }

    /// A start takes two seconds.
    fn start(&self, name: &str, node: &str, seconds_ago: u64, reason: Reason) {
        self.event(seconds_ago + 2, name, FactKind::ServiceStarting, &format!("Starting service {name} on {node}"));
        self.event(seconds_ago, name, FactKind::ServiceStarted, &format!("Service {name} is now running on {node}"));
        self.set(name, ServiceState::Started, Some(node), seconds_ago, reason);
    }

    fn set(&self, name: &str, state: ServiceState, owner: Option<&str>, seconds_ago: u64, reason: Reason) {
        self.fake.change(|world| {
            let service = world.services.get_mut(name).expect("a service");
            service.last = std::mem::replace(&mut service.owner, owner.map(Into::into));
            (service.state, service.reason, service.at) = (state, reason, self.ago(seconds_ago));
        });
    }

    /// Switches a node off or on.
    fn power(&self, node: &str, is_on: bool) {
        self.fake.change(|world| {
            let node = world.nodes.get_mut(node).expect("a node");
            (node.running, node.ricci_fails) = (is_on, !is_on);
        });
        self.luci.app.watchers.nudge(self.cluster);
    }

    /// The others notice the loss of node1, 6.3 s after its last sign of life.
    fn lose_node1(&self, seconds_ago: u64, change: impl FnOnce(&mut FencingStatus)) {
        self.event(seconds_ago, "node1", FactKind::NodeLost, "node1 stopped responding");
        self.take_node1(seconds_ago, change);
    }

    fn take_node1(&self, seconds_ago: u64, change: impl FnOnce(&mut FencingStatus)) {
        self.event(seconds_ago, "node1", FactKind::FenceDecided, "Fencing node1 from node2, attempt 1");
        let mut fencing = FencingStatus {
            since: self.ago(seconds_ago),
            attempt: 1,
            step: FencingStep::Running,
            by: Some("node2".into()),
            method: Some("power".into()),
            last: None,
            next_attempt_at: None,
            has_no_method: false,
            advice: String::new(),
        };
        change(&mut fencing);
        self.power("node1", false);
        self.fake.change(|world| world.fencing.insert("node1".into(), fencing));
        for name in ON_NODE1 {
            self.set(name, ServiceState::Recoverable, None, seconds_ago, Reason::NodeLost { node: "node1".into() });
        }
        self.fake.change(|world| {
            world.databases.status = Some(|database| {
                let standbys = database.copies.iter_mut().filter(|copy| copy.role == CopyRole::Stopped);
                standbys.for_each(|copy| copy.role = CopyRole::Waiting);
            });
        });
    }

    fn failed_attempt(&self, attempt: u32) -> FenceAttempt {
        let (device, agent, output) = ("bmc1".into(), "fence_ipmilan".into(), NO_BOARD.into());
        let devices = vec![FenceDeviceRun { device, agent, code: Some(1), output, duration_ms: 8_100 }];
        FenceAttempt { at: self.ago(1), by: "node2".into(), method: "power".into(), attempt, succeeded: false, devices }
    }

    /// node1 is fenced, and these of its services start on node3.
    fn recover(&self, seconds_ago: u64, method: &str, services: &[&str]) {
        self.event(
            seconds_ago,
            "node1",
            FactKind::Fenced,
            &format!("node1 was fenced from node2 with method {method}"),
        );
        let how = FenceConfirmationKind::Agent { by: "node2".into(), method: method.into() };
        let outcome = FenceOutcome { at: self.ago(seconds_ago), how, witnessed_gone: true, witnessed_reboot: None };
        self.fake.change(|world| (world.fencing.clear(), world.fenced.insert("node1".into(), outcome)));
        for name in services {
            self.start(name, "node3", seconds_ago - 2, Reason::OwnerFenced { node: "node1".into() });
        }
    }

    /// Without this node, the next failure ends the quorum.
    fn lacks(&self, node: &str, next: &str) {
        let services = self.fake.change(|world| world.services.keys().map(|name| ServiceName::parse(name)).collect());
        let (failure, cause) =
            (Fault::Node { node: next.into() }, WeakPointCause::NoQuorum { offline: vec![node.into()] });
        self.fake.change(|world| world.weak_points = vec![WeakPoint { failure, services, cause }]);
    }

    /// The watchdog has fenced node1 three minutes after its plug was pulled, because its board had no power.
    fn survive_pulled_plug(&self) {
        self.lose_node1(300, |_| ());
        self.recover(120, "watchdog", &ON_NODE1);
        let at = Some(self.ago(280));
        self.edit(move |status| {
            let proofs = &mut status.nodes[0].fence_proofs;
            (proofs[0].verdict, proofs[0].at) = (FenceVerdict::Failed, at);
        });
    }

    fn web_fails(&self, state: ServiceState, owner: Option<&str>, reason: Reason, operation: &str, output: &str) {
        let kind = if state == ServiceState::Failed { FactKind::ServiceFailed } else { FactKind::ServiceStopped };
        self.event(75, "service:web", kind, &format!("Service service:web is {}", state.name()));
        let (at, node, resource) = (self.ago(75), "node1".into(), "systemd:nginx".into());
        let failure = Failure { at, node, resource, operation: operation.into(), code: Some(1), output: output.into() };
        self.edit_web(move |web| web.failure = Some(failure.clone()));
        self.set("service:web", state, owner, 75, reason);
    }

    fn web_starts_nowhere(&self, nodes: &[&str]) {
        let reason = Reason::NoNodeLeft { tried: nodes.iter().map(|&node| node.into()).collect(), after_start: false };
        let output = r#"nginx: [emerg] unknown directive "lisen" in /etc/nginx/sites-enabled/default:22"#;
        self.web_fails(ServiceState::Stopped, None, reason, "start", output);
        let next = self.now.plus_ms(600_000);
        self.edit_web(move |web| web.next_attempt = Some(next));
    }

    /// Stores a task that nothing drives. The steps before `present` are done, and took 30 s each.
    async fn task(&self, kind: TaskKind, plan: Plan, steps: &[(&str, &str)], present: usize) {
        let repo = &self.luci.app.repo;
        let nodes = repo.nodes_of(self.cluster).await.expect("nodes");
        let row = |name: &str| {
            nodes.iter().find(|node| node.name.as_str() == name).map_or(backend::ids::NodeRow(0), |node| node.id)
        };
        let steps: Vec<_> = (1..).zip(steps).map(|(stage, (node, step))| (stage, row(node), *step)).collect();
        let task = Task {
            id: "task-1".into(),
            kind,
            cluster_id: Some(self.cluster),
            input: serde_json::to_string(&Input::Procedure { plan }).expect("JSON"),
            state: TaskState::Running,
            confirmed_at: None,
            user_name: "admin".into(),
            at: backend::clock::ms(self.ago(400)),
            ended_at: None,
        };
        repo.add_task(&task, &steps).await.expect("stored");
        for (place, &(stage, node, _)) in steps.iter().enumerate().take(present + 1) {
            let state = if place < present { StepState::Done } else { StepState::Running };
            repo.set_step(&task.id, stage, node, state, &Text::default()).await.expect("stored");
        }
        let times =
            "UPDATE task_steps SET started_at = stage * 30000, ended_at = stage * 30000 + 30000 WHERE state = 'done'";
        self.luci.execute(times).await.expect("updated");
        let begun = "UPDATE task_steps SET started_at = (SELECT at + 360000 FROM tasks) WHERE state = 'running'";
        self.luci.execute(begun).await.expect("updated");
    }

    /// A rolling maintenance reboots the last node.
    async fn reboot_node3(&self) {
        let nodes = ["node1", "node2", "node3"];
        let plan = maintenance::Maintenance { nodes: nodes.map(Into::into).into(), update: false, reboot: true };
        let turn = |node| ["standby", "reboot", "healthy", "end-standby"].map(|step| (node, step));
        self.task(TaskKind::Maintenance, plan.into(), nodes.map(turn).as_flattened(), 9).await;
        self.lacks("node3", "node1");
        self.fake.change(|world| world.standby.insert("node3".into()));
        self.power("node3", false);
    }

    /// A drill has asked to fence node1, and is at this step.
    async fn drill_node1(&self, seconds_ago: u64, present: usize) {
        let plan = drills::Drill { accepted: DrillReport::unpredicted(DrillTarget::Node("node1".into())) };
        let steps = ["cause-failure", "observe-recovery", "await-node", "restore-placement"].map(|step| ("", step));
        self.task(TaskKind::Drill, plan.into(), &steps, present).await;
        self.luci
            .app
            .repo
            .add_drill(&health::drills::Drill {
                id: "task-1".into(),
                result: health::drills::DrillResult::Running,

                ..survival::sample(self.cluster)
            })
            .await
            .expect("stored");
        let caused = "UPDATE drills SET caused_at = (SELECT at + 352000 FROM tasks)";
        self.luci.execute(caused).await.expect("updated");
        self.event(seconds_ago, "", FactKind::RequestAccepted, "Request fence by admin via luci was accepted");
        self.take_node1(seconds_ago, |_| ());
    }

    async fn screen(&mut self, page: &str, language: Language) -> (FirstScreen, String) {
        let html = self.browser.get_in(page, language).await.body;
        (FirstScreen::new(&html, language, backend::clock::ms(self.now)), html)
    }

    /// Waits until the overview says what the file of this name has, and applies the rules to it.
    async fn is(mut self, name: &str) {
        let path = format!("{}/tests/it/overview/situations/{name}.txt", env!("CARGO_MANIFEST_DIR"));
        let expected = std::fs::read_to_string(&path).ok().filter(|_| std::env::var_os("UPDATE_EXPECT").is_none());
        let (begun, mut changed, mut last) = (Instant::now(), Instant::now(), String::new());
        let (english, chinese, html) = loop {
            let ((english, html), (chinese, _)) =
                (self.screen(HERE, Language::English).await, self.screen(HERE, Language::Simplified).await);
            let mut parts = vec![english.transcript(), chinese.transcript()];
            if self.has_readiness {
                parts.push(self.screen(READY, Language::English).await.0.transcript());
                parts.push(self.screen(READY, Language::Simplified).await.0.transcript());
            }
            let text = parts.join("\n----------------\n\n");
            if text != last {
                (changed, last) = (Instant::now(), text);
            }
            if expected.as_ref().map_or(changed.elapsed() > SETTLED, |text| *text == last) || begun.elapsed() > PATIENCE
            {
                break (english, chinese, html);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        };
        self.photograph(name).await;
        expect_file![path].assert_eq(&last);
        let is_running = self.fake.change(|world: &mut World| world.nodes["node2"].running);
        assert_eq!(english.faults(is_running.then(|| self.fake.status("node2")).as_ref()), [""; 0], "{last}");
        assert_eq!(chinese.untranslated(), [""; 0]);
        let (ready, _) = self.screen(READY, Language::English).await;
        assert!(english.verdict().is_none_or(|verdict| Some(verdict) == ready.verdict()), "one answer");
        let open_chart = html.split_once("incident-card bad").and_then(|(_, rest)| rest.split("</article>").next());
        assert!(!open_chart.is_some_and(|chart| chart.contains("\"ticks\"")), "times that do not move");
        for address in english.buttons().into_iter().chain(ready.buttons()) {
            let page = self.browser.get(&address.replace("&#38;", "&")).await;
            assert_eq!(page.status, StatusCode::OK, "{address}: {}", page.text());
        }
        if html.contains("/clusters/alpha/maintenance\"") {
            self.browser.wait_for("/clusters/alpha/maintenance", "start-maintenance").await;
        }
    }

    async fn photograph(&mut self, name: &str) {
        let Some(wanted) = std::env::var_os("SCREENSHOTS") else { return };
        let album = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../target/screenshots/situations"));
        let pages = [(HERE, name.to_owned()), (READY, format!("{name}-ready"))];
        for (page, name) in &pages {
            save_page(&album.join(format!("{name}.html")), &self.screen(page, Language::English).await.1);
            save_page(&album.join(format!("{name}-zh.html")), &self.screen(page, Language::Simplified).await.1);
        }
        if wanted == "html" {
            return;
        }
        let (base, window) = (scene::serve(&self.luci).await, Window::open().await);
        scene::log_in(&window, &base).await;
        for (page, name) in &pages {
            window.visit(&format!("{base}{page}")).await;
            for width in [1440, 390] {
                window.look(Viewport { width, dark: false }).await;
                window.picture(&album.join(format!("{name}-{width}.png"))).await;
            }
        }
        window.driver.quit().await.expect("the window closes");
    }
}

fn watchdog(reset_at: Option<Time>) -> WatchdogStatus {
    let (device, driver) = ("/dev/watchdog0".into(), "iTCO_wdt".into());
    WatchdogStatus { device, driver, timeout_ms: 5_000, wait_ms: 17_430, reset_at }
}

#[tokio::test]
async fn new_cluster() {
    Situation::new(Fencing::None, "").await.is("new_cluster").await;
}

#[tokio::test]
async fn fencing_is_untested() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    let (failure, cause) =
        (Fault::PlugPulled { node: "node1".into() }, WeakPointCause::FencingFails { node: "node1".into() });
    let services = ON_NODE1.map(ServiceName::parse).into();
    situation.fake.change(|world| world.weak_points.push(WeakPoint { failure, services, cause }));
    situation.pass_checks();
    situation.with_readiness().is("fencing_is_untested").await;
}

#[tokio::test]
async fn two_nodes_reject_their_files_and_fencing_is_untested() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    situation.pass_checks();
    situation.break_settings(
        "mail",
        "node1",
        "node2",
        "fatal: /etc/postfix/main.cf, line 12: missing '=' after attribute name",
    );
    situation.break_settings("web", "node2", "node2", "unknown directive \"lisen\" in /etc/nginx/conf.d/shop.conf:1");
    let point = WeakPoint {
        failure: Fault::Node { node: "node1".into() },
        services: vec!["service:web".into()],
        cause: WeakPointCause::NoOtherNode { domain: None },
    };
    situation.fake.change(|world| world.weak_points.push(point));
    situation.with_readiness().is("two_nodes_reject_their_files_and_fencing_is_untested").await;
}

#[tokio::test]
async fn risk_is_accepted() {
    let situation = Situation::protected().await;
    let point = WeakPoint {
        failure: Fault::Node { node: "node1".into() },
        services: vec!["service:web".into()],
        cause: WeakPointCause::NoOtherNode { domain: None },
    };
    situation.fake.change(|world| world.weak_points.push(point.clone()));
    situation.edit_web(move |web| web.evidence.as_mut().expect("evidence").weak_point = Some(point.clone()));
    let risk = json!([{ "key": "weak-point/no-other-node", "by": "anna", "reason": "licence", "until": now().plus_ms(600_000) }]);
    situation.edit(move |status| {
        status.evidence.get_or_insert_default().accepted = serde_json::from_value(risk.clone()).expect("a risk");
    });
    situation.with_readiness().is("risk_is_accepted").await;
}

#[tokio::test]
async fn only_a_pulled_plug_is_not_covered() {
    let situation = Situation::protected().await;
    let failure = Fault::PlugPulled { node: "node1".into() };
    let cause = WeakPointCause::FencingFails { node: "node1".into() };
    let point = WeakPoint { failure: failure.clone(), services: vec!["service:web".into()], cause };
    situation.fake.change(|world| world.weak_points.push(point));
    situation.edit_web(move |web| web.evidence.as_mut().expect("evidence").exceptions = vec![failure.clone()]);
    situation.with_readiness().is("only_a_pulled_plug_is_not_covered").await;
}

#[tokio::test]
async fn node_has_the_address_of_another_nodes_service() {
    let situation = Situation::protected().await;
    let cause = sentence!(
        "{node} has the address {address}, but that address belongs to the service {name}, which runs on {owner}",
        node = "node2",
        address = "10.0.0.80",
        name = "web",
        owner = "node1"
    );
    let remedy = sentence!(
        "Log in to {node} and remove the service's IP address, unless the node needs that address for its own use.",
        node = "node2"
    )
    .with_command(sentence!("Run on {host}:", host = "node2"), "ip address del 10.0.0.80/24 dev eth0");
    let alarm = Alarm::new(AlarmKind::DuplicateAddress, cause, remedy, situation.ago(50));
    let alarm = Alarm { service: Some("service:web".into()), ..alarm };
    situation.edit(move |status| status.nodes[1].alarms.push(alarm.clone()));
    situation.is("node_has_the_address_of_another_nodes_service").await;
}

#[tokio::test]
async fn healthy() {
    Situation::protected().await.with_readiness().is("healthy").await;
}

#[tokio::test]
async fn one_service_is_disabled_and_one_moves() {
    let situation = Situation::protected().await;
    let requested = |verb: &str| Reason::Requested { verb: verb.into(), origin: "anna".into() };
    situation.set("service:mail", ServiceState::Disabled, None, 600, requested("disable"));
    situation.set("service:web", ServiceState::Starting, Some("node3"), 1, requested("relocate"));
    let command = Command::Relocate { service: "service:web".into(), to: Some("node3".into()) };
    let request = RequestStatus { id: "1".into(), command, origin: "anna".into(), since: situation.ago(2) };
    situation.edit_web(move |web| web.request = Some(request.clone()));
    situation.is("one_service_is_disabled_and_one_moves").await;
}

#[tokio::test]
async fn services_are_locked() {
    let situation = Situation::protected().await;
    let (failure, cause) = (Fault::Node { node: "node1".into() }, WeakPointCause::Blocked { reason: Reason::Locked });
    let services = ON_NODE1.map(ServiceName::parse).into();
    situation
        .fake
        .change(|world| (world.locked, world.weak_points) = (true, vec![WeakPoint { failure, services, cause }]));
    situation.is("services_are_locked").await;
}

#[tokio::test]
async fn node_is_being_fenced() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    situation.lose_node1(3, |_| ());
    situation.is("node_is_being_fenced").await;
}

#[tokio::test]
async fn fence_device_does_not_answer() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    situation.lose_node1(41, |fencing| {
        (fencing.attempt, fencing.step, fencing.method) = (3, FencingStep::Waiting, None);
        (fencing.last, fencing.next_attempt_at) = (Some(situation.failed_attempt(3)), Some(now().plus_ms(600_000)));
    });
    situation.is("fence_device_does_not_answer").await;
}

#[tokio::test]
async fn watchdog_fences_behind_a_silent_device() {
    let situation = Situation::protected().await;
    let reset_at = Some(now().plus_ms(600_000));
    situation.edit(move |status| status.nodes[0].watchdog = Some(watchdog(reset_at)));
    situation.lose_node1(12, |fencing| (fencing.attempt, fencing.last) = (2, Some(situation.failed_attempt(1))));
    situation.is("watchdog_fences_behind_a_silent_device").await;
}

#[tokio::test]
async fn failed_node_has_no_fence_method() {
    let situation = Situation::new(Fencing::None, SERVICES).await;
    situation.lose_node1(200, |it| (it.attempt, it.step, it.method) = (0, FencingStep::NoMethod, None));
    situation.is("failed_node_has_no_fence_method").await;
}

#[tokio::test]
async fn healthy_without_fencing() {
    Situation::without_fencing().await.is("healthy_without_fencing").await;
}

#[tokio::test]
async fn service_has_moved_without_fencing() {
    let situation = Situation::without_fencing().await;
    situation.lose_node1_unfenced(200);
    let reason = Reason::WithoutFencing { node: "node1".into(), why: AddressReason::OwnerSilent };
    situation.event(200, "service:web", FactKind::ServiceRecovering, "Service service:web is recovering, was on node1");
    situation.fake.change(|world| world.facts.last_mut().expect("a fact").reason = Some(reason.clone()));
    situation.start("service:web", "node2", 198, reason);
    situation.is("service_has_moved_without_fencing").await;
}

#[tokio::test]
async fn cut_off_node_still_answers_without_fencing() {
    let situation = Situation::without_fencing().await;
    situation.lose_node1_unfenced(200);
    situation.set("service:web", ServiceState::Recoverable, None, 200, Reason::NodeLost { node: "node1".into() });
    let reason = Reason::WithoutFencing { node: "node1".into(), why: AddressReason::StillAnswers };
    situation.edit_web(move |web| web.waits_for = Some(reason.clone()));
    situation.is("cut_off_node_still_answers_without_fencing").await;
}

#[tokio::test]
async fn node_stays_off_after_the_failover() {
    let situation = Situation::protected().await;
    situation.lacks("node1", "node2");
    situation.survive_pulled_plug();
    situation.is("node_stays_off_after_the_failover").await;
}

#[tokio::test]
async fn node_is_back_after_the_failover() {
    let situation = Situation::protected().await;
    situation.survive_pulled_plug();
    situation.power("node1", true);
    situation.is("node_is_back_after_the_failover").await;
}

#[tokio::test]
async fn cluster_software_is_stopped_on_a_node() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    situation.lacks("node3", "node1");
    situation.fake.change(|world| world.nodes.get_mut("node3").expect("node3").running = false);
    situation.is("cluster_software_is_stopped_on_a_node").await;
}

#[tokio::test]
async fn quorum_is_lost() {
    let situation = Situation::protected().await;
    situation.event(90, "", FactKind::QuorumLost, "Quorum Dissolved");
    for name in ON_NODE1.into_iter().chain(["service:mail"]) {
        situation.set(name, ServiceState::Stopped, None, 88, Reason::NotQuorate);
    }
    situation.edit(|status| status.services.iter_mut().for_each(|one| one.waits_for = Some(Reason::NotQuorate)));
    situation.power("node1", false);
    situation.power("node3", false);
    situation.is("quorum_is_lost").await;
}

#[tokio::test]
async fn no_node_responds() {
    let situation = Situation::protected().await;
    situation.fake.change(|world| {
        world.nodes.values_mut().for_each(|node| (node.running, node.ricci_fails) = (false, true));
    });
    situation.is("no_node_responds").await;
}

#[tokio::test]
async fn cluster_is_stopped() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    situation.fake.change(|world| world.nodes.values_mut().for_each(|node| node.running = false));
    situation.is("cluster_is_stopped").await;
}

#[tokio::test]
async fn service_starts_nowhere() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    situation.web_starts_nowhere(&["node1", "node2", "node3"]);
    situation.is("service_starts_nowhere").await;
}

#[tokio::test]
async fn service_failed_to_stop() {
    let situation = Situation::protected().await;
    let reason = Reason::StopFailed { node: "node1".into(), resource: "systemd:nginx".into() };
    situation.web_fails(ServiceState::Failed, Some("node1"), reason, "stop", "ERROR: nginx.service is still active");
    situation.is("service_failed_to_stop").await;
}

#[tokio::test]
async fn firewall_keeps_clients_out() {
    let situation = Situation::protected().await;
    let since = Some(situation.ago(33));
    situation.edit_web(move |web| {
        let check = &mut web.checks[0];
        (check.state, check.since, check.reaction) = (ClientCheckState::OwnerOnly, since, Some(Reaction::Report));
        check.cause = Some("connection refused".into());
    });
    situation.is("firewall_keeps_clients_out").await;
}

#[tokio::test]
async fn standbys_cannot_take_over() {
    let situation = Situation::protected().await;
    situation.edit_web(|web| {
        let fault =
            Some(Text::from(model::sentence!("port {port} is in use by {program}", port = "80", program = "apache2")));
        let trial =
            |node: &str| serde_json::json!({ "node": node, "at": 5, "fault": fault, "is_certain": node == "node2" });
        let evidence = serde_json::json!({ "is_predicted": true, "standbys": [trial("node2"), trial("node3")] });
        web.evidence = serde_json::from_value(evidence).expect("evidence");
    });
    let (failure, cause) = (Fault::Node { node: "node1".into() }, WeakPointCause::NoOtherNode { domain: None });
    situation
        .fake
        .change(|world| world.weak_points.push(WeakPoint { failure, services: vec!["service:web".into()], cause }));
    situation.is("standbys_cannot_take_over").await;
}

#[tokio::test]
async fn standbys_catch_up() {
    let situation = Situation::protected().await;
    situation.edit(|status| {
        let database = status.services[0].database.as_mut().expect("a database");
        database.protection = Protection::Alone;
        for (copy, role) in database.copies[1..].iter_mut().zip([CopyRole::CatchingUp, CopyRole::Copying]) {
            (copy.role, copy.can_take_over) = (role, false);
        }
    });
    let reason =
        Reason::Database { why: DatabaseReason::MissingCopies { nodes: vec!["node1".into()], has_no_data: false } };
    let (failure, cause) = (Fault::Node { node: "node1".into() }, WeakPointCause::Blocked { reason });
    situation
        .fake
        .change(|world| world.weak_points.push(WeakPoint { failure, services: vec!["service:db".into()], cause }));
    situation.is("standbys_catch_up").await;
}

#[tokio::test]
async fn database_waits_for_its_last_commits() {
    let situation = Situation::protected().await;
    situation.lose_node1(100, |_| ());
    situation.recover(97, "power", &ON_NODE1[1..]);
    situation.set("service:db", ServiceState::Stopped, None, 97, Reason::OwnerFenced { node: "node1".into() });
    situation.edit(|status| {
        let (db, why) = (
            &mut status.services[0],
            DatabaseReason::MissingCopies { nodes: vec!["node1".into()], has_no_data: false },
        );
        db.waits_for = Some(Reason::Database { why: why.clone() });
        let database = db.database.as_mut().expect("a database");
        (database.waits_for, database.can_accept_loss) = (Some(why), true);
    });
    situation.is("database_waits_for_its_last_commits").await;
}

#[tokio::test]
async fn maintenance_reboots_a_node() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    situation.reboot_node3().await;
    situation.is("maintenance_reboots_a_node").await;
}

#[tokio::test]
async fn service_fails_during_a_maintenance() {
    let situation = Situation::protected().await;
    situation.reboot_node3().await;
    situation.web_starts_nowhere(&["node1", "node2"]);
    situation.is("service_fails_during_a_maintenance").await;
}

#[tokio::test]
async fn fencing_test_reboots_a_node() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    let plan = fence_tests::FenceTest {
        nodes: vec!["node3".into()],
        testers: vec!["node1".into()],
        power: true,
        watchdogs: Vec::new(),
    };
    let steps = [("node1", "fence-test"), ("node3", "drain"), ("node3", "power-cycle"), ("node3", "come-back")];
    situation.task(TaskKind::ProveFencing, plan.into(), &steps, 3).await;
    situation.lacks("node3", "node1");
    situation.power("node3", false);
    situation.is("fencing_test_reboots_a_node").await;
}

#[tokio::test]
async fn drill_fences_a_node() {
    let situation = Situation::new(Fencing::Boards, SERVICES).await;
    situation.drill_node1(4, 1).await;
    situation.is("drill_fences_a_node").await;
}

#[tokio::test]
async fn drill_waits_for_its_node() {
    let situation = Situation::protected().await;
    situation.lacks("node1", "node2");
    situation.drill_node1(48, 2).await;
    situation.recover(42, "power", &ON_NODE1);
    situation.is("drill_waits_for_its_node").await;
}
