//! `clustat` as a program: every option, against a control socket that responds, refuses, hangs or is missing.

use std::collections::BTreeSet;
use std::io::Read;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command as Process, Stdio};
use std::time::{Duration, Instant};

use crate::fake::{CommandOutput, FakeResponse, FakeRgmanager, run, run_impatiently, three_nodes};
use model::control_socket::{Reply, SocketRequest};
use model::ids::{NodeId, NodeName, RequestId, ResourceName, Time};
use model::status::failure_watch::{Source, Watch};
use model::status::{
    ApplicationFault, ApplicationStatus, ClusterStatus, Command, CopyFigures, CopyStatus, DatabaseStatus, Failure,
    FenceConfirmationKind, FenceOutcome, FenceProof, FenceVerdict, FencingStatus, FencingStep, FolderCopy,
    FolderReport, FolderStatus, NodeFault, NodeReadiness, Phase, ReadyState, RequestStatus, ResourceState,
    ResourceStatus, TargetStatus, UnusedFile,
};

const TABLE_HEAD: &str = " Member Name                             ID   Status\n";

fn without_daemon(arguments: &[&str]) -> CommandOutput {
    run("clustat", arguments, Path::new("/nonexistent/rgmanager.sk"), "")
}

#[test]
fn the_plain_call_shows_the_whole_cluster() {
    let ran = FakeRgmanager::with_status(three_nodes()).run("clustat", &[]);
    assert_eq!((ran.code, ran.err.as_str()), (0, ""));
    assert!(ran.out.starts_with("Cluster Status for prod @ "), "{}", ran.out);
    let (_, after_date) = ran.out.split_once('\n').unwrap();
    assert!(after_date.starts_with(&format!("Member Status: Quorate\n\n{TABLE_HEAD}")));
    assert!(after_date.ends_with(" vm:guest1                      node1                          started    [Z]\n"));
}

#[test]
fn problems_name_commands_and_the_task_that_causes_them() {
    let problems = |status: ClusterStatus| {
        FakeRgmanager::start(move |_| FakeResponse::Reply(Reply::Status { status: Box::new(status.clone()) }))
            .run("clustat", &["--problems"])
    };
    let mut status = three_nodes();
    let evidence = r#"{"unprotected": ["node1"], "tasks": [{"id": "1-2", "title": "Adding a node to prod",
        "origin": "anna via luci", "since": 5, "is_running": true}]}"#;
    status.evidence = serde_json::from_str(evidence).unwrap();
    let ran = problems(status.clone());
    let planned =
        "Planned: node3 is not in the cluster\n  Task         : Adding a node to prod, started by anna via luci";
    assert!(ran.code == 1 && ran.out.contains(planned) && !ran.out.contains("Power on"), "{}", ran.out);
    assert!(
        ran.out.contains("Command      : ccs --addmethod power node1\n") && !ran.out.contains("page"),
        "{}",
        ran.out
    );
    status.nodes.pop();
    status.nodes[1].fence_proofs = serde_json::from_str(r#"[{"method": "power", "verdict": "untried"}]"#).unwrap();
    let ran = problems(status.clone());
    assert!(ran.out.contains("Command      : ccs --runfencetest node2 powercycle"), "{}", ran.out);

    status.evidence = Some(Box::default());
    status.quorum.votes_expected = status.quorum.votes;
    let ran = FakeRgmanager::with_status(status).run("clustat", &["--ready"]);
    let answer = "Not proven ready: Fencing is untested on node2\n";
    assert!(ran.code == 0 && ran.out.starts_with(answer) && !ran.out.contains("No problems"), "{}", ran.out);
}

