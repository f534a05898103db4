//! Forms of units and scripts whose state says little about their server. The processes of the hosts judge: each server
//! is a `sleep` with a number of its own.

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions, FIRST_DAEMON, OLD_DAEMON, RELOAD, released_daemon};
use lab::{Endpoint, LabOptions, wait_for};

use crate::advice::{SOON, follow, no_problem, sh, shows};

pub(crate) const ENABLED: &str = "[Install]|WantedBy=multi-user.target";
const WRAPPER: &str = "[Service]|Type=oneshot|RemainAfterExit=yes";

pub(crate) type File = (String, String, u32);

/// `|` ends a line.
pub(crate) fn unit(name: &str, lines: &str) -> File {
    (format!("/etc/systemd/system/{name}"), lines.replace('|', "\n") + "\n", 0o644)
}

pub(crate) fn sleeper(number: u32) -> String {
    format!("[Service]|ExecStart=/bin/sleep {number}")
}

/// In /etc/init.d, it passes its arguments to systemctl.
fn script(path: &str, number: u32, stop: &str) -> File {
    let text = format!(
        "#!/bin/sh\n### BEGIN INIT INFO\n# Provides: s{number}\n# Default-Start: 2 3 4 5\n# Default-Stop: 0 1 6\n\
         ### END INIT INFO\n. /lib/lsb/init-functions\ncase $1 in\nstart) setsid /bin/sleep {number} >/dev/null 2>&1 & ;;\n\
         stop) {stop} ;;\nstatus) pgrep -fx '/bin/sleep {number}' || exit 3 ;;\nesac\n"
    );
    (path.to_owned(), text, 0o755)
}

/// The service of a unit or script.
fn name(program: &str) -> &str {
    program.rsplit('/').next().unwrap().split('.').next().unwrap()
}

pub(crate) fn options(programs: &[&str], files: Vec<File>) -> ClusterOptions {
    let service = |program: &&str| {
        let (name, resource) = (name(program), if program.starts_with('/') { "script file" } else { "systemd unit" });
        format!("<service name='{name}' autostart='0'><{resource}='{program}' name='{name}'/></service>")
    };
    ClusterOptions { rm: programs.iter().map(service).collect(), files, token_ms: 10_000, ..ClusterOptions::web(2) }
}

pub(crate) fn joined(cluster: &Cluster) {
    (1..=2).for_each(|host| cluster.wait_members(host, &[1, 2], SOON * 2).unwrap());
}

fn enable(cluster: &Cluster, programs: &[&str]) {
    joined(cluster);
    programs.iter().for_each(|program| drop(sh(cluster, 1, &format!("clusvcadm -e {} -m node1", name(program)))));
}

/// The output of a line that may fail.
pub(crate) fn said(cluster: &Cluster, host: usize, line: &str) -> String {
    let done = cluster.lab.sh(Endpoint::Host(host), line).unwrap();
    done.stdout + &done.stderr
}

/// The numbers of the servers on a host.
pub(crate) const NUMBERS: &str = "echo =$(pgrep -af '^/bin/sleep 7' | cut -d' ' -f3 | sort)=";

pub(crate) fn runs(cluster: &Cluster, host: usize, numbers: &str) {
    shows(cluster, host, NUMBERS, &format!("={numbers}="));
}

/// Waits until all servers are older than helpers of a start.
fn wait_lasting(cluster: &Cluster, host: usize) {
    shows(cluster, host, "[ $(ps -o etimes= -p $(pgrep -nf '^/bin/sleep 7')) -gt 12 ] && echo lasting", "lasting");
}

pub(crate) fn reboot(cluster: &Cluster, host: usize) {
    sh(cluster, host, "touch /run/before && systemd-run --no-block systemctl reboot");
    let is_back = || {
        std::thread::sleep(Duration::from_millis(500));
        cluster.lab.sh_ok(Endpoint::Host(host), "test ! -e /run/before").ok()
    };
    wait_for("the next boot", SOON * 3, is_back).unwrap();
    joined(cluster);
}

