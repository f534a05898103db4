//! Replicated folders under faults, and in the hands of their administrator.

use management::setup::folders::{DataState, edits};
use management::setup::review::{Loss, Review};
use model::conf::check::services::data::check_data;
use model::conf::{Document, apply, load};
use model::status::Command;
use procedures::folders::add::AddFolder;
use procedures::folders::grow::GrowFolder;
use procedures::folders::remove::RemoveFolder;
use procedures::{Plan, RunOutcome, templates};
use serde_json::json;

use crate::administrator::{Action, save, shop};
use crate::data::DIRECTORY;
use crate::fake::{Fake, Fault, Job};
use crate::faults::{carry_through, owner, withstands};
use crate::world::{World, conf};

pub(crate) fn accepted((review, plan): (Review, Option<impl Into<Plan>>)) -> Plan {
    plan.unwrap_or_else(|| panic!("{:?}", review.findings)).into()
}

pub(crate) fn after(world: World, plan: fn(&Fake) -> Plan) -> World {
    let fake = Fake::new(world);
    assert!(carry_through(&fake, &Job::new(&fake, "earlier", plan(&fake))));
    fake.into_world()
}

pub(crate) fn by_hand() -> World {
    let mut world = World::new(conf(2, ""));
    world.data.runs_by_hand = true;
    world
}

pub(crate) fn is_on_folder(world: &World) -> bool {
    owner(world, "shop") == "n1" && world.data.copies.len() == 2 && world.data.folder_has_newest()
}

fn plain() -> World {
    World::new(conf(2, "<service name='shop'><ip address='10.0.0.80'/></service>"))
}

fn replicated() -> World {
    after(plain(), add)
}

/// The service was deleted, and added again without its folder.
fn parted() -> World {
    let mut world = replicated();
    Action::Delete.on(&mut world);
    assert!(save(&mut world, &conf(2, "<service name='shop' autostart='0'/>"), None));
    world
}

fn review_addition(fake: &Fake) -> (Review, Option<AddFolder>) {
    let entries = json!({ "name": "shop", "mountpoint": DIRECTORY, "size": "1G" });
    fake.get(AddFolder::plan(fake, &serde_json::from_value(entries).expect("entries")))
}

fn add(fake: &Fake) -> Plan {
    accepted(review_addition(fake))
}

fn remove(fake: &Fake) -> Plan {
    accepted(fake.get(RemoveFolder::plan(fake, "shop")))
}

fn failure(fake: &Fake, job: &Job<'_>) -> String {
    match fake.block_on(job.run()) {
        Some(Ok(RunOutcome::Failed(steps))) => steps[0].1.to_string(),
        other => panic!("{other:?}"),
    }
}

/// A task that has failed at the first folder step of this stage.
fn failed_in(fake: &Fake, plan: Plan, stage: usize) -> Job<'_> {
    let job = Job::new(fake, "failed", plan);
    fake.script().fault = Some((format!("{stage} post {}", calls::FOLDER_STEP.spec.path), Fault::Failure));
    failure(fake, &job);
    job
}

#[test]
pub(crate) fn folder_is_added() {
    withstands(plain, add, is_on_folder);
}

#[test]
fn files_of_the_other_node_are_a_loss_unless_the_source_is_entered() {
    let mut world = plain();
    world.data.copy_by_hand(&"n1".into(), &"n2".into());
    let fake = Fake::new(world);
    for (source, expected) in [("", Some(Loss::HiddenFiles)), ("n1", None)] {
        let entries = json!({ "name": "shop", "mountpoint": DIRECTORY, "size": "1G", "source": source });
        let (review, _) = fake.get(AddFolder::plan(&fake, &serde_json::from_value(entries).expect("entries")));
        assert_eq!(review.findings.iter().find_map(|it| it.loss), expected);
    }
}

#[test]
pub(crate) fn folder_grows() {
    let grow = |fake: &Fake| accepted(fake.get(GrowFolder::plan(fake, "shop", "1.5 GiB")));
    withstands(replicated, grow, |world| is_on_folder(world) && world.data.file_system_mb == 1536);
}

#[test]
pub(crate) fn folder_is_removed() {
    let is_plain = |world: &World| world.data.copies.is_empty() && world.data.has_newest(&"n1".into());
    withstands(replicated, remove, is_plain);
}

#[test]
fn template_puts_the_newest_data_into_its_folder() {
    let plan = |fake: &Fake| {
        let wanted = json!({ "template": "redis", "name": "shop", "address": "10.0.0.6", "size": "1G", "mountpoint": DIRECTORY });
        let (wanted, text) = (serde_json::from_value(wanted).expect("entries"), fake.world().text.clone());
        fake.get(templates::review(fake, &wanted, &text)).creation.into()
    };
    withstands(by_hand, plan, is_on_folder);
}

#[test]
fn failed_removal_frees_nothing_after_the_service_was_deleted() {
    let fake = Fake::new(replicated());
    fake.world().carry_out(Command::Disable { service: shop() });
    let job = failed_in(&fake, remove(&fake), 1);
    Action::Delete.on(&mut fake.world());
    assert!(failure(&fake, &job).contains("has no verified copy"));
    assert_eq!(fake.world().data.copies.len(), 2);
    let data = after(fake.into_world(), remove).data;
    assert_eq!((data.copies.len(), data.violation()), (0, None));
}

