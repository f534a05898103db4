//! A GFS2 file system that every node mounts.

use lab::cluster::{Cluster, ClusterOptions, FIRST_DAEMON, OLD_DAEMON, released_daemon};
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, LabOptions, bmc_address, wait_for};

use crate::{NODE1, NODE2, SOON, boot, ccs, pair, power_cuts, sh, wait_sh};

fn mounted(cluster: &Cluster, host: usize) {
    let runs = || {
        cluster.service(1, "files-data")?.running_on().iter().any(|node| node.0 == format!("node{host}")).then_some(())
    };
    wait_for("the copy of files-data", SOON, runs).unwrap();
}

#[test]
fn gfs2_is_written_by_all_nodes_and_goes_on_once_a_failed_one_is_fenced() {
    let cluster = boot(pair(""), |lab| lab.disk("shared", 900));
    let lab = &cluster.lab;

    ccs(&cluster, 1, "--addvolume shared group=files size=600M fstype=gfs2 mountpoint=/srv/files");
    mounted(&cluster, 1);
    mounted(&cluster, 2);
    lab.sh_ok(NODE1, "echo one >/srv/files/a").unwrap();
    assert_eq!(lab.sh_ok(NODE2, "cat /srv/files/a; echo two >/srv/files/b; sync -f /srv/files").unwrap(), "one\n");
    ccs(&cluster, 1, "--growvolume files/data 100M");
    // The other node notices the new size a little later.
    for node in [NODE1, NODE2] {
        let size = || lab.sh(node, "df --output=size -m /srv/files | tail -1").ok()?.stdout.trim().parse::<u64>().ok();
        wait_for("more space", SOON, || size().filter(|size| *size > 600)).unwrap();
    }

    let status = sh(&cluster, 1, "clustat");
    assert!(status.contains("dlm running, lvmlockd running\n  data-files   : working\n"), "{status}");

    lab.crash_kernel(2).unwrap();
    wait_sh(&cluster, 1, "clustat | grep 'data-files *: blocked'");
    let write = ["sh", "-c", "cat /srv/files/b; echo three >/srv/files/c; sync -f /srv/files; logger written"];
    let done = lab.exec_within(SOON, NODE1, &write).unwrap();
    assert_eq!(done.stdout, "two\n", "{done:?}");
    println!("{}", sh(&cluster, 1, "journalctl -o short-precise | grep -E 'stopped responding|was fenced|: written'"));
    assert_eq!(power_cuts(&cluster), 1, "{}", lab.journal(NODE1, "dlm").unwrap());
    mounted(&cluster, 2);
    assert_eq!(lab.sh_ok(NODE2, "cat /srv/files/c").unwrap(), "three\n");

    // Unmounted, then dlm and corosync end; nobody is fenced.
    lab.exec_within(SOON, NODE2, &["systemctl", "stop", "rgmanager", "corosync"]).unwrap();
    wait_for("dlm to end", SOON, || lab.sh(NODE2, "! pgrep dlm_controld").ok()?.ok().then_some(())).unwrap();
    cluster.wait_members(1, &[1], SOON).unwrap();
    lab.sh_ok(Endpoint::Host(1), "echo four >/srv/files/d").unwrap();
    assert_eq!(power_cuts(&cluster), 1);
}

