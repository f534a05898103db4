//! Checks all nodes before a plan begins, and compares them when it is done. Each finding names the disk, the node and
//! the remedy.

mod drbd;
mod file_system;
mod inspections;
mod iscsi;
mod sbd;
mod volumes;

use super::facts::StorageByNode;
use super::{NodeFacts, NodeStorage, Plan, edits};
use crate::setup::review::{self, Finding, Loss};
use crate::wire::severity::Severity;
use model::conf::types::Conf;
use model::conf::{self, LoadedConf};
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};

pub(crate) use drbd::{check_drbd_node, check_mount_point};
pub use inspections::check_inspections;
pub use sbd::check_sbd;

fn error(node: Option<&NodeName>, text: Sentence, remedy: Sentence) -> Finding {
    Finding { node: node.cloned(), ..review::error(text, remedy) }
}

fn warning(node: Option<&NodeName>, text: Sentence, remedy: Sentence) -> Finding {
    Finding { severity: Severity::Warning, ..error(node, text, remedy) }
}

fn loss(node: &NodeName, kind: Loss, text: Sentence, remedy: Sentence) -> Finding {
    Finding { node: Some(node.clone()), ..review::loss(kind, text, remedy) }
}

/// The pre-flight checks of a plan.
pub fn check(plan: &Plan, nodes: &[NodeFacts], conf: &Conf) -> Vec<Finding> {
    let mut findings = check_words(plan);
    for NodeFacts { name: node, storage } in nodes {
        if let Err(why) = storage {
            let finding = error(
                Some(node),
                sentence!("Cannot read the storage configuration of {node}: {why}", node, why),
                sentence!("Start or update ricci on {node}, then try again.", node),
            );
            // These plans concern one or two nodes, and their own checks report it if those are missing.
            let is_needed = !matches!(plan, Plan::GrowVolume { .. } | Plan::ResolveSplitBrain { .. });
            let severity = if is_needed { Severity::Error } else { Severity::Warning };
            findings.push(Finding { severity, ..finding });
        }
    }
    let known: Vec<_> = nodes.iter().filter_map(NodeFacts::known).collect();
    match plan {
        Plan::LogIn { portal, target, .. } => {
            for (place, (node, storage)) in known.iter().enumerate() {
                findings.extend(missing(node, storage, "iscsiadm"));
                findings.extend(iscsi::check_portal(node, storage, portal, target));
                findings.extend(check_initiator(node, storage, &known[..place]));
            }
        }
        Plan::CreateVolume { .. } => findings.extend(volumes::check_new(plan, &known, conf)),
        Plan::GrowVolume { group, volume, add_mb } => {
            findings.extend(volumes::check_growth(group, volume, *add_mb, &known));
        }
        Plan::AddNodes { group, volume } => findings.extend(volumes::check_added_nodes(group, volume, &known, conf)),
        Plan::ConvertGroup { group, shared, confirm } => {
            findings.extend(volumes::check_conversion(group, *shared, confirm.as_deref(), &known));
        }
        Plan::CreateDrbd(new) => findings.extend(drbd::check_new(new, &known, conf)),
        Plan::SetUpSbd(new) => findings.extend(sbd::check_new(new, &known, conf)),
        Plan::ResolveSplitBrain { resource, discard, confirm } => {
            findings.extend(drbd::check_split_brain(resource, discard, confirm.as_deref(), &known));
        }
    }
    findings
}

/// The errors that a plan would add to the configuration. They must be found before a disk is erased.
pub fn check_edits(plan: &Plan, current: &LoadedConf, nodes: &[NodeFacts]) -> Vec<Finding> {
    let finding =
        |text: Text, remedy: Text| Finding { node: None, severity: Severity::Error, text, remedy, loss: None };
    let mut document = current.document.clone();
    let applied = edits(plan, &current.document, nodes)
        .and_then(|edits| conf::edit::apply_all(&mut document, &edits).map_err(|(_, error)| error));
    if let Err(error) = applied {
        return vec![finding(error.sentence().into(), sentence!("Choose another name or mount point.").into())];
    }
    let mut findings = conf::load(&document.print()).findings;
    conf::drop_known_errors(&current.findings, &mut findings);
    let new = findings.into_iter().filter(|one| one.severity == conf::Severity::Error);
    new.map(|one| finding(one.text, one.hint)).collect()
}