#[test]
fn damaged_folder_is_deleted_only_with_its_typed_name() {
    let fake = Fake::new(parted());
    fake.world().data.contents.state = DataState::Unreadable;
    let (review, plan) = fake.get(RemoveFolder::plan(&fake, "shop"));
    assert!(plan.is_none() && review.findings[0].remedy.contains("e2fsck"), "{review:?}");
    assert!(fake.block_on(RemoveFolder::discard(&fake, "shop", "shoe")).expect("no kill").is_err());

    let world = after(fake.into_world(), |fake| accepted(fake.get(RemoveFolder::discard(fake, "shop", "shop"))));
    assert!(world.data.copies.is_empty());
}

#[test]
fn old_removal_leaves_a_later_folder_of_the_same_name_alone() {
    for stage in [1, 3] {
        let fake = Fake::new(replicated());
        let old = failed_in(&fake, remove(&fake), stage);
        assert!(carry_through(&fake, &Job::new(&fake, "removal", remove(&fake))));
        let everywhere = plain().text.replace("name='shop'", "name='shop' data_generation='2'");
        assert!(save(&mut fake.world(), &everywhere, None));
        assert!(carry_through(&fake, &Job::new(&fake, "addition", add(&fake))));
        failure(&fake, &old);
        assert!(is_on_folder(&fake.world()));
        Action::Delete.on(&mut fake.world());
        failure(&fake, &old);
        assert_eq!(fake.world().data.copies.len(), 2);
    }
}

#[test]
fn earlier_version_does_not_bring_back_the_former_place_of_the_files() {
    let mut made_by_0_4_0 = replicated();
    made_by_0_4_0.text = made_by_0_4_0.text.replace("data_generation=\"1\"", "");
    assert!(!made_by_0_4_0.text.contains("data_generation"));
    for mut world in [replicated(), made_by_0_4_0, after(replicated(), remove)] {
        let earlier = world.earlier.clone();
        assert!(!save(&mut world, &earlier, None), "{earlier}");
    }
}

#[test]
fn version_from_before_a_removed_folder_does_not_release_the_service_from_its_files() {
    assert!(!save(&mut after(replicated(), remove), &plain().text, None));
}

#[test]
fn another_mount_point_is_announced() {
    let text = replicated().text;
    let findings = check_data(&load(&text), &load(&text.replace(DIRECTORY, "/srv/other")));
    assert!(matches!(&findings[..], [only] if only.rule == "data-unused"), "{findings:?}");
}

#[test]
fn folder_without_a_service_is_attached_with_its_files() {
    let mut world = after(parted(), add);
    Action::Enable.on(&mut world);
    assert!(is_on_folder(&world) && world.data.violation().is_none());

    let fake = Fake::new(parted());
    Action::Enable.on(&mut fake.world());
    let (review, plan) = review_addition(&fake);
    assert!(plan.is_none() && review.findings[0].text.starts_with("Both the replicated folder"), "{review:?}");
}

#[test]
fn unfinished_folder_is_completed_by_the_same_command() {
    let fake = Fake::new(plain());
    failed_in(&fake, add(&fake), 3);
    assert_eq!(owner(&fake.world(), "shop"), "n1", "the service is stopped for the first pass");
    let world = after(fake.into_world(), add);
    assert!(is_on_folder(&world) && world.data.violation().is_none());
}

#[test]
fn service_that_is_enabled_during_the_last_pass_keeps_its_files() {
    let fake = Fake::new(plain());
    fake.world().colleague = Some(|world| world.data.contents.state == DataState::Filled);
    let job = Job::new(&fake, "task", add(&fake));
    assert!(failure(&fake, &job).contains("was enabled while its files were being copied"));
    assert!(carry_through(&fake, &job) && is_on_folder(&fake.world()));
    assert_eq!(fake.world().data.violation(), None);
}

#[test]
fn files_of_an_owner_without_a_copy_are_not_left_behind() {
    let fake = Fake::new(World::new(conf(3, "<service name='shop'><ip address='10.0.0.80'/></service>")));
    fake.world().changed();
    for (source, is_refused) in [("", true), ("n2", false)] {
        let entries =
            json!({ "name": "shop", "mountpoint": DIRECTORY, "size": "1G", "nodes": "n2,n3", "source": source });
        let entries = serde_json::from_value(entries).expect("entries");
        assert_eq!(fake.block_on(AddFolder::plan(&fake, &entries)).expect("no kill").is_err(), is_refused);
    }
}

#[test]
fn removal_leaves_a_disabled_service_in_its_domain() {
    let mut world = replicated();
    world.carry_out(Command::Disable { service: shop() });
    let mut document = Document::parse(&world.text).0;
    for edit in edits::remove(&document, &shop(), "another", &"n2".into()).expect("edits") {
        apply(&mut document, &edit).expect("a possible edit");
    }
    assert!(save(&mut world, &document.print(), None));
    assert!(after(world, remove).data.has_newest(&"n2".into()));
}
