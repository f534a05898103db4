//! What a new version of cluster.conf does to the data of services. These are no rules of `load` or `accept_after`:
//! members of different releases must agree on a version that was offered.

use std::collections::{BTreeMap, BTreeSet};

use crate::agents::footprint::{FootprintItem, things};
use crate::conf::LoadedConf;
use crate::conf::document::ElementId;
use crate::conf::finding::{Finding, Severity};
use crate::conf::services::compose::Application;
use crate::conf::services::placement::service_elements;
use crate::conf::services::start_order::start_order;
use crate::conf::types::{Resource, Service};
use crate::ids::ServiceName;
use crate::sentence;
use crate::sentence::Sentence;

/// The attribute of a service that counts how often its files were moved into a replicated folder, out of one, or
/// onto a new volume.
pub const GENERATION: &str = "data_generation";
/// The rule that the cluster itself enforces. luci and `ccs` of earlier releases break the others with good reason.
pub const OLDER_DATA: &str = "data-outdated";

/// A file system of a service.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Mount {
    path: String,
    device: String,
    folder: Option<String>,
}

impl Mount {
    fn of(resource: &Resource) -> Option<Self> {
        let is_folder = |device: &str, name: &str| device == format!("/dev/drbd/by-res/{name}/0");
        let name = resource.attributes.get("name")?;
        let device = resource.attributes.get("device")?;
        things(resource).into_iter().find_map(|thing| match thing {
            FootprintItem::MountPoint { path, device: disk } => {
                Some(Self { path, device: disk, folder: is_folder(device, name).then(|| name.clone()) })
            }
            _ => None,
        })
    }

    fn describe_unused(&self, service: &Service) -> Sentence {
        let service = service.name.bare();
        let path = &self.path;
        match &self.folder {
            Some(name) => {
                sentence!(
                    "the files of {service} stay in the replicated folder {name}, but will no longer be \
                         available at {path}",
                    service,
                    name,
                    path
                )
            }
            None => {
                let device = &self.device;
                sentence!(
                    "the files of {service} stay on {device}, but will no longer be available at {path}",
                    service,
                    device,
                    path
                )
            }
        }
    }
}

fn mounts(service: &Service) -> BTreeSet<Mount> {
    start_order(service).into_iter().filter_map(Mount::of).collect()
}

/// Where the data of a service stays when the service is deleted.
pub fn left_behind(service: &Service) -> Vec<Sentence> {
    mounts(service).iter().map(|mount| mount.describe_unused(service)).collect()
}

fn generations(loaded: &LoadedConf) -> BTreeMap<ServiceName, (ElementId, u64)> {
    let read = |element| loaded.document.attribute(element, GENERATION).and_then(|text| text.trim().parse().ok());
    service_elements(&loaded.document)
        .into_iter()
        .map(|(element, name)| (name, (element, read(element).unwrap_or(0))))
        .collect()
}

/// A project whose volumes would stay behind in its store.
fn leaves_store(service: &Service, successor: &Service) -> Option<Application> {
    Application::all_of(service)
        .filter(|it| it.store_path().is_some())
        .find(|old| Application::all_of(successor).any(|new| new.project == old.project && new.store != old.store))
}

/// Errors for a service that would run on older files, and warnings for data that loses its service.
pub fn check_data(old: &LoadedConf, new: &LoadedConf) -> Vec<Finding> {
    let (Some(before), Some(after), Some(root)) = (&old.conf, &new.conf, new.document.root()) else {
        return Vec::new();
    };
    let earlier = generations(old);
    let later = generations(new);
    let mut findings = Vec::new();
    let used: BTreeSet<Mount> = after.services.iter().flat_map(mounts).collect();
    for service in &before.services {
        let successor = after.service_by_instance(service.instance()).or_else(|| after.service(&service.name));
        let active = earlier.get(&service.name).map_or(0, |(_, number)| *number);
        let (element, offered) = successor.and_then(|it| later.get(&it.name).copied()).unwrap_or((root, active));
        // After the removal of a folder, only the node of its domain has the files.
        let leaves_node = offered < active && successor.is_some_and(|it| it.domain != service.domain);
        if offered > active || (!leaves_node && successor.is_some_and(|it| it.tree == service.tree)) {
            continue;
        }
        let mut report = |rule, severity, text: Sentence, hint: Sentence| {
            findings.push(Finding::new(rule, severity, new.document.place(element), text, hint));
        };
        if let Some(left) = successor.and_then(|it| leaves_store(service, it)) {
            let text = sentence!("The volumes of {name} are in {path}", name = left.project, path = left.data_folder());
            let hint = sentence!(
                "keep the store attribute, which points to the folder with the container volumes. If you have \
                     already moved the volumes yourself, set data_generation=\"{number}\" in the service",
                number = active.saturating_add(1)
            );
            report("store-dropped", Severity::Error, text, hint);
        }
        let had = mounts(service);
        let has = successor.map(mounts).unwrap_or_default();
        let hint = sentence!(
            "move the files with ccs --addfolder or --rmfolder. If you have already moved them yourself, set \
                 data_generation=\"{number}\" in the service",
            number = active.saturating_add(1)
        );
        let switches = offered < active && had.symmetric_difference(&has).any(|mount| mount.folder.is_some());
        // The originals are still beneath the mount point of a volume that has got them.
        let uncovers = offered < active && had.iter().any(|mount| has.iter().all(|other| other.path != mount.path));
        if switches || uncovers || (leaves_node && had.iter().all(|mount| mount.folder.is_none())) {
            let name = service.name.bare();
            let text = sentence!(
                "the files of {name} have been moved since this version of the configuration was saved",
                name
            );
            report(if switches { OLDER_DATA } else { "data-on-other-node" }, Severity::Error, text, hint);
            continue;
        }
        let stays = |mount: &Mount| used.iter().any(|other| other.device == mount.device && other.path == mount.path);
        for mount in had.iter().filter(|mount| !stays(mount)) {
            let text = mount.describe_unused(service);
            let is_dropped = mount.folder.is_some() && used.iter().all(|other| other.device != mount.device);
            if is_dropped && successor.is_some() && has.iter().all(|other| other.path != mount.path) {
                report("folder-dropped", Severity::Error, text, hint.clone());
            } else {
                report(
                    "data-unused",
                    Severity::Warning,
                    text,
                    sentence!("no files are deleted; to list the storage, run: ccs --lsstorage"),
                );
            }
        }
    }
    findings
}
