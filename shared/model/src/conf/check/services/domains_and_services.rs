//! Rules for failover domains and services.

use std::collections::{BTreeMap, BTreeSet};

use crate::agents::mapping::is_true;
use crate::conf::check::{Context, Rule, as_written, without_case};
use crate::conf::document::ElementId;
use crate::conf::duration::{atoi, is_duration};
use crate::conf::services::placement::{SERVICES_MAX, read_names};
use crate::conf::types::Recovery;
use crate::conf::view;
use crate::ids::ServiceName;
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[
    check_domain_names,
    check_domain_nodes,
    check_domain_priorities,
    check_service_names,
    check_instances,
    check_service_references,
    check_service_domains,
    check_dependencies,
    check_dependency_circles,
    check_recovery,
    check_times,
    check_services_run_something,
    check_service_attributes_without_effect,
    check_migrate,
    check_words,
    check_counts,
    check_marks,
];

fn domains(ctx: &Context<'_>) -> Vec<ElementId> {
    ctx.document.select("/cluster/rm/failoverdomains/failoverdomain")
}

/// Elements of services and virtual machines in document order.
pub(in crate::conf::check) fn services(ctx: &Context<'_>) -> Vec<ElementId> {
    let rms = ctx.document.select("/cluster/rm");
    let children = rms.into_iter().flat_map(|rm| ctx.document.children(rm));
    children.filter(|child| matches!(ctx.document.name(*child), "service" | "vm")).collect()
}

fn check_domain_names(ctx: &mut Context<'_>) {
    let domains = domains(ctx);
    ctx.check_names("failover domain", &domains, "name", without_case);
}

fn check_domain_nodes(ctx: &mut Context<'_>) {
    let nodes = ctx.document.select("/cluster/clusternodes/clusternode");
    let nodes: BTreeSet<&str> = nodes.iter().filter_map(|node| ctx.document.attribute(*node, "name")).collect();
    for domain in domains(ctx) {
        let members: Vec<_> = ctx.document.children_named(domain, "failoverdomainnode").collect();
        ctx.check_names("failover domain node", &members, "name", without_case);
        for member in &members {
            if let Some(name) = ctx.document.attribute(*member, "name")
                && !name.is_empty()
                && !nodes.contains(name)
            {
                let text = sentence!("node {name} does not exist", name);
                let hint = ctx.suggest(
                    "add the node to the cluster, or remove it from this failover domain",
                    name,
                    nodes.iter().copied(),
                );
                ctx.error("unknown-reference", ctx.document.attribute_place(*member, "name"), text, hint);
            }
        }
        if !members.is_empty() {
            continue;
        }
        let name = ctx.text(domain, "name").unwrap_or_default();
        if atoi(ctx.text(domain, "restricted").unwrap_or_default()) != 0 {
            let text = sentence!("restricted failover domain {name} has no nodes: its services cannot run", name);
            ctx.error("domain-empty", ctx.document.place(domain), text, "add nodes or remove restricted=\"1\"");
        } else {
            let text = sentence!("failover domain {name} has no nodes, so it has no effect", name);
            ctx.warning("domain-empty", ctx.document.place(domain), text, "add nodes or remove the domain");
        }
    }
}

fn check_domain_priorities(ctx: &mut Context<'_>) {
    for domain in domains(ctx) {
        let ordered = atoi(ctx.text(domain, "ordered").unwrap_or_default()) != 0;
        for member in ctx.document.children_named(domain, "failoverdomainnode") {
            let Some(priority) = ctx.text(member, "priority") else { continue };
            let place = || ctx.document.attribute_place(member, "priority");
            let valid = priority.parse().is_ok_and(|number: u32| (1..=100).contains(&number));
            if ordered && !valid {
                let place = place();
                let text = sentence!("priority=\"{priority}\" is treated as 0, the highest priority", priority);
                ctx.warning("priority-invalid", place, text, "use a value from 1 (highest) to 100");
            }
        }
    }
}

