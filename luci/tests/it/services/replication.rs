//! Replicated databases against simulated nodes: the form, the page of the service, its requests, and the API.

use axum::http::StatusCode;
use backend::repo::accounts::users::Role;
use backend::tasks::deliver::problems::{HOLD_MS, Reporter};
use management::setup::databases::Contents;
use model::status::{Command, CopyRole, DatabaseReason, DatabaseStatus, Protection};
use serde_json::json;

use crate::api::Script;
use crate::fake::{Fake, HeldCall};
use crate::support::console::Answer;
use crate::support::stage::{Stage, stage};

const FORM: &str = "/clusters/alpha/add-database";
pub(crate) const DB: &str = "/clusters/alpha/services/service%3Adb";
const ENTRIES: [(&str, &str); 5] =
    [("type", "postgresql"), ("a-name", "db"), ("a-address", " 10.0.0.83/24 "), ("node", "node1"), ("node", "node2")];

pub(crate) async fn cluster() -> Stage {
    let (fake, names) = (Fake::new(), ["node1", "node2", "node3"]);
    stage(fake, &names).await
}

impl Stage {
    async fn review_database(&mut self, more: &[(&str, &str)]) -> Answer {
        self.browser.submit(FORM, FORM, &[&ENTRIES[..], more].concat()).await
    }

    /// Accepts the review, and returns the page of the task.
    pub(crate) async fn add_database(&mut self, more: &[(&str, &str)]) -> String {
        let review = self.review_database(more).await;
        let digest = review.hidden("accept").unwrap_or_else(|| panic!("{}", review.text()));
        let accepted = self.review_database(&[more, &[("accept", digest.as_str())]].concat()).await;
        let task = accepted.location.clone().unwrap_or_else(|| panic!("{}", accepted.text()));
        self.browser.wait_for(&task, "data-test=\"task-done\"").await;
        task
    }

    fn give_data(&self, node: &str) {
        self.fake.change(|world| world.databases.servers.insert(node.into(), |it| it.contents = Contents::Data));
    }

    fn report(&self, change: fn(&mut DatabaseStatus)) {
        self.fake.change(|world| world.databases.status = Some(change));
    }

    fn commands(&self) -> Vec<Command> {
        self.fake.change(|world| world.requests.iter().map(|request| request.command.clone()).collect())
    }
}

#[tokio::test]
async fn other_data_is_set_aside_only_after_its_node_is_typed_and_passwords_stay_on_the_nodes() {
    let mut stage = cluster().await;
    let wrong = stage.review_database(&[("a-clients", "10.0.0.0/40")]).await;
    assert!(wrong.status == 422 && wrong.body.contains("id=\"wrong-a-clients\""), "{}", wrong.text());
    let fresh = stage.review_database(&[]).await.hidden("accept").expect("a review");
    stage.give_data("node1");
    let changed = stage.review_database(&[("accept", &fresh)]).await;
    assert!(
        changed.text().contains("Restart the database server on node1 with its existing data"),
        "{}",
        changed.text()
    );
    stage.give_data("node2");
    let refused = stage.review_database(&[("a-source", "node1"), ("accept", &fresh)]).await;
    assert!(refused.text().contains("main on node2 contains other data (40 MB)"), "{}", refused.text());
    assert!(
        refused.status == 422 && !refused.body.contains("accept-review") && !stage.conf("node1").contains("database")
    );
    assert_eq!(stage.fake.change(|world| world.databases.set_aside.len()), 0);

    let task = stage.add_database(&[("a-source", "node1"), ("replace", " Node2 ")]).await;
    let done = stage.browser.get(&task).await.text();
    assert!(
        done.contains("A client got an answer from 10.0.0.83:5432") && done.contains("up-to-date replica"),
        "{done}"
    );
    assert_eq!(stage.fake.change(|world| world.databases.set_aside.clone()), ["node2"]);
    let secrets = |node: &str| stage.fake.change(|world| world.nodes[node].secrets.clone());
    let (first, second, conf) = (secrets("node1"), secrets("node2"), stage.conf("node1"));
    assert!(first.len() == 2 && first == second && conf.contains("clients=\"10.0.0.0/24\""), "{conf}");
    let stored = format!("{conf}{done}{:?}", stage.luci.app.repo.recent_tasks(9).await.unwrap());
    let login = stage.browser.get(&format!("{task}/login")).await.body;
    for (name, password) in &first {
        assert!(conf.contains(&format!("secret:{name}")) && !stored.contains(password));
        assert_eq!(login.contains(password), name.starts_with("db.password."), "{name}");
    }
}

