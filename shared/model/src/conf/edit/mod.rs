//! Represents every possible cluster.conf edit as a value, and applies edits to a document.
//!
//! Used by the console's forms and by the commands that change a configuration. An edit preserves all unrelated bytes
//! and rejects obvious errors (a duplicate name, an object in use); `check` validates the result afterwards. Only
//! `SetVersion` changes the version.

mod editor;
mod names;
mod placement;
mod stack;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::document::encoding::declared_as_utf8;
use super::document::parse::{BYTES_MAX, ELEMENTS_MAX};
use super::document::splice::NewElement;
use super::document::{Document, ElementId};
use super::duration::atoi;
use super::services::placement::{PlacementRule, is_condition};
use crate::agents::mapping;
use crate::ids::{ConfVersion, DomainName, NodeId, NodeName, ServiceName};
use crate::sentence;
use crate::sentence::{Sentence, Text};

use super::services::client_checks;
use editor::{Editor, new_action};

/// Attributes of a new element. Empty values are omitted.
pub type Attributes = BTreeMap<String, String>;

/// Attribute changes: a value sets the attribute; `None` (JSON `null`) or an empty value removes it. Others are
/// unchanged.
pub type AttributeChanges = BTreeMap<String, Option<String>>;

/// One change of a cluster.conf.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "edit", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Edit {
    SetClusterName {
        name: String,
    },
    SetVersion {
        version: ConfVersion,
    },
    /// Also keeps `two_node` and `expected_votes` right: set for the second node, removed for the third (rhel6.md#ccs);
    /// later `expected_votes` follows if it was the sum of the votes.
    AddNode {
        name: NodeName,
        /// The lowest free one if absent.
        #[serde(default)]
        id: Option<NodeId>,
        #[serde(default)]
        votes: Option<u32>,
        #[serde(default)]
        altname: Option<String>,
    },
    SetNode {
        name: NodeName,
        /// Without `name`: a node is renamed by removing and adding it.
        #[serde(default)]
        attributes: AttributeChanges,
        /// Unchanged if absent; removed if empty.
        #[serde(default)]
        altname: Option<String>,
    },
    /// Sets or removes the attributes of a node that `require` and `prefer` compare.
    SetNodeAttributes {
        node: NodeName,
        attributes: AttributeChanges,
    },
    RemoveNode {
        name: NodeName,
        /// Also remove the node from its failover domains. Otherwise the edit fails if the node is in one.
        #[serde(default)]
        from_domains: bool,
    },
    AddFenceDevice {
        name: String,
        agent: String,
        #[serde(default)]
        attributes: Attributes,
    },
    /// A new `name` is carried over to the nodes that use the device.
    SetFenceDevice {
        name: String,
        attributes: AttributeChanges,
    },
    RemoveFenceDevice {
        name: String,
    },
    /// All fence methods of a node, in the order in which they are tried.
    SetFenceMethods {
        node: NodeName,
        methods: Vec<MethodSpec>,
    },
    /// All unfence devices of a node.
    SetUnfence {
        node: NodeName,
        devices: Vec<InstanceSpec>,
    },
    AddDomain {
        domain: DomainSpec,
    },
    /// Replaces a failover domain.
    SetDomain {
        name: DomainName,
        /// May have another name, which is carried over to the services.
        domain: DomainSpec,
    },
    RemoveDomain {
        name: DomainName,
    },
    AddResource {
        kind: String,
        attributes: Attributes,
        /// Attributes of each `<action>`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        actions: Vec<Attributes>,
    },
    /// A new value of the naming attribute is carried over to the references.
    SetResource {
        kind: String,
        name: String,
        attributes: AttributeChanges,
        /// New attributes of each `<action>`; unchanged if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        actions: Option<Vec<Attributes>>,
    },
    RemoveResource {
        kind: String,
        name: String,
    },
    AddService {
        service: ServiceSpec,
    },
    /// A new `name` is carried over to the services that depend on it.
    SetService {
        name: ServiceName,
        #[serde(default)]
        attributes: AttributeChanges,
        /// The new resource tree; unchanged if absent.
        #[serde(default)]
        resources: Option<Vec<ResourceSpec>>,
    },
    /// Renames a service without stopping it; services that depend on it follow. Not for virtual machines.
    RenameService {
        name: ServiceName,
        /// Without `service:`.
        to: String,
    },
    /// Also removes the service from the `apart` and `together` rules.
    RemoveService {
        name: ServiceName,
    },
    AddRule {
        rule: PlacementRule,
    },
    RemoveRule {
        rule: PlacementRule,
    },
    SetCman {
        attributes: AttributeChanges,
    },
    SetTotem {
        attributes: AttributeChanges,
    },
    SetFenceDaemon {
        attributes: AttributeChanges,
    },
    SetRm {
        attributes: AttributeChanges,
    },
    /// Settings of one link, numbered from 0.
    SetLink {
        number: u32,
        attributes: AttributeChanges,
    },
    /// Creates the quorum device if needed, and removes `two_node` and `expected_votes`, which conflict with it.
    SetQdevice {
        attributes: AttributeChanges,
        /// The new list of heuristics; unchanged if absent.
        #[serde(default)]
        heuristics: Option<Vec<HeuristicSpec>>,
    },
    /// Restores `two_node` in a two-node cluster.
    RemoveQdevice,
    /// The cluster's connectivity targets, and when services follow them. The section is removed if it has no targets.
    SetConnectivity {
        #[serde(default)]
        attributes: AttributeChanges,
        /// The new list of targets; unchanged if absent.
        #[serde(default)]
        targets: Option<Vec<TargetSpec>>,
    },
    /// Changes `<logging>`, or the settings of one `daemon` or corosync `subsys`. A daemon's element is removed when it
    /// has no settings left.
    SetLogging {
        #[serde(default)]
        daemon: Option<String>,
        #[serde(default)]
        subsys: Option<String>,
        attributes: AttributeChanges,
    },
}

