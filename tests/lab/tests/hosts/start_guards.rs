//! What could run a server, a job or a whole node's services a second time although nobody has asked for it. Each
//! server is a `sleep` with a number of its own.

use lab::LabOptions;
use lab::cluster::{Cluster, ClusterOptions, RELOAD, web_service};

use crate::advice::{follow, no_problem, sh, shows};
use crate::unit_forms::{ENABLED, NUMBERS, joined, options, reboot, runs, said, sleeper, unit};

const CONF: &str = "/etc/cluster/cluster.conf";

fn service(name: &str) -> String {
    format!("<service name='{name}'><systemd unit='{name}.service'/></service>")
}

/// A unit whose start or stop appends a line to a file that both hosts have.
fn logging_unit(name: &str, number: u32) -> String {
    let log = |word| format!("/bin/sh -c 'echo {word} %H >>/mnt/share/{name}'");
    format!("{}|ExecStartPre={}|ExecStop=/bin/sleep 4|ExecStopPost={}", sleeper(number), log("start"), log("stop"))
}

#[test]
fn new_service_is_guarded_however_it_arrives() {
    let names = ["written", "pushed", "applied", "deferred"];
    let files =
        (761..).zip(names).map(|(it, name)| unit(&format!("{name}.service"), &format!("{}|{ENABLED}", sleeper(it))));
    let options = ClusterOptions { rm: service("written") + &web_service(""), ..options(&[], files.collect()) };
    let cluster = &Cluster::prepare(options, LabOptions::hosts).unwrap();
    (1..=2).for_each(|host| cluster.lab.put(host, CONF, cluster.options.conf_as_written(1), 0o600).unwrap());
    cluster.lab.power_on_all().unwrap();
    joined(cluster);
    shows(cluster, 1, "ccs --getversion", "2");

    let pushed = cluster.options.conf_as_written(3).replace("</rm>", &(service("pushed") + "</rm>"));
    cluster.lab.put(1, "/root/pushed", pushed, 0o600).unwrap();
    sh(cluster, 1, "ccs -f /root/pushed --setconf && ccs -f /root/pushed --sync && ccs -f /root/pushed --checkconf");
    assert_eq!(sh(cluster, 1, "ccs --apply /root/pushed; ccs --getversion"), "No change.\n3\n");
    cluster.lab.put(1, "/root/part", service("applied"), 0o600).unwrap();
    assert!(sh(cluster, 1, "ccs --apply /root/part && ccs --apply /root/part").ends_with("No change.\n"));
    sh(cluster, 1, "ccs --defer --addservice deferred && ccs --addsubservice deferred systemd unit=deferred.service");
    sh(cluster, 1, "ccs --activate && clusvcadm --standby node2");
    runs(cluster, 1, "761 762 763 764");

    let all = format!("{} apache2", names.join(" "));
    sh(cluster, 2, &format!("systemctl start {all} && systemctl enable {all}"));
    let is_idle = format!("! pidof apache2 && {NUMBERS}");
    assert_eq!(sh(cluster, 2, &is_idle).trim(), "==");
    reboot(cluster, 2);
    sh(cluster, 2, "! journalctl -b _PID=1 | grep -E 'Started (written|pushed|applied|deferred|apache2)'");
    assert_eq!(sh(cluster, 2, &is_idle).trim(), "==");
    sh(cluster, 2, "curl -sf 10.77.0.100 | grep node1");
}