#[tokio::test]
async fn valkey_is_added_only_after_the_warning_about_lost_writes_and_without_client_networks() {
    let mut stage = cluster().await;
    let page = format!("{FORM}?type=valkey");
    let form = stage.browser.get(&page).await;
    assert!(form.text().contains("Replicated Valkey") && !form.body.contains("a-clients"), "{}", form.text());
    assert!(!form.text().contains("Always two copies"), "{}", form.text());
    let entries = [&[("type", "valkey")][..], &ENTRIES[1..]].concat();
    let review = stage.browser.submit(&page, FORM, &entries).await;
    assert!(review.text().contains("A failover can lose the last commits, without asking"), "{}", review.text());
    let digest = review.hidden("accept").expect("a review");
    let accepted = stage.browser.submit(&page, FORM, &[&entries[..], &[("accept", digest.as_str())]].concat()).await;
    let task = accepted.location.clone().unwrap_or_else(|| panic!("{}", accepted.text()));
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;

    assert!(stage.browser.get(DB).await.text().contains("valkey-cli -h 10.0.0.83 -p 5432 --askpass"));
    let settings = format!("{DB}/database");
    assert!(!stage.browser.get(&settings).await.body.contains("a-access"));
    stage.done(&settings, &settings, &[("a-mode", "async"), ("a-settings", "maxmemory 4gb")]).await;
    let conf = stage.conf("node1");
    for part in ["type=\"valkey\"", "mode=\"async\"", "user_password=\"secret:", "value=\"4gb\""] {
        assert!(conf.contains(part) && !conf.contains("clients="), "{part}: {conf}");
    }
}

#[tokio::test]
async fn copies_and_settings_are_changed_and_other_forms_keep_the_database() {
    let mut stage = cluster().await;
    stage.add_database(&[("a-read_address", "10.0.0.84")]).await;
    let page = stage.browser.get(DB).await.text();
    assert!(page.contains("Every commit is on two nodes") && page.contains("0.4 ms"), "{page}");
    for part in ["psql -h 10.0.0.83 -p 5432 -U db_app db_app", "10.0.0.84", "/etc/cluster/secrets/db.password."] {
        assert!(page.contains(part), "{part}: {page}");
    }

    let form = format!("{DB}/database");
    let settings = |text| [("a-clients", "10.0.0.0/24, 10.9.0.0/16"), ("a-mode", "strict"), ("a-settings", text)];
    assert_eq!(stage.browser.submit(&form, &form, &settings("work_mem")).await.status, 422);
    stage.done(&form, &form, &settings("work_mem = '64MB'\r\nmax_connections 300")).await;
    stage.done(&form, &form, &settings("work_mem = 64MB")).await;
    let check = format!("{DB}/client-check");
    stage.done(&check, &check, &[("a-type", "tcp"), ("a-port", "5432")]).await;
    let conf = stage.conf("node1");
    for part in ["<setting name=\"work_mem\" value=\"64MB\"/>", "mode=\"strict\"", "10.9.0.0/16", "type=\"tcp\""] {
        assert!(conf.contains(part) && !conf.contains("max_connections"), "{part}: {conf}");
    }

    stage.give_data("node3");
    let (add, third) = (format!("{DB}/add-copy"), [("node", "node3"), ("replace", "node3")]);
    let review = format!("{add}?node=node3");
    assert!(stage.browser.get(&review).await.hidden("accept").is_none());
    let digest = stage.browser.submit(&review, &add, &third).await.hidden("accept").expect("a review");
    // The response does not wait for the node.
    let call = "POST /v1/databases/set-aside";
    stage.fake.change(|world| world.hold = Some(HeldCall { call, after: false, reached: false }));
    let accepted = stage.done(&review, &add, &[&third[..], &[("accept", digest.as_str())]].concat()).await;
    assert_eq!(stage.fake.change(|world| world.databases.set_aside.len()), 0);
    stage.fake.change(|world| world.hold = None);
    stage.browser.wait_for(&accepted.location.expect("task"), "data-test=\"task-done\"").await;
    assert_eq!(stage.fake.change(|world| world.databases.set_aside.clone()), ["node3"]);
    stage.browser.wait_for(DB, "data-test=\"copy-node3\"").await;

    let remove = format!("{DB}/remove-copy");
    assert!(stage.browser.get(&format!("{remove}?node=node1")).await.text().contains("primary runs on node1"));
    stage.done(&format!("{remove}?node=node2"), &remove, &[("node", "node2")]).await;
    assert!(!stage.conf("node1").contains("failoverdomainnode name=\"node2\""));
    let delete = format!("{DB}/delete");
    stage.done(&delete, &delete, &[]).await;
    let conf = stage.conf("node1");
    assert!(!conf.contains("<service") && !conf.contains("db-copies"), "{conf}");
}

