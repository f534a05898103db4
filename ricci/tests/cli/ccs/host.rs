//! `ccs -h` against a real ricci on loopback: first contact, pairing, pinning, reading and writing.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::agent_support::{FakeRgmanager, Node};
use model::conf::{digest, load};
use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::ids::ConfVersion;

/// A user with a home directory.
struct User {
    home: tempfile::TempDir,
}

impl User {
    fn new() -> Self {
        Self { home: tempfile::tempdir().unwrap() }
    }

    /// Exit code, stdout, stderr.
    fn ccs(&self, arguments: &[&str], typed: &str) -> (i32, String, String) {
        let mut child = Command::new(env!("CARGO_BIN_EXE_ccs"))
            .args(arguments)
            .env("HOME", self.home.path())
            .env("RICCI_FENCE_DIR", self.home.path())
            .env("SUDO_USER", "alice")
            .env("RGMANAGER_SOCKET", self.home.path().join("rgmanager.sk"))
            .env("CLUSTER_CONF", self.home.path().join("cluster.conf"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // The command may exit without reading its input.
        let _ = child.stdin.take().unwrap().write_all(typed.as_bytes());
        let output = child.wait_with_output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
    }

    fn at(&self, node: &Node, words: &str) -> (i32, String, String) {
        let host = host(node);
        let mut arguments = vec!["-h", host.as_str()];
        arguments.extend(words.split_whitespace());
        self.ccs(&arguments, "")
    }

    /// Expects success and an empty stderr.
    fn done(&self, node: &Node, words: &str, out: &str) {
        assert_eq!(self.at(node, words), (0, out.to_owned(), String::new()), "{words}");
    }

    /// A user who is paired with the node.
    fn paired(node: &Node) -> Self {
        let user = Self::new();
        let token = node.token();
        let (code, _, err) = user.at(node, &format!("--token {token} --lsfenceopts"));
        assert_eq!((code, err.as_str()), (0, ""));
        user
    }
}

fn host(node: &Node) -> String {
    format!("127.0.0.1:{}", node.port)
}

fn mode(path: &Path) -> u32 {
    use std::os::unix::fs::PermissionsExt as _;
    std::fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// Builds a one-node cluster step by step, as in the RHEL 6 manual.
fn build(user: &User, node: &Node) {
    let (code, out, err) = user.at(node, "--createcluster alpha");
    assert_eq!((code, out.as_str()), (0, ""));
    assert!(err.contains("not sent to ") && err.contains("the cluster has no nodes"), "{err}");
    assert!(!node.conf_path().exists(), "a cluster without nodes is nothing for a host yet");
    let (code, out, err) = user.at(node, "--addnode 127.0.0.1");
    assert_eq!((code, out.as_str()), (0, "Node 127.0.0.1 added.\n"));
    assert!(err.contains("127.0.0.1 has no fence method") && err.contains("[node-not-fenced]"), "{err}");
}

#[test]
fn a_token_pairs_once_and_the_node_is_known_afterwards() {
    let node = Node::start();
    let user = User::paired(&node);
    build(&user, &node);
    user.done(&node, "--getversion", "2\n");
    user.done(&node, "--lsnodes", "127.0.0.1: nodeid=1\n");
    let folder = user.home.path().join(".ccs");
    assert_eq!(mode(&folder), 0o700);
    for name in ["privkey.pem", "cacert.pem", "known_nodes"] {
        assert_eq!(mode(&folder.join(name)), 0o600, "{name}");
    }
    let known = std::fs::read_to_string(folder.join("known_nodes")).unwrap();
    assert_eq!(known, format!("{} {}\n", host(&node), node.fingerprint));
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 3, "the draft is gone");
}

#[test]
fn a_change_reaches_the_disk_of_the_host_with_the_next_version() {
    let node = Node::start();
    let user = User::paired(&node);
    build(&user, &node);
    user.done(&node, "--addservice web autostart=0", "");
    let text = std::fs::read_to_string(node.conf_path()).unwrap();
    assert!(
        text.contains("config_version=\"3\"") && text.contains("<service name=\"web\" autostart=\"0\"/>"),
        "{text}"
    );
    user.done(&node, "--getconf", &text);
    let (code, out, err) = user.at(&node, "--addservice mail domain=nowhere");
    assert_eq!((code, out.as_str()), (1, ""));
    assert!(err.starts_with("ccs: nothing was changed: "), "{err}");
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), text);
}

