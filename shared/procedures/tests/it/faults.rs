//! Every procedure runs once without a fault, and then with a failure, a lost reply and a kill at each of its calls and
//! saves. After at most one retry it must have the same result, without a second reboot, update or fencing.
//! If an administrator interferes before the retry, the newest data must still exist, and no older data be served.

use std::cell::RefCell;
use std::collections::BTreeSet;

use management::setup::databases::NewDatabase;
use model::ids::{NodeName, ServiceName};
use procedures::clusters::{join, leave, maintenance, witness};
use procedures::databases::{add, add_copy, rolling_restart};
use procedures::drills::{DrillTarget, rehearsal};
use procedures::take_over::pacemaker::{ConfSource, TakeOver};
use procedures::take_over::{hand_back, keepalived};
use procedures::{Plan, RunOutcome, fence_tests, storage, templates};
use serde_json::{Value, json};

use crate::administrator::{HABITS, interfere};
use crate::fake::{Fake, Fault, Job};
use crate::sample::sample;
use crate::world::{Keepalived, Manager, Node, PORTAL, TARGET, WEB, World, conf};
use crate::{applications, backups, folders};

pub(crate) fn names(count: usize) -> Vec<NodeName> {
    (1..=count).map(|id| NodeName(format!("n{id}"))).collect()
}

pub(crate) fn three() -> World {
    World::new(conf(3, WEB))
}

fn with(mut world: World, change: impl Fn(&mut Node)) -> World {
    world.nodes.values_mut().for_each(change);
    world
}

fn all(world: &World, test: impl Fn(&Node) -> bool) -> bool {
    world.nodes.values().all(test)
}

pub(crate) fn owner(world: &World, service: &str) -> String {
    world.owners.get(&ServiceName::parse(service)).map(ToString::to_string).unwrap_or_default()
}

/// Runs the task as luci and an administrator would: again after a kill or an error of the store, and one retry.
/// Returns whether it is done.
pub(crate) fn carry_through(fake: &Fake, job: &Job<'_>) -> bool {
    let (fault, mut last) = (fake.script().fault.clone(), Vec::new());
    for _ in 0..2 {
        match fake.block_on(job.run()) {
            Some(Ok(RunOutcome::Done)) => return true,
            Some(Ok(RunOutcome::Failed(steps))) if steps.iter().all(|(_, error)| !error.text().is_empty()) => {
                if !job.plan.procedure().can_retry() {
                    return false;
                }
                last = steps;
            }
            None | Some(Err(_)) => {}
            Some(Ok(other)) => panic!("{other:?}"),
        }
    }
    panic!("a retry does not complete the task after {fault:?}: {last:?}");
}

/// Where there are files, every habit follows each state that a fault can leave. Elsewhere the habits take turns.
fn keeps_the_data(world: fn() -> World, plan: &Plan) {
    let first = world();
    let world = || first.clone();
    let clean = Fake::new(world());
    crate::previews::saves_its_preview(&clean, plan);
    assert_eq!(clean.world().data.violation(), None);
    let mut operations = std::mem::take(&mut clean.script().operations);
    operations.retain(|operation| !operation.contains(calls::CLAIM.spec.path));
    let has_files = operations.iter().any(|operation| operation.contains(calls::FOLDER_STEP.spec.path));
    let mut states = BTreeSet::new();
    for (place, operation) in sample(&operations).enumerate() {
        for fault in [Fault::Failure, Fault::Kill].into_iter().filter(|fault| has_files || *fault == Fault::Kill) {
            for (turn, habit) in
                HABITS.iter().cycle().skip(place).take(if has_files { HABITS.len() } else { 1 }).enumerate()
            {
                let fake = Fake::new(world());
                fake.script().fault = Some((operation.clone(), fault));
                let job = Job::new(&fake, "task", plan.clone());
                drop(fake.block_on(job.run()));
                if turn == 0 && !states.insert(state(&fake.world(), &job)) {
                    break;
                }
                interfere(&fake, &job, habit, &format!("{fault:?} at {operation}, then {habit:?}"));
            }
        }
    }
}

