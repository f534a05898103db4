//! Renames and copies of services.

use std::collections::BTreeMap;

use model::agents::footprint::{FootprintItem, things};
use model::agents::mapping;
use model::conf::Document;
use model::conf::check::is_invisible;
use model::conf::edit::{Attributes, Edit, ResourceSpec, ServiceSpec};
use model::conf::secrets::masking::is_secret;
use model::conf::services::placement::is_condition;
use model::conf::services::{client_checks, databases};
use model::conf::types::{Isolation, Resource};
use model::ids::ServiceName;
use model::sentence;

use crate::app::AppError;
use crate::app::resources::tree::identity;

/// Attributes for the resources of a copy, by position in the tree: `0`, `0.1`.
pub type CopyValues = BTreeMap<String, Attributes>;

/// A resource of which a copy needs its own: an address, a disk, a server.
#[derive(Debug)]
pub struct ExclusiveResource {
    pub place: String,
    /// `fs data`.
    pub title: String,
    /// Without secrets, and without a name that luci chooses.
    pub attributes: Attributes,
}

/// Checks the name of a new service.
pub fn check_name(name: &str) -> Result<(), AppError> {
    let ok = !name.is_empty() && !name.contains(|c: char| is_invisible(c) || "<>&\"'/:".contains(c));
    if ok { Ok(()) } else { Err(AppError::field("name", "enter a service name without < > & \" ' / or :")) }
}

/// The edit that renames a service.
pub fn rename(service: &ServiceName, to: &str) -> Result<Edit, AppError> {
    check_name(to)?;
    Ok(Edit::RenameService { name: service.clone(), to: to.to_owned() })
}

/// The resources that a copy of the service cannot simply share with it.
pub fn occupied(document: &Document, service: &ServiceName) -> Result<Vec<ExclusiveResource>, AppError> {
    let mut found = Vec::new();
    walk(&mut original(document, service)?.resources, "", &mut |place, spec| {
        let mut own = defined(document, spec);
        let used = uses(&own);
        let has_label = is_label(&own);
        // Some attributes are unique in the cluster although they occupy nothing, such as the file of a script.
        let is_inline = spec.reference.is_none() && spec.kind != client_checks::ELEMENT;
        if (is_inline && (has_label || !used.is_empty())) || used.iter().any(FootprintItem::is_for_one_node) {
            own.attributes.retain(|key, _| !(key.starts_with("__") || is_secret(key) || (has_label && key == "name")));
            found.push(ExclusiveResource {
                place: place.to_owned(),
                title: identity(spec),
                attributes: own.attributes,
            });
        }
        Ok(())
    })?;
    Ok(found)
}

/// The edit that adds a copy of a service. The copy is disabled until an operator starts it. Shared resources stay
/// shared unless `values` changes them.
pub fn copy(document: &Document, service: &ServiceName, to: &str, values: &CopyValues) -> Result<Edit, AppError> {
    check_name(to)?;
    let mut copy = original(document, service)?;
    let mut unused = values.clone();
    walk(&mut copy.resources, "", &mut |place, spec| {
        let before = defined(document, spec);
        let mut own = before.clone();
        own.attributes.extend(unused.remove(place).unwrap_or_default());
        own.attributes.retain(|_, value| !value.is_empty());
        let now = uses(&own);
        if uses(&before).iter().any(|thing| thing.is_for_one_node() && now.contains(thing)) {
            let resource = identity(spec);
            let service = service.bare();
            let text = sentence!(
                "{resource} is already used by {service}; enter a different address or disk for the copy",
                resource,
                service
            );
            return Err(AppError::field(format!("resource-{place}"), text));
        }
        if spec.reference.is_some() && own.attributes == before.attributes {
            return Ok(());
        }
        // The names of resources are unique in the cluster.
        if is_label(&own)
            && let Some(name) = own.attributes.get_mut("name")
            && before.attributes.get("name") == Some(&*name)
        {
            *name = if name.as_str() == service.bare() { to.to_owned() } else { format!("{name}-{to}") };
        }
        own.attributes.remove(mapping::INSTANCE);
        *spec = own;
        Ok(())
    })?;
    if let Some(place) = unused.into_keys().next() {
        return Err(AppError::NoSuch { what: "position in the resource tree", name: place });
    }
    copy.resources.extend(conditions(document, service));
    copy.name = format!("service:{to}").into();
    copy.attributes.remove("instance");
    copy.attributes.insert("autostart".to_owned(), "0".to_owned());
    Ok(Edit::AddService { service: copy })
}

