//! False fencing success on lab hosts: the BMC accepts the command and reports the power as off, but does nothing. With
//! `require_witness` that report starts no recovery, and the node disproves it when it reconnects.

#![expect(clippy::print_stdout, reason = "the test prints its counts")]

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{BmcMode, CableFault, HolderWatch, Nic, wait_for};
use model::rhel6_text::ServiceState;
use model::status::{FenceVerdict, FencingStep, NodeStatus};

const SOON: Duration = Duration::from_secs(120);

fn node(cluster: &Cluster, host: usize, of: usize) -> Option<NodeStatus> {
    cluster.status(host)?.node(&format!("node{of}").into()).cloned()
}

fn verdict(cluster: &Cluster, host: usize, of: usize) -> Option<FenceVerdict> {
    node(cluster, host, of)?.fence_proofs.first().map(|proof| proof.verdict)
}

/// How often the false success is tested.
const ROUNDS: usize = 3;

#[test]
fn false_fence_success_starts_no_recovery_and_is_detected_on_reconnect() {
    let mut options = ClusterOptions::web(3);
    options.fence_daemon = "post_join_delay=\"10\" require_witness=\"1\"".into();
    // The agent verifies the power state after off and on, but not after a cycle.
    options.fence_extra = vec![" method=\"cycle\"".to_owned(); 3];
    let cluster = Cluster::boot(options).unwrap();
    cluster.formed().unwrap();
    assert!((1..=3).all(|host| verdict(&cluster, 1, host) == Some(FenceVerdict::Untried)));
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    for round in 1..=ROUNDS {
        tell_a_lie_and_then_the_truth(&cluster, &watch);
        println!("lying agent told apart from a true one: {round} of {ROUNDS}");
    }
    assert!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
}

/// Cuts off the owner while its BMC reports false success, waits until that is detected, then repairs the BMC.
fn tell_a_lie_and_then_the_truth(cluster: &Cluster, watch: &HolderWatch) {
    let owner = cluster.formed().unwrap();
    let survivor = cluster.others(owner)[0];
    watch.wait_holder(owner, SOON).unwrap();
    let before = watch.history().len();
    let boot = cluster.lab.boot_id(owner).unwrap();
    cluster.lab.set_bmc(owner, BmcMode::Lies).unwrap();
    // The management network stays up, so the agent reaches the BMC and reports false success.
    cluster.lab.cut(owner, &[Nic::Ring0, Nic::Ring1], CableFault::Silent).unwrap();
    let unwitnessed = wait_for("an agent that says it is done", SOON, || {
        let fencing = node(cluster, survivor, owner)?.fencing?;
        (fencing.step == FencingStep::Unwitnessed).then_some(fencing)
    });
    let unwitnessed = unwitnessed
        .unwrap_or_else(|error| panic!("{error:#}\n{}\n{}", cluster.clustat(survivor), cluster.log(survivor)));
    assert!(unwitnessed.last.is_some_and(|last| last.succeeded), "the agent was believed to have failed");
    assert_eq!(verdict(cluster, survivor, owner), Some(FenceVerdict::Claimed));
    assert_ne!(cluster.service(survivor, "web").unwrap().state, ServiceState::Started);
    assert_eq!(cluster.lab.boot_id(owner).unwrap(), boot, "the lab's BMC does not lie");
    assert!(cluster.clustat(survivor).contains("fence_ack_manual"), "{}", cluster.clustat(survivor));

    cluster.lab.heal().unwrap();
    wait_for("the lie to be found out", SOON, || {
        (verdict(cluster, survivor, owner)? == FenceVerdict::Disproved).then_some(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(survivor)));
    assert_ne!(cluster.service(survivor, "web").unwrap().state, ServiceState::Started);
    let elsewhere = watch.history().into_iter().skip(before).any(|span| span.host != owner);
    assert!(!elsewhere, "the address was taken over on the word of the agent: {:?}", watch.history());

    // The BMC works from here on: the next attempt resets the node, and its new boot id proves it.
    cluster.lab.set_bmc(owner, BmcMode::Works).unwrap();
    cluster
        .wait_state(survivor, "web", ServiceState::Started, SOON)
        .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(survivor)));
    assert_eq!(verdict(cluster, survivor, owner), Some(FenceVerdict::Proven));
    assert_ne!(cluster.lab.boot_id(owner).unwrap(), boot);
    let said = node(cluster, survivor, owner).unwrap().last_fenced.unwrap();
    assert_eq!(said.witnessed_reboot, Some(true));
    let log = cluster.log(survivor);
    assert!(log.contains("returned without a reboot"), "{log}");
}
