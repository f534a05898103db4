//! Converts resource groups to services: each resource is the only child of the one before it, so that they start from
//! left to right and stop from right to left. An incomplete group does not start automatically.

use std::collections::{BTreeMap, BTreeSet};

use super::Answers;
use super::haresources::{Group, Resource};
use super::scripts::{ConversionContext, Translation, translate};
use super::sharing::{label, share};
use crate::File;
use crate::ImportedGroup;
use crate::report::{Outcome, Report, SourceLocation, short};
use model::agents::mapping;
use model::conf::Edit;
use model::conf::edit::{Attributes, DomainNodeSpec, DomainSpec, ResourceSpec, ServiceSpec};
use model::ids::{DomainName, NodeName, ServiceName};
use model::sentence;

/// Limits the run time of an import. Real files have far fewer groups.
pub const GROUPS_MAX: usize = 50;
/// Stays within the nesting limit of cluster.conf.
pub const RESOURCES_MAX: usize = 40;

/// Cluster settings that affect the services.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cluster<'a> {
    pub(super) nodes: &'a [NodeName],
    /// New node names, keyed by the old name in lower case.
    pub(super) renamed: &'a BTreeMap<String, String>,
    pub(super) has_failback: bool,
    pub(super) ground: ConversionContext<'a>,
}

/// A group being converted.
pub(super) struct Draft<'g> {
    pub(super) group: &'g Group,
    pub(super) name: String,
    home: Option<&'g NodeName>,
    pub(super) resources: Vec<ResourceSpec>,
    /// An incomplete service does not start automatically.
    pub(super) is_complete: bool,
}

/// The edits that add the domains, shared resources and services, and a summary of each service.
pub(super) fn edits(
    groups: &[Group],
    cluster: Cluster<'_>,
    answers: &Answers,
    report: &mut Report,
) -> (Vec<Edit>, Vec<ImportedGroup>) {
    let mut names = Names::default();
    let mut drafts: Vec<Draft<'_>> = Vec::new();
    for group in groups {
        if drafts.len() == GROUPS_MAX {
            let text = sentence!("only the first {limit} groups are imported", limit = GROUPS_MAX);
            report.error(group.place, "too-many-groups", text, "split the file");
            break;
        }
        drafts.push(draft(group, cluster, &mut names, report));
    }
    check_interfaces(&drafts, report);
    drafts.iter_mut().for_each(|draft| answers.change_resources(&mut draft.resources));
    let shared = share(&mut drafts, report);
    let mut edits = domains(&drafts, cluster);
    edits.extend(shared);
    let mut imported = Vec::new();
    for draft in drafts {
        report_service(&draft, cluster, report);
        imported.push(ImportedGroup {
            service: draft.name.clone(),
            home: draft.home.cloned(),
            resources: draft.resources.iter().map(label).collect(),
            failback: cluster.has_failback && draft.home.is_some(),
            autostart: draft.is_complete,
        });
        edits.push(Edit::AddService { service: service(draft) });
    }
    (edits, imported)
}

fn draft<'g>(group: &'g Group, cluster: Cluster<'g>, names: &mut Names, report: &mut Report) -> Draft<'g> {
    let place = group.place;
    let named = cluster.renamed.get(&group.home.to_lowercase()).unwrap_or(&group.home);
    let home = cluster.nodes.iter().find(|node| node.0.eq_ignore_ascii_case(named));
    let name = names.unique("service", &service_name(group));
    let mut draft = Draft { group, name, home, resources: Vec::new(), is_complete: true };
    // A group from cib.xml can run anywhere.
    if home.is_none() && !group.home.is_empty() {
        draft.is_complete = false;
        let known: Vec<&str> = cluster.nodes.iter().take(10).map(NodeName::as_str).collect();
        let text = sentence!(
            "{name} is not one of the nodes listed in ha.cf ({nodes})",
            name = short(&group.home),
            nodes = known.join(", ")
        );
        let hint = "node names must match the output of uname -n; correct them, or import again with OLD=NEW for each wrong name";
        report.error(place, "node-unknown", text, hint);
    }
    if group.resources.is_empty() {
        draft.is_complete = false;
        report.error(
            place,
            "group-empty",
            "the group has no resources",
            "add resources to the group, or remove its line",
        );
    }
    for resource in group.resources.iter().take(RESOURCES_MAX) {
        add(resource, &mut draft, (cluster.ground, place), report);
    }
    if group.resources.len() > RESOURCES_MAX {
        draft.is_complete = false;
        let text = sentence!("only the first {limit} resources are imported", limit = RESOURCES_MAX);
        report.error(place, "too-many-resources", text, "split the group");
    }
    draft.resources.iter_mut().for_each(|resource| names.name(resource));
    ask_about_connections(&draft, report);
    draft
}