#[tokio::test]
async fn access_rules_keep_their_order_and_an_invalid_one_is_named() {
    let mut stage = cluster().await;
    stage.add_database(&[]).await;
    let form = format!("{DB}/database");
    let rules = |text| [("a-clients", "10.0.0.0/24"), ("a-mode", "sync"), ("a-access", text)];
    let wrong = stage.browser.submit(&form, &form, &rules("local all all peer\r\nhost all ann 10.0.0.7 md5")).await;
    assert!(wrong.status == 422 && wrong.body.contains("id=\"wrong-a-access\""), "{}", wrong.text());
    assert!(
        wrong.text().contains("line 2 is not valid: add the prefix length to the address, such as 10.0.0.7/32"),
        "{}",
        wrong.text()
    );
    stage.done(&form, &form, &rules("hostssl all \"A <b>\"  all md5 # her\r\n\r\nhost all all all reject")).await;
    let (mut script, db) =
        (Script::new(&stage.luci, Role::Administrator).await, "/api/v1/clusters/alpha/services/db/database");
    let shown = script.get(db).await;
    assert_eq!(shown["access"], json!(["hostssl all \"A <b>\" all md5", "host all all all reject"]));
    assert_eq!(script.ask("POST", db, json!({ "base": shown["version"], "mode": "strict" })).await.0, 201);
    assert!(stage.browser.get(&form).await.body.contains("host all all all reject"));
    let base = script.get(db).await["version"].take();
    assert_eq!(script.ask("POST", db, json!({ "base": base, "access": [] })).await.0, 201);
    assert!(!stage.conf("node1").contains("<access"));
}

#[tokio::test]
async fn pgbouncers_keep_their_password_as_a_secret_and_a_typo_is_named() {
    let mut stage = cluster().await;
    stage.add_database(&[]).await;
    let form = format!("{DB}/database");
    let poolers = |text, password| {
        let login = [("a-pooler_user", "cluster"), ("a-pooler_password", password)];
        [&[("a-clients", "10.0.0.0/24"), ("a-mode", "sync"), ("a-poolers", text)][..], &login].concat()
    };
    let wrong = stage.browser.submit(&form, &form, &poolers("app1:64x2", "")).await;
    assert!(wrong.status == 422 && wrong.text().contains("HOST:PORT, not: app1:64x2"), "{}", wrong.text());
    stage.done(&form, &form, &poolers("app1", "canary-pooler")).await;
    stage.done(&form, &form, &poolers("app1:6432, [fd00::7]:6433", "")).await;
    let conf = stage.conf("node1");
    let lines = Vec::from_iter(conf.lines().filter(|line| line.contains("<pooler")));
    assert!(lines.len() == 2 && lines.iter().all(|line| line.contains("password=\"secret:")), "{conf}");
    let page = stage.browser.get(&form).await.body;
    assert!(page.contains("app1:6432, [fd00::7]:6433") && !page.contains("canary-pooler"));
    let (mut script, db) =
        (Script::new(&stage.luci, Role::Administrator).await, "/api/v1/clusters/alpha/services/db/database");
    let shown = script.get(db).await;
    assert_eq!(shown["poolers"][1], json!({ "host": "fd00::7", "port": 6433, "user": "cluster" }));
    assert_eq!(script.ask("POST", db, json!({ "base": shown["version"], "poolers": [] })).await.0, 201);
    assert!(!stage.conf("node1").contains("<pooler"));
}

