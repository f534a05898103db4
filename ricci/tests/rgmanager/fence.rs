//! Fence agents as real processes. The agents here stand in for the device only: they record their input and return a
//! preset result.

use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use model::conf::types::FenceInstance;
use node::fencing::fence_agents::{FenceAction, FenceAgents, succeeded};
use tokio_util::sync::CancellationToken;

struct Stage {
    directory: tempfile::TempDir,
    agents: FenceAgents,
}

impl Stage {
    fn new(deadline: Duration) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let agents = FenceAgents::new(vec![directory.path().to_owned()], deadline);
        Self { directory, agents }
    }

    fn agent(&self, name: &str, body: &str) {
        let path = self.directory.path().join(name);
        let body = body.replace("DIR", self.directory.path().to_str().unwrap());
        std::fs::write(&path, format!("#!/bin/sh\n{body}\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn journal(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("journal")).unwrap_or_default()
    }
}

fn device(name: &str, agent: &str, arguments: &[(&str, &str)]) -> FenceInstance {
    let arguments = arguments.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    FenceInstance { device: name.into(), agent: agent.into(), arguments }
}

const RECORDS: &str = "echo \"$# arguments\" >> DIR/journal; cat >> DIR/journal; echo --- >> DIR/journal";

#[tokio::test(flavor = "multi_thread")]
async fn the_devices_of_a_method_run_in_order_with_their_arguments_on_stdin() {
    let stage = Stage::new(Duration::from_secs(10));
    stage.agent("fence_record", RECORDS);
    let devices = [
        device("left", "fence_record", &[("port", "1"), ("action", "off"), ("nodename", "n1"), ("ipaddr", "10.0.0.1")]),
        device("right", "fence_record", &[("port", "2"), ("nodename", "n1")]),
    ];
    let runs = stage.agents.run(&devices, FenceAction::Fence, CancellationToken::new()).await;
    assert!(succeeded(&devices, &runs), "{runs:?}");
    assert_eq!(
        stage.journal(),
        "0 arguments\naction=off\nport=1\nnodename=n1\nipaddr=10.0.0.1\n---\n0 arguments\nport=2\nnodename=n1\n---\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn method_stops_at_first_failing_device_and_reports_masked_output() {
    let stage = Stage::new(Duration::from_secs(10));
    stage.agent("fence_record", RECORDS);
    stage.agent("fence_fails", "cat; echo 'Unable to connect/login' >&2; exit 1");
    let devices = [
        device("bmc", "fence_fails", &[("login", "admin"), ("passwd", "s3cr3t-word")]),
        device("second", "fence_record", &[]),
    ];
    let runs = stage.agents.run(&devices, FenceAction::Fence, CancellationToken::new()).await;
    assert!(!succeeded(&devices, &runs));
    assert_eq!(runs.len(), 1);
    assert_eq!((runs[0].device.as_str(), runs[0].code), ("bmc", Some(1)));
    assert_eq!(runs[0].output, "login=admin\npasswd=(secret)\nUnable to connect/login");
    assert_eq!(stage.journal(), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fence_agent_that_hangs_fails_at_its_deadline_which_its_own_delay_extends() {
    // On a busy machine, a short deadline ends the agent before its first line.
    let (mut deadlines, mut output) = ([200, 3_000, 45_000].map(Duration::from_millis).into_iter(), String::new());
    while !output.starts_with("waiting\n") {
        let deadline = deadlines.next().expect("the output of the agent is kept");
        let (stage, begun) = (Stage::new(deadline), Instant::now());
        stage.agent("fence_hangs", "echo waiting; sleep 1000");
        let plain = [device("d", "fence_hangs", &[])];
        let run = stage.agents.run(&plain, FenceAction::Fence, CancellationToken::new()).await.remove(0);
        assert!(run.code.is_none() && run.output.contains("no response within"), "{run:?}");
        assert!(begun.elapsed() < deadline + Duration::from_secs(30));
        output = run.output;
    }
    let stage = Stage::new(Duration::from_millis(200));
    stage.agent("fence_waits", "sleep 0.5");
    let delayed = [device("d", "fence_waits", &[("delay", "60")])];
    let runs = stage.agents.run(&delayed, FenceAction::Fence, CancellationToken::new()).await;
    assert!(succeeded(&delayed, &runs), "{runs:?}");
}

/// Uses the argument parser library of fence-agents.
#[tokio::test(flavor = "multi_thread")]
async fn a_password_with_quotes_or_blanks_at_its_end_arrives_as_typed() {
    let stage = Stage::new(Duration::from_secs(20));
    let path = stage.directory.path().join("fence_says");
    let agent = "#!/usr/bin/python3\nimport sys\nsys.path.append('/usr/share/fence')\nimport fencing\n\
                 options = fencing.process_input(['passwd', 'ipaddr'])\nprint('[' + options['--password'] + ']')\n";
    std::fs::write(&path, agent).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    for passwd in ["\"quoted\"", "blanks  ", "\"", "plain", " \"x\" "] {
        // Its output is masked only where it has the whole password.
        let devices = [device("d", "fence_says", &[("passwd", passwd)])];
        let runs = stage.agents.run(&devices, FenceAction::Fence, CancellationToken::new()).await;
        assert_eq!((runs[0].code, runs[0].output.as_str()), (Some(0), "[(secret)]"), "{passwd:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_is_not_installed_fails_the_method_and_a_method_without_devices_never_succeeds() {
    let stage = Stage::new(Duration::from_secs(10));
    for agent in ["fence_missing", "../../bin/true", "/bin/true", ""] {
        let devices = [device("d", agent, &[])];
        let runs = stage.agents.run(&devices, FenceAction::Fence, CancellationToken::new()).await;
        assert_eq!(runs[0].code, None, "{agent}");
        assert!(runs[0].output.contains("not installed"), "{}", runs[0].output);
    }
    let runs = stage.agents.run(&[], FenceAction::Fence, CancellationToken::new()).await;
    assert!(!succeeded(&[], &runs));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_ignores_its_input_is_judged_by_its_exit_code_alone() {
    let stage = Stage::new(Duration::from_secs(10));
    stage.agent("fence_deaf", "exec <&-; exit 0");
    let long = "x".repeat(300_000);
    let devices = [device("d", "fence_deaf", &[("comment", &long)])];
    let runs = stage.agents.run(&devices, FenceAction::Fence, CancellationToken::new()).await;
    assert!(succeeded(&devices, &runs), "{runs:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn device_check_uses_status_even_if_the_configured_action_is_off() {
    let stage = Stage::new(Duration::from_secs(10));
    stage.agent("fence_record", RECORDS);
    let devices = [device("d", "fence_record", &[("action", "off"), ("port", "1")])];
    stage.agents.run(&devices, FenceAction::Status, CancellationToken::new()).await;
    assert_eq!(stage.journal(), "0 arguments\naction=status\nport=1\n---\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fence_agent_that_misbehaves_is_judged_by_its_exit_code_and_delays_no_other() {
    let stage = Stage::new(Duration::from_secs(20));
    // A child keeps the output open, so the run must end when the agent exits, not at end of output. The child exits
    // when the folder is removed.
    stage.agent("fence_leaves", "(while [ -e DIR ] && [ ! -e DIR/go ]; do sleep 0.01; done) &\necho off; exit 0");
    // Hangs in a separate method while the other agents respond.
    stage.agent("fence_hangs", "until [ -e DIR/go ]; do sleep 0.01; done; exit 1");
    stage.agent("fence_floods", "head -c 104857600 /dev/zero | tr '\\0' x\necho; echo the end; exit 0");
    stage.agent("fence_odd", "exit 255");
    stage.agent("fence_killed", "kill -9 $$");
    stage.agent("fence_vanishes", "rm $0; exit 0");
    let one = |agent: &str| [device("d", agent, &[])];
    let (agents, hangs) = (stage.agents.clone(), one("fence_hangs"));
    let hanging = tokio::spawn(async move { agents.run(&hangs, FenceAction::Fence, CancellationToken::new()).await });
    for (agent, code, said) in [
        ("fence_leaves", Some(0), "off"),
        ("fence_floods", Some(0), "the end"),
        ("fence_odd", Some(255), ""),
        ("fence_killed", Some(137), "killed by signal 9"),
        ("fence_vanishes", Some(0), ""),
        ("fence_vanishes", None, "not installed"),
    ] {
        let devices = one(agent);
        let runs = stage.agents.run(&devices, FenceAction::Fence, CancellationToken::new()).await;
        assert!(runs[0].code == code || (code == Some(137) && runs[0].code.is_none()), "{agent}: {:?}", runs[0]);
        assert!(
            runs[0].output.contains(said) && runs[0].output.len() <= 64 * 1024 + 200,
            "{agent}: {:?}",
            runs[0].code
        );
        // Only exit code 0 is a success.
        assert_eq!(succeeded(&devices, &runs), code == Some(0), "{agent}");
    }
    assert!(!hanging.is_finished(), "it answered before it was let go");
    std::fs::write(stage.directory.path().join("go"), "").unwrap();
    assert_eq!(hanging.await.unwrap()[0].code, Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_packaged_fence_dummy_speaks_our_protocol() {
    if crate::offline::ran_again("fence::the_packaged_fence_dummy_speaks_our_protocol") {
        return;
    }
    let agents = FenceAgents::default();
    let status = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(status.path(), "on").unwrap();
    let file = status.path().to_str().unwrap();
    let off = [device("d", "fence_dummy", &[("type", "file"), ("status_file", file), ("action", "off")])];
    let runs = agents.run(&off, FenceAction::Fence, CancellationToken::new()).await;
    assert!(succeeded(&off, &runs), "{runs:?}");
    assert_eq!(std::fs::read_to_string(file).unwrap().trim(), "off");
}

#[tokio::test]
async fn switch_that_is_off_is_left_out_unless_its_default_is_on() {
    let stage = Stage::new(Duration::from_secs(60));
    let parameter = |(name, content)| format!("<parameter name='{name}'><content type={content}/></parameter>");
    let parameters =
        [("own", "'boolean'"), ("missing_as_off", "'boolean' default='1'"), ("slot", "'integer'")].map(parameter);
    let metadata =
        format!("<resource-agent name='a'><parameters>{}</parameters></resource-agent>", parameters.concat());
    stage.agent("fence_a", &format!("[ $# = 0 ] && exec cat > DIR/journal; echo \"{metadata}\""));
    stage.agent("fence_b", "[ $# = 0 ] && cat > DIR/journal");
    let arguments = [("ssl-insecure", "No"), ("own", "off"), ("missing_as_off", "0"), ("slot", "0"), ("plug", "0")];
    for (agent, passed) in [("fence_a", "missing_as_off=0\nslot=0\nplug=0\n"), ("fence_b", "own=off\nslot=0\nplug=0\n")]
    {
        stage.agents.run(&[device("d", agent, &arguments)], FenceAction::Fence, CancellationToken::new()).await;
        assert_eq!(stage.journal(), passed, "{agent}");
    }
}

#[test]
fn watchdog_that_is_busy_or_lacks_its_driver_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().canonicalize().unwrap();
    let put = |path: &str, text: &str| {
        std::fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        std::fs::write(root.join(path), text).unwrap();
    };
    let problem = || {
        node::fencing::watchdog_devices::watchdog_problem(&root, "n1")
            .map(|[cause, remedy]| format!("{cause}. {remedy}"))
    };
    put("proc/cpuinfo", "flags : fpu hypervisor");
    put("proc/sys/kernel/osrelease", "6.1\n");
    put("sys/bus/pci/devices/0000:00:04.0/modalias", "pci:v00008086d000025ABsv00001AF4sd00001100bc08sc80i00\n");
    assert!(problem().unwrap().contains("its kernel does not have the driver i6300esb. Boot the standard kernel"));
    put("lib/modules/6.1/modules.dep", "kernel/drivers/watchdog/i6300esb.ko.zst:\n");
    assert_eq!(problem(), None, "rgmanager loads it");
    put("dev/watchdog0", "");
    put("sys/class/watchdog/watchdog0/state", "active\n");
    assert!(problem().unwrap().contains("WATCHDOG_SYSFS"));
    put("sys/class/watchdog/watchdog0/identity", "i6300ESB timer\n");
    put("proc/1/fd/0", "");
    std::os::unix::fs::symlink(root.join("dev/watchdog"), root.join("proc/1/fd/9")).unwrap();
    put("proc/1/comm", "systemd\n");
    assert!(problem().unwrap().contains("RuntimeWatchdogSec=0"));
    put("proc/1/comm", "rgmanager\n");
    assert_eq!(problem(), None);
}