#[test]
fn added_node_gets_a_journal_and_mounts_gfs2() {
    let cluster = boot(pair(""), |_| LabOptions::hosts(3).disk("shared", 500));
    // node3 has only the packages.
    sh(&cluster, 3, "systemctl disable --now rgmanager corosync; rm /etc/cluster/cluster.conf /etc/corosync/authkey");
    sh(&cluster, 3, "echo ricci:westos | chpasswd");
    ccs(&cluster, 1, "--addvolume shared group=files fstype=gfs2 mountpoint=/srv/files");
    mounted(&cluster, 1);
    mounted(&cluster, 2);
    sh(&cluster, 1, "echo node1 >/srv/files/list");

    let device = format!("ip={} username={BMC_USER} password={BMC_PASSWORD} lanplus=1 cipher=3", bmc_address(3));
    ccs(&cluster, 1, &format!("--addfencedev bmc-node3 agent=fence_ipmilan {device}"));
    ccs(&cluster, 1, "--addnode node3");
    ccs(&cluster, 1, "--addmethod power node3");
    ccs(&cluster, 1, "--addfenceinst bmc-node3 node3 power");
    ccs(&cluster, 1, "--sync --activate");
    ccs(&cluster, 3, "--start");
    cluster.wait_members(1, &[1, 2, 3], SOON).unwrap();
    let done = ccs(&cluster, 1, "--sharevolume files/data");
    assert!(done.contains("files/data has 4 journals"), "{done}");
    mounted(&cluster, 3);
    sh(&cluster, 3, "echo node3 >>/srv/files/list");
    assert_eq!(sh(&cluster, 2, "cat /srv/files/list"), "node1\nnode3\n");
    assert_eq!(power_cuts(&cluster), 0);
}

#[test]
fn gfs2_of_release_62508c84_works_with_members_of_both_releases() {
    let daemon = released_daemon("62508c84").unwrap();
    let options = ClusterOptions { daemons: vec![(1, OLD_DAEMON.to_owned())], ..pair(r#"<service name="app"/>"#) };
    let mut cluster = boot(options, |lab| lab.disk("shared", 500).bind(daemon, OLD_DAEMON));
    assert_eq!([1, 2].map(|host| cluster.runs_release(host)), [true, false]);
    ccs(&cluster, 2, "--addvolume shared group=files fstype=gfs2 mountpoint=/srv/files service=app");

    // As release 0.2.0 configured it: a domain and a service for each node.
    let each = |element: fn(usize) -> String| [1, 2].map(element).concat();
    let domains = each(|n| {
        format!(
            r#"<failoverdomain name="only-node{n}" restricted="1"><failoverdomainnode name="node{n}"/></failoverdomain>"#
        )
    });
    let services = each(|n| {
        format!(r#"<service name="files-data-node{n}" domain="only-node{n}"><clusterfs ref="files-data"/></service>"#)
    });
    cluster.options.rm = format!(
        r#"<failoverdomains>{domains}</failoverdomains><resources><clusterfs name="files-data" device="/dev/files/data"
        mountpoint="/srv/files" fstype="gfs2" options="noatime"/></resources>
        <service name="app"><clusterfs ref="files-data"/></service>{services}"#
    );
    // The control socket of an emulated host cannot be reached from outside.
    let file = cluster.lab.folder().join("old.conf");
    std::fs::write(&file, cluster.options.conf(10)).unwrap();
    ccs(&cluster, 2, &format!("-f {} --setconf", file.display()));
    let appends =
        |host: usize| wait_sh(&cluster, host, "findmnt /srv/files && hostname >>/srv/files/list && sync -f /srv/files");
    appends(1);
    appends(2);
    wait_sh(&cluster, 2, "clusvcadm -r app -m node1 || clustat | grep 'app .*node1 .*started'");

    // The coordinator fails, so this build decides. Afterwards node1 runs the release again.
    cluster.lab.power_off(1).unwrap();
    wait_sh(&cluster, 2, "clustat | grep 'app .*node2 .*started'");
    appends(2);
    cluster.wait_members(2, &[1, 2], SOON).unwrap();
    appends(1);

    sh(&cluster, 1, &format!("rm {FIRST_DAEMON}; systemctl daemon-reload; systemctl reload rgmanager"));
    wait_for("the new daemon", SOON, || (!cluster.runs_release(1)).then_some(())).unwrap();
    wait_sh(&cluster, 1, "clusvcadm -r app -m node1");
    assert_eq!(sh(&cluster, 1, "cat /srv/files/list"), "node1\nnode2\nnode2\nnode1\n");
}
