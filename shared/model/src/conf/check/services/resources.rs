//! Rules for resources: definitions, references, service trees, and the mapping of attributes to current agents.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use super::domains_and_services::services;
use crate::agents::footprint::{FootprintItem, collisions, is_known_file_system, is_on_device, parse_address, things};
use crate::agents::kinds::{AttributeMapping, ResourceKind, Runs};
use crate::agents::mapping::{self, MappingError};
use crate::conf::check::spelling::{ReportedPositions, hint_of};
use crate::conf::check::{Context, Rule};
use crate::conf::document::ElementId;
use crate::conf::elements::OF_RESOURCES;
use crate::conf::services::ldirectord::{self, Fault};
use crate::conf::services::{client_checks, database_access, databases, placement, poolers, start_order};
use crate::conf::types::{Isolation, Resource};
use crate::conf::view::{self, LocatedResource};
use crate::ids::ResourceName;
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[
    check_kinds,
    check_primary_names,
    check_references,
    check_attributes_of_references,
    check_unique_values,
    check_mount_points,
    check_load_balancers,
    check_definitions_run,
    check_trees_run,
    check_attributes,
    check_attributes_of_machines,
    check_kind_notes,
    check_nesting,
    check_definitions_have_no_children,
    check_isolation,
    check_shared_use,
    check_foreign_addresses,
    check_addresses,
    check_notations_of_addresses,
    check_file_systems,
    check_scripts,
];

/// Types that are services, not resources.
fn is_service(kind: &str) -> bool {
    matches!(kind, "service" | "vm")
}

/// Elements in `<resources>`, excluding services.
fn definitions(ctx: &Context<'_>) -> Vec<ElementId> {
    let parents = ctx.document.select("/cluster/rm/resources");
    let children = parents.into_iter().flat_map(|parent| ctx.document.children(parent));
    let is_resource = |name: &str| !is_service(name) && !matches!(name, client_checks::ELEMENT | databases::ELEMENT);
    children.filter(|child| is_resource(ctx.document.name(*child))).collect()
}

/// Resource elements of all services' trees.
fn tree_elements(ctx: &Context<'_>) -> Vec<ElementId> {
    let elements = services(ctx).into_iter().flat_map(|service| ctx.document.descendants(service));
    let is_other = |name: &str| {
        matches!(
            name,
            "action"
                | client_checks::ELEMENT
                | databases::ELEMENT
                | databases::SETTING
                | database_access::ELEMENT
                | poolers::ELEMENT
        )
    };
    let is_rule = |element: ElementId| {
        placement::is_condition(ctx.document.name(element))
            && ctx.document.parent(element).is_some_and(|parent| is_service(ctx.document.name(parent)))
    };
    elements.filter(|element| !is_other(ctx.document.name(*element)) && !is_rule(*element)).collect()
}

/// Elements that define a resource: those in `<resources>` and those defined inline in a service.
fn defining(ctx: &Context<'_>) -> Vec<ElementId> {
    let inline = tree_elements(ctx).into_iter().filter(|element| ctx.document.attribute(*element, "ref").is_none());
    definitions(ctx).into_iter().chain(inline).collect()
}

fn primary<'a>(ctx: &Context<'a>, element: ElementId) -> Option<&'a str> {
    mapping::primary_value(ctx.document.name(element), |key| ctx.document.attribute(element, key))
}

fn check_kinds(ctx: &mut Context<'_>) {
    for element in definitions(ctx).into_iter().chain(tree_elements(ctx)) {
        let name = ctx.document.name(element);
        if is_service(name) {
            let text = sentence!("<{name}> is not allowed inside a service", name);
            ctx.error(
                "nesting-forbidden",
                ctx.document.place(element),
                text,
                sentence!(
                    "move the nested element directly under <rm>, and refer to it with depend=\"{name}:…\"",
                    name
                ),
            );
            continue;
        }
        match mapping::kind(name).map(|kind| kind.runs) {
            None => {
                let known = mapping::kinds().iter().map(|kind| kind.name);
                let text = sentence!("unknown resource type <{name}>", name);
                let hint =
                    ctx.suggest("use <ocf type=\"…\">, <systemd unit=\"…\"> or <script file=\"…\">", name, known);
                ctx.error("unknown-kind", ctx.document.place(element), text, hint);
            }
            Some(Runs::Not { reason }) => {
                let text = sentence!("<{name}> is no longer supported", name);
                ctx.error("no-successor", ctx.document.place(element), text, reason);
            }
            Some(_) => {}
        }
    }
}