#[tokio::test]
async fn rolling_restart_is_advised_after_an_upgrade_and_needs_current_standbys() {
    let mut stage = cluster().await;
    stage.add_database(&[]).await;
    let (mut script, api) = (
        Script::new(&stage.luci, Role::Administrator).await,
        "/api/v1/clusters/alpha/services/db/database/rolling-restart",
    );
    stage.report(|it| it.copies[1].role = CopyRole::CatchingUp);
    stage.browser.wait_for(DB, "catching up").await;
    let (status, refusal) = script.ask("POST", api, json!({})).await;
    assert!(status == 409 && refusal.to_string().contains("the instance on node2 is not up to date"), "{refusal}");

    stage.report(|it| it.copies[1].figures.replaced_program = Some("/usr/bin/postgres".into()));
    stage.browser.wait_for(DB, "data-test=\"outdated-program\"").await;
    stage
        .browser
        .wait_for("/clusters/alpha", "db is still running the previous version of its server program on node2")
        .await;
    let form = format!("{DB}/rolling-restart");
    assert!(stage.browser.get(&form).await.text().contains("in this order: node2, node1."));
    let task = stage.done(&form, &form, &[]).await.location.expect("task");
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
    let (status, body) = script.ask("POST", api, json!({})).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{body}");
    stage.browser.wait_for(&format!("/tasks/{}", body["id"].as_str().unwrap()), "data-test=\"task-done\"").await;
    assert!(stage.conf("node1").contains("restart=\"2\""));
}