/// What a fault has left, as far as it concerns the data.
fn state(world: &World, job: &Job<'_>) -> String {
    let (saved, data) = (job.saved(), &world.data);
    let open = saved.steps.iter().find(|step| step.state != procedures::StepState::Done).map(|step| step.stage);
    format!(
        "{:?}",
        (open, &saved.notes, world.conf.version, &world.owners, data.contents.state, &data.copies, data.runs_by_hand)
    )
}

pub(crate) fn withstands(world: fn() -> World, plan: fn(&Fake) -> Plan, is_right: fn(&World) -> bool) {
    let clean = Fake::new(world());
    let plan = plan(&clean);
    if SEEN.with_borrow_mut(|seen| seen.as_mut().map(|seen| seen.push(format!("{plan:?}")))).is_some() {
        return;
    }
    keeps_the_data(world, &plan);
    clean.script().operations.clear();
    assert!(
        carry_through(&clean, &Job::new(&clean, "task", plan.clone())) && is_right(&clean.world()),
        "{:?}",
        clean.world()
    );
    let (operations, clean) = (std::mem::take(&mut clean.script().operations), clean.world());
    let first = world();
    for operation in sample(operations) {
        for fault in [Fault::Failure, Fault::LostReply, Fault::Kill] {
            let fake = Fake::new(first.clone());
            fake.script().fault = Some((operation.clone(), fault));
            let is_done = carry_through(&fake, &Job::new(&fake, "task", plan.clone()));
            let (world, case) = (fake.world(), format!("{fault:?} at {operation}"));
            assert!(fake.script().fault.is_none(), "{case} did not happen");
            assert_eq!(world.data.violation(), None, "{case}");
            assert!(world.most_down <= clean.most_down && all(&world, |node| !node.standby), "{case}");
            assert!(world.deeds == clean.deeds || (!is_done && world.deeds.is_empty()), "{case}: {:?}", world.deeds);
            assert!(!is_done || (is_right(&world) && world.conf.version == clean.conf.version), "{case}");
        }
    }
}