fn check_primary_names(ctx: &mut Context<'_>) {
    let mut seen: BTreeMap<(&str, &str), ElementId> = BTreeMap::new();
    for element in defining(ctx) {
        let kind = ctx.document.name(element);
        let Some(row) = mapping::kind(kind) else { continue };
        let Some(name) = primary(ctx, element) else {
            let attribute = row.primary;
            let text = sentence!("a resource of type {kind} has no {attribute}", kind, attribute);
            let hint = sentence!("add {attribute}=\"…\", or refer to a resource with ref=\"…\"", attribute);
            ctx.error("name-missing", ctx.document.place(element), text, hint);
            continue;
        };
        let attribute = if ctx.document.attribute(element, row.primary).is_some() {
            row.primary
        } else {
            row.primary_instead.unwrap_or(row.primary)
        };
        ctx.check_name("resource", element, attribute, name);
        if let Some(first) = seen.get(&(kind, name)) {
            let text = sentence!(
                "{kind} {name} is already defined in line {line}",
                kind,
                name,
                line = ctx.document.place(*first).line
            );
            let hint = sentence!(
                "change the {attribute} of one of the two resources; to use the same resource twice, define \
                     it in <resources> and refer to it with ref=\"{name}\"",
                attribute,
                name
            );
            ctx.error("name-duplicate", ctx.document.attribute_place(element, attribute), text, hint);
        }
        seen.entry((kind, name)).or_insert(element);
    }
}

fn check_references(ctx: &mut Context<'_>) {
    let known = view::definitions(ctx.document);
    let mut inline: BTreeMap<(&str, &str), ElementId> = BTreeMap::new();
    for element in defining(ctx) {
        if let Some(name) = primary(ctx, element) {
            inline.entry((ctx.document.name(element), name)).or_insert(element);
        }
    }
    for element in tree_elements(ctx) {
        let (kind, Some(name)) = (ctx.document.name(element), ctx.document.attribute(element, "ref")) else { continue };
        if known.contains_key(&(kind.to_owned(), name.to_owned())) {
            continue;
        }
        let (text, hint) = match inline.get(&(kind, name)) {
            Some(other) => (
                sentence!(
                    "{kind} {name} is defined inside a service (line {line}), not in <resources>",
                    kind,
                    name,
                    line = ctx.document.place(*other).line
                ),
                "define the resource once in <resources>, and refer to it with ref=\"…\" in both places".into(),
            ),
            None => {
                let of_kind =
                    known.range((kind.to_owned(), String::new())..).take_while(|((other, _), _)| other == kind);
                let names = of_kind.map(|((_, name), _)| name.as_str());
                (
                    sentence!("{kind} {name} is not defined in <resources>", kind, name),
                    ctx.suggest("add it to <resources>", name, names),
                )
            }
        };
        ctx.error("unknown-reference", ctx.document.attribute_place(element, "ref"), text, hint);
    }
}

fn check_attributes_of_references(ctx: &mut Context<'_>) {
    for element in tree_elements(ctx).into_iter().chain(services(ctx)) {
        if ctx.document.attribute(element, "ref").is_none() {
            continue;
        }
        for (name, _) in ctx.document.attributes(element) {
            if name != "ref" && !name.starts_with("__") {
                let text = sentence!(
                    "the attribute {name} has no effect on an element that refers to a resource with ref",
                    name
                );
                let hint = "set the attribute in the resource's definition in <resources>, or define the resource here \
                     instead of using ref";
                ctx.warning("attribute-ignored", ctx.document.attribute_place(element, name), text, hint);
            }
        }
    }
}

/// The name of the service in whose tree an element is.
fn service_around(ctx: &Context<'_>, element: ElementId) -> Option<String> {
    let mut parents = std::iter::successors(ctx.document.parent(element), |inner| ctx.document.parent(*inner));
    let service = parents.find(|parent| is_service(ctx.document.name(*parent)))?;
    ctx.document.attribute(service, "name").map(str::to_owned)
}

