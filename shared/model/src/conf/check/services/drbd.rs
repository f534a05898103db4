//! Rules for file systems on DRBD. Only the primary can mount them, so they must be inside `<drbd>` and use its device.

use std::collections::BTreeMap;

use crate::conf::check::{Context, Rule};
use crate::conf::document::ElementId;
use crate::conf::types::Resource;
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_devices];

const DEVICES: &str = "/dev/drbd";

fn check_devices(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let resources: BTreeMap<ElementId, &Resource> =
        reading.resources.iter().map(|located| (located.element, &located.resource)).collect();
    for located in reading.resources.iter().filter(|located| located.resource.kind == "fs") {
        let name = &located.resource.name;
        let Some(device) = located.resource.attributes.get("device").map(|device| device.trim()) else { continue };
        let place = ctx.document.place(located.element);
        let parent = ctx.document.parent(located.element).and_then(|parent| resources.get(&parent));
        match parent.filter(|parent| parent.kind == "drbd") {
            Some(drbd) => {
                let resource = drbd.attributes.get("resource").map_or("", String::as_str);
                if !is_device_of(device, resource) {
                    let text = sentence!(
                        "{device} of {name} is not the device of the DRBD resource {resource}",
                        device,
                        name,
                        resource
                    );
                    let hint = sentence!(
                        "use /dev/drbd/by-res/{resource}/0, or move {name} out of {drbd}",
                        resource,
                        name,
                        drbd = drbd.name
                    );
                    ctx.warning("drbd-device", place, text, hint);
                }
            }
            // An init script or another agent can make the node the primary.
            None if parent.is_none() && device.starts_with(DEVICES) => {
                let text = sentence!(
                    "{name} is on a DRBD device, but no resource makes the node the DRBD primary before the \
                         file system is mounted",
                    name
                );
                ctx.warning("drbd-device", place, text, "move the file system resource into a <drbd> resource");
            }
            None => {}
        }
    }
}

/// Whether a device can belong to a DRBD resource. `/dev/drbd0`, labels and UUIDs do not identify the resource.
fn is_device_of(device: &str, resource: &str) -> bool {
    match device.strip_prefix("/dev/drbd/by-res/") {
        Some(rest) => rest.split('/').next() == Some(resource),
        None => device.starts_with(DEVICES) || !device.starts_with("/dev/"),
    }
}

#[cfg(test)]
mod tests {
    fn said(services: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
             {services}</rm></cluster>"
        );
        let findings = crate::conf::load(&text).findings.into_iter();
        let of_use = findings.filter(|one| ["drbd-device", "shared-by-services"].contains(&one.rule.as_str()));
        of_use.map(|one| one.text.into()).collect()
    }

    fn fs(device: &str) -> String {
        format!("<fs name='d' device='{device}' mountpoint='/srv' fstype='ext4'/>")
    }

    #[test]
    fn a_file_system_inside_drbd_is_on_its_device() {
        for (device, is_right) in [
            ("/dev/drbd0", true),
            ("/dev/drbd/by-res/r0/0", true),
            ("/dev/drbd/by-res/r0", true),
            ("UUID=1", true),
            ("/dev/drbd/by-res/r1/0", false),
            ("/dev/sdb1", false),
        ] {
            let inside = format!("<service name='s'><drbd name='x' resource='r0'>{}</drbd></service>", fs(device));
            assert_eq!(said(&inside).is_empty(), is_right, "{device}");
        }
    }

    #[test]
    fn a_file_system_on_drbd_needs_a_primary() {
        assert_eq!(said(&format!("<service name='s'>{}</service>", fs("/dev/drbd0"))).len(), 1);
        let beside = format!("<service name='s'><drbd name='x' resource='r0'/>{}</service>", fs("/dev/drbd0"));
        assert_eq!(said(&beside).len(), 1);
        let script = format!("<service name='s'><script name='x' file='/x'>{}</script></service>", fs("/dev/drbd0"));
        assert!(said(&script).is_empty());
    }

    #[test]
    fn two_services_do_not_share_a_drbd_resource() {
        let service = |name: &str| format!("<service name='{name}'><drbd name='{name}' resource='r0'/></service>");
        assert_eq!(said(&(service("a") + &service("b"))), ["service:a and service:b use the same disk drbd:r0"]);
    }
}