fn check_service_names(ctx: &mut Context<'_>) {
    let services = services(ctx);
    for kind in ["service", "vm"] {
        let own: Vec<_> = services
            .iter()
            .copied()
            .filter(|id| ctx.document.name(*id) == kind && ctx.document.attribute(*id, "ref").is_none())
            .collect();
        ctx.check_names(if kind == "vm" { "virtual machine" } else { "service" }, &own, "name", as_written);
    }
}

/// Services with the same instance would share the files and processes of their agents.
fn check_instances(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    for element in services(ctx) {
        let (Some(name), Some(instance)) = (ctx.text(element, "name"), ctx.text(element, "instance")) else { continue };
        ctx.check_name("service", element, "instance", instance);
        let Some(service) = conf.service(&ServiceName::from(format!("service:{name}"))) else { continue };
        let users = conf.service_by_instance(service.instance()).into_iter().chain(conf.service(service.instance()));
        let mut others = users.filter(|other| other.name != service.name && other.instance() == service.instance());
        if let Some(other) = others.next() {
            let text = sentence!(
                "{name} and {other} use the same instance name, {instance}",
                name,
                other = other.name.bare(),
                instance
            );
            let hint = sentence!("rename the newer service, or change its instance attribute");
            ctx.error("instance-duplicate", ctx.document.attribute_place(element, "instance"), text, hint);
        }
    }
}

fn check_service_references(ctx: &mut Context<'_>) {
    let definitions = view::definitions(ctx.document);
    for service in services(ctx) {
        let Some(reference) = ctx.document.attribute(service, "ref") else { continue };
        let kind = ctx.document.name(service);
        if !definitions.contains_key(&(kind.to_owned(), reference.to_owned())) {
            let text = sentence!("{kind} {reference} is not defined in <resources>", kind, reference);
            let place = ctx.document.attribute_place(service, "ref");
            ctx.error(
                "unknown-reference",
                place,
                text,
                sentence!("define it in <resources>, or use <{kind} name=\"{reference}\">", kind, reference),
            );
        }
    }
}

fn check_service_domains(ctx: &mut Context<'_>) {
    let domains = domains(ctx);
    let names: Vec<&str> = domains.iter().filter_map(|domain| ctx.document.attribute(*domain, "name")).collect();
    let known: BTreeSet<String> = names.iter().map(|name| without_case(name)).collect();
    for service in services(ctx) {
        let Some(domain) = ctx.text(service, "domain") else { continue };
        if !known.contains(&without_case(domain)) {
            let text = sentence!("failover domain {domain} does not exist", domain);
            let hint = ctx.suggest("add the domain or remove the domain attribute", domain, names.iter().copied());
            ctx.error("unknown-reference", ctx.document.attribute_place(service, "domain"), text, hint);
        }
    }
}

fn check_dependencies(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let names: BTreeSet<&str> = conf.services.iter().map(|service| service.name.as_str()).collect();
    for service in services(ctx) {
        let Some(depend) = ctx.text(service, "depend") else { continue };
        let exists = |name: &ServiceName| names.contains(name.as_str());
        for depend in read_names(depend, exists).into_iter().filter(|name| !exists(name)).take(SERVICES_MAX) {
            let text = sentence!("{depend} does not exist", depend);
            let hint = ctx.suggest(
                "use depend=\"service:NAME\" or depend=\"vm:NAME\"",
                depend.as_str(),
                names.iter().copied(),
            );
            ctx.error("unknown-reference", ctx.document.attribute_place(service, "depend"), text, hint);
        }
    }
}

fn check_dependency_circles(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let circles = super::placement::in_loops(conf, false);
    for element in services(ctx) {
        let Some(name) = ctx.text(element, "name") else { continue };
        let start = ServiceName::from(format!("{}:{name}", ctx.document.name(element)));
        if circles.contains(&start) {
            let text = sentence!("{start} depends on itself and cannot start", start);
            let (attribute, hint) = match ctx.text(element, "depend") {
                Some(_) => ("depend", "remove one depend attribute to break the loop"),
                None => ("needs", "remove one needs attribute to break the loop"),
            };
            ctx.error("dependency-circle", ctx.document.attribute_place(element, attribute), text, hint);
        }
    }
}

