//! Compose applications: the answers of the nodes, and the procedures under faults. `n1` has the project.

use management::setup::applications::project::Project;
use management::setup::applications::{ImageSource, InspectedProject, ProjectFacts};
use model::conf::services::compose::Application;
use model::conf::services::start_order;
use model::conf::types::Service;
use model::ids::NodeName;
use procedures::Plan;
use procedures::applications::adopt::AddApplication;
use procedures::applications::move_volumes::MoveVolumes;
use procedures::applications::remove::RemoveApplication;
use procedures::applications::update::UpdateApplication;
use serde_json::{Value, json};

use crate::administrator::shop;
use crate::data::DIRECTORY;
use crate::fake::{Fake, Fault, Job};
use crate::faults::{carry_through, withstands};
use crate::folders::{accepted, after, by_hand, is_on_folder};
use crate::sample::sample;
use crate::world::World;

const STORE: &str = ".cluster\"";
pub(crate) const OLD_IMAGE: &str = "0123456789ab";
pub(crate) const NEW_IMAGE: &str = "ba9876543210";

pub(crate) fn project(node: &NodeName) -> ProjectFacts {
    let given = json!({ "directory": DIRECTORY, "images": format!("web={OLD_IMAGE}") });
    let found = (node.as_str() == "n1").then(|| InspectedProject {
        application: Application::read(|name| given[name].as_str().map(Into::into)).expect("valid"),
        project: Project::read(
            &json!({ "name": "shop", "services": { "web": { "image": "shop", "ports": [{ "published": "80" }] } } }),
        ),
        ..InspectedProject::default()
    });
    ProjectFacts { architecture: Some("x86_64".into()), runs: found.is_some(), found, ..ProjectFacts::default() }
}

pub(crate) fn step(world: &mut World, step: &Value) -> Value {
    match step["step"].as_str() {
        Some("stop") => world.data.runs_by_hand = false,
        Some("resume" | "return") => world.data.runs_by_hand = true,
        _ => {}
    }
    json!({ "text": model::sentence::Text::from("done"), "images": { "web": NEW_IMAGE }, "tags": {} })
}

/// The containers restart with every version.
pub(crate) fn resources(world: &World, service: &Service) -> Vec<Value> {
    let projects = start_order::start_order(service).into_iter().filter(|resource| resource.kind == "compose");
    projects.map(|own| json!({ "name": own.name, "depth": 0, "state": "started", "at": world.conf.version })).collect()
}

fn adopt(fake: &Fake) -> Plan {
    adopt_with(fake, None)
}

fn adopt_with(fake: &Fake, store: Option<&str>) -> Plan {
    let mut entries = json!({ "name": "shop", "directory": DIRECTORY, "address": "10.0.0.80", "size": "1G" });
    if let Some(store) = store {
        entries["store"] = store.into();
    }
    accepted(fake.get(AddApplication::plan(fake, &serde_json::from_value(entries).expect("entries"))))
}

pub(crate) fn update(fake: &Fake) -> Plan {
    fake.get(UpdateApplication::plan(fake, &shop(), ImageSource::Pull)).1.into()
}

pub(crate) fn adopted() -> World {
    after(by_hand(), adopt)
}

#[test]
pub(crate) fn application_is_adopted() {
    withstands(by_hand, adopt, |world| is_on_folder(world) && world.text.contains(STORE));
}

#[test]
pub(crate) fn application_is_updated() {
    withstands(adopted, update, |world| is_on_folder(world) && world.text.contains(NEW_IMAGE));
}

#[test]
pub(crate) fn volumes_are_moved() {
    let without_store = || {
        let world = after(by_hand(), |fake| adopt_with(fake, Some("none")));
        assert!(!world.text.contains(STORE), "it has a store already");
        world
    };
    let plan = |fake: &Fake| accepted(fake.get(MoveVolumes::plan(fake, &shop(), "")));
    withstands(without_store, plan, |world| is_on_folder(world) && world.text.contains(STORE));
}

#[test]
pub(crate) fn application_is_handed_back() {
    withstands(
        adopted,
        |fake| accepted(fake.get(RemoveApplication::plan(fake, &shop(), ""))),
        |World { data, text, .. }| {
            data.runs_by_hand && data.has_newest(&"n1".into()) && data.copies.is_empty() && !text.contains("shop")
        },
    );
}

#[test]
fn canceled_adoption_leaves_the_application_running() {
    let clean = Fake::new(by_hand());
    let plan = adopt(&clean);
    assert!(carry_through(&clean, &Job::new(&clean, "task", plan.clone())));
    let operations = std::mem::take(&mut clean.script().operations);
    for operation in sample(operations) {
        for fault in [Fault::Failure, Fault::LostReply, Fault::Kill] {
            let fake = Fake::new(by_hand());
            fake.script().fault = Some((operation.clone(), fault));
            let job = Job::new(&fake, "task", plan.clone());
            drop(fake.block_on(job.run()));
            fake.script().fault = None;
            fake.get(procedures::cancel(plan.procedure(), &fake, &job));
            let world = fake.world();
            assert_ne!(world.data.runs_by_hand, world.conf.service(&shop()).is_some(), "{fault:?} at {operation}");
        }
    }
}

#[test]
fn old_update_does_not_replace_later_images() {
    let fake = Fake::new(adopted());
    let job = Job::new(&fake, "old", update(&fake));
    fake.script().fault = Some(("3 save".into(), Fault::Failure));
    drop(fake.block_on(job.run()));
    let later = fake.world().text.replace(OLD_IMAGE, "cccccccccccc");
    assert!(crate::administrator::save(&mut fake.world(), &later, None));
    drop(fake.block_on(job.run()));
    assert!(!fake.world().text.contains(NEW_IMAGE));
}
