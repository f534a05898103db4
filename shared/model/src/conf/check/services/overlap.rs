//! Rules for resources that are marked to run on several nodes: for a planned move, or always.

use std::collections::BTreeMap;

use super::copies::located;
use crate::conf::check::{Context, Rule};
use crate::conf::document::ElementId;
use crate::conf::finding::{Finding, Severity};
use crate::conf::services::overlap::{
    OVERLAP, Overlap, can_overlap, is_only_ready, obstacle, overlapping, shares_nodes,
};
use crate::conf::services::placement::service_elements;
use crate::conf::services::start_order::start_order;
use crate::conf::types::{Conf, Resource, Service};
use crate::conf::{LoadedConf, view};
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_values, check_overlap, check_always_ready];

fn check_values(ctx: &mut Context<'_>) {
    for (element, service) in located(ctx) {
        if let Some(value) = ctx.text(element, OVERLAP).filter(|_| service.overlap.is_none()) {
            let text = sentence!("{name}=\"{value}\" is treated as {taken}", name = OVERLAP, value, taken = "no");
            ctx.warning(
                "value-misread",
                ctx.document.attribute_place(element, OVERLAP),
                text,
                "use always, move or no",
            );
        }
    }
}

/// Refuses a new `overlap` that would have no effect, and a further server that would overlap although nobody has
/// decided that. It is no rule of `load`, so that a service that overlaps by default can get storage.
pub(in crate::conf::check) fn check_changes(old: &Conf, new: &LoadedConf) -> Vec<Finding> {
    let Some(conf) = &new.conf else { return Vec::new() };
    let overlaps = |service: &&Service| service.overlap.is_some_and(|it| it != Overlap::No) && !service.copies;
    let mut findings = Vec::new();
    for (element, name) in service_elements(&new.document) {
        let Some(service) = conf.service(&name).filter(overlaps) else { continue };
        let earlier = old.service_by_instance(service.instance());
        if let Some(earlier) = earlier.filter(|it| it.overlap == service.overlap) {
            findings.extend(added_server(earlier, service, new));
        } else if let Some(why) = obstacle(service) {
            let text = sentence!("{name} cannot run on two nodes at once: {why}", name = name.bare(), why);
            let place = new.document.attribute_place(element, OVERLAP);
            // A restored or copied service brings the attribute along.
            let severity = if earlier.is_some() { Severity::Error } else { Severity::Warning };
            findings.push(Finding::new("overlap-impossible", severity, place, text, sentence!("set overlap to no")));
        }
    }
    findings
}

fn added_server(earlier: &Service, service: &Service, new: &LoadedConf) -> Option<Finding> {
    let count_before = start_order(&overlapping(earlier)).len();
    let now = overlapping(service);
    let mut added = start_order(&now);
    if count_before == 0 || added.len() <= count_before {
        return None;
    }
    added.retain(|resource| start_order(earlier).iter().all(|known| known.name != resource.name));
    let undecided = view::read_located(&new.document).resources.into_iter().find(|it| {
        it.service == service.name
            && !it.resource.isolation.overlaps
            && added.iter().any(|resource| resource.name == it.resource.name)
    })?;
    let text = sentence!(
        "{name} would run on two nodes at once, because {service} has the attribute overlap",
        name = undecided.resource.name,
        service = service.name.bare()
    );
    let hint = sentence!("add __overlap=move to the resource to allow that, or __overlap=no to keep it on one node");
    let place = new.document.attribute_place(undecided.element, "__overlap");
    Some(Finding::new("overlap-undecided", Severity::Error, place, text, hint))
}

/// Reports marks that have no effect: the resource can run on only one node, or depends on a resource that moves last.
fn check_overlap(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let resources: BTreeMap<ElementId, &Resource> =
        reading.resources.iter().map(|located| (located.element, &located.resource)).collect();
    let marked = reading.resources.iter().filter(|located| located.resource.isolation.overlaps);
    for located in marked {
        let element = located.element;
        let name = &located.resource.name;
        let place = ctx.document.attribute_place(element, "__overlap");
        let parent = ctx.document.parent(element).and_then(|parent| resources.get(&parent));
        if !can_overlap(&located.resource) {
            let text = sentence!("{name} cannot run on two nodes at once; __overlap has no effect", name);
            ctx.warning("overlap-ignored", place, text, "remove __overlap");
        } else if let Some(parent) = parent.filter(|parent| !parent.isolation.overlaps || !can_overlap(parent)) {
            let text = sentence!(
                "__overlap has no effect on {name}, because it depends on {parent}, which cannot start early \
                     on the new node",
                name,
                parent = parent.name
            );
            let hint = sentence!(
                "move the resource out of {parent} so that both are at the same level, or remove __overlap",
                parent = parent.name
            );
            ctx.warning("overlap-ignored", place, text, hint);
        }
    }
}

