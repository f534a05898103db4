//! Service templates against simulated nodes: the review, the task, the password, and the rehearsal.

use std::time::Duration;

use axum::http::StatusCode;
use backend::repo::accounts::access::NewApiToken;
use backend::repo::accounts::users::Role;
use backend::repo::tasks::TaskState;
use backend::tokens;
use management::wire::servers::{DataDirectory, Listener, Login, Profile, Program, ServerFacts, Settings, Step};
use model::conf::services::start_order;
use model::status::ClientCheckState;
use serde_json::{Value, json};

use crate::health::checks::cluster;
use crate::support::console::Answer;
use crate::support::stage::{self, Stage};

const PAGE: &str = "/clusters/alpha/add-service";
const REDIS: [(&str, &str); 5] = [
    ("template", "redis"),
    ("name", "shop"),
    ("a-ip-address", " 10.0.0.6/24 "),
    ("a-fs-device", "/dev/disk/by-id/wwn-1"),
    ("save", "now"),
];

impl Stage {
    async fn review(&mut self, fields: &[(&str, &str)]) -> Answer {
        self.browser.submit(&format!("{PAGE}?template={}", fields[0].1), PAGE, fields).await
    }

    /// Accepts the review, and returns the next page.
    pub(crate) async fn create_from_template(&mut self, fields: &[(&str, &str)]) -> String {
        let review = self.review(fields).await;
        assert_eq!(review.status, StatusCode::OK, "{}", review.text());
        let digest = review.hidden("accept").expect("a review");
        let accepted = self.review(&[fields, &[("accept", digest.as_str())]].concat()).await;
        accepted.location.clone().unwrap_or_else(|| panic!("{}", accepted.text()))
    }

    fn change_server(&self, node: &str, change: fn(&mut ServerFacts)) {
        self.fake.change(|world| world.servers.insert(node.into(), change));
    }
}

/// The form also asks for the list of servers, which has no settings.
fn settings(facts: &mut ServerFacts) -> &mut Settings {
    facts.settings.get_or_insert_default()
}

#[tokio::test]
async fn review_names_each_loss_that_needs_consent() {
    let stage = cluster().await;
    let mut script = crate::api::Script::new(&stage.luci, Role::Administrator).await;
    let mut losses = async |device: &str| {
        let wanted = json!({ "template": "mariadb", "name": "db", "address": "10.0.0.6", "device": device });
        let (_, review) = script.ask("POST", "/api/v1/clusters/alpha/template-review", wanted).await;
        let findings = review["findings"].as_array().expect("findings");
        Vec::from_iter(findings.iter().filter_map(|finding| finding["loss"].as_str().map(str::to_owned)))
    };
    assert_eq!(losses("LABEL=db").await, [""; 0]);
    assert_eq!(losses("/dev/sdb").await, ["wrong-disk"]);
    stage.change_server("node1", |facts| facts.disk.iter_mut().for_each(|disk| disk.has_files = true));
    assert_eq!(losses("LABEL=db").await, ["hidden-files"]);
    stage.change_server("node1", |facts| {
        facts.disk.iter_mut().for_each(|disk| disk.has_files = true);
        settings(facts).data.iter_mut().for_each(|data| data.bytes = 0);
    });
    assert_eq!(losses("LABEL=db").await, [""; 0]);
}