/// The `<require>` and `<prefer>` of a service, which are not part of its resource tree.
fn conditions(document: &Document, service: &ServiceName) -> Vec<ResourceSpec> {
    let mut services = document.select("/cluster/rm/service").into_iter();
    let element = services.find(|element| document.attribute(*element, "name") == Some(service.bare()));
    let children = element.into_iter().flat_map(|element| document.children(element));
    let specs = children.filter(|child| is_condition(document.name(*child))).map(|child| ResourceSpec {
        kind: document.name(child).to_owned(),
        reference: None,
        attributes: document.attributes(child).iter().cloned().collect(),
        actions: Vec::new(),
        children: Vec::new(),
    });
    specs.collect()
}

fn original(document: &Document, service: &ServiceName) -> Result<ServiceSpec, AppError> {
    let spec = ServiceSpec::read(document, service);
    let spec = spec.ok_or_else(|| AppError::NoSuch { what: "service", name: service.to_string() })?;
    if service.as_str().starts_with("vm:") {
        return Err(AppError::Conflict("a virtual machine cannot be copied here; clone it with virt-clone".into()));
    }
    if spec.resources.iter().any(|child| child.kind == databases::ELEMENT) {
        return Err(AppError::Conflict("a replicated database cannot be copied here; add a new one".into()));
    }
    // Positions in the tree do not count client checks. Without an address, a check uses that of its own service.
    let (mut resources, mut checks) = super::client_checks::split(document, service)?;
    checks.iter_mut().for_each(|check| check.attributes.retain(|key, _| key != "address"));
    resources.extend(checks);
    Ok(ServiceSpec { resources, ..spec })
}

type ResourceVisitor<'a> = dyn FnMut(&str, &mut ResourceSpec) -> Result<(), AppError> + 'a;

fn walk(tree: &mut [ResourceSpec], above: &str, visit: &mut ResourceVisitor<'_>) -> Result<(), AppError> {
    for (index, spec) in tree.iter_mut().enumerate() {
        let place = format!("{above}{index}");
        visit(&place, spec)?;
        walk(&mut spec.children, &format!("{place}."), visit)?;
    }
    Ok(())
}

/// The resource as it would be written without a reference.
fn defined(document: &Document, spec: &ResourceSpec) -> ResourceSpec {
    let mut own = spec.clone();
    if let Some(shared) = own.reference.take().and_then(|name| ResourceSpec::read_shared(document, &spec.kind, &name)) {
        own.attributes.retain(|key, _| key.starts_with("__"));
        own.attributes = shared.attributes.into_iter().chain(own.attributes).collect();
        own.actions = [shared.actions, own.actions].concat();
    }
    own
}

fn uses(spec: &ResourceSpec) -> Vec<FootprintItem> {
    things(&Resource {
        name: identity(spec).into(),
        kind: spec.kind.clone(),
        attributes: spec.attributes.clone(),
        isolation: Isolation::default(),
        actions: Vec::new(),
        children: Vec::new(),
    })
}

/// Whether the name of the resource only identifies it in cluster.conf, unlike the name of a DRBD resource.
fn is_label(spec: &ResourceSpec) -> bool {
    let mut other = spec.clone();
    other.attributes.entry("name".to_owned()).or_default().push('x');
    let disks = |spec: &ResourceSpec| uses(spec).into_iter().filter(FootprintItem::is_for_one_node).collect::<Vec<_>>();
    mapping::kind(&spec.kind).is_some() && disks(spec) == disks(&other)
}
