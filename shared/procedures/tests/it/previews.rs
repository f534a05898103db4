//! A review validates what the steps save later. `withstands` demands that of every procedure; here are the variants
//! that save something else, and the refusals.

use management::setup::applications::ImageSource;
use management::setup::storage::sbd::{NodeSbd, SbdDisk, Slot};
use management::setup::storage::{NodeStorage, Session};
use model::conf::check::services::data::check_data;
use model::conf::{Severity, load};
use procedures::applications::adopt::AddApplication;
use procedures::applications::remove::RemoveApplication;
use procedures::applications::update::UpdateApplication;
use procedures::clusters::leave::{DeleteNode, lost_copies};
use procedures::clusters::network_work::NetworkWork;
use procedures::clusters::witness::Witness;
use procedures::storage::Storage;
use procedures::{Plan, RunOutcome};
use serde_json::{Value, json};

use crate::administrator::{save, shop};
use crate::applications::{NEW_IMAGE, OLD_IMAGE, adopted, update};
use crate::fake::{Fake, Fault, Job};
use crate::faults::{carry_through, owner, three, with_database};
use crate::folders::{accepted, after};
use crate::world::{PORTAL, TARGET, WEB, World, conf};

/// Runs the task, and compares each version that it saves with the preview, byte for byte.
pub(crate) fn saves_its_preview(fake: &Fake, plan: &Plan) {
    let copy = Fake::new(fake.world().clone());
    let previewed = copy.get(procedures::preview(plan.procedure(), &copy));
    let job = Job::new(fake, "task", plan.clone());
    assert!(carry_through(fake, &job));
    let mut saved = job.saved().versions.clone();
    // A preview leaves these rules out, because `ccs -i` overrides them.
    for (old, new) in [&copy.into_world().text].into_iter().chain(&saved).zip(&saved) {
        assert!(check_data(&load(old), &load(new)).iter().all(|finding| finding.severity != Severity::Error), "{new}");
    }
    if matches!(plan, Plan::UpdateApplication(update) if update.source == ImageSource::Pull) {
        // No review knows the ID of an image that is yet to be pulled.
        saved[0] = saved[0].replace(&format!(" former_images=\"web={OLD_IMAGE}\""), "").replace(NEW_IMAGE, OLD_IMAGE);
    }
    assert_eq!(previewed, saved);
}

/// Returns the new text.
fn changes(world: World, plan: impl Fn(&Fake) -> Plan) -> String {
    let (before, fake) = (world.conf.version, Fake::new(world));
    saves_its_preview(&fake, &plan(&fake));
    let world = fake.into_world();
    assert!(world.conf.version > before);
    world.text
}

fn failure(fake: &Fake, job: &Job<'_>) -> String {
    let Some(Ok(RunOutcome::Failed(steps))) = fake.block_on(job.run()) else { panic!("the task has not failed") };
    steps[0].1.to_string()
}

/// The task is not admitted, and begins no step if it is started nevertheless.
fn refusal(fake: &Fake, plan: Plan) -> String {
    let job = Job::new(fake, "task", plan);
    let (text, procedure) = (failure(fake, &job), job.plan.procedure());
    assert!(job.saved().steps.iter().all(|step| !step.has_begun), "refused too late: {text}");
    let admitted = fake.block_on(procedures::admit(procedure, &procedure.steps(), fake)).expect("no kill");
    assert_eq!(admitted.expect_err("a refusal").to_string(), text);
    text
}

fn delete(node: &str) -> Plan {
    DeleteNode { node: node.into(), out_of_reach: false }.into()
}

fn with_watchdogs(nodes: usize) -> String {
    conf(nodes, WEB)
        .replace("</fence>", "<method name='watchdog'><device name='watchdog'/></method></fence>")
        .replace("</fencedevices>", "<fencedevice name='watchdog' agent='fence_watchdog'/></fencedevices>")
}

#[test]
fn third_node_with_watchdogs_keeps_running_and_the_fourth_is_deleted() {
    let fake = Fake::new(World::new(with_watchdogs(3)));
    let text = refusal(&fake, delete("n1"));
    assert!(
        text.starts_with("Cannot delete n1: watchdog fencing does not") && text.contains("ccs --rmwatchdog"),
        "{text}"
    );
    let world = fake.into_world();
    assert_eq!((world.most_down, owner(&world, "web").as_str()), (0, "n1"));
    changes(World::new(with_watchdogs(4)), |_| delete("n1"));
}

#[test]
fn node_with_the_only_copy_of_a_database_is_neither_stopped_nor_deleted() {
    let database = "<service name='db'><database name='db' type='redis'/><ip address='10.0.0.83'/></service>";
    let mut world = World::new(conf(3, database));
    world.backups.only_copy = Some("n1".into());
    let fake = Fake::new(world);
    let text = refusal(&fake, delete("n1"));
    assert!(text.starts_with("Cannot delete n1: n1 may have the only copy of the database db"), "{text}");
    assert!(carry_through(&fake, &Job::new(&fake, "other", delete("n3"))));
}

#[test]
fn retry_stops_no_node_that_can_no_longer_be_deleted() {
    let fake = Fake::new(three());
    let job = Job::new(&fake, "task", delete("n3"));
    fake.script().fault = Some(("1 running".into(), Fault::Kill));
    assert!(fake.block_on(job.run()).is_none() && save(&mut fake.world(), &with_watchdogs(3), None));
    assert!(failure(&fake, &job).contains("ccs --rmwatchdog"));
    assert_eq!(fake.world().most_down, 0);
}

