//! `ccs --addwatchdog` and `--rmwatchdog`: the watchdog as the last fence method of every node.

use shared::conf::edit::{Attributes, InstanceSpec, MethodSpec};
use shared::conf::watchdog::{AGENT, NAME};
use shared::conf::{Document, Edit, apply};
use shared::ids::NodeName;

use super::fault::Fault;

/// The names of the fence devices that are watchdogs.
fn devices(document: &Document) -> Vec<String> {
    let all = document.select("/cluster/fencedevices/fencedevice").into_iter();
    let watchdogs = all.filter(|device| document.attribute(*device, "agent") == Some(AGENT));
    watchdogs.filter_map(|device| document.attribute(device, "name")).map(str::to_owned).collect()
}

/// Every node with its fence methods.
fn methods(document: &Document) -> Vec<(NodeName, Vec<MethodSpec>)> {
    let nodes = document.select("/cluster/clusternodes/clusternode").into_iter();
    let names = nodes.filter_map(|node| document.attribute(node, "name")).map(NodeName::from);
    names.map(|name| (name.clone(), MethodSpec::read(document, &name).unwrap_or_default())).collect()
}

/// The position of the method with the watchdog, which must stay the last one.
pub(super) fn position(document: &Document, methods: &[MethodSpec]) -> Option<usize> {
    let devices = devices(document);
    methods.iter().position(|method| method.devices.iter().any(|one| devices.contains(&one.device)))
}

/// Can be repeated: it changes the attributes, and gives the method to the nodes that lack it.
pub(super) fn add(document: &mut Document, attributes: Attributes) -> Result<(), Fault> {
    let known = devices(document).into_iter().next();
    let name = known.clone().unwrap_or_else(|| NAME.to_owned());
    let edit = match known {
        Some(name) => {
            let attributes = attributes.into_iter().map(|(key, value)| (key, Some(value))).collect();
            Edit::SetFenceDevice { name, attributes }
        }
        None => Edit::AddFenceDevice { name: name.clone(), agent: AGENT.to_owned(), attributes },
    };
    apply(document, &edit)?;
    for (node, mut methods) in methods(document) {
        if position(document, &methods).is_none() {
            let devices = vec![InstanceSpec { device: name.clone(), attributes: Attributes::new() }];
            methods.push(MethodSpec { name: NAME.to_owned(), devices });
            apply(document, &Edit::SetFenceMethods { node, methods })?;
        }
    }
    Ok(())
}

pub(super) fn remove(document: &mut Document) -> Result<(), Fault> {
    let devices = devices(document);
    if devices.is_empty() {
        return Err(Fault::new("cluster.conf has no watchdog as a fence method".to_owned()));
    }
    for (node, mut methods) in methods(document) {
        if let Some(index) = position(document, &methods) {
            methods.remove(index);
            apply(document, &Edit::SetFenceMethods { node, methods })?;
        }
    }
    for name in devices {
        apply(document, &Edit::RemoveFenceDevice { name })?;
    }
    Ok(())
}
