//! The commands that the console shows, run by a shell with the real programs: they do what the console does.

use std::path::Path;
use std::process::{Command as Process, Stdio};
use std::sync::{Arc, Mutex};

use management::formats::commands::{of_change, of_request};
use model::conf::types::Conf;
use model::conf::{Document, digest, load, load_view};
use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::ids::{ConfVersion, NodeName, ServiceName};
use model::rhel6_text::ResultCode;
use model::status::{Answer, Command, Outcome};

use crate::fake::{FakeResponse, FakeRgmanager, path_of, three_nodes};

const BEFORE: &str = r#"<cluster name="alpha" config_version="1">
<totem token="3000"/>
<clusternodes>
<clusternode name="n1" nodeid="1"><fence><method name="power"><device name="apc" port="1"/></method></fence></clusternode>
<clusternode name="n2" nodeid="2"><fence><method name="power"><device name="apc" port="2"/></method></fence></clusternode>
</clusternodes>
<fencedevices><fencedevice name="apc" agent="fence_apc" ipaddr="10.0.0.201" login="apc" passwd="secret:apc"/></fencedevices>
<rm>
<failoverdomains><failoverdomain name="east" ordered="1"><failoverdomainnode name="n1" priority="1"/></failoverdomain></failoverdomains>
<resources><ip address="10.0.0.10"/><fs name="data" device="/dev/vg/data" mountpoint="/srv" fstype="ext4"/></resources>
<service name="web" domain="east"><fs ref="data"><script name="a" file="/a"/><script name="b" file="/b"/></fs><ip ref="10.0.0.10"/></service>
<service name="shop" depend="service:web"><script name="shop" file="/shop"/></service>
<vm name="guest" xmlfile="/guest.xml"/>
</rm>
</cluster>"#;

