//! Adds shared disks to LVM's devices file, which Enterprise Linux uses by default (lvmdevices(8)). LVM sees only the
//! disks in it, and vgcreate adds a disk only on the node where it runs.
//!
//! Never creates the file: that would hide all other disks.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use model::conf::services::start_order::start_order;
use model::conf::types::Conf;

use super::{end_of, facts, run};
use crate::http::problem::ApiError;

/// Makes an LVM command read all disks.
pub(super) const IGNORED: [&str; 2] = ["--devicesfile", ""];
const REPORT: [&str; 5] = ["--foreign", "--shared", "--nolocking", "--nohints", "--noheadings"];

/// The output of lvmdevices; `None` if LVM uses no devices file.
async fn entries() -> Option<String> {
    if !Path::new("/etc/lvm/devices").exists() {
        return None;
    }
    Some(run("lvm", &["lvmdevices"]).await.ok()?.stdout)
}

pub(super) async fn is_used() -> bool {
    entries().await.is_some()
}

/// Device and PVID of `Device /dev/sda IDTYPE=sys_wwid IDNAME=naa.6001 DEVNAME=/dev/sda PVID=x7`.
fn read_entries(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines().filter_map(|line| {
        let mut words = line.trim().strip_prefix("Device ")?.split_whitespace();
        Some((words.next()?, words.find_map(|word| word.strip_prefix("PVID="))?))
    })
}

/// The volume groups that services use.
pub(super) fn groups_of(conf: &Conf) -> BTreeSet<String> {
    let resources = conf.services.iter().flat_map(start_order);
    let groups = resources.filter_map(|resource| {
        let attribute = |name| resource.attributes.get(name).map(String::as_str);
        attribute("vg_name").or_else(|| Some(attribute("device")?.strip_prefix("/dev/")?.split_once('/')?.0))
    });
    groups.map(str::to_owned).collect()
}

/// Adds the disks of these volume groups.
pub(super) async fn add_groups(groups: &BTreeSet<String>) -> Result<(), ApiError> {
    let Some(entries) = entries().await else { return Ok(()) };
    let columns = ["--options", "pv_name,vg_name,vg_uuid"];
    let all = end_of("lvm", &[&["pvs"][..], &IGNORED, &REPORT, &columns].concat()).await?;
    for device in unlisted(&all.stdout, &entries, groups) {
        add(device).await?;
    }
    Ok(())
}

/// A group with the same name on another disk, for example that of a virtual machine, must stay hidden.
fn unlisted<'a>(volumes: &'a str, entries: &str, groups: &BTreeSet<String>) -> Vec<&'a str> {
    let rows =
        volumes.lines().filter_map(|line| <[&str; 3]>::try_from(line.split_whitespace().collect::<Vec<_>>()).ok());
    let rows: Vec<_> = rows.filter(|[_, group, _]| groups.contains(*group)).collect();
    let is_listed = |device: &str| read_entries(entries).any(|(listed, _)| listed == device);
    let is_meant = |group: &str, uuid: &str| {
        let named = || rows.iter().filter(move |row| row[1] == group);
        named().all(|row| row[2] == uuid) || named().any(|row| row[2] == uuid && is_listed(row[0]))
    };
    rows.iter().filter(|[device, group, uuid]| !is_listed(device) && is_meant(group, uuid)).map(|row| row[0]).collect()
}

/// LVM does not report the disks of a clustered volume group, so each disk is read alone.
pub(super) async fn add_clustered_group(group: &str) -> Result<(), ApiError> {
    if !is_used().await {
        return Ok(());
    }
    for found in facts::disks().await? {
        for device in found.devices().map(|device| device.display().to_string()) {
            let report = end_of("lvm", &[&["vgs", "--devices", &device][..], &REPORT].concat()).await?;
            if facts::clustered_groups(&report.stderr).iter().any(|name| name == group) {
                add(&device).await?;
            }
        }
    }
    Ok(())
}

async fn add(device: &str) -> Result<(), ApiError> {
    tracing::info!("adding {device} to the devices file of LVM");
    run("lvm", &["lvmdevices", "--adddev", device]).await.map(drop)
}

/// The PVIDs of the entries for these disks and their partitions.
pub(super) async fn listed_on(disks: &[PathBuf]) -> Vec<String> {
    let entries = entries().await.unwrap_or_default();
    let is_on = |device: &str| disks.iter().any(|disk| disk == Path::new(device.trim_end_matches(char::is_numeric)));
    read_entries(&entries)
        .filter(|(device, pvid)| is_on(device) && *pvid != "none")
        .map(|(_, pvid)| pvid.into())
        .collect()
}

/// An entry for a single path does not match the multipath map.
pub(super) async fn list_again(pvids: &[String]) -> Result<(), ApiError> {
    for pvid in pvids {
        // Newer versions of LVM may have replaced the entry.
        end_of("lvm", &["lvmdevices", "--delpvid", pvid]).await?;
        run("lvm", &["lvmdevices", "--addpvid", pvid]).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_disks_of_the_wanted_and_unambiguous_groups_are_added() {
        let volumes = "  /dev/sda web A\n  /dev/sdb web A\n  /dev/sdc web B\n  /dev/sdd db C\n  /dev/sde guest D\n  \
            /dev/sdf twice E\n  /dev/sdg twice F\n  /dev/sdh\n";
        let entries = "  Device /dev/sda IDTYPE=sys_wwid IDNAME=naa.6001 DEVNAME=/dev/sda PVID=x7\n";
        let groups = ["web", "db", "twice"].map(str::to_owned).into();
        assert_eq!(unlisted(volumes, entries, &groups), ["/dev/sdb", "/dev/sdd"]);
    }
}
