//! Faults of a running node that its services do not show: each raises an alarm on every member.

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{Endpoint, wait_for};
use model::status::{Alarm, AlarmKind};

use crate::admission::{START_PACEMAKER, repair};
use crate::support::SOON;

/// Waits until the other of two nodes shows an alarm of `host` whose cause contains `words`, or shows none.
fn wait_alarm(cluster: &Cluster, host: usize, words: &str, is_raised: bool) -> Option<Alarm> {
    let seen = wait_for(words, SOON, || {
        let alarms = cluster.status(3 - host)?.nodes.get(host - 1)?.alarms.clone();
        let found = alarms.into_iter().find(|alarm| alarm.cause.text().contains(words));
        (found.is_some() == is_raised).then_some(found)
    });
    assert!(seen.is_ok(), "\"{words}\" raised: {}\n{}", !is_raised, cluster.log(host));
    seen.unwrap()
}

#[test]
fn hidden_faults_raise_alarms_and_a_failing_node_gives_its_service_away() {
    let mut options = ClusterOptions::web(2);
    options.rm = options.rm.replace("</service>", "<systemd name=\"job\" unit=\"job.service\"/></service>");
    let file = |path: &str, text: &str| (format!("/etc/systemd/system/{path}"), format!("[Service]\n{text}\n"), 0o644);
    // The lab may not lower the score, so a higher one shows who inherits it.
    options.files = vec![
        file("job.service", "ExecStart=/bin/sleep infinity"),
        file("rgmanager.service.d/oom.conf", "OOMScoreAdjust=7"),
    ];
    let cluster = Cluster::boot(options).unwrap();
    let owner = cluster.formed().unwrap();
    let other = 3 - owner;
    let sh = |host, script: &str| cluster.lab.sh_ok(Endpoint::Host(host), script).unwrap();
    let raised = |host, words: &str| wait_alarm(&cluster, host, words, true).unwrap();
    let cleared = |host, words: &str| wait_alarm(&cluster, host, words, false);

    let scores = "for name in rgmanager apache2; do cat /proc/$(pidof -s $name)/oom_score_adj; done
                  systemctl cat corosync rgmanager | grep -c '^OOMScoreAdjust=-1000'";
    assert_eq!(sh(owner, scores).trim(), "7\n0\n2");

    // It takes the longest to be reported.
    sh(owner, "corosync-cmapctl -s quorum.device.model str net");

    let links = || sh(other, &format!("ip -o address show to {SERVICE_ADDRESS} | cut -d' ' -f2 | xargs"));
    sh(owner, "clusvcadm -Z web");
    sh(other, &format!("ip address add {SERVICE_ADDRESS}/32 dev lo; ip address add {SERVICE_ADDRESS}/24 dev eth0"));
    assert_eq!(raised(other, "has the address").kind, AlarmKind::DuplicateAddress);
    assert_eq!(links().trim(), "lo eth0", "nothing is removed while the service is frozen");
    sh(owner, "clusvcadm -U web");
    raised(other, "was removed from");
    cleared(other, "has the address");
    assert_eq!(links().trim(), "lo");
    sh(other, &format!("ip address del {SERVICE_ADDRESS}/32 dev lo; ip address add {SERVICE_ADDRESS}/24 dev eth0"));
    wait_for("the second removal", SOON, || links().trim().is_empty().then_some(())).unwrap();

    sh(other, "systemctl start job");
    repair(&cluster, other, &raised(other, "job.service is running"));
    cleared(other, "job.service is running");

    sh(owner, START_PACEMAKER);
    let manager = raised(owner, "Pacemaker is running");
    assert_eq!(raised(owner, "quorum settings that differ").kind, AlarmKind::CorosyncDiffers);
    // The successor of a member is not refused.
    let daemon = sh(owner, "pgrep -o -x rgmanager; systemctl reload rgmanager");
    let is_replaced = || {
        cluster.lab.sh(Endpoint::Host(owner), "pgrep -o -x rgmanager").is_ok_and(|it| it.ok() && it.stdout != daemon)
    };
    wait_for("the next daemon", SOON, || is_replaced().then_some(())).unwrap();
    assert_eq!(cluster.formed().unwrap(), owner);
    assert!(raised(owner, "Pacemaker is running").since > manager.since);
    repair(&cluster, owner, &manager);
    sh(owner, "corosync-cmapctl -d quorum.device.model");
    cleared(owner, "Pacemaker is running");

    sh(other, "mount -t tmpfs -o size=4k full /var/lib/cluster; head -c 4096 /dev/zero > /var/lib/cluster/big");
    sh(owner, "mount --bind /var/lib /var/lib; mount -o remount,bind,ro /var/lib");
    assert_eq!(raised(other, "/var/lib/cluster (No space left on device)").kind, AlarmKind::FilesUnwritable);
    assert_eq!(raised(owner, "/var/lib/corosync (Read-only file system)").kind, AlarmKind::CorosyncStateUnwritable);
    cluster.wait_owner(other, "web", other, SOON).unwrap();
    sh(owner, "mount -o remount,bind,rw /var/lib");
    cleared(owner, "cannot write");
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}
