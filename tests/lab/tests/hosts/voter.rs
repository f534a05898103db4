//! Two nodes and a voter, set up with `ccs` as a user does.

use std::net::{IpAddr, SocketAddrV4};
use std::time::{Duration, SystemTime};

use lab::cluster::{SERVICE_ADDRESS, start_witness, wait_vote};
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, Lab, LabOptions, bmc_address, host_name, wait_for};

const SOON: Duration = Duration::from_secs(180);
const VOTER: usize = 3;

fn run(lab: &Lab, host: usize, script: &str) -> String {
    let done = lab.exec_within(SOON, Endpoint::Host(host), &["sh", "-c", script]).unwrap();
    assert!(done.ok(), "{script}: {}{}", done.stdout, done.stderr);
    done.stdout
}

fn wait_output(lab: &Lab, host: usize, script: &str, text: &str) {
    let output = || lab.sh_ok(Endpoint::Host(host), &format!("{script} 2>&1; true")).unwrap_or_default();
    wait_for(text, SOON, || output().contains(text).then_some(())).unwrap_or_else(|it| panic!("{it}: {}", output()));
}

/// nginx runs on node1. `options` are those of `ccs --setup`.
fn cluster(options: &str) -> Lab {
    let lab = Lab::create(LabOptions::hosts(3).with_console()).unwrap();
    for host in 1..=3 {
        run(&lab, host, &format!("echo ricci:westos | chpasswd; echo {} >/var/www/html/index.html", host_name(host)));
    }
    let bmcs = format!("ip={},{} username={BMC_USER} password={BMC_PASSWORD}", bmc_address(1), bmc_address(2));
    let fencing = format!("agent=fence_ipmilan {bmcs} lanplus=1 cipher=3");
    run(&lab, 1, &format!("ccs -p westos --setup prod nodes=node1,node2 {fencing} {options}"));
    run(&lab, 1, &format!("ccs --addfromtemplate web template=nginx address={SERVICE_ADDRESS}/24"));
    lab
}

fn address() -> SocketAddrV4 {
    SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80)
}

fn wait_served_by(lab: &Lab, host: usize) {
    lab.poll_http(address(), "/").unwrap().wait_page(SystemTime::now(), SOON, |page| page == host_name(host)).unwrap();
}

#[test]
fn service_survives_a_pulled_plug_and_a_voter_that_keeps_dropping_out() {
    let lab = cluster("watchdog=1 voter=node3");
    let watch = lab.watch_address(IpAddr::V4(*address().ip()));
    wait_served_by(&lab, 1);
    assert_eq!(run(&lab, VOTER, &format!("grep -rl {BMC_PASSWORD} /etc/cluster /var/lib/cluster; true")), "");
    assert!(!run(&lab, 1, "clustat --diagnose; true").contains("node3"));

    lab.pull_plug(1).unwrap();
    wait_served_by(&lab, 2);
    // The fence agent is still trying, and may reach the BMC when that has power again.
    wait_for("node1 to boot", SOON, || lab.restore(1).ok()).unwrap();
    wait_output(&lab, 2, "clustat | grep -c 'Online.*rgmanager'", "2");

    let (boots, spans) = ([1, 2].map(|host| lab.boot_id(host).unwrap()), watch.history().len());
    for _ in 0..3 {
        wait_output(&lab, 2, "clustat --problems", "No problems");
        lab.hang(VOTER).unwrap();
        wait_output(&lab, 2, "clustat --problems", "The voter node3 is offline");
        lab.restore(VOTER).unwrap();
    }
    wait_output(&lab, VOTER, "clustat", "keeps dropping out");
    run(&lab, 1, "ccs --incversion");
    // A starting ricci asks the others at once whether its machine was deleted from the cluster.
    run(&lab, VOTER, "systemctl restart ricci; sleep 5; test -e /etc/corosync/authkey; systemctl restart rgmanager");
    wait_output(&lab, 2, "clustat --problems", "No problems");
    wait_output(&lab, 1, "ccs --checkconf", "All nodes in sync");
    assert_eq!([1, 2].map(|host| lab.boot_id(host).unwrap()), boots);
    assert_eq!((watch.history().len(), watch.overlaps().len()), (spans, 0), "{:?}", watch.history());
}

#[test]
fn voter_replaces_the_witness_of_a_running_cluster_and_is_removed_again() {
    let lab = cluster("");
    start_witness(&lab).unwrap();
    let device = r#"s|<cman[^>]*/>|<qdevice host="luci" tls="off"/>|"#;
    run(&lab, 1, &format!("sed '{device}' /etc/cluster/cluster.conf >/root/next.conf"));
    run(&lab, 1, "ccs -f /root/next.conf --incversion && ccs -h node1 -f /root/next.conf --setconf");
    (1..=2).for_each(|host| wait_vote(&lab, host).unwrap());
    let watch = lab.watch_address(IpAddr::V4(*address().ip()));

    run(&lab, 1, "ccs -p westos --setvoter node3");
    for host in 1..=3 {
        let votes = run(&lab, host, "corosync-quorumtool -s | tr -s ' '; systemctl is-active corosync-qdevice; true");
        assert!(votes.contains("Expected votes: 3\n") && votes.contains("Total votes: 3\n"), "{votes}");
        assert!(!votes.ends_with("\nactive\n"), "{votes}");
    }

    run(&lab, 1, "ccs --rmnode node3");
    run(&lab, VOTER, "test ! -e /etc/corosync/authkey");
    wait_output(&lab, 1, "corosync-quorumtool -s", "2Node");
    wait_served_by(&lab, 1);
    assert_eq!(watch.history().len(), 1, "{:?}", watch.history());
}
