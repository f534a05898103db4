//! `ccs --addwatchdog` and `--rmwatchdog`: the watchdog as the last fence method of every node.

use management::setup::fencing::{edits, methods, watchdog_position, watchdogs};
use model::conf::edit::Attributes;
use model::conf::{Document, Edit, apply};

use crate::ccs::fault::CcsError;

/// Can be repeated: it changes the attributes, and gives the method to the nodes that lack it.
pub(in crate::ccs) fn add(document: &mut Document, attributes: &Attributes) -> Result<(), CcsError> {
    Ok(edits(document, &[], Some(attributes)).iter().try_for_each(|edit| apply(document, edit))?)
}

pub(in crate::ccs) fn remove(document: &mut Document) -> Result<(), CcsError> {
    let devices = watchdogs(document);
    if devices.is_empty() {
        return Err(CcsError::new("cluster.conf has no watchdog as a fence method".to_owned()));
    }
    for (node, mut methods) in methods(document) {
        if let Some(index) = watchdog_position(document, &methods) {
            methods.remove(index);
            apply(document, &Edit::SetFenceMethods { node, methods })?;
        }
    }
    for name in devices {
        apply(document, &Edit::RemoveFenceDevice { name })?;
    }
    Ok(())
}
