//! What a Compose application changes in cluster.conf.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::agents::footprint::parse_address;
use model::conf::edit::{AttributeChanges, Edit, ResourceSpec, ServiceSpec, apply_all};
use model::conf::services::compose::{
    Application, ELEMENT, Images, NONE_NEEDED, project_name, read_images, write_images,
};
use model::conf::services::start_order::start_order;
use model::conf::services::{client_checks, probe_port};
use model::conf::types::{Conf, Service};
use model::conf::{Document, EditError};
use model::ids::{ResourceName, ServiceName};

use super::{ApplicationSpec, InspectedProject};
use crate::setup::storage::{attributes, resource};

const FORMER: &str = "former_images";
const UPDATES: &str = "updates";

/// A project beside the main one. If clients need none of its containers, its failure leaves the others running.
fn further(service: &str, application: &Application) -> ResourceSpec {
    let mut own = application.attributes();
    own.insert("name".into(), format!("{service}-{}", application.project));
    if application.needed == [NONE_NEEDED] {
        own.extend(attributes(&[
            ("__independent_subtree", "2"),
            ("__max_restarts", "3"),
            ("__restart_expire_time", "600"),
        ]));
    }
    resource(ELEMENT, own)
}

/// The service, or what joins it. The address comes first, because a port can be bound to it. The project with the port
/// comes last, because a proxy may not start without its servers. The agent repairs containers itself, so a service that
/// fails moves.
pub fn service(
    wanted: &ApplicationSpec,
    others: &[Application],
    found: &InspectedProject,
    port: Option<u16>,
) -> ServiceSpec {
    let mut own = found.application.attributes();
    own.insert("name".into(), wanted.name.clone());
    let check = port.map(|port| {
        let kind = if found.web_ports.contains(&port) { "http" } else { "tcp" };
        resource(client_checks::ELEMENT, attributes(&[("type", kind), ("port", &port.to_string())]))
    });
    let address = (!wanted.joins && !wanted.address.is_empty())
        .then(|| resource("ip", attributes(&[("address", &wanted.address)])));
    let probe = wanted.probe_port.filter(|_| !wanted.joins).map(probe_port::resource);
    let main = if wanted.joins { further(&wanted.name, &found.application) } else { resource(ELEMENT, own) };
    let others = others.iter().map(|application| further(&wanted.name, application));
    ServiceSpec {
        name: ServiceName::parse(&wanted.name),
        attributes: attributes(&[("recovery", "relocate")]),
        resources: address.into_iter().chain(others).chain([main]).chain(probe).chain(check).collect(),
    }
}

fn missing(service: &ServiceName) -> EditError {
    EditError::NotFound { what: "application", name: service.bare().to_owned() }
}

fn set_resources(service: &ServiceName, resources: Vec<ResourceSpec>) -> Vec<Edit> {
    vec![Edit::SetService { name: service.clone(), attributes: AttributeChanges::new(), resources: Some(resources) }]
}

/// Moves `projects` before the last project of a tree.
fn insert(resources: &mut Vec<ResourceSpec>, projects: &mut Vec<ResourceSpec>) {
    match resources.iter().rposition(|it| it.kind == ELEMENT) {
        Some(at) => drop(resources.splice(at..at, projects.drain(..))),
        None => resources.iter_mut().for_each(|it| insert(&mut it.children, projects)),
    }
}

/// Adds the result of `service` to the service of that name. Its resources keep running.
pub fn join(document: &Document, joining: &ServiceSpec) -> Result<Vec<Edit>, EditError> {
    let name = &joining.name;
    let mut resources = ServiceSpec::read(document, name).ok_or_else(|| missing(name))?.resources;
    let (mut projects, checks): (Vec<_>, Vec<_>) = joining.resources.iter().cloned().partition(|it| it.kind == ELEMENT);
    insert(&mut resources, &mut projects);
    if projects.is_empty() { Ok(set_resources(name, [resources, checks].concat())) } else { Err(missing(name)) }
}

/// Removes a service, and the failover domain that its adoption has made.
pub fn remove(conf: &Conf, name: &ServiceName) -> Vec<Edit> {
    let Some(service) = conf.service(name) else { return Vec::new() };
    let own = service.domain.clone().filter(|domain| {
        ["copies", "node"].iter().any(|end| domain.as_str().starts_with(&format!("{}-{end}", name.bare())))
            && conf.services.iter().all(|other| other.name == *name || other.domain != service.domain)
    });
    [Edit::RemoveService { name: name.clone() }]
        .into_iter()
        .chain(own.map(|name| Edit::RemoveDomain { name }))
        .collect()
}

/// The addresses of a service.
pub fn addresses(service: &Service) -> Vec<IpAddr> {
    super::input::values(service, "address").filter_map(|text| parse_address(text)).collect()
}

/// A project in cluster.conf.
pub struct ConfiguredProject {
    pub resource: ResourceName,
    pub application: Application,
    /// Its images before the last update.
    pub former: Images,
}