fn check_unique_values(ctx: &mut Context<'_>) {
    let mut seen: BTreeMap<(&str, &str, &str), ElementId> = BTreeMap::new();
    for element in defining(ctx) {
        let kind = ctx.document.name(element);
        let Some(row) = mapping::kind(kind) else { continue };
        for attribute in row.attributes.iter().filter(|attribute| attribute.unique && attribute.name != row.primary) {
            let Some(value) = ctx.text(element, attribute.name) else { continue };
            let key = (kind, attribute.name, value);
            if let Some(first) = seen.get(&key) {
                let text = sentence!(
                    "{attribute}=\"{value}\" is also used in line {line}",
                    attribute = attribute.name,
                    value,
                    line = ctx.document.place(*first).line
                );
                let hint = match (service_around(ctx, *first), service_around(ctx, element)) {
                    (Some(one), Some(other)) if one != other => sentence!(
                        "the services {one} and {other} cannot both use this value; change it in one of them",
                        one,
                        other
                    ),
                    _ => sentence!(
                        "two resources of type {kind} cannot use the same value; define the resource once in \
                             <resources>, and refer to it with ref=\"…\"",
                        kind
                    ),
                };
                ctx.error("value-duplicate", ctx.document.attribute_place(element, attribute.name), text, hint);
            }
            seen.entry(key).or_insert(element);
        }
    }
}

fn check_mount_points(ctx: &mut Context<'_>) {
    let document = ctx.document;
    for element in defining(ctx) {
        let value = |name: &str| document.attribute(element, name);
        if let Some((attribute, path)) = mapping::relative_mount_point(document.name(element), value) {
            let text = sentence!("{attribute}=\"{path}\" is not a full path", attribute, path);
            let hint = "enter the full path, for example /srv/data";
            ctx.error("mount-point-relative", document.attribute_place(element, attribute), text, hint);
        }
    }
}

/// Reports errors that prevent ldirectord from starting.
fn check_load_balancers(ctx: &mut Context<'_>) {
    for element in defining(ctx) {
        let Some(config) = ctx.document.attribute(element, "config").filter(|_| ctx.document.name(element) == "lvs")
        else {
            continue;
        };
        for Fault { line, problem } in ldirectord::parse(config).faults {
            let place = ctx.document.attribute_place(element, "config");
            let text = problem.text();
            ctx.report(
                problem.rule(),
                problem.severity(),
                place,
                sentence!("line {line}: {text}", line, text),
                problem.hint(),
            );
        }
    }
}

/// Unused definitions must be valid too, but inherited attributes are known only where they are used.
fn check_definitions_run(ctx: &mut Context<'_>) {
    for element in definitions(ctx) {
        let kind = ctx.document.name(element);
        let (Some(row), Some(name)) = (mapping::kind(kind), primary(ctx, element)) else { continue };
        let mut attributes: BTreeMap<String, String> = ctx.document.attributes(element).iter().cloned().collect();
        for attribute in row.attributes.iter().filter(|attribute| attribute.inherits.is_some()) {
            attributes.entry(attribute.name.to_owned()).or_insert_with(|| "/".to_owned());
        }
        let resource = Resource {
            name: ResourceName(format!("{kind}:{name}")),
            kind: kind.to_owned(),
            attributes,
            isolation: Isolation::default(),
            actions: Vec::new(),
            children: Vec::new(),
        };
        check_maps(ctx, element, &resource);
    }
}

fn check_trees_run(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    for located in &reading.resources {
        // An error in a definition is reported once, at the definition; only inherited attributes can differ.
        let referred = ctx.document.attribute(located.element, "ref").is_some();
        match mapping::map(&located.resource) {
            Err(MappingError::AttributeMissing { .. }) if referred => {
                check_maps(ctx, located.element, &located.resource)
            }
            Err(_) if !referred => check_maps(ctx, located.element, &located.resource),
            _ => {}
        }
    }
}

fn check_maps(ctx: &mut Context<'_>, element: ElementId, resource: &Resource) {
    match mapping::map(resource) {
        // Reported by `check_kinds`.
        Ok(_) | Err(MappingError::UnknownKind { .. } | MappingError::NoSuccessor { .. }) => {}
        Err(error @ MappingError::AttributeMissing { attribute, .. }) => {
            ctx.error(
                "attribute-missing",
                ctx.document.place(element),
                error.sentence(),
                sentence!("add {attribute}=\"…\"", attribute),
            );
        }
        Err(MappingError::AttributeInvalid { attribute, value, reason, .. }) => {
            let text = sentence!(
                "{attribute}=\"{value}\" of {resource} is not valid",
                attribute,
                value,
                resource = resource.name
            );
            ctx.error("attribute-invalid", ctx.document.attribute_place(element, attribute), text, reason);
        }
    }
}

