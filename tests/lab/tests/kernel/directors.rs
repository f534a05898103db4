//! Imports a pair of Heartbeat load balancers by the steps of the manual, then tests them as the article does from
//! which their files come.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use lab::cluster::Fencing;
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, Lab, LabOptions, bmc_address, wait_for};

use crate::SOON;

const SERVICE: &str = "http://192.168.1.200/";
const PASSWORD: &str = "myAuthkey";
/// The web servers have one host, which is in no cluster.
const SERVERS: Endpoint = Endpoint::Host(3);
const ADDRESSES: [&str; 2] = ["192.168.2.12", "192.168.2.6"];

/// The networks of the article. Its load balancers also have addresses of their own.
const NETWORKS: &str = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'n=$(hostname | tr -d a-z); \
    [ $n = 3 ] || ip address add 192.168.1.11$n/24 dev eth0; ip address add 192.168.2.11$n/24 dev eth1; \
    sysctl -w net.ipv4.ip_forward=1'\n[Install]\nWantedBy=multi-user.target\n";

fn old_files() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/model/tests/fixtures/heartbeat/directors")
}

/// Runs `ccs` on the administrator's machine, which is not emulated.
fn ccs(lab: &Lab, words: &str) -> String {
    let program = lab::cluster::built_programs().unwrap().join("ccs");
    let script = format!("cd {0} && HOME={0} {1} {words}", lab.folder().display(), program.display());
    let done = lab.exec_within(SOON, Endpoint::Client, &["sh", "-c", &script]).unwrap();
    assert!(done.ok(), "ccs {words}: {}{}", done.stdout, done.stderr);
    done.stdout
}

fn import(lab: &Lab, fencing: Fencing) {
    let folder = lab.folder().join("ha.d");
    fs::create_dir(&folder).unwrap();
    for file in ["ha.cf", "haresources", "authkeys", "ldirectord.cf"] {
        fs::copy(old_files().join(file), folder.join(file)).unwrap();
    }
    let answer = if fencing == Fencing::Absent { "without-fencing=yes" } else { "" };
    let report = ccs(lab, &format!("--import-heartbeat ha.d -f new.conf {answer}"));
    for rule in ["ldirectord-comment", "ldirectord-misplaced"] {
        assert!(report.contains(&format!("[{rule}]")), "{rule} is missing: {report}");
    }
    // Without KVM, agents take longer than they declare.
    let conf = fs::read_to_string(lab.folder().join("new.conf")).unwrap();
    let patient =
        ["<lvs ", "<ip "].iter().fold(conf, |conf, tag| conf.replace(tag, &format!("{tag}__enforce_timeouts=\"0\" ")));
    fs::write(lab.folder().join("new.conf"), patient).unwrap();
    for host in (1..=2).filter(|_| fencing == Fencing::Device) {
        let device = format!(
            "bmc{host} agent=fence_ipmilan ip={} username={BMC_USER} password={BMC_PASSWORD} lanplus=1 cipher=3 power_wait=0",
            bmc_address(host)
        );
        ccs(lab, &format!("-f new.conf --addfencedev {device}"));
        ccs(lab, &format!("-f new.conf --addmethod power node{host}"));
        ccs(lab, &format!("-f new.conf --addfenceinst bmc{host} node{host} power"));
    }
    ccs(lab, &format!("-f new.conf -p {PASSWORD} --sync"));
    for host in 1..=2 {
        let words = ["systemctl", "enable", "--now", "corosync", "rgmanager"];
        let done = lab.exec_within(SOON, Endpoint::Host(host), &words).unwrap();
        assert!(done.ok(), "{}{}", done.stdout, done.stderr);
    }
}

fn start_server(lab: &Lab, address: &str) {
    let script = format!(
        "mkdir -p /srv/{address} && cd /srv/{address} && echo {address} >index.html && echo ok >test.html && \
         systemd-run --quiet --unit=web-{address} python3 -m http.server --directory /srv/{address} --bind {address} 80"
    );
    lab.sh_ok(SERVERS, &script).unwrap();
}

fn stop_server(lab: &Lab, address: &str) {
    lab.sh_ok(SERVERS, &format!("systemctl stop web-{address}")).unwrap();
}

/// What clients get from several requests, without repetitions.
fn pages(lab: &Lab) -> Vec<String> {
    let script = format!("for _ in 1 2 3 4; do curl -s --max-time 5 {SERVICE} || echo no answer; done | sort -u");
    lab.sh(Endpoint::Client, &script).unwrap().stdout.lines().map(str::to_owned).collect()
}

fn told(lab: &Lab) -> String {
    let state = "clustat; ipvsadm -L -n; ip -br address; tail -20 /var/log/ldirectord.log; tail -40 /var/log/ha-log";
    [1, 2].map(|host| lab.sh(Endpoint::Host(host), state).map_or(String::new(), |done| done.stdout)).join("\n")
}

