//! Procedures that run at the same time, that lose their holder, or that find the cluster changed.

use std::time::Duration;

use futures_util::future::{join, join_all};
use procedures::clusters::leave::DeleteNode;
use procedures::clusters::maintenance::Maintenance;
use procedures::drills::{DrillTarget, rehearsal};
use procedures::fence_tests::FenceTest;
use procedures::take_over::{hand_back, keepalived, pacemaker};
use procedures::{Cluster, Plan, Result, RunOutcome, clusters};

use crate::fake::{Fake, Fault, Job};
use crate::faults::{beside_keepalived, names, three, under_pacemaker};
use crate::world::{Keepalived, Manager, WEB, World, conf};

fn reboots(nodes: &[&str]) -> Maintenance {
    Maintenance { nodes: nodes.iter().map(|node| (*node).into()).collect(), update: false, reboot: true }
}

fn fence_test(node: &str, power: bool) -> FenceTest {
    FenceTest { nodes: vec![node.into()], testers: vec!["n3".into()], power, watchdogs: Vec::new() }
}

fn failure(end: Option<Result<RunOutcome>>) -> String {
    match end {
        Some(Ok(RunOutcome::Failed(steps))) => steps[0].1.to_string(),
        other => panic!("{other:?}"),
    }
}

fn is_done(end: &Result<RunOutcome>) -> bool {
    matches!(end, Ok(RunOutcome::Done))
}

fn take_down(fake: &Fake, node: &str) {
    let mut world = fake.world();
    world.node(node).back_at = Some(u64::MAX);
    world.changed();
}

/// Five nodes keep quorum without two, so only the lease keeps the procedures apart.
#[test]
fn procedures_that_start_together_take_one_node_at_a_time() {
    let fake = Fake::new(World::new(conf(5, WEB)));
    let jobs = [
        Job::new(&fake, "a", fence_test("n1", true)),
        Job::new(&fake, "b", fake.drill(&DrillTarget::Node("n2".into()))),
        Job::new(&fake, "c", reboots(&["n3", "n4"])),
        Job::new(&fake, "d", DeleteNode { node: "n5".into(), out_of_reach: false }),
    ];
    let ends = fake.block_on(join_all(jobs.iter().map(Job::run))).expect("no kill");
    assert!(ends.iter().all(is_done), "{ends:?}");
    assert_eq!(fake.world().deeds, ["fence n1", "fence n2", "reboot n3", "reboot n4"]);
    assert_eq!(fake.world().most_down, 1);
    assert_eq!(
        jobs[2].saved().said[0],
        "Waiting for another task to finish: Testing the fencing of n1 in alpha, started by a"
    );
}

#[test]
fn retry_waits_for_a_maintenance() {
    let fake = Fake::new(World::new(conf(5, WEB)));
    let test = Job::new(&fake, "a", fence_test("n1", true));
    fake.world().fencing_works = false;
    assert!(failure(fake.block_on(test.run())).contains("the fence device did not report a power status"));
    fake.world().fencing_works = true;
    let maintenance = Job::new(&fake, "b", reboots(&["n2", "n3"]));
    let retry = async {
        fake.wait(Duration::from_secs(2), None).await;
        test.run().await
    };
    let (first, second) = fake.block_on(join(maintenance.run(), retry)).expect("no kill");
    assert!(is_done(&first) && is_done(&second), "{first:?} {second:?}");
    assert_eq!(fake.world().deeds, ["reboot n2", "reboot n3", "fence n1"]);
    assert_eq!(fake.world().most_down, 1);
}

#[test]
fn checks_that_switch_nothing_run_beside_a_maintenance() {
    let fake = Fake::new(three());
    let jobs = [Job::new(&fake, "a", reboots(&["n1"])), Job::new(&fake, "b", fence_test("n2", false))];
    assert!(fake.block_on(join_all(jobs.iter().map(Job::run))).expect("no kill").iter().all(is_done));
    assert!(jobs[1].saved().said.is_empty());
}

#[test]
fn no_procedure_takes_the_node_that_quorum_needs() {
    let fake = Fake::new(three());
    let plans: [Plan; 4] = [
        fence_test("n1", true).into(),
        fake.drill(&DrillTarget::Node("n1".into())),
        reboots(&["n1"]).into(),
        DeleteNode { node: "n1".into(), out_of_reach: false }.into(),
    ];
    take_down(&fake, "n2");
    for plan in plans {
        let procedure = plan.procedure();
        assert!(fake.block_on(procedures::admit(procedure, &procedure.steps(), &fake)).expect("no kill").is_err());
        let job = Job::new(&fake, "a", plan);
        assert_eq!(failure(fake.block_on(job.run())), "the cluster would lose quorum without n1");
    }
    let world = fake.world();
    assert!(world.deeds.is_empty() && world.most_down == 1 && world.nodes.values().all(|node| !node.standby));
}

