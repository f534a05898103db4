//! Keys that outlive their machines: of a lost manager, of corosync, and of a template for guests.

use lab::cluster::{Cluster, ClusterOptions};

use crate::advice::{SOON, commands_of, follow, no_problem, sh, shows};

/// A manager that consists of curl.
const LAPTOP: &str = "curl -sk --noproxy '*' --cert /root/laptop.pem";

fn boot(hosts: usize) -> anyhow::Result<Cluster> {
    let cluster = Cluster::boot(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(hosts) })?;
    cluster.formed()?;
    (1..=hosts).for_each(|host| drop(sh(&cluster, host, "echo ricci:westos | chpasswd")));
    sh(&cluster, 1, "ccs -h node1 -p westos --checkconf");
    Ok(cluster)
}

#[test]
fn revoked_manager_loses_its_connections_and_a_node_that_was_off() -> anyhow::Result<()> {
    let cluster = &boot(3)?;
    sh(cluster, 1, "openssl req -x509 -newkey ed25519 -nodes -subj /CN=laptop -keyout - >/root/laptop.pem");
    let body = r#"{"with": "password", "password": "westos", "label": "laptop"}"#;
    let pair = |host: usize| sh(cluster, 1, &format!("{LAPTOP} -f --json '{body}' https://node{host}:11111/v1/pair"));
    let codes = format!(
        "for n in 1 2 3; do {LAPTOP} -m 5 -o /dev/null -w '%{{http_code}} ' https://node$n:11111/v1/managers; done"
    );
    (1..=3).for_each(|host| drop(pair(host)));
    shows(cluster, 1, &codes, "200 200 200");
    sh(cluster, 1, &format!("systemd-run -u stream {LAPTOP} -N https://node2:11111/v1/status/stream"));
    shows(cluster, 1, "journalctl -u stream", "node3");
    sh(cluster, 3, "systemctl stop rgmanager corosync");
    cluster.lab.power_off(3)?;

    let said =
        sh(cluster, 1, "ccs -h node1 --revokemanager $(ccs -h node1 --lsmanagers | awk '/laptop/ {print $1}') 2>&1");
    for text in [
        "laptop is revoked on node1, node2.",
        "node3 will revoke the access of this luci or ccs as soon as",
        "the corosync authentication key",
        "passw",
    ] {
        assert!(said.contains(text), "{said}");
    }
    shows(cluster, 1, "systemctl -q is-active stream || echo closed", "closed");
    // With the password, it can return to one node.
    pair(1);
    cluster.lab.power_on(3)?;
    cluster.wait_members(1, &[1, 2, 3], SOON)?;
    shows(cluster, 1, &codes, "200 401 401");
    Ok(())
}

