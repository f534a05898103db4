//! The `ccs` options that change a cluster.conf, with the effects and errors of RHEL 6 (rhel6.md#ccs). Pure: takes a
//! document and arguments, returns the changed document. Unusable values that RHEL 6 accepted are caught by later
//! validation, not here.

use management::setup::fencing::watchdog_position;
use model::agents::mapping;
use model::conf::edit::{
    AttributeChanges, Attributes, DomainNodeSpec, DomainSpec, InstanceSpec, MethodSpec, ServiceSpec,
};
use model::conf::services::overlap::DRAIN;
use model::conf::{Document, Edit, ElementId, apply, new_document};
use model::ids::{ConfVersion, DomainName, NodeId, NodeName, ServiceName};

use super::section;
use crate::ccs::command_line::options::{Options, pairs};
use crate::ccs::fault::CcsError;

/// A changed configuration.
pub(in crate::ccs) struct EditedConf {
    pub(in crate::ccs) document: Document,
    /// For stdout.
    pub(in crate::ccs) said: String,
    /// An additional note for stderr.
    pub(in crate::ccs) note: Option<String>,
}

/// Fence agents that cut access instead of power. Access must be restored at boot (rhel6.md#unfencing).
const NEED_UNFENCING: [&str; 7] =
    ["fence_scsi", "fence_mpath", "fence_sanlock", "fence_brocade", "fence_cisco_mds", "fence_ifmib", "fence_sanbox2"];

/// Whether the option creates a new configuration.
pub(in crate::ccs) fn creates(command: &str) -> bool {
    command == "createcluster"
}

/// Applies one option; `None` if it is not an editing option.
pub(in crate::ccs) fn edit(
    command: &str,
    options: &Options,
    document: &Document,
) -> Option<Result<EditedConf, CcsError>> {
    let words = &options.words;
    let mut edited = EditedConf { document: document.clone(), said: String::new(), note: None };
    let done = match command {
        "createcluster" => return Some(create(words)),
        "setversion" => return Some(set_version(words, edited)),
        "incversion" => increase_version(&mut edited.document).map(|version| edited.said = format!("{version}\n")),
        _ => match one(command, words, options, &mut edited) {
            Ok(false) => return None,
            Ok(true) => increase_version(&mut edited.document).map(drop),
            Err(fault) => Err(fault),
        },
    };
    Some(done.map(|()| edited))
}

