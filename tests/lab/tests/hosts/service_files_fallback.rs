//! A typo in the files that follow a service, in a server that has no test of its own. A client judges what is served.

#![expect(clippy::print_stdout, reason = "the tests print advice")]

use std::net::SocketAddrV4;
use std::time::{Duration, Instant, SystemTime};

use lab::Endpoint;
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};

use crate::advice::{SOON, sh, shows};
use crate::early_exits::SERVER;

const SETTINGS: &str = "/etc/shop/main.json";
const PROBLEMS: &str = "clustat --problems --try";
const WENT_BACK: &str = "with the changes to /etc/shop/main.json, so the cluster went back to version";
const TEST: &str = "/usr/bin/python3 -m json.tool /etc/shop/main.json";

/// `more`: further lines of the unit.
fn boot(more: &str) -> Cluster {
    let unit = format!("[Service]\nExecStart=/usr/bin/python3 /opt/shop/server.py\n{more}\n");
    let files = [
        ("/opt/shop/server.py", SERVER),
        (SETTINGS, r#"{"text": "hello"}"#),
        ("/etc/systemd/system/shop.service", &unit),
    ];
    let cluster = Cluster::boot(ClusterOptions {
        rm: format!(
            "<service name='shop' recovery='relocate'><ip address='{SERVICE_ADDRESS}/24'/>\
             <systemd name='shop' unit='shop.service'/></service>"
        ),
        files: files.map(|(path, text)| (path.to_owned(), text.to_owned(), 0o644)).into(),
        token_ms: 10_000,
        ..ClusterOptions::web(2)
    })
    .unwrap();
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    cluster.wait_owner(1, "shop", 1, SOON).unwrap();
    serves(&cluster, "hello");
    sh(&cluster, 1, "ccs --syncfiles shop paths=/etc/shop");
    cluster
}

fn serves(cluster: &Cluster, text: &str) {
    let client = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 8080), "/").unwrap();
    let page = client.wait_page(SystemTime::now(), SOON, |page| page == text);
    page.unwrap_or_else(|error| panic!("{text}: {error}\n{}", cluster.log(2)));
}

