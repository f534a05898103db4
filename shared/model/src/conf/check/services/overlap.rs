//! Rules for resources that are marked to run on several nodes: for a planned move, or always.

use std::collections::BTreeMap;

use crate::conf::check::{Context, Rule};
use crate::conf::document::ElementId;
use crate::conf::services::overlap::{can_overlap, is_only_ready, shares_nodes};
use crate::conf::types::Resource;
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_overlap, check_always_ready];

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
    /// The findings for a service with these attributes and resources.
    fn texts(attributes: &str, inside: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes>\
             <rm><service name='web' {attributes}>{inside}</service></rm></cluster>"
        );
        let findings = crate::conf::load(&text).findings;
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