/// Returns whether this module or `section` handled the option.
fn one(command: &str, words: &[String], options: &Options, edited: &mut EditedConf) -> Result<bool, CcsError> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let document = &mut edited.document;
    match (command, &words[..]) {
        ("addnode", [name]) => {
            add_node(document, name, options)?;
            edited.said = format!("Node {name} added.\n");
        }
        ("rmnode", [name]) => remove_node(document, name)?,
        ("addalt" | "rmalt", [node, altname]) => set_altname(document, node, altname, command == "addalt")?,
        ("addmethod", [method, node]) => {
            add_method(document, method, node)?;
            edited.said = format!("Method {method} added to {node}.\n");
        }
        ("rmmethod", [method, node]) => {
            remove_method(document, method, node)?;
            edited.said = format!("Method {method} removed from {node}.\n");
        }
        ("addfencedev", [name, rest @ ..]) => add_fence_device(document, name, rest)?,
        ("rmfencedev", [name]) => remove_fence_device(document, name)?,
        ("addwatchdog", rest) => super::watchdog::add(document, &map(rest)?)?,
        ("rmwatchdog", []) => super::watchdog::remove(document)?,
        ("addfenceinst", [device, node, method, rest @ ..]) => {
            add_instance(document, (device, node, method), rest)?;
            if !options.nounfence {
                mirror_unfencing(document, device, node, rest)?;
            }
        }
        ("rmfenceinst", [device, node, method]) => {
            edited.note = remove_instance(document, device, node, method)?;
        }
        ("addunfenceinst", [device, node, rest @ ..]) => add_unfence(document, device, node, rest)?,
        ("rmunfenceinst", [device, node]) => remove_unfence(document, device, node)?,
        ("addfailoverdomain", [name, flags @ ..]) => add_domain(document, name, flags)?,
        ("rmfailoverdomain", [name]) => remove_domain(document, name)?,
        ("addfailoverdomainnode", [domain, node]) => add_domain_node(document, domain, node, None)?,
        ("addfailoverdomainnode", [domain, node, priority]) => {
            add_domain_node(document, domain, node, Some(parse_priority(priority)?))?;
        }
        ("rmfailoverdomainnode", [domain, node]) => remove_domain_node(document, domain, node)?,
        ("addresource", [kind, rest @ ..]) => add_resource(document, kind, rest)?,
        ("rmresource", [kind, rest @ ..]) => remove_resource(document, kind, rest)?,
        ("addservice" | "addvm", [name, rest @ ..]) => add_service(document, kind_of(command), name, rest)?,
        ("rmservice" | "rmvm", [name]) => remove_service(document, kind_of(command), name)?,
        ("renameservice", [name, to]) => {
            let to = to.strip_prefix("service:").unwrap_or(to).to_owned();
            apply(document, &Edit::RenameService { name: ServiceName::parse(name), to })?;
        }
        ("setservice", [name, first, rest @ ..]) => set_service(document, name, &[&[*first][..], rest].concat())?,
        ("addrule" | "rmrule", rule) => super::placement::change_rule(document, rule, command == "addrule")?,
        ("setnode" | "setnodeattr", [node, rest @ ..]) if !rest.is_empty() => {
            super::placement::set_node(document, node, rest, command == "setnodeattr")?;
        }
        ("addsubservice", [service, path, rest @ ..]) => *document = section::add_below(document, service, path, rest)?,
        ("rmsubservice", [service, path]) => *document = section::remove_below(document, service, path)?,
        ("addaction", [service, action, rest @ ..]) => {
            *document = section::add_action(document, service, action, rest)?
        }
        ("rmaction", [service, rest @ ..]) => *document = section::remove_actions(document, service, rest)?,
        _ => match section::edit(command, &words, document)? {
            Some(changed) => *document = changed,
            None if crate::ccs::is_edit_of_words(command) => {
                return Err(CcsError::usage(format!("invalid arguments for --{command}")));
            }
            None => return Ok(false),
        },
    }
    Ok(true)
}

fn kind_of(command: &str) -> &'static str {
    if command.ends_with("vm") { "vm" } else { "service" }
}

fn map(words: &[&str]) -> Result<Attributes, CcsError> {
    Ok(pairs(words)?.into_iter().collect())
}

fn create(words: &[String]) -> Result<EditedConf, CcsError> {
    let [name] = words else {
        return Err(CcsError::usage("--createcluster requires a cluster name and no other arguments"));
    };
    let document = new_document(name, &[])?;
    Ok(EditedConf { document, said: String::new(), note: None })
}

/// The version that a document carries.
pub(in crate::ccs) fn version(document: &Document) -> Result<ConfVersion, CcsError> {
    let text = document.root().and_then(|root| document.attribute(root, "config_version"));
    let number = text.and_then(|text| text.trim().parse().ok());
    number
        .map(ConfVersion)
        .ok_or_else(|| CcsError::new("cluster.conf has no config_version; set one with --setversion"))
}

fn set_version(words: &[String], mut edited: EditedConf) -> Result<EditedConf, CcsError> {
    let number = match words {
        [number] => number.parse().map_err(|_| CcsError::new(format!("invalid version '{number}'; enter a number")))?,
        _ => return Err(CcsError::usage("--setversion requires a number and no other arguments")),
    };
    apply(&mut edited.document, &Edit::SetVersion { version: ConfVersion(number) })?;
    Ok(edited)
}