#[test]
fn unfinished_trials_never_give_no_problems() {
    let unfinished = |status: ClusterStatus| {
        FakeRgmanager::start(move |ask| match ask {
            SocketRequest::Try => {
                FakeResponse::Reply(Reply::Error { text: "some checks have not finished yet".into() })
            }
            _ => FakeResponse::Reply(Reply::Status { status: Box::new(status.clone()) }),
        })
    };
    let mut healthy = three_nodes();
    healthy.nodes.pop();
    healthy.quorum.votes_expected = Some(2);
    healthy.services.clear();
    let rgmanager = unfinished(healthy);
    let plain = rgmanager.run("clustat", &["--problems"]);
    assert_eq!(plain.code, 0, "{}", plain.out);
    for option in ["--problems", "--ready"] {
        let ran = rgmanager.run("clustat", &[option, "--try"]);
        assert_eq!((ran.code, ran.out.as_str()), (255, ""));
        assert!(ran.err.contains("the result is unknown"), "{}", ran.err);
    }
    let ran = unfinished(three_nodes()).run("clustat", &["--problems", "--try"]);
    assert_eq!((ran.code, ran.err.as_str()), (1, "clustat: some checks have not finished yet\n"));
    assert!(ran.out.contains("node3 is not in the cluster"), "{}", ran.out);
}

#[test]
fn xml_and_fast_can_be_bundled_as_ricci_did() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let ran = rgmanager.run("clustat", &["-fx"]);
    assert_eq!((ran.code, ran.err.as_str()), (0, ""));
    assert!(ran.out.starts_with("<?xml version=\"1.0\"?>\n<clustat version=\"4.1.1\">\n  <cluster name=\"prod\""));
    assert_eq!(rgmanager.run("clustat", &["-o", "xml"]).out, ran.out);
}

#[test]
fn one_member_one_service_and_their_exit_codes() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let rule = " ------ ----                             ---- ------\n";
    rgmanager
        .run("clustat", &["-m", "node2"])
        .expect(0, &format!("{TABLE_HEAD}{rule} node2                                       2 Online, rgmanager\n"));
    rgmanager
        .run("clustat", &["-mnode3"])
        .expect(1, &format!("{TABLE_HEAD}{rule} node3                                       3 Offline\n"));
    for (name, code) in [("web", 0), ("service:web", 0), ("db", 119), ("vm:guest1", 0)] {
        let ran = rgmanager.run("clustat", &["-s", name]);
        assert_eq!((ran.code, ran.out.lines().count()), (code, 3), "{name}");
    }
}

#[test]
fn unknown_name_is_reported_with_the_closest_match() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let member = rgmanager.run("clustat", &["-m", "noed2"]);
    assert_eq!((member.code, member.err.as_str()), (255, "clustat: unknown member 'noed2'; did you mean 'node2'?\n"));
    let service = rgmanager.run("clustat", &["-s", "guest1"]);
    assert_eq!(
        (service.code, service.err.as_str()),
        (255, "clustat: unknown service 'service:guest1'; did you mean 'vm:guest1'?\n")
    );
    let xml = rgmanager.run("clustat", &["-x", "-s", "wbe"]);
    assert_eq!(
        (xml.code, xml.out.as_str()),
        (0, "<?xml version=\"1.0\"?>\n<clustat version=\"4.1.1\">\n  <groups/>\n</clustat>\n")
    );
}

#[test]
fn the_long_form_shows_blocks() {
    let ran = FakeRgmanager::with_status(three_nodes()).run("clustat", &["-l"]);
    assert_eq!(ran.code, 0);
    assert!(ran.out.contains("\nService Name      : service:db\n  Current State   : disabled (119)\n"));
}

#[test]
fn quorum_and_id_alone() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    rgmanager.run("clustat", &["-Q"]).expect(0, "");
    rgmanager.run("clustat", &["-I"]).expect(0, "0x00000001\n");
    let mut inquorate = three_nodes();
    inquorate.quorum.quorate = false;
    let rgmanager = FakeRgmanager::with_status(inquorate);
    rgmanager.run("clustat", &["-Q"]).expect(1, "");
    assert!(rgmanager.run("clustat", &[]).out.contains("\nMember Status: Inquorate\n"));
}

