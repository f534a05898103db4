//! Has multipath combine the paths to a disk, and reads how a map behaves when all paths fail.
//!
//! LVM ignores a disk that it sees twice without a map, and with it the volume group.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use management::setup::storage::multipath_advice;
use model::sentence;

use super::claims::{self, entries, value};
use super::{devices_file, end_of, facts, is_installed, refused, run, run_systemctl};
use crate::http::problem::ApiError;

/// For multipathd, which adds a path when udev has examined it.
const MAP_WAIT: Duration = Duration::from_secs(20);
const MAP_POLL: Duration = Duration::from_millis(200);
/// Path checks of 5 s each that end before the stop of a file system times out.
const RETRIES_MAX: u32 = 11;

pub(super) async fn is_running() -> bool {
    is_installed("multipathd") && run_systemctl(&["is-active", "--quiet", "multipathd"]).await.is_ok()
}

/// A SCSI disk, by its folder in sysfs.
fn device(block: &Path) -> PathBuf {
    Path::new("/dev").join(block.file_name().unwrap_or_default())
}

/// The name of the map that contains a path.
pub(super) fn map_of(block: &Path) -> Option<String> {
    let is_map = |holder: &PathBuf| value(holder.join("dm/uuid")).is_some_and(|uuid| uuid.starts_with("mpath-"));
    value(entries(block.join("holders")).find(is_map)?.join("dm/name"))
}

/// All paths to the same disk, including this one.
pub(super) fn paths(block: &Path) -> Vec<PathBuf> {
    let Some(wwid) = value(block.join("device/wwid")) else { return vec![block.to_owned()] };
    entries("/sys/block").filter(|other| value(other.join("device/wwid")).as_ref() == Some(&wwid)).collect()
}

/// Succeeds if multipath runs and all these paths are in maps afterwards.
pub(super) async fn combine(blocks: &[PathBuf]) -> Result<(), ApiError> {
    if !is_running().await {
        let node = facts::hostname().as_str().into();
        let advice = multipath_advice(machine::packages::distribution::platform(), is_installed("multipathd"), &node);
        return Err(refused(&sentence!("A second path to a disk needs multipath. {advice}", advice)));
    }
    let without_map = blocks.iter().filter(|block| paths(block).iter().all(|path| map_of(path).is_none()));
    let new: Vec<PathBuf> = without_map.map(|block| device(block)).collect();
    let users = claims::users(&new).await.join(", ");
    if !users.is_empty() {
        return Err(refused(&sentence!(
            "multipath cannot take over a disk that is in use: {users}. Disable the cluster service that uses \
                 the disk, then try again.",
            users
        )));
    }
    let volumes = devices_file::listed_on(&new).await;
    // With find_multipaths=strict, the default of Debian, multipath takes only the disks in its file of WWIDs.
    change_wwids("-a", &new).await?;
    if let Some(device) = first_without_map(blocks).await? {
        // LVM ignores the disks in that file.
        let unmapped = blocks.iter().filter(|block| paths(block).iter().all(|path| map_of(path).is_none()));
        change_wwids("-w", &unmapped.map(|block| self::device(block)).collect::<Vec<_>>()).await?;
        return Err(refused(&sentence!(
            "multipath did not take over the disk {device}. Check the blacklist in /etc/multipath.conf.",
            device = device.display().to_string()
        )));
    }
    devices_file::list_again(&volumes).await
}

/// A disk that multipath refuses is reported when its map is missing.
async fn change_wwids(option: &str, devices: &[PathBuf]) -> Result<(), ApiError> {
    for device in devices {
        end_of("multipath", &[option, &device.display().to_string()]).await?;
    }
    Ok(())
}

/// Creates the maps and waits for them.
async fn first_without_map(blocks: &[PathBuf]) -> Result<Option<PathBuf>, ApiError> {
    let missing = || blocks.iter().filter(|block| map_of(block).is_none()).map(|block| device(block));
    for device in missing().collect::<Vec<_>>() {
        end_of("multipath", &[&device.display().to_string()]).await?;
    }
    let begun = Instant::now();
    while missing().next().is_some() && begun.elapsed() < MAP_WAIT {
        tokio::time::sleep(MAP_POLL).await;
    }
    run("udevadm", &["settle"]).await?;
    Ok(missing().next())
}

/// Whether a map holds I/O back for so long that its file system cannot be stopped.
pub(super) async fn queues(map: &str) -> bool {
    let table = run("dmsetup", &["table", map]).await;
    if !table.is_ok_and(|ended| ended.stdout.contains("queue_if_no_path")) {
        return false;
    }
    let shown = run("multipathd", &["show", "maps", "raw", "format", "%n %Q"]).await;
    !shown.is_ok_and(|ended| ends_queueing(&ended.stdout, map))
}

/// `mpatha 5 chk`: multipathd turns queueing off after five failed checks. `mpatha on`: it never does.
fn ends_queueing(maps: &str, map: &str) -> bool {
    maps.lines().any(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [name, retries, "chk"] => name == map && retries.parse().is_ok_and(|retries: u32| retries <= RETRIES_MAX),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_few_retries_end_queueing_in_time() {
        let ends = ["a", "b", "c", "d"].map(|map| ends_queueing("a on\nb 5 chk\nc 30 chk\n", map));
        assert_eq!(ends, [false, true, false, false]);
    }
}