fn increase_version(document: &mut Document) -> Result<ConfVersion, CcsError> {
    let next = ConfVersion(version(document)?.0.saturating_add(1));
    apply(document, &Edit::SetVersion { version: next })?;
    Ok(next)
}

fn find(document: &Document, path: &str, name: &str) -> Option<ElementId> {
    document.select(path).into_iter().find(|id| document.attribute(*id, "name") == Some(name))
}

fn find_node(document: &Document, name: &str) -> Option<ElementId> {
    find(document, "/cluster/clusternodes/clusternode", name)
}

pub(in crate::ccs) fn find_device(document: &Document, name: &str) -> Option<ElementId> {
    find(document, "/cluster/fencedevices/fencedevice", name)
}

fn add_node(document: &mut Document, name: &str, options: &Options) -> Result<(), CcsError> {
    if find_node(document, name).is_some() {
        return Err(CcsError::new(format!("Node '{name}' already exists in cluster.conf")));
    }
    if let Some(id) = options.nodeid {
        let nodes = document.select("/cluster/clusternodes/clusternode");
        if nodes.iter().any(|node| document.attribute(*node, "nodeid") == Some(&id.to_string())) {
            return Err(CcsError::new(format!("Nodeid '{id}' already exists in cluster.conf")));
        }
    }
    let id = options.nodeid.map(NodeId);
    let votes = options.votes;
    Ok(apply(document, &Edit::AddNode { name: NodeName::from(name), id, votes, altname: None })?)
}

fn remove_node(document: &mut Document, name: &str) -> Result<(), CcsError> {
    if find_node(document, name).is_none() {
        return Err(CcsError::new(format!("Unable to find node {name}")));
    }
    Ok(apply(document, &Edit::RemoveNode { name: NodeName::from(name), from_domains: true })?)
}

fn set_altname(document: &mut Document, node: &str, altname: &str, add: bool) -> Result<(), CcsError> {
    let element = node_or_fault(document, node)?;
    let present = document.child(element, "altname").and_then(|id| document.attribute(id, "name"));
    let wanted = match (add, present) {
        (true, Some(present)) if present == altname => {
            return Err(CcsError::new(format!("Alternate name {altname} for {node} already exists in cluster.conf.")));
        }
        (true, Some(present)) => {
            return Err(CcsError::new(format!(
                "{node} has the alternate name {present}; two links are supported, so remove it first with --rmalt"
            )));
        }
        (true, None) => altname,
        (false, Some(present)) if present == altname => "",
        (false, _) => return Err(CcsError::new(format!("Alternate name {altname} does not exist for {node}."))),
    };
    let edit = Edit::SetNode {
        name: NodeName::from(node),
        attributes: AttributeChanges::new(),
        altname: Some(wanted.to_owned()),
    };
    Ok(apply(document, &edit)?)
}

fn node_or_fault(document: &Document, node: &str) -> Result<ElementId, CcsError> {
    find_node(document, node)
        .ok_or_else(|| CcsError::new(format!("Node '{node}' does not currently exist in cluster.conf.")))
}

fn methods_of(document: &Document, node: &str) -> Result<Vec<MethodSpec>, CcsError> {
    node_or_fault(document, node)?;
    Ok(MethodSpec::read(document, &NodeName::from(node)).unwrap_or_default())
}

fn set_methods(document: &mut Document, node: &str, methods: Vec<MethodSpec>) -> Result<(), CcsError> {
    Ok(apply(document, &Edit::SetFenceMethods { node: NodeName::from(node), methods })?)
}

fn add_method(document: &mut Document, method: &str, node: &str) -> Result<(), CcsError> {
    let mut methods = methods_of(document, node)?;
    if methods.iter().any(|known| known.name == method) {
        return Err(CcsError::new(format!("Method '{method}' already exists in cluster.conf.")));
    }
    let at = watchdog_position(document, &methods).unwrap_or(methods.len());
    methods.insert(at, MethodSpec { name: method.to_owned(), devices: Vec::new() });
    set_methods(document, node, methods)
}

