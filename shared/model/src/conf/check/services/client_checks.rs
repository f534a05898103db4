//! Rules for client checks.

use super::domains_and_services::services;
use crate::agents::footprint::parse_address;
use crate::conf::check::spelling::hint_of;
use crate::conf::check::{Context, Rule};
use crate::conf::document::ElementId;
use crate::conf::duration::{is_duration, parse_duration_s};
use crate::conf::elements::{CLIENT_CHECK, Values};
use crate::conf::secrets::masking;
use crate::conf::services::client_checks::{CHECKS_MAX, CheckKind, ClientCheck, ELEMENT, parse_statuses};
use crate::ids::ServiceName;
use crate::sentence;
use crate::sentence::Sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_places, check_services];

const RULE: &str = "client-check";
/// Maximum of every duration: one day.
const SECONDS_MAX: u64 = 86_400;

fn check_places(ctx: &mut Context<'_>) {
    let document = ctx.document;
    for rm in document.select("/cluster/rm") {
        for element in document.descendants(rm).into_iter().filter(|element| document.name(*element) == ELEMENT) {
            let parent = document.parent(element).unwrap_or(rm);
            if !matches!(document.name(parent), "service" | "vm") || document.parent(parent) != Some(rm) {
                let text = sentence!("a client check cannot be inside <{parent}>", parent = document.name(parent));
                ctx.error(RULE, document.place(element), text, "move this element directly under a <service> in <rm>");
            }
            if let Some(child) = document.children(element).next() {
                let text = sentence!("a client check cannot contain <{element}>", element = document.name(child));
                ctx.error(RULE, document.place(child), text, "move this element directly under a <service> in <rm>");
            }
        }
    }
}

fn check_services(ctx: &mut Context<'_>) {
    let document = ctx.document;
    let reading = ctx.reading;
    for element in services(ctx) {
        let mut elements: Vec<ElementId> = document.children_named(element, ELEMENT).collect();
        if let Some(one) = elements.get(CHECKS_MAX) {
            let text = sentence!("a service can have at most {max} client checks", max = CHECKS_MAX);
            ctx.error(
                RULE,
                document.place(*one),
                text,
                "if several client checks test the same server, keep only one of them",
            );
        }
        elements.retain(|check| check_type(ctx, *check));
        if elements.is_empty() {
            continue;
        }
        let bare = ctx.text(element, "ref").or(ctx.text(element, "name")).unwrap_or_default();
        let name = ServiceName::from(format!("{}:{bare}", document.name(element)));
        let Some(service) = reading.conf.as_ref().and_then(|conf| conf.service(&name)) else { continue };
        for (element, check) in elements.into_iter().zip(&service.checks) {
            if service.copies {
                let text = sentence!("a service with copies=\"all\" cannot have client checks");
                ctx.error(
                    RULE,
                    document.place(element),
                    text,
                    "add the client check to a service that runs on one node",
                );
                continue;
            }
            check_needs(ctx, element, check);
            check_values(ctx, element, check);
        }
    }
}

/// Returns whether the type is valid.
fn check_type(ctx: &mut Context<'_>, element: ElementId) -> bool {
    let hint = hint_of(Values::Words(&CheckKind::NAMES));
    match ctx.text(element, "type") {
        Some(word) if CheckKind::parse(word).is_some() => return true,
        Some(word) => {
            let text = sentence!("unknown type \"{word}\" of a client check", word);
            let hint = ctx.suggest(hint, word, CheckKind::NAMES.into_iter());
            ctx.error(RULE, ctx.document.attribute_place(element, "type"), text, hint);
        }
        None => ctx.error(RULE, ctx.document.place(element), sentence!("a client check has no type"), hint),
    }
    false
}

/// Reports what a check lacks to send a request.
fn check_needs(ctx: &mut Context<'_>, element: ElementId, check: &ClientCheck) {
    let is_program = check.kind == CheckKind::Program;
    let needs = [
        ("program", is_program),
        ("address", !is_program && check.address.is_none() && !check.follows_owner),
        ("port", !is_program && check.port.is_none()),
        (
            "user",
            matches!(check.kind, CheckKind::Postgresql | CheckKind::Mysql) && check.attribute("password").is_some(),
        ),
    ];
    for (attribute, _) in needs.into_iter().filter(|(name, needed)| *needed && check.attribute(name).is_none()) {
        let text = sentence!("client check {name} has no {attribute}", name = check.name, attribute);
        let hint = match attribute {
            "address" => sentence!("add an IP address to the service, or enter the address that clients use"),
            _ => sentence!("add {attribute}=\"…\"", attribute),
        };
        ctx.error(RULE, ctx.document.place(element), text, hint);
    }
}

fn check_values(ctx: &mut Context<'_>, element: ElementId, check: &ClientCheck) {
    if let Some(name) = check.attribute("name") {
        ctx.check_name("client check", element, "name", name);
    }
    for (name, value) in &check.attributes {
        let place = |ctx: &Context<'_>| ctx.document.attribute_place(element, name);
        if CLIENT_CHECK.attribute(name).is_none() {
            if !name.contains(':') {
                let text =
                    sentence!("unknown attribute {name} of <{element}>; it has no effect", name, element = ELEMENT);
                let hint = ctx.suggest("remove it", name, CLIENT_CHECK.attributes.iter().map(|known| known.name));
                ctx.warning("attribute-unknown", place(ctx), text, hint);
            }
        } else if !check.kind.has(name) {
            let text = sentence!("{name} has no effect in a check of type {kind}", name, kind = check.kind.name());
            ctx.warning("attribute-ignored", place(ctx), text, "remove it");
        } else if let Some(hint) = fault(name, value) {
            let value = masking::shown(name, value);
            let text = sentence!("{name}=\"{value}\" is not valid for <{element}>", name, value, element = ELEMENT);
            ctx.error(RULE, place(ctx), text, hint);
        }
    }
}