#[test]
fn json_is_the_status_itself() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let ran = rgmanager.run("clustat", &["-o", "json"]);
    assert_eq!((ran.code, ran.err.as_str()), (0, ""));
    assert_eq!(serde_json::from_str::<ClusterStatus>(&ran.out).unwrap(), three_nodes());
    let one: ClusterStatus = serde_json::from_str(&rgmanager.run("clustat", &["-ojson", "-s", "db"]).out).unwrap();
    assert_eq!(one.services.len(), 1);
    let ran = rgmanager.run("clustat", &["-o", "yaml"]);
    assert_eq!((ran.code, ran.err.as_str()), (1, "clustat: unknown output format 'yaml'; use text, xml or json\n"));
}

/// Collects the field paths of all JSON objects, such as `nodes[].fencing` and its children.
fn fields(value: &serde_json::Value, path: &str, found: &mut BTreeSet<String>) {
    match value {
        serde_json::Value::Object(object) => {
            for (name, value) in object {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                found.insert(path.clone());
                fields(value, &path, found);
            }
        }
        serde_json::Value::Array(values) => {
            for value in values {
                fields(value, &format!("{path}[]"), found);
            }
        }
        _ => {}
    }
}

/// The fields that the manual page documents: `.It Li nodes[].id , nodes[].name`, and the fields listed under each
/// object.
fn promised() -> BTreeSet<String> {
    let page = include_str!("../../../docs/man/clustat.8");
    let section = page.split(".Ss JSON format").nth(1).unwrap().split(".El").next().unwrap();
    let mut promised = BTreeSet::new();
    let mut object = String::new();
    for line in section.split(".Bl").nth(1).unwrap().lines() {
        let words = |line: &str| -> Vec<String> {
            let words = line.split_whitespace().filter(|word| !matches!(*word, "," | ";" | "."));
            words.map(str::to_owned).collect()
        };
        if let Some(heads) = line.strip_prefix(".It Li ") {
            promised.extend(words(heads));
            object = words(heads).pop().unwrap();
        } else if let Some(inner) = line.strip_prefix(".Li ") {
            // The words under `phase` and `member` are values, not fields.
            if !matches!(object.as_str(), "phase" | "nodes[].member") {
                promised.extend(words(inner).iter().map(|word| format!("{object}.{word}")));
            }
        }
    }
    promised
}

#[test]
fn manual_page_documents_exactly_the_json_fields() {
    let mut found = BTreeSet::new();
    fields(&serde_json::to_value(full_status()).unwrap(), "", &mut found);
    let promised = promised();
    // The fields of a reason or an order depend on its code. An attempt has the same fields everywhere. The page does
    // not promise the contents of refused settings and of an unused file.
    let open = [
        "services[].reason.",
        "services[].request.command.",
        "nodes[].fencing.last.",
        "nodes[].last_fenced.how.",
        "services[].database.copies[].figures.refused_settings.",
        "services[].database.copies[].figures.unused_file.",
    ];
    // Objects whose fields are listed individually, and the two that hold an agent's claims.
    let covered = ["conf", "quorum", "nodes", "services", "nodes[].last_fenced.how"];
    found.retain(|path| !open.iter().any(|open| path.starts_with(open)) && !covered.contains(&path.as_str()));
    let promised: BTreeSet<String> = promised.iter().map(|path| path.trim_end_matches("[]").to_owned()).collect();
    let promised: BTreeSet<String> = promised
        .into_iter()
        .filter(|path| !open.iter().any(|open| path.starts_with(open)) && !covered.contains(&path.as_str()))
        .collect();
    assert_eq!(promised, found, "left: the manual page, right: clustat -o json");
}

