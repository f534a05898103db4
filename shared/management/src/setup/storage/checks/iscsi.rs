//! Checks of the portals of an iSCSI target. A session belongs to one target and one portal.

use super::{Finding, error};
use crate::setup::storage::NodeStorage;
use model::ids::NodeName;
use model::sentence;

/// Without multipath, LVM sees each disk twice and ignores it.
pub(super) fn check_portal(node: &NodeName, storage: &NodeStorage, portal: &str, target: &str) -> Option<Finding> {
    let mut sessions = storage.sessions.iter().filter(|session| session.target == target);
    let other = &sessions.find(|session| session.is_at(portal) == Some(false))?.portal;
    let text = sentence!(
        "{node} is already logged in to the iSCSI target {target} through the portal {other}; using a second \
             portal requires multipath",
        node,
        target,
        other
    );
    Some(error(Some(node), text, storage.multipath_advice(node)?))
}

pub(super) fn compare(node: &NodeName, storage: &NodeStorage, portal: &str, target: &str) -> Option<Finding> {
    let mut sessions = storage.sessions.iter().filter(|session| session.target == target);
    sessions.all(|session| session.is_at(portal) == Some(false)).then(|| {
        error(
            Some(node),
            sentence!("{node} is not logged in to the iSCSI target {target}", node, target),
            sentence!("Find the cause on {node} with: journalctl -u iscsid", node),
        )
    })
}
