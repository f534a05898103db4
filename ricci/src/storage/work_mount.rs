//! Mounts a file system at a private place while ricci reads or fills it.

use std::path::{Component, Path};

use management::setup::folders::contents;
use node::folders::mount_points::is_mounted;

use crate::host::programs::run;
use crate::http::problem::ApiError;

/// Where the disk is mounted during the copy.
pub(crate) const WORK: &str = "/run/cluster/new-disk/files";
/// A killed copy closes its files when its last write has ended.
const UNMOUNT_TRIES: usize = 60;

pub(crate) fn text(path: &Path) -> String {
    path.display().to_string()
}

pub(crate) async fn create_directory(directory: &Path) -> Result<(), ApiError> {
    let climbs = directory.components().any(|part| part == Component::ParentDir);
    if !directory.is_absolute() || directory.parent().is_none() || climbs {
        return Err(ApiError::bad_request("enter the full path, for example /srv/data"));
    }
    if directory.exists() { Ok(()) } else { run("install", &["-d", "-m", "755", &text(directory)]).await }
}

pub(crate) async fn while_mounted<T>(
    device: &str,
    directory: &Path,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    let directory = text(directory);
    run("mount", &[device, &directory]).await?;
    let result = work.await;
    for _ in 0..UNMOUNT_TRIES {
        if run("umount", &[&directory]).await.is_ok() {
            return result;
        }
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    }
    run("umount", &[&directory]).await.and(result)
}

/// Mounts the device at `WORK`, where the owners of its files cannot reach them.
pub(crate) async fn while_at_work<T>(
    device: &str,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    // Left by a ricci that was killed.
    for place in [WORK, contents::WORK].into_iter().filter(|place| is_mounted(Path::new(place))) {
        run("umount", &[place]).await?;
    }
    run("install", &["-d", "-m", "700", contents::WORK, WORK]).await?;
    while_mounted(device, Path::new(WORK), work).await
}
