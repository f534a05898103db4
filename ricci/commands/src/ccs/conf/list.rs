//! Output of the `--ls…` options, in the RHEL 6 format. Passwords are masked; `--getconf` shows the file as it is.

use std::fmt::Write as _;

use model::agents::kinds::ResourceKind;
use model::agents::mapping;
use model::conf::elements::find;
use model::conf::secrets::masking::{MASK, holds_secret, shown};
use model::conf::{Document, ElementId};
use serde_json::json;

use crate::ccs::fault::CcsError;
use crate::ccs::json;

/// The sections of `--lsmisc`, with their titles.
pub(super) const MISC: [(&str, &str); 10] = [
    ("totem", "Totem"),
    ("uidgid", "UID/GID"),
    ("dlm", "DLM"),
    ("rm", "Resource Manager"),
    ("cman", "CMAN"),
    ("multicast", "Multicast"),
    ("altmulticast", "Alt Multicast"),
    ("fence_daemon", "Fence Daemon"),
    ("logging", "Logging"),
    ("logging_daemon", "  Logging Daemon"),
];

/// The output of one option; `None` if it is not a list option.
pub(in crate::ccs) fn render(command: &str, words: &[String], document: &Document) -> Option<Result<String, CcsError>> {
    Some(Ok(match command {
        "lsnodes" => named(document, "/cluster/clusternodes/clusternode"),
        "lsfencedev" => named(document, "/cluster/fencedevices/fencedevice"),
        "lsfailoverdomain" => domains(document),
        "lsfenceinst" => return Some(instances(document, words.first().map(String::as_str))),
        "lsservices" => services(document),
        "lsrules" => super::placement::list(document),
        "lsquorum" => tags(document, &[("quorumd", "Quorumd"), ("heuristic", "  heuristic")]),
        "lsmisc" => tags(document, &MISC),
        _ => return None,
    }))
}

pub(super) fn masked_attributes(document: &Document, id: ElementId) -> impl Iterator<Item = (&str, &str)> {
    document.attributes(id).iter().map(move |(name, value)| {
        let is_masked = name == "value" && holds_secret(name, |other| document.attribute(id, other));
        (name.as_str(), if is_masked { MASK } else { shown(name, value) })
    })
}

/// `a=b, c=d`.
fn attributes(document: &Document, id: ElementId, without: &str) -> String {
    let listed = masked_attributes(document, id).filter(|(name, _)| *name != without);
    Vec::from_iter(listed.map(|(name, value)| format!("{name}={value}"))).join(", ")
}

fn name(document: &Document, id: ElementId) -> &str {
    document.attribute(id, "name").unwrap_or_default()
}

fn line(document: &Document, id: ElementId, indent: &str) -> String {
    format!("{indent}{}: {}\n", name(document, id), attributes(document, id, "name"))
}

fn named(document: &Document, path: &str) -> String {
    document.select(path).into_iter().map(|id| line(document, id, "")).collect()
}

fn domains(document: &Document) -> String {
    let mut out = String::new();
    for domain in document.select("/cluster/rm/failoverdomains/failoverdomain") {
        out.push_str(&line(document, domain, ""));
        out.extend(document.children_named(domain, "failoverdomainnode").map(|node| line(document, node, "  ")));
    }
    out
}

fn instances(document: &Document, only: Option<&str>) -> Result<String, CcsError> {
    let mut out = String::new();
    for node in document.select("/cluster/clusternodes/clusternode") {
        if only.is_some_and(|only| only != name(document, node)) {
            continue;
        }
        // Writing to a String cannot fail.
        let _ = writeln!(out, "{}", name(document, node));
        let fence = document.child(node, "fence").into_iter();
        for method in fence.flat_map(|fence| document.children_named(fence, "method")) {
            let _ = writeln!(out, "  {}", name(document, method));
            out.extend(document.children_named(method, "device").map(|device| line(document, device, "    ")));
        }
        if let Some(unfence) = document.child(node, "unfence") {
            out.push_str("  <unfence>\n");
            out.extend(document.children_named(unfence, "device").map(|device| line(document, device, "    ")));
        }
    }
    match only {
        Some(only) if out.is_empty() => {
            Err(CcsError::new(format!("Node '{only}' does not currently exist in cluster.conf.")))
        }
        _ => Ok(out),
    }
}

fn services(document: &Document) -> String {
    let mut out = String::new();
    for path in ["/cluster/rm/service", "/cluster/rm/vm", "/cluster/rm/resources"] {
        for id in document.select(path) {
            tree(document, id, 0, &mut out);
        }
    }
    out
}