#[tokio::test]
async fn loss_and_discard_need_a_typed_name_and_problems_offer_them_in_every_language() {
    let mut stage = cluster().await;
    stage.add_database(&[]).await;
    stage.report(|it| (it.protection, it.copies[1].role) = (Protection::Alone, CopyRole::NeedsDiscard));
    let overview = stage.browser.wait_for("/clusters/alpha", "discard-data?node=node2").await.text();
    assert!(overview.contains("New transactions in db are stored only on node1"), "{overview}");
    let metrics = stage.browser.get("/metrics").await.body;
    for line in [
        "ha_database_protection{cluster=\"alpha\",service=\"service:db\",state=\"alone\"} 1",
        "ha_database_copy_role{cluster=\"alpha\",service=\"service:db\",node=\"node2\",role=\"needs-discard\"} 1",
        "ha_database_lag_seconds{cluster=\"alpha\",service=\"service:db\",node=\"node2\"} 0.0004",
        "ha_problems{cluster=\"alpha\",kind=\"replication\"} 1",
    ] {
        assert!(metrics.lines().any(|other| other == line), "{line}");
    }

    let (app, mut reporter) = (stage.luci.app.clone(), Reporter::default());
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    let channel = [("kind", "webhook"), ("name", "ops"), ("url", &url), ("severity", "warning")];
    stage.done("/add-notification", "/add-notification", &channel).await;
    for later in [0, HOLD_MS] {
        reporter.pass(&app, backend::clock::now_ms() + later).await.expect("reported");
    }
    let notices = format!("{:?}", app.repo.recent_notices(9).await.expect("messages"));
    assert!(notices.contains("only on node1") && notices.contains("clusvcadm --discard db -m node2"), "{notices}");

    let (service, node) = (model::ids::ServiceName::parse("db"), model::ids::NodeName::from("node2"));
    for (verb, name, command) in [
        ("discard-data", Some("node2"), Command::DiscardData { service: service.clone(), node: node.clone() }),
        ("accept-loss", Some("db"), Command::AcceptLoss { service: service.clone() }),
        ("start-empty", Some("db"), Command::StartEmpty { service: service.clone() }),
        ("rebuild-copy", None, Command::RebuildCopy { service, node }),
    ] {
        let (form, to) = (format!("{DB}/{verb}?node=node2"), format!("{DB}/{verb}"));
        if name.is_some() {
            let refused = stage.browser.submit(&form, &to, &[("node", "node2"), ("type-name", "node1")]).await;
            assert!(refused.status == 422 && !stage.commands().contains(&command), "{verb}");
        }
        stage.done(&form, &to, &[("node", "node2"), ("type-name", name.unwrap_or_default())]).await;
        assert_eq!(stage.commands().last(), Some(&command));
    }

    stage.report(|it| {
        (it.primary, it.protection, it.can_accept_loss) = (None, Protection::NoPrimary, true);
        (it.copies[0].role, it.copies[1].role) = (CopyRole::Offline, CopyRole::Waiting);
        it.waits_for = Some(DatabaseReason::MissingCopies { nodes: vec!["node1".into()], has_no_data: false });
    });
    let overview = stage.browser.wait_for("/clusters/alpha", "/accept-loss").await.text();
    assert!(overview.contains("Bring node1 back"), "{overview}");
    for language in ["zh-Hans", "zh-Hant"] {
        stage.done("/account", "/account/preferences", &[("language", language)]).await;
        for path in [DB.to_owned(), format!("{DB}/accept-loss"), format!("{DB}/database"), FORM.to_owned()] {
            let page = stage.browser.get(&path).await.text();
            assert!(!page.contains("primary") && !page.contains("commits"), "{language} {path}: {page}");
        }
    }

    stage.done("/account", "/account/preferences", &[("language", "en")]).await;
    stage.report(|it| {
        (it.term, it.primary, it.protection, it.can_accept_loss) = (0, None, Protection::NoPrimary, true);
        it.copies.iter_mut().for_each(|copy| copy.role = CopyRole::Empty);
        it.waits_for = Some(DatabaseReason::NewerRecord { nodes: vec!["node1".into()] });
    });
    let overview = stage.browser.wait_for("/clusters/alpha", "has run on node1, restore a backup").await.text();
    assert!(!overview.contains("Bring node1 back"), "{overview}");
    let question = stage.browser.get(&format!("{DB}/accept-loss")).await.text();
    assert!(
        question.contains("if there is no such data. Any transactions that are not in that data are lost."),
        "{question}"
    );
}

#[tokio::test]
async fn api_adds_changes_and_removes_a_database() {
    let mut stage = cluster().await;
    let mut script = Script::new(&stage.luci, Role::Administrator).await;
    let (root, db) = ("/api/v1/clusters/alpha", "/api/v1/clusters/alpha/services/db/database");
    let mut new = json!({ "name": "db", "type": "postgresql", "address": "10.0.0.83", "nodes": "node1 node2" });
    stage.fake.change(|world| world.nodes.get_mut("node2").unwrap().is_old = true);
    let (_, review) = script.ask("POST", &format!("{root}/database-review"), new.clone()).await;
    assert!(review["findings"][0].to_string().contains("ricci on node2 is too old"), "{review}");
    stage.fake.change(|world| world.nodes.get_mut("node2").unwrap().is_old = false);
    assert_eq!(script.ask("POST", &format!("{root}/databases"), new.clone()).await.0, 422);
    new["accept"] = true.into();
    let (status, body) = script.ask("POST", &format!("{root}/databases"), new).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{body}");
    stage.browser.wait_for(&format!("/tasks/{}", body["task"].as_str().unwrap()), "data-test=\"task-done\"").await;
    assert_eq!(script.get(&format!("{root}/services/db")).await["database"]["protection"], "two-nodes");

    for (path, mut body) in [
        ("", json!({ "settings": { "work_mem": "64MB" } })),
        ("/add-copy", json!({ "node": "node3", "accept": true })),
        ("/remove-copy", json!({ "node": "node2" })),
    ] {
        if path != "/add-copy" {
            body["base"] = script.get(db).await["version"].take();
        }
        let (status, answer) = script.ask("POST", &format!("{db}{path}"), body).await;
        assert_eq!(status, StatusCode::CREATED, "{path}: {answer}");
    }
    let shown = script.get(db).await;
    assert_eq!((&shown["nodes"], &shown["settings"]["work_mem"]), (&json!(["node1", "node3"]), &json!("64MB")));

    let mut operator = Script::new(&stage.luci, Role::Operator).await;
    let (discard, confirmed) = (format!("{db}/actions/discard-data"), json!({ "node": "node3", "confirm": "node3" }));
    assert_eq!(operator.ask("POST", &discard, confirmed.clone()).await.0, StatusCode::FORBIDDEN);
    assert_eq!(script.ask("POST", &discard, json!({ "node": "node3" })).await.0, 422);
    assert_eq!(script.ask("POST", &discard, confirmed).await.0, StatusCode::ACCEPTED);
    assert_eq!(script.ask("POST", &format!("{db}/remove"), json!({ "base": shown["version"] })).await.0, 201);
    assert!(!stage.conf("node1").contains("database"));
}

