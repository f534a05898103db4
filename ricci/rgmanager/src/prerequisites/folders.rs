//! The state of this node's copy of each DRBD resource in cluster.conf.

use std::time::{Duration, Instant};

use machine::process::capture;
use management::setup::storage::drbd::{self, Condition, Resource};
use model::attributes::Values;
use model::conf::services::prerequisites::{Prerequisite, folder_attribute};
use model::conf::types::Conf;
use model::ids::ConfVersion;
use model::status::{ClusterStatus, FolderReport, FolderState};

const DRBDADM: &str = "/usr/sbin/drbdadm";
const DUMP_WAIT: Duration = Duration::from_secs(20);
/// The configuration of DRBD says which device a resource has. It rarely changes.
const DUMP_EVERY: Duration = Duration::from_secs(60);
const DUMP_EVERY_IF_ABSENT: Duration = Duration::from_secs(5);
/// The progress of a copy is sent to every member, so it moves in steps.
const PROGRESS_STEPS: u64 = 200;

#[derive(Debug, Default)]
pub(super) struct Drbd {
    /// The output of `drbdadm dump-xml`, unless that has failed.
    dump: Option<String>,
    /// For which configuration it was read, and when it is due again.
    read: Option<(ConfVersion, Instant)>,
}

impl Drbd {
    /// Empty if the state is unknown: the agent then says what is wrong.
    pub(super) async fn observe(&mut self, conf: Option<&Conf>, status: &ClusterStatus) -> Values {
        let Some(conf) = conf else { return Values::new() };
        let names = Vec::from_iter(conf.services.iter().flat_map(|it| &it.prerequisites).filter_map(|it| match it {
            Prerequisite::Folder { name, .. } => Some(name),
            Prerequisite::Application { .. } => None,
        }));
        if names.is_empty() {
            return Values::new();
        }
        let is_due = self.read.is_none_or(|(version, due)| version != conf.version || due <= Instant::now());
        if is_due {
            self.dump = dump().await;
        }
        let resources = self.resources().await;
        let find = |name: &str| resources.iter().flatten().find(|resource| resource.name == name);
        if is_due {
            let pause = if names.iter().all(|name| find(name).is_some()) { DUMP_EVERY } else { DUMP_EVERY_IF_ABSENT };
            self.read = Some((conf.version, Instant::now() + pause));
        }
        let value = |name: &&String| {
            let attribute = folder_attribute(name);
            let mut others =
                status.nodes.iter().filter(|node| !node.local).filter_map(|node| node.attributes.get(&attribute));
            let is_used_elsewhere = others.any(|value| FolderReport::read(value).state == FolderState::Alone);
            let own = find(name).map(|resource| report(resource, size_bytes(resource), is_used_elsewhere));
            (attribute, own.unwrap_or(FolderReport { state: FolderState::Absent, ..FolderReport::default() }).write())
        };
        names.iter().filter(|_| resources.is_some()).map(value).collect()
    }

    /// `None` also with DRBD 9, which reports nothing in this file.
    async fn resources(&self) -> Option<Vec<Resource>> {
        let states = tokio::fs::read_to_string("/proc/drbd").await.unwrap_or_default();
        let dump = self.dump.as_ref().filter(|_| states.is_empty() || states.starts_with("version: 8."))?;
        drbd::read(dump, &states, &rustix::system::uname().nodename().to_string_lossy())
    }
}

async fn dump() -> Option<String> {
    let ended = capture(DRBDADM, &["dump-xml"], DUMP_WAIT).await.ok()?;
    if ended.stderr.contains("no resources defined") {
        Some("<config/>".to_owned())
    } else {
        ended.is_success().then_some(ended.stdout)
    }
}

fn size_bytes(resource: &Resource) -> u64 {
    let sectors =
        |minor: &u32| std::fs::read_to_string(format!("/sys/block/drbd{minor}/size")).ok()?.trim().parse::<u64>().ok();
    resource.minors.iter().filter_map(sectors).sum::<u64>().saturating_mul(512)
}

/// Ready means what the agent `drbd` accepts. It starts a resource that is stopped, which helps unless another node has
/// continued without this one.
fn report(resource: &Resource, size_bytes: u64, is_used_elsewhere: bool) -> FolderReport {
    let (state, is_ready) = match resource.condition {
        Condition::InSync => (FolderState::InSync, true),
        Condition::Sending | Condition::Alone => (FolderState::Alone, true),
        Condition::Receiving => (FolderState::Copying, false),
        Condition::Outdated => (FolderState::Outdated, false),
        Condition::Disconnected => (FolderState::Disconnected, resource.primary || resource.is_ahead),
        Condition::DiskFailed => (FolderState::DiskFailed, false),
        Condition::Stopped => (FolderState::Stopped, !is_used_elsewhere),
    };
    let step = (size_bytes / PROGRESS_STEPS).max(1);
    let behind_bytes = if state == FolderState::Copying {
        resource.out_of_sync_bytes.next_multiple_of(step).min(size_bytes)
    } else {
        0
    };
    FolderReport { state, is_primary: resource.primary, is_ready, behind_bytes, size_bytes }
}