fn tree(document: &Document, id: ElementId, depth: usize, out: &mut String) {
    let indent = "  ".repeat(depth);
    let _ = writeln!(out, "{indent}{}: {}", document.name(id), attributes(document, id, ""));
    for child in document.children(id) {
        tree(document, child, depth + 1, out);
    }
}

fn tags(document: &Document, wanted: &[(&str, &str)]) -> String {
    let Some(root) = document.root() else { return String::new() };
    let all = document.descendants(root);
    let mut out = String::new();
    for (tag, title) in wanted {
        for id in all.iter().filter(|id| document.name(**id) == *tag) {
            let _ = writeln!(out, "{title}: {}", attributes(document, *id, ""));
        }
    }
    out
}

/// RHEL 6 did not list them.
const UNLISTED: [&str; 3] = ["name", "ref", "hardrecovery"];

/// `--lsserviceopts` and `--lsresourceopts`: all types, or the attributes of one.
pub(in crate::ccs) fn render_kinds(command: &str, only: Option<&str>) -> Result<String, CcsError> {
    let of_services = command == "lsserviceopts";
    let wanted = |kind: &&ResourceKind| of_services == (kind.name == "vm");
    let Some(only) = only else {
        let service = of_services.then_some(("service", "A group of resources"));
        let kinds = mapping::kinds().iter().filter(wanted).map(|kind| (kind.name, kind.title));
        return Ok(titles(&Vec::from_iter(service.into_iter().chain(kinds))));
    };
    if of_services && only == "service" {
        // `<service>` runs nothing itself and is not a resource type.
        let attributes = find("/cluster/rm/service").map_or(&[][..], |element| element.attributes);
        let optional = attributes.iter().map(|attribute| attribute.name).filter(|name| !UNLISTED.contains(name));
        return Ok(options_of("service - A group of resources", "name", optional));
    }
    let kind = mapping::kinds().iter().filter(wanted).find(|kind| kind.name == only);
    let kind = kind.ok_or_else(|| CcsError::new(format!("unknown type '{only}'; list all types with --{command}")))?;
    let optional = kind.attributes.iter().map(|attribute| attribute.name).filter(|name| *name != kind.primary);
    Ok(options_of(&format!("{} - {}", kind.name, kind.title), kind.primary, optional))
}

/// Types or agents, each with its title.
pub(in crate::ccs) fn titles(all: &[(&str, &str)]) -> String {
    json::extend("items", all.iter().map(|(name, title)| json!({"name": name, "title": title})));
    all.iter().map(|(name, title)| format!("{name} - {title}\n")).collect()
}

fn options_of(title: &str, primary: &str, optional: impl Iterator<Item = &'static str>) -> String {
    let optional: Vec<&str> = optional.collect();
    json::extend(
        "items",
        [primary].iter().chain(&optional).map(|name| json!({"name": name, "required": *name == primary})),
    );
    let optional: String = optional.iter().map(|name| format!("    {name}\n")).collect();
    format!("{title}\n  Required Options:\n    {primary}\n  Optional Options:\n{optional}")
}

/// Lists the parameters in a fence agent's metadata, except those common to all agents.
pub(in crate::ccs) fn render_fence_agent(agent: &str, metadata: &str) -> Result<String, CcsError> {
    const OF_EVERY_AGENT: [&str; 7] = ["verbose", "debug", "version", "help", "option", "action", "separator"];
    let (document, _) = Document::parse(metadata);
    let described = document.select("/resource-agent");
    let Some(top) = described.first() else {
        return Err(CcsError::new(format!("{agent} returned invalid metadata")));
    };
    let shortdesc = document.attribute(*top, "shortdesc").unwrap_or_default();
    let mut out = format!("{agent} - {shortdesc}\n");
    let parameters: Vec<ElementId> = document
        .select("/resource-agent/parameters/parameter")
        .into_iter()
        .filter(|id| !OF_EVERY_AGENT.contains(&name(&document, *id)))
        .collect();
    for (title, required) in [("Required", true), ("Optional", false)] {
        let _ = writeln!(out, "  {title} Options:");
        for id in parameters.iter().filter(|id| (document.attribute(**id, "required") == Some("1")) == required) {
            let default = document.child(*id, "content").and_then(|content| document.attribute(content, "default"));
            json::extend("items", [json!({"name": name(&document, *id), "required": required, "default": default})]);
            let default = default.map(|default| format!(" (default {default})")).unwrap_or_default();
            let _ = writeln!(out, "    {}{default}", name(&document, *id));
        }
    }
    Ok(out)
}
