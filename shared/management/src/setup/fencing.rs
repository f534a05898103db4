//! The fencing of all nodes in one change of cluster.conf: a power device first, the watchdog last. Used by luci's
//! forms and by `ccs`.

use model::conf::Document;
use model::conf::cluster::watchdog;
use model::conf::edit::{Attributes, Edit, InstanceSpec, MethodSpec};
use model::ids::NodeName;

/// The name of a node's method with the power device.
pub const METHOD: &str = "power";

/// A fence device that switches the power of some nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PowerDevice {
    pub name: String,
    pub agent: String,
    pub attributes: Attributes,
    /// Each node with the attributes that select it, such as its outlet.
    pub nodes: Vec<(NodeName, Attributes)>,
}

impl PowerDevice {
    /// The management board of one node.
    pub fn board(node: &NodeName, agent: &str, attributes: Attributes) -> Self {
        let nodes = vec![(node.clone(), Attributes::new())];
        Self { name: format!("bmc-{node}"), agent: agent.to_owned(), attributes, nodes }
    }

    /// The devices for nodes with a plug each: one for all, or one per node if there are several addresses.
    pub fn with_plugs(
        agent: &str,
        login: &Attributes,
        nodes: &[NodeName],
        addresses: &[&str],
        plugs: &[&str],
    ) -> Vec<Self> {
        let pair = |key: &str, value: Option<&&str>| value.map(|value| (key.to_owned(), (*value).to_owned()));
        let own = nodes
            .iter()
            .enumerate()
            .map(|(at, node)| (node.clone(), Attributes::from_iter(pair("plug", plugs.get(at)))));
        let device = |name, at: usize, nodes| {
            let attributes = login.clone().into_iter().chain(pair("ip", addresses.get(at))).collect();
            Self { name, agent: agent.to_owned(), attributes, nodes }
        };
        if addresses.len() <= 1 {
            return vec![device(METHOD.to_owned(), 0, own.collect())];
        }
        own.enumerate().map(|(at, own)| device(format!("{METHOD}-{}", own.0), at, vec![own])).collect()
    }
}

/// The names of the fence devices that are watchdogs.
pub fn watchdogs(document: &Document) -> Vec<String> {
    let all = document.select("/cluster/fencedevices/fencedevice").into_iter();
    let watchdogs = all.filter(|device| document.attribute(*device, "agent") == Some(watchdog::AGENT));
    watchdogs.filter_map(|device| document.attribute(device, "name")).map(str::to_owned).collect()
}

/// The position of the method with the watchdog, which must stay the last one.
pub fn watchdog_position(document: &Document, methods: &[MethodSpec]) -> Option<usize> {
    let devices = watchdogs(document);
    methods.iter().position(|method| method.devices.iter().any(|one| devices.contains(&one.device)))
}

/// Every node with its fence methods.
pub fn methods(document: &Document) -> Vec<(NodeName, Vec<MethodSpec>)> {
    let nodes = model::conf::cluster::voter::node_elements(document).into_iter();
    let names = nodes.filter_map(|node| document.attribute(node, "name")).map(NodeName::from);
    names.map(|name| (name.clone(), MethodSpec::read(document, &name).unwrap_or_default())).collect()
}

/// Adds the devices and, with its attributes, the watchdog. Can be repeated: what exists gets the given attributes and
/// keeps its others.
pub fn edits(document: &Document, devices: &[PowerDevice], watchdog: Option<&Attributes>) -> Vec<Edit> {
    let mut edits: Vec<Edit> = devices.iter().map(|device| define(document, device)).collect();
    let watchdog_name = watchdogs(document).into_iter().next().unwrap_or_else(|| watchdog::NAME.to_owned());
    if let Some(attributes) = watchdog {
        let name = watchdog_name.clone();
        let agent = watchdog::AGENT.to_owned();
        let attributes = attributes.clone();
        // A device of another type with this name must not become the watchdog.
        let is_new = watchdogs(document).is_empty();
        edits.push(if is_new { Edit::AddFenceDevice { name, agent, attributes } } else { change(name, attributes) });
    }
    for (node, before) in methods(document) {
        let mut methods = before.clone();
        for device in devices {
            if let Some((_, attributes)) = device.nodes.iter().find(|(name, _)| *name == node) {
                use_first(&mut methods, &device.name, attributes);
            }
        }
        if watchdog.is_some() && watchdog_position(document, &methods).is_none() {
            methods.push(method(watchdog::NAME, &watchdog_name, Attributes::new()));
        }
        if methods != before {
            edits.push(Edit::SetFenceMethods { node, methods });
        }
    }
    edits
}

/// A device with this name is changed if it is the same device: one that these nodes use, one at the same address, or
/// the unused one of a node that was deleted. Any other stays as it is, and the edit then fails.
fn define(document: &Document, device: &PowerDevice) -> Edit {
    let PowerDevice { name, agent, attributes, nodes } = device.clone();
    let mut all = document.select("/cluster/fencedevices/fencedevice").into_iter();
    let has = |id, key, value: &str| document.attribute(id, key) == Some(value);
    let uses = |methods: &[MethodSpec]| methods.iter().flat_map(|method| &method.devices).any(|one| one.device == name);
    let users =
        Vec::from_iter(methods(document).into_iter().filter(|(_, methods)| uses(methods)).map(|(node, _)| node));
    let is_own = |node: &NodeName| users.contains(node) || (users.is_empty() && name.ends_with(&format!("-{node}")));
    let existing = all.find(|id| has(*id, "name", &name) && has(*id, "agent", &agent));
    let has_address = |id| attributes.get("ip").is_some_and(|address| has(id, "ip", address));
    if existing.is_some_and(|id| nodes.iter().any(|(node, _)| is_own(node)) || has_address(id)) {
        change(name, attributes)
    } else {
        Edit::AddFenceDevice { name, agent, attributes }
    }
}

fn change(name: String, attributes: Attributes) -> Edit {
    Edit::SetFenceDevice { name, attributes: attributes.into_iter().map(|(key, value)| (key, Some(value))).collect() }
}

fn use_first(methods: &mut Vec<MethodSpec>, device: &str, attributes: &Attributes) {
    match methods.iter_mut().flat_map(|method| &mut method.devices).find(|one| one.device == device) {
        Some(instance) => instance.attributes.extend(attributes.clone()),
        None => methods.insert(0, method(METHOD, device, attributes.clone())),
    }
}

fn method(name: &str, device: &str, attributes: Attributes) -> MethodSpec {
    MethodSpec { name: name.to_owned(), devices: vec![InstanceSpec { device: device.to_owned(), attributes }] }
}