/// A status with every optional field set.
fn full_status() -> ClusterStatus {
    let mut status = three_nodes();
    let at = Time(1_793_872_800_000);
    let name = |text: &str| NodeName::from(text);
    status.coordinator = Some(NodeId(1));
    status.protocol = Some(11);
    status.waits_for_fencing_of = vec![name("node3")];
    let node = &mut status.nodes[2];
    node.fencing = Some(FencingStatus {
        since: at,
        next_attempt_at: Some(at),
        has_no_method: true,
        attempt: 1,
        step: FencingStep::Waiting,
        by: Some(name("node1")),
        method: Some("power".into()),
        last: None,
        advice: "Wait.".into(),
    });
    let how = FenceConfirmationKind::Agent { by: name("node1"), method: "power".into() };
    node.last_fenced = Some(FenceOutcome { at, how, witnessed_gone: true, witnessed_reboot: Some(true) });
    let proof = FenceProof { method: "power".into(), verdict: FenceVerdict::Proven, at: Some(at), by: None };
    node.fence_proofs = vec![proof];
    node.targets =
        vec![TargetStatus { name: "gateway".into(), reached: false, since: at, response_us: Some(900), weight: None }];
    node.watches = vec![Watch { source: Source::Processes, missing: None }];
    let service = &mut status.services[1];
    service.request = Some(RequestStatus {
        id: RequestId::from("1"),
        command: Command::Restart { service: service.name.clone() },
        origin: "alice".into(),
        since: at,
    });
    let resource = ResourceName("ip:10.0.0.1".into());
    service.failure = Some(Failure {
        at,
        node: name("node1"),
        resource: resource.clone(),
        operation: "start".into(),
        code: Some(1),
        output: String::new(),
    });
    service.resources = vec![ResourceStatus { name: resource, depth: 0, state: ResourceState::Started, at }];
    (service.next_attempt, service.copies) = (Some(at), true);
    let copies = vec![FolderCopy { node: name("node1"), report: FolderReport::default() }];
    service.folders = vec![FolderStatus { name: "shop".into(), mountpoint: None, copies }];
    let faults = vec![NodeFault { node: name("node2"), fault: ApplicationFault::NoImage }];
    service.applications = vec![ApplicationStatus { project: "shop".into(), faults }];
    service.ready = vec![NodeReadiness { node: name("node2"), state: ReadyState::Ready, failure: None }];
    let check = serde_json::json!({
        "name": "http", "kind": "http", "target": "10.0.0.1:80", "state": "no-answer", "since": at,
        "reaction": "recover", "cause": { "text": "refused" }, "gap": { "first_failure": at },
        "probes": [{ "node": "node1", "at": at, "failure": { "text": "refused" } }],
    });
    service.checks = vec![serde_json::from_value(check).unwrap()];
    service.keeps_failing = true;
    let figures = CopyFigures {
        write_refusal: Some("read_only is on".into()),
        settings_id: Some("1".into()),
        refused_settings: [("work_mem".into(), "invalid".into())].into(),
        unused_file: Some(Box::new(UnusedFile { path: "/etc/redis/redis.conf".into(), arguments: Vec::new() })),
        ..CopyFigures::default()
    };
    service.database = Some(Box::new(DatabaseStatus {
        copies: vec![CopyStatus { figures, ..CopyStatus::default() }],
        can_start_empty: true,
        irreplaceable: vec![name("node1")],
        ..Default::default()
    }));
    status
}

/// The output on a terminal.
fn on_terminal(rgmanager: &FakeRgmanager, arguments: &str, environment: &[(&str, &str)]) -> String {
    let output = Process::new("script")
        .args(["-qec", &format!("stty cols 80 -onlcr; {} {arguments}", env!("CARGO_BIN_EXE_clustat")), "/dev/null"])
        .env("RGMANAGER_SOCKET", rgmanager.socket())
        .envs(crate::fake::PATIENT)
        .env("TERM", "xterm")
        .env_remove("NO_COLOR")
        .env_remove("COLUMNS")
        .envs(environment.iter().copied())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn color_is_used_only_on_a_terminal_and_can_be_disabled() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let offline = "    3 \x1b[31mOffline\x1b[m\n";
    assert!(on_terminal(&rgmanager, "", &[]).contains(offline));
    assert!(on_terminal(&rgmanager, "", &[("NO_COLOR", "")]).contains(offline), "empty means not set");
    for environment in [("NO_COLOR", "1"), ("TERM", "dumb")] {
        assert!(!on_terminal(&rgmanager, "", &[environment]).contains('\x1b'), "{environment:?}");
    }
    assert!(!rgmanager.run("clustat", &[]).out.contains('\x1b'));
}

