//! The help of `editing` and its manual page, its suggestions, and `-o json`.

use std::process::{Command, Stdio};

use commands::ccs::command_line::help::{command_line, description, examples, needs_host};
use commands::ccs::{TOPICS, Topic, keys_of};
use commands::command_line::definition::OptionDefinition;
use serde_json::{Value, json};

use crate::fake::CommandOutput;
use crate::shells::spellings;

/// Has everything that the examples change or remove.
const CONF: &str = r#"<cluster name="prod" config_version="7">
<cman two_node="1" expected_votes="1"/><totem token="3000"/><uidgid uid="icinga"/>
<quorumd label="old"><heuristic program="/bin/false"/></quorumd><logging><logging_daemon name="rgmanager"/></logging>
<clusternodes>
  <clusternode name="node1" nodeid="1"><altname name="node1-b"/>
    <fence><method name="power"><device name="pdu" plug="1"/></method></fence>
    <unfence><device name="san" action="on"/></unfence></clusternode>
  <clusternode name="node2" nodeid="2"><fence><method name="power"/></fence></clusternode>
</clusternodes>
<fencedevices>
  <fencedevice name="pdu" agent="fence_apc" ip="192.0.2.9" username="apc" password="hunter2"/>
  <fencedevice name="old-pdu" agent="fence_apc" ip="192.0.2.8"/>
  <fencedevice name="san" agent="fence_scsi" devices="/dev/sdb"/>
</fencedevices>
<rm>
  <failoverdomains><failoverdomain name="east"><failoverdomainnode name="node1"/></failoverdomain></failoverdomains>
  <resources><ip address="192.0.2.90"/><apache name="httpd"><action name="start" timeout="9"/></apache></resources>
  <service name="web"><ip address="192.0.2.80/24"/></service>
  <service name="db"><database name="db" type="postgresql" source="node1" password="secret:db">
    <pooler host="localhost" user="cluster"/></database><ip address="192.0.2.81/24"/></service>
  <vm name="guest1" xmlfile="/guest1.xml"/><apart services="db vm:guest1"/>
</rm></cluster>"#;

/// Runs a shell line on a node that has `CONF` and no daemons.
fn typed(line: &str) -> CommandOutput {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("cluster.conf"), CONF).unwrap();
    std::fs::write(folder.path().join("web.xml"), "<service name='web'/>").unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ccs() {{ \"$0\" \"$@\"; }}\n{line}"), env!("CARGO_BIN_EXE_ccs")]);
    shell.envs([("HOME", "."), ("CLUSTER_CONF", "./cluster.conf"), ("RGMANAGER_SOCKET", "none")]);
    shell.envs([("RICCI_COROSYNC_DIR", "."), ("RICCI_FENCE_DIR", ".")]);
    let done = shell.current_dir(folder.path()).stdin(Stdio::null()).output().unwrap();
    let [out, err] = [done.stdout, done.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    CommandOutput { out, err, code: done.status.code().unwrap() }
}

fn help(words: &str) -> String {
    let ran = typed(&format!("ccs {words}"));
    assert!(ran.code == 0 && ran.err.is_empty(), "{words}: {ran:?}");
    assert!(ran.out.lines().all(|line| line.chars().count() < 80), "{words} is too wide:\n{}", ran.out);
    ran.out
}

fn examples_in(page: &str) -> Vec<String> {
    page.replace("\\\n", "").lines().filter(|line| line.starts_with("  ccs ")).map(str::to_owned).collect()
}

#[test]
fn first_help_has_ten_jobs_on_one_screen() {
    let page = help("--help");
    assert!(page.lines().count() < 24, "{page}");
    assert_eq!(examples_in(&page).len(), 10);
}

#[test]
fn every_command_has_an_example_and_every_example_is_understood() {
    let mut all = examples_in(&help("--help"));
    for topic in TOPICS {
        all.extend(examples_in(&help(&format!("help {}", topic.name))));
        for name in topic.options.iter().filter(|option| !option.hidden).filter_map(|option| option.long) {
            let own = examples_in(&help(&format!("help --{name}")));
            assert!(topic.name == "options" || own.iter().any(|line| line.contains(&format!("--{name}"))), "{name}");
            all.extend(own);
        }
    }
    all.sort();
    all.dedup();
    // These need another cluster than `CONF`, or files.
    let cannot_succeed = ["-h ", "--setup", "--rebuildcluster", "--import", "watchdog", "--rmbackup"];
    let wrong = all.iter().filter_map(|line| {
        let here =
            line.replace("-h node1", "-h 127.0.0.1:1").replace("nodes=node1,node2", "nodes=127.0.0.91,127.0.0.92");
        let (here, ran) = match typed(&here) {
            ran if ran.err.contains("requires -h HOST") && ran.err.contains("has no corosync key") => {
                let elsewhere = format!("{here} -h 127.0.0.1:1");
                let ran = typed(&elsewhere);
                (elsewhere, ran)
            }
            ran => (here, ran),
        };
        let is_excused = ran.code == 1 && cannot_succeed.iter().any(|part| here.contains(part));
        (ran.code != 0 && !is_excused).then(|| format!("{line}: {}", ran.err))
    });
    assert_eq!(wrong.collect::<String>(), "");
}

