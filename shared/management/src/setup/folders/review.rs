//! Checks the nodes before a folder is added, grown or removed, and lists the changes. Asks no node.

use std::collections::BTreeMap;

use model::conf::types::Conf;
use model::ids::NodeName;
use model::placement::is_allowed;
use model::sentence;
use model::sentence::Text;
use serde::{Deserialize, Serialize};

use super::space::{Chooser, RESERVE_BYTES};
use super::{BackingSpace, DataState, FolderData, FolderFacts, FolderSpec, Layout, Space, state_text};
use crate::setup::review::{Finding, Loss, Review, error, loss, sorted, unchecked, warning};
use crate::setup::storage::drbd::{Condition, Definition};
use crate::setup::storage::{
    FileSystem, NodeFacts, NodeStorage, check_drbd_node, check_hostnames, check_mount_point, size_text,
};

/// DRBD and ext4 keep this much, and a tenth of the rest, for themselves.
const OVERHEAD_BYTES: u64 = 16 << 20;

/// What the nodes have reported.
#[derive(Debug, Default)]
pub struct Survey {
    pub storage: Vec<NodeFacts>,
    pub folders: BTreeMap<NodeName, Result<FolderFacts, Text>>,
}

/// The nodes of an existing folder. The first one has current data, and is its primary if there is one.
pub type Nodes = Vec<NodeName>;

/// A folder that its nodes have, on its way into a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExistingFolder {
    pub name: String,
    pub mountpoint: String,
    /// The service starts on the first one.
    pub nodes: Vec<NodeName>,
    /// The ID of the data that the service gets. `None`: the folder gets the files of the first node.
    pub kept: Option<String>,
}

impl ExistingFolder {
    /// Once the copies are created.
    pub fn after(layout: &Layout) -> Self {
        Self {
            name: layout.name().to_owned(),
            mountpoint: layout.mountpoint.clone(),
            nodes: layout.nodes(),
            kept: None,
        }
    }
}

impl Survey {
    /// `None` also from an older ricci.
    pub fn data(&self, node: &NodeName) -> Option<&FolderData> {
        self.folders.get(node)?.as_ref().ok()?.data.as_ref()
    }

    fn state(&self, node: &NodeName) -> Option<DataState> {
        self.data(node).map(|data| data.contents.state)
    }

    fn bytes(&self, node: &NodeName) -> u64 {
        self.of(node).map_or(0, |(_, facts)| facts.bytes)
    }

    /// The node whose files are copied.
    fn source<'a>(&self, wanted: &'a FolderSpec, owner: Option<&'a NodeName>) -> &'a NodeName {
        let [first, second] = &wanted.nodes;
        let largest = if self.bytes(second) > self.bytes(first) { second } else { first };
        // Without any files, the service still needs its directories with their owners and modes.
        let owner = owner.filter(|it| wanted.nodes.contains(it) && (self.bytes(it) > 0 || self.bytes(largest) == 0));
        wanted.source.as_ref().or(owner).unwrap_or(largest)
    }

    fn of(&self, node: &NodeName) -> Result<(&NodeStorage, &FolderFacts), Box<Finding>> {
        let unknown = |why: Text| Box::new(unchecked(node, &why));
        let facts = self
            .folders
            .get(node)
            .map_or(Err(Text::default()), |it| it.as_ref().map_err(Text::clone))
            .map_err(unknown)?;
        let storage = self.storage.iter().find(|it| it.name == *node).map(|it| it.storage.as_ref());
        Ok((storage.map_or(Err(Text::default()), |it| it.map_err(Text::from)).map_err(unknown)?, facts))
    }

    /// The nodes that have the folder, in the order of `Nodes`.
    fn copies(&self, name: &str) -> Vec<(&NodeName, &BackingSpace, Option<Condition>)> {
        let mut copies = Vec::from_iter(self.folders.keys().filter_map(|node| {
            let (storage, facts) = self.of(node).ok()?;
            Some((node, facts.backing.as_ref()?, storage.drbd(name)))
        }));
        copies.sort_by_key(|(.., drbd)| drbd.map_or((true, true), |it| (!is_current(Some(it.condition)), !it.primary)));
        copies.into_iter().map(|(node, backing, drbd)| (node, backing, drbd.map(|it| it.condition))).collect()
    }
}

fn is_current(condition: Option<Condition>) -> bool {
    matches!(condition, Some(Condition::InSync | Condition::Sending | Condition::Alone))
}