fn wait_pages(lab: &Lab, what: &str, wanted: &[&str]) {
    let (begun, mut last) = (Instant::now(), Vec::new());
    let done = wait_for(what, SOON, || {
        last = pages(lab);
        (last == wanted).then_some(())
    });
    done.unwrap_or_else(|error| panic!("{error:#}: {last:?}\n{}", told(lab)));
    println!("{what}: {:?}", begun.elapsed());
}

/// Waits until this node has the service address.
fn wait_owner(lab: &Lab, host: usize) {
    let has = || lab.sh(Endpoint::Host(host), "ip address | grep -q 192.168.1.200/").ok()?.ok().then_some(());
    wait_for("the address to move", SOON, has).unwrap_or_else(|error| panic!("{error:#}\n{}", told(lab)));
}

fn wait_problem(lab: &Lab, is_wanted: bool) {
    let text = "The load balancer on node2 has no real server (back end) available for 192.168.1.200:80";
    let agrees =
        || (lab.sh(Endpoint::Host(1), "clustat --problems").ok()?.stdout.contains(text) == is_wanted).then_some(());
    wait_for("the problem to begin or end", SOON, agrees).unwrap_or_else(|error| panic!("{error:#}\n{}", told(lab)));
}

/// Imports the pair, and runs the tests of the article. They leave the service on node2.
fn import_and_test(fencing: Fencing) -> Lab {
    let options = LabOptions::hosts(3)
        .with_kernels()
        .unwrap()
        .file("/etc/systemd/system/networks.service", NETWORKS, 0o644)
        .enable("networks.service")
        .file("/var/www/html/index.html", "Sorry\n", 0o644)
        .enable("apache2.service");
    let lab = Lab::create(options).unwrap();
    lab.sh_ok(Endpoint::Client, "ip address add 192.168.1.1/24 dev eth0").unwrap();
    for host in 1..=2 {
        let ready =
            || lab.sh(Endpoint::Host(host), &format!("echo ricci:{PASSWORD} | chpasswd")).ok()?.ok().then_some(());
        wait_for("the host", SOON, ready).unwrap();
    }
    let prepare = "systemctl stop apache2; ip address add 192.168.2.12/24 dev eth1; ip address add 192.168.2.6/24 dev eth1; \
                   ip route add 192.168.1.0/24 via 192.168.2.200";
    wait_for("the web servers' host", SOON, || lab.sh(SERVERS, prepare).ok()?.ok().then_some(())).unwrap();
    ADDRESSES.iter().for_each(|address| start_server(&lab, address));
    import(&lab, fencing);
    wait_pages(&lab, "both servers", &ADDRESSES);
    wait_owner(&lab, 1);

    let joined =
        || lab.sh(Endpoint::Host(1), "clustat -m node2 | grep -q 'Online.*rgmanager'").ok()?.ok().then_some(());
    wait_for("the second node", SOON, joined).unwrap();
    let standby = lab.exec_within(SOON, Endpoint::Host(1), &["hb_standby"]).unwrap();
    assert!(standby.stdout.contains("Going standby [all]."), "{}{}", standby.stdout, standby.stderr);
    wait_owner(&lab, 2);
    wait_pages(&lab, "both servers through the other node", &ADDRESSES);

    stop_server(&lab, ADDRESSES[0]);
    wait_pages(&lab, "the second server alone", &ADDRESSES[1..]);
    let weight = lab.sh_ok(Endpoint::Host(2), "ipvsadm -L -n | awk '/192.168.2.12:80/ { print $4 }'").unwrap();
    assert_eq!(weight, "0\n", "quiescent = yes keeps a server that does not respond");
    stop_server(&lab, ADDRESSES[1]);
    wait_pages(&lab, "the fallback page", &["Sorry"]);
    wait_problem(&lab, true);
    ADDRESSES.iter().for_each(|address| start_server(&lab, address));
    wait_pages(&lab, "both servers again", &ADDRESSES);
    wait_problem(&lab, false);
    lab
}

#[test]
fn load_balancers_of_heartbeat_come_over_with_their_mistakes() {
    let lab = import_and_test(Fencing::Device);
    lab.power_off(2).unwrap();
    wait_owner(&lab, 1);
    wait_pages(&lab, "both servers after a power failure", &ADDRESSES);
}

#[test]
fn load_balancers_without_fencing_survive_a_pulled_plug() {
    let lab = import_and_test(Fencing::Absent);
    let _evidence = lab.evidence_on_panic();
    lab.wait_survives("Yes", SOON).unwrap();
    lab.pull_plug(2).unwrap();
    wait_owner(&lab, 1);
    // The replies pass through the gateway address of the web servers, so that address has moved, too.
    wait_pages(&lab, "both servers after a pulled plug", &ADDRESSES);
}