#[test]
fn nothing_is_left_after_a_stop() {
    let stubborn = "ExecStart=/bin/sh -c '(trap \"\" TERM; exec /bin/sleep 701) & exec sleep infinity'";
    let files = vec![
        unit("pool.service", &format!("[Service]|KillMode=process|TimeoutStopSec=2|{stubborn}")),
        unit("nightly.timer", "[Timer]|OnActiveSec=0|AccuracySec=1us"),
        unit("nightly.service", &format!("{}|Type=oneshot", sleeper(702))),
        script("/etc/init.d/failing", 703, "exit 1"),
        unit("app.socket", "[Socket]|ListenStream=7004"),
        unit("app.service", &format!("[Unit]|Requires=app.socket|{}", sleeper(704))),
        unit("real.service", &format!("{}|[Install]|Alias=other.service", sleeper(705))),
        unit("outer.target", "[Unit]|Wants=inner.target"),
        unit("inner.target", "[Unit]|PartOf=outer.target|Wants=deep.service"),
        unit("deep.service", &format!("[Unit]|PartOf=inner.target|{}", sleeper(706))),
        script("/usr/local/bin/lazy", 707, "true"),
    ];
    let programs =
        ["pool", "nightly.timer", "/etc/init.d/failing", "app", "other", "outer.target", "/usr/local/bin/lazy"];
    let cluster = &Cluster::boot(options(&programs, files)).unwrap();
    let all = "701 702 703 704 705 706 707";
    sh(cluster, 1, "systemctl enable real");
    enable(cluster, &programs);
    runs(cluster, 1, all);
    let left = format!("bash -c ': </dev/tcp/127.0.0.1/7004' 2>/dev/null && echo socket; {NUMBERS}");
    sh(cluster, 1, "systemctl disable real && systemctl stop rgmanager");
    assert_eq!(sh(cluster, 1, &left).trim(), "==");
    runs(cluster, 2, all);

    sh(cluster, 1, "systemctl start rgmanager");
    sh(cluster, 2, "systemctl stop dbus.socket dbus.service");
    joined(cluster);
    programs.iter().for_each(|program| drop(sh(cluster, 2, &format!("clusvcadm -r {} -m node1", name(program)))));
    assert_eq!(sh(cluster, 2, &left).trim(), "==");
    runs(cluster, 1, all);

    sh(cluster, 2, "systemctl start dbus");
    for start in ["pool", "app.socket", "nightly.timer", "failing", "deep"] {
        sh(cluster, 2, &format!("systemctl start {start}"));
        follow(cluster, 1, "duplicate-unit");
        runs(cluster, 2, "");
        shows(cluster, 1, "echo =$(clustat --problems | grep 'is running on')=", "==");
    }
    assert_eq!(sh(cluster, 2, &left).trim(), "==");

    sh(cluster, 1, "ccs --setservice pool allow_leftovers=1 && clusvcadm -d pool");
    assert_eq!(sh(cluster, 1, NUMBERS).trim(), format!("={all}="));
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}

#[test]
fn stop_fails_and_names_what_is_left() {
    let stubborn = "ExecStart=/bin/sh -c 'trap \"\" TERM; exec /bin/sleep 711'";
    let (path, text, mode) = script("/etc/init.d/escaped", 714, "true");
    let files = vec![
        (path, text.replace("setsid", "systemd-run"), mode),
        unit("careful.service", &format!("[Service]|SendSIGKILL=no|TimeoutStopSec=1|{stubborn}")),
        unit("wrapper.service", &format!("{WRAPPER}|ExecStart=systemd-run /bin/sleep 712|ExecStop=/bin/false")),
        unit("loose.target", "[Unit]|Requires=member.service"),
        unit("member.service", &sleeper(713)),
    ];
    let mut options = options(&["careful", "wrapper"], files);
    options.rm += "<service name='escaped' autostart='0'><script name='escaped' file='/etc/init.d/escaped'>\
                   <action name='stop' timeout='8'/></script></service>";
    let cluster = &Cluster::boot(options).unwrap();
    enable(cluster, &["careful", "wrapper", "escaped"]);
    runs(cluster, 1, "711 712 714");
    let add = "ccs --addservice loose autostart=0; ccs --addsubservice loose systemd unit=loose.target";
    let output = said(cluster, 1, &format!("clusvcadm -r careful; clusvcadm -r wrapper; clusvcadm -r escaped; {add}"));
    let remedy = "systemctl reset-failed wrapper.service";
    let mut words = vec!["careful.service are still running: sleep", remedy, "member.service but does not stop them"];
    words.retain(|words| !output.contains(words));
    assert!(words.is_empty(), "{words:?} are missing: {output}");
    let again = "for it in careful wrapper escaped; do clusvcadm -d $it; clusvcadm -e $it -m node2; done";
    said(cluster, 1, again);
    assert_eq!(sh(cluster, 2, NUMBERS).trim(), "==");
    sh(cluster, 1, &format!("pkill -9 -f '^/bin/sleep 7' && {remedy}"));
    sh(cluster, 1, again);
    runs(cluster, 2, "711 712 714");
    runs(cluster, 1, "");
}

