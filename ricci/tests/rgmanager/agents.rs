//! Resource agents as real processes: a faulty agent must affect only its own service.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use engine::{Operation, RunId};
use machine::cgroup::Cgroups;
use model::ids::{ResourceName, ServiceName};
use node::secrets::Secrets;
use rgmanager::resources::agents::Runs;
use rgmanager::resources::orphaned_agents;
use rgmanager::resources::paths::SystemPaths;
use rgmanager::resources::run::{RunResult, RunSpec, Runner};
use tokio::sync::mpsc;

struct Stage {
    directory: tempfile::TempDir,
    runs: Runs,
    results: mpsc::Receiver<RunResult>,
}

impl Stage {
    fn new() -> Self {
        Self::with(None)
    }

    fn with(cgroups: Option<Cgroups>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (give, results) = mpsc::channel(16);
        let places = SystemPaths {
            ocf_root: directory.path().join("ocf"),
            systemctl: directory.path().join("systemctl"),
            rgmanager: env!("CARGO_BIN_EXE_rgmanager").into(),
            unit_drop_ins: directory.path().join("units"),
            unit_guards: directory.path().join("guards"),
            systemd: directory.path().join("systemd"),
            permits: directory.path().join("permits"),
            servers: directory.path().join("servers"),
            groupings: directory.path().join("groupings"),
            records: directory.path().join("records"),
            started: directory.path().join("started"),
            secrets: Secrets::beside(&directory.path().join("cluster.conf")),
            ping: Some(directory.path().join("ping")),
            sets_addresses: false,
        };
        std::fs::create_dir(&places.records).unwrap();
        Self { runs: Runs::new(places, cgroups, give), directory, results }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Installs a shell script; `DIR` in it becomes the stage's directory.
    fn program(&self, name: &str, body: &str) -> PathBuf {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let body = body.replace("DIR", self.directory.path().to_str().unwrap());
        std::fs::write(&path, format!("#!/bin/sh\n{body}\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    fn systemd(&self, systemctl: &str) {
        self.program("systemctl", systemctl);
        std::fs::write(self.path("own"), "ActiveState=active").unwrap();
        crate::fake_systemd::serve(self.directory.path());
    }

    fn agent(&self, body: &str) {
        self.program("ocf/resource.d/test/Agent", body);
    }

    async fn run(&mut self, spec: RunSpec) -> RunResult {
        let id = spec.id;
        self.runs.start(spec);
        let finished = self.result().await;
        assert_eq!(finished.id, id);
        finished
    }

    async fn result(&mut self) -> RunResult {
        tokio::time::timeout(Duration::from_secs(120), self.results.recv()).await.expect("no result").unwrap()
    }
}

fn spec(operation: Operation) -> RunSpec {
    RunSpec {
        id: RunId(7),
        service: ServiceName::parse("web"),
        instance: ServiceName::parse("web"),
        resource: ResourceName::from("ocf:a"),
        agent_instance: None,
        operation,
        runner: Runner::Ocf { provider: "test".into(), kind: "Agent".into() },
        parameters: BTreeMap::new(),
        timeout_ms: Some(20_000),
        timeout_told_ms: 20_000,
        interval_ms: 0,
        depth: 0,
        peer: None,
        link_of: None,
        address_to_probe: None,
        hands_over: false,
        lingering_ms: None,
        forwarding: None,
        served_addresses: Vec::new(),
        probed_with: Vec::new(),
        announces_once: false,
        allows_leftovers: false,
        action: None,
        variables: Vec::new(),
        definitions: Vec::new(),
    }
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let begun = Instant::now();
    while !condition() {
        assert!(begun.elapsed() < Duration::from_secs(120), "never: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn number_in(path: &Path) -> Option<u32> {
    std::fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// Whether the process is running: neither gone nor a zombie that some other process has yet to reap.
fn lives(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(')').next().is_some_and(|rest| !rest.is_empty() && !rest.trim_start().starts_with('Z'))
}

/// `ping` is a test stub, so that nothing is sent.
#[tokio::test(flavor = "multi_thread")]
async fn an_address_that_another_machine_has_is_not_started() {
    let mut stage = Stage::new();
    stage.agent("echo started > DIR/started; exit 0");
    let first = RunSpec { address_to_probe: Some("192.0.2.7".parse().unwrap()), ..spec(Operation::Start) };
    stage.program("ping", "[ \"$7\" = 192.0.2.7 ]");
    let finished = stage.run(first.clone()).await;
    assert_eq!(finished.code, Some(1));
    assert!(finished.output.starts_with("another machine already uses the address 192.0.2.7"), "{finished:?}");
    assert!(finished.is_address_taken);
    assert!(!stage.path("started").exists());
    stage.program("ping", "exit 1");
    assert_eq!(stage.run(first).await.code, Some(0));
}

/// No guests run here, so an agent stands in for VirtualDomain and records its calls, with the names that VirtualDomain
/// reads.
#[tokio::test(flavor = "multi_thread")]
async fn migration_passes_the_peer_to_each_side() {
    let mut stage = Stage::new();
    stage.agent("echo \"$1 to=$OCF_RESKEY_CRM_meta_migrate_target from=$OCF_RESKEY_CRM_meta_migrate_source\" >> DIR/asked; exit 0");
    for (operation, peer) in
        [(Operation::MigrateTo, "node2"), (Operation::MigrateFrom, "node1"), (Operation::Monitor, "node1")]
    {
        let finished = stage.run(RunSpec { peer: Some(peer.into()), ..spec(operation) }).await;
        assert_eq!(finished.code, Some(0), "{finished:?}");
    }
    let asked = std::fs::read_to_string(stage.path("asked")).unwrap();
    assert_eq!(asked, "migrate_to to=node2 from=\nmigrate_from to= from=node1\nmonitor to= from=\n");
    // Only OCF agents can migrate, so other runners are not called.
    for runner in [Runner::Grouping, Runner::Script { path: stage.program("script", "exit 0") }] {
        let finished = stage.run(RunSpec { runner, ..spec(Operation::MigrateTo) }).await;
        assert_eq!(finished.code, Some(3), "{finished:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_packaged_dummy_agent_starts_is_seen_running_and_stops() {
    if crate::offline::ran_again("agents::the_packaged_dummy_agent_starts_is_seen_running_and_stops") {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let (give, mut results) = mpsc::channel(16);
    let runs = Runs::new(SystemPaths::default(), None, give);
    for (operation, expected) in [
        (Operation::Monitor, 7),
        (Operation::Start, 0),
        (Operation::Monitor, 0),
        (Operation::Stop, 0),
        (Operation::Monitor, 7),
        (Operation::Stop, 0),
    ] {
        let state = directory.path().join("dummy.state").to_str().unwrap().to_owned();
        runs.start(RunSpec {
            runner: Runner::Ocf { provider: "heartbeat".into(), kind: "Dummy".into() },
            parameters: BTreeMap::from([("state".to_owned(), state)]),
            ..spec(operation)
        });
        let finished = results.recv().await.unwrap();
        assert_eq!(finished.code, Some(expected), "{operation:?}: {finished:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_agent_is_killed_with_its_process_group_on_timeout() {
    let mut stage = Stage::new();
    stage.agent("trap '' TERM\n(trap '' TERM; sleep 1000) & echo $! > DIR/child; echo $$ > DIR/self\necho waiting\nsleep 1000; sleep 1000");
    let finished = stage.run(RunSpec { timeout_ms: Some(300), ..spec(Operation::Start) }).await;
    assert_eq!(finished.code, None);
    assert!(finished.timed_out);
    assert!(finished.output.starts_with("waiting\n"), "{}", finished.output);
    assert!(finished.output.contains("timed out after"), "{}", finished.output);
    assert!((300..5_000).contains(&finished.duration_ms), "{}", finished.duration_ms);
    for name in ["self", "child"] {
        let pid = number_in(&stage.path(name)).unwrap();
        until("the killed process is gone", || !lives(pid)).await;
    }
    // The process was also reaped, which only its parent (this program) can do.
    let leader = number_in(&stage.path("self")).unwrap();
    assert!(!Path::new(&format!("/proc/{leader}")).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timed_out_agent_may_clean_up_on_sigterm() {
    let mut stage = Stage::new();
    stage.agent("trap 'echo cleaned; exit 1' TERM\nsleep 1000 & wait");
    let finished = stage.run(RunSpec { timeout_ms: Some(200), ..spec(Operation::Start) }).await;
    assert!(finished.timed_out && finished.output.starts_with("cleaned\n"), "{finished:?}");
    assert!(finished.duration_ms < 1_500, "waited the whole grace: {}", finished.duration_ms);
}

#[tokio::test(flavor = "multi_thread")]
async fn child_holding_the_output_open_survives_and_does_not_delay_the_run() {
    let mut stage = Stage::new();
    stage.agent("(until [ -e DIR/go ]; do sleep 0.01; done; echo late && echo written > DIR/result) &\necho done");
    let finished = stage.run(spec(Operation::Start)).await;
    assert_eq!((finished.code, finished.output.as_str()), (Some(0), "done"));
    assert!(finished.duration_ms < 1_000, "{}", finished.duration_ms);
    std::fs::write(stage.path("go"), "").unwrap();
    until("the child has written to its output and lived on", || stage.path("result").exists()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn huge_output_uses_bounded_memory_and_keeps_the_tail() {
    let peak = || -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse().unwrap()
    };
    let before = peak();
    let mut stage = Stage::new();
    stage.agent("head -c 104857600 /dev/zero | tr '\\0' x\necho; echo the end; exit 1");
    let finished = stage.run(spec(Operation::Monitor)).await;
    assert_eq!((finished.code, finished.output.as_str()), (Some(1), "the end"));
    assert!(peak().saturating_sub(before) < 16_384, "memory grew by {} KiB", peak().saturating_sub(before));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_exit_code_arrives_as_it_is() {
    let mut stage = Stage::new();
    stage.agent("exit $OCF_RESKEY_code");
    for code in [0, 1, 7, 255] {
        let parameters = BTreeMap::from([("code".to_owned(), code.to_string())]);
        let finished = stage.run(RunSpec { parameters, ..spec(Operation::Monitor) }).await;
        assert_eq!(finished.code, Some(code));
    }
    stage.agent("kill -9 $$");
    let finished = stage.run(spec(Operation::Monitor)).await;
    assert_eq!(finished.code, Some(137));
    assert!(finished.output.contains("signal 9"), "{}", finished.output);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_vanishes_while_it_runs_is_not_installed_the_next_time() {
    let mut stage = Stage::new();
    stage.agent("rm $0; exit 0");
    assert_eq!(stage.run(spec(Operation::Start)).await.code, Some(0));
    let finished = stage.run(spec(Operation::Stop)).await;
    assert_eq!(finished.code, Some(5));
    assert!(finished.output.contains("resource.d/test/Agent is not installed"), "{}", finished.output);
    stage.agent("exit 0");
    let path = stage.path("ocf/resource.d/test/Agent");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(stage.run(spec(Operation::Stop)).await.code, Some(4));
}

#[tokio::test(flavor = "multi_thread")]
async fn ipaddr2_does_not_test_the_carrier_unless_cluster_conf_says_so() {
    let mut stage = Stage::new();
    stage.program("ocf/resource.d/heartbeat/IPaddr2", "echo $OCF_RESKEY_check_link_status");
    for (given, expected) in [(None, "false"), (Some("true"), "true")] {
        let parameters = given.map(|value| ("check_link_status".to_owned(), value.to_owned())).into_iter().collect();
        let runner = Runner::Ocf { provider: "heartbeat".into(), kind: "IPaddr2".into() };
        let finished = stage.run(RunSpec { runner, parameters, ..spec(Operation::Monitor) }).await;
        assert_eq!(finished.output.trim(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_gets_the_ocf_environment_and_inherits_nothing() {
    let mut stage = Stage::new();
    stage.agent("echo $1; env");
    let parameters = BTreeMap::from([("ip".to_owned(), "10.0.0.1".to_owned())]);
    let spec = RunSpec { parameters, depth: 10, interval_ms: 10_000, ..spec(Operation::Monitor) };
    let output = stage.run(spec).await.output;
    let lines: Vec<&str> = output.lines().collect();
    assert_eq!(lines[0], "monitor");
    for expected in [
        "OCF_RESKEY_ip=10.0.0.1",
        "OCF_CHECK_LEVEL=10",
        "OCF_RESOURCE_INSTANCE=web.ocf.a",
        "OCF_RESOURCE_TYPE=Agent",
        "OCF_RESOURCE_PROVIDER=test",
        "OCF_RESKEY_CRM_meta_timeout=20000",
        "OCF_RESKEY_CRM_meta_interval=10000",
    ] {
        assert!(lines.contains(&expected), "{expected} is missing in {output}");
    }
    for line in &lines[1..] {
        let name = line.split('=').next().unwrap();
        let known = ["PATH", "LANG", "HOME", "SHELL", "PWD", "SHLVL", "_"].contains(&name);
        assert!(
            known || name.starts_with("OCF_") || name.starts_with("HA_") || name == "RGMANAGER_RUN",
            "{line} leaked"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn parameter_with_a_hyphen_reaches_the_agent() {
    let mut stage = Stage::new();
    stage.agent("tr '\\0' '\\n' < /proc/$$/environ | grep base-url");
    let parameters = BTreeMap::from([("base-url".to_owned(), "x".to_owned())]);
    let finished = stage.run(RunSpec { parameters, ..spec(Operation::Monitor) }).await;
    assert_eq!(finished.output.trim(), "OCF_RESKEY_base-url=x");
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_sees_the_configured_instance() {
    let mut stage = Stage::new();
    stage.agent("echo $OCF_RESOURCE_INSTANCE");
    let spec = RunSpec { agent_instance: Some("nc_HA1".into()), ..spec(Operation::Monitor) };
    assert_eq!(stage.run(spec).await.output.trim(), "nc_HA1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_that_an_agent_prints_does_not_leave_the_runner() {
    let mut stage = Stage::new();
    stage.agent("echo \"login as $OCF_RESKEY_user with $OCF_RESKEY_db_passwd failed\"; exit 1");
    let parameters =
        [("user", "bob"), ("db_passwd", "c4nary")].map(|(name, value)| (name.to_owned(), value.to_owned()));
    let finished = stage.run(RunSpec { parameters: parameters.into(), ..spec(Operation::Start) }).await;
    assert_eq!(finished.output, "login as bob with (secret) failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_aborted_run_ends_at_once_and_still_reports() {
    let mut stage = Stage::new();
    stage.agent("echo $$ > DIR/self; sleep 1000");
    stage.runs.start(spec(Operation::Start));
    let file = stage.path("self");
    until("the agent runs", || number_in(&file).is_some()).await;
    stage.runs.abort(RunId(7));
    let finished = stage.result().await;
    assert_eq!((finished.code, finished.timed_out), (None, false));
    assert!(!lives(number_in(&file).unwrap()));
    assert_eq!(stage.runs.running(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn next_daemon_kills_leftover_runs_but_not_unrelated_processes() {
    let mut stage = Stage::new();
    stage.agent("trap '' TERM; sleep 1000 & echo $! > DIR/child; echo $$ > DIR/self; wait; sleep 1000; touch DIR/late");
    stage.runs.start(spec(Operation::Start));
    let file = stage.path("self");
    until("the agent runs", || number_in(&file).is_some()).await;
    // A record whose ID was reused by another process, and one that was never finished.
    let stranger = stage.path("records/8");
    std::fs::write(&stranger, std::process::id().to_string()).unwrap();
    std::fs::write(stage.path("records/9"), "").unwrap();
    orphaned_agents::end_all(&stage.path("records")).await;
    assert!(!lives(number_in(&file).unwrap()) && !lives(number_in(&stage.path("child")).unwrap()));
    assert!(!stage.path("late").exists());
    assert_eq!(std::fs::read_dir(stage.path("records")).unwrap().count(), 0);
    assert_eq!(stage.result().await.code, Some(137));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_child_that_survives_its_run_is_ended_with_it() {
    let stage = Stage::new();
    stage.agent(
        "(trap '' TERM; sh -c 'echo $$ > DIR/child; exec sleep 1000') &
        until [ -s DIR/child ]; do sleep 0.01; done; echo $$ > DIR/self; wait",
    );
    stage.runs.start(spec(Operation::Start));
    let file = stage.path("self");
    until("the agent runs", || number_in(&file).is_some()).await;
    orphaned_agents::end_all(&stage.path("records")).await;
    assert!(!lives(number_in(&stage.path("child")).unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_leaves_no_record_when_it_has_ended() {
    let mut stage = Stage::new();
    stage.agent("cat $RGMANAGER_RUN; echo $$");
    let output = stage.run(spec(Operation::Start)).await.output;
    let lines: Vec<&str> = output.lines().collect();
    assert!(lines.len() == 2 && lines[0] == lines[1], "{output}");
    assert_eq!(std::fs::read_dir(stage.path("records")).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_checks_delay_no_start() {
    let mut stage = Stage::new();
    stage.agent("[ $1 = monitor ] && sleep 1000; exit 0");
    for id in 0..200 {
        stage.runs.start(RunSpec { id: RunId(id), ..spec(Operation::Monitor) });
    }
    let started = stage.run(RunSpec { id: RunId(1000), ..spec(Operation::Start) }).await;
    assert_eq!(started.code, Some(0));
    for id in 0..200 {
        stage.runs.abort(RunId(id));
    }
    for _ in 0..200 {
        stage.result().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn init_script_is_checked_with_status_and_lsb_exit_codes() {
    let mut stage = Stage::new();
    let path = stage.program("etc/init.d/thing", "echo $*; [ $1 = status ] && exit 3; exit 0");
    let script = |operation| RunSpec { runner: Runner::Script { path: path.clone() }, ..spec(operation) };
    let finished = stage.run(script(Operation::Monitor)).await;
    assert_eq!((finished.code, finished.output.as_str()), (Some(7), "status"));
    assert_eq!(stage.run(script(Operation::Start)).await.output, "start");
}

/// A fake systemd: `DIR/state` holds the unit's properties, and `DIR/slow` sets how long a stop takes.
const SYSTEMCTL: &str = "echo \"$*\" >> DIR/asked
case $2 in
start) [ -e DIR/lost ] && rm DIR/lost && exit 1; [ -e DIR/works ] && exit 0; echo 'Job for nginx.service failed.'; exit 1 ;;
status) echo 'nginx: cannot bind to port 80'; exit 3 ;;
stop) . DIR/slow; echo ActiveState=inactive > DIR/state ;;
esac";

fn unit(operation: Operation) -> RunSpec {
    RunSpec { runner: Runner::Systemd { unit: "nginx".into() }, timeout_ms: None, ..spec(operation) }
}

#[tokio::test(flavor = "multi_thread")]
async fn unit_is_run_by_systemctl_and_failure_includes_the_cause() {
    let mut stage = Stage::new();
    stage.systemd(SYSTEMCTL);
    let state = stage.path("state");
    std::fs::write(&state, "Id=nginx.service\nActiveState=inactive\nSubState=dead\n").unwrap();
    let checked = stage.run(unit(Operation::Monitor)).await;
    assert_eq!((checked.code, checked.output.as_str()), (Some(7), "nginx.service is inactive (dead)"));
    let started = stage.run(unit(Operation::Start)).await;
    assert_eq!((started.code, started.output.contains("cannot bind to port 80")), (Some(1), true), "{started:?}");
    std::fs::write(&state, "ActiveState=deactivating\n").unwrap();
    assert_eq!(stage.run(unit(Operation::Monitor)).await.code, Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn start_of_a_unit_fails_at_once_while_the_daemon_is_stopping() {
    let mut stage = Stage::new();
    stage.systemd(SYSTEMCTL);
    std::fs::write(stage.path("own"), "ActiveState=deactivating").unwrap();
    std::fs::write(stage.path("works"), "").unwrap();
    std::fs::write(stage.path("state"), "Id=nginx.service\nActiveState=inactive\n").unwrap();
    let started = stage.run(unit(Operation::Start)).await;
    assert_eq!(
        (started.code, started.output.as_str()),
        (Some(1), "cannot start nginx.service while rgmanager is stopping")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_unit_that_systemd_skips_has_not_started() {
    let mut stage = Stage::new();
    let cause = "nginx.service was skipped because of an unmet condition check (ConditionPathExists=/etc/nginx.conf).";
    stage.systemd(&SYSTEMCTL.replace("nginx: cannot bind to port 80", &format!("Active: inactive\n{cause}")));
    std::fs::write(stage.path("works"), "").unwrap();
    std::fs::write(stage.path("state"), "Id=nginx.service\nActiveState=inactive\nConditionResult=no\n").unwrap();
    let started = stage.run(unit(Operation::Start)).await;
    assert_eq!((started.code, started.output.as_str()), (Some(1), cause));
    std::fs::write(stage.path("state"), "Id=nginx.service\nActiveState=active\nConditionResult=yes\n").unwrap();
    assert_eq!(stage.run(unit(Operation::Start)).await.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn systemd_reexec_does_not_fail_a_unit() {
    let mut stage = Stage::new();
    stage.systemd(SYSTEMCTL);
    std::fs::write(stage.path("state"), "ActiveState=active\n").unwrap();
    for operation in [Operation::Monitor, Operation::Start, Operation::Stop] {
        std::fs::write(stage.path("replaced"), "").unwrap();
        std::fs::write(stage.path("slow"), "").unwrap();
        assert_eq!(stage.run(unit(operation)).await.code, Some(0), "{operation:?}");
    }
    // systemd re-executed before it read the start request.
    std::fs::write(stage.path("state"), "LoadState=loaded\nActiveState=inactive\n").unwrap();
    for file in ["lost", "works"] {
        std::fs::write(stage.path(file), "").unwrap();
    }
    assert_eq!(stage.run(unit(Operation::Start)).await.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_unit_that_somebody_restarts_has_not_failed() {
    let mut stage = Stage::new();
    stage.systemd(SYSTEMCTL);
    let state = stage.path("state");
    std::fs::write(&state, "ActiveState=deactivating\nJob=712\n").unwrap();
    stage.runs.start(unit(Operation::Monitor));
    let asked = stage.path("asked");
    until("asked again", || std::fs::read_to_string(&asked).is_ok_and(|asked| asked.lines().count() > 6)).await;
    machine::atomic_files::write_atomic(&state, b"ActiveState=active\n", 0o644).unwrap();
    assert_eq!(stage.result().await.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn unit_stop_is_cut_short_only_by_a_configured_timeout() {
    let mut stage = Stage::new();
    stage.systemd(SYSTEMCTL);
    let (state, slow) = (stage.path("state"), stage.path("slow"));
    std::fs::write(&state, "ActiveState=active\nTimeoutStopUSec=60000000\n").unwrap();
    std::fs::write(&slow, "sleep 1000").unwrap();
    let stopped = stage.run(RunSpec { timeout_ms: Some(200), ..unit(Operation::Stop) }).await;
    assert!(stopped.timed_out && stopped.code.is_none(), "{stopped:?}");
    std::fs::write(&slow, "sleep 1").unwrap();
    assert_eq!(stage.run(unit(Operation::Stop)).await.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn socket_with_many_connections_passes_its_check_and_stops_with_all_of_them() {
    let mut stage = Stage::new();
    stage.systemd(
        "printf '%s\\n' \"$@\" >DIR/stopped
         grep -vxFf DIR/stopped DIR/connections >DIR/left; mv DIR/left DIR/connections
         sed -i s/=active/=inactive/ DIR/state",
    );
    std::fs::write(stage.path("state"), "LoadState=loaded\nActiveState=active\nAccept=yes\n").unwrap();
    let connections = String::from_iter((0..1100).map(|number| format!("echo@{number}.service\n")));
    std::fs::write(stage.path("connections"), connections).unwrap();
    let socket = |operation| RunSpec { runner: Runner::Systemd { unit: "echo.socket".into() }, ..unit(operation) };

    let checked = stage.run(socket(Operation::Monitor)).await;
    assert_eq!(checked.code, Some(0), "{checked:?}");
    let calls = std::fs::read_to_string(stage.path("asked")).unwrap().lines().count();
    assert!(calls < 200, "a check costs {calls} calls");
    let stopped = stage.run(socket(Operation::Stop)).await;
    assert_eq!(stopped.code, Some(0), "{stopped:?}");
    assert_eq!(std::fs::read_to_string(stage.path("connections")).unwrap(), "");
}

/// No guests run here: the agent mimics VirtualDomain, which returns 1 for every error.
#[tokio::test(flavor = "multi_thread")]
async fn vm_is_checked_on_the_source_after_failed_migration() {
    let mut stage = Stage::new();
    for (monitor, expected) in [(0, 150), (7, 7), (1, 1)] {
        stage.agent(&format!("[ $1 = monitor ] && exit {monitor}; echo 'migration failed'; exit 1"));
        let finished = stage.run(RunSpec { peer: Some("node2".into()), ..spec(Operation::MigrateTo) }).await;
        assert_eq!((finished.code, finished.operation), (Some(expected), Operation::MigrateTo));
        assert_eq!(finished.output, "migration failed");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grouping_runs_nothing_and_is_started_between_its_start_and_its_stop() {
    let mut stage = Stage::new();
    for (operation, code) in [
        (Operation::Monitor, 7),
        (Operation::Stop, 0),
        (Operation::Start, 0),
        (Operation::Monitor, 0),
        (Operation::Stop, 0),
        (Operation::Monitor, 7),
    ] {
        let finished = stage.run(RunSpec { runner: Runner::Grouping, ..spec(operation) }).await;
        assert_eq!((finished.code, finished.output.as_str()), (Some(code), ""), "{operation:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn start_runs_in_the_resource_cgroup_and_check_does_not() {
    let root = Cgroups::default_root().expect("cgroup v2 is mounted").join(format!("test-{}", std::process::id()));
    let cgroups = Cgroups::open(root.clone()).expect("the test runs as root");
    let mut stage = Stage::with(Some(cgroups.clone()));
    stage.agent("env | cut -d= -f1; exit 0");
    let names = stage.run(spec(Operation::Monitor)).await.output;
    assert!(!names.lines().any(|name| name.starts_with("CARGO")), "the way through the cgroup leaks: {names}");
    stage.agent("cat /proc/self/cgroup | grep ^0::\n[ $1 = start ] && { sleep 1000 & echo $! > DIR/child; }; exit 0");
    let started = stage.run(spec(Operation::Start)).await;
    assert_eq!(started.code, Some(0), "{started:?}");
    assert!(started.output.ends_with("/service:web/ocf:a"), "{}", started.output);
    let checked = stage.run(spec(Operation::Monitor)).await;
    assert!(checked.output.ends_with("/service:web/:runs"), "{}", checked.output);
    let child = number_in(&stage.path("child")).unwrap();
    // The stop leaves the process running, which makes the start fail. The failure names that process.
    stage.agent("[ $1 = start ] && { echo 'address in use' >&2; exit 1; }; exit 0");
    assert_eq!(stage.run(spec(Operation::Stop)).await.output, "");
    let failed = stage.run(spec(Operation::Start)).await;
    let told =
        format!("address in use\nprocesses of an earlier start are still running: sleep ({child}). They may use");
    assert!(failed.code == Some(1) && failed.output.starts_with(&told), "{failed:?}");
    let procs = root.join("service:web/ocf:a/cgroup.procs");
    assert_eq!(std::fs::read_to_string(&procs).unwrap().trim(), child.to_string());
    let pid = rustix::process::Pid::from_raw(i32::try_from(child).unwrap()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
    until("the cgroup is empty", || std::fs::read_to_string(&procs).unwrap().is_empty()).await;
    cgroups.tidy([ServiceName::parse("web")].iter());
    assert!(root.join("service:web").exists());
    cgroups.tidy([].iter());
    std::fs::remove_dir(&root).unwrap();
    // The parent is ours only if nothing else uses it.
    let _ = std::fs::remove_dir(root.parent().unwrap());
}