#[test]
fn retry_leaves_the_key_of_a_node_that_was_added_again() {
    let fake = Fake::new(three());
    let job = Job::new(&fake, "task", delete("n3"));
    fake.script().fault = Some(("3 running".into(), Fault::Kill));
    assert!(fake.block_on(job.run()).is_none() && save(&mut fake.world(), &conf(3, WEB), None));
    failure(&fake, &job);
    assert!(fake.world().node("n3").has_conf);
}

#[test]
fn error_of_the_present_version_refuses_nothing() {
    let mut world = three();
    world.text = world.text.replace("name='web'", "name='web' domain='gone'");
    assert!(load(&world.text).accept().is_err());
    changes(world, |_| delete("n3"));
}

#[test]
fn witness_and_network_work_end_as_previewed() {
    let witness = after(World::new(conf(4, WEB)), |fake| fake.get(Witness::plan(fake, Some("third"))).0.into());
    changes(witness, |fake| fake.get(Witness::plan(fake, None)).0.into());
    let work = after(three(), |fake| fake.get(NetworkWork::begin(fake, "2m", "1d")).0.into());
    changes(work, |fake| fake.get(NetworkWork::end(fake)).0.into());
}

#[test]
fn former_images_return_as_previewed() {
    let former = |fake: &Fake| fake.get(UpdateApplication::plan(fake, &shop(), ImageSource::Former)).1.into();
    changes(after(adopted(), update), former);
}

fn with_projects(more: &str) -> World {
    let project = "<compose name='shop' directory='/srv/shop'/>";
    World::new(conf(2, &format!("<service name='shop'><ip address='10.0.0.80'/>{project}{more}</service>")))
}

#[test]
fn application_without_recorded_images_is_updated() {
    assert!(after(with_projects(""), update).text.contains(NEW_IMAGE));
}

#[test]
fn projects_without_a_folder_leave_as_previewed() {
    for project in ["", "blog"] {
        let world = with_projects("<compose name='blog' directory='/srv/blog' needed='none'/>");
        let text = changes(world, |fake| accepted(fake.get(RemoveApplication::plan(fake, &shop(), project))));
        assert_eq!((text.contains("blog"), text.contains("shop")), (false, !project.is_empty()));
    }
}

#[test]
fn project_joins_as_previewed() {
    let service =
        "<service name='blog'><ip address='10.0.0.80'/><compose name='blog' directory='/srv/blog'/></service>";
    let entries = json!({ "name": "blog", "directory": "/srv/shop", "data": "shared" });
    let entries = serde_json::from_value(entries).expect("entries");
    changes(World::new(conf(2, service)), |fake| accepted(fake.get(AddApplication::plan(fake, &entries))));
}

/// All nodes see the disk `0x1`.
fn changes_storage(plan: Value, more_storage: fn(&World, &mut NodeStorage)) {
    let (mut world, plan) = (three(), serde_json::from_value(plan).expect("a plan"));
    world.more_storage = more_storage;
    for node in world.nodes.values_mut() {
        node.sessions = vec![Session { portal: PORTAL.into(), target: TARGET.into() }];
    }
    changes(world, |fake| {
        let (findings, steps) = fake.get(Storage::plan(fake, &plan));
        steps.unwrap_or_else(|| panic!("{findings:?}")).into()
    });
}

#[test]
fn volume_is_saved_as_previewed() {
    let plan = json!({
        "plan": "create-volume", "disk": "0x1", "group": "g", "volume": "v", "file_system": "ext4",
        "mountpoint": "/srv/web", "service": "service:web",
    });
    changes_storage(plan, |world, storage| {
        if !world.storage_steps.is_empty() {
            let group = json!({ "name": "g", "uuid": "u", "size_bytes": 1 << 30, "free_bytes": 0 });
            storage.groups.push(serde_json::from_value(group).expect("a group"));
        }
    });
}

#[test]
fn sbd_is_saved_as_previewed() {
    changes_storage(json!({ "plan": "set-up-sbd", "disks": ["0x1"] }), |world, storage| {
        let (path, is_set_up) = ("/dev/disk/by-id/wwn-0x1".to_owned(), !world.storage_steps.is_empty());
        let slots =
            Vec::from([1, 2, 3].map(|number| Slot { number, name: format!("n{number}"), message: "clear".into() }));
        let watched = slots.iter().find(|slot| slot.name == storage.hostname).map(|slot| slot.number);
        let header = SbdDisk { paths: vec![path.clone()], timeout_s: 15, msgwait_s: 30, slots, watched };
        storage.disks[0].link = Some(path);
        storage.sbd = Some(NodeSbd {
            disks: Vec::from_iter(is_set_up.then_some(header)),
            is_running: is_set_up,
            is_armed: is_set_up,
            watchdog: Some("iTCO_wdt".into()),
            ..NodeSbd::default()
        });
    });
}

#[test]
fn deletion_names_the_copies_of_the_node() {
    let lost = |world: World, node: &str| {
        Vec::from_iter(lost_copies(&world.conf, &node.into()).iter().map(ToString::to_string))
    };
    assert_eq!(lost(with_database(), "n2"), ["The database db loses its instance on n2. The files stay on that node."]);
    assert_eq!(
        lost(adopted(), "n2"),
        ["The replicated folder shop loses its replica on n2. The files stay on that node."]
    );
    assert!(lost(with_database(), "n3").is_empty());
}