#[test]
fn data_goes_to_stdout_and_messages_to_stderr_on_a_terminal() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let said = rgmanager.socket().with_file_name("said");
    let drawn = on_terminal(&rgmanager, &format!("-s wbe 2>{}", said.display()), &[]);
    assert!(drawn.starts_with(" Service Name ") && drawn.lines().count() == 2, "{drawn}");
    let sentence = "clustat: unknown service 'service:wbe'; did you mean 'service:web'?\n";
    assert_eq!(std::fs::read_to_string(said).unwrap(), sentence);
}

#[test]
fn xml_shows_the_ring_number_stored_by_corosync() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let folder = rgmanager.socket().parent().unwrap().to_owned();
    let told = || rgmanager.run("clustat", &["-x"]).out;
    assert!(told().contains(" generation=\"0\"/>"), "nothing is stored");
    std::fs::write(folder.join("ringid_1"), 4711_u64.to_ne_bytes()).unwrap();
    assert!(told().contains(" generation=\"4711\"/>"));
}

#[test]
fn version_and_help_need_no_cluster() {
    without_daemon(&["-v"]).expect(0, &format!("clustat version {}\n", release::VERSION));
    let help = without_daemon(&["-h"]);
    assert_eq!((help.code, help.err.as_str()), (0, ""));
    assert!(help.out.starts_with("usage: clustat [options]\n"));
    let unknown = without_daemon(&["-z"]);
    assert_eq!((unknown.code, unknown.out.as_str()), (0, ""));
    assert!(unknown.err.starts_with("clustat: invalid option -- 'z'\nusage: clustat [options]\n"), "{}", unknown.err);
}

#[test]
fn an_interval_before_xml_is_refused() {
    let ran = without_daemon(&["-i", "2", "-x"]);
    assert_eq!((ran.code, ran.err.as_str()), (1, "Error: Options '-i' and '-x' are mutually exclusive\n"));
}

#[test]
fn without_a_cluster_every_form_says_so_and_fails() {
    for arguments in [&[][..], &["-x"], &["-l"], &["-m", "node1"], &["-s", "web"], &["-Q"], &["-I"], &["-i", "1"]] {
        let ran = without_daemon(arguments);
        assert_eq!((ran.code, ran.out.as_str()), (1, ""), "{arguments:?}");
        assert_eq!(
            ran.err,
            "Could not connect to CMAN: Connection refused\nThis node has no cluster.conf. To create a cluster, see: ccs --setup --help\nIf it belongs to one, run: clustat --diagnose\n",
            "{arguments:?}"
        );
    }
}

/// The margin grows with the time that this machine needs for a command that does not wait.
fn assert_two_seconds(took: Duration) {
    let begun = Instant::now();
    without_daemon(&[]);
    let expected = Duration::from_secs(1)..Duration::from_secs(8) + begun.elapsed() * 20;
    assert!(expected.contains(&took), "{took:?} is not in {expected:?}");
}

#[test]
fn hung_daemon_is_reported_after_two_seconds() {
    let hung = FakeRgmanager::start(|_| FakeResponse::Nothing);
    let begun = Instant::now();
    let ran = run_impatiently("clustat", &["-s", "web"], &hung.socket());
    assert_two_seconds(begun.elapsed());
    assert_ne!(ran.code, 0);
    assert!(ran.err.contains("Timed out waiting for a response from Resource Group Manager\n"), "{}", ran.err);
}

#[test]
fn slow_daemon_is_awaited_with_a_longer_timeout() {
    let slow = FakeRgmanager::start(|_| {
        std::thread::sleep(commands::clustat::LIMIT);
        FakeResponse::Reply(Reply::Status { status: Box::new(three_nodes()) })
    });
    slow.run("clustat", &["-Q"]).expect(0, "");
}