#[test]
fn claim_ends_without_its_holder_but_its_node_counts_while_it_is_down() {
    for comes_back in [true, false] {
        let fake = Fake::new(three());
        fake.script().fault = Some(("2 post /v1/reboot".into(), Fault::Kill));
        assert!(fake.block_on(Job::new(&fake, "a", reboots(&["n2"])).run()).is_none());
        if !comes_back {
            take_down(&fake, "n2");
        }
        let next = Job::new(&fake, "b", reboots(&["n1"]));
        let end = fake.block_on(next.run());
        assert!(next.saved().said[0].starts_with("Waiting for another task to finish: Rolling maintenance of alpha"));
        if comes_back {
            assert!(end.as_ref().is_some_and(is_done), "{end:?}");
        } else {
            assert_eq!(failure(end), "the cluster would lose quorum without n1");
        }
        assert_eq!(fake.world().most_down, 1);
    }
}

#[test]
fn task_in_line_is_reviewed_again() {
    let fake = Fake::new(three());
    let rehearsal = fake.get(rehearsal::Rehearsal::plan(&fake, &model::ids::ServiceName::parse("web"))).0;
    let (first, second) =
        (Job::new(&fake, "a", DeleteNode { node: "n3".into(), out_of_reach: false }), Job::new(&fake, "b", rehearsal));
    let (_, end) = fake.block_on(join(first.run(), second.run())).expect("no kill");
    assert!(failure(Some(end)).contains("the nodes have changed since the preview"));
}

#[test]
fn repairs_work_without_quorum() {
    let fake = Fake::new(three());
    ["n2", "n3"].into_iter().for_each(|node| take_down(&fake, node));
    let pair = Job::new(&fake, "b", clusters::join::PairNode { node: "n1".into(), others: Vec::new() });
    assert!(fake.block_on(pair.run()).as_ref().is_some_and(is_done));
}

#[test]
fn fencing_is_checked_again_after_pacemaker_is_held() {
    let fake = Fake::new(under_pacemaker());
    let job = Job::new(&fake, "a", crate::faults::take_over());
    fake.script().fault = Some(("4 done".into(), Fault::Kill));
    assert!(fake.block_on(job.run()).is_none());
    fake.world().fencing_works = false;
    assert!(failure(fake.block_on(job.run())).contains("the fence device apc of n1 does not answer"));
    assert!(fake.world().nodes.values().all(|node| node.manager == Manager::Pacemaker));
}

#[test]
fn record_of_a_take_over_counts_only_while_it_is_halfway() {
    let fake = Fake::new(under_pacemaker());
    let interrupted = || fake.get(pacemaker::interrupted(&fake, &conf(3, WEB)));
    fake.script().fault = Some(("6 done".into(), Fault::Kill));
    assert!(fake.block_on(Job::new(&fake, "a", crate::faults::take_over()).run()).is_none());
    assert!(interrupted());
    // The hand-back stops before it ends maintenance mode, so the records stay.
    fake.script().fault = Some(("4 running".into(), Fault::Kill));
    assert!(fake.block_on(Job::new(&fake, "b", hand_back::HandBack { nodes: names(3) }).run()).is_none());
    assert!(fake.world().node("n1").record.is_some() && !interrupted());
}

#[test]
fn take_over_needs_fence_methods_only_if_a_service_waits_for_them() {
    let fake = Fake::new(beside_keepalived());
    let check = |services: &str| {
        let nodes = "<clusternode name='n1' nodeid='1'/><clusternode name='n2' nodeid='2'/>";
        let text = format!(
            "<cluster name='alpha' config_version='1'><cman two_node='1' expected_votes='1'/>\
             <clusternodes>{nodes}</clusternodes><rm>{services}</rm></cluster>"
        );
        let plan = keepalived::TakeOverKeepalived { nodes: names(2), text };
        fake.block_on(plan.check_fencing(&fake)).expect("not killed").map_err(|failure| failure.to_string())
    };
    assert!(check(WEB).unwrap_err().contains("without-fencing=yes"));
    let chosen = WEB.replace("name='web'", "name='web' require_fencing='0'");
    assert_eq!(check(&chosen), Ok(()));
    let disk = "<service name='db'><fs name='db' device='/dev/sdb' mountpoint='/srv' fstype='ext4'/></service>";
    let refusal = check(&(chosen + disk)).unwrap_err();
    assert!(refusal.contains("n1 has no fence method") && !refusal.contains("without-fencing"), "{refusal}");
}

#[test]
fn canceled_take_over_lets_keepalived_continue() {
    let fake = Fake::new(beside_keepalived());
    let job = Job::new(&fake, "a", keepalived::TakeOverKeepalived { nodes: names(3), text: conf(3, WEB) });
    fake.script().fault = Some(("3 note".into(), Fault::Kill));
    assert!(fake.block_on(job.run()).is_none());
    assert_eq!(fake.world().node("n1").keepalived, Keepalived::Paused);
    fake.get(procedures::cancel(job.plan.procedure(), &fake, &job));
    assert!(fake.world().nodes.values().all(|node| node.keepalived == Keepalived::Running));
}
