//! Placement rules on lab hosts: set with `ccs`, kept through standby and its return, and rebalanced on request.

use std::time::Duration;

use lab::Endpoint;
use lab::cluster::{Cluster, ClusterOptions};
use model::rhel6_text::ServiceState;

const SOON: Duration = Duration::from_secs(120);

#[test]
fn rules_hold_through_standby_and_a_rebalance_moves_only_on_request() {
    let mut options = ClusterOptions::web(2);
    options.rm += r#"<service name="batch"><ocf name="d" provider="heartbeat" type="Dummy"/></service>"#;
    let cluster = Cluster::boot(options).unwrap();
    let first = cluster.formed().unwrap();
    let [second] = cluster.others(first)[..] else { panic!("two hosts") };
    let sh = |line: &str| {
        let done = cluster.lab.sh(Endpoint::Host(first), &format!("{line} && echo done")).unwrap();
        assert!(done.stdout.ends_with("done\n"), "{line}: {}{}\n{}", done.stdout, done.stderr, cluster.log(first));
        done.stdout
    };
    let runs_on = |service: &str, host: usize| {
        let is_there = format!("clustat -s {service} | grep -q ' node{host} .*started'");
        sh(&format!("timeout 100 sh -c \"until {is_there}; do sleep 0.2; done\""));
    };
    cluster.wait_state(first, "batch", ServiceState::Started, SOON).unwrap();
    sh(&format!("clusvcadm -r batch -m node{first}"));
    assert!(sh("clusvcadm --rebalance").contains(&format!(": node{first} -> node{second}")));
    assert_eq!((cluster.owner(first, "web"), cluster.owner(first, "batch")), (Some(first), Some(first)));

    sh("ccs --addrule apart web batch always");
    runs_on("batch", second);
    assert!(sh(&format!("! clusvcadm -r batch -m node{first} 2>&1")).contains("which must not share a node"));
    sh(&format!("clusvcadm --standby node{first}"));
    runs_on("web", second);
    assert!(sh("! clustat --why batch").contains("kept apart"));
    sh(&format!("clusvcadm --unstandby node{first}"));
    runs_on("web", first);
    runs_on("batch", second);

    sh("ccs --rmrule apart web batch always");
    sh(&format!("ccs --setnodeattr node{first} site=east && ccs --addrule prefer batch attribute=site equals=east"));
    sh("timeout 100 sh -c 'until clustat --why batch | grep -q preferred.attribute; do sleep 0.2; done'");
    assert_eq!(cluster.owner(first, "batch"), Some(second));
    sh("clusvcadm --rebalance --apply");
    assert_eq!(cluster.owner(first, "batch"), Some(first));
    assert_eq!(cluster.fencings().unwrap(), [""; 0]);
}
