//! The service that a template writes.

use procedures::templates::{ServiceFromTemplate, review};
use serde_json::{Value, json};

use crate::fake::Fake;
use crate::world::{World, conf};

/// The attribute `overlap` and the programs in the order of their start, or the refusal.
fn written(world: World, options: &Value) -> String {
    let mut entries = json!({ "template": "nginx", "name": "shop", "address": "10.0.0.6/24" });
    entries.as_object_mut().expect("an object").extend(options.as_object().expect("an object").clone());
    let wanted: ServiceFromTemplate = serde_json::from_value(entries).expect("valid entries");
    let text = world.text.clone();
    let fake = Fake::new(world);
    let service = match fake.block_on(review(&fake, &wanted, &text)).expect("the review ends") {
        Ok(review) => review.creation.service,
        Err(refusal) => return refusal.to_string(),
    };
    let all = service.resources.iter().flat_map(|it| [it].into_iter().chain(&it.children));
    let programs = all.filter(|it| matches!(it.kind.as_str(), "systemd" | "script"));
    let names = programs.filter_map(|it| it.attributes.get("name").or(it.attributes.get("unit")).cloned());
    Vec::from_iter(service.attributes.get("overlap").cloned().into_iter().chain(names)).join(" ")
}

#[test]
fn back_ends_start_first_and_only_a_plain_web_server_overlaps_by_default() {
    for (options, expected) in [
        (json!({}), "move shop"),
        (json!({ "require_fencing": false }), "always shop"),
        (json!({ "overlap": "no" }), "shop"),
        (json!({ "template": "systemd", "unit": "haproxy" }), "move shop"),
        (json!({ "template": "systemd", "unit": "app" }), "shop"),
        (json!({ "device": "/dev/disk/by-id/a" }), "shop"),
        (json!({ "units": "mail.timer,app" }), "app shop mail.timer"),
        (json!({ "units": "app", "overlap": "move" }), "move app shop"),
        (json!({ "template": "systemd", "unit": "app", "units": "nginx,cache" }), "cache shop nginx"),
        (json!({ "template": "script", "file": "/etc/init.d/s", "units": "app" }), "app shop"),
        (json!({ "template": "redis", "units": "exporter" }), "shop exporter"),
        (
            json!({ "device": "/dev/disk/by-id/a", "overlap": "move" }),
            "shop cannot run on two nodes at once: its servers may need fs:shop, which runs on one node only",
        ),
    ] {
        assert_eq!(written(World::new(conf(2, "")), &options), expected, "{options}");
    }
    let mut mixed = World::new(conf(2, ""));
    mixed.data.is_old = true;
    assert_eq!(written(mixed, &json!({})), "shop");
}

/// The overlap and the steps of a second service for the unit that the fake nodes report, or that it is refused.
fn second_service(first_overlap: &str, options: &Value) -> String {
    let first = format!(
        "<service name='web' overlap='{first_overlap}'><ip address='10.0.0.5'/><systemd unit='redis.service'/></service>"
    );
    let mut entries = json!({ "template": "systemd", "unit": "redis", "name": "shop", "address": "10.0.0.6/24" });
    entries.as_object_mut().expect("an object").extend(options.as_object().expect("an object").clone());
    let wanted: ServiceFromTemplate = serde_json::from_value(entries).expect("valid entries");
    let text = conf(2, &first);
    let fake = Fake::new(World::new(text.clone()));
    let Ok(review) = fake.block_on(review(&fake, &wanted, &text)).expect("the review ends") else {
        return "refused".to_owned();
    };
    assert!(!review.has_errors(), "{:?}", review.findings);
    let steps = Vec::from_iter(review.creation.stages.iter().map(|stage| stage.step));
    format!("{} {steps:?}", review.creation.service.attributes["overlap"])
}

#[test]
fn only_a_server_that_runs_on_all_nodes_gets_a_second_address_and_is_not_stopped_for_it() {
    assert_eq!(second_service("always", &json!({})), "always [Save, Start]");
    assert_eq!(second_service("always", &json!({ "overlap": "move" })), "refused");
    assert_eq!(second_service("move", &json!({})), "refused");
}