fn check_attributes(ctx: &mut Context<'_>) {
    let told = ReportedPositions::new(ctx);
    for element in defining(ctx) {
        let Some(row) = mapping::kind(ctx.document.name(element)) else { continue };
        for (name, value) in ctx.document.attributes(element) {
            let is_known = row.attribute(name).is_some() || row.free_attributes;
            // A blank value is equivalent to a missing attribute, and 0 enables nothing.
            if is_known && matches!(value.trim(), "" | "0" | "no" | "off" | "false")
                || OF_RESOURCES.iter().any(|attribute| attribute.name == name)
            {
                continue;
            }
            check_attribute(ctx, element, row, (name, value), &told);
        }
    }
}

/// A virtual machine is both a service and a resource; the service rules check its service attributes.
fn check_attributes_of_machines(ctx: &mut Context<'_>) {
    let told = ReportedPositions::new(ctx);
    for element in services(ctx) {
        let Some(row) = mapping::kind(ctx.document.name(element)) else { continue };
        for (name, value) in ctx.document.attributes(element) {
            let Some(attribute) = row.attribute(name) else { continue };
            let is_ignored = matches!(attribute.becomes, AttributeMapping::Ignored(_));
            let says_something = !matches!(value.trim(), "" | "0" | "no" | "off" | "false");
            if (is_ignored && says_something) || !attribute.fits(value) {
                check_attribute(ctx, element, row, (name, value), &told);
            }
        }
    }
}

fn check_attribute(
    ctx: &mut Context<'_>,
    element: ElementId,
    row: &ResourceKind,
    (name, value): (&str, &str),
    told: &ReportedPositions,
) {
    let document = ctx.document;
    let place = || document.attribute_place(element, name);
    let attribute = row.attribute(name);
    match attribute.map(|attribute| attribute.becomes) {
        Some(AttributeMapping::Ignored(reason)) => {
            ctx.info(
                "attribute-ignored",
                place(),
                sentence!("{name} of <{element}> has no effect", name, element = row.name),
                reason,
            );
        }
        Some(_) => {
            if let Some(misread) = attribute.filter(|attribute| !attribute.fits(value) && !told.knows(&place())) {
                let text =
                    sentence!("{name}=\"{value}\" is not valid for <{element}>", name, value, element = row.name);
                ctx.warning("value-misread", place(), text, hint_of(misread.values));
            }
        }
        None if row.free_attributes => {}
        None => {
            let known = row.attributes.iter().map(|attribute| attribute.name);
            let text = sentence!("unknown attribute {name} of <{element}>; it has no effect", name, element = row.name);
            let hint = ctx.suggest(
                "remove the attribute, or use an <ocf> resource, which passes any parameter to its resource agent",
                name,
                known,
            );
            ctx.warning("attribute-unknown", place(), text, hint);
        }
    }
}

fn check_kind_notes(ctx: &mut Context<'_>) {
    for element in defining(ctx) {
        if let Some(note) = mapping::kind(ctx.document.name(element)).and_then(|kind| kind.note) {
            let text =
                sentence!("<{element}> works differently than it did in RHEL 6", element = ctx.document.name(element));
            ctx.info("kind-note", ctx.document.place(element), text, note);
        }
    }
}

fn check_nesting(ctx: &mut Context<'_>) {
    for element in tree_elements(ctx) {
        let Some(parent) = ctx.document.parent(element) else { continue };
        let parent_kind = ctx.document.name(parent);
        let kind = ctx.document.name(element);
        if parent_kind == "vm" {
            let text = sentence!("a virtual machine cannot contain <{kind}>", kind);
            ctx.error(
                "nesting-forbidden",
                ctx.document.place(element),
                text,
                "move the resource out of the virtual machine into a separate service",
            );
        } else if start_order::is_forbidden_child(parent_kind, kind) {
            let text = sentence!("<{kind}> is not allowed inside <{parent_kind}>", kind, parent_kind);
            ctx.error(
                "nesting-forbidden",
                ctx.document.place(element),
                text,
                "move the inner element up one level, or into the file system resource",
            );
        }
    }
}

