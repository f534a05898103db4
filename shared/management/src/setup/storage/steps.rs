//! Splits a plan into the steps that ricci runs on single nodes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::facts::StorageByNode;
use super::sbd::NewSbd;
use super::{FileSystem, NewDrbd, NodeFacts, NodeStorage, Plan, Volume, drbd};
use model::ids::NodeName;

/// Steps that can run at the same time.
type Stage = Vec<(NodeName, Step)>;

/// One operation of ricci on its node. Every step can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "step", rename_all = "kebab-case")]
#[schemars(rename = "StorageStep")]
pub enum Step {
    LogIn {
        portal: String,
        target: String,
        user: Option<String>,
        /// Another node has the same initiator name.
        new_initiator: bool,
    },
    /// Rescan all disks, and enable the system ID with which LVM records the owner of a volume group.
    Rescan {
        /// The ID of a disk that another node has erased. The kernel must drop its partitions.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        erased: Option<String>,
        /// A volume group whose disks belong in LVM's devices file, beside those of the groups in cluster.conf.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        group: Option<String>,
    },
    CreateVolume {
        disk: String,
        group: String,
        volume: String,
        size_mb: Option<u64>,
        file_system: FileSystem,
        /// For GFS2: how many nodes can mount it at the same time.
        #[serde(default)]
        journals: usize,
        erase: bool,
        #[serde(default)]
        mmp: bool,
    },
    GrowVolume {
        group: String,
        volume: String,
        /// Size afterwards.
        size_mb: u64,
    },
    AddJournals {
        group: String,
        volume: String,
        /// Minimum number afterwards.
        journals: usize,
    },
    ConvertGroup {
        group: String,
        shared: bool,
    },
    /// Write the configuration and the metadata, and start DRBD now and at boot.
    CreateDrbd {
        definition: drbd::Definition,
        disk: String,
        erase: bool,
    },
    FormatDrbd {
        resource: String,
        file_system: FileSystem,
    },
    ConnectDrbd {
        resource: String,
        /// After a split brain, the changes of this node are lost.
        discard: bool,
    },
    /// Check that the node can give sbd a watchdog, and does not use the disks that get a new header.
    PrepareSbd {
        new_disks: Vec<String>,
    },
    FormatSbd {
        disks: Vec<String>,
        timeout_s: u64,
        erase: Vec<String>,
    },
    /// Take a slot, and start sbd now and with corosync.
    StartSbd {
        disks: Vec<String>,
        slot: String,
    },
}

impl Step {
    /// The same step without the permission to erase a disk.
    pub fn without_erasing(mut self) -> Self {
        match &mut self {
            Self::CreateVolume { erase, .. } | Self::CreateDrbd { erase, .. } => *erase = false,
            Self::FormatSbd { erase, .. } => erase.clear(),
            _ => {}
        }
        self
    }
}

/// The body that hands a step to ricci.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StorageStep")]
pub struct StepRequest {
    // luci's API publishes `Step` under the same name, so it cannot be a reference here.
    #[schemars(schema_with = "Step::json_schema")]
    pub step: Step,
    #[serde(default)]
    pub password: Option<String>,
}

