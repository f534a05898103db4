//! What a plan changes in the configuration once its steps are done.

use super::sbd::{self, NewSbd};
use super::{FileSystem, NewDrbd, NodeFacts, Plan, drbd};
use model::agents::sbd::{AGENT, SbdUse};
use model::conf::edit::{
    AttributeChanges, Attributes, DomainNodeSpec, DomainSpec, Edit, InstanceSpec, MethodSpec, ResourceSpec, ServiceSpec,
};
use model::conf::services::start_order::start_level;
use model::conf::services::{client_checks, databases};
use model::conf::types::{Conf, Domain};
use model::conf::{Document, EditError, view};
use model::ids::{DomainName, NodeName, ServiceName};

const CLUSTER_FILE_SYSTEM: &str = "clusterfs";
/// In a split of two nodes, the first one has this much time to reset the second. sbd reads its slot once a second.
const SBD_DELAY_S: &str = "15";

/// The resources, services and fence methods that a plan adds; empty if they exist already.
pub fn edits(plan: &Plan, document: &Document, facts: &[NodeFacts]) -> Result<Vec<Edit>, EditError> {
    match plan {
        Plan::SetUpSbd(new) => add_sbd(new, document, facts),
        Plan::CreateVolume { .. } => add_volume(plan, document),
        Plan::CreateDrbd(new) => add_drbd(new, document),
        Plan::AddNodes { group, volume } => {
            let conf = view::read(document).0.ok_or(EditError::NotEditable)?;
            let name = format!("{group}-{volume}");
            let nodes = nodes_without_mount(&conf, group, volume);
            let known = domain_of_copies(&conf, &name).and_then(|domain| DomainSpec::read(document, &domain.name));
            let Some(mut domain) = known.filter(|_| !nodes.is_empty()) else {
                return Ok(mount_on(nodes, document, &name));
            };
            domain.nodes.extend(nodes.into_iter().map(|name| DomainNodeSpec { name, priority: None }));
            Ok(vec![Edit::SetDomain { name: domain.name.clone(), domain }])
        }
        Plan::LogIn { .. } | Plan::GrowVolume { .. } | Plan::ConvertGroup { .. } | Plan::ResolveSplitBrain { .. } => {
            Ok(Vec::new())
        }
    }
}

/// For a GFS2 file system that was created for every node: the nodes that were added later.
pub fn nodes_without_mount(conf: &Conf, group: &str, volume: &str) -> Vec<NodeName> {
    let name = format!("{group}-{volume}");
    if let Some(domain) = domain_of_copies(conf, &name) {
        let nodes = conf.nodes.iter().map(|node| node.name.clone());
        return nodes.filter(|node| domain.nodes.iter().all(|(member, _)| member != node)).collect();
    }
    let has_service = |node: &NodeName| conf.service(&mount_service(&name, node)).is_some();
    let (with, without): (Vec<_>, Vec<_>) = conf.nodes.iter().map(|node| node.name.clone()).partition(has_service);
    if with.is_empty() { Vec::new() } else { without }
}

fn add_sbd(new: &NewSbd, document: &Document, facts: &[NodeFacts]) -> Result<Vec<Edit>, EditError> {
    let conf = view::read(document).0.ok_or(EditError::NotEditable)?;
    let known: Vec<_> = facts.iter().filter_map(NodeFacts::known).collect();
    let paths = new.paths(&known);
    if paths.len() != new.disks.len() {
        return Err(EditError::AttributeMissing { what: "fence device".into(), attribute: "devices" });
    }
    let present = conf.nodes.iter().find_map(SbdUse::of_node).map(|used| used.device);
    let mut edits = Vec::new();
    if present.is_none() {
        let disks = paths.join(",");
        let limit = new.power_timeout_s().to_string();
        let attributes = attributes(&[("devices", &disks), ("power_timeout", &limit)]);
        edits.push(Edit::AddFenceDevice { name: sbd::NAME.into(), agent: AGENT.into(), attributes });
    }
    let is_ready = |name: &NodeName| known.iter().any(|(node, _)| *node == name);
    for (place, node) in conf.nodes.iter().enumerate() {
        if SbdUse::of_node(node).is_some() || !is_ready(&node.name) {
            continue;
        }
        let mut own = attributes(&[("plug", node.name.as_str())]);
        // A delay replaces the head start that rgmanager gives, and other methods need that.
        if place == 0 && conf.cman.two_node && conf.nodes.iter().all(|node| node.methods.is_empty()) {
            own.insert("delay".into(), SBD_DELAY_S.into());
        }
        let devices = vec![InstanceSpec { device: present.unwrap_or(sbd::NAME).to_owned(), attributes: own }];
        let mut methods = MethodSpec::read(document, &node.name).unwrap_or_default();
        methods.push(MethodSpec { name: sbd::NAME.into(), devices });
        edits.push(Edit::SetFenceMethods { node: node.name.clone(), methods });
    }
    Ok(edits)
}

