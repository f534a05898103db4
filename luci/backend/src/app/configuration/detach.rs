//! Deletes an object that is in use: one change removes all references and then the object.

use std::collections::BTreeMap;

use model::conf::edit::{Edit, InstanceSpec, MethodSpec, ResourceSpec, ServiceSpec};
use model::ids::DomainName;

use super::conf::CurrentConf;
use crate::app::AppError;

fn conf(current: &CurrentConf) -> Result<&model::conf::types::Conf, AppError> {
    let unreadable =
        || AppError::Conflict("cannot parse the configuration; correct it with Edit cluster.conf first".into());
    current.loaded.conf.as_ref().ok_or_else(unreadable)
}

/// Removes the failover domain from its services, which can then run on any node.
pub fn domain(current: &CurrentConf, name: &DomainName) -> Result<Vec<Edit>, AppError> {
    let uses = |domain: &Option<DomainName>| {
        domain.as_ref().is_some_and(|used| used.as_str().eq_ignore_ascii_case(name.as_str()))
    };
    let users = conf(current)?.services.iter().filter(|service| uses(&service.domain));
    let mut edits: Vec<Edit> = users
        .map(|service| Edit::SetService {
            name: service.name.clone(),
            attributes: BTreeMap::from([("domain".to_owned(), None)]),
            resources: None,
        })
        .collect();
    edits.push(Edit::RemoveDomain { name: name.clone() });
    Ok(edits)
}

/// Removes the device from fence methods, and deletes methods that become empty.
pub fn fence_device(current: &CurrentConf, name: &str) -> Result<Vec<Edit>, AppError> {
    let document = &current.loaded.document;
    let keep = |device: &InstanceSpec| device.device != name;
    let mut edits = Vec::new();
    for node in &conf(current)?.nodes {
        let before = MethodSpec::read(document, &node.name).unwrap_or_default();
        let mut methods = before.clone();
        for method in &mut methods {
            method.devices.retain(keep);
        }
        methods.retain(|method| !method.devices.is_empty());
        if methods != before {
            edits.push(Edit::SetFenceMethods { node: node.name.clone(), methods });
        }
        let before = InstanceSpec::read_unfence(document, &node.name).unwrap_or_default();
        let devices: Vec<_> = before.iter().filter(|device| keep(device)).cloned().collect();
        if devices != before {
            edits.push(Edit::SetUnfence { node: node.name.clone(), devices });
        }
    }
    edits.push(Edit::RemoveFenceDevice { name: name.to_owned() });
    Ok(edits)
}

/// The tree without references to a resource; their child resources move up.
fn without(tree: Vec<ResourceSpec>, kind: &str, name: &str) -> Vec<ResourceSpec> {
    let mut kept = Vec::new();
    for mut spec in tree {
        spec.children = without(std::mem::take(&mut spec.children), kind, name);
        if spec.kind == kind && spec.reference.as_deref() == Some(name) {
            kept.append(&mut spec.children);
        } else {
            kept.push(spec);
        }
    }
    kept
}

/// Removes the shared resource from its services; its child resources move up.
pub fn resource(current: &CurrentConf, kind: &str, name: &str) -> Result<Vec<Edit>, AppError> {
    let mut edits = Vec::new();
    for service in &conf(current)?.services {
        let Some(spec) = ServiceSpec::read(&current.loaded.document, &service.name) else { continue };
        let tree = without(spec.resources.clone(), kind, name);
        if tree != spec.resources {
            edits.push(Edit::SetService {
                name: service.name.clone(),
                attributes: BTreeMap::new(),
                resources: Some(tree),
            });
        }
    }
    edits.push(Edit::RemoveResource { kind: kind.to_owned(), name: name.to_owned() });
    Ok(edits)
}