/// Heartbeat started the load balancer last, so the new node resets connections until it is running.
fn ask_about_connections(draft: &Draft<'_>, report: &mut Report) {
    let first = |kind: &str| draft.resources.iter().position(|resource| resource.kind == kind);
    let (Some(address), Some(balancer)) = (first("ip"), first("lvs")) else { return };
    if address < balancer {
        let text = "Should open connections continue when the load balancer moves to another node?";
        let default = "no, the load balancer starts after its IP addresses, as in haresources; to keep connections \
            open, make the addresses child resources of the load balancer";
        report.ask(draft.group.place, "connections", text, default);
    }
}

fn add(
    resource: &Resource,
    draft: &mut Draft<'_>,
    (ground, place): (ConversionContext<'_>, SourceLocation),
    report: &mut Report,
) {
    match translate(resource, ground, place, report) {
        Translation::Resource(spec) => {
            if draft.resources.contains(&spec) {
                let text = sentence!("{resource} appears twice in the group", resource = short(&resource.text()));
                report.note(place, "resource-twice", text, "used once");
            } else {
                draft.resources.push(spec);
            }
        }
        Translation::Needless(reason) => {
            report.note(
                place,
                "resource-dropped",
                sentence!("the resource {resource} is not needed", resource = short(&resource.text())),
                reason,
            );
        }
        Translation::Missing(reason) => {
            draft.is_complete = false;
            let text =
                sentence!("{resource} has no direct equivalent: {reason}", resource = short(&resource.text()), reason);
            let default = sentence!(
                "{service} is imported without this resource and does not start automatically",
                service = draft.name
            );
            report.ask(place, "resource-missing", text, default);
        }
    }
}

/// Names a service after its group's first address, which is how users know it. Falls back to the first resource, as in
/// Heartbeat.
fn service_name(group: &Group) -> String {
    let is_address = |resource: &&Resource| {
        matches!(resource.script.to_ascii_lowercase().as_str(), "ipaddr" | "ipaddr2" | "ipv6addr")
    };
    let address = group.resources.iter().find(is_address).and_then(|resource| resource.arguments.first());
    let address = address.and_then(|address| address.split('/').next()).filter(|address| !address.is_empty());
    let first = || group.resources.first().map_or_else(|| group.home.clone(), Resource::text);
    format!("grp-{}", plain_name(&address.map_or_else(first, str::to_owned)))
}

/// Letters, digits and dots; everything else becomes a single dash.
fn plain_name(text: &str) -> String {
    let parts = text.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '_'));
    let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    parts.join("-").chars().take(60).collect()
}

/// Names that are taken, by type.
#[derive(Default)]
struct Names {
    taken: BTreeSet<(String, String)>,
    /// The last number that was appended to a name.
    counted: BTreeMap<(String, String), u32>,
}

impl Names {
    fn unique(&mut self, kind: &str, wanted: &str) -> String {
        let key = (kind.to_owned(), wanted.to_owned());
        if self.taken.insert(key.clone()) {
            return key.1;
        }
        let count = self.counted.entry(key).or_insert(1);
        loop {
            *count += 1;
            let name = format!("{wanted}-{count}");
            if self.taken.insert((kind.to_owned(), name.clone())) {
                return name;
            }
        }
    }

