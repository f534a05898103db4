//! Two hosts lose contact. If both can fence, one survives; if neither can, they merge again. They never run the service
//! at the same time.

use std::net::SocketAddrV4;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS};
use lab::{CableFault, Nic};

use crate::advice::{sh, shows};

const SOON: Duration = Duration::from_secs(120);
/// Number of splits; override with `LAB_ROUNDS=20`.
const ROUNDS: usize = 5;

fn rounds() -> usize {
    std::env::var("LAB_ROUNDS").map_or(ROUNDS, |rounds| rounds.parse().unwrap())
}

#[test]
fn two_hosts_that_lose_each_other_never_both_serve_and_never_both_die() {
    let mut options = ClusterOptions::web(2);
    options.token_ms = 1000;
    let cluster = Cluster::boot(options).unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    cluster.formed().unwrap();
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // At least one host must be powered on at all times.
        let dark = scope.spawn(|| {
            while !over.load(Ordering::SeqCst) {
                if (1..=2).all(|host| !cluster.lab.is_up(host)) {
                    return true;
                }
                std::thread::sleep(Duration::from_millis(5));
            }
            false
        });
        let rounds = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for round in 1..=rounds() {
                one_round(&cluster, round);
            }
        }));
        over.store(true, Ordering::SeqCst);
        let dark = dark.join().unwrap();
        if let Err(panic) = rounds {
            std::panic::resume_unwind(panic);
        }
        assert!(!dark, "both hosts were without power at the same time:\n{}", cluster.lab.events().unwrap());
    });
    watch.finish().unwrap();
}

fn one_round(cluster: &Cluster, round: usize) {
    let owner = cluster.formed().unwrap_or_else(|error| {
        panic!(
            "round {round}: {error:#}\n{}\nnode1:\n{}\nnode2:\n{}",
            cluster.lab.events().unwrap(),
            cluster.log(1),
            cluster.log(2)
        )
    });
    let boots = || cluster.lab.state().unwrap().hosts.iter().map(|host| host.boots).collect::<Vec<_>>();
    let before = boots();
    // The service network and the ring are cut; the BMC network stays up.
    cluster.lab.partition(&[&[1], &[2]], &[Nic::Ring0, Nic::Ring1]).unwrap();
    let fenced = lab::wait_for("one of them to be fenced", SOON, || (boots() != before).then(boots));
    let after = fenced.unwrap_or_else(|error| {
        panic!("round {round}: {error:#}\nnode1:\n{}\nnode2:\n{}", cluster.log(1), cluster.log(2))
    });
    let died: Vec<usize> = (1..=2).filter(|&host| after[host - 1] != before[host - 1]).collect();
    assert_eq!(died.len(), 1, "round {round}, owner node{owner}: boots {before:?} -> {after:?}");
    let logs = || format!("{}\nnode1:\n{}\nnode2:\n{}", cluster.lab.events().unwrap(), cluster.log(1), cluster.log(2));
    assert_ne!(died[0], owner, "round {round}: the side that serves has a head start\n{}", logs());
    cluster.lab.heal().unwrap();
}

#[test]
fn two_hosts_without_fencing_merge_and_the_service_keeps_running() {
    let cluster = Cluster::boot(ClusterOptions { fencing: Fencing::Absent, token_ms: 3000, ..ClusterOptions::web(2) });
    let cluster = cluster.unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let client = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
    cluster.formed().unwrap();
    let boots = [1, 2].map(|host| cluster.lab.boot_id(host).unwrap());
    for (owner, standby) in [(1, 2), (2, 1)] {
        let page = format!("node{owner}");
        sh(&cluster, owner, &format!("clusvcadm -r web -m {page}"));
        client.wait_page(SystemTime::now(), SOON, |served| served == page).unwrap();
        let server = sh(&cluster, owner, "pgrep -o -x apache2");
        let survival = sh(&cluster, owner, "clustat --survival || true");
        let survived = survival.split_once("keep running or are recovered if").map_or("", |(_, failures)| failures);
        assert!(survived.contains("the network of link 0 fails"), "{survival}");

        cluster.lab.cut(standby, &[Nic::Ring0], CableFault::Carrier).unwrap();
        shows(&cluster, owner, "clustat", &format!("fence_ack_manual node{standby}"));
        shows(&cluster, standby, "clustat", &format!("fence_ack_manual node{owner}"));
        // The service is not frozen, so this changes nothing.
        let said = sh(&cluster, standby, "clusvcadm -U web 2>&1 || true");
        let warning = format!(
            "Warning: cannot reach node{owner}. If the network is split, this command has no effect there until the \
             nodes reconnect.\nservice:web may still be running on node{owner}.\n"
        );
        assert!(said.starts_with(&warning), "{said}");
        cluster.lab.heal().unwrap();
        (1..=2).for_each(|host| cluster.wait_members(host, &[1, 2], SOON).unwrap());
        cluster.wait_owner(standby, "web", owner, SOON).unwrap();

        client.wait_page(SystemTime::now(), SOON, |served| served == page).unwrap();
        assert_eq!(sh(&cluster, owner, "pgrep -o -x apache2"), server, "{}", cluster.log(owner));
    }
    assert_eq!([1, 2].map(|host| cluster.lab.boot_id(host).unwrap()), boots);
    watch.finish().unwrap();
}

#[test]
fn two_hosts_that_confirmed_each_other_off_serve_again_when_an_operator_has_chosen() {
    let cluster = Cluster::boot(ClusterOptions { fencing: Fencing::Absent, token_ms: 3000, ..ClusterOptions::web(2) });
    let cluster = cluster.unwrap();
    cluster.formed().unwrap();
    cluster.lab.partition(&[&[1], &[2]], &[Nic::Ring0]).unwrap();
    for (host, other) in [(1, 2), (2, 1)] {
        shows(&cluster, host, "clustat", &format!("fence_ack_manual node{other}"));
        sh(&cluster, host, &format!("fence_ack_manual -O --force node{other}"));
        cluster.wait_owner(host, "web", host, SOON).unwrap();
        sh(&cluster, host, &format!("ccs --setservice web max_restarts={host}"));
    }
    cluster.lab.heal().unwrap();
    for host in [1, 2] {
        shows(&cluster, host, "clustat --problems", "may both have run services during a network split");
        let is_off = format!("! ip -o addr | grep -q ' {SERVICE_ADDRESS}/' && ! pgrep -x apache2 && echo off");
        shows(&cluster, host, &is_off, "off");
    }

    let unused = sh(&cluster, 1, "clustat --problems | grep -o '/var/lib/cluster/conf/[^ ]* on node.'");
    let (file, node) = unused.trim().split_once(" on node").unwrap();
    sh(&cluster, node.parse().unwrap(), &format!("grep 'max_restarts=\"{node}\"' {file}"));
    sh(&cluster, 1, "ccs --incversion");
    shows(&cluster, 2, "clustat --problems | grep -c 'network split, and the changes'", "0");

    sh(&cluster, 1, "clusvcadm -e web -m node2");
    let client = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
    client.wait_page(SystemTime::now(), SOON, |served| served == "node2").unwrap();
}
