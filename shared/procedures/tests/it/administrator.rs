//! What an administrator does between the failure of a task and its retry.

use model::conf::check::services::data::check_data;
use model::conf::{Document, Edit, Severity, apply, load};
use model::ids::{ConfVersion, ServiceName};
use model::placement::is_allowed;
use model::status::Command;
use procedures::{Plan, TaskKind};

use crate::fake::{Fake, Job};
use crate::world::World;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Enable,
    Delete,
    Undo,
    Cancel,
    FailOver,
}

use Action::{Cancel, Delete, Enable, FailOver, Undo};

pub(crate) const HABITS: [&[Action]; 7] =
    [&[Enable], &[Delete], &[Cancel], &[Enable, FailOver], &[Enable, Delete], &[Enable, Undo], &[Undo, Enable]];

/// Saves a version as luci and `ccs` do. Returns whether they accept it.
pub(crate) fn save(world: &mut World, text: &str, edit: Option<Edit>) -> bool {
    let mut document = Document::parse(text).0;
    for edit in edit.into_iter().chain([Edit::SetVersion { version: ConfVersion(world.conf.version.0 + 1) }]) {
        apply(&mut document, &edit).expect("a possible edit");
    }
    let (text, next) = (document.print(), load(&document.print()));
    let is_safe = check_data(&load(&world.text), &next).iter().all(|finding| finding.severity != Severity::Error);
    let is_accepted = is_safe && next.accept_after(&world.text).is_ok();
    if is_accepted {
        world.install(text);
    }
    is_accepted
}

impl Action {
    /// Concerns the newest service.
    pub(crate) fn on(self, world: &mut World) {
        let service = world.conf.services.last().map(|service| service.name.clone());
        let (owner, has_shop) =
            (service.as_ref().and_then(|name| world.owners.get(name)).cloned(), world.conf.service(&shop()).is_some());
        match (self, service, owner) {
            (Enable, ..) if !has_shop && world.data.has_newest(&"n1".into()) => {
                world.data.runs_by_hand = true;
                world.changed();
            }
            (Enable, Some(service), None) => world.carry_out(Command::Enable { service, on: None, by_domain: true }),
            (Delete, Some(name), _) => drop(save(world, &world.text.clone(), Some(Edit::RemoveService { name }))),
            (Undo, ..) if !world.earlier.is_empty() => drop(save(world, &world.earlier.clone(), None)),
            (FailOver, Some(service), Some(from)) => {
                let (conf, own) = (&world.conf, world.conf.service(&service).expect("a service"));
                let mut others = conf.nodes.iter().filter(|node| node.name != from && world.is_online(&node.name));
                let Some(to) = others.find(|node| is_allowed(conf, own, node.id)).map(|node| node.name.clone()) else {
                    return;
                };
                if has_shop && !world.has_storage() {
                    world.data.copy_by_hand(&from, &to);
                }
                world.carry_out(Command::Relocate { service, to: Some(to) });
            }
            _ => {}
        }
    }
}

pub(crate) fn shop() -> ServiceName {
    ServiceName::parse("shop")
}

/// Retries a task an hour after the actions. The retry may be refused.
pub(crate) fn interfere(fake: &Fake, job: &Job<'_>, actions: &[Action], case: &str) {
    let runs = |world: &World| world.data.runs_by_hand || world.owners.contains_key(&shop());
    let is_owed_a_start = matches!(&job.plan, Plan::Storage(storage) if storage.copy.is_some())
        || job.plan.kind() == TaskKind::Folder
        || matches!(job.plan, Plan::RemoveApplication(_) | Plan::MoveVolumes(_));
    for action in actions {
        action.on(&mut fake.world());
        if *action == Cancel {
            let undone = fake.block_on(procedures::cancel(job.plan.procedure(), fake, job)).expect("no kill");
            assert!(undone.is_err() || !is_owed_a_start || runs(&fake.world()), "{case}: stopped without a word");
        }
    }
    let later = fake.world().now + 3_600_000;
    fake.world().advance(later);
    if job.plan.procedure().can_retry() {
        drop(fake.block_on(job.run()));
    }
    assert_eq!(fake.world().data.violation(), None, "{case}");
}