#[test]
fn start_waits_until_the_server_has_stopped_on_other_nodes() {
    let stubborn =
        "[Service]|SendSIGKILL=no|TimeoutStopSec=1|ExecStart=/bin/sh -c 'trap \"\" TERM; exec /bin/sleep 773'";
    let files = vec![
        unit("app.service", &logging_unit("app", 771)),
        unit("new.service", &logging_unit("new", 772)),
        unit("stubborn.service", stubborn),
    ];
    let mut options = options(&["app", "stubborn"], files);
    options.rm = options.rm.replace("autostart", "guard_starts='1' autostart");
    options.rm += "<failoverdomains><failoverdomain name='first' restricted='1'><failoverdomainnode name='node1'/>\
                   </failoverdomain></failoverdomains>";
    let share = tempfile::tempdir().unwrap();
    let cluster =
        &Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).share(share.path(), "/mnt/share")).unwrap();
    joined(cluster);
    let in_turn = "start node2\nstop node2\nstart node1\n";

    shows(cluster, 2, &format!("systemctl start app; {NUMBERS}"), "=771=");
    sh(cluster, 1, "clusvcadm -e app -m node1");
    assert_eq!(sh(cluster, 1, "cat /mnt/share/app"), in_turn);

    sh(cluster, 2, "systemctl start new");
    sh(cluster, 1, "ccs --addservice new domain=first && ccs --addsubservice new systemd unit=new.service");
    runs(cluster, 1, "771 772");
    assert_eq!(sh(cluster, 1, "cat /mnt/share/new"), in_turn);

    shows(cluster, 2, &format!("systemctl start stubborn; {NUMBERS}"), "=773=");
    said(cluster, 1, "clusvcadm -e stubborn -m node1");
    shows(cluster, 1, "journalctl -u rgmanager", "stubborn.service did not stop on node2");
    sh(cluster, 1, "! journalctl _PID=1 | grep 'Started stubborn'");
}

#[test]
fn services_from_before_the_rules_keep_running_and_get_a_command() {
    let files = vec![
        unit("old.service", &sleeper(781)),
        unit("app.target", "[Unit]|Wants=worker.service inner.target"),
        unit("worker.service", &sleeper(782)),
        unit("inner.target", "[Unit]|Wants=tick.timer"),
        unit("tick.timer", "[Timer]|OnActiveSec=1d"),
        unit("tick.service", &sleeper(783)),
        unit("other.target", "[Unit]|Wants=helper.service"),
        unit("helper.service", &sleeper(784)),
    ];
    let mut options = options(&["old", "app.target"], files);
    options.rm = options.rm.replace("name='app' autostart", "name='app' guard_starts='1' autostart");
    let cluster = &Cluster::boot(options).unwrap();
    joined(cluster);
    // The disks as an earlier release leaves them: it has run with a service that lacks the attribute.
    let forget = format!(
        "systemctl stop rgmanager && sed -i 's/ guard_starts=.0.//' {CONF} && rm /var/lib/cluster/conf/* && \
         cp {CONF} /var/lib/cluster/conf/1-$(sha256sum <{CONF} | cut -c-64).conf"
    );
    (1..=2).for_each(|host| drop(sh(cluster, host, &forget)));
    (1..=2).for_each(|host| drop(sh(cluster, host, "systemctl start rgmanager")));
    joined(cluster);
    sh(cluster, 1, "clusvcadm -e old -m node1 && clusvcadm -e app -m node1 && ccs --setservice old max_restarts=2");
    runs(cluster, 1, "781 782");
    let processes = || sh(cluster, 1, "pgrep -f '^/bin/sleep 7'");
    let before = processes();

    shows(cluster, 2, "echo =$(clustat --problems | grep -c 'old has no start guard')=", "=1=");
    shows(cluster, 2, "clustat --problems", "app.target starts tick.timer, worker.service but does not stop them");
    follow(cluster, 1, "no-start-guard");
    follow(cluster, 1, "leaves-units");
    no_problem(cluster);
    assert_eq!(processes(), before);
    sh(cluster, 1, "clusvcadm -r app -m node2 && ! systemctl is-active tick.timer");
    sh(cluster, 2, "systemctl start old");
    runs(cluster, 1, "781");
    runs(cluster, 2, "782");

    let add = "ccs --addsubservice other systemd unit=other.target";
    let refusal = sh(cluster, 1, &format!("ccs --addservice other autostart=0 && ! {add} 2>&1"));
    assert!(refusal.contains("helper.service but does not stop them"), "{refusal}");
    sh(cluster, 1, &format!("ccs --setservice other allow_leftovers=1 && {add}"));
}