/// The replacements that make the new text, and a part of the commands for it.
const CHANGES: &[(&[(&str, &str)], &str)] = &[
    (
        &[(r#"name="web""#, r#"name="www" instance="web""#), ("service:web", "service:www")],
        "ccs --renameservice web www",
    ),
    (
        &[(r#" domain="east""#, r#" tags="a,b" recovery="relocate""#)],
        "--setservice web tags=a,b recovery=relocate domain=",
    ),
    (&[(r#"name="guest""#, r#"name="guest" autostart="0""#)], "ccs --setservice vm:guest autostart=0"),
    (&[(r#"file="/b""#, r#"file="/it's $HOME; `b` &quot;x&quot; *""#)], "--expset 'rm:service:fs:script[1]' "),
    (&[(r#"<script name="a" file="/a"/>"#, "")], "ccs --rmsubservice web fs:script"),
    (
        &[(
            r#"<script name="a""#,
            r#"<script name="first" file="/f"><action name="status" interval="5"/></script><script name="a""#,
        )],
        "--addsubservice web fs:script:action name=status interval=5",
    ),
    (
        &[(
            "<vm ",
            r#"<service name="new one" autostart="0"><ip address="10.0.0.11"><script name="n" file="/n"/></ip></service><vm "#,
        )],
        "--addsubservice 'new one' ip:script name=n file=/n",
    ),
    (
        &[
            (
                r#"<service name="web" domain="east"><fs ref="data"><script name="a" file="/a"/><script name="b" file="/b"/></fs><ip ref="10.0.0.10"/></service>"#,
                "",
            ),
            (r#"<service name="shop" depend="service:web"><script name="shop" file="/shop"/></service>"#, ""),
            (r#"<vm name="guest" xmlfile="/guest.xml"/>"#, ""),
            (r#"<ip address="10.0.0.10"/><fs name="data" device="/dev/vg/data" mountpoint="/srv" fstype="ext4"/>"#, ""),
        ],
        "--rmresource ip address=10.0.0.10",
    ),
    (&[(r#""east""#, r#""west""#)], "--addfailoverdomain west ordered"),
    (
        &[(r#"priority="1"/>"#, r#"priority="2"/><failoverdomainnode name="n2" priority="1"/>"#)],
        "--addfailoverdomainnode east n2 1",
    ),
    (&[(r#"name="apc""#, r#"name="pdu""#)], "--rmfencedev apc"),
    (&[("10.0.0.10", "10.0.0.20")], "--addresource ip address=10.0.0.20"),
    (
        &[(
            "</clusternodes>",
            r#"<clusternode name="n3" nodeid="7"><fence><method name="power"><device name="apc" port="3"/></method></fence></clusternode></clusternodes>"#,
        )],
        "--addfenceinst apc n3 power port=3",
    ),
    (
        &[
            (r#"nodeid="1">"#, r#"nodeid="1"><altname name="n1b"/>"#),
            (r#"nodeid="2">"#, r#"nodeid="2"><altname name="n2b"/>"#),
        ],
        "--addalt n2 n2b",
    ),
    (
        &[(r#"<totem token="3000"/>"#, r#"<totem token="5000"/><fence_daemon post_fail_delay="3"/>"#)],
        "--settotem token=5000",
    ),
    (
        &[("<rm>", r#"<rm><connectivity><target name="router" address="10.0.0.254"/></connectivity>"#)],
        "--exp target rm:connectivity name=router address=10.0.0.254",
    ),
];

fn run(rgmanager: &FakeRgmanager, script: &str) {
    let programs = Path::new(path_of("ccs")).parent().unwrap();
    let ran = Process::new("/bin/sh")
        .args(["-ec", script])
        .env("PATH", programs)
        .env("RGMANAGER_SOCKET", rgmanager.socket())
        .envs(crate::fake::PATIENT)
        .env("CLUSTER_CONF", rgmanager.socket().with_file_name("cluster.conf"))
        .env("HOME", rgmanager.socket().with_file_name("."))
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(ran.status.success(), "{script}\n{}", String::from_utf8_lossy(&ran.stderr));
}

/// A cluster that accepts every version, and the versions that it has had.
fn cluster(text: &str) -> (FakeRgmanager, Arc<Mutex<Vec<String>>>) {
    let versions = Arc::new(Mutex::new(vec![text.to_owned()]));
    let known = Arc::clone(&versions);
    let rgmanager = FakeRgmanager::start(move |ask| {
        let mut versions = known.lock().unwrap();
        if let SocketRequest::PutConf { text, .. } = ask {
            versions.push(text.clone());
        }
        let text = versions.last().unwrap().clone();
        let (version, digest) = (load_view(&text).unwrap().version, digest(&text));
        FakeResponse::Reply(match ask {
            SocketRequest::Conf => Reply::Conf { version, digest, text },
            SocketRequest::PutConf { .. } => {
                Reply::PutConf { result: PutConfResult::Accepted { version, digest, findings: Vec::new() } }
            }
            _ => Reply::Status { status: Box::new(three_nodes()) },
        })
    });
    (rgmanager, versions)
}

/// What the cluster makes of a text, without the version and the order of services.
fn meaning(text: &str) -> Conf {
    let mut conf = load_view(text).unwrap();
    conf.version = ConfVersion(0);
    conf.services.sort_by_key(|service| service.name.clone());
    conf.resources.sort_by_key(|resource| (resource.kind.clone(), resource.name.clone()));
    conf.resources.iter_mut().for_each(|resource| resource.attributes.sort());
    conf
}

/// Returns the commands.
fn assert_same_result(from: &str, to: &str) -> String {
    assert!(!load(to).has_errors(), "{:#?}", load(to).findings);
    let script = of_change(&Document::parse(from).0, &Document::parse(to).0).join("\n");
    let (rgmanager, versions) = cluster(from);
    run(&rgmanager, &script);
    let versions = versions.lock().unwrap();
    assert_eq!(versions.len(), 2, "the commands must make one version:\n{script}");
    assert!(meaning(&versions[1]) == meaning(to), "{script}\nmade\n{}\ninstead of\n{to}", versions[1]);
    script
}

#[test]
fn ccs_commands_make_each_change_and_undo_it() {
    let before = BEFORE.replace("<totem", r#"<cman two_node="1" expected_votes="1"/><totem"#);
    for (replacements, shown) in CHANGES {
        let mut after = replacements.iter().fold(before.clone(), |text, (old, new)| text.replace(old, new));
        if after.contains("n3") {
            after = after.replace(r#"<cman two_node="1" expected_votes="1"/>"#, "");
        }
        let script = assert_same_result(&before, &after);
        assert!(script.contains(shown), "{shown} is not in\n{script}");
        assert_same_result(&after, &before);
    }
}

#[test]
fn ccs_commands_show_no_password() {
    let after = BEFORE.replace("secret:apc", "hunter2").replace(r#"login="apc""#, r#"options="--password='hunter2'""#);
    let script = of_change(&Document::parse(BEFORE).0, &Document::parse(&after).0).join("\n");
    assert!(script.contains("passwd=") && !script.contains("hunter2"), "{script}");
}

#[test]
fn clusvcadm_commands_send_the_same_requests() {
    let (service, node) = (|| ServiceName::from("service:my web$1"), || NodeName::from("node2"));
    let commands = [
        Command::Enable { service: service(), on: None, by_domain: true },
        Command::Enable { service: service(), on: Some(node()), by_domain: false },
        Command::Disable { service: service() },
        Command::Stop { service: service() },
        Command::Restart { service: service() },
        Command::Relocate { service: service(), to: None },
        Command::Relocate { service: service(), to: Some(node()) },
        Command::Migrate { service: "vm:guest".into(), to: node() },
        Command::Freeze { service: service() },
        Command::Unfreeze { service: service() },
        Command::Convalesce { service: service() },
        Command::Lock,
        Command::Unlock,
        Command::Standby { node: node() },
        Command::Unstandby { node: node() },
    ];
    for command in commands {
        let rgmanager = FakeRgmanager::start(|ask| {
            FakeResponse::Reply(match ask {
                SocketRequest::Request { .. } => Reply::Answer { answer: Answer::Accepted },
                SocketRequest::Await { .. } => {
                    Reply::Outcome { outcome: Outcome { code: ResultCode::Success, owner: None, text: "".into() } }
                }
                _ => Reply::Status { status: Box::new(three_nodes()) },
            })
        });
        run(&rgmanager, &format!("{} --no-wait", of_request(&command)));
        let sent = |ask| if let SocketRequest::Request { request } = ask { Some(request.command) } else { None };
        assert_eq!(rgmanager.asked().into_iter().filter_map(sent).collect::<Vec<_>>(), [command]);
    }
}

/// Runs a script in a folder of its own, with these files. Returns its output.
fn run_with(rgmanager: &FakeRgmanager, files: &[(&str, &str)], script: &str) -> String {
    let folder = rgmanager.socket().with_file_name("work");
    std::fs::create_dir_all(&folder).unwrap();
    files.iter().for_each(|(name, text)| std::fs::write(folder.join(name), text).unwrap());
    run(
        rgmanager,
        &format!("cd '{}'; ({script}) >output 2>errors || {{ /bin/cat errors >&2; exit 1; }}", folder.display()),
    );
    std::fs::read_to_string(folder.join("output")).unwrap()
}

#[test]
fn exported_commands_create_the_same_configuration() {
    let conf = BEFORE.replace("<totem", r#"<cman two_node="1" expected_votes="1"/><totem"#);
    let (rgmanager, _) = cluster(&conf);
    let made = run_with(&rgmanager, &[], "ccs --export >script; . ./script >/dev/null; ccs -f cluster.conf --getconf");
    assert!(meaning(&made) == meaning(&conf), "{made}");
}

#[test]
fn applying_a_file_twice_makes_one_version() {
    let before = BEFORE.replace("<totem", r#"<cman two_node="1" expected_votes="1"/><totem"#);
    let (rgmanager, versions) = cluster(&before);
    // As Windows saves it, without a version.
    let whole = format!(
        "\u{feff}{}",
        before.replace(r#" config_version="1""#, "").replace("/shop", "/new").replace('\n', "\r\n")
    );
    let files = [("whole.xml", &*whole), ("part.xml", "<service name='mail'><script name='m' file='/m'/></service>")];
    let said =
        run_with(&rgmanager, &files, "for file in whole.xml whole.xml part.xml part.xml; do ccs --apply $file; done");
    let ends: Vec<&str> = said.lines().filter(|line| !line.starts_with("- ")).collect();
    assert_eq!(ends, ["Saved version 2.", "No change.", "Saved version 3.", "No change."], "{said}");
    let last = load_view(versions.lock().unwrap().last().unwrap()).unwrap();
    assert_eq!((last.version, last.services.len()), (ConfVersion(3), 4));
}

#[test]
fn applying_a_password_that_was_moved_to_a_file_changes_nothing() {
    let (rgmanager, versions) = cluster(BEFORE);
    node::secrets::Secrets::beside(&rgmanager.socket().with_file_name("cluster.conf")).write("apc", "hunter2").unwrap();
    let files = [
        ("same.xml", &*BEFORE.replace("secret:apc", "hunter2")),
        ("new.xml", &*BEFORE.replace("secret:apc", "hunter3")),
    ];
    assert_eq!(run_with(&rgmanager, &files, "ccs --apply same.xml"), "No change.\n");
    assert!(!run_with(&rgmanager, &[], "ccs --apply new.xml").contains("hunter"));
    assert!(versions.lock().unwrap()[1].contains("hunter3"));
}

#[test]
fn dry_run_shows_the_difference_and_writes_nothing() {
    let (rgmanager, _) = cluster(BEFORE);
    let files = [("c.conf", BEFORE), ("bad.xml", "<service name='web' domain='nowhere' needs='nothing'/>")];
    let said = run_with(&rgmanager, &files, "ccs -f c.conf --rmvm guest --dry-run");
    assert!(said.contains("\n-<vm name=\"guest\"") && said.starts_with("- "), "{said}");
    let said = run_with(&rgmanager, &[], "! ccs -f c.conf --apply bad.xml --dry-run 2>&1");
    assert!(said.starts_with("ccs: nothing was changed: "), "{said}");
    assert_eq!(run_with(&rgmanager, &[], "ccs -f c.conf --getconf").trim_end(), BEFORE);
}
