//! The fence handler for DRBD: it succeeds once rgmanager has fenced the peer, provided that the local data is up to
//! date.

use std::time::SystemTime;

use crate::fake::{CommandOutput, FakeRgmanager};
use crate::fencing::fence_dlm::{cluster, fenced_at, fencings, healthy};

fn ask(cluster: &FakeRgmanager, peer: &str, volume: &str) -> CommandOutput {
    let states = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &states,
        format!("version: 8.4.11 (api:1/proto:86-101)\n\n 1: cs:Connected\n 0: {volume} C r-----\n"),
    )
    .unwrap();
    let (socket, states) = (cluster.socket(), states.path().to_str().unwrap());
    cluster.run("ricci", &["--socket", socket.to_str().unwrap(), "fence-drbd", "--states", states, peer, "0"])
}

#[test]
fn drbd_continues_once_the_other_node_is_fenced() {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
    let cluster = cluster(vec![fenced_at(now - 5, None)]);
    let ran = ask(&cluster, "node3.example.com", "cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown");
    assert_eq!((ran.code, ran.err.as_str(), fencings(&cluster)), (0, "node 3 is fenced\n", 0));
}

#[test]
fn a_node_that_was_fenced_long_ago_and_did_not_return_is_not_fenced_again() {
    let mut status = fenced_at(1_793_872_800, None);
    status.nodes[2].online = false;
    let cluster = cluster(vec![status]);
    let ran = ask(&cluster, "node3", "cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown");
    assert_eq!((ran.code, fencings(&cluster)), (0, 0), "{ran:?}");
}

#[test]
fn a_node_that_lost_only_its_drbd_connection_is_fenced() {
    let lost = cluster(vec![healthy()]);
    assert_eq!(ask(&lost, "node3", "cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown").code, 0);
    assert_eq!(fencings(&lost), 1);
    let connected_again = cluster(vec![healthy()]);
    let ran = ask(&connected_again, "node3", "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate");
    assert_eq!((ran.code, fencings(&connected_again)), (1, 0), "{ran:?}");
}

#[test]
fn a_node_with_outdated_data_does_not_fence_the_other_one() {
    for disk in ["Consistent", "Outdated", "Inconsistent", "Diskless"] {
        let cluster = cluster(vec![healthy()]);
        let ran = ask(&cluster, "node3", &format!("cs:WFConnection ro:Secondary/Unknown ds:{disk}/DUnknown"));
        assert_eq!((ran.code, fencings(&cluster)), (1, 0), "{disk}");
        assert!(ran.err.contains("the data on this node may be outdated"), "{ran:?}");
    }
}
