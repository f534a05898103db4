//! `cib.xml`, the configuration of Heartbeat 2 with `crm on`, as haresources2cib writes it: groups of resources, each
//! with a preferred node. Produces the same groups as `haresources`; anything that format cannot express is reported.

use super::dropped::report_dropped_parameters;
use super::haresources::{ADDRESS_SCRIPT, Group, Resource};
use crate::File;
use crate::report::{Report, SourceLocation, short};
use model::conf::{Document, ElementId};
use model::sentence;

/// Scores at or above this override the preferred node's score of 100.
const STICKINESS: u32 = 100;

/// The service configuration in the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cib {
    pub groups: Vec<Group>,
    /// Whether groups return to their preferred node.
    pub has_failback: bool,
}

/// Agent parameters, in the argument order of the `haresources` scripts.
const POSITIONS: &[(&str, &[&str])] = &[
    ("Filesystem", &["device", "directory", "fstype", "options"]),
    ("LVM", &["volgrpname"]),
    ("apache", &["configfile"]),
    ("db2", &["instance"]),
    ("drbddisk", &["1"]),
];

/// The parameters of a script of the class `heartbeat`.
const NUMBERED: &[&str] = &["1", "2", "3", "4", "5"];

/// Reads the file.
pub fn parse(text: &str, report: &mut Report) -> Cib {
    if text.is_empty() {
        return Cib { groups: Vec::new(), has_failback: true };
    }
    let (document, findings) = Document::parse(text);
    if let Some(finding) = findings.first() {
        let hint = "copy the file again, while Heartbeat is stopped";
        report.error(File::Cib.line(finding.place.line), "cib-unreadable", finding.text.clone(), hint);
        return Cib { groups: Vec::new(), has_failback: true };
    }
    report_constraints(&document, report);
    let resources = document.select("/cib/configuration/resources");
    let children = resources.into_iter().flat_map(|resources| document.children(resources));
    let groups = children.filter_map(|element| read_group(&document, element, report)).collect();
    Cib { groups, has_failback: !stays(&document) }
}

fn place(document: &Document, element: ElementId) -> SourceLocation {
    File::Cib.line(document.place(element).line)
}

fn text<'d>(document: &'d Document, element: ElementId, name: &str) -> &'d str {
    document.attribute(element, name).unwrap_or_default()
}

/// Whether resources stay where they run when a better node appears.
fn stays(document: &Document) -> bool {
    let options = document.select("/cib/configuration/crm_config").into_iter().flat_map(|id| document.descendants(id));
    let mut stickiness = options.filter(|option| {
        matches!(
            text(document, *option, "name"),
            "default-resource-stickiness" | "default_resource_stickiness" | "resource-stickiness"
        )
    });
    let value = stickiness.next_back().map_or("0", |option| text(document, option, "value"));
    value.ends_with("INFINITY") && !value.starts_with('-') || value.parse().is_ok_and(|score: u32| score >= STICKINESS)
}

/// Only preferred-node constraints always have an equivalent.
fn report_constraints(document: &Document, report: &mut Report) {
    for constraints in document.select("/cib/configuration/constraints") {
        for constraint in document.children(constraints).filter(|id| document.name(*id) != "rsc_location") {
            let id = short(text(document, constraint, "id"));
            let question = sentence!(
                "Do the services have to start in a certain order or run on the same node? The constraint {id} \
                 requires this.",
                id
            );
            let default = "the services are imported as independent of each other; to make a service wait for another \
                     one, set its depend attribute";
            report.ask(place(document, constraint), "constraint", question, default);
        }
    }
}

fn read_group(document: &Document, element: ElementId, report: &mut Report) -> Option<Group> {
    let kind = document.name(element);
    let id = text(document, element, "id");
    let place = place(document, element);
    let resources = match kind {
        "primitive" => vec![read_resource(document, element, report)],
        "group" => {
            document.children_named(element, "primitive").map(|id| read_resource(document, id, report)).collect()
        }
        "clone" | "master_slave" | "master" => {
            let text = sentence!(
                "{name} runs on several nodes at once, which an imported service cannot do",
                name = short(id)
            );
            report.error(place, "clone", text, "left out; start it with systemd on each node");
            return None;
        }
        _ => return None,
    };
    let home = preferred_node(document, id).unwrap_or_default().to_lowercase();
    Some(Group { place, text: format!("{kind} {}", short(id)), home, resources })
}

/// The node with a positive score.
fn preferred_node<'d>(document: &'d Document, id: &str) -> Option<&'d str> {
    let locations = document.select("/cib/configuration/constraints/rsc_location");
    let own = locations.into_iter().filter(|location| text(document, *location, "rsc") == id);
    let rules = own.flat_map(|location| document.children_named(location, "rule"));
    let wished = rules.filter(|rule| !text(document, *rule, "score").starts_with('-'));
    let mut expressions = wished.flat_map(|rule| document.children_named(rule, "expression"));
    let found = expressions.find(|expression| {
        text(document, *expression, "attribute") == "#uname" && text(document, *expression, "operation") == "eq"
    });
    found.map(|expression| text(document, expression, "value"))
}

fn read_resource(document: &Document, primitive: ElementId, report: &mut Report) -> Resource {
    let agent = text(document, primitive, "type");
    let parameters = read_parameters(document, primitive);
    let value = |name: &str| {
        let found = parameters.iter().find(|(known, _)| *known == name);
        found.map_or_else(String::new, |(_, value)| (*value).to_owned())
    };
    let with_arguments = |names: &[&str]| {
        let mut arguments: Vec<String> = names.iter().map(|name| value(name)).collect();
        arguments.truncate(arguments.iter().rposition(|argument| !argument.is_empty()).map_or(0, |last| last + 1));
        Resource { script: agent.to_owned(), arguments }
    };
    let (resource, used): (Resource, &[&str]) = match text(document, primitive, "class") {
        "lsb" => (with_arguments(&[]), &[]),
        "ocf" if matches!(agent, "IPaddr" | "IPaddr2") => {
            let prefix = [value("cidr_netmask"), value("netmask")].concat();
            let address = [value("ip"), prefix, value("nic"), value("broadcast")].join("/");
            let arguments = vec![address.trim_end_matches('/').to_owned()];
            (
                Resource { script: ADDRESS_SCRIPT.to_owned(), arguments },
                &["ip", "cidr_netmask", "netmask", "nic", "broadcast"],
            )
        }
        "ocf" => match POSITIONS.iter().find(|(name, _)| *name == agent) {
            Some((_, names)) => (with_arguments(names), *names),
            None => {
                return Resource {
                    script: format!("ocf:{}:{agent}", text(document, primitive, "provider")),
                    arguments: parameters.iter().map(|(name, value)| format!("{name}={value}")).collect(),
                };
            }
        },
        _ => (with_arguments(NUMBERED), NUMBERED),
    };
    let dropped: Vec<&str> = parameters.iter().map(|(name, _)| *name).filter(|name| !used.contains(name)).collect();
    report_dropped_parameters(text(document, primitive, "id"), &dropped, place(document, primitive), report);
    resource
}

/// Names and values; the management tools also store states here.
fn read_parameters(document: &Document, primitive: ElementId) -> Vec<(&str, &str)> {
    let sets = document.children_named(primitive, "instance_attributes");
    let pairs = sets.flat_map(|set| document.descendants(set)).filter(|id| document.name(*id) == "nvpair");
    let pairs = pairs.map(|pair| (text(document, pair, "name"), text(document, pair, "value")));
    pairs.filter(|(name, value)| !matches!(*value, "started" | "stopped") && *name != "target_role").collect()
}