/// `owner`: of the service. `more_bytes`: what will be put into the directory before it is copied. The changes end
/// before the copy, which its procedure describes.
pub fn review_folder(
    wanted: &FolderSpec,
    conf: &Conf,
    survey: &Survey,
    owner: Option<&NodeName>,
    more_bytes: u64,
) -> (Review, Option<Layout>) {
    let FolderSpec { name, mountpoint, size_mb, .. } = wanted;
    let known: Vec<_> = survey.storage.iter().filter_map(NodeFacts::known).collect();
    let mut findings = [check_hostnames(&known), check_mount_point(conf, mountpoint, &wanted.service)].concat();
    let source = survey.source(wanted, owner);
    findings.extend(of_source(wanted, owner, source));
    let mut spaces = BTreeMap::new();
    let mut changes = Vec::new();
    for node in &wanted.nodes {
        let chosen = survey.of(node).and_then(|(storage, facts)| {
            if let Some(backing) = &facts.backing {
                let text = sentence!("{node} already has a DRBD resource named {name}", node, name);
                return Err(Box::new(error(text, state_text::attach_or_remove(name, &backing.mountpoint))));
            }
            findings.extend(check_drbd_node((node, storage), name, mountpoint, FileSystem::Ext4));
            findings.extend(of_place(wanted, (node, facts), source));
            Chooser { wanted, conf, known: &known, node, storage, facts }.choose()
        });
        match chosen {
            Ok(space) => {
                findings.extend((space == Space::File).then(|| on_file(node)));
                changes.push(space.describe(name, node, *size_mb));
                spaces.insert(node.clone(), space);
            }
            Err(finding) => findings.push(*finding),
        }
    }
    let files = survey.bytes(source).saturating_add(more_bytes);
    let needed = (files / 9).saturating_mul(10).saturating_add(OVERHEAD_BYTES);
    if needed > size_mb << 20 {
        let text = sentence!(
            "The replicated folder must be at least {size} to hold the files from {node}",
            node = source,
            size = size_text(needed)
        );
        findings.push(error(text, sentence!("Choose a larger size.")));
    }
    let definition = Definition::on(name, wanted.nodes.iter(), &known, |node, _| Some(spaces.get(node)?.device(name)));
    changes.extend(definition.as_ref().map(|Definition { hosts: [one, other], port, .. }| {
        let first = one.address;
        let second = other.address;
        sentence!(
            "Replicate between {first} and {second} on TCP port {port}. If this connection fails while both \
                 nodes are still running, the cluster fences the node that holds the replica",
            first,
            second,
            port
        )
    }));
    let review = sorted(findings, changes);
    let layout = |definition| Layout {
        mountpoint: mountpoint.clone(),
        size_mb: *size_mb,
        source: source.clone(),
        spaces,
        definition,
    };
    let layout = definition.filter(|_| !review.has_errors()).map(layout);
    (review, layout)
}

/// Like `review_folder`, if both nodes have the folder already: it has lost its service, or was never completed.
pub fn review_existing(
    wanted: &FolderSpec,
    conf: &Conf,
    survey: &Survey,
    owner: Option<&NodeName>,
) -> Option<(Review, ExistingFolder)> {
    let FolderSpec { name, mountpoint, .. } = wanted;
    let copies = survey.copies(&wanted.name);
    let [(best, backing, condition), _] = copies[..] else { return None };
    let contents = &survey.data(best).filter(|_| backing.mountpoint == *mountpoint)?.contents;
    let is_only_copy = contents.state.has_files() && wanted.nodes.iter().all(|node| survey.bytes(node) == 0);
    let fills = !is_only_copy && wanted.nodes.iter().all(|node| survey.state(node).is_some_and(DataState::may_fill));
    let first = if fills { survey.source(wanted, owner) } else { best };
    let mut findings = check_mount_point(conf, mountpoint, &wanted.service);
    for node in &wanted.nodes {
        let (_, facts) = survey.of(node).ok()?;
        findings.extend(of_place(wanted, (node, facts), if fills { first } else { node }));
        if !fills && facts.bytes > 0 {
            findings.push(error(
                sentence!(
                    "Both the replicated folder {name} and the directory {mountpoint} on {node} contain files",
                    name,
                    mountpoint,
                    node
                ),
                sentence!(
                    "To use the files in the replicated folder, rename the directory {mountpoint}. To compare \
                         both sets of files first, copy the files out of the replicated folder with: ccs \
                         --rmfolder {name}",
                    mountpoint,
                    name
                ),
            ));
        }
    }
    findings.extend(of_source(wanted, owner, first).filter(|_| fills));
    findings.extend(unusable(name, best, condition, survey).filter(|_| !fills));
    let size = size_text(backing.size_bytes);
    let change = match fills {
        true => sentence!("Finish creating the folder {name} ({size})", name, size),
        false => sentence!("Use the existing folder {name} ({size}) and the files in it", name, size),
    };
    let nodes = [first].into_iter().chain(wanted.nodes.iter().filter(|node| *node != first)).cloned().collect();
    let kept = (!fills).then(|| contents.id.clone());
    Some((
        sorted(findings, vec![change]),
        ExistingFolder { name: name.clone(), mountpoint: mountpoint.clone(), nodes, kept },
    ))
}

