//! A Pacemaker cluster that serves pages from a shared disk is taken over and handed back.

use lab::cluster::SERVICE_ADDRESS;
use lab::{Endpoint, Lab, LabOptions, wait_for};

use crate::{SOON, TOKEN_MS};

const DISK: &str = "/dev/disk/by-id/virtio-data";

fn run(lab: &Lab, host: usize, script: &str) -> String {
    let done = lab.exec_within(SOON * 2, Endpoint::Host(host), &["sh", "-ec", script]).unwrap();
    assert!(done.ok(), "{script}\n{}{}", done.stdout, done.stderr);
    done.stdout
}

fn primitive(id: &str, agent: &str, parameters: &str) -> String {
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap();
        format!("<nvpair id='{id}-{name}' name='{name}' value='{value}'/>")
    };
    let operation =
        |name: &str, interval| format!("<op id='{id}-{name}' name='{name}' interval='{interval}' timeout='180'/>");
    format!(
        "<primitive id='{id}' {agent}><instance_attributes id='{id}-values'>{}</instance_attributes>\
         <operations>{}</operations></primitive>",
        String::from_iter(parameters.split_whitespace().map(pair)),
        [operation("start", 0), operation("stop", 0), operation("monitor", 600)].concat()
    )
}

/// pcs takes minutes on emulated hosts, so the files are written directly.
fn set_up(lab: &Lab) {
    let nodes =
        [1, 2].map(|id| format!("node {{\n name: node{id}\n ring0_addr: node{id}\n nodeid: {id}\n}}\n")).concat();
    let corosync = format!(
        "totem {{\n version: 2\n cluster_name: shop\n token: {TOKEN_MS}\n crypto_cipher: aes256\n crypto_hash: sha256\n}}\n\
         nodelist {{\n{nodes}}}\nquorum {{\n provider: corosync_votequorum\n two_node: 1\n}}\n"
    );
    let ocf = |agent: &str| format!("class='ocf' provider='heartbeat' type='{agent}'");
    let bmc = |host: usize| {
        let parameters = format!("{} pcmk_host_list=node{host}", lab::pacemaker::device(host));
        primitive(&format!("bmc{host}"), "class='stonith' type='fence_ipmilan'", &parameters)
    };
    let group = [
        primitive("disk", &ocf("Filesystem"), &format!("device={DISK} directory=/var/www/html fstype=ext4")),
        primitive("address", &ocf("IPaddr2"), &format!("ip={SERVICE_ADDRESS} cidr_netmask=24")),
        primitive("site", "class='systemd' type='nginx'", ""),
    ];
    let cib = format!(
        "<configuration><crm_config><cluster_property_set id='cib-bootstrap-options'>\
         <nvpair id='load' name='load-threshold' value='0%'/></cluster_property_set></crm_config>\
         <nodes><node id='1' uname='node1'/><node id='2' uname='node2'/></nodes>\
         <resources>{}{}<group id='web'><meta_attributes id='meta'>\
         <nvpair id='sticky' name='resource-stickiness' value='100'/></meta_attributes>{}</group></resources>\
         <constraints><rsc_location id='home' rsc='web' node='node2' score='50'/></constraints></configuration>",
        bmc(1),
        bmc(2),
        group.concat()
    );
    run(lab, 1, &format!("mkdir /run/pages; echo first >/run/pages/index.html; mkfs.ext4 -q -d /run/pages {DISK}"));
    for host in [1, 2] {
        // Debian starts a cluster of one node.
        run(lab, host, "systemctl stop pacemaker corosync; rm -f /var/lib/pacemaker/cib/*");
        lab.put(host, "/etc/corosync/corosync.conf", &corosync, 0o644).unwrap();
        lab.put(host, "/etc/corosync/authkey", "k".repeat(256), 0o400).unwrap();
        run(lab, host, "echo ricci:westos | chpasswd; systemctl enable corosync; systemctl enable --now pacemaker");
    }
    let report = "crm_mon -1; corosync-quorumtool; journalctl -n 60 -u pacemaker -u corosync; exit 1";
    run(
        lab,
        1,
        &format!(
            "timeout 120 sh -c 'until crm_mon -1 | grep \"Online.*node1 node2\"; do sleep 5; done' || {{ set +e; {report}; }}"
        ),
    );
    lab.put(1, "/root/cib.xml", cib, 0o600).unwrap();
    run(lab, 1, "cibadmin --replace --scope configuration --xml-file /root/cib.xml; crm_resource --wait");
}

/// Runs a command, during which no request may fail, nothing may restart, and only `owner` may have the disk.
fn unnoticed(lab: &Lab, (owner, page): (usize, &str), command: &str) {
    // The usual client sends more requests than a busy emulated host can serve.
    let request = || {
        let words = ["curl", "-sS", "-m", "30", "--rate", "2/s", &format!("http://{SERVICE_ADDRESS}/?[1-4]")];
        let done = lab.exec_within(SOON, Endpoint::Client, &words).unwrap();
        done.stdout.clone() + &done.stderr
    };
    let pages = format!("{page}\n").repeat(4);
    wait_for("the page", SOON * 2, || (request() == pages).then_some(())).unwrap();
    let facts =
        || [1, 2].map(|host| run(lab, host, "grep /var/www/html /proc/1/mountinfo || true; pidof nginx || true"));
    let before = facts();
    let answers: Vec<String> = std::thread::scope(|scope| {
        let work = scope.spawn(|| println!("{}", run(lab, 1, command)));
        std::iter::from_fn(|| (!work.is_finished()).then(request)).collect()
    });
    println!("{} requests", answers.len() * 4);
    assert_eq!(Vec::from_iter(answers.iter().filter(|answer| **answer != pages)), [""; 0]);
    assert_eq!(facts(), before);
    assert_eq!(before.map(|facts| facts.contains("ext4")), [owner == 1, owner == 2]);
}

#[test]
fn pacemaker_cluster_with_a_file_system_is_taken_over_and_handed_back() {
    let options = LabOptions::hosts(2).disk("data", 64).with_pacemaker().unwrap().with_kernels().unwrap();
    let lab = Lab::create(options).unwrap();
    set_up(&lab);
    unnoticed(&lab, (2, "first"), "ccs -h node1 -p westos --take-over pacemaker");
    run(&lab, 2, "echo second >/var/www/html/index.html; sync");
    lab.power_off(2).unwrap();
    let is_back = "clustat -m node2 | grep -q 'Online.*rgmanager' && clustat -s web | grep -q 'node1 *started'";
    wait_for("node2 to return", SOON * 2, || lab.sh_ok(Endpoint::Host(1), is_back).ok()).unwrap();
    unnoticed(&lab, (1, "second"), "ccs -h node1 --hand-back");
}