/// Whether names and paths can be given to programs as they are.
fn check_words(plan: &Plan) -> Vec<Finding> {
    let plain = |text: &str, marks: &str| {
        let allowed = |c: char| c.is_ascii_alphanumeric() || marks.contains(c);
        (1..=200).contains(&text.len()) && text.chars().all(allowed) && !text.starts_with('-')
    };
    let is_name = |text: &str| plain(text, "_-.+") && !matches!(text, "." | "..");
    let is_path = |text: &str| text.starts_with('/') && text.len() > 1 && plain(text, "/_-.+");
    let words: Vec<(&str, bool)> = match plan {
        Plan::LogIn { portal, target, user } => vec![
            (portal, plain(portal, ".-:[]")),
            (target, plain(target, ".-:_")),
            (user.as_deref().unwrap_or("x"), user.as_deref().is_none_or(|user| plain(user, "_-.+@:"))),
        ],
        Plan::CreateVolume { group, volume, mountpoint, .. } => {
            vec![(group, is_name(group)), (volume, is_name(volume)), (mountpoint, is_path(mountpoint))]
        }
        Plan::GrowVolume { group, volume, .. } | Plan::AddNodes { group, volume } => {
            vec![(group, is_name(group)), (volume, is_name(volume))]
        }
        Plan::ConvertGroup { group: name, .. } | Plan::ResolveSplitBrain { resource: name, .. } => {
            vec![(name, is_name(name))]
        }
        Plan::CreateDrbd(new) => vec![(&new.mountpoint, is_path(&new.mountpoint))],
        Plan::SetUpSbd(_) => Vec::new(),
    };
    let wrong = words.into_iter().filter(|(_, is_valid)| !is_valid);
    wrong
        .map(|(word, _)| {
            let remedy = sentence!("Use letters, digits, dots, dashes and underscores.");
            error(None, sentence!("“{word}” is not a valid name, address or path", word), remedy)
        })
        .collect()
}

fn missing(node: &NodeName, storage: &NodeStorage, program: &str) -> Option<Finding> {
    storage.is_missing(program).then(|| {
        error(
            Some(node),
            sentence!("{program} is not installed on {node}", program, node),
            storage.platform.advice(program, node),
        )
    })
}

fn missing_module(node: &NodeName, storage: &NodeStorage, module: &str) -> Option<Finding> {
    storage.missing_modules.iter().any(|one| one == module).then(|| {
        error(
            Some(node),
            sentence!("The kernel of {node} has no module {module}", node, module),
            sentence!("Install and boot a kernel that includes this module. Cloud kernels often do not include it."),
        )
    })
}

/// LVM and DRBD identify a node by its host name. Two nodes with one name would both own a volume group.
pub(crate) fn check_hostnames(known: &StorageByNode<'_>) -> Vec<Finding> {
    let is_unique = |name: &str| known.iter().filter(|(_, storage)| storage.hostname == name).count() == 1;
    let named = known.iter().map(|(node, storage)| (*node, &storage.hostname)).filter(|(_, name)| !name.is_empty());
    named
        .filter(|(_, name)| name.starts_with("localhost") || !is_unique(name))
        .map(|(node, name)| {
            error(
                Some(node),
                sentence!("The host name of {node} is not unique: {name}", node, name),
                sentence!("Set a unique host name with: hostnamectl set-hostname {node}", node),
            )
        })
        .collect()
}

/// If two nodes have the same initiator name, the target ends the session of the first when the second logs in. A
/// duplicate name is replaced unless the node has a session.
fn check_initiator(node: &NodeName, storage: &NodeStorage, before: &StorageByNode<'_>) -> Option<Finding> {
    let name = storage.initiator.as_ref()?;
    let (other, _) = before.iter().find(|(_, other)| other.initiator.as_ref() == Some(name))?;
    (!storage.sessions.is_empty()).then(|| {
        error(
            Some(node),
            sentence!("{node} has the same iSCSI initiator name as {other}", node, other),
            sentence!(
                "Log out of all iSCSI targets on {node} with: iscsiadm -m node -u. The node is then given a \
                     unique initiator name.",
                node
            ),
        )
    })
}

/// Compares what the nodes see when the steps of a plan are done.
pub fn compare(plan: &Plan, nodes: &[NodeFacts]) -> Vec<Finding> {
    let known: Vec<_> = nodes.iter().filter_map(NodeFacts::known).collect();
    let mut findings = Vec::new();
    match plan {
        Plan::LogIn { portal, target, .. } => {
            findings.extend(known.iter().filter_map(|(node, storage)| iscsi::compare(node, storage, portal, target)));
        }
        Plan::CreateVolume { group, .. }
        | Plan::GrowVolume { group, .. }
        | Plan::AddNodes { group, .. }
        | Plan::ConvertGroup { group, .. } => findings.extend(volumes::compare(group, &known)),
        Plan::CreateDrbd(new) => findings.extend(drbd::compare(&new.resource, &known)),
        Plan::SetUpSbd(new) => findings.extend(sbd::compare(new, &known)),
        Plan::ResolveSplitBrain { resource, .. } => findings.extend(drbd::compare(resource, &known)),
    }
    findings
}

#[cfg(test)]
mod tests;