#[test]
fn help_after_a_command_explains_it_and_runs_nothing() {
    let page = help("help setup");
    assert!(page.contains("nodes=NODE,...            Required.") && page.contains("Default: 0."), "{page}");
    for words in ["--setup --help", "--setup prod nodes=a --help", "--help setup", "help --setup", "-d help SETUP"] {
        assert_eq!(help(words), page, "{words}");
    }
    assert!(help("--rmservice --help; grep -q '\"7\"' cluster.conf").starts_with("usage: ccs --rmservice SERVICE"));
    assert!(help("--addsubservice web ip:fs --help").contains("  mountpoint="));
    assert!(help("--setservice --help").contains("  depend_mode=hard|soft"));
    assert_eq!(help("help backup"), help("help backups"));
    assert_eq!(help("help drill"), help("--rundrill --help"));
    assert_eq!(help("help nginx"), help("--addfromtemplate --help"));
}

#[test]
fn help_finds_whole_words_keys_and_requests() {
    let moves = help("help move");
    assert!(
        moves.contains("clusvcadm -r") && moves.contains("--movevolumes") && !moves.contains("--rmnode"),
        "{moves}"
    );
    assert!(help("help freeze").contains("clusvcadm -Z"));
    assert!(help("help token").contains("--settotem token=MILLISECONDS"));
    assert!(help("--setbackup --help").contains("SSH"));
}

#[test]
fn mistyped_words_get_a_suggestion_before_any_node_is_contacted() {
    for (words, meant) in [
        ("--addservcie web", "'--addservice'"),
        ("--LSNODES", "'--lsnodes'"),
        ("lsnodes", "'--lsnodes'"),
        ("--lsnodes --json", "'-o json'"),
        ("help fencnig", "'fencing'"),
        ("--setup prod nodse=a", "nodes="),
        ("--setup prod nodes=a usrename=a", "username="),
        ("-h 127.0.0.1:1 --adddatabase db adress=192.0.2.1", "address="),
        ("-h 127.0.0.1:1 --testrestore db tiem=1m", "time="),
        ("-h 127.0.0.1:1 --addvolume disk mountpiont=/a", "mountpoint="),
        ("-h 127.0.0.1:1 --addfolder web accept=local-data,hiden-files", "hidden-files"),
        ("-h 127.0.0.1:1 --growfolder web 1G Accept=locl-data", "local-data"),
    ] {
        let ran = typed(&format!("ccs {words}"));
        assert!(ran.code == 2 && ran.err.contains(&format!("; did you mean {meant}?")), "{words}: {ran:?}");
    }
}

#[test]
fn json_has_lists_without_passwords_and_reviews_and_errors() {
    let object = |words: &str| -> Value {
        let ran = typed(&format!("ccs {words} -o json"));
        let object: Value = serde_json::from_str(&ran.out).unwrap();
        assert!(object["ok"] == (ran.code == 0) && !ran.out.contains("hunter2"), "{words}: {ran:?}");
        object
    };
    let second = json!({"element": "clusternode", "attributes": {"name": "node2", "nodeid": "2"}});
    assert_eq!(object("--lsnodes")["items"][1], second);
    assert_eq!(object("--lsservices")["items"][1]["children"][0]["attributes"]["address"], "192.0.2.80/24");
    let lists = [
        ("fencedev", 3),
        ("fenceinst node1", 1),
        ("failoverdomain", 1),
        ("rules", 1),
        ("quorum", 1),
        ("misc", 6),
        ("access db", 0),
        ("serviceopts", 2),
    ];
    for (list, count) in lists {
        assert_eq!(object(&format!("--ls{list}"))["items"].as_array().map(Vec::len), Some(count), "{list}");
    }
    assert!(object("--rmservice web --dry-run")["changes"][0].as_str().unwrap().contains("web"));
    assert_eq!(object("--addsubservice web fs name=data")["findings"][0]["severity"], "error");
    assert_eq!(object("--lsnode5")["error"], "unrecognized option '--lsnode5'; did you mean '--lsnodes'?");
}

/// The manual page with its options and commands made anew. `pages` completes the heads of their lists.
pub(crate) fn with_commands(page: &str) -> String {
    let (before, after) = (page.split_once(".Sh OPTIONS\n").unwrap().0, page.split_once(".Sh FILES\n").unwrap().1);
    let commands: String = TOPICS[1..].iter().map(|topic| format!(".Ss {}\n{}", topic.title, section(topic))).collect();
    let origin = ".\\\" Everything up to FILES is made from ricci/commands/src/ccs/command_line/definition.";
    format!("{before}.Sh OPTIONS\n{origin}\n{}.Sh COMMANDS\n{commands}.Sh FILES\n{after}", section(&TOPICS[0]))
}

fn section(topic: &Topic) -> String {
    let items: String = topic.options.iter().filter(|option| !option.hidden).map(item).collect();
    format!("{}{}\n.Bl -tag -width Ds\n{items}.El\n", prose(topic.about), crate::pages::MARK)
}

fn item(option: &OptionDefinition) -> String {
    let mut text = format!(".It Fl {}\n{}", &spellings(option)[0][1..], prose(&description(option)));
    if needs_host(option) {
        text += "Requires\n.Fl h .\n";
    }
    let keys =
        keys_of(option, &[]).into_iter().map(|key| format!(".It Li {}\n{}", key.form(), prose(&key.description())));
    let keys: String = keys.collect();
    if !keys.is_empty() {
        text += &format!(".Bl -tag -width Ds\n{keys}.El\n");
    }
    if !option.examples.is_empty() {
        let lines: String = examples(option).iter().map(|example| escaped(&command_line(example))).collect();
        text += &format!(".Bd -literal\n{lines}.Ed\n");
    }
    text
}

/// A line for each sentence.
fn prose(text: &str) -> String {
    text.split_inclusive(". ").map(|sentence| escaped(sentence.trim_end()) + "\n").collect()
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\e").replace('-', "\\-").replace('\'', "\\(aq")
}