fn add_drbd(new: &NewDrbd, document: &Document) -> Result<Vec<Edit>, EditError> {
    let NewDrbd { resource: name, service, mountpoint, file_system, .. } = new;
    let present = read(document, service)?.resources;
    if present.iter().any(|one| one.kind == "drbd" && one.attributes.get("resource") == Some(name)) {
        return Ok(Vec::new());
    }
    let resources = [vec![mount_of_drbd(name, mountpoint, *file_system)], in_start_order(present)].concat();
    let resources = Some(inside_drbd(name, resources));
    Ok(vec![Edit::SetService { name: service.clone(), attributes: AttributeChanges::new(), resources }])
}

pub(crate) fn mount_of_drbd(name: &str, mountpoint: &str, file_system: FileSystem) -> ResourceSpec {
    let device = drbd::device(name);
    let own = [("name", name), ("device", &device), ("mountpoint", mountpoint), ("fstype", file_system.name())];
    resource("fs", attributes(&[&own[..], &[("force_unmount", "1")]].concat()))
}

/// The children of `<drbd>` start in document order, and those of a service by their types.
pub(crate) fn in_start_order(mut resources: Vec<ResourceSpec>) -> Vec<ResourceSpec> {
    resources.sort_by_key(|one| start_level("service", &one.kind));
    resources
}

/// Addresses and scripts would start before a `<drbd>` beside them.
pub(crate) fn inside_drbd(name: &str, resources: Vec<ResourceSpec>) -> Vec<ResourceSpec> {
    let (checks, children): (Vec<_>, Vec<_>) =
        resources.into_iter().partition(|one| matches!(one.kind.as_str(), client_checks::ELEMENT | databases::ELEMENT));
    let drbd = ResourceSpec { children, ..resource("drbd", attributes(&[("name", name), ("resource", name)])) };
    [drbd].into_iter().chain(checks).collect()
}

fn add_volume(plan: &Plan, document: &Document) -> Result<Vec<Edit>, EditError> {
    let Plan::CreateVolume { group, volume, file_system, mountpoint, service, .. } = plan else {
        return Ok(Vec::new());
    };
    let name = format!("{group}-{volume}");
    let device = format!("/dev/{group}/{volume}");
    let mount =
        attributes(&[("name", &name), ("device", &device), ("mountpoint", mountpoint), ("fstype", file_system.name())]);
    match (file_system, service) {
        (FileSystem::Gfs2, _) if ResourceSpec::read_shared(document, CLUSTER_FILE_SYSTEM, &name).is_some() => {
            Ok(Vec::new())
        }
        (FileSystem::Gfs2, service) => {
            let kind = CLUSTER_FILE_SYSTEM.to_owned();
            let users = match service {
                Some(service) => vec![first_in(document, service, vec![reference(&name)])?],
                None => mount_everywhere(document, &name),
            };
            // Updating access times would take an exclusive lock for each read.
            let attributes = mount.into_iter().chain(attributes(&[("options", "noatime")])).collect();
            Ok([vec![Edit::AddResource { kind, attributes, actions: Vec::new() }], users].concat())
        }
        (FileSystem::Ext4 | FileSystem::Xfs, None) => {
            Err(EditError::AttributeMissing { what: "volume".into(), attribute: "service" })
        }
        (FileSystem::Ext4 | FileSystem::Xfs, Some(service)) => {
            let known = read(document, service)?;
            let is_group = |one: &ResourceSpec| one.kind == "lvm" && one.attributes.get("vg_name") == Some(group);
            if known.resources.iter().any(is_group) {
                return Ok(Vec::new());
            }
            // The group belongs to one node at a time. Its agent hands it to the next one, after the failed node was
            // fenced.
            let lvm = attributes(&[("name", group), ("vg_name", group), ("vg_access_mode", "system_id")]);
            let mount = mount.into_iter().chain(attributes(&[("force_unmount", "1")])).collect();
            Ok(vec![first_in(document, service, vec![resource("lvm", lvm), resource("fs", mount)])?])
        }
    }
}