/// Why the best copy cannot be mounted.
fn unusable(name: &str, node: &NodeName, condition: Option<Condition>, survey: &Survey) -> Option<Finding> {
    if !is_current(condition) {
        let text = sentence!("No available node has an up-to-date replica of the folder {name}", name);
        return Some(error(text, sentence!("Check on both nodes: drbdadm status {name}", name)));
    }
    let text = sentence!("The file system of the folder {name} on {node} is damaged", name, node);
    (survey.state(node) == Some(DataState::Unreadable)).then(|| error(text, state_text::repair(name)))
}

/// An empty directory can be the newest state, as with a queue.
fn of_source(wanted: &FolderSpec, owner: Option<&NodeName>, source: &NodeName) -> Option<Finding> {
    let node = owner.filter(|it| wanted.source.is_none() && *it != source && wanted.nodes.contains(it))?;
    let mountpoint = &wanted.mountpoint;
    Some(loss(
        Loss::HiddenFiles,
        sentence!(
            "{mountpoint} is empty on {node}, so the service will use the files from {source}",
            mountpoint,
            node,
            source
        ),
        sentence!(
            "If the files on the other node are outdated, choose {node} as the node to copy the files from.",
            node
        ),
    ))
}

fn on_file(node: &NodeName) -> Finding {
    warning(
        sentence!("The replica on {node} is a file on its system disk", node),
        sentence!("A file works, but a volume group or a disk is faster and is recommended by the DRBD developers."),
    )
}

fn of_place(wanted: &FolderSpec, (node, facts): (&NodeName, &FolderFacts), source: &NodeName) -> Vec<Finding> {
    let mountpoint = &wanted.mountpoint;
    let mut findings = Vec::new();
    findings.extend(facts.real_path.as_ref().map(|path| {
        error(
            sentence!("The path {mountpoint} on {node} contains a symbolic link", mountpoint, node),
            sentence!("Enter {path} instead.", path),
        )
    }));
    findings.extend(facts.mounts.first().map(|mountpoint| {
        error(
            sentence!("Another file system is mounted at {mountpoint} on {nodes}", mountpoint, nodes = node),
            sentence!("Unmount it, and remove it from /etc/fstab."),
        )
    }));
    if node != source && facts.bytes > 0 {
        let text =
            sentence!("{mountpoint} on {node} already contains files, which will be moved aside", mountpoint, node);
        let remedy = sentence!(
            "The existing files on {node} are not deleted. To use them instead of the files on {source}, \
                 choose {node} as the node to copy from.",
            source,
            node
        );
        findings.push(if wanted.is_source_chosen {
            warning(text, remedy)
        } else {
            loss(Loss::HiddenFiles, text, remedy)
        });
    }
    findings
}

fn not_a_folder(name: &str) -> Review {
    let text = sentence!("None of the reachable nodes has a replicated folder named {name}", name);
    sorted(
        vec![error(text, sentence!("To change a DRBD resource that is not a replicated folder, use drbdadm."))],
        Vec::new(),
    )
}

/// `size_mb`: afterwards.
pub fn review_growth(name: &str, size_mb: u64, survey: &Survey) -> (Review, Nodes) {
    let copies = survey.copies(name);
    let mut findings = Vec::new();
    if copies.is_empty() {
        return (not_a_folder(name), Vec::new());
    }
    if copies.len() != 2 || copies.iter().any(|(.., condition)| *condition != Some(Condition::InSync)) {
        let text = sentence!("The folder {name} is not currently in sync on two nodes", name);
        findings.push(error(text, sentence!("Try again when the replicas on both nodes are up to date.")));
    }
    for (node, BackingSpace { path, size_bytes, room_bytes, .. }, _) in &copies {
        let room_bytes = room_bytes.saturating_sub(if path.starts_with(super::FILES) { RESERVE_BYTES } else { 0 });
        // LVM rounds up to its extents.
        if (size_mb + 4) << 20 <= *size_bytes {
            let text =
                sentence!("The size of the folder {name} is already {size}", name, size = size_text(*size_bytes));
            findings.push(error(text, sentence!("Enter the new total size. A folder cannot shrink.")));
        } else if size_mb << 20 > size_bytes.saturating_add(room_bytes) {
            let free = size_text(size_bytes.saturating_add(room_bytes));
            let text = sentence!("{name} on {node} has room for only {free}", name = path, node, free);
            findings.push(error(text, sentence!("Add space on {node}, or choose a smaller size.", node)));
        }
    }
    let change =
        sentence!("Grow the folder {name} to {size} while it is in use", name, size = size_text(size_mb << 20));
    (sorted(findings, vec![change]), copies.into_iter().map(|(node, ..)| node.clone()).collect())
}