#[tokio::test]
async fn redis_is_corrected_after_the_review_and_ends_with_an_answer() {
    let mut stage = cluster().await;
    stage.change_server("node2", |facts| {
        if let Some(data) = facts.settings.as_mut().and_then(|settings| settings.data.as_mut()) {
            data.bytes *= 2;
        }
    });
    let review = stage.review(&[&REDIS[..], &[("accept", "another review")]].concat()).await.text();
    for correction in [
        "Disable redis.service at boot on node1, node2",
        "Create an ext4 file system on the blank disk /dev/disk/by-id/wwn-1",
        "Copy /var/lib/redis from node2 to /dev/disk/by-id/wwn-1",
        "Set a generated password",
        "Let the server listen on 10.0.0.6 on node1, node2",
    ] {
        assert!(review.contains(correction), "{correction}: {review}");
    }
    assert!(stage.fake.change(|world| world.server_steps.is_empty()) && !stage.conf("node1").contains("shop"));

    let task = stage.create_from_template(&REDIS).await;
    let done = stage.browser.wait_for(&task, "data-test=\"task-done\"").await.text();
    assert!(done.contains("A client got an answer from 10.0.0.6:6379 on node"), "{done}");
    let steps = stage.fake.change(|world| world.server_steps.clone());
    let order: Vec<Step> = steps.iter().map(|(_, request)| request.step).collect();
    assert_eq!(order, [Step::Stop, Step::Stop, Step::Data, Step::Configure, Step::Configure]);
    assert_eq!(steps[2].0, "node2");

    let secret = steps[0].1.setup.account.clone().expect("account").secret;
    let password = stage.fake.change(|world| world.nodes["node1"].secrets[&secret].clone());
    let conf = stage.conf("node1");
    for part in ["mountpoint=\"/var/lib/redis\"", "unit=\"redis.service\"", &format!("password=\"secret:{secret}\"")] {
        assert!(conf.contains(part), "{part}: {conf}");
    }
    assert!(stage.browser.get(&format!("{task}/login")).await.body.contains(&password));
    let stored = format!("{conf}{done}{:?}", stage.luci.app.repo.recent_tasks(9).await.unwrap());
    assert!(password.len() == 32 && !stored.contains(&password));

    let again = [("template", "redis"), ("name", "cache"), ("a-ip-address", "10.0.0.7")];
    let refused = stage.review(&again).await.text();
    assert!(refused.contains("another resource also has unit=&quot;redis.service&quot;"), "{refused}");
    assert!(refused.contains("The services shop and cache cannot both use this value"), "{refused}");
    assert!(!stage.conf("node1").contains("cache"));
}

#[tokio::test]
async fn data_of_a_stopped_server_is_not_copied_unasked_while_another_runs() {
    fn with_data(facts: &mut ServerFacts, is_running: bool, bytes: u64) {
        let directory = "/var/lib/ldap".to_owned();
        let folders =
            vec![DataDirectory { mountpoint: directory.clone(), directory, bytes, ..DataDirectory::default() }];
        facts.program = Some(Program { name: "slapd.service".into(), is_running, starts_at_boot: false });
        facts.profile = Some(Profile { folders, ..Profile::default() });
    }
    let mut stage = cluster().await;
    let fields = [&[("template", "systemd"), ("a-program-unit", "slapd")], &REDIS[1..]].concat();
    stage.change_server("node1", |facts| with_data(facts, false, 4096));
    stage.change_server("node2", |facts| with_data(facts, true, 4096));
    let review = stage.review(&fields).await.text();
    assert!(review.contains("Copy /var/lib/ldap from node2"), "{review}");

    stage.change_server("node1", |facts| with_data(facts, false, 8192));
    let review = stage.review(&fields).await;
    assert!(
        review
            .text()
            .contains("The server program is running on node2, but its data directory on node1 contains more data"),
        "{}",
        review.text()
    );
    assert!(review.hidden("accept").is_none() && review.body.contains("name=\"source\""), "{}", review.body);
    let review = stage.review(&[&fields[..], &[("source", "node2")]].concat()).await;
    assert!(review.hidden("accept").is_some() && review.text().contains("Copy /var/lib/ldap from node2"));
}

#[tokio::test]
async fn list_of_servers_names_a_node_that_is_too_old_for_it() {
    let mut stage = cluster().await;
    stage.change_server("node2", |facts| *facts = serde_json::from_value(json!({})).unwrap());
    let page = stage.browser.get(&format!("{PAGE}?template=systemd")).await.text();
    assert!(page.contains("ricci on node2 is too old") && !page.contains("node1 is too old"), "{page}");
}