fn check_definitions_have_no_children(ctx: &mut Context<'_>) {
    for element in definitions(ctx) {
        let child = ctx.document.children(element).find(|child| ctx.document.name(*child) != "action");
        if let Some(child) = child {
            let text = sentence!(
                "<{element}> inside a definition in <resources> has no effect",
                element = ctx.document.name(child)
            );
            ctx.warning(
                "no-effect",
                ctx.document.place(child),
                text,
                "move the nested element into the service that uses the resource",
            );
        }
    }
}

fn check_isolation(ctx: &mut Context<'_>) {
    let mut uses: BTreeMap<(&str, &str), u32> = BTreeMap::new();
    let elements = tree_elements(ctx);
    for element in &elements {
        if let Some(name) = ctx.document.attribute(*element, "ref") {
            *uses.entry((ctx.document.name(*element), name)).or_default() += 1;
        }
    }
    for element in &elements {
        let kind = ctx.document.name(*element);
        let Some(name) = ctx.document.attribute(*element, "ref") else { continue };
        let marked =
            ctx.text(*element, "__independent_subtree").is_some_and(|value| matches!(value, "2" | "non-critical"));
        if marked && uses.get(&(kind, name)).is_some_and(|count| *count > 1) {
            let text = sentence!("{kind} {name} is used more than once and cannot be non-critical", kind, name);
            let place = ctx.document.attribute_place(*element, "__independent_subtree");
            ctx.warning(
                "isolation-ignored",
                place,
                text,
                "define it separately in each service, or remove __independent_subtree",
            );
        }
    }
    for element in &elements {
        check_limits(ctx, *element, "__max_restarts", "__restart_expire_time");
        check_limits(ctx, *element, "__max_failures", "__failure_expire_time");
    }
    for service in services(ctx) {
        if ctx.text(service, "__independent_subtree").is_some_and(|value| value != "0") {
            let text = sentence!("__independent_subtree has no effect on a service");
            let place = ctx.document.attribute_place(service, "__independent_subtree");
            ctx.info(
                "isolation-ignored",
                place,
                text,
                "set __independent_subtree on one of the resources of the service instead",
            );
        }
    }
}

/// A limit and its time window work only together.
fn check_limits(ctx: &mut Context<'_>, element: ElementId, number: &str, time: &str) {
    for (given, missing) in [(number, time), (time, number)] {
        let set = |name: &str| ctx.text(element, name).is_some_and(|value| value != "0");
        if set(given) && !set(missing) {
            let text = sentence!("{given} has no effect without {missing}", given, missing);
            let place = ctx.document.attribute_place(element, given);
            ctx.warning(
                "isolation-ignored",
                place,
                text,
                sentence!("add {missing}, or remove {given}", missing, given),
            );
        }
    }
}

/// An address or disk in two services would be active on two nodes once the services run apart. If one service has it
/// twice, stopping the second takes it away from the children of the first.
fn check_shared_use(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let resources = &reading.resources;
    let mut told = BTreeSet::new();
    for (first, second, thing) in collisions(resources.iter().map(|located| &located.resource)) {
        // Reported once per use, although a disk and its mount point both collide.
        if told.insert(second) {
            report_shared_use(ctx, &thing, &resources[first], &resources[second]);
        }
    }
}

fn report_shared_use(ctx: &mut Context<'_>, thing: &FootprintItem, first: &LocatedResource, second: &LocatedResource) {
    let service = &first.service;
    let other = &second.service;
    if service == other {
        return report_used_twice(ctx, thing, first, second);
    }
    let text = match thing {
        FootprintItem::Address(address) => {
            sentence!("{service} and {other} use the same address {address}", service, other, address)
        }
        FootprintItem::Disk(device) => {
            sentence!("{service} and {other} use the same disk {device}", service, other, device)
        }
        FootprintItem::Volume { group, .. } => {
            sentence!("{service} and {other} use the same volume group {group}", service, other, group)
        }
        FootprintItem::MountPoint { path, .. } => {
            sentence!("{service} and {other} mount different file systems at {path}", service, other, path)
        }
        FootprintItem::Server { agent, .. } => {
            sentence!(
                "the {agent} servers of {service} and {other} would conflict, because they share configuration \
                 files, PID files or directories",
                agent,
                service,
                other
            )
        }
        FootprintItem::Export { .. } => return,
    };
    let place = ctx.document.place(second.element);
    if thing.is_for_one_node() {
        let hint = sentence!(
            "use this resource in only one of the two services; as long as {service} is enabled, {other} will \
                 not start",
            other,
            service
        );
        ctx.error("shared-by-services", place, text, hint);
    } else {
        let hint = "the two services cannot run on the same node until each has its own configuration files, PID files \
             and directories";
        ctx.warning("same-files", place, text, hint);
    }
}