#[test]
fn member_does_not_sleep() {
    // The hosts share the kernel of the machine, so nothing may reach the real command.
    let kinds = ["suspend", "hibernate", "hybrid-sleep", "suspend-then-hibernate"];
    let stand_in =
        |kind| unit(&format!("systemd-{kind}.service.d/lab.conf"), "[Service]|ExecStart=|ExecStart=touch /run/slept");
    let cluster = &Cluster::boot(options(&[], kinds.map(stand_in).into())).unwrap();
    joined(cluster);
    let commands =
        sh(cluster, 1, &format!("for it in {}; do systemctl show -p ExecStart systemd-$it; done", kinds.join(" ")));
    assert!(!commands.contains("systemd-sleep") && commands.matches("/run/slept").count() == 4, "{commands}");
    // logind looks here whether the kernel can sleep.
    let pretend = "echo mem >/run/state && nsenter -m -t $(systemctl show --value -p MainPID systemd-logind) \
                   sh -c 'mount -t tmpfs tmpfs /sys/power && cp /run/state /sys/power'";
    sh(cluster, 1, &format!("systemctl start systemd-logind && {pretend}"));
    let can_suspend =
        "busctl call org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager CanSuspend";

    sh(cluster, 1, RELOAD);
    assert!(!sh(cluster, 1, can_suspend).contains("yes"));
    sh(cluster, 1, "! systemctl suspend");
    kinds.iter().for_each(|kind| drop(sh(cluster, 1, &format!("! systemctl start {kind}.target"))));
    sh(cluster, 1, "test ! -e /run/slept");

    joined(cluster);
    sh(cluster, 1, "systemctl stop rgmanager");
    assert!(sh(cluster, 1, can_suspend).contains("yes"));
    sh(cluster, 1, "systemctl suspend");
    shows(cluster, 1, "test -e /run/slept && echo done", "done");
}

#[test]
fn link_is_gone_before_cron_starts_after_a_crash() {
    let link = |name, more| format!("<ocf name='{name}' type='symlink' target='/etc/hostname' {more}/>");
    let links = link("job", "link='/etc/cron.d/report'") + &link("odd", "link='/srv/a %b*' backup_suffix='.own'");
    // It stands for cron, which starts long before the node has joined the cluster.
    let early =
        format!("[Service]|Type=oneshot|ExecStart=/bin/sh -c 'find /etc/cron.d /srv -type l >/run/seen'|{ENABLED}");
    let files = vec![unit("early.service", &format!("[Unit]|Before=rgmanager.service|{early}"))];
    let rm = format!("<service name='report' autostart='0'>{links}</service>");
    let cluster = &Cluster::boot(ClusterOptions { rm, ..options(&[], files) }).unwrap();
    joined(cluster);
    sh(cluster, 1, "mkdir -p /etc/cron.d; echo own >'/srv/a %b*'; echo other >'/srv/a %bc'; systemctl enable early");
    sh(cluster, 2, "mkdir -p /etc/cron.d; clusvcadm -e report -m node1");
    sh(cluster, 1, "test -L /etc/cron.d/report && test -L '/srv/a %b*' && touch /run/before");
    cluster.lab.power_off(1).unwrap();
    shows(cluster, 2, "readlink /etc/cron.d/report", "/etc/hostname");
    joined(cluster);
    assert_eq!(sh(cluster, 1, "test ! -e /run/before && cat /run/seen '/srv/a %b*' '/srv/a %bc'"), "own\nother\n");
    sh(cluster, 2, "clusvcadm -d report && ! ls /etc/tmpfiles.d/rgmanager-*");
}
