//! Rules for `<replicated>`.

use std::collections::BTreeMap;

use crate::agents::mapping::INSTANCE;
use crate::attributes::{AttributeChange, Scope, ban_name};
use crate::conf::check::{Context, Rule};
use crate::conf::services::replicated::{ELEMENT, instance, promotes_all};
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_replicated];

fn check_replicated(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let document = ctx.document;
    let Some(conf) = &reading.conf else { return };
    let mut first_users = BTreeMap::new();
    for located in reading.resources.iter().filter(|it| it.resource.kind == ELEMENT) {
        let resource = &located.resource;
        let name = &located.resource.name;
        let Some(owner) = conf.service(&located.service) else { continue };
        let service = &owner.name;
        let place = |attribute| document.attribute_place(located.element, attribute);
        if promotes_all(resource) && !owner.copies {
            let text = sentence!(
                "{name} is set to have several primaries, but {service} runs on only one node at a time",
                name,
                service
            );
            ctx.error("replicated-invalid", place("primaries"), text, "set copies=\"all\" for the service");
        } else if owner.copies && !promotes_all(resource) {
            let text = sentence!("{name} has one primary, but {service} runs on every node", name, service);
            ctx.error(
                "replicated-invalid",
                place("primaries"),
                text,
                "remove the copies attribute from the service, or set primaries=\"all\" on the resource",
            );
        }
        if resource.isolation.overlaps {
            let text = sentence!("{name} already runs on every node; __overlap has no effect", name);
            ctx.warning("overlap-ignored", place("__overlap"), text, "remove __overlap");
        }
        if owner.database.is_some() {
            let text = sentence!(
                "{service} contains both a database and {name}, whose primaries might have to run on \
                     different nodes",
                service,
                name
            );
            ctx.error(
                "replicated-invalid",
                place("name"),
                text,
                "move either the database or the replicated resource to another service",
            );
        }
        let instance = instance(resource);
        let longest = AttributeChange { scope: Scope::Cluster, name: ban_name(instance), value: None };
        let named_by = if resource.attributes.contains_key(INSTANCE) { INSTANCE } else { "name" };
        if longest.check().is_err() || instance.contains(':') {
            let text = sentence!(
                "the name {name} cannot be used, because the agent makes it part of attribute names, which \
                     allow only certain characters and a limited length",
                name
            );
            ctx.error("name-invalid", place(named_by), text, "use letters, digits, \"-\", \"_\" and \".\"");
        } else if let Some(other) = first_users.insert(instance, service) {
            let text = sentence!("{other} already has a promotable resource with the name {instance}", other, instance);
            ctx.error("instance-duplicate", place(named_by), text, "rename or remove one of them");
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::conf::{Severity, load};

    fn errors(services: &str) -> Vec<String> {
        let nodes = "<clusternodes><clusternode name='n1' nodeid='1'/></clusternodes>";
        let findings =
            load(&format!("<cluster name='c' config_version='1'>{nodes}<rm>{services}</rm></cluster>")).findings;
        findings.iter().filter(|it| it.severity == Severity::Error).map(|it| it.text.to_string()).collect()
    }

    #[test]
    fn primaries_must_fit_the_service_and_names_must_be_unique() {
        let service = |name: &str, own: &str, element: &str| {
            format!("<service name='{name}' {own}><replicated {element}/></service>")
        };
        let db = "name='db' agent='ocf:heartbeat:pgsql'";
        let all = format!("{db} primaries='all'");
        for valid in
            [service("a", "", db), service("a", "copies='all'", &all), service("a", "", "name='db' agent=' pgsql'")]
        {
            assert_eq!(errors(&valid), [""; 0]);
        }
        for (services, error) in [
            (
                service("a", "", &all),
                "replicated:db is set to have several primaries, but service:a runs on only one node at a time",
            ),
            (service("a", "copies='all'", db), "replicated:db has one primary, but service:a runs on every node"),
            (
                service("a", "", "name='my db' agent='pgsql'"),
                "the name replicated:my db cannot be used, because the agent",
            ),
            (service("a", "", "name='db' agent='ocf:../a:b'"), "agent=\"ocf:../a:b\" of replicated:db is not valid"),
            (
                service("a", "", db) + &service("b", "", "name='x' agent='redis' __instance='db'"),
                "service:a already has a promotable",
            ),
        ] {
            assert!(matches!(&errors(&services)[..], [only] if only.starts_with(error)), "{:?}", errors(&services));
        }
    }
}
