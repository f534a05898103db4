//! Volume groups that several nodes use at the same time, with dlm locks: GFS2 needs them.

use std::fs;

use management::setup::storage::FileSystem;
use model::sentence;
use model::sentence::Sentence;

use super::{refused, run, run_systemctl};
use crate::http::problem::ApiError;

/// For LVM commands on shared volume groups.
const LOCKING: [&str; 2] = ["--config", "global/use_lvmlockd=1"];
/// The cluster name that identifies the GFS2 file systems of this cluster.
const CLUSTER_NAME: &str = "/sys/kernel/config/dlm/cluster/cluster_name";
const LONGEST_TABLE: usize = 30;
/// gfs2_jadd 3.5 refuses the smaller journals that mkfs.gfs2 creates.
const ADDED_JOURNAL_MB_MIN: u64 = 32;

/// The arguments that LVM commands need for the volume group of a file system.
pub(super) fn options(kind: FileSystem) -> &'static [&'static str] {
    if kind == FileSystem::Gfs2 { &LOCKING } else { &[] }
}

pub(super) async fn start() -> Result<(), ApiError> {
    run_systemctl(&["start", "dlm", "lvmlockd"]).await.map(drop)
}

/// Every node keeps LVM's lock daemon running: without it, LVM refuses to change local volume groups, too.
pub(super) async fn keep_running() -> Result<(), ApiError> {
    run_systemctl(&["enable", "--now", "lvmlockd"]).await.map(drop)
}

pub(super) async fn make_gfs2(device: &str, group: &str, volume: &str, journals: usize) -> Result<(), ApiError> {
    let cluster = fs::read_to_string(CLUSTER_NAME)
        .map_err(|error| ApiError::refused(format!("dlm has no cluster name: {error}")))?;
    let table = format!("{}:{}", cluster.trim_matches(['\0', '\n', ' ']), table(group, volume));
    let journals = journals.to_string();
    let words = ["-q", "-O", "-K", "-p", "lock_dlm", "-t", &table, "-j", &journals, device];
    run("mkfs.gfs2", &words).await.map(drop)
}

/// `None` if the device is not mounted here, or has another file system.
pub(super) async fn gfs2_mount_point(device: &str) -> Option<String> {
    let words = ["--noheadings", "--first-only", "--types", "gfs2", "--output", "TARGET", "--source", device];
    Some(run("findmnt", &words).await.ok()?.stdout.trim().to_owned())
}

pub(super) async fn add_journals(group: &str, volume: &str, wanted: usize) -> Result<Sentence, ApiError> {
    let device = format!("/dev/{group}/{volume}");
    let Some(mount_point) = gfs2_mount_point(&device).await else {
        return Err(refused(&sentence!("{group}/{volume} is not mounted as GFS2 on this node", group, volume)));
    };
    let sizes = journal_sizes(&mount_point).await?;
    let present = sizes.len();
    // By default gfs2_jadd uses 128 MB, even on a small file system.
    if let Some(bytes) = sizes.first().filter(|_| present < wanted) {
        let count = (wanted - present).to_string();
        let size_mb = (bytes >> 20).max(ADDED_JOURNAL_MB_MIN).to_string();
        run("gfs2_jadd", &["-q", "-j", &count, "-J", &size_mb, &mount_point]).await?;
    }
    Ok(sentence!("{group}/{volume} has {count} journals", group, volume, count = present.max(wanted)))
}

/// Lists the journals as gfs2_jadd does. The blocks on the disk are outdated while the file system is mounted.
async fn journal_sizes(mount_point: &str) -> Result<Vec<u64>, ApiError> {
    // The mount ends with its namespace.
    let list = r#"mount -t gfs2meta "$0" /mnt && stat --format %s /mnt/jindex/*"#;
    let listed = run("unshare", &["--mount", "sh", "-c", list, mount_point]).await?;
    Ok(listed.stdout.lines().filter_map(|size| size.parse().ok()).collect())
}

/// mkfs.gfs2 allows letters, digits, dashes and underscores.
fn table(group: &str, volume: &str) -> String {
    let allowed = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' };
    format!("{volume}-{group}").chars().map(allowed).take(LONGEST_TABLE).collect()
}

#[cfg(test)]
mod tests {
    use super::table;

    #[test]
    fn lock_tables_have_the_form_that_gfs2_accepts() {
        assert_eq!(table("web", "data"), "data-web");
        assert_eq!(table(&"g+".repeat(20), "data.1"), "data_1-g_g_g_g_g_g_g_g_g_g_g_g");
    }
}