fn check_recovery(ctx: &mut Context<'_>) {
    for service in services(ctx) {
        let Some(recovery) = ctx.text(service, "recovery") else { continue };
        if let Err(taken) = view::parse_recovery(recovery) {
            let taken = taken.name();
            let text = sentence!("unknown value recovery=\"{recovery}\"; using {taken}", recovery, taken);
            let place = ctx.document.attribute_place(service, "recovery");
            ctx.warning("recovery-unknown", place, text, Recovery::HINT);
        }
    }
}

fn check_times(ctx: &mut Context<'_>) {
    const TIMES: [&str; 5] =
        ["restart_expire_time", "__restart_expire_time", "__failure_expire_time", "interval", "timeout"];
    for rm in ctx.document.select("/cluster/rm") {
        for element in ctx.document.descendants(rm) {
            let is_action = ctx.document.name(element) == "action";
            // Agents have parameters with these names but their own syntax.
            let times = if is_action { &TIMES[3..] } else { &TIMES[..3] };
            for name in times {
                let Some(time) = ctx.text(element, name) else { continue };
                if !is_duration(time) {
                    let text = sentence!("{name}=\"{time}\" is not a valid duration", name, time);
                    let hint = "enter seconds or numbers with a unit (s, m, h, d, w, y): 90, 5m, 1h30m";
                    ctx.error("time-invalid", ctx.document.attribute_place(element, name), text, hint);
                }
            }
        }
    }
}

fn check_services_run_something(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let mut are_empty: BTreeMap<&ServiceName, bool> = BTreeMap::new();
    for service in &conf.services {
        are_empty.entry(&service.name).or_insert(service.tree.is_empty());
    }
    for element in services(ctx) {
        let Some(name) = ctx.text(element, "name").or(ctx.text(element, "ref")) else { continue };
        let name = ServiceName::from(format!("{}:{name}", ctx.document.name(element)));
        if are_empty.get(&name).copied().unwrap_or_default() {
            let text = sentence!("{name} has no resources: it starts but runs nothing", name);
            ctx.info("service-empty", ctx.document.place(element), text, "add resources");
        }
    }
}

/// Service attributes that are no longer needed, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 2] = [
    (
        "nfslock",
        "NFS exports release their locks when they stop, and an nfsserver resource moves the clients' locks to \
         the new node",
    ),
    ("nfs_client_cache", "the status checks of NFS exports query the kernel directly, so no cache is needed"),
];

fn check_service_attributes_without_effect(ctx: &mut Context<'_>) {
    let central = ctx.reading.conf.as_ref().is_some_and(|conf| conf.rm.central_processing);
    for service in services(ctx) {
        for (name, reason) in WITHOUT_EFFECT {
            if ctx.text(service, name).is_some_and(is_true) {
                let text = sentence!("{name} of <{element}> has no effect", name, element = ctx.document.name(service));
                ctx.info("attribute-ignored", ctx.document.attribute_place(service, name), text, reason);
            }
        }
        if !central && ctx.text(service, "priority").is_some_and(|priority| atoi(priority) != 0) {
            let place = ctx.document.attribute_place(service, "priority");
            let text = "priority has no effect without central_processing=\"1\"";
            ctx.info("attribute-ignored", place, text, "set <rm central_processing=\"1\">");
        }
    }
}

fn check_migrate(ctx: &mut Context<'_>) {
    for machine in services(ctx).into_iter().filter(|&element| ctx.document.name(element) == "vm").collect::<Vec<_>>() {
        let Some(how) = ctx.text(machine, "migrate").filter(|how| !matches!(*how, "live" | "pause")) else { continue };
        let text = sentence!("unknown value migrate=\"{how}\"; using live", how);
        let place = ctx.document.attribute_place(machine, "migrate");
        ctx.warning("migrate-unknown", place, text, "use live or pause");
    }
}

