//! corosync-qdevice follows the settings in cluster.conf, without costing the cluster its quorum.

use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions};
use lab::{Endpoint, wait_for};
use model::control_socket::{PutConfResult, Reply, SocketRequest};

use crate::advice::{cause, follow};

const SOON: Duration = Duration::from_secs(120);

#[test]
fn setting_that_changes_while_a_node_is_away_applies_when_it_returns() {
    let cluster = Cluster::boot(ClusterOptions { witness: true, ..ClusterOptions::web(2) }).unwrap();
    let sh = |host, script| cluster.lab.sh_ok(Endpoint::Host(host), script);
    cluster.formed().unwrap();
    cluster.wait_witness().unwrap();
    sh(2, "systemctl stop corosync").unwrap();
    cluster.wait_owner(1, "web", 1, SOON).unwrap();

    let before = sh(1, "pidof corosync-qdevice").unwrap();
    let text = cluster.options.conf(2).replace("<qdevice ", "<qdevice tie_breaker=\"highest\" ");
    let reply =
        cluster.ask(1, &SocketRequest::PutConf { text, origin: "the lab".into(), despite_agents: false }).unwrap();
    assert!(matches!(reply, Reply::PutConf { result: PutConfResult::Accepted { .. } }), "{reply:?}");
    wait_for("the warning", SOON, || cluster.log(1).contains("keeps its old settings").then_some(())).unwrap();
    assert_eq!(sh(1, "pidof corosync-qdevice").unwrap(), before);

    sh(2, "systemctl start rgmanager").unwrap();
    for host in [1, 2] {
        let script = "corosync-qdevice-tool -s | grep -q 'Tie-breaker:.*highest'";
        wait_for(script, SOON, || sh(host, script).ok())
            .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log(host)));
    }
    cluster.wait_witness().unwrap();

    sh(2, "systemctl stop corosync-qdevice").unwrap();
    follow(&cluster, 2, "qdevice-stopped");
    cluster.wait_witness().unwrap();
    cluster.lab.sh_ok(Endpoint::Luci, "systemctl stop corosync-qnetd").unwrap();
    let silent = cause(&cluster, 1, "qdevice-silent");
    assert_eq!(silent["run_on"], "luci");
    cluster.lab.sh_ok(Endpoint::Luci, silent["command"].as_str().unwrap()).unwrap();
    cluster.wait_witness().unwrap();
    assert_eq!(cluster.owner(1, "web"), Some(1));
    assert!(cluster.fencings().unwrap().is_empty());
}
