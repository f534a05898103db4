//! The alarms of replicated folders: one that is full or has no service, files that went to its mount point instead,
//! and a DRBD that cannot run it, or any other `<drbd>`. Also empties the mount point on the standby.

use std::path::Path;
use std::time::{Duration, Instant};

use machine::atomic_files::off_loop;
use machine::ticks;
use management::setup::folders::{DataState, find, state_text};
use model::conf::services::prerequisites::Prerequisite;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, AlarmTopic, ClusterStatus};
use node::folders::mount_points::{self, MountPointRecord};
use node::folders::{self, files_and_store};

use super::{Observer, local};
use crate::alarms::{AlarmReport, AlarmSource};
use crate::resources::mounts;

const EVERY: Duration = Duration::from_secs(5);
const MODULE_EVERY: Duration = Duration::from_secs(60);
/// A folder is almost full when less than one part in this many is free.
const FREE_PARTS: u64 = 20;

#[derive(Clone)]
struct Fault {
    cause: Sentence,
    remedy: Sentence,
    service: Option<ServiceName>,
    topic: Option<AlarmTopic>,
}

impl Fault {
    fn new(cause: Sentence, remedy: Sentence) -> Self {
        Self { cause, remedy, service: None, topic: None }
    }
}

/// Runs until the driver ends.
pub(super) async fn watch(mut observer: Observer) -> Option<()> {
    let mut sent = Vec::<Alarm>::new();
    let mut module = None;
    let mut module_due = Instant::now();
    loop {
        let conf = observer.conf.borrow_and_update().clone();
        let status = observer.feed.status();
        if let Some((conf, own)) = conf.zip(local(&status)) {
            let mut needed = conf.services.iter().flat_map(|service| &service.prerequisites);
            if !needed.any(|need| matches!(need, Prerequisite::Folder { .. })) {
                module = None;
            } else if module_due <= Instant::now() {
                module = of_module(&own.name).await;
                module_due = Instant::now() + MODULE_EVERY;
            }
            let alarm = |Fault { cause, remedy, service, topic }| {
                let since =
                    sent.iter().find(|known| known.cause == cause).map_or(observer.clock.now(), |known| known.since);
                Alarm { service, topic, ..Alarm::new(AlarmKind::Folder, cause, remedy, since) }
            };
            let alarms: Vec<_> =
                of_folders(&conf, &status, &own.name).await.into_iter().chain(module.clone()).map(alarm).collect();
            if alarms != sent {
                sent.clone_from(&alarms);
                observer.alarms.send(AlarmReport::Found(AlarmSource::Folders, alarms)).await.ok()?;
            }
        }
        tokio::time::timeout_at(ticks::after(EVERY).into(), observer.conf.changed()).await.unwrap_or(Ok(())).ok()?;
    }
}

async fn of_module(node: &NodeName) -> Option<Fault> {
    let version = folders::unsupported_drbd().await?;
    let cause = sentence!(
        "{node} has DRBD {version}, which is not supported, so replicated folders and DRBD resources cannot \
             start there",
        node,
        version
    );
    Some(Fault::new(cause, sentence!("Remove that module, and use DRBD 8.4 of the Linux kernel.")))
}

async fn of_folders(conf: &Conf, status: &ClusterStatus, node: &NodeName) -> Vec<Fault> {
    let mut faults = Vec::new();
    for (name, created_for) in folders::all() {
        match find(conf, &name) {
            Some((service, Some(mountpoint))) => {
                let own = status.service(&service.name).filter(|own| own.state == ServiceState::Started);
                let runs_elsewhere = own.and_then(|own| own.owner.as_ref()).is_some_and(|owner| owner != node);
                if runs_elsewhere && mount_points::record(Path::new(mountpoint)) != Some(MountPointRecord::Emptied) {
                    mounts::empty(Path::new(mountpoint)).await;
                    let store = files_and_store::store_of(Path::new(mountpoint));
                    if files_and_store::is_store(&store) {
                        mounts::empty(&store).await;
                    }
                }
                let directory = Path::new(mountpoint).to_owned();
                let node = node.clone();
                let found =
                    off_loop(move || [of_room(&name, &directory, &node), of_strays(&name, &directory, &node)]).await;
                faults.extend(
                    found.into_iter().flatten().map(|fault| Fault { service: Some(service.name.clone()), ..fault }),
                );
            }
            None if folders::contents(&name).await.state == DataState::Served => {
                let cause = sentence!("No service uses the files in the folder {name} on {node}", name, node);
                faults.push(Fault::new(cause, state_text::attach_or_remove(&name, &created_for)));
            }
            Some((_, None)) | None => {}
        }
    }
    faults
}

fn of_room(name: &str, directory: &Path, node: &NodeName) -> Option<Fault> {
    let room = rustix::fs::statvfs(directory).ok().filter(|_| mount_points::is_mounted(directory))?;
    let cause = if room.f_bavail == 0 {
        sentence!("The folder {name} on {node} is full", name, node)
    } else if room.f_bavail < room.f_blocks / FREE_PARTS {
        sentence!("The folder {name} on {node} is almost full", name, node)
    } else if room.f_favail < room.f_files / FREE_PARTS {
        sentence!("The folder {name} on {node} is running out of inodes", name, node)
    } else {
        return None;
    };
    let remedy = sentence!("Delete files from the replicated folder, or increase its size.")
        .with_command(sentence!("Run:"), format!("ccs -h {node} --growfolder {name} SIZE"));
    Some(Fault { topic: Some(AlarmTopic::FolderSpace { folder: name.to_owned() }), ..Fault::new(cause, remedy) })
}

fn of_strays(name: &str, directory: &Path, node: &NodeName) -> Option<Fault> {
    let path = mount_points::stray_files(directory)?.display().to_string();
    Some(Fault::new(
        sentence!("{path} on {node} has files that were written outside of the folder {name}", path, node, name),
        sentence!(
            "Stop the program that writes them. Move what you need into the mounted folder, and delete the rest."
        ),
    ))
}
