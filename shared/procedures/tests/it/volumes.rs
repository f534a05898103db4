//! A new volume on a shared disk gets the files of its service.

use management::setup::review::{Finding, Loss};
use management::setup::storage::Session;
use model::status::Command;
use procedures::storage::Storage;
use serde_json::json;

use crate::administrator::shop;
use crate::data::DIRECTORY;
use crate::fake::Fake;
use crate::faults::{owner, withstands};
use crate::world::{PORTAL, TARGET, World, conf};

/// Both nodes see the disk `0x1`. The service has files on `n1`.
fn with_disk() -> World {
    let mut world = World::new(conf(2, "<service name='shop'><ip address='10.0.0.80'/></service>"));
    for node in world.nodes.values_mut() {
        node.sessions = vec![Session { portal: PORTAL.into(), target: TARGET.into() }];
    }
    world.more_storage = |world, storage| {
        if world.storage_steps.iter().any(|step| step["step"] == "create-volume") {
            let group = json!({ "name": "g", "uuid": "u", "size_bytes": 1 << 30, "free_bytes": 0 });
            storage.groups.push(serde_json::from_value(group).expect("a group"));
        }
    };
    world
}

fn review(fake: &Fake) -> (Vec<Finding>, Storage) {
    let plan = json!({
        "plan": "create-volume", "disk": "0x1", "group": "g", "volume": "v", "file_system": "ext4",
        "mountpoint": DIRECTORY, "service": "service:shop",
    });
    let (findings, steps) = fake.get(Storage::plan(fake, &serde_json::from_value(plan).expect("a plan")));
    let steps = steps.unwrap_or_else(|| panic!("{findings:?}"));
    (findings, steps)
}

fn hidden_on(findings: &[Finding]) -> Vec<&str> {
    findings
        .iter()
        .filter(|it| it.loss == Some(Loss::HiddenFiles))
        .filter_map(|it| Some(it.node.as_ref()?.as_str()))
        .collect()
}

#[test]
fn volume_gets_the_newest_files_of_its_service() {
    assert_eq!(review(&Fake::new(with_disk())).0, []);
    withstands(
        with_disk,
        |fake| review(fake).1.into(),
        |world| owner(world, "shop") == "n1" && world.data.folder_has_newest(),
    );
}

#[test]
fn owner_creates_the_volume_and_files_that_are_not_copied_are_a_loss() {
    let mut world = with_disk();
    world.data.copy_by_hand(&"n1".into(), &"n2".into());
    world.carry_out(Command::Relocate { service: shop(), to: Some("n2".into()) });
    let fake = Fake::new(world);
    let (findings, steps) = review(&fake);
    assert_eq!((hidden_on(&findings), steps.stages[1][0].0.as_str()), (vec!["n1"], "n2"));

    fake.world().data.is_old = true;
    let (findings, steps) = review(&fake);
    assert_eq!((hidden_on(&findings), steps.copy), (vec!["n1", "n2"], None));
}