/// A heuristic of the quorum device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HeuristicSpec {
    pub name: String,
    /// The program with its arguments.
    pub program: String,
}

/// A connectivity target.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TargetSpec {
    pub name: String,
    /// IP addresses, separated by commas.
    pub address: String,
    /// Absent: the addresses are pinged.
    #[serde(default)]
    pub port: Option<u16>,
    /// Send ARP requests instead of pings.
    #[serde(default)]
    pub arp: bool,
    /// A shell command instead of an address. Absent: an existing target without an address keeps its command and user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// Runs the command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Absent: an existing target keeps its weight. 0 removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
}

/// A fence method of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MethodSpec {
    pub name: String,
    /// All must succeed, in this order.
    pub devices: Vec<InstanceSpec>,
}

/// A use of a fence device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InstanceSpec {
    /// Name of the fence device.
    pub device: String,
    #[serde(default)]
    pub attributes: Attributes,
}

/// A failover domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DomainSpec {
    pub name: DomainName,
    #[serde(default)]
    pub ordered: bool,
    #[serde(default)]
    pub restricted: bool,
    #[serde(default)]
    pub nofailback: bool,
    #[serde(default)]
    pub nodes: Vec<DomainNodeSpec>,
}

/// A node of a failover domain; the priority counts in an ordered one, 1 is preferred.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DomainNodeSpec {
    pub name: NodeName,
    #[serde(default)]
    pub priority: Option<u32>,
}

/// A service or virtual machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceSpec {
    /// `service:web`, `vm:guest`; the element name and the attribute `name` follow from it.
    pub name: ServiceName,
    /// Without `name`.
    #[serde(default)]
    pub attributes: Attributes,
    #[serde(default)]
    pub resources: Vec<ResourceSpec>,
}

/// A resource in the tree of a service, or one of its client checks (`kind`: `clientcheck`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Resource")]
pub struct ResourceSpec {
    pub kind: String,
    /// Names a definition in `<resources>`; then only `__` attributes have an effect here.
    #[serde(default, rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    #[serde(default)]
    pub attributes: Attributes,
    /// Attributes of each `<action>`: name, depth, interval, timeout.
    #[serde(default)]
    pub actions: Vec<Attributes>,
    #[serde(default)]
    pub children: Vec<ResourceSpec>,
}

