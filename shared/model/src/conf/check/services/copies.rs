//! Rules for services that run on every node (`copies="all"`), and for those that need them (`needs`).

use super::domains_and_services::services;
use crate::conf::check::{Context, Rule};
use crate::conf::document::ElementId;
use crate::conf::services::overlap::can_overlap;
use crate::conf::types::Service;
use crate::ids::ServiceName;
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_copies, check_resources, check_needs];

/// The services with their elements.
pub(in crate::conf::check) fn located<'a>(ctx: &Context<'a>) -> Vec<(ElementId, &'a Service)> {
    let Some(conf) = &ctx.reading.conf else { return Vec::new() };
    let service = |element: ElementId| {
        let name = ctx.text(element, "name").or(ctx.text(element, "ref"))?;
        Some((element, conf.service(&ServiceName::from(format!("{}:{name}", ctx.document.name(element))))?))
    };
    services(ctx).into_iter().filter_map(service).collect()
}

fn check_copies(ctx: &mut Context<'_>) {
    for (element, service) in located(ctx) {
        let name = &service.name;
        let document = ctx.document;
        let place = |attribute| document.attribute_place(element, attribute);
        let unread = ctx.text(element, "copies").filter(|value| !service.copies && !value.eq_ignore_ascii_case("one"));
        if let Some(value) = unread {
            let text = sentence!("copies=\"{value}\" is not possible for {name}", value, name);
            ctx.error(
                "copies-invalid",
                place("copies"),
                text,
                sentence!("use copies=\"one\"; a service can also use copies=\"all\""),
            );
        }
        if service.copies && service.exclusive > 0 {
            let attribute = "exclusive";
            let text = sentence!(
                "{name} runs on every node, so it cannot use the attribute or element {attribute}",
                name,
                attribute
            );
            ctx.error("copies-invalid", place(attribute), text, sentence!("remove copies or {attribute}", attribute));
        }
    }
}

fn check_resources(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let Some(conf) = &reading.conf else { return };
    let of_copies = reading.resources.iter().filter(|it| conf.services_with_copies().contains(&it.service));
    for located in of_copies.filter(|it| !can_overlap(&it.resource)) {
        let name = &located.resource.name;
        let service = &located.service;
        let text =
            sentence!("{name} cannot run on several nodes at once, but {service} runs on every node", name, service);
        let hint =
            sentence!("move the resource to a separate service, and set needs=\"{service}\" on that service", service);
        ctx.error("copies-invalid", ctx.document.place(located.element), text, hint);
    }
}

fn check_needs(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    for (element, service) in located(ctx) {
        let has_copies = |needed: &ServiceName| {
            conf.services_with_copies().contains(needed)
                || (conf.services_with_database().contains(needed) && *needed != service.name)
        };
        for needed in service.needs.iter().filter(|needed| !has_copies(needed)) {
            let place = ctx.document.attribute_place(element, "needs");
            let text = sentence!(
                "{name} needs {needed}, which is neither a database nor a service with copies=\"all\"",
                name = service.name,
                needed
            );
            let hint = sentence!(
                "correct the name in the needs attribute; to depend on a service that runs on only one node, use \
                 the depend attribute instead"
            );
            ctx.error("unknown-reference", place, text, hint);
        }
        let is_database = |needed: &&ServiceName| conf.services_with_database().contains(*needed);
        for needed in service.needs.iter().filter(is_database).filter(|_| service.copies) {
            let text = sentence!(
                "{name} runs on every node, so its needs attribute cannot list the database {needed}",
                name = service.name,
                needed
            );
            let place = ctx.document.attribute_place(element, "needs");
            ctx.error("copies-invalid", place, text, sentence!("use depend instead"));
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
    fn only_what_can_run_everywhere_has_copies_and_only_copies_are_needed() {
        assert_eq!(
            errors(
                "<service name='a' copies='All'/><service name='b' copies='all' needs='a' depend='d'/>\
                 <vm name='c' needs='a, service:b'/><service name='d'/>"
            ),
            [""; 0]
        );
        for (services, error) in [
            ("<service name='a' copies='2'/>", "copies=\"2\" is not possible for service:a"),
            ("<vm name='a' copies='all'/>", "copies=\"all\" is not possible for vm:a"),
            (
                "<service name='a' copies='all' exclusive='1'/>",
                "service:a runs on every node, so it cannot use the attribute or element exclusive",
            ),
            ("<service name='a' copies='all' needs='a'/>", "service:a depends on itself"),
            ("<service name='a' copies='all'><ip address='10.0.0.1'/></service>", "ip:10.0.0.1 cannot run on several"),
            (
                "<service name='a'/><service name='b' needs='a'/>",
                "service:b needs service:a, which is neither a database nor",
            ),
        ] {
            assert!(matches!(&errors(services)[..], [only] if only.starts_with(error)), "{:?}", errors(services));
        }
    }
}