/// `discards`: the administrator has typed the name of the folder, to delete it without a copy.
pub fn review_removal(name: &str, conf: &Conf, survey: &Survey, discards: bool) -> (Review, Nodes) {
    let user = super::find(conf, name);
    let mut copies = survey.copies(name);
    let has_files = |node| survey.state(node).is_none_or(DataState::has_files);
    let copied_to = |node| survey.data(node).and_then(|data| data.copied_to.as_ref());
    // After the removal of another folder, only the node of the domain has all files of the service.
    let may_run =
        |node: &NodeName| user.zip(conf.node(node)).is_none_or(|((it, _), node)| is_allowed(conf, it, node.id));
    copies.sort_by_key(|(node, _, condition)| {
        (!has_files(node), !is_current(*condition), !may_run(node), copied_to(node).is_none())
    });
    let Some(&(node, BackingSpace { mountpoint, size_bytes, .. }, condition)) = copies.first() else {
        return (not_a_folder(name), Vec::new());
    };
    let service = user.map(|(it, _)| it.name.bare());
    let mut findings = Vec::new();
    let mut changes = Vec::new();
    let needs_copy = service.is_some() || (!discards && has_files(node) && copied_to(node).is_none());
    if let Some(mut finding) = unusable(name, node, condition, survey).filter(|_| needs_copy) {
        let discard = sentence!(
            "To delete the replicated folder without copying its files first, use: ccs --rmfolder {name} \
                 discard={name}",
            name
        );
        finding.remedy = Text::sentences([finding.remedy].into_iter().chain(service.is_none().then(|| discard.into())));
        findings.push(finding);
    }
    if let Some(service) = service.filter(|_| !may_run(node)) {
        let text = sentence!(
            "The files would stay on {node}, but that node is not in the failover domain of {service}",
            node,
            service
        );
        findings.push(error(
            text,
            sentence!("Bring the node with the other replica back online, or add {node} to the failover domain.", node),
        ));
    }
    if let Some(used_by) = service.filter(|_| discards) {
        let text = sentence!("{what} is already used by {used_by}", what = name, used_by);
        findings.push(error(
            text,
            sentence!(
                "A replicated folder must not be in use by any service if you want to delete it without copying \
                 its files first."
            ),
        ));
    }
    if let Some(path) = user.and_then(|(_, path)| path).filter(|path| super::clean_path(path) != *mountpoint) {
        findings.push(error(
            sentence!(
                "The folder {name} was created for {mountpoint}, but is mounted at {path}",
                name,
                mountpoint,
                path
            ),
            sentence!("Correct the first line of /etc/drbd.d/{name}.res on both nodes.", name),
        ));
    }
    if let Some((_, facts)) = survey.of(node).ok().filter(|_| needs_copy) {
        // The files of a folder that is not mounted cannot be measured.
        let needed = if facts.mounts.is_empty() { *size_bytes } else { facts.bytes };
        if facts.free_bytes < needed {
            let free = size_text(facts.free_bytes);
            let size = size_text(needed);
            let text = sentence!("{node} has {free} free, but a replica needs {size}", node, free, size);
            let remedy = sentence!("Free or add space for {directory}.", directory = mountpoint);
            findings.push(if facts.mounts.is_empty() { warning(text, remedy) } else { error(text, remedy) });
        }
    }
    if copies.len() < 2 {
        let text = sentence!("The folder {name} was found only on {node}", node, name);
        findings.push(warning(
            text,
            sentence!(
                "When the other node is back online, repeat the removal of the replicated folder to free the \
                 space on that node."
            ),
        ));
    }
    match service {
        Some(service) => changes.extend([
            sentence!("Stop {service} to copy the last changes", service),
            sentence!(
                "Copy the files to an ordinary, non-replicated directory at {mountpoint} on {node}",
                mountpoint,
                node
            ),
            sentence!("Let {service} run only on {node}", service, node),
        ]),
        None if discards => {
            changes.push(sentence!("Delete the files of the folder {name} without copying them first", name))
        }
        None => changes.push(match copied_to(node) {
            Some(path) => sentence!("Keep the replica in {path} on {node}", path, node),
            None => sentence!(
                "If the replicated folder contains files, copy them to a new directory next to {mountpoint} on {node}",
                mountpoint,
                node
            ),
        }),
    }
    changes.extend(copies.iter().map(|(node, it, _)| sentence!("Delete {path} on {node}", path = it.path, node)));
    (sorted(findings, changes), copies.into_iter().map(|(node, ..)| node.clone()).collect())
}
