//! Planned moves to a node on which clients get errors.

use procedures::clusters::leave::DeleteNode;
use procedures::clusters::maintenance::Maintenance;
use procedures::drills::rehearsal::Rehearsal;
use procedures::fence_tests::FenceTest;
use procedures::{Plan, RunOutcome};

use crate::fake::{Fake, Fault, Job};
use crate::faults::{carry_through, owner};
use crate::world::{World, conf};

/// `web` runs on n1. Its next node is n2.
fn cluster(unit: &str, serves: fn(&World, &str) -> bool) -> Fake {
    let service = format!(
        "<service name='web'><fs name='data' device='/dev/sdb' mountpoint='/srv'/><ip address='10.0.0.5'/>\
         <systemd name='server' unit='{unit}'/><clientcheck type='http'/></service>"
    );
    let mut world = World::new(conf(3, &service));
    world.serves = Some(serves);
    Fake::new(world)
}

fn update(nodes: &[&str]) -> Plan {
    Maintenance { nodes: nodes.iter().map(|node| (*node).into()).collect(), update: true, reboot: false }.into()
}

fn moving_plans() -> [Plan; 4] {
    [
        update(&["n1"]),
        FenceTest { nodes: vec!["n1".into()], testers: vec!["n3".into()], power: true, watchdogs: Vec::new() }.into(),
        DeleteNode { node: "n1".into(), out_of_reach: false }.into(),
        Rehearsal { service: "service:web".into(), nodes: vec!["n2".into(), "n1".into()] }.into(),
    ]
}

fn failure(fake: &Fake, job: &Job<'_>) -> String {
    match fake.block_on(job.run()) {
        Some(Ok(RunOutcome::Failed(steps))) => steps[0].1.to_string(),
        other => panic!("{:?}: {other:?}", job.plan),
    }
}

/// The owner of `web`, and whether n1 is in standby.
fn place(fake: &Fake) -> (String, bool) {
    let mut world = fake.world();
    (owner(&world, "web"), world.node("n1").standby)
}

#[test]
fn service_returns_to_its_untouched_node_and_the_task_continues_after_a_repair() {
    for plan in moving_plans() {
        let fake = cluster("mariadb", |_, node| node == "n1");
        let (job, begun) = (Job::new(&fake, "task", plan), fake.world().now);
        let said = failure(&fake, &job);
        assert!(said.contains("status 500") && said.contains(" again"), "{said}");
        assert_eq!(place(&fake), ("n1".into(), false));
        let mut world = fake.world();
        assert!(world.deeds.is_empty() && world.most_down == 0 && world.now < begun + 45_000, "{world:?}");
        world.serves = Some(|_, _| true);
        world.changed();
        drop(world);
        assert!(carry_through(&fake, &job));
    }
}

#[test]
fn service_returns_wherever_the_task_was_killed() {
    for plan in moving_plans() {
        let clean = cluster("nginx", |_, node| node == "n1");
        failure(&clean, &Job::new(&clean, "task", plan.clone()));
        for operation in clean.script().operations.iter().filter(|name| !name.contains(calls::CLAIM.spec.path)) {
            let fake = cluster("nginx", |_, node| node == "n1");
            fake.script().fault = Some((operation.clone(), Fault::Kill));
            let job = Job::new(&fake, "task", plan.clone());
            assert!(fake.block_on(job.run()).is_none());
            failure(&fake, &job);
            assert_eq!(place(&fake), ("n1".into(), false), "{operation}");
            assert_eq!(fake.world().most_down, 0, "{operation}");
        }
    }
}

#[test]
fn service_returns_soon_if_no_other_node_takes_it() {
    let fake = cluster("nginx", |_, _| true);
    fake.world().loses_successor = true;
    let begun = fake.world().now;
    let said = failure(&fake, &Job::new(&fake, "task", update(&["n1"])));
    assert!(said.starts_with("web did not start: every node is offline, in standby"), "{said}");
    assert!(said.contains("The services were moved back and serve clients again"), "{said}");
    assert_eq!(place(&fake), ("n1".into(), false));
    assert!(fake.world().now < begun + 45_000);
}

#[test]
fn check_that_failed_before_the_move_is_not_required() {
    let (fake, [_, fence_test, ..]) = (cluster("nginx", |_, _| false), moving_plans());
    assert!(carry_through(&fake, &Job::new(&fake, "task", fence_test)));
}

#[test]
fn data_that_updated_packages_may_have_converted_does_not_return() {
    let converting = "mariadb apacheds apache-activemq nginx-ui phpipam-db smbnetfs";
    let keeping = "nginx apache2@shop httpd.service php8.2-fpm php-fpm nfs-server smbd";
    for (units, words, expected) in [
        (
            converting,
            "converted the data of web to a newer format. If the older packages can still read that data, run: \
             clusvcadm --unstandby n1",
            "n2",
        ),
        (keeping, "serve clients again", "n1"),
    ] {
        for unit in units.split(' ') {
            let fake = cluster(unit, |_, node| node == "n1");
            let said = failure(&fake, &Job::new(&fake, "task", update(&["n2", "n1"])));
            assert!(said.contains(words), "{unit}: {said}");
            assert_eq!(place(&fake), (expected.into(), expected == "n2"), "{unit}");
        }
    }
}

#[test]
fn service_does_not_return_to_a_node_that_the_engine_refuses() {
    let fake = cluster("nginx", |_, node| node == "n1");
    fake.world().node("n1").is_outdated = true;
    let said = failure(&fake, &Job::new(&fake, "task", update(&["n1"])));
    assert!(said.contains("did not help") && said.contains("the copy is outdated"), "{said}");
    assert_eq!(place(&fake), ("n2".into(), false));
}

#[test]
fn service_leaves_a_node_that_its_update_has_broken() {
    let fake = cluster("nginx", |world, node| !world.deeds.contains(&format!("update {node}")));
    fake.world().node("n1").is_preferred = true;
    let said = failure(&fake, &Job::new(&fake, "task", update(&["n1", "n2"])));
    assert_eq!(
        said,
        "web fails a client check on n1: status 500. The services were moved back and serve clients again; n1 is \
         in standby"
    );
    assert_eq!(place(&fake), ("n2".into(), true));
    assert_eq!(fake.world().deeds, ["update n1"]);
}

#[test]
fn drill_does_not_begin_while_a_client_check_fails() {
    let (fake, [.., drill]) = (cluster("nginx", |_, _| false), moving_plans());
    let said = failure(&fake, &Job::new(&fake, "task", drill));
    assert!(said.contains("is already failing on n1"), "{said}");
}
