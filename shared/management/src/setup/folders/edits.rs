//! What a replicated folder changes in cluster.conf.

use model::conf::check::services::data::GENERATION;
use model::conf::edit::{AttributeChanges, DomainNodeSpec, DomainSpec, Edit, ResourceSpec, ServiceSpec};
use model::conf::{Document, EditError};
use model::ids::{DomainName, NodeName, ServiceName};

use super::{ExistingFolder, Layout};
use crate::setup::storage::{FileSystem, drbd, in_start_order, inside_drbd, mount_of_drbd};

/// A restricted failover domain of these nodes, and the edit that adds it. The present one of the service is kept if it
/// fits; else it passes on its priorities. Without one, a service starts on the first node and stays where it runs.
pub fn domain(document: &Document, service: &ServiceSpec, nodes: &[NodeName]) -> (DomainName, Option<Edit>) {
    let present = service.attributes.get("domain").and_then(|name| DomainSpec::read(document, &name.as_str().into()));
    let fits = |it: &DomainSpec| {
        it.restricted && it.nodes.len() == nodes.len() && it.nodes.iter().all(|it| nodes.contains(&it.name))
    };
    if let Some(present) = present.as_ref().filter(|it| fits(it)) {
        return (present.name.clone(), None);
    }
    let member = |(place, name): (u32, &NodeName)| match &present {
        Some(present) => {
            let own = present.nodes.iter().find(|it| it.name == *name).cloned();
            own.unwrap_or(DomainNodeSpec { name: name.clone(), priority: present.ordered.then_some(100) })
        }
        None => DomainNodeSpec { name: name.clone(), priority: Some(place) },
    };
    let stem = format!("{}-{}", service.name.bare(), if nodes.len() > 1 { "copies" } else { "node" });
    let mut names =
        (1..).map(|number| DomainName::from(if number == 1 { stem.clone() } else { format!("{stem}-{number}") }));
    let name = names
        .find(|name| DomainSpec::read(document, name).as_ref().is_none_or(fits))
        .unwrap_or_else(|| stem.as_str().into());
    let domain = DomainSpec {
        name: name.clone(),
        ordered: present.as_ref().is_none_or(|it| it.ordered),
        restricted: true,
        nofailback: present.as_ref().is_none_or(|it| it.nofailback),
        nodes: (1..).zip(nodes).map(member).collect(),
    };
    let add = DomainSpec::read(document, &name).is_none().then_some(Edit::AddDomain { domain });
    (name, add)
}

/// The resources on the folder, which is mounted before them. They may have its file system already.
pub fn on_folder(layout: &Layout, resources: Vec<ResourceSpec>) -> Vec<ResourceSpec> {
    mounted_first(layout.name(), &layout.mountpoint, resources)
}

fn mounted_first(name: &str, mountpoint: &str, resources: Vec<ResourceSpec>) -> Vec<ResourceSpec> {
    let mut resources = in_start_order(resources);
    if !resources.iter().any(|it| it.attributes.get("device") == Some(&drbd::device(name))) {
        resources.insert(0, mount_of_drbd(name, mountpoint, FileSystem::Ext4));
    }
    inside_drbd(name, resources)
}

/// Adds a service that runs only on these nodes.
pub fn add_service(document: &Document, mut service: ServiceSpec, nodes: &[NodeName]) -> Vec<Edit> {
    let (name, add) = domain(document, &service, nodes);
    service.attributes.insert("domain".into(), name.to_string());
    add.into_iter().chain([Edit::AddService { service }]).collect()
}

fn read(document: &Document, service: &ServiceName) -> Result<ServiceSpec, EditError> {
    ServiceSpec::read(document, service)
        .ok_or_else(|| EditError::NotFound { what: "service", name: service.to_string() })
}

/// The change of a service that keeps earlier versions from bringing the former place of its files back.
pub fn next_generation(service: &ServiceSpec) -> (String, Option<String>) {
    let generation: u64 = service.attributes.get(GENERATION).and_then(|text| text.trim().parse().ok()).unwrap_or(0);
    (GENERATION.into(), Some(generation.saturating_add(1).to_string()))
}

/// Also raises the generation.
fn confine(document: &Document, service: ServiceSpec, nodes: &[NodeName]) -> Vec<Edit> {
    let (name, add) = domain(document, &service, nodes);
    let attributes = AttributeChanges::from([("domain".into(), Some(name.to_string())), next_generation(&service)]);
    add.into_iter()
        .chain([Edit::SetService { name: service.name, attributes, resources: Some(service.resources) }])
        .collect()
}

/// Adds the folder to a service.
pub fn add(document: &Document, service: &ServiceName, layout: &Layout) -> Result<Vec<Edit>, EditError> {
    attach(document, service, &ExistingFolder::after(layout))
}

/// Like `add`, for a folder that the nodes have already.
pub fn attach(document: &Document, service: &ServiceName, folder: &ExistingFolder) -> Result<Vec<Edit>, EditError> {
    let service = read(document, service)?;
    let resources = mounted_first(&folder.name, &folder.mountpoint, service.resources.clone());
    Ok(confine(document, ServiceSpec { resources, ..service }, &folder.nodes))
}

/// The resources without the folder and its file system. What was inside them takes their place.
fn without(name: &str, resources: Vec<ResourceSpec>) -> Vec<ResourceSpec> {
    let replace = |mut it: ResourceSpec| {
        let has = |attribute: &str, value: &str| it.attributes.get(attribute).is_some_and(|own| own == value);
        let is_folder =
            (it.kind == "drbd" && has("resource", name)) || (it.kind == "fs" && has("device", &drbd::device(name)));
        let children = without(name, std::mem::take(&mut it.children));
        if is_folder { children } else { vec![ResourceSpec { children, ..it }] }
    };
    resources.into_iter().flat_map(replace).collect()
}

/// Takes the folder out of its service. Only `keeper` has the files afterwards.
pub fn remove(
    document: &Document,
    service: &ServiceName,
    name: &str,
    keeper: &NodeName,
) -> Result<Vec<Edit>, EditError> {
    let service = read(document, service)?;
    let resources = without(name, service.resources.clone());
    Ok(confine(document, ServiceSpec { resources, ..service }, std::slice::from_ref(keeper)))
}
