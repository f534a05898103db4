//! rgmanager must not wait for systemd: for jobs that are ordered behind its stop, or for a reload of the units.

use lab::cluster::{Cluster, ClusterOptions};

use crate::advice::{SOON, sh, shows};

/// Keeps the jobs of `job.service` waiting while /run/closed exists.
const WAIT: &str = "/bin/sh -c 'while test -e /run/closed; do sleep 0.2; done'";

#[test]
fn rgmanager_stops_while_the_start_or_stop_of_a_unit_is_queued() {
    let unit = |name: &str, text: String| (format!("/etc/systemd/system/{name}.service"), text, 0o644);
    let sleeper = "[Service]\nExecStart=/bin/sleep infinity\n";
    let files = vec![
        unit("early", format!("[Service]\nType=oneshot\nExecStart={WAIT}\n")),
        unit("job", format!("[Unit]\nWants=early.service\nAfter=early.service\n{sleeper}")),
        unit("late", format!("[Unit]\nRequires=job.service\nAfter=job.service\n{sleeper}ExecStop={WAIT}\n")),
        unit("part", format!("[Unit]\nPartOf=job.service\nBefore=job.service\n{sleeper}ExecStop=/bin/sleep 8\n")),
    ];
    let rm = r#"<service name="web"><systemd name="job" unit="job.service"/></service>"#.to_owned();
    let cluster = Cluster::boot(ClusterOptions { rm, files, token_ms: 10_000, ..ClusterOptions::web(2) }).unwrap();
    let owner = cluster.formed().unwrap();
    let stop_during = |host: usize, job: &str| {
        sh(&cluster, host, "touch /run/closed && clusvcadm --no-wait -r web");
        shows(&cluster, host, "systemctl list-jobs | tr -s ' '", &format!("job.service {job} waiting"));
        sh(&cluster, host, "systemctl stop --no-block rgmanager && rm /run/closed");
        shows(&cluster, host, "systemctl is-active rgmanager job | xargs", "inactive inactive");
        cluster.wait_owner(3 - host, "web", 3 - host, SOON).unwrap();
        sh(&cluster, 3 - host, "systemctl is-active job");
        sh(&cluster, host, "! systemctl is-active job && ! systemctl list-jobs | grep job.service");
    };
    stop_during(3 - owner, "start");
    sh(&cluster, 3 - owner, "systemctl start rgmanager");
    cluster.formed().unwrap();
    // systemd stops this part after its unit. The service has not stopped until then.
    sh(&cluster, owner, "systemctl start part && clusvcadm -d web && systemctl is-active part | grep -x inactive");
    sh(&cluster, owner, "clusvcadm -e web");
    sh(&cluster, owner, "systemctl start late");
    stop_during(owner, "stop");
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}

#[test]
fn successor_joins_before_systemd_reloads_its_units() {
    let script = |path: &str, line: &str| (path.to_owned(), format!("#!/bin/sh\n{line}\n"), 0o755);
    let slow = "case $1 in start) touch /run/up;; stop) rm -f /run/up;; *) test -e /run/up || exit 3; sleep 4;; esac";
    let files = vec![
        ("/etc/systemd/system/job.service".to_owned(), "[Service]\nExecStart=/bin/sleep infinity\n".to_owned(), 0o644),
        script("/opt/slow", slow),
        script("/etc/systemd/system-generators/look", "! rm /run/look || /usr/sbin/clustat >/run/seen 2>&1"),
    ];
    let rm = r#"<service name="web"><script name="slow" file="/opt/slow"/><systemd unit="job"/></service>"#.to_owned();
    let cluster = &Cluster::boot(ClusterOptions { rm, files, token_ms: 10_000, ..ClusterOptions::web(2) }).unwrap();
    let owner = cluster.formed().unwrap();
    let before = sh(cluster, owner, "systemctl show -p InvocationID job");
    // As after an upgrade from a release with other drop-ins.
    let drop_in = "/run/systemd/system/job.service.d/zz-rgmanager.conf";
    sh(cluster, owner, &format!("rm {drop_in} && touch /run/look && systemctl reload rgmanager"));
    shows(cluster, owner, "cat /run/seen", "Member Status");
    // systemd answers when its generators have ended.
    assert_eq!(sh(cluster, owner, &format!("test -e {drop_in} && systemctl show -p InvocationID job")), before);
    let seen = sh(cluster, owner, "cat /run/seen");
    assert!(seen.contains("service:web"), "{seen}");
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}