#[test]
fn setconf_sends_the_file_unchanged_and_rejects_older_versions() {
    let node = Node::start();
    let user = User::paired(&node);
    let file = user.home.path().join("mine.conf");
    let text = "<cluster name=\"alpha\" config_version=\"5\"><!-- mine -->\n<clusternodes><clusternode name=\"127.0.0.1\" nodeid=\"1\"/></clusternodes></cluster>\n";
    std::fs::write(&file, text).unwrap();
    let give = || user.ccs(&["-h", &host(&node), "-f", file.to_str().unwrap(), "--setconf"], "");
    let (code, out, err) = give();
    assert_eq!((code, out.as_str()), (0, ""));
    assert!(err.contains("[node-not-fenced]"), "{err}");
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), text);
    std::fs::write(&file, text.replace("\"5\"", "\"4\"")).unwrap();
    let (code, _, err) = give();
    assert!(code == 1 && err.contains("set config_version to 6 or higher"), "{err}");
    std::fs::write(&file, "garbage").unwrap();
    let (code, _, err) = give();
    assert!(code == 1 && err.starts_with("ccs: nothing was changed: "), "{err}");
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), text);
}

#[test]
fn unpaired_user_is_rejected_and_pins_nothing() {
    let node = Node::start();
    let user = User::new();
    for words in ["-p wrong --lsnodes", "--token wrong --lsnodes"] {
        let (code, out, err) = user.at(&node, words);
        assert_eq!((code, out.as_str()), (1, ""), "{err}");
        assert!(err.starts_with("ccs: Unable to authenticate with ricci node, please check password. ("), "{err}");
        assert!(!err.contains("wrong --"), "{err}");
    }
    let (code, _, err) = user.at(&node, "--lsnodes");
    assert!(code == 1 && err.contains("Not yet authenticated with"), "no password at the end of the input: {err}");
    assert!(!user.home.path().join(".ccs/known_nodes").exists());
}

#[test]
fn echo_is_off_before_the_password_prompt_appears() {
    let (node, user) = (Node::start(), User::new());
    // Otherwise the question about the certificate comes first.
    let folder = user.home.path().join(".ccs");
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("known_nodes"), format!("{} {}\n", host(&node), node.fingerprint)).unwrap();
    // A full pipe holds the prompt back.
    let script = format!(
        "mkfifo errors; exec 3<>errors; dd if=/dev/zero of=errors oflag=nonblock bs=4096 2>/dev/null
        {} -h {} --lsnodes </dev/tty 2>errors &
        timeout --foreground 120 sh -c 'until stty -a | grep -qw -- -echo; do sleep 0.1; done'
        result=$?; kill $!; exit $result",
        env!("CARGO_BIN_EXE_ccs"),
        host(&node)
    );
    let mut terminal = Command::new("script");
    terminal.args(["-qec", &script, "/dev/null"]).current_dir(user.home.path()).stdin(Stdio::null());
    let done = terminal.envs([("HOME", "."), ("CLUSTER_CONF", "none"), ("SHELL", "/bin/sh")]).output().unwrap();
    assert!(done.status.success(), "{done:?}");
}

#[test]
fn certificate_mismatch_aborts_the_connection() {
    let node = Node::start();
    let user = User::paired(&node);
    let known = user.home.path().join(".ccs/known_nodes");
    std::fs::write(&known, format!("{} {}\n", host(&node), "00:".repeat(31) + "00")).unwrap();
    let (code, out, err) = user.at(&node, "-p secret --lsnodes");
    assert_eq!((code, out.as_str()), (1, ""));
    assert!(err.contains("has changed; if ricci was reinstalled there"), "{err}");
}