fn remove_method(document: &mut Document, method: &str, node: &str) -> Result<(), CcsError> {
    let mut methods = methods_of(document, node)
        .map_err(|_| CcsError::new(format!("Node {node} does not exist in cluster.conf.")))?;
    let before = methods.len();
    methods.retain(|known| known.name != method);
    if methods.len() == before {
        return Err(CcsError::new(format!("Method {method} is not present for {node}.")));
    }
    set_methods(document, node, methods)
}

fn add_fence_device(document: &mut Document, name: &str, words: &[&str]) -> Result<(), CcsError> {
    if find_device(document, name).is_some() {
        return Err(CcsError::new(format!("Fence device '{name}' already exists in cluster.conf.")));
    }
    let mut attributes = map(words)?;
    let Some(agent) = attributes.remove("agent") else {
        return Err(CcsError::new(format!(
            "fence device '{name}' requires agent=fence_…; list the agents with --lsfenceopts"
        )));
    };
    Ok(apply(document, &Edit::AddFenceDevice { name: name.to_owned(), agent, attributes })?)
}

fn remove_fence_device(document: &mut Document, name: &str) -> Result<(), CcsError> {
    if find_device(document, name).is_none() {
        return Err(CcsError::new(format!("Fence device '{name}' does not exist in cluster.conf.")));
    }
    Ok(apply(document, &Edit::RemoveFenceDevice { name: name.to_owned() })?)
}

fn add_instance(
    document: &mut Document,
    (device, node, method): (&str, &str, &str),
    words: &[&str],
) -> Result<(), CcsError> {
    if find_device(document, device).is_none() {
        return Err(CcsError::new(format!("Fence device '{device}' not found.")));
    }
    let mut methods = MethodSpec::read(document, &NodeName::from(node)).unwrap_or_default();
    let Some(found) = methods.iter_mut().find(|known| known.name == method) else {
        return Err(CcsError::new(format!("Method '{method}' not found in node '{node}'.")));
    };
    found.devices.push(InstanceSpec { device: device.to_owned(), attributes: map(words)? });
    set_methods(document, node, methods)
}

/// Adds unfencing, so that the device restores access at boot.
fn mirror_unfencing(document: &mut Document, device: &str, node: &str, words: &[&str]) -> Result<(), CcsError> {
    let agent = find_device(document, device).and_then(|id| document.attribute(id, "agent")).unwrap_or_default();
    if !NEED_UNFENCING.contains(&agent) {
        return Ok(());
    }
    let mut attributes = map(words)?;
    attributes.insert("action".to_owned(), "on".to_owned());
    let mirrored = InstanceSpec { device: device.to_owned(), attributes };
    let mut devices = InstanceSpec::read_unfence(document, &NodeName::from(node)).unwrap_or_default();
    if devices.contains(&mirrored) {
        return Ok(());
    }
    devices.push(mirrored);
    Ok(apply(document, &Edit::SetUnfence { node: NodeName::from(node), devices })?)
}

/// The returned note describes what was not removed.
fn remove_instance(
    document: &mut Document,
    device: &str,
    node: &str,
    method: &str,
) -> Result<Option<String>, CcsError> {
    let mut methods = MethodSpec::read(document, &NodeName::from(node)).unwrap_or_default();
    let before = methods.clone();
    for found in methods.iter_mut().filter(|known| known.name == method) {
        found.devices.retain(|instance| instance.device != device);
    }
    if methods == before {
        return Err(CcsError::new(format!(
            "Fence instance '{device}' for node '{node}' in method '{method}' does not exist in cluster.conf."
        )));
    }
    set_methods(document, node, methods)?;
    let unfenced = InstanceSpec::read_unfence(document, &NodeName::from(node)).unwrap_or_default();
    Ok(unfenced
        .iter()
        .any(|instance| instance.device == device)
        .then(|| format!("{node} still uses {device} for unfencing; remove that with --rmunfenceinst {device} {node}")))
}

