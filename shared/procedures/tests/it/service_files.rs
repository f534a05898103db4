//! The files that follow a service. Each node has one setting.

use management::wire::api::ProblemCode;
use management::wire::service_files::{CompareFiles, FilesAction, FilesStep};
use procedures::service_files::{FileChoice, SyncFiles};
use serde_json::{Value, json};
use shared::ids::{NodeName, ServiceName};

use crate::fake::Fake;
use crate::faults::{three, withstands};
use crate::world::World;

#[derive(Debug, Clone, Default)]
pub(crate) struct Files {
    setting: u8,
    version: Option<u8>,
}

pub(crate) fn compare(world: &World, node: &NodeName, query: &CompareFiles) -> Value {
    let differs =
        query.with.as_ref().is_some_and(|other| world.nodes[other].files.setting != world.nodes[node].files.setting);
    if differs { json!({ "different": ["/etc/web/a"], "replaced": ["/etc/web/a"] }) } else { json!({}) }
}

pub(crate) fn step(world: &mut World, node: &NodeName, step: FilesStep) -> Result<Value, ProblemCode> {
    let is_declared = world.conf.service(&step.service).is_some_and(|service| service.files == step.files);
    let own = &world.nodes[node].files;
    let setting = match step.action {
        FilesAction::Keep if !is_declared => own.setting,
        _ if !is_declared => return Err(ProblemCode::Refused),
        // A node without a version has taken the owner's files by itself.
        FilesAction::Keep | FilesAction::Choose { .. } => own.version.unwrap_or_default(),
        FilesAction::Take { from, .. } => world.nodes[&from].files.version.ok_or(ProblemCode::Refused)?,
    };
    world.node(node.as_str()).files = Files { setting, version: Some(setting) };
    Ok(json!({ "text": "done" }))
}

fn edited_on_standby() -> World {
    let mut world = three();
    world.node("n3").files.setting = 7;
    world
}

fn plan(fake: &Fake, from: &str) -> Option<SyncFiles> {
    let choice = FileChoice { from: from.to_owned(), ..FileChoice::default() };
    fake.get(SyncFiles::plan(fake, &ServiceName::parse("web"), &choice)).1
}

#[test]
pub(crate) fn files_of_the_chosen_node_reach_all() {
    let has_all = |world: &World| world.nodes.values().all(|node| node.files.setting == 7);
    withstands(edited_on_standby, |fake| plan(fake, " N3").expect("a plan").into(), has_all);
}

#[test]
fn source_must_be_chosen_only_if_the_nodes_differ() {
    assert!(plan(&Fake::new(three()), "").is_some());
    assert!(plan(&Fake::new(edited_on_standby()), "").is_none());
}