/// The steps of a plan. A stage begins when the previous one has succeeded.
pub fn stages(plan: &Plan, nodes: &[NodeFacts]) -> Vec<Stage> {
    let known: Vec<_> = nodes.iter().filter_map(NodeFacts::known).collect();
    let group = match plan {
        Plan::GrowVolume { group, .. } | Plan::AddNodes { group, .. } | Plan::ConvertGroup { group, .. } => Some(group),
        Plan::CreateVolume { .. }
        | Plan::LogIn { .. }
        | Plan::CreateDrbd(_)
        | Plan::SetUpSbd(_)
        | Plan::ResolveSplitBrain { .. } => None,
    };
    let rescan = |except: Option<&NodeName>| -> Stage {
        let others = known.iter().filter(|(name, _)| Some(*name) != except);
        others.map(|(name, _)| ((*name).clone(), Step::Rescan { erased: None, group: group.cloned() })).collect()
    };
    let first = known.first().map(|(name, _)| *name);
    // One spare journal for a later node.
    let journals = nodes.len() + 1;
    match plan {
        Plan::LogIn { portal, target, user } => {
            let step = |(place, (name, storage)): (usize, &(&NodeName, &NodeStorage))| {
                let new_initiator = known[..place].iter().any(|(_, other)| other.initiator == storage.initiator);
                let portal = portal.clone();
                let target = target.clone();
                let user = user.clone();
                ((*name).clone(), Step::LogIn { portal, target, user, new_initiator })
            };
            vec![known.iter().enumerate().map(step).collect()]
        }
        Plan::CreateVolume { disk, group, volume, size_mb, file_system, erase, mmp, .. } => {
            let create = Step::CreateVolume {
                disk: disk.clone(),
                group: group.clone(),
                volume: volume.clone(),
                size_mb: *size_mb,
                file_system: *file_system,
                journals,
                erase: erase.as_ref() == Some(disk),
                mmp: *mmp,
            };
            let erased = erase.clone().filter(|erased| erased == disk);
            let afterwards = Step::Rescan { erased, group: Some(group.clone()) };
            let afterwards = known.iter().map(|(name, _)| ((*name).clone(), afterwards.clone()));
            vec![rescan(None), on(first, create), afterwards.collect()]
        }
        Plan::GrowVolume { group, volume, add_mb } => {
            let owner = known.iter().find_map(|(name, storage)| Some((*name, storage.active(group, volume)?)));
            let grow = |(owner, there): (&NodeName, &Volume)| {
                let size_mb = (there.size_bytes >> 20).saturating_add(*add_mb);
                (owner.clone(), Step::GrowVolume { group: group.clone(), volume: volume.clone(), size_mb })
            };
            vec![owner.map(grow).into_iter().collect(), rescan(owner.map(|(name, _)| name))]
        }
        Plan::AddNodes { group, volume } => {
            let user = known.iter().find(|(_, storage)| storage.active(group, volume).is_some());
            let add = Step::AddJournals { group: group.clone(), volume: volume.clone(), journals };
            vec![on(user.map(|(name, _)| *name), add), rescan(None)]
        }
        Plan::ConvertGroup { group, shared, .. } => {
            vec![rescan(None), on(first, Step::ConvertGroup { group: group.clone(), shared: *shared }), rescan(None)]
        }
        Plan::CreateDrbd(new) => create_drbd(new, &known),
        Plan::SetUpSbd(new) => set_up_sbd(new, &known),
        Plan::ResolveSplitBrain { resource, discard, .. } => resolve_split_brain(resource, discard, &known),
    }
}

/// The checks have refused a header of another cluster. Nodes take their slots in turn, so that none is taken twice.
fn set_up_sbd(new: &NewSbd, known: &StorageByNode<'_>) -> Vec<Stage> {
    let is_new = |id: &&String| new.erase.contains(id) || known.iter().all(|(_, it)| it.sbd_disk(id).is_none());
    let disks: Vec<String> = new.disks.iter().filter(is_new).cloned().collect();
    let nodes = || known.iter().map(|(node, _)| *node);
    let prepare = nodes().map(|node| (node.clone(), Step::PrepareSbd { new_disks: disks.clone() }));
    let mut stages: Vec<Stage> = vec![prepare.collect()];
    if !disks.is_empty() {
        stages.push(on(nodes().next(), Step::FormatSbd { disks, timeout_s: new.timeout_s, erase: new.erase.clone() }));
    }
    stages.extend(
        nodes().map(|node| on(Some(node), Step::StartSbd { disks: new.disks.clone(), slot: node.to_string() })),
    );
    stages
}

fn create_drbd(new: &NewDrbd, known: &StorageByNode<'_>) -> Vec<Stage> {
    let Some(definition) = drbd::Definition::new(new, known) else { return Vec::new() };
    let create = new.disks.iter().map(|(node, disk)| {
        let definition = definition.clone();
        let erase = new.erase.contains(disk);
        (node.clone(), Step::CreateDrbd { definition, disk: disk.clone(), erase })
    });
    let format = Step::FormatDrbd { resource: new.resource.clone(), file_system: new.file_system };
    vec![create.collect(), on(new.disks.keys().next(), format)]
}

/// The node that discards its changes connects first. Otherwise DRBD detects the split brain again and disconnects.
fn resolve_split_brain(resource: &str, discard: &NodeName, known: &StorageByNode<'_>) -> Vec<Stage> {
    let connect = |discard| Step::ConnectDrbd { resource: resource.to_owned(), discard };
    let survivor = known.iter().find(|(node, storage)| *node != discard && storage.drbd(resource).is_some());
    vec![on(Some(discard), connect(true)), on(survivor.map(|(node, _)| *node), connect(false))]
}

fn on(node: Option<&NodeName>, step: Step) -> Stage {
    node.map(|node| (node.clone(), step)).into_iter().collect()
}