#[test]
fn host_without_ricci_gives_a_short_error() {
    let user = User::new();
    // Nothing listens on a port that was free a moment ago.
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let (code, out, err) = user.ccs(&["-h", &format!("127.0.0.1:{port}"), "--lsnodes"], "");
    assert_eq!((code, out.as_str()), (1, ""));
    assert!(
        err.starts_with(&format!("ccs: Unable to connect to 127.0.0.1:{port}, make sure the ricci server is started.")),
        "{err}"
    );
    let node = Node::start();
    let (code, _, err) = User::paired(&node).at(&node, "--lsnodes");
    assert!(code == 1 && err.contains("has no cluster.conf; create one with --createcluster"), "{err}");
}

#[test]
fn sync_and_checkconf_reach_every_node() {
    let node = Node::start();
    let user = User::paired(&node);
    build(&user, &node);
    user.done(&node, "--sync --activate", "");
    assert!(node.path("etc/corosync/authkey").exists(), "the key of the cluster is made");
    let (code, out, _) = user.at(&node, "--checkconf");
    assert_eq!((code, out.as_str()), (0, "All nodes in sync.\n"));
}

#[test]
fn the_fence_agents_of_the_host_are_listed_with_their_options() {
    let node = Node::start();
    node.script(
        "fence/fence_demo",
        "cat <<'E'\n<?xml version=\"1.0\"?>\n<resource-agent name=\"fence_demo\" shortdesc=\"Demo\"><parameters>\
         <parameter name=\"action\"/><parameter name=\"ip\" required=\"1\"><content type=\"string\"/></parameter>\
         <parameter name=\"port\" required=\"0\"><content type=\"string\" default=\"1\"/></parameter>\
         </parameters></resource-agent>\nE",
    );
    let user = User::paired(&node);
    let (code, out, err) = user.at(&node, "--lsfenceopts fence_demo");
    assert_eq!(
        (code, out.as_str(), err.as_str()),
        (0, "fence_demo - Demo\n  Required Options:\n    ip\n  Optional Options:\n    port (default 1)\n", "")
    );
    let (code, _, err) = user.at(&node, "--lsfenceopts ../etc");
    assert!(code == 1 && err.contains("invalid fence agent name"), "{err}");
}

/// An rgmanager at version 5 that accepts every configuration, and the text that is active in it. Its first response
/// after a change takes `switch_time`.
fn running_rgmanager(node: &Node, switch_time: Duration) -> (FakeRgmanager, Arc<Mutex<String>>) {
    let text = "<cluster name=\"alpha\" config_version=\"5\"><clusternodes><clusternode name=\"127.0.0.1\" nodeid=\"1\"/></clusternodes></cluster>\n";
    let in_force = Arc::new(Mutex::new(text.to_owned()));
    let held = Arc::clone(&in_force);
    let is_switching = AtomicBool::new(false);
    let rgmanager = FakeRgmanager::listen(node, move |ask| {
        let mut text = held.lock().unwrap();
        let version = |text: &str| load(text).conf.map_or(ConfVersion(0), |conf| conf.version);
        if is_switching.swap(matches!(ask, SocketRequest::PutConf { .. }), Ordering::SeqCst) {
            std::thread::sleep(switch_time);
        }
        vec![match ask {
            SocketRequest::Conf => Reply::Conf { version: version(&text), digest: digest(&text), text: text.clone() },
            SocketRequest::PutConf { text: new, .. } => {
                new.clone_into(&mut text);
                Reply::PutConf {
                    result: PutConfResult::Accepted {
                        version: version(&text),
                        digest: digest(&text),
                        findings: Vec::new(),
                    },
                }
            }
            _ => Reply::Error { text: "not asked for in this test".into() },
        }]
    });
    (rgmanager, in_force)
}