/// Servers whose units stay active without them, and a unit that never has a process.
fn quiet_forms() -> ([&'static str; 5], Vec<File>) {
    let files = vec![
        script("/etc/init.d/old", 721, "pkill -fx '/bin/sleep 721'"),
        unit(
            "forks.service",
            &format!("{WRAPPER}|ExecStart=/bin/sh -c '/bin/sleep 722 &'|ExecStop=pkill -f sleep.722"),
        ),
        unit("group.service", &format!("[Unit]|Wants=part.service|{WRAPPER}|ExecStart=/bin/true")),
        unit("part.service", &format!("[Unit]|PartOf=group.service|{}", sleeper(723))),
        unit("limited.service", &format!("[Unit]|StartLimitBurst=1|StartLimitIntervalSec=600|{}", sleeper(724))),
        unit("setting.service", &format!("{WRAPPER}|ExecStart=/bin/sh -c 'echo >>/run/starts; sleep 1 &'")),
    ];
    (["/etc/init.d/old", "forks", "group", "limited", "setting"], files)
}

const QUIET: &str = "721 722 723 724";

fn crash_all(cluster: &Cluster) {
    sh(cluster, 1, "pkill -9 -f '^/bin/sleep 7'");
    shows(cluster, 1, "journalctl -u rgmanager", "all processes of forks.service have ended");
    shows(cluster, 1, "journalctl -u rgmanager", "part.service was killed by signal 9");
    runs(cluster, 1, QUIET);
    assert_eq!(sh(cluster, 1, "wc -l </run/starts").trim(), "1");
}

#[test]
fn dead_server_is_noticed_behind_an_active_unit() {
    let (programs, files) = quiet_forms();
    let cluster = &Cluster::boot(options(&programs, files)).unwrap();
    enable(cluster, &programs);
    wait_lasting(cluster, 1);
    crash_all(cluster);
    sh(
        cluster,
        1,
        "mount --bind /bin/false /usr/bin/systemctl && rg_test test /etc/cluster/cluster.conf status service group",
    );
}

#[test]
fn servers_of_release_62508c84_keep_running_through_the_upgrade() {
    let ((programs, files), old) = (quiet_forms(), released_daemon("62508c84").unwrap());
    let daemons = (1..=2).map(|host| (host, OLD_DAEMON.to_owned())).collect();
    let options = ClusterOptions { daemons, ..options(&programs, files) };
    let cluster = &Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).bind(old, OLD_DAEMON)).unwrap();
    enable(cluster, &programs);
    wait_lasting(cluster, 1);
    let processes = || sh(cluster, 1, "pgrep -f '^/bin/sleep 7'");
    let before = processes();
    sh(cluster, 1, "ccs --setservice group guard_starts=1");
    for host in [1, 2] {
        assert!(cluster.runs_release(host));
        sh(cluster, host, &format!("rm {FIRST_DAEMON} && systemctl daemon-reload && systemctl reload rgmanager"));
        wait_for("the new daemon", SOON, || (!cluster.runs_release(host)).then_some(())).unwrap();
        joined(cluster);
    }
    shows(cluster, 1, "systemctl cat part", "Condition");
    no_problem(cluster);
    assert_eq!(processes(), before);
    crash_all(cluster);
    programs.iter().for_each(|program| drop(sh(cluster, 1, &format!("clusvcadm -r {} -m node2", name(program)))));
    assert_eq!(sh(cluster, 1, NUMBERS).trim(), "==");
    runs(cluster, 2, QUIET);
    reboot(cluster, 2);
    runs(cluster, 1, QUIET);
    runs(cluster, 2, "");
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}