/// A project of a service. Without a name: the one with which the service was created, or else the first.
pub fn find(conf: &Conf, service: &ServiceName, project: &str) -> Option<ConfiguredProject> {
    let all = start_order(conf.service(service)?).into_iter().filter_map(|it| Some((it, Application::of(it)?)));
    let (resource, application) = all
        .filter(|(_, application)| project.is_empty() || application.project == project_name(project))
        .min_by_key(|(it, _)| it.attributes.get("name").is_none_or(|name| name != service.bare()))?;
    let former = resource.attributes.get(FORMER).and_then(|text| read_images(text)).unwrap_or_default();
    Some(ConfiguredProject { resource: resource.name.clone(), application, former })
}

fn is_named(resource: &ResourceSpec, name: &ResourceName) -> bool {
    let own = resource.reference.as_ref().or(resource.attributes.get("name"));
    own.is_some_and(|own| format!("{}:{own}", resource.kind) == name.as_str())
}

fn without(resources: Vec<ResourceSpec>, name: &ResourceName) -> Vec<ResourceSpec> {
    let rest = resources.into_iter().flat_map(|mut it| {
        it.children = without(std::mem::take(&mut it.children), name);
        if is_named(&it, name) { it.children } else { vec![it] }
    });
    rest.collect()
}

/// Removes one project. The other resources keep running.
pub fn leave(document: &Document, service: &ServiceName, resource: &ResourceName) -> Result<Vec<Edit>, EditError> {
    let resources = ServiceSpec::read(document, service).ok_or_else(|| missing(service))?.resources;
    Ok(set_resources(service, without(resources, resource)))
}

fn named<'a>(resources: &'a mut [ResourceSpec], name: &ResourceName) -> Option<&'a mut ResourceSpec> {
    resources.iter_mut().find_map(|it| if is_named(it, name) { Some(it) } else { named(&mut it.children, name) })
}

/// Sets attributes of a project, in the service or in the shared resource. `changes` gets the present ones.
fn set_attributes(
    document: &Document,
    service: &ServiceName,
    resource: &ResourceName,
    changes: impl FnOnce(&BTreeMap<String, String>) -> Vec<(String, String)>,
) -> Result<Vec<Edit>, EditError> {
    let mut resources = ServiceSpec::read(document, service).ok_or_else(|| missing(service))?.resources;
    let own = named(&mut resources, resource).ok_or_else(|| missing(service))?;
    let shared = own
        .reference
        .as_ref()
        .and_then(|name| Some((name.clone(), ResourceSpec::read_shared(document, ELEMENT, name)?)));
    let changes = changes(shared.as_ref().map_or(&own.attributes, |(_, definition)| &definition.attributes));
    if let Some((name, _)) = shared {
        let attributes = changes.into_iter().map(|(name, value)| (name, Some(value))).collect();
        return Ok(vec![Edit::SetResource { kind: ELEMENT.into(), name, attributes, actions: None }]);
    }
    own.attributes.extend(changes);
    Ok(set_resources(service, resources))
}

/// Sets the images. The containers restart even if they are the same, and so follow a changed Compose file.
pub fn update(
    document: &Document,
    service: &ServiceName,
    resource: &ResourceName,
    images: &Images,
) -> Result<Vec<Edit>, EditError> {
    set_attributes(document, service, resource, |present| {
        let count = present.get(UPDATES).and_then(|text| text.trim().parse::<u32>().ok()).unwrap_or_default();
        let images = write_images(images);
        let former = present.get("images").filter(|it| **it != images).map(|it| (FORMER.to_owned(), it.clone()));
        let changes = [("images".to_owned(), images), (UPDATES.to_owned(), count.wrapping_add(1).to_string())];
        changes.into_iter().chain(former).collect()
    })
}

/// Records the images that run already. Nothing restarts.
pub fn record(
    document: &Document,
    service: &ServiceName,
    resource: &ResourceName,
    images: &Images,
) -> Result<Vec<Edit>, EditError> {
    set_attributes(document, service, resource, |present| {
        let former = present.get("images").map(|it| (FORMER.to_owned(), it.clone()));
        [("images".to_owned(), write_images(images))].into_iter().chain(former).collect()
    })
}

/// Gives projects their stores, in one version.
pub fn set_stores(
    mut document: Document,
    conf: &Conf,
    service: &ServiceName,
    projects: &[Application],
) -> Result<Vec<Edit>, EditError> {
    let mut all = Vec::new();
    for Application { project, store, .. } in projects {
        let resource = find(conf, service, project).ok_or_else(|| missing(service))?.resource;
        let change = vec![("store".to_owned(), store.clone().unwrap_or_default())];
        let edits = set_attributes(&document, service, &resource, |_| change)?;
        apply_all(&mut document, &edits).map_err(|(_, error)| error)?;
        all.extend(edits);
    }
    Ok(all)
}