#[tokio::test]
async fn started_service_that_gives_no_answer_fails_its_task_with_the_cause() {
    let mut stage = cluster().await;
    stage.fake.change(|world| world.failed_checks = Some(ClientCheckState::OwnerOnly));
    let task = stage.create_from_template(&REDIS).await;
    let (repo, id) = (stage.luci.app.repo.clone(), task.trim_start_matches("/tasks/"));
    // The task gives a server 30 s, which is more than a page waits.
    let mut changes = stage.luci.app.watchers.subscribe_any();
    let ended = async {
        while repo.task(id).await.unwrap().unwrap().state == TaskState::Running {
            changes.changed().await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(120), ended).await.expect("the task ends");
    let page = stage.browser.get(&task).await.text();
    assert!(page.contains("The client check of 10.0.0.6:6379 fails: ") && !page.contains("got an answer"), "{page}");

    stage.fake.change(|world| world.failed_checks = None);
    stage.done(&task, &format!("{task}/retry"), &[]).await;
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
}

#[tokio::test]
async fn faults_of_a_node_are_named_and_nothing_is_changed() {
    type Case = (fn(&mut ServerFacts), &'static str);
    let cases: [Case; 9] = [
        (|facts| facts.program = None, "redis-server is not installed on node2"),
        (|facts| settings(facts).port = 6380, "different ports: 6379 (node1), 6380 (node2)"),
        (
            |facts| settings(facts).data.get_or_insert_default().user_id = Some(7),
            "different user IDs on the nodes: 104 (node1), 7 (node2)",
        ),
        (|facts| settings(facts).login = Login::OwnPassword, "with a password on node2, but not"),
        (
            |facts| settings(facts).login = Login::Passwordless { file: "/etc/a".into(), setting: "nopass".into() },
            "The server on node2 lets clients connect without a password: nopass",
        ),
        (
            |facts| facts.listeners.push(Listener { address: [0, 0, 0, 0].into(), program: "haproxy".into() }),
            "Port 6379 is in use by haproxy on node2",
        ),
        (|facts| facts.disk = None, "does not exist on node2"),
        (|facts| facts.disk.get_or_insert_default().content = Some("xfs".into()), "is not the same disk on all nodes"),
        (|facts| facts.disk.get_or_insert_default().users.push("/srv".into()), "is in use on node2"),
    ];
    let mut stage = cluster().await;
    let digest = stage.review(&REDIS).await.hidden("accept").expect("a review");
    let accepted = [&REDIS[..], &[("accept", digest.as_str())]].concat();
    for (change, expected) in cases {
        stage.change_server("node2", change);
        let refused = stage.review(&accepted).await;
        assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY, "{expected}");
        assert!(refused.text().contains(expected) && !refused.body.contains("accept-review"), "{}", refused.text());
    }
    stage.fake.change(|world| world.nodes.get_mut("node2").unwrap().is_old = true);
    assert!(stage.review(&accepted).await.text().contains("ricci on node2 is too old"));
    assert!(stage.fake.change(|world| world.server_steps.is_empty()) && !stage.conf("node1").contains("shop"));
}

#[tokio::test]
async fn database_on_local_disks_is_refused_in_every_language_unless_its_directory_is_entered() {
    let mut stage = cluster().await;
    let fields = [("template", "postgresql"), ("name", "db"), ("a-ip-address", "10.0.0.6")];
    let refused = stage.review(&fields).await;
    assert!(refused.status == 422 && refused.hidden("accept").is_none(), "{}", refused.text());
    assert!(
        stage
            .review(&[&fields[..], &[("a-fs-local", "/var/lib/postgresql/")]].concat())
            .await
            .hidden("accept")
            .is_some()
    );
    let review = refused.text();
    assert!(review.contains("The data in /var/lib/postgresql stays on the local disk of each node"), "{review}");
    assert!(review.contains("Choose a replicated folder or a shared disk.") && !review.contains("ccs"), "{review}");
    for language in ["zh-CN", "zh-TW"] {
        stage.done("/account", "/account/preferences", &[("language", language)]).await;
        let page = stage.review(&fields).await.body;
        let review = page.split_once("data-test=\"template-review\"").expect("review").1;
        assert!(!review.contains("lang=\"en\"") && !review.contains("data-missing"), "{language}: {review}");
    }
}

#[tokio::test]
async fn form_offers_what_the_nodes_have_and_reads_its_boxes() {
    fn with_php(facts: &mut ServerFacts) {
        let profile = |unit: &str| Profile { unit: unit.into(), ..Profile::default() };
        facts.running.iter_mut().for_each(|all| all.extend(["nginx.service", "php-fpm.service"].map(profile)));
        facts.profile = Some(Profile::default());
        let php = Program { name: "php-fpm.service".into(), is_running: true, starts_at_boot: true };
        facts.units.insert(php.name.clone(), (php, Profile::default()));
    }
    let mut stage = cluster().await;
    stage.fake.change(|world| world.protocol = Some(model::feature::PROTOCOL));
    stage.change_server("node1", with_php);
    stage.change_server("node2", with_php);
    let form = stage.browser.wait_for(&format!("{PAGE}?template=nginx"), "sync-settings").await;
    let control = |id: &str| form.body.split_once(&format!("id=\"{id}\"")).expect(id).1.split('>').next().unwrap();
    assert!(control("sync-settings").contains("checked") && form.body.contains("<code>/etc/apache2</code>"));
    assert!(control("data-local").contains("checked") && !control("unit-php-fpm.service").contains("checked"));
    assert!(!form.body.contains("unit-nginx.service") && !form.text().contains("proposed"), "{}", form.text());

    let web =
        [("template", "nginx"), ("name", "shop"), ("a-ip-address", "10。0。0。6/255.255.255.0"), ("save", "preview")];
    let boxes = [
        ("data", "local"),
        ("a-fs-size", "1G"),
        ("further-unit", "php-fpm.service"),
        ("sync-settings", "on"),
        ("overlap", "on"),
    ];
    let fields = [&web[..], &boxes].concat();
    let asked = stage.review(&fields).await.body;
    let place = |part: &str| asked.find(part).expect(part);
    assert!(place("template-review") < place("id=\"a-program-files-from\""), "the preview asks for the node");
    assert!(place("id=\"a-program-files-from\"") < place("id=\"name\""), "and stands above the entries");
    let task = stage.create_from_template(&[&fields[..], &[("a-program-files-from", "node2")]].concat()).await;
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
    let conf = stage.conf("node1");
    for part in ["files=\"/etc/apache2\"", "unit=\"php-fpm.service\"", "address=\"10.0.0.6/24\"", "overlap=\"move\""] {
        assert!(conf.contains(part) && !conf.contains("<fs "), "{part}: {conf}");
    }
}

#[tokio::test]
async fn preview_creates_nothing_and_names_what_is_missing() {
    let mut stage = cluster().await;
    let app = [("template", "systemd"), ("name", "app"), ("a-program-unit", "app.service"), ("save", "preview")];
    for (more, words) in [
        (("data", "folder"), "enter the size of the replicated folder"),
        (("data", "disk"), "enter the path of the shared disk"),
        (("a-ip-address", "10.0.0.222"), "10.0.0.222 is the address of the node node2"),
    ] {
        let refused = stage.review(&[&app[..], &[more]].concat()).await;
        assert!(refused.status == 422 && refused.text().contains(words), "{}", refused.text());
    }
    let broadcast = stage.review(&[&app[..], &[("a-ip-address", "10.0.0.255/24")]].concat()).await.text();
    assert!(broadcast.contains("10.0.0.255 is not a valid host address"), "{broadcast}");
    let database = stage.review(&[app[0], app[1], ("a-program-unit", "cluster-database-db.service"), app[3]]).await;
    assert!(database.text().contains("belongs to a replicated database of this cluster"), "{}", database.text());
    let listed = stage.review(&[&app[..], &[("data", "/dev/disk/by-id/wwn-1")]].concat()).await.text();
    assert!(listed.contains("file system on the blank disk /dev/disk/by-id/wwn-1"), "{listed}");
    let digest = stage.review(&app).await.hidden("accept-draft").expect("a preview without findings");
    let drafted = stage.review(&[&app[..], &[("accept-draft", digest.as_str())]].concat()).await;
    assert_eq!(drafted.location.as_deref(), Some("/clusters/alpha/draft"));
    assert!(!stage.conf("node1").contains("app.service"));
}

#[tokio::test]
async fn fields_of_earlier_releases_are_refused_by_name_unless_they_are_empty() {
    let mut stage = cluster().await;
    let with = |value| [&REDIS[..], &[("a-program-pgdata", value), ("a-fs-fstype", value)]].concat();
    let refused = stage.review(&with("x")).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(refused.text().contains("cannot set a-program-pgdata, a-fs-fstype"), "{}", refused.text());
    assert!(stage.review(&with(" ")).await.hidden("accept").is_some());
}

#[tokio::test]
async fn unit_that_no_node_has_is_refused_by_every_form() {
    let mut stage = cluster().await;
    let template = [("template", "systemd"), ("name", "app"), ("a-program-unit", "nosuch.service")];
    let refused = stage.review(&template).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(refused.text().contains("nosuch.service is not installed on node1, node2"), "{}", refused.text());

    stage.add_service("app").await;
    let add = "/clusters/alpha/services/service%3Aapp/add-resource";
    let form = format!("{add}?parent=&kind=systemd");
    let unit = |name| [("parent", ""), ("kind", "systemd"), ("a-unit", name), ("save", "now")];
    let refused = stage.browser.submit(&form, add, &unit("nosuch.service")).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(refused.text().contains("nosuch.service is not installed on node1, node2"), "{}", refused.text());

    stage.change_server("node2", |facts| facts.program = None);
    let next = stage.done(&form, add, &unit("app.service")).await.location.unwrap();
    let page = stage.browser.get(&next).await.text();
    assert!(page.contains("app.service is not installed on node2"), "{page}");
}

#[tokio::test]
async fn api_creates_a_service_and_a_rehearsal_resumes_at_the_node_that_failed() {
    let mut stage = cluster().await;
    let token = tokens::random();
    let user = stage.luci.app.account("anna").await.expect("account").id;
    let new =
        NewApiToken { token_hash: &tokens::hash(&token), user, name: "test", role: Role::Administrator, cluster: None };
    assert!(stage.luci.app.repo.add_api_token(new).await.expect("token"));
    let task_of = |answer: Answer| {
        assert_eq!(answer.status, 202, "{}", answer.body);
        format!("/tasks/{}", serde_json::from_str::<Value>(&answer.body).unwrap()["task"].as_str().unwrap())
    };
    let mut wanted = json!({ "template": "mariadb", "name": "db", "address": "10.0.0.6", "device": "LABEL=db" });
    let review = stage.browser.json("POST", "/api/v1/clusters/alpha/template-review", &token, &[], &wanted).await;
    assert!(review.status == 200 && review.body.contains("Create the user and database db_app"), "{}", review.body);
    let create = "/api/v1/clusters/alpha/template-services";
    let refused = stage.browser.json("POST", create, &token, &[], &wanted).await;
    assert!(refused.status == 422 && refused.body.contains("accept"), "{}", refused.body);
    wanted["accept"] = true.into();
    let task = task_of(stage.browser.json("POST", create, &token, &[], &wanted).await);
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;

    let owner = |stage: &Stage| stage.fake.change(|world| world.services["service:db"].owner.clone().unwrap());
    let first = owner(&stage);
    let other = if first.as_str() == "node1" { "node2" } else { "node1" };
    stage.fake.change(|world| world.refused_moves = Some("port 3306 is in use by mysqld".into()));
    let rehearse = "/api/v1/clusters/alpha/services/db/rehearse";
    let task = task_of(stage.browser.json("POST", rehearse, &token, &[], &json!({})).await);
    let failed = stage.browser.wait_for(&task, "data-test=\"task-failed\"").await.text();
    assert!(failed.contains("did not start") && failed.contains("port 3306 is in use by mysqld"), "{failed}");

    stage.fake.change(|world| world.refused_moves = None);
    stage.done(&task, &format!("{task}/retry"), &[]).await;
    let done = stage.browser.wait_for(&task, "data-test=\"task-done\"").await.text();
    assert!(done.contains(&format!("a client got an answer from 10.0.0.6:3306 on {other}")), "{done}");
    assert_eq!(owner(&stage), first);
}

#[tokio::test]
async fn address_in_a_cloud_gets_its_agent() {
    let aws = [("a-ip-cloud", "aws"), ("a-ip-route-table", "rtb-1"), ("a-ip-interface", "ens5")];
    let role = [("a-ip-cloud", "aws-role"), aws[1], aws[2]];
    let azure = [("a-ip-cloud", "azure"), ("a-ip-probe-port", "61000")];
    let cases = [
        (&aws[..], &["fs:shop", "ocf:shop", "systemd:shop"][..]),
        (&role, &["fs:shop", "ocf:shop", "systemd:shop"]),
        (&azure, &["fs:shop", "ip:10.0.0.6/24", "systemd:shop", "ocf:shop"]),
    ];
    for (entries, order) in cases {
        let mut stage = cluster().await;
        let lacking = stage.review(&[&REDIS[..], &entries[..1]].concat()).await.text();
        assert!(lacking.contains("is required"), "{lacking}");
        let surplus = stage.review(&[&REDIS[..], &entries[1..]].concat()).await.text();
        assert_eq!(surplus.contains("does not apply to the selected cloud"), entries != azure, "{surplus}");
        let task = stage.create_from_template(&[&REDIS[..], entries].concat()).await;
        let done = stage.browser.wait_for(&task, "data-test=\"task-done\"").await.text();
        assert!(done.contains("A client got an answer from 10.0.0.6:6379"), "{done}");
        let conf = model::conf::load_view(&stage.conf("node1")).unwrap();
        let resources = start_order::start_order(conf.service(&"service:shop".into()).unwrap());
        assert_eq!(Vec::from_iter(resources.iter().map(|it| it.name.0.as_str())), order);
        assert_eq!(resources.into_iter().filter_map(model::agents::footprint::cloud_address).count(), 1);
        assert_eq!(stage.conf("node1").contains("auth_type=\"role\""), entries == role);
    }
}

#[tokio::test]
async fn program_for_every_node_needs_only_a_name_and_a_unit() {
    let mut stage = stage::stage(crate::fake::Fake::new(), &["node1", "node2"]).await;
    let (to, page) = ("/clusters/alpha/add-service", "/clusters/alpha/add-service?copies=all");
    let fields = |unit| [("name", "agent"), ("copies", "on"), ("autostart", "on"), ("unit", unit)];
    let refused = stage.browser.submit(page, to, &fields(" ")).await;
    assert!(refused.body.contains("every-node\"") && refused.text().contains("name of a systemd unit"));
    stage.done(page, to, &fields("agent.service")).await;
    let conf = stage.conf("node1");
    assert!(conf.contains("copies=\"all\"") && conf.contains("unit=\"agent.service\""), "{conf}");
}