#[test]
fn late_units_make_no_cycle_at_a_reboot() {
    let files = vec![
        unit("late.service", &format!("[Unit]|After=multi-user.target|{}", sleeper(731))),
        unit("later.service", &format!("[Unit]|After=rgmanager.service|{}", sleeper(732))),
    ];
    let cluster = &Cluster::boot(options(&["late", "later"], files)).unwrap();
    enable(cluster, &["late", "later"]);
    reboot(cluster, 1);
    let log = sh(cluster, 1, "journalctl -q _PID=1");
    assert!(log.contains("Stopped late.service") && !log.contains("ordering cycle"), "{log}");
    runs(cluster, 2, "731 732");
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}

#[test]
fn only_the_cluster_starts_a_guarded_server() {
    let files = vec![
        unit("wanted.service", &sleeper(741)),
        unit("wanting.service", &format!("[Unit]|Wants=wanted.service|{WRAPPER}|ExecStart=/bin/true|{ENABLED}")),
        script("/etc/init.d/old", 742, "pkill -fx '/bin/sleep 742'"),
        unit("app.socket", "[Socket]|ListenStream=7043|[Install]|WantedBy=sockets.target"),
        unit("app.service", &sleeper(743)),
    ];
    let database = if lab::image_has("/usr/lib/postgresql/17") { "postgresql@17-main" } else { "postgresql@15-main" };
    let mut options = options(&["wanted", "/etc/init.d/old", "app"], files);
    options.rm += &format!("<service name='db' autostart='0'><systemd unit='{database}'/></service>");
    options.rm += "<service name='files' autostart='0'><samba name='files'/></service>";
    let cluster = &Cluster::boot(options).unwrap();
    enable(cluster, &["wanted", "old", "app", "db", "files"]);
    sh(cluster, 2, "smbclient -N -L node1");
    sh(cluster, 2, "update-rc.d old defaults && systemctl enable wanting app.socket postgresql");
    for unit in ["app.service", "old.service", database, "wanted.service"] {
        shows(cluster, 1, "clustat --diagnose", &format!("node2 starts {unit}"));
        follow(cluster, 1, "unit-enabled");
        shows(cluster, 1, &format!("echo =$(clustat --diagnose | grep 'node2 starts {unit}')="), "==");
    }
    reboot(cluster, 2);
    sh(cluster, 2, "! journalctl -b _PID=1 | grep -E 'Started (wanted|old|postgresql@)|Listening on app'");
    no_problem(cluster);

    sh(cluster, 1, &format!("clusvcadm -Z wanted && {RELOAD} && systemctl restart wanted"));
    sh(cluster, 2, "systemctl start wanted app && /etc/init.d/old start");
    assert_eq!(sh(cluster, 2, NUMBERS).trim(), "==");
    shows(cluster, 2, "systemctl status wanted", "only-the-cluster-starts");
    runs(cluster, 1, "741 742 743");
    joined(cluster);
    sh(cluster, 1, "clusvcadm -U wanted && clusvcadm -d wanted && ccs --rmservice old && clusvcadm -r app");
    shows(cluster, 2, &format!("systemctl start wanted old; {NUMBERS}"), "=741 742 743=");
    sh(cluster, 2, "systemctl is-active app.socket && systemctl stop wanted old");

    (1..=2).for_each(|host| drop(sh(cluster, host, "systemctl stop rgmanager")));
    sh(cluster, 1, "systemctl start wanted; rg_test test /etc/cluster/cluster.conf start service app");
    runs(cluster, 1, "743");
    sh(cluster, 2, "dpkg --remove --force-depends ricci && systemctl start wanted");
    runs(cluster, 2, "741");
}

