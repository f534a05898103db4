//! Parts of a service's tree, identified by their root resource.

use std::collections::BTreeSet;

use model::conf::types::{Resource, Service};
use model::ids::ResourceName;

/// The root of the nearest non-critical subtree that contains a resource.
pub(crate) fn non_critical_part(service: &Service, resource: &ResourceName) -> Option<ResourceName> {
    let path = path(&service.tree, resource)?;
    path.into_iter().rev().find(|part| part.isolation.independent_subtree == 2).map(|part| part.name.clone())
}

/// Names of everything in the subtree with this root; empty if there is none.
pub(crate) fn subtree_of(service: &Service, top: &ResourceName) -> BTreeSet<ResourceName> {
    find(service, top).map(subtree).unwrap_or_default()
}

pub(crate) fn subtree(top: &Resource) -> BTreeSet<ResourceName> {
    let mut names = BTreeSet::from([top.name.clone()]);
    names.extend(top.children.iter().flat_map(subtree));
    names
}

/// The path from the root of the tree to the resource.
pub(crate) fn path<'a>(resources: &'a [Resource], name: &ResourceName) -> Option<Vec<&'a Resource>> {
    resources.iter().find_map(|resource| {
        if resource.name == *name {
            return Some(vec![resource]);
        }
        let mut below = path(&resource.children, name)?;
        below.insert(0, resource);
        Some(below)
    })
}

/// The resource with this name.
pub(crate) fn find<'a>(service: &'a Service, name: &ResourceName) -> Option<&'a Resource> {
    path(&service.tree, name)?.pop()
}

pub(crate) fn without_children(resource: &Resource) -> Resource {
    Resource { children: Vec::new(), ..resource.clone() }
}