fn add_unfence(document: &mut Document, device: &str, node: &str, words: &[&str]) -> Result<(), CcsError> {
    if find_device(document, device).is_none() {
        return Err(CcsError::new(format!("Fence device '{device}' not found.")));
    }
    node_or_fault(document, node)?;
    let mut devices = InstanceSpec::read_unfence(document, &NodeName::from(node)).unwrap_or_default();
    devices.push(InstanceSpec { device: device.to_owned(), attributes: map(words)? });
    Ok(apply(document, &Edit::SetUnfence { node: NodeName::from(node), devices })?)
}

fn remove_unfence(document: &mut Document, device: &str, node: &str) -> Result<(), CcsError> {
    let mut devices = InstanceSpec::read_unfence(document, &NodeName::from(node)).unwrap_or_default();
    let before = devices.len();
    devices.retain(|instance| instance.device != device);
    if devices.len() == before {
        return Err(CcsError::new(format!(
            "Unfence instance '{device}' for node '{node}' does not exist in cluster.conf."
        )));
    }
    let is_last = devices.is_empty();
    apply(document, &Edit::SetUnfence { node: NodeName::from(node), devices })?;
    let section = find_node(document, node).and_then(|id| document.child(id, "unfence"));
    if let Some(section) = section.filter(|section| is_last && document.children(*section).next().is_none()) {
        document.remove(section);
    }
    Ok(())
}

fn add_domain(document: &mut Document, name: &str, flags: &[&str]) -> Result<(), CcsError> {
    if DomainSpec::read(document, &DomainName::from(name)).is_some() {
        return Err(CcsError::new(format!("Failover domain '{name}' already exists.")));
    }
    if let Some(flag) = flags.iter().find(|flag| !matches!(**flag, "restricted" | "ordered" | "nofailback")) {
        return Err(CcsError::new(format!("Invalid option: {flag}")));
    }
    let domain = DomainSpec {
        name: DomainName::from(name),
        ordered: flags.contains(&"ordered"),
        restricted: flags.contains(&"restricted"),
        nofailback: flags.contains(&"nofailback"),
        nodes: Vec::new(),
    };
    Ok(apply(document, &Edit::AddDomain { domain })?)
}

fn remove_domain(document: &mut Document, name: &str) -> Result<(), CcsError> {
    let found = DomainSpec::read(document, &DomainName::from(name));
    let domain =
        found.ok_or_else(|| CcsError::new(format!("Unable to find failover domain '{name}' in cluster.conf file.")))?;
    Ok(apply(document, &Edit::RemoveDomain { name: domain.name })?)
}

fn parse_priority(text: &str) -> Result<u32, CcsError> {
    let wrong = |text: &str| CcsError { code: 2, ..CcsError::new(text) };
    let priority: u32 = text.parse().map_err(|_| wrong("Priority must be an integer between 1 and 100"))?;
    if (1..=100).contains(&priority) { Ok(priority) } else { Err(wrong("Priority must be between 1 and 100")) }
}

/// A node that is in the domain already gets the new priority.
fn add_domain_node(document: &mut Document, name: &str, node: &str, priority: Option<u32>) -> Result<(), CcsError> {
    let found = DomainSpec::read(document, &DomainName::from(name));
    let mut domain = found.ok_or_else(|| CcsError::new(format!("Unable to find failoverdomain '{name}'")))?;
    domain.nodes.retain(|known| known.name.as_str() != node);
    domain.nodes.push(DomainNodeSpec { name: NodeName::from(node), priority });
    Ok(apply(document, &Edit::SetDomain { name: domain.name.clone(), domain })?)
}

