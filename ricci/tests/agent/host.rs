//! Start, stop, reboot and removal from the cluster, with daemons that ricci starts itself. The daemons are scripts;
//! the rest is as on a node.

use std::io::Read as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::{FakeRgmanager, Manager, Node, problem};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use management::wire::api::ProblemCode;
use model::control_socket::Reply;
use model::control_socket::SocketRequest::StopCluster;
use reqwest::StatusCode;
use serde_json::json;

const CONF: &str = include_str!("three_nodes.conf");

/// A node with a configuration, a key, and daemons that run until they are stopped.
async fn ready(node: &Node) -> Manager {
    let daemon = "case \"$1\" in -v|--version) echo version 3.1.4; exit;; esac; exec sleep 600";
    node.script("bin/corosync", daemon);
    node.script("bin/rgmanager", daemon);
    node.script("bin/corosync-cfgtool", "exit 0");
    let manager = node.paired().await;
    let put = json!({ "text": CONF, "origin": "test", "offline": true });
    assert_eq!(manager.put(node, "/v1/conf", &put).await.status(), StatusCode::ACCEPTED);
    assert_eq!(manager.post(node, "/v1/cluster/key", &json!({})).await.status(), StatusCode::OK);
    manager
}

fn daemon_pid(node: &Node, name: &str) -> String {
    std::fs::read_to_string(node.path(&format!("run/{name}.pid"))).unwrap()
}

#[tokio::test]
async fn the_cluster_starts_stops_and_a_restarted_ricci_knows_its_daemons() {
    let mut node = Node::start();
    let manager = ready(&node).await;
    let rgmanager = FakeRgmanager::listen(&node, |_| Vec::new());
    assert_eq!(
        manager.post(&node, "/v1/cluster/start", &json!({ "enable": true })).await.status(),
        StatusCode::ACCEPTED
    );
    let ended = manager.operation_ended(&node).await;
    assert_eq!((&ended["kind"], &ended["failure"]), (&json!("start"), &json!(null)), "{ended}");
    let report = manager.json(&node, "/v1/node").await;
    assert_eq!(report["corosync"]["running"], true);
    assert_eq!(report["corosync"]["version"], "3.1.4");
    assert_eq!(report["rgmanager"]["running"], true);
    assert_eq!(report["rgmanager"]["enabled_at_boot"], true);

    let before = daemon_pid(&node, "corosync");
    node.kill();
    node.run();
    let manager = manager.restarted();
    assert_eq!(manager.json(&node, "/v1/node").await["corosync"]["running"], true);
    // Starting daemons that are already running is a no-op.
    assert_eq!(manager.post(&node, "/v1/cluster/start", &json!({})).await.status(), StatusCode::ACCEPTED);
    assert_eq!(manager.operation_ended(&node).await["failure"], json!(null));
    assert_eq!(daemon_pid(&node, "corosync"), before);

    // While the cluster runs, the node cannot be removed and rejects offline configuration changes.
    problem(manager.delete(&node, "/v1/cluster").await, 409, ProblemCode::ClusterRunning).await;
    let put = json!({ "text": CONF, "origin": "test", "offline": true });
    problem(manager.put(&node, "/v1/conf", &put).await, 409, ProblemCode::ClusterRunning).await;
    let key = json!({ "key_base64": STANDARD.encode([1; 128]) });
    problem(manager.put(&node, "/v1/cluster/key", &key).await, 409, ProblemCode::ClusterRunning).await;

    assert_eq!(
        manager.post(&node, "/v1/cluster/stop", &json!({ "disable": true })).await.status(),
        StatusCode::ACCEPTED
    );
    assert_eq!(manager.operation_ended(&node).await["failure"], json!(null));
    let report = manager.json(&node, "/v1/node").await;
    assert_eq!(report["corosync"]["running"], false);
    assert_eq!(report["rgmanager"]["running"], false);
    assert_eq!(report["rgmanager"]["enabled_at_boot"], false);
    drop(rgmanager);
    std::fs::remove_file(node.path("rgmanager.sk")).unwrap();

    // rgmanager's state must not carry over to the next cluster.
    std::fs::create_dir_all(node.path("cluster/conf")).unwrap();
    std::fs::write(node.path("cluster/intents.json"), "{}").unwrap();
    assert_eq!(manager.delete(&node, "/v1/cluster").await.status(), StatusCode::NO_CONTENT);
    assert_eq!(std::fs::read_dir(node.path("cluster")).unwrap().count(), 0);
    let report = manager.json(&node, "/v1/node").await;
    assert_eq!((&report["conf"], &report["has_corosync_key"]), (&json!(null), &json!(false)));
    assert!(!node.path("etc/corosync/corosync.conf").exists());
    problem(manager.post(&node, "/v1/cluster/start", &json!({})).await, 404, ProblemCode::NotFound).await;
}