fn edit(text: &str) -> String {
    format!(r#"echo '{{"text": "{text}"}}' >{SETTINGS}"#)
}

fn typo(text: &str) -> String {
    format!(r#"echo '{{"text": "{text}",}}' >{SETTINGS}"#)
}

/// Waits until a standby has completed the copy of this text.
fn arrives(cluster: &Cluster, host: usize, text: &str) {
    shows(
        cluster,
        host,
        &format!("{PROBLEMS}; test ! -e /var/lib/cluster/files/*/change.json && cat {SETTINGS}"),
        text,
    );
}

/// Waits until a node has noted that a server has run with a version.
fn has_served(cluster: &Cluster, host: usize, number: u32, usage: &str) {
    let line = format!(r#"grep -o '"id":"{number}-[0-9a-f]*","usage":"[a-z]*"' /var/lib/cluster/files/*/state.json"#);
    shows(cluster, host, &line, usage);
}

/// Without an event, the problem would take the 45 s for which a difference is tolerated.
fn shows_at_once(cluster: &Cluster, text: &str) {
    let begun = Instant::now();
    shows(cluster, 2, "clustat --problems", text);
    println!("shown after {:?}", begun.elapsed());
    assert!(begun.elapsed() < Duration::from_secs(15), "{text}");
}

#[test]
fn failed_reload_holds_an_edit_back() {
    let cluster = &boot(&format!("ExecReload={TEST}"));
    sh(cluster, 1, &format!("{}; ! systemctl reload shop", typo("refused")));
    shows_at_once(cluster, "the last reload of shop.service has failed");
    sh(cluster, 2, &format!("grep hello {SETTINGS}"));
    sh(cluster, 1, &format!("{}; systemctl reload shop", edit("corrected")));
    arrives(cluster, 2, "corrected");

    // This reload comes too late to hold the edit back.
    sh(cluster, 1, &typo("late"));
    arrives(cluster, 2, "late");
    has_served(cluster, 2, 2, "running");
    sh(cluster, 1, "! systemctl reload shop");
    shows_at_once(cluster, "shop may not start with the changes to /etc/shop/main.json");
    cluster.lab.power_off(1).unwrap();
    cluster.wait_owner(2, "shop", 2, SOON).unwrap();
    serves(cluster, "corrected");
}

#[test]
fn server_that_exits_with_a_typo_gets_the_last_version_that_has_served() {
    let cluster = &boot("");
    // node2 misses the version that has served.
    sh(cluster, 2, "systemctl stop ricci");
    sh(cluster, 1, &format!("{}; systemctl restart shop", edit("second")));
    has_served(cluster, 1, 2, "started");
    sh(cluster, 1, &typo("third"));
    shows(cluster, 1, "journalctl -u ricci", "recorded version 3-");
    sh(cluster, 2, "systemctl start ricci");
    arrives(cluster, 2, "third");
    has_served(cluster, 2, 2, "started");

    cluster.lab.pull_plug(1).unwrap();
    shows(cluster, 2, "echo absolutely | fence_ack_manual node1; clustat --problems", WENT_BACK);
    serves(cluster, "second");
    println!("{}", sh(cluster, 2, "clustat --problems; ccs --lsfiles shop"));
    sh(cluster, 2, &format!("grep third $(clustat --problems | grep -o '/var/lib/cluster/files/[^ ]*'){SETTINGS}"));

    // The failover works again, and the problem outlives a move and a restart of ricci.
    cluster.lab.restore(1).unwrap();
    cluster.lab.power_on(1).unwrap();
    cluster.wait_members(2, &[1, 2], SOON).unwrap();
    arrives(cluster, 1, "second");
    sh(cluster, 2, "clusvcadm -r shop -m node1; systemctl restart ricci");
    serves(cluster, "second");
    shows(cluster, 1, PROBLEMS, WENT_BACK);

    sh(cluster, 2, "$(clustat --problems | grep -o 'ccs -h [a-z0-9 =-]* version=[0-9a-f-]*')");
    sh(cluster, 1, &format!("grep third {SETTINGS} && {} && systemctl restart shop", edit("third")));
    serves(cluster, "third");
    shows(cluster, 1, &format!("{PROBLEMS} | grep -q 'went back' || echo gone"), "gone");
}

#[test]
fn edit_returns_if_the_earlier_version_fails_too() {
    let cluster = &boot(&format!("ExecStartPre={TEST}\nExecStartPre=/usr/bin/test ! -e /opt/shop/broken"));
    sh(cluster, 1, &edit("harmless"));
    arrives(cluster, 2, "harmless");
    sh(cluster, 1, "clusvcadm --standby node2; touch /opt/shop/broken; ! clusvcadm -R shop");
    shows(cluster, 1, "journalctl -u ricci", "the changes are back in place");
    sh(cluster, 1, &format!("grep harmless {SETTINGS} && ! clusvcadm -e shop && rm /opt/shop/broken"));
    sh(cluster, 1, "clusvcadm -e shop || clustat -s shop | grep -w started");
    serves(cluster, "harmless");
    assert_eq!(sh(cluster, 1, "journalctl -u ricci | grep -c 'going back to version'"), "1\n");

    // A typo that is in no version yet, on the only node that is left.
    has_served(cluster, 1, 2, "started");
    sh(cluster, 1, &format!("{}; ! systemctl restart shop", typo("fresh")));
    shows(cluster, 1, "clustat --problems", WENT_BACK);
    serves(cluster, "harmless");
    sh(cluster, 1, "grep -r fresh /var/lib/cluster/files/*/set-aside && ccs --syncfiles shop from=node1");
    shows(cluster, 1, &format!("{PROBLEMS} | grep -q 'went back' || echo gone"), "gone");
}

#[test]
fn advice_after_a_fallback_does_not_undo_a_correction() {
    let cluster = &boot(&format!("ExecStartPre={TEST}"));
    sh(cluster, 1, "clusvcadm --standby node2");
    sh(cluster, 1, &format!("echo harmless >/etc/shop/notes; {}; ! systemctl restart shop", typo("new")));
    shows(cluster, 1, "clustat --problems", "with the changes to /etc/shop/main.json, /etc/shop/notes, so");
    serves(cluster, "hello");
    sh(cluster, 1, &edit("new"));
    shows(cluster, 1, PROBLEMS, "Your changes to /etc/shop/notes have not been applied again");
    let problems = sh(cluster, 1, "clustat --problems; true");
    assert!(!problems.contains("version=") && !problems.contains("did not start"), "{problems}");
}

#[test]
fn choice_of_a_version_waits_for_a_start_attempt() {
    let cluster = &boot("ExecStartPre=/bin/sh -c 'test ! -e /run/slow || { rm /run/slow; sleep 15; }'");
    sh(cluster, 1, &edit("second"));
    arrives(cluster, 2, "second");
    sh(cluster, 1, "touch /run/slow; clusvcadm --no-wait -R shop");
    shows(cluster, 1, "test -e /run/slow || echo starting", "starting");
    sh(cluster, 1, "ccs --syncfiles shop from=node1 version=1");
    for host in [1, 2] {
        sh(cluster, host, &format!("grep hello {SETTINGS}"));
    }
}

#[test]
fn archive_with_a_refused_edit_brings_the_service_back() {
    let cluster = &boot(&format!("ExecReload={TEST}"));
    for host in [1, 2] {
        sh(cluster, host, "echo ricci:westos | chpasswd");
    }
    sh(cluster, 1, "ccs --syncfiles shop paths=/etc/shop,/etc/systemd/system/shop.service from=node1");
    sh(cluster, 1, &format!("{}; systemctl restart shop", edit("second")));
    has_served(cluster, 1, 3, "started");
    sh(cluster, 1, &format!("{}; ! systemctl reload shop", typo("refused")));
    let said = sh(cluster, 1, "ccs --backupcluster /root/archive 2>&1");
    println!("{said}");
    assert!(said.contains("the last reload of shop.service has failed") && said.contains("version 3-"), "{said}");

    let rebuild = |damage: &str| {
        let name = sh(cluster, 1, "corosync-cmapctl -g totem.cluster_name | sed 's/.* //'");
        sh(cluster, 1, &format!("HOME=/root ccs -p westos -h node1 --destroycluster {}", name.trim()));
        for host in [1, 2] {
            sh(cluster, host, "rm -rf /etc/shop /var/lib/cluster/files /etc/systemd/system/shop.service*");
            sh(cluster, host, &format!("systemctl daemon-reload; {damage}"));
        }
        let line = "HOME=/root ccs -p westos --rebuildcluster /root/archive 2>&1";
        let done = cluster.lab.exec_within(4 * SOON, Endpoint::Host(1), &["sh", "-c", line]).unwrap();
        println!("{}", done.stdout);
        (done.code, done.stdout)
    };
    let (code, said) = rebuild("true");
    assert!(code == 0 && said.contains(WENT_BACK) && !said.contains("not installed"), "{said}");
    serves(cluster, "second");
    let kept = [1, 2].map(|host| sh(cluster, host, "cat /var/lib/cluster/files/*/set-aside/*/etc/shop/*; true"));
    assert!(kept.concat().contains("refused"));

    // No archive has this file.
    let (code, said) = rebuild("rm /opt/shop/server.py");
    assert!(code == 1 && said.contains("- shop: failing") && said.contains("clustat --why shop"), "{said}");
}