fn report_used_twice(ctx: &mut Context<'_>, thing: &FootprintItem, first: &LocatedResource, second: &LocatedResource) {
    let service = &first.service;
    let place = ctx.document.place(second.element);
    let is_reference = ctx.document.attribute(second.element, "ref").is_some();
    match thing {
        FootprintItem::Server { agent, .. } => {
            let text = sentence!(
                "two {agent} servers of {service} would conflict, because they share configuration files, PID \
                 files or directories",
                agent,
                service
            );
            ctx.warning("same-files", place, text, "use separate configuration files, PID files and directories");
        }
        // Duplicate definitions are reported by the uniqueness rule, except for different notations of an address.
        FootprintItem::Address(_) | FootprintItem::Disk(_) | FootprintItem::Volume { .. }
            if is_reference || matches!(thing, FootprintItem::Address(_)) =>
        {
            let (kind, name) = first.resource.name.0.split_once(':').unwrap_or_default();
            let text = sentence!("{kind} {name} is used more than once in {service}", kind, name, service);
            ctx.warning(
                "used-twice",
                place,
                text,
                "list the resource only once, and nest all resources that need it inside it",
            );
        }
        _ => {}
    }
}

/// Reports a service address that already belongs to another machine.
fn check_foreign_addresses(ctx: &mut Context<'_>) {
    let mut known = Vec::new();
    for (path, attributes) in [
        ("/cluster/clusternodes/clusternode", &["name"][..]),
        ("/cluster/clusternodes/clusternode/altname", &["name"]),
        ("/cluster/qdevice", &["host"]),
        ("/cluster/fencedevices/fencedevice", &["ip", "ipaddr", "hostname"]),
        ("/cluster/clusternodes/clusternode/fence/method/device", &["ip", "ipaddr", "hostname"]),
    ] {
        for element in ctx.document.select(path) {
            let addresses = attributes.iter().filter_map(|name| parse_address(ctx.text(element, name)?));
            known.extend(addresses.map(|address| (address, element)));
        }
    }
    let reading = ctx.reading;
    for located in &reading.resources {
        for thing in things(&located.resource) {
            let FootprintItem::Address(address) = thing else { continue };
            if let Some((_, owner)) = known.iter().find(|(other, _)| *other == address) {
                let line = ctx.document.place(*owner).line;
                let text =
                    sentence!("address {address} already belongs to another machine (line {line})", address, line);
                let hint = "choose an address that nothing but this service uses";
                ctx.error("address-taken", ctx.document.place(located.element), text, hint);
            }
        }
    }
}

/// Reports addresses that clients cannot reach or that are not host addresses.
fn check_addresses(ctx: &mut Context<'_>) {
    for element in defining(ctx).into_iter().filter(|element| ctx.document.name(*element) == "ip").collect::<Vec<_>>() {
        let Some(text) = ctx.text(element, "address") else { continue };
        let Ok((address, prefix)) = mapping::split_address(text) else { continue };
        let Some(parsed) = parse_address(address) else { continue };
        if parsed.is_loopback() {
            let text = sentence!("clients cannot reach the loopback address {address}", address);
            let hint = "use a free address on the clients' network";
            ctx.warning("address-unusable", ctx.document.attribute_place(element, "address"), text, hint);
        } else if matches!(parsed, IpAddr::V6(v6) if v6.is_unicast_link_local())
            && ctx.text(element, "prefer_interface").is_none()
        {
            let text = sentence!("the link-local address {address} needs an interface", address);
            let hint = "add prefer_interface=\"…\", or use another address";
            ctx.warning("address-unusable", ctx.document.attribute_place(element, "address"), text, hint);
        } else if is_of_many(parsed, prefix) {
            let text = sentence!("{address} is not a valid host address", address);
            let hint = "use a free address on the clients' network";
            ctx.warning("address-unusable", ctx.document.attribute_place(element, "address"), text, hint);
        }
    }
}