#[tokio::test]
async fn accepted_start_resumes_after_kill() {
    let mut node = Node::start();
    let manager = ready(&node).await;
    // corosync is not ready until the file exists.
    let ready = node.path("ready");
    node.script("bin/corosync-cfgtool", &format!("test -e {}", ready.display()));
    let _rgmanager = FakeRgmanager::listen(&node, |_| Vec::new());
    assert_eq!(manager.post(&node, "/v1/cluster/start", &json!({})).await.status(), StatusCode::ACCEPTED);
    let busy = problem(manager.post(&node, "/v1/cluster/stop", &json!({})).await, 409, ProblemCode::Refused).await;
    assert!(busy.text.contains("start"), "{}", busy.text);
    node.kill();
    std::fs::write(&ready, "").unwrap();
    node.run();
    let manager = manager.restarted();
    let ended = manager.operation_ended(&node).await;
    assert_eq!((&ended["kind"], &ended["failure"]), (&json!("start"), &json!(null)), "{ended}");
    assert_eq!(manager.json(&node, "/v1/node").await["rgmanager"]["running"], true);
}

#[tokio::test]
async fn failed_daemon_start_is_reported_with_its_last_log_lines() {
    let node = Node::start();
    let manager = ready(&node).await;
    node.script("bin/corosync", "echo 'no such interface'; exit 8");
    node.script("bin/corosync-cfgtool", "exit 1");
    assert_eq!(manager.post(&node, "/v1/cluster/start", &json!({})).await.status(), StatusCode::ACCEPTED);
    let ended = manager.operation_ended(&node).await;
    let failure = ended["failure"].as_str().unwrap();
    assert!(failure.contains("corosync") && failure.contains("no such interface"), "{failure}");
}

#[tokio::test]
async fn a_start_without_a_key_says_what_is_missing() {
    let node = Node::start();
    let manager = ready(&node).await;
    std::fs::remove_file(node.path("etc/corosync/authkey")).unwrap();
    assert_eq!(manager.post(&node, "/v1/cluster/start", &json!({})).await.status(), StatusCode::ACCEPTED);
    let ended = manager.operation_ended(&node).await;
    assert!(ended["failure"].as_str().unwrap().contains("authkey"), "{ended}");
    assert_eq!(manager.json(&node, "/v1/node").await["corosync"]["running"], false);
}

/// Like a cluster.conf copied by hand from RHEL 6: errors in services do not prevent the start.
#[tokio::test]
async fn errors_of_services_and_fencing_do_not_keep_the_cluster_from_starting_and_others_do() {
    let node = Node::start();
    let manager = ready(&node).await;
    let _rgmanager = FakeRgmanager::listen(&node, |_| Vec::new());
    let old = CONF.replacen("</rm>", "<service name=\"old\" domain=\"gone\"/></rm>", 1);
    assert!(model::conf::load(&old).has_errors());
    std::fs::write(node.conf_path(), &old).unwrap();
    assert_eq!(manager.post(&node, "/v1/cluster/start", &json!({})).await.status(), StatusCode::ACCEPTED);
    let ended = manager.operation_ended(&node).await;
    assert_eq!(ended["failure"], json!(null), "{ended}");
    assert_eq!(manager.post(&node, "/v1/cluster/stop", &json!({})).await.status(), StatusCode::ACCEPTED);
    manager.operation_ended(&node).await;

    std::fs::write(node.conf_path(), old.replacen("nodeid=\"1\"", "nodeid=\"2\"", 1)).unwrap();
    assert_eq!(manager.post(&node, "/v1/cluster/start", &json!({})).await.status(), StatusCode::ACCEPTED);
    let ended = manager.operation_ended(&node).await;
    assert!(ended["failure"].as_str().is_some_and(|why| why.contains("nodeid 2")), "{ended}");
}