pub(crate) fn attributes(pairs: &[(&str, &str)]) -> Attributes {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

pub(crate) fn resource(kind: &str, attributes: Attributes) -> ResourceSpec {
    ResourceSpec { kind: kind.to_owned(), reference: None, attributes, actions: Vec::new(), children: Vec::new() }
}

fn reference(name: &str) -> ResourceSpec {
    ResourceSpec { reference: Some(name.to_owned()), ..resource(CLUSTER_FILE_SYSTEM, Attributes::new()) }
}

fn read(document: &Document, service: &ServiceName) -> Result<ServiceSpec, EditError> {
    let found = ServiceSpec::read(document, service);
    found.ok_or_else(|| EditError::NotFound { what: "service", name: service.to_string() })
}

/// Resources before those that use their files.
fn first_in(document: &Document, service: &ServiceName, mut resources: Vec<ResourceSpec>) -> Result<Edit, EditError> {
    resources.extend(read(document, service)?.resources);
    Ok(Edit::SetService { name: service.clone(), attributes: AttributeChanges::new(), resources: Some(resources) })
}

fn nodes(document: &Document) -> Vec<NodeName> {
    let nodes = model::conf::cluster::voter::node_elements(document).into_iter();
    nodes.filter_map(|node| document.attribute(node, "name")).map(NodeName::from).collect()
}

fn mount_service(name: &str, node: &NodeName) -> ServiceName {
    ServiceName::parse(&format!("{name}-{node}"))
}

/// The failover domain of the service whose copies mount a file system.
fn domain_of_copies<'a>(conf: &'a Conf, name: &str) -> Option<&'a Domain> {
    conf.domain(conf.service(&ServiceName::parse(name)).filter(|service| service.copies)?.domain.as_ref()?)
}

/// A service with a copy on every node. Its failover domain lists the nodes, because a node that is added later needs
/// a journal and the disk before it can mount the file system.
fn mount_everywhere(document: &Document, name: &str) -> Vec<Edit> {
    let nodes = nodes(document).into_iter().map(|name| DomainNodeSpec { name, priority: None }).collect();
    let domain =
        DomainSpec { name: DomainName::from(name), ordered: false, restricted: true, nofailback: false, nodes };
    let service = ServiceSpec {
        name: ServiceName::parse(name),
        attributes: attributes(&[("domain", name), ("copies", "all")]),
        resources: vec![reference(name)],
    };
    vec![Edit::AddDomain { domain }, Edit::AddService { service }]
}

/// For a file system that release 0.2.0 created: a service for each node that only this node can run.
fn mount_on(nodes: Vec<NodeName>, document: &Document, name: &str) -> Vec<Edit> {
    let edits = nodes.into_iter().flat_map(|node| {
        let domain = DomainName::from(format!("only-{node}").as_str());
        let spec = DomainSpec {
            name: domain.clone(),
            ordered: false,
            restricted: true,
            nofailback: false,
            nodes: vec![DomainNodeSpec { name: node.clone(), priority: None }],
        };
        let known = DomainSpec::read(document, &domain);
        let service = ServiceSpec {
            name: mount_service(name, &node),
            attributes: attributes(&[("domain", domain.as_str())]),
            resources: vec![reference(name)],
        };
        let domain = (known.as_ref() != Some(&spec)).then_some(Edit::AddDomain { domain: spec });
        domain.into_iter().chain([Edit::AddService { service }])
    });
    edits.collect()
}