/// Whether an address does not identify a single host: `0.0.0.0`, a network, a broadcast or multicast address.
fn is_of_many(address: IpAddr, prefix: Option<u8>) -> bool {
    let is_edge = |address: Ipv4Addr, prefix: u8| {
        let of_host = u32::MAX.checked_shr(prefix.into()).unwrap_or(0);
        let host = address.to_bits() & of_host;
        prefix < 31 && (host == 0 || host == of_host)
    };
    address.is_unspecified()
        || address.is_multicast()
        || matches!(address, IpAddr::V4(v4) if v4.is_broadcast() || prefix.is_some_and(|prefix| is_edge(v4, prefix)))
}

/// Two definitions of one address look like two addresses.
fn check_notations_of_addresses(ctx: &mut Context<'_>) {
    let mut known: BTreeMap<IpAddr, ElementId> = BTreeMap::new();
    for element in definitions(ctx) {
        let Some(text) = ctx.text(element, "address").filter(|_| ctx.document.name(element) == "ip") else { continue };
        let Some(address) = parse_address(text) else { continue };
        let first = *known.entry(address).or_insert(element);
        let other = ctx.text(first, "address").unwrap_or_default();
        // `check_primary_names` reports exact duplicates.
        if other != text {
            let text = sentence!("{text} and {other} are the same address", text, other);
            let place = ctx.document.attribute_place(element, "address");
            ctx.warning("address-twice", place, text, "remove one of them");
        }
    }
}

/// Reports settings that `mount` rejects on every node.
fn check_file_systems(ctx: &mut Context<'_>) {
    for element in defining(ctx) {
        let kind = ctx.document.name(element);
        if !matches!(kind, "fs" | "clusterfs" | "netfs") {
            continue;
        }
        let fstype = ctx.text(element, "fstype");
        if let Some(fstype) = fstype.filter(|fstype| !is_known_file_system(fstype)) {
            let text = sentence!("unknown file system {fstype}", fstype);
            let place = ctx.document.attribute_place(element, "fstype");
            ctx.warning("file-system-unknown", place, text, "use the type that blkid shows for the device");
        }
        let device = ctx.text(element, "device").unwrap_or("/");
        if fstype.is_none_or(is_on_device) && !device.starts_with(['/', '-']) && !device.contains(['=', ':']) {
            let text = sentence!("device=\"{device}\" is not a full path", device);
            let place = ctx.document.attribute_place(element, "device");
            ctx.warning("device-relative", place, text, "enter the full path, for example /dev/vg0/data");
        }
    }
}