    /// Names a resource whose type requires it.
    fn name(&mut self, resource: &mut ResourceSpec) {
        let requires_name = mapping::kind(&resource.kind)
            .and_then(|kind| kind.attribute("name"))
            .is_some_and(|attribute| attribute.required);
        if !requires_name {
            return;
        }
        let source = ["mountpoint", "vg_name", "file", "type"].iter().find_map(|name| resource.attributes.get(*name));
        let source = source.map_or(resource.kind.as_str(), String::as_str);
        let source = if resource.kind == "script" { source.rsplit('/').next().unwrap_or(source) } else { source };
        let base = Some(plain_name(source)).filter(|name| !name.is_empty()).unwrap_or_else(|| "root".to_owned());
        let name = self.unique(&resource.kind, &base);
        resource.attributes.insert("name".to_owned(), name);
    }
}

fn check_interfaces(drafts: &[Draft<'_>], report: &mut Report) {
    let resources = drafts.iter().flat_map(|draft| &draft.resources);
    let names: BTreeSet<&str> =
        resources.filter_map(|resource| resource.attributes.get("prefer_interface")).map(String::as_str).collect();
    if !names.is_empty() {
        let names: Vec<&str> = names.into_iter().take(10).collect();
        let text = sentence!("Does every node have an interface named {names}?", names = names.join(", "));
        let default = "the interface names are imported; if you remove prefer_interface, the cluster selects the \
            interface that matches the IP address";
        report.ask(File::Haresources.whole(), "interface-name", text, default);
    }
}

fn domain_name(home: &NodeName) -> DomainName {
    DomainName(format!("home-{home}"))
}

/// One domain for each home node; the other nodes follow in the order of `ha.cf`.
fn domains(drafts: &[Draft<'_>], cluster: Cluster<'_>) -> Vec<Edit> {
    let homes = cluster.nodes.iter().filter(|node| drafts.iter().any(|draft| draft.home == Some(*node)));
    let domain = |home: &NodeName| {
        let others = cluster.nodes.iter().filter(|node| *node != home);
        let nodes = (1..).zip([home].into_iter().chain(others));
        DomainSpec {
            name: domain_name(home),
            ordered: true,
            restricted: true,
            nofailback: !cluster.has_failback,
            nodes: nodes
                .map(|(priority, node)| DomainNodeSpec { name: node.clone(), priority: Some(priority) })
                .collect(),
        }
    };
    homes.map(|home| Edit::AddDomain { domain: domain(home) }).collect()
}

fn service(draft: Draft<'_>) -> ServiceSpec {
    let autostart = if draft.is_complete { "1" } else { "0" };
    let mut attributes: Attributes = [("autostart", autostart), ("recovery", "restart")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
    attributes.extend(draft.home.map(|home| ("domain".to_owned(), domain_name(home).0)));
    let chain = draft
        .resources
        .into_iter()
        .rev()
        .fold(Vec::new(), |children, resource| vec![ResourceSpec { children, ..resource }]);
    ServiceSpec { name: ServiceName::from(format!("service:{}", draft.name)), attributes, resources: chain }
}

fn report_service(draft: &Draft<'_>, cluster: Cluster<'_>, report: &mut Report) {
    let name = &draft.name;
    let resources = draft.resources.iter().map(label).collect::<Vec<_>>().join(" → ");
    let reason = match draft.home {
        None => sentence!("service {name} on any node: {resources}", name, resources),
        Some(home) if cluster.has_failback => {
            sentence!("service {name}, preferably on {home}, with failback: {resources}", name, home, resources)
        }
        Some(home) => {
            sentence!("service {name}, preferably on {home}, without failback: {resources}", name, home, resources)
        }
    };
    report.fate(draft.group.place, &draft.group.text, Outcome::Translated, reason);
}