#[tokio::test]
async fn an_enabled_cluster_starts_after_a_boot_and_only_then() {
    let mut node = Node::start();
    let manager = ready(&node).await;
    let _rgmanager = FakeRgmanager::listen(&node, |_| Vec::new());
    manager.post(&node, "/v1/cluster/start", &json!({ "enable": true })).await;
    manager.operation_ended(&node).await;
    manager.post(&node, "/v1/cluster/stop", &json!({})).await;
    manager.operation_ended(&node).await;

    node.kill();
    node.run();
    let again = manager.restarted();
    let report = again.json(&node, "/v1/node").await;
    assert_eq!((&report["operation"]["kind"], &report["corosync"]["running"]), (&json!("stop"), &json!(false)));

    node.kill();
    std::fs::write(node.path("boot_id"), "boot-two\n").unwrap();
    node.run();
    let again = manager.restarted();
    let ended = again.operation_ended(&node).await;
    assert_eq!((&ended["kind"], &ended["origin"]), (&json!("start"), &json!("start at boot")));
    assert_eq!(again.json(&node, "/v1/node").await["corosync"]["running"], true);
}

#[tokio::test]
async fn only_a_stop_of_all_nodes_stops_the_other_members_and_a_power_off_needs_systemd() {
    let node = Node::start();
    let manager = ready(&node).await;
    let rgmanager = FakeRgmanager::listen(&node, |_| vec![Reply::Done]);
    let stops = || Vec::from_iter(rgmanager.asked().into_iter().filter(|it| matches!(it, StopCluster { .. })));
    problem(manager.post(&node, "/v1/cluster/power-off", &json!({})).await, 409, ProblemCode::Refused).await;
    for (body, expected) in
        [(json!({}), vec![]), (json!({ "all_nodes": true }), vec![StopCluster { powers_off: false }])]
    {
        assert_eq!(manager.post(&node, "/v1/cluster/stop", &body).await.status(), StatusCode::ACCEPTED);
        assert_eq!(manager.operation_ended(&node).await["failure"], json!(null));
        assert_eq!(stops(), expected);
    }
}

#[tokio::test]
async fn reboot_operation_completes_after_the_next_boot() {
    let mut node = Node::start();
    let manager = node.paired().await;
    let marker = node.path("rebooted");
    node.script("bin/reboot", &format!("touch {}", marker.display()));
    assert_eq!(manager.post(&node, "/v1/reboot", &json!({})).await.status(), StatusCode::ACCEPTED);
    while !marker.exists() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(manager.json(&node, "/v1/node").await["operation"]["ended_ms"], json!(null));
    node.kill();
    std::fs::write(node.path("boot_id"), "boot-two\n").unwrap();
    node.run();
    let ended = manager.restarted().operation_ended(&node).await;
    assert_eq!((&ended["kind"], &ended["failure"]), (&json!("reboot"), &json!(null)));
}

#[tokio::test]
async fn the_corosync_key_is_made_once_handed_on_and_kept_secret() {
    let (one, two) = (Node::start(), Node::start());
    let (first, second) = (one.paired().await, two.paired().await);
    problem(first.get(&one, "/v1/cluster/key").await, 404, ProblemCode::NotFound).await;
    let made: serde_json::Value = first.post(&one, "/v1/cluster/key", &json!({})).await.json().await.unwrap();
    let again: serde_json::Value = first.post(&one, "/v1/cluster/key", &json!({})).await.json().await.unwrap();
    assert_eq!(made, again);
    assert_eq!(first.json(&one, "/v1/cluster/key").await, made);
    assert_eq!(second.put(&two, "/v1/cluster/key", &made).await.status(), StatusCode::NO_CONTENT);
    let path = "etc/corosync/authkey";
    assert_eq!(std::fs::read(one.path(path)).unwrap(), std::fs::read(two.path(path)).unwrap());
    assert_eq!(std::fs::read(one.path(path)).unwrap().len(), 256);
    assert_eq!(crate::support::mode(&two.path(path)), 0o400);
    for bad in ["", "!!!", &STANDARD.encode([0; 127])] {
        let refused = second.put(&two, "/v1/cluster/key", &json!({ "key_base64": bad })).await;
        problem(refused, 400, ProblemCode::BadRequest).await;
    }
}