/// The cluster passes the action to the script.
fn check_scripts(ctx: &mut Context<'_>) {
    for element in
        defining(ctx).into_iter().filter(|element| ctx.document.name(*element) == "script").collect::<Vec<_>>()
    {
        let Some(file) = ctx.text(element, "file").filter(|file| file.contains(char::is_whitespace)) else { continue };
        let text = sentence!("file=\"{file}\" contains a space", file);
        let place = ctx.document.attribute_place(element, "file");
        ctx.warning(
            "script-arguments",
            place,
            text,
            "enter only the script's path, without arguments; the cluster adds the argument start, stop or status \
             itself",
        );
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn words_that_would_be_read_as_no_are_reported() {
        let rules = |resource: &str| -> Vec<String> {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
                 {resource}</rm></cluster>"
            );
            let findings = crate::conf::load(&text).findings.into_iter().filter(|one| one.rule == "value-misread");
            findings.map(|one| format!("{}: {}", one.text, one.hint)).collect()
        };
        let ip =
            |word: &str| rules(&format!("<service name='s'><ip address='10.0.0.1' monitor_link='{word}'/></service>"));
        for word in ["", "1", "0", "yes", "No", "on", "OFF", "true", "n", "y", "2"] {
            assert_eq!(ip(word), Vec::<String>::new(), "{word}");
        }
        assert_eq!(ip("ja"), ["monitor_link=\"ja\" is not valid for <ip>: use 1 for on, 0 for off"]);
        assert_eq!(
            rules("<resources><fs name='f' device='/dev/a' mountpoint='/a' force_unmount='maybe'/></resources>"),
            ["force_unmount=\"maybe\" is not valid for <fs>: use 1 for on, 0 for off"]
        );
        assert_eq!(
            rules("<vm name='g' xmlfile='/g.xml' hypervisor='vmware' migrate='live'/>"),
            ["hypervisor=\"vmware\" is not valid for <vm>: use one of auto, qemu, kvm, xen"]
        );
    }

    #[test]
    fn values_that_fail_at_the_first_start_are_reported() {
        let rules = |resource: &str| -> Vec<String> {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
                 <service name='s'>{resource}</service></rm></cluster>"
            );
            let findings = crate::conf::load(&text).findings.into_iter().filter(|one| one.rule != "node-not-fenced");
            findings.map(|one| format!("{} {}", one.rule, one.text)).collect()
        };
        for (address, text) in [
            ("127.0.0.1", "clients cannot reach the loopback address 127.0.0.1"),
            ("::1", "clients cannot reach the loopback address ::1"),
            ("fe80::5", "the link-local address fe80::5 needs an interface"),
            ("0.0.0.0", "0.0.0.0 is not a valid host address"),
            ("224.0.0.9", "224.0.0.9 is not a valid host address"),
            ("10.0.0.0/24", "10.0.0.0 is not a valid host address"),
            ("10.0.0.255/24", "10.0.0.255 is not a valid host address"),
        ] {
            assert_eq!(rules(&format!("<ip address='{address}'/>")), [format!("address-unusable {text}")]);
        }
        for address in ["10.0.0.255", "10.0.1.0/23", "10.0.0.0/31", "10.0.0.1/32", "2001:db8::/64"] {
            assert_eq!(rules(&format!("<ip address='{address}'/>")), Vec::<String>::new(), "{address}");
        }
        let fs = |device: &str, fstype: &str| {
            rules(&format!("<fs name='f' device='{device}' mountpoint='/srv' fstype='{fstype}'/>"))
        };
        assert_eq!(fs("/dev/vg/f", "ext5"), ["file-system-unknown unknown file system ext5"]);
        assert_eq!(fs("vg/f", "ext4"), ["device-relative device=\"vg/f\" is not a full path"]);
        for device in ["/dev/vg/f", "LABEL=f", "-L f", "UUID=1-2"] {
            assert_eq!(fs(device, "xfs"), Vec::<String>::new(), "{device}");
        }
        assert_eq!(
            rules("<script name='s' file='/etc/init.d/httpd start'/>"),
            ["script-arguments file=\"/etc/init.d/httpd start\" contains a space"]
        );
    }

    #[test]
    fn an_address_that_is_defined_in_two_notations_is_reported() {
        let text = "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
            <resources><ip address='10.0.0.5'/><ip address='10.0.0.5/24'/></resources></rm></cluster>";
        let findings = crate::conf::load(text).findings;
        assert!(
            findings.iter().any(|one| one.text == "10.0.0.5/24 and 10.0.0.5 are the same address"),
            "{findings:#?}"
        );
    }

    #[test]
    fn duplicate_use_is_reported_unless_resource_is_shareable() {
        let rules = |services: &str| -> Vec<String> {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
                 <resources><fs name='d' device='/dev/x' mountpoint='/srv' fstype='ext4'/><script name='s' file='/etc/init.d/s'/>\
                 </resources>{services}</rm></cluster>"
            );
            let findings = crate::conf::load(&text).findings;
            let of_use =
                findings.into_iter().filter(|one| ["used-twice", "shared-by-services"].contains(&one.rule.as_str()));
            of_use.map(|one| one.text.into()).collect()
        };
        let twice =
            "<service name='one'><fs ref='d'><script ref='s'/></fs><script ref='s'><fs ref='d'/></script></service>";
        assert_eq!(rules(twice), ["fs d is used more than once in service:one"]);
        let apart = "<service name='one'><fs ref='d'/><script ref='s'/></service><service name='two'><fs ref='d'/>\
                     <script ref='s'/></service>";
        assert_eq!(rules(apart), ["service:one and service:two use the same disk /dev/x"]);
        assert!(rules("<service name='one'><fs ref='d'/></service>").is_empty());
    }
}