/// Reports service values whose meaning differs from their appearance.
fn check_words(ctx: &mut Context<'_>) {
    for service in services(ctx) {
        if let Some(value) = ctx.text(service, "autostart")
            && !matches!(value.to_ascii_lowercase().as_str(), "0" | "no" | "1" | "yes")
        {
            let text = sentence!("autostart=\"{value}\" is treated as on: the service starts automatically", value);
            let place = ctx.document.attribute_place(service, "autostart");
            ctx.warning("value-misread", place, text, "use 1 for on, 0 for off");
        }
        if let Some(value) = ctx.text(service, "depend_mode").filter(|value| !matches!(*value, "hard" | "soft")) {
            let text = sentence!("unknown value depend_mode=\"{value}\"; using hard", value);
            let place = ctx.document.attribute_place(service, "depend_mode");
            ctx.warning("value-misread", place, text, "use hard or soft");
        }
    }
}

/// These numbers are parsed up to the first non-digit, so a word becomes 0, which often means "no limit".
fn check_counts(ctx: &mut Context<'_>) {
    const COUNTS: [&str; 4] = ["max_restarts", "priority", "__max_restarts", "__max_failures"];
    for rm in ctx.document.select("/cluster/rm") {
        for element in ctx.document.descendants(rm) {
            let is_service = matches!(ctx.document.name(element), "service" | "vm");
            // Agents have parameters with these names.
            for name in if is_service { &COUNTS[..] } else { &COUNTS[2..] } {
                let Some(value) = ctx.text(element, name).filter(|value| value.parse::<u32>().is_err()) else {
                    continue;
                };
                let taken = atoi(value).max(0);
                let text = sentence!("{name}=\"{value}\" is treated as {taken}", name, value, taken);
                let place = ctx.document.attribute_place(element, name);
                ctx.warning("value-misread", place, text, "enter a whole number without a unit");
            }
        }
    }
}

/// Reports unknown values of resource marks.
fn check_marks(ctx: &mut Context<'_>) {
    const MARKS: [(&str, &[&str], &str, &str); 3] = [
        (
            "__independent_subtree",
            &["0", "no", "1", "yes", "2", "non-critical"],
            "off",
            "use 0, 1 (independent) or 2 (non-critical)",
        ),
        ("__enforce_timeouts", &["0", "no", "1", "yes"], "on", "use 1 for on, 0 for off"),
        ("__overlap", &["0", "no", "move", "always"], "no", "use always, move or no"),
    ];
    for rm in ctx.document.select("/cluster/rm") {
        for element in ctx.document.descendants(rm) {
            for (name, words, taken, hint) in MARKS {
                let Some(value) = ctx.text(element, name) else { continue };
                if !words.contains(&value.to_ascii_lowercase().as_str()) {
                    let text = sentence!("{name}=\"{value}\" is treated as {taken}", name, value, taken);
                    ctx.warning("value-misread", ctx.document.attribute_place(element, name), text, hint);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn misleading_values_are_reported() {
        let said = |attributes: &str| -> Vec<String> {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
                 <service name='s' {attributes}><script name='x' file='/etc/init.d/x' {}/></service></rm></cluster>",
                if attributes.contains("__") { attributes } else { "" }
            );
            let findings = crate::conf::load(&text).findings;
            findings.into_iter().filter(|one| one.rule == "value-misread").map(|one| one.text.into()).collect()
        };
        for attributes in ["autostart='0'", "autostart='No'", "autostart='1' depend_mode='soft' max_restarts='3'"] {
            assert_eq!(said(attributes), Vec::<String>::new(), "{attributes}");
        }
        for value in ["off", "false"] {
            let expected = format!("autostart=\"{value}\" is treated as on: the service starts automatically");
            assert_eq!(said(&format!("autostart='{value}'")), [expected]);
        }
        assert_eq!((said("exclusive='2'").len(), said("exclusive='two'").len()), (0, 1));
        assert_eq!(said("max_restarts='three'"), ["max_restarts=\"three\" is treated as 0"]);
        assert_eq!(said("depend_mode='sfot'"), ["unknown value depend_mode=\"sfot\"; using hard"]);
        assert_eq!(said("__independent_subtree='true'").len(), 2, "of the service and of the script");
    }
}
