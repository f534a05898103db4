//! Proposes in the fields of a resource what the nodes have. Any other value can still be entered.

use std::collections::{BTreeMap, BTreeSet};

use backend::app::storage::reports::StorageNode;
use management::setup::storage::{VolumeGroup, size_text};
use management::wire::servers::Inventory;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use crate::components::fields::{AttributeForm, Widget};

/// The types with proposals from the inventories, and those with proposals from the storage.
pub const FROM_INVENTORY: [&str; 3] = ["ip", "script", "systemd"];
pub const FROM_STORAGE: [&str; 3] = ["fs", "clusterfs", "lvm"];
const NETWORKS_MAX: usize = 4;

/// The reports of the nodes that have responded.
#[derive(Debug, Default)]
pub struct Proposals {
    pub inventories: Vec<(NodeName, Inventory)>,
    pub storage: Vec<StorageNode>,
}

impl Proposals {
    pub fn fill(&self, kind: &str, form: &mut AttributeForm) {
        for field in form.fields.iter_mut().chain(&mut form.advanced).filter(|field| field.widget == Widget::Text) {
            match (kind, field.name.as_str()) {
                ("script", "file") => field.choices = self.listed(|it| &it.scripts),
                ("systemd", "unit") => field.choices = self.listed(|it| &it.units),
                ("ip", "prefer_interface") => field.choices = self.listed(|it| &it.interfaces),
                ("ip", "address") => field.notes.extend(self.networks()),
                ("fs" | "clusterfs", "device") => field.choices = self.devices(),
                ("lvm", "vg_name") => {
                    let groups = self.shared_groups().into_iter();
                    field.choices = groups.map(|it| (it.name.clone(), size_text(it.size_bytes).into())).collect();
                }
                _ => {}
            }
        }
    }

    /// First the values that all nodes have; the others name their nodes.
    fn listed(&self, list: fn(&Inventory) -> &Vec<String>) -> Vec<(String, Text)> {
        let mut holders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for (node, inventory) in &self.inventories {
            for value in list(inventory) {
                holders.entry(value.as_str()).or_default().insert(node.as_str());
            }
        }
        let remark = |nodes: BTreeSet<&str>| match nodes.len() == self.inventories.len() {
            true => Text::default(),
            false => sentence!("only on {nodes}", nodes = Vec::from_iter(nodes).join(", ")).into(),
        };
        let mut all = Vec::from_iter(holders.into_iter().map(|(value, nodes)| (value.to_owned(), remark(nodes))));
        all.sort_by_key(|(_, remark)| !remark.is_empty());
        all
    }

    fn networks(&self) -> Option<Text> {
        let common = self.listed(|it| &it.networks).into_iter().filter(|(_, remark)| remark.is_empty());
        let networks = Vec::from_iter(common.map(|(network, _)| network).take(NETWORKS_MAX)).join(", ");
        (!networks.is_empty()).then(|| sentence!("Networks of the nodes: {networks}", networks).into())
    }

    /// The volume groups that all nodes see.
    fn shared_groups(&self) -> Vec<&VolumeGroup> {
        let storages: Option<Vec<_>> = self.storage.iter().map(|node| node.facts.storage.as_ref().ok()).collect();
        let storages = storages.unwrap_or_default();
        let is_shared = |uuid: &str| storages.iter().all(|own| own.groups.iter().any(|it| it.uuid == uuid));
        storages.first().copied().into_iter().flat_map(|it| &it.groups).filter(|it| is_shared(&it.uuid)).collect()
    }

    fn devices(&self) -> Vec<(String, Text)> {
        let mut devices = shared_disks(&self.storage);
        for group in self.shared_groups() {
            for volume in &group.volumes {
                devices.push((format!("/dev/{}/{}", group.name, volume.name), size_text(volume.size_bytes).into()));
            }
        }
        devices
    }
}

/// The disks that every node reaches and none uses: path, and size with the model.
pub fn shared_disks(nodes: &[StorageNode]) -> Vec<(String, Text)> {
    let storages: Option<Vec<_>> = nodes.iter().map(|node| node.facts.storage.as_ref().ok()).collect();
    let storages = storages.unwrap_or_default();
    let is_free = |id: &str| storages.iter().all(|own| own.disks.iter().any(|it| it.id == id && it.users.is_empty()));
    let disks = storages.first().into_iter().flat_map(|first| &first.disks).filter(|disk| is_free(&disk.id));
    disks
        .filter_map(|it| Some((it.link.clone()?, format!("{} {}", size_text(it.size_bytes), it.model).into())))
        .collect()
}