fn remove_domain_node(document: &mut Document, name: &str, node: &str) -> Result<(), CcsError> {
    let found = DomainSpec::read(document, &DomainName::from(name));
    let domain = found.filter(|domain| domain.nodes.iter().any(|known| known.name.as_str() == node));
    let mut domain =
        domain.ok_or_else(|| CcsError::new(format!("Unable to find node '{node}' in failover domain '{name}'.")))?;
    domain.nodes.retain(|known| known.name.as_str() != node);
    Ok(apply(document, &Edit::SetDomain { name: domain.name.clone(), domain })?)
}

fn add_resource(document: &mut Document, kind: &str, words: &[&str]) -> Result<(), CcsError> {
    let attributes = map(words)?;
    if let Some(name) = attributes.get("name") {
        let resources = document.select("/cluster/rm/resources");
        let taken = resources
            .iter()
            .flat_map(|resources| document.children_named(*resources, kind))
            .any(|id| document.attribute(id, "name") == Some(name));
        if taken {
            return Err(CcsError::new(format!("Duplicate name: {name}")));
        }
    }
    Ok(apply(document, &Edit::AddResource { kind: kind.to_owned(), attributes, actions: Vec::new() })?)
}

fn remove_resource(document: &mut Document, kind: &str, words: &[&str]) -> Result<(), CcsError> {
    let wanted = pairs(words)?;
    let matches = |id: &ElementId| {
        !wanted.is_empty() && wanted.iter().all(|(name, value)| document.attribute(*id, name) == Some(value))
    };
    let resources = document.select("/cluster/rm/resources");
    let found = resources.iter().flat_map(|resources| document.children_named(*resources, kind)).find(matches);
    let Some(id) = found else {
        return Err(CcsError::new(format!("Unable to find matching resource: {kind}, {}", words.join(", "))));
    };
    match mapping::primary_value(kind, |key| document.attribute(id, key)).map(str::to_owned) {
        Some(name) => apply(document, &Edit::RemoveResource { kind: kind.to_owned(), name })?,
        None => document.remove(id),
    }
    Ok(())
}

fn add_service(document: &mut Document, kind: &str, name: &str, words: &[&str]) -> Result<(), CcsError> {
    let title = if kind == "vm" { "Virtual machine" } else { "Service" };
    if find(document, &format!("/cluster/rm/{kind}"), name).is_some() {
        return Err(CcsError::new(format!("{title} '{name}' already exists in cluster.conf.")));
    }
    let name = ServiceName::from(format!("{kind}:{name}"));
    Ok(apply(
        document,
        &Edit::AddService { service: ServiceSpec { name, attributes: map(words)?, resources: Vec::new() } },
    )?)
}

fn set_service(document: &mut Document, name: &str, words: &[&str]) -> Result<(), CcsError> {
    let attributes: AttributeChanges = pairs(words)?.into_iter().map(|(name, value)| (name, Some(value))).collect();
    if attributes.contains_key("name") {
        return Err(CcsError::usage("--setservice does not change the name; use --renameservice"));
    }
    let name = ServiceName::parse(name);
    let database = find(document, "/cluster/rm/service", name.bare())
        .and_then(|id| document.children_named(id, "database").next());
    if database.is_some() && attributes.get(DRAIN).and_then(Option::as_deref).is_some_and(|time| !time.is_empty()) {
        return Err(CcsError::usage("--setservice does not change the drain time of a database; use --setdatabase"));
    }
    Ok(apply(document, &Edit::SetService { name, attributes, resources: None })?)
}

fn remove_service(document: &mut Document, kind: &str, name: &str) -> Result<(), CcsError> {
    if find(document, &format!("/cluster/rm/{kind}"), name).is_none() {
        let title = if kind == "vm" { "virtual machine" } else { "service" };
        return Err(CcsError::new(format!("Unable to find {title}: {name}")));
    }
    Ok(apply(document, &Edit::RemoveService { name: ServiceName::from(format!("{kind}:{name}")) })?)
}