#[tokio::test(flavor = "multi_thread")]
async fn change_succeeds_although_rgmanager_is_slow_while_it_switches() {
    let node = Node::start();
    let user = User::paired(&node);
    // Longer than the limit of an ordinary query, both in ricci and in ccs.
    let (_rgmanager, _) = running_rgmanager(&node, Duration::from_secs(4));
    tokio::task::spawn_blocking(move || {
        user.done(&node, "--addservice web", "");
        std::os::unix::fs::symlink(node.path("rgmanager.sk"), user.home.path().join("rgmanager.sk")).unwrap();
        assert_eq!(user.ccs(&["--addservice", "mail"], ""), (0, String::new(), String::new()));
        user.done(&node, "--getversion", "7\n");
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn running_cluster_activates_a_change_immediately() {
    let node = Node::start();
    let user = User::paired(&node);
    let (_rgmanager, in_force) = running_rgmanager(&node, Duration::ZERO);
    tokio::task::spawn_blocking(move || {
        user.done(&node, "--addservice web", "");
        user.done(&node, "--getversion", "6\n");
        let (code, out, err) = user.at(&node, "--activate");
        assert_eq!((code, out.as_str()), (0, ""));
        assert_eq!(err, "ccs: nothing to do: a running cluster activates every change immediately\n");
        assert!(!node.conf_path().exists(), "rgmanager alone writes while the cluster runs");
    })
    .await
    .unwrap();
    assert!(in_force.lock().unwrap().contains("<service name=\"web\"/>"));
}

#[test]
fn errors_that_are_already_on_the_host_do_not_block_a_change() {
    let node = Node::start();
    let user = User::paired(&node);
    let text = "<cluster name=\"alpha\" config_version=\"1\">\n<clusternodes><clusternode name=\"127.0.0.1\" nodeid=\"1\"/>\
        </clusternodes>\n<cman/>\n<rm>\n<failoverdomains>\n<failoverdomain name=\"empty\" restricted=\"1\"/>\n</failoverdomains>\n\
        <service name=\"web\"/>\n<service name=\"web\"/>\n</rm>\n</cluster>\n";
    std::fs::create_dir_all(node.conf_path().parent().unwrap()).unwrap();
    std::fs::write(node.conf_path(), text).unwrap();
    // The new line changes the line numbers in the text of the error.
    let (code, _, err) = user.at(&node, "--addfailoverdomain other");
    assert!(code == 0 && std::fs::read_to_string(node.conf_path()).unwrap().contains("other"), "{err}");
}

#[test]
fn deferred_changes_reach_the_host_together() {
    let node = Node::start();
    let user = User::paired(&node);
    build(&user, &node);
    user.done(&node, "--addresource script name=app file=/etc/init.d/old", "");
    user.done(&node, "--addservice web", "");
    // The node warns that it does not have the script.
    assert_eq!(user.at(&node, "--addsubservice web script ref=app").0, 0);
    let on_host = || std::fs::read_to_string(node.conf_path()).unwrap();
    let before = on_host();
    let deferred = |words: &str| {
        let (code, _, err) = user.at(&node, words);
        assert!(
            code == 0 && err.ends_with("apply it with --activate, or delete it with --discard\n"),
            "{words}: {err}"
        );
        assert_eq!(on_host(), before, "{words}");
    };
    deferred("--defer --rmservice web");
    user.done(&node, "--discard", "");
    user.done(&node, "--getconf", &before);

    deferred("--defer --exprm rm:resources:script");
    let (code, _, err) = user.at(&node, "--activate");
    assert!(code == 1 && err.contains("nothing was changed"), "the service refers to the removed resource: {err}");
    // Later changes join the draft without the option.
    deferred("--addresource script name=app file=/etc/init.d/new");
    assert_eq!(user.at(&node, "--activate").0, 0);
    assert!(on_host().contains("/etc/init.d/new") && !on_host().contains("/etc/init.d/old"), "{}", on_host());
    assert_eq!(user.at(&node, "--addservice mail").0, 0);
    assert!(on_host().contains("mail"));
    assert_eq!(user.at(&node, "--defer --movesecrets").0, 2);
}

#[test]
fn movesecrets_leaves_only_references_in_the_configuration_and_prints_none_of_them() {
    let node = Node::start();
    let user = User::paired(&node);
    build(&user, &node);
    user.done(&node, "--addfencedev apc agent=fence_apc ipaddr=10.0.0.9 login=admin passwd=canary-1", "");
    let (code, out, err) = user.at(&node, "--movesecrets");
    assert_eq!((code, err.as_str()), (0, ""), "{out}");
    assert!(!out.contains("canary-1"), "{out}");
    let text = std::fs::read_to_string(node.conf_path()).unwrap();
    let (_, rest) = text.split_once("passwd=\"secret:").unwrap_or_else(|| panic!("no reference in {text}"));
    let name = rest.split('"').next().unwrap();
    assert!(!text.contains("canary-1") && text.contains("config_version=\"4\""), "{text}");
    let file = node.conf_path().with_file_name("secrets").join(name);
    assert_eq!((mode(&file), std::fs::read_to_string(&file).unwrap().as_str()), (0o600, "canary-1\n"));
    // Neither the output nor the user's home folder contains a secret.
    for words in ["--getconf", "--lsfencedev"] {
        let (code, out, _) = user.at(&node, words);
        assert_eq!(code, 0);
        assert!(!out.contains("canary-1"), "{words}: {out}");
    }
    // A second run has nothing to move and creates no version.
    let (code, _, err) = user.at(&node, "--movesecrets");
    assert_eq!((code, err.as_str()), (0, ""));
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), text);
}

#[test]
fn movesecrets_changes_nothing_when_a_node_does_not_take_the_secrets() {
    let node = Node::start();
    let user = User::paired(&node);
    build(&user, &node);
    user.done(&node, "--addfencedev apc agent=fence_apc ipaddr=10.0.0.9 login=admin passwd=canary-1", "");
    // A file in place of the secrets folder makes every write fail.
    std::fs::write(node.conf_path().with_file_name("secrets"), "").unwrap();
    let before = std::fs::read_to_string(node.conf_path()).unwrap();
    let (code, out, err) = user.at(&node, "--movesecrets");
    assert_ne!(code, 0, "{out}");
    assert!(!err.contains("canary-1") && err.contains("secrets"), "{err}");
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), before);
}