#[tokio::test]
async fn form_adds_a_mariadb_with_its_client_check() {
    let mut stage = cluster().await;
    for node in ["node1", "node2"] {
        stage.fake.change(|world| world.databases.servers.insert(node.into(), |it| it.port = 3306));
    }
    let (page, entries) = (format!("{FORM}?type=mariadb"), [&[("type", "mariadb")][..], &ENTRIES[1..]].concat());
    let review = stage.browser.submit(&page, FORM, &entries).await;
    let digest = review.hidden("accept").unwrap_or_else(|| panic!("{}", review.text()));
    let accepted = stage.browser.submit(&page, FORM, &[&entries[..], &[("accept", digest.as_str())]].concat()).await;
    let task = accepted.location.clone().unwrap_or_else(|| panic!("{}", accepted.text()));
    let done = stage.browser.wait_for(&task, "data-test=\"task-done\"").await.text();
    assert!(done.contains("A client got an answer from 10.0.0.83:3306"), "{done}");
    let conf = stage.conf("node1");
    assert!(stage.browser.get(DB).await.text().contains("mariadb -h 10.0.0.83 -P 3306 -u db_app -p db_app"));
    assert!(conf.contains("type=\"mariadb\"") && conf.contains("type=\"mysql\""), "{conf}");
}

#[tokio::test]
async fn viewer_sees_no_password_inside_a_setting_on_any_page_and_the_editor_keeps_it() {
    let mut stage = cluster().await;
    stage.add_database(&[]).await;
    let form = format!("{DB}/database");
    for round in 1..=2 {
        let text = format!(
            "work_mem = 64MB\narchive_command = 'PGPASSWORD=canary{round} ship %p'\nmasterauth = canary{round}"
        );
        stage.done(&form, &form, &[("a-clients", "10.0.0.0/24"), ("a-mode", "sync"), ("a-settings", &text)]).await;
    }
    let conf = stage.conf("node1");
    let newest = model::conf::load_view(&conf).expect("conf").version.0;
    let (mut viewer, mut shown) = (stage.luci.login("vera", Role::Viewer).await, String::new());
    for route in luci::http::routes().iter().filter(|route| route.method == "GET" && !route.path.ends_with("stream")) {
        let path = route.path.replace("{cluster}", "alpha").replace("{service}", "service:db");
        for version in newest - 1..=newest {
            let path = path.replace("{version}", &version.to_string()).replace(['{', '}'], "");
            let body = viewer.get(&format!("{path}?from={}&to={version}", version - 1)).await.body;
            assert!(!body.contains("canary"), "{path}");
            shown += &body;
        }
    }
    for part in [r#""archive_command":"(secret)""#, r#""work_mem":"64MB""#, "masterauth changed (secret)"] {
        assert!(shown.contains(part), "{part}");
    }
    assert!(stage.browser.get("/api/v1/clusters/alpha/services/db/database").await.body.contains("canary2"));
    let marked = management::formats::secret_marks::mark(&conf);
    assert!(
        !marked.contains("canary") && management::formats::secret_marks::put_back(&marked, &conf) == Ok(conf),
        "{marked}"
    );
}