#[test]
fn socket_with_more_than_a_thousand_connections_runs_and_moves() {
    let files = vec![
        unit("echo.socket", "[Socket]|ListenStream=7051|Accept=yes|MaxConnections=2000|TriggerLimitBurst=0"),
        unit("echo@.service", "[Service]|ExecStart=/bin/sleep 851"),
    ];
    let cluster = &Cluster::boot(options(&["echo.socket"], files)).unwrap();
    enable(cluster, &["echo.socket"]);
    let count = "echo =$(pgrep -cfx '/bin/sleep 851')=";
    for hundreds in 1..=11 {
        sh(cluster, 2, "bash -c 'for n in {1..100}; do : </dev/tcp/node1/7051; done'");
        shows(cluster, 1, count, &format!("={hundreds}00="));
    }
    // The new daemon checks the server.
    sh(cluster, 1, RELOAD);
    joined(cluster);
    shows(cluster, 1, count, "=1100=");
    sh(cluster, 1, "clusvcadm --no-wait -r echo -m node2");
    cluster.wait_owner(2, "echo", 2, SOON * 5).unwrap();
    assert_eq!(said(cluster, 1, count), "=0=\n");
}

#[test]
fn connections_shared_parts_and_starts_by_hand_have_one_owner() {
    let (path, text, mode) = script("/etc/init.d/vendor", 755, "true");
    let files = vec![
        unit("echo.socket", "[Socket]|ListenStream=7051|Accept=yes"),
        unit("echo@.service", &sleeper(751)),
        unit("a.service", &format!("[Unit]|Wants=side.service|{}", sleeper(752))),
        unit("b.service", &sleeper(753)),
        unit("side.service", &format!("[Unit]|PartOf=a.service b.service|{}", sleeper(754))),
        (path, text.replace("status) pgrep", "status) false"), mode),
    ];
    let programs = ["echo.socket", "a", "/etc/init.d/vendor", "b"];
    let cluster = &Cluster::boot(options(&programs, files)).unwrap();
    enable(cluster, &programs[..3]);
    sh(cluster, 2, "clusvcadm -e b -m node2 && bash -c ': </dev/tcp/node1/7051'");
    runs(cluster, 1, "751 752 754 755");
    sh(cluster, 1, &format!("systemctl daemon-reload && clusvcadm -r echo && {RELOAD}"));
    wait_lasting(cluster, 1);
    joined(cluster);
    no_problem(cluster);
    assert_eq!(sh(cluster, 1, NUMBERS).trim(), "=752 754 755=");

    sh(cluster, 2, "ccs --setservice b guard_starts=1 && clusvcadm -d b");
    shows(cluster, 2, &format!("systemctl start b; {NUMBERS}"), "=753=");
    sh(cluster, 1, "clusvcadm -e b -m node1");
    runs(cluster, 2, "");

    // It listens on loopback, and only the busier node has its data.
    (1..=2).for_each(|host| drop(sh(cluster, host, "echo ricci:westos | chpasswd")));
    sh(cluster, 1, "systemctl start redis-server && redis-cli set kept 1");
    let add = "HOME=/root ccs -h node1 -p westos --addfromtemplate cache template=systemd unit=redis address=10.77.0.90/24 \
         accept=local-data";
    let review = said(cluster, 1, add);
    assert!(review.contains("listens only on specific IP addresses"), "{review}");
    assert_eq!(sh(cluster, 1, "redis-cli get kept").trim(), "1");
}

#[test]
fn script_of_postgresql_stands_for_its_instance() {
    let cluster = &Cluster::boot(options(&["/etc/init.d/postgresql"], Vec::new())).unwrap();
    enable(cluster, &["postgresql"]);
    shows(cluster, 1, "pg_isready", "accepting");
    sh(cluster, 1, "pkill -9 -ox postgres");
    shows(cluster, 1, "pg_isready", "accepting");
    sh(cluster, 2, "echo manual | tee /etc/postgresql/*/main/start.conf && systemctl daemon-reload");
    let output = said(cluster, 1, "clusvcadm -r postgresql -m node2");
    assert!(!output.contains("Success"), "{output}");
    shows(cluster, 1, "pg_isready", "accepting");
}
