//! Reports the storage of this node and runs single steps. luci and `ccs` decide which node does what
//! (`management::setup::storage`). Each step skips work that is already done, so it can be repeated. No step touches a disk that
//! is in use here, or that contains data without permission to erase it.

mod claims;
mod devices_file;
mod disk;
mod drbd;
mod facts;
pub(crate) mod folders;
mod inspection;
mod iscsi;
mod locks;
mod lvm;
mod multipath;
mod portals;
mod report;
mod sbd;
pub mod tree_copy;
pub(super) mod work_mount;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::process::{ProgramOutput, capture};
use machine::systemd::systemctl;
use management::setup::storage::{FileSystem, NodeStorage, Step, StepRequest};
use management::wire::api::StorageStepResult;
use model::sentence;
use model::sentence::Sentence;

use self::lvm::Format;
use super::app::App;
use crate::cluster::conf;
use crate::http::problem::ApiError;

pub(super) use claims::{users, writers};
pub(super) use disk::{has_damaged_ext4, is_empty, make_local_file_system};
pub(super) use drbd::{require_unused, while_primary};
pub(super) use inspection::inspect;
pub(super) use iscsi::targets;
pub(super) use sbd::remove as remove_sbd;

/// Identifies the node to iSCSI targets.
const INITIATOR: &str = "/etc/iscsi/initiatorname.iscsi";
const SYSTEM_FOLDERS: [&str; 2] = ["/usr/sbin", "/usr/bin"];
/// Making a file system on a large disk takes the longest.
const WAIT: Duration = Duration::from_secs(100);

pub(super) async fn read(app: &App) -> Result<NodeStorage, ApiError> {
    let conf = conf::read(app).await.ok().flatten().and_then(|(_, text)| model::conf::load_view(&text));
    let unused_folders = conf.as_ref().map_or_else(node::folders::all, node::folders::unused);
    Ok(NodeStorage { unused_folders, ..report::read().await? })
}

/// Runs a step. Only one runs at a time.
pub(super) async fn perform(app: &App, who: &str, request: StepRequest) -> Result<StorageStepResult, ApiError> {
    let _one_at_a_time = app.storage.lock().await;
    tracing::info!(who, step = ?request.step, "storage step");
    let text = match request.step {
        Step::LogIn { portal, target, user, new_initiator } => {
            let chap = user.map(|user| (user, request.password.unwrap_or_default()));
            let done = iscsi::log_in(&portal, &target, chap, new_initiator).await?;
            devices_file::add_groups(&configured_groups(app).await?).await?;
            done
        }
        Step::Rescan { erased, group } => {
            if let Some(id) = erased {
                disk::forget_content(&disk::find(&id).await?).await?;
            }
            lvm::rescan(&configured_groups(app).await?.into_iter().chain(group).collect()).await?
        }
        Step::CreateVolume { disk, group, volume, size_mb, file_system, journals, erase, mmp } => {
            if file_system == FileSystem::Gfs2 {
                locks::start().await?;
            }
            let device = lvm::create_group(&disk, &group, file_system, erase).await?;
            lvm::create_volume(&group, &volume, size_mb, Format { kind: file_system, journals, mmp }).await?;
            tracing::info!(who, group, volume, device = %device.display(), "volume created");
            created(file_system, &format!("{group}/{volume}"))
        }
        Step::GrowVolume { group, volume, size_mb } => lvm::grow(&group, &volume, size_mb).await?,
        Step::AddJournals { group, volume, journals } => locks::add_journals(&group, &volume, journals).await?,
        Step::ConvertGroup { group, shared } => lvm::convert(&group, shared).await?,
        Step::CreateDrbd { definition, disk, erase } => drbd::create(&definition, &disk, erase).await?,
        Step::FormatDrbd { resource, file_system } => {
            require_unused(app, &resource).await?;
            drbd::format(&resource, file_system).await?
        }
        Step::ConnectDrbd { resource, discard } => drbd::connect(&resource, discard).await?,
        Step::PrepareSbd { new_disks } => sbd::prepare(&new_disks).await?,
        Step::FormatSbd { disks, timeout_s, erase } => sbd::format(&disks, timeout_s, &erase).await?,
        Step::StartSbd { disks, slot } => sbd::start(&disks, &slot).await?,
    };
    Ok(StorageStepResult { text: text.into() })
}

async fn configured_groups(app: &App) -> Result<BTreeSet<String>, ApiError> {
    let conf = conf::read(app).await?.and_then(|(_, text)| model::conf::load_view(&text));
    Ok(conf.map(|conf| devices_file::groups_of(&conf)).unwrap_or_default())
}

fn created(kind: FileSystem, name: &str) -> Sentence {
    sentence!("{kind} file system created on {name}", kind = kind.name(), name)
}

fn refused(why: &Sentence) -> ApiError {
    ApiError::refused(why)
}

fn is_installed(program: &str) -> bool {
    SYSTEM_FOLDERS.iter().any(|folder| Path::new(folder).join(program).exists())
}

/// Runs a system program. On failure, the error includes its output.
async fn run(program: &str, arguments: &[&str]) -> Result<ProgramOutput, ApiError> {
    let ended = end_of(program, arguments).await?;
    if ended.is_success() { Ok(ended) } else { Err(failure(program, arguments, &ended)) }
}

/// Runs a system program and accepts any exit code.
async fn end_of(program: &str, arguments: &[&str]) -> Result<ProgramOutput, ApiError> {
    Ok(capture(path_of(program)?, arguments, WAIT).await?)
}

/// Like `run`, for a command to systemd.
async fn run_systemctl(arguments: &[&str]) -> Result<ProgramOutput, ApiError> {
    let ended = systemctl::run_at(&path_of(systemctl::NAME)?, arguments, WAIT).await?;
    if ended.is_success() { Ok(ended) } else { Err(failure(systemctl::NAME, arguments, &ended)) }
}

fn path_of(program: &str) -> Result<PathBuf, ApiError> {
    let found = SYSTEM_FOLDERS.iter().map(|folder| Path::new(folder).join(program)).find(|path| path.exists());
    found.ok_or_else(|| refused(&sentence!("{program} is not installed on this node", program)))
}

fn failure(program: &str, arguments: &[&str], ended: &ProgramOutput) -> ApiError {
    let said = ended.stderr.lines().chain(ended.stdout.lines()).map(str::trim).filter(|line| !line.is_empty());
    let said = said.filter(|line| !line.starts_with("WARNING")).take(3).collect::<Vec<_>>().join("; ");
    let verb = arguments.iter().find(|word| !word.starts_with('-')).unwrap_or(&"");
    ApiError::refused(sentence!("{program} {verb} failed: {said}", program, verb, said))
}