thread_local! {
    /// While it has a list, `withstands` only adds its plan to it.
    static SEEN: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

#[test]
fn every_procedure_has_a_fault_test() {
    SEEN.set(Some(Vec::new()));
    cluster_is_created();
    cluster_is_imported_and_a_node_paired_without_a_change();
    node_is_added();
    node_is_deleted();
    cluster_is_destroyed();
    fencing_is_tested_with_one_power_cycle();
    nodes_are_updated_and_rebooted_in_turn();
    drill_causes_one_failure_and_restores_the_placement();
    rehearsal_ends_where_it_began();
    witness_is_set_up();
    nodes_log_in_to_a_target();
    service_is_created_from_a_template();
    database_is_added();
    rolling_restart_is_requested_once();
    copy_is_added();
    cluster_is_taken_over_from_pacemaker();
    cluster_is_handed_back();
    addresses_are_taken_over_from_keepalived_where_they_are();
    backups::backup_is_made_now();
    backups::database_is_restored_once();
    folders::folder_is_added();
    folders::folder_grows();
    crate::service_files::files_of_the_chosen_node_reach_all();
    folders::folder_is_removed();
    applications::application_is_adopted();
    applications::application_is_updated();
    applications::volumes_are_moved();
    applications::application_is_handed_back();
    crate::network_work::timeouts_are_raised();
    let seen = SEEN.take().expect("a list");
    for name in Plan::NAMES {
        let is_seen = seen.iter().any(|plan| plan.starts_with(&format!("{name}(")));
        assert!(is_seen, "test {name} with `withstands`, and call that test here");
    }
}

#[test]
fn cluster_is_created() {
    withstands(
        || with(three(), |node| *node = Node::default()),
        |_| join::CreateCluster { nodes: names(3) }.into(),
        |world| all(world, |node| node.has_conf && node.manager == Manager::Rgmanager),
    );
}

#[test]
fn cluster_is_imported_and_a_node_paired_without_a_change() {
    withstands(three, |_| join::ImportCluster { node: "n1".into() }.into(), |world| world.most_down == 0);
    withstands(
        three,
        |_| join::PairNode { node: "n1".into(), others: Vec::new() }.into(),
        |world| world.most_down == 0,
    );
}

#[test]
fn node_is_added() {
    let world = || {
        let mut world = three();
        world.nodes.insert("n4".into(), Node::default());
        world
    };
    let is_right = |world: &World| world.conf.nodes.len() == 4 && world.is_online(&"n4".into());
    withstands(world, |_| join::AddNode { node: "n4".into(), is_voter: false, altname: None }.into(), is_right);
}

#[test]
fn node_is_deleted() {
    withstands(
        three,
        |_| leave::DeleteNode { node: "n1".into(), out_of_reach: false }.into(),
        |world| world.conf.nodes.len() == 2 && !world.nodes[&names(1)[0]].has_conf && owner(world, "web") == "n2",
    );
}

#[test]
fn cluster_is_destroyed() {
    withstands(
        three,
        |_| leave::DestroyCluster { name: "alpha".into(), nodes: names(3) }.into(),
        |world| all(world, |node| !node.has_conf && node.manager == Manager::None),
    );
}

#[test]
fn fencing_is_tested_with_one_power_cycle() {
    withstands(
        three,
        |fake| {
            fake.get(fence_tests::FenceTest::plan(fake, &names(1), &names(3), fence_tests::Depth::PowerCycle)).into()
        },
        |world| world.deeds == ["fence n1"] && world.is_online(&"n1".into()),
    );
}

#[test]
fn watchdog_and_fence_device_of_one_node_after_the_other_are_tested_once() {
    withstands(
        three,
        |_| fence_tests::FenceTest { nodes: names(2), testers: names(3), power: true, watchdogs: names(1) }.into(),
        |world| world.deeds == ["watchdog n1", "fence n1", "fence n2"] && world.most_down == 1,
    );
}

#[test]
fn nodes_are_updated_and_rebooted_in_turn() {
    withstands(
        three,
        |_| maintenance::Maintenance { nodes: names(2), update: true, reboot: true }.into(),
        |world| world.deeds == ["update n1", "reboot n1", "update n2", "reboot n2"] && world.most_down == 1,
    );
}

#[test]
fn drill_causes_one_failure_and_restores_the_placement() {
    let is_right = |world: &World| world.deeds.len() == 1 && owner(world, "web") == "n1";
    withstands(three, |fake| fake.drill(&DrillTarget::Node("n1".into())), is_right);
    withstands(three, |fake| fake.drill(&DrillTarget::Service(ServiceName::parse("web"))), is_right);
}

#[test]
fn rehearsal_ends_where_it_began() {
    withstands(
        three,
        |fake| fake.get(rehearsal::Rehearsal::plan(fake, &ServiceName::parse("web"))).0.into(),
        |world| owner(world, "web") == "n1",
    );
}

#[test]
fn witness_is_set_up() {
    withstands(
        || World::new(conf(4, WEB)),
        |fake| fake.get(witness::Witness::plan(fake, Some("third"))).0.into(),
        |world| world.conf.qdevice.is_some(),
    );
}

#[test]
fn nodes_log_in_to_a_target() {
    let plan = |fake: &Fake| {
        let plan = management::setup::storage::Plan::LogIn { portal: PORTAL.into(), target: TARGET.into(), user: None };
        let (findings, steps) = fake.get(storage::Storage::plan(fake, &plan));
        steps.unwrap_or_else(|| panic!("{findings:?}")).into()
    };
    withstands(three, plan, |world| all(world, |node| node.sessions.len() == 1));
}

#[test]
fn retry_neither_erases_a_disk_nor_discards_changes() {
    let retry = |step: Value| {
        let plan = json!({ "plan": "log-in", "portal": PORTAL, "target": TARGET });
        let plan: storage::Storage =
            serde_json::from_value(json!({ "plan": plan, "stages": [[["n1", step]]] })).expect("a plan");
        let fake = Fake::new(three());
        let job = Job::new(&fake, "task", plan);
        job.saved().steps[0].has_begun = true;
        drop(fake.block_on(job.run()));
        fake.world().storage_steps.pop()
    };
    assert_eq!(retry(json!({ "step": "connect-drbd", "resource": "r0", "discard": true })), None);
    let volume = json!({ "step": "create-volume", "disk": "0x1", "group": "g", "volume": "v", "file_system": "ext4", "erase": true });
    assert_eq!(retry(volume).expect("a step")["erase"], false);
    assert_eq!(
        retry(json!({ "step": "format-sbd", "disks": ["0x1"], "timeout_s": 5, "erase": ["0x1"] })).expect("a step")["erase"],
        json!([])
    );
}

/// Every node has each password, with one value.
fn has_passwords(world: &World, count: usize) -> bool {
    let first = &world.nodes[&names(1)[0]].secrets;
    first.len() == count && all(world, |node| node.secrets == *first)
}

#[test]
fn service_is_created_from_a_template() {
    let plan = |fake: &Fake| {
        let wanted = json!({ "template": "redis", "name": "shop", "address": "10.0.0.6" });
        let (wanted, text) = (serde_json::from_value(wanted).expect("entries"), fake.world().text.clone());
        fake.get(templates::review(fake, &wanted, &text)).creation.into()
    };
    withstands(three, plan, |world| owner(world, "shop") == "n1" && has_passwords(world, 1));
}

fn new_database(fake: &Fake) -> add::AddDatabase {
    let entries = json!({ "name": "db", "type": "postgresql", "address": "10.0.0.83", "nodes": "n1 n2" });
    let entries: NewDatabase = serde_json::from_value(entries).expect("entries");
    let (review, database) = fake.get(add::AddDatabase::plan(fake, &entries));
    database.unwrap_or_else(|| panic!("{:?}", review.findings))
}

#[test]
fn database_is_added() {
    let is_right = |world: &World| {
        let [first, second] = [0, 1].map(|place| &world.nodes[&names(2)[place]].secrets);
        owner(world, "db") == "n1" && first.len() == 2 && first == second
    };
    withstands(three, |fake| new_database(fake).into(), is_right);
}

pub(crate) fn with_database() -> World {
    let fake = Fake::new(three());
    assert!(carry_through(&fake, &Job::new(&fake, "first", new_database(&fake))));
    std::mem::replace(&mut *fake.world(), three())
}

#[test]
fn rolling_restart_is_requested_once() {
    let plan = |fake: &Fake| fake.get(rolling_restart::RollingRestart::plan(fake, &ServiceName::parse("db"))).into();
    withstands(with_database, plan, |world| world.text.contains("restart=\"1\""));
}

#[test]
fn copy_is_added() {
    let world = || {
        let mut world = with_database();
        world.node("n3").secrets.clear();
        world
    };
    let plan = |fake: &Fake| {
        let (review, copy) = fake.get(add_copy::AddCopy::plan(fake, &ServiceName::parse("db"), "n3", "n3"));
        copy.unwrap_or_else(|| panic!("{:?}", review.findings)).into()
    };
    withstands(world, plan, |world| world.text.contains("failoverdomainnode name=\"n3\"") && has_passwords(world, 2));
}

pub(crate) fn under_pacemaker() -> World {
    with(three(), |node| (node.manager, node.has_conf) = (Manager::Pacemaker, false))
}

pub(crate) fn take_over() -> Plan {
    TakeOver { nodes: names(3), source: ConfSource::File(conf(3, WEB)) }.into()
}

#[test]
fn cluster_is_taken_over_from_pacemaker() {
    withstands(under_pacemaker, |_| take_over(), |world| all(world, |node| node.manager == Manager::Rgmanager));
}

#[test]
fn cluster_is_handed_back() {
    let world = || {
        let mut world = with(three(), |node| node.record = Some(conf(3, WEB)));
        world.is_in_maintenance = true;
        world
    };
    withstands(
        world,
        |_| hand_back::HandBack { nodes: names(3) }.into(),
        |world| {
            !world.is_in_maintenance && all(world, |node| node.manager == Manager::Pacemaker && node.record.is_none())
        },
    );
}

pub(crate) fn beside_keepalived() -> World {
    with(World::new(conf(3, "")), |node| node.keepalived = Keepalived::Running)
}

#[test]
fn addresses_are_taken_over_from_keepalived_where_they_are() {
    withstands(
        beside_keepalived,
        |_| keepalived::TakeOverKeepalived { nodes: names(3), text: conf(3, WEB) }.into(),
        |world| owner(world, "web") == "n2" && all(world, |node| node.keepalived == Keepalived::Absent),
    );
}