/// Why an edit was rejected; the document is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{}", self.sentence())]
pub enum EditError {
    NotEditable,
    TooLarge,
    NotFound { what: &'static str, name: String },
    Exists { what: &'static str, name: String },
    InUse { what: &'static str, name: String, users: Vec<Text> },
    AttributeMissing { what: Text, attribute: &'static str },
    NameInvalid { name: String },
    ValueInvalid { name: String },
    NotChangeable { what: &'static str, of: &'static str },
}

impl EditError {
    /// The message, as data.
    pub fn sentence(&self) -> Sentence {
        match self {
            Self::NotEditable => sentence!("cannot edit cluster.conf: correct its errors in a text editor first"),
            Self::TooLarge => sentence!(
                "cluster.conf would be larger than {limit} KiB or {elements} elements",
                limit = BYTES_MAX / 1024,
                elements = ELEMENTS_MAX
            ),
            Self::NotFound { what, name } => sentence!("{what} {name} does not exist", what, name),
            Self::Exists { what, name } => sentence!("{what} {name} already exists", what, name),
            Self::InUse { what, name, users } => sentence!(
                "{what} {name} is still used by {users}; remove those references first",
                what,
                name,
                users = Text::list(users.iter().cloned())
            ),
            Self::AttributeMissing { what, attribute } => {
                sentence!("a {what} requires the attribute {attribute}", what, attribute)
            }
            Self::NameInvalid { name } => sentence!("{name} is not a valid attribute or element name", name),
            Self::ValueInvalid { name } => {
                sentence!("the value of {name} contains a character that is not allowed in cluster.conf", name)
            }
            Self::NotChangeable { what, of } => sentence!("the {what} of a {of} cannot be changed", what, of),
        }
    }
}

/// Applies one edit. A rejected edit leaves the document unchanged.
pub fn apply(document: &mut Document, edit: &Edit) -> Result<(), EditError> {
    apply_all(document, std::slice::from_ref(edit)).map_err(|(_, error)| error)
}

/// Applies all edits in order, or none. The error has the index and reason of the first rejected edit.
pub fn apply_all(document: &mut Document, edits: &[Edit]) -> Result<(), (usize, EditError)> {
    let Some(last) = edits.len().checked_sub(1) else { return Ok(()) };
    let editable = document.is_well_formed() && document.root().is_some_and(|root| document.name(root) == "cluster");
    if !editable {
        return Err((0, EditError::NotEditable));
    }
    let mut editor = Editor::new(document.clone());
    for (index, edit) in edits.iter().enumerate() {
        editor.apply(edit).map_err(|error| (index, error))?;
        // Removed elements count until the text is parsed again.
        if editor.document.elements.len() > ELEMENTS_MAX {
            editor = Editor::new(reparse(&editor.document).map_err(|error| (index, error))?);
        }
    }
    *document = reparse(&editor.document).map_err(|error| (last, error))?;
    Ok(())
}

/// Assigns locations to the new elements, and verifies that the text is still well-formed and within the limits.
fn reparse(document: &Document) -> Result<Document, EditError> {
    let mut text = document.print();
    if !text.is_ascii() {
        // The output is UTF-8, regardless of the declared encoding.
        text = declared_as_utf8(&text);
    }
    let (edited, findings) = Document::parse(&text);
    match findings.as_slice() {
        [] => Ok(edited),
        _ if text.len() > BYTES_MAX || edited.elements.len() >= ELEMENTS_MAX => Err(EditError::TooLarge),
        _ => Err(EditError::NotEditable),
    }
}

/// A cluster.conf for a new cluster: version 1, corosync's own default token timeout, the nodes numbered from 1, no
/// fencing and no services yet.
pub fn new_document(cluster_name: &str, nodes: &[NodeName]) -> Result<Document, EditError> {
    let text = "<?xml version=\"1.0\"?>\n<cluster config_version=\"1\" name=\"\">\n  <totem token=\"3000\"/>\n  <clusternodes/>\n  <fencedevices/>\n  <rm>\n    \
                <failoverdomains/>\n    <resources/>\n  </rm>\n</cluster>\n";
    let (mut document, _) = Document::parse(text);
    let add = |name: &NodeName| Edit::AddNode { name: name.clone(), id: None, votes: None, altname: None };
    let name = Edit::SetClusterName { name: cluster_name.to_owned() };
    let edits: Vec<Edit> = std::iter::once(name).chain(nodes.iter().map(add)).collect();
    apply_all(&mut document, &edits).map_err(|(_, error)| error)?;
    Ok(document)
}

impl MethodSpec {
    /// Reads a node's fence methods from the document.
    pub fn read(document: &Document, node: &NodeName) -> Option<Vec<Self>> {
        let node = find(document, "/cluster/clusternodes/clusternode", "name", node.as_str())?;
        let Some(fence) = document.child(node, "fence") else { return Some(Vec::new()) };
        let methods = document.children_named(fence, "method").map(|method| Self {
            name: document.attribute(method, "name").unwrap_or_default().to_owned(),
            devices: InstanceSpec::read_below(document, method),
        });
        Some(methods.collect())
    }
}

impl InstanceSpec {
    fn read_below(document: &Document, parent: ElementId) -> Vec<Self> {
        let devices = document.children_named(parent, "device").map(|device| Self {
            device: document.attribute(device, "name").unwrap_or_default().to_owned(),
            attributes: attributes_without(document, device, "name"),
        });
        devices.collect()
    }

    /// Reads a node's unfence devices from the document.
    pub fn read_unfence(document: &Document, node: &NodeName) -> Option<Vec<Self>> {
        let node = find(document, "/cluster/clusternodes/clusternode", "name", node.as_str())?;
        Some(document.child(node, "unfence").map(|unfence| Self::read_below(document, unfence)).unwrap_or_default())
    }
}

impl DomainSpec {
    /// Reads a failover domain from the document.
    pub fn read(document: &Document, name: &DomainName) -> Option<Self> {
        let domains = document.select("/cluster/rm/failoverdomains/failoverdomain");
        let same = |id: &ElementId| {
            document.attribute(*id, "name").is_some_and(|other| other.eq_ignore_ascii_case(name.as_str()))
        };
        let element = domains.into_iter().find(same)?;
        let flag = |name: &str| document.attribute(element, name).is_some_and(|text| atoi(text) != 0);
        let nodes = document.children_named(element, "failoverdomainnode").map(|node| DomainNodeSpec {
            name: NodeName::from(document.attribute(node, "name").unwrap_or_default()),
            priority: document.attribute(node, "priority").and_then(|priority| priority.trim().parse().ok()),
        });
        Some(Self {
            name: DomainName::from(document.attribute(element, "name").unwrap_or_default()),
            ordered: flag("ordered"),
            restricted: flag("restricted"),
            nofailback: flag("nofailback"),
            nodes: nodes.collect(),
        })
    }
}

impl ServiceSpec {
    /// Reads a service from the document, for editing in a form.
    pub fn read(document: &Document, name: &ServiceName) -> Option<Self> {
        let element = find_service(document, name)?;
        Some(Self {
            name: name.clone(),
            attributes: attributes_without(document, element, "name"),
            resources: ResourceSpec::read_below(document, element),
        })
    }
}

impl ResourceSpec {
    /// Reads a shared resource from the document.
    pub fn read_shared(document: &Document, kind: &str, name: &str) -> Option<Self> {
        let parents = document.select("/cluster/rm/resources");
        let specs = parents.into_iter().flat_map(|parent| Self::read_below(document, parent));
        let value = |spec: &Self| {
            mapping::primary_value(&spec.kind, |key| spec.attributes.get(key).map(String::as_str)).map(str::to_owned)
        };
        specs.into_iter().find(|spec| spec.kind == kind && value(spec).as_deref() == Some(name))
    }

    fn read_below(document: &Document, parent: ElementId) -> Vec<Self> {
        let is_resource = |name: &str| name != "action" && !is_condition(name);
        let children = document.children(parent).filter(|child| is_resource(document.name(*child)));
        let specs = children.map(|child| Self {
            kind: document.name(child).to_owned(),
            reference: document.attribute(child, "ref").map(str::to_owned),
            attributes: attributes_without(document, child, "ref"),
            actions: document.children_named(child, "action").map(|id| attributes_without(document, id, "")).collect(),
            children: Self::read_below(document, child),
        });
        specs.collect()
    }

    fn to_element(&self) -> NewElement {
        let mut attributes = ordered(&self.attributes, primary_of(&self.kind));
        if let Some(reference) = &self.reference {
            attributes.insert(0, ("ref".to_owned(), reference.clone()));
        }
        let actions = self.actions.iter().map(new_action);
        let children = actions.chain(self.children.iter().map(Self::to_element)).collect();
        NewElement { name: self.kind.clone(), attributes, children }
    }
}

fn attributes_without(document: &Document, element: ElementId, left_out: &str) -> Attributes {
    document.attributes(element).iter().filter(|(name, _)| name != left_out).cloned().collect()
}

fn primary_of(kind: &str) -> &'static str {
    let other = if kind == client_checks::ELEMENT { "type" } else { "name" };
    mapping::kind(kind).map_or(other, |kind| kind.primary)
}

/// Attributes in output order: the naming attribute first, empty ones omitted.
fn ordered(attributes: &Attributes, first: &str) -> Vec<(String, String)> {
    let given = attributes.iter().filter(|(_, value)| !value.is_empty());
    let mut list: Vec<(String, String)> = given.map(|(name, value)| (name.clone(), value.clone())).collect();
    list.sort_by_key(|(name, _)| name != first);
    list
}

fn find(document: &Document, path: &str, attribute: &str, value: &str) -> Option<ElementId> {
    document.select(path).into_iter().find(|id| document.attribute(*id, attribute) == Some(value))
}

fn find_service(document: &Document, name: &ServiceName) -> Option<ElementId> {
    let (kind, bare) = name.as_str().split_once(':').unwrap_or(("service", name.as_str()));
    find(document, &format!("/cluster/rm/{kind}"), "name", bare)
}
