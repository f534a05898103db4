//! `ccs` without `-h` and a password, against a real ricci. The user of the tests stands for root.

use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use commands::cluster::peer_client::question;
use commands::cluster::root_ticket::LOGIN_TOPIC;
use node::fingerprint::{Fingerprint, sha256_hex};
use serde_json::json;

use crate::agent_support::{Manager, Node};
use crate::fake::path_of;

const KEY: [u8; 256] = [7; 256];

fn configure(node: &Node, name: &str) {
    let nodes = format!("<clusternodes><clusternode name='{name}' nodeid='1'/></clusternodes>");
    std::fs::write(node.conf_path(), format!("<cluster name='alpha' config_version='1'>{nodes}</cluster>")).unwrap();
}

/// The only node of its cluster has the address of its ricci.
fn member() -> Node {
    let node = Node::start();
    std::fs::create_dir_all(node.path("etc/corosync")).unwrap();
    std::fs::write(node.path("etc/corosync/authkey"), KEY).unwrap();
    configure(&node, "127.0.0.1");
    node
}

/// The exit code, and all output.
fn ccs(node: &Node, words: &str) -> (i32, String) {
    let paths = [
        ("HOME", "."),
        ("CLUSTER_CONF", "etc/cluster.conf"),
        ("RGMANAGER_SOCKET", "rgmanager.sk"),
        ("RICCI_COROSYNC_DIR", "etc/corosync"),
        ("RICCI_RUN_DIR", "run"),
    ];
    let mut command = Command::new(path_of("ccs"));
    command.args(words.split(' ')).envs(paths.map(|(name, path)| (name, node.path(path)))).stdin(Stdio::null());
    let done = command.env("RICCI_LISTEN", format!("127.0.0.1:{}", node.port)).output().unwrap();
    (done.status.code().unwrap(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}

#[test]
fn root_needs_no_host_and_leaves_no_pairing() {
    let node = member();
    assert_eq!(ccs(&node, "--lsmanagers"), (0, "No manager is paired.\n".into()));
    assert_eq!(ccs(&node, &format!("-h 127.0.0.1:{} --getversion", node.port)), (0, "1\n".into()));
    for folder in [".ccs", "run/root-logins"] {
        assert_eq!(std::fs::read_dir(node.path(folder)).unwrap().count(), 0, "{folder}");
    }
    for (words, code) in [("-f other.conf --lstasks", 2), ("-f other.conf --stopall", 1)] {
        let said = ccs(&node, words);
        assert!(said.0 == code && said.1.contains("requires -h HOST\n"), "{said:?}");
    }

    let draft = json!({"base": null, "text": "", "is_deferred": true});
    std::fs::write(node.path(".ccs/draft-localhost.json"), draft.to_string()).unwrap();
    assert!(ccs(&node, "--restartdatabase db").1.contains("there is a draft"));
}

#[test]
fn edit_on_a_stopped_node_warns_unless_it_is_copied() {
    let node = member();
    let in_file = format!("-f {} --addservice ftp", node.conf_path().display());
    for (words, warns) in [("--addservice web", true), ("--addservice mail --sync", false), (in_file.as_str(), false)] {
        let (code, said) = ccs(&node, words);
        assert_eq!((code, said.contains("only this node has the change")), (0, warns), "{words}: {said}");
    }
}

#[test]
fn copy_of_the_files_of_a_node_gives_no_access() {
    let (node, copy) = (member(), member());
    let refused = |why: &str| {
        let (code, said) = ccs(&copy, &format!("-h 127.0.0.1:{} --getconf", node.port));
        assert!(code == 1 && said.contains(why) && said.contains("Not yet authenticated"), "{said}");
    };
    refused("has not confirmed the login");
    configure(&node, "127.0.0.2");
    refused("127.0.0.1 is not in its cluster.conf");
    std::fs::write(copy.path("etc/corosync/authkey"), [8; 256]).unwrap();
    refused("it has another corosync key");
}

#[tokio::test]
async fn ticket_admits_one_certificate_once_until_its_node_is_deleted() {
    let (node, root, other) = (member(), Manager::new(), Manager::new());
    let proof = question(&KEY, LOGIN_TOPIC, &Fingerprint::from_hex(&node.fingerprint));
    let login = json!({"proof": proof, "node": "127.0.0.1", "nonce": "1"});
    let log_in = async |who: &Manager| who.post(&node, calls::ROOT_LOGIN.spec.path, &login).await.status().as_u16();
    let read = async |who: &Manager| who.get(&node, calls::MANAGERS.spec.path).await.status().as_u16();
    let folder = node.path("run/root-logins");
    let ticket = sha256_hex(format!("{} 1", Fingerprint::from_hex(&root.fingerprint())).as_bytes());
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join(ticket), "").unwrap();

    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o777)).unwrap();
    assert_eq!(log_in(&root).await, 403);
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o700)).unwrap();
    assert_eq!([log_in(&other).await, log_in(&root).await, log_in(&root).await], [403, 200, 403]);
    assert_eq!([read(&other).await, read(&root).await], [401, 200]);

    configure(&node, "127.0.0.2");
    let begun = Instant::now();
    while read(&root).await != 401 {
        assert!(begun.elapsed() < Duration::from_secs(120), "the session outlives its node");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
