//! The files that follow a service. Each node has one setting.

use management::setup::review::Loss;
use management::wire::api::ProblemCode;
use management::wire::service_files::{CompareFiles, FilesAction, FilesStep};
use model::ids::{NodeName, ServiceName};
use procedures::RunOutcome;
use procedures::service_files::{FileChoice, SyncFiles};
use serde_json::{Value, json};

use crate::administrator::save;
use crate::fake::{Fake, Fault, Job};
use crate::faults::{three, withstands};
use crate::world::World;

#[derive(Debug, Clone, Default)]
pub(crate) struct Files {
    setting: u8,
    version: Option<u8>,
    is_edited_since_review: bool,
    is_missing: bool,
}

pub(crate) fn compare(world: &World, node: &NodeName, query: &CompareFiles) -> Value {
    let differs =
        query.with.as_ref().is_some_and(|other| world.nodes[other].files.setting != world.nodes[node].files.setting);
    let list = |is_listed: bool| Vec::from_iter(is_listed.then_some("/etc/web/a"));
    let is_edited = query.is_repeated && world.nodes[node].files.is_edited_since_review;
    let missing = Vec::from_iter(world.nodes[node].files.is_missing.then_some("/etc/web"));
    json!({ "missing": missing, "different": list(differs), "replaced": list(differs), "edited": list(is_edited) })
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
    world.node(node.as_str()).files = Files { setting, version: Some(setting), ..Files::default() };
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

#[test]
fn path_that_the_source_lacks_is_a_loss_only_if_another_node_has_it() {
    for (mut world, expected) in [(three(), None), (edited_on_standby(), Some(Loss::RemovedFiles))] {
        world.node("n1").files.is_missing = true;
        let (fake, choice) = (Fake::new(world), FileChoice { from: "n1".into(), ..FileChoice::default() });
        let (review, _) = fake.get(SyncFiles::plan(&fake, &ServiceName::parse("web"), &choice));
        assert_eq!(Vec::from_iter(review.findings.iter().map(|it| it.loss)), [expected]);
    }
}

#[test]
fn version_is_refused_together_with_the_end_of_copying() {
    let fake = Fake::new(three());
    let choice = FileChoice { paths: "None".into(), version: "1".into(), ..FileChoice::default() };
    let planned = fake.block_on(SyncFiles::plan(&fake, &ServiceName::parse("web"), &choice)).expect("no kill");
    let refusal = format!("{:?}", planned.expect_err("a refusal"));
    assert!(refusal.contains("cannot restore an earlier version"), "{refusal}");
}

/// The task fails before one of its steps, and is retried after `meanwhile`. Returns whether it is then done.
fn retry(fake: &Fake, version: Option<&str>, place: usize, meanwhile: impl Fn(&mut World)) -> bool {
    let mut saved = json!(plan(fake, "n3"));
    saved["version"] = json!(version);
    let job = Job::new(fake, "task", serde_json::from_value::<SyncFiles>(saved).expect("a plan"));
    let stage = job.saved().steps[place].stage;
    fake.script().fault = Some((format!("{stage} post {}", calls::FILES_STEP.spec.path), Fault::Failure));
    assert!(matches!(fake.block_on(job.run()), Some(Ok(RunOutcome::Failed(_)))));
    meanwhile(&mut fake.world());
    matches!(fake.block_on(job.run()), Some(Ok(RunOutcome::Done)))
}

#[test]
fn retry_replaces_no_edit_that_is_newer_than_the_review() {
    for (version, node, steps) in [(None, "n1", 3), (None, "n2", 4), (Some("1-a"), "n1", 3), (Some("1-a"), "n3", 2)] {
        for place in 0..steps {
            let fake = Fake::new(edited_on_standby());
            let is_done = retry(&fake, version, place, |world| {
                let files = &mut world.node(node).files;
                (files.setting, files.is_edited_since_review) = (9, true);
            });
            assert!(!is_done && fake.world().node(node).files.setting == 9, "{version:?} {node} {place}");
        }
    }
}

#[test]
fn retry_replaces_no_newer_list_of_paths() {
    let fake = Fake::new(edited_on_standby());
    let is_done = retry(&fake, None, 0, |world| {
        let text = world.text.replacen("<service ", "<service files=\"/opt/newer\" ", 1);
        assert!(save(world, &text, None));
    });
    assert!(!is_done && fake.world().text.contains("/opt/newer"));
}