#[test]
fn blocked_connect_has_the_same_timeout() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("rgmanager.sk");
    let _listener = UnixListener::bind(&path).unwrap();
    // Fill the listen queue, as happens with a stopped daemon. Further connects block.
    let waiting: Vec<_> = (0..5000)
        .map_while(|_| {
            let socket = rustix::net::socket_with(
                rustix::net::AddressFamily::UNIX,
                rustix::net::SocketType::STREAM,
                rustix::net::SocketFlags::NONBLOCK,
                None,
            )
            .unwrap();
            rustix::net::connect(&socket, &rustix::net::SocketAddrUnix::new(&path).unwrap()).ok().map(|()| socket)
        })
        .collect();
    assert!(waiting.len() < 5000, "the queue never filled");
    let begun = Instant::now();
    let ran = run_impatiently("clustat", &[], &path);
    assert_two_seconds(begun.elapsed());
    assert!(ran.err.contains("Timed out waiting for a response from Resource Group Manager\n"), "{}", ran.err);
}

#[test]
fn unexpected_replies_have_distinct_errors() {
    for (say, expected) in [
        (FakeResponse::Reply(Reply::PermissionDenied), "Permission denied: showing service states requires root\n"),
        (
            FakeResponse::Reply(Reply::Error { text: "corosync is gone".into() }),
            "Service states unavailable: corosync is gone\n",
        ),
        (FakeResponse::Raw("{\"reply\":\"nonsense\"}"), "Service states unavailable: invalid response from rgmanager"),
        (
            FakeResponse::HangUp,
            "Service states unavailable: lost the connection to rgmanager: unexpected end of file\n",
        ),
    ] {
        let say = std::sync::Mutex::new(Some(say));
        let rgmanager = FakeRgmanager::start(move |_| say.lock().unwrap().take().unwrap());
        let ran = rgmanager.run("clustat", &["-x"]);
        assert!(ran.err.contains(expected), "{}", ran.err);
        assert_eq!(ran.code, 1, "no corosync runs here either");
    }
}

#[test]
fn services_of_a_daemon_that_has_not_joined_are_ignored() {
    let mut joining = three_nodes();
    joining.phase = Phase::Joining;
    joining.services.clear();
    let rgmanager = FakeRgmanager::with_status(joining);
    let ran = rgmanager.run("clustat", &[]);
    assert_eq!(ran.code, 0);
    assert!(!ran.out.contains("Service Name"));
    assert!(ran.err.starts_with("Service states unavailable: rgmanager is joining the cluster"), "{}", ran.err);
    assert_eq!(rgmanager.run("clustat", &["-s", "web"]).code, 255);
    assert_eq!(rgmanager.run("clustat", &["-o", "json"]).code, 1);
    assert!(rgmanager.run("clustat", &["-x"]).out.contains("groupmember=\"0\""));
}

#[test]
fn interval_mode_refreshes_and_exits_cleanly_on_interrupt() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    for signal in [rustix::process::Signal::INT, rustix::process::Signal::TERM] {
        let mut child = Process::new(env!("CARGO_BIN_EXE_clustat"))
            .args(["-i", "1"])
            .env("RGMANAGER_SOCKET", rgmanager.socket())
            .envs(crate::fake::PATIENT)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut out = child.stdout.take().unwrap();
        let (mut seen, mut block) = (String::new(), [0; 4096]);
        while seen.matches("Cluster Status for").count() < 2 {
            let count = out.read(&mut block).unwrap();
            assert_ne!(count, 0, "ended by itself");
            seen.push_str(std::str::from_utf8(&block[..count]).unwrap());
        }
        let pid = rustix::process::Pid::from_child(&child);
        rustix::process::kill_process(pid, signal).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(0));
    }
    assert!(rgmanager.asked().iter().all(|ask| *ask == SocketRequest::Status));
}

#[test]
fn closed_pipe_is_not_an_error() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let mut child = Process::new(env!("CARGO_BIN_EXE_clustat"))
        .env("RGMANAGER_SOCKET", rgmanager.socket())
        .envs(crate::fake::PATIENT)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), output.stderr.len()), (Some(0), 0));
}

#[test]
fn full_disk_is_reported() {
    let rgmanager = FakeRgmanager::with_status(three_nodes());
    let output = Process::new(env!("CARGO_BIN_EXE_clustat"))
        .env("RGMANAGER_SOCKET", rgmanager.socket())
        .envs(crate::fake::PATIENT)
        .stdout(std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).starts_with("cannot write to standard output: "));
}