/// What to enter instead, if the value is invalid. Values become part of requests, so they must not end a line there.
fn fault(name: &str, value: &str) -> Option<Sentence> {
    let is_word = value.chars().all(|c| c.is_ascii_graphic());
    let values = CLIENT_CHECK.attribute(name)?.values;
    let (is_valid, hint) = match name {
        "type" | "name" | "text" => return None,
        "address" => match parse_address(value) {
            Some(address) => (
                !address.is_loopback() && !address.is_unspecified() && !address.is_multicast(),
                sentence!("enter the address that clients use"),
            ),
            None => (
                false,
                sentence!("use IP addresses, not host names, because DNS may be unavailable when the network fails"),
            ),
        },
        "port" => (value != "0", hint_of(values)),
        "interval" | "timeout" | "recover_after" => (
            is_duration(value) && (1..=SECONDS_MAX).contains(&parse_duration_s(value)),
            sentence!("enter a time from 1 s to 1 day, in seconds or with a unit: 10, 5m"),
        ),
        "path" => (value.starts_with('/') && is_word, sentence!("enter a path such as /health; write a space as %20")),
        "host" | "query" => (is_host(value, name == "host"), sentence!("enter a name such as www.example.com")),
        "status" => (parse_statuses(value).is_some(), sentence!("enter status codes or ranges: 200, 301-308")),
        "user" | "password" | "database" => (!value.chars().any(char::is_control), sentence!("remove the line break")),
        _ => (values.fit(&value.to_ascii_lowercase()), hint_of(values)),
    };
    (!is_valid).then_some(hint)
}

fn is_host(text: &str, may_have_port: bool) -> bool {
    let with_port = text.rsplit_once(':').filter(|(_, port)| may_have_port && port.parse::<u16>().is_ok());
    let name = with_port.map_or(text, |(name, _)| name);
    let is_label = |label: &str| {
        (1..=63).contains(&label.len()) && label.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
    };
    name.len() <= 253 && name.strip_suffix('.').unwrap_or(name).split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use crate::conf::{LoadedConf, Severity, load};

    fn loaded(inside: &str) -> LoadedConf {
        load(&format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/></clusternodes>\
             <rm><service name='s'>{inside}</service></rm></cluster>"
        ))
    }

    fn errors(inside: &str) -> Vec<String> {
        let errors = loaded(inside).findings.into_iter().filter(|one| one.severity == Severity::Error);
        errors.map(|one| one.text.into()).collect()
    }

    #[test]
    fn address_and_port_default_to_those_of_the_service() {
        let inside = "<clientcheck type='HTTP'/><ip address='10.0.0.9/24'><postgres-8 name='db' pgport='5433'/></ip>\
            <clientcheck type='postgres'/><clientcheck type='tcp'/><clientcheck type='tcp' address='fd00::9' port='22'/>";
        assert_eq!(errors(inside), Vec::<String>::new());
        let service = loaded(inside).conf.unwrap().services.remove(0);
        let checks: Vec<String> = service.checks.iter().map(|it| format!("{} {}", it.name, it.target())).collect();
        assert_eq!(checks, ["http 10.0.0.9:80", "postgresql 10.0.0.9:5433", "tcp 10.0.0.9:5433", "tcp#2 [fd00::9]:22"]);
        assert_eq!(service.tree.len(), 1, "a check is not a resource");
    }

    #[test]
    fn invalid_checks_are_refused_with_the_cause() {
        for (check, expected) in [
            ("", "a client check has no type"),
            ("type='htp'", "unknown type \"htp\" of a client check"),
            ("type='tcp'", "client check tcp has no port"),
            ("type='program'", "client check program has no program"),
            ("type='program' program='check.sh'", "program=\"check.sh\" is not valid for <clientcheck>"),
            ("type='mysql' password='x'", "client check mysql has no user"),
            ("type='http' address='www'", "address=\"www\" is not valid for <clientcheck>"),
            ("type='http' address='127.0.0.1'", "address=\"127.0.0.1\" is not valid for <clientcheck>"),
            ("type='http' path='/a b'", "path=\"/a b\" is not valid for <clientcheck>"),
            ("type='http' host='a&#10;b'", "host=\"a\nb\" is not valid for <clientcheck>"),
            ("type='http' status='399-200'", "status=\"399-200\" is not valid for <clientcheck>"),
            ("type='http' interval='0'", "interval=\"0\" is not valid for <clientcheck>"),
            ("type='http' on_failure='never'", "on_failure=\"never\" is not valid for <clientcheck>"),
        ] {
            assert_eq!(errors(&format!("<ip address='10.0.0.9'/><clientcheck {check}/>")), [expected], "{check}");
        }
        assert_eq!(
            errors("<script name='a' file='/a'/><clientcheck type='http'/>"),
            ["client check http has no address"]
        );
        assert_eq!(
            errors("<ip address='10.0.0.9'><clientcheck type='http'/></ip>"),
            ["a client check cannot be inside <ip>"]
        );
    }
}
