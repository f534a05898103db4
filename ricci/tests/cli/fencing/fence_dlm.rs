//! The fence handler for dlm: it succeeds once rgmanager has fenced the node, and does not fence it again.

use model::control_socket::{FenceOperation, Reply, SocketRequest};
use model::ids::{NodeName, Time};
use model::status::{
    ClusterStatus, FenceAttempt, FenceConfirmationKind, FenceOutcome, Membership, StreamItem, StreamPosition,
};

use crate::fake::{CommandOutput, FakeResponse, FakeRgmanager, three_nodes, with_victim};

/// dlm noticed the failure of node3 at this time.
const FAILED_S: u64 = 1_793_872_800;

pub(crate) fn fenced_at(seconds: u64, rebooted: Option<bool>) -> ClusterStatus {
    let mut status = three_nodes();
    status.nodes[2].last_fenced = Some(FenceOutcome {
        at: Time(seconds * 1000),
        how: FenceConfirmationKind::Agent { by: NodeName::from("node1"), method: "power".into() },
        witnessed_gone: true,
        witnessed_reboot: rebooted,
    });
    status
}

/// rgmanager has not noticed a failure.
pub(crate) fn healthy() -> ClusterStatus {
    let mut status = fenced_at(FAILED_S - 3600, Some(true));
    (status.nodes[2].online, status.nodes[2].member) = (true, Membership::Member);
    status
}

/// A cluster that reports these statuses in order.
pub(crate) fn cluster(story: Vec<ClusterStatus>) -> FakeRgmanager {
    let position = || StreamPosition { stream: "s".into(), sequence: 1 };
    let whole = move |status: &ClusterStatus| {
        let status = Box::new(status.clone());
        let stream = StreamItem::Whole { position: position(), status, facts: Vec::new() };
        serde_json::to_string(&Reply::Stream { stream }).unwrap()
    };
    let text: &'static str = Box::leak(story.iter().map(whole).collect::<Vec<_>>().join("\n").into_boxed_str());
    let first = story[0].clone();
    FakeRgmanager::start(move |ask| match ask {
        SocketRequest::Status => FakeResponse::Reply(Reply::Status { status: Box::new(first.clone()) }),
        SocketRequest::Watch { .. } => FakeResponse::Raw(text),
        _ => FakeResponse::Reply(Reply::Fence {
            attempts: vec![FenceAttempt {
                at: Time(0),
                by: NodeName::from("node1"),
                method: "power".into(),
                attempt: 1,
                succeeded: true,
                devices: Vec::new(),
            }],
        }),
    })
}

fn ask(cluster: &FakeRgmanager) -> CommandOutput {
    let socket = cluster.socket();
    let words = ["--socket", socket.to_str().unwrap(), "fence-dlm"];
    cluster.run_typing("ricci", &words, &format!("node=3\nfail_time={FAILED_S}\n"))
}

pub(crate) fn fencings(cluster: &FakeRgmanager) -> usize {
    cluster.asked().iter().filter(|ask| matches!(ask, SocketRequest::FenceNode { .. })).count()
}

#[test]
fn dlm_waits_for_the_fencing_that_is_under_way() {
    let cluster = cluster(vec![healthy(), with_victim("", ""), fenced_at(FAILED_S + 4, None)]);
    let ran = ask(&cluster);
    assert_eq!((ran.code, ran.err.as_str(), fencings(&cluster)), (0, "node 3 is fenced\n", 0));
}

#[test]
fn a_node_that_was_fenced_just_before_its_loss_was_noticed_is_not_fenced_again() {
    let cluster = cluster(vec![fenced_at(FAILED_S - 9, None)]);
    assert_eq!((ask(&cluster).code, fencings(&cluster)), (0, 0));
}

#[test]
fn a_node_that_only_lost_its_lock_manager_is_fenced_for_dlm() {
    let cluster = cluster(vec![healthy()]);
    assert_eq!(ask(&cluster).code, 0);
    let wanted = SocketRequest::FenceNode { node: NodeName::from("node3"), operation: FenceOperation::Fence };
    assert!(cluster.asked().contains(&wanted), "{:?}", cluster.asked());
}