/// Runs a shell command at a terminal. Returns whether it succeeded, and what the terminal shows.
fn at_terminal(user: &User, line: &str, typed: &str) -> (bool, String) {
    let mut script = Command::new("script");
    script.args(["-qec", line, "/dev/null"]).env("SHELL", "/bin/sh").env("CCS", env!("CARGO_BIN_EXE_ccs"));
    script.env("HOME", user.home.path()).env("CLUSTER_CONF", user.home.path().join("cluster.conf"));
    let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn certificate_of_a_new_node_is_confirmed_at_a_terminal_before_any_credentials_are_sent() {
    let node = Node::start();
    let user = User::new();
    let command = format!("$CCS -h {} --lsfenceopts", host(&node));
    let typed = format!("exec {command} --token {}", node.token());
    for line in [&typed, &format!("{command} || exit")] {
        let (is_done, shown) = at_terminal(&user, line, "no\n");
        assert!(!is_done && shown.contains(&node.fingerprint) && !shown.contains("password:"), "{shown}");
    }
    // The token works only once, so it was not sent before.
    let (is_done, shown) = at_terminal(&user, &typed, "yes\n");
    assert!(is_done, "{shown}");
    let (is_done, shown) = at_terminal(&user, &typed, "");
    assert!(is_done && !shown.contains("yes/no"), "{shown}");

    let script = format!("{command} --token {} || exit", node.token());
    let (is_done, shown) = at_terminal(&User::new(), &script, "");
    assert!(is_done && !shown.contains("yes/no"), "{shown}");
}