#[tokio::test]
async fn the_log_has_the_last_lines_of_all_programs_in_the_order_of_time() {
    let node = Node::start();
    let manager = node.paired().await;
    std::fs::create_dir_all(node.path("log")).unwrap();
    let year = time::OffsetDateTime::now_utc().year();
    std::fs::write(node.path("log/corosync-stderr.log"), "Jan 01 00:00:00.100 notice  [TOTEM ] three\n").unwrap();
    let rgmanager = format!("{year}-01-01T00:00:00.000Z rgmanager: one\n{year}-01-01T00:00:00.050Z rgmanager: two\n");
    std::fs::write(node.path("log/rgmanager.log"), rgmanager).unwrap();
    let lines = manager.json(&node, "/v1/log").await;
    let lines: Vec<(&str, &str)> = lines
        .as_array()
        .unwrap()
        .iter()
        .map(|line| (line["program"].as_str().unwrap(), line["text"].as_str().unwrap()))
        .collect();
    let begin = [("rgmanager", "one"), ("rgmanager", "two"), ("corosync", "notice  [TOTEM ] three")];
    assert!(lines.starts_with(&begin), "{lines:?}");
    // ricci's own lines are newer, and the pairing is among them.
    assert!(lines.iter().any(|(program, text)| *program == "ricci" && text.contains("paired")), "{lines:?}");
    assert_eq!(manager.json(&node, "/v1/log?lines=1").await.as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn reboot_cancels_a_hung_start() {
    let node = Node::start();
    let manager = ready(&node).await;
    let marker = node.path("rebooted");
    node.script("bin/reboot", &format!("touch {}", marker.display()));
    // A start that never becomes ready simulates a hang.
    node.script("bin/corosync-cfgtool", "exit 1");
    assert_eq!(manager.post(&node, "/v1/cluster/start", &json!({})).await.status(), StatusCode::ACCEPTED);
    assert_eq!(manager.post(&node, "/v1/reboot", &json!({})).await.status(), StatusCode::ACCEPTED);
    while !marker.exists() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let report = manager.json(&node, "/v1/node").await;
    // The running daemons were stopped first.
    assert_eq!((&report["operation"]["kind"], &report["corosync"]["running"]), (&json!("reboot"), &json!(false)));
}

/// Python stands in for the old rgmanager: it is an executable that can listen on the socket and print its version.
#[tokio::test]
async fn version_of_rgmanager_is_that_of_the_running_program() {
    let node = Node::start();
    let manager = node.paired().await;
    let program = node.path("bin/rgmanager");
    // A copy made by this process could be open for writing in a child that another test forks.
    assert!(Command::new("cp").arg("/usr/bin/python3").arg(&program).status().unwrap().success());
    let listen = "import socket, sys; s = socket.socket(socket.AF_UNIX); s.bind(sys.argv[1]); s.listen(); \
                  print(flush=True); sys.stdin.read()";
    let mut command = Command::new(&program);
    command.args(["-c", listen]).arg(node.path("rgmanager.sk")).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut old = command.spawn().unwrap();
    old.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    std::fs::remove_file(&program).unwrap();
    node.script("bin/rgmanager", "echo rgmanager 9.0.0+new");
    let version = async || manager.json(&node, "/v1/node").await["rgmanager"]["version"].as_str().unwrap().to_owned();
    assert!(version().await.starts_with("3."));
    // Closing its input ends it.
    old.wait().unwrap();
    assert_eq!(version().await, "9.0.0+new");
}