#[test]
fn root_of_a_node_needs_no_password_unlike_other_users_and_a_deleted_node() -> anyhow::Result<()> {
    let cluster = &Cluster::boot(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(3) })?;
    cluster.formed()?;
    let refused = |host, line: &str, why: &str| {
        let said = sh(cluster, host, &format!("! {line} 2>&1 </dev/null"));
        assert!(said.contains(why), "{line}: {said}");
    };
    assert_eq!(sh(cluster, 3, "ccs --lstasks 2>&1"), "No task is unfinished.\n");
    // The reboot ends the session with node2 in the middle of the task.
    sh(cluster, 2, "touch /run/before");
    let task = ["sh", "-c", "HOME=/root ccs --runfencetest node2 powercycle"];
    let done = cluster.lab.exec_within(5 * SOON, lab::Endpoint::Host(1), &task)?;
    assert!(done.ok(), "{}{}", done.stdout, done.stderr);
    assert_eq!(sh(cluster, 2, "test ! -e /run/before && ccs --lsmanagers 2>&1"), "No manager is paired.\n");

    sh(cluster, 1, "useradd -m alice");
    let alice = "runuser -u alice -- env HOME=/home/alice";
    refused(1, &format!("{alice} ccs --lstasks"), "only root");
    refused(1, &format!("{alice} ccs -h localhost --getconf"), "Not yet authenticated");
    // A revoked manager can have these files.
    sh(cluster, 1, "install -o alice /etc/corosync/authkey /etc/cluster/cluster.conf /home/alice");
    let copies = "RICCI_COROSYNC_DIR=/home/alice CLUSTER_CONF=/home/alice/cluster.conf";
    refused(1, &format!("{alice} {copies} ccs --lstasks"), "Permission denied");
    refused(1, &format!("{alice} {copies} RICCI_RUN_DIR=/home/alice ccs -h node2 --getconf"), "has not confirmed");

    sh(cluster, 3, "ccs --stop");
    cluster.wait_members(1, &[1, 2], SOON)?;
    refused(3, "ccs --sync", "is in a running cluster");
    // Without its ricci, the node keeps the key.
    sh(cluster, 3, "systemctl stop ricci");
    sh(cluster, 1, "ccs --rmnode node3");
    shows(cluster, 1, "grep -q 'clusternode name=.node3' /etc/cluster/cluster.conf || echo deleted", "deleted");
    refused(3, "ccs -h node1 --getconf", "node3 is not in its cluster.conf");

    sh(cluster, 1, "ccs --stopall");
    sh(cluster, 2, "ccs --sync && ccs --startall");
    cluster.wait_members(1, &[1, 2], SOON)?;
    sh(cluster, 1, r#"ccs --destroycluster "$(cman_tool status | sed -n 's/^Cluster Name: //p')""#);
    refused(2, "ccs --lstasks", "belongs to no cluster");

    // As after the installation on Debian.
    let example = "totem {\nversion: 2\ncluster_name: debian\n}\nquorum {\nprovider: corosync_votequorum\n}\n\
        nodelist {\nnode {\nname: node1\nnodeid: 1\nring0_addr: 127.0.0.1\n}\n}\n";
    cluster.lab.put(2, "/etc/corosync/corosync.conf", example, 0o644)?;
    sh(cluster, 2, "systemctl start corosync");
    shows(cluster, 2, "corosync-quorumtool", "Yes");
    refused(2, "clustat", "ccs --setup");
    Ok(())
}

#[test]
fn password_of_ricci_expires_after_the_first_pairing() -> anyhow::Result<()> {
    let cluster = &Cluster::boot(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(2) })?;
    cluster.formed()?;
    let pair = "HOME=$(mktemp -d) ccs -h node1 -p westos --getversion 2>&1";
    sh(cluster, 1, "echo ricci:westos | chpasswd && chage --lastday 2020-01-01 ricci");
    (0..2).for_each(|_| drop(sh(cluster, 2, pair)));
    let backdate = r#"sed -i -E 's/("paired_at_ms": *)[0-9]+/\11600000000000/' /var/lib/ricci/managers.json"#;
    sh(cluster, 1, &format!("{backdate} && systemctl restart ricci"));
    shows(cluster, 2, pair, "has expired after 7 days");
    sh(cluster, 1, "echo ricci:westos | chpasswd");
    sh(cluster, 2, pair);
    Ok(())
}

#[test]
fn key_of_corosync_is_replaced_as_documented_and_a_cloned_key_is_named() -> anyhow::Result<()> {
    let cluster = &boot(2)?;
    let key = |host| sh(cluster, host, "sha256sum /etc/corosync/authkey");
    let former = key(1);
    commands_of("revoke-access.md", "Replace the cluster key")[0].lines().for_each(|line| drop(sh(cluster, 1, line)));
    cluster.formed()?;
    assert!(key(1) != former && key(1) == key(2) && cluster.fencings()?.is_empty());

    for file in ["/var/lib/ricci/certificate.pem", "/var/lib/ricci/key.pem"] {
        cluster.lab.put(2, file, cluster.lab.get(1, file)?, 0o600)?;
    }
    sh(cluster, 2, "systemctl restart ricci");
    follow(cluster, 1, "cloned-key");
    no_problem(cluster);
    Ok(())
}
