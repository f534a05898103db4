//! A service on every node, and a service that needs it: start, standby, a failed copy, requests.

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{Endpoint, wait_for};

const SOON: Duration = Duration::from_secs(120);

/// A web server on every node, and an address that is only useful beside it.
#[test]
fn copies_run_on_every_node_and_stop_after_the_service_that_needs_them() {
    let mut options = ClusterOptions::web(2);
    options.rm = format!(
        "<service name=\"www\" copies=\"all\"><systemd name=\"apache2\" unit=\"apache2\"/></service>\n\
         <service name=\"address\" needs=\"www\"><ip address=\"{SERVICE_ADDRESS}/24\"/></service>\n"
    );
    let cluster = Cluster::boot(options).unwrap();
    let sh = |host, command: &str| cluster.lab.sh_ok(Endpoint::Host(host), command).unwrap();
    let is_active = |host| sh(host, "systemctl is-active apache2 || true").trim() == "active";
    let wait_copies = |count: usize| {
        let running = || cluster.service(2, "www").filter(|service| service.running_on().len() == count).map(drop);
        wait_for("the copies", SOON, running).unwrap_or_else(|error| panic!("{error}\n{}", cluster.log(1)));
    };
    wait_copies(2);
    cluster.wait_owner(1, "address", 1, SOON).unwrap();
    assert!(is_active(1) && is_active(2));
    assert!(sh(1, "clusvcadm -r www -m node2 2>&1 || true").contains("runs on every node of its failover domain"));

    // The copy fails: the address moves, and the copy is started again.
    sh(1, "systemctl kill --signal=KILL apache2");
    cluster.wait_owner(1, "address", 2, SOON).unwrap();
    wait_copies(2);

    sh(1, "clusvcadm --standby node2");
    cluster.wait_owner(1, "address", 1, SOON).unwrap();
    wait_for("the copy on node2 to stop", SOON, || (!is_active(2)).then_some(())).unwrap();

    // The request ends when the address and all copies have stopped.
    sh(1, "clusvcadm -d www");
    assert!(!is_active(1) && !sh(1, "ip address").contains(SERVICE_ADDRESS));
    sh(1, "clusvcadm -e www");
    assert!(is_active(1));
    cluster.wait_owner(1, "address", 1, SOON).unwrap();
    assert_eq!(cluster.fencings().unwrap(), Vec::<String>::new());
}