/// Reports resources that are marked as always ready but start on other nodes only for planned moves.
fn check_always_ready(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let Some(conf) = &reading.conf else { return };
    let resources: BTreeMap<ElementId, &Resource> =
        reading.resources.iter().map(|located| (located.element, &located.resource)).collect();
    let marked = reading.resources.iter().filter(|it| it.resource.isolation.always_ready && can_overlap(&it.resource));
    let marked = marked.filter(|it| conf.service(&it.service).is_some_and(|service| !service.promotes()));
    for located in marked {
        let element = located.element;
        let name = &located.resource.name;
        let place = ctx.document.attribute_place(element, "__overlap");
        let parent = ctx.document.parent(element).and_then(|parent| resources.get(&parent));
        let Some(service) = conf.service(&located.service) else { continue };
        if let Some(parent) = parent.filter(|parent| parent.isolation.overlaps && !parent.isolation.always_ready) {
            let text = sentence!(
                "{name} cannot be kept running on all nodes, because it depends on {parent}, which does not \
                     run on all nodes",
                name,
                parent = parent.name
            );
            ctx.warning(
                "always-ignored",
                place,
                text,
                sentence!("set __overlap of {parent} to always", parent = parent.name),
            );
        } else if !shares_nodes(conf, service) {
            let text = sentence!(
                "{name} cannot be kept running on all nodes, because {service} is exclusive or conflicts with \
                     another service",
                name,
                service = service.name
            );
            ctx.warning("always-ignored", place, text, "set __overlap to move");
        } else if is_only_ready(service) && !service.copies {
            let text = sentence!(
                "{name} cannot be kept running on all nodes, because {service} would have no resource left to \
                     move in a failover",
                name,
                service = service.name
            );
            ctx.warning(
                "always-ignored",
                place,
                text,
                "add a floating IP address to the service, or set __overlap to move",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::conf::{check_successor, load};

    #[test]
    fn overlap_is_refused_where_it_has_no_effect_or_would_double_a_new_server() {
        let conf = |version: u8, (overlap, more): (&str, &str)| {
            load(&format!(
                "<cluster name='c' config_version='{version}'><rm><service name='s' overlap='{overlap}'>\
                 <ip address='10.0.0.1'/><systemd unit='nginx'/>{more}</service></rm></cluster>"
            ))
        };
        let (disk, worker) = ("<fs name='f' device='/dev/sda1' mountpoint='/www'/>", "<systemd unit='worker'/>");
        for (old, new, expected) in [
            (("", disk), ("move", disk), "overlap-impossible"),
            (("move", ""), ("move", disk), ""),
            (("", worker), ("move", worker), ""),
            (("move", ""), ("move", worker), "overlap-undecided"),
            (("move", ""), ("move", "<systemd unit='worker' __overlap='move'/>"), ""),
            (("move", ""), ("move", "<systemd unit='worker' __overlap='no'/>"), ""),
            (("move", ""), ("move", "<systemd unit='worker.timer'/>"), ""),
        ] {
            let findings = check_successor(&conf(1, old).conf.unwrap(), &conf(2, new));
            assert_eq!(String::from_iter(findings.into_iter().map(|it| it.rule)), expected, "{old:?} {new:?}");
        }
    }

    /// The findings for a service with these attributes and resources.
    fn texts(attributes: &str, inside: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes>\
             <rm><service name='web' {attributes}>{inside}</service></rm></cluster>"
        );
        let findings = load(&text).findings;
        findings.into_iter().filter(|it| it.rule == "always-ignored").map(|it| it.text.into()).collect()
    }

    #[test]
    fn resources_that_cannot_be_always_ready_are_reported() {
        let (address, web) = ("<ip address='10.0.0.1'/>", "<script name='web' file='/w' __overlap='always'/>");
        assert_eq!(texts("", &format!("{address}{web}")), Vec::<String>::new());
        let exclusive = texts("exclusive='1'", &format!("{address}{web}"));
        assert!(
            exclusive[0].ends_with("because service:web is exclusive or conflicts with another service"),
            "{exclusive:?}"
        );
        let alone = texts("", web);
        assert!(
            alone[0].ends_with("because service:web would have no resource left to move in a failover"),
            "{alone:?}"
        );
        let inside = texts("", &format!("{address}<script name='a' file='/a' __overlap='move'>{web}</script>"));
        assert!(inside[0].contains("because it depends on"), "{inside:?}");
    }
}
